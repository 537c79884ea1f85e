package processes

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/need"
)

// remembers reports whether a process's memory contains a text.
func remembers(t *testing.T, pid int, text string) bool {
	t.Helper()
	maps, err := os.Open(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer maps.Close()
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if errors.Is(err, os.ErrPermission) {
		need.Missing(t, "access to the memory of its processes ("+err.Error()+")")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer mem.Close()
	for lines := bufio.NewScanner(maps); lines.Scan(); {
		var from, to int64
		var may string
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s", &from, &to, &may); err != nil || !strings.HasPrefix(may, "rw") {
			continue
		}
		var last []byte
		for r, b := io.NewSectionReader(mem, from, to-from), make([]byte, 1<<20); ; {
			n, err := r.Read(b)
			part := append(last, b[:n]...)
			if bytes.Contains(part, []byte(text)) {
				return true
			}
			if err != nil {
				break // the rest of the mapping is unreadable
			}
			last = bytes.Clone(part[max(0, len(part)-len(text)):])
		}
	}
	return false
}

func TestIntegrationBranchOnlyOfficeIsRestoredWithoutBackupKey(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	ctx, eva, no := t.Context(), m.User("praha", 0), false
	if err := api.ChangeNode.Do(ctx, m.API("hq"), apitypes.NodeChange{Name: "praha", Candidate: &no}); err != nil {
		t.Fatal(err)
	}
	m.Barrier("hq")
	c, _, err := m.folder(eva, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Create("Contracts/2026", nil).Wait(); err != nil {
		t.Fatal(err)
	}
	const contracts = 200 // more than one batch
	for i := range contracts {
		text := Text(fmt.Sprint("contract ", i), eva.Address, eva.Address)
		a := c.Append("Contracts/2026", int64(len(text)), &imap.AppendOptions{Flags: []imap.Flag{imap.FlagFlagged}})
		if _, err := a.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	if code, answer := m.dav(eva, "praha", "PUT", "calendar/old.ics", meeting("old", time.Now().AddDate(0, 0, 3), eva.Address)); code != 201 {
		t.Fatal(code, answer)
	}
	b, err := api.ChangeBackup.Call(ctx, m.API("hq"), apitypes.BackupChange{To: "plzen"})
	if err != nil {
		t.Fatal(err)
	}
	m.Barrier("hq")
	m.typed("praha", "", "backup", "now")
	if _, err := api.ChangeBackup.Call(ctx, m.API("hq"), apitypes.BackupChange{}); err != nil { // the next backup would lack the deleted mail
		t.Fatal(err)
	}
	m.Barrier("hq")
	remove := func(which imap.NumSet) {
		t.Helper()
		if _, err := c.Select("Contracts/2026", nil).Wait(); err != nil {
			t.Fatal(err)
		}
		if err := c.Store(which, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}, nil).Close(); err != nil {
			t.Fatal(err)
		}
		if err := c.Expunge().Close(); err != nil {
			t.Fatal(err)
		}
	}
	restored := func(want string, words ...string) {
		t.Helper()
		if out := m.typed("hq", b.Key+"\n", append([]string{"restore", "praha"}, words...)...); !strings.Contains(out, want) {
			t.Errorf("restore %s: %s", words, out)
		}
	}
	keyless := func() {
		t.Helper()
		pid := m.Node("praha").PID
		if !remembers(t, pid, eva.Address) {
			t.Fatal("the memory of praha cannot be read")
		}
		if remembers(t, pid, strings.TrimPrefix(b.Key, "AGE-SECRET-KEY-")) {
			t.Error("praha has the key of the backups")
		}
	}

	remove(imap.SeqSetNum(1, 2, 3))
	if code, answer := m.dav(eva, "praha", "DELETE", "calendar/old.ics", ""); code != 204 {
		t.Fatal(code, answer)
	}
	restored("Restored 1 message to", "--user", eva.Address, "--message", "Contract 0")
	keyless() // while what was read is still in memory
	restored("Restored 2 messages to", "--user", eva.Address, "--folder", "contracts")
	restored("Restored 1 item (events and contacts)", "--user", eva.Address)
	if ms, err := m.messages(eva, "Restored/Contracts/2026"); err != nil || len(ms) != 3 {
		t.Error(err, ms)
	}
	// Any office can report the result.
	s, err := api.RestoreStatus.Call(ctx, m.API("plzen"), apitypes.RestoreRequest{User: eva.Address})
	if err != nil || s.User != eva.Address || s.Entries != 1 {
		t.Errorf("%v %+v", err, s)
	}

	remove(imap.SeqSet{{Start: 1}})
	restored("Restored 197 messages for ")
	if ms, err := m.messages(eva, "Contracts/2026"); err != nil || len(ms) != contracts-3 || !slices.Contains(ms[0].Flags, `\Flagged`) {
		t.Error(err, len(ms))
	}
	if code, _ := m.dav(eva, "praha", "GET", "calendar/old.ics", ""); code == 200 {
		t.Error("what was deleted is there again")
	}

	_, err = api.Restore.Call(ctx, m.API("praha"), apitypes.RestoreRequest{Office: "praha", User: eva.Address})
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != apitypes.CodeBackupKeyAtBranch {
		t.Errorf("typed at the branch-only office: %v", err)
	}
	keyless()
}
