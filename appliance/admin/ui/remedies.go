package ui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/journal"
)

const (
	officeRemedy = "/system/office?name="
	// generalRemedy is for the alerts of a later version, and for administrators who may not open the remedy's page.
	generalRemedy = "/help/troubleshooting"
)

// remedy is how the console presents the warnings with certain names.
type remedy struct {
	headline i18n.Text
	path     string // a page of the console or the manual; the alert's office is appended after "="
	names    []string
}

func newRemedy(headline i18n.Text, path string, names ...string) remedy {
	return remedy{headline, path, names}
}

// remedyFor returns a remedy without a headline for a name that this version does not know.
func remedyFor(name string) remedy {
	for _, r := range slices.Concat(officeRemedies(), serverRemedies(), mailRemedies(), dataRemedies(), securityRemedies()) {
		if slices.Contains(r.names, name) {
			return r
		}
	}

	if strings.HasPrefix(name, "join.") { // the failure codes of cluster/join
		return remedy{headline: i18n.Text("The office has not joined"), path: "/help/offices"}
	}
	return remedy{path: generalRemedy}
}

// remedyLink is the data of the template "remedy".
type remedyLink struct {
	Label i18n.Text
	URL   string
}

// Headline returns the headline of an alert, or "" if it has none.
func (*frame) Headline(c alerts.Condition) i18n.Text { return remedyFor(c.Name).headline }

// Remedy returns the link to the page where the administrator can resolve an alert.
func (x *frame) Remedy(c alerts.Condition) remedyLink {
	path := remedyFor(c.Name).path
	if !mayOpenRemedy(x.Actor.Role, path) {
		path = generalRemedy
	}

	if strings.HasSuffix(path, "=") {
		office := c.Subject
		isAboutOffice := slices.ContainsFunc(x.Status.Members, func(m apitypes.Member) bool { return m.Name == office })
		if path == officeRemedy && !isAboutOffice {
			office = cmp.Or(c.Office, x.Status.Node)
		}
		path += url.QueryEscape(office)
	}
	return remedyLink{Label: cmp.Or(placeTitle(path), i18n.Text("What to check")), URL: path}
}

func mayOpenRemedy(role apitypes.Role, path string) bool {
	for _, group := range siteMap() {
		for _, section := range group.Sections {
			if i := slices.IndexFunc(section.Places, func(p place) bool { return p.Path == path }); i >= 0 {
				return api.IsAllowed(role, section.Places[i].operation)
			}
		}
	}
	return role == apitypes.CompanyAdmin || path == officeRemedy || strings.HasPrefix(path, "/help/")
}

