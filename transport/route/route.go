// Package route splits a message into bundles. For each recipient it determines who gets a copy and
// the copy's next hop, or why the recipient is rejected.
//
// It is pure: it computes a Decision from the envelope, the mesh View and the Lookup, without I/O
// or a clock. intake calls Decide before accepting a message, smtpd uses Check at RCPT, and queue
// calls Next when a home node or gateway has changed.
package route

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"posthouse/mesh"
	"posthouse/transport"
)

// Kind classifies the address of a Resolution.
type Kind uint8

// The kinds of a Resolution.
const (
	Unknown Kind = iota // a local domain, but no such address
	Outside             // an external domain
	Found               // a local address, which resolves to Targets
)

// Resolution is the result of looking up an address, with aliases and groups expanded (each visited once, to a depth of
// 10 and at most 10,000 members).
type Resolution struct {
	Kind    Kind
	Targets []Target // for Found; empty for a group without members
	// Expanded is set if the address is a group, even with one member. NOTIFY and ORCPT then follow RFC 3461 section
	// 5.2.7.
	Expanded bool
	// Owner, if set, is the address, without brackets, that gets failure reports instead of the envelope sender.
	Owner string
	// Closed rejects external senders (550 5.7.1).
	Closed bool
	// ReportsOnly rejects every sender except the null sender.
	ReportsOnly bool
	// Elsewhere is set if only other nodes can resolve the address.
	Elsewhere bool
	// Returning is set if a user with the address is about to be created again.
	Returning bool
	// TooMany is set if the expansion exceeded its limits. No member gets a copy.
	TooMany bool
}

// Target is one final recipient of a Resolution: Mailbox, Address and Detail.
type Target struct {
	transport.Recipient
	Home mesh.NodeID // home node of Mailbox
	Full bool        // the home has announced that the mailbox is over quota
}

// Lookup resolves addresses and mailboxes from this node's copy of the domain state.
type Lookup interface {
	Resolve(a mesh.Address) Resolution
	// Home returns a mailbox's current home. ok is false if there is no such mailbox.
	Home(m mesh.MailboxID) (home mesh.NodeID, version uint64, ok bool)
}

// State holds the inputs of a routing decision.
type State struct {
	View   *mesh.View
	Lookup Lookup
	// Age is the time since the last contact with the master, when the domain state was known to be current.
	Age time.Duration
	// OutboundOf returns the mode of a signed-in user's own office, which need not be this one. If it is nil or returns
	// "", this node's mode applies.
	OutboundOf func(login string) mesh.Outbound
}

// CurrentFor is the maximum Age at which an unknown recipient is rejected permanently on port 25.
const CurrentFor = 60 * time.Second

// Notice is a report that is due at acceptance, because the address was expanded or is a list (RFC 3461 section 5.2.7).
type Notice struct {
	Rcpt transport.Recipient
	// List is set if the address has an owner. It is then a mailing list (RFC 3461 section 5.2.7.3), and the action is
	// "delivered" instead of "expanded".
	List bool
}

// Decision is the routing of a message.
type Decision struct {
	Bundles []transport.Bundle
	Faults  []*transport.Fault // one per given recipient; nil if it is accepted
	Notices []Notice
}

// Check returns the fault that rejects a recipient, or nil.
func (s State) Check(env *transport.Envelope, r transport.Recipient) *transport.Fault {
	_, f := s.resolve(env, r.Path())
	return f
}

