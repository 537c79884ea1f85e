package schedule

import (
	"slices"
	"strconv"
	"strings"

	"posthouse/freebusy/ical"
)

// Response returns the owner's PARTSTAT in the first event of o that lists the owner, or "" if none does.
func (c *Calendar) Response(o *ical.Component) string {
	for _, e := range o.Events() {
		if me := c.invited(e); me != nil {
			return partstat(me)
		}
	}
	return ""
}

// ClientReplies reports whether the app that wrote o declares that it notifies the organizer itself (RFC 6638 section 7.1).
func ClientReplies(o *ical.Component) bool {
	return slices.ContainsFunc(o.Events(), func(e *ical.Component) bool {
		return strings.EqualFold(e.Get("ORGANIZER").Param("SCHEDULE-AGENT"), "CLIENT")
	})
}

// AsReceived returns what the calendar would hold if it had applied an unverified invitation, from which the owner's app has now
// written o. old is what it does hold, or nil. version is the Version of the invitation, and response the PARTSTAT that the
// organizer already has from the owner.
func (c *Calendar) AsReceived(old, o *ical.Component, version, response string) *ical.Component {
	number, _, _ := strings.Cut(version, " ")
	received, _ := strconv.Atoi(number)
	out := ical.New("", zones(o)...)
	if old != nil {
		out = old.Clone()
		out.Sub = append(out.Sub, zones(o)...) // of two definitions, the first counts
	}
	was, now := c.dates(out), c.dates(o)
	for _, date := range now.keys() {
		before := was[date]
		if before == nil {
			before = was[""]
		}
		e := now[date].Clone()
		if before != nil && (sequence(e) <= sequence(before) || sequence(e) > received) {
			continue
		}
		if me := c.invited(e); me != nil {
			me.SetParam("PARTSTAT", response)
		}
		out.Sub = append(slices.DeleteFunc(out.Sub, func(s *ical.Component) bool { return s == was[date] }), e)
	}
	ScheduleOnServer(out)
	return out
}
