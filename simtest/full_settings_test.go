package simtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// An older version can also have used up the reserve. The tests of package failover cover that.
func TestEmergencyOperationsWorkWithFullSettings(t *testing.T) {
	story(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.deliver("praha", "praha")
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		a.await("praha", apitypes.ReplicasReplicating)

		var refusal error
		for i := 0; refusal == nil && i <= domain.MaxOrdinaryValues; i++ {
			name := fmt.Sprintf("d%d.test", i)
			a.must(api.CreateDomain.Do(Ctx(), a.at, apitypes.DomainChange{Name: name}))
			refusal = api.ChangeDomain.Do(Ctx(), a.at, apitypes.DomainChange{Name: name, CatchAll: new("hq@" + Domain)})
		}
		want := fmt.Sprintf("The settings can contain at most %d values. Remove settings", domain.MaxOrdinaryValues)
		if e, ok := errors.AsType[*apitypes.Error](refusal); !ok || !strings.HasPrefix(e.Text, want) {
			t.Fatalf("an ordinary setting: got %v, want %q", refusal, want)
		}

		drainUntilSafe(t, w, "hq", "plzen")
		a.must(api.ResumeNode.Do(Ctx(), a.at, "plzen"))

		w.Kill("praha")
		a.await("praha", apitypes.ReplicasHomeDown)
		f, err := api.FailOver.Call(Ctx(), a.at, apitypes.FailoverRequest{Office: "praha"})
		a.must(err)
		if len(f.Moved) != 1 || strings.Contains(fmt.Sprint(f.NextSteps), "settings are full") || a.inboxSize(f.Moved[0].To, "praha") != 1 {
			t.Errorf("the failover: %+v", f)
		}

		a.must(api.ReportStolen.Do(Ctx(), a.at, "praha"))
		isMember := func(m apitypes.Member) bool { return m.Name == "praha" && m.State != string(mesh.Left) }
		w.Until("the stolen office is no longer a member", time.Minute, func() bool {
			return !slices.ContainsFunc(w.Office("hq").Status().Members, isMember)
		})
	})
}
