package replicator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"posthouse/appliance/data/copyrate"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// Rounds travel in two lanes with a stream each, so that a first copy or a large attachment does not
// delay the small changes of other mailboxes.
const (
	roundService = "replica/1"

	// roundInterval lets changes accumulate, so that many share one exchange and one sync.
	roundInterval = time.Second
	// heartbeatInterval bounds how much older than its last contact an idle replica appears.
	heartbeatInterval = 10 * time.Second

	smallRoundBytes = 1 << 20
	largeRoundBytes = 16 << 20
)

// roundBytes returns the sizes of a small and a large round. Under a copy limit they take about 2 s and a minute, so
// that heartbeats and the changes of other mailboxes do not wait long behind them.
func (s *sender) roundBytes(t *target) (small, large int64) {
	rate := copyrate.Between(s.Company, s.Offices.Self(), t.office) / 8
	if rate == 0 || t.class != link.Copy {
		return smallRoundBytes, largeRoundBytes
	}
	return min(smallRoundBytes, 2*rate), min(largeRoundBytes, 60*rate)
}

// lane is a stream to a target's office, opened on first use.
type lane struct {
	s           *sender
	ctx         context.Context // the target's
	conn        *replica.Conn
	closeStream func() // nil unless the stream is open
}

// use calls f with a connection to the target, and closes that after an error.
func (l *lane) use(t *target, f func(*replica.Conn) error) (err error) {
	if l.ctx != t.ctx {
		l.close()
	}
	if l.closeStream == nil {
		stream, closeStream, err := l.s.dial(t.ctx, t.office, roundService, t.class|link.Compressed)
		if err != nil {
			return err
		}
		l.ctx, l.conn, l.closeStream = t.ctx, replica.NewConn(stream), closeStream
	}
	if err = l.s.catch(func() error { return f(l.conn) }); err != nil {
		l.close()
	}
	return err
}

func (l *lane) close() {
	if l.closeStream != nil {
		l.closeStream()
	}
	l.conn, l.closeStream = nil, nil
}

// send performs the rounds of acquired sources and releases those.
func (l *lane) send(t *target, sources []*source, rounds []*replica.Round) error {
	ends := make([]func(), len(rounds))
	for i, r := range rounds {
		ends[i] = l.s.track(sources[i], r)
	}
	err := l.use(t, func(c *replica.Conn) error { return c.Send(rounds, l.s.markFor(t, rounds)) })
	for i, r := range rounds {
		r.Err = cmp.Or(r.Err, err)
		ends[i]()
		l.s.release(sources[i], r, nil)
	}
	return err
}

// markFor returns the mark for prepared rounds. If none can be stored, as on a full disk, they go without one.
func (s *sender) markFor(t *target, rounds []*replica.Round) replica.Mark {
	if !slices.ContainsFunc(rounds, (*replica.Round).HasDelta) {
		return replica.Mark{}
	}
	mark, err := s.TakeMark(t.ctx)
	if err != nil {
		s.Log.Debug("cannot store a mark for the replicas", "err", err)
		return replica.Mark{}
	}
	return mark
}

// runSmall sends the small rounds of all mailboxes together, and the heartbeats.
func (s *sender) runSmall(ctx context.Context) error {
	l := &lane{s: s}
	defer l.close()
	var nextHeartbeat time.Time
	for {
		t := s.target.Load()
		if t.office == 0 {
			l.close()
			select {
			case <-s.small.C():
				continue
			case <-ctx.Done():
				return nil
			}
		}
		hasMore, err := s.sendSmall(l, t)
		s.large.Notify()
		if now := time.Now(); !now.Before(nextHeartbeat) {
			if nextHeartbeat = now.Add(heartbeatInterval); err == nil && len(t.sources) > 0 && s.Offices.IsReachable(t.office) {
				err = l.use(t, func(c *replica.Conn) error { return c.SendHeartbeat(s.behind(t)) })
			}
		}
		if err != nil {
			s.connectionLost(t)
		} else if hasMore {
			continue
		}
		if !mesh.Sleep(ctx, roundInterval) {
			return nil
		}
		select {
		case <-s.small.C():
		case <-time.After(min(time.Until(nextHeartbeat), s.untilRetry(t))):
		case <-ctx.Done():
			return nil
		}
	}
}

