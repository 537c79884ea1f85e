package mailsettings

import (
	"cmp"
	"context"
	"math"
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxReplyBytes limits each text of an automatic reply.
const maxReplyBytes = 16 << 10

// AutoReply is a user's automatic reply.
type AutoReply = rules.AutoReply

// AutoReply returns a local user's automatic reply, which has its texts even while it is off.
func (p *Service) AutoReply(who portal.User) (AutoReply, error) {
	return p.rules.AutoReply(who.Mailbox)
}

// SetAutoReply replaces a local user's automatic reply. An invalid one is refused with an error of the kind apitypes.Usage.
func (p *Service) SetAutoReply(ctx context.Context, who portal.User, r AutoReply) error {
	u, err := p.FindUser(who.Address)
	if err != nil {
		return err
	}

	r = normalizeReply(r)
	if err := cmp.Or(p.checkLastDay(u.Mailbox, r.Until), checkReply(r)); err != nil {
		return err
	}
	return p.rules.SetAutoReply(ctx, u.Mailbox, r)
}

// AudienceInForm reads the checkboxes named "audience". A form that offers them also has the field "has_audience".
func AudienceInForm(form url.Values) rules.Audience {
	if !form.Has("audience") && !form.Has("has_audience") {
		return rules.Everyone
	}

	audience := rules.Nobody
	for _, group := range form["audience"] {
		audience = audience.With(rules.Audience(group), true)
	}
	return audience
}

// normalizeReply makes the only text of a reply to colleagues the internal one, so that a wider audience does not get it later.
func normalizeReply(r AutoReply) AutoReply {
	r.Text = strings.TrimSpace(r.Text)
	r.InternalText = strings.TrimSpace(r.InternalText)

	if r.Audience == rules.Colleagues && cmp.Or(r.InternalText, r.Text) == r.Text {
		r.InternalText = r.Text
		r.Text = ""
	}
	return r
}

func checkReply(r AutoReply) error {
	switch {
	case max(len(r.Text), len(r.InternalText)) > maxReplyBytes:
		return apitypes.Errorf(apitypes.Usage, "rules.vacation", "An automatic reply cannot exceed %d bytes.", maxReplyBytes)
	case r.IsOff:
		return nil
	case !r.IsEnabled():
		return apitypes.Errorf(apitypes.Usage, "rules.vacation", i18n.Text("Enter the text of your automatic reply."))
	case r.Audience == rules.Nobody:
		return apitypes.Errorf(apitypes.Usage, "rules.audience", i18n.Text("Choose who gets the automatic reply."))
	case r.Audience.HasOutsiders() && r.Text == "":
		return apitypes.Errorf(apitypes.Usage, "rules.vacation",
			i18n.Text("Enter a reply for outside senders, or send the reply only to colleagues."))
	case !isOptionalDate(r.Until):
		return apitypes.Errorf(apitypes.Usage, "rules.until", "%s is not a valid date in the format 2027-01-15.", r.Until)
	case !isOptionalDate(r.From):
		return apitypes.Errorf(apitypes.Usage, "rules.from", "%s is not a valid date in the format 2027-01-15.", r.From)
	case r.Until != "" && r.From > r.Until:
		return apitypes.Errorf(apitypes.Usage, "rules.from", "The end date is before the start date.")
	}
	return nil
}

func isOptionalDate(day string) bool {
	_, err := time.Parse(time.DateOnly, day)
	return day == "" || err == nil
}

func (p *Service) checkLastDay(m mesh.MailboxID, day string) error {
	if day != "" && isOptionalDate(day) && day < p.h.UserNow(m).Format(time.DateOnly) {
		return apitypes.Errorf(apitypes.Usage, "rules.until", "%s is in the past.", day)
	}
	return nil
}

// changedReply applies an API request to a reply. The API does not show the texts of a reply that is off, so it never sends them again.
func changedReply(was AutoReply, c apitypes.MailRulesChange) (AutoReply, error) {
	if cmp.Or(c.AutoReply, c.InternalAutoReply, c.AutoReplyAudience, c.From, c.Until) == nil {
		return was, nil
	}

	r := was.InUse()
	if c.AutoReply != nil {
		r = AutoReply{Text: trimmedOr(c.AutoReply, ""), InternalText: r.InternalText}
	}
	audience, ok := rules.ParseAudience(trimmedOr(c.AutoReplyAudience, string(r.Audience)))
	if !ok {
		return was, apitypes.Errorf(apitypes.Usage, "rules.audience",
			"The audience must be everyone, or a list of colleagues, contacts and others.")
	}

	replacesBothTexts := c.AutoReply != nil && (r.Text == "" || audience == rules.Colleagues)
	if replacesBothTexts {
		r.InternalText = ""
	}
	r.Audience = audience
	r.InternalText = trimmedOr(c.InternalAutoReply, r.InternalText)
	r.From = trimmedOr(c.From, r.From)
	r.Until = trimmedOr(c.Until, r.Until)

	switch {
	case r == AutoReply{}:
		return was.TurnedOff(), nil
	case r == AutoReply{Until: r.Until}:
		return was, apitypes.Errorf(apitypes.Usage, "rules.until", "An end date can be set only for an automatic reply.")
	case !r.IsEnabled():
		return was, apitypes.Errorf(apitypes.Usage, "rules.vacation", "No automatic reply is set. Enter its text first.")
	}

	// An offboarding that an earlier release has stored for its undo has a reply for colleagues without its audience.
	if c.AutoReply != nil && r.Text == "" && c.AutoReplyAudience == nil {
		r.Audience = rules.Colleagues
	}
	r = normalizeReply(r)

	// The text of senders who are left out stays stored.
	if !r.Audience.HasOutsiders() {
		r.Text = cmp.Or(r.Text, was.Text)
	}
	if !r.Audience.Has(rules.Colleagues) {
		r.InternalText = cmp.Or(r.InternalText, was.InternalText)
	}
	return r, checkReply(r)
}

func trimmedOr(value *string, fallback string) string {
	if value == nil {
		return fallback
	}
	return strings.TrimSpace(*value)
}

// isInternal implements rules.Deps.IsInternal.
func (p *Service) isInternal(address string) bool {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return false
	}

	resolved := p.state.Resolve(a)
	for _, to := range resolved.Recipients {
		u, isUser := p.state.User(to.User)
		if !isUser || accounts.IsList(u) {
			return false
		}
	}
	return resolved.Kind == domain.Inside
}

// isContact implements rules.Deps.IsContact.
func (p *Service) isContact(m mesh.MailboxID, address string) bool {
	similar, err := p.d.Contacts().FindContacts(m, address, math.MaxInt)
	if err != nil {
		p.d.RulesLog.Warn("cannot read contacts for an automatic reply", "mailbox", m, "err", err)
	}
	return slices.ContainsFunc(similar, func(a mail.Address) bool { return strings.EqualFold(a.Address, address) })
}
