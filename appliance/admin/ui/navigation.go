package ui

import (
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// place is a page that the navigation links to.
type place struct {
	Title, Path string
	// operation is one that the page cannot do without. Roles that may not call it do not see the link.
	operation api.Operation
	// details are the paths of the pages that open from this one, such as the page of one user.
	details   []string
	IsCurrent bool
}

// navSection is an entry of the sidebar. If it has several places, they are the tabs above its pages.
type navSection struct {
	Title  string
	icon   string
	Places []place
	// count returns the number beside the entry. It may be nil.
	count     func(apitypes.Status) int
	Count     int
	IsCurrent bool
}

// Icon returns the name of the section's icon.
func (s navSection) Icon() string { return s.icon }

// navGroup is a heading in the sidebar, with its entries.
type navGroup struct {
	Title    string
	Sections []navSection
}

// siteMap lists the pages of the console. Each place is at most two clicks away: its section, then its tab.
func siteMap() []navGroup {
	return []navGroup{
		{Sections: meshSections()},
		{Title: "Directory§sidebar", Sections: directorySections()},
		{Title: "Mail", Sections: mailSections()},
		{Title: "Data", Sections: dataSections()},
		{Title: "Company", Sections: companySections()},
	}
}

func meshSections() []navSection {
	return []navSection{
		{Title: "Overview", icon: "layout-dashboard", count: func(s apitypes.Status) int { return len(s.Problems()) }, Places: []place{
			{Title: "Overview", Path: "/", operation: api.Status},
		}},
		{Title: "Offices", icon: "network", Places: []place{
			{Title: "Offices", Path: "/system", operation: api.MeshHealth, details: []string{"/system/office", removeOfficePath, "/system/stolen"}},
			{Title: "Add office", Path: addOfficePath, operation: api.CreateToken, details: []string{mergesPath, relayGuidePath}},
			{Title: "Connections", Path: connectionsPath, operation: api.Connections},
			{Title: "Disk space", Path: diskPath, operation: api.DiskSpace},
			{Title: "Recover a lost office", Path: recoveryPath, operation: api.RecoveryStatus},
		}},
		{Title: "History", icon: "history", Places: []place{
			{Title: "Incidents", Path: historyPath, operation: api.Events},
			{Title: "Log", Path: logPath, operation: api.SearchLog},
		}},
	}
}

func directorySections() []navSection {
	return []navSection{
		{Title: "Users", icon: "user", Places: []place{
			{Title: "Users", Path: "/people", operation: api.Users, details: []string{"/people/edit", "/people/mail", filesPath}},
			{Title: "Import users", Path: "/people/import", operation: api.CreateUser, details: []string{"/people/added"}},
			{Title: "Directory sync", Path: "/people/directories", operation: api.Directories},
		}},
		{Title: "Groups and lists", icon: "users", Places: []place{
			{Title: "Groups", Path: groupsPath, operation: api.Groups},
			{Title: "Mailing lists", Path: mailingListsPath, operation: api.MailingLists, details: []string{mailingListPath, heldPostPath}},
			{Title: "Aliases", Path: aliasesPath, operation: api.Aliases},
		}},
		{Title: "Shared mailboxes", icon: "inbox", Places: []place{
			{Title: "Shared mailboxes", Path: "/people/shared", operation: api.SharedMailboxes},
		}},
		{Title: "Rooms and devices", icon: "door-open", Places: []place{
			{Title: "Rooms and equipment", Path: "/rooms", operation: api.Rooms},
			{Title: "Printers and scanners", Path: devicesPath, operation: api.Devices},
		}},
	}
}

func mailSections() []navSection {
	return []navSection{
		{Title: "Message trace", icon: "route", Places: []place{
			{Title: "Message trace", Path: tracePath, operation: api.Trace},
		}},
		{Title: "Queue", icon: "hourglass", count: func(s apitypes.Status) int { return s.QueuedMessages }, Places: []place{
			{Title: "Queue", Path: "/mail", operation: api.CompanyQueue},
		}},
		{Title: "Spam and quarantine", icon: "shield-alert", count: func(s apitypes.Status) int { return s.QuarantinedMessages }, Places: []place{
			{Title: "Quarantine", Path: "/mail/quarantine", operation: api.CompanyQuarantine},
			{Title: "Filter", Path: filterPage, operation: api.CompanyFilter},
			{Title: "Senders", Path: sendersPath, operation: api.Senders},
			{Title: "Mail rules", Path: companyRulesPath, operation: api.CompanyRules, details: []string{companyRulePath}},
		}},
		{Title: "Domains and DNS", icon: "globe", Places: []place{
			{Title: "Mail domains", Path: domainsPath, operation: api.Domains, details: []string{domainPath, footerPath, mainAddressesPath}},
			{Title: "DNS", Path: "/domain/dns", operation: api.DomainDNS},
			{Title: "Collected mailboxes", Path: collectPath, operation: api.CollectedMailboxes},
		}},
	}
}

func dataSections() []navSection {
	return []navSection{
		{Title: "Replicas and backups", icon: "database-backup", Places: []place{
			{Title: "Replicas", Path: replicasPath, operation: api.ChangeReplicas},
			{Title: "Backups", Path: backupsPath, operation: api.Backup},
			{Title: "Restore from a backup", Path: officeRestorePath, operation: api.Backup, details: []string{restoreReportPath}},
		}},
		{Title: "Archive and retention", icon: "archive", Places: []place{
			{Title: "Archive§folder", Path: "/archive", operation: api.SearchArchive},
			{Title: "Retention", Path: retentionPath, operation: api.Retention},
		}},
		{Title: "Migration", icon: "import", Places: []place{
			{Title: "Migration", Path: oldMailPath, operation: api.Imports},
		}},
	}
}

func companySections() []navSection {
	return []navSection{
		{Title: "Security", icon: "lock", Places: []place{
			{Title: "Policies", Path: securityPath, operation: api.TwoFactorStatus},
			{Title: "Administrators", Path: administratorsPath, operation: api.Administrators, details: []string{administratorPath}},
			{Title: "Access rules", Path: accessPath, operation: api.AccessRules},
			{Title: "Single sign-on", Path: ssoPath, operation: api.SetSingleSignOn},
			{Title: "Certificate", Path: certificatePath, operation: api.DomainDNS},
			{Title: "Sign-in history", Path: signInsPath, operation: api.SearchSignIns},
			{Title: "Audit log", Path: auditPath, operation: api.SearchAudit},
		}},
		{Title: "Settings", icon: "settings", Places: []place{
			{Title: "Company", Path: settingsPath, operation: api.Logo, details: []string{logoPath}},
			{Title: "Mail delivery", Path: mailSettingsPath, operation: api.ChangeSettings},
			{Title: "Mail clients", Path: clientSettingsPath, operation: api.Settings},
			{Title: "Alerts", Path: alertSettingsPath, operation: api.SendTestAlert},
		}},
		{Title: "Updates", icon: "download", Places: []place{
			{Title: "Updates", Path: updatesPath, operation: api.Updates},
		}},
	}
}

// placeKeywords returns, by path, what the search finds a place by besides its title. The results show the words.
func placeKeywords() map[string]string {
	delivery := i18n.Text("smart host, smarthost, relay, message size, max attachment size, quota, mailbox size, recall, footer, disclaimer")
	return map[string]string{
		"/system":             i18n.Text("mesh, node, master, maintenance, stolen server, decommission"),
		"/history":            i18n.Text("outage, downtime, last night, timeline, events"),
		"/people":             i18n.Text("password, offboarding, forwarding, automatic reply, out of office, move mailbox, delete user"),
		addOfficePath:         i18n.Text("join, branch, relay server"),
		groupsPath:            i18n.Text("distribution list, team address"),
		"/people/directories": i18n.Text("Active Directory, LDAP, Samba"),
		"/mail":               i18n.Text("delayed mail, late, bounce, retry"),
		filterPage:            i18n.Text("spam, virus, attachments, rspamd, ClamAV"),
		companyRulesPath:      i18n.Text("transport rules, message filters, Bcc, copy"),
		collectPath:           i18n.Text("POP3 download, fetchmail, provider"),
		sendersPath:           i18n.Text("allowlist, blocklist, whitelist, blacklist"),
		domainsPath:           i18n.Text("domain alias, catch-all, unknown addresses, footer, disclaimer, signature"),
		"/domain/dns":         i18n.Text("MX, SPF, DKIM, DMARC, MTA-STS, zone file"),
		replicasPath:          i18n.Text("failover, copy limit, bandwidth"),
		backupsPath:           i18n.Text("S3 bucket, restore points, backup key"),
		oldMailPath:           i18n.Text("import, old server, Exchange, Microsoft 365, Google, cutover"),
		securityPath:          i18n.Text("two-factor authentication, 2FA, MFA, passkeys, external forwarding"),
		administratorsPath:    i18n.Text("roles, auditor, API tokens, networks allowed to open the console"),
		ssoPath:               i18n.Text("SSO, OpenID Connect, OIDC, Entra ID, Keycloak"),
		certificatePath:       i18n.Text("TLS, SSL, Let's Encrypt, ACME, certificate authority"),
		settingsPath:          i18n.Text("logo, language, time zone, web proxy"),
		mailSettingsPath:      delivery,
		clientSettingsPath:    i18n.Text("ActiveSync, POP3, IMAP, SMTP, ports, server name, LDAP address book, Outlook, local DNS"),
		alertSettingsPath:     i18n.Text("postmaster, abuse, notifications, webhook, test alert, heartbeat"),
		updatesPath:           i18n.Text("version, upgrade, release notes, restart, reboot"),
	}
}

// placeTitle returns the title of the place at path, or "" if there is none.
func placeTitle(path string) string {
	for _, group := range siteMap() {
		for _, s := range group.Sections {
			if i := slices.IndexFunc(s.Places, func(p place) bool { return p.Path == path }); i >= 0 {
				return s.Places[i].Title
			}
		}
	}
	return ""
}

// navigation is the part of the siteMap that one administrator sees on one page.
type navigation struct {
	Groups []navGroup
	// Current is the page's section, or the zero value if it has none.
	Current navSection
}

// Navigation returns the sidebar and the tabs of the page.
func (x *frame) Navigation() (n navigation) {
	for _, group := range siteMap() {
		all := group.Sections
		group.Sections = nil
		for _, s := range all {
			s.Places = slices.DeleteFunc(s.Places, func(p place) bool { return !api.IsAllowed(x.Actor.Role, p.operation) })
			for i, p := range s.Places {
				if p.Path == x.path || slices.Contains(p.details, x.path) {
					s.Places[i].IsCurrent, s.IsCurrent = true, true
					n.Current = s
				}
			}
			if s.count != nil {
				s.Count = s.count(x.Status)
			}
			if len(s.Places) > 0 {
				group.Sections = append(group.Sections, s)
			}
		}
		if len(group.Sections) > 0 {
			n.Groups = append(n.Groups, group)
		}
	}
	return n
}
