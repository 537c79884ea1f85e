// Package calendars stores calendars and address books. It keeps each object exactly as the client
// sent it and tracks changes for incremental sync.
//
// Saving an event with attendees notifies them, and incoming scheduling messages update the user's
// events, as decided by freebusy/schedule. Outgoing messages are stored in the same transaction as
// the change; Run submits them for delivery.
//
// All data is stored in mailstore/rows. The package handles neither HTTP nor XML; mailstore/davd
// serves it to clients.
package calendars

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// Errors that callers distinguish.
var (
	ErrNoCollection = errors.New("no such calendar or address book")
	ErrNoObject     = errors.New("no such event or contact")
	ErrExists       = errors.New("already exists")
	ErrPlace        = errors.New("this item cannot be stored in this collection")
	ErrTooMany      = errors.New("too many calendars, or too many events in one calendar")
	ErrDefault      = errors.New("this calendar is required for invitations")
)

// ConflictError says that an object with that UID exists under another name.
type ConflictError struct{ Collection, Name string }

func (e *ConflictError) Error() string { return "the same event already exists as " + e.Name }

// Limits.
const (
	MaxCollections = 100      // per user
	MaxObjects     = 50_000   // per collection
	MaxPropCount   = 200      // properties of a collection
	MaxProps       = 64 << 10 // bytes of all properties of a collection
	keepSeen       = 200 * 24 * time.Hour
)

// Kind is what a collection holds.
type Kind string

// The kinds.
const (
	Calendar Kind = "calendar"
	Contacts Kind = "contacts"
	Inbox    Kind = "inbox" // received invitations and replies (RFC 6638 section 2.2)
)

// The collections that every user has.
const (
	DefaultCalendar = "calendar"
	DefaultTasks    = "tasks"
	DefaultContacts = "contacts"
	InboxID         = "inbox"
)

// DefaultNotes is the list for new notes. It is created with the first one, because some clients offer every list as a calendar.
const DefaultNotes = "posthouse-notes"

// Collection is a calendar, a task list or an address book.
type Collection struct {
	ID   string `cbor:"1,keyasint"` // used in URLs
	Kind Kind   `cbor:"2,keyasint"`
	Name string `cbor:"3,keyasint"` // display name
	// Components are the kinds of objects of a calendar: VEVENT, VTODO, VJOURNAL.
	Components []string `cbor:"4,keyasint,omitempty"`
	// Props has the properties that clients store, such as a color: name → inner XML.
	Props map[string]string `cbor:"5,keyasint,omitempty"`
	// Shares has the colleagues with access, by mailbox. The value is true if they can edit.
	Shares map[string]bool `cbor:"6,keyasint,omitempty"`
	// Rev is the revision of the collection's last change.
	Rev     uint64 `cbor:"7,keyasint"`
	Objects int    `cbor:"8,keyasint"`
	// Free is true if the calendar's events do not mark the owner as busy.
	Free bool `cbor:"9,keyasint,omitempty"`
	// Feed is the source of a subscribed calendar, or nil. It is stored in its own row.
	Feed *Feed `cbor:"-" json:"-"`
}

// Object is an event, task or contact.
type Object struct {
	Name string `cbor:"1,keyasint"` // used in URLs, such as "4711.ics"
	UID  string `cbor:"2,keyasint"`
	Data []byte `cbor:"3,keyasint"` // read-only
	Rev  uint64 `cbor:"4,keyasint"`
	// ScheduleTag changes with every change to the object other than attendees' replies (RFC 6638 section 3.2.10).
	ScheduleTag uint64    `cbor:"5,keyasint,omitempty"`
	Changed     time.Time `cbor:"6,keyasint"`
}

// ETag returns a quoted hash of the data.
func (o *Object) ETag() string {
	h := sha256.Sum256(o.Data)
	return `"` + hex.EncodeToString(h[:12]) + `"`
}

