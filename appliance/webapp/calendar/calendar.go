// Package calendar implements the calendar and task pages of the webmail.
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
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/layout"
	"posthouse/appliance/webapp/portal"
	"posthouse/freebusy"
)

//go:embed pages
var pages embed.FS

//go:embed static
var static embed.FS

// Path is the page that the navigation leads to.
const Path = "/calendar"

// Calendar is one that a person may read.
type Calendar struct {
	ID    string // as in the addresses that the person's calendar programs use
	Name  string
	Owner Somebody
	Mine  bool // the owner is the person who asks
	Write bool
	// IsMember is true for a calendar of a shared mailbox in which the user has full access.
	IsMember bool
	// Internet says that an own calendar is read from there, and Ink is its colour.
	Internet bool
	Ink      string
	AsOf     time.Time // when it was read last, if that has not been possible for a day
	// Readers are the colleagues who see an own calendar, by name.
	Readers []Reader
	Links   []Link
}

// Reader is a colleague who sees a calendar.
type Reader struct {
	Somebody
	Write bool
}

// Access is what a colleague may do with a calendar.
type Access string

// The ways to show a calendar.
const (
	Hidden   Access = ""
	Readable Access = "read"
	Writable Access = "write"
)

// ErrNobody says that a calendar cannot be shown to who has that address.
var ErrNobody = errors.New("not a user in this company")

// Somebody is a person, a group or a room.
type Somebody struct {
	Name, Address string
	Room          bool
}

// Times is when a room is taken.
type Times struct {
	Busy []freebusy.Busy
	// Away says that the office cannot be reached, and AsOf from when the times are.
	Away bool
	AsOf time.Time
}

// Deps are what the pages need.
type Deps struct {
	// Program answers a request of a person's calendar program.
	Program func(http.ResponseWriter, *http.Request, portal.User)
	// Calendars are those that somebody may read, the own ones first.
	Calendars func(portal.User) ([]Calendar, error)
	// Lists are those of them that take tasks, and the lists that take nothing else.
	Lists func(portal.User) ([]Calendar, error)
	// Everybody lists whom somebody may invite, by name.
	Everybody func() []Somebody
	// Groups holds the users' contact groups. It may be nil.
	Groups *groups.Service
	// Same reports whether two addresses are one person's.
	Same  func(a, b string) bool
	Times func(address string, within freebusy.Interval) Times
	// Booking says whether and when somebody may book a room; Alike are the rooms that can stand in for
	// one, the most similar first.
	Booking func(room, who string) Booking
	Alike   func(room string) []Somebody
	// Share shows an own calendar to a colleague, or no more. Its error may be ErrNobody.
	Share func(ctx context.Context, who portal.User, calendar, address string, may Access) error
	// Publish makes a link with a secret, and returns its address; Unpublish ends one by its id.
	Publish   func(ctx context.Context, who portal.User, secret string, l Link) (address string, err error)
	Unpublish func(ctx context.Context, who portal.User, id string) error
	// Deleted is what somebody has deleted lately from the own calendars, the last first.
	Deleted func(portal.User) ([]Deleted, error)
	// Zone is the company's time zone, for who has not told another one.
	Zone func() *time.Location
	Now  func() time.Time
	Log  *slog.Logger
}

// Pages serves the calendar.
type Pages struct {
	d     Deps
	pages layout.Templates
	undo  undos
}

// New returns the pages.
func New(d Deps) (*Pages, error) {
	ps, err := layout.New(pages, template.FuncMap{
		"iso":  func(t time.Time) string { return t.Format(time.DateOnly) },
		"hour": func(t time.Time) string { return t.Format("15:04") },
		"file": version(),
	})
	return &Pages{d: d, pages: ps}, err
}

// version returns what writes the address of a style or script. It differs when one of them does, so that
// a browser that keeps the files of an older version does not draw new pages with them.
func version() func(name string) string {
	h := sha256.New()
	h.Write(places())
	err := fs.WalkDir(static, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := static.ReadFile(path)
		h.Write(b)
		return err
	})
	if err != nil {
		panic(err) // the folder is part of the program
	}
	sum := hex.EncodeToString(h.Sum(nil)[:4])
	return func(name string) string { return Path + "/static/" + name + "?" + sum }
}

// Static serves scripts and styles. They are the same for everybody.
func (s *Pages) Static() http.Handler {
	sub, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // the folder is part of the program
	}
	files, places := http.StripPrefix(Path+"/static/", http.FileServerFS(sub)), places()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "max-age=3600")
		if strings.HasSuffix(r.URL.Path, "/places.css") {
			w.Header().Set("Content-Type", "text/css; charset=utf-8")
			w.Write(places)
			return
		}
		files.ServeHTTP(w, r)
	})
}

// Page serves a page to somebody who is logged in.
type Page = func(http.ResponseWriter, *http.Request, portal.User)

// Pages are the pages, by pattern of http.ServeMux. What changes something is a POST.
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
		"POST " + Path + "/deleted": s.serve(s.bringBack),

		"GET " + Path + "/readers":  s.serve(s.readers),
		"POST " + Path + "/readers": s.serve(s.share),

		"POST " + Path + "/link":     s.serve(s.publish),
		"POST " + Path + "/link/end": s.serve(s.unpublish),
	}
}

const maxForm = 1 << 20 // bytes

// visit is one request of a person.
type visit struct {
	http.ResponseWriter
	*http.Request
	Who  portal.User
	Lang *i18n.Language
	Now  time.Time // in the zone in which the person reads times
}

func (v *visit) zone() *time.Location { return v.Now.Location() }

// serve shows what went wrong in a page.
func (s *Pages) serve(page func(*visit) error) Page {
	return func(w http.ResponseWriter, r *http.Request, who portal.User) {
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		v := &visit{ResponseWriter: w, Request: r, Who: who, Lang: i18n.FromRequest(r), Now: s.d.Now().In(layout.TimeZone(r, s.d.Zone()))}
		err := r.ParseForm()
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
		said := v.Lang.T(x.text)
		s.draw(v, x.code, "sorry.html", said, said)
	}
}

// refusal is an error with a text of the files of texts.
type refusal struct {
	code int
	text string
}

func (x *refusal) Error() string { return x.text }

func (s *Pages) draw(v *visit, code int, page, title string, body any) error {
	return s.pages.Render(v.ResponseWriter, v.Request, code, page, layout.Page{Title: title, Section: "calendar", User: v.Who, Body: body})
}
