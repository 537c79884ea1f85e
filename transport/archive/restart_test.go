package archive

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/log"
)

func (o *office) take(subjects ...string) {
	for _, subject := range subjects {
		o.mail(log.KindAccept, "ada@e.net "+subject, "A: b\r\n\r\nx")
	}
	o.all("archive")
}

// restore replaces the message log with an empty one, and the archive with the given files.
func (o *office) restore(epoch uint64, kept map[string][]byte) {
	o.end()
	names, err := files(o.fs, "archive")
	must(o.T, err)
	for _, name := range names {
		o.fs.Poke("archive/"+name, kept[name])
	}
	o.epoch.Store(epoch)
	o.disk = journaltest.NewDisk(o)
	o.open()
}

func (o *office) retrieve(dir string) {
	must(o.T, o.a.Retrieve(o.Context(), func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go ServeCopy(there, o.fs, dir)
		return here, nil
	}))
}

// wantSubjects checks that dir is intact and has these messages, in order.
func (o *office) wantSubjects(dir, want string) (records uint64) {
	o.Helper()
	found, err := Search(o.Context(), o.fs, dir, Query{Text: "ada", Limit: 100})
	must(o.T, err)
	var got []string
	for _, x := range found {
		got = append(got, x.Subject)
	}
	records, flaws, err := Verify(o.fs, dir)
	if strings.Join(got, " ") != want || len(flaws) > 0 || err != nil {
		o.Errorf("%s has %q, want %q; flaws %v, %v", dir, got, want, flaws, err)
	}
	return records
}

func TestRestoredArchiveContinuesItsCopy(t *testing.T) {
	const first, epoch = "000000000001.arc", 1_800_000_000
	for _, name := range []string{"empty machine", "older disk", "new copy", "clock in the past"} {
		t.Run(name, func(t *testing.T) {
			o := newOffice(t)
			defer func() { o.end() }()
			o.take("one")
			kept := map[string][]byte{}
			if name == "older disk" {
				kept[first] = o.fs.Peek("archive/" + first)
			}
			if name == "clock in the past" {
				o.fetch()
				o.restore(epoch+1000, nil)
			}
			o.take("two")
			o.fetch()
			source := "copy"
			if name == "new copy" { // only another office has the old records
				source = "other"
				must(t, o.fs.MkdirAll(source))
				must(t, o.fs.Rename("copy/"+first, "other/"+first))
			}

			o.restore(epoch, kept)
			o.take("three")
			o.fetch()
			o.retrieve(source)
			o.take("four")
			o.end()
			o.disk.Crash(t)
			o.open()
			o.take("five")
			o.fetch()
			want := "one two three four five"
			if name == "clock in the past" {
				want = "one three two four five"
			}
			o.wantSubjects("copy", want)
			if s, err := o.a.Progress(); err != nil || s.Records != o.wantSubjects("archive", want) {
				t.Errorf("the progress is %+v, %v", s, err)
			}
		})
	}
}

func TestChainMayEndInAPartlyCopiedRecord(t *testing.T) {
	o := newOffice(t)
	defer func() { o.end() }()
	o.take("one", "two")
	o.fetch()
	whole := o.fs.Peek("copy/000000000001.arc")
	o.fs.Poke("copy/000000000001.arc", whole[:len(whole)-10])
	must(t, o.fs.MkdirAll("other"))
	o.fs.Poke("other/000000000001.arc", whole)
	o.restore(1_800_000_000, nil)
	o.take("three")
	o.retrieve("copy")
	o.wantSubjects("archive", "one three")
	o.retrieve("other")
	o.retrieve("copy")
	o.fetch()
	o.wantSubjects("copy", "one two three")
}

func TestRecordFromThePastDoesNotExpireItsFile(t *testing.T) {
	o := newOffice(t)
	defer o.end()
	o.take("one")
	must(t, o.a.write(&Record{At: 1, Kind: Passed}))
	o.fetch()
	must(t, Expire(o.fs, "copy", time.Hour, time.Now(), true))
	if names, err := files(o.fs, "copy"); err != nil || !slices.Equal(names, []string{"000000000001.arc"}) {
		t.Errorf("the copy has %q, %v", names, err)
	}
}
