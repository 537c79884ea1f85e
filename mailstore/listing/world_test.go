package listing

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

const cacheDir = "view/listing"

var testMailbox = mesh.MailboxID{0: 1}

// world is a store with one mailbox, and a cache on a disk of its own.
type world struct {
	t        testing.TB
	journal  *journal.Journal
	store    *mailstore.Store
	box      *mailstore.Mailbox
	inbox    *mailstore.Folder
	last     log.Ref // of the message that was stored last
	logReads atomic.Int64

	disk  *simfs.FS
	free  atomic.Int64
	cache *Cache
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, disk: simfs.New()}
	w.free.Store(1 << 40)
	w.replaceStore()
	w.sweep()
	return w
}

func (w *world) check(err error) {
	if err != nil {
		w.t.Helper()
		w.t.Fatal(err)
	}
}

// replaceStore starts again with an empty store, which uses the same UIDs and record numbers, and the files
// of the cache.
func (w *world) replaceStore() {
	var err error
	w.journal, err = journal.Open(w.t.Context(), journalOptions(countingFS{simfs.New(), &w.logReads}))
	w.check(err)
	j, store := w.journal, mailstore.New(w.journal, mailstore.Options{KeepDeleted: 14})
	w.t.Cleanup(func() { j.Close(); store.Close() })
	store.OnStored(func(s mailstore.Stored) { w.last = s.Record })
	w.check(j.Start(w.t.Context()))
	w.check(store.Create(w.t.Context(), testMailbox, 0))
	w.store = store
	w.box, err = store.Mailbox(testMailbox)
	w.check(err)
	w.inbox = w.folder("INBOX")
	w.restartCache()
}

func journalOptions(fs log.FS) (opt journal.Options) {
	opt.Log.Dir, opt.Log.FS, opt.View.Memory = "log", fs, true
	return opt
}

func (w *world) restartCache() {
	w.cache = New(Config{
		FS: w.disk, Dir: cacheDir, Mail: w.store, FreeBytes: func() (int64, error) { return w.free.Load(), nil },
		Log: slog.New(slog.DiscardHandler),
	})
}

func (w *world) sweep() { w.cache.Sweep(w.t.Context()) }

func (w *world) folder(name string) *mailstore.Folder {
	f, err := w.box.Folder(name)
	w.check(err)
	return f
}

// countingFS counts the reads of the files that it opens.
type countingFS struct {
	log.FS
	reads *atomic.Int64
}

func (c countingFS) OpenFile(name string) (log.File, error) {
	f, err := c.FS.OpenFile(name)
	if err != nil {
		return nil, err
	}
	return countingFile{f, c.reads}, nil
}

type countingFile struct {
	log.File
	reads *atomic.Int64
}

func (c countingFile) ReadAt(p []byte, offset int64) (int, error) {
	c.reads.Add(1)
	return c.File.ReadAt(p, offset)
}

func message(subject string) string {
	return "Received: by mx.example.net\r\nDate: Mon, 2 Feb 2026 09:59:58 +0530\r\nFrom: Eva <eva@example.net>\r\nSubject: " + subject +
		"\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/plain; charset=utf-8\r\n\r\nHello\r\n--b--\r\n"
}

// numbered returns n messages whose subjects are the prefix and 0001, 0002 and so on.
func numbered(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, message(fmt.Sprintf("%s%04d", prefix, i+1)))
	}
	return texts
}

// unusual returns malformed messages, and ones that exceed the limits of the cache and of package mime.
func unusual(t testing.TB) []string {
	texts := []string{
		strings.Repeat("X-Long: "+strings.Repeat("x", 900)+"\r\n", 20) + message("long header"),
		strings.Repeat("X-Long: "+strings.Repeat("x", 900)+"\r\n", 300) + message("cut header"),
		"Return-Path: <a@example.net>\r\n" + message("long body") + strings.Repeat("epilogue\r\n", 8000),
		"X-First: 1\r\nReturn-Path: <a@example.net>\r\n" + message("return path"),
		"Subject: no line end",
		message("report"), // a word that the stored form has as an index
	}
	names, _ := filepath.Glob("../mime/testdata/*.eml")
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if len(text) > 0 {
			texts = append(texts, string(text))
		}
	}
	return texts
}

func (w *world) prepare(text string) (*log.Draft, *mime.Structure) {
	draft := w.journal.NewDraft()
	io.WriteString(draft, text)
	w.check(draft.Seal(w.t.Context()))
	structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	w.check(err)
	return draft, structure
}

