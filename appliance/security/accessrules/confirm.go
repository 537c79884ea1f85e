package accessrules

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
)

func (s *Service) confirmAdd(ctx context.Context, n apitypes.NewAccessRule) (apitypes.Confirmation, error) {
	p, err := s.plan(s.adding(n))
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return s.confirmation(ctx, p, "Add access rule", p.after.describeDenial(p.index)...), nil
}

func (s *Service) confirmChange(ctx context.Context, c apitypes.AccessRuleChange) (apitypes.Confirmation, error) {
	p, err := s.plan(s.changing(c))
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	i, _ := p.before.find(c.Rule)
	old, r := p.before.rules[i], p.after.rules[p.index]
	var effects []*phrase.Message
	if old.Disabled || old.Allow || !reflect.DeepEqual(old.sides(), r.sides()) {
		effects = p.after.describeDenial(p.index)
	}
	return s.confirmation(ctx, p, "Change access rule", effects...), nil
}

func (s *Service) confirmRemove(ctx context.Context, key string) (apitypes.Confirmation, error) {
	p, err := s.plan(removing(key))
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	effect := phrase.New("Access rule %s will be removed. Sign-ins that matched it will be checked against the rules that follow.",
		p.before.label(p.index))
	if p.before.isDamaged {
		effect = phrase.New("All access rules and named networks will be discarded.")
	}
	return s.confirmation(ctx, p, "Remove access rule", effect), nil
}

func (s *Service) confirmSetNetwork(ctx context.Context, n apitypes.NetworkDefinition) (apitypes.Confirmation, error) {
	p, err := s.plan(settingNetwork(n))
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return s.confirmation(ctx, p, "Change network", p.describeNetworkUse()...), nil
}

func (s *Service) confirmRemoveNetwork(ctx context.Context, name string) (apitypes.Confirmation, error) {
	p, err := s.plan(removingNetwork(name))
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	if p.network != apitypes.OfficesNetwork {
		return s.confirmation(ctx, p, "Remove network", phrase.New("The network %s will be removed. No rule uses it.", p.network)), nil
	}
	reset := phrase.New("The “offices” network will be reset to all private and loopback addresses.")
	return s.confirmation(ctx, p, "Reset network", slices.Insert(p.describeNetworkUse(), 0, reset)...), nil
}

// confirmation puts a warning about a lockout before the other effects. It is empty if there are none.
func (s *Service) confirmation(ctx context.Context, p plan, action string, effects ...*phrase.Message) apitypes.Confirmation {
	if warning := s.describeLockout(apitypes.ActorFromContext(ctx), p); warning != nil {
		effects = append(slices.Insert(effects, 0, warning),
			phrase.New("To undo the change, you may need the command line on the server of a master candidate."))
	}
	if len(effects) == 0 {
		return apitypes.Confirmation{}
	}
	c := apitypes.Confirmation{ActionLabel: action}.WithText("%v", effects[0])
	for _, effect := range effects[1:] {
		c = c.WithLine("%v", effect)
	}
	return c
}

func (p plan) describeNetworkUse() (lines []*phrase.Message) {
	old, _ := p.before.network(p.network)
	if ranges, _ := p.after.network(p.network); slices.Equal(old, ranges) {
		return nil
	}
	if rules := p.after.usersOfNetwork(p.network); len(rules) > 0 {
		lines = append(lines, phrase.New("The change affects these access rules: %s.", strings.Join(rules, ", ")))
	}
	if p.network == apitypes.OfficesNetwork && signin.PolicyOf(p.after.state).Mode == signin.External {
		lines = append(lines, phrase.New("Two-factor authentication will be required everywhere outside this network."))
	}
	return lines
}

// describeDenial says how many users and administrators the rule with the given index can refuse. It returns nil
// unless that is an enabled deny rule.
func (set *ruleSet) describeDenial(index int) (lines []*phrase.Message) {
	i := slices.IndexFunc(set.active, func(r activeRule) bool { return r.index == index && !r.allow })
	if i < 0 {
		return nil
	}
	r := &set.active[i]
	count := func(all []credentials.Account) (n int) {
		for _, account := range all {
			if s := set.subjectOf(signin.Attempt{Account: account}, false, time.Time{}); r.when.selects(s) && !r.except.exempts(s) {
				n++
			}
		}
		return n
	}
	if r.protocols&userProtocols != 0 {
		var users []credentials.Account
		for _, u := range set.state.Users() {
			_, isRoom := accounts.RoomOf(u)
			if _, isShared := sharing.MailboxOf(u); !isRoom && !isShared && !u.Disabled {
				users = append(users, credentials.Account{ID: u.ID})
			}
		}
		lines = append(lines, phrase.Plural("The rule applies to %d user out of %d.|The rule applies to %d users out of %d.",
			count(users), len(users)))
	}
	if r.protocols&adminProtocol != 0 {
		admins := set.admins()
		lines = append(lines, phrase.Plural("The rule applies to %d administrator out of %d.|The rule applies to %d administrators out of %d.",
			count(admins), len(admins)))
	}
	return append(lines, phrase.New("Open sessions that the rule denies will end immediately."))
}

