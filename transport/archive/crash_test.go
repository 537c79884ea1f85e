package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
)

const firstFile = "000000000001.arc"

// faultAt returns a disk whose nth change fails, and whether that has happened.
func faultAt(n int, fault simfs.Fault) (*simfs.FS, *atomic.Bool) {
	fs, isReached := simfs.New(), new(atomic.Bool)
	fs.Hook = func(op simfs.Op) simfs.Fault {
		if op.N != n {
			return simfs.Fault{}
		}
		isReached.Store(true)
		return fault
	}
	return fs, isReached
}

// eachCrash runs a story with a crash, and with an I/O error before a later crash, at every disk operation.
func eachCrash(t *testing.T, story func(t *testing.T, fs *simfs.FS, mode simfs.Mode, seed uint64)) {
	for name, fault := range map[string]simfs.Fault{"crash": {Crash: true}, "error": {Err: syscall.EIO}} {
		modes := []simfs.Mode{simfs.LoseAll, simfs.KeepAll, simfs.Torn, simfs.Random, simfs.Random, simfs.Random}
		if !fault.Crash {
			modes = modes[:1]
		}
		for seed, mode := range modes {
			for n, isReached := 1, true; isReached && !t.Failed(); n++ {
				t.Run(fmt.Sprint(name, " at ", n, " ", mode), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						fs, reached := faultAt(n, fault)
						story(t, fs, mode, uint64(100*n+seed))
						isReached = reached.Load()
					})
				})
			}
		}
	}
}

// longMail logs messages whose records span several sectors.
func (o *office) longMail(subjects ...string) {
	for _, subject := range subjects {
		text := "A: b\r\n\r\n"
		for i := range 40 {
			text += fmt.Sprintf("%x\r\n", sha256.Sum256(fmt.Append(nil, subject, i)))
		}
		o.mail(log.KindAccept, "ada@e.net "+subject, text)
	}
}

func (o *office) fetchInto(fs log.FS) error {
	_, err := Fetch(o.Context(), fs, "copy", func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go o.a.Serve(there)
		return here, nil
	})
	return err
}

func TestArchiveSurvivesEveryCrash(t *testing.T) {
	eachCrash(t, func(t *testing.T, fs *simfs.FS, mode simfs.Mode, seed uint64) {
		o, keeper := newOffice(t), simfs.New()
		o.end()
		o.longMail("one", "two", "three") // one batch
		o.disk.Close(t)
		o.fs = fs
		o.open()
		// The steps may fail, because the disk does.
		synctest.Wait()
		isRead := o.a.RecordAccess("eva", "search") == nil
		o.fetchInto(keeper)
		o.a.Seal()
		o.longMail("four")
		time.Sleep(2 * retryDelay)
		NewIndexer(fs).Update(t.Context(), "archive")
		o.fetchInto(keeper)
		o.fs = fs.After(mode, seed)
		o.end()
		o.disk.Crash(t)

		o.open()
		defer o.end()
		o.take("five")
		if got := o.all("archive"); isRead && !strings.Contains(strings.Join(got, ""), Reading) {
			t.Errorf("the access is not recorded: %q", got)
		}
		o.wantSubjects("archive", "one two three four five")
		must(t, o.fetchInto(keeper))
		if n, flaws, err := Verify(keeper, "copy"); int(n) != len(o.all("archive")) || len(flaws) > 0 || err != nil {
			t.Errorf("the copy has %d records, %v, %v", n, flaws, err)
		}
	})
}

func TestCopySurvivesEveryCrash(t *testing.T) {
	source := newOffice(t)
	var stages []*simfs.FS
	for i := range 3 {
		source.longMail(fmt.Sprint("a", i), fmt.Sprint("b", i))
		source.all("archive")
		stages = append(stages, source.fs.Copy())
		if i == 1 {
			must(t, source.a.Seal())
		}
	}
	source.end()
	dialCopy := func(from *simfs.FS, dir string) Dial {
		return func(context.Context) (net.Conn, error) {
			here, there := net.Pipe()
			go ServeCopy(there, from, dir)
			return here, nil
		}
	}
	fetch := func(to, from *simfs.FS) error {
		_, err := Fetch(context.Background(), to, "copy", dialCopy(from, "archive"))
		return err
	}
	eachCrash(t, func(t *testing.T, fs *simfs.FS, mode simfs.Mode, seed uint64) {
		for _, stage := range stages {
			fetch(fs, stage) // may fail, because the disk does
		}
		fs, third := fs.After(mode, seed), simfs.New()
		must(t, CompleteCopy(t.Context(), third, "copy", dialCopy(fs, "copy")))
		must(t, fs.MkdirAll("copy"))
		must(t, Recover(fs, "copy"))
		for _, disk := range []*simfs.FS{fs, third} {
			if _, flaws, err := Verify(disk, "copy"); len(flaws) > 0 || err != nil {
				t.Errorf("after the crash: %v, %v", flaws, err)
			}
			must(t, fetch(disk, stages[2]))
			for _, name := range []string{firstFile, "000000000005.arc"} {
				if !bytes.Equal(disk.Peek("copy/"+name), stages[2].Peek("archive/"+name)) {
					t.Errorf("the copy of %s differs", name)
				}
			}
		}
	})
}

func TestDamageToSyncedRecordsIsKeptAndReported(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"last record":  func(b []byte) []byte { b[len(b)-100] ^= 1; return b },
		"last hash":    func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		"first length": func(b []byte) []byte { b[header] = 1; return b },
		"zeros":        func(b []byte) []byte { clear(b[len(b)/4:]); return b },
		"truncated":    func(b []byte) []byte { return b[:len(b)-10] },
		"emptied":      func(b []byte) []byte { return b[:header] },
	} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			o.longMail("one", "two", "three") // more than one block
			o.all("archive")
			if name == "first length" || name == "truncated" { // elsewhere, a crash would have the last block restored
				o.fs = o.fs.After(simfs.LoseAll, 1)
			}
			o.end()
			o.disk.Crash(t)
			damaged := damage(o.fs.Peek("archive/" + firstFile))
			o.fs.Poke("archive/"+firstFile, damaged)
			wantFlaw := func(when string) {
				if _, flaws, err := Verify(o.fs, "archive"); len(flaws) == 0 || err != nil {
					t.Errorf("%s the start: %v, %v", when, flaws, err)
				}
			}
			wantFlaw("before")
			o.open()
			defer o.end()
			must(t, o.a.RecordAccess("eva", "four"))
			wantFlaw("after")
			if !bytes.HasPrefix(o.fs.Peek("archive/"+firstFile), damaged) {
				t.Error("the damaged file was changed")
			}
			if x, err := Find(o.fs, "archive", 4); err != nil || x == nil || x.Note != "four" {
				t.Errorf("the next record is %+v, %v", x, err)
			}
		})
	}
}

// An older version appends records without advancing the mark, or has never written one.
func TestRecordsOfAnOlderVersionAreKept(t *testing.T) {
	o := newOffice(t)
	o.take("one")
	stale := o.fs.Peek("archive/" + markName)
	want := []string{"one"}
	for i, m := range [][]byte{stale, nil} {
		want = append(want, fmt.Sprint(i))
		o.take(want[len(want)-1])
		o.end()
		o.disk.Close(t)
		o.fs.Poke("archive/"+markName, slices.Clone(m))
		o.open()
		o.all("archive")
		o.wantSubjects("archive", strings.Join(want, " "))
	}
	o.end()
}
