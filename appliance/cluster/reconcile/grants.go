package reconcile

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// grantsVersion must increase with every change to the keys or values in this file, because a missing grant counts as revoked.
const grantsVersion = 2

// A grant is a credential or a right in the domain state.
type grant struct {
	// holder is the user or group that has the access, or zero if blocking a user would not end it.
	holder mesh.ID
	// value holds digests, separated by spaces. A grant has changed only if all of them have.
	value string
	text  string // for administrators
	// isCredential means that it lets the holder sign in, and that an administrator can remove it while the holder is disabled.
	isCredential bool
}

// grants holds the grants of a state by the digests of their keys.
type grants map[string]grant

// add adds a grant. The label is the format of its text, with one placeholder for each name.
func (all grants) add(key []any, g grant, label i18n.Text, names ...any) {
	g.text = fmt.Sprintf(label, names...)
	all[digest(key...)] = g
}

// accountKey returns the key of the grant that securing a user's account revokes.
func accountKey(u *domain.User) []any { return []any{"account", u.ID} }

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
		addCredentials(all, u, isReviewed, p.h.Now())
		p.addOtherAccess(all, u)
		p.addShares(all, u)
	}
	p.addRecipients(all)
	p.addMachines(all)
	p.addAdministrators(all)
	return all
}

// addCredentials adds a user's grants that have isCredential set.
func addCredentials(all grants, u *domain.User, isReviewed bool, now time.Time) {
	add := func(key []any, value string, label i18n.Text, names ...any) {
		all.add(key, grant{holder: u.ID, value: value, isCredential: true}, label, append(names, u.Address)...)
	}
	if u.Verifier != nil { // disabling a user changes only the version, and sealing the password again only the box
		add([]any{"password", u.ID}, allOf(u.CredVersion, u.Verifier.Candidates), i18n.Text("Password of %s"))
	}
	order, _ := accounts.SecuringOf(u)
	if isReviewed {
		order.ID = "closed"
	}
	add(accountKey(u), allOf(u.CredVersion, order.ID), i18n.Text("An intruder's access to the account of %s"))

	f := credentials.FactorsOf(u)
	if f.Authenticator != nil {
		add([]any{"authenticator", u.ID}, digest(f.Authenticator.Nonce), i18n.Text("Authenticator app of %s"))
	}
	for _, key := range f.Passkeys {
		add([]any{"passkey", u.ID, key.ID}, "", i18n.Text("Passkey %s of %s"), key.Name)
	}
	if f.Identity != nil {
		add([]any{"identity", u.ID}, digest(*f.Identity), i18n.Text("Single sign-on link of %s"))
	}
	if f.Recovery != nil {
		add([]any{"recovery codes", u.ID, f.Recovery.Nonce}, "", i18n.Text("Recovery codes of %s"))
	}

	for _, app := range credentials.AppPasswordsOf(u) {
		add([]any{"app password", u.ID, app.ID}, "", i18n.Text("App password %s of %s"), app.Name)
	}
	enabled := *u // a block only suspends a welcome link
	enabled.Disabled = false
	if !accounts.SetupLinkExpiry(&enabled, now).IsZero() {
		add([]any{"setup link", u.ID, accounts.SetupLinkAttribute.Of(u)}, "", i18n.Text("Password setup link of %s"))
	}
}

// addOtherAccess adds the remaining ways into a user's own account.
func (p *Reconciler) addOtherAccess(all grants, u *domain.User) {
	held := grant{holder: u.ID}
	f := credentials.FactorsOf(u)
	if !f.IsEnrolled() {
		all.add([]any{"no factor", u.ID}, held, i18n.Text("Sign-in of %s without a second factor"), u.Address)
	}
	for id := range accounts.PushDevices.All(u) {
		all.add([]any{"push", u.ID, id}, held, i18n.Text("A notification device of %s"), u.Address)
	}
	if u.Disabled { // enabling a user revives no session
		return
	}

	all.add([]any{"sessions", u.ID}, grant{holder: u.ID, value: digest(u.CredVersion, f.NotBefore)}, i18n.Text("Sessions of %s"), u.Address)
	if p.d.IsAdministrator(u) { // other users are disabled again; see report.Withdrawn
		all.add([]any{"sign-in", u.ID}, held, i18n.Text("Sign-in of %s"), u.Address)
	}
}

