package processes

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// meetingInThunderbird describes the organizer, the location and a guest's role as Thunderbird has them.
const meetingInThunderbird = `(async (title, guest) => {
	const { cal } = ChromeUtils.importESModule("resource:///modules/calendar/calUtils.sys.mjs");
	const list = cal.manager.getCalendars().find(c => c.name == "Calendar");
	list.refresh();
	const all = await list.getItemsAsArray(Ci.calICalendar.ITEM_FILTER_TYPE_EVENT | Ci.calICalendar.ITEM_FILTER_COMPLETED_ALL, 0, null, null);
	return all.filter(e => e.title == title).map(e => [
		e.organizer.id, e.organizer.getProperty("SENT-BY"), e.getProperty("LOCATION"), e.getAttendeeById("mailto:" + guest)?.role,
	].join("|")).join();
})(...arguments)`

// delegation is the story of a delegate who manages a calendar at another office. The guest uses Thunderbird, and is a second
// delegate for one invitation. PICTURES=directory saves screenshots.
type delegation struct {
	series                 roomSeries // has the mesh, a room and a week
	owner, delegate, guest demo.User
}

func (x delegation) name(u demo.User) string {
	m := x.series.mesh
	all, err := api.Users.Call(m.tb.Context(), m.API(u.Home))
	for _, user := range all {
		if user.Address == u.Address {
			return user.Name
		}
	}
	m.tb.Fatalf("no user %s: %v", u.Address, err)
	return ""
}

// atBothWidths calls do, which must open a page, for a desktop and for a phone. It takes a screenshot after each.
func (delegation) atBothWidths(b *browsertest.Browser, name string, do func(isPhone bool)) {
	for _, width := range []string{"1280", "390"} {
		if width == "390" {
			b.Phone()
		}
		do(width == "390")
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, name+"-"+width+".png"))
			b.Dark(true)
			b.Screenshot(filepath.Join(dir, name+"-"+width+"-dark.png"))
			b.Dark(false)
		}
		b.Open("about:blank") // so that no page reacts to the new viewport during the next navigation
	}
	b.Desktop()
}

// answerInBrowser has the owner choose the delegate, who then answers an invitation for the owner.
func (x delegation) answerInBrowser(t *testing.T, b *browsertest.Browser) {
	m, tuesday := x.series.mesh, x.series.start.AddDate(0, 0, 1)
	sharingPage := x.series.signIn(b, x.owner) + "/calendar/readers"
	b.Open(sharingPage)
	b.Fill(".readers [list=people]", x.delegate.Address+"\tCan edit")
	b.ClickText(".readers button", "Share calendar")
	b.WaitVisible("[name=copies]")
	x.atBothWidths(b, "sharing", func(isPhone bool) {
		if b.Open(sharingPage); isPhone {
			b.Click("[name=copies][value=no]")
		}
		b.Click("[name=copies][value=yes]")
		b.WaitText(".readers", "Gets your invitations")
	})
	owner := m.visitor(t, x.owner.Home)
	owner.logIn(x.owner)
	shareWithGuest := func(field, value string) {
		form := url.Values{"in": {"calendar"}, "who": {x.guest.Address}, field: {value}}
		owner.ask("POST", "/calendar/readers", "application/x-www-form-urlencoded", strings.NewReader(form.Encode()))
	}
	shareWithGuest("may", "write")
	shareWithGuest("copies", "yes")
	organizer := m.User("hq", 1)
	put := func(u demo.User, uid, data string) {
		if code, text := m.dav(u, u.Home, "PUT", "calendar/"+uid+".ics", data); code != 201 {
			t.Fatal(code, text)
		}
	}
	put(x.owner, "sales", meeting("sales", tuesday.Add(30*time.Minute), x.owner.Address))
	put(organizer, "budget", meeting("budget", tuesday, organizer.Address, x.owner.Address, x.series.room.Address))
	m.WaitFor("the owner is invited", 20*time.Second, func() bool { return strings.Contains(m.events(x.owner), "Planning budget") })
	shareWithGuest("may", "")

	base := x.series.signIn(b, x.delegate)
	x.atBothWidths(b, "copy", func(isPhone bool) {
		answer, want := "maybe", "TENTATIVE 2.0"
		if isPhone {
			answer, want = "yes", "ACCEPTED 2.0"
		}
		b.Open(base + "/webmail")
		b.ClickText(".row > a", "Planning budget")
		b.WaitText(".invitation", "Respond on behalf of "+x.name(x.owner))
		b.WaitText(".invitation", "Conflicts with: Planning sales")
		b.Click(".invitation [value=" + answer + "]")
		b.WaitVisible(".invitation [value=" + answer + "][aria-pressed=true]")
		b.WaitText(".invitation", "sent by "+x.name(x.delegate))
		m.WaitFor("the organizer has the response", 20*time.Second, func() bool {
			_, data := m.dav(organizer, organizer.Home, "GET", "calendar/budget.ics", "")
			return answerOf(data, x.owner.Address) == want
		})
	})
	if strings.Contains(m.events(x.delegate), "Planning budget") {
		t.Error("the delegate's own calendar has the meeting")
	}
}

