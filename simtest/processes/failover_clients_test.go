package processes

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// cachingClients are mbsync, imapflow and vdirsyncer with the local copies of one user's data.
type cachingClients struct {
	t            *testing.T
	m            *Mesh
	user         demo.User
	dir, modules string
	// revived is a message that mbsync has seen expunged and that the replica still has. mbsync never fetches a UID twice.
	revived string
}

func (c *cachingClients) run(program string, args ...string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+c.modules)
	cmd.Stdin = strings.NewReader(strings.Repeat("y\n", 20)) // vdirsyncer asks before it creates a folder
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// sync runs each client against the user's home, as after a change of the DNS entry.
func (c *cachingClients) sync() {
	c.t.Helper()
	n, ca, config := c.m.Node(c.user.Home), c.m.State().CAFile, filepath.Join(c.dir, "vdirsyncer.conf")
	c.run("mbsync", "-c", c.m.mbsync(c.user, c.user.Home, c.dir), "all:INBOX")
	c.run("node", "testdata/qresync.cjs", n.Address, strconv.Itoa(n.Ports.IMAPS), ca, c.user.Address, c.user.Password,
		filepath.Join(c.dir, "imapflow.json"))
	if err := os.WriteFile(config, fmt.Appendf(nil, `[general]
status_path = %q

[pair events]
a = "local"
b = "server"
collections = null

[storage local]
type = "filesystem"
path = %q
fileext = ".ics"

[storage server]
type = "caldav"
url = "https://%s:%d/dav/calendars/%s/calendar/"
username = %[5]q
password = %q
verify = %q
`, filepath.Join(c.dir, "status"), filepath.Join(c.dir, "events"), n.Address, n.Ports.HTTPS, c.user.Address, c.user.Password, ca),
		0o600); err != nil {
		c.t.Fatal(err)
	}
	c.run("vdirsyncer", "-c", config, "discover")
	c.run("vdirsyncer", "-c", config, "sync")
}

func (c *cachingClients) read(name string) string {
	c.t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(text)
}

var titleLine = regexp.MustCompile(`(?m)^(?:Subject: |SUMMARY:)([^\r\n]*)`)

// titles returns the subjects or summaries in the matching files. A "!" marks a flagged message.
func (c *cachingClients) titles(pattern string) (titles []string) {
	names, _ := filepath.Glob(filepath.Join(c.dir, pattern)) // the patterns are valid
	for _, name := range names {
		title := titleLine.FindStringSubmatch(c.read(name))[1]
		if _, flags, _ := strings.Cut(name, ":2,"); strings.Contains(flags, "F") {
			title += "!"
		}
		titles = append(titles, title)
	}
	return titles
}

// expect synchronizes and compares what the clients have with the sorted lists.
func (c *cachingClients) expect(when, messages, events string) {
	c.t.Helper()
	c.sync()
	type cachedMessage struct {
		Subject string
		Flags   []string
	}
	var cached []string
	for _, x := range JSON[struct{ Messages map[string]cachedMessage }](c.t, c.read(filepath.Join(c.dir, "imapflow.json"))).Messages {
		if slices.Contains(x.Flags, `\Flagged`) {
			x.Subject += "!"
		}
		cached = append(cached, x.Subject)
	}
	mbsync := c.titles("INBOX/*/*")
	if c.revived != "" {
		mbsync = append(mbsync, c.revived)
	}
	for _, x := range []struct {
		client string
		got    []string
		want   string
	}{{"mbsync", mbsync, messages}, {"imapflow", cached, messages}, {"vdirsyncer", c.titles("events/*.ics"), events}} {
		if got := strings.Join(slices.Sorted(slices.Values(x.got)), " "); got != x.want {
			c.t.Errorf("%s, %s has %q, want %q", when, x.client, got, x.want)
		}
	}
}

// changeInbox acts as one more mail client. It applies the flag changes by subject, expunges, and appends messages.
func (c *cachingClients) changeInbox(changes map[string]imap.StoreFlags, subjects ...string) {
	c.t.Helper()
	must := func(err error) {
		c.t.Helper()
		if err != nil {
			c.t.Fatal(err)
		}
	}
	n := c.m.Node(c.user.Home)
	conn, err := tls.Dial("tcp", net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS)), c.m.TLS(n.Address))
	must(err)
	client := imapclient.New(conn, nil)
	defer client.Close()
	must(client.Login(c.user.Address, c.user.Password).Wait())
	_, err = client.Select("INBOX", nil).Wait()
	must(err)
	for subject, change := range changes {
		found, err := client.UIDSearch(&imap.SearchCriteria{Header: []imap.SearchCriteriaHeaderField{{Key: "Subject", Value: subject}}},
			nil).Wait()
		must(err)
		must(client.Store(found.All, &change, nil).Close())
	}
	must(client.Expunge().Close())
	for _, subject := range subjects {
		text := Text(subject, c.user.Address, c.user.Address)
		upload := client.Append("INBOX", int64(len(text)), nil)
		_, err := upload.Write([]byte(text))
		must(err)
		must(upload.Close())
		_, err = upload.Wait()
		must(err)
	}
}

