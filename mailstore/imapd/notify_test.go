package imapd

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
)

// The requests of real clients.
const (
	evolutionNotify = "NOTIFY SET (selected (MessageNew (UID RFC822.SIZE RFC822.HEADER FLAGS) MessageExpunge FlagChange)) " +
		"(personal (MessageNew MessageExpunge MailboxName SubscriptionChange))"
	fairEmailNotify = "NOTIFY SET STATUS (selected (MessageNew (uid) MessageExpunge FlagChange)) " +
		"(subscribed (MessageNew MessageExpunge FlagChange))"
)

const notifyMessage = "Subject: new\r\n\r\nHello.\r\n"

// notifyTest is a client of ada that uses NOTIFY, in virtual time.
type notifyTest struct {
	*world
	*client
	t     *testing.T
	other *client // a second session of ada
}

func runNotifyTest(t *testing.T, test func(n *notifyTest)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		test(&notifyTest{world: w, client: w.login("ada"), t: t, other: w.login("ada")})
	})
}

var uidValidity = regexp.MustCompile(` UIDVALIDITY \d+`)

func (n *notifyTest) compare(got, want []string) {
	n.t.Helper()
	for i := range got {
		got[i] = uidValidity.ReplaceAllString(got[i], "")
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("got  %q\nwant %q", got, want)
	}
}

// command checks the untagged responses to a command.
func (n *notifyTest) command(command string, want ...string) {
	n.t.Helper()
	n.compare(n.ok(command), want)
}

// pushed checks everything that the server sends within a second.
func (n *notifyTest) pushed(want ...string) {
	n.t.Helper()
	n.SetReadDeadline(time.Now().Add(time.Second))
	defer n.SetReadDeadline(time.Time{})
	var got []string
	for line := n.line(); line != ""; line = n.line() {
		got = append(got, line)
	}
	n.compare(got, want)
}

func (n *notifyTest) add(user, folder string) { n.put(n.folder(user, folder), notifyMessage) }

func (n *notifyTest) flag(user, folder string, uid mailstore.UID, flag mailstore.Flag) {
	_, _, err := n.folder(user, folder).SetFlags(n.t.Context(), []mailstore.UID{uid}, mailstore.FlagsAdd, []mailstore.Flag{flag}, 0)
	n.check(err)
}

func (n *notifyTest) remove(user, folder string, uid mailstore.UID) {
	_, err := n.folder(user, folder).Remove(n.t.Context(), []mailstore.UID{uid})
	n.check(err)
}

func TestNotifyRejectsInvalidRequests(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.has("CAPABILITY", " NOTIFY")
		n.command("NOTIFY SET (mailboxes Sent (MessageNew MessageExpunge))")
		for _, args := range []string{"", " ALL", " NONE x", " SET", " SET STATUS", " SET ()", " SET (personal)", " SET (personal ())",
			" SET (everything NONE)", " SET (personal (MessageNew))", " SET (personal (MessageExpunge))", " SET (personal (FlagChange))",
			" SET (selected (MailboxName))", " SET (selected NONE) (selected-delayed NONE)", " SET (subtree (MailboxName))",
			" SET (mailboxes () NONE)", " SET (personal (MessageNew (UID) MessageExpunge))", " SET (personal NONE",
			" SET (selected (MessageNew (COLOR) MessageExpunge))", " SET (selected (MessageNew () MessageExpunge))",
		} {
			n.no("NOTIFY"+args, "BAD")
		}
		for _, event := range []string{"MessageNew MessageExpunge AnnotationChange", "MailboxMetadataChange", "Future"} {
			n.no("NOTIFY SET (personal ("+event+"))", "NO [BADEVENT (MessageNew MessageExpunge FlagChange MailboxName SubscriptionChange)]")
		}
		n.add("ada", "Sent")
		n.pushed(`* STATUS "Sent" (MESSAGES 1 UIDNEXT 2 UNSEEN 1)`)
	})
}

