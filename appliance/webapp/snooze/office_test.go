package snooze

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var anna = mesh.MailboxID{0: 1}

// office runs a Service on a real store with a simulated disk. Virtual time starts at midnight UTC.
type office struct {
	t    *testing.T
	disk *journaltest.Disk
	hq   *parttest.Office
	// failAt makes the Service's changes to the mailbox fail from the given point on. There is a
	// point before and one after each change. It is 0 for none.
	failAt, points atomic.Int32

	// Replaced by each start.
	service *Service
	rows    *rows.Store
	mail    access.Mail
	stop    func()
}

func inOffice(t *testing.T, f func(*office)) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{t: t, disk: journaltest.NewDisk(t), hq: parttest.NewOffice(t)}
		o.hq.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "UTC"}})
		o.start()
		f(o)
	})
}

func (o *office) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) start() {
	j := o.disk.Open(o.t)
	boxes := mailstore.New(j, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	store := rows.New(j, time.Now)
	o.must(j.Start(o.t.Context()))
	o.t.Cleanup(boxes.Close)
	if !boxes.Has(anna) {
		o.must(boxes.Create(o.t.Context(), anna, 0))
	}
	mail, err := access.New(access.Deps{OpenMailbox: boxes.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox(anna)
	o.must(err)
	o.hq.Rows = store
	service := New(o.hq.Host(), func(context.Context, mesh.MailboxID) (access.Mail, error) { return failingMail{mail, o}, nil })
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		task.Runner{}.Run(ctx, service.Part().Tasks[0])
	}()
	o.service, o.rows, o.mail, o.stop = service, store, mail, func() { cancel(); <-done }
	o.t.Cleanup(o.stop)
	synctest.Wait()
}

func (o *office) setDisabled(isDisabled bool) {
	o.hq.Apply(&domain.UpdateUser{User: o.hq.User("anna").ID, Disabled: &isDisabled})
}

// restart cuts the power and starts the office again.
func (o *office) restart() {
	o.disk.Crash(o.t)
	o.stop()
	o.failAt.Store(0)
	o.start()
}

func (o *office) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (o *office) hasFailed() bool { return o.failAt.Load() > 0 && o.points.Load() >= o.failAt.Load() }

func (o *office) step(change func() error) error {
	errCrash := errors.New("crash")
	if o.points.Add(1); o.hasFailed() {
		return errCrash
	}
	err := change()
	if o.points.Add(1); o.hasFailed() {
		return errCrash
	}
	return err
}

// failingMail implements office.failAt.
type failingMail struct {
	access.Mail
	o *office
}

func (m failingMail) CreateFolder(ctx context.Context, name string) error {
	return m.o.step(func() error { return m.Mail.CreateFolder(ctx, name) })
}

func (m failingMail) SetFlags(ctx context.Context, ids []access.ID, op mailstore.FlagOp, flags ...mailstore.Flag) error {
	return m.o.step(func() error { return m.Mail.SetFlags(ctx, ids, op, flags...) })
}

func (m failingMail) Move(ctx context.Context, ids []access.ID, to string) (moved []access.ID, err error) {
	err = m.o.step(func() error { moved, err = m.Mail.Move(ctx, ids, to); return err })
	return moved, err
}

// put adds a message that has been read, and creates its folder if necessary.
func (o *office) put(folder, subject string) access.Ref {
	o.t.Helper()
	if err := o.mail.CreateFolder(o.t.Context(), folder); !errors.Is(err, mailstore.ErrExists) {
		o.must(err)
	}
	_, err := o.mail.Add(o.t.Context(), folder,
		access.NewMessage{Content: strings.NewReader("Subject: " + subject + "\r\n\r\nHello\r\n"), Flags: []mailstore.Flag{mailstore.Seen}})
	o.must(err)
	return o.find(subject)
}

func (o *office) messages() (all []access.Message) {
	o.t.Helper()
	folders, err := o.mail.Folders(o.t.Context())
	o.must(err)
	for _, f := range folders {
		page, err := o.mail.Search(o.t.Context(), f.Name, access.Query{}, 0, 50)
		o.must(err)
		all = append(all, page.Messages...)
	}
	return all
}

func (o *office) find(subject string) access.Ref {
	all := o.messages()
	return all[slices.IndexFunc(all, func(m access.Message) bool { return m.Envelope.Subject == subject })].Ref()
}

// move moves a message as a mail client would.
func (o *office) move(subject, to string) {
	o.t.Helper()
	_, err := o.mail.Move(o.t.Context(), []access.ID{o.find(subject).ID}, to)
	o.must(err)
}

func (o *office) snooze(d time.Duration, refs ...access.Ref) *Change {
	o.t.Helper()
	c, err := o.service.Snooze(o.t.Context(), anna, refs, time.Now().Add(d))
	o.must(err)
	return c
}

// want compares all messages with descriptions such as "INBOX/a unread returned".
func (o *office) want(want ...string) {
	o.t.Helper()
	statuses, err := o.service.Statuses(anna)
	o.must(err)
	var got []string
	for _, m := range o.messages() {
		text := m.Folder + "/" + m.Envelope.Subject
		if !m.HasFlag(mailstore.Seen) {
			text += " unread"
		}
		if !statuses[m.StableID].Returned.IsZero() {
			text += " returned"
		}
		got = append(got, text)
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		o.t.Fatalf("the mailbox has %q, want %q", got, want)
	}
}
