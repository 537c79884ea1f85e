// Package merge brings the users of a standalone server into another company.
//
// The joining server describes its users in a Manifest (Build) and offers it through the join
// protocol (Client). An administrator of the target company approves the list, and the server commits
// to it. After the server has joined under a new key, it sends the manifest to a master candidate
// (Complete), which creates the domains, users, groups and aliases (Target). The package does not
// make the backup or switch the joining node's key.
package merge

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	manifestVersion = 1
	// maxItems limits each list in a manifest.
	maxItems = domain.MaxMembers
	// maxDomains keeps a merge's record within the size of a setting.
	maxDomains = 30
	// maxManifestBytes leaves room for the other fields of a message.
	maxManifestBytes = join.MaxMergeBytes - 4<<10
)

// Manifest lists the domains, users, groups and related settings that a standalone server brings
// when it joins another company. The accepting company treats it as untrusted input.
type Manifest struct {
	// Version is the format version, currently 1.
	Version int `cbor:"1,keyasint"`
	// Domains lists the server's mail domains, with the main domain first.
	Domains []Domain `cbor:"2,keyasint"`
	// Users lists the server's users, including rooms, shared mailboxes, mailing lists and deleted users.
	Users []User `cbor:"3,keyasint"`
	// Groups lists the server's groups and their members.
	Groups []Group `cbor:"4,keyasint,omitempty"`
	// Aliases lists the server's address aliases and their targets.
	Aliases []domain.Alias `cbor:"5,keyasint,omitempty"`
	// Devices lists the printers, scanners and other devices that may send mail without signing in.
	Devices []domain.Device `cbor:"6,keyasint,omitempty"`
	// ClientName is the server host name that the users have entered in their mail clients.
	ClientName string `cbor:"7,keyasint,omitempty"`
	// DKIMName is the selector prefix of the server's current DKIM signing keys, such as "ph1", or ""
	// if there are no keys.
	DKIMName string `cbor:"8,keyasint,omitempty"`
	// DKIMKeys holds the private DKIM keys named by DKIMName. They are encrypted in the same way as
	// User.Verifier.
	DKIMKeys []byte `cbor:"9,keyasint,omitempty"`
	// Omitted describes what the server has and the manifest leaves out.
	Omitted Omitted `cbor:"10,keyasint"`
	// Values lists the domains' settings that are declared with setting.Carry. Omitted names them too, so that a company
	// whose version does not know one reports it as left out.
	Values []Value `cbor:"11,keyasint,omitempty"`

	// declared has the merge rules of this office's version.
	declared setting.Catalog
}

// Value is a setting of a domain.
type Value struct {
	// Domain is the domain's ID on the joining server.
	Domain mesh.ID `cbor:"1,keyasint"`
	// Name is the declared name, without the ID.
	Name string `cbor:"2,keyasint"`
	// Text is the encoded value.
	Text string `cbor:"3,keyasint"`
}

// Domain is a mail domain that a joining server brings into another company.
type Domain struct {
	// ID is the domain's ID on the joining server.
	ID mesh.ID `cbor:"1,keyasint"`
	// Name is the primary domain name, such as "company.com".
	Name string `cbor:"2,keyasint"`
	// Aliases lists other domain names under which the same addresses receive mail.
	Aliases []string `cbor:"3,keyasint,omitempty"`
	// Postmaster is the ID of the user or group that receives mail for postmaster@ and abuse@.
	Postmaster mesh.ID `cbor:"4,keyasint"`
	// CatchAll is the address that receives mail for unknown addresses in the domain, or "" if there is none.
	CatchAll string `cbor:"5,keyasint,omitempty"`
	// UnknownTo is the mail server to which mail for unknown addresses in the domain is relayed, or
	// "" if there is none.
	UnknownTo string `cbor:"6,keyasint,omitempty"`
	// OutgoingLimit is the size limit for external mail from the domain, in bytes, or 0 if there is none.
	OutgoingLimit int64 `cbor:"7,keyasint,omitempty"`
}

