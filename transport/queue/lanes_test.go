package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"posthouse/transport"
)

// The sizes of messages in the first three lanes.
const small, medium, large = 100, 64<<10 + 1, 1<<20 + 1

func (w *world) acceptSized(n int, from string, size int, leg transport.Bundle) {
	body := w.draft("A: b\r\n\r\n" + strings.Repeat("x", size-8))
	m := &Message{Envelope: transport.Envelope{ID: msgID(n + 1), From: from, Origin: transport.OriginSubmission}, Body: body,
		Structure: structure(w.t, body)}
	if _, err := w.q.Accept(context.Background(), m, []transport.Bundle{leg}); err != nil {
		w.t.Fatal(err)
	}
}

func numberOf(l *transport.Leg) int { return int(binary.BigEndian.Uint64(l.Envelope.ID[:])) - 1 }

// line is a carrier that takes every leg and leaves the answers to the test.
type line struct {
	mu    sync.Mutex
	src   transport.Source
	cut   context.CancelCauseFunc
	taken []*transport.Leg
}

func (c *line) carry(ctx context.Context, _ transport.Destination, src transport.Source) error {
	ctx, cut := context.WithCancelCause(ctx)
	defer cut(nil)
	for {
		l, err := src.Next(ctx)
		if err != nil {
			return err
		}
		c.mu.Lock()
		c.src, c.cut, c.taken = src, cut, append(c.taken, l)
		c.mu.Unlock()
	}
}

// started returns the legs that were taken since the last call.
func (c *line) started() []*transport.Leg {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.taken
	c.taken = nil
	return taken
}

func (c *line) answer(l *transport.Leg, o transport.Outcome) {
	c.mu.Lock()
	src := c.src
	c.mu.Unlock()
	src.Finish(l, all(len(l.Rcpts), transport.Result{Outcome: o}))
}

func TestLanes(t *testing.T) {
	type message struct {
		from string
		size int
		to   []transport.Recipient
	}
	b, c, both := []transport.Recipient{user(bob)}, []transport.Recipient{user(carl)}, []transport.Recipient{user(bob), user(carl)}
	x, upperX := []transport.Recipient{far("x@far.example")}, []transport.Recipient{far("x@FAR.example")}
	y := []transport.Recipient{far("y@far.example")}
	for name, tc := range map[string]struct {
		dest     transport.Destination
		messages []message
		// The messages that start, as number:lane, at first and after message 0 is deferred.
		first, then string
	}{
		"other users pass":      {toPlzen, []message{{anna, large, b}, {carl, small, b}, {anna, medium, c}}, "0:2 1:0 2:1", ""},
		"same users follow":     {toPlzen, []message{{anna, large, b}, {anna, small, both}, {anna, small, c}}, "0:2 1:2 2:2", ""},
		"sender's case":         {toPlzen, []message{{anna, large, b}, {strings.ToUpper(anna), small, b}}, "0:2 1:2", ""},
		"large waits for small": {toPlzen, []message{{anna, small, b}, {anna, large, both}, {anna, small, c}}, "0:0", "1:2 2:2"},
		"not behind a stranger": {toPlzen, []message{{anna, large, b}, {carl, large, b}, {anna, small, b}}, "0:2 1:2", "2:0"},
		"follows two lanes":     {toPlzen, []message{{anna, large, b}, {anna, small, c}, {anna, small, both}}, "0:2 1:0", "2:0"},
		"one lane is full":      {toPlzen, []message{{anna, transport.LaneBytes, b}, {carl, large, b}, {bob, small, b}}, "0:2 2:0", "1:2"},
		"to a gateway":          {gateway, []message{{anna, large, x}, {anna, small, y}, {anna, small, upperX}}, "0:2 1:0 2:2", ""},
		"to the Internet":       {toFar, []message{{anna, large, x}, {anna, small, y}}, "0:0 1:0", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, c := newWorld(t), &line{}
				w.start()
				defer w.crash()
				for i, m := range tc.messages {
					w.acceptSized(i, m.from, m.size, one(tc.dest, m.to...))
				}
				w.carry(tc.dest, c.carry)
				describe := func(legs []*transport.Leg) string {
					var s []string
					for _, l := range legs {
						s = append(s, fmt.Sprint(numberOf(l), ":", l.Lane))
					}
					return strings.Join(s, " ")
				}
				first := c.started()
				want(t, describe(first), tc.first)
				c.answer(first[0], transport.Deferred)
				want(t, describe(c.started()), tc.then)
			})
		})
	}
}

