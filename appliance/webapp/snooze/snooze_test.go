package snooze

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

func TestMessagesReturnOnTime(t *testing.T) {
	inOffice(t, func(o *office) {
		o.snooze(time.Hour, o.put(inbox, "a"), o.put("Projects", "b"))
		o.restart()
		o.wait(time.Hour - time.Second)
		o.want("Snoozed/a", "Snoozed/b")
		o.wait(time.Second)
		o.want("INBOX/a unread returned", "Projects/b unread returned")
		o.must(o.mail.SetFlags(o.t.Context(), []access.ID{o.find("a").ID}, mailstore.FlagsAdd, mailstore.Seen))
		o.wait(returnedPeriod - time.Minute)
		o.want("INBOX/a returned", "Projects/b unread returned")
		o.wait(time.Minute)
		o.want("INBOX/a", "Projects/b unread returned")
	})
}

func TestChangeCancelAndUndo(t *testing.T) {
	inOffice(t, func(o *office) {
		o.must(o.service.Undo(o.t.Context(), o.snooze(time.Minute, o.put("Projects", "a"))))
		o.wait(time.Minute)
		o.want("Projects/a")

		o.snooze(time.Minute, o.find("a"))
		o.snooze(time.Hour, o.find("a"))
		o.must(o.service.Undo(o.t.Context(), o.snooze(2*time.Minute, o.find("a"))))
		c, err := o.service.Unsnooze(o.t.Context(), anna, []access.Ref{o.find("a")})
		o.must(err)
		o.want("Projects/a")
		o.must(o.service.Undo(o.t.Context(), c))
		o.wait(59 * time.Minute)
		o.want("Snoozed/a")
		o.wait(time.Minute)
		o.want("Projects/a unread returned")

		o.must(o.service.Undo(o.t.Context(), o.snooze(time.Hour, o.find("a"))))
		o.want("Projects/a unread returned")
	})
}

func TestChangesWhileSnoozed(t *testing.T) {
	rename := func(from, to string) func(*office) {
		return func(o *office) { o.must(o.mail.RenameFolder(o.t.Context(), from, to)) }
	}
	remove := func(name string) func(*office) {
		return func(o *office) { o.must(o.mail.DeleteFolder(o.t.Context(), name)) }
	}
	for _, tc := range []struct {
		name   string
		change func(*office)
		want   []string
	}{
		{"origin renamed", rename("Projects", "Work"), []string{"Work/a unread returned"}},
		{"origin in Trash", rename("Projects", "Trash/Projects"), []string{"INBOX/a unread returned"}},
		{"origin deleted", remove("Projects"), []string{"INBOX/a unread returned"}},
		{"Snoozed renamed", rename(Folder, "Later"), []string{"Projects/a unread returned"}},
		{"Snoozed in Trash", rename(Folder, "Trash/Snoozed"), []string{"Trash/Snoozed/a"}},
		{"Snoozed deleted", remove(Folder), nil},
		{"moved out", func(o *office) { o.move("a", inbox) }, []string{"INBOX/a"}},
		{"moved out and in", func(o *office) { o.move("a", inbox); o.wait(time.Minute); o.move("a", Folder) },
			[]string{"Projects/a unread returned"}},
		{"flagged as deleted", func(o *office) {
			o.must(o.mail.SetFlags(o.t.Context(), []access.ID{o.find("a").ID}, mailstore.FlagsAdd, mailstore.Deleted))
		}, []string{"Snoozed/a"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.snooze(5*time.Minute, o.put("Projects", "a"))
				tc.change(o)
				o.wait(5 * time.Minute)
				o.want(tc.want...)
			})
		})
	}
}

func TestMessageWithoutATimeReturnsNextMorning(t *testing.T) {
	inOffice(t, func(o *office) {
		o.put(Folder, "old")
		o.wait(48 * time.Hour)
		o.want("Snoozed/old") // the user has never snoozed anything
		o.snooze(time.Minute, o.put(inbox, "a"))
		o.wait(time.Minute)
		o.move("a", Folder)
		o.wait((24+defaultHour)*time.Hour - 2*time.Minute)
		o.want("Snoozed/old", "Snoozed/a unread")
		o.wait(time.Minute)
		o.want("INBOX/old unread returned", "INBOX/a unread returned")
	})
}

func TestNothingReturnsWhileUserIsDisabled(t *testing.T) {
	inOffice(t, func(o *office) {
		o.snooze(time.Minute, o.put(inbox, "a"))
		o.setDisabled(true)
		o.wait(time.Hour)
		o.want("Snoozed/a")
		o.setDisabled(false)
		o.wait(time.Minute)
		o.want("INBOX/a unread returned")
	})
}

func TestSkippedMessagesAndLimit(t *testing.T) {
	inOffice(t, func(o *office) {
		shared, a := o.put(inbox, "shared"), o.put(inbox, "a")
		shared.ID.SharedNumber = 1
		copies, err := o.mail.Copy(o.t.Context(), []access.ID{a.ID}, "Archive")
		o.must(err)
		if c := o.snooze(time.Hour, shared, o.put("Sent", "sent"), o.put("Trash", "deleted"), access.Ref{ID: copies[0]}, a); c.Count != 1 {
			t.Errorf("%d messages were snoozed", c.Count)
		}
		o.want("INBOX/shared", "Sent/sent", "Trash/deleted", "Archive/a", "Snoozed/a")

		for ids := []access.ID{o.put(Folder, "filler").ID}; len(ids) < MaxMessages; {
			more, err := o.mail.Copy(o.t.Context(), ids, Folder)
			o.must(err)
			ids = append(ids, more...)
		}
		if _, err := o.service.Snooze(o.t.Context(), anna, []access.Ref{o.find("shared")}, time.Now()); !errors.Is(err, ErrTooMany) {
			t.Errorf("snoozing into a full folder: %v", err)
		}
	})
}

// Each run crashes one point later, until snoozing and returning get through without a crash.
func TestCrashAtEveryStep(t *testing.T) {
	for point, hasCrashed := int32(1), true; hasCrashed; point++ {
		hasCrashed = false
		t.Run(fmt.Sprint("point=", point), func(t *testing.T) {
			inOffice(t, func(o *office) {
				refs := []access.Ref{o.put(inbox, "a"), o.put("Projects", "b")}
				o.failAt.Store(point)
				if _, err := o.service.Snooze(o.t.Context(), anna, refs, time.Now().Add(time.Minute)); err == nil {
					o.wait(time.Minute)
				}
				wasMoved := o.find("a") != refs[0]
				hasCrashed = o.hasFailed()
				o.restart()
				if o.wait(time.Minute); wasMoved {
					o.want("INBOX/a unread returned", "Projects/b unread returned")
					return
				}
				o.want("INBOX/a", "Projects/b")
				if statuses, err := o.service.Statuses(anna); err != nil || len(statuses) > 0 {
					t.Errorf("rows are left: %v, %v", statuses, err)
				}
			})
		})
	}
}
