package calendar

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// Meetings reads and changes the proposed times in the calendar of owner; see calendarserver.Service.
type Meetings interface {
	Act(ctx context.Context, who portal.User, owner mesh.MailboxID, action calendars.Action) error
	ProposedTimes(ctx context.Context, who portal.User, owner mesh.MailboxID, data []byte) ([]schedule.ProposedTime, error)
}

const (
	// proposeParam opens the form for proposing a time.
	proposeParam = "propose"
	// acceptAction is the value of "do" with which an organizer accepts a proposed time, and keepAction declines it.
	acceptAction = "accept-time"
	keepAction   = "keep-time"
)

var errCannotPropose = &refusal{http.StatusConflict, i18n.Text("You cannot propose a new time for this event.")}

func sameDateIn(t time.Time, zone *time.Location) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, zone)
}

// eventFields returns the parameters that name an event or, unless date is zero, the occurrence with that recurrence ID.
// The pages read the date of an all-day event in the browser's zone.
func eventFields(calendar, name string, date time.Time, isAllDay bool, zone *time.Location) url.Values {
	fields := url.Values{"in": {calendar}, "name": {name}}
	if date.IsZero() {
		return fields
	}
	if isAllDay {
		date = sameDateIn(date, zone)
	}
	fields.Set("date", ical.UTC(date))
	return fields
}

// ProposalURL returns the URL of the form for proposing another time for an invitation, or "" if the user cannot.
func ProposalURL(m *schedule.Meeting, zone *time.Location) string {
	isStored := m.Kept && m.Name != "" && !m.IsUnapplied
	if !m.Open || !isStored || !schedule.AllowsProposals(m.Event) {
		return ""
	}
	return Path + "/event?" + eventFields(m.Collection, m.Name, m.Date, m.AllDay, zone).Encode() + "&" + proposeParam
}

