package simtest

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// resourceUsage is the nodes' resource usage, measured from outside. It must return to its value from before the faults
// (invariant 8).
type resourceUsage struct {
	offices    []string       // running members of the mesh
	losses     int            // number of recorded data losses, after which nodes start afresh
	goroutines map[string]int // in the whole synctest bubble, by creator
	quic       int            // QUIC connection endpoints
	conns      map[string]conns
	files      map[string]int // open log files
	kept       map[string]int // files on disk
}

// conns counts an office's open TCP connections.
type conns struct {
	dialled  int // by its node
	accepted int // by its node, including on the control socket
}

const (
	// levelTime is how long finished work may hold resources: a bulk connection idles for half a minute, a QUIC
	// connection drains, and memberlist's probes time out.
	levelTime = 2 * time.Minute
	// levelSlack is how many extra goroutines an office may have, for services that were first used during the run.
	levelSlack = 4
	// quicEnds is how many connection endpoints a pair of offices may keep: two for each of the four
	// classes. That doubles if both offices dialed and a stream, such as Raft's, keeps the redundant connection open.
	quicEnds = 16
	// quicCosts is the number of goroutines per endpoint, including its streams.
	quicCosts = 8
	// raftStreams is how many idle streams Raft pools from one node to another (see mesh/election). The pool fills when
	// exchanges overlap, as on slow lines. A leader has two more in use.
	raftStreams = 3
	raftEnd     = "github.com/hashicorp/raft.(*NetworkTransport).handleConn"
	// carriedCosts is the number of goroutines per Raft stream at a third node that relays it, because the stream was
	// opened while the direct line seemed cut.
	carriedCosts = 3
	carriedEnd   = "posthouse/transport/link.(*Endpoint).carry.func2"
)

// resourceUsage measures the current resource usage of all nodes.
func (w *World) resourceUsage() resourceUsage {
	l := resourceUsage{conns: map[string]conns{}, files: map[string]int{}, kept: map[string]int{}}
	l.goroutines, l.quic = inBubble()
	w.ledger.mu.Lock()
	l.losses = len(w.ledger.losses)
	w.ledger.mu.Unlock()
	for _, o := range w.members() {
		if !o.Up() {
			continue
		}
		l.offices = append(l.offices, o.Name)
		l.files[o.Name], l.kept[o.Name] = o.disk().Handles(), o.disk().Files()
		w.mu.Lock()
		var c conns
		for x := range w.conns {
			if x.node && x.from == o.Addr {
				c.dialled++
			}
		}
		for x := range w.served {
			if a, err := netip.ParseAddrPort(x.at); err == nil && a.Addr() == o.Addr || x.at == o.cfg.ControlSocket {
				c.accepted++
			}
		}
		w.mu.Unlock()
		l.conns[o.Name] = c
	}
	return l
}

// checkResourceUsage checks, after all test clients have disconnected, that resource usage is back at its level from before the
// faults.
func (x *player) checkResourceUsage() {
	w := x.w
	time.Sleep(levelTime)
	for _, what := range w.resourceUsage().above(x.before) {
		w.violation(NothingIsLeft, "%s", what)
	}
	w.checked(NothingIsLeft, 3)
}

// above describes each way in which l exceeds before.
func (l resourceUsage) above(before resourceUsage) (out []string) {
	say := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	for _, n := range l.offices {
		if a, b := l.conns[n].dialled, before.conns[n].dialled; a > b {
			say("%s has leaked outgoing connections: %d open, %d before the faults", n, a, b)
		}
		if a, b := l.conns[n].accepted, before.conns[n].accepted; a > b {
			say("%s has leaked incoming connections: %d open, %d before the faults", n, a, b)
		}
		// The log keeps each segment open once it has been read, and the last one open for writing.
		if a, b := l.files[n], l.kept[n]+1; a > b {
			say("%s has %d files open, but only %d on disk", n, a, l.kept[n])
		}
	}
	// Goroutine counts are comparable only for the same set of offices.
	if !slices.Equal(l.offices, before.offices) {
		return out
	}
	n := len(l.offices)
	if l.quic > quicEnds*n*(n-1)/2 {
		say("%d QUIC connection endpoints for %d offices, %d before the faults", l.quic, n, before.quic)
	}
	if most := raftStreams*n*(n-1) + 2*(n-1); l.goroutines[raftEnd] > most {
		say("%d Raft streams for %d offices, %d before the faults", l.goroutines[raftEnd], n, before.goroutines[raftEnd])
	}
	is, was := sum(l.goroutines)-l.goroutines[raftEnd], sum(before.goroutines)-before.goroutines[raftEnd]
	carried := min(raftStreams*n*(n-1), max(0, l.goroutines[carriedEnd]-before.goroutines[carriedEnd]))
	if is > was+levelSlack*(n+l.losses)+quicCosts*max(0, l.quic-before.quic)+carriedCosts*carried {
		say("%d goroutines are running, %d before the faults: %s", is, was, grown(before.goroutines, l.goroutines))
	}
	return out
}

// grown describes the counts that have increased.
func grown(before, now map[string]int) string {
	var more []string
	for _, what := range slices.Sorted(maps.Keys(now)) {
		if d := now[what] - before[what]; d > 0 {
			more = append(more, fmt.Sprintf("%d more in %s", d, what))
		}
	}
	return strings.Join(more, ", ")
}

func sum(counts map[string]int) (n int) {
	for _, c := range counts {
		n += c
	}
	return n
}
