package imapd

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"posthouse/mailstore/access"
)

// granting is a world in which bob has granted ada some of his folders.
type granting struct {
	*world
	mu     sync.Mutex
	grants []access.Grant
}

func newGranting(t *testing.T) *granting {
	w := &granting{world: newWorld(t, Config{})}
	box, err := w.mail.Mailbox(boxID("bob"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"Projects", "Projects/Bridge", "Private"} {
		w.check(box.CreateFolder(t.Context(), name))
		w.put(w.folder("bob", name), "Subject: in "+name+"\r\n\r\nHello.\r\n")
	}
	some := box.WithGrants(w.granted)
	w.shared = []Shared{{Name: "bob",
		Folders: func(ctx context.Context) []access.Folder {
			all, err := some.Folders(ctx)
			w.check(err)
			return all
		},
		Mail: func(context.Context) (access.Mail, error) { return some, nil },
		Dial: func(context.Context) (io.ReadWriteCloser, error) { return w.open(), nil },
	}}
	return w
}

func (w *granting) granted() []access.Grant {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.grants
}

func (w *granting) grant(folder string, writes bool) {
	w.t.Helper()
	st, err := w.folder("bob", folder).Status()
	w.check(err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.grants = []access.Grant{{Folder: st.UIDValidity, Name: folder, CanWrite: writes}}
}

// open opens a session for ada in bob's mailbox, as another office would.
func (w *granting) open() net.Conn {
	here, there := net.Pipe()
	go w.srv.Resume(Client{Conn: there, Tag: SharedTag, From: netip.MustParseAddr("198.51.100.7")},
		Account{User: "ada in bob", Mailbox: boxID("bob"), Grants: w.granted})
	return here
}

func TestGrantedFoldersAreListedUnderShared(t *testing.T) {
	w := newGranting(t)
	w.grant("Projects", true)
	ada := w.login("ada")
	list := strings.Join(ada.ok(`LIST "" "*"`), "\n")
	for _, want := range []string{`(\Noselect \HasChildren) "/" "Shared/bob"`, `"Shared/bob/Projects"`, `"Shared/bob/Projects/Bridge"`} {
		if !strings.Contains(list, want) {
			t.Errorf("%s is not in\n%s", want, list)
		}
	}
	if strings.Contains(list, "Private") || strings.Contains(list, "Shared/bob/Sent") {
		t.Error(list)
	}
	for _, folder := range []string{"Shared/bob", "Shared/bob/Private", "Shared/bob/INBOX"} {
		ada.no(`SELECT "`+folder+`"`, "NO [NONEXISTENT]")
		ada.no(`STATUS "`+folder+`" (MESSAGES)`, "NO [NONEXISTENT]")
	}
	ada.has(`SELECT "Shared/bob/Projects"`, "* 1 EXISTS", "PERMANENTFLAGS (\\Answered")
	ada.has("FETCH 1 BODY[TEXT]", "Hello.")
	ada.has("MOVE 1 INBOX", "COPYUID")
	ada.has("SELECT INBOX", "* 1 EXISTS")
	ada.has(`COPY 1 "Shared/bob/Projects/Bridge"`)
	ada.no(`COPY 1 "Shared/bob/Private"`, "NO [TRYCREATE]")

	w.grant("Projects", false)
	ada.has(`SELECT "Shared/bob/Projects/Bridge"`, "* 2 EXISTS", "PERMANENTFLAGS ()")
	ada.no(`STORE 1 +FLAGS (\Deleted)`, "NO [NOPERM] You have read-only access")
	ada.no(`CREATE "Shared/bob/Projects/New"`, "NO")
}

// Another office could send any command.
func TestGrantedSessionIsLimitedToItsFolders(t *testing.T) {
	w := newGranting(t)
	w.grant("Projects", true)
	c := w.client(w.open())
	if l := c.line(); !strings.HasPrefix(l, SharedTag+" OK") {
		t.Fatal(l)
	}
	for _, command := range []string{`LIST "" "*"`, `LSUB "" "*"`, `STATUS INBOX (MESSAGES)`, `CREATE New`, `DELETE Private`,
		`RENAME Private Projects/Private`,
		`SUBSCRIBE Private`, `GETQUOTAROOT INBOX`, `NAMESPACE`, `SELECT Private`, `EXAMINE INBOX`, `SELECT Projects/../Private`} {
		c.no(command, "NO")
	}
	c.has("SELECT Projects", "* 1 EXISTS")
	for _, command := range []string{`COPY 1 Private`, `UID MOVE 1 INBOX`} {
		c.no(command, "NO [NOPERM]")
	}
	c.has("FETCH 1 (FLAGS)", "FETCH")
	// bob moves the folder, which is then no longer followed.
	box, err := w.mail.Mailbox(boxID("bob"))
	w.check(err)
	c.say("i IDLE\r\n")
	c.line()
	w.check(box.RenameFolder(t.Context(), "Projects", "Trash/Projects"))
	if l := c.line(); !strings.HasPrefix(l, "* BYE") {
		t.Errorf("after it went: %q", l)
	}
}
