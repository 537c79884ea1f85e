package access

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

var errPowerCut = errors.New("connection lost")

// failingMail simulates a power cut during a write: the write takes effect, but its response and all
// later writes are lost.
type failingMail struct {
	Mail
	writesLeft *int
}

func (m failingMail) write(do func() error) error {
	if *m.writesLeft <= 0 {
		return errPowerCut
	}
	err := do()
	if *m.writesLeft--; *m.writesLeft == 0 {
		return errPowerCut
	}
	return err
}

func (m failingMail) Add(ctx context.Context, folder string, n NewMessage) (id ID, err error) {
	err = m.write(func() error { id, err = m.Mail.Add(ctx, folder, n); return err })
	return id, err
}

func (m failingMail) Delete(ctx context.Context, ids []ID) error {
	return m.write(func() error { return m.Mail.Delete(ctx, ids) })
}

func subjectsIn(t *testing.T, mail Mail, folder string) (subjects []string) {
	t.Helper()
	page, err := mail.Search(t.Context(), folder, Query{}, 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range page.Messages {
		subjects = append(subjects, m.Envelope.Subject)
	}
	slices.Sort(subjects)
	return subjects
}

func TestAnInterruptedMoveLeavesNoDuplicates(t *testing.T) {
	const count = batchSize + 3
	ctx, user, ownID, sharedID := t.Context(), mesh.ID{1}, mesh.MailboxID{1}, mesh.MailboxID{2}
	own, shared, _ := newJoined(t, true)
	j := journaltest.NewDisk(t).Open(t)
	records := rows.New(j, time.Now)
	if err := j.Start(ctx); err != nil {
		t.Fatal(err)
	}
	mailboxes := map[mesh.MailboxID]Mail{sharedID: shared}
	restart := func() *Transfers {
		return NewTransfers(TransferDeps{Rows: func() *rows.Store { return records }, Now: time.Now, Log: slog.New(slog.DiscardHandler),
			Open: func(_ context.Context, _ mesh.ID, id mesh.MailboxID) (Mail, error) { return mailboxes[id], nil }})
	}
	for i, test := range []struct {
		name                 string
		writes               int
		repeats, losesAccess bool
		hasTwin              bool // the tenth and the last message are identical to the first
		retryWrites          int  // after which a retry is interrupted too
	}{
		{name: "while copying", writes: 3},
		{name: "before deleting", writes: batchSize},
		{name: "while deleting", writes: batchSize + 1},
		{name: "in the second batch", writes: batchSize + 3},
		{name: "repeated", writes: 3, repeats: true},
		{name: "repeated in the second batch", writes: batchSize + 3, repeats: true},
		{name: "undone", writes: 3, losesAccess: true},
		{name: "twin in the second batch", writes: batchSize + 1, hasTwin: true},
		{name: "twin, repeated", writes: batchSize + 1, hasTwin: true, repeats: true},
		{name: "twin, interrupted twice", writes: 3, hasTwin: true, retryWrites: 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			folder := fmt.Sprint("Folder", i)
			if err := errors.Join(own.CreateFolder(ctx, folder), shared.CreateFolder(ctx, folder)); err != nil {
				t.Fatal(err)
			}
			add := func(mail Mail, n int) ID { // all messages have the same size and date
				id, err := mail.Add(ctx, folder, NewMessage{Content: strings.NewReader(simple(fmt.Sprintf("%02d", n))), Received: time.Unix(1e9, 0)})
				if err != nil {
					t.Fatal(err)
				}
				return id
			}
			add(shared, 0) // an identical message that is not a copy
			var ids []ID
			for n := range count {
				if test.hasTwin && (n == 9 || n == count-1) {
					n = 0
				}
				ids = append(ids, add(own, n))
			}
			wantOwn, wantShared := []string(nil), append([]string{"00"}, subjectsIn(t, own, folder)...)
			if mailboxes[ownID] = own; test.losesAccess {
				mailboxes[ownID], wantOwn, wantShared = ReadOnly(own), wantShared[1:], wantShared[:1]
			}

			left := test.writes
			from, to := Endpoint{Mail: failingMail{own, &left}}, Endpoint{failingMail{shared, &left}, sharedID}
			if _, err := restart().Mover(user, ownID).Move(ctx, from, to, ids, folder); !errors.Is(err, errPowerCut) {
				t.Fatalf("Move: %v", err)
			}
			if left = test.retryWrites; left > 0 {
				mailboxes[ownID] = from.Mail
				if err := restart().finishAll(ctx); !errors.Is(err, errPowerCut) {
					t.Fatalf("finishAll: %v", err)
				}
				mailboxes[ownID] = own
			}
			transfers := restart()
			if test.repeats {
				if _, err := transfers.Mover(user, ownID).Move(ctx, Endpoint{Mail: own}, Endpoint{shared, sharedID}, ids, folder); err != nil {
					t.Fatal(err)
				}
			}
			if err := transfers.finishAll(ctx); err != nil {
				t.Fatal(err)
			}
			if got := subjectsIn(t, own, folder); !slices.Equal(got, wantOwn) {
				t.Errorf("the source has %q, want %q", got, wantOwn)
			}
			if got := subjectsIn(t, shared, folder); !slices.Equal(got, wantShared) {
				t.Errorf("the destination has %q, want %q", got, wantShared)
			}
			if pending, err := transfers.load(transferRows); len(pending) != 0 || err != nil {
				t.Errorf("%d records remain, %v", len(pending), err)
			}
		})
	}
}

func TestReadOnlyMailAllowsReadingOnly(t *testing.T) {
	own, _, _ := newJoined(t, true)
	id, err := own.Add(t.Context(), inbox, NewMessage{Content: strings.NewReader(simple("x"))})
	if err != nil {
		t.Fatal(err)
	}
	mail := ReadOnly(own)
	if got := subjectsIn(t, mail, inbox); len(got) != 1 {
		t.Errorf("found %q", got)
	}
	if err := mail.SetFlags(t.Context(), []ID{id}, mailstore.FlagsAdd, mailstore.Seen); !errors.Is(err, ErrForbidden) {
		t.Errorf("SetFlags: %v", err)
	}
}
