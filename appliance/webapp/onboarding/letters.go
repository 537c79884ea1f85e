package onboarding

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/welcome"
	"posthouse/transport"
)

// sendable returns the invitations of a list that have a private address and have not been sent yet.
func (n *Service) sendable(ctx context.Context, r apitypes.InvitationRequest) (out []apitypes.Invitation, err error) {
	if r.ImportID == "" {
		return nil, apitypes.Errorf(apitypes.Usage, "people.list", "Specify the user list to send welcome letters for.")
	}
	all, err := n.invitations(ctx, apitypes.InvitationRequest{ImportID: r.ImportID})
	for _, i := range all {
		if i.PrivateAddress != "" && i.Sent.IsZero() && i.Link != "" {
			out = append(out, i)
		}
	}
	if err == nil && len(out) == 0 {
		err = apitypes.Errorf(apitypes.Conflict, "letters.none", "This list of users has no welcome letters left to send.")
	}
	return out, err
}

// askSending builds the confirmation for api.SendInvitations.
func (n *Service) askSending(ctx context.Context, r apitypes.InvitationRequest) (apitypes.Confirmation, error) {
	all, err := n.sendable(ctx, r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("Anyone who reads a welcome letter can set the password for that mailbox. The letters will be sent to:").
		WithAction("Send %s", apitypes.Pluralize(len(all), "welcome letter", "welcome letters")).
		WithSuccess("%s sent.", apitypes.Pluralize(len(all),
			"welcome letter was", "welcome letters were"))
	for _, i := range all {
		q.Lines = append(q.Lines, fmt.Sprintf("%s (%s)", i.PrivateAddress, cmp.Or(i.Name, i.Address)))
	}
	return q, nil
}

// send handles api.SendInvitations.
func (n *Service) send(ctx context.Context, r apitypes.InvitationRequest) (sent int, err error) {
	n.sending.Lock() // a repeated request must not send a letter twice
	defer n.sending.Unlock()
	all, err := n.sendable(ctx, r)
	if err != nil {
		return 0, err
	}
	ctx = context.WithoutCancel(ctx)
	l := cmp.Or(i18n.ByCode(r.Language), i18n.All[0])
	n.mu.Lock()
	kept := n.lists[r.ImportID]
	n.mu.Unlock()
	for _, i := range all {
		subject, text := welcome.Mail(l, n.h.Company.Name(), n.h.Company.TimeZone(), i)
		// After a power failure, it is unknown which letters were sent. The ID sends each link to an address only once.
		id := transport.ReportID(transport.MessageID{}, i.PrivateAddress+" "+i.Link, "invitation")
		if err = n.d.SendMail(ctx, id, i.PrivateAddress, subject, text); err != nil {
			err = apitypes.Errorf(apitypes.Unavailable, "letters.send", "Sending stopped after %s because the letter to %s failed: %s",
				apitypes.Pluralize(sent, "welcome letter", "welcome letters"), i.PrivateAddress, said(err))
			break
		}
		sent++
		n.noteSent(kept, i.Address, n.h.Now())
	}
	if saved := n.save(ctx, kept); saved != nil {
		n.h.Log.Error("cannot record that welcome letters were sent", "list", kept.ID, "err", saved)
	}
	if sent > 0 {
		if noted := n.h.Company.RecordAuditAs(ctx, n.h.Company.ActorName(ctx),
			fmt.Sprintf("Sent %s with password setup links", apitypes.Pluralize(sent, "welcome letter", "welcome letters"))); noted != nil {
			n.h.Log.Error("cannot add sent welcome letters to the audit log", "err", noted)
		}
	}
	return sent, err
}

func (n *Service) noteSent(l *list, address string, at time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range l.Users {
		if m := &l.Users[i]; n.addressOf(m) == address {
			m.Sent = at
		}
	}
}

// addressOf returns the current address of a user from a list.
func (n *Service) addressOf(m *member) string {
	if u, ok := n.state.User(m.ID); ok {
		return u.Address
	}
	return m.Address
}