// Person is the user or room that owns a mailbox's calendars.
type Person struct {
	Mailbox mesh.MailboxID
	Address string // primary address, in lowercase
	Name    string
	Mine    func(address string) bool
	Zone    *time.Location
	// Silent is true if the user wants no mail about invitations that are in the calendar.
	Silent bool
	// Room is set for a room or equipment, which replies automatically. MayBook reports whether an address may book it.
	Room    *schedule.Room
	MayBook func(address string) bool
}

// Member is a member of a group.
type Member struct{ Address, Name string }

// Mail is a message to send.
type Mail struct {
	ID       transport.MessageID // unchanged when the message is sent again
	From, To string
	Text     []byte // header and body, CRLF
}

// Deps holds the dependencies of a Store.
type Deps struct {
	Rows *rows.Store
	// Person returns the owner of a mailbox that this node hosts.
	Person func(mesh.MailboxID) (Person, bool)
	// Ours reports whether an address belongs to the company.
	Ours func(address string) bool
	// Send submits a message for delivery. An error means that it was not accepted.
	Send func(context.Context, Mail) error
	// ConvertWinmail, if not nil, returns the scheduling message in a winmail.dat, or nil if it has none. Its errors wrap ical.ErrInvalid.
	ConvertWinmail func(data []byte, envelope *mime.Envelope) (*ical.Component, error)
	// IsHeld, if not nil, reports whether a mailbox's deleted objects must stay after they expire.
	IsHeld func(mesh.MailboxID) bool
	// Changed, if not nil, is called when a user's free/busy information may have changed. It must not block.
	Changed func(mesh.MailboxID)
	// ComparisonDue, if not nil, is called when a comparison may have become due. It must not block.
	ComparisonDue func()
	// SharesRestored, if not nil, is called after RestoreSettings, so that ShowMembers is called again.
	SharesRestored func()
	// Main is schedule.Calendar.Main.
	Main func(address string) string
	// Room is schedule.Calendar.Room.
	Room func(address string) string
	// RoomZone returns the zone in which rooms read dates and floating times. If it is nil, that is every user's zone.
	RoomZone func() *time.Location
	// IsResource reports whether an address is a room or equipment. If it is nil, there are none.
	IsResource func(address string) bool
	// BookMigrated calls Store.BookMigrated at the room's home. It is required if IsResource is set.
	BookMigrated func(context.Context, RoomRequest) (RoomAnswer, error)
	// OtherRooms returns the rooms that an organizer may book instead of a room, the most similar first, with
	// their busy times in a period. It may be nil.
	OtherRooms func(room, organizer string, period freebusy.Interval) []OtherRoom
	// Members returns a group's members. It returns nil for any other address, and for a group that is too large to invite its
	// members individually.
	Members func(address string) []Member
	// Waits returns why an attendee cannot be notified now, in the organizer's language, or "".
	Waits func(organiser, address string) string
	// Words returns the language of mail to an internal or external address. If it is nil, all mail is in English.
	Words func(address string) Words
	// CannotName returns why this node cannot send invitations on behalf of a colleague, or "".
	CannotName func(address string) string
	// Delegate returns the address of the user with the mailbox delegate, or "" if that user cannot get the invitations of
	// owner now, as after either was offboarded. If it is nil, no invitations are copied.
	Delegate func(owner, delegate mesh.MailboxID) string
	// Transfers may be nil, and every transfer of a meeting is then believed.
	Transfers Transfers
	// Users identifies the company's users across address changes. If it is nil, addresses never change.
	Users Users
	// UpdateAddresses calls Rewrite if addresses in a mailbox have changed since they were stored. The
	// Store calls it before it acts on them. It may be nil.
	UpdateAddresses func(context.Context, mesh.MailboxID) error
	// AwaitTakeover, if not nil, is called before each change. It returns once TakeOver is no longer due for the mailbox.
	AwaitTakeover func(context.Context, mesh.MailboxID) error
	// RemovedSince returns the replacements for a mailbox in older rows, such as a backup. It may be nil.
	RemovedSince func(rows.Reader, mesh.MailboxID) (Replacements, error)

	Now        func() time.Time
	TrustedNow func() time.Time // the time by which deleted objects and old rows expire; the default is Now
	Log        *slog.Logger
}

