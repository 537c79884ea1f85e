package alerts

// This file and accountnames.go list the values of Condition.Name. They are part of the API and must not change. Two
// kinds of names are declared elsewhere: the message store's (the Cond constants of
// mailstore/journal), and the failure codes of cluster/join, such as "join.token", which are also
// used as alert names while an office cannot join.
//
// An office is one Posthouse server, and "this office" is the one that raises the alert. The master
// is the office through which all changes to users and settings are made; a master candidate is an
// office that may be elected master. Package paths are relative to appliance.

// Startup and disk errors at this office. Package appliance raises these alerts.
const (
	// CannotStart reports that Posthouse cannot start until an administrator fixes an error.
	CannotStart = "node.cannot-start"
	// DiskFailing reports that Posthouse cannot start because of a disk error and keeps retrying.
	DiskFailing = "node.disk-fails"
	// KeyRestored reports that one of the two copies of this office's key was damaged and has been
	// restored from the other.
	KeyRestored = "node.key-restored"
	// RolledBack reports that this office is running on an older copy of its disk.
	RolledBack = "node.rolled-back"
	// Twins reports that two machines are running with the key of the office in the subject.
	Twins = "node.twins"
)

// Disks. Package monitor/diskspace raises DiskFilling, and monitor/status raises the others.
const (
	// DiskFilling reports that this office's disk will be full in about two weeks or less at the
	// current growth rate.
	DiskFilling = "disk.filling"
	// DiskFull reports that an office's disk is full, so mail for its users is queued.
	DiskFull = "node.disk-full"
	// DiskHung reports that a write to an office's disk has not ended for 30 seconds, so the office accepts and sends no mail.
	DiskHung = "node.disk-hung"
)

// Erasure. Packages data/localstore and data/hosted raise these.
const (
	// DeletedMailGivenUp reports that recoverable messages were erased early, because this office's disk was full.
	DeletedMailGivenUp = "disk.gave-up"
	// ErasureOverdue reports that this office could not erase deleted data from its indexes.
	ErasureOverdue = "disk.erasure-overdue"
	// MailboxOwnerless reports that this office stores mailboxes whose users the company does not know.
	MailboxOwnerless = "disk.ownerless"
)

// Copies that a company has unless it declines them. Package admin/protect raises these alerts.
const (
	// ReplicasUndecided reports that replicas are off in a company with several offices, and that no administrator has declined them.
	ReplicasUndecided = "protect.replicas"
	// BackupsUndecided reports that backups are off and will not start by themselves, and that no administrator has declined them.
	BackupsUndecided = "protect.backups"
	// BackupsBlocked reports that the backups of a new company cannot start, although it has a second office.
	BackupsBlocked = "protect.blocked"
)

// WebhookFailing reports that this office has been unable to post alerts to the webhook for five minutes. Package
// monitor/webhook raises it.
const WebhookFailing = "webhook.failing"

// HeartbeatFailing reports that this office has been unable to call the heartbeat URL for five minutes. Package
// monitor/webhook raises it.
const HeartbeatFailing = "heartbeat.failing"

// Network ports. Package core/listener raises these alerts.
const (
	// HTTPPortUnavailable reports that this office cannot open the HTTP port, which it needs to
	// redirect browsers to HTTPS and to obtain certificates from a public CA.
	HTTPPortUnavailable = "http.port"
	// ListenerPortUnavailable reports that this office cannot open the port of another protocol,
	// such as IMAP, which is the alert's Subject.
	ListenerPortUnavailable = "listener.closed"
)

// Reverse proxies and load balancers. Package core/proxies raises these alerts, whose Subject is the proxy's address.
const (
	// ProxyUnlisted reports that a local address that is not in trusted_proxies sent a PROXY header
	// or X-Forwarded-For.
	ProxyUnlisted = "proxy.unlisted"
	// ProxyHeaderMissing reports that a listed proxy connected without a valid PROXY header.
	ProxyHeaderMissing = "proxy.header"
)

