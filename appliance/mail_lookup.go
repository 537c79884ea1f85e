package appliance

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/queue"
	"posthouse/transport/route"
	"posthouse/transport/smtpd"
)

// lookup answers what the engines ask about people and addresses, from this
// node's copy of the domain state. It is the only place where the types of
// mesh/domain and of the mail engines meet.
type lookup struct{ n *Node }

// Resolve looks up where mail for an address should be delivered. It implements route.Lookup.
func (d lookup) Resolve(a mesh.Address) route.Resolution {
	r := d.n.state.Resolve(a)
	if r.Kind == domain.Unknown {
		turning := d.n.state.Settings().Values[accounts.ConvertingAddressKey]
		if d.n.reconciler.IsPendingAddress(a) || merge.IsPendingDomain(d.n.state, a.Domain) ||
			turning != "" && d.n.state.AddressKey(a.String()) == d.n.state.AddressKey(turning) {
			return route.Resolution{Returning: true}
		}
		if out, ok := domains(d).unknown(a); ok {
			return out
		}
	}
	return d.resolution(r)
}

func (d lookup) resolution(r domain.Resolution) route.Resolution {
	out := route.Resolution{Expanded: r.Expanded, Owner: r.Owner, Closed: r.MembersOnly}
	switch r.Kind {
	case domain.Outside:
		out.Kind = route.Outside
	case domain.TooMany:
		out.Kind, out.TooMany = route.Found, true
	case domain.Inside:
		out.Kind = route.Found
		for _, x := range r.Recipients {
			out.Targets = append(out.Targets, route.Target{Recipient: transport.Recipient{Mailbox: x.Mailbox, Address: x.Address, Detail: r.Detail},
				Home: x.Home,
				Full: !x.Mailbox.IsZero() && d.n.space.MailboxFull(x.Home, x.Mailbox)})
		}
	}
	return out
}

// Home implements route.Lookup: it returns the office that hosts a mailbox and the version number
// of that assignment, or false if the mailbox's user is unknown or deleted.
func (d lookup) Home(m mesh.MailboxID) (mesh.NodeID, uint64, bool) { return d.n.deliveryHome(m) }

// deliveryHome returns the office that accepts mail for a mailbox. A deleted user's mailbox has none,
// so its mail is returned to the sender, even if an office with an older configuration routed it.
func (n *Node) deliveryHome(m mesh.MailboxID) (home mesh.NodeID, version uint64, ok bool) {
	if u, ok := n.state.UserByMailbox(m); ok && u.Deleted == 0 {
		return u.Home, u.HomeVersion, true
	}
	return 0, 0, false
}

// Routing is what a decision stands on now.
func (d lookup) Routing() route.State {
	return route.State{View: d.n.peers.View.Load(), Lookup: d, Age: d.n.elections.StateAge()}
}

// noMesh is the fault of every mail while the node belongs to no mesh.
var noMesh = transport.Faultf(451, "4.3.2", "This office does not belong to a company yet, try again later")

// errUnread is the answer about whom the company's data would name that this version
// cannot read: nobody shall be asked for another password, and no mail be refused for good.
var errUnread = transport.Faultf(451, "4.3.2", "This office cannot read the company's data at the moment, try again later")

func (d lookup) unfounded() error {
	if d.n.elections.DataError() != nil {
		return errUnread
	}
	return noMesh
}

// errRevoked is the fault of every mail at a node that was revoked: what it took
// might never leave.
var errRevoked = transport.Faultf(451, "4.3.2",
	"This office was removed from the company's mail system, try again later or use another office")

// recipients implements smtpd.Recipients.
type recipients struct{ lookup }

// Check implements smtpd.Recipients: it accepts or rejects the address in a RCPT TO command, and
// records rejections for message tracing.
func (d recipients) Check(ctx context.Context, s *smtpd.Session, r transport.Recipient) error {
	if !d.n.state.Founded() {
		return d.unfounded()
	}
	env := &transport.Envelope{Origin: s.Origin, From: fromOf(s)}
	if s.Login != nil {
		env.Login = s.Login.Address
	}
	server := netip.Addr{} // of somebody outside
	if s.Origin == transport.OriginOutside {
		server = s.Remote
	}
	var err error
	if f := d.Routing().Check(env, r); f != nil {
		err = f
	} else {
		err = d.n.domains.confirm(ctx, server, r.Path())
	}
	if err != nil {
		d.n.history.Add(tracking.RejectedRecipientStep(s.ID, env.From, r.Address, s.Remote.String(), transport.AsFault(err)))
	}
	return err
}

func fromOf(s *smtpd.Session) string {
	if s.From == (mesh.Address{}) {
		return ""
	}
	return s.From.String()
}

// senders implements smtpd.Senders. It decides who may use which sender address.
type senders struct{ lookup }

