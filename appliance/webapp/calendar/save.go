package calendar

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mesh/identity"
)

// save handles the buttons of the event page.
func (s *Pages) save(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	var d *done
	action, value, _ := strings.Cut(v.Form.Get("do"), " ")
	p.AtReminders = action == "add-reminder" || action == "remove-reminder"
	// A guest's reminders do not depend on what the organizer has changed, so they apply to the current version.
	isPersonal := p.CanRemind && (action == "reminders" || p.AtReminders)
	switch suit(v, action, value); {
	case v.Form.Has(proposeParam):
		return s.submitProposal(v, p, action)
	case action == keepAction:
		return s.declineProposal(v, p)
	case action == acceptAction:
		return s.acceptProposal(v, p)
	case p.Name != "" && v.Form.Get("tag") != p.Tag && !isPersonal:
		return s.reportConflict(v, p, action)
	case action == "yes" || action == "maybe" || action == "no":
		d, err = s.inChosenCalendar(v, p, func() (*done, error) { return s.answer(v, p, action) })
	case action == "reminders":
		d, err = s.inChosenCalendar(v, p, func() (*done, error) { return s.saveOwnCopy(v, p, s.begin(v, i18n.Text("Saved."))) })
	case p.AtReminders && !p.May:
		return s.invitationAgain(v, http.StatusOK, p)
	case action == "delete" || action == "sure":
		if p.May && len(p.Guests) > 0 && action != "sure" {
			p.Ask, p.Scope = true, scope(v.Form.Get("scope"))
			return s.form(v, http.StatusOK, p)
		}
		d, err = s.remove(v, p, scope(v.Form.Get("scope")))
	default:
		return s.submit(v, p, action)
	}
	if err == nil {
		s.did(v, d, p.Start.In(v.zone()))
	}
	return err
}

// reportConflict responds to a form that showed an older version of the event. It keeps what the user has entered.
func (s *Pages) reportConflict(v *visit, p *eventPage, action string) error {
	switch {
	case p.CanRemind:
		p.Error = v.Lang.T("This event has changed since you opened it. Review the details below and try again.")
		return s.invitationAgain(v, http.StatusConflict, p)
	case !p.May || !v.Form.Has("title") || action == "delete" || action == "sure":
		return &refusal{http.StatusConflict, i18n.Text("This event has changed since you opened it. Open it again.")}
	}
	s.typed(v, p)
	p.Error = v.Lang.T("This event was changed while you were editing it. Your version is shown below. Saving it replaces the other change.")
	p.Error = strings.TrimSpace(p.Error + " " + p.refusedFiles)
	return s.form(v, http.StatusConflict, p)
}

// invitationAgain shows the current version of an invitation with what the guest has entered.
func (s *Pages) invitationAgain(v *visit, code int, p *eventPage) error {
	p.Reminders, p.Comment = p.submittedReminders(v), v.Form.Get("comment")
	if which := scope(v.Form.Get("scope")); which == one || which == all {
		p.Scope = which
	}
	return s.form(v, code, p)
}

// savedTexts and deletedTexts confirm which occurrences of a series an action has changed.
var (
	savedTexts = map[scope]string{one: i18n.Text("Saved for this event only."), later: i18n.Text("Saved for this and following events."),
		all: i18n.Text("Saved for all events in the series.")}
	deletedTexts = map[scope]string{one: i18n.Text("Deleted this event only."), later: i18n.Text("Deleted this and following events."),
		all: i18n.Text("Deleted all events in the series.")}
)

// submit handles the buttons that read the form's fields.
func (s *Pages) submit(v *visit, p *eventPage, action string) error {
	is, problem := s.typed(v, p)
	switch {
	case v.Form.Get("part") == "recurrence": // recurrence.js updates the summary
		p.summarizeRecurrence()
		return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "recurrence", p)
	case p.refusedFiles != "": // whatever the button, because the form comes back without them
		p.Error = p.refusedFiles
		return s.form(v, http.StatusUnprocessableEntity, p)
	case p.AtReminders:
		return s.form(v, http.StatusOK, p)
	case action == "time":
		p.Error, p.When, p.Moved = problem, when(v, &is), problem == "" && p.Name != "" && !p.unmoved()
		return s.form(v, http.StatusOK, p)
	case action == "room" || action == "at" || action == "day" || action == "plan":
		p.Error = problem
		return s.form(v, http.StatusOK, p)
	case action == "add" || action == "enter" && problem == "" && len(is.Guests) > 0: // Enter sends no invitations
		p.Error, p.Next, p.Held = p.Lost, true, action == "enter"
		return s.form(v, http.StatusOK, p)
	}
	problem = cmp.Or(problem, p.detailProblem)
	if problem == "" {
		s.look(v, p)
		problem = p.conflictWarning(v.Form["told"])
	}
	if problem == "" {
		d, err := s.inChosenCalendar(v, p, func() (*done, error) { return s.write(v, p, p.stored, is) })
		x, isRefusal := errors.AsType[*refusal](err)
		if !isRefusal {
			if err == nil {
				s.did(v, d, p.Start.In(v.zone()))
			}
			return err
		}
		problem = v.Lang.T(x.text)
	}
	p.Error = problem
	return s.form(v, http.StatusUnprocessableEntity, p)
}

