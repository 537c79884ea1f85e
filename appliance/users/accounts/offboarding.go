package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// DeleteDateAttribute holds the date on which an offboarded user's account is deleted, such as 2027-01-31, in the company's time
// zone. It has no effect on sign-in.
var DeleteDateAttribute = setting.Attribute{Name: "delete.on", Merge: setting.Carry,
	Label: setting.Label{Name: "mailbox deletion date", Sentences: map[string]string{
		"*": "The mailbox for %s will be deleted on %v", "none": "Canceled the scheduled deletion of the mailbox for %s"}}}

const (
	maxFormer = 4 << 10 // bytes of an attribute
	maxAnswer = 4 << 10 // bytes
)

// former is a user's state before the offboarding.
type former struct {
	Version  int       `json:"version"` // always 1
	Since    time.Time `json:"since"`
	Disabled bool      `json:"disabled,omitempty"`
	// Rules holds the previous mail settings. It is nil until they have been fetched from the
	// user's home office.
	Rules *apitypes.MailRules `json:"rules,omitempty"`
	// WipePhones is set if the account is to be wiped from the user's ActiveSync devices.
	WipePhones bool `json:"wipe_phones,omitempty"`
	// Groups lists the groups that the user was removed from.
	Groups []mesh.ID `json:"groups,omitempty"`
}

// mostLeft is the number of group memberships that an undo restores. No more fit into the attribute.
const mostLeft = 40

// groupsToLeave returns the user's manually managed groups that have other members. Their mail would otherwise reach the
// successor twice. The user stays in a group that has no other member.
func (acc *Accounts) groupsToLeave(u *domain.User) (out []*domain.Group) {
	for _, g := range acc.state.Groups() {
		if slices.Contains(g.Members, domain.Target{ID: u.ID}) && len(g.Members) > 1 && acc.byHand(g) == nil && len(out) < mostLeft {
			out = append(out, g)
		}
	}
	return out
}

// backInGroups adds a returning user to those former groups that still exist.
func (acc *Accounts) backInGroups(ctx context.Context, u *domain.User, was []mesh.ID) error {
	for _, id := range was {
		if g, ok := acc.state.Group(id); !ok || acc.byHand(g) != nil {
			continue
		}
		if _, err := acc.h.Company.Propose(ctx, &domain.ChangeMembers{Group: id, Add: []domain.Target{{ID: u.ID}}}); err != nil {
			return err
		}
	}
	return nil
}

func formerOf(u *domain.User) (f former, ok bool) {
	err := json.Unmarshal([]byte(sharing.OffboardedAttribute.Of(u)), &f)
	return f, err == nil && f.Version == 1
}

// WipesPhonesSince reports whether, and when, a user was offboarded with the order to wipe the account from all phones.
func WipesPhonesSince(u *domain.User) (time.Time, bool) {
	f, ok := formerOf(u)
	return f.Since, ok && u.Disabled && f.WipePhones
}

// text returns the attribute's value. It omits the user's own automatic reply if that does not fit.
func (f former) text() (text string, whole bool, err error) {
	b, err := json.Marshal(f)
	if err != nil || len(b) <= maxFormer {
		return string(b), true, err
	}
	r := *f.Rules
	r.AutoReply, r.From, r.Until, r.InternalAutoReply = "", "", "", ""
	r.AutoReplyAudience = ""
	f.Rules = &r
	b, err = json.Marshal(f)
	return string(b), false, err
}

// mayLeave reports whether a mailbox belongs to a person, who may have been offboarded already.
func mayLeave(u *domain.User) bool {
	_, left := formerOf(u)
	return left || IsPerson(u)
}

// checkDays refuses days that are over, or in the wrong order.
func (acc *Accounts) checkDays(r *apitypes.Offboarding) error {
	now := acc.h.Company.Now()
	for _, x := range []struct {
		day   string
		after int // days after its beginning, until when it counts
	}{{r.LastDay, 1}, {r.DeleteOn, 0}} {
		if day, err := acc.day(x.day); x.day != "" && (err != nil || !day.AddDate(0, 0, x.after).After(now)) {
			return apitypes.Errorf(apitypes.Usage, "leaving.day", "%s is not a valid future date. Use the format %s.", x.day,
				now.AddDate(0, 1, 0).Format(time.DateOnly))
		}
	}
	if r.LastDay != "" && r.DeleteOn != "" && r.DeleteOn <= r.LastDay {
		return apitypes.Errorf(apitypes.Usage, "leaving.days", "The deletion date must be after the user's last day.")
	}
	return nil
}

