package calendar

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/mesh/identity"
)

const (
	added = i18n.Text("Added.")

	taskQuery = `<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><c:calendar-data/></d:prop><c:filter>` +
		`<c:comp-filter name="VCALENDAR"><c:comp-filter name="VTODO">%s</c:comp-filter></c:comp-filter></c:filter></c:calendar-query>`
	// notDone filters out most completed tasks (RFC 4791 section 7.8.9), which clients keep for years.
	notDone = `<c:prop-filter name="COMPLETED"><c:is-not-defined/></c:prop-filter>`
	// maxOver is how many of the most recently completed tasks the page shows.
	maxOver = 50
)

// taskLine is a task on a page.
type taskLine struct {
	*todo
	List ticked
	Name string // of the object
	When string // it is due, or was completed
	Late bool
	Link string
	Back string // the page that lists it
}

// taskGroup is a part of the list.
type taskGroup struct {
	Title string
	Late  bool
	Tasks []*taskLine
}

// tasksPage is the list of tasks.
type tasksPage struct {
	*shown
	Lists  []ticked
	In     string // the list that is shown; "": all
	Into   []ticked
	Goes   bool // the list that is shown can be removed
	Groups []taskGroup
	ID     string // of the next task
	Adding bool   // a task was just added, so the field keeps the focus
	// Over holds the completed tasks, most recent first, if WithOver is set.
	Over     []*taskLine
	WithOver bool
}

// taskLists returns the task lists that the user may read.
func (s *Pages) taskLists(v *visit) (all []ticked, err error) {
	lists, err := s.d.Lists(v.Who)
	if i := slices.IndexFunc(lists, func(c Calendar) bool { return c.ID == firstList }); i > 0 {
		c := lists[i]
		lists = slices.Insert(slices.Delete(lists, i, i+1), 0, c)
	}
	for i, c := range lists {
		if c.Name == "Tasks" {
			c.Name = v.Lang.T("Tasks")
		}
		name := c.Name
		if !c.Mine {
			name += " · " + c.Owner.Name
		}
		all = append(all, ticked{Calendar: c, Label: name, Colour: i % len(Colours)})
	}
	return all, err
}

// readTasks returns the tasks in lists that match filter, and notes about the lists that could not be read.
func (s *Pages) readTasks(v *visit, p *shown, lists []ticked, filter string) (out []*taskLine, notes []string) {
	found, failed := make([][]object, len(lists)), make([]error, len(lists))
	var wg sync.WaitGroup
	for i, c := range lists {
		s.goRead(&wg, &found[i], &failed[i], func() ([]object, error) {
			return s.program(v).find(v.Context(), c.ID, fmt.Appendf(nil, taskQuery, filter))
		})
	}
	wg.Wait()
	for i, c := range lists {
		if failed[i] != nil {
			notes = append(notes, s.missing(v, c, failed[i]))
		}
		for _, o := range found[i] {
			if t, ok := readTodo(o.Component, v.zone(), v.Now); ok {
				out = append(out, line(v, p.Back, c, o.Name, t))
			}
		}
	}
	slices.SortStableFunc(out, func(a, b *taskLine) int {
		urgent := func(x *taskLine) int { return cmp.Or(x.Priority, 10) }
		return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(urgent(a), urgent(b)), cmp.Compare(a.Title, b.Title))
	})
	return out, notes
}

func line(v *visit, back string, list ticked, name string, t *todo) *taskLine {
	x := &taskLine{todo: t, List: list, Name: name, Back: back,
		Link: TaskURL(list.ID, name) + "&back=" + url.QueryEscape(back)}
	if t.Title = cmp.Or(t.Title, v.Lang.T("(no title)")); list.hides(t.data, t.event) {
		t.Title = v.Lang.T("Busy")
	}
	today := midnight(v.Now, 0)
	x.Late = !t.Over && !t.Due.IsZero() && (t.Due.Before(today) || t.Timed && t.Due.Before(v.Now))
	switch at := t.Due; {
	case t.Over:
		if !t.Ended.IsZero() {
			x.When = day(v, t.Ended)
		}
	case at.IsZero():
	default:
		if !at.Before(midnight(today, 1)) || at.Before(today) {
			x.When = day(v, at)
		}
		if t.Timed {
			x.When += " " + v.Lang.Time(at)
		}
	}
	return x
}

// day formats a date briefly, such as "today".
func day(v *visit, t time.Time) string {
	switch day := midnight(t, 0); {
	case day.Equal(midnight(v.Now, 0)):
		return v.Lang.T("today")
	case day.Equal(midnight(v.Now, 1)):
		return v.Lang.T("tomorrow")
	case t.Year() == v.Now.Year():
		return v.Lang.Date(t, "Mon 2 Jan")
	}
	return v.Lang.Date(t, "2 January 2006")
}

