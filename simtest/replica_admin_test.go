package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// replicaAdmin is an administrator who works with replicas at one office.
type replicaAdmin struct {
	t  *testing.T
	w  *World
	at *api.Client
}

func (a replicaAdmin) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// await waits until an office's replicas are complete and in the given state, and returns their status.
func (a replicaAdmin) await(office string, state apitypes.ReplicaState) (status apitypes.ReplicaStatus) {
	a.t.Helper()
	a.w.Until(fmt.Sprintf("the replicas of %s are %s", office, state), 3*time.Minute, func() bool {
		time.Sleep(time.Second)
		list, err := api.Replicas.Call(Ctx(), a.at)
		i := slices.IndexFunc(list.Offices, func(o apitypes.ReplicaStatus) bool { return o.Office == office })
		if err != nil || i < 0 {
			return false
		}
		status = list.Offices[i]
		return status.State == state && len(status.Incomplete) == 0 && (state != apitypes.ReplicasReplicating || status.LagSeconds == 0)
	})
	return status
}

// deliver sends a message to a user and waits until it is in the inbox.
func (a replicaAdmin) deliver(home, user string) {
	a.t.Helper()
	a.must(a.w.Submit(home, "someone@"+outsideDomain, user+"@"+Domain, "for "+user))
	a.w.Until("the message is delivered", time.Minute, func() bool { return a.inboxSize(home, user) > 0 })
}

// inboxSize signs in at an office with the user's password and counts the messages in the inbox.
func (a replicaAdmin) inboxSize(office, user string) uint32 {
	a.t.Helper()
	c, err := a.w.LogInAs(office, user, testPassword)
	a.must(err)
	defer c.Close()
	inbox, err := c.Select("INBOX", nil).Wait()
	a.must(err)
	return inbox.NumMessages
}

func TestSurvivorOfTwoOfficesTakesOverTwoHundredUsersInOneStep(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen"}, 2, func(t *testing.T, w *World) {
		hq, plzen := replicaAdmin{t, w, w.Office("hq").API()}, replicaAdmin{t, w, w.Office("plzen").API()}
		for i := range 198 {
			hq.must(api.CreateUser.Do(Ctx(), hq.at, apitypes.UserChange{Address: fmt.Sprintf("user%d@%s", i, Domain)}))
		}
		hq.deliver("hq", "hq")
		hq.must(api.ChangeReplicas.Do(Ctx(), hq.at, apitypes.ReplicasChange{On: true}))
		hq.await("hq", apitypes.ReplicasReplicating)
		w.Burn("hq")
		plzen.await("hq", apitypes.ReplicasHomeDown)

		began := time.Now()
		plan, err := api.PlanFailover.Call(Ctx(), plzen.at, "hq")
		plzen.must(err)
		f, err := api.FailOver.Call(Ctx(), plzen.at, apitypes.FailoverRequest{Office: "hq", Promote: plan.NeedsPromotion})
		plzen.must(err)
		if !f.Promoted || len(f.Moved) != 200 || plzen.inboxSize("plzen", "hq") != 1 {
			t.Errorf("%s Failed: %q", f.Summary, f.Failed)
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the failover took %v of virtual time", took)
		}
	})
}

func TestBranchOfficeIsVerifiedFailedOverAndGivenUp(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		group, deleted := "prahas@"+Domain, "former@"+Domain
		a.must(api.PutGroup.Do(Ctx(), a.at, apitypes.GroupChange{New: true, NewDynamicScope: new("praha"),
			Group: apitypes.Group{Address: group}}))
		a.must(api.CreateUser.Do(Ctx(), a.at, apitypes.UserChange{Address: deleted, Home: new("praha"), Password: new(testPassword)}))
		w.Until("all offices know the user", time.Minute, w.Equal)
		a.deliver("praha", "former")
		a.deliver("praha", "praha")
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		a.must(api.PlaceReplicas.Do(Ctx(), a.at, apitypes.ReplicaPlacement{Office: "praha", At: "plzen"}))
		a.await("praha", apitypes.ReplicasReplicating)
		a.must(api.VerifyReplicas.Do(Ctx(), a.at, api.None{}))
		w.Until("the drill has ended", time.Minute, func() bool { return a.await("praha", apitypes.ReplicasReplicating).Drill != nil })
		a.must(api.DeleteUser.Do(Ctx(), a.at, deleted))
		time.Sleep(time.Minute) // the report reaches the other offices

		w.Burn("praha")
		if status := a.await("praha", apitypes.ReplicasHomeDown); !strings.Contains(status.Summary, "Last verified on") {
			t.Errorf("while the office is down: %s", status.Summary)
		}
		f, err := api.FailOver.Call(Ctx(), a.at, apitypes.FailoverRequest{Office: "praha", Promote: true})
		a.must(err)
		if f.Promoted || a.inboxSize("plzen", "praha") != 1 {
			t.Errorf("got %+v", f)
		}
		if status := a.await("plzen", apitypes.ReplicasReplicating); status.Mailboxes != 2 {
			t.Errorf("the moved mailbox has no new replica: %+v", status)
		}
		checkGroup := func() {
			t.Helper()
			groups, err := api.Groups.Call(Ctx(), a.at)
			a.must(err)
			hasUser := func(g apitypes.Group) bool { return g.Address == group && slices.Contains(g.Members, "praha@"+Domain) }
			if !slices.ContainsFunc(groups, hasUser) {
				t.Errorf("the user has dropped out of the office's group: %+v", groups)
			}
		}
		checkGroup()

		a.must(api.RevokeNode.Do(Ctx(), a.at, "praha"))
		time.Sleep(time.Minute)
		checkGroup()
		a.must(api.RestoreUser.Do(Ctx(), a.at, deleted))
		w.Until("plzen knows the restored user", time.Minute, func() bool {
			return w.Office("plzen").Status().AppliedIndex == w.Office("hq").Status().AppliedIndex
		})
		if n := a.inboxSize("plzen", "former"); n != 1 {
			t.Errorf("the restored user has %d messages", n)
		}
	})
}

