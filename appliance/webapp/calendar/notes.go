package calendar

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/identity"
)

// Notes use the paths of the calendar and the tasks.
const (
	notesURL  = Path + "?view=" + string(noted)
	everyNote = listQuery + `<c:filter><c:comp-filter name="VCALENDAR"><c:comp-filter name="VJOURNAL"/></c:comp-filter></c:filter>` +
		`</c:calendar-query>`

	editedNote = i18n.Text("This note was changed or deleted while you were editing it. Your version is shown below. " +
		"Saving it replaces the other change.")
)

// note is a VJOURNAL (RFC 5545 section 3.6.3), and the data of note.html. Properties that the form does not know are preserved.
type note struct {
	Title, Text string
	List        Calendar
	Name        string // of the object
	Tag         string // its ETag, or "" for a new note
	When        string // it was last changed
	Back, Error string

	changed     time.Time
	data, entry *ical.Component
}

// readNote returns nil for another kind of object, and for a colleague's private note.
func readNote(v *visit, list Calendar, o object) *note {
	entries := o.Events()
	if len(entries) == 0 || entries[0].Name != string(calendars.NoteItem) {
		return nil
	}
	entry := cmp.Or(series(o.Component), entries[0])
	if list.hides(o.Component, entry) {
		return nil
	}

	var texts []string
	for _, p := range entry.All("DESCRIPTION") { // unlike an event, a note may have several
		texts = append(texts, lines(p.Text()))
	}
	n := &note{
		Title: entry.Text("SUMMARY"),
		Text:  strings.Join(texts, "\n\n"),
		List:  list,
		Name:  o.Name,
		Tag:   o.etag,
		data:  o.Component,
		entry: entry,
	}

	stamp, ok := o.Stamp(cmp.Or(entry.Get("LAST-MODIFIED"), entry.Get("DTSTART"), entry.Get("DTSTAMP")), v.zone())
	if ok && stamp.Unix() > 0 {
		n.changed = stamp.In(v.zone())
		n.When = day(v, n.changed)
	}
	return n
}

// Heading returns the title, or else the start of the first line.
func (n *note) Heading() string {
	first, _, _ := strings.Cut(strings.TrimSpace(n.Text), "\n")
	return cmp.Or(n.Title, fmt.Sprintf("%.100s", first))
}

// Preview returns the start of the text, without a first line that only repeats the heading.
func (n *note) Preview() string {
	return fmt.Sprintf("%.200s", strings.TrimPrefix(strings.TrimSpace(n.Text)+"\n", n.Heading()+"\n"))
}

// Place names the list, unless it is the one for new notes.
func (n *note) Place() string {
	switch {
	case !n.List.Mine:
		return n.List.Name + " · " + n.List.Owner.Name
	case n.List.ID == calendars.DefaultNotes:
		return ""
	}
	return n.List.Name
}

// CanChange reports whether the user may edit or delete the note.
func (n *note) CanChange() bool { return n.List.canChange(n.data) }

// notesPage is the data of notes.html.
type notesPage struct {
	*shown
	Search string
	Found  []*note
}

// showNotes renders the form of a note, or lists those that contain all words of the search.
func (s *Pages) showNotes(v *visit, p *shown) error {
	if v.Form.Has("name") {
		n, err := s.openNote(v)
		if err != nil {
			return err
		}
		if n.Tag == "" && v.Form.Get("name") != "" {
			return &refusal{http.StatusNotFound, i18n.Text("This note no longer exists.")}
		}
		return s.renderNotes(v, http.StatusOK, "note.html", n)
	}

	lists, err := s.d.NoteLists(v.Who)
	if err != nil {
		return err
	}
	found := make([][]object, len(lists))
	failed := make([]error, len(lists))
	var wg sync.WaitGroup
	for i, list := range lists {
		s.goRead(&wg, &found[i], &failed[i], func() ([]object, error) { return s.program(v).find(v.Context(), list.ID, []byte(everyNote)) })
	}
	wg.Wait()

	page := notesPage{shown: p, Search: strings.TrimSpace(v.Form.Get("find"))}
	p.Back = notesURL
	if page.Search != "" {
		p.Back += "&find=" + url.QueryEscape(page.Search)
	}

	words := strings.Fields(access.Fold(page.Search))
	for i, list := range lists {
		if failed[i] != nil {
			p.Notes = append(p.Notes, s.missing(v, ticked{Calendar: list, Label: list.Name}, failed[i]))
		}
		for _, o := range found[i] {
			if n := readNote(v, list, o); n != nil && containsWords(n.entry, words) {
				page.Found = append(page.Found, n)
			}
		}
	}
	slices.SortStableFunc(page.Found, func(a, b *note) int { return b.changed.Compare(a.changed) })
	return s.renderNotes(v, http.StatusOK, "notes.html", page)
}

