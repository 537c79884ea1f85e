package calendar

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/scheduling"
)

// The find-a-time page holds the whole event form in one hidden field, and posts it back to the form's own URL. Private details
// thus stay out of URLs, and an older office that forwards the requests needs no new route.

// findTime shows the times at which the calendar's owner, the guests and the rooms of the submitted form are free.
func (s *Pages) findTime(v *visit, p *eventPage) {
	e := scheduling.Event{Form: v.Form.Encode(), Title: p.Title, Day: p.Day, Length: p.End.Sub(p.Start)}
	for _, x := range append([]Somebody{p.Calendar.Owner}, p.Guests...) {
		e.Attendees = append(e.Attendees, scheduling.Invitee{Address: x.Address, Name: x.Name, IsRoom: x.Room})
	}
	s.d.FindTime(v.ResponseWriter, v.Request, v.Who, e)
}

// restoreEventForm replaces v.Form with the event form that the find-a-time page has posted back, and applies the selected time.
// It does nothing for other requests. The page's own fields remain in v.PostForm.
func restoreEventForm(v *visit) error {
	if !v.PostForm.Has(scheduling.EventFormField) {
		return nil
	}
	outdated := &refusal{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	f, err := url.ParseQuery(v.PostForm.Get(scheduling.EventFormField))
	if err != nil {
		return outdated
	}
	v.Form = f
	if !v.PostForm.Has("time") { // another search
		f.Set("do", "plan")
		return nil
	}
	f.Set("do", "resume")
	selected := v.PostForm.Get("time")
	if selected == "" { // Back
		return nil
	}
	var start, end int64
	if _, err := fmt.Sscan(selected, &start, &end); err != nil {
		return outdated
	}
	zone := v.zone()
	if city := strings.TrimSpace(f.Get("zone")); city != "" {
		if other, ok := zoneOf(city); ok {
			zone = other
		}
	}
	var p eventPage
	p.Start, p.End = time.Unix(start, 0).In(zone), time.Unix(end, 0).In(zone)
	p.setTimeFields(f)
	f.Del("allday")
	return nil
}