// Trust in private addresses. The packages users/accounts, core/siterouter and webapp/calendarserver raise these alerts.
const (
	// DeviceWithoutOffice reports that every office accepts the private address of the device in Subject.
	DeviceWithoutOffice = "device.no-office"
	// RouterTrusted reports that clients with the address of this office's router still count as local.
	RouterTrusted = "router.trusted"
	// FreeBusyRefused reports that local clients request busy times without a sign-in or a valid secret.
	FreeBusyRefused = "freebusy.refused"
)

// This office's membership in the company. Package monitor/status raises these alerts.
const (
	// NotSetUp reports that this office has neither created nor joined a company, so it does not
	// accept mail.
	NotSetUp = "mesh.fresh"
	// Joining reports that this office is joining a company, so it does not accept mail yet.
	Joining = "mesh.joining"
	// DownloadingSettings reports that this office has joined and is still downloading the
	// company's users and settings.
	DownloadingSettings = "mesh.state"
	// OfficeRevoked reports that this office was removed from the company and accepts no new mail.
	OfficeRevoked = "node.revoked"
)

// Host names of offices. Package cluster/membership raises these alerts.
const (
	// HostNameDiffers reports that this machine was given another host name than the company has for the office.
	HostNameDiffers = "node.renamed"
	// HostNameInvalid reports that the host name of the office in the subject is not fully qualified.
	HostNameInvalid = "node.host-invalid"
	// HostNameShared reports that the host name of the office in the subject is also the shared host name.
	HostNameShared = "node.host-shared"
)

// After a choice between two machines with one key. Package cluster/membership raises these alerts.
const (
	// TwinNotChosen reports that another machine continues this office.
	TwinNotChosen = "node.not-chosen"
	// TwinMail reports that the machine that was not chosen for the office in the subject may have mail to recover.
	TwinMail = "node.twin-mail"
)

// Requests from servers that want to join this company. Package appliance raises JoinRequested, cluster/expected
// OfficeUnverified, and cluster/merge the others. In a merge, the joining server brings its existing users.
const (
	// JoinRequested reports that a new office is waiting for an administrator's approval to join.
	JoinRequested = "node.asks"
	// OfficeUnverified reports that an office has joined by its announced address, and gets no mailboxes until an
	// administrator has compared its code.
	OfficeUnverified = "node.unverified"
	// CannotEncrypt reports that an announced office was refused, because its machine cannot encrypt its disk.
	CannotEncrypt = "node.cannot-encrypt"
	// MergeRequested reports that a server is waiting for an administrator's approval to join with
	// its existing users.
	MergeRequested = "merge.asks"
	// MergeStalled reports that a server has not finished joining 15 minutes after its users were
	// added to the company, so their mail is queued.
	MergeStalled = "merge.stalled"
	// MergeAddressTaken reports that users of a joining server lost email addresses that were
	// assigned to other users during the merge.
	MergeAddressTaken = "merge.address-taken"
)

// This office joining another company with its users. Package cluster/merge/joiner raises these alerts.
const (
	// JoinWaiting reports why this office has not finished joining the other company.
	JoinWaiting = "join.waiting"
	// JoinFailed reports that this office failed to join the other company and is unchanged.
	JoinFailed = "join.failed"
)

// Connections between offices. Package appliance raises SingleHub, and monitor/status raises the
// others.
const (
	// OfficeUnreachable reports that this office cannot reach another office.
	OfficeUnreachable = "node.unreachable"
	// OfficeShutDown reports that another office announced its shutdown and has not started again.
	OfficeShutDown = "node.left"
	// OfficeRestarting reports that another office is absent for a restart that Posthouse has started, and is not overdue.
	OfficeRestarting = "node.restarting"
	// OfficeIsolated reports that this office cannot reach any of the other offices.
	OfficeIsolated = "node.alone"
	// DirectConnectionLost reports that the direct connection to an office failed within the last
	// day, so mail for it is routed through a third office.
	DirectConnectionLost = "line.cut"
	// NoDirectConnection reports that some offices are reachable only through a third office, which
	// is normal behind NAT routers.
	NoDirectConnection = "line.indirect"
	// Tunneled reports that some offices are connected over HTTPS because UDP does not work.
	Tunneled = "line.tunnel"
	// SingleHub reports that the other offices can reach each other only through one office, which
	// is therefore a single point of failure.
	SingleHub = "mesh.hub"
)

