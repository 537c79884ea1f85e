package status

import (
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/mesh"
)

func TestSilence(t *testing.T) {
	const dropped, notice, warning = 0, alerts.SeverityNotice, alerts.SeverityWarning
	for _, c := range []struct {
		name, subject    string
		atOther, atOwner alerts.Severity // at hq, and at plzen, which is in maintenance
	}{
		{"node.unreachable", "plzen", dropped, dropped},
		{"node.unreachable", "praha", warning, warning},
		{"replica.lag", "plzen", dropped, notice},
		{"mesh.promoted", "plzen", warning, notice},
		{"directory.away", "plzen", warning, notice},
		{"node.alone", "", warning, notice},
		{"mesh.no-master", "", warning, warning},
		{alerts.Maintenance, "plzen", warning, warning},
	} {
		for self, want := range map[mesh.NodeID]alerts.Severity{1: c.atOther, 2: c.atOwner} {
			v := &mesh.View{Self: self, Members: []mesh.Member{{ID: 1, Name: "hq"}, {ID: 2, Name: "plzen", Maintenance: true}}}
			var got alerts.Severity
			for _, left := range silence(v, []alerts.Condition{{Name: c.name, Subject: c.subject, Severity: warning}}) {
				got = left.Severity
			}
			if got != want {
				t.Errorf("%s about %q at office %d: severity %q, want %q", c.name, c.subject, self, got, want)
			}
		}
	}
}
