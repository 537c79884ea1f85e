package processes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// occurrencesInThunderbird describes each occurrence of an event as Thunderbird has it: its time in
// Prague, its location, and the responses of the given attendees.
const occurrencesInThunderbird = `(async (title, from, to, addresses) => {
	const { cal } = ChromeUtils.importESModule("resource:///modules/calendar/calUtils.sys.mjs");
	const list = cal.manager.getCalendars().find(c => c.name == "Calendar");
	if (!list) return [];
	list.refresh();
	const kinds = Ci.calICalendar.ITEM_FILTER_TYPE_EVENT | Ci.calICalendar.ITEM_FILTER_CLASS_OCCURRENCES;
	const prague = cal.timezoneService.getTimezone("Europe/Prague");
	const all = await list.getItemsAsArray(kinds, 0, cal.createDateTime(from), cal.createDateTime(to));
	return all.filter(e => e.title == title).map(e => [
		e.startDate.getInTimezone(prague).icalString,
		e.getProperty("LOCATION") ?? "",
		...addresses.map(a => e.getAttendeeById("mailto:" + a)?.participationStatus),
	].join("|")).sort();
})(...arguments)`

// roomSeries is a Monday-and-Thursday series without an end, whose room is taken on its second Thursday.
type roomSeries struct {
	mesh         *Mesh
	title        string
	start, taken time.Time // in Prague
	room         demo.Room
}

// newRoomSeries chooses the Monday after next, which is in the future in every time zone. Another
// user books the room on the date that is to be taken. It returns when every office knows that booking.
func newRoomSeries(t *testing.T, m *Mesh, title string, hour int) roomSeries {
	t.Helper()
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().In(prague)
	start := time.Date(now.Year(), now.Month(), now.Day()+14-(int(now.Weekday())+6)%7, hour, 0, 0, 0, prague)
	s := roomSeries{mesh: m, title: title, start: start, taken: start.AddDate(0, 0, 10), room: m.State().Rooms[0]}
	other, uid := m.User("hq", 1), fmt.Sprint("taken-", hour)
	booking := meeting(uid, s.taken, other.Address, s.room.Address)
	if code, text := m.dav(other, other.Home, "PUT", "calendar/"+uid+".ics", booking); code != 201 {
		t.Fatal(code, text)
	}
	for _, n := range m.State().Nodes {
		m.WaitFor(n.Name+" knows that the room is taken", 20*time.Second, func() bool {
			f, err := api.FreeBusy.Call(t.Context(), api.NewSocketClient(n.ControlSocket),
				apitypes.FreeBusyRequest{Address: s.room.Address, From: s.taken, To: s.taken.Add(time.Hour)})
			return err == nil && len(f.Busy) > 0
		})
	}
	return s
}

// selector matches the series' event on a day of the week view.
func (s roomSeries) selector(day time.Time) string {
	return fmt.Sprintf(`.hours[data-day="%s"] .event[title$="%s"]`, day.Format(time.DateOnly), s.title)
}

// signIn signs a user in at their home office, and returns its base URL.
func (s roomSeries) signIn(b *browsertest.Browser, u demo.User) string {
	n := s.mesh.Node(u.Home)
	base := fmt.Sprintf("https://%s:%d", n.Address, n.Ports.HTTPS)
	b.Open(base + "/me/login?next=/calendar")
	b.Fill("[name=name]", u.Address)
	b.Fill("[name=password]", u.Password+"\n")
	b.WaitVisible(".days")
	return base
}

// planInBrowser has the organizer create the series, and checks what the form, the grid, the popover
// and the room's message say about the taken date.
func (s roomSeries) planInBrowser(t *testing.T, b *browsertest.Browser, organizer demo.User, guests ...demo.User) {
	base, takenDay := s.signIn(b, organizer), s.taken.Format("2 January")
	b.Open(base + "/calendar?day=" + s.start.Format(time.DateOnly))
	b.Click(fmt.Sprintf(`.free[href*="day=%s&from=%d"]`, s.start.Format(time.DateOnly), s.start.Hour()))
	b.Fill("[name=title]", s.title)
	b.Click("[name=repeats]")
	b.Type("Custom\n")
	b.Click(`[name=repeat-weekdays][value="4"] + span`)
	b.WaitText(".repeat-summary", "Weekly on Monday and Thursday")
	b.WaitText("#guests details", s.room.Name+" unavailable on "+takenDay)
	for _, guest := range guests {
		b.Fill("#guests [data-more]", guest.Address+"\n")
		b.WaitVisible(`#guests [value="` + guest.Address + `"]:checked`)
	}
	b.Click(`#guests [value="` + s.room.Address + `"]`)
	b.WaitText(".noroom", s.room.Name+" is taken on "+takenDay+"; the other dates will be booked.")
	b.Click("[value=save]")
	b.WaitText(".did", s.room.Name+": booked, except on "+takenDay+".")

	monday := s.taken.AddDate(0, 0, -3)
	b.Click("[rel=next]")
	if text := b.WaitText(s.selector(s.taken), "Room declined"); strings.Contains(text, s.room.Name) {
		t.Errorf("the taken date names the room: %s", text)
	}
	if text := b.WaitText(s.selector(monday), s.room.Name); strings.Contains(text, "declined") {
		t.Errorf("a booked date has a warning: %s", text)
	}
	b.Click(s.selector(s.taken))
	b.WaitText(".popover .banner", s.room.Name+" is not booked for this date.")
	b.WaitText(".popover .banner a", "Change room or time")
	b.Click(".popover [data-close]")
	b.WaitGone(".popover")
	b.Click(s.selector(monday))
	for _, want := range []string{"Weekly on Monday and Thursday", "booked, except on " + takenDay, "0 of 2 accepted"} {
		b.WaitText(".popover", want)
	}
	b.WaitGone(".popover .banner")

	b.Open(base + "/webmail")
	b.ClickText(".row > a", s.room.Name+" is unavailable on "+s.taken.Format("2 January 2006")+": "+s.title)
	b.WaitText("#read", "Not booked: "+s.taken.Format("Monday, 2 January 2006"))
	b.WaitText("#read", "Available alternatives:")
}

