package join

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/resolver"
)

// srvZone has SRV records by their absolute names. The server of silent.test does not respond.
type srvZone struct {
	resolver.Resolver
	records map[string][]*net.SRV
}

func (z srvZone) LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error) {
	if name == "silent.test." {
		<-ctx.Done()
	}
	return "", z.records["_"+service+"._"+proto+"."+name], ctx.Err()
}

func suggestAmong(domains []string, records ...*net.SRV) apitypes.JoinSuggestion {
	env := environment.Environment{Resolver: srvZone{records: map[string][]*net.SRV{"_posthouse._udp.company.test.": records}},
		LocalDomains: func() []string { return domains }}
	return Suggest(context.Background(), env.WithDefaults(), "plzen.company.test")
}

func TestSuggestNamesTheFirstUsableOffice(t *testing.T) {
	for target, want := range map[net.SRV]string{
		{Target: "HQ.company.test.", Port: 44337}:    "hq.company.test",
		{Target: "hq.company.test.", Port: 4000}:     "hq.company.test:4000",
		{Target: "plzen.company.test.", Port: 44337}: "second.company.test",
		{Target: ".", Port: 44337}:                   "second.company.test",
		{Target: "localhost.", Port: 44337}:          "second.company.test",
		{Target: "ph1-abc.test.", Port: 44337}:       "ph1-abc.test",
		{Target: "ph1-abc.", Port: 44337}:            "second.company.test",
		{Target: "--at.test.", Port: 44337}:          "second.company.test",
		{Target: "hq.company.test.", Port: 0}:        "second.company.test",
	} {
		got := suggestAmong([]string{"lan.test", "company.test"}, &target, &net.SRV{Target: "second.company.test.", Port: 44337})
		if got != (apitypes.JoinSuggestion{Target: want, Domain: "company.test"}) {
			t.Errorf("%+v: got %+v, want %s", target, got, want)
		}
	}
}

func TestSuggestGivesUpOnASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		got := suggestAmong([]string{"silent.test"})
		if got.Target != "" || time.Since(began) != suggestionLimit {
			t.Errorf("got %+v after %v", got, time.Since(began))
		}
	})
}

func FuzzSuggestionIsPlainText(f *testing.F) {
	for _, target := range []string{"hq.company.test.", "a b.test.", "$(reboot).test.", "a\nGO.test.", "\x1b[2J.", strings.Repeat("a.", 200)} {
		f.Add(target, uint16(44337))
	}
	f.Fuzz(func(t *testing.T, target string, port uint16) {
		got := suggestAmong([]string{"company.test"}, &net.SRV{Target: target, Port: port}).Target
		if strings.Trim(got, "abcdefghijklmnopqrstuvwxyz0123456789.:-") != "" || len(got) > 259 {
			t.Errorf("got %q", got)
		}
	})
}
