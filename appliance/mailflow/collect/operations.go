package collect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh/domain"
)

const (
	defaultIntervalMinutes = 5
	maxIntervalMinutes     = 24 * 60
	maxNameRunes           = 60
	statusTimeout          = 3 * time.Second
)

// atMaster returns a handler that performs op at the master, which is the office that must reach the provider.
func atMaster[Q, R any](s *Service, op api.Op[Q, R], perform func(context.Context, Q) (R, error)) func(context.Context, Q) (R, error) {
	return func(ctx context.Context, q Q) (response R, _ error) {
		isLocal, err := s.h.Offices.CallMaster(api.WithConfirmer(ctx, nil), func(ctx context.Context, master *api.Client) (err error) {
			response, err = op.Call(ctx, master, q)
			return err
		})
		if isLocal {
			return perform(ctx, q)
		}
		return response, err
	}
}

func (s *Service) describe(a account) apitypes.CollectedMailbox {
	out := apitypes.CollectedMailbox{Name: a.Name, Server: a.Server, User: a.User, Fingerprint: a.Fingerprint,
		IntervalMinutes: a.IntervalMinutes, Delete: a.Delete, Disabled: a.Disabled}
	if u, ok := s.state.User(a.To); ok {
		out.To = u.Address
	}
	out.LastRun = s.lastRun(a)
	return out
}

// list omits the last runs if the master does not respond.
func (s *Service) list(ctx context.Context) (all []apitypes.CollectedMailbox, _ error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	isLocal, err := s.h.Offices.CallMaster(ctx, func(ctx context.Context, master *api.Client) (err error) {
		all, err = api.CollectedMailboxes.Call(ctx, master)
		return err
	})
	if !isLocal && err == nil {
		return all, nil
	}
	stored, err := accountsKey.Read(s.state)
	all = []apitypes.CollectedMailbox{}
	for _, a := range stored {
		all = append(all, s.describe(a))
	}
	s.addLastRuns(ctx, all)
	return all, err
}

func (s *Service) find(name string) (account, error) {
	for _, a := range accountsKey.Get(s.state) {
		if strings.EqualFold(a.Name, strings.TrimSpace(name)) {
			return a, nil
		}
	}
	return account{}, apitypes.Errorf(apitypes.NotFound, "collect.unknown", "There is no collected mailbox %q.", name)
}

// apply returns old with the given changes. old is zero for a new account.
func (s *Service) apply(old account, c apitypes.CollectedMailboxChange) (account, error) {
	a := account{
		Name:            cmp.Or(old.Name, strings.TrimSpace(c.Name)),
		Server:          strings.TrimSpace(*cmp.Or(c.Server, &old.Server)),
		User:            strings.TrimSpace(*cmp.Or(c.User, &old.User)),
		Fingerprint:     strings.TrimSpace(*cmp.Or(c.Fingerprint, &old.Fingerprint)),
		To:              old.To,
		IntervalMinutes: *cmp.Or(c.IntervalMinutes, new(cmp.Or(old.IntervalMinutes, defaultIntervalMinutes))),
		Delete:          *cmp.Or(c.Delete, &old.Delete),
		Disabled:        *cmp.Or(c.Disabled, &old.Disabled),
		Since:           old.Since,
	}
	if !strings.Contains(a.Server, "://") {
		a.Server = "imaps://" + a.Server
	}
	hasRecipient := !a.To.IsZero()
	if c.To != nil {
		u, exists := s.state.Login(strings.TrimSpace(*c.To))
		hasRecipient = exists && (u.ID == old.To || canReceive(u))
		if hasRecipient {
			a.To = u.ID
		}
	}
	if a.id() != old.id() || a.To != old.To || c.OnlyNew != nil {
		a.Since = max(s.h.Now().UnixMilli(), old.Since+1)
	}

	isSameLogin := a.Server == old.Server && a.User == old.User && a.Fingerprint == old.Fingerprint
	switch {
	case a.Name == "" || utf8.RuneCountInString(a.Name) > maxNameRunes || strings.ContainsFunc(a.Name, unicode.IsControl):
		return a, apitypes.Errorf(apitypes.Usage, "collect.name", "Enter a name of at most %d characters.", maxNameRunes)
	case !imapfetch.IsInboxURL(a.Server):
		return a, apitypes.Errorf(apitypes.Usage, "collect.server", "Enter the server as imaps://imap.provider.net or pop3s://pop.provider.net.")
	case a.User == "" || c.Password == "" && !isSameLogin || strings.ContainsFunc(a.User+c.Password, unicode.IsControl):
		return a, apitypes.Errorf(apitypes.Usage, "collect.login", "Enter the user name and the password for this server.")
	case !hasRecipient:
		return a, apitypes.Errorf(apitypes.Usage, "collect.to", "Enter the address of the user or shared mailbox that receives the mail.")
	case a.IntervalMinutes < 1 || a.IntervalMinutes > maxIntervalMinutes:
		return a, apitypes.Errorf(apitypes.Usage, "collect.interval", "The interval must be from 1 to %d minutes.", maxIntervalMinutes)
	}
	return a, nil
}

