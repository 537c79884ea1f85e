package calendar

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"posthouse/mailstore/calendars"
)

const tasksPath = Path + "?view=tasks"

var (
	taskItem  = regexp.MustCompile(`(?s)<li.*?</li>`)
	hiddenOne = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)
	groupName = regexp.MustCompile(`(?s)<h2[^>]*>([^<]*)</h2>|<summary>([^<]*)</summary>|<li.*?<b>(.*?)</b>`)
)

// tasks says what the list shows, with the title of each group before its tasks.
func (o *office) tasks(path string) string {
	o.Helper()
	_, page, _ := strings.Cut(o.get(path), `<main class="tasks">`)
	var out []string
	for _, m := range groupName.FindAllStringSubmatch(page, -1) {
		out = append(out, html.UnescapeString(m[1]+m[2]+m[3]))
	}
	return strings.Join(out, ", ")
}

// item returns what the page has of a task, with the hidden fields of its form.
func (o *office) item(title string) (text string, f url.Values) {
	o.Helper()
	for _, li := range taskItem.FindAllString(o.get(tasksPath), -1) {
		if strings.Contains(li, "<b>"+html.EscapeString(title)+"</b>") {
			f = url.Values{}
			for _, m := range hiddenOne.FindAllStringSubmatch(li, -1) {
				f.Add(m[1], html.UnescapeString(m[2]))
			}
			return li, f
		}
	}
	o.Fatalf("there is no task %q", title)
	return "", nil
}

// does presses a button of the form, and returns where that leads.
func (o *office) does(f url.Values, do string, more ...string) string {
	o.Helper()
	f.Set("do", do)
	for i := 0; i < len(more); i += 2 {
		f.Set(more[i], more[i+1])
	}
	return o.post(Path+"/task", f)
}

// written is what programs read of the tasks in a list.
func (o *office) written(list string) (out []string) {
	o.Helper()
	if err := o.store.Objects(o.who.Mailbox, list, func(x *calendars.Object) bool {
		out = append(out, string(x.Data))
		return true
	}); err != nil {
		o.Fatal(err)
	}
	return out
}

func TestATaskIsTypedDoneTakenBackChangedAndDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		add := func(title, due string) string {
			id := regexp.MustCompile(`name="id" value="([^"]+)"`).FindStringSubmatch(o.get(tasksPath))[1]
			f := url.Values{"title": {title}, "due": {due}, "id": {id}, "back": {tasksPath}}
			to := o.does(f, "add")
			if goesOn := strings.Contains(o.get(to), "autofocus"); goesOn != (strings.TrimSpace(title) != "") {
				t.Errorf("after %q the next one can be typed: %v", title, goesOn)
			}
			return o.does(f, "add") // a browser may send it twice
		}
		add("Buy milk; <b>fresh</b>", "")
		add("Pay", "2027-01-10")
		add("Call", "2027-01-11")
		add("Write", "2027-01-12")
		add("  ", "2027-01-12")
		const all = "Overdue, Pay, Today, Call, Later, Write, No due date, Buy milk; <b>fresh</b>"
		if got := o.tasks(tasksPath); got != all {
			t.Errorf("the list has %s", got)
		}
		_, pay := o.item("Pay")
		to := o.does(pay, "tick")
		const open = "Today, Call, Later, Write, No due date, Buy milk; <b>fresh</b>"
		if got := o.tasks(to); got != open {
			t.Errorf("after a tick it has %s", got)
		}
		if got := o.tasks(to + "&done=yes"); got != open+", Completed, Pay" {
			t.Errorf("after a tick it has %s", got)
		}
		u, _ := url.Parse(to)
		o.post(Path+"/undo", url.Values{"did": u.Query()["did"], "back": {tasksPath}})
		if got := o.tasks(tasksPath); got != all {
			t.Errorf("after the way back it has %s", got)
		}

		_, pay = o.item("Pay")
		pay.Set("back", tasksPath)
		save := func(want int, more ...string) string {
			t.Helper()
			f := url.Values{"do": {"save"}, "title": {"Pay the rent"}, "due": {"2027-01-11"}, "priority": {"1"},
				"repeats": {"month"}, "note": {"Line\r\nTwo"}}
			for k, v := range pay {
				f[k] = v
			}
			f.Set("tag", regexp.MustCompile(`name="tag" value="([^"]*)"`).FindStringSubmatch(o.get(Path + "/task?" + pay.Encode()))[1])
			f.Set("tag", html.UnescapeString(f.Get("tag")))
			for i := 0; i < len(more); i += 2 {
				f.Set(more[i], more[i+1])
			}
			code, page, _ := o.send(Path+"/task", f)
			if code != want {
				t.Errorf("%v: %d %s", more, code, alert(page))
			}
			return alert(page)
		}
		if said := save(422, "due", ""); said != "Enter a valid due date." {
			t.Error(said)
		}
		if said := save(422, "title", " "); said != "Enter a task name." {
			t.Error(said)
		}
		if said := save(409, "tag", "old"); said != editedTask {
			t.Error(said)
		}
		save(303)
		text, pay := o.item("Pay the rent")
		if !strings.Contains(text, "high priority") || !strings.Contains(text, "repeats") || !strings.Contains(text, "Line\nTwo") {
			t.Errorf("the list shows %s", text)
		}
		for range 2 { // the second click comes too late
			o.does(pay, "tick")
		}
		if text, _ = o.item("Pay the rent"); !strings.Contains(text, "Thu 11 Feb") {
			t.Errorf("a task that repeats is then %s", text)
		}
		_, milk := o.item("Buy milk; <b>fresh</b>")
		to = o.does(milk, "delete")
		if got := o.tasks(to); got != "Today, Call, Later, Write, Pay the rent" || !strings.Contains(o.get(to), "Deleted.") {
			t.Errorf("after deleting it has %s", got)
		}
		if n := len(o.written("tasks")); n != 3 {
			t.Errorf("programs see %d tasks", n)
		}
		for _, path := range []string{"/task", "/task?in=tasks&name=no.ics", "/task?in=~x&name=a", "/task?in=tasks&name=..%2F.."} {
			if code, page, _ := o.ask(httptest.NewRequest("GET", Path+path, nil)); code != http.StatusNotFound {
				t.Errorf("%s: %d %s", path, code, alert(page))
			}
		}
	})
}

