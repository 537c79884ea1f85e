package processes

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// later is an external address that always defers mail.
const later = "later@example.net"

// The rooms that fill creates. A release's demo has bookings in its own rooms.
const (
	hqRoom    = "boardroom@company.test"
	prahaRoom = "studio@company.test"
)

const czech = "Příliš žluťoučký kůň úpěl ďábelské ódy."

// fill gives a company of three offices one of everything, using the program that its offices run, and returns the
// backup key.
func fill(t *testing.T, m *Mesh) (key string) {
	t.Helper()
	anna, eva, jan := m.User("hq", 0), m.User("plzen", 0), m.User("praha", 0)
	m.commands(
		"user add ota@company.test --office=plzen --generate",
		"user add was@company.test --office=praha --generate",
		"user remove was@company.test --yes",
		"group add sales@company.test "+eva.Address+" guest@example.net --allow-external --owner="+anna.Address,
		"alias add nabídka@company.test "+jan.Address,
		"room add "+hqRoom+" --office=hq",
		"room add "+prahaRoom+" --office=praha",
		"room add car@company.test --office=plzen --equipment --name=Car",
		"device add copier --from=192.0.2.0/24 --as=scanner@company.test",
		"domain add second.test",
		"domain add third.test --alias-of=company.test",
		"token add --name=cheb --valid-for=100h",
	)
	m.settle()
	m.typed("hq", "correct horse\n", "admin", "add", "karel", "--role", "auditor")

	for i, u := range []demo.User{anna, eva, jan} {
		s, err := m.Submit(u, u.Home)
		if err != nil {
			t.Fatal(err)
		}
		for k := range 12 {
			id, from := fmt.Sprintf("%s %d", u.Home, k), []demo.User{anna, eva, jan}[(i+k)%3]
			text := Text(id, u.Address, from.Address) + czech + "\r\n"
			text = "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n" + text
			if err := s.SendText(id, text, from.Address); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Send("for ota", "ota@company.test"); err != nil {
			t.Fatal(err)
		}
		if err := s.Send("waits", later); err != nil {
			t.Fatal(err)
		}
		s.Close()
	}
	for _, u := range []demo.User{anna, eva, jan} {
		m.WaitFor("the mail of "+u.Address, 30*time.Second, func() bool { in, err := m.Inbox(u); return err == nil && len(in) >= 12 })
		work(t, m, u)
		c, _, err := m.folder(u, "INBOX")
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Create("Přátelé", nil).Wait(); err != nil {
			t.Error(err)
		}
		text := "Subject: =?utf-8?Q?K=C5=AF=C5=88?=\r\n\r\n" + czech
		received := time.Date(2024, 2, 3, 4, 5, 6, 0, time.UTC)
		a := c.Append("Přátelé", int64(len(text)), &imap.AppendOptions{Flags: []imap.Flag{imap.FlagFlagged, "$Later"}, Time: received})
		a.Write([]byte(text))
		a.Close()
		if _, err := a.Wait(); err != nil {
			t.Error(err)
		}
		c.Close()
	}

	// Two rooms are booked: one by a one-hour meeting, and one by a weekly meeting without its second occurrence.
	day := meetingDay().Add(9 * time.Hour)
	weekly := "RRULE:FREQ=WEEKLY;COUNT=5\r\nEXDATE:" + day.AddDate(0, 0, 7).Format("20060102T150405Z") + "\r\nDURATION"
	series := strings.Replace(meeting("series", day, eva.Address, prahaRoom), "DURATION", weekly, 1)
	one := strings.Replace(meeting("one", day, eva.Address, hqRoom, jan.Address), "SUMMARY:", "LOCATION:"+czech+"\r\nSUMMARY:", 1)
	// The invitation to an external guest stays queued.
	waits := meeting("waits", day, jan.Address, later)
	if code, answer := m.dav(jan, "praha", "PUT", "calendar/waits.ics", waits); code != 201 {
		t.Fatal(code, answer)
	}
	card := "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:friend\r\nFN:Jiří Přítel\r\nN:Přítel;Jiří;;;\r\nEMAIL:" + Friend + "\r\nEND:VCARD\r\n"
	for path, text := range map[string]string{"calendar/one.ics": one, "calendar/series.ics": series, "contacts/friend.vcf": card} {
		if code, answer := m.dav(eva, "plzen", "PUT", path, text); code != 201 {
			t.Fatal(path, code, answer)
		}
	}
	m.WaitFor("the rooms' answers", 20*time.Second, func() bool {
		_, one := m.dav(eva, "plzen", "GET", "calendar/one.ics", "")
		_, series := m.dav(eva, "plzen", "GET", "calendar/series.ics", "")
		return answerOf(one, hqRoom) == "ACCEPTED 2.0" && answerOf(series, prahaRoom) == "ACCEPTED 2.0"
	})
	m.WaitFor("the invitation", 20*time.Second, func() bool {
		return strings.Contains(m.events(jan), "PARTSTAT=ACCEPTED:mailto:"+hqRoom)
	})

	text, forward, keep := "Jsem na dovolené. "+czech, Friend, true
	m.asks("hq", apitypes.MailRulesChange{Address: eva.Address, AutoReply: &text})
	m.asks("hq", apitypes.MailRulesChange{Address: jan.Address, ForwardTo: &forward, KeepCopy: &keep})

	m.typed("hq", "", "move", "ota@company.test", "--to", "praha")
	m.WaitFor("a mailbox moves to praha", 30*time.Second, func() bool {
		us, err := api.Users.Call(t.Context(), m.API("praha"))
		moved := func(u apitypes.User) bool { return u.Address == "ota@company.test" && u.Home == "praha" }
		return err == nil && slices.ContainsFunc(us, moved)
	})

	m.imports(jan, anna)

	out := m.typed("hq", "", "backup", "on", "praha")
	i := strings.Index(out, "AGE-SECRET-KEY")
	if i < 0 {
		t.Fatalf("no key: %s", out)
	}
	m.typed("hq", "", "backup", "now")
	return strings.Fields(out[i:])[0]
}

// settle makes the changes that are idempotent.
func (m *Mesh) settle() {
	m.tb.Helper()
	anna, eva, jan := m.User("hq", 0), m.User("plzen", 0), m.User("praha", 0)
	m.commands(
		"user set "+anna.Address+" --name=Anna_Nováková --quota=1G --send-as=info@company.test",
		"user set "+m.User("hq", 2).Address+" --hidden",
		"user disable ota@company.test",
		"domain set second.test --catch-all="+eva.Address,
		"settings set --quota=5G --max-message=30M --client-name=mail.company.test",
		"filter set --spam=quarantine --attachments=exe,js --block=203.0.113.0/24",
		"archive on --keep=10y",
		"calendar share "+eva.Address+" "+jan.Address+" --write",
	)
}

// commands runs command lines at hq. A "_" stands for a space within an argument.
func (m *Mesh) commands(lines ...string) {
	m.tb.Helper()
	for _, line := range lines {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "_", " ")
		}
		m.typed("hq", "", args...)
	}
}

