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
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// Members founds or joins a mesh, and admits, changes and removes the other nodes.
type Members struct {
	// Handover saves the backups that a departing office stores. It must be set before Part is called.
	Handover Handover
	// ConfirmWithoutBackups is the confirmation of api.RemoveNodeWithoutBackups. It must be set before Part is called.
	ConfirmWithoutBackups func(ctx context.Context, name string) (apitypes.Confirmation, error)

	cl          *Cluster
	Resumed     join.Intent                 // the join that was in progress before an in-process restart
	fetched     atomic.Pointer[[]join.Peer] // see fetchedMembers
	lastRefusal atomic.Pointer[refusal]
	unchosen    atomic.Pointer[unchosen]    // nil unless another machine was chosen for this office
	answer      atomic.Pointer[join.Answer] // see JoinAnswer
	codes       join.CodeCache
	hosts       hostFollower

	mu        sync.Mutex  // guards what follows
	progress  []string    // the steps of the current join
	intent    join.Intent // of the latest join, until it succeeds or is canceled
	joinStop  context.CancelFunc
	joinEnded chan struct{}      // closed when the join loop has returned
	listener  *link.JoinListener // the latest one, which may be closed
}

// Part returns the operations, services and alerts of membership.
func (ms *Members) Part() part.Part {
	cl := ms.cl
	return part.Part{
		Name: "mesh",
		Ops: []api.Route{
			api.Init.Handle(ms.Init), api.Join.Handle(api.NoResult(ms.Join)), api.ProbeJoinAddress.Handle(ms.ProbeJoinAddress),
			api.SuggestJoin.Handle(ms.SuggestJoin), api.OfficesBehind.Handle(cl.officesBehind),
			api.Tokens.Handle(ms.Tokens), api.CreateToken.Handle(ms.CreateToken), api.RevokeToken.Handle(api.NoResult(ms.RevokeToken)),
			api.PendingNodes.Handle(ms.PendingNodes), api.ApproveJoin.Handle(api.NoResult(ms.Approve)),
			api.RejectJoin.Handle(api.NoResult(ms.Reject)),
			api.ChangeNode.HandleWithConfirmation(cl.d.Confirmations.ChangeNode, api.NoResult(ms.ChangeNode)),
			api.RevokeNode.HandleWithConfirmation(cl.d.Confirmations.RevokeNode, api.NoResult(ms.RevokeNode)),
			api.RemoveNode.HandleWithConfirmation(cl.d.Confirmations.RemoveNode, api.NoResult(ms.RemoveNode)),
			api.RemoveNodeWithoutBackups.HandleWithConfirmation(ms.ConfirmWithoutBackups, api.NoResult(ms.removeWithoutBackups)),
			api.TransferMaster.Handle(api.NoResult(cl.Elections.Transfer)), api.Promote.HandleWithConfirmation(cl.d.Confirmations.Promote,
				cl.Elections.Promote),
			api.Follow.Handle(api.NoResult(cl.Elections.Follow)),
			api.DiscardedChanges.Handle(cl.Elections.DiscardedChanges),
			api.DismissDiscardedChanges.HandleWithConfirmation(cl.Elections.confirmClearing, api.NoResult(cl.Elections.ClearDiscardedChanges)),
		},
		Services: cl.Services(),
		Run:      []func(context.Context) error{ms.acceptJoins, cl.Elections.compareStates, cl.Recovery.watchUnconfirmed},
		Conditions: func(now time.Time, add func(alerts.Condition)) {
			ms.joinRequestConditions(now, add)
			ms.twinConditions(now, add)
			ms.hostConditions(add)
			cl.Peers.versionConditions(now, add)
		},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Nodes != 0 {
				ms.hosts.wake.Notify()
			}
		},
		Tasks: []task.Task{{Name: "host name adoption", Wake: &ms.hosts.wake, Step: ms.hosts.step}},
	}
}

// configuredAddresses returns this node's addresses according to its configuration file. A join request contains only
// these; if there are none, the admitting node records the request's source address.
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

// advertisedAddresses returns the addresses that the domain state should hold for this node, given those that it has.
// They are the host name, which stays valid if the office's address changes, and the addresses at which other nodes
// have seen it. The advertise setting replaces both.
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

// isName reports whether the host in a host:port address is a name that must be resolved.
func isName(at string) bool {
	_, err := netip.ParseAddrPort(at)
	return err != nil
}

// dialAddresses returns a node's advertised addresses, plus its host name if they include no name. A record that was stored
// before 1.1 has none.
func dialAddresses(x *domain.Node) []string {
	if x.Host == "" || slices.ContainsFunc(x.Addresses, isName) {
		return x.Addresses
	}
	return append(slices.Clip(x.Addresses), net.JoinHostPort(x.Host, join.DefaultPort))
}

// JoinAddress returns the address at which other nodes join at this one. It omits the default port.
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
