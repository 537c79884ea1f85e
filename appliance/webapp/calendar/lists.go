package calendar

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/mailstore/calendars"
	"posthouse/mesh/identity"
)

// firstList is the task list that every user has, and the default for new tasks.
const firstList = "tasks"

// The requests that create a calendar for one kind of component (RFC 4791 section 5.3.1) and that change its properties.
const (
	createBody = `<c:mkcalendar xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:set><d:prop>%s` +
		`<c:supported-calendar-component-set><c:comp name="%s"/></c:supported-calendar-component-set></d:prop></d:set></c:mkcalendar>`
	changeBody = `<d:propertyupdate xmlns:d="DAV:"><d:set><d:prop>%s</d:prop></d:set></d:propertyupdate>`
)

// nameProperty returns the XML of a calendar's name.
func nameProperty(name string) string {
	var text strings.Builder
	xml.Escape(&text, []byte(name))
	return "<d:displayname>" + text.String() + "</d:displayname>"
}

// create makes a list for one type of items.
func (p program) create(ctx context.Context, id, name string, items calendars.ItemType) error {
	a, err := p.ask(ctx, "MKCALENDAR", p.path(id, ""), fmt.Appendf(nil, createBody, nameProperty(name), items))
	if err == nil && a.code/100 != 2 {
		err = a.refused()
	}
	return err
}

// changeLists creates or deletes a task list, or handles the form of a calendar.
func (s *Pages) changeLists(v *visit) error {
	if v.Form.Has(calendarParam) {
		return s.editCalendar(v)
	}
	to := at(tasked, v.Now)
	if v.Form.Get("do") != "add" {
		removed, err := s.removeList(v)
		if err == nil && removed {
			s.redirect(v, to)
		}
		return err
	}
	name := strings.TrimSpace(v.Form.Get("name"))
	if name == "" {
		s.redirect(v, to)
		return nil
	}
	id := identity.NewID().String()
	if err := s.program(v).create(v.Context(), id, name, calendars.TaskItem); err != nil {
		return err
	}
	s.redirect(v, to+"&"+url.Values{"in": {id}}.Encode())
	return nil
}

// listPage is the confirmation for deleting a list that has tasks.
type listPage struct {
	List         ticked
	Tasks, Notes int
}

// removeList deletes one of the user's lists. If the list has tasks, it first asks for confirmation.
func (s *Pages) removeList(v *visit) (removed bool, err error) {
	list, ok, err := s.removable(v, v.Form.Get("in"))
	if err != nil || !ok {
		return err == nil, err // already deleted
	}
	p := s.program(v)
	tasks, err := p.count(v.Context(), list.ID, "VTODO")
	if err != nil {
		return false, err
	}
	notes, err := p.count(v.Context(), list.ID, "VJOURNAL")
	if err != nil {
		return false, err
	}
	if tasks+notes > 0 && v.Form.Get("do") != "sure" {
		return false, s.draw(v, http.StatusOK, "removelist.html", list.Label, listPage{list, tasks, notes})
	}
	a, err := p.ask(v.Context(), http.MethodDelete, p.path(list.ID, ""), nil)
	if err == nil && a.code/100 != 2 {
		err = a.refused()
	}
	return err == nil, err
}

// removable returns a list if the user may delete it: the user's own, except the first list and
// calendars that also hold events.
func (s *Pages) removable(v *visit, id string) (list ticked, ok bool, err error) {
	lists, err := s.taskLists(v)
	if err != nil {
		return list, false, err
	}
	cs, err := s.d.Calendars(v.Who)
	i := slices.IndexFunc(lists, func(c ticked) bool { return c.ID == id && c.Mine && c.Write && id != firstList })
	if err != nil || i < 0 || slices.ContainsFunc(cs, func(c Calendar) bool { return c.ID == id }) {
		return list, false, err
	}
	return lists[i], true, nil
}