// imports imports one user's mail for another, as if from the company's previous server.
func (m *Mesh) imports(to, from demo.User) {
	m.tb.Helper()
	server, fingerprint := m.imapServer(from.Home)
	m.typed(to.Home, from.Password+"\n", "import", to.Address, "--from", server, "--as", from.Address, "--fingerprint", fingerprint)
}

// imapServer returns the URL of an office's IMAP server, and the fingerprint of its certificate.
func (m *Mesh) imapServer(office string) (url, fingerprint string) {
	m.tb.Helper()
	n := m.Node(office)
	server := net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS))
	c, err := tls.Dial("tcp", server, m.TLS(n.Address))
	if err != nil {
		m.tb.Fatal(err)
	}
	defer c.Close()

	return "imaps://" + server, fmt.Sprintf("%x", sha256.Sum256(c.ConnectionState().PeerCertificates[0].Raw))
}

// events returns all events in a user's calendar.
func (m *Mesh) events(u demo.User) string {
	m.tb.Helper()
	const all = `<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><c:calendar-data/></d:prop>` +
		`<c:filter><c:comp-filter name="VCALENDAR"/></c:filter></c:calendar-query>`
	_, answer := m.dav(u, u.Home, "REPORT", "calendar/", all)
	return answer
}

// company is the state that users and administrators can see.
type company struct {
	folders map[string][]Folder // by address
	files   map[string]string   // events and contacts
	rules   map[string]apitypes.MailRules
	lists   map[string]any // the output of commands with --json
	waiting []string       // external messages that are still queued, at any office
}

// lists are the commands that show what administrators have configured.
var lists = []string{"user list", "user list --deleted", "group list", "alias list", "room list", "device list", "domain list",
	"admin list", "settings show", "filter status", "archive status", "backup status", "token list", "dkim list"}