func TestNotifyFilters(t *testing.T) {
	all := "INBOX Junk a a/b ab"
	for filter, want := range map[string]string{
		"personal": all, "inboxes": all, "subscribed": "INBOX Junk", "subtree a": "a a/b", `subtree ("a/b" inbox)`: "INBOX a/b",
		"mailboxes (a {4+}\r\nJunk missing)": "Junk a", `mailboxes "*"`: "", "mailboxes a NONE) (mailboxes a": "a",
	} {
		runNotifyTest(t, func(n *notifyTest) {
			for _, command := range []string{"CREATE a/b", "CREATE ab", "DELETE Drafts", "DELETE Sent", "DELETE Trash", "DELETE Archive"} {
				n.other.ok(command)
			}
			status := func(messages int) (lines []string) {
				for name := range strings.FieldsSeq(want) {
					lines = append(lines, fmt.Sprintf(`* STATUS %s (MESSAGES %d UIDNEXT %d UNSEEN %[2]d)`,
						appendFolder(nil, name, false), messages, messages+1))
				}
				return lines
			}
			n.command("NOTIFY SET STATUS ("+filter+" (MessageNew MessageExpunge))", status(0)...)
			for name := range strings.FieldsSeq(all) {
				n.add("ada", name)
			}
			n.add("bob", "INBOX")
			n.pushed(status(1)...)
		})
	}
}

func TestNotifyEvolution(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.ok("ENABLE CONDSTORE QRESYNC")
		n.command(evolutionNotify)
		n.ok("SELECT INBOX")
		n.add("ada", "INBOX")
		n.pushed("* 1 EXISTS", "* 1 FETCH (UID 1 FLAGS () MODSEQ (2) RFC822.SIZE 24 RFC822.HEADER {16}\r\nSubject: new\r\n\r\n)")
		n.say("i IDLE\r\n")
		n.pushed("+ idling", "* 1 EXISTS")
		n.flag("ada", "INBOX", 1, mailstore.Seen)
		n.pushed(`* 1 FETCH (UID 1 FLAGS (\Seen) MODSEQ (3))`)
		n.add("ada", "Junk")
		n.pushed(`* STATUS "Junk" (MESSAGES 1 UIDNEXT 2 UNSEEN 1 HIGHESTMODSEQ 2)`)
		n.flag("ada", "Junk", 1, mailstore.Seen)
		n.say("DONE\r\n")
		n.pushed("i OK IDLE completed")
		n.remove("ada", "INBOX", 1)
		n.pushed("* VANISHED 1")
		n.command("UNSELECT")
		n.pushed("* STATUS INBOX (MESSAGES 0 UIDNEXT 2 UNSEEN 0 HIGHESTMODSEQ 4)")
		n.command("NOTIFY NONE")
		n.add("ada", "Junk")
		n.pushed()
	})
}

func TestNotifyFairEmail(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.ok("SELECT INBOX")
		n.add("ada", "INBOX")
		if got := n.ok(fairEmailNotify); len(got) != 7 || !slices.Equal(got[5:], []string{"* 1 EXISTS", "* 1 FETCH (UID 1)"}) {
			n.t.Errorf("want five other folders and the accumulated changes, got %q", got)
		}
		n.add("ada", "Sent")
		n.pushed(`* STATUS "Sent" (MESSAGES 1 UIDNEXT 2 UNSEEN 1)`)
		n.flag("ada", "Sent", 1, mailstore.Seen)
		n.pushed(`* STATUS "Sent" (MESSAGES 1 UIDNEXT 2 UNSEEN 0)`)
		n.flag("ada", "Sent", 1, mailstore.Flagged) // STATUS cannot show this without CONDSTORE
		n.pushed()
		n.ok("ENABLE CONDSTORE")
		n.flag("ada", "Sent", 1, mailstore.Answered)
		n.pushed(`* STATUS "Sent" (MESSAGES 1 UIDNEXT 2 UNSEEN 0 HIGHESTMODSEQ 5)`)
		n.other.ok("UNSUBSCRIBE Sent")
		n.remove("ada", "Sent", 1)
		n.pushed()
	})
}

