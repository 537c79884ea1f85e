package imapfetch_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/davfetch"
	"posthouse/mesh"
)

func icalendar(kind, uid, title string) string {
	return fmt.Sprintf("BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:%s\nUID:%s\nSUMMARY:%s\nDTSTART:20270111T100000Z\nEND:%[1]s\nEND:VCALENDAR\n",
		kind, uid, title)
}

func kerioItem(kind, uid, title string) fakeMessage {
	return message("Subject: " + title + "\nContent-Type: text/calendar; method=\"PUBLISH\"; charset=\"utf-8\"\n\n" +
		icalendar(kind, uid, title))
}

func kerioCard(name, more string) fakeMessage {
	return message(fmt.Sprintf("Subject: %s\nContent-Type: text/vcard; charset=\"utf-8\"\n\nBEGIN:VCARD\nVERSION:3.0\nUID:%[1]s\nFN:%[1]s\n"+
		"%sEND:VCARD\n", name, more))
}

func (p *provider) calendars() *calendars.Store {
	return calendars.New(calendars.Deps{Rows: p.r, Now: time.Now, Log: slog.New(slog.DiscardHandler), Ours: func(string) bool { return false },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			return calendars.Person{Mailbox: m, Address: "petr@company.test", Zone: time.UTC, Mine: func(string) bool { return false }}, true
		}})
}

func (p *provider) syncItems(to *calendars.Migration) (davfetch.Result, error) {
	account, err := p.fetcher.OpenItems(p.t.Context(), p.account)
	p.must(err)
	defer account.Close()
	return davfetch.Sync(p.t.Context(), account, to, davfetch.Options{Source: "old petr", Deletions: davfetch.ApplyDeletions})
}

func TestItemFoldersAreImportedAndFollowed(t *testing.T) {
	withProvider(t, "Kerio", func(p *provider, s *fakeSource) {
		s.fill("INBOX", 1)
		s.fill("Filed", 1)
		edited, deleted := s.add("Calendar", kerioItem("VEVENT", "a", "Meeting")), s.add("Calendar", kerioItem("VEVENT", "b", "Lunch"))
		s.add("Calendar", message("To: anna@company.test\nContent-Type: multipart/mixed; boundary=x\n\n--x\n\ntext\n--x\n"+
			"Content-Type: text/calendar; charset=iso-8859-2\nContent-Transfer-Encoding: base64\n\n"+
			base64.StdEncoding.EncodeToString([]byte(icalendar("VEVENT", "c", "Sch\xf9zka")))+"\n--x--\n"))
		s.add("Calendar/Team", kerioItem("VEVENT", "d", "Trip"))
		s.add("Tasks", kerioItem("VTODO", "e", "Call"))
		s.add("Contacts", kerioCard("Anna", ""))
		s.add("Contacts", kerioCard("Sales", "X-DL:TRUE\nX-ADDRESSBOOKSERVER-KIND:group\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:Anna\n"))
		s.add("Contacts", kerioCard("Board", "X-DL:TRUE\n"))
		s.add("Contacts", message("Subject: scan\nContent-Type: multipart/mixed; boundary=x\n\n--x\n\ntext\n--x--\n"))
		s.add("Notes", message("Subject: note\n\nmilk\n"))
		s.add("Holidays", notice())
		store := p.calendars()
		to := store.NewMigration(p.box.ID())
		expect := func(r davfetch.Result, err error, titles ...string) {
			p.t.Helper()
			collections, _ := store.Collections(p.box.ID())
			var got []string
			for _, c := range collections {
				p.must(store.Objects(p.box.ID(), c.ID, func(o *calendars.Object) bool {
					got = append(got, string(regexp.MustCompile(`\n(?:SUMMARY|FN):(.*)\r`).FindSubmatch(o.Data)[1]))
					return true
				}))
			}
			slices.Sort(got)
			if d := cmp.Diff(titles, got); d != "" || err != nil {
				p.t.Fatalf("%v: %+v\n%s", err, r, d)
			}
		}
		r, err := p.syncItems(to)
		expect(r, err, "Anna", "Call", "Lunch", "Meeting", "Sales", "Schůzka", "Trip")
		var leftOut []string
		for _, x := range r.LeftOut {
			leftOut = append(leftOut, x.Collection)
		}
		if d := cmp.Diff([]string{"Holidays", "Contacts", "Contacts"}, leftOut); d != "" || r.Permanent != 3 {
			p.t.Errorf("%+v", r)
		}
		collections, _ := store.Collections(p.box.ID())
		want := map[string]int{calendars.DefaultCalendar: 3, calendars.DefaultTasks: 1, calendars.DefaultContacts: 2}
		for _, c := range collections {
			if c.Objects != want[c.ID] && (c.Name != "Team" || c.Objects != 1) {
				p.t.Errorf("%+v", c)
			}
		}

		s.setFlags(edited, `\Deleted`)
		s.add("Calendar", kerioItem("VEVENT", "a", "Review"))
		s.expunge(deleted)
		s.renumber(s.folder("Contacts"))
		p.account.ExcludedFolders = []string{"Calendar/Team"}
		r, err = p.syncItems(to)
		expect(r, err, "Anna", "Call", "Review", "Sales", "Schůzka", "Trip")
		if r.Added != 0 || r.Changed != 1 || r.Deleted != 1 || r.Intended != 1 {
			p.t.Errorf("%+v", r)
		}

		s.serveRights("/home/", map[string]string{"Contacts": "lr"})
		r, err = p.syncItems(to)
		if expect(r, err, "Anna", "Call", "Review", "Sales", "Schůzka", "Trip"); r.Intended != 2 {
			p.t.Errorf("%+v", r)
		}

		s.extensions = ""
		s.intercept = func(folder, _ string) (string, bool) { return "TAG NO damaged\r\n", folder == "Tasks" }
		r, err = p.syncItems(to)
		expect(r, err, "Anna", "Call", "Review", "Sales", "Schůzka", "Trip")
	})
}

