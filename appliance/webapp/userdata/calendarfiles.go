package userdata

import "posthouse/appliance/webapp/calendarfiles"

// newCalendarFiles creates the calendar's import and export page.
func (p *Service) newCalendarFiles() (*calendarfiles.Service, error) {
	return calendarfiles.New(calendarfiles.Deps{CheckStarted: p.Lifecycle.CheckStarted, Store: p.Calendars, Calendars: p.readable,
		TaskLists: p.taskLists, ServeDAV: p.serveDAV, TimeZone: p.Company.TimeZone, Now: p.Now, Log: p.NewLogger("webcalendar"),
		ConserveMemory: p.Env.ConserveMemory})
}
