package davd

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// The files in testdata once caused faults. These tests write them unchanged into the calendars of a company with two
// offices.

var (
	anna  = Principal{Address: "anna@company.test", Name: "Anna", Mailbox: mesh.MailboxID{1}}
	boris = Principal{Address: "boris@company.test", Name: "Boris", Mailbox: mesh.MailboxID{2}}
	david = Principal{Address: "david@company.test", Name: "David", Mailbox: mesh.MailboxID{3}}
	staff = []Principal{anna, boris, david}
)

const (
	guest    = "guest@example.net"
	customer = "customer@example.net"
)

// office is a node with its users.
type office struct {
	*Server
	store *calendars.Store
	rows  *rows.Store
}

type offices struct {
	*testing.T
	at    map[mesh.MailboxID]*office
	mu    sync.Mutex          // held by the offices while they add to mails and sent; tests read them once the offices are idle
	mails map[string][]string // subjects of the delivered messages, by address
	sent  []calendars.Mail
	began time.Time
	plain string // a user in whose name an office cannot send
}

func (c *offices) now() time.Time { return now.Add(time.Since(c.began)) }

// inOffices runs a test with Anna and David at one office, and Boris at another.
func inOffices(t *testing.T, f func(c *offices)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		c := &offices{T: t, at: map[mesh.MailboxID]*office{}, mails: map[string][]string{}, began: time.Now()}
		here, there := c.open(), c.open()
		c.at[anna.Mailbox], c.at[david.Mailbox], c.at[boris.Mailbox] = here, here, there
		done := make(chan error)
		for _, o := range []*office{here, there} {
			go func() { done <- o.store.Run(ctx) }()
		}
		defer func() {
			stop()
			<-done
			<-done
		}()
		f(c)
	})
}

func by(who func(Principal) bool) (Principal, bool) {
	if i := slices.IndexFunc(staff, who); i >= 0 {
		return staff[i], true
	}
	return Principal{}, false
}

func (c *offices) open() *office {
	c.Helper()
	o := &office{}
	j := journaltest.NewDisk(c).Open(c)
	o.rows = rows.New(j, c.now)
	if err := j.Start(c.Context()); err != nil {
		c.Fatal(err)
	}
	o.store = calendars.New(calendars.Deps{Rows: o.rows, Now: c.now, Send: c.deliver,
		Ours: func(a string) bool { return strings.HasSuffix(a, "@company.test") },
		CannotName: func(a string) string {
			if a == c.plain {
				return "This office cannot invite people in the name of " + a
			}
			return ""
		},
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			p, ok := by(func(p Principal) bool { return p.Mailbox == m && c.at[m] == o })
			mine := func(a string) bool { return a == p.Address }
			return calendars.Person{Mailbox: m, Address: p.Address, Name: p.Name, Mine: mine, Zone: time.UTC}, ok
		}})
	o.Server = New(Deps{Store: o.store, Now: c.now,
		By:   func(m mesh.MailboxID) (Principal, bool) { return by(func(p Principal) bool { return p.Mailbox == m }) },
		Find: func(a string) (Principal, bool) { return by(func(p Principal) bool { return p.Address == a }) },
		Elsewhere: func(m mesh.MailboxID) http.Handler {
			if c.at[m] == o {
				return nil
			}
			return c.at[m]
		}})
	return o
}

// deliver passes a message to the recipient's office, as the queue does.
func (c *offices) deliver(ctx context.Context, m calendars.Mail) error {
	c.mu.Lock()
	c.sent = append(c.sent, m)
	c.mu.Unlock()
	st, err := mime.Parse(bytes.NewReader(m.Text), int64(len(m.Text)))
	if err != nil {
		return err
	}
	silent := false
	if p, ok := by(func(p Principal) bool { return p.Address == m.To }); ok {
		from := calendars.Sender{Address: m.From, Is: func(a string) bool { return a == m.From }, IsGenerated: true}
		_, known := by(func(p Principal) bool { return p.Address == m.From })
		if silent, err = c.at[p.Mailbox].store.Arrived(ctx, p.Mailbox, st, memory(m.Text), from, known); err != nil {
			return err
		}
	}
	if !silent {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.mails[m.To] = append(c.mails[m.To], st.Envelope.Subject)
	}
	return nil
}

