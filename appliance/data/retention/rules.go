package retention

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// maxDomainRules is how many of the longest lines fit in one value.
	maxDomainRules = 60
)

var (
	// ruleKey holds the company's retention rule; see the package's DESIGN.md.
	ruleKey = setting.Key[string]{Name: "retention", Codec: setting.Text,
		Label: setting.Label{Name: "retention rule", IsSecondary: true}}
	// domainsKey holds the domains' retention rules, one per line after the domain's ID.
	domainsKey = setting.Key[string]{Name: "retention.domains", Codec: setting.Text,
		Label: setting.Label{Name: "retention rule", IsSecondary: true}}
	// ruleAttribute holds a user's retention rule.
	ruleAttribute = setting.Attribute{Name: "retention",
		Label: setting.Label{Name: "retention rule", IsSecondary: true}}
)

// Declared lists what the package stores.
var Declared = setting.Declare(ruleKey, domainsKey, ruleAttribute, ledgerRows, lastRunRow)

// kind is a kind of folder that can have a period.
type kind int

const (
	trash kind = iota
	junk
	kindCount
)

// clause is what one rule says about one kind of folder.
type clause struct {
	period apitypes.RetentionPeriod // "" inherits
	// start changes whenever this rule turns deletion on, and outlasts the period. By it, a home that missed
	// the time in which deletion was off knows that ages must start again.
	start int64
}

// rule is the rule of the company, a domain or a user. Its text is "TRASH START JUNK START", with "-" for inherit.
type rule [kindCount]clause

// keepAll replaces a rule that cannot be read, such as one from a newer version.
var keepAll = rule{{period: apitypes.RetentionKeep}, {period: apitypes.RetentionKeep}}

func parseRule(text string) (r rule) {
	if text == "" {
		return r
	}
	fields := strings.Split(text, " ")
	if len(fields) != 2*len(r) {
		return keepAll
	}
	for k := range r {
		period := apitypes.RetentionPeriod(fields[2*k])
		start, err := strconv.ParseInt(fields[2*k+1], 10, 64)
		switch {
		case err != nil:
			return keepAll
		case period == "-":
			period = ""
		case period != apitypes.RetentionKeep && period.Days() == 0:
			return keepAll
		}
		r[k] = clause{period, start}
	}
	return r
}

// String returns the rule in its stored form, which parseRule reads.
func (r rule) String() string {
	if r == (rule{}) {
		return ""
	}
	var fields []string
	for _, s := range r {
		if s.period == "" {
			s.period = "-"
		}
		fields = append(fields, fmt.Sprintf("%s %d", s.period, s.start))
	}
	return strings.Join(fields, " ")
}

// hasPeriod reports whether the rule does more than inherit.
func (r rule) hasPeriod() bool { return r[trash].period != "" || r[junk].period != "" }

// level is the position of a rule in a chain. A higher level takes precedence.
type level int

const (
	companyLevel level = iota
	domainLevel
	userLevel
	levelCount
)

// chain has the rules that apply to a scope. Levels above the scope are zero.
type chain [levelCount]rule

// term is what a chain means for one kind of folder.
type term struct {
	days int // 0 keeps the messages
	// starts has each level's clause.start. Ages count only while it stays the same.
	starts [levelCount]int64
}

func (c chain) term(k kind) (t term) {
	for l, r := range c {
		t.starts[l] = r[k].start
		if r[k].period != "" {
			t.days = r[k].period.Days()
		}
	}
	if t.days == 0 {
		return term{}
	}
	return t
}

// isStricter reports whether t deletes messages that old would keep for longer.
func (t term) isStricter(old term) bool { return t.days > 0 && (old.days == 0 || t.days < old.days) }

// rules is a snapshot of the company's and the domains' rules.
type rules struct {
	state   *domain.Machine
	company rule
	domains map[mesh.ID]rule
	// hasUnreadableDomains is true if some domain's rule may be missing from domains.
	hasUnreadableDomains bool
}

func readRules(state *domain.Machine) rules {
	stored := setting.Snapshot(state)
	rs := rules{state: state, company: parseRule(ruleKey.Get(stored)), domains: map[mesh.ID]rule{}}
	for line := range strings.Lines(domainsKey.Get(stored)) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if id, err := mesh.ParseID(name); err == nil {
			rs.domains[id] = parseRule(text)
		} else {
			rs.hasUnreadableDomains = true
		}
	}
	return rs
}

// formatDomains returns the value of domainsKey. It drops the rules of deleted domains and, if space is short,
// those that only have a start. It returns false if there are still too many.
func (rs rules) formatDomains() (string, bool) {
	domains := maps.Clone(rs.domains)
	maps.DeleteFunc(domains, func(id mesh.ID, r rule) bool {
		_, exists := rs.state.Domain(id)
		return !exists || r == rule{}
	})
	if len(domains) > maxDomainRules {
		maps.DeleteFunc(domains, func(_ mesh.ID, r rule) bool { return !r.hasPeriod() })
	}
	var lines []string
	for id, r := range domains {
		lines = append(lines, id.String()+" "+r.String())
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n"), len(lines) <= maxDomainRules
}

// scope is the company, a domain or a user.
type scope struct {
	level  level
	domain *domain.Domain // nil for the company, and for a user whose domain is unknown
	user   *domain.User
}

// userScope places a user in the domain of the primary address.
func (rs rules) userScope(u *domain.User) scope {
	d, _ := rs.state.LocalDomain(u.Address[strings.LastIndexByte(u.Address, '@')+1:])
	return scope{userLevel, d, u}
}

// contains reports whether a user's scope is within sc.
func (sc scope) contains(user scope) bool {
	switch sc.level {
	case domainLevel:
		return user.domain != nil && user.domain.ID == sc.domain.ID
	case userLevel:
		return user.user.ID == sc.user.ID
	}
	return true
}

func (rs rules) chain(sc scope) (c chain) {
	c[companyLevel] = rs.company
	if sc.domain != nil {
		r, ok := rs.domains[sc.domain.ID]
		if !ok && rs.hasUnreadableDomains {
			r = keepAll
		}
		c[domainLevel] = r
	}
	if sc.user != nil {
		c[userLevel] = parseRule(ruleAttribute.Of(sc.user))
	}
	return c
}

// policy is what applies to one mailbox.
type policy struct {
	terms       [kindCount]term
	homeVersion uint64  // differs for a mailbox that was moved here again or recreated
	domain      mesh.ID // of the primary address; zero if it is unknown
}

func (p policy) isOn() bool { return p.terms != [kindCount]term{} }

func (s *Service) policyOf(rs rules, u *domain.User) policy {
	sc := rs.userScope(u)
	return s.policyFrom(rs.chain(sc), sc)
}

// policyFrom returns what a chain means for the user of a scope.
func (s *Service) policyFrom(c chain, sc scope) policy {
	p := policy{terms: [kindCount]term{c.term(trash), c.term(junk)}, homeVersion: sc.user.HomeVersion}
	if sc.domain != nil {
		p.domain = sc.domain.ID
	}
	if _, isRoom := accounts.RoomOf(sc.user); p.isOn() && (isRoom || s.isPaused(sc.user)) {
		clear(p.terms[:])
	}
	return p
}

// isPaused reports whether a user's mail is kept regardless of the rules. A user who cannot sign in cannot
// rescue a message, and an import would not bring back one that is rescued on the old server.
func (s *Service) isPaused(u *domain.User) bool {
	_, isShared := sharing.MailboxOf(u) // a personal mailbox is disabled when it becomes a shared one
	return accounts.HasLeft(u) || u.Disabled && !isShared || s.d.HasNightlyImport(u)
}
