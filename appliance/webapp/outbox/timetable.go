package outbox

import (
	"context"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

const (
	// checkInterval bounds how long a removed copy or a change of the clock goes unnoticed.
	checkInterval = time.Minute
	// maxSenders bounds the scheduled messages that are submitted at once. Many are due at 8:00.
	maxSenders = 4
)

// slot is what the timetable knows about a scheduled entry. A slot that is due too early or is left
// over is harmless, because the worker reads the entry and corrects it.
type slot struct {
	dueMs int64
	// isHalted is set once the author was seen disabled, even if the account is enabled again.
	isHalted bool
}

// track brings the timetable up to date with a stored entry. The caller holds the entry's lock.
func (o *Outbox) track(e *entry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if e.IsScheduled {
		o.setSlot(e.id, e.DueMs)
	} else {
		o.deleteSlot(e.id)
	}
}

// trackListed is like track for a scheduled entry that was read without its lock and may be outdated.
func (o *Outbox) trackListed(e *entry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if s, ok := o.timetable[e.id.mailbox][e.id.name]; !ok || e.DueMs < s.dueMs {
		o.setSlot(e.id, e.DueMs)
	}
}

// setSlot requires o.mu, as deleteSlot does.
func (o *Outbox) setSlot(id entryID, dueMs int64) {
	if o.timetable[id.mailbox] == nil {
		o.timetable[id.mailbox] = map[string]slot{}
	}
	if s := o.timetable[id.mailbox][id.name]; s.dueMs != dueMs {
		o.timetable[id.mailbox][id.name] = slot{dueMs, s.isHalted}
		o.retimed.Notify()
	}
}

func (o *Outbox) deleteSlot(id entryID) {
	if delete(o.timetable[id.mailbox], id.name); len(o.timetable[id.mailbox]) == 0 {
		delete(o.timetable, id.mailbox)
	}
}

func (o *Outbox) isHalted(id entryID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.timetable[id.mailbox][id.name].isHalted
}

func (o *Outbox) trackedMailboxes() []mesh.MailboxID {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.timetable))
}

// CheckAccounts looks for disabled and deleted users, and has their scheduled messages moved back to
// Drafts. Call it after each change to a user. It does not block.
func (o *Outbox) CheckAccounts() {
	for _, m := range o.trackedMailboxes() {
		if o.d.Account(m) == Enabled {
			continue
		}
		o.mu.Lock()
		for name, s := range o.timetable[m] {
			o.timetable[m][name] = slot{s.dueMs, true}
		}
		o.mu.Unlock()
		o.retimed.Notify()
	}
}

// timetableTask starts the workers of scheduled entries when they are due.
func (o *Outbox) timetableTask() task.Task {
	var checked map[mesh.MailboxID]mailboxState
	var checkedAt time.Time
	return task.Task{Name: "scheduled messages", Wake: &o.retimed, Step: func(ctx context.Context) (time.Duration, error) {
		if time.Since(checkedAt) >= checkInterval {
			checkedAt = time.Now() // so that a panic in the check does not hold up the due entries
			checked, checkedAt = o.checkMailboxes(ctx, checked), time.Now()
		}
		if wait, isEmpty := o.wakeDue(); !isEmpty {
			return min(wait, checkInterval-time.Since(checkedAt)), nil
		}
		return task.UntilWoken, nil
	}}
}

// wakeDue wakes the entries that are due or halted. It returns how long the others can wait.
func (o *Outbox) wakeDue() (wait time.Duration, isEmpty bool) {
	now, wait := o.h.Now(), checkInterval
	var due []entryID
	o.mu.Lock()
	for m, slots := range o.timetable {
		for name, s := range slots {
			if left := time.UnixMilli(s.dueMs).Sub(now); left <= 0 || s.isHalted {
				due = append(due, entryID{m, name})
			} else {
				wait = min(wait, left)
			}
		}
	}
	isEmpty = len(o.timetable) == 0
	o.mu.Unlock()
	for _, id := range due {
		o.wake(id)
	}
	return wait, isEmpty
}

// mailboxState changes whenever a mailbox's scheduled messages may have been canceled or restored.
type mailboxState struct {
	epoch    uint64
	validity uint32 // of ScheduledFolder
	modSeq   mailstore.ModSeq
	isKnown  bool
}

// checkMailboxes checks the mailboxes that have scheduled messages, and returns their states.
func (o *Outbox) checkMailboxes(ctx context.Context, previous map[mesh.MailboxID]mailboxState) map[mesh.MailboxID]mailboxState {
	states := map[mesh.MailboxID]mailboxState{}
	for _, m := range o.trackedMailboxes() {
		if _, isHosted := o.d.User(m); !isHosted {
			continue
		}
		if state, err := o.checkMailbox(ctx, m, previous[m]); err == nil {
			states[m] = state
		} else if ctx.Err() == nil {
			o.h.Log.Warn("cannot check scheduled messages; will retry", "mailbox", m.String(), "err", err)
		}
	}
	return states
}

// checkMailbox wakes the scheduled entries that must end, unless the mailbox's state is unchanged.
func (o *Outbox) checkMailbox(ctx context.Context, m mesh.MailboxID, previous mailboxState) (state mailboxState, err error) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout) // no mailbox may delay the messages of others
	defer cancel()
	mail, err := o.d.OpenOwn(ctx, m)
	if err != nil {
		return state, err
	}
	folders, err := mail.Folders(ctx)
	if err != nil {
		return state, err
	}
	if i := slices.IndexFunc(folders, func(f access.Folder) bool { return f.Name == ScheduledFolder }); i >= 0 {
		state.validity, state.modSeq = folders[i].UIDValidity, folders[i].ModSeq
	}
	state.isKnown = true
	if state.epoch, err = o.h.Store.Rows().Epoch(); err != nil || state == previous {
		return state, err
	}
	copies, err := scheduledCopies(ctx, mail, "")
	if err != nil {
		return state, err
	}
	entries, err := o.list(o.h.Store.Rows(), m)
	for _, e := range entries {
		if e.IsScheduled && (len(copies[e.Message.MessageID]) == 0 || o.needsWorker(e)) {
			o.wake(e.id)
		}
	}
	return state, err
}

// needsWorker reports whether a scheduled entry has something to do before it is due.
func (o *Outbox) needsWorker(e *entry) bool {
	isOwn, _ := o.isOwn(e) // the worker reports the error
	return e.Tasks != 0 || !isOwn || o.d.Account(e.id.mailbox) != Enabled
}
