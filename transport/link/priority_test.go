package link

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"posthouse/mesh"
)

// starved is a share of a line that only a sender with the smallest window gets. Shares vary widely from run to run.
const starved = 0.02

func TestMailKeepsItsShareOfABusyLine(t *testing.T) {
	behindLine(t, bloated(), 2, func(s *site) {
		message := make([]byte, 200_000)
		s.send(s.senders[0], Bulk, message) // the connection has seen the empty line
		other := s.flood(s.senders[1], Control)
		time.Sleep(10 * time.Second)
		var took []time.Duration
		for range 5 {
			took = append(took, s.send(s.senders[0], Bulk, message))
			time.Sleep(time.Second)
		}
		shares := s.shares(lasting(40*time.Second), s.flood(s.senders[0], Bulk), other)
		t.Logf("200 kB: %v; shares of mail and other traffic: %.2f", took, shares)
		if slices.Max(took) > 3*time.Second || shares[0] < 0.2 || shares[1] < 0.2 {
			t.Error("mail and other traffic do not share the line")
		}
	})
}

// Package simtest/capacity assumes the mean share that this test measures.
func TestMailInBothDirectionsSharesTheLine(t *testing.T) {
	rates, mean := []float64{0.256 * mbit, 0.7 * mbit, 4 * mbit}, 0.0
	for _, rate := range rates {
		up := &line{rate: rate, rtt: 35 * time.Millisecond, isUplink: true}
		behindLine(t, &line{rate: rate, rtt: up.rtt, buffer: time.Minute, back: up}, 1, func(s *site) {
			shares := s.shares(lasting(40*time.Second), s.flood(s.senders[0], Bulk), s.floodTo(s.sink, s.senders[0], Bulk))
			t.Logf("%.0f kbit/s: shares %.2f", rate*8/1000, shares)
			if slices.Min(shares) < starved {
				t.Error("one direction starves")
			}
			mean += (shares[0] + shares[1]) / 2 / float64(len(rates))
		})
	}
	t.Logf("the mean share is %.2f", mean)
	if mean < 0.5 {
		t.Error("more than half of the line is idle")
	}
}

func TestTransfersFollowARisingRoundTrip(t *testing.T) {
	for class, recovery := range map[Class]time.Duration{Bulk: 7 * time.Second, Copy: 36 * time.Second} {
		behindLine(t, bloated(), 1, func(s *site) {
			f := s.flood(s.senders[0], class)
			time.Sleep(5 * time.Second)
			s.setRTT(320 * time.Millisecond)
			time.Sleep(recovery)
			share := s.shares(lasting(16*time.Second), f)[0]
			t.Logf("class %d: %.2f of the line", class, share)
			if share < 0.5 {
				t.Errorf("class %d has not recovered after %v", class, recovery)
			}
		})
	}
}

func TestOnlyCongestionControlLimitsMessagesAfterARiseOfTheRoundTrip(t *testing.T) {
	behindLine(t, bloated(), 1, func(s *site) {
		from, message := s.senders[0], make([]byte, 200_000)
		s.send(from, Bulk, message)
		s.setRTT(320 * time.Millisecond)
		for range 5 {
			time.Sleep(time.Second)
			took := s.send(from, Bulk, message)
			sessions := from.sessions(s.sink.id)
			bulk := sessions[len(sessions)-1]
			window, congestion := bulk.pacer.learnedWindow(), bulk.conn.ConnectionStats().CongestionWindow
			if window < float64(congestion) {
				t.Errorf("200 kB took %v; the pacer allows %.0f bytes in flight, and QUIC %d", took, window, congestion)
			}
		}
	})
}

// Senders that start one after another must not take each other's queues for the baseline and add to them.
func TestManySendersTogetherKeepTheDelayBounded(t *testing.T) {
	behindLine(t, dsl(), 8, func(s *site) {
		var flows []*flow
		var early time.Duration
		for _, n := range s.senders {
			flows = append(flows, s.flood(n, Bulk))
			_, worst := s.watch(700 * time.Millisecond)
			early = max(early, worst)
		}
		var median, worst time.Duration
		shares := s.shares(func() { median, worst = s.watch(time.Minute) }, flows...)
		t.Logf("queue: %v while starting, then median %v, worst %v; shares %.2f", early, median, worst, shares)
		if max(early, worst) > time.Second || median > 350*time.Millisecond || slices.Min(shares) < starved {
			t.Error("the queue is too long, or a sender is starved")
		}
	})
}

func TestMailToManyOfficesKeepsTheDelayOnANarrowUplinkBounded(t *testing.T) {
	for _, rate := range []float64{mbit / 8, mbit / 4, mbit / 2, 2 * mbit} {
		behindLine(t, &line{rate: rate, rtt: 30 * time.Millisecond, buffer: 300 * time.Millisecond, isUplink: true}, 4, func(s *site) {
			var flows []*flow
			for _, n := range s.senders {
				flows = append(flows, s.floodTo(s.sink, n, Bulk))
			}
			time.Sleep(10 * time.Second)
			var median, worst time.Duration
			shares := s.shares(func() { median, worst = s.watch(time.Minute) }, flows...)
			t.Logf("%.0f kbit/s: queue: median %v, worst %v; shares %.2f", rate/125, median, worst, shares)
			if median > 250*time.Millisecond || slices.Min(shares) < starved {
				t.Error("the queue is too long, or an office is starved")
			}
		})
	}
}

