package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const (
	// transferRows is followed by the user, the source mailbox and the first message of a pendingMove.
	transferRows = "transfer/"
	// maxRecordIDs keeps a pendingMove well below rows.MaxValue. A larger move gets several records.
	maxRecordIDs = 50_000

	firstRetry = 5 * time.Second
	maxRetry   = time.Minute
	// attemptTimeout limits how long a retry can block the user's other moves. Its progress is kept.
	attemptTimeout = 10 * time.Minute
	// giveUpAfter is how long an interrupted move is retried.
	giveUpAfter = 7 * 24 * time.Hour
)

// TransferDeps holds the dependencies of Transfers.
type TransferDeps struct {
	// Rows returns the store for the records of unfinished moves.
	Rows func() *rows.Store
	// Open opens a mailbox on behalf of a user, with that user's current permissions. The mailbox may be
	// hosted at any office.
	Open func(ctx context.Context, user mesh.ID, mailbox mesh.MailboxID) (Mail, error)
	Now  func() time.Time
	Log  *slog.Logger
}

// Transfers makes moves of messages between mailboxes crash-safe. It records each move before the
// first message is copied, and finishes the moves that were interrupted by a failure of this office
// or another. It is safe for concurrent use.
type Transfers struct {
	d           TransferDeps
	interrupted chan struct{} // wakes Run

	mu   sync.Mutex
	busy map[string]chan struct{} // by sourcePrefix; closed on unlock
}

// NewTransfers returns a Transfers. Call Run to finish interrupted moves.
func NewTransfers(d TransferDeps) *Transfers {
	return &Transfers{d: d, interrupted: make(chan struct{}, 1), busy: map[string]chan struct{}{}}
}

// Endpoint is the source or destination of a move between mailboxes.
type Endpoint struct {
	Mail    Mail           // the open mailbox
	Mailbox mesh.MailboxID // the mailbox's ID; zero for the user's own mailbox
}

// Mover moves messages between the mailboxes that one user can access. The zero value does not
// record its moves, so nothing finishes them after an interruption.
type Mover struct {
	transfers *Transfers
	user      mesh.ID
	own       mesh.MailboxID
}

// Mover returns a Mover that acts on behalf of a user. own is the ID of that user's own mailbox.
func (t *Transfers) Mover(user mesh.ID, own mesh.MailboxID) Mover { return Mover{t, user, own} }

// Move moves messages, with their flags, to a folder in another mailbox, which may be hosted at
// another office, and returns their new IDs. If a mailbox refuses, for example because it is full or
// read-only, the move stops and each message is in exactly one mailbox. After any other error, the
// move continues in the background.
func (m Mover) Move(ctx context.Context, from, to Endpoint, ids []ID, folder string) (moved []ID, err error) {
	t := m.transfers
	if t == nil {
		moved, _, err = moveMessages(ctx, from.Mail, to.Mail, ids, folder, moveRecorder{})
		return moved, err
	}
	p := pendingMove{User: m.user, From: cmp.Or(from.Mailbox, m.own), To: cmp.Or(to.Mailbox, m.own), Folder: folder}
	unlock, err := t.lock(ctx, p.sourcePrefix())
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := t.supersede(ctx, p.sourcePrefix(), from.Mail, ids); err != nil {
		return nil, err
	}
	for part := range slices.Chunk(ids, maxRecordIDs) {
		copies, err := t.start(ctx, p, from.Mail, to.Mail, part)
		if moved = append(moved, copies...); err != nil {
			return moved, err
		}
	}
	return moved, nil
}

// sourcePrefix returns the key prefix of the user's moves out of the same mailbox.
func (p *pendingMove) sourcePrefix() string {
	return transferRows + p.User.String() + "/" + p.From.String() + "/"
}

