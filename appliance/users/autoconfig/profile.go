package autoconfig

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"net/http"
	"net/url"

	"github.com/smallstep/pkcs7"
)

// ProfilePath returns the URL path of the Apple configuration profile for an address.
func ProfilePath(address string) string {
	return "/mail.mobileconfig?address=" + url.QueryEscape(address)
}

// WriteProfile responds with the Apple configuration profile for an address. If appPassword is "", the device asks
// for a password.
func WriteProfile(w http.ResponseWriter, s Servers, address, appPassword string) {
	profile := render(w, "mobileconfig.xml.tmpl", account{s, address, appPassword})
	if profile == nil {
		return
	}
	// An unsigned profile works too; the device marks it as unverified.
	if signed, err := sign(profile, s.Certificate); err == nil {
		profile = signed
	}
	if appPassword != "" || s.SenderName != "" {
		w.Header().Set("Cache-Control", "no-store")
	}
	w.Header().Set("Content-Type", "application/x-apple-aspen-config")
	w.Header().Set("Content-Disposition", attachment("mail.mobileconfig"))
	w.Write(profile)
}

// CACertPath is the URL path of the company's CA certificate. It is public, so that a device that
// does not trust the server yet can download it.
const CACertPath = "/authority.crt"

// CACertBase64 returns the CA certificate as base64-encoded DER for use in a profile, or "" if
// there is none.
func (s Servers) CACertBase64() string {
	b, _ := pem.Decode(s.CACert)
	if b == nil {
		return ""
	}
	return base64.StdEncoding.EncodeToString(b.Bytes)
}

// CACertFilename returns the file name under which the CA certificate is downloaded.
func (s Servers) CACertFilename() string { return s.Domain + "-authority.crt" }

// sign wraps a profile in a CMS SignedData (RFC 5652) with the server's certificates, so that a device shows who issued it.
func sign(profile []byte, by *tls.Certificate) ([]byte, error) {
	if len(by.Certificate) == 0 {
		return nil, errors.New("no certificate")
	}
	leaf, err := x509.ParseCertificate(by.Certificate[0])
	if err != nil {
		return nil, err
	}
	s, err := pkcs7.NewSignedData(profile)
	if err != nil {
		return nil, err
	}
	s.SetDigestAlgorithm(pkcs7.OIDDigestAlgorithmSHA256)
	if err := s.AddSigner(leaf, by.PrivateKey, pkcs7.SignerInfoConfig{}); err != nil {
		return nil, err
	}
	for _, der := range by.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		s.AddCertificate(c)
	}
	return s.Finish()
}

// serveAuthority serves the CA certificate in PEM format.
func serveAuthority(servers func(string) (Servers, bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s, ok := servers("")
		if !ok || len(s.CACert) == 0 {
			http.Error(w, "There is no CA certificate to install: the server certificates are issued by an external certificate authority.",
				http.StatusNotFound)
			return
		}
		w.Header().Set("Content-Type", "application/x-x509-ca-cert")
		w.Header().Set("Content-Disposition", attachment(s.CACertFilename()))
		w.Write(s.CACert)
	}
}