func TestATaskGoesToAnotherListAndStandsInTheWeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		if err := o.store.Make(t.Context(), eva.Mailbox, calendars.Collection{ID: "home", Kind: calendars.Calendar, Name: "Home",
			Components: []string{"VTODO"}}); err != nil {
			t.Fatal(err)
		}
		o.does(url.Values{"title": {"Tree"}, "due": {"2027-01-13"}}, "add")
		_, f := o.item("Tree")
		tag := regexp.MustCompile(`name="tag" value="([^"]*)"`).FindStringSubmatch(o.get(Path + "/task?" + f.Encode()))[1]
		to := o.does(f, "save", "tag", html.UnescapeString(tag), "title", "Tree", "due", "2027-01-13", "to", "home")
		if len(o.written("tasks")) != 0 || len(o.written("home")) != 1 {
			t.Errorf("the lists have %v and %v", o.written("tasks"), o.written("home"))
		}
		if got := o.tasks(tasksPath + "&in=home"); got != "Later, Tree" {
			t.Errorf("the list has %s", got)
		}
		for _, view := range []string{"", "&view=day"} {
			if page := o.get(Path + "?day=2027-01-13" + view); strings.Count(page, `title="Task: Tree"`) != 1 {
				t.Errorf("%q does not show the task once", view)
			}
		}
		u, _ := url.Parse(to)
		o.post(Path+"/undo", url.Values{"did": u.Query()["did"], "back": {tasksPath}})
		if len(o.written("tasks")) != 1 || len(o.written("home")) != 0 {
			t.Error("it does not come back to its list")
		}
	})
}

func BenchmarkWeekWithManyTasks(b *testing.B) {
	o := newOffice(b)
	for i := range 5000 {
		text := fmt.Sprintf("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:x\r\nBEGIN:VTODO\r\nUID:%d\r\n"+
			"DTSTAMP:20261224T080000Z\r\nSUMMARY:Task %d\r\n"+
			"DUE;VALUE=DATE:20270111\r\nCOMPLETED:20261222T080000Z\r\nEND:VTODO\r\nEND:VCALENDAR\r\n", i, i)
		if i%20 == 0 {
			text = strings.Replace(text, "COMPLETED:", "CREATED:", 1)
		}
		if _, err := o.store.Write(b.Context(), calendars.Write{Mailbox: eva.Mailbox, Collection: "tasks", Name: fmt.Sprint(i),
			Data: []byte(text)}); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		if code, page, _ := o.ask(httptest.NewRequest("GET", Path, nil)); code != 200 || strings.Count(page, "Task: ") != 250 {
			b.Fatal(code)
		}
	}
}

func TestAListIsMadeAndRemovedWithItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		lists := func() (names string) {
			cs, err := o.store.Collections(eva.Mailbox)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range cs {
				if slices.Equal(c.Components, []string{"VTODO"}) {
					names += c.Name + "; "
				}
			}
			return names
		}
		to := o.post(Path+"/lists", url.Values{"do": {"add"}, "name": {"<R&D>"}})
		if got := lists(); got != "<R&D>; Tasks; " {
			t.Errorf("there are %s", got)
		}
		u, _ := url.Parse(to)
		in := u.Query().Get("in")
		o.does(url.Values{"title": {"Tree"}, "in": {in}}, "add")
		if got := o.tasks(to); got != "No due date, Tree" || !strings.Contains(o.get(to), "Remove list") {
			t.Errorf("the new list has %s", got)
		}
		code, page, _ := o.send(Path+"/lists", url.Values{"do": {"remove"}, "in": {in}})
		if code != 200 || !strings.Contains(page, "1 task in this list will also be deleted.") || !strings.Contains(lists(), "R&D") {
			t.Errorf("nobody is asked: %d %s", code, page)
		}
		for range 2 {
			o.post(Path+"/lists", url.Values{"do": {"sure"}, "in": {in}})
		}
		for _, other := range []string{"tasks", "calendar", "contacts", "inbox", ""} {
			o.post(Path+"/lists", url.Values{"do": {"sure"}, "in": {other}})
		}
		if all, err := o.store.Collections(eva.Mailbox); err != nil || lists() != "Tasks; " || len(all) != 4 {
			t.Errorf("there are %s of %d, %v", lists(), len(all), err)
		}
	})
}
