package domain

import (
	"testing"

	"posthouse/mesh"
)

func TestCurrentOffice(t *testing.T) {
	m := NewMachine()
	m.s.nodes = map[mesh.NodeID]*Node{1: {ID: 1, Removed: 1000}, 2: {ID: 2, Removed: 2000}, 3: {ID: 3}, 4: {ID: 4}, 5: {ID: 5, Removed: 9000}}
	key, value := SuccessorSetting(m.s.nodes[2], 3)
	m.s.settings.Values = map[string]string{key: value, "office.successor.0000000000000001": "0000000000000002 1000",
		"office.successor.0000000000000004": "0000000000000003 4000", // has rejoined
		"office.successor.0000000000000005": "0000000000000003 5000", // has rejoined and was revoked again
	}
	for id, want := range map[mesh.NodeID]mesh.NodeID{1: 3, 2: 3, 3: 3, 4: 4, 5: 5, 6: 6} {
		if got := m.CurrentOffice(id); got != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
}
