// Package calendar implements the calendar, task and note pages of the webmail.
//
// It is an ordinary CalDAV client of the node: it reads and writes events with CalDAV requests on
// behalf of the user (program.go). Invitations, room bookings and shared calendars therefore work
// as they do for any other client, and there is no second scheduling path.
//
// Every page is complete HTML that works without JavaScript. With JavaScript, htmx updates only
// what changes during navigation, and calendar.js adds keyboard and mouse handling.
package calendar

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/undo"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mesh"
)

//go:embed pages
var pages embed.FS

//go:embed static
var static embed.FS

// Path is the URL path of the calendar's main page.
const Path = "/calendar"

// Calendar is a calendar that a user may read.
type Calendar struct {
	ID    string // as in the user's CalDAV URLs
	Name  string
	Owner Somebody
	Mine  bool // the user is the owner
	Write bool
	// Mailbox is the owner's.
	Mailbox mesh.MailboxID
	// IsMember is true for a calendar of a shared mailbox in which the user has full access.
	IsMember bool
	// Internet reports whether the calendar is a subscription.
	Internet bool
	Ink      string    // the color that its owner has chosen, or ""
	AsOf     time.Time // the last successful refresh, if refreshing has failed for a day
	// Readers are the colleagues with whom the user shares the calendar, sorted by name.
	Readers []Reader
	Links   []Link
}

// Reader is a colleague with whom a calendar is shared.
type Reader struct {
	Somebody
	Write bool
	// IsDelegate is true if the colleague gets copies of the owner's invitations, and CanBeDelegate if the owner can choose that.
	IsDelegate, CanBeDelegate bool
}

// Access is what a colleague may do with a calendar.
type Access string

// The access levels.
const (
	Hidden   Access = ""
	Readable Access = "read"
	Writable Access = "write"
)

// ErrNobody reports that a calendar cannot be shared with an address.
var ErrNobody = errors.New("not a user in this company")

// Somebody is a user, a group or a room.
type Somebody struct {
	Name, Address string
	Room          bool
	// IsTeam is true for a group, a mailing list or a shared mailbox, which can be invited but is not a colleague.
	IsTeam bool
	// Office and Seats describe a room. Seats is 0 if it is unknown.
	Office string
	Seats  int
}

// Times holds the busy times of a room or a colleague.
type Times struct {
	Busy []freebusy.Busy
	// Away reports that the office is unreachable; AsOf is then the time of the cached data.
	Away bool
	AsOf time.Time
	// Until, Hours and HasOwnHours are as in scheduling.Availability.
	Until       time.Time
	Hours       freebusy.Hours
	HasOwnHours bool
}

// Deps are the dependencies of the pages.
type Deps struct {
	// Program serves a CalDAV request on behalf of a user.
	Program func(http.ResponseWriter, *http.Request, portal.User)
	// Calendars returns the calendars that a user may read, the user's own first.
	Calendars func(portal.User) ([]Calendar, error)
	// StoredEvents reads a period of one of the user's own calendars from this office's store, which may hold a replica.
	// It may return other events too.
	StoredEvents func(who portal.User, calendar string, within freebusy.Interval) ([]*ical.Component, error)
	// Lists returns the calendars that accept tasks, including those that accept nothing else.
	Lists func(portal.User) ([]Calendar, error)
	// NoteLists returns those that accept notes.
	NoteLists func(portal.User) ([]Calendar, error)
	// Everybody returns the users, groups and rooms that can be invited, sorted by name.
	Everybody func() []Somebody
	// Groups holds the users' contact groups. It may be nil.
	Groups *groups.Service
	// Same reports whether two addresses belong to the same user.
	Same  func(a, b string) bool
	Times func(address string, within freebusy.Interval) Times
	// Hours returns a user's working hours, and whether the user has set them. It may be nil.
	Hours func(address string) (hours freebusy.Hours, isOwn bool)
	// Booking returns a room's restrictions for a user. Alike returns the rooms that can replace a
	// room, the most similar first.
	Booking func(room, who string) Booking
	Alike   func(room string) []Somebody
	// Meetings handles proposed times, which CalDAV lacks.
	Meetings Meetings
	// Share sets a colleague's access to one of the user's calendars. Its error may be ErrNobody.
	Share func(ctx context.Context, who portal.User, calendar, address string, may Access) error
	// SetDelegate starts or stops the copies of the user's invitations to a colleague. Its error may be ErrNobody.
	SetDelegate func(ctx context.Context, who portal.User, address string, getsCopies bool) error
	// Publish creates a link with a secret and returns its URL. Unpublish revokes a link by its ID.
	Publish   func(ctx context.Context, who portal.User, secret string, l Link) (address string, err error)
	Unpublish func(ctx context.Context, who portal.User, id string) error
	// Deleted returns the items recently deleted from the user's calendars, the latest first.
	Deleted func(portal.User) ([]Deleted, error)
	// Zone returns the company's time zone, which applies until a browser reports its own.
	Zone func() *time.Location
	Now  func() time.Time
	Log  *slog.Logger
}

