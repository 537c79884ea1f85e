package appliance

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/admin/checklist"
	"posthouse/appliance/admin/companysettings"
	"posthouse/appliance/admin/confirm"
	"posthouse/appliance/admin/protect"
	"posthouse/appliance/admin/setup"
	"posthouse/appliance/admin/ui"
	"posthouse/appliance/admin/webserver"
	"posthouse/appliance/certs/manager"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/metrics"
	"posthouse/appliance/core/webproxy"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/dnscheck"
	"posthouse/appliance/mailflow/listeners"
	"posthouse/appliance/mailflow/outbound"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/activity"
	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/monitor/diskspace"
	"posthouse/appliance/monitor/doctor"
	"posthouse/appliance/monitor/logs"
	"posthouse/appliance/monitor/meshhealth"
	"posthouse/appliance/monitor/scenariofile"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/monitor/supportreport"
	"posthouse/appliance/monitor/timeline"
	"posthouse/appliance/security/factors/policy"
	"posthouse/appliance/security/forwarding"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/activesync"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/appliance/webapp/mailaccess"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// newSettings lists the features' contributions to the company settings.
func newSettings(n *Node) *companysettings.Service {
	type (
		view    = *apitypes.Settings
		request = apitypes.SettingsChange
		command = *domain.SetSettings
	)
	return companysettings.New(n.host("settings"), []companysettings.Contribution{{
		Read: func(s view) {
			s.SmarthostUser, s.MTASTS = outbound.SmarthostUserKey.Get(n.state), string(n.sending.Mode())
			s.DANE, s.DANEExempt = n.sending.DANE()
		},
		Change: func(ctx context.Context, r request, c command) error { return n.sending.Change(ctx, r, c) },
	}, companysettings.Postmaster(n.state, n.accounts), {
		Read: func(s view) { s.WebProxy = webproxy.Show(n.state) },
		Change: func(ctx context.Context, r request, c command) error {
			return webproxy.Change(ctx, n.state, r.WebProxy, c)
		},
	}, {
		Read: func(s view) { s.ACME = manager.ACMESetting.Get(n.state) },
		Change: func(ctx context.Context, r request, c command) error {
			if r.ACME != nil {
				manager.ACMESetting.MustPut(c.Values, *r.ACME)
			}
			return cmp.Or(manager.CheckACME(c.Values[manager.ACMESetting.Name]), n.certs.CheckSharedName(ctx, r))
		},
	}, {
		Read: func(s view) { s.Recall = !recall.IsOff.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			if r.Recall == nil {
				return nil
			}
			return recall.IsOff.Put(c.Values, !*r.Recall)
		},
	}, {
		Read: func(s view) { s.SendOnBehalf = !sharing.IsOnBehalfOff.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			if r.SendOnBehalf == nil {
				return nil
			}
			return sharing.IsOnBehalfOff.Put(c.Values, !*r.SendOnBehalf)
		},
	}, {
		Read: func(s view) { s.GreetingDelaySeconds = listeners.GreetingDelay.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			return listeners.ChangeGreetingDelay(r.GreetingDelaySeconds, c.Values)
		},
	}, {
		Read: func(s view) { s.OutageAccess = !replicas.IsReadingOff.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			if r.OutageAccess == nil {
				return nil
			}
			return replicas.IsReadingOff.Put(c.Values, !*r.OutageAccess)
		},
	}, {
		Read: func(s view) { s.AttachmentSearch = !mailaccess.IsAttachmentSearchOff.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			if r.AttachmentSearch == nil {
				return nil
			}
			return mailaccess.IsAttachmentSearchOff.Put(c.Values, !*r.AttachmentSearch)
		},
	}, {
		Read: func(s view) { s.LDAPAddressBook = listeners.LDAP.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			return listeners.PutSwitch(listeners.LDAP, r.LDAPAddressBook, c.Values)
		},
	}, {
		Read: func(s view) {
			s.ActiveSync = devices.IsOn.Get(n.state)
			s.PhoneScreenLock = devices.NeedsScreenLock.Get(n.state)
		},
		Change: func(_ context.Context, r request, c command) error {
			return devices.PutSettings(r.ActiveSync, r.PhoneScreenLock, c.Values)
		},
	}, {
		Read: func(s view) { s.POP3 = listeners.POP3.Get(n.state) },
		Change: func(_ context.Context, r request, c command) error {
			return listeners.PutSwitch(listeners.POP3, r.POP3, c.Values)
		},
	}, {
		Read: func(s view) {
			p := signin.PolicyOf(n.state)
			s.TwoFactor, s.TwoFactorDeadline = string(p.Mode), p.Deadline
		},
		Change: func(ctx context.Context, r request, c command) error {
			return policy.AddSettings(ctx, n.state, r, n.company.Now(), c.Values)
		},
		Confirm: func(ctx context.Context, r request, _ apitypes.Confirmation) (apitypes.Confirmation, error) {
			return n.security.policy.ConfirmChange(ctx, r) // first: it starts the confirmation
		},
	}, {
		Read: func(s view) { s.ExternalForwarding = n.forwardingPolicy().Setting() },
		Change: func(ctx context.Context, r request, c command) error {
			if r.ExternalForwarding == nil {
				return nil
			}
			value, err := n.forwardingPolicy().StoredValue(ctx, *r.ExternalForwarding)
			if err != nil {
				return err
			}
			return forwarding.SettingKey.Put(c.Values, value)
		},
		Confirm: func(ctx context.Context, r request, c apitypes.Confirmation) (apitypes.Confirmation, error) {
			if r.ExternalForwarding == nil {
				return c, nil
			}
			return n.security.forwarding.AddConfirmation(ctx, c, *r.ExternalForwarding)
		},
	}, {Read: func(s view) {
		m, _ := n.autoconfig.Servers("")
		s.LocalDNS, s.MailServers = dnscheck.LocalRecord(n.host("sending")), apitypes.MailServers{Host: m.Host, IMAPPort: m.IMAPPort,
			SubmissionPort: m.SubmissionPort, POP3Port: m.POP3Port, LDAPPort: m.LDAPPort, LDAPBase: m.LDAPBase, HTTPSPort: m.HTTPSPort}
		if n.state.IsRelay(n.record.NodeID) {
			s.LocalDNS = nil // its network has no users
		}
	}}}...)
}

