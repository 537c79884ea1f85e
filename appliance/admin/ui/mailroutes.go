package ui

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// routeCard is a route on the Mail delivery tab. The card without a domain adds a route.
type routeCard struct {
	apitypes.MailRoute
	ID        string // of the card's element
	CanChange bool
	// CanConnect is set if the administrator may open "Connect to the Internet".
	CanConnect bool
}

func (s *Server) loadRouteCards(ctx context.Context) (cards []routeCard, _ error) {
	routes, err := api.MailRoutes.Call(ctx, s.node)
	canChange := api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.ChangeMailRoute)
	canConnect := api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.CheckInternet)
	for _, r := range routes {
		id := fmt.Sprintf("route-%x", r.Domain)
		if r.Domain == apitypes.DefaultRoute {
			id = "smart-host"
		}
		cards = append(cards, routeCard{r, id, canChange, canConnect})
	}
	if canChange {
		cards = append(cards, routeCard{ID: "new-route", CanChange: true})
	}
	return cards, err
}

// routeMailRoutes registers the forms of the routes' cards.
func (s *Server) routeMailRoutes(mux router) {
	d := done{Back: mailSettingsPath}
	s.routeActions(mux, map[string]action{
		"provider": func(ctx context.Context, r *http.Request) (done, error) {
			return done{Back: mailSettingsPath, Message: i18n.Text("Saved.")}, api.ChangeMailRoute.Do(ctx, s.node, routeChange(r))
		},
		"route-add": func(ctx context.Context, r *http.Request) (done, error) {
			return d, api.AddMailRoute.Do(ctx, s.node, routeChange(r))
		},
		"route-remove": func(ctx context.Context, r *http.Request) (done, error) {
			return d, api.RemoveMailRoute.Do(ctx, s.node, apitypes.MailRouteRef{Domain: r.PostFormValue("domain")})
		},
		"route-test": func(ctx context.Context, r *http.Request) (done, error) {
			return done{Back: mailSettingsPath, Message: i18n.Text("The test succeeded. No mail was sent.")},
				api.TestMailRoute.Do(ctx, s.node, apitypes.MailRouteTest{Domain: r.PostFormValue("domain")})
		}})
}

// routeChange reads a route's form. An empty password keeps the current one, and an empty server clears the other fields.
func routeChange(r *http.Request) apitypes.MailRouteChange {
	c := apitypes.MailRouteChange{Domain: r.PostFormValue("domain"), Host: cmp.Or(given(r, "smarthost"), new(""))}
	if *c.Host != "" {
		c.TLS, c.User = ifPresent(r, "tls"), cmp.Or(given(r, "user"), new(""))
		c.TenantID, c.ClientID, c.Secret = ifPresent(r, "tenant"), ifPresent(r, "client"), *cmp.Or(given(r, "password"), new(""))
		c.SecretExpires = ifPresent(r, "secret-expires")
	}
	return c
}
