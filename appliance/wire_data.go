package appliance

import (
	"context"
	"net/http"

	"posthouse/appliance/admin/audit"
	noderecord "posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/failover"
	"posthouse/appliance/data/filetransfer"
	"posthouse/appliance/data/hosted"
	"posthouse/appliance/data/imapimport"
	"posthouse/appliance/data/localstore"
	"posthouse/appliance/data/mailboxmove"
	"posthouse/appliance/data/offline"
	"posthouse/appliance/data/replicator"
	"posthouse/appliance/data/retention"
	"posthouse/appliance/data/takeover"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/webapp/portal"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport"
	"posthouse/transport/queue"
	"posthouse/transport/relay"
)

// storage holds the engines that keep data in the store. They exist once openStore has returned, except relay and
// publisher, which also need the link.
type storage struct {
	local     *localstore.Store
	journal   *journal.Journal
	store     *mailstore.Store
	mail      *access.Store
	words     *words.Index
	rows      *rows.Store
	audit     *audit.Log
	queue     *queue.Queue
	relay     *relay.Relay
	publisher *publish.Publisher
	n         *Node // Transitional.
}

func newStorage(n *Node) storage { return storage{local: localstore.New(n.host("store")), n: n} }

func openStore(ctx context.Context, n *Node) error {
	err := n.local.Open(ctx, localstore.Hooks{
		Quota: n.mailboxes.Quota, FullChanged: n.space.Notify, Space: n.space.OnDiskSpace, Load: n.mailboxes.Moves.Open,
		WordsLog: n.logger("words"),
		Home: func(m mesh.MailboxID) (mesh.NodeID, uint64) {
			home, version, _ := n.deliveryHome(m)
			return home, version
		},
		Renamed: func(ctx context.Context, m mesh.MailboxID, from, to string) {
			n.userData.OnFolderRenamed(ctx, m, from, to)
			n.retention.OnFolderRenamed(m)
		},
		Register: func() {
			n.journal, n.store, n.rows, n.words = n.local.Journal, n.local.Mail, n.local.Rows, n.local.Words
			n.parts.register()
			n.queue = newQueue(n)
		},
	})
	if err == nil {
		n.history.Open(n.rows)
	}
	return err
}

func newQueue(n *Node) *queue.Queue {
	return n.local.NewQueue(queue.Deps{
		Carrier: n.carriers.QueueCarrier, Route: n.lookup.Next, Resolve: n.lookup.ResolveReport, Full: n.space.IsDestinationFull,
		Seen: n.cluster.Peers.IsDestinationOnline, Lost: n.cluster.Peers.GatewayLost, Pin: n.resend.Pin, Logger: n.logger("queue"),
		Postmaster: func() string { return officemail.Postmaster(n.host("mail")) },
		GiveBack: func() bool {
			return (n.sending.Line.IsDown() || n.cluster.Peers.IsRelieved()) && n.cluster.Peers.Sender() != ""
		},
		Event: localstore.MailLog{State: n.state, History: n.history, RecordInvitation: n.userData.RecordDelivery,
			Log: n.logger("mail")}.Record,
	})
}

// mailboxes pairs the hosted mailboxes with the service that moves them, because each needs the other.
type mailboxes struct {
	*hosted.Mailboxes
	Moves *mailboxmove.Mover
}

func newMailboxes(n *Node) *mailboxes {
	ms := new(mailboxes)
	ms.Moves = mailboxmove.New(n.host("move"), mailboxmove.Deps{
		Machine: n.cluster.Recovery, Rules: func() *rules.Store { return n.userData.Rules() },
		EnsureMailbox: func(ctx context.Context, m mesh.MailboxID) (bool, error) { return ms.Prepare(ctx, m) },
		TakeOver: func(ctx context.Context, m mesh.MailboxID, a mailboxmove.Arrival, version uint64, release func()) error {
			return n.replicas.TakeOver(ctx, m, a, version, release)
		},
		Outbox: movingOutbox{n},
		OpenBackup: func(ctx context.Context, disk log.FS, dir string) (*mailboxmove.OpenedBackup, error) {
			return offline.OpenBackup(ctx, disk, dir, n.env.ViewOptions)
		},
		BulkTransport: func(to mesh.NodeID, user string) http.RoundTripper { return n.userData.BulkTransport(to, user) },
		BackUpSoon:    n.backups.BackUpSoon, References: n.references.List,
		BackupDialer: n.backups.Dialer,
		NotifyUser: func(ctx context.Context, id transport.MessageID, u *domain.User, subject, text string) error {
			l := n.userData.Language(u.Mailbox)
			return writeOnce(ctx, n, id, l.T("Posthouse at %s", n.cfg.Name), "", u.Address, l.Translate(subject), l.TranslateLines(text))
		},
		ReattachFolderShares: func(ctx context.Context, user mesh.ID, names map[uint32]string) error {
			return n.userData.ReattachFolderShares(ctx, user, names)
		},
	})
	ms.Mailboxes = hosted.New(n.host("mailboxes"), hosted.Deps{
		Moves: ms.Moves, HandoverRows: mailboxmove.HandoverRows, StateAge: n.cluster.Elections.StateAge, IsPending: n.reconciler.IsPendingMailbox,
		Nights: func() map[mesh.MailboxID]int { return n.record.Get().OwnerlessNights },
		SaveNights: func(nights map[mesh.MailboxID]int) error {
			return n.record.Update(func(r *noderecord.Record) { r.OwnerlessNights = nights })
		},
		RemoveRows: func(ctx context.Context, m mesh.MailboxID) error { return n.parts.removeRows(ctx, n.rows, m) },
	})
	return ms
}

