package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// An empty mailbox that replaces a lost one has no rules, list members or bookings, so it would mishandle mail.
// It defers mail until it is restored. See "Mailboxes that await a restore" in DESIGN.md.

const (
	firstBackupCheck = 2 * time.Second // delay before looking for the awaited backups again; it doubles each time
	lastBackupCheck  = 10 * time.Minute
	// retryGap limits the retries while other mailboxes still wait, because a retry sends their mail again too.
	retryGap = 5 * time.Minute
	// retryDelay lets one retry serve the mailboxes that stop waiting together, and the mail that was deferred just now.
	retryDelay = time.Second
)

// emptyStartMark records that the mailbox replaced a lost one, and whether it awaits its restore.
var emptyStartMark = setting.MailboxRow{Name: "empty-start", IsNotRestored: true}

// Declared lists what the package stores.
var Declared = setting.Declare(emptyStartMark)

// emptyStart is the row of a mailbox that was created in place of a lost one and has not been restored.
type emptyStart struct {
	// Machines are the machines whose restore brings the mailbox back, oldest first.
	Machines []mesh.NodeID `json:"machines"`
	// IsReleased is set once the mailbox accepts mail without a restore.
	IsReleased bool `json:"released,omitempty"`
}

func (e *emptyStart) isWaiting() bool { return e != nil && !e.IsReleased && len(e.Machines) > 0 }

func emptyStartRow(m mesh.MailboxID) string { return emptyStartMark.Key(m) }

// MailboxRows returns the key prefixes of the rows that this package stores for a mailbox.
func MailboxRows(m mesh.MailboxID) []string { return []string{emptyStartRow(m)} }

// readEmptyStart returns nil if the mailbox has no such row.
func readEmptyStart(r rows.Reader, m mesh.MailboxID) (e *emptyStart, err error) {
	b, err := r.Get(emptyStartRow(m))
	if err == nil && b != nil {
		err = json.Unmarshal(b, &e)
	}
	if err != nil {
		return nil, fmt.Errorf("read the restore mark of mailbox %s: %w", m, err)
	}
	return e, nil
}

func putEmptyStart(t *rows.Tx, m mesh.MailboxID, e *emptyStart) error {
	b, err := json.Marshal(e)
	t.Put(emptyStartRow(m), b)
	return err
}

// waitState is the state of watchWaiting.
type waitState struct {
	changed    task.Signal
	hasNew     atomic.Bool // a mailbox has begun to wait
	isRetryDue atomic.Bool // a mailbox has stopped waiting
	shown      atomic.Pointer[map[mesh.MailboxID]*emptyStart]

	// Only watchWaiting uses these.
	checkedAt, retriedAt time.Time
	checkDelay           time.Duration
}

// MarkEmptyStart must be called before a local user's mailbox is created. If the user's mail is still to be restored
// from a backup, the new mailbox defers deliveries.
func (rs *Restorer) MarkEmptyStart(ctx context.Context, m mesh.MailboxID) error {
	u, ok := rs.Company.State().UserByMailbox(m)
	if !ok || len(u.Before) == 0 {
		return nil
	}
	machines := slices.DeleteFunc(slices.Clone(u.Before), func(id mesh.NodeID) bool {
		restoredAt, isPending := backup.RestoreOf(rs.Company.State(), id)
		return !isPending && restoredAt.IsZero() // a finished restore has skipped a user who was deleted then
	})
	if slices.ContainsFunc(rs.records.list(), func(r restoreRecord) bool {
		return r.Node == rs.Offices.Self() && (r.IsPending || slices.Contains(r.Missing, m))
	}) {
		machines = append(machines, rs.Offices.Self()) // this machine was restored, and the user arrived after its backup
	}
	if len(machines) == 0 {
		return nil
	}
	defer rs.waits.changed.Notify()
	defer rs.waits.hasNew.Store(true)
	return rs.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		if rs.Store.Mail().Has(m) { // another caller has created it, and it may have been restored since
			return nil
		}
		return putEmptyStart(t, m, &emptyStart{Machines: machines})
	})
}

// Deferral returns the reply to a delivery to a local mailbox that awaits its restore, and nil for any other mailbox.
func (rs *Restorer) Deferral(m mesh.MailboxID) (*transport.Fault, error) {
	if u, ok := rs.Company.State().UserByMailbox(m); !ok || len(u.Before) == 0 {
		return nil, nil
	}
	if e, err := readEmptyStart(rs.Store.Rows(), m); !e.isWaiting() {
		return nil, err
	}
	return transport.Faultf(450, transport.StatusAwaitsRestore, "The mailbox is waiting to be restored from a backup"), nil
}

// endWait lets a local mailbox accept mail. isRestored means that it has the lost mailbox's data again.
func (rs *Restorer) endWait(ctx context.Context, m mesh.MailboxID, isRestored bool) error {
	wasWaiting := false
	err := rs.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		e, err := readEmptyStart(t, m)
		if e == nil {
			return err
		}
		if wasWaiting = e.isWaiting(); isRestored {
			t.Delete(emptyStartRow(m))
			return nil
		}
		e.IsReleased = true
		return putEmptyStart(t, m, e)
	})
	if wasWaiting {
		rs.waits.isRetryDue.Store(true)
		rs.waits.changed.Notify()
	}
	return err
}

