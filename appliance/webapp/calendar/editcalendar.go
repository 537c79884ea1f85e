package calendar

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// calendarParam names the calendar to edit, or is empty for a new one.
const calendarParam = "calendar"

const maxNameLength = 100 // characters

var errNoCalendar = &refusal{http.StatusNotFound, i18n.Text("This calendar no longer exists.")}

// calendarForm is the data of pages/editcalendar.html.
type calendarForm struct {
	ID, Name         string
	Color            int
	IsNew, CanDelete bool
	Back, Error      string
	// Confirms is true while the page asks whether to delete the calendar with its events and tasks.
	Confirms             bool
	Events, Tasks, Notes int

	others []ticked // the user's other calendars
}

// Colors returns the colors to choose from.
func (*calendarForm) Colors() []Colour { return Colours }

// openCalendarForm returns the form for one of the user's own calendars, or for a new one.
func (s *Pages) openCalendarForm(v *visit) (*calendarForm, error) {
	all, err := s.ticked(v)
	if err != nil {
		return nil, err
	}
	p := &calendarForm{ID: v.Form.Get(calendarParam), Back: v.Form.Get("back"), IsNew: true, Color: leastUsedColor(all)}
	if !strings.HasPrefix(p.Back, Path+"?") {
		p.Back = Path
	}
	for _, c := range all {
		switch {
		case !c.Mine || c.Internet:
		case c.ID == p.ID:
			p.Name, p.Color, p.IsNew, p.CanDelete = c.Label, c.Colour, false, c.ID != calendars.DefaultCalendar
		default:
			p.others = append(p.others, c)
		}
	}
	// The form of a new calendar has its ID, so that submitting it twice creates one calendar.
	if p.ID == "" {
		p.ID = identity.NewID().String()
	} else if _, err := mesh.ParseID(p.ID); p.IsNew && (err != nil || !v.PostForm.Has("new")) {
		return nil, errNoCalendar
	}
	return p, nil
}

// leastUsedColor returns the first of the colors that the fewest visible calendars have.
func leastUsedColor(all []ticked) int {
	uses := make([]int, len(Colours))
	for _, c := range all {
		if c.On || c.Mine {
			uses[c.Colour]++
		}
	}
	return slices.Index(uses, slices.Min(uses))
}

// editCalendar shows the form and handles its buttons.
func (s *Pages) editCalendar(v *visit) error {
	p, err := s.openCalendarForm(v)
	if errors.Is(err, errNoCalendar) && v.PostForm.Get("do") == "sure" { // already deleted
		s.redirect(v, v.Form.Get("back"))
		return nil
	} else if err != nil {
		return err
	}
	switch action := v.PostForm.Get("do"); {
	case action == "save":
		err = s.saveCalendar(v, p)
	case action == "remove" && p.CanDelete:
		if p.Events, err = s.program(v).count(v.Context(), p.ID, "VEVENT"); err == nil {
			p.Tasks, err = s.program(v).count(v.Context(), p.ID, "VTODO")
		}
		if err == nil {
			p.Notes, err = s.program(v).count(v.Context(), p.ID, "VJOURNAL")
		}
		if p.Confirms = true; err == nil {
			return s.renderCalendarForm(v, http.StatusOK, p)
		}
	case action == "sure" && p.CanDelete:
		err = s.program(v).put(v.Context(), p.ID, "", nil, "*")
	default:
		return s.renderCalendarForm(v, http.StatusOK, p)
	}
	if err != nil {
		return err
	} else if p.Error != "" {
		return s.renderCalendarForm(v, http.StatusUnprocessableEntity, p)
	}
	s.redirect(v, p.Back)
	return nil
}

func (s *Pages) renderCalendarForm(v *visit, code int, p *calendarForm) error {
	title := v.Lang.T("Edit calendar")
	if p.IsNew {
		title = v.Lang.T("New calendar")
	}
	return s.draw(v, code, "editcalendar.html", title, p)
}

// saveCalendar creates or changes the calendar, or sets p.Error. It writes only what the user has changed, because the form shows
// a translated name and the nearest of its colors.
func (s *Pages) saveCalendar(v *visit, p *calendarForm) error {
	var properties string
	if color, err := strconv.Atoi(v.PostForm.Get("color")); err == nil && color >= 0 && color < len(Colours) && (p.IsNew || color != p.Color) {
		p.Color = color
		properties = `<calendar-color xmlns="http://apple.com/ns/ical/">` + Colours[color].Ink + `</calendar-color>`
	}
	if typed := v.PostForm.Get("name"); p.IsNew || typed != p.Name {
		p.Name = strings.Join(strings.Fields(typed), " ")
		if p.Name == "" || utf8.RuneCountInString(p.Name) > maxNameLength {
			p.Error = v.Lang.T("Enter a name of at most %d characters.", maxNameLength)
			return nil
		}
		if slices.ContainsFunc(p.others, func(c ticked) bool { return strings.EqualFold(c.Label, p.Name) || c.Name == p.Name }) {
			p.Error = v.Lang.T("You already have a calendar with this name. Choose another name.")
			return nil
		}
		properties += nameProperty(p.Name)
	}
	method, body := "PROPPATCH", fmt.Appendf(nil, changeBody, properties)
	if p.IsNew {
		method, body = "MKCALENDAR", fmt.Appendf(nil, createBody, properties, "VEVENT")
	}
	a, err := s.program(v).ask(v.Context(), method, s.program(v).path(p.ID, ""), body)
	switch {
	case err != nil || a.code/100 == 2:
		return err
	case p.IsNew && a.code == http.StatusMethodNotAllowed: // a double click has just created it
		return nil
	case p.IsNew && bytes.Contains(a.body.Bytes(), []byte("quota-not-exceeded")):
		p.Error = v.Lang.T("You can have at most %d calendars, task lists and address books. Delete one first.", calendars.MaxCollections)
		return nil
	}
	return a.refused()
}