func (s *Pages) renderNotes(v *visit, code int, page string, body any) error {
	return s.pages.Render(v.ResponseWriter, v.Request, code, page, layout.Page{
		Title:       v.Lang.T("Notes"),
		Section:     "calendar",
		User:        v.Who,
		Body:        body,
		SearchQuery: v.Form.Get("find"),
		SearchLabel: v.Lang.T("Search notes"),
		SearchScope: map[string]string{"view": string(noted)},
	})
}

// openNote reads the note that the request names. If there is none, it returns a new one, so that what was typed can be saved.
func (s *Pages) openNote(v *visit) (*note, error) {
	lists, err := s.d.NoteLists(v.Who)
	if err != nil {
		return nil, err
	}
	list := Calendar{ID: calendars.DefaultNotes, Mine: true, Write: true}
	if i := slices.IndexFunc(lists, func(c Calendar) bool { return c.ID == v.Form.Get("in") }); i >= 0 {
		list = lists[i]
	}

	uid := identity.NewID().String()
	name := cmp.Or(v.Form.Get("name"), uid+".ics")
	o, err := s.program(v).get(v.Context(), list.ID, name)
	if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusNotFound {
		entry := &ical.Component{Name: string(calendars.NoteItem)}
		entry.Set("UID", uid)
		entry.Set("CREATED", ical.UTC(s.d.Now()))
		o = object{Name: name, Component: ical.New("", entry)}
	} else if err != nil {
		return nil, err
	}

	n := readNote(v, list, o)
	if n == nil {
		return nil, &refusal{http.StatusNotFound, i18n.Text("This note no longer exists.")}
	}
	if !strings.HasPrefix(v.Form.Get("back"), notesURL) {
		v.Form.Set("back", notesURL)
	}
	n.Back = v.Form.Get("back")
	return n, nil
}

// changeNote handles the buttons of the form. After a refusal, the form still has the user's text.
func (s *Pages) changeNote(v *visit) error {
	n, err := s.openNote(v)
	if err != nil {
		return err
	}
	if !n.CanChange() {
		return &refusal{http.StatusForbidden, i18n.Text("You can view this list but not edit it.")}
	}

	isChanged := n.edit(v.Form)
	isDeletion := v.Form.Get("do") == "delete"
	var d *done
	switch {
	case isDeletion && n.Tag == "", !isDeletion && !isChanged: // as after a double click
	case v.Form.Get("tag") != n.Tag:
		err = &refusal{http.StatusConflict, editedNote}
	case isDeletion:
		d = s.begin(v, i18n.Text("Deleted."))
		err = d.put(v.Context(), n.List.ID, n.Name, nil, n.Tag)
	default:
		d = s.begin(v, i18n.Text("Saved."))
		err = s.saveNote(v, d, n)
	}

	if x, ok := errors.AsType[*refusal](err); ok {
		n.Error = v.Lang.T(x.text)
		return s.renderNotes(v, x.code, "note.html", n)
	} else if err != nil {
		return err
	}
	s.did(v, d, time.Time{})
	return nil
}

// edit applies the form to the note, and reports whether that has changed it.
func (n *note) edit(form url.Values) (isChanged bool) {
	if title := editedText(form.Get("title"), n.Title); title != n.Title {
		n.Title = title
		setText(n.entry, "SUMMARY", title)
		isChanged = true
	}
	if text := lines(form.Get("text")); text != n.Text {
		n.Text = text
		n.entry.Del("DESCRIPTION")
		setText(n.entry, "DESCRIPTION", text)
		isChanged = true
	}
	return isChanged
}

func (s *Pages) saveNote(v *visit, d *done, n *note) error {
	touch(n.entry, s.d.Now())
	if len(n.data.Bytes()) > ical.MaxSize {
		return &refusal{http.StatusRequestEntityTooLarge, i18n.Text("A note can have at most 1 MB. Split it into several notes.")}
	}
	if n.List.ID == calendars.DefaultNotes {
		if err := s.ensureNoteList(v); err != nil {
			return err
		}
	}
	return d.put(v.Context(), n.List.ID, n.Name, n.data, n.Tag)
}

// ensureNoteList creates the list for new notes if the user lacks it.
func (s *Pages) ensureNoteList(v *visit) error {
	lists, err := s.d.NoteLists(v.Who)
	if err != nil || slices.ContainsFunc(lists, func(c Calendar) bool { return c.ID == calendars.DefaultNotes }) {
		return err
	}
	return s.program(v).create(v.Context(), calendars.DefaultNotes, "Notes", calendars.NoteItem)
}
