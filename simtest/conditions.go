package simtest

import (
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A condition is a state of a line in which mail must keep flowing: a longer route, or another user's transfer. Unlike
// a fault, it outlasts Heal and the end of the faults.

// Direction is a side of an office's uplink.
type Direction string

// The directions, as the office sees them.
const (
	Upload   Direction = "upload"
	Download Direction = "download"
)

// Reroute makes the round trip between the offices a and the offices b longer than normal by d. Connections stay open.
func (w *World) Reroute(d time.Duration, a, b []string) {
	w.note("the round trip between %s and %s is %v above normal", strings.Join(a, ", "), strings.Join(b, ", "), d)
	ours, theirs := w.addrs(a), w.addrs(b)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range ours {
		for _, y := range theirs {
			w.routes[[2]netip.Addr{x, y}], w.routes[[2]netip.Addr{y, x}] = d/2, d/2
		}
	}
}

// SetBusy starts or ends another user's transfer over an office's uplink; see SetUplink and rival.
func (w *World) SetBusy(office string, d Direction, isBusy bool) {
	w.note("%s: another user's %s %s", office, d, map[bool]string{true: "fills the Internet connection", false: "ends"}[isBusy])
	a := w.Office(office).Addr
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.uplinks[a].side(d)
	p.catchUp(time.Now())
	if p.rival = nil; isBusy {
		p.rival = newRival(p.bandwidth, time.Now())
	}
}

// endConditions returns all lines to normal.
func (w *World) endConditions() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.routes)
	for _, u := range w.uplinks {
		u.up.rival, u.down.rival = nil, nil
	}
}

// conditionDelay returns the most that the current conditions add to a round trip.
func (w *World) conditionDelay() (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, extra := range w.routes {
		d = max(d, 2*extra)
	}
	for _, u := range w.uplinks {
		for _, p := range []*pipe{&u.up, &u.down} {
			if p.rival != nil {
				d += lineBuffer
			}
		}
	}
	return d
}

// normalRoundTrip returns the round trip between two offices without faults, conditions and queues.
func (w *World) normalRoundTrip(a, b *Office) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q := w.qualities[[2]netip.Addr{a.Addr, b.Addr}]; q != nil {
		return 2 * (q.Latency + q.Jitter)
	}
	return 2 * w.Latency
}

// The range of the uplinks that random plans add for competing traffic, in bits per second.
const (
	narrowestBusy = 2e6
	widestBusy    = 20e6
)

// conditions adds longer routes and competing traffic, each to one plan in three. Like uplinks, it skips plans that roll
// back a disk.
func (p *Plan) conditions(r *rand.Rand) {
	if slices.Contains(p.Kinds, EvRestore) {
		return
	}
	// add adds e at a random time. One condition in three is permanent.
	add := func(e Event) {
		e.At = time.Duration(r.Int64N(int64(p.Length))).Round(time.Millisecond)
		p.Events = append(p.Events, e)
		if r.IntN(3) != 0 {
			e.At, e.Span, e.N = min(p.Length, e.At+time.Duration(r.Int64N(int64(p.Length)/2))).Round(time.Millisecond), 0, 0
			p.Events = append(p.Events, e)
		}
	}
	if r.IntN(3) == 0 {
		p.Kinds = append(p.Kinds, EvReroute)
		for range 1 + r.IntN(3) {
			offices := slices.Clone(p.Offices)
			r.Shuffle(len(offices), func(i, j int) { offices[i], offices[j] = offices[j], offices[i] })
			if r.IntN(2) == 0 { // one line instead of all lines of an office
				offices = offices[:2]
			}
			add(Event{Do: EvReroute, A: offices[:1], B: offices[1:], Span: time.Duration(100+r.IntN(500)) * time.Millisecond})
		}
	}
	if r.IntN(3) == 0 {
		p.Kinds = append(p.Kinds, EvBusy)
		office := p.Offices[r.IntN(len(p.Offices))]
		if !slices.ContainsFunc(p.Uplinks, func(u Uplink) bool { return u.Office == office }) {
			p.Uplinks = append(p.Uplinks, Uplink{office, int64(narrowestBusy * math.Pow(widestBusy/narrowestBusy, r.Float64()))})
		}
		for range 1 + r.IntN(3) {
			add(Event{Do: EvBusy, A: []string{office}, Way: string([]Direction{Upload, Upload, Download}[r.IntN(3)]), N: 1})
		}
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return int(a.At - b.At) })
}

const (
	// timedBytes is the size of the message that checkSpeed sends.
	timedBytes = 200_000
	// transferRounds is how many round trips a transfer may take to reach the speed of the line. After losses, QUIC's
	// window grows by only one packet per round trip, and timedBytes then take 16.
	transferRounds = 30
)

// checkSpeed checks that mail keeps its speed when a condition begins while connections are open (invariant 6). Other faults
// would spoil the timing, so it repeats the plan's first condition of each kind on the recovered mesh.
func (x *player) checkSpeed() {
	w := x.w
	w.endConditions()
	for _, k := range []Kind{EvReroute, EvBusy} {
		i := slices.IndexFunc(x.r.Plan.Events, func(e Event) bool { return e.Do == k && (e.Span > 0 || e.N > 0) })
		if i < 0 {
			continue
		}
		e := x.r.Plan.Events[i]
		from, to := w.ends(e)
		if from == "" {
			continue
		}
		w.timeMail(from, to, 0, time.Minute) // opens the connection
		x.setCondition(e)
		time.Sleep(2 * time.Second)
		a, b := w.Office(from), w.Office(to)
		limit := time.Second + transferRounds*(w.normalRoundTrip(a, b)+w.conditionDelay()) +
			max(w.uplinkTime(a, Upload, timedBytes), w.uplinkTime(b, Download, timedBytes), w.lineTime(a, b, timedBytes))
		took, ok := w.timeMail(from, to, timedBytes, limit)
		w.note("waited %v for %d kB from %s to %s (limit %v)", took, timedBytes/1000, from, to, limit.Round(time.Millisecond))
		w.checked(HealsInTime, 1)
		if !ok {
			w.violation(HealsInTime, "%d kB from %s to %s take more than %v after %q", timedBytes/1000, from, to, limit.Round(time.Millisecond), e)
		}
		w.endConditions()
		w.within(10*time.Minute, w.drained)
	}
}

// setCondition applies an EvReroute or an EvBusy.
func (x *player) setCondition(e Event) {
	if e.Do == EvReroute {
		x.w.Reroute(e.Span, e.A, e.B)
	} else {
		x.w.SetBusy(e.A[0], Direction(e.Way), e.N > 0)
	}
}

// ends returns two members whose mail meets a condition, or "" if none are left.
func (w *World) ends(e Event) (from, to string) {
	isUsable := func(name string) bool { o := w.Office(name); return !o.apart.Load() && w.Home(name) == o }
	if e.Do == EvBusy {
		e.B = w.Names()
	}
	for _, a := range e.A {
		for _, b := range e.B {
			switch {
			case a == b || b == "outside" || !isUsable(a) || !isUsable(b):
			case Direction(e.Way) == Download:
				return b, a
			default:
				return a, b
			}
		}
	}
	return "", ""
}

// timeMail sends one message on an idle mesh and returns how long it takes until its delivery is confirmed.
func (w *World) timeMail(from, to string, bytes int, limit time.Duration) (time.Duration, bool) {
	mail := w.Send(1).From(from).Sized(bytes)
	mail.probe = true
	if mail.To(to) != 1 {
		return 0, false
	}
	time.Sleep(time.Millisecond) // the queue lists a message just after the reply
	return w.within(limit, w.drained)
}