// survey reads everything that fill has created.
func survey(t *testing.T, m *Mesh) company {
	t.Helper()
	out := company{map[string][]Folder{}, map[string]string{}, map[string]apitypes.MailRules{}, map[string]any{}, nil}
	for _, office := range three {
		u := m.User(office, 0)
		var err error
		if out.folders[u.Address], err = folders(m, u); err != nil {
			t.Fatal(err)
		}
		if out.rules[u.Address], err = api.MailRules.Call(t.Context(), m.API("hq"), u.Address); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"calendar/one.ics", "calendar/series.ics", "contacts/friend.vcf"} {
		for _, office := range []string{"plzen", "hq"} { // also through another office
			code, text := m.dav(m.User("plzen", 0), office, "GET", path, "")
			if code != 200 {
				t.Fatal(office, path, code, text)
			}
			out.files[office+" "+path] = text
		}
	}
	for _, office := range three {
		out.files["all events of "+office] = m.events(m.User(office, 0))
	}
	for _, line := range lists {
		var v any
		text := m.typed("hq", "", append(strings.Fields(line), "--json")...)
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatalf("%s: %v in %s", line, err, text)
		}
		if line == "filter status" {
			maskDescriptions(v)
		}
		out.lists[line] = v
	}
	for _, x := range JSON[[]apitypes.QueueEntry](t, m.typed("hq", "", "queue", "list", "--json")) {
		if slices.ContainsFunc(x.Recipients, func(r apitypes.QueueRecipient) bool { return r.Address == later }) {
			out.waiting = append(out.waiting, x.MessageID)
		}
	}
	slices.Sort(out.waiting)
	out.waiting = slices.Compact(out.waiting)
	if len(out.waiting) != len(three)+1 {
		t.Errorf("mail that waits: %q", out.waiting)
	}
	return out
}

// maskDescriptions replaces the descriptions in decoded JSON, whose wording differs between versions,
// with whether they are present.
func maskDescriptions(v any) {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			if text, ok := value.(string); ok && (key == "usage" || key == "text") {
				v[key] = text != ""
			}
			maskDescriptions(value)
		}
	case []any:
		for _, value := range v {
			maskDescriptions(value)
		}
	}
}

// same checks that nothing has changed. Lists may have gained entries.
func (was company) same(t *testing.T, m *Mesh) {
	t.Helper()
	is := survey(t, m)
	for what, x := range map[string][2]any{
		"mail": {was.folders, is.folders}, "calendars and contacts": {was.files, is.files}, "rules": {was.rules, is.rules},
		"mail that waits": {was.waiting, is.waiting},
	} {
		if d := cmp.Diff(x[0], x[1]); d != "" {
			t.Errorf("%s (-before +after):\n%.3000s", what, d)
		}
	}
	for _, line := range lists {
		if !covers(is.lists[line], was.lists[line]) {
			a, _ := json.Marshal(was.lists[line])
			b, _ := json.Marshal(is.lists[line])
			t.Errorf("%s lacks something. Before:\n%s\nNow:\n%s", line, a, b)
		}
	}
}

// volatile lists the fields that change over time.
var volatile = []string{"used", "last", "at", "due", "since", "next", "records", "until", "attempts", "reason", "bytes", "waiting",
	"mail_bytes", "used_bytes", "latest_bytes"}

// covers reports whether is contains everything in was.
func covers(is, was any) bool {
	switch was := was.(type) {
	case nil:
		return true
	case map[string]any:
		is, _ := is.(map[string]any)
		for k, v := range was {
			if !slices.Contains(volatile, k) && !covers(is[k], v) {
				return false
			}
		}
		return true
	case []any:
		is, _ := is.([]any)
		return !slices.ContainsFunc(was, func(v any) bool { return !slices.ContainsFunc(is, func(x any) bool { return covers(x, v) }) })
	}
	return reflect.DeepEqual(is, was)
}

// restored restores a folder from a backup that an older version has made.
func restored(t *testing.T, m *Mesh, key string) {
	t.Helper()
	u := m.User("hq", 0)
	c, _, err := m.folder(u, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Delete("Přátelé").Wait(); err != nil {
		t.Fatal(err)
	}
	out := m.typed("hq", key+"\n", "restore", "hq", "--user", u.Address, "--folder", "Přátelé")
	if !strings.HasPrefix(out, "Restored 1 message to") {
		t.Errorf("from the backup: %s", out)
	}
}
