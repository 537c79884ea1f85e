package simtest

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/mesh"
)

// An office that erases before the withdrawal arrives keeps the titles of the user's events in its files.
func TestErasureWaitsForTheWithdrawalOfPublishedTimes(t *testing.T) {
	runMesh(t, []string{"hq", "plzen"}, func(t *testing.T, w *World) {
		s := &lifecycle{t: t, w: w}
		hq := w.Office("hq")
		home, err := mesh.ParseNodeID(hq.sees("plzen").ID)
		s.must(err)
		pieces := map[string]string{}
		isStored := func(user string) bool {
			data, _ := hq.published(home, pieces[user])
			return data != ""
		}
		erase := func(user string) error {
			return api.ReclaimDisk.Do(Ctx(), hq.API(), apitypes.ReclaimRequest{User: user})
		}
		for _, user := range []string{"anna", "olga"} {
			s.must(w.addUser("hq", user, "plzen"))
			pieces[user] = calendarserver.BusyKind + "/" + hq.mailbox(user+"@"+Domain).String()
			w.Until("hq has the times of "+user, time.Minute, func() bool { return isStored(user) })
		}

		s.must(api.DeleteUser.Do(Ctx(), hq.API(), "anna@"+Domain))
		s.must(erase("anna"))
		if isStored("anna") {
			t.Error("hq has begun to erase while it stores Anna's times")
		}

		w.Cut("plzen").FromAll()
		s.must(api.DeleteUser.Do(Ctx(), hq.API(), "olga@"+Domain))
		if err := erase("olga"); err == nil || !strings.Contains(err.Error(), "plzen has not withdrawn") {
			t.Errorf("while Olga's home is cut off, the erasure returns %v", err)
		}

		w.HealAll()
		w.Until("the mesh is whole", 5*time.Minute, w.isHealthy)
		if err := erase("olga"); err != nil && strings.Contains(err.Error(), "plzen has not withdrawn") {
			time.Sleep(time.Minute) // right after a cut, gossip can take longer than a request waits; the error asks to repeat it
			s.must(erase("olga"))
		} else {
			s.must(err)
		}
		if isStored("olga") {
			t.Error("hq has begun to erase while it stores Olga's times")
		}
	})
}
