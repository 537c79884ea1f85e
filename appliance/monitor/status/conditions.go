package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// conditions returns the alerts that this node computes on demand.
func (o *Monitor) conditions(s *apitypes.Status, m *meshSnapshot, w *waits) (out []alerts.Condition) {
	add := func(c alerts.Condition) {
		c.SeverityName = c.Severity.String()
		out = append(out, c)
	}
	switch mesh.State(s.State) {
	case mesh.Fresh:
		c := alerts.Criticalf(alerts.NotSetUp, "", "This office does not belong to a company yet, so it does not accept mail.").
			WithNext("To set up a new company, run: posthouse init. If another office already runs Posthouse, run: posthouse join. " +
				"To restore a lost office, run: posthouse restore --from.")
		if page, code := o.d.SetupPage(); page != "" { // so far, only this machine's administrators can see the status
			c = c.WithNext("%v Or open %s in a browser and enter the code %s.", c.NextPhrase(), page, code)
		}
		add(c.WithSince(o.h.Lifecycle.Began.UTC()))
		return out
	case mesh.Joining:
		c := alerts.Noticef(alerts.Joining, "", "This office is joining the company.").WithSince(o.h.Lifecycle.Began.UTC())
		if page, code := o.d.SetupPage(); page != "" {
			c = c.WithNext("To follow the progress or choose another method, open %s in a browser and enter the code %s.", page, code)
		}
		hasFailure := slices.ContainsFunc(o.h.Alerts.Conditions(), func(c alerts.Condition) bool { return c.Subject == "join" })
		if !hasFailure { // a failed attempt is already reported as the problem
			c = c.WithText("This office is joining the company and does not accept mail yet.")
			c.Severity = alerts.SeverityCritical
		}
		add(c)
		return out
	}
	if m.IsRejected {
		c := m.RejectedCondition
		c.Since = s.AsOf
		add(c)
		return out // it explains why the other offices are unreachable
	}
	if !o.h.Company.State().Founded() && !m.IsUnreadable {
		add(alerts.Condition{Name: alerts.DownloadingSettings, Severity: alerts.SeverityCritical, Since: s.AsOf,
			Text:     "This office has joined and is downloading the company's users and settings; it will accept mail shortly.",
			NextStep: "No action is needed."})
	}
	o.linkConditions(s, m, add)
	o.tunnelConditions(m, add)
	for _, x := range o.h.Company.State().Members() {
		if o.d.Cluster.Peers.IsDiskHung(x.ID) {
			add(o.hungDiskCondition(x, s.AsOf))
		}
		if o.d.IsDiskFull(x.ID) {
			add(alerts.Criticalf(alerts.DiskFull, x.Name, "The disk at the office %s is full: mail for its users is queued.", x.Name).
				WithNext("Free up disk space at that office; queued mail will then be delivered automatically.").WithSince(s.AsOf))
		}
	}
	o.waitConditions(w, s.AsOf, add)
	o.peopleWithoutHome(w, s.AsOf, add)
	if m.Election != nil {
		o.masterConditions(s, m, add)
	}
	o.d.CollectAlerts(s.AsOf, add)
	return out
}

