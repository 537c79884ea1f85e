package calendars

import (
	"fmt"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// TaskReminderLife is how long after it was due the reminder of an open task still counts.
const TaskReminderLife = 28 * 24 * time.Hour

// Reminder is a time at which a user wants to be reminded of one occurrence of an event or task.
type Reminder struct {
	At                time.Time
	freebusy.Interval // of the occurrence
	UID               string
	// Title is "" for a private event, and the calendar's name for an event of a subscribed calendar.
	Title     string
	AllDay    bool
	IsDefault bool // see ical.Reminder
	// List and Name locate a task. They are "" for an event.
	List, Name string
	Changed    time.Time // when the event or task was last written
}

// Revision returns a value that changes whenever a user's calendars do. It reads no events.
func (s *Store) Revision(m mesh.MailboxID) (string, error) {
	collections, err := s.Collections(m)
	var revision []byte
	for _, c := range collections {
		if c.Kind == Calendar {
			revision = fmt.Appendf(revision, "%s/%d/", c.ID, c.Rev)
		}
	}
	return string(revision), err
}

// Reminders calls f with the reminders that are due in w in a user's own calendars, in no particular order; see
// ical.Component.Reminders. It reads every event. A calendar that does not make the user busy has no default reminders.
// The alarms of a subscribed calendar are its publisher's, so they are ignored. For tasks, w starts TaskReminderLife earlier.
func (s *Store) Reminders(m mesh.MailboxID, w freebusy.Interval, f func(Reminder)) error {
	p, ok := s.d.Person(m)
	if !ok {
		return nil
	}
	collections, err := s.Collections(m)
	if err != nil {
		return err
	}
	reach := ical.ReminderReach(w)
	for _, c := range collections {
		if c.Kind != Calendar || c.Feed != nil && c.Free {
			continue
		}
		zone := s.timeZone(p, &c)
		err := s.Objects(m, c.ID, func(o *Object) bool {
			if ical.IsOutside(o.Data, reach) {
				return true
			}
			data, err := ical.Parse(o.Data)
			if err != nil {
				return true // it has no busy times either
			}
			if c.Feed != nil {
				for _, e := range data.Events() {
					e.Sub = nil
				}
			}
			period := w
			if events := data.Events(); len(events) > 0 && events[0].Name == "VTODO" {
				period.Start = w.Start.Add(-TaskReminderLife)
			}
			for _, r := range data.Reminders(period, zone, p.Mine) {
				reminder := Reminder{At: r.At, Interval: r.Interval, UID: o.UID, AllDay: r.AllDay, IsDefault: r.IsDefault, Changed: o.Changed}
				if r.Event.Name == "VTODO" {
					reminder.List, reminder.Name = c.ID, o.Name
				}
				if c.Feed != nil {
					reminder.Title = c.Name
				} else if !data.IsPrivate(r.Event) {
					reminder.Title = r.Event.Text("SUMMARY")
				}
				if (!r.IsDefault || !c.Free) && !s.wasDueBeforeMigration(m, o.UID, r.At) {
					f(reminder)
				}
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Watch calls f with the text form of a mailbox's ID whenever one of its calendars or address books changes. See
// rows.Store.Watch for the timing.
func Watch(store *rows.Store, f func(mailbox string)) {
	store.Watch(rowPrefix, func(key string, _ []byte) {
		mailbox, rest, _ := strings.Cut(key[len(rowPrefix):], "/")
		if strings.HasPrefix(rest, "c/") {
			f(mailbox)
		}
	})
}