// leaving validates an offboarding and returns its effects.
func (acc *Accounts) leaving(ctx context.Context, r *apitypes.Offboarding) (u *domain.User, members []mesh.ID, l apitypes.OffboardingResult,
	err error) {
	if u, err = acc.user(ctx, r.Address); err != nil {
		return nil, nil, l, err
	}
	if IsList(u) {
		return nil, nil, l, RefuseList(u)
	}
	if !mayLeave(u) {
		return nil, nil, l, apitypes.Errorf(apitypes.Usage, "user.shared", "%s is a shared mailbox, not a user.", u.Address)
	}
	l = apitypes.OffboardingResult{Address: u.Address, Name: u.Name, LastDay: r.LastDay, ForwardOnly: r.ForwardOnly, DeleteOn: r.DeleteOn}
	_, isWiping := WipesPhonesSince(u)
	l.WipePhones = r.WipePhones || isWiping
	for _, g := range acc.groupsToLeave(u) {
		l.Groups = append(l.Groups, g.Address)
	}
	if members, err = acc.MergeColleagues(r.BaseMembers, r.Members, sharedWith(u)); err != nil {
		return nil, nil, l, err
	}
	if len(members) > sharing.MaxMembers {
		return nil, nil, l, apitypes.Errorf(apitypes.Usage, "shared.members", "You can specify at most %d users or groups.", sharing.MaxMembers)
	}
	for _, id := range members {
		l.Members = append(l.Members, acc.TargetAddress(domain.Target{ID: id}))
	}
	if r.ForwardTo, err = acc.ResolveName(r.ForwardTo); err != nil {
		return nil, nil, l, err
	}
	if r.ForwardTo != "" {
		a, err := mesh.ParseAddress(r.ForwardTo)
		if err != nil {
			return nil, nil, l, apitypes.Errorf(apitypes.Usage, "leaving.mail", "%s is not a valid email address.", r.ForwardTo)
		}
		if acc.state.Resolve(a).Kind == domain.Unknown {
			return nil, nil, l, apitypes.Errorf(apitypes.NotFound, "leaving.mail", "There is no recipient with the address %s.", r.ForwardTo)
		}
		l.ForwardTo = acc.TargetAddress(acc.ResolveTarget(r.ForwardTo))
	}
	if l.ForwardTo == u.Address || slices.Contains(members, u.ID) {
		return nil, nil, l, apitypes.Errorf(apitypes.Usage, "leaving.self", "%s is the user being offboarded. Specify a different user.",
			u.Address)
	}
	l.ForwardOnly = r.ForwardOnly || l.ForwardTo != "" && acc.allGet(l.ForwardTo, members, u)
	if r.AutoReply != nil {
		l.AutoReply = strings.TrimSpace(*r.AutoReply)
	} else {
		l.AutoReply = acc.h.Company.Language().OffboardingReply(DisplayName(u), cmp.Or(l.ForwardTo, strings.Join(l.Members, ", ")))
	}
	if len(l.AutoReply) > maxAnswer {
		return nil, nil, l, apitypes.Errorf(apitypes.Usage, "leaving.answer", "The automatic reply cannot be longer than %d bytes.", maxAnswer)
	}
	return u, members, l, nil
}

// allGet reports whether all members of the departing user's mailbox receive the forwarded mail. A copy in the mailbox
// would then show them each message twice.
func (acc *Accounts) allGet(mailTo string, members []mesh.ID, leaver *domain.User) bool {
	a, err := mesh.ParseAddress(mailTo)
	if err != nil {
		return false
	}
	get := map[mesh.ID]bool{leaver.ID: true}
	for _, r := range acc.state.Resolve(a).Recipients {
		get[r.User] = true
	}
	for _, id := range members {
		if slices.ContainsFunc(sharing.ExpandUsers(acc.state, id), func(u *domain.User) bool { return !get[u.ID] }) {
			return false
		}
	}
	return len(members) > 0
}

