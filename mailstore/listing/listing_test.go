package listing

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/log/simfs"
)

// POSTHOUSE_LISTING_SEEDS sets the number of runs.
func TestAnswersEqualThoseOfTheLog(t *testing.T) {
	seeds, _ := strconv.Atoi(os.Getenv("POSTHOUSE_LISTING_SEEDS"))
	samples := unusual(t)
	for seed := range uint64(cmp.Or(seeds, 4)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			w := newWorld(t)
			w.append(w.inbox, numbered("first", 400)...)
			for step := range 30 {
				w.changeAtRandom(random, samples, step)
				infos := w.list(w.inbox)
				switch random.IntN(5) {
				case 0:
					slices.Reverse(infos)
				case 1:
					infos = slices.DeleteFunc(infos, func(mailstore.Info) bool { return random.IntN(3) > 0 })
				case 2:
					infos = infos[random.IntN(len(infos)):]
				}
				if err := w.compare(w.inbox, infos); err != nil {
					t.Fatalf("step %d: %v", step, err)
				}
			}
		})
	}
}

// changeAtRandom changes the mail, or damages the cache.
func (w *world) changeAtRandom(random *rand.Rand, samples []string, step int) {
	ctx, files := w.t.Context(), w.files()
	switch action := random.IntN(11); {
	case action == 0:
		w.append(w.inbox, samples...)
	case action == 1:
		for range 10 {
			w.deliver(samples[random.IntN(len(samples))], random.IntN(2) == 0)
		}
	case action == 2:
		infos := w.list(w.inbox)
		_, err := w.inbox.Remove(ctx, []mailstore.UID{infos[random.IntN(len(infos))].UID})
		w.check(err)
	case action == 3:
		w.sweep()
	case action == 4:
		w.check(w.store.Renew(ctx))
	case action == 5:
		w.replaceStore()
		w.check(w.cache.listDirectory()) // and no sweep, which would remove the outdated files
		w.append(w.inbox, numbered(fmt.Sprintf("%05d", step), 400)...)
	case action == 6:
		w.disk.SyncDir(cacheDir) // the names survive, but not all of the data
		w.disk = w.disk.After([]simfs.Mode{simfs.LoseAll, simfs.Random, simfs.Torn}[random.IntN(3)], random.Uint64())
		w.restartCache()
		w.check(w.cache.listDirectory())
	case len(files) > 0:
		path := files[random.IntN(len(files))]
		data := w.disk.Peek(path)
		switch {
		case action == 7 && len(data) > 0:
			data[random.IntN(len(data))] ^= 1 << random.IntN(8)
			w.disk.Poke(path, data)
		case action == 8:
			w.disk.Poke(path, data[:random.IntN(len(data)+1)])
		case action == 9:
			w.disk.Poke(files[random.IntN(len(files))], data)
		default:
			w.check(w.disk.Remove(path))
		}
	}
}

func TestRestoredStoreNeverSeesTheEntriesOfOtherMessages(t *testing.T) {
	w := newWorld(t)
	w.append(w.inbox, numbered("old", 300)...)
	before := w.list(w.inbox)
	w.read(w.inbox, before)
	w.replaceStore()
	w.check(w.cache.listDirectory())
	w.append(w.inbox, numbered("new", 300)...)
	after := w.list(w.inbox)
	if a, b := before[99], after[99]; a.UID != b.UID || a.Record != b.Record || a.Size != b.Size || !a.Received.Equal(b.Received) {
		t.Fatalf("%+v and %+v should differ only in their content", a, b)
	}
	w.check(w.compare(w.inbox, after))
}

