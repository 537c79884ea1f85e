package mailsettings

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Part returns the feature that applies users' mail rules and settings. Register it after the calendars, so that
// invitations are processed before they are forwarded.
func (p *Service) Part() part.Part {
	usersChanged := new(task.Signal)
	return part.Part{
		Name:     "personal",
		Securing: &part.Securing{List: p.listForSecuring, Restore: p.restoreAfterSecuring},
		Ops: []api.Route{
			api.MailRules.Handle(api.RouteToHome(api.MailRules, p.h.Offices, func(a string) string { return a }, p.Show)),
			api.ChangeMailRules.Handle(p.changeAndRecord(api.RouteToHome(api.ChangeMailRules, p.h.Offices,
				func(r apitypes.MailRulesChange) string { return r.Address }, p.change))),
			api.RuleSummary.Handle(api.RouteToHome(api.RuleSummary, p.h.Offices, func(a string) string { return a }, p.ruleSummary)),
		},
		RegisterData:  p.register,
		MailboxRows:   func(m mesh.MailboxID) []string { return []string{part.SettingsRows(m)} },
		References:    p.references(),
		HandoverRules: p.handoverRules(),
		Run:           []func(context.Context) error{p.ruleJobs.Run},
		Tasks: []task.Task{
			{Name: "offboarding settings", Wake: usersChanged, Step: p.applyDecisions},
			{Name: "paused forwarding", Wake: &p.forwardingChanged, Step: p.settlePurposes},
			{Name: "notices of paused forwarding", Wake: &p.pauseFound, Step: p.notifyOfPauses},
		},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Users != 0 {
				usersChanged.Notify()
				p.forwardingChanged.Notify()
				p.pauseFound.Notify()
			}
		},
		SeesOldMail: true,
		OnArrival: func(ctx context.Context, a *part.Arrival) error {
			if err := p.applyDecision(ctx, a.Recipient.Mailbox); err != nil {
				return err
			}
			if p.d.IsBeingSecured(a.Recipient.Mailbox) {
				return nil
			}
			p.trySettlePurpose(ctx, a.Recipient.Mailbox)
			return p.rules.Arrived(ctx, a.Recipient.Mailbox, a.Envelope, a.Structure, a.Body, &a.Place)
		},
	}
}

func (p *Service) register() {
	p.rules = rules.New(rules.Deps{Rows: p.h.Store.Rows(), Now: p.h.Now, Log: p.d.RulesLog, CanonicalAddress: p.canonicalAddress,
		Fold: access.Fold, HTMLText: access.HTMLText, IsInternal: p.isInternal, IsContact: p.isContact,
		Colleague: func(address string) bool { _, ok := p.state.Login(address); return ok },
		Send:      p.d.Mailer.Forward, OnForwarded: p.recordForward, IsBlocked: p.d.Forwarding.Blocks, OnBlocked: p.recordBlockedForward,
		IsPaused: func(m mesh.MailboxID, r rules.Rules) bool {
			u, ok := p.state.UserByMailbox(m)
			return ok && p.IsForwardingPaused(u, r)
		},
		OnPaused: func(env *transport.Envelope, st *mime.Structure, by rules.Person, to string) {
			step := tracking.PausedForwardStep(env, st, by.Address, to)
			if !by.RulesPaused {
				step.Detail = "forwarding is paused until the user confirms it"
				p.pauseFound.Notify() // the forwarding may have come from a backup, or begun to lead outside
			}
			p.d.History.Add(step)
		},
		NoteAddresses: p.d.Addresses.Note, Current: p.d.Addresses.Current,
		ChangesSince: func(backup rows.Reader, m mesh.MailboxID) (rules.AddressChanges, error) {
			changes, err := p.d.Addresses.ChangesSince(backup, m)
			return rules.AddressChanges(changes), err
		},
		ReplyText: func(m mesh.MailboxID, text string) string {
			return rules.ReplaceAddressesInText(text, func(address string) string {
				if binding.IsPlaceholder(address) {
					return p.Language(m).T("(address no longer in use)")
				}
				return address
			})
		},
		Reply: func(m mesh.MailboxID, subject string) string {
			return p.Language(m).T("Automatic reply: %s", subject)
		},
		Person: func(m mesh.MailboxID) (rules.Person, bool) {
			u, ok := p.state.UserByMailbox(m)
			if !ok {
				return rules.Person{}, false
			}
			return ruleOwner(u, func() *time.Location { return p.h.Notify.TimeZone(u.Mailbox) }), true
		}})
}