// The master. Package monitor/status raises NoMaster, and appliance raises the others.
const (
	// NoMaster reports that this office cannot reach a master, so users and settings cannot be
	// changed.
	NoMaster = "mesh.no-master"
	// MasterRejected reports that another office claims to be the master, but this office does not
	// know it as a master candidate and rejects the claim.
	MasterRejected = "mesh.promoted"
	// OfficeListOutdated reports that this office has no master and is rejecting connections from
	// an unknown office, which may have joined while this office was unreachable.
	OfficeListOutdated = "mesh.behind"
)

// This office's copy of the company's users and settings. Package monitor/status raises MeshDamaged,
// and appliance raises the others.
const (
	// MeshDamaged reports that the copy was damaged and has to be downloaded again.
	MeshDamaged = "mesh.damaged"
	// MeshFrozen reports that an error has stopped all updates to the copy.
	MeshFrozen = "mesh.frozen"
	// MeshUnreadable reports that this office cannot read the copy because a newer version of
	// Posthouse wrote it.
	MeshUnreadable = "mesh.unreadable"
	// SettingsIgnored reports that an office runs the previous release, which ignores settings that the company uses.
	SettingsIgnored = "settings.older"
	// OfficeTooOld reports that another office runs a version that is too old to work with this one.
	OfficeTooOld = "node.downgraded"
)

// Effects of a manual promotion, in which an administrator makes an office the master without an
// election. Package monitor/status raises the first two alerts, and appliance raises the others.
const (
	// CompanySplit reports that two offices were promoted while disconnected from each other, so
	// each now has its own users and settings.
	CompanySplit = "mesh.apart"
	// ChangesDiscarded reports that a promotion discarded changes to users or settings.
	ChangesDiscarded = "mesh.forked"
	// UsersMissing reports that this office stores mail for users whose accounts were lost in a
	// promotion and cannot be re-created yet.
	UsersMissing = "mesh.people-wait"
	// ReportAwaited reports that some branch-only offices have not reported the changes that a promotion has discarded.
	ReportAwaited = "mesh.report-awaited"
	// AddressTaken reports that a user whose account was re-created after a promotion has a new
	// email address, because the old one was assigned to another user in the meantime.
	AddressTaken = "mesh.address-taken"
)

// Maintenance and updates. Package cluster/maintenance raises Maintenance, and cluster/updates
// raises the others.
const (
	// Maintenance reports that an office is in maintenance, which silences its other alerts.
	Maintenance = "node.maintenance"
	// UpdatesStopped reports that the update of all offices, one after another, stopped because of
	// a problem at one of them.
	UpdatesStopped = "updates.stopped"
	// UpdatesUnavailable reports that an office has neither a signing key nor a package repository.
	UpdatesUnavailable = "updates.unavailable"
	// RestartsStopped reports that an office did not return from a restart, or that a problem at one
	// has stopped the restart of all offices.
	RestartsStopped = "restarts.stopped"
)

