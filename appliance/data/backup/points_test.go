package backup

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

func TestPointsOverMonths(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 3, Weekly: 2, Monthly: 3})
	k.backUpDays(100) // until Saturday, 10 April
	if got, want := k.dates(), "02-01 03-01 03-29 04-01 04-05 04-08 04-09 04-10"; got != want {
		t.Errorf("points = %s, want %s", got, want)
	}
	k.checkPoints()
	files := len(k.stored(senderDir, ending)) + len(k.stored(historyDir, ending))
	if sums := len(k.stored(historyDir, sumSuffix)); files != 9 || sums != 9 {
		t.Errorf("%d files and %d checksums, want one shared file and one for each of 8 points", files, sums)
	}
	if _, err := k.fetch(AtPoint(k.dial, 1), k.secret); !errors.Is(err, ErrNoBackup) {
		t.Errorf("fetching a pruned point: %v", err)
	}
}

func TestOnlyTheLatestBackupIsKeptByDefault(t *testing.T) {
	k := newKeeper(t, Retention{})
	k.backUp(logOfDay(0))
	k.backUp(logOfDay(1))
	if rest := k.stored(historyDir, ""); len(k.points()) != 0 || len(k.stored(senderDir, "")) != 3 || len(rest) != 2 {
		t.Errorf("points %v, files %v, history %v", k.points(), k.stored(senderDir, ""), rest)
	}
}

func TestSenderCannotHarmPoints(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 3, Weekly: 1, Monthly: 1})
	k.backUpDays(3)
	k.now = k.now.Add(-12 * time.Hour) // noon of the last backup's day
	for i := range 20 {
		junk := fmt.Sprint("junk ", i)
		_, err := k.push(map[string]string{"1.seg": junk, "2.seg": junk, "4.seg": junk}, k.now.AddDate(0, 40*(i-10), 0))
		k.must(err)
	}
	name := keyed("1.seg", k.public)
	rest := " " + strings.Repeat("0", 32) + "\n\x00\x00\x00\x01x\x00\x00\x00\x00"
	for request, isAccepted := range map[string]bool{
		"put " + name + rest:                                   true,
		"put 1-" + name + rest:                                 false,
		"put ../0000000000000001.history/1-" + name + rest:     false,
		`keep` + "\n" + `{"at":"2027-01-03T00:00:00Z"}` + "\n": false,
		`keep` + "\n" + `{"at":"2027-01-03T00:00:00Z","point":1,"versions":[1],"files":["` + name + `"]}` + "\n": true,
	} {
		if err := k.store().Serve(sender, conn{r: bytes.NewReader([]byte(request))}); (err == nil) != isAccepted {
			t.Errorf("%q: %v", request, err)
		}
	}
	if got, want := k.dates(), "01-01 01-02 01-03 01-03"; got != want {
		t.Errorf("points = %s, want %s", got, want)
	}
	for id := range k.backedUp {
		k.checkPoint(id)
	}
}

func TestClockJumpCostsOnePointOfEachKind(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 4})
	k.backUpDays(4)
	right := k.now
	k.now = right.AddDate(10, 5, 0)
	k.must(k.store().prune(senderDir))
	k.backUpDays(1)
	if got, want := k.dates(), "01-02 01-03 01-04 06-05"; got != want {
		t.Errorf("points = %s, want %s", got, want)
	}
	k.now = right
	k.backUpDays(4)
	if got, want := k.dates(), "01-05 01-06 01-07 01-08"; got != want {
		t.Errorf("after the clock was corrected, points = %s, want %s", got, want)
	}
}

func TestRolledBackSenderReusesFileNames(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	k.backUp(map[string]string{"1.seg": "shared", "2.seg": "before"})
	// The backup after the rollback breaks off, and the latest one must stay intact.
	k.must(k.store().receive(senderDir, keyed("2.seg", k.public), "", strings.NewReader("unfinished")))
	if got, err := k.fetch(k.dial, k.secret); err != nil || got["2.seg"] != "before" {
		t.Errorf("latest backup = %v, %v", got, err)
	}
	k = newKeeper(t, Retention{Daily: 7})
	k.backUp(map[string]string{"1.seg": "shared", "2.seg": "before"})
	if sent := k.backUp(map[string]string{"1.seg": "shared", "2.seg": "after!"}); sent != 6 {
		t.Errorf("sent %d bytes, want only the changed file", sent)
	}
	k.checkPoints()
}

