package simtest

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/migration/oldservertest"
)

func collectedShop(to string) apitypes.CollectedMailboxChange {
	return apitypes.CollectedMailboxChange{Name: "shop", Server: new(oldservertest.Host), User: new("shop"),
		Password: oldservertest.UserPassword, To: &to, IntervalMinutes: new(1)}
}

// awaitCollection starts runs until one has the wanted result.
func (w *World) awaitCollection(admin *api.Client, isWanted func(apitypes.CollectRun) bool) {
	w.tb.Helper()
	began := time.Now()
	var last *apitypes.CollectRun
	for range 60 {
		api.CollectNow.Do(Ctx(), admin, apitypes.CollectedMailboxRef{Name: "shop"}) // fails during an election
		time.Sleep(time.Second)
		if all, _ := api.CollectedMailboxes.Call(Ctx(), admin); len(all) == 1 {
			last = all[0].LastRun
		}
		if last != nil && !last.At.Before(began) && isWanted(*last) {
			return
		}
	}
	w.tb.Fatalf("the last run of the collection is %+v", last)
}

func TestCollectedMailPassesTheRulesAndNeverBounces(t *testing.T) {
	provider := oldservertest.New()
	migrationStory(t, func(w *World) (func(net.Conn, string), []string) {
		w.oldServerRoots = provider.Roots
		return provider.Serve, []string{oldservertest.Host + ":993"}
	}, func(m migration) {
		s := ruleStory{m}
		s.addRule(apitypes.CompanyRule{Name: "Unwanted", Direction: "incoming", Action: "reject"}, "subject", "unwanted")
		provider.AddMessages("shop", "order", 2)
		provider.AddMessages("shop", "unwanted", 1)
		s.must(api.AddCollectedMailbox.Do(Ctx(), s.Office("praha").API(), collectedShop(plzenUser)))
		s.awaitCollection(s.hq, func(r apitypes.CollectRun) bool { return r.Delivered == 2 && r.Quarantined == 1 })

		s.must(api.RemoveCollectedMailbox.Do(Ctx(), s.hq, apitypes.CollectedMailboxRef{Name: "shop"}))
		s.must(api.AddCollectedMailbox.Do(Ctx(), s.hq, collectedShop(plzenUser)))
		s.awaitCollection(s.hq, func(r apitypes.CollectRun) bool { return r.Pending == 0 })
		if held := s.releaseAll(); len(held) != 1 {
			s.t.Errorf("the quarantine had %q", held)
		}
		s.forwardPlzen()
		provider.AddMessages("shop", "forwarded", 1)
		s.awaitCollection(s.hq, func(r apitypes.CollectRun) bool { return r.Delivered == 4 })

		provider.AddMessages("shop", "late", 1)
		provider.Throttle("shop", 5*time.Minute)
		alert := func() string { return s.Office("hq").condition(alerts.CollectionFailing) }
		s.Until("the alert has the provider's text", 4*time.Minute, func() bool { return strings.Contains(alert(), "throttled") })
		s.Until("the alert ends", 5*time.Minute, func() bool { return alert() == "" })
		s.expectCopies("order", map[string]int{plzenUser: 2})
		s.expectCopies("unwanted", map[string]int{plzenUser: 1})
		s.expectCopies("forwarded", map[string]int{plzenUser: 0, forwardTarget: 1})
		s.Until("no report is queued", time.Minute, s.drained)
	})
}

// With two offices, the master has the only vote, so its clone is a master too.
func TestACloneOfTheMasterCollectsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, two...)
		defer w.Close()
		provider, stop := w.serveProvider(t)
		defer stop()
		w.Found()
		hq := w.Office("hq")
		provider.AddMessages("shop", "order 0", 1)
		succeeds(t, api.AddCollectedMailbox.Do(Ctx(), hq.API(), collectedShop("hq@"+Domain)))
		w.awaitCollection(hq.API(), func(r apitypes.CollectRun) bool { return r.Delivered == 1 })

		for i, start := range []func(string) *Office{w.Clone, w.CloneWithMemory} {
			provider.AddMessages("shop", fmt.Sprint("order ", i+1), 1)
			clone := start("hq")
			time.Sleep(3 * time.Minute)
			for _, signIn := range provider.SignIns() {
				if strings.HasPrefix(signIn.From, clone.Addr.String()+":") {
					t.Errorf("clone %d signed in at %v", i, signIn.At)
				}
			}

			w.Discard(clone)
			w.Until("the original has all mail", 5*time.Minute, func() bool { return w.got("hq", "order", i+2) })
			w.Until("the original is back", 2*time.Minute, w.isHealthy)
		}
	})
}
