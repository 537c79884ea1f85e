package domain

import (
	"errors"
	"fmt"
	"slices"

	"posthouse/mesh"
)

// Secrets are stored in the state as boxes that only some nodes can open; see DESIGN.md. The node that creates a secret
// seals it. The master attaches the resealed secrets to each command that changes a home or the candidates (Prepare),
// and Apply only stores the boxes.

// Keyring seals and opens secrets with a node's key. Package mesh/identity implements it. Its methods are safe for
// concurrent use.
type Keyring interface {
	Self() mesh.NodeID
	// Open opens a box that is sealed to this node, and OpenWith one that is sealed to the public half of private.
	// about must equal the value passed to Seal.
	Open(about string, box []byte) ([]byte, error)
	OpenWith(private []byte, about string, box []byte) ([]byte, error)
	Seal(to mesh.SealKey, about string, secret []byte) ([]byte, error)
	// NewSealPair generates a key pair for several nodes to share.
	NewSealPair() (private []byte, public mesh.SealKey, err error)
}

// ErrSealed means that this node holds no key to a secret.
var ErrSealed = errors.New("this node cannot open the secret")

// Sealed is a secret that is sealed twice: to a user's home and to the candidates' key. The node that creates a secret
// can seal it without being able to open it.
type Sealed struct {
	Home       []byte      `cbor:"1,keyasint,omitempty"` // sealed to the node To
	To         mesh.NodeID `cbor:"2,keyasint,omitempty"`
	Candidates []byte      `cbor:"3,keyasint,omitempty"` // sealed to the candidates' key
	Key        uint64      `cbor:"4,keyasint,omitempty"` // that key's number
}

// CandidateKey is a key pair that all candidates share. The last one in the state is current; older ones remain as long
// as a secret is sealed to them.
type CandidateKey struct {
	Number uint64       `cbor:"1,keyasint"` // starts at 1 and increases
	Public mesh.SealKey `cbor:"2,keyasint"`
	// Wraps holds the private half sealed to each candidate, sorted by node. An older key has none once it has Next.
	Wraps []Wrap `cbor:"3,keyasint,omitempty"`
	// Next is the private half sealed to the later key NextKey, whose holders can thus open what is sealed to this one.
	Next    []byte `cbor:"4,keyasint,omitempty"`
	NextKey uint64 `cbor:"5,keyasint,omitempty"`
}

// Wrap is a private key sealed to a node.
type Wrap struct {
	Node mesh.NodeID `cbor:"1,keyasint"`
	Box  []byte      `cbor:"2,keyasint"`
}

// Authority is the CA that signs the certificates for mail clients. Its key is sealed to the candidates, so any of them
// can sign.
type Authority struct {
	Certificate []byte `cbor:"1,keyasint"` // PEM; what clients trust
	Secret      Sealed `cbor:"2,keyasint"` // certificate and private key, PEM
}

const (
	maxAuthority = 16 << 10
	maxBox       = 256 // a wrapped key; 80 bytes today
	// resealAtOnce limits the users in one Reseal, so that the command stays well below MaxCommand. The rest follow in
	// further commands.
	resealAtOnce = 2000

	aboutAuthority = "authority"
)

func aboutVerifier(user mesh.ID) string    { return "verifier " + user.String() }
func aboutCandidates(number uint64) string { return fmt.Sprintf("candidates %d", number) }

// check validates a sealed secret of at most max bytes. both selects whether the home's copy must be present.
func (v *Sealed) check(what string, max int, both bool) Result {
	if len(v.Candidates) == 0 || v.Key == 0 || len(v.Candidates) > max || len(v.Home) > max ||
		(len(v.Home) == 0) != (v.To == 0) || both != (v.To != 0) {
		return no(Invalid, "%s is not sealed as it has to be", what)
	}
	return Result{}
}

func (k *CandidateKey) check() Result {
	if k.Number == 0 || k.Public.IsZero() || len(k.Wraps) > MaxNodes || len(k.Next) > 0 || k.NextKey != 0 {
		return no(Invalid, "the candidates' key is incomplete")
	}
	return checkWraps(k.Wraps)
}

func checkWraps(ws []Wrap) Result {
	for i, w := range ws {
		if w.Node == 0 || len(w.Box) == 0 || len(w.Box) > maxBox || i > 0 && ws[i-1].Node >= w.Node {
			return no(Invalid, "the candidates' key is wrapped wrongly")
		}
	}
	return Result{}
}

