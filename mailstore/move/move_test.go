package move

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func open(tb testing.TB) Deps {
	j := journaltest.NewDisk(tb).Open(tb)
	d := Deps{Store: mailstore.New(j, mailstore.Options{KeepDeleted: 14}), Rows: rows.New(j, time.Now), Journal: j,
		RowPrefixes: func(m mesh.MailboxID) []string { return []string{"cal/" + m.String() + "/"} }}
	if err := j.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	return d
}

type stream struct {
	io.Reader
	io.Writer
}

// FuzzReceive feeds arbitrary input from another node to Receive.
func FuzzReceive(f *testing.F) {
	m := mesh.MailboxID{1}
	inbox := mailstore.FolderState{ID: 1, Name: "INBOX", UIDNext: 3, ModSeq: 9, Keywords: []string{"Later"},
		Messages: []byte{1, 5, 1, 32, 1, 6, 0, 1}}
	var b bytes.Buffer
	for _, v := range []any{
		&plan{Last: true, State: mailstore.State{Epoch: 3, Counter: 6, Subscribed: []string{"INBOX"}, Folders: []mailstore.FolderState{inbox},
			Delivered: bytes.Repeat([]byte{7}, 20)}, Bytes: 30,
			Rows: []rows.Name{{Key: "cal/" + m.String() + "/c/x", Sum: rows.Sum([]byte("v"))}}},
		&item{Folder: 1, UID: 1, Received: 1795348800, Size: 13}, "Subject: a\r\n\r\n"[:13], &item{Folder: 1, UID: 2, Size: 0},
		&item{Key: "cal/" + m.String() + "/c/x", Value: []byte("v")}, &item{},
	} {
		if s, ok := v.(string); ok {
			b.WriteString(s)
		} else if err := Write(&b, v); err != nil {
			f.Fatal(err)
		}
	}
	d := open(f)
	drop := func() error { return d.Store.Remove(context.Background(), m) }
	ready := false
	last, err := Receive(f.Context(), d, NewConn(stream{bytes.NewReader(b.Bytes()), io.Discard}), m, drop,
		func() error { ready = true; return nil })
	if !last || !ready || err != nil {
		f.Fatal("a good round is refused:", err)
	}
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, in []byte) {
		whole := false
		last, err := Receive(t.Context(), d, NewConn(stream{bytes.NewReader(in), io.Discard}), m, drop, func() error { whole = true; return nil })
		if last && err == nil && !whole {
			t.Fatal("it ends before the copy is whole")
		}
		if err := d.Store.Check(); err != nil {
			t.Fatal(err)
		}
	})
}
