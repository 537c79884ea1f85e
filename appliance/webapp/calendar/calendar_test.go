package calendar

import (
	"context"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

var now = time.Date(2027, 1, 11, 8, 0, 0, 0, time.UTC) // a Monday

var (
	eva = portal.User{Mailbox: mesh.MailboxID{1}, Address: "eva@x", Name: "Eva Nová"}
	jan = portal.User{Mailbox: mesh.MailboxID{2}, Address: "jan@x", Name: "Jan <b>"}
)

// evas is how Jan's programs call the calendar of Eva.
var evas = davd.SharedID(davd.Shared{Owner: eva.Mailbox, ID: "calendar"})

// office has the calendars of two people, and the pages that show them.
type office struct {
	*testing.T
	dav   *davd.Server
	store *calendars.Store
	mux   *http.ServeMux
	deps  *Deps // of the pages
	pages *Pages
	who   portal.User
	zone  string
	links []Link
	more  []Calendar
	lists []Calendar  // colleagues' task lists
	asked http.Header // of the program's last request
}

func newOffice(t testing.TB) *office {
	t.Helper()
	o := &office{who: eva, zone: "Europe/Prague", mux: http.NewServeMux()}
	o.T, _ = t.(*testing.T)
	disk := journaltest.NewDisk(t)
	j := disk.Open(t)
	clock := func() time.Time { return now }
	r := rows.New(j, clock)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	principal := func(p portal.User) davd.Principal {
		return davd.Principal{Address: p.Address, Name: p.Name, Mailbox: p.Mailbox, Type: "INDIVIDUAL"}
	}
	find := func(is func(portal.User) bool) (davd.Principal, bool) {
		i := slices.IndexFunc([]portal.User{eva, jan}, is)
		if i < 0 {
			return davd.Principal{}, false
		}
		return principal([]portal.User{eva, jan}[i]), true
	}
	by := func(m mesh.MailboxID) (davd.Principal, bool) {
		return find(func(p portal.User) bool { return p.Mailbox == m })
	}
	o.store = calendars.New(calendars.Deps{Rows: r, Now: clock, Ours: func(a string) bool { return strings.HasSuffix(a, "@x") },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			p, ok := by(m)
			return calendars.Person{Mailbox: m, Address: p.Address, Name: p.Name, Zone: prague,
				Mine: func(a string) bool { return a == p.Address }}, ok
		}})
	o.dav = davd.New(davd.Deps{Store: o.store, Now: clock, By: by, All: func() []davd.Principal { return nil },
		Find: func(a string) (davd.Principal, bool) {
			return find(func(p portal.User) bool { return p.Address == a })
		}})
	pages, err := New(Deps{Now: clock, Log: slog.New(slog.DiscardHandler), Zone: func() *time.Location { return prague },
		Program: func(w http.ResponseWriter, r *http.Request, who portal.User) {
			o.asked = r.Header
			o.dav.ServeHTTP(w, r.WithContext(davd.As(r.Context(), principal(who))))
		},
		Calendars: func(who portal.User) ([]Calendar, error) {
			me := Somebody{Name: who.Name, Address: who.Address}
			mine, err := o.store.Collection(who.Mailbox, "calendar")
			if err != nil {
				return nil, err
			}
			out := []Calendar{{ID: "calendar", Name: "Calendar", Owner: me, Mailbox: who.Mailbox, Mine: true, Write: true, Links: o.links}}
			if write, ok := mine.Shares[jan.Mailbox.String()]; ok {
				out[0].Readers = []Reader{{Somebody: Somebody{Name: jan.Name, Address: jan.Address}, Write: write}}
			}
			its, err := o.store.Collection(eva.Mailbox, "calendar")
			if write, ok := its.Shares[who.Mailbox.String()]; ok {
				out = append(out, Calendar{ID: evas, Name: "Calendar", Owner: Somebody{Name: eva.Name, Address: eva.Address}, Write: write,
					Mailbox: eva.Mailbox})
			}
			return append(out, o.more...), err
		},
		Lists: func(who portal.User) (out []Calendar, err error) {
			cs, err := o.store.Collections(who.Mailbox)
			for _, c := range cs {
				if slices.Contains(c.Components, "VTODO") {
					out = append(out, Calendar{ID: c.ID, Name: c.Name, Owner: Somebody{Name: who.Name, Address: who.Address},
						Mine: true, Write: true})
				}
			}
			return append(out, o.lists...), err
		},
		Everybody: func() []Somebody {
			return []Somebody{{Name: eva.Name, Address: eva.Address}, {Name: jan.Name, Address: jan.Address},
				{Name: "Big room", Address: "big@x", Room: true}}
		},
		Meetings: storeMeetings{o.store},
		Same:     strings.EqualFold, Groups: groups.New(groups.Deps{Store: func() *calendars.Store { return o.store }}),
		Share: func(ctx context.Context, who portal.User, id, address string, may Access) error {
			if address != jan.Address {
				return ErrNobody
			}
			return o.store.Change(ctx, who.Mailbox, id, func(c *calendars.Collection) error {
				c.Shares = map[string]bool{jan.Mailbox.String(): may == Writable}
				if may == Hidden {
					c.Shares = nil
				}
				return nil
			})
		},
		Publish: func(_ context.Context, who portal.User, secret string, l Link) (string, error) {
			l.ID, l.Made = "1", now
			o.links = []Link{l}
			return "https://mail.x/" + secret + ".ics", nil
		},
		Unpublish: func(context.Context, portal.User, string) error { o.links = nil; return nil },
		Deleted: func(who portal.User) (out []Deleted, err error) {
			all, err := o.store.Deleted(who.Mailbox, calendars.Calendar)
			for _, x := range all {
				out = append(out, Deleted{Calendar: x.Collection, Name: x.Object.Name, Data: x.Object.Data, At: x.At})
			}
			return out, err
		},
		Booking: func(string, string) Booking { return Booking{} },
		Alike:   func(string) []Somebody { return []Somebody{{Name: "Small room", Address: "small@x", Room: true}} },
		Times: func(address string, _ freebusy.Interval) Times {
			if address == "small@x" {
				return Times{}
			}
			return Times{Busy: []freebusy.Busy{{Interval: freebusy.Interval{Start: now, End: now.Add(time.Hour)}, Title: "Board"}}}
		}})
	if err != nil {
		t.Fatal(err)
	}
	o.deps = &pages.d
	o.pages = pages
	for pattern, page := range pages.Pages() {
		o.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { page(w, r, o.who) })
	}
	return o
}