// Decide splits a message by destination. Each mailbox and external address gets one copy, with the parameters of its
// first occurrence. Recipients with a fault get none. Bundles are ordered by the first occurrence of their
// destinations.
func (s State) Decide(env *transport.Envelope, rcpts []transport.Recipient) Decision {
	d := Decision{Faults: make([]*transport.Fault, len(rcpts))}
	seen := map[string]bool{}
	at := map[transport.Destination]int{}
	for i, r := range rcpts {
		res, f := s.resolve(env, r.Path())
		if f != nil {
			d.Faults[i] = f
			continue
		}
		if res.Kind == Outside {
			res.Targets = []Target{{Recipient: transport.Recipient{Address: r.Address}}}
		}
		notify, orcpt := r.Notify, r.ORcpt
		if res.Owner != "" {
			// RFC 3461 section 5.2.7.3: a list sends under its own name, with
			// none of the sender's parameters.
			notify, orcpt = 0, ""
		} else if res.Expanded {
			// RFC 3461 section 5.2.7.2: success ends with "expanded".
			if notify &^= transport.NotifySuccess; notify == 0 && r.Notify != 0 {
				notify = transport.NotifyNever
			}
		}
		if res.Expanded && r.Notify&transport.NotifySuccess != 0 {
			d.Notices = append(d.Notices, Notice{Rcpt: r, List: res.Owner != ""})
		}
		for _, t := range res.Targets {
			rc := t.Recipient
			rc.Notify, rc.ORcpt, rc.Bounces = notify, orcpt, res.Owner
			key := rc.Key()
			if t.Mailbox.IsZero() {
				a, err := mesh.ParseAddress(t.Address)
				if err != nil {
					continue // the directory rejects such members; one must never block the others
				}
				key = a.Local + "@" + a.DomainKey() // an external local part may be case-sensitive
			}
			if seen[key] {
				continue
			}
			seen[key] = true
			var dest transport.Destination
			if t.Mailbox.IsZero() {
				dest = s.outside(t.Address)
			} else {
				dest = s.home(t.Home)
			}
			n, ok := at[dest]
			if !ok {
				n = len(d.Bundles)
				at[dest] = n
				d.Bundles = append(d.Bundles, transport.Bundle{Dest: dest})
			}
			d.Bundles[n].Rcpts = append(d.Bundles[n].Rcpts, rc)
		}
	}
	return d
}

// Next returns the current destination of a waiting recipient, or false if its mailbox is no longer known.
func (s State) Next(r *transport.Recipient) (transport.Destination, bool) {
	if r.Mailbox.IsZero() {
		return s.outside(r.Address), true
	}
	home, _, ok := s.Lookup.Home(r.Mailbox)
	if !ok || home == 0 {
		return transport.Destination{}, false
	}
	return s.home(home), true
}

// ToDomain returns the destination of an external address at a gateway.
func ToDomain(address string) transport.Destination {
	d := transport.Destination{Scope: transport.ScopeOutside}
	if a, err := mesh.ParseAddress(address); err == nil {
		d.Domain = a.DomainKey()
	}
	return d
}

func (s State) home(n mesh.NodeID) transport.Destination {
	if n == s.View.Self {
		return transport.Destination{Scope: transport.ScopeLocal}
	}
	return transport.Destination{Scope: transport.ScopeNode, Node: n}
}

// outside returns the destination of an external address. The master sends for all nodes, so a gateway sends its own
// mail only if no other node is a serving master or if it is set to send directly. A starting node waits, because the
// master may have accepted the message before the restart. If only one of this node and the master can reach the
// Internet, that one sends.
func (s State) outside(address string) transport.Destination {
	self, _ := s.View.Member(s.View.Self)
	master, _ := s.View.Member(s.View.Master)
	led := master.ID != self.ID && master.Gateway && master.State == mesh.Serving && (!master.Offline || self.Offline)
	if self.Gateway && !s.View.Starting && (!led || self.Outbound == mesh.OutboundDirect) && (!self.Offline || Sender(s.View) == 0) {
		return ToDomain(address)
	}
	return transport.Destination{Scope: transport.ScopeGateway}
}

// Sender returns another serving gateway that can reach the Internet, preferring the master, or 0 if there is none.
func Sender(v *mesh.View) (id mesh.NodeID) {
	for _, m := range v.Members {
		if m.ID != v.Self && m.Gateway && m.State == mesh.Serving && !m.Offline && (id == 0 || m.ID == v.Master) {
			id = m.ID
		}
	}
	return id
}

