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
	// meanSamples is about how many round trips make up the mean.
	meanSamples = 1024
	// minQueue is below the 5 ms that routers with CoDel allow (RFC 8289 section 4.3).
	minQueue = 4 * time.Millisecond
)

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

	sinceLoss    int64     // bytes sent
	episodeStart time.Time // one overflow loses packets for up to two round trips, which count once
	credit       int64     // bytes to be sent with parity
}

// observe reads the connections' statistics. It reports whether QUIC has declared another packet lost, and reduced a window.
func (d *lossDetector) observe(now time.Time) (hasLost, hasSlowed bool) {
	var base time.Duration
	var lost int64
	for _, w := range d.connections {
		stats := w.ConnectionStats()
		base = min(stats.MinRTT, cmp.Or(base, stats.MinRTT))
		if stats.PacketsReceived != w.seen.PacketsReceived {
			d.noteRoundTrip(now, stats.LatestRTT)
		}
		lost += max(0, int64(stats.PacketsLost-w.seen.PacketsLost)) // a repair lowers the count
		hasSlowed = hasSlowed || stats.CongestionWindow < w.seen.CongestionWindow
		w.seen = stats
	}
	d.base = base
	if lost > 0 {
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
func (d *lossDetector) isRandom() bool { return d.credit > 0 && !d.hasQueue() }

// repairTime is the age up to which a packet is worth repairing. QUIC forgets a loss after three probe timeouts.
func (d *lossDetector) repairTime() time.Duration { return 3*d.base + 75*time.Millisecond }
