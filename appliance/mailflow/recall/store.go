package recall

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	day = 24 * time.Hour
	// retryPeriod is how long a pending recall is retried.
	retryPeriod = 7 * day
	// sentRetention covers a request that has waited for the whole retryPeriod.
	sentRetention = retryPeriod + day
	// resultRetention is how long the sender can see the result.
	resultRetention = 30 * day
	// answerRetention exceeds the 90 days that a message can wait in a queue.
	answerRetention = 100 * day

	sentPrefix = "recall/sent/"
)

var (
	// recallRows are a sender's recall requests, and the outcomes at a recipient.
	recallRows = setting.MailboxRow{Name: "recall/"}
	// submittedRows are the sender and recipients of each message that a user submitted at this office in the last 8 days.
	submittedRows = setting.Row{Name: sentPrefix}
)

func rowPrefix(m mesh.MailboxID) string     { return recallRows.Key(m) }
func recallsPrefix(m mesh.MailboxID) string { return rowPrefix(m) + "request/" }
func answersPrefix(m mesh.MailboxID) string { return rowPrefix(m) + "answer/" }

func sentDayPrefix(t time.Time) string { return sentPrefix + t.UTC().Format("20060102") + "/" }

// messageKey names a message by its sender and Message-ID, so that no user can name another's.
func messageKey(sender mesh.MailboxID, messageID string) mesh.ID {
	sum := sha256.Sum256(append(sender[:], messageID...))
	return mesh.ID(sum[:])
}

// identity names one accepted message. Only its origin, the office that accepted it, vouches for the ID.
type identity struct {
	ID     transport.MessageID `json:"id"`
	Origin mesh.NodeID         `json:"origin"`
}

// String returns the message ID and the ID of the office that accepted the message, separated by a dot.
func (i identity) String() string { return i.ID.String() + "." + i.Origin.String() }

// submission is one message that a user handed to an office. Some mail clients make several with the
// same Message-ID, such as one for the Bcc recipients.
type submission struct {
	identity
	SentAt    int64            `json:"sent"` // Unix time, by the clock of the office that stores it
	Mailboxes []mesh.MailboxID `json:"mailboxes,omitempty"`
	External  []string         `json:"external,omitempty"`
	Authors   []mesh.MailboxID `json:"authors,omitempty"` // see Sent
	// States holds the final outcomes, only at the sender's home.
	States states `json:"states,omitempty"`
}

// sentRecord is the origin's proof of who made a submission.
type sentRecord struct {
	Sender mesh.MailboxID `json:"sender"`
	submission
}

type states map[mesh.MailboxID]State

func (x *submission) state(m mesh.MailboxID) State {
	if state, ok := x.States[m]; ok {
		return state
	}
	return Pending
}

func (x *submission) pending() []mesh.MailboxID {
	return slices.DeleteFunc(slices.Clone(x.Mailboxes), func(m mesh.MailboxID) bool { return x.state(m) != Pending })
}

// failure says why a search found no message. The values are stored.
type failure string

const (
	notFound    failure = "not-found"
	tooLate     failure = "too-late"
	unreachable failure = "unreachable"
)

func (f failure) err() error {
	return map[failure]error{notFound: ErrNotFound, tooLate: ErrTooLate, unreachable: ErrUnreachable}[f]
}

// recall is a sender's request. Exactly one of the last three fields is set.
type recall struct {
	RequestedAt int64         `json:"requested"`            // Unix time
	Unanswered  []mesh.NodeID `json:"unanswered,omitempty"` // offices that are still to be searched
	Failure     failure       `json:"failure,omitempty"`
	Submissions []*submission `json:"submissions,omitempty"`
}

func (r *recall) isPending() bool {
	return len(r.Unanswered) > 0 || slices.ContainsFunc(r.Submissions, func(x *submission) bool { return len(x.pending()) > 0 })
}

// answer is what a recipient's home has decided about a message.
type answer struct {
	State   State `json:"state"`
	Expires int64 `json:"expires"` // Unix time
}

