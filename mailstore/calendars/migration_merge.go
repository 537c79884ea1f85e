package calendars

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
)

// MigrationOutcome is what a Migration does with one object. The values are stored.
type MigrationOutcome int

// The outcomes.
const (
	MigrationAdded     MigrationOutcome = 1
	MigrationChanged   MigrationOutcome = 2
	MigrationMoved     MigrationOutcome = 3 // only its collection has changed
	MigrationUnchanged MigrationOutcome = 4
	MigrationRemoved   MigrationOutcome = 5
	// MigrationConflict means that both sides have changed the object, and that it stays as it is here.
	MigrationConflict MigrationOutcome = 6
	// MigrationDeletedHere means that the object or its collection was deleted here, so the source's version is not stored.
	MigrationDeletedHere MigrationOutcome = 7
	// MigrationFull means that the collection has MaxObjects objects.
	MigrationFull MigrationOutcome = 8
	// MigrationLostFile appears only as MigrationRecord.Problem; see MigrationItem.HasLostFile.
	MigrationLostFile MigrationOutcome = 9
)

// foreignDigest is in MigrationRecord.Ours if the object was here first, and differs from the source's.
const foreignDigest = "-"

// counterpart is the stored object that a MigrationRecord describes.
type counterpart struct {
	collection Collection
	object     *Object
	data       *ical.Component // nil for a contact
	digests    []string
}

func (c *counterpart) isUnedited(r *MigrationRecord) bool {
	return slices.ContainsFunc(c.digests, func(digest string) bool { return slices.Contains(r.Ours, digest) })
}

// bookIndex has the names of an address book's contacts at a revision, by UID.
type bookIndex struct {
	rev   uint64
	names map[string]string
}

func (g *Migration) contactNames(r rows.Reader, book Collection) (map[string]string, error) {
	if index := g.books[book.ID]; index != nil && index.rev == book.Rev {
		return index.names, nil
	}
	names := map[string]string{}
	if err := scan(r, in(g.mailbox).object(book.ID, ""), func(name string, o Object) bool { names[o.UID] = name; return true }); err != nil {
		return nil, err
	}
	g.books[book.ID] = &bookIndex{book.Rev, names}
	return names, nil
}

// noteContact updates the index after one change to an address book. name is "" for a removal.
func (g *Migration) noteContact(book *Collection, uid, name string) {
	if index := g.books[book.ID]; index != nil && index.rev+1 == book.Rev {
		index.rev, index.names[uid] = book.Rev, name
	}
}

// find returns the object of a record, wherever the user has moved it, or nil.
func (g *Migration) find(t rows.Reader, r *MigrationRecord) (*counterpart, error) {
	if r.Type == ContactItem {
		return g.findContact(t, r)
	}
	at, object, data, err := existing(t, g.mailbox, r.UID)
	if err != nil || object == nil {
		return nil, err
	}
	c := &counterpart{object: object, data: data, digests: g.store.eventDigests(data)}
	c.collection, err = g.store.collection(t, g.mailbox, at.Collection)
	return c, err
}

func (g *Migration) findContact(t rows.Reader, r *MigrationRecord) (found *counterpart, err error) {
	books, err := g.store.collections(t, g.mailbox)
	if err != nil {
		return nil, err
	}
	for _, book := range books {
		if book.Kind != Contacts || found != nil && book.ID != r.Collection {
			continue
		}
		names, err := g.contactNames(t, book)
		if err != nil {
			return nil, err
		} else if names[r.UID] == "" {
			continue
		}
		if id := strings.TrimSuffix(names[r.UID], ".vcf"); id != r.id() && book.ID != r.Collection {
			if other, err := t.Get(objectRecords(g.mailbox) + id); err != nil {
				return nil, err
			} else if other != nil { // the source has this contact in both address books
				continue
			}
		}
		o, _, err := get[Object](t, in(g.mailbox).object(book.ID, names[r.UID]))
		if err != nil {
			return nil, err
		}
		found = &counterpart{collection: book, object: &o, digests: []string{cardDigest(o.Data)}}
	}
	return found, nil
}