// addShares adds a user's send-as addresses, and the access that others have to the mailbox.
func (p *Reconciler) addShares(all grants, u *domain.User) {
	for _, address := range u.SendAs {
		owner := p.identify(domain.Target{Address: address})
		all.add([]any{"send as", u.ID, owner}, grant{holder: u.ID}, i18n.Text("Permission of %s to send as %s"), u.Address, address)
	}
	for _, id := range sharing.AssistantsOf(u) {
		all.add([]any{"on behalf", u.ID, id}, grant{holder: id}, i18n.Text("Permission of %s to send on behalf of %s"), p.nameOf(id), u.Address)
	}

	// A member also counts as a reader, so that a reader who has become a member loses nothing.
	addAccess := func(part any, place string, members, readers []mesh.ID) {
		for _, id := range slices.Concat(members, readers) {
			all.add([]any{"read", u.ID, part, id}, grant{holder: id}, i18n.Text("Read access of %s to %s"), p.nameOf(id), place)
		}
		for _, id := range members {
			all.add([]any{"write", u.ID, part, id}, grant{holder: id}, i18n.Text("Write access of %s to %s"), p.nameOf(id), place)
		}
	}
	box, _ := sharing.MailboxOf(u)
	addAccess("mailbox", u.Address, box.Members, box.Readers)
	for _, f := range sharing.FoldersOf(u) { // the stored name is neither constant nor unique
		addAccess(mailstore.FolderNumber(f.UIDValidity), u.Address+"/"+f.Name, f.Members, f.Readers)
	}
	if box.EveryoneCanRead {
		all.add([]any{"public", u.ID}, grant{}, i18n.Text("Access of all users to %s"), u.Address)
	}
}

// addRecipients adds the members of groups and the targets of aliases.
func (p *Reconciler) addRecipients(all grants) {
	for _, g := range p.state.Groups() {
		for _, member := range g.Members {
			t := p.identify(member)
			all.add([]any{"member", g.ID, t}, grant{holder: t.ID}, i18n.Text("Membership of %s in %s"), t.Address+p.nameOf(t.ID), g.Address)
		}
	}
	for _, a := range p.state.Aliases() {
		for _, target := range a.Targets { // a block would not stop the delivery, so the target is no holder
			t := p.identify(target)
			all.add([]any{"target", a.ID, t}, grant{}, i18n.Text("Delivery of mail for %s to %s"), a.Address, t.Address+p.nameOf(t.ID))
		}
	}
}

// addMachines adds the join tokens and the device rules.
func (p *Reconciler) addMachines(all grants) {
	for _, t := range p.state.Tokens() {
		isSpent := len(t.UsedBy) > 0 && !t.Reusable
		if t.Revoked == 0 && !isSpent && p.h.Now().Before(t.Expires.Std()) {
			all.add([]any{"join token", t.ID}, grant{}, i18n.Text("Join token %s"), t.ID)
		}
	}
	for _, d := range p.state.AllDevices() {
		all.add([]any{"device", d.ID}, grant{value: digest(d.CIDR, d.Senders)}, i18n.Text("Device rule for %s"), d.CIDR)
	}
}

// addAdministrators adds the access of administrators.
func (p *Reconciler) addAdministrators(all grants) {
	for _, a := range p.state.Admins() {
		add := func(kind string, value any, label i18n.Text) {
			all.add([]any{kind, a.ID}, grant{value: digest(value)}, label, a.Name)
		}
		notBefore := credentials.Account{ID: a.ID, IsAdmin: true}.Factors(p.state).NotBefore // every removal of a factor raises it
		add("admin password", a.CredVersion, i18n.Text("Password of the administrator %s"))
		add("admin factors", notBefore, i18n.Text("Second factors and sessions of the administrator %s"))
		add("admin role", accounts.StoredRole(p.state, a), i18n.Text("Role of the administrator %s"))
	}
	for _, t := range credentials.Tokens(p.state) {
		all.add([]any{"API token", t.ID}, grant{}, i18n.Text("API token %s"), t.Name)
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
