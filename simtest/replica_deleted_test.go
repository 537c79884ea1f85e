package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestUserWhoWasDeletedBeforeIsReplicatedAndVerified(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		deleted := "former@" + Domain
		a.must(api.CreateUser.Do(Ctx(), a.at, apitypes.UserChange{Address: deleted, Home: new("plzen"), Password: new(testPassword)}))
		w.Until("all offices know the user", time.Minute, w.Equal)
		a.deliver("plzen", "former")
		a.must(api.DeleteUser.Do(Ctx(), a.at, deleted))
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		status := a.await("plzen", apitypes.ReplicasReplicating)
		a.must(api.VerifyReplicas.Do(Ctx(), a.at, api.None{}))
		var drill *apitypes.Drill
		w.Until("the drill has ended", time.Minute, func() bool {
			drill = a.await("plzen", apitypes.ReplicasReplicating).Drill
			return drill != nil
		})
		if len(drill.Problems) > 0 || drill.Mailboxes != status.Mailboxes+1 || drill.Messages == 0 {
			t.Errorf("the drill of %d users and a deleted one: %+v", status.Mailboxes, drill)
		}
	})
}
