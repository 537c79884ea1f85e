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
	// template is the name of the page's template, without ".html". The search reads its labels.
	template  string
	details   []detail
	IsCurrent bool
}

// detail is a page that opens from a place, such as the page of one user. The search leads to the place.
type detail struct {
	path     string // "" if it is that of the place
	template string // "" for a page that the search ignores, such as the result of an action
	// operation is one that the page needs besides that of the place. It may be nil.
	operation api.Operation
	// hint tells how to get from the place to the page.
	hint i18n.Text
}

// The hints of details.
const (
	viaUser   = i18n.Text("Select a user in the list first.")
	viaOffice = i18n.Text("Select an office in the list first.")
	viaEntry  = i18n.Text("Select an entry in the list first.")
)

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
		{Title: "Overview", icon: "layout-dashboard", count: countProblems, Places: []place{
			{Title: "Overview", Path: "/", operation: api.Status, template: "overview"},
		}},
		{Title: "Offices", icon: "network", Places: []place{
			{Title: "Offices", Path: "/system", operation: api.MeshHealth, template: "system", details: []detail{
				{path: "/system/office", template: "office", hint: viaOffice},
				{path: removeOfficePath, template: "office-remove", operation: api.RemoveNode, hint: viaOffice},
				{path: candidatePath, template: "candidate", operation: api.ChangeNode},
				{path: "/system/stolen"},
			}},
			{Title: "Add office", Path: addOfficePath, operation: api.CreateToken, template: "office-add", details: []detail{
				{path: mergesPath, template: "merges"},
				{path: relayGuidePath, template: "relay-guide"},
			}},
			{Title: "Connections", Path: connectionsPath, operation: api.Connections, template: "connections"},
			{Title: "Disk space", Path: diskPath, operation: api.DiskSpace, template: "disks"},
			{Title: "What if?", Path: whatIfPath, operation: api.WhatIf, template: "whatif"},
			{Title: "Recover a lost office", Path: recoveryPath, operation: api.RecoveryStatus, template: "recovery"},
		}},
		{Title: "History", icon: "history", Places: []place{
			{Title: "Incidents", Path: historyPath, operation: api.Events, template: "history"},
			{Title: "Log", Path: logPath, operation: api.SearchLog, template: "log"},
		}},
	}
}

func directorySections() []navSection {
	return []navSection{
		{Title: "Users", icon: "user", Places: []place{
			{Title: "Users", Path: "/people", operation: api.Users, template: "people", details: []detail{
				{path: "/people/edit", template: "person", hint: viaUser},
				{path: "/people/mail", template: "mailback", operation: api.ChangeSettings, hint: viaUser},
				{path: filesPath, template: "files", hint: viaUser},
			}},
			{Title: "Import users", Path: "/people/import", operation: api.CreateUser, template: "newcomers", details: []detail{
				{path: "/people/added", template: "added"},
			}},
			{Title: "Directory sync", Path: "/people/directories", operation: api.Directories, template: "directories"},
			{Title: "Secure an account", Path: securePath, operation: api.SecureAccount, template: "secure"},
		}},
		{Title: "Groups and lists", icon: "users", Places: []place{
			{Title: "Groups", Path: groupsPath, operation: api.Groups, template: "groups", details: []detail{
				{template: "group", hint: viaEntry},
			}},
			{Title: "Mailing lists", Path: mailingListsPath, operation: api.MailingLists, template: "mailinglists", details: []detail{
				{path: mailingListPath, template: "mailinglist", hint: viaEntry},
				{path: heldPostPath, template: "heldpost", hint: viaEntry},
			}},
			{Title: "Aliases", Path: aliasesPath, operation: api.Aliases, template: "aliases", details: []detail{
				{template: "alias", hint: viaEntry},
			}},
		}},
		{Title: "Shared mailboxes", icon: "inbox", Places: []place{
			{Title: "Shared mailboxes", Path: "/people/shared", operation: api.SharedMailboxes, template: "sharedmailboxes", details: []detail{
				{template: "shared", hint: viaEntry},
			}},
		}},
		{Title: "Rooms and devices", icon: "door-open", Places: []place{
			{Title: "Rooms and equipment", Path: "/rooms", operation: api.Rooms, template: "rooms", details: []detail{
				{template: "room", hint: viaEntry},
			}},
			{Title: "Printers and scanners", Path: devicesPath, operation: api.Devices, template: "devices", details: []detail{
				{template: "device", hint: viaEntry},
			}},
			{Title: "Phones", Path: phonesPath, operation: api.CompanyPhones, template: "phones"},
		}},
	}
}

