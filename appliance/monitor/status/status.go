// Package status computes the health and status of the company's offices for the admin console, the
// command line and the metrics. Each office publishes a Report, and its status combines its own
// observations with the reports of the other offices, labeled with their names. Alerts that persist
// are emailed to the postmaster.
package status

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/knownhosts"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/copyrate"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/monitor/alertmail"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
	"posthouse/transport"
	"posthouse/transport/link"
)

// meshSnapshot describes this office's relationship to the other offices at one moment.
type meshSnapshot struct {
	// Links describes this office's connections to the other offices.
	Links []link.PeerInfo
	// IsRejected is true if the mesh appears to have excluded this office. That means that no office is
	// connected to it, and that an office that can become the master has rejected it as a nonmember.
	IsRejected bool
	// RejectedCondition is the alert to show in that case.
	RejectedCondition alerts.Condition
	// Election is the state of the master election, or nil while this office does not take part in
	// it.
	Election *election.State
	// ReachableCandidate is the name of another reachable office that can become the master, or ""
	// if there is none.
	ReachableCandidate string
	// Forks explains the lack of a master after reverts. It is empty if there is a master.
	Forks membership.ForkExplanation
	// FrozenCondition is the alert that explains why this office's copy of the replicated company
	// configuration is no longer being updated.
	FrozenCondition alerts.Condition
	// IsUnreadable is true if the company configuration was written by a newer version of
	// Posthouse.
	IsUnreadable bool
	// OutdatedCondition is the alert that this office's list of offices may be outdated, because it is rejecting an
	// unrecognized node that may be the current master. Its Name is "" if there is no such alert.
	OutdatedCondition alerts.Condition
	// HubCondition is the alert that some offices can reach each other only through one other office,
	// called the hub. Spokes lists those offices.
	HubCondition alerts.Condition
	// Spokes lists the names of the offices that can reach each other only through one other office; see
	// HubCondition.
	Spokes []string
}

// Reachability reports how the offices can be reached.
type Reachability interface {
	// Summary returns how reachable an office is from the Internet, or nil if it has not been tested.
	Summary(mesh.NodeID) *apitypes.Reachability
	// Hub returns the HubCondition and the Spokes of a meshSnapshot.
	Hub(now time.Time) (alerts.Condition, []string)
}

// Deps holds the dependencies of a Monitor.
type Deps struct {
	Cluster      *membership.Cluster
	Reachability Reachability
	// DescribeNode returns the node's Version and JoiningCompany, and the Domain that it is joining.
	DescribeNode func() apitypes.Status
	// KeyHash returns the hash of the node's key. It and RefreshStoreAlerts are called only while the node is ready.
	KeyHash            func() mesh.KeyHash
	RefreshStoreAlerts func()
	// UserCounts returns the number of users hosted at each office.
	UserCounts func() map[mesh.NodeID]int
	// OutageStart returns when the current outage of the named office began, according to the stored history.
	OutageStart func(office string) (time.Time, bool)
	// RestartOf returns the planned restart that would explain an office's absence now, or nil.
	RestartOf func(mesh.NodeID) *apitypes.PlannedRestart
	// IsDiskFull reports whether an office has announced that its disk is full.
	IsDiskFull func(mesh.NodeID) bool
	// FullMailboxes returns the mailboxes that their home offices report as full, as the keys of a new
	// map. The values start at 0, so that the caller can count each mailbox's waiting messages in it.
	FullMailboxes func() map[mesh.MailboxID]int
	// AcknowledgeDamagedMail ends an alerts.MailLost or alerts.MailRepaired alert.
	AcknowledgeDamagedMail func(ctx context.Context, name, subject string) error
	// AcknowledgeFailover ends the alerts.FailedOver alert at all offices.
	AcknowledgeFailover func(context.Context) error
	// AcknowledgeRestore ends the alerts.OfficeRestored alert with the given subject.
	AcknowledgeRestore func(subject string) error
	// AcknowledgeRevert deletes the report behind the alerts.RolledBack alert.
	AcknowledgeRevert func() error
	// SetupPage returns the URL of a new node's setup page and the code that grants access to it.
	// pageURL is "" if there is no setup page.
	SetupPage func() (pageURL, code string)
	// CollectAlerts calls add for each current alert of the node's other features.
	CollectAlerts func(now time.Time, add func(alerts.Condition))
	// CollectOutboundAlerts calls add for each problem with sending mail to the Internet.
	// hasQueuedMail is true if such mail is queued.
	CollectOutboundAlerts func(now time.Time, hasQueuedMail bool, add func(alerts.Condition))
	// InternetState returns which Internet mail has not worked yet, and whether the company wants to leave it at that.
	InternetState func() (_ apitypes.InternetState, isUnwanted bool)
	// Impact returns the value of Health.Impact for a status that has its alerts.
	Impact func(*apitypes.Status) *apitypes.Impact
	// NotifyPostmaster sends a message to the postmaster.
	NotifyPostmaster func(ctx context.Context, subject, text string) (transport.MessageID, error)
	// DeliveryStatus returns the delivery status of a message for each recipient.
	DeliveryStatus func(transport.MessageID, []domain.Recipient) ([]apitypes.RecipientDelivery, error)
}

