package words

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"posthouse/mailstore/kv"
	"posthouse/mesh"
)

var box = mesh.MailboxID{1}

func open(t *testing.T, kept *kv.Memory) *Index {
	t.Helper()
	x, err := Open(t.Context(), kv.Options{Memory: true, Kept: kept, Delay: -1})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// add adds messages that each contain their number and a common word.
func add(t *testing.T, x *Index, from, to uint64) {
	t.Helper()
	b := NewBatch()
	for r := from; r <= to; r++ {
		m := b.AddMessage(box, r)
		m.Begin(KindBody)
		m.Write(fmt.Appendf(nil, "common n%dn", r))
		m.End()
	}
	if err := x.Add(t.Context(), b, to); err != nil {
		t.Fatal(err)
	}
}

func having(t *testing.T, x *Index, text string) []uint64 {
	t.Helper()
	f, err := x.Find(box, []Term{{Kinds: []Kind{KindHeader, KindBody}, Folded: []byte(text)}})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(slices.Clone(f.records), func(record uint64) bool { return f.Match(0, f.IndexOf(record)) == MatchNo })
}

// After any crash, the messages are indexed again, each exactly once, and no rows of invalid segments remain.
func TestInterruptedIndexingResumes(t *testing.T) {
	const batches = 6
	whole := new(kv.Memory)
	whole.KeepHistory()
	x := open(t, whole)
	for i := range uint64(batches) {
		add(t, x, 3*i+1, 3*i+3)
		if err := x.v.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	last := x.v.Applied()
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	for at := last; at > 0; at-- {
		whole.Rewind(at)
		x := open(t, whole)
		position, err := x.Position()
		if err != nil {
			t.Fatal(err)
		}
		for i := position / 3; i < batches; i++ {
			add(t, x, 3*i+1, 3*i+3)
		}
		if got := having(t, x, "ommo"); len(got) != 3*batches || got[0] != 1 || got[17] != 18 {
			t.Errorf("after %d of %d changes: %v", at, last, got)
		}
		if got := having(t, x, "n17n"); !slices.Equal(got, []uint64{17}) {
			t.Errorf("after %d of %d changes: %v", at, last, got)
		}
		if err := x.tidy(t.Context()); err != nil {
			t.Fatal(err)
		}
		segs, err := x.segments(box)
		if err != nil {
			t.Fatal(err)
		}
		rows := 0
		if _, err := x.v.Dump(func(_, _ []byte) bool { rows++; return true }); err != nil || rows != 1+3*len(segs) {
			t.Errorf("after %d of %d changes: %d rows for %d segments, %v", at, last, rows, len(segs), err)
		}
		if err := x.v.Abort(); err != nil {
			t.Fatal(err)
		}
	}
}

// A search that runs during a merge gets the results of the old segments, and none from those that were removed.
func TestSearchDuringIndexChanges(t *testing.T) {
	x := open(t, new(kv.Memory))
	defer x.Close()
	add(t, x, 1, 3)
	for changes, want := range []Match{MatchYes, MatchYes, MatchMaybe} {
		f, err := x.Find(box, []Term{{Kinds: []Kind{KindBody}, Folded: []byte("ommo")}, {Kinds: []Kind{KindBody}, Folded: []byte("other")}})
		if err != nil {
			t.Fatal(err)
		}
		last := f.records[len(f.records)-1]
		for i := range uint64(changes) {
			add(t, x, last+1+i*last, last+(i+1)*last)
		}
		if got := f.Match(0, f.IndexOf(2)); got != want {
			t.Errorf("after %d changes: %d, want %d", changes, got, want)
		}
		if got := f.Match(1, f.IndexOf(2)); (got == MatchNo) != (want == MatchYes) || got == MatchYes {
			t.Errorf("after %d changes: %d for what is not there", changes, got)
		}
	}
}

func TestIndexOfAnotherFormatIsRebuilt(t *testing.T) {
	kept := new(kv.Memory)
	x := open(t, kept)
	add(t, x, 1, 5)
	var b kv.Batch
	b.Put([]byte{keyPosition}, []byte{format + 1, 0})
	if err := x.apply(t.Context(), &b); err != nil {
		t.Fatal(err)
	}
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	x = open(t, kept)
	defer x.Close()
	if at, err := x.Position(); at != 0 || err != nil || len(having(t, x, "common")) != 0 {
		t.Errorf("it is at %d, %v", at, err)
	}
	add(t, x, 1, 5)
	if got := having(t, x, "common"); len(got) != 5 {
		t.Error(got)
	}
}

// A message with too many words is marked to be read, and takes no more space than others.
func TestAMessageWithTooManyWordsIsRead(t *testing.T) {
	x := open(t, new(kv.Memory))
	defer x.Close()
	b := NewBatch()
	m := b.AddMessage(box, 1)
	m.Begin(KindBody)
	n := 0
	for ; m.Write(fmt.Appendf(nil, "w%d ", n)) && n < 10*maxWords; n++ {
	}
	m.End()
	m.Begin(KindSubject)
	m.Write([]byte("last"))
	m.End()
	if b.AddMessage(box, 1) != nil || n > maxWords {
		t.Errorf("%d words were taken", n)
	}
	if err := x.Add(t.Context(), b, 1); err != nil {
		t.Fatal(err)
	}
	f, err := x.Find(box, []Term{{Kinds: []Kind{KindSubject}, Folded: []byte("none")}})
	if err != nil || f.Match(0, f.IndexOf(1)) != MatchMaybe {
		t.Error("the index answers for a message that it has not taken in", err)
	}
}

func TestQueriesReportThatOpeningInTheBackgroundFailed(t *testing.T) {
	failure := errors.New("no disk")
	returned := make(chan struct{})
	statfs := func(string) (kv.FS, error) {
		<-returned
		return kv.FS{}, failure
	}
	x := OpenInBackground(t.Context(), kv.Options{Dir: t.TempDir(), Statfs: statfs})
	close(returned)
	var errs [6]error
	_, errs[0] = x.Find(box, nil)
	_, errs[1] = x.Position()
	_, errs[2] = x.ThreadPosition()
	_, _, errs[3] = x.ThreadEntry(box, 1)
	_, errs[4] = x.Mentions(box, 1)
	_, errs[5] = x.Mailboxes()
	for i, err := range errs {
		if !errors.Is(err, failure) {
			t.Errorf("query %d: %v", i, err)
		}
	}
	if err := x.Close(); err != nil {
		t.Error(err)
	}
}
