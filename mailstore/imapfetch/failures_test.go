package imapfetch_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/imapfetch"
)

// damage makes the source answer every request for the text of one of the messages, which are in one folder, with a failure.
func (s *fakeSource) damage(answer string, messages ...*fakeMessage) {
	name := s.folderOf(messages[0]).name
	s.intercept = func(folder, command string) (string, bool) {
		return answer, folder == name && strings.Contains(command, "BODY") &&
			slices.ContainsFunc(messages, func(x *fakeMessage) bool { return isInSet(strings.Fields(command)[2], x.uid) })
	}
}

// failForTwoDays expects incomplete runs, several a day.
func (m *migration) failForTwoDays() {
	m.t.Helper()
	for range 2 {
		for range 3 {
			if r, err := m.trySync(imapfetch.ApplyDeletions); !errors.Is(err, imapfetch.ErrIncomplete) || r.Permanent+r.Deleted > 0 {
				m.t.Fatalf("%v: %+v", err, r)
			}
		}
		time.Sleep(24 * time.Hour)
	}
}

func TestDamagedMessageIsLeftOutOnTheThirdDay(t *testing.T) {
	for _, answer := range []string{"TAG NO internal error\r\n", "* BYE internal error\r\n", "TAG OK done\r\n"} {
		withMigration(t, func(m *migration, s *fakeSource) {
			s.hasCondstore = true
			all := s.fill("INBOX", 2)
			m.sync(imapfetch.HoldDeletions)
			s.expunge(all[0])
			s.damage(answer, s.move(all[1], "Filed"), s.add("Filed", sample("damaged", 10)))
			m.failForTwoDays()
			if r := m.sync(imapfetch.ApplyDeletions); r.Permanent != 2 || !strings.Contains(r.LeftOut[0].Reason, "3 days") {
				m.t.Errorf("%+v", r)
			}
			m.expect(imapfetch.DeletedFolder+" INBOX0", "INBOX INBOX1") // the intact copy of a damaged message stays

			s.intercept = nil
			if r := m.sync(imapfetch.ApplyDeletions); len(r.LeftOut) > 0 {
				m.t.Errorf("after the repair: %+v", r)
			}
			m.expect(imapfetch.DeletedFolder+" INBOX0", "Filed INBOX1", "Filed damaged")
		})
	}
}

func TestOnlyAFolderThatNeverOpenedIsLeftOutForGood(t *testing.T) {
	for folder, isLeftOut := range map[string]bool{"sieve": true, "Filed": false, "INBOX": false} {
		withMigration(t, func(m *migration, s *fakeSource) {
			s.fill("Filed", 1)
			gone := s.fill("Other", 1)[0]
			m.sync(imapfetch.HoldDeletions)
			s.expunge(gone)
			s.folder(folder)
			s.intercept = func(name, command string) (string, bool) {
				return "TAG NO not a mailbox\r\n", name == folder && strings.HasPrefix(command, "EXAMINE")
			}
			m.failForTwoDays()
			r, err := m.trySync(imapfetch.ApplyDeletions)
			if (err == nil) != isLeftOut || len(r.LeftOut) != 1 || r.LeftOut[0].IsPermanent != isLeftOut || (r.Deleted == 1) != isLeftOut {
				m.t.Errorf("%s: %v, %+v", folder, err, r)
			}
		})
	}
}

// Dovecot closes the connection at a message that it cannot read.
func TestDamagedMessagesDoNotHoldUpOtherMail(t *testing.T) {
	for _, damaged := range []int{12, 60} {
		withMigration(t, func(m *migration, s *fakeSource) {
			s.damage("* BYE internal error\r\n", s.fill("INBOX", damaged)...)
			s.add("INBOX", sample("intact", 10))
			s.add("Later", sample("later", 10))
			if r, err := m.trySync(imapfetch.HoldDeletions); !errors.Is(err, imapfetch.ErrIncomplete) || r.Pending != damaged {
				m.t.Errorf("%v: %d pending", err, r.Pending)
			}
			m.expect("INBOX intact", "Later later")
		})
	}
}

func TestServerThatReturnsNothingIsNeverComplete(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.damage("TAG OK done\r\n", s.fill("INBOX", 201)...)
		for range 4 {
			if _, err := m.trySync(imapfetch.HoldDeletions); !errors.Is(err, imapfetch.ErrIncomplete) {
				m.t.Fatal(err)
			}
			time.Sleep(24 * time.Hour)
		}
	})
}

func TestFolderListThatLosesInboxIsIncomplete(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.fill("INBOX", 1)
		m.sync(imapfetch.HoldDeletions)
		s.intercept = func(_, command string) (string, bool) { return "TAG OK done\r\n", strings.HasPrefix(command, "LIST") }
		if r, err := m.trySync(imapfetch.ApplyDeletions); !errors.Is(err, imapfetch.ErrIncomplete) {
			m.t.Errorf("%v: %+v", err, r)
		}
		m.expect("INBOX INBOX0")
	})
}

func TestListingsOfAllFoldersAreBounded(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		for i := range 5 {
			s.fill(fmt.Sprint("Large", i), 1)
		}
		s.intercept = func(folder, command string) (string, bool) {
			return "* 1000000 EXISTS\r\n* OK [UIDVALIDITY 1] ok\r\nTAG OK done\r\n", folder != "INBOX" && strings.HasPrefix(command, "EXAMINE")
		}
		if r, _ := m.trySync(imapfetch.HoldDeletions); r.Copied != 4 || r.Permanent != 1 {
			m.t.Errorf("%+v", r)
		}
	})
}
