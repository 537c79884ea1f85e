package collect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// A session ends at these limits, so that the run reports progress and other mailboxes get their turn.
const (
	messagesPerSession = 1000
	failuresPerSession = 20
	timePerSession     = time.Minute
)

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
	// held and queued have the IDs of the messages in this office's quarantine and queue.
	held, queued map[string]bool
	query        receiptQuery
	// isHomeOlder is set if the home runs release 1.4, and so stores no digests.
	isHomeOlder bool

	result apitypes.CollectRun
	// unverified counts the messages that would be deleted if their content could be compared.
	unverified int
	fetched    int
	hasMore    bool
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

// checkWanted returns an error unless this machine alone is the master, and the account is unchanged. It precedes each step
// that takes mail from the provider, because a twin may be deleted with all that it has collected.
func (r *run) checkWanted() error {
	if err := r.h.Gate.Check(); err != nil {
		return err
	}
	if !r.isMaster() || !slices.Contains(accountsKey.Get(r.state), r.account) {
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
	for _, b := range []batch{toDelete, toFetch, toRetry} {
		if len(r.listedIn(b)) == 0 {
			continue
		}
		if r.inbox == nil {
			if err := r.connect(ctx); err != nil {
				return cmp.Or(firstErr, err)
			}
		}
		err := r.processSession(ctx, r.listedIn(b))
		firstErr = cmp.Or(firstErr, err)
	}

	if r.inbox != nil { // nothing was retrieved
		return r.inbox.Close()
	}
	return firstErr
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

// processSession retrieves messages, deletes those whose content is delivered, and ends the session. It commits only if
// none has failed, because Gmail's POP3 server then hides all that were retrieved.
func (r *run) processSession(ctx context.Context, todo []imapfetch.InboxMessage) (firstErr error) {
	defer r.abort()

	deadline := time.Now().Add(timePerSession)
	failed := 0
	isDelivered := map[imapfetch.InboxMessage]bool{}
	for i, listed := range todo {
		if i == messagesPerSession || failed == failuresPerSession || time.Now().After(deadline) {
			r.hasMore = r.hasMore || i > failed
			break
		}

		r.failures[listed.UID]++ // first, so that a panic counts too
		m := r.messages[listed.UID]
		err := r.process(ctx, listed, m)
		switch {
		case err == nil:
			delete(r.failures, listed.UID)
			isDelivered[listed] = m.state == delivered
		case isOversized(err):
			failed++
			m.state = oversized
		default:
			failed++
			firstErr = cmp.Or(firstErr, err)
		}

		if err := r.checkWanted(); err != nil {
			return err
		}
		if !r.inbox.IsConnected() {
			return firstErr
		}
	}

	proven := slices.DeleteFunc(slices.Clone(r.listed), func(m imapfetch.InboxMessage) bool { return !isDelivered[m] })
	if r.Delete && len(proven) > 0 {
		firstErr = cmp.Or(firstErr, r.inbox.Delete(proven))
	}
	if failed > 0 {
		return firstErr
	}
	if err := r.checkWanted(); err != nil {
		return err
	}
	return cmp.Or(firstErr, r.inbox.Close())
}

func isOversized(err error) bool {
	fault, isFault := errors.AsType[*transport.Fault](err)
	return errors.Is(err, imapfetch.ErrOversized) || isFault && fault.Enhanced == "5.3.4"
}

// process retrieves a message, and accepts it unless its content was accepted before. It updates m.state for that content.
func (r *run) process(ctx context.Context, listed imapfetch.InboxMessage, m *message) error {
	text, err := r.inbox.Fetch(listed)
	if err != nil {
		return err
	}
	text = mime.WithCRLF(text)

	found, err := r.identify(ctx, listed, m, digestOf(text))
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

	if err := r.accept(ctx, found.ID, text); err != nil {
		return err
	}
	if isReplaced && r.Delete {
		r.replacements[listed.UID]++
	}
	return nil
}

func (r *run) accept(ctx context.Context, id transport.MessageID, text []byte) error {
	if err := r.checkWanted(); err != nil {
		return err
	}
	to, exists := r.state.User(r.To) // again, because the address may have passed to someone else
	if !exists || accounts.HasLeft(to) {
		return errNoRecipient
	}

	env := &transport.Envelope{ID: id, From: returnPath(text), Origin: transport.OriginOutside,
		Collected: r.query.Account, Helo: r.inbox.Host(), Body: transport.Body8Bit}
	recipient := transport.Recipient{Address: to.Address, Notify: transport.NotifyNever}
	isQuarantined, err := r.d.Accept(ctx, env, recipient, bytes.NewReader(text))
	if err != nil {
		return err
	}

	if isQuarantined {
		r.query.Quarantined[id] = true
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
		default:
			r.result.Pending++
		}
	}
}

// returnPath returns the envelope sender that the provider has recorded, or else the author, or "".
func returnPath(text []byte) string {
	header, _, _ := bytes.Cut(text[:min(len(text), mime.MaxHeaderSize)], []byte("\r\n\r\n"))
	sender := ""
	for f := range mime.Fields(header) {
		if f.Is("Return-Path") {
			sender = strings.Trim(string(f.Value), "<> \t\r\n")
			break
		}
		if !f.Is("From") {
			continue
		}
		if authors, _ := mime.ParseAddresses(f.Value, 1); len(authors) > 0 {
			sender = authors[0].Mailbox + "@" + authors[0].Host
		}
	}
	address, err := mesh.ParseAddress(sender)
	if err != nil || !address.IsASCII() {
		return ""
	}
	return address.String()
}