func TestSecondPassReadsNoRecordAndAllocatesOnlyPerFile(t *testing.T) {
	w := newWorld(t)
	w.append(w.inbox, numbered("s", 1000)...)
	if len(w.files()) > 0 {
		t.Error("storing messages wrote to the cache")
	}
	w.disk.Hook = func(op simfs.Op) simfs.Fault {
		if op.Name == "sync" || op.Name == "syncdir" {
			t.Errorf("unexpected %v", op)
		}
		return simfs.Fault{}
	}
	infos := w.list(w.inbox)
	w.read(w.inbox, infos)
	w.restartCache()
	w.sweep()
	w.logReads.Store(0)
	writes := w.disk.Ops()
	w.read(w.inbox, infos)
	if got, want := w.logReads.Load(), int64(columnCount)*(minRun-1); got > want {
		t.Errorf("%d reads of the log, want at most %d", got, want)
	}
	if got := w.disk.Ops() - writes; got != 0 {
		t.Errorf("%d changes to the disk, want none", got)
	}
	if got := testing.AllocsPerRun(3, func() { w.read(w.inbox, infos) }); got > 800 {
		t.Errorf("%v allocations for 4,000 values", got)
	}
}

func TestFewMessagesAndSmallFoldersAreReadFromTheLog(t *testing.T) {
	w := newWorld(t)
	w.append(w.inbox, numbered("s", minMessages-1)...)
	w.read(w.inbox, w.list(w.inbox))
	w.append(w.inbox, numbered("s", 500)...)
	w.read(w.inbox, w.list(w.inbox)[300:300+minRun-1])
	if files := w.files(); len(files) > 0 {
		t.Errorf("files = %v, want none", files)
	}
	w.logReads.Store(0)
	w.read(w.inbox, w.list(w.inbox)[300:320])
	// Each structure takes a read. The headers take one for the first message and one for all that follow it in the log.
	if got, want := w.logReads.Load(), int64(20+2); got != want {
		t.Errorf("%d reads of the log, want %d", got, want)
	}
}

func TestDeletedMailIsErasedWithinASweepInterval(t *testing.T) {
	for name, remove := range map[string]func(*world, *mailstore.Folder) error{
		"message": func(w *world, f *mailstore.Folder) error {
			_, err := f.Remove(w.t.Context(), []mailstore.UID{100})
			w.append(f, message("the count of messages stays the same"))
			return err
		},
		"folder":  func(w *world, _ *mailstore.Folder) error { return w.box.DeleteFolder(w.t.Context(), "Work") },
		"mailbox": func(w *world, _ *mailstore.Folder) error { return w.store.Remove(w.t.Context(), testMailbox) },
		"renewal": func(w *world, _ *mailstore.Folder) error { return w.store.Renew(w.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				defer w.run()()
				w.check(w.box.CreateFolder(t.Context(), "Work", ""))
				f := w.folder("Work")
				w.append(f, numbered("secret", 300)...)
				w.read(f, w.list(f))
				sleep(sweepInterval)
				if !w.isOnDisk("secret0100") {
					t.Fatal("a sweep removed a current file")
				}
				w.check(remove(w, f))
				sleep(sweepInterval)
				if w.isOnDisk("secret0100") {
					t.Error("the message is still in the cache")
				}
				if got, want := w.isOnDisk("secret0290"), name == "message"; got != want {
					t.Errorf("the next block is cached: %v, want %v", got, want)
				}
			})
		})
	}
}

// run runs the cache until stop is called.
func (w *world) run() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { w.cache.Run(ctx) })
	synctest.Wait()
	return func() { cancel(); wg.Wait() }
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestCacheShrinksWithTheFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.run()()
		w.append(w.inbox, numbered("s", 1000)...)
		const limit = 5 * minFileCost
		w.free.Store(freeShare * limit)
		w.check(w.compare(w.inbox, w.list(w.inbox)))
		total := 0
		for _, path := range w.files() {
			total += len(w.disk.Peek(path))
		}
		if total == 0 || total > limit {
			t.Errorf("%d bytes, want up to %d", total, limit)
		}
		sleep(2 * sweepInterval)
		if got := w.cache.size(); got == 0 || got > limit/4*3 {
			t.Errorf("%d bytes after a time without use, want up to %d, so that other folders fit", got, limit/4*3)
		}
		w.free.Store(0)
		sleep(spaceInterval)
		w.check(w.compare(w.inbox, w.list(w.inbox)))
		if files := w.files(); len(files) > 0 {
			t.Errorf("files on a full disk: %v", files)
		}
	})
}

