// Package recovery recovers a lost office. It plans which of the existing operations are needed, and runs them in order.
// It copies no mail and resumes from no record: a plan is whatever the company's state shows to be left.
package recovery

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/mesh/panics"
)

// Failover is the part of failover.Service that has no operation of its own. That type documents the methods.
type Failover interface {
	BestReplicas(ctx context.Context, home *domain.Node) (map[mesh.MailboxID]replicas.Best, error)
	HostTemporarily(ctx context.Context, old *domain.Node, at mesh.NodeID) error
	DNSSteps(lost, to *domain.Node) []string
	DivergedDeleted(ctx context.Context, office mesh.NodeID) ([]string, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	// API returns a client for this office's operations.
	API      func() *api.Client
	Failover Failover
	// CanElect reports whether a master is reachable or can be elected.
	CanElect func() bool
	// Usage returns the size of a mailbox, or false if its home does not respond.
	Usage func(context.Context, *domain.User) (apitypes.MailboxUsage, bool)
	// HasMailbox reports whether a user's home stores the mailbox. It fails if that office cannot be asked.
	HasMailbox func(context.Context, *domain.User) (bool, error)
	// IsArchiving reports whether new mail is archived.
	IsArchiving func() bool
	// NewerBackup returns the time of the backup that is newer than a running office's disk, or zero if there is none.
	NewerBackup func(context.Context, mesh.NodeID) (time.Time, error)
	// NoteRecovered tells a running office that it has got what its backup and replicas had.
	NoteRecovered func(context.Context, mesh.NodeID) error
	// NodeKey reads a machine's key from its backup; see restore.Restorer.NodeKey.
	NodeKey func(context.Context, apitypes.RestoreRequest) (*identity.Key, error)
}

// Service runs one recovery at a time. It is safe for concurrent use.
type Service struct {
	part.Host
	Deps
	begun chan *plan

	mu      sync.Mutex
	current *plan // the last one that was started; its Recovery and isAbandoned are guarded too
}

// New returns a Service. It starts no goroutines.
func New(h part.Host, d Deps) *Service { return &Service{Host: h, Deps: d, begun: make(chan *plan, 1)} }

// Part returns the operations and the loop that runs recoveries.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "recovery",
		Ops: []api.Route{api.PlanRecovery.Handle(s.preview), api.Recover.HandleWithConfirmation(s.confirm, s.start),
			api.RecoveryStatus.Handle(s.status)},
		Run: []func(context.Context) error{s.run},
	}
}

func (s *Service) preview(ctx context.Context, r apitypes.RecoveryRequest) (apitypes.Recovery, error) {
	p, err := s.newPlan(ctx, r)
	if err != nil {
		return apitypes.Recovery{}, err
	}
	return p.Recovery, nil
}

// checkedPlan returns the plan for a request, or the reason why it must not run.
func (s *Service) checkedPlan(ctx context.Context, r apitypes.RecoveryRequest) (*plan, error) {
	p, err := s.newPlan(ctx, r)
	switch {
	case err != nil:
		return nil, err
	case p.IsRehearsal && len(p.deleted) > 0:
		return nil, p.errDeleted()
	case p.IsRehearsal:
		return nil, apitypes.Errorf(apitypes.Conflict, "recovery.reachable", "%s is running, so there is nothing to recover.", p.Office).
			WithNext("If it has only just failed, try again in a few seconds.")
	case p.NeedsPromotion && !r.Promote:
		return nil, errNeedsPromotion()
	case r.Key != "" && !backup.IsKey(r.Key):
		return nil, backup.ExplainWrongKey(r.Key)
	case r.Key != "" && p.NeedsBucketAccess && r.Bucket == nil:
		return nil, apitypes.Errorf(apitypes.Usage, "recovery.bucket", "Enter the access key and the secret key of the bucket %s.",
			backup.BucketURL(s.Company.State()))
	}
	return p, nil
}

// errDeleted explains why the diverged replicas of deleted users are left out.
func (p *plan) errDeleted() error {
	return apitypes.Errorf(apitypes.Conflict, "recovery.deleted",
		"The replicas of these deleted users may contain mail that is missing from their mailboxes: %s.", apitypes.FormatList(p.deleted)).
		WithNext("To keep that mail, restore the users and then recover the office %s. Otherwise it is removed with their mailboxes.", p.Office)
}

func errNeedsPromotion() error {
	return apitypes.Errorf(apitypes.Conflict, apitypes.CodeFailoverNeedsPromotion,
		"No master is reachable, so the recovery must also promote this office.").WithNext("Start the recovery again.")
}

