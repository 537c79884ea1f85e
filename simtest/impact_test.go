package simtest

import (
	"strings"
	"testing"
	"time"
)

// The headline at each side of a fault, from the offices' real views.
func TestHeadlineSaysWhatAnOutageMeans(t *testing.T) {
	const readOnly = "Users and settings cannot be changed here. The other offices may be working normally."
	for _, tc := range []struct {
		name   string
		layout whatIfLayout
		cut    string
		want   map[string]string // by office; begins with "!" for a major outage
	}{
		{"a branch", whatIfLayouts[0], "plzen", map[string]string{
			"hq":    "Internet mail still flows.",
			"praha": "Internet mail still flows.",
			"plzen": "!Internet mail waits in both directions. " + readOnly,
		}},
		{"the only candidate", whatIfLayouts[0], "hq", map[string]string{
			"plzen": "!Internet mail waits in both directions. Users and settings cannot be changed here.",
		}},
		{"the master of three", whatIfLayouts[1], "hq", map[string]string{
			"praha": "Internet mail still flows. If one more master candidate fails, no master can be elected.",
			"hq":    "!Internet mail flows here only if this office's own line works. " + readOnly,
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.layout.run(t, func(t *testing.T, w *World) {
				if impact := w.Office("hq").Status().Health.Impact; impact != nil {
					t.Errorf("before the fault: %q", impact.Text)
				}
				time.Sleep(5 * time.Minute) // a lookup from before the MX records were published expires
				for _, o := range w.Offices {
					readMap(w, o.Name) // the next lookup is then not due before the end
				}
				time.Sleep(time.Second)
				w.Cut(tc.cut).FromAll().From("outside")
				time.Sleep(2 * time.Minute)

				for office, want := range tc.want {
					s := w.Office(office).Status()
					if s.Health.Impact == nil {
						t.Fatalf("%s says only %q", office, s.Health.Summary)
					}
					got := map[bool]string{true: "!"}[s.Health.IsMajorOutage()] + s.Health.Impact.Text
					if !strings.HasPrefix(got, want) || s.Health.Level != "warning" {
						t.Errorf("%s has the level %s and says %q, want %q", office, s.Health.Level, got, want)
					}
					for _, c := range s.Conditions {
						if strings.Contains(c.Text, "There is no master") || strings.Contains(c.Text, tc.cut+" is down") {
							t.Errorf("%s states a guess as a fact: %q", office, c.Text)
						}
					}
				}
			})
		})
	}
}