func (n *Node) newConsole() (*ui.Server, error) {
	return ui.New(ui.Deps{API: n.operations(), WatchStatus: n.status.Watch, Company: n.company, Offices: n.cluster.Members,
		Logins: n.logins, Gate: n.security.gate, Networks: n.security.rules, Notifier: n.security.policy, Logo: n.logo, Lifecycle: &n.life,
		TwoFactor: new(twoFactorDeps(n)), PublicRoutes: n.parts.publicHandlers(), OfficeName: n.cfg.Name, Log: n.logger("web"),
		CheckPorts: func() error { return listener.CheckOpen(n.alerts.Conditions()) },
		Metrics:    metrics.New(n.status.Status, n.counters.Histogram, n.store, n.failover, n.disk, n.certs, n.backups)})
}

// servePages opens the control socket and the HTTPS port.
func (n *Node) servePages(g *lifecycle.Group) error {
	console, err := n.newConsole()
	if err != nil {
		return err
	}
	return webserver.Start(n.host("web"), g, webserver.Deps{Console: console, Certificates: n.certs,
		Wrap: func(h http.Handler) http.Handler {
			h = n.branchNames.Restrict(h, slices.Concat(autoconfig.Paths, calendarserver.ClientPaths, activesync.Paths)...)
			// Tunnels come first: QUIC authenticates them, and an office that is catching up may depend on one.
			return n.proxies.Handler(n.cluster.Tunnels.Wrap(n.setup.RedirectToSetup(n.cluster.CatchUp.Hold(h))))
		}})
}

// ApplySavedNames returns cfg with the name and the host name under which the node runs; see record.Record.Apply.
func ApplySavedNames(cfg *config.Config, env environment.Environment) *config.Config {
	f := record.New(env.Files, cfg.DataDir)
	if f.Open(env.Random) != nil {
		return cfg // Run reports a damaged record
	}
	return f.Get().Apply(cfg)
}

func newFirstSetup(n *Node) (*setup.Wizard, error) {
	return setup.New(n.host("setup"), setup.Deps{Node: n.cluster.Members, Status: n.status.Status, CancelJoin: n.cluster.Members.CancelJoin,
		DNSRecords: n.sending.FirstRecords, HTTPSPort: autoconfig.PortOf(n.cfg.Listen.HTTPS, 443),
		Restores:   n.mailboxes.Restores,
		IsMember:   func() bool { return n.record.Get().Member },
		SaveHost:   func(host string) error { return n.cluster.Members.SaveNames(n.cfg.WithHost(host).Name, host) },
		Restart:    func(a *setup.Access) { n.life.Running.Fail(&RestartError{access: a}) },
		SourceAddr: func() (netip.Addr, error) { return n.env.SourceAddr(dnscheck.Unassigned[0]) }})
}

