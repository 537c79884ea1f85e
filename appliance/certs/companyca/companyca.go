// Package companyca reads the company's CA from the domain state, renews its certificate for the same key, replaces it,
// and raises the alerts about its dates. Package ca does the signing. Package manager runs the Service.
package companyca

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/theft"
	"posthouse/mesh/domain"
)

var (
	// renewedKey holds the last renewal of the company's first CA, as a JSON object with certificate (PEM), at and reinstall_by.
	renewedKey = setting.Key[record]{Name: "certificates.ca", Codec: setting.JSON[record](), IsReserved: true,
		Label: setting.Label{Name: "company CA certificate", IsSecondary: true, IsPrivate: true}}
	// replacementKey holds the CA that replaces the first one, like certificates.ca and with replaced_at.
	replacementKey = setting.Key[record]{Name: "certificates.replacement", Codec: setting.JSON[record](), IsReserved: true,
		Label: setting.Label{Name: "company CA", IsPrivate: true}}
	// replacementSecret holds the certificate and the key of that CA in PEM.
	replacementSecret = setting.Secret{Name: "certificates.replacement-key", Label: setting.Label{Name: "company CA", IsSecondary: true},
		AfterTheft: setting.Advice{NoAction: "The theft report has its own advice on the company's CA."}}
	// nextKey holds the CA that waits for the switch, as a JSON object with certificate (PEM).
	nextKey = setting.Key[record]{Name: "certificates.next", Codec: setting.JSON[record](), IsReserved: true,
		Label: setting.Label{Name: "new company CA", IsPrivate: true, Unless: "certificates.replacement"}}
	// nextSecret holds the certificate and the key of that CA in PEM.
	nextSecret = setting.Secret{Name: "certificates.next-key", Label: setting.Label{Name: "new company CA", IsSecondary: true},
		AfterTheft: setting.Advice{NoAction: "The switch to that CA is refused."}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(renewedKey, replacementKey, replacementSecret, nextKey, nextSecret)

type record struct {
	Certificate string    `json:"certificate"`
	At          time.Time `json:"at,omitzero"`
	ReinstallBy time.Time `json:"reinstall_by,omitzero"`
	ReplacedAt  time.Time `json:"replaced_at,omitzero"`
}

// currentKey returns the value that describes the current CA.
func currentKey(state *domain.Machine) setting.Key[record] {
	if replacementKey.IsStored(state) {
		return replacementKey
	}
	return renewedKey
}

// PEM returns the current certificate of the CA, or nil if the company has none.
func PEM(state *domain.Machine) []byte {
	if text := currentKey(state).Get(state).Certificate; text != "" {
		return []byte(text)
	}
	return state.Authority()
}

// Certificate returns the parsed form of PEM, or nil.
func Certificate(state *domain.Machine) *x509.Certificate { return ca.ParseCertificate(PEM(state)) }

// ReinstallBy returns when the CA's previous certificate stops working at clients. It is zero before the first renewal.
func ReinstallBy(state *domain.Machine) time.Time { return currentKey(state).Get(state).ReinstallBy }

// Open returns the CA with its current certificate. At a branch-only office, the error is domain.ErrSealed.
func Open(state *domain.Machine) (*ca.Authority, error) {
	authority, err := parseSecret(Secret(state))
	if err != nil {
		return nil, err
	}
	return authority.WithCertificate(PEM(state))
}

// Secret returns the stored form of the current CA's key, which is the same at all master candidates.
func Secret(state *domain.Machine) ([]byte, error) {
	if replacementKey.IsStored(state) {
		return replacementSecret.Open(state)
	}
	return state.AuthoritySecret()
}

func parseSecret(secret []byte, err error) (*ca.Authority, error) {
	if err != nil {
		return nil, fmt.Errorf("read the CA key: %w", err)
	}
	return ca.Parse(secret)
}

// IsFromAnotherCA reports whether a certificate was not issued by the current CA, as after a replacement of the CA, or
// after the office has brought its users from another company.
func IsFromAnotherCA(state *domain.Machine, leaf *x509.Certificate) bool {
	authority := Certificate(state)
	return authority != nil && leaf.CheckSignatureFrom(authority) != nil
}

// UpdateChain returns pair with the CA's current certificate in place of an earlier one. The leaf stays, because users may
// have accepted it as an exception. It does not modify pair.
func UpdateChain(state *domain.Machine, pair *tls.Certificate) *tls.Certificate {
	if len(pair.Certificate) != 2 || !currentKey(state).IsStored(state) {
		return pair
	}

	current := Certificate(state)
	if current == nil || !bytes.Contains(pair.Certificate[1], current.RawSubjectPublicKeyInfo) {
		return pair
	}

	updated := *pair
	updated.Certificate = [][]byte{pair.Certificate[0], current.Raw}
	return &updated
}

// Reader offers the CA to packages of a lower layer.
type Reader struct{ State *domain.Machine }

// PEM returns the current certificate of the CA, or nil if the company has none.
func (r Reader) PEM() []byte { return PEM(r.State) }

// Describe returns the current CA without the field Needed, and false if the company has none.
func (r Reader) Describe(now time.Time) (apitypes.CertificateAuthority, bool) {
	current := describe(PEM(r.State))
	if current == nil {
		return apitypes.CertificateAuthority{}, false
	}

	return apitypes.CertificateAuthority{
		Certificate: current.Certificate,
		Name:        current.Name,
		Fingerprint: current.Fingerprint,
		Expires:     Certificate(r.State).NotAfter,
		IsDue:       IsDue(r.State, now),
		ReinstallBy: ReinstallBy(r.State),
		ReplacedAt:  replacementKey.Get(r.State).ReplacedAt,
		IsExposed:   theft.LastOfCandidate(r.State) >= max(KeyVersion(r.State), 1),
		Next:        describe(nextPEM(r.State)),
	}, true
}

// describe describes the CA with the given PEM certificate, or returns nil if that cannot be parsed.
func describe(text []byte) *apitypes.NewCA {
	cert := ca.ParseCertificate(text)
	if cert == nil {
		return nil
	}

	fingerprint := strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(cert.Raw)), " ", ":")
	return &apitypes.NewCA{Certificate: string(text), Name: cert.Subject.CommonName, Fingerprint: fingerprint}
}
