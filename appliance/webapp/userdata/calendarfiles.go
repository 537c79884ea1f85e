package userdata

import "posthouse/appliance/webapp/calendarfiles"

// newCalendarFiles creates the calendar's import and export page.
func (p *Service) newCalendarFiles() (*calendarfiles.Service, error) {
	h := p.Host
	h.Log = p.NewLogger("webcalendar")
	return calendarfiles.New(h, calendarfiles.Deps{Calendars: p.readable, TaskLists: p.taskLists, ServeDAV: p.serveDAV})
}
