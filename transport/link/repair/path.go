package repair

import (
	"crypto/rand"
	"time"

	"github.com/klauspost/reedsolomon"
)

// minOverduePackets is more than a typical message has.
const minOverduePackets = 8

// path is the state for one remote address. Layer.mu guards it.
type path struct {
	lossDetector
	code reedsolomon.Encoder

	sent    history
	next    int64    // the first packet of sent that may still get parity
	token   token    // zero until the first parity
	waiting [][]byte // parity packets
	hasLoss bool     // QUIC has declared a random loss since the last packet was sent

	received history
	decoder  decoder
	report   []byte // leaves with the next packet, which is QUIC's acknowledgment
}

// classifyLoss decides whether a loss that QUIC has just declared is to be repaired.
func (p *path) classifyLoss(now time.Time) {
	hasLost, hasSlowed := p.observe(now)
	if p.isRandom() {
		p.hasLoss = p.hasLoss || hasLost
		return
	}
	p.hasLoss = false
	if hasSlowed { // a later repair would undo that
		p.next = p.sent.count
		p.waiting = nil
	}
}

// extraPackets returns what precedes the given number of QUIC's packets. Parity alternates with them, because a burst would
// overflow a small buffer.
func (p *path) extraPackets(now time.Time, count int) (extra [][]byte) {
	if p.report != nil {
		extra = append(extra, p.report)
		p.report = nil
	}
	p.classifyLoss(now)
	if p.isRandom() {
		p.addParity(now)
	}
	if p.hasLoss { // the retransmission may be the last packet for a long time
		count = max(count, groupParity)
		if p.isStarting() { // QUIC undoes only its latest cut, so the repair must precede the next loss
			count = len(p.waiting)
		}
		p.hasLoss = false
	}
	count = min(count, len(p.waiting))
	extra = append(extra, p.waiting[:count]...)
	p.waiting = p.waiting[count:]
	return extra
}

func (p *path) addParity(now time.Time) {
	p.next = max(p.next, p.sent.oldest())
	for p.next < p.sent.count && now.Sub(p.sent.at(p.next).sentAt) > p.repairTime() {
		p.next++
	}
	// An incomplete group gets parity only after a loss or in slow start, so sparse traffic costs almost nothing.
	for p.sent.count-p.next >= groupPackets || p.hasLoss && p.next < p.sent.count || p.isGroupOverdue(now) {
		p.waiting = append(p.waiting, p.nextParity()...)
	}
}

// isGroupOverdue reports whether a starting transfer has been filling a group for a round trip. Its next packet may confirm
// the peer's report of a gap before QUIC has declared the loss, and the peer would then ignore the rebuilt packet.
func (p *path) isGroupOverdue(now time.Time) bool {
	if !p.isStarting() || p.sent.count-p.next < minOverduePackets {
		return false
	}
	isSending := now.Sub(p.sent.at(p.sent.count-1).sentAt) < p.base/2
	return isSending && now.Sub(p.sent.at(p.next).sentAt) >= p.base
}

// nextParity returns the parity packets for the next group.
func (p *path) nextParity() [][]byte {
	if p.token == (token{}) {
		rand.Read(p.token[:])
	}
	var group [][]byte
	for ; p.next < p.sent.count && len(group) < groupPackets; p.next++ {
		group = append(group, p.sent.at(p.next).packet)
	}
	return encodeGroup(p.code, p.token, group)
}

func (p *path) receiveParity(packet []byte) (rebuilt [][]byte) {
	decoded, ok := decodeParity(packet)
	if !ok {
		return nil
	}
	rebuilt = p.decoder.add(p.code, decoded, &p.received)
	if len(rebuilt) > 0 {
		p.report = append([]byte{kindReport, byte(len(rebuilt))}, decoded.token[:]...)
	}
	return rebuilt
}

// receiveReport learns of a loss that QUIC did not see.
func (p *path) receiveReport(packet []byte) {
	if p.token != (token{}) && len(packet) == 2+tokenBytes && token(packet[2:]) == p.token {
		p.noteLoss(time.Now(), packet[1] >= burstInGroup)
	}
}
