package link

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/mesh"
)

func (n *node) twinsOf(id mesh.NodeID) []string {
	for _, p := range n.Peers() {
		if p.ID == id {
			return p.Twins
		}
	}
	return nil
}

func trustAll(mesh.NodeID) bool { return true }

// clone returns a stopped second machine with a node's key.
func (w *world) clone(of *node) *node {
	c := w.make(of.id, addrOfNode(of.id+100), of.facts.BootCount)
	c.deps.IsTrusted = trustAll
	c.SetPeers(c.id, w.peers())
	return c
}

func TestTwinsAreRefusedUntilOneIsLeft(t *testing.T) {
	for name, prepare := range map[string]func(original, clone *node){
		"a copy of the disk":   func(_, _ *node) {},
		"a copy of the memory": func(original, clone *node) { clone.nonce = original.nonce },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 3, func(t *testing.T, w *world) {
				a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
				clone := w.clone(c)
				defer clone.stop()
				c.deps.IsTrusted = trustAll
				prepare(c, clone)
				c.echo(t.Context(), "echo/1")
				w.startAll()
				w.connected()
				clone.start()
				time.Sleep(2 * twinMemory)
				want := []string{c.addr.String(), clone.addr.String()}
				for _, n := range []*node{a, b} {
					if got := n.twinsOf(c.id); !slices.Equal(got, want) || n.up(c.id) {
						t.Errorf("node %v sees %v, connected %v", n.id, got, n.up(c.id))
					}
				}
				_, _, err := a.call(c.id, "echo/1", Bulk, "x")
				wantErr(t, err, ErrUnreachable)
				if got := clone.OwnTwins(); !slices.Equal(got, []string{want[1], want[0]}) {
					t.Errorf("the clone is told %v", got)
				}
				clone.stop()
				w.until("the original is back", time.Minute, func() bool { return a.up(c.id) && b.up(c.id) })
				w.connected() // the ends of a connection establish it at different times
				if a.twinsOf(c.id) != nil || c.OwnTwins() != nil {
					t.Errorf("left: %v, %v", a.twinsOf(c.id), c.OwnTwins())
				}
			})
		})
	}
}

func TestOneWitnessFencesATwinFromOthers(t *testing.T) {
	for _, isTrusted := range []bool{false, true} {
		run(t, 3, func(t *testing.T, w *world) {
			a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
			clone := w.clone(c)
			defer clone.stop()
			c.deps.IsTrusted = func(mesh.NodeID) bool { return isTrusted }
			clone.deps.IsTrusted = c.deps.IsTrusted
			w.startAll()
			w.connected()
			w.cutBetween(b, clone)

			clone.start()
			w.until("both know it", 5*time.Second, func() bool { return c.IsTwin() && clone.IsTwin() })
			for range 3 * proofLife / time.Minute {
				time.Sleep(time.Minute)
				if a.up(c.id) || b.up(c.id) || !c.IsTwin() || !clone.IsTwin() {
					t.Fatalf("trusted %v: connected %v and %v, told %v", isTrusted, a.up(c.id), b.up(c.id), c.OwnTwins())
				}
			}
			if got := b.twinsOf(c.id); len(got) != 2 {
				t.Errorf("the node that cannot see the clone names %v", got)
			}

			clone.stop()
			w.until("the original is back", 4*twinMemory, func() bool { return a.up(c.id) && b.up(c.id) && !c.IsTwin() })
		})
	}
}

// The peer reports twins that do not exist, and returns every proof that it has ever been given.
func TestAFalseReportStopsANodeOnlyBriefly(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		liar, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.startAll()
		w.connected()

		var proofs [][]byte
		stopped := 0
		for second := range 600 {
			liar.Endpoint.mu.Lock()
			p := liar.peers[c.id]
			for _, x := range p.sightings {
				if x.proof != nil {
					proofs = append(proofs, x.proof)
				}
			}
			invented := sighting{machine: 1, address: "192.0.2.1:1", heard: time.Now(), proof: make([]byte, proofBytes)}
			if len(proofs) > 0 && second%2 == 0 {
				invented.proof = proofs[second%len(proofs)]
			}
			p.sight(invented)
			p.sight(sighting{machine: 2, address: "192.0.2.2:1", heard: time.Now()})
			liar.Endpoint.mu.Unlock()
			liar.disconnectFenced()

			time.Sleep(time.Second)
			if c.IsTwin() {
				stopped++
			}
			if !b.up(c.id) {
				t.Fatalf("the node lost its other peer after %d s", second)
			}
		}
		if stopped == 0 || stopped > int(proofLife.Seconds())+1 || c.IsTwin() {
			t.Errorf("the node was stopped for %d s", stopped)
		}
		if c.Witness() != liar.id || len(proofs) == 0 {
			t.Errorf("the witness is %v, and has %d proofs", c.Witness(), len(proofs))
		}
	})
}

func TestAProofCountsOnce(t *testing.T) {
	run(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		a.evidence.own = challenge{1}
		answer := [][]byte{a.seal(challenge{2}, challenge{1})}
		forged := [][]byte{slices.Concat(answer[0][:2*challengeBytes], make([]byte, 16))}
		reflected := [][]byte{a.seal(challenge{1}, challenge{1})}
		if a.weighReport(forged) || a.weighReport(reflected) || !a.weighReport(answer) {
			t.Error("only the other machine's answer is a proof")
		}
		time.Sleep(proofLife)
		if a.weighReport(answer) {
			t.Error("the proof was replayed")
		}
	})
}

