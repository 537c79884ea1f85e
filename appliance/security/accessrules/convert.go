package accessrules

import (
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/accessrules/ruletext"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// adminPrefix marks an administrator account in a list of users.
	adminPrefix     = "admin:"
	maxPatternBytes = 254
)

// export returns the rule with the given index, with the current names of what it refers to.
func (set *ruleSet) export(i int) apitypes.AccessRule {
	r := &set.rules[i]
	out := apitypes.AccessRule{ID: r.id(), Unreadable: r.isUnreadable, NewAccessRule: apitypes.NewAccessRule{Name: r.Name,
		Action: apitypes.AccessDeny, Position: i + 1, Disabled: r.Disabled, When: r.when.export(set.state), Except: r.except.export(set.state)}}
	if r.Allow {
		out.Action = apitypes.AccessAllow
	}
	out.Description = ruletext.Describe(i18n.All[0], out)
	return out
}

func formatAll[T any](values []T, format func(T) string) (out []string) {
	for _, v := range values {
		out = append(out, format(v))
	}
	return out
}

func (c *conditions) export(state *domain.Machine) apitypes.AccessConditions {
	account := func(id mesh.ID) string {
		if u, ok := state.User(id); ok {
			return u.Address
		}
		if name, ok := (credentials.Account{ID: id, IsAdmin: true}).Name(state); ok {
			return adminPrefix + name
		}
		return deleted(id)
	}
	group := func(id mesh.ID) string {
		if g, ok := state.Group(id); ok {
			return g.Address
		}
		return deleted(id)
	}
	office := func(id mesh.NodeID) string {
		if x, ok := state.Node(id); ok && x.Member() {
			return x.Name
		}
		return deleted(id)
	}
	offices := func(ids []mesh.NodeID) []string { // without the machines whose replacements are listed
		return formatAll(slices.DeleteFunc(slices.Clone(ids), func(id mesh.NodeID) bool {
			current := state.CurrentOffice(id)
			return current != id && slices.Contains(ids, current)
		}), office)
	}
	return apitypes.AccessConditions{
		Protocols:   c.Protocols.names(protocolNames),
		Networks:    slices.Concat(c.Networks, formatAll(c.Ranges, addrRange.String)),
		Users:       slices.Concat(formatAll(c.Accounts, account), c.Patterns),
		Groups:      formatAll(c.Groups, group),
		Offices:     offices(c.Offices),
		ConnectedTo: offices(c.ConnectedTo),
		Credentials: c.Credentials.names(apitypes.AccessCredentials),
		Times:       formatAll(c.Times, window.String),
	}
}

func deleted(id fmt.Stringer) string { return apitypes.DeletedPrefix + id.String() }

// parser converts the entries of a request, and remembers the first error.
type parser struct{ err error }

// parseAll omits duplicates.
func parseAll[T comparable](p *parser, entries []string, parse func(string) (T, error)) (out []T) {
	for _, entry := range entries {
		v, err := parse(strings.TrimSpace(entry))
		if p.err == nil {
			p.err = err
		}
		if !slices.Contains(out, v) {
			out = append(out, v)
		}
	}
	return out
}

// parseIDs is like parseAll, but also accepts the placeholders for the IDs in old.
func parseIDs[T interface {
	comparable
	fmt.Stringer
}](p *parser, entries []string, old []T, find func(string) (T, error)) []T {
	return parseAll(p, entries, func(entry string) (T, error) {
		if i := slices.IndexFunc(old, func(id T) bool { return deleted(id) == entry }); i >= 0 {
			return old[i], nil
		}
		return find(entry)
	})
}

func partition(entries []string, test func(string) bool) (passed, failed []string) {
	for _, entry := range entries {
		if test(strings.TrimSpace(entry)) {
			passed = append(passed, entry)
		} else {
			failed = append(failed, entry)
		}
	}
	return passed, failed
}