// waitForRoom waits until a user's copy of the series has the room's refusal of the taken date.
func (s roomSeries) waitForRoom(u demo.User) {
	s.mesh.WaitFor(u.Address+" has the room's response to "+s.title, 20*time.Second, func() bool {
		return slices.ContainsFunc(strings.Split(s.mesh.events(u), "BEGIN:VEVENT"), func(e string) bool {
			return strings.Contains(e, "SUMMARY:"+s.title) && strings.Contains(e, "PARTSTAT=DECLINED")
		})
	})
}

// acceptInBrowser has a guest accept the whole series in the popover.
func (s roomSeries) acceptInBrowser(b *browsertest.Browser, guest demo.User) {
	s.waitForRoom(guest)
	b.Open(s.signIn(b, guest) + "/calendar?day=" + s.taken.Format(time.DateOnly))
	b.Click(s.selector(s.taken.AddDate(0, 0, -3)) + ".open")
	b.WaitText(".popover", "Weekly on Monday and Thursday")
	b.WaitVisible(".popover [name=scope][value=all]:checked")
	b.Click(".popover [value=yes]")
	b.Click(s.selector(s.taken) + ":not(.open)")
	b.WaitVisible(".popover [value=yes][aria-pressed=true]")
	b.WaitText(".popover .banner", s.room.Name+" is not booked for this date.")
}

// checkInThunderbird waits until Thunderbird shows the first three weeks and a week of the second year,
// with the room on all dates but the taken one, and the guests' responses on every date.
func (s roomSeries) checkInThunderbird(d *desk, responses map[string]string) {
	d.t.Helper()
	addresses, guests := []string{s.room.Address}, ""
	for address, response := range responses {
		addresses, guests = append(addresses, address), guests+"|"+response
	}
	for _, days := range [][]int{{0, 3, 7, 10, 14, 17}, {60 * 7, 60*7 + 3}} {
		var want, shown []string
		for _, n := range days {
			date, room := s.start.AddDate(0, 0, n), "|"+s.room.Name+"|ACCEPTED"
			if date.Equal(s.taken) {
				room = "||DECLINED"
			}
			want = append(want, date.Format("20060102T150405")+room+guests)
		}
		from := s.start.AddDate(0, 0, days[0]-1).UTC().Format("20060102T150405Z")
		to := s.start.AddDate(0, 0, days[len(days)-1]+3).UTC().Format("20060102T150405Z")
		d.until(fmt.Sprintf("Thunderbird shows %s as %q", s.title, want), func() bool {
			if got := ask[[]string](d, occurrencesInThunderbird, s.title, from, to, addresses); !slices.Equal(got, shown) {
				shown = got
				d.t.Logf("%q", shown)
			}
			return slices.Equal(shown, want)
		})
	}
}

// inviteByCalDAV has the organizer create the series with a calendar client.
func (s roomSeries) inviteByCalDAV(t *testing.T, organizer, guest demo.User) {
	t.Helper()
	data := strings.NewReplacer("Planning series", s.title, "DTSTART:"+s.start.UTC().Format("20060102T150405Z"),
		"DTSTART;TZID=Europe/Prague:"+s.start.Format("20060102T150405")+"\r\nRRULE:FREQ=WEEKLY;BYDAY=MO,TH",
	).Replace(meeting("series", s.start, organizer.Address, guest.Address, s.room.Address))
	if code, text := s.mesh.dav(organizer, organizer.Home, "PUT", "calendar/series.ics", data); code != 201 {
		t.Fatal(code, text)
	}
	s.waitForRoom(guest)
}

// acceptInThunderbird has the guest accept the invitation of inviteByCalDAV, and waits until the
// organizer has the response for the series and for the taken date.
func (s roomSeries) acceptInThunderbird(d *desk, organizer, guest demo.User) {
	d.t.Helper()
	d.accepts("Invitation: "+s.title, "Accept all")
	s.mesh.WaitFor("the organizer has Thunderbird's response", 20*time.Second, func() bool {
		_, data := s.mesh.dav(organizer, organizer.Home, "GET", "calendar/series.ics", "")
		events := strings.Split(data, "BEGIN:VEVENT")[1:]
		return len(events) == 2 && answerOf(events[0], guest.Address) == "ACCEPTED 2.0" &&
			answerOf(events[1], guest.Address) == "ACCEPTED 2.0"
	})
}
