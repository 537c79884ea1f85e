package collect

import (
	"context"
	"time"

	"posthouse/appliance/core/apitypes"
)

// trialTimeout covers the sign-in and the listing of a large inbox.
const trialTimeout = time.Minute

// trial is the result of testing an account before it is saved.
type trial struct {
	// listing waits here until the home has it.
	listing    *oldListing
	nextSignIn time.Time
}

// try does all that a run does before it retrieves a message. An empty password stands for the stored one.
func (s *Service) try(ctx context.Context, a account, password string) (*trial, error) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	to, exists := s.state.UserOrDeleted(a.To)
	if !exists {
		return nil, errNoRecipient
	}
	if password == "" {
		stored, err := passwords.For(a.id()).Open(s.state)
		if err != nil {
			return nil, err
		}
		password = string(stored)
	}

	inbox, err := s.open(ctx, a, password)
	if err != nil {
		return nil, err
	}
	defer inbox.Abort()
	t := &trial{nextSignIn: time.Now().Add(inbox.LoginDelay())}
	listed, err := inbox.List()
	if err != nil {
		return nil, err
	}
	t.listing = &oldListing{matchQuery: newMatchQuery(a, to.Mailbox, listed)}

	if a.Delete {
		if err := inbox.CheckWritable(); err != nil {
			return nil, err
		}
	}
	return t, inbox.Close()
}

// skipOldMail stores the listing at the home at once. The first run could not tell what has arrived since.
func (s *Service) skipOldMail(ctx context.Context, a account, t *trial) error {
	t.listing.IsSkipped = true
	to, exists := s.state.UserOrDeleted(a.To)
	if !exists {
		return errNoRecipient
	}
	if _, err := oldCall.Local(s.serveOld).Do(ctx, s.h.Offices, to.Home, *t.listing); err != nil {
		s.h.Log.Info("cannot store the listing of old mail", "mailbox", a.Name, "err", err)
		return apitypes.Errorf(apitypes.Unavailable, "collect.only-new",
			"To collect only new messages, %s must be reachable and run the current version of Posthouse.", s.state.NodeName(to.Home))
	}
	return nil
}

// shareOldListing gives the home the listing of a saved account's test, which a restart of this office would lose. New mail
// would then count as old. After a failure, the first run tries again.
func (s *Service) shareOldListing(ctx context.Context, a account) {
	listing := s.testedListing(a)
	to, exists := s.state.User(a.To)
	if listing == nil || listing.IsSkipped || !exists {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	if _, err := oldCall.Local(s.serveOld).Do(ctx, s.h.Offices, to.Home, *listing); err != nil {
		s.h.Log.Info("cannot store the listing of old mail", "mailbox", a.Name, "err", err)
	}
}

// testedListing returns the listing from when an account's mail was declared old, or nil.
func (s *Service) testedListing(a account) *oldListing {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.trials[a.id()]; t != nil && t.listing.Since == a.Since {
		return t.listing
	}
	return nil
}

func (s *Service) forgetTrial(a account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.trials, a.id())
}