func (set *ruleSet) admins() (all []credentials.Account) {
	for _, a := range set.state.Admins() {
		all = append(all, credentials.Account{ID: a.ID, IsAdmin: true})
	}
	return all
}

// describeLockout returns a warning if a change would close the admin console to its author, now or at some time of the
// week. If the author has no console session, it warns if the change would close the console to all administrators.
func (s *Service) describeLockout(author apitypes.Actor, p plan) *phrase.Message {
	now := s.h.Now().In(p.after.zone)
	admin, ok := p.after.state.Admin(author.Name)
	hasSession := ok && author.Account != ""
	var attempts []signin.Attempt
	if hasSession {
		attempts = []signin.Attempt{{Account: credentials.Account{ID: admin.ID, IsAdmin: true}, Protocol: signin.Admin, From: author.From,
			Via: s.h.Offices.Self(), Proof: adminProof(author.HasSecondFactor)}}
	} else {
		attempts = s.adminAttempts(p, now)
	}
	isOpen := func(set *ruleSet, at time.Time) bool {
		return slices.ContainsFunc(attempts, func(a signin.Attempt) bool {
			return set.allows(set.subjectOf(a, s.isDistrustedRouter(a), at))
		})
	}
	i := slices.IndexFunc(p.sampleTimes(now), func(at time.Time) bool { return !isOpen(p.after, at) && isOpen(p.before, at) })
	switch {
	case i < 0:
		return nil
	case hasSession && i == 0:
		return phrase.New("This change will lock you out of the admin console. Your IP address is %s.", author.From)
	case hasSession:
		return phrase.New("This change will lock you out of the admin console at certain times. Your IP address is %s.", author.From)
	case i == 0:
		return phrase.New("This change will lock all administrators out of the admin console.")
	}
	return phrase.New("This change will lock all administrators out of the admin console at certain times.")
}

func adminProof(hasSecondFactor bool) signin.Proof {
	if hasSecondFactor {
		return signin.Proof{Method: signin.Password, Factor: signin.Code}
	}
	return signin.Proof{Method: signin.Password}
}

// adminMatchers returns the conditions and exceptions of the rules for the admin console, before and after the change.
func (p plan) adminMatchers() (out []matcher) {
	for _, r := range slices.Concat(p.before.active, p.after.active) {
		if r.protocols&adminProtocol != 0 {
			out = append(out, r.when, r.except)
		}
	}
	return out
}

// sampleTimes returns now, followed by every time of the week at which a decision about the admin console can change.
func (p plan) sampleTimes(now time.Time) []time.Time {
	var minutes []uint16
	for _, m := range p.adminMatchers() {
		for _, w := range m.Times {
			minutes = append(minutes, w.Start, w.End)
		}
	}
	slices.Sort(minutes)
	times := []time.Time{now}
	for _, minute := range slices.Compact(minutes) {
		for day := range 7 {
			times = append(times, onDay(now, day, minute))
		}
	}
	return times
}

// adminAttempts returns a sign-in for every way to the admin console that the rules can tell apart. A decision changes only
// at the boundary of a range, so the boundaries stand for all addresses. Loopback addresses count only if a rule names them,
// because no administrator works at the server itself.
func (s *Service) adminAttempts(p plan, now time.Time) (attempts []signin.Attempt) {
	matchers := p.adminMatchers()
	if len(matchers) == 0 {
		return nil
	}
	accepted, state := s.d.AdminNetworks(), p.after.state
	var named []addrRange
	for _, m := range matchers {
		named = append(named, m.ranges...)
	}
	ranges := slices.Concat(named, privateRanges())
	for entry := range strings.SplitSeq(accepted.String(), ",") {
		if r, err := parseRange(entry); err == nil {
			ranges = append(ranges, r)
		}
	}
	addresses := []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
	for _, r := range ranges {
		addresses = append(addresses, r.First, r.First.Next(), r.Last.Next()) // the first may be a router
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(a netip.Addr) bool {
		return !accepted.Allows(a) || a.IsLoopback() && !contains(named, a)
	})
	policy := signin.PolicyOf(state)
	for _, admin := range p.after.admins() {
		isEnrolled := admin.Factors(state).IsEnrolled()
		for _, office := range state.Members() {
			if !office.Candidate() {
				continue
			}
			for _, from := range addresses {
				a := signin.Attempt{Account: admin, Protocol: signin.Admin, From: from, Via: office.ID}
				isRouter := s.isDistrustedRouter(a)
				if isRouter && !accepted.Lists(from) {
					continue
				}
				a.Proof = adminProof(policy.Requirement(isEnrolled, vouchesFor(p.after.offices, from, isRouter), now).NeedsFactor())
				attempts = append(attempts, a)
			}
		}
	}
	return attempts
}
