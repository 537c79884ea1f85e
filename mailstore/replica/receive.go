package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

// Holder is the node that stores replicas, as seen by the rounds from one home.
type Holder interface {
	// Home returns the authenticated node at the other end.
	Home() mesh.NodeID
	// Lock checks that the home hosts the mailbox at that home version, and returns the replica's
	// checkpoint, which is zero if there is none. Nothing else changes the replica until unlock is called.
	Lock(m mesh.MailboxID, version uint64) (_ Checkpoint, unlock func(), err error)
	// Save durably stores the checkpoints of locked replicas.
	Save(ctx context.Context, checkpoints []Saved) error
	// Restart removes a locked replica that is not complete.
	Restart(ctx context.Context, m mesh.MailboxID) error
	// Confirm reports that the home's replicas are current, except for those named.
	Confirm(behind []mesh.MailboxID)
	// Date returns the wall-clock time at which rounds were prepared that have waited that long at the home.
	Date(wait time.Duration) time.Time
}

// Saved is the new checkpoint of a replica.
type Saved struct {
	Mailbox    mesh.MailboxID
	Version    uint64 // the mailbox's home version
	Checkpoint Checkpoint
}

const (
	// reservedBytes stay free for the node's own users.
	reservedBytes = 256 << 20
	// maxMessageBytes is above any message that a mailbox can hold.
	maxMessageBytes = 4 << 30
	// maxConcurrentFinishers lets the rounds of an exchange share their syncs.
	maxConcurrentFinishers = 32
)

// incoming is a round that this node has accepted.
type incoming struct {
	*plan
	checkpoint  Checkpoint
	update      *mailstore.Update
	bodies      []int // see answer.Bodies
	missingRows []int
	rowValues   []row // received and not yet written
	rowBytes    int
	repaired    int
	err         error
}

// Receive serves one exchange. It returns io.EOF if the home has closed the stream between exchanges.
func (c *Conn) Receive(ctx context.Context, d Deps, h Holder) error {
	var q request
	if err := readFrame(c.r, &q); err != nil {
		return err
	}
	if len(q.Plans) > MaxRounds {
		return errors.New("too many rounds in one exchange")
	}
	if q.IsHeartbeat {
		h.Confirm(q.Behind)
		return nil
	}
	began := h.Date(time.Duration(q.WaitMillis) * time.Millisecond)
	answers := make([]answer, len(q.Plans))
	var accepted []*incoming
	bodies := d.Store.NewSharedBodies(h.Home())
	defer bodies.Close()
	for i := range q.Plans {
		if ctx.Err() != nil { // each plan can cost a sync, which is not interrupted
			return context.Cause(ctx)
		}
		p := &q.Plans[i]
		p.Delta = cmp.Or(p.PagedDelta, p.Delta)
		checkpoint, unlock, err := h.Lock(p.Mailbox, p.Version)
		if err != nil {
			answers[i] = refusal(err)
			continue
		}
		defer unlock()
		in := &incoming{plan: p, checkpoint: checkpoint}
		if answers[i], err = in.begin(ctx, d, h); in.update != nil {
			defer in.update.Close()
		}
		if err != nil {
			answers[i] = refusal(err)
		} else if p.Delta != nil {
			accepted, in.bodies = append(accepted, in), bodies.Share(in.update)
			answers[i].Bodies, answers[i].Missing = in.bodies, in.update.Missing
		}
	}
	if err := c.send(&reply{Answers: answers}); err != nil || len(accepted) == 0 {
		return err
	}
	if err := c.receiveBodies(ctx, d, accepted, bodies); err != nil {
		return err
	}
	if err := c.receiveAll(ctx, d, accepted); err != nil {
		return err
	}
	return c.send(&reply{Answers: saveAll(ctx, h, accepted, began, q.Mark)})
}

