// Package scheduling implements the pages for finding a meeting time and viewing room availability.
// Choosing a time opens the event form of package calendar, whose availability grid uses this
// package's bars and suggestions.
//
// The pages work without JavaScript. Package portal authenticates the requests.
package scheduling

import (
	"embed"
	"html/template"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
)

//go:embed pages
var pages embed.FS

// Invitee is a user or room that can be invited.
type Invitee struct {
	// Address and Name are the invitee's email address and display name.
	Address, Name string
	// IsRoom is true for a room and false for a user.
	IsRoom bool
	// Capacity is the number of seats in a room.
	Capacity int
}

// Availability is the free/busy information of a user or room.
type Availability struct {
	// Busy lists the periods in which the user or room is busy.
	Busy  []freebusy.Busy
	Until time.Time // end of the period that Busy covers
	// Unreachable is set if the home office is unreachable, in which case Busy may be out of date.
	Unreachable bool
	// AsOf is when Busy was last known to be current.
	AsOf time.Time
	// Hours are the working hours. They are zero for a room, which is available at any time.
	Hours freebusy.Hours
	// HasOwnHours is true if the user has set Hours, which are otherwise the company's default.
	HasOwnHours bool
}

// ForViewer adapts the availability of the signed-in user, whose default hours apply in the time zone of the browser.
func (a Availability) ForViewer(zone *time.Location) Availability {
	if !a.HasOwnHours {
		a.Hours = freebusy.Office(zone)
	}
	return a
}

// Deps holds the dependencies of the scheduling pages.
type Deps struct {
	// Invitees returns the users and rooms that can be invited, sorted by name.
	Invitees func() []Invitee
	// Availability returns the free/busy information for an address.
	Availability func(address string, within freebusy.Interval) Availability
	// UnreachableHome returns the name of the user's home office if that office is unreachable and
	// this office is serving the user instead. Otherwise it returns "".
	UnreachableHome func(portal.User) string
	// TimeZone returns the company's time zone, which is used if the browser has not reported its
	// own.
	TimeZone func() *time.Location
	Now      func() time.Time
	Log      *slog.Logger
}

// Planner serves the pages for finding a meeting time and a free room.
type Planner struct {
	d     Deps
	pages layout.Templates
}

// New parses the templates of the scheduling pages and returns the Planner that serves them.
func New(d Deps) (*Planner, error) {
	ps, err := layout.New(pages, template.FuncMap{
		"iso":  func(t time.Time) string { return t.Format(time.DateOnly) },
		"hour": func(t time.Time) string { return t.Format("15:04") }, // for fields and URLs
		"at":   func(page string, day time.Time) nav { return nav{page, day} },
	})
	return &Planner{d, ps}, err
}

// StyleSheetHandler returns a handler for the style sheet of the scheduling pages.
func (p *Planner) StyleSheetHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, pages, "pages/plan.css") })
}

const calendar = "calendar" // part of the navigation

// nav links to the other pages for the same day, unless the day is zero.
type nav struct {
	Page string
	Day  time.Time
}

func (p *Planner) render(w http.ResponseWriter, r *http.Request, code int, name string, x layout.Page) {
	x.Title = i18n.FromRequest(r).T(x.Title)
	p.pages.Respond(p.d.Log, w, r, code, name, x)
}

// clock tells a page the time zone and format of its times.
type clock struct {
	At     time.Time
	Offset int // seconds east of UTC at that time
	Name   string
	lang   *i18n.Language
}

// Time formats a time of day for the user.
func (c clock) Time(t time.Time) string { return c.lang.Time(t) }

// Hour returns the label of a full hour.
func (c clock) Hour(hour int) string { return HourLabel(c.lang, hour) }

func clockAt(l *i18n.Language, t time.Time) clock {
	_, offset := t.Zone()
	return clock{At: t, Offset: offset, Name: layout.TimeZoneName(t), lang: l}
}

// cell is a part of a room's day.
type cell struct {
	Span          int // in half hours
	Busy          bool
	Start, End    time.Time
	Title         string
	ContinuesFree bool // follows another free cell, so keyboard navigation skips it
}

type roomDay struct {
	Invitee
	Cells []cell
	Note  string
}

// ServeRooms serves the page that shows the availability of all rooms on one day.
func (p *Planner) ServeRooms(w http.ResponseWriter, r *http.Request, user portal.User) {
	l, zone := i18n.FromRequest(r), layout.TimeZone(r, p.d.TimeZone())
	now := p.d.Now().In(zone)
	day := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, zone)
	if d, err := time.ParseInLocation(time.DateOnly, r.FormValue("day"), zone); err == nil {
		day = d
	}
	b := struct {
		Day, PrevDay, NextDay time.Time
		Hours                 []int
		Rooms                 []roomDay
		Zone                  clock
	}{Zone: clockAt(l, day), Day: day, PrevDay: day.AddDate(0, 0, -1), NextDay: day.AddDate(0, 0, 1)}
	for h := firstHour; h < lastHour; h++ {
		b.Hours = append(b.Hours, h)
	}
	for _, s := range p.d.Invitees() {
		if !s.IsRoom {
			continue
		}
		t := p.d.Availability(s.Address, freebusy.Interval{Start: day, End: day.AddDate(0, 0, 1)})
		x := roomDay{Invitee: s}
		if t.Unreachable {
			x.Note = l.T("as of %s", l.Time(t.AsOf.In(zone)))
		}
		for half := 2 * firstHour; half < 2*lastHour; half++ {
			i := freebusy.Interval{Start: time.Date(day.Year(), day.Month(), day.Day(), 0, 30*half, 0, 0, zone)}
			i.End = i.Start.Add(30 * time.Minute)
			at := slices.IndexFunc(t.Busy, func(b freebusy.Busy) bool { return b.Overlaps(i) })
			c := cell{Span: 1, Busy: at >= 0}
			if c.Start = i.Start; c.Busy {
				c.Start, c.End, c.Title = t.Busy[at].Start.In(zone), t.Busy[at].End.In(zone), t.Busy[at].Title
			} else if n := len(x.Cells); n > 0 {
				c.ContinuesFree = !x.Cells[n-1].Busy
			}
			if n := len(x.Cells); n > 0 && x.Cells[n-1].Busy == c.Busy && x.Cells[n-1].Start.Equal(c.Start) {
				x.Cells[n-1].Span++
				continue
			}
			x.Cells = append(x.Cells, c)
		}
		b.Rooms = append(b.Rooms, x)
	}
	p.render(w, r, http.StatusOK, "rooms.html", layout.Page{Title: "Rooms", Section: calendar, User: user, Body: b})
}
