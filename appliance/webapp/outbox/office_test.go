package outbox_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

var anna = portal.User{Address: "anna@company.test", Mailbox: mesh.MailboxID{0: 1}}

const (
	drafts = string(mailstore.Drafts)
	sent   = string(mailstore.Sent)
)

// office runs an outbox on a real store with a simulated disk. Its queue outlives crashes.
type office struct {
	t      *testing.T
	disk   *journaltest.Disk
	queue  *outboxtest.Queue
	change func(*outboxtest.Options) // may be nil
	drafts outbox.Drafts

	// Replaced by each start.
	out  *outbox.Outbox
	rows *rows.Store
	mail access.Mail
	stop func() // ends Run
}

// inOffice calls f in virtual time, with an office that is not started yet.
func inOffice(t *testing.T, f func(o *office)) {
	synctest.Test(t, func(t *testing.T) {
		f(&office{t: t, disk: journaltest.NewDisk(t), queue: &outboxtest.Queue{}, drafts: folderDrafts{}})
	})
}

func (o *office) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// open opens the store and makes an outbox that does not run.
func (o *office) open() {
	j := o.disk.Open(o.t)
	boxes := mailstore.New(j, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	o.rows = rows.New(j, time.Now)
	o.must(j.Start(o.t.Context()))
	o.t.Cleanup(boxes.Close)
	if !boxes.Has(anna.Mailbox) {
		o.must(boxes.Create(o.t.Context(), anna.Mailbox, 0))
	}
	mail, err := access.New(access.Deps{OpenMailbox: boxes.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox(anna.Mailbox)
	o.must(err)
	o.mail, o.stop = mail, func() {}
	o.out = outboxtest.New(o.t, o.rows, mail, time.Now, func(d *outboxtest.Options) {
		if d.Queue = o.queue; o.change != nil {
			o.change(d)
		}
	}).Outbox
	o.out.Attach(o.drafts)
}

func (o *office) run() {
	ctx, cancel := context.WithCancel(context.Background())
	out, done := o.out, make(chan struct{})
	go func() {
		defer close(done)
		if err := out.Run(ctx); err != nil {
			o.t.Error(err)
		}
	}()
	o.stop = func() { cancel(); <-done }
	o.t.Cleanup(o.stop)
	synctest.Wait()
}

func (o *office) start() {
	o.open()
	o.run()
}

// crash cuts the power. The queue takes nothing from the outbox while that stops.
func (o *office) crash() {
	o.disk.Crash(o.t)
	o.queue.Fail(io.ErrClosedPipe)
	o.stop()
	o.queue.Fail(nil)
}

func (o *office) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func content(name string) string {
	return fmt.Sprintf("From: anna@company.test\r\nTo: jan@example.net\r\nBcc: eva@company.test\r\nSubject: %s\r\n"+
		"Message-ID: <%[1]s@company.test>\r\n\r\nText of %[1]s\r\n", name)
}

func message(name string) outbox.Message {
	return outbox.Message{DraftID: name, Revision: 1, MessageID: name + "@company.test", Subject: name, From: anna.Address,
		To: []string{"eva@company.test", "jan@example.net"}, DraftData: []byte("data of " + name)}
}

// put adds a message to a folder.
func (o *office) put(folder, text string, flags ...mailstore.Flag) access.Ref {
	o.t.Helper()
	id, err := o.mail.Add(o.t.Context(), folder, access.NewMessage{Content: strings.NewReader(text), Flags: flags})
	o.must(err)
	m, err := o.mail.Message(o.t.Context(), id)
	o.must(err)
	return m.Ref()
}

func (o *office) add(m outbox.Message) (outbox.Status, error) {
	return o.out.Add(o.t.Context(), anna, m, strings.NewReader(content(m.DraftID)))
}

// send saves a draft and presses Send.
func (o *office) send(name string) {
	o.t.Helper()
	o.put(drafts, content(name), mailstore.Draft)
	_, err := o.add(message(name))
	o.must(err)
}

func (o *office) undo(name string) error { return o.out.Undo(o.t.Context(), anna, name) }

func (o *office) list(folder string) []access.Message {
	o.t.Helper()
	page, err := o.mail.Search(o.t.Context(), folder, access.Query{}, 0, 200)
	o.must(err)
	return page.Messages
}

func (o *office) read(id access.ID) string {
	o.t.Helper()
	r, err := o.mail.Open(o.t.Context(), id, "")
	o.must(err)
	defer r.Close()
	text, err := io.ReadAll(r)
	o.must(err)
	return string(text)
}

func (o *office) keys(prefix string) (keys []string) {
	o.t.Helper()
	o.must(o.rows.Scan(prefix, func(key string, _ []byte) bool { keys = append(keys, key); return true }))
	return keys
}

// counts says where messages have ended up.
type counts struct{ Queued, InSent, InDrafts, Notices int }

func (o *office) counts() counts {
	o.t.Helper()
	return counts{len(o.queue.Submitted()), len(o.list(sent)), len(o.list(drafts)), len(o.queue.Notices())}
}

func (o *office) expect(when string, want counts) {
	o.t.Helper()
	if got := o.counts(); got != want {
		o.t.Errorf("%s: %+v, want %+v", when, got, want)
	}
}

// folderDrafts implements outbox.Drafts for drafts that are only messages in Drafts.
type folderDrafts struct{}

func (folderDrafts) find(ctx context.Context, mail access.Mail, m *outbox.Message) (ids []access.ID, err error) {
	if want := "data of " + m.DraftID; string(m.DraftData) != want {
		return nil, fmt.Errorf("DraftData is %q, want %q", m.DraftData, want)
	}
	page, err := mail.Search(ctx, drafts, access.Query{Fields: []access.Field{{Name: "Message-ID", Value: "<" + m.MessageID}}}, 0, 9)
	for _, found := range page.Messages {
		ids = append(ids, found.ID)
	}
	return ids, err
}

func (d folderDrafts) Remove(ctx context.Context, _ portal.User, mail access.Mail, m *outbox.Message) error {
	ids, err := d.find(ctx, mail, m)
	if err != nil {
		return err
	}
	return mail.Delete(ctx, ids)
}

func (d folderDrafts) Restore(ctx context.Context, _ portal.User, mail access.Mail, m *outbox.Message, open func() io.Reader) error {
	ids, err := d.find(ctx, mail, m)
	if err == nil && len(ids) == 0 {
		_, err = mail.SaveDraft(ctx, access.NewMessage{Content: open()}, access.ID{})
	}
	return err
}
