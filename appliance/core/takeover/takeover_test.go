package takeover

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func TestRecordsKeepTheirFormatAndOrder(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	store, m := rows.New(j, time.Now), mesh.MailboxID{1}
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	position := mailstore.Position{Epoch: 1, Counter: 6, Folders: []mailstore.FolderPosition{{ID: 1, UIDNext: 2, ModSeq: 3}}}
	want := []Record{{From: 7, Version: 2, At: 9, AsOf: 5, Position: position}, {From: 8, Version: 16, Position: position}}
	for _, i := range []int{1, 0} {
		if err := store.Update(t.Context(), "test", func(tx *rows.Tx) error { return Put(tx, m, &want[i]) }); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Update(t.Context(), "test", func(tx *rows.Tx) error { tx.Put(RowPrefix(m)+"1", []byte{0xff}); return nil }); err != nil {
		t.Fatal(err)
	}
	if got, err := List(store, m); err != nil || !reflect.DeepEqual(got, want) || got[0].Gap() != 4*time.Second {
		t.Errorf("List returns %+v, %v", got, err)
	}
	stored, err := store.Get("rules/" + m.String() + "/takeover/0000000000000002")
	if got := hex.EncodeToString(stored); err != nil || got != "a5010702020309040505a3010102060381a3010102020303" {
		t.Errorf("the record is stored as %s (%v)", got, err)
	}
}