// Mail that cannot be delivered yet. Package mailflow/outbound raises those about the old server, and
// monitor/status raises the others.
const (
	// MailDelayed reports that mail for an office's mailboxes has been queued for longer than
	// expected.
	MailDelayed = "mail.waits"
	// MailHeld reports that queued mail at this office waits until an administrator releases or deletes it.
	MailHeld = "mail.held"
	// PhishingReported reports that a user has marked a sender's message as phishing.
	PhishingReported = "phishing.reported"
	// OutgoingMailDelayed reports that mail for external recipients is queued because no office
	// that sends mail to the Internet has accepted it.
	OutgoingMailDelayed = "gateway.waits"
	// MailboxFull reports that one or more mailboxes have no room for new mail within their quota.
	MailboxFull = "mailbox.full"
	// HomeRevoked reports that users, rooms or queued messages are still assigned to an office that
	// was removed from the company.
	HomeRevoked = "home.revoked"
	// OldServerUnreachable reports that the company's previous mail server, which receives the mail
	// of users who have not been migrated yet, is not responding.
	OldServerUnreachable = "domain.old-server"
	// OldServerRefuses reports that mail is queued because the previous mail server refuses it.
	OldServerRefuses = "domain.old-server-refuses"
)

// Sending mail to the Internet. Package mailflow/connectivity raises InternetUnreachable, and
// mailflow/sourceip raises ReverseDNSMissing.
const (
	// InternetUnreachable reports that this office cannot send external mail because it cannot
	// reach its DNS servers, its smart host or any external mail server.
	InternetUnreachable = "outside.unreachable"
	// RouteFailing reports that mail is queued because a route's smart host is unreachable, or because
	// TLS, the sign-in or relaying fails there, or that a route fails every message. The subject is the route's domain.
	// Package mailflow/outbound raises it.
	RouteFailing = "outside.route"
	// ResolverFailing reports that DANE is on and this office's resolver does not validate DNSSEC. Package mailflow/outbound raises it.
	ResolverFailing = "outside.resolver"
	// ReverseDNSMissing reports that this office's IPv4 or IPv6 address for outgoing mail has no
	// matching reverse DNS record, which large providers require.
	ReverseDNSMissing = "outside.address"
)

// The company's DNS records. Package mailflow/dnscheck raises these alerts at the master.
const (
	// SenderUnlisted reports that SPF or the DNS omits the office in the subject, which sends mail to the Internet.
	SenderUnlisted = "dns.sender"
	// MXMissing reports that the domain in the subject has lost its MX records, or that they name only former offices.
	MXMissing = "dns.mx"
)

// The reputation of this office's outgoing mail. Package mailflow/reputation raises these.
const (
	// Blocklisted reports that a DNS blocklist lists an address from which this office sends mail.
	Blocklisted = "reputation.listed"
	// BlocklistUnchecked reports that a DNS blocklist could not be queried for this office's addresses.
	BlocklistUnchecked = "reputation.unchecked"
	// ProviderRejects reports that a mail provider keeps rejecting this office's mail by policy.
	ProviderRejects = "reputation.rejected"
)

// Spam and virus protection. Package mailflow/filtering raises these alerts.
const (
	// FilterDown reports that the spam or virus scanner is not working, so this office either
	// defers incoming mail or accepts it unscanned.
	FilterDown = "filter.down"
	// SignaturesOutdated reports that ClamAV's virus signatures have not been updated for five days.
	SignaturesOutdated = "filter.signatures-outdated"
	// FilterOff reports that the filter is off, and that no administrator has declined it. Package admin/protect raises it.
	FilterOff = "filter.off"
	// FilterPartial reports that this office accepts mail without a virus scan, or unfiltered, because it lacks the memory or a program.
	FilterPartial = "filter.partial"
	// SourcesLearning reports that mailflow/mailsources is learning who sends as the company without proof, and when Junk starts.
	SourcesLearning = "filter.sources-learning"
	// SourcesUndecided reports sources that keep sending as the company without proof, and that await a decision.
	SourcesUndecided = "filter.sources-undecided"
	// ExtractorDown reports that this office cannot extract the text of attachments, so searches miss it.
	ExtractorDown = "extractor.down"
	// SenderLimitExceeded reports that a sender exceeded the hourly limit for external recipients.
	SenderLimitExceeded = "sender.limit"
	// AutomaticMailLimited reports that a user's forwards or automatic replies wait for that limit, as in a mail loop.
	AutomaticMailLimited = "sender.automatic-limit"
	// BranchSendsMore reports that a branch-only office has sent far more external mail than usual.
	BranchSendsMore = "branch.unusual-volume"
	// BranchLimitReached reports that a gateway defers the external mail of a branch-only office, which has reached its hourly limit.
	BranchLimitReached = "branch.limit"
	// SenderHeld reports that a gateway holds external mail, because a branch-only office may not use its sender.
	SenderHeld = "branch.sender-held"
	// SenderMarked reports that mail was delivered with a warning, because a branch-only office may not use its sender.
	SenderMarked = "branch.sender-marked"
)

