package mailstore_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mesh"
)

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) appendMessage(folder string, received time.Time, flags ...mailstore.Flag) (mailstore.UID, error) {
	m := mailstore.AppendMessage{Draft: w.draft(text("x")), Structure: structure(text("x")), Flags: flags, Received: received}
	_, uids, err := w.folder(1, folder).Append(w.t.Context(), []mailstore.AppendMessage{m})
	if err != nil {
		return 0, err
	}
	return uids[0], nil
}

func numberedKeywords(n int) (flags []mailstore.Flag) {
	for i := range n {
		flags = append(flags, mailstore.Flag(fmt.Sprint("tag", i)))
	}
	return flags
}

func TestKeywordThatIsNotUTF8IsRefused(t *testing.T) {
	w := newWorld(t, mailstore.Options{})
	w.create(1)
	if _, err := w.appendMessage("INBOX", time.Time{}, "caf\xe9"); err == nil {
		t.Error("the keyword was accepted")
	}

	_, err := w.appendMessage("INBOX", time.Time{}, "café")
	w.check(err)
}

func TestUnusedKeywordsAreReplaced(t *testing.T) {
	want := []mailstore.Flag{"new1", "new2"}
	for name, add := range map[string]func(w *world) error{
		"append": func(w *world) error { _, err := w.appendMessage("INBOX", time.Time{}, want...); return err },
		"store": func(w *world) error {
			uid, err := w.appendMessage("INBOX", time.Time{})
			w.check(err)
			_, _, err = w.folder(1, "INBOX").SetFlags(t.Context(), []mailstore.UID{uid}, mailstore.FlagsAdd, want, 0)
			return err
		},
		"move": func(w *world) error {
			uid, err := w.appendMessage("Sent", time.Time{}, want...)
			w.check(err)
			_, err = w.folder(1, "Sent").Move(t.Context(), []mailstore.UID{uid}, "INBOX")
			return err
		},
	} {
		w := newWorld(t, mailstore.Options{Cached: 1})
		w.create(1)
		used := numberedKeywords(mailstore.MaxKeywords)
		_, err := w.appendMessage("INBOX", time.Time{}, used[2:]...)
		w.check(err)
		uid, err := w.appendMessage("INBOX", time.Time{}, used[:2]...)
		w.check(err)
		if _, err := w.appendMessage("INBOX", time.Time{}, "extra"); !errors.Is(err, mailstore.ErrTooMany) {
			t.Errorf("%s: a keyword beyond the limit: %v", name, err)
		}
		_, err = w.folder(1, "INBOX").Remove(t.Context(), []mailstore.UID{uid})
		w.check(err)
		w.crash(false) // the folder is no longer loaded
		w.check(add(w))
		for _, rebuild := range []bool{false, true} {
			_, infos, err := w.folder(1, "INBOX").List()
			if err != nil || len(infos) != 2 || !slices.Equal(infos[0].Flags, used[2:]) || !slices.Equal(infos[1].Flags, want) {
				t.Errorf("%s: got %v, %v", name, infos, err)
			}
			w.crash(!rebuild)
		}
	}
}

func TestRecoveredMessageHasItsKeywords(t *testing.T) {
	w := newWorld(t, mailstore.Options{KeepDeleted: 2, Now: time.Now})
	w.create(1)
	_, err := w.appendMessage("INBOX", time.Time{}, "other")
	w.check(err)
	uid, err := w.appendMessage("Trash", time.Time{}, "VIP")
	w.check(err)
	_, err = w.folder(1, "Trash").Remove(t.Context(), []mailstore.UID{uid})
	w.check(err)

	deleted, err := w.box(1).Deleted()
	w.check(err)
	_, err = w.folder(1, "INBOX").Restore(t.Context(), deleted)
	w.check(err)
	if _, infos, err := w.folder(1, "INBOX").List(); err != nil || len(infos) != 2 || fmt.Sprint(infos[1].Flags) != "[VIP]" {
		t.Errorf("got %v, %v", infos, err)
	}
}