func TestRevokedOfficesUsersNeverStartEmptyBesideTheirReplica(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen", "praha"}, 3, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("praha").API()}
		a.deliver("plzen", "plzen")
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		if at := a.await("plzen", apitypes.ReplicasReplicating).At; at != "praha" {
			t.Fatalf("the replicas are at %s", at)
		}
		w.Burn("plzen")
		a.await("plzen", apitypes.ReplicasHomeDown)
		a.must(api.RevokeNode.Do(Ctx(), a.at, "plzen"))
		for _, err := range []error{
			api.ChangeUser.Do(Ctx(), a.at, apitypes.UserChange{Address: "plzen@" + Domain, Home: new("hq")}),
			api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: "hq", Replaces: "plzen"}),
		} {
			if err == nil || !strings.Contains(err.Error(), "have a replica at the office praha, but would start empty at the office hq") {
				t.Errorf("got %v", err)
			}
		}
		replace := apitypes.NodeChange{Name: "praha", Replaces: "plzen"}
		q, err := api.ChangeNode.FetchConfirmation(Ctx(), a.at, replace)
		a.must(err)
		a.must(api.ChangeNode.Do(Ctx(), a.at, replace))
		if q.Text != "1 mailbox from plzen will be recovered from replicas at the office praha." || a.inboxSize("praha", "plzen") != 1 {
			t.Errorf("the mail is missing, or the confirmation is wrong: %s", q.Text)
		}
		if at := a.await("hq", apitypes.ReplicasReplicating).At; at != "praha" {
			t.Errorf("the replicas that the revoked office stored are now at %q", at)
		}
	})
}

func TestRestoredOfficeIsFailedOverToItsNewerReplicas(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen"}, 2, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		a.await("plzen", apitypes.ReplicasReplicating)
		a.must(w.Image("plzen"))
		w.Until("plzen is back", time.Minute, w.isHealthy)
		a.deliver("plzen", "plzen")
		a.await("plzen", apitypes.ReplicasReplicating)
		a.must(w.Restore("plzen"))
		a.await("plzen", apitypes.ReplicasDiverged)
		a.must(api.FailOver.Do(Ctx(), a.at, apitypes.FailoverRequest{Office: "plzen"}))
		if n := a.inboxSize("hq", "plzen"); n != 1 {
			t.Errorf("the inbox has %d messages", n)
		}
		a.await("hq", apitypes.ReplicasReplicating)
	})
}

func TestRevokedOfficesUsersStayOutOfTheirHostsGroups(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen", "praha"}, 3, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		wantMembers := func(want string) {
			t.Helper()
			time.Sleep(70 * time.Second) // for the master's cleanup
			groups, err := api.Groups.Call(Ctx(), a.at)
			a.must(err)
			if got := strings.Join(slices.Sorted(slices.Values(groups[0].Members)), " "); strings.ReplaceAll(got, "@"+Domain, "") != want {
				t.Errorf("the members are %s, want %s", got, want)
			}
		}
		a.must(api.PutGroup.Do(Ctx(), a.at, apitypes.GroupChange{New: true, NewDynamicScope: new("praha"),
			Group: apitypes.Group{Address: "all-praha@" + Domain}}))
		a.must(w.addUser("hq", "former", "plzen"))
		a.must(w.addUser("hq", "early", "plzen"))
		w.Until("all offices know the users", time.Minute, w.Equal)
		a.deliver("plzen", "former")
		a.must(api.DeleteUser.Do(Ctx(), a.at, "early@"+Domain)) // while replicas are off
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		a.await("plzen", apitypes.ReplicasReplicating)
		a.must(api.DeleteUser.Do(Ctx(), a.at, "former@"+Domain))
		w.Burn("plzen")
		a.await("plzen", apitypes.ReplicasHomeDown)
		a.must(api.FailOver.Do(Ctx(), a.at, apitypes.FailoverRequest{Office: "plzen"}))
		a.must(api.RevokeNode.Do(Ctx(), a.at, "plzen"))
		a.must(api.RestoreUser.Do(Ctx(), a.at, "former@"+Domain))
		a.must(api.RestoreUser.Do(Ctx(), a.at, "early@"+Domain))
		wantMembers("praha")

		a.must(api.ChangeUser.Do(Ctx(), a.at, apitypes.UserChange{Address: "plzen@" + Domain, Home: new("praha")}))
		wantMembers("plzen praha")
	})
}