// The operating system. Package monitor/machine raises these alerts.
const (
	// ClockUnsynchronized reports that no time server keeps this office's clock.
	ClockUnsynchronized = "clock.unsynchronized"
	// RestartOverdue reports that system updates have been waiting a week for a restart of this office's server.
	RestartOverdue = "machine.restart-overdue"
	// MachineReportOutdated reports that the service that describes this office's operating system has stopped doing so.
	MachineReportOutdated = "machine.report-outdated"
	// PackageListsOutdated reports that the server has had no usable list of security updates for two weeks.
	PackageListsOutdated = "machine.lists-outdated"
	// SecurityUpdatesOverdue reports that security updates have been pending for a week.
	SecurityUpdatesOverdue = "machine.updates-overdue"
	// SupportEnding reports that the security support of the server's Debian release ends within 180 days, or has ended.
	SupportEnding = "machine.support-ending"
	// TimeZonesOutdated reports that the server's time zone data is more than a year old.
	TimeZonesOutdated = "machine.time-zones-outdated"
)

// Client secrets that expire within 30 days or have expired, by the date that an administrator has entered. Packages
// mailflow/outbound, security/sso and data/migration raise these alerts at the master.
const (
	// RouteSecretExpiring reports the client secret of the route in the subject.
	RouteSecretExpiring = "outside.secret-expiring"
	// SSOSecretExpiring reports the client secret for single sign-on.
	SSOSecretExpiring = "sso.secret-expiring"
	// ImportSecretExpiring reports the client secret for the old mail server.
	ImportSecretExpiring = "import.secret-expiring"
)

// The wall clock. Package monitor/clocks raises these alerts.
const (
	// ClockDiffers reports that more offices contradict this office's clock than confirm it.
	ClockDiffers = "clock.differs"
	// ClockJumped reports that this office keeps old data longer because its clock has jumped ahead.
	ClockJumped = "clock.jumped"
)

// The mail archive. Package mailflow/archiving raises these alerts.
const (
	// ArchiveUnreadable reports that a disk read error has left messages in the archive without
	// their content.
	ArchiveUnreadable = "archive.unreadable"
	// ArchiveReplaced reports that another office's archive no longer matches the copy of it that
	// this office stores.
	ArchiveReplaced = "archive.replaced"
)

// TLS certificates for mail clients and browsers. Package appliance raises the first five alerts.
// Package certs/uploaded raises the last one, and CertificateExpiring for uploaded certificates.
const (
	// CertificateExpiring reports that a certificate expires soon or has expired.
	CertificateExpiring = "tls.ends"
	// CAExpiring reports that the company's CA expires soon, has expired or is not valid yet.
	CAExpiring = "tls.ca-expiring"
	// CARenewed reports when clients need the renewed certificate of the company's CA.
	CARenewed = "tls.ca-renewed"
	// CAReplaced reminds administrators to remove the company's former CA from devices.
	CAReplaced = "tls.ca-replaced"
	// CertificateMissing reports that this office has no valid certificate for a host name that
	// clients connect to.
	CertificateMissing = "tls.certificate"
	// CertificateDamaged reports that this office could not read its stored certificate and is
	// replacing it.
	CertificateDamaged = "tls.damaged"
	// CertificateFilesUnusable reports that the certificate files named in the configuration file
	// have changed and cannot be loaded, so the previous certificate is still served.
	CertificateFilesUnusable = "tls.files"
	// BranchNameWaiting reports why the users of a branch are not given the name for clients in the alert's Subject.
	BranchNameWaiting = "tls.branch-name"
	// PublicCertificateFailed reports that this office could not obtain a certificate from a public
	// CA for the host name in the alert's Subject.
	PublicCertificateFailed = "tls.public"
	// UploadedCertificateDamaged reports that this office cannot read the certificate that an
	// administrator uploaded and serves an automatically issued one instead.
	UploadedCertificateDamaged = "tls.given"
)

