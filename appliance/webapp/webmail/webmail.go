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
	"net/http"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outage"
	"posthouse/appliance/webapp/undo"
	"posthouse/mailstore/access"
	"posthouse/mailstore/recent"
	"posthouse/mesh"
)

//go:embed pages
var pages embed.FS

//go:embed static
var static embed.FS

const staticPath = "/webmail/static/"

// Person is a possible recipient: a user, a contact, a group or a room.
type Person struct {
	Name, Address string
	Place         string // title and office, which tell people of one name apart
}

// Webmail serves the pages.
type Webmail struct {
	h      part.Host
	d      Deps
	pages  layout.Templates
	undo   undo.Store[actionResult]
	drafts *compose.Store

	openReplies sync.Map // openReply by replier
	previews    recent.Cache[previewKey, string]
	rows        recent.Cache[rowKey, *renderedRow]
}

// New returns the pages. It fails only if a template is invalid.
func New(h part.Host, d Deps) (*Webmail, error) {
	ps, err := layout.New(pages, functions)
	if err != nil {
		return nil, err
	}
	w := &Webmail{h: h, d: d, pages: ps, undo: undo.Store[actionResult]{MaxActions: maxUndos, MaxSize: maxUndoMessages}}
	w.previews.Generation = generationEntries
	w.rows.Generation = generationEntries
	w.drafts = compose.NewStore(compose.Deps{Rows: h.Store.Rows, Owners: d.Directory.Owners, Open: w.openAccount, IsSent: w.isSent,
		RowSpace: part.SettingsRows, MaxMessageBytes: h.Company.MaxMessageBytes, Now: h.Now, Log: h.Log})
	if d.Outbox != nil {
		d.Outbox.Attach(outboxDrafts{w})
	}
	return w, nil
}

// Part serves the pages to the users that sessions authenticates, and includes the outbox.
func (s *Webmail) Part(sessions *portal.Portal) part.Part {
	p := s.d.Outbox.Part()
	outboxRows := p.MailboxRows
	p.Name = "webmail"
	p.Run = append(p.Run, s.Run)
	p.HandoverRules = s.handoverRules()
	p.Calls = append(s.d.Unsubscribe.Calls(), replyingCall.Handle(s.h.Offices, s.serveReplying))
	p.MailboxRows = func(m mesh.MailboxID) []string { return append(MailboxRows(m), outboxRows(m)...) }
	p.PublicHandlers = sessions.RequireSessionsWithFallbacks(s.Pages(), s.d.Outage.Fallbacks(s.replicaPages(), s.Away()))
	p.PublicHandlers["GET "+staticPath] = Static()
	p.PublicHandlers["GET "+layout.Prefix] = layout.Static()
	p.PublicHandlers["GET "+layout.ManifestPath] = layout.Manifest(s.h.Company.Name)
	return p
}

// Run maintains the drafts until ctx ends.
func (s *Webmail) Run(ctx context.Context) error { return s.drafts.Run(ctx) }

// Static serves scripts and styles. They are the same for all users.
func Static() http.Handler { return layout.FileServer(static, "static", staticPath) }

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
	// Replica is set if Mail is the user's replica, because the home office is unreachable.
	Replica *outage.Replica

	documents Documents // may be nil
}

// serve opens the user's mailbox, calls page, and renders an error page if it fails.
func (s *Webmail) serve(page func(*request) error) Page {
	return func(w http.ResponseWriter, r *http.Request, who portal.User) {
		now := s.h.Now().In(layout.TimeZone(r, s.h.Company.TimeZone()))
		v := &request{ResponseWriter: w, Request: r, User: who, Lang: i18n.FromRequest(r), Now: now, documents: s.d.Documents}
		err := s.openMail(v)
		if err == nil {
			err = page(v)
		}
		if err == nil || r.Context().Err() != nil {
			return
		}
		message, code := access.UserMessage(err), http.StatusUnprocessableEntity
		if x := (*userError)(nil); errors.As(err, &x) {
			message, code = v.Lang.T(x.text), x.code
		} else if message == "" {
			s.h.Log.Error("webmail", "path", r.URL.Path, "user", who.Address, "err", err)
			message, code = v.Lang.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError
		}
		s.render(v, code, "error.html", frame{Title: message, User: who, Body: errorPage{message, mailPage(v.PostForm.Get("back")).String()}})
	}
}

func (s *Webmail) openMail(v *request) (err error) {
	v.Replica = outage.FromContext(v.Context())
	if v.Replica != nil {
		v.Mail = v.Replica.Mail
		return nil
	}
	v.Mail, err = s.d.Mail.OpenCombined(v.Context(), v.User)
	return err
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
