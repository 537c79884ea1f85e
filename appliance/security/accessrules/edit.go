package accessrules

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

const (
	// editTimeout covers an election and the commit.
	editTimeout  = 20 * time.Second
	maxNameRunes = 60
)

// reservedName matches what would be taken for a rule's position or ID.
var reservedName = regexp.MustCompile(`^(?:[+-]?\d+|(?i:r[0-9a-f]{8}))$`)

// An edit changes a copy of the document. The operation and its confirmation run the same edit.
type edit func(*document) (editResult, error)

type editResult struct {
	// index is that of the rule in question: after the edit, or before it if the rule was removed.
	index int
	// network is the name of the network in question.
	network string
}

// plan is an edit that has been checked but not stored.
type plan struct {
	editResult
	before, after *ruleSet
	values        map[string]string
}

func (s *Service) plan(e edit) (p plan, err error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return p, err
	}
	p.before = s.current()
	d := p.before.clone()
	if p.editResult, err = e(d); err != nil {
		return p, err
	}
	if d.isDamaged {
		return p, errDamaged()
	}
	p.after = compile(d, p.before.state, p.before.zone)
	p.values, err = d.encode()
	return p, err
}

func errDamaged() error {
	return &apitypes.Error{Kind: apitypes.Conflict, Code: "access.unreadable", Text: "This office cannot read the access rules.",
		NextStep: "Update this office, or remove rule 1 to discard all rules and named networks."}
}

func errNoMaster() error {
	return apitypes.Errorf(apitypes.Unavailable, "access.unavailable",
		"The access rules cannot be changed at the moment because the master office is not responding. Try again later.")
}

// commit performs an operation at the master. There it applies e, and report returns the response and a line for the audit log.
// The write is conditional. The master also applies edits one at a time, so that the audit log has them in their order.
func commit[Q, R any](ctx context.Context, s *Service, op api.Op[Q, R], q Q, e edit, report func(plan) (R, string)) (r R, err error) {
	ctx, cancel := context.WithTimeout(api.WithConfirmer(ctx, nil), editTimeout)
	defer cancel()
	isLocal, err := s.h.Offices.CallMaster(ctx, func(ctx context.Context, master *api.Client) (err error) {
		r, err = op.Call(ctx, master, q)
		return err
	})
	if !isLocal {
		if _, isForUser := errors.AsType[*apitypes.Error](err); err != nil && !isForUser {
			s.h.Log.Info("the master did not confirm a change of the access rules", "err", err)
			err = errNoMaster()
		}
		return r, err
	}
	select {
	case s.editing <- struct{}{}:
		defer func() { <-s.editing }()
	case <-ctx.Done():
		return r, errNoMaster()
	}
	// A new master may not have applied its predecessor's last change yet.
	if s.h.Company.WaitUntilCaughtUp(ctx) != nil || s.h.Offices.Master() != s.h.Offices.Self() {
		return r, errNoMaster()
	}
	// The proposal outlives a canceled request, so that it is recorded and the next change cannot overtake it.
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), editTimeout)
	defer cancel()
	var p plan
	var isChanged bool
	_, err = s.h.Company.Update(ctx, func() (_ domain.Body, err error) {
		p, err = s.plan(e)
		if isChanged = err == nil && storedText(setting.Pending(p.values)) != storedText(p.before.state); !isChanged {
			return nil, err
		}
		return &domain.SetSettings{Values: p.values}, nil
	})
	if err != nil {
		return r, err
	}
	r, line := report(p)
	if !isChanged {
		return r, nil
	}
	if err := s.h.Company.RecordAudit(ctx, line); err != nil { // the log still shows who changed the settings
		s.h.Log.Warn("cannot record the details of a change of the access rules", "err", err)
	}
	return r, nil
}

// mergeConditions applies the changes between base and edited to each list in current. An empty list is no condition at all,
// so it refuses two removals that together leave one.
func mergeConditions(base, edited *apitypes.AccessConditions, current apitypes.AccessConditions) (*apitypes.AccessConditions, error) {
	if base == nil || edited == nil {
		return edited, nil
	}
	lists := func(c *apitypes.AccessConditions) []*[]string {
		return []*[]string{&c.Protocols, &c.Networks, &c.Users, &c.Groups, &c.Offices, &c.ConnectedTo, &c.Credentials, &c.Times}
	}
	for i, list := range lists(&current) {
		mine := *lists(edited)[i]
		merged := apitypes.MergeList(append([]string{}, *lists(base)[i]...), mine, *list, strings.ToLower)
		if len(merged) == 0 && len(mine) > 0 && len(*list) > 0 {
			return nil, apitypes.Errorf(apitypes.Conflict, "domain.stale", "The same data was changed by another request. Try again.")
		}
		*list = merged
	}
	return &current, nil
}

