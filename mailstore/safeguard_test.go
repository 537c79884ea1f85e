package mailstore_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
	"posthouse/transport"
)

const branch mesh.NodeID = 0x1234_5678

// heldReplica is mailbox 1 as a replica of the branch. It starts with one message in INBOX, one in Projects, and a deleted one.
type heldReplica struct {
	*world
	position mailstore.Position
}

func today() uint32 { return uint32(time.Now().Unix() / (24 * 3600)) }

func newHeldReplica(t *testing.T) *heldReplica {
	r := &heldReplica{world: &world{t: t, disk: journaltest.NewDisk(t), opt: mailstore.Options{KeepDeleted: 14}}}
	r.disk.Options.Log.SegmentSize, r.disk.Options.Log.SpoolThreshold = 8<<10, 4<<10
	r.open()

	deleted := deltaMessage(1, 2)
	deleted.DeletedOn = today()
	first := mailstore.Delta{
		Shape:    &mailstore.Shape{Folders: []mailstore.ShapeFolder{{ID: 1, Name: "INBOX"}, {ID: 2, Name: "Projects"}}},
		Messages: []mailstore.DeltaMessage{deltaMessage(1, 1), deltaMessage(2, 1), deleted},
	}
	r.must(r.round(first, "inbox", "project", "deleted"))
	return r
}

// padded returns a message whose size does not depend on its subject.
func padded(subject string) string { return (text(subject) + strings.Repeat("x", 5000))[:5000] }

// deltaMessage returns a message with a fixed date, which is the start of a synctest bubble.
func deltaMessage(folder uint32, uid mailstore.UID) mailstore.DeltaMessage {
	received := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	return mailstore.DeltaMessage{Folder: folder, UID: uid, ModSeq: 2, Created: 2, Size: 5000, Received: received.Unix()}
}

func expunged(folder uint32, first, last mailstore.UID) mailstore.FolderDelta {
	position := mailstore.FolderPosition{ID: folder, UIDNext: last + 1, ModSeq: mailstore.ModSeq(10 + last)}
	return mailstore.FolderDelta{FolderPosition: position, Expunged: [][2]mailstore.UID{{first, last}}}
}

func deletedOn(day uint32, m mailstore.DeltaMessage) mailstore.DeltaMessage {
	m.DeletedOn = day
	return m
}

// round applies a delta from the branch. subjects are those of the missing messages.
func (r *heldReplica) round(d mailstore.Delta, subjects ...string) error {
	ctx := r.t.Context()
	d.Counter = cmp.Or(d.Counter, 2)
	u, err := r.s.BeginUpdate(ctx, boxID(1), &r.position, &d)
	if err != nil {
		return err
	}
	defer u.Close()

	u.Untrusted = branch
	for i, index := range u.Missing {
		body := padded(subjects[i])
		r.must(u.Add(ctx, index, r.draft(body), structure(body), transport.MessageID{}))
	}
	r.position = r.position.After(&d)
	return u.Finish(ctx)
}

// moveEmpty performs a move from the branch, whose mailbox has only an empty INBOX.
func (r *heldReplica) moveEmpty(deleted ...mailstore.CopiedDeleted) {
	ctx := r.t.Context()
	state := &mailstore.State{Counter: 2, Folders: []mailstore.FolderState{{ID: 1, Name: "INBOX", UIDNext: 9, ModSeq: 99}}}
	in, err := r.s.Receive(ctx, boxID(1), state, branch)
	r.must(err)
	_, err = in.SyncDeleted(ctx, nil)
	r.must(err)
	if len(deleted) > 0 {
		r.must(in.AddDeleted(ctx, deleted))
	}
	r.must(in.Finish(ctx, true))
}

func (r *heldReplica) safeguarded() []mailstore.DeletedMessage {
	all, err := r.s.Safeguarded(func(d *mailstore.DeletedMessage) bool { return d.WasRemovedBy(branch) && !d.IsExpired() })
	r.must(err)
	return all[boxID(1)]
}

