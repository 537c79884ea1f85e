package webmail

import (
	"context"
	"net/http"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/access"
)

// AutoReply is a user's automatic reply. The zero value is none.
type AutoReply struct {
	Text         string
	InternalText string // replaces Text for colleagues, unless it is ""
	// From and Until are its first and last day in the company's time zone, such as 2027-01-04. Both may be "".
	From, Until string
}

func (r AutoReply) isOn(today string) bool {
	return r.Text != "" && r.From <= today && (r.Until == "" || today <= r.Until)
}

func (s *Webmail) companyDate() string { return s.d.Now().In(s.d.Zone()).Format(time.DateOnly) }

// autoReplyNotice returns the text of the banner, or "" if senders get no reply today.
func (s *Webmail) autoReplyNotice(v *request) string {
	if s.d.AutoReply == nil {
		return ""
	}
	reply, err := s.d.AutoReply(v.User)
	if err != nil { // the page is useful without the banner
		s.d.Log.Warn("cannot read the automatic reply", "user", v.User.Address, "err", err)
		return ""
	}
	if !reply.isOn(s.companyDate()) {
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

// turnOffAutoReply ends the reply that the banner showed. Undo restores its texts and dates.
func (s *Webmail) turnOffAutoReply(v *request, back string) error {
	who := v.User
	reply, err := s.d.AutoReply(who)
	if err != nil {
		return err
	}
	if !reply.isOn(s.companyDate()) { // an outdated page must not delete a reply that starts later
		return s.redirect(v, back, "")
	}
	if err := s.d.SetAutoReply(v.Context(), who, AutoReply{}); err != nil {
		return err
	}
	result := &actionResult{mailbox: who.Mailbox, Message: v.Lang.T("Automatic reply turned off")}
	result.undo = func(ctx context.Context, _ access.Mail) error {
		current, err := s.d.AutoReply(who)
		if err != nil {
			return err
		}
		if current.Text != "" || !reply.isOn(s.companyDate()) {
			return &userError{http.StatusGone, i18n.Text("This action can no longer be undone.")}
		}
		return s.d.SetAutoReply(ctx, who, reply)
	}
	s.remember(result)
	return s.redirect(v, back, result.Token)
}
