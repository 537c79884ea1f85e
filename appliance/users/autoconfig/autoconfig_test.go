package autoconfig

import (
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"encoding/xml"
	"flag"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	diff "github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write the golden files")

// serving answers for two domains, with what s says beyond the names.
func serving(s Servers) http.Handler {
	return Handler(func(who string) (Servers, bool) {
		s, domain := s, who[strings.LastIndexByte(who, '@')+1:]
		s.Domain, s.Host, s.IMAPPort, s.SubmissionPort, s.HTTPSPort, s.DAVPath = cmp.Or(domain, "company.com"), "mail.company.com", 993, 465,
			443, "/dav/"
		return s, s.Domain == "company.com" || s.Domain == "second.com"
	})
}

func handler() http.Handler {
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("The company's authority.")})
	return serving(Servers{CACert: authority, Certificate: new(tls.Certificate)})
}

const outlook = `<?xml version="1.0" encoding="utf-8"?>
<Autodiscover xmlns="http://schemas.microsoft.com/exchange/autodiscover/outlook/requestschema/2006"><Request>
<EMailAddress>ADDRESS</EMailAddress>
<AcceptableResponseSchema>http://schemas.microsoft.com/exchange/autodiscover/outlook/responseschema/2006a</AcceptableResponseSchema>
</Request></Autodiscover>`

func TestMailProgramsAreTold(t *testing.T) {
	for _, tc := range []struct {
		method, path, body string
		golden             string // or
		code               int
	}{
		{"GET", "/.well-known/autoconfig/mail/config-v1.1.xml", "", "autoconfig.xml", 200},
		{"GET", "/mail/config-v1.1.xml?emailaddress=anna%40company.com", "", "autoconfig.xml", 200},
		{"POST", "/autodiscover/autodiscover.xml", strings.Replace(outlook, "ADDRESS", "anna@company.com", 1), "autodiscover.xml", 200},
		{"POST", "/Autodiscover/Autodiscover.xml", strings.Replace(outlook, "ADDRESS", "anna@company.com", 1), "autodiscover.xml", 200},
		{"GET", "/mail.mobileconfig?address=anna%40company.com", "", "mail.mobileconfig", 200},
		{"GET", "/mail.mobileconfig?address=o'neil%26co%40company.com", "", "odd.mobileconfig", 200},

		{"GET", "/mail/config-v1.1.xml?emailaddress=anna%40elsewhere.com", "", "", 404},
		{"GET", "/mail/config-v1.1.xml?emailaddress=anna", "", "", 400},
		{"GET", "/mail.mobileconfig", "", "", 400},
		{"POST", "/autodiscover/autodiscover.xml", strings.Replace(outlook, "ADDRESS", "anna@elsewhere.com", 1), "", 404},
		{"POST", "/autodiscover/autodiscover.xml", "no XML", "", 400},
		{"POST", "/autodiscover/autodiscover.xml", "<a>" + strings.Repeat("<b>", 100_000), "", 400},
	} {
		w := httptest.NewRecorder()
		handler().ServeHTTP(w, httptest.NewRequest(tc.method, tc.path, strings.NewReader(tc.body)))
		if w.Code != tc.code {
			t.Errorf("%s %s: %d %s", tc.method, tc.path, w.Code, w.Body)
		}
		if tc.golden == "" || w.Code != 200 {
			continue
		}
		got, file := w.Body.String(), filepath.Join("testdata", tc.golden)
		for d := xml.NewDecoder(strings.NewReader(got)); ; {
			if _, err := d.Token(); err == io.EOF {
				break
			} else if err != nil {
				t.Errorf("%s: %v", tc.path, err)
				break
			}
		}
		if *update {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if d := diff.Diff(string(want), got); d != "" {
			t.Errorf("%s %s (-want +got):\n%s", tc.method, tc.path, d)
		}
	}
}

// TestTheNameSaysWhichDomain: programs that leave the address out ask under the domain's name.
func TestTheNameSaysWhichDomain(t *testing.T) {
	for host, want := range map[string]string{
		"autoconfig.second.com": "second.com", "second.com:80": "second.com", "mail.company.com": "company.com", "192.0.2.1": "company.com",
	} {
		w := httptest.NewRecorder()
		handler().ServeHTTP(w, httptest.NewRequest("GET", "http://"+host+"/mail/config-v1.1.xml", nil))
		if w.Code != 200 || !strings.Contains(w.Body.String(), "<domain>"+want+"</domain>") {
			t.Errorf("%s: %d %s", host, w.Code, w.Body)
		}
	}
}

// TestOutlookIsLedToItsSettings: what it asks first.
func TestOutlookIsLedToItsSettings(t *testing.T) {
	const unknown = `{"ErrorCode":"ProtocolNotSupported","ErrorMessage":"Only the AutodiscoverV1 protocol is supported."}`
	const there = `{"Protocol":"AutodiscoverV1","Url":"https://autodiscover.company.com/autodiscover/autodiscover.xml"}`
	for path, want := range map[string]string{
		"/autodiscover/autodiscover.json/v1.0/anna@company.com?Protocol=Autodiscoverv1&RedirectCount=1": there,
		"/autodiscover/autodiscover.json?Email=anna%40company.com&Protocol=AutodiscoverV1":              there,
		"/autodiscover/autodiscover.json/v1.0/jana@second.com?Protocol=Autodiscoverv1&RedirectCount=1":  there,
		"/autodiscover/autodiscover.json/v1.0/anna@company.com?Protocol=ActiveSync":                     unknown,
		"/autodiscover/autodiscover.json/v1.0/anna@elsewhere.com?Protocol=Autodiscoverv1": "This server does not host mail for " +
			"that address.",
	} {
		w := httptest.NewRecorder()
		handler().ServeHTTP(w, httptest.NewRequest("GET", "https://autodiscover.company.com"+path, nil))
		if got := strings.TrimSpace(w.Body.String()); got != want {
			t.Errorf("%s: %d %s", path, w.Code, got)
		}
	}
}
