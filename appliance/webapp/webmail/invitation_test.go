package webmail

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

func at(day, hour, minute int) time.Time {
	return time.Date(2027, 1, day, hour, minute, 0, 0, time.UTC)
}

func TestMeetingTimeAndRecurrenceAreFormatted(t *testing.T) {
	home := time.FixedZone("", 3600)
	v := &request{Lang: i18n.All[0], Now: at(4, 9, 0).In(home)}
	span := func(from, to time.Time) freebusy.Interval { return freebusy.Interval{Start: from, End: to} }
	for want, m := range map[string]schedule.Meeting{
		"Tuesday, 12 January, 10:00 – 11:00":                        {Interval: span(at(12, 9, 0), at(12, 10, 0))},
		"Tuesday, 12 January, 23:30 – Wednesday, 13 January, 00:30": {Interval: span(at(12, 22, 30), at(12, 23, 30))},
		"Tuesday, 12 January": {AllDay: true, Interval: span(at(11, 23, 0).In(home),
			at(12, 23, 0).In(home))},
		"Tuesday, 12 January – Thursday, 14 January": {AllDay: true, Interval: span(at(11, 23, 0).In(home),
			at(14, 23, 0).In(home))},
		"": {},
	} {
		if got := formatMeetingTime(v, &m); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	for rule, want := range map[string]string{
		"FREQ=WEEKLY;BYDAY=MO": "every week", "FREQ=WEEKLY;INTERVAL=2;BYDAY=SU,MO,WE;COUNT=4": "every 2 weeks: Mon, Wed, Sun, 4 times",
		"FREQ=DAILY;UNTIL=20270601T235959Z": "every day, until 2 June 2027", "freq=monthly;byday=-1fr": "every month", "FREQ=HOURLY": "", "": "",
	} {
		if got := formatRecurrence(v, &schedule.Meeting{Rule: rule}); got != want {
			t.Errorf("%s: %q, want %q", rule, got, want)
		}
	}
}

// The webmail shows the same times as the calendar.
func TestMeetingTimesUseBrowserTimeZone(t *testing.T) {
	home, _ := time.LoadLocation("Europe/Prague")
	at := time.Date(2027, 1, 12, 8, 30, 0, 0, time.UTC)
	meeting := schedule.Meeting{Method: "REQUEST", Interval: freebusy.Interval{Start: at, End: at.Add(time.Hour)}}
	day := time.Date(2027, 1, 13, 0, 0, 0, 0, home)
	s, err := newWithFakes(fakes{Zone: func() *time.Location { return home }, Now: func() time.Time { return at.AddDate(0, 0, -1) },
		Mail:      func(context.Context, portal.User) (access.Mail, error) { return calendarMailbox{}, nil },
		Colleague: func(string) (name, office string, ok bool) { return },
		Meeting:   func(portal.User, []byte) (*schedule.Meeting, error) { return &meeting, nil }})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ browser, list, card string }{
		{"", "Invitation · Tue 12 Jan, 09:30", "Tuesday, 12 January, 09:30 – 10:30"},
		{"America%2FNew_York", "Invitation · Tue 12 Jan, 03:30", "Tuesday, 12 January, 03:30 – 04:30"},
		{"Nowhere", "Invitation · Tue 12 Jan, 09:30", "Tuesday, 12 January, 09:30 – 10:30"},
	} {
		r := httptest.NewRequest("GET", "/webmail", nil)
		r.AddCookie(&http.Cookie{Name: "posthouse-zone", Value: c.browser})
		s.serve(func(v *request) error {
			m := &access.Message{Body: &access.Part{Type: "text/calendar", Number: "1"}}
			if got := s.short(v, m); got != c.list {
				t.Errorf("browser in %q: the list says %q, want %q", c.browser, got, c.list)
			}
			if got := formatMeetingTime(v, &meeting); got != c.card {
				t.Errorf("browser in %q: the card says %q, want %q", c.browser, got, c.card)
			}
			// A day is the same one everywhere.
			allDay := &schedule.Meeting{AllDay: true, Interval: freebusy.Interval{Start: day, End: day.AddDate(0, 0, 1)}}
			if got := formatMeetingTime(v, allDay); got != "Wednesday, 13 January" {
				t.Errorf("browser in %q: a whole day is %q", c.browser, got)
			}
			return nil
		})(httptest.NewRecorder(), r, portal.User{})
	}
}