func canReceive(u *domain.User) bool {
	_, isRoom := accounts.RoomOf(u)
	return !isRoom && !accounts.IsList(u) && !accounts.HasLeft(u)
}

// confirmSaving asks before mail is deleted at the provider or collected a second time.
func (s *Service) confirmSaving(_ context.Context, c apitypes.CollectedMailboxChange) (apitypes.Confirmation, error) {
	old, unknown := s.find(c.Name)
	a, err := s.apply(old, c)
	var question apitypes.Confirmation
	switch {
	case err != nil:
		return question, nil // the operation reports it
	case a.Delete && (!old.Delete || a.id() != old.id()):
		question = apitypes.Confirmf("All messages in the inbox of %s will be deleted at the provider once they have been delivered.", a.User)
	case unknown == nil && (a.id() != old.id() || a.To != old.To):
		question = apitypes.Confirmf("All messages that are still in the inbox of %s will be collected again.", a.User)
	default:
		return question, nil
	}
	return question.WithAction("Collect the mail").WithSuccess("Saved the collected mailbox %s.", a.Name), nil
}

func (s *Service) add(ctx context.Context, c apitypes.CollectedMailboxChange) (apitypes.CollectedMailbox, error) {
	return s.save(ctx, account{}, c)
}

func (s *Service) change(ctx context.Context, c apitypes.CollectedMailboxChange) (apitypes.CollectedMailbox, error) {
	old, err := s.find(c.Name)
	if err != nil {
		return apitypes.CollectedMailbox{}, err
	}
	return s.save(ctx, old, c)
}

func (s *Service) save(ctx context.Context, old account, c apitypes.CollectedMailboxChange) (saved apitypes.CollectedMailbox, _ error) {
	a, err := s.apply(old, c)
	if err != nil {
		return saved, err
	}
	waiting, err := s.prepare(ctx, old, a, c)
	if err != nil {
		return saved, err
	}
	if _, err := s.h.Company.Update(ctx, func() (domain.Body, error) { return s.replace(old, a, c.Password) }); err != nil {
		return saved, err
	}
	if a.Since != old.Since {
		s.shareOldListing(ctx, a)
	}
	saved = s.describe(a)
	saved.Waiting = waiting
	s.audit(ctx, fmt.Sprintf("Saved the collected mailbox %s: %s at %s, delivered to %s", a.Name, a.User, a.Server, saved.To))
	if a.Delete && !old.Delete {
		s.audit(ctx, fmt.Sprintf("Mail of the collected mailbox %s is now deleted at the provider", a.Name))
	}
	return saved, nil
}

func (s *Service) audit(ctx context.Context, text string) {
	if err := s.h.Company.RecordAudit(ctx, text); err != nil { // the log still shows who changed the settings
		s.h.Log.Warn("cannot record the details of a change of the collected mailboxes", "err", err)
	}
}

