package upgrade

import (
	"context"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const sendPrefix = "webmail/send/"

// sendRows are the messages in their undo period, as 1.1 stores them. They are moved to the outbox.
var sendRows = setting.Row{Name: sendPrefix}

// sendRow points at the draft that the user has sent. If 1.1 was killed just after its queue had accepted the
// message, the message is sent twice, as 1.1 would have done.
type sendRow struct {
	Mailbox mesh.MailboxID `cbor:"2,keyasint"`
	Draft   access.ID      `cbor:"3,keyasint"`
	Answers access.ID      `cbor:"4,keyasint"`
	DueMs   int64          `cbor:"5,keyasint"` // Unix time
	// IsLeaving is set before the message is submitted. The draft then moves to Sent, and the row is deleted last.
	IsLeaving bool `cbor:"6,keyasint,omitempty"`
}

// Outbox sends messages; see outbox.Outbox.Adopt.
type Outbox interface {
	Adopt(ctx context.Context, d outbox.QueuedDraft, dequeue func(*rows.Tx) error) error
}

// convertSendRows converts the rows concurrently, because a draft in a shared mailbox may be at an unreachable office.
// That is an expected obstacle, so a row that fails is only logged, and stays for the next round.
func (s *Service) convertSendRows(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	return s.h.Store.Rows().Scan(sendPrefix, func(key string, value []byte) bool {
		var row sendRow
		if err := cbor.Unmarshal(value, &row); err != nil {
			s.h.Log.Warn("cannot decode outbox entry", "key", key, "err", err)
			return true
		}
		workers.Go(func() {
			err := panics.Catch(s.h.Log, "upgrade", func() error { return s.convertSendRow(ctx, key, row) })
			if err != nil && ctx.Err() == nil {
				s.h.Log.Warn("cannot process outbox entry; will retry", "mailbox", row.Mailbox.String(), "err", err)
			}
		})
		return true
	})
}

func (s *Service) convertSendRow(ctx context.Context, key string, row sendRow) error {
	draft := outbox.QueuedDraft{
		ID:          key,
		Mailbox:     row.Mailbox,
		Draft:       row.Draft,
		Answers:     row.Answers,
		Due:         time.UnixMilli(row.DueMs),
		MayHaveLeft: row.IsLeaving,
	}
	return s.d.Outbox.Adopt(ctx, draft, func(t *rows.Tx) error {
		t.Delete(key)
		return nil
	})
}