// Monitor computes the status of this office and the company. It is safe for concurrent use.
type Monitor struct {
	h      part.Host
	d      Deps
	onsets onsets
	// ownRestart is the planned restart for which this office is stopping, or nil.
	ownRestart atomic.Pointer[apitypes.PlannedRestart]

	// Each of these belongs to one task.
	reporter Reporter
	emailed  *alertmail.Tracker
}

// New returns the status monitor.
func New(h part.Host, d Deps) *Monitor { return &Monitor{h: h, d: d} }

// Part returns the operations, and the tasks that publish reports and email alerts.
func (o *Monitor) Part() part.Part {
	return part.Part{Name: "status", Ops: []api.Route{api.Status.Handle(o.Status), api.SendTestAlert.Handle(o.sendTestAlert)},
		Tasks: []task.Task{{Name: "status report", Delay: reportInterval, Step: task.Every(reportInterval, o.publish)},
			{Name: "alert email", Delay: alertInterval, Step: task.Every(alertInterval, o.emailAlerts)}}}
}

// Status returns the status of this office, the list of offices in the mesh and the active alerts.
func (o *Monitor) Status(ctx context.Context) (apitypes.Status, error) {
	s, _, err := o.collect(ctx)
	if s.Code != "" { // the node is ready
		s.AppliedIndex, _ = o.h.Company.State().Applied()
		h := o.h.Company.State().Hash()
		s.StateHash = hex.EncodeToString(h[:8])
	}
	return s, err
}

