package repair

import (
	"cmp"
	"time"

	"github.com/quic-go/quic-go"
)

const (
	// Loss is frequent if it recurs within frequentBytes. Congestion alone loses packets that often only on narrow lines,
	// where even a short queue shows in the round trip.
	frequentBytes = 500 * maxPacketBytes
	// A single loss without delay earns parity for creditBytes. A loss with delay costs a little of it, and a burst of losses,
	// which a small buffer causes before any delay shows, costs much and can leave a debt.
	creditBytes = 1000 * maxPacketBytes
	delayDebit  = creditBytes / 10
	burstDebit  = 3 * creditBytes
	maxCredit   = 16 * creditBytes
	// A burst is that many losses in one acknowledgment, or in one group.
	burstInAck   = 2
	burstInGroup = 3
	// A connection is starting for startPackets, or until it has sent its window startWindows times. Slow start has always sent
	// less than that, and its last losses show a round trip after its end.
	startPackets = 600
	startWindows = 4
	// Meanwhile, startLosses and one more in every startLossEvery packets count as random.
	startLosses    = 6
	startLossEvery = 100
	// A long path gets parity for its first advancePackets without any loss, because parity after the first one can be too late.
	advancePackets = 200
	// meanSamples is about how many round trips make up the mean.
	meanSamples = 1024
	// minQueue is below the 5 ms that routers with CoDel allow (RFC 8289 section 4.3).
	minQueue = 4 * time.Millisecond
)

// LongRoundTrip is the round trip from which a connection needs many seconds to reach its speed without slow start.
const LongRoundTrip = 50 * time.Millisecond

// watched is a connection with its statistics as last seen.
type watched struct {
	Connection
	seen quic.ConnectionStats
}

// lossDetector tells random loss from congestion in the sending direction of a path.
type lossDetector struct {
	connections []*watched

	base          time.Duration // the lowest round trip of the connections
	lowest, prior time.Duration // in this half of a round trip and in the one before
	latest        time.Duration
	mean          time.Duration
	samples       int // in mean
	halfStart     time.Time

	window       int       // the largest of the connections, in packets
	packets      int       // sent since the latest connection was added
	lost         int64     // packets that QUIC has declared lost since then
	sinceLoss    int64     // bytes sent
	episodeStart time.Time // one overflow loses packets for up to two round trips, which count once
	credit       int64     // bytes to be sent with parity
}

// observe reads the connections' statistics. It reports whether QUIC has declared another packet lost, and reduced a window.
func (d *lossDetector) observe(now time.Time) (hasLost, hasSlowed bool) {
	var base time.Duration
	var lost int64
	d.window = 0
	for _, w := range d.connections {
		stats := w.ConnectionStats()
		base = min(stats.MinRTT, cmp.Or(base, stats.MinRTT))
		if stats.PacketsReceived != w.seen.PacketsReceived {
			d.noteRoundTrip(now, stats.LatestRTT)
		}
		lost += max(0, int64(stats.PacketsLost-w.seen.PacketsLost)) // a repair lowers the count
		hasSlowed = hasSlowed || stats.CongestionWindow < w.seen.CongestionWindow
		d.window = max(d.window, int(stats.CongestionWindow/maxPacketBytes))
		w.seen = stats
	}
	d.base = base
	if lost > 0 {
		d.lost += lost
		d.noteLoss(now, lost >= burstInAck)
	}
	return lost > 0, hasSlowed
}

func (d *lossDetector) noteRoundTrip(now time.Time, rtt time.Duration) {
	if now.Sub(d.halfStart) > d.base/2 {
		d.prior = d.lowest
		d.lowest = rtt
		d.halfStart = now
	}
	d.lowest = min(d.lowest, rtt)
	d.latest = rtt
	d.samples = min(d.samples+1, meanSamples)
	d.mean += (rtt - d.mean) / time.Duration(d.samples)
}

func (d *lossDetector) noteSent(bytes int64) {
	d.sinceLoss += bytes
	d.spend(bytes)
}

// spend lowers the credit without causing a debt.
func (d *lossDetector) spend(bytes int64) { d.credit -= min(bytes, max(0, d.credit)) }

func (d *lossDetector) noteLoss(now time.Time, isBurst bool) {
	isFrequent := d.sinceLoss < frequentBytes
	d.sinceLoss = 0
	isNew := now.Sub(d.episodeStart) > 2*d.base
	switch {
	case d.isStarting() && !d.hasQueue():
		d.credit = min(d.credit+creditBytes, maxCredit)
		d.episodeStart = now
	case isBurst && !d.hasQueue():
		d.credit = max(d.credit-burstDebit, -burstDebit)
		d.episodeStart = now
	case d.isDelayed():
		d.spend(delayDebit)
	case d.credit > 0 || isNew && isFrequent:
		d.credit = min(d.credit+creditBytes, maxCredit)
		d.episodeStart = now
	case isNew:
		d.episodeStart = now
	}
}

// isStarting reports whether a new connection has lost only a few packets. Slow start sends bursts, whose delay says little, and a
// loss that ends it costs many seconds. An overflow during slow start loses many packets.
func (d *lossDetector) isStarting() bool {
	isEarly := d.packets < max(startPackets, startWindows*d.window)
	return isEarly && d.lost <= int64(startLosses+d.packets/startLossEvery)
}

// isDelayed reports whether the latest packet took longer than the path's jitter explains. The neighbors of a packet that
// found a buffer full did, whereas half of the random losses happen below the mean.
func (d *lossDetector) isDelayed() bool {
	jitter := min(d.mean-d.base, d.base/4)
	return d.latest-d.base > max(minQueue, d.base/32, jitter)
}

// hasQueue reports whether even the fastest recent packet has waited long, which jitter alone does not cause.
func (d *lossDetector) hasQueue() bool {
	return min(d.lowest, d.prior)-d.base > max(minQueue, d.base/4)
}

// isRandom reports whether a loss now would count as random.
func (d *lossDetector) isRandom() bool {
	isAdvance := d.credit == 0 && d.packets < advancePackets && d.base >= LongRoundTrip
	return (d.credit > 0 || isAdvance) && !d.hasQueue()
}

// repairTime is the age up to which a packet is worth repairing. QUIC forgets a loss after three probe timeouts.
func (d *lossDetector) repairTime() time.Duration { return 3*d.base + 75*time.Millisecond }
