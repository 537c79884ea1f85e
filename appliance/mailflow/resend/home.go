package resend

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// This file is the role of a mailbox's home.

// receiptRetention exceeds the time for which a message is kept.
const receiptRetention = maxRetention + retention

// receiptRows are the relayed deliveries that left no copy, so that a failover does not repeat them.
var receiptRows = setting.MailboxRow{Name: "resend/"}

// Declared lists what the package stores.
var Declared = setting.Declare(receiptRows, pinRows, handledRow)

// A receipt is a row that records a delivery without a copy, which the mail store does not remember.
// Its value is the Unix time. It is among the mailbox's settings, so it moves and is replicated with them.
func receiptPrefix(m mesh.MailboxID) string { return receiptRows.Key(m) }

// RecordConsumed records that a relayed message was consumed: processed for a recipient without being
// stored (mailstore.Place.Done). Examples are a silent calendar update and mail that is forwarded
// without a copy. Without this record, the message would seem to be missing after a failover, and
// would take effect again.
func (s *Service) RecordConsumed(ctx context.Context, d *mailstore.Delivery) error {
	if d.LegSeq != 0 { // this office's own queue pins nothing that it delivers here
		return nil
	}
	for i := range d.Places {
		if !d.Places[i].Done || !s.d.HasReplicas() {
			continue
		}
		m := d.Rcpts[i].Mailbox
		if err := s.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
			t.Put(receiptPrefix(m)+d.Envelope.ID.String(), binary.BigEndian.AppendUint64(nil, uint64(s.h.Now().Unix())))
			return nil
		}); err != nil {
			return fmt.Errorf("record the delivery of %s: %w", d.Envelope.ID, err)
		}
	}
	return nil
}

func (s *Service) sweepReceipts(ctx context.Context) error {
	for _, u := range s.h.Company.State().Users() {
		m := u.Mailbox
		if home, _, _ := s.d.Home(m); home != s.h.Offices.Self() {
			continue
		}
		var expired []string
		if err := s.h.Store.Rows().Scan(receiptPrefix(m), func(key string, value []byte) bool {
			if len(value) != 8 || s.h.Now().Sub(time.Unix(int64(binary.BigEndian.Uint64(value)), 0)).Abs() > receiptRetention {
				expired = append(expired, key)
			}
			return true
		}); err != nil {
			return err
		}
		for batch := range slices.Chunk(expired, pageRows) {
			if err := s.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
				for _, key := range batch {
					t.Delete(key)
				}
				return nil
			}); err != nil && !errors.Is(err, rows.ErrHeld) {
				return err
			}
		}
	}
	return nil
}

// serve answers a request from an office, which may be this one.
func (s *Service) serve(ctx context.Context, _ peer.Caller, q *request) (*response, error) {
	r := &response{Hosted: map[mesh.MailboxID]hosted{}, Has: make([]bool, len(q.Deliveries))}
	for _, m := range q.Mailboxes {
		switch h, err := s.describe(ctx, m); {
		case err == nil:
			r.Hosted[m] = h
		case ctx.Err() != nil:
			return nil, err
		case !errors.Is(err, mailstore.ErrNotHome): // the other mailboxes need not wait for this one
			s.h.Log.Warn("a mailbox is not ready for resent mail", "mailbox", m.String(), "err", err)
		}
	}
	for i, d := range q.Deliveries {
		_, err := s.prepare(ctx, d.Mailbox)
		if err == nil {
			r.Has[i], err = s.has(d)
		}
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}

// describe returns the home version and the takeovers of a mailbox, or mailstore.ErrNotHome.
func (s *Service) describe(ctx context.Context, m mesh.MailboxID) (hosted, error) {
	version, err := s.prepare(ctx, m)
	if err != nil {
		return hosted{}, err
	}
	records, err := takeover.List(s.h.Store.Rows(), m)
	h := hosted{Version: version, Takeovers: ages(records, version, s.h.Now())}
	// No takeover has version 1. This one makes a relay offer all pins with version 0.
	h.Takeovers = append(h.Takeovers, takeoverAge{Version: 1, RoundAgeSeconds: math.MaxInt32})
	if s.d.AwaitsRestore(ctx, m) {
		h.Awaits = awaitedBackup
	} else if s.d.MayHaveDiverged(m) {
		h.Awaits = awaitedReplica
	}
	return h, err
}

// prepare completes any takeover of a mailbox, and returns its home version or mailstore.ErrNotHome.
func (s *Service) prepare(ctx context.Context, m mesh.MailboxID) (uint64, error) {
	office, version, ok := s.d.Home(m)
	if !ok || office != s.h.Offices.Self() {
		return 0, mailstore.ErrNotHome
	}
	isHosted, err := s.d.PrepareMailbox(ctx, m)
	if err == nil && !isHosted {
		err = mailstore.ErrNotHome
	}
	return version, err
}

func (s *Service) has(d delivery) (bool, error) {
	if has, err := s.d.Delivered(d.ID, d.Mailbox); has || err != nil {
		return has, err
	}
	receipt, err := s.h.Store.Rows().Get(receiptPrefix(d.Mailbox) + d.ID.String())
	return receipt != nil, err
}

// ages describes the takeovers of a mailbox that has the given home version. An age is known only for
// the takeover that created that version: an earlier record may be by another office's clock. The
// earlier ones are reported as one, because the latest of them covers all pins that the others do.
func ages(records []takeover.Record, version uint64, now time.Time) (all []takeoverAge) {
	for _, r := range records[max(0, len(records)-2):] {
		x := takeoverAge{Version: r.Version, RoundAgeSeconds: math.MaxInt32}
		if r.Version == version && now.Unix() >= r.At && r.At >= r.AsOf { // otherwise the clock was set back
			x.RoundAgeSeconds = now.Unix() - r.AsOf
		}
		all = append(all, x)
	}
	return all
}
