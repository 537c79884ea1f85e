package calendars

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mesh"
)

// ErrRoomImport is returned for a migration into a room, whose bookings come with the organizers' calendars.
var ErrRoomImport = errors.New("the calendar of a room is not imported; importing the organizers books the room")

// Migration copies a user's collections from another system, repeatedly, without notifying anybody. It is a three-way
// merge: each object's MigrationRecord is stored in the same transaction as the object, and tells later runs which side
// has changed. What the user has done here always prevails. It is not safe for concurrent use.
type Migration struct {
	// ExtendsHorizon asks rooms to accept bookings up to a year ahead, whatever their policy. Only an administrator's import sets it.
	ExtendsHorizon bool

	store      *Store
	mailbox    mesh.MailboxID
	books      map[string]*bookIndex // by collection ID
	dropsRooms bool                  // for an Import that books none
}

// NewMigration returns a Migration into a mailbox at this office. It stores nothing by itself.
func (s *Store) NewMigration(m mesh.MailboxID) *Migration {
	return &Migration{store: s, mailbox: m, books: map[string]*bookIndex{}}
}

// The rows of migrations are among the mailbox's settings, which every release moves and restores. They are written
// only in transactions on the mailbox's calendars.
//
//	rules/M/migration/c/HASH OF SOURCE AND HREF   migratedCollection
//	rules/M/migration/o/HASH OF KIND AND KEY      MigrationRecord
//	rules/M/migration/f/HASH OF SOURCE            MigrationFailure by key
func collectionRecords(m mesh.MailboxID) string { return "rules/" + m.String() + "/migration/c/" }
func objectRecords(m mesh.MailboxID) string     { return "rules/" + m.String() + "/migration/o/" }

func recordID(kind Kind, key string) string { return hash(string(kind) + " " + key) }

// ItemType is the type of a migrated object.
type ItemType string

// The types of objects.
const (
	EventItem   ItemType = "VEVENT"
	TaskItem    ItemType = "VTODO"
	NoteItem    ItemType = "VJOURNAL"
	ContactItem ItemType = "VCARD"
)

// Kind returns the kind of the collections that hold such objects.
func (t ItemType) Kind() Kind {
	if t == ContactItem {
		return Contacts
	}
	return Calendar
}

// defaultCollection returns where events, tasks or notes go if their own collection does not take them.
func (t ItemType) defaultCollection() Collection {
	c := Collection{ID: DefaultCalendar, Kind: Calendar, Name: "Calendar", Components: []string{string(t)}}
	switch t {
	case TaskItem:
		c.ID, c.Name = DefaultTasks, "Tasks"
	case NoteItem:
		c.ID, c.Name = DefaultNotes, "Notes"
	}
	return c
}

// Origin is where an object is at the source. It is zero for an object from a file. One that the source no longer has
// keeps at most its Href.
type Origin struct {
	Source     string `cbor:"1,keyasint,omitempty"`
	Collection string `cbor:"2,keyasint,omitempty"`
	Href       string `cbor:"3,keyasint,omitempty"`
	ETag       string `cbor:"4,keyasint,omitempty"`
}

// MigrationRecord is what a Migration remembers about one object.
type MigrationRecord struct {
	Key    string   `cbor:"1,keyasint"` // see MigrationItem
	UID    string   `cbor:"2,keyasint"`
	Type   ItemType `cbor:"3,keyasint"`
	Origin Origin   `cbor:"4,keyasint"`
	// Problem is why the object differs from the source's version, or 0. Title is set only while a report may need it.
	Problem MigrationOutcome `cbor:"5,keyasint,omitempty"`
	Title   string           `cbor:"6,keyasint,omitempty"`
	// Theirs identifies the content of the last version that was merged.
	Theirs string `cbor:"7,keyasint,omitempty"`
	// Ours has the digests of the object as the Migration left it. It is empty if the object was never here.
	Ours []string `cbor:"8,keyasint,omitempty"`
	// Collection is where the object belongs according to the source.
	Collection string `cbor:"9,keyasint,omitempty"`
	WrittenAt  int64  `cbor:"10,keyasint,omitempty"` // Unix seconds
	// IsOrganized is true for an upcoming meeting of the user. Rooms are those that may hold a booking for it.
	IsOrganized bool           `cbor:"11,keyasint,omitempty"`
	Rooms       []migratedRoom `cbor:"12,keyasint,omitempty"`
	// IsUnknownToServers is true if only an Import that drops rooms has stored the object. Put then treats it as one created here.
	IsUnknownToServers bool `cbor:"13,keyasint,omitempty"`
}

