package simtest

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

const (
	bucketURL  = "s3://offsite/mail"
	bucketHost = "s3." + outsideDomain
)

func always(*lifecycle) bool { return true }

var (
	damageMessage       = lifecycleEvent{name: "damage a message", isPossible: always, do: (*lifecycle).damageMessage}
	damageSectors       = lifecycleEvent{name: "damage sectors and rebuild the index", isPossible: always, do: (*lifecycle).damageSectors}
	setClockAhead       = lifecycleEvent{name: "set a clock ahead", isPossible: always, do: func(l *lifecycle) { l.runWithWrongClock(1) }}
	setClockBack        = lifecycleEvent{name: "set a clock back", isPossible: always, do: func(l *lifecycle) { l.runWithWrongClock(-1) }}
	restoreCompany      = lifecycleEvent{name: "restore the company", isPossible: always, do: (*lifecycle).restoreCompany}
	recoverOnNewMachine = lifecycleEvent{name: "recover an office on a new machine", isPossible: always,
		do: func(l *lifecycle) { l.loseOffice(true) }}
	recoverElsewhere = lifecycleEvent{name: "recover an office without a new machine", do: func(l *lifecycle) { l.loseOffice(false) },
		isPossible: func(l *lifecycle) bool { return len(l.w.members()) > 3 }}
)

// Each seed has every disaster once, in random order, with other events between them. Even seeds have replicas.
func TestLifecycleDisasters(t *testing.T) {
	for _, seed := range lifecycleSeeds(t, 1, 2) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			runLifecycle(t, uint64(seed), func(l *lifecycle) {
				l.prepareForDisasters()
				officeEvents := []lifecycleEvent{restoreOffice}
				if seed%2 == 0 {
					l.replicate()
					officeEvents = append(officeEvents, failOverOffice)
				}
				steps := []lifecycleStep{{event: damageMessage}, {event: damageSectors}, {event: setClockAhead}, {event: setClockBack}}
				losses := []lifecycleStep{{event: restoreCompany}, {event: recoverOnNewMachine}, {event: recoverElsewhere}}
				for _, i := range l.random.Perm(len(steps) + len(losses)) {
					if l.random.IntN(2) == 0 {
						l.apply(l.randomStep(officeEvents))
					}
					s := slices.Concat(steps, losses)[i]
					if i >= len(steps) {
						s.sinceBackup = new(l.randomEvent(accountEvents))
					}
					l.apply(s)
				}
				l.bringEvaBack()
			})
		})
	}
}

// startBucket starts an S3 service on the simulated network.
func (l *lifecycle) startBucket() *apitypes.BucketAccess {
	objects, at := s3mem.New(), netip.AddrPortFrom(l.w.otherHosts[bucketHost], 80)
	l.must(objects.CreateBucket("offsite"))
	listener, err := l.w.listen(at.String())
	l.must(err)
	server := &http.Server{Handler: gofakes3.New(objects).Server()}
	go server.Serve(listener)
	l.t.Cleanup(func() { server.Close() })
	return &apitypes.BucketAccess{Endpoint: "http://" + bucketHost, Region: "here", AccessKey: "access-key", SecretKey: "secret-key"}
}

// backUpToBucket backs up all offices and waits until the bucket has the backups.
func (l *lifecycle) backUpToBucket() {
	time.Sleep(time.Second) // backups are dated in seconds
	l.backUp()
	l.awaitBucket()
}

func (l *lifecycle) awaitBucket() {
	l.w.Until("the bucket has the backups", 3*time.Minute, func() bool {
		time.Sleep(time.Second)
		b, err := api.Backup.Call(Ctx(), l.admin())
		return err == nil && b.Bucket.IsKnown && !b.Bucket.Running && len(b.Bucket.Pending) == 0
	})
}

// storeForDamage stores and copies new messages, and returns their owner and their subjects.
func (l *lifecycle) storeForDamage(count int) (owner *account, subjects []string) {
	if owner = l.eva; !owner.canSignIn() {
		owner = l.disasters.rita
	}
	l.note("the mail of %s at %s", owner.role, owner.home)
	c := l.imap(owner)
	defer c.Close()
	for range count {
		subject := l.newSubject("fragile")
		l.appendMail(c, "Projects", text(customerAddress, l.address(owner), subject), imap.FlagFlagged) // listMail verifies these bodies
		owner.store("Projects", subject+` \Flagged`)
		subjects = append(subjects, subject)
	}
	l.backUpToBucket()
	l.replicateIfOn()
	return owner, subjects
}

func (l *lifecycle) replicateIfOn() {
	if l.hasReplicas {
		l.replicate()
	}
}

func (l *lifecycle) awaitCondition(o *Office, name, text string) {
	l.t.Helper()
	l.w.Until(o.Name+" shows "+name+" with "+text, 3*time.Minute, func() bool {
		time.Sleep(time.Second)
		return slices.ContainsFunc(o.Status().Conditions, func(c alerts.Condition) bool {
			return c.Name == name && strings.Contains(c.Text, text)
		})
	})
}

