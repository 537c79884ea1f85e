package webmail

import (
	"context"
	"errors"
	"net/http"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// Delegation lets a delegate read and answer the copies of a colleague's invitations; see calendarserver.Service.
type Delegation interface {
	CopiedInvitation(ctx context.Context, who portal.User, owner mesh.MailboxID, data []byte) (
		meeting *schedule.Meeting, name string, busy []freebusy.Busy, err error)
	ReplyToCopy(ctx context.Context, who portal.User, owner mesh.MailboxID, data []byte, answer, comment string) (before string, err error)
}

// findCopy returns the calendar part and its owner if a message is the copy of a colleague's invitation, and otherwise nil.
// Only offices write copies.
func findCopy(m *access.Message) (part *access.Part, owner mesh.MailboxID) {
	if m.Body == nil || len(m.Body.Parts) == 0 || m.Body.Parts[0].Type != calendars.CopyType || !access.IsSystemGenerated(m.Header) {
		return nil, owner
	}
	for _, param := range m.Body.Parts[0].Params {
		if param.Name == calendars.CopyOwnerParam && owner.UnmarshalText([]byte(param.Value)) == nil {
			return &m.Body.Parts[0], owner
		}
	}
	return nil, owner
}

// copiedInvitation returns the card for the copy of a colleague's invitation, or nil.
func (s *Webmail) copiedInvitation(v *request, m *access.Message, part *access.Part, owner mesh.MailboxID) *invitation {
	data, err := readCalendarPart(v, m, part)
	if err != nil { // the message is still readable
		s.h.Log.Warn("cannot read invitation", "user", v.User.Address, "err", err)
		return nil
	}
	event, name, busy, err := s.d.Calendars.CopiedInvitation(v.Context(), v.User, owner, data)
	if event == nil {
		return nil
	}
	if err != nil { // the responses in the message are outdated
		event.Open, event.Answer, event.Guests = false, "", nil
	}
	card := s.newCard(v, m, event, name)
	if err != nil && !event.Cancelled {
		card.Problem = v.Lang.T(explainCopyError(err).text)
	}
	if event.Open && !event.AllDay {
		card.addDay(v, busy)
	}
	return card
}

func explainCopyError(err error) *userError {
	if errors.Is(err, calendars.ErrNotDelegated) || errors.Is(err, calendars.ErrNothingToAnswer) {
		return &userError{http.StatusUnprocessableEntity, i18n.Text("You can no longer respond to this invitation.")}
	}
	return &userError{http.StatusServiceUnavailable, i18n.Text("The office that hosts this calendar is unreachable. Try again later.")}
}

// answerCopy responds to the invitation in a copy for its owner. Undo restores the previous response.
func (s *Webmail) answerCopy(v *request, d *actionResult, m *access.Message, part *access.Part, owner mesh.MailboxID, answer string) error {
	if answer == addEvent || answer == removeEvent {
		return &userError{http.StatusConflict, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	data, err := readCalendarPart(v, m, part)
	if err != nil {
		return err
	}
	who := v.User
	before, err := s.d.Calendars.ReplyToCopy(v.Context(), who, owner, data, answer, v.PostForm.Get("comment"))
	if err != nil {
		s.h.Log.Info("cannot respond for a colleague", "user", who.Address, "err", err)
		return explainCopyError(err)
	}
	d.N, d.undo = 1, func(ctx context.Context, _ access.Mail) error {
		_, err := s.d.Calendars.ReplyToCopy(ctx, who, owner, data, before, "")
		return err
	}
	return nil
}
