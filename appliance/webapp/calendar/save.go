package calendar

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
	"posthouse/mesh/identity"
)

// save does what a button of the form says.
func (s *Pages) save(v *visit) error {
	p, err := s.open(v)
	if err != nil {
		return err
	}
	if p.Name != "" && v.Form.Get("tag") != p.Tag {
		return &refusal{http.StatusConflict, i18n.Text("This event has changed since you opened it. Open it again.")}
	}
	var d *done
	do, value, _ := strings.Cut(v.Form.Get("do"), " ")
	switch suit(v, do, value); do {
	case "yes", "maybe", "no":
		d, err = s.answer(v, p, do)
	case "delete", "sure":
		if p.May && len(p.Guests) > 0 && do != "sure" {
			p.Ask, p.Scope = true, scope(v.Form.Get("scope"))
			return s.form(v, http.StatusOK, p)
		}
		d, err = s.remove(v, p, scope(v.Form.Get("scope")))
	default:
		was := p.details
		is, wrong := s.typed(v, p)
		if wrong == "" && p.Series && p.Scope == one && (was.Repeats != is.Repeats || !was.Until.Equal(is.Until)) {
			wrong = v.Lang.T("The recurrence cannot be changed for a single event. Select “This and following events” or “All events”.")
		}
		if do == "plan" {
			http.Redirect(v.ResponseWriter, v.Request, p.plan(), http.StatusSeeOther)
			return nil
		}
		if do == "room" || do == "at" {
			p.Error = wrong
			return s.form(v, http.StatusOK, p)
		}
		if do == "add" || do == "enter" && wrong == "" && len(is.Guests) > 0 { // Enter invites nobody
			p.Error, p.Next, p.Held = p.Lost, true, do == "enter"
			return s.form(v, http.StatusOK, p)
		}
		if wrong == "" {
			s.look(v, p)
			wrong = p.conflictWarning(v.Form["told"])
		}
		if wrong == "" {
			d, err = s.write(v, p, was, is)
		}
		if x, ok := errors.AsType[*refusal](err); ok {
			wrong = v.Lang.T(x.text)
		}
		if wrong != "" {
			p.Error = wrong
			return s.form(v, http.StatusUnprocessableEntity, p)
		}
	}
	if err != nil {
		return err
	}
	s.did(v, d, p.Start.In(v.zone()))
	return nil
}

// write writes the event as somebody wants it.
func (s *Pages) write(v *visit, p *eventPage, was, is details) (*done, error) {
	d := s.begin(v, i18n.Text("Saved."))
	c := &change{Component: p.object.Component, home: v.zone(), owner: p.Calendar.Owner, was: was, is: is}
	if p.Name == "" {
		e := &ical.Component{Name: "VEVENT"}
		e.Set("UID", p.ID)
		e.Set("DTSTAMP", ical.UTC(s.d.Now()))
		c.Component, c.was = ical.New("", e), details{}
		c.alone(e)
		d.meeting = meeting{calendar: p.Calendar.ID, name: p.ID + ".ics"}
		err := d.put(v.Context(), p.Calendar.ID, p.ID+".ics", c.Component, "")
		if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusPreconditionFailed {
			return nil, nil // the form was sent twice
		}
		return d, err
	}
	if !p.May {
		return nil, &refusal{http.StatusForbidden, i18n.Text("Only the organizer can reschedule this event.")}
	}
	in, name := p.Calendar.ID, p.Name
	others, err := s.otherParts(v, p, p.Scope)
	if err != nil {
		return nil, err
	}
	if goesOn(others, p.at, is.Until) {
		c.is.Until = was.Until
	}
	d.meeting = meeting{calendar: in, name: name, date: p.at}
	e := series(c.Component)
	switch {
	case !p.Series:
		c.alone(p.event)
	case p.Scope == all:
		c.whole(e)
	case p.Scope == later:
		rest := c.cut(p.at)
		if rest == nil {
			c.whole(e)
			break
		}
		id := identity.NewID().String()
		d.meeting = meeting{calendar: in, name: id + ".ics"}
		carry(e, series(rest), id)
		// The old series ends first: its room has to be free for the new one.
		if err := d.put(v.Context(), in, name, c.Component, p.object.etag); err != nil {
			return nil, err
		}
		for _, x := range rest.Events() {
			x.Set("UID", id)
			x.Del("SEQUENCE")
		}
		c.Component = rest
		c.whole(series(rest))
		if err := d.put(v.Context(), in, id+".ics", rest, ""); err != nil {
			return nil, errors.Join(err, d.back(v.Context()))
		}
		return d, s.writeParts(v, p, d, others, was, is)
	default:
		c.alone(single(c.Component, c.home, p.at))
	}
	if err := d.put(v.Context(), in, name, c.Component, p.object.etag); err != nil {
		return nil, err
	}
	return d, s.writeParts(v, p, d, others, was, is)
}

