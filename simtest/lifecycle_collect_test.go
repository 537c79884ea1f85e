package simtest

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/migration/oldservertest"
)

// startProvider serves a mailbox with one message, which stays there.
func (w *World) startProvider(t *testing.T) (stop func()) {
	provider, stop := w.serveProvider(t)
	provider.AddMessages("shop", collectedSubject, 1)
	return stop
}

// serveProvider starts an IMAP server without mailboxes.
func (w *World) serveProvider(t *testing.T) (provider *oldservertest.Server, stop func()) {
	provider = oldservertest.New()
	provider.FirstDate = time.Now()
	w.oldServerRoots = provider.Roots
	providerAddr := netip.MustParseAddr("198.18.0.1")
	w.otherHosts = map[string]netip.Addr{oldservertest.Host: providerAddr}
	address := netip.AddrPortFrom(providerAddr, 993).String()
	listener, err := w.listen(address)
	succeeds(t, err)
	var servers sync.WaitGroup
	servers.Go(func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			servers.Go(func() { provider.Serve(c, address) })
		}
	})
	return provider, func() {
		listener.Close()
		servers.Wait()
	}
}

const collectedSubject = testSubject + "0-collected"

func (l *lifecycle) configureCollection() {
	change := collectedShop(l.address(l.eva))
	change.IntervalMinutes = new(1440)
	l.must(api.AddCollectedMailbox.Do(Ctx(), l.admin(), change))
	l.eva.store("INBOX", collectedSubject)
	l.checkCollection()
}

// checkCollection starts a run, after which checkMail would notice a second copy or one in a newcomer's mailbox.
func (l *lifecycle) checkCollection() {
	l.w.awaitCollection(l.admin(), func(r apitypes.CollectRun) bool {
		if l.eva.canSignIn() {
			return r.Delivered == 1
		}
		return strings.Contains(r.Error, "offboarded or deleted")
	})
}

func (l *lifecycle) checkCollectionAfterTheft(office string) {
	report, err := api.TheftReport.Call(Ctx(), l.admin(), office)
	l.must(err)
	if !slices.ContainsFunc(report.Secrets, func(s apitypes.ExposedSecret) bool { return s.Name == "shop" && s.IsPending }) {
		l.t.Errorf("the theft report lacks the collected mailbox: %+v", report.Secrets)
	}
	l.checkCollection()
}
