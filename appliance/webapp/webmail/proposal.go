package webmail

import (
	"net/url"
	"regexp"

	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
)

// proposalCard is the card above a message in which a guest proposes a new time.
type proposalCard struct {
	invitation // the proposed time in the organizer's day
	State      schedule.ProposalState
	Guest      string // who proposes it
	IsOutdated bool
	Fields     url.Values // of the form that accepts it; nil unless it is open
}

var counterMethod = regexp.MustCompile(`\n(?i:METHOD:COUNTER)`)

func (p *calendarPart) isProposal() bool { return counterMethod.Match(p.data) }

// readProposal describes a part in relation to the calendar that it concerns. OwnerName and Busy are empty for the user's own.
func (s *Webmail) readProposal(v *request, part *calendarPart) (calendars.Copied, error) {
	if part.owner == v.User.Mailbox {
		proposal, err := s.d.Calendars.Proposal(v.User, part.data, part.sender)
		return calendars.Copied{Proposal: proposal}, err
	}
	return s.readCopy(v, part)
}

// proposal returns the card for a message, or nil.
func (s *Webmail) proposal(v *request, m *message) *proposalCard {
	part := s.calendarPart(v, &m.Message)
	if part == nil || !part.isProposal() || m.IsOutgoing && part.owner == v.User.Mailbox {
		return nil
	}
	found, err := s.readProposal(v, part)
	if err != nil {
		s.h.Log.Warn("cannot read proposed time", "user", v.User.Address, "err", err)
	}
	proposal := found.Proposal
	if proposal == nil {
		return nil
	}

	card := &proposalCard{State: proposal.State, IsOutdated: proposal.IsOutdated}
	card.invitation = invitation{Meeting: proposal.Proposed, ID: m.Ref(), Back: m.Link, LockReason: m.LockReason, Owner: found.OwnerName}
	card.Comment = proposal.Comment
	card.When = formatMeetingTime(v, &card.Meeting) + zoneSuffix(v, &card.Meeting)
	if guest := proposal.Time.Guest; guest != "" {
		card.Guest = s.identifyGuest(schedule.Guest{Address: guest})
		if guest != part.sender {
			card.OnBehalf = v.Lang.T("Sent by %s on behalf of %s.", part.sender, card.Guest)
		}
	}
	if err != nil {
		card.Problem = v.Lang.T(explainCopyError(err).text)
	}
	if proposal.State != schedule.ProposalOpen {
		return card
	}

	card.Before = formatMeetingTime(v, proposal.Current)
	card.Fields = calendar.AcceptanceFields(proposal, v.Now.Location())
	if card.Owner == "" {
		s.addOwnDay(v, &card.invitation)
	} else if !card.AllDay {
		card.addDay(v, found.Busy)
	}
	return card
}

// declineProposal notifies the guest that the meeting keeps its time.
func (s *Webmail) declineProposal(v *request, d *actionResult, part *calendarPart) error {
	found, err := s.readProposal(v, part)
	if err != nil {
		return explainCopyError(err)
	}
	if found.Proposal == nil || found.Proposal.State != schedule.ProposalOpen {
		return errOutdatedCard
	}

	d.Message = v.Lang.T("Proposal declined")
	return s.actOnMeeting(v, part, calendars.Action{Kind: calendars.KeepTime, Proposal: found.Proposal.Time})
}

// startProposal adds an unverified invitation to the calendar, and continues with the calendar's form for proposing a time.
func (s *Webmail) startProposal(v *request, d *actionResult, part *calendarPart) error {
	meeting, err := s.requireMeeting(v, part)
	if err != nil {
		return err
	}
	if !meeting.Open {
		return errOutdatedCard
	}
	if err := s.actOnMeeting(v, part, calendars.Action{Kind: calendars.AdmitInvitation}); err != nil {
		return err
	}

	meeting, err = s.requireMeeting(v, part)
	if err != nil {
		return err
	}
	d.nextPage = calendar.ProposalURL(meeting, v.Now.Location())
	if d.nextPage == "" {
		return errOutdatedCard
	}
	return nil
}
