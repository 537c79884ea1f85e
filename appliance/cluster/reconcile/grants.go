package reconcile

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// grantsVersion must increase with every change to the keys or values in this file, because a missing grant counts as revoked.
const grantsVersion = 1

// A grant is a credential or a right in the domain state.
type grant struct {
	// holder is the user or group that has the access, or zero.
	holder mesh.ID
	// value holds digests, separated by spaces. A grant has changed only if all of them have.
	value string
	text  string // for administrators
	remedy
}

// grants holds the grants of a state by the digests of their keys.
type grants map[string]grant

// add adds a grant. The label is the format of its text, with one placeholder for each name.
func (all grants) add(key []any, value string, holder mesh.ID, r remedy, label i18n.Text, names ...any) {
	all[digest(key...)] = grant{holder: holder, value: value, text: fmt.Sprintf(label, names...), remedy: r}
}

func digest(values ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, values...))
	return base64.RawStdEncoding.EncodeToString(sum[:9])
}

// allOf returns the value of a grant that has changed only if both a and b have.
func allOf(a, b any) string { return digest(a) + " " + digest(b) }

// isUnchanged compares two values of a grant.
func isUnchanged(value, other string) bool {
	first, second, hasSecond := strings.Cut(value, " ")
	otherFirst, otherSecond, _ := strings.Cut(other, " ")
	return first == otherFirst || hasSecond && second == otherSecond
}

// listGrants returns the grants of the domain state. reviewed has the addresses of users who count as secured although their
// review is closed.
func (p *Reconciler) listGrants(reviewed map[string]bool) grants {
	all := grants{}
	for _, u := range append(p.state.Users(), p.state.DeletedUsers(0)...) {
		isReviewed := slices.ContainsFunc(addresses(u), func(a string) bool { return reviewed[a] })
		p.addCredentials(all, u, isReviewed)
		p.addShares(all, u)
	}
	p.addRecipients(all)
	p.addMachines(all)
	p.addAdministrators(all)
	return all
}

// addCredentials adds what lets a user sign in. Where removing a credential would leave no way to sign in, or a weaker one, the
// user is blocked.
func (p *Reconciler) addCredentials(all grants, u *domain.User, isReviewed bool) {
	add := func(kind string, item any, value string, r remedy, label i18n.Text, names ...any) {
		all.add([]any{kind, u.ID, item}, value, u.ID, r, label, append(names, u.Address)...)
	}
	if u.Verifier != nil { // disabling a user changes only the version, and sealing the password again only the box
		add("password", "", allOf(u.CredVersion, u.Verifier.Candidates), p.block(u, credentials.Change{}), i18n.Text("Password of %s"))
	}
	order, _ := accounts.SecuringOf(u)
	if isReviewed {
		order.ID = "closed"
	}
	secure := remedy{blocksHolder: true, withdraw: func(ctx context.Context) error { return p.d.LockOut(ctx, u) }}
	add("account", "", allOf(u.CredVersion, order.ID), secure, i18n.Text("An intruder's access to the account of %s"))
	if !u.Disabled && p.d.IsAdministrator(u) { // other users are disabled again; see report.Withdrawn
		add("sign-in", "", "", remedy{}, i18n.Text("Sign-in of %s"))
	}

	f := credentials.FactorsOf(u)
	reset := p.block(u, credentials.Change{ResetFactors: true})
	if !f.IsEnrolled() {
		add("no factor", "", "", reset, i18n.Text("Sign-in of %s without a second factor"))
	}
	if f.Authenticator != nil {
		add("authenticator", "", digest(f.Authenticator.Nonce), reset, i18n.Text("Authenticator app of %s"))
	}
	for _, key := range f.Passkeys {
		add("passkey", key.ID, "", reset, i18n.Text("Passkey %s of %s"), key.Name)
	}
	if f.Identity != nil {
		add("identity", "", digest(*f.Identity), p.block(u, credentials.Change{UnpinIdentity: true}), i18n.Text("Single sign-on link of %s"))
	}

	if f.Recovery != nil {
		spend := credentials.Change{UseRecoveryCodes: &credentials.RecoveryCodes{Nonce: f.Recovery.Nonce, Used: math.MaxUint32}}
		add("recovery codes", f.Recovery.Nonce, "", p.edit(u, spend), i18n.Text("Recovery codes of %s"))
	}
	signOut := credentials.Change{SignOutEverywhere: true}
	add("sessions", "", digest(u.CredVersion, f.NotBefore), p.edit(u, signOut), i18n.Text("Sessions of %s"))
	for _, app := range credentials.AppPasswordsOf(u) {
		revoke := credentials.Change{RevokeAppPassword: app.ID}
		add("app password", app.ID, "", p.edit(u, revoke), i18n.Text("App password %s of %s"), app.Name)
	}
	if !accounts.SetupLinkExpiry(u, time.Time{}).IsZero() {
		link := accounts.SetupLinkAttribute
		add("setup link", link.Of(u), "", p.propose(link.Command(u.ID, "")), i18n.Text("Password setup link of %s"))
	}
	for id := range accounts.PushDevices.All(u) {
		add("push", id, "", p.propose(accounts.PushDevices.For(id).Command(u.ID, "")), i18n.Text("A notification device of %s"))
	}
}

