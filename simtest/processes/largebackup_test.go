package processes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/simtest/need"
)

const (
	manyFiles = 200_000
	// standIn is a body file that no message uses. The office backs it up, and deletes it at its next start.
	standIn = "000001000000.body"
)

// growBackup backs up an office with standIn, and then gives its log and its backup in a folder manyFiles more of it.
// They are hard links, which saves minutes of encrypting and syncing.
func (m *Mesh) growBackup(t *testing.T, office, folder string) (nodeDir string) {
	t.Helper()
	source := filepath.Join(m.Node(office).DataDir, "log", standIn)
	if err := os.WriteFile(source, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.backUp(office)
	stored, _ := filepath.Glob(filepath.Join(folder, "*", standIn+"*"))
	if len(stored) != 2 {
		t.Fatalf("want the file and its checksum: %v", stored)
	}

	for _, original := range append(stored, source) {
		target := original
		for i := range manyFiles {
			path := strings.Replace(original, standIn, fmt.Sprintf("%012d.body", 1_000_001+i), 1)
			if os.Link(target, path) != nil { // a file has a limited number of links
				run(t, "cp", original, path)
				target = path
			}
		}
	}
	return filepath.Dir(stored[0])
}

// backUp runs a backup. Unlike typed, it has no time limit.
func (m *Mesh) backUp(office string) {
	m.tb.Helper()
	out, err := exec.CommandContext(m.tb.Context(), m.bin, "backup", "now", "--socket", m.Node(office).ControlSocket).CombinedOutput()
	if err != nil {
		m.tb.Fatalf("backup at %s: %v\n%s", office, err, out)
	}
}

// expectOutput runs a command whose output must match a pattern.
func (m *Mesh) expectOutput(office, input, command, pattern string) {
	m.tb.Helper()
	out := m.typed(office, input, strings.Fields(command)...)
	m.tb.Logf("%s:\n%s", command, out)
	if !regexp.MustCompile(pattern).MatchString(out) {
		m.tb.Errorf("%s did not print %q", command, pattern)
	}
}

// expectRestoredScans runs a restore that must bring back the messages that it first deletes from the inbox.
func (m *Mesh) expectRestoredScans(office, input, command string) {
	m.tb.Helper()
	c, _, err := m.folder(m.User(office, 0), "INBOX")
	if err != nil {
		m.tb.Fatal(err)
	}
	defer c.Close()

	deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Silent: true, Flags: []imap.Flag{imap.FlagDeleted}}
	inbox, err := c.Select("INBOX", nil).Wait()
	if err := errors.Join(err, c.Store(imap.SeqSet{{Start: 1}}, deleted, nil).Close(), c.Expunge().Close()); err != nil {
		m.tb.Fatal(err)
	}
	m.expectOutput("hq", input, command, fmt.Sprintf("Restored %d messages", inbox.NumMessages))
}

func TestIntegrationLargeBackupInAFolder(t *testing.T) {
	t.Parallel()
	folder, err := os.MkdirTemp("/dev/shm", "posthouse-backup-")
	if err != nil {
		need.Missing(t, "/dev/shm as a second disk")
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	m := Up(t, "hq")
	m.appendScans("hq", 3, 300_000)
	key := regexp.MustCompile(`AGE-SECRET-KEY\S+`).FindString(m.typed("hq", "", "backup", "on", folder)) + "\n"
	m.growBackup(t, "hq", folder)

	m.backUp("hq")
	restore := "restore hq --yes --from " + folder + " --user " + m.User("hq", 0).Address
	m.expectRestoredScans("hq", key, restore)
}

// plzen backs up to hq, which writes the bucket.
func TestPartLargeBackupInABucket(t *testing.T) {
	t.Parallel()
	endpoint, objects := s3test.Start(t)
	m := Up(t, "hq", "plzen")
	m.appendScans("plzen", 3, 300_000)
	key := m.turnOnBucket(endpoint, "--keep", "--yes")
	nodeDir := m.growBackup(t, "plzen", filepath.Join(m.Node("hq").DataDir, "backups"))

	m.backUp("plzen")
	m.expectOutput("hq", "", "replica verify", `Checked 2000\d\d backup files. Read .* back from the bucket. The replica drill passed`)
	tomorrow := time.Now().AddDate(0, 0, 1).Format(time.DateOnly)
	m.expectRestoredScans("plzen", key, "restore plzen --yes --as-of "+tomorrow+" --user "+m.User("plzen", 0).Address)

	inBucket := filepath.Join(objects, "mail", filepath.Base(nodeDir), "files")
	if parts, _ := filepath.Glob(inBucket + "/*.list"); len(parts) == 0 {
		t.Fatal("the bucket lacks the large backup")
	}
}
