package processes

import (
	"archive/zip"
	"errors"
	"io"
	"io/fs"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// fileOldMessage stores a message from three years ago, which the archive has never seen.
func (m *Mesh) fileOldMessage(t *testing.T, u demo.User, subject string) {
	t.Helper()
	c, _, err := m.folder(u, "INBOX")
	must(t, err)
	defer c.Close()

	text := "From: joe@example.net\r\nSubject: " + subject + "\r\n\r\nFrom the past\r\n"
	put := c.Append("INBOX", int64(len(text)), &imap.AppendOptions{Time: time.Now().AddDate(-3, 0, 0)})
	_, err = io.WriteString(put, text)
	must(t, errors.Join(err, put.Close()))
	_, err = put.Wait()
	must(t, err)
}

// exportedSubjects returns the subjects of the archived messages in an export. Unlike checkExport, it needs only Go.
func exportedSubjects(t *testing.T, file string) (subjects []string) {
	t.Helper()
	export, err := zip.OpenReader(file)
	must(t, err)
	defer export.Close()
	mbox, err := fs.ReadFile(export, "mail.mbox")
	must(t, err)

	for _, text := range regexp.MustCompile(`(?m)^From .*\n`).Split(string(mbox), -1)[1:] {
		message, err := mail.ReadMessage(strings.NewReader(text))
		must(t, err)
		if message.Header.Get("X-Archive-Record") != "" {
			subjects = append(subjects, message.Header.Get("Subject"))
		}
	}
	return subjects
}

// checkExport checks an export with independent tools, and returns the subjects of its messages.
func checkExport(t *testing.T, file string) []string {
	t.Helper()
	const script = `python3 -m zipfile -e "$1" . && sha256sum --quiet -c SHA256SUMS &&
python3 -c 'import mailbox; [print(m["Subject"]) for m in mailbox.mbox("mail.mbox") if m["X-Archive-Record"]]'`
	c := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", file)
	c.Dir = t.TempDir()
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func TestIntegrationAnOlderOfficeKeepsAndCopiesHeldMail(t *testing.T) {
	older := latestRelease(t).program(t)
	m := Up(t, "hq", "plzen")
	anna, filip := m.User("hq", 0), m.User("plzen", 0)
	m.expunge(t, filip, imap.SeqSet{{Start: 1}}) // the welcome message
	must(t, api.ReclaimDisk.Do(t.Context(), m.API("hq"), apitypes.ReclaimRequest{User: filip.Address}))
	m.fileOldMessage(t, anna, "ancient-anna")
	m.fileOldMessage(t, filip, "ancient-filip")
	m.typed("hq", "", "archive", "on", "--keep", "30d")
	m.typed("hq", "", "hold", "add", filip.Address)
	m.typed("hq", "", "hold", "add", anna.Address)
	m.WaitFor("both holds are active", time.Minute, func() bool {
		return strings.Count(m.typed("hq", "", "hold", "list"), " active ") == 2
	})

	// Without the hold, plzen would remove its only file at its start.
	if due, err := api.OfficeArchiveExpiry.Call(t.Context(), m.API("plzen"), 30); err != nil || due.Records != 1 {
		t.Fatalf("due to expire: %+v, %v", due, err)
	}
	m.replace("plzen", older)
	m.agree(time.Minute, "hq", "plzen")
	for _, u := range []demo.User{anna, filip} {
		sender, err := m.Submit(u, u.Home)
		must(t, err)
		must(t, sender.Send("recent-"+u.Home, anna.Address, filip.Address))
		sender.Close()
	}
	out := m.typed("plzen", "", "archive", "search", "ancient") + m.typed("plzen", "", "archive", "search", "recent-hq")
	if !strings.Contains(out, "ancient-anna") || !strings.Contains(out, "ancient-filip") || !strings.Contains(out, "recent-hq") {
		t.Errorf("the release finds:\n%s", out)
	}
	m.WaitFor("the release has verified complete copies", 3*time.Minute, func() bool {
		check, err := api.VerifyArchive.Call(t.Context(), m.API("plzen"))
		records := map[string][]uint64{}
		for _, a := range check.Archives {
			if len(a.Problems) > 0 {
				t.Fatalf("%+v", a)
			}
			records[a.Office] = append(records[a.Office], a.Records)
		}
		return err == nil && len(check.Archives) == 4 && len(slices.Compact(records["hq"]))+len(slices.Compact(records["plzen"])) == 2
	})

	m.bin = Binary(t)
	file := filepath.Join(t.TempDir(), "filip.zip")
	m.typed("hq", "", "archive", "export", file, "--user", filip.Address)
	subjects := exportedSubjects(t, file)
	slices.Sort(subjects)
	// An archived message that is also in the mailbox appears once with its envelope, and once with its folder.
	want := []string{"ancient-filip", "recent-hq", "recent-hq", "recent-plzen", "recent-plzen"}
	if !slices.Equal(subjects, want) {
		t.Errorf("the export has %q, want %q", subjects, want)
	}
}

func TestPartConsolePutsAUserOnHoldAndExports(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq")
	anna := m.User("hq", 0)
	m.fileOldMessage(t, anna, "ancient") // it is copied after the welcome message
	origin := m.openConsole(b)

	b.Open(origin + "/search?q=lawyer")
	b.ClickText("main a", "Legal hold")
	b.Fill("[name=user]", anna.Address)
	b.Fill("[name=note]", "Case 14")
	b.ClickText("button", "Put on legal hold")
	b.WaitText("main", "Nothing in the archive expires")
	b.Click("[name=confirm]")
	b.WaitText("#holds", "Active")
	savePicture(b, "holds")

	b.ClickText("a", "Search and export")
	b.WaitText("#addresses details:not([open])", anna.Address)
	b.WaitText("main tbody tr:last-child", "ancient")
	b.WaitText("#access", "Searched the archive for "+anna.Address)
	savePicture(b, "archive-person")
	b.Click("#addresses summary")
	b.WaitVisible("#addresses [name=address]")
	savePicture(b, "archive-addresses")
	file := filepath.Join(t.TempDir(), "anna.zip")
	must(t, os.WriteFile(file, []byte(b.Download(`a[href^="/archive/export?format=zip"]`)), 0o600))
	if subjects := checkExport(t, file); !slices.Contains(subjects, "ancient") {
		t.Errorf("the export has %q", subjects)
	}

	b.Open(origin + "/archive")
	b.WaitText("#access", "Exported the results of an archive search for "+anna.Address)
	savePicture(b, "archive")
}
