// Package apppasswords lets users and administrators create, list and revoke app passwords. It provides the API
// operations and the page Settings > App passwords. Package credentials defines the stored form, and the node's
// sign-in code accepts the passwords.
package apppasswords

import (
	"context"
	"embed"
	"html/template"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/webapp/autoconfig"
	"posthouse/appliance/webapp/layout"
	"posthouse/appliance/webapp/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Company reads the company's replicated configuration and checks an administrator's permissions.
type Company interface {
	// State returns the company's replicated configuration (users, groups, domains, offices).
	State() *domain.Machine
	// ActorName returns the name under which the caller in ctx appears in the audit log.
	ActorName(ctx context.Context) string
	// CheckCanAdminister returns a user-facing error if this office may not administer the company. Only an
	// office that can become the master may do so.
	CheckCanAdminister() error
	// CheckOfficeAccess returns an error if the caller in ctx may not manage the users of the given office.
	CheckOfficeAccess(ctx context.Context, home mesh.NodeID) error
	// Language returns the company's default language.
	Language() *i18n.Language
	// Now returns the current time in the company's time zone.
	Now() time.Time
}

// Offices identifies this office and reports which other offices it can reach.
type Offices interface {
	// Self returns this node's ID.
	Self() mesh.NodeID
	// IsReachable reports whether this node is connected to an office, directly or through another one.
	IsReachable(mesh.NodeID) bool
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Company Company
	Offices Offices
	// Edit has the master office apply a change to an account's credentials. Its errors can be
	// shown to the user.
	Edit func(context.Context, credentials.Account, credentials.Change) error
	// RequireSession wraps a page so that it is served at the user's home office, and only to a
	// browser session that has presented the user's second factor, if the user has one.
	RequireSession func(portal.Page) http.Handler
	// Permit returns an error if the access rules refuse a sign-in attempt; see signin.Gate.Permit.
	Permit func(signin.Attempt) error
	// Usage returns when each of a user's app passwords was last used, according to all reachable offices.
	Usage func(ctx context.Context, user mesh.ID) apitypes.CredentialUsage
	// Servers returns the mail client settings for an address.
	Servers func(address string) autoconfig.Servers
	// Language returns the language of the user who owns a mailbox. The mailbox must be hosted at this office.
	Language func(mesh.MailboxID) *i18n.Language
	// SendMail queues a message from this office. The subject and the text are in the language l.
	SendMail func(ctx context.Context, l *i18n.Language, to, subject, text string) error
	// Transport returns an HTTP transport for requests to the handlers that another office
	// registers in part.Part.OfficeHandlers. The requests are made on behalf of user, or of no one
	// if user is "".
	Transport func(to mesh.NodeID, user string) http.RoundTripper
	// Random is the source of cryptographically secure random bytes.
	Random io.Reader
	Log    *slog.Logger
}

// Service manages app passwords. It is safe for concurrent use.
type Service struct {
	d      Deps
	pages  layout.Templates
	setups setups
}

//go:embed pages
var pages embed.FS

// New parses the page templates and returns a Service.
func New(d Deps) (*Service, error) {
	templates, err := layout.New(pages, template.FuncMap{"protocols": formatProtocols,
		"caCertPath": func() string { return autoconfig.CACertPath }})
	return &Service{d: d, pages: templates}, err
}

// Part returns the API operations, user pages and handlers for other offices to register with the node.
func (s *Service) Part() part.Part {
	guard := http.NewCrossOriginProtection()
	return part.Part{
		Name: "app passwords",
		Ops: []api.Route{api.AppPasswords.Handle(s.list), api.CreateAppPassword.Handle(s.create),
			api.RevokeAppPassword.HandleWithConfirmation(s.confirmRevocation, s.revoke)},
		PublicHandlers: map[string]http.Handler{
			"GET " + settingsPath:              s.requireUser(s.serveSettings),
			"GET " + settingsPath + "/profile": s.requireUser(s.serveProfile),
			"POST " + settingsPath + "/create": guard.Handler(s.requireUser(s.serveCreate)),
			"POST " + settingsPath + "/done":   guard.Handler(s.requireUser(s.serveDone)),
			"POST " + settingsPath + "/revoke": guard.Handler(s.requireUser(s.serveRevoke)),
			// These need a code instead of a session; see phone.go.
			"GET " + scanPath:               http.HandlerFunc(s.serveScan),
			"POST " + scanPath:              guard.Handler(http.HandlerFunc(s.serveScanned)),
			"GET " + phonePath:              http.HandlerFunc(s.servePhone),
			"GET " + phonePath + "/profile": http.HandlerFunc(s.servePhoneProfile),
		},
		OfficeHandlers: map[string]http.Handler{
			"GET " + languagePath: http.HandlerFunc(s.serveLanguage),
			"POST " + setupPath:   http.HandlerFunc(s.serveSetup),
		},
	}
}

// cleanName removes surplus white space from a name as typed.
func cleanName(name string) string { return strings.Join(strings.Fields(name), " ") }

// generate returns a new app password for u, without storing it. Names are unique, so that a repeated request
// does not create a second password and an administrator can revoke one by name.
func (s *Service) generate(u *domain.User, name string) (stored credentials.AppPassword, password string, err error) {
	if err := credentials.CheckName(name); err != nil {
		return stored, "", err
	}
	for _, p := range credentials.AppPasswordsOf(u) {
		if strings.EqualFold(p.Name, name) {
			return stored, "", apitypes.Errorf(apitypes.Conflict, "app-password.exists",
				"An app password named “%s” already exists. Choose another name, or revoke the existing one first.", p.Name)
		}
	}
	return credentials.NewAppPassword(s.d.Random, u.ID, name, s.d.Company.Now())
}

// describe returns stored app passwords of u together with their last use.
func (s *Service) describe(ctx context.Context, u *domain.User, stored []credentials.AppPassword) apitypes.AppPasswordList {
	list := apitypes.AppPasswordList{Address: u.Address, AppPasswords: []apitypes.AppPassword{}}
	if len(stored) == 0 {
		return list
	}
	usage := s.d.Usage(ctx, u.ID)
	list.Unreachable = usage.Unreachable
	for _, p := range stored {
		x := apiAppPassword(p)
		if use, ok := usage.AppPasswords[p.ID]; ok {
			x.LastUsed = &use
		}
		list.AppPasswords = append(list.AppPasswords, x)
	}
	return list
}

func apiAppPassword(p credentials.AppPassword) apitypes.AppPassword {
	return apitypes.AppPassword{ID: p.ID, Name: p.Name, Created: time.Unix(p.Created, 0).UTC()}
}