// parseConditions converts conditions that replace old.
func (d *document) parseConditions(state *domain.Machine, in apitypes.AccessConditions, old conditions) (conditions, error) {
	p := &parser{}
	names, ranges := partition(in.Networks, networkName.MatchString)
	patterns, accounts := partition(in.Users, func(entry string) bool { return strings.ContainsAny(entry, "*?") })
	office := func(name string) (mesh.NodeID, error) { return findOffice(state, name) }
	c := conditions{
		Ranges:      parseAll(p, ranges, parseRange),
		Networks:    parseAll(p, names, d.findNetwork),
		Accounts:    parseIDs(p, accounts, old.Accounts, func(name string) (mesh.ID, error) { return findAccount(state, name) }),
		Patterns:    parseAll(p, patterns, func(text string) (string, error) { return parsePattern(state, text, old.Patterns) }),
		Groups:      parseIDs(p, in.Groups, old.Groups, func(name string) (mesh.ID, error) { return findGroup(state, name) }),
		Offices:     parseIDs(p, in.Offices, old.Offices, office),
		ConnectedTo: parseIDs(p, in.ConnectedTo, old.ConnectedTo, office),
		Times:       parseAll(p, in.Times, parseWindow),
	}
	for _, id := range old.Offices { // see inherit
		if current := state.CurrentOffice(id); slices.Contains(c.Offices, current) && !slices.Contains(c.Offices, id) {
			c.Offices = append(c.Offices, id)
		}
	}
	for _, f := range parseAll(p, in.Protocols, parseProtocol) {
		c.Protocols |= f
	}
	for _, f := range parseAll(p, in.Credentials, parseCredential) {
		c.Credentials |= f
	}
	return c, p.err
}

func parseProtocol(name string) (flags, error) {
	if strings.EqualFold(name, "smtp") {
		name = "submission"
	}
	if f := flagOf(protocolNames, strings.ToLower(name)); f != 0 {
		return f, nil
	}
	return 0, apitypes.Errorf(apitypes.Usage, "access.protocol",
		"%q is not a known protocol. Use one of these: %s.", name, strings.Join(protocolNames, ", "))
}

func parseCredential(name string) (flags, error) {
	if f := flagOf(apitypes.AccessCredentials, strings.ToLower(name)); f != 0 {
		return f, nil
	}
	return 0, apitypes.Errorf(apitypes.Usage, "access.credential",
		"%q is not a valid credential type. Use password, app-password, two-factor or sso.", name)
}

// parsePattern refuses a new pattern that cannot match any user, which is most likely a typing mistake.
func parsePattern(state *domain.Machine, text string, old []string) (string, error) {
	pattern := strings.ToLower(text)
	_, host, hasHost := strings.Cut(pattern, "@")
	switch {
	case slices.Contains(old, pattern):
	case len(pattern) > maxPatternBytes || !isPrintable(pattern) || strings.ContainsAny(pattern, " ,;:"):
		return "", apitypes.Errorf(apitypes.Usage, "access.pattern", "%q is not a valid pattern. Use one such as temp-* or *@example.com.", text)
	case hasHost && !hasDomain(state, host):
		return "", apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", host)
	}
	return pattern, nil
}

func hasDomain(state *domain.Machine, pattern string) bool {
	return slices.ContainsFunc(state.LocalDomains(), func(d *domain.Domain) bool {
		return slices.ContainsFunc(d.Names(), func(name string) bool { return matchPattern(pattern, strings.ToLower(name)) })
	})
}

func (d *document) findNetwork(name string) (string, error) {
	name = strings.ToLower(strings.TrimSpace(name))
	if _, exists := d.network(name); !exists {
		return "", apitypes.Errorf(apitypes.NotFound, "access.network", "There is no network named %q.", name)
	}
	return name, nil
}

// findAccount prefers a user to an administrator of the same name.
func findAccount(state *domain.Machine, name string) (mesh.ID, error) {
	if u, ok := state.Login(name); ok {
		return u.ID, nil
	}
	if a, ok := state.Admin(strings.TrimPrefix(name, adminPrefix)); ok && !strings.Contains(name, "@") {
		return a.ID, nil
	}
	return mesh.ID{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", name)
}

// findGroup looks for a name without a domain in all domains, the main one first.
func findGroup(state *domain.Machine, name string) (mesh.ID, error) {
	addresses := []string{name}
	for _, d := range state.LocalDomains() {
		addresses = append(addresses, name+"@"+d.Name)
	}
	for _, address := range addresses {
		if g, ok := state.GroupAt(address); ok {
			return g.ID, nil
		}
	}
	return mesh.ID{}, apitypes.Errorf(apitypes.NotFound, "group.unknown", "Group %s does not exist.", name)
}

func findOffice(state *domain.Machine, name string) (mesh.NodeID, error) {
	if x, ok := state.NodeByName(name); ok {
		return x.ID, nil
	}
	return 0, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", name)
}
