package calendar

import (
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy"
	"posthouse/mailstore/calendars"
)

const (
	weeklyEvent      = "DTSTART:20270504T080000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\nSUMMARY:Review"
	weeklyInvitation = weeklyEvent + "\nORGANIZER:mailto:pat@example.net\nATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:eva@x"
)

func wantTexts(t *testing.T, page string, wanted []string, unwanted ...string) {
	t.Helper()
	page = html.UnescapeString(page)
	for _, text := range slices.Concat(wanted, unwanted) {
		if has := strings.Contains(page, text); has != slices.Contains(wanted, text) {
			t.Errorf("the page contains %q: %v", text, has)
		}
	}
}

func TestInputSurvivesAChangeElsewhere(t *testing.T) {
	const task = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VTODO\r\nUID:a\r\nSUMMARY:Review\r\nEND:VTODO\r\nEND:VCALENDAR\r\n"
	for _, tc := range []struct{ path, in, form, data string }{
		{"/event", calendars.DefaultCalendar, `id="event"`, calendarOf("a", weeklyEvent)},
		{"/task", calendars.DefaultTasks, `action="/calendar/task"`, task},
	} {
		o, path, data := newOffice(t), tc.path, tc.data
		address := Path + path + "?name=a.ics&in=" + tc.in
		o.putObject("a.ics", data)
		f := formAt(o.get(address), tc.form)
		o.putObject("a.ics", strings.Replace(data, "Review", "Theirs", 1))
		for name, value := range map[string]string{"title": "Mine", "note": "Long text", "scope": "all", "do": "save"} {
			f.Set(name, value)
		}
		code, page, _ := o.send(Path+path, f)
		again := formAt(page, tc.form)
		if code != http.StatusConflict || again.Get("title") != "Mine" || again.Get("note") != "Long text" {
			t.Fatalf("%s: status %d, form %v", path, code, again)
		}
		wantTexts(t, page, []string{"was changed while you were editing it"})
		if title := formAt(o.get(address), tc.form).Get("title"); title != "Theirs" {
			t.Errorf("%s: before the user has confirmed, the title is %q", path, title)
		}
		again.Set("do", "save")
		o.post(Path+path, again)
		if saved := formAt(o.get(address), tc.form); saved.Get("title") != "Mine" || saved.Get("note") != "Long text" {
			t.Errorf("%s: saved as %v", path, saved)
		}
	}
}

func TestGuestsInputSurvivesAnUpdate(t *testing.T) {
	o := newOffice(t)
	o.putObject("a.ics", calendarOf("a", strings.Replace(weeklyInvitation, "Review", "New title", 1)))
	wantTexts(t, o.get(eventURL("a.ics", "")+"&popover=1"), []string{`#reminders">Add reminder`})
	f := form(o.get(eventURL("a.ics", "")))
	for name, value := range map[string]string{"tag": "older", "reminder": "-PT1H", "comment": "Gladly", "scope": "one", "do": "yes"} {
		f.Set(name, value)
	}
	code, page, _ := o.send(Path+"/event", f)
	again := form(page)
	if code != http.StatusConflict || again.Get("reminder") != "-PT1H" || again.Get("comment") != "Gladly" || again.Get("scope") != "one" {
		t.Errorf("a response to an older version: status %d, form %v", code, again)
	}
	wantTexts(t, page, []string{"New title", "Review the details below"})

	f.Set("do", "reminders")
	o.post(Path+"/event", f)
	e := series(o.objectsOf("a")[0])
	if !slices.Equal(triggersOf(e), []string{"-PT1H"}) || e.Value("SUMMARY") != "New title" ||
		e.Get("ATTENDEE").Param("PARTSTAT") != "NEEDS-ACTION" {
		t.Errorf("%s", e.Bytes())
	}
	wantTexts(t, o.get(eventURL("a.ics", "")+"&popover=1"), []string{`#reminders">Edit reminders`})
}

func TestPageAndPopoverHaveTheSameDefaultScope(t *testing.T) {
	o := newOffice(t)
	for response, want := range map[string]string{"NEEDS-ACTION": "all", "ACCEPTED": "one"} {
		o.putObject(want+".ics", calendarOf(want, strings.Replace(weeklyInvitation, "NEEDS-ACTION", response, 1)))
		for _, query := range []string{"", "&popover=1"} {
			wantTexts(t, o.get(eventURL(want+".ics", "")+query), []string{`name="scope" value="` + want + `" checked`})
		}
	}
}

