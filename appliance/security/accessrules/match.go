package accessrules

import (
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// ruleSet is a document prepared for evaluation against one version of the domain state. It is immutable.
type ruleSet struct {
	*document
	state   *domain.Machine
	zone    *time.Location
	active  []activeRule
	offices []addrRange
	// mailboxes maps administrators to their linked users, if any rule covers the admin console.
	mailboxes     map[mesh.ID]*domain.User
	dependsOnTime bool
}

// activeRule is a rule that can decide.
type activeRule struct {
	index        int // in document.rules
	allow        bool
	protocols    flags
	when, except matcher
}

// matcher is a set of conditions with its named networks and groups expanded.
type matcher struct {
	*conditions
	ranges  []addrRange
	members []map[mesh.ID]bool
}

// subject is a sign-in in the terms that rules test.
type subject struct {
	protocol, credential flags
	from                 netip.Addr // invalid if unknown
	isRouter             bool       // from is the address of a distrusted router of the office connectedTo
	// account is the user or administrator. user is the same, or the administrator's linked user, or zero.
	account, user mesh.ID
	// localParts and addresses are what patterns are compared with, in lower case.
	localParts, addresses []string
	office, connectedTo   mesh.NodeID
	day                   int
	minute                uint16
}

func compile(d *document, state *domain.Machine, zone *time.Location) *ruleSet {
	set := &ruleSet{document: d, state: state, zone: zone}
	set.offices, _ = d.network(apitypes.OfficesNetwork)
	groups := map[mesh.ID]map[mesh.ID]bool{}
	expand := func(c *conditions) matcher {
		m := matcher{conditions: c, ranges: slices.Clone(c.Ranges)}
		for _, name := range c.Networks {
			ranges, _ := d.network(name)
			m.ranges = append(m.ranges, ranges...)
		}
		for _, id := range c.Groups {
			if groups[id] == nil {
				groups[id] = state.AllMembers(id)
			}
			m.members = append(m.members, groups[id])
		}
		set.dependsOnTime = set.dependsOnTime || len(c.Times) > 0
		return m
	}
	var covered flags
	for i := range d.rules {
		if r := &d.rules[i]; !r.Disabled && !(r.isUnreadable && r.Allow) {
			set.active = append(set.active, activeRule{i, r.Allow, r.protocols(), expand(&r.when), expand(&r.except)})
			covered |= r.protocols()
		}
	}
	if covered&adminProtocol != 0 {
		set.mailboxes = map[mesh.ID]*domain.User{}
		for _, u := range state.Users() {
			if admin, _ := accounts.LinkedAdminID(u); !admin.IsZero() {
				set.mailboxes[admin] = u
			}
		}
	}
	return set
}

func credentialOf(p signin.Proof) (kinds flags) {
	switch {
	case p.Method == signin.AppPassword, p.Method == signin.APIToken:
		return appPassword
	case p.Method == signin.SingleSignOn:
		kinds = singleSignOn
	case p.Factor == "":
		return passwordAlone
	}
	if p.Factor != "" {
		kinds |= secondFactor
	}
	return kinds
}

// subjectOf takes an attempt whose Via is the office that the client connected to.
func (set *ruleSet) subjectOf(a signin.Attempt, isRouter bool, now time.Time) *subject {
	s := &subject{protocol: flagOf(protocolNames, string(a.Protocol)), credential: credentialOf(a.Proof), from: normalize(a.From),
		isRouter: isRouter, account: a.Account.ID, connectedTo: a.Via}
	if s.protocol == 0 { // a newer office's protocol must not bypass the rules
		s.protocol = userProtocols
	}
	s.setTime(now.In(set.zone))
	u, _ := set.state.User(a.Account.ID)
	if a.Account.IsAdmin {
		name, _ := a.Account.Name(set.state)
		s.localParts, u = []string{strings.ToLower(name)}, set.mailboxes[a.Account.ID]
	}
	if u == nil {
		return s
	}
	s.user, s.office = u.ID, set.state.OfficeOf(u)
	at := strings.LastIndexByte(u.Address, '@')
	local := strings.ToLower(u.Address[:at])
	s.localParts = append(s.localParts, local)
	if d, ok := set.state.LocalDomain(u.Address[at+1:]); ok {
		for _, name := range d.Names() { // a pattern keeps working when the domain is renamed
			s.addresses = append(s.addresses, local+"@"+strings.ToLower(name))
		}
	}
	return s
}

func (s *subject) setTime(t time.Time) { s.day, s.minute = weekday(t), uint16(t.Hour()*60+t.Minute()) }

// decide returns the index of the first rule that applies, or -1.
func (set *ruleSet) decide(s *subject) (index int, isAllowed bool) {
	for i := range set.active {
		// An unknown address counts against the client: it is inside every network that leads to a refusal.
		r := &set.active[i]
		if r.protocols&s.protocol != 0 && r.when.matchesAll(s, !r.allow) && !r.except.matchesAny(s, r.allow) {
			return r.index, r.allow
		}
	}
	return -1, true
}

func (set *ruleSet) allows(s *subject) bool {
	_, isAllowed := set.decide(s)
	return isAllowed
}

// matchesAll tests conditions. ifUnknown is the result of testing an unknown address.
func (m *matcher) matchesAll(s *subject, ifUnknown bool) bool {
	return (m.Credentials == 0 || m.Credentials&s.credential != 0) &&
		(len(m.Ranges)+len(m.Networks) == 0 || m.hasAddress(s, ifUnknown)) &&
		(len(m.ConnectedTo) == 0 || slices.Contains(m.ConnectedTo, s.connectedTo)) &&
		(len(m.Times) == 0 || m.hasTime(s)) && m.selects(s)
}

// matchesAny is like matchesAll for exceptions.
func (m *matcher) matchesAny(s *subject, ifUnknown bool) bool {
	return m.Credentials&s.credential != 0 || len(m.ranges) > 0 && m.hasAddress(s, ifUnknown) ||
		slices.Contains(m.ConnectedTo, s.connectedTo) || m.hasTime(s) || m.exempts(s)
}

// selects tests only the conditions on who signs in.
func (m *matcher) selects(s *subject) bool {
	return (len(m.Offices) == 0 || slices.Contains(m.Offices, s.office)) &&
		(len(m.Accounts)+len(m.Patterns)+len(m.Groups) == 0 || m.hasAccount(s))
}

// exempts tests only the exceptions for who signs in.
func (m *matcher) exempts(s *subject) bool {
	return slices.Contains(m.Offices, s.office) || m.hasAccount(s)
}

// hasAddress applies the exclusion of routers only where a match favors the client, which is where ifUnknown is false.
func (m *matcher) hasAddress(s *subject, ifUnknown bool) bool {
	if !s.from.IsValid() {
		return ifUnknown
	}
	return vouchesFor(m.ranges, s.from, s.isRouter && !ifUnknown)
}

func (m *matcher) hasTime(s *subject) bool {
	return slices.ContainsFunc(m.Times, func(w window) bool { return w.contains(s.day, s.minute) })
}

func (m *matcher) hasAccount(s *subject) bool {
	if slices.Contains(m.Accounts, s.account) || slices.Contains(m.Accounts, s.user) ||
		slices.ContainsFunc(m.members, func(members map[mesh.ID]bool) bool { return members[s.user] }) {
		return true
	}
	for _, pattern := range m.Patterns {
		names := s.localParts
		if strings.Contains(pattern, "@") {
			names = s.addresses
		}
		if slices.ContainsFunc(names, func(name string) bool { return matchPattern(pattern, name) }) {
			return true
		}
	}
	return false
}

// matchPattern reports whether text matches a pattern in which * stands for any characters and ? for one.
// Unlike path.Match, it gives no meaning to slashes and brackets, which an address may contain.
func matchPattern(pattern, text string) bool {
	p, t, afterStar, retry := 0, 0, -1, 0
	for t < len(text) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			p++
			afterStar, retry = p, t
		case p < len(pattern) && pattern[p] == '?':
			_, size := utf8.DecodeRuneInString(text[t:])
			p, t = p+1, t+size
		case p < len(pattern) && pattern[p] == text[t]:
			p, t = p+1, t+1
		case afterStar >= 0:
			_, size := utf8.DecodeRuneInString(text[retry:])
			retry += size
			p, t = afterStar, retry
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}