// restoreMail runs a restore at a running office.
func (l *lifecycle) restoreMail(at string, r apitypes.RestoreRequest) {
	if state := (&pointStory{lifecycle: l, at: at}).restore(r); state.Error != "" || len(state.Skipped) > 0 {
		l.t.Fatalf("the restore failed: %+v", state)
	}
}

// canReadProjects reports whether all messages in a user's folder Projects are readable.
func (l *lifecycle) canReadProjects(owner *account) bool {
	c := l.imap(owner)
	defer c.Close()
	_, err := c.Select("Projects", &imap.SelectOptions{ReadOnly: true}).Wait()
	l.must(err)
	return c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{BodySection: []*imap.FetchItemBodySection{{Peek: true}}}).Close() == nil
}

// repairDamage waits for the repair from the replica. Without one, an alert must name the user and the folder, and the
// backup of the given user, or of all users, is restored.
func (l *lifecycle) repairDamage(owner *account, user string) {
	o := l.w.Office(owner.home)
	if l.hasReplicas {
		l.awaitCondition(o, alerts.MailRepaired, l.address(owner))
	} else {
		l.awaitCondition(o, alerts.MailLost, l.address(owner)+" (Projects, ")
		l.restoreMail(o.Name, apitypes.RestoreRequest{Office: o.Name, User: user})
	}
	l.w.Until("the mail is readable", 3*time.Minute, func() bool {
		time.Sleep(time.Second)
		return l.canReadProjects(owner) && !o.has(alerts.MailDamaged)
	})
	l.must(api.AcknowledgeAlerts.Do(Ctx(), o.API(), apitypes.AlertAcknowledgment{}))
}

// damageMessage damages one body at a running office.
func (l *lifecycle) damageMessage() {
	owner, subjects := l.storeForDamage(1)
	if l.w.Damage(owner.home, "The body of "+subjects[0], 4); l.canReadProjects(owner) {
		l.t.Fatal("the damaged message is readable")
	}
	if l.repairDamage(owner, l.address(owner)); !l.hasReplicas {
		owner.store("Restored/Projects", subjects[0]+` \Flagged`)
	}
}

// damageSectors destroys the end of one record and the following ones. The rebuilt index lacks those, unless a checkpoint has them.
func (l *lifecycle) damageSectors() {
	owner, subjects := l.storeForDamage(12)
	o := l.w.Office(owner.home)
	o.Stop()
	l.w.Damage(o.Name, "The body of "+subjects[0], 4<<10)
	l.w.DropIndex(o.Name)
	o.Start()
	l.settle()
	l.canReadProjects(owner) // so that the office notices damage that the rebuild has not read
	l.repairDamage(owner, "")
	l.checkMail()
	l.disasters.rebuilt = append(l.disasters.rebuilt, subjects...)
}

// runWithWrongClock has an office accept mail and make a backup while its clock is wrong by more than the archive's
// retention period. sign is 1 or -1.
func (l *lifecycle) runWithWrongClock(sign time.Duration) {
	offset := sign * 400 * 24 * time.Hour
	o, restarts := l.w.Office(pickOne(l, []string{l.eva.home, l.w.Office("hq").Status().Master})), l.random.IntN(2) == 0
	l.note("at %s, with a restart: %v", o.Name, restarts)
	if sign > 0 && o.Name == l.eva.home {
		l.scheduled.isStopped = true // it seems to be a year late
	}
	for _, d := range []time.Duration{offset, 0} {
		if restarts {
			o.Stop()
		}
		o.Clock(d)
		o.Start()
		l.w.Until("the alert about the clock is up to date", 5*time.Minute, func() bool {
			time.Sleep(time.Second)
			return l.w.isHealthy() && strings.Contains(l.w.Office("hq").condition(alerts.ClockDiffers), "the office "+o.Name) == (d != 0)
		})
		if l.sendToRita(o.Name); d != 0 {
			l.must(api.BackUpNow.Do(Ctx(), o.API(), apitypes.BackupRequest{}))
			change := apitypes.UserChange{Address: l.address(l.disasters.rita), Phone: new(fmt.Sprint(l.next()))}
			l.must(api.ChangeUser.Do(Ctx(), l.admin(), change)) // all offices then look for planned offboardings that are due
			time.Sleep(2 * time.Minute)                         // for the tasks that run soon after a start
		}
		l.w.Until("the latest backup has the office's date", 5*time.Minute, func() bool { // a corrected office needs no request
			time.Sleep(time.Second)
			b, err := api.OfficeBackup.Call(Ctx(), o.API())
			return err == nil && !b.Running && b.At.Sub(o.now()).Abs() < time.Hour
		})
	}
}

