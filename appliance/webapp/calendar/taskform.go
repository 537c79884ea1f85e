package calendar

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// taskPage is the form for one task.
type taskPage struct {
	*taskLine
	Tag        string
	Into       []ticked // the lists that it can be moved to
	To         string   // the ID of the selected list
	Priorities []struct {
		Level int
		Text  string
	}
	Level       int
	Repeating   []repeat
	Recurrence  string // describes a rule that is no preset
	Day, At     string // as the form has them
	DueTime     string // At in the user's format
	PrivateNote string // why privacy makes the task read-only
	Error       string
	Zone        string
	Reminders   *reminderList

	object object
}

const (
	changedTask = i18n.Text("This task has changed since you opened it. Open it again.")
	editedTask  = i18n.Text("This task was changed while you were editing it. Your version is shown below. " +
		"Saving it replaces the other change.")
)

// priorities are those of the form.
var priorities = []struct {
	Level int
	Text  string
}{{0, i18n.Text("None§priority")}, {1, i18n.Text("High")}, {5, i18n.Text("Medium")}, {9, i18n.Text("Low")}}

// openTask reads the task that the request names.
func (s *Pages) openTask(v *visit) (*taskPage, error) {
	lists, err := s.taskLists(v)
	if err != nil {
		return nil, err
	}
	gone := &refusal{http.StatusNotFound, i18n.Text("This task no longer exists.")}
	i := slices.IndexFunc(lists, func(c ticked) bool { return c.ID == v.Form.Get("in") })
	if i < 0 || v.Form.Get("name") == "" {
		return nil, gone
	}
	o, err := s.program(v).get(v.Context(), lists[i].ID, v.Form.Get("name"))
	if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusNotFound {
		return nil, gone
	} else if err != nil {
		return nil, err
	}
	t, ok := readTodo(o.Component, v.zone(), v.Now)
	if !ok {
		return nil, gone
	}
	if lists[i].hides(t.data, t.event) {
		t.Title = v.Lang.T("Busy")
	}
	p := &taskPage{taskLine: &taskLine{todo: t, List: lists[i], Name: o.Name}, Tag: o.etag, To: lists[i].ID, Priorities: priorities,
		Level: level(t.Priority), Repeating: repeats, Zone: v.zone().String(), object: o}
	if p.Back = v.Form.Get("back"); !strings.HasPrefix(p.Back, Path+"?") {
		p.Back = at(tasked, v.Now)
	}
	p.Reminders = newReminderList(v.Lang, t.data, t.event, t.home, !t.Timed)
	p.PrivateNote = p.List.privateNote(v.Lang, t.data, t.event)
	if p.Recurrence = describeRecurrence(v.Lang, o.Component, v.zone()); p.Recurrence == "" {
		p.Recurrence = v.Lang.T("Custom (unchanged)")
	}
	if !t.Due.IsZero() {
		p.Day = t.Due.Format(time.DateOnly)
	}
	if t.Timed {
		p.At, p.DueTime = t.Due.Format("15:04"), v.Lang.Time(t.Due)
	}
	for _, c := range lists {
		if c.Write && c.Owner == lists[i].Owner {
			p.Into = append(p.Into, c)
		}
	}
	return p, nil
}

// task shows the form.
func (s *Pages) task(v *visit) error {
	p, err := s.openTask(v)
	if err != nil {
		return err
	}
	return s.taskForm(v, http.StatusOK, p)
}

func (s *Pages) taskForm(v *visit, code int, p *taskPage) error {
	title := p.Title
	if title == "" {
		title = v.Lang.T("Task")
	}
	return s.draw(v, code, "task.html", title, p)
}

