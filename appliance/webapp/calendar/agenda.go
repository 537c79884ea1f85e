package calendar

import (
	"cmp"
	"html/template"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/eventtext"
	"posthouse/appliance/webapp/outage"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/access"
)

// agendaPage is the data of pages/agenda.html.
type agendaPage struct {
	*shown
	Banner, LockReason string
}

// agendaDetails is what an entry of the agenda shows when it is expanded.
type agendaDetails struct {
	Call        *eventtext.Call
	Guests      string
	Description template.HTML
}

// ReplicaPages returns the pages for outage.Service.Fallbacks: a read-only list of the user's own events.
func (s *Pages) ReplicaPages() map[string]Page {
	return map[string]Page{"GET " + Path: s.serve(s.showAgenda)}
}

func (s *Pages) showAgenda(v *visit) error {
	v.Form.Set("view", string(listed))
	p := parseView(v)
	search := strings.TrimSpace(v.Form.Get("find"))
	if search != "" {
		p.Notes = append(p.Notes, v.Lang.T("Only your own events on these days were searched."))
	}
	entries, err := s.agendaEntries(v, p, strings.Fields(access.Fold(search)))
	if err != nil {
		return err
	}
	for day := p.First; day.Before(p.Until); day = midnight(day, 1) {
		p.Columns = append(p.Columns, &column{Day: day, Today: day.Equal(p.Today), Chosen: day.Equal(p.Day)})
	}
	p.fillColumns(entries)
	p.dropEmptyDays()
	replica := outage.FromContext(v.Context())
	body := agendaPage{shown: p, Banner: replica.Banner(v.Lang, v.Now), LockReason: replica.Refusal(v.Lang)}
	return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "agenda.html",
		layout.Page{Title: p.Title, Section: "calendar", User: v.Who, SearchQuery: search, Body: body})
}

// agendaEntries returns the occurrences on the page's days that contain all words.
func (s *Pages) agendaEntries(v *visit, p *shown, words []string) (entries []*entry, err error) {
	all, err := s.ticked(v)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if !c.Mine {
			continue
		}
		objects, err := s.d.StoredEvents(v.Who, c.ID, freebusy.Interval{Start: p.First, End: p.Until})
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			occurrences, err := o.Occurrences(p.First, p.Until, v.zone())
			if err != nil {
				p.Notes = append(p.Notes, v.Lang.T("Some occurrences of “%s” cannot be shown.", o.Events()[0].Text("SUMMARY")))
			}
			for _, occurrence := range occurrences {
				if containsWords(occurrence.Event, words) {
					e := s.entry(v, c, object{Component: o}, occurrence)
					e.Details = newAgendaDetails(v, occurrence.Event)
					entries = append(entries, e)
				}
			}
		}
	}
	slices.SortStableFunc(entries, func(a, b *entry) int { return a.Start.Compare(b.Start) })
	return entries, nil
}

// newAgendaDetails returns nil for an event without details.
func newAgendaDetails(v *visit, event *ical.Component) *agendaDetails {
	var guests []string
	for _, guest := range event.All("ATTENDEE") {
		if ical.Person(guest) {
			guests = append(guests, cmp.Or(guest.Param("CN"), ical.Address(guest)))
		}
	}
	details := agendaDetails{Call: eventtext.FindCall(event), Guests: strings.Join(guests, ", "),
		Description: eventtext.Description(event).HTML(v.Lang)}
	if details == (agendaDetails{}) {
		return nil
	}
	return &details
}