func (o *office) ask(r *http.Request) (int, string, string) {
	r.AddCookie(&http.Cookie{Name: "posthouse-zone", Value: url.PathEscape(o.zone)})
	w := httptest.NewRecorder()
	o.mux.ServeHTTP(w, r)
	return w.Code, w.Body.String(), w.Header().Get("Location")
}

func (o *office) get(path string) string {
	o.Helper()
	code, page, _ := o.ask(httptest.NewRequest("GET", path, nil))
	if code != 200 {
		o.Fatalf("%s: %d %s", path, code, page)
	}
	return page
}

// post sends a form, and wants it to be done: it returns where that leads.
func (o *office) post(path string, f url.Values) string {
	o.Helper()
	code, page, to := o.send(path, f)
	if code != http.StatusSeeOther {
		o.Fatalf("%s %v: %d %s", path, f, code, alert(page))
	}
	return to
}

func (o *office) send(path string, f url.Values) (int, string, string) {
	r := httptest.NewRequest("POST", path, strings.NewReader(f.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return o.ask(r)
}

func alert(page string) string {
	_, page, _ = strings.Cut(page, `role="alert">`)
	page, _, _ = strings.Cut(page, "<")
	return html.UnescapeString(page)
}

var (
	field  = regexp.MustCompile(`<(?:input|option)([^>]*)>`)
	attr   = regexp.MustCompile(`(\w+)="([^"]*)"`)
	link   = regexp.MustCompile(`href="(/calendar/event\?[^"]*name=[^"]*)"[^>]*title="([^"]*)"`)
	choose = regexp.MustCompile(`(?s)<select name="([\w-]+)".*?</select>`)
	area   = regexp.MustCompile(`(?s)<textarea name="(\w+)"[^>]*>\n(.*?)</textarea>`)
)

// form returns what a browser sends of the page's form, as it stands there.
func form(page string) url.Values { return formAt(page, `id="event"`) }

// formAt is like form for the form whose tag has the given attribute.
func formAt(page, attribute string) url.Values {
	f := url.Values{}
	_, page, _ = strings.Cut(page, attribute)
	page, _, _ = strings.Cut(page, "</form>")
	for _, m := range choose.FindAllStringSubmatch(page, -1) {
		for _, x := range field.FindAllStringSubmatch(m[0], -1) {
			if strings.Contains(x[1], " selected") {
				f.Add(m[1], html.UnescapeString(attr.FindStringSubmatch(x[1])[2]))
			}
		}
		page = strings.Replace(page, m[0], "", 1)
	}
	for _, m := range area.FindAllStringSubmatch(page, -1) {
		f.Add(m[1], strings.ReplaceAll(html.UnescapeString(m[2]), "\n", "\r\n"))
	}
	for _, x := range field.FindAllStringSubmatch(page, -1) {
		a := map[string]string{}
		for _, m := range attr.FindAllStringSubmatch(x[1], -1) {
			a[m[1]] = html.UnescapeString(m[2])
		}
		if a["name"] != "" && !strings.Contains(x[1], " disabled") &&
			(a["type"] != "checkbox" && a["type"] != "radio" || strings.Contains(x[1], " checked")) {
			f.Add(a["name"], strings.ReplaceAll(a["value"], "\n", "")) // a one-line field drops line breaks
		}
	}
	return f
}

// events are the links to the events of a page, by what their title says.
func (o *office) events(path string) (titles []string, links map[string]string) {
	o.Helper()
	links = map[string]string{}
	for _, m := range link.FindAllStringSubmatch(o.get(path), -1) {
		title := html.UnescapeString(m[2])
		titles, links[title] = append(titles, title), html.UnescapeString(m[1])
	}
	return titles, links
}

// change opens an event of a week by its title there, and sends the form with other fields.
func (o *office) change(week, title string, with url.Values) string {
	o.Helper()
	titles, links := o.events(week)
	if links[title] == "" {
		o.Fatalf("%s has no %q: %q", week, title, titles)
	}
	f := form(o.get(links[title]))
	for k, v := range with {
		f[k] = v
	}
	return o.post(Path+"/event", f)
}

func (o *office) wants(path string, want ...string) {
	o.Helper()
	if got, _ := o.events(path); !slices.Equal(got, want) {
		o.Errorf("%s\ngot  %q\nwant %q", path, got, want)
	}
}

// stored is what calendar programs read.
func (o *office) stored() (out []string) {
	o.Helper()
	if err := o.store.Objects(o.who.Mailbox, "calendar", func(x *calendars.Object) bool {
		if _, err := ical.Parse(x.Data); err != nil {
			o.Errorf("%v\n%s", err, x.Data)
		}
		out = append(out, string(x.Data))
		return true
	}); err != nil {
		o.Fatal(err)
	}
	return out
}

func TestAnEventIsWrittenChangedDeletedAndTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		f := form(o.get(Path + "/event?day=2027-01-13&from=10:00"))
		if f.Get("day") != "2027-01-13" || f.Get("from") != "10:00" || f.Get("to") != "11:00" {
			t.Errorf("the form has %v", f)
		}
		f.Set("title", `Plan <script> "A"; B, C`)
		f.Set("place", "Hall\r\nATTENDEE:mailto:x@example.net")
		f.Set("note", "One\r\n\r\nTwo;")
		for range 2 { // a browser may send it twice
			o.post(Path+"/event", f)
		}
		title := `10:00 – 11:00 Plan <script> "A"; B, C`
		o.wants(Path+"?day=2027-01-11", title)
		if page := o.get(Path); strings.Contains(page, "<script> ") || len(o.stored()) != 1 || strings.Contains(o.stored()[0], "\nATTENDEE") {
			t.Errorf("text is no text: %s", o.stored())
		}
		same := o.stored()[0]
		o.change(Path, title, nil)
		if now := o.stored()[0]; now != same {
			t.Errorf("saved as it was:\n%s\nwas\n%s", now, same)
		}
		to := o.change(Path, title, url.Values{"title": {"Plan"}, "from": {"23:00"}, "to": {"01:00"}, "last": {"2027-01-14"}, "private": {"yes"}})
		o.wants(to, "23:00 – 01:00 Plan", "23:00 – 01:00 Plan")
		to = o.change(Path, "23:00 – 01:00 Plan", url.Values{"allday": {"yes"}, "last": {"2027-01-14"}})
		o.wants(to, " Plan", " Plan")
		if is := o.stored()[0]; !strings.Contains(is, "DTSTART;VALUE=DATE:20270113\r\nDTEND;VALUE=DATE:20270115\r\n") ||
			!strings.Contains(is, "CLASS:PRIVATE") {
			t.Errorf("whole days: %s", is)
		}
		to = o.change(Path, " Plan", url.Values{"do": {"delete"}})
		o.wants(Path)
		u, _ := url.Parse(to)
		if !strings.Contains(o.get(to), "Deleted.") {
			t.Error("nobody offers to take it back")
		}
		o.post(Path+"/undo", url.Values{"did": u.Query()["did"]})
		o.wants(Path, " Plan", " Plan")
		if code, _, _ := o.send(Path+"/undo", url.Values{"did": u.Query()["did"]}); code != http.StatusGone {
			t.Errorf("taken back twice: %d", code)
		}
	})
}

func TestWhatWasDeletedComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Plan <A>", url.Values{"day": {"2027-01-13"}, "from": {"10:00"}, "to": {"11:00"}, "guest": {"jan@x"}})
		was := o.stored()[0]
		o.change(Path, "10:00 – 11:00 Plan <A>", url.Values{"do": {"sure"}})
		o.wants(Path)
		page := o.get(Path + "/deleted")
		for _, want := range []string{"<b>Plan &lt;A&gt;</b> · Wed 13 Jan 2027 10:00 · 1 guest", "Restoring an event invites its guests again"} {
			if !strings.Contains(page, want) {
				t.Errorf("the page does not say %q: %s", want, page)
			}
		}
		f := url.Values{}
		for _, m := range regexp.MustCompile(`type="hidden" name="(in|name)" value="([^"]+)"`).FindAllStringSubmatch(page, -1) {
			f.Set(m[1], html.UnescapeString(m[2]))
		}
		to := o.post(Path+"/deleted", f)
		o.wants(to, "10:00 – 11:00 Plan <A>")
		if !strings.Contains(o.get(to), "Restored.") || strings.Contains(o.get(Path+"/deleted"), "Plan") {
			t.Error("it is offered again, or nobody says that it is back")
		}
		if is := o.stored(); len(is) != 1 || !strings.Contains(is[0], "jan@x") {
			t.Errorf("is back: %q, was %s", is, was)
		}
		if code, _, _ := o.send(Path+"/deleted", f); code != http.StatusGone {
			t.Errorf("brought back twice: %d", code)
		}
	})
}

func TestWhatIsWrongInAFormIsSaidAndStaysThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		for _, x := range []struct{ field, text, want string }{
			{"day", "soon", "Enter a valid start date."},
			{"day", "9999-01-01", "Enter a valid start date."}, {"to", "09:00", "The event cannot end before it starts."},
			{"last", "2027-01-01", "The event cannot end before it starts."}, {"from", "", "Enter a start and end time, or select “All day”."},
			{"guest", "Nobody there", "No one matches “Nobody there”. Enter an email address."},
			{"guest", "<i>@x", "No one matches “<i>@x”. Enter an email address."},
		} {
			f := form(o.get(Path + "/event?day=2027-01-13&from=10:00"))
			f.Set("title", "Kept")
			f.Set(x.field, x.text)
			code, page, _ := o.send(Path+"/event", f)
			if again := form(page); code != 422 || alert(page) != x.want || again.Get("title") != "Kept" || again.Get(x.field) != x.text {
				t.Errorf("%s %q: %d %q, the form has %v", x.field, x.text, code, alert(page), again)
			}
		}
		if len(o.stored()) != 0 {
			t.Error("something was written")
		}
		for path, want := range map[string]int{"/event?in=calendar&name=no.ics": 404, "/event?in=~x~calendar&name=a": 404, "?day=x&view=y": 200,
			"/event?in=calendar&name=..%2F..": 404} {
			if code, page, _ := o.ask(httptest.NewRequest("GET", Path+path, nil)); code != want {
				t.Errorf("%s: %d %s", path, code, alert(page))
			}
		}
	})
}

func (o *office) write(title string, with url.Values) {
	o.Helper()
	f := form(o.get(Path + "/event?day=2027-01-12&from=10:00"))
	f.Set("title", title)
	for k, v := range with {
		f[k] = v
	}
	o.post(Path+"/event", f)
}

