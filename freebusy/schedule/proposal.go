package schedule

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Outlook states the meeting's current time beside the proposed one, and expects it ([MS-OXCICAL]).
const (
	originalStartProperty = "X-MS-OLK-ORIGINALSTART"
	originalEndProperty   = "X-MS-OLK-ORIGINALEND"
)

// AllowsProposals reports whether the guests of an event may propose another time.
func AllowsProposals(event *ical.Component) bool {
	isForbidden := strings.EqualFold(strings.TrimSpace(event.Value("X-MICROSOFT-DISALLOW-COUNTER")), "TRUE")
	return organizerOf(event) != "" && !isForbidden && !isCanceled(event)
}

// Propose returns the COUNTER (RFC 5546 section 3.2.7) that asks the organizer to move an event to another time. event
// is a single event or one occurrence of the owner's object. If it lasts whole days, the dates of to count. Propose
// returns false if the owner may not propose a time.
func (c *Calendar) Propose(object, event *ical.Component, to freebusy.Interval) (Message, bool) {
	if c.invited(event) == nil || c.IsOrganizer(object) || !AllowsProposals(event) {
		return Message{}, false
	}
	counter := forOthers(event)
	sender := c.invited(counter)
	counter.Del("ATTENDEE", "DESCRIPTION", "ATTACH", "X-ALT-DESC", "COMMENT", "DURATION", "RRULE", "RDATE", "EXDATE")
	counter.Add(sender)
	counter.Set("DTSTAMP", c.nextStamp())
	setSequence(counter, sequence(event))
	c.spellID(object.Series(c.Zone), object, counter)
	c.comment(counter)
	current, isAllDay := c.Next(object, event)
	setTime := func(name string, t time.Time) {
		if isAllDay {
			const slack = time.Hour // a day is an hour longer when clocks are set back
			counter.Set(name, t.Add(slack).Format("20060102"), ical.Days(c.Zone).Params...)
		} else {
			counter.Set(name, ical.UTC(t))
		}
	}
	setTime(originalStartProperty, current.Start.In(c.Zone))
	setTime(originalEndProperty, current.End.In(c.Zone))
	setTime("DTSTART", to.Start)
	setTime("DTEND", to.End)
	return message("COUNTER", organizerOf(event), object, counter), true
}

// ProposalState says whether an organizer can accept a proposal.
type ProposalState string

// The states of a proposal.
const (
	ProposalOpen     ProposalState = "open"
	ProposalAccepted ProposalState = "accepted" // the meeting is at the proposed time
	ProposalPast     ProposalState = "past"
	// ProposalUninvited means that the sender is not a guest.
	ProposalUninvited ProposalState = "uninvited"
	// ProposalUnknown means that the owner organizes no such meeting or date, or has canceled it.
	ProposalUnknown ProposalState = "unknown"
)

// Proposal is a guest's request for another time, as the organizer sees it. Whatever else the message changes is ignored.
type Proposal struct {
	State ProposalState
	// Proposed has the title and the proposed time. Current is the meeting in the calendar, or nil for ProposalUnknown.
	Proposed Meeting
	Current  *Meeting
	Comment  string
	// IsForSeries is true if it concerns all occurrences.
	IsForSeries bool
	// IsOutdated is true if the organizer has changed the meeting since the guest saw it.
	IsOutdated bool
}

// counterEvent returns the event of a COUNTER, or nil for any other message.
func counterEvent(msg *ical.Component) *ical.Component {
	if methodOf(msg) != "COUNTER" || !isAboutOneMeeting(msg) || msg.Events()[0].Name != "VEVENT" {
		return nil
	}
	return msg.Events()[0]
}

// Proposal describes a COUNTER from the address sender, or returns nil if msg proposes no valid time. stored is the
// owner's object with that UID, or nil.
func (c *Calendar) Proposal(stored, msg *ical.Component, sender string) *Proposal {
	msg = c.aligned(stored, msg)
	sent := counterEvent(msg)
	if sent == nil {
		return nil
	}
	p := &Proposal{State: ProposalUnknown}
	c.describeEvent(&p.Proposed, msg, sent)
	if p.Proposed.Start.IsZero() || p.Proposed.End.Before(p.Proposed.Start) {
		return nil
	}
	p.Comment = cmp.Or(CommentOf(sent), Comment(c.attendee(sent, sender).Param("X-RESPONSE-COMMENT"))) // the latter is Google's
	if stored == nil || !c.IsOrganizer(stored) {
		return p
	}
	own := c.eventOn(stored, c.dates(stored), msg, sent, c.date(msg, sent))
	if own == nil || isCanceled(own) {
		return p
	}
	p.IsForSeries = isRecurring(own) && own.Get("RECURRENCE-ID") == nil
	p.Current = &Meeting{}
	c.describeEvent(p.Current, stored, own)
	p.Proposed.Title = p.Current.Title
	p.IsOutdated = sequence(sent) < sequence(own)
	if strings.EqualFold(sent.Value("X-MICROSOFT-CDO-ALLDAYEVENT"), "TRUE") && !p.Proposed.AllDay {
		c.makeAllDay(&p.Proposed, msg, sent)
	}
	switch {
	case p.Current.Start.Equal(p.Proposed.Start) && p.Current.End.Equal(p.Proposed.End):
		p.State = ProposalAccepted
	case sender == "" || c.attendee(own, sender) == nil:
		p.State = ProposalUninvited
	case !p.Proposed.End.After(c.Now):
		p.State = ProposalPast
	default:
		p.State = ProposalOpen
	}
	return p
}

// makeAllDay converts whole days that Outlook has written from midnight to midnight in the sender's zone.
func (c *Calendar) makeAllDay(meeting *Meeting, msg, event *ical.Component) {
	const day = 24 * time.Hour
	start, _ := msg.Stamp(event.Get("DTSTART"), c.Zone)
	first := start.Wall.Round(day)
	length := max(day, meeting.End.Sub(meeting.Start).Round(day))
	meeting.Interval = freebusy.Interval{Start: freebusy.At(first, c.Zone), End: freebusy.At(first.Add(length), c.Zone)}
	meeting.AllDay = true
}

// ReplyInProposal returns the REPLY that a COUNTER implies, or nil. Outlook's "Tentative and Propose New Time" and "Decline and
// Propose New Time" send no other response.
func ReplyInProposal(msg *ical.Component) *ical.Component {
	if counterEvent(msg) == nil {
		return nil
	}
	reply := msg.Clone()
	reply.Set("METHOD", "REPLY")
	isUnanswered := func(p *ical.Property) bool { return p.Name == "ATTENDEE" && partstat(p) == "NEEDS-ACTION" }
	for _, event := range reply.Events() {
		event.Del("DTSTART", "DTEND", "DURATION")
		event.Props = slices.DeleteFunc(event.Props, isUnanswered)
	}
	return reply
}