func TestMessagesKeepTheirKeywordsInAFullFolder(t *testing.T) {
	flags := []mailstore.Flag{"tag1", "new"}
	inSent := func(w *world) []mailstore.UID {
		uid, err := w.appendMessage("Sent", time.Time{}, flags...)
		w.check(err)
		return []mailstore.UID{uid}
	}
	recoverFrom := func(w *world, folder string, uids []mailstore.UID) error {
		_, err := w.folder(1, folder).Remove(t.Context(), uids)
		w.check(err)
		deleted, err := w.box(1).Deleted()
		w.check(err)
		_, err = w.folder(1, "INBOX").Restore(t.Context(), deleted)
		return err
	}
	for name, write := range map[string]func(w *world) error{
		"copy":     func(w *world) error { _, err := w.folder(1, "Sent").Copy(t.Context(), inSent(w), "INBOX"); return err },
		"move":     func(w *world) error { _, err := w.folder(1, "Sent").Move(t.Context(), inSent(w), "INBOX"); return err },
		"recovery": func(w *world) error { return recoverFrom(w, "Sent", inSent(w)) },
		"rule": func(w *world) error {
			d := w.delivery(w.newID(), text("x"), 1)
			d.Places = []mailstore.Place{{Flags: flags}}
			_, err := w.s.Deliver(t.Context(), d)
			return err
		},
		"append": func(w *world) error {
			m := mailstore.AppendMessage{Draft: w.draft(text("x")), Structure: structure(text("x")), Flags: flags, AllowsExcess: true}
			_, _, err := w.folder(1, "INBOX").Append(t.Context(), []mailstore.AppendMessage{m})
			return err
		},
		"adoption": func(w *world) error {
			m := mailstore.AppendMessage{Draft: w.draft(text("x")), Structure: structure(text("x")), Flags: flags}
			folders := []*mailstore.Folder{w.folder(1, "INBOX")}
			return w.box(1).Adopt(t.Context(), []mailstore.Adoption{{AppendMessage: m, ID: w.newID(), Folders: folders}})
		},
	} {
		w := newWorld(t, mailstore.Options{KeepDeleted: 2, Now: time.Now})
		omitted := make(chan string, 10)
		report := func(_ mesh.MailboxID, folder string, _ mailstore.SpecialUse, keyword string) {
			omitted <- folder + ":" + keyword
		}
		w.s.OnOmittedKeyword(report)
		w.create(1)
		_, err := w.appendMessage("INBOX", time.Time{}, numberedKeywords(mailstore.MaxKeywords)...)
		w.check(err)
		w.check(write(w))

		_, infos, err := w.folder(1, "INBOX").List()
		w.check(err)
		if len(infos) != 2 || !slices.Equal(infos[1].Flags, flags) || len(omitted) != 0 {
			t.Fatalf("%s: got %v and %d reports", name, infos[1:], len(omitted))
		}

		w.sameAfterReplay(1)
		w.s.OnOmittedKeyword(report)

		if name == "copy" {
			continue // a message is not recoverable while its original exists
		}
		w.check(recoverFrom(w, "INBOX", []mailstore.UID{infos[1].UID}))
		if len(omitted) != 1 || <-omitted != "INBOX:" {
			t.Errorf("%s: a recovery from a full folder reports no unknown keyword", name)
		}
	}
}

func TestKeywordBeyondTheFolderLimitIsAnOrdinaryOne(t *testing.T) {
	w, other := newWorld(t, mailstore.Options{}), newWorld(t, mailstore.Options{})
	w.create(1)
	full, err := w.appendMessage("Trash", time.Time{}, numberedKeywords(mailstore.MaxKeywords)...)
	w.check(err)
	uid, err := w.appendMessage("INBOX", time.Time{}, "VIP", "Work")
	w.check(err)
	moved, err := w.folder(1, "INBOX").Move(t.Context(), []mailstore.UID{uid}, "Trash")
	w.check(err)

	for _, step := range []struct {
		op    mailstore.FlagOp
		flags []mailstore.Flag
		want  string
	}{
		{mailstore.FlagsAdd, []mailstore.Flag{mailstore.Seen, "vip"}, `[\Seen VIP Work]`},
		{mailstore.FlagsRemove, []mailstore.Flag{"vip"}, `[\Seen Work]`},
		{mailstore.FlagsSet, []mailstore.Flag{"tag1", "VIP"}, "[tag1 VIP]"},
	} {
		_, _, err := w.folder(1, "Trash").SetFlags(t.Context(), moved.Dest, step.op, step.flags, 0)
		w.check(err)
		w.crash(false)
		w.copyTo(other, 1, true)

		for _, x := range []*world{w, other} {
			infos, err := x.folder(1, "Trash").Infos(moved.Dest)
			if err != nil || fmt.Sprint(infos[0].Flags) != step.want || !slices.Contains(x.folder(1, "Trash").Keywords(), "Work") {
				t.Fatalf("after %v: got %v, %v", step, infos, err)
			}
		}
	}

	_, _, err = w.folder(1, "Trash").SetFlags(t.Context(), []mailstore.UID{full}, mailstore.FlagsAdd, []mailstore.Flag{"VIP"}, 0)
	if !errors.Is(err, mailstore.ErrTooMany) {
		t.Errorf("a keyword beyond the limit of a message: %v", err)
	}

	back, err := w.folder(1, "Trash").Move(t.Context(), moved.Dest, "INBOX")
	w.check(err)
	infos, err := w.folder(1, "INBOX").Infos(back.Dest)
	if err != nil || fmt.Sprint(infos[0].Flags) != "[VIP tag1]" {
		t.Errorf("back in the inbox: got %v, %v", infos, err)
	}
}

func TestSameKeywordsBeyondTheFolderLimitKeepTheModSeq(t *testing.T) {
	w := newWorld(t, mailstore.Options{})
	w.create(1)
	full, err := w.appendMessage("Trash", time.Time{}, numberedKeywords(mailstore.MaxKeywords)...)
	w.check(err)
	uid, err := w.appendMessage("INBOX", time.Time{}, "VIP", "Work")
	w.check(err)
	moved, err := w.folder(1, "INBOX").Move(t.Context(), []mailstore.UID{uid}, "Trash")
	w.check(err)
	trash := w.folder(1, "Trash")
	before, err := trash.Infos(moved.Dest)
	w.check(err)

	setAgain := func(when string) {
		after, _, err := trash.SetFlags(t.Context(), moved.Dest, mailstore.FlagsSet, []mailstore.Flag{"work", "VIP"}, 0)
		w.check(err)
		if after[0].ModSeq != before[0].ModSeq || !slices.Equal(after[0].Flags, before[0].Flags) {
			t.Errorf("%s: got %v, want %v", when, after, before)
		}
	}
	setAgain("in the full folder")

	_, err = trash.Remove(t.Context(), []mailstore.UID{full})
	w.check(err)
	setAgain("once the folder has room")
	w.sameAfterReplay(1)
}
