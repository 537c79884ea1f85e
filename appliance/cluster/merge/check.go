package merge

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// addressConflicts returns a sentence for each domain or address of the manifest that the company cannot accept.
func addressConflicts(state *domain.Machine, m *Manifest, now time.Time) (conflicts []string) {
	matched := map[mesh.ID]bool{}
	for _, d := range m.Domains {
		existing, isShared := state.LocalDomain(d.Name)
		isMismatch := isShared && matched[existing.ID]
		for _, name := range d.Aliases {
			other, _ := state.LocalDomain(name)
			isMismatch = isMismatch || other != existing
		}
		if isMismatch {
			conflicts = append(conflicts, fmt.Sprintf("The domain %s has different aliases in the two companies. "+
				"Give the domain the same aliases in both companies.",
				d.Name))
		}
		if isShared {
			matched[existing.ID] = true
		}
	}
	reserved := deletedAddresses(state, now)
	for _, o := range m.owners() {
		for _, address := range o.addresses {
			if !o.isDeleted && isTaken(state, reserved, address) {
				conflicts = append(conflicts, fmt.Sprintf("%s is in use in both companies. Rename it in one of the companies.", address))
			}
		}
	}
	return conflicts
}

// deletedAddresses returns the address keys of the users who can be restored.
func deletedAddresses(state *domain.Machine, now time.Time) map[string]bool {
	keys := map[string]bool{}
	for _, u := range state.DeletedUsers(domain.TimeOf(now)) {
		keys[state.AddressKey(u.Address)] = true
	}
	return keys
}

// isTaken reports whether giving out an address would take it from someone. That includes postmaster@
// and an existing address with a "+tag".
func isTaken(state *domain.Machine, reserved map[string]bool, address string) bool {
	a, err := mesh.ParseAddress(address)
	if err != nil || !state.IsLocalDomain(a.Domain) {
		return false
	}
	id, _ := state.AddressOwner(address)
	return !id.IsZero() || state.Resolve(a).Kind != domain.Unknown || reserved[state.AddressKey(address)]
}

// officeConflicts returns the reasons why the company could not admit the server or store its records.
func officeConflicts(state *domain.Machine, m *Manifest, server record) (conflicts []string) {
	for _, x := range state.Nodes() {
		switch {
		case x.ID == server.Node, x.Key.String() == server.NextKey,
			slices.ContainsFunc(x.RevokedKeys, func(k mesh.KeyHash) bool { return k.String() == server.NextKey }):
			conflicts = append(conflicts, "The server has the identity of a current or former office of the company.")
		case x.Member() && strings.EqualFold(x.Name, server.Name):
			conflicts = append(conflicts, fmt.Sprintf("The company already has an office named %s. Rename the joining server.", server.Name))
		case x.Member() && server.Host != "" && mesh.DomainKey(x.Host) == mesh.DomainKey(server.Host):
			conflicts = append(conflicts, fmt.Sprintf("The company already has an office with the host name %s.", server.Host))
		}
	}
	devices := state.AllDevices()
	for _, d := range m.Devices { // operations find a device by its name
		if name := deviceName(d); slices.ContainsFunc(devices, func(x *domain.Device) bool { return strings.EqualFold(x.Name, name) }) {
			conflicts = append(conflicts, fmt.Sprintf("The company already has a device named %s.", name))
		}
	}
	known := knownIDs(state)
	isKnown := func(id mesh.ID) bool { return known[id] || known[binding.ConvertedID(id)] }
	if slices.ContainsFunc(m.ids(), isKnown) || slices.ContainsFunc(m.Users, func(u User) bool { return known[mesh.ID(u.Mailbox)] }) {
		conflicts = append(conflicts, "The server has users, mailboxes or groups with the same IDs as the company's. "+
			"Import the server's mail instead.")
	}
	secrets := 0
	for kind := range setting.Stored(state) {
		if kind == setting.KindSecret {
			secrets++
		}
	}
	users, _ := state.UserCount(0)
	for _, limit := range []struct {
		total, max int
		format     string
	}{
		{users + len(state.DeletedUsers(0)) + len(m.Users), domain.MaxUsers, "The company would exceed the limit of %d users."},
		{len(state.Groups()) + len(m.Groups), domain.MaxGroups, "The company would exceed the limit of %d groups."},
		{len(state.Aliases()) + len(m.Aliases), domain.MaxAliases, "The company would exceed the limit of %d aliases."},
		{len(state.LocalDomains()) + len(m.Domains), domain.MaxDomains, "The company would exceed the limit of %d domains."},
		{len(devices) + len(m.Devices), domain.MaxDevices, "The company would exceed the limit of %d devices."},
		{len(state.Nodes()) + 1, domain.MaxNodes, "The company would exceed the limit of %d offices."},
		{secrets + len(m.Domains), domain.MaxSecrets, "The company would exceed the limit of %d settings."},
	} {
		if limit.total > limit.max {
			conflicts = append(conflicts, fmt.Sprintf(limit.format, limit.max))
		}
	}
	return append(conflicts, roomConflicts(state, m)...)
}

// knownIDs returns every ID that the company uses or still refers to. A new record with such an ID
// would inherit the mail or the rights of the old one.
func knownIDs(state *domain.Machine) map[mesh.ID]bool {
	known := map[mesh.ID]bool{}
	add := func(ids ...mesh.ID) {
		for _, id := range ids {
			known[id], known[binding.ConvertedID(id)] = true, true
		}
	}
	for _, u := range append(state.Users(), state.DeletedUsers(0)...) {
		add(u.ID, mesh.ID(u.Mailbox))
		add(mentionedIDs(strings.Join(u.SendAs, " "))...)
		for _, value := range setting.EveryAttribute(u) {
			add(mentionedIDs(value)...)
		}
	}
	for _, g := range state.Groups() {
		add(g.ID)
	}
	for _, a := range state.Aliases() {
		add(a.ID)
	}
	for _, d := range state.LocalDomains() {
		add(d.ID)
	}
	for _, a := range state.Admins() {
		add(a.ID)
	}
	for _, d := range state.AllDevices() {
		add(d.ID)
	}
	for key, value := range setting.EveryValue(state) {
		if !strings.HasPrefix(key, recordKey.Name) {
			add(mentionedIDs(key + " " + value)...)
		}
	}
	return known
}

var (
	idPattern     = regexp.MustCompile(`[0-9a-fA-F]{32,}`)
	escapePattern = regexp.MustCompile(`\\u00[3-6][0-9a-fA-F]`)
)

// mentionedIDs returns the IDs in a text, including those that JSON escapes hide.
func mentionedIDs(text string) (ids []mesh.ID) {
	text = escapePattern.ReplaceAllStringFunc(text, func(escape string) string {
		plain, _ := strconv.Unquote(`"` + escape + `"`) // the pattern matches only valid escapes
		return plain
	})
	for _, match := range idPattern.FindAllString(text, -1) {
		if id, err := mesh.ParseID(strings.ToLower(match)); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
