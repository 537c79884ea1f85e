package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
	"posthouse/transport"
)

type office struct {
	*testing.T
	disk *journaltest.Disk
	fs   *simfs.FS
	j    *journal.Journal
	a    *Archive
	mu   sync.Mutex // guards set while the archive runs
	set  Settings
	now  func() time.Time
	lost []string // subjects archived as unreadable
	end  func()

	epoch atomic.Uint64
}

func newOffice(t *testing.T) *office {
	o := &office{T: t, disk: journaltest.NewDisk(t), fs: simfs.New(), set: Settings{On: true}, now: time.Now}
	o.open()
	return o
}

func (o *office) settings() Settings {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.set
}

func (o *office) open() {
	o.j = o.disk.Open(o)
	o.a = New(Deps{Journal: o.j, FS: o.fs, Dir: "archive", Settings: o.settings,
		Epoch: func() (uint64, error) { return o.epoch.Load(), nil },
		Now:   func() time.Time { return o.now() }, Unreadable: func(x *Record) { o.lost = append(o.lost, x.Subject) },
		Decode: func(r log.Record) (Message, bool, error) {
			who, subject, _ := strings.Cut(string(r.Meta), " ")
			if subject == "panic" {
				panic("bad message")
			}
			return Message{ID: transport.MessageID{byte(r.Seq)}, Envelope: transport.Envelope{From: who}, Subject: subject, To: []string{"jan@x"},
				Here: r.Kind == log.KindAccept, Outside: strings.HasSuffix(who, ".net")}, true, nil
		}})
	if err := o.j.Start(o.Context()); err != nil {
		o.Fatal(err)
	}
	ctx, cancel := context.WithCancel(o.Context())
	done := make(chan error)
	go func() { done <- o.a.Run(ctx) }()
	o.end = func() {
		cancel()
		if err := <-done; err != nil {
			o.Error(err)
		}
	}
	for { // wait until the log has recorded the setting
		if _, on, _ := o.j.View().Get(onKey); on == o.set.On {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func (o *office) mail(kind log.Kind, meta, text string) {
	o.Helper()
	d := o.j.NewDraft()
	io.WriteString(d, text)
	if err := d.Seal(o.Context()); err != nil {
		o.Fatal(err)
	}
	if err := o.j.Append(log.Entry{Kind: kind, Meta: []byte(meta), Body: d}).Applied(o.Context()); err != nil {
		o.Fatal(err)
	}
}

// each calls f for the records in dir, in order, until it returns false.
func each(fs log.FS, dir string, f func(*Record) bool) error {
	names, err := files(fs, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		more, err := eachOf(fs, filepath.Join(dir, name), f)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

func eachOf(fs log.FS, name string, f func(*Record) bool) (more bool, err error) {
	file, err := fs.OpenFile(name)
	if err != nil {
		return false, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return false, err
	}
	for at := int64(header); ; {
		x, _, end, err := readRecord(file, at, size)
		if err == io.EOF || errors.Is(err, errCut) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if x != nil && !f(x) {
			return false, nil
		}
		at = end
	}
}

// all waits until everything is archived and returns a summary of each record.
func (o *office) all(dir string) (out []string) {
	o.Helper()
	for {
		s, err := o.a.Progress()
		if err != nil {
			o.Fatal(err)
		}
		if s.Waiting == 0 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	if err := each(o.fs, dir, func(x *Record) bool {
		s := fmt.Sprintf("%d %s %s %s", x.Number, x.Kind, x.From, x.Subject)
		if len(x.Text) > 0 {
			text, err := x.Open()
			if err != nil {
				o.Error(err)
			}
			s += " " + fmt.Sprint(len(text))
		}
		out = append(out, s)
		return true
	}); err != nil {
		o.Fatal(err)
	}
	return out
}

// fetch updates the copy and returns the number of bytes received.
func (o *office) fetch() int64 {
	o.Helper()
	n, err := o.tryFetch()
	if err != nil {
		o.Fatal(err)
	}
	return n
}

func (o *office) tryFetch() (int64, error) {
	return Fetch(o.Context(), o.fs, "copy", func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go o.a.Serve(there)
		return here, nil
	})
}

func TestEmptyLastFileDoesNotBlockArchiving(t *testing.T) {
	o := newOffice(t)
	o.mail(log.KindAccept, "ada@e.net One", "A: b\r\n\r\nx")
	o.all("archive")
	o.end()
	f, err := o.fs.Create("archive/000000000002.arc")
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	o.disk.Crash(t)
	o.open()
	o.mail(log.KindAccept, "ada@e.net Two", "A: b\r\n\r\nx")
	if got := strings.Join(o.all("archive"), "; "); got != "1 taken ada@e.net One 9; 2 taken ada@e.net Two 9" {
		t.Error(got)
	}
	o.end()
}

func TestEveryMessageIsArchivedOnceDespiteCrash(t *testing.T) {
	o := newOffice(t)
	o.mail(log.KindAccept, "ada@e.net One", "Subject: One\r\n\r\ntext\r\n")
	o.mail(log.KindDeliver, "eva@x Two", "Subject: Two\r\n\r\ntext\r\n")
	if got := strings.Join(o.all("archive"), "; "); got != "1 taken ada@e.net One 22; 2 passed eva@x Two" {
		t.Fatal(got)
	}
	o.end()
	// These messages are logged but not archived when the power fails.
	for i := range 5 {
		o.mail(log.KindAccept, fmt.Sprint("ada@e.net ", i), "A: b\r\n\r\nx")
	}
	o.disk.Crash(t)
	o.fs.Crash()
	o.fs = o.fs.After(simfs.Mode(0), 1)
	o.open()
	if got := o.all("archive"); len(got) != 7 {
		t.Fatal(got)
	}
	if n, flaws, err := Verify(o.fs, "archive"); n != 7 || len(flaws) > 0 || err != nil {
		t.Error(n, flaws, err)
	}
	o.mu.Lock()
	o.set.OutsideOnly = true
	o.mu.Unlock()
	o.mail(log.KindAccept, "eva@x Inside", "A: b\r\n\r\nx")
	o.mail(log.KindAccept, "ada@e.net Outside", "A: b\r\n\r\nx")
	if got := o.all("archive"); len(got) != 8 {
		t.Error(got)
	}
	o.end()
}

func TestVerifyReportsModifiedRecord(t *testing.T) {
	o := newOffice(t)
	defer o.end()
	for i := range 4 {
		o.mail(log.KindAccept, fmt.Sprint("ada@e.net ", i), "A: b\r\n\r\nx")
	}
	o.all("archive")

	// A copy matches the archive and is extended incrementally.
	first := o.fetch()
	o.mail(log.KindAccept, "ada@e.net more", "A: b\r\n\r\nx")
	o.all("archive")
	if more := o.fetch(); more == 0 || more >= first || o.fetch() != 0 {
		t.Errorf("%d bytes, then %d", first, more)
	}
	if n, flaws, err := Verify(o.fs, "copy"); n != 5 || len(flaws) > 0 || err != nil {
		t.Fatal(n, flaws, err)
	}

	f, err := o.fs.OpenFile("copy/000000000001.arc")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size, _ := f.Size()
	at := int64(header)
	for range 2 { // into the third record
		_, _, at, _ = readRecord(f, at, size)
	}
	var b [1]byte
	f.ReadAt(b[:], at+20)
	b[0] ^= 1
	f.WriteAt(b[:], at+20)
	if _, flaws, err := Verify(o.fs, "copy"); len(flaws) != 1 || flaws[0].Number != 3 || err != nil {
		t.Error(flaws, err)
	}
}

func TestCopyMatchesArchiveAfterPowerFailure(t *testing.T) {
	o := newOffice(t)
	o.mail(log.KindAccept, "ada@e.net One", "A: b\r\n\r\nx")
	o.all("archive")
	if err := o.a.write(&Record{Kind: Taken, Subject: "written and not synced"}); err != nil {
		t.Fatal(err)
	}
	o.fetch()
	o.fs.Crash()
	o.end()
	o.disk.Crash(t)
	o.fs = o.fs.After(simfs.Mode(0), 1)
	o.open()
	o.mail(log.KindAccept, "ada@e.net Two", "A: b\r\n\r\nx")
	o.all("archive")
	o.fetch()
	same := func() {
		t.Helper()
		if own, copied := o.all("archive"), o.all("copy"); !slices.Equal(own, copied) {
			t.Errorf("the archive has %q, its copy %q", own, copied)
		}
	}
	same()

	// A power failure at the copy leaves zeros in place of unsynced data.
	f, err := o.fs.OpenFile("copy/000000000001.arc")
	if err != nil {
		t.Fatal(err)
	}
	size, _ := f.Size()
	f.WriteAt(make([]byte, 100), size-20)
	f.Close()
	for range 3 {
		o.mail(log.KindAccept, "ada@e.net Three", "A: b\r\n\r\nx")
	}
	o.all("archive")
	o.fetch()
	same()
	o.end()
}

func TestFetchRejectsRewrittenArchive(t *testing.T) {
	o := newOffice(t)
	defer o.end()
	o.mail(log.KindAccept, "ada@e.net One", "A: b\r\n\r\nx")
	o.all("archive")
	o.fetch()
	o.a.mu.Lock() // rewrite the record with a valid hash and length
	o.a.next, o.a.last, o.a.seq, o.a.at = 1, [32]byte{}, 0, header
	o.a.mu.Unlock()
	for _, subject := range []string{"Two", "more", "and more"} {
		if err := o.a.write(&Record{Kind: Taken, Subject: subject}); err != nil {
			t.Fatal(err)
		}
		if _, err := o.tryFetch(); !errors.Is(err, ErrReplaced) {
			t.Errorf("after %q: %v", subject, err)
		}
	}
	if got := o.all("copy"); len(got) != 1 || !strings.Contains(got[0], "One") {
		t.Errorf("the copy has %q", got)
	}
}

// A damaged message neither blocks later ones nor vanishes from the archive.
func TestDamagedMessageIsArchivedAsUnreadable(t *testing.T) {
	o := newOffice(t)
	o.end()
	for _, subject := range []string{"One", "Two", "Three"} {
		o.mail(log.KindAccept, "ada@e.net "+subject, "A: b\r\n\r\nthe text of "+subject)
	}
	o.disk.Crash(t)
	all, err := o.disk.FS.ReadDir("log")
	if err != nil {
		t.Fatal(err)
	}
	damaged := false
	for _, x := range all {
		f, err := o.disk.FS.OpenFile(filepath.Join("log", x.Name))
		if err != nil {
			t.Fatal(err)
		}
		size, _ := f.Size()
		b := make([]byte, size)
		f.ReadAt(b, 0)
		if at := strings.Index(string(b), "the text of Two"); at >= 0 {
			f.WriteAt([]byte{'T'}, int64(at))
			damaged = true
		}
		f.Close()
	}
	if !damaged {
		t.Fatal("the log does not have the text")
	}
	o.open()
	if got := strings.Join(o.all("archive"), "; "); got != "1 taken ada@e.net One 23; 2 unreadable ada@e.net Two; 3 taken ada@e.net Three 25" {
		t.Error(got)
	}
	o.end()
	if len(o.lost) != 1 || o.lost[0] != "Two" {
		t.Errorf("said to be unreadable: %q", o.lost)
	}
}

func TestRecordsExpireInArchiveAndCopies(t *testing.T) {
	o := newOffice(t)
	day := time.Now()
	o.end() // the running archive reads the clock and the settings
	o.now = func() time.Time { return day }
	o.set.Keep = 100 * 24 * time.Hour
	o.disk.Close(t)
	o.open()
	names := func(dir string) string {
		all, err := files(o.fs, dir)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(all, " ")
	}
	for i := range 15 {
		o.mail(log.KindAccept, fmt.Sprint("ada@e.net ", i), "A: b\r\n\r\nx")
		o.all("archive")
		if i == 8 {
			o.fetch()
		}
		o.end()
		day = day.Add(10 * 24 * time.Hour)
		o.disk.Close(t)
		o.open()
	}
	o.end() // waits for the expiry at the start, which would remove files while they are read below
	o.disk.Close(t)
	o.open()
	got := o.all("archive")
	if len(got) < 9 || len(got) > 11 || !strings.HasPrefix(got[len(got)-1], "15 taken") {
		t.Errorf("after 150 days of which 100 are kept there are %q", got)
	}
	if err := Expire(o.fs, "copy", o.set.Keep, day, false); err != nil {
		t.Fatal(err)
	}
	o.fetch()
	// The archive itself expires files only once an hour.
	own, copied := names("archive"), names("copy")
	if n := strings.Count(copied, " "); !strings.Contains(own, copied) || n < 8 || n > 10 {
		t.Errorf("the archive is %s, its copy %s", own, copied)
	}
	o.end()
	if n, flaws, err := Verify(o.fs, "copy"); n == 0 || len(flaws) > 0 || err != nil {
		t.Error(n, flaws, err)
	}

	// After the office has been removed, its last file expires too.
	if err := Expire(o.fs, "copy", o.set.Keep, day.Add(101*24*time.Hour), true); err != nil || names("copy") != "" {
		t.Errorf("%v, the copy still has %s", err, names("copy"))
	}
}

func TestSearchPagination(t *testing.T) {
	o := newOffice(t)
	defer o.end()
	for i := range 10 {
		if i%4 == 3 { // more than one file
			o.a.mu.Lock()
			if err := o.a.begin(); err != nil {
				t.Fatal(err)
			}
			o.a.mu.Unlock()
		}
		who := []string{"ada@e.net", "eva@e.net"}[i%2]
		o.mail(log.KindAccept, fmt.Sprintf("%s %d", who, i), "Subject: x\r\n\r\nabout Contracts\r\n")
		o.all("archive")
	}
	for _, tc := range []struct {
		text   string
		newest bool
		want   string
	}{{"ada contracts", false, "0 2 4 6 8"}, {"Ada", true, "8 6 4 2 0"}, {"contracts", true, "9 8 7 6 5 4 3 2 1 0"}, {"invoice", true, ""}} {
		var got []string
		for seen := uint64(0); ; {
			page, err := Search(t.Context(), o.fs, "archive", Query{Text: tc.text, Newest: tc.newest, Seen: seen, Limit: 3})
			if err != nil {
				t.Fatal(err)
			}
			for _, x := range page {
				got, seen = append(got, x.Subject), x.Number
			}
			if len(page) < 3 {
				break
			}
		}
		if s := strings.Join(got, " "); s != tc.want {
			t.Errorf("%q, newest first %v: %s, want %s", tc.text, tc.newest, s, tc.want)
		}
	}
	for _, n := range []uint64{1, 4, 10, 11} {
		if x, err := Find(o.fs, "archive", n); err != nil || (x == nil) != (n == 11) || x != nil && x.Number != n {
			t.Errorf("record %d: %+v %v", n, x, err)
		}
	}
}

// interruptedConn ends after a number of bytes.
type interruptedConn struct {
	net.Conn
	r io.Reader
}

func (c interruptedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func TestInterruptedCopyHasNoFlaw(t *testing.T) {
	o := newOffice(t)
	defer o.end()
	o.mail(log.KindAccept, "ada@e.net One", "A: b\r\n\r\nx")
	o.all("archive")
	for _, limitBytes := range []int64{0, header - 1, header, header + 10} {
		disk, requests := simfs.New(), 0
		fetch := func(isInterrupted bool) error {
			_, err := Fetch(t.Context(), disk, "copy", func(context.Context) (net.Conn, error) {
				here, there := net.Pipe()
				go o.a.Serve(there)
				if requests++; isInterrupted && requests > 1 { // the first request lists the files
					return interruptedConn{here, io.LimitReader(here, limitBytes)}, nil
				}
				return here, nil
			})
			return err
		}
		if fetch(true) == nil {
			t.Errorf("a copy that ended after %d bytes succeeded", limitBytes)
		}
		if n, flaws, err := Verify(disk, "copy"); n != 0 || len(flaws) > 0 || err != nil {
			t.Errorf("after %d bytes: %d records, %v, %v", limitBytes, n, flaws, err)
		}
		disk.Poke("copy/000000000001.arc.new", []byte("PH")) // left by a crash
		err := fetch(false)
		if n, flaws, verifyErr := Verify(disk, "copy"); n != 1 || len(flaws) > 0 || errors.Join(err, verifyErr) != nil {
			t.Errorf("resumed after %d bytes: %d records, %v, %v, %v", limitBytes, n, flaws, err, verifyErr)
		}
	}
}

func TestEmptiedCopyIsAFlawUntilItIsFetchedAgain(t *testing.T) {
	o := newOffice(t)
	defer o.end()
	o.mail(log.KindAccept, "ada@e.net One", "A: b\r\n\r\nx")
	o.all("archive")
	o.fetch()
	o.fs.Poke("copy/000000000001.arc", []byte{})
	if _, flaws, err := Verify(o.fs, "copy"); len(flaws) != 1 || err != nil {
		t.Errorf("the empty file: %v, %v", flaws, err)
	}
	o.fetch()
	if n, flaws, err := Verify(o.fs, "copy"); n != 1 || len(flaws) > 0 || err != nil {
		t.Errorf("after the next fetch: %d records, %v, %v", n, flaws, err)
	}
}

func TestMessageThatPanicsIsArchivedAsUnreadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		defer o.disk.Close(t)
		defer o.end()
		o.mail(log.KindAccept, "ada@e.net panic", "A: b\r\n\r\nx")
		o.mail(log.KindAccept, "ada@e.net Two", "A: b\r\n\r\nx")
		time.Sleep(maxTries * retryDelay)
		if got := strings.Join(o.all("archive"), "; "); got != "1 unreadable  ; 2 taken ada@e.net Two 9" {
			t.Error(got)
		}
	})
}
