package calendars

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// letter is a text for several recipients. The message to each is built when it is sent.
type letter struct {
	From string `cbor:"1,keyasint"`
	Text []byte `cbor:"2,keyasint"` // see signed
}

// addressee is a recipient to whom a shared text has yet to be sent.
type addressee struct {
	ID transport.MessageID `cbor:"1,keyasint"`
	To string              `cbor:"2,keyasint"`
}

const (
	sendPrefix   = "calsend/"
	letterPrefix = "calletter/"
	toPrefix     = "calto/"
)

// post adds a message for one recipient to the transaction. Messages are sent in the order of their times.
func (x *change) post(id transport.MessageID, to string, text []byte, at time.Time) {
	put(x.t, fmt.Sprintf("%s%s/%020d/%s", sendPrefix, x.p.Mailbox, at.UnixNano(), id),
		Mail{ID: id, From: x.p.Address, To: to, Text: addressed(id, x.p.Address, to, text)})
	x.sends = true
}

// letter adds a text for several recipients to the transaction, and returns its name. at is as for post.
func (x *change) letter(text []byte, at time.Time) (name string) {
	name = fmt.Sprintf("%s/%020d/%s", x.p.Mailbox, at.UnixNano(), hash(string(text)))
	put(x.t, letterPrefix+name, letter{From: x.p.Address, Text: text})
	x.sends = true
	return name
}

const (
	// sendRetryDelay is the pause after a message was not accepted, as on a full disk.
	sendRetryDelay = 5 * time.Second
	// batchDelay is how long replies and delivery statuses are batched before the organizer's event is
	// written and the colleagues are updated.
	batchDelay = 5 * time.Second
	// shutdownWriteTimeout is how long Run may take to write the last batch when it stops.
	shutdownWriteTimeout = 3 * time.Second
	// reviewRetryDelay is the pause after a room's bookings could not be reviewed, as during a mailbox move.
	reviewRetryDelay = 10 * time.Minute
)

// Run submits outgoing messages, writes replies and delivery statuses into the organizers' events, and reindexes
// calendars, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	var reindexing sync.WaitGroup // in its own goroutine, so that invitations do not wait for it
	defer reindexing.Wait()
	reindexing.Go(func() { s.reindexPeriodically(ctx) })
	var again, gathered, roomsDue <-chan time.Time
	send := func() {
		again = nil
		if err := s.send(ctx); err != nil && ctx.Err() == nil {
			s.d.Log.Warn("send invitations", "err", err)
			again = time.After(sendRetryDelay)
		} else if left, _ := s.waiting(""); len(left) > 0 { // held replies
			again = time.After(sendRetryDelay)
		}
	}
	for send(); ; {
		select {
		case <-s.poke:
			send()
		case <-again:
			send()
		case <-s.news:
			if gathered == nil {
				gathered = time.After(batchDelay)
			}
		case <-gathered:
			gathered = nil
			if err := s.writeNews(ctx); err != nil && ctx.Err() == nil {
				if !errors.Is(err, rows.ErrHeld) {
					s.d.Log.Warn("write answers into events", "err", err)
				}
				gathered = time.After(batchDelay)
			}
		case <-s.roomNews:
			roomsDue = time.After(0)
		case <-roomsDue:
			if err := s.reindexArrivedRooms(ctx); err != nil && ctx.Err() == nil {
				if !errors.Is(err, rows.ErrHeld) {
					s.d.Log.Warn("cannot review room bookings", "err", err)
				}
				roomsDue = time.After(reviewRetryDelay)
			}
		case <-ctx.Done():
			// Delivery statuses exist only in memory.
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWriteTimeout)
			defer cancel()
			if err := s.writeNews(last); err != nil {
				s.d.Log.Info("some answers are written into events after the next start", "err", err)
			}
			return nil
		}
	}
}

// sendBatchSize is how many messages are sent before their rows are deleted.
const sendBatchSize = 500

// waiting is a message to send.
type waiting struct {
	Mail
	key, order string
	letter     string // name of the shared text; "" if Mail has the text
}

// mailbox returns the ID of the sender's mailbox, in hex.
func (m waiting) mailbox() string {
	id, _, _ := strings.Cut(m.order, "/")
	return id
}

