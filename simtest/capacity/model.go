// Package capacity estimates what mail and its copies need of the offices' lines and disks. It combines
// mean flows and queueing theory with a message-level model that simulates neither packets nor nodes,
// and so scales to days of traffic and hundreds of offices.
//
// It performs no I/O, and the same seed produces the same run. See DESIGN.md for the limits
// of the model. The commands capacity and what-if of posthouse-sim use it.
package capacity

import (
	"container/heap"
	"math/rand/v2"
	"slices"
	"time"
)

// The relay's costs in bytes and time, measured at the packet level (TestTheModelAgreesWithPackets).
const (
	// Overhead is the number of bytes that a message adds on the wire: envelope, custody report, reply, QUIC, UDP and
	// IP.
	Overhead = 450
	// perPacket is the factor by which packet headers inflate a large body.
	perPacket = 1.06
	// compressed is what compression leaves of an attachment in base64. Text shrinks further.
	compressed = 0.76
	// window is how many messages between two offices may be unacknowledged.
	window = 64
	// reconnect is the average time from a heal to the first message: an unreachable peer is dialed every three
	// seconds, and the new connection must probe the bandwidth.
	reconnect = 3500 * time.Millisecond
)

// twoWayShare is the part of a line that backlogs use while they cross it in both directions. Each one's queue delays the
// other's acknowledgments, so both pacers slow down. The figure is from TestMailInBothDirectionsSharesTheLine in transport/link.
const twoWayShare = 0.65

// Wire returns the number of bytes that a message of the given size takes on the wire.
func Wire(size float64) float64 { return size*compressed*perPacket + Overhead }

// Model is a mesh in which every office sends mail to every other.
type Model struct {
	Seed      uint64
	Offices   int
	Rate      float64       // messages per second from one office to all others combined
	Size      float64       // bytes per message
	Bandwidth float64       // bits per second of each office's connection, each way; 0 means no limit
	Latency   time.Duration // one way
	Length    time.Duration // how long new mail is generated

	Cut      bool // whether office 0 is cut off
	From, To time.Duration
}

// Outcome is the result of a run of the model.
type Outcome struct {
	Messages int
	Mean     time.Duration // from submission to arrival, of the messages that do not involve the isolated office
	P99      time.Duration // of all messages
	Longest  time.Duration
	Waiting  int           // peak number of messages queued because of the cut
	Bytes    float64       // their size on the senders' disks
	Drained  time.Duration // from the heal until all earlier messages have arrived
	Busiest  float64       // utilization of the busiest uplink
}

// event is the arrival of a message at its next stage.
type event struct {
	at       float64 // seconds
	born     float64
	from, to int32
	isHeld   bool // it is part of the backlog
	place    int8 // 0: submitted, 1: at the sender's uplink, 2: at the recipient's downlink
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	old := *e
	x := old[len(old)-1]
	*e = old[:len(old)-1]
	return x
}

// Run simulates the model. Messages arrive as a Poisson process, queue for the sender's uplink, cross the network, and
// queue for the recipient's downlink. Each link is a FIFO queue with a constant service time. Messages to or from an
// isolated office wait at the sender and are released in order after the heal, when they use twoWayShare of the links.
func (m Model) Run() Outcome {
	dice := rand.New(rand.NewPCG(m.Seed, 1))
	service := 0.0
	if m.Bandwidth > 0 {
		service = Wire(m.Size) * 8 / m.Bandwidth
	}
	pace := 2 * m.Latency.Seconds() / window // minimum interval between two messages of one pair
	up, down := make([]float64, m.Offices), make([]float64, m.Offices)
	busy := make([]float64, m.Offices)
	pair := map[[2]int32]float64{}
	from, to := m.From.Seconds(), m.To.Seconds()
	var q events
	for o := range m.Offices {
		heap.Push(&q, event{at: dice.ExpFloat64() / m.Rate, from: int32(o)})
	}
	var out Outcome
	var took []float64
	var held []event
	sum, counted, drained := 0.0, 0, to
	end := m.Length.Seconds()
	healed := !m.Cut
	release := func() {
		healed = true
		for _, e := range held {
			e.at, e.isHeld = to+reconnect.Seconds(), true
			heap.Push(&q, e)
		}
		out.Waiting, out.Bytes = len(held), float64(len(held))*(m.Size+recordBytes)
	}
	for len(q) > 0 || len(held) > 0 && !healed {
		if !healed && (len(q) == 0 || q[0].at >= to) {
			release()
		}
		e := heap.Pop(&q).(event)
		occupied := service
		if e.isHeld {
			occupied /= twoWayShare
		}
		switch e.place {
		case 0:
			if next := e.at + dice.ExpFloat64()/m.Rate; next < end {
				heap.Push(&q, event{at: next, from: e.from})
			}
			e.to = int32(dice.IntN(m.Offices - 1))
			if e.to >= e.from {
				e.to++
			}
			e.born, e.place = e.at, 1
			if m.Cut && (e.from == 0 || e.to == 0) && e.at >= from && e.at < to {
				held = append(held, e)
				continue
			}
			heap.Push(&q, e)
		case 1:
			k := [2]int32{e.from, e.to}
			start := max(e.at, up[e.from], pair[k])
			up[e.from], pair[k] = start+occupied, start+pace
			busy[e.from] += service
			e.at, e.place = start+occupied+m.Latency.Seconds(), 2
			heap.Push(&q, e)
		case 2:
			// A message's packets flow through both links at once, so the downlink adds time only if it is busy.
			done := max(e.at, down[e.to]+occupied)
			down[e.to] = done
			d := done - e.born
			took = append(took, d)
			if !(m.Cut && (e.from == 0 || e.to == 0)) {
				sum += d
				counted++
			}
			if m.Cut && e.born < to && (e.from == 0 || e.to == 0) {
				drained = max(drained, done)
			}
		}
	}
	slices.Sort(took)
	out.Messages = len(took)
	if n := len(took); n > 0 {
		out.P99, out.Longest = seconds(took[n*99/100]), seconds(took[n-1])
	}
	if counted > 0 {
		out.Mean = seconds(sum / float64(counted))
	}
	if m.Cut {
		out.Drained = seconds(drained - to)
	}
	out.Busiest = slices.Max(busy) / max(end, 1)
	return out
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
