package doctor

import (
	"testing"

	"posthouse/appliance/core/alerts"
)

func TestDifferingClocksFailTheClockCheck(t *testing.T) {
	var d doctor
	d.conditions = []alerts.Condition{{Name: alerts.ClockDiffers, Text: "The clocks differ.", NextStep: "Synchronize them."}}
	if got, want := d.clock(), (Finding{Check: "clock", Text: "The clocks differ.", NextStep: "Synchronize them."}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