type memory []byte

func (m memory) Size() int64                         { return int64(len(m)) }
func (m memory) Open() (transport.BodyReader, error) { return opened{bytes.NewReader(m)}, nil }

type opened struct{ *bytes.Reader }

func (opened) Close() error { return nil }

// got checks the mail that a user has received since the last call.
func (c *offices) got(who string, subjects ...string) {
	c.Helper()
	time.Sleep(time.Minute)
	synctest.Wait()
	if diff := cmp.Diff(subjects, c.mails[who]); diff != "" {
		c.Errorf("the mail of %s:\n%s", who, diff)
	}
	delete(c.mails, who)
}

func file(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// do sends a client's request. where is a path such as "calendar/1.ics" or "contacts/1.vcf".
func (c *offices) do(who Principal, method, where, body string) (int, string) {
	c.Helper()
	return c.ask(c.at[who.Mailbox], who, method, where, body)
}

func (c *offices) ask(o *office, who Principal, method, where, body string) (int, string) {
	c.Helper()
	kind := "/dav/calendars/"
	if strings.HasSuffix(where, ".vcf") {
		kind = "/dav/contacts/"
	}
	r := httptest.NewRequest(method, kind+who.Address+"/"+where, strings.NewReader(body))
	w := httptest.NewRecorder()
	o.ServeHTTP(w, r.WithContext(As(r.Context(), who)))
	return w.Code, strings.ReplaceAll(w.Body.String(), "\r\n ", "")
}

func (c *offices) put(who Principal, where, body string) {
	c.Helper()
	if code, text := c.do(who, "PUT", where, body); code/100 != 2 {
		c.Fatalf("%s writes %s: %d %s", who.Name, where, code, text)
	}
}

// events returns the objects in a user's calendar, by name.
func (c *offices) events(who Principal) map[string]string {
	c.Helper()
	all := map[string]string{}
	if err := c.at[who.Mailbox].store.Objects(who.Mailbox, "calendar", func(o *calendars.Object) bool {
		all[o.Name] = strings.ReplaceAll(string(o.Data), "\r\n ", "")
		return true
	}); err != nil {
		c.Fatal(err)
	}
	return all
}

// partstat returns an attendee's participation status in an event.
func partstat(event, address string) string {
	for l := range strings.Lines(event) {
		if strings.HasPrefix(l, "ATTENDEE") && strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+address) {
			_, l, _ = strings.Cut(l, "PARTSTAT=")
			return l[:strings.IndexAny(l, ";:")]
		}
	}
	return "not invited"
}

func (c *offices) check(event, who, want string) {
	c.Helper()
	time.Sleep(time.Minute)
	synctest.Wait()
	if got := partstat(c.events(anna)[event], who); got != want {
		c.Errorf("%s: %s, want %s", who, got, want)
	}
}

// accept makes a user's client accept the only event in the calendar, after applying replacements to its text.
func (c *offices) accept(who Principal, replace ...string) {
	c.Helper()
	all := c.events(who)
	if len(all) != 1 {
		c.Fatalf("%s has %d events", who.Name, len(all))
	}
	for name, data := range all {
		var lines []string
		for l := range strings.Lines(strings.NewReplacer(append(replace, "\r\n ", "")...).Replace(data)) {
			if strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+who.Address) {
				l = strings.Replace(l, "NEEDS-ACTION", "ACCEPTED", 1)
			}
			lines = append(lines, l)
		}
		c.put(who, "calendar/"+name, strings.Join(lines, ""))
	}
}

func TestPastMeetingIsStoredWithoutInvitations(t *testing.T) {
	inOffices(t, func(c *offices) {
		c.put(anna, "calendar/past.ics", file(t, "past-meeting.ics"))
		c.got(customer)
		c.check("past.ics", customer, "ACCEPTED")
	})
}

