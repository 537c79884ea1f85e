package replicator

import (
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
)

// track makes a round update the progress of its source and the rate of first copies. The caller calls end once the
// round has its result.
func (s *sender) track(src *source, r *replica.Round) (end func()) {
	size, counted := r.Bytes(), int64(0)
	s.mu.Lock()
	defer s.mu.Unlock()
	before, isFirstCopy := src.sent, !src.isComplete && r.HasDelta()
	if isFirstCopy {
		s.firstCopies.Resume()
	}
	if src.isLarge {
		if src.total = before + size; isFirstCopy {
			src.total = max(src.total, r.MailboxBytes())
		}
	}
	count := func(sent int64) {
		if isFirstCopy && sent > counted {
			s.firstCopies.Add(sent - counted)
		}
		counted, src.sent = sent, min(before+sent, src.total)
	}
	r.Progress = func(sent int64) { s.mu.Lock(); count(sent); s.mu.Unlock() }
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.Err != nil {
			src.sent = before // the next round describes the same messages
			return
		}
		count(size) // including the messages that the other office did not need
		if r.HasDelta() && !r.IsPartial() {
			src.sent, src.total = 0, 0
		}
	}
}

// FirstCopy returns the progress toward complete replicas of all mailboxes hosted here, which have mailBytes in all.
// It returns nil if no first copy is in progress.
func (r *Replicator) FirstCopy(mailBytes int64) *apitypes.CopyProgress {
	s, t := r.sender, r.sender.target.Load()
	sent := map[mesh.MailboxID]int64{}
	s.mu.Lock()
	rate := s.firstCopies.BytesPerSecond()
	for m, src := range t.sources {
		if src.wasHeard && !src.isComplete {
			sent[m] = src.sent
		}
	}
	s.mu.Unlock()
	if len(sent) == 0 {
		return nil
	}
	left := int64(0)
	for m, sentBytes := range sent {
		if mb, err := r.Store.Mail().Mailbox(m); err == nil {
			_, size := mb.Usage()
			left += max(size-sentBytes, 0)
		}
	}
	total := max(mailBytes, left)
	return apitypes.CopyProgress{CopiedBytes: total - left, TotalBytes: total, BytesPerSecond: rate,
		LimitBitsPerSecond: r.SaturatedLimit(t.office)}.WithEstimate()
}
