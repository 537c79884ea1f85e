package legalhold

import (
	"bytes"
	"context"
	"time"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// This file tells the mail store, running or offline, whose deleted messages must not expire before a pass has copied them.

const sinceKey = "archive/kept-since"

// sinceRow holds the start of the company's oldest legal hold (RFC 3339), for commands that cannot read the domain state.
var sinceRow = setting.Row{Name: sinceKey}

// Held implements mailstore.Options.Held.
func (s *Service) Held() map[mesh.MailboxID]time.Time {
	held := map[mesh.MailboxID]time.Time{}
	for _, h := range s.all() {
		held[h.Mailbox] = time.Unix(h.Since, 0)
	}
	return held
}

// saveSince updates sinceRow, also on a full disk.
func (s *Service) saveSince(ctx context.Context) error {
	var oldest []byte
	for _, since := range s.Held() {
		text := since.UTC().AppendFormat(nil, time.RFC3339)
		if oldest == nil || bytes.Compare(text, oldest) < 0 {
			oldest = text
		}
	}

	return s.h.Store.Rows().Update(ctx, sinceKey, func(t *rows.Tx) error {
		stored, err := t.Get(sinceKey)
		if err == nil && !bytes.Equal(stored, oldest) {
			t.Removal()
			t.Put(sinceKey, oldest)
		}
		return err
	})
}

// ExpiryTime returns the time by which the deleted messages in a stopped node's store may expire: now, or the start of the oldest hold.
func ExpiryTime(r *rows.Store, now time.Time) (time.Time, error) {
	stored, err := r.Get(sinceKey)
	if err != nil || len(stored) == 0 {
		return now, err
	}
	since, err := time.Parse(time.RFC3339, string(stored))
	if since.After(now) {
		return now, nil
	}
	return since, err
}
