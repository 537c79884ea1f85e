package dnsrecords

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/transport/mtasts"
)

func TestSuggestedDMARCIsNeverWeaker(t *testing.T) {
	f := facts()
	f.Domain = "plzen.company.com"
	for _, c := range []struct {
		parent, own []string
		want        string
	}{
		{nil, nil, "p=none; rua="},
		{[]string{"v=DMARC1; p=reject; adkim=s"}, nil, "p=reject; adkim=s; rua="},
		{[]string{"v=DMARC1; p=none; sp=quarantine; rua=mailto:a@b.test"}, nil, "p=quarantine; rua=mailto:a@b.test,"},
		{nil, []string{"v=DMARC1; p=none", "v=DMARC1; p=reject"}, "p=reject; rua="},
	} {
		n := right()
		n.txt["_dmarc.company.com"] = c.parent
		n.txt["_dmarc.plzen.company.com"] = c.own
		records := checkedRecords(t, n, f)
		got := records[slices.IndexFunc(records, func(r apitypes.DNSRecord) bool { return strings.HasPrefix(r.Name, "_dmarc.") })]
		if !strings.Contains(got.Value, c.want) || got.Phase != apitypes.DNSNow || got.State == apitypes.RecordOK {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestSampledOrTestingDMARCIsNotEnforced(t *testing.T) {
	for tags, want := range map[string]string{"p=reject; t=y": "reject", "p=reject; pct=10": "reject", "p=none; pct=0; t=y": "quarantine"} {
		next := DMARCRecord("v=DMARC1; "+tags, "company.com", "quarantine")
		if IsDMARCEnforced("v=DMARC1; "+tags) || !IsDMARCEnforced(next) || statedPolicy(next) != want {
			t.Errorf("%s: the next record is %s", tags, next)
		}
	}
}

func TestAnotherProvidersMTASTSPolicy(t *testing.T) {
	for _, c := range []struct {
		policy *mtasts.Policy
		advice string
	}{
		{&mtasts.Policy{Mode: mtasts.Enforce, MX: []string{"*.provider.test"}, MaxAge: 7 * 24 * time.Hour}, "wait 168 h"},
		{&mtasts.Policy{Mode: mtasts.Enforce, MX: []string{"hq.company.com"}}, "forbids delivery to plzen.company.com."},
		{&mtasts.Policy{Mode: mtasts.Enforce, MX: []string{"*.company.com"}}, ""},
		{&mtasts.Policy{Mode: mtasts.Testing, MX: []string{"*.provider.test"}}, ""},
		{nil, "cannot be fetched"},
	} {
		n, f := right(), facts()
		n.txt["_mta-sts.company.com"] = []string{"v=STSv1; id=old"}
		n.mx = []string{"mx.provider.test."}
		f.FetchPolicy = func(context.Context, string) (*mtasts.Policy, error) {
			if c.policy == nil {
				return nil, net.ErrClosed
			}
			return c.policy, nil
		}
		records := append([]Record{PublishedPolicy(f)}, Records(f)...)
		Check(t.Context(), n, records)
		item := records[0]
		isMXWarned := slices.ContainsFunc(records, func(r Record) bool { return r.Type == "MX" && strings.Contains(r.Advice, "MTA-STS") })
		if item.IsMoot() != (c.advice == "") || isMXWarned == item.IsMoot() || !strings.Contains(item.Advice, c.advice) {
			t.Errorf("%+v: %+v", c.policy, item.DNSRecord)
		}
	}
}

func TestLiveCompanyGetsNoAdviceForAFirstInstallation(t *testing.T) {
	for mx, isLive := range map[string]bool{"hq.company.com.": true, "mail.company.com.": true, "mx.provider.test.": false} {
		n := right()
		n.mx = []string{mx}
		zone := apitypes.ZoneFile(apitypes.GroupDNSRecords(checkedRecords(t, n, facts())))
		if strings.Contains(zone, "without affecting your current mail flow") == isLive {
			t.Errorf("with the MX %s:\n%s", mx, zone)
		}
	}
}