// ProposalURL returns the URL of the form for proposing another time, or "" if the user cannot.
func (p *eventPage) ProposalURL() string {
	isGuest := !p.May && p.Answer != ""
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
	others := slices.DeleteFunc(p.Invited, func(x invited) bool { return s.d.Same(x.Address, p.Calendar.Owner.Address) })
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
	err := s.act(v, p, calendars.Action{Kind: calendars.ProposeTime, To: p.Interval, Comment: p.Comment})
	if err != nil {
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
	addProposalFields(fields, proposal.Time, current.Event, proposal.IsForSeries, zone)
	return fields
}

// addProposalFields adds the fields with which the organizer accepts or declines a proposal for an event.
func addProposalFields(fields url.Values, proposal schedule.ProposedTime, event *ical.Component, isForSeries bool, zone *time.Location) {
	fields.Set("proposal", proposalID(proposal))
	fields.Set("sequence", event.Value("SEQUENCE"))
	if isForSeries {
		fields.Set("scope", string(all))
	}
	if proposal.IsAllDay {
		fields.Set("allday", "yes")
	}

	page := eventPage{details: *proposedDetails(proposal, zone)}
	page.setTimeFields(fields)
}

func proposalID(p schedule.ProposedTime) string { return p.Guest + " " + p.Date + " " + p.Stamp }

// proposedDetails returns a proposed time in the user's zone.
func proposedDetails(proposal schedule.ProposedTime, zone *time.Location) *details {
	d := &details{AllDay: proposal.IsAllDay}
	if d.AllDay {
		const slack = time.Hour // a day is an hour longer when clocks are set back
		d.Start = sameDateIn(proposal.To.Start, zone)
		d.End = sameDateIn(proposal.To.End.Add(slack), zone)
	} else {
		d.Start = proposal.To.Start.In(zone)
		d.End = proposal.To.End.In(zone)
	}
	return d
}

// occurrenceData returns an object that identifies the opened event or occurrence.
func (p *eventPage) occurrenceData() []byte {
	event := p.event
	if p.Series && event.Get("RECURRENCE-ID") == nil {
		event = editing.NewOverride(p.object.Component, p.home, p.at)
	}
	return ical.New("", event).Bytes()
}

// ExplainActionError returns the status and the untranslated text for an error of Meetings.Act. The text is "" for an internal error.
func ExplainActionError(err error) (status int, text string) {
	switch {
	case errors.Is(err, calendars.ErrNothingToAnswer), errors.Is(err, calendars.ErrNotDelegated):
		return http.StatusConflict, i18n.Text("This page is out of date. Reload it and try again.")
	case errors.Is(err, peer.ErrOffline):
		return http.StatusServiceUnavailable, i18n.Text("The office that hosts this calendar is unreachable. Try again later.")
	}
	return http.StatusInternalServerError, ""
}

// act performs an action for the opened event or occurrence.
func (s *Pages) act(v *visit, p *eventPage, action calendars.Action) error {
	action.Data = p.occurrenceData()
	err := s.d.Meetings.Act(v.Context(), v.Who, p.Calendar.Mailbox, action)
	if status, text := ExplainActionError(err); text != "" {
		return &refusal{status, text}
	}
	return err
}

// proposedTimes returns the proposals for the opened event or occurrence, if the user may change it.
func (s *Pages) proposedTimes(v *visit, p *eventPage) []schedule.ProposedTime {
	if p.Name == "" || len(p.Guests) == 0 || !p.Calendar.canChange(p.object.Component) {
		return nil
	}
	return s.readProposals(v, p)
}

func (s *Pages) readProposals(v *visit, p *eventPage) []schedule.ProposedTime {
	proposals, err := s.d.Meetings.ProposedTimes(v.Context(), v.Who, p.Calendar.Mailbox, p.occurrenceData())
	if err != nil { // the event is still usable
		s.d.Log.Warn("cannot read proposed times", "user", v.Who.Address, "err", err)
	}
	return proposals
}

// describeWaitingChange returns entry.WaitingChange. Only the owner gets it, so a grid never waits for another office.
func (s *Pages) describeWaitingChange(v *visit, c Calendar, o object, x ical.Occurrence) string {
	if c.Mailbox != v.Who.Mailbox || x.Event.Get("ORGANIZER") == nil {
		return ""
	}

	p := &eventPage{Calendar: c, Series: !x.ID.IsZero(), object: o, event: x.Event, at: x.ID, home: v.zone()}
	proposals := s.readProposals(v, p)
	switch i := slices.IndexFunc(proposals, schedule.ProposedTime.IsWaitingChange); {
	case i < 0:
		return ""
	case proposals[i].IsCancellation:
		return v.Lang.T("A cancellation is waiting")
	}
	return v.Lang.T("A change is waiting")
}

// shownProposal is a proposed time on an event's page or popover.
type shownProposal struct {
	schedule.ProposedTime
	Heading, When string
	Fields        url.Values // of the form that decides on it; nil for the guest who has proposed it
}

func (s *Pages) shownProposals(v *visit, p *eventPage) (shown []shownProposal) {
	for _, proposal := range s.proposedTimes(v, p) {
		x := shownProposal{ProposedTime: proposal, When: when(v, proposedDetails(proposal, v.zone()))}
		switch {
		case proposal.IsWaitingChange():
			x.Fields = url.Values{"in": {p.Calendar.ID}, "name": {p.Name}, "date": {p.Date}, "back": {v.Form.Get("back")}}
			x.Fields.Set("proposal", proposalID(proposal))
		case proposal.IsDeclined && p.May:
			continue
		case proposal.IsDeclined:
			x.Heading = v.Lang.T("Proposal declined")
		case p.May:
			x.Heading = v.Lang.T("New time proposed by %s", s.somebody(p, proposal.Guest, "").Name)
			x.Fields = url.Values{"in": {p.Calendar.ID}, "name": {p.Name}, "date": {p.Date}, "back": {v.Form.Get("back")}}
			addProposalFields(x.Fields, proposal, p.event, p.Series && proposal.Date == "", v.zone())
		default:
			x.Heading = v.Lang.T("New time proposed")
		}
		shown = append(shown, x)
	}
	return shown
}

// declineProposal notifies a guest that the meeting keeps its time, or dismisses a waiting change.
func (s *Pages) declineProposal(v *visit, p *eventPage) error {
	proposals := s.proposedTimes(v, p)
	i := slices.IndexFunc(proposals, func(x schedule.ProposedTime) bool { return proposalID(x) == v.Form.Get("proposal") })
	if i < 0 {
		return &refusal{http.StatusConflict, i18n.Text("This event has changed since you opened it. Open it again.")}
	}

	err := s.act(v, p, calendars.Action{Kind: calendars.KeepTime, Proposal: proposals[i]})
	text := i18n.Text("Proposal declined")
	if proposals[i].IsWaitingChange() {
		text = i18n.Text("Change dismissed. You can still apply it in the message.")
	}
	if err == nil {
		s.did(v, &done{Text: text, IsFinal: true}, p.Start)
	}
	return err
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
