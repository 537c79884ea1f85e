package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A rival keeps the buffer nearly full, in a sawtooth. Beside a steady flow it backs off, so that the flow loses little.
func TestRivalFillsBufferAndReactsToDrops(t *testing.T) {
	for _, bandwidth := range []int64{2e6, 10e6, 100e6} {
		for _, share := range []float64{0.001, 0.5} {
			const size, length = 1000, 10 * time.Minute
			began := time.Unix(0, 0)
			p := &pipe{bandwidth: bandwidth, rival: newRival(bandwidth, began)}
			gap := time.Duration((size + headers) * 8 / (share * float64(bandwidth)) * float64(time.Second))
			least, most, sent, dropped := time.Hour, time.Duration(0), 0, 0
			for at := began.Add(time.Second); at.Sub(began) < length; at = at.Add(gap) {
				if sent++; p.full(at) {
					dropped++
				} else {
					p.pass(at, size)
				}
				if at.Sub(began) > time.Minute {
					least, most = min(least, p.free.Sub(at)), max(most, p.free.Sub(at))
				}
			}
			if least < lineBuffer*6/10 || least > lineBuffer*9/10 || most < lineBuffer*95/100 || dropped > sent/20 {
				t.Errorf("%d bit/s, a flow of %v: the queue is %v to %v; %d of %d packets dropped", bandwidth, share, least, most, dropped, sent)
			}
		}
	}
}

// Conditions are added to the plans of later seeds, and change nothing else in them.
func TestLaterSeedsHaveConditions(t *testing.T) {
	const seeds, length = 300, 5 * time.Minute
	isCondition := func(e Event) bool { return e.Do == EvReroute || e.Do == EvBusy }
	plans := map[Kind]int{}
	for seed := uint64(firstFailoverSeed - 30); seed < firstFailoverSeed+seeds; seed++ {
		p := RandomPlan(seed, 3, length)
		if seed < firstFailoverSeed && slices.ContainsFunc(p.Events, isCondition) {
			t.Errorf("seed %d has conditions", seed)
		}
		for _, k := range p.Kinds {
			plans[k]++
		}
		plan := membershipPlan
		if p.Replicas {
			plan = FailoverPlan
		}
		if got, want := slices.DeleteFunc(p.Events, isCondition), plan(seed, 3, length).Events; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("seed %d: other events have changed", seed)
		}
	}
	for _, k := range []Kind{EvReroute, EvBusy} {
		if plans[k] < seeds/5 || plans[k] > seeds*2/5 {
			t.Errorf("%d of %d plans have %s", plans[k], seeds, k)
		}
	}
}

// The line has 10 Mbit/s and a round trip of 20 ms, which rises to about 320 ms while the connection is open. Besides the limit
// of invariant 6, the median of five messages must stay within 12 such round trips.
func TestMailKeepsItsSpeedWhenTheDelayRises(t *testing.T) {
	const messages, limit = 5, 12 * 320 * time.Millisecond
	hq, plzen := []string{"hq"}, []string{"plzen"}
	for name, condition := range map[string]Event{
		"switching":     {Do: EvReroute, A: hq, B: plzen, Span: 300 * time.Millisecond},
		"busy upload":   {Do: EvBusy, A: hq, Way: string(Upload), N: 1},
		"busy download": {Do: EvBusy, A: plzen, Way: string(Download), N: 1},
	} {
		t.Run(name, func(t *testing.T) {
			mail := Event{Do: EvMail, A: hq, B: plzen, Way: "port25", N: 1, Size: []int{timedBytes}}
			condition.At = 5 * time.Second
			p := Plan{Seed: 1, Offices: officeNames[:2], Uplinks: []Uplink{{condition.A[0], 10e6}}, Latency: 10 * time.Millisecond,
				Length: 70 * time.Second, Follow: true, Events: []Event{mail, condition}}
			for range messages {
				mail.At += 11 * time.Second
				p.Events = append(p.Events, mail)
			}
			r := Run(t, p, Watcher{})
			report(t, r)
			if n := len(r.Record.Deliveries); n != 1+messages {
				t.Fatalf("%d messages arrived", n)
			}
			var took []time.Duration
			for _, d := range r.Record.Deliveries {
				took = append(took, d.Took.Round(time.Millisecond))
			}
			t.Logf("200 kB took %v before the rise, then %v", took[0], took[1:])
			if median := slices.Sorted(slices.Values(took[1:]))[messages/2]; median > limit || median < 150*time.Millisecond {
				t.Errorf("the median is %v", median)
			}
			if !strings.Contains(strings.Join(r.Story, "\n"), "for 200 kB from hq to plzen") {
				t.Error("the final check timed no message")
			}
		})
	}
}

// Mail saturates an uplink for at least half a minute. No office may lose a connection, report another as unreachable,
// or see another master or term.
func TestMeshIsStableOnASaturatedUplink(t *testing.T) {
	hq, branches := officeNames[:1], officeNames[1:]
	for _, c := range []struct {
		name      string
		offices   int
		uplink    Uplink
		from, to  []string
		bytes     int // per pair
		competing Direction
	}{
		{"a branch sends", 3, Uplink{"plzen", 128e3}, branches[:1], hq, 800_000, ""},
		{"the master sends to four offices", 5, Uplink{"hq", 256e3}, hq, branches, 350_000, ""},
		{"the master receives from four offices", 5, Uplink{"hq", 256e3}, branches, hq, 350_000, ""},
		{"the master sends to four offices beside an upload", 5, Uplink{"hq", 2e6}, hq, branches, 2_600_000, Upload},
		{"a branch receives beside a download", 3, Uplink{"plzen", 512e3}, hq, branches[:1], 2_800_000, Download},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewWorld(t, officeNames[:c.offices]...)
				defer w.Close()
				w.SetUplink(c.uplink.Office, c.uplink.Bandwidth)
				w.Found()
				time.Sleep(30 * time.Second) // suspicions from the joins must not count against the mail
				began, before := time.Now(), w.Office("hq").Status()
				if c.competing != "" {
					w.SetBusy(c.uplink.Office, c.competing, true)
				}
				for _, from := range c.from {
					for _, to := range c.to {
						w.Send(1).From(from).Sized(c.bytes).To(to)
					}
				}
				time.Sleep(time.Millisecond) // until the queues list the mail
				limit := drainLimit + w.drainTime()
				took := w.Until("the mail has arrived", limit, func() bool {
					time.Sleep(500 * time.Millisecond)
					for _, o := range w.Offices {
						s := o.Status()
						if s.Master != "hq" || s.Term != before.Term {
							t.Fatalf("after %v, %s sees the master %q in term %d", time.Since(began), o.Name, s.Master, s.Term)
						}
						for _, m := range s.Members {
							if m.State != serving {
								t.Fatalf("after %v, %s reports %s as %s", time.Since(began), o.Name, m.Name, m.State)
							}
						}
					}
					return w.drained()
				})
				bits := float64(8 * c.bytes * len(c.from) * len(c.to))
				t.Logf("the mail took %v of %v: %.2f of the uplink", took, limit.Round(time.Second), bits/took.Seconds()/float64(c.uplink.Bandwidth))
				if took < 30*time.Second {
					t.Errorf("the uplink was saturated for only %v", took)
				}
				for _, o := range w.Offices {
					for _, l := range o.logs.since(began, ringSize) {
						if strings.Contains(l.text, "peer down") {
							t.Errorf("after %v, %s logs %s", l.at.Sub(began), o.Name, l.text)
						}
					}
				}
				w.ledger.Check()
				for _, v := range w.violations {
					t.Error(v)
				}
			})
		})
	}
}
