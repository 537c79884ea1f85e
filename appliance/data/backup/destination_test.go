package backup

import (
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

// Release 1.6 writes both settings, and reads backup.to whenever backup.place is absent.
func TestChangeRemovesTheFormerSetting(t *testing.T) {
	hq := newOffsiteOffice(t, parttest.NewOffice(t))
	ids := map[string]string{
		"praha": newOffsiteOffice(t, hq.office.AddOffice("praha", true)).office.ID.String(),
		"brno":  newOffsiteOffice(t, hq.office.AddOffice("brno", true)).office.ID.String(),
	}

	for name, c := range map[string]struct{ place, formerPlace, to string }{
		"turned on":                     {"", "", "praha"},
		"turned off":                    {"praha", "", ""},
		"written by 1.6, unchanged":     {"praha", "praha", "praha"},
		"written by 1.6, moved":         {"praha", "praha", "brno"},
		"written by 1.6, turned off":    {"praha", "praha", ""},
		"only the former name, moved":   {"", "praha", "brno"},
		"only the former name, stopped": {"", "praha", ""},
	} {
		hq.office.Apply(&domain.SetSettings{Values: map[string]string{"backup.place": ids[c.place], "backup.to": ids[c.formerPlace]}})
		wasOn := c.place != "" || c.formerPlace != ""
		if office, isOn := Receiver(hq.state); isOn != wasOn || isOn && office.String() != ids["praha"] {
			t.Errorf("%s: before the change, backups go to %s; on: %t", name, office, isOn)
		}

		hq.mustChange(apitypes.BackupChange{To: c.to})
		values := hq.state.Settings().Values
		if _, hasFormer := values["backup.to"]; hasFormer || values["backup.place"] != ids[c.to] {
			t.Errorf("%s: the settings are %v", name, values)
		}
	}
}
