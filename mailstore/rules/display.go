package rules

import (
	"context"

	"posthouse/mesh"
)

// Display holds a user's choices for the appearance of the web pages. The zero value is the default.
type Display struct {
	Version int  `json:"version"`
	Hour12  bool `json:"hour12,omitempty"`
	// DaysBeforeMonday is 1 if weeks start on Sunday, and 2 if they start on Saturday.
	DaysBeforeMonday int `json:"days_before_monday,omitempty"`
	// Theme is "light", "dark", or "" to follow the device.
	Theme string `json:"theme,omitempty"`
}

func displayKey(m mesh.MailboxID) string { return prefix(m) + "display" + setSuffix }

func (d Display) version() int { return d.Version }

// Display returns a user's display settings.
func (s *Store) Display(m mesh.MailboxID) (Display, error) { return read[Display](s, displayKey(m)) }

// SetDisplay changes the result of Display.
func (s *Store) SetDisplay(ctx context.Context, m mesh.MailboxID, d Display) error {
	d.Version = 1
	return s.write(ctx, m, displayKey(m), false, d)
}
