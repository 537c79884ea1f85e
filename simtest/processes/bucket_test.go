package processes

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/data/backup/s3/s3test"
)

const (
	bucketLocation    = "s3://" + s3test.Bucket + "/mail"
	bucketCredentials = s3test.AccessKey + "\n" + s3test.SecretKey + "\n"
)

// turnOnBucket turns on backups at hq, and returns the backup key as a line of input.
func (m *Mesh) turnOnBucket(endpoint string, flags ...string) string {
	m.tb.Helper()
	out := m.typed("hq", bucketCredentials, append([]string{"backup", "on", bucketLocation, "--endpoint", endpoint}, flags...)...)
	return regexp.MustCompile(`AGE-SECRET-KEY\S+`).FindString(out) + "\n"
}

// appendScans adds incompressible messages to the inbox of an office's first user.
func (m *Mesh) appendScans(office string, count, messageBytes int) {
	m.tb.Helper()
	c, _, err := m.folder(m.User(office, 0), "INBOX")
	if err != nil {
		m.tb.Fatal(err)
	}
	defer c.Close()
	random := make([]byte, messageBytes/78*57)
	for i := range count {
		rand.Read(random)
		var text strings.Builder
		fmt.Fprintf(&text, "Subject: scan %d\r\nContent-Type: application/pdf\r\nContent-Transfer-Encoding: base64\r\n\r\n", i)
		for line := range slices.Chunk(random, 57) {
			text.WriteString(base64.StdEncoding.EncodeToString(line) + "\r\n")
		}
		a := c.Append("INBOX", int64(text.Len()), nil)
		_, err := io.WriteString(a, text.String())
		err = errors.Join(err, a.Close())
		if _, errReply := a.Wait(); err != nil || errReply != nil {
			m.tb.Fatal(err, errReply)
		}
	}
}

// replaceWithEmpty kills an office, deletes its data and starts it again.
func (m *Mesh) replaceWithEmpty(office string) *Proc {
	m.tb.Helper()
	m.Kill(office)
	if err := os.RemoveAll(m.Node(office).DataDir); err != nil {
		m.tb.Fatal(err)
	}
	empty := &Proc{m: m, Office: office}
	m.tb.Cleanup(empty.Kill)
	empty.Exec()
	empty.Ready(5 * time.Second)
	return empty
}

// failsWith runs a command that must fail, and whose output must match each pattern.
func (m *Mesh) failsWith(office, input, command string, patterns ...string) {
	m.tb.Helper()
	ctx, cancel := context.WithTimeout(m.tb.Context(), 3*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, m.bin, append(strings.Fields(command), "--socket", m.Node(office).ControlSocket)...)
	c.Stdin = strings.NewReader(input)
	out, err := c.CombinedOutput()
	m.tb.Logf("%s: %v\n%s", command, err, out)
	for _, pattern := range patterns {
		if err == nil || !regexp.MustCompile(pattern).Match(out) {
			m.tb.Errorf("%s did not fail with %q", command, pattern)
		}
	}
}

// damageLargest changes a byte in the middle of the largest object.
func damageLargest(t *testing.T, objects string) {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join(objects, "mail/*/files/*.age"))
	var path string
	var largest []byte
	for _, name := range names {
		if content, _ := os.ReadFile(name); len(content) > len(largest) {
			path, largest = name, content
		}
	}
	largest[len(largest)/2] ^= 1
	if err := os.WriteFile(path, largest, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestPartDamagedBucketOnABadLine(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { testDamagedBucket(t, `2[89]|3\d`) })
	t.Run("compressed", func(t *testing.T) { testDamagedBucket(t, `2[6-9]|3\d`, "--compress", "--yes") }) // two frames are lost
}

// testDamagedBucket takes a pattern for the number of messages that survive.
func testDamagedBucket(t *testing.T, intact string, flags ...string) {
	t.Parallel()
	const scans = 30
	endpoint, objects := s3test.Start(t)
	line := s3test.NewLine(t, endpoint)
	m := Up(t, "hq")
	m.appendScans("hq", scans, 100_000)
	key := m.turnOnBucket(line.Endpoint, flags...)
	m.typed("hq", "", "backup", "now")
	damageLargest(t, objects)
	line.DropEveryBytes.Store(1 << 20)
	for _, c := range []struct{ command, want string }{
		{"backup status", "not verified yet"}, {"replica verify", "sent again: 1."}, {"backup status", "read back and verified"},
	} {
		if out := m.typed("hq", "", strings.Fields(c.command)...); !strings.Contains(out, c.want) {
			t.Errorf("%s does not say %q:\n%s", c.command, c.want, out)
		}
	}

	damageLargest(t, objects)
	user := m.User("hq", 0)
	restore := "restore hq --from " + bucketLocation + " --endpoint " + line.Endpoint
	named := user.Address + ": a damaged message in "
	m.failsWith("hq", bucketCredentials+key, restore, named+"INBOX", `backup files were left out: \d+\.seg`)
	m.failsWith("hq", bucketCredentials+key, restore+" --user "+user.Address, named, `\((`+intact+`) already present`)

	m.replaceWithEmpty("hq")
	m.failsWith("hq", bucketCredentials+strings.ToLower(key), restore+" --accept-unverified",
		"has been restored as office hq", `left out: \d+\.seg`)
	c, inbox, err := m.folder(user, "INBOX")
	if err != nil || inbox.NumMessages < scans || line.Drops.Load() == 0 {
		t.Fatalf("the inbox after %d dropped connections: %+v, %v", line.Drops.Load(), inbox, err)
	}
	c.Close()
	m.WaitFor("the status names the damaged message", time.Minute, func() bool {
		return strings.Contains(m.alertText("hq", alerts.MailLost), user.Address+" (INBOX")
	})
}

func TestPartPartlyCompressedBackupIsRestored(t *testing.T) {
	t.Parallel()
	endpoint, _ := s3test.Start(t)
	m := Up(t, "hq")
	user := m.User("hq", 0)
	key := m.turnOnBucket(endpoint)
	m.appendScans("hq", 3, 100_000)
	m.typed("hq", "", "backup", "now") // these uncompressed files stay in the backup

	m.typed("hq", "", "backup", "on", bucketLocation, "--compress")
	m.appendScans("hq", 3, 400_000)
	m.typed("hq", "", "backup", "now")
	want := m.countMatches(user, "scan")

	m.replaceWithEmpty("hq")
	m.typed("hq", bucketCredentials+key, "restore", "hq", "--from", bucketLocation, "--endpoint", endpoint, "--accept-unverified")
	if got := m.countMatches(user, "scan"); got != want || got < 6 {
		t.Errorf("%d of %d messages were restored", got, want)
	}
}

// alertText returns the texts of an office's alerts with a name.
func (m *Mesh) alertText(office, name string) (text string) {
	s, _ := m.Status(office) // an office that does not respond has none
	for _, c := range s.Conditions {
		if c.Name == name {
			text += c.Text
		}
	}
	return text
}
