// Package routing answers the mail engines' questions about addresses, senders and mailboxes from this office's
// copy of the domain state, and takes routed messages into the queue. It is where the types of mesh/domain meet
// those of transport/route, transport/smtpd and transport/intake. It does not deliver mail.
package routing

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/route"
	"posthouse/transport/smtpd"
)

// Deps holds what a Router needs from other features.
type Deps struct {
	// StateAge returns the time since the master last confirmed this office's copy of the domain state.
	StateAge func() time.Duration
	// IsUnreadable reports whether this version cannot read the domain state.
	IsUnreadable func() bool
	// IsRevoked reports whether this office was removed from the company.
	IsRevoked func() bool
	// CheckDisk returns the reply to all mail while this office's disk hangs, and otherwise nil.
	CheckDisk func() error
	// CheckMaintenance returns the reply to mail from the Internet while this office is in maintenance, or nil.
	CheckMaintenance func() error
	// IsPendingAddress and IsPendingMailbox report whether an unknown recipient may soon exist, because its office is
	// joining or returning to the company.
	IsPendingAddress func(mesh.Address) bool
	IsPendingMailbox func(mesh.MailboxID) bool
	// IsMailboxFull reports whether a mailbox's home has announced that it is over its quota.
	IsMailboxFull func(home mesh.NodeID, m mesh.MailboxID) bool
	// Outbound returns how an office sends mail to the Internet.
	Outbound func(mesh.NodeID) mesh.Outbound
	// Verify asks the server at host and port whether it accepts mail for address; see callout.Callout.Verify.
	Verify func(ctx context.Context, client netip.Addr, host string, port uint16, sender, address string) error
	// ApplyRules applies the company's rules to a message. A permanent *transport.Fault rejects it. It may be nil.
	ApplyRules func(*Message) error
	// Stamp records in a submitted message what this office knows about its author. It may be nil.
	Stamp func(*transport.Envelope)
	// OnQueued is called for each message that the queue has accepted, with the recipients as named and as routed. It may be nil.
	OnQueued func(env *transport.Envelope, s *mime.Structure, named []transport.Recipient, routed []transport.Bundle)
	// OnReject is called for each recipient that is refused in an SMTP session.
	OnReject func(s *smtpd.Session, from, to string, why *transport.Fault)
}

// Router decides where mail goes. It is safe for concurrent use.
type Router struct {
	h     part.Host
	d     Deps
	state *domain.Machine
}

// New returns a Router.
func New(h part.Host, d Deps) *Router { return &Router{h: h, d: d, state: h.Company.State()} }

// Resolve implements route.Lookup: it looks up where mail for an address is delivered.
func (r *Router) Resolve(a mesh.Address) route.Resolution {
	found := r.state.Resolve(a)
	if found.Kind == domain.Outside && r.isOfficePostmaster(a) {
		found = r.state.Resolve(mesh.Address{Local: "postmaster"})
	}
	if found.Kind == domain.Unknown {
		converting := accounts.ConvertingAddressKey.Get(r.state)
		if r.d.IsPendingAddress(a) || converting != "" && r.state.AddressKey(a.String()) == r.state.AddressKey(converting) {
			return route.Resolution{Returning: true}
		}
		if out, ok := r.resolveUnknown(a); ok {
			return out
		}
	}
	return r.convert(found)
}

// isOfficePostmaster reports whether a is the postmaster at an office's host name, with any tag. That address works before the
// company's MX record leads here.
func (r *Router) isOfficePostmaster(a mesh.Address) bool {
	base, _, _ := strings.Cut(a.Local, "+")
	return strings.EqualFold(base, "postmaster") && IsOfficeHost(r.state, a.Domain)
}

