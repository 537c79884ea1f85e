package calendars

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Link lets anyone who has its secret read a calendar. The secret itself is not stored.
type Link struct {
	Calendar string `cbor:"1,keyasint"` // ID of the collection
	// Details is true if the link shows the details of public events. Otherwise it shows only when the owner is busy.
	Details bool      `cbor:"2,keyasint,omitempty"`
	For     string    `cbor:"3,keyasint,omitempty"` // the owner's note on who has the link
	Made    time.Time `cbor:"4,keyasint"`
}

// MaxLinks limits a user's links, and maxNoteBytes the length of Link.For.
const (
	MaxLinks     = 50
	maxNoteBytes = 200
)

// minSecret is the length of an unguessable secret: 26 characters of base 32 are 130 bits.
const minSecret = 26

// Publish creates a link. Publishing the same secret again replaces that link.
func (s *Store) Publish(ctx context.Context, m mesh.MailboxID, secret string, l Link) error {
	if len(secret) < minSecret || len(secret) > 2*minSecret || len(l.For) > maxNoteBytes {
		return ErrPlace
	}
	return s.update(ctx, m, func(t *rows.Tx) error {
		c, err := s.collection(t, m, l.Calendar)
		if err != nil {
			return err
		}
		if c.Kind != Calendar || c.Feed != nil {
			return ErrPlace
		}
		n, there := 0, false
		if err := scan(t, in(m).link(""), func(id string, _ Link) bool { n++; there = there || id == hash(secret); return true }); err != nil {
			return err
		}
		if n >= MaxLinks && !there {
			return ErrTooMany
		}
		put(t, in(m).link(hash(secret)), l)
		return nil
	})
}

// Links returns a user's links by ID. The IDs are not secret.
func (s *Store) Links(m mesh.MailboxID) (map[string]Link, error) {
	all := map[string]Link{}
	return all, scan(s.d.Rows, in(m).link(""), func(id string, l Link) bool { all[id] = l; return true })
}

// Unpublish revokes a link. It does nothing if the link does not exist.
func (s *Store) Unpublish(ctx context.Context, m mesh.MailboxID, id string) error {
	if strings.Contains(id, "/") {
		return nil
	}
	return s.update(ctx, m, func(t *rows.Tx) error { t.Delete(in(m).link(id)); return nil })
}

// Published is a calendar as seen through a link.
type Published struct {
	Link
	Collection
	// Version changes whenever the output of File does.
	Version string

	store  *Store
	person Person
	now    time.Time
}

// Published returns the calendar for a secret, or ErrNoCollection.
func (s *Store) Published(m mesh.MailboxID, secret string) (*Published, error) {
	p, here := s.d.Person(m)
	l, ok, err := get[Link](s.d.Rows, in(m).link(hash(secret)))
	if err != nil || !ok || !here {
		return nil, errors.Join(err, ErrNoCollection)
	}
	c, err := s.Collection(m, l.Calendar)
	if err != nil {
		return nil, err
	}
	generation, err := s.Generation(m)
	now := s.d.Now()
	return &Published{Link: l, Collection: c, store: s, person: p, now: now,
		Version: hash(fmt.Sprint(publishedForm, " "+generation+" ", c.Rev, c.Name, l.Details, now.Format(time.DateOnly)))}, err
}

const (
	// publishedForm must be incremented when File's output for the same events changes.
	publishedForm = 3
	// publishedPast is how far back the events of a link with details reach.
	publishedPast = 366 * 24 * time.Hour
	maxPublished  = 32 << 20 // bytes
)

// File returns the calendar as an iCalendar file with the given name. busy is the title of events without details. Guests are
// never included, because they have not agreed to be published.
func (x *Published) File(name, busy string) ([]byte, error) {
	head := ical.New("")
	head.SetText("X-WR-CALNAME", name)
	head.SetText("NAME", name) // RFC 7986 section 5.1
	head.Set("REFRESH-INTERVAL", "PT1H", ical.Param{Name: "VALUE", Values: []string{"DURATION"}})
	head.Set("X-PUBLISHED-TTL", "PT1H")
	var out bytes.Buffer
	out.Write(bytes.TrimSuffix(head.Bytes(), []byte("END:VCALENDAR\r\n")))
	var err error
	if x.Details {
		err = x.details(&out, busy)
	} else {
		err = x.times(&out, busy)
	}
	out.WriteString("END:VCALENDAR\r\n")
	return out.Bytes(), err
}

