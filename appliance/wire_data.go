package appliance

import (
	"context"
	"net/http"
	"slices"
	"time"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/copyrate"
	"posthouse/appliance/data/diskwatch"
	"posthouse/appliance/data/filetransfer"
	"posthouse/appliance/data/hosted"
	"posthouse/appliance/data/legalhold"
	"posthouse/appliance/data/localstore"
	"posthouse/appliance/data/mailboxmove"
	"posthouse/appliance/data/migration"
	"posthouse/appliance/data/offline"
	"posthouse/appliance/data/oldaddresses"
	"posthouse/appliance/data/reclaim"
	"posthouse/appliance/data/recovery"
	"posthouse/appliance/data/repair"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/data/replicas/failover"
	"posthouse/appliance/data/replicas/replicator"
	"posthouse/appliance/data/restore"
	"posthouse/appliance/data/retention"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/collect"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/monitor/clocks"
	"posthouse/appliance/monitor/machine"
	"posthouse/appliance/security/theft"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/mailstore/log"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

func openStore(ctx context.Context, n *Node) error {
	err := n.store.Open(ctx, localstore.Hooks{
		Quota: n.mailboxes.Quota, FullChanged: n.space.Notify, Space: n.space.OnDiskSpace, Damaged: n.mailboxes.Repairs.Suspect,
		MayErase: n.mailboxes.MayGiveUp, Held: n.holds.Held, WordsLog: n.logger("words"), Disk: n.diskWatch.Watch(n.env.Disk),
		Load: func(ctx context.Context) error {
			if err := n.mailboxes.Moves.Open(ctx); err != nil {
				return err
			}
			return n.mailboxes.Repairs.Open(ctx)
		},
		Home: func(m mesh.MailboxID) (mesh.NodeID, uint64) {
			home, version, _ := routing.DeliveryHome(n.state, m)
			return home, version
		},
		Renamed: func(ctx context.Context, m mesh.MailboxID, from, to string) {
			n.mailSettings.OnFolderRenamed(ctx, m, from, to)
			n.retention.OnFolderRenamed(m)
		},
		Register: func() {
			n.parts.register()
			n.queue = newQueue(n)
		},
	})
	if err != nil {
		return err
	}
	n.history.Open(n.store.Rows)
	return n.clock.Load(n.store.Rows)
}

func newDiskWatch(n *Node) *diskwatch.Monitor {
	return diskwatch.New(n.host("store"), func(isHung bool) {
		n.cluster.Peers.PublishTags()
		n.cluster.Peers.NotifyChanged()
		if !isHung {
			n.queue.RoomHere()
			n.space.RetryDeferred()
		}
	})
}

func newQueue(n *Node) *queue.Queue {
	mailLog := localstore.MailLog{State: n.state, History: n.history, RecordInvitation: n.calendars.RecordDelivery, Log: n.logger("mail")}
	return n.store.NewQueue(queue.Deps{
		Carrier: n.queueCarrier, Route: n.router.Next, Resolve: n.router.ResolveReport, Full: n.space.IsDestinationFull,
		Seen: n.cluster.Peers.IsDestinationOnline, Lost: n.cluster.Peers.GatewayLost, Pin: n.resend.Pin, Logger: n.logger("queue"),
		Postmaster: func() string { return officemail.Postmaster(n.host("mail")) },
		HomeVersion: func(m mesh.MailboxID) uint64 {
			_, version, _ := n.router.Home(m)
			return version
		},
		GiveBack: func(origin mesh.NodeID) bool {
			peers := n.cluster.Peers
			prefersOther := (n.sending.Line.IsDown() || peers.IsRelieved()) && peers.Sender() != ""
			// An unreachable origin could not collect the mail, which would then wait even after this office's line has returned.
			return prefersOther && peers.IsReachable(origin) || peers.MayHaveGivenUp(origin)
		},
		HoldsTooMuch: n.heldMail.IsFull,
		OnReturn:     func() { n.returnedMail.OnReturn() },
		Event: func(e queue.Event) {
			n.counters.QueueEvent(e, n.now())
			n.internetMail.QueueEvent(e)
			mailLog.Record(e)
		},
		Bounced: n.counters.Bounced,
		ConfirmedNow: func(ctx context.Context) (time.Time, bool) {
			h := n.host("clocks")
			return clocks.ConfirmedNow(ctx, h, machine.New(h).Local())
		},
	})
}

// mailboxes pairs the hosted mailboxes with the services that move, restore and repair them, because they need each other.
type mailboxes struct {
	*hosted.Mailboxes
	Moves    *mailboxmove.Mover
	Restores *restore.Restorer
	Repairs  *repair.Service
}

// AwaitsRestore reports whether a local mailbox may be empty only because its backup has not been restored yet.
func (ms *mailboxes) AwaitsRestore(ctx context.Context, m mesh.MailboxID) bool {
	if isHere, err := ms.Prepare(ctx, m); err != nil || !isHere {
		return true
	}
	fault, err := ms.Restores.Deferral(m)
	return fault != nil || err != nil
}

func newMailboxes(n *Node) *mailboxes {
	ms := new(mailboxes)
	ms.Restores = newRestorer(n)
	ms.Moves = mailboxmove.New(n.host("move"), mailboxmove.Deps{
		Restores: ms.Restores, EnsureMailbox: n.ensureMailbox, BackUpSoon: n.backups.BackUpSoon,
		TakeOver: func(ctx context.Context, m mesh.MailboxID, a mailboxmove.Arrival, version uint64, release func()) error {
			return n.replicas.TakeOver(ctx, m, a, version, release)
		},
		Outbox: movingOutbox{n}, Repairs: func() mailboxmove.Repairs { return ms.Repairs }, HasMark: n.hasMark,
		NotifyUser: n.mailer.NotifyOnce, HandoverRules: func() []part.HandoverRule { return n.parts.handoverRules() },
		Renamed: func(m mesh.MailboxID) (func(transport.MessageID) bool, error) {
			return collect.Renamed(n.host("collect"), m)
		},
	})
	ms.Repairs = repair.New(n.host("repair"), repair.Deps{Moves: ms.Moves, Index: func() *words.Index { return n.store.Words }})
	ms.Mailboxes = hosted.New(n.host("mailboxes"), hosted.Deps{
		Moves: ms.Moves, MarkEmptyStart: ms.Restores.MarkEmptyStart,
		MoveRows: func(m mesh.MailboxID) []string { return append(mailboxmove.MailboxRows(m), restore.MailboxRows(m)...) },
		StateAge: n.cluster.Elections.StateAge, IsPending: n.reconciler.IsPendingMailbox,
		NeedsMailbox: n.holds.NeedsMailbox, NeedsMessage: n.holds.NeedsMessage,
		Nights: func() map[mesh.MailboxID]int { return n.record.Get().OwnerlessNights },
		SaveNights: func(nights map[mesh.MailboxID]int) error {
			return n.record.Update(func(r *record.Record) { r.OwnerlessNights = nights })
		},
		RemoveRows: func(ctx context.Context, m mesh.MailboxID) error { return n.parts.removeRows(ctx, n.store.Rows, m) },
	})
	return ms
}

func newArchives(n *Node) *archiving.Archives {
	return archiving.New(n.host("archive"), archiving.Deps{
		IsBackedUp:  func() bool { return n.backups.CanHoldArchive() },
		RecordAudit: n.audit.RecordConfidential,
		HeldUsers:   func() map[mesh.MailboxID]string { return n.holds.Users() },
		RuleCopies:  func() []string { return n.companyRules.CopyRecipients() },
		Holds: func(ctx context.Context, q apitypes.HoldQuery) (apitypes.HoldList, error) {
			return n.holds.List(ctx, q)
		},
	})
}

func newHolds(n *Node) *legalhold.Service {
	return legalhold.New(n.host("archive"), legalhold.Deps{
		Archive:       n.archives,
		RecordAudit:   n.audit.RecordConfidential,
		AwaitTakeover: func(ctx context.Context, m mesh.MailboxID) error { return n.mailboxes.AwaitTakeover(ctx, m) },
		AwaitsRestore: func(ctx context.Context, m mesh.MailboxID) bool { return n.mailboxes.AwaitsRestore(ctx, m) },
	})
}

func reclaimPart(n *Node) Part {
	s := reclaim.New(n.host("reclaim"), reclaim.Deps{
		EraseMailbox: n.mailboxes.Erase, IsOwnerless: n.mailboxes.IsOwnerless, NoteGivenUp: n.store.NoteGivenUp,
		CleanIndexes: n.mailAccess.CleanIndexes, EraseIndexes: n.store.EraseIndexes,
		IsHeld: n.holds.IsHeld, CopyHeld: n.holds.CopyNow,
		OutgoingReplicas: func() []replicas.Outgoing { return n.replicas.Outgoing() },
		PublishedKinds:   []string{calendarserver.BusyKind, calendarserver.ShareKind},
	})
	n.disk.LastReclaim = s.Last
	return s.Part()
}

func (n *Node) ensureMailbox(ctx context.Context, m mesh.MailboxID) (isHere bool, err error) {
	return n.mailboxes.Prepare(ctx, m)
}

func newRestorer(n *Node) *restore.Restorer {
	return restore.New(n.ungatedHost("restore"), restore.Deps{
		Backups: n.backups, Machine: restoredMachine{n.cluster.Recovery, n}, Outbox: movingOutbox{n},
		Incoming: backup.NewIncoming(n.ungatedHost("restore"), n.cluster.Recovery),
		GuardRows: func(ctx context.Context, m mesh.MailboxID, backup rows.Reader, from mesh.MailboxID, restore func() error) error {
			return n.securing.GuardRestore(ctx, m, backup, from, restore)
		},
		EnsureMailbox: n.ensureMailbox, References: n.references.List, RetryDeferred: n.space.RetryDeferred,
		AwaitTakeover:    func(ctx context.Context, m mesh.MailboxID) error { return n.mailboxes.AwaitTakeover(ctx, m) },
		Rules:            func() *rules.Store { return n.mailSettings.Rules() },
		HandoverRules:    func() []part.HandoverRule { return n.parts.handoverRules() },
		OutgoingReplicas: func() []replicas.Outgoing { return n.replicas.Outgoing() },
		BulkTransport:    func(to mesh.NodeID, user string) http.RoundTripper { return n.webSignIn.BulkTransport(to, user) },
		ReportTheft:      func(ctx context.Context) error { return n.theft.ReportFormerMachine(ctx) },
		Check: func(ctx context.Context) []apitypes.Finding {
			findings, _ := recovery.Check(ctx, n.host("recovery"), n.API(), n.record.NodeID)
			return findings
		},
		OpenBackup: func(ctx context.Context, disk log.FS, dir string) (*restore.OpenedBackup, error) {
			return offline.OpenBackup(ctx, disk, dir, n.env.ViewOptions)
		},
		ReviewList: func(ctx context.Context, u *domain.User) (apitypes.ReviewedList, error) {
			return n.lists.Review(ctx, u)
		},
		ReattachFolderShares: func(ctx context.Context, user mesh.ID, names map[uint32]string) error {
			return n.folderShares.ReattachFolderShares(ctx, user, names)
		},
	})
}

// restoredMachine lets the setup page follow a restore through the restart.
type restoredMachine struct {
	restore.Machine
	n *Node
}

// Restart implements restore.Machine.
func (m restoredMachine) Restart() {
	if !m.n.setup.RestartAfterRestore() {
		m.Machine.Restart()
	}
}

func copyLimitsPart(n *Node) Part {
	return copyrate.Part(n.host("copy limits"), func(rates map[mesh.NodeID]int64) { n.cluster.Link.SetCopyLimits(rates) })
}

// saturatedCopyLimit returns the limit that holds back copies to an office, in bits per second, or 0.
func (n *Node) saturatedCopyLimit(to mesh.NodeID) int64 {
	return 8 * n.cluster.Link.SaturatedCopyLimit(to)
}

func newBackups(n *Node) *backup.Backups {
	return backup.New(n.ungatedHost("backup"), backup.Deps{DescribeOffice: n.cluster.Recovery.DescribeOffice,
		SaturatedLimit: n.saturatedCopyLimit, Archives: n.archives, Record: n.record,
		LacksReplicas: n.lacksReplicas, RecoverFromRevert: n.cluster.Recovery.RecoverFromNewerBackup,
		LastCandidateTheft: theft.LastOfCandidate, Machines: n.cluster.Recovery, Fingerprint: restore.Fingerprint})
}

func (n *Node) lacksReplicas() bool {
	return slices.ContainsFunc(n.replicas.Outgoing(), func(x replicas.Outgoing) bool { return !x.IsComplete })
}

func newReplicas(n *Node) *replicator.Replicator {
	return replicator.New(n.host("replicas"), replicator.Deps{Moves: n.mailboxes.Moves, SaturatedLimit: n.saturatedCopyLimit,
		Repairs:         n.mailboxes.Repairs,
		IsRolledBack:    func(id mesh.NodeID) bool { return n.cluster.Recovery.IsRolledBack(id) },
		IsInMaintenance: func() bool { return maintenance.IsOn(n.state, n.record.NodeID) },
		OnTakeover: func(ctx context.Context, m mesh.MailboxID, r *takeover.Record) error {
			return n.parts.tookOver(ctx, m, r)
		},
		TakeMark: n.takeMark, HasMark: n.hasMark, ReportFork: func(peer mesh.NodeID) { n.cluster.Recovery.ReportFork(peer) },
		IsStolen: theft.IsStolen,
	})
}

func (n *Node) takeMark(ctx context.Context) (replica.Mark, error) {
	mark, err := n.cluster.Recovery.Trail.Extend(ctx)
	return replica.Mark(mark), err
}

func (n *Node) hasMark(m replica.Mark) bool {
	return n.cluster.Recovery.Trail.Contains(rollback.Mark(m))
}

func newFailover(n *Node) *failover.Service {
	return failover.New(n.host("failover"), failover.Deps{
		Replicator: n.replicas, Publisher: func() failover.Publisher { return n.publisher },
		DiskUsage: n.mailboxes.DiskUsage, WaitingMail: n.waitingMail,
		CanElect: func() bool {
			e := n.cluster.Elections.Election()
			if e == nil {
				return false
			}
			s := e.State()
			return s.Master != 0 && s.Master != n.record.NodeID && n.cluster.Peers.IsReachable(s.Master) || s.Reached >= s.Needs
		},
		ConfirmPromotion: n.confirmations.Promote, Promote: n.cluster.Elections.Promote,
		HasBackups:    func() bool { return n.backups.PublicKey() != "" },
		VerifyBackups: n.backups.Verify, BackupStatus: n.backups.OfficeStatus,
		Links:          func() []link.PeerInfo { return n.cluster.Link.Peers() },
		LocalUse:       n.localUse.Report,
		IsInternetDown: n.sending.Line.IsDown,
		IsRestarting:   func(id mesh.NodeID) bool { return restartPlans(n).RestartOf(id) != nil },
		IsDiskHung:     n.cluster.Peers.IsDiskHung,
		HasTwin:        n.hasTwin,
	})
}

// hasTwin implements failover.Deps.HasTwin.
func (n *Node) hasTwin(x *domain.Node) bool {
	_, isUnrecovered := twins.Unrecovered(n.state, x)
	hasTwoMachines := func(p link.PeerInfo) bool { return p.ID == x.ID && len(p.Twins) > 0 }
	return isUnrecovered || slices.ContainsFunc(n.cluster.Link.Peers(), hasTwoMachines)
}

func recoveryPart(n *Node) Part {
	return recovery.New(n.host("recovery"),
		recovery.Deps{API: n.API, Failover: n.failover, CanElect: n.failover.CanElect, Usage: n.mailboxes.Usage,
			HasMailbox: n.mailboxes.Moves.HasMailbox, IsArchiving: n.archives.IsOn, NewerBackup: n.backups.Newer,
			NoteRecovered: n.mailboxes.Restores.NoteRecovered, NodeKey: n.mailboxes.Restores.NodeKey}).Part()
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
		IsDiskFull:       func() bool { return n.store.Journal.Full() },
		HasNightlyImport: func(u *domain.User) bool { return migration.HasNightlyImport(n.state, u) },
	})
}

