package updates

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

// Up to release 1.3, a program that was not built as a package has a commit as its version.
func TestOfficesWithoutRepositoryAreOfferedOnlyLaterVersions(t *testing.T) {
	for _, c := range []struct{ hq, plzen, wantAtHQ, wantAtPlzen string }{
		{"1.4~2660.g0123abcd", "0~2655.ga489c6a0", "", "1.4~2660.g0123abcd"},
		{"1.4~2660.g0123abcd", "a489c6a0", "", "1.4~2660.g0123abcd"},
		{"1.4~2660.g0123abcd", "2219652-dirty", "", "1.4~2660.g0123abcd"},
		{"1.4~2660.g0123abcd", "1.4", "1.4", ""},
	} {
		hq, manager := newOffice(t, nil)
		manager.d.Version = c.hq
		plzen := hq.AddOffice("plzen", true)
		other := New(plzen.Host(), Deps{Version: c.plzen, Status: manager.d.Status})
		plzen.Serve(other.Part())
		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
		list, err := manager.list(ctx)
		if err != nil || len(list.Offices) != 2 {
			t.Fatalf("%+v, %v", list, err)
		}
		want := map[string]string{"hq": c.wantAtHQ, "plzen": c.wantAtPlzen}
		for _, o := range list.Offices {
			if o.Newest != want[o.Office] {
				t.Errorf("an office with %s is offered %q, want %q", o.Version, o.Newest, want[o.Office])
			}
		}
	}
}