// Store holds the calendars of this node's users. It is safe for concurrent use.
type Store struct {
	d    Deps
	poke chan struct{} // signals that there is mail to send
	news chan struct{} // signals that there are delivery results or replies to write into events

	lastZone atomic.Pointer[parsedZone] // spares parsing a calendar's zone for each of its events

	roomNews chan struct{} // signals that arrivedRooms has grown

	mu       sync.Mutex
	notes    []note
	answered map[event]bool // events with replies that the other guests have not received
	carried  map[event]*ical.Component

	arrivedRooms []mesh.MailboxID // have not been reindexed since the start or their move; guarded by mu
}

// New returns a Store.
func New(d Deps) *Store {
	if d.TrustedNow == nil {
		d.TrustedNow = d.Now
	}
	if d.Changed == nil {
		d.Changed = func(mesh.MailboxID) {}
	}
	if d.ComparisonDue == nil {
		d.ComparisonDue = func() {}
	}
	if d.Main == nil {
		d.Main = func(a string) string { return a }
	}
	if d.IsResource == nil {
		d.IsResource = func(string) bool { return false }
	}
	if d.OtherRooms == nil {
		d.OtherRooms = func(string, string, freebusy.Interval) []OtherRoom { return nil }
	}
	if d.Members == nil {
		d.Members = func(string) []Member { return nil }
	}
	if d.Waits == nil {
		d.Waits = func(string, string) string { return "" }
	}
	if d.Words == nil {
		d.Words = func(string) Words { return english{} }
	}
	if d.CannotName == nil {
		d.CannotName = func(string) string { return "" }
	}
	if d.Users == nil {
		d.Users = noUsers{}
	}
	if d.UpdateAddresses == nil {
		d.UpdateAddresses = func(context.Context, mesh.MailboxID) error { return nil }
	}
	if d.RemovedSince == nil {
		d.RemovedSince = func(rows.Reader, mesh.MailboxID) (Replacements, error) { return nil, nil }
	}
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	return &Store{d: d, poke: make(chan struct{}, 1), news: make(chan struct{}, 1), answered: map[event]bool{},
		carried: map[event]*ical.Component{}, roomNews: make(chan struct{}, 1)}
}

// Rows, by prefix. M is the mailbox, in hex.
//
//	cal/M/c/COLLECTION            Collection
//	cal/M/o/COLLECTION/NAME       Object
//	cal/M/g/COLLECTION/NAME       Rev, 8 bytes: when the object was removed
//	cal/M/z/COLLECTION            tombstoneLog: the age of those rows
//	cal/M/z                       Rev up to which those of deleted collections have expired
//	cal/M/p/COLLECTION            Rev of the last change to its access rights
//	cal/M/k/COLLECTION            M's own shares, while all users of the mailbox see it
//	cal/M/u/HASH OF UID           place: where the calendar object with that UID is
//	cal/M/s/HASH OF UID           seen: the last known version of a removed object
//	cal/M/x/HASH OF UID           its last known version when its organizer withdrew it
//	cal/M/b/HASH OF UID           busy times of that object, packed
//	cal/M/q/HASH OF UID           ledgerRow: what a room remembers about that booking
//	cal/M/w/HASH OF UID           secretary: the organizer of that event, if it is not M
//	cal/M/m/HASH OF UID           meetingAt: the calendar that holds that meeting of M
//	cal/M/r/HASH OF UID           Replacements: not yet made in that past meeting
//	cal/M/t/HASH OF UID           IDs of the users who organized that meeting before M
//	cal/M/order/HASH OF ID        M has taken a meeting over on that order; it outlasts the meeting
//	cal/M/y/HASH OF UID           the proposed times and waiting changes of that meeting, as JSON
//	cal/M/a/HASH OF UID/HASH      answer: a reply to M's event that has not been passed on yet
//	cal/M/f/COLLECTION            Feed: a subscription to an Internet calendar
//	cal/M/l/HASH OF SECRET        Link: the secret grants read access to a calendar
//	cal/M/i                       when Reindex last recomputed M, in Unix seconds
//	cal/M/n                       History: when meetings and bookings were last compared
//	cal/M/j                       the mailboxes of the delegates who get copies of M's invitations
//	cal/M/d                       how many objects M has deleted
//	cal/M/d/NUMBER                Deleted: a recently deleted object
//	cal/M/d/m-HASH OF KEY         Deleted: removed by a Migration, or replaced by an Import
//	cal/M/v/HOME VERSION          Baseline: the revisions at that takeover
//	cal/M/settings/HOME VERSION   the digests of the facts at that takeover
//	cal/M/e                       empty: M had been restored before a takeover
//	calsend/M/TIME/ID             Mail to send
//	calletter/M/TIME/HASH         letter: a text for several recipients
//	calto/M/TIME/HASH/ID          addressee: a recipient that it has not been sent to yet
//	calsent/ID                    sent: the invitee of a message in transit
type space struct{ box string }

