package ui

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// handedOn holds the initial values of the offboarding form.
type handedOn struct {
	apitypes.MailRules
	HasAutoReply, ForwardOnly bool
	DefaultReply              string // the automatic reply, if it is the generated text that tells senders who now receives the mail
	Unknown                   bool   // the user's office did not respond
}

// handedOn returns the values for the offboarding form. rules is nil if the home office did not respond.
func (s *Server) handedOn(u *apitypes.User, rules *apitypes.MailRules) (m handedOn) {
	if r := u.PendingOffboarding; r != nil { // scheduled, but not done yet
		m.ForwardTo, m.ForwardOnly, m.HasAutoReply = r.ForwardTo, r.ForwardOnly, r.AutoReply == nil || *r.AutoReply != ""
		if r.AutoReply != nil {
			m.AutoReply = *r.AutoReply
		}
		return m
	}
	if u.OffboardedAt.IsZero() {
		return handedOn{HasAutoReply: true}
	}
	if rules == nil {
		return handedOn{Unknown: true}
	}
	m.MailRules = *rules
	m.HasAutoReply, m.ForwardOnly = m.AutoReply != "", m.ForwardTo != "" && !m.KeepCopy
	if m.AutoReply == s.hasLeft(u, cmp.Or(m.ForwardTo, strings.Join(u.SharedWith, ", "))) {
		m.DefaultReply = m.AutoReply
	}
	return m
}

// hasLeft returns the default automatic reply for an offboarded user.
func (s *Server) hasLeft(u *apitypes.User, instead string) string {
	return cmp.Or(s.d.Company.ChosenLanguage(), i18n.All[0]).OffboardingReply(cmp.Or(u.Name, u.Address), instead)
}

// leave offboards a user.
func (s *Server) leave(ctx context.Context, r *http.Request) (done, error) {
	c := apitypes.Offboarding{Address: r.PostFormValue("address"), LastDay: r.PostFormValue("on"),
		ForwardTo:   strings.TrimSpace(r.PostFormValue("mail_to")),
		ForwardOnly: r.PostFormValue("instead") != "", AutoReply: given(r, "answer"), Members: names(r.PostFormValue("members")),
		BaseMembers: baseList(r, "members"), DeleteOn: r.PostFormValue("delete_on"), WipePhones: r.PostFormValue("wipe_phones") != ""}
	if c.AutoReply != nil && *c.AutoReply == r.PostFormValue("made") {
		c.AutoReply = nil // the default reply names the new recipient
	}
	if r.PostFormValue("answers") == "" {
		none := ""
		c.AutoReply = &none
	}
	d := done{Back: person(c.Address) + "#leaves"}
	l, err := api.OffboardUser.Call(ctx, s.node, c)
	if err != nil {
		return d, err
	}
	if l.LastDay != "" {
		return d, nil // the confirmation's success message suffices
	}
	said := append([]string{l.Address + " can no longer sign in."}, l.Describe()...)
	if l.Warning != "" {
		said = append(said, l.Warning)
	}
	d.Message = strings.Join(said, " ")
	return d, nil
}

// comeBack undoes leave.
func (s *Server) comeBack(ctx context.Context, r *http.Request) (done, error) {
	address, stays := r.PostFormValue("name"), r.PostFormValue("stays")
	d := done{Back: person(address),
		Message: address + " has been reinstated with the previous sign-in, forwarding and automatic reply settings."}
	if stays != "" {
		d.Message = "The scheduled offboarding of " + address + " has been canceled."
	}
	if stays == "in the list" {
		d.Back = "/people"
	}
	return d, api.UndoOffboarding.Do(ctx, s.node, address)
}
