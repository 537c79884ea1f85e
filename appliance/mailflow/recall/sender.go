package recall

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// This file is the role of the sender's home, which stores the request and retries it.

const (
	// pageTimeout is how long each of the two steps of Recall waits for other offices. A user is waiting.
	pageTimeout = 3 * time.Second
	// retryTimeout leaves time for a slow line and a large group.
	retryTimeout = time.Minute
	// retryInterval applies between events, such as an office's return, that cause a retry at once.
	retryInterval = 30 * time.Second
	// idleInterval is how soon a pending recall is noticed that a restore has added.
	idleInterval = time.Hour
)

// begin finds a message and stores the request to recall it.
func (s *Service) begin(ctx context.Context, sender mesh.MailboxID, key mesh.ID) (*recall, error) {
	if !s.IsEnabled() {
		return nil, ErrDisabled
	}
	self := s.h.Offices.Self()
	r := &recall{RequestedAt: s.h.Now().Unix(), Unanswered: []mesh.NodeID{self}}
	if s.search(ctx, sender, key, r, pageTimeout); len(r.Unanswered) > 0 {
		return nil, ErrBusy
	}
	if r.Failure == notFound {
		r.Failure = ""
		for _, x := range s.h.Company.State().Members() {
			if x.ID != self {
				r.Unanswered = append(r.Unanswered, x.ID)
			}
		}
		s.search(ctx, sender, key, r, pageTimeout)
	}
	if r.Failure != "" {
		return nil, r.Failure.err()
	}
	return r, s.update(ctx, sender, func(t *rows.Tx) error {
		all, err := loadAll[recall](t, recallsPrefix(sender))
		if err != nil || all[key.String()] != nil {
			return err
		}
		if maps.DeleteFunc(all, func(_ string, r *recall) bool { return !r.isPending() }); len(all) >= MaxPending {
			return ErrTooMany
		}
		return put(t, recallsPrefix(sender)+key.String(), r)
	})
}

// search asks the offices in r.Unanswered whether they accepted the message, and updates r.
func (s *Service) search(ctx context.Context, sender mesh.MailboxID, key mesh.ID, r *recall, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	q := &request{Sender: sender, Key: key, AgeSeconds: s.secondsSince(r.RequestedAt)}
	offices := r.Unanswered
	responses, errs := make([]*response, len(offices)), make([]error, len(offices))
	var wg sync.WaitGroup
	for i, office := range offices {
		wg.Go(func() { responses[i], errs[i] = s.call(ctx, office, findPath, q) })
	}
	wg.Wait()
	r.Unanswered = nil
	isTooLate := false
	for i, office := range offices {
		if errs[i] != nil {
			if !errors.Is(errs[i], errRemoved) {
				r.Unanswered = append(r.Unanswered, office)
			}
			continue
		}
		isTooLate = isTooLate || responses[i].IsTooLate
		for _, x := range responses[i].Submissions {
			if x != nil {
				// An office speaks only for the messages that it accepted, and its clock may differ.
				x.Origin, x.SentAt, x.States = office, x.SentAt+s.h.Now().Unix()-responses[i].Now, nil
				r.Submissions = append(r.Submissions, x)
			}
		}
	}
	switch {
	case len(r.Submissions) > 0:
		r.Unanswered = nil
	case isTooLate:
		r.Unanswered, r.Failure = nil, tooLate
	case len(r.Unanswered) == 0:
		r.Failure = notFound
	}
}

// withdrawPending makes one attempt for each pending recipient, and stores the final outcomes.
func (s *Service) withdrawPending(ctx context.Context, sender mesh.MailboxID, key mesh.ID, r *recall, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	outcomes := map[identity]states{}
	var wg sync.WaitGroup
	for _, x := range r.Submissions {
		wg.Go(func() {
			var relay *request
			if !s.mayWithdraw(s.h.Offices.Self(), x.Origin) {
				relay = &request{Sender: sender, Key: key}
			}
			if final := s.askHomes(limited, x, x.pending(), relay); len(final) > 0 {
				mu.Lock()
				defer mu.Unlock()
				outcomes[x.identity] = final
			}
		})
	}
	if wg.Wait(); len(outcomes) == 0 {
		return nil
	}
	return s.changeRecall(ctx, sender, key, func(r *recall) {
		for _, x := range r.Submissions {
			if final := outcomes[x.identity]; final != nil {
				maps.Copy(final, x.States) // the first final outcome stands
				x.States = final
			}
		}
	})
}

