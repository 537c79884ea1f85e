package rules_test

import (
	"testing"

	"posthouse/mailstore/rules"
)

func TestDisplaySettingsKeepTheirFormatAndAreRestored(t *testing.T) {
	old, now := openOffice(t), openOffice(t)
	want := rules.Display{Version: 1, Hour12: true, DaysBeforeMonday: 1, Theme: "dark"}
	if err := old.SetDisplay(t.Context(), petr, want); err != nil {
		t.Fatal(err)
	}
	row, err := old.rows.Get("rules/" + petr.String() + "/display/set")
	if err != nil || string(row) != `{"version":1,"hour12":true,"days_before_monday":1,"theme":"dark"}` {
		t.Errorf("stored: %s, %v", row, err)
	}
	if err := now.Restore(t.Context(), petr, old.rows, petr); err != nil {
		t.Fatal(err)
	}
	if got, err := now.Display(petr); err != nil || got != want {
		t.Errorf("restored: %+v, %v", got, err)
	}
}
