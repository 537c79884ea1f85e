package olderoffices

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

func TestAnOfficeBelowASettingInUseIsNamed(t *testing.T) {
	declare := func(name string, level uint32) setting.Key[string] {
		return setting.Key[string]{Name: name, Codec: setting.Text, Level: level, Label: setting.Label{Name: name}}
	}
	hq := parttest.NewOffice(t)
	hq.Declare(setting.Declare(declare("rules", 6), declare("routes", 5), declare("unused", 6)))
	hq.Apply(&domain.SetSettings{Values: map[string]string{"rules": "on", "routes": "on"}})
	plzen := hq.AddOffice("plzen", false)

	const start = "plzen runs an older version of Posthouse, which ignores these settings: "
	for level, want := range map[uint32]string{6: "", 5: start + "rules.", 2: start + "routes, rules."} {
		hq.Apply(&domain.ReportVersion{Node: plzen.ID, Version: "old", Level: level})
		got := ""
		Part(hq.Host()).Conditions(time.Now(), func(c alerts.Condition) { got += c.Text })
		if got != want {
			t.Errorf("level %d: got %q, want %q", level, got, want)
		}
	}
}
