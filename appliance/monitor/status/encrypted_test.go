package status

import (
	"strings"
	"testing"

	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/transport/link"
)

func newTestMonitor(t *testing.T) *Monitor {
	return New(parttest.NewOffice(t).Host(), Deps{
		Cluster:    &membership.Cluster{Link: new(link.Endpoint)},
		UserCounts: func() map[mesh.NodeID]int { return nil },
	})
}

func TestLockedOfficesAreNeitherOutagesNorASignOfIsolation(t *testing.T) {
	for _, state := range []string{"unreachable", "left"} {
		s := apitypes.Status{AsOf: now, Members: []apitypes.Member{
			{Name: "hq", State: "serving", Path: "self"},
			{Name: "brno", State: state, IsEncrypted: true, IsLocked: true},
			{Name: "cheb", State: state, IsEncrypted: true, IsLocked: true},
		}}
		newTestMonitor(t).linkConditions(&s, &meshSnapshot{}, func(c alerts.Condition) { t.Errorf("%s: %s: %s", state, c.Name, c.Text) })

		if brno := s.Members[1]; brno.StateLabel() != "locked" || brno.RoleLabel() != "branch-only, encrypted" {
			t.Errorf("%s: the list shows %q and %q", state, brno.StateLabel(), brno.RoleLabel())
		}
	}
}

func TestOutageOfAnEncryptedOfficeMentionsItsRecoveryKey(t *testing.T) {
	down := func(name string) alerts.Condition {
		return alerts.Warningf(alerts.OfficeUnreachable, name, "Down.").WithNext("Check the line.")
	}
	for _, isEncrypted := range []bool{false, true} {
		brno := apitypes.Member{Name: "brno", State: "unreachable", IsEncrypted: isEncrypted}
		single := withUnlockAdvice(down("brno"), brno).NextStep
		if !strings.HasPrefix(single, "Check the line.") || strings.Contains(single, "posthouse office recovery-key brno") != isEncrypted {
			t.Errorf("encrypted %v: %s", isEncrypted, single)
		}

		s := apitypes.Status{
			AsOf:       now,
			Members:    []apitypes.Member{brno, {Name: "cheb", State: "unreachable"}},
			Conditions: []alerts.Condition{down("brno"), down("cheb")},
		}
		combined := newTestMonitor(t).describeOutage(&s).NextStep
		if strings.Contains(combined, "recovery key") != isEncrypted {
			t.Errorf("encrypted %v, with another outage: %s", isEncrypted, combined)
		}
	}
}