func (w *world) append(f *mailstore.Folder, texts ...string) {
	messages := make([]mailstore.AppendMessage, len(texts))
	for i, text := range texts {
		messages[i].Draft, messages[i].Structure = w.prepare(text)
		messages[i].Received = time.Unix(1_770_000_000, 0)
	}
	_, _, err := f.Append(w.t.Context(), messages)
	w.check(err)
}

// deliver delivers a message to the inbox. With isShared, its body is in another record.
func (w *world) deliver(text string, isShared bool) {
	d := &mailstore.Delivery{Rcpts: []transport.Recipient{{Mailbox: testMailbox}}, Trace: []byte("Received: by office\r\n")}
	d.Draft, d.Structure = w.prepare(text)
	if isShared {
		d.Draft.Discard()
		w.append(w.folder("Sent"), text)
		d.Draft, d.Source = nil, w.last
	}
	d.Envelope.From, d.Envelope.ID[0] = "eva@example.net", 1
	be.PutUint64(d.Envelope.ID[8:], w.last.Seq)
	_, err := w.store.Deliver(w.t.Context(), d)
	w.check(err)
}

func (w *world) list(f *mailstore.Folder) []mailstore.Info {
	_, infos, err := f.List()
	w.check(err)
	return infos
}

// read reads every column for some messages.
func (w *world) read(f *mailstore.Folder, infos []mailstore.Info) {
	r := NewReader(w.cache, testMailbox, f)
	defer r.Close()
	for i := range infos {
		_, err := r.Structure(&infos[i])
		w.check(err)
		_, err = r.Date(&infos[i])
		w.check(err)
		_, err = r.ShortHeader(&infos[i])
		w.check(err)
		_, err = r.Header(&infos[i])
		w.check(err)
	}
}

// compare returns an error unless a Reader gives the same answers as the log.
func (w *world) compare(f *mailstore.Folder, infos []mailstore.Info) error {
	r := NewReader(w.cache, testMailbox, f)
	defer r.Close()
	var whole mailstore.MessageReader
	for i := range infos {
		info := &infos[i]
		want, err := f.Message(info.UID)
		if err != nil {
			return err
		}
		body, err := want.Body.Open()
		if err != nil {
			return err
		}
		text, err := io.ReadAll(body)
		if body.Close(); err != nil {
			return err
		}
		if _, got, err := whole.Read(f, info.UID); err != nil || got != nil && !bytes.Equal(got, text) || got == nil && len(text) < 4096 {
			return fmt.Errorf("text of %d = %q, %v; want %q", info.UID, got, err, text)
		}
		if got, err := r.Date(info); err != nil || got.Format(time.RFC3339) != want.Structure.Envelope.Date.Format(time.RFC3339) {
			return fmt.Errorf("Date(%d) = %v, %v; want %v", info.UID, got, err, want.Structure.Envelope.Date)
		}
		if got, err := r.Subject(info); err != nil || got != want.Structure.Envelope.Subject {
			return fmt.Errorf("Subject(%d) = %q, %v; want %q", info.UID, got, err, want.Structure.Envelope.Subject)
		}
		if got, err := r.Structure(info); err != nil || !reflect.DeepEqual(got, want.Structure) {
			return fmt.Errorf("Structure(%d) = %+v, %v; want %+v", info.UID, got, err, want.Structure)
		}
		header := text[:min(want.Structure.Root.Body, mime.MaxHeaderSize)]
		if got, err := r.Header(info); err != nil || !bytes.Equal(got, header) {
			return fmt.Errorf("Header(%d) = %q, %v; want %q", info.UID, got, err, header)
		}
		names := []string{"Subject", "from", "To", "X-First", "Return-Path", "Content-Type"}
		wantFields := mime.AppendFields(nil, header, names, false)
		if got, err := r.ShortHeader(info); err != nil || !bytes.Equal(mime.AppendFields(nil, got, names, false), wantFields) {
			return fmt.Errorf("ShortHeader(%d) = %q, %v; want %q in it", info.UID, got, err, wantFields)
		}
	}
	return nil
}

// files returns the paths of the files of the cache.
func (w *world) files() (paths []string) {
	found, _ := w.disk.ReadDir(cacheDir)
	for _, x := range found {
		paths = append(paths, filepath.Join(cacheDir, x.Name))
	}
	return paths
}

// isOnDisk reports whether any file of the cache contains a text.
func (w *world) isOnDisk(text string) bool {
	for _, path := range w.files() {
		if bytes.Contains(w.disk.Peek(path), []byte(text)) {
			return true
		}
	}
	return false
}
