package simtest

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
)

// The transfer of the master role and the leave message run into their limits. Stop checks their sum.
func TestCutOffMasterStopsInTime(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		w.Until("hq is the master", time.Minute, func() bool { return hq.sees("hq").Role == "master" })
		w.Cut("hq").FromAll()
		hq.Stop()
	})
}

func TestStopWaitsForASlowSubmission(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		c, err := w.smtp("hq", 587, "hq@"+Domain, testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.close()
		if err := c.must("MAIL FROM:<hq@"+Domain+">", "250"); err != nil {
			t.Fatal(err)
		}
		p, done := hq.take() // Stop allows no time for sessions
		defer done()
		p.cancel()
		time.Sleep(19 * time.Second)
		if err := c.must("RCPT TO:<plzen@"+Domain+">", "250"); err != nil {
			t.Errorf("the transaction was ended early: %v", err)
		}
		select {
		case <-p.gone:
		case <-time.After(time.Second + stopTime):
			t.Error("a stalled client delays the stop")
		}
	})
}

// The backup service reads its request without watching the context.
func TestStalledStreamDoesNotDelayAStop(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		identify := func(o *Office) (mesh.NodeID, *identity.Key) {
			id, err := mesh.ParseNodeID(o.sees(o.Name).ID)
			must(err)
			key, err := identity.Load(filepath.Join(o.cfg.DataDir, "node.key"))
			must(err)
			return id, key
		}
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hqID, hqKey := identify(hq)
		plzenID, plzenKey := identify(plzen)
		plzen.Stop()
		socket, open, unplug := plzen.connect(meshPort)
		defer unplug()
		defer socket.Close()
		open()
		peer, err := link.New(link.Config{}, link.Deps{Conn: socket, Identity: plzenKey, Random: rand.Reader,
			Log: slog.New(slog.DiscardHandler), Facts: func(mesh.NodeID) link.Facts { return link.Facts{BootCount: 1000, LogEnd: 1 << 40} }})
		must(err)
		peer.SetPeers(plzenID, []link.Peer{{ID: hqID, Key: hqKey.Hash(), Addrs: []netip.AddrPort{netip.AddrPortFrom(hq.Addr, meshPort)}}})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { peer.Run(ctx) })
		w.Until("the link is up", time.Minute, func() bool { return peer.Peers()[0].Connected })
		stream, err := peer.Dial(ctx, hqID, backup.Service, link.Bulk)
		must(err)
		defer stream.Close()
		_, err = stream.Write([]byte("put"))
		must(err)
		time.Sleep(time.Second)

		began := time.Now()
		hq.Stop()
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestExternalMailLeavesSoonAfterTheInternetReturns(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		w.Cut("hq").From("outside")
		w.submitOutside("hq", "keep@example.net", "waits at hq")
		time.Sleep(10 * time.Minute) // the third attempt has failed, and the fourth is due 15 minutes after it
		if n := hq.Status().OutboundMessages; n != 1 {
			t.Fatalf("%d messages are queued", n)
		}
		w.Heal("hq").From("outside")
		w.Until("the message has left", time.Minute, func() bool { return hq.Status().OutboundMessages == 0 })
	})
}