// Put merges the source's versions of some objects. collection is the ID from Collection, or that of a default
// collection; an event or task that it does not take goes to the default one. Put returns an outcome for each item
// that is on disk, also with an error. BookRooms must follow. Put changes the UID and Key of an item if an unrelated object has its UID.
func (g *Migration) Put(ctx context.Context, collection string, items []MigrationItem) ([]MigrationOutcome, error) {
	outcomes := make([]MigrationOutcome, len(items))
	done, err := g.inBatches(ctx, len(items), func(x *change, i int) (size int, err error) {
		outcomes[i], size, err = g.put(x, collection, &items[i])
		return size + len(items[i].data), err
	})
	return outcomes[:done], err
}

// merge is the work on one item.
type merge struct {
	*change
	migration *Migration
	record    MigrationRecord
	target    *Collection  // nil if the user has deleted it
	here      *counterpart // nil if the object is not here
	// The source's version as it would be stored. theirs is MigrationRecord.Theirs for it.
	bytes   []byte
	data    *ical.Component
	digests []string
	theirs  string
}

// put merges one item, and returns the size of the object that was here.
func (g *Migration) put(x *change, collection string, item *MigrationItem) (outcome MigrationOutcome, size int, err error) {
	m := &merge{change: x, migration: g}
	sourceUID := item.UID
	if err := g.assignServerItemUID(x, collection, item); err != nil {
		return 0, 0, err
	} else if item.UID != sourceUID && len(item.data) > ical.MaxSize { // because of a longer UID
		return MigrationConflict, 0, nil
	}
	if m.record, _, err = get[MigrationRecord](x.t, objectRecords(g.mailbox)+recordID(item.Type.Kind(), item.Key)); err != nil {
		return 0, 0, err
	} else if m.record.IsUnknownToServers {
		m.record = MigrationRecord{}
	}
	if collection, err = m.chooseTarget(collection, item.Type); err != nil {
		return 0, 0, err
	}
	r := &m.record
	r.Key, r.UID, r.Type, r.Origin, r.Collection = item.Key, item.UID, item.Type, item.Origin, cmp.Or(r.Collection, collection)
	if m.here, err = g.find(x.t, r); err != nil {
		return 0, 0, err
	} else if m.here != nil {
		size = len(m.here.object.Data)
	}
	if err := m.prepare(item); err != nil {
		return 0, 0, err
	}
	if m.here == nil {
		outcome, err = m.add()
	} else {
		outcome, err = m.update()
	}
	if m.target != nil || m.here == nil {
		r.Collection = collection
	}
	r.Problem, r.Title = 0, ""
	switch {
	case outcome == MigrationFull:
		r.Origin.ETag = "" // so that the next run tries again
	case outcome == MigrationConflict || outcome == MigrationDeletedHere:
		r.Problem, r.Title = outcome, item.Title
	case item.HasLostFile:
		r.Problem, r.Title = MigrationLostFile, item.Title
	}
	x.saveRecord(r)
	return outcome, size, err
}

// chooseTarget sets m.target, and returns its ID.
func (m *merge) chooseTarget(id string, t ItemType) (string, error) {
	c, err := m.collection(m.t, m.p.Mailbox, id)
	if err == nil && c.Kind == Calendar && t != ContactItem && !c.Takes(string(t)) {
		id = t.defaultCollection().ID
		c, err = m.collection(m.t, m.p.Mailbox, id)
		if t == NoteItem && errors.Is(err, ErrNoCollection) {
			c = t.defaultCollection()
			err = m.makeIn(m.t, m.p.Mailbox, &c)
		}
	}
	switch {
	case errors.Is(err, ErrNoCollection):
		return id, nil
	case err != nil:
		return id, err
	case c.Kind != t.Kind() || c.Feed != nil:
		return id, ErrPlace
	}
	m.target = &c
	return id, nil
}

func (m *merge) prepare(item *MigrationItem) (err error) {
	if m.bytes = item.data; item.Type == ContactItem {
		m.theirs = cardDigest(item.data)
		m.digests = []string{m.theirs}
		return nil
	}
	if m.data, err = ical.Parse(item.data); err != nil {
		return err
	}
	m.theirs = sourceDigest(m.data)
	before := m.data.Bytes()
	m.migration.prepareEvent(m.owned(m.p, m.now, ""), m.data)
	if after := m.data.Bytes(); !bytes.Equal(before, after) {
		m.bytes = after
	}
	m.digests = m.eventDigests(m.data)
	return nil
}

