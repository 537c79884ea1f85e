package webmail

import (
	"context"
	"net/http"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/access"
)

// userDate returns the date by which the automatic reply is on or off.
func (s *Webmail) userDate(who portal.User) string {
	return s.h.UserNow(who.Mailbox).Format(time.DateOnly)
}

// autoReplyNotice returns the text of the banner, or "" if senders get no reply today.
func (s *Webmail) autoReplyNotice(v *request) string {
	if v.Replica != nil { // only the home replies
		return ""
	}
	reply, err := s.d.Settings.AutoReply(v.User)
	if err != nil { // the page is useful without the banner
		s.h.Log.Warn("cannot read the automatic reply", "user", v.User.Address, "err", err)
		return ""
	}
	if !reply.IsOn(s.userDate(v.User)) {
		return ""
	}
	until, err := time.Parse(time.DateOnly, reply.Until)
	if err != nil {
		return v.Lang.T("Your automatic reply is on.")
	}
	day := v.Lang.Date(until, "2 January")
	if until.After(v.Now.AddDate(0, 6, 0)) {
		day = v.Lang.Date(until, "2 January 2006")
	}
	return v.Lang.T("Your automatic reply is on until %s.", day)
}

// turnOffAutoReply ends the reply that the banner showed. Undo restores its dates.
func (s *Webmail) turnOffAutoReply(v *request, back string) error {
	who := v.User
	reply, err := s.d.Settings.AutoReply(who)
	if err != nil {
		return err
	}
	if !reply.IsOn(s.userDate(who)) { // an outdated page must not delete a reply that starts later
		return s.redirect(v, back, "")
	}
	if err := s.d.Settings.SetAutoReply(v.Context(), who, reply.TurnedOff()); err != nil {
		return err
	}
	result := &actionResult{mailbox: who.Mailbox, Message: v.Lang.T("Automatic reply turned off")}
	result.undo = func(ctx context.Context, _ access.Mail) error {
		current, err := s.d.Settings.AutoReply(who)
		if err != nil {
			return err
		}
		if current != reply.TurnedOff() || !reply.IsOn(s.userDate(who)) {
			return &userError{http.StatusGone, i18n.Text("This action can no longer be undone.")}
		}
		return s.d.Settings.SetAutoReply(ctx, who, reply)
	}
	s.remember(result)
	return s.redirect(v, back, result.Token)
}
