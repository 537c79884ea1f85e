package calendarfiles

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/charset"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/calendar"
	"posthouse/mailstore/calendars"
)

// quickStep is how long a request waits for the step that it has started, so that a small file needs no progress page.
const quickStep = time.Second

// page is the data of pages/transfer.html.
type page struct {
	Error   string
	Job     *status
	Sources []sourceChoice
	Targets []option
	Exports []option
	// Encoding is the encoding that was guessed or selected, or "" if the files leave no doubt.
	Encoding  string
	Encodings []charset.Choice

	MaxFileBytes, MaxFileMB int
}

type option struct{ ID, Label string }

// sourceChoice is the form for the destination of one file.
type sourceChoice struct {
	Index, Events int
	Name          string
	Target        string // the ID of a calendar, or "" for a new one
}

func (s *Service) get(v *request) error {
	if v.URL.Query().Get(actionParam) == "export" {
		return s.export(v, v.URL.Query().Get("in"))
	}
	return s.render(v, http.StatusOK, "")
}

// readable returns the calendars and the lists of tasks and notes that the user may read.
func (s *Service) readable(v *request) (events, all []calendar.Calendar, err error) {
	if events, err = s.d.Calendars(v.user); err != nil {
		return nil, nil, err
	}
	taskLists, tasksErr := s.d.TaskLists(v.user)
	noteLists, notesErr := s.d.NoteLists(v.user)
	for _, list := range slices.Concat(events, taskLists, noteLists) {
		if !slices.ContainsFunc(all, func(c calendar.Calendar) bool { return c.ID == list.ID }) {
			all = append(all, list)
		}
	}
	return events, all, cmp.Or(tasksErr, notesErr)
}

func label(l *i18n.Language, c calendar.Calendar) string {
	name := l.RestoredName(c.Name)
	switch c.Name {
	case "Calendar":
		name = l.T("Calendar")
	case "Tasks":
		name = l.T("Tasks")
	case "Notes":
		name = l.T("Notes")
	}
	if !c.Mine {
		name += " · " + c.Owner.Name
	}
	return name
}

// importTargets returns the calendars that take imports: the user's own, except for subscriptions.
func importTargets(l *i18n.Language, all []calendar.Calendar) (targets []option) {
	for _, c := range all {
		if c.Mine && c.Write {
			targets = append(targets, option{c.ID, label(l, c)})
		}
	}
	return targets
}

// findByLabel returns the ID of the option with a label, or "".
func findByLabel(options []option, label string) string {
	if i := slices.IndexFunc(options, func(o option) bool { return strings.EqualFold(o.Label, label) }); i >= 0 {
		return options[i].ID
	}
	return ""
}

func (s *Service) render(v *request, code int, message string) error {
	events, all, err := s.readable(v)
	if err != nil {
		return err
	}
	p := page{Error: message, Targets: importTargets(v.lang, events), Encodings: charset.Choices(), MaxFileBytes: maxFileBytes,
		MaxFileMB: maxFileBytes >> 20}
	for _, c := range all {
		p.Exports = append(p.Exports, option{c.ID, label(v.lang, c)})
	}
	var sources []source
	s.locked(func() {
		if j := s.jobs[v.user.Mailbox]; j != nil {
			p.Job, sources = new(j.status), j.sources
		}
	})
	for i, from := range sources {
		if from.original != nil {
			p.Encoding = cmp.Or(p.Encoding, from.encoding)
		}
		if added := p.Job.Summary.added; i < len(added) && added[i].events > 0 {
			choice := sourceChoice{Index: i, Events: added[i].events, Name: from.name, Target: findByLabel(p.Targets, from.name)}
			if len(sources) == 1 || strings.EqualFold(from.name, v.user.Address) { // Google names the main calendar after its owner
				choice.Target = cmp.Or(choice.Target, calendars.DefaultCalendar)
			}
			p.Sources = append(p.Sources, choice)
		}
	}
	return s.pages.Render(v.ResponseWriter, v.Request, code, "transfer.html",
		layout.Page{Title: v.lang.T("Import and export"), Section: "calendar", User: v.user, Body: p})
}

func (s *Service) post(v *request) error {
	if s.h.Env.ConserveMemory != nil {
		defer s.h.Env.ConserveMemory()()
	}
	act := s.changeJob
	if v.URL.Query().Get(actionParam) == "upload" {
		act = s.upload
	}
	if err := act(v); err != nil {
		return err
	}
	if j, ok := s.snapshot(v); ok {
		select {
		case <-j.done:
		case <-time.After(quickStep):
		}
	}
	http.Redirect(v.ResponseWriter, v.Request, pageURL, http.StatusSeeOther)
	return nil
}

// snapshot returns a copy of the user's job.
func (s *Service) snapshot(v *request) (j job, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.jobs[v.user.Mailbox]; current != nil {
		return *current, true
	}
	return j, false
}

var errRunning = refuse(http.StatusConflict, i18n.Text("Wait until the current import has finished."))