// User is a user, room, shared mailbox or mailing list that a joining server brings into another company.
type User struct {
	// ID is the user's ID on the joining server.
	ID mesh.ID `cbor:"1,keyasint"`
	// Mailbox is the ID of the user's mailbox, which stays on the joining server.
	Mailbox mesh.MailboxID `cbor:"2,keyasint"`
	// Address is the user's primary email address.
	Address string `cbor:"3,keyasint"`
	// Aliases lists the user's other email addresses.
	Aliases []string `cbor:"4,keyasint,omitempty"`
	// Name is the user's display name.
	Name string `cbor:"5,keyasint,omitempty"`
	// Verifier is the user's password hash, encrypted for the joining server's new key. It is omitted
	// from offers. The Complete function decrypts it only to send it to the office that creates the
	// users.
	Verifier []byte `cbor:"6,keyasint,omitempty"`
	// SendAs lists additional addresses that the user may send from.
	SendAs []string `cbor:"7,keyasint,omitempty"`
	// IsDisabled is true if the user may not sign in.
	IsDisabled bool `cbor:"8,keyasint,omitempty"`
	// QuotaBytes is the user's mailbox quota or, if the user has none, the joining server's default quota.
	QuotaBytes int64 `cbor:"9,keyasint,omitempty"`
	// IsDeleted is true if the user was deleted but can still be restored.
	IsDeleted bool `cbor:"10,keyasint,omitempty"`
	// Attributes holds the per-user settings that are carried over, such as a phone number or a
	// room's capacity, under their keys in domain.User.Attributes.
	Attributes map[string]string `cbor:"11,keyasint,omitempty"`
	// HadSecondFactor is true if the user had set up two-factor authentication. Second factors are
	// lost in a merge, because they depend on the former company's keys.
	HadSecondFactor bool `cbor:"12,keyasint,omitempty"`
}

// Group is a group that a joining server brings into another company.
type Group struct {
	// Group holds the group's addresses, name and members, as stored on the joining server.
	Group domain.Group `cbor:"1,keyasint"`
	// IsDynamic is true if the group automatically includes all users of the joining server.
	IsDynamic bool `cbor:"2,keyasint,omitempty"`
}

// Omitted describes what is not carried over to the other company. It holds names, never values.
type Omitted struct {
	// Directory is the number of users who sign in through an LDAP directory, which is not carried
	// over. They need a new password or a link to the other company's directory.
	Directory int `cbor:"2,keyasint,omitempty"`
	// SetupLinks is the number of users who have not used their password setup link yet. They need
	// a new link.
	SetupLinks int `cbor:"3,keyasint,omitempty"`
	// Admins names the administrators.
	Admins []string `cbor:"4,keyasint,omitempty"`
	// Settings names the company's settings and secrets.
	Settings []string `cbor:"5,keyasint,omitempty"`
	// Records names deleted users, aliases and devices.
	Records []string `cbor:"6,keyasint,omitempty"`
	// Attributes lists the user attributes, sorted by name.
	Attributes []OmittedAttribute `cbor:"7,keyasint,omitempty"`
}

// OmittedAttribute is a user attribute that is not carried over.
type OmittedAttribute struct {
	// Name is the attribute's key, without any ID at its end.
	Name string `cbor:"1,keyasint"`
	// Count is the number of users who have the attribute.
	Count int `cbor:"2,keyasint"`
	// Users holds the addresses of the first of those users.
	Users []string `cbor:"3,keyasint"`
}

func (d Domain) names() []string   { return append([]string{d.Name}, d.Aliases...) }
func (u User) addresses() []string { return append([]string{u.Address}, u.Aliases...) }

func (g Group) addresses() []string { return append([]string{g.Group.Address}, g.Group.Aliases...) }

var decoder = func() cbor.DecMode {
	mode, err := cbor.DecOptions{MaxNestedLevels: 10, MaxArrayElements: maxItems, MaxMapPairs: domain.FinalLimits().Attributes}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return mode
}()