// changeTask handles the buttons of the task form and the task list.
func (s *Pages) changeTask(v *visit) error {
	if view(v.Form.Get("view")) == noted {
		return s.changeNote(v)
	}

	var d *done
	var err error
	if v.Form.Get("do") == "add" {
		d, err = s.addTask(v)
	} else {
		var p *taskPage
		if p, err = s.openTask(v); err != nil {
			return err
		}
		if !p.CanChange() {
			return &refusal{http.StatusForbidden, cmp.Or(p.PrivateNote, i18n.Text("You can view this list but not edit it."))}
		}
		switch action := v.Form.Get("do"); {
		case (action == "tick" || action == "reopen") && !v.Form.Has("title"): // from the list
			d, err = s.tickTask(v, p)
		case action == "delete":
			d = s.begin(v, i18n.Text("Deleted."))
			err = d.put(v.Context(), p.List.ID, p.Name, nil, p.object.etag)
		default:
			wrong := ""
			if d, wrong, err = s.saveTask(v, p); wrong != "" {
				if p.Error = v.Lang.T(wrong); wrong == editedTask {
					return s.taskForm(v, http.StatusConflict, p)
				}
				return s.taskForm(v, http.StatusUnprocessableEntity, p)
			}
			if p.Reminders.IsFocused {
				return s.taskForm(v, http.StatusOK, p)
			}
		}
	}
	if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusPreconditionFailed {
		err = &refusal{http.StatusConflict, changedTask}
	}
	if err != nil {
		return err
	}
	s.did(v, d, time.Time{})
	return nil
}

// addTask creates a task from a title and an optional due date. Submitting the form twice creates one task.
func (s *Pages) addTask(v *visit) (*done, error) {
	is := NewTask{ID: v.Form.Get("id"), Title: strings.TrimSpace(v.Form.Get("title")), list: v.Form.Get("in")}
	if is.Title == "" {
		return nil, nil
	}
	if day, err := time.ParseInLocation(time.DateOnly, v.Form.Get("due"), v.zone()); err == nil && sane(day) {
		is.Due = day
	}
	return s.createTask(v, is)
}

// createTask returns nil if the task exists already.
func (s *Pages) createTask(v *visit, is NewTask) (*done, error) {
	lists, err := s.taskLists(v)
	if err != nil {
		return nil, err
	}
	lists = slices.DeleteFunc(lists, func(c ticked) bool { return !c.Write })
	if len(lists) == 0 {
		return nil, &refusal{http.StatusForbidden, i18n.Text("You do not have a task list that you can edit.")}
	}
	list := lists[max(0, slices.IndexFunc(lists, func(c ticked) bool { return c.ID == is.list }))]
	id, err := mesh.ParseID(is.ID)
	if err != nil {
		id = identity.NewID()
	}
	e := &ical.Component{Name: "VTODO"}
	e.Set("UID", id.String())
	e.Set("CREATED", ical.UTC(s.d.Now()))
	e.Set("STATUS", "NEEDS-ACTION")
	editing.SetValue(e, "URL", is.URL)
	t := &todo{data: ical.New("", e), home: v.zone(), series: e, event: e}
	if err := t.change(task{Title: is.Title, Due: is.Due}, s.d.Now()); err != nil {
		return nil, err
	}
	d := s.begin(v, added)
	err = d.put(v.Context(), list.ID, id.String()+".ics", t.data, "")
	if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusPreconditionFailed {
		return nil, nil
	}
	return d, err
}

// sane reports whether a date is plausible.
func sane(day time.Time) bool { return day.Year() >= 1900 && day.Year() < 3000 }

// tickTask completes or reopens a task. The form names the occurrence that the user saw, so that repeated clicks advance a
// recurring task only once.
func (s *Pages) tickTask(v *visit, p *taskPage) (*done, error) {
	tick := v.Form.Get("do") == "tick"
	if p.Over == tick || v.Form.Get("seen") != p.Seen() {
		return nil, nil
	}
	d := s.begin(v, p.setCompleted(v, tick))
	return d, d.put(v.Context(), p.List.ID, p.Name, p.data, p.object.etag)
}

// setCompleted completes or reopens the task, and returns the confirmation.
func (t *todo) setCompleted(v *visit, isCompleted bool) string {
	if !isCompleted {
		t.reopen(v.Now)
		return v.Lang.T("Task marked as not completed.")
	}

	t.tick(v.Now)
	if next, ok := readTodo(t.data, t.home, v.Now); ok && !next.Over {
		return v.Lang.T("Task completed. Next due: %s", day(v, next.Due))
	}
	return v.Lang.T("Task completed.")
}

