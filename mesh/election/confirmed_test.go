package election

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Mail for an unknown user is bounced if the state is confirmed.
func TestAStateThatIsBehindIsNotConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		master := w.found(3, inMemory)
		returning := w.nodes[3]
		w.isolate(returning.id, true)
		for i := range 200 {
			master.say("user %d", i)
		}
		time.Sleep(2 * time.Minute)

		joining := w.start(4, NewMemStorage())
		joining.m.slow = 50 * time.Millisecond
		master.say("admit %s 0", joining.id)
		w.isolate(returning.id, false)

		hadOnlyContact := false
		w.until(time.Minute, "both are confirmed", func() bool {
			confirmed := 0
			for _, n := range []*node{returning, joining} {
				switch {
				case time.Since(n.Confirmed()) > time.Minute:
					hadOnlyContact = hadOnlyContact || time.Since(n.State().Contact) < time.Minute
				case w.equal(master.id, n.id):
					confirmed++
				default:
					t.Fatalf("%s is confirmed, but lacks commands", n.id)
				}
			}
			return confirmed == 2
		})
		if !hadOnlyContact {
			t.Error("no node had contact before it had the commands")
		}

		time.Sleep(5 * time.Minute)
		w.isolate(master.id, true)
		time.Sleep(20 * time.Second)
		for _, n := range w.nodes {
			if age := time.Since(n.Confirmed()); age > 26*time.Second || n == master && age < 10*time.Second {
				t.Errorf("20 s after the master was cut off, the state of %s is %v old", n.id, age)
			}
		}
	})
}

// The follower has missed a command, and a new master does not know yet that its predecessor has committed it.
func TestCommitIndexOfAnEarlierTermConfirmsNothing(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		master := w.found(3, inMemory)
		follower := w.nodes[3]
		time.Sleep(time.Minute)
		w.isolate(follower.id, true)
		time.Sleep(time.Second)
		master.say("missed")

		before := follower.Confirmed()
		l := follower.current()
		l.trans.announce(&raft.AppendEntriesRequest{Term: l.raft.CurrentTerm() + 1, LeaderCommitIndex: l.raft.AppliedIndex()})
		time.Sleep(time.Second)
		if follower.Confirmed().After(before) {
			t.Error("the follower is confirmed, but lacks a command")
		}
	})
}

func TestStateFromASnapshotIsConfirmed(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		startTrimmed(t, w)
		time.Sleep(time.Minute)
		w.isolate(3, false)
		w.until(time.Minute, "the follower is confirmed", func() bool { return time.Since(w.nodes[3].Confirmed()) < 5*time.Second })
	})
}