func newConfirmations(n *Node) *confirm.Builder {
	return confirm.New(n.host("confirm"), confirm.Deps{ListReferences: n.references.List, Administrators: n.accounts.Administrators,
		FindQueued: n.queueAdmin.Find, ListQuarantined: n.queueAdmin.ListQuarantined, Replicas: replicaChecks{n},
		DescribeAccessRules: n.security.rules.DescribeOfficeRemoval, PromoteToMaster: n.cluster.Elections.Promote,
		UnreachableVoters: n.cluster.Elections.UnreachableVoters,
		PromotionAdvice:   n.mailboxes.Restores.PromotionAdvice,
		CheckNewHost:      n.cluster.Members.CheckNewHost,
		RecordsForHost:    n.sending.RecordsForHost,
		MailboxSizes:      n.mailboxes.Sizes,
		ArchiveStatus:     func(ctx context.Context) (apitypes.Archive, error) { return api.Archive.Call(ctx, n.API()) },
		BackupStatus:      func(ctx context.Context) (apitypes.Backup, error) { return api.Backup.Call(ctx, n.API()) },
		Outbound:          n.sending.Outbound})
}

func checklistPart(n *Node) Part {
	protections := newProtect(n)
	return checklist.New(n.host("firststeps"), checklist.Deps{UserCounts: n.accounts.UserCounts, HasFilter: n.filter.IsEnabled,
		BackupKey: n.backups.PublicKey, PendingInvitations: n.accounts.InvitedCount, HasTrustedCertificate: n.autoconfig.HasTrustedCertificate,
		WhatIf: n.whatIf.Answer, IsProtectionDecided: func() bool { return len(protections.Choices().Undecided()) == 0 },
		InternetState: n.internetMail.State, CachedDNS: n.sending.CachedDNS, CheckDNS: func(ctx context.Context) error {
			_, err := n.sending.DNS(ctx, apitypes.DNSRequest{Check: true})
			return err
		}}).Part()
}

func newProtect(n *Node) *protect.Service {
	return protect.New(n.host("protect"), protect.Deps{
		API:               sync.OnceValue(n.API),
		IsFilterOn:        n.filter.IsEnabled,
		IsFilterAutomatic: n.filter.IsAutomatic,
		IsArchiveOn:       n.archives.IsOn,
		BackupKey:         n.backups.PublicKey,
		Usage:             n.failover.Usage,
		StartBackups:      n.backups.StartWaiting,
	})
}

func newStatus(n *Node) *status.Monitor {
	return status.New(n.host("status"), status.Deps{Cluster: n.cluster, Reachability: n.reachability,
		UserCounts: n.accounts.UserCounts, FullMailboxes: n.space.FullMailboxes, CollectOutboundAlerts: n.sending.Conditions,
		IsDiskFull:         func(id mesh.NodeID) bool { return n.space.Notices.Full(id) },
		KeyHash:            func() mesh.KeyHash { return n.cluster.Key.Hash() },
		RefreshStoreAlerts: n.store.UpdateAlerts,
		RestartOf:          restartPlans(n).RestartOf,
		InternetState:      n.internetMail.State,
		Impact:             n.whatIf.Impact,
		OutageStart:        n.timeline.OutageStart,
		SetupPage:          func() (url, code string) { return n.setup.Page() },
		DescribeNode: func() apitypes.Status {
			return apitypes.Status{Version: n.version, JoiningCompany: n.switchover.Switchover.Plan().Company, Domain: n.record.Get().Domain}
		},
		AcknowledgeRestore:  n.mailboxes.Restores.AcknowledgeRestore,
		AcknowledgeFailover: n.failover.AcknowledgeAutomatic,
		AcknowledgeRevert:   n.mailboxes.Restores.AcknowledgeRevert,
		AcknowledgeDamagedMail: func(ctx context.Context, name, subject string) error {
			if n.mailboxes.Moves.AcknowledgeLoss(subject) {
				return nil
			}
			return n.mailboxes.Repairs.Acknowledge(ctx, name, subject)
		},
		CollectAlerts: func(now time.Time, add func(alerts.Condition)) {
			for _, p := range n.parts {
				if p.Conditions != nil {
					p.Conditions(now, add)
				}
			}
		},
		NotifyPostmaster: func(ctx context.Context, subject, text string) (transport.MessageID, error) {
			return n.mailer.Alert(ctx, n.sending, subject, text)
		},
		DeliveryStatus: func(id transport.MessageID, to []domain.Recipient) ([]apitypes.RecipientDelivery, error) {
			return n.history.DeliveryStatus(historyDeps(n), id, to)
		}})
}