// Gateways returns the other gateways to offer external mail to, best first: the master, other serving gateways, those
// without Internet access, then those not known to be serving. Each group is ordered by rank (lower is better; nil
// ranks all equally), then by name. The result is empty while this node is starting.
func Gateways(v *mesh.View, rank func(mesh.NodeID) int) []mesh.NodeID {
	if v.Starting {
		return nil
	}
	class := func(m mesh.Member) int {
		switch {
		case m.State != mesh.Serving:
			return 3
		case m.Offline:
			return 2
		case m.ID == v.Master:
			return 0
		}
		return 1
	}
	var ms []mesh.Member
	for _, m := range v.Members {
		if m.Gateway && m.ID != v.Self && m.State != mesh.Left {
			ms = append(ms, m)
		}
	}
	slices.SortStableFunc(ms, func(a, b mesh.Member) int {
		if c := class(a) - class(b); c != 0 || rank == nil {
			return c
		}
		return rank(a.ID) - rank(b.ID)
	})
	ids := make([]mesh.NodeID, len(ms))
	for i, m := range ms {
		ids[i] = m.ID
	}
	return ids
}

// outbound returns the mode that decides whether a message may have external recipients.
func (s State) outbound(env *transport.Envelope) mesh.Outbound {
	self, _ := s.View.Member(s.View.Self)
	if env.Login == "" || s.OutboundOf == nil {
		return self.Outbound
	}
	return cmp.Or(s.OutboundOf(env.Login), self.Outbound)
}

// isInternal reports whether a message comes from within the company.
func isInternal(o transport.Origin) bool { return o != transport.OriginOutside && o != 0 }

func (s State) resolve(env *transport.Envelope, a mesh.Address) (Resolution, *transport.Fault) {
	res := s.Lookup.Resolve(a)
	switch {
	case res.Kind == Outside:
		if !isInternal(env.Origin) {
			return res, transport.Faultf(550, "5.7.1", "Relaying denied: sign in to send to other domains")
		}
		if env.Origin != transport.OriginLocal && s.outbound(env) == mesh.OutboundNone {
			return res, transport.Faultf(550, "5.7.1", "This office does not send mail to other domains")
		}
	case res.Elsewhere:
		return res, transport.Faultf(451, "4.3.0", "This address is handled by another of our mail servers, try that server")
	case res.Returning:
		return res, transport.Faultf(450, "4.1.1", "User not yet known to this server, try again later")
	// A local address without targets, such as an empty group, is rejected as unknown, because its mail would vanish.
	case res.Kind == Unknown, res.Kind == Found && len(res.Targets) == 0 && !res.TooMany:
		return res, s.unknown(env)
	case res.Closed && !isInternal(env.Origin):
		return res, transport.Faultf(550, "5.7.1", "This group accepts mail only from internal senders")
	case res.ReportsOnly && env.From != "":
		return res, transport.Faultf(550, "5.7.1", "This address accepts only delivery reports")
	case res.TooMany:
		return res, transport.Faultf(550, "5.4.6",
			"This address expands to too many recipients or loops back to itself: its administrator must fix it")
	// Reports are exempt: they concern accepted mail, so they wait in the queue as it does.
	case env.Origin != transport.OriginLocal && !res.Expanded && len(res.Targets) == 1 && res.Targets[0].Full:
		return res, transport.Faultf(452, "4.2.2", "Mailbox full, try again later")
	}
	return res, nil
}

// unknown returns the fault for an unknown user. If the local domain state may be older than the user, external senders
// get a temporary fault.
func (s State) unknown(env *transport.Envelope) *transport.Fault {
	switch {
	case s.Age <= CurrentFor:
		return transport.Faultf(550, "5.1.1", "No such user here")
	case isInternal(env.Origin):
		return transport.Faultf(550, "5.1.1", "No such user in this office's user list, which is %s old", age(s.Age))
	}
	return transport.Faultf(450, "4.1.1", "User not yet known to this server, try again later")
}

func age(d time.Duration) string {
	switch {
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}
