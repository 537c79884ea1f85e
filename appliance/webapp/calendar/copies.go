package calendar

import (
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/freebusy/ical"
)

// copyParam, in the URL of an event, names each copy of a meeting that is in several calendars, as CALENDAR/OBJECT.
const copyParam = "copy"

// maxMarks is how many calendars an entry marks by their initials.
const maxMarks = 3

// meetingCopy is a meeting in one of the calendars that have it.
type meetingCopy struct {
	Name      string // of the calendar
	Color     int
	URL       string // in a popover only
	IsCurrent bool   // the popover shows this copy
	reference string // the value of copyParam; "" for a busy time
	owner     Somebody
}

// Initials returns the initials of the calendar's owner.
func (c meetingCopy) Initials() string { return layout.Initials(c.owner.Name, c.owner.Address) }

// newCopy names the user's own calendar as colleagues see it, because it appears next to theirs.
func newCopy(l *i18n.Language, c ticked, reference string) meetingCopy {
	if c.Mine && !c.Internet {
		c.Mine = false
		c.Label = label(l, c.Calendar)
	}
	return meetingCopy{Name: c.Label, Color: c.Colour, reference: reference, owner: c.Owner}
}

// copyMarks shows on an entry which calendars have it.
type copyMarks struct {
	Shown []meetingCopy
	More  int
	Names string
}

// Marks returns nil if the entry is in only one calendar.
func (e *entry) Marks() *copyMarks {
	if len(e.copies) < 2 {
		return nil
	}
	var names []string
	for _, c := range e.copies {
		names = append(names, c.Name)
	}
	shown := len(e.copies)
	if shown > maxMarks {
		shown = maxMarks - 1
	}
	return &copyMarks{Shown: e.copies[:shown], More: len(e.copies) - shown, Names: strings.Join(names, ", ")}
}

// mergeDuplicates keeps one entry for a meeting that is in several calendars, preferably the user's own, and drops what colleagues
// have canceled or declined. A meeting that the user has declined stays apart from those of colleagues who attend it.
func mergeDuplicates(es []*entry) (out []*entry) {
	at := map[string]int{}
	absorb := func(e, other *entry) {
		e.Calendar += ", " + other.Calendar
		e.copies = append(e.copies, other.copies...)
	}
	for _, e := range es {
		if e.Off && !e.own {
			continue
		}
		key := e.uid + ical.UTC(e.Start) + ical.UTC(e.End)
		switch i, isKnown := at[key]; {
		case e.uid == "" || e.Off:
			out = append(out, e)
		case !isKnown:
			at[key] = len(out)
			out = append(out, e)
		case e.own && !out[i].own:
			absorb(e, out[i])
			out[i] = e
		default:
			absorb(out[i], e)
		}
	}
	meetings := slices.Clone(out)
	out = slices.DeleteFunc(out, func(e *entry) bool {
		if e.uid != "" || e.Link != "" {
			return false
		}
		i := slices.IndexFunc(meetings, e.isBusyFor)
		if i >= 0 && !slices.ContainsFunc(meetings[i].copies, func(c meetingCopy) bool { return c.owner.Address == e.who[0] }) {
			meetings[i].copies = append(meetings[i].copies, e.copies...)
		}
		return i >= 0
	})
	for _, e := range out {
		references := url.Values{}
		for _, c := range e.copies {
			if c.reference != "" {
				references.Add(copyParam, c.reference)
			}
		}
		if len(references[copyParam]) > 1 {
			e.Link += "&" + references.Encode()
		}
	}
	return out
}

// isBusyFor reports whether the busy time e is caused by the meeting m.
func (e *entry) isBusyFor(m *entry) bool {
	return m.uid != "" && !m.Off && m.Start.Equal(e.Start) && m.End.Equal(e.End) && slices.Contains(m.who, strings.ToLower(e.who[0]))
}

// requestedCopies returns the copies that the request names and whose calendars the user may read, if there are several.
// Opening a copy checks the user's access to it, as for any event.
func (s *Pages) requestedCopies(v *visit) (copies []meetingCopy, err error) {
	if !v.Form.Has(copyParam) {
		return nil, nil
	}
	all, err := s.ticked(v)
	for _, c := range all {
		i := slices.IndexFunc(v.Form[copyParam], func(reference string) bool { return strings.HasPrefix(reference, c.ID+"/") })
		if i < 0 || c.Room {
			continue
		}
		x, query := newCopy(v.Lang, c, v.Form[copyParam][i]), v.URL.Query()
		query.Del(popoverParam)
		query.Set("in", c.ID)
		query.Set("name", strings.TrimPrefix(x.reference, c.ID+"/"))
		x.URL, x.IsCurrent = Path+"/event?"+query.Encode(), c.ID == v.Form.Get("in")
		copies = append(copies, x)
	}
	if len(copies) < 2 {
		return nil, err
	}
	return copies, err
}