// send submits all pending messages. One that is refused does not hold up the others.
func (s *Store) send(ctx context.Context) error {
	var bad error
	for after := ""; ; {
		ms, err := s.waiting(after)
		if err != nil || len(ms) == 0 {
			return cmp.Or(err, bad)
		}
		// An address may have passed to another user since the messages were stored.
		updated := map[string]error{} // by mailbox
		for _, m := range ms {
			var mailbox mesh.MailboxID
			if _, ok := updated[m.mailbox()]; !ok && mailbox.UnmarshalText([]byte(m.mailbox())) == nil {
				updated[m.mailbox()] = s.d.UpdateAddresses(ctx, mailbox)
				bad = cmp.Or(bad, updated[m.mailbox()])
			}
		}
		if ms, err = s.waiting(after); err != nil || len(ms) == 0 {
			return cmp.Or(err, bad)
		}
		after = ms[len(ms)-1].order
		ms = slices.DeleteFunc(ms, func(m waiting) bool { return updated[m.mailbox()] != nil || s.isHeld(m) })
		refused, err := s.sendBatch(ctx, ms)
		if err != nil || ctx.Err() != nil {
			return err
		}
		bad = cmp.Or(bad, refused)
	}
}

// waiting returns the next messages after the given position, in the order in which they were written.
func (s *Store) waiting(after string) ([]waiting, error) {
	var ms []waiting
	var bad error
	from := func(prefix string) string {
		if after == "" {
			return ""
		}
		return prefix + after + "\x00"
	}
	err := s.d.Rows.Range(sendPrefix, from(sendPrefix), "", func(k string, b []byte) bool {
		m := waiting{key: k, order: k[len(sendPrefix):]}
		bad = decoding.Unmarshal(b, &m.Mail)
		ms = append(ms, m)
		return bad == nil && len(ms) < sendBatchSize
	})
	n := len(ms)
	if err = cmp.Or(err, bad); err != nil {
		return nil, fmt.Errorf("read messages to send: %w", err)
	}
	err = s.d.Rows.Range(toPrefix, from(toPrefix), "", func(k string, b []byte) bool {
		var a addressee
		bad = decoding.Unmarshal(b, &a)
		m := waiting{Mail: Mail{ID: a.ID, To: a.To}, key: k, order: k[len(toPrefix):]}
		m.letter = m.order[:strings.LastIndexByte(m.order, '/')]
		ms = append(ms, m)
		return bad == nil && len(ms) < n+sendBatchSize
	})
	if err = cmp.Or(err, bad); err != nil {
		return nil, fmt.Errorf("read the recipients of shared texts: %w", err)
	}
	slices.SortFunc(ms, func(a, b waiting) int { return cmp.Compare(a.order, b.order) })
	return ms[:min(len(ms), sendBatchSize)], nil
}

// sendBatch submits messages. refused is the error of one that was not accepted and remains pending.
func (s *Store) sendBatch(ctx context.Context, ms []waiting) (refused, err error) {
	var sent []waiting
	var text letter
	name := ""
	for _, m := range ms {
		if m.letter != "" {
			if m.letter != name {
				if text, _, err = get[letter](s.d.Rows, letterPrefix+m.letter); err != nil {
					return nil, err
				}
				name = m.letter
			}
			m.From, m.Text = text.From, addressed(m.ID, text.From, m.To, text.Text)
		}
		var err error
		if s.d.Users.IsDeleted(m.To) {
			s.Note(m.ID, "") // the recipient was deleted in the meantime, so there is no delivery status
		} else {
			err = s.d.Send(ctx, m.Mail)
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			refused = cmp.Or(refused, err)
			continue
		}
		m.Mail = Mail{}
		sent = append(sent, m)
	}
	if len(sent) == 0 {
		return refused, nil
	}
	return refused, s.d.Rows.Update(ctx, sendPrefix, func(t *rows.Tx) error {
		letters := map[string]bool{}
		for _, m := range sent {
			t.Delete(m.key)
			if m.letter != "" {
				letters[m.letter] = true
			}
		}
		for l := range letters {
			left := false
			if err := t.Scan(toPrefix+l+"/", func(string, []byte) bool { left = true; return false }); err != nil {
				return err
			}
			if !left {
				t.Delete(letterPrefix + l)
			}
		}
		return nil
	})
}
