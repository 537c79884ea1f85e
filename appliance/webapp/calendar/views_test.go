package calendar

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// useFormats makes all later requests use the given formats.
func (o *office) useFormats(f i18n.Formats) {
	pages := o.mux
	o.mux = http.NewServeMux()
	o.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { pages.ServeHTTP(w, i18n.WithUserFormats(r, f)) })
}

// listAllCalendars makes the pages show each of the user's calendars, with its stored name and color.
func (o *office) listAllCalendars() {
	listed := o.deps.Calendars
	o.deps.Calendars = func(who portal.User) (out []Calendar, err error) {
		all, err := o.store.Collections(who.Mailbox)
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			if c.Kind == calendars.Calendar && c.Takes("VEVENT") {
				out = append(out, Calendar{ID: c.ID, Name: c.Name, Ink: c.Props[ColourProperty], Mine: true, Write: true,
					Owner: Somebody{Name: who.Name, Address: who.Address}})
			}
		}
		others, err := listed(who)
		return append(out, others[1:]...), err
	}
}

// ownCalendars returns the names and colors of the user's calendars.
func (o *office) ownCalendars() string {
	o.Helper()
	all, err := o.deps.Calendars(o.who)
	if err != nil {
		o.Fatal(err)
	}
	var texts []string
	for _, c := range all {
		if c.Mine {
			texts = append(texts, c.Name+c.Ink)
		}
	}
	return strings.Join(texts, ", ")
}

func TestCalendarIsCreatedChangedAndDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.listAllCalendars()
		const lists = Path + "/lists"
		id := mesh.ID{1}.String()
		fields := func(id, action, name, color string) url.Values {
			return url.Values{calendarParam: {id}, "do": {action}, "name": {name}, "color": {color}}
		}
		create := func(id, name string) url.Values {
			f := fields(id, "save", name, "3")
			f.Set("new", "yes")
			return f
		}
		want := func(calendars string) {
			t.Helper()
			if got := o.ownCalendars(); got != calendars {
				t.Fatalf("calendars = %q, want %q", got, calendars)
			}
		}
		for range 2 {
			o.post(lists, create(id, " <R&D> "))
		}
		want("Calendar, <R&D>#7A3FB0FF")
		o.write("Trip", url.Values{"in": {id}})
		o.write("Fair", url.Values{"in": {id}, "repeats": {"week"}})
		wantTexts(t, o.get(Path), []string{`class="event k3 `}, `class="event k1 `)

		for name, problem := range map[string]string{"<r&d>": "already have", " ": "Enter a name", strings.Repeat("ä", 101): "at most 100"} {
			code, page, _ := o.send(lists, create(mesh.ID{2}.String(), name))
			if code != http.StatusUnprocessableEntity {
				t.Errorf("name %q: status %d", name, code)
			}
			wantTexts(t, page, []string{problem, `value="` + strings.TrimSpace(name) + `"`, `title="Purple" checked`})
		}

		// A color that another client has chosen stays until the user picks one.
		if err := o.store.Change(t.Context(), eva.Mailbox, id, func(c *calendars.Collection) error {
			c.Props = map[string]string{ColourProperty: "#7A3FB1"}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		o.post(lists, fields(id, "save", "Travel", "3"))
		o.post(lists, fields("calendar", "save", "Calendar", "4"))
		want("Calendar#B3261EFF, Travel#7A3FB1")

		_, page, _ := o.send(lists, fields(id, "remove", "", ""))
		wantTexts(t, page, []string{"Delete “Travel”?", "2 events in this calendar"}, "task in", "tasks in")
		o.get(Path + "?" + fields(id, "sure", "", "").Encode()) // only a POST changes anything
		for _, other := range []string{"calendar", "tasks", "contacts"} {
			o.send(lists, fields(other, "sure", "", ""))
		}
		want("Calendar#B3261EFF, Travel#7A3FB1")
		for range 2 {
			o.post(lists, fields(id, "sure", "", ""))
		}
		if code, _, _ := o.send(lists, fields(id, "save", "Travel", "3")); code != http.StatusNotFound {
			t.Errorf("saving a deleted calendar: status %d", code)
		}
		want("Calendar#B3261EFF")

		const defaults = 4
		for i := range calendars.MaxCollections - defaults {
			if err := o.store.Make(t.Context(), eva.Mailbox, calendars.Collection{ID: fmt.Sprint(i), Kind: calendars.Contacts}); err != nil {
				t.Fatal(err)
			}
		}
		_, page, _ = o.send(lists, create(id, "Travel"))
		wantTexts(t, page, []string{"at most 100 calendars", `value="Travel"`})
	})
}

const sharedMeeting = "SUMMARY:Budget\nDTSTART:20270111T120000Z\nDURATION:PT1H\n" +
	"ORGANIZER;SENT-BY=\"mailto:jan@x\":mailto:eva@x\nATTENDEE;PARTSTAT=ACCEPTED:mailto:jan@x\n" +
	"ATTENDEE;ROLE=OPT-PARTICIPANT;CN=Pat:mailto:Pat@example.net"

