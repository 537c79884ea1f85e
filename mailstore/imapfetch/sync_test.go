package imapfetch_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func withMigration(t *testing.T, test func(m *migration, s *fakeSource)) {
	synctest.Test(t, func(t *testing.T) {
		m := newMigration(t)
		test(m, m.source)
	})
}

// expect compares the mailbox with lines such as `INBOX one \Seen`, in any order.
func (m *migration) expect(want ...string) {
	m.t.Helper()
	var got []string
	for _, x := range m.localMessages() {
		got = append(got, strings.TrimSpace(fmt.Sprint(x.folderName, " ", x.subject, " ", strings.Trim(fmt.Sprint(x.Flags), "[]"))))
	}
	slices.Sort(got)
	slices.Sort(want)
	if d := cmp.Diff(want, got); d != "" {
		m.t.Error(d)
	}
}

func (m *migration) count(folder string) int {
	return len(slices.DeleteFunc(m.localMessages(), func(x localMessage) bool { return x.folderName != folder }))
}

func (m *migration) hasFolder(name string) bool {
	return slices.ContainsFunc(m.box.Folders(), func(f mailstore.FolderInfo) bool { return f.Name == name })
}

func (s *fakeSource) fill(folder string, n int) (added []*fakeMessage) {
	for i := range n {
		x := sample(fmt.Sprint(folder, i), 10)
		x.date = x.date.Add(time.Duration(i) * time.Minute)
		added = append(added, s.add(folder, x))
	}
	return added
}

func TestMovesAndRenamesDownloadNoBodies(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		one, two := s.add("INBOX", sample("one", 9000)), s.add("INBOX", sample("two", 9000)) // with the same date and size
		s.add("Old", sample("a", 10))
		s.add("Old/Sub", sample("b", 10))
		m.sync(imapfetch.HoldDeletions)
		before := m.local("a")

		s.setFlags(s.move(one, "Filed"), `\Seen`)
		s.folder("Old").name, s.folder("Old/Sub").name = "New", "New/Sub"
		s.renumber(s.folder("INBOX"))
		r := m.sync(imapfetch.HoldDeletions)
		m.expect(`Filed one \Seen`, "INBOX two", "New a", "New/Sub b")
		if s.bodies != 0 || r.Copied != 0 || r.Moved != 1 || r.Reflagged != 1 || r.Existing != 4 {
			m.t.Errorf("%d bodies, %+v", s.bodies, r)
		}
		if m.hasFolder("Old") || m.local("a").folder != before.folder {
			m.t.Error("the folder was not renamed:", m.box.Folders())
		}

		s.expunge(two) // a different message with the same date and size is not a move
		s.add("Filed", sample("new", 9000))
		m.sync(imapfetch.ApplyDeletions)
		m.expect(`Filed one \Seen`, "Filed new", imapfetch.DeletedFolder+" two", "New a", "New/Sub b")
	})
}

func TestFoldersThatTheUserChangedStaySo(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		x := s.add("INBOX", sample("x", 10))
		s.add("Renamed", sample("a", 10))
		s.add("Deleted", sample("b", 10))
		s.add("Trashed", sample("c", 10))
		m.sync(imapfetch.HoldDeletions)
		m.must(m.box.RenameFolder(m.t.Context(), "Renamed", "Mine"))
		m.must(m.box.DeleteFolder(m.t.Context(), "Deleted"))
		m.must(m.box.RenameFolder(m.t.Context(), "Trashed", "Trash/Trashed"))

		s.move(x, "Deleted")
		s.renumber(s.folder("Deleted"))
		s.add("Renamed/Sub", sample("d", 10))
		m.sync(imapfetch.HoldDeletions)
		m.expect("INBOX x", "Mine a", "Mine/Sub d", "Trash/Trashed c")

		s.add("Trashed", sample("new", 10)) // would be purged from Trash
		m.sync(imapfetch.HoldDeletions)
		m.expect("INBOX x", "Mine a", "Mine/Sub d", "Trash/Trashed c", "Trashed new")
	})
}

func TestIdenticalMessagesStayTwo(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		first, second := s.add("INBOX", sample("same", 10)), s.add("INBOX", sample("same", 10))
		m.sync(imapfetch.HoldDeletions)
		m.userMoves(m.local("same"), "Mine")
		s.setFlags(s.move(second, "Filed"), `\Seen`)
		m.sync(imapfetch.HoldDeletions)
		m.expect("Mine same", `Filed same \Seen`)
		s.expunge(first)
		m.sync(imapfetch.HoldDeletions)
		m.expect("Mine same", `Filed same \Seen`)
	})
}