func (r *MigrationRecord) id() string { return recordID(r.Type.Kind(), r.Key) }

// SourceUID returns the object's UID at the server. It differs from UID if an unrelated object here already had that UID.
func (r *MigrationRecord) SourceUID() string {
	if uid, _, ok := strings.Cut(r.Key, "\n"); ok {
		return uid
	}
	return r.UID
}

func (x *change) saveRecord(r *MigrationRecord) {
	if key := objectRecords(x.p.Mailbox) + r.id(); r.Origin == (Origin{}) && len(r.Ours) == 0 && len(r.Rooms) == 0 {
		x.t.Delete(key)
	} else {
		put(x.t, key, r)
	}
}

// Records returns the records of all objects that were migrated into the mailbox, from any source.
func (g *Migration) Records() (all []MigrationRecord, err error) {
	err = scan(g.store.d.Rows, objectRecords(g.mailbox), func(_ string, r MigrationRecord) bool { all = append(all, r); return true })
	return all, err
}

// wasDueBeforeMigration reports whether a reminder was already due when a Migration stored its event.
func (s *Store) wasDueBeforeMigration(m mesh.MailboxID, uid string, at time.Time) bool {
	r, _, err := get[MigrationRecord](s.d.Rows, objectRecords(m)+recordID(Calendar, uid))
	return err == nil && at.Unix() < r.WrittenAt
}

// Check reports why the mailbox takes no migration, if that is so.
func (g *Migration) Check() error {
	_, err := g.user()
	return err
}

func (g *Migration) user() (Person, error) {
	p, ok := g.store.d.Person(g.mailbox)
	if !ok {
		return p, ErrNoCollection
	} else if p.Room != nil {
		return p, ErrRoomImport
	}
	return p, nil
}

// update runs f in a transaction on the user's calendars.
func (g *Migration) update(ctx context.Context, f func(*change) error) error {
	p, err := g.user()
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if err := g.store.d.UpdateAddresses(ctx, g.mailbox); err != nil {
		return err
	}
	if err = g.store.changeQuietly(ctx, p, f); err != nil {
		clear(g.books) // they may describe changes that were not stored
	}
	return err
}

