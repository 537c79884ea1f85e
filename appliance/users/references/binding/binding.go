// Package binding records whom an email address meant when it was stored, and works out the address
// that means the same now. The company configuration keeps no former addresses, so without a
// binding a stored address would pass to its next owner. The package stores and changes nothing.
package binding

import (
	"crypto/sha256"
	"regexp"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Binding records whom an email address belonged to at one moment, so that a stored copy of the
// address can follow a later rename or deletion. It is stored as JSON.
type Binding struct {
	// Domain is the company domain that the address is in.
	Domain mesh.ID `json:"domain,omitzero"`
	// Owner is the user, group or alias that has the address. It is zero for an address that no one
	// has, such as that of a user who is still on the old mail server.
	Owner mesh.ID `json:"owner,omitzero"`
	// AliasTarget is the ID of the user or group behind an alias. It is set only if Owner is an alias with a single
	// target. If the alias is deleted, settings that use its address switch to this target.
	AliasTarget mesh.ID `json:"behind,omitzero"`
	// IsPrimary is true for the owner's primary address, the only one that a rename replaces.
	IsPrimary bool `json:"primary,omitempty"`
}

// Status describes what has happened to an address since its Binding was recorded.
type Status int

// Status values.
const (
	// Unchanged means that the address needs no update.
	Unchanged Status = iota
	// Renamed means that the address still works, but its owner has a new primary address.
	Renamed
	// Removed means that the address no longer leads to its owner.
	Removed
)

// placeholderSuffix ends the addresses that stand in for deleted users and groups. The top-level
// domain is reserved (RFC 2606), so nothing can be delivered to them.
const placeholderSuffix = ".deleted.invalid"

// IsPlaceholder reports whether an address replaces a deleted user or group.
func IsPlaceholder(address string) bool {
	return strings.HasSuffix(strings.ToLower(address), placeholderSuffix)
}

// Placeholder returns a stand-in for the address of a deleted user or group. Settings store it in place of the
// real address. It contains the owner's ID, so they work again if the owner is restored.
func Placeholder(address string, owner mesh.ID) string {
	local, _ := split(address)
	return local + "@" + owner.String() + placeholderSuffix
}

// Display returns an address as it is shown to users. The placeholder for a deleted user or group
// is cut off after the "@"; other addresses are unchanged.
func Display(address string) string {
	if !IsPlaceholder(address) {
		return address
	}
	local, _ := split(address)
	return local + "@"
}

var placeholderDomain = regexp.MustCompile(`@[0-9a-f]{32}` + regexp.QuoteMeta(placeholderSuffix))

// DisplayText prepares text for display by hiding the part after the "@" in each placeholder
// address. Such an address stands in for a deleted user or group; see Placeholder.
func DisplayText(text string) string { return placeholderDomain.ReplaceAllString(text, "@") }

// ConvertedID returns the ID that a group or alias gets when it is converted to a shared mailbox. The new ID is
// derived from the former one, so that settings that point at the group or alias keep working.
func ConvertedID(former mesh.ID) (id mesh.ID) {
	sum := sha256.Sum256(append([]byte("converted to a shared mailbox\x00"), former[:]...))
	copy(id[:], sum[:])
	return id
}

// Bind records whom an address belongs to now. It returns false if the address is outside the
// company's domains. An address without a local part, such as "@company.com", is bound to its
// domain.
func Bind(state *domain.Machine, address string) (Binding, bool) {
	_, host := split(address)
	if id, ok := strings.CutSuffix(strings.ToLower(host), placeholderSuffix); ok {
		owner, err := mesh.ParseID(id)
		return Binding{Owner: owner}, err == nil
	}
	d, ok := state.LocalDomain(host)
	if !ok {
		return Binding{}, false
	}
	b := Binding{Domain: d.ID, IsPrimary: mesh.DomainKey(host) == mesh.DomainKey(d.Name)}
	var tag string
	if b.Owner, tag = state.AddressOwner(address); b.Owner.IsZero() {
		return b, true
	}
	b.IsPrimary = strings.EqualFold(withTag(PrimaryAddress(state, b.Owner), tag), address)
	if alias, ok := state.Alias(b.Owner); ok && len(alias.Targets) == 1 {
		b.AliasTarget = alias.Targets[0].ID
	}
	return b, true
}

// MergedDomain maps a mail domain's old ID, which is the suffix, to its new one. It is stored when a server joins a company that has
// the same domain, because the bindings in that server's mailboxes still use the old ID.
var MergedDomain = setting.Key[string]{Name: "domain.merged.", Codec: setting.Text, Owner: "merged domain",
	Label: setting.Label{Name: "merge status", IsSecondary: true}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(MergedDomain)

// Follow brings a stored address up to date, where b is the Binding recorded for it. It returns the
// address that reaches the same owner now, and a Status that says what happened to the stored
// address. If the owner was deleted, the returned address is a Placeholder.
func (b Binding) Follow(state *domain.Machine, address string) (string, Status) {
	local, host := split(address)
	if _, ok := state.Domain(b.Domain); !ok {
		if id, err := mesh.ParseID(MergedDomain.For(b.Domain.String()).Get(state)); err == nil {
			b.Domain = id
		}
	}
	moved := "" // the same local part under the domain's current name
	if d, ok := state.Domain(b.Domain); ok {
		moved = local + "@" + d.Name
	}
	if b.Owner.IsZero() {
		return b.followDomain(state, address, host, moved)
	}
	owner := b.currentOwner(state)
	if owner.IsZero() {
		if IsPlaceholder(address) {
			return address, Unchanged
		}
		if !b.AliasTarget.IsZero() {
			return Placeholder(address, b.AliasTarget), Removed
		}
		return Placeholder(address, b.Owner), Removed
	}
	primary := PrimaryAddress(state, owner)
	if id, tag := state.AddressOwner(address); id == owner {
		if primary = withTag(primary, tag); b.IsPrimary && !strings.EqualFold(primary, address) {
			return primary, Renamed
		}
		return address, Unchanged
	}
	if id, _ := state.AddressOwner(moved); id == owner && !b.IsPrimary {
		return moved, Removed
	}
	if _, tag, ok := strings.Cut(local, "+"); ok && !strings.Contains(primary, "+") {
		primary = withTag(primary, tag)
	}
	return primary, Removed
}

// followDomain is Follow for an address that no one had.
func (b Binding) followDomain(state *domain.Machine, address, host, moved string) (string, Status) {
	switch d, ok := state.LocalDomain(host); {
	case moved == "":
		return Placeholder(address, b.Domain), Removed
	case !ok || d.ID != b.Domain:
		return moved, Removed
	case b.IsPrimary && !strings.EqualFold(moved, address):
		return moved, Renamed
	}
	return address, Unchanged
}

// currentOwner returns the user, group or alias that the binding stands for now, or zero.
func (b Binding) currentOwner(state *domain.Machine) mesh.ID {
	for _, id := range []mesh.ID{ConvertedID(b.Owner), b.Owner, b.AliasTarget} {
		if PrimaryAddress(state, id) != "" {
			return id
		}
	}
	return mesh.ID{}
}

// PrimaryAddress returns the primary address of a user, group or alias, or "" if it was deleted.
func PrimaryAddress(state *domain.Machine, id mesh.ID) string {
	if u, ok := state.User(id); ok {
		return u.Address
	}
	if g, ok := state.Group(id); ok {
		return g.Address
	}
	if a, ok := state.Alias(id); ok {
		return a.Address
	}
	return ""
}

func split(address string) (local, host string) {
	at := strings.LastIndexByte(address, '@')
	if at < 0 {
		return address, ""
	}
	return address[:at], address[at+1:]
}

func withTag(address, tag string) string {
	if tag == "" {
		return address
	}
	local, host := split(address)
	return local + "+" + tag + "@" + host
}
