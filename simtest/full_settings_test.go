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

// fillSettings turns on replicas and then fills the settings.
func (a replicaAdmin) fillSettings(t *testing.T) {
	a.deliver("praha", "praha")
	a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
	a.await("praha", apitypes.ReplicasReplicating)
	a.w.Office("hq").fillSettings(t)
}

// fillSettings adds values until the settings refuse another. The last ones are catch-all addresses, from that of d0.test on.
func (o *Office) fillSettings(t *testing.T) {
	const catchAlls = 3
	limit := domain.FinalLimits().OrdinaryValues
	succeeds(t, o.addValues(limit-catchAlls))

	var refusal error
	for i := 0; refusal == nil && i <= catchAlls; i++ {
		name := fmt.Sprintf("d%d.test", i)
		succeeds(t, api.CreateDomain.Do(Ctx(), o.API(), apitypes.DomainChange{Name: name}))
		refusal = api.ChangeDomain.Do(Ctx(), o.API(), apitypes.DomainChange{Name: name, CatchAll: new("hq@" + Domain)})
	}
	expectRefusal(t, refusal, fmt.Sprintf("The settings can contain at most %d values. Remove settings", limit))
}

// useUpReserve records restores of machines that never existed, until the settings have no room even for emergencies.
func (o *Office) useUpReserve(t *testing.T) {
	values := map[string]string{}
	for i := o.state().ValueCount(); i < domain.FinalLimits().Values; i++ {
		values["backup.restored."+mesh.NodeID(i).String()] = time.Now().UTC().Format(time.RFC3339)
	}
	_, err := o.process().node.Company().Propose(Ctx(), &domain.SetSettings{Values: values})
	succeeds(t, err)
}

func expectRefusal(t *testing.T, err error, prefix string) {
	t.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || !strings.HasPrefix(e.Text, prefix) {
		t.Fatalf("got the error %v, want %q", err, prefix)
	}
}

// failOverPraha switches praha off, fails it over, checks that its mail has arrived, and returns the next steps.
func (a replicaAdmin) failOverPraha(t *testing.T, w *World) string {
	w.Kill("praha")
	a.await("praha", apitypes.ReplicasHomeDown)
	f, err := api.FailOver.Call(Ctx(), a.at, apitypes.FailoverRequest{Office: "praha"})
	a.must(err)
	if len(f.Moved) != 1 || a.inboxSize(f.Moved[0].To, "praha") != 1 {
		t.Errorf("the failover: %+v", f)
	}
	return fmt.Sprint(f.NextSteps)
}

func awaitRevocationOfPraha(w *World) {
	isMember := func(m apitypes.Member) bool { return m.Name == "praha" && m.State != string(mesh.Left) }
	w.Until("the stolen office is no longer a member", time.Minute, func() bool {
		return !slices.ContainsFunc(w.Office("hq").Status().Members, isMember)
	})
}

func TestEmergencyOperationsWorkWithFullSettings(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.fillSettings(t)

		drainUntilSafe(t, w, "hq", "plzen")
		a.must(api.ResumeNode.Do(Ctx(), a.at, "plzen"))

		if steps := a.failOverPraha(t, w); strings.Contains(steps, "settings are full") {
			t.Errorf("the next steps: %s", steps)
		}

		a.must(api.ReportStolen.Do(Ctx(), a.at, "praha"))
		awaitRevocationOfPraha(w)
	})
}

func TestReplicasAreMadeAgainAndAnOfficeIsReplacedWithFullSettings(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.must(api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: "praha", Outbound: new("none")}))
		a.fillSettings(t)
		for range 3 { // earlier emergencies have used a part of the reserve
			a.must(api.RotateDKIMKeys.Do(Ctx(), a.at, api.None{}))
		}
		w.LoseDisk("praha")
		a.await("praha", apitypes.ReplicasHomeDown)
		a.must(api.RevokeNode.Do(Ctx(), a.at, "praha"))
		a.must(api.FailOver.Do(Ctx(), a.at, apitypes.FailoverRequest{Office: "praha"}))
		if at := a.await("plzen", apitypes.ReplicasReplicating).At; at != "hq" {
			t.Errorf("the replicas that praha stored are at %q", at)
		}
		w.Office("praha").gateway = false // requesting an MX record would add an ordinary setting
		a.must(w.Replace("praha", time.Minute))
		w.Until("the new machine has the setting", time.Minute, func() bool { return w.Office("hq").sees("praha").Outbound == "none" })
	})
}

func TestEmergencyOperationsWithoutAReserve(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.fillSettings(t)
		w.Office("hq").useUpReserve(t)

		// Maintenance is a value in the settings, so a drain is refused until there is room for one.
		refusal := fmt.Sprintf("The settings can contain at most %d values.", domain.FinalLimits().Values)
		expectRefusal(t, api.DrainNode.Do(Ctx(), a.at, "plzen"), refusal)
		a.must(api.ChangeDomain.Do(Ctx(), a.at, apitypes.DomainChange{Name: "d0.test", CatchAll: new("")}))
		drainUntilSafe(t, w, "hq", "plzen")
		a.must(api.ResumeNode.Do(Ctx(), a.at, "plzen"))
		a.must(api.RotateDKIMKeys.Do(Ctx(), a.at, api.None{}))

		if steps := a.failOverPraha(t, w); !strings.Contains(steps, "The settings are full, so praha could not be marked as lost.") {
			t.Errorf("the next steps: %s", steps)
		}

		expectRefusal(t, api.ReportStolen.Do(Ctx(), a.at, "praha"), "Access for praha has been revoked, but the settings are full.")
		awaitRevocationOfPraha(w)
	})
}
