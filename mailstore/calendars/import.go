package calendars

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// ImportOutcome is what an import does with one event or task. They are matched across all of the user's calendars; see assignUID.
type ImportOutcome int

// The outcomes of an import.
const (
	ImportNew       ImportOutcome = iota // it is added
	ImportChanged                        // it replaces the stored version, in the calendar where that is
	ImportUnchanged                      // the same is stored already
	// ImportSkipped means that the calendar's state takes precedence: the stored version is newer, or it is an upcoming meeting,
	// which changes only together with the participants' copies, or the meeting was canceled or deleted here.
	ImportSkipped
)

// ImportResult describes the import of one event or task.
type ImportResult struct {
	Outcome ImportOutcome
	IsTask  bool
	// IsUpcomingMeeting and LosesRooms are set only for what is added or changed; see schedule.Calendar.PrepareImport.
	IsUpcomingMeeting, LosesRooms bool
}

// ImportTarget says where new events and tasks go.
type ImportTarget struct {
	// Calendar is one of the user's calendars. If there is none with its ID, it is created for the first new event. Tasks go there too
	// if it takes them, and otherwise to the default task list.
	Calendar Collection
	// KeepsExisting turns ImportChanged into ImportSkipped.
	KeepsExisting bool
}

// Import adds events and tasks from files to a user's calendars. Neither it nor its Undo sends an invitation, a reply or a
// cancellation, or books a room. Repeating an import, also after a crash, adds nothing twice. It is not safe for concurrent use.
type Import struct {
	store   *Store
	mailbox mesh.MailboxID
	created []string // the IDs of new collections
	changes []importChange
}

// importChange is what Undo needs to know about one object.
type importChange struct {
	uid, etag string
	before    []byte // nil if the object is new
}

// NewImport starts an import into a mailbox. It stores nothing by itself.
func (s *Store) NewImport(m mesh.MailboxID) *Import { return &Import{store: s, mailbox: m} }

// Len returns the number of changes that Undo would revert.
func (i *Import) Len() int { return len(i.changes) }

// user returns the mailbox's owner. A room takes no imports, because they would bypass its bookings.
func (i *Import) user(ctx context.Context) (Person, error) {
	p, ok := i.store.d.Person(i.mailbox)
	if !ok {
		return p, ErrNoCollection
	} else if p.Room != nil {
		return p, ErrPlace
	}
	return p, i.store.d.UpdateAddresses(ctx, i.mailbox)
}

// Preview calls report with what Add would do with each object. It changes the objects, but stores nothing.
func (i *Import) Preview(ctx context.Context, objects iter.Seq[*ical.Component], report func(*ical.Component, ImportResult)) error {
	p, err := i.user(ctx)
	if err != nil {
		return err
	}
	who := i.store.owned(p, i.store.d.Now(), "")
	for o := range objects {
		plan, err := planImport(i.store.d.Rows, i.mailbox, who, o)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		report(o, plan.ImportResult)
	}
	return nil
}

type importPlan struct {
	ImportResult
	uid     string
	newName string
	at      place
	stored  *Object // nil if the object is new
}

// planImport decides the outcome for an object and prepares it for storing.
func planImport(r rows.Reader, m mesh.MailboxID, who *schedule.Calendar, o *ical.Component) (plan importPlan, err error) {
	uid, kind, err := o.Object()
	if err != nil {
		return plan, err
	} else if kind != "VEVENT" && kind != "VTODO" {
		return plan, ErrPlace
	}
	if plan.newName, err = assignUID(r, m, o, false); err != nil {
		return plan, err
	}
	plan.uid, plan.IsTask = uidOf(o), kind == "VTODO"
	if plan.uid != uid && len(o.Bytes()) > ical.MaxSize {
		plan.Outcome = ImportSkipped
		return plan, nil
	}
	uid = plan.uid
	var old *ical.Component
	if plan.at, plan.stored, old, err = existing(r, m, uid); err != nil {
		return plan, err
	}
	var fingerprint string
	if old != nil {
		if fingerprint = old.Fingerprint(); fingerprint == o.Fingerprint() {
			plan.Outcome = ImportUnchanged
			return plan, nil
		}
		if o.IsRedacted() && !old.IsRedacted() { // a colleague's export has only the times of private items
			plan.Outcome = ImportSkipped
			return plan, nil
		}
	}
	isMeeting := who.IsUpcomingMeeting(o)
	losesRooms := who.PrepareImport(o)
	switch {
	case old == nil && isMeeting:
		deleted, _, err := get[seen](r, in(m).uid("s", uid))
		_, isInColleaguesCalendar, err2 := get[meetingAt](r, in(m).uid("m", uid)) // a copy here would take its replies
		if err = errors.Join(err, err2); err != nil || isInColleaguesCalendar || schedule.Version(o) <= deleted.Version {
			plan.Outcome = ImportSkipped
			return plan, err
		}
	case old == nil:
	case fingerprint == o.Fingerprint():
		plan.Outcome = ImportUnchanged
		return plan, nil
	case old.Events()[0].Name != kind || schedule.IsOlderCopy(o, old) || who.IsUpcomingMeeting(old):
		plan.Outcome = ImportSkipped
		return plan, nil
	default:
		plan.Outcome = ImportChanged
	}
	plan.IsUpcomingMeeting, plan.LosesRooms = isMeeting, losesRooms
	return plan, nil
}

