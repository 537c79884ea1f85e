package election

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// A node that is behind checks its progress at confirmEvery. After confirmTime, it waits for a later announcement instead.
	confirmEvery = 50 * time.Millisecond
	confirmTime  = 5 * time.Second
)

// announcement is the commit index that a request from the master has carried.
type announcement struct {
	index    uint64
	term     uint64
	received time.Time
}

// Confirmed returns the latest time up to which the machine has all committed commands, or the zero time. Contact with the master does
// not prove that: after an outage or a join, heartbeats arrive before the commands do. It is cheap enough to call for each recipient.
func (e *Election) Confirmed() time.Time {
	l := e.current()
	if l == nil {
		return time.Time{}
	}
	if l.leads() && !e.isCutOff() && l.readyTerm.Load() == l.raft.CurrentTerm() {
		return time.Now()
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return l.confirmed
}

func (l *raftInstance) confirm(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.confirmed) {
		l.confirmed = at
	}
}

// announce passes on the commit index of an incoming request, if it has one.
func (g *guarded) announce(request any) {
	a, ok := request.(*raft.AppendEntriesRequest)
	if !ok || a.LeaderCommitIndex == 0 {
		return
	}
	select {
	case g.announced <- announcement{a.LeaderCommitIndex, a.Term, time.Now()}:
	default:
	}
}

// confirmAnnouncements runs until the instance closes.
func (l *raftInstance) confirmAnnouncements() {
	var last announcement
	for {
		select {
		case a := <-l.trans.announced:
			if a.term < l.raft.CurrentTerm() { // from a deposed master
				continue
			}
			isRepeat := a.index == last.index && a.term == last.term
			if isRepeat || l.awaitApplied(a) && l.isFromOwnTerm(a) {
				last = a
				l.confirm(a.received)
			}
		case <-l.quit:
			return
		}
	}
}

// isFromOwnTerm reports whether the master had committed an entry of its own term. Until it has, its commit index may be lower
// than its predecessor's (section 8 of the Raft paper). This node must have applied the announced index.
func (l *raftInstance) isFromOwnTerm(a announcement) bool {
	var entry raft.Log
	err := l.stores.log.GetLog(a.index, &entry)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err == nil && entry.Term == a.term
	}

	snapshots, err := l.stores.snapshots.List() // one with an entry of this term has all entries of earlier terms
	return err == nil && len(snapshots) > 0 && snapshots[0].Term == a.term
}

// awaitApplied polls, because Raft reports nothing when it has processed entries that are not commands.
func (l *raftInstance) awaitApplied(a announcement) bool {
	for !l.hasApplied(a.index) {
		if time.Since(a.received) > confirmTime {
			return false
		}
		select {
		case <-time.After(confirmEvery):
		case <-l.quit:
			return false
		}
	}
	return true
}

// hasApplied reports whether the machine has every command up to an index. Raft's applied index also counts those that it has only queued.
func (l *raftInstance) hasApplied(index uint64) bool {
	if l.raft.AppliedIndex() < index || l.needsSnapshot.Load() {
		return false
	}

	lastCommand, _ := l.e.d.Machine.Applied()
	for i := index; i > lastCommand; i-- {
		var entry raft.Log
		err := l.stores.log.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) { // a snapshot has replaced the rest
			return true
		}
		if err != nil || entry.Type == raft.LogCommand {
			return false
		}
	}
	return true
}
