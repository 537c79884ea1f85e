package timeline

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const (
	// mergeSeconds joins two incidents of the same kind, because offices notice a change at slightly different times.
	mergeSeconds = 10
	// minRelayedSeconds omits the moments in which an office has lost or regained only some of its links.
	minRelayedSeconds = 30
	// unknownUsers is Incident.Users for an office that has recorded nothing.
	unknownUsers = -1
)

// subject identifies what an incident is about.
type subject struct {
	kind         apitypes.IncidentKind
	office, peer *office
}

// incident is an apitypes.Incident while it is being derived. Its times are Unix times.
type incident struct {
	subject
	start, end int64
	isOpen     bool
	// causes holds the seconds that each cause explains.
	causes                   map[apitypes.OutageCause]int64
	version                  string
	actingMaster, foldedInto *office // see apitypes.Incident
}

// builder derives incidents and availability by visiting each moment at which any office's records change.
type builder struct {
	offices   []office
	incidents []*incident
	latest    map[subject]*incident
	spans     map[*office][]apitypes.Span
	// isJoining holds the offices that were admitted during the visited time and have not been online yet.
	isJoining map[*office]bool
	master    *office
	election  uint64
}

// buildTimeline returns the history from since to until, which are Unix times. The incidents have no Text.
func buildTimeline(offices []office, since, until int64) apitypes.Timeline {
	var b *builder
	// An incident may have begun long before the period.
	for margin := int64(24 * 3600); ; margin *= 32 {
		from := max(since-margin, 0)
		b = &builder{offices: offices, latest: map[subject]*incident{}, spans: map[*office][]apitypes.Span{}, isJoining: map[*office]bool{}}
		b.visitAll(from, until+1)
		if from == 0 || !slices.ContainsFunc(b.incidents, func(x *incident) bool { return x.start == from && (x.isOpen || x.end >= since) }) {
			break
		}
	}
	b.addDecisions(since)
	b.foldElections()
	t := apitypes.Timeline{Since: unix(since), Until: unix(until), Incidents: []apitypes.Incident{}, Offices: []apitypes.OfficeTimeline{}}
	for _, x := range b.incidents {
		if x.kind == apitypes.IncidentRelayed && x.end-x.start < minRelayedSeconds || !x.isOpen && x.end < since {
			continue
		}
		exported := b.export(x)
		t.Incidents = append(t.Incidents, exported)
		if exported.Kind == apitypes.IncidentRestart {
			b.markRestart(x)
		}
		if x.kind == apitypes.IncidentRelayed {
			b.markRelayed(x, until+1)
		}
	}
	slices.SortStableFunc(t.Incidents, func(x, y apitypes.Incident) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), y.Start.Compare(x.Start))
	})
	for i := range offices {
		if o := &offices[i]; o.removed == 0 {
			t.Offices = append(t.Offices, apitypes.OfficeTimeline{Name: o.name, Spans: clip(b.spans[o], t.Since, t.Until)})
		}
	}
	slices.SortFunc(t.Offices, func(x, y apitypes.OfficeTimeline) int { return cmp.Compare(x.Name, y.Name) })
	return t
}

func unix(t int64) time.Time { return time.Unix(t, 0).UTC() }

// rank puts ongoing outages first, and then the other ongoing incidents.
func rank(x apitypes.Incident) int {
	switch {
	case !x.End.IsZero():
		return 2
	case x.Kind != apitypes.IncidentOutage:
		return 1
	}
	return 0
}

func (b *builder) visitAll(from, to int64) {
	moments := []int64{from, to}
	for i := range b.offices {
		o := &b.offices[i]
		b.isJoining[o] = int64(o.admitted)/1000 >= from
		moments = append(moments, int64(o.admitted)/1000, int64(o.removed)/1000)
		for k := max(countBefore(o.periods, from)-1, 0); k < len(o.periods); k++ {
			p := &o.periods[k]
			moments = append(moments, p.Start, p.End)
			if k == 0 || p.Boot == o.periods[k-1].Boot {
				continue
			}
			moments = append(moments, p.Start-restartSeconds)
			if p.Version != o.periods[k-1].Version && p.Start >= from {
				b.incidents = append(b.incidents, &incident{subject: subject{apitypes.IncidentUpdate, o, nil}, start: p.Start, end: p.Start,
					version: p.Version})
			}
		}
	}
	moments = slices.DeleteFunc(moments, func(t int64) bool { return t < from || t > to })
	slices.Sort(moments)
	moments = slices.Compact(moments)
	for i := range len(moments) - 1 {
		b.visit(moments[i], moments[i+1])
	}
}

// visit handles a time in which nothing changed.
func (b *builder) visit(start, end int64) {
	var members []evidence
	for i := range b.offices {
		switch o := &b.offices[i]; {
		case start < int64(o.admitted)/1000:
			b.addSpan(o, start, end, apitypes.AvailabilityUnknown)
		case o.removed == 0 || start < int64(o.removed)/1000:
			members = append(members, o.evidenceAt(start))
		case start == int64(o.removed)/1000:
			for s, x := range b.latest {
				x.isOpen = x.isOpen && s.office != o && s.peer != o
			}
		}
	}
	main := mainGroup(members)
	var online []evidence
	for _, e := range members {
		state := b.visitOffice(e, main, start, end)
		if b.addSpan(e.office, start, end, state); state == apitypes.AvailabilityOnline {
			online = append(online, e)
		}
	}
	for i, x := range online {
		for _, y := range online[i+1:] {
			if isDirect, isKnown := route(x, y); isKnown {
				b.track(subject{apitypes.IncidentRelayed, y.office, x.office}, !isDirect, start, end)
			}
		}
	}
	for _, e := range members {
		if p := e.running; p != nil && e.isTrusted && p.Election > b.election {
			b.changeMaster(p.Master, p.Election, start)
		}
	}
}