// invite has the delegate create a meeting with a room and an optional guest in the owner's calendar.
func (x delegation) invite(t *testing.T, b *browsertest.Browser) {
	m, day := x.series.mesh, x.series.start.AddDate(0, 0, 2).Format(time.DateOnly)
	b.Open(x.series.signIn(b, x.delegate) + "/calendar/event?day=" + day + "&from=10")
	b.Fill("[name=title]", "Board meeting")
	b.Click("select[name=in]")
	b.Type(x.name(x.owner) + "\n")
	b.Fill("#guests [data-more]", x.guest.Address+"\n")
	b.Click(`#guests [name=optional][value="` + x.guest.Address + `"]`)
	b.Click(`#guests [value="` + x.series.room.Address + `"]`)
	b.Click("[value=save]")
	m.WaitFor("the guest is invited", 20*time.Second, func() bool { return strings.Contains(m.events(x.guest), "Board meeting") })

	base := x.series.signIn(b, x.guest)
	x.atBothWidths(b, "on-behalf", func(bool) {
		b.Open(base + "/webmail")
		b.ClickText(".row > a", "Board meeting")
		b.WaitText(".invitation", "Sent by "+x.name(x.delegate)+" on behalf of "+x.name(x.owner))
		b.WaitText(".invitation", "Attendance is optional.")
	})
}

// checkInThunderbird reads the delegate's meeting, and the copy of the owner's invitation, as the guest.
func (x delegation) checkInThunderbird(d *desk) {
	d.t.Helper()
	keepPicture := func(name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			time.Sleep(time.Second) // for the screen to be drawn
			if err := os.Rename(d.picture(), filepath.Join(dir, name)); err != nil {
				d.t.Error(err)
			}
		}
	}
	want := "mailto:" + x.owner.Address + "|mailto:" + x.delegate.Address + "|" + x.series.room.Name + "|OPT-PARTICIPANT"
	d.until("Thunderbird has "+want, func() bool {
		got := ask[string](d, meetingInThunderbird, "Board meeting", x.guest.Address)
		d.t.Log(got)
		return got == want
	})
	d.chooses(message, "Invitation: Board meeting")
	d.reads(x.name(x.owner) + " has invited you to Board meeting") // Thunderbird's summary replaces our text, and omits SENT-BY
	keepPicture("thunderbird-invitation.png")

	d.chooses(message, "Invitation: Planning budget")
	d.until("the copy is shown without a way to accept it", func() bool {
		screen := ask[string](d, "text()") // of a text with links, it has only the links, such as the organizer's address
		return strings.Contains(screen, "| "+d.User("hq", 1).Address+" |") && !strings.Contains(screen, "| Accept |")
	})
	keepPicture("thunderbird-copy.png")
}
