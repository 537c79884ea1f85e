package calendars

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// ImportOutcome is what an import does with one event, task or contact. They are matched across all of the user's collections.
type ImportOutcome int

// The outcomes of an import.
const (
	ImportNew       ImportOutcome = iota // it is added
	ImportChanged                        // it replaces the stored version, wherever that is; the deleted items get a copy of that
	ImportUnchanged                      // it is stored already
	ImportSkipped                        // it is left out
)

// ImportReason says why an item is skipped, or why it replaces the stored version only with ImportTarget.ReplacesUnclear.
type ImportReason int

// The reasons.
const (
	ImportOutdated   ImportReason = iota + 1 // the stored version is newer or more complete
	ImportEditedHere                         // the stored version was created or edited here
	ImportUndated                            // nothing tells which version is newer
	ImportMeeting                            // it is an upcoming meeting that is in use here, or was canceled or deleted here
	ImportRepeated                           // the same import has met it before; the outcome may be ImportUnchanged
	ImportFull                               // its collection is full or cannot be created, or it has grown too large
)

// ImportResult describes the import of one item.
type ImportResult struct {
	Outcome ImportOutcome
	Reason  ImportReason // or 0
	UID     string       // under which the item is stored
	Type    ItemType
	// LosesRooms is true if the meeting is stored without its rooms; see schedule.Calendar.PrepareImport.
	IsUpcomingMeeting, LosesRooms bool
}

// ImportTarget says where new items go.
type ImportTarget struct {
	// Collection is one of the user's calendars or address books. If there is none with its ID, it is created for the first new item. An
	// event, task or note that it does not take goes to the default calendar or list.
	Collection Collection
	// KeepsExisting turns every ImportChanged into ImportSkipped. Unless ReplacesUnclear is set, so does a Reason.
	KeepsExisting, ReplacesUnclear bool
}

// Import adds events, tasks and contacts from files to a user's collections. Neither it nor its Undo sends an invitation, a reply or a
// cancellation. Repeating an import, also after a crash, adds nothing twice. It is not safe for concurrent use.
type Import struct {
	migration *Migration
	met       map[string]bool   // the record IDs of the items so far
	previewed map[string]traits // what Preview would have stored, by record ID
	created   []string          // the IDs of new collections
	changes   []importChange
}

// importChange is what Undo needs to know about one object.
type importChange struct {
	itemType                   ItemType
	key, uid, etag, collection string
	before, record             []byte // the earlier object and its record, or nil
	copyKey                    string // the row of the earlier object among the deleted items
}

// NewImport starts an import that can be undone. It books no rooms, and stores nothing by itself.
func (s *Store) NewImport(m mesh.MailboxID) *Import {
	g := s.NewMigration(m)
	g.dropsRooms = true
	return g.NewImport()
}

// NewImport starts an import that keeps the rooms of meetings and cannot be undone. BookRooms must follow.
func (g *Migration) NewImport() *Import {
	return &Import{migration: g, met: map[string]bool{}, previewed: map[string]traits{}}
}

// Len returns the number of changes that Undo would revert.
func (i *Import) Len() int { return len(i.changes) }

// Preview calls report with what Add would do with each item, before it reads the next one. collection is the ID of the target, which
// matters only for contacts. Preview stores nothing, but assumes that what it has reported before is stored, so Add needs a new Import.
func (i *Import) Preview(ctx context.Context, collection string, items iter.Seq[MigrationItem], report func(ImportResult)) error {
	s := i.migration.store
	user, err := i.migration.user()
	if err != nil {
		return err
	} else if err := s.d.UpdateAddresses(ctx, user.Mailbox); err != nil {
		return err
	}
	who := s.owned(user, s.d.Now(), "")
	for item := range items {
		p, err := i.plan(s.d.Rows, who, collection, &item)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if p.Outcome == ImportNew || p.Outcome == ImportChanged && p.Reason == 0 {
			i.previewed[p.record.id()] = p.theirs
		}
		report(i.conclude(&p))
	}
	return nil
}