func TestUpdatedMeetingShowsChanges(t *testing.T) {
	span := func(day int) freebusy.Interval { return freebusy.Interval{Start: at(day, 9, 0), End: at(day, 10, 0)} }
	m := schedule.Meeting{Method: "REQUEST", Update: true, Interval: span(12), Was: &schedule.Meeting{Interval: span(11)},
		Rule: "FREQ=WEEKLY;UNTIL=20270118T085959Z", Last: at(12, 9, 0)}
	s, err := newWithFakes(fakes{Meeting: func(portal.User, []byte) (*schedule.Meeting, error) { return &m, nil },
		Colleague: func(string) (name, office string, ok bool) { return }, OurHost: func(string) bool { return false },
		OurAddress: func(string) bool { return false },
		Named:      func(string) bool { return false }})
	if err != nil {
		t.Fatal(err)
	}
	update := access.Message{Body: &access.Part{Type: "text/calendar", Number: "1"}}
	v := &request{Request: httptest.NewRequest("GET", "/webmail", nil), Mail: calendarMailbox{m: update}, Lang: i18n.All[0], Now: at(4, 9, 0)}
	if got := s.short(v, &update); got != "Updated · Tue 12 Jan, 09:00" {
		t.Errorf("the list says %q", got)
	}
	var page bytes.Buffer
	if err := s.pages.Execute(&page, v.Lang, "invitation", s.invitation(v, &update, &message{})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Tuesday, 12 January, 09:00 – 10:00", "Previously: Monday, 11 January, 09:00 – 10:00",
		"until 12 January 2027"} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("%q is missing in %s", want, &page)
		}
	}
}

func TestMessageAboutAnAbsentDateLinksToItsDay(t *testing.T) {
	m := schedule.Meeting{Method: "REQUEST", IsAbsent: true, Interval: freebusy.Interval{Start: at(12, 23, 30), End: at(13, 0, 30)}}
	s, err := newWithFakes(fakes{Colleague: func(string) (name, office string, ok bool) { return }})
	if err != nil {
		t.Fatal(err)
	}
	v := &request{Lang: i18n.All[0], Now: at(4, 9, 0).In(time.FixedZone("", 3600))}

	var page bytes.Buffer
	if err := s.pages.Execute(&page, v.Lang, "invitation", s.newCard(v, &access.Message{}, &m, "")); err != nil {
		t.Fatal(err)
	}
	if want := `href="/calendar?day=2027-01-13&amp;view=day"`; !strings.Contains(page.String(), want) {
		t.Errorf("%q is missing in %s", want, &page)
	}
}

func TestDayViewLayout(t *testing.T) {
	busy := []freebusy.Busy{
		{Interval: freebusy.Interval{Start: at(12, 6, 0), End: at(12, 7, 0)}, Title: "Train"},
		{Interval: freebusy.Interval{Start: at(12, 9, 0), End: at(12, 9, 30)}, Title: "Stand-up"},
		{Interval: freebusy.Interval{Start: at(12, 10, 30), End: at(12, 11, 0)}, Title: "Call"},
	}
	d := layOutDay(i18n.All[0],
		&schedule.Meeting{Title: "Planning", Interval: freebusy.Interval{Start: at(12, 10, 0), End: at(12, 11, 0)}}, busy, time.UTC)
	if want := "09:00 Stand-up, 10:00 Planning, 10:30 Call"; d.Words != want || len(d.Hours) != 5 || d.Hours[0].Text != "09:00" {
		t.Errorf("%s, want %s; hours %v", d.Words, want, d.Hours)
	}
	a, b, c := d.Entries[0], d.Entries[1], d.Entries[2]
	if a.W != 144 || b.W != 71 || c.W != 71 || b.X != a.X || c.X <= b.X+b.W || !b.This || c.This {
		t.Errorf("%+v", d.Entries)
	}
	// One without length at midnight, and one that ends on another day.
	for _, m := range []freebusy.Interval{{Start: at(12, 0, 0), End: at(12, 0, 0)}, {Start: at(12, 23, 30), End: at(20, 1, 0)}} {
		d := layOutDay(i18n.All[0], &schedule.Meeting{Interval: m}, nil, time.UTC)
		if len(d.Entries) != 1 || !d.Entries[0].This || len(d.Hours) == 0 || d.Entries[0].Y+d.Entries[0].H > d.Height {
			t.Errorf("%v: %+v", m, d)
		}
	}
}

// calendarMailbox holds one message with a calendar part.
type calendarMailbox struct {
	access.Mail
	m access.Message
}

func (b calendarMailbox) Message(context.Context, access.ID) (*access.Message, error) {
	return &b.m, nil
}
func (b calendarMailbox) Text(context.Context, access.ID, string) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("the part")), nil
}