// subjects reads the messages, and returns their distinct subjects in order.
func (r *heldReplica) subjects(messages []mailstore.DeletedMessage) (subjects []string) {
	for i := range messages {
		m, err := messages[i].Message()
		r.must(err)
		read(r.t, m.Body)
		subjects = append(subjects, m.Structure.Envelope.Subject)
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

func (r *heldReplica) recoverable() []mailstore.DeletedMessage {
	deleted, err := r.box(1).Deleted()
	r.must(err)
	return deleted
}

func TestDishonestHomeCannotDestroyMail(t *testing.T) {
	expungeAll := mailstore.Delta{Folders: []mailstore.FolderDelta{expunged(1, 1, 9), expunged(2, 1, 9)}}
	deleteAllOn := func(day uint32) mailstore.Delta {
		return mailstore.Delta{Messages: []mailstore.DeltaMessage{deletedOn(day, deltaMessage(1, 1)), deletedOn(day, deltaMessage(2, 1))}}
	}
	for name, attack := range map[string]func(r *heldReplica){
		"expunge":              func(r *heldReplica) { r.must(r.round(expungeAll)) },
		"deletion long ago":    func(r *heldReplica) { r.must(r.round(deleteAllOn(1))) },
		"move of an empty one": func(r *heldReplica) { r.moveEmpty() },
		"empty listing and deleted folder": func(r *heldReplica) {
			listing := mailstore.FolderDelta{FolderPosition: expunged(1, 1, 9).FolderPosition, ListsAll: true}
			shape := &mailstore.Shape{Folders: []mailstore.ShapeFolder{{ID: 1, Name: "INBOX"}}}
			r.must(r.round(mailstore.Delta{Shape: shape, Folders: []mailstore.FolderDelta{listing}}))
		},
		"repair with other bodies": func(r *heldReplica) {
			messages := []mailstore.DeltaMessage{deltaMessage(1, 1), deltaMessage(2, 1)}
			messages[0].Sum, messages[1].Sum = []byte("other"), []byte("other")
			r.must(r.round(mailstore.Delta{IsPartial: true, IsCheck: true, Messages: messages}, "junk", "junk"))
		},
		"same UID removed twice": func(r *heldReplica) {
			r.must(r.round(deleteAllOn(today())))
			r.must(r.round(mailstore.Delta{Messages: []mailstore.DeltaMessage{deltaMessage(1, 1), deltaMessage(2, 1)}}, "junk", "junk"))
			r.must(r.round(deleteAllOn(today())))
		},
		"deletions in the future": func(r *heldReplica) {
			r.must(r.round(expungeAll))
			for i := range uint32(20) {
				m := deltaMessage(1, mailstore.UID(10+i))
				r.must(r.round(mailstore.Delta{Messages: []mailstore.DeltaMessage{m}}, "junk"))
				r.must(r.round(mailstore.Delta{Messages: []mailstore.DeltaMessage{deletedOn(today()+100+i, m)}}))
			}
		},
		"flagged as drafts": func(r *heldReplica) {
			const draftFlag = 16
			messages := []mailstore.DeltaMessage{deltaMessage(1, 1), deltaMessage(2, 1)}
			for i := range messages {
				messages[i].System, messages[i].ModSeq = draftFlag, 3
			}
			r.must(r.round(mailstore.Delta{Messages: messages}))
			r.must(r.round(expungeAll))
		},
		"deleted messages under the safeguarded keys": func(r *heldReplica) {
			r.must(r.round(expungeAll))
			var forged []mailstore.CopiedDeleted
			for _, d := range r.safeguarded() {
				forged = append(forged, mailstore.CopiedDeleted{Key: []byte(d.Key), Draft: r.draft(text("junk")), Structure: structure(text("junk"))})
			}
			r.moveEmpty(forged...)
		},
		"full disk": func(r *heldReplica) {
			r.must(r.round(deleteAllOn(today())))
			r.tidy()
			r.must(r.s.GiveUpOldest(r.t.Context(), 1, 1<<30, func(mailstore.Recoverable) error { return nil }))
		},
		"replica superseded": func(r *heldReplica) {
			r.must(r.s.SafeguardAll(r.t.Context(), boxID(1), branch))
			r.must(r.s.Remove(r.t.Context(), boxID(1)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHeldReplica(t)
				attack(r)
				time.Sleep(14 * day)
				r.tidy()
				r.crash(true)
				got := slices.DeleteFunc(r.subjects(r.safeguarded()), func(s string) bool { return s == "junk" })
				if want := []string{"deleted", "inbox", "project"}; !slices.Equal(got, want) {
					t.Errorf("after 14 days, %q are safeguarded, want %q", got, want)
				}

				time.Sleep(2 * day)
				r.tidy()
				if r.holds("Hello project") {
					t.Error("the log still has a message after 16 days")
				}
			})
		})
	}
}

func TestDishonestHomeCannotRestartAReplicaOrNameSafeguardedRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHeldReplica(t)
		inbox := mailstore.ShapeFolder{ID: 1, Name: "INBOX"}
		for name, d := range map[string]mailstore.Delta{
			"new epoch":     {Epoch: 7, Shape: &mailstore.Shape{Folders: []mailstore.ShapeFolder{inbox}}},
			"no INBOX":      {Shape: &mailstore.Shape{}},
			"marked folder": {Counter: 0x40567800, Shape: &mailstore.Shape{Folders: []mailstore.ShapeFolder{inbox, {ID: 0x40567800, Name: "A"}}}},
		} {
			err := r.round(d)
			if messages, _ := r.box(1).Usage(); err == nil || messages != 2 {
				t.Errorf("%s: %d messages are left, error %v", name, messages, err)
			}
		}
	})
}

