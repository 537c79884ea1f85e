package i18n

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// Formats are a user's choices for dates and times. The zero value means a 24-hour clock and weeks that start on Monday.
type Formats struct {
	Hour12 bool
	// DaysBeforeMonday is 1 if weeks start on Sunday, and 2 if they start on Saturday.
	DaysBeforeMonday int
}

type formatsKey struct{}

// WithUserFormats returns a copy of r for which FromRequest returns a language with the given formats.
func WithUserFormats(r *http.Request, f Formats) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), formatsKey{}, f))
}

// WithFormats returns l with the given formats.
func (l *Language) WithFormats(f Formats) *Language {
	if f == l.formats {
		return l
	}
	with := *l
	with.formats = f
	return &with
}

// Formats returns the formats that l uses.
func (l *Language) Formats() Formats { return l.formats }

// Time formats the time of day, as "14:30" or "2:30 PM".
func (l *Language) Time(t time.Time) string { return t.Format(l.withClock("15:04")) }

// withClock adapts a layout for package time to the user's clock.
func (l *Language) withClock(layout string) string {
	if l.formats.Hour12 {
		return strings.ReplaceAll(layout, "15:04", "3:04\u00a0PM")
	}
	return layout
}

// WeekStart returns the first day of the user's week.
func (l *Language) WeekStart() time.Weekday {
	return time.Weekday((8 - l.formats.DaysBeforeMonday) % 7)
}

// DaysIntoWeek returns the number of days from the start of t's week to t, from 0 to 6.
func (l *Language) DaysIntoWeek(t time.Time) int { return int(t.Weekday()+7-l.WeekStart()) % 7 }
