package collect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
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

// A run ends after this many messages or this long, so that it reports progress and other mailboxes get their turn.
const (
	messagesPerRun = 1000
	timePerRun     = time.Minute
)

var errNoRecipient = errors.New("the user who receives the mail was offboarded or deleted")

// run is one session with the provider.
type run struct {
	*Service
	account
	// failures counts the failed attempts for each UID. Such messages come last, so that they hold up no others.
	failures map[string]int

	to      *domain.User
	inbox   imapfetch.Inbox
	query   receiptQuery
	result  apitypes.CollectRun
	fetched int
	hasMore bool
}

// collect deletes what earlier runs have delivered, and fetches new messages.
func (r *run) collect(ctx context.Context) (err error) {
	var exists bool
	r.to, exists = r.state.User(r.To)
	if !exists || accounts.HasLeft(r.to) {
		return errNoRecipient
	}
	password, err := passwords.For(r.id()).Open(r.state)
	if err != nil {
		return err
	}
	r.inbox, err = r.open(ctx, r.account, string(password))
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, r.inbox.Close()) }()
	listed, err := r.inbox.List()
	if err != nil {
		return err
	}
	fresh, confirmed, err := r.classify(ctx, listed)
	if err != nil {
		return err
	}
	var deleteErr error
	if r.Delete && len(confirmed) > 0 && r.isWanted() {
		deleteErr = r.inbox.Delete(confirmed)
	}
	fetchErr := r.fetchAll(ctx, fresh)
	return cmp.Or(deleteErr, fetchErr)
}

// isWanted reports whether this office is still the master, and the account is unchanged.
func (r *run) isWanted() bool {
	return r.isMaster() && slices.Contains(accountsKey.Get(r.state), r.account)
}

// classify reads the queue before it asks the home, so that it cannot miss a message that is delivered in between.
func (r *run) classify(ctx context.Context, listed []imapfetch.InboxMessage) (fresh, confirmed []imapfetch.InboxMessage, _ error) {
	held, err := r.d.MessageIDs(ctx, true)
	if err != nil {
		return nil, nil, err
	}
	queued, err := r.d.MessageIDs(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	r.query = receiptQuery{Mailbox: r.to.Mailbox, Account: r.id(), Quarantined: map[transport.MessageID]bool{}}
	for _, m := range listed {
		id := messageID(r.query.Account, m.UID)
		r.query.Listed = append(r.query.Listed, id)
		if held[id.String()] {
			r.query.Quarantined[id] = true
		}
	}
	states, err := r.askHome(ctx)
	if err != nil {
		return nil, nil, err
	}
	maxBytes := r.h.Company.MaxMessageBytes()
	for i, m := range listed {
		switch {
		case states[i] == delivered:
			r.result.Delivered++
			confirmed = append(confirmed, m)
		case states[i] == quarantined:
			r.result.Quarantined++
		case queued[r.query.Listed[i].String()]:
			r.result.Pending++
		case m.SizeBytes > maxBytes:
			r.result.Oversized++
		default:
			r.result.Pending++
			fresh = append(fresh, m)
		}
	}
	return fresh, confirmed, nil
}

func (r *run) askHome(ctx context.Context) ([]byte, error) {
	states, err := receiptsCall.Local(r.serveReceipts).Do(ctx, r.h.Offices, r.to.Home, r.query)
	if err == nil && len(states) != len(r.query.Listed) {
		err = errors.New("the response is incomplete")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.state.NodeName(r.to.Home), err)
	}
	return states, nil
}

func (r *run) fetchAll(ctx context.Context, fresh []imapfetch.InboxMessage) (err error) {
	slices.SortStableFunc(fresh, func(a, b imapfetch.InboxMessage) int { return cmp.Compare(r.failures[a.UID], r.failures[b.UID]) })
	deadline := time.Now().Add(timePerRun)
	quarantinedBefore := len(r.query.Quarantined)
	for _, m := range fresh {
		if r.fetched == messagesPerRun || time.Now().After(deadline) || !r.isWanted() {
			r.hasMore = true
			break
		}
		r.failures[m.UID]++ // first, so that a panic counts too
		if err = r.fetch(ctx, m); err != nil {
			break
		}
	}
	if len(r.query.Quarantined) > quarantinedBefore { // another master must not quarantine them again
		_, homeErr := r.askHome(ctx)
		return cmp.Or(err, homeErr)
	}
	return err
}

func (r *run) fetch(ctx context.Context, m imapfetch.InboxMessage) error {
	text, err := r.inbox.Fetch(m)
	if err == nil {
		err = r.accept(ctx, m, mime.WithCRLF(text))
	}
	fault, isFault := errors.AsType[*transport.Fault](err)
	if errors.Is(err, imapfetch.ErrOversized) || isFault && fault.Enhanced == "5.3.4" {
		r.result.Pending--
		r.result.Oversized++
		return nil
	}
	return err
}

func (r *run) accept(ctx context.Context, m imapfetch.InboxMessage, text []byte) error {
	to, exists := r.state.User(r.To) // again, because the address may have passed to someone else
	if !exists || accounts.HasLeft(to) {
		return errNoRecipient
	}
	env := &transport.Envelope{ID: messageID(r.query.Account, m.UID), From: returnPath(text), Origin: transport.OriginOutside,
		Collected: r.query.Account, Helo: r.inbox.Host(), Body: transport.Body8Bit}
	isQuarantined, err := r.d.Accept(ctx, env, transport.Recipient{Address: to.Address, Notify: transport.NotifyNever}, bytes.NewReader(text))
	if err != nil {
		return err
	}
	if isQuarantined {
		r.query.Quarantined[env.ID] = true
	}
	delete(r.failures, m.UID)
	r.fetched++
	return nil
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
