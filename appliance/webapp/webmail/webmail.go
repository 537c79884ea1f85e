// Package webmail implements the pages on which users read and write email in a browser. It is
// built on package access alone, so that a browser and a mail client see and do the same.
//
// Every page is complete HTML that works without JavaScript. With JavaScript, htmx fetches the next
// page and updates only what changed, mail.js adds keyboard shortcuts, and server-sent events make
// a page reload itself. The compose form posts to package compose, which stores drafts, and
// package outbox sends them; compose.js adds autosave and a rich text editor.
package webmail

import (
	"context"
	"embed"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/snooze"
	"posthouse/appliance/webapp/undo"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/freebusy"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

//go:embed pages
var pages embed.FS

//go:embed static
var static embed.FS

const staticPath = "/webmail/static/"

// Deps holds the dependencies of a Webmail.
type Deps struct {
	// Mail opens a user's mail, with the shared mailboxes. It needs only the user's ID and mailbox.
	Mail func(context.Context, portal.User) (access.Mail, error)
	// TrackStream, if not nil, registers an event stream and the function that ends it, until remove is called.
	TrackStream func(user mesh.ID, client netip.Addr, disconnect func()) (remove func())
	// Owners lists the users whose mailboxes are hosted at this office.
	Owners func() []compose.Owner
	// Senders lists the addresses that a user may send from, the primary one first.
	Senders func(portal.User) []string
	// Aliases lists the user's personal addresses besides the primary one. If it is nil, there are none.
	Aliases func(portal.User) []string
	// Domains lists the company's mail domains. It may be nil.
	Domains func() []string
	// Shared lists the mailboxes that a user shares with others. It may be nil.
	Shared func(portal.User) []SharedMailbox
	// SharedFolders lists the folders that a user has shared, and ShareFolder changes who has access.
	// Colleagues lists the users and groups with whom a folder can be shared.
	SharedFolders func(ctx context.Context, address string) ([]apitypes.SharedFolder, error)
	ShareFolder   func(context.Context, apitypes.FolderShare) (apitypes.SharedFolder, error)
	Colleagues    func(portal.User) []Person
	// Usage returns the size of a user's mailbox and its quota, in bytes; a quota of 0 is none. It may be nil.
	Usage func(portal.User) (used, quota int64, err error)
	// RetentionDays returns after how many days the messages in a mailbox's Trash and Junk are deleted, or 0 if
	// they are kept. It may be nil.
	RetentionDays func(address string) (trashDays, junkDays int)
	// Signature returns a user's default signature, or "". OwnSignatures returns the signatures of the
	// addresses in Senders that have their own, and may be nil.
	Signature     func(portal.User) (string, error)
	OwnSignatures func(portal.User) (map[string]compose.Signature, error)
	// People finds possible recipients by a part of their name or address: up to limit in the
	// company, and as many in the user's contacts.
	People func(ctx context.Context, who portal.User, find string, limit int) []Person
	// Groups holds the users' contact groups. It may be nil.
	Groups *groups.Service
	// Colleague returns the name and office of the user who has an address. Named reports whether a
	// user has that name, OurHost whether an office has that host name, and OurAddress whether an
	// address is in one of the company's domains.
	Colleague  func(address string) (name, office string, ok bool)
	Named      func(name string) bool
	OurHost    func(host string) bool
	OurAddress func(address string) bool
	// Check returns a *transport.Fault if a message from one address to another would be refused.
	Check func(ctx context.Context, who portal.User, from, to string) error
	// Outbox sends messages. Only tests that do not compose may leave it nil.
	Outbox     *outbox.Outbox
	MaxMessage func() int64 // bytes
	// Snooze holds snoozed messages. Only tests that do not snooze may leave it nil.
	Snooze *snooze.Service
	// Unsubscribe leaves mailing lists. Only tests that do not unsubscribe may leave it nil.
	Unsubscribe *unsubscribe.Service
	// Recall withdraws sent messages. If it is nil, none can be recalled.
	Recall Recaller
	// Rules holds the users' blocked and allowed senders. Only tests that do not change them may leave it nil.
	Rules func() *rules.Store
	// AutoReply returns a user's automatic reply, and SetAutoReply replaces it. Tests may leave both nil.
	AutoReply    func(portal.User) (AutoReply, error)
	SetAutoReply func(context.Context, portal.User, AutoReply) error
	// Away returns the name of a user's unreachable home office, and since when it is unreachable.
	// KeepSent queues a copy of a message for the user's Sent folder there.
	Away     func(portal.User) (office string, since time.Time)
	KeepSent func(ctx context.Context, who portal.User, text []byte) error
	// Meeting describes the calendar part of a message and its state in the user's calendar, or returns nil.
	// Reply answers it with a PARTSTAT and an optional comment, and returns the previous answer.
	Meeting func(who portal.User, part []byte) (*schedule.Meeting, error)
	Reply   func(ctx context.Context, who portal.User, part []byte, answer, comment string) (before string, err error)
	// Delegation serves the copies of colleagues' invitations. Only tests without such messages may leave it nil.
	Delegation Delegation
	// ApplyToCalendar adds or removes the events of a calendar part; see calendars.Store.ApplyMessage.
	ApplyToCalendar func(ctx context.Context, who portal.User, part []byte) (events int, undo func(context.Context) error, err error)
	// DeleteFromCalendar is the same for calendars.Store.DeleteMessageEvents.
	DeleteFromCalendar func(ctx context.Context, who portal.User, part []byte) (events int, undo func(context.Context) error, err error)
	// Busy returns when a user is busy, with titles except for private events.
	Busy func(who portal.User, within freebusy.Interval) ([]freebusy.Busy, error)
	// Sent reports the delivery status of a user's sent messages, as far as it is known when ctx ends. It may be nil.
	Sent func(ctx context.Context, who portal.User, ms []apitypes.SentMessage) (apitypes.DeliveryReport, error)
	Rows func() *rows.Store
	// Zone is the company's time zone, for users whose browser has not reported one.
	Zone func() *time.Location
	Now  func() time.Time
	Log  *slog.Logger
}

// Person is a possible recipient: a user, a contact, a group or a room.
type Person struct {
	Name, Address string
	Place         string // title and office, which tell people of one name apart
}

// Webmail serves the pages.
type Webmail struct {
	d      Deps
	pages  layout.Templates
	undo   undo.Store[actionResult]
	drafts *compose.Store
}

// New returns the pages.
func New(d Deps) (*Webmail, error) {
	ps, err := layout.New(pages, functions)
	if err != nil {
		return nil, err
	}
	w := &Webmail{d: d, pages: ps, undo: undo.Store[actionResult]{MaxActions: maxUndos, MaxSize: maxUndoMessages}}
	w.drafts = compose.NewStore(compose.Deps{Rows: d.Rows, Owners: d.Owners, Open: w.openAccount, IsSent: w.isSent,
		RowSpace: part.SettingsRows, MaxMessageBytes: d.MaxMessage, Now: d.Now, Log: d.Log})
	if d.Outbox != nil {
		d.Outbox.Attach(outboxDrafts{w})
	}
	return w, nil
}

// Run maintains the drafts until ctx ends.
func (s *Webmail) Run(ctx context.Context) error {
	s.migrateImageRows(ctx)
	return s.drafts.Run(ctx)
}

// Static serves scripts and styles. They are the same for all users.
func (s *Webmail) Static() http.Handler { return layout.FileServer(static, "static", staticPath) }

// Page serves a page to a signed-in user.
type Page = func(http.ResponseWriter, *http.Request, portal.User)

// Pages returns the pages for users with a mailbox, by http.ServeMux pattern. Only POST requests change anything.
func (s *Webmail) Pages() map[string]Page {
	return map[string]Page{
		"GET /webmail":           s.serve(s.showPage),
		"GET /webmail/file":      s.serve(s.download),
		"GET /webmail/view":      s.serve(s.view),
		"POST /webmail/pictures": s.serve(s.saveImageSetting),
		"GET /webmail/events":    s.serve(s.events),
		"GET /webmail/write":     s.serve(s.showCompose),
		"POST /webmail/write":    s.serve(s.postCompose),
		"GET /webmail/people":    s.serve(s.suggestRecipients),
		"POST /webmail/act":      s.serve(s.act),
		"GET /webmail/folders":   s.serve(s.folders),
		"POST /webmail/folders":  s.serve(s.changeFolders),
		"GET /webmail/share":     s.serve(s.share),
		"POST /webmail/share":    s.serve(s.changeSharing),
		"GET /webmail/files":     s.serve(s.downloadAll),

		"GET /webmail/templates":  s.serve(s.showTemplates),
		"POST /webmail/templates": s.serve(s.changeTemplates),
	}
}

// request is one HTTP request of a signed-in user, with its response writer.
type request struct {
	http.ResponseWriter
	*http.Request
	User portal.User
	Mail access.Mail
	Lang *i18n.Language
	Now  time.Time // in the user's time zone
}

// serve opens the user's mailbox, calls page, and renders an error page if it fails.
func (s *Webmail) serve(page func(*request) error) Page {
	return func(w http.ResponseWriter, r *http.Request, who portal.User) {
		v := &request{ResponseWriter: w, Request: r, User: who, Lang: i18n.FromRequest(r), Now: s.d.Now().In(layout.TimeZone(r, s.d.Zone()))}
		mail, err := s.d.Mail(r.Context(), who)
		if err == nil {
			v.Mail = mail
			err = page(v)
		}
		if err == nil || r.Context().Err() != nil {
			return
		}
		message, code := access.UserMessage(err), http.StatusUnprocessableEntity
		if x := (*userError)(nil); errors.As(err, &x) {
			message, code = v.Lang.T(x.text), x.code
		} else if message == "" {
			s.d.Log.Error("webmail", "path", r.URL.Path, "user", who.Address, "err", err)
			message, code = v.Lang.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError
		}
		s.render(v, code, "error.html", frame{Title: message, User: who, Body: errorPage{message, mailPage(v.PostForm.Get("back")).String()}})
	}
}

// errorPage is the data of error.html: the message, and the URL of the Back link.
type errorPage struct{ Message, Back string }

// userError is an error whose text is shown to the user, translated, with an HTTP status code.
type userError struct {
	code int
	text string
}

func (x *userError) Error() string { return x.text }

// frame is the data that every page passes to the shared layout.
type frame = layout.Page

func (s *Webmail) render(v *request, code int, page string, f frame) error {
	f.Section = "mail"
	allowEditorStyles(v)
	return s.pages.Render(v.ResponseWriter, v.Request, code, page, f)
}
