package simtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

// lifecycleEvent is something that an administrator does. It updates the model, too.
type lifecycleEvent struct {
	name       string
	isPossible func(*lifecycle) bool
	do         func(*lifecycle)
	doToVera   func(*lifecycle) // nil if do affects both users
	needsHome  bool             // Eva's home office must be online
}

func (e lifecycleEvent) happen(l *lifecycle) {
	if e.do(l); e.doToVera != nil {
		e.doToVera(l)
	}
}

func evaExists(l *lifecycle) bool { return !l.eva.isDeleted }

var (
	renameUser = lifecycleEvent{name: "rename", isPossible: evaExists, do: func(l *lifecycle) { l.rename(l.eva, "eva") },
		doToVera: (*lifecycle).renameVera}
	reuseAlias = lifecycleEvent{name: "remove an alias and reuse it", do: (*lifecycle).reuseAlias, doToVera: (*lifecycle).reuseVeraAlias,
		isPossible: func(l *lifecycle) bool { return evaExists(l) && len(l.eva.aliases) > 0 }}
	renameDomain = lifecycleEvent{name: "rename the domain", do: (*lifecycle).renameDomain,
		isPossible: func(l *lifecycle) bool { return l.oldDomain == "" }}
	removeOldDomain = lifecycleEvent{name: "remove the domain's old name", do: (*lifecycle).removeOldDomain,
		isPossible: func(l *lifecycle) bool { return l.oldDomain != "" }}
	moveUser = lifecycleEvent{name: "move", isPossible: evaExists, do: (*lifecycle).moveEva, needsHome: true,
		doToVera: (*lifecycle).moveVera}
	offboardUser = lifecycleEvent{name: "offboard", do: (*lifecycle).offboard, doToVera: (*lifecycle).offboardVera,
		isPossible: func(l *lifecycle) bool { return l.eva.canSignIn() }}
	undoOffboarding = lifecycleEvent{name: "undo the offboarding", do: (*lifecycle).undoOffboarding, needsHome: true,
		doToVera:   (*lifecycle).undoVeraOffboarding,
		isPossible: func(l *lifecycle) bool { return evaExists(l) && l.eva.isOffboarded }}
	deleteUser   = lifecycleEvent{name: "delete", isPossible: evaExists, do: (*lifecycle).deleteEva, doToVera: (*lifecycle).deleteVera}
	reuseAddress = lifecycleEvent{name: "reuse the deleted user's address", do: func(l *lifecycle) { l.addNewcomer(l.eva.local) },
		doToVera:   (*lifecycle).reuseVeraAddress,
		isPossible: func(l *lifecycle) bool { return l.eva.isDeleted && l.owner(l.address(l.eva)) == nil }}
	restoreUser = lifecycleEvent{name: "restore the user", do: (*lifecycle).restoreEva, doToVera: (*lifecycle).restoreVera,
		isPossible: func(l *lifecycle) bool { return l.eva.isDeleted }}
	closeOffice = lifecycleEvent{name: "close an office", do: (*lifecycle).closeOffice,
		isPossible: func(l *lifecycle) bool { return len(l.w.members()) > 3 }}
	restoreOffice = lifecycleEvent{name: "restore an office", do: (*lifecycle).restoreOffice,
		isPossible: func(*lifecycle) bool { return true }}

	// accountEvents are the events that leave the offices as they are.
	accountEvents = []lifecycleEvent{renameUser, reuseAlias, renameDomain, removeOldDomain, moveUser, offboardUser, undoOffboarding,
		deleteUser, reuseAddress, restoreUser}
)

// note adds a detail to the history of the current step.
func (l *lifecycle) note(format string, args ...any) {
	l.history = append(l.history, "    "+fmt.Sprintf(format, args...))
}

// settle waits until the offices agree and have delivered their mail, and updates the model's home offices.
func (l *lifecycle) settle() {
	l.t.Helper()
	l.w.Until("the offices agree", 3*time.Minute, func() bool { return l.w.isHealthy() && l.w.Equal() })
	for range 2 { // a delivery can cause another one
		time.Sleep(2 * time.Second)
		var queued []apitypes.QueueEntry
		if _, ok := l.w.within(3*time.Minute, func() bool {
			queued = nil
			for _, o := range l.w.members() {
				entries, err := api.Queue.Call(Ctx(), o.API())
				l.must(err)
				queued = append(queued, entries...)
			}
			return len(queued) == 0
		}); !ok {
			l.t.Fatalf("mail stays in the queue: %+v", queued)
		}
	}
	l.readHomes()
}

