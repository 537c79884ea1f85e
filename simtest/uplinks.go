package simtest

import (
	"math"
	"math/rand/v2"
	"net/netip"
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

// Measured with one large message between two idle offices, at 64 kbit/s to 2 Mbit/s, mail gets 1.13 to 1.23 of an
// uplink, because compression removes the quarter that base64 adds. idleTraffic is what the master sends to each further
// voter, in bits per second, and messageCost is the overhead per message in bytes.
const (
	uplinkShare      = 1.1
	uplinkOffices    = 2 // offices whose idle traffic uplinkShare already includes
	idleTraffic      = 7500
	nonVoterTraffic  = 2500 // replaces idleTraffic for the offices beyond maxVoters
	maxVoters        = 5
	uplinkLeast      = 0.5 // share of the line that remains, however much the mesh needs
	messageCost      = 1000
	sharedLineFactor = 1.5 // slowdown from concurrent transfers and retransmissions
)

// Beside another user's transfer, a large message gets 0.54 to 1.1 of an uplink of up to 2 Mbit/s. On one of 20 Mbit/s it
// gets 2 to 3.4 Mbit/s, because QUIC's window grows slowly at the round trip of a full buffer.
const (
	busyShare     = 0.5 // of mailBandwidth
	busyBandwidth = 2e6 // at most, in bits per second
)

// drainTime returns how long the mail now queued for other nodes may take over the offices' uplinks and under the lines'
// conditions, or 0 if there are none.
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
				isAnyGateway := e.Destination == "gateway" && e.Gateway == ""
				if to.Name == e.Destination || to.Name == e.Gateway || isAnyGateway && to.gateway {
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
		longest = max(longest, w.uplinkTime(o, Upload, up[o.Name]), w.uplinkTime(o, Download, down[o.Name]))
	}
	return longest + transferRounds*w.conditionDelay()
}

// uplinkTime returns how long mail of the given size may take over an office's uplink, or 0 if it has none.
func (w *World) uplinkTime(o *Office, d Direction, bytes int64) time.Duration {
	offices := len(w.members())
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.uplinks[o.Addr]
	if u == nil {
		return 0
	}
	rate := mailBandwidth(u.up.bandwidth, offices)
	if u.side(d).rival != nil {
		rate = min(busyShare*rate, busyBandwidth)
	}
	return transferTime(bytes, rate)
}

// lineTime returns how long mail of the given size may take over the line between two offices, or 0 if that is unlimited.
func (w *World) lineTime(from, to *Office, bytes int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.qualities[[2]netip.Addr{from.Addr, to.Addr}]
	if q == nil || q.Bandwidth == 0 {
		return 0
	}
	return transferTime(bytes, mailBandwidth(q.Bandwidth, uplinkOffices))
}

func transferTime(bytes int64, bitsPerSecond float64) time.Duration {
	return time.Duration(sharedLineFactor * float64(8*bytes) / bitsPerSecond * float64(time.Second))
}

// mailBandwidth returns the part of an uplink that is available to mail, in bits per second.
func mailBandwidth(bandwidth int64, offices int) float64 {
	voters := min(offices, maxVoters)
	left := float64(bandwidth - idleTraffic*int64(voters-uplinkOffices) - nonVoterTraffic*int64(offices-voters))
	return uplinkShare * max(uplinkLeast*float64(bandwidth), left)
}
