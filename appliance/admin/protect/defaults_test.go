package protect

import (
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

func TestReplicasThatAnAdministratorTurnedOnAreNotOnByDefault(t *testing.T) {
	hq := parttest.NewOffice(t)
	hq.Apply(replicas.EnabledKey.Command("on"))
	if isOnByDefault(hq.State, apitypes.ProtectReplicas) {
		t.Error("replicas are on by default in a company that was created without them")
	}

	values := map[string]string{}
	if _, err := PutDefaults(values, apitypes.InitRequest{}); err != nil {
		t.Fatal(err)
	}
	hq.Apply(&domain.SetSettings{Values: values})
	if !isOnByDefault(hq.State, apitypes.ProtectReplicas) || isOnByDefault(hq.State, apitypes.ProtectBackups) {
		t.Error("a company that was created unattended must have only replicas by default")
	}
}