// addShares adds a user's send-as addresses, and the access that others have to the mailbox.
func (p *Reconciler) addShares(all grants, u *domain.User) {
	for _, address := range u.SendAs {
		owner := p.identify(domain.Target{Address: address})
		remove := p.update(u, func(current *domain.User, c *domain.UpdateUser) error {
			isRevoked := func(a string) bool { return p.identify(domain.Target{Address: a}) == owner }
			c.SendAs = new(slices.DeleteFunc(append([]string{}, current.SendAs...), isRevoked))
			return nil
		})
		all.add([]any{"send as", u.ID, owner}, "", u.ID, remove, i18n.Text("Permission of %s to send as %s"), u.Address, address)
	}
	for _, id := range sharing.AssistantsOf(u) {
		remove := p.update(u, func(current *domain.User, c *domain.UpdateUser) error {
			c.Attributes[sharing.OnBehalfAttribute.Name] = sharing.FormatIDs(without(sharing.AssistantsOf(current), id))
			return nil
		})
		all.add([]any{"on behalf", u.ID, id}, "", id, remove, i18n.Text("Permission of %s to send on behalf of %s"), p.nameOf(id), u.Address)
	}

	// A member also counts as a reader, so that a reader who has become a member loses nothing.
	addAccess := func(folder string, members, readers []mesh.ID) {
		place := strings.TrimSuffix(u.Address+"/"+folder, "/")
		for _, id := range slices.Concat(members, readers) {
			all.add([]any{"read", u.ID, folder, id}, "", id, p.unshare(u, folder, id), i18n.Text("Access of %s to %s"), p.nameOf(id), place)
		}
		for _, id := range members {
			all.add([]any{"write", u.ID, folder, id}, "", id, p.unshare(u, folder, id), i18n.Text("Access of %s to %s"), p.nameOf(id), place)
		}
	}
	box, _ := sharing.MailboxOf(u)
	addAccess("", box.Members, box.Readers)
	for _, f := range sharing.FoldersOf(u) {
		addAccess(f.Name, f.Members, f.Readers)
	}
	if box.EveryoneCanRead {
		all.add([]any{"public", u.ID}, "", mesh.ID{}, remedy{}, i18n.Text("Access of all users to %s"), u.Address)
	}
}

// addRecipients adds the members of groups and the targets of aliases.
func (p *Reconciler) addRecipients(all grants) {
	for _, g := range p.state.Groups() {
		isInRules := p.d.IsInAccessRules(g.ID)
		for _, member := range g.Members {
			remove := p.propose(&domain.ChangeMembers{Group: g.ID, Remove: []domain.Target{member}})
			if isInRules { // a rule may deny the members something, so a removal could give access
				remove = remedy{}
			}
			t := p.identify(member)
			all.add([]any{"member", g.ID, t}, "", t.ID, remove, i18n.Text("Membership of %s in %s"), t.Address+p.nameOf(t.ID), g.Address)
		}
	}
	for _, a := range p.state.Aliases() { // an alias cannot be left without a target
		for _, target := range a.Targets {
			t := p.identify(target)
			all.add([]any{"target", a.ID, t}, "", t.ID, remedy{}, i18n.Text("Delivery of mail for %s to %s"), a.Address, t.Address+p.nameOf(t.ID))
		}
	}
}

// addMachines adds the join tokens and the device rules.
func (p *Reconciler) addMachines(all grants) {
	for _, t := range p.state.Tokens() {
		isSpent := len(t.UsedBy) > 0 && !t.Reusable
		if t.Revoked == 0 && !isSpent && p.h.Now().Before(t.Expires.Std()) {
			all.add([]any{"join token", t.ID}, "", mesh.ID{}, p.propose(&domain.RevokeToken{ID: t.ID}), i18n.Text("Join token %s"), t.ID)
		}
	}
	for _, d := range p.state.AllDevices() {
		all.add([]any{"device", d.ID}, "", mesh.ID{}, p.propose(&domain.DeleteDevice{ID: d.ID}), i18n.Text("Device rule for %s"), d.CIDR)
		all.add([]any{"device scope", d.ID}, digest(d.CIDR, d.Senders), mesh.ID{}, remedy{}, i18n.Text("Device rule for %s"), d.CIDR)
	}
}

// addAdministrators adds the access of administrators, which no report may withdraw.
func (p *Reconciler) addAdministrators(all grants) {
	for _, a := range p.state.Admins() {
		add := func(kind string, value any, label i18n.Text) {
			all.add([]any{kind, a.ID}, digest(value), mesh.ID{}, remedy{}, label, a.Name)
		}
		notBefore := credentials.Account{ID: a.ID, IsAdmin: true}.Factors(p.state).NotBefore // every removal of a factor raises it
		add("admin password", a.CredVersion, i18n.Text("Password of the administrator %s"))
		add("admin factors", notBefore, i18n.Text("Second factors and sessions of the administrator %s"))
		add("admin role", accounts.StoredRole(p.state, a), i18n.Text("Role of the administrator %s"))
	}
	for _, t := range credentials.Tokens(p.state) {
		all.add([]any{"API token", t.ID}, "", mesh.ID{}, remedy{}, i18n.Text("API token %s"), t.Name)
	}
}

// identify replaces an address with its owner, if it has one, so that a rename does not look like a revocation.
func (p *Reconciler) identify(t domain.Target) domain.Target {
	if owner, _ := p.state.AddressOwner(t.Address); !owner.IsZero() {
		return domain.Target{ID: owner}
	}
	return t
}

// nameOf returns the address of a user, a group or an alias, or "".
func (p *Reconciler) nameOf(id mesh.ID) string {
	if u, ok := p.state.UserOrDeleted(id); ok {
		return u.Address
	}
	if g, ok := p.state.Group(id); ok {
		return g.Address
	}
	if a, ok := p.state.Alias(id); ok {
		return a.Address
	}
	return ""
}
