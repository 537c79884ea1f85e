package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// A session ends at these limits, so that the run reports progress and other mailboxes get their turn.
const (
	messagesPerSession = 1000
	// failuresPerSession counts the messages that were retrieved in vain.
	failuresPerSession = 20
	timePerSession     = time.Minute
	// sessionsPerBatch limits the reconnections after messages at which the provider drops the connection.
	sessionsPerBatch = 20
)

// largeMessageBytes is the size from which a message counts as bulk work, like an import.
const largeMessageBytes = 8 << 20

var (
	errNoRecipient = errors.New("the user who receives the mail was offboarded or deleted")
	errUnwanted    = errors.New("the master or the account has changed")
)

// run is one attempt to collect a mailbox.
type run struct {
	*Service
	account
	*memory

	to    *domain.User
	inbox imapfetch.Inbox // nil between sessions
	// listed is the listing of the latest session, and messages is what the run knows about those of the first, by UID.
	listed   []imapfetch.InboxMessage
	messages map[string]*message
	// queue has the messages in this office's queue and quarantine.
	queue map[transport.MessageID]QueuedMessage
	query receiptQuery

	result apitypes.CollectRun
	// unverified counts the messages that would be deleted if their content could be compared.
	unverified int
	fetched    int
	hasMore    bool
	// nextSignIn is when the provider allows another session.
	nextSignIn time.Time
}

// collect deletes what earlier runs have delivered, and fetches new messages.
func (r *run) collect(ctx context.Context) error {
	defer r.abort()

	if err := r.connect(ctx); err != nil {
		return ignoreUnwanted(err)
	}
	if err := r.classify(ctx); err != nil {
		return err
	}
	defer r.tally(r.listed)

	quarantinedBefore := len(r.query.Quarantined)
	err := r.processBatches(ctx)
	if len(r.query.Quarantined) > quarantinedBefore { // another master must not quarantine them again
		_, homeErr := r.askForReceipts(ctx)
		err = cmp.Or(err, homeErr)
	}
	return ignoreUnwanted(err)
}

func ignoreUnwanted(err error) error {
	if errors.Is(err, errUnwanted) {
		return nil
	}
	return err
}

// checkWanted returns an error unless this machine alone collects, and the account is unchanged. It precedes each step
// that takes mail from the provider, because a twin may be deleted with all that it has collected.
func (r *run) checkWanted() error {
	if err := r.h.Gate.Check(); err != nil {
		return err
	}
	if !r.isCollector() || !slices.Contains(accountsKey.Get(r.state), r.account) {
		return errUnwanted
	}
	return nil
}

// connect starts a session and lists the inbox.
func (r *run) connect(ctx context.Context) error {
	if err := r.checkWanted(); err != nil {
		return err
	}
	to, exists := r.state.User(r.To)
	if !exists || accounts.HasLeft(to) {
		return errNoRecipient
	}
	r.to = to

	password, err := passwords.For(r.id()).Open(r.state)
	if err != nil {
		return err
	}
	inbox, err := r.open(ctx, r.account, string(password))
	if err != nil {
		return err
	}
	r.inbox = inbox
	r.nextSignIn = time.Now().Add(inbox.LoginDelay())

	r.listed, err = inbox.List()
	return err
}

// abort ends the session, if there is one, without committing it.
func (r *run) abort() {
	if r.inbox != nil {
		r.inbox.Abort()
		r.inbox = nil
	}
}

// processBatches gives each batch its own session, so that a failure in one does not undo another. It returns the first error.
func (r *run) processBatches(ctx context.Context) (firstErr error) {
	batches := []batch{toDelete, toFetch, toRetry}
	first := max(slices.Index(batches, r.postponed), 0)
	r.postponed = toLeave

	for _, b := range slices.Concat(batches[first:], batches[:first]) {
		if b == toDelete && len(r.listedIn(b)) > 0 && r.h.Gate.CheckDeletion(ctx) != nil {
			r.result.IsDeletionWaiting = true
			continue
		}

		for range sessionsPerBatch {
			if len(r.listedIn(b)) == 0 {
				break
			}
			switch err := r.reconnect(ctx); {
			case errors.Is(err, imapfetch.ErrLater):
				r.postponed = b
				r.hasMore = true
				return firstErr
			case err != nil:
				return cmp.Or(firstErr, err)
			}

			isCut, err := r.processSession(ctx, r.listedIn(b))
			firstErr = cmp.Or(firstErr, err)
			if !isCut {
				break
			}
		}
	}

	if r.inbox != nil { // nothing was retrieved
		return cmp.Or(firstErr, r.inbox.Close())
	}
	return firstErr
}

// reconnect starts a session unless there is one.
func (r *run) reconnect(ctx context.Context) error {
	switch {
	case r.inbox != nil:
		return nil
	case time.Now().Before(r.nextSignIn):
		return imapfetch.ErrLater
	}
	return r.connect(ctx)
}

// listedIn returns the listed messages of a batch. Those that have failed most often come last.
func (r *run) listedIn(b batch) (found []imapfetch.InboxMessage) {
	for _, listed := range r.listed {
		if m := r.messages[listed.UID]; m != nil && m.batch == b {
			found = append(found, listed)
		}
	}
	slices.SortStableFunc(found, func(x, y imapfetch.InboxMessage) int { return cmp.Compare(r.failures[x.UID], r.failures[y.UID]) })
	return found
}

