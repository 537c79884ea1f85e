package cli

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"

	"github.com/rogpeppe/go-internal/testscript"

	"posthouse/appliance/security/sso/ssotest"
	"posthouse/appliance/users/portal"
)

// scriptProvider holds a script's OpenID Connect provider once it has been started.
type scriptProvider struct{ *ssotest.Provider }

type scriptProviderKey struct{}

// startProvider implements "provider", which starts an OpenID Connect provider, sets $ISSUER and $CLIENT, and writes
// the files ca.pem and secret.
func startProvider(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: provider")
	}
	p := ssotest.Start("")
	ts.Defer(p.Close)
	ts.Value(scriptProviderKey{}).(*scriptProvider).Provider = p
	ts.Setenv("ISSUER", p.URL())
	ts.Setenv("CLIENT", ssotest.ClientID)
	ts.Check(os.WriteFile(ts.MkAbs("ca.pem"), []byte(p.CA()), 0o600))
	ts.Check(os.WriteFile(ts.MkAbs("secret"), []byte(ssotest.ClientSecret+"\n"), 0o600))
}

// signInThroughProvider implements "ssosignin HOST SUBJECT ADDRESS", which signs a provider's account in at the selected node,
// whose name is HOST. The responses are available to the stdout command.
func signInThroughProvider(ts *testscript.TestScript, neg bool, args []string) {
	p := ts.Value(scriptProviderKey{}).(*scriptProvider)
	if len(args) != 3 || p.Provider == nil {
		ts.Fatalf("usage, after provider: ssosignin HOST SUBJECT ADDRESS")
	}
	node := listenerAddress(ts, "https")
	jar, err := cookiejar.New(nil)
	ts.Check(err)
	browser := &http.Client{Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, node)
			}}}
	get := func(address string) (location string) {
		response, err := browser.Get(address)
		ts.Check(err)
		defer response.Body.Close()
		_, err = io.Copy(ts.Stdout(), response.Body)
		ts.Check(err)
		return response.Header.Get("Location")
	}
	location := get("https://" + net.JoinHostPort(args[0], ts.Getenv("HTTPS_PORT")) + "/sso/start")
	if location != "" {
		location = get(p.Authorize(location, map[string]any{"sub": args[1], "email": args[2], "email_verified": true}))
	}
	if isSignedIn := location == portal.StartPath; isSignedIn == neg {
		ts.Fatalf("signed in: %v; redirected to %q", isSignedIn, location)
	}
}
