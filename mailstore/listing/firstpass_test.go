package listing

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"posthouse/mailstore"
)

func TestFirstPassOverHeadersAllocatesLittle(t *testing.T) {
	w := newWorld(t)
	w.append(w.inbox, numbered("s", 300)...)
	infos := w.list(w.inbox)
	allocations := testing.AllocsPerRun(2, func() {
		r := NewReader(nil, testMailbox, w.inbox)
		defer r.Close()
		for i := range infos {
			_, err := r.ShortHeader(&infos[i])
			w.check(err)
		}
	})
	if got := allocations / float64(len(infos)); got > 7 {
		t.Errorf("%.1f allocations per message", got)
	}
}

func TestReadingAheadReadsEachMessageOnceAndGivesTheSameAnswers(t *testing.T) {
	for name, free := range map[string]int64{"with space": 1 << 40, "full cache": 0} {
		w := newWorld(t)
		w.free.Store(free)
		w.append(w.inbox, numbered("s", 5*blockSize)...)
		infos := w.list(w.inbox)
		w.logReads.Store(0)
		r := NewReader(w.cache, testMailbox, w.inbox)
		for i := range infos {
			header, err := r.ShortHeader(&infos[i])
			if want := fmt.Sprintf("Subject: s%04d\r\n", i+1); err != nil || !bytes.Contains(header, []byte(want)) {
				t.Fatalf("%s: header of %d = %q, %v", name, i+1, header, err)
			}
			if got := len(r.ahead[columnShortHeader]); i == 3*blockSize && got != blocksAhead {
				t.Errorf("%s: %d blocks ahead, want %d", name, got, blocksAhead)
			}
		}
		r.Close()
		if got := w.logReads.Load(); got > int64(len(infos))+1 { // one read is of the segment's header
			t.Errorf("%s: %d reads of the log for %d messages", name, got, len(infos))
		}
		// A pass that jumps back and ends early, and then one over the changed folder.
		w.check(w.compare(w.inbox, slices.Concat(infos[:300], infos[100:600])))
		_, err := w.inbox.Remove(t.Context(), []mailstore.UID{700})
		w.check(err)
		w.append(w.inbox, numbered("new", 20)...)
		w.check(w.compare(w.inbox, w.list(w.inbox)))
		if got := w.disk.Handles(); got != 0 {
			t.Errorf("%s: %d files are still open", name, got)
		}
	}
}

func TestSparsePassDoesNotReadAhead(t *testing.T) {
	w := newWorld(t)
	w.append(w.inbox, numbered("s", 3*blockSize)...)
	infos := slices.DeleteFunc(w.list(w.inbox), func(m mailstore.Info) bool { return m.UID%4 > 0 })
	w.logReads.Store(0)
	w.read(w.inbox, infos)
	if got, want := w.logReads.Load(), int64(columnCount)*int64(len(infos))+1; got > want {
		t.Errorf("%d reads of the log, want at most %d", got, want)
	}
}
