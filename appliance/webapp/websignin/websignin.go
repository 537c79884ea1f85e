// Package websignin lets users sign in to their pages at any office. It connects package portal to the node: it signs and ends
// browser sessions, renders the sign-in page, and carries HTTP requests between offices.
package websignin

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
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// serviceWeb serves the HTTPS handlers to other nodes. A request either carries its own credentials or names a user whom the
// calling office has authenticated.
const serviceWeb = "web/1"

// Logins verifies passwords.
type Logins interface {
	// AuthenticateHTTP implements portal.Deps.Authenticate.
	AuthenticateHTTP(context.Context, signin.Request) (portal.User, error)
}

// Directory finds users.
type Directory interface {
	// UserByLogin looks up a user by sign-in name: an email address or an LDAP account name.
	UserByLogin(name string) (*domain.User, bool)
}

// Settings holds the local users' languages and display settings.
type Settings interface {
	// Rules returns their store, which is nil until the node has opened its storage.
	Rules() *rules.Store
}

// Logo is the company logo.
type Logo interface {
	// URL returns its address, or "" if there is none.
	URL() string
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Logins    Logins
	Directory Directory
	Gate      portal.Gate
	Settings  Settings
	Logo      Logo
	// Sign signs data with this office's key, for verification by identity.VerifySignature.
	Sign func(purpose string, data []byte) []byte
	// ReferralURL returns the address at which the users of an unreachable home can read their mail, or "". It may be nil.
	ReferralURL func(home mesh.NodeID) string
	// OnAuthenticated is called for each authenticated request.
	OnAuthenticated func(*http.Request)
	// OnSessionUse is called at the user's home for each request with a valid session. It may be nil.
	OnSessionUse func(signin.Attempt)
}

// Service is the web sign-in of an office. It is safe for concurrent use.
type Service struct {
	h      part.Host
	d      Deps
	state  *domain.Machine
	portal *portal.Portal
	login  layout.LoginRenderer
	pages  layout.Templates
}

// New returns a Service. It fails only if a template is invalid.
func New(h part.Host, d Deps) (*Service, error) {
	login, err := layout.NewLoginRenderer()
	if err != nil {
		return nil, err
	}
	templates, err := layout.New(pages, nil)
	if err != nil {
		return nil, err
	}
	p := &Service{h: h, d: d, state: h.Company.State(), login: login, pages: templates}
	p.portal = p.newPortal()
	return p, nil
}

// Portal returns the portal that authenticates requests for end-user pages.
func (p *Service) Portal() *portal.Portal { return p.portal }

// PortalUser converts a user record to the portal.User type that the pages use.
func PortalUser(u *domain.User) portal.User {
	account, _ := accounts.LinkedAdminID(u)
	return portal.User{ID: u.ID, Mailbox: u.Mailbox, Address: u.Address, Name: u.Name, PasswordVersion: u.CredVersion, Home: u.Home,
		IsAdmin: !account.IsZero(), NotBefore: credentials.FactorsOf(u).NotBefore}
}

// Display returns a local user's formats and theme.
func (p *Service) Display(m mesh.MailboxID) (formats i18n.Formats, theme string) {
	d, err := p.d.Settings.Rules().Display(m)
	if err != nil {
		p.h.Log.Warn("cannot read user's display settings", "mailbox", m, "err", err)
	}
	return i18n.Formats{Hour12: d.Hour12, DaysBeforeMonday: d.DaysBeforeMonday}, d.Theme
}

func (p *Service) newPortal() *portal.Portal {
	return portal.New(portal.Deps{
		Self: p.h.Offices.Self, NodeName: p.state.OfficeName, Authenticate: p.d.Logins.AuthenticateHTTP,
		RenderLogin: p.renderLogin, RenderUnavailable: p.RenderUnavailable, Log: p.h.Log,
		HomeOffice: func(address string) mesh.NodeID {
			if u, ok := p.d.Directory.UserByLogin(address); ok {
				return u.Home
			}
			return 0
		},
		OnAuthenticated: p.d.OnAuthenticated,
		OnSessionUse:    p.d.OnSessionUse,
		Gate:            p.d.Gate,
		ProviderEpoch:   func() string { return signin.ProviderEpoch(p.state) },
		CompanyName:     p.h.Company.Name,
		LogoURL:         p.d.Logo.URL,
		Language: func(who portal.User) string {
			code, err := p.d.Settings.Rules().Language(who.Mailbox)
			if err != nil {
				p.h.Log.Warn("cannot read user's language", "user", who.Address, "err", err)
			}
			return code
		},
		SetLanguage: func(ctx context.Context, who portal.User, code string) error {
			if u, ok := p.state.User(who.ID); !ok || u.Home != p.h.Offices.Self() {
				return nil // at another office, only the browser stores the choice
			}
			return p.d.Settings.Rules().SetLanguage(ctx, who.Mailbox, code)
		},
		Display: func(who portal.User) (i18n.Formats, string) { return p.Display(who.Mailbox) },
		LookupUser: func(id mesh.ID) (portal.User, bool) {
			u, ok := p.state.User(id)
			if !ok || u.Disabled {
				return portal.User{}, false
			}
			return PortalUser(u), true
		},
		Sessions: sessions{p}, CheckStarted: p.h.Lifecycle.CheckStarted, WaitUntilCaughtUp: p.h.Company.WaitUntilCaughtUp, Now: p.h.Now,
		IsUnreachable: func(id mesh.NodeID) bool { return !p.h.Offices.IsOnline(id) },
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
	return api.NewStreamTransport(actor, func(ctx context.Context) (net.Conn, error) { return p.h.Offices.Dial(ctx, to, serviceWeb, class) })
}

// Part returns the feature that lets users open their pages at any office, for registration
// with the node. The paths function returns the handlers that other offices may call, keyed by
// http.ServeMux pattern. It is called when the node starts running.
func (p *Service) Part(paths func() map[string]http.Handler) part.Part {
	streams := api.NewStreamServer()
	return part.Part{
		Name:           "portal",
		Securing:       part.NothingToSecure("accounts.LockOut removes the credentials and ends the sessions"),
		PublicHandlers: map[string]http.Handler{portal.LoginPath: p.portal.Login(), portal.LogoutPath: p.portal.Logout()},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Groups|domain.Values) != 0 {
				p.portal.NotifyChanged()
			}
		},
		Services: []part.Service{{Name: serviceWeb, Serve: func(ctx context.Context, c *link.Conn) error {
			return streams.Serve(ctx, c, func(name string) apitypes.Actor {
				// As with sign-ins, a home is trusted for its own users and a candidate for all users.
				if u, ok := p.state.Login(name); ok && (u.Home == c.Peer() || p.h.Offices.IsCandidate(c.Peer())) {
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
			}), p.h.Log)
		}},
	}
}
