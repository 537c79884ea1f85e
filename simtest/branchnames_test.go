package simtest

import (
	"crypto/x509"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestBranchNameWorksAtBothSidesUntilATheft(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const shared, name = "mail." + Domain, "mail-praha." + Domain
		for _, office := range w.Offices {
			office.enableWeb()
		}
		hq := w.Office("hq").API()
		request := func(office, method, address string) (*http.Response, string) {
			t.Helper()
			r, _ := http.NewRequest(method, "https://"+address, nil)
			if method == "PROPFIND" {
				r.SetBasicAuth("praha@"+Domain, testPassword)
				r.Header.Set("Depth", "0")
			}
			response, err := w.Office(office).webTransport().RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body)
			return response, string(body)
		}
		isGiven := func(host, user string) bool {
			_, settings := request("plzen", "GET", shared+"/mail/config-v1.1.xml?emailaddress="+user+"@"+Domain)
			return strings.Contains(settings, "<hostname>"+host+"<")
		}
		isListed := func() bool {
			records, err := api.DomainDNS.Call(Ctx(), hq, apitypes.DNSRequest{})
			succeeds(t, err)
			return slices.ContainsFunc(records, func(r apitypes.DNSRecord) bool {
				return r.Name == name && r.Type == "CNAME" && r.Value == shared+"."
			})
		}
		authority, err := api.CACertificate.Call(Ctx(), hq)
		succeeds(t, err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(authority.Certificate))
		isTrusted := func(office string) bool {
			_, err := parsed(t, w.shows(t, office, name)).Verify(x509.VerifyOptions{DNSName: name, Roots: roots})
			return err == nil
		}

		if !isListed() || !isGiven(shared, "praha") {
			t.Fatal("before it is published, the alias is to be listed, and users are to get the shared name")
		}
		pinned := w.shows(t, "praha", "praha."+Domain)
		synctest.Wait()
		w.otherHosts = map[string]netip.Addr{shared: w.Office("hq").Addr, name: w.Office("hq").Addr}
		w.Until("the branch's users are given its name", time.Minute, func() bool { return isGiven(name, "praha") && w.Equal() })
		if !isGiven(shared, "hq") || w.shows(t, "praha", "praha."+Domain) != pinned {
			t.Error("the name has changed something for other clients")
		}

		for host, want := range map[string]bool{shared: true, "hq." + Domain: false} {
			_, found := request("hq", "PROPFIND", host+"/dav/")
			if strings.Contains(found, ">https://"+name+"/dav/principals/") != want {
				t.Errorf("a calendar client that starts at %s finds %s", host, found)
			}
		}

		if w.shows(t, "praha", "") != w.shows(t, "praha", name) {
			t.Error("a client without SNI gets another certificate at the branch")
		}

		keys := map[string]bool{}
		for _, office := range w.Names() {
			keys[string(parsed(t, w.shows(t, office, name)).RawSubjectPublicKeyInfo)] = true
			if response, _ := request(office, "PROPFIND", name+"/dav/"); !isTrusted(office) || response.StatusCode != http.StatusMultiStatus {
				t.Errorf("at %s: trusted %v, DAV %s", office, isTrusted(office), response.Status)
			}
		}
		if len(keys) != len(w.Offices) {
			t.Errorf("%d offices have %d keys", len(w.Offices), len(keys))
		}
		if response, _ := request("hq", "GET", name+"/login"); response.Header.Get("Location") != "https://"+shared+"/login" {
			t.Errorf("the console under the branch's name: %s %v", response.Status, response.Header)
		}

		w.Cut("praha").FromAll()
		w.Office("praha").Stop()
		w.Office("praha").Start()
		w.Until("praha serves alone", time.Minute, func() bool { return w.submits("praha", "praha", testPassword) == "" })
		if response, _ := request("praha", "PROPFIND", name+"/dav/"); !isTrusted("praha") || response.StatusCode != http.StatusMultiStatus {
			t.Errorf("cut off and restarted: trusted %v, DAV %s", isTrusted("praha"), response.Status)
		}

		w.Kill("praha")
		report, err := api.ReportStolen.Call(Ctx(), hq, "praha")
		if err != nil || !slices.Equal(report.RetiredNames, []string{name}) {
			t.Errorf("the theft report: %v, %v", report.RetiredNames, err)
		}
		w.Until("the name is retired", time.Minute, func() bool { return !isTrusted("hq") && !isTrusted("plzen") && !isListed() })
	})
}
