package simtest

import (
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
)

// The clients of the lifecycle test. Unlike those of World, they follow renames of the domain.

// testSubject starts the subject of every message that the model tracks.
const testSubject = "test-"

// returnedProbe matches the subject of the message that waits for an offline office.
var returnedProbe = regexp.MustCompile(testSubject + `\d+-waiting`)

func (l *lifecycle) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// admin returns the API of hq, which is never offline or closed, and is lost only with the whole company.
func (l *lifecycle) admin() *api.Client { return l.w.Office("hq").API() }

func (l *lifecycle) dialIMAP(office string, config *tls.Config) *imapclient.Client {
	l.t.Helper()
	addr := l.w.Office(office).Addr
	conn, err := l.w.dial(context.Background(), netip.AddrPortFrom(addr, 50000), netip.AddrPortFrom(addr, 143).String())
	l.must(err)
	c, err := imapclient.NewStartTLS(conn, &imapclient.Options{TLSConfig: config})
	l.must(err)
	return c
}

// imap signs a user in at the home office. The caller closes the client.
func (l *lifecycle) imap(a *account) *imapclient.Client {
	l.t.Helper()
	c := l.dialIMAP(a.home, clientTLS)
	if err := c.Login(l.address(a), testPassword).Wait(); err != nil {
		c.Close()
		l.t.Fatalf("%s cannot sign in: %v", a.role, err)
	}
	return c
}

// listMail returns "FOLDER: SUBJECT FLAGS" for each test message that a user can read, and the
// subjects of all other messages. It verifies the bodies of the messages in Projects.
func (l *lifecycle) listMail(a *account) (tracked, other []string) {
	l.t.Helper()
	c := l.imap(a)
	defer c.Close()
	folders, err := c.List("", "*", nil).Collect()
	l.must(err)
	for _, f := range folders {
		if slices.Contains(f.Attrs, imap.MailboxAttrNoSelect) {
			continue
		}
		box, err := c.Select(f.Mailbox, &imap.SelectOptions{ReadOnly: true}).Wait()
		if refusal, ok := errors.AsType[*imap.Error](err); ok && refusal.Code == imap.ResponseCodeUnavailable { // see request
			box, err = c.Select(f.Mailbox, &imap.SelectOptions{ReadOnly: true}).Wait()
		}
		if err != nil {
			l.t.Errorf("%s cannot open %s: %v", a.role, f.Mailbox, err)
		}
		if err != nil || box.NumMessages == 0 {
			continue
		}
		want := &imap.FetchOptions{Envelope: true, Flags: true}
		if strings.HasSuffix(f.Mailbox, "Projects") || a == l.ota {
			want.BodySection = []*imap.FetchItemBodySection{{Peek: true}}
		}
		messages, err := c.Fetch(imap.SeqSet{{Start: 1}}, want).Collect()
		l.must(err)
		for _, m := range messages {
			subject := m.Envelope.Subject
			if a == l.ota && !strings.HasPrefix(subject, testSubject) {
				// An office that has not yet learned of a deletion still forwards. The message must then return in full.
				report := string(m.FindBodySection(want.BodySection[0]))
				if returned := returnedProbe.FindString(report); returned != "" && strings.Contains(report, body(returned, 0)) {
					tracked = append(tracked, f.Mailbox+": "+returned)
					continue
				}
			}
			if !strings.HasPrefix(subject, testSubject) {
				other = append(other, subject)
				continue
			}
			if len(want.BodySection) > 0 && !strings.HasSuffix(string(m.FindBodySection(want.BodySection[0])), body(subject, 0)) {
				l.t.Errorf("%s reads a damaged %s in %s", a.role, subject, f.Mailbox)
			}
			line := f.Mailbox + ": " + subject
			for _, flag := range m.Flags {
				if assignee, ok := strings.CutPrefix(string(flag), "for:"); ok {
					flag = imap.Flag("for:" + l.assigneeRole(assignee))
				}
				line += " " + string(flag)
			}
			tracked = append(tracked, line)
		}
	}
	return tracked, other
}

// assigneeRole is roleOf, except that it attributes an address that no one has to Eva while she is deleted.
func (l *lifecycle) assigneeRole(address string) string {
	if l.eva.isDeleted && l.owner(address) == nil {
		return l.eva.role
	}
	return l.roleOf(address)
}

// roleOf returns a name for an address that does not change when users or the domain are renamed.
func (l *lifecycle) roleOf(address string) string {
	if a := l.owner(address); a != nil {
		return a.role
	}
	if local, host, ok := strings.Cut(address, "@"); ok && (host == l.domain || host == l.oldDomain) {
		return local + "@"
	}
	return address
}

// appendMail stores a message in a folder, which it creates if necessary.
func (l *lifecycle) appendMail(c *imapclient.Client, folder, message string, flags ...imap.Flag) {
	l.t.Helper()
	if existing, err := c.List("", folder, nil).Collect(); err != nil || len(existing) == 0 {
		l.must(c.Create(folder, nil).Wait())
	}
	put := c.Append(folder, int64(len(message)), &imap.AppendOptions{Flags: flags})
	_, err := io.WriteString(put, message)
	l.must(err)
	l.must(put.Close())
	_, err = put.Wait()
	l.must(err)
}

