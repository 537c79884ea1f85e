package processes

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// TestPartAssistantNegotiatesATime has a delegate at another office decline, accept and make proposals for a calendar's owner.
func TestPartAssistantNegotiatesATime(t *testing.T) {
	t.Parallel()
	m := up(t, []string{"hq", "plzen"})
	x := delegation{series: newRoomSeries(t, m, "", 10), owner: m.User("hq", 0), guest: m.User("hq", 1), delegate: m.User("plzen", 0)}
	start := x.series.start

	owner := m.visitor(t, "hq")
	owner.logIn(x.owner)
	for _, setting := range []string{"may=write", "copies=yes"} {
		form := url.Values{"in": {"calendar"}, "who": {x.delegate.Address}}.Encode() + "&" + setting
		owner.ask("POST", "/calendar/readers", "application/x-www-form-urlencoded", strings.NewReader(form))
	}
	invite := func(uid string, at time.Time, organizer, guest demo.User) {
		data := meeting(uid, at, organizer.Address, guest.Address)
		if code, text := m.dav(organizer, organizer.Home, "PUT", "calendar/"+uid+".ics", data); code != 201 {
			t.Fatal(code, text)
		}
	}

	b := browsertest.Start(t)
	var base string
	openMessage := func(user demo.User, subject string) {
		base = x.series.signIn(b, user)
		b.Open(base + "/webmail")
		b.ClickText(".row > a", subject)
	}
	openEvent := func(title string) {
		b.Open(base + "/calendar?day=" + start.Format(time.DateOnly))
		b.ClickText("a.event", title)
	}
	propose := func(from string) {
		b.ClickText(".invitation a", "Propose a new time")
		b.Fill("[name=from]", from+"\t")
		b.Fill("[name=comment]", "After lunch")
		b.Click("button[value=propose]")
		b.WaitText(".did", "Proposal sent.")
	}

	invite("budget", start, x.owner, x.guest)
	openMessage(x.guest, "Invitation: Planning budget")
	propose("14:00")

	x.atBothWidths(b, "proposal-copy", func(isPhone bool) {
		openMessage(x.delegate, "New time proposed: Planning budget")
		b.WaitText(".invitation", "New time proposed by "+x.name(x.guest))
		if isPhone {
			b.ClickText(".invitation button", "Keep the current time")
			b.WaitText(".invitation", "This proposal was declined.")
		}
	})

	openMessage(x.guest, "Proposal declined: Planning budget")
	propose("15:00")
	openEvent("Planning budget")
	b.WaitText(".proposed-time", "15:00")

	openMessage(x.delegate, "New time proposed: Planning budget")
	b.WaitText(".invitation", "15:00")
	b.ClickText(".invitation button", "Accept new time")
	b.WaitText(".did", "Saved.")
	openMessage(x.guest, "Updated: Planning budget")
	b.WaitText(".invitation", "15:00")

	// Now the owner is the guest, and the organizer decides on the event.
	invite("review", start, x.guest, x.owner)
	openMessage(x.delegate, "Invitation: Planning review")
	propose("16:00")

	openMessage(x.guest, "New time proposed: Planning review")
	x.atBothWidths(b, "proposal-event", func(bool) {
		openEvent("Planning review")
		b.WaitText(".proposed-time", "New time proposed by "+x.name(x.owner))
	})
	openEvent("Planning review")
	b.ClickText(".proposed-time button", "Keep the current time")
	b.WaitText(".did", "Proposal declined")

	openMessage(x.delegate, "Proposal declined: Planning review")
	b.WaitVisible(".invitation a.btn")
	form := browsertest.Eval[string](b, `document.querySelector(".invitation a.btn").href`)
	propose("17:00")
	b.Open(strings.TrimSuffix(form, "&propose"))
	b.WaitText(".proposed-time", "17:00")

	base = x.series.signIn(b, x.guest)
	page := base + "/calendar/event?in=calendar&name=review.ics"
	x.atBothWidths(b, "proposal-page", func(bool) { b.Open(page) })
	b.Open(page)
	b.ClickText(".proposed-time button", "Accept new time")
	b.WaitText(".did", "Saved.")
	openEvent("Planning review")
	b.WaitText(".popover", "17:00")
	b.WaitGone(".proposed-time")
}