func mailSections() []navSection {
	return []navSection{
		{Title: "Message trace", icon: "route", Places: []place{
			{Title: "Message trace", Path: tracePath, operation: api.Trace, template: "trace"},
			{Title: "Remove a message", Path: messageRemovalPath, operation: api.PreviewRemoval, template: "messageremoval"},
		}},
		{Title: "Queue", icon: "hourglass", count: func(s apitypes.Status) int { return s.QueuedMessages }, Places: []place{
			{Title: "Queue", Path: "/mail", operation: api.CompanyQueue, template: "mail"},
		}},
		{Title: "Spam and quarantine", icon: "shield-alert", count: func(s apitypes.Status) int { return s.QuarantinedMessages }, Places: []place{
			{Title: "Quarantine", Path: "/mail/quarantine", operation: api.CompanyQuarantine, template: "quarantine"},
			{Title: "Filter", Path: filterPage, operation: api.CompanyFilter, template: "filter"},
			{Title: "Senders", Path: sendersPath, operation: api.Senders, template: "senders"},
			{Title: "Mail rules", Path: companyRulesPath, operation: api.CompanyRules, template: "companyrules", details: []detail{
				{path: companyRulePath, template: "companyrule"},
			}},
		}},
		{Title: "Domains and DNS", icon: "globe", Places: []place{
			{Title: "Mail domains", Path: domainsPath, operation: api.Domains, template: "domains", details: []detail{
				{path: domainPath, template: "domain", hint: viaEntry},
				{path: footerPath, template: "footer", operation: api.SetFooter, hint: viaEntry},
				{path: mainAddressesPath},
			}},
			{Title: "DNS", Path: "/domain/dns", operation: api.DomainDNS, template: "dns"},
			{Title: "Local DNS", Path: localDNSPath, operation: api.LocalUse, template: "localdns"},
			{Title: "Connect to the Internet", Path: internetPath, operation: api.CheckInternet, template: "internet"},
			{Title: "Collected mailboxes", Path: collectPath, operation: api.CollectedMailboxes, template: "collect"},
		}},
	}
}

func dataSections() []navSection {
	return []navSection{
		{Title: "Replicas and backups", icon: "database-backup", Places: []place{
			{Title: "Replicas", Path: replicasPath, operation: api.ChangeReplicas, template: "replicas"},
			{Title: "Backups", Path: backupsPath, operation: api.Backup, template: "backups"},
			{Title: "Restore from a backup", Path: officeRestorePath, operation: api.Backup, template: "officerestore", details: []detail{
				{path: restoreReportPath},
			}},
			{Title: "Protect the company", Path: protectPath, operation: api.PlanProtection, template: "protect"},
		}},
		{Title: "Archive and retention", icon: "archive", Places: []place{
			{Title: "Archive§folder", Path: "/archive", operation: api.SearchArchive, template: "archive"},
			{Title: "Legal hold", Path: holdsPath, operation: api.Holds, template: "holds"},
			{Title: "Retention", Path: retentionPath, operation: api.Retention, template: "retention"},
		}},
		{Title: "Migration", icon: "import", Places: []place{
			{Title: "Migration", Path: oldMailPath, operation: api.Imports, template: "oldmail"},
		}},
	}
}

func companySections() []navSection {
	return []navSection{
		{Title: "Security", icon: "lock", Places: []place{
			{Title: "Policies", Path: securityPath, operation: api.TwoFactorStatus, template: "security"},
			{Title: "Administrators", Path: administratorsPath, operation: api.Administrators, template: "administrators", details: []detail{
				{path: administratorPath, template: "administrator", hint: viaEntry},
			}},
			{Title: "Access rules", Path: accessPath, operation: api.AccessRules, template: "access"},
			{Title: "Single sign-on", Path: ssoPath, operation: api.SetSingleSignOn, template: "sso"},
			{Title: "Certificate", Path: certificatePath, operation: api.DomainDNS, template: "certificate"},
			{Title: "Sign-in history", Path: signInsPath, operation: api.SearchSignIns, template: "signins"},
			{Title: "Audit log", Path: auditPath, operation: api.SearchAudit, template: "audit"},
		}},
		{Title: "Settings", icon: "settings", Places: []place{
			{Title: "Company", Path: settingsPath, operation: api.Logo, template: "settings", details: []detail{
				{path: logoPath, template: "logo"},
			}},
			{Title: "Mail delivery", Path: mailSettingsPath, operation: api.ChangeSettings, template: "settings-mail"},
			{Title: "Mail clients", Path: clientSettingsPath, operation: api.Settings, template: "settings-clients"},
			{Title: "Alerts", Path: alertSettingsPath, operation: api.SendTestAlert, template: "settings-alerts"},
		}},
		{Title: "Updates", icon: "download", Places: []place{
			{Title: "Updates", Path: updatesPath, operation: api.Updates, template: "updates"},
		}},
	}
}

// accountSection lists the pages that open from the account menu instead of the sidebar.
func accountSection() navSection {
	return navSection{Title: "Your account", Places: []place{
		{Title: "Your account", Path: accountPath, operation: api.ChangeOwnPassword, template: "account"},
		{Title: "API tokens", Path: apiTokensPath, operation: api.APITokens, template: "apitokens"},
	}}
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
				if p.Path == x.path || slices.ContainsFunc(p.details, func(d detail) bool { return d.path != "" && d.path == x.path }) {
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
