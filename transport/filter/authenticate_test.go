package filter

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore/mime"
	"posthouse/transport"
	"posthouse/transport/senderauth"
)

// senderRecords answers TXT queries. The company, bank.test and shop.test do not authorize the client of outside.
type senderRecords struct{ senderauth.Resolver }

func (senderRecords) LookupTXT(_ context.Context, name string) ([]string, error) {
	record, ok := map[string]string{
		"example.net":         "v=spf1 ip4:192.0.2.7 -all",
		"news.company.test":   "v=spf1 ip4:192.0.2.7 -all",
		"_dmarc.company.test": "v=DMARC1; p=reject",
		"_dmarc.bank.test":    "v=DMARC1; p=reject",
		"_dmarc.shop.test":    "v=DMARC1; p=quarantine",
	}[name]
	if !ok {
		return nil, &net.DNSError{Name: name, IsNotFound: !strings.HasPrefix(name, "down.") && !strings.HasSuffix(name, "down.test")}
	}
	return []string{record}, nil
}

const (
	oldServer     = "198.51.100.1"
	unknownServer = "198.51.100.2" // it arrives while the old server's name cannot be resolved
	allowedServer = "198.51.100.3"
)

func newCheckingWorld(t *testing.T, scanner http.Handler, settings map[string]string) *world {
	w := newWorld(t, scanner, settings)
	w.d.Resolver = senderRecords{}
	w.d.Warning = func() string { return "[Warning]" }
	w.d.IsOldServer = func(_ context.Context, client netip.Addr) (bool, error) {
		if client.String() == unknownServer {
			return false, errors.New("timeout")
		}
		return client.String() == oldServer, nil
	}
	return w
}

func envelopeFrom(client, sender string) *transport.Envelope {
	env := outside()
	env.From = sender
	if client == "collected" {
		env.ClientAddr, env.Collected = "", "provider"
	} else if client != "" {
		env.ClientAddr = client
	}
	return env
}

func TestSendersAreCheckedWithoutRspamd(t *testing.T) {
	const zora, boss = "zora@example.net", "boss@company.test"
	w := newCheckingWorld(t, &rspamd{}, map[string]string{"check": "no", "allow": allowedServer, "senders.0": "[+company.test +example.net]"})
	for _, c := range []struct{ name, client, sender, from, want, proven string }{
		{"SPF", "", zora, zora, "inbox", zora + " " + zora},
		{"no records", "", "a@other.test", "a@other.test", "inbox", ""},
		{"p=reject", "", zora, "a@bank.test", "550", ""},
		{"p=quarantine", "", zora, "a@shop.test", "junk", ""},
		{"the DNS fails", "", "a@down.test", "a@down.test", "inbox", ""},
		{"a private client", "192.168.1.1", zora, "a@bank.test", "inbox", ""},
		{"the old server", oldServer, zora, "a@bank.test", "inbox", ""},
		{"perhaps the old server", unknownServer, zora, "a@bank.test", "451", ""},
		{"collected", "collected", zora, "a@bank.test", "inbox", ""},

		{"the director, despite p=reject and both allowed senders", "", zora, boss, "junk", ""},
		{"from a private client", "192.168.1.1", boss, boss, "junk", ""},
		{"a subdomain", "", zora, "boss@Board.Company.test.", "junk", ""},
		{"a second author", "", zora, zora + ", " + boss, "junk", ""},
		{"a second field", "", zora, zora + "\r\nFrom: " + boss, "junk", ""},
		{"a malformed field", "", zora, "<" + zora + "> <" + boss + ">", "junk", ""},
		{"a malformed field and a stranger's policy", "", zora, boss + " <a@bank.test>", "550", ""},
		{"aligned SPF", "", "a@news.company.test", boss, "inbox", "a@news.company.test " + boss},
		{"a colleague on the old server", oldServer, boss, boss, "inbox", ""},
		{"an allowed network", allowedServer, boss, boss, "inbox", ""},
		{"a collected colleague", "collected", boss, boss, "inbox", ""},
	} {
		env, text := envelopeFrom(c.client, c.sender), "From: "+c.from+"\r\n\r\nx"
		v, fault := w.Check(t.Context(), env, to("anna@company.test"), memory(text))
		if got := outcome(v, fault); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if fault != nil {
			continue
		}

		header := strings.Join(v.Header, "\r\n") + "\r\n" + text
		env.Junk, env.Proven = v.Junk, v.Proven
		from, _ := mime.ParseAddresses([]byte(c.from), mime.MaxAddresses)
		if got := strings.Join(Proven(env, from, []byte(header), w.d.Ours), " "); got != c.proven || strings.Count(header, resultsField) != 1 {
			t.Errorf("%s: %q is proven, want %q:\n%s", c.name, got, c.proven, header)
		}
	}

	v, fault := w.Check(t.Context(), colleague(), to(zora), memory("From: "+boss+"\r\n\r\nx"))
	if fault != nil || v.Junk || len(v.Header) > 0 {
		t.Errorf("a user's mail is checked: %+v, %v", v, fault)
	}
}