// asked is like leaving, with the additional checks for a new request.
func (acc *Accounts) asked(ctx context.Context, r *apitypes.Offboarding) (u *domain.User, members []mesh.ID, l apitypes.OffboardingResult,
	err error) {
	if err := acc.checkDays(r); err != nil {
		return nil, nil, l, err
	}
	if u, members, l, err = acc.leaving(ctx, r); err == nil && r.LastDay != "" && gone(u) {
		err = apitypes.Errorf(apitypes.Conflict, "user.left", "%s has already left the company.", u.Address)
	}
	if err == nil && l.ForwardTo != "" && acc.d.IsForwardingBlocked(l.ForwardTo) {
		err = apitypes.ForwardingForbidden(l.ForwardTo)
	}
	if err == nil && acc.leadsOnlyTo(l.ForwardTo, u) {
		err = apitypes.Errorf(apitypes.Usage, "leaving.self", "Mail to %s reaches only the user being offboarded. Specify a different user.",
			l.ForwardTo)
	}
	return u, members, l, err
}

// leadsOnlyTo reports whether u is the only recipient of an address, as of an alias or of a group without other members.
func (acc *Accounts) leadsOnlyTo(address string, u *domain.User) bool {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return false
	}
	recipients := acc.state.Resolve(a).Recipients
	return len(recipients) == 1 && recipients[0].User == u.ID
}

// confirmOffboarding builds the confirmation for api.OffboardUser.
func (acc *Accounts) confirmOffboarding(ctx context.Context, r apitypes.Offboarding) (apitypes.Confirmation, error) {
	u, _, l, err := acc.asked(ctx, &r)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	l.Rules = acc.ruleSummary(ctx, u)
	name := DisplayName(u)
	q := apitypes.Confirmf("%s will be signed out immediately and will no longer be able to sign in. You can undo all of these changes.",
		name).WithAction("Offboard %s", name).WithSuccess("%s has been offboarded.", name)
	q.Lines = l.Describe()
	if HasCredentials(u) {
		q = q.WithText("%s will be signed out immediately and will no longer be able to sign in. "+
			"You can undo these changes, except for the removal of app passwords and second factors.", name)
		q.Lines = append(describeRemoval(u), q.Lines...)
	}
	switch {
	case gone(u):
		q = q.WithText("%s has already left the company. The following will apply from now on:", name).
			WithAction("Change mail routing for %s", name).WithSuccess("The offboarding settings were changed.")
	case r.LastDay != "":
		day := apitypes.FormatDate(r.LastDay)
		q = q.WithText("Nothing changes for %s until the end of %s. Sign-in will then be disabled, and the following will happen "+
			"automatically:", name, day).
			WithAction("Schedule offboarding for %s", name).WithSuccess("%s will leave the company on %s.", name, day)
	}
	if err = acc.addDeparture(ctx, &q, u, false); r.LastDay != "" {
		q.HandoverFrom = "" // the user is still in charge until the last day
	}
	return q, err
}

// OffboardUser disables sign-in for a user who is leaving the company and hands the user's mail
// over to colleagues, immediately or after a given date. It can be called again with different
// options; the settings from before the first call are preserved. It handles the api.OffboardUser
// operation.
func (acc *Accounts) OffboardUser(ctx context.Context, r apitypes.Offboarding) (apitypes.OffboardingResult, error) {
	u, _, l, err := acc.asked(ctx, &r)
	if err != nil {
		return l, err
	}
	if r.LastDay != "" {
		l, err = acc.plan(ctx, &r)
	} else {
		l, err = acc.closeAccount(ctx, u, &r, acc.h.Company.Now().UTC().Truncate(time.Second))
	}
	if err == nil { // last, so that a slow home office does not delay the lockout
		l.Rules = acc.ruleSummary(ctx, u)
	}
	return l, err
}

