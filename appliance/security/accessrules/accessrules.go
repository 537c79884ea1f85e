// Package accessrules implements the client access rules: who may use which protocol, from where and when.
// It stores and edits the rules and the named networks, and evaluates them for signin.Gate.
package accessrules

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/siterouter"
	"posthouse/appliance/security/signin"
)

// Deps holds the dependencies of a Service.
type Deps struct {
	// AdminNetworks returns the client networks from which the admin console accepts requests. This
	// limit applies in addition to the access rules.
	AdminNetworks func() apitypes.AdminNetworks
}

// Service manages the company's client access rules and applies them to sign-ins. It implements
// signin.Rules and is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	hits    *hitCounter
	editing chan struct{} // held at the master from reading the rules until the change is committed

	compiling sync.Mutex // held while compiled is replaced
	compiled  atomic.Pointer[compiledState]
}

// compiledState is the rule set for one position in the log of the domain state.
type compiledState struct {
	index, term uint64
	text        string
	set         *ruleSet
}

// New returns the Service that applies the access rules at this office.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, hits: &hitCounter{byRule: map[string]apitypes.AccessHits{}}, editing: make(chan struct{}, 1)}
}

// Part returns the API operations, alerts and background task to register with the node. It also lets
// the node find the access rules that refer to a given user, group or mail domain.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:     "access rules",
		Securing: part.NothingToSecure("only administrators change it"),
		Ops: []api.Route{
			api.AccessRules.Handle(s.listRules),
			api.OfficeAccessHits.Handle(s.localHits),
			api.AddAccessRule.HandleWithConfirmation(s.confirmAdd, s.addRule),
			api.ChangeAccessRule.HandleWithConfirmation(s.confirmChange, s.changeRule),
			api.RemoveAccessRule.HandleWithConfirmation(s.confirmRemove, s.removeRule),
			api.NamedNetworks.Handle(s.listNetworks),
			api.SetNamedNetwork.HandleWithConfirmation(s.confirmSetNetwork, s.setNetwork),
			api.RemoveNamedNetwork.HandleWithConfirmation(s.confirmRemoveNetwork, s.removeNetwork),
			api.TestAccess.Handle(s.test),
		},
		References: &part.References{Kinds: []apitypes.ReferenceKind{apitypes.RefAccessRule}, InCompany: s.references},
		Conditions: s.conditions,
		Inherit:    inherit,
		Run:        []func(context.Context) error{s.persistHits},
	}
}

// current returns the rules, compiled at most once for each change of the domain state.
func (s *Service) current() *ruleSet {
	state := s.h.Company.State()
	index, term := state.Applied()
	if c := s.compiled.Load(); c != nil && c.index == index && c.term == term {
		return c.set
	}
	zone := s.h.Company.TimeZone() // may read a file
	s.compiling.Lock()
	defer s.compiling.Unlock()
	old := s.compiled.Load()
	if old != nil && old.index == index && old.term == term {
		return old.set
	}
	c := &compiledState{index: index, term: term, text: storedText(state)}
	if old != nil && old.text == c.text {
		c.set = compile(old.set.document, state, zone)
	} else {
		c.set = compile(decodeDocument(c.text), state, zone)
	}
	s.compiled.Store(c)
	return c.set
}

// decide returns the deciding rule, or nil.
func (s *Service) decide(a signin.Attempt) (decider *rule, isAllowed bool) {
	set := s.current()
	if len(set.active) == 0 {
		return nil, true
	}
	if a.Via == 0 {
		a.Via = s.h.Offices.Self()
	}
	i, isAllowed := set.decide(set.subjectOf(a, siterouter.IsExcluded(s.h, a.Via, a.From), s.h.Now()))
	if i < 0 {
		return nil, isAllowed
	}
	return &set.rules[i], isAllowed
}

// Allows reports whether the access rules currently allow a sign-in attempt.
func (s *Service) Allows(a signin.Attempt) bool {
	_, isAllowed := s.decide(a)
	return isAllowed
}

// Decide is like Allows, but also increments the hit count of the rule that decided the attempt.
func (s *Service) Decide(a signin.Attempt) bool {
	r, isAllowed := s.decide(a)
	if r != nil {
		s.hits.add(r.id(), apitypes.AccessHits{Count: 1, Last: s.h.Now()})
	}
	return isAllowed
}

// IsOfficeNetwork reports whether a client is in the company's own networks, which are listed in the named network "offices".
// The router of the office that it connected to must be listed by itself.
func (s *Service) IsOfficeNetwork(a signin.Attempt) bool {
	return vouchesFor(s.current().offices, normalize(a.From), siterouter.IsExcluded(s.h, a.Via, a.From))
}

// isDistrustedRouter is siterouter.IsExcluded for a hypothetical attempt, which must raise no alert.
func (s *Service) isDistrustedRouter(a signin.Attempt) bool {
	return siterouter.IsDistrusted.Get(s.h.Company.State()) && siterouter.IsRouter(s.h, a.Via, a.From)
}

// IsLocal reports whether a client may open the admin console without being listed.
func (s *Service) IsLocal(a netip.Addr) bool {
	return apitypes.IsLocalAddr(a) && !siterouter.IsExcluded(s.h, 0, a)
}

// IsInternal reports whether a client may read metrics without signing in. A definition of "offices" can only narrow
// that: released versions required a sign-in from the public addresses that it lists.
func (s *Service) IsInternal(a netip.Addr) bool {
	return apitypes.IsLocalAddr(a) && contains(s.current().offices, normalize(a)) && !s.h.Env.IsRouter(a)
}

// IsNamedInternal is like IsInternal, but false until an administrator has defined "offices".
func (s *Service) IsNamedInternal(a netip.Addr) bool {
	_, isDefined := s.current().networks[apitypes.OfficesNetwork]
	return isDefined && s.IsInternal(a)
}

// DependsOnTime reports whether any enabled rule applies only at certain times.
func (s *Service) DependsOnTime() bool { return s.current().dependsOnTime }

// HasEnabledRules reports whether at least one access rule is enabled.
func (s *Service) HasEnabledRules() bool { return len(s.current().active) > 0 }
