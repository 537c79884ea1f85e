package repair

import (
	"bytes"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
)

const roundTrip = 100 * time.Millisecond

type connection struct {
	addr  net.Addr
	stats quic.ConnectionStats
}

func (c *connection) RemoteAddr() net.Addr                  { return c.addr }
func (c *connection) ConnectionStats() quic.ConnectionStats { return c.stats }

// end is a Layer with one connection.
type end struct {
	*Layer
	*connection
	random *rand.ChaCha8
	remove func()
}

func newEnd(t testing.TB) *end {
	layer, err := New()
	if err != nil {
		t.Fatal(err)
	}
	c := &connection{
		addr:  &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1},
		stats: quic.ConnectionStats{MinRTT: roundTrip, LatestRTT: roundTrip},
	}
	return &end{layer, c, rand.NewChaCha8([32]byte{}), layer.Add(c)}
}

func (e *end) packet(size int) []byte {
	packet := make([]byte, size)
	e.random.Read(packet)
	packet[0] = 0x40
	return packet
}

// send sends one full packet per millisecond, and returns the extra ones.
func (e *end) send(count int) (extra [][]byte) {
	for range count {
		time.Sleep(time.Millisecond)
		e.stats.PacketsReceived++
		extra = append(extra, e.Sending(e.addr, e.packet(maxPacketBytes), maxPacketBytes)...)
	}
	return extra
}

func TestAGroupSurvivesAsManyLossesAsItHasParity(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	e := newEnd(t)
	for round := range 300 {
		var packets [][]byte
		for range 1 + round%groupPackets {
			packets = append(packets, e.packet(21+random.IntN(maxPacketBytes-20)))
		}
		parity := encodeGroup(e.code, token{}, packets)
		all := slices.Concat(packets, parity)
		lost := random.Perm(len(all))[:len(parity)]
		var got, want [][]byte
		for i, packet := range all {
			if !slices.Contains(lost, i) {
				got = append(got, e.Received(e.addr, packet)...)
			} else if i < len(packets) {
				want = append(want, packet)
			}
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("group of %d without %v: rebuilt %d packets, want %d", len(packets), lost, len(got), len(want))
		}
	}
}

func TestOnlyRandomLossStartsParity(t *testing.T) {
	for name, c := range map[string]struct {
		before       int
		usual, delay time.Duration // before the loss, and at it
		lost         uint64
		isRandom     bool
	}{
		"a single loss":   {before: 200, lost: 1, isRandom: true},
		"no loss":         {before: 200},
		"a rare loss":     {before: 600, lost: 1},
		"a burst":         {before: 200, lost: 3},
		"a managed queue": {before: 200, lost: 1, delay: 5 * time.Millisecond},
		"a full buffer":   {before: 200, lost: 1, usual: roundTrip, delay: roundTrip},
		"jitter":          {before: 200, lost: 1, usual: 15 * time.Millisecond, delay: 10 * time.Millisecond, isRandom: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := newEnd(t)
			e.paths[addrPort(e.addr)].packets = startPackets
			e.stats.LatestRTT += c.usual
			e.send(c.before)
			e.stats.LatestRTT = roundTrip + c.delay
			e.stats.PacketsLost += c.lost
			if extra := e.send(100); len(extra) > 0 != c.isRandom {
				t.Errorf("%s: %d parity packets", name, len(extra))
			}
		})
	}
}

func TestANewConnectionGetsParityUnlessItOverflows(t *testing.T) {
	const packets = advancePackets + 100
	const mostRandom = startLosses + packets/startLossEvery
	for lost, continues := range map[uint64]bool{0: false, burstInAck: true, mostRandom: true, mostRandom + 1: false} {
		synctest.Test(t, func(t *testing.T) {
			e := newEnd(t)
			if got, want := len(e.send(packets)), advancePackets/groupPackets*groupParity; got != want {
				t.Errorf("%d parity packets in advance, want %d", got, want)
			}
			e.stats.PacketsLost += lost
			if extra := e.send(100); len(extra) > 0 != continues {
				t.Errorf("%d parity packets after %d losses", len(extra), lost)
			}
		})
	}
}

func TestOnlyAHandshakeIsSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnd(t)
		e.remove()
		e.ProtectHandshake(e.addr, time.Second)
		if copies := len(e.send(100)); copies != handshakeBytes/maxPacketBytes {
			t.Errorf("%d copies", copies)
		}

		e.ProtectHandshake(e.addr, time.Second)
		time.Sleep(time.Second)
		if copies := len(e.send(100)); copies != 0 {
			t.Errorf("%d copies after the handshake", copies)
		}
	})
}

func TestASlowHandshakeIsProtectedUntilAfterItsHello(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnd(t)
		e.remove()
		e.ProtectHandshake(e.addr, time.Minute)
		e.send(20)
		time.Sleep(10 * roundTrip)

		e.Add(e.connection)
		if copies := len(e.send(3)); copies != 3 {
			t.Errorf("%d copies after the hello", copies)
		}
		time.Sleep(firstRoundTrips * roundTrip)
		if copies := len(e.send(3)); copies != 0 {
			t.Errorf("%d copies later", copies)
		}
	})
}

func TestParityLastsWhileTheReceiverReportsLossWithoutAQueue(t *testing.T) {
	report := func(e *end, t token) { e.Received(e.addr, append([]byte{kindReport, 1}, t[:]...)) }
	for name, c := range map[string]struct {
		event     func(*end, token)
		continues bool
	}{
		"silence":         {event: func(*end, token) {}},
		"a report":        {event: report, continues: true},
		"a forged report": {event: func(e *end, _ token) { report(e, token{1}) }},
		"a queue": {event: func(e *end, t token) {
			report(e, t)
			e.stats.LatestRTT *= 2
		}},
		"a closed connection": {event: func(e *end, t token) {
			report(e, t)
			e.remove()
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := newEnd(t)
			e.stats.PacketsLost++
			first, _ := decodeParity(e.send(100)[0])
			c.event(e, first.token)
			e.send(creditBytes / maxPacketBytes)
			if extra := e.send(100); len(extra) > 0 != c.continues {
				t.Errorf("after %s: %d parity packets", name, len(extra))
			}
		})
	}
}

func TestRepairFollowsAConnectionToANewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnd(t)
		e.addr = &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 2}
		time.Sleep(refreshEvery)
		e.send(1)
		e.stats.PacketsLost++
		if len(e.send(1)) == 0 {
			t.Error("the new path has no parity")
		}
	})
}

func FuzzReceived(f *testing.F) {
	sender := newEnd(f)
	known := sender.packet(40)
	parity := encodeGroup(sender.code, token{}, [][]byte{known, sender.packet(30), sender.packet(21)})
	f.Add(parity[0], parity[1])
	f.Add(parity[0], parity[1][:35])
	f.Add([]byte{kindReport}, []byte{kindParity, 255, 255})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		e := newEnd(t)
		for _, packet := range [][]byte{known, first, second} {
			for _, rebuilt := range e.Received(e.addr, packet) {
				id := idOf(rebuilt)
				if len(rebuilt) > len(packet) || !bytes.Contains(packet, id[:]) {
					t.Errorf("%x gave %x", packet, rebuilt)
				}
			}
		}
	})
}
