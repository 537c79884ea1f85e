package archive

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore/log/simfs"
)

// play archives a message for each word. A "|" begins a new file.
func (o *office) play(story string) {
	for _, word := range strings.Fields(story) {
		if word == "|" {
			must(o.T, o.a.Seal())
		} else {
			o.take(word)
		}
	}
}

// forkedOffice returns an office that archived "one" and lost, which its copy has, and was then reverted to "one". It
// archived own before it learned of the revert.
func forkedOffice(t *testing.T, lost, own string) *office {
	o := newOffice(t)
	o.take("one")
	o.end()
	snapshot := o.fs.Copy()
	o.disk.Crash(t)
	o.open()
	o.play(lost)
	o.fetch()
	o.end()
	copyFiles(t, o.fs, "copy", snapshot, "copy")
	o.fs = snapshot
	o.disk.Crash(t)
	o.open()
	o.play(own)
	must(t, NewIndexer(o.fs).Update(t.Context(), "archive"))
	o.end()
	o.fs = o.fs.Copy()
	o.epoch.Store(1_800_000_000)
	o.disk.Crash(t)
	o.open()
	return o
}

func copyFiles(t *testing.T, from *simfs.FS, fromDir string, to *simfs.FS, toDir string) {
	names, err := files(from, fromDir)
	must(t, err)
	must(t, to.MkdirAll(toDir))
	for _, name := range names {
		to.Poke(toDir+"/"+name, from.Peek(fromDir+"/"+name))
	}
}

// content returns the names and bytes of the archive files in dir.
func (o *office) content(dir string) (b []byte) {
	names, err := files(o.fs, dir)
	must(o.T, err)
	for _, name := range names {
		b = slices.Concat(b, []byte(name), o.fs.Peek(dir+"/"+name))
	}
	return b
}

func TestForkKeepsBothHistories(t *testing.T) {
	for name, c := range map[string]struct{ lost, own string }{
		"longer copy":         {"a b c", "x"},
		"shorter copy":        {"a", "x y z"},
		"same size":           {"a", "x"},
		"same size, new file": {"a", "x | y"},
		"later files":         {"a | b c | d", "x | y | z"},
		"office began a file": {"a b", "| x"},
		"empty file":          {"a", "|"},
		"copy began a file":   {"| a", "x y"},
		"both began a file":   {"| a", "| x y"},
	} {
		t.Run(name, func(t *testing.T) {
			o := forkedOffice(t, c.lost, c.own)
			defer func() { o.end() }()
			want := func(story string) string {
				return strings.Join(strings.Fields(strings.ReplaceAll(story, "|", "")), " ")
			}
			o.take("new")
			if _, err := o.tryFetch(); err != nil && !errors.Is(err, ErrReplaced) {
				t.Fatal(err)
			}
			o.wantSubjects("copy", want("one "+c.lost+" new"))

			o.retrieve("copy")
			o.retrieve("copy")
			o.take("last")
			o.fetch()
			records := o.wantSubjects("archive", want("one "+c.lost+" new "+c.own+" last"))
			if !bytes.Equal(o.content("archive"), o.content("copy")) {
				t.Errorf("the archive has %q, and its copy %q", o.all("archive"), o.all("copy"))
			}
			if s, err := o.a.Progress(); err != nil || s.Records != records {
				t.Errorf("the progress is %+v, %v; want %d records", s, err, records)
			}
		})
	}
}

func TestDamageIsNotAFork(t *testing.T) {
	for _, dir := range []string{"archive", "copy"} {
		t.Run(dir, func(t *testing.T) {
			o := forkedOffice(t, "a", "x")
			defer o.end()
			o.take("new")
			b := o.fs.Peek(dir + "/" + firstFile)
			b[len(b)-40] ^= 1
			o.fs.Poke(dir+"/"+firstFile, b)
			before := o.content("archive")
			o.retrieve("copy")
			if !bytes.Equal(o.content("archive"), before) {
				t.Errorf("the archive has changed to %q", o.all("archive"))
			}
		})
	}
}

func TestCopiesThatDisagreeMoveRecordsOnce(t *testing.T) {
	o := forkedOffice(t, "| a", "x y | z")
	defer o.end()
	o.take("new")
	copyFiles(t, o.fs, "archive", o.fs, "other")
	for range 2 {
		o.retrieve("copy")
		o.retrieve("other")
		o.wantSubjects("archive", "one a new x y z")
	}
}

func TestForkSurvivesEveryCrash(t *testing.T) {
	forked := forkedOffice(t, "a | b", "x y | z")
	forked.take("new")
	forked.end()
	dial := func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go ServeCopy(there, forked.fs, "copy")
		return here, nil
	}
	eachCrash(t, func(t *testing.T, fs *simfs.FS, mode simfs.Mode, seed uint64) {
		hook := fs.Hook
		fs.Hook = nil
		copyFiles(t, forked.fs, "archive", fs, "archive")
		setupOps := fs.Ops()
		fs.Hook = func(op simfs.Op) simfs.Fault {
			op.N -= setupOps
			return hook(op)
		}
		start := func(fs *simfs.FS) *Archive {
			return &Archive{d: Deps{FS: fs, Dir: "archive", Epoch: forked.a.d.Epoch, Now: forked.now, Log: forked.a.d.Log}}
		}
		a := start(fs)
		a.Retrieve(t.Context(), dial) // it may fail, because the disk does
		a.Retrieve(t.Context(), dial)
		o := &office{T: t, fs: fs.After(mode, seed)}
		must(t, start(o.fs).Retrieve(t.Context(), dial))
		o.wantSubjects("archive", "one a b new x y z")
	})
}
