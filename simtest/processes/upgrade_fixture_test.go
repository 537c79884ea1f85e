package processes

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/appliance/demo"
)

// mobileUser owns the data that only fixtures include.
func mobileUser() demo.User {
	return demo.User{Address: "mobile@company.test", Password: "seven green boats", Home: "praha"}
}

// addFixtureData gives praha the data that only fixtures include: collecting needs Dovecot, and a new CA locks the test's clients out.
func (w *workload) addFixtureData() {
	w.t.Helper()
	u := mobileUser()
	w.typed("hq", u.Password+"\n", "user", "add", u.Address, "--office", u.Home)

	provider := newMailProvider(w.Mesh)
	provider.collect("imaps", u.Address, []string{Text(NewID(), Friend, u.Address), Text(NewID(), Friend, u.Address)})
	provider.awaitLeft("hq", 0, "imaps")

	w.typed("hq", "", "settings", "set", "--activesync", "on")
	w.connectPhones(u)
	w.typed(u.Home, "", "user", "phone", "block", u.Address, "Lost", "--yes")

	w.addLabelsAndNotes(u)
	w.addAssistantData(u)
	w.commands("office set plzen --candidate=false --yes", "office set plzen --metered")

	w.commands("hold add " + u.Address + " --note case-1 --turn-on-archive --yes")
	w.awaitOutput("hold list", " active ")
	w.removePhishingAndSecure()

	w.WaitFor("praha has copies of the mail that waits at hq", time.Minute, func() bool {
		own, err := api.OfficeReplicas.Call(w.t.Context(), w.API("hq"))
		return err == nil && own.Waiting != nil && own.Waiting.Protected > 0
	})
	w.commands("office set praha --auto-failover 24h --yes", "office accept-risk hq --topic administration", "filter set --branch-hourly 200")

	// The test's clients trust only the first CA, so none connects after this.
	w.commands("certificate new-ca", "certificate switch-ca --yes", "certificate new-ca")

	w.typed("hq", "", "update", "finalize", "--yes")
	w.agree(30*time.Second, three...)
}

func (w *workload) connectPhones(u demo.User) {
	w.t.Helper()
	w.agree(30*time.Second, three...)
	for _, id := range []string{"Kept", "Lost"} {
		p := w.phone(u, u.Home, id)
		p.SkipsSchema = true
		w.must(p.Provision())
		p.Open("Inbox")
	}
}

// addLabelsAndNotes gives a user a labeled and muted message, a rule that adds the label, and a note.
func (w *workload) addLabelsAndNotes(u demo.User) {
	w.t.Helper()
	c := w.connect(u)
	defer c.Close()
	w.appendMessage(c, "INBOX", "trade fair")

	web, page := w.openInInbox(u, "trade fair")
	for n := range page.root.Descendants() {
		if id, _ := nodeAttr(n, "id"); id == "read" { // the list of messages has a form for the same URL
			page.root = n
			break
		}
	}
	web.submit(page, "/webmail/act", url.Values{"do": {"newlabel"}, "name": {"Travel"}, "color": {"3"}})
	web.submit(page, "/webmail/act", url.Values{"do": {"mute"}})

	rule := url.Values{"do": {"save"}, "what": {"subject"}, "text": {"ticket"}, "label": {"Travel"}}
	web.submit(web.get("/me/rules/edit"), "/me/rules/edit", rule)

	note := url.Values{"do": {"save"}, "title": {"Packing list"}, "text": {czech}}
	web.submit(web.get("/calendar?view=notes&name="), "/calendar/task?view=notes", note)
}

// addAssistantData gives a user an assistant, a meeting with a proposed time, and an automatic reply with an audience.
func (w *workload) addAssistantData(u demo.User) {
	w.t.Helper()
	colleague := w.User("praha", 1)
	w.must(w.allowSendingOnBehalf(u, colleague))
	w.proposeTime(u, colleague, "proposed")
	w.typed("hq", "", "user", "set", u.Address, "--vacation", "Back soon", "--vacation-to", "contacts")
}

