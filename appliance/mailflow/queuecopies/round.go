package queuecopies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// The new copies of a round end at these limits, so that the next round can pass on deletions.
const (
	roundBytes  = 8 << 20
	roundCopies = 1024
)

// round is the origin's side of one stream.
type round struct {
	*sender
	holder   mesh.NodeID
	sendsNew bool

	conn *move.Conn
	// sent has the digest that the holder will have of each changed copy, or 0 if it will have none.
	sent  map[key]uint64
	added int
}

func (r *round) run(ctx context.Context) error {
	class := link.Bulk // a deletion must not wait for a copy limit
	if r.sendsNew {
		class = link.Copy
	}
	stream, err := r.open(ctx, r.holder, class)
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	r.conn = move.NewConn(stream)
	r.sent = map[key]uint64{}

	room, err := r.greet()
	if err != nil {
		return err
	}
	if room.HasList {
		if err := r.compare(); err != nil {
			return err
		}
	}
	if err := r.sendUpdates(); err != nil {
		return err
	}
	if r.sendsNew {
		if err := r.sendNew(ctx, room); err != nil {
			return err
		}
	}
	return r.finish()
}

// selectIDs returns the matching messages, oldest first.
func (r *round) selectIDs(matches func(*message) bool) []queue.ID {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := slices.DeleteFunc(slices.Collect(maps.Keys(r.messages)), func(id queue.ID) bool { return !matches(r.messages[id]) })
	slices.Sort(ids)
	return ids
}

func (r *round) greet() (w welcome, _ error) {
	var h hello
	h.StateIndex, _ = r.h.Company.State().Applied()
	r.mu.Lock()
	for _, m := range r.messages {
		if m.holder == r.holder {
			h.Sum += m.copied
		}
	}
	r.mu.Unlock()

	if err := r.conn.Write(&h); err != nil {
		return w, err
	}
	if err := r.conn.Read(&w); err != nil {
		return w, err
	}
	if w.Error != "" {
		return w, &move.Refusal{Text: w.Error}
	}
	return w, nil
}

// compare reads the holder's list, adopts the copies that are still needed there, and ends the others.
func (r *round) compare() error {
	var all []listed
	for {
		var page []listed
		if err := r.conn.Read(&page); err != nil {
			return err
		}
		if len(page) == 0 {
			break
		}
		all = append(all, page...)
		if len(all) > maxCopies {
			return errors.New("the list of copies is too long")
		}
	}

	ends, err := r.adopt(all)
	for i := 0; i < len(ends) && err == nil; i++ {
		r.sent[ends[i].Key] = 0
		err = r.conn.Write(&ends[i])
	}
	return err
}

// adopt replaces what this office knows about the holder's copies, and returns the changes that end the unwanted ones.
func (r *round) adopt(all []listed) (ends []change, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.messages {
		if m.holder == r.holder {
			m.holder = 0
		}
	}

	for _, c := range all {
		if _, err := r.observe(c.Key.Queue); err != nil {
			return nil, err
		}
		m := r.messages[c.Key.Queue]
		isQueued := m != nil && m.id == c.Key.Message
		switch {
		case isQueued && m.holder == 0 && !c.IsTakenOver:
			m.holder = r.holder
			m.copied = c.Digest
		case isQueued || r.remembers(c.History):
			ends = append(ends, change{Op: opDrop, Key: c.Key})
		default:
			ends = append(ends, change{Op: opForgotten, Key: c.Key})
		}
	}
	return ends, nil
}

func (r *round) incarnation() uint64 {
	if self, isKnown := r.h.Company.State().Node(r.h.Offices.Self()); isKnown {
		return self.Incarnation
	}
	return 0
}

// remembers reports whether this disk has had a message. Only then does its absence mean that it has ended. The mark shows
// a revert at once, and the incarnation still does when the trail has moved on.
func (r *round) remembers(h history) bool {
	return h.Incarnation == r.incarnation() && r.d.Trail().Contains(h.Mark)
}

