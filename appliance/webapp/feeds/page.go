package feeds

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mesh/identity"
)

//go:embed pages
var pages embed.FS

// Path is the URL path of the subscriptions page.
const Path = "/calendar/internet"

// Pages returns the page and its form handlers, keyed by http.ServeMux pattern.
func (f *Feeds) Pages() map[string]portal.Page {
	return map[string]portal.Page{
		"GET " + Path:              f.serve(f.show),
		"POST " + Path + "/add":    f.serve(f.add),
		"POST " + Path + "/read":   f.serve(f.readNow),
		"POST " + Path + "/change": f.serve(f.change),
		"POST " + Path + "/remove": f.serve(f.remove),
	}
}

const (
	maxForm = 64 << 10 // bytes
	maxName = 200      // bytes
)

// pageData is the data of the page.
type pageData struct {
	Feeds       []feedRow
	Colors      []calendar.Colour
	RejectedURL string // shown again in the form for correction
	Error       string
	Notice      string
	Removed     *removed
}

// feedRow is a subscription on the page.
type feedRow struct {
	ID, Name   string
	Color      int // index into Colors
	Busy       bool
	EventCount int
	Address    string
	Status     string // localized refresh status
	Failing    bool
}

// removed describes a removed subscription, so that the user can add it again.
type removed struct {
	Name, Address string
	Color         int
	Busy          bool
}

// visit is one request of a signed-in user.
type visit struct {
	http.ResponseWriter
	*http.Request
	who  portal.User
	lang *i18n.Language
	now  time.Time // in the user's time zone
}

// serve calls page, and shows its error above the list.
func (f *Feeds) serve(page func(*visit) error) portal.Page {
	return func(w http.ResponseWriter, r *http.Request, who portal.User) {
		r.Body = http.MaxBytesReader(w, r.Body, maxForm)
		v := &visit{ResponseWriter: w, Request: r, who: who, lang: i18n.FromRequest(r),
			now: f.h.Now().In(layout.TimeZone(r, f.h.Company.TimeZone()))}
		err := cmp.Or(f.h.Lifecycle.CheckStarted(), r.ParseForm())
		if err == nil {
			err = page(v)
		}
		p, told := errors.AsType[*problem](err)
		switch {
		case err == nil || r.Context().Err() != nil:
		case told:
			err = f.render(v, http.StatusUnprocessableEntity, pageData{RejectedURL: v.PostForm.Get("address"), Error: say(v.lang, p.name, p.about)})
		case errors.Is(err, calendars.ErrNoCollection):
			err = f.render(v, http.StatusNotFound, pageData{Error: v.lang.T("This calendar no longer exists.")})
		default:
			f.h.Log.Error("calendar subscriptions page failed", "path", r.URL.Path, "user", who.Address, "err", err)
			http.Error(w, v.lang.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError)
			return
		}
		if err != nil && r.Context().Err() == nil {
			f.h.Log.Error("calendar subscriptions page failed", "path", r.URL.Path, "user", who.Address, "err", err)
		}
	}
}

func (f *Feeds) show(v *visit) error {
	p := pageData{}
	if v.Form.Has(portal.NotSavedParam) {
		p.Error = v.lang.T("Your change was not saved because you had to sign in first. Make the change again.")
	}
	return f.render(v, http.StatusOK, p)
}

// render renders the page with the user's subscriptions.
func (f *Feeds) render(v *visit, code int, p pageData) error {
	cs, err := f.h.Store.Calendars().Collections(v.who.Mailbox)
	if err != nil {
		return err
	}
	for _, c := range cs {
		if c.Feed == nil {
			continue
		}
		x := feedRow{ID: c.ID, Name: c.Name, Color: colorIndex(c), Busy: !c.Free, EventCount: c.Objects, Address: c.Feed.Address}
		x.Status, x.Failing = describeStatus(v, c.Feed)
		p.Feeds = append(p.Feeds, x)
	}
	p.Colors = calendar.Colours
	return f.pages.Render(v.ResponseWriter, v.Request, code, "internet.html",
		layout.Page{Title: v.lang.T("Calendar subscriptions"), Section: "calendar", User: v.who, Body: p})
}

// describeStatus describes when a calendar was last fetched or, if bad is true, since when and why that fails.
func describeStatus(v *visit, x *calendars.Feed) (text string, bad bool) {
	at := func(t time.Time) string {
		t = t.In(v.now.Location())
		if t.Format(time.DateOnly) == v.now.Format(time.DateOnly) {
			return v.lang.T("today at %s", v.lang.Time(t))
		}
		return v.lang.Date(t, "Monday, 2 January 15:04")
	}
	if !x.Read.IsZero() {
		text = v.lang.T("Last refreshed %s.", at(x.Read))
	}
	if x.Since.IsZero() {
		return text, false
	}
	text += " " + v.lang.T("This calendar has failed to refresh since %s.", at(x.Since)) + " " + say(v.lang, x.Problem, x.About)
	return strings.TrimSpace(text), true
}