// linkConditions reports the offices that are unreachable, or reachable only through others.
func (o *Monitor) linkConditions(s *apitypes.Status, m *meshSnapshot, add func(alerts.Condition)) {
	self, name := o.h.Offices.Self(), o.h.Offices.Name()
	people := func(home mesh.NodeID) string {
		return apitypes.Pluralize(o.d.UserCounts()[home], "user", "users")
	}
	alone, expected := true, 0
	for _, x := range s.Members {
		isSilent := x.State == string(mesh.Unreachable) && !x.IsLocked // a locked office's requests prove that the line works
		alone = alone && (x.Path == "self" || isSilent)
		if x.Path != "self" && !x.IsInMaintenance {
			expected++
		}
	}
	isTwin := o.d.Cluster.Link.IsTwin() // that alert explains the lost connections
	alone = alone && (expected > 1 || isTwin)
	if alone && !isTwin {
		var since time.Time
		for _, x := range s.Members {
			if x.Path != "self" && x.Since.After(since) {
				since = x.Since
			}
		}
		c := alerts.Warningf(alerts.OfficeIsolated, "",
			"%s has been isolated from all other offices since %s. Local mail still works for its %s.",
			name, apitypes.FormatTime(since, s.AsOf), people(self)).WithSince(since).
			WithNext("Mail for the other offices is queued here. Check this office's Internet connection and UDP port %s.",
				o.d.Cluster.Peers.MeshPort(self))
		if diskstate.CanLock(o.h.Company.State(), self) {
			c = c.WithNext("%v Do not restart this server without its recovery key.", c.NextPhrase())
		}
		add(c)
	}
	cut := map[mesh.NodeID]bool{}
	for _, p := range m.Links {
		cut[p.ID] = p.Met && !p.Connected && time.Since(p.Since) < recentLinkLoss
	}
	var indirect []apitypes.Member
	if m.Spokes != nil {
		add(m.HubCondition)
	}
	for _, x := range s.Members {
		id, _ := mesh.ParseNodeID(x.ID)
		addOutage := func(c alerts.Condition) { add(withUnlockAdvice(withQueued(c, x), x).WithSince(x.Since)) }
		since := apitypes.FormatTime(x.Since, s.AsOf)
		switch {
		case slices.ContainsFunc(m.Links, func(p link.PeerInfo) bool { return p.ID == id && len(p.Twins) > 0 }): // it has its own alert
		case x.IsLocked: // likewise
		case x.State == string(mesh.Unreachable) && !alone:
			c := alerts.Warningf(alerts.OfficeUnreachable, x.Name, "%s has been unreachable since %s.", x.Name, since).
				WithNext("Mail between that office's %s and the other offices is queued. "+
					"Check the office's power, Internet connection and UDP port %s.", people(id), o.d.Cluster.Peers.MeshPort(id))
			if replicas.IsLost(o.h.Company.State(), id) {
				c = c.WithNext("That office's users failed over to another office. Start its server again and move the users back, " +
					"or revoke its access if it will not return.")
			}
			addOutage(c)
		case x.State == string(mesh.Left):
			addOutage(alerts.Warningf(alerts.OfficeShutDown, x.Name, "%s was shut down at %s.", x.Name, since).
				WithNext("Start that office's server again; queued mail will then be delivered automatically."))
		case strings.HasPrefix(x.Path, "via ") && slices.Contains(m.Spokes, x.Name) && slices.Contains(m.Spokes, name): // see HubCondition
		case strings.HasPrefix(x.Path, "via ") && cut[id]:
			add(alerts.Noticef(alerts.DirectConnectionLost, x.Name, "The direct connection to %s is down; mail is routed %s.", x.Name, x.Path).
				WithNext("Check the network connection between the two offices.").WithSince(x.Since))
		case strings.HasPrefix(x.Path, "via "):
			indirect = append(indirect, x)
		}
	}
	if len(indirect) > 0 {
		add(indirectLinks(indirect))
	}
}

// withQueued adds the mail that waits for an office, at all offices, to the alert about its outage.
func withQueued(c alerts.Condition, office apitypes.Member) alerts.Condition {
	count := office.QueuedMessages()
	if count == 0 {
		return c
	}
	return c.WithText("%v %v", c.TextPhrase(),
		phrase.Plural("%d message is queued for that office.|%d messages are queued for that office.", count))
}

// withUnlockAdvice adds to the alert about an encrypted office's outage that it may be locked, which it cannot report without a line.
func withUnlockAdvice(c alerts.Condition, office apitypes.Member) alerts.Condition {
	if !office.IsEncrypted {
		return c
	}
	return c.WithNext("%v %v", c.NextPhrase(), apitypes.UnlockAdvice(office.Name))
}

// tunnelConditions reports the offices that are connected over HTTPS, in one alert for each reason.
func (o *Monitor) tunnelConditions(m *meshSnapshot, add func(alerts.Condition)) {
	for _, fault := range []link.UDPFault{link.UDPBlocked, link.UDPSizeLimited} {
		var names []string
		var since time.Time
		for _, p := range m.Links {
			if p.UDPFault == fault {
				names = append(names, o.h.Company.State().NodeName(p.ID))
				if since.IsZero() || p.Since.Before(since) {
					since = p.Since
				}
			}
		}
		if len(names) == 0 {
			continue
		}
		slices.Sort(names)
		c := alerts.Noticef(alerts.Tunneled, string(fault), "Traffic to %s uses HTTPS because there is no response over UDP.",
			apitypes.FormatList(names))
		if fault == link.UDPSizeLimited {
			c = c.WithText("Traffic to %s uses HTTPS because full-size UDP packets are lost.", apitypes.FormatList(names))
		}
		add(c.WithSince(since.UTC()).WithNext("Mail is not affected. To return to UDP, which is faster, allow UDP port %s between the offices "+
			"and make sure that the MTU is at least 1280.", o.d.Cluster.Peers.MeshPort(o.h.Offices.Self())))
	}
}

