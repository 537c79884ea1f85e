package replica

import (
	"errors"
	"fmt"
	"io"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// Send performs up to MaxRounds rounds for different mailboxes, in one exchange if they fit, and sets their results.
// mark is zero, or was taken after the rounds were prepared. After an error the connection cannot be used
// again, and every round has failed.
func (c *Conn) Send(rounds []*Round, mark Mark) error {
	for _, r := range rounds {
		if d := r.plan.Delta; d != nil {
			r.source.d.Store.AddSums(d, &r.source.checkpoint.Position)
		}
	}

	answers, err := c.exchange(rounds, mark)
	for i, r := range rounds {
		if err != nil {
			r.Err = err
			r.end(&answer{})
		} else {
			r.end(&answers[i])
		}
	}
	return err
}

// SendHeartbeat confirms that all of this node's replicas at the other end are current, except for those named.
func (c *Conn) SendHeartbeat(behind []mesh.MailboxID) error {
	return c.send(&request{IsHeartbeat: true, Behind: behind})
}

func (c *Conn) readAnswers(n int) ([]answer, error) {
	var r reply
	if err := readFrame(c.r, &r); err != nil {
		return nil, err
	}
	if len(r.Answers) != n {
		return nil, fmt.Errorf("the reply has %d answers instead of %d", len(r.Answers), n)
	}
	return r.Answers, nil
}

// sendRequest opens an exchange. It shortens the plan of a single round that does not fit in a frame.
func (c *Conn) sendRequest(rounds []*Round, mark Mark) error {
	q := request{Mark: mark}
	for _, r := range rounds {
		q.Plans = append(q.Plans, r.plan)
		if !r.described.IsZero() {
			q.WaitMillis = max(q.WaitMillis, uint32(time.Since(r.described).Milliseconds()))
		}
	}
	err := c.send(&q)
	if err != errFrameSize || len(rounds) > 1 {
		return err
	}

	p := &q.Plans[0]
	for i := range p.Delta.Messages {
		if m := &p.Delta.Messages[i]; m.DeletedOn != 0 {
			m.Offer = nil // it is optional, and twice as long as the rest
		}
	}
	err = c.send(&q)
	if err != errFrameSize || !p.ListsRows {
		return err
	}

	rounds[0].hasRowPages = true
	p.PagedDelta, p.Delta = p.Delta, nil
	p.ListsRows, p.RowList = false, nil
	return c.send(&q)
}

func (c *Conn) exchangeHalves(rounds []*Round, mark Mark) ([]answer, error) {
	first, err := c.exchange(rounds[:len(rounds)/2], mark)
	if err != nil {
		return nil, err
	}
	second, err := c.exchange(rounds[len(rounds)/2:], mark)
	return append(first, second...), err
}

func (c *Conn) exchange(rounds []*Round, mark Mark) ([]answer, error) {
	err := c.sendRequest(rounds, mark)
	if err == errFrameSize && len(rounds) > 1 {
		return c.exchangeHalves(rounds, mark)
	}
	if err != nil {
		return nil, err
	}

	answers, err := c.readAnswers(len(rounds))
	if err != nil {
		return nil, err
	}
	var accepted []int
	for i, r := range rounds {
		if r.plan.Delta == nil || answers[i].err() != nil {
			continue
		}
		accepted = append(accepted, i)
		if err := c.sendBodies(r, &answers[i]); err != nil {
			return nil, err
		}
	}
	if len(accepted) == 0 {
		return answers, nil
	}
	for _, i := range accepted {
		if err := c.sendMissing(rounds[i], &answers[i]); err != nil {
			return nil, err
		}
	}
	if err := c.w.Flush(); err != nil {
		return nil, err
	}
	results, err := c.readAnswers(len(accepted))
	for k := range results {
		answers[accepted[k]] = results[k]
	}
	return answers, err
}

// sendBodies checks an answer, and sends the shared bodies that it asks for.
func (c *Conn) sendBodies(r *Round, a *answer) error {
	n := len(r.plan.Delta.Messages)
	if !areIndexes(a.Bodies, n) || !areIndexes(a.Missing, n) || !areIndexes(a.MissingRows, len(r.plan.RowList)) {
		return errors.New("the replica asked for something that was not offered")
	}
	return c.sendMessages(r, a.Bodies)
}

func (c *Conn) sendMessages(r *Round, indexes []int) error {
	for _, i := range indexes {
		m := &r.plan.Delta.Messages[i]
		if err := c.sendMessage(r, m); err != nil {
			return err
		}
		c.w.EndPiece()
		if r.sent += m.Size; r.Progress != nil {
			r.Progress(r.sent)
		}
	}
	return nil
}

// sendMissing sends the other messages and the rows that the replica asked for.
func (c *Conn) sendMissing(r *Round, a *answer) error {
	if err := c.sendMessages(r, a.Missing); err != nil {
		return err
	}
	if r.hasRowPages {
		return r.source.d.Rows.SendPages(rowStream{c}, r.plan.RowList)
	}
	for _, i := range a.MissingRows {
		key := r.plan.RowList[i].Key
		value, err := r.source.d.Rows.Get(key)
		if err != nil {
			return err
		}
		if err := writeFrame(c.w, &row{Key: key, Value: value}); err != nil {
			return err
		}
	}
	c.w.EndPiece()
	return nil
}

// areIndexes reports whether the indexes ascend and are valid for a list of n items.
func areIndexes(indexes []int, n int) bool {
	previous := -1
	for _, i := range indexes {
		if i <= previous || i >= n {
			return false
		}
		previous = i
	}
	return true
}

// sendMessage returns only errors of the connection. It records those of reading in the round.
func (c *Conn) sendMessage(r *Round, m *mailstore.DeltaMessage) error {
	var h header
	var text io.ReadCloser
	body, delivered, readErr := r.source.d.Store.DeltaBody(m)
	if readErr == nil {
		text, readErr = body.Open()
	}
	if readErr == nil {
		defer text.Close()
		if h.Size = body.Size(); !delivered.IsZero() {
			h.Delivered = delivered[:]
		}
	}
	if err := writeFrame(c.w, &h); err != nil {
		return err
	}
	for left := h.Size; left > 0; {
		chunk := c.buffer[:min(left, int64(len(c.buffer)))]
		if readErr == nil {
			_, readErr = io.ReadFull(text, chunk)
		}
		if readErr != nil {
			clear(chunk) // the buffer may hold another user's mail
		}
		if _, err := c.w.Write(chunk); err != nil {
			return err
		}
		left -= int64(len(chunk))
	}
	if readErr == nil {
		if _, err := text.Read(c.buffer[:1]); err != nil && err != io.EOF { // a checksum may fail at the very end
			readErr = err
		}
	}
	if readErr != nil && m.Offer != nil { // otherwise every round that shares the body would keep failing
		r.source.d.Store.ForgetOffers()
	}
	switch {
	case readErr == nil:
		return c.w.WriteByte(bodyIntact)
	case m.DeletedOn != 0 && errors.Is(readErr, log.ErrGone): // it cannot be recovered here either
		return c.w.WriteByte(bodyDamaged)
	case errors.Is(readErr, log.ErrDamaged): // the read has reported it; see log.Options.Damaged
		return c.w.WriteByte(bodyDamaged)
	}
	r.Err = fmt.Errorf("read message %d of folder %d: %w", m.UID, m.Folder, readErr)
	return c.w.WriteByte(bodyFailed)
}