const rowPrefix = "cal/"

// RowPrefix returns the key prefix of the rows that hold a mailbox's calendars and address books.
func RowPrefix(m mesh.MailboxID) string { return rowPrefix + m.String() + "/" }

func in(m mesh.MailboxID) space { return space{RowPrefix(m)} }

func (s space) collection(id string) string    { return s.box + "c/" + id }
func (s space) object(col, name string) string { return s.box + "o/" + col + "/" + name }
func (s space) gone(col, name string) string   { return s.box + "g/" + col + "/" + name }
func (s space) shared(id string) string        { return s.box + "p/" + id }
func (s space) kept(id string) string          { return s.box + "k/" + id }
func (s space) feed(id string) string          { return s.box + "f/" + id }
func (s space) link(id string) string          { return s.box + "l/" + id }
func (s space) feedTimes(id string) string     { return s.uid("b", "feed "+id) }
func (s space) uid(kind, uid string) string    { return s.box + kind + "/" + hash(uid) }

func hash(s string) string {
	h := sha256.Sum256([]byte(s))
	return hex.EncodeToString(h[:16])
}

type place struct {
	_          struct{} `cbor:",toarray"`
	Collection string
	Name       string
}

type seen struct {
	_       struct{} `cbor:",toarray"`
	Version string   // schedule.Version
	At      int64    // Unix seconds
}

// decoding accepts any text that put has stored. One invalid name would otherwise hide all of a user's collections.
var decoding, _ = cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()

func get[T any](r rows.Reader, key string) (v T, ok bool, err error) {
	b, err := r.Get(key)
	if err != nil || b == nil {
		return v, false, err
	}
	if err := decoding.Unmarshal(b, &v); err != nil {
		return v, false, fmt.Errorf("row %s: %w", key, err)
	}
	return v, true, nil
}

func put(t *rows.Tx, key string, v any) {
	b, err := cbor.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("calendars: encode %T: %v", v, err))
	}
	t.Put(key, b)
}

func scan[T any](r rows.Reader, prefix string, f func(rest string, v T) bool) error {
	var bad error
	err := r.Scan(prefix, func(k string, b []byte) bool {
		var v T
		if err := decoding.Unmarshal(b, &v); err != nil {
			bad = fmt.Errorf("row %s: %w", k, err)
			return false
		}
		return f(k[len(prefix):], v)
	})
	return errors.Join(err, bad)
}

func (s *Store) update(ctx context.Context, m mesh.MailboxID, f func(t *rows.Tx) error) error {
	if s.d.AwaitTakeover != nil {
		if err := s.d.AwaitTakeover(ctx, m); err != nil {
			return err
		}
	}
	return s.d.Rows.Update(ctx, in(m).box, f)
}

// Object returns one object, or ErrNoObject.
func (s *Store) Object(m mesh.MailboxID, col, name string) (*Object, error) {
	o, ok, err := get[Object](s.d.Rows, in(m).object(col, name))
	if err == nil && !ok {
		err = ErrNoObject
	}
	return &o, err
}

// Objects calls f with the objects of a collection, by name.
func (s *Store) Objects(m mesh.MailboxID, col string, f func(*Object) bool) error {
	return scan(s.d.Rows, in(m).object(col, ""), func(_ string, o Object) bool { return f(&o) })
}
