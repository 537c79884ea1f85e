package mailinglists

import (
	"time"

	"posthouse/mailstore/rows"
	"posthouse/transport/bounce"
)

const (
	// SuspendAfterDays is the bounce limit: a member is suspended once a bounce has blamed the
	// member's address on this many different days.
	SuspendAfterDays = 3
	// bounceMemory is the time without a bounce after which the count starts again. It outlasts a monthly newsletter's pause.
	bounceMemory = 45 * day
)

// handleBounce handles a message to a member's bounce address. Only the member's mail system knows the secret in
// it, so the addresses that the report names are ignored.
func (s *Service) handleBounce(t *rows.Tx, l List, m *message, secret string) error {
	key, row, err := memberBySecret(t, l, secret)
	if row == nil {
		return err
	}
	text, err := m.body.Open()
	if err != nil {
		return err
	}
	defer text.Close()
	r, err := bounce.Read(text, m.structure)
	if err != nil || r.Kind == bounce.NoReport || r.Kind == bounce.NoFailure {
		return err
	}
	if row.recordFailure(r, s.h.Company.Now()) {
		s.h.Log.Info("a member of a mailing list is suspended after bounces", "mailbox", l.Address, "to", row.Address)
	}
	return put(t, l.key(memberRows, key), row)
}

// recordFailure notes a failed delivery and reports whether it suspends the member.
func (row *memberRow) recordFailure(r bounce.Report, now time.Time) bool {
	row.LastError = oneLine(r.Text)
	if r.Kind != bounce.BadAddress || row.IsSuspended {
		return false
	}
	last := time.Unix(row.LastBounce, 0).In(now.Location())
	if now.Sub(last) > bounceMemory {
		row.BounceDays = 0
	}
	if last.Format(time.DateOnly) != now.Format(time.DateOnly) {
		row.BounceDays++
	}
	row.LastBounce, row.IsSuspended = now.Unix(), row.BounceDays >= SuspendAfterDays
	return row.IsSuspended
}
