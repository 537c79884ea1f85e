package timeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

type peers = map[mesh.NodeID]reach

// company returns the offices a, b, c and so on, with the IDs 1, 2, 3. Only the first two are candidates.
func company(periods ...[]period) (all []office) {
	for i, p := range periods {
		all = append(all, office{id: mesh.NodeID(i + 1), name: string(rune('a' + i)), isTrusted: i < 2, periods: p})
	}
	return all
}

func format(t apitypes.Timeline) (incidents string, spans map[string]string) {
	var lines []string
	for _, x := range t.Incidents {
		end := fmt.Sprint(x.End.Unix())
		if x.End.IsZero() {
			end = "now"
		}
		lines = append(lines, strings.Join(strings.Fields(fmt.Sprint(x.Kind, " ", x.Office, " ", x.Peer, " ", x.Cause, " ", x.Start.Unix(),
			"-", end)), " "))
	}
	spans = map[string]string{}
	for _, o := range t.Offices {
		for _, s := range o.Spans {
			spans[o.Name] += fmt.Sprintf("%s<%d ", s.State, s.End.Unix())
		}
		spans[o.Name] = strings.TrimSpace(spans[o.Name])
	}
	return strings.Join(lines, "; "), spans
}

func TestTimeline(t *testing.T) {
	const now = 1000
	always := []period{{Start: 100, End: now + 1}}
	losing := func(id mesh.NodeID, how reach, from, to int64) []period {
		return []period{{Start: 100, End: from}, {Start: from, End: to, Peers: peers{id: how}}, {Start: to, End: now + 1}}
	}
	restarting := func(due int64) []office {
		before := period{Start: 100, End: 300, Boot: 1, IsStopped: true, Restarts: map[mesh.NodeID]restart{1: {Due: due}}}
		return company([]period{before, {Start: 500, End: now + 1, Boot: 2}})
	}
	for _, c := range []struct {
		name      string
		offices   []office
		incidents string
		last      string // the spans of the last office
	}{
		{"a lone office loses power", company([]period{{Start: 100, End: 300, Boot: 1}, {Start: 500, End: now + 1, Boot: 2}}),
			"outage a power 300-500", "online<300 down<500 online<1000"},
		{"a planned restart", restarting(600), "restart a 300-500", "online<300 maintenance<500 online<1000"},
		{"an overdue restart", restarting(400), "outage a shutdown 300-500", "online<300 down<500 online<1000"},
		{"a lone office is restored from a backup", company([]period{{Start: 100, End: 300, Boot: 1}, {Start: 500, End: now + 1, Boot: 1 << 32}}),
			"outage a power 495-500", "online<300 unknown<495 down<500 online<1000"},
		{"the clock jumps ahead", company([]period{{Start: 100, End: 300}, {Start: 500, End: now + 1}}),
			"", "online<300 unknown<500 online<1000"},
		{"others date a power failure better than the last heartbeat",
			company(losing(2, unreachable, 340, 495), []period{{Start: 100, End: 300, Boot: 1}, {Start: 500, End: now + 1, Boot: 2}}),
			"outage b power 340-495", "online<340 down<495 online<1000"},
		{"a restart that no other office notices",
			company(always, []period{{Start: 100, End: 498, Boot: 1, IsStopped: true}, {Start: 500, End: now + 1, Boot: 2, Version: "2"}}),
			"update b 500-500; outage b shutdown 498-500", "online<498 down<500 online<1000"},
		{"an office runs an older version for a while",
			company(always, []period{{Start: 100, End: 300, Boot: 1, IsStopped: true}, {Start: 900, End: now + 1, Boot: 3}}),
			"outage b shutdown 895-900", "online<895 down<900 online<1000"},
		{"two offices lose their line", company(losing(2, unreachable, 300, 500), losing(1, unreachable, 302, 501)),
			"outage b line 300-500", "online<300 down<500 online<1000"},
		{"an older office fails", company(losing(2, unreachable, 300, 500), nil),
			"outage b unknown 300-500", "online<300 down<500 online<1000"},
		{"an outage continues while the only observer is off",
			company([]period{{Start: 100, End: 200}, {Start: 200, End: 300, Peers: peers{2: unreachable}},
				{Start: 400, End: 430, Boot: 1, Peers: peers{2: unsure}}, {Start: 430, End: now + 1, Boot: 1, Peers: peers{2: unreachable}}}, nil),
			"outage b unknown 200-now; outage a power 300-400", "online<200 down<300 unknown<430 down<1000"},
		{"a relayed pair", company(always, losing(3, indirect, 300, 500), losing(2, unreachable, 300, 500)),
			"relayed c b 300-500", "online<300 relayed<500 online<1000"},
		{"a branch office cannot hide an outage", company(losing(4, unreachable, 300, 500), losing(4, unreachable, 300, 500), always, nil),
			"outage d unknown 300-500", "online<300 down<500 online<1000"},
		{"a branch office cannot invent an outage or a master",
			company([]period{{Start: 100, End: now + 1, Master: 1, Election: 1}}, nil,
				[]period{{Start: 100, End: 300}, {Start: 300, End: now + 1, Master: 3, Election: 9, Peers: peers{2: unreachable}}}),
			"relayed c b 300-now", "online<300 relayed<1000"},
		{"maintenance is not an outage",
			company([]period{{Start: 100, End: 300}, {Start: 300, End: 500, Peers: peers{2: departed}, Drained: []mesh.NodeID{2}},
				{Start: 500, End: now + 1}}, nil),
			"maintenance b 300-500", "online<300 maintenance<500 online<1000"},
		{"a stale report does not bring back the former master",
			company([]period{{Start: 100, End: 400, Master: 1, Election: 1}, {Start: 400, End: now + 1, Master: 2, Election: 2}},
				[]period{{Start: 100, End: 300, Master: 1, Election: 1}, {Start: 300, End: now + 1, Master: 2, Election: 2}}),
			"master b a 300-300", "online<1000"},
	} {
		t.Run(c.name, func(t *testing.T) {
			incidents, spans := format(buildTimeline(c.offices, 100, now))
			if last := spans[c.offices[len(c.offices)-1].name]; incidents != c.incidents || last != c.last {
				t.Errorf("got %q and %q, want %q and %q", incidents, last, c.incidents, c.last)
			}
		})
	}
}

