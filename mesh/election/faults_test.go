package election

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft-wal/types"

	"posthouse/mesh"
)

// Random nodes are cut off and restarted while all of them propose commands. In the end all logs must be equal, with
// every acknowledged command exactly once, and each term must have had one master.
func TestAcknowledgedCommandsSurviveFaults(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				w.found(5, inMemory)
				rnd := rand.New(rand.NewPCG(seed, 1))
				var mu sync.Mutex
				answered := map[string]bool{}
				masters := map[uint64]mesh.NodeID{}
				var clients sync.WaitGroup
				end := time.Now().Add(3 * time.Minute)
				say := func(n *node, id string) {
					ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
					defer cancel()
					if _, err := n.Propose(ctx, []byte(id+" x")); err == nil {
						mu.Lock()
						answered[id] = true
						mu.Unlock()
					}
				}
				for i := 0; time.Now().Before(end); i++ {
					for _, id := range []mesh.NodeID{1, 2, 3, 4, 5} {
						n := w.nodes[id]
						clients.Go(func() { say(n, fmt.Sprintf("s%d-%s", i, id)) })
					}
					if a := w.master(1, 2, 3, 4, 5); a != nil {
						term := a.State().Authority.Term
						if by := masters[term]; a.leadsNow() && by != 0 && by != a.id {
							t.Fatalf("term %d has two masters", term)
						}
						masters[term] = a.id
					}
					victim := mesh.NodeID(1 + rnd.IntN(5))
					switch rnd.IntN(4) {
					case 0, 1:
						w.isolate(victim, true)
					case 2:
						for _, id := range []mesh.NodeID{1, 2, 3, 4, 5} {
							w.isolate(id, false)
						}
					case 3:
						n := w.nodes[victim]
						n.shut()
						w.start(victim, n.store)
					}
					time.Sleep(time.Duration(1+rnd.IntN(8)) * time.Second)
				}
				for _, id := range []mesh.NodeID{1, 2, 3, 4, 5} {
					w.isolate(id, false)
				}
				clients.Wait()
				w.until(15*time.Second, "a master", func() bool { return w.master(1, 2, 3, 4, 5) != nil })
				w.nodes[1].say("the last")
				w.until(30*time.Second, "equal", func() bool { return w.equal(1, 2, 3, 4, 5) })
				text := w.nodes[4].m.text()
				for id := range answered {
					if strings.Count(text, " "+id+" ") != 1 {
						t.Errorf("%s was answered and stands there %d times", id, strings.Count(text, " "+id+" "))
					}
				}
				t.Logf("%d answered, %d terms", len(answered), len(masters))
			})
		})
	}
}

func TestLeadershipTransferUnderLoad(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.found(3, inMemory)
		var clients sync.WaitGroup
		end := time.Now().Add(30 * time.Second)
		for _, id := range []mesh.NodeID{1, 2, 3} {
			clients.Go(func() {
				for i := 0; time.Now().Before(end); i++ {
					if _, err := w.nodes[id].Propose(context.Background(), fmt.Appendf(nil, "load%d-%d x", id, i)); err != nil {
						t.Errorf("at %s: %v", id, err)
						return
					}
				}
			})
		}
		for i := range 8 {
			time.Sleep(3 * time.Second)
			if m := w.master(1, 2, 3); m != nil {
				if err := m.TransferTo(context.Background(), mesh.NodeID(1+(int(m.id)+i%2)%3)); err != nil {
					t.Logf("transfer: %v", err)
				}
			}
		}
		clients.Wait()
		w.until(10*time.Second, "equal", func() bool { return w.equal(1, 2, 3) })
	})
}

// breaking is a Storage that fails from its kth change on, as if the node had died there.
type breaking struct {
	Storage
	left *atomic.Int64
}

var errBroken = errors.New("the power is gone")

func (b breaking) step() error {
	if b.left.Add(-1) < 0 {
		return errBroken
	}
	return nil
}

func (b breaking) save(name string, v []byte) error {
	if err := b.step(); err != nil {
		return err
	}
	return b.Storage.save(name, v)
}

func (b breaking) setAside() error {
	if err := b.step(); err != nil {
		return err
	}
	return b.Storage.setAside()
}

