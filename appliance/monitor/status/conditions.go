package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// conditions are what is wrong in the mesh at this moment, as this node
// sees it.
func (o *Monitor) conditions(s *apitypes.Status, m *MeshSnapshot, w *waits) (out []alerts.Condition) {
	add := func(c alerts.Condition) {
		c.SeverityName = c.Severity.String()
		out = append(out, c)
	}
	switch mesh.State(s.State) {
	case mesh.Fresh:
		next := "To set up a new company, run: posthouse init. If another office already runs Posthouse, run: posthouse join. " +
			"To restore a lost office, run: posthouse restore --from."
		if page, code := o.d.SetupPage(); page != "" { // only who administers this machine sees the status yet
			next += fmt.Sprintf(" Or open %s in a browser and enter the code %s.", page, code)
		}
		add(alerts.Condition{Name: alerts.NotSetUp, Severity: alerts.SeverityCritical, Since: o.h.Lifecycle.Began.UTC(),
			Text: "This office does not belong to a company yet, so it does not accept mail.", NextStep: next})
		return out
	case mesh.Joining: // the join's own condition says why it takes long
		if page, code := o.d.SetupPage(); page != "" {
			add(alerts.Condition{Name: alerts.Joining, Severity: alerts.SeverityNotice, Since: o.h.Lifecycle.Began.UTC(),
				Text:     "This office is joining the company.",
				NextStep: fmt.Sprintf("To follow the progress or choose another method, open %s in a browser and enter the code %s.", page, code)})
		}
		return out
	}
	if m.IsRejected {
		c := RevokedCondition
		c.Since = s.AsOf
		add(c)
		return out // that they cannot be reached follows from it
	}
	if !o.h.Company.State().Founded() && !m.IsUnreadable {
		add(alerts.Condition{Name: alerts.DownloadingSettings, Severity: alerts.SeverityCritical, Since: s.AsOf,
			Text:     "This office has joined and is downloading the company's users and settings; it will accept mail shortly.",
			NextStep: "No action is needed."})
	}
	o.lineConditions(s, m, w, add)
	for _, x := range o.h.Company.State().Members() {
		if o.d.IsDiskFull(x.ID) {
			add(alerts.Condition{Name: alerts.DiskFull, Subject: x.Name, Severity: alerts.SeverityCritical, Since: s.AsOf,
				Text:     fmt.Sprintf("The disk at the office %s is full: mail for its users is queued.", x.Name),
				NextStep: "Free up disk space at that office; queued mail will then be delivered automatically."})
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

// lineConditions are the other offices that cannot be reached, or only through others.
func (o *Monitor) lineConditions(s *apitypes.Status, m *MeshSnapshot, w *waits, add func(alerts.Condition)) {
	self, name := o.h.Offices.Self(), o.h.Offices.Name()
	people := func(home mesh.NodeID) string {
		return apitypes.Pluralize(o.d.UserCounts()[home], "user", "users")
	}
	alone, expected := true, 0
	for _, x := range s.Members {
		alone = alone && (x.Path == "self" || x.State == string(mesh.Unreachable))
		if x.Path != "self" && !x.IsInMaintenance {
			expected++
		}
	}
	alone = alone && expected > 1
	if alone {
		c := alerts.Condition{Name: alerts.OfficeIsolated, Severity: alerts.SeverityWarning,
			NextStep: "Mail for the other offices is queued here. Check this office's Internet connection and UDP port " +
				o.d.MeshPort(self) + "."}
		for _, x := range s.Members {
			if x.Path != "self" && x.Since.After(c.Since) {
				c.Since = x.Since
			}
		}
		c.Text = fmt.Sprintf("%s has been isolated from all other offices since %s. Local mail still works for its %s.",
			name, apitypes.FormatTime(c.Since, s.AsOf), people(self))
		add(c)
	}
	cut := map[mesh.NodeID]bool{}
	for _, p := range m.Links {
		cut[p.ID] = p.Met && !p.Connected && time.Since(p.Since) < lineLately
	}
	var indirect []apitypes.Member
	if m.Spokes != nil {
		add(m.HubCondition)
	}
	for _, x := range s.Members {
		id, _ := mesh.ParseNodeID(x.ID)
		waits := ""
		if k := w.nodes[id].Messages; k > 0 {
			waits = " " + apitypes.Pluralize(k, "message is", "messages are") + " queued for that office."
		}
		since := apitypes.FormatTime(x.Since, s.AsOf)
		switch {
		case x.State == string(mesh.Unreachable) && !alone && replicas.IsLost(o.h.Company.State(), id):
			add(alerts.Condition{Name: alerts.OfficeUnreachable, Subject: x.Name, Severity: alerts.SeverityWarning, Since: x.Since,
				Text: fmt.Sprintf("No connection to %s since %s.%s", x.Name, since, waits),
				NextStep: "That office's users failed over to another office. Start its server again and move the users back, " +
					"or revoke its access if it will not return."})
		case x.State == string(mesh.Unreachable) && !alone:
			add(alerts.Condition{Name: alerts.OfficeUnreachable, Subject: x.Name, Severity: alerts.SeverityWarning, Since: x.Since,
				Text: fmt.Sprintf("No connection to %s since %s.%s", x.Name, since, waits),
				NextStep: fmt.Sprintf("Mail between that office's %s and the other offices is queued. "+
					"Check the office's power, Internet connection and UDP port %s.",
					people(id), o.d.MeshPort(id))})
		case x.State == string(mesh.Left):
			add(alerts.Condition{Name: alerts.OfficeShutDown, Subject: x.Name, Severity: alerts.SeverityWarning, Since: x.Since,
				Text:     fmt.Sprintf("%s was shut down at %s.%s", x.Name, since, waits),
				NextStep: "Start that office's server again; queued mail will then be delivered automatically."})
		case strings.HasPrefix(x.Path, "via ") && slices.Contains(m.Spokes, x.Name) && slices.Contains(m.Spokes, name): // Hub says it
		case strings.HasPrefix(x.Path, "via ") && cut[id]:
			add(alerts.Condition{Name: alerts.DirectConnectionLost, Subject: x.Name, Severity: alerts.SeverityNotice, Since: x.Since,
				Text:     fmt.Sprintf("The direct connection to %s is down; mail is routed %s.", x.Name, x.Path),
				NextStep: "Check the network connection between the two offices."})
		case strings.HasPrefix(x.Path, "via "):
			indirect = append(indirect, x)
		}
	}
	if len(indirect) > 0 {
		add(indirectLines(indirect))
	}
}

// masterConditions say why the company cannot be changed, and what was lost when an office took over.
func (o *Monitor) masterConditions(s *apitypes.Status, m *MeshSnapshot, add func(alerts.Condition)) {
	es := m.Election
	switch {
	case es.Stopped != "":
		add(m.FrozenCondition)
	case es.Apart:
		add(alerts.Condition{Name: alerts.CompanySplit, Severity: alerts.SeverityCritical, Since: s.AsOf,
			Text: "Two offices were promoted manually while disconnected from each other, and each side now has its own users and settings.",
			NextStep: "Choose which side to keep, then run this command at one of its offices: posthouse mesh promote --yes. " +
				"The other side will adopt that side's users and settings and list the changes that were discarded."})
	case es.Master == 0 && mesh.State(s.State) != mesh.Left:
		if m.OutdatedCondition.Name != "" {
			add(m.OutdatedCondition)
			break
		}
		text, next := o.noMaster(m)
		add(alerts.Condition{Name: alerts.NoMaster, Severity: alerts.SeverityWarning, Since: s.AsOf, Text: text, NextStep: next})
	}
	if es.Damaged != "" {
		add(alerts.Condition{Name: alerts.MeshDamaged, Severity: alerts.SeverityWarning, Since: o.h.Lifecycle.Began.UTC(),
			Text: apitypes.FormatSentence("this office's copy of the users and settings was damaged and is being downloaded again from " +
				"the master: " + es.Damaged),
			NextStep: "Check the disk; to locate the damage, stop Posthouse and run: posthouse store verify."})
	}
	if len(es.Forked) > 0 {
		add(alerts.Condition{Name: alerts.ChangesDiscarded, Severity: alerts.SeverityWarning, Since: s.AsOf, Text: forkedText(len(es.Forked)),
			NextStep: "List the discarded changes with posthouse mesh forked, redo the ones that you still need, then run: posthouse mesh " +
				"forked --done."})
	}
}

// lineLately is how long a line that is gone counts as cut. One that was not there for longer
// is nothing to mend: two offices behind routers often reach each other only through a third.
const lineLately = 24 * time.Hour

// indirectLines is the one condition of all offices without a direct line to this one.
func indirectLines(to []apitypes.Member) alerts.Condition {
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
	c.Text = fmt.Sprintf("There is no direct connection to %s, which is normal for offices behind NAT routers. Mail is routed %s.",
		apitypes.FormatList(names), way)
	return c
}

// RevokedCondition is the alert shown at an office that has been removed from the mesh.
var RevokedCondition = alerts.Condition{Name: alerts.OfficeRevoked, Severity: alerts.SeverityCritical,
	Text: "This office was revoked or decommissioned and does not accept new mail. Existing mail is preserved and can still be read.",
	NextStep: "To rejoin and keep this office's mail and users, have an administrator run: posthouse token add; then run this command " +
		"here: posthouse join TOKEN."}

// promoteAfter is how long the master has to be away before the status advises to
// replace it by hand: a restart takes less. An office that reaches no other is never
// advised so: its own line may be the cause.
const promoteAfter = time.Minute

// waitsForMaster is noMaster at an office that is back from a backup, or whose disk was damaged.
// other is an office that may lead, if one can be reached.
func waitsForMaster(other string) (text, next string) {
	text = "This office is waiting for the master to send it the current users and settings. Mail is not affected."
	if other != "" {
		return text, "If no master appears within a minute, promote an office that was not lost, because its data is more recent. At " + other +
			", run: posthouse mesh promote."
	}
	return text, "If another office is running, specify its host name: posthouse join HOST. If all offices were lost, promote this one " +
		"and then restore the others: posthouse mesh promote."
}

// noMaster says which nodes are missing, what people can and cannot do meanwhile, and the
// next step.
func (o *Monitor) noMaster(m *MeshSnapshot) (text, next string) {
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
	case !others: // they may be working normally, and this office's line be cut
		next = "Check this office's Internet connection first, then the power and the connection at " + apitypes.FormatList(away) + "."
	case long:
		lost := " is"
		if len(away) > 1 {
			lost = " are"
		}
		next = "If " + apitypes.FormatList(away) + lost + " permanently lost, run: posthouse mesh promote."
	}
	if len(es.Voters) == 1 {
		return away[0] + ", the master, is unreachable. Mail is not affected. You can change users and settings when the master is back online.",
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
	return fmt.Sprintf("There is no master because %s %s unreachable. Mail is not affected. You can change users and settings when %s.",
		apitypes.FormatList(away), verb, back), next
}

// reached reports whether another office can be reached, directly or through a third.
func (m *MeshSnapshot) reached(id mesh.NodeID) bool {
	return slices.ContainsFunc(m.Links, func(p link.PeerInfo) bool { return p.ID == id && (p.Connected || p.Via != 0) })
}

func forkedText(n int) string {
	if n == 1 {
		return "One change was discarded when an office was promoted manually."
	}
	return fmt.Sprintf("%d changes were discarded when an office was promoted manually.", n)
}