func TestNotifyFolderNames(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.command("NOTIFY SET (personal (MailboxName)) (subscribed (SubscriptionChange))")
		for _, step := range [][]string{
			{"CREATE a/b", `(\HasChildren) "/" "a"`, `(\HasNoChildren) "/" "a/b"`},
			{"RENAME a B&APw-ro", `(\HasChildren) "/" "B&APw-ro" ("OLDNAME" ("a"))`},
			{"RENAME B&APw-ro/b c", `(\HasNoChildren) "/" "c" ("OLDNAME" ("B&APw-ro/b"))`, `(\HasNoChildren) "/" "B&APw-ro"`},
			{"SUBSCRIBE c", `(\HasNoChildren \Subscribed) "/" "c"`},
			{"CREATE c/d", `(\HasChildren \Subscribed) "/" "c"`, `(\HasNoChildren) "/" "c/d"`},
			{"DELETE c", `(\HasChildren \NonExistent \Subscribed) "/" "c"`},
			{"DELETE c/d", `(\HasNoChildren \NonExistent) "/" "c/d"`, `(\HasNoChildren \NonExistent \Subscribed) "/" "c"`},
			{"UNSUBSCRIBE Junk", `(\HasNoChildren \Junk) "/" "Junk"`},
			{"RENAME INBOX old", `(\HasNoChildren) "/" "old"`},
		} {
			n.other.ok(step[0])
			for i := range step {
				step[i] = "* LIST " + step[i]
			}
			n.pushed(step[1:]...)
		}
		n.command("CREATE own")
		n.pushed(`* LIST (\HasNoChildren) "/" "own"`)

		// Two folders swap names while the session is busy.
		n.say("x NOOP")
		synctest.Wait()
		for _, command := range []string{"RENAME own x", "RENAME old own", "RENAME x old"} {
			n.other.ok(command)
		}
		n.say("\r\n")
		n.pushed(`* LIST (\HasNoChildren \NonExistent) "/" "old"`, `* LIST (\HasNoChildren \NonExistent) "/" "own"`,
			`* LIST (\HasNoChildren) "/" "old"`, `* LIST (\HasNoChildren) "/" "own"`, "x OK NOOP completed")

		n.command("NOTIFY SET (mailboxes new/Junk (MailboxName MessageNew MessageExpunge))")
		n.other.ok("RENAME Junk new/Junk")
		n.pushed(`* LIST (\HasNoChildren \Junk) "/" "new/Junk" ("OLDNAME" ("Junk"))`, `* STATUS "new/Junk" (MESSAGES 0 UIDNEXT 1 UNSEEN 0)`)
	})
}

func TestNotifyDoesNotReportAMovedMailboxAsDeletedFolders(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.command(evolutionNotify)
		n.check(n.store.Remove(n.t.Context(), boxID("ada")))
		n.pushed("* BYE " + mailboxMoved)
	})
}

// inOwnAndSharedFolder runs a test with a selected folder of two messages, which is owner's INBOX.
func inOwnAndSharedFolder(t *testing.T, test func(n *notifyTest, owner, name string)) {
	for owner, name := range map[string]string{"ada": "INBOX", "bob": "Shared/info"} {
		t.Run(name, func(t *testing.T) {
			runNotifyTest(t, func(n *notifyTest) {
				n.share(false)
				n.add(owner, "INBOX")
				n.add(owner, "INBOX")
				n.ok("SELECT " + name)
				test(n, owner, name)
			})
		})
	}
}

