package scheduling

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/users/portal"
	"posthouse/freebusy"
)

const offered = 8 // times

// MaxPeople limits the guests in one search.
const MaxPeople = 200

// question holds the search parameters from the form.
type question struct {
	People  []string // email addresses
	Seats   int      // required room capacity; 0 if no room is needed
	Minutes int
	From    time.Time // first day to search, in the user's time zone
	After   time.Time // suggest only later times; zero for no limit
	Title   string
}

// choice is a time that is offered.
type choice struct {
	freebusy.Interval
	Rooms []Invitee // free rooms that are large enough, smallest first
}

type findBody struct {
	question
	Candidates []Invitee // users who can be added
	Chosen     []Invitee
	Unmatched  string // an entered name that did not match exactly one user
	Searched   bool
	answer
	Zone            clock
	Error           string
	UnreachableHome string // see Deps.UnreachableHome
}

// answer is the result of a search.
type answer struct {
	Choices []choice
	Bars    []Bar
	Offers  []Stretch // the choices on that day
	Day     time.Time // the day that Bars shows
	Notes   []string
}

// read parses the form. wrong describes an invalid value, or is "".
func (p *Planner) read(r *http.Request) (q question, wrong i18n.Text) {
	zone := layout.TimeZone(r, p.d.TimeZone())
	q = question{Minutes: 60, Title: strings.TrimSpace(r.FormValue("title"))}
	for _, a := range r.Form["who"] {
		if !slices.Contains(q.People, a) && !slices.Contains(r.Form["without"], a) {
			q.People = append(q.People, a)
		}
	}
	if n, err := strconv.Atoi(r.FormValue("minutes")); err == nil && n > 0 && n <= 600 {
		q.Minutes = n
	}
	if n, err := strconv.Atoi(r.FormValue("seats")); err == nil && n > 0 && n < 10_000 {
		q.Seats = n
	}
	now := p.d.Now().In(zone)
	q.From = time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, zone)
	if d, err := time.ParseInLocation(time.DateOnly, r.FormValue("from"), zone); err == nil && d.After(q.From) {
		q.From = d
	}
	if n, err := strconv.ParseInt(r.FormValue("after"), 10, 64); err == nil && n > 0 && n < 1<<35 {
		q.After = time.Unix(n, 0)
	}
	if len(q.People) > MaxPeople {
		return q, i18n.Text("You can check availability for up to 200 people at a time.")
	}
	return q, ""
}

// Durations returns the meeting lengths that the form offers, in minutes.
func (b *findBody) Durations() []int {
	all := []int{15, 30, 45, 60, 90, 120, 180, 240, b.Minutes}
	slices.Sort(all)
	return slices.Compact(all)
}

// LastEnd returns the end of the last suggestion. There must be one.
func (b *findBody) LastEnd() time.Time { return b.Choices[len(b.Choices)-1].End }

// LaterURL returns the URL of the next page of suggestions.
func (b *findBody) LaterURL() string {
	v := url.Values{"who": b.People, "minutes": {strconv.Itoa(b.Minutes)}, "seats": {strconv.Itoa(b.Seats)}, "title": {b.Title},
		"from": {b.From.Format(time.DateOnly)}, "after": {strconv.FormatInt(b.LastEnd().Unix(), 10)}}
	return "/plan?" + v.Encode()
}

// ServeFindTime serves the page that suggests meeting times.
func (p *Planner) ServeFindTime(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, 64<<10)
	l := i18n.FromRequest(r)
	q, wrong := p.read(r)
	b := findBody{question: q, Searched: r.Form.Has("minutes"), Zone: clockAt(l, q.From),
		UnreachableHome: p.d.UnreachableHome(user)}
	if r.URL.Query().Has(portal.NotSavedParam) {
		b.Error = l.T("No invitations were sent. Search for a time again.")
	}
	for _, s := range p.d.Invitees() {
		if !s.IsRoom && !strings.EqualFold(s.Address, user.Address) {
			b.Candidates = append(b.Candidates, s)
		}
	}
	for _, typed := range namesearch.Split(r.FormValue("add")) {
		x, say := named(b.Candidates, typed)
		if say != "" {
			b.Unmatched, b.Error = typed, l.T(say, typed)
		} else if !slices.Contains(b.People, x.Address) && len(b.People) < MaxPeople {
			b.People = append(b.People, x.Address)
		}
	}
	for _, s := range b.Candidates {
		if slices.Contains(b.People, s.Address) {
			b.Chosen = append(b.Chosen, s)
		}
	}
	switch {
	case wrong != "":
		b.Error = l.T(wrong)
	case b.Searched:
		b.answer = p.search(l, b.question, user)
	}
	p.render(w, r, http.StatusOK, "find.html", layout.Page{Title: "Find a time", Section: calendar, User: user, Body: &b})
}

