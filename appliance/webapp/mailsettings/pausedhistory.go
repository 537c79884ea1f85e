package mailsettings

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/rules"
	"posthouse/mesh/domain"
)

// These are parts of stored texts, which never change.
const (
	// forwardingPrefix and forwardingInfix surround the user's address in the audit entry of recordForwarding.
	forwardingPrefix = "Mail for "
	forwardingInfix  = " is now forwarded to "
)

// pausingSince is when this office first ran a release that pauses forwarding.
const pausingSince = laststatus.Key[time.Time]("forwarding.pausing-since")

// updatedAt returns pausingSince, and sets it on the first call.
func (p *Service) updatedAt() time.Time {
	since := pausingSince.Get(p.h.LastStatus)
	if since.IsZero() {
		since = p.h.Now()
		pausingSince.Set(p.h.LastStatus, since)
	}
	return since
}

// inferPurpose returns the settings r of a disabled user with the purpose that an earlier release did not store. The
// forwarding is the company's if the audit log shows that an administrator set it after the account was closed.
// Without such evidence it is the user's, because paused mail can still be forwarded, and leaked mail cannot be recalled.
func (p *Service) inferPurpose(ctx context.Context, u *domain.User, r rules.Rules) (rules.Rules, error) {
	closed, isExact := p.closedAt(u)
	since := closed
	_, isShared := sharing.MailboxOf(u)
	neverHadPassword := u.CredVersion == 0
	if isShared && (!isExact || neverHadPassword) {
		since = u.Created.Std()
	}

	entry, err := p.d.LatestAction(ctx, since, func(text string) bool {
		mailbox, _ := parseForwardingEntry(text)
		return hasAddress(u, mailbox)
	})
	if err != nil {
		return r, err
	}
	mailbox, to := parseForwardingEntry(entry.Text)
	isByAdministrator := entry.By != "" && !strings.EqualFold(entry.By, mailbox)
	isCurrent := strings.EqualFold(p.d.Addresses.Current(u.Mailbox, to), r.ForwardTo) || strings.EqualFold(to, r.ForwardTo)
	if isByAdministrator && isCurrent && !accounts.IsRestoredForwarding(u, to) {
		r.Purpose = rules.ForCompany
		return r, nil
	}

	r.Purpose = rules.ForUser
	if !closed.After(p.updatedAt()) {
		r.PausedByUpdate = p.h.Now().Unix()
	}
	return r, nil
}

// closedAt returns when a disabled user was last disabled. If the journal does not have that, it returns a time since which
// the user has been disabled, and false.
func (p *Service) closedAt(u *domain.User) (at time.Time, isExact bool) {
	journal, isComplete := p.state.CommandsSince(0)
	for _, e := range slices.Backward(journal) {
		if hasAddress(u, e.DisabledUser()) {
			return max(e.At, u.Created).Std(), true
		}
	}
	if isComplete {
		return u.Created.Std(), false
	}
	return max(journal[0].At, u.Created).Std(), false
}

// parseForwardingEntry returns the addresses in an audit entry of recordForwarding. Both are "" for any other text.
func parseForwardingEntry(text string) (mailbox, to string) {
	rest, hasPrefix := strings.CutPrefix(text, forwardingPrefix)
	mailbox, rest, hasInfix := strings.Cut(rest, forwardingInfix)
	if !hasPrefix || !hasInfix {
		return "", ""
	}
	to, _, _ = strings.Cut(rest, "; previously to ")
	return mailbox, strings.TrimSuffix(to, ", with a local copy kept")
}

// hasAddress reports whether address is one of u's, which include those from before a rename.
func hasAddress(u *domain.User, address string) bool {
	isSame := func(a string) bool { return strings.EqualFold(a, address) }
	return isSame(u.Address) || slices.ContainsFunc(u.Aliases, isSame)
}
