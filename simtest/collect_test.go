package simtest

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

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
		provider.FirstDate = time.Now()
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

func TestOldCollectedMailCausesNoOutgoingMail(t *testing.T) {
	provider := oldservertest.New()
	migrationStory(t, func(w *World) (func(net.Conn, string), []string) {
		w.oldServerRoots = provider.Roots
		provider.FirstDate = time.Now().Add(-10 * time.Minute).Truncate(time.Second)
		return provider.Serve, []string{oldservertest.Host + ":993"}
	}, func(m migration) {
		s := ruleStory{m}
		s.must(api.ChangeMailRules.Do(Ctx(), s.hq,
			apitypes.MailRulesChange{Address: plzenUser, ForwardTo: new(forwardTarget), KeepCopy: new(false), AutoReply: new("I am away.")}))
		s.addRule(apitypes.CompanyRule{Name: "Copy", Direction: "incoming", Action: "copy", CopyTo: "copy@" + outsideDomain}, "subject", "order")
		provider.AddMessages("shop", "old order", 1)
		s.must(api.AddCollectedMailbox.Do(Ctx(), s.hq, collectedShop(plzenUser)))
		s.awaitCollection(s.hq, func(r apitypes.CollectRun) bool { return r.Delivered == 1 })
		provider.AddMessages("shop", "new order", 1)
		s.awaitCollection(s.hq, func(r apitypes.CollectRun) bool { return r.Delivered == 2 })

		s.expectCopies("old order", map[string]int{plzenUser: 1, forwardTarget: 0, "copy@" + outsideDomain: 0})
		s.expectCopies("new order", map[string]int{plzenUser: 0, forwardTarget: 1, "copy@" + outsideDomain: 1})
		c, err := s.Login("plzen", testPassword)
		s.must(err)
		defer c.Close()
		inbox, err := c.Select("INBOX", nil).Wait()
		s.must(err)
		got, err := c.Fetch(imap.SeqSetNum(inbox.NumMessages), &imap.FetchOptions{InternalDate: true}).Collect()
		s.must(err)
		if !got[0].InternalDate.Equal(provider.FirstDate) {
			s.t.Errorf("the old message has the date %v, want %v", got[0].InternalDate, provider.FirstDate)
		}
	})
}