// The small message is beyond the first batch of rows, and the next one comes when the carry has had no new leg for long.
func TestSmallMailPassesABacklogAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newWorld(t), &line{}
		w.start()
		w.acceptSized(0, anna, transport.LaneBytes, one(toPlzen, user(bob)))
		for i := 1; i < scanRows; i++ {
			w.acceptSized(i, anna, small, one(toPlzen, user(bob)))
		}
		w.acceptSized(scanRows, carl, small, one(toPlzen, user(bob)))
		w.crash()
		w.start()
		defer w.crash()
		w.carry(toPlzen, c.carry)
		if got := c.started(); len(got) != 2 || numberOf(got[1]) != scanRows {
			t.Fatalf("%d legs started", len(got))
		}
		time.Sleep(time.Hour)
		w.acceptSized(scanRows+1, bob, small, one(toPlzen, user(carl)))
		if got := c.started(); len(got) != 1 || numberOf(got[0]) != scanRows+1 {
			t.Fatalf("%d legs started", len(got))
		}
	})
}

// Lanes advance at any relative speed, answers come in any order, and the stream or the node fails at any time. Each
// sender's messages reach each recipient in order, and all arrive.
func TestIntegrationLanesKeepOrderPerSenderAndRecipient(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	users := []string{anna, bob, carl}
	rapid.Check(t, func(rt *rapid.T) {
		rapid.SyncTest(rt, func(rt *rapid.T) {
			w, c := newWorld(t), &line{}
			w.start()
			defer func() { w.crash() }()
			w.carry(toPlzen, c.carry)
			var lanes [transport.Lanes][]*transport.Leg
			var arrived []*transport.Leg // and not answered
			sent, got := map[string][]int{}, map[string][]int{}
			collect := func() {
				for _, l := range c.started() {
					lanes[l.Lane] = append(lanes[l.Lane], l)
				}
			}
			advance := func(lane int) {
				if len(lanes[lane]) == 0 {
					return
				}
				l := lanes[lane][0]
				lanes[lane], arrived = lanes[lane][1:], append(arrived, l)
				for _, r := range l.Rcpts {
					if k := l.Envelope.From + " " + r.Address; !slices.Contains(got[k], numberOf(l)) {
						got[k] = append(got[k], numberOf(l))
					}
				}
			}
			answer := func(i int) {
				c.answer(arrived[i], transport.Delivered)
				arrived = slices.Delete(arrived, i, i+1)
			}
			const steps = 60
			for n := range steps {
				switch step := rapid.IntRange(0, 19).Draw(rt, "step"); {
				case step < 9:
					from, leg := rapid.SampledFrom(users[:2]).Draw(rt, "from"), one(toPlzen)
					for _, to := range rapid.SliceOfNDistinct(rapid.SampledFrom(users), 1, 2, rapid.ID).Draw(rt, "to") {
						leg.Rcpts, sent[from+" "+to] = append(leg.Rcpts, user(to)), append(sent[from+" "+to], n)
					}
					w.acceptSized(n, from, rapid.SampledFrom([]int{small, medium, small, medium, small, large}).Draw(rt, "size"), leg)
				case step < 14:
					advance(rapid.IntRange(0, 2).Draw(rt, "lane"))
				case step < 17 && len(arrived) > 0:
					answer(rapid.IntRange(0, len(arrived)-1).Draw(rt, "answer"))
				case step == 17:
					w.q.Room(toPlzen) // reads the rows again
					w.q.Reroute()
				case step == 18 && c.cut != nil:
					c.cut(errors.New("connection lost"))
					lanes, arrived = [transport.Lanes][]*transport.Leg{}, nil
					synctest.Wait()
					w.q.PeerUp(plzen)
				case step == 19:
					w.crash()
					lanes, arrived = [transport.Lanes][]*transport.Leg{}, nil
					w.start()
				}
				collect()
			}
			for range steps {
				for lane := range lanes {
					advance(lane)
				}
				for len(arrived) > 0 {
					answer(0)
				}
				collect()
			}
			for k := range sent {
				if !slices.Equal(got[k], sent[k]) {
					rt.Errorf("%s: got %v, want %v", k, got[k], sent[k])
				}
			}
		})
	})
}

// BenchmarkBacklog drains 100,000 messages of ten senders and mixed sizes, with the lanes kept full.
func BenchmarkBacklog(b *testing.B) {
	const messages = 100_000
	for name, dest := range map[string]transport.Destination{"lanes": toPlzen, "no lanes": local} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				w := newWorld(b)
				w.start()
				for i := range messages {
					size := small
					if i%101 == 0 {
						size = medium
					}
					w.acceptSized(i, fmt.Sprint(i%10, anna), size, one(dest, user(bob)))
				}
				b.StartTimer()
				taken := make(chan func(), transport.LaneLegs)
				w.carry(dest, func(ctx context.Context, _ transport.Destination, src transport.Source) error {
					for {
						l, err := src.Next(ctx)
						if err != nil {
							return err
						}
						taken <- func() { src.Finish(l, all(1, transport.Result{Outcome: transport.Delivered})) }
					}
				})
				for range messages {
					(<-taken)()
				}
				w.crash()
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/messages, "µs/message")
		})
	}
}