func TestNodeWithoutALineToTheOriginalSendsNothingToTheClone(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		clone := w.clone(c)
		defer clone.stop()
		c.deps.IsTrusted = trustAll
		w.startAll()
		w.connected()
		w.cutBetween(b, c)
		w.until("the connection has ended", time.Minute, func() bool { return !b.up(c.id) })
		defer b.Watch(func(e Event) {
			if e.Peer == c.id && e.Up {
				t.Error("the clone was accepted")
			}
		})()
		clone.start()
		time.Sleep(twinMemory)
		if len(a.twinsOf(c.id)) != 2 || len(b.twinsOf(c.id)) != 2 {
			t.Errorf("the nodes name %v and %v", a.twinsOf(c.id), b.twinsOf(c.id))
		}
	})
}

func TestRestartedWitnessAcceptsNeitherTwin(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		c := w.nodes[1]
		clone := w.clone(c)
		defer clone.stop()
		c.deps.IsTrusted = trustAll
		clone.deps.IsTrusted = trustAll
		clone.echo(t.Context(), "echo/1")
		w.startAll()
		w.connected()
		clone.start()
		time.Sleep(twinMemory)
		a := w.reboot(0, w.nodes[0].addr, 2)
		w.cutBetween(a, c) // so that the clone is the first to dial
		for range 10 {
			time.Sleep(time.Second)
			if _, _, err := a.call(c.id, "echo/1", Control, "x"); err == nil {
				t.Fatal("the clone answers")
			}
		}
		w.until("the machine that is left is accepted", 2*twinMemory, func() bool { return a.up(c.id) })
	})
}

func TestRestartAtANewAddressIsNoTwin(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		w.startAll()
		w.connected()
		a := w.nodes[0]
		b := w.reboot(1, addrOfNode(102), 2)
		b.echo(t.Context(), "echo/1")
		w.until("it answers", 20*time.Second, func() bool {
			if got := a.twinsOf(b.id); got != nil {
				t.Fatalf("twins at %v", got)
			}
			return a.up(b.id) && a.Peers()[0].Addr == b.addr
		})
	})
}

// Two VMs with one static address take it from each other, so only one answers at a time.
func TestTwinsAtOneAddressAreFoundByTakingTurns(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		w.startAll()
		w.connected()
		a, addr := w.nodes[0], w.nodes[1].addr
		nonces := [][16]byte{{1}, w.nodes[1].nonce}
		for turn := range 3 {
			if got := a.twinsOf(2); got != nil {
				t.Fatalf("twins at %v after %d turns", got, turn)
			}
			w.setCut(func(from, _ netip.AddrPort) bool { return from == addr })
			w.nodes[1].stop()
			w.setCut(nil)
			w.nodes[1] = w.make(2, addr, 1)
			w.nodes[1].nonce = nonces[turn%2]
			w.nodes[1].SetPeers(2, w.peers())
			w.nodes[1].start()
			time.Sleep(5 * time.Second)
		}
		if got := a.twinsOf(2); !slices.Equal(got, []string{addr.String()}) || a.up(2) {
			t.Errorf("twins at %v, connected %v", got, a.up(2))
		}
	})
}

func TestMessageReachesOneTwin(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		clone := w.clone(b)
		defer clone.stop()
		var mu sync.Mutex
		var got []string
		for _, n := range []*node{b, clone} {
			n.deps.IsTrusted = trustAll
			n.deps.TwinMessage = func(_ mesh.NodeID, message []byte) error {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, n.addr.String()+" "+string(message))
				return nil
			}
		}
		w.startAll()
		w.connected()
		clone.start()
		w.until("both are seen", time.Second, func() bool { return len(a.twinsOf(b.id)) == 2 })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		message := strings.Repeat("m", maxTwinMessage)
		if err := a.SendToTwin(ctx, b.id, clone.addr.String(), []byte(message)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(got, []string{clone.addr.String() + " " + message}) {
			t.Errorf("delivered: %q", got)
		}
	})
}

func TestHelloShowsWhetherAMarkIsMissing(t *testing.T) {
	for dialer := range 2 {
		run(t, 2, func(t *testing.T, w *world) {
			a, b := w.nodes[0], w.nodes[1]
			var mu sync.Mutex
			met := map[mesh.NodeID]Facts{}
			var announced Mark
			for _, n := range w.nodes {
				n.facts.Mark, n.facts.Seen = Mark{Seq: 9, Random: uint64(n.id)}, Mark{Seq: 5, Random: uint64(n.id)}
				n.deps.HasMark = func(Mark) bool { return n == a }
				n.deps.Meet = func(peer mesh.NodeID, its Facts) error {
					mu.Lock()
					defer mu.Unlock()
					met[peer] = its
					return nil
				}
			}
			a.deps.Marked = func(_ mesh.NodeID, m Mark) {
				mu.Lock()
				defer mu.Unlock()
				announced = m
			}
			w.nodes[1-dialer].peers[w.nodes[dialer].id].addrs = nil
			w.startAll()
			w.connected()
			next := Mark{Seq: 10, Random: 1 << 63}
			if err := b.AnnounceMark(t.Context(), a.id, next); err != nil {
				t.Fatal(err)
			}
			mu.Lock()
			defer mu.Unlock()
			if met[b.id].Lacks != a.facts.Seen || met[a.id].Lacks != (Mark{}) || met[b.id].Mark != b.facts.Mark || announced != next {
				t.Errorf("dialer %d: %+v, announced %v", dialer, met, announced)
			}
		})
	}
}
