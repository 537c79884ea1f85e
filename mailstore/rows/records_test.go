package rows_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
)

// releasedMaxChanges is the longest record that 1.5 can apply.
const releasedMaxChanges = 131_072

func TestUpdateWritesNoRecordThatWouldStopARelease(t *testing.T) {
	s := open(t, journaltest.NewDisk(t))
	err := s.Update(t.Context(), "a", func(tx *rows.Tx) error {
		for i := range releasedMaxChanges + 1 {
			tx.Delete(strconv.Itoa(i))
		}
		return nil
	})
	if err == nil {
		t.Error("the transaction was accepted")
	}
	update(t, s, func(tx *rows.Tx) { tx.Put("the store still works", nil) })
}

func TestLongRecordOfAReleaseIsApplied(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	s := rows.New(j, time.Now)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	update(t, s, func(tx *rows.Tx) { tx.Put(strconv.Itoa(releasedMaxChanges), nil) })

	var removals [][2]any
	for i := range releasedMaxChanges + 1 {
		removals = append(removals, [2]any{strconv.Itoa(i), nil})
	}
	meta, err := cbor.Marshal(map[int]any{1: 1, 2: removals})
	if err != nil {
		t.Fatal(err)
	}
	if err := j.Append(log.Entry{Kind: log.KindRows, Meta: meta}).Applied(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := all(t, s, ""); len(left) > 0 {
		t.Errorf("rows are left: %v", left)
	}
}

func TestKeyThatIsNotUTF8IsRefused(t *testing.T) {
	s := open(t, journaltest.NewDisk(t))
	err := s.Update(t.Context(), "a", func(tx *rows.Tx) error {
		tx.Put("caf\xe9", nil)
		return nil
	})
	_, entryErr := rows.PutEntry("caf\xe9", []byte("a"))
	if err == nil || entryErr == nil {
		t.Errorf("Update: %v; PutEntry: %v", err, entryErr)
	}
	update(t, s, func(tx *rows.Tx) { tx.Put("the store still works", nil) })
}

func TestFailedTransactionOfAReleaseIsSkipped(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	s := rows.New(j, time.Now)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}

	meta, err := cbor.Marshal(map[int]any{1: 1, 2: [][2]any{{"a", []byte("a")}, {"caf\xe9", []byte("b")}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := j.Append(log.Entry{Kind: log.KindRows, Meta: meta}).Applied(t.Context()); err != nil {
		t.Fatal(err)
	}
	if stored := all(t, s, ""); len(stored) > 0 {
		t.Errorf("a part of the transaction was applied: %v", stored)
	}
}