func (r *Router) convert(found domain.Resolution) route.Resolution {
	out := route.Resolution{Expanded: found.Expanded, Owner: found.Owner, Closed: found.MembersOnly}
	switch found.Kind {
	case domain.Outside:
		out.Kind = route.Outside
	case domain.TooMany:
		out.Kind, out.TooMany = route.Found, true
	case domain.Inside:
		out.Kind = route.Found
		for _, x := range found.Recipients {
			out.Targets = append(out.Targets, route.Target{Home: x.Home, Full: !x.Mailbox.IsZero() && r.d.IsMailboxFull(x.Home, x.Mailbox),
				Recipient: transport.Recipient{Mailbox: x.Mailbox, Address: x.Address, Detail: found.Detail}})
		}
	}
	return out
}

// Home implements route.Lookup; see the function DeliveryHome.
func (r *Router) Home(m mesh.MailboxID) (mesh.NodeID, uint64, bool) { return DeliveryHome(r.state, m) }

// DeliveryHome returns the office that accepts mail for a mailbox, and the version of that assignment. A deleted user's
// mailbox has none, so its mail is returned to the sender, even if an office with an older configuration routed it.
func DeliveryHome(state *domain.Machine, m mesh.MailboxID) (home mesh.NodeID, version uint64, ok bool) {
	if u, ok := state.UserByMailbox(m); ok && u.Deleted == 0 {
		return u.Home, u.HomeVersion, true
	}
	return 0, 0, false
}

// Routing returns the current input of routing decisions.
func (r *Router) Routing() route.State {
	return route.State{View: r.h.Offices.View(), Lookup: r, Age: r.d.StateAge(), OutboundOf: r.outboundOf}
}

func (r *Router) outboundOf(login string) mesh.Outbound {
	if u, ok := r.state.Login(login); ok {
		return r.d.Outbound(r.state.OfficeOf(u))
	}
	return ""
}

// ResolveReport routes a delivery report to an address, for the queue.
func (r *Router) ResolveReport(env *transport.Envelope, address string) []transport.Bundle {
	if _, err := mesh.ParseAddress(address); err != nil {
		return nil
	}
	return r.Routing().Decide(env, []transport.Recipient{{Address: address, Notify: transport.NotifyNever}}).Bundles
}

// CountExternal returns how many addresses outside the company would receive a message. Addresses at the company's old
// server do not count.
func (r *Router) CountExternal(env *transport.Envelope, rcpts []transport.Recipient) (count int) {
	for _, b := range r.Routing().Decide(env, rcpts).Bundles {
		for _, to := range b.Rcpts {
			if r.isExternal(to) {
				count++
			}
		}
	}
	return count
}

// isExternal reports whether a routed recipient is outside the company. Those at the old server are not.
func (r *Router) isExternal(to transport.Recipient) bool {
	a, err := mesh.ParseAddress(to.Address)
	return to.Mailbox.IsZero() && err == nil && r.state.Resolve(a).Kind == domain.Outside
}

// Next returns the current destination of a queued recipient. isGone means that the recipient no longer exists.
func (r *Router) Next(to *transport.Recipient) (dest transport.Destination, isGone bool) {
	dest, isKnown := r.Routing().Next(to)
	return dest, !isKnown && r.d.StateAge() < route.CurrentFor && !r.d.IsPendingMailbox(to.Mailbox)
}

// IsCompanyHost reports whether a host name is that of an office, or is in one of the company's domains.
func IsCompanyHost(state *domain.Machine, name string) bool { return CompanyHosts(state)(name) }

// CompanyHosts returns IsCompanyHost for the current state, for callers that test many names.
func CompanyHosts(state *domain.Machine) func(name string) bool {
	offices := state.Members()
	var suffixes []string
	for _, d := range state.LocalDomains() {
		for _, name := range d.Names() {
			suffixes = append(suffixes, "."+mesh.DomainKey(name))
		}
	}

	return func(name string) bool {
		name = mesh.DomainKey(name)
		isOffice := slices.ContainsFunc(offices, func(x *domain.Node) bool { return strings.EqualFold(x.Host, name) })
		return isOffice || slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix("."+name, suffix) })
	}
}

// IsOfficeHost reports whether a host name is that of an office.
func IsOfficeHost(state *domain.Machine, name string) bool {
	return slices.ContainsFunc(state.Members(), func(x *domain.Node) bool { return strings.EqualFold(x.Host, name) })
}
