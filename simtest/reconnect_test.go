package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const keptOutside = "keep@" + outsideDomain

func (w *World) sendDirectlyFrom(office string) {
	w.mustSucceed(api.ChangeNode.Do(Ctx(), w.admin(), apitypes.NodeChange{Name: office, Outbound: new("direct")}))
	w.Until("all offices know the gateway", time.Minute, w.Equal)
	time.Sleep(steady)
}

// The path to the Internet, directly or through another office that was cut off, returns 10 s before that to the master.
func TestMailOfALeaverIsHeldIfItsPathReturnsBeforeTheMaster(t *testing.T) {
	for gateway, firstPath := range map[string]string{"praha": "outside", "plzen": "plzen"} {
		t.Run(gateway, func(t *testing.T) {
			runMesh(t, []string{"hq", "plzen", "praha", "brno", "ostrava"}, func(t *testing.T, w *World) {
				praha := w.Office("praha")
				isGateway := gateway == "praha"
				w.mustSucceed(api.ChangeNode.Do(Ctx(), w.admin(), apitypes.NodeChange{Name: "praha", Candidate: &isGateway}))
				w.sendDirectlyFrom(gateway)
				w.Cut("plzen").FromAll()
				w.Cut("praha").FromAll()
				w.Cut("praha").From("outside")
				time.Sleep(time.Minute)
				w.mustSucceed(api.OffboardUser.Do(Ctx(), w.Office("hq").API(), apitypes.Offboarding{Address: "praha@" + Domain}))
				time.Sleep(time.Second)
				w.submitOutside("praha", keptOutside, "customers")

				time.Sleep(time.Second)
				w.Heal("praha").From(firstPath)
				if !isGateway {
					w.Until("praha reaches the gateway", time.Minute, func() bool { return praha.sees(gateway).State == "serving" })
				}
				w.mustSucceed(api.QueueRetry.Do(Ctx(), praha.API(), apitypes.QueueSelector{All: true}))
				time.Sleep(10 * time.Second)
				w.HealAll()
				time.Sleep(2 * time.Minute)

				left := len(w.Outside.acceptances(delivery{"customers", keptOutside}))
				if held := praha.Status().QueuedOnHold; left > 0 || held != 1 {
					t.Errorf("the message has left %d times, and %d recipients are on hold", left, held)
				}
			})
		})
	}
}

func TestExternalMailWaitsOnlyOnceForTheMaster(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		send := func(subject string, limit time.Duration) {
			w.submitOutside("praha", keptOutside, subject)
			w.Until(subject+" has left", limit, func() bool { return len(w.Outside.acceptances(delivery{subject, keptOutside})) == 1 })
		}
		w.sendDirectlyFrom("praha")
		send("with a master", time.Second)

		w.Cut("praha").FromAll()
		time.Sleep(time.Minute)
		send("first without", 16*time.Second)
		time.Sleep(20 * time.Minute)
		send("second without", time.Second)
	})
}
