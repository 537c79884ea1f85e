// Package rulejob applies a mail rule to the existing messages of a folder, in the background and
// with undo. It never forwards, replies or expunges. It serves no HTTP; package preferences calls
// it at the user's home office. See DESIGN.md.
package rulejob

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// concurrentBatches limits the load that all jobs together put on an office.
const concurrentBatches = 2

// Errors that the user can act on.
var (
	// ErrRunning means that the mailbox already has a running job.
	ErrRunning = errors.New("a job is already running")
	// ErrOutdated means that the job with the given ID has been replaced, or that its phase does
	// not allow the request.
	ErrOutdated = errors.New("the job has been replaced or is in another phase")
	// ErrNoAction means that the rule would neither move nor mark any message in the chosen folder.
	ErrNoAction = errors.New("the rule does not move or mark messages in this folder")
	// ErrNoTarget means that the folder to which the rule moves messages does not exist.
	ErrNoTarget = errors.New("the rule's folder does not exist")
)

// Deps holds the dependencies of a Service.
type Deps struct {
	// Rows returns the key-value store that holds the jobs.
	Rows func() *rows.Store
	// RuleStore returns the store of mail rules, which also tests messages against a rule.
	RuleStore func() *rules.Store
	// Open opens a mailbox without its owner's shared mailboxes. It fails unless this office hosts the
	// mailbox and its owner is enabled. It is called again for each batch.
	Open func(context.Context, mesh.MailboxID) (access.Mail, error)
	// IsOfficeHost reports whether host is the host name of one of the offices.
	IsOfficeHost func(host string) bool
	Now          func() time.Time
	Log          *slog.Logger
}

// Service applies mail rules to the existing messages of this office's mailboxes, in one background
// job per mailbox. It is safe for concurrent use.
type Service struct {
	d     Deps
	slots chan struct{} // holds a value for each batch in progress
	// ctx outlives the request that starts a job, and ends with Run.
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	workers map[mesh.MailboxID]*worker
}

// worker is the exclusive right to change a mailbox's job.
type worker struct {
	stop chan struct{} // has a value once the user has asked to stop
	done chan struct{} // closed at the end
}

// New returns the Service for this office's mailboxes. The caller must call Run.
func New(d Deps) *Service {
	ctx, cancel := context.WithCancel(context.Background())
	return &Service{d: d, slots: make(chan struct{}, concurrentBatches), ctx: ctx, cancel: cancel, workers: map[mesh.MailboxID]*worker{}}
}

// Run waits until ctx is done, and then interrupts all jobs and waits for them.
func (s *Service) Run(ctx context.Context) error {
	<-ctx.Done()
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}

// Status returns a mailbox's job, or nil if it has none.
func (s *Service) Status(m mesh.MailboxID) (*Job, error) {
	wasRunning := s.worker(m) != nil
	j, err := s.loadJob(m)
	if j != nil {
		j.IsRunning = wasRunning || s.worker(m) != nil // it may have ended or begun while the row was read
	}
	return j, err
}

// Count starts a background job that counts the messages in a folder that match a rule; Status
// reports the result. The new job replaces the mailbox's previous one.
func (s *Service) Count(ctx context.Context, m mesh.MailboxID, rule rules.Rule, folder string) error {
	return s.start(m, func() (*Job, error) {
		mail, err := s.d.Open(ctx, m)
		if err != nil {
			return nil, err
		}
		folders, err := mail.Folders(ctx)
		if err != nil {
			return nil, err
		}
		j, err := newJob(rule, folders, folder)
		if err != nil {
			return nil, err
		}
		j.ID = s.d.Now().UnixNano()
		if previous, _ := s.loadJob(m); previous != nil {
			j.ID = max(j.ID, previous.ID+1)
		}
		return j, s.update(ctx, m, j, func(t *rows.Tx) error { return deleteRows(t, m) })
	})
}