// masterConditions reports why the company cannot be changed, and the changes that a promotion discarded.
func (o *Monitor) masterConditions(s *apitypes.Status, m *meshSnapshot, add func(alerts.Condition)) {
	es := m.Election
	switch {
	case es.Stopped != "":
		add(m.explainFrozen())
	case es.Apart:
		add(alerts.Condition{Name: alerts.CompanySplit, Severity: alerts.SeverityCritical, Since: s.AsOf,
			Text: "Two offices were promoted manually while disconnected from each other, and each side now has its own users and settings.",
			NextStep: "Choose which side to keep, then run this command at one of its offices: posthouse mesh promote --yes. " +
				"The other side will adopt that side's users and settings and list the changes that were discarded."})
	case o.d.Cluster.Peers.IsDiskHung(o.h.Offices.Self()): // this office does not learn of the other offices' master
	case es.Master == 0 && mesh.State(s.State) != mesh.Left:
		if m.OutdatedCondition.Name != "" && m.Forks.Next == nil { // a machine has an unknown key until its restore
			add(m.OutdatedCondition)
			break
		}
		text, next := o.noMaster(m)
		add(m.explainForks(alerts.Condition{Name: alerts.NoMaster, Severity: alerts.SeverityWarning, Since: s.AsOf, Text: text, NextStep: next}))
	}
	if es.Damaged != "" {
		add(alerts.Condition{Name: alerts.MeshDamaged, Severity: alerts.SeverityWarning, Since: o.h.Lifecycle.Began.UTC(),
			Text: apitypes.FormatSentence("this office's copy of the users and settings was damaged and is being downloaded again from " +
				"the master: " + es.Damaged),
			NextStep: "Check the disk; to locate the damage, stop Posthouse and run: posthouse store verify."})
	}
	if len(es.Forked) > 0 {
		add(alerts.Condition{Name: alerts.ChangesDiscarded, Severity: alerts.SeverityWarning, Since: s.AsOf, Text: forkedText(len(es.Forked)),
			NextStep: "List the discarded changes with posthouse mesh discarded, redo the ones that you still need, then run: posthouse mesh " +
				"discarded --dismiss."})
	}
}

// explainForks replaces the texts of an alert about the lack of a master with what is known about reverted offices.
func (m *meshSnapshot) explainForks(c alerts.Condition) alerts.Condition {
	if m.Forks.Text != nil {
		c = c.WithText("%v", m.Forks.Text)
	}
	if m.Forks.Next != nil {
		c = c.WithNext("%v", m.Forks.Next)
	}
	return c
}

// explainFrozen is explainForks for a reverted only voter, whose own text advises promoting the other office.
func (m *meshSnapshot) explainFrozen() alerts.Condition {
	switch c := m.FrozenCondition; {
	case m.IsUnreadable || m.Forks.Next == nil:
		return c
	case m.Forks.IsNewest:
		return m.explainForks(c)
	default:
		return c.WithNext("%v", m.Forks.Next)
	}
}

// recentLinkLoss is how long a lost direct connection is reported as a fault. After that it counts as normal,
// because two offices behind routers can often reach each other only through a third.
const recentLinkLoss = 24 * time.Hour

// indirectLinks returns one alert for all offices without a direct connection to this one.
func indirectLinks(to []apitypes.Member) alerts.Condition {
	c := alerts.Condition{Name: alerts.NoDirectConnection, Severity: alerts.SeverityNotice, Since: to[0].Since,
		NextStep: "No action is needed."}
	var names []string
	way := to[0].Path
	for _, m := range to {
		names = append(names, m.Name)
		if m.Path != way {
			way = "via other offices"
		}
		if m.Since.Before(c.Since) {
			c.Since = m.Since
		}
	}
	return c.WithText("There is no direct connection to %s, which is normal for offices behind NAT routers. Mail is routed %s.",
		apitypes.FormatList(names), way)
}