// start records a move and performs it.
func (t *Transfers) start(ctx context.Context, p pendingMove, from, to Mail, ids []ID) ([]ID, error) {
	folders, err := to.Folders(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range folders {
		if f.Name == p.Folder || f.Use != "" && string(f.Use) == p.Folder {
			p.UIDValidity, p.ModSeq = f.UIDValidity, f.ModSeq
		}
	}
	p.IDs, p.Started = packIDs(ids), t.d.Now().Unix()
	key := p.sourcePrefix() + ids[0].String()
	// If either mailbox is unreachable from the start, the move fails and is not retried.
	isRecorded, r := false, t.recorder(ctx, key, &p)
	r.begin = sync.OnceValue(func() error {
		err := t.save(ctx, key, &p)
		isRecorded = err == nil
		return err
	})
	moved, ended, err := moveMessages(ctx, from, to, ids, p.Folder, r)
	if isRecorded && (!ended || t.remove(ctx, key) != nil) {
		select {
		case t.interrupted <- struct{}{}:
		default:
		}
	}
	return moved, err
}

// recorder returns a moveRecorder that updates the record of a move.
func (t *Transfers) recorder(ctx context.Context, key string, p *pendingMove) moveRecorder {
	return moveRecorder{copied: func(originals, copies []ID) error {
		p.setCopied(originals, copies)
		return t.save(ctx, key, p)
	}}
}

func (t *Transfers) save(ctx context.Context, key string, p *pendingMove) error {
	record, err := cbor.Marshal(p)
	if err == nil {
		err = t.d.Rows().Update(context.WithoutCancel(ctx), key, func(tx *rows.Tx) error { tx.Put(key, record); return nil })
	}
	if err != nil {
		return fmt.Errorf("record the move: %w", err)
	}
	return nil
}

// supersede cancels the user's interrupted moves of any of the given messages. It deletes the copies
// of the messages that are still at the source, so that repeating a move adds no duplicates.
func (t *Transfers) supersede(ctx context.Context, prefix string, from Mail, ids []ID) error {
	pending, err := t.load(prefix)
	if err != nil || len(pending) == 0 {
		return err
	}
	requested := map[ID]bool{}
	for _, id := range ids {
		requested[id] = true
	}
	for key, p := range pending {
		if !slices.ContainsFunc(p.messageIDs(), func(id ID) bool { return requested[id] }) {
			continue
		}
		if err := t.undo(ctx, p, from); err != nil && !isRefusal(err) {
			return err
		}
		if err := t.remove(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

func (t *Transfers) undo(ctx context.Context, p *pendingMove, from Mail) error {
	to, err := t.d.Open(ctx, p.User, p.To)
	if err != nil {
		return err
	}
	copies, err := p.findCopies(ctx, from, to)
	if err != nil || len(copies) == 0 {
		return err
	}
	return to.Delete(ctx, slices.Collect(maps.Values(copies)))
}

// Run finishes interrupted moves until ctx is done.
func (t *Transfers) Run(ctx context.Context) error {
	for delay := firstRetry; ; {
		var retry <-chan time.Time
		if err := t.finishAll(ctx); err == nil {
			delay = firstRetry
		} else if ctx.Err() == nil {
			if delay < maxRetry {
				t.d.Log.Warn("could not finish an interrupted move of messages, retrying", "err", err)
			}
			retry, delay = time.After(delay), min(2*delay, maxRetry)
		}
		select {
		case <-retry:
		case <-t.interrupted:
		case <-ctx.Done():
			return nil
		}
	}
}

// finishAll attempts to finish each interrupted move. It returns an error if any remains.
func (t *Transfers) finishAll(ctx context.Context) error {
	pending, err := t.load(transferRows)
	for _, key := range slices.Sorted(maps.Keys(pending)) {
		err = errors.Join(err, t.finish(ctx, key, pending[key].sourcePrefix()))
	}
	return err
}

func (t *Transfers) finish(ctx context.Context, key, prefix string) error {
	unlock, err := t.lock(ctx, prefix)
	if err != nil {
		return err
	}
	defer unlock()
	pending, err := t.load(key) // the move may have ended before the lock was free
	p := pending[key]
	if err != nil || p == nil {
		return err
	}
	ended, err := t.resume(ctx, key, p)
	if !ended && (ctx.Err() != nil || t.d.Now().Sub(time.Unix(p.Started, 0)) < giveUpAfter) {
		return err
	}
	if err != nil {
		t.d.Log.Warn("gave up an interrupted move of messages; the rest remain in the source mailbox", "mailbox", p.From.String(), "err", err)
	}
	return t.remove(ctx, key)
}

func (t *Transfers) resume(ctx context.Context, key string, p *pendingMove) (ended bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	from, err := t.d.Open(ctx, p.User, p.From)
	if err != nil {
		return isRefusal(err), err
	}
	to, err := t.d.Open(ctx, p.User, p.To)
	if err != nil {
		return isRefusal(err), err
	}
	found, err := p.findCopies(ctx, from, to)
	if err != nil {
		return isRefusal(err), err
	}
	r := t.recorder(ctx, key, p)
	if len(found) > 0 {
		var originals, copies []ID
		for original, id := range found {
			originals, copies = append(originals, original), append(copies, id)
		}
		if err := r.copied(originals, copies); err != nil {
			return false, err
		}
		if _, ended, err = finishBatch(ctx, from, to, originals, copies, nil); err != nil {
			return ended, err
		}
	}
	_, ended, err = moveMessages(ctx, from, to, p.messageIDs(), p.Folder, r)
	return ended, err
}

// load returns the recorded moves whose keys begin with prefix.
func (t *Transfers) load(prefix string) (map[string]*pendingMove, error) {
	pending := map[string]*pendingMove{}
	var decodeErr error
	err := t.d.Rows().Scan(prefix, func(key string, value []byte) bool {
		p := new(pendingMove)
		if decodeErr = cbor.Unmarshal(value, p); decodeErr == nil {
			pending[key] = p
		}
		return decodeErr == nil
	})
	return pending, errors.Join(err, decodeErr)
}

func (t *Transfers) remove(ctx context.Context, key string) error {
	return t.d.Rows().Update(context.WithoutCancel(ctx), key, func(tx *rows.Tx) error { tx.Delete(key); return nil })
}

// lock waits until no other move with the same sourcePrefix is running.
func (t *Transfers) lock(ctx context.Context, prefix string) (unlock func(), err error) {
	for {
		t.mu.Lock()
		released, isBusy := t.busy[prefix]
		if !isBusy {
			released = make(chan struct{})
			t.busy[prefix] = released
		}
		t.mu.Unlock()
		if !isBusy {
			return func() {
				t.mu.Lock()
				defer t.mu.Unlock()
				delete(t.busy, prefix)
				close(released)
			}, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