// processSession retrieves messages, deletes those whose content is delivered, and ends the session. isCut is true if the
// connection was lost early, so that the rest needs another session.
func (r *run) processSession(ctx context.Context, todo []imapfetch.InboxMessage) (isCut bool, firstErr error) {
	defer r.abort()

	deadline := time.Now().Add(timePerSession)
	failed := 0
	unaccepted := 0
	isDelivered := map[imapfetch.InboxMessage]bool{}
	for i, listed := range todo {
		if i == messagesPerSession || unaccepted == failuresPerSession || time.Now().After(deadline) {
			r.hasMore = r.hasMore || i > failed
			break
		}

		r.failures[listed.UID]++ // first, so that a panic counts too
		m := r.messages[listed.UID]
		isRetrieved, err := r.process(ctx, listed, m)
		if err != nil {
			failed++
		}
		if err != nil && isRetrieved {
			unaccepted++
		}
		switch {
		case err == nil:
			delete(r.failures, listed.UID)
			isDelivered[listed] = m.state == delivered
		case isOversized(err):
			m.state = oversized
		default:
			firstErr = cmp.Or(firstErr, fmt.Errorf("%w (message %q)", err, listed.UID))
		}

		if err := r.checkWanted(); err != nil {
			return false, err
		}
		if !isDelivered[listed] || !r.Delete { // a deletion needs the proof in its own session
			m.batch = toLeave
		}
		if !r.inbox.IsConnected() {
			return time.Now().Before(deadline), firstErr
		}
	}
	return false, cmp.Or(firstErr, r.commit(ctx, isDelivered, failed > 0))
}

// commit deletes the delivered messages. It closes the session only if none has failed, because Gmail's POP3 server then
// hides all that were retrieved. That is a deletion too.
func (r *run) commit(ctx context.Context, isDelivered map[imapfetch.InboxMessage]bool, hasFailures bool) (err error) {
	proven := slices.DeleteFunc(slices.Clone(r.listed), func(m imapfetch.InboxMessage) bool { return !r.Delete || !isDelivered[m] })
	if r.h.Gate.CheckDeletion(ctx) != nil {
		r.result.IsDeletionWaiting = r.result.IsDeletionWaiting || len(proven) > 0
		return nil
	}

	if len(proven) > 0 {
		err = r.inbox.Delete(proven)
	}
	if hasFailures {
		return err
	}
	if err := r.checkWanted(); err != nil {
		return err
	}
	return cmp.Or(err, r.inbox.Close())
}

func isOversized(err error) bool {
	fault, isFault := errors.AsType[*transport.Fault](err)
	return errors.Is(err, imapfetch.ErrOversized) || isFault && fault.Enhanced == "5.3.4"
}

// process retrieves a message and accepts it.
func (r *run) process(ctx context.Context, listed imapfetch.InboxMessage, m *message) (isRetrieved bool, _ error) {
	if conserve := r.h.Env.ConserveMemory; conserve != nil && listed.SizeBytes >= largeMessageBytes {
		defer conserve()()
	}

	text, err := r.retrieve(ctx, listed)
	defer text.Discard()
	if err != nil {
		return false, err
	}
	return true, r.acceptIfNew(ctx, listed, m, text)
}

// acceptIfNew accepts a message unless its content was accepted before. It updates m.state for that content.
func (r *run) acceptIfNew(ctx context.Context, listed imapfetch.InboxMessage, m *message, text *retrieved) error {
	found, err := r.identify(ctx, listed, m, text.digest)
	if err != nil {
		return err
	}
	isReplaced := found.ID != m.last.ID
	if isReplaced {
		r.query.Listed = append(r.query.Listed, found.ID)
	}
	m.state = r.withLocalState(found)
	m.isKeyUsed = true
	if m.state != noReceipt {
		delete(r.replacements, listed.UID)
		return nil
	}

	if err := r.accept(ctx, found, listed, text); err != nil {
		return err
	}
	if isReplaced && r.Delete {
		r.replacements[listed.UID]++
	}
	return nil
}

func (r *run) accept(ctx context.Context, found identity, listed imapfetch.InboxMessage, text *retrieved) error {
	if err := r.checkWanted(); err != nil {
		return err
	}
	to, exists := r.state.User(r.To) // again, because the address may have passed to someone else
	if !exists || accounts.HasLeft(to) {
		return errNoRecipient
	}

	env := &transport.Envelope{
		ID:        found.ID,
		From:      text.returnPath(),
		Origin:    transport.OriginOutside,
		Collected: r.query.Account,
		Helo:      r.inbox.Host(),
		Body:      transport.Body8Bit,
		Digest:    text.digest,
	}
	r.markIfOld(env, listed, text)

	content, err := text.Open()
	if err != nil {
		return err
	}
	defer content.Close()
	recipient := transport.Recipient{Address: to.Address, Notify: transport.NotifyNever}
	isQuarantined, err := r.d.Accept(ctx, env, recipient, content)
	if err != nil {
		return err
	}

	if isQuarantined {
		r.query.Quarantined[found.ID] = true
	}
	r.fetched++
	return nil
}

// tally counts the messages of the run's first listing by their state.
func (r *run) tally(listing []imapfetch.InboxMessage) {
	for _, listed := range listing {
		switch r.messages[listed.UID].state {
		case delivered:
			r.result.Delivered++
		case quarantined:
			r.result.Quarantined++
		case oversized:
			r.result.Oversized++
		case skipped:
			r.result.Skipped++
		default:
			r.result.Pending++
		}
	}
}
