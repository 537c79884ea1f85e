package compose

import (
	"context"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/content"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const (
	draftsFolder = string(mailstore.Drafts)
	sharedInbox  = "Shared/support"
	sharedNumber = 7
)

// fixture is Anna's account, with the shared mailbox support@company.test, and a clock that stands still.
type fixture struct {
	testing.TB
	*Account
	store   *Store
	elapsed atomic.Int64 // nanoseconds
	// sharedErr is what opening the shared mailbox returns.
	sharedErr error
	reconnect func() // opens the account again, as each request does
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{TB: t}
	journal := journaltest.NewDisk(t).Open(t)
	mailboxes := mailstore.New(journal, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	rowStore := rows.New(journal, time.Now)
	f.must(journal.Start(t.Context()))
	t.Cleanup(mailboxes.Close)
	open := func(id mesh.MailboxID) access.Mail {
		f.must(mailboxes.Create(t.Context(), id, 0))
		store := access.New(access.Deps{OpenMailbox: mailboxes.Mailbox, NewDraft: journal.NewDraft, WaitForSpace: journal.Admit})
		mail, err := store.Mailbox(id)
		f.must(err)
		return mail
	}
	owner, shared := Owner{Mailbox: mesh.MailboxID{0: 1}, Address: "anna@company.test"}, open(mesh.MailboxID{0: 2})
	own := open(owner.Mailbox)
	f.reconnect = func() {
		f.Account = &Account{Owner: owner, Shared: map[uint32]string{sharedNumber: sharedInbox},
			Mail: access.Join(own, []access.MountedMailbox{{Name: sharedInbox, Number: sharedNumber,
				Open:    func(context.Context) (access.Mail, error) { return shared, f.sharedErr },
				Folders: func(ctx context.Context) []access.Folder { folders, _ := shared.Folders(ctx); return folders }}})}
	}
	f.reconnect()
	start := time.Now()
	f.store = NewStore(Deps{
		Rows: func() *rows.Store { return rowStore }, Owners: func() []Owner { return []Owner{owner} },
		Open:     func(context.Context, Owner) (*Account, error) { return f.Account, nil },
		RowSpace: func(m mesh.MailboxID) string { return "rules/" + m.String() + "/" },
		IsSent:   func(mesh.MailboxID, string) (bool, error) { return false, nil }, MaxMessageBytes: func() int64 { return 4 << 20 },
		Now: func() time.Time { return start.Add(time.Duration(f.elapsed.Load())) }, Log: slog.New(slog.DiscardHandler),
	})
	return f
}

func testAuthor() Author {
	return Author{Language: i18n.All[0], Zone: time.UTC, MaxMessageBytes: 4 << 20, Identities: Identities{
		{Address: "anna@company.test"}, {Address: "info@company.test"}, {Address: "boss@company.test", IsDelegated: true},
		{Address: "support@company.test", IsDelegated: true, SharedNumber: sharedNumber}}}
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// add stores a message, given as its text or as the name of a file in testdata.
func (f *fixture) add(folder, message string) access.Ref {
	f.Helper()
	if strings.HasSuffix(message, ".eml") {
		text, err := os.ReadFile("testdata/" + message)
		f.must(err)
		message = string(text)
	}
	message = strings.ReplaceAll(strings.ReplaceAll(message, "\r\n", "\n"), "\n", "\r\n")
	id, err := f.Mail.Add(f.Context(), folder, access.NewMessage{Content: strings.NewReader(message)})
	f.must(err)
	m, err := f.Mail.Message(f.Context(), id)
	f.must(err)
	return m.Ref()
}

func (f *fixture) original(folder, message string) *Original {
	f.Helper()
	o, err := LoadOriginal(f.Context(), f.Mail, f.add(folder, message))
	f.must(err)
	return o
}

func (f *fixture) list(folder string) []access.Message {
	f.Helper()
	page, err := f.Mail.Search(f.Context(), folder, access.Query{}, 0, 100)
	f.must(err)
	return page.Messages
}

func (f *fixture) raw(id access.ID) string {
	f.Helper()
	r, err := f.Mail.Open(f.Context(), id, "")
	f.must(err)
	defer r.Close()
	text, err := io.ReadAll(r)
	f.must(err)
	return string(text)
}

// contents returns the body of a message, and the type and bytes of each file by its name.
func (f *fixture) contents(id access.ID) (body string, files map[string]string) {
	f.Helper()
	m, err := f.Mail.Message(f.Context(), id)
	f.must(err)
	c, err := content.Load(f.Context(), f.Mail, m)
	f.must(err)
	defer c.Close()
	for _, p := range c.Texts {
		text, _, err := p.ReadText(content.NoLimit)
		f.must(err)
		body += strings.ReplaceAll(text, "\r\n", "\n")
	}
	files = map[string]string{}
	for _, p := range append(c.Images, c.Attachments...) {
		r, err := p.Open()
		f.must(err)
		data, err := io.ReadAll(r)
		f.must(err)
		r.Close()
		files[p.Name] = p.ContentType() + "\n" + string(data)
	}
	return body, files
}

// tab edits a draft as a page does: it posts what it last received.
type tab struct {
	f *fixture
	Edit
}

func (f *fixture) newTab(name string, d Draft) *tab {
	if d.ID == "" {
		d.ID = NewID(f.Address)
	}
	return &tab{f, Edit{Draft: d, Tab: name}}
}

func (f *fixture) openTab(name string, message access.Ref) *tab {
	f.Helper()
	saved, err := f.store.OpenMessage(f.Context(), f.Account, message)
	f.must(err)
	t := f.newTab(name, Draft{})
	t.receive(saved)
	return t
}

func (t *tab) receive(saved *Saved) {
	t.Draft, t.Base, t.Message = saved.Draft, saved.Version(), saved.Message.ID
	t.Draft.Files = nil
	for _, file := range saved.Draft.Files {
		if file.IsInline() {
			t.Draft.Files = append(t.Draft.Files, File{ContentID: file.ContentID, Message: access.Ref{ID: file.Message.ID}})
		} else {
			t.Draft.Files = append(t.Draft.Files, File{Key: file.Key, Name: file.Name})
		}
	}
}

// post saves without receiving the response. Each upload is a file that contains its name.
func (t *tab) post(reason Reason, names ...string) *Result {
	t.f.Helper()
	t.Sequence++
	e := t.Edit
	if e.Reason = reason; len(names) > 0 {
		var files []*Upload
		for _, name := range names {
			files = append(files, &Upload{Name: name, Type: "text/plain", Content: strings.NewReader(name)})
		}
		e.Uploads = uploadsOf(files...)
	}
	result, err := t.f.store.Save(t.f.Context(), t.f.Account, e)
	t.f.must(err)
	return result
}

func (t *tab) save(reason Reason, names ...string) *Result {
	t.f.Helper()
	result := t.post(reason, names...)
	if !result.IsOutdated {
		t.receive(result.Saved)
	}
	return result
}

// send submits the draft and returns the message, stored in the inbox for inspection.
func (t *tab) send() (sent access.ID, out Outgoing) {
	t.f.Helper()
	f, result := t.f, t.save(Send)
	if result.IsCopy || len(result.MissingFiles) > 0 {
		f.Fatalf("not ready to send: %+v", result)
	}
	f.must(f.store.Submit(f.Context(), f.Account, result.Saved, func(o Outgoing) (err error) {
		out = o
		sent, err = f.Mail.Add(f.Context(), "INBOX", access.NewMessage{Content: o.Content})
		return err
	}))
	f.must(f.store.Remove(f.Context(), f.Account, out.Snapshot))
	return sent, out
}

func uploadsOf(files ...*Upload) Uploads {
	return func() (u *Upload, _ error) {
		if len(files) > 0 {
			u, files = files[0], files[1:]
		}
		return u, nil
	}
}

// wait advances the clock and does the background work that is due.
func (f *fixture) wait(d time.Duration) {
	f.Helper()
	f.elapsed.Add(int64(d))
	if d >= SweepInterval {
		f.store.queueAll()
	}
	for _, due := range f.store.takeDue() {
		f.must(f.store.flush(f.Context(), f.Account, due.id))
	}
}

func (f *fixture) countRows() (n int) {
	f.must(f.store.scanRows(f.Mailbox, func(*Saved) { n++ }))
	return n
}
