package merge

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sizelimit"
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
		if strings.HasPrefix(key, "push.device.") { // each browser has its own key
			key = "push.device"
		}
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
		for _, name := range keyNames(slices.DeleteFunc(slices.Collect(maps.Keys(u.Attributes)), isCarriedAttribute)) {
			holders[name] = append(holders[name], u.Address)
		}
	}
	delete(holders, credentials.FactorsAttribute) // NotCarriedOver names every user who has a second factor
	for _, name := range slices.Sorted(maps.Keys(holders)) {
		all := holders[name]
		o.Attributes = append(o.Attributes, OmittedAttribute{Name: name, Count: len(all), Users: all[:min(len(all), maxNamedUsers)]})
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
	o.Settings = m.omittedSettings(state.Settings())
}

func (m *Manifest) omittedSettings(s domain.Settings) []string {
	isCarried := map[string]bool{companyDKIMPrefix + m.DKIMName: true}
	for _, d := range m.Domains {
		isCarried[accounts.CatchAllKey+d.ID.String()], isCarried[unknownToPrefix+d.ID.String()] = true, true
		isCarried[sizelimit.DomainKey(d.ID).Name] = true
	}
	for _, g := range m.Groups {
		isCarried[dynamicGroupPrefix+g.Group.ID.String()] = true
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(s.Values)), maps.Keys(s.Secrets))
	// For compatibility, domain.Settings never gets another field.
	for name, isSet := range map[string]bool{"max-message": s.MaxMessage != domain.DefaultMaxMessage, "smarthost": s.Smarthost != "",
		"company-name": s.MeshName != "", "default-quota": s.Quota != 0, "failback-delay": s.TakeBack != 0,
		"client-name": s.ClientName != "" && s.ClientName != m.ClientName} {
		if isSet {
			keys = append(keys, name)
		}
	}
	return keyNames(slices.DeleteFunc(keys, func(key string) bool { return isCarried[key] }))
}

// sentences describes what addOmitted has found.
func (o Omitted) sentences() (lines []string) {
	if len(o.Admins) == 0 { // every company has an administrator
		return []string{"The joining server runs an older version, which loses its mailing lists and does not report what else it leaves out. " +
			"Update that server before you approve."}
	}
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