func TestMeetingReachesAUserWithOnlyAMailClient(t *testing.T) {
	for _, rule := range []string{"FREQ=WEEKLY;INTERVAL=1;COUNT=20", "FREQ=WEEKLY;COUNT=20;WKST=MO", "FREQ=WEEKLY;COUNT=20;BYDAY=MO"} {
		t.Run("and is accepted with the rule "+rule, func(t *testing.T) {
			inOffices(t, func(c *offices) {
				c.put(anna, "calendar/meeting.ics", file(t, "meeting.ics"))
				c.got(david.Address, "Invitation: Meeting")
				c.got(guest, "Invitation: Meeting")
				c.accept(david, "FREQ=WEEKLY;COUNT=20", rule) // there is one event
				c.check("meeting.ics", david.Address, "ACCEPTED")
				c.check("meeting.ics", guest, "NEEDS-ACTION")
				c.got(guest)
			})
		})
	}
}

func TestTimesInAZoneThatOnlyTheEventDescribes(t *testing.T) {
	for name, want := range map[string]string{
		"zone-of-cities.ics":    "2027-06-10 07:00 to 08:00",
		"zone-fixed-offset.ics": "2027-06-10 23:00 to 00:00",
	} {
		t.Run(name, func(t *testing.T) {
			inOffices(t, func(c *offices) {
				c.put(anna, "calendar/"+name, file(t, name))
				busy, err := c.at[anna.Mailbox].store.Busy(anna.Mailbox, freebusy.Interval{Start: now, End: now.AddDate(1, 0, 0)})
				if err != nil || len(busy) != 1 {
					t.Fatal(busy, err)
				}
				if got := busy[0].Start.UTC().Format("2006-01-02 15:04") + busy[0].End.UTC().Format(" to 15:04"); got != want {
					t.Errorf("busy at %s, want %s", got, want)
				}
			})
		})
	}
}

func TestFilesSavedByRealClients(t *testing.T) {
	for name, want := range map[string]string{
		"folded-in-a-letter.ics": "sedm, přineste prosím",
		"byte-order-mark.ics":    "BEGIN:VCALENDAR",
		"byte-order-mark.vcf":    "BEGIN:VCARD",
	} {
		t.Run(name, func(t *testing.T) {
			inOffices(t, func(c *offices) {
				where := "calendar/" + name
				if path.Ext(name) == ".vcf" {
					where = "contacts/" + name
				}
				c.put(anna, where, file(t, name))
				if code, got := c.do(anna, "GET", where, ""); code != 200 || !strings.HasPrefix(got, "BEGIN:") || !strings.Contains(got, want) {
					t.Errorf("%d %q", code, got)
				}
			})
		})
	}
}

// backup is a snapshot of the rows.
type backup map[string][]byte

func (b backup) Get(key string) ([]byte, error) { return b[key], nil }
func (b backup) Scan(prefix string, f func(string, []byte) bool) error {
	for _, k := range slices.Sorted(maps.Keys(b)) {
		if strings.HasPrefix(k, prefix) && !f(k, b[k]) {
			break
		}
	}
	return nil
}

func TestObjectsDeletedByAPhoneAreRestoredFromBackup(t *testing.T) {
	inOffices(t, func(c *offices) {
		c.put(anna, "contacts/contact.vcf", file(t, "contact.vcf"))
		c.put(anna, "calendar/meeting.ics", file(t, "meeting.ics"))
		c.got(guest, "Invitation: Meeting")
		o, last := c.at[anna.Mailbox], backup{}
		if err := o.rows.Scan("cal/", func(k string, b []byte) bool { last[k] = bytes.Clone(b); return true }); err != nil {
			t.Fatal(err)
		}
		for _, where := range []string{"contacts/contact.vcf", "calendar/meeting.ics"} {
			if code, text := c.do(anna, "DELETE", where, ""); code != 204 {
				t.Fatal(code, text)
			}
		}
		c.got(guest, "Canceled: Meeting")
		c.got(david.Address, "Invitation: Meeting", "Canceled: Meeting")
		if n, err := o.store.RestoreLost(t.Context(), anna.Mailbox, last, anna.Mailbox); n != 2 || err != nil {
			t.Fatal(n, err)
		}
		all := ""
		for _, book := range []string{"restored-contacts", "restored-calendar"} {
			if err := o.store.Objects(anna.Mailbox, book, func(x *calendars.Object) bool { all += string(x.Data); return true }); err != nil {
				t.Fatal(err)
			}
		}
		if !strings.Contains(all, "TEL:+420555000000") || !strings.Contains(all, "SUMMARY:Meeting") {
			t.Errorf("came back: %s", all)
		}
		c.got(guest)
		c.got(david.Address)
	})
}
