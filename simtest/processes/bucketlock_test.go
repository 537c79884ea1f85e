package processes

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/appliance/webapp/browsertest"
)

// awaitLock waits until the status says that the backups are locked for some days and the reserve of 10.
func (m *Mesh) awaitLock(days int) {
	m.tb.Helper()
	ends := []time.Time{time.Now().UTC().Add(-time.Hour), time.Now().UTC().Add(time.Hour)} // midnight may be near
	m.WaitFor("the status shows the lock", time.Minute, func() bool {
		out := m.typed("hq", "", "backup", "status")
		isShown := func(t time.Time) bool {
			return strings.Contains(out, "locked until "+t.AddDate(0, 0, days+10).Format(time.DateOnly))
		}
		return isShown(ends[0]) || isShown(ends[1])
	})
}

func TestPartLockedBucketIsRestoredAfterItWasOverwritten(t *testing.T) {
	t.Parallel()
	server := s3test.StartMinIO(t)
	m := Up(t, "hq")
	user := m.User("hq", 0)
	m.appendScans("hq", 3, 400_000)
	want := m.countMatches(user, "scan")

	plain := "backup on s3://" + s3test.PlainBucket + " --endpoint " + server.Endpoint
	m.failsWith("hq", bucketCredentials, plain+" --lock 30d --yes", "refused to lock objects", "Use a bucket with Object Lock")
	m.failsWith("hq", bucketCredentials, plain+" --lock 3000d", "1 to 365 days")
	m.failsWith("hq", "", "backup on /mnt --lock 30d", "only to a bucket")
	m.failsWith("hq", "", "restore hq --before 1h", "Only a bucket")
	key := m.turnOnBucket(server.Endpoint, "--lock", "7d", "--yes")
	m.typed("hq", "", "backup", "now")
	m.awaitLock(7)
	first := server.Locks()

	b := browsertest.Start(t)
	origin := m.openConsole(b)
	b.Open(origin + "/backups")
	b.Click("#lock summary")
	b.Fill("#lock [name=lock_days]", "30")
	b.Click("#lock button.main")
	b.WaitText("body", "cannot be shortened or removed")
	b.WaitText("body", "The provider bills")
	savePicture(b, "lock-confirmation")
	b.Click("button[name=confirm]")
	b.WaitText("#bucket-lock", "Lock period in days: 30.")
	m.typed("hq", "", "backup", "now")
	m.awaitLock(30)
	b.Open(origin + "/backups")
	b.WaitText("#bucket-lock", "all backups are locked until")
	savePicture(b, "lock")

	reused := 0
	for name, lock := range server.Locks() {
		if lock.Until.Before(time.Now().AddDate(0, 0, 30)) {
			t.Errorf("%s is locked until %v", name, lock.Until)
		}
		if lock.Version == first[name].Version {
			reused++
		}
	}
	if alert := m.alertText("hq", alerts.BucketUnlocked); reused < 3 || alert != "" {
		t.Errorf("%d objects were reused; alert %q", reused, alert)
	}

	before := " --before " + time.Now().Format(time.RFC3339Nano)
	server.DeleteAll()
	server.OverwriteAll()
	m.failsWith("hq", key, "restore hq --before 2020-01-01 --yes", "no complete backup that was stored before 2020-01-01")
	m.failsWith("hq", key, "restore hq --before 2999-01-01 --yes", "is in the future")
	if out := m.typed("hq", key, strings.Fields("restore --user "+user.Address+before)...); !strings.Contains(out, "already present") {
		t.Errorf("a user's restore from the company's bucket:\n%s", out)
	}

	b.Open(origin + "/system/restore")
	b.Click("[name=before]")
	for range 6 { // to the month
		b.Press("ArrowLeft")
	}
	b.Type("01022020")
	b.Press("ArrowRight")
	b.Type("0304P")
	b.Fill("[name=key]", strings.TrimSpace(key))
	savePicture(b, "restore-before")
	b.Click("#restore button.main")
	b.WaitText("body", "restored as of 2020-01-02")
	b.AllowErrors("404")
	b.Click("button[name=confirm]")
	b.WaitText("body", "stored before 2020-01-02 15:04")

	m.Command("replica", "verify", "--socket", m.Node("hq").ControlSocket) // it need not wait for the next update
	if alert := m.alertText("hq", alerts.BucketEmptied); !strings.Contains(alert, "Until their locks end") {
		t.Errorf("after the deletion, the alert is %q", alert)
	}

	m.replaceWithEmpty("hq")
	server.DeleteAll() // the office has sent its latest backup again
	restore := "restore hq --accept-unverified --from " + bucketLocation + " --endpoint " + server.Endpoint
	m.failsWith("hq", bucketCredentials+key, restore, "no complete backup", "--before TIME")
	m.typed("hq", bucketCredentials+key, strings.Fields(restore+before)...)
	if got := m.countMatches(user, "scan"); got != want || got < 3 {
		t.Errorf("%d of %d messages were restored", got, want)
	}
}