// phishingSender sends the message that a fixture removes from the mailbox of hijackedUser.
const phishingSender = "it@example.net"

func hijackedUser() demo.User {
	return demo.User{Address: "hijacked@company.test", Password: "seven green boats", Home: "praha"}
}

// removePhishingAndSecure removes a message from a user's mailbox, and secures the account, which has a forwarding.
func (w *workload) removePhishingAndSecure() {
	w.t.Helper()
	u := hijackedUser()
	w.typed("hq", u.Password+"\n", "user", "add", u.Address, "--office", u.Home)
	w.deliverPhishing()
	w.commands("message remove --sender " + phishingSender + " --yes")
	w.awaitOutput("message status", "Confirmed by: hq, plzen, praha")

	w.commands("user set "+u.Address+" --forward-to "+Friend, "user secure "+u.Address+" --yes")
	w.awaitOutput("user secure "+u.Address+" --review", "Removed settings")
}

func (w *workload) deliverPhishing() {
	w.t.Helper()
	const subject = "Your password expires"
	u := hijackedUser()
	sender, err := w.FromOutside(phishingSender, "hq")
	w.must(err)
	defer sender.Close()
	w.must(sender.Send(subject, u.Address))

	c := w.connect(u)
	defer c.Close()
	w.awaitOnce(c, "INBOX", []string{subject})
}

// awaitOutput repeats a command at hq until it prints a text. The command is not recorded.
func (w *workload) awaitOutput(line, text string) {
	w.t.Helper()
	w.eventually(line+" prints "+text, func() error {
		out, err := w.Command(append(strings.Fields(line), "--socket", w.Node("hq").ControlSocket)...)
		if err == nil && !strings.Contains(out, text) {
			return errors.New(out)
		}
		return err
	})
}

// startBucket starts an S3 server and returns its endpoint. Only MinIO can lock objects.
func startBucket(t *testing.T, canLock bool) string {
	if canLock {
		return s3test.StartMinIO(t).Endpoint
	}
	endpoint, _ := s3test.Start(t)
	return endpoint
}

// backUpToBucket has praha copy the backups of all offices to a bucket. Only fixtures include this, because it needs an S3 server.
func (w *workload) backUpToBucket() {
	w.t.Helper()
	args := []string{"backup", "on", "s3://" + s3test.Bucket + "/mail", "--endpoint", startBucket(w.t, true), "--via", "praha",
		"--keep", "--yes", "--compress", "--lock", "7d"}
	w.typed("hq", s3test.AccessKey+"\n"+s3test.SecretKey+"\n", args...)
	w.typed("praha", "", "backup", "now", "--all")
}

// keep stops an office, and writes its data directory, without the view, and its backup key to dir.
// appliance/released_test.go opens them with the current code.
func (m *Mesh) keep(t *testing.T, office, dir, key string) {
	t.Helper()
	data := m.Node(office).DataDir
	for _, copies := range []string{"archive-copies/*/*.arc", "backups/*/backup.json"} {
		m.WaitFor(office+" keeps "+copies+" of both others", 2*time.Minute, func() bool {
			found, _ := filepath.Glob(filepath.Join(data, copies)) // the pattern is valid
			offices := map[string]bool{}
			for _, name := range found {
				if info, err := os.Stat(name); err == nil && info.Size() > 100 { // more than the header of an archive file
					offices[filepath.Dir(name)] = true
				}
			}
			return len(offices) >= 2
		})
	}
	m.stop(office)
	file := filepath.Join(dir, "office.tar.gz")
	run(t, "tar", "-cz", "--owner=0", "--group=0", "--numeric-owner", "--exclude=./view", "-f", file, "-C", data, ".")
	if err := os.WriteFile(filepath.Join(dir, "backup.key"), []byte(key+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}
