package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// internalMailFlows is the summary of a healthy company that has exchanged no Internet mail.
const internalMailFlows = "Mail between colleagues is flowing. Internet mail is not set up yet."

// sendingWorks is its summary after the first message has left.
const sendingWorks = "Mail between colleagues and to the Internet is flowing. None has arrived from the Internet yet."

func (w *World) awaitInternetState(want apitypes.InternetState) {
	w.tb.Helper()
	for _, name := range w.Names() {
		w.Until(name+" reports Internet mail as "+string(want), time.Minute, func() bool {
			health := w.Office(name).Status().Health
			claimsAll := health.Summary == "Mail is flowing normally."
			return health.Level == "ok" && health.Internet == want && claimsAll == (want == apitypes.InternetWorks)
		})
	}
}

func TestHeadlineClaimsOnlyTheInternetMailThatHasWorked(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		currentTest := func() *apitypes.InternetTest {
			internet, err := api.Internet.Call(Ctx(), hq.API(), apitypes.InternetRequest{Office: "plzen"})
			succeeds(t, err)
			return internet.Test
		}
		sendTest := func(to string, want apitypes.DeliveryState) {
			succeeds(t, api.TestInternet.Do(Ctx(), hq.API(), apitypes.InternetTestRequest{Office: "plzen", To: to}))
			w.Until("the test to "+to+" has a result", 2*time.Minute, func() bool { return currentTest().State == want })
		}

		sendTest("refuse@example.net", apitypes.DeliveryFailed)
		w.awaitInternetState(apitypes.InternetUnproven)
		oldAddress := currentTest().ReplyTo

		succeeds(t, api.ChangeInternet.Do(Ctx(), hq.API(), apitypes.InternetChange{IsUnwanted: new(true)}))
		if got := hq.Status().Health; got != (apitypes.Health{OK: true, Level: "ok", Summary: "Mail between colleagues is flowing."}) {
			t.Errorf("without Internet mail: %+v", got)
		}
		succeeds(t, api.ChangeInternet.Do(Ctx(), hq.API(), apitypes.InternetChange{IsUnwanted: new(false)}))

		sendTest("keep@example.net", apitypes.DeliveryDelivered)
		w.awaitInternetState(apitypes.InternetSendOnly)

		replyTo := currentTest().ReplyTo
		_, host, _ := strings.Cut(replyTo, "@")
		if w.Submit("hq", "keep@example.net", "hq@"+host, "not for the postmaster") == nil {
			t.Errorf("%s accepts mail for a user", host)
		}
		succeeds(t, w.Submit("hq", "keep@example.net", oldAddress, "late reply"))
		w.awaitInternetState(apitypes.InternetTested)
		if !currentTest().RepliedAt.IsZero() {
			t.Error("the reply to an earlier test counts for this one")
		}
		succeeds(t, w.Submit("hq", "keep@example.net", replyTo, "reply"))
		w.Until("plzen learns of the reply", time.Minute, func() bool { return !currentTest().RepliedAt.IsZero() })

		succeeds(t, w.Submit("hq", "customer@example.net", "plzen@"+Domain, "order"))
		w.awaitInternetState(apitypes.InternetWorks)
		w.Stop(two...)
		w.Start(two...)
		w.awaitInternetState(apitypes.InternetWorks)
	})
}

func TestEnteredPublicAddressFillsTheRecords(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		enter := func(text string) error {
			return api.ChangeInternet.Do(Ctx(), hq.API(), apitypes.InternetChange{PublicAddress: &text})
		}
		for _, text := range []string{"192.168.1.10", "100.64.0.7", "127.0.0.1", "203.0.113.7/24", "hq.company.test", "2001:db8::1%x"} {
			if enter(text) == nil {
				t.Errorf("%s was accepted", text)
			}
		}

		succeeds(t, enter(" 203.0.113.7 "))
		records, err := api.DomainDNS.Call(Ctx(), hq.API(), apitypes.DNSRequest{})
		succeeds(t, err)
		if !slices.ContainsFunc(records, func(r apitypes.DNSRecord) bool { return r.Type == "A" && r.Value == "203.0.113.7" }) {
			t.Errorf("no record has the address: %+v", records)
		}
	})
}

func TestInternetMailIsProvenThroughARelayServer(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "relay"}, 1, func(t *testing.T, w *World) {
		hq := replicaAdmin{t, w, w.Office("hq").API()}
		hq.addRelay()
		currentTest := func() *apitypes.InternetTest {
			internet, err := api.Internet.Call(Ctx(), hq.at, apitypes.InternetRequest{})
			succeeds(t, err)
			return internet.Test
		}

		succeeds(t, api.TestInternet.Do(Ctx(), hq.at, apitypes.InternetTestRequest{To: "keep@example.net"}))
		w.Until("the test is delivered", 2*time.Minute, func() bool { return currentTest().State == apitypes.DeliveryDelivered })

		replyTo := currentTest().ReplyTo
		if !strings.Contains(replyTo, "@relay.") {
			t.Errorf("the reply goes to %s, although only the relay server has an open port", replyTo)
		}
		succeeds(t, w.Submit("relay", "keep@example.net", replyTo, "reply"))
		w.Until("hq learns of the reply", time.Minute, func() bool { return !currentTest().RepliedAt.IsZero() })
	})
}
