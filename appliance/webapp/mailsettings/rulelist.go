package mailsettings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/rules"
)

// SetRuleList replaces a local user's rules. Rules may forward to the same addresses as general forwarding.
func (p *Service) SetRuleList(ctx context.Context, who portal.User, list []rules.Rule) error {
	was, err := p.rules.List(who.Mailbox)
	if err != nil { // unreadable rules are replaced
		p.d.RulesLog.Warn("replacing unreadable rules", "user", who.Address, "err", err)
	}
	before, now := forwards(was), forwards(list)
	if len(list) > rules.MaxRules {
		return apitypes.Errorf(apitypes.Usage, "rules.list", "You can have at most %d rules.", rules.MaxRules)
	}
	if len(now) > rules.MaxForwards {
		return apitypes.Errorf(apitypes.Usage, "rules.forward", "Your rules can forward messages to at most %d addresses.",
			rules.MaxForwards)
	}
	for _, to := range now {
		// Rules that are already blocked may stay, so that the user can edit the list.
		if countForwards(list, to) > countForwards(was, to) && p.d.Forwarding.Blocks(to) {
			return apitypes.ForwardingForbidden(to)
		}
		if slices.Contains(before, to) {
			continue
		}
		if p.canonicalAddress(to) == p.canonicalAddress(who.Address) {
			return apitypes.Errorf(apitypes.Usage, "rules.forward", "You cannot forward messages to your own address.")
		}
		if err := p.checkRecipient(to); err != nil {
			return err
		}
	}
	// Audit each change and notify the user; see recordForwarding.
	for _, to := range slices.Concat(before, now) {
		began, ended := !slices.Contains(before, to), !slices.Contains(now, to)
		if !began && !ended {
			continue
		}
		text := fmt.Sprintf("A rule now forwards some mail for %s to %s", who.Address, to)
		if ended {
			text = fmt.Sprintf("Rules no longer forward mail for %s to %s", who.Address, to)
		}
		if err := p.h.Company.RecordAuditAs(ctx, who.Address, text); err != nil {
			return err
		}
		if !began {
			continue
		}
		if err := p.ConfirmForwarding(ctx, who, to); err != nil {
			return err
		}
		if err := p.h.Notify.SendToInbox(ctx, who.Address, "Some of your email is being forwarded to "+to,
			fmt.Sprintf("One of your rules now forwards some of your email to %s.\n\n"+
				"If you did not expect this, change your password now, delete the rule in Settings, and contact your administrator.\n",
				to)); err != nil {
			p.h.Log.Warn("cannot notify user of forwarding", "user", who.Address, "err", err)
		}
	}
	return p.rules.SetList(ctx, who.Mailbox, list)
}

// forwards lists the addresses that rules send mail to.
func forwards(list []rules.Rule) (all []string) {
	for _, r := range list {
		if to := strings.ToLower(r.Then.Forward); to != "" && !slices.Contains(all, to) {
			all = append(all, to)
		}
	}
	return all
}

// countForwards returns the number of rules that forward to an address.
func countForwards(list []rules.Rule, to string) (n int) {
	for _, r := range list {
		if strings.ToLower(r.Then.Forward) == to {
			n++
		}
	}
	return n
}

// ruleSummary implements api.RuleSummary at the user's home office.
func (p *Service) ruleSummary(ctx context.Context, address string) (apitypes.RuleSummary, error) {
	u, err := p.FindUser(address)
	if err != nil {
		return apitypes.RuleSummary{}, err
	}
	list, err := p.rules.List(u.Mailbox)
	if err != nil && !errors.Is(err, rules.ErrUnreadable) { // delivery ignores unreadable rules too
		return apitypes.RuleSummary{}, err
	}
	blocked := slices.DeleteFunc(forwards(list), func(to string) bool { return !p.d.Forwarding.Blocks(to) })
	summary := apitypes.RuleSummary{Count: len(list), ForwardsTo: forwards(list), Blocked: blocked, Paused: accounts.RulesPaused(u),
		Office: p.state.NodeName(u.Home), CanPauseForwarding: true, PausedByReset: p.addressesWhere(u, p.pausesAtReset)}

	p.trySettlePurpose(ctx, u.Mailbox)
	settings, err := p.rules.Get(u.Mailbox)
	if err != nil && !errors.Is(err, rules.ErrUnreadable) {
		return apitypes.RuleSummary{}, err
	}
	if p.needsOpenAccount(u, settings) {
		summary.PausesForwardingTo = p.d.Addresses.Current(u.Mailbox, settings.ForwardTo)
	}
	return summary, nil
}