func TestExternalSenderCannotInviteAsColleague(t *testing.T) {
	replies := ""
	s, err := newWithFakes(fakes{
		Colleague:  func(a string) (name, office string, ok bool) { return "", "hq", a == "boss@company.test" },
		Named:      func(string) bool { return false },
		OurHost:    func(h string) bool { return h == "hq.company.test" },
		OurAddress: func(string) bool { return true },
		Meeting: func(portal.User, []byte) (*schedule.Meeting, error) {
			return &schedule.Meeting{Method: "REQUEST", Title: "Raise <you>", Open: true, Answer: "NEEDS-ACTION", AllDay: true,
				Place:     "<Hall> (https://meet.example.net/a?b&c)",
				Organiser: schedule.Guest{Address: "boss@company.test"}, Guests: []schedule.Guest{{Name: "Ida", Answer: "ACCEPTED"}}}, nil
		},
		Reply: func(_ context.Context, _ portal.User, _ []byte, answer, _ string) (string, error) {
			replies += answer + " "
			return "NEEDS-ACTION", nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for with, open := range map[string]bool{"ESMTPS": false, "ESMTPSA": true} {
		replies = ""
		m := access.Message{Body: &access.Part{Type: "text/calendar", Number: "1"},
			Header: []access.Field{{Name: "Received", Value: "from x by hq.company.test with " + with + " id 1"}}}
		m.Envelope.From = []mime.Address{{Mailbox: "boss", Host: "company.test"}}
		v := &request{Request: httptest.NewRequest("GET", "/webmail", nil), Mail: calendarMailbox{m: m}, Lang: i18n.All[0], Now: at(4, 9, 0)}
		var page bytes.Buffer
		if err := s.pages.Execute(&page, v.Lang, "invitation", s.invitation(v, &m, &message{})); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(page.String(), "Raise &lt;you&gt;") || !strings.Contains(page.String(), "Ida: yes") ||
			strings.Contains(page.String(), "<button") != open {
			t.Errorf("%s: %s", with, &page)
		}
		if !strings.Contains(page.String(), `&lt;Hall&gt; (<a href="https://meet.example.net/a?b&amp;c"`) {
			t.Errorf("the location has no link: %s", &page)
		}
		d := &actionResult{}
		err := s.attend(v, d, m.ID, "ACCEPTED")
		if refused := errors.As(err, new(*userError)); refused == open || !open && replies != "" {
			t.Errorf("%s: %v, said %q", with, err, replies)
		}
		if open && (d.undo(t.Context(), nil) != nil || replies != "ACCEPTED NEEDS-ACTION ") {
			t.Errorf("said %q", replies)
		}
	}
}

func TestCardAddsAndRemovesEvents(t *testing.T) {
	for _, test := range []struct {
		meeting       schedule.Meeting
		label, action string // "" if there is no button
	}{
		{schedule.Meeting{Method: "PUBLISH", CanAdd: true}, "Add to my calendar", "addevent"},
		{schedule.Meeting{Method: "REQUEST", CanAdd: true, HasCopy: true}, "Update in my calendar", "addevent"},
		{schedule.Meeting{Method: "CANCEL", Cancelled: true, CanRemove: true}, "Remove from my calendar", "removeevent"},
		{schedule.Meeting{Method: "PUBLISH", HasCopy: true}, "", ""},
	} {
		changes := 0
		test.meeting.AllDay = true
		s, err := newWithFakes(fakes{Colleague: func(string) (name, office string, ok bool) { return },
			Meeting: func(portal.User, []byte) (*schedule.Meeting, error) { return &test.meeting, nil },
			ApplyToCalendar: func(context.Context, portal.User, []byte) (int, func(context.Context) error, error) {
				changes++
				return 1, func(context.Context) error { changes--; return nil }, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		m := access.Message{Body: &access.Part{Type: "text/calendar", Number: "1"}}
		v := &request{Request: httptest.NewRequest("GET", "/webmail", nil), Mail: calendarMailbox{m: m}, Lang: i18n.All[0], Now: at(4, 9, 0)}
		var page bytes.Buffer
		if err := s.pages.Execute(&page, v.Lang, "invitation", s.invitation(v, &m, &message{})); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(page.String(), "<button") != (test.label != "") ||
			test.label != "" && !strings.Contains(page.String(), `value="`+test.action+`">`+test.label+"<") {
			t.Errorf("want the button %q: %s", test.label, &page)
		}
		for _, action := range []string{"addevent", "removeevent"} {
			d := &actionResult{}
			err := s.attend(v, d, m.ID, answers[action].says)
			if isOffered := action == test.action; (err == nil) != isOffered || (changes == 1) != isOffered {
				t.Errorf("%s on the card with %q: %d changes, error %v", action, test.label, changes, err)
			} else if isOffered && (d.undo(t.Context(), nil) != nil || changes != 0) {
				t.Errorf("%s was not undone", action)
			}
		}
	}
}
