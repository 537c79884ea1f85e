package filtering

import (
	"strings"
	"testing"

	"posthouse/appliance/core/part/parttest"
)

func TestUnverifiedOfficeCannotTrainTheFilter(t *testing.T) {
	hq := parttest.NewOffice(t)
	f := &Filter{state: hq.State}
	err := f.HandleTraining(t.Context(), hq.AddUnverifiedOffice("plzen").ID, []byte("\x00Subject: offer\r\n\r\n"))
	if err == nil || !strings.Contains(err.Error(), "may train") {
		t.Errorf("got %v", err)
	}
}
