package simtest

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The route is changed and tested at an office that does not send the mail.
func TestQueuedMailFollowsAChangedRoute(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq, praha := w.Office("hq"), w.Office("praha")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		isDelivered := func(to string) bool { return len(w.Outside.acceptances(delivery{"routed", to})) == 1 }
		const routed, direct = "joe@partner.example", "joe@" + outsideDomain
		must(api.AddMailRoute.Do(Ctx(), praha.API(),
			apitypes.MailRouteChange{Domain: "partner.example", Host: new("mx." + outsideDomain + ":587")}))
		c, err := w.smtp("praha", 587, "praha@"+Domain, testPassword)
		must(err)
		_, err = c.send("praha@"+Domain, []string{routed, direct}, text("praha@"+Domain, routed, "routed"))
		c.close()
		must(err)
		w.Until("the other recipient has the message", time.Minute, func() bool { return isDelivered(direct) })
		time.Sleep(2 * time.Minute)
		if got := hq.condition(alerts.RouteFailing); !strings.Contains(got, "mx."+outsideDomain) ||
			hq.condition(alerts.InternetUnreachable) != "" {
			t.Errorf("alerts: %q and %q", got, hq.condition(alerts.InternetUnreachable))
		}
		must(api.ChangeMailRoute.Do(Ctx(), praha.API(),
			apitypes.MailRouteChange{Domain: "partner.example", Host: new("mx." + outsideDomain + ":25")}))
		w.Until("the queued recipient has the message", 10*time.Second, func() bool { return isDelivered(routed) })
		r, err := api.TestMailRoute.Call(Ctx(), praha.API(), apitypes.MailRouteTest{Domain: "partner.example"})
		if err != nil || r.Office != "hq" || r.Host != "mx."+outsideDomain {
			t.Error(r, err)
		}
	})
}