func (l *lifecycle) readHomes() {
	users, err := api.Users.Call(Ctx(), l.admin())
	l.must(err)
	for _, u := range users {
		a := l.owner(u.Address)
		if a == nil || a.mailbox != "" && a.mailbox != u.Mailbox {
			l.t.Fatalf("unexpected user or mailbox: %+v", u)
		}
		a.home, a.mailbox = u.Home, u.Mailbox
	}
}

// officesExcept returns the names of the offices that are online, without the given ones.
func (l *lifecycle) officesExcept(except ...string) (names []string) {
	for _, o := range l.w.members() {
		if o != l.offline && !slices.Contains(except, o.Name) {
			names = append(names, o.Name)
		}
	}
	return names
}

// withOfficeOffline stops or disconnects an office during an event. Mail for Ota waits if that is
// his home, so that the office forwards it to Eva just as it learns of the event.
func (l *lifecycle) withOfficeOffline(e lifecycleEvent) {
	choices := l.officesExcept("hq")
	if e.needsHome {
		choices = l.officesExcept("hq", l.eva.home)
	}
	if e.name == deleteUser.name && slices.Contains(choices, l.ota.home) { // the case in which a stale forward loses mail
		choices = []string{l.ota.home}
	}
	o, hq, isStopped := l.w.Office(pickOne(l, choices)), l.w.Office("hq"), l.random.IntN(2) == 0
	if l.offline = o; isStopped {
		l.note("%s is stopped", o.Name)
		o.Stop()
	} else {
		l.note("%s is disconnected", o.Name)
		l.w.Cut(o.Name).FromAll()
	}
	l.w.Until("the other offices carry on", 2*time.Minute, func() bool {
		master := hq.Status().Master
		return master != "" && master != o.Name && hq.sees(o.Name).State != serving
	})
	e.happen(l)
	if e.name != restoreUser.name { // an office that still takes Eva for deleted rightly leaves the message with Ota
		l.probe(l.address(l.ota), "waiting", l.ota)
	}
	if l.offline = nil; isStopped {
		o.Start()
	} else {
		l.w.Heal(o.Name).FromAll()
	}
}

func (l *lifecycle) rename(a *account, stem string) {
	local := fmt.Sprintf("%s.%d", stem, l.next())
	l.must(api.ChangeUser.Do(Ctx(), l.admin(), apitypes.UserChange{Address: l.address(a), NewAddress: new(l.at(local))}))
	a.local, a.aliases = local, append(a.aliases, a.local)
}

// removeAlias removes the oldest alias of an account and returns its local part.
func (l *lifecycle) removeAlias(a *account) string {
	local := a.aliases[0]
	l.must(api.DeleteAlias.Do(Ctx(), l.admin(), l.at(local)))
	a.aliases = a.aliases[1:]
	return local
}

func (l *lifecycle) addNewcomer(local string) {
	home := pickOne(l, l.officesExcept())
	if l.sinceBackup != nil { // no backup has the new mailbox, so its office must not be the one that is lost
		home = "hq"
	}
	l.note("the newcomer %s works at %s", local, home)
	l.newcomers = append(l.newcomers, l.addUser(fmt.Sprint("newcomer ", len(l.newcomers)+1), local, home))
}

func (l *lifecycle) reuseAlias() { l.addNewcomer(l.removeAlias(l.eva)) }

func (l *lifecycle) renameDomain() {
	name := fmt.Sprintf("company%d.test", l.next())
	l.must(api.ChangeDomain.Do(Ctx(), l.admin(), apitypes.DomainChange{Name: l.domain, NewName: &name}))
	l.domain, l.oldDomain = name, l.domain
}

func (l *lifecycle) removeOldDomain() {
	l.must(api.DeleteDomain.Do(Ctx(), l.admin(), l.oldDomain))
	l.removed, l.oldDomain = append(l.removed, l.eva.local+"@"+l.oldDomain), ""
}

func (l *lifecycle) move(address, from, to string) {
	l.note("%s moves from %s to %s", address, from, to)
	l.must(api.MoveMailbox.Do(Ctx(), l.admin(), apitypes.MoveRequest{User: address, To: to}))
	l.w.Until(address+" has moved", 3*time.Minute, func() bool {
		moves, err := api.OfficeMoves.Call(Ctx(), l.w.Office(from).API())
		l.must(err)
		moves = slices.DeleteFunc(moves, func(m apitypes.Move) bool { return m.User != address || m.From != from })
		if len(moves) == 0 {
			return false
		}
		last := slices.MaxFunc(moves, func(a, b apitypes.Move) int { return a.StartedAt.Compare(b.StartedAt) })
		if last.IsFinished() && last.State != apitypes.MoveDone {
			l.t.Fatal(last.DescribeResult())
		}
		return last.IsFinished()
	})
}

