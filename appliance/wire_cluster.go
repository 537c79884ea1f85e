package appliance

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"posthouse/appliance/admin/companysettings"
	"posthouse/appliance/admin/protect"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/merge/joiner"
	"posthouse/appliance/cluster/offices"
	"posthouse/appliance/cluster/publication"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/cluster/reconcile"
	"posthouse/appliance/cluster/updates"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/siterouter"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/restore"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/mailsources"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/login"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
)

// newCluster returns the node's membership. meshPart connects it to the features that are built later.
func newCluster(n *Node) *membership.Cluster {
	h := n.ungatedHost("mesh")
	h.Log = n.log
	cluster := membership.New(h, n.record, n.version)
	n.offices.Connect(n.host("api"), offices.Deps{Cluster: cluster, Self: func() mesh.NodeID { return n.record.NodeID },
		Transport: func(to mesh.NodeID, user string) http.RoundTripper { return n.webSignIn.Transport(to, user) }})
	cluster.Peers.SetPhase(mesh.Fresh)
	return cluster
}

func meshPart(n *Node, announcements membership.Announcements) Part {
	n.cluster.Connect(membership.Deps{
		Accounts: n.accounts, Merges: n.merges, Certificates: n.certs, Confirmations: n.confirmations, Failover: n.failover,
		Moves: n.mailboxes.Moves, Restores: n.mailboxes.Restores, Reachability: n.reachability, Reconciler: n.reconciler, Sending: n.sending,
		AdminFailures: &n.logins.AdminFailures, SignInPolicy: n.security.policy, Audit: n.audit, Filter: n.filter, Backups: n.backups,
		Disk: n.diskWatch, Internet: &n.sending.Line, Queue: n.queueAdmin, Repairs: n.mailboxes.Repairs, Switchover: n.switchover,
		Parts:         &n.parts, // a pointer, because the list is still being built
		Announcements: announcements,
		Escrow:        n.escrow,
		FirstSettings: firstSettings, Fingerprint: restore.Fingerprint,
		OnIndirectRoute: n.retryPeer, Restart: n.restartToJoin, AnnounceRestart: restartPlans(n).Announce,
	})
	return n.cluster.Members.Part()
}

// retryPeer implements membership.Deps.OnIndirectRoute: it sends what has been waiting for a node.
func (n *Node) retryPeer(id mesh.NodeID) {
	n.queue.PeerUp(id)
	n.relay.PeerUp(id)
	n.space.Notices.PeerUp(id)
}

// restartToJoin implements membership.Deps.Restart.
func (n *Node) restartToJoin(in join.Intent) {
	restart := &RestartError{intent: in}
	rec := n.record.Get()
	isFirstJoin := !rec.Member && (in.Target != "" || n.cfg.IsEncrypted())
	if rec.IsKeyTaken || !rec.Rejoining && (isFirstJoin || n.cluster.Members.HasNewNames()) { // the setup page may be following the join
		restart.access = n.setup.Access
	}
	n.life.Running.Fail(restart)
}

// chooseIdentity keeps a machine that was made from a VM template from using the template's keys.
func chooseIdentity(n *Node) error {
	isNew, err := n.cluster.ChooseIdentity()
	if err != nil || !isNew {
		return err
	}
	return n.certs.DiscardRSAKey()
}

// firstSettings implements membership.Deps.FirstSettings.
func firstSettings(r apitypes.InitRequest) (values map[string]string, backupKey string, err error) {
	values = map[string]string{}
	part.TimeZoneSetting.MustPut(values, r.TimeZone)
	part.LanguageSetting.MustPut(values, r.Language)
	login.AdminNetworksSetting.MustPut(values, r.AdminsFrom)
	siterouter.IsDistrusted.MustPut(values, true)
	mailsources.PutDefaults(values)

	_, err = apitypes.ParseAdminNetworks(r.AdminsFrom)
	if err := cmp.Or(err, companysettings.CheckTimeZone(r.TimeZone), companysettings.CheckLanguage(r.Language)); err != nil {
		return nil, "", err
	}
	filtering.PutDefaults(values, r)
	backupKey, err = protect.PutDefaults(values, r)
	return values, backupKey, err
}

// publicationKinds maps each kind of publication to the offices that may read it.
func publicationKinds() map[string]publish.Audience {
	kinds := map[string]publish.Audience{}
	for _, d := range Declared {
		if d.Kind != setting.KindPublication {
			continue
		}
		kinds[d.Name] = publish.Members
		if d.IsForCandidates {
			kinds[d.Name] = publish.Candidates
		}
	}
	return kinds
}