// visitOffice tracks the outage and the maintenance of one office, and returns its state.
func (b *builder) visitOffice(e evidence, main []evidence, start, end int64) apitypes.Availability {
	outage, maintenance := subject{apitypes.IncidentOutage, e.office, nil}, subject{apitypes.IncidentMaintenance, e.office, nil}
	last := b.latest[outage]
	state, cause := judge(e, main, last != nil && last.isOpen)
	if e.after != nil && start >= e.after.Start-restartSeconds && (last == nil || last.end <= e.before.End) {
		state, cause = apitypes.AvailabilityDown, e.stopCause() // it restarted before any office noticed
	}
	if b.isJoining[e.office] = b.isJoining[e.office] && state != apitypes.AvailabilityOnline; b.isJoining[e.office] {
		return apitypes.AvailabilityUnknown
	}
	if i := slices.IndexFunc(main, func(m evidence) bool { return m.isTrusted }); i >= 0 {
		b.track(maintenance, slices.Contains(main[i].running.Drained, e.id), start, end)
	}
	if x := b.latest[maintenance]; x != nil && x.isOpen && state != apitypes.AvailabilityUnknown {
		b.track(outage, false, start, end)
		return apitypes.AvailabilityMaintenance
	}
	if state != apitypes.AvailabilityUnknown {
		if x := b.track(outage, state == apitypes.AvailabilityDown, start, end); x != nil {
			x.causes[cause] += end - start
		}
	}
	return state
}

// route reports whether two offices that are online are connected directly, if either has a record of it.
func route(x, y evidence) (isDirect, isKnown bool) {
	for _, pair := range [][2]evidence{{x, y}, {y, x}} {
		if pair[0].running != nil {
			r := pair[0].sees(pair[1].office)
			isDirect, isKnown = isDirect || r == direct, isKnown || r < unsure
		}
	}
	return isDirect, isKnown
}

// track opens, extends or closes the incident about a subject, and returns it if it is open. An incident stays open
// through the times for which track is not called, because nothing is known about them.
func (b *builder) track(s subject, isActive bool, start, end int64) *incident {
	x := b.latest[s]
	if !isActive {
		if x != nil {
			x.isOpen = false
		}
		return nil
	}
	if x == nil || !x.isOpen && start-x.end > mergeSeconds {
		x = &incident{subject: s, start: start, causes: map[apitypes.OutageCause]int64{}}
		b.latest[s], b.incidents = x, append(b.incidents, x)
	}
	x.end, x.isOpen = end, true
	return x
}

func (b *builder) changeMaster(id mesh.NodeID, election uint64, at int64) {
	i := slices.IndexFunc(b.offices, func(o office) bool { return o.id == id })
	if i < 0 {
		return
	}
	if o := &b.offices[i]; b.master != nil && b.master != o {
		b.incidents = append(b.incidents, &incident{subject: subject{apitypes.IncidentMaster, o, b.master}, start: at, end: at})
	}
	b.master, b.election = &b.offices[i], election
}

func (b *builder) export(x *incident) apitypes.Incident {
	out := apitypes.Incident{Kind: x.kind, Office: x.office.name, Start: unix(x.start), Version: x.version}
	if !x.isOpen {
		out.End = unix(x.end)
	}
	if x.peer != nil {
		out.Peer = x.peer.name
	}
	if x.actingMaster != nil {
		out.ActingMaster = x.actingMaster.name
	}
	if x.foldedInto != nil {
		out.FoldedInto = x.foldedInto.name
	}
	if x.kind != apitypes.IncidentOutage {
		return out
	}
	out.Cause = slices.MaxFunc(slices.Sorted(maps.Keys(x.causes)), func(c, d apitypes.OutageCause) int {
		return cmp.Compare(x.causes[c], x.causes[d])
	})
	out.Users = unknownUsers
	if i := countBefore(x.office.periods, x.start+1); i > 0 {
		out.Users = x.office.periods[i-1].Users
	}
	for i := range b.offices {
		o, peaks := &b.offices[i], map[mesh.NodeID]int{}
		for _, p := range o.periods[max(countBefore(o.periods, x.start)-1, 0):countBefore(o.periods, x.end)] {
			for to, n := range p.Queued {
				if p.End > x.start && (to == x.office.id || o == x.office && out.Cause == apitypes.CauseLine) {
					peaks[to] = max(peaks[to], n)
				}
			}
		}
		for _, n := range peaks {
			out.DelayedMessages += n
		}
	}

	out.Restart = b.plannedRestart(x, out.Cause)
	if out.Restart != nil {
		out.Kind = apitypes.IncidentRestart
		out.Cause = ""
	}
	return out
}
