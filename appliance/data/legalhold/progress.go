package legalhold

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/transport/archive"
)

// This file schedules the passes over this office's held mailboxes, and answers what they have covered. Nothing of that is stored:
// the archive itself says what it has, so no restore or failover can make the two disagree.

const (
	nightlyHour = 2
	retryDelay  = time.Minute
	// copyWait is how long CopyNow waits. It is within api.OfficeTimeout.
	copyWait = 3 * time.Second
	// clockMargin is how far the clock of a hold's home may be behind that of the office that added it.
	clockMargin = 48 * time.Hour
)

// errFailed is the error of the task. It says nothing, because lower administrators see the task's alert.
var errFailed = errors.New("the log has the details")

// term is a period in which this office holds a mailbox without interruption. What it has learned is void in the next one.
type term struct {
	since       int64
	homeVersion uint64
	epoch       uint64 // rises when the office loses data
	isDeleted   bool
}

// progress is the state of one held mailbox at this office. Service.mu guards it, but only the task changes it.
type progress struct {
	term term
	// sums has the content that the archive holds for the mailbox. It is nil until the archive has been read.
	sums map[[sha256.Size]byte]bool
	// records has the log records of the messages that are known to be among sums.
	records   map[uint64]bool
	state     apitypes.HoldState
	problem   string
	copiedAt  time.Time // when the last finished pass began
	triedAt   time.Time
	hasFailed bool
	request   int // the value of Service.requests when the last pass began
}

// termOf returns the current term of a hold, or false if this office has no part in it. Once the company has forgotten a user,
// every office with a copy of the mailbox has.
func (s *Service) termOf(h hold) (term, bool) {
	epoch, _ := s.h.Store.Rows().Epoch() // a store that cannot be read fails the pass too
	u, isKnown := s.state.UserByMailbox(h.Mailbox)
	if !isKnown {
		return term{since: h.Since, epoch: epoch, isDeleted: true}, s.h.Store.Mail().Has(h.Mailbox)
	}
	return term{since: h.Since, homeVersion: u.HomeVersion, epoch: epoch, isDeleted: u.Deleted != 0}, u.Home == s.h.Offices.Self()
}

// current returns a copy of a hold's progress in its current term. Its maps must not be used.
func (s *Service) current(h hold) (_ progress, items int, isLocal bool) {
	t, isLocal := s.termOf(h)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.local[h.Mailbox]
	if !isLocal || p == nil || p.term != t {
		return progress{term: t, state: apitypes.HoldPending}, 0, isLocal
	}

	now := *p
	if p.request < s.requests && p.state != apitypes.HoldClosed {
		now.state = apitypes.HoldPending
	}
	return now, len(p.sums), true
}

// NeedsMailbox reports whether a hold forbids erasing this office's copy of a mailbox: no complete pass has followed the user's deletion.
func (s *Service) NeedsMailbox(m mesh.MailboxID) bool {
	h, isHeld := s.holdOf(m)
	if !isHeld {
		return false
	}
	p, _, _ := s.current(h)
	return !p.term.isDeleted || p.state != apitypes.HoldActive
}

