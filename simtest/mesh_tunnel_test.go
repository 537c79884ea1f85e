package simtest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// withHTTPSAtHQ runs f in a company that is not founded yet. Only hq has an HTTPS port, and it is not the default one.
func withHTTPSAtHQ(t *testing.T, f func(t *testing.T, w *World)) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, three...)
		defer w.Close()
		hq := w.Office("hq")
		hq.cfg.Listen.HTTPS = netip.AddrPortFrom(hq.Addr, 8443).String()
		f(t, w)
	})
}

// untilTunnel waits until hq and plzen are connected, over HTTPS for the given reason or else over UDP.
func (w *World) untilTunnel(reason string, limit time.Duration) {
	w.tb.Helper()
	took := w.Until("the reason for a tunnel is "+reason, limit, func() bool {
		a, b := w.Office("hq").sees("plzen"), w.Office("plzen").sees("hq")
		return a.Path == "direct" && b.Path == "direct" && a.TunnelReason == reason && b.TunnelReason == reason
	})
	w.tb.Logf("%q after %v", reason, took)
}

func TestOfficeWithoutUDPUsesHTTPS(t *testing.T) {
	withHTTPSAtHQ(t, func(t *testing.T, w *World) {
		w.Found()
		plzen := w.Office("plzen")
		token, err := api.CreateToken.Call(Ctx(), w.Office("hq").API(), apitypes.TokenRequest{})
		if err != nil || !strings.HasSuffix(token.At, ":8443") {
			t.Errorf("a token names %q: %v", token.At, err)
		}
		plzen.Stop()
		w.Narrow(1, "plzen").From("hq", "praha")
		plzen.Start()
		w.untilTunnel("udp-blocked", 10*time.Second)
		for _, way := range [][2]string{{"hq", "plzen"}, {"plzen", "hq"}, {"praha", "plzen"}, {"plzen", "praha"}} {
			subject := fmt.Sprint(way)
			w.mail(way[0], way[1], subject, 3)
			w.Until("mail arrives", 30*time.Second, func() bool { return w.got(way[1], subject, 3) })
		}
		if text := plzen.condition("line.tunnel"); text != "Traffic to hq uses HTTPS because there is no response over UDP." {
			t.Errorf("plzen reports %q", text)
		}

		w.Cut("plzen").From("hq", "praha")
		time.Sleep(time.Minute)
		if path := plzen.sees("hq").Path; path != "none" {
			t.Errorf("the path over a cut line is %q", path)
		}
		w.HealAll()
		w.untilTunnel("", time.Minute)
		if text := plzen.condition("line.tunnel"); text != "" {
			t.Errorf("plzen still reports %q", text)
		}
	})
}

// Only the sender notices the fault, and only the receiver can dial.
func TestMailMovesToHTTPSWhenFullSizePacketsAreLost(t *testing.T) {
	withHTTPSAtHQ(t, func(t *testing.T, w *World) {
		w.Found()
		w.mail("hq", "plzen", "before", 1)
		time.Sleep(20 * time.Second)
		w.Narrow(1172, "plzen").From("hq", "praha") // an MTU of 1,200
		w.mail("hq", "plzen", "during", 100)
		w.untilTunnel("udp-mtu", 30*time.Second)
		t.Logf("mail arrives %v later", w.Until("mail arrives", 10*time.Second, func() bool { return w.got("plzen", "during", 100) }))
		if text := w.Office("hq").condition("line.tunnel"); text != "Traffic to plzen uses HTTPS because full-size UDP packets are lost." {
			t.Errorf("hq reports %q", text)
		}
		w.HealAll()
		for i := range 35 {
			subject := fmt.Sprint("return", i)
			w.mail("hq", "plzen", subject, 1)
			w.Until("mail arrives during the return", time.Second, func() bool { return w.got("plzen", subject, 1) })
			time.Sleep(time.Second)
		}
		w.untilTunnel("", time.Second)
	})
}