// inBatches calls step for 0 to n-1, in as few transactions as their size allows. step returns the bytes that it has
// written. The result is the number of steps that are on disk.
func (g *Migration) inBatches(ctx context.Context, n int, step func(x *change, i int) (int, error)) (done int, err error) {
	for done < n {
		next := done
		err := g.update(ctx, func(x *change) error {
			for size := 0; next < min(n, done+objectsPerBatch) && size < bytesPerBatch; next++ {
				written, err := step(x, next)
				if size += written; err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return done, err
		}
		done = next
	}
	return done, nil
}

// Count returns the number of objects of each type in the user's collections, without subscriptions.
func (g *Migration) Count() (map[ItemType]int, error) {
	counts := map[ItemType]int{}
	collections, err := g.store.Collections(g.mailbox)
	for _, c := range collections {
		switch {
		case c.Kind == Contacts:
			counts[ContactItem] += c.Objects
		case c.Kind != Calendar || c.Feed != nil:
		case !c.Takes("VTODO") && !c.Takes("VJOURNAL"):
			counts[EventItem] += c.Objects
		default:
			err = errors.Join(err, g.store.Objects(g.mailbox, c.ID, func(o *Object) bool {
				if data, err := ical.Parse(o.Data); err == nil && len(data.Events()) > 0 {
					counts[ItemType(data.Events()[0].Name)]++
				}
				return true
			}))
		}
	}
	return counts, err
}

// colorProperty is the WebDAV property in which clients store a calendar's color.
const colorProperty = "http://apple.com/ns/ical/ calendar-color"

// SourceCollection is a calendar, a task list or an address book of another system.
type SourceCollection struct {
	Source, Href string // together they identify it
	Kind         Kind
	Name         string
	Color        string   // "#rrggbb" or ""
	Components   []string // empty if it takes anything
	// Default is the ID of the default collection that takes its objects, or "" to create one. It counts only the first time.
	Default string
}

// migratedCollection has the ID of a SourceCollection here, and its name and color as they were last seen.
type migratedCollection struct {
	Source string `cbor:"1,keyasint"`
	Href   string `cbor:"2,keyasint"`
	ID     string `cbor:"3,keyasint"`
	Name   string `cbor:"4,keyasint,omitempty"`
	Color  string `cbor:"5,keyasint,omitempty"`
}

func (g *Migration) collectionKey(source, href string) string {
	return collectionRecords(g.mailbox) + hash(source+"\x00"+href)
}

func isDefault(id string) bool {
	return id == DefaultCalendar || id == DefaultTasks || id == DefaultContacts || id == DefaultNotes
}

// CollectionIDs returns the IDs of the collections that were migrated from a source, by href.
func (g *Migration) CollectionIDs(source string) (map[string]string, error) {
	ids := map[string]string{}
	return ids, scan(g.store.d.Rows, collectionRecords(g.mailbox), func(_ string, r migratedCollection) bool {
		if r.Source == source {
			ids[r.Href] = r.ID
		}
		return true
	})
}

// Collection returns the ID of the counterpart of a source's collection, which it creates the first time. The name and
// the color follow the source until the user changes them; default collections keep their names. A collection that the
// user has deleted is not created again. ErrTooMany means that the user has too many collections.
func (g *Migration) Collection(ctx context.Context, from SourceCollection) (id string, err error) {
	from.Name = cmp.Or(oneLine(strings.ToValidUTF8(from.Name, "")), "Imported")
	if len(from.Color) != len("#rrggbb") || strings.Trim(from.Color, "0123456789abcdefABCDEF") != "#" { // it is stored as XML
		from.Color = ""
	}
	key := g.collectionKey(from.Source, from.Href)
	err = g.update(ctx, func(x *change) error {
		was, isKnown, err := get[migratedCollection](x.t, key)
		if err != nil {
			return err
		}
		if id = was.ID; !isKnown {
			if id, err = x.makeCounterpart(from); err != nil {
				return err
			}
		}
		now := migratedCollection{Source: from.Source, Href: from.Href, ID: id, Name: from.Name, Color: from.Color}
		if now == was {
			return nil
		}
		put(x.t, key, now)
		err = x.changeIn(x.t, g.mailbox, id, func(c *Collection) error {
			if c.Name == was.Name && !isDefault(id) {
				c.Name = now.Name
			}
			if c.Props[colorProperty] == was.Color && now.Color != "" {
				if c.Props == nil {
					c.Props = map[string]string{}
				}
				c.Props[colorProperty] = now.Color
			}
			return nil
		})
		if errors.Is(err, ErrNoCollection) {
			return nil
		}
		return err
	})
	return id, err
}

func (x *change) makeCounterpart(from SourceCollection) (id string, err error) {
	if c, err := x.collection(x.t, x.p.Mailbox, from.Default); err == nil && c.Kind == from.Kind && isDefault(c.ID) {
		return c.ID, nil
	}
	c := Collection{ID: "import-" + hash(from.Source + "\x00" + from.Href)[:16], Kind: from.Kind, Name: from.Name}
	if c.Kind == Calendar {
		both := []string{"VEVENT", "VTODO"}
		c.Components = slices.DeleteFunc(slices.Clone(both), func(kind string) bool { return !slices.Contains(from.Components, kind) })
		if len(c.Components) == 0 && slices.Contains(from.Components, "VJOURNAL") {
			c.Components = []string{"VJOURNAL"}
		} else if len(c.Components) == 0 {
			c.Components = both
		}
	}
	if from.Default == DefaultNotes {
		c = NoteItem.defaultCollection()
	}
	if err = x.makeIn(x.t, x.p.Mailbox, &c); errors.Is(err, ErrExists) { // a former home's handover brings no records
		err = nil
	}
	return c.ID, err
}

// DropCollection handles a collection that the source no longer has. Its counterpart is removed if it is empty, is no
// default collection, and has been neither renamed nor shared.
func (g *Migration) DropCollection(ctx context.Context, source, href string) error {
	key := g.collectionKey(source, href)
	return g.update(ctx, func(x *change) error {
		was, _, err := get[migratedCollection](x.t, key)
		if err != nil {
			return err
		}
		c, err := x.collection(x.t, g.mailbox, was.ID)
		switch {
		case errors.Is(err, ErrNoCollection):
			return nil
		case err != nil:
			return err
		case isDefault(c.ID):
		case c.Objects > 0 || c.Name != was.Name || len(c.Shares) > 0:
			return nil
		default:
			_, err = x.dropSome(x.t, g.mailbox, c.ID)
		}
		x.t.Delete(key)
		return err
	})
}
