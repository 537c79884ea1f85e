package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// line describes an emulated line, which is the same in both directions.
type line struct {
	bitsPerSecond float64 // of IP packets
	roundTrip     time.Duration
	buffer        time.Duration // a packet that would wait longer is dropped
	loss          float64       // the probability that a packet is lost, in each direction
}

const (
	// maxPacketsOnLine is far more than the buffer and the delay of any line hold.
	maxPacketsOnLine = 1 << 14
	// lateLimit is how late a packet may be delivered before it counts as a sign of an overloaded machine.
	lateLimit = 10 * time.Millisecond
)

// traffic counts what has happened on a line.
type traffic struct {
	packets, bytes int // sent, including those that were then lost
	overflows      int // packets that found the buffer full
	late           int // packets that were delivered more than lateLimit after they were due
}

// uplink is one direction of a line: a drop-tail buffer, a transmitter with a fixed rate, and a delay. It keeps packets in order,
// and is safe for concurrent use.
type uplink struct {
	onLine chan timedPacket

	mu      sync.Mutex
	line    line
	freeAt  time.Time // when the transmitter has sent all buffered packets
	traffic traffic
}

type timedPacket struct {
	due  time.Time
	data []byte
}

func newUplink(l line) *uplink {
	return &uplink{line: l, onLine: make(chan timedPacket, maxPacketsOnLine)}
}

// setRoundTrip changes the delay of the packets that follow.
func (u *uplink) setRoundTrip(d time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.line.roundTrip = d
}

func (u *uplink) counters() traffic {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.traffic
}

// send takes a copy of a packet and never blocks. Times are computed rather than slept, so a late timer does not lower the rate.
func (u *uplink) send(packet []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	wait := max(0, u.freeAt.Sub(now))
	if wait > u.line.buffer || len(u.onLine) == cap(u.onLine) {
		u.traffic.overflows++
		return
	}
	u.freeAt = now.Add(wait + time.Duration(float64(8*len(packet))*float64(time.Second)/u.line.bitsPerSecond))
	u.traffic.packets++
	u.traffic.bytes += len(packet)
	if rand.Float64() >= u.line.loss {
		u.onLine <- timedPacket{u.freeAt.Add(u.line.roundTrip / 2), bytes.Clone(packet)}
	}
}

// run passes each packet to deliver when it is due, until ctx ends.
func (u *uplink) run(ctx context.Context, deliver func(packet []byte)) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-u.onLine:
			time.Sleep(time.Until(p.due))
			deliver(p.data)
			if time.Since(p.due) > lateLimit {
				u.mu.Lock()
				u.traffic.late++
				u.mu.Unlock()
			}
		}
	}
}