// find returns the index of the rule with the given ID, position or name.
func (d *document) find(key string) (int, error) {
	key = strings.TrimSpace(key)
	for i := range d.rules {
		if r := &d.rules[i]; key == r.id() || key == strconv.Itoa(i+1) || key != "" && strings.EqualFold(key, r.Name) {
			return i, nil
		}
	}
	return 0, apitypes.Errorf(apitypes.NotFound, "access.unknown", "There is no access rule %q.", key)
}

func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

func (d *document) checkName(name string) error {
	if utf8.RuneCountInString(name) > maxNameRunes || !isPrintable(name) || reservedName.MatchString(name) {
		return apitypes.Errorf(apitypes.Usage, "access.name", "A rule's name can have at most %d characters and must not be a number.",
			maxNameRunes)
	}
	if _, err := d.find(name); err == nil {
		return apitypes.Errorf(apitypes.Conflict, "access.exists", "An access rule named %q already exists.", name)
	}
	return nil
}

// insert applies a change to a rule that is not in the document, and inserts it at index unless the change has a position.
func (d *document) insert(state *domain.Machine, r rule, index int, c apitypes.AccessRuleChange) (_ int, err error) {
	if c.Name != nil {
		r.Name = strings.TrimSpace(*c.Name)
		if err := d.checkName(r.Name); err != nil {
			return 0, err
		}
	}
	if c.Action != nil {
		if r.Allow = *c.Action == apitypes.AccessAllow; !r.Allow && *c.Action != apitypes.AccessDeny {
			return 0, apitypes.Errorf(apitypes.Usage, "access.action", "A rule must either allow or deny access.")
		}
	}
	if c.Disabled != nil {
		r.Disabled = *c.Disabled
	}
	if r.isUnreadable && (c.When != nil || c.Except != nil) {
		return 0, apitypes.Errorf(apitypes.Conflict, "access.unreadable",
			"This office cannot read the rule's conditions. Update this office, or remove the rule and add it again.")
	}
	if c.When != nil {
		r.when, err = d.parseConditions(state, *c.When, r.when)
	}
	if c.Except != nil && err == nil {
		r.except, err = d.parseConditions(state, *c.Except, r.except)
	}
	if err != nil {
		return 0, err
	}
	if r.protocols() == 0 {
		return 0, apitypes.Errorf(apitypes.Usage, "access.protocol", "The exceptions exclude every protocol that the rule covers.")
	}
	if c.Position != nil {
		if index = *c.Position - 1; index < 0 || index > len(d.rules) {
			return 0, apitypes.Errorf(apitypes.Usage, "access.position", "The position must be between 1 and %d.", len(d.rules)+1)
		}
	}
	d.rules = slices.Insert(d.rules, index, r)
	return index, nil
}

func (s *Service) adding(n apitypes.NewAccessRule) edit {
	return func(d *document) (result editResult, err error) {
		var r rule
		for r.ID == damagedID || slices.ContainsFunc(d.rules, func(other rule) bool { return other.ID == r.ID }) {
			var b [4]byte
			if _, err := io.ReadFull(s.h.Env.Random, b[:]); err != nil {
				return result, fmt.Errorf("generate a rule ID: %w", err)
			}
			r.ID = binary.BigEndian.Uint32(b[:])
		}
		c := apitypes.AccessRuleChange{Name: &n.Name, Action: &n.Action, Disabled: &n.Disabled, When: &n.When, Except: &n.Except}
		if n.Position != 0 {
			c.Position = &n.Position
		}
		result.index, err = d.insert(s.h.Company.State(), r, len(d.rules), c)
		return result, err
	}
}

func (s *Service) changing(c apitypes.AccessRuleChange) edit {
	return func(d *document) (result editResult, err error) {
		i, err := d.find(c.Rule)
		if err != nil {
			return result, err
		}
		r, c, current := d.rules[i], c, compile(d, s.h.Company.State(), time.UTC).export(i)
		if c.When, err = mergeConditions(c.BaseWhen, c.When, current.When); err == nil {
			c.Except, err = mergeConditions(c.BaseExcept, c.Except, current.Except)
		}
		if err != nil {
			return result, err
		}
		d.rules = slices.Delete(d.rules, i, i+1)
		result.index, err = d.insert(s.h.Company.State(), r, i, c)
		return result, err
	}
}