func encode(v any) []byte {
	mode, _ := cbor.CoreDetEncOptions().EncMode() // the options are constants
	b, _ := mode.Marshal(v)                       // this package's types always encode
	return b
}

// Encode returns the manifest as CBOR, the form in which it is stored and sent.
func (m *Manifest) Encode() []byte { return encode(m) }

// Decode parses the result of Encode, and validates it by the merge rules in declared.
func Decode(b []byte, declared setting.Catalog) (*Manifest, error) {
	if len(b) > maxManifestBytes {
		return nil, fmt.Errorf("the list of users is larger than %d MB", join.MaxMergeBytes>>20)
	}
	m := &Manifest{declared: declared}
	if err := decoder.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("read the list of users: %w", err)
	}
	if err := m.validate(); err != nil {
		return nil, fmt.Errorf("the list of users is invalid: %w", err)
	}
	return m, nil
}

// Digest returns a hash of the data that an administrator approves: the domains, all IDs and
// addresses, and where mail for them goes. Passwords, names, quotas and attributes may change
// without a new approval.
func (m *Manifest) Digest() string {
	list := Manifest{Domains: m.Domains, Aliases: m.Aliases, Devices: m.Devices, ClientName: m.ClientName}
	for _, u := range m.Users {
		list.Users = append(list.Users, User{ID: u.ID, Mailbox: u.Mailbox, Address: u.Address, Aliases: u.Aliases, IsDeleted: u.IsDeleted})
	}
	for _, g := range m.Groups {
		g.Group.Name = ""
		list.Groups = append(list.Groups, g)
	}
	sum := sha256.Sum256(encode(list))
	return hex.EncodeToString(sum[:16])
}

// withSecrets returns a copy in which convert has replaced each secret.
func (m *Manifest) withSecrets(convert func(about string, secret []byte) ([]byte, error)) (_ *Manifest, err error) {
	out := *m
	out.Users = slices.Clone(m.Users)
	for i, u := range out.Users {
		if len(u.Verifier) == 0 {
			continue
		}
		if out.Users[i].Verifier, err = convert("merge verifier "+u.ID.String(), u.Verifier); err != nil {
			return nil, fmt.Errorf("password of %s: %w", u.Address, err)
		}
	}
	if len(m.DKIMKeys) > 0 {
		if out.DKIMKeys, err = convert("merge dkim", m.DKIMKeys); err != nil {
			return nil, fmt.Errorf("DKIM keys: %w", err)
		}
	}
	return &out, nil
}

// split returns the parts of an address before and after the last "@".
func split(address string) (local, host string) {
	at := strings.LastIndexByte(address, '@')
	return address[:max(at, 0)], address[at+1:]
}

// domainOf returns the manifest's domain that an address is in.
func (m *Manifest) domainOf(address string) (Domain, bool) {
	_, host := split(address)
	key := mesh.DomainKey(host)
	for _, d := range m.Domains {
		if slices.ContainsFunc(d.names(), func(name string) bool { return mesh.DomainKey(name) == key }) {
			return d, true
		}
	}
	return Domain{}, false
}

// addressKey returns the key under which all forms of an address in the manifest's domains compare
// equal, or "" for any other text.
func (m *Manifest) addressKey(address string) string {
	d, ok := m.domainOf(address)
	local, _ := split(address)
	a, err := mesh.ParseAddress(local + "@" + d.Name)
	if !ok || err != nil {
		return ""
	}
	return a.Key()
}

// owner is a user, group or alias with its addresses, the primary one first.
type owner struct {
	id        mesh.ID
	addresses []string
	isDeleted bool
}

func (m *Manifest) owners() (all []owner) {
	for _, u := range m.Users {
		all = append(all, owner{u.ID, u.addresses(), u.IsDeleted})
	}
	for _, g := range m.Groups {
		all = append(all, owner{id: g.Group.ID, addresses: g.addresses()})
	}
	for _, a := range m.Aliases {
		all = append(all, owner{id: a.ID, addresses: []string{a.Address}})
	}
	return all
}
