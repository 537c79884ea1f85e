package merge

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxNamedUsers is how many users are named for each omitted attribute. The rest are counted.
const maxNamedUsers = 20

// keySuffix matches the ID or number that ends a key such as "domain.footer.ID".
var keySuffix = regexp.MustCompile(`(\.([0-9a-f]{8,}|[0-9]+))+$`)

// keyNames returns the sorted, distinct keys without their IDs.
func keyNames(keys []string) (names []string) {
	for _, key := range keys {
		names = append(names, keySuffix.ReplaceAllString(key, ""))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addOmitted names what the state has and the finished manifest lacks. Because it takes the difference, the settings, secrets and
// attributes of a feature that this package does not know are named too.
func (m *Manifest) addOmitted(state *domain.Machine, users []*domain.User) {
	o, isListed := &m.Omitted, map[mesh.ID]bool{}
	for _, id := range m.ids() {
		isListed[id] = true
	}
	addRecord := func(id mesh.ID, name string) {
		if !isListed[id] {
			o.Records = append(o.Records, name)
		}
	}
	holders := map[string][]string{}
	for _, u := range users {
		addRecord(u.ID, u.Address)
		for _, name := range m.omittedAttributes(u) {
			holders[name] = append(holders[name], u.Address)
		}
	}
	delete(holders, credentials.FactorsAttribute.Name) // NotCarriedOver names every user who has a second factor
	for _, name := range slices.Sorted(maps.Keys(holders)) {
		o.addAttribute(name, holders[name])
	}
	for _, a := range state.Aliases() {
		addRecord(a.ID, a.Address)
	}
	for _, d := range state.AllDevices() {
		addRecord(d.ID, deviceName(*d))
	}
	for _, a := range state.Admins() {
		o.Admins = append(o.Admins, a.Name)
	}
	o.Settings = m.omittedSettings(state)
}

func (o *Omitted) addAttribute(name string, holders []string) {
	named := holders[:min(len(holders), maxNamedUsers)]
	o.Attributes = append(o.Attributes, OmittedAttribute{Name: name, Count: len(holders), Users: named})
}

func (m *Manifest) omittedAttributes(u *domain.User) []string {
	var keys []string
	for key := range setting.EveryAttribute(u) {
		if d, _, isDeclared := m.declared.Find(setting.KindAttribute, key); !isDeclared {
			keys = append(keys, key)
		} else if d.Merge != setting.Carry {
			keys = append(keys, strings.TrimSuffix(d.Name, "."))
		}
	}
	return keyNames(keys)
}

func (m *Manifest) omittedSettings(state *domain.Machine) []string {
	isListed := map[string]bool{m.DKIMName: true}
	for _, id := range m.ids() {
		isListed[id.String()] = true
	}
	var keys []string
	for kind, key := range setting.Stored(state) {
		if d, owner, _ := m.declared.Find(kind, key); d.Merge != setting.Convert || !isListed[owner] {
			keys = append(keys, key)
		}
	}
	s := state.Settings()
	// For compatibility, domain.Settings never gets another field.
	for name, isSet := range map[string]bool{"max-message": s.MaxMessage != domain.DefaultMaxMessage, "smarthost": s.Smarthost != "",
		"company-name": s.MeshName != "", "default-quota": s.Quota != 0, "failback-delay": s.TakeBack != 0,
		"client-name": s.ClientName != "" && s.ClientName != m.ClientName} {
		if isSet {
			keys = append(keys, name)
		}
	}
	return keyNames(keys)
}

// sentences describes what addOmitted has found.
func (o Omitted) sentences() (lines []string) {
	add := func(names []string, format string) {
		if len(names) > 0 {
			lines = append(lines, fmt.Sprintf(format, joinNames(names...)))
		}
	}
	add(o.Admins, "Administrator accounts that are left out: %s.")
	add(o.Settings, "Settings and secrets that are left out: %s.")
	add(o.Records, "Deleted users and devices of former offices, and aliases without recipients, are left out: %s.")
	for _, a := range o.Attributes {
		users := joinNames(a.Users...)
		if more := a.Count - len(a.Users); more > 0 {
			users += fmt.Sprintf(" (+%d)", more)
		}
		lines = append(lines, fmt.Sprintf("The user setting %s is left out for: %s.", joinNames(a.Name), users))
	}
	return truncate(lines)
}

// joinNames lists names from a manifest on one line. They are untrusted, and are shown in a terminal.
func joinNames(names ...string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, strings.Join(names, ", "))
}
