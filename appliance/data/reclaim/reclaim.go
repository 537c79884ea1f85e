// Package reclaim shows what fills an office's disk, and lets an administrator erase deleted data now instead of by its
// usual day. Package localstore does the same by itself, slowly.
package reclaim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	// bytesPerSecond leaves a slow disk half of its speed.
	bytesPerSecond = 64 << 20
	// backupPoll is how often a reclaim that has yielded to a backup tries again.
	backupPoll = 10 * time.Second
	// copyWait is how long a request waits for the last deletions to reach the copies. It is within api.OfficeTimeout.
	copyWait = 4 * time.Second
	// logPercent is the share of the work that the message log usually takes.
	logPercent = 80
)

var lastReclaim = laststatus.Key[*apitypes.DiskReclaim]("reclaim")

// Deps holds the dependencies of a Service.
type Deps struct {
	// EraseMailbox is hosted.Mailboxes.Erase.
	EraseMailbox func(context.Context, mesh.MailboxID) error
	// IsOwnerless is hosted.Mailboxes.IsOwnerless.
	IsOwnerless func(mesh.MailboxID) bool
	// IsHeld reports whether a mailbox is on legal hold.
	IsHeld func(mesh.MailboxID) bool
	// CopyHeld archives what is new in this office's held mailboxes, and waits a few seconds for that.
	CopyHeld func(context.Context)
	// NoteGivenUp tells users that the messages that they deleted up to a day may be gone.
	NoteGivenUp func(context.Context, time.Time) error
	// OutgoingReplicas describes the replicas of this office's mailboxes.
	OutgoingReplicas func() []replicas.Outgoing
	// PublishedKinds are the kinds of pieces, named KIND/MAILBOX, that a home withdraws when the mailbox's user is deleted.
	PublishedKinds []string
	// CleanIndexes removes permanently deleted messages from the search indexes and caches.
	CleanIndexes func(context.Context) error
	// EraseIndexes is localstore.Store.EraseIndexes.
	EraseIndexes func(context.Context, journal.TidyOptions) error
}

// Service measures and reclaims this office's disk. It is safe for concurrent use.
type Service struct {
	h part.Host
	d Deps

	wake  task.Signal
	meter meter

	mu sync.Mutex // orders the changes of lastReclaim
}

// New returns a Service. It starts no background work.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d} }

// Part returns the operations, and the tasks that measure and reclaim.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "reclaim",
		Ops: []api.Route{
			api.DiskUsage.Handle(s.usage), api.OfficeDiskUsage.Handle(s.localUsage),
			api.ReclaimDisk.HandleWithConfirmation(s.confirm, s.start), api.ReclaimOfficeDisk.Handle(api.NoResult(s.startLocally)),
		},
		Tasks: []task.Task{
			{Name: "disk measurement", Delay: task.UntilWoken, Wake: &s.meter.wake, Step: s.measureStep},
			{Name: "disk reclaim", Wake: &s.wake, Step: s.step},
		},
	}
}

// startLocally implements api.ReclaimOfficeDisk. It deletes what the request names, and leaves the erasure to step.
func (s *Service) startLocally(ctx context.Context, r apitypes.OfficeReclaimRequest) error {
	if err := s.h.Lifecycle.CheckReady(); err != nil {
		return err
	}
	if err := s.delete(context.WithoutCancel(ctx), r); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, copyWait)
	defer cancel()
	stillPublished := await(ctx, func() error { return s.checkWithdrawn(r) }) // the rest is erased even so

	s.mu.Lock()
	lastReclaim.Set(s.h.LastStatus, &apitypes.DiskReclaim{StartedAt: s.h.Now()})
	s.mu.Unlock()
	s.meter.expire()
	s.wake.Notify()

	replicaBehind := await(ctx, func() error { return s.checkReplica(r.Mailbox) })
	return cmp.Or(stillPublished, replicaBehind)
}

// await repeats check until it passes or ctx ends, and returns its last result.
func await(ctx context.Context, check func() error) error {
	for {
		err := check()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(copyWait / 40)
	}
}