func TestPointsKeepTheirKey(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	k.backUpDays(1)
	oldSecret := k.secret
	k.newKey()
	k.backUpDays(1)
	k.checkPoint(2)
	if _, err := k.fetch(AtPoint(k.dial, 1), k.secret); !errors.Is(err, ErrWrongKey) {
		t.Errorf("the new key on the old point: %v", err)
	}
	k.secret = oldSecret
	k.checkPoint(1)
	if p := k.points(); p[0].KeyMark == p[1].KeyMark || !strings.HasSuffix(k.public, p[1].KeyMark) {
		t.Errorf("points = %v", p)
	}
}

func TestLoweredRetentionWaits(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 30})
	k.backUpDays(3)
	k.keep = Retention{}
	right := k.now
	for _, k.now = range []time.Time{right, right.AddDate(5, 0, 0)} { // a jump counts as one day
		k.must(k.store().prune(senderDir))
	}
	k.now = right.AddDate(0, 0, 1)
	k.backUpDays(GraceDays - 1)
	if got := len(k.points()); got != 2+GraceDays {
		t.Fatalf("%d points during the delay", got)
	}
	k.backUpDays(1)
	if rest := k.stored(historyDir, ending); len(k.points()) != 0 || len(rest) != 0 {
		t.Errorf("after the delay: points %s, retired files %v", k.dates(), rest)
	}
	if _, err := k.fetch(k.dial, k.secret); err != nil {
		t.Error(err)
	}
}

func TestTotalSpaceCountsASharedFolderOnce(t *testing.T) {
	stored := []apitypes.StoredBackup{
		{Office: "hq", Folder: "/mnt", At: time.Now(), Bytes: 10, UsedBytes: 15, EstimatedBytes: 20},
		{Office: "plzen", Folder: "/mnt", At: time.Now(), Bytes: 100, UsedBytes: 150, EstimatedBytes: 200},
	}
	offices := []apitypes.OfficeBackup{{Office: "hq", Stored: stored}, {Office: "plzen", Stored: stored}}
	if got := totalSpace(offices); got != (apitypes.BackupSpace{LatestBytes: 110, UsedBytes: 165, EstimatedBytes: 220}) {
		t.Errorf("space = %+v", got)
	}
	offices = append(offices, apitypes.OfficeBackup{Office: "new", MailBytes: 1000})
	if got := totalSpace(offices); got != (apitypes.BackupSpace{LatestBytes: 1110, UsedBytes: 165}) {
		t.Errorf("with an office that has no backup, space = %+v", got)
	}
}

func TestPolicyDelay(t *testing.T) {
	high, low, lower := Retention{Daily: 9}, Retention{Daily: 8, Weekly: 1}, Retention{Daily: 1}
	for name, tt := range map[string]struct {
		daily []Retention // the setting on each day
		want  Retention
	}{
		"raised at once":     {[]Retention{low}, Retention{Daily: 9, Weekly: 1}},
		"lowered":            {slices.Repeat([]Retention{low}, 8), low},
		"lowered again late": {append(slices.Repeat([]Retention{low}, 7), lower, lower), Retention{Daily: 9, Weekly: 1}},
		"taken back":         {append(slices.Repeat([]Retention{lower}, 7), high, lower), high},
	} {
		p := policy{Applied: high, Wanted: high}
		for i, wanted := range tt.daily {
			p = p.advance(wanted, time.Date(2027, 1, 1+i, 0, 0, 0, 0, time.UTC))
		}
		if p.Applied != tt.want {
			t.Errorf("%s: applied = %v, want %v", name, p.Applied, tt.want)
		}
	}
}

func TestFullDiskKeepsPointsUntilTheyArePruned(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	large := func(n int) map[string]string {
		return map[string]string{fmt.Sprint(n, ".seg"): strings.Repeat("mail", 50_000)}
	}
	for n := range 3 {
		k.backUp(large(n))
	}
	k.disk.SetFree(0)
	if _, err := k.push(large(3), k.now); !errors.Is(err, ErrFull) || len(k.points()) != 3 {
		t.Fatalf("err = %v, points = %s", err, k.dates())
	}
	k.checkPoints()
	k.keep = Retention{Daily: 1}
	var pruned apitypes.PrunedBackups
	if err := k.store().pruneNow(senderDir, false, &pruned); err != nil || pruned.Points != 2 || pruned.FreedBytes < 400_000 {
		t.Fatalf("pruned %+v, %v", pruned, err)
	}
	k.backUp(large(3))
	k.checkPoints()
}