// collect returns the status, and the report for the other offices, which is empty until the node is ready. It
// omits AppliedIndex and StateHash, because the hash reads the whole domain state after each change.
func (o *Monitor) collect(ctx context.Context) (s apitypes.Status, is Report, err error) {
	s = o.d.DescribeNode()
	s.State, s.JoinProgress = string(*o.d.Cluster.Peers.Phase.Load()), o.d.Cluster.Members.JoinProgress()
	s.Node, s.Host, s.Domain = o.h.Config.Name, o.h.Config.Host, cmp.Or(o.h.Company.Name(), s.Domain)
	s.AsOf, s.UptimeSeconds = o.h.Company.Now(), int64(time.Since(o.h.Lifecycle.Began).Seconds())
	if err := o.h.Lifecycle.CheckReady(); err != nil {
		s.Health = unreadyHealth(s.Node, err, o.ownRestart.Load())
		s.Conditions, s.Members = o.h.Alerts.Conditions(), []apitypes.Member{}
		return s, is, nil
	}
	s.SetupURL, s.SetupCode = o.d.SetupPage()
	if s.State == string(mesh.Joining) {
		s.JoinAnswer = o.d.Cluster.Members.JoinAnswer()
	}
	o.d.RefreshStoreAlerts()
	o.endAlertsOfFormerOffices()
	disk := o.h.Store.Journal().Disk()
	s.Code, s.StoreBytes, s.StoreLiveBytes = identity.KeyCode(o.d.KeyHash()), disk.Bytes, disk.Live
	state, m := o.h.Company.State(), o.refreshMesh(s.AsOf)
	v := o.h.Offices.View()
	s.Term, s.Generation = v.Authority.Term, v.Authority.Generation
	if v.Master != 0 {
		s.Master = state.NodeName(v.Master)
	}
	rows, err := o.h.Store.Queue().List()
	if err != nil {
		return s, is, err
	}
	w, err := o.sorted(ctx, rows)
	if err != nil {
		return s, is, err
	}
	s.QueuedOnHold = w.heldRecipients
	for _, r := range rows {
		switch r.Key.Scope {
		case transport.ScopeNode:
			if x, ok := state.Node(r.Key.Node); !ok || !x.Member() {
				s.QueuedOnHold += r.Waiting
			}
		case transport.ScopeLocal:
		default:
			s.QueuedExternal += r.Waiting
		}
	}
	paths := map[mesh.NodeID]link.PeerInfo{}
	for _, p := range m.Links {
		paths[p.ID] = p
	}
	s.Members = []apitypes.Member{}
	copyLimits := copyrate.Describe(o.h.Company)
	for _, m := range v.Members {
		q := w.nodes[m.ID]
		x := apitypes.Member{Name: m.Name, ID: m.ID.String(), Host: m.Host, State: string(m.State), Role: string(m.Role),
			Outbound: string(m.Outbound), Version: m.Version, RTTMillis: float64(m.RTT.Microseconds()) / 1000, Path: "none",
			QueuedRecipients: q.Waiting, Since: m.Since, Reachability: o.d.Reachability.Summary(m.ID), IsInMaintenance: m.Maintenance}
		if office, ok := o.h.Company.State().Node(m.ID); ok && office.Candidate() {
			x.IsHostUnresolved = !knownhosts.Resolves(o.h, office.Host)
		}
		if office, ok := o.h.Company.State().Node(m.ID); ok {
			x.IsMetered = placement.IsMetered(o.h.Company.State(), office)
		}
		x.CopyLimit = copyLimits[m.ID]
		if m.State == mesh.Unreachable || m.State == mesh.Left {
			if start, ok := o.d.OutageStart(m.Name); ok && start.Before(x.Since) { // the view begins with this node's start
				x.Since = start
			}
		}
		if q.Messages > 0 {
			x.OldestSeconds = int64(q.Oldest.Seconds())
		}
		if shown := state.OfficeDisplayName(m.Name); shown != m.Name {
			x.DisplayName = shown
		}
		if at := replicas.PlacementOf(state, m.ID).Office; at != 0 && replicas.IsEnabled(state) {
			x.ReplicasAt = state.NodeName(at)
		}
		if d, ok := state.Node(m.ID); ok {
			x.Priority, x.Candidate, x.MX, x.ClientName = d.Priority, d.Candidate(), d.MX, d.ClientName
			if name, ok := clientnames.Of(state, d.ID); ok {
				x.BranchName = name.Host
				x.IsBranchNameInUse = name.IsInUse
			}
			x.Relay = state.IsRelay(d.ID)
			if state.IsUnverified(d.ID) {
				x.IsUnverified, x.ComparisonCode = true, o.d.Cluster.Members.ComparisonCode(d.ID)
			}
			if c, ok := twins.Unrecovered(state, d); ok {
				x.UnrecoveredTwins = c.Others
			}
		}
		x.Twins = paths[m.ID].Twins
		x.IsReverted = m.State == mesh.Serving && o.d.Cluster.Recovery.IsRolledBack(m.ID)
		x.IsEncrypted = diskstate.CanLock(state, m.ID)
		x.IsLocked = x.IsAbsent() && diskstate.IsLocked(o.h, m.ID)
		if m.State != mesh.Serving && len(x.Twins) == 0 && !x.IsLocked {
			x.Restart = o.d.RestartOf(m.ID)
		}
		if port := o.d.Cluster.Peers.MeshPort(m.ID); port != join.DefaultPort {
			x.MeshPort = port
		}
		switch p := paths[m.ID]; {
		case m.ID == o.h.Offices.Self():
			x.Path = "self"
		case p.Connected:
			x.Path, x.TunnelReason = "direct", string(p.UDPFault)
		case p.Via != 0:
			x.Path = "via " + state.NodeName(p.Via)
		}
		s.Members = append(s.Members, x)
	}
	is.ExternalBacklog, is.GatewayBacklog = w.outside.report(s.AsOf), w.toGateway.report(s.AsOf)
	offices := o.others()
	outside := w.addReports(offices, s.AsOf)
	s.OutboundMessages = outside.Messages + w.toGateway.messages
	is.Queue = queueBacklog(rows, s.AsOf).Add(o.atAbsentGateways(rows, s.AsOf))
	if is.Quarantined, err = o.h.Store.Queue().QuarantineLength(); err != nil {
		return s, is, err
	}
	if apitypes.ActorFromContext(ctx).Role != apitypes.OfficeAdmin { // the totals include mail that this role cannot list
		s.QueuedMessages, s.QuarantinedMessages = companyTotals(is, offices, s.AsOf)
	}

	is.OutageBacklog = countQueued(&s, &w, offices)
	is.HeldFor = w.heldFor
	w.omitHeldAtGateways(o.h.Offices.Name(), offices, s.AsOf)

	found := append(o.h.Alerts.Conditions(), o.conditions(&s, &m, &w)...)
	o.onsets.date(found, s.AsOf)
	is.Conditions = silence(v, explainRestarts(&s, found))
	s.Conditions = append(slices.Clip(is.Conditions), RemoteConditions(is.Conditions, offices, s.AsOf)...)
	slices.SortStableFunc(s.Conditions, func(a, b alerts.Condition) int { return int(b.Severity) - int(a.Severity) })
	worst, text := alerts.Summarize(s.Conditions)
	s.Health = apitypes.Health{OK: worst < alerts.SeverityCritical, Level: "ok", Summary: text,
		OutboundSummary: outsideText(outside, w.outside.messages, offices, s.AsOf)}
	if worst > 0 {
		s.Health.Level = worst.String()
	}
	s.Health.Outage = o.describeOutage(&s)
	o.describeInternet(&s.Health)
	if worst > 0 {
		s.Health.Summary = summarize(&s)
	} else if i := slices.IndexFunc(s.Conditions, isRestartNotice); i >= 0 {
		s.Health.Summary = s.Conditions[i].Text
	}
	s.Health.Impact = o.d.Impact(&s) // after the summary, which must be complete without it
	return s, is, nil
}

