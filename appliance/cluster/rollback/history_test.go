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
		LogEnd:        func() uint64 { return 1 }, PublishLogEnd: func() {}, OnRollback: func() {},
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
		if err := o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80}); err != nil {
			t.Fatal(err)
		}
		o.ObserveGossip(peer, 5, 100)
		o.ObserveGossip(peer, 4, 900) // from another start
		if err := o.ObserveHandshake(peer, c.now); err != nil {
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
	o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80})
	o.start()
	o.ObserveHandshake(peer, rollback.Position{BootCount: 3, BootNonce: "c", LogEnd: 40})
	if !o.IsRolledBack(peer) {
		t.Fatal("what was seen before the start is forgotten")
	}
	o.incarnation = 1
	if o.IsRolledBack(peer) {
		t.Fatal("it has a new incarnation")
	}
	o.ObserveHandshake(peer, rollback.Position{BootCount: 4, BootNonce: "d", LogEnd: 41})
	if o.IsRolledBack(peer) {
		t.Error("its next start counts from the new incarnation")
	}
}

func TestRolledBackMasterIsRechecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{said: rollback.Status{RolledBack: true}}
		o.start()
		o.ObserveHandshake(peer, rollback.Position{BootCount: 5, BootNonce: "e", LogEnd: 80})
		o.ObserveHandshake(peer, rollback.Position{BootCount: 3, BootNonce: "c", LogEnd: 40})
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
