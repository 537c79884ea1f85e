package simtest

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// behindRouters runs f in a typical company: the head office is reachable from the Internet, and the branches are
// behind NAT routers that admit only replies and choose their own ports.
func behindRouters(t *testing.T, f func(t *testing.T, w *World)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, three...)
		defer w.Close()
		w.Behind("hq", "203.0.113.1:44337", true)
		w.Behind("plzen", "198.51.100.10:50001", false)
		w.Behind("praha", "198.51.100.20:50002", false)
		w.Found()
		w.mail("hq", "plzen", "before", 1)
		w.Until("mail flows", 10*time.Second, func() bool { return w.got("plzen", "before", 1) })
		f(t, w)
	})
}

// QUIC migrates the control connection immediately, so all looks well. Connections that are dialed later must use the
// new address too.
func TestMailReachesBranchAfterAddressChange(t *testing.T) {
	behindRouters(t, func(t *testing.T, w *World) {
		w.Office("plzen").Stop()
		w.Behind("plzen", "198.51.100.10:50010", false) // no office knows this address, so plzen must dial
		w.Office("plzen").Start()
		w.Until("plzen is back", 30*time.Second, w.isHealthy)
		for i, outer := range []string{"198.51.100.11:50011", "198.51.100.11:50012"} {
			w.Behind("plzen", outer, false)
			time.Sleep(3 * time.Minute) // bulk connections end after a minute without streams
			w.mail("hq", "plzen", outer, 1)
			w.mail("praha", "plzen", "by way of hq to "+outer, 1)
			took := w.Until("mail to it arrives", 30*time.Second, func() bool {
				return w.got("plzen", outer, 1) && w.got("plzen", "by way of hq to "+outer, 1)
			})
			t.Logf("change %d: mail took %v", i+1, took)
		}
	})
}

// Only the head office sees the branches' public ports. It tells each branch the other's, and both punch holes in their
// routers. Otherwise they would always relay through the head office.
func TestBranchesMeetAtPortsThatOnlyTheHeadOfficeSees(t *testing.T) {
	behindRouters(t, func(t *testing.T, w *World) {
		plzen, praha := w.Office("plzen"), w.Office("praha")
		direct := func() bool { return plzen.sees("praha").Path == "direct" && praha.sees("plzen").Path == "direct" }
		plzen.Stop()
		praha.Stop()
		w.Renumber("plzen", "198.51.100.10:50011")
		w.Renumber("praha", "198.51.100.20:50012")
		plzen.Start()
		praha.Start()
		t.Logf("after a start at new ports: %v", w.Until("the branches meet", time.Minute, direct))
		for _, moved := range [][][2]string{
			{{"plzen", "198.51.100.10:50021"}},
			{{"praha", "198.51.100.20:50022"}},
			{{"plzen", "198.51.100.11:50031"}, {"praha", "198.51.100.21:50032"}},
		} {
			time.Sleep(5 * time.Minute)
			for _, m := range moved {
				w.Renumber(m[0], m[1])
			}
			cut := w.Until("their line is cut", 20*time.Second, func() bool { return !direct() })
			t.Logf("%v: cut after %v, direct %v later", moved, cut, w.Until("the branches meet again", 40*time.Second, direct))
		}
		w.works("at the last ports")
	})
}

// The branches' routers admit no incoming connections, so each branch must find the head office by name.
func TestMailFlowsAgainWhenTheHeadOfficeHasAnotherAddress(t *testing.T) {
	behindRouters(t, func(t *testing.T, w *World) {
		for _, outer := range []string{"203.0.113.2:44337", "203.0.113.3:44337"} {
			time.Sleep(5 * time.Minute)
			w.Behind("hq", outer, true)
			w.mail("hq", "plzen", "to a branch "+outer, 1)
			w.mail("plzen", "hq", "from a branch "+outer, 1)
			w.mail("praha", "plzen", "between branches "+outer, 1)
			took := w.Until("mail flows", 30*time.Second, func() bool {
				return w.got("plzen", "to a branch "+outer, 1) && w.got("hq", "from a branch "+outer, 1) &&
					w.got("plzen", "between branches "+outer, 1)
			})
			t.Logf("%s: mail flows after %v", outer, took)
			w.works("at " + outer)
		}
	})
}

