package updates

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func TestFinalizeWaitsWhileAnOlderVersionMayRun(t *testing.T) {
	for want, obstruct := range map[string]func(*office, *Manager){
		"Update plzen first": func(o *office, _ *Manager) {
			o.Apply(&domain.ReportVersion{Node: o.AddOffice("plzen", false).ID, Level: domain.FinalLevel - 1})
		},
		"hq is being updated": func(o *office, _ *Manager) {
			o.write(t, "/run/posthouse-update/look", statusFile("done", night))
			o.write(t, "/run/posthouse-update/install", statusFile("starting", night))
		},
		"brno is joining": func(_ *office, u *Manager) {
			u.d.Merges = func(context.Context) ([]apitypes.Merge, error) {
				return []apitypes.Merge{{Name: "brno", Stage: "committed"}}, nil
			}
		},
	} {
		o, u := newOffice(t, nil)
		obstruct(o, u)
		if _, err := u.finalize(t.Context(), api.None{}); !strings.Contains(fmt.Sprint(err), want) || o.State.IsFinalized() {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestFinalizeNamesUnreachableOffices(t *testing.T) {
	o, u := newOffice(t, nil)
	o.AddOffice("plzen", false).IsCutOff.Store(true)
	if c, err := u.confirmFinalize(t.Context(), api.None{}); err != nil || !strings.Contains(fmt.Sprint(c.Lines), "rolled back: plzen.") {
		t.Errorf("got %+v, %v", c, err)
	}
}
