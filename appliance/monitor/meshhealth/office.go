package meshhealth

import (
	"cmp"
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// lateAfter is the age from which queued mail is part of the diagnosis.
const lateAfter = time.Minute

// describeOffice implements api.OfficeHealth.
func (m *Monitor) describeOffice(ctx context.Context, name string) (h apitypes.OfficeHealth, err error) {
	node, err := m.h.Company.NodeByName(cmp.Or(name, m.h.Offices.Name()))
	if err != nil {
		return h, err
	}
	reports := map[mesh.NodeID]report{}
	if name == "" { // the machine's screen asks all day, which must cost the line nothing
		reports[node.ID], err = m.measure(ctx)
	} else {
		reports, err = m.collect(ctx, node.ID)
	}
	if err != nil {
		return h, err
	}
	view, state := m.h.Offices.View(), m.h.Company.State()
	office, ok := view.Member(node.ID)
	if !ok {
		return h, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", name)
	}
	r := reports[office.ID]
	h = r.describe()
	h.IsOld = !m.isCurrent(view, office, r)
	h.Queues = markOld(r.describeQueues(state, office.Name), !isOnline(office) && office.ID != view.Self)
	for _, other := range view.Members {
		if other.ID == office.ID {
			continue
		}
		theirs, l := reports[other.ID], apitypes.OfficeLink{Route: routeUnknown}
		switch {
		case isOnline(office) && !h.IsOld:
			l = r.describeLink(view, other)
		case m.isCurrent(view, other, theirs):
			l = theirs.describeLink(view, office)
			if l.Route != routeDown && !isOnline(office) && theirs.asOf.Before(m.h.Now().Add(settleTime-time.Since(office.Since))) {
				l = apitypes.OfficeLink{Route: routeUnknown} // it may not have noticed the outage yet
			}
		}
		l.To = other.Name
		h.Links = append(h.Links, l)
		if !isOnline(other) && other.ID != view.Self { // it may have delivered its mail since its last report
			continue
		}
		h.Queues = append(h.Queues, slices.DeleteFunc(theirs.describeQueues(state, other.Name),
			func(q apitypes.QueueSummary) bool { return q.To != office.Name })...)
	}
	for _, p := range m.d.Links() {
		if p.ID == office.ID && p.Addr.IsValid() {
			h.Address = p.Addr.String()
		}
	}
	diagnosis, nextStep := m.diagnose(view, office, h)
	mayBeLocked := !isOnline(office) && diskstate.CanLock(state, office.ID) && !diskstate.IsLocked(m.h, office.ID)
	if mayBeLocked && nextStep != nil {
		nextStep = phrase.New("%v %v", nextStep, apitypes.UnlockAdvice(office.Name))
	}
	if h.Diagnosis = diagnosis.String(); nextStep != nil {
		h.NextStep = nextStep.String()
	}
	return h, nil
}

func markOld(queues []apitypes.QueueSummary, isOld bool) []apitypes.QueueSummary {
	for i := range queues {
		queues[i].IsOld = isOld
	}
	return queues
}

// describe returns the facts that only the office itself knows.
func (r report) describe() apitypes.OfficeHealth {
	h := apitypes.OfficeHealth{Links: []apitypes.OfficeLink{}, AsOf: r.asOf, FreeDiskBytes: r.FreeDiskBytes,
		TotalDiskBytes: r.TotalDiskBytes, CertificateIssuer: r.CertificateIssuer}
	if !r.asOf.IsZero() {
		h.Started = r.asOf.Add(-time.Duration(r.UptimeSeconds) * time.Second)
	}
	if r.CertificateExpiry != 0 {
		h.CertificateExpires = time.Unix(int64(r.CertificateExpiry), 0).UTC()
	}
	kinds, names := []string{"control", "mail", "sessions", "copies"}, serviceNames()
	for i, t := range r.Traffic[:min(len(r.Traffic), len(kinds))] {
		h.Traffic = append(h.Traffic, apitypes.OfficeTraffic{Kind: kinds[i], SentBytes: max(t[0], 0), ReceivedBytes: max(t[1], 0)})
	}
	for i, s := range r.Services[:min(len(r.Services), len(names))] {
		h.Services = append(h.Services, apitypes.OfficeService{Name: names[i], Protocol: "TCP", Port: int(s.Port), IsListening: s.IsListening})
		h.Services[0].Protocol = "UDP"
	}
	return h
}

// diagnose names the office's most serious problem and what to check. nextStep is nil if there is no problem.
func (m *Monitor) diagnose(view *mesh.View, x mesh.Member, h apitypes.OfficeHealth) (diagnosis, nextStep *phrase.Message) {
	var connected, relayed, cut []string // other offices, by their connection to x
	othersOnline := 0                    // besides x and this office
	for _, l := range h.Links {
		other := view.Members[slices.IndexFunc(view.Members, func(o mesh.Member) bool { return o.Name == l.To })]
		if other.ID != view.Self && isOnline(other) {
			othersOnline++
		}
		switch {
		case l.Route == routeRelayed:
			relayed, connected = append(relayed, l.To), append(connected, l.To)
		case l.Route == routeDirect || l.Route == routeTunnel:
			connected = append(connected, l.To)
		case l.Route == routeDown && isOnline(other):
			cut = append(cut, l.To)
		}
	}
	checkFirewalls := phrase.New("Check that the firewalls of these offices allow the mesh's UDP port.")
	isLate := func(q apitypes.QueueSummary) bool {
		return q.Reason != apitypes.QueueHeld && m.h.Now().Sub(q.Since) > lateAfter
	}
	switch restart := m.d.RestartOf(x.ID); {
	case diskstate.IsLocked(m.h, x.ID):
		return phrase.New("%s is locked: its server is on, but its encrypted disk is closed and its mail waits.", x.Name),
			phrase.New("Ask someone on site whether the server is still there. If it is, approve the unlocking or enter its recovery key there.")
	case x.Maintenance:
		return phrase.New("%s is in maintenance.", x.Name), nil
	case slices.ContainsFunc(m.d.Links(), func(p link.PeerInfo) bool { return p.ID == x.ID && len(p.Twins) > 0 }):
		return phrase.New("Two machines are running as %s.", x.Name),
			phrase.New("Switch off the copy. The other machine then continues by itself within a minute.")
	case restart != nil && !isOnline(x):
		return restart.Describe(x.Name), nil
	case x.State == mesh.Left:
		return phrase.New("%s was shut down.", x.Name),
			phrase.New("Start that office's server again; queued mail will then be delivered automatically.")
	case x.ID == view.Self && len(h.Links) > 0 && len(connected) == 0:
		return phrase.New("%s is running, but cannot reach any other office.", x.Name),
			phrase.New("Check the network cable, the router and the Internet line. If they work, the other offices may be down.")
	case !isOnline(x) && len(connected) > 0:
		return phrase.New("%s is running and connected to %s, but this office cannot reach it.", x.Name, apitypes.FormatList(connected)),
			checkFirewalls
	case !isOnline(x) && othersOnline == 0:
		return phrase.New("This office cannot reach %s or any other office, so the fault may be at either end.", x.Name),
			phrase.New("Check this office's Internet line first, and then the power and the line at %s.", x.Name)
	case !isOnline(x):
		return phrase.New("No other office can reach %s, so its power or Internet line is probably down.", x.Name),
			phrase.New("Ask someone on site whether the server is on. If it is, check the router and the Internet line.")
	case m.d.IsDiskHung(x.ID):
		return phrase.New("The disk at the office %s is not responding: mail for its users is queued.", x.Name),
			phrase.New("Check that office's disk or storage system; the office resumes automatically. " +
				"If the disk is lost, switch the server off and recover the office.")
	case m.d.IsDiskFull(x.ID):
		return phrase.New("The disk at the office %s is full: mail for its users is queued.", x.Name),
			phrase.New("Free up disk space at that office; queued mail will then be delivered automatically.")
	case m.d.IsRolledBack(x.ID):
		return phrase.New("%s is running on an older copy of its disk. Mail to and from it is queued until it is readmitted.", x.Name),
			phrase.New("That happens automatically. If it does not, check the alerts and the free disk space at that office.")
	case x.Offline:
		return phrase.New("%s is running, but cannot reach any mail server on the Internet.", x.Name),
			phrase.New("Check that its firewall and its Internet provider allow outgoing connections to TCP port 25.")
	case len(cut) > 0:
		return phrase.New("%s is running, but cannot reach %s.", x.Name, apitypes.FormatList(cut)), checkFirewalls
	case slices.ContainsFunc(h.Queues, isLate):
		return phrase.New("%s is online, but some of its mail is delayed.", x.Name), phrase.New("The list of queued mail shows the reason.")
	case len(relayed) > 0:
		return phrase.New("%s is online, but reaches %s only through another office.", x.Name, apitypes.FormatList(relayed)), checkFirewalls
	}
	return phrase.New("%s is online.", x.Name), nil
}
