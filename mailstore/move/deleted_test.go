package move

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mesh"
)

func ignoreProgress(int, int64, int64) {}

// copyRound performs one round and returns the number of bytes of mail that it sent.
func copyRound(t *testing.T, from, to Deps, m mesh.MailboxID, last bool) (sent int64) {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	received := make(chan error, 1)
	go func() {
		defer b.Close()
		_, err := Receive(t.Context(), to, NewConn(b), m, nil, func() error { return nil })
		received <- err
	}()
	err := Send(t.Context(), from, NewConn(a), m, last, func(_ int, bytes, _ int64) { sent = bytes })
	if receiveErr := <-received; err != nil || receiveErr != nil {
		t.Fatalf("Send: %v; Receive: %v", err, receiveErr)
	}
	return sent
}

func removeMessages(t *testing.T, mb *mailstore.Mailbox, folder string, uids ...mailstore.UID) *mailstore.Folder {
	t.Helper()
	f, err := mb.Folder(folder)
	if err == nil {
		_, err = f.Remove(t.Context(), uids)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func listDeleted(t *testing.T, mb *mailstore.Mailbox) (deleted []mailstore.DeletedMessage, lines []string) {
	t.Helper()
	deleted, err := mb.Deleted()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range deleted {
		m, err := d.Message()
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprint(m.Structure.Envelope.Subject, d.Folder, d.Day, d.Info, d.SystemFlags()))
	}
	return deleted, lines
}

func TestDeletedMailMovesWithItsMailbox(t *testing.T) {
	from, to, m := open(t), open(t), mesh.MailboxID{1}
	source := from.mailbox(t, m)
	from.put(t, source, "INBOX", "restored between rounds")
	from.put(t, source, "INBOX", "deleted between rounds", mailstore.Seen)
	from.put(t, source, "Projects", "deleted before", mailstore.Flagged)
	inbox := removeMessages(t, source, "INBOX", 1)
	first, _ := listDeleted(t, source)
	removeMessages(t, source, "Projects", 1)
	copyRound(t, from, to, m, false)

	if _, err := inbox.Restore(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	removeMessages(t, source, "INBOX", 2)
	copyRound(t, from, to, m, false)
	if sent := copyRound(t, from, to, m, true); sent != 0 {
		t.Errorf("a round without changes sent %d bytes", sent)
	}

	target := to.mailbox(t, m)
	wantDeleted, want := listDeleted(t, source)
	gotDeleted, got := listDeleted(t, target)
	if diff := cmp.Diff(want, got); diff != "" || len(got) != 2 {
		t.Fatalf("%d deleted messages (-source +copy):\n%s", len(got), diff)
	}
	for mb, deleted := range map[*mailstore.Mailbox][]mailstore.DeletedMessage{source: wantDeleted, target: gotDeleted} {
		f, err := mb.EnsureFolder(t.Context(), "Restored", "")
		if err != nil {
			t.Fatal(err)
		}
		if n, err := f.Restore(t.Context(), deleted); n != 2 || err != nil {
			t.Fatalf("restored %d messages, %v", n, err)
		}
	}
	if diff := cmp.Diff(list(t, source), list(t, target)); diff != "" {
		t.Errorf("after restoring (-source +copy):\n%s", diff)
	}
	if err := to.Store.Check(); err != nil {
		t.Error(err)
	}
}

// writeRecorder stores each write before it passes it on.
type writeRecorder struct {
	io.ReadWriter
	writes [][]byte
}

func (w *writeRecorder) Write(b []byte) (int, error) {
	w.writes = append(w.writes, bytes.Clone(b))
	return w.ReadWriter.Write(b)
}

func TestEachMessageIsWrittenAloneAndWhole(t *testing.T) {
	from, to, m := open(t), open(t), mesh.MailboxID{1}
	source := from.mailbox(t, m)
	for i := range 3 {
		from.put(t, source, "INBOX", fmt.Sprint("secret ", i))
	}
	removeMessages(t, source, "INBOX", 1)
	a, b := net.Pipe()
	defer a.Close()
	go Receive(t.Context(), to, NewConn(b), m, nil, nil)
	line := &writeRecorder{ReadWriter: a}
	if err := Send(t.Context(), from, NewConn(line), m, false, ignoreProgress); err != nil {
		t.Fatal(err)
	}
	var messages []int
	for _, w := range line.writes {
		messages = append(messages, bytes.Count(w, []byte("Subject: secret")))
	}
	if diff := cmp.Diff([]int{0, 1, 1, 1, 0}, messages); diff != "" { // between the plan and the end of the round
		t.Errorf("messages in each write (-want +got):\n%s", diff)
	}
}
