package appliance

import (
	"errors"
	"slices"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/admin/checklist"
	"posthouse/appliance/admin/protect"
	"posthouse/appliance/certs/companyca"
	"posthouse/appliance/certs/manager"
	"posthouse/appliance/certs/sharedcert"
	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/escrow"
	"posthouse/appliance/cluster/expected"
	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/publication"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/cluster/updates"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/clock"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/siterouter"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/webproxy"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/copyrate"
	"posthouse/appliance/data/filetransfer"
	"posthouse/appliance/data/hosted"
	"posthouse/appliance/data/legalhold"
	"posthouse/appliance/data/localstore"
	"posthouse/appliance/data/mailboxmove"
	"posthouse/appliance/data/migration"
	"posthouse/appliance/data/oldaddresses"
	"posthouse/appliance/data/repair"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/appliance/data/replicas/failover"
	"posthouse/appliance/data/replicas/replicator"
	"posthouse/appliance/data/restore"
	"posthouse/appliance/data/retention"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/collect"
	"posthouse/appliance/mailflow/companyrules"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/dnscheck"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/footers"
	"posthouse/appliance/mailflow/heldmail"
	"posthouse/appliance/mailflow/listeners"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/mailsources"
	"posthouse/appliance/mailflow/outbound"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/removal"
	"posthouse/appliance/mailflow/reports"
	"posthouse/appliance/mailflow/reputation"
	"posthouse/appliance/mailflow/resend"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/signing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/clocks"
	"posthouse/appliance/monitor/internetmail"
	"posthouse/appliance/monitor/machine"
	"posthouse/appliance/monitor/olderoffices"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/monitor/timeline"
	"posthouse/appliance/monitor/webhook"
	"posthouse/appliance/monitor/whatif"
	"posthouse/appliance/security/accessrules"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/factors/policy"
	"posthouse/appliance/security/forwarding"
	"posthouse/appliance/security/securing"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/signins"
	"posthouse/appliance/security/sso"
	"posthouse/appliance/security/theft"
	"posthouse/appliance/upgrade"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/references"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/users/sizelimit"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/appliance/webapp/logo"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/appliance/webapp/manual"
	"posthouse/appliance/webapp/onboarding"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/push"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/appliance/webapp/signatures"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/webmail"
	"posthouse/appliance/webapp/websignin"
)

// Declared lists the settings, rows and publications of all features. It does not depend on a node. The theft report has
// the secrets in this order.
var Declared = slices.Concat(
	migration.Declared, ldapsync.Declared, sso.Declared, backup.Declared, outbound.Declared, webhook.Declared, reputation.Declared,
	expected.Declared, webproxy.Declared, mailaccess.Declared, protect.Declared,
	signing.Declared, checklist.Declared, manager.Declared, sharedcert.Declared, clientnames.Declared,
	companyca.Declared, maintenance.Declared, membership.Declared,
	merge.Declared, reachability.Declared, twins.Declared, updates.Declared, part.Declared, copyrate.Declared,
	replicas.Declared, failover.Declared, retention.Declared, archiving.Declared, filtering.Declared, footers.Declared,
	legalhold.Declared, oldaddresses.Declared,
	listeners.Declared, mailinglists.Declared, recall.Declared, routing.Declared, accessrules.Declared, credentials.Declared,
	factors.Declared, forwarding.Declared, signin.Declared, theft.Declared, accounts.Declared, login.Declared, binding.Declared,
	sharing.Declared, sizelimit.Declared, logo.Declared, push.Declared, companyrules.Declared, collect.Declared, devices.Declared,
	dnscheck.Declared, internetmail.Declared, audit.Declared, publication.Declared, rollback.Declared, clock.Declared,
	takeover.Declared, filetransfer.Declared, hosted.Declared, mailboxmove.Declared, arrival.Declared, repair.Declared,
	replicator.Declared, restore.Declared, compose.Declared, reports.Declared, resend.Declared, tracking.Declared, status.Declared,
	timeline.Declared, policy.Declared, signins.Declared, passwords.Declared, references.Declared, calendarserver.Declared,
	onboarding.Declared, outbox.Declared, rulejob.Declared, signatures.Declared, snooze.Declared, webmail.Declared, websignin.Declared,
	whatif.Declared, securing.Declared, escrow.Declared,
	removal.Declared, mailsources.Declared, heldmail.Declared,
	siterouter.Declared, autoconfig.Declared, localstore.Declared, upgrade.Declared,
)