// The backup that is interrupted replaces a file, retires another and prunes a point.
func TestIntegrationPointsSurviveACrashAtEachStep(t *testing.T) {
	crashAtEachStep(t, false, map[string]string{"1.seg": "rolled back", "9.seg": "new"}, 3)
}

// The backup that is interrupted exchanges only the differences, retires a file and prunes a point.
func TestIntegrationChangesSurviveACrashAtEachStep(t *testing.T) {
	crashAtEachStep(t, true, map[string]string{"1.seg": "old mail", "9.seg": "new"}, 2)
}

func crashAtEachStep(t *testing.T, hasBase bool, next map[string]string, wantRetired int) {
	before := newKeeper(t, Retention{Daily: 3})
	if hasBase {
		before.base = new(Base)
	}
	before.backUpDays(3)
	for step, isDone := 1, false; !isDone; step++ {
		k, ops := *before, 0
		if hasBase {
			k.base = new(*before.base)
		}
		k.disk = before.disk.Copy()
		k.disk.Hook = func(simfs.Op) simfs.Fault { ops++; return simfs.Fault{Crash: ops == step} }
		_, err := k.push(next, k.now)
		isDone = err == nil
		for _, mode := range []simfs.Mode{simfs.LoseAll, simfs.KeepAll, simfs.Random} {
			after := k
			if hasBase {
				after.base = new(*k.base)
			}
			after.disk, after.backedUp = k.disk.Image(mode, uint64(step)), maps.Clone(k.backedUp)
			after.backedUp[4] = next
			after.must(after.store().prune(senderDir))
			after.checkPoints()
			if _, err := after.fetch(after.dial, k.secret); err != nil || !strings.Contains(after.dates(), "01-02 01-03") {
				t.Errorf("latest backup: %v; points %s", err, after.dates())
			}
			after.backUp(next)
			after.checkPoints()
			if retired := after.stored(historyDir, ending); len(retired) != wantRetired || t.Failed() {
				t.Fatalf("crash at step %d (%v): retired files %v", step, mode, retired)
			}
		}
	}
}

func TestFilesWithoutASourceIDGetPoints(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	for _, name := range []string{"1.seg.age", "2.seg.age"} {
		k.must(k.store().receive(senderDir, name, "", strings.NewReader("x")))
		k.must(k.store().commit(senderDir, Summary{At: k.now, Files: []string{name}}))
		k.now = k.now.AddDate(0, 0, 1)
	}
	x, err := List(t.Context(), sender, AtPoint(k.dial, 1))
	k.must(err)
	p := make([]byte, 8)
	if n, size, err := ReadStored(t.Context(), sender, x, "1.seg.age", 0, p, k.dial); err != nil || size != 1 || string(p[:n]) != "x" {
		t.Errorf("read %q of %d bytes: %v", p[:n], size, err)
	}
}

// A release before 1.2 has deleted the files in NODE that its latest backup lacked, and left the history alone.
func TestPointsAfterTheKeeperWasRolledBack(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	k.backUpDays(2)
	k.disk.Poke(path.Join(senderDir, keyed("3.seg", k.public)), nil)
	k.disk.Poke(path.Join(senderDir, summary), []byte(`{"at":"2027-01-03T00:00:00Z","files":["`+keyed("1.seg", k.public)+`"]}`))
	k.backUp(map[string]string{"1.seg": "old mail", "3.seg": "other content"})
	if p := k.points(); len(p) != 3 || p[0].IsDamaged || !p[1].IsDamaged || p[2].IsDamaged {
		t.Errorf("points = %+v, want only the second one damaged", p)
	}
	k.checkPoint(1)
	k.checkPoint(3)
}

func TestGuardOfRelease16IsNoPoint(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	k.backUpDays(1)
	h := &history{FS: k.disk, dir: senderDir}
	k.must(h.writeSealed(manifestName(guardID), manifest{Version: pagedManifest}))
	if p := k.points(); len(p) != 1 {
		t.Errorf("points = %+v", p)
	}

	k.backUpDays(1)
	if _, err := k.disk.Stat(h.path(manifestName(guardID))); err == nil {
		t.Error("the guard has outlasted the next backup")
	}
	k.checkPoints()
}

func TestExpiryDeletesPoints(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7})
	k.backUpDays(3)
	k.must(k.store().remove(senderDir))
	if left := append(k.stored(senderDir, ""), k.stored(historyDir, "")...); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