func (l *lifecycle) moveEva() {
	choices := l.officesExcept(l.eva.home)
	if l.sinceBackup != nil { // the office that she moves to is then lost
		choices = l.officesExcept(l.eva.home, "hq")
	}
	to := pickOne(l, choices)
	l.move(l.address(l.eva), l.eva.home, to)
	l.eva.home = to
}

func (l *lifecycle) offboard() {
	l.must(api.OffboardUser.Do(Ctx(), l.admin(),
		apitypes.Offboarding{Address: l.address(l.eva), ForwardTo: l.address(l.dana), Members: []string{l.address(l.klara)}}))
	l.eva.isOffboarded, l.scheduled.isStopped, l.isPhoneSignedOut = true, true, true
}

func (l *lifecycle) undoOffboarding() {
	l.must(api.UndoOffboarding.Do(Ctx(), l.admin(), l.address(l.eva)))
	l.eva.isOffboarded = false
}

// deleteEva names another postmaster first, because the postmaster cannot be deleted.
func (l *lifecycle) deleteEva() {
	l.must(api.ChangeSettings.Do(Ctx(), l.admin(), apitypes.SettingsChange{Postmaster: new(l.address(l.olga))}))
	l.must(api.DeleteUser.Do(Ctx(), l.admin(), l.address(l.eva)))
	l.eva.isDeleted, l.scheduled.isStopped, l.isPhoneSignedOut = true, true, true
}

// restoreEva first takes her address back if a newcomer has it.
func (l *lifecycle) restoreEva() {
	eva := l.address(l.eva)
	if newcomer := l.owner(eva); newcomer != nil {
		if err := api.RestoreUser.Do(Ctx(), l.admin(), eva); err == nil {
			l.t.Fatal("Eva was restored although a newcomer has her address")
		}
		l.rename(newcomer, "newcomer")
		l.removeAlias(newcomer)
	}
	restored, err := api.RestoreUser.Call(Ctx(), l.admin(), eva)
	if l.must(err); (restored.MailboxWarning != "") != l.isEvaWithoutMailbox {
		l.t.Errorf("restoring Eva warns: %q", restored.MailboxWarning)
	}
	l.eva.isDeleted = false
	l.must(api.ChangeSettings.Do(Ctx(), l.admin(), apitypes.SettingsChange{Postmaster: &eva}))
}

// affectedOffice returns Eva's home or, if that is hq, another office.
func (l *lifecycle) affectedOffice() *Office {
	if l.eva.home != "hq" {
		return l.w.Office(l.eva.home)
	}
	return l.w.Office(pickOne(l, l.officesExcept("hq")))
}

// closeOffice does what "posthouse office remove --move-to" does.
func (l *lifecycle) closeOffice() {
	o := l.affectedOffice()
	to := pickOne(l, l.officesExcept(o.Name))
	l.note("%s closes", o.Name)
	for _, a := range l.accounts {
		if a.home == o.Name && !a.isDeleted {
			l.move(l.address(a), o.Name, to)
		}
	}
	l.moveListFrom(o.Name, to)
	rooms, err := api.Rooms.Call(Ctx(), l.admin())
	l.must(err)
	for _, room := range rooms {
		if room.Home == o.Name {
			l.move(room.Address, o.Name, to)
		}
	}
	l.w.Until("the deleted users' mailboxes are copied", 3*time.Minute, func() bool {
		err := api.RemoveNode.Do(Ctx(), l.admin(), o.Name)
		if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == api.CodeCopyingDeleted {
			return false
		}
		l.must(err)
		return true
	})
	o.apart.Store(true)
	o.Stop()
	if l.eva.isDeleted && l.eva.home == o.Name {
		l.eva.home = "hq" // deleted users pass to the office that performs the closure
	}
}

// backUp backs up all offices and returns the files of the backups, by path below the backup folder.
func (l *lifecycle) backUp() map[string][]byte {
	began := time.Now()
	l.must(api.BackUpNow.Do(Ctx(), l.admin(), apitypes.BackupRequest{AllOffices: true}))
	for _, o := range l.w.members() {
		l.w.Until(o.Name+" is backed up", 3*time.Minute, func() bool {
			b, err := api.OfficeBackup.Call(Ctx(), o.API())
			return err == nil && !b.Running && !b.At.Before(began)
		})
	}
	return l.storedBackups()
}

