package webmail

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

// listSender blocks or allows the sender of the requested message, and moves that message into or out of Junk.
// Undo restores both.
func (s *Webmail) listSender(v *request, back string, opinion rules.Opinion) error {
	m, err := requestedMessage(v)
	if err != nil {
		return err
	}
	address := strings.ToLower(s.sender(m).Address)
	if _, err := mesh.ParseAddress(address); err != nil || m.ID.SharedNumber != 0 {
		return &userError{http.StatusUnprocessableEntity, i18n.Text("This sender cannot be blocked or allowed.")}
	}
	folders, err := v.Mail.Folders(v.Context())
	if err != nil {
		return err
	}
	restoreList, err := s.setOpinion(v, address, opinion)
	if err != nil {
		return err
	}
	result := &actionResult{mailbox: v.User.Mailbox, Message: v.Lang.T("Messages from %s will be marked as spam.", address)}
	to, moved := string(mailstore.Junk), v.Lang.T("The message was moved to Junk.")
	if opinion == rules.Allowed {
		result.Message = v.Lang.T("Messages from %s will no longer be marked as spam.", address)
		to, moved = inbox, v.Lang.T("The message was moved to the inbox.")
	}
	if isJunk := folderList(folders).named(m.Folder).Use == mailstore.Junk; isJunk == (opinion == rules.Allowed) {
		if err := s.move(v.Context(), v.Mail, result, []access.Message{*m}, to); err != nil {
			return errors.Join(err, restoreList(v.Context()))
		}
		page := parseLocation(mailPage(back).Query())
		page.Open, page.Expanded = m.Ref().String(), ""
		result.Message, result.afterUndo, back = result.Message+" "+moved, page.URL(), page.ListURL()
	}
	undoMove := result.undo
	result.undo = func(ctx context.Context, mail access.Mail) error {
		if err := restoreList(ctx); err != nil || undoMove == nil {
			return err
		}
		return undoMove(ctx, mail)
	}
	s.remember(result)
	return s.redirect(v, back, result.Token)
}

// setOpinion changes an entry of the user's sender list, and returns the function that restores it.
func (s *Webmail) setOpinion(v *request, address string, opinion rules.Opinion) (restore func(context.Context) error, err error) {
	store, mailbox := s.d.Settings.Rules(), v.User.Mailbox
	senders, err := store.Senders(mailbox)
	if err != nil {
		return nil, err
	}
	var previous rules.Opinion
	for _, sender := range senders {
		if sender.Who == address {
			previous = sender.Opinion
		}
	}
	if err = store.SetSender(v.Context(), mailbox, address, opinion); errors.Is(err, rules.ErrTooMany) {
		err = &userError{http.StatusUnprocessableEntity,
			v.Lang.T("You can block or allow at most %d senders. Remove one in Settings first.", rules.MaxSenders)}
	}
	return func(ctx context.Context) error { return store.SetSender(ctx, mailbox, address, previous) }, err
}
