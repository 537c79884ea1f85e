package membership

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/mesh/domain"
)

// Members is how nodes come into the mesh and leave it, this one among them.
type Members struct {
	cl          *Cluster
	Resumed     join.Intent                 // what the Node before was asked
	fetched     atomic.Pointer[[]join.Peer] // see toldMembers
	lastRefusal atomic.Pointer[refusal]     // the last one

	mu        sync.Mutex // guards what follows
	progress  []string   // of a join
	joinStop  context.CancelFunc
	joinEnded chan struct{} // closed when the loop that joinStop ends has ended
}

// Part is who belongs to the mesh, and who leads it.
func (ms *Members) Part() part.Part {
	cl := ms.cl
	return part.Part{
		Name: "mesh",
		Ops: []api.Route{
			api.Init.Handle(ms.Init), api.Join.Handle(api.NoResult(ms.Join)), api.ProbeJoinAddress.Handle(ms.ProbeJoinAddress),
			api.Tokens.Handle(ms.Tokens), api.CreateToken.Handle(ms.CreateToken), api.RevokeToken.Handle(api.NoResult(ms.RevokeToken)),
			api.PendingNodes.Handle(ms.PendingNodes), api.ApproveJoin.Handle(api.NoResult(ms.Approve)),
			api.RejectJoin.Handle(api.NoResult(ms.Reject)),
			api.ChangeNode.HandleWithConfirmation(cl.d.Confirmations.ChangeNode, api.NoResult(ms.ChangeNode)),
			api.RevokeNode.HandleWithConfirmation(cl.d.Confirmations.RevokeNode, api.NoResult(ms.RevokeNode)),
			api.RemoveNode.HandleWithConfirmation(cl.d.Confirmations.RemoveNode, api.NoResult(ms.RemoveNode)),
			api.TransferMaster.Handle(api.NoResult(cl.Elections.Transfer)), api.Promote.HandleWithConfirmation(cl.d.Confirmations.Promote,
				cl.Elections.Promote),
			api.Follow.Handle(api.NoResult(cl.Elections.Follow)),
			api.DiscardedChanges.Handle(cl.Elections.DiscardedChanges),
			api.DismissDiscardedChanges.Handle(api.NoResult(cl.Elections.ClearDiscardedChanges)),
		},
		Services:   cl.Services(),
		Run:        []func(context.Context) error{ms.acceptJoins},
		Conditions: ms.joinRequestConditions,
	}
}

// configuredAddresses are where other nodes reach this one, as far as its configuration says. A node
// that joins tells no more: then the door notes where it saw the node come from.
func (ms *Members) configuredAddresses() []string {
	cl := ms.cl
	if len(cl.Config.Advertise) > 0 {
		return cl.Config.Advertise
	}
	if a, err := netip.ParseAddrPort(cl.Config.Listen.Mesh); err == nil && !a.Addr().IsUnspecified() {
		return []string{a.String()}
	}
	return nil
}

// advertisedAddresses are what the domain state is to have of this node, given what it has: the
// host name, which still leads here when the office has another address, and beside it the
// addresses where others saw this node. What an administrator has configured replaces them.
func (ms *Members) advertisedAddresses(have []string) []string {
	cl := ms.cl
	if len(cl.Config.Advertise) > 0 {
		return cl.Config.Advertise
	}
	addrs := ms.configuredAddresses()
	if len(addrs) == 0 {
		addrs = slices.DeleteFunc(slices.Clone(have), isName)
	}
	_, service, _ := net.SplitHostPort(cl.Config.Listen.Mesh)
	if port, _ := strconv.Atoi(service); port > 0 && strings.Contains(cl.Config.Host, ".") {
		addrs = slices.Insert(addrs, 0, net.JoinHostPort(cl.Config.Host, strconv.Itoa(port)))
	}
	return addrs
}

// isName reports whether an address, host:port, has to be looked up.
func isName(at string) bool {
	_, err := netip.ParseAddrPort(at)
	return err != nil
}

// dialAddresses are the addresses where a node may be: those that it has told, and its host name if
// they have none. The first release told no name by itself.
func dialAddresses(x *domain.Node) []string {
	if x.Host == "" || slices.ContainsFunc(x.Addresses, isName) {
		return x.Addresses
	}
	return append(slices.Clip(x.Addresses), net.JoinHostPort(x.Host, join.DefaultPort))
}

// JoinAddress is where other nodes join at this one: the host name, and the port
// unless it is the usual one.
func (ms *Members) JoinAddress() string {
	cl := ms.cl
	at := cl.Config.Host
	if _, port, err := net.SplitHostPort(cl.Config.Listen.Mesh); err == nil {
		at = net.JoinHostPort(at, port)
	}
	if len(cl.Config.Advertise) > 0 {
		at = cl.Config.Advertise[0]
	}
	return strings.TrimSuffix(at, ":"+join.DefaultPort)
}