// create stores a new event.
func (s *Pages) create(v *visit, p *eventPage, d *done, is details) (*done, error) {
	e := &ical.Component{Name: "VEVENT"}
	e.Set("UID", p.ID)
	e.Set("DTSTAMP", ical.UTC(s.d.Now()))
	c := &change{Component: ical.New("", e), home: v.zone(), owner: p.Calendar.Owner, is: is}
	if err := c.applyToEvent(e); err != nil {
		return nil, err
	}
	d.meeting = meeting{calendar: p.Calendar.ID, name: p.ID + ".ics"}
	err := d.put(v.Context(), p.Calendar.ID, p.ID+".ics", c.Component, "")
	if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusPreconditionFailed {
		return nil, nil // the form was submitted twice
	}
	return d, err
}

// write stores the differences between was and is.
func (s *Pages) write(v *visit, p *eventPage, was, is details) (*done, error) {
	d := s.begin(v, i18n.Text("Saved."))
	if p.Name == "" {
		return s.create(v, p, d, is)
	}
	if !p.May {
		return nil, &refusal{http.StatusForbidden, i18n.Text("Only the organizer can reschedule this event.")}
	}
	if p.Series {
		d.Text = savedTexts[p.Scope]
	}
	in, name := p.Calendar.ID, p.Name
	if was.same(&is) { // no override, no new part, and no message to the guests
		return nil, nil
	}
	others, err := s.otherParts(v, p, p.Scope)
	if err != nil {
		return nil, err
	}
	if is.Count > 0 && continuesAfter(others, p.at, time.Time{}) {
		if is.Until, err = p.lastDay(); err != nil {
			return nil, err
		}
		is.Count = 0
	}
	// The page keeps the stored object, in case it has to show the form again.
	c := &change{Component: p.object.Clone(), home: v.zone(), owner: p.Calendar.Owner, was: was, is: is, date: p.at}
	if continuesAfter(others, p.at, is.Until) {
		c.is.Until, c.is.Count = was.Until, was.Count
	}
	d.meeting = meeting{calendar: in, name: name, date: p.at}
	var rest *ical.Component
	if p.Series && p.Scope == later {
		rest = editing.Split(c.Component, c.home, p.at)
	}
	switch {
	case !p.Series:
		err = c.applyToEvent(c.Sub[slices.Index(p.object.Sub, p.event)])
	case p.Scope == one:
		err = c.applyToEvent(editing.Detach(c.Component, c.home, p.at))
	case rest == nil:
		err = c.applyToSeries()
	default:
		following := *c
		following.Component = rest
		editing.StartNewPart(c.Component, rest, identity.NewID().String())
		err = following.applyToSeries()
	}
	if err != nil {
		return nil, err
	}
	// The old part ends first, so that its room is free for the new one.
	if err := d.put(v.Context(), in, name, c.Component, p.object.etag); err != nil {
		return nil, err
	}
	if rest != nil {
		rest.PackFiles(p.object.Component)
		d.meeting = meeting{calendar: in, name: series(rest).Value("UID") + ".ics"}
		if err := d.put(v.Context(), in, d.meeting.name, rest, ""); err != nil {
			return nil, errors.Join(err, d.back(v.Context()))
		}
		d.before[len(d.before)-1].splitFrom = series(c.Component).Value("UID")
	}
	return d, s.writeParts(v, p, d, others, was, is)
}

// remove deletes an event or occurrences of a series. For a guest, that declines the invitation.
func (s *Pages) remove(v *visit, p *eventPage, which scope) (*done, error) {
	d := s.begin(v, i18n.Text("Deleted."))
	if p.Series {
		d.Text = cmp.Or(deletedTexts[which], deletedTexts[one])
	}
	d.program.comment = v.Form.Get("comment")
	others, err := s.otherParts(v, p, which)
	if err != nil {
		return nil, err
	}
	for _, x := range others {
		if err := d.put(v.Context(), p.Calendar.ID, x.Name, nil, x.etag); err != nil {
			return nil, errors.Join(err, d.back(v.Context()))
		}
	}
	if p.Series && which != all {
		if which == later {
			if editing.Split(p.object.Component, v.zone(), p.at) == nil {
				return d, d.put(v.Context(), p.Calendar.ID, p.Name, nil, p.object.etag)
			}
		} else {
			p.object.Exclude(p.at, v.zone())
		}
		return d, d.put(v.Context(), p.Calendar.ID, p.Name, p.object.Component, p.object.etag)
	}
	return d, d.put(v.Context(), p.Calendar.ID, p.Name, nil, p.object.etag)
}

