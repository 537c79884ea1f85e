package retention

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	hq   mesh.NodeID = 1
	anna             = "anna@company.test"
	day              = 24 * time.Hour
)

var annaID, annaMailbox = mesh.ID{1}, mesh.MailboxID{1}

// office runs a Service on a real store and domain state. Tests begin at noon UTC on January 1, 2000.
type office struct {
	*parttest.Office
	t *testing.T

	isCutOff, isDiskFull, isImporting atomic.Bool
	// onCheck is called whenever the Service asks whether the disk is full: once for a mailbox and before each batch.
	onCheck atomic.Pointer[func()]

	// Replaced by each start.
	service *Service
	mail    *access.Mailbox
}

// company is the office's part.Company. The office is the master, so parttest cannot cut it off from the master.
type company struct {
	part.Company
	isCutOff *atomic.Bool
}

func (c company) WaitUntilCaughtUp(context.Context) error {
	if c.isCutOff.Load() {
		return errors.New("no master")
	}
	return nil
}

func inOffice(t *testing.T, f func(*office)) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{Office: parttest.NewOffice(t), t: t}
		o.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "UTC"}})
		time.Sleep(12 * time.Hour)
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

func (o *office) apply(body domain.Body) {
	o.t.Helper()
	o.Apply(body)
	synctest.Wait()
}

func (o *office) start() {
	h := o.Host()
	h.Company = company{h.Company, &o.isCutOff}
	s := New(h, Deps{
		Open:             func(context.Context, mesh.MailboxID) (*access.Mailbox, error) { return o.mail, nil },
		HasNightlyImport: func(*domain.User) bool { return o.isImporting.Load() },
		IsDiskFull: func() bool {
			if f := o.onCheck.Load(); f != nil {
				(*f)()
			}
			return o.isDiskFull.Load()
		}})
	o.service, o.MailOptions.KeepDeleted = s, 14
	o.MailOptions.Renamed = func(_ context.Context, m mesh.MailboxID, _, _ string) { s.OnFolderRenamed(m) }
	o.Lifecycle.SetStage("the mailbox is opening")
	o.Start(s.Part())
	j := o.Journal
	if !o.Mail.Has(annaMailbox) {
		o.must(o.Mail.Create(o.t.Context(), annaMailbox, 0))
	}
	var err error
	o.mail, err = access.New(access.Deps{OpenMailbox: o.Mail.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox(annaMailbox)
	o.must(err)
	o.Lifecycle.SetStage("")
	synctest.Wait()
}

// switchOff cuts the power, calls meanwhile and starts the office again.
func (o *office) switchOff(meanwhile func()) {
	o.Disk.Crash(o.t)
	o.Stop()
	meanwhile()
	o.start()
}

func (o *office) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

var (
	wholeCompany = apitypes.RetentionScope{}
	mainDomain   = apitypes.RetentionScope{Domain: "company.test"}
	onlyAnna     = apitypes.RetentionScope{User: anna}
)

func request(scope apitypes.RetentionScope, trash, junk apitypes.RetentionPeriod) apitypes.RetentionChange {
	return apitypes.RetentionChange{RetentionScope: scope, Trash: trash, Junk: junk}
}

func (o *office) set(scope apitypes.RetentionScope, trash, junk apitypes.RetentionPeriod) {
	o.t.Helper()
	_, err := o.service.change(o.t.Context(), request(scope, trash, junk))
	o.must(err)
	synctest.Wait()
}

const message = "Subject: old\r\n\r\nText\r\n"

// add stores a message that was received years ago, and creates its folder if necessary.
func (o *office) add(folder string) access.ID {
	o.t.Helper()
	_, err := o.mail.Box.EnsureFolder(o.t.Context(), folder, "")
	o.must(err)
	id, err := o.mail.Add(o.t.Context(), folder, access.NewMessage{Content: strings.NewReader(message), Received: time.Unix(1e8, 0)})
	o.must(err)
	return id
}

func (o *office) count(folder string) int {
	o.t.Helper()
	f, err := o.mail.Box.Folder(folder)
	o.must(err)
	status, err := f.Status()
	o.must(err)
	return int(status.Messages)
}

func (o *office) expect(folder string, want int) {
	o.t.Helper()
	if got := o.count(folder); got != want {
		o.t.Fatalf("at %v, %s has %d messages, want %d", o.Env.Now(), folder, got, want)
	}
}

// expectEmptiedAfter checks that a folder keeps its messages for the given number of nights, and loses them in the next.
func (o *office) expectEmptiedAfter(folder string, nights int) {
	o.t.Helper()
	before := o.count(folder)
	if before == 0 {
		o.t.Fatalf("%s is already empty", folder)
	}
	o.wait(time.Duration(nights) * day)
	o.expect(folder, before)
	o.wait(day)
	o.expect(folder, 0)
}

func (o *office) lastRun() apitypes.RetentionRun {
	o.t.Helper()
	r, err := o.service.lastRun(o.t.Context())
	o.must(err)
	return r
}

func (o *office) expectProblem(want apitypes.RetentionProblem) {
	o.t.Helper()
	if r := o.lastRun(); r.Problem != want || r.SkippedMailboxes != 1 {
		o.t.Errorf("the last run is %+v, want the problem %s", r, want)
	}
}
