// Package joiner takes a company's only office, with its users, into another company. It runs
// the steps at the joining office and stores its progress, so that it resumes after a crash:
//
//  1. Offer the users to the other company until an administrator there approves.
//  2. Back up the office.
//  3. Refuse changes to the domain state, and offer the final manifest.
//  4. Store that manifest. This is the point of no return.
//  5. Restart, discard the old company and adopt the key that the other company has approved.
//  6. Join, and have a master candidate create the users.
//
// The mail is not touched and stays in the store. Switchover orders the steps, and Service performs them.
package joiner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
)

// Stage is the progress of an office that is joining another company with its users. The values are
// stored on disk.
type Stage string

// The stages through which an office passes when it joins another company with its users.
const (
	// None means that the office is not joining another company.
	None Stage = ""
	// Waiting means that the office is waiting for the other company's approval or making its backup.
	// It still operates as part of its original company.
	Waiting Stage = "waiting"
	// Canceling means that the request is being withdrawn, and the backup and new key are being
	// deleted. It can follow only Waiting.
	Canceling Stage = "canceling"
	// Leaving means that the office is about to leave its original company, and the join can no
	// longer be canceled. At its next start, the office deletes that company's configuration.
	Leaving Stage = "leaving"
	// Arriving means that the office has left its original company and uses a new node key. Its users
	// may not have been created in the new company yet.
	Arriving Stage = "arriving"
)

// Plan is the stored state of a switchover, in which a company's only office joins another company
// with its users.
type Plan struct {
	Version int `json:"version"` // format version, currently 1
	// Stage is the step that the switchover has reached.
	Stage Stage `json:"stage"`
	// Company is the main domain of the company being joined.
	Company string `json:"company"`
	// Intent holds the address of the company being joined and the other join parameters. Its
	// password is always empty.
	Intent join.Intent `json:"intent"`
	// BackupFolder is the directory to which the office is backed up before it joins.
	BackupFolder string `json:"backup_folder"`
	// BackupKey is the public key with which the backup in BackupFolder is encrypted.
	BackupKey string `json:"backup_key"`
	// Manifest is the final, encoded list of users (a merge.Manifest). It is set from the Leaving
	// stage on. Its secrets are encrypted for the office's new key.
	Manifest []byte `json:"manifest,omitempty"`
}

// Office performs the steps by which this office joins another company with its users. Each step
// must be idempotent, because it is repeated after an error or a crash. A permanent *join.Failure
// cancels the switchover, unless the office has already reached the Leaving stage.
type Office interface {
	// Offer asks the other company to accept this office's users. Once that company has approved the
	// list of users, Offer returns the encoded list. If isFinal is true, a successful call also tells
	// the company that the list is final, so that it will admit the office.
	Offer(ctx context.Context, p Plan, isFinal bool) (manifest []byte, err error)
	// Withdraw cancels the request that Offer made to the other company.
	Withdraw(ctx context.Context, p Plan) error
	// BackUp creates or updates the backup of this office in p.BackupFolder.
	BackUp(ctx context.Context, p Plan) error
	// Freeze makes the office refuse changes to the company configuration, and returns once the
	// changes in progress have been applied. The caller must call thaw to allow changes again, even
	// after an error.
	Freeze(ctx context.Context) (thaw func(), err error)
	// Discard deletes the backup and the new node key that were prepared for a canceled switchover.
	Discard(p Plan) error
	// Restart restarts this office's node.
	Restart()
	// Leave takes the office out of its original company: it deletes that company's configuration and
	// installs the new node key. It is called at startup, before the node opens its storage.
	Leave(p Plan) error
	// Complete finishes the join by asking the other company to create the users in p.Manifest. It
	// returns nil once this office is a member of that company and its configuration includes all of
	// those users.
	Complete(ctx context.Context, p Plan) error
}

// Switchover moves a company's only office, with its users, into another company. It stores its
// progress, so that it can resume after a crash. It is safe for concurrent use.
type Switchover struct {
	h       part.Host
	office  Office
	report  func(line string)
	started task.Signal // Start has stored a plan

	mu         sync.Mutex // guards what follows
	plan       Plan
	isStarting bool
	job        *job // nil if there is no plan
}

