package resend

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	pinPrefix = "resend/"
	// pageRows bounds the pins that are in memory, and that one log record changes.
	pageRows = 256
)

// pinRows are the messages that this office has relayed, kept for a failover.
var pinRows = setting.Row{Name: pinPrefix}

// pin keeps one message for the mailboxes that one reply confirmed.
type pin struct {
	Accepted log.Ref `cbor:"1,keyasint"`
	Bytes    int64   `cbor:"2,keyasint"`
	// ID is the one under which a home remembers the delivery.
	ID transport.MessageID `cbor:"3,keyasint"`
	// At is the queue time at which a home last confirmed the message.
	At      time.Duration `cbor:"4,keyasint"`
	Targets []target      `cbor:"5,keyasint"`

	key string
}

// target is a mailbox that has a pinned message. Only a takeover after Version can have lost the message.
type target struct {
	_       struct{} `cbor:",toarray"`
	Mailbox mesh.MailboxID
	Version uint64
}

// Pin returns the log entries that keep a relayed message at this office, so that it can be resent
// after a failover. It returns nil if mailbox replication is off. accepted is the message's log
// record, delivered lists the mailboxes to which another office has delivered it, and now is the time
// on the queue's clock. Pin implements queue.Deps.Pin.
func (s *Service) Pin(leg *transport.Leg, accepted log.Ref, delivered []mesh.MailboxID, now time.Duration) []log.Entry {
	if !s.d.HasReplicas() {
		return nil
	}
	p := pin{Accepted: accepted, Bytes: leg.Body.Size(), ID: leg.Envelope.ID, At: now}
	if !leg.Envelope.Original.IsZero() {
		p.ID = leg.Envelope.Original
	}
	for _, m := range delivered {
		office, version, _ := s.d.Home(m)
		if office != leg.Dest.Node { // the home changed while the message was in flight
			version = 0
		}
		p.Targets = append(p.Targets, target{Mailbox: m, Version: version})
	}
	// The keys sort in the order of acceptance. A mailbox is confirmed once, so the first one makes the key unique.
	key := fmt.Sprintf("%s%016x/%s", pinPrefix, accepted.Seq, delivered[0])
	var entry log.Entry
	value, err := cbor.Marshal(&p)
	if err == nil {
		entry, err = rows.PutEntry(key, value)
	}
	if err != nil {
		s.h.Log.Warn("cannot keep a relayed message for a failover", "msg_id", leg.Envelope.ID.String(), "err", err)
		return nil
	}
	return []log.Entry{entry}
}

// eachPage calls f with all pins, in the order of acceptance. It skips rows that it cannot decode.
func eachPage(store *rows.Store, f func([]*pin) error) error {
	for from := pinPrefix; from != ""; {
		var page []*pin
		var err error
		from, err = store.Page(pinPrefix, from, pageRows, func(key string, value []byte) bool {
			if p := (&pin{key: key}); cbor.Unmarshal(value, p) == nil {
				page = append(page, p)
			}
			return true
		})
		if err != nil {
			return fmt.Errorf("read the relayed messages: %w", err)
		}
		if err := f(page); err != nil {
			return err
		}
	}
	return nil
}

// save stores changed pins, and deletes those without targets. It works on a full disk.
func (s *Service) save(ctx context.Context, pins []*pin) error {
	return s.h.Store.Rows().Update(ctx, pinPrefix, func(t *rows.Tx) error {
		t.Removal()
		for _, p := range pins {
			if len(p.Targets) == 0 {
				t.Delete(p.key)
				continue
			}
			value, err := cbor.Marshal(p)
			if err != nil {
				return err
			}
			t.Put(p.key, value)
		}
		return nil
	})
}

// sweep releases the messages that have been kept long enough, and deletes expired receipts.
func (s *Service) sweep(ctx context.Context) error {
	now, err := s.h.Store.Queue().Now()
	if err != nil {
		return err
	}
	view, hasReplicas := s.h.Store.Journal().View(), s.d.HasReplicas()
	isFull, limit := view.Full(), retention
	_, isScarce := view.Scarce()
	switch {
	case !hasReplicas:
		limit = 0
	case isFull:
		limit = fullRetention
	case isScarce:
		limit = scarceRetention
	}
	mayBeOnlyCopy := func(t target) bool {
		office, version, ok := s.d.Home(t.Mailbox)
		if !ok {
			return false
		}
		mayFailOver := hasReplicas && (!s.h.Offices.IsReachable(office) || !s.d.IsCurrent())
		return t.Version < version || mayFailOver && !isFull
	}
	unpinned := s.pinned()
	if len(unpinned) > 0 {
		if err := s.beginAttempt(ctx, unpinned); err != nil {
			return err
		}
	}
	err = eachPage(s.h.Store.Rows(), func(page []*pin) error {
		var expired []*pin
		for _, p := range page {
			age, isNeeded := now-p.At, slices.ContainsFunc(p.Targets, mayBeOnlyCopy)
			if age < limit || isNeeded && age < maxRetention {
				for _, t := range p.Targets {
					delete(unpinned, t.Mailbox)
				}
				continue
			}
			if isNeeded {
				s.h.Log.Warn("released a relayed message that its home has not confirmed for 30 days", "msg_id", p.ID.String())
			}
			p.Targets, expired = nil, append(expired, p)
		}
		return s.save(ctx, expired)
	})
	if err != nil {
		return err
	}
	s.forget(unpinned)
	return s.sweepReceipts(ctx)
}

// keeper protects pinned messages from compaction.
type keeper struct{ rows *rows.Store }

// RegisterKeeper stops log compaction from removing the messages that Service.Pin keeps for resending.
// The order of registration with j must be the mail store, then this keeper, then the queue, because a
// message passes from the queue to Pin to a mailbox (see journal.Keeper).
func RegisterKeeper(j *journal.Journal, store *rows.Store) {
	// Compaction keeps a record's envelope only for an engine that is registered for its kind.
	j.Register(&keeper{store}, log.KindAccept)
}

// Apply implements journal.Engine. It does nothing, because the entries that Service.Pin creates are
// indexed by the key-value store.
func (*keeper) Apply(log.Record, *kv.Batch, bool) error { return nil }

// Lasting implements journal.Keeper. It always returns false, because resending needs no log record to
// be kept permanently.
func (*keeper) Lasting(log.Kind) bool { return false }

// Live implements journal.Keeper: it tells log compaction which messages are still needed for
// resending. It calls mark with each one's log sequence number and size in bytes.
func (k *keeper) Live(mark func(seq uint64, size int64)) error {
	return eachPage(k.rows, func(page []*pin) error {
		for _, p := range page {
			mark(p.Accepted.Seq, p.Bytes)
		}
		return nil
	})
}
