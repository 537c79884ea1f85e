package calendar

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
)

const (
	// proposeParam opens the form for proposing a time. It is a parameter because an older front office forwards no new paths.
	proposeParam = "propose"
	// acceptAction is the value of "do" with which an organizer accepts a proposed time.
	acceptAction = "accept-time"
)

var errCannotPropose = &refusal{http.StatusConflict, i18n.Text("You cannot propose a new time for this event.")}

// eventFields returns the parameters that name an event or, unless date is zero, the occurrence with that recurrence ID.
// The pages read the date of an all-day event in the browser's zone.
func eventFields(calendar, name string, date time.Time, isAllDay bool, zone *time.Location) url.Values {
	fields := url.Values{"in": {calendar}, "name": {name}}
	if date.IsZero() {
		return fields
	}
	if isAllDay {
		date = time.Date(date.Year(), date.Month(), date.Day(), 0, 0, 0, 0, zone)
	}
	fields.Set("date", ical.UTC(date))
	return fields
}

// ProposalURL returns the URL of the form for proposing another time for an invitation, or "" if the user cannot.
func ProposalURL(m *schedule.Meeting, zone *time.Location) string {
	if !m.Open || m.Name == "" || !schedule.AllowsProposals(m.Event) {
		return ""
	}
	return Path + "/event?" + eventFields(m.Collection, m.Name, m.Date, m.AllDay, zone).Encode() + "&" + proposeParam
}

// ProposalURL returns the URL of the form for proposing another time, or "" if the user cannot.
func (p *eventPage) ProposalURL() string {
	isGuest := p.Calendar.Mine && !p.May && p.Answer != ""
	if !isGuest || !schedule.AllowsProposals(p.event) {
		return ""
	}
	return Path + "/event?" + url.Values{"in": {p.Calendar.ID}, "name": {p.Name}, "date": {p.Date}}.Encode() + "&" + proposeParam
}

// showProposalForm shows the form with the availability of the organizer and the other guests.
func (s *Pages) showProposalForm(v *visit, code int, p *eventPage) error {
	if p.ProposalURL() == "" {
		return errCannotPropose
	}
	p.IsProposing = true
	p.Scope = one
	organizer := invited{Somebody: s.participant(v, p, p.event.Get("ORGANIZER")), On: true}
	others := slices.DeleteFunc(p.Invited, func(x invited) bool { return s.d.Same(x.Address, v.Who.Address) })
	p.Invited = slices.Insert(others, 0, organizer)
	s.showAvailability(v, p)
	return s.form(v, code, p)
}

// submitProposal handles the buttons of that form.
func (s *Pages) submitProposal(v *visit, p *eventPage, action string) error {
	if p.ProposalURL() == "" {
		return errCannotPropose
	}
	p.Comment = v.Form.Get("comment")
	p.Error = p.readTime(v)
	switch {
	case p.Error != "":
	case action != proposeParam: // a button of the availability grid
		return s.showProposalForm(v, http.StatusOK, p)
	case v.Form.Get("tag") != p.Tag:
		p.Error = v.Lang.T("This event has changed since you opened it. Review the details below and try again.")
	case p.unmoved() || !p.End.After(v.Now):
		p.Error = v.Lang.T("Choose a different time in the future.")
	}
	if p.Error != "" {
		return s.showProposalForm(v, http.StatusUnprocessableEntity, p)
	}
	event := p.event
	if p.Series {
		event = single(p.object.Component, v.zone(), p.at)
	}
	err := s.d.Propose(v.Context(), v.Who, event, p.Interval, p.Comment)
	if errors.Is(err, calendars.ErrNothingToAnswer) {
		return errCannotPropose
	} else if err != nil {
		return err
	}
	s.did(v, &done{Text: i18n.Text("Proposal sent. The event moves if the organizer accepts it."), IsFinal: true}, p.was.Start)
	return nil
}

// readTime gives the page the time in the submitted fields. problem tells the user what to correct.
func (p *eventPage) readTime(v *visit) (problem string) {
	p.Day = v.Form.Get("day")
	p.Last = v.Form.Get("last")
	p.From = v.Form.Get("from")
	p.To = v.Form.Get("to")
	moved := p.details
	problem = within(v, p, &moved)
	if problem == "" {
		p.details = moved
	}
	return problem
}

// AcceptanceFields returns the fields that a form posts to Path + "/event" to accept an open proposal.
func AcceptanceFields(proposal *calendars.Proposal, zone *time.Location) url.Values {
	current := proposal.Current
	fields := eventFields(proposal.Collection, proposal.Name, current.Date, current.AllDay, zone)
	fields.Set("do", acceptAction)
	fields.Set("sequence", current.Event.Value("SEQUENCE"))
	if proposal.IsForSeries {
		fields.Set("scope", string(all))
	}
	page := eventPage{details: details{Interval: proposal.Proposed.Interval, AllDay: proposal.Proposed.AllDay}}
	if page.AllDay {
		fields.Set("allday", "yes")
	} else {
		page.Start = page.Start.In(zone)
		page.End = page.End.In(zone)
	}
	page.setTimeFields(fields)
	return fields
}

// acceptProposal moves a meeting to the proposed time. It asks first if that moves a whole series or loses a room.
func (s *Pages) acceptProposal(v *visit, p *eventPage) error {
	if p.Name == "" || !p.May {
		return &refusal{http.StatusForbidden, i18n.Text("Only the organizer can reschedule this event.")}
	}
	p.AllDay = v.Form.Has("allday")
	if problem := p.readTime(v); problem != "" {
		return &refusal{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	if !p.unmoved() && v.Form.Get("sequence") != p.event.Value("SEQUENCE") {
		return &refusal{http.StatusConflict, i18n.Text("This event has changed since you opened it. Open it again.")}
	}
	if scope(v.Form.Get("scope")) == all {
		p.Scope = all
	}
	s.chosen(v, p)
	s.look(v, p)
	if p.Scope == all || len(p.NoRoom) > 0 {
		p.When = when(v, &p.details)
		p.Moved = true
		return s.form(v, http.StatusOK, p)
	}
	d, err := s.write(v, p, p.stored, p.details)
	if err == nil {
		s.did(v, d, p.Start)
	}
	return err
}
