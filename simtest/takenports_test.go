package simtest

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// readiness returns the status code of an office's /readyz.
func (o *Office) readiness() int {
	o.w.tb.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) {
		o.w.mu.Lock()
		control := o.w.tcp[o.cfg.ControlSocket]
		o.w.mu.Unlock()
		return control.Dial(&net.UnixAddr{Net: "unix"})
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	response, err := client.Get("http://node/readyz")
	if err != nil {
		o.w.tb.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

func TestTakenPortsAreNamedAndOpenedOnceFree(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		plzen.Stop()
		l := &plzen.cfg.Listen
		others := map[uint16]net.Listener{}
		for port, setting := range map[uint16]*string{25: &l.SMTP, 80: &l.HTTP, 143: &l.IMAP, 443: &l.HTTPS, 465: &l.Submissions,
			587: &l.Submission, 993: &l.IMAPS} {
			*setting = netip.AddrPortFrom(plzen.Addr, port).String()
			other, err := w.listen(*setting)
			if err != nil {
				t.Fatal(err)
			}
			others[port] = other
		}
		isNamed := func(at *Office, port uint16) bool {
			for _, c := range at.Status().Conditions {
				if strings.Contains(c.Text, "port "+strconv.Itoa(int(port))) && strings.Contains(c.NextStep, "ss -tulpn") {
					return true
				}
			}
			return false
		}
		plzen.Start()
		for port := range others {
			w.Until("the master names the port", 2*time.Minute, func() bool { return isNamed(w.Office("hq"), port) })
		}
		w.mail("hq", "plzen", "despite the ports", 1)

		for _, port := range []uint16{25, 143, 443, 465, 587, 993, 80} {
			want := http.StatusServiceUnavailable
			if port == 80 {
				want = http.StatusOK
			}
			if got, health := plzen.readiness(), plzen.Status().Health; got != want || health.Level == "ok" {
				t.Errorf("before port %d is free, /readyz returns %d, and the health is %+v", port, got, health)
			}
			others[port].Close()
			w.Until("the port is open", 16*time.Second, func() bool { return !isNamed(plzen, port) })
		}
		w.mail("plzen", "plzen", "through the new ports", 1)
		w.Until("both messages have arrived", time.Minute, func() bool {
			return w.got("plzen", "despite the ports", 1) && w.got("plzen", "through the new ports", 1)
		})
	})
}

func TestJoiningOfficeDoesNotReportFlowingMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "plzen")
		defer w.Close()
		plzen := w.Office("plzen")
		plzen.Start()
		w.Until("it has started", time.Minute, func() bool { return plzen.Up() && plzen.condition(alerts.NotSetUp) != "" })
		if err := api.Join.Do(Ctx(), plzen.API(), apitypes.JoinRequest{Target: "192.0.2.99"}); err != nil {
			t.Fatal(err)
		}
		for range 12 { // before and after the first failure
			if health := plzen.Status().Health; health.OK || !strings.Contains(health.Summary, "join") {
				t.Fatalf("the health is %+v", health)
			}
			time.Sleep(5 * time.Second)
		}
	})
}
