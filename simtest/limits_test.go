package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The hourly limit on external recipients, which contains a stolen password, also counts those reached through groups
// and aliases.
func TestGroupMailCountsItsExternalRecipients(t *testing.T) {
	runPartlyJoined(t, two, 1, func(t *testing.T, w *World) {
		hq, me := w.Office("hq").API(), "hq@"+Domain
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		group := func(name string, members ...string) {
			t.Helper()
			_, err := api.PutGroup.Call(Ctx(), hq, apitypes.GroupChange{Group: apitypes.Group{Address: name + "@" + Domain, Members: members}})
			must(err)
		}
		group("resellers", "keep1@example.net", "keep2@example.net", me)
		group("partners", "resellers@"+Domain, "keep3@example.net", "keep1@example.net")
		must(api.CreateAlias.Do(Ctx(), hq, apitypes.Alias{Address: "friends@" + Domain, Target: "partners@" + Domain}))
		must(api.ChangeFilter.Do(Ctx(), hq, apitypes.FilterChange{Settings: map[string]string{"hourly": "7"}}))

		c, err := w.smtp("hq", 587, me, testPassword)
		must(err)
		defer c.close()
		send := func(subject, to string, want int) {
			t.Helper()
			if got, err := c.send(me, []string{to}, text(me, to, subject)); err != nil || got[0] != want {
				t.Errorf("%s to %s: %v %v, want %d", subject, to, got, err, want)
			}
		}
		outside := func() (n int) {
			w.Outside.mu.Lock()
			defer w.Outside.mu.Unlock()
			return len(w.Outside.got)
		}
		send("one", "partners@"+Domain, 250) // 3
		send("two", "friends@"+Domain, 250)  // 6
		send("three", "resellers@"+Domain, 450)
		send("four", "keep4@example.net", 250)
		send("five", "keep5@example.net", 450)
		must(api.ChangeFilter.Do(Ctx(), hq, apitypes.FilterChange{Settings: map[string]string{"hourly": "2"}}))
		send("six", "partners@"+Domain, 550)
		w.Until("7 copies are outside", time.Minute, func() bool { return outside() == 7 })
	})
}