func removing(key string) edit {
	return func(d *document) (editResult, error) {
		i, err := d.find(key)
		if err == nil {
			d.rules, d.isDamaged = slices.Delete(d.rules, i, i+1), false
		}
		return editResult{index: i}, err
	}
}

func settingNetwork(n apitypes.NetworkDefinition) edit {
	return func(d *document) (editResult, error) {
		name, p := strings.ToLower(strings.TrimSpace(n.Name)), &parser{}
		addresses := apitypes.MergeList(n.BaseAddresses, n.Addresses, d.exportNetwork(name).Addresses, strings.ToLower)
		switch {
		case !networkName.MatchString(name):
			return editResult{}, apitypes.Errorf(apitypes.Usage, "access.name",
				"A network's name must start with a letter and have at most 40 letters, digits and hyphens.")
		case len(addresses) == 0:
			return editResult{}, apitypes.Errorf(apitypes.Usage, "access.address", "Enter at least one IP address, network or range.")
		}
		d.networks[name] = parseAll(p, addresses, parseRange)
		return editResult{network: name}, p.err
	}
}

func removingNetwork(name string) edit {
	return func(d *document) (editResult, error) {
		name, err := d.findNetwork(name)
		if err != nil {
			return editResult{}, err
		}
		if rules := d.usersOfNetwork(name); len(rules) > 0 && name != apitypes.OfficesNetwork {
			return editResult{}, apitypes.Errorf(apitypes.Conflict, "access.network-used",
				"The network %s is used by these access rules: %s. Change or remove them first.", name, strings.Join(rules, ", "))
		}
		delete(d.networks, name)
		return editResult{network: name}, nil
	}
}

func (s *Service) addRule(ctx context.Context, n apitypes.NewAccessRule) (apitypes.AccessRule, error) {
	return commit(ctx, s, api.AddAccessRule, n, s.adding(n), func(p plan) (apitypes.AccessRule, string) {
		r := p.after.export(p.index)
		return r, fmt.Sprintf("Added access rule %s: %s", r.Label(), r.Description)
	})
}

func (s *Service) changeRule(ctx context.Context, c apitypes.AccessRuleChange) (apitypes.AccessRule, error) {
	return commit(ctx, s, api.ChangeAccessRule, c, s.changing(c), func(p plan) (apitypes.AccessRule, string) {
		r := p.after.export(p.index)
		if r.Disabled {
			return r, fmt.Sprintf("Access rule %s is now disabled: %s", r.Label(), r.Description)
		}
		return r, fmt.Sprintf("Access rule %s is now: %s", r.Label(), r.Description)
	})
}

func (s *Service) removeRule(ctx context.Context, key string) (apitypes.AccessRule, error) {
	return commit(ctx, s, api.RemoveAccessRule, key, removing(key), func(p plan) (apitypes.AccessRule, string) {
		r := p.before.export(p.index)
		return r, fmt.Sprintf("Removed access rule %s: %s", r.Label(), r.Description)
	})
}

func (s *Service) setNetwork(ctx context.Context, n apitypes.NetworkDefinition) (apitypes.NamedNetwork, error) {
	return commit(ctx, s, api.SetNamedNetwork, n, settingNetwork(n), func(p plan) (apitypes.NamedNetwork, string) {
		n := p.after.exportNetwork(p.network)
		return n, fmt.Sprintf("The named network %s is now %s", n.Name, strings.Join(n.Addresses, ", "))
	})
}

func (s *Service) removeNetwork(ctx context.Context, name string) (apitypes.NamedNetwork, error) {
	return commit(ctx, s, api.RemoveNamedNetwork, name, removingNetwork(name), func(p plan) (apitypes.NamedNetwork, string) {
		return p.before.exportNetwork(p.network), fmt.Sprintf("Removed the definition of the named network %s", p.network)
	})
}

func (d *document) exportNetwork(name string) apitypes.NamedNetwork {
	ranges, _ := d.network(name)
	return apitypes.NamedNetwork{NetworkDefinition: apitypes.NetworkDefinition{Name: name, Addresses: formatAll(ranges, addrRange.String)},
		IsDefault: d.networks[name] == nil && !d.isDamaged, UsedBy: d.usersOfNetwork(name)}
}

// listNetworks implements api.NamedNetworks.
func (s *Service) listNetworks(context.Context) ([]apitypes.NamedNetwork, error) {
	d := s.current().document
	list := []apitypes.NamedNetwork{d.exportNetwork(apitypes.OfficesNetwork)}
	for _, name := range slices.Sorted(maps.Keys(d.networks)) {
		if name != apitypes.OfficesNetwork {
			list = append(list, d.exportNetwork(name))
		}
	}
	return list, nil
}