func TestASeriesIsChangedOnOneDateFromADateOnOrAsAWhole(t *testing.T) {
	const (
		second, third, fourth = Path + "?day=2027-01-19", Path + "?day=2027-01-26", Path + "?day=2027-02-02"
		a, b, noon            = "10:00 – 11:00 A", "10:00 – 11:00 B", "12:00 – 12:30 A"
	)
	atNoon := func() url.Values { return url.Values{"from": {"12:00"}, "to": {"12:30"}} }
	remove := func() url.Values { return url.Values{"do": {"delete"}} }
	for _, x := range []struct {
		scope string
		with  url.Values
		want  [4]string // in four weeks
	}{
		{"one", atNoon(), [4]string{a, noon, a, a}},
		{"later", atNoon(), [4]string{a, noon, noon, noon}},
		{"all", url.Values{"day": {"2027-01-20"}, "title": {"B"}}, [4]string{b, b, b, b}},
		{"all", url.Values{"allday": {"yes"}}, [4]string{" A", " A", " A", " A"}},
		{"one", remove(), [4]string{a, "", a, a}},
		{"later", remove(), [4]string{a, "", "", ""}},
		{"all", remove(), [4]string{}},
		{"later", url.Values{"repeats": {"twoweeks"}}, [4]string{a, a, "", a}},
		{"all", url.Values{"repeats": {""}}, [4]string{a, "", "", ""}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := newOffice(t)
			o.write("A", url.Values{"repeats": {"week"}, "ends": {"2027-02-02"}})
			x.with["scope"] = []string{x.scope}
			to := o.change(second, "10:00 – 11:00 A", x.with)
			for i, week := range []string{Path, second, third, fourth} {
				o.wants(week, strings.FieldsFunc(x.want[i], func(r rune) bool { return r == '|' })...)
			}
			o.wants(Path + "?day=2027-02-09")
			if t.Failed() {
				t.Fatalf("%s %v:\n%s", x.scope, x.with, strings.Join(o.stored(), "\n"))
			}
			u, _ := url.Parse(to)
			o.post(Path+"/undo", url.Values{"did": u.Query()["did"]})
			for _, week := range []string{Path, second, third, fourth} {
				o.wants(week, "10:00 – 11:00 A")
			}
		})
	}
}

func TestACommentBelongsToTheDateThatIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.who = jan
		invited := "DTSTAMP:20270101T000000Z\r\nSUMMARY:A\r\nDURATION:PT1H\r\nORGANIZER:mailto:eva@x\r\n" +
			"ATTENDEE;PARTSTAT=ACCEPTED:mailto:eva@x\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:jan@x\r\nEND:VEVENT\r\n"
		if _, err := o.store.Write(t.Context(), calendars.Write{Mailbox: jan.Mailbox, Collection: "calendar", Name: "1.ics",
			Data: []byte("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:x\r\n" +
				"BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20270112T090000Z\r\nRRULE:FREQ=WEEKLY;COUNT=4\r\n" + invited +
				"BEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID:20270119T090000Z\r\nDTSTART:20270119T110000Z\r\n" + invited +
				"END:VCALENDAR\r\n")}); err != nil {
			t.Fatal(err)
		}
		for _, x := range [][3]string{{"one", "12:00 – 13:00 A", "20270119T090000Z"}, {"all", "12:00 – 13:00 A", ""}} {
			o.change(Path+"?day=2027-01-19", x[1], url.Values{"do": {"yes"}, "scope": {x[0]}, "comment": {"Late"}})
			if o.asked.Get(davd.CommentField) != "Late" || o.asked.Get(davd.CommentOnField) != x[2] {
				t.Errorf("%s: %v", x[0], o.asked)
			}
		}
	})
}

func TestDatesThatWereChangedByThemselvesMoveWithTheirSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("A", url.Values{"repeats": {"work"}})
		o.change(Path, "10:00 – 11:00 A", url.Values{"title": {"B"}})                     // the last link of the week: Friday
		o.change(Path, "10:00 – 11:00 A", url.Values{"do": {"delete"}})                   // Thursday
		o.change(Path, "10:00 – 11:00 A", url.Values{"from": {"15:00"}, "to": {"16:00"}}) // Wednesday
		o.wants(Path, "10:00 – 11:00 A", "15:00 – 16:00 A", "10:00 – 11:00 B")
		o.change(Path, "10:00 – 11:00 A", url.Values{"from": {"09:00"}, "to": {"09:30"}, "scope": {"all"}})
		o.wants(Path, "09:00 – 09:30 A", "09:00 – 09:30 A", "09:00 – 09:30 B")
	})
}

// Clocks are set two weeks earlier in New York than in Praha.
func TestAWeeklyMeetingBetweenPrahaAndNewYork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Call", url.Values{"day": {"2027-03-02"}, "from": {"15:00"}, "to": {"16:00"}, "repeats": {"week"}})
		days := []string{"2027-03-09", "2027-03-16", "2027-03-23", "2027-03-30"}
		for i, there := range []string{"09:00 – 10:00", "10:00 – 11:00", "10:00 – 11:00", "09:00 – 10:00"} {
			o.zone = "Europe/Prague"
			o.wants(Path+"?day="+days[i], "15:00 – 16:00 Call")
			o.zone = "America/New_York"
			o.wants(Path+"?day="+days[i], there+" Call")
		}
		// Moved by half an hour by somebody in New York, it still follows the clocks of Praha.
		o.change(Path+"?day=2027-03-16", "10:00 – 11:00 Call", url.Values{"from": {"10:30"}, "to": {"11:30"}, "scope": {"all"}})
		for _, day := range days {
			o.zone = "Europe/Prague"
			o.wants(Path+"?day="+day, "15:30 – 16:30 Call")
		}
		if all := o.stored(); len(all) != 1 || !strings.Contains(all[0], "DTSTART;TZID=Europe/Prague:20270302T153000") ||
			!strings.Contains(all[0], "BEGIN:VTIMEZONE") {
			t.Errorf("%s", all)
		}
	})
}

func TestGuestsAreInvitedAndAskedBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Meeting", url.Values{"guest": {"jan", "Pat <pat@example.net>; Big room"}})
		is := o.stored()[0]
		for _, want := range []string{"ORGANIZER;CN=Eva Nová:mailto:eva@x", "PARTSTAT=ACCEPTED:mailto:eva@x",
			":mailto:jan@x", "CN=Pat;", "CUTYPE=ROOM"} {
			if !strings.Contains(strings.ReplaceAll(is, "\r\n ", ""), want) {
				t.Errorf("%q is missing in %s", want, is)
			}
		}
		_, links := o.events(Path)
		f := form(o.get(links["10:00 – 11:00 Meeting"]))
		if len(f["keep"]) != 3 {
			t.Errorf("guests: %v", f["keep"])
		}
		f.Set("do", "delete")
		if code, page, _ := o.send(Path+"/event", f); code != 200 || !strings.Contains(page, "2 guests will be notified") ||
			!strings.Contains(page, "1 room will be released") {
			t.Errorf("not asked: %d", code)
		}
		f.Set("do", "save")
		f["keep"] = []string{"jan@x"}
		o.post(Path+"/event", f)
		if is = o.stored()[0]; strings.Contains(is, "pat@") || !strings.Contains(is, "jan@x") {
			t.Errorf("guests: %s", is)
		}
		// By the mouse nobody is told anything before the form is sent.
		f.Set("day", "2027-01-14")
		to := o.post(Path+"/move", f)
		if f := form(o.get(to)); f.Get("day") != "2027-01-14" || strings.Contains(o.stored()[0], "20270114") {
			t.Errorf("%s: %v", to, f)
		}
	})
}

func TestEnterAddsGuestsAndInvitesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		f := form(o.get(Path + "/event?day=2027-01-12&from=10:00"))
		f.Set("title", "Half a meeting")
		f.Set("do", "enter")
		f["guest"] = []string{"jan, Pat <pat@example.net>", "big@x"}
		for range 2 { // also in the empty field that comes then
			code, page, _ := o.send(Path+"/event", f)
			if f = form(page); code != 200 || len(o.stored()) > 0 || !slices.Equal(f["guest"], []string{"jan@x", "pat@example.net", "", "big@x"}) {
				t.Fatalf("%d, %q, %q", code, f["guest"], o.stored())
			}
			f.Set("do", "enter")
		}
		f["guest"] = append(f["guest"], "Jan, Otto")
		code, page, _ := o.send(Path+"/guests", f)
		if code != 200 || strings.Count(page, `"guest" value="jan@x"`) != 1 || !strings.Contains(page, "No one matches “Otto”.") {
			t.Errorf("%d %s", code, page)
		}
		f["guest"] = f["guest"][:4]
		f.Set("do", "save")
		o.post(Path+"/event", f)
		if got := o.stored(); len(got) != 1 || strings.Count(got[0], "\nATTENDEE") != 4 {
			t.Errorf("stored: %q", got)
		}
		f = form(o.get(Path + "/event"))
		f.Set("title", "Alone")
		f.Set("do", "enter")
		o.post(Path+"/event", f)
	})
}

func TestWhoIsBusyIsSaidBeforeTheInvitation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t) // Jan and the room are busy from 9 to 10
		f := form(o.get(Path + "/event?day=2027-01-11&from=09:30"))
		f["guest"] = []string{"jan", "big@x"}
		f.Set("do", "save")
		code, page, _ := o.send(Path+"/event", f)
		if code != http.StatusUnprocessableEntity ||
			alert(page) != "Busy at this time: Jan <b>, Big room. Save again to send the invitation anyway." {
			t.Fatalf("%d %s", code, alert(page))
		}
		if !strings.Contains(page, "busy: 09:00 – 10:00") {
			t.Error(page)
		}
		f = form(page)
		f.Set("do", "save")
		o.post(Path+"/event", f)
	})
}

func TestARoomThatIsTakenHasOthersOffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t) // everybody but the small room is busy from 9 to 10
		f := form(o.get(Path + "/event?day=2027-01-11&from=09:30"))
		f["guest"] = []string{"big@x"}
		_, page, _ := o.send(Path+"/guests", f)
		if !strings.Contains(page, "<b>Big room</b>: unavailable 09:00 – 10:00 (Board)") {
			t.Fatal(page)
		}
		f.Set("do", "save") // who has overlooked it is told once more
		if code, page, _ := o.send(Path+"/event", f); code != http.StatusUnprocessableEntity || !strings.Contains(page, `value="at 10:00"`) {
			t.Fatalf("%d %s", code, page)
		}
		f.Set("do", "room big@x small@x")
		_, page, _ = o.send(Path+"/event", f)
		if f := form(page); !slices.Contains(f["guest"], "small@x") || slices.Contains(f["guest"], "big@x") || strings.Contains(page, "noroom") {
			t.Errorf("%v", f)
		}
		f.Set("do", "at 10:00")
		_, page, _ = o.send(Path+"/event", f)
		if f = form(page); f.Get("from") != "10:00" || f.Get("to") != "11:00" || strings.Contains(page, "noroom") {
			t.Errorf("%v", f)
		}
		f.Set("title", "Talk")
		f.Set("do", "save")
		page = o.get(o.post(Path+"/event", f))
		if !strings.Contains(page, "<b>Big room</b>: requested; awaiting confirmation.") {
			t.Error(page)
		}
	})
}

func TestABirthdayKeepsNobodyFromAMeeting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		for _, tc := range []struct {
			title string
			with  url.Values
			free  bool
		}{
			{"Boris", url.Values{"allday": {"yes"}, "repeats": {"year"}}, true},
			{"Fair", url.Values{"allday": {"yes"}, "repeats": {"year"}, "chosen": {"yes"}}, false},
			{"Holiday", url.Values{"allday": {"yes"}}, false},
			{"Film", url.Values{"free": {"yes"}}, true},
		} {
			o.write(tc.title, tc.with)
			is := o.stored()
			i := slices.IndexFunc(is, func(x string) bool { return strings.Contains(x, "SUMMARY:"+tc.title) })
			if strings.Contains(is[i], "TRANSP:TRANSPARENT") != tc.free {
				t.Errorf("%s: %s", tc.title, is[i])
			}
		}
		o.change(Path+"?day=2027-01-12", "10:00 – 11:00 Film", url.Values{"free": nil})
		if is := strings.Join(o.stored(), ""); strings.Count(is, "TRANSPARENT") != 1 {
			t.Error(is)
		}
	})
}

