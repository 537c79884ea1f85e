package autoconfig

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/smallstep/pkcs7"

	"posthouse/appliance/certs/ca"
	"posthouse/simtest/need"
)

// company returns an authority's certificate, PEM, and what clients see of a server.
func company(t *testing.T) (authority []byte, shown tls.Certificate) {
	t.Helper()
	root, err := ca.New([]string{"company.com"}, nil, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, key, err := ca.NewRequest([]string{"mail.company.com"}, nil, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := root.Issue(csr, func(string) bool { return true }, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if shown, err = tls.X509KeyPair(chain, key); err != nil {
		t.Fatal(err)
	}
	return root.Certificate(), shown
}

func get(t *testing.T, h http.Handler, path, kind, disposition string) []byte {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	if w.Code != 200 || w.Header().Get("Content-Type") != kind || w.Header().Get("Content-Disposition") != disposition {
		t.Fatalf("%s: %d %v", path, w.Code, w.Header())
	}
	return w.Body.Bytes()
}

const (
	anna    = "/mail.mobileconfig?address=anna%40company.com"
	profile = "application/x-apple-aspen-config"
	named   = "attachment; filename=mail.mobileconfig"
)

func TestTheProfileIsSignedWithWhatClientsSee(t *testing.T) {
	authority, shown := company(t)
	got := get(t, serving(Servers{CACert: authority, Certificate: &shown}), anna, profile, named)
	plain := get(t, serving(Servers{CACert: authority, Certificate: new(tls.Certificate)}), anna, profile, named)
	signed, err := pkcs7.Parse(got)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(signed.Content, plain) {
		t.Errorf("signed is\n%s", signed.Content)
	}
	if s := signed.GetOnlySigner(); s == nil || s.VerifyHostname("mail.company.com") != nil || len(signed.Certificates) != 2 {
		t.Errorf("the signer is not the server that clients see, with its authority")
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	if err := signed.VerifyWithChain(trusted); err != nil {
		t.Error(err)
	}
	other, _ := company(t)
	strangers := x509.NewCertPool()
	strangers.AppendCertsFromPEM(other)
	if signed.VerifyWithChain(strangers) == nil {
		t.Error("who trusts another authority believes the profile too")
	}
	signed.Content = append(slices.Clone(signed.Content), ' ')
	if signed.Verify() == nil {
		t.Error("an altered profile is believed")
	}
}

func TestTheAuthorityIsForWhoHasToTrustIt(t *testing.T) {
	authority, shown := company(t)
	own := serving(Servers{CACert: authority, Certificate: &shown})
	got := get(t, own, CACertPath, "application/x-x509-ca-cert", "attachment; filename=company.com-authority.crt")
	if !bytes.Equal(got, authority) {
		t.Errorf("it is %s", got)
	}
	public := serving(Servers{Certificate: &shown})
	w := httptest.NewRecorder()
	public.ServeHTTP(w, httptest.NewRequest("GET", CACertPath, nil))
	if w.Code != 404 {
		t.Errorf("with a public authority: %d %s", w.Code, w.Body)
	}
	p, err := pkcs7.Parse(get(t, public, anna, profile, named))
	if err != nil || bytes.Contains(p.Content, []byte("com.apple.security.root")) {
		t.Errorf("with a public authority the profile has one too, or is damaged: %v", err)
	}
}

// TestPartOpenSSLBelievesTheProfile has other people's code take the signature apart.
func TestPartOpenSSLBelievesTheProfile(t *testing.T) {
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		need.Missing(t, "openssl")
	}
	authority, shown := company(t)
	h, dir := serving(Servers{CACert: authority, Certificate: &shown}), t.TempDir()
	signed, trusted, content := filepath.Join(dir, "mail.mobileconfig"), filepath.Join(dir, "ca.crt"), filepath.Join(dir, "content")
	for file, text := range map[string][]byte{signed: get(t, h, anna, profile, named), trusted: authority} {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command(openssl, "smime", "-verify", "-inform", "DER", "-in", signed, "-CAfile", trusted,
		"-purpose", "any", "-binary", "-out", content).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got, err := os.ReadFile(content); err != nil || !bytes.Contains(got, []byte("com.apple.caldav.account")) {
		t.Errorf("%v, %s", err, got)
	}
}
