package processes

import (
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api/apitest"
	"posthouse/simtest/need"
)

// inThunderbird completes the task with a title as Thunderbird's task list does; for a recurring task, the next open
// date. It returns each task's title with its next open day or "done".
const inThunderbird = `(async title => {
	const window = Services.wm.getMostRecentWindow("mail:3pane");
	const { cal } = ChromeUtils.importESModule("resource:///modules/calendar/calUtils.sys.mjs");
	const list = cal.manager.getCalendars().find(c => c.name == "Tasks");
	if (!list) return "no list among " + cal.manager.getCalendars().map(c => c.name);
	const kinds = Ci.calICalendar.ITEM_FILTER_TYPE_TODO | Ci.calICalendar.ITEM_FILTER_COMPLETED_ALL;
	const open = task => {
		if (!task.recurrenceInfo) return task.isCompleted ? null : task;
		const from = cal.dtz.now();
		from.day -= 1;
		for (let next = task.recurrenceInfo.getNextOccurrence(from); next; next = task.recurrenceInfo.getNextOccurrence(next.entryDate)) {
			if (!next.isCompleted) return next;
		}
		return null;
	};
	const all = () => list.getItemsAsArray(kinds, 0, null, null);
	const task = open((await all()).find(t => t.title == title) ?? { isCompleted: true });
	if (task) {
		const done = task.clone().QueryInterface(Ci.calITodo);
		done.isCompleted = true;
		await window.doTransaction("modify", done, list, task, null);
	}
	list.refresh();
	return (await all()).map(t => t.title + " " + (open(t)?.dueDate?.icalString ?? "done")).sort().join(", ");
})(arguments[0])`

// A user completes tasks alternately in Thunderbird and in the browser.
func TestPartThunderbirdAndTheBrowserHaveTheSameTasks(t *testing.T) {
	t.Parallel()
	need.Programs(t, "thunderbird", "Xvfb", "ip", "nft", "unshare")
	if !namespaced(t) {
		return
	}
	m := up(t, []string{"hq", "plzen"})
	zone, err := time.LoadLocation(apitest.DaytimeZone())
	if err != nil {
		t.Fatal(err)
	}
	m.typed("hq", "", "settings", "set", "--time-zone", zone.String())
	u := m.User("plzen", 0)
	browser := m.visitor(t, "plzen")
	browser.logIn(u)
	const list = "/calendar?view=tasks"
	send := func(f url.Values) {
		t.Helper()
		f.Set("back", list)
		page := browser.ask("POST", "/calendar/task", "application/x-www-form-urlencoded", strings.NewReader(f.Encode()))
		if hasAlert(page) {
			t.Fatalf("%v: %s", f, page)
		}
	}
	hidden := regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)
	// form returns what a browser sends for a task of the list.
	form := func(title string) url.Values {
		t.Helper()
		f := url.Values{}
		for _, li := range strings.Split(browser.ask("GET", list, "", nil), "<li")[1:] {
			if strings.Contains(li, "<b>"+title+"</b>") {
				for _, x := range hidden.FindAllStringSubmatch(li, -1) {
					f.Set(x[1], html.UnescapeString(x[2]))
				}
				return f
			}
		}
		t.Fatalf("the browser has no task %s", title)
		return nil
	}
	today := time.Now().In(zone)
	day := func(n int) string { return today.AddDate(0, 0, n).Format(time.DateOnly) }
	for _, title := range []string{"Call", "Write", "Water"} {
		send(url.Values{"do": {"add"}, "title": {title}, "due": {day(0)}})
	}
	water := form("Water")
	page := browser.ask("GET", "/calendar/task?"+water.Encode(), "", nil)
	for _, x := range hidden.FindAllStringSubmatch(page, -1) {
		water.Set(x[1], html.UnescapeString(x[2]))
	}
	for k, v := range map[string]string{"do": "save", "title": "Water", "due": day(0), "repeats": "day"} {
		water.Set(k, v)
	}
	send(water)

	d := newDesk(t, m, "TZ="+zone.String())
	d.setsUp(u)
	shows := func(tick string, days ...int) {
		t.Helper()
		want := []string{"Call", "Water", "Write"}
		for i, n := range days {
			if want[i] += " done"; n >= 0 {
				want[i] = strings.Replace(want[i], "done", strings.ReplaceAll(day(n), "-", ""), 1)
			}
		}
		d.until("Thunderbird shows "+strings.Join(want, ", "), func() bool {
			got := ask[string](d, inThunderbird, tick)
			t.Log(got)
			tick = ""
			return got == strings.Join(want, ", ")
		})
	}
	shows("", 0, 0, 0)
	shows("Call", -1, 0, 0)
	shows("Water", -1, 1, 0)
	m.WaitFor("the browser has it", 20*time.Second, func() bool {
		page := browser.ask("GET", list, "", nil)
		return !strings.Contains(page, "<b>Call</b>") && strings.Contains(page, "tomorrow")
	})
	for _, title := range []string{"Write", "Water"} {
		f := form(title)
		f.Set("do", "tick")
		send(f)
	}
	shows("", -1, 2, -1)
}