func TestATimeThatWasFoundStandsInTheForm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		f := form(o.get(Path + "/event?day=2027-01-13&from=08:30&to=10:00&title=Tea&place=York&guest=jan@x&guest=big@x"))
		if f.Get("title") != "Tea" || f.Get("place") != "York" || f.Get("to") != "10:00" ||
			!slices.Equal(f["guest"], []string{"jan@x", "", "big@x"}) {
			t.Errorf("%v", f)
		}
		f.Set("do", "save")
		o.post(Path+"/event", f)
		_, links := o.events(Path)
		to := links["08:30 – 10:00 Tea"]
		page := o.get(to + "&day=2027-01-14&from=12:00&to=13:30&guest=jan@x&guest=pat@example.net")
		f = form(page)
		if f.Get("from") != "12:00" || !slices.Equal(f["keep"], []string{"jan@x", "big@x"}) ||
			!slices.Equal(f["guest"], []string{"pat@example.net", ""}) ||
			!strings.Contains(page, "New time: Thursday, 14 January 2027, 12:00 – 13:30.") {
			t.Errorf("%v", f)
		}
	})
}

func TestAMeetingIsWrittenByTheClocksOfAnotherPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Call", url.Values{"zone": {"new york"}, "from": {"15:00"}, "to": {"16:00"}, "repeats": {"week"}})
		o.wants(Path+"?day=2027-01-12", "21:00 – 22:00 Call")
		o.wants(Path+"?day=2027-03-16", "20:00 – 21:00 Call") // summer has begun there
		o.change(Path+"?day=2027-01-12", "21:00 – 22:00 Call",
			url.Values{"scope": {"all"}, "zone": {"São Paulo"}, "from": {"15:00"}, "to": {"16:00"}})
		o.wants(Path+"?day=2027-01-12", "19:00 – 20:00 Call")
		o.wants(Path+"?day=2027-07-13", "20:00 – 21:00 Call")
		o.change(Path+"?day=2027-01-12", "19:00 – 20:00 Call", url.Values{"scope": {"all"}, "ends": {"2027-03-01"}})
		o.change(Path+"?day=2027-01-19", "19:00 – 20:00 Call", url.Values{"zone": {"London"}, "from": {"10:00"}, "to": {"11:00"}})
		o.wants(Path+"?day=2027-01-19", "11:00 – 12:00 Call")
		f := form(o.get(Path + "/event"))
		f.Set("zone", "../Atlantis")
		f.Set("do", "save")
		if code, page, _ := o.send(Path+"/event", f); code != 422 ||
			!strings.HasPrefix(alert(page), "No time zone was found for ../Atlantis.") {
			t.Errorf("%d %s", code, alert(page))
		}
	})
}

func TestEventsAreTakenToAnotherDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Fair", url.Values{"allday": {"yes"}, "last": {"2027-01-14"}})
		o.write("Night", url.Values{"from": {"22:00"}, "to": {"02:00"}})
		o.write("Tea", url.Values{"guest": {"jan"}})
		month := Path + "?view=month&day=2027-01-12"
		take := func(title, from, to string) string {
			_, links := o.events(month)
			u, err := url.Parse(links[title])
			if err != nil || links[title] == "" {
				t.Fatal(title, links)
			}
			f := u.Query()
			f.Set("was", from)
			f.Set("day", to)
			return o.post(Path+"/move", f)
		}
		take(" Fair", "2027-01-13", "2027-01-20") // by the middle of its three days
		take("22:00 – 02:00 Night", "2027-01-13", "2027-03-30")
		if is := strings.Join(o.stored(), ""); !strings.Contains(is, "DTSTART;VALUE=DATE:20270119") ||
			!strings.Contains(is, "DTEND;VALUE=DATE:20270122") ||
			!strings.Contains(is, "DTSTART;TZID=Europe/Prague:20270329T220000") {
			t.Error(is)
		}
		if f := form(o.get(take("10:00 – 11:00 Tea", "2027-01-12", "2027-01-15"))); f.Get("day") != "2027-01-15" || f.Get("from") != "10:00" {
			t.Errorf("%v", f)
		}
	})
}

func TestOneMeetingStandsInTheWeekOnce(t *testing.T) {
	now := freebusy.Interval{Start: now, End: now.Add(time.Hour)}
	x := func(calendar, uid string, own, off bool) *entry {
		e := &entry{Interval: now, Calendar: calendar, uid: uid, own: own, Off: off, who: []string{calendar}}
		if uid == "1" {
			e.who = []string{"hall@x"}
		}
		return e
	}
	var got []string
	for _, e := range mergeDuplicates([]*entry{x("Jan", "1", false, false), x("Mine", "1", true, false), x("Ida", "1", false, false),
		x("Ida", "2", false, true),
		x("Mine", "3", true, true), x("Room", "", false, false), x("Car", "", false, false), x("Hall@x", "", false, false)}) {
		got = append(got, e.Calendar)
	}
	if want := []string{"Mine, Jan, Ida", "Mine", "Room", "Car"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestAColleaguesBusyTimesStandBesideMine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		r := httptest.NewRequest("POST", Path+"/show", strings.NewReader(url.Values{"with": {"jan"}, "on": {keyOf("calendar")}}.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		o.mux.ServeHTTP(w, r)
		r = httptest.NewRequest("GET", Path, nil)
		r.AddCookie(w.Result().Cookies()[0])
		if code, page, _ := o.ask(r); code != 200 || !strings.Contains(page, `title="09:00 – 10:00 Jan &lt;b&gt;"`) {
			t.Errorf("%d %s", code, page)
		}
		if code, page, _ := o.send(Path+"/show", url.Values{"with": {"<i>"}}); code != 404 ||
			!strings.Contains(page, "That name does not match exactly one person") {
			t.Errorf("%d %s", code, page)
		}
	})
}

func TestAnEventHasAColour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Tea", url.Values{"colour": {"red"}})
		const tea, week = "10:00 – 11:00 Tea", Path + "?day=2027-01-12"
		if page := o.get(week); !strings.Contains(page, `class="event k4 `) || !strings.Contains(o.stored()[0], "\r\nCOLOR:red\r\n") {
			t.Error(page)
		}
		o.change(week, tea, url.Values{"place": {"York"}})
		o.change(week, tea, url.Values{"title": {"Tea"}, "colour": {""}})
		if is := o.stored()[0]; strings.Contains(is, "COLOR") || !strings.Contains(is, "York") {
			t.Error(is)
		}
	})
}

func TestAnEventRemindsOfItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Tea", url.Values{"reminder": {"-PT10M"}})
		if is := o.stored()[0]; !strings.Contains(is, "BEGIN:VALARM\r\nACTION:DISPLAY\r\nTRIGGER:-PT10M\r\nDESCRIPTION:Tea") {
			t.Error(is)
		}
		const tea = "10:00 – 11:00 Tea"
		o.change(Path+"?day=2027-01-12", tea, url.Values{"place": {"York"}})
		if is := o.stored()[0]; strings.Count(is, "VALARM") != 2 {
			t.Error(is)
		}
		o.change(Path+"?day=2027-01-12", tea, url.Values{"reminder": {""}})
		if is := o.stored()[0]; strings.Contains(is, "VALARM") {
			t.Error(is)
		}
	})
}

func TestAnEventMayEndAfterMidnight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Night shift", url.Values{"from": {"22:00"}, "to": {"02:00"}})
		if is := o.stored()[0]; !strings.Contains(is, "T020000") {
			t.Error(is)
		}
		o.change(Path+"?day=2027-01-12", "22:00 – 02:00 Night shift", url.Values{"day": {"2027-01-20"}})
		if is := o.stored()[0]; !strings.Contains(is, "DTEND;TZID=Europe/Prague:20270121T020000") {
			t.Error(is)
		}
	})
}

func TestColleaguesSeeWhatTheyAreShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.write("Open", nil)
		o.write("Secret", url.Values{"from": {"12:00"}, "to": {"13:00"}, "private": {"yes"}})
		may := func(who string, may Access) int {
			code, _, _ := o.send(Path+"/readers", url.Values{"in": {"calendar"}, "who": {who}, "may": {string(may)}})
			return code
		}
		if a, b, c := may("eva", Readable), may("Big room", Readable), may("x@example.net", Readable); a != 422 || b != 422 || c != 422 {
			t.Errorf("shown to nobody: %d, %d, %d", a, b, c)
		}
		o.who = jan
		o.wants(Path)
		o.who = eva
		const reads = "Jan &lt;b&gt; <small>Can view</small>"
		if code := may("jan", Readable); code != http.StatusSeeOther || !strings.Contains(o.get(Path+"/readers"), reads) {
			t.Errorf("not shown: %d", code)
		}
		o.who = jan
		o.wants(Path, "10:00 – 11:00 Open", "12:00 – 13:00 Busy")
		if strings.Contains(o.get(Path), "Secret") {
			t.Error("a colleague reads what is private")
		}
		_, links := o.events(Path)
		if page := o.get(links["10:00 – 11:00 Open"]); strings.Contains(page, `name="title"`) {
			t.Error("the form is offered to who may not write")
		}
		p, _ := url.Parse(links["10:00 – 11:00 Open"])
		f := p.Query()
		f.Set("do", "sure")
		a := httptest.NewRecorder()
		o.dav.ServeHTTP(a, httptest.NewRequest("GET", "/dav/calendars/jan@x/"+evas+"/"+f.Get("name"), nil).WithContext(
			davd.As(t.Context(), davd.Principal{Address: jan.Address, Mailbox: jan.Mailbox})))
		f.Set("tag", a.Header().Get("Schedule-Tag"))
		if code, page, _ := o.send(Path+"/event", f); code != http.StatusForbidden {
			t.Errorf("deleted by who may not write: %d %s", code, alert(page))
		}
		o.who = eva
		may("jan", Writable)
		o.who = jan
		o.change(Path, "10:00 – 11:00 Open", url.Values{"title": {"By Jan"}})
		o.who = eva
		o.wants(Path, "10:00 – 11:00 By Jan", "12:00 – 13:00 Secret")
		may("jan", Hidden)
		o.who = jan
		o.wants(Path)
	})
}

func TestRoomsAreTicked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		page := o.get(Path + "?view=day&day=2027-01-11")
		keys := regexp.MustCompile(`name="on" value="(\w+)"`).FindAllStringSubmatch(page, -1)
		if len(keys) != 2 || strings.Contains(page, "Board") {
			t.Fatalf("ticks: %q", keys)
		}
		r := httptest.NewRequest("POST", Path+"/show", strings.NewReader(url.Values{"on": {keys[0][1], keys[1][1]},
			"back": {"https://evil.example/calendar"}}.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		o.mux.ServeHTTP(w, r)
		if to := w.Header().Get("Location"); to != Path {
			t.Errorf("it leads to %s", to)
		}
		again := httptest.NewRequest("GET", Path+"?view=day&day=2027-01-11", nil)
		again.AddCookie(w.Result().Cookies()[0])
		if _, page, _ = o.ask(again); !strings.Contains(page, "Board") || strings.Count(page, "<section") != 2 {
			t.Error("the room does not stand beside the calendar")
		}
	})
}

