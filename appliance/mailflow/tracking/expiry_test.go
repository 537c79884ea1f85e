package tracking

import (
	"testing"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rows/rowstest"
)

// A busy office writes this many chunks in eight days, so they expire together if it is switched off for as long.
func TestIntegrationHistoryExpiresAfterALongOutage(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	store := rows.New(j, time.Now)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	const expired = chunkPrefix + "000000"
	rowstest.Fill(t, store, expired, rowstest.ManyRows, nil)
	h := New(time.Now, time.Now)
	h.Open(store)

	const flushes = 30
	for range flushes {
		h.Add(Step{})
		if err := h.flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n := rowstest.Count(t, store, chunkPrefix); n != flushes {
		t.Errorf("%d chunks are left, want %d", n, flushes)
	}
}