// upload replaces the user's job with a preview of the uploaded file.
func (s *Service) upload(v *request) error {
	memory := &reservation{service: s}
	sources, err := readUpload(v, memory)
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.jobs[v.user.Mailbox]
	if previous != nil && previous.IsRunning && previous.Step != previewing {
		err = errRunning
	}
	if err != nil {
		memory.release()
		return err
	}
	if previous != nil {
		s.discard(previous)
	}
	s.startPreview(s.newJob(v.user.Mailbox, sources, memory), v.zone, v.lang)
	return nil
}

// changeJob handles the buttons of a job. One that does not apply to the job's state, as after a double click, has no effect.
func (s *Service) changeJob(v *request) (err error) {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxFormBytes)
	seen, ok := s.snapshot(v)
	action := v.PostFormValue("do")
	if !ok || seen.ID != v.PostFormValue("job") {
		if action == "close" {
			return nil
		} else if action == "undo" {
			return refuse(http.StatusGone, i18n.Text("This action can no longer be undone."))
		}
		return errOutdated
	}
	decoded := &reservation{service: s}
	defer s.locked(decoded.release)
	hasPreview := seen.Step == previewing && !seen.IsRunning && seen.Failure == ""
	if hasPreview && action == "import" {
		seen.targets, err = s.readTargets(v, &seen)
	} else if hasPreview && action == "encoding" {
		seen.sources, err = decodeAgain(seen.sources, v.PostFormValue("encoding"), decoded)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.jobs[v.user.Mailbox]
	switch {
	case err != nil || j == nil || j.done != seen.done:
	case action == "close" && (j.Step == previewing || !j.IsRunning):
		s.discard(j)
	case action == "stop":
		j.stop()
	case j.IsRunning:
	case action == "encoding" && hasPreview:
		var replaced int64
		for _, from := range j.sources {
			if from.original != nil {
				replaced += from.decodedBytes
			}
		}
		j.sources, j.memory.bytes, decoded.bytes = seen.sources, j.memory.bytes-replaced+decoded.bytes, replaced
		s.startPreview(j, v.zone, v.lang)
	case action == "import" && (hasPreview || j.Step == importing && j.Failure != ""):
		j.targets = seen.targets
		s.startImport(j)
	case action == "undo" && j.Step != previewing:
		s.startUndo(j)
	}
	return err
}

// decodeAgain returns the sources with another encoding for those whose encoding was guessed.
func decodeAgain(sources []source, encoding string, memory *reservation) (out []source, err error) {
	out = slices.Clone(sources)
	for i, from := range sources {
		if from.original != nil {
			if out[i], err = readSource(from.fileName, from.original, encoding, memory); err != nil {
				return nil, err
			}
			out[i].original = from.original
		}
	}
	return out, nil
}

// readTargets returns the destination that the form selects for each source, after checking that the new entries fit.
func (s *Service) readTargets(v *request, j *job) (targets []calendars.ImportTarget, err error) {
	events, err := s.d.Calendars(v.user)
	if err != nil {
		return nil, err
	}
	all, err := s.h.Store.Calendars().Collections(v.user.Mailbox)
	if err != nil {
		return nil, err
	}
	options := importTargets(v.lang, events)
	reserve := func(id string, n int) (calendars.Collection, error) {
		i := slices.IndexFunc(all, func(c calendars.Collection) bool { return c.ID == id })
		if i < 0 {
			return calendars.Collection{}, nil // the import creates it
		} else if all[i].Objects += n; all[i].Objects > calendars.MaxObjects {
			return all[i], refuse(http.StatusUnprocessableEntity,
				i18n.Text("“%s” would exceed the limit of %d entries. Choose another calendar or export a shorter period."),
				all[i].Name, calendars.MaxObjects)
		}
		return all[i], nil
	}
	for i, from := range j.sources {
		added, id := j.Summary.added[i], v.PostFormValue(fmt.Sprint("in-", i))
		name := cmp.Or(shorten(v.PostFormValue(fmt.Sprint("name-", i))), from.name)
		if added.events == 0 {
			id = calendars.DefaultCalendar
		} else if id = cmp.Or(id, findByLabel(options, name)); id == "" {
			id = "import-" + strings.ToLower(rand.Text())
			options = append(options, option{id, name})
			all = append(all, calendars.Collection{ID: id, Kind: calendars.Calendar, Name: name, Components: []string{"VEVENT"}})
			if len(all) > calendars.MaxCollections {
				return nil, refuse(http.StatusUnprocessableEntity,
					i18n.Text("You can have at most %d calendars, task lists and address books. Choose an existing calendar."),
					calendars.MaxCollections)
			}
		}
		c, err := reserve(id, added.events)
		if c.ID == "" || !slices.ContainsFunc(options, func(o option) bool { return o.ID == id }) {
			return nil, refuse(http.StatusNotFound, i18n.Text("This calendar no longer exists."))
		}
		taskList := calendars.DefaultTasks
		if c.Takes("VTODO") {
			taskList = id
		}
		if _, full := reserve(taskList, added.tasks); err != nil || full != nil {
			return nil, cmp.Or(err, full)
		}
		targets = append(targets, calendars.ImportTarget{Collection: c, KeepsExisting: v.PostFormValue("update") == "",
			ReplacesUnclear: j.Summary.HasUnclear})
	}
	return targets, nil
}
