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
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/passwords"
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
	cl.Members = &Members{cl: cl, hosts: hostFollower{cl: cl}}
	cl.Recovery = newRecovery(cl)
	cl.CatchUp = &CatchUp{cl: cl, done: make(chan struct{}), confirming: make(chan struct{}, 1)}
	return cl
}

// Connect supplies the features that membership calls. It is separate from New because they are built on the Cluster.
func (cl *Cluster) Connect(d Deps) { cl.d = d }

func (cl *Cluster) id() mesh.NodeID { return cl.Record.NodeID }

// actor is the name of this office in the audit log, for changes that no administrator has requested.
func (cl *Cluster) actor() string { return domain.SystemActor(cl.Config.Name) }

func (cl *Cluster) logger(name string) *slog.Logger { return cl.Log.With("part", name) }

// Deps holds what membership needs from other features. All fields are required. The methods of the interfaces are
// documented where they are implemented.
type Deps struct {
	Accounts *accounts.Accounts
	Merges   *merge.Target
	// AdminFailures delays the response to an administrator's wrong password.
	AdminFailures *passwords.FailureTracker
	Announcements Announcements
	Escrow        Escrow

	Certificates interface {
		Found(domain string, networks []netip.Prefix) (certificate, secret []byte, err error)
		Renew(ctx context.Context, ask func(ctx context.Context, csr []byte) ([]byte, error)) error
		CheckClientName(ctx context.Context, name string, office *domain.Node) error
		Sign(peer mesh.NodeID, csr []byte) ([]byte, error)
		AnswerChallenge(token string) ([]byte, error)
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
		IsRestoredAfterTheft() bool
		IsRestoredOffice() bool
		MarkReadmitted() error
		NoteRevert(copiedAfter time.Time) error
	}
	Reachability interface {
		BestJoinAddress(others []*domain.Node) string
		KeepsMX(*domain.Node) bool
		SetKeepsMX(ctx context.Context, office *domain.Node, keeps bool) error
		HandleProbe(ctx context.Context, peer mesh.NodeID, body []byte) ([]byte, error)
	}
	Reconciler interface {
		SaveBaseline() error
		NotePromotion(generation uint64) error
		PromotedGeneration() uint64
		CheckChange(domain.Body) error
		RevivedAccess() []string
		SaveChanges(lineage mesh.ID, lastSharedIndex uint64) error
		Dismiss(context.Context) error
		ReportedChanges() []apitypes.DiscardedChange
	}
	Sending interface {
		Gateway(*domain.Node) bool
		Outbound(mesh.NodeID) mesh.Outbound
		SetOutbound(context.Context, *domain.Node, mesh.Outbound) error
	}
	SignInPolicy interface {
		CheckJoin(admin string, from netip.Addr) (needsApproval bool, refusal *apitypes.Error)
	}
	Audit interface {
		NoteProposal(ctx context.Context, command mesh.ID)
	}
	Filter interface {
		HandleTraining(ctx context.Context, peer mesh.NodeID, body []byte) error
	}
	Backups interface {
		NoteRollback() error
		ClaimEpoch(ctx context.Context, least uint32) (uint32, error)
	}
	Disk       DiskMonitor
	Internet   interface{ IsDown() bool }
	Queue      interface{ HoldOutbound(context.Context) error }
	Repairs    interface{ SkipLostNumbers(context.Context) error }
	Switchover interface{ IsArriving() bool }
	// Parts calls the hooks of the same names in every part.Part.
	Parts interface {
		OnChange(domain.Change)
		OnPeerUp(mesh.NodeID)
		RemovalBlocker(context.Context, mesh.NodeID) (string, error)
		Inherit(*part.Succession) error
	}

	// FirstSettings validates the settings of a new company and returns them as domain.Settings.Values, with the secret half
	// of the backup key if it has created one.
	FirstSettings func(apitypes.InitRequest) (values map[string]string, backupKey string, err error)
	// Fingerprint returns the code for the key sheet; see restore.Fingerprint.
	Fingerprint func(*domain.Machine) string
	// OnIndirectRoute is called when a node becomes reachable through a third one.
	OnIndirectRoute func(mesh.NodeID)
	// Restart replaces the node with a new one that has the intent, which may be empty, as Members.Resumed.
	Restart func(join.Intent)
	// AnnounceRestart notifies the other offices that the coming restart is not an outage.
	AnnounceRestart func(context.Context)
}
