package simtest

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"posthouse/appliance/core/api"
)

// narrowUplink is the fault kind under which offices with limited bandwidth are counted. It has no event, because the
// limit applies from the start.
const narrowUplink Kind = "uplink"

// The range of uplink bandwidths in random plans, in bits per second.
const (
	narrowest = 64e3
	widest    = 2e6
)

// uplinks limits the bandwidth of one or two offices in one plan out of five. It skips plans that roll back a disk:
// over a saturated line the node learns of the rollback seconds after it has opened its listeners, and no invariant
// holds until then.
func (p *Plan) uplinks(r *rand.Rand) {
	if r.IntN(5) != 0 || slices.Contains(p.Kinds, EvRestore) {
		return
	}
	p.Kinds = append(p.Kinds, narrowUplink)
	for _, i := range r.Perm(len(p.Offices))[:1+r.IntN(2)] {
		p.Uplinks = append(p.Uplinks, Uplink{Office: p.Offices[i], Bandwidth: int64(narrowest * math.Pow(widest/narrowest, r.Float64()))})
	}
}

// fits returns how many bytes the narrowest uplink carries each way during the plan. With more mail, the queues would
// not drain in time.
func (p *Plan) fits() int {
	fits := math.MaxInt
	for _, u := range p.Uplinks {
		fits = min(fits, int(float64(u.Bandwidth)/8*p.Length.Seconds()))
	}
	return fits
}

// Measured with one large message between two idle offices, at 64 kbit/s to 2 Mbit/s, mail gets 0.71 to 0.86 of an
// uplink. idleTraffic is what the master sends to each further office, in bits per second, and messageCost is the
// overhead per message in bytes.
const (
	uplinkShare      = 0.7
	uplinkOffices    = 2 // offices whose idle traffic uplinkShare already includes
	idleTraffic      = 7500
	uplinkLeast      = 0.5 // share of the line that remains, however much the mesh needs
	messageCost      = 1000
	sharedLineFactor = 1.5 // slowdown from concurrent transfers and retransmissions
)

// drainTime returns how long the mail now queued for other nodes may take over the offices' uplinks, or 0 if there are
// none.
func (w *World) drainTime() (longest time.Duration) {
	up, down := map[string]int64{}, map[string]int64{}
	offices := w.members()
	for _, o := range offices {
		if !o.Up() {
			continue
		}
		waiting, err := api.Queue.Call(Ctx(), o.API())
		if err != nil {
			w.note("%s: list the queue: %v", o.Name, err)
		}
		for _, e := range waiting {
			cost, goes := e.Size+messageCost, false
			for _, to := range offices {
				if to.Name == e.Destination || e.Destination == "gateway" && to.gateway { // any gateway may be chosen
					down[to.Name] += cost
					goes = true
				}
			}
			if goes {
				up[o.Name] += cost
			}
		}
	}
	for _, o := range offices {
		w.mu.Lock()
		u := w.uplinks[o.Addr]
		w.mu.Unlock()
		if u == nil {
			continue
		}
		bits := float64(8 * max(up[o.Name], down[o.Name]))
		longest = max(longest, time.Duration(sharedLineFactor*bits/mailBandwidth(u.up.bandwidth, len(offices))*float64(time.Second)))
	}
	return longest
}

// mailBandwidth returns the part of an uplink that is available to mail, in bits per second.
func mailBandwidth(bandwidth int64, offices int) float64 {
	left := float64(bandwidth - idleTraffic*int64(offices-uplinkOffices))
	return uplinkShare * max(uplinkLeast*float64(bandwidth), left)
}