// answer stores the user's response to an invitation. A response to all events reaches every part of a split series.
func (s *Pages) answer(v *visit, p *eventPage, response string) (*done, error) {
	d := s.begin(v, i18n.Text("Response saved."))
	d.program.comment = v.Form.Get("comment")

	which, events := all, p.object.Events()
	if p.Series && scope(v.Form.Get("scope")) == one {
		which, events = one, []*ical.Component{editing.Detach(p.object.Component, v.zone(), p.at)}
		d.program.commentOn = events[0].Value("RECURRENCE-ID")
	}
	others, err := s.otherParts(v, p, which)
	if err != nil {
		return nil, err
	}
	for _, x := range others {
		events = append(events, x.Events()...)
	}

	for _, e := range events {
		for _, a := range e.All("ATTENDEE") {
			if s.d.Same(ical.Address(a), p.Calendar.Owner.Address) {
				a.SetParam("PARTSTAT", map[string]string{"yes": "ACCEPTED", "maybe": "TENTATIVE", "no": "DECLINED"}[response])
				a.SetParam("RSVP", "")
			}
		}
	}
	return s.saveOwnCopy(v, p, d, others...)
}

// saveOwnCopy stores an invitation, and those other parts of its series that the caller has changed, with the submitted reminders.
// They apply to every occurrence: an override that only held a reminder would not survive the organizer's next update of the series.
func (s *Pages) saveOwnCopy(v *visit, p *eventPage, d *done, others ...seriesPart) (_ *done, err error) {
	was, is := p.Reminders, p.submittedReminders(v)
	if len(others) == 0 && !slices.Equal(was, is) {
		if others, err = s.otherParts(v, p, all); err != nil {
			return nil, err
		}
	}

	objects := []object{p.object}
	for _, x := range others {
		objects = append(objects, x.object)
	}
	for _, o := range objects {
		for _, e := range o.Events() {
			updateReminders(e, was, is)
		}
		if err := d.put(v.Context(), p.Calendar.ID, o.Name, o.Component, o.etag); err != nil {
			return nil, errors.Join(err, d.back(v.Context()))
		}
		d.program.comment = "" // it belongs to the response
	}
	return d, nil
}

// move handles a dragged event. If guests or other occurrences are affected, it opens the form for confirmation.
func (s *Pages) move(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	if was, err := time.ParseInLocation(time.DateOnly, v.Form.Get("was"), v.zone()); err == nil {
		s.toDay(v, p, was)
	}
	if p.Series || len(p.Guests) > 0 || !p.May {
		q := url.Values{}
		for _, k := range []string{"in", "name", "date", "day", "last", "from", "to", "back"} {
			if x := v.Form.Get(k); x != "" {
				q.Set(k, x)
			}
		}
		http.Redirect(v.ResponseWriter, v.Request, Path+"/event?"+q.Encode(), http.StatusSeeOther)
		return nil
	}
	was := p.details
	if problem := p.readTime(v); problem != "" {
		return &refusal{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	d, err := s.write(v, p, was, p.details)
	if err == nil {
		s.did(v, d, p.Start)
	}
	return err
}

// toDay sets the form's dates for an event that was dragged from the day was, which may be any of the days that it covers.
func (s *Pages) toDay(v *visit, p *eventPage, was time.Time) {
	to, err := time.ParseInLocation(time.DateOnly, v.Form.Get("day"), v.zone())
	if err != nil {
		return
	}
	days := int(to.Sub(was).Round(24*time.Hour).Hours() / 24)
	p.Start, p.End = p.Start.AddDate(0, 0, days), p.End.AddDate(0, 0, days)
	p.setTimeFields(v.Form)
	p.Interval = p.was
}

// setTimeFields writes the page's start and end to the fields of a submitted form.
func (p *eventPage) setTimeFields(f url.Values) {
	p.fields()
	for k, x := range map[string]string{"day": p.Day, "last": p.Last, "from": p.From, "to": p.To} {
		f.Set(k, x)
	}
}

// did redirects to the calendar, which offers to undo d. d is nil if nothing has changed.
func (s *Pages) did(v *visit, d *done, day time.Time) {
	u, err := url.Parse(v.Form.Get("back"))
	if err != nil || !strings.HasPrefix(v.Form.Get("back"), Path+"?") {
		u = &url.URL{Path: Path}
	}
	q := u.Query()
	if q.Del("did"); !day.IsZero() {
		q.Set("day", day.Format(time.DateOnly))
	}
	if d != nil {
		q.Set("did", s.undo.Add(v.Who.Mailbox, d, d.sizeBytes()))
	}
	u.RawQuery = q.Encode()
	s.redirect(v, u.String())
}

// takeBack undoes an action.
func (s *Pages) takeBack(v *visit) error {
	d, _ := s.undo.Take(v.Form.Get("did"), v.Who.Mailbox)
	if d == nil {
		return &refusal{http.StatusGone, i18n.Text("This action can no longer be undone.")}
	}
	ctx, cancel := context.WithTimeout(v.Context(), answerLimit)
	defer cancel()
	if err := d.back(ctx); err != nil {
		return err
	}
	s.redirect(v, v.Form.Get("back"))
	return nil
}
