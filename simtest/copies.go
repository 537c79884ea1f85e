package simtest

import (
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// archiveCopies is how many other master candidates keep a copy of an office's archive.
const archiveCopies = 2

// turnOnCopies turns on the company's archive and backups, and waits for the first backups. It returns the key sheet.
func (w *World) turnOnCopies() (keySheet apitypes.Backup) {
	if w.company.Archive {
		if err := api.ChangeArchive.Do(Ctx(), w.admin(), apitypes.ArchiveChange{On: true}); err != nil {
			w.tb.Fatal(err)
		}
		w.Until("the archive is on everywhere", time.Minute, w.Equal)
	}
	if w.company.Backups != "" {
		change := apitypes.BackupChange{To: w.company.Backups}
		if w.Office(change.To).isBranchOnly { // as in a new company
			change.Keep = new(apitypes.ProposedRetention())
		}
		var err error
		keySheet, err = api.ChangeBackup.Call(Ctx(), w.admin(), change)
		w.mustSucceed(err)

		if problems := w.await(w.copyTime(), func() []string { return w.backupProblems(time.Time{}) }); len(problems) > 0 {
			w.tb.Fatalf("the first backups: %q", problems)
		}
	}
	return keySheet
}

// await waits until check finds no problem, and returns those that remain after limit. The pauses grow, because checks are costly.
func (w *World) await(limit time.Duration, check func() []string) []string {
	for began := time.Now(); ; time.Sleep(time.Second + time.Since(began)/10) {
		if problems := check(); len(problems) == 0 || time.Since(began) > limit {
			return problems
		}
	}
}

// copyTime returns how long the copies of all mail so far may take over the narrowest line.
func (w *World) copyTime() (longest time.Duration) {
	bytes := w.neededBytes()
	for _, o := range w.members() {
		longest = max(longest, w.uplinkTime(o, Upload, bytes))
		for _, to := range w.members() {
			longest = max(longest, w.lineTime(o, to, bytes))
		}
	}
	return 5*time.Minute + longest
}

// backupProblems describes the offices that have no backup from after a time.
func (w *World) backupProblems(after time.Time) (problems []string) {
	for _, o := range w.members() {
		if b, ok := o.isBackedUp(after); !ok {
			problems = append(problems, fmt.Sprintf("%s has no current backup: %s", o.Name, b.Error))
		}
	}
	return problems
}

// isBackedUp returns the state of an office's backup, and whether it is from after a time on the world's clock.
func (o *Office) isBackedUp(after time.Time) (apitypes.OfficeBackup, bool) {
	p := o.process()
	if p == nil {
		return apitypes.OfficeBackup{Error: errNotUp.Error()}, false
	}
	b, err := api.OfficeBackup.Call(Ctx(), p.api)
	if err != nil {
		b.Error = err.Error()
	}
	return b, !b.At.IsZero() && !b.At.Before(after.Add(time.Duration(o.clock.Load())).Truncate(time.Second))
}

// checkBackups checks that every office can make a backup after the faults (invariant 6).
func (w *World) checkBackups() {
	if w.company.Backups == "" || w.Office(w.company.Backups).lost.Load() {
		return
	}
	began := time.Now()
	var problems []string
	if err := api.BackUpNow.Do(Ctx(), w.admin(), apitypes.BackupRequest{AllOffices: true}); err != nil {
		problems = append(problems, "start the backups: "+err.Error())
	}
	w.checked(HealsInTime, len(w.members()))
	for _, problem := range append(problems, w.await(w.copyTime(), func() []string { return w.backupProblems(began) })...) {
		w.violation(HealsInTime, "%s", problem)
	}
}

// archiveCopyProblems describes the members' archives that are damaged or lack a complete copy.
func (w *World) archiveCopyProblems() (problems []string) {
	check, err := api.VerifyArchive.Call(Ctx(), w.admin())
	if err != nil || len(check.Unreachable) > 0 {
		return []string{fmt.Sprintf("the archive cannot be verified: %s, unreachable offices: %q", outcomeText(err), check.Unreachable)}
	}
	for _, a := range check.Archives {
		if len(a.Problems) > 0 {
			problems = append(problems, fmt.Sprintf("the archive of %s at %s: %q", a.Office, a.StoredAt, a.Problems))
		}
		if a.Copy || a.Records == 0 {
			continue
		}
		keepers := slices.DeleteFunc(candidates(w.members()), func(o *Office) bool { return o.Name == a.Office })
		complete := 0
		for _, c := range check.Archives {
			if c.Copy && c.Office == a.Office && c.Records == a.Records {
				complete++
			}
		}
		if want := min(len(keepers), archiveCopies); complete < want {
			problems = append(problems, fmt.Sprintf("the archive of %s has %d complete copies instead of %d", a.Office, complete, want))
		}
	}
	return problems
}

// awaitCopies waits until the replicas and the archive's copies are current, and reports the archive's problems.
func (x *player) awaitCopies() {
	w := x.w
	if w.hasReplicas && len(w.members()) > 1 && x.r.Plan.Follow { // only for the record; checkReplicas reports what remains
		w.await(w.copyTime(), func() []string { return w.checkReplicaList(replicaProblems) })
	}
	if w.company.Archive {
		w.checked(ArchiveIsComplete, len(w.members()))
		for _, problem := range w.await(w.copyTime(), w.archiveCopyProblems) {
			w.violation(ArchiveIsComplete, "%s", problem)
		}
	}
	w.keeper.CopiesDrained()
}

// searchArchive returns the subjects that a search finds at any date.
func (w *World) searchArchive(q apitypes.ArchiveSearch) map[string]bool {
	q.From = time.Unix(1, 0)
	q.Limit = 1000
	found := map[string]bool{}
	for {
		page, err := api.SearchArchive.Call(Ctx(), w.admin(), q)
		if err != nil {
			w.violation(ArchiveIsComplete, "the archive cannot be searched: %v", err)
		}
		for _, m := range page.Messages {
			found[m.Subject] = true
		}
		if page.NextPage == "" {
			return found
		}
		q.Page = page.NextPage
	}
}

// checkArchive checks that a search finds every accepted message, except those from an office that has since lost data.
func (w *World) checkArchive() {
	if !w.company.Archive {
		return
	}
	found := w.searchArchive(apitypes.ArchiveSearch{})
	l := w.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	var missing []string
	for _, a := range l.attempts {
		if o := w.Office(a.at); a.answer != 250 || a.isAppended || o.lost.Load() || l.lostSince(o, a.when) {
			continue
		}
		if w.checked(ArchiveIsComplete, 1); !found[a.subject] {
			missing = append(missing, fmt.Sprintf("%s (%s)", a.subject, l.describeSubmission(a.subject)))
			found[a.subject] = true // reported once for all its recipients
		}
	}
	if len(missing) > 0 {
		w.violation(ArchiveIsComplete, "the archive lacks accepted messages (%d in total): %q", len(missing), missing[:min(len(missing), 10)])
	}
}
