package domain

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"posthouse/mesh"
)

// CreateToken registers a join token. Its seed is never stored.
type CreateToken struct {
	ID       mesh.ID `cbor:"1,keyasint"`
	Public   []byte  `cbor:"2,keyasint"`           // Ed25519
	Lifetime int64   `cbor:"3,keyasint,omitempty"` // milliseconds from the command's time; 0 means 24 h
	Reusable bool    `cbor:"4,keyasint,omitempty"`
	Name     string  `cbor:"5,keyasint,omitempty"` // the only node name that may use it; "" for any
	Plain    bool    `cbor:"6,keyasint,omitempty"` // nodes that join with it become plain members
}

const (
	defaultTokenLife = 24 * 3600 * 1000
	maxTokenLife     = 366 * defaultTokenLife
	// A join request stays open for a week, and is kept for a month after that.
	pendingLife = 7 * defaultTokenLife
	decidedLife = 30 * defaultTokenLife
	// maxPendingPerAddress limits the open join requests from one network address.
	maxPendingPerAddress = 3
)

func (*CreateToken) kind() Kind { return KindCreateToken }

func (b *CreateToken) check() Result {
	if len(b.Public) != ed25519.PublicKeySize || b.Lifetime < 0 || b.Lifetime > maxTokenLife {
		return no(Invalid, "a join token needs a public key and lives a year at most")
	}
	if b.Name != "" {
		return first(checkID("the token", b.ID), checkNodeName(b.Name))
	}
	return checkID("the token", b.ID)
}

func (b *CreateToken) apply(s *state, c *Command) (Result, string) {
	if s.tokens[b.ID] != nil {
		return no(Conflict, "that token exists"), ""
	}
	if len(s.tokens) >= MaxTokens { // make room by dropping expired and revoked tokens
		for id, t := range s.tokens {
			if t.Expires < c.At || t.Revoked != 0 {
				delete(s.tokens, id)
			}
		}
		if len(s.tokens) >= MaxTokens {
			return no(Limit, "more than %d join tokens in force; revoke some", MaxTokens), ""
		}
	}
	life := b.Lifetime
	if life == 0 {
		life = defaultTokenLife
	}
	s.tokens[b.ID] = &Token{ID: b.ID, Public: b.Public, Created: c.At, By: c.Actor, Expires: c.At + Time(life), Reusable: b.Reusable,
		Name: b.Name, Plain: b.Plain}
	s.changed |= Tokens
	return Result{}, fmt.Sprintf("made a %s join token", yesNo(b.Reusable, "reusable", "single-use"))
}

// RevokeToken revokes a join token.
type RevokeToken struct {
	ID mesh.ID `cbor:"1,keyasint"`
}

func (*RevokeToken) kind() Kind    { return KindRevokeToken }
func (*RevokeToken) check() Result { return Result{} }

func (b *RevokeToken) apply(s *state, c *Command) (Result, string) {
	old := s.tokens[b.ID]
	if old == nil {
		return no(TokenUnknown, "no such join token"), ""
	}
	if old.Revoked == 0 {
		t := *old
		t.Revoked, t.RevokedB = max(c.At, 1), c.Actor
		s.tokens[t.ID] = &t
		s.changed |= Tokens
	}
	return Result{}, "revoked a join token"
}

// AskAdmission records a join request that awaits approval. Repeating it with the same key does not create a second
// one.
type AskAdmission struct {
	ID        mesh.ID      `cbor:"1,keyasint"`
	Key       mesh.KeyHash `cbor:"2,keyasint"`
	Name      string       `cbor:"3,keyasint"`
	Host      string       `cbor:"4,keyasint,omitempty"`
	Addresses []string     `cbor:"5,keyasint,omitempty"`
	Code      string       `cbor:"6,keyasint,omitempty"`
	Node      mesh.NodeID  `cbor:"7,keyasint,omitempty"` // the ID that the node has chosen and will keep
	Seal      mesh.SealKey `cbor:"8,keyasint"`
	Plain     bool         `cbor:"9,keyasint,omitempty"` // asks to join as a plain member
	// From is the network address that the join endpoint saw. At the limit for one address or for all, the oldest open
	// request is dropped, so that a flood of requests cannot lock other nodes out.
	From string `cbor:"10,keyasint,omitempty"`
	// Level is the node's feature level. Release 1.6 omits it unless the company is finalized.
	Level uint32 `cbor:"11,keyasint,omitempty"`
}

func (*AskAdmission) kind() Kind { return KindAskAdmission }

func (b *AskAdmission) check() Result {
	if b.Key.IsZero() || b.Seal.IsZero() {
		return no(Invalid, "an application needs a key, and one to seal to")
	}
	return first(checkID("the application", b.ID), checkNodeName(b.Name), checkHost("host name", b.Host), checkEndpoints(b.Addresses),
		checkText("code", b.Code, 40), checkText("address", b.From, 60))
}