func officeRemedies() []remedy {
	return []remedy{
		newRemedy(i18n.Text("Posthouse cannot start"), logPath, alerts.CannotStart),
		newRemedy(i18n.Text("The office is not ready yet"), "/help/offices",
			alerts.NotSetUp, alerts.Joining, alerts.DownloadingSettings),
		newRemedy(i18n.Text("The office has not joined"), "/help/merge", alerts.JoinWaiting, alerts.JoinFailed),
		newRemedy(i18n.Text("An office is unreachable"), officeRemedy, alerts.OfficeUnreachable, alerts.OfficeShutDown),
		newRemedy(i18n.Text("No other office is reachable"), officeRemedy, alerts.OfficeIsolated),
		newRemedy(i18n.Text("The connections depend on one office"), "/system", alerts.SingleHub),
		newRemedy(i18n.Text("The office was removed from the company"), "/help/offices", alerts.OfficeRevoked),
		newRemedy(i18n.Text("A removed office still has users or mail"), recoveryPath, alerts.HomeRevoked),
		newRemedy(i18n.Text("An office has two machines"), officeRemedy, alerts.Twins, alerts.TwinNotChosen, alerts.TwinMail),
		newRemedy(i18n.Text("A host name needs correcting"), officeRemedy, alerts.HostNameDiffers, alerts.HostNameInvalid, alerts.HostNameShared),
		newRemedy(i18n.Text("A new office's code has not been compared"), officeRemedy, alerts.OfficeUnverified),
		newRemedy(i18n.Text("An office is waiting to be unlocked"), officeRemedy, alerts.UnlockRequested),
		newRemedy(i18n.Text("Confirm the recovery key"), officeRemedy, alerts.DiskKeyUnstored),
		newRemedy(i18n.Text("A new office cannot encrypt its disk"), addOfficePath, alerts.CannotEncrypt),
		newRemedy(i18n.Text("A server has not finished joining"), mergesPath, alerts.MergeStalled),
		newRemedy(i18n.Text("Users have lost their addresses"), "/people", alerts.MergeAddressTaken, alerts.AddressTaken),
		newRemedy(i18n.Text("No master is reachable"), "/system", alerts.NoMaster, alerts.OfficeListOutdated),
		newRemedy(i18n.Text("The offices disagree about the master"), "/help/offices", alerts.MasterRejected, alerts.CompanySplit),
		newRemedy(i18n.Text("Users and settings are not up to date"), officeRemedy, alerts.MeshDamaged, alerts.MeshFrozen),
		newRemedy(i18n.Text("Outgoing mail is not signed"), "/help/recovery#recover-at-a-branch", alerts.DKIMUnsigned),
		newRemedy(i18n.Text("A promotion has discarded changes"), "/help/recovery#repeat-discarded-changes",
			alerts.ChangesDiscarded, alerts.UsersMissing, alerts.ReportAwaited),
		newRemedy(i18n.Text("An office is in maintenance"), officeRemedy, alerts.Maintenance),
	}
}

func serverRemedies() []remedy {
	return []remedy{
		newRemedy(i18n.Text("A disk is failing"), officeRemedy,
			alerts.DiskFailing, alerts.DiskHung, alerts.KeyRestored, journal.CondStopped),
		newRemedy(i18n.Text("A disk will soon be full"), diskPath, alerts.DiskFilling, journal.CondScarce),
		newRemedy(i18n.Text("A disk is full"), diskPath, alerts.DiskFull, journal.CondNoSpace),
		newRemedy(i18n.Text("Deleted mail was erased early"), diskPath, alerts.DeletedMailGivenUp),
		newRemedy(i18n.Text("Deleted data is still on a disk"), diskPath, alerts.ErasureOverdue, alerts.MailboxOwnerless),
		newRemedy(i18n.Text("A port cannot be opened"), officeRemedy, alerts.HTTPPortUnavailable, alerts.ListenerPortUnavailable),
		newRemedy(i18n.Text("A proxy is misconfigured"), "/help/proxies", alerts.ProxyUnlisted, alerts.ProxyHeaderMissing),
		newRemedy(i18n.Text("A device needs an office"), devicesPath, alerts.DeviceWithoutOffice),
		newRemedy(i18n.Text("A router hides its clients"), "/help/proxies#stop-trusting-the-router", alerts.RouterTrusted),
		newRemedy(i18n.Text("Outlook cannot show busy times"), "/help/outlook#see-when-colleagues-are-busy", alerts.FreeBusyRefused),
		newRemedy(i18n.Text("A clock may be wrong"), "/help/monitoring#keep-the-clocks-right",
			alerts.ClockUnsynchronized, alerts.ClockDiffers, alerts.ClockJumped),
		newRemedy(i18n.Text("The state of a server is unknown"), officeRemedy, alerts.MachineReportOutdated),
		newRemedy(i18n.Text("A server lacks system updates"), "/help/updates#keep-debian-up-to-date",
			alerts.PackageListsOutdated, alerts.SecurityUpdatesOverdue, alerts.TimeZonesOutdated),
		newRemedy(i18n.Text("A server needs a newer Debian"), "/help/updates#upgrade-from-debian-12-to-13", alerts.SupportEnding),
		newRemedy(i18n.Text("A server needs a restart"), updatesPath, alerts.RestartOverdue),
		newRemedy(i18n.Text("A restart has not finished"), updatesPath, alerts.RestartsStopped),
		newRemedy(i18n.Text("The update has stopped"), updatesPath, alerts.UpdatesStopped),
		newRemedy(i18n.Text("An office gets no updates"), "/help/updates#install-or-replace-the-signing-key", alerts.UpdatesUnavailable),
		newRemedy(i18n.Text("An office needs an update"), updatesPath, alerts.MeshUnreadable, alerts.OfficeTooOld, alerts.SettingsIgnored),
		newRemedy(i18n.Text("The webhook is failing"), alertSettingsPath, alerts.WebhookFailing),
		newRemedy(i18n.Text("The heartbeat is failing"), alertSettingsPath, alerts.HeartbeatFailing),
		newRemedy(i18n.Text("The company settings are nearly full"), "/help/limits#company-settings", alerts.SettingsNearlyFull),
		newRemedy(i18n.Text("A background task keeps failing"), logPath, alerts.TaskFailing, alerts.BookingsNotCompared),
		newRemedy(i18n.Text("An internal error occurred"), logPath, alerts.InternalError),
	}
}