func newBackups(n *Node) *backup.Backups {
	return backup.New(n.host("backup"), backup.Deps{EncodeOffice: n.cluster.Recovery.EncodeOffice})
}

func newReplicas(n *Node) *replicator.Replicator {
	return replicator.New(n.host("replicas"), replicator.Deps{Moves: n.mailboxes.Moves,
		IsRolledBack: func(id mesh.NodeID) bool { return n.cluster.Recovery.IsRolledBack(id) },
		OnTakeover: func(ctx context.Context, m mesh.MailboxID, r *takeover.Record) error {
			return n.parts.tookOver(ctx, m, r)
		},
	})
}

func newFailover(n *Node) *failover.Service {
	return failover.New(n.host("failover"), failover.Deps{
		Replicator: n.replicas, Publisher: func() failover.Publisher { return n.publisher },
		DiskUsage: n.mailboxes.DiskUsage,
		CanElect: func() bool {
			e := n.cluster.Elections.Election()
			if e == nil {
				return false
			}
			s := e.State()
			return s.Master != 0 && s.Master != n.id && n.cluster.Peers.IsReachable(s.Master) || s.Reached >= s.Needs
		},
		ConfirmPromotion: n.confirmations.Promote, Promote: n.cluster.Elections.Promote,
		HasBackups:    func() bool { return n.backups.PublicKey() != "" },
		VerifyBackups: n.backups.Verify,
	})
}

// replicaChecks gives access to n.failover, which documents the methods, to the components that are created before it.
type replicaChecks struct{ n *Node }

func (r replicaChecks) DescribeRevocation(ctx context.Context, x *domain.Node) ([]string, error) {
	return r.n.failover.DescribeRevocation(ctx, x)
}

func (r replicaChecks) DescribeReplicaLoss(x *domain.Node) []string {
	return r.n.failover.DescribeReplicaLoss(x)
}

func (r replicaChecks) CheckRehome(ctx context.Context, users []*domain.User, old *domain.Node, to mesh.NodeID) (int, error) {
	return r.n.failover.CheckRehome(ctx, users, old, to)
}

func newRetention(n *Node) *retention.Service {
	return retention.New(n.host("retention"), retention.Deps{
		Open:             n.mailAccess.OpenLocal,
		IsDiskFull:       func() bool { return n.journal.Full() },
		HasNightlyImport: func(u *domain.User) bool { return imapimport.HasNightlyImport(n.state, u) },
	})
}

// oldServerPart migrates users' mail, calendars and contacts from the company's previous server.
func oldServerPart(n *Node) (Part, error) {
	importer, err := imapimport.New(n.host("oldserver"),
		imapimport.Checks{Users: n.accounts.Users, Domains: n.domains.List, HasTrustedCertificate: settings{n}.trusted,
			DNS: func(ctx context.Context) ([]apitypes.DNSRecord, error) {
				return n.sending.DNS(ctx, apitypes.DNSRequest{Check: true})
			}})
	if err != nil {
		return Part{}, err
	}
	return importer.Part(func(pages map[string]portal.Page) map[string]http.Handler { return behind(n.userData.Portal(), pages) }), nil
}

// filesPart imports users' data from files and exports it.
func filesPart(n *Node) (Part, error) {
	s, err := filetransfer.New(n.host("files"), filetransfer.Deps{Settings: func(u *domain.User) (map[string]any, error) {
		return filetransfer.MailSettings(n.userData.Rules(), n.userData.Signatures(), u)
	}})
	if err != nil {
		return Part{}, err
	}
	return s.Part(func(pages map[string]portal.Page) map[string]http.Handler { return behind(n.userData.Portal(), pages) }), nil
}

// AwaitTakeover is hosted.Mailboxes.AwaitTakeover for the features that are created before it.
func (s store) AwaitTakeover(ctx context.Context, m mesh.MailboxID) error {
	return s.n.mailboxes.AwaitTakeover(ctx, m)
}

// Transitional.

func (sg *storage) openStore(ctx context.Context) error { return openStore(ctx, sg.n) }
func (sg *storage) housekeep(ctx context.Context) error {
	return sg.local.Housekeep(ctx, sg.n.mailboxes.CleanUp)
}
func (sg *storage) closeStore()        { sg.local.Close() }
func (sg *storage) showStore()         { sg.local.UpdateAlerts() }
func (sg *storage) postmaster() string { return officemail.Postmaster(sg.n.host("mail")) }

type (
	VerifyResult = offline.VerifyResult
	FileDamage   = offline.FileDamage
)

var VerifyStore, RebuildStore, CompactStore = offline.Verify, offline.Rebuild, offline.Compact