// Add stores calendar objects, such as those of ical.File.Entries, in batches, and changes them. It calls report for each object
// once its batch is on disk. After an error, the earlier batches remain. ErrTooMany means that a calendar is full or that the
// user has too many calendars.
func (i *Import) Add(ctx context.Context, to ImportTarget, objects iter.Seq[*ical.Component], report func(ImportResult)) error {
	if c := to.Calendar; c.Kind != Calendar || c.Feed != nil || !c.Takes("VEVENT") {
		return ErrPlace
	}
	var batch []*ical.Component
	size := 0
	for o := range objects {
		data := o.Bytes()
		if len(data) > ical.MaxSize {
			return ical.ErrInvalid
		}
		if batch, size = append(batch, o), size+len(data); len(batch) == objectsPerBatch || size > bytesPerBatch {
			if err := i.addBatch(ctx, to, batch, report); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	return i.addBatch(ctx, to, batch, report)
}

// Takes reports whether a calendar holds components of a kind, such as VEVENT.
func (c Collection) Takes(kind string) bool {
	return len(c.Components) == 0 || slices.Contains(c.Components, kind)
}

func (i *Import) addBatch(ctx context.Context, to ImportTarget, batch []*ical.Component, report func(ImportResult)) error {
	p, err := i.user(ctx)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	var (
		results []ImportResult
		written Import // what this transaction adds to i
	)
	err = i.store.changeQuietly(ctx, p, func(x *change) error {
		who := x.owned(p, x.now, "")
		for _, o := range batch {
			plan, err := planImport(x.t, i.mailbox, who, o)
			if err != nil {
				return err
			}
			if plan.Outcome == ImportChanged && to.KeepsExisting {
				plan.ImportResult = ImportResult{Outcome: ImportSkipped, IsTask: plan.IsTask}
			}
			if results = append(results, plan.ImportResult); plan.Outcome == ImportNew || plan.Outcome == ImportChanged {
				if err := written.write(x, to.Calendar, plan, o); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	i.created, i.changes = append(i.created, written.created...), append(i.changes, written.changes...)
	for _, r := range results {
		report(r)
	}
	return nil
}

func (i *Import) write(x *change, target Collection, plan importPlan, data *ical.Component) error {
	record := importChange{uid: strings.Clone(plan.uid)}
	if plan.stored != nil {
		target, record.before = Collection{ID: plan.at.Collection}, plan.stored.Data
	} else if plan.at.Name = plan.newName; plan.IsTask && !target.Takes("VTODO") {
		target = Collection{ID: DefaultTasks, Kind: Calendar, Name: "Tasks", Components: []string{"VTODO"}}
	}
	c, err := x.collection(x.t, x.p.Mailbox, target.ID)
	if errors.Is(err, ErrNoCollection) {
		c, i.created = target, append(i.created, target.ID)
		err = x.makeIn(x.t, x.p.Mailbox, &c)
	}
	switch {
	case err != nil:
		return err
	case c.Kind != Calendar || c.Feed != nil || !c.Takes(data.Events()[0].Name):
		return ErrPlace
	case plan.stored == nil && c.Objects >= MaxObjects:
		return ErrTooMany
	}
	o := &Object{Name: plan.at.Name, UID: plan.uid, Data: data.Bytes(), ScheduleTag: c.Rev + 1}
	x.store(&c, plan.stored, o)
	x.index(&c, o, data)
	record.etag = o.ETag()
	i.changes = append(i.changes, record)
	return x.deleteIfPresent(x.space().uid("r", plan.uid))
}

// Undo removes what the import added, restores what it replaced, and removes the calendars that it created if they are empty then.
// An object that has changed since stays as it is. After each batch, Undo calls report with the number of objects that it reverted
// and kept. After an error, it can be called again for the rest.
func (i *Import) Undo(ctx context.Context, report func(reverted, kept int)) error {
	for len(i.changes) > 0 {
		p, err := i.user(ctx)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		done, kept := 0, 0
		err = i.store.changeQuietly(ctx, p, func(x *change) error {
			x.t.Removal()
			for size := 0; done < min(len(i.changes), objectsPerBatch) && size < bytesPerBatch; done++ {
				record := i.changes[len(i.changes)-1-done]
				isKept, err := x.revertImport(record)
				if size += len(record.before); err != nil {
					return err
				} else if isKept {
					kept++
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		i.changes = i.changes[:len(i.changes)-done]
		report(done-kept, kept)
	}
	for _, id := range i.created {
		if err := i.store.update(ctx, i.mailbox, func(t *rows.Tx) error {
			t.Removal()
			c, err := i.store.collection(t, i.mailbox, id)
			if err == nil && c.Objects == 0 {
				_, err = i.store.dropSome(t, i.mailbox, id)
			}
			return err
		}); err != nil && !errors.Is(err, ErrNoCollection) {
			return err
		}
	}
	i.created = nil
	return nil
}

func (x *change) revertImport(record importChange) (isKept bool, err error) {
	at, stored, _, err := existing(x.t, x.p.Mailbox, record.uid)
	if err != nil || stored == nil {
		return false, err
	} else if stored.ETag() != record.etag {
		return true, nil
	}
	c, err := x.collection(x.t, x.p.Mailbox, at.Collection)
	if err != nil {
		return false, err
	} else if record.before == nil {
		return false, x.drop(&c, stored) // unlike a deletion, this leaves no trace that would block another import
	}
	o := &Object{Name: at.Name, UID: record.uid, Data: record.before, ScheduleTag: c.Rev + 1}
	data, err := parse(o)
	if err == nil {
		x.store(&c, stored, o)
		x.index(&c, o, data)
	}
	return false, err
}
