package updates

import (
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/mesh/domain"
)

func TestMasterFinalizesOnceEveryMemberCanReadIt(t *testing.T) {
	o, u := newOffice(t, nil)
	plzen := o.AddOffice("plzen", false)
	for _, level := range []uint32{5, domain.MinLevel} {
		o.Apply(&domain.ReportVersion{Node: plzen.ID, Level: level})
		_, err := u.finalizeWhenDue(t.Context())
		if err != nil || o.State.IsFinalized() != (level == domain.MinLevel) {
			t.Errorf("beside level %d: finalized is %t, %v", level, o.State.IsFinalized(), err)
		}
	}
}

func TestFinalizeReportsTheLimitsEveryTime(t *testing.T) {
	_, u := newOffice(t, nil)
	for range 2 {
		if f, err := u.finalize(t.Context(), api.None{}); err != nil || f.MaxValues != 4096 || f.MaxAttributes != 256 {
			t.Errorf("got %+v, %v", f, err)
		}
	}
}
