package simtest

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Users are added, moved and removed at both candidate and branch-only offices.
func TestAutomaticGroupContainsAllUsers(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq").API(), w.Office("plzen").API()
		everybody, home := apitypes.AllUsers, "plzen"
		for name, with := range map[string]*string{"everybody@" + Domain: &everybody, "plzens@" + Domain: &home} {
			if _, err := api.PutGroup.Call(Ctx(), hq, apitypes.GroupChange{New: true, NewDynamicScope: with,
				Group: apitypes.Group{Address: name}}); err != nil {
				t.Fatal(err)
			}
		}
		members := func(group string) []string {
			gs, err := api.Groups.Call(Ctx(), plzen)
			if err != nil {
				t.Fatal(err)
			}
			i := slices.IndexFunc(gs, func(g apitypes.Group) bool { return g.Address == group+"@"+Domain })
			if i < 0 {
				return nil
			}
			return gs[i].Members
		}
		in := func(person string, groups ...string) bool {
			for _, g := range []string{"everybody", "plzens"} {
				if slices.Contains(members(g), person+"@"+Domain) != slices.Contains(groups, g) {
					return false
				}
			}
			return true
		}
		w.Until("all are in", 2*time.Second, func() bool { return in("praha", "everybody") && in("plzen", "everybody", "plzens") })
		if _, err := api.CreateUser.Call(Ctx(), hq, apitypes.UserChange{Address: "new@" + Domain, Home: &home}); err != nil {
			t.Fatal(err)
		}
		w.Until("somebody new is in both", 2*time.Second, func() bool { return in("new", "everybody", "plzens") })
		if _, err := api.MoveMailbox.Call(Ctx(), hq, apitypes.MoveRequest{User: "new@" + Domain, To: "hq"}); err != nil {
			t.Fatal(err)
		}
		w.Until("who moves is at the new office", time.Minute, func() bool { return in("new", "everybody") })

		if _, err := api.OffboardUser.Call(Ctx(), hq, apitypes.Offboarding{Address: "new@" + Domain}); err != nil {
			t.Fatal(err)
		}
		w.Until("who leaves is out", 2*time.Second, func() bool { return in("new") })
	})
}