// askHomes asks the homes of mailboxes to withdraw a message, and returns the final outcomes. If relay
// is not nil, it names the sender and the message, and the requests go through the message's origin.
func (s *Service) askHomes(ctx context.Context, x *submission, mailboxes []mesh.MailboxID, relay *request) states {
	final, byHome := states{}, map[mesh.NodeID][]mesh.MailboxID{}
	for _, m := range mailboxes {
		if u, ok := s.user(m); ok {
			byHome[u.Home] = append(byHome[u.Home], m)
		} else {
			final[m] = NoCopy
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for home, hosted := range byHome {
		wg.Go(func() {
			for batch := range slices.Chunk(hosted, maxMailboxes) {
				outcome := s.askHome(ctx, home, x, batch, relay)
				mu.Lock()
				for _, m := range batch { // an office speaks only for the mailboxes that it was asked about
					if state := outcome(m); state != Pending && state.precedence() >= 0 {
						final[m] = state
					}
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return final
}

// askHome makes one request, and returns a function that gives the outcome for each of its mailboxes.
func (s *Service) askHome(ctx context.Context, home mesh.NodeID, x *submission, mailboxes []mesh.MailboxID,
	relay *request) func(mesh.MailboxID) State {
	office, path := home, withdrawPath
	q := &request{ID: x.ID, Origin: x.Origin, AgeSeconds: s.secondsSince(x.SentAt), Mailboxes: mailboxes}
	if relay != nil {
		office, path, q.Sender, q.Key = x.Origin, relayPath, relay.Sender, relay.Key
	}
	r, err := s.call(ctx, office, path, q)
	return func(m mesh.MailboxID) State {
		switch {
		case err == nil:
			return r.States[m]
		case relay != nil && errors.Is(err, errRemoved):
			return Failed
		}
		return Pending
	}
}

// retryAndSweep retries pending recalls, and deletes expired rows once a day.
func (s *Service) retryAndSweep(ctx context.Context) (next time.Duration, _ error) {
	if err := s.h.Company.WaitUntilReady(ctx); err != nil {
		return 0, err
	}
	next = idleInterval
	for _, m := range s.hostedMailboxes() {
		if s.retryAll(ctx, m) {
			next = retryInterval
		}
	}
	if time.Since(s.swept) >= day {
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			s.h.Log.Info("cannot delete expired recall records; will retry", "err", err)
		}
		s.swept = time.Now()
	}
	return next, nil
}

// retryAll makes one attempt at each pending recall of a mailbox, and reports whether there may be any.
func (s *Service) retryAll(ctx context.Context, sender mesh.MailboxID) (hadPending bool) {
	all, err := loadAll[recall](s.h.Store.Rows(), recallsPrefix(sender))
	for name, r := range all {
		if key, invalid := mesh.ParseID(name); invalid == nil && r.isPending() {
			hadPending, err = true, errors.Join(err, s.retry(ctx, sender, key, r))
		}
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrBusy) {
		s.h.Log.Warn("cannot continue a recall; will retry", "mailbox", sender.String(), "err", err)
	}
	return hadPending || err != nil
}

func (s *Service) retry(ctx context.Context, sender mesh.MailboxID, key mesh.ID, r *recall) error {
	if before := len(r.Unanswered); before > 0 {
		if s.search(ctx, sender, key, r, retryTimeout); len(r.Unanswered) < before {
			if err := s.changeRecall(ctx, sender, key, func(stored *recall) { *stored = *r }); err != nil {
				return err
			}
		}
	}
	err := s.withdrawPending(ctx, sender, key, r, retryTimeout)
	if err != nil || ctx.Err() != nil || s.h.Now().Sub(time.Unix(r.RequestedAt, 0)) < retryPeriod {
		return err
	}
	return s.changeRecall(ctx, sender, key, (*recall).giveUp)
}

func (r *recall) giveUp() {
	if len(r.Unanswered) > 0 {
		r.Unanswered, r.Failure = nil, unreachable
	}
	for _, x := range r.Submissions {
		final := states{}
		for _, m := range x.pending() {
			final[m] = Failed
		}
		maps.Copy(final, x.States)
		x.States = final
	}
}