// NeedsMessage reports whether a hold forbids erasing the message in a log record, because the archive may lack it.
func (s *Service) NeedsMessage(m mesh.MailboxID, record uint64) bool {
	h, isHeld := s.holdOf(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.local[m]
	return isHeld && (p == nil || p.term.since != h.Since || !p.records[record])
}

// PrepareErasure calls CopyNow if a hold needs the message in a log record, and reports whether it may be erased then.
func (s *Service) PrepareErasure(ctx context.Context, m mesh.MailboxID, record uint64) bool {
	if s.NeedsMessage(m, record) {
		s.CopyNow(ctx)
	}
	return !s.NeedsMessage(m, record)
}

// report describes this office's held mailboxes.
func (s *Service) report() []apitypes.HoldProgress {
	all := []apitypes.HoldProgress{}
	for _, h := range s.all() {
		if p, items, isLocal := s.current(h); isLocal {
			all = append(all, apitypes.HoldProgress{Mailbox: h.Mailbox.String(), State: p.state, CopiedAt: p.copiedAt, Items: items,
				Problem: p.problem})
		}
	}
	return all
}

func isPending(p apitypes.HoldProgress) bool { return p.State == apitypes.HoldPending }

// listHere implements api.OfficeHolds.
func (s *Service) listHere(ctx context.Context, q apitypes.HoldQuery) ([]apitypes.HoldProgress, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	if q.CopyNow {
		s.CopyNow(ctx)
	}
	return s.report(), nil
}

// CopyNow begins a pass over this office's held mailboxes, and waits a few seconds for it.
func (s *Service) CopyNow(ctx context.Context) {
	s.mu.Lock()
	s.requests++
	s.mu.Unlock()
	s.wake.Notify()

	ctx, cancel := context.WithTimeout(ctx, copyWait)
	defer cancel()
	for slices.ContainsFunc(s.report(), isPending) {
		select {
		case <-time.After(copyWait / 100):
		case <-ctx.Done():
			return
		}
	}
}

// leaving implements part.Part.RemovalBlocker.
func (s *Service) leaving(_ context.Context, office mesh.NodeID) (string, error) {
	isOpen := func(p apitypes.HoldProgress) bool {
		return p.State != apitypes.HoldActive && p.State != apitypes.HoldClosed
	}
	if office == s.h.Offices.Self() && slices.ContainsFunc(s.report(), isOpen) {
		return "messages that have not been archived yet", nil
	}
	return "", nil
}

// copyDue is the step of the task. It makes the passes that are due.
func (s *Service) copyDue(ctx context.Context) (next time.Duration, failure error) {
	if err := s.saveSince(ctx); err != nil {
		s.h.Log.Warn("cannot store the start of the oldest legal hold", "err", err)
	}
	holds := s.beginTerms()
	if len(holds) == 0 {
		return task.UntilWoken, nil
	}
	if err := s.loadSums(ctx, holds); err != nil {
		s.h.Log.Error("cannot read the held items in the archive", "err", err)
		return 0, errFailed
	}

	next = time.Hour // timers do not follow the clock
	for _, h := range holds {
		p := s.local[h.Mailbox]
		if s.untilDue(p) <= 0 {
			s.makePass(ctx, h, p)
		}
		if p.state == apitypes.HoldIncomplete {
			failure = errFailed
		}
		next = min(next, s.untilDue(p))
	}
	return max(next, time.Millisecond), failure
}

// beginTerms returns this office's holds, and gives each a progress for its current term.
func (s *Service) beginTerms() (holds []hold) {
	terms := map[mesh.MailboxID]term{}
	for _, h := range s.all() {
		if t, isLocal := s.termOf(h); isLocal {
			holds = append(holds, h)
			terms[h.Mailbox] = t
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.local, func(m mesh.MailboxID, p *progress) bool { return terms[m] != p.term })
	for m, t := range terms {
		if s.local[m] == nil {
			s.local[m] = &progress{term: t, records: map[uint64]bool{}, state: apitypes.HoldPending}
		}
	}
	return holds
}

// loadSums finds out what the archive has of the mailboxes whose term has just begun. It believes this office's own archive, and its
// copies of those of a mailbox's former homes.
func (s *Service) loadSums(ctx context.Context, holds []hold) error {
	sums := map[mesh.MailboxID]map[[sha256.Size]byte]bool{}
	homes := map[mesh.MailboxID][]mesh.NodeID{}
	since := s.h.Now().Unix()
	for _, h := range holds {
		if s.local[h.Mailbox].sums != nil {
			continue
		}
		sums[h.Mailbox] = map[[sha256.Size]byte]bool{}
		homes[h.Mailbox] = []mesh.NodeID{s.h.Offices.Self()}
		if u, ok := s.state.UserByMailbox(h.Mailbox); ok {
			homes[h.Mailbox] = append(homes[h.Mailbox], u.Before...)
		}
		since = min(since, h.Since)
	}
	if len(sums) == 0 {
		return nil
	}

	offices := slices.Concat(slices.Collect(maps.Values(homes))...)
	err := s.d.Archive.EachHeld(ctx, time.Unix(since, 0).Add(-clockMargin), offices, func(office mesh.NodeID, x *archive.Record) {
		if len(x.Mailboxes) == 1 && slices.Contains(homes[x.Mailboxes[0]], office) {
			sums[x.Mailboxes[0]][x.Held.Sum] = true
		}
	})
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for m, known := range sums {
		s.local[m].sums = known
	}
	return nil
}

// untilDue returns the time until a mailbox's next pass.
func (s *Service) untilDue(p *progress) time.Duration {
	s.mu.Lock()
	isRequested := p.request < s.requests
	s.mu.Unlock()

	now := s.h.Company.Now()
	switch {
	case isRequested || p.triedAt.IsZero() || now.Before(p.triedAt):
		return 0
	case p.hasFailed:
		return p.triedAt.Add(retryDelay).Sub(now)
	}
	return task.NextAt(p.triedAt.In(now.Location()), nightlyHour).Sub(now)
}

// makePass copies a mailbox, and notes the outcome.
func (s *Service) makePass(ctx context.Context, h hold, p *progress) {
	began := s.h.Now()
	s.mu.Lock()
	request := s.requests
	s.mu.Unlock()

	damaged, err := s.copyMailbox(ctx, h, p)
	state, problem := apitypes.HoldIncomplete, ""
	switch {
	case errors.Is(err, errNotReady) || ctx.Err() != nil:
		state = apitypes.HoldPending
	case errors.Is(err, errGone):
		state = apitypes.HoldClosed
		err = nil
	case errors.Is(err, errNoSpace):
		problem = "The disk is too full to copy the mailbox."
	case err != nil:
		problem = apitypes.FormatSentence(err.Error())
	case damaged > 0:
		problem = "Some messages are damaged, and cannot be copied."
	default:
		state = apitypes.HoldActive
	}
	if problem != "" {
		s.h.Log.Error("cannot copy a mailbox for its legal hold", "mailbox", h.Mailbox.String(), "err", problem)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	p.state = state
	p.problem = problem
	p.request = request
	p.triedAt = began
	p.hasFailed = err != nil
	if err == nil && state != apitypes.HoldClosed {
		p.copiedAt = began
	}
}