func mailRemedies() []remedy {
	return []remedy{
		newRemedy(i18n.Text("Mail is delayed"), "/mail", alerts.MailDelayed, alerts.OutgoingMailDelayed, alerts.ResendDelayed),
		newRemedy(i18n.Text("Mail is on hold"), "/mail", alerts.MailHeld),
		newRemedy(i18n.Text("Phishing was reported"), messageRemovalPath, alerts.PhishingReported),
		newRemedy(i18n.Text("A client secret needs replacing"), mailSettingsPath, alerts.RouteSecretExpiring),
		newRemedy(i18n.Text("A client secret needs replacing"), oldMailPath, alerts.ImportSecretExpiring),
		newRemedy(i18n.Text("The virus signatures are outdated"), "/help/filter-reference#virus-signatures", alerts.SignaturesOutdated),
		newRemedy(i18n.Text("A mailbox is full"), "/people", alerts.MailboxFull),
		newRemedy(i18n.Text("Nobody reads a mailbox"), "/people", alerts.MailboxAbandoned),
		newRemedy(i18n.Text("The update has paused forwarding"), "/security#forwarding", alerts.ForwardingPaused),
		newRemedy(i18n.Text("The old mail server is unreachable"), domainsPath, alerts.OldServerUnreachable),
		newRemedy(i18n.Text("The old mail server refuses mail"), domainsPath, alerts.OldServerRefuses),
		newRemedy(i18n.Text("External mail cannot be sent"), mailSettingsPath, alerts.InternetUnreachable, alerts.RouteFailing),
		newRemedy(i18n.Text("The DNS resolver for DANE is not working"), "/help/outgoing-mail#verify-servers-with-dane", alerts.ResolverFailing),
		newRemedy(i18n.Text("Outgoing mail lacks a DNS record"), "/domain/dns", alerts.ReverseDNSMissing, alerts.SenderUnlisted,
			alerts.DKIMUnconfirmed),
		newRemedy(i18n.Text("No MX record points to an office"), "/domain/dns", alerts.MXMissing),
		newRemedy(i18n.Text("An office is on a blocklist"), mailSettingsPath, alerts.Blocklisted),
		newRemedy(i18n.Text("A blocklist cannot be checked"), mailSettingsPath, alerts.BlocklistUnchecked),
		newRemedy(i18n.Text("A provider rejects the company's mail"), mailSettingsPath, alerts.ProviderRejects),
		newRemedy(i18n.Text("Review who sends as the company"), sendersPath, alerts.SourcesLearning, alerts.SourcesUndecided),
		newRemedy(i18n.Text("The mail filter is not working"), filterPage, alerts.FilterDown),
		newRemedy(i18n.Text("Attachment search is not working"), "/help/webmail-reference#search-in-attachments", alerts.ExtractorDown),
		newRemedy(i18n.Text("A sender has exceeded the limit"), "/people", alerts.SenderLimitExceeded),
		newRemedy(i18n.Text("A user's mail may be in a loop"), "/mail", alerts.AutomaticMailLimited),
		newRemedy(i18n.Text("A branch sends unusually much mail"), tracePath, alerts.BranchSendsMore, alerts.BranchLimitReached),
		newRemedy(i18n.Text("A branch's mail is held"), "/mail/quarantine", alerts.SenderHeld),
		newRemedy(i18n.Text("A branch has used another sender's address"), tracePath, alerts.SenderMarked),
		newRemedy(i18n.Text("A mail rule does not work"), companyRulesPath, alerts.CompanyRulesUnreadable, alerts.CompanyRulesBroken),
		newRemedy(i18n.Text("A mailbox cannot be collected"), collectPath, alerts.CollectionFailing),
		newRemedy(i18n.Text("Messages remain at a provider"), collectPath, alerts.CollectionOversized, alerts.CollectionUnverified),
		newRemedy(i18n.Text("A mailbox move is incomplete"), "/people", alerts.MoveIncomplete),
		newRemedy(i18n.Text("An import is incomplete"), oldMailPath, alerts.ImportIncomplete),
		newRemedy(i18n.Text("An import needs your decision"), oldMailPath, alerts.ImportDeletionsPending),
	}
}