// recordForward implements rules.Deps.OnForwarded.
func (p *Service) recordForward(env *transport.Envelope, st *mime.Structure, by rules.Person, to string, copyKept bool) {
	p.d.History.Add(tracking.ForwardStep(env, st, by.Address, to, copyKept))
}

// recordBlockedForward implements rules.Deps.OnBlocked.
func (p *Service) recordBlockedForward(env *transport.Envelope, st *mime.Structure, by rules.Person, to string) {
	p.d.History.Add(tracking.BlockedForwardStep(env, st, by.Address, to))
}

// ruleOwner describes a user to the rules that run at delivery.
func ruleOwner(u *domain.User, zone func() *time.Location) rules.Person {
	p := rules.Person{Address: u.Address, Name: u.Name, Zone: zone, Left: sharing.OffboardedAttribute.Of(u) != "",
		RulesPaused: accounts.RulesPaused(u)}
	p.Successor, p.HandoverPending = accounts.PendingHandover(u)
	return p
}

// OnFolderRenamed updates a mailbox's rules to use a folder's new name.
func (p *Service) OnFolderRenamed(ctx context.Context, m mesh.MailboxID, from, to string) {
	if err := p.rules.Renamed(ctx, m, from, to); err != nil {
		p.d.RulesLog.Warn("cannot update rules for renamed folder", "mailbox", m, "err", err)
	}
}

// canonicalAddress implements rules.Deps.CanonicalAddress.
func (p *Service) canonicalAddress(address string) string {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return strings.ToLower(address)
	}
	if r := p.state.Resolve(a); r.Kind == domain.Inside && len(r.Recipients) == 1 && !r.Expanded {
		if a, err = mesh.ParseAddress(r.Recipients[0].Address); err != nil {
			return strings.ToLower(r.Recipients[0].Address)
		}
	}
	return a.Key()
}