// job is the work on one plan up to the point of no return.
type job struct {
	canceled context.Context
	cancel   context.CancelFunc
	ended    chan struct{}
	// cancelErr is the result of Cancel. It is set before ended is closed.
	cancelErr error
}

// New returns a Switchover that passes each line of progress for the administrator to report, which must not block.
// Call Open before any other method except Plan.
func New(h part.Host, office Office, report func(line string)) *Switchover {
	return &Switchover{h: h, office: office, report: report}
}

// PlanFile is the file in the data directory that holds the Plan.
const PlanFile = "switchover.json"

func (s *Switchover) path() string { return filepath.Join(s.h.Config.DataDir, PlanFile) }

// Open loads the stored Plan, if there is one. If the stage is Leaving, Open deletes the former
// company's configuration (see Office.Leave) and advances to Arriving.
func (s *Switchover) Open() error {
	b, err := s.h.Env.Files.Read(s.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var p Plan
	if err == nil {
		err = json.Unmarshal(b, &p)
	}
	if err == nil && p.Version != 1 {
		err = fmt.Errorf("unsupported format %d", p.Version)
	}
	if err != nil {
		return fmt.Errorf("load the progress of joining another company: %w", err)
	}
	if s.set(p); p.Stage != Leaving {
		return nil
	}
	if err := s.office.Leave(p); err != nil {
		return fmt.Errorf("discard the former company: %w", err)
	}
	p.Stage = Arriving
	return s.store(p)
}

// Plan returns the state of the switchover in progress. Its Stage is None if there is no switchover.
func (s *Switchover) Plan() Plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.plan
}

func (s *Switchover) set(p Plan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.plan = p; {
	case p.Stage == None:
		s.job = nil
	case s.job == nil:
		s.job = &job{ended: make(chan struct{})}
		s.job.canceled, s.job.cancel = context.WithCancel(context.Background())
	}
}

func (s *Switchover) store(p Plan) error {
	p.Version = 1
	b, err := json.MarshalIndent(p, "", "  ")
	if err == nil {
		err = s.h.Env.Files.Write(s.path(), b, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the progress of joining another company: %w", err)
	}
	s.set(p)
	return nil
}

// ErrBusy is returned while an earlier switchover is in progress.
var ErrBusy = &apitypes.Error{Kind: apitypes.Conflict, Code: "join.busy", Text: "This office is already joining another company.",
	NextStep: "To cancel the join, run: posthouse join --cancel."}

// Start begins a switchover with the plan that prepare returns, unless one is in progress.
func (s *Switchover) Start(prepare func() (Plan, error)) error {
	s.mu.Lock()
	if s.isStarting || s.plan.Stage != None {
		s.mu.Unlock()
		return ErrBusy
	}
	s.isStarting = true
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.isStarting = false
		s.mu.Unlock()
	}()
	p, err := prepare()
	if err != nil {
		return err
	}
	p.Stage, p.Intent.Password = Waiting, ""
	s.h.Alerts.Clear(alerts.JoinFailed, alertSubject)
	if err := s.store(p); err != nil {
		return err
	}
	s.started.Notify()
	return nil
}

// Redirect continues the join at another address of the same company, in case the original office has
// moved or failed. It replaces the stored join parameters with in. The stage must be Arriving.
func (s *Switchover) Redirect(in join.Intent) error {
	p := s.Plan()
	p.Intent = in
	return s.store(p)
}

var errTooLate = &apitypes.Error{Kind: apitypes.Conflict, Code: "join.too-late",
	Text:     "The join can no longer be canceled because this office has already left its former company.",
	NextStep: "Wait until this server has finished joining, or restore the backup that was made beforehand."}

// Cancel aborts the switchover and waits until its preparations have been undone. It fails if the
// switchover has already reached the Leaving stage.
func (s *Switchover) Cancel(ctx context.Context) error {
	s.mu.Lock()
	j, stage := s.job, s.plan.Stage
	s.mu.Unlock()
	switch stage {
	case None:
		return apitypes.Errorf(apitypes.NotFound, "join.none", "This office is not bringing its users to another company.")
	case Leaving, Arriving:
		return errTooLate
	}
	j.cancel()
	select {
	case <-j.ended:
		return j.cancelErr
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
