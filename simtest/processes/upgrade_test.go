package processes

import (
	"context"
	"flag"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

var writeRelease = flag.String("write-release", "", "store praha's data folder here once a release has filled it, and skip the update")

func TestUpgrade(t *testing.T) {
	all := released(t)
	upgradeFrom(t, all[len(all)-1:])
}

func TestUpgradeFromOldestRelease(t *testing.T) {
	upgradeFrom(t, released(t)[:1])
}

func TestUpgradeFromOlderReleases(t *testing.T) {
	all := released(t)
	upgradeFrom(t, all[1:len(all)-1])
}

// upgradeFrom creates a company with each released version, and updates its offices one by one while mail flows. Then
// one office is rolled back and updated again. The workload covers shares, rooms, the web pages and rules, as far as
// featuresOf says that the release has them. Replicas and restore points are on during the rollback, and sign-in
// security during a second one. If the release has them, they are on from the start.
func upgradeFrom(t *testing.T, releases []release) {
	for _, r := range releases {
		t.Run(r.commit+"-"+r.number, func(t *testing.T) {
			t.Parallel()
			has := featuresOf(t, r.number)
			old := program(t, r.number)
			t.Run("its command lines are understood", func(t *testing.T) { commandLines(t, old, Binary(t)) })
			t.Run("its company is updated", func(t *testing.T) { upgrade(t, old, Binary(t), has) })
			if has.replicas {
				t.Run("it keeps shared bodies", func(t *testing.T) { rollBackSharedBodies(t, old, Binary(t)) })
				t.Run("it restores a backup with the archive", func(t *testing.T) { restoreWithRelease(t, old) })
				t.Run("repairs and comparisons work beside it", func(t *testing.T) { recoverBesideRelease(t, old, Binary(t), has) })
			}
			if has.activeSync {
				t.Run("its phones need no new setup", func(t *testing.T) { keepPhoneWorking(t, old, Binary(t)) })
			}
			if r.number == lastWithoutAssistants {
				t.Run("proposals and automatic replies work beside it", func(t *testing.T) { assistBesideRelease(t, old, Binary(t)) })
			}
			if r.number == lastUnfinalizable {
				t.Run("finalizing shuts it out", func(t *testing.T) { finalizeBesideRelease(t, old, Binary(t)) })
			}
		})
	}
}

func upgrade(t *testing.T, old, current string, has features) {
	t.Parallel()
	began := time.Now()
	step := func(what string) { t.Logf("%4.0f s: %s", time.Since(began).Seconds(), what) }
	m := upRelease(t, old)
	fixture := filepath.Join(*writeRelease, filepath.Base(filepath.Dir(old)))
	if *writeRelease != "" {
		m.recordCommands(t, fixture)
	}
	step("founded")
	key := fill(t, m)
	before := survey(t, m)
	x := newMixed(m, old)
	daily := newWorkload(t, m, has, &x.ivo)
	hall := daily.bookHall()
	replicas := &replication{workload: daily, current: current, backupKey: key}
	security := newSignInSecurity(daily, old, current)
	before.lists["settings show"] = daily.listing("hq", "settings show") // two-factor authentication may be on now
	if has.replicas {
		replicas.turnOn()
		replicas.prepareRollback()
	}
	step("filled")
	if *writeRelease != "" {
		daily.addFixtureData()
		if has.buckets {
			daily.backUpToBucket()
		}
		m.keep(t, "praha", fixture, key)
		return
	}

	// The users whose mailboxes are compared get no mail meanwhile.
	var to []string
	for _, office := range three {
		to = append(to, m.User(office, 1).Address, m.User(office, 2).Address)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tr, wg := m.NewTraffic(), sync.WaitGroup{}
	for i, office := range three {
		for k := 1; k <= 2; k++ {
			s := m.person(office, k, from(three, i), append(from(to, 2*i+k), Friend)...)
			s.Pause = 1200 * time.Millisecond // like real users; a stopping office waits for them to pause
			wg.Go(func() { tr.Run(ctx, s, 1_000_000) })
		}
	}
	stop := func() { cancel(); wg.Wait() }
	defer stop()

	phone := &upgradePhone{validity: "1", modSeq: "1"}
	replaced := func(office, program string) {
		t.Helper()
		daily.beforeReplacing(office)
		m.replace(office, program)
		x.runs[office] = program
		m.agree(30*time.Second, three...)
		daily.useWebmail()
		x.workTogether(t, office)
		m.bin = x.runs["hq"]
		before.same(t, m)
		m.bin = program
		daily.check(office)
		daily.checkIMAPExtensions(phone, func(office string) bool { return has.imapExtensions || x.runs[office] == current })
		step(office + " runs another version")
	}
	replaced("praha", current)
	if !has.internetPage {
		daily.checkInternetBesideRelease()
	}
	if !has.endlessSeries {
		hall.checkOldRefusal()
	}
	daily.useCalendarAndContacts("praha", true)
	daily.useCalendarAndContacts("plzen", false)
	replaced("plzen", current)
	hall.bookSeries()
	hall.rename(hall.series[0])
	hall.checkSeriesBlocksOthers()
	step("an updated room serves a released office")
	if has.replicas {
		replicas.awaitReplicas()
	} else {
		replicas.checkRefusals()
	}
	if !has.signInSecurity {
		security.checkRefusals()
	}
	step("new features wait for the last office")
	replaced("hq", current) // the master last
	hall.checkSeries()
	security.checkReleaseSession()
	m.healthy()
	step("all offices are updated, and whole")
	m.bin = old // scripts use the API as these commands do
	m.settle()
	before.same(t, m)
	step("the older commands work with the newer nodes")

	m.bin = current
	atHQ, atPlzen := daily.schedule("hq"), daily.schedule("plzen")
	if !has.replicas {
		replicas.turnOn()
		replicas.prepareRollback()
	}
	step("replicas and restore points are on")
	replaced("plzen", old)
	replicas.checkRolledBack()
	step("the replicas have survived the rollback")
	atPlzen.checkWaiting()
	if !has.sendLater {
		atHQ.checkMoveIsRefused("plzen")
	}
	hall.acceptSeries()
	hall.checkSeriesBlocksOthers()
	step("the room has its series after the rollback")
	replaced("plzen", current)
	hall.rename(hall.series[1])
	hall.checkSeriesBlocksOthers()
	atHQ.checkWaiting()
	atPlzen.checkWaiting()
	atPlzen.sendNow()
	if !x.movedBetween[[2]string{old, current}] || !x.movedBetween[[2]string{current, old}] {
		t.Errorf("a mailbox must move from an old to a new office and the reverse; moves: %v", x.movedBetween)
	}
	if phone.resyncs < 2 {
		t.Errorf("the phone resynchronized %d times", phone.resyncs)
	}
	m.healthy()
	stop()
	tr.Settle(time.Minute, 0)
	atPlzen.awaitArrival()
	step("all mail is there: " + tr.String())
	restored(t, m, key)
	security.rollBackAndUpdate()
	step("sign-in security has survived a rollback")
	replicas.checkResumed()
	step("the replicas are verified")
	replicas.failOverPraha(tr)
	step("praha is failed over")
}

// healthy waits until every office says that all mail is flowing.
func (m *Mesh) healthy() {
	m.tb.Helper()
	for _, office := range three {
		m.WaitFor(office+" is healthy", 30*time.Second, func() bool {
			s, err := m.Status(office)
			return err == nil && s.Health.OK && s.State == "serving"
		})
	}
}
