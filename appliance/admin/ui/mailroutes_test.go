package ui

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/apitypes"
)

// fakeRoutes records the last request about a route.
type fakeRoutes struct {
	mu   sync.Mutex
	last any
}

func (f *fakeRoutes) swap(request any) (last any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	last, f.last = f.last, request
	return last
}

func (f *fakeRoutes) list(context.Context) ([]apitypes.MailRoute, error) {
	return []apitypes.MailRoute{{Domain: apitypes.DefaultRoute, Host: evil}, {Domain: "a.test", Host: "relay.test", User: evil}}, nil
}

func (f *fakeRoutes) save(_ context.Context, c apitypes.MailRouteChange) (apitypes.MailRoute, error) {
	f.swap(c)
	return apitypes.MailRoute{}, nil
}

func (f *fakeRoutes) test(_ context.Context, q apitypes.MailRouteTest) (apitypes.MailRouteTestResult, error) {
	f.swap(q)
	return apitypes.MailRouteTestResult{}, nil
}

func TestPartRoutesAreEditedInTheirCards(t *testing.T) {
	s, ops := newServer(t)
	b, node := signedInBrowser(t, s)
	submit := func(card, button, message string, want any) {
		t.Helper()
		b.ClickText(card+" button", button)
		b.WaitText(".said", message)
		if diff := cmp.Diff(want, ops.routes.swap(nil)); diff != "" {
			t.Errorf("%s:\n%s", card, diff)
		}
		b.Open(node.URL + mailSettingsPath)
		b.WaitGone(".said")
	}
	b.Open(node.URL + mailSettingsPath)
	b.Click("#smart-host summary")
	b.Fill("#smart-host [name=smarthost]", "relay.example.net")
	b.Fill("#smart-host [name=user]", "company")
	b.Fill("#smart-host [name=password]", "secret")
	submit("#smart-host", "Save", "Saved.", apitypes.MailRouteChange{Domain: apitypes.DefaultRoute, Host: new("relay.example.net"),
		TLS: new("auto"), User: new("company"), TenantID: new(""), ClientID: new(""), Secret: "secret", SecretExpires: new("")})
	b.Click("#new-route summary")
	b.Fill("#new-route [name=domain]", "b.test")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Viewport(1280, 1400)
		b.Screenshot(filepath.Join(dir, "routes.png"))
	}
	submit("#new-route", "Save", "The route was added.", apitypes.MailRouteChange{Domain: "b.test", Host: new("")})
	submit("#route-612e74657374", "Test route", "The test succeeded.", apitypes.MailRouteTest{Domain: "a.test"})
}
