package doctor

import "testing"

func TestDifferingClocksFailTheClockCheck(t *testing.T) {
	d := Deps{ClockAlert: Finding{Text: "The clocks differ.", NextStep: "Synchronize them."}}
	if got, want := d.clock(), (Finding{Check: "clock", Text: "The clocks differ.", NextStep: "Synchronize them."}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
