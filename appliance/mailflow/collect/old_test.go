package collect

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func (f *fixture) expectOld(subject string, received time.Time, isRead bool) {
	f.t.Helper()
	want := int64(0)
	if !received.IsZero() {
		want = received.Unix()
	}
	env, isAccepted := f.accepted[subject]
	if !isAccepted || env.ReceivedUnix != want || env.IsRead != isRead {
		f.t.Errorf("%s has the envelope %+v, want the time %d and read %v", subject, env, want, isRead)
	}
}

var march = time.Date(1999, 3, 1, 9, 0, 0, 0, time.UTC)

// putOld stores a message that the provider received in March, and that was read there.
func (f *fixture) putOld(uid int, subject string) {
	m := f.Put(uid, subject)
	if strings.HasPrefix(f.account.Server, "pop3") {
		m.Header = "Received: by provider.example; Mon, 1 Mar 1999 09:00:00 +0000\r\nStatus: RO\r\n"
	}
	m.Attributes = `FLAGS (\Seen) INTERNALDATE "01-Mar-1999 09:00:00 +0000" `
}

func TestMailThatWasThereIsOld(t *testing.T) {
	forEachProtocol(t, "", false, func(f *fixture) {
		f.putOld(1, "old")
		f.Put(2, "undated")
		saved, err := f.addAgain(false)
		if err != nil || saved.Waiting == nil || *saved.Waiting != 2 {
			f.t.Fatalf("the test returned %+v, %v", saved, err)
		}

		f.Put(3, "new").Header = "Date: Mon, 1 Mar 1999 09:00:00 +0000\r\n" // before the first run
		f.restartMaster()
		f.run(2)
		f.expectOld("old", march, true)
		f.expectOld("undated", time.Now(), false)
		f.expectOld("new", time.Time{}, false)

		f.restartMaster()
		f.Put(2, "reused ID")
		f.putOld(4, "hidden")
		f.run(1)
		f.expectOld("reused ID", time.Time{}, false)
		f.expectOld("hidden", march, true)
	})

	forEachProtocol(t, "for another recipient", false, func(f *fixture) {
		f.Put(1, "a")
		f.run(2)
		f.expectOld("a", time.Time{}, false)

		f.user = f.home.AddUser("jan")
		f.must(f.home.Mail.Create(f.t.Context(), f.user.Mailbox, 0))
		_, err := f.save(apitypes.CollectedMailboxChange{To: &f.user.Address})
		f.must(err)
		f.run(1)
		f.expectOld("a", time.Now(), false)
	})
}

func TestOnlyNewMailCanBeCollected(t *testing.T) {
	for _, isDeleting := range []bool{false, true} {
		forEachProtocol(t, "", isDeleting, func(f *fixture) {
			f.putOld(1, "old")
			_, err := f.addAgain(true)
			f.must(err)
			f.restartMaster()
			f.Put(2, "new")
			if last := f.run(3); last.Skipped != 1 || last.Pending != 0 {
				f.t.Errorf("the last run is %+v", last)
			}
			f.expect("new", strings.TrimSpace(f.unlessDeleted("new")+" old"))

			_, err = f.save(apitypes.CollectedMailboxChange{OnlyNew: new(false)})
			f.must(err)
			f.run(2)
			f.expect("new old", f.unlessDeleted("new old"))
			f.expectOld("old", march, true)
		})
	}

	forEachProtocol(t, "not for an unreachable home", false, func(f *fixture) {
		f.home.IsCutOff.Store(true)
		if _, err := f.addAgain(true); err == nil || !strings.Contains(err.Error(), "plzen must be reachable") {
			f.t.Errorf("got %v", err)
		}
	})
}

func TestSkippedMailStaysOldAfterARenumbering(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.Put(1, "old")
		f.Put(2, "older")
		_, err := f.addAgain(true)
		f.must(err)
		f.run(1)

		restored := f.Messages
		f.Messages = nil
		f.run(1)
		f.Messages = restored
		f.Generation++
		f.Put(3, "new") // with the size of an old one
		f.run(3)
		f.expect("new", "old older")

		f.Messages = nil // the owner has deleted them
		f.Put(4, "two")
		f.run(3)
		f.expect("new two", "")
	})
}

func TestNewMailDoesNotInheritTheAgeOfCollectedMail(t *testing.T) {
	forEachProtocol(t, "", true, func(f *fixture) {
		f.Put(1, "old")
		_, err := f.addAgain(false)
		f.must(err)
		f.run(2)
		f.expect("old", "")

		f.Put(2, "new")
		f.run(1)
		f.expectOld("new", time.Time{}, false)
	})
}
