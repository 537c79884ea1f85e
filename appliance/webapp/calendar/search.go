package calendar

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/access"
)

// maxFound limits the results, separately for upcoming and past events.
const maxFound = 100

// search fills the page with the events that contain all words of a text. A series is shown with its next or last occurrence.
func (s *Pages) search(v *visit, p *shown, cs []ticked, text string) {
	p.View, p.Title, p.Back = searched, text, Path+"?"+url.Values{"find": {text}}.Encode()
	words := strings.Fields(access.Fold(text))
	cs = slices.DeleteFunc(slices.Clone(cs), func(c ticked) bool { return c.Room })
	hits, failed := make([][]object, len(cs)), make([]error, len(cs))
	var wg sync.WaitGroup
	for i, c := range cs {
		s.goRead(&wg, &hits[i], &failed[i], func() ([]object, error) { return s.program(v).find(v.Context(), c.ID, []byte(everyEvent)) })
	}
	wg.Wait()
	today := midnight(v.Now, 0)
	for i, c := range cs {
		if failed[i] != nil {
			p.Notes = append(p.Notes, s.missing(v, c, failed[i]))
		}
		for _, o := range hits[i] {
			matches := func(e *ical.Component) bool { return !c.hides(o.Component, e) && containsWords(e, words) }
			if !slices.ContainsFunc(o.Events(), matches) {
				continue
			}
			x, ok := nearest(o.Component, today, func(x ical.Occurrence) bool { return matches(x.Event) })
			if !ok {
				continue
			}
			e := s.entry(v, c, o, x)
			e.Link += "&" + url.Values{"back": {p.Back}}.Encode()
			if x.End.After(today) {
				p.Coming = append(p.Coming, e)
			} else {
				p.Earlier = append(p.Earlier, e)
			}
		}
	}
	slices.SortStableFunc(p.Coming, func(a, b *entry) int { return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.Title, b.Title)) })
	slices.SortStableFunc(p.Earlier, func(a, b *entry) int { return cmp.Or(b.Start.Compare(a.Start), cmp.Compare(a.Title, b.Title)) })
	p.Coming, p.Earlier = p.Coming[:min(len(p.Coming), maxFound)], p.Earlier[:min(len(p.Earlier), maxFound)]
}

// containsWords reports whether all words appear in the texts or guests of an event or note.
func containsWords(e *ical.Component, words []string) bool {
	all := []string{e.Get("SUMMARY").Text(), e.Get("LOCATION").Text()}
	for _, p := range e.All("DESCRIPTION") {
		all = append(all, p.Text())
	}
	for _, a := range e.All("ATTENDEE") {
		all = append(all, a.Param("CN"), ical.Address(a))
	}
	text := access.Fold(strings.Join(all, "\n"))
	return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(text, w) })
}

// nearest returns the first wanted occurrence on or after day, or else the last one before it.
func nearest(o *ical.Component, day time.Time, wanted func(ical.Occurrence) bool) (x ical.Occurrence, ok bool) {
	first, last := day, day.Add(freebusy.Known)
	for _, e := range o.Events() {
		if s, ok := o.Stamp(e.Get("DTSTART"), day.Location()); ok && s.Time.Before(first) {
			first = s.Time
		} else if ok && !s.Time.Before(last) {
			last = s.Time.Add(time.Second)
		}
	}
	l, _ := o.Occurrences(day, last, day.Location())
	if i := slices.IndexFunc(l, wanted); i >= 0 {
		return l[i], true
	}
	l, _ = o.Occurrences(first, day, day.Location())
	for _, y := range slices.Backward(l) {
		if wanted(y) {
			return y, true
		}
	}
	return x, false
}
