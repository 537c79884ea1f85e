package appliance

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// renamedCompany returns the only office of a company that was set up as company.test and is now
// nova.test. Port 80 is off, so choosing a public CA causes no network traffic.
func renamedCompany(t *testing.T) *Node {
	t.Helper()
	n, _ := startNode(t, t.TempDir())
	n.cfg.Listen.HTTP = config.Off
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	d := *n.state.LocalDomains()[0]
	d.Name, d.Aliases = "nova.test", []string{"company.test"}
	if _, err := n.cluster.Propose(t.Context(), &domain.PutDomain{Domain: d}); err != nil {
		t.Fatal(err)
	}
	return n
}

func uploadCertificate(t *testing.T, n *Node, name string) error {
	t.Helper()
	issuer, err := ca.New([]string{"test"}, nil, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, key, err := ca.NewRequest([]string{name}, nil, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := issuer.Issue(csr, func(string) bool { return true }, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return api.SetCertificate.Do(t.Context(), api.NewSocketClient(n.cfg.ControlSocket),
		apitypes.CertificateFiles{Files: []apitypes.CertificateFile{{Name: "all.pem", Content: slices.Concat(chain, key)}}})
}

func TestClientNameNeedsACertificate(t *testing.T) {
	for kind, set := range map[string]func(n *Node, name string) error{
		"shared": func(n *Node, name string) error {
			_, err := newSettings(n).Change(t.Context(), apitypes.SettingsChange{ClientName: &name})
			return err
		},
		"office": func(n *Node, name string) error {
			return n.cluster.Members.ChangeNode(t.Context(), apitypes.NodeChange{Name: "hq", ClientName: &name})
		},
	} {
		t.Run(kind, func(t *testing.T) {
			n := renamedCompany(t)
			accepts := func(when, name string) {
				t.Helper()
				if err := set(n, name); err != nil {
					t.Errorf("%s: %s was refused: %v", when, name, err)
				}
			}
			refuses := func(when, name string) {
				t.Helper()
				err := set(n, name)
				for _, want := range []string{"only for names in company.test", "public CA", "upload"} {
					if err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("%s: %s: got %v, want an error with %q", when, name, err, want)
					}
				}
			}
			chooseCA := func(url string) {
				t.Helper()
				if _, err := newSettings(n).Change(t.Context(), apitypes.SettingsChange{ACME: &url}); err != nil {
					t.Fatal(err)
				}
			}
			refuses("company CA", "post.nova.test")
			accepts("company CA", "post.company.test")
			if uploadCertificate(t, n, "post.elsewhere.test") == nil {
				t.Error("a certificate for an unrelated name was accepted")
			}
			if err := uploadCertificate(t, n, "post.nova.test"); err != nil {
				t.Errorf("upload for the future name: %v", err)
			}
			refuses("uploaded", "imap.nova.test")
			accepts("uploaded", "post.nova.test")
			chooseCA("https://127.0.0.1/dir")
			accepts("public CA", "imap.nova.test")
			chooseCA("")
			accepts("unchanged, as the admin console submits it", "imap.nova.test")
			accepts("cleared", "")
		})
	}
}

func TestMalformedSharedNameKeepsItsOwnError(t *testing.T) {
	n := renamedCompany(t)
	for _, name := range []string{"x", "mail nova.test"} {
		_, err := newSettings(n).Change(t.Context(), apitypes.SettingsChange{ClientName: &name})
		if err == nil || !strings.Contains(err.Error(), "host name") || strings.Contains(err.Error(), "company CA") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestSharedNameAndPublicCAChangeTogether(t *testing.T) {
	n := renamedCompany(t)
	name, other, url, none := "mail.nova.test", "imap.nova.test", "https://127.0.0.1/dir", ""
	if _, err := newSettings(n).Change(t.Context(), apitypes.SettingsChange{ClientName: &name, ACME: &url}); err != nil {
		t.Errorf("with a public CA in the same request: %v", err)
	}
	if _, err := newSettings(n).Change(t.Context(), apitypes.SettingsChange{ClientName: &other, ACME: &none}); err == nil {
		t.Error("accepted although the same request removes the public CA")
	}
}

func TestAlertForAnExistingNameWithoutACertificate(t *testing.T) {
	n, name := renamedCompany(t), "mail.nova.test"
	if _, err := n.cluster.Propose(t.Context(), &domain.SetSettings{ClientName: &name}); err != nil { // as earlier versions allowed
		t.Fatal(err)
	}
	renew := func() *tls.Certificate {
		if err := n.certs.Renew(t.Context(), nil); err != nil {
			t.Errorf("the name keeps the office from renewing its own certificate: %v", err)
		}
		own, _ := n.certs.Show(&tls.ClientHelloInfo{ServerName: n.cfg.Host})
		return own
	}
	if first := renew(); renew() != first {
		t.Error("the office's certificate is still due after its renewal")
	}
	alert := func() (text string) {
		n.certs.Part().Conditions(time.Now(), func(c alerts.Condition) { text += c.Name + " " + c.Text + " " + c.NextStep })
		return text
	}
	for _, want := range []string{"tls.certificate", name, "only for names in company.test", "public CA", "upload"} {
		if got := alert(); !strings.Contains(got, want) || strings.Contains(got, "x509") {
			t.Errorf("alert %q, want %q and no x509 error", got, want)
		}
	}
	if err := uploadCertificate(t, n, name); err != nil || alert() != "" {
		t.Errorf("after an upload: %v, alert %q", err, alert())
	}
}

// The company CA cannot sign for a second domain, so mail clients request its settings on port 80.
func TestAutoconfigWorksWithoutTLS(t *testing.T) {
	n, _ := startNode(t, t.TempDir())
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.cluster.Propose(t.Context(), &domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{1}, Name: "second.test"}}); err != nil {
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

func TestAutoconfigNamesTheUsersOffice(t *testing.T) {
	n, _ := startNode(t, t.TempDir())
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	hostFor := func(who string) string {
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
		err := n.cluster.Members.ChangeNode(t.Context(), apitypes.NodeChange{Name: "hq", ClientName: &tc.name})
		if (err == nil) != (tc.fault == "") || err != nil && !strings.Contains(err.Error(), tc.fault) {
			t.Errorf("%q: %v", tc.name, err)
		}
		if got := hostFor("admin%40company.test"); got != tc.admin {
			t.Errorf("%q: a local user gets %s, want %s", tc.name, got, tc.admin)
		}
		if got := hostFor("nobody%40company.test"); got != "mail.company.test" {
			t.Errorf("%q: other users get %s", tc.name, got)
		}
	}
}
