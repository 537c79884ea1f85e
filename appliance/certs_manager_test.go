package appliance

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Whoever renews a certificate in its files does not restart the node.
func TestACertificateFromFilesIsReadAgainWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		files := config.Config{}
		files.TLS.Certificate, files.TLS.Key = filepath.Join(dir, "fullchain.pem"), filepath.Join(dir, "privkey.pem")
		// issue writes a certificate, or the key of it, or both.
		issue := func(certificate, key bool) string {
			pair, err := ca.SelfSigned("hq.company.test", time.Now(), rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			write := func(name, kind string, der []byte) {
				if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if certificate {
				write(files.TLS.Certificate, "CERTIFICATE", pair.Certificate[0])
			}
			if key {
				der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
				if err != nil {
					t.Fatal(err)
				}
				write(files.TLS.Key, "PRIVATE KEY", der)
			}
			return string(pair.Certificate[0])
		}
		first := issue(true, true)
		n := &Node{cfg: &files, log: slog.New(slog.DiscardHandler), alerts: alerts.New(nil), state: domain.NewMachine(),
			env: &environment.Environment{Now: time.Now}}
		c := newCertificates(n)
		if err := c.Open(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); c.WatchFiles(ctx) }()
		defer func() { cancel(); <-done }()
		check := func(what, want string, conditions int) {
			t.Helper()
			time.Sleep(time.Minute)
			shown, err := c.TLSConfig().GetCertificate(&tls.ClientHelloInfo{})
			if err != nil || string(shown.Certificate[0]) != want {
				t.Errorf("%s: clients see another certificate (%v)", what, err)
			}
			if cs := n.alerts.Conditions(); len(cs) != conditions {
				t.Errorf("%s: conditions %v", what, cs)
			}
		}
		check("nothing changed", first, 0)
		second := issue(true, true)
		check("renewed", second, 0)
		issue(true, false)
		check("the new one does not fit its key", second, 1)
		os.Remove(files.TLS.Certificate)
		check("there is none", second, 1)
		third := issue(true, true)
		check("put right", third, 0)

		said := func(at time.Duration) (s alerts.Severity) {
			leaf, _ := x509.ParseCertificate([]byte(third))
			c.conditions(leaf.NotAfter.Add(-at), func(c alerts.Condition) { s = c.Severity })
			return s
		}
		day := 24 * time.Hour
		if got := []alerts.Severity{said(15 * day), said(13 * day), said(-day)}; got[0] != 0 || got[1] != alerts.SeverityWarning ||
			got[2] != alerts.SeverityCritical {
			t.Errorf("15 and 13 days before its end, and after it: %v", got)
		}
	})
}

func TestADamagedCertificateIsNotUsed(t *testing.T) {
	root, err := ca.New([]string{"company.test"}, nil, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, key, err := ca.NewRequest([]string{"hq.company.test"}, nil, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := root.Issue(csr, func(string) bool { return true }, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	whole, file := slices.Concat(chain, key), filepath.Join(t.TempDir(), "tls.pem")
	read := func(text []byte) (tls.Certificate, error) {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return readPair(environment.DiskFiles(), file)
	}
	want, err := read(whole)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(whole); i += 3 {
		b := bytes.Clone(whole)
		b[i] ^= 1
		// The key file names the public key once more, which nobody reads.
		if got, err := read(b); err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("with byte %d altered another certificate or key is used", i)
		}
	}
}

// No certificate here may have a second domain's name, so programs ask for its settings at port 80.
func TestMailProgramsFindTheirSettingsWithoutTLS(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.propose(t.Context(), &domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{1}, Name: "second.test"}}); err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]string{
		"http://autoconfig.second.test/mail/config-v1.1.xml?emailaddress=jana%40second.test": "200 second.test",
		"http://second.test/.well-known/autoconfig/mail/config-v1.1.xml":                     "200 second.test",
		"http://autoconfig.company.test/mail/config-v1.1.xml":                                "200 company.test",
		"http://autoconfig.third.test/mail/config-v1.1.xml?emailaddress=jana%40third.test":   "404 ",
		"http://autoconfig.second.test/mail.mobileconfig?address=jana%40second.test":         "302 ",
		"http://mail.company.test/me":                                                        "302 ",
	} {
		w := httptest.NewRecorder()
		n.certs.PlainHTTP().ServeHTTP(w, httptest.NewRequest("GET", url, nil))
		_, name, _ := strings.Cut(w.Body.String(), "<domain>")
		name, _, _ = strings.Cut(name, "</domain>")
		if got := fmt.Sprint(w.Code, " ", name); got != want {
			t.Errorf("%s: %s, want %s", url, got, want)
		}
	}
}

func TestPeopleAreToldTheNameOfTheirOffice(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	told := func(who string) string {
		w := httptest.NewRecorder()
		n.certs.PlainHTTP().ServeHTTP(w, httptest.NewRequest("GET", "http://autoconfig.company.test/mail/config-v1.1.xml?emailaddress="+who, nil))
		_, name, _ := strings.Cut(w.Body.String(), "<hostname>")
		name, _, _ = strings.Cut(name, "</hostname>")
		return name
	}
	for _, tc := range []struct{ name, fault, admin string }{
		{"post.company.test", "", "post.company.test"},
		{"mail.company.test", "is the shared host name", "post.company.test"},
		{"post.elsewhere.test", "is outside the domains covered", "post.company.test"},
		{"hq.company.test", "", "hq.company.test"},
		{"", "", "mail.company.test"},
	} {
		err := n.members.ChangeNode(t.Context(), apitypes.NodeChange{Name: "hq", ClientName: &tc.name})
		if (err == nil) != (tc.fault == "") || err != nil && !strings.Contains(err.Error(), tc.fault) {
			t.Errorf("%q: %v", tc.name, err)
		}
		if got := told("admin%40company.test"); got != tc.admin {
			t.Errorf("%q: who lives there is told %s, want %s", tc.name, got, tc.admin)
		}
		if got := told("nobody%40company.test"); got != "mail.company.test" {
			t.Errorf("%q: others are told %s", tc.name, got)
		}
	}
}

func TestNameConstraintAlertOmitsX509Error(t *testing.T) {
	authority, err := ca.New([]string{"company.test"}, nil, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, _, err := ca.NewRequest([]string{"hq.elsewhere.test"}, nil, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	_, err = authority.Issue(csr, func(string) bool { return true }, time.Now(), rand.Reader)
	if err == nil || !strings.Contains(err.Error(), "x509") {
		t.Fatalf("Issue returned %v, want an x509 error", err)
	}
	// An error from another office arrives as text only.
	for _, err := range []error{err, errors.New(err.Error())} {
		c := missingCertificate(err)
		if strings.Contains(c.Text+c.NextStep, "x509") || !strings.Contains(c.Text, "cannot issue a certificate for the host names") {
			t.Errorf("alert for %T: %+v", err, c)
		}
	}
	if c := missingCertificate(errors.New("no route")); !strings.Contains(c.Text, "no route") {
		t.Errorf("alert omits the cause of another error: %+v", c)
	}
}
