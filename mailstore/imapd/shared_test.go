package imapd

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/mailstore/access"
)

// share gives ada access to bob's mailbox as "info". Clearing still revokes it.
func (w *world) share(readOnly bool) (still *atomic.Bool) {
	still = new(atomic.Bool)
	still.Store(true)
	box, err := w.mail.Mailbox(boxID("bob"))
	if err != nil {
		w.t.Fatal(err)
	}
	w.shared = []Shared{{Name: "info",
		Folders: func(ctx context.Context) []access.Folder {
			all, err := box.Folders(ctx)
			w.check(err)
			return all
		},
		Mail: func(context.Context) (access.Mail, error) { return box, nil },
		Dial: func(context.Context) (io.ReadWriteCloser, error) {
			here, there := net.Pipe()
			go w.srv.Resume(Client{Conn: there, Tag: SharedTag, From: netip.MustParseAddr("198.51.100.7")},
				Account{User: "ada in info", Mailbox: boxID("bob"), Still: still.Load, ReadOnly: readOnly})
			return here, nil
		},
	}}
	return still
}

func (c *client) has(cmd string, want ...string) {
	c.t.Helper()
	got := strings.Join(c.ok(cmd), "\n")
	for _, x := range want {
		if !strings.Contains(got, x) {
			c.t.Errorf("%.60s: %q has no %q", cmd, got, x)
		}
	}
}

func TestASharedMailboxIsAFolder(t *testing.T) {
	w := newWorld(t, Config{})
	w.share(false)
	info := w.folder("bob", "INBOX")
	w.put(info, "Subject: Offer\r\n\r\nfirst\r\n", "Subject: Büro\r\n\r\n"+strings.Repeat("long ", 30_000)+"\r\n")
	ada, bob := w.login("ada"), w.login("bob")
	ada.ok(`CREATE "Shared/info/R&-D B&APw-ro"`)
	ada.has("NAMESPACE", `(("Shared/" "/"))`)
	ada.has(`LIST "" "*"`, `"Shared"`, `"Shared/info"`, `"Shared/info/R&-D B&APw-ro"`)
	ada.has(`LIST "" "Shared/%" RETURN (STATUS (MESSAGES UNSEEN UIDNEXT))`, "MESSAGES 2", "UNSEEN 2", "UIDNEXT 3")
	ada.has(`STATUS "Shared/info" (MESSAGES)`, "MESSAGES 2")
	if got := strings.Join(bob.ok(`LIST "" "*"`), "\n"); strings.Contains(got, "Shared") {
		t.Errorf("bob shares nothing: %s", got)
	}

	ada.has(`SELECT "Shared/info"`, "* 2 EXISTS", "UIDNEXT 3", "PERMANENTFLAGS")
	bob.ok("SELECT INBOX")
	ada.has("FETCH 1:2 (FLAGS BODY[TEXT])", "first", strings.Repeat("long ", 30_000))
	bob.has("NOOP", `FETCH (UID 1 FLAGS (\Seen))`)
	ada.has("UID SEARCH SUBJECT {5+}\r\nOffer 1", "* SEARCH 1")
	ada.ok(`STORE 1 +FLAGS (\Answered)`)
	bob.has("NOOP", `\Answered`)

	// To a sibling folder, to her own inbox, and back.
	ada.has(`COPY 1 "Shared/info/R&-D B&APw-ro"`)
	if _, a := ada.do(`UID COPY 1:* INBOX`); !strings.Contains(a, "COPYUID") || !strings.Contains(a, " 1:2 1:2]") {
		t.Errorf("copy to the inbox: %s", a)
	}
}

func TestMessagesMoveBetweenOwnAndSharedMailboxes(t *testing.T) {
	w := newWorld(t, Config{})
	w.share(false)
	w.put(w.folder("bob", "INBOX"), "Subject: a\r\n\r\na\r\n", "Subject: b\r\n\r\nb\r\n")
	ada := w.login("ada")
	ada.ok(`SELECT "Shared/info"`)
	ada.has("MOVE 1 INBOX", "COPYUID", "* 1 EXPUNGE")
	ada.has("FETCH 1 (UID)", "UID 2")
	ada.no("COPY 1 Nowhere", "NO [TRYCREATE]")
	ada.ok("CLOSE")
	ada.no("FETCH 1 (UID)", "BAD")
	ada.has("SELECT INBOX", "* 1 EXISTS")
	ada.has(`UID MOVE 1 "Shared/info"`, "COPYUID", "* 1 EXPUNGE")
	ada.has(`STATUS "Shared/info" (MESSAGES)`, "MESSAGES 2")
	ada.say("x APPEND \"Shared/info\" (\\Seen) {12+}\r\nSubject: c\r\n\r\n")
	if l := ada.line(); !strings.HasPrefix(l, "x OK [APPENDUID") {
		t.Errorf("append: %s", l)
	}
}

func TestChangesInASharedMailboxAreReported(t *testing.T) {
	w := newWorld(t, Config{})
	still := w.share(false)
	ada := w.login("ada")
	ada.ok(`SELECT "Shared/info"`)
	ada.say("i IDLE\r\n")
	if l := ada.line(); !strings.HasPrefix(l, "+ ") {
		t.Fatalf("idle: %q", l)
	}
	w.put(w.folder("bob", "INBOX"), "Subject: new\r\n\r\n\r\n")
	if l := ada.line(); l != "* 1 EXISTS" {
		t.Errorf("a new message: %q", l)
	}
	ada.say("done\r\n")
	if l := ada.line(); !strings.HasPrefix(l, "i OK") {
		t.Errorf("after idle: %q", l)
	}
	ada.ok("NOOP")

	// She leaves the group and loses access immediately, even in IDLE.
	ada.say("j IDLE\r\n")
	ada.line()
	still.Store(false)
	w.srv.Recheck("You do not use this mailbox any more")
	if l := ada.line(); !strings.HasPrefix(l, "* BYE") {
		t.Errorf("after she left: %q", l)
	}
}

func TestReadOnlyUserCannotChangeASharedMailbox(t *testing.T) {
	w := newWorld(t, Config{})
	w.share(true)
	w.put(w.folder("bob", "INBOX"), "Subject: a\r\n\r\na\r\n")
	ada := w.login("ada")
	if got := strings.Join(ada.ok(`SELECT "Shared/info"`), "\n"); !strings.Contains(got, "PERMANENTFLAGS ()") {
		t.Errorf("select: %s", got)
	}
	ada.has("FETCH 1 BODY[TEXT]", "a")
	ada.no(`STORE 1 +FLAGS (\Deleted)`, "NO [NOPERM]")
	ada.no("EXPUNGE", "NO [NOPERM]")
	ada.has("COPY 1 INBOX")
	if st, err := w.folder("bob", "INBOX").Status(); err != nil || st.Unseen != 1 {
		t.Errorf("%+v, %v", st, err)
	}
}