// Pages serves the calendar.
type Pages struct {
	d     Deps
	pages layout.Templates
	undo  undo.Store[done]
}

// New returns the pages.
func New(d Deps) (*Pages, error) {
	ps, err := layout.New(pages, template.FuncMap{
		"iso":  func(t time.Time) string { return t.Format(time.DateOnly) },
		"hour": func(t time.Time) string { return t.Format("15:04") },
		"file": staticURLFunc(),
	})
	return &Pages{d: d, pages: ps, undo: undo.Store[done]{MaxActions: maxUndos, MaxSize: maxUndoBytes}}, err
}

// staticURLFunc returns a function that builds the URL of a style sheet or script. The URLs change
// when any file does, so that a browser does not render new pages with cached files of an older version.
func staticURLFunc() func(name string) string {
	h := sha256.New()
	h.Write(positionCSS())
	err := fs.WalkDir(static, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := static.ReadFile(path)
		h.Write(b)
		return err
	})
	if err != nil {
		panic(err) // the directory is embedded
	}
	sum := hex.EncodeToString(h.Sum(nil)[:4])
	return func(name string) string { return Path + "/static/" + name + "?" + sum }
}

// Static serves scripts and style sheets, which are the same for all users.
func (s *Pages) Static() http.Handler {
	sub, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // the directory is embedded
	}
	files, positions := http.StripPrefix(Path+"/static/", http.FileServerFS(sub)), positionCSS()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "max-age=3600")
		if strings.HasSuffix(r.URL.Path, "/places.css") {
			w.Header().Set("Content-Type", "text/css; charset=utf-8")
			w.Write(positions)
			return
		}
		files.ServeHTTP(w, r)
	})
}

// Page serves a page to a signed-in user.
type Page = func(http.ResponseWriter, *http.Request, portal.User)

// Pages returns the handlers by http.ServeMux pattern. Every change is a POST.
func (s *Pages) Pages() map[string]Page {
	return map[string]Page{
		"GET " + Path:              s.serve(s.show),
		"POST " + Path + "/show":   s.serve(s.choose),
		"GET " + Path + "/event":   s.serve(s.eventOrPopover),
		"POST " + Path + "/event":  s.serve(s.save),
		"POST " + Path + "/guests": s.serve(s.guestFields),
		"POST " + Path + "/move":   s.serve(s.move),
		"POST " + Path + "/undo":   s.serve(s.takeBack),
		"GET " + Path + "/task":    s.serve(s.task),
		"POST " + Path + "/task":   s.serve(s.changeTask),
		"POST " + Path + "/lists":  s.serve(s.changeLists),

		"GET " + Path + "/deleted":  s.serve(s.deleted),
		"POST " + Path + "/deleted": s.serve(s.restore),

		"GET " + Path + "/readers":  s.serve(s.readers),
		"POST " + Path + "/readers": s.serve(s.share),

		"POST " + Path + "/link":     s.serve(s.publish),
		"POST " + Path + "/link/end": s.serve(s.unpublish),
	}
}

const maxFormBytes = 1 << 20

// visit is one request of a signed-in user.
type visit struct {
	http.ResponseWriter
	*http.Request
	Who  portal.User
	Lang *i18n.Language
	Now  time.Time // in the user's time zone
}

func (v *visit) zone() *time.Location { return v.Now.Location() }

// serve adapts a handler, and renders its error as a page.
func (s *Pages) serve(page func(*visit) error) Page {
	return func(w http.ResponseWriter, r *http.Request, who portal.User) {
		v := s.newVisit(w, r, who)
		err := v.parseForm()
		if err != nil {
			err = &refusal{http.StatusRequestEntityTooLarge, i18n.Text("The form is too large to save. Shorten the description.")}
		} else {
			err = page(v)
		}
		if err == nil || r.Context().Err() != nil {
			return
		}
		x, ok := errors.AsType[*refusal](err)
		if !ok {
			s.d.Log.Error("calendar page failed", "path", r.URL.Path, "user", who.Address, "err", err)
			x = &refusal{http.StatusInternalServerError, i18n.Text("Something went wrong. Try again in a moment.")}
		}
		message := v.Lang.T(x.text)
		s.draw(v, x.code, "sorry.html", message, message)
	}
}

// refusal is an error for the user, whose text is a key of the translation catalogs.
type refusal struct {
	code int
	text string
}

func (x *refusal) Error() string { return x.text }

func (s *Pages) draw(v *visit, code int, page, title string, body any) error {
	return s.pages.Render(v.ResponseWriter, v.Request, code, page, layout.Page{Title: title, Section: "calendar", User: v.Who, Body: body})
}