// prepareEvent adapts an event to scheduling here, and reports whether it loses rooms.
func (g *Migration) prepareEvent(who *schedule.Calendar, o *ical.Component) (losesRooms bool) {
	if g.dropsRooms {
		return who.PrepareImport(o)
	}
	who.PrepareMigration(o)
	return false
}

// add handles an object that is not here.
func (m *merge) add() (MigrationOutcome, error) {
	r := &m.record
	wasDeleted := len(r.Ours) > 0
	switch {
	case wasDeleted && r.Theirs == m.theirs:
		return MigrationUnchanged, nil
	case wasDeleted || m.target == nil:
		return MigrationDeletedHere, nil
	case m.target.Objects >= MaxObjects:
		return MigrationFull, nil
	}
	if m.data != nil {
		if outcome, err := m.migration.checkMeetingIsNew(m.t, r.UID, m.data); err != nil || outcome != MigrationAdded {
			return outcome, err
		}
	}
	name, err := m.claimName()
	if err != nil {
		return 0, err
	}
	m.accept()
	return MigrationAdded, m.write(m.target, nil, name)
}

// claimName returns the name of a new object.
func (m *merge) claimName() (string, error) {
	if m.data == nil {
		return m.record.id() + ".vcf", nil
	}
	// The row of a deleted meeting would let the imported one send in the name of its secretary.
	return arrivedAs(m.record.UID), m.deleteIfPresent(m.space().uid("w", m.record.UID))
}

// checkMeetingIsNew returns MigrationAdded unless scheduling here has already dealt with the event.
func (g *Migration) checkMeetingIsNew(t rows.Reader, uid string, o *ical.Component) (MigrationOutcome, error) {
	var err error
	has := func(key string) bool {
		value, readErr := t.Get(key)
		err = errors.Join(err, readErr)
		return value != nil
	}
	rows := in(g.mailbox)
	switch {
	case has(rows.uid("m", uid)): // it is in a colleague's calendar, and a copy here would take its replies
		return MigrationConflict, err
	case !has(rows.uid("s", uid)):
	case has(rows.uid("x", uid)), !schedule.IsRecurring(o), has(rows.gone(DefaultCalendar, arrivedAs(uid))):
		return MigrationDeletedHere, err
	}
	return MigrationAdded, err // at most single dates were canceled
}

// update handles an object that is here.
func (m *merge) update() (outcome MigrationOutcome, err error) {
	r, here := &m.record, m.here
	outcome = MigrationUnchanged
	switch {
	case r.Theirs == m.theirs:
	case here.isUnedited(r) && (m.data == nil || here.data.Events()[0].Name == string(r.Type)):
		m.accept()
		outcome = MigrationChanged
	case here.digests[0] == m.digests[0] || m.data != nil && sourceDigest(here.data) == m.theirs:
		m.digests = here.digests
		m.accept()
	case len(r.Ours) == 0 && m.data != nil && m.addMissingDates():
		if outcome = MigrationConflict; len(m.bytes) <= ical.MaxSize {
			m.accept()
			outcome = MigrationChanged
		}
	default:
		if outcome = MigrationConflict; len(r.Ours) == 0 {
			r.Ours = []string{foreignDigest}
		}
	}
	if outcome != MigrationChanged {
		m.bytes, m.data = here.object.Data, here.data
	}
	isMoved, err := m.followsMove()
	switch {
	case err != nil:
	case isMoved:
		if outcome == MigrationUnchanged {
			outcome = MigrationMoved
		}
		if err = m.migration.drop(m.change, here); err == nil {
			err = m.write(m.target, nil, here.object.Name)
		}
	case outcome == MigrationChanged:
		err = m.write(&here.collection, here.object, here.object.Name)
	}
	return outcome, err
}

// addMissingDates merges the source's meeting with the single dates that the organizer changed here before this guest was imported.
func (m *merge) addMissingDates() bool {
	if !m.owned(m.p, m.now, "").AddMissingDates(m.here.data, m.data) {
		return false
	}
	m.data, m.bytes, m.digests = m.here.data, m.here.data.Bytes(), []string{foreignDigest}
	return true
}

