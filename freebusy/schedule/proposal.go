package schedule

import (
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
// adds the time to c.Proposals, or returns false if the owner may not propose one.
func (c *Calendar) Propose(object, event *ical.Component, to freebusy.Interval) (Message, bool) {
	if c.invited(event) == nil || c.IsOrganizer(object) || !AllowsProposals(event) {
		return Message{}, false
	}
	counter := forOthers(event)
	sender := c.invited(counter)
	counter.Del("ATTENDEE", "DESCRIPTION", "ATTACH", "X-ALT-DESC", "COMMENT", "DURATION", "RRULE", "RDATE", "EXDATE")
	counter.Add(sender)
	counter.Set("DTSTAMP", c.stampAfter(c.recorded(c.date(object, event), c.Address).Stamp))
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

	var proposed Meeting
	proposed.Interval, proposed.AllDay = c.Next(object, counter)
	c.RecordProposal(c.proposedTime(object, event, counter, &proposed))

	return message("COUNTER", organizerOf(event), object, counter), true
}

// ProposalState says whether an organizer can accept a proposal.
type ProposalState string

// The states of a proposal.
const (
	ProposalOpen     ProposalState = "open"
	ProposalAccepted ProposalState = "accepted" // the meeting is at the proposed time
	ProposalDeclined ProposalState = "declined"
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
	// Time is what the calendar records of it. Its Guest differs from the sender if the guest's assistant has sent it.
	Time ProposedTime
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
	guest := c.proposer(sent, sender)
	p.Comment = commentFrom(sent, c.attendee(sent, guest))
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
	p.Time = c.proposedTime(stored, own, sent, &p.Proposed)
	p.Time.Guest = guest
	p.Time.Comment = p.Comment
	recorded := c.recorded(p.Time.Date, guest)

	switch {
	case p.Current.Start.Equal(p.Proposed.Start) && p.Current.End.Equal(p.Proposed.End):
		p.State = ProposalAccepted
	case sender == "" || c.attendee(own, guest) == nil:
		p.State = ProposalUninvited
	case recorded.IsDeclined && !p.Time.supersedes(recorded):
		p.State = ProposalDeclined
	case !p.Proposed.End.After(c.Now):
		p.State = ProposalPast
	default:
		p.State = ProposalOpen
	}
	return p
}

// proposer returns the external guest for whom sender claims to act, or else sender.
func (c *Calendar) proposer(counter *ical.Component, sender string) string {
	if sender == "" || c.attendee(counter, sender) != nil {
		return sender
	}
	for _, guest := range counter.All("ATTENDEE") {
		if SentBy(guest) == sender && !c.Ours(ical.Address(guest)) {
			return ical.Address(guest)
		}
	}
	return sender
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