func TestManyDeletionsNeedConfirmation(t *testing.T) {
	for choice, kept := range map[imapfetch.Deletions]int{imapfetch.ApplyDeletions: 25, imapfetch.KeepDeletions: 28} {
		withMigration(t, func(m *migration, s *fakeSource) {
			s.hasCondstore = true
			all := s.fill("INBOX", 30)
			m.sync(imapfetch.HoldDeletions)
			s.setFlags(all[0], `\Deleted`)
			m.sync(imapfetch.HoldDeletions)
			for _, x := range all[:3] {
				s.expunge(x)
			}
			if r := m.sync(imapfetch.HoldDeletions); r.Deleted != 3 || r.HeldDeletions != 0 || len(m.local("INBOX0").Flags) > 0 {
				m.t.Fatalf("10%% of the mailbox: %+v, flags %v", r, m.local("INBOX0").Flags)
			}
			for _, x := range all[3:6] {
				s.expunge(x)
			}
			s.add("INBOX", sample("new", 10))
			for range 2 {
				if r := m.sync(imapfetch.HoldDeletions); r.Deleted != 0 || r.HeldDeletions != 3 || m.count("INBOX") != 28 {
					m.t.Fatalf("11%% of the mailbox: %+v", r)
				}
			}
			m.sync(choice)
			if r := m.sync(imapfetch.HoldDeletions); r.HeldDeletions != 0 || m.count("INBOX") != kept ||
				m.count(imapfetch.DeletedFolder) != 31-kept {
				m.t.Errorf("after choice %d: %+v", choice, r)
			}
			s.add("Restored", *all[1])
			if r := m.sync(imapfetch.HoldDeletions); r.Copied != 0 || m.local("INBOX1").folderName != "Restored" {
				m.t.Errorf("a message that returns: %+v", r)
			}
		})
	}
}

func TestIncompleteRunDeletesNothing(t *testing.T) {
	for name, c := range map[string]struct{ folder, command, answer string }{
		"a folder cannot be opened":   {"Filed", "EXAMINE", "TAG NO internal error\r\n"},
		"a listing is short":          {"Filed", "UID FETCH", "TAG OK done\r\n"},
		"a listing ends early":        {"Filed", "UID FETCH", "* 1 FETCH (UID"},
		"a message is refused":        {"INBOX", "BODY", "TAG NO internal error\r\n"},
		"a message crashes a session": {"INBOX", "BODY", "* BYE internal error\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			withMigration(t, func(m *migration, s *fakeSource) {
				gone := s.fill("INBOX", 2)[0]
				s.fill("Filed", 2)
				m.sync(imapfetch.HoldDeletions)
				s.expunge(gone)
				s.add("INBOX", sample("new", 10))
				s.intercept = func(folder, command string) (string, bool) {
					return c.answer, folder == c.folder && strings.Contains(command, c.command)
				}
				r, err := m.trySync(imapfetch.ApplyDeletions)
				if !errors.Is(err, imapfetch.ErrIncomplete) || r.Pending != 1 || r.Permanent != 0 || m.hasFolder(imapfetch.DeletedFolder) {
					m.t.Fatalf("%v: %+v", err, r)
				}
				if strings.Contains(c.answer, "internal error") && !strings.Contains(r.LeftOut[0].Reason, "internal error") {
					m.t.Errorf("the server's words are missing: %+v", r.LeftOut)
				}
				s.intercept = nil
				m.sync(imapfetch.ApplyDeletions)
				m.expect(imapfetch.DeletedFolder+" INBOX0", "INBOX INBOX1", "INBOX new", "Filed Filed0", "Filed Filed1")
			})
		})
	}
}

func TestRefusalsForAnUnknownReasonAreWaitedOut(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.fill("INBOX", 100)
		until, refused := time.Now().Add(10*time.Second), 0
		s.intercept = func(_, command string) (string, bool) {
			if !strings.Contains(command, "BODY") || !time.Now().Before(until) {
				return "", false
			}
			refused++
			return "TAG NO not now\r\n", true
		}
		if r := m.sync(imapfetch.HoldDeletions); r.Copied != 100 || refused > 10 {
			m.t.Errorf("%d refusals: %+v", refused, r)
		}
	})
}

func TestLargeFolderIsImportedOverShortConnections(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.fill("INBOX", 900)
		s.cut = func(size int) int { return min(size, 1000) }
		if r := m.sync(imapfetch.HoldDeletions); r.Copied != 900 || m.count("INBOX") != 900 {
			m.t.Errorf("%+v", r)
		}
	})
}

func TestMessageThatMovesDuringTheRunIsFound(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		x := s.add("Later", sample("x", 10))
		s.intercept = func(_, command string) (string, bool) {
			if strings.Contains(command, "BODY") && x != nil {
				s.move(x, "INBOX")
				x = nil
			}
			return "", false
		}
		if r := m.sync(imapfetch.HoldDeletions); len(r.LeftOut) > 0 {
			m.t.Errorf("%+v", r)
		}
		m.expect("INBOX x")
	})
}

