// Package unsubscribetest provides the web server, name server and DKIM key of a mailing list, for tests.
package unsubscribetest

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-msgauth/dkim"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
)

// Newsletter is an unsigned message that offers all ways to unsubscribe.
const Newsletter = "From: Tool World <news@shop.test>\r\nTo: anna@company.test\r\nSubject: January prices\r\n" +
	"List-Id: Weekly Deals <deals.shop.test>\r\n" +
	"List-Unsubscribe: <mailto:leave@shop.test?subject=Leave%2042>,\r\n <https://lists.shop.test/leave?id=42>\r\n" +
	"List-Unsubscribe-Post: List-Unsubscribe=One-Click\r\n\r\nDrills and saws.\r\n"

// Request is a request that the list's server received.
type Request struct {
	Method, URL, Body string
	Header            http.Header
}

// List is a fake mailing list at shop.test, with a web server for unsubscribe requests and a DKIM key.
type List struct {
	t      testing.TB
	server *httptest.Server
	key    ed25519.PrivateKey

	mu       sync.Mutex
	status   int
	requests []Request
}

// New starts the list's server, which responds with 200.
func New(t testing.TB) *List {
	l := &List{t: t, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), status: http.StatusOK}
	l.server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.requests = append(l.requests, Request{r.Method, r.Host + r.RequestURI, string(body), r.Header})
		w.Header().Set("Location", "/elsewhere")
		w.Header().Set("Set-Cookie", "subscriber=42")
		w.WriteHeader(l.status)
	}))
	t.Cleanup(l.server.Close)
	return l
}

// RespondWith sets the HTTP status code of the server's subsequent responses.
func (l *List) RespondWith(status int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.status = status
}

// Requests returns the requests received so far.
func (l *List) Requests() []Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.requests)
}

// Sign returns message with a DKIM signature that covers the given header fields, or all of them if
// none is given.
func (l *List) Sign(message string, fields ...string) string {
	l.t.Helper()
	var signed strings.Builder
	options := &dkim.SignOptions{Domain: "shop.test", Selector: "news", Signer: l.key, HeaderKeys: fields}
	if err := dkim.Sign(&signed, strings.NewReader(message), options); err != nil {
		l.t.Fatal(err)
	}
	return signed.String()
}

// Dial connects to the list's server, whatever the address.
func (l *List) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", l.server.Listener.Addr().String())
}

// Resolver answers TXT queries with a function. It supports no other query.
type Resolver struct {
	resolver.Resolver
	TXT func(ctx context.Context, name string) ([]string, error)
}

// LookupTXT calls r.TXT.
func (r Resolver) LookupTXT(ctx context.Context, name string) ([]string, error) {
	return r.TXT(ctx, name)
}

// Connect lets an office reach this list's web server and name server, and nothing else. It returns the office's Host.
func (l *List) Connect(o *parttest.Office) part.Host {
	trust := l.server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trust.ServerName = l.server.Certificate().DNSNames[0]
	o.Env.HTTPTransport = &http.Transport{DialContext: l.Dial, TLSClientConfig: trust, DisableKeepAlives: true}
	o.Env.Resolver = Resolver{TXT: func(_ context.Context, name string) ([]string, error) {
		if name != "news._domainkey.shop.test" {
			return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
		}
		return []string{"v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(l.key.Public().(ed25519.PublicKey))}, nil
	}}
	o.Env.PublicResolver = o.Env.Resolver
	return o.Host()
}
