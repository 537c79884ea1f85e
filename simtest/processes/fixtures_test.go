package processes

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/simtest/testnet"
)

// TestPartOfficeOfEveryReleaseStarts runs the current program on the data directory that each release wrote for praha.
// appliance/released_test.go describes these fixtures.
func TestPartOfficeOfEveryReleaseStarts(t *testing.T) {
	for _, r := range released(t) {
		t.Run(r.number, func(t *testing.T) {
			t.Parallel()
			if !testnet.Enter(t, binaryVariable+"="+Binary(t)) { // the fixture has the other offices' addresses
				return
			}
			fixture := filepath.Join("..", "..", "appliance", "testdata", "released", r.commit)
			office := startFixture(t, fixture)

			const gita, password = "gita@company.test", "a new green boat"
			office.command("", "mesh", "promote", "--yes")
			office.command(password+"\n", "user", "passwd", gita)
			checkInbox(t, office.signIn(gita, password))

			// The demo's users have random passwords. Every fixture after 1.0 also has a user with a known one.
			if r.number != "1.0" {
				clerk := office.signIn("clerk-praha@company.test", "seven green boats")
				if len(readFolder(t, clerk, "Projects")) == 0 {
					t.Error("the clerk's folder is empty")
				}
			}

			key, err := os.ReadFile(filepath.Join(fixture, "backup.key"))
			if err != nil {
				t.Fatal(err)
			}
			const anna = "anna@company.test"
			office.command("", "office", "revoke", "plzen", "--yes") // it has the replicas, which would make the backup unnecessary
			office.command("", "office", "revoke", "hq", "--yes")
			office.command("", "office", "set", "praha", "--replaces", "hq", "--yes")
			// Some fixtures have users who are newer than the backup. The command restores all others, and then fails.
			out, err := office.try(string(key), "restore", "hq", "--yes")
			if err != nil && !strings.Contains(out, "was created after the backup") {
				t.Fatalf("restore: %v\n%s", err, out)
			}
			office.command(password+"\n", "user", "passwd", anna)
			checkInbox(t, office.signIn(anna, password))

			// The fixtures before 1.4 are not finalized, and their other offices are now revoked.
			office.await(`"max_values"`, "update", "status", "--json")
		})
	}
}

// fixtureOffice is a node that runs alone on the data of a fixture.
type fixtureOffice struct {
	t      *testing.T
	socket string
}

func startFixture(t *testing.T, fixture string) *fixtureOffice {
	t.Helper()
	data := t.TempDir()
	run(t, "tar", "-xzf", filepath.Join(fixture, "office.tar.gz"), "-C", data)

	dir := t.TempDir()
	o := &fixtureOffice{t: t, socket: filepath.Join(dir, "s")}
	config := filepath.Join(dir, "posthouse.toml")
	text := fmt.Sprintf("name = 'praha'\nhost = 'praha.company.test'\nresolver = '127.0.0.1:53'\ndata = %q\ncontrol_socket = %q\n",
		data, o.socket)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	testnet.Spawn(t, nil, Binary(t), "serve", "--config", config)
	o.await("Gita", "user", "show", "gita@company.test")
	return o
}

// await repeats a command until it prints a text.
func (o *fixtureOffice) await(text string, args ...string) {
	o.t.Helper()
	for began := time.Now(); ; pauseAfterPoll(time.Now()) {
		out, err := o.try("", args...)
		if err == nil && strings.Contains(out, text) {
			return
		}
		if time.Since(began) > slack {
			o.t.Fatalf("%v does not print %s: %v\n%s", args, text, err, out)
		}
	}
}

func (o *fixtureOffice) try(input string, args ...string) (string, error) {
	cmd := exec.Command(Binary(o.t), append(args, "--socket", o.socket)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (o *fixtureOffice) command(input string, args ...string) {
	o.t.Helper()
	if out, err := o.try(input, args...); err != nil {
		o.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

func (o *fixtureOffice) signIn(address, password string) *imapclient.Client {
	o.t.Helper()
	options := &imapclient.Options{TLSConfig: &tls.Config{InsecureSkipVerify: true}}
	c, err := imapclient.DialTLS("127.0.0.1:993", options)
	for began := time.Now(); err != nil && time.Since(began) < slack; { // the listeners open later than the control socket
		pauseAfterPoll(time.Now())
		c, err = imapclient.DialTLS("127.0.0.1:993", options)
	}
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(func() { c.Close() })
	if err := c.Login(address, password).Wait(); err != nil {
		o.t.Fatalf("sign in as %s: %v", address, err)
	}
	return c
}

// checkInbox looks for the messages that fill has sent to the first user of each office: twelve, of which work has
// moved one and deleted one.
func checkInbox(t *testing.T, c *imapclient.Client) {
	t.Helper()
	all := readFolder(t, c, "INBOX")
	sent := slices.DeleteFunc(slices.Clone(all), func(text string) bool { return !strings.Contains(text, czech) })
	if len(sent) < 10 {
		t.Errorf("the inbox has %d of the messages: %q", len(sent), all)
	}
}

// readFolder returns the texts of a folder's messages.
func readFolder(t *testing.T, c *imapclient.Client, name string) (texts []string) {
	t.Helper()
	if _, err := c.Select(name, nil).Wait(); err != nil {
		t.Fatalf("select %s: %v", name, err)
	}
	var all imap.SeqSet
	all.AddRange(1, 0)
	whole := &imap.FetchItemBodySection{Peek: true}
	messages, err := c.Fetch(all, &imap.FetchOptions{BodySection: []*imap.FetchItemBodySection{whole}}).Collect()
	if err != nil {
		t.Fatalf("read %s: %v", name, err)
	}
	for _, m := range messages {
		texts = append(texts, string(m.FindBodySection(whole)))
	}
	return texts
}