// restoreCompany destroys all offices and restores them from the bucket, as the manual describes. Only the backup of one
// office has the event in l.sinceBackup, so that office must be promoted.
func (l *lifecycle) restoreCompany() {
	l.prepareLoss(l.affectedOffice())
	l.backUpToBucket()
	l.sinceBackup.happen(l)
	l.settle()
	newest, began := l.w.Office(l.eva.home), time.Now()
	l.must(api.BackUpNow.Do(Ctx(), newest.API(), apitypes.BackupRequest{}))
	l.w.Until(newest.Name+" is backed up", 3*time.Minute, func() bool {
		b, err := api.OfficeBackup.Call(Ctx(), newest.API())
		return err == nil && !b.Running && !b.At.Before(began)
	})
	l.awaitBucket()
	before := l.workAfterBackup()
	offices := l.w.members()
	for _, o := range offices {
		o.PowerCut(simfs.LoseAll, DropView)
	}
	l.scheduled.isStopped = true
	restore := func(o *Office) {
		if !o.Up() {
			l.note("%s is restored", o.Name)
			l.w.startEmptyMachine(o, simfs.New())
			l.restoreEmptyMachine(o, apitypes.RestoreRequest{From: bucketURL, Bucket: l.disasters.bucket})
		}
	}
	l.random.Shuffle(len(offices), func(i, j int) { offices[i], offices[j] = offices[j], offices[i] })
	restore(offices[0])
	l.awaitCondition(offices[0], alerts.OfficeRestored, "promote")
	reports, err := api.OfficeRestoreReports.Call(Ctx(), offices[0].API())
	l.must(err)
	first := l.w.Office(reports[0].Order.First)
	restore(first)
	l.note("%s is promoted", first.Name)
	l.must(l.w.Promote(first.Name))
	for _, o := range offices {
		restore(o)
	}
	l.w.Until("the offices agree", 3*time.Minute, func() bool { return l.w.isHealthy() && l.w.Equal() })
	var list apitypes.RestoreReportList
	l.w.Until("all offices have a report", 2*time.Minute, func() bool {
		list, err = api.RestoreReports.Call(Ctx(), l.admin())
		return err == nil && len(list.Reports) == len(offices) &&
			!slices.ContainsFunc(list.Reports, func(r apitypes.RestoreReport) bool { return r.IsPending })
	})
	report := list.Reports[slices.IndexFunc(list.Reports, func(r apitypes.RestoreReport) bool { return r.Office == l.disasters.rita.home })]
	isNamed := report.BackupTime.Before(before.at) // the archive is in the same backup
	l.checkLoss(before, isNamed, isNamed)
}

// recoverDeletedUsers restores Eva and Vera, then their mailboxes from a lost machine's backup, and deletes them again.
func (l *lifecycle) recoverDeletedUsers(office string) {
	l.note("the deleted users are recovered")
	l.isEvaWithoutMailbox = true
	restoreUser.happen(l)
	l.isEvaWithoutMailbox = false
	l.w.Until("all offices know that Eva is back", time.Minute, l.w.Equal)
	result, err := l.w.recoverOffice("hq", apitypes.RecoveryRequest{Office: office, Cause: apitypes.MachineDead, Key: l.backupKey})
	if l.must(err); result.Error != "" || len(result.Skipped) > 0 {
		l.t.Fatalf("the repeated recovery failed: %+v", result)
	}
	l.settle()
	l.checkRoom()
	l.checkOutside() // she has forwarded the notices about the restore
	deleteUser.happen(l)
}

// loseOffice burns an office and recovers it. Its backup lacks the event in l.sinceBackup; its replicas lack nothing.
func (l *lifecycle) loseOffice(hasNewMachine bool) {
	o, event := l.affectedOffice(), *l.sinceBackup
	if event.name == moveUser.name { // she moves to the office that is lost
		o = l.w.Office(pickOne(l, l.officesExcept("hq", l.eva.home)))
		event.do = func(l *lifecycle) { l.move(l.address(l.eva), l.eva.home, o.Name); l.eva.home = o.Name }
	}
	l.prepareLoss(o)
	time.Sleep(70 * time.Second) // the archive is copied every minute
	l.backUpToBucket()
	event.happen(l)
	l.settle()
	before := l.workAfterBackup()
	l.replicateIfOn()
	isEvaLeftOut := l.eva.isDeleted && l.eva.home == o.Name
	result := l.burnAndRecover(o, hasNewMachine)
	if isEvaLeftOut && strings.Contains(fmt.Sprint(result.NextSteps), "deleted users were not recovered: "+l.eva.local+"@") {
		l.recoverDeletedUsers(o.Name)
	}
	warns := func(text string) bool { return strings.Contains(fmt.Sprint(result.Warnings), text) }
	isNamed := warns("The backup lacks mail") && slices.ContainsFunc(result.Mailboxes, func(m apitypes.MailboxRecovery) bool {
		return l.owner(m.Address) == l.disasters.rita && m.Source == apitypes.FromBackup && m.AsOf.Before(before.at)
	})
	l.checkLoss(before, isNamed && !l.hasReplicas, warns("The archive"))
}
