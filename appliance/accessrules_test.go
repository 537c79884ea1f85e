package appliance

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

// nodeWithIMAPS starts a node and returns the address of its IMAP listener.
func nodeWithIMAPS(b *testing.B) (*Node, string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	l.Close()
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	cfg.DataDir, cfg.ControlSocket = b.TempDir(), filepath.Join(b.TempDir(), "s")
	cfg.Listen = config.Listen{SMTP: config.Off, Submission: config.Off, Submissions: config.Off, IMAP: config.Off, IMAPS: l.Addr().String(),
		HTTPS: config.Off, Mesh: "127.0.0.1:0"}
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	for changed := n.life.Changes.Wait(); n.life.CheckReady() != nil; changed = n.life.Changes.Wait() {
		select {
		case <-changed:
		case err := <-ended:
			b.Fatal(err)
		}
	}
	b.Cleanup(func() {
		cancel()
		<-ended
	})
	return n, cfg.Listen.IMAPS
}

// BenchmarkLoginWithAccessRules compares IMAP logins with 100 access rules and with none. Each iteration times 20 logins
// under each setting, on one node. A login is a TCP connection, a TLS handshake, LOGIN and LOGOUT, with a password that
// the node has cached. Every condition of every rule has to be evaluated, because only the last exception matches.
func BenchmarkLoginWithAccessRules(b *testing.B) {
	const password, batch = "correct horse", 20
	n, address := nodeWithIMAPS(b)
	ctx := apitypes.WithActor(b.Context(), apitypes.Actor{Name: apitypes.LocalActor, Role: apitypes.CompanyAdmin})
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	_, err := n.cluster.Members.Init(ctx, apitypes.InitRequest{Domain: "company.test", AdminName: "admin", AdminPassword: password})
	check(err)
	check(api.CreateUser.Do(ctx, n.API(), apitypes.UserChange{Address: "petr@company.test", Password: new(password)}))
	for i := range 100 {
		user, group := fmt.Sprintf("user%d@company.test", i), fmt.Sprintf("team%d@company.test", i)
		check(api.CreateUser.Do(ctx, n.API(), apitypes.UserChange{Address: user}))
		check(api.PutGroup.Do(ctx, n.API(), apitypes.GroupChange{Group: apitypes.Group{Address: group, Members: []string{user}}}))
		networks := []string{fmt.Sprintf("10.%d.0.0/16", i), fmt.Sprintf("2001:db8:%d::/48", i), fmt.Sprintf("192.0.2.%d-192.0.2.200", i)}
		check(api.AddAccessRule.Do(ctx, n.API(), apitypes.NewAccessRule{Action: apitypes.AccessDeny,
			When: apitypes.AccessConditions{Protocols: []string{"imap"}, Networks: append(networks, "127.0.0.0/8"), Groups: []string{group},
				Users: []string{fmt.Sprintf("*-%d@company.test", i), "p*r"}, Times: []string{"mon-sun"}},
			Except: apitypes.AccessConditions{Networks: networks, Groups: []string{group}, Users: []string{"temp-*", "pe?r@*.test"}}}))
	}
	settings := [2]map[string]string{{}, {}} // without and with the rules
	for key, value := range n.state.Settings().Values {
		if strings.HasPrefix(key, "access.rules.") {
			settings[0][key], settings[1][key] = "", value
		}
	}

	login := func() {
		conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
		check(err)
		defer conn.Close()
		r := bufio.NewReader(conn)
		for _, step := range [][2]string{{"", "* OK"}, {"a LOGIN petr \"" + password + "\"\r\n", "a OK"}, {"b LOGOUT\r\n", "* BYE"}} {
			_, err := conn.Write([]byte(step[0]))
			check(err)
			if line, err := r.ReadString('\n'); !strings.HasPrefix(line, step[1]) {
				b.Fatalf("got %q, %v; want %q", line, err, step[1])
			}
		}
	}
	petr, _ := n.state.Login("petr")
	attempt := signin.Attempt{Account: credentials.Account{ID: petr.ID}, Protocol: signin.IMAP, From: netip.MustParseAddr("127.0.0.1"),
		Proof: signin.Proof{Method: signin.Password}}
	var logins, gate [2][]time.Duration
	for b.Loop() {
		for i, values := range settings {
			_, err := n.cluster.Propose(ctx, &domain.SetSettings{Values: values})
			if check(err); n.security.rules.HasEnabledRules() != (i == 1) {
				b.Fatal("the rules were not switched")
			}
			for range batch {
				start := time.Now()
				login()
				logins[i] = append(logins[i], time.Since(start))
			}
			for range batch {
				start := time.Now()
				err := n.security.gate.Permit(attempt)
				gate[i] = append(gate[i], time.Since(start))
				check(err)
			}
		}
	}
	median := func(times []time.Duration) float64 {
		slices.Sort(times)
		return times[len(times)/2].Seconds()
	}
	for i, name := range []string{"none", "100"} {
		b.ReportMetric(1/median(logins[i]), "logins/s-"+name)
		b.ReportMetric(median(gate[i])*1e6, "µs/gate-"+name)
	}
	ratio := median(logins[0]) / median(logins[1])
	if b.ReportMetric(ratio, "ratio"); ratio < 0.9 {
		b.Errorf("logins per second with 100 rules are %.2f of those with none", ratio)
	}
}