// A full buffer drops heartbeats as well as mail.
func TestMailFromManyOfficesRarelyOverflowsANarrowLine(t *testing.T) {
	behindLine(t, &line{rate: mbit / 4, rtt: 20 * time.Millisecond, buffer: 300 * time.Millisecond}, 4, func(s *site) {
		for _, n := range s.senders {
			s.send(n, Bulk, []byte("hello"))
		}
		time.Sleep(5 * time.Second)

		s.overflows.Store(0)
		for _, n := range s.senders {
			s.flood(n, Bulk)
		}
		time.Sleep(4 * time.Second)

		dropped := s.overflows.Load()
		s.t.Logf("%d packets were dropped", dropped)
		if dropped > 100 {
			s.t.Error("that is as many as the line carries in this time")
		}
	})
}

func TestACopyFillsAnIdleLineWithLittleDelay(t *testing.T) {
	for _, l := range []*line{dsl(), {rate: 8 * mbit, rtt: 150 * time.Millisecond, buffer: time.Minute}} {
		behindLine(t, l, 1, func(s *site) {
			var median, worst time.Duration
			share := s.shares(func() { median, worst = s.watch(40 * time.Second) }, s.flood(s.senders[0], Copy))[0]
			t.Logf("%.2f of the line; queue: median %v, worst %v", share, median, worst)
			if share < 0.8 || median > 45*time.Millisecond || worst > 300*time.Millisecond {
				t.Error("the copy is too slow, or delays other traffic")
			}
		})
	}
}

func TestACopyYieldsButDoesNotStarve(t *testing.T) {
	for _, tc := range []struct {
		name   string
		sender int
		class  Class
	}{
		{"own mail", 0, Bulk},
		{"other traffic", 1, Control},
	} {
		t.Run(tc.name, func(t *testing.T) {
			behindLine(t, bloated(), 2, func(s *site) {
				copying := s.flood(s.senders[0], Copy)
				time.Sleep(5 * time.Second)
				other := s.flood(s.senders[tc.sender], tc.class)
				beside := s.shares(lasting(time.Minute), copying, other)
				other.stop()
				time.Sleep(2 * time.Second)
				after := s.shares(lasting(5*time.Second), copying)[0]
				t.Logf("shares %.2f, then %.2f", beside, after)
				if beside[0] > 0.15 || beside[0] < 0.01 || beside[1] < 0.7 || after < 0.8 {
					t.Error("the copy does not yield, starves, or does not resume")
				}
			})
		})
	}
}

func TestCopyLimits(t *testing.T) {
	for _, tc := range []struct {
		limited mesh.NodeID
		class   Class
		want    float64 // part of the line
	}{{1, Copy, 0.25}, {2, Copy, 0.25}, {2, Bulk, 1}} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			behindLine(t, dsl(), 1, func(s *site) {
				from := s.senders[0]
				used := func() float64 {
					before := s.carried()
					time.Sleep(10 * time.Second)
					return float64(s.carried()-before) / s.rate / 10
				}
				s.flood(from, tc.class)
				s.flood(from, tc.class)
				time.Sleep(2 * time.Second)
				from.SetCopyLimits(map[mesh.NodeID]int64{tc.limited: mbit / 2})
				if got := used(); got > 1.02*tc.want || got < 0.9*tc.want {
					t.Errorf("two streams use %.3f of the line, want %.2f", got, tc.want)
				}
				if got := from.SaturatedCopyLimit(s.sink.id); (got == mbit/2) != (tc.want < 0.9) {
					t.Errorf("the saturated limit is %d", got)
				}
				from.SetCopyLimits(map[mesh.NodeID]int64{tc.limited: 4 * mbit})
				used()
				if got := from.SaturatedCopyLimit(s.sink.id); got != 0 {
					t.Errorf("a limit of %d is saturated, although the line is slower", got)
				}
				from.SetCopyLimits(nil)
				if got := used(); got < 0.9 {
					t.Errorf("without the limit, they use %.2f of the line", got)
				}
			})
		})
	}
}

func TestStallTimeoutCountsOnlyLackOfProgress(t *testing.T) {
	behindLine(t, dsl(), 1, func(s *site) {
		from := s.senders[0]
		from.SetCopyLimits(map[mesh.NodeID]int64{from.id: 2000})
		c, err := from.Dial(s.t.Context(), s.sink.id, "sink/1", Copy)
		if err != nil {
			s.t.Fatal(err)
		}
		defer c.Close()
		c.SetStallTimeout(time.Second)
		if _, err := c.Write(make([]byte, 100_000)); err != nil {
			s.t.Fatalf("a write that takes a minute: %v", err)
		}
		start := time.Now()
		if _, err := c.Read(make([]byte, 1)); err == nil || time.Since(start) != time.Second {
			t.Errorf("a read from a silent peer ended after %v with %v", time.Since(start), err)
		}
	})
}
