package calendar

import (
	"net/http"
	"slices"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// Deleted is an event, task or note that its owner has deleted, with any client.
type Deleted struct {
	Calendar, Name string // where it was
	Data           []byte
	At             time.Time
}

// deletedRow is a deleted item in the list.
type deletedRow struct {
	Calendar, Name string
	Title          string
	When, Gone     string
	Guests         int // the number of guests who would be invited again
}

// deleted shows the items that the user can restore.
func (s *Pages) deleted(v *visit) error {
	all, err := s.d.Deleted(v.Who)
	if err != nil {
		return err
	}
	var list []deletedRow
	for _, x := range all {
		data, err := ical.Parse(x.Data)
		if err != nil || len(data.Events()) == 0 {
			continue
		}
		e := series(data)
		if e == nil {
			e = data.Events()[0]
		}
		r := deletedRow{Calendar: x.Calendar, Name: x.Name, Title: e.Get("SUMMARY").Text(), Gone: v.Lang.ShortDate(x.At, v.Now)}
		if n := readNote(v, Calendar{Mine: true}, object{Component: data}); n != nil {
			r.Title = n.Heading()
		}
		begin := e.Get("DTSTART")
		if e.Name == "VTODO" && e.Get("DUE") != nil {
			begin = e.Get("DUE")
		}
		if at, ok := data.Stamp(begin, v.zone()); ok {
			if r.When = v.Lang.Date(at.In(v.zone()), "Mon 2 Jan 2006"); !at.Date {
				r.When += " " + v.Lang.Time(at.In(v.zone()))
			}
		}
		if s.d.Same(ical.Address(e.Get("ORGANIZER")), v.Who.Address) {
			for _, a := range e.All("ATTENDEE") {
				if !s.d.Same(ical.Address(a), v.Who.Address) {
					r.Guests++
				}
			}
		}
		list = append(list, r)
	}
	return s.draw(v, http.StatusOK, "deleted.html", v.Lang.T("Deleted events and tasks"), list)
}

// restore restores an item to its calendar, or else to the first calendar that accepts it.
func (s *Pages) restore(v *visit) error {
	all, err := s.d.Deleted(v.Who)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(x Deleted) bool { return x.Calendar == v.Form.Get("in") && x.Name == v.Form.Get("name") })
	if i < 0 {
		return &refusal{http.StatusGone, i18n.Text("This item is no longer in the list of deleted items. It may already have been restored.")}
	}
	x := all[i]
	data, err := ical.Parse(x.Data)
	if err != nil || len(data.Events()) == 0 {
		return err
	}
	e, in := data.Events()[0], s.d.Calendars
	begins, _ := data.Stamp(e.Get("DTSTART"), v.zone())
	if e.Name == "VTODO" {
		in, begins = s.d.Lists, ical.Stamp{}
		v.Form.Set("back", Path+"?view="+string(tasked))
	}
	if e.Name == "VJOURNAL" {
		in = s.d.NoteLists
		v.Form.Set("back", notesURL)
	}
	cs, err := in(v.Who)
	if err != nil {
		return err
	}
	cs = slices.DeleteFunc(cs, func(c Calendar) bool { return !c.Mine || !c.Write || c.Internet })
	switch {
	case slices.ContainsFunc(cs, func(c Calendar) bool { return c.ID == x.Calendar }):
	case e.Name == "VJOURNAL": // another calendar may be shared
		x.Calendar = calendars.DefaultNotes
		if err := s.ensureNoteList(v); err != nil {
			return err
		}
	case len(cs) > 0:
		x.Calendar = cs[0].ID
	}
	d := s.begin(v, i18n.Text("Restored."))
	if err := d.put(v.Context(), x.Calendar, x.Name, data, ""); err != nil {
		return err
	}
	s.did(v, d, begins.Time)
	return nil
}
