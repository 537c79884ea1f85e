package apitypes

import (
	"strconv"
	"time"
)

// Values of AccessRule.Action.
const (
	// AccessAllow permits a sign-in that the rule applies to.
	AccessAllow = "allow"
	// AccessDeny refuses a sign-in that the rule applies to.
	AccessDeny = "deny"
)

// OfficesNetwork is the name of the built-in network that holds the IP addresses of the company's
// offices. Access rules and two-factor authentication use this network.
const OfficesNetwork = "offices"

// DeletedPrefix marks an entry in AccessConditions whose user, group or office no longer exists. The
// prefix is followed by the ID of the deleted object.
const DeletedPrefix = "deleted:"

// AccessCredentials lists the values of AccessConditions.Credentials. Do not reorder the list,
// because stored rules depend on its order.
var AccessCredentials = []string{"password", "app-password", "two-factor", "sso"}

// AccessConditions selects sign-ins, as either the conditions or the exceptions of an access rule.
// Each field is a list, which matches a sign-in if any of its entries does. A user, group or office
// that no longer exists appears as "deleted:ID" and matches no one.
type AccessConditions struct {
	// Protocols lists the protocols to match: "imap", "pop3", "submission", "dav", "activesync", "ldap", "web" or
	// "admin" (the admin console). A rule applies to "admin" only if its conditions list "admin". Denying
	// "imap" also denies "pop3" and "ldap", and denying "dav" also denies "ldap".
	// Denying either also denies "activesync". To prevent this, list
	// those protocols among the rule's exceptions.
	Protocols []string `json:"protocols,omitempty"`
	// Networks matches the client's IP address. It holds named networks, IP addresses, prefixes
	// (10.0.0.0/8) and ranges (10.0.0.5-10.0.0.9).
	Networks []string `json:"networks,omitempty"`
	// Users matches the account that signs in. It holds email addresses, patterns with * and ?, and
	// administrator accounts as "admin:NAME".
	Users []string `json:"users,omitempty"`
	// Groups holds group addresses and matches the members of those groups. Together with Users it
	// counts as one list, so a match in either is enough.
	Groups []string `json:"groups,omitempty"`
	// Offices lists office names. A sign-in matches if one of them hosts the user's mailbox.
	Offices []string `json:"offices,omitempty"`
	// ConnectedTo lists office names. A sign-in matches if the client is connected to one of them.
	ConnectedTo []string `json:"connected_to,omitempty"`
	// Credentials lists the ways of signing in to match: "password" (the main password without a
	// second factor), "app-password", "two-factor" or "sso" (single sign-on).
	Credentials []string `json:"credentials,omitempty"`
	// Times holds days, hours or both in the company's time zone, such as "sat,sun", "22:00-06:00" or "mon-fri 08:00-18:00".
	Times []string `json:"times,omitempty"`
}

// NewAccessRule describes an access rule to add.
type NewAccessRule struct {
	// Name is an optional, unique name.
	Name string `json:"name,omitempty"`
	// Action is "allow" or "deny".
	Action string `json:"action"`
	// Position is the rule's place in the list, starting at 1. A new rule without one goes last.
	Position int `json:"position,omitempty"`
	// Disabled is true if the rule has no effect.
	Disabled bool `json:"disabled,omitempty"`
	// When holds the rule's conditions, such as networks and protocols. The rule applies to a sign-in only
	// if all of these lists match. Empty lists are ignored.
	When AccessConditions `json:"when"`
	// Except holds the rule's exceptions, such as networks and protocols. If any one of these lists
	// matches a sign-in, the rule does not apply to it.
	Except AccessConditions `json:"except"`
}

// AccessRule allows or denies sign-ins. The first rule that applies decides; if none does, the sign-in is allowed.
type AccessRule struct {
	// ID identifies the rule and stays the same when the rule's position changes.
	ID string `json:"id"`
	NewAccessRule
	// Description states the rule in an English sentence.
	Description string `json:"description"`
	// Unreadable is true if the responding office cannot decode the stored rule. The office then
	// skips the rule if it is an allow rule, and applies it to everyone if it is a deny rule.
	Unreadable bool `json:"unreadable,omitempty"`
	// Hits counts the sign-ins that the rule has decided. Only the operation that lists the rules sets it.
	Hits uint64 `json:"hits"`
	// LastHit is the time of the latest sign-in that the rule decided.
	LastHit time.Time `json:"last_hit,omitzero"`
}