func buildPublisher(n *Node) (err error) {
	n.publisher, err = n.cluster.NewPublisher(publication.Rows{Store: n.store.Rows}, publicationKinds())
	return err
}

// runMesh starts membership and the parts. An arriving node runs no parts, and its queue and mail listeners stay
// closed, so that no delivery, rule or cleanup mistakes a user who has not been created yet for a deleted one.
func (n *Node) runMesh(ctx context.Context, g *lifecycle.Group, early map[string]*link.Listener) error {
	if err := n.cluster.Start(ctx, g); err != nil {
		return err
	}
	running := n.parts
	if n.switchover.IsArriving() {
		running = parts{{Name: "mesh", Services: n.cluster.Services()}}
		n.cluster.Members.Resumed = n.switchover.Switchover.Plan().Intent
	}
	if err := running.run(n, g, early); err != nil {
		return err
	}
	return n.cluster.ResumeJoin()
}

// arriveInCompany waits until the other company has created this office's users, and then requests a normal start.
func (n *Node) arriveInCompany(ctx context.Context) error {
	n.life.SetStage("this office is joining " + n.switchover.Switchover.Plan().Company + " with its users")
	if err := n.switchover.Switchover.Arrive(ctx); err != nil {
		return err
	}
	select {
	case <-time.After(time.Second): // lets posthouse join print the last lines
		return &RestartError{}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func newSwitchover(n *Node) *joiner.Service {
	return joiner.NewService(n.host("join"), n.cluster, func() *backup.Backups { return n.backups })
}

func newMergeTarget(n *Node) *merge.Target {
	return merge.New(n.host("merge"), merge.Deps{CheckJoin: n.cluster.Members.CheckMergeJoin})
}

func newReconciler(n *Node) *reconcile.Reconciler {
	cl := n.cluster
	return reconcile.New(n.host("reunion"), reconcile.Deps{Lineage: cl.Elections.Lineage, OnReapplied: cl.Elections.ForgetReapplied,
		Discarded:       cl.Elections.Discarded,
		IsAdministrator: func(u *domain.User) bool { return accounts.AdministratorAttribute.Of(u) != "" },
		Propose: func(ctx context.Context, c *domain.Command) error {
			c.Actor = domain.SystemActor(n.cfg.Name)
			if b, ok := c.Body.(*domain.CreateUser); ok {
				ldapsync.UnlinkDuplicate(&b.User, n.state.Users())
			}
			r, err := cl.ProposeCommand(ctx, c)
			return cmp.Or(r.Err(), err)
		},
	})
}

func newReachability(n *Node) *reachability.Service {
	cl := n.cluster
	return reachability.NewService(n.ungatedHost("reach"), reachability.Mesh{
		Link: func() *link.Endpoint { return cl.Link },
		Ask: func(ctx context.Context, to mesh.NodeID, body []byte) ([]byte, error) {
			return cl.Ask(ctx, to, membership.Call{Method: membership.CallReach, Body: body})
		},
		WaitUntilFounded: cl.Elections.WaitUntilFounded, JoinAddress: cl.Members.JoinAddress, Rank: cl.Peers.Rank, Port: cl.Peers.MeshPort,
	}, func() bool { return n.sending.Line.IsConfirmedUp() })
}

func maintenancePart(n *Node) Part {
	cl := n.cluster
	return maintenance.New(n.host("maintenance"), maintenance.Deps{
		CurrentView: cl.Peers.CurrentView, Replicas: n.replicas.Outgoing, IsReachableMX: n.reachability.IsReachableMX,
		TransferMaster: func(ctx context.Context, to mesh.NodeID) error { return cl.Elections.Election().TransferTo(ctx, to) },
	}).Part()
}

func restartPlans(n *Node) updates.Plans { return updates.Plans{Host: n.host("updates")} }

func updatesPart(n *Node, describeMachine func() apitypes.Machine) Part {
	return updates.New(n.host("updates"), updates.Deps{Version: n.version, Status: n.status.Status,
		IsTooOld: n.cluster.Peers.IsTooOld, RestartOf: restartPlans(n).RestartOf, Machine: describeMachine}).Part()
}

// Publisher returns the service that exchanges publications with the other nodes. It is nil until the node has started.
func (n *Node) Publisher() *publish.Publisher { return n.publisher }

// Payloads returns the bytes exchanged with other offices by purpose, for the simulator. The node must have started.
func (n *Node) Payloads() map[string]int64 { return n.cluster.Link.Payloads() }