// storedBackups returns the files of all backups that offices store, by their path in a backup folder.
func (l *lifecycle) storedBackups() map[string][]byte {
	files := map[string][]byte{}
	for _, o := range l.w.members() { // hq's own backup is at another office
		root := filepath.Join(o.cfg.DataDir, "backups")
		dirs, _ := o.disk().ReadDir(root) // most offices store none
		for _, dir := range dirs {
			entries, err := o.disk().ReadDir(filepath.Join(root, dir.Name))
			l.must(err)
			for _, e := range entries {
				name := filepath.Join(dir.Name, e.Name)
				files[name] = append([]byte{}, o.disk().Peek(filepath.Join(root, name))...)
			}
		}
	}
	return files
}

func (l *lifecycle) restoreOffice() {
	if l.restoreMissingMailboxes(l.replaceMachine()); l.hasReplicas {
		l.settle()
		l.replicate()
	}
}

// replaceMachine backs up all offices, destroys one, and restores it on an empty machine from a folder
// that holds a copy of the backups. The copy is older than the event in l.sinceBackup.
func (l *lifecycle) replaceMachine() (*Office, string) {
	files := l.backUp()
	if l.sinceBackup != nil {
		l.sinceBackup.happen(l)
		l.settle()
	}
	time.Sleep(steady)
	o := l.affectedOffice()
	l.note("%s is lost and restored", o.Name)
	l.scheduled.isStopped = l.scheduled.isStopped || o.Name == l.eva.home
	return o, l.restoreMachine(o, files)
}

// restoreMachine destroys an office and restores it on an empty machine. It returns the backup folder, which holds files.
func (l *lifecycle) restoreMachine(o *Office, files map[string][]byte) string {
	folder := l.prepareEmptyMachine(o, files)
	l.restoreEmptyMachine(o, apitypes.RestoreRequest{From: folder})
	return folder
}

// prepareEmptyMachine replaces an office's machine with an empty one that has the files in a folder, and returns its path.
func (l *lifecycle) prepareEmptyMachine(o *Office, files map[string][]byte) string {
	folder, disk := l.t.TempDir(), simfs.New()
	for name, content := range files {
		dir := filepath.Join(folder, filepath.Dir(name))
		l.must(os.MkdirAll(dir, 0o700)) // the node checks its permissions on the real file system
		l.must(disk.MkdirAll(dir))
		disk.Poke(filepath.Join(folder, name), content)
	}
	l.w.startEmptyMachine(o, disk)
	return folder
}

// restoreEmptyMachine restores an office from the folder or bucket in r. The backup is verified only if r has a fingerprint.
func (l *lifecycle) restoreEmptyMachine(o *Office, r apitypes.RestoreRequest) {
	r.Office, r.Key = o.Name, l.backupKey
	r.AcceptsUnverified = r.AcceptsUnverified || r.Fingerprint == ""
	func() {
		defer o.lock()() // delays the restart
		empty := o.process()
		l.must(api.Restore.Do(Ctx(), empty.api, r))
		l.w.Until("the node exits to become the office", time.Minute, func() bool { return !l.isRestoring(empty) && !o.Up() })
		l.must(o.installStaged())
		o.start()
	}()
	l.w.Until("the restore has ended", 5*time.Minute, func() bool { return o.Status().State == serving && !l.isRestoring(o.process()) })
}

func (l *lifecycle) isRestoring(p *process) bool {
	s, err := api.RestoreStatus.Call(Ctx(), p.api, apitypes.RestoreRequest{})
	if err == nil && (s.Error != "" || len(s.Skipped) > 0) {
		l.t.Fatalf("the restore failed: %+v", s)
	}
	return err != nil || s.Running
}

// restoreMissingMailboxes completes a restore with the mailboxes that the office's own backup lacks.
func (l *lifecycle) restoreMissingMailboxes(o *Office, folder string) {
	var report apitypes.RestoreReport
	hasReport := func() bool {
		list, err := api.RestoreReports.Call(Ctx(), o.API())
		i := slices.IndexFunc(list.Reports, func(r apitypes.RestoreReport) bool { return r.Office == o.Name && !r.IsPending })
		if i >= 0 {
			report = list.Reports[i]
		}
		return err == nil && i >= 0
	}
	l.w.Until("the office knows which mailboxes its backup lacks", 2*time.Minute, hasReport)
	if len(report.Missing)+len(report.Outdated) > 0 { // the second half of "posthouse restore"
		l.must(api.Restore.Do(Ctx(), o.API(), apitypes.RestoreRequest{Office: o.Name, From: folder, Key: l.backupKey, Missing: true}))
		l.w.Until("the missing mailboxes are restored", time.Minute, func() bool { return !l.isRestoring(o.process()) && hasReport() })
	}
	if len(report.Missing) > 0 {
		l.t.Errorf("not restored: %+v", report.Missing)
	}
	l.must(api.AcknowledgeAlerts.Do(Ctx(), o.API(), apitypes.AlertAcknowledgment{}))
}
