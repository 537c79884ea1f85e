package offline

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

// withMailbox runs f on a mailbox in the data directory, in a store that keeps deleted mail for 14 days as a node does.
func withMailbox(t *testing.T, data string, now time.Time, f func(*journal.Journal, *mailstore.Mailbox)) {
	t.Helper()
	j, err := journal.Open(t.Context(), journal.Options{Log: log.Options{Dir: filepath.Join(data, "log")},
		View: kv.Options{Dir: filepath.Join(data, "view")}})
	if err != nil {
		t.Fatal(err)
	}
	store := mailstore.New(j, mailstore.Options{KeepDeleted: 14, Now: func() time.Time { return now }})
	defer store.Close()
	defer j.Close()
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	id := mesh.MailboxID{1}
	if !store.Has(id) {
		if err := store.Create(t.Context(), id, 0); err != nil {
			t.Fatal(err)
		}
	}
	box, err := store.Mailbox(id)
	if err != nil {
		t.Fatal(err)
	}
	f(j, box)
}

// appendAndDelete stores a message and deletes it permanently at the given time.
func appendAndDelete(t *testing.T, data string, at time.Time, text string) {
	t.Helper()
	withMailbox(t, data, at, func(j *journal.Journal, box *mailstore.Mailbox) {
		structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
		if err != nil {
			t.Fatal(err)
		}
		draft := j.NewDraft()
		if _, err := io.WriteString(draft, text); err != nil {
			t.Fatal(err)
		}
		if err := draft.Seal(t.Context()); err != nil {
			t.Fatal(err)
		}
		inbox, err := box.Folder("INBOX")
		if err != nil {
			t.Fatal(err)
		}
		_, uids, err := inbox.Append(t.Context(), []mailstore.AppendMessage{{Draft: draft, Structure: structure}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := inbox.Remove(t.Context(), uids); err != nil {
			t.Fatal(err)
		}
	})
}

func TestOfflineCommandsKeepRecoverableMail(t *testing.T) {
	data := t.TempDir()
	const expiredBytes = 1 << 20
	recent := "Subject: recent\r\n\r\n" + strings.Repeat("still recoverable\r\n", 1000)
	appendAndDelete(t, data, time.Now().AddDate(0, 0, -20), "Subject: expired\r\n\r\n"+strings.Repeat("expire\r\n", expiredBytes/8))
	appendAndDelete(t, data, time.Now().AddDate(0, 0, -10), recent)

	tidied, err := Compact(t.Context(), data)
	if err != nil {
		t.Fatal(err)
	}
	if tidied.After >= expiredBytes {
		t.Errorf("mail deleted 20 days ago was not reclaimed: %+v", tidied)
	}
	if _, _, err := Rebuild(t.Context(), data, func(uint64, uint64) {}); err != nil {
		t.Fatal(err)
	}
	withMailbox(t, data, time.Now(), func(_ *journal.Journal, box *mailstore.Mailbox) {
		deleted, err := box.Deleted()
		if err != nil || len(deleted) != 1 {
			t.Fatalf("%d recoverable messages, want 1: %v", len(deleted), err)
		}
		m, err := deleted[0].Message()
		if err != nil {
			t.Fatal(err)
		}
		body, err := m.Body.Open()
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		if got, err := io.ReadAll(body); err != nil || string(got) != recent {
			t.Errorf("read %d bytes, want %d: %v", len(got), len(recent), err)
		}
	})
}

// A backup may hold log files that were written after the disk image was taken, under the names that come next in the image.
func TestOfflineCommandsDoNotReuseLogFileNames(t *testing.T) {
	data, image := t.TempDir(), t.TempDir()
	list := func(dir string) []string {
		entries, err := os.ReadDir(filepath.Join(dir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return names
	}
	appendAndDelete(t, data, time.Now(), "Subject: before the image\r\n\r\n")
	if err := os.CopyFS(filepath.Join(image, "log"), os.DirFS(filepath.Join(data, "log"))); err != nil {
		t.Fatal(err)
	}
	inImage := list(image)
	appendAndDelete(t, data, time.Now(), "Subject: after the image\r\n\r\n")
	if _, err := Compact(t.Context(), image); err != nil {
		t.Fatal(err)
	}
	for _, name := range list(image) {
		if !slices.Contains(inImage, name) && slices.Contains(list(data), name) {
			t.Errorf("compaction reused the name %s", name)
		}
	}
}
