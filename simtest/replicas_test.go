package simtest

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// replicaReport returns what an office knows about the replicas that it sends and stores.
func (w *World) replicaReport(t *testing.T, office string) apitypes.OfficeReplicas {
	t.Helper()
	report, err := api.OfficeReplicas.Call(Ctx(), w.Office(office).API())
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// replicate turns replicas on and waits until those of home are current at another office.
func (w *World) replicate(t *testing.T, home, at string) {
	t.Helper()
	hq := w.Office("hq").API()
	if _, err := api.ChangeReplicas.Call(Ctx(), hq, apitypes.ReplicasChange{On: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.PlaceReplicas.Call(Ctx(), hq, apitypes.ReplicaPlacement{Office: home, At: at}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	w.waitForCurrentReplicas(t, home)
}

func (w *World) waitForCurrentReplicas(t *testing.T, home string) {
	t.Helper()
	w.Until("the replicas of "+home+" are current", 2*time.Minute, func() bool {
		for _, x := range w.replicaReport(t, home).Outgoing {
			if !x.IsComplete || x.Lag > 0 {
				return false
			}
		}
		return true
	})
}

// bitsPerSecond returns the traffic between two offices, in both directions, during the given time.
func (w *World) bitsPerSecond(a, b string, during time.Duration) float64 {
	sent := func() (bytes int64) {
		x, y := w.Office(a).Addr, w.Office(b).Addr
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.qualities[[2]netip.Addr{x, y}].sent + w.qualities[[2]netip.Addr{y, x}].sent
	}
	before := sent()
	time.Sleep(during)
	return float64(sent()-before) * 8 / during.Seconds()
}

// The times and rates are virtual, so they do not depend on the machine.
func TestReplicasOfSixtyUsersAreCheapAndSecondsOld(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const users, perSecond, seconds, messageBytes = 60, 50, 20, 10 << 10
		w.SetLine("hq", "plzen", Quality{Latency: 20 * time.Millisecond, Bandwidth: 10e6})
		for i := range users {
			if err := w.addUser("hq", fmt.Sprint("user", i), "plzen"); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		without := w.bitsPerSecond("hq", "plzen", 5*time.Minute)
		w.replicate(t, "plzen", "hq")
		time.Sleep(time.Minute)
		added := w.bitsPerSecond("hq", "plzen", 5*time.Minute) - without

		c, err := w.smtp("hq", 25, "", "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.close()
		var lag time.Duration
		for i, began := 0, time.Now(); i < perSecond*seconds; i++ {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / perSecond)))
			from, to := "somebody@example.net", fmt.Sprint("user", i%users, "@", Domain)
			if codes, err := c.send(from, []string{to}, sizedText(from, to, fmt.Sprint(i), messageBytes)); err != nil || codes[0] != 250 {
				t.Fatal(codes, err)
			}
			if i%5 == 0 {
				for _, x := range w.replicaReport(t, "plzen").Outgoing {
					lag = max(lag, x.Lag)
				}
			}
			if late := time.Since(began) - time.Duration(i)*time.Second/perSecond; late > time.Second {
				t.Fatalf("the load is %v behind its schedule", late)
			}
		}
		time.Sleep(5 * time.Second)
		stored := int64(0)
		for _, x := range w.replicaReport(t, "hq").Stored {
			stored += x.Bytes
		}
		t.Logf("idle: %.0f bit/s on top of %.0f; largest lag under load: %v", added, without, lag)
		if added >= 1000 || lag == 0 || lag >= 5*time.Second || stored < perSecond*seconds*messageBytes {
			t.Errorf("want less than 1 kbit/s and 5 s, and all mail at the replicas, which have %d bytes", stored)
		}
	})
}

// holdsReplica reports whether an office stores a complete replica of a mailbox of at least that size.
func (w *World) holdsReplica(t *testing.T, office string, minBytes int64) bool {
	for _, x := range w.replicaReport(t, office).Stored {
		if x.IsComplete && x.Bytes >= minBytes {
			return true
		}
	}
	return false
}

func TestReplicasFollowPlacementAndMoves(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const user, size = "plzen", 3 << 20 // larger than a small round, and than any other mailbox
		c, err := w.smtp("hq", 25, "", "")
		if err != nil {
			t.Fatal(err)
		}
		from, to := "somebody@example.net", user+"@"+Domain
		if _, err := c.send(from, []string{to}, attachmentText(from, to, "old 0", size)); err != nil {
			t.Fatal(err)
		}
		c.close()
		w.Until("the mail is there", time.Minute, func() bool { return w.got(user, "old", 1) })
		w.replicate(t, "plzen", "hq")
		validity, uids := w.uids(t, user)

		// The old replica stays until the new one is complete.
		w.SetLine("plzen", "praha", Quality{Latency: 20 * time.Millisecond, Bandwidth: 200e3})
		if _, err := api.PlaceReplicas.Call(Ctx(), w.Office("hq").API(), apitypes.ReplicaPlacement{Office: "plzen", At: "praha"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(90 * time.Second)
		if !w.holdsReplica(t, "hq", size) || w.holdsReplica(t, "praha", size) {
			t.Fatal("during the copy, hq should have the only complete replica")
		}
		w.Until("only praha has it", 5*time.Minute, func() bool { return w.holdsReplica(t, "praha", size) && !w.holdsReplica(t, "hq", size) })

		// A move to the replica's office sends nothing again, and is no takeover.
		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: to, To: "praha"}); err != nil {
			t.Fatal(err)
		}
		w.Until("it has moved", time.Minute, func() bool { return w.lastMove(t, "plzen").State == apitypes.MoveDone })
		if m := w.lastMove(t, "plzen"); m.Bytes >= size {
			t.Errorf("the move sent %d bytes", m.Bytes)
		}
		w.mail("hq", user, "new", 1)
		w.Until("new mail arrives", time.Minute, func() bool { return w.got(user, "new", 1) })
		w.sameUIDs(t, user, validity, uids)
		if _, now := w.uids(t, user); now[fmt.Sprintf("%d/%d", validity, len(uids)+1)] != "new 0" {
			t.Errorf("the UIDs have jumped: %v", now)
		}
		hasReplica := func() bool { return w.holdsReplica(t, "hq", size) || w.holdsReplica(t, "plzen", size) }
		w.Until("the moved mailbox has a replica", time.Minute, hasReplica)

		if _, err := api.ChangeReplicas.Call(Ctx(), w.Office("hq").API(), apitypes.ReplicasChange{}); err != nil {
			t.Fatal(err)
		}
		w.Until("the replicas are gone", time.Minute, func() bool {
			return len(w.replicaReport(t, "hq").Stored)+len(w.replicaReport(t, "plzen").Stored)+len(w.replicaReport(t, "praha").Stored) == 0
		})
		w.works("without replicas")
	})
}