// load returns a decoded row, or nil if there is none.
func load[T any](from rows.Reader, key string) (*T, error) {
	value, err := from.Get(key)
	if value == nil {
		return nil, err
	}
	v := new(T)
	if err := json.Unmarshal(value, v); err != nil {
		return nil, fmt.Errorf("decode row %s: %w", key, err)
	}
	return v, nil
}

// loadAll returns the rows under a prefix by the rest of their keys, except those that cannot be decoded.
func loadAll[T any](from rows.Reader, prefix string) (map[string]*T, error) {
	all := map[string]*T{}
	return all, from.Scan(prefix, func(key string, value []byte) bool {
		if v := new(T); json.Unmarshal(value, v) == nil {
			all[key[len(prefix):]] = v
		}
		return true
	})
}

func put(t *rows.Tx, key string, v any) error {
	value, err := json.Marshal(v)
	t.Put(key, value)
	return err
}

// update changes the rows of a mailbox. It returns ErrBusy if the mailbox is moving or has moved.
func (s *Service) update(ctx context.Context, m mesh.MailboxID, change func(*rows.Tx) error) error {
	err := s.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		if !s.h.Store.Mail().IsWritable(m) {
			return ErrBusy
		}
		return change(t)
	})
	if errors.Is(err, rows.ErrHeld) {
		return ErrBusy
	}
	return err
}

func (s *Service) loadRecall(sender mesh.MailboxID, key mesh.ID) (*recall, error) {
	return load[recall](s.h.Store.Rows(), recallsPrefix(sender)+key.String())
}

// changeRecall applies a change to the stored recall, which concurrent attempts may have advanced.
func (s *Service) changeRecall(ctx context.Context, sender mesh.MailboxID, key mesh.ID, change func(*recall)) error {
	row := recallsPrefix(sender) + key.String()
	return s.update(context.WithoutCancel(ctx), sender, func(t *rows.Tx) error {
		r, err := load[recall](t, row)
		if r == nil {
			return err
		}
		change(r)
		return put(t, row, r)
	})
}

// loadAnswer returns the stored state of a message in a mailbox, or Pending.
func (s *Service) loadAnswer(m mesh.MailboxID, message identity) (State, error) {
	a, err := load[answer](s.h.Store.Rows(), answersPrefix(m)+message.String())
	if a == nil {
		return Pending, err
	}
	return a.State, nil
}

func (s *Service) storeAnswer(ctx context.Context, m mesh.MailboxID, message identity, state State) error {
	retention := sentRetention
	if state == Recalled {
		retention = answerRetention
	}
	return s.update(ctx, m, func(t *rows.Tx) error {
		return put(t, answersPrefix(m)+message.String(), answer{state, s.h.Now().Add(retention).Unix()})
	})
}

// sweep deletes the rows that have expired.
func (s *Service) sweep(ctx context.Context) error {
	now := s.h.TrustedNow()
	var expired []string
	err := s.h.Store.Rows().Range(sentPrefix, "", sentDayPrefix(now.Add(-sentRetention)), func(key string, _ []byte) bool {
		expired = append(expired, key)
		return true
	})
	err = errors.Join(err, s.deleteRows(ctx, sentPrefix, expired))
	for _, m := range s.hostedMailboxes() {
		expired = nil
		recalls, recallsErr := loadAll[recall](s.h.Store.Rows(), recallsPrefix(m))
		for name, r := range recalls {
			if now.Sub(time.Unix(r.RequestedAt, 0)) > resultRetention {
				expired = append(expired, recallsPrefix(m)+name)
			}
		}
		answers, answersErr := loadAll[answer](s.h.Store.Rows(), answersPrefix(m))
		for name, a := range answers {
			if a.Expires < now.Unix() {
				expired = append(expired, answersPrefix(m)+name)
			}
		}
		err = errors.Join(err, recallsErr, answersErr, s.deleteRows(ctx, part.SettingsRows(m), expired))
	}
	return err
}

func (s *Service) deleteRows(ctx context.Context, space string, keys []string) error {
	const rowsPerUpdate = 2000 // keeps each log record small
	for batch := range slices.Chunk(keys, rowsPerUpdate) {
		if err := s.h.Store.Rows().Update(ctx, space, func(t *rows.Tx) error {
			for _, key := range batch {
				t.Delete(key)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