func TestSafeguardedMailIsHiddenUntilItIsOffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ctx := newHeldReplica(t), t.Context()
		r.must(r.round(mailstore.Delta{
			Folders:  []mailstore.FolderDelta{expunged(1, 1, 1)},
			Messages: []mailstore.DeltaMessage{deletedOn(today()+99, deltaMessage(2, 1))},
		}))
		if got := r.subjects(r.recoverable()); !slices.Equal(got, []string{"deleted", "project"}) {
			t.Errorf("before the offer, %q are recoverable", got)
		}

		time.Sleep(10 * day)
		r.must(r.box(1).Offer(ctx, branch, r.safeguarded()))
		r.must(r.s.Forget(ctx, boxID(1), r.safeguarded()))
		time.Sleep(10 * day)
		r.tidy()
		r.must(r.s.GiveUpOldest(ctx, 1, 1<<30, func(mailstore.Recoverable) error { return nil }))
		r.crash(true)

		offered := r.recoverable()
		if slices.ContainsFunc(offered, func(d mailstore.DeletedMessage) bool { return d.Folder != "" }) {
			t.Error("a message is listed in a folder that the home has chosen")
		}
		if n, err := r.folder(1, "INBOX").Restore(ctx, offered); n != 3 || err != nil || len(r.safeguarded()) > 0 {
			t.Errorf("restored %d messages, want 3: %v", n, err)
		}
	})
}

func TestAdministratorErasesSafeguardedMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, ctx := newHeldReplica(t), t.Context()
		r.must(r.s.SafeguardAll(ctx, boxID(1), branch))
		r.must(r.s.Remove(ctx, boxID(1)))
		_, err := r.s.GiveUp(ctx, func(m mesh.MailboxID) bool { return m == boxID(1) })
		r.must(err)
		r.tidy()
		if len(r.safeguarded()) > 0 || r.holds("Hello") {
			t.Error("the store still has safeguarded mail")
		}
	})
}

func TestOnlyDraftsThatHaveRestedAreSafeguarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const draftFlag = 16
		r := newHeldReplica(t)
		for uid := mailstore.UID(10); uid < 60; uid++ {
			draft := deltaMessage(1, uid)
			draft.System, draft.Received = draftFlag, time.Now().Unix()
			save := mailstore.Delta{Folders: []mailstore.FolderDelta{expunged(1, uid-1, uid-1)}, Messages: []mailstore.DeltaMessage{draft}}
			r.must(r.round(save, fmt.Sprint("draft ", uid)))
			time.Sleep(30 * time.Second)
		}
		time.Sleep(10 * time.Minute)
		r.must(r.round(mailstore.Delta{Folders: []mailstore.FolderDelta{expunged(1, 59, 59)}}))
		if got := r.subjects(r.safeguarded()); !slices.Equal(got, []string{"deleted", "draft 59"}) {
			t.Errorf("%q are safeguarded", got)
		}
	})
}