func (b *AskAdmission) apply(s *state, c *Command) (Result, string) {
	var open, near []*Pending // near holds those from the same address
	for _, p := range s.pending {
		if p.StateAt(c.At) != PendingOpen {
			continue
		}
		if p.Key == b.Key {
			// The code changes if the node has reached another office, because it depends on that office's key.
			if p.Code != b.Code || p.Level != b.Level {
				q := *p
				q.Code = b.Code
				q.Level = b.Level
				s.pending[p.ID] = &q
				s.changed |= JoinRequests
			}
			return Result{}, fmt.Sprintf("%s asks to be admitted, again", b.Name)
		}
		open = append(open, p)
		if b.From != "" && p.From == b.From {
			near = append(near, p)
		}
	}
	for id, p := range s.pending {
		if c.At > p.Expires+decidedLife {
			delete(s.pending, id)
		}
	}
	if len(s.pending) >= 10*MaxPending {
		return no(Limit, "too many nodes have asked for approval of late"), ""
	}
	if s.pending[b.ID] != nil {
		return no(Conflict, "that application exists"), ""
	}
	oldest := func(a, b *Pending) int { return cmp.Or(cmp.Compare(a.Asked, b.Asked), compareID(a.ID, b.ID)) }
	if len(near) >= maxPendingPerAddress {
		delete(s.pending, slices.MinFunc(near, oldest).ID)
	} else if len(open) >= MaxPending {
		delete(s.pending, slices.MinFunc(open, oldest).ID)
	}
	s.pending[b.ID] = &Pending{ID: b.ID, Key: b.Key, Name: b.Name, Host: b.Host, Addresses: b.Addresses, Code: b.Code, Node: b.Node,
		Seal: b.Seal, Plain: b.Plain, From: b.From, Level: b.Level, Asked: c.At, Expires: c.At + pendingLife}
	s.changed |= JoinRequests
	return Result{}, fmt.Sprintf("%s asks to be admitted", b.Name)
}

// RefusePending rejects a join request. AdmitNode approves one.
type RefusePending struct {
	ID mesh.ID `cbor:"1,keyasint"`
}

func (*RefusePending) kind() Kind    { return KindRefusePending }
func (*RefusePending) check() Result { return Result{} }

func (b *RefusePending) apply(s *state, c *Command) (Result, string) {
	old := s.pending[b.ID]
	if old == nil {
		return no(NotFound, "no such application"), ""
	}
	if old.State == PendingApproved {
		return no(NotPending, "%s was approved before; revoke the node instead", old.Name), ""
	}
	p := *old
	p.State, p.Decided, p.By = PendingRefused, c.At, c.Actor
	s.pending[p.ID] = &p
	s.changed |= JoinRequests
	return Result{}, fmt.Sprintf("refused to admit %s", p.Name)
}

// ParseSmarthost parses a host name or IP address with an optional port. Port 0 means the default.
func ParseSmarthost(s string) (host string, port uint16, err error) {
	host = s
	// "host:port" or "[address]:port"; a bare IPv6 address has more colons.
	if h, p, ok := strings.Cut(s[strings.LastIndexByte(s, ']')+1:], ":"); ok && !strings.Contains(p, ":") {
		if inner, v6 := strings.CutPrefix(s, "["); v6 && h == "" {
			h, _, _ = strings.Cut(inner, "]")
		}
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n == 0 {
			return "", 0, fmt.Errorf("smarthost %q: %q is no port number", s, p)
		}
		host, port = h, uint16(n)
	}
	if _, err := netip.ParseAddr(host); err != nil && checkHost("smarthost", host).Code != OK || host == "" {
		return "", 0, fmt.Errorf("smarthost %q: %q is no host name", s, host)
	}
	return host, port, nil
}

// SetSettings changes the settings whose fields are not nil.
type SetSettings struct {
	MaxMessage *int64   `cbor:"1,keyasint,omitempty"`
	Smarthost  *string  `cbor:"2,keyasint,omitempty"`
	ClientName *string  `cbor:"3,keyasint,omitempty"`
	MeshName   *string  `cbor:"4,keyasint,omitempty"`
	Postmaster *mesh.ID `cbor:"5,keyasint,omitempty"`
	Quota      *int64   `cbor:"6,keyasint,omitempty"`
	TakeBack   *int64   `cbor:"7,keyasint,omitempty"`
	// Values and Secrets change only the keys that they contain; "" or nil removes a key. Use SealSecret to seal a
	// secret.
	Values  map[string]string  `cbor:"8,keyasint,omitempty"`
	Secrets map[string]*Sealed `cbor:"9,keyasint,omitempty"`
}

func (*SetSettings) kind() Kind { return KindSetSettings }