// closeAccount disables a departing user's sign-in and hands the mail over. since is the time of the departure, unless the
// user has already left.
func (acc *Accounts) closeAccount(ctx context.Context, u *domain.User, r *apitypes.Offboarding,
	since time.Time) (l apitypes.OffboardingResult, err error) {
	was, _ := formerOf(u)
	ownRules := was.Rules
	var away error
	if !gone(u) || ownRules == nil {
		ownRules, away = acc.ownRules(ctx, u)
	}
	handover, err := acc.choice(r, nil, acc.h.Company.ActorName(ctx)) // the mailbox has its members
	if err != nil {
		return l, err
	}
	maps.Copy(handover, noCredentials())
	handover[DeleteDateAttribute.Name] = r.DeleteOn
	var groups []*domain.Group
	var removedDevices int
	var whole, fits bool
	_, err = acc.h.Company.Update(ctx, func() (domain.Body, error) {
		current, members, effects, err := acc.leaving(ctx, r)
		if l = effects; err != nil {
			return nil, err
		}
		// A user who was enabled again without an undo still has the attribute.
		if was, _ = formerOf(current); !gone(current) {
			was = former{Version: 1, Since: since, Disabled: current.Disabled}
		}
		was.WipePhones = l.WipePhones
		was.Rules, groups = cmp.Or(was.Rules, ownRules), acc.groupsToLeave(current)
		for _, g := range groups {
			if !slices.Contains(was.Groups, g.ID) && len(was.Groups) < mostLeft {
				was.Groups = append(was.Groups, g.ID)
			}
		}
		attributes := sharing.UnsharedAttributes()
		if len(members) > 0 {
			attributes = sharing.Mailbox{Members: members}.Attributes()
		}
		maps.Copy(attributes, handover)
		attributes[sharing.OffboardedAttribute.Name], whole, err = was.text()
		if removedDevices, fits = MakeRoom(acc.state, current, attributes); !fits {
			attributes = noCredentials() // sign-in must end even so
		}
		return &domain.UpdateUser{User: u.ID, Disabled: new(true), Attributes: attributes}, err
	})
	if err != nil {
		return l, err
	}
	if l.Since = was.Since; !fits {
		return l, &apitypes.Error{Kind: apitypes.Conflict, Code: "leaving.no-room",
			Text:     "Sign-in is disabled, but there is not enough space in the account to save its mail handling settings.",
			NextStep: "Clear a field, such as the job title or location, and offboard the user again."}
	}
	for _, g := range groups {
		if _, err := acc.h.Company.Propose(ctx, &domain.ChangeMembers{Group: g.ID, Remove: []domain.Target{{ID: u.ID}}}); err != nil {
			return l, err
		}
	}
	if away == nil {
		away = acc.tell(ctx, u, &l)
	}
	switch {
	case away != nil:
		acc.h.Log.Warn("home office has not yet received the offboarded user's mail settings", "user", u.Address, "err", away)
		l.Warning = fmt.Sprintf("Sign-in is disabled. Office %s is not responding and will apply the settings for new mail as soon as it "+
			"is reachable.",
			acc.state.NodeName(u.Home))
	case !whole:
		l.Warning = "The user's previous automatic reply is too long to be restored if the user returns."
	case removedDevices > 0:
		l.Warning = devicesRemoved
	}
	return l, nil
}

func (acc *Accounts) setRules(ctx context.Context, c apitypes.MailRulesChange) (apitypes.MailRules, error) {
	return api.ChangeMailRules.Call(ctx, acc.d.APIClient(), c)
}

// rulesFor returns how an offboarded user's mailbox handles new mail.
func rulesFor(l *apitypes.OffboardingResult) apitypes.MailRulesChange {
	none, keep := "", !l.ForwardOnly
	c := apitypes.MailRulesChange{Address: l.Address, ForwardTo: &l.ForwardTo, AutoReply: &l.AutoReply, InternalAutoReply: &none}
	if l.ForwardTo != "" {
		c.KeepCopy = &keep
	}
	return c
}

// UndoOffboarding restores the settings that a user had before OffboardUser, or cancels a scheduled
// offboarding. It handles the api.UndoOffboarding operation.
func (acc *Accounts) UndoOffboarding(ctx context.Context, address string) (apitypes.User, error) {
	u, err := acc.user(ctx, address)
	if err != nil {
		return apitypes.User{}, err
	}
	change, groups := &domain.UpdateUser{User: u.ID, Attributes: notChosen()}, []mesh.ID(nil)
	if _, planned := acc.lastDay(u); !planned {
		if groups, err = acc.prepareReturn(ctx, u, change); err != nil {
			return apitypes.User{}, err
		}
	}
	var isOutdated bool
	_, err = acc.h.Company.Update(ctx, func() (domain.Body, error) {
		current, exists := acc.state.User(u.ID)
		if isOutdated = exists && sharing.OffboardedAttribute.Of(current) != sharing.OffboardedAttribute.Of(u); isOutdated {
			return nil, nil
		}
		return change, nil
	})
	if err == nil && isOutdated { // there is more to undo now, or nothing
		return acc.UndoOffboarding(ctx, address)
	}
	if err == nil {
		err = acc.backInGroups(ctx, u, groups)
	}
	if err == nil {
		u, err = acc.user(ctx, u.Address)
	}
	if err != nil {
		return apitypes.User{}, err
	}
	return acc.apiUser(u), nil
}

