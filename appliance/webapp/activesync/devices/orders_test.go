package devices

import (
	"math"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
)

func TestABranchOfficeMayOnlyRefuseItsOwnUsersPhones(t *testing.T) {
	hq := parttest.NewOffice(t)
	branch := hq.AddOffice("branch", false)
	own := branch.AddUser("eva").ID
	other := hq.AddUser("jan").ID
	g := New(hq.Host(), Deps{})
	for o, want := range map[Order]bool{
		{User: own, Device: "A", Action: apitypes.WipePhone}:                         true,
		{User: own, Device: "A", Action: apitypes.AllowPhone}:                        false,
		{User: own, Device: "A", Action: apitypes.WipePhone, Serial: math.MaxUint64}: false,
		{User: other, Device: "A", Action: apitypes.BlockPhone}:                      false,
	} {
		if g.mayOrder(branch.ID, o) != want || !g.mayOrder(hq.ID, o) {
			t.Errorf("%+v: want %t from the branch, and true from a candidate", o, want)
		}
	}
}
