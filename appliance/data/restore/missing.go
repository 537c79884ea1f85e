package restore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/move"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// A mailbox that moved to an office after its last backup is not in that backup, but it is in the
// backup of its previous home. This file finds such mailboxes and restores them from there.

// allUsers includes deleted users, because they need their mail if they are restored.
func allUsers(state *domain.Machine) []*domain.User {
	return slices.Concat(state.Users(), state.DeletedUsers(0))
}

// hostedAt returns the mailboxes of an office's users, each with its home version.
func hostedAt(state *domain.Machine, office mesh.NodeID) map[mesh.MailboxID]uint64 {
	out := map[mesh.MailboxID]uint64{}
	for _, u := range allUsers(state) {
		if u.Home == office {
			out[u.Mailbox] = u.HomeVersion
		}
	}
	return out
}

// findMissing runs at an office that was restored onto an empty machine. Only the current company
// configuration says who was hosted here when the office was lost, so it waits for the master.
func (rs *Restorer) findMissing(ctx context.Context) (time.Duration, error) {
	if !slices.ContainsFunc(rs.records.list(), func(r restoreRecord) bool { return r.IsPending }) {
		return task.UntilWoken, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if rs.Company.WaitUntilCaughtUp(ctx) != nil {
		return time.Second, nil
	}
	if rs.IsRestoredAfterTheft() {
		if err := rs.ReportTheft(ctx); err != nil {
			return 0, err
		}
	}
	return time.Second, rs.recordMissing()
}

func (rs *Restorer) recordMissing() error {
	arrivals, err := arrival.Load(rs.Store.Rows())
	if err != nil {
		return err
	}
	return rs.records.updateEach(func(r *restoreRecord) {
		if !r.IsPending {
			return
		}
		r.IsPending = false
		for _, u := range allUsers(rs.Company.State()) {
			if u.Home == r.Node {
				r.classify(u, arrivals[u.Mailbox], rs.wasTakenOver(u))
			}
		}
	})
}

// classify adds a user of a restored office to Missing or Outdated, unless the backup had the user's
// current mailbox.
func (r *restoreRecord) classify(u *domain.User, a arrival.Record, wasTakenOver bool) {
	version, isInBackup := r.Mailboxes[u.Mailbox]
	switch {
	case isInBackup && version == u.HomeVersion:
	case wasTakenOver || a.Replica != nil && a.Ready && !a.IsFinal: // the former home's backup may be newer than this replica
		r.Outdated = append(r.Outdated, u.Mailbox)
	case a.Ready && a.Version == u.HomeVersion:
	case !isInBackup && time.UnixMilli(int64(u.Created)).Before(r.LostAt):
		r.Missing = append(r.Missing, u.Mailbox)
	case isInBackup && u.HomeVersion >= version+2: // moved away and back
		r.Outdated = append(r.Outdated, u.Mailbox)
	}
}

// wasTakenOver reports whether a local mailbox got its current home version by a failover. If the record
// is unreadable, it reports true, which only leads to a search for a newer copy.
func (rs *Restorer) wasTakenOver(u *domain.User) bool {
	records, err := takeover.List(rs.Store.Rows(), u.Mailbox)
	return err != nil || slices.ContainsFunc(records, func(r takeover.Record) bool { return r.Version == u.HomeVersion })
}

// cameAfterBackup reports whether a user arrived at a lost office after its backup and was handed
// from there to its replacement. then is the company configuration in that backup.
func cameAfterBackup(u *domain.User, lost *domain.Node, then *domain.Machine) bool {
	if !slices.Contains(u.Before, lost.ID) || u.Home != lost.ReplacedBy && !slices.Contains(u.Before, lost.ReplacedBy) {
		return false
	}
	was, ok := then.UserByMailbox(u.Mailbox)
	switch {
	case !ok:
		return true
	case was.Home == lost.ID:
		return u.HomeVersion >= was.HomeVersion+3 // away, back, and the replacement
	}
	return u.HomeVersion >= was.HomeVersion+2
}

// newRecord starts the record of restoring an office's mail into existing mailboxes. If the office was
// replaced, the record names the mailboxes that its backup lacks.
func (rs *Restorer) newRecord(ctx context.Context, src keptBackup) (restoreRecord, error) {
	r := restoreRecord{Owner: rs.Offices.Self(), Node: src.of, Office: src.kept.Office, BackupTime: src.asOf(), RestoredAt: rs.Company.Now(),
		LostAt: rs.Company.Now(), Mailboxes: map[mesh.MailboxID]uint64{}}
	for _, earlier := range rs.records.list() {
		if earlier.Node == src.of { // the restore is being repeated
			r, r.Mailboxes = earlier, map[mesh.MailboxID]uint64{}
			maps.Copy(r.Mailboxes, earlier.Mailboxes)
			if len(r.Outdated) == 0 { // otherwise the search for newer copies still needs the earlier time
				r.BackupTime = src.asOf()
			}
			return r, nil
		}
	}
	lost, ok := rs.Company.State().Node(src.of)
	if !ok || lost.Member() || lost.ReplacedBy == 0 || !src.kept.HasOfficeState() {
		return r, nil
	}
	then, err := openLost(ctx, src)
	if errors.Is(err, log.ErrDamaged) { // the mail does not depend on it
		rs.skip("any mailboxes that moved to the office after its backup: " + err.Error())
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.LostAt = time.UnixMilli(int64(lost.Removed)).UTC()
	inBackup := hostedAt(then.company, src.of)
	for _, u := range allUsers(rs.Company.State()) {
		if u.Home != rs.Offices.Self() && !rs.branchOnly(u.Home) || !cameAfterBackup(u, lost, then.company) {
			continue
		}
		if err := rs.AwaitTakeover(ctx, u.Mailbox); err != nil {
			return r, err
		}
		if taken, err := takeover.LastFrom(rs.Store.Rows(), u.Mailbox, lost.ID); err != nil {
			return r, err
		} else if taken != nil {
			continue // a failover has recovered it
		}
		if _, ok := inBackup[u.Mailbox]; ok {
			r.Outdated = append(r.Outdated, u.Mailbox)
		} else {
			r.Missing = append(r.Missing, u.Mailbox)
		}
	}
	return r, nil
}

// markRecovered removes a mailbox from the missing ones in this office's records.
func (rs *Restorer) markRecovered(m mesh.MailboxID, from backupSource) error {
	return rs.records.updateEach(func(r *restoreRecord) { r.markRecovered(m, from) })
}

func (r *restoreRecord) markRecovered(m mesh.MailboxID, from backupSource) {
	if !slices.Contains(r.Missing, m) && !slices.Contains(r.Outdated, m) {
		return
	}
	isIt := func(x mesh.MailboxID) bool { return x == m }
	r.Missing, r.Outdated = slices.DeleteFunc(slices.Clone(r.Missing), isIt), slices.DeleteFunc(slices.Clone(r.Outdated), isIt)
	recovered := map[mesh.MailboxID]backupSource{m: from}
	maps.Copy(recovered, r.Recovered)
	r.Recovered = recovered
}

// markFound records that a mailbox has its data back without a backup: from a replica, or from another office.
func (rs *Restorer) markFound(u *domain.User) error {
	return rs.records.updateEach(func(r *restoreRecord) {
		isIt := func(m mesh.MailboxID) bool { return m == u.Mailbox }
		r.Missing, r.Outdated = slices.DeleteFunc(slices.Clone(r.Missing), isIt), slices.DeleteFunc(slices.Clone(r.Outdated), isIt)
		if r.IsPending { // so that recordMissing does not add it
			mailboxes := map[mesh.MailboxID]uint64{}
			maps.Copy(mailboxes, r.Mailboxes)
			r.Mailboxes, mailboxes[u.Mailbox] = mailboxes, u.HomeVersion
		}
	})
}

// MarkFailedOver is called with the old mailbox that this office has handed over after a failover. A replica that
// the mailbox does not continue predates this office's restore, so it had what the backup lacked.
func (rs *Restorer) MarkFailedOver(u *domain.User, old *mailstore.Mailbox, taken *takeover.Record) error {
	state, err := old.State()
	if err != nil || move.Continues(state, &taken.Position) {
		return err
	}
	return rs.markFound(u)
}

// IsMissing reports whether this office's backup lacked a mailbox that has not been recovered since.
func (rs *Restorer) IsMissing(m mesh.MailboxID) bool {
	return slices.ContainsFunc(rs.records.list(), func(r restoreRecord) bool { return slices.Contains(r.Missing, m) })
}

// HasOwnRestore reports whether this office was restored from its own backup, and no administrator has acknowledged that.
func (rs *Restorer) HasOwnRestore() bool {
	return slices.ContainsFunc(rs.records.list(), func(r restoreRecord) bool { return r.Node == rs.Offices.Self() })
}

// RestoreFromCopy restores a local mailbox's data besides mail from another office's copy, old, as from a newer backup.
func (rs *Restorer) RestoreFromCopy(ctx context.Context, u *domain.User, old rows.Reader) error {
	if _, err := rs.restoreRows(ctx, u.Mailbox, old, u.Mailbox); err != nil {
		return err
	}
	return errors.Join(rs.endWaitAfterRestore(ctx, u.Mailbox, old, u.Mailbox), rs.markFound(u))
}

// beginMissing implements api.Restore for a request with Missing set.
func (rs *Restorer) beginMissing(ctx context.Context, r apitypes.RestoreRequest) (out apitypes.RestoreState, err error) {
	list, err := rs.allReports(ctx)
	if err != nil {
		return out, err
	}
	name, machine := r.Office, ""
	if id, err := mesh.ParseNodeID(r.Office); err == nil {
		name, machine = rs.Company.State().NodeName(id), id.String()
	}
	reports := slices.DeleteFunc(list.Reports, func(x apitypes.RestoreReport) bool {
		isOtherMachine := machine != "" && x.Machine != "" && x.Machine != machine // a report omits the machine if its name is unique
		return !strings.EqualFold(x.Office, name) || isOtherMachine || len(x.Missing)+len(x.Outdated) == 0
	})
	if len(reports) == 0 {
		return out, apitypes.Errorf(apitypes.NotFound, "restore.none", "No reachable office reports missing mailboxes after a restore of %s.",
			r.Office)
	}
	if !backup.IsKey(r.Key) {
		return out, backup.ExplainWrongKey(r.Key)
	}
	const step = "searching the backups of other offices"
	if !rs.job.begin(step, func(ctx context.Context) error {
		for _, report := range reports {
			if _, err := rs.restoreMissing(ctx, r, report); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(reports, func(x apitypes.RestoreReport) bool { return x.ReportedBy == rs.Offices.Name() }) {
			rs.backUpIfComplete()
		}
		return nil
	}) {
		return out, errRestoreRunning()
	}
	out.Running, out.Step, out.Office = true, step, name
	if len(reports) == 1 {
		out.BackupTime = reports[0].BackupTime
	}
	return out, nil
}

// backUpIfComplete schedules a backup of the restored mailboxes, unless this office's current backup
// may still be needed for those that were skipped.
func (rs *Restorer) backUpIfComplete() {
	if len(rs.job.get().Skipped) == 0 {
		rs.Backups.BackUpSoon()
	}
}

// restoreMissing restores each missing or outdated mailbox of a report from the newest backup that
// contains it, and returns the sources of those that it restored. The others are added to the job's
// skipped items.
func (rs *Restorer) restoreMissing(ctx context.Context, r apitypes.RestoreRequest, report apitypes.RestoreReport) (
	map[mesh.MailboxID]backupSource, error) {
	var users []*domain.User
	notBefore := map[mesh.MailboxID]time.Time{}
	for _, m := range report.Missing {
		if u, ok := rs.Company.State().Login(m.User); ok {
			users = append(users, u)
		}
	}
	for _, address := range report.Outdated {
		if u, ok := rs.Company.State().Login(address); ok {
			users, notBefore[u.Mailbox] = append(users, u), report.BackupTime
		}
	}
	before := report.LostAt
	if end, err := endOfDay(r.AsOf, rs.Company.TimeZone()); err == nil && end.Before(before) {
		before = end
	}
	sources, problems := rs.previousBackups(ctx, r, users, before)
	recovered := map[mesh.MailboxID]backupSource{}
	for i, chosen := range chooseBackups(users, sources, notBefore) {
		if len(chosen) == 0 {
			continue
		}
		src := sources[i]
		from := backupSource{Office: src.kept.Office, Time: src.kept.At}
		err := rs.withBackup(ctx, src.keptBackup, func(old *OpenedBackup) error {
			for _, u := range chosen {
				rs.job.step(func(s *apitypes.RestoreState) { s.Step = "restoring the mail of " + u.Address })
				skipped := len(rs.job.get().Skipped)
				if err := rs.mailbox(ctx, old, u.Mailbox, u, apitypes.RestoreRequest{Office: from.Office}, &from); err != nil {
					problems = append(problems, u.Address+": "+err.Error())
				} else if len(rs.job.get().Skipped) == skipped {
					recovered[u.Mailbox] = from
					rs.job.step(func(s *apitypes.RestoreState) { s.Users++ })
					if err := rs.markRecovered(u.Mailbox, from); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		} else if err != nil {
			problems = append(problems, "the backup of "+from.Office+": "+err.Error())
		}
	}
	for _, m := range report.Missing {
		if u, ok := rs.Company.State().Login(m.User); ok && recovered[u.Mailbox].Office == "" {
			problems = append(problems, m.Describe())
		}
	}
	rs.job.step(func(s *apitypes.RestoreState) { s.Skipped = append(s.Skipped, problems...) })
	return recovered, nil
}

// previousBackup is the backup of an office where a missing mailbox was hosted before.
type previousBackup struct {
	keptBackup
	hosted map[mesh.MailboxID]uint64 // see hostedAt
}

// previousBackups returns the backups and restore points that the users' previous homes made before a
// time, newest first, from the request's folder and from the other offices. It describes those that it
// cannot read.
func (rs *Restorer) previousBackups(ctx context.Context, r apitypes.RestoreRequest, users []*domain.User, before time.Time) (
	out []previousBackup, problems []string) {
	wanted := map[mesh.NodeID][]mesh.MailboxID{} // by previous home, until a point contains them
	for _, u := range users {
		for _, id := range u.Before {
			wanted[id] = append(wanted[id], u.Mailbox)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		for _, p := range rs.listPoints(ctx, []mesh.NodeID{id}, r, true).points {
			if !p.at.Before(before) || len(wanted[id]) == 0 {
				continue
			}
			src, then, err := p.openState(ctx, r.Key)
			if err != nil {
				// Older points may be from before the key was replaced, or from a version without office state.
				isWrongKey := errors.Is(err, backup.ErrWrongKey)
				hasNewer := slices.ContainsFunc(out, func(b previousBackup) bool { return b.of == id })
				if src.of == 0 || src.kept.HasOfficeState() && !(isWrongKey && hasNewer) {
					if isWrongKey {
						err = backup.ErrWrongKey // without the file name
					}
					problems = append(problems, "the backup of "+rs.Company.State().NodeName(id)+": "+err.Error())
				}
				break
			}
			hosted := hostedAt(then, id)
			out = append(out, previousBackup{src, hosted})
			wanted[id] = slices.DeleteFunc(wanted[id], func(m mesh.MailboxID) bool { _, ok := hosted[m]; return ok })
		}
	}
	return out, problems
}

// chooseBackups returns, for each backup, the users whose newest copy it contains. Home versions decide,
// because the clocks of two offices may differ. A user's copy must have been made after notBefore.
func chooseBackups(users []*domain.User, backups []previousBackup, notBefore map[mesh.MailboxID]time.Time) [][]*domain.User {
	out := make([][]*domain.User, len(backups))
	for _, u := range users {
		best := -1
		for i, b := range backups {
			version, ok := b.hosted[u.Mailbox]
			if ok && b.kept.At.After(notBefore[u.Mailbox]) && (best < 0 || version > backups[best].hosted[u.Mailbox]) {
				best = i
			}
		}
		if best >= 0 {
			out[best] = append(out[best], u)
		}
	}
	return out
}