// prepareReturn restores an offboarded user's mail settings and adds the rest of the undo to change. It returns the former groups.
func (acc *Accounts) prepareReturn(ctx context.Context, u *domain.User, change *domain.UpdateUser) ([]mesh.ID, error) {
	was, left := formerOf(u)
	if !left {
		return nil, apitypes.Errorf(apitypes.Conflict, "user.here", "%s has not left the company.", u.Address).
			WithNext("To enable sign-in again: posthouse user enable %s", u.Address)
	}
	if err := acc.mayChange(u, &apitypes.UserChange{Disabled: &was.Disabled}); err != nil {
		return nil, err
	}
	attributes := change.Attributes
	change.Disabled, attributes[decisionAttribute.Name] = &was.Disabled, ""
	if was.Rules != nil {
		own, err := acc.setRules(ctx, acc.rulesBefore(u, was.Rules))
		if e, refused := errors.AsType[*apitypes.Error](err); refused && (e.Kind == apitypes.Usage || e.Kind == apitypes.NotFound) {
			none := "" // what they were does not work any more
			own, err = acc.setRules(ctx, apitypes.MailRulesChange{Address: u.Address, ForwardTo: &none, AutoReply: &none})
		}
		if err != nil {
			return nil, err
		}
		attributes[decisionAttribute.Name] = acc.newDecision(own, true)
	}
	maps.Copy(attributes, sharing.UnsharedAttributes())
	attributes[sharing.OffboardedAttribute.Name], attributes[DeleteDateAttribute.Name] = "", ""
	if gone(u) {
		// An empty change waits for an edit that the master began before the account was closed.
		if err := acc.d.EditCredentials(ctx, credentials.Account{ID: u.ID}, credentials.Change{}); err != nil {
			return nil, err
		}
		maps.Copy(attributes, noCredentials())
		if was.Disabled { // otherwise enabling the user does this
			acc.warnOfSessions(u, acc.advancePasswordVersion(ctx, u.ID))
		}
	}
	return was.Groups, nil
}

// rulesBefore returns the change that restores a user's own rules, except for an automatic reply that has expired.
func (acc *Accounts) rulesBefore(u *domain.User, was *apitypes.MailRules) apitypes.MailRulesChange {
	c := apitypes.MailRulesChange{Address: u.Address, ForwardTo: &was.ForwardTo, AutoReply: &was.AutoReply}
	if was.ForwardTo != "" {
		c.KeepCopy = &was.KeepCopy
	}
	if was.Until != "" && was.Until < acc.h.Company.Now().Format(time.DateOnly) {
		none := ""
		c.AutoReply = &none
		return c
	}
	for _, x := range []struct {
		was string
		to  **string
	}{
		{was.Until, &c.Until},
		{was.From, &c.From},
		{was.InternalAutoReply, &c.InternalAutoReply},
		{was.AutoReplyAudience, &c.AutoReplyAudience},
	} {
		if x.was != "" {
			*x.to = &x.was
		}
	}
	return c
}

// day is the beginning of a day such as 2027-01-31 in the company's time zone.
func (acc *Accounts) day(day string) (time.Time, error) {
	return time.ParseInLocation(time.DateOnly, day, acc.h.Company.Now().Location())
}

// deletedOn returns when an offboarded user is to be deleted, or false if no date is set or the user has returned.
func (acc *Accounts) deletedOn(u *domain.User) (time.Time, bool) {
	if _, left := formerOf(u); !left || !u.Disabled || DeleteDateAttribute.Of(u) == "" {
		return time.Time{}, false
	}
	day, err := acc.day(DeleteDateAttribute.Of(u))
	return day, err == nil
}

// deleteOnDay deletes a user whose date has come. It clears the date first, so that a restored user is not deleted again.
func (acc *Accounts) deleteOnDay(ctx context.Context, u *domain.User) error {
	day := func(v string) error {
		_, err := acc.h.Company.Propose(ctx, DeleteDateAttribute.Command(u.ID, v))
		return err
	}
	if err := day(""); err != nil {
		return err
	}
	err := acc.remove(ctx, u)
	if err != nil {
		return errors.Join(err, day(DeleteDateAttribute.Of(u)))
	}
	acc.h.Log.Info("deleted account on its scheduled date", "user", u.Address)
	return nil
}