func (b breaking) open(l *slog.Logger, d func(error)) (*stores, error) {
	if err := b.step(); err != nil {
		return nil, err
	}
	return b.Storage.open(l, d)
}

func TestInterruptedPromotionIsAtomic(t *testing.T) {
	for k := range 12 {
		bubble(t, func(t *testing.T, w *world) {
			w.found(3, inMemory)
			w.nodes[1].say("common")
			w.until(10*time.Second, "equal", func() bool { return w.equal(1, 2, 3) })
			store := w.nodes[3].store
			w.nodes[3].shut()
			w.nodes[1].shut()
			var left atomic.Int64
			left.Store(1000)
			c := w.start(3, breaking{store, &left})
			time.Sleep(time.Second)
			before := c.m.text()
			left.Store(int64(k))
			_, err := c.Promote(context.Background())
			left.Store(0)
			c.shut()
			c = w.start(3, store)
			w.isolate(3, true)
			time.Sleep(10 * time.Second)
			gen := c.State().Authority.Generation
			if c.m.text() != before || gen != 1 && gen != 2 || err == nil && gen != 2 {
				t.Errorf("cut off after %d: generation %d (%v), state\n%s\nwas\n%s", k, gen, err, c.m.text(), before)
			}
			if leads := c.leadsNow(); leads != (gen == 2) {
				t.Errorf("cut off after %d: generation %d leads: %v", k, gen, leads)
			}
			if gen == 2 {
				c.say("goes on")
			}
		})
	}
}

func TestInterruptedLineageAdoptionResumes(t *testing.T) {
	for k := range 8 {
		bubble(t, func(t *testing.T, w *world) {
			w.found(3, inMemory)
			w.nodes[1].say("common")
			w.until(10*time.Second, "equal", func() bool { return w.equal(1, 2, 3) })
			w.isolate(3, true)
			w.nodes[1].say("forked")
			w.until(10*time.Second, "equal", func() bool { return w.equal(1, 2) })
			store := w.nodes[2].store
			w.nodes[2].shut()
			w.nodes[1].shut()
			var left atomic.Int64
			left.Store(1000)
			b := w.start(2, breaking{store, &left})
			if _, err := w.nodes[3].Promote(context.Background()); err != nil {
				t.Fatal(err)
			}
			w.nodes[3].say("ahead")
			left.Store(int64(k))
			w.isolate(3, false)
			time.Sleep(15 * time.Second)
			left.Store(0)
			b.shut()
			b = w.start(2, store)
			w.until(30*time.Second, "it follows", func() bool { return w.equal(2, 3) })
			if f := b.State().Forked; len(f) != 1 || f[0].Text != "forked" {
				t.Errorf("cut off after %d: lists %+v", k, f)
			}
		})
	}
}

// The write of either slot is torn at every sector. The file must open in the old or the new state, and in the new one
// once that was acknowledged.
func TestTheMetaFileSurvivesAPowerCut(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "meta")
	m := &metaFile{disk: osDisk{}}
	if _, err := m.Load(dir); err != nil {
		t.Fatal(err)
	}
	big := types.PersistentState{NextSegmentID: 1}
	for i := range uint64(40) {
		big.Segments = append(big.Segments, types.SegmentInfo{ID: i, BaseIndex: i, Codec: codecID})
	}
	if err := m.CommitState(big); err != nil {
		t.Fatal(err)
	}
	old, _ := os.ReadFile(path)
	big.NextSegmentID = 2
	if err := m.CommitState(big); err != nil {
		t.Fatal(err)
	}
	m.Close()
	now, _ := os.ReadFile(path)
	const sector = 512
	for slot := range 2 {
		for torn := range 1 << 5 { // which of the first five sectors were written
			img := bytes.Clone(old)
			if slot == 1 { // the first slot was synced before
				copy(img[:slotSize], now)
			}
			for s := range 5 {
				if torn>>s&1 == 1 {
					at := slot*slotSize + s*sector
					copy(img[at:at+sector], now[at:])
				}
			}
			if err := os.WriteFile(path, img, 0o600); err != nil {
				t.Fatal(err)
			}
			m := &metaFile{disk: osDisk{}}
			ps, err := m.Load(dir)
			m.Close()
			if err != nil || len(ps.Segments) != 40 || slot == 1 && ps.NextSegmentID != 2 || ps.NextSegmentID != 1 && ps.NextSegmentID != 2 {
				t.Fatalf("slot %d torn %05b: %d, %v", slot, torn, ps.NextSegmentID, err)
			}
		}
	}
}

