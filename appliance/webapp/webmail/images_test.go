package webmail

import (
	"log/slog"
	"testing"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func TestImageRowsOfReleasedVersionsAreMigrated(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	store := rows.New(j, time.Now)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	m := mesh.MailboxID{0: 1}
	released := "webmail/pictures/" + m.String() + "/news@shop.example"
	if err := store.Update(t.Context(), "", func(tx *rows.Tx) error { tx.Put(released, []byte("1")); return nil }); err != nil {
		t.Fatal(err)
	}
	s := fakes{Rows: func() *rows.Store { return store }, Log: slog.New(slog.DiscardHandler)}.withoutPages()
	s.migrateImageRows(t.Context())
	before, _ := store.Get(released)
	if now, err := store.Get("rules/" + m.String() + "/webmail/images/news@shop.example"); err != nil || string(now) != "1" || before != nil {
		t.Errorf("new row %q, old row %q, %v", now, before, err)
	}
}
