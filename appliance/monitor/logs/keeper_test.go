package logs

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
)

const storedPath = "/data/" + fileName

// run is the log of one start of a node.
type run struct {
	*slog.Logger
	*Keeper
	service Service
}

func startRun(disk log.FS, dir string) run {
	b := NewBuffer(time.Now)
	return run{slog.New(b.Handler(slog.NewTextHandler(io.Discard, nil))), Keep(b, disk, dir, "1.4"),
		Service{Buffer: b, Host: part.Host{Offices: oneOffice{}}}}
}

// want compares the levels and messages that a search finds, oldest first.
func (r run) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for _, e := range slices.Backward(search(t, r.service, apitypes.LogSearch{}).Entries) {
		got = append(got, e.Level+" "+e.Message)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestWarningsOutliveStopsAndKills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simfs.New()
		r := startRun(disk, "/data")
		r.Info("routine")
		r.Warn("a")
		r.Stop(nil)
		r = startRun(disk, "/data")
		r.Error("b", "err", "no route")
		time.Sleep(time.Second)
		disk = disk.After(simfs.KeepAll, 1) // kill -9
		r.Stop(nil)
		disk.Poke(storedPath, append(disk.Peek(storedPath), "\n{\"at\":\"20"...)) // an interrupted write

		r = startRun(disk, "/data")
		r.Stop(errors.New("the port is taken"))
		r = startRun(disk, "/data")
		defer r.Stop(nil)
		r.want(t, "info "+started, "warn a", "info "+stopped, "info "+started, "error b", "warn "+startedAfterFailure, "error "+stopped,
			"info "+started)
		found := search(t, r.service, apitypes.LogSearch{Text: "route", Until: time.Now()})
		if len(found.Entries) != 1 || found.Entries[0].Details != `err="no route"` {
			t.Errorf("got %+v", found)
		}
	})
}

func TestFloodOfWarningsKeepsTheErrorsAndTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simfs.New()
		r := startRun(disk, "/data")
		r.Error("rare")
		for i := range 2 * maxFileLines {
			r.Warn("wrong password")
			if i%500 == 0 {
				time.Sleep(time.Second)
			}
		}
		r.Stop(nil)
		if lines := bytes.Count(disk.Peek(storedPath), []byte("\n")); lines > maxFileLines || disk.Files() != 1 || disk.Handles() != 0 {
			t.Errorf("%d lines, %d files, %d handles", lines, disk.Files(), disk.Handles())
		}
		r = startRun(disk, "/data")
		defer r.Stop(nil)
		synctest.Wait()
		found := search(t, r.service, apitypes.LogSearch{Level: "error"})
		if len(found.Entries) != 1 || found.Coverage[0].IsTruncated || !found.Coverage[0].WarningsSince.Equal(time.Now()) {
			t.Errorf("got %+v", found)
		}
	})
	longest := entry{at: start.Add(1), part: strings.Repeat(`"`, maxPartBytes), message: strings.Repeat(`"`, maxMessageBytes),
		details: strings.Repeat(`"`, maxDetailsBytes), level: slog.LevelError}
	if size := maxFileLines * len(encode(longest)); size >= maxFileBytes {
		t.Errorf("the file can reach %d bytes", size)
	}
}

func TestStartLoopKeepsTheEarlierErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simfs.New()
		r := startRun(disk, "/data")
		r.Error("cause")
		r.Stop(nil)
		stored := disk.Peek(storedPath)
		for range maxErrors {
			time.Sleep(2 * time.Second)
			stored = append(stored, encode(failedRun(time.Now())...)...)
		}
		disk.Poke(storedPath, stored)
		r = startRun(disk, "/data")
		defer r.Stop(nil)
		r.want(t, "info "+started, "error cause", "info "+stopped, "info "+started, "error "+stopped, "warn "+startsOmitted,
			"info "+started, "error "+stopped, "info "+started)
	})
}

