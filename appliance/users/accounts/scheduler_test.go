package accounts

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/scheduler"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// kept is a company of 1,000 people whose office does what is due, while another one leads.
func kept(t *testing.T, master mesh.NodeID, f func(acc *Accounts, do func(domain.Body))) {
	synctest.Test(t, func(t *testing.T) {
		acc := company(t, 0)
		officesOf(acc).master = master
		defer acc.state.Watch(acc.onChange)()
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { task.Runner{}.Run(ctx, acc.Part().Tasks[0]) })
		f(acc, func(b domain.Body) {
			t.Helper()
			if _, err := acc.h.Company.Propose(ctx, b); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		})
		stop()
		running.Wait()
	})
}

func TestAGroupIsFilledAtOnceByTheMasterOrSoonByAnotherCandidate(t *testing.T) {
	for master, late := range map[mesh.NodeID]time.Duration{1: 0, 2: scheduler.StepIn} {
		kept(t, master, func(acc *Accounts, do func(domain.Body)) {
			g := domain.Group{ID: identity.NewID(), Address: "everybody@company.test"}
			do(&domain.PutGroup{Group: g})
			do(&domain.SetSettings{Values: map[string]string{GroupScope.Name + g.ID.String(): fillsAll}})
			size := func() int { g, _ := acc.state.Group(g.ID); return len(g.Members) }
			if late > 0 {
				time.Sleep(late - time.Second)
				synctest.Wait()
				if size() != 0 {
					t.Errorf("office %d leads, and this one did not wait", master)
				}
				time.Sleep(time.Second)
				synctest.Wait()
			}
			if size() != 1000 {
				t.Errorf("office %d leads: %d members", master, size())
			}
			do(&domain.DeleteGroup{ID: g.ID})
			time.Sleep(late + scheduler.RestAfter)
			synctest.Wait()
			if left := acc.state.Settings().Values; len(left) > 0 {
				t.Errorf("of a group that is gone stays %v", left)
			}
		})
	}
}

func TestWhoHasLeftIsDeletedOnTheDayAndNotTwice(t *testing.T) {
	kept(t, 1, func(acc *Accounts, do func(domain.Body)) {
		u, _ := acc.state.Login("person7@company.test")
		yes := true
		do(&domain.UpdateUser{User: u.ID, Disabled: &yes, Attributes: map[string]string{
			sharing.OffboardedAttribute.Name: `{"version":1,"since":"2000-01-01T00:00:00Z"}`, DeleteDateAttribute.Name: "2000-01-04"}})
		there := func() bool { synctest.Wait(); _, ok := acc.state.User(u.ID); return ok }
		time.Sleep(time.Until(time.Date(2000, 1, 3, 23, 59, 0, 0, time.Local)))
		if !there() {
			t.Error("deleted before the day")
		}
		if time.Sleep(2 * time.Minute); there() {
			t.Error("not deleted on the day")
		}
		do(&domain.RestoreUser{User: u.ID})
		if time.Sleep(48 * time.Hour); !there() {
			t.Error("deleted again after it was restored")
		}
	})
}