func newTimeline(n *Node) *timeline.Service {
	return timeline.New(n.host("timeline"), timeline.Deps{Counts: n.counters.Snapshot,
		UserCounts: func() map[mesh.NodeID]int { return n.accounts.UserCounts() },
		RestartOf:  restartPlans(n).RestartOf,
		Starts:     func() uint64 { return n.record.Boot },
		Links:      func() []link.PeerInfo { return n.cluster.Link.Peers() },
		Queues:     func() ([]queue.DestRow, error) { return n.queue.List() },
		Dial: func(ctx context.Context, to mesh.NodeID, service string, class link.Class) (net.Conn, error) {
			return n.offices.Dial(ctx, to, service, class)
		},
		FreeDiskBytes: func() int64 {
			_, free, _ := n.store.Journal.View().Capacity() // 0 means unknown
			return free
		}})
}

func newDiskMonitor(n *Node) *diskspace.Monitor {
	return diskspace.New(n.host("diskspace"), func() (total, free int64, err error) { return n.store.Journal.View().Capacity() })
}

func newMeshHealth(n *Node) *meshhealth.Monitor {
	return meshhealth.New(n.host("mesh"), meshhealth.Deps{Ports: &n.ports, UserCounts: n.accounts.UserCounts,
		FullMailboxes: n.space.FullMailboxes, IsDiskFull: func(id mesh.NodeID) bool { return n.space.Notices.Full(id) },
		RestartOf:    restartPlans(n).RestartOf,
		IsDiskHung:   n.cluster.Peers.IsDiskHung,
		IsRolledBack: n.cluster.Recovery.IsRolledBack,
		Internet:     n.whatIf.InternetLines,
		Flows:        n.counters.Flows,
		Rank:         n.cluster.Peers.Rank,
		Links:        func() []link.PeerInfo { return n.cluster.Link.Peers() },
		Traffic:      func() map[link.Class]link.Traffic { return n.cluster.Link.Traffic() },
		Queue:        func() meshhealth.Queue { return n.queue },
		Disk:         func() (total, free int64, err error) { return n.store.Journal.View().Capacity() },
		Certificate:  func() (*tls.Certificate, error) { return n.certs.Show(&tls.ClientHelloInfo{ServerName: n.cfg.Host}) },
		Dial: func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			return n.cluster.Link.Dial(ctx, to, service, link.Control)
		}})
}

func newActivity(n *Node) *activity.Recorder {
	h := n.host("activity")
	return activity.New(h, activity.Deps{
		Root:     os.DirFS("/"),
		Links:    func() []link.PeerInfo { return n.cluster.Link.Peers() },
		Flows:    n.counters.Flows,
		MeshPort: n.cluster.Peers.MeshPort,
		Probe: func(ctx context.Context, address string) apitypes.Finding {
			return doctor.CheckOffice(ctx, *h.Env, address)
		},
	})
}

func scenarioPart(n *Node, health *meshhealth.Monitor) Part {
	return scenariofile.New(n.host("scenario"),
		scenariofile.Deps{Health: health.DescribeMesh, Statistics: n.timeline.Statistics, IsArchiveOn: n.archives.IsOn}).Part()
}

func supportReportPart(n *Node) Part {
	return supportreport.New(n.host("support"), supportreport.Deps{
		Node:  sync.OnceValue(n.API), // the operations exist only after all parts do
		Check: func(ctx context.Context) []apitypes.Finding { return n.checkInternet(ctx, "").Findings },
	}).Part()
}

func logsPart(n *Node) Part { return logs.Service{Host: n.host("logs"), Buffer: n.recentLog}.Part() }
func connectionsPart(n *Node) Part {
	return connections.New(n.host("connections"), &n.connections).Part()
}

// trackSession returns a function that lists a user's session on the Connections page until its result is called.
func (n *Node) trackSession(p signin.Protocol, user mesh.ID, client netip.Addr, via mesh.NodeID) func(disconnect func()) (remove func()) {
	return n.connections.Tracker(connections.Connection{Protocol: string(p), User: user, Client: client, Via: via})
}

func newAudit(n *Node) *audit.Log {
	return audit.New(n.host("audit"), audit.Deps{Describe: tracking.DescribeCommand,
		ActorOf: func(a *domain.Admin) apitypes.Actor { return n.accounts.Actor(a) }})
}
