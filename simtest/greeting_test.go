package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestGreetingDelayAppliesAtOnceAndOnlyToPort25(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		if api.ChangeSettings.Do(Ctx(), w.admin(), apitypes.SettingsChange{GreetingDelaySeconds: new(26)}) == nil {
			t.Error("a delay above the limit was accepted")
		}
		succeeds(t, api.ChangeSettings.Do(Ctx(), w.admin(), apitypes.SettingsChange{GreetingDelaySeconds: new(5)}))
		for port, want := range map[int]time.Duration{25: 5 * time.Second, 587: 0} {
			began := time.Now()
			c, err := w.smtp("hq", port, "", "")
			succeeds(t, err)
			c.close()
			if got := time.Since(began).Truncate(time.Second); got != want {
				t.Errorf("port %d greets after %v, want %v", port, got, want)
			}
		}
	})
}
