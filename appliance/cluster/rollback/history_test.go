package rollback_test

import (
	"context"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/cluster/rollback"
	"posthouse/mesh"
)

const peer, third = mesh.NodeID(2), mesh.NodeID(3)

// office is a History with its saved positions.
type office struct {
	incarnation uint64 // of peer
	saved       map[mesh.NodeID]rollback.Position
	said        rollback.Status // by third
	*rollback.History
}

// start restarts the office with the saved positions.
func (o *office) start() {
	o.History = rollback.New(rollback.Deps{
		Incarnation:   func(mesh.NodeID) uint64 { return o.incarnation },
		SavePositions: func(s map[mesh.NodeID]rollback.Position) error { o.saved = maps.Clone(s); return nil },
		Peers:         func() []mesh.NodeID { return []mesh.NodeID{peer, third} },
		QueryStatus:   func(context.Context, mesh.NodeID, mesh.NodeID) (rollback.Status, error) { return o.said, nil },
		LogEnd:        func() uint64 { return 1 }, OnLogGrowth: func() {}, OnRollback: func() {},
		NodeName: func(id mesh.NodeID) string { return id.String() }, Logger: slog.New(slog.DiscardHandler),
	})
	o.Load(o.saved)
}

func TestEarlierPositionIsRollback(t *testing.T) {
	for name, c := range map[string]struct {
		now  rollback.Position
		want bool
	}{
		"the same start":                           {rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 90}, false},
		"the next start":                           {rollback.Position{BootCount: 6, BootNonce: "f", LogEnd: 100}, false},
		"a start with the number of one before":    {rollback.Position{BootCount: 5, BootNonce: "x", LogEnd: 100}, true},
		"the next start, with records missing":     {rollback.Position{BootCount: 6, BootNonce: "f", LogEnd: 99}, true},
		"an old start, and a log that grew beyond": {rollback.Position{BootCount: 4, BootNonce: "x", LogEnd: 500}, true},
	} {
		o := &office{}
		o.start()
		if err := o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80}, rollback.Mark{}); err != nil {
			t.Fatal(err)
		}
		o.ObserveGossip(peer, 5, 100)
		o.ObserveGossip(peer, 4, 900) // from another start
		if err := o.ObserveHandshake(peer, c.now, rollback.Mark{}); err != nil {
			t.Fatal(err)
		}
		if got := o.IsRolledBack(peer); got != c.want || o.AnyRolledBack() != c.want {
			t.Errorf("%s: suspect %v", name, got)
		}
		if s := o.Status(peer); s.RolledBack != c.want || c.want && (s.BootCount != 5 || s.LogEnd != 100) {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestPositionsSurviveRestartAndNewIncarnationIsTrusted(t *testing.T) {
	o := &office{}
	o.start()
	o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80}, rollback.Mark{})
	o.start()
	o.ObserveHandshake(peer, rollback.Position{BootCount: 3, BootNonce: "c", LogEnd: 40}, rollback.Mark{})
	if !o.IsRolledBack(peer) {
		t.Fatal("what was seen before the start is forgotten")
	}
	o.incarnation = 1
	if o.IsRolledBack(peer) {
		t.Fatal("it has a new incarnation")
	}
	o.ObserveHandshake(peer, rollback.Position{BootCount: 4, BootNonce: "d", LogEnd: 41}, rollback.Mark{})
	if o.IsRolledBack(peer) {
		t.Error("its next start counts from the new incarnation")
	}
}

func TestRolledBackMasterIsRechecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{said: rollback.Status{RolledBack: true}}
		o.start()
		o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80}, rollback.Mark{})
		o.ObserveHandshake(peer, rollback.Position{BootCount: 3, BootNonce: "c", LogEnd: 40}, rollback.Mark{})
		ctx, cancel := context.WithCancel(t.Context())
		go o.RunRechecks(ctx)
		o.RequestRecheck(peer)
		synctest.Wait()
		if !o.IsRolledBack(peer) {
			t.Error("nobody has said that it was taken in")
		}
		o.said = rollback.Status{Incarnation: 1}
		o.RequestRecheck(peer)
		time.Sleep(2 * time.Second) // rechecks are made once a second
		synctest.Wait()
		if o.IsRolledBack(peer) {
			t.Error("another node has taken it in, and it is refused still")
		}
		cancel()
	})
}

func TestMissingMarkIsRollback(t *testing.T) {
	first, second := rollback.Mark{Seq: 1, Random: 11}, rollback.Mark{Seq: 2, Random: 22}
	fork := rollback.Mark{Seq: 9, Random: 99}
	for name, c := range map[string]struct {
		now      rollback.Position
		lacks    rollback.Mark
		want     bool
		wantSeen rollback.Mark
	}{
		"a revert with the memory":    {rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 500, Mark: fork}, second, true, second},
		"many starts without a line":  {rollback.Position{BootCount: 9, BootNonce: "x", LogEnd: 500, Mark: fork}, second, true, second},
		"the next start":              {rollback.Position{BootCount: 6, BootNonce: "f", LogEnd: 90, Mark: fork}, rollback.Mark{}, false, fork},
		"a start of an older version": {rollback.Position{BootCount: 6, BootNonce: "f", LogEnd: 90}, rollback.Mark{}, false, second},
	} {
		o := &office{}
		o.start()
		o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80, Mark: first}, rollback.Mark{})
		o.ObserveMark(peer, second)
		o.ObserveHandshake(peer, c.now, c.lacks)
		if got := o.IsRolledBack(peer); got != c.want {
			t.Errorf("%s: suspect %v", name, got)
		}
		if got := o.SeenMark(peer); got != c.wantSeen {
			t.Errorf("%s: the mark is %v", name, got)
		}
	}
}

func TestMarksOfAForkCountOnlyAfterItsReadmission(t *testing.T) {
	seen, fork := rollback.Mark{Seq: 5, Random: 55}, rollback.Mark{Seq: 3, Random: 33}
	position := rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80, Mark: seen}
	o := &office{}
	o.start()
	o.ObserveHandshake(peer, position, rollback.Mark{})
	position.Mark = rollback.Mark{Seq: 2, Random: 22}
	o.ObserveHandshake(peer, position, seen)
	o.ObserveMark(peer, fork)
	if o.SeenMark(peer) != seen || !o.IsRolledBack(peer) {
		t.Fatal("a mark has hidden the fork")
	}
	o.incarnation = 1
	if o.IsRolledBack(peer) || o.SeenMark(peer) != fork {
		t.Fatalf("after the readmission, the mark is %v", o.SeenMark(peer))
	}
	o.ObserveHandshake(peer, position, seen) // began before the readmission
	if o.IsRolledBack(peer) {
		t.Error("a mark of the former incarnation still counts")
	}
}
