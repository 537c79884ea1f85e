package timeline

import (
	"maps"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// Limits of what another office can record.
const (
	maxRestartSeconds = 20 * 60
	maxActorBytes     = 100
)

// restart is the stored form of an apitypes.PlannedRestart.
type restart struct {
	Due       int64  `cbor:"1,keyasint"` // Unix time
	IsUpdate  bool   `cbor:"2,keyasint,omitempty"`
	OrderedBy string `cbor:"3,keyasint,omitempty"`
}

// noteRestart adds an office's planned restart to p, if it has one.
func (r *recorder) noteRestart(p *period, office mesh.NodeID) {
	planned := r.d.RestartOf(office)
	if planned == nil {
		return
	}

	restarts := map[mesh.NodeID]restart{office: {Due: planned.Due.Unix(), IsUpdate: planned.IsUpdate, OrderedBy: planned.OrderedBy}}
	maps.Copy(restarts, p.Restarts) // that map is shared
	p.Restarts = restarts
}

// boundRestarts limits the size of another office's records.
func boundRestarts(received map[mesh.NodeID]restart, isOffice func(mesh.NodeID) bool) map[mesh.NodeID]restart {
	if len(received) == 0 {
		return nil
	}

	bounded := map[mesh.NodeID]restart{}
	for id, r := range received {
		if isOffice(id) {
			r.OrderedBy = strings.Clone(strings.ToValidUTF8(r.OrderedBy[:min(len(r.OrderedBy), maxActorBytes)], ""))
			bounded[id] = r
		}
	}
	return bounded
}

// plannedRestart returns the restart that explains the whole of an outage, or nil.
func (b *builder) plannedRestart(x *incident, cause apitypes.OutageCause) *apitypes.PlannedRestart {
	isFault := cause == apitypes.CauseLine || cause == apitypes.CausePower
	if isFault || x.end-x.start > maxRestartSeconds {
		return nil
	}

	for i := range b.offices {
		o := &b.offices[i]
		if !o.isTrusted && o != x.office {
			continue
		}

		first := max(countBefore(o.periods, x.start)-1, 0)
		for _, p := range o.periods[first:countBefore(o.periods, x.start+mergeSeconds)] {
			r := p.Restarts[x.office.id]
			isAtStart := p.End-x.start <= mergeSeconds || o != x.office // an office's own record is about the period's end
			if isAtStart && x.end <= r.Due {
				return &apitypes.PlannedRestart{IsUpdate: r.IsUpdate, OrderedBy: r.OrderedBy, Due: unix(r.Due)}
			}
		}
	}
	return nil
}

// markRestart shows the downtime of a planned restart as maintenance.
func (b *builder) markRestart(x *incident) {
	for i, s := range b.spans[x.office] {
		isWithin := s.Start.Unix() >= x.start && s.End.Unix() <= x.end
		if isWithin && s.State == apitypes.AvailabilityDown {
			b.spans[x.office][i].State = apitypes.AvailabilityMaintenance
		}
	}
}