// setEvent stores an event, or deletes it if the summary is "".
func (c *cachingClients) setEvent(uid, summary string) {
	c.t.Helper()
	method, body := http.MethodDelete, ""
	if summary != "" {
		method, body = http.MethodPut, "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:"+uid+
			"\r\nDTSTAMP:20210101T000000Z\r\nDTSTART:20210111T100000Z\r\nSUMMARY:"+summary+"\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
	}
	if code, answer := c.m.dav(c.user, c.user.Home, method, "calendar/"+uid+".ics", body); code/100 != 2 {
		c.t.Fatalf("%s %s: %d %s", method, uid, code, answer)
	}
}

// syncToken sends a sync-collection report (RFC 6578), which vdirsyncer does not use.
func (c *cachingClients) syncToken(token string) (code int, next string) {
	code, body := c.m.dav(c.user, c.user.Home, "REPORT", "calendar/",
		`<sync-collection xmlns="DAV:"><sync-token>`+token+`</sync-token><prop><getetag/></prop></sync-collection>`)
	_, next, _ = strings.Cut(body, "<d:sync-token>")
	next, _, _ = strings.Cut(next, "<")
	return code, next
}

// TestPartClientsContinueAcrossAFailover loses an office after its clients have seen changes that the replica lacks.
func TestPartClientsContinueAcrossAFailover(t *testing.T) {
	t.Parallel()
	modules, err := filepath.Abs("../../.ci/js/node_modules")
	if err != nil {
		t.Fatal(err)
	}
	need.Programs(t, "mbsync", "vdirsyncer", "node")
	if _, err := os.Stat(filepath.Join(modules, "imapflow")); err != nil {
		need.Missing(t, "imapflow")
	}
	m := Up(t, "hq", "plzen")
	c := &cachingClients{t: t, m: m, user: m.User("plzen", 0), dir: t.TempDir(), modules: modules}
	if err := os.Mkdir(filepath.Join(c.dir, "events"), 0o700); err != nil {
		t.Fatal(err)
	}
	flag := imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagFlagged}}
	unflag := imap.StoreFlags{Op: imap.StoreFlagsDel, Flags: []imap.Flag{imap.FlagFlagged}}
	remove := imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}

	m.WaitFor("the welcome message", time.Minute, func() bool { subjects, _ := m.Inbox(c.user); return len(subjects) == 1 })
	c.changeInbox(map[string]imap.StoreFlags{"Welcome": remove}, "m1", "m2", "m3", "m4")
	c.changeInbox(map[string]imap.StoreFlags{"m2": flag})
	c.setEvent("e1", "e1")
	c.setEvent("e2", "e2")
	if _, err := api.ChangeReplicas.Call(t.Context(), m.API("hq"), apitypes.ReplicasChange{On: true}); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("the replicas are complete", time.Minute, func() bool {
		all, err := api.Replicas.Call(t.Context(), m.API("hq"))
		return err == nil && slices.ContainsFunc(all.Offices, func(x apitypes.ReplicaStatus) bool {
			return x.Office == "plzen" && x.State == apitypes.ReplicasReplicating && len(x.Incomplete) == 0
		})
	})
	_, seenToken := c.syncToken("")

	m.Kill("hq")
	c.changeInbox(map[string]imap.StoreFlags{"m1": flag, "m2": unflag}, "lost1", "lost2")
	c.setEvent("e1", "e1-lost-change")
	c.setEvent("e2", "")
	c.setEvent("lost", "lost")
	c.expect("before the loss", "lost1 lost2 m1! m2 m3 m4", "e1-lost-change lost")
	c.changeInbox(map[string]imap.StoreFlags{"m3": remove})
	c.expect("before the loss", "lost1 lost2 m1! m2 m4", "e1-lost-change lost")
	_, lostToken := c.syncToken("")
	m.Kill("plzen")

	m.Start("hq")
	m.WaitFor("the failover", time.Minute, func() bool {
		result, err := api.FailOver.Call(t.Context(), m.API("hq"), apitypes.FailoverRequest{Office: "plzen", Promote: true})
		return err == nil && len(result.Failed) == 0
	})
	c.user.Home, c.revived = "hq", "m3"
	// The new home makes more changes than were lost, so counters that merely continued would pass the clients' values.
	c.changeInbox(map[string]imap.StoreFlags{"m4": flag}, "new1", "new2", "new3")
	for i := range 4 {
		c.setEvent("new", fmt.Sprint("new", i))
	}
	for token, want := range map[string]int{seenToken: http.StatusMultiStatus, lostToken: http.StatusForbidden} {
		if code, _ := c.syncToken(token); code != want {
			t.Errorf("the former home's sync token %s is answered with %d, want %d", token, code, want)
		}
	}
	c.expect("after the failover", "m1 m2! m3 m4! new1 new2 new3", "e1 e2 new3")

	c.changeInbox(map[string]imap.StoreFlags{"m1": remove, "new1": flag}, "new4")
	c.setEvent("e2", "")
	c.expect("after further changes", "m2! m3 m4! new1! new2 new3 new4", "e1 new3")
	if subjects, err := m.Inbox(c.user); err != nil || len(subjects) != 7 {
		t.Errorf("the server has %q, %v", subjects, err)
	}
}