// addSharedMeeting signs Jan in, who may edit Eva's calendar, and puts a version of a meeting into each of the two calendars.
func (o *office) addSharedMeeting(uid, forEva, forJan string) {
	o.Helper()
	o.who = eva
	o.post(Path+"/readers", url.Values{"in": {"calendar"}, "who": {jan.Address}, "may": {string(Writable)}})
	o.putObject(uid+"-eva.ics", calendarOf(uid, forEva))
	o.who = jan
	o.putObject(uid+"-jan.ics", calendarOf(uid, forJan))
}

func TestMeetingInSeveralCalendarsNamesEachOwner(t *testing.T) {
	const title, marks = "13:00 – 14:00 Budget", `aria-label="Jan <b>, Eva Nová"`
	t.Run("both attend", func(t *testing.T) {
		o := newOffice(t)
		o.addSharedMeeting("a", sharedMeeting, sharedMeeting)
		for _, view := range []string{"week", "month", "list"} {
			wantTexts(t, o.get(Path+"?view="+view), []string{marks, ">EN</abbr>"})
		}
		o.wants(Path, title)
		_, links := o.events(Path)
		own := o.get(links[title] + "&popover=1&copy=unknown/a.ics")
		wantTexts(t, own, []string{`aria-current="true">Jan <b></a>`, "Jan <b> on behalf of Eva Nová", "Pat</bdi> <small>Optional"},
			`title="Edit"`, "in=unknown")
		if n := strings.Count(own, "Optional"); n != 1 {
			t.Errorf("%d optional guests", n)
		}
		before, _, _ := strings.Cut(own, `" data-load>Eva Nová`)
		hers := html.UnescapeString(before[strings.LastIndex(before, `"`)+1:])
		wantTexts(t, o.get(hers+"&popover=1"), []string{`aria-current="true">Eva Nová`, `title="Edit"`, `value="a-eva.ics"`})
	})
	for name, tt := range map[string]struct {
		forEva, forJan string
		want           []string
	}{
		"her copy is private": {sharedMeeting + "\nCLASS:PRIVATE", sharedMeeting, []string{title, "13:00 – 14:00 Busy"}},
		"he has declined":     {sharedMeeting, strings.Replace(sharedMeeting, "ACCEPTED", "DECLINED", 1), []string{title, title}},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			o.addSharedMeeting("a", tt.forEva, tt.forJan)
			o.wants(Path, tt.want...)
			wantTexts(t, o.get(Path), nil, `class="owners"`, copyParam+"=")
		})
	}
	t.Run("a colleague who shares only busy times", func(t *testing.T) {
		meeting := &entry{uid: "a", who: []string{"ida@x"}, copies: []meetingCopy{{Name: "Eva"}}}
		busy := &entry{who: []string{"ida@x"}, copies: []meetingCopy{{Name: "Ida"}}}
		if got := mergeDuplicates([]*entry{busy, meeting}); !slices.Equal(got, []*entry{meeting}) || meeting.Marks().Names != "Eva, Ida" {
			t.Errorf("entries %v with marks %v", got, meeting.Marks())
		}
	})
}

func TestViewsFollowTheUsersFormats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		o.useFormats(i18n.Formats{Hour12: true, DaysBeforeMonday: 1})
		o.write("Lunch", url.Values{"day": {"2027-01-10"}, "from": {"11:30"}, "to": {"13:00"}})
		o.write("Tea", url.Values{"from": {"15:00"}, "to": {"15:45"}})
		o.write("Walk", url.Values{"day": {"2027-01-17"}})
		o.putObject("t.ics", strings.ReplaceAll(calendarOf("t", "SUMMARY:Pay\nDUE:20270112T160000Z"), "VEVENT", "VTODO"))
		o.putObject("h.ics", calendarOf("h", "SUMMARY:Holiday\nDTSTART;VALUE=DATE:20270301"+alarmLines("DISPLAY", ":-PT7H")))
		o.wants(Path, "11:30\u00a0AM – 1\u00a0PM Lunch", "3 – 3:45\u00a0PM Tea")
		o.change(Path+"?day=2027-01-17", "10 – 11\u00a0AM Walk", url.Values{"do": {"delete"}})
		for path, texts := range map[string][]string{
			"": {"10 – 16 January 2027", ">12 PM</li>", "New event at 1:30 PM", "from=13%3a30", `<tr><th scope="col">Sun</th>`},
			"?view=month": {`<thead><tr><th scope="col">Sun</th>`, `data-day="2026-12-27"`, `data-day="2027-02-06"`,
				"<span>3 PM</span>"},
			"?view=list":                    {"3 – 3:45 PM</time>"},
			"?find=tea":                     {"3 – 3:45 PM</time>"},
			"?view=tasks":                   {"tomorrow 5:00 PM"},
			"/task?in=tasks&name=t.ics":     {`value="17:00"`},
			"/deleted":                      {"Sun 17 Jan 2027 10:00 AM"},
			"/event?in=calendar&name=h.ics": {"The day before at 5:00 PM"},
		} {
			wantTexts(t, strings.ReplaceAll(o.get(Path+path), "\u00a0", " "), texts)
		}
		if page := o.get(Path + "/event"); strings.Index(page, `weekdays" value="0"`) > strings.Index(page, `weekdays" value="1"`) {
			t.Error("the weekdays of a series do not start with Sunday")
		}
	})
}