func dataRemedies() []remedy {
	return []remedy{
		newRemedy(i18n.Text("Mail is damaged or missing"), "/help/troubleshooting#damaged-mail",
			alerts.StoreDamaged, alerts.MailDamaged, alerts.MailLost, journal.CondLogLostEnd),
		newRemedy(i18n.Text("Damaged mail was repaired"), "/help/troubleshooting#damaged-mail", alerts.MailRepaired),
		newRemedy(i18n.Text("The mail index is damaged"), "/help/troubleshooting#check-or-repair-the-mail-store",
			journal.CondViewDamaged, journal.CondViewWrong, journal.CondHistoryLost),
		newRemedy(i18n.Text("The archive may be incomplete"), "/help/archive", alerts.ArchiveUnreadable, alerts.ArchiveReplaced),
		newRemedy(i18n.Text("An office runs on an older copy of its disk"), restoreReportPath, alerts.RolledBack),
		newRemedy(i18n.Text("An office was restored"), restoreReportPath, alerts.OfficeRestored),
		newRemedy(i18n.Text("Mailboxes are waiting for a restore"), officeRestorePath, alerts.RestoreAwaited),
		newRemedy(i18n.Text("Backups are on hold"), recoveryPath, alerts.BackupHeld),
		newRemedy(i18n.Text("Check the backup key"), backupsPath, alerts.BackupKeyUnconfirmed, alerts.BackupKeyReplaced),
		newRemedy(i18n.Text("Confirm the backup key"), protectPath, alerts.BackupKeyUnstored),
		newRemedy(i18n.Text("The company has no backups"), protectPath, alerts.BackupsUndecided, alerts.BackupsBlocked),
		newRemedy(i18n.Text("Mailboxes have no replica"), protectPath, alerts.ReplicasUndecided),
		newRemedy(i18n.Text("A backup has failed"), backupsPath, alerts.BackupOverdue),
		newRemedy(i18n.Text("A backup is missing"), backupsPath, alerts.BackupMissing),
		newRemedy(i18n.Text("New mail is not backed up"), backupsPath, alerts.BackupBehind),
		newRemedy(i18n.Text("The bucket is not up to date"), backupsPath, alerts.BucketBehind, alerts.BucketUnlocked),
		newRemedy(i18n.Text("Backups were deleted from the bucket"), backupsPath, alerts.BucketEmptied),
		newRemedy(i18n.Text("A backup cannot be read"), backupsPath, alerts.BucketUnreadable, alerts.BackupDamaged),
		newRemedy(i18n.Text("Mailboxes have no replica"), replicasPath, alerts.NoCopy, alerts.CopyLost, alerts.ReplicaUnplaced),
		newRemedy(i18n.Text("Replicas are not up to date"), replicasPath,
			alerts.ReplicaDiverged, alerts.ReplicaNoSpace, alerts.ReplicaLagging),
		newRemedy(i18n.Text("A replica has failed a check"), replicasPath, alerts.ReplicaDamaged, alerts.ReplicaDrillFailed),
		newRemedy(i18n.Text("An office was failed over"), replicasPath, alerts.FailedOver),
		newRemedy(i18n.Text("An automatic failover is blocked"), replicasPath, alerts.FailoverBlocked),
		newRemedy(i18n.Text("Former replicas are being kept"), replicasPath, alerts.ReplicaKept),
	}
}