func (i *Import) conclude(p *importPlan) ImportResult {
	i.met[p.record.id()], p.UID = true, strings.Clone(p.record.UID)
	return p.ImportResult
}

// Add stores items in batches. It calls report for each item once its batch is on disk. After an error, the earlier batches remain.
func (i *Import) Add(ctx context.Context, to ImportTarget, items iter.Seq[MigrationItem], report func(MigrationItem, ImportResult)) error {
	var batch []MigrationItem
	size := 0
	for item := range items {
		if batch, size = append(batch, item), size+len(item.data); len(batch) == objectsPerBatch || size > bytesPerBatch {
			if err := i.addBatch(ctx, to, batch, report); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	return cmp.Or(i.addBatch(ctx, to, batch, report), ctx.Err())
}

// Takes reports whether a calendar holds components of a kind, such as VEVENT.
func (c Collection) Takes(kind string) bool {
	return len(c.Components) == 0 || slices.Contains(c.Components, kind)
}

func (i *Import) addBatch(ctx context.Context, to ImportTarget, batch []MigrationItem, report func(MigrationItem, ImportResult)) error {
	results, changes := make([]ImportResult, len(batch)), make([]importChange, len(batch))
	done, err := i.migration.inBatches(ctx, len(batch), func(x *change, n int) (int, error) {
		p, err := i.plan(x.t, x.owned(x.p, x.now, ""), to.Collection.ID, &batch[n])
		if err != nil {
			return 0, err
		} else if p.Outcome == ImportChanged && (to.KeepsExisting || p.Reason != 0 && !to.ReplacesUnclear) {
			p.Outcome = ImportSkipped
		} else if p.Outcome == ImportNew || p.Outcome == ImportChanged {
			if changes[n], err = i.write(x, to.Collection, &p, batch[n]); errors.Is(err, ErrTooMany) {
				p.Outcome, p.Reason, err = ImportSkipped, ImportFull, nil
			}
		}
		results[n] = i.conclude(&p)
		return len(batch[n].data) + len(changes[n].before), err
	})
	for n := range done {
		if report(batch[n], results[n]); changes[n].etag != "" && i.migration.dropsRooms {
			i.changes = append(i.changes, changes[n])
		}
	}
	return err
}

// write carries out a plan. With ErrTooMany, it has not stored the item.
func (i *Import) write(x *change, target Collection, p *importPlan, item MigrationItem) (undo importChange, err error) {
	m := &merge{change: x, migration: i.migration, record: p.record, here: p.here}
	r := &m.record
	if item.UID != r.UID {
		if err := item.setUID(r.UID); err != nil || len(item.data) > ical.MaxSize {
			return undo, cmp.Or(err, ErrTooMany)
		}
	}
	if err := m.prepare(&item); err != nil {
		return undo, err
	} else if p.addsDates && m.addMissingDates() && len(m.bytes) > ical.MaxSize {
		return undo, ErrTooMany
	}
	undo = importChange{itemType: r.Type, key: strings.Clone(r.Key), uid: strings.Clone(r.UID)}
	if undo.record, err = x.t.Get(objectRecords(x.p.Mailbox) + r.id()); err != nil {
		return undo, err
	}
	var (
		c      Collection
		before *Object
		name   string
	)
	if p.here != nil {
		c, before, name, undo.before = p.here.collection, p.here.object, p.here.object.Name, p.here.object.Data
		undo.copyKey, err = x.keepReplaced(c, *before)
	} else if c, err = i.destination(x, target, r.Type); err == nil {
		name, err = m.claimName()
		if taken, _ := x.t.Get(x.space().object(c.ID, name)); taken != nil { // a client has given that object another UID
			name = fmt.Sprint(c.Rev, "-", name)
		}
	}
	if err != nil {
		return undo, err
	}
	if r.Origin != (Origin{}) { // the server's migration goes on, and replaces this version only with a change at the server
		m.theirs = r.Theirs
	} else {
		r.Collection, r.IsUnknownToServers = c.ID, i.migration.dropsRooms && (undo.record == nil || r.IsUnknownToServers)
	}
	m.accept()
	r.IsOrganized, r.Problem, r.Title = r.IsOrganized && !i.migration.dropsRooms, 0, ""
	x.saveRecord(r)
	undo.collection, undo.etag, undo.record = c.ID, (&Object{Data: m.bytes}).ETag(), slices.Clone(undo.record)
	return undo, m.write(&c, before, name)
}

// destination returns the collection for a new item, which it may create.
func (i *Import) destination(x *change, target Collection, t ItemType) (Collection, error) {
	if t != ContactItem && !target.Takes(string(t)) {
		target = t.defaultCollection()
	}
	c, err := x.collection(x.t, x.p.Mailbox, target.ID)
	if errors.Is(err, ErrNoCollection) {
		c = target
		if err = x.makeIn(x.t, x.p.Mailbox, &c); err == nil {
			i.created = append(i.created, c.ID)
		}
	}
	switch {
	case err != nil:
	case c.Kind != t.Kind() || c.Feed != nil || c.Kind == Calendar && !c.Takes(string(t)):
		err = ErrPlace
	case c.Objects >= MaxObjects:
		err = ErrTooMany
	}
	return c, err
}

// keepReplaced adds a copy of an object to the deleted items, from where it can be restored beside its replacement. It returns the row.
func (x *change) keepReplaced(c Collection, o Object) (key string, err error) {
	if _, err := detachCopy(c.Kind, &o, true); err != nil {
		return "", err
	}
	key = x.space().deleted("m-" + o.UID)
	put(x.t, key, Deleted{c.Kind, c.ID, o, x.now.UTC().Truncate(time.Second)})
	return key, nil
}

// Undo removes what the import added, restores what it replaced, and removes the collections that it created if they are empty then.
// An object that has changed since stays as it is. Undo calls report with the number of objects that it reverted and kept. After an
// error, it can be called again for the rest.
func (i *Import) Undo(ctx context.Context, report func(reverted, kept int)) error {
	s, m := i.migration.store, i.migration.mailbox
	for len(i.changes) > 0 {
		isKept := make([]bool, min(len(i.changes), objectsPerBatch))
		done, err := i.migration.inBatches(ctx, len(isKept), func(x *change, n int) (size int, err error) {
			x.t.Removal()
			undo := i.changes[len(i.changes)-1-n]
			isKept[n], err = i.revert(x, undo)
			return len(undo.before), err
		})
		kept := len(slices.DeleteFunc(isKept[:done], func(isKept bool) bool { return !isKept }))
		i.changes = i.changes[:len(i.changes)-done]
		if report(done-kept, kept); err != nil {
			return err
		}
	}
	for _, id := range i.created {
		if err := s.update(ctx, m, func(t *rows.Tx) error {
			t.Removal()
			c, err := s.collection(t, m, id)
			if err == nil && c.Objects == 0 {
				_, err = s.dropSome(t, m, id)
			}
			return err
		}); err != nil && !errors.Is(err, ErrNoCollection) {
			return err
		}
	}
	i.created = nil
	return nil
}

func (i *Import) revert(x *change, undo importChange) (isKept bool, err error) {
	m := &merge{change: x, migration: i.migration, bytes: undo.before,
		record: MigrationRecord{Key: undo.key, UID: undo.uid, Type: undo.itemType, Collection: undo.collection}}
	if m.here, err = i.migration.find(x.t, &m.record); err != nil || m.here == nil {
		return false, err
	} else if m.here.object.ETag() != undo.etag {
		return true, nil
	}
	if key := objectRecords(x.p.Mailbox) + m.record.id(); undo.record == nil {
		x.t.Delete(key)
	} else {
		x.t.Put(key, undo.record)
	}
	if undo.before == nil {
		return false, i.migration.drop(x, m.here) // unlike a deletion, this leaves no trace that would block another import
	}
	x.t.Delete(undo.copyKey)
	if m.data, err = (&MigrationItem{Type: undo.itemType, data: undo.before}).parse(); err != nil {
		return false, err
	}
	return false, m.write(&m.here.collection, m.here.object, m.here.object.Name)
}
