package timeline

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/takeover"
	"posthouse/mesh"
)

const (
	// noticeSeconds is how long the offices may take to notice that one has failed. An election can be quicker.
	noticeSeconds = 60
	// settleSeconds is how long elections and takeovers are attributed to the event before them.
	settleSeconds = 600
)

// failover records that an office took over mailboxes of another. Its times are Unix times.
type failover struct {
	At int64 `cbor:"1,keyasint"`
	// LastContact is when a replica was last known to be current.
	LastContact int64 `cbor:"2,keyasint"`
}

// noteTakeover implements part.Part.OnTakeover. The recorder stores the failover with its next observation.
func (s *Service) noteTakeover(_ context.Context, _ mesh.MailboxID, r *takeover.Record) error {
	s.mu.Lock()
	if s.failovers == nil {
		s.failovers = map[mesh.NodeID]failover{}
	}
	known := s.failovers[r.From]
	s.failovers[r.From] = failover{At: cmp.Or(known.At, r.At), LastContact: max(known.LastContact, r.AsOf)}
	s.mu.Unlock()
	s.h.Lifecycle.Changes.Send()
	return nil
}

// takeFailovers adds the noted failovers to the current period, and reports whether there were any.
func (r *recorder) takeFailovers() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failovers == nil {
		return false
	}
	maps.Copy(r.failovers, r.current.Failovers) // that map is shared
	r.current.Failovers = r.failovers
	r.failovers = nil
	return true
}

// addDecisions adds what administrators did about offices: failovers, revocations and removals.
func (b *builder) addDecisions(since int64) {
	for i := range b.offices {
		o := &b.offices[i]
		for _, p := range o.periods[max(countBefore(o.periods, since)-1, 0):] {
			for from, f := range p.Failovers {
				if k := slices.IndexFunc(b.offices, func(x office) bool { return x.id == from }); k >= 0 && o.isTrusted {
					b.addFailover(&b.offices[k], o, f)
				}
			}
		}
		kind := apitypes.IncidentRemoved
		if o.isRevoked {
			kind = apitypes.IncidentRevoked
		}
		if at := int64(o.removed) / 1000; at != 0 {
			b.incidents = append(b.incidents, &incident{subject: subject{kind, o, nil}, start: at, end: at})
		}
	}
}

// addFailover also dates the outage from the last contact. If the office was revoked at once, no other record shows the outage.
func (b *builder) addFailover(from, to *office, f failover) {
	s := subject{apitypes.IncidentFailover, from, to}
	if last := b.latest[s]; last != nil && f.At-last.start < noticeSeconds {
		return
	}
	b.latest[s] = &incident{subject: s, start: f.At, end: f.At}
	b.incidents = append(b.incidents, b.latest[s])

	start := min(max(f.LastContact, f.At-noticeSeconds), f.At) // a replica may have lagged
	removed := int64(from.removed) / 1000
	outage := subject{apitypes.IncidentOutage, from, nil}
	i := slices.IndexFunc(b.incidents, func(x *incident) bool {
		return x.subject == outage && x.start <= f.At+noticeSeconds && (x.isOpen || x.end >= start)
	})
	switch {
	case i >= 0:
		b.incidents[i].start = min(b.incidents[i].start, start)
	case removed > start && removed <= f.At+noticeSeconds:
		causes := map[apitypes.OutageCause]int64{apitypes.CauseUnknown: removed - start}
		b.incidents = append(b.incidents, &incident{subject: outage, start: start, end: removed, causes: causes})
	}
}

// foldElections attributes to a master's outage or maintenance the elections that replaced it and brought it back.
func (b *builder) foldElections() {
	elections := slices.DeleteFunc(slices.Clone(b.incidents), func(x *incident) bool { return x.kind != apitypes.IncidentMaster })
	for _, x := range b.incidents {
		if x.kind == apitypes.IncidentOutage || x.kind == apitypes.IncidentMaintenance {
			x.fold(elections)
		}
	}
}

// fold takes the elections oldest first.
func (x *incident) fold(elections []*incident) {
	first, _ := slices.BinarySearchFunc(elections, x.start-noticeSeconds, func(e *incident, t int64) int { return cmp.Compare(e.start, t) })
	for _, e := range elections[first:] {
		isNearStart := e.start <= x.start+settleSeconds
		isNearEnd := !x.isOpen && e.start >= x.end-noticeSeconds
		isReplaced := x.actingMaster != nil
		switch {
		case !x.isOpen && e.start > x.end+settleSeconds:
			return
		case !isReplaced && e.office == x.office && e.start > x.start:
			return // the office became the master only afterward
		case e.foldedInto != nil && e.start < x.start:
			continue // it belongs to an earlier outage
		case !isReplaced && e.peer == x.office && e.start <= x.end+noticeSeconds:
		case !isReplaced || !isNearStart && !isNearEnd:
			continue
		}
		e.foldedInto = x.office
		if e.office == x.office {
			return
		}
		x.actingMaster = e.office
	}
}
