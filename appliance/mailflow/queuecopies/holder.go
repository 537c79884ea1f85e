package queuecopies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/log"
	"posthouse/mailstore/move"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/transport/queue"
)

// holder stores the copies of other offices.
type holder struct {
	h     part.Host
	d     Deps
	store *Store
	wake  task.Signal

	mu     sync.Mutex
	claims map[mesh.NodeID]*claim
}

func newHolder(h part.Host, d Deps) *holder {
	return &holder{h: h, d: d, claims: map[mesh.NodeID]*claim{}}
}

// claim is the exclusive right to change the copies of one origin.
type claim struct {
	interrupt func()
	released  chan struct{}
}

// claim interrupts the work on an origin's copies and waits for its end, because that may be the stream of a dead machine.
func (s *holder) claim(ctx context.Context, origin mesh.NodeID, interrupt func()) (release func(), _ error) {
	own := &claim{interrupt: interrupt, released: make(chan struct{})}
	release = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.claims, origin)
		close(own.released)
	}

	for {
		s.mu.Lock()
		other := s.claims[origin]
		if other == nil {
			s.claims[origin] = own
		}
		s.mu.Unlock()
		if other == nil {
			return release, nil
		}

		other.interrupt()
		select {
		case <-other.released:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// mayHold reports whether this office is trusted with the mail of others.
func (s *holder) mayHold() bool {
	state := s.h.Company.State()
	self, isKnown := state.Node(s.h.Offices.Self())
	return isKnown && placement.CanKeepCopies(state, self)
}

// serve handles one round, and closes the stream.
func (s *holder) serve(ctx context.Context, origin mesh.NodeID, stream io.ReadWriteCloser) error {
	defer stream.Close()
	c := move.NewConn(stream)
	r := &intake{holder: s, origin: origin, conn: c}
	if err := c.Read(&r.hello); err != nil {
		return err
	}
	if s.h.Lifecycle.CheckStarted() != nil || !s.d.Replicas.AreOn() || !s.mayHold() || s.d.Replicas.IsLost(origin) {
		return c.Write(&welcome{Error: "that office takes no copies from this one now"})
	}

	release, err := s.claim(ctx, origin, func() { stream.Close() })
	if err != nil {
		return err
	}
	defer release()
	defer s.wake.Notify() // the origin may have been lost meanwhile

	if err := r.greet(); err != nil {
		return err
	}
	r.batch.j = s.store.j
	err = r.receive(ctx)
	err = errors.Join(err, r.batch.flush(ctx)) // what has arrived whole is worth keeping
	s.record(ctx, origin, &r.takenOver)
	if err != nil {
		return errors.Join(err, c.Write(&receipt{Error: err.Error()}))
	}
	return c.Write(&receipt{Refused: r.refused})
}

// intake is the holder's side of a round.
type intake struct {
	*holder
	origin mesh.NodeID
	conn   *move.Conn
	hello  hello
	// before describes the copies at the start of the round, and room is what may still be added.
	before originRow
	room   welcome

	batch     batch
	refused   []key
	takenOver tally
}

// greet sends the welcome, and the list if the origin expects other copies.
func (r *intake) greet() (err error) {
	r.before, err = r.store.origin(r.origin)
	if err != nil {
		return err
	}
	free, err := r.store.j.FreeBytes()
	if err != nil {
		return err
	}

	// One office, which may be stolen, gets a quarter of the room for replicas.
	share := (replica.AvailableBytes(free) + r.before.Bytes) / 4
	r.room = welcome{
		HasList:    r.before.Sum != r.hello.Sum,
		RoomBytes:  share - r.before.Bytes,
		RoomCopies: maxCopies - r.before.Rows,
	}
	if err := r.conn.Write(&r.room); err != nil || !r.room.HasList {
		return err
	}

	err = r.store.eachPage(r.origin, func(rows []*copyRow) error {
		var page []listed
		for _, row := range rows {
			page = append(page, listed{Key: row.Key, Digest: row.Digest, History: row.History, IsTakenOver: row.TakenOverAs != 0})
		}
		return r.conn.Write(page)
	})
	if err != nil {
		return err
	}
	return r.conn.Write([]listed{})
}

// receive handles the changes up to opEnd. The caller flushes the batch.
func (r *intake) receive(ctx context.Context) error {
	seen := map[key]bool{}
	for {
		var c change
		if err := r.conn.Read(&c); err != nil {
			return err
		}
		if c.Op == opEnd {
			return r.confirm(ctx)
		}
		if seen[c.Key] || len(seen) > maxCopies { // the view may lack the first change
			return errors.New("a copy is changed twice, or there are too many changes")
		}
		seen[c.Key] = true

		if err := r.handle(ctx, &c); err != nil {
			return err
		}
	}
}

func (r *intake) handle(ctx context.Context, c *change) error {
	row, err := r.store.copy(r.origin, c.Key)
	if err != nil {
		return err
	}
	isWaiting := row != nil && row.TakenOverAs == 0

	switch {
	case c.Op == opAdd && row == nil:
		return r.add(ctx, c)
	case c.Op == opUpdate && isWaiting:
		return r.update(ctx, c)
	case c.Op == opForgotten && isWaiting:
		return r.takeOverForgotten(ctx, row)
	case c.Op != opDrop && c.Op != opForgotten:
		return fmt.Errorf("change %d does not fit the copy of message %s", c.Op, c.Key.Message)
	case row == nil:
		return nil
	case c.Op == opDrop && !isWaiting:
		if err := r.h.Store.Queue().HandBack(ctx, row.TakenOverAs); err != nil {
			return err
		}
	}
	return r.write(ctx, change{Op: opDrop, Key: c.Key}, nil)
}

func (r *intake) write(ctx context.Context, c change, body *log.Draft) error {
	return r.batch.add(ctx, &record{Origin: r.origin, Change: c, StateIndex: r.hello.StateIndex, At: r.h.Now().Unix()}, body)
}

func (r *intake) add(ctx context.Context, c *change) error {
	if c.SizeBytes < 0 || c.SizeBytes > r.room.RoomBytes-copyOverheadBytes || r.room.RoomCopies <= 0 {
		return errors.New("the copies exceed the room that was offered")
	}
	r.room.RoomBytes -= c.SizeBytes + copyOverheadBytes
	r.room.RoomCopies--
	if !r.vet(c) {
		return r.conn.ReadBody(io.Discard, c.SizeBytes)
	}

	body := r.store.j.NewDraft()
	err := r.conn.ReadBody(body, c.SizeBytes)
	if err == nil {
		err = body.Seal(ctx)
	}
	if err != nil {
		body.Discard()
		return err
	}
	return r.write(ctx, *c, body)
}

func (r *intake) update(ctx context.Context, c *change) error {
	c.SizeBytes = 0
	if !r.vet(c) {
		return r.write(ctx, change{Op: opDrop, Key: c.Key}, nil)
	}
	return r.write(ctx, *c, nil)
}

// vet amends the envelope in c as the relay does, or refuses the change. Other offices will trust what this one passes on.
func (r *intake) vet(c *change) (isValid bool) {
	err := r.amend(c)
	if err != nil {
		r.h.Log.Warn("refused a copy of waiting mail", "peer", r.origin.String(), "msg_id", c.Key.Message.String(), "err", err)
		r.refused = append(r.refused, c.Key)
	}
	return err == nil
}

func (r *intake) amend(c *change) error {
	if len(c.Transfer) > maxTransferBytes {
		return errors.New("the envelope is too large")
	}
	t, err := queue.DecodeTransfer(c.Transfer)
	if err != nil {
		return err
	}
	if len(t.Rcpts) == 0 || len(t.Held) > len(t.Rcpts) || len(t.Released) > len(t.Rcpts) {
		return errors.New("the recipients are invalid")
	}
	if fault := r.d.Vet(r.origin, &t.Envelope, t.Rcpts); fault != nil {
		return fault
	}
	c.Transfer, err = t.Encode()
	return err
}

// confirm records that the copies match the origin's queue.
func (r *intake) confirm(ctx context.Context) error {
	if r.before.Rows == 0 || r.before.StateIndex == r.hello.StateIndex {
		return nil
	}
	return r.write(ctx, change{Op: opEnd}, nil)
}

// takeOverForgotten queues a copy of which the origin knows nothing anymore, and removes its row.
func (r *intake) takeOverForgotten(ctx context.Context, row *copyRow) error {
	return r.takeOver(ctx, r.doubtsAbout(r.origin, r.before, true), row, opDrop, &r.takenOver)
}
