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
	mu      sync.Mutex
	full    time.Time // when the disk became full; zero if never
	room    time.Time // when space was freed; if earlier than full, the disk is still full
	failed  time.Time // when a write or sync last failed
	hang    time.Time // when the disk last began to hang; zero if never
	thaw    time.Time // when a hang last ended; if earlier than hang, the disk still hangs
	sync    time.Duration
	quicker time.Time // until when a formerly slow disk still has a backlog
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
	if d == 0 {
		m.quicker = time.Now().Add(stopSyncs * m.sync)
		return
	}
	m.sync, m.quicker = d, time.Time{}
}

// noteLostMemory records which replies of the external server a node may have lost, given that it was stopping from the
// time from until now.
func (o *Office) noteLostMemory(from time.Time) {
	m, now, l := &o.diskHistory, time.Now(), o.w.ledger
	m.mu.Lock()
	defer m.mu.Unlock()
	lag := recordTime
	if m.quicker.IsZero() || now.Before(m.quicker) {
		lag += stopSyncs * m.sync
	}
	l.noteAmnesia(o, from.Add(-lag), now)
	if !m.failed.IsZero() {
		l.noteAmnesia(o, m.failed.Add(-lag), m.failed.Add(transactionTime))
	}
	if !m.hang.IsZero() && (m.thaw.Before(m.hang) || from.Before(m.thaw.Add(lag))) {
		noticed := m.hang.Add(noticeTime)
		l.noteAmnesia(o, m.hang.Add(-lag), noticed.Add(transactionTime))
		l.mu.Lock()
		l.lastHangs = append(l.lastHangs, amnesiaPeriod{o.Addr, m.hang, noticed})
		l.mu.Unlock()
	}
	if !m.full.IsZero() && (m.room.Before(m.full) || from.Before(m.room.Add(repeatTime))) {
		l.noteAmnesia(o, m.full.Add(-lag), m.full.Add(transactionTime))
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
