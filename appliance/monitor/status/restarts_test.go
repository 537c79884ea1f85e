package status

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

func TestARestartExplainsOnlyItsOwnEffects(t *testing.T) {
	now := time.Now()
	for brno, want := range map[string]string{
		"serving":     "notice node.restarting, notice mesh.no-master, warning gateway.waits",
		"unreachable": "notice node.restarting, warning mesh.no-master, warning gateway.waits",
	} {
		s := apitypes.Status{AsOf: now, Members: []apitypes.Member{
			{Name: "hq", State: "left", Candidate: true, Since: now, Restart: new(apitypes.PlannedRestart)},
			{Name: "brno", State: brno},
		}}
		found := []alerts.Condition{
			alerts.Warningf(alerts.OfficeShutDown, "hq", ""),
			alerts.Noticef(alerts.FailoverAvailable, "hq", ""),
			alerts.Warningf(alerts.NoMaster, "", "").WithSince(now),
			alerts.Warningf(alerts.OutgoingMailDelayed, "", "").WithSince(now.Add(-time.Hour)),
		}

		var got []string
		for _, c := range explainRestarts(&s, found) {
			got = append(got, c.Severity.String()+" "+c.Name)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("brno is %s: got %v", brno, got)
		}
	}
}