// checkRecipients checks that a new secret is sealed to the given home and the current candidates' key.
func (s *state) checkRecipients(v *Sealed, home mesh.NodeID) Result {
	if v.Key != s.candidateKey().Number || v.To != home {
		return no(Resealed, "the nodes that may open the password have changed meanwhile; try again")
	}
	return Result{}
}

// candidateKey returns the current key.
func (s *state) candidateKey() *CandidateKey { return s.candidateKeys[len(s.candidateKeys)-1] }

func (s *state) numbered(number uint64) *CandidateKey {
	for _, k := range s.candidateKeys {
		if k.Number == number {
			return k
		}
	}
	return nil
}

// Candidate reports whether the node may become master, and so holds secrets.
func (n *Node) Candidate() bool { return n.Member() && n.Voter }

// candidates returns the candidates, sorted by ID.
func (s *state) candidates() (out []*Node) {
	for _, n := range s.nodes {
		if n.Candidate() {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b *Node) int { return compareNode(a.ID, b.ID) })
	return out
}

// checkOtherCandidate rejects a change that would leave no candidate. without is the node that would stop being one.
func (s *state) checkOtherCandidate(without mesh.NodeID) Result {
	for _, n := range s.nodes {
		if n.Candidate() && n.ID != without {
			return Result{}
		}
	}
	return no(InUse, "no other node may lead the mesh: give another one the right first")
}

// Reseal changes how secrets are sealed, never the secrets themselves. It is usually part of the command that changed a
// home or the candidates (Command.Seal). As a separate command, it comes from a node that found a secret sealed to the
// wrong nodes.
type Reseal struct {
	// Key is the number of the candidates' key that the Reseal was computed for. It has no effect if another key is
	// current.
	Key uint64 `cbor:"1,keyasint"`
	// New replaces that key. All other boxes are then sealed to New.
	New *CandidateKey `cbor:"2,keyasint,omitempty"`
	// Wraps let further candidates open the current key.
	Wraps []Wrap `cbor:"3,keyasint,omitempty"`
	// Links seal older keys to the current one.
	Links     []Link       `cbor:"4,keyasint,omitempty"`
	Users     []ResealUser `cbor:"5,keyasint,omitempty"`
	Authority []byte       `cbor:"6,keyasint,omitempty"`
	// Admins holds the administrators' verifiers; Home and To are empty.
	Admins  []ResealUser   `cbor:"7,keyasint,omitempty"`
	Secrets []ResealSecret `cbor:"8,keyasint,omitempty"`
}

// Link is the private half of an older candidates' key, sealed to the current one.
type Link struct {
	Number uint64 `cbor:"1,keyasint"`
	Box    []byte `cbor:"2,keyasint"`
}

// ResealUser holds the new boxes of a user's or administrator's verifier.
type ResealUser struct {
	User       mesh.ID     `cbor:"1,keyasint"`
	Version    uint64      `cbor:"2,keyasint"` // the CredVersion that it was computed for
	Candidates []byte      `cbor:"3,keyasint,omitempty"`
	Home       []byte      `cbor:"4,keyasint,omitempty"`
	To         mesh.NodeID `cbor:"5,keyasint,omitempty"`
}

func (*Reseal) kind() Kind { return KindReseal }

func (b *Reseal) check() Result {
	if b.Key == 0 || len(b.Wraps) > MaxNodes || len(b.Users) > resealAtOnce || len(b.Authority) > maxAuthority {
		return no(Invalid, "nothing says what is to be sealed anew")
	}
	r := checkWraps(b.Wraps)
	if b.New != nil {
		r = first(r, b.New.check())
		if b.New.Number != b.Key+1 || len(b.Wraps) > 0 {
			r = first(r, no(Invalid, "a new key of the candidates follows the one before it"))
		}
	}
	for _, l := range b.Links {
		if l.Number == 0 || len(l.Box) == 0 || len(l.Box) > maxBox {
			r = first(r, no(Invalid, "an older key is linked wrongly"))
		}
	}
	if len(b.Admins) > MaxAdmins {
		r = first(r, no(Invalid, "more than %d administrators", MaxAdmins))
	}
	if len(b.Secrets) > MaxSecrets || slices.ContainsFunc(b.Secrets, func(x ResealSecret) bool { return len(x.Candidates) > maxSecret }) {
		r = first(r, no(Invalid, "a secret of the settings is sealed wrongly"))
	}
	for _, u := range slices.Concat(b.Users, b.Admins) {
		if len(u.Candidates) > maxVerifier || len(u.Home) > maxVerifier || (len(u.Home) == 0) != (u.To == 0) {
			r = first(r, no(Invalid, "a password is sealed wrongly"))
		}
	}
	return r
}