// CanChange reports whether the user may edit, complete or delete the task.
func (x *taskLine) CanChange() bool { return x.List.canChange(x.data) }

// Urgent returns "high", "low" or "" for the task's priority.
func (x *taskLine) Urgent() string { return map[int]string{1: "high", 9: "low"}[level(x.Priority)] }

// level maps a priority from 1 to 9 to one of the form's options.
func level(priority int) int {
	switch {
	case priority == 0:
		return 0
	case priority < 5:
		return 1
	case priority == 5:
		return 5
	}
	return 9
}

// tasks renders the task list.
func (s *Pages) tasks(v *visit, p *shown) error {
	lists, err := s.taskLists(v)
	if err != nil {
		return err
	}
	page := &tasksPage{shown: p, In: v.Form.Get("in"), ID: identity.NewID().String(), Adding: p.Done != nil && p.Done.Text == added}
	if !slices.ContainsFunc(lists, func(c ticked) bool { return c.ID == page.In }) {
		page.In = ""
	}
	if page.In != "" {
		p.Back += "&" + url.Values{"in": {page.In}}.Encode()
		if _, page.Goes, err = s.removable(v, page.In); err != nil {
			return err
		}
	}
	filter := notDone
	if page.WithOver = v.Form.Has("done"); page.WithOver {
		p.Back += "&done=yes"
		filter = ""
	}
	all, notes := s.readTasks(v, p, lists, filter)
	p.Notes = notes
	cs, err := s.d.Calendars(v.Who)
	if err != nil {
		return err
	}
	for _, c := range lists { // a calendar without tasks is not shown as a task list
		if slices.ContainsFunc(cs, func(x Calendar) bool { return x.ID == c.ID }) &&
			!slices.ContainsFunc(all, func(x *taskLine) bool { return x.List.ID == c.ID }) {
			continue
		}
		if page.Lists = append(page.Lists, c); c.Write {
			page.Into = append(page.Into, c)
		}
	}
	today := midnight(v.Now, 0)
	groups := [...]taskGroup{{Title: v.Lang.T("Overdue"), Late: true}, {Title: v.Lang.T("Today")}, {Title: v.Lang.T("Later")},
		{Title: v.Lang.T("No due date")}}
	for _, x := range all {
		i := 2
		switch {
		case page.In != "" && x.List.ID != page.In:
			continue
		case x.Over:
			if page.WithOver { // the filter passes completed tasks that lack COMPLETED
				page.Over = append(page.Over, x)
			}
			continue
		case x.Due.IsZero():
			i = 3
		case x.Due.Before(today):
			i = 0
		case x.Due.Before(midnight(today, 1)):
			i = 1
		}
		groups[i].Tasks = append(groups[i].Tasks, x)
	}
	page.Groups = slices.DeleteFunc(groups[:], func(g taskGroup) bool { return len(g.Tasks) == 0 })
	slices.SortStableFunc(page.Over, func(a, b *taskLine) int { return b.Ended.Compare(a.Ended) })
	page.Over = page.Over[:min(len(page.Over), maxOver)]
	return s.draw(v, http.StatusOK, "tasks.html", p.Title, page)
}

// due adds the user's own tasks to the columns of their due dates.
func (s *Pages) due(v *visit, p *shown) {
	lists, err := s.taskLists(v)
	if err != nil {
		s.d.Log.Warn("cannot read task lists", "user", v.Who.Address, "err", err)
		return
	}
	all, notes := s.readTasks(v, p, slices.DeleteFunc(lists, func(c ticked) bool { return !c.Mine }), notDone)
	p.Notes = append(p.Notes, notes...)

	for _, x := range all {
		for _, due := range x.dueDates(p.First, p.Until) {
			// The day view has one column per calendar, and shows the tasks in the first.
			i := slices.IndexFunc(p.Columns, func(c *column) bool { return c.Day.Equal(midnight(due, 0)) })
			if i >= 0 && !slices.Contains(p.Columns[i].Tasks, x) {
				p.Columns[i].Tasks = append(p.Columns[i].Tasks, x)
			}
		}
	}
}

// dueDates returns when an open task is due, followed by the dates of its later occurrences between from and to.
func (t *todo) dueDates(from, to time.Time) []time.Time {
	if t.Over || t.Due.IsZero() {
		return nil
	}

	dates := []time.Time{t.Due}
	for _, o := range t.data.OpenTasks(from, to, t.home) {
		if t.Repeats != "" && o.End.After(t.Due) {
			dates = append(dates, o.End.In(t.home))
		}
	}
	return dates
}
