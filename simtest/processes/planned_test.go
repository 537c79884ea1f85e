package processes

import (
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/simtest/need"
)

// datesInThunderbird lists the occurrences of the events with the given titles as Thunderbird has
// them, in Prague time.
const datesInThunderbird = `(async (from, to, titles) => {
	const { cal } = ChromeUtils.importESModule("resource:///modules/calendar/calUtils.sys.mjs");
	const list = cal.manager.getCalendars().find(c => c.name == "Calendar");
	if (!list) return "no calendar among " + cal.manager.getCalendars().map(c => c.name);
	list.refresh();
	const kinds = Ci.calICalendar.ITEM_FILTER_TYPE_EVENT | Ci.calICalendar.ITEM_FILTER_CLASS_OCCURRENCES;
	const prague = cal.timezoneService.getTimezone("Europe/Prague");
	const all = await list.getItemsAsArray(kinds, 0, cal.createDateTime(from), cal.createDateTime(to));
	return all.filter(e => titles.includes(e.title))
		.map(e => e.startDate.getInTimezone(prague).icalString.slice(4, 13) + " " + e.title).sort().join(", ");
})(...arguments)`

// hasAlert reports whether a page shows an error. The content of a template element is not shown.
func hasAlert(page string) bool {
	return strings.Contains(regexp.MustCompile(`(?s)<template.*?</template>`).ReplaceAllString(page, ""), `role="alert"`)
}

// TestPartThunderbirdShowsWhatTheBrowserPlanned reads back a series that was split after one date had
// moved, a weekly call in New York time while only New York has daylight saving time, and a series
// with guests at two offices whose room is taken on one date. Thunderbird also accepts such a series,
// and reads a meeting that a delegate has sent.
func TestPartThunderbirdShowsWhatTheBrowserPlanned(t *testing.T) {
	t.Parallel()
	need.Programs(t, "thunderbird", "Xvfb", "ip", "nft", "unshare")
	if !namespaced(t) {
		return
	}
	m := up(t, []string{"hq", "plzen"})
	// The forms and the room's message use the company's time zone, and the expected dates are in Prague.
	m.typed("hq", "", "settings", "set", "--time-zone", "Europe/Prague")
	u, colleague := m.User("plzen", 0), m.User("hq", 0)
	browser := m.visitor(t, "plzen")
	browser.logIn(u)
	hidden := regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)
	// save opens the form at an address, changes fields, and saves it.
	save := func(at string, fields map[string]string) {
		t.Helper()
		f := url.Values{}
		page := browser.ask("GET", at, "", nil)
		_, form, _ := strings.Cut(page, `id="event"`)
		for _, x := range hidden.FindAllStringSubmatch(form, -1) {
			f.Set(x[1], html.UnescapeString(x[2]))
		}
		for _, name := range []string{"title", "day", "last", "from", "to", "ends"} {
			if x := regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(form); x != nil {
				f.Set(name, html.UnescapeString(x[1]))
			}
		}
		if strings.Contains(form, `value="week" selected`) {
			f.Set("repeats", "week")
		}
		if !f.Has("in") {
			f.Set("in", "calendar")
		}
		f.Set("do", "save")
		for k, v := range fields {
			f.Set(k, v)
		}
		if f.Get("ends") != "" {
			f.Set("repeat-end", "date")
		}
		page = browser.ask("POST", "/calendar/event", "application/x-www-form-urlencoded", strings.NewReader(f.Encode()))
		if hasAlert(page) {
			t.Fatalf("%v: %s", f, page)
		}
	}
	// event returns the address of an event in the week of a day.
	event := func(title, day string) string {
		t.Helper()
		for _, a := range strings.Split(browser.ask("GET", "/calendar?day="+day, "", nil), "<a ")[1:] {
			if a, _, _ = strings.Cut(a, "</a>"); strings.Contains(a, title) && strings.Contains(a, "/calendar/event?") {
				return html.UnescapeString(regexp.MustCompile(`href="([^"]*)"`).FindStringSubmatch(a)[1])
			}
		}
		t.Fatalf("no %s in the week of %s", title, day)
		return ""
	}
	on := func(day, from, to string) map[string]string {
		return map[string]string{"day": day, "last": day, "from": from, "to": to}
	}
	with := func(f map[string]string, more ...string) map[string]string {
		for i := 0; i < len(more); i += 2 {
			f[more[i]] = more[i+1]
		}
		return f
	}
	save("/calendar/event?day=2021-03-01", with(on("2021-03-01", "09:00", "09:30"), "title", "Weekly", "repeats", "week",
		"ends", "2021-04-05", "guest", colleague.Address, "zone", "Europe/Prague"))
	save("/calendar/event?day=2021-03-17", with(on("2021-03-17", "15:00", "16:00"), "title", "Call", "repeats", "week",
		"ends", "2021-04-05", "zone", "New York"))
	save(event("Weekly", "2021-03-15"), map[string]string{"scope": "one", "day": "2021-03-16", "last": "2021-03-16"})
	save(event("Weekly", "2021-03-22"), map[string]string{"scope": "later", "from": "10:00", "to": "10:30", "zone": "Europe/Prague"})

	standup, review, neighbor := newRoomSeries(t, m, "Stand-up", 13), newRoomSeries(t, m, "Review", 15), m.User("plzen", 1)
	b := browsertest.Start(t)
	standup.planInBrowser(t, b, u, colleague, neighbor)
	standup.acceptInBrowser(b, colleague)
	assistant := delegation{series: standup, owner: colleague, delegate: neighbor, guest: u}
	assistant.answerInBrowser(t, b)
	assistant.invite(t, b)
	b.Open("about:blank") // newDesk changes the network
	review.inviteByCalDAV(t, colleague, u)

	d := newDesk(t, m)
	d.setsUp(u)
	const want = "0308T0900 Weekly, 0316T0900 Weekly, 0317T2000 Call, 0322T1000 Weekly, 0324T2000 Call, 0329T1000 Weekly, 0331T2100 Call"
	d.until("Thunderbird shows "+want, func() bool {
		got := ask[string](d, datesInThunderbird, "20210302T000000Z", "20210402T000000Z", []string{"Weekly", "Call"})
		t.Log(got)
		return got == want
	})
	standup.checkInThunderbird(d, map[string]string{colleague.Address: "ACCEPTED", neighbor.Address: "NEEDS-ACTION"})
	review.checkInThunderbird(d, map[string]string{u.Address: "NEEDS-ACTION"})
	review.acceptInThunderbird(d, colleague, u)
	review.checkInThunderbird(d, map[string]string{u.Address: "ACCEPTED"})
	assistant.checkInThunderbird(d)
}