func oldAddresses(n *Node) oldaddresses.Service {
	return oldaddresses.Service{
		Host:        n.host("oldaddresses"),
		Accounts:    n.accounts,
		Client:      n.API,
		OldHosts:    func() []string { return migration.ServerHosts(n.state) },
		Directories: n.directories.List,
	}
}

// oldServerPart migrates users' mail, calendars and contacts from the company's previous server.
func oldServerPart(n *Node) (Part, error) {
	importer, err := migration.New(n.host("oldserver"),
		migration.Checks{Users: n.accounts.Users, Domains: n.domains.List, HasTrustedCertificate: n.autoconfig.HasTrustedCertificate,
			Addresses:      oldAddresses(n).ChecklistItems,
			UntrustedNames: n.certs.UntrustedNames,
			DNS: func(ctx context.Context) ([]apitypes.DNSRecord, error) {
				return n.sending.DNS(ctx, apitypes.DNSRequest{Check: true})
			}})
	if err != nil {
		return Part{}, err
	}
	n.oldServer = importer
	importer.OnImported(n.backups.BackUpImportedMail)
	importer.ShareFolder, importer.BackUp = n.folderShares.ShareFolder, n.backups.BackUpSoon
	importer.UseMailRules(n.mailSettings.Rules, n.forwardingPolicy().Blocks)
	return importer.Part(n.webSignIn.Portal().RequireSessions), nil
}

// filesPart imports users' data from files and exports it.
func filesPart(n *Node) (Part, error) {
	settings := func(u *domain.User) (map[string]any, error) {
		return filetransfer.MailSettings(n.mailSettings.Rules(), n.mailSettings.Signatures(), u)
	}
	s, err := filetransfer.New(n.host("files"), filetransfer.Deps{Settings: settings, OnImported: n.backups.BackUpImportedMail})
	if err != nil {
		return Part{}, err
	}
	return s.Part(n.webSignIn.Portal().RequireSessions), nil
}
