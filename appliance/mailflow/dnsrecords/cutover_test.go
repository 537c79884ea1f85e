package dnsrecords

import (
	"net/netip"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func checkedRecords(t *testing.T, n *names, f Config) (out []apitypes.DNSRecord) {
	records := Records(f)
	Check(t.Context(), n, records)
	for _, r := range records {
		out = append(out, r.DNSRecord)
	}
	return out
}

// Each case changes a correct DNS so that publishing one name's records would affect the old server.
func TestRecordsThatAffectTheOldServerWaitForTheCutover(t *testing.T) {
	const old = "198.51.100.9"
	const mail = "mail.company.com"
	for _, c := range []struct {
		name   string
		change func(n *names, f *Config)
		record string // name and type
		state  string
		advice []string
	}{
		{"the shared host name is the MX", func(n *names, _ *Config) {
			n.ip[mail] = []string{old}
			n.mx = []string{"MAIL.company.com."}
		}, mail + " A", "wrong", []string{"points to " + old, "replace", "is the current MX", "settings set --client-name"}},
		{"the MX points to both servers", func(n *names, _ *Config) {
			n.ip[mail] = append(n.ip[mail], old)
			n.mx = []string{mail}
		}, mail + " AAAA", "wrong", []string{"points to " + old, "is the current MX"}},
		{"the import uses the shared host name", func(n *names, f *Config) {
			n.ip[mail] = []string{old}
			f.OldServers = []string{mail}
		}, mail + " A", "wrong", []string{"The import connects to " + mail, "another name", "--client-name"}},
		{"the offices' addresses are unknown", func(n *names, f *Config) {
			n.ip[mail] = []string{old}
			f.Servers = []Server{{Host: "hq.company.com", IsMX: true}}
		}, mail + " A", "wrong", []string{"points to " + old}},
		{"the local DNS hides the public record", func(n *names, f *Config) {
			n.ip[mail] = []string{"10.1.0.5"}
			f.LANAddress = netip.MustParseAddr("10.1.0.5")
		}, mail + " A", "ok", []string{"run this check at another office"}},
		{"an office's name for clients", func(n *names, f *Config) {
			n.ip["imap.company.com"] = []string{old}
			f.Servers[0].Name = "hq"
			f.Servers[0].ClientHost = "imap.company.com"
		}, "imap.company.com A", "wrong", []string{"office set hq --client-name"}},
		{"an office's host name", func(n *names, f *Config) {
			n.ip["hq.company.com"] = []string{old}
			f.FormerLocations = []FormerLocation{{Office: "hq", Addresses: []netip.Addr{netip.MustParseAddr(old)}}}
			f.OldServers = []string{"hq.company.com"}
		}, "hq.company.com A", "wrong", []string{"Remove " + old, "The import connects to hq.company.com"}},
		{"autoconfig", func(n *names, _ *Config) { n.ip["autoconfig.company.com"] = []string{old} },
			"autoconfig.company.com CNAME", "wrong", []string{"points to " + old}},
		{"autodiscover", func(n *names, _ *Config) { n.ip["autodiscover.company.com"] = []string{old} },
			"autodiscover.company.com CNAME", "wrong", []string{"points to " + old}},
		{"SRV", func(n *names, _ *Config) { n.srv["_imaps._tcp"] = []string{"old.example.net."} },
			"_imaps._tcp.company.com SRV", "wrong", []string{"points to old.example.net:993", "replace"}},
		{"SRV with both servers", func(n *names, _ *Config) { n.srv["_imaps._tcp"] = []string{mail, "old.example.net."} },
			"_imaps._tcp.company.com SRV", "wrong", []string{"points to old.example.net:993"}},
		{"the calendar path", func(n *names, _ *Config) { n.txt["_caldavs._tcp.company.com"] = []string{"path=/old"} },
			"_caldavs._tcp.company.com TXT", "wrong", []string{"Replace"}},
		{"the old server's DKIM key", func(n *names, _ *Config) { n.txt["ph1-rsa._domainkey.company.com"] = []string{"v=DKIM1; p=QUJD"} },
			"ph1-rsa._domainkey.company.com TXT", "wrong", []string{"Replace"}},
		{"the old server's reverse name", func(n *names, _ *Config) {
			n.ptr["192.0.2.1"] = []string{"old.example.net."}
			n.mx = []string{"old.example.net."}
		}, "1.2.0.192.in-addr.arpa PTR", "wrong", nil},
		{"a first SPF record", func(n *names, _ *Config) {
			delete(n.txt, "company.com")
			n.mx = []string{"old.example.net."}
		}, "company.com TXT", "missing", []string{"together with the MX records"}},
		{"a first MTA-STS policy", func(n *names, f *Config) {
			sts(n, f)
			delete(n.txt, "_mta-sts.company.com")
			n.mx = []string{"old.example.net."}
		}, "_mta-sts.company.com TXT", "missing", []string{"together with the MX records"}},
		{"the old server's MTA-STS policy", func(n *names, f *Config) {
			sts(n, f)
			n.ip["mta-sts.company.com"] = []string{old}
		}, "mta-sts.company.com CNAME", "wrong", []string{"points to " + old}},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, f := right(), facts()
			c.change(n, &f)
			count := 0
			for _, r := range checkedRecords(t, n, f) {
				if r.Name+" "+r.Type != c.record {
					continue
				}
				count++
				if r.Phase != apitypes.DNSCutover || r.State != c.state {
					t.Fatalf("%s is %s in the group %q: %s", c.record, r.State, r.Phase, r.Advice)
				}
				for _, want := range c.advice {
					if !strings.Contains(r.Advice, want) {
						t.Errorf("no %q in %q", want, r.Advice)
					}
				}
			}
			if count == 0 {
				t.Errorf("no record %s", c.record)
			}
		})
	}
}

func TestHarmlessRecordsDoNotWaitForTheCutover(t *testing.T) {
	newOffice := right()
	newOffice.ip["mail.company.com"] = []string{"192.0.2.1"}
	oldServer := &names{mx: []string{"old.example.net."}, txt: map[string][]string{"company.com": {"v=spf1 ip4:198.51.100.9 -all"}}}
	for name, n := range map[string]*names{"unused domain": {}, "complete": right(), "new office": newOffice, "other names": oldServer} {
		records := checkedRecords(t, n, facts())
		for _, r := range records {
			if r.Phase == apitypes.DNSCutover && r.Type != "MX" {
				t.Errorf("%s: %s %s waits for the cutover", name, r.Name, r.Type)
			}
		}
		if text := apitypes.GroupDNSRecords(records)[0].Text; strings.Contains(text, "without affecting") == records[0].IsLive {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestUnverifiedRecordsAreNotCalledSafe(t *testing.T) {
	groups := apitypes.GroupDNSRecords(checkedRecords(t, &names{down: true}, facts()))
	zone := apitypes.ZoneFile(groups)
	if strings.Contains(zone, "without affecting") || strings.Contains(zone, "\nmail.company.com.") {
		t.Errorf("after failed lookups:\n%.500s", zone)
	}
	if !strings.Contains(zone, "\n; mail.company.com.") || !strings.Contains(zone, "\ncompany.com. 3600 IN MX") {
		t.Error("a record is missing")
	}
	unchecked := apitypes.GroupDNSRecords([]apitypes.DNSRecord{Records(facts())[0].DNSRecord})
	if strings.Contains(unchecked[0].Text, "without affecting") {
		t.Errorf("without a check: %s", unchecked[0].Text)
	}
}