// each calls f with the objects that may overlap an interval.
func (x *Published) each(within freebusy.Interval, f func(*ical.Component) error) (err error) {
	bad := x.store.Objects(x.person.Mailbox, x.Calendar, func(o *Object) bool {
		if ical.IsOutside(o.Data, within) {
			return true
		}
		if data, wrong := ical.Parse(o.Data); wrong == nil {
			err = f(data)
		}
		return err == nil
	})
	return errors.Join(err, bad)
}

// times writes when the owner is busy.
func (x *Published) times(out *bytes.Buffer, busy string) error {
	var all []freebusy.Busy
	err := x.each(freebusy.Interval{Start: x.now.Add(-freebusy.Past), End: x.now.Add(freebusy.Known)}, func(data *ical.Component) error {
		times, _ := data.Busy(x.now, x.store.timeZone(x.person, &x.Collection), x.person.Mine)
		for _, b := range times {
			b.Title = ""
			all = append(all, b)
		}
		return nil
	})
	for _, b := range freebusy.Merge(all) {
		e := &ical.Component{Name: "VEVENT"}
		start, end := ical.UTC(b.Start), ical.UTC(b.End)
		e.Set("UID", hash(x.Calendar+start+end+string(b.Type)))
		e.Set("DTSTAMP", ical.UTC(x.now.Truncate(24*time.Hour)))
		e.Set("DTSTART", start)
		e.Set("DTEND", end)
		e.SetText("SUMMARY", busy)
		if b.Type == freebusy.Tentative {
			e.Set("STATUS", "TENTATIVE")
		}
		out.Write(e.Bytes())
	}
	return err
}

// publishedProps are the properties that a link with details shows.
var publishedProps = []string{"UID", "DTSTAMP", "SEQUENCE", "CREATED", "LAST-MODIFIED", "DTSTART", "DTEND", "DURATION", "RRULE", "RDATE",
	"EXDATE", "RECURRENCE-ID", "SUMMARY", "LOCATION", "GEO", "DESCRIPTION", "URL", "CATEGORIES", "STATUS", "TRANSP"}

// publishedParams are the parameters that those properties keep.
var publishedParams = []string{"TZID", "VALUE", "RANGE"}

// details writes the events.
func (x *Published) details(out *bytes.Buffer, busy string) error {
	zones := map[string][]byte{}
	within := freebusy.Interval{Start: x.now.Add(-publishedPast), End: x.now.AddDate(100, 0, 0)}
	return x.each(within, func(data *ical.Component) error {
		shown, _ := data.ForColleagues()
		renamed := writeZones(out, shown, zones)
		for i, e := range shown.Events() {
			if e.Name != "VEVENT" {
				continue
			}
			off := strings.EqualFold(e.Value("STATUS"), "CANCELLED") || x.declined(data.Events()[i])
			if off && e.Get("RECURRENCE-ID") == nil {
				continue
			} else if off { // the series would otherwise show that date
				e.Set("STATUS", "CANCELLED")
			}
			if e.Private() {
				e.SetText("SUMMARY", busy)
			}
			e.RemoveCalls()
			e.Sub = nil
			e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return !slices.Contains(publishedProps, p.Name) })
			for _, p := range e.Props {
				for _, x := range p.Params {
					if !slices.Contains(publishedParams, x.Name) {
						p.SetParam(x.Name, "")
					}
				}
				if to := renamed[p.Param("TZID")]; to != "" {
					p.SetParam("TZID", to)
				}
			}
			out.Write(e.Bytes())
		}
		if out.Len() > maxPublished {
			return ErrTooMany
		}
		return nil
	})
}

// declined reports whether the owner has declined an event.
func (x *Published) declined(e *ical.Component) bool {
	return slices.ContainsFunc(e.All("ATTENDEE"), func(a *ical.Property) bool {
		return strings.EqualFold(a.Param("PARTSTAT"), "DECLINED") && x.person.Mine(ical.Address(a))
	})
}

// writeZones writes each time zone of an object once. If clients used one name for different zones, the later one is renamed.
func writeZones(out *bytes.Buffer, o *ical.Component, zones map[string][]byte) (renamed map[string]string) {
	renamed = map[string]string{}
	for _, z := range o.Sub {
		if z.Name != "VTIMEZONE" {
			continue
		}
		id, is := z.Value("TZID"), z.Bytes()
		if was, there := zones[id]; there && !bytes.Equal(was, is) {
			renamed[id] = id + " " + hash(string(is))[:8]
			id = renamed[id]
			z.Set("TZID", id)
		}
		if _, there := zones[id]; !there {
			zones[id] = is
			out.Write(z.Bytes())
		}
	}
	return renamed
}