func TestClaimsAreTreated(t *testing.T) {
	const text = memory("From: <Shop@Company.test>\r\n\r\nx")
	for treatment, want := range map[Treatment]string{
		TreatAsJunk:      "delivered to the Junk folder, because",
		TreatWithWarning: "delivered with a warning, because",
		TreatAsAllowed:   "delivered",
	} {
		var claims []Claim
		w := newCheckingWorld(t, &rspamd{}, map[string]string{"check": "no"})
		w.d.TreatClaim = func(c Claim) Treatment {
			claims = append(claims, c)
			return treatment
		}

		v, fault := w.Check(t.Context(), outside(), nil, text)
		isMarked := slices.Contains(v.Header, UnverifiedLine)
		if fault != nil || v.Junk != (treatment == TreatAsJunk) || (v.SubjectPrefix != "") != (treatment == TreatWithWarning) ||
			isMarked == (treatment == TreatAsAllowed) {
			t.Errorf("treatment %d: got %+v, %v", treatment, v, fault)
		}
		a, err := w.Assess(t.Context(), outside(), nil, text)
		if err != nil || !strings.HasPrefix(a.Outcome, want) || !strings.Contains(a.Results, "dmarc=fail (policy=reject)") {
			t.Errorf("treatment %d: the test reports %+v, %v", treatment, a, err)
		}

		claim := Claim{From: "shop@company.test", Client: netip.MustParseAddr("192.0.2.7"), Domain: "example.net"}
		test := claim
		test.IsTest = true
		if !reflect.DeepEqual(claims, []Claim{claim, test}) {
			t.Errorf("the claims are %+v", claims)
		}
	}
}

func TestAForgersDNSDoesNotMakeAClaimUnchecked(t *testing.T) {
	const boss = "boss@company.test"
	for _, c := range []struct {
		name, client, sender, from string
		isUnchecked                bool
		domains                    string
	}{
		{"the company's DNS", "", "a@down.company.test", boss, true, "down.company.test"},
		{"the old server's name", unknownServer, boss, boss, true, ""},
		{"another domain's DNS", "", "a@down.test", boss, false, "down.test"},
		{"aligned with another author", "", "a@down.test", boss + " <a@down.test>", false, "down.test"},
	} {
		var got Claim
		w := newCheckingWorld(t, &rspamd{}, map[string]string{"check": "no"})
		w.d.TreatClaim = func(c Claim) Treatment {
			got = c
			return TreatAsUnchecked
		}

		v, fault := w.Check(t.Context(), envelopeFrom(c.client, c.sender), nil, memory("From: "+c.from+"\r\n\r\nx"))
		if got.IsUnchecked != c.isUnchecked || strings.Join(got.UncheckedDomains, " ") != c.domains {
			t.Errorf("%s: the claim is %+v", c.name, got)
		}
		if fault != nil || v.Junk || v.SubjectPrefix == "" {
			t.Errorf("%s: got %+v, %v", c.name, v, fault)
		}
	}
}

