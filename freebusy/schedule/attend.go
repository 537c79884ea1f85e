package schedule

import (
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Attend adjusts the object o that an attendee writes in place of old (nil for a new one), and returns the reply to
// the organizer, if any. Attendees may change their response and what only they see; other times return ErrNotYours.
// A nil o means that the attendee deletes the event, which declines it. A user who is not an attendee has a private
// copy. Past events cause no reply.
func (c *Calendar) Attend(old, o *ical.Component) ([]Message, error) {
	over := c.isPast(old) && c.isPast(o)
	if o == nil && over {
		return nil, nil
	}
	if o == nil {
		return c.leave(old), nil
	}
	c.keepRoomlessDates(old, o)
	was, now := c.dates(old), c.dates(o)
	answers := dates{}
	for _, d := range now.keys() {
		e := now[d]
		before := was[d]
		if before == nil {
			before = was[""]
		}
		if err := c.keepTimes(old, was, o, e, d); err != nil {
			return nil, err
		}
		me := c.invited(e)
		if c.invited(before) != nil {
			c.restore(e, before, me)
		}
		if me == nil {
			continue
		}
		w := "NEEDS-ACTION"
		if a := c.invited(before); a != nil {
			w = partstat(a)
		}
		said := c.Comment != "" && d != "" && (was[d] == nil || e.Value("RECURRENCE-ID") == c.CommentOn)
		if (partstat(me) != w || said) && !strings.EqualFold(e.Value("STATUS"), "CANCELLED") {
			answers[d] = e
		}
	}
	for d, s := range c.newlyExcluded(old, was, o, now) {
		e := c.single(old, was, d, s)
		if a := c.invited(e); a != nil && partstat(a) != "DECLINED" && !strings.EqualFold(e.Value("STATUS"), "CANCELLED") {
			a.SetParam("PARTSTAT", "DECLINED")
			answers[d] = e
		}
	}
	if over {
		return nil, nil
	}
	if len(answers) == 0 && c.Comment != "" { // an unchanged response with a comment; one for the series covers its dates
		for _, d := range now.keys() {
			if a := c.invited(now[d]); len(answers) == 0 && a != nil && partstat(a) != "NEEDS-ACTION" {
				answers[d] = now[d]
			}
		}
	}
	return c.answer(o, answers), nil
}

// restore resets what the organizer controls in an attendee's event: the other attendees with their responses, and a
// location that the app has not synchronized yet.
func (c *Calendar) restore(e, before *ical.Component, me *ical.Property) {
	var list []*ical.Property
	for _, a := range before.All("ATTENDEE") {
		if c.Mine(ical.Address(a)) && me != nil {
			me.SetParam(replied, a.Param(replied))
			list = append(list, me)
			me = nil
			continue
		}
		list = append(list, a.Clone())
	}
	if me != nil {
		list = append(list, me)
	}
	at := slices.IndexFunc(e.Props, func(p *ical.Property) bool { return p.Name == "ATTENDEE" })
	e.Del("ATTENDEE")
	if at < 0 || at > len(e.Props) {
		at = len(e.Props)
	}
	e.Props = slices.Insert(e.Props, at, list...)
	if p := before.Get("ORGANIZER"); p != nil {
		e.Set("ORGANIZER", p.Value, p.Params...)
	}
	if p := before.Get("LOCATION"); p != nil && strings.TrimSpace(e.Text("LOCATION")) == "" {
		e.Set("LOCATION", p.Value, p.Params...)
	}
	if p := before.Get("SEQUENCE"); p != nil {
		e.Set("SEQUENCE", p.Value)
	}
	if p := before.Get("DTSTAMP"); p != nil { // the organizer's value, which orders invitations
		e.Set("DTSTAMP", p.Value)
	}
	if p := before.Get(ical.MigratedProperty); p != nil {
		e.Set(p.Name, p.Value)
	}
}

// leave declines everything that is not already declined or canceled.
func (c *Calendar) leave(old *ical.Component) []Message {
	answers := dates{}
	for d, e := range c.dates(old) {
		a := c.invited(e)
		if a == nil || partstat(a) == "DECLINED" || strings.EqualFold(e.Value("STATUS"), "CANCELLED") {
			continue
		}
		e = e.Clone()
		c.invited(e).SetParam("PARTSTAT", "DECLINED")
		answers[d] = e
	}
	if len(answers) > 1 && answers[""] != nil { // the reply to the series covers its dates
		maps.DeleteFunc(answers, func(d string, _ *ical.Component) bool { return d != "" })
	}
	return c.answer(old, answers)
}

// answerStamp returns the DTSTAMP for a reply. It is later than that of the previous reply, which the attendee's copy records.
func (c *Calendar) answerStamp(own *ical.Property) string {
	if last, err := time.Parse("20060102T150405Z", own.Param(replied)); err == nil { // possibly from a clock that was far ahead
		return max(c.nextStamp(), ical.UTC(last.Add(time.Second)))
	}
	return c.nextStamp()
}

// answer builds one REPLY from an attendee's responses to some dates.
func (c *Calendar) answer(o *ical.Component, answers dates) []Message {
	var events []*ical.Component
	to := ""
	for _, d := range answers.keys() {
		e := forOthers(answers[d])
		org := answers[d].Get("ORGANIZER")
		if org == nil || !isServerScheduled(org) || ical.Address(org) == "" || c.Mine(ical.Address(org)) {
			continue
		}
		to = ical.Address(org)
		me := c.invited(e)
		own := c.invited(answers[d])
		stamp := c.answerStamp(own)
		own.SetParam(replied, stamp)
		e.Del("ATTENDEE", "DESCRIPTION", "ATTACH", "RRULE", "RDATE", "EXDATE", "X-ALT-DESC")
		c.spellID(o.Series(c.Zone), o, e)
		e.Add(me)
		e.Set("DTSTAMP", stamp)
		c.comment(e)
		events = append(events, e)
	}
	if to == "" {
		return nil
	}
	return []Message{message("REPLY", to, o, events...)}
}