// Label returns the rule's position, followed by its name if it has one.
func (r NewAccessRule) Label() string {
	if r.Name == "" {
		return strconv.Itoa(r.Position)
	}
	return strconv.Itoa(r.Position) + " (" + r.Name + ")"
}

// AccessRuleChange edits, moves, disables or enables an access rule. Omitted fields keep their values.
type AccessRuleChange struct {
	// Rule is the ID, name or position of the rule to change.
	Rule string `json:"rule"`
	// Name is the new name, or "" for none.
	Name *string `json:"name,omitempty"`
	// Action is "allow" or "deny".
	Action *string `json:"action,omitempty"`
	// Position is the new place in the list, starting at 1.
	Position *int `json:"position,omitempty"`
	// Disabled turns the rule off if true and on if false.
	Disabled *bool `json:"disabled,omitempty"`
	// When replaces all conditions.
	When *AccessConditions `json:"when,omitempty"`
	// Except replaces all exceptions.
	Except *AccessConditions `json:"except,omitempty"`
	// BaseWhen is When as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseWhen *AccessConditions `json:"seen_when,omitzero"`
	// BaseExcept is Except as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseExcept *AccessConditions `json:"seen_except,omitzero"`
}

// AccessRules lists the company's access rules.
type AccessRules struct {
	// Rules lists the rules in the order in which they are evaluated.
	Rules []AccessRule `json:"rules"`
	// Unreachable names the offices that did not respond. Sign-ins at those offices are missing
	// from the rules' hit counts.
	Unreachable []string `json:"unreachable,omitempty"`
}

// AccessHits counts the sign-ins that one rule has decided at one office.
type AccessHits struct {
	// Count is the number of sign-ins.
	Count uint64 `json:"count"`
	// Last is the time of the latest sign-in that the rule decided.
	Last time.Time `json:"last"`
}

// NetworkDefinition gives a name to a set of IP addresses, for use in access rules.
type NetworkDefinition struct {
	// Name identifies the network in access rules and consists of letters, digits and hyphens. The
	// built-in network "offices" always exists.
	Name string `json:"name"`
	// Addresses holds IP addresses, prefixes and ranges.
	Addresses []string `json:"addresses"`
	// BaseAddresses is Addresses as you last read it. If a request sets it, concurrent additions and removals are preserved.
	BaseAddresses []string `json:"seen,omitzero"`
}

// NamedNetwork is a named set of IP addresses, with the access rules that use it.
type NamedNetwork struct {
	NetworkDefinition
	// IsDefault is true if this is the built-in network "offices" and it still has its default addresses,
	// the private address ranges. It is false once an administrator defines them.
	IsDefault bool `json:"default,omitempty"`
	// UsedBy holds the positions and names of the rules that refer to the network.
	UsedBy []string `json:"used_by,omitempty"`
}

// AccessTest describes a hypothetical sign-in to check against the access rules.
type AccessTest struct {
	// User is a user's address, or an administrator's name if Protocol is "admin".
	User string `json:"user"`
	// From is the client's IP address.
	From string `json:"from"`
	// Protocol is "imap", "pop3", "submission", "dav", "activesync", "ldap", "web" or "admin".
	Protocol string `json:"protocol"`
	// Credential is "password" (the default), "app-password", "two-factor" or "sso".
	Credential string `json:"credential,omitempty"`
	// At is the time of the sign-in, either in the company's time zone, such as "22:30", "sat
	// 22:30" or "2027-01-31 22:30", or in RFC 3339 format. The default is now.
	At string `json:"at,omitempty"`
	// Office is the office that the client connects to. The default is the user's home office, or
	// the responding office for an administrator.
	Office string `json:"office,omitempty"`
}

// AccessVerdict is the outcome of an AccessTest.
type AccessVerdict struct {
	// Allowed is true if the sign-in would succeed.
	Allowed bool `json:"allowed"`
	// Rule is the deciding rule. It is omitted if no rule applies.
	Rule *AccessRule `json:"rule,omitempty"`
	// NeedsSecondFactor is true if the company's two-factor policy would refuse the tested
	// credential.
	NeedsSecondFactor bool `json:"needs_second_factor,omitempty"`
	// Refusals describes in English each reason, other than the access rules, why the sign-in would
	// fail.
	Refusals []string `json:"refusals,omitempty"`
	// At is the time that was tested.
	At time.Time `json:"at"`
}
