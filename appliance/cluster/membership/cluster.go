// Package membership makes a node a member of its company's mesh. It founds or joins the mesh, connects to the other
// nodes, takes part in the election, proposes changes to the domain state, and admits and removes other nodes. It also
// recovers a node that runs on an older copy of its disk.
//
// The protocols are implemented by the packages link, gossip, election and join. Features reach this package through
// part.Host. See appliance/cluster/DESIGN.md.
package membership

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
	"posthouse/transport/link/tunnel"
)

// Cluster is this node's membership in the mesh. The node calls, in this order: New, Connect, Record.Open,
// ChooseIdentity, LoadKey, OpenLink, NewPublisher, Start and ResumeJoin. From then on it is safe for concurrent use.
type Cluster struct {
	part.Host
	Record *record.File
	Key    *identity.Key  // set by LoadKey
	Link   *link.Endpoint // set by OpenLink
	// Tunnels carries the link where UDP fails. The web server passes it the incoming WebSockets.
	Tunnels *tunnel.Mux

	Peers     *Peers
	Elections *Elections
	Members   *Members
	Recovery  *Recovery
	CatchUp   *CatchUp

	d       Deps
	state   *domain.Machine
	version string
	changes changeGate
	renewal renewal
}

// New returns a Cluster for a node that runs the given software version. h.Log must not name a feature, because the
// Cluster logs under several names.
func New(h part.Host, rec *record.File, version string) *Cluster {
	cl := &Cluster{Host: h, Record: rec, state: h.Company.State(), version: version, Tunnels: tunnel.NewMux(h.Env.Dial)}
	cl.Peers = &Peers{cl: cl}
	cl.Peers.View.Store(&mesh.View{})
	cl.Elections = &Elections{cl: cl, admitted: make(chan struct{}), restored: make(chan struct{})}
	cl.Elections.becomeMember = sync.OnceFunc(func() { close(cl.Elections.admitted) })
	cl.Members = &Members{cl: cl}
	cl.Recovery = newRecovery(cl)
	cl.CatchUp = &CatchUp{cl: cl, done: make(chan struct{}), confirming: make(chan struct{}, 1)}
	return cl
}

// Connect supplies the features that membership calls. It is separate from New because they are built on the Cluster.
func (cl *Cluster) Connect(d Deps) { cl.d = d }

func (cl *Cluster) id() mesh.NodeID { return cl.Record.NodeID }

// actor is the name of this office in the audit log, for changes that no administrator has requested.
func (cl *Cluster) actor() string { return "posthouse on " + cl.Config.Name }

func (cl *Cluster) logger(name string) *slog.Logger { return cl.Log.With("part", name) }

// Deps holds what membership needs from other features. All fields are required. The methods of the interfaces are
// documented where they are implemented.
type Deps struct {
	Accounts     *accounts.Accounts
	Merges       *merge.Target
	Certificates interface {
		Found(domain string, networks []netip.Prefix) (certificate, secret []byte, err error)
		Renew(ctx context.Context, ask func(ctx context.Context, csr []byte) ([]byte, error)) error
	}
	Confirmations interface {
		ChangeNode(context.Context, apitypes.NodeChange) (apitypes.Confirmation, error)
		RevokeNode(ctx context.Context, name string) (apitypes.Confirmation, error)
		RemoveNode(ctx context.Context, name string) (apitypes.Confirmation, error)
		Promote(context.Context, apitypes.PromoteRequest) (apitypes.Confirmation, error)
	}
	Failover interface {
		CheckRehome(ctx context.Context, users []*domain.User, old *domain.Node, to mesh.NodeID) (replicated int, err error)
		PrepareReplacement(ctx context.Context, old *domain.Node, by mesh.NodeID) error
		OfficeRevoked(context.Context, mesh.NodeID)
	}
	Moves interface {
		CollectDeleted(context.Context, *domain.Node) error
		AdoptDeleted(context.Context)
		DeletedBlocker(remover mesh.NodeID) string
		HandOverAsTwin(ctx context.Context, open func() (io.ReadWriteCloser, error)) error
		ServeTwin(ctx context.Context, office mesh.NodeID, twin io.ReadWriteCloser) error
	}
	Restores interface {
		CheckPromotion() error
		IsRestoredOffice() bool
		MarkReadmitted() error
		NoteRevert(copiedAfter time.Time) error
	}
	Reachability interface {
		BestJoinAddress(others []*domain.Node) string
		KeepsMX(*domain.Node) bool
		SetKeepsMX(ctx context.Context, office *domain.Node, keeps bool) error
	}
	Reconciler interface {
		SaveChanges(lineage mesh.ID, lastSharedIndex uint64) error
		Dismiss() error
	}
	Sending interface {
		Gateway(*domain.Node) bool
		Outbound(mesh.NodeID) mesh.Outbound
		SetOutbound(context.Context, *domain.Node, mesh.Outbound) error
	}

	// FirstSettings validates the settings of a new company and returns them as domain.Settings.Values.
	FirstSettings func(apitypes.InitRequest) (map[string]string, error)
	// CheckJoin applies the sign-in policy to a join request. admin is "" unless an administrator has signed in.
	CheckJoin func(key mesh.KeyHash, name string, level uint32, admin string, from netip.Addr) (needsApproval bool, refusal *apitypes.Error)
	// CheckCandidate returns an error if an office with the given domain.Level would not enforce the sign-in policy.
	CheckCandidate func(name string, level uint32) error
	// CheckClientName returns an error if the office's certificate cannot include the host name.
	CheckClientName func(ctx context.Context, name string, office *domain.Node) error
	// Inherit runs the Inherit hooks of all parts.
	Inherit func(*part.Succession) error
	// RecordAdminFailure counts an administrator's failed sign-in and returns how long to delay the response.
	RecordAdminFailure func(from netip.Addr, name string, now time.Time) time.Duration
	// LocalAddress returns the IP address at which other machines reach a listener.
	LocalAddress func(listen string) (netip.Addr, error)
	// IsInternetDown reports whether this office cannot reach other mail servers.
	IsInternetDown func() bool
	// Disk knows whether this office's disk hangs.
	Disk DiskMonitor
	// HoldOutbound puts the queued external mail on hold.
	HoldOutbound func(context.Context) error
	// ProtectBackup keeps this node from replacing a backup that is newer than its rolled-back disk.
	ProtectBackup func() error
	// SkipLostNumbers makes the mailboxes' counters continue beyond any that lost log records can have assigned.
	SkipLostNumbers func(context.Context) error
	// DescribeChange rewords the text of a command, which the given office made, for administrators.
	DescribeChange func(text, office string) string
	// RevokedCondition is the alert of an office that was removed from the mesh.
	RevokedCondition alerts.Condition

	// Calls maps the methods of Ask that other features serve to their handlers.
	Calls map[string]CallHandler
	// OnPropose is called with the ID of each command before this office submits it.
	OnPropose func(context.Context, mesh.ID)
	// OnChange, OnPeerUp and RemovalBlocker call the hooks of those names in every part.Part.
	OnChange       func(domain.Change)
	OnPeerUp       func(mesh.NodeID)
	RemovalBlocker func(context.Context, mesh.NodeID) (string, error)
	// OnIndirectRoute is called when a node becomes reachable through a third one.
	OnIndirectRoute func(mesh.NodeID)
	// IsArriving reports whether this node is joining with the users of its former company.
	IsArriving func() bool
	// Restart replaces the node with a new one that has the intent, which may be empty, as Members.Resumed.
	Restart func(join.Intent)
}
