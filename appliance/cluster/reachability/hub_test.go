package reachability

import (
	"testing"
	"time"

	"posthouse/mesh"
)

func TestFindHub(t *testing.T) {
	now := time.Date(2026, 12, 24, 9, 0, 0, 0, time.UTC)
	office := func(id mesh.NodeID, join Status, indirect ...mesh.NodeID) Office {
		return Office{ID: id, IsCandidate: true, Result: Result{ProbedAt: now.Add(-time.Hour), Join: join, IndirectPeers: indirect}}
	}
	for _, c := range []struct {
		name   string
		change func(o []Office) []Office
		want   mesh.NodeID
	}{
		{"two branches behind routers", func(o []Office) []Office { return o }, 1},
		{"a second open office", func(o []Office) []Office { return append(o, office(4, Reachable)) }, 0},
		{"a second open office that cannot lead",
			func(o []Office) []Office {
				return append(o, Office{ID: 4, Result: Result{ProbedAt: now, Join: Reachable}})
			}, 0},
		{"a closed office that cannot lead",
			func(o []Office) []Office {
				return append(o, Office{ID: 4, Result: Result{ProbedAt: now, Join: Unreachable}})
			}, 1},
		{"an office that nobody has tried", func(o []Office) []Office { return append(o, Office{ID: 4}) }, 0},
		{"a third branch with lines to the others", func(o []Office) []Office { return append(o, office(4, Unreachable)) }, 0},
		{"one branch alone", func(o []Office) []Office { return o[:2] }, 0},
		{"no open office", func(o []Office) []Office { return o[1:] }, 0},
		{"one of the two has had a line since", func(o []Office) []Office { o[2].Result.IndirectPeers = nil; return o }, 0},
		{"what was so last week", func(o []Office) []Office { o[2].Result.ProbedAt = now.AddDate(0, 0, -7); return o }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			hub, others, ok := FindHub(c.change([]Office{office(1, Reachable), office(2, Unreachable, 3), office(3, Unreachable, 2)}), now)
			if hub != c.want || ok != (c.want != 0) || ok && (len(others) != 2 || others[0].ID != 2 || others[1].ID != 3) {
				t.Errorf("got %v, %v, %v, want %v", hub, others, ok, c.want)
			}
		})
	}
}
