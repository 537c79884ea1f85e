package relay

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport"
)

// orderRun sends mail of all sizes from three users to two mailboxes, over a link whose speed the seed chooses, while
// the mailboxes are intermittently full or moved. Each message must arrive once, and those delivered at the first
// attempt must keep their sender's order.
func orderRun(t *testing.T, seed uint64) (deferred int) {
	random := rand.New(rand.NewPCG(seed, 2))
	synctest.Test(t, func(t *testing.T) {
		boxes := []string{"bob@ours.example", "cyril@ours.example"}
		shut := map[string]transport.Outcome{}
		got, later := map[string][]string{}, map[string]bool{} // later: deferred or moved at least once
		w, o := homes(t, func(env transport.Envelope, r transport.Recipient, _ string) transport.Result {
			k, id := env.From+" "+r.Address, fmt.Sprint(env.ID[0])
			if x := shut[r.Address]; x != 0 {
				deferred++
				later[k+" "+id] = true
				return transport.Result{Outcome: x, Code: 451, Home: gw1}
			}
			got[k] = append(got[k], id)
			return transport.Result{Outcome: transport.Delivered}
		})
		w.rate = 1 << (11 + random.IntN(8)) // 16 kbit/s to 2 Mbit/s
		w.nodes[gw1].syncTime = time.Duration(random.IntN(300)) * time.Millisecond
		turn := func() {
			w.mu.Lock()
			box := boxes[random.IntN(2)]
			if shut[box] == 0 {
				shut[box] = []transport.Outcome{transport.Deferred, transport.Moved}[random.IntN(2)]
			} else {
				delete(shut, box)
			}
			w.mu.Unlock()
			if random.IntN(2) == 0 {
				o.q.Room(toHome) // triggers a retry
			}
		}
		sent := map[string][]string{}
		for i := range byte(40) {
			from := fmt.Sprintf("s%d@ours.example", i%3)
			to := []transport.Recipient{user(boxes[random.IntN(2)])}
			if random.IntN(4) == 0 {
				to = []transport.Recipient{user(boxes[0]), user(boxes[1])}
			}
			w.pad = 16 << random.IntN(13)
			o.acceptFrom(i, from, toHome, to...)
			for _, r := range to {
				k := from + " " + r.Address
				sent[k] = append(sent[k], fmt.Sprint(i))
			}
			if random.IntN(2) == 0 {
				time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
			}
			if random.IntN(4) == 0 {
				turn()
			}
		}
		for range 20 {
			time.Sleep(time.Duration(random.IntN(20_000)) * time.Millisecond)
			turn()
		}
		w.mu.Lock()
		clear(shut)
		w.mu.Unlock()
		o.q.Room(toHome)
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		for k, want := range sent {
			undeferred := func(ids []string) []string {
				return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return later[k+" "+id] })
			}
			if !slices.Equal(undeferred(got[k]), undeferred(want)) || !sameSet(got[k], want) {
				t.Errorf("seed %d, %d bytes a second: %s got %v, sent were %v", seed, w.rate, k, strings.Join(got[k], " "), strings.Join(want, " "))
			}
		}
		for _, bad := range w.quiet() {
			t.Errorf("seed %d: %s", seed, bad)
		}
		for _, n := range w.nodes {
			n.kill()
		}
	})
	return deferred
}

// sameSet reports whether a and b are equal as multisets.
func sameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

func TestIntegrationMailArrivesOnceDespiteSlowLinkAndFullMailboxes(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	deferred := 0
	for seed := range uint64(100) {
		deferred += orderRun(t, seed)
		if t.Failed() {
			return
		}
	}
	if deferred < 1000 {
		t.Errorf("only %d recipients were deferred", deferred)
	}
}
