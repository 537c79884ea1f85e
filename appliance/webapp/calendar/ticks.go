package calendar

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
)

// ticked is a calendar in the sidebar, with a checkbox that selects whether it is shown.
type ticked struct {
	Calendar
	Label  string // the name shown to the user
	Room   bool   // or a colleague; only the busy times are known
	Key    string
	Colour int
	On     bool
}

// ticksCookie stores the keys of the checkboxes that differ from the default. Calendars are shown by default; rooms and
// colleagues' busy times are not.
const (
	ticksCookie = "posthouse-calendars"
	maxTicks    = 300
	keptFor     = 400 * 24 * time.Hour // the longest cookie lifetime in browsers
)

// label returns the name under which a user sees a calendar.
func label(l *i18n.Language, c Calendar) string {
	const first = "Calendar" // the name of the default calendar
	switch {
	case c.Mine && c.Name == first:
		return l.T("Calendar")
	case c.Mine:
		return l.RestoredName(c.Name)
	case c.Name == first:
		return c.Owner.Name
	}
	return c.Name + " · " + c.Owner.Name
}

func (s *Pages) ticked(v *visit) (all []ticked, err error) {
	cs, err := s.d.Calendars(v.Who)
	if err != nil {
		return nil, err
	}
	for _, c := range cs {
		all = append(all, ticked{Calendar: c, Label: label(v.Lang, c)})
	}
	var changed []string
	if c, err := v.Cookie(ticksCookie); err == nil {
		changed = strings.Split(c.Value, ".")
	}
	for _, x := range s.d.Everybody() {
		if id := "@" + x.Address; x.Room || !x.IsTeam && slices.Contains(changed, keyOf(id)) {
			all = append(all, ticked{Calendar: Calendar{ID: id, Name: x.Name, Owner: x}, Label: x.Name, Room: true})
		}
	}
	for i := range all {
		x := &all[i]
		x.Key = keyOf(x.ID)
		x.On = slices.Contains(changed, x.Key) == x.Room
	}
	assignColors(all)
	return all, nil
}

// assignColors gives the user's calendars their chosen colors, and distributes the remaining colors among the others.
// The first calendar is blue unless it has a color of its own.
func assignColors(all []ticked) {
	hasColor := func(c ticked) bool { return c.Internet || c.Mine && c.Ink != "" }
	uses := make([]int, len(Colours))
	for i, c := range all {
		if hasColor(c) {
			all[i].Colour = Nearest(c.Ink)
		}
		if hasColor(c) || i == 0 {
			uses[all[i].Colour]++
		}
	}
	for i, c := range all {
		if !hasColor(c) && i > 0 {
			all[i].Colour = slices.Index(uses, slices.Min(uses))
			uses[all[i].Colour]++
		}
	}
}

// keyOf returns a short key for a calendar, because the cookie holds many.
func keyOf(id string) string {
	h := sha256.Sum256([]byte(id))
	return hex.EncodeToString(h[:4])
}

// choose stores the selection and redirects back. It also selects a colleague whom the form names.
func (s *Pages) choose(v *visit) error {
	all, err := s.ticked(v)
	if err != nil {
		return err
	}
	var changed []string
	for _, x := range all {
		if slices.Contains(v.PostForm["on"], x.Key) == x.Room && len(changed) < maxTicks {
			changed = append(changed, x.Key)
		}
	}
	if name := strings.TrimSpace(v.PostForm.Get("with")); name != "" {
		who := func(x Somebody) (string, string) { return x.Name, x.Address }
		x, n := namesearch.Find(slices.DeleteFunc(some(s.d.Everybody(), false), func(x Somebody) bool { return x.IsTeam }), who, name)
		if n != 1 {
			return &refusal{http.StatusNotFound, i18n.Text("That name does not match exactly one person. Enter an email address instead.")}
		}
		if key := keyOf("@" + x.Address); !slices.Contains(changed, key) {
			changed = append(changed, key)
		}
	}
	http.SetCookie(v.ResponseWriter, &http.Cookie{Name: ticksCookie, Value: strings.Join(changed, "."), Path: Path, Secure: true,
		HttpOnly: true, SameSite: http.SameSiteLaxMode, MaxAge: int(keptFor.Seconds())})
	s.redirect(v, v.PostForm.Get("back"))
	return nil
}

// redirect redirects to a page of the calendar.
func (s *Pages) redirect(v *visit, to string) {
	u, err := url.Parse(to)
	if err != nil || u.Host != "" || u.Scheme != "" || u.Path != Path {
		u = &url.URL{Path: Path}
	}
	http.Redirect(v.ResponseWriter, v.Request, u.String(), http.StatusSeeOther)
}
