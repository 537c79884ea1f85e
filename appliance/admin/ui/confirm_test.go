package ui

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestAButtonAsksAPersonBeforeHarmAndAScriptNever(t *testing.T) {
	s, ops := newServer(t)
	var revoked []string
	revoke := api.RevokeNode.HandleWithConfirmation(func(_ context.Context, name string) (apitypes.Confirmation, error) {
		if name == "nowhere" {
			return apitypes.Confirmation{}, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no such office.")
		}
		return apitypes.Confirmation{Text: "It has 15 people.", ActionLabel: "Revoke " + name, RequiredInput: name,
			SuccessMessage: name + " is revoked."}, nil
	}, api.NoResult(func(_ context.Context, name string) error { revoked = append(revoked, name); return nil }))
	d := s.d
	d.API = append(ops.served(), revoke)
	d.Metrics = prometheus.NewRegistry()
	d.Lifecycle.SetStage("")
	s, err := New(d)
	if err != nil {
		t.Fatal(err)
	}
	h := s.PublicHandler()
	cookie := login(t, h)
	press := func(form string, headers ...string) (*http.Response, string) {
		resp := browser(h, "POST", "/act/node-revoke", form, cookie, headers...)
		body, _ := io.ReadAll(resp.Body)
		return resp, string(body)
	}
	person := []string{"Sec-Fetch-Site", "same-origin"}
	for _, tc := range []struct{ form, want string }{
		{"name=plzen", "<h1>Revoke plzen?</h1><p>It has 15 people."},
		{"name=plzen&confirm=yes", "The text you entered does not match plzen. No changes were made."},
		{"name=nowhere", "There is no such office."},
	} {
		if resp, body := press(tc.form, person...); !strings.Contains(body, tc.want) || len(revoked) > 0 {
			t.Errorf("%s: %s, revoked %q, no %q in\n%s", tc.form, resp.Status, revoked, tc.want, body)
		}
	}
	resp, _ := press("name=plzen&confirm=PLZEN", person...)
	if at := resp.Header.Get("Location"); len(revoked) != 1 || at != "/system?said=yes" {
		t.Errorf("revoked %q, then %q", revoked, at)
	}
	for _, said := range []bool{true, false} {
		body, _ := io.ReadAll(browser(h, "GET", "/system?said=yes", "", cookie).Body)
		if strings.Contains(string(body), `role="status">plzen is revoked.</p>`) != said {
			t.Errorf("the page says what was done: %v, want %v\n%s", !said, said, body)
		}
	}
	if resp, _ := press("name=brno"); len(revoked) != 2 || resp.Header.Get("Location") != "/system" {
		t.Errorf("a script is asked: %s", resp.Status)
	}
}