// named finds the invitee that a typed name or address means, or explains why it cannot.
func named(all []Invitee, typed string) (found Invitee, wrong i18n.Text) {
	found, n := namesearch.Find(all, func(s Invitee) (string, string) { return s.Name, s.Address }, typed)
	switch n {
	case 0:
		return found, i18n.Text("No colleague matches “%s”.")
	case 1:
		return found, ""
	}
	return found, i18n.Text("More than one colleague matches “%s”. Select one from the list.")
}

// search returns the first times that suit all attendees, with notes about them.
func (p *Planner) search(l *i18n.Language, q question, who portal.User) (out answer) {
	names := map[string]string{who.Address: who.Name}
	var rooms []Invitee
	for _, s := range p.d.Invitees() {
		names[s.Address] = s.Name
		if s.IsRoom && q.Seats > 0 && s.Capacity >= q.Seats {
			rooms = append(rooms, s)
		}
	}
	slices.SortStableFunc(rooms, func(a, b Invitee) int { return cmp.Compare(a.Capacity, b.Capacity) })
	zone, now := q.From.Location(), p.d.Now()
	from := q.From
	if from.Before(now) {
		from = now
	}
	if from.Before(q.After) {
		from = q.After
	}
	until := from.Add(60 * 24 * time.Hour)
	since := q.From // the bars show the whole day
	if now.Before(since) {
		since = now
	}
	people := append([]string{who.Address}, q.People...)
	known := make([]Availability, len(people))
	for i, a := range people {
		names[a] = cmp.Or(names[a], a)
		t := p.d.Availability(a, freebusy.Interval{Start: since, End: until})
		if known[i] = t; t.Until.IsZero() {
			out.Notes = append(out.Notes, l.T("There is no availability information for %s.", names[a]))
			continue
		}
		if t.Until.Before(until) {
			last := l.Date(t.Until.In(zone), "2 January 2006")
			out.Notes = append(out.Notes, l.T("The availability of %s is known only until %s.", names[a], last))
		}
		if t.Unreachable {
			as := l.Date(t.AsOf.In(zone), "Monday, 2 January 15:04")
			out.Notes = append(out.Notes, l.T("The office that hosts %s is unreachable. Showing availability as of %s.", names[a], as))
		}
	}
	known[0] = known[0].ForViewer(zone)
	length := time.Duration(q.Minutes) * time.Minute
	taken := make([]Availability, len(rooms))
	for i, r := range rooms {
		taken[i] = p.d.Availability(r.Address, freebusy.Interval{Start: since, End: until})
	}
	times, isCompromise := SuggestOrCompromise(known, freebusy.Interval{Start: from.In(zone), End: until}, length, 500)
	if isCompromise {
		out.Notes = append(out.Notes, l.T("No time fits everyone’s working hours. These times are outside them for some guests."))
	}
	for _, i := range times {
		c := choice{Interval: i}
		for n, r := range rooms {
			if !slices.ContainsFunc(taken[n].Busy, func(b freebusy.Busy) bool { return b.Overlaps(i) }) {
				c.Rooms = append(c.Rooms, r)
			}
		}
		if q.Seats > 0 && len(c.Rooms) == 0 {
			continue
		}
		if out.Choices = append(out.Choices, c); len(out.Choices) == offered {
			break
		}
	}

	out.Day = q.From
	if len(out.Choices) > 0 {
		at := out.Choices[0].Start.In(zone)
		out.Day = time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, zone)
	}
	line := Timeline{Day: out.Day, FirstHour: firstHour, LastHour: lastHour}
	for _, c := range out.Choices {
		if s := line.Stretch(c.Interval); s.W > 0 {
			out.Offers = append(out.Offers, s)
		}
	}
	for i, a := range people {
		name := names[a]
		if a == who.Address {
			name = l.T("You§availability")
		}
		out.Bars = append(out.Bars, line.Bar(l, name, known[i]))
	}
	for i, r := range rooms[:min(len(rooms), 3)] {
		out.Bars = append(out.Bars, line.Bar(l, r.Name, taken[i]))
	}
	return out
}