func securityRemedies() []remedy {
	return []remedy{
		newRemedy(i18n.Text("A certificate needs renewing"), certificatePath, alerts.CertificateExpiring, alerts.CAExpiring),
		newRemedy(i18n.Text("Devices need the renewed company certificate"), certificatePath, alerts.CARenewed),
		newRemedy(i18n.Text("Remove the former company CA from devices"), certificatePath, alerts.CAReplaced),
		newRemedy(i18n.Text("An API token expires soon"), administratorsPath, alerts.APITokenExpiring),
		newRemedy(i18n.Text("A certificate cannot be obtained"), certificatePath,
			alerts.CertificateMissing, alerts.PublicCertificateFailed),
		newRemedy(i18n.Text("A branch's name is not in use yet"), localDNSPath, alerts.BranchNameWaiting),
		newRemedy(i18n.Text("A certificate cannot be read"), certificatePath,
			alerts.CertificateDamaged, alerts.CertificateFilesUnusable, alerts.UploadedCertificateDamaged),
		newRemedy(i18n.Text("A stolen server has valid credentials"), "/system/stolen?name=",
			alerts.PasswordsExposed, alerts.CredentialsExposed),
		newRemedy(i18n.Text("Offices still trust a stolen server"), "/help/recovery#after-a-theft", alerts.StolenKeyTrusted),
		newRemedy(i18n.Text("A password may have been guessed"), signInsPath, alerts.PasswordGuessed),
		newRemedy(i18n.Text("A directory cannot be read"), "/people/directories",
			alerts.DirectoryUnavailable, alerts.DirectorySyncFailed, alerts.DirectoryRightMissing),
		newRemedy(i18n.Text("A directory sync needs your decision"), "/people/directories", alerts.DirectoryRemovalsPending),
		newRemedy(i18n.Text("An access rule does not work"), accessPath, alerts.AccessRulesUnreadable, alerts.AccessRulesDangling),
		newRemedy(i18n.Text("Users lack two-factor authentication"), securityPath, alerts.TwoFactorDeadline),
		newRemedy(i18n.Text("A directory needs a new CA certificate"), "/people/directories", alerts.DirectoryCAExpiring),
		newRemedy(i18n.Text("Single sign-on needs a new CA certificate"), ssoPath, alerts.SSOCAExpiring),
		newRemedy(i18n.Text("A client secret needs replacing"), ssoPath, alerts.SSOSecretExpiring),
		newRemedy(i18n.Text("Single sign-on needs a new redirect URI"), ssoPath, alerts.SSORedirectPending),
		newRemedy(i18n.Text("Single sign-on is failing"), ssoPath, alerts.SSOClientRejected, alerts.SSOAddressUnverified),
		newRemedy(i18n.Text("The audit log is growing unusually fast"), auditPath, alerts.AuditFlood),
	}
}