// FindUser returns the user or shared mailbox with an address, or an error for the caller of an operation. It refuses
// rooms and mailing lists, and any address until the node has started.
func (p *Service) FindUser(address string) (*domain.User, error) {
	if err := p.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	if u, ok := p.state.Login(address); ok {
		if accounts.IsList(u) { // no rule, forwarding or automatic reply applies to posts
			return nil, accounts.RefuseList(u)
		}
		if _, room := accounts.RoomOf(u); !room {
			return u, nil
		}
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
}

// Show returns a local user's mail settings. It handles api.MailRules at the user's home.
func (p *Service) Show(ctx context.Context, address string) (apitypes.MailRules, error) {
	u, err := p.FindUser(address)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	// Offboarding saves the result for an undo, so it must not contain outdated addresses.
	if err := p.d.Addresses.Update(ctx, u.Mailbox); err != nil {
		p.h.Log.Info("showing mail settings that may contain outdated addresses", "user", u.Address, "err", err)
	}
	p.trySettlePurpose(ctx, u.Mailbox)
	r, err := p.rules.Get(u.Mailbox)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	only, err := p.rules.CalendarOnly(u.Mailbox)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	reply, err := p.rules.AutoReply(u.Mailbox)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	reply = reply.InUse()
	signature, err := p.rules.Signature(u.Mailbox)
	return apitypes.MailRules{
		Address:           u.Address,
		ForwardTo:         r.ForwardTo,
		KeepCopy:          r.KeepCopy,
		AutoReply:         reply.Text,
		InternalAutoReply: reply.InternalText,
		AutoReplyAudience: string(reply.Audience),
		From:              reply.From,
		Until:             reply.Until,
		CalendarOnly:      only,
		Signature:         signature,
		ForwardingBlocked: p.d.Forwarding.Blocks(r.ForwardTo),
		ForwardingPaused:  p.IsForwardingPaused(u, r),
	}, err
}

// maxSignature limits a signature, in bytes.
const maxSignature = 4 << 10

// change handles api.ChangeMailRules at the user's home.
func (p *Service) change(ctx context.Context, c apitypes.MailRulesChange) (apitypes.MailRules, error) {
	if trimmedOr(c.ForwardTo, "") != "" { // the user may just have been disabled
		if err := p.h.Company.WaitUntilCaughtUp(ctx); err != nil {
			p.h.Log.Info("changing forwarding without the latest state of the account", "user", c.Address, "err", err)
		}
	}
	return p.changeWith(ctx, c, purposeOfChange)
}

// changeForUser is like change for settings that the user has chosen.
func (p *Service) changeForUser(ctx context.Context, c apitypes.MailRulesChange) (apitypes.MailRules, error) {
	return p.changeWith(ctx, c, func(*domain.User, string) rules.Purpose { return rules.ForUser })
}

func (p *Service) changeWith(ctx context.Context, c apitypes.MailRulesChange,
	purpose func(u *domain.User, forwardTo string) rules.Purpose) (apitypes.MailRules, error) {
	defer p.forwardingChanged.Notify()
	u, err := p.FindUser(c.Address)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	was, err := p.rules.Get(u.Mailbox)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	replyWas, err := p.rules.AutoReply(u.Mailbox)
	if err != nil {
		return apitypes.MailRules{}, err
	}
	r := was
	if c.ForwardTo != nil {
		if r.ForwardTo = strings.TrimSpace(*c.ForwardTo); r.ForwardTo == "" || p.canonicalAddress(r.ForwardTo) == p.canonicalAddress(u.Address) {
			r.ForwardTo, r.KeepCopy = "", false // forwarding to oneself turns it off
		} else if err := p.checkRecipient(r.ForwardTo); err != nil {
			return apitypes.MailRules{}, err
		} else if !strings.EqualFold(r.ForwardTo, was.ForwardTo) && p.d.Forwarding.Blocks(r.ForwardTo) &&
			!accounts.IsOffboardingAddress(u, r.ForwardTo) {
			return apitypes.MailRules{}, apitypes.ForwardingForbidden(r.ForwardTo)
		}
		r.SetForwarding(r.ForwardTo, r.KeepCopy, purpose(u, r.ForwardTo))
	}
	if c.KeepCopy != nil {
		if r.ForwardTo == "" && *c.KeepCopy {
			return apitypes.MailRules{}, apitypes.Errorf(apitypes.Usage, "rules.forward",
				"Mail for %s is not being forwarded, so there is no need to keep a copy.",
				u.Address)
		}
		r.KeepCopy = *c.KeepCopy
	}
	reply, err := changedReply(replyWas, c)
	if err := cmp.Or(p.checkLastDay(u.Mailbox, trimmedOr(c.Until, "")), err); err != nil {
		return apitypes.MailRules{}, err
	}
	if c.Signature != nil && len(*c.Signature) > maxSignature {
		return apitypes.MailRules{}, apitypes.Errorf(apitypes.Usage, "rules.signature", "A signature cannot exceed %d bytes.", maxSignature)
	}
	isResumed := p.IsForwardingPaused(u, was) && !p.IsForwardingPaused(u, r)
	if r.ForwardTo != was.ForwardTo || r.KeepCopy != was.KeepCopy || isResumed {
		if err := p.recordForwarding(ctx, u, was, r); err != nil {
			return apitypes.MailRules{}, err
		}
	}
	if (r != was || c.ForwardTo != nil) && p.d.Mailboxes.AwaitsRestore(ctx, u.Mailbox) { // forwarding that is turned off now must stay off
		err = p.rules.SetBeforeRestore(ctx, u.Mailbox, r)
	} else if r != was {
		err = p.rules.Set(ctx, u.Mailbox, r)
	}
	if err == nil && reply != replyWas {
		err = p.rules.SetAutoReply(ctx, u.Mailbox, reply)
	}
	if err != nil {
		return apitypes.MailRules{}, err
	}
	if c.CalendarOnly != nil {
		if err := p.rules.SetCalendarOnly(ctx, u.Mailbox, *c.CalendarOnly); err != nil {
			return apitypes.MailRules{}, err
		}
	}
	if c.Signature != nil {
		text := strings.TrimSpace(strings.ReplaceAll(*c.Signature, "\r\n", "\n"))
		if err := p.rules.SetSignature(ctx, u.Mailbox, text); err != nil {
			return apitypes.MailRules{}, err
		}
	}
	return p.Show(ctx, u.Address)
}

// ChangeOwnRules changes the mail settings of a user who is hosted at this office. It ignores c.Address.
func (p *Service) ChangeOwnRules(ctx context.Context, who portal.User, c apitypes.MailRulesChange) error {
	if err := p.ConfirmForwarding(ctx, who, trimmedOr(c.ForwardTo, "")); err != nil {
		return err
	}
	c.Address = who.Address
	_, err := p.changeForUser(ctx, c)
	return err
}

// recordForwarding audits a change of forwarding and notifies the user, because forwarding is the first thing that an attacker
// sets up with a stolen password. parseForwardingEntry reads the audit entry.
func (p *Service) recordForwarding(ctx context.Context, u *domain.User, was, is rules.Rules) error {
	by := cmp.Or(p.h.Company.ActorName(ctx), u.Address)
	where := func(r rules.Rules) string {
		switch {
		case r.ForwardTo == "":
			return "nobody"
		case r.KeepCopy:
			return r.ForwardTo + ", with a local copy kept"
		}
		return r.ForwardTo
	}
	if err := p.h.Company.RecordAuditAs(ctx, by,
		fmt.Sprintf("Mail for %s is now forwarded to %s; previously to %s", u.Address, where(is), where(was))); err != nil {
		return err
	}
	if is.ForwardTo == "" || is.ForwardTo == was.ForwardTo {
		return nil
	}
	if u.Disabled { // a disabled user cannot read the notice
		return nil
	}
	text := fmt.Sprintf("Your email is now forwarded to %s. This was set up by %s.\n\n"+
		"If you did not expect this, change your password now, turn off forwarding in Settings, and contact your administrator.\n", where(is),
		by)
	if err := p.h.Notify.SendToInbox(ctx, u.Address, "Your email is being forwarded to "+is.ForwardTo, text); err != nil {
		p.h.Log.Warn("cannot notify user of forwarding", "user", u.Address, "err", err)
	}
	return nil
}

// checkRecipient returns an error if an address is invalid or is known not to exist.
func (p *Service) checkRecipient(address string) error {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return apitypes.Errorf(apitypes.Usage, "rules.forward", "%s is not a valid email address.", address)
	}
	if p.state.Resolve(a).Kind == domain.Unknown {
		return apitypes.Errorf(apitypes.NotFound, "rules.forward", "There is no recipient with the address %s.", address)
	}
	return nil
}

// Language returns the language that a user has chosen for pages and system messages, or the
// company's language if the user has not chosen one.
func (p *Service) Language(m mesh.MailboxID) *i18n.Language {
	code, _ := p.rules.Language(m)
	return cmp.Or(i18n.ByCode(code), p.h.Company.Language())
}
