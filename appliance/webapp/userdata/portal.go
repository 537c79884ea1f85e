package userdata

import (
	"context"
	"net"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// serviceWeb serves the HTTPS handlers to other nodes. A request either carries its own credentials or names a user whom the
// calling office has authenticated.
const serviceWeb = "web/1"

// PortalUser converts a user record to the portal.User type that the pages use.
func PortalUser(u *domain.User) portal.User {
	account, _ := accounts.LinkedAdminID(u)
	return portal.User{ID: u.ID, Mailbox: u.Mailbox, Address: u.Address, Name: u.Name, PasswordVersion: u.CredVersion, Home: u.Home,
		IsAdmin: !account.IsZero(), NotBefore: credentials.FactorsOf(u).NotBefore}
}

// Display returns a local user's formats and theme.
func (p *Service) Display(m mesh.MailboxID) (formats i18n.Formats, theme string) {
	d, err := p.rules.Display(m)
	if err != nil {
		p.NewLogger("portal").Warn("cannot read user's display settings", "mailbox", m, "err", err)
	}
	return i18n.Formats{Hour12: d.Hour12, DaysBeforeMonday: d.DaysBeforeMonday}, d.Theme
}

func (p *Service) newPortal() *portal.Portal {
	return portal.New(portal.Deps{
		Self: p.Offices.Self, NodeName: p.state.OfficeName, Authenticate: p.Authenticate, RenderLogin: p.pages.RenderLogin,
		RenderUnavailable: p.pages.RenderUnavailable, Log: p.NewLogger("portal"),
		HomeOffice: func(address string) mesh.NodeID {
			if u, ok := p.FindUser(address); ok {
				return u.Home
			}
			return 0
		},
		OnAuthenticated: p.OnAuthenticated,
		Gate:            p.Gate,
		ProviderEpoch:   func() string { return signin.ProviderEpoch(p.state) },
		CompanyName:     p.Company.Name,
		LogoURL:         p.LogoURL,
		Language: func(who portal.User) string {
			code, err := p.rules.Language(who.Mailbox)
			if err != nil {
				p.NewLogger("portal").Warn("cannot read user's language", "user", who.Address, "err", err)
			}
			return code
		},
		SetLanguage: func(ctx context.Context, who portal.User, code string) error {
			if u, ok := p.state.User(who.ID); !ok || u.Home != p.Offices.Self() {
				return nil // at another office, only the browser stores the choice
			}
			return p.rules.SetLanguage(ctx, who.Mailbox, code)
		},
		Display: func(who portal.User) (i18n.Formats, string) { return p.Display(who.Mailbox) },
		LookupUser: func(id mesh.ID) (portal.User, bool) {
			u, ok := p.state.User(id)
			if !ok || u.Disabled {
				return portal.User{}, false
			}
			return PortalUser(u), true
		},
		Sessions: sessions{p}, CheckStarted: p.Lifecycle.CheckStarted, WaitUntilCaughtUp: p.Company.WaitUntilCaughtUp, Now: p.Now,
		IsUnreachable: func(id mesh.NodeID) bool { return !p.Offices.IsOnline(id) },
		Transport:     func(to mesh.NodeID) http.RoundTripper { return p.Transport(to, "") },
	})
}

// Transport returns an HTTP transport to the handlers that another node serves on its HTTPS port.
// Requests are made on behalf of actor, a user who is hosted at this node. Pass "" if the requests
// carry their own credentials.
func (p *Service) Transport(to mesh.NodeID, actor string) http.RoundTripper {
	return p.transport(to, actor, link.Client)
}

// BulkTransport is like Transport, but for large transfers that must not delay interactive
// requests.
func (p *Service) BulkTransport(to mesh.NodeID, actor string) http.RoundTripper {
	return p.transport(to, actor, link.Bulk)
}

func (p *Service) transport(to mesh.NodeID, actor string, class link.Class) http.RoundTripper {
	return api.NewStreamTransport(actor, func(ctx context.Context) (net.Conn, error) { return p.Offices.Dial(ctx, to, serviceWeb, class) })
}

// PortalPart returns the feature that lets users open their pages at any office, for registration
// with the node. The paths function returns the handlers that other offices may call, keyed by
// http.ServeMux pattern. It is called when the node starts running.
func (p *Service) PortalPart(paths func() map[string]http.Handler) part.Part {
	streams := api.NewStreamServer()
	return part.Part{
		Name:           "portal",
		PublicHandlers: map[string]http.Handler{portal.LoginPath: p.portal.Login(), portal.LogoutPath: p.portal.Logout()},
		OnArrival:      p.fileSentCopy,
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Groups|domain.Values) != 0 {
				p.portal.NotifyChanged()
			}
		},
		Services: []part.Service{{Name: serviceWeb, Serve: func(ctx context.Context, c *link.Conn) error {
			return streams.Serve(ctx, c, func(name string) apitypes.Actor {
				// As with sign-ins, a home is trusted for its own users and a candidate for all users.
				if u, ok := p.state.Login(name); ok && (u.Home == c.Peer() || p.Offices.IsCandidate(c.Peer())) {
					return apitypes.Actor{Name: u.Address}
				}
				return apitypes.Actor{}
			})
		}}},
		Run: []func(context.Context) error{func(ctx context.Context) error {
			mux := http.NewServeMux()
			for pattern, h := range paths() {
				mux.Handle(pattern, h)
			}
			return streams.Run(ctx, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				ctx := portal.WithPeerOrigin(r.Context())
				if u, ok := p.state.Login(apitypes.ActorFromContext(ctx).Name); ok {
					ctx = portal.WithUser(ctx, PortalUser(u))
				}
				mux.ServeHTTP(w, r.WithContext(ctx))
			}), p.NewLogger("portal"))
		}},
	}
}