func TestHistoryFormat(t *testing.T) {
	k := newKeeper(t, Retention{Daily: 7, Weekly: 4, Monthly: 12})
	k.must(k.store().receive(senderDir, "1.seg.abcdefgh.age", strings.Repeat("0", 32), strings.NewReader("abc")))
	k.must(k.store().commit(senderDir, Summary{Office: "plzen", At: k.now, Files: []string{"1.seg.abcdefgh.age"}}))
	k.keep.Daily = 1
	k.must(k.store().prune(senderDir))
	for name, want := range map[string]string{
		"point-1.json": `{"version":1,"id":1,"at":"2027-01-01T00:05:00Z","daily":true,"weekly":true,"monthly":true,"bytes":3,` +
			`"key_mark":"abcdefgh","office":"plzen","files":[{"name":"1.seg.abcdefgh.age","version":1,"bytes":3}]}`,
		"policy.json": `{"version":1,"applied":{"daily":7,"weekly":4,"monthly":12},"wanted":{"daily":1,"weekly":4,"monthly":12},` +
			`"days":1,"last_day":"2027-01-01","since":"2027-01-01T00:05:00Z"}`,
		"1.seg.abcdefgh.age.sum": `{"version":1,"sha256":"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",` +
			`"source":"00000000000000000000000000000000"}`,
	} {
		if got, ok := unseal(k.disk.Peek(path.Join(historyDir, name))); !ok || string(got) != want {
			t.Errorf("%s = %s, want %s", name, got, want)
		}
	}
}

func TestEstimateMatchesLaterUse(t *testing.T) {
	keep := Retention{Daily: 3, Weekly: 2, Monthly: 2}
	k := newKeeper(t, keep)
	const lifetimeDays, fileSize = 60, 1000
	var estimate int64
	for n := range 59 { // until Sunday, 28 February
		files := map[string]string{}
		for i := range lifetimeDays {
			files[fmt.Sprint(n+i, ".seg")] = strings.Repeat("x", fileSize)
		}
		k.backUp(files)
		if x := k.store().read(senderDir); n < 2 && x.estimate(keep) != 0 {
			t.Errorf("an estimate after %d nights", n)
		} else if n == 2 {
			estimate = x.estimate(keep)
		}
	}
	h, err := k.store().load(senderDir)
	k.must(err)
	var used int64
	for _, sizes := range []map[string]int64{h.current, h.entries} {
		for name, size := range sizes {
			if strings.HasSuffix(name, ending) {
				used += size
			}
		}
	}
	if estimate < used || estimate > used*105/100 {
		t.Errorf("estimated %d bytes, used %d", estimate, used)
	}
}

// FuzzPointsSurviveRequests checks that no two requests of a sender change an existing point.
func FuzzPointsSurviveRequests(f *testing.F) {
	const name, file = "1.seg.abcdefgh.age", "\n\x00\x00\x00\x03xyz\x00\x00\x00\x00"
	f.Add("put "+name+" "+strings.Repeat("0", 32)+file, "keep\n"+`{"at":"2037-01-01T00:00:00Z","files":["`+name+`"]}`+"\n")
	f.Add("put b.age "+strings.Repeat("1", 32)+file, "keep\n"+`{"at":"2017-01-01T00:00:00Z","files":["b.age"]}`+"\n")
	f.Add("compare\n"+`{"`+name+`":"../x"}`+"\n", "at 1 list 0000000000000001\n")
	f.Add("read 0000000000000001 "+name+" 1 9223372036854775807 9223372036854775807\n", "points 0000000000000001\n")
	f.Fuzz(func(t *testing.T, first, second string) {
		k := newKeeper(t, Retention{Daily: 1})
		s := k.store()
		k.must(s.receive(senderDir, name, strings.Repeat("0", 32), strings.NewReader("abc")))
		k.must(s.commit(senderDir, Summary{At: k.now, Files: []string{name}}))
		for _, request := range []string{first, second} {
			s.Serve(sender, conn{r: bytes.NewReader([]byte(request))})
		}
		x, err := List(t.Context(), sender, AtPoint(k.dial, 1))
		k.must(err)
		p := make([]byte, 4)
		if n, _, err := ReadStored(t.Context(), sender, x, name, 0, p, k.dial); err != nil || string(p[:n]) != "abc" || x.Point != 1 {
			t.Errorf("point %d has %q, %v", x.Point, p[:n], err)
		}
	})
}