func TestOtherDomainsPoliciesOnlyWarnWhileLearning(t *testing.T) {
	for _, c := range []struct{ check, from, want string }{
		{"no", "a@bank.test", "delivered with a warning, because it fails DMARC while the mail sources are being learned"},
		{"no", "a@shop.test", "delivered with a warning, because it fails DMARC while the mail sources are being learned"},
		{"no", "a@other.test", "delivered"},
		{"no", "a@bank.test, a@other.test", "delivered to the Junk folder"},
		{"yes", "a@bank.test", "rejected: " + errDMARC.Text},
		{"yes", "a@shop.test", "delivered to the Junk folder"},
	} {
		scanner := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"action":"no action"}`) })
		w := newCheckingWorld(t, scanner, map[string]string{"check": c.check})
		w.d.IsLearning = func() bool { return true }

		a, err := w.Assess(t.Context(), outside(), nil, memory("From: "+c.from+"\r\n\r\nx"))
		if err != nil || a.Outcome != c.want {
			t.Errorf("%s with check=%s: got %+v, %v; want %q", c.from, c.check, a, err, c.want)
		}
	}
}

func TestRspamdRejectsNeitherCompanyAddressesByPolicyNorTheOldServer(t *testing.T) {
	const policy, spam = `{"action":"reject","symbols":{"DMARC_POLICY_REJECT":{}}}`, `{"action":"reject","score":20}`
	for _, c := range []struct {
		name, client, sender, from, response string
		treatment                            Treatment
		want                                 string
	}{
		{"a stranger", "", "zora@example.net", "a@bank.test", policy, TreatAsJunk, "550"},
		{"the director gets no mere warning", "", "zora@example.net", "boss@company.test", policy, TreatWithWarning, "junk"},
		{"a source that cannot be checked", "", "a@down.test", "shop@company.test", policy, TreatAsUnchecked, "inbox"},
		{"an allowed source", "", "zora@example.net", "shop@company.test", policy, TreatAsAllowed, "inbox"},
		{"records that rspamd cannot see", "", "a@news.company.test", "shop@company.test", policy, TreatAsJunk, "inbox"},
		{"a claim that passes the scan", "", "zora@example.net", "boss@company.test", `{"action":"no action"}`, TreatAsJunk, "junk"},
		{"the old server and DMARC", oldServer, "a@bank.test", "a@bank.test", policy, TreatAsJunk, "inbox"},
		{"the old server and spam", oldServer, "a@other.test", "a@other.test", spam, TreatAsJunk, "held"},
	} {
		w := newCheckingWorld(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.Header.Get("Settings"), "DMARC_CHECK") {
				io.WriteString(w, `{"action":"no action"}`)
			} else {
				io.WriteString(w, c.response)
			}
		}), nil)
		w.d.TreatClaim = func(Claim) Treatment { return c.treatment }

		v, fault := w.Check(t.Context(), envelopeFrom(c.client, c.sender), nil, memory("From: "+c.from+"\r\n\r\nx"))
		got := outcome(v, fault)
		if v.Quarantine != "" {
			got = "held"
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCompanyAddressesOutsideTheAuthorsAddress(t *testing.T) {
	const named, list = `From: "Boss <boss@company.test>" `, "\r\nList-Id: <talk.example.net>"
	w := newCheckingWorld(t, &rspamd{}, map[string]string{"check": "no", "allow": allowedServer})
	for _, c := range []struct {
		client, header   string
		isWarned, isJunk bool
	}{
		{"", named + "<zora@example.net>", true, false},
		{"", "From: =?utf-8?q?boss=40company.test?= <zora@example.net>", true, false},
		{"", `From: "boss@company.test"@example.net`, true, false},
		{"", named + "<a@other.test>" + list, true, false},
		{"", named + "<zora@example.net>" + list, false, false},
		{allowedServer, named + "<zora@example.net>", false, false},
		{"", `From: "zora@example.net" <zora@example.net>`, false, false},

		{"", "Sender: boss@company.test", false, true},
		{"", "From: Boss\r\nSender: Boss <boss@company.test>", false, true},
		{"", "From: zora@example.net\r\nSender: boss@company.test", false, false},
		{"", "Sender: zora@example.net", false, false},
	} {
		v, fault := w.Check(t.Context(), envelopeFrom(c.client, "zora@example.net"), nil, memory(c.header+"\r\n\r\nx"))
		if fault != nil || v.Junk != c.isJunk || (v.SubjectPrefix != "") != c.isWarned {
			t.Errorf("%q from %q: got %+v, %v", c.header, c.client, v, fault)
		}
	}
}