// prepare tests a change that has a password or skips the old mail, and then returns the number of messages at the provider.
func (s *Service) prepare(ctx context.Context, old, a account, c apitypes.CollectedMailboxChange) (waiting *int, _ error) {
	isOnlyNew := c.OnlyNew != nil && *c.OnlyNew
	if c.Password == "" && !isOnlyNew {
		return nil, nil
	}
	if _, err := s.replace(old, a, ""); err != nil { // the listing must not reach another account with this ID
		return nil, err
	}

	t, err := s.try(ctx, a, c.Password)
	if err != nil {
		return nil, apitypes.Errorf(apitypes.Unavailable, "collect.sign-in", "Nothing was saved, because the test failed: %s", err.Error())
	}
	if isOnlyNew {
		if err := s.skipOldMail(ctx, a, t); err != nil {
			return nil, err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.trials[a.id()]; earlier != nil && a.Since == earlier.listing.Since {
		earlier.nextSignIn = t.nextSignIn
	} else {
		s.trials[a.id()] = t
	}
	return new(len(t.listing.Keys)), nil
}

// replace returns the command that replaces old with a. Either may be zero. An empty password keeps the stored one.
func (s *Service) replace(old, a account, password string) (domain.Body, error) {
	all, err := accountsKey.Read(s.state)
	if err != nil {
		return nil, err
	}
	command := &domain.SetSettings{Values: map[string]string{}, Secrets: map[string]*domain.Sealed{}}
	if old != (account{}) {
		i := slices.Index(all, old)
		if i < 0 {
			return nil, apitypes.Errorf(apitypes.Conflict, "collect.changed", "Someone else has changed this collected mailbox. Try again.")
		}
		all = slices.Concat(all[:i], all[i+1:]) // nil after the last account, which removes the setting
		if old.id() != a.id() {
			passwords.For(old.id()).Remove(command)
		}
	}
	for _, other := range all {
		if strings.EqualFold(other.Name, a.Name) {
			return nil, apitypes.Errorf(apitypes.Conflict, "collect.exists", "The name %s is in use. Choose another one.", a.Name)
		}
		if other.id() == a.id() {
			return nil, apitypes.Errorf(apitypes.Conflict, "collect.exists", "This mailbox is already collected under the name %s.", other.Name)
		}
	}
	if a != (account{}) {
		all = append(all, a)
		slices.SortFunc(all, func(x, y account) int { return strings.Compare(x.Name, y.Name) })
	}
	if len(all) > maxAccounts || accountsKey.Put(command.Values, all) != nil {
		return nil, apitypes.Errorf(apitypes.Conflict, "collect.limit",
			"There can be at most %d collected mailboxes, with %d KB of settings. Remove one first.", maxAccounts, maxPieces*4)
	}
	if password != "" {
		err = passwords.For(a.id()).SealInto(command, s.state, []byte(password))
	}
	return command, err
}

func (s *Service) confirmRemoval(_ context.Context, ref apitypes.CollectedMailboxRef) (apitypes.Confirmation, error) {
	a, err := s.find(ref.Name)
	return apitypes.Confirmf("New mail for %s will stay at the provider. Mail that was already collected is kept.", a.User).
		WithAction("Stop collecting").WithSuccess("The mailbox %s is no longer collected.", a.Name), err
}

func (s *Service) remove(ctx context.Context, ref apitypes.CollectedMailboxRef) error {
	_, err := s.h.Company.Update(ctx, func() (domain.Body, error) {
		old, err := s.find(ref.Name)
		if err != nil {
			return nil, err
		}
		s.forgetTrial(old)
		return s.replace(old, account{}, "")
	})
	if err == nil {
		s.audit(ctx, fmt.Sprintf("Removed the collected mailbox %s", ref.Name))
	}
	return err
}

func (s *Service) collectNow(ctx context.Context, ref apitypes.CollectedMailboxRef) error {
	a, err := s.find(ref.Name)
	if err != nil {
		return err
	}
	if a.Disabled {
		return apitypes.Errorf(apitypes.Conflict, "collect.disabled", "Enable the collected mailbox %s first.", a.Name)
	}
	_, err = runsCall.Local(s.serveRuns).Do(ctx, s.h.Offices, s.collector(), apitypes.CollectedMailboxRef{Name: a.Name})
	return err
}
