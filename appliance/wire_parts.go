package appliance

import (
	"errors"
)

// makeParts lists the node's capabilities in the order of their start. To add one:
// a package of its own, and a function here or in a file beside this one that
// returns its Part.
func makeParts(n *Node) (parts, error) {
	snoozed := newSnooze(n)
	n.merges = newMergeTarget(n)
	webmail, err := webmailPart(n, n.userData.Portal(), snoozed)
	push, failed := pushPart(n)
	signIns, signInsErr := n.security.history.Part(n.userData.Portal().RequireVerifiedSession)
	contacts, wrong := contactsPart(n, n.userData.Portal())
	feeds, unread := feedsPart(n, n.userData.Portal())
	newcomers, bad := onboardingPart(n)
	oldMail, unseen := oldServerPart(n)
	files, filesErr := filesPart(n)
	listOperations, listPages, listsErr := listParts(n)
	twoFactor, twoFactorErr := twoFactorPart(n)
	appPasswords, appPasswordsErr := appPasswordsPart(n)
	return parts{
		n.status.Part(),
		acknowledgePart(n),
		logsPart(n),
		connectionsPart(n),
		n.disk.Part(),
		n.logo.Part(),
		manualPart(n),
		settingsPart(n),
		meshPart(n),
		n.accounts.Part(),
		n.security.credentials.Part(),
		n.security.rules.Part(),
		n.security.factors.Part(),
		n.security.policy.Part(),
		appPasswords,
		signIns,
		n.references.Part(),
		assignmentsPart(n),
		newcomers,
		domainsPart(n),
		n.footers().Part(),
		n.queueAdmin.QueuePart(n.confirmations.QueueDelete),
		companyPart(n),
		n.mailboxes.Part(),
		n.carriers.Part(),
		n.space.Part(),
		n.cluster.PublishPart(),
		n.cluster.Elections.SecretsPart(),
		n.certs.Part(),
		n.certs.Uploaded.Part(),
		n.reconciler.Part(n.cfg.Name),
		n.merges.Part(),
		n.switchover.Part(),
		n.filter.Part(),
		n.lists.Part(),
		mailPart(n),
		pop3Part(n),
		n.queueAdmin.QuarantinePart(n.confirmations.DeleteQuarantined),
		archivePart(n),
		n.backups.Part(n.confirmations.ChangeBackup),
		auditPart(n),
		historyPart(n),
		autoconfigPart(n),
		portalPart(n),
		twoFactor,
		n.userData.SendersPart(),
		ssoPart(n),
		n.userData.CalendarsPart(),
		n.directories.Part(),
		n.mailboxes.Moves.Part(),
		n.replicas.Part(),
		n.failover.Part(),
		oldMail,
		files,
		n.userData.MailPart(),
		n.security.forwarding.Part(),
		n.userData.Signatures().Part(),
		withOutbox(n, webmail),
		snoozePart(snoozed),
		n.retention.Part(),
		listOperations,
		listPages,
		n.recall.Part(),
		n.resend.Part(),
		push,
		contacts,
		ldapAddressBookPart(n),
		feeds,
		n.sending.Part(),
		checklistPart(n),
		n.reachability.Part(),
		maintenancePart(n),
		updatesPart(n),
		setupPart(n),
	}, errors.Join(err, listsErr, signInsErr, twoFactorErr, failed, wrong, unread, bad, unseen, appPasswordsErr, filesErr)
}

// poke lets who waits at c look again. It does not wait.
func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