func TestNotifySelected(t *testing.T) {
	inOwnAndSharedFolder(t, func(n *notifyTest, owner, name string) {
		n.command("NOTIFY SET (selected (MessageNew (BODY[HEADER.FIELDS ({7+}\r\nSubject)]<0.12>) MessageExpunge FlagChange)) " +
			"(mailboxes Sent (MessageNew MessageExpunge))")
		n.ok("SELECT " + name) // the request outlasts the selection
		n.add(owner, "INBOX")
		n.pushed("* 3 EXISTS", "* 3 FETCH (UID 3 BODY[HEADER.FIELDS (Subject)]<0> {12}\r\nSubject: new)")
		n.command("UID FETCH 3 FLAGS", "* 3 FETCH (UID 3 FLAGS ())")
		n.add("ada", "Sent")
		n.pushed(`* STATUS "Sent" (MESSAGES 1 UIDNEXT 2 UNSEEN 1)`)
		n.flag(owner, "INBOX", 1, mailstore.Seen)
		n.pushed(`* 1 FETCH (UID 1 FLAGS (\Seen))`)
		n.say("i IDLE\r\n")
		if line := n.line(); line != "+ idling" || n.line() != "* 3 EXISTS" {
			n.t.Errorf("IDLE: %q", line)
		}
		n.remove("ada", "Sent", 1)
		n.pushed(`* STATUS "Sent" (MESSAGES 0 UIDNEXT 2 UNSEEN 0)`)
		n.say("DONE\r\n")
		n.pushed("i OK IDLE completed")
		n.remove(owner, "INBOX", 1)
		n.pushed("* 1 EXPUNGE")
	})
}

func TestNotifySelectedDelayed(t *testing.T) {
	inOwnAndSharedFolder(t, func(n *notifyTest, owner, _ string) {
		n.ok("ENABLE QRESYNC")
		n.command("NOTIFY SET (selected-delayed (MessageNew MessageExpunge))")
		n.remove(owner, "INBOX", 1)
		n.pushed("* OK [HIGHESTMODSEQ 3] Highest mod-sequence")
		n.add(owner, "INBOX")
		n.pushed("* 3 EXISTS", "* OK [HIGHESTMODSEQ 3] Highest mod-sequence")
		n.command("FETCH 3 UID", "* 3 FETCH (UID 3)", "* OK [HIGHESTMODSEQ 3] Highest mod-sequence")
		n.pushed()
		n.command("NOOP", "* VANISHED 1")
		n.flag(owner, "INBOX", 2, mailstore.Seen) // not requested
		n.command("NOOP")
		n.say("i IDLE\r\n")
		n.pushed("+ idling", "* 2 EXISTS")
		n.remove(owner, "INBOX", 3)
		n.pushed("* VANISHED 3")
	})
}

func TestNotifyWithoutSelectedEventsKeepsASnapshot(t *testing.T) {
	inOwnAndSharedFolder(t, func(n *notifyTest, owner, _ string) {
		n.command("NOTIFY NONE")
		n.add(owner, "INBOX")
		n.flag(owner, "INBOX", 2, mailstore.Seen)
		n.pushed()
		n.command("NOOP")
		n.command("NOTIFY SET (selected NONE)", "* 3 EXISTS", `* 2 FETCH (UID 2 FLAGS (\Seen))`)
		n.has("MOVE 1 Sent", "* 1 EXPUNGE")
		n.ok(`STORE 1 +FLAGS (\Deleted)`)
		n.command("EXPUNGE", "* 1 EXPUNGE")
	})
}

func TestNotifyRefusesSequenceNumbersThatCrossedAnExpunge(t *testing.T) {
	for _, command := range []string{`STORE 1 +FLAGS (\Deleted)`, "MOVE 1 Sent"} {
		inOwnAndSharedFolder(t, func(n *notifyTest, owner, _ string) {
			n.command("NOTIFY SET (selected (MessageNew MessageExpunge))")
			n.remove(owner, "INBOX", 1)
			time.Sleep(time.Second) // the EXPUNGE is sent, but not read
			n.no(command, "NO [EXPUNGEISSUED]")
			if st, err := n.folder(owner, "INBOX").Status(); err != nil || st.Messages != 1 || st.Deleted != 0 {
				n.t.Errorf("%s changed the wrong message: %+v, %v", command, st, err)
			}
			n.ok(command)
		})
	}
}