func (r *round) sendUpdates() error {
	for _, id := range r.selectIDs(func(m *message) bool { return m.holder == r.holder && m.copied != m.digest }) {
		c, _, err := r.describe(id, opUpdate)
		if err != nil { // the other copies must not wait for a damaged record
			r.h.Log.Warn("cannot update the copy of a waiting message", "queue", id.String(), "err", err)
			continue
		}
		r.sent[c.Key] = c.Digest
		if err := r.conn.Write(c); err != nil {
			return err
		}
	}
	return nil
}

// describe returns the change that gives the holder a message's current state, which is an opDrop if it has ended.
func (r *round) describe(id queue.ID, kind op) (*change, transport.Body, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p, err := r.observe(id)
	if err != nil {
		return nil, nil, err
	}
	m := r.messages[id]
	c := &change{Op: opDrop, Key: key{Queue: id, Message: m.id}}
	if m.digest == 0 {
		return c, nil, nil
	}

	body, err := r.h.Store.Queue().Load(p)
	if err != nil {
		return nil, nil, err
	}
	c.Op = kind
	c.Digest = m.digest
	c.Transfer, err = p.Transfer.Encode()
	return c, body, err
}

// sendNew sends the oldest messages that have no copy, as far as they fit.
func (r *round) sendNew(ctx context.Context, room welcome) error {
	fits := func(m *message) bool { return m.sizeBytes+copyOverheadBytes <= room.RoomBytes }
	ids := r.selectIDs(func(m *message) bool { return m.needsCopy() && m.retry.isOver() && fits(m) })
	if len(ids) == 0 {
		return nil
	}
	mark, err := r.d.Trail().Extend(ctx)
	if err != nil {
		return err
	}

	var sentBytes int64
	for _, id := range ids {
		if sentBytes >= roundBytes || r.added >= min(roundCopies, room.RoomCopies) {
			break
		}
		size, err := r.sendOne(id, history{Mark: mark, Incarnation: r.incarnation()}, room.RoomBytes-sentBytes)
		if err != nil {
			r.postpone(id) // it may be unreadable
			return fmt.Errorf("copy message %s: %w", id, err)
		}
		sentBytes += size
	}
	return nil
}

// sendOne returns the room that the copy takes, or 0 if it was left out.
func (r *round) sendOne(id queue.ID, h history, roomBytes int64) (int64, error) {
	c, body, err := r.describe(id, opAdd)
	if err != nil || body == nil {
		return 0, err
	}
	c.History = h
	c.SizeBytes = body.Size()
	_, isChanged := r.sent[c.Key] // it has just been handed back
	if isChanged || c.SizeBytes+copyOverheadBytes > roomBytes {
		return 0, nil
	}

	content, err := body.Open()
	if err != nil {
		return 0, err
	}
	defer content.Close()
	if err := r.conn.Write(c); err != nil {
		return 0, err
	}
	r.sent[c.Key] = c.Digest
	r.added++
	return c.SizeBytes + copyOverheadBytes, r.conn.WriteBody(content)
}

func (r *round) postpone(id queue.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.messages[id]; m != nil {
		m.retry.fail(gatherTime, 24*time.Hour)
	}
}

// finish waits until the changes are on the holder's disk, and records them.
func (r *round) finish() error {
	if err := r.conn.Write(&change{Op: opEnd}); err != nil {
		return err
	}
	var result receipt
	if err := r.conn.Read(&result); err != nil {
		return err
	}
	if result.Error != "" {
		return &move.Refusal{Text: result.Error}
	}
	for _, k := range result.Refused {
		r.sent[k] = 0
		r.postpone(k.Queue)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for k, digest := range r.sent {
		m := r.messages[k.Queue]
		switch {
		case m == nil || m.id != k.Message:
		case digest != 0:
			m.holder = r.holder
			m.copied = digest
		case m.holder == r.holder:
			m.holder = 0
		}
	}
	return nil
}