// Without DNS, an administrator enters the new address at a branch. The head office cannot dial the branch, whose
// router now uses another port.
func TestBranchRemembersJoinAddress(t *testing.T) {
	behindRouters(t, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		w.noDNS.Store(true)
		w.Behind("hq", "203.0.113.2:44337", true)
		w.Behind("plzen", "198.51.100.10:50010", false)
		time.Sleep(time.Minute)
		if s := plzen.sees("hq").State; s != unreachable {
			t.Fatalf("hq is %s: this shows nothing", s)
		}
		if err := api.Join.Do(Ctx(), plzen.API(), apitypes.JoinRequest{Target: "203.0.113.2:44337"}); err != nil {
			t.Error(err)
		}
		w.Until("hq is there", 10*time.Second, func() bool { return plzen.sees("hq").Path == "direct" })
		said := strings.Join(plzen.Status().JoinProgress, "\n")
		if !strings.Contains(said, "203.0.113.2") || strings.Contains(said, "203.0.113.1") {
			t.Errorf("it says\n%s", said)
		}
	})
}

// Each office has another one test whether it is reachable from outside. Only reachable offices are advertised.
func TestOfficesBehindRoutersAreNotAdvertised(t *testing.T) {
	behindRouters(t, func(t *testing.T, w *World) {
		records := func() (mail, mx, join []string, all string) {
			rs, err := api.DomainDNS.Call(Ctx(), w.Office("praha").API(), apitypes.DNSRequest{})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range rs {
				switch {
				case r.Name == "mail."+Domain:
					mail = append(mail, r.Value)
				case r.Type == "MX":
					mx = append(mx, r.Value)
				case r.Name == "_posthouse._udp."+Domain:
					join = append(join, r.Value)
				}
				all += r.ZoneLine() + " ; " + r.Purpose + "\n"
			}
			return mail, mx, join, all
		}
		if _, mx, join, all := records(); len(mx) != 3 || len(join) != 3 {
			t.Fatalf("an office is left out before anybody has tried it:\n%s", all)
		}
		// Only an office that can reach external mail servers can tell that another office's SMTP port is unreachable.
		w.Send(1).By("hq").To("keep@" + outsideDomain)
		took := w.Until("both branches are left out", 2*time.Hour, func() bool {
			mail, mx, join, _ := records()
			return len(mail) == 1 && len(mx) == 1 && len(join) == 1
		})
		mail, mx, join, all := records()
		if mail[0] != "203.0.113.1" || mx[0] != "10 hq."+Domain+"." || join[0] != "0 1 44337 hq."+Domain+"." {
			t.Errorf("others are led to %v %v %v", mail, mx, join)
		}
		t.Logf("after %v:\n%s", took, all)
		token, err := api.CreateToken.Call(Ctx(), w.Office("praha").API(), apitypes.TokenRequest{})
		if err != nil || token.At != "hq."+Domain {
			t.Errorf("a token that praha makes names %q: %v", token.At, err)
		}
		for _, m := range w.Office("praha").Status().Members {
			if want := map[string]string{"hq": "yes"}[m.Name]; m.Reachability == nil || (m.Reachability.Mail == "yes") != (want == "yes") {
				t.Errorf("praha says of %s: %+v", m.Name, m.Reachability)
			}
		}
		const hub = "plzen and praha can reach each other only through hq."
		everywhere := func(want string) func() bool {
			return func() bool {
				return !slices.ContainsFunc(w.Offices, func(o *Office) bool { return o.condition("mesh.hub") != want })
			}
		}
		w.Cut("plzen").From("praha") // as with routers that choose another port for each destination
		took = w.Until("all say that hq alone connects the others", 2*time.Hour, everywhere(hub))
		t.Logf("it is said %v later; next: %s", took, w.Office("hq").says("mesh.hub").NextStep)
		if text := w.Office("plzen").condition("line.indirect") + w.Office("plzen").condition("line.cut"); text != "" {
			t.Errorf("plzen says it twice: %s", text)
		}
		w.Office("plzen").Stop() // a restart must not make the alert flap
		w.Office("plzen").Start()
		for range 12 {
			time.Sleep(10 * time.Second)
			if text := w.Office("hq").condition("mesh.hub"); text != hub {
				t.Fatalf("after plzen's restart hq says %q", text)
			}
		}
		w.Heal("plzen").From("praha")
		w.Behind("plzen", "198.51.100.10:44337", true)
		took = w.Until("plzen's router passes the ports on", 2*time.Hour, func() bool {
			mail, mx, join, _ = records()
			return len(mail) == 2 && len(mx) == 2 && len(join) == 2
		})
		t.Logf("plzen is a way in after %v", took)
		w.Until("nobody says so any more", time.Minute, everywhere(""))
		yes := true // an administrator overrides the result
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "praha", MX: &yes}); err != nil {
			t.Fatal(err)
		}
		w.Until("praha has its MX record again", 10*time.Second, func() bool { _, mx, join, _ = records(); return len(mx) == 3 })
		if len(join) != 2 {
			t.Errorf("new offices are led to %v", join)
		}
	})
}