// remove deletes an event, or dates of a series. Who is only invited declines by it.
func (s *Pages) remove(v *visit, p *eventPage, which scope) (*done, error) {
	d := s.begin(v, i18n.Text("Deleted."))
	d.program.comment = v.Form.Get("comment")
	c := &change{Component: p.object.Component, home: v.zone()}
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
			if c.cut(p.at) == nil {
				return d, d.put(v.Context(), p.Calendar.ID, p.Name, nil, p.object.etag)
			}
		} else {
			c.without(p.at)
		}
		return d, d.put(v.Context(), p.Calendar.ID, p.Name, c.Component, p.object.etag)
	}
	return d, d.put(v.Context(), p.Calendar.ID, p.Name, nil, p.object.etag)
}

// answer tells who invites whether the person comes.
func (s *Pages) answer(v *visit, p *eventPage, says string) (*done, error) {
	d := s.begin(v, i18n.Text("Response saved."))
	d.program.comment = v.Form.Get("comment")
	o, events := p.object.Component, p.object.Events()
	if p.Series && scope(v.Form.Get("scope")) == one {
		events = []*ical.Component{single(o, v.zone(), p.at)}
		d.program.commentOn = events[0].Value("RECURRENCE-ID")
	}
	for _, e := range events {
		for _, a := range e.All("ATTENDEE") {
			if s.d.Same(ical.Address(a), p.Calendar.Owner.Address) {
				a.SetParam("PARTSTAT", map[string]string{"yes": "ACCEPTED", "maybe": "TENTATIVE", "no": "DECLINED"}[says])
				a.SetParam("RSVP", "")
			}
		}
	}
	return d, d.put(v.Context(), p.Calendar.ID, p.Name, o, p.object.etag)
}

// move takes an event to where the mouse has put it. When others are concerned, or other dates,
// the form asks.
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
	is := p.details
	p.Day, p.Last, p.From, p.To = v.Form.Get("day"), v.Form.Get("last"), v.Form.Get("from"), v.Form.Get("to")
	if wrong := within(v, p, &is); wrong != "" {
		return &refusal{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	d, err := s.write(v, p, p.details, is)
	if err == nil {
		s.did(v, d, is.Start)
	}
	return err
}

// toDay writes into the form when an event takes place that was taken from one day to another, by
// the part of it that stood there.
func (s *Pages) toDay(v *visit, p *eventPage, was time.Time) {
	to, err := time.ParseInLocation(time.DateOnly, v.Form.Get("day"), v.zone())
	if err != nil {
		return
	}
	days := int(to.Sub(was).Round(24*time.Hour).Hours() / 24)
	p.Start, p.End = p.Start.AddDate(0, 0, days), p.End.AddDate(0, 0, days)
	p.fields()
	for k, x := range map[string]string{"day": p.Day, "last": p.Last, "from": p.From, "to": p.To} {
		v.Form.Set(k, x)
	}
	p.Interval = p.was
}

// did leads back to the calendar, which offers to take back what was done; nil: nothing was.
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
		q.Set("did", s.undo.add(d))
	}
	u.RawQuery = q.Encode()
	s.lead(v, u.String())
}

// takeBack takes back what was done last.
func (s *Pages) takeBack(v *visit) error {
	d := s.undo.take(v.Form.Get("did"), v.Who.Mailbox)
	if d == nil {
		return &refusal{http.StatusGone, i18n.Text("This action can no longer be undone.")}
	}
	ctx, cancel := context.WithTimeout(v.Context(), answerLimit)
	defer cancel()
	if err := d.back(ctx); err != nil {
		return err
	}
	s.lead(v, v.Form.Get("back"))
	return nil
}
