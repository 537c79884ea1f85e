package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"posthouse/appliance/core/peer"
	"posthouse/mailstore/imapfetch"
	"posthouse/transport"
)

// At the master, a message has one of these states or that of a receipt.
const (
	inQueue   byte = 'w'
	oversized byte = 'o'
	skipped   byte = 's'
)

// maxReplacements stops the copies of a message that the provider returns differently each time, and that could
// therefore never be deleted.
const maxReplacements = 2

var errIncomplete = errors.New("the response is incomplete")

// batch is the reason to retrieve a message.
type batch int

const (
	toLeave  batch = iota
	toDelete       // delivered, and to be compared first
	toFetch        // new, or with a UID that may be reused
	toRetry        // either of those, after a failure
)

// message is what a run knows about a UID.
type message struct {
	key   transport.MessageID
	match byte
	age   byte
	// last is the identity of the content that the UID had before this run.
	last identity
	// state is that of the content that the UID has now, as far as it is known.
	state byte
	// isKeyUsed is set if a message may have been accepted under key.
	isKeyUsed bool
	batch     batch
}

// memory is what a run leaves to the next one. Losing it loses no mail.
type memory struct {
	// failures counts the failed attempts, by UID.
	failures map[string]int
	// replacements counts the comparisons in a row that found new content, by UID.
	replacements map[string]int
	// postponed is the batch for which the provider allowed no further session. The next run begins with it.
	postponed batch
}

func newMemory() *memory {
	return &memory{failures: map[string]int{}, replacements: map[string]int{}}
}

// forgetUnlisted updates the memory for the UIDs that have left the provider.
func (mem *memory) forgetUnlisted(listed map[string]*message) {
	isUnlisted := func(uid string, _ int) bool { return listed[uid] == nil }
	maps.DeleteFunc(mem.failures, isUnlisted)
	maps.DeleteFunc(mem.replacements, isUnlisted)
}

// classify decides what to do with each listed message. It reads the queue before it asks the home, so that it cannot miss a
// message that is delivered in between.
func (r *run) classify(ctx context.Context) (err error) {
	r.queue, err = r.d.QueuedMessages(ctx)
	if err != nil {
		return err
	}

	if err := r.matchListing(ctx); err != nil {
		return err
	}
	r.forgetUnlisted(r.messages)

	r.query = receiptQuery{
		Mailbox:     r.to.Mailbox,
		Account:     r.id(),
		Quarantined: map[transport.MessageID]bool{},
	}
	for _, listed := range r.listed {
		m := r.messages[listed.UID]
		r.query.Listed = append(r.query.Listed, m.last.ID)
		if r.queue[m.last.ID].IsQuarantined {
			r.query.Quarantined[m.last.ID] = true
		}
	}
	states, err := r.askForReceipts(ctx)
	if err != nil {
		return err
	}

	for i, listed := range r.listed {
		m := r.messages[listed.UID]
		m.last.State = states[i]
		m.state = r.withLocalState(m.last)
		m.isKeyUsed = m.match != noDigest || m.state != noReceipt
		r.assignBatch(listed, m)
	}
	return nil
}

// matchListing fills r.messages with what the home's digest rows show.
func (r *run) matchListing(ctx context.Context) error {
	q := newMatchQuery(r.account, r.to.Mailbox, r.listed)
	result, err := r.match(ctx, q)
	switch {
	case err != nil:
		return r.homeError(err)
	case len(result.Matches) != len(q.Keys), result.Ages != nil && len(result.Ages) != len(q.Keys), result.NeedsOldListing:
		return r.homeError(errIncomplete)
	}

	r.messages = map[string]*message{}
	for i, listed := range r.listed {
		m := &message{key: q.Keys[i], match: result.Matches[i], age: newMail}
		if result.Ages != nil {
			m.age = result.Ages[i]
		}
		m.last.ID = cmp.Or(result.IDs[i], m.key)
		r.messages[listed.UID] = m
	}
	return nil
}

// match first tells the home which mail is old, if it does not know that.
func (r *run) match(ctx context.Context, q matchQuery) (matchResult, error) {
	call := matchCall.Local(r.serveMatch)
	result, err := call.Do(ctx, r.h.Offices, r.to.Home, q)
	if err != nil || !result.NeedsOldListing {
		return result, err
	}
	if err := r.sendOldListing(ctx, q); err != nil {
		return result, err
	}
	return call.Do(ctx, r.h.Offices, r.to.Home, q)
}

// assignBatch decides whether and why a message is retrieved.
func (r *run) assignBatch(listed imapfetch.InboxMessage, m *message) {
	if m.match == maybeReused {
		m.state = noReceipt // the receipt may be that of another message
	}
	isDeletable := r.Delete && m.state == delivered
	cannotCompare := isDeletable && m.match == noDigest
	isUnstable := r.Delete && r.replacements[listed.UID] >= maxReplacements

	switch {
	case m.state != noReceipt && !isDeletable:
	case m.state == noReceipt && m.age == skippedMail:
		m.state = skipped
	case cannotCompare || isUnstable:
		r.unverified++
	case listed.SizeBytes > r.h.Company.MaxMessageBytes():
		m.state = oversized
	case r.failures[listed.UID] > 0:
		m.batch = toRetry
	case isDeletable:
		m.batch = toDelete
	default:
		m.batch = toFetch
	}
}

// withLocalState returns the state of a receipt, or else that of the message at this office.
func (r *run) withLocalState(found identity) byte {
	switch queued, isQueued := r.queue[found.ID]; {
	case found.State != noReceipt:
		return found.State
	case queued.IsQuarantined:
		return quarantined
	case isQueued:
		return inQueue
	}
	return noReceipt
}

// identify returns the ID that belongs to the content of a retrieved message.
func (r *run) identify(ctx context.Context, listed imapfetch.InboxMessage, m *message, digest string) (identity, error) {
	q := identifyQuery{
		Mailbox:   r.query.Mailbox,
		Account:   r.query.Account,
		Key:       m.key,
		Digest:    digest,
		SizeBytes: listed.SizeBytes,
		IsKeyUsed: m.isKeyUsed,
	}
	found, err := identifyCall.Local(r.serveIdentify).Do(ctx, r.h.Offices, r.to.Home, q)
	return found, r.homeError(err)
}

func (r *run) askForReceipts(ctx context.Context) ([]byte, error) {
	states, err := receiptsCall.Local(r.serveReceipts).Do(ctx, r.h.Offices, r.to.Home, r.query)
	if err == nil && len(states) != len(r.query.Listed) {
		err = errIncomplete
	}
	return states, r.homeError(err)
}

// homeError adds the home's name to an error, which may be nil.
func (r *run) homeError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, peer.ErrOffline) {
		err = peer.ErrOffline // without the request's path
	}
	return fmt.Errorf("%s: %w", r.state.NodeName(r.to.Home), err)
}
