package ui

import (
	"context"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// routeWebhook registers the forms of the webhook and the heartbeat on the Alerts tab.
func (s *Server) routeWebhook(mux router) {
	s.routeActions(mux, map[string]action{
		"webhook-set": func(ctx context.Context, r *http.Request) (done, error) {
			change := apitypes.WebhookChange{URL: r.PostFormValue("url"), Format: r.PostFormValue("format")}
			return done{Back: alertSettingsPath}, api.SetWebhook.Do(ctx, s.node, change)
		},
		"heartbeat-set": func(ctx context.Context, r *http.Request) (done, error) {
			return done{Back: alertSettingsPath}, api.SetHeartbeat.Do(ctx, s.node, apitypes.HeartbeatChange{URL: r.PostFormValue("url")})
		},
		"heartbeat-remove": func(ctx context.Context, _ *http.Request) (done, error) {
			return done{Back: alertSettingsPath}, api.RemoveHeartbeat.Do(ctx, s.node, api.None{})
		},
		"webhook-test": func(ctx context.Context, _ *http.Request) (done, error) {
			return done{Back: alertSettingsPath, Message: i18n.Text("The webhook accepted the test alert. Check that it appears in the channel.")},
				api.TestWebhook.Do(ctx, s.node, api.None{})
		},
		"webhook-remove": func(ctx context.Context, _ *http.Request) (done, error) {
			return done{Back: alertSettingsPath}, api.RemoveWebhook.Do(ctx, s.node, api.None{})
		}})
}
