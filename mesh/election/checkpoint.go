package election

import "fmt"

// Checkpoint takes a snapshot, unless the newest one includes the command at index. It reports whether one now does, in
// which case a restart never replays the log up to that command. That is not yet possible while Raft is stopped or is
// catching up with the machine.
func (e *Election) Checkpoint(index uint64) (isDone bool, err error) {
	l := e.current()
	if l == nil || !l.enter() {
		return false, nil
	}
	defer l.waits.Done()
	if isDone, err := l.hasSnapshot(index); isDone || err != nil {
		return isDone, err
	}
	if l.raft.AppliedIndex() < index {
		return false, nil
	}
	if err := l.raft.Snapshot().Error(); err != nil {
		return false, fmt.Errorf("take a snapshot: %w", err)
	}
	return l.hasSnapshot(index)
}

// hasSnapshot reports whether the newest snapshot includes the command at index.
func (l *raftInstance) hasSnapshot(index uint64) (bool, error) {
	metas, err := l.stores.snapshots.List()
	if err != nil {
		return false, fmt.Errorf("list the snapshots: %w", err)
	}
	return len(metas) > 0 && metas[0].Index >= index, nil
}