// add fetches a calendar for the first time, and subscribes to it only if that succeeds.
func (f *Feeds) add(v *visit) error {
	m, typed := v.who.Mailbox, v.PostForm.Get("address")
	u, err := parseAddress(typed)
	if err != nil {
		return err
	}
	cs, err := f.h.Store.Calendars().Collections(m)
	if err != nil {
		return err
	}
	for _, c := range cs {
		if c.Feed != nil && c.Feed.Address == u.String() {
			return f.render(v, http.StatusOK, pageData{Notice: v.lang.T("You are already subscribed to “%s”.", c.Name)})
		}
	}
	x := calendars.Feed{Address: u.String()}
	file, err := f.fetch(v.Context(), m, &x)
	if p, ok := errors.AsType[*problem](err); ok && strings.HasPrefix(strings.ToLower(strings.TrimSpace(typed)), "webcal:") &&
		(p.name == away || p.name == unsafe) {
		u.Scheme = "http"
		x.Address = u.String()
		if again, bad := f.fetch(v.Context(), m, &x); bad == nil {
			file, err = again, nil
		}
	}
	if err != nil {
		return err
	}
	c := calendars.Collection{ID: "internet-" + identity.NewID().String(), Kind: calendars.Calendar, Components: []string{"VEVENT"},
		Name: nameOf(file.Calendar, v.PostForm.Get("name"), u), Free: !v.PostForm.Has("busy"), Feed: &x}
	c.Props = map[string]string{calendar.ColourProperty: cmp.Or(colorAt(v.PostForm.Get("colour")), fileColor(file.Calendar), unusedColor(cs))}
	if err := f.h.Store.Calendars().Make(v.Context(), m, c); errors.Is(err, calendars.ErrTooMany) {
		return &problem{name: tooMany}
	} else if err != nil {
		return err
	}
	x.Read = f.h.Now().Truncate(time.Second)
	x.Tried = x.Read
	if _, err = f.h.Store.Calendars().Fill(v.Context(), m, c.ID, file, x); err != nil { // the calendar is new, so dropping it loses nothing
		return errors.Join(full(err), f.h.Store.Calendars().Drop(context.WithoutCancel(v.Context()), m, c.ID))
	}
	f.arrived.Notify()
	return f.render(v, http.StatusOK, pageData{Notice: v.lang.T("Subscribed to “%s”.", c.Name)})
}

// nameOf returns the name that the user typed, or else the name in the file, or else the host name.
func nameOf(file *ical.Component, typed string, u *url.URL) string {
	for _, name := range []string{typed, file.Get("NAME").Text(), file.Get("X-WR-CALNAME").Text()} {
		if name = truncate(strings.TrimSpace(name)); name != "" {
			return name
		}
	}
	return u.Hostname()
}

// truncate truncates a long name at a character boundary.
func truncate(name string) string {
	for len(name) > maxName {
		_, n := utf8.DecodeLastRuneInString(name)
		name = name[:len(name)-n]
	}
	return name
}

// feed returns the subscription that a form names.
func (f *Feeds) feed(v *visit) (calendars.Collection, error) {
	c, err := f.h.Store.Calendars().Collection(v.who.Mailbox, v.PostForm.Get("in"))
	if err == nil && c.Feed == nil {
		err = calendars.ErrNoCollection
	}
	return c, err
}

func (f *Feeds) readNow(v *visit) error {
	c, err := f.feed(v)
	if err != nil {
		return err
	}
	n, err := f.read(v.Context(), v.who.Mailbox, c.ID, *c.Feed)
	if _, told := errors.AsType[*problem](err); told { // the page shows it next to the calendar
		return f.render(v, http.StatusOK, pageData{})
	} else if err != nil {
		return err
	}
	did := v.lang.T("“%s” is up to date.", c.Name)
	if n > 0 {
		did = v.lang.Count(n, "%d event in “%s” was updated.|%d events in “%s” were updated.", c.Name)
	}
	return f.render(v, http.StatusOK, pageData{Notice: did})
}

func (f *Feeds) change(v *visit) error {
	c, err := f.feed(v)
	if err != nil {
		return err
	}
	err = f.h.Store.Calendars().Change(v.Context(), v.who.Mailbox, c.ID, func(c *calendars.Collection) error {
		c.Name = cmp.Or(truncate(strings.TrimSpace(v.PostForm.Get("name"))), c.Name)
		c.Free = !v.PostForm.Has("busy")
		props := map[string]string{}
		for k, x := range c.Props {
			props[k] = x
		}
		// A color that a client has set stays until the user selects another one.
		if now := v.PostForm.Get("colour"); colorAt(now) != "" && colorAt(now) != calendar.Colours[colorIndex(*c)].Ink {
			props[calendar.ColourProperty] = colorAt(now)
		}
		c.Props = props
		return nil
	})
	if err != nil {
		return err
	}
	return f.render(v, http.StatusOK, pageData{Notice: v.lang.T("Saved.")})
}

func (f *Feeds) remove(v *visit) error {
	c, err := f.feed(v)
	if err != nil {
		return err
	}
	// Finish even if the user leaves the page, so that no partial calendar remains.
	if err := f.h.Store.Calendars().Drop(context.WithoutCancel(v.Context()), v.who.Mailbox, c.ID); err != nil {
		return err
	}
	return f.render(v, http.StatusOK, pageData{Notice: v.lang.T("Unsubscribed from “%s”.", c.Name),
		Removed: &removed{Name: c.Name, Address: c.Feed.Address, Color: colorIndex(c), Busy: !c.Free}})
}
