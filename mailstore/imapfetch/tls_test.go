package imapfetch_test

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/mailstore/imapfetch"
)

func TestOutdatedTLSNeedsAFingerprint(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{oldHost}, NotAfter: time.Unix(1<<33, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(der)
	roots := x509.NewCertPool()
	roots.AddCert(leaf) // a trusted certificate is not enough
	for name, config := range map[string]*tls.Config{
		"TLS 1.0": {MaxVersion: tls.VersionTLS10},
		"TLS 1.1": {MaxVersion: tls.VersionTLS11},
		"TLS_RSA": {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256}},
		"3DES":    {MaxVersion: tls.VersionTLS10, CipherSuites: []uint16{tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA}},
	} {
		directAndRelayed(t, name, func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
			config := config.Clone()
			config.MinVersion, config.Certificates = tls.VersionTLS10, []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
			var handshakes atomic.Int32
			f := imapfetch.New(imapfetch.Deps{Now: time.Now, Roots: roots, Dial: func(context.Context, string, string) (net.Conn, error) {
				client, conn := net.Pipe()
				go func() {
					defer conn.Close()
					if secure := tls.Server(conn, config); secure.Handshake() == nil {
						handshakes.Add(1)
						ordinary.serve(secure)
					}
				}()
				return client, nil
			}})
			src := petr()
			err := f.Try(t.Context(), route(f, src))
			outdated, ok := errors.AsType[*imapfetch.Unknown](err)
			if !ok || !outdated.IsOutdated || !strings.Contains(err.Error(), name) ||
				!strings.HasSuffix(err.Error(), "specify its fingerprint: "+outdated.Fingerprint) {
				t.Fatal(err)
			}
			src.Fingerprint = strings.Repeat("ab", 32)
			if err := f.Try(t.Context(), route(f, src)); err == nil || handshakes.Load() > 0 {
				t.Errorf("%d handshakes were completed without the right fingerprint: %v", handshakes.Load(), err)
			}
			src.Fingerprint = outdated.Fingerprint
			if err := f.Try(t.Context(), route(f, src)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAnInterruptedHandshakeCountsAsUnreachable(t *testing.T) {
	f := imapfetch.New(imapfetch.Deps{Now: time.Now, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, conn := net.Pipe()
		return client, conn.Close()
	}})
	if err := f.Try(t.Context(), petr()); !errors.Is(err, imapfetch.ErrAway) {
		t.Error(err)
	}
}
