package move

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// mailbox creates a mailbox.
func (d *Deps) mailbox(t *testing.T, m mesh.MailboxID) *mailstore.Mailbox {
	t.Helper()
	if err := d.Store.Create(t.Context(), m, 0); err != nil {
		t.Fatal(err)
	}
	mb, err := d.Store.Mailbox(m)
	if err != nil {
		t.Fatal(err)
	}
	return mb
}

func (d *Deps) put(t *testing.T, mb *mailstore.Mailbox, folder, subject string, flags ...mailstore.Flag) {
	t.Helper()
	draft := d.Journal.NewDraft()
	fmt.Fprintf(draft, "Subject: %s\r\n\r\n%s", subject, strings.Repeat("0123456789abcd\r\n", 2000))
	if err := draft.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	r, err := draft.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	st, err := mime.Parse(r, draft.Size())
	if err != nil {
		t.Fatal(err)
	}
	f, err := mb.EnsureFolder(t.Context(), folder, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := f.Append(t.Context(),
		[]mailstore.AppendMessage{{Draft: draft, Structure: st, Flags: flags, Received: time.Unix(1795348800, 0)}}); err != nil {
		t.Fatal(err)
	}
}

// list returns all messages of a mailbox.
func list(t *testing.T, mb *mailstore.Mailbox) (out []string) {
	t.Helper()
	for _, x := range mb.Folders() {
		f, err := mb.Folder(x.Name)
		if err != nil {
			t.Fatal(err)
		}
		_, is, err := f.List()
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range is {
			m, err := f.Message(i.UID)
			if err != nil {
				t.Fatal(err)
			}
			r, err := m.Body.Open()
			if err != nil {
				t.Fatal(err)
			}
			b, err := io.ReadAll(r)
			r.Close()
			if err != nil {
				t.Fatal(err)
			}
			subject, _, _ := strings.Cut(string(b), "\r\n")
			out = append(out, fmt.Sprint(x.Name, ": ", subject, " ", i.Flags, " ", i.Received.Unix(), x.Subscribed))
		}
	}
	return out
}

// cutConn fails after a given number of bytes.
type cutConn struct {
	net.Conn
	left int
}

func (c *cutConn) Write(b []byte) (int, error) {
	if c.left -= len(b); c.left < 0 {
		c.Close()
		return 0, io.ErrClosedPipe
	}
	return c.Conn.Write(b)
}

func TestOldMailIsMergedOnceDespiteInterruptions(t *testing.T) {
	there, here := open(t), open(t)
	m := mesh.MailboxID{1}
	old, box := there.mailbox(t, m), here.mailbox(t, m)
	want := []string{}
	for i := range 300 {
		there.put(t, old, "INBOX", fmt.Sprint(i), mailstore.Seen)
		want = append(want, fmt.Sprint("From praha: Subject: ", i, ` [\Seen] 1795348800 true`))
	}
	there.put(t, old, "Contracts", "signed", mailstore.Flagged, "Later")
	there.put(t, old, "INBOX", "restored from the backup")
	here.put(t, box, "Archive", "restored from the backup")
	want = append([]string{"Archive: Subject: restored from the backup [] 1795348800 true"},
		append(want, `From praha/Contracts: Subject: signed [\Flagged Later] 1795348800 true`)...)
	key := "cal/" + m.String() + "/x"
	if err := there.Rows.Update(t.Context(), "x", func(tx *rows.Tx) error { tx.Put(key, []byte("meeting")); return nil }); err != nil {
		t.Fatal(err)
	}
	tries, restored := 0, ""
	for limit := 3 << 20; restored == ""; limit += 1 << 20 {
		tries++
		a, b := net.Pipe()
		taken := make(chan error, 1)
		go func() {
			defer b.Close()
			taken <- Merge(t.Context(), here, NewConn(b), box, "From praha", func(old rows.Reader) error {
				v, err := old.Get(key)
				restored = string(v)
				return err
			})
		}()
		err := Give(t.Context(), there, NewConn(&cutConn{a, limit}), old, func(int, int64, int64) {})
		a.Close()
		if bad := <-taken; (err == nil) != (bad == nil) || (err == nil) != (restored == "meeting") {
			t.Fatalf("one end says %v, the other %v, calendars: %q", err, bad, restored)
		}
	}
	if tries < 3 {
		t.Errorf("the line broke only %d times", tries-1)
	}
	if diff := cmp.Diff(want, list(t, box)); diff != "" {
		t.Error(diff)
	}
}

func TestMergeRecognizesMailThatIsSentAgain(t *testing.T) {
	backup, restored := firstHome(t), firstHome(t)
	backup.deliver("resent first")
	backup.deliver("resent later")
	backup.deliver("deleted")
	backup.remove("deleted")
	restored.deliver("resent first")
	history, err := backup.Store.DeliveriesSince(time.Time{})
	backup.must(err)
	restore := func() {
		t.Helper()
		part := Part{Folder: func(x mailstore.FolderInfo) (string, mailstore.SpecialUse) { return x.Name, "" },
			Message: func(*mailstore.Message) bool { return true }, Delivered: history[failedOver]}
		backup.must(exchange(1<<30, func(c *Conn) error {
			_, err := GivePart(t.Context(), backup.Deps, c, backup.box(), part, noProgress)
			return err
		}, func(c *Conn) error {
			return Merge(t.Context(), restored.Deps, c, restored.box(), "", func(rows.Reader) error { return nil })
		}))
	}
	restore()
	restored.deliver("resent later")
	restored.deliver("deleted")
	restored.check("INBOX: resent first", "INBOX: resent later")

	restored.remove("resent first")
	restore() // an administrator may want deleted mail back
	restored.check("INBOX: resent first", "INBOX: resent later", "deleted: resent first")
}

func TestMergeBackupCountsWhatIsInTrash(t *testing.T) {
	backup := firstHome(t)
	for _, subject := range []string{"kept", "deleted", "deleted with its folder", "in a similar folder"} {
		backup.deliver(subject)
	}
	current, _ := backup.copied()
	for name, use := range map[string]mailstore.SpecialUse{"Trash": mailstore.Trash, "Trashcans": ""} {
		_, err := current.box().EnsureFolder(t.Context(), name, use)
		current.must(err)
	}
	_, err := current.box().EnsureFolder(t.Context(), "Trash/Plans", "")
	current.must(err)
	current.move("deleted", "Trash")
	current.move("deleted with its folder", "Trash/Plans")
	current.move("in a similar folder", "Trashcans")

	var existing, inTrash int
	part := Part{
		Folder:  func(x mailstore.FolderInfo) (string, mailstore.SpecialUse) { return x.Name, "" },
		Message: func(*mailstore.Message) bool { return true },
	}
	backup.must(exchange(1<<30, func(c *Conn) (err error) {
		existing, err = GivePart(t.Context(), backup.Deps, c, backup.box(), part, noProgress)
		return err
	}, func(c *Conn) (err error) {
		inTrash, err = MergeBackup(t.Context(), current.Deps, c, current.box(), func(rows.Reader) error { return nil })
		return err
	}))
	if existing != 4 || inTrash != 2 {
		t.Errorf("%d messages existed, %d of them in Trash; want 4 and 2", existing, inTrash)
	}
}

func TestMergeKeepsKeywordsBeyondTheFolderLimit(t *testing.T) {
	there, here := open(t), open(t)
	old, box := there.mailbox(t, mesh.MailboxID{1}), here.mailbox(t, mesh.MailboxID{1})
	var keywords []mailstore.Flag
	for i := range mailstore.MaxKeywords {
		keywords = append(keywords, mailstore.Flag(fmt.Sprint("k", i)))
	}
	there.put(t, old, "Contracts", "full", keywords...)
	there.put(t, old, "INBOX", "labeled", "VIP")

	inbox, err := old.Folder("INBOX")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := inbox.Move(t.Context(), []mailstore.UID{1}, "Contracts"); err != nil {
		t.Fatal(err)
	}

	err = exchange(1<<30, func(c *Conn) error {
		return Give(t.Context(), there, c, old, noProgress)
	}, func(c *Conn) error {
		return Merge(t.Context(), here, c, box, "", func(rows.Reader) error { return nil })
	})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(list(t, old), list(t, box)); diff != "" {
		t.Error(diff)
	}
}