// Seen identifies the current occurrence of a recurring task.
func (x *taskLine) Seen() string {
	if x.Repeats == "" {
		return ""
	}
	return strconv.FormatInt(x.Due.Unix(), 10)
}

// saveTask stores the user's changes, and completes or reopens the task if that was the button. wrong tells the user what to correct.
func (s *Pages) saveTask(v *visit, p *taskPage) (d *done, wrong string, err error) {
	f := v.Form
	is := p.todo.task
	is.Title, is.Note = editedText(f.Get("title"), is.Title), editedText(f.Get("note"), is.Note)
	if n, err := strconv.Atoi(f.Get("priority")); err == nil && n >= 0 && n <= 9 && n != p.Level {
		is.Priority = n
	}
	if r := f.Get("repeats"); isPreset(r) {
		is.Repeats = r
	}
	p.Day, p.At, p.Level, p.To = f.Get("due"), f.Get("at"), level(is.Priority), f.Get("to")
	is.Due, is.Timed = time.Time{}, p.At != ""
	if p.Day != "" {
		day, err := time.ParseInLocation(time.DateOnly, p.Day, v.zone())
		at, bad := time.Parse("15:04", p.At)
		if err != nil || !sane(day) || bad != nil && p.At != "" {
			wrong = i18n.Text("Enter a valid due date.")
		}
		is.Due = editedTime(day, at, p.Due)
	}

	action, _, _ := strings.Cut(f.Get("do"), " ")
	stored := p.Reminders.Keys
	p.Reminders.Keys = p.Reminders.submitted(v)
	p.Reminders.IsFocused = action == "add-reminder" || action == "remove-reminder"
	isChanged := is != p.todo.task || !slices.Equal(stored, p.Reminders.Keys)
	switch {
	case f.Get("tag") != p.Tag:
		wrong = editedTask
	case p.Reminders.IsFocused: // the user has not finished
		wrong = ""
	case wrong != "":
	case is.Title == "" && p.Title != "":
		wrong = i18n.Text("Enter a task name.")
	case p.Day == "" && (p.At != "" || is.Repeats != ""):
		wrong = i18n.Text("Enter a valid due date.")
	case p.Day == "" && isChanged && slices.ContainsFunc(p.Reminders.Keys, isOffset):
		wrong = i18n.Text("A reminder needs a due date. Enter one, or remove the reminder.")
	}
	if wrong != "" || p.Reminders.IsFocused {
		p.todo.task = is // the page shows what was typed
		return nil, wrong, nil
	}

	d = s.begin(v, i18n.Text("Saved."))
	if isChanged {
		p.setReminders(stored, p.Reminders.Keys, is)
		if x, ok := errors.AsType[*refusal](p.change(is, s.d.Now())); ok {
			p.todo.task = is
			return nil, x.text, nil
		}
	}
	if action == "tick" || action == "reopen" {
		edited, _ := readTodo(p.data, p.home, v.Now) // the change may have moved the occurrence
		d.Text, isChanged = edited.setCompleted(v, action == "tick"), true
	}
	if isChanged {
		if err := d.put(v.Context(), p.List.ID, p.Name, p.data, p.object.etag); err != nil {
			return nil, "", err
		}
	}
	if p.To != p.List.ID && slices.ContainsFunc(p.Into, func(c ticked) bool { return c.ID == p.To }) {
		err = d.move(v.Context(), p.List.ID, p.Name, p.To)
	}
	return d, "", err
}

// isOffset reports whether a reminder's key counts from the due date.
func isOffset(key string) bool {
	_, ok := parseDuration(key)
	return ok
}

// setReminders replaces the reminders was with keys, before the task changes to is. If it gets a time of day, a reminder that
// the form showed as "at 09:00" stays at 09:00.
func (t *todo) setReminders(was, keys []string, is task) {
	keys = slices.Clone(keys)
	for i, key := range keys {
		offset, _ := parseDuration(key)
		if is.Timed && !t.Timed && slices.Contains(allDayReminderOffsets, offset) {
			keys[i] = editing.FormatDuration(offset-editing.TimeOfDay(freebusy.Wall(is.Due, t.home)), true)
		}
	}

	updateReminders(t.series, was, keys)
	updateReminders(t.event, was, keys)
}