// begin answers a plan, and starts the update if it has a delta.
func (in *incoming) begin(ctx context.Context, d Deps, h Holder) (a answer, err error) {
	switch {
	case in.Delta == nil && !in.IsDiverged:
		a.Checkpoint = &in.checkpoint
		if mb, err := d.Store.Mailbox(in.Mailbox); err == nil {
			a.WantsRound = mb.Epoch() != in.checkpoint.Position.Epoch // this node's store was renewed
		}
		if in.WantsDigest && !in.checkpoint.IsDiverged {
			names, err := d.Rows.AppendNames(nil, d.RowPrefixes(in.Mailbox)...)
			a.RowsDigest = digest(names)
			return a, err
		}
		return a, nil
	case in.checkpoint.IsDiverged:
		return a, mailstore.ErrDiverged
	case in.Round != in.checkpoint.Round:
		return a, ErrStale
	case in.IsDiverged:
		return a, in.diverge(ctx, h)
	}
	if err := cmp.Or(in.checkRows(d), in.checkMailboxFits(d)); err != nil {
		return a, err
	}
	if in.checkpoint.Round == 0 { // the node must know that the mailbox is a replica before it exists
		if err := h.Save(ctx, []Saved{{in.Mailbox, in.Version, in.checkpoint}}); err != nil {
			return a, err
		}
	}
	in.update, err = d.Store.BeginUpdate(ctx, in.Mailbox, &in.checkpoint.Position, in.Delta)
	if errors.Is(err, mailstore.ErrDiverged) {
		return a, in.diverge(ctx, h)
	} else if err != nil {
		return a, err
	}
	in.update.Untrusted = in.checkpoint.Untrusted
	needed := int64(0)
	for _, i := range in.update.Missing {
		needed += min(in.Delta.Messages[i].Size, maxMessageBytes)
	}
	in.missingRows, err = in.findMissingRows(d)
	return answer{MissingRows: in.missingRows}, cmp.Or(err, checkRoom(d, needed))
}

// diverge stops a complete replica, and makes the home begin an incomplete one again. It never returns nil.
func (in *incoming) diverge(ctx context.Context, h Holder) error {
	if !in.checkpoint.IsComplete {
		return cmp.Or(h.Restart(ctx, in.Mailbox), ErrStale)
	}
	in.checkpoint.IsDiverged = true
	return cmp.Or(h.Save(ctx, []Saved{{in.Mailbox, in.Version, in.checkpoint}}), mailstore.ErrDiverged)
}

// checkMailboxFits keeps a first copy from starting if it could not finish.
func (in *incoming) checkMailboxFits(d Deps) error {
	if len(in.Delta.Messages) == 0 {
		return nil
	}
	needed := in.Bytes
	if mb, err := d.Store.Mailbox(in.Mailbox); err == nil {
		_, stored := mb.Usage()
		needed -= stored
	}
	return checkRoom(d, needed)
}

// AvailableBytes returns how much a node with the given free disk space accepts for replicas.
func AvailableBytes(freeBytes int64) int64 { return max(freeBytes-reservedBytes, 0) / 9 * 8 }

func checkRoom(d Deps, needed int64) error {
	if needed <= 0 {
		return nil
	}
	free, err := d.Journal.View().Free()
	if err == nil && needed > AvailableBytes(free) {
		return ErrNoRoom
	}
	return err
}

// receiveBodies stores the shared bodies of all rounds, so that none depends on the success of another. It
// returns only errors of the connection.
func (c *Conn) receiveBodies(ctx context.Context, d Deps, rounds []*incoming, bodies *mailstore.SharedBodies) error {
	for _, in := range rounds {
		for _, index := range in.bodies {
			m := &in.Delta.Messages[index]
			x, err := c.receiveMessage(ctx, d, m, nil)
			if err != nil {
				return err
			}
			if bodies.Fail(x.err); x.draft != nil {
				bodies.Add(ctx, m, x.draft, x.structure)
			}
		}
	}
	bodies.Flush(ctx)
	return nil
}