func TestItemFoldersReportFailures(t *testing.T) {
	withProvider(t, "Kerio", func(p *provider, s *fakeSource) {
		for i := range 3 {
			s.add("Contacts", kerioCard(fmt.Sprint(i), ""))
		}
		to := p.calendars().NewMigration(p.box.ID())
		s.intercept = func(_, command string) (string, bool) {
			return "TAG NO damaged\r\n", strings.HasSuffix(command, "[])") && isInSet(strings.Fields(command)[2], 2)
		}
		if r, err := p.syncItems(to); !errors.Is(err, davfetch.ErrIncomplete) || r.Added != 2 || r.Pending != 1 {
			p.t.Errorf("%v: %+v", err, r)
		}
		s.intercept = func(_, command string) (string, bool) { return "* BYE down\r\n", strings.HasPrefix(command, "LIST") }
		if r, err := p.syncItems(to); !errors.Is(err, davclient.ErrUnreachable) || r.Deleted != 0 {
			p.t.Errorf("%v: %+v", err, r)
		}
	})
}

func TestAttachmentsOfItemsAreReportedByEveryRun(t *testing.T) {
	withProvider(t, "Kerio", func(p *provider, s *fakeSource) {
		s.fill("INBOX", 1)
		s.add("Contacts", kerioCard("Anna", ""))
		s.add("Calendar", kerioItem("VEVENT", "a", "Lunch"))
		s.add("Calendar", message("Content-Type: multipart/mixed; boundary=x\n\n--x\nContent-Type: text/calendar\n\n"+
			icalendar("VEVENT", "b", "Board")+"\n--x\nContent-Type: application/pdf\n\n%PDF\n--x--\n"))
		to := p.calendars().NewMigration(p.box.ID())
		for range 2 {
			if r, err := p.syncItems(to); err != nil || r.Here.Events != 2 || r.Permanent != 1 || r.LeftOut[0].Item != "Board (2027-01-11)" {
				p.t.Errorf("%+v, %v", r, err)
			}
		}
	})
}

func TestNotesAreImportedAndFollowed(t *testing.T) {
	withProvider(t, "Kerio", func(p *provider, s *fakeSource) {
		s.add("Calendar", kerioItem("VEVENT", "a", "Meeting"))
		s.add("Contacts", kerioCard("Anna", ""))
		s.add("Journal", message("Subject: call\n\n10 minutes\n"))
		s.add("Notes/Ideas", message("Content-Type: text/html; charset=iso-8859-2\n\n<p>\xbe\n"))
		edited := s.add("Notes", message("Message-ID: <1@x>\nSubject: List\n\nmilk\n"))
		store := p.calendars()
		expect := func(want ...string) {
			p.t.Helper()
			account, err := p.fetcher.OpenNotes(p.t.Context(), p.account, func(html string) string { return html[len("<p>"):] })
			p.must(err)
			defer account.Close()
			r, err := davfetch.Sync(p.t.Context(), account, store.NewMigration(p.box.ID()), davfetch.Options{Source: "old petr"})
			p.must(err)

			var got []string
			collections, _ := store.Collections(p.box.ID())
			for _, c := range collections {
				p.must(store.Objects(p.box.ID(), c.ID, func(o *calendars.Object) bool {
					got = append(got, c.Name+": "+string(regexp.MustCompile(`\nDESCRIPTION:(.*)\r`).FindSubmatch(o.Data)[1]))
					return true
				}))
			}
			if !slices.Equal(got, want) || r.Here != (davfetch.Counts{Notes: 2}) || len(r.LeftOut) > 0 {
				p.t.Errorf("got %q, %+v", got, r)
			}
		}
		expect("Ideas: ž", "Notes: milk")

		s.expunge(edited)
		s.add("Notes", message("Message-ID: <1@x>\nSubject: List\n\nmilk\neggs\n"))
		expect("Ideas: ž", `Notes: milk\neggs`)
	})
}