// promoteAfter is how long the master must be unreachable before the status suggests a manual promotion. A restart takes less.
// An isolated office never gets that advice, because its own connection may be the cause.
const promoteAfter = time.Minute

// waitsForMaster is noMaster for an office that was restored or whose disk was damaged. other is a reachable master candidate,
// if any.
func waitsForMaster(other string) (text, next string) {
	text = "This office is waiting for the master to send it the current users and settings. Mail is not affected."
	if other != "" {
		return text, "If no master appears within a minute, promote an office that was not lost, because its data is more recent. At " + other +
			", run: posthouse mesh promote."
	}
	return text, "If another office is running, specify its host name: posthouse join HOST. If all offices were lost, promote this one " +
		"and then restore the others: posthouse mesh promote."
}

// noMaster describes which offices are missing, what still works, and the next step.
func (o *Monitor) noMaster(m *meshSnapshot) (text, next string) {
	es, self := m.Election, o.h.Offices.Self()
	if es.Waits {
		return waitsForMaster(m.ReachableCandidate)
	}
	var away []string
	for _, id := range es.Voters {
		if id != self && !m.reached(id) {
			away = append(away, o.h.Company.State().NodeName(id))
		}
	}
	long := time.Since(es.Contact) > promoteAfter && time.Since(o.h.Lifecycle.Began) > promoteAfter
	if (es.Reached >= es.Needs || len(away) == 0) && long && !slices.Contains(es.Voters, self) {
		return "There is no master office, although the voting offices are reachable. Mail is not affected, " +
				"but users and settings cannot be changed.",
			"If the previous master was restored from a backup, this office has more recent data and can be promoted: posthouse mesh promote."
	}
	if es.Reached >= es.Needs || len(away) == 0 {
		return "A new master is being elected. Mail is not affected. You can change users and settings again in a moment.", "No action is needed."
	}
	others := slices.ContainsFunc(o.h.Company.State().Members(), func(x *domain.Node) bool { return x.ID != self && m.reached(x.ID) })
	switch {
	case !others: // the others may be working normally while this office is disconnected
		next = "Check this office's Internet connection first, then the power and the connection at " + apitypes.FormatList(away) + "."
	case long && o.h.Offices.IsCandidate(self):
		next = adviseRecovery(away, o.h.Offices.Name())
	case long:
		next = adviseRecovery(away, cmp.Or(m.ReachableCandidate, o.h.Offices.Name()))
	}
	if len(es.Voters) == 1 {
		return away[0] + ", the master, is unreachable. You can change users and settings when the master is back online.",
			next
	}
	back := "one of them is back online"
	if k := es.Needs - es.Reached; len(away) == 1 {
		back = "it is back online"
	} else if k > 1 {
		back = fmt.Sprintf("%d of them are back online", k)
	}
	verb := "are"
	if len(away) == 1 {
		verb = "is"
	}
	return fmt.Sprintf("This office cannot reach or elect a master while %s %s unreachable. You can change users and settings when %s.",
		apitypes.FormatList(away), verb, back), next
}

// adviseRecovery returns the next step after the loss of voters. Unlike a promotion alone, it also brings back their mail and,
// at a branch-only office, the company's secrets.
func adviseRecovery(lost []string, at string) string {
	if len(lost) == 1 {
		return phrase.New("If %s is permanently lost, run at %s as root: posthouse recover %s.", lost[0], at, lost[0]).String()
	}
	return phrase.New("If %v are permanently lost, run at %s for each of them as root: posthouse recover OFFICE.",
		apitypes.FormatList(lost), at).String()
}

// reached reports whether another office can be reached, directly or through a third.
func (m *meshSnapshot) reached(id mesh.NodeID) bool {
	return slices.ContainsFunc(m.Links, func(p link.PeerInfo) bool { return p.ID == id && (p.Connected || p.Via != 0) })
}

func forkedText(n int) string {
	if n == 1 {
		return "One change was discarded when an office was promoted manually."
	}
	return fmt.Sprintf("%d changes were discarded when an office was promoted manually.", n)
}
