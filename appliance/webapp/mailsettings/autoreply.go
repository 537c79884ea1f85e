package mailsettings

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/portal"
)

// AutoReply is a user's automatic reply. The zero value is none.
type AutoReply struct {
	Text         string
	InternalText string // replaces Text for colleagues, unless it is ""
	// From and Until are its first and last day in the company's time zone, such as 2027-01-04. Both may be "".
	From, Until string
}

// IsOn reports whether senders get the reply on a day in the format of From.
func (r AutoReply) IsOn(today string) bool {
	return r.Text != "" && r.From <= today && (r.Until == "" || today <= r.Until)
}

// AutoReply returns a local user's automatic reply.
func (p *Service) AutoReply(who portal.User) (AutoReply, error) {
	r, err := p.rules.Get(who.Mailbox)
	if err != nil || r.Vacation == "" {
		return AutoReply{}, err
	}
	away, err := p.rules.Away(who.Mailbox)
	return AutoReply{Text: r.Vacation, InternalText: away.Colleagues, From: away.From, Until: r.Until}, err
}

// SetAutoReply replaces a local user's automatic reply.
func (p *Service) SetAutoReply(ctx context.Context, who portal.User, r AutoReply) error {
	return p.ChangeOwnRules(ctx, who,
		apitypes.MailRulesChange{AutoReply: &r.Text, InternalAutoReply: &r.InternalText, From: &r.From, Until: &r.Until})
}
