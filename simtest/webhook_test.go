package simtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// webhookServer records each call as "state name about office".
type webhookServer struct {
	mu    sync.Mutex
	calls []string
}

func (s *webhookServer) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var c struct{ State, Name, About, Office string }
	json.NewDecoder(r.Body).Decode(&c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, strings.Join(strings.Fields(fmt.Sprint(c.State, " ", c.Name, " ", c.About, " ", c.Office)), " "))
}

func (s *webhookServer) take() (calls []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls, s.calls = s.calls, nil
	slices.Sort(calls)
	return calls
}

func TestWebhookIsCalledOncePerAlert(t *testing.T) {
	runMesh(t, []string{"hq", "plzen", "praha", "brno"}, func(t *testing.T, w *World) {
		const secret = "s3cr3t"
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		receiver := new(webhookServer)
		listener, err := w.listen(netip.AddrPortFrom(outsideAddr, 80).String())
		must(err)
		server := &http.Server{Handler: receiver}
		go server.Serve(listener)
		defer server.Close()
		expect := func(when string, wait time.Duration, want ...string) {
			t.Helper()
			time.Sleep(wait)
			slices.Sort(want)
			if got := receiver.take(); !slices.Equal(got, want) {
				t.Errorf("%s: calls %q, want %q", when, got, want)
			}
		}
		hq, brno := w.Office("hq"), w.Office("brno")
		must(api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: "brno", Candidate: new(false)}))
		must(api.SetWebhook.Do(Ctx(), hq.API(), apitypes.WebhookChange{URL: "http://mx." + outsideDomain + "/" + secret}))
		w.Until("all offices have the secret", time.Minute, w.Equal)
		if api.TestWebhook.Do(Ctx(), brno.API(), api.None{}) == nil {
			t.Error("a branch-only office called the webhook")
		}
		must(api.TestWebhook.Do(Ctx(), w.Office("praha").API(), api.None{}))
		expect("the test", 0, "firing test")
		for office, want := range map[string]string{"plzen": "mx." + outsideDomain, "brno": ""} {
			if report, err := api.TheftReport.Call(Ctx(), hq.API(), office); err != nil || report.Webhook != want {
				t.Errorf("the theft report for %s names the webhook %q, %v", office, report.Webhook, err)
			}
		}
		if log, err := api.Overview.Call(Ctx(), hq.API()); err != nil || strings.Contains(fmt.Sprint(log), secret) {
			t.Errorf("the list of changes: %+v, %v", log, err)
		}

		brno.Clock(time.Hour)
		time.Sleep(time.Minute)
		expect("a branch's own alert", 7*time.Minute, "firing "+alerts.ClockDiffers+" brno")
		w.Stop("plzen")
		w.Start("plzen")
		expect("a candidate has restarted", 7*time.Minute)
		brno.Clock(0)
		expect("the branch's alert has ended", 5*time.Minute, "resolved "+alerts.ClockDiffers+" brno")

		w.Kill("hq")
		expect("the master is lost", 7*time.Minute, "firing "+alerts.OfficeUnreachable+" hq")
		w.Kill("plzen")
		expect("the quorum is lost", 7*time.Minute, "firing "+alerts.OfficeUnreachable+" plzen", "firing "+alerts.NoMaster)
		w.Start("hq")
		w.Start("plzen")
		expect("both are back", 5*time.Minute, "resolved "+alerts.OfficeUnreachable+" hq", "resolved "+alerts.OfficeUnreachable+" plzen",
			"resolved "+alerts.NoMaster)
	})
}