func failedRun(at time.Time) []entry {
	return []entry{{at: at, level: slog.LevelInfo, part: markPart, message: started},
		{at: at, level: slog.LevelError, part: markPart, message: stopped, details: "err=full"}}
}

func TestOnlyQuickIdenticalRunsAreCollapsed(t *testing.T) {
	var loop, daily []entry
	for i := range 200 {
		loop = collapseStartLoops(append(loop, failedRun(start.Add(time.Duration(i)*time.Minute))...))
		daily = append(daily, failedRun(start.AddDate(0, 0, i))...)
	}
	if len(loop) != 5 || !loop[4].at.Equal(start.Add(199*time.Minute)) {
		t.Errorf("a loop that is collapsed at each start leaves %+v", loop)
	}
	differing := slices.Concat(failedRun(start), failedRun(start), failedRun(start))
	differing[3].details = "err=other"
	for _, entries := range [][]entry{daily, differing} {
		if got := collapseStartLoops(entries); !slices.Equal(got, entries) {
			t.Errorf("%d of %d entries are left", len(got), len(entries))
		}
	}
}

func TestFullDiskIsReportedOnceAndCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := simfs.New()
		disk.SetFree(0)
		r := startRun(disk, "/data")
		time.Sleep(time.Hour)
		r.Warn("a")
		disk.SetFree(-1)
		time.Sleep(2 * retryPause)
		disk = disk.After(simfs.KeepAll, 1)
		r.Stop(nil)
		r = startRun(disk, "/data")
		defer r.Stop(nil)
		r.want(t, "info "+started, "warn "+couldNotSave, "warn a", "warn "+startedAfterFailure)
	})
}

type hungDisk struct {
	log.FS
	released chan struct{}
}

func (d hungDisk) OpenFile(name string) (log.File, error) {
	<-d.released
	return d.FS.OpenFile(name)
}

func TestHungDiskDelaysOnlyTheStopByASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := hungDisk{simfs.New(), make(chan struct{})}
		defer close(disk.released)
		began := time.Now()
		r := startRun(disk, "/data")
		r.Warn("a")
		r.want(t, "warn a")
		r.Stop(nil)
		if took := time.Since(began); took != stopWait {
			t.Errorf("took %s", took)
		}
	})
}

func TestPanicAppearsOnceAfterTheNextStart(t *testing.T) {
	const variable = "POSTHOUSE_TEST_CRASH_DIR"
	if dir := os.Getenv(variable); dir != "" {
		go panic(errors.Join(errors.New("the index is inconsistent"), CaptureCrashes(dir)))
		select {}
	}
	dir := t.TempDir()
	for range 2 {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+dir)
		if out, err := child.CombinedOutput(); err == nil {
			t.Fatalf("the process did not crash: %s", out)
		}
	}
	r := startRun(log.Disk{}, dir) // the second process has stored the report of the first
	r.Stop(nil)
	<-r.done
	found := search(t, r.service, apitypes.LogSearch{Level: "warn"}).Entries
	if len(found) != 2 || found[0].Message != startedAfterFailure || found[1].Message != crashed ||
		!strings.HasPrefix(found[1].Details, "panic: the index is inconsistent goroutine ") {
		t.Errorf("got %+v", found)
	}
}

func FuzzStoredEntries(f *testing.F) {
	const first = `{"at":"2027-01-04T08:00:00Z","level":"warn","part":"queue","message":"a","details":"err=b"}`
	for _, seed := range []string{first, "\x00\x00", `{"message":"\u001b[2J","later":1}`, "null\n[]\n" + first[:40]} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		entries := decode(slices.Concat([]byte("\n"+first+"\n"), text))
		if want := (entry{at: start, level: slog.LevelWarn, part: "queue", message: "a", details: "err=b"}); entries[0] != want {
			t.Errorf("got %+v", entries[0])
		}
		for _, e := range entries {
			if strings.ContainsFunc(e.part+e.message+e.details, needsEscape) || len(e.details) > maxDetailsBytes {
				t.Errorf("got %+v", e)
			}
		}
	})
}
