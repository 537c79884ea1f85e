package acme

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
)

// renew orders the successor of old, and names old in the order's "replaces" field (RFC 9773 section 5). It returns the
// chain and the key in PEM format.
//
// certmagic sets that field only for a certificate in its storage, so old is put into a temporary one. The account
// stays in the issuer's own storage.
func (c *Manager) renew(ctx context.Context, l *library, name string, old *x509.Certificate) ([]byte, error) {
	storage := &certmagic.FileStorage{Path: filepath.Join(c.d.Dir, "renewal")}
	if err := os.RemoveAll(storage.Path); err != nil { // left by a crash
		return nil, err
	}
	defer os.RemoveAll(storage.Path)
	issuer, keys := l.issuer.IssuerKey(), certmagic.StorageKeys
	issuerData, _ := json.Marshal(acme.Certificate{CA: l.issuer.CA}) // these types always encode
	meta, _ := json.Marshal(certmagic.CertificateResource{SANs: []string{name}, IssuerData: issuerData})
	if err := cmp.Or(storage.Store(ctx, keys.SiteMeta(issuer, name), meta), storage.Store(ctx, keys.SitePrivateKey(issuer, name), nil),
		storage.Store(ctx, keys.SiteCert(issuer, name), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: old.Raw}))); err != nil {
		return nil, err
	}
	// RenewCertSync may prompt on the terminal. RenewCertAsync blocks while it retries, so end it at the first failure.
	attempt, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cfg := certmagic.New(l.cache, certmagic.Config{Storage: storage, Logger: l.cfg.Logger, Issuers: l.cfg.Issuers, KeySource: l.cfg.KeySource,
		OnEvent: func(_ context.Context, event string, data map[string]any) error {
			if err, ok := data["error"].(error); ok && event == "cert_failed" {
				stop(err)
			}
			return nil
		}})
	if err := cfg.RenewCertAsync(attempt, name, true); err != nil || attempt.Err() != nil {
		return nil, cmp.Or(context.Cause(attempt), err)
	}
	chain, chainErr := storage.Load(ctx, keys.SiteCert(issuer, name))
	key, keyErr := storage.Load(ctx, keys.SitePrivateKey(issuer, name))
	return slices.Concat(chain, []byte("\n"), key), cmp.Or(chainErr, keyErr)
}

// mayConcernReplaces reports whether an order that failed with err could succeed without "replaces". CAs have no common
// error for a certificate that is unknown, or that another account ordered, as after a change of master. A rate limit or
// a failed validation, whose Resource is the authorization, would only recur.
func mayConcernReplaces(err error) bool {
	p, ok := errors.AsType[acme.Problem](err)
	return ok && p.Resource == nil && p.Type != acme.ProblemTypeRateLimited
}
