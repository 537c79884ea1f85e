package imapd_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

// TestPartImapflowResynchronizesCheaply has imapflow reopen a large folder with QRESYNC (RFC 7162 section 3.2.5).
func TestPartImapflowResynchronizesCheaply(t *testing.T) {
	const messages, flagged, deleted, limitBytes = 100_000, 31_337, 77_777, 2000
	modules, err := filepath.Abs("../../.ci/js/node_modules")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(modules, "imapflow")); err != nil {
		need.Missing(t, "imapflow")
	}
	server := startPosthouse(t)
	other := server.addUser(t, "user")()
	const text = "From: bob@company.test\r\nSubject: report\r\n\r\nText\r\n"
	other.mustSucceed(t, fmt.Sprintf("APPEND INBOX {%d+}\r\n%s", len(text), text))
	other.mustSucceed(t, "SELECT INBOX")
	for n := 1; n < messages; n *= 2 {
		other.mustSucceed(t, fmt.Sprintf("UID COPY 1:%d INBOX", min(n, messages-n)))
	}

	// visit connects, opens the folder and logs out. The byte counts cover both directions, inside TLS.
	visit := func(state ...string) (result struct {
		UIDValidity, ModSeq   string
		Exists                int
		Events                []string
		OpenBytes, TotalBytes int
	}) {
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "node", append([]string{"testdata/resync.cjs", server.address}, state...)...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "NODE_PATH="+modules), &stderr
		out, err := cmd.Output()
		if err == nil {
			err = json.Unmarshal(out, &result)
		}
		if err != nil {
			t.Fatalf("imapflow: %v\n%s%s", err, out, &stderr)
		}
		return result
	}
	before := visit()
	if before.Exists != messages || len(before.Events) > 0 {
		t.Fatalf("first visit: %+v", before)
	}
	other.mustSucceed(t, fmt.Sprintf(`UID STORE %d +FLAGS (\Flagged)`, flagged))
	other.mustSucceed(t, fmt.Sprintf(`UID STORE %d +FLAGS (\Deleted)`, deleted))
	other.mustSucceed(t, "EXPUNGE")

	after := visit(before.UIDValidity, before.ModSeq)
	want := []string{fmt.Sprint("vanished ", deleted), fmt.Sprintf(`flags %d \Flagged`, flagged)}
	if after.Exists != messages-1 || !slices.Equal(after.Events, want) {
		t.Errorf("imapflow reports %d messages and %q, want %d and %q", after.Exists, after.Events, messages-1, want)
	}
	t.Logf("resynchronization: %d bytes; whole connection: %d bytes", after.OpenBytes, after.TotalBytes)
	if after.OpenBytes == 0 || after.OpenBytes >= limitBytes {
		t.Errorf("resynchronization took %d bytes, want less than %d", after.OpenBytes, limitBytes)
	}
	if again := visit(after.UIDValidity, after.ModSeq); len(again.Events) > 0 {
		t.Errorf("without further changes, imapflow reports %q", again.Events)
	}
}
