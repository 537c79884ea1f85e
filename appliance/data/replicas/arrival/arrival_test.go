package arrival

import (
	"encoding/hex"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
)

func TestReplicaRecordExtendsThatOfAMove(t *testing.T) {
	stored, err := cbor.Marshal(Record{Version: 2, Ready: true, Replica: &replica.Checkpoint{}, IsFinal: true, From: 7})
	if got := hex.EncodeToString(stored); err != nil || got != "a5010202f505a102a30100020003f606f50707" {
		t.Errorf("the record is stored as %s (%v)", got, err)
	}
}

func TestLogPositionIsForgottenWhenTheHomeChanges(t *testing.T) {
	old := Record{From: 1, Replica: &replica.Checkpoint{Position: mailstore.Position{Record: 99}, Mark: replica.Mark{Seq: 1, Random: 2}}}
	if same := old.WithHome(1); same != old {
		t.Errorf("with the same home, the record becomes %+v", same)
	}
	if other := old.WithHome(2); other.From != 2 || other.Replica.Position.Record != 0 || old.Replica.Position.Record != 99 {
		t.Errorf("with another home, the checkpoint becomes %+v, and the original %+v", other.Replica, old.Replica)
	}
	if mark := old.WithHome(2).Replica.Mark; mark != (replica.Mark{}) {
		t.Errorf("another home is asked for the mark %v", mark)
	}
}

func TestUntrustedIsTheFirstBranchSinceTheReplicaWasCurrent(t *testing.T) {
	const candidate, branch, otherBranch = 1, 2, 3
	isCandidate := func(id mesh.NodeID) bool { return id == candidate }
	for _, c := range []struct {
		name                        string
		stored, from, current, want mesh.NodeID
	}{
		{"candidate", 0, candidate, candidate, 0},
		{"first round of a branch", 0, 0, branch, branch},
		{"moved to a branch", 0, candidate, branch, branch},
		{"moved from a branch", 0, branch, candidate, branch},
		{"moved between branches", 0, branch, otherBranch, branch},
		{"partial round after that move", branch, candidate, candidate, branch},
	} {
		a := Record{From: c.from, Replica: &replica.Checkpoint{Untrusted: c.stored}}
		if got := a.Untrusted(c.current, isCandidate); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
