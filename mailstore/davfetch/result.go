package davfetch

import (
	"errors"
	"strings"

	"posthouse/mailstore/calendars"
	"posthouse/mesh/textfit"
)

// Deletions says what Sync does if the source has lost more than 10% of the imported items.
type Deletions uint8

// The ways to handle many deletions.
const (
	// HoldDeletions deletes nothing and reports the number in Result.HeldDeletions.
	HoldDeletions Deletions = iota
	// ApplyDeletions deletes the items. Users can restore them for calendars.KeptFor.
	ApplyDeletions
	// KeepDeletions leaves the items where they are. Later runs do not count them again.
	KeepDeletions
)

// Options controls one run of Sync.
type Options struct {
	// Source names the account on the old server, such as by its host and login. It must be the same in each run.
	Source    string
	Deletions Deletions
	// SkipsRooms leaves the booking of rooms to the run for another source.
	SkipsRooms bool
	// Progress, if not nil, is called with the number of items that were fetched and that need fetching.
	Progress func(done, total int)
}

// ErrIncomplete means that a run went through all collections, but did not get something that a later run may get.
var ErrIncomplete = errors.New("the import of calendars and contacts is incomplete")

// Counts has numbers of items. A series is one event, and a contact group is one contact.
type Counts struct {
	Events   int `json:"events"`
	Tasks    int `json:"tasks"`
	Contacts int `json:"contacts"`
	Notes    int `json:"notes,omitempty"`
}

func (c *Counts) add(t calendars.ItemType, n int) {
	switch t {
	case calendars.EventItem:
		c.Events += n
	case calendars.TaskItem:
		c.Tasks += n
	case calendars.ContactItem:
		c.Contacts += n
	case calendars.NoteItem:
		c.Notes += n
	}
}

// Result describes one run. After an error it describes what was done until then.
type Result struct {
	// Source counts the readable items on the old server, and Here all items of the user.
	Source Counts `json:"source"`
	Here   Counts `json:"here"`

	Added   int `json:"added"`
	Changed int `json:"changed"`
	Moved   int `json:"moved"`
	Deleted int `json:"deleted"`
	// HeldDeletions is the number of items that wait for a run with ApplyDeletions or KeepDeletions.
	HeldDeletions int `json:"heldDeletions,omitempty"`

	// Each entry of LeftOut is in one of these numbers, and is repeated by later runs for as long as it applies.
	Conflicts int `json:"conflicts,omitempty"` // items that stay as the user has left them here
	Unbooked  int `json:"unbooked,omitempty"`  // meetings that were imported without their room
	Permanent int `json:"permanent,omitempty"` // items and collections that cannot be imported
	Pending   int `json:"pending,omitempty"`   // items, collections and bookings that a later run may get
	// Intended counts those of the permanent ones that have LeftOut.IsIntended.
	Intended int `json:"intended,omitempty"`

	LeftOut     []LeftOut `json:"leftOut,omitempty"` // at most MaxLeftOut
	MoreLeftOut int       `json:"moreLeftOut,omitempty"`
}

// MaxLeftOut is the number of items that a Result or an Inventory lists.
const MaxLeftOut = 200

// LeftOut is an item, or a part of one, that was not imported.
type LeftOut struct {
	Collection string `json:"collection,omitempty"` // its name at the source; empty for a room booking
	Item       string `json:"item,omitempty"`       // a title or a file name; empty for a whole collection
	Reason     string `json:"reason"`
	IsPending  bool   `json:"isPending,omitempty"` // a later run may get it
	// IsIntended marks a collection whose absence is no loss: somebody else's, the server's directory, or a generated one.
	IsIntended bool `json:"isIntended,omitempty"`
}

// appendTo adds the entry to a list, or counts it in more if the list is full.
func (l LeftOut) appendTo(list *[]LeftOut, more *int) {
	if len(*list) == MaxLeftOut {
		*more++
		return
	}
	l.Collection, l.Item, l.Reason = shorten(l.Collection), shorten(l.Item), shorten(l.Reason)
	*list = append(*list, l)
}

// shorten makes one bounded line of a text that may come from the old server.
func shorten(s string) string {
	const maxRunes = 250
	return textfit.Shorten(strings.Join(strings.Fields(s), " "), maxRunes)
}

// Reasons in LeftOut.
const (
	reasonConflict      = "it was changed on both servers; the version here was kept"
	reasonDeletedHere   = "it or its collection was deleted here"
	reasonDeletedThere  = "it was deleted on the old server but changed here, so it was kept"
	reasonLostFile      = "it was imported without its attachments, or without a photo that is too large"
	reasonFull          = "the calendar or address book is full"
	reasonDuplicate     = "another item has the same UID"
	reasonTooManyLists  = "the user has too many calendars and address books"
	reasonMaybeMoved    = "it may have been moved from a collection that could not be read"
	reasonCopyKept      = ". What an earlier import has copied from it was kept"
	reasonSourceChanged = "items were added during the run, so deletions wait for the next run"
)