// sendSmall performs one exchange, and reports whether another should follow at once.
func (s *sender) sendSmall(l *lane, t *target) (hasMore bool, err error) {
	if !s.Offices.IsReachable(t.office) || s.IsRolledBack(t.office) {
		s.connectionLost(t)
		return false, nil
	}
	var sources []*source
	var rounds []*replica.Round
	size := int64(0)
	maxBytes, _ := s.roundBytes(t)
	for _, src := range s.due(t, false) {
		if size >= 2*maxBytes || len(rounds) == replica.MaxRounds {
			hasMore = true
			break
		}
		if !s.tryAcquire(src) {
			continue
		}
		r, err := s.prepare(t, src, maxBytes, false)
		if err != nil {
			s.release(src, nil, err)
			continue
		}
		if r.IsPartial() || r.Bytes() > maxBytes {
			s.setLarge(src, true)
			s.release(src, nil, nil)
			continue
		}
		sources, rounds, size = append(sources, src), append(rounds, r), size+r.Bytes()
		hasMore = hasMore || !r.HasDelta()
	}
	if len(rounds) == 0 {
		return false, nil
	}
	return hasMore, l.send(t, sources, rounds)
}

// runLarge sends one large round at a time.
func (s *sender) runLarge(ctx context.Context) error {
	l := &lane{s: s}
	defer l.close()
	for ctx.Err() == nil {
		t := s.target.Load()
		if due := s.due(t, true); len(due) > 0 && s.tryAcquire(due[0]) {
			s.sendLarge(l, t, due[0])
			continue
		}
		l.close()
		select {
		case <-s.large.C():
		case <-ctx.Done():
		}
	}
	return nil
}

func (s *sender) sendLarge(l *lane, t *target, src *source) {
	_, maxBytes := s.roundBytes(t)
	r, err := s.prepare(t, src, maxBytes, false)
	if err != nil {
		s.setLarge(src, false)
		s.release(src, nil, err)
		return
	}
	if l.send(t, []*source{src}, []*replica.Round{r}); r.Err != nil || !r.IsPartial() {
		s.setLarge(src, false) // after an error, the small lane decides when to try again
		s.small.Notify()
	}
}

func (s *sender) setLarge(src *source, isLarge bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	src.isLarge = isLarge
}

func (s *sender) tryAcquire(src *source) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if src.busy != nil {
		return false
	}
	src.acquire()
	return true
}

// due returns the sources that need a round in one lane, most urgent first: complete replicas take
// turns, and then come first copies, of which large ones are finished one after another.
func (s *sender) due(t *target, isLarge bool) (sources []*source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, src := range t.sources {
		if src.isLarge == isLarge && src.isDue(now) {
			sources = append(sources, src)
		}
	}
	slices.SortFunc(sources, func(a, b *source) int {
		byID := slices.Compare(a.mailbox[:], b.mailbox[:])
		switch {
		case a.isComplete && !b.isComplete:
			return -1
		case b.isComplete && !a.isComplete:
			return 1
		case !isLarge || a.isComplete:
			return cmp.Or(a.lastRound.Compare(b.lastRound), byID)
		}
		return byID
	})
	return sources
}

// untilRetry returns the time until the next failed round may be repeated.
func (s *sender) untilRetry(t *target) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := heartbeatInterval
	for _, src := range t.sources {
		if d := time.Until(src.retryAt); !src.retryAt.IsZero() && d > -roundInterval && !src.isCurrent() {
			wait = min(wait, d)
		}
	}
	return wait
}

// behind returns the mailboxes that a heartbeat cannot confirm.
func (s *sender) behind(t *target) (mailboxes []mesh.MailboxID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for m, src := range t.sources {
		// The other office confirms only complete replicas. Naming thousands of waiting ones would use up a slow line.
		isWaiting := src.isKnown && !src.isComplete && src.busy == nil
		if !src.isCurrent() && !isWaiting {
			mailboxes = append(mailboxes, m)
		}
	}
	return mailboxes
}

// connectionLost makes every source ask for its checkpoint, because the other office may return with
// less than it had.
func (s *sender) connectionLost(t *target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range t.sources {
		src.wasLost, src.isKnown = true, false
	}
}
