// Package alertmail decides which alerts are reported to administrators by email, and formats those
// messages. It does not send them; package status does. Package webhook uses the same timing.
package alertmail

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
)

const (
	after = 5 * time.Minute // how long an alert must last before it is emailed
	quiet = 2 * time.Minute // how long it must be gone before it counts as resolved
	// redetection is how long a restarted office may take to detect a problem again.
	redetection = 15 * time.Minute
)

// Tracker remembers which alerts have been emailed. The zero value is ready to use.
type Tracker struct {
	known map[Key]*state
}

// Key identifies an alert within the company.
type Key struct {
	Name    string `json:"name"`
	Subject string `json:"about"`
	Office  string `json:"office"`
}

// KeyOf returns the key of an alert. One with a subject is the same alert whichever office reports it.
func KeyOf(c alerts.Condition) Key {
	if c.Subject != "" {
		return Key{Name: c.Name, Subject: c.Subject}
	}
	return Key{Name: c.Name, Office: c.Office}
}

type state struct {
	alerts.Condition
	first, last time.Time
	told        bool
	isRestored  bool // it has not been seen since the restart
}

// Alert is an email notification that an alert has been raised or resolved.
type Alert struct {
	alerts.Condition
	// IsResolved is true if the email reports that the alert has ended, and false if it reports an
	// active alert.
	IsResolved bool
	// LastSeen is when a resolved alert was last active. It is zero if the alert ended around a restart.
	LastSeen time.Time
}

// Reported returns the alerts whose resolution is still owed, for Restore.
func (w *Tracker) Reported() (reported []alerts.Stored) {
	for _, s := range w.known {
		if s.told && !needsTraffic(s.Name) {
			reported = append(reported, s.Stored())
		}
	}

	slices.SortFunc(reported, func(a, b alerts.Stored) int {
		x, y := a.Condition, b.Condition
		return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.Subject, y.Subject), cmp.Compare(x.Office, y.Office))
	})
	return reported
}

// needsTraffic reports whether only a new message or connection reveals an alert, so that its absence after a restart proves nothing.
func needsTraffic(name string) bool {
	switch name {
	case alerts.RouteFailing, alerts.ProviderRejects, alerts.InternetUnreachable, alerts.OldServerUnreachable, alerts.OldServerRefuses:
		return true
	case alerts.SSOClientRejected, alerts.SSOAddressUnverified, alerts.ProxyUnlisted, alerts.ProxyHeaderMissing:
		return true
	}
	return false
}

// Restore returns a Tracker that continues after a restart: it does not repeat the reported alerts, and reports their end.
func Restore(reported []alerts.Stored, now time.Time) *Tracker {
	w := &Tracker{known: map[Key]*state{}}
	for _, stored := range reported {
		c := stored.Restore()
		w.known[KeyOf(c)] = &state{Condition: c, last: now, told: true, isRestored: true}
	}
	return w
}

// Update takes the active alerts and returns the notifications that are due. To ignore an alert,
// such as one that another office reports, omit it from cs.
func (w *Tracker) Update(cs []alerts.Condition, now time.Time) (out []Alert) {
	if w.known == nil {
		w.known = map[Key]*state{}
	}
	for _, c := range cs {
		if c.Severity < alerts.SeverityWarning {
			continue
		}
		key := KeyOf(c)
		s := w.known[key]
		if s == nil {
			s = &state{first: now}
			w.known[key] = s
		}
		again := s.told && c.Stage > s.Stage
		s.last, s.Condition = now, c
		s.isRestored = false
		if again || !s.told && now.Sub(s.first).Abs() >= after {
			s.told = true
			out = append(out, Alert{Condition: c})
		}
	}
	for key, s := range w.known {
		switch gone := now.Sub(s.last).Abs(); {
		case !s.told && gone > 0:
			delete(w.known, key)
		case s.isRestored && gone >= redetection:
			delete(w.known, key)
			out = append(out, Alert{Condition: s.Condition, IsResolved: true})
		case !s.isRestored && gone >= quiet:
			delete(w.known, key)
			out = append(out, Alert{Condition: s.Condition, IsResolved: true, LastSeen: s.last})
		}
	}
	return out
}

// Format returns the subject and body of the alert's message. statusURL is the URL of the office's
// status page. others are the texts of further alerts that the message reports.
func (a *Alert) Format(statusURL string, others ...string) (subject, text string) {
	subject, next := a.Text, a.NextStep
	if a.IsResolved {
		subject = "Resolved: " + a.Text
		next = "The problem was resolved. No action is needed."
	}
	if !a.LastSeen.IsZero() {
		next = "The problem was resolved at " + a.LastSeen.Format("15:04") + ". No action is needed."
	}
	text = clean(a.Text) + "\n\n"
	if next != "" {
		text += clean(next) + "\n\n"
	}
	for _, other := range others {
		text += clean(other) + "\n\n"
	}
	text += "Status of all offices: " + statusURL + "\n"
	if !a.IsResolved {
		text += "\nYou will receive another message when the problem is resolved.\n"
	}
	return subject, text
}

// clean joins text into one line, because alerts can quote other offices and mail servers.
func clean(s string) string { return strings.Join(strings.Fields(s), " ") }
