package accessrules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
)

// references lists the users, groups and mail domains that the rules name.
func (s *Service) references() (refs []part.Reference) {
	set := s.current()
	for i := range set.rules {
		r := &set.rules[i]
		add := func(target string, id mesh.ID) {
			key := apitypes.ReferenceKey{Kind: apitypes.RefAccessRule, ID: r.id() + "/" + id.String() + target}
			if !slices.ContainsFunc(refs, func(other part.Reference) bool { return other.ID == key.ID }) {
				refs = append(refs, part.Reference{TargetID: id, Reference: apitypes.Reference{ReferenceKey: key, Label: set.label(i), Target: target}})
			}
		}
		for _, c := range r.sides() {
			for _, id := range slices.Concat(c.Accounts, c.Groups) {
				_, isUser := set.state.UserOrDeleted(id)
				if _, isGroup := set.state.Group(id); isUser || isGroup {
					add("", id)
				}
			}
			for _, pattern := range c.Patterns {
				if strings.Contains(pattern, "@") {
					add(pattern, mesh.ID{})
				}
			}
		}
	}
	return refs
}

// DescribeOfficeRemoval returns the lines that tell an administrator, before an office is removed,
// how that affects the access rules. It returns nil if no rule names the office.
func (s *Service) DescribeOfficeRemoval(office mesh.NodeID) []string {
	rules := s.current().labels(func(c *conditions) bool {
		return slices.Contains(c.Offices, office) || slices.Contains(c.ConnectedTo, office)
	})
	if len(rules) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("These access rules refer to the office and will no longer apply to users who move to another office: %s.",
		strings.Join(rules, ", "))}
}

// inherit adds a replacement to the rules that name its office. The lost machine stays in them, but is no longer shown.
func inherit(s *part.Succession) error {
	d, isChanged := decodeDocument(storedText(s.State)), false
	for i := range d.rules {
		for _, c := range d.rules[i].sides() {
			for _, offices := range []*[]mesh.NodeID{&c.Offices, &c.ConnectedTo} {
				if slices.Contains(*offices, s.Old.ID) && !slices.Contains(*offices, s.New.ID) {
					*offices, isChanged = append(*offices, s.New.ID), true
				}
			}
		}
	}
	if !isChanged {
		return nil
	}
	values, err := d.encode()
	maps.Copy(s.Changes, values)
	return err
}

// isDangling reports whether conditions name a group, office or mail domain that is gone, which changes the outcome for
// other users. A script or a directory sync can delete one without a confirmation. A deleted user affects no one else.
func (set *ruleSet) isDangling(c *conditions) bool {
	return slices.ContainsFunc(c.Groups, func(id mesh.ID) bool {
		_, exists := set.state.Group(id)
		return !exists
	}) || slices.ContainsFunc(slices.Concat(c.Offices, c.ConnectedTo), func(id mesh.NodeID) bool {
		x, ok := set.state.Node(set.state.CurrentOffice(id))
		return !ok || !x.Member()
	}) || slices.ContainsFunc(c.Patterns, func(pattern string) bool {
		_, host, hasHost := strings.Cut(pattern, "@")
		return hasHost && !hasDomain(set.state, host)
	})
}

func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	set := s.current()
	var unreadable, dangling []string
	for i := range set.rules {
		switch r := &set.rules[i]; {
		case r.Disabled:
		case r.isUnreadable:
			unreadable = append(unreadable, set.label(i))
		case slices.ContainsFunc(r.sides(), set.isDangling):
			dangling = append(dangling, set.label(i))
		}
	}
	if len(unreadable) > 0 {
		add(alerts.Criticalf(alerts.AccessRulesUnreadable, "",
			"This office cannot read the following access rules, so it refuses sign-ins that they may allow: %s.", strings.Join(unreadable, ", ")).
			WithNext("Update this office, or remove the rules."))
	}
	if len(dangling) > 0 {
		add(alerts.Warningf(alerts.AccessRulesDangling, "",
			"These access rules refer to a group, office or mail domain that no longer exists: %s.", strings.Join(dangling, ", ")).
			WithNext("Check that these rules still cover the right users, then edit or remove them."))
	}
}
