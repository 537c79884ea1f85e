package audit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// maxPending bounds the changes in memory while the disk is slow or full.
	maxPending = 5 * domain.JournalSize
	// proposalLifetime is far longer than a proposal can remain undecided.
	proposalLifetime = time.Hour
)

// proposal is a command that this office has submitted for a client.
type proposal struct {
	from    string
	request uint64
	at      time.Time
}

// change is an applied command with what the journal of the domain state does not record.
type change struct {
	domain.Entry
	proposal
	details []string
}

// NoteProposal remembers the client address and the request in ctx for a command that this office is about to propose.
func (l *Log) NoteProposal(ctx context.Context, command mesh.ID) {
	p := proposal{from: apitypes.ClientFromContext(ctx), request: apitypes.RequestFromContext(ctx), at: time.Now()}
	if p.from != "" || p.request != 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.proposals[command] = p
	}
}

// enqueue queues a change for collect. It runs before the next command is applied.
func (l *Log) enqueue(c domain.Change) {
	state := l.h.Company.State()
	e, isCommand := state.Command(c.Command)
	details := c.Details
	if e.Kind == domain.KindCreateAdmin { // the role is a setting, which an earlier command has stored
		if admin, ok := state.Admin(strings.TrimPrefix(e.Text, "made administrator ")); ok {
			actor := l.d.ActorOf(admin)
			details = []string{"role: none → " + actor.Role.DisplayName()}
			if actor.Office != 0 {
				details = append(details, "office: none → "+state.NodeName(actor.Office))
			}
		}
	}
	l.mu.Lock()
	if isCommand && len(l.pending) < maxPending {
		l.pending = append(l.pending, change{e, l.proposals[e.ID], details})
	} else {
		l.isJournalDue = true
	}
	delete(l.proposals, e.ID)
	l.mu.Unlock()
	l.collectWake.Notify()
	if c.Parts&domain.Nodes != 0 { // there may be a new candidate
		l.copyWake.Notify()
	}
}

// collect stores the changes that this office has applied.
func (l *Log) collect(ctx context.Context) error {
	select {
	case l.collecting <- struct{}{}:
		defer func() { <-l.collecting }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	isCandidate := l.isCandidate()
	isPromoted := isCandidate && !l.wasCandidate // no other candidate may be left to supply the earlier changes
	l.wasCandidate = isCandidate

	l.mu.Lock()
	changes, isJournalDue := l.pending, l.isJournalDue || isPromoted
	queued := len(changes)
	l.isJournalDue = false
	maps.DeleteFunc(l.proposals, func(_ mesh.ID, p proposal) bool { return time.Since(p.at) > proposalLifetime })
	l.mu.Unlock()
	if isJournalDue {
		journal, _ := l.h.Company.State().CommandsSince(0)
		changes = slices.Clip(changes) // enqueue appends to the same array
		for _, e := range journal {
			if stored, err := read(l.h.Store.Rows(), keyOf(e)); stored == nil && err == nil {
				changes = append(changes, change{Entry: e})
			}
		}
	}
	err := l.storeChanges(ctx, changes)
	l.mu.Lock()
	if err != nil {
		l.isJournalDue = l.isJournalDue || isJournalDue
	} else {
		l.pending = slices.Clone(l.pending[queued:])
	}
	l.mu.Unlock()
	if err != nil {
		return fmt.Errorf("write the audit log: %w", err)
	}
	return nil
}

func entryOf(e domain.Entry) entry {
	return entry{Time: int64(e.At), Office: e.Via, ID: e.ID, Index: e.Index, Actor: e.Actor}
}

func keyOf(e domain.Entry) string { return new(entryOf(e)).key() }

// storeChanges stores all changes at a candidate, and at a branch-only office those that it has proposed.
func (l *Log) storeChanges(ctx context.Context, changes []change) error {
	self, isCandidate := l.h.Offices.Self(), l.isCandidate()
	for batch := range slices.Chunk(changes, batchRows) {
		var entries []entry
		for _, c := range batch {
			if !isCandidate && c.Via != self {
				continue
			}
			e := entryOf(c.Entry)
			if e.Text = l.d.Describe(l.h.Company.State(), c.Entry); e.Text == "" {
				continue
			}
			e.Text = nameAccountKind(l.h.Company.State(), c.Entry, e.Text)
			e.From = c.from
			e.Request = c.request
			e.Details = l.h.Declared.Redact(c.details)
			if text, isSecondary := l.describe(&e); !isSecondary { // a search recognizes a secondary change by its original text
				e.Text = reword(text)
			}
			entries = append(entries, e)
		}
		if err := l.store(ctx, l.withoutExpired(entries), nil); err != nil {
			return err
		}
	}
	return nil
}

// Details returns the old and new values of a change, or nil if this office has no record of them.
func (l *Log) Details(e domain.Entry) []string {
	if stored, _ := read(l.h.Store.Rows(), keyOf(e)); stored != nil {
		return stored.Details
	}
	return nil
}