func TestNotificationThatCrossesACommandForASharedFolder(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.share(false)
		n.add("bob", "INBOX")
		n.ok("SELECT Shared/info")
		cross := func(start, end string) {
			n.say(start)
			synctest.Wait()
			for range 3 {
				n.put(n.folder("bob", "INBOX"), "Subject: x\r\n\r\n+ not a continuation\r\n")
				time.Sleep(time.Second)
			}
			n.say(end)
		}
		n.command("NOTIFY SET (selected (MessageNew (UID) MessageExpunge))")
		cross("x UID COPY 1 Sent", "\r\n")
		var got string
		for !strings.Contains(got, "\nx ") {
			got += "\n" + n.line()
		}
		if !strings.Contains(got, " 1 1] ") || strings.Count(got, " FETCH (UID ") != 3 {
			n.t.Errorf("want one copy and three new messages: %s", got)
		}
		n.command("NOTIFY SET (selected (MessageNew (BODY.PEEK[TEXT]) MessageExpunge))")
		cross("i IDLE", "\r\nDONE\r\n")
		for got = ""; !strings.Contains(got, "\ni OK"); {
			got += "\n" + n.line()
		}
		if strings.Count(got, "{22}\r\n+ not a continuation\r\n)") != 3 || strings.Count(got, "+ idling") != 1 {
			n.t.Errorf("want three whole bodies: %s", got)
		}
	})
}

func TestNotifyNamesSharedFoldersThatItCannotWatch(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.share(false)
		n.command("NOTIFY SET (personal (MessageNew MessageExpunge))")
		n.command("NOTIFY SET STATUS (mailboxes Shared/info (MessageNew MessageExpunge))", `* LIST (\NoAccess) "/" "Shared/info"`)
		n.has("NOTIFY SET (subtree Shared (MailboxName))", `* LIST (\NoAccess) "/" "Shared/info/Sent"`)
	})
}

func TestNotifyInAGrantedFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newGranting(t)
		w.grant("Projects", false)
		n := &notifyTest{world: w.world, client: w.login("ada"), t: t}
		n.command("NOTIFY SET (selected (MessageNew MessageExpunge))")
		n.ok("SELECT Shared/bob/Projects")
		n.add("bob", "Projects")
		n.pushed("* 2 EXISTS")

		office := w.client(w.open())
		office.line()
		office.no("NOTIFY SET STATUS (personal (MessageNew MessageExpunge))", "NO [NOPERM]")
	})
}

func TestNotifyEndsTheSessionWhenTheSharedFolderIsLost(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		still := n.share(false)
		n.command(evolutionNotify)
		n.ok("SELECT Shared/info")
		still.Store(false)
		n.srv.Recheck("No longer a member")
		if line := n.line(); !strings.HasPrefix(line, "* BYE") {
			n.t.Errorf("got %q", line)
		}
	})
}

func TestNotifyWithAClientThatDoesNotRead(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		here, there := net.Pipe() // it has no buffer
		n.plain.conns <- there
		n.client = n.world.client(here)
		n.line()
		n.ok(`LOGIN ada "pw of ada"`)
		n.ok("SELECT INBOX")
		n.command("NOTIFY SET (selected (MessageNew (BODY.PEEK[]) MessageExpunge)) (personal (MessageNew MessageExpunge))")
		stall := func() {
			n.put(n.folder("ada", "INBOX"), notifyMessage+strings.Repeat("0123456789abcd\r\n", 1<<13))
			time.Sleep(time.Second)
		}
		stall()
		start := time.Now()
		for range 50 {
			n.add("ada", "Sent")
		}
		if waited := time.Since(start); waited >= writeStall {
			n.t.Errorf("changes waited %v for the client", waited)
		}
		n.line()
		n.line()
		n.pushed(`* STATUS "Sent" (MESSAGES 50 UIDNEXT 51 UNSEEN 50)`)

		stall()
		time.Sleep(writeStall + time.Second)
		if _, err := io.Copy(io.Discard, n.r); err != nil || time.Since(start) > 2*writeStall {
			n.t.Errorf("the connection was not closed: %v", err)
		}
	})
}

func TestInitialStatusHasHighestModSeqIfFlagChangesAreRequested(t *testing.T) {
	runNotifyTest(t, func(n *notifyTest) {
		n.command("NOTIFY SET STATUS (mailboxes Sent (MessageNew MessageExpunge FlagChange))",
			`* STATUS "Sent" (MESSAGES 0 UIDNEXT 1 UNSEEN 0 HIGHESTMODSEQ 1)`)
	})
}
