// Package webproxy stores the web proxy, and leads the master candidates' outgoing HTTP calls through it. A branch-only office
// cannot open the secret, and connects directly. The package ignores HTTPS_PROXY, which an appliance's administrator cannot set.
package webproxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

const (
	maxURLBytes = 2000
	// lookupTimeout is short, because a network with a mandatory proxy may not resolve public names at all.
	lookupTimeout = 2 * time.Second
)

// urlSecret holds the URL of the web proxy, which may contain a password.
var urlSecret = setting.Secret{Name: "web-proxy", Label: setting.Label{Name: "web proxy"},
	AfterTheft: setting.Advice{Text: "Change the password for the web proxy %s, and enter the new one in Posthouse.", Subject: account}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(urlSecret)

// Func is the type of http.Transport.Proxy.
type Func = func(*http.Request) (*url.URL, error)

// Parse validates the URL of a proxy. The error does not quote it.
func Parse(text string) (*url.URL, error) {
	errInvalid := apitypes.Errorf(apitypes.Usage, "settings.proxy", "Specify the web proxy as a URL, such as http://proxy.example.com:3128.")
	u, err := url.Parse(strings.TrimSuffix(strings.TrimSpace(text), "/"))
	if err != nil || len(text) > maxURLBytes {
		return nil, errInvalid
	}
	isWeb := u.Scheme == "http" || u.Scheme == "https"
	if !isWeb || u.Hostname() == "" || u.Path+u.RawQuery+u.Fragment != "" {
		return nil, errInvalid
	}
	return u, nil
}

// Stored returns the company's proxy, or nil if there is none or this office is branch-only.
func Stored(state *domain.Machine) *url.URL { return open(state, urlSecret) }

func open(state *domain.Machine, secret setting.Secret) *url.URL {
	text, err := secret.Open(state)
	if err != nil {
		return nil
	}
	u, _ := Parse(string(text)) // it was checked when it was stored
	return u
}

func account(state *domain.Machine, secret setting.Secret) (host string, hasPassword bool) {
	u := open(state, secret)
	if u == nil {
		return "", false
	}
	return u.Host, u.User != nil
}

// Show returns the company's proxy without its user name and password, or "".
func Show(state *domain.Machine) string {
	u := Stored(state)
	if u == nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

// Change adds a new proxy to a command. "" removes the proxy. nil, and the text that Show returns, change nothing.
func Change(ctx context.Context, state *domain.Machine, text *string, c *domain.SetSettings) error {
	if text == nil || *text == Show(state) {
		return nil
	}
	if apitypes.ActorFromContext(ctx).Role == apitypes.DomainAdmin { // a proxy can read secret URLs
		return apitypes.Errorf(apitypes.Denied, "denied", "Only a company administrator can change the web proxy.")
	}
	if *text == "" {
		urlSecret.Remove(c)
		return nil
	}
	u, err := Parse(*text)
	if err != nil {
		return err
	}
	return urlSecret.SealInto(c, state, []byte(u.String()))
}

// Through returns the Proxy function for a transport that calls one server. A server with a private address is reached
// directly. proxy may be nil.
func Through(proxy *url.URL, names resolver.Resolver) Func {
	if proxy == nil {
		return nil
	}
	var once sync.Once
	return func(r *http.Request) (*url.URL, error) {
		once.Do(func() {
			if isPrivate(r.Context(), names, r.URL.Hostname()) {
				proxy = nil
			}
		})
		return proxy, nil
	}
}

func isPrivate(ctx context.Context, names resolver.Resolver, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, _ := names.LookupNetIP(ctx, "ip", host) // the proxy resolves what this machine cannot
	return slices.ContainsFunc(addresses, func(a netip.Addr) bool { return a.IsPrivate() || a.IsLoopback() })
}

// ErrRefused reports that the proxy did not connect to the server.
var ErrRefused = errors.New("the web proxy refused the connection")

// CheckResponse is an http.Transport.OnProxyConnectResponse whose error names the proxy as the cause.
func CheckResponse(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%w with HTTP status %d", ErrRefused, response.StatusCode)
	}
	return nil
}
