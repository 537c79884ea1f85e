package domain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"posthouse/mesh"
)

// Details describe what a command has changed, with the old and new values, such as "quota: none → 5.0 GB". Watchers
// receive them in Change.Details. They are not part of the state, which older versions must compute identically, so a
// watcher that needs them later must store them.

// maxDetail limits a value in a detail, in bytes.
const maxDetail = 200

// maxDetailItems limits a list in a detail.
const maxDetailItems = 200

// detail records a value that the current command has changed. No value is shown as none, and that word as a value is quoted.
func (s *state) detail(what, was, is string) {
	if was == is {
		return
	}
	short := func(v string) string {
		if v == "" {
			return "none"
		}
		if v == "none" {
			return `"none"`
		}
		if len(v) > maxDetail {
			return strings.ToValidUTF8(v[:maxDetail], "") + "…"
		}
		return v
	}
	s.details = append(s.details, what+": "+short(was)+" → "+short(is))
}

// detailList records the items that the current command has added to and removed from a list.
func (s *state) detailList(what string, was, is []string) {
	missing := func(from, in []string) []string {
		there := map[string]bool{}
		for _, x := range in {
			there[x] = true
		}
		return slices.DeleteFunc(slices.Clone(from), func(x string) bool { return there[x] })
	}
	if added := missing(is, was); len(added) > 0 {
		s.details = append(s.details, what+" added: "+listedUpTo(added, maxDetailItems))
	}
	if removed := missing(was, is); len(removed) > 0 {
		s.details = append(s.details, what+" removed: "+listedUpTo(removed, maxDetailItems))
	}
}

// detailValues records the keys of a settings or attributes map that the current command has changed.
func (s *state) detailValues(old, changes map[string]string) {
	for _, k := range changedKeys(old, changes) {
		was, is := old[k], changes[k]
		if !isStructured(was) && !isStructured(is) {
			s.detail(s.displayKey(k), was, is)
			continue
		}
		done := "changed"
		if was == "" {
			done = "set"
		} else if is == "" {
			done = "removed"
		}
		s.details = append(s.details, s.displayKey(k)+": "+done)
	}
}

// isStructured reports whether a value is a JSON object or array, which is not shown to users.
func isStructured(v string) bool {
	return strings.HasPrefix(v, "{") && strings.HasSuffix(v, "}") || strings.HasPrefix(v, "[") && strings.HasSuffix(v, "]")
}

// targetNames returns the addresses of a group's members or an alias's targets.
func (s *state) targetNames(ts []Target) (names []string) {
	for _, t := range ts {
		switch {
		case t.Address != "":
			names = append(names, t.Address)
		case s.users[t.ID] != nil:
			names = append(names, s.users[t.ID].Address)
		case s.groups[t.ID] != nil:
			names = append(names, s.groups[t.ID].Address)
		}
	}
	return names
}

// nameOf returns the address of a user or a group, or "".
func (s *state) nameOf(id mesh.ID) string {
	return strings.Join(s.targetNames([]Target{{ID: id}}), "")
}

func (s *state) detailUser(old, u *User, attributes map[string]string) {
	s.detail("address", old.Address, u.Address)
	s.detailList("aliases", old.Aliases, u.Aliases)
	s.detail("name", old.Name, u.Name)
	s.detailList("send-as addresses", old.SendAs, u.SendAs)
	s.detail("log-in", yesNo(old.Disabled, "off", "on"), yesNo(u.Disabled, "off", "on"))
	s.detail("quota", size(old.Quota), size(u.Quota))
	s.detailValues(old.Attributes, attributes)
}

func (s *state) detailGroup(old, g *Group) {
	s.detail("address", old.Address, g.Address)
	s.detailList("aliases", old.Aliases, g.Aliases)
	s.detail("name", old.Name, g.Name)
	s.detail("owner", old.Owner, g.Owner)
	s.detailList("members", s.targetNames(old.Members), s.targetNames(g.Members))
	s.detail("mail from outside", yesNo(old.Outside, "taken", "refused"), yesNo(g.Outside, "taken", "refused"))
}

func (s *state) detailNode(old, n *Node) {
	s.detail("name", old.Name, n.Name)
	s.detail("host name", old.Host, n.Host)
	s.detail("name for mail programs", old.ClientName, n.ClientName)
	s.detailList("addresses", old.Addresses, n.Addresses)
	s.detail("can lead", yesNo(old.Voter, "yes", "no"), yesNo(n.Voter, "yes", "no"))
	s.detail("MX", yesNo(old.MX, "yes", "no"), yesNo(n.MX, "yes", "no"))
	s.detail("priority", fmt.Sprint(old.Priority), fmt.Sprint(n.Priority))
}

func (s *state) detailSettings(old *Settings, b *SetSettings) {
	v := &s.settings
	s.detail("largest message", size(old.MaxMessage), size(v.MaxMessage))
	s.detail("smarthost", old.Smarthost, v.Smarthost)
	s.detail("client name", old.ClientName, v.ClientName)
	s.detail("mesh name", old.MeshName, v.MeshName)
	s.detail("postmaster", s.nameOf(old.Postmaster), s.nameOf(v.Postmaster))
	s.detail("quota", size(old.Quota), size(v.Quota))
	s.detail("take-back time", fmt.Sprint(old.TakeBack), fmt.Sprint(v.TakeBack))
	s.detailValues(old.Values, b.Values)
	for _, k := range slices.Sorted(maps.Keys(b.Secrets)) { // never reveal the value
		if _, had := old.Secrets[k]; had || b.Secrets[k] != nil {
			s.details = append(s.details, "secret "+s.displayKey(k)+": "+yesNo(b.Secrets[k] == nil, "removed", "replaced"))
		}
	}
}

func (s *state) detailDomain(old, d *Domain) {
	s.detail("name", old.Name, d.Name)
	s.detailList("further names", old.Aliases, d.Aliases)
	s.detail("postmaster", s.nameOf(old.Postmaster), s.nameOf(d.Postmaster))
}

func (s *state) detailDevice(old, r *Device) {
	s.detail("addresses", old.CIDR, r.CIDR)
	s.detailList("senders", old.Senders, r.Senders)
}

// size formats a number of bytes, or returns "" for no limit.
func size(n int64) string {
	switch {
	case n == 0:
		return ""
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GB", float64(n)/(1<<30))
	}
	return fmt.Sprintf("%d MB", n>>20)
}