func TestConfirmationNamesTheScope(t *testing.T) {
	o := newOffice(t)
	for _, tt := range []struct{ action, scope, want string }{
		{"save", "one", "Saved for this event only."},
		{"save", "later", "Saved for this and following events."},
		{"save", "all", "Saved for all events in the series."},
		{"delete", "one", "Deleted this event only."},
		{"delete", "later", "Deleted this and following events."},
		{"delete", "all", "Deleted all events in the series."},
	} {
		uid := tt.action + tt.scope
		o.putObject(uid+".ics", calendarOf(uid, weeklyEvent))
		f := form(o.get(eventURL(uid+".ics", "20270511T080000Z")))
		f["title"], f["do"], f["scope"] = []string{"Changed"}, []string{tt.action}, []string{tt.scope}
		wantTexts(t, o.get(o.post(Path+"/event", f)), []string{tt.want})
	}
}

func TestPagesNameTheOwnerOfAColleaguesCalendar(t *testing.T) {
	o := newOffice(t)
	o.putObject("invitation.ics", calendarOf("invitation", weeklyInvitation))
	o.putObject("own.ics", calendarOf("own", weeklyEvent))
	o.post(Path+"/readers", url.Values{"in": {"calendar"}, "who": {"jan"}, "may": {string(Writable)}})
	o.who = jan
	address := Path + "/event?in=" + url.QueryEscape(evas) + "&name="
	for _, query := range []string{"", "&popover=1"} {
		wantTexts(t, o.get(address+"invitation.ics"+query), []string{"Respond on behalf of Eva Nová", "Remove from Eva Nová’s calendar"},
			"Going?", "my calendar", "Your reminders")
	}
	wantTexts(t, o.get(address+"own.ics"), []string{"You are editing Eva Nová’s calendar."}, `name="private"`)
}

func TestAllDatesWithoutARoomAreListed(t *testing.T) {
	o := newOffice(t)
	o.takeRoom(Booking{}, 1, 2, 3, 4, 5)
	f := form(o.get(Path + "/event?from=09:30&guest=big@x&day=2027-01-14"))
	f["repeats"], f["do"] = []string{"week"}, []string{"add"}
	_, page, _ := o.send(Path+"/event", f)
	wantTexts(t, page, []string{"Show all dates (5)", "<li>Thu 18 Feb 2027</li>"})

	const people = "\nORGANIZER:mailto:pat@example.net\nATTENDEE:mailto:eva@x\nATTENDEE;CUTYPE=ROOM;PARTSTAT="
	events := weeklyEvent + people + "ACCEPTED:mailto:big@x"
	for _, day := range []string{"0511", "0518", "0525", "0601"} {
		events += "\n---\nRECURRENCE-ID:2027" + day + "T080000Z\nDTSTART:2027" + day + "T080000Z" + people + "DECLINED:mailto:big@x"
	}
	o.putObject("a.ics", calendarOf("a", events))
	for _, query := range []string{"", "&popover=1"} {
		wantTexts(t, o.get(eventURL("a.ics", "")+query), []string{`"partly">booked, except`, "<li>Tue 1 Jun 2027</li>"}, `"good">booked`)
	}
}

func TestFormNamesFreeRoomsBesidesTheSimilarOnes(t *testing.T) {
	o := newOffice(t)
	o.deps.Alike = func(string) []Somebody { return nil }
	o.deps.Everybody = func() []Somebody {
		return []Somebody{{Name: "Big room", Address: "big@x", Room: true}, {Name: "Small room", Address: "small@x", Room: true}}
	}
	const formURL = Path + "/event?day=2027-01-11&from=09:00&guest=big@x"
	wantTexts(t, o.get(formURL), []string{`Small room <small>availability unknown`}, `class="good">available`)

	withoutHorizon := o.deps.Times
	o.deps.Times = func(address string, span freebusy.Interval) Times {
		return Times{Busy: withoutHorizon(address, span).Busy, Until: span.End}
	}
	wantTexts(t, o.get(formURL), []string{`Small room <small class="good">available`}, `Big room <small class="good">`)
}
