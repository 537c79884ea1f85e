// Package preferences implements the five Settings pages of the webmail and their subpages, where users
// manage their own settings and see their mailbox usage. Other packages store and apply the
// settings.
//
// The pages work without JavaScript. Package portal authenticates the requests.
package preferences

import (
	"context"
	"embed"
	"html/template"
	"log/slog"
	"net/http"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
)

//go:embed pages
var pages embed.FS

// Deps holds the dependencies of the Settings pages.
type Deps struct {
	// Rules returns the user's mail settings, such as forwarding and the automatic reply.
	Rules func(context.Context, portal.User) (apitypes.MailRules, error)
	// SetRules changes the settings that Rules returns.
	SetRules func(context.Context, portal.User, apitypes.MailRulesChange) error
	// SetPassword verifies the old password and sets the new one.
	SetPassword func(r *http.Request, user portal.User, old, password string) error
	// CountLinks returns the number of the user's public calendar links.
	CountLinks func(portal.User) (int, error)
	// RevokeLinks revokes all of the user's public calendar links.
	RevokeLinks func(context.Context, portal.User) error
	// PhoneNumbers returns the user's phone numbers in the company address list.
	PhoneNumbers func(portal.User) PhoneNumbers
	// SetPhoneNumbers changes the user's phone numbers in the company address list.
	SetPhoneNumbers func(ctx context.Context, user portal.User, phone, mobile string) error
	// WorkingHours returns the user's working hours, which are zero until SetWorkingHours has stored some.
	WorkingHours func(portal.User) (scheduling.WorkingHours, error)
	// SetWorkingHours stores the user's working hours and publishes them to the other offices.
	SetWorkingHours func(context.Context, portal.User, scheduling.WorkingHours) error
	// Servers returns the server settings for the user's mail client.
	Servers func(portal.User) autoconfig.Servers
	// ListDeleted returns a page of the user's deleted messages, most recently deleted first, and
	// the total number of deleted messages.
	ListDeleted func(user portal.User, offset, limit int) (ms []DeletedMail, total int, err error)
	// RestoreDeleted restores the deleted messages with the given keys, or all of them if keys is
	// nil. It returns the number of restored messages.
	RestoreDeleted func(ctx context.Context, user portal.User, keys []string) (int, error)
	// RuleStore returns the store of the local users' rules and sender lists.
	RuleStore func() *rules.Store
	// SetRuleList replaces the user's rules.
	SetRuleList func(context.Context, portal.User, []rules.Rule) error
	// IsForwardingBlocked reports whether the company forbids forwarding to an address.
	IsForwardingBlocked func(address string) bool
	// RuleJobs tests rules on existing messages and applies them.
	RuleJobs *rulejob.Service
	// OpenMail opens the user's mailbox on behalf of that user.
	OpenMail func(context.Context, portal.User) (access.Mail, error)
	// Mailbox returns the user's mailbox directly from this office's mail store.
	Mailbox func(portal.User) (*mailstore.Mailbox, error)
	// ListQuarantined returns the user's messages that were quarantined as spam, and the names of
	// the offices that did not respond.
	ListQuarantined func(context.Context, portal.User) (ms []apitypes.QuarantinedMessage, unreachable []string, err error)
	// ReleaseQuarantined delivers a message that was quarantined as spam to the user.
	ReleaseQuarantined func(ctx context.Context, user portal.User, office, id string) error
	// ServeSignatures serves the page for the signatures of the user's addresses, and SaveSignature
	// handles its forms. They use the same URL paths as the main Settings page and its signature
	// form, because offices with an older version do not forward other paths.
	ServeSignatures, SaveSignature Page
	// OwnSignatures returns the signatures of the addresses that do not use the default one.
	OwnSignatures func(portal.User) (map[string]compose.Signature, error)
	// CanImport reports whether users can import mail from the company's previous mail server.
	CanImport func() bool
	// HasMailingLists, if not nil, reports whether the company has a mailing list.
	HasMailingLists func() bool
	// RenderUnavailable renders a page that explains why a request cannot be served now; see
	// portal.Deps.RenderUnavailable.
	RenderUnavailable func(w http.ResponseWriter, r *http.Request, reason, retryURL string)
	// Now returns the current time in the company's time zone, which determines when automatic
	// replies start and end.
	Now func() time.Time
	Log *slog.Logger
}

// Preferences serves the Settings pages.
type Preferences struct {
	d       Deps
	pages   layout.Templates
	sources []layout.DeviceSource
}

// New parses the templates of the Settings pages. Use Pages to get their handlers.
func New(d Deps) (*Preferences, error) {
	ps, err := layout.New(pages, template.FuncMap{"isInProgress": isInProgress, "link": newLink})
	return &Preferences{d: d, pages: ps}, err
}

// Page handles a request from a signed-in user.
type Page = func(http.ResponseWriter, *http.Request, portal.User)

// Pages returns the handlers, keyed by http.ServeMux pattern. All changes use POST.
func (p *Preferences) Pages() map[string]Page {
	return map[string]Page{
		"GET /me": p.ServeSettings, "GET /me/deleted": p.ServeDeleted,
		"POST /me/deleted/restore": p.RestoreDeleted,
		"POST /me/deleted":         p.RestoreDeleted, // for a page that was opened before an update
		"POST /me/vacation":        p.SetAutoReply,
		"POST /me/forward":         p.SetForward,
		"POST /me/numbers":         p.SetPhoneNumbers,
		"POST /me/password":        p.SetPassword,
		"POST /me/invitations":     p.SetInvitations,
		"POST /me/signature":       p.SetSignature,
		"GET /me/rules":            p.ServeRules,
		"POST /me/rules/change":    p.ChangeRules,
		"GET /me/rules/edit":       p.EditRule,
		"POST /me/rules/edit":      p.SaveRule,
		"GET /me/senders":          p.ServeSenders,
		"POST /me/senders/set":     p.SetSender,
		"GET /me/space":            p.ServeStorage,
		"GET /me/held":             p.ServeQuarantine,
		"POST /me/held/deliver":    p.ReleaseQuarantined,
	}
}

// StyleSheetHandler returns a handler for the style sheet of the Settings pages.
func (p *Preferences) StyleSheetHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, pages, "pages/settings.css") })
}

func (p *Preferences) render(w http.ResponseWriter, r *http.Request, code int, name string, x layout.Page) {
	x.Title, x.Section = i18n.FromRequest(r).T(x.Title), "settings"
	p.pages.Respond(p.d.Log, w, r, code, name, x)
}
