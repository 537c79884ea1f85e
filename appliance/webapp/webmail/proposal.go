package webmail

import (
	"bytes"
	"net/url"
	"strings"

	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy/schedule"
)

// proposalCard is the card above a message in which a guest proposes a new time.
type proposalCard struct {
	invitation // the proposed time in the organizer's day
	State      schedule.ProposalState
	Comment    string
	IsOutdated bool
	Fields     url.Values // of the form that accepts it; nil unless it is open
}

// proposal returns the card for a message, or nil.
func (s *Webmail) proposal(v *request, m *message) *proposalCard {
	data, err := readCalendar(v, &m.Message)
	if err != nil || m.IsOutgoing || !bytes.Contains(bytes.ToUpper(data), []byte("METHOD:COUNTER")) {
		return nil // meeting has logged the error
	}
	sender := strings.ToLower(m.Sender.Address)
	if m.Sender.IsExternal && s.d.Directory.IsOwnAddress(sender) { // forged
		sender = ""
	}
	proposal, err := s.d.Calendars.Proposal(v.User, data, sender)
	if err != nil {
		s.h.Log.Warn("cannot read proposed time", "user", v.User.Address, "err", err)
	}
	if proposal == nil {
		return nil
	}
	card := &proposalCard{State: proposal.State, Comment: proposal.Comment, IsOutdated: proposal.IsOutdated}
	card.invitation = invitation{Meeting: proposal.Proposed, LockReason: m.LockReason}
	card.When = formatMeetingTime(v, &card.Meeting) + zoneSuffix(v, &card.Meeting)
	if proposal.State == schedule.ProposalOpen {
		card.Before = formatMeetingTime(v, proposal.Current)
		card.Fields = calendar.AcceptanceFields(proposal, v.Now.Location())
		s.addOwnDay(v, &card.invitation)
	}
	return card
}
