package forwarding

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/route"
)

// SettingKey forbids forwarding mail to external addresses. It is absent while such forwarding is allowed.
var SettingKey = setting.Key[string]{Name: "external-forwarding", Codec: setting.Text,
	Label: setting.Label{Name: "external forwarding setting", Default: "allow", Sentences: map[string]string{
		"forbid": "External forwarding is now forbidden", "none": "External forwarding is now allowed"}},
	MergeNote: "The company does not allow external forwarding, so rules that forward mail externally will stop working."}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(SettingKey)

// Policy decides which addresses a mailbox may forward to.
type Policy struct {
	// State is the company's replicated configuration (users, groups, domains, offices).
	State *domain.Machine
	// Resolve finds the recipients of an address as delivery does, including a domain's catch-all
	// address and the company's previous mail server.
	Resolve func(mesh.Address) route.Resolution
	// IsExternalList reports whether a mailbox is a mailing list with external recipients.
	IsExternalList func(mesh.MailboxID) bool
}

// IsForbidden reports whether external forwarding is forbidden. An unknown value of the setting,
// written by a newer version, counts as forbidden.
func (p Policy) IsForbidden() bool { return SettingKey.Get(p.State) != "" }

// Setting returns the current setting as the API presents it: apitypes.ForwardingAllow or
// apitypes.ForwardingForbid.
func (p Policy) Setting() string {
	if p.IsForbidden() {
		return apitypes.ForwardingForbid
	}
	return apitypes.ForwardingAllow
}

// StoredValue converts a setting that an administrator entered (see Setting) to the value to store
// under SettingKey. It returns an error if the caller in ctx may not make that change.
func (p Policy) StoredValue(ctx context.Context, setting string) (string, error) {
	switch {
	case apitypes.ActorFromContext(ctx).Role != apitypes.CompanyAdmin:
		return "", apitypes.Errorf(apitypes.Denied, "denied", "Only a company administrator can allow or forbid external forwarding.")
	case setting == apitypes.ForwardingAllow:
		return "", nil
	case setting != apitypes.ForwardingForbid:
		return "", apitypes.Errorf(apitypes.Usage, "settings.forwarding", "Set external forwarding to “allow” or “forbid”.")
	}
	return setting, nil
}

// LeadsOutside reports whether mail to an address reaches anyone outside the company's domains. If
// the address belongs to a colleague, that colleague's own forwarding is ignored here; the
// colleague's home office checks it.
func (p Policy) LeadsOutside(address string) bool {
	a, err := mesh.ParseAddress(address)
	if err != nil || binding.IsPlaceholder(address) { // neither can be delivered
		return false
	}
	r := p.Resolve(a)
	return r.Kind == route.Outside || r.Elsewhere || slices.ContainsFunc(r.Targets, func(t route.Target) bool {
		if !t.Mailbox.IsZero() {
			return p.IsExternalList(t.Mailbox)
		}
		to, err := mesh.ParseAddress(t.Address)
		return err != nil || !p.State.IsLocalDomain(to.Domain)
	})
}

// Blocks reports whether forwarding to an address is blocked: external forwarding is forbidden, and
// the address leads outside the company.
func (p Policy) Blocks(address string) bool { return p.IsForbidden() && p.LeadsOutside(address) }