func TestResultListsWhatIsLeftOut(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.add("INBOX", sample("small", 10))
		large := sample("large", 2<<20)
		for range imapfetch.MaxLeftOut + 2 {
			s.add("INBOX", large)
		}
		r := m.sync(imapfetch.HoldDeletions)
		want := imapfetch.LeftOut{
			Folder: "INBOX", Date: large.date, Subject: "large", From: "jan@example.org", Size: int64(len(large.text)),
			Reason: "the message exceeds the maximum message size of 1 MB", IsPermanent: true,
		}
		if r.Permanent != imapfetch.MaxLeftOut+2 || r.Omitted != 2 || len(r.LeftOut) != imapfetch.MaxLeftOut || r.LeftOut[0] != want {
			m.t.Error(r.Permanent, r.Omitted, r.LeftOut[0])
		}
		if d := cmp.Diff([]imapfetch.FolderResult{{Source: "INBOX", Name: "INBOX", AtSource: 203, Imported: 1, Local: 1}}, r.Folders); d != "" {
			m.t.Error(d)
		}
	})
}

func TestFullMailboxContinuesOnceThereIsRoom(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.fill("INBOX", 5)
		m.quota = 100
		if _, err := m.trySync(imapfetch.HoldDeletions); !errors.Is(err, imapfetch.ErrFull) {
			m.t.Fatal(err)
		}
		if m.quota = 0; m.sync(imapfetch.HoldDeletions).Copied != 5 {
			m.t.Error(m.localMessages())
		}
	})
}

func TestUnchangedFoldersAreNotListed(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.hasCondstore = true
		s.fill("Filed", 5)
		x := s.add("INBOX", sample("x", 10))
		m.sync(imapfetch.HoldDeletions)
		s.setFlags(x, `\Seen`)
		if r := m.sync(imapfetch.HoldDeletions); s.listings != 1 || r.Existing != 6 || r.Reflagged != 1 {
			m.t.Errorf("%d messages listed: %+v", s.listings, r)
		}
	})
}

func TestMailDeliveredToBothServersIsNotDuplicated(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		const here, there = "Received: by new\r\n", "Received: by old\r\nReceived: by new\r\n"
		text := func(subject, body string) string {
			return fmt.Sprintf("Message-ID: <%s@example.org>\r\nSubject: %[1]s\r\n\r\n%s", subject, body)
		}
		at := time.Now()
		forward := func(folder, subject, body string, flags ...string) {
			s.add(folder, fakeMessage{text: there + text(subject, body), date: at.Add(time.Minute), flags: flags})
		}
		for _, subject := range []string{"read", "filed", "deleted", "twice", "forged"} {
			m.put("INBOX", here+text(subject, "a"), at)
		}
		m.put("Sent", text("self", "a"), at)
		m.userDeletes(m.local("deleted"))
		forward("INBOX", "read", "a", `\Seen`)
		forward("Filed", "filed", "a")
		forward("INBOX", "deleted", "a")
		forward("INBOX", "twice", "a")
		forward("INBOX", "twice", "a")
		forward("INBOX", "forged", "b")
		forward("INBOX", "self", "a")
		for range 2 {
			m.sync(imapfetch.HoldDeletions)
			m.expect(`INBOX read \Seen`, "Filed filed", "INBOX twice", "INBOX twice", "INBOX forged", "INBOX forged", "INBOX self", "Sent self")
		}
	})
}

// memoryKey is the row in which releases record what they have imported of a folder.
func (m *migration) memoryKey(folder string) string {
	sum := sha256.Sum256([]byte("old.company.test\x00petr\x00" + folder))
	return fmt.Sprintf("%s%x", m.space(), sum[:16])
}

// importAsRelease imports a folder as the releases without Sync do.
func (m *migration) importAsRelease(folder string, messages ...*fakeMessage) {
	for _, x := range messages {
		m.put(folder, x.text, x.date)
	}
	f := m.source.folder(folder)
	value, err := cbor.Marshal([]any{1, f.validity, f.uidNext - 1, nil})
	m.must(err)
	m.must(m.r.Update(m.t.Context(), m.space(), func(t *rows.Tx) error { t.Put(m.memoryKey(folder), value); return nil }))
}