// Damaged mail. Package data/localstore raises StoreDamaged, and data/repair raises the others.
const (
	// StoreDamaged reports a damaged place in the message log. It is journal.CondDamaged.
	StoreDamaged = "store.damaged"
	// MailDamaged reports that mail is damaged or missing, and that an office that may have a copy has not returned it yet.
	MailDamaged = "mail.damaged"
	// MailLost reports that mail is damaged or may be missing, and that no other office has a copy.
	MailLost = "mail.lost"
	// MailRepaired reports that damaged mail was replaced with an intact copy.
	MailRepaired = "mail.repaired"
	// ReplicaDamaged reports that a replica that this office stores has damaged messages.
	ReplicaDamaged = "replica.damaged"
)

// Backups. Package data/restore raises OfficeRestored, RestoreAwaited and StolenKeyTrusted, and data/backup raises the others.
const (
	// BackupOverdue reports that this office's last backup attempt failed and that it has no recent
	// backup.
	BackupOverdue = "backup.old"
	// BackupMissing reports that the backup location no longer has this office's backup.
	BackupMissing = "backup.missing"
	// BackupBehind reports that this office has no replica, and that its latest changes are not backed up.
	BackupBehind = "backup.behind"
	// BackupHeld reports that this office makes no backups, because its latest one is newer than its disk.
	BackupHeld = "backup.held"
	// BackupKeyUnconfirmed reports that no administrator has confirmed or replaced the backup key since the theft of a master candidate.
	BackupKeyUnconfirmed = "backup.key-unconfirmed"
	// BackupKeyUnstored reports that no administrator has typed the current backup key back, so it may be lost.
	BackupKeyUnstored = "backup.key-unstored"
	// DiskKeyUnstored reports that no administrator has typed an encrypted office's recovery key back.
	DiskKeyUnstored = "disk.key-unstored"
	// UnlockRequested reports that the master has refused to unlock an encrypted office.
	UnlockRequested = "disk.unlock-requested"
	// BackupKeyReplaced reports that the backup key was replaced.
	BackupKeyReplaced = "backup.key-replaced"
	// BucketBehind reports that backups cannot be copied to the S3 bucket, or that it lacks a recent one.
	BucketBehind = "backup.bucket"
	// BucketUnreadable reports that objects in the S3 bucket are archived or damaged, or could not be read back.
	BucketUnreadable = "backup.unreadable"
	// BucketUnlocked reports that backups in the S3 bucket are locked for less than the lock period.
	BucketUnlocked = "backup.unlocked"
	// BackupDamaged reports that a backup that this office stores contains damaged files.
	BackupDamaged = "backup.damaged"
	// BucketEmptied reports that backups were deleted from the S3 bucket by someone else than Posthouse.
	BucketEmptied = "backup.deleted"
	// StolenKeyTrusted reports the offices that do not know yet that an office has a new key after a theft.
	StolenKeyTrusted = "office.stolen-key"
	// OfficeRestored reports that an office was restored from a backup.
	OfficeRestored = "office.restored"
	// RestoreAwaited reports that mailboxes at this office defer their mail until they are restored from a backup.
	RestoreAwaited = "restore.awaited"
)