// followsMove reports whether the source has moved the object, the user has not, and the target has a place for it.
func (m *merge) followsMove() (bool, error) {
	r := &m.record
	if m.target == nil || m.target.ID == r.Collection || m.here.collection.ID != r.Collection || m.target.Objects >= MaxObjects {
		return false, nil
	}
	if r.Type == ContactItem {
		if names, err := m.migration.contactNames(m.t, *m.target); err != nil || names[r.UID] != "" {
			return false, err
		}
	}
	taken, err := m.t.Get(m.space().object(m.target.ID, m.here.object.Name))
	return taken == nil, err
}

// accept makes the source's version the base of later merges.
func (m *merge) accept() {
	r := &m.record
	r.Theirs, r.Ours, r.WrittenAt = m.theirs, m.digests, m.now.Unix()
	if m.data != nil {
		who := m.owned(m.p, m.now, "")
		r.IsOrganized = r.Type == EventItem && who.IsOrganizer(m.data) && who.IsUpcomingMeeting(m.data)
		r.unsettleRooms()
	}
}

func (m *merge) write(c *Collection, before *Object, name string) error {
	o := &Object{Name: name, UID: m.record.UID, Data: m.bytes}
	if m.data == nil {
		m.store(c, before, o)
		m.migration.noteContact(c, o.UID, name)
		return nil
	}
	o.ScheduleTag = c.Rev + 1
	m.store(c, before, o)
	m.index(c, o, m.data)
	if m.here != nil && bytes.Equal(m.bytes, m.here.object.Data) {
		return nil
	}
	return m.deleteIfPresent(m.space().uid("r", o.UID))
}

func (g *Migration) drop(x *change, here *counterpart) error {
	err := x.drop(&here.collection, here.object)
	g.noteContact(&here.collection, here.object.UID, "")
	return err
}

// Removal says what Remove does with the objects that the user has not touched.
type Removal int

// The ways to remove.
const (
	RemoveObjects  Removal = iota // they can be restored for KeptFor, like those that the user deletes
	KeepObjects                   // they stay, and no longer belong to the source
	PreviewRemoval                // nothing is stored; the outcomes are those of RemoveObjects
)

// Remove handles the objects that the source no longer has. Each outcome is MigrationRemoved, MigrationConflict if the
// user has edited or moved the object, or MigrationUnchanged. As with Put, BookRooms must follow.
func (g *Migration) Remove(ctx context.Context, records []MigrationRecord, how Removal) ([]MigrationOutcome, error) {
	outcomes := make([]MigrationOutcome, len(records))
	done, err := g.inBatches(ctx, len(records), func(x *change, i int) (int, error) {
		outcomes[i] = MigrationUnchanged
		r, ok, err := get[MigrationRecord](x.t, objectRecords(g.mailbox)+records[i].id())
		if err != nil || !ok {
			return 0, err
		}
		here, err := g.find(x.t, &r)
		switch {
		case err != nil:
			return 0, err
		case here == nil || how == KeepObjects:
		case here.isUnedited(&r) && here.collection.ID == r.Collection:
			outcomes[i] = MigrationRemoved
		default:
			outcomes[i] = MigrationConflict
		}
		if how == PreviewRemoval {
			return 0, nil
		}
		href := r.Origin.Href
		r.Origin, r.Problem, r.Title = Origin{}, 0, ""
		if outcomes[i] != MigrationRemoved {
			if here != nil { // so that it is not taken for an object from a file if it returns to the source
				r.Origin.Href = href
			}
			x.saveRecord(&r)
			return 0, nil
		}
		r.Theirs, r.Ours, r.Collection, r.IsOrganized = "", nil, "", false
		if r.unsettleRooms(); len(r.Rooms) > 0 {
			r.Title = reportTitle(here.data)
		}
		x.saveRecord(&r)
		// A slot of its own, because a migration may delete more than maxKept objects.
		put(x.t, x.space().deleted("m-"+r.id()), Deleted{r.Type.Kind(), here.collection.ID, *here.object, x.now.UTC().Truncate(time.Second)})
		return len(here.object.Data), g.drop(x, here)
	})
	return outcomes[:done], err
}
