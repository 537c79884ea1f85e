package election

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/mesh"
)

// foundStallable is found with a first node whose writes wait from hang until thaw.
func (w *world) foundStallable(count int) (first *node, hang, thaw func()) {
	var isStalled atomic.Bool
	thawed := make(chan struct{})
	first = w.found(count, func(id mesh.NodeID) Storage {
		return Stall(NewMemStorage(), func() {
			if id == 1 && isStalled.Load() {
				<-thawed
			}
		})
	})
	thaw = sync.OnceFunc(func() {
		first.isDiskHung.Store(false)
		close(thawed)
	})
	return first, func() { isStalled.Store(true) }, thaw
}

func TestMasterThatWaitsForItsDiskIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		first, hang, thaw := w.foundStallable(3)
		defer thaw()
		hang()
		go first.Propose(t.Context(), []byte("c0 blocks Raft's main loop"))
		time.Sleep(30 * time.Second)
		if w.master(2, 3) != nil {
			t.Error("the master was replaced before it knew of the hang")
		}
		first.isDiskHung.Store(true)
		w.until(30*time.Second, "another master", func() bool { return w.master(2, 3) != nil })
		w.master(2, 3).say("during the hang")
		if s := first.State(); s.Master != 0 || s.Role != mesh.RoleVoter {
			t.Errorf("the former master reports master %v and the role %v", s.Master, s.Role)
		}
		thaw()
		first.say("after the thaw")
		w.until(time.Minute, "equal states", func() bool { return w.equal(1, 2, 3) })
		if !strings.Contains(first.m.text(), "during the hang") {
			t.Errorf("a command is missing: %s", first.m.text())
		}
	})
}

func TestOnlyVoterKeepsItsRoleWhileItsDiskHangs(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		first, hang, thaw := w.foundStallable(2)
		defer thaw()
		term := first.State().Authority.Term
		hang()
		first.isDiskHung.Store(true)
		time.Sleep(2 * time.Minute)
		for _, n := range w.nodes {
			if _, err := n.attempt("refused"); !errors.As(err, new(*NoMaster)) {
				t.Errorf("a command at %v: %v", n.id, err)
			}
			if s := n.State(); s.Master != first.id || s.Authority.Term != term {
				t.Errorf("%v reports master %v in term %d", n.id, s.Master, s.Authority.Term)
			}
		}
		thaw()
		w.nodes[2].say("after the thaw")
		if strings.Contains(first.m.text(), "refused") {
			t.Error("a refused command was applied")
		}
	})
}