func TestTheEventsOfADayStandBesideEachOther(t *testing.T) {
	at := func(top, height int) *entry { return &entry{place: place{Top: top, Height: height}} }
	es, more := arrange([]*entry{at(0, 12), at(6, 12), at(12, 6), at(24, 6)})
	var got []string
	for _, e := range es {
		got = append(got, e.Class())
	}
	if want := []string{"t0 h12 l0of2", "t6 h12 l1of2", "t12 h6 l0of2", "t24 h6 l0of1"}; !slices.Equal(got, want) || more != 0 {
		t.Errorf("got %q", got)
	}
	var many []*entry
	for range maxLanes + 3 {
		many = append(many, at(0, 12))
	}
	if es, more = arrange(many); len(es) != maxLanes || more != 3 {
		t.Errorf("%d events, %d more", len(es), more)
	}
}

func BenchmarkLargeCalendar(b *testing.B) {
	o := newOffice(b)
	for i := range 5000 {
		start := now.Add(time.Duration(i-2500) * 3 * time.Hour)
		data := fmt.Sprintf("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:x\r\nBEGIN:VEVENT\r\nUID:%d\r\nDTSTAMP:20270101T000000Z\r\nDTSTART:%s\r\n"+
			"DTEND:%s\r\nSUMMARY:Event %d\r\nDESCRIPTION:%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n", i,
			ical.UTC(start), ical.UTC(start.Add(time.Hour)), i,
			strings.Repeat("words ", 30))
		if _, err := o.store.Write(b.Context(), calendars.Write{Mailbox: eva.Mailbox, Collection: "calendar", Name: fmt.Sprint(i, ".ics"),
			Data: []byte(data)}); err != nil {
			b.Fatal(err)
		}
	}
	for _, what := range []string{"day=2027-01-11", "find=event+2501"} {
		b.Run(what, func(b *testing.B) {
			for b.Loop() {
				if code, page, _ := o.ask(httptest.NewRequest("GET", Path+"?"+what, nil)); code != 200 || !strings.Contains(page, "Event 2501") {
					b.Fatal(code)
				}
			}
		})
	}
}

func TestALinkIsShownOnceAndEndsAfterAQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		secret := regexp.MustCompile(`name="secret" value="(\w+)"`).FindStringSubmatch(o.get(Path + "/readers"))[1]
		code, page, _ := o.send(Path+"/link", url.Values{"in": {"calendar"}, "secret": {secret}, "what": {"details"}, "for": {" <i>Petr "}})
		if code != 200 || !strings.Contains(page, `value="https://mail.x/`+secret+`.ics" readonly`) || len(secret) < 26 {
			t.Errorf("%d %s", code, page)
		}
		if page := o.get(Path + "/readers"); strings.Contains(page, secret) ||
			!strings.Contains(page, "&lt;i&gt;Petr <small>All event details, 11 January 2027") {
			t.Error(page)
		}
		end := url.Values{"link": {"1"}}
		if code, page, _ := o.send(Path+"/link/end", end); code != 200 || !strings.Contains(page, "cannot be undone") || len(o.links) != 1 {
			t.Errorf("nobody is asked: %d %s", code, page)
		}
		end.Set("do", "sure")
		o.post(Path+"/link/end", end)
		if len(o.links) != 0 {
			t.Error("it goes on")
		}
		for in, secret := range map[string]string{"calendar": "AAAA", "none": strings.Repeat("A", 26), evas: strings.Repeat("A", 26)} {
			if code, _, _ := o.send(Path+"/link", url.Values{"in": {in}, "secret": {secret}}); code < 400 || len(o.links) != 0 {
				t.Errorf("%s %s: %d", in, secret, code)
			}
		}
	})
}

func TestACalendarOfTheInternetIsReadBesideTheOwnOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		if err := o.store.Make(t.Context(), eva.Mailbox, calendars.Collection{ID: "school", Kind: calendars.Calendar, Name: "School", Free: true,
			Feed: &calendars.Feed{}}); err != nil {
			t.Fatal(err)
		}
		file, err := ical.ReadFile([]byte("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20270112T100000Z\r\nDTEND:20270112T110000Z\r\n" +
			"SUMMARY:Trip\r\nCLASS:PRIVATE\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := o.store.Fill(t.Context(), eva.Mailbox, "school", file, calendars.Feed{}); err != nil {
			t.Fatal(err)
		}
		o.more = []Calendar{{ID: "school", Name: "School", Owner: Somebody{Name: eva.Name, Address: eva.Address}, Mine: true, Internet: true,
			Ink: "#12794AFF", AsOf: now.AddDate(0, 0, -5)}}
		o.wants(Path, "11:00 – 12:00 Trip")
		_, links := o.events(Path)
		page := o.get(Path)
		if !strings.Contains(page, "“School” was last updated on 6 January and cannot be refreshed right now.") ||
			!strings.Contains(page, `class="event k1`) {
			t.Error(page)
		}
		if t.Failed() {
			return
		}
		event := o.get(links["11:00 – 12:00 Trip"])
		if !strings.Contains(event, "<h1>Trip</h1>") || strings.Contains(event, `value="save"`) || strings.Contains(event, `value="delete"`) {
			t.Error(event)
		}
		if strings.Contains(o.get(Path+"/readers"), "School") || strings.Contains(o.get(Path+"/event"), "School") {
			t.Error("somebody may write there, or show it to others")
		}
	})
}

func TestDeletedGuestIsShownByName(t *testing.T) {
	o := newOffice(t)
	const placeholder = "petr@0123.deleted.invalid"
	o.write("Review", url.Values{"guest": {"Petr Malý <petr@example.org>"}})
	if err := o.store.Rewrite(t.Context(), o.who.Mailbox, calendars.Replacements{"petr@example.org": placeholder}); err != nil {
		t.Fatal(err)
	}
	_, links := o.events(Path + "?day=2027-01-12")
	if page := o.get(links["10:00 – 11:00 Review"]); !strings.Contains(page, "Petr Malý (deleted user)") {
		t.Errorf("the guest is not shown as deleted:\n%s", page)
	}
}