func newJob(rule rules.Rule, folders []access.Folder, name string) (*Job, error) {
	source := findFolder(folders, func(f *access.Folder) bool { return f.Name == name })
	if source == nil {
		return nil, mailstore.ErrNoFolder
	}
	j := &Job{Phase: Counting, Rule: rule, Source: mailstore.FolderNumber(source.UIDValidity), SourceName: name, SourceUse: source.Use,
		Total: source.Messages}
	j.Rule.Then = rules.Action{Read: rule.Then.Read, Flag: rule.Then.Flag, Trash: rule.Then.Trash && source.Use != mailstore.Trash}
	j.Rule.Then.Label = rule.Then.Label
	if to := rule.Then.Folder; to != "" && to != name && !rule.Then.Trash {
		target := findFolder(folders, func(f *access.Folder) bool { return f.Name == to })
		if target == nil {
			return nil, ErrNoTarget
		}
		j.Rule.Then.Folder, j.Target = to, mailstore.FolderNumber(target.UIDValidity)
	}
	if j.Rule.Then == (rules.Action{}) {
		return nil, ErrNoAction
	}
	return j, nil
}

// Apply starts applying a job's rule, in the background, to the messages that the job has counted.
// It also resumes after a stop.
func (s *Service) Apply(ctx context.Context, m mesh.MailboxID, id int64) error {
	return s.resume(ctx, m, id, func(j *Job) bool {
		isAllowed := j.Phase == Counted || j.Phase == Applying
		j.Phase = Applying
		return isAllowed
	})
}

// Undo starts reverting a job's changes in the background. It also resumes an undo that was stopped.
func (s *Service) Undo(ctx context.Context, m mesh.MailboxID, id int64) error {
	return s.resume(ctx, m, id, func(j *Job) bool {
		if !j.CanUndo() {
			return false
		}
		if j.Phase != Undoing { // the next batch may have begun
			j.Phase, j.Batches, j.NextBatch = Undoing, min(j.Batches, j.NextBatch+1), 0
		}
		return true
	})
}

// Stop asks a mailbox's running job to stop after the current batch.
func (s *Service) Stop(m mesh.MailboxID) {
	if w := s.worker(m); w != nil {
		select {
		case w.stop <- struct{}{}:
		default:
		}
	}
}

// Wait blocks until a mailbox has no running job or ctx is done.
func (s *Service) Wait(ctx context.Context, m mesh.MailboxID) {
	if w := s.worker(m); w != nil {
		select {
		case <-w.done:
		case <-ctx.Done():
		}
	}
}

// Discard deletes the record of a job that is not running. Messages that the job has moved or marked
// stay as they are, and the job can no longer be undone.
func (s *Service) Discard(ctx context.Context, m mesh.MailboxID, id int64) error {
	if _, err := s.acquire(m); err != nil {
		return err
	}
	defer s.release(m)
	j, err := s.loadJob(m)
	if err != nil || j == nil {
		return err
	}
	if j.ID != id {
		return ErrOutdated
	}
	return s.d.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error { return deleteRows(t, m) })
}

// resume starts the stored job if advance, which sets the phase, accepts it.
func (s *Service) resume(ctx context.Context, m mesh.MailboxID, id int64, advance func(*Job) bool) error {
	return s.start(m, func() (*Job, error) {
		j, err := s.loadJob(m)
		if err != nil {
			return nil, err
		}
		if j == nil || j.ID != id || !advance(j) {
			return nil, ErrOutdated
		}
		j.StopReason = ""
		return j, s.update(ctx, m, j, nil)
	})
}

// start runs the current phase of the job that prepare returns, in the background.
func (s *Service) start(m mesh.MailboxID, prepare func() (*Job, error)) error {
	w, err := s.acquire(m)
	if err != nil {
		return err
	}
	j, err := prepare()
	if err != nil {
		s.release(m)
		return err
	}
	go func() {
		defer s.release(m)
		r := &run{s: s, mailbox: m, job: j}
		err := panics.Catch(s.d.Log, "mail rule job", func() error { return r.finishPhase(s.ctx, w.stop) })
		if err != nil && s.ctx.Err() == nil {
			s.d.Log.Warn("stopped applying a rule to existing messages", "mailbox", m.String(), "err", err)
		}
	}()
	return nil
}

func (s *Service) worker(m mesh.MailboxID) *worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers[m]
}

func (s *Service) acquire(m mesh.MailboxID) (*worker, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}
	if s.workers[m] != nil {
		return nil, ErrRunning
	}
	s.workers[m] = &worker{stop: make(chan struct{}, 1), done: make(chan struct{})}
	s.wg.Add(1)
	return s.workers[m], nil
}

func (s *Service) release(m mesh.MailboxID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.workers[m].done)
	delete(s.workers, m)
	s.wg.Done()
}
