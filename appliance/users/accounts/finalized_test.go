package accounts

import (
	"fmt"
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

func TestFinalizedAccountKeepsItsNotificationDevices(t *testing.T) {
	hq := parttest.NewOffice(t)
	u := &domain.User{Attributes: map[string]string{}}
	for i := range domain.MaxAttributes {
		u.Attributes[fmt.Sprint(PushDevices.Name, i)] = "x"
	}
	for _, want := range []int{1, 0} {
		if removed, fits := MakeRoom(hq.State, u, map[string]string{FailoverAttribute.Name: "x"}); removed != want || !fits {
			t.Errorf("removed %d devices, want %d; fits: %v", removed, want, fits)
		}
		hq.Apply(&domain.Finalize{})
	}
}
