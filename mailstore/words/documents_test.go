package words

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"posthouse/mailstore/kv"
	"posthouse/mesh"
)

func TestDocumentsLeaveNothingBehind(t *testing.T) {
	ctx, box := t.Context(), mesh.MailboxID{1}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	x, err := Open(ctx, kv.Options{Memory: true})
	check(err)
	defer x.Close()

	// The index of release 1.4 is adopted, and marked so that a rollback empties it.
	var released kv.Batch
	released.Put([]byte("a"), []byte("\x03\x00\x00\x00\x00\x00\x00\x00\x07"))
	check(x.apply(ctx, &released))
	check(x.begin(ctx))

	d, text := x.Documents(), make([]byte, 2*kv.MaxValue)
	rand.NewChaCha8([32]byte{}).Read(text)
	check(d.PutText(ctx, Digest{1}, text))
	check(d.PutList(ctx, box, 5, []Document{{"a.pdf", Digest{1}}}))
	b := d.NewBatch()
	m := b.AddMessage(box, 5)
	m.Begin(KindBody)
	m.Write([]byte("oak"))
	m.End()
	check(d.Add(ctx, b, 5))
	if got, _, err := d.Text(Digest{1}); !bytes.Equal(got, text) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(text), err)
	}

	check(d.Clean(ctx, func(mesh.MailboxID) ([]uint64, error) { return nil, nil }))
	rows := ""
	check(x.scan(nil, func(key, row []byte) bool {
		rows += string(key) + string(row)
		return true
	}))
	if want := "A\x04\x00\x00\x00\x00\x00\x00\x00\x05a\x04\x00\x00\x00\x00\x00\x00\x00\x07"; rows != want {
		t.Errorf("the rows are %.200q, want only the positions %q", rows, want)
	}
}
