package s3

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"posthouse/appliance/core/apitypes"
)

// trustedHost is a name in httptest's certificate.
const trustedHost = "example.com"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openOverHTTPS returns a bucket at an HTTPS server on loopback, whatever its host name. Without certificates, the server
// uses httptest's, which is added to the system's CAs. The server denies the requests for which isAllowed returns false.
func openOverHTTPS(t *testing.T, host string, isAllowed func(*http.Request) bool, certificates ...tls.Certificate) *Bucket {
	objects := s3mem.New()
	must(t, objects.CreateBucket("offsite"))
	service := gofakes3.New(objects).Server()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isAllowed(r) {
			service.ServeHTTP(w, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusForbidden)
	}))
	server.TLS, server.Config.ErrorLog = &tls.Config{Certificates: certificates}, log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)

	// A process reads the system's CAs once, so every test must supply the same ones.
	trusted := httptest.NewTLSServer(nil)
	trusted.Close()
	file := filepath.Join(t.TempDir(), "ca.crt")
	must(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: trusted.Certificate().Raw}), 0o600))
	t.Setenv("SSL_CERT_FILE", file)

	access := apitypes.BucketAccess{Endpoint: "https://" + host, Region: "here", AccessKey: "key", SecretKey: "secret"}
	b, err := Open("s3://offsite/mail", access,
		func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		}, nil)
	must(t, err)
	return b
}

func TestCertificateIsVerified(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{DNSNames: []string{trustedHost}, NotAfter: time.Now().Add(time.Hour)}
	selfSigned, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	for _, c := range []struct {
		host, reason string
		certificates []tls.Certificate
	}{
		{trustedHost, "", nil},
		{"s3.company.test", "not s3.company.test", nil},
		{trustedHost, "unknown authority", []tls.Certificate{{Certificate: [][]byte{selfSigned}, PrivateKey: private}}},
	} {
		err := openOverHTTPS(t, c.host, func(*http.Request) bool { return true }, c.certificates...).Check(t.Context())
		if c.reason == "" {
			must(t, err)
		} else if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != "bucket.certificate" || !strings.Contains(e.Text, c.reason) ||
			!strings.Contains(e.NextStep, "update-ca-certificates") {
			t.Errorf("%s: %v, want a certificate error with %q", c.host, err, c.reason)
		}
	}
}

func TestLargeObjectIsSentInParts(t *testing.T) {
	const partBytes = 16 << 20 // the client's default
	var partsLeft, aborted atomic.Int64
	b := openOverHTTPS(t, trustedHost, func(r *http.Request) bool {
		if r.Method == http.MethodDelete && r.URL.Query().Has("uploadId") {
			aborted.Add(1)
		}
		return !r.URL.Query().Has("partNumber") || partsLeft.Add(-1) >= 0
	})
	b.maxSingleBytes = partBytes
	content := make([]byte, partBytes+1000)
	rand.Read(content)

	partsLeft.Store(1)
	if err := b.Write(t.Context(), "large", content); err == nil || aborted.Load() != 1 {
		t.Errorf("when the second part fails: %v, and %d uploads were aborted", err, aborted.Load())
	}
	if _, err := b.Read(t.Context(), "large"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("reading the incomplete object: %v", err)
	}

	partsLeft.Store(2)
	must(t, b.Write(t.Context(), "large", content))
	var got bytes.Buffer
	must(t, b.Get(t.Context(), "large", 1, int64(len(content)-1), &got))
	sizes, err := b.List(t.Context(), "")
	must(t, err)
	if !bytes.Equal(got.Bytes(), content[1:]) || partsLeft.Load() != 0 || len(sizes) != 1 || sizes["large"].SizeBytes != int64(len(content)) {
		t.Errorf("read %d bytes after %d parts; the listing is %v", got.Len(), 2-partsLeft.Load(), sizes)
	}
}

func TestDroppedRequestForTheRegionIsRepeated(t *testing.T) {
	objects := s3mem.New()
	must(t, objects.CreateBucket("offsite"))
	service := gofakes3.New(objects).Server()

	var attempts atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("location") && attempts.Add(1) < maxAttempts {
			panic(http.ErrAbortHandler)
		}
		service.ServeHTTP(w, r)
	}))
	defer server.Close()

	access := apitypes.BucketAccess{Endpoint: server.URL, AccessKey: "key", SecretKey: "secret"}
	b, err := Open("s3://offsite/mail", access, new(net.Dialer).DialContext, nil)
	must(t, err)
	must(t, b.Check(t.Context()))
	if attempts.Load() != maxAttempts {
		t.Errorf("the region was requested %d times", attempts.Load())
	}
}