// checkWithdrawn fails while this office stores what any office has published for the mailbox that r erases. The erasure
// would keep those rows, because they are not deleted yet.
func (s *Service) checkWithdrawn(r apitypes.OfficeReclaimRequest) error {
	if r.Mailbox == "" || r.DeletedMail {
		return nil
	}

	for _, office := range s.h.Company.State().Members() {
		for _, kind := range s.d.PublishedKinds {
			if _, isStored := s.h.Store.Publisher().Get(office.ID, kind+"/"+r.Mailbox); isStored {
				return apitypes.Errorf(apitypes.Conflict, "reclaim.published",
					"The office %s has not withdrawn that user's calendar data yet. Repeat this when it is online and updated.", office.Name)
			}
		}
	}
	return nil
}

// checkReplica fails until a mailbox's replica has all deletions, so that its office can erase them next. The caller learns of
// an office that is offline by itself.
func (s *Service) checkReplica(mailbox string) error {
	isBehind := func(r replicas.Outgoing) bool {
		return r.Mailbox.String() == mailbox && r.Lag > 0 && s.h.Offices.IsOnline(r.Office)
	}
	if slices.ContainsFunc(s.d.OutgoingReplicas(), isBehind) {
		return apitypes.Errorf(apitypes.Conflict, "reclaim.replica", "The mailbox's replica is not up to date yet. Repeat this later.")
	}
	return nil
}

// Last returns the state of the running or the last reclaim, or nil.
func (s *Service) Last() *apitypes.DiskReclaim { return lastReclaim.Get(s.h.LastStatus) }

func (s *Service) delete(ctx context.Context, r apitypes.OfficeReclaimRequest) error {
	if r.Mailbox == "" && !r.DeletedMail {
		return nil
	}
	if r.Mailbox == "" {
		s.d.CopyHeld(ctx) // a message that is not copied by then stays recoverable
		if err := s.d.NoteGivenUp(ctx, s.h.Now()); err != nil {
			return err
		}
		_, err := s.h.Store.Mail().GiveUp(ctx, func(mesh.MailboxID) bool { return true })
		return err
	}

	mailbox, err := parseMailbox(r.Mailbox)
	if err != nil {
		return err
	}
	if !r.DeletedMail {
		if err := s.d.EraseMailbox(ctx, mailbox); err != nil { // it leaves the safeguarded messages
			return err
		}
	}
	_, err = s.h.Store.Mail().GiveUp(ctx, func(m mesh.MailboxID) bool { return m == mailbox })
	return err
}

// step continues the reclaim, also after a restart. A new request makes it start over.
func (s *Service) step(ctx context.Context) (time.Duration, error) {
	job := s.Last()
	if !job.IsRunning() {
		return task.UntilWoken, nil
	}

	err := s.erase(ctx, job)
	switch {
	case ctx.Err() != nil:
		return 0, nil
	case errors.Is(err, journal.ErrBusy):
		s.save(job)
		return backupPoll, nil
	case errors.Is(err, kv.ErrNoSpace), errors.Is(err, transport.ErrNoSpace):
		job.Error = "The disk is too full to erase everything. Free up more space, and reclaim again."
	case err != nil:
		job.Error = apitypes.FormatSentence(err.Error())
	}
	job.Percent = 100
	job.FinishedAt = s.h.Now()
	s.meter.expire()
	s.save(job)
	return 0, nil
}

// erase compacts the log, and then rewrites the indexes.
func (s *Service) erase(ctx context.Context, job *apitypes.DiskReclaim) error {
	j := s.h.Store.Journal()
	opt := journal.TidyOptions{Force: true, Rate: bytesPerSecond, Progress: func(done, total int) {
		job.Percent = max(job.Percent, logPercent*done/total)
		s.save(job)
	}}
	compact := func() error {
		tidied, err := j.Tidy(ctx, opt)
		if err == nil {
			job.FreedBytes += max(tidied.Before-tidied.After, 0)
		}
		return err
	}

	if j.View().Full() { // such a pass only frees space
		if err := compact(); err != nil {
			return err
		}
	}
	if j.View().Shortfall() > 0 {
		return kv.ErrNoSpace
	}
	if err := compact(); err != nil {
		return err
	}

	opt.Progress(1, 1)
	if err := s.d.CleanIndexes(ctx); err != nil {
		return err
	}
	return s.d.EraseIndexes(ctx, opt)
}

// save stores the state of a job, unless a later request has replaced it.
func (s *Service) save(job *apitypes.DiskReclaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.Last(); last != nil && last.StartedAt.Equal(job.StartedAt) {
		lastReclaim.Set(s.h.LastStatus, job)
	}
}
