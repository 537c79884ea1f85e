package merge

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// isCarriedAttribute reports whether a merge keeps an attribute. The others grant administrator rights, depend on the old
// company's keys, offices or directories, or are unknown; addOmitted names them.
func (m *Manifest) isCarriedAttribute(key string) bool {
	d, _, _ := m.declared.Find(setting.KindAttribute, key)
	return d.Merge == setting.Carry
}

func (v Value) key() string { return v.Name + v.Domain.String() }

func (m *Manifest) addValues(state *domain.Machine) {
	stored := m.declared.Values(state)
	for _, d := range m.declared.Where(setting.KindValue, func(d setting.Declaration) bool { return d.Merge == setting.Carry }) {
		for _, owner := range m.Domains {
			v := Value{Domain: owner.ID, Name: d.Name}
			v.Text, _ = d.Recode(stored[v.key()]) // a value that cannot be decoded counts as absent
			if v.Text != "" {
				m.Values = append(m.Values, v)
			}
		}
	}
}

// carriedValues returns the Values that this version allows a server to bring, with their declarations. It skips all others.
func (m *Manifest) carriedValues() iter.Seq2[Value, setting.Declaration] {
	return func(yield func(Value, setting.Declaration) bool) {
		for _, v := range m.Values {
			d, _, _ := m.declared.Find(setting.KindValue, v.key())
			isOwn := slices.ContainsFunc(m.Domains, func(owner Domain) bool { return owner.ID == v.Domain })
			if d.Name == v.Name && d.Merge == setting.Carry && isOwn && !yield(v, d) {
				return
			}
		}
	}
}

// omitted returns Omitted without the settings that this version carries.
func (m *Manifest) omitted() Omitted {
	isCarried := map[string]bool{}
	for v := range m.carriedValues() {
		isCarried[strings.TrimSuffix(v.Name, ".")] = true
	}
	o := m.Omitted
	o.Settings = slices.DeleteFunc(slices.Clone(o.Settings), func(name string) bool { return isCarried[name] })
	return o
}

// values returns the carried settings of a domain, by key. A domain that the company already has keeps its own.
func (c *creator) values(d Domain) map[string]string {
	values := map[string]string{}
	if _, isShared := c.sharedDomain(d); isShared {
		return values
	}
	for v := range c.m.carriedValues() {
		if v.Domain == d.ID && !c.mentionsCompany(v.Text) {
			values[v.key()] = v.Text
		}
	}
	return values
}

// mentionsCompany reports whether a text has the ID of one of the company's records.
func (c *creator) mentionsCompany(text string) bool {
	return slices.ContainsFunc(mentionedIDs(text), func(id mesh.ID) bool { return c.foreignIDs[id] })
}

// carryNotes names the carried settings that creation leaves out, and the offices that are too old for the others.
func (c *creator) carryNotes() (lines []string) {
	levels := map[string]uint32{} // by label
	for _, owner := range c.m.Domains {
		kept := c.values(owner)
		for v, d := range c.m.carriedValues() {
			if v.Domain == owner.ID && kept[v.key()] == "" {
				lines = append(lines, fmt.Sprintf("This setting of %s will not be carried over: %v.", owner.Name, d.Label.Name))
			} else if v.Domain == owner.ID {
				levels[d.Label.Name] = d.Level
			}
		}
	}
	for _, u := range c.m.Users {
		for key := range u.Attributes {
			d, _, _ := c.m.declared.Find(setting.KindAttribute, key)
			levels[d.Label.Name] = max(levels[d.Label.Name], d.Level)
		}
	}
	for _, office := range c.state.Members() {
		for _, label := range slices.Sorted(maps.Keys(levels)) {
			if office.Level < levels[label] {
				lines = append(lines, fmt.Sprintf("Until it is updated, the office %s will ignore this setting: %v.", office.Name, label))
			}
		}
	}
	return lines
}
