package simtest

import (
	"fmt"
	"testing"
	"time"
)

func TestOnlyImpairedTimeExtendsTheExcusedMinute(t *testing.T) {
	second := func(n int) time.Time { return time.Unix(int64(n), 0) }
	for _, c := range []struct {
		name    string
		periods [][2]int // the destruction is at second 300
		want    time.Time
	}{
		{"no fault", [][2]int{{0, 300}}, second(240)},
		{"an earlier fault", [][2]int{{0, 100}, {200, 300}}, second(240)},
		{"a short fault", [][2]int{{0, 285}, {290, 300}}, second(235)},
		{"a fault until the end", [][2]int{{0, 200}}, second(140)},
		{"a flapping line", [][2]int{{0, 200}, {210, 230}, {240, 260}, {270, 300}}, second(220)},
		{"no time to reconnect", [][2]int{{0, 200}, {210, 230}, {240, 260}, {275, 300}}, second(170)},
		{"never a minute", [][2]int{{250, 300}}, time.Time{}},
	} {
		var e exposure
		for _, p := range c.periods {
			e.periods = append(e.periods, soundPeriod{from: second(p[0]), to: second(p[1])})
		}
		if got := e.copiedUpTo(); !got.Equal(c.want) {
			t.Errorf("%s: mail is safe up to second %d, want %d", c.name, got.Unix(), c.want.Unix())
		}
	}
}

func TestRandomDestructions(t *testing.T) {
	for _, seed := range []uint64{firstOnlyCandidateSeed, firstOnlyCandidateSeed + 3} { // hq, and a branch
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := Run(t, RandomPlan(seed, 0, 4*time.Minute), Watcher{})
			report(t, r)
			if r.Faults[EvDestroy] != 1 || r.Mail.Arrived == 0 {
				t.Errorf("%d machines were destroyed, and the mail is counted as %+v", r.Faults[EvDestroy], r.Mail)
			}
		})
	}
}
