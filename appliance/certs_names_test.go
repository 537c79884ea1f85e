package appliance

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh/domain"
)

// renamedCompany returns the only office of a company that was set up as company.test and is now
// nova.test. Port 80 is off, so choosing a public CA causes no network traffic.
func renamedCompany(t *testing.T) *Node {
	t.Helper()
	n, _ := running(t, t.TempDir())
	n.cfg.Listen.HTTP = config.Off
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	d := *n.state.LocalDomains()[0]
	d.Name, d.Aliases = "nova.test", []string{"company.test"}
	if _, err := n.propose(t.Context(), &domain.PutDomain{Domain: d}); err != nil {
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
			_, err := settings{n}.ChangeSettings(t.Context(), apitypes.SettingsChange{ClientName: &name})
			return err
		},
		"office": func(n *Node, name string) error {
			return n.members.ChangeNode(t.Context(), apitypes.NodeChange{Name: "hq", ClientName: &name})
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
				if _, err := (settings{n}).ChangeSettings(t.Context(), apitypes.SettingsChange{ACME: &url}); err != nil {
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
	st := settings{renamedCompany(t)}
	for _, name := range []string{"x", "mail nova.test"} {
		_, err := st.ChangeSettings(t.Context(), apitypes.SettingsChange{ClientName: &name})
		if err == nil || !strings.Contains(err.Error(), "host name") || strings.Contains(err.Error(), "company CA") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestSharedNameAndPublicCAChangeTogether(t *testing.T) {
	st := settings{renamedCompany(t)}
	name, other, url, none := "mail.nova.test", "imap.nova.test", "https://127.0.0.1/dir", ""
	if _, err := st.ChangeSettings(t.Context(), apitypes.SettingsChange{ClientName: &name, ACME: &url}); err != nil {
		t.Errorf("with a public CA in the same request: %v", err)
	}
	if _, err := st.ChangeSettings(t.Context(), apitypes.SettingsChange{ClientName: &other, ACME: &none}); err == nil {
		t.Error("accepted although the same request removes the public CA")
	}
}

func TestAlertForAnExistingNameWithoutACertificate(t *testing.T) {
	n, name := renamedCompany(t), "mail.nova.test"
	if _, err := n.propose(t.Context(), &domain.SetSettings{ClientName: &name}); err != nil { // as earlier versions allowed
		t.Fatal(err)
	}
	if err := n.certs.Renew(t.Context(), nil); err != nil || n.certs.due() {
		t.Errorf("the name keeps the office from renewing its own certificate: %v", err)
	}
	alert := func() (text string) {
		n.certs.conditions(time.Now(), func(c alerts.Condition) { text += c.Name + " " + c.Text + " " + c.NextStep })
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