// endWaitAfterRestore is called when the mailbox from in old has been restored into m. A copy that was itself still
// waiting, as in a replacement's first backup, has brought nothing back.
func (rs *Restorer) endWaitAfterRestore(ctx context.Context, m mesh.MailboxID, old rows.Reader, from mesh.MailboxID) error {
	then, err := readEmptyStart(old, from)
	if err != nil || then.isWaiting() {
		return err
	}
	return rs.endWait(ctx, m, then == nil)
}

var movedUsers = domain.Select(func(u *domain.User) bool { return len(u.Before) > 0 })

// waiting returns the local mailboxes that await a restore.
func (rs *Restorer) waiting() (map[mesh.MailboxID]*emptyStart, error) {
	all := map[mesh.MailboxID]*emptyStart{}
	for _, u := range rs.Company.State().Selected(movedUsers) {
		if u.Home != rs.Offices.Self() {
			continue
		}
		e, err := readEmptyStart(rs.Store.Rows(), u.Mailbox)
		if err != nil {
			return nil, err
		}
		if e.isWaiting() {
			all[u.Mailbox] = e
		}
	}
	return all, nil
}

// watchWaiting updates the alert, and has the queues retry the mail of mailboxes that have stopped waiting.
func (rs *Restorer) watchWaiting(ctx context.Context) (time.Duration, error) {
	w := &rs.waits
	if w.hasNew.Swap(false) {
		w.checkDelay = 0
	}
	all, err := rs.waiting()
	if err != nil {
		return 0, err
	}
	if len(all) > 0 && time.Since(w.checkedAt) >= w.checkDelay {
		w.checkedAt, w.checkDelay = time.Now(), min(max(2*w.checkDelay, firstBackupCheck), lastBackupCheck)
		err = rs.releaseWithoutBackup(ctx, all)
	}
	w.shown.Store(&all)
	if (len(all) == 0 || time.Since(w.retriedAt) >= retryGap) && w.isRetryDue.Swap(false) {
		mesh.Sleep(ctx, retryDelay)
		w.retriedAt = time.Now()
		rs.RetryDeferred()
	}
	if len(all) == 0 {
		return task.UntilWoken, err
	}
	return min(w.checkDelay, time.Minute), err
}

// releaseWithoutBackup ends the wait of the mailboxes whose machines have no backup, and removes them from all.
func (rs *Restorer) releaseWithoutBackup(ctx context.Context, all map[mesh.MailboxID]*emptyStart) error {
	known := map[mesh.NodeID]bool{rs.Offices.Self(): true} // this machine was restored from a backup
	mayHaveBackup := func(id mesh.NodeID) bool {
		if _, ok := known[id]; !ok {
			known[id] = rs.Backups.MayExist(ctx, id)
		}
		return known[id]
	}
	for m, e := range all {
		if slices.ContainsFunc(e.Machines, mayHaveBackup) {
			continue
		}
		if err := rs.endWait(ctx, m, false); errors.Is(err, rows.ErrHeld) {
			continue // it is moving, and its new home decides
		} else if err != nil {
			return err
		}
		rs.Log.Info("mailbox accepts mail because there is no backup to restore", "mailbox", m.String())
		delete(all, m)
	}
	return nil
}

// waitConditions adds one alert for each machine whose restore is awaited here.
func (rs *Restorer) waitConditions(add func(alerts.Condition)) {
	all := rs.waits.shown.Load()
	if all == nil {
		return
	}
	addresses := map[mesh.NodeID][]string{}
	for _, u := range rs.users(slices.Collect(maps.Keys(*all))) {
		machine := (*all)[u.Mailbox].Machines[0]
		addresses[machine] = append(addresses[machine], u.Address)
	}
	for _, machine := range slices.Sorted(maps.Keys(addresses)) {
		name := rs.Company.State().NodeName(machine)
		c := alerts.Criticalf(alerts.RestoreAwaited, name, "Mail for %s is queued until the mailboxes from %s are restored from a backup.",
			apitypes.FormatList(addresses[machine]), name).WithNext("To restore the mailboxes, run: posthouse restore %s.", name)
		if machine == rs.Offices.Self() {
			c = c.WithNext("To restore the missing mailboxes, run: posthouse restore %s --missing.", name)
		} else if _, isPending := backup.RestoreOf(rs.Company.State(), machine); !isPending { // the name now selects a newer backup
			c = c.WithNext("To recover the mail from a backup, run: posthouse recover %s.", name)
		}
		add(c.WithNext("%v To deliver the mail without a restore, run: posthouse restore %s --decline.", c.NextPhrase(), name))
	}
}

// releaseNewcomers ends the wait of the users who were created at a lost machine after its latest backup, old. No other
// backup can have their mailboxes. After a failure, the alert still names them.
func (rs *Restorer) releaseNewcomers(ctx context.Context, lost mesh.NodeID, old *OpenedBackup) {
	users := slices.DeleteFunc(rs.Company.State().Users(), func(u *domain.User) bool {
		return !slices.Equal(u.Before, []mesh.NodeID{lost}) || old.Mail.Has(u.Mailbox)
	})
	if list := rs.askHomes(ctx, users, waitQuery{Machines: []mesh.NodeID{lost}, Releases: true}); len(list.Unreachable) > 0 {
		rs.Log.Warn("mailboxes that are in no backup still defer their mail", "offices", list.Unreachable)
	}
}