// Replicas and failover. A replica is a continuously updated copy of a mailbox at another office,
// and a failover makes that office host the mailbox. Package mailflow/resend raises ResendDelayed,
// and data/replicas/failover raises the others.
const (
	// NoCopy reports the offices whose mail has neither a replica nor a backup on another machine.
	NoCopy = "copy.none"
	// CopyLost reports that an office's mail has no copy because no other office is left to store one.
	CopyLost = "copy.lost"
	// ReplicaUnplaced reports that no other office is available to store replicas of this office's
	// mailboxes.
	ReplicaUnplaced = "replica.unplaced"
	// ReplicaDiverged reports that replication has stopped for some mailboxes because their
	// replicas may contain mail that the mailboxes lack.
	ReplicaDiverged = "replica.diverged"
	// ReplicaKept reports that an office keeps former replicas that no failover can use, because they may have the only
	// intact copy of some mail.
	ReplicaKept = "replica.kept"
	// ReplicaNoSpace reports that the replicas of this office's mailboxes are not updated because
	// the office that stores them lacks disk space.
	ReplicaNoSpace = "replica.no-room"
	// ReplicaLagging reports that a replica is more than an hour behind its mailbox.
	ReplicaLagging = "replica.lag"
	// ReplicaDrillFailed reports that the last drill, which tests the replicas without a failover,
	// found problems.
	ReplicaDrillFailed = "replica.drill"
	// FailoverAvailable reports that an office is down and that an administrator can fail its
	// mailboxes over to their replicas.
	FailoverAvailable = "replica.failover"
	// FailedOver reports that the master has failed an office over automatically.
	FailedOver = "replica.failed-over"
	// FailoverBlocked reports why an office with automatic failover is not failed over.
	FailoverBlocked = "replica.failover-blocked"
	// OfficeReturned reports that an office is running again after a failover, but its users'
	// mailboxes are still hosted at other offices.
	OfficeReturned = "replica.returned"
	// ResendDelayed reports that messages that a replica lacked at a failover still cannot be
	// delivered to the mailbox.
	ResendDelayed = "resend.waiting"
)

// Moving and importing mail. Package data/mailboxmove raises MoveIncomplete, and data/migration
// raises the others.
const (
	// MoveIncomplete reports that this office has failed to transfer the existing mail of users who
	// were moved to another office while it was offline.
	MoveIncomplete = "mail.old"
	// ImportIncomplete reports that the nightly import from the company's previous mail server is
	// incomplete for some users.
	ImportIncomplete = "import.incomplete"
	// ImportDeletionsPending reports that more than a tenth of a user's imported data was deleted
	// on the previous server, and an administrator must decide whether to delete it here too.
	ImportDeletionsPending = "import.deletions"
)

// Company mail rules and collected mailboxes. Packages mailflow/companyrules and mailflow/collect raise these alerts.
const (
	// CompanyRulesUnreadable reports that this office cannot read the company's mail rules.
	CompanyRulesUnreadable = "mail-rule.unreadable"
	// CompanyRulesBroken reports that mail rules name an address that is gone or may not receive copies.
	CompanyRulesBroken = "mail-rule.broken"
	// CollectionFailing reports that several runs in a row have failed for a collected mailbox.
	CollectionFailing = "collect.failing"
	// CollectionOversized reports that messages stay at a provider because of their size.
	CollectionOversized = "collect.oversized"
	// CollectionUnverified reports that messages are not deleted at a provider, because their delivery cannot be proven.
	CollectionUnverified = "collect.unverified"
)

// SettingsNearlyFull reports that the company settings are approaching the maximum number of values. Package
// admin/companysettings raises it.
const SettingsNearlyFull = "settings.nearly-full"

// BookingsNotCompared reports that rooms and calendars have long been unable to compare their bookings with a reachable
// office. Package webapp/roombookings raises it.
const BookingsNotCompared = "room.not-compared"

// AuditFlood reports that one account or branch-only office has added unusually many entries to the audit log today.
const AuditFlood = "audit.flood"

// Faults in background work. Package core/task raises these alerts.
const (
	// TaskFailing reports that a background task has failed repeatedly for some time.
	TaskFailing = "task.failing"
	// InternalError reports that this office has recovered from a panic within the last day.
	InternalError = "internal.error"
)