// receiveAll reads the messages and rows of each round and applies them. It returns only errors of the
// connection.
func (c *Conn) receiveAll(ctx context.Context, d Deps, rounds []*incoming) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, maxConcurrentFinishers)
	for _, in := range rounds {
		for _, index := range in.update.Missing {
			x, err := c.receiveMessage(ctx, d, &in.Delta.Messages[index], in.err)
			if err != nil {
				return err
			}
			if in.err = x.err; x.draft != nil {
				in.err = in.update.Add(ctx, index, x.draft, x.structure, x.delivered())
			}
		}
		if len(in.missingRows) == 0 && in.PagedDelta == nil {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				ctx := context.WithoutCancel(ctx) // all of the round is here, and its rows belong with its mail
				in.finishMail(ctx)
				in.finishRows(ctx, d)
			})
			continue
		}
		in.finishMail(ctx)
		if err := c.receiveRows(ctx, d, in); err != nil {
			return err
		}
		in.finishRows(ctx, d)
		if in.PagedDelta != nil {
			if err := c.receiveRowPages(ctx, d, in); err != nil {
				return err
			}
		}
	}
	return nil
}

func (in *incoming) finishMail(ctx context.Context) {
	if in.err == nil {
		in.err = in.update.Finish(ctx)
	}
}

// received is a message that was read from the stream.
type received struct {
	header
	draft     *log.Draft // nil after an error, or if the message is damaged at the home
	structure *mime.Structure
	err       error // that leaves the connection usable
}

// receiveMessage returns only errors of the connection. If failure is not nil, it skips the message.
func (c *Conn) receiveMessage(ctx context.Context, d Deps, m *mailstore.DeltaMessage, failure error) (x received, err error) {
	if err := readFrame(c.r, &x.header); err != nil {
		return x, unexpected(err)
	}
	if x.Size < 0 || x.Size > min(m.Size, maxMessageBytes) {
		return x, fmt.Errorf("a message has the size %d", x.Size)
	}
	if x.err = failure; x.err == nil {
		x.err = d.Journal.Admit(ctx, x.Size)
	}
	draft := d.Journal.NewDraft()
	defer func() {
		if x.draft == nil {
			draft.Discard()
		}
	}()
	for left := x.Size; left > 0; {
		chunk := c.buffer[:min(left, int64(len(c.buffer)))]
		if _, err := io.ReadFull(c.r, chunk); err != nil {
			return x, unexpected(err)
		}
		if left -= int64(len(chunk)); x.err == nil {
			_, x.err = draft.Write(chunk)
		}
	}
	status, err := c.r.ReadByte()
	if err != nil || x.err != nil || status == bodyDamaged {
		return x, unexpected(err)
	}
	if status != bodyIntact {
		x.err = errors.New("the home could not read a message")
	} else if x.structure, x.err = parse(ctx, draft); x.err == nil {
		x.draft = draft
	}
	return x, nil
}

// parse reads a message's structure. The home's is not trusted, because the home may have been stolen.
func parse(ctx context.Context, draft *log.Draft) (*mime.Structure, error) {
	if err := draft.Seal(ctx); err != nil {
		return nil, err
	}
	text, err := draft.Open()
	if err != nil {
		return nil, err
	}
	defer text.Close()
	return mime.Parse(text, draft.Size())
}

// unexpected keeps the end of the stream within an exchange from looking like a normal close.
func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// saveAll stores the checkpoints of the rounds that succeeded, and returns the result of each round.
func saveAll(ctx context.Context, h Holder, rounds []*incoming, began time.Time, mark Mark) []answer {
	var saved []Saved
	for _, in := range rounds {
		if errors.Is(in.err, mailstore.ErrDiverged) {
			in.err = in.diverge(ctx, h)
		}
		if in.err != nil {
			continue
		}
		in.checkpoint.Mark = cmp.Or(mark, in.checkpoint.Mark)
		if in.checkpoint = in.checkpoint.after(in.Delta); !in.Delta.IsPartial {
			in.checkpoint.AsOf = began.Unix()
		}
		saved = append(saved, Saved{in.Mailbox, in.Version, in.checkpoint})
	}
	saveErr := h.Save(ctx, saved)
	results := make([]answer, len(rounds))
	for i, in := range rounds {
		if err := cmp.Or(in.err, saveErr); err != nil {
			results[i] = refusal(err)
		} else {
			results[i].Repaired = in.update.Repaired + in.repaired
		}
	}
	return results
}