// When Raft stops, it never completes the futures of committed but unapplied entries.
func TestStopDuringApplyDoesNotHang(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		n := w.found(1, inMemory)
		for range 16 {
			n.m.slow = 200 * time.Millisecond
			var clients sync.WaitGroup
			for i := range 2 {
				clients.Go(func() {
					time.Sleep(time.Duration(i) * 50 * time.Millisecond)
					n.Propose(t.Context(), fmt.Appendf(nil, "c%d x", i))
				})
			}
			time.Sleep(300 * time.Millisecond) // a barrier waits behind the second one
			n.shut()
			clients.Wait()
			n = w.start(1, n.store)
			w.until(10*time.Second, "it leads", func() bool { return w.master(1) != nil })
		}
	})
}

func TestRolledBackNodeRefetches(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		a := w.found(3, inMemory)
		a.say("x")
		b := w.nodes[2]
		if err := b.Refetch(context.Background(), errors.New("an older image")); err != nil {
			t.Fatal(err)
		}
		w.until(time.Minute, "it votes again", func() bool { l := b.current(); return l != nil && !l.trans.mute.Load() && w.equal(1, 2) })
		b.say("y")
	})
}

func TestStateSurvivesARestartAfterARefetch(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		w.found(3, inMemory).say("x")
		w.until(time.Minute, "b is up to date", func() bool { return w.equal(1, 2) })
		b := w.nodes[2]
		if err := b.Refetch(t.Context(), errors.New("an older image")); err != nil {
			t.Fatal(err)
		}
		w.until(time.Minute, "it votes again", func() bool {
			l := b.current()
			return l != nil && !l.trans.mute.Load()
		})

		b.shut()
		w.net.cut(1, 2, true)
		w.net.cut(3, 2, true)
		w.start(2, b.store)
		w.until(time.Second, "it has its state without a leader", func() bool { return w.equal(1, 2) })
	})
}

// The vote has moved since the image was taken. What the restored node writes with its old vote must not mix with any
// other node's log, so an administrator decides.
func TestOldImageWithOnlyVoteWaitsForAdmin(t *testing.T) {
	for _, own := range []int{0, 3, 40} {
		bubble(t, func(t *testing.T, w *world) {
			a := w.found(2, inMemory)
			a.say("before the image")
			b := w.nodes[2]
			a.shut()
			image, err := a.store.(*MemStorage).Copy()
			if err != nil {
				t.Fatal(err)
			}
			a = w.start(1, a.store)
			a.say("after the image")
			w.until(time.Minute, "b is up to date", func() bool { return w.equal(1, 2) })
			if err := a.TransferTo(t.Context(), 2); err != nil {
				t.Fatal(err)
			}
			w.until(time.Minute, "b has the only vote", func() bool {
				s := b.State()
				return s.Master == 2 && len(s.Voters) == 1 && w.equal(1, 2)
			})
			for i := range 10 {
				b.say("b leads %d", i)
			}
			a.shut()
			w.net.cut(1, 2, true)
			a = w.start(1, image)
			w.until(10*time.Second, "a leads by its old vote", func() bool { return w.master(1) != nil })
			for i := range own {
				a.say("forgotten %d", i)
			}
			if err := a.Refetch(t.Context(), errors.New("an older image")); !errors.Is(err, errOnlyVote) {
				t.Fatal(err)
			}
			stood := a.m.text()
			w.net.cut(1, 2, false)
			time.Sleep(time.Minute)
			if a.m.text() != stood || a.State().Stopped == "" {
				t.Fatal("a goes on")
			}
			b.say("b goes on")
			if _, err := b.Promote(t.Context()); err != nil {
				t.Fatal(err)
			}
			w.until(time.Minute, "a holds what b holds", func() bool { return a.State().Stopped == "" && w.equal(1, 2) })
			a.say("after all")
			a.shut() // a restart does not change that
			a = w.start(1, image)
			b.say("and on")
			w.until(time.Minute, "both are equal", func() bool { return w.equal(1, 2) })
		})
	}
}