func (s *Service) confirm(ctx context.Context, r apitypes.RecoveryRequest) (q apitypes.Confirmation, err error) {
	p, err := s.checkedPlan(ctx, r)
	if err != nil || !p.isHarmful && !p.replacesKeys {
		return q, err
	}
	q = apitypes.Confirmf("The machine at the office %s will be given up. It can return only by joining again.", p.Office)
	if p.IsTakeover {
		q = apitypes.Confirmf("This machine will become fully trusted. " +
			"It will store the company's secrets, such as all password hashes and keys.")
	} else if !p.isHarmful {
		q = apitypes.Confirmf("The company's keys that only %s had will be replaced.", p.Office)
	} else if p.IsBack {
		q = apitypes.Confirmf("The mailboxes at the office %s will be merged with their replicas. "+
			"Deletions and changes to message flags since its restore are discarded.", p.Office)
	} else if r.Cause == apitypes.LineCut {
		q = apitypes.Confirmf("The users of the office %s will continue from their replicas until it is back.", p.Office)
	} else if !p.lost.Member() {
		q = apitypes.Confirmf("The mailboxes of the revoked office %s will be assigned to other machines.", p.Office)
	}
	if p.replacesKeys {
		q = confirmNewKeys(q)
	}
	q.RequiredInput = p.Office
	if p.NeedsPromotion {
		if err := s.awaitNoMaster(ctx); err != nil {
			return q, err
		}
		promotion, err := api.Promote.FetchConfirmation(ctx, s.API(), apitypes.PromoteRequest{Confirm: true})
		if err != nil {
			return q, err
		}
		q = q.WithLine("No master is reachable, so %s will also be promoted to master.", s.Offices.Name()).WithLine("%v", promotion.TextPhrase())
		for _, line := range promotion.Lines {
			q = q.WithLine("%v", promotion.LinePhrase(line))
		}
		if promotion.RequiredInput != "" {
			q.RequiredInput = promotion.RequiredInput
		}
	}
	return q.WithAction("Recover %s", p.Office), nil
}

// start replaces a recovery that only waits for a new machine, because that can take a day. Otherwise, a repeated
// request returns the progress of the running one.
func (s *Service) start(ctx context.Context, r apitypes.RecoveryRequest) (apitypes.Recovery, error) {
	p, err := s.checkedPlan(ctx, r)
	if err != nil {
		return apitypes.Recovery{}, err
	}
	p.actor, p.Running = apitypes.ActorFromContext(ctx), true
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.current; old != nil && old.Running {
		if old.JoinCommand == "" && strings.EqualFold(old.Office, p.Office) && reflect.DeepEqual(old.request, p.request) {
			return old.snapshot(), nil
		} else if old.JoinCommand == "" {
			return apitypes.Recovery{}, apitypes.Errorf(apitypes.Conflict, "recovery.running", "The recovery of %s is still running.", old.Office).
				WithNext("Try again when it has finished.")
		}
		if old.isAbandoned = true; old.request.NewMachine == r.NewMachine {
			p.token = old.token
		}
	}
	s.current = p
	s.begun <- p // the loop has taken the previous plan, which has ended or is waiting
	return p.snapshot(), nil
}

func (s *Service) status(context.Context) (apitypes.Recovery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return s.loadStatus()
	}
	return s.current.snapshot(), nil
}

func (p *plan) snapshot() apitypes.Recovery {
	r := p.Recovery
	r.Mailboxes = slices.Clone(r.Mailboxes) // the other slices only grow
	return r
}

// update changes what the status of a running plan reports.
func (p *plan) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (s *Service) run(ctx context.Context) error {
	for {
		select {
		case p := <-s.begun:
			err := panics.Catch(s.Log, "recovery", func() error { return p.execute(apitypes.WithActor(ctx, p.actor)) })
			if err != nil {
				s.Log.Warn("recovery stopped", "peer", p.Office, "err", err)
			}
			p.update(func() {
				p.Running, p.Step, p.JoinCommand, p.request.Key = false, "", "", ""
				p.request.Bucket = nil
				if e, ok := errors.AsType[*apitypes.Error](err); ok {
					p.Error, p.Kind = e.Error(), e.Kind
				} else if err != nil {
					p.Error = apitypes.FormatSentence(err.Error())
				}
			})
			if ctx.Err() == nil { // otherwise the saved status already means an interruption
				p.save()
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// poll calls check every second until it reports that it is done or fails.
func poll(ctx context.Context, check func() (isDone bool, err error)) error {
	for {
		if isDone, err := check(); isDone || err != nil {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// retry calls f until it succeeds, fails for a lasting reason, or has failed for the given time.
func retry(ctx context.Context, limit time.Duration, f func() error) error {
	deadline := time.Now().Add(limit)
	return poll(ctx, func() (bool, error) {
		err := f()
		e, isRefusal := errors.AsType[*apitypes.Error](err)
		isLasting := isRefusal && e.Kind != apitypes.Unavailable
		if err != nil && !isLasting && time.Now().Before(deadline) {
			return false, nil
		}
		return true, err
	})
}