// makeParts lists the node's features. The order matters only for hooks: delivery hooks run from first to last, and
// removal blockers from last to first. A feature that no other one uses is created here and needs no field in Node.
func makeParts(n *Node) (parts, error) {
	listOperations, listPages, err := listParts(n)
	try := func(p Part, partErr error) Part {
		err = errors.Join(err, partErr)
		return p
	}
	snoozed := snooze.New(n.host("snooze"), n.mailAccess.OpenOwn)
	health := newMeshHealth(n)
	announced := expected.New(n.host("expected"), n.cluster.Members, updates.SourcePath)
	server := machine.New(n.host("machine"))
	handover := backup.NewHandover(n.backups)
	n.cluster.Members.Handover = handover
	n.cluster.Members.ConfirmWithoutBackups = n.confirmations.RemoveNodeWithoutBackups
	all := parts{
		n.status.Part(),
		n.status.AcknowledgePart(),
		webhook.New(n.ungatedHost("webhook"), n.status).Part(),
		webhook.HeartbeatPart(n.ungatedHost("heartbeat"), n.canAcceptMail),
		logsPart(n),
		supportReportPart(n),
		connectionsPart(n),
		n.localUse.Part(),
		{Name: "proxies", Conditions: n.proxies.Conditions},
		siterouter.Part(n.host("router")),
		{Name: "devices", Conditions: n.accounts.AlertAmbiguousDevices},
		n.disk.Part(),
		reclaimPart(n),
		n.diskWatch.Part(),
		n.timeline.Part(),
		health.Part(),
		newActivity(n).Part(),
		scenarioPart(n, health),
		clocks.Part(n.host("clocks")),
		olderoffices.Part(n.host("status")),
		server.Part(),
		n.logo.Part(),
		manual.Part(n.logger("web")),
		newSettings(n).Part(),
		meshPart(n, announced),
		diskrules.Part(n.host("mesh"), announced.ExpectsEncrypted),
		announced.Part(),
		n.cluster.Members.TwinsPart(),
		n.escrow.Part(),
		n.theft.Part(),
		n.accounts.Part(),
		n.logins.Part(),
		n.security.credentials.Part(),
		n.security.rules.Part(),
		n.security.factors.Part(),
		n.security.policy.Part(),
		n.securing.Part(),
		try(appPasswordsPart(n)),
		apiTokensPart(n),
		tokenDatesPart(n),
		try(signInHistoryPart(n)),
		n.references.Part(),
		assignmentsPart(n),
		try(onboardingPart(n)),
		n.domains.Part(n.confirmations.ChangeDomain, n.confirmations.DeleteDomain),
		footers.New(n.host("footers")).Part(),
		n.returnedMail.Part(),
		n.heldMail.Part(),
		n.queueCopies.Part(), // its removal blocker is asked after those of the queue and the quarantine
		n.queueAdmin.QueuePart(n.confirmations.QueueDelete),
		n.offices.Part(n.apiHandler),
		n.mailboxes.Part(),
		hosted.LabelNoticesPart(n.host("labels")),
		n.relaying.Part(),
		n.senderCheck.Part(),
		n.localDelivery.Part(),
		n.mailer.Part(),
		n.withdrawals.Part(),
		n.space.Part(),
		n.cluster.PublishPart(),
		n.cluster.Elections.SecretsPart(),
		n.certs.Part(),
		n.certs.Uploaded.Part(),
		n.branchNames.Part(),
		n.devices.Part(),
		n.reconciler.Part(n.cfg.Name),
		n.merges.Part(),
		n.switchover.Part(),
		n.removals.Part(), // before any hook that acts on a message
		reportsPart(n),    // before any hook that can consume a message
		n.filter.Part(),
		n.mailSources.Part(),
		collectPart(n), // before any hook that sends mail
		n.companyRules.Part(),
		n.lists.Part(),
		n.mailAccess.Part(),
		pop3Part(n),
		n.queueAdmin.QuarantinePart(n.confirmations.DeleteQuarantined),
		n.archives.Part(n.confirmations.ChangeArchive),
		n.holds.Part(), // its removal blocker is asked before the archive's
		n.backups.Part(n.confirmations.ChangeBackup),
		handover.Part(),
		n.audit.Part(),
		n.history.Part(historyDeps(n)),
		n.autoconfig.Part(),
		portalPart(n),
		n.sentCopies.Part(),
		try(twoFactorPart(n)),
		n.mailSettings.SendersPart(),
		ssoPart(n),
		n.calendars.Part(),
		n.roomBookings.Part(),
		n.directories.Part(),
		n.mailboxes.Restores.Part(),
		n.mailboxes.Moves.Part(),
		copyLimitsPart(n),
		n.mailboxes.Repairs.Part(),
		n.replicas.Part(),
		n.failover.Part(),
		n.whatIf.Part(),
		recoveryPart(n),
		try(oldServerPart(n)),
		oldAddresses(n).Part(),
		try(filesPart(n)),
		n.mailSettings.Part(),
		n.folderShares.Part(),
		n.preferences.Part(n.webSignIn.Portal()),
		n.security.forwarding.Part(),
		n.mailSettings.Signatures().Part(),
		try(webmailPart(n, snoozed)),
		snoozed.Part(),
		n.retention.Part(),
		listOperations,
		listPages,
		n.recall.Part(),
		n.resend.Part(),
		try(pushPart(n)),
		newAssistants(n).Part(), // after push, which ignores mail that is filed
		activeSyncPart(n),
		try(contactsPart(n)),
		ldapAddressBookPart(n),
		try(feedsPart(n)),
		n.sending.Sender.Part(),
		n.sending.Checker.Part(),
		n.sending.keys.Part(),
		n.sending.reputation.Part(),
		n.internetMail.Part(),
		checklistPart(n),
		newProtect(n).Part(),
		n.reachability.Part(),
		maintenancePart(n),
		updatesPart(n, server.Local),
		n.outage.Part(), // after the webmail and the calendars, whose pages it serves
		upgrade.New(n.host("upgrade"), upgrade.Deps{Audit: n.audit, Outbox: n.outbox, AllowImages: webmail.AllowImages}).Part(),
		n.setup.Part(),
	}
	return all, err
}
