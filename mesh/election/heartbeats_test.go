package election

import (
	"context"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
)

// addBranch adds a member that never votes.
func (w *world) addBranch(id mesh.NodeID) *node {
	w.plain.Store(id, true)
	n := w.start(id, NewMemStorage())
	w.nodes[1].say("admit %s -1", id)
	w.until(time.Minute, "the branch has the state", func() bool { return w.equal(1, id) })
	return n
}

// requestRates returns the Raft requests per second between the master and each other node during five minutes.
func (w *world) requestRates(master mesh.NodeID) map[mesh.NodeID]float64 {
	const window = 5 * time.Minute
	w.net.mu.Lock()
	clear(w.net.writes)
	w.net.mu.Unlock()
	time.Sleep(window)
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	rates := map[mesh.NodeID]float64{}
	for id := range w.nodes {
		if id != master {
			rates[id] = float64(w.net.writes[pair(master, id)]) / 2 / window.Seconds()
		}
	}
	return rates
}

func TestIdleNonVotersGetFewRequests(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a := w.found(4, inMemory) // the spare is pipelined, and branches are not
		spare := a.State().Others[0]
		w.addBranch(5)
		w.addBranch(6)
		time.Sleep(2 * pollEvery)
		checkRates := func(master *node) {
			t.Helper()
			for id, rate := range w.requestRates(master.id) {
				if slices.Contains(master.State().Voters, id) {
					if rate < 2.3 {
						t.Errorf("%s gets %.2f requests per second, fewer than a voter needs", id, rate)
					}
				} else if rate > 0.85 {
					t.Errorf("the non-voter %s gets %.2f requests per second", id, rate)
				}
			}
		}
		var losses atomic.Int64
		for _, n := range w.nodes {
			n.Watch(func(s State) {
				if s.Master == 0 {
					losses.Add(1)
				}
			})
		}
		checkRates(a)
		if n := losses.Load(); n > 0 {
			t.Errorf("the master was lost %d times", n)
		}

		// No entry waits behind a delayed heartbeat.
		for range 10 {
			time.Sleep(rand.N(3 * time.Second))
			a.say("news")
			w.until(8*simLatency, "the non-voters have the command", func() bool { return w.equal(1, spare, 5) })
		}

		// A spare that gets a vote gets the voters' rate.
		voters := a.State().Voters
		leaver := voters[slices.IndexFunc(voters, func(id mesh.NodeID) bool { return id != a.id })]
		if err := a.Withdraw(context.Background(), leaver); err != nil {
			t.Fatal(err)
		}
		a.say("revoke %s", leaver)
		w.nodes[leaver].shut()
		w.until(time.Minute, "the spare votes", func() bool { return slices.Contains(a.State().Voters, spare) })
		checkRates(a)
	})
}

func TestNonVoterReportsLostMasterAfterGrace(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.found(1, inMemory)
		w.addBranch(3) // two nodes would exchange every heartbeat
		b := w.addBranch(2)
		var published atomic.Uint64
		b.Watch(func(s State) { published.Store(uint64(s.Master)) })
		for range 30 {
			time.Sleep(time.Minute + rand.N(5*time.Second))
			w.isolate(b.id, true)
			w.until(9500*time.Millisecond, "the master is lost", func() bool { return b.State().Master == 0 })
			synctest.Wait()
			if silence := time.Since(b.State().Contact); silence < 4500*time.Millisecond {
				t.Errorf("the master was given up after %v", silence)
			}
			if published.Load() != 0 {
				t.Error("the loss was not published")
			}
			w.isolate(b.id, false)
			w.until(time.Minute, "the master is back", func() bool { return b.State().Master == 1 })
		}
	})
}

func TestFormerMasterSendsNoDelayedHeartbeat(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a := w.found(3, inMemory)
		b := w.addBranch(4)
		time.Sleep(2 * pollEvery)
		for _, voter := range []mesh.NodeID{2, 3} {
			w.net.cut(voter, a.id, true)
			w.net.cut(voter, b.id, true)
		}
		w.until(time.Minute, "the master steps down", func() bool { return !a.leadsNow() })
		steppedDown := time.Now()
		time.Sleep(time.Minute)
		if late := b.State().Contact.Sub(steppedDown); late > 5*simLatency {
			t.Errorf("the branch heard from its master %v after it had stepped down", late)
		}
	})
}

var largeTakeovers = flag.Int("large-takeovers", 0, "how often TestTakeoverAmongThirty kills the master")

// This measures the time until all nodes know the new master.
func TestTakeoverAmongThirty(t *testing.T) {
	if *largeTakeovers == 0 {
		t.Skip("set -large-takeovers to run this measurement")
	}
	var all []time.Duration
	bubble(t, func(t *testing.T, w *world) {
		w.found(3, inMemory)
		for id := mesh.NodeID(4); id <= 30; id++ {
			w.addBranch(id)
		}
		for range *largeTakeovers {
			time.Sleep(20*time.Second + rand.N(5*time.Second))
			a := w.master(1, 2, 3)
			a.host.down()
			rest := slices.DeleteFunc(slices.Collect(maps.Values(w.nodes)), func(n *node) bool { return n == a })
			all = append(all, w.until(time.Minute, "all know the new master", func() bool {
				return !slices.ContainsFunc(rest, func(n *node) bool { m := n.State().Master; return m == 0 || m == a.id })
			}))
			a.shut()
			w.start(a.id, a.store)
		}
	})
	slices.Sort(all)
	t.Logf("median %v, p90 %v", all[len(all)/2], all[len(all)*9/10])
}