// request sends an HTTPS request to an office, with the user's password unless user is nil. It
// repeats a read that gets 503, as the first one to an office that has just reconnected can.
func (l *lifecycle) request(office string, user *account, method, path, contentType, content string) (int, string) {
	l.t.Helper()
	code, text := l.requestOnce(office, user, method, path, contentType, content)
	if code == http.StatusServiceUnavailable && (method == http.MethodGet || method == "REPORT") {
		return l.requestOnce(office, user, method, path, contentType, content)
	}
	return code, text
}

func (l *lifecycle) requestOnce(office string, user *account, method, path, contentType, content string) (int, string) {
	l.t.Helper()
	o := l.w.Office(office)
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(content))
	l.must(err)
	if user != nil {
		r.SetBasicAuth(l.address(user), testPassword)
	}
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Depth", "1")
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	r.Header.Set("User-Agent", "Mozilla/5.0 (Linux; Android 15) Chrome/143.0 Mobile Safari/537.36")
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return l.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}
	response, err := transport.RoundTrip(r)
	l.must(err)
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	l.must(err)
	return response.StatusCode, string(b)
}

// succeed is request at the user's home office. It ends the test if the request is refused.
func (l *lifecycle) succeed(user *account, method, path, contentType, content string) string {
	l.t.Helper()
	code, text := l.request(user.home, user, method, path, contentType, content)
	if code >= http.StatusBadRequest {
		l.t.Fatalf("%s %s as %s: %d %q", method, path, user.role, code, text)
	}
	return text
}

func (l *lifecycle) page(user *account, path string) string {
	l.t.Helper()
	return l.succeed(user, http.MethodGet, path, "", "")
}

func (l *lifecycle) submitForm(user *account, path string, form url.Values) string {
	l.t.Helper()
	return l.succeed(user, http.MethodPost, path, "application/x-www-form-urlencoded", form.Encode())
}

// find returns the first group of a pattern in a page.
func (l *lifecycle) find(pattern, page string) string {
	l.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(page)
	if match == nil {
		l.t.Fatalf("no match for %s in:\n%s", pattern, page)
	}
	return match[1]
}

// calendarPath returns the path under which a user's client finds the main calendar of owner.
func (l *lifecycle) calendarPath(user, owner *account) string {
	if user == owner {
		return "/dav/calendars/" + l.address(user) + "/calendar/"
	}
	return "/dav/calendars/" + l.address(user) + "/~" + owner.mailbox + "~calendar/"
}

// davEvent is an event as CalDAV returns it, with unfolded lines.
type davEvent struct {
	Path string `xml:"href"`
	Data string `xml:"propstat>prop>calendar-data"`
}

// events returns the events that a user sees in the main calendar of owner, by UID. It returns nil
// if access is refused.
func (l *lifecycle) events(user, owner *account) map[string]davEvent {
	l.t.Helper()
	code, text := l.request(user.home, user, "REPORT", l.calendarPath(user, owner), "application/xml",
		`<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><c:calendar-data/></d:prop>`+
			`<c:filter><c:comp-filter name="VCALENDAR"/></c:filter></c:calendar-query>`)
	if code == http.StatusNotFound || code == http.StatusForbidden {
		return nil
	}
	var report struct {
		Events []davEvent `xml:"response"`
	}
	if err := xml.Unmarshal([]byte(text), &report); err != nil || code != http.StatusMultiStatus {
		l.t.Fatalf("%s reads the calendar of %s: %d, %v\n%s", user.role, owner.role, code, err, text)
	}
	all := map[string]davEvent{}
	for _, e := range report.Events {
		e.Data = strings.ReplaceAll(strings.ReplaceAll(e.Data, "\r", ""), "\n ", "")
		all[l.find(`\nUID:(.*)`, e.Data)] = e
	}
	return all
}

func icalTime(t time.Time) string { return t.UTC().Format("20060102T150405Z") }

// putEvent stores an event whose lines end in "\n".
func (l *lifecycle) putEvent(user *account, path, data string) {
	l.t.Helper()
	l.succeed(user, http.MethodPut, path, "text/calendar", strings.ReplaceAll(data, "\n", "\r\n"))
}

// newSubject returns a unique subject for a message that the model tracks.
func (l *lifecycle) newSubject(about string) string {
	return fmt.Sprintf("%s%d-%s", testSubject, l.next(), about)
}

// bulkText returns a message that triggers no automatic reply.
func bulkText(from, to, subject string) string {
	return "Precedence: bulk\r\n" + text(from, to, subject)
}

// send submits a message as user or, if user is nil, to port 25 of an office. It returns the SMTP reply code.
func (l *lifecycle) send(office string, user *account, from, to, message string) int {
	l.t.Helper()
	port, login := 25, ""
	if user != nil {
		port, login = 587, l.address(user)
	}
	c, err := l.w.smtp(office, port, login, testPassword)
	l.must(err)
	defer c.close()
	codes, err := c.send(from, []string{to}, message)
	if l.must(err); codes[0] == 250 && l.disasters != nil {
		l.disasters.archived = append(l.disasters.archived, l.find(`Subject: (.*)\r`, message))
	}
	return codes[0]
}

// acceptsSender reports whether a session may send external mail from an address. It sends nothing.
func (l *lifecycle) acceptsSender(c *client, from string) bool {
	l.t.Helper()
	code, reply, err := c.say("MAIL FROM:<" + from + ">")
	if err == nil && code == 250 {
		code, reply, err = c.say("RCPT TO:<" + customerAddress + ">")
	}
	if err != nil || code/100 == 4 {
		l.t.Fatalf("send as %s: %s, %v", from, reply, err)
	}
	l.must(c.must("RSET", "250"))
	return code == 250
}