func TestAnOutageKeepsItsStartAndEndsWithTheOfficesRemoval(t *testing.T) {
	const now = 100 * 24 * 3600
	offices := company([]period{{Start: 100, End: 200}, {Start: 200, End: now + 1, Peers: peers{2: unreachable}}}, nil)
	if got, _ := format(buildTimeline(offices, now-60, now)); got != "outage b unknown 200-now" {
		t.Errorf("got %q", got)
	}
	offices[1].removed = 5000 * 1000
	if got, spans := format(buildTimeline(offices, 100, now)); got != "removed b 5000-5000; outage b unknown 200-5000" || len(spans) != 1 {
		t.Errorf("got %q and %q", got, spans)
	}
}

// Records come from other offices, so they may contradict each other.
func TestAnyRecordsGiveAWellFormedTimeline(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id := rapid.Custom(func(t *rapid.T) mesh.NodeID { return mesh.NodeID(rapid.IntRange(0, 4).Draw(t, "id")) })
		var all [][]period
		for range rapid.IntRange(1, 4).Draw(t, "offices") {
			var periods []period
			for _, start := range slices.Sorted(slices.Values(rapid.SliceOfNDistinct(rapid.Int64Range(1, 1000), 0, 6, rapid.ID).Draw(t, "starts"))) {
				periods = append(periods, period{Start: start, End: start + rapid.Int64Range(0, 500).Draw(t, "length"),
					Boot: rapid.Uint64Range(0, 2).Draw(t, "boot"), Master: id.Draw(t, "master"), Election: rapid.Uint64Range(0, 3).Draw(t, "election"),
					Peers:   rapid.MapOf(id, rapid.Map(rapid.Uint8Range(0, 6), func(r uint8) reach { return reach(r) })).Draw(t, "peers"),
					Drained: rapid.SliceOfN(id, 0, 1).Draw(t, "drained")})
			}
			all = append(all, periods)
		}
		timeline := buildTimeline(company(all...), rapid.Int64Range(1, 999).Draw(t, "since"), 1000)
		for _, o := range timeline.Offices {
			at := timeline.Since
			for _, s := range o.Spans {
				if !s.Start.Equal(at) || !s.End.After(at) {
					t.Fatalf("the spans of %s have a gap: %v", o.Name, o.Spans)
				}
				at = s.End
			}
			if !at.Equal(timeline.Until) {
				t.Fatalf("the spans of %s end early: %v", o.Name, o.Spans)
			}
		}
		for _, x := range timeline.Incidents {
			if !x.End.IsZero() && (x.End.Before(x.Start) || x.End.Before(timeline.Since)) {
				t.Fatalf("%+v is outside the period", x)
			}
		}
	})
}

// BenchmarkTimelineOfAYear has 30 offices, of which one loses its line every day.
func BenchmarkTimelineOfAYear(b *testing.B) {
	const days, count = 365, 30
	all := make([][]period, count)
	for d := range int64(days) {
		lost, start := int(d%count), 1+d*86400
		for i := range all {
			down := peers{mesh.NodeID(lost + 1): unreachable}
			for k := 0; i == lost && k < count; k++ {
				down[mesh.NodeID(k+1)] = unreachable
			}
			cut := start + 80000 + int64(i%4)
			all[i] = append(all[i], period{Start: start, End: cut}, period{Start: cut, End: start + 86400, Peers: down})
		}
	}
	for b.Loop() {
		if got := len(buildTimeline(company(all...), 1, days*86400).Incidents); got != days {
			b.Fatalf("got %d incidents", got)
		}
	}
}