func TestImportsOfReleasesAreAdopted(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		inbox := s.fill("INBOX", 4)
		m.importAsRelease("INBOX", inbox...)
		m.importAsRelease("Gone", s.add("Gone", sample("gone", 99)))
		m.userMoves(m.local("INBOX0"), "Mine")
		m.userDeletes(m.local("INBOX1"))
		m.must(m.box.DeleteFolder(m.t.Context(), "Gone"))
		s.setFlags(inbox[2], `\Seen`)

		s.add("INBOX", sample("added", 20))
		f, src := m.fetcher()
		if r, err := f.Add(m.t.Context(), src, m.box, func(imapfetch.Progress) {}); err != nil || r.Copied != 1 ||
			r.Existing != 5 || s.bodies != 1 {
			m.t.Fatal(err, r, s.bodies)
		}
		if r := m.sync(imapfetch.HoldDeletions); r.Copied != 0 || s.bodies != 2 { // those without a local copy
			m.t.Error(r, s.bodies)
		}
		if _, err := m.box.Folder("Gone"); err == nil {
			m.t.Error("a deleted folder is back")
		}
		s.move(inbox[0], "Filed")
		s.move(inbox[1], "Filed")
		s.move(inbox[3], "Filed")
		m.sync(imapfetch.HoldDeletions)
		m.expect("Mine INBOX0", `INBOX INBOX2 \Seen`, "Filed INBOX3", "INBOX added")

		// The data is from an office that was rolled back to such a release, and imported more.
		kept := s.add("Filed", sample("kept", 30))
		m.importAsRelease("Filed", kept, s.add("Filed", sample("dropped", 40)))
		m.userDeletes(m.local("dropped"))
		m.sync(imapfetch.HoldDeletions)
		m.expect("Mine INBOX0", `INBOX INBOX2 \Seen`, "Filed INBOX3", "INBOX added", "Filed kept")
	})
}

// 1.6 continues from the entries. It would take a message without one for deleted by the user if a memory row listed it and
// folderRow.Covered did not.
func TestEntriesReplaceTheMemoryRow(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		m.importAsRelease("INBOX", s.fill("INBOX", 2)...)
		s.add("New", sample("new", 10))
		m.sync(imapfetch.HoldDeletions)
		if row, err := m.r.Get(m.memoryKey("New")); row != nil || err != nil {
			m.t.Errorf("a memory row was written: %q, %v", row, err)
		}

		var covered []uint32
		hasEntries := false
		m.must(m.r.Scan(m.space()+"sync/", func(key string, value []byte) bool {
			var folder struct {
				Covered map[int]uint32 `cbor:"10,keyasint"`
			}
			if strings.Contains(key, "/folder/") {
				m.must(cbor.Unmarshal(value, &folder))
				covered = append(covered, folder.Covered[2])
			}
			hasEntries = hasEntries || strings.Contains(key, "/messages/")
			return true
		}))
		if !hasEntries || !slices.Contains(covered, 2) {
			m.t.Errorf("has entries: %t; the folders are covered up to the UIDs %v", hasEntries, covered)
		}
	})
}

func TestAddChangesNothingAndSyncCatchesUp(t *testing.T) {
	withMigration(t, func(m *migration, s *fakeSource) {
		s.hasCondstore = true
		all := s.fill("INBOX", 3)
		f, src := m.fetcher()
		m.must(f.Mailbox(m.t.Context(), src, m.box, func(imapfetch.Progress) {}))
		s.setFlags(all[0], `\Seen`)
		s.move(all[1], "Filed")
		s.expunge(all[2])
		m.must(f.Mailbox(m.t.Context(), src, m.box, func(imapfetch.Progress) {}))
		m.expect("INBOX INBOX0", "INBOX INBOX1", "INBOX INBOX2", "Filed INBOX1")
		m.sync(imapfetch.ApplyDeletions)
		m.expect(`INBOX INBOX0 \Seen`, "Filed INBOX1", imapfetch.DeletedFolder+" INBOX2")
	})
}

// TestSyncContinuesInARestoredMailbox copies the messages as a restore does, with other folder numbers and UIDs. After a failover
// the rows may be missing.
func TestSyncContinuesInARestoredMailbox(t *testing.T) {
	for _, hasRows := range []bool{true, false} {
		withMigration(t, func(m *migration, s *fakeSource) {
			a, b := s.add("A", sample("a", 10)), s.add("B", sample("b", 10))
			s.add("B", *a)
			m.sync(imapfetch.HoldDeletions)
			from := m.space()
			m.useMailbox(mesh.MailboxID{2})
			m.put("B", b.text, b.date)
			m.put("B", a.text, a.date)
			m.put("Mine", a.text, a.date)
			m.must(m.r.Update(m.t.Context(), m.space(), func(t *rows.Tx) error {
				return t.Scan(from, func(key string, value []byte) bool {
					if hasRows {
						t.Put(m.space()+key[len(from):], value)
					}
					return true
				})
			}))
			m.sync(imapfetch.HoldDeletions)
			s.move(b, "INBOX")
			m.sync(imapfetch.HoldDeletions)
			m.expect("INBOX b", "B a", "Mine a")
		})
	}
}