// refreshMesh updates and returns the state of this office's connections and of the master election.
func (o *Monitor) refreshMesh(now time.Time) meshSnapshot {
	c := o.d.Cluster
	c.Peers.RefreshView()
	m := meshSnapshot{Links: c.Link.Peers(), IsRejected: c.Peers.IsRejected(), ReachableCandidate: c.Elections.ReachableCandidate(),
		IsUnreadable: c.Elections.DataError() != nil}
	m.HubCondition, m.Spokes = o.d.Reachability.Hub(now)
	m.RejectedCondition = c.Members.RejectedCondition()
	m.OutdatedCondition, _ = c.Members.Behind(now)
	if e := c.Elections.Election(); e != nil {
		es := e.State()
		es.Damaged = c.Recovery.ReportableDamage(es.Damaged)
		es.Forked = slices.DeleteFunc(slices.Clone(es.Forked), c.Elections.IsBookkeeping)
		if es.Master == 0 {
			m.Forks = c.Elections.ExplainForks()
		}
		if m.Election = &es; es.Stopped != "" {
			m.FrozenCondition = c.Elections.Frozen(es.Stopped, now)
		}
	}
	return m
}

// Watch calls f with the current status, and again after every change, until f returns false or ctx
// is done. Because round-trip times and ages change constantly, it also calls f every two seconds.
func (o *Monitor) Watch(ctx context.Context, f func(apitypes.Status) bool) error {
	for {
		changed := o.h.Lifecycle.Changes.Wait()
		s, err := o.Status(ctx)
		if err != nil {
			return err
		}
		if !f(s) {
			return nil
		}
		select {
		case <-changed: // merge a burst of changes
			select {
			case <-time.After(50 * time.Millisecond):
			case <-ctx.Done():
			}
		case <-time.After(2 * time.Second):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}
