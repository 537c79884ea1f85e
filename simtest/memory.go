package simtest

import (
	"slices"
	"sync"
	"time"
)

// diskHistory is the observer's record of an office's disk faults. It determines which replies of the external server the
// node could not record before it stopped. SMTP cannot prevent those messages from being sent again. A gateway stops
// sending when its disk is full or hung or its log has failed, so only transactions in progress then are excused.
type diskHistory struct {
	mu     sync.Mutex
	full   time.Time // when the disk became full; zero if never
	room   time.Time // when space was freed; if earlier than full, the disk is still full
	failed time.Time // when a write or sync last failed
	hang   time.Time // when the disk last began to hang; zero if never
	thaw   time.Time // when a hang last ended; if earlier than hang, the disk still hangs
	slow   []slowPeriod
}

// slowPeriod is a time in which each sync was slow, and then the time that the disk needs for its backlog.
type slowPeriod struct {
	sync     time.Duration
	from, to time.Time // to is zero while the disk is slow
}

const (
	// recordTime is the time from the external server's reply until it is recorded on a healthy disk, including the
	// reply's transit and the end of the client's transaction.
	recordTime = 5 * time.Second
	// transactionTime limits the transactions that were in progress when the disk filled up or failed.
	transactionTime = 10 * time.Second
	// repeatTime is the time from space being freed until the failed records are written.
	repeatTime = 5 * time.Second
	// noticeTime is how long a node takes to notice that its disk hangs: the probe's interval and its limit.
	noticeTime = 40 * time.Second
)

func (m *diskHistory) broke() { m.mu.Lock(); m.failed = time.Now(); m.mu.Unlock() }

func (m *diskHistory) filled(full bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if full {
		m.full = time.Now()
	} else {
		m.room = time.Now()
	}
}

func (m *diskHistory) hung(isHung bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isHung {
		m.hang = time.Now()
	} else {
		m.thaw = time.Now()
	}
}

func (m *diskHistory) slowed(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.slow); n > 0 && m.slow[n-1].to.IsZero() {
		last := &m.slow[n-1]
		last.to = time.Now().Add(stopSyncs * last.sync)
	}
	if d > 0 {
		m.slow = append(m.slow, slowPeriod{sync: d, from: time.Now()})
	}
}

// lag returns how long a record may have waited for the disk at any time between from and to. The caller holds m.mu.
func (m *diskHistory) lag(from, to time.Time) time.Duration {
	var slowest time.Duration
	for _, p := range m.slow {
		if !p.from.After(to) && (p.to.IsZero() || p.to.After(from)) {
			slowest = max(slowest, p.sync)
		}
	}
	return recordTime + stopSyncs*slowest
}

// noteLostMemory records which replies of the external server a node may have lost, given that it was stopping from the
// time from until now.
func (o *Office) noteLostMemory(from time.Time) {
	m, now, l := &o.diskHistory, time.Now(), o.w.ledger
	m.mu.Lock()
	defer m.mu.Unlock()
	lag := m.lag(from, now)
	unrecordedSince := func(fault time.Time) time.Time { return fault.Add(-m.lag(fault, fault)) }
	l.noteAmnesia(o, from.Add(-lag), now)
	if !m.failed.IsZero() {
		l.noteAmnesia(o, unrecordedSince(m.failed), m.failed.Add(transactionTime))
	}
	if !m.hang.IsZero() && (m.thaw.Before(m.hang) || from.Before(m.thaw.Add(lag))) {
		noticed := m.hang.Add(noticeTime)
		l.noteAmnesia(o, unrecordedSince(m.hang), noticed.Add(transactionTime))
		l.mu.Lock()
		l.lastHangs = append(l.lastHangs, amnesiaPeriod{o.Addr, m.hang, noticed})
		l.mu.Unlock()
	}
	if !m.full.IsZero() && (m.room.Before(m.full) || from.Before(m.room.Add(repeatTime))) {
		l.noteAmnesia(o, unrecordedSince(m.full), m.full.Add(transactionTime))
	}
}

// unansweredOffer records that an office lost its connection to a gateway before that had confirmed a message.
type unansweredOffer struct {
	origin string
	at     time.Time
}

// offerWait is the least time for which an origin then waits for that gateway: half a minute, less the queue's jitter.
const offerWait = 24 * time.Second

func (w *World) noteUnansweredOffer(origin string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unanswered = append(w.unanswered, unansweredOffer{origin, time.Now()})
}

// hasLostConfirmation reports whether an origin may have had no reply from the gateway that sent a message at first,
// and has waited for it before another one sent the message at last.
func (w *World) hasLostConfirmation(origin string, first, last time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.unanswered, func(x unansweredOffer) bool {
		return x.origin == origin && x.at.Sub(first).Abs() < offerWait && last.Sub(x.at) >= offerWait
	})
}