func (b *SetSettings) check() (r Result) {
	if b.MaxMessage != nil && (*b.MaxMessage < 64<<10 || *b.MaxMessage > 2<<30) {
		return no(Invalid, "the largest message is between 64 KiB and 2 GiB")
	}
	if b.Smarthost != nil && *b.Smarthost != "" {
		if _, _, err := ParseSmarthost(*b.Smarthost); err != nil {
			r = first(r, no(Invalid, "smarthost %.80q: want a host name such as relay.provider.net, or one with its port, relay.provider.net:587",
				*b.Smarthost))
		}
	}
	if b.ClientName != nil {
		r = first(r, checkHost("client name", *b.ClientName))
	}
	if b.MeshName != nil {
		r = first(r, checkText("mesh name", *b.MeshName, 200))
	}
	if b.Quota != nil && *b.Quota < 0 || b.TakeBack != nil && *b.TakeBack < 0 {
		r = first(r, no(Invalid, "a quota or time is not negative"))
	}
	r = first(r, checkValues("settings", b.Values))
	for _, k := range slices.Sorted(maps.Keys(b.Secrets)) {
		r = first(r, checkKey("secrets", k))
		if v := b.Secrets[k]; v != nil {
			r = first(r, v.check("the secret", maxSecret, false))
		}
	}
	return r
}

func (b *SetSettings) apply(s *state, c *Command) (Result, string) {
	v := s.settings
	if b.Postmaster != nil {
		if !s.isRecipient(*b.Postmaster) {
			return no(NotFound, "the postmaster has to be a user or a group"), ""
		}
	}
	set(&v.MaxMessage, b.MaxMessage)
	set(&v.Smarthost, b.Smarthost)
	set(&v.ClientName, b.ClientName)
	set(&v.MeshName, b.MeshName)
	set(&v.Postmaster, b.Postmaster)
	set(&v.Quota, b.Quota)
	set(&v.TakeBack, b.TakeBack)
	v.Values = merged(v.Values, b.Values)
	if r := s.limits().checkValues(len(v.Values)); r.Code != OK {
		return r, ""
	}
	var r Result
	if v.Secrets, r = s.mergedSecrets(b.Secrets); r.Code != OK {
		return r, ""
	}
	old := s.settings
	s.settings = v
	s.changed |= Values
	s.detailSettings(&old, b)
	names := changedFields([]field{
		{"largest message", v.MaxMessage != old.MaxMessage}, {"smarthost", v.Smarthost != old.Smarthost},
		{"client name", v.ClientName != old.ClientName},
		{"mesh name", v.MeshName != old.MeshName}, {"postmaster", v.Postmaster != old.Postmaster}, {"quota", v.Quota != old.Quota},
		{"take-back time", v.TakeBack != old.TakeBack},
	})
	for _, k := range changedKeys(old.Values, b.Values) {
		names = append(names, s.displayKey(k))
	}
	for _, k := range slices.Sorted(maps.Keys(b.Secrets)) {
		if _, had := old.Secrets[k]; had || b.Secrets[k] != nil {
			names = append(names, "the secret "+s.displayKey(k))
		}
	}
	if len(names) == 0 {
		return Result{}, ""
	}
	return Result{}, "changed " + listed(names) + " in the settings"
}

// PutDevice creates or replaces a device.
type PutDevice struct {
	Device Device `cbor:"1,keyasint"`
}

func (*PutDevice) kind() Kind { return KindPutDevice }

func (b *PutDevice) check() Result {
	p, err := netip.ParsePrefix(b.Device.CIDR)
	if err != nil || p.Bits() == 0 {
		return no(Invalid, "device rule: %.80q is not an address range such as 192.168.1.0/24", b.Device.CIDR)
	}
	return first(checkID("the rule", b.Device.ID), checkText("rule name", b.Device.Name, 200), checkAddresses("senders", b.Device.Senders))
}

func (b *PutDevice) apply(s *state, c *Command) (Result, string) {
	if n := s.nodes[b.Device.Node]; b.Device.Node != 0 && (n == nil || !n.Member()) {
		return no(NotFound, "node %s is not a member", b.Device.Node), ""
	}
	for _, a := range b.Device.Senders {
		if !s.local(a) {
			return no(Invalid, "%s is not in a domain of this mesh", a), ""
		}
	}
	if s.devices[b.Device.ID] == nil && len(s.devices) >= MaxDevices {
		return no(Limit, "more than %d device rules", MaxDevices), ""
	}
	r := b.Device
	if old := s.devices[r.ID]; old != nil {
		s.detailDevice(old, &r)
	}
	s.devices[r.ID] = &r
	s.changed |= Devices
	return Result{}, strings.TrimSpace("set device rule " + r.Name)
}

// DeleteDevice removes a device.
type DeleteDevice struct {
	ID mesh.ID `cbor:"1,keyasint"`
}

func (*DeleteDevice) kind() Kind    { return KindDeleteDevice }
func (*DeleteDevice) check() Result { return Result{} }

func (b *DeleteDevice) apply(s *state, c *Command) (Result, string) {
	r := s.devices[b.ID]
	if r == nil {
		return no(NotFound, "no such device rule"), ""
	}
	delete(s.devices, b.ID)
	s.changed |= Devices
	return Result{}, strings.TrimSpace("deleted device rule " + r.Name)
}