// Check implements smtpd.Senders: it accepts or rejects the address in a MAIL FROM command, and
// classifies the client as a signed-in user, an allowed device or an external server.
func (d senders) Check(_ context.Context, s *smtpd.Session, from mesh.Address, _ smtpd.MailParams) (transport.Origin, error) {
	if !d.n.state.Founded() {
		return 0, d.unfounded()
	}
	if d.n.peers.IsRevoked() {
		return 0, errRevoked
	}
	if s.Login != nil {
		if from != (mesh.Address{}) && !sharing.CanSendFrom(d.n.state, s.Login.User, from) {
			return 0, transport.Faultf(553, "5.7.1", "You are not allowed to send as <%s>", from)
		}
		return transport.OriginSubmission, nil
	}
	for _, r := range d.n.state.Devices(d.n.id) {
		p, err := netip.ParsePrefix(r.CIDR)
		if err != nil || !p.Contains(s.Remote) {
			continue
		}
		for _, a := range r.Senders {
			if d.n.state.AddressKey(a) == d.n.state.AddressKey(from.String()) {
				return transport.OriginDevice, nil
			}
		}
	}
	if maintenance.IsOn(d.n.state, d.n.id) {
		return 0, errMaintenance
	}
	return transport.OriginOutside, nil
}

// ErrHome is the answer while a home cannot be asked.
func (d lookup) ErrHome(home mesh.NodeID, cause error) error {
	name := "another office"
	if x, ok := d.n.state.Node(home); ok {
		name = x.Name
	}
	return &transport.Fault{Code: 454, Enhanced: "4.7.0", Text: "Your mailbox is hosted at " + name + ", which is currently unreachable",
		Cause: cause}
}

// MayWrite reports whether the user who logged in may write as a.
func (d lookup) MayWrite(user string, a mesh.Address) bool {
	u, ok := d.n.state.Login(user)
	return ok && sharing.CanSendFrom(d.n.state, u.ID, a)
}

// custody implements intake.Router on route and queue.
type custody struct {
	lookup
	queue *queue.Queue
	once  bool // queue.Message.Once
}

// Route implements intake.Router: it decides where to deliver a message for each recipient. If any
// recipient is no longer acceptable, it defers the whole message.
func (c custody) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	routes := c.queue.Routes()
	d := c.Routing().Decide(env, sharing.AddSentCopy(c.n.state, env, rcpts))
	for _, f := range d.Faults {
		// A recipient that was fine at RCPT is not any more. Nothing is taken. The
		// client is to try again: it is then told at RCPT, for that recipient alone.
		if f != nil && !f.Temporary() {
			f = &transport.Fault{Code: 451, Enhanced: "4.1.1", Text: "A recipient was just removed or changed, try again", Cause: f}
		}
		if f != nil {
			return nil, f
		}
	}
	return plan{c.queue, d, routes, c.once}, nil
}

// plan implements intake.Plan.
type plan struct {
	queue  *queue.Queue
	d      route.Decision
	routes uint64 // queue.Message.Routes
	once   bool   // queue.Message.Once
}

// Take implements intake.Plan: it accepts the message into the queue and returns its queue ID. If
// quarantine is not empty, the message is held until it is released from quarantine.
func (p plan) Take(ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure, quarantine string) (string, error) {
	m := &queue.Message{Envelope: *env, Body: draft, Structure: s, Routes: p.routes, Quarantine: quarantine, Once: p.once}
	for _, n := range p.d.Notices {
		m.Expanded = append(m.Expanded, queue.Expanded(n))
	}
	id, err := p.queue.Accept(ctx, m, p.d.Bundles)
	if err != nil {
		return "", err
	}
	return id.String(), nil
}

// ResolveReport routes a report to an address for the queue.
func (d lookup) ResolveReport(env *transport.Envelope, address string) []transport.Bundle {
	if _, err := mesh.ParseAddress(address); err != nil {
		return nil
	}
	return d.Routing().Decide(env, []transport.Recipient{{Address: address, Notify: transport.NotifyNever}}).Bundles
}

// outside returns how many addresses outside the company get a message. What goes to a
// server that people had before is not outside.
func (d lookup) outside(x route.Decision) (n int) {
	for _, l := range x.Bundles {
		for i := range l.Rcpts {
			if a, err := mesh.ParseAddress(l.Rcpts[i].Address); l.Rcpts[i].Mailbox.IsZero() && err == nil &&
				d.n.state.Resolve(a).Kind == domain.Outside {
				n++
			}
		}
	}
	return n
}

// Next says where a waiting recipient goes by the state and view of now.
func (d lookup) Next(r *transport.Recipient) (dest transport.Destination, gone bool) {
	dest, known := d.Routing().Next(r)
	return dest, !known && d.n.elections.StateAge() < route.CurrentFor && !d.n.reconciler.IsPendingMailbox(r.Mailbox)
}

// ourHost reports whether a name is an office's, or in a domain of ours.
func (n *Node) ourHost(name string) bool {
	name = strings.TrimSuffix(name, ".")
	if n.isOffice(name) {
		return true
	}
	for _, d := range n.state.LocalDomains() {
		if slices.ContainsFunc(d.Names(),
			func(ours string) bool { return strings.HasSuffix("."+strings.ToLower(name), "."+strings.ToLower(ours)) }) {
			return true
		}
	}
	return false
}

// isOffice reports whether a host is one of the company's offices.
func (n *Node) isOffice(host string) bool {
	return slices.ContainsFunc(n.state.Members(), func(x *domain.Node) bool { return strings.EqualFold(x.Host, host) })
}