func TestFailingDiskFallsBackToTheLog(t *testing.T) {
	for _, operation := range []string{"mkdir", "create", "write"} {
		w := newWorld(t)
		w.append(w.inbox, numbered("s", 300)...)
		w.disk.Hook = func(op simfs.Op) (f simfs.Fault) {
			if op.Name == operation {
				f.Err = syscall.ENOSPC
			}
			return f
		}
		w.check(w.compare(w.inbox, w.list(w.inbox)))
		if files := w.files(); len(files) > 0 || w.cache.size() != 0 || w.disk.Handles() != 0 {
			t.Errorf("after a failed %s: files %v, %d bytes, %d open files", operation, files, w.cache.size(), w.disk.Handles())
		}
	}
}

func TestUnknownFilesAreRemoved(t *testing.T) {
	w := newWorld(t)
	w.check(w.disk.MkdirAll(cacheDir))
	_, err := w.disk.Create(cacheDir + "/of-a-later-version")
	w.check(err)
	w.restartCache()
	w.sweep()
	if files := w.files(); len(files) > 0 {
		t.Errorf("files = %v, want none", files)
	}
}

func TestConcurrentReadersAndSweeps(t *testing.T) {
	w := newWorld(t)
	w.append(w.inbox, numbered("s", 600)...)
	infos := w.list(w.inbox)
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() {
			if err := w.compare(w.inbox, infos[i*40:]); err != nil {
				t.Error(err)
			}
		})
	}
	for i := range 20 {
		w.free.Store(int64(1-i%2) << 40)
		w.sweep()
	}
	wg.Wait()
	w.free.Store(0)
	w.sweep()
	if files := w.files(); len(files) > 0 || w.cache.size() != 0 {
		t.Errorf("files %v and %d bytes are left", files, w.cache.size())
	}
}

// A change to either value needs a new formatVersion.
func TestFormat(t *testing.T) {
	info := &mailstore.Info{UID: 0x207, Record: 9, RecordCRC: 0xaabbccdd, Size: 0x1234, Received: time.Unix(0x69000000, 0)}
	key := fileKey{folderKey{testMailbox, 5}, 2, columnShortHeader}
	const name = "01000000000000000000000000000000" + "00000005" + "00000002" + "01"
	const want = "07" + "0000000000000009" + "aabbccdd" + "00001234" + "69000000" + "0002" + "6869" + name + "01" + "9a09192f"
	if got := hex.EncodeToString(key.seal(appendEntry(nil, info, []byte("hi")))); got != want || key.name() != name {
		t.Errorf("file %s = %s, want %s = %s", key.name(), got, name, want)
	}
	if got, want := fmt.Sprint(bulkyFields), "[received dkim-signature domainkey-signature arc- authentication-results autocrypt "+
		"x-received x-google- x-gm- x-microsoft- x-ms-exchange- x-forefront- x-ymail- x-sg- x-spam-report]"; got != want {
		t.Errorf("bulkyFields = %s, want %s", got, want)
	}
}

func TestIsInShortHeader(t *testing.T) {
	for name, want := range map[string]bool{"Subject": true, "References": true, "X-Priority": true, "Arc": true, "": true,
		"RECEIVED": false, "Received-SPF": false, "ARC-Seal": false} {
		if got := IsInShortHeader(name); got != want {
			t.Errorf("IsInShortHeader(%q) = %v, want %v", name, got, want)
		}
	}
}

// FuzzFile reads files with a correct checksum and any content.
func FuzzFile(f *testing.F) {
	w := newWorld(f)
	w.append(w.inbox, numbered("s", 300)...)
	infos := w.list(w.inbox)[:minRun+2]
	w.read(w.inbox, infos)
	path := w.files()[0]
	key, _ := parseName(path[len(cacheDir)+1:])
	valid := key.unseal(w.disk.Peek(path))
	f.Add(valid)
	f.Add(valid[:len(valid)-5])
	f.Fuzz(func(t *testing.T, data []byte) {
		w.cache.write(key, key.seal(slices.Clone(data)))
		r := NewReader(w.cache, testMailbox, w.inbox)
		for i := range infos {
			if _, err := r.Structure(&infos[i]); err != nil {
				t.Fatal(err)
			}
		}
		r.Close()
		w.cache.Sweep(t.Context())
	})
}