func (b *Reseal) apply(s *state, _ *Command) (Result, string) {
	if b.Key != s.candidateKey().Number {
		return no(Resealed, "the candidates' key was changed meanwhile"), ""
	}
	s.reseal(b)
	return Result{}, fmt.Sprintf("sealed secrets anew: %s%s", plural(len(b.Users), "password"),
		yesNo(b.New != nil, ", under a new key of the candidates", ""))
}

// reseal stores the boxes. Outdated ones are skipped, and PlanReseal finds those secrets again.
func (s *state) reseal(b *Reseal) {
	if len(s.candidateKeys) == 0 || b.Key != s.candidateKey().Number {
		return
	}
	s.changed |= Secrets
	keys := slices.Clone(s.candidateKeys)
	if b.New != nil {
		n := *b.New
		keys = append(keys, &n)
	} else if len(b.Wraps) > 0 {
		k := *s.candidateKey()
		k.Wraps = slices.Clone(k.Wraps)
		for _, w := range b.Wraps {
			if n := s.nodes[w.Node]; n != nil && n.Candidate() && !k.wrapped(w.Node) {
				k.Wraps = append(k.Wraps, w)
			}
		}
		slices.SortFunc(k.Wraps, func(a, b Wrap) int { return compareNode(a.Node, b.Node) })
		keys[len(keys)-1] = &k
	}
	now := keys[len(keys)-1].Number
	for _, l := range b.Links {
		for i, old := range keys {
			if old.Number == l.Number && old.Number < now && len(old.Next) == 0 {
				keys[i] = &CandidateKey{Number: old.Number, Public: old.Public, Next: l.Box, NextKey: now}
			}
		}
	}
	s.candidateKeys = keys
	for _, x := range b.Users {
		old := s.users[x.User]
		if old == nil || old.Verifier == nil || old.CredVersion != x.Version {
			continue
		}
		u, v := *old, *old.Verifier
		if len(x.Candidates) > 0 {
			v.Candidates, v.Key = x.Candidates, now
		}
		if len(x.Home) > 0 && x.To == old.Home {
			v.Home, v.To = x.Home, x.To
		}
		u.Verifier = &v
		s.putUser(&u)
		s.changed |= Users
	}
	for _, x := range b.Admins {
		if old := s.admins[x.User]; old != nil && old.CredVersion == x.Version && len(x.Candidates) > 0 {
			a := *old
			a.Verifier.Candidates, a.Verifier.Key = x.Candidates, now
			s.admins[a.ID] = &a
			s.changed |= Admins
		}
	}
	s.resealSecrets(b.Secrets, now)
	if len(b.Authority) > 0 && s.authority != nil {
		a := *s.authority
		a.Secret.Candidates, a.Secret.Key = b.Authority, now
		s.authority = &a
	}
	s.dropKeys()
}

func (k *CandidateKey) wrapped(id mesh.NodeID) bool {
	return slices.ContainsFunc(k.Wraps, func(w Wrap) bool { return w.Node == id })
}

// dropKeys removes the oldest keys to which nothing is sealed.
func (s *state) dropKeys() {
	if len(s.candidateKeys) == 1 {
		return
	}
	lowest := s.candidateKey().Number
	if s.authority != nil {
		lowest = min(lowest, s.authority.Secret.Key)
	}
	for _, u := range s.users {
		if u.Verifier != nil {
			lowest = min(lowest, u.Verifier.Key)
		}
	}
	for _, a := range s.admins {
		lowest = min(lowest, a.Verifier.Key)
	}
	for _, v := range s.settings.Secrets {
		lowest = min(lowest, v.Box.Key)
	}
	s.candidateKeys = slices.DeleteFunc(s.candidateKeys, func(k *CandidateKey) bool { return k.Number < lowest })
}

func compareNode(a, b mesh.NodeID) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}
