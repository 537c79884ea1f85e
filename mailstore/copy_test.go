package mailstore_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/transport"
)

// copyTo does one round of a copy.
func (w *world) copyTo(to *world, n byte, whole bool) {
	w.t.Helper()
	ctx := w.t.Context()
	st, err := w.box(n).State()
	if err != nil {
		w.t.Fatal(err)
	}
	in, err := to.s.Receive(ctx, boxID(n), st, 0)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, f := range st.Folders {
		uids, err := in.Missing(f.ID)
		if err != nil {
			w.t.Fatal(err)
		}
		from, err := w.box(n).Numbered(f.ID)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, u := range uids {
			m, err := from.Message(u)
			if err != nil {
				w.t.Fatal(err)
			}
			c := mailstore.Copied{Folder: f.ID, UID: u, Received: m.Info.Received, Draft: to.draft(read(w.t, m.Body)), Structure: m.Structure}
			if err := in.Add(ctx, []mailstore.Copied{c}); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	if err := in.Finish(ctx, whole); err != nil {
		w.t.Fatal(err)
	}
}

// now describes a mailbox like picture, but omits the expunge history, which a copy lacks.
func (w *world) now(n byte) string {
	lines := slices.DeleteFunc(strings.SplitAfter(w.picture(n), "\n"), func(l string) bool { return strings.HasPrefix(l, "  since ") })
	return strings.Join(lines, "")
}

func TestCopyMatchesTheSourceMailbox(t *testing.T) {
	clock := func() time.Time { return time.Date(2026, 12, 1, 2, 3, 4, 0, time.UTC) }
	a, b := newWorld(t, mailstore.Options{Now: clock}), newWorld(t, mailstore.Options{Now: clock})
	ctx := t.Context()
	if err := errors.Join(a.s.Renew(ctx), b.s.Renew(ctx), b.s.Renew(ctx), b.s.Renew(ctx)); err != nil {
		t.Fatal(err)
	}
	mb := a.create(1)
	for _, s := range []string{"one", "two", "three", "four", "five", "six"} {
		a.deliver(s, 1)
	}
	in := a.folder(1, "INBOX")
	do := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	flag := func(uid mailstore.UID, op mailstore.FlagOp, flags ...mailstore.Flag) {
		t.Helper()
		_, _, err := in.SetFlags(ctx, []mailstore.UID{uid}, op, flags, 0)
		do(err)
	}
	flag(2, mailstore.FlagsAdd, mailstore.Seen, "$Label1")
	flag(3, mailstore.FlagsAdd, "Later")
	_, err := in.Copy(ctx, []mailstore.UID{2, 3}, "Archive")
	do(err, mb.CreateFolder(ctx, "Old", ""), mb.CreateFolder(ctx, "Gone", ""), mb.Subscribe(ctx, "Nowhere", true))
	_, err = in.Copy(ctx, []mailstore.UID{1}, "Gone")
	do(err)
	a.copyTo(b, 1, false)
	if diff := cmp.Diff(a.now(1), b.now(1)); diff != "" {
		t.Fatal("first round:", diff)
	}

	// The user keeps working meanwhile.
	flag(3, mailstore.FlagsAdd, mailstore.Flagged, "New")
	flag(4, mailstore.FlagsAdd, mailstore.Flagged)
	flag(4, mailstore.FlagsRemove, mailstore.Flagged) // the same flags as before, with another ModSeq
	flag(1, mailstore.FlagsAdd, mailstore.Deleted)
	_, err = in.Expunge(ctx, nil)
	do(err)
	_, err = in.Move(ctx, []mailstore.UID{5}, "Old")
	do(err, mb.RenameFolder(ctx, "Old", "Older/Old"), mb.CreateFolder(ctx, "Old", ""), mb.DeleteFolder(ctx, "Gone"),
		mb.Subscribe(ctx, "Nowhere", false))
	repeated := a.delivery(transport.MessageID{1: 9}, text("seven"), 1)
	_, err = a.s.Deliver(ctx, repeated)
	do(err)
	synced, err := in.Status()
	do(err)

	do(a.s.Hold(boxID(1)))
	a.copyTo(b, 1, true)
	want := a.now(1)
	if diff := cmp.Diff(want, b.now(1)); diff != "" {
		t.Fatal("last round:", diff)
	}
	b.sameAfterReplay(1)
	if c, err := b.folder(1, "INBOX").ChangesSince(synced.HighestModSeq); err != nil || c.Forgotten || len(c.Changed)+len(c.Expunged) > 0 {
		t.Errorf("a client that is up to date is told %+v %v", c, err)
	}
	if c, err := b.folder(1, "INBOX").ChangesSince(2); err != nil || !c.Forgotten {
		t.Errorf("a client that is not up to date is told %+v %v", c, err)
	}
	repeated.Draft = b.draft(text("seven"))
	if rs, err := b.s.Deliver(ctx, repeated); err != nil || outcomes(rs) != "delivered" || b.now(1) != want {
		t.Error("a message delivered at the source was stored again:", rs, err)
	}
	b.ids = 100 // distinct from the other store's IDs
	b.deliver("eight", 1)
	if _, is, err := b.folder(1, "INBOX").List(); err != nil || is[len(is)-1].UID != 8 {
		t.Error("the next message has UID", is[len(is)-1].UID, err)
	}

	// While the mailbox is held, deliveries are retried and sessions wait.
	if rs := a.deliver("nine", 1); outcomes(rs) != "moved" || a.now(1) != want {
		t.Error("a held mailbox took mail:", rs)
	}
	short, cancel := context.WithCancel(ctx)
	cancel()
	if _, _, err := in.SetFlags(short, []mailstore.UID{3}, mailstore.FlagsSet, nil, 0); !errors.Is(err, context.Canceled) {
		t.Error("a held mailbox was changed:", err)
	}
	a.s.Release(boxID(1))
	if rs := a.deliver("nine", 1); outcomes(rs) != "delivered" {
		t.Error(rs)
	}
}

// UIDVALIDITY changes only if the folder is recreated or UIDs were lost.
func TestUIDValidityIsStable(t *testing.T) {
	a, b := newWorld(t, mailstore.Options{}), newWorld(t, mailstore.Options{})
	ctx := t.Context()
	if err := b.s.Renew(ctx); err != nil { // the offices have different epochs
		t.Fatal(err)
	}
	mb := a.create(1)
	if err := mb.CreateFolder(ctx, "Old", ""); err != nil {
		t.Fatal(err)
	}
	a.deliver("one", 1)
	all := func(w *world) (out []uint32) {
		t.Helper()
		for _, name := range []string{"INBOX", "Old", "Sent"} {
			st, err := w.folder(1, name).Status()
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, st.UIDValidity)
		}
		return out
	}
	want := all(a)
	same := func(what string, w *world) {
		t.Helper()
		if got := all(w); !slices.Equal(got, want) {
			t.Errorf("%s: UIDVALIDITYs are %v, they were %v", what, got, want)
		}
	}
	a.crash(true)
	same("the index was made anew from the log", a)
	a.tidy()
	a.crash(true)
	same("from the tidied log", a)
	if err := a.box(1).RenameFolder(ctx, "Old", "Older"); err != nil {
		t.Fatal(err)
	}
	if err := a.box(1).RenameFolder(ctx, "Older", "Old"); err != nil {
		t.Fatal(err)
	}
	same("renamed", a)
	for _, way := range []struct{ from, to *world }{{a, b}, {b, a}, {a, b}} {
		way.from.copyTo(way.to, 1, true)
		if err := way.from.s.Remove(ctx, boxID(1)); err != nil {
			t.Fatal(err)
		}
		way.to.crash(true)
		same("moved to another office", way.to)
	}
	if err := errors.Join(b.box(1).DeleteFolder(ctx, "Old"), b.box(1).CreateFolder(ctx, "Old", "")); err != nil {
		t.Fatal(err)
	}
	if got := all(b); got[1] == want[1] || got[0] != want[0] {
		t.Errorf("a folder of that name was made again: %v, they were %v", got, want)
	}
}
