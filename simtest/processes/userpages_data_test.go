package processes

import (
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// longName has no place to wrap, so it finds layouts that grow with their content.
const longName = "Bundesimmissionsschutzverordnungsdurchführungsbestimmungen"

// pageFixture is one office with a user whose pages all have something to show.
type pageFixture struct {
	*Mesh
	t         *testing.T
	user      demo.User
	colleague demo.User
	origin    string
}

func newPageFixture(t *testing.T) *pageFixture {
	t.Helper()
	m := Up(t, "hq")
	n := m.Node("hq")
	return &pageFixture{Mesh: m, t: t, user: m.User("hq", 0), colleague: m.User("hq", 1),
		origin: "https://" + net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.HTTPS))}
}

// signIn fills in the sign-in form and waits for the inbox.
func (f *pageFixture) signIn(b *browsertest.Browser) {
	b.Open(f.origin + "/me/login")
	b.Fill("[name=name]", f.user.Address)
	b.Fill("[name=password]", f.user.Password)
	b.Click("button.main")
	b.WaitVisible("#list")
}

func (f *pageFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// fillMail creates folders, a shared mailbox, and messages of each kind that the webmail displays differently.
func (f *pageFixture) fillMail() {
	f.t.Helper()
	f.commands("shared add team@company.test --office hq --member " + f.user.Address)
	c, _, err := f.folder(f.user, "INBOX")
	f.check(err)
	defer c.Close()
	for _, name := range []string{"Customers", "Customers/" + longName} {
		f.check(c.Create(name, nil).Wait())
	}
	count := 0
	store := func(folder, subject, rest string, flags ...imap.Flag) {
		count++
		text := fmt.Sprintf("From: Petra Novak <petra@example.net>\nTo: %s, %s@example.net\nCc: %s\nSubject: %s\n"+
			"Message-ID: <%d@example.net>\n%s\n",
			f.user.Address, strings.ToLower(longName[:35]), f.colleague.Address, subject, count, rest)
		text = strings.ReplaceAll(text, "\n", "\r\n")
		command := c.Append(folder, int64(len(text)), &imap.AppendOptions{Flags: flags})
		_, err := command.Write([]byte(text))
		f.check(err)
		f.check(command.Close())
		_, err = command.Wait()
		f.check(err)
	}
	const utf8 = "Content-Type: text/plain; charset=utf-8\n\n"
	store("INBOX", "Order 4711", utf8+"Please confirm the order.", imap.FlagSeen)
	store("INBOX", "Re: Order 4711", "In-Reply-To: <1@example.net>\nReferences: <1@example.net>\nReply-To: sales@example.net\n"+
		"Content-Type: multipart/mixed; boundary=b\n\n--b\n"+utf8+"Can you deliver by Friday? "+longName+
		"\n\nOn Monday, you wrote:\n> We have it.\n> Thanks.\n"+
		"--b\nContent-Type: application/pdf\nContent-Disposition: attachment; filename=\""+longName+".pdf\"\n\n%PDF\n"+
		"--b\nContent-Type: text/csv\nContent-Disposition: attachment; filename=order.csv\n\na,b\n--b--", imap.FlagFlagged)
	store("INBOX", "Newsletter "+longName, "List-Unsubscribe: <mailto:leave@example.net>\nContent-Type: text/html\n\n"+
		`<table width="600"><tr><td><h1>Prices</h1><img src="https://example.net/logo.png" alt="Logo"></td></tr></table>`)
	for range 50 { // more results than fit on a page
		store("Customers", "Order "+strconv.Itoa(count), utf8+"One more.")
	}
	store("Drafts", "Unfinished", utf8+"Dear Petra,", imap.FlagDraft, imap.FlagSeen)
	store("INBOX", "Deleted by mistake", utf8+"Gone.", imap.FlagDeleted)
	f.check(c.Expunge().Close())
	f.commands("folder share " + f.user.Address + " Customers " + f.colleague.Address)
}

// fillCalendar creates events, tasks and contacts in the week of day, and returns once the colleague's invitation has arrived.
func (f *pageFixture) fillCalendar(day time.Time) {
	f.t.Helper()
	send := func(u demo.User, method, path, body string) {
		if code, response := f.dav(u, "hq", method, path, strings.ReplaceAll(body, "\n", "\r\n")); code/100 != 2 {
			f.t.Fatalf("%s %s: %d %s", method, path, code, response)
		}
	}
	item := func(kind, uid, properties string) string {
		return fmt.Sprintf("BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:%s\nUID:%s\n%s\nEND:%[1]s\nEND:VCALENDAR\n", kind, uid, properties)
	}
	date := day.Format("20060102")
	for uid, properties := range map[string]string{
		"weekly": "SUMMARY:Weekly " + longName + "\nDTSTART:" + date + "T080000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;COUNT=2\nORGANIZER:mailto:" +
			f.user.Address + "\nATTENDEE:mailto:" + f.colleague.Address,
		"overlap":  "SUMMARY:Call\nDTSTART:" + date + "T083000Z\nDURATION:PT30M",
		"canceled": "SUMMARY:Lunch\nSTATUS:CANCELLED\nDTSTART:" + date + "T110000Z\nDURATION:PT1H",
		"fair":     "SUMMARY:Fair\nDTSTART;VALUE=DATE:" + date,
		"deleted":  "SUMMARY:Dentist\nDTSTART:" + date + "T140000Z\nDURATION:PT1H",
	} {
		send(f.user, "PUT", "calendar/"+uid+".ics", item("VEVENT", uid, properties))
	}
	send(f.user, "DELETE", "calendar/deleted.ics", "")
	send(f.user, "MKCALENDAR", "errands/", `<c:mkcalendar xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:set><d:prop>`+
		`<d:displayname>Errands</d:displayname><c:supported-calendar-component-set><c:comp name="VTODO"/>`+
		`</c:supported-calendar-component-set></d:prop></d:set></c:mkcalendar>`)
	send(f.user, "PUT", "errands/keys.ics", item("VTODO", "keys", "SUMMARY:Keys "+longName+"\nPRIORITY:1\nDUE;VALUE=DATE:"+date))
	for _, uid := range []string{"petra", "deleted"} {
		send(f.user, "PUT", "contacts/"+uid+".vcf", "BEGIN:VCARD\nVERSION:3.0\nUID:"+uid+"\nFN:Petra Novak\nN:Novak;Petra;;;\nORG:"+longName+
			"\nEMAIL:"+uid+"@example.net\nTEL:+420 123 456 789\nURL:https://example.net/"+longName+"\nEND:VCARD\n")
	}
	send(f.user, "DELETE", "contacts/deleted.vcf", "")
	send(f.colleague, "PUT", "calendar/hall.ics",
		strings.ReplaceAll(meeting("hall", day.Add(13*time.Hour), f.colleague.Address, f.user.Address), "\r", ""))
	f.WaitFor("the invitation arrives", time.Minute, func() bool {
		inbox, err := f.Messages(f.user)
		return err == nil && slices.ContainsFunc(inbox, func(m Message) bool { return strings.Contains(m.Subject, "Planning") })
	})
}

// fillSettings makes the user an administrator and turns on what adds to the settings pages.
func (f *pageFixture) fillSettings() {
	f.t.Helper()
	f.typed("hq", "correct horse\n", "admin", "add", "boss", "--user", f.user.Address)
	f.commands("user set " + f.user.Address + " --vacation Away")
	n := f.Node("hq") // the office stands in for the company's old server
	var change apitypes.OldServerChange
	change.From = "imaps://" + net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS))
	result, err := api.ChangeOldServer.Call(f.t.Context(), f.API("hq"), change)
	f.check(err)
	change.Fingerprint = result.UntrustedFingerprint
	f.check(api.ChangeOldServer.Do(f.t.Context(), f.API("hq"), change))

	s := f.signInToWebmail(f.t, f.user, "hq")
	s.submit(s.get("/me/senders"), "/me/senders/set", url.Values{"who": {strings.ToLower(longName[:35]) + "@example.net"}, "is": {"blocked"}})
	s.submit(s.get("/me/rules/edit"), "/me/rules/edit", url.Values{"text": {longName}, "folder": {"Customers"}, "do": {"save"}})
}

// welcomePath returns the link with which the colleague can choose a password.
func (f *pageFixture) welcomePath() string {
	f.t.Helper()
	return regexp.MustCompile(`/welcome/[\w-]+`).FindString(f.typed("hq", "", "user", "invite", f.colleague.Address))
}
