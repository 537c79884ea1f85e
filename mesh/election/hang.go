package election

import (
	"errors"
	"log/slog"

	"github.com/hashicorp/raft"
)

// Raft sends and answers heartbeats without the disk, so a master whose disk hangs would lead forever, and it cannot
// transfer its role while its main loop waits for a write. The node therefore stops using its streams, and to the
// others it looks like one that has died.

var errDiskHung = errors.New("this node's disk is not responding")

// isCutOff reports whether this node stays out of Raft because its disk hangs. The only voter does not, because no other
// node could take its role.
func (e *Election) isCutOff() bool {
	if !e.d.IsDiskHung() {
		return false
	}
	l := e.current()
	if l == nil {
		return true
	}
	servers, err := l.servers()
	return err != nil || !onlyVoter(servers, e.cfg.Self)
}

func (t *tracked) Read(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	if t.s.e.isCutOff() {
		return 0, errDiskHung
	}
	return n, err
}

func (t *tracked) Write(p []byte) (int, error) {
	if t.s.e.isCutOff() {
		return 0, errDiskHung
	}
	return t.Conn.Write(p)
}

// Stall returns a Storage that calls wait before each write to s. Tests simulate a hung disk with it.
func Stall(s Storage, wait func()) Storage { return stalledStorage{s, wait} }

type stalledStorage struct {
	Storage
	wait func()
}

func (s stalledStorage) save(name string, value []byte) error {
	s.wait()
	return s.Storage.save(name, value)
}

func (s stalledStorage) setAside() error {
	s.wait()
	return s.Storage.setAside()
}

func (s stalledStorage) open(log *slog.Logger, damaged func(error)) (*stores, error) {
	s.wait()
	st, err := s.Storage.open(log, damaged)
	if err != nil {
		return nil, err
	}
	stalled := &stalledStores{st.log.LogStore, st.stable, st.snapshots, st.log.commit, s.wait}
	st.log.LogStore, st.stable, st.snapshots, st.log.commit = stalled, stalled, stalled, stalled
	return st, nil
}

type stalledStores struct {
	raft.LogStore
	raft.StableStore
	raft.SnapshotStore
	commitKeeper
	wait func()
}

func (s *stalledStores) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *stalledStores) StoreLogs(entries []*raft.Log) error {
	s.wait()
	return s.LogStore.StoreLogs(entries)
}

func (s *stalledStores) DeleteRange(from, to uint64) error {
	s.wait()
	return s.LogStore.DeleteRange(from, to)
}

func (s *stalledStores) Set(key, value []byte) error {
	s.wait()
	return s.StableStore.Set(key, value)
}

func (s *stalledStores) SetUint64(key []byte, value uint64) error {
	s.wait()
	return s.StableStore.SetUint64(key, value)
}

func (s *stalledStores) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configured uint64,
	t raft.Transport) (raft.SnapshotSink, error) {
	s.wait()
	return s.SnapshotStore.Create(v, index, term, c, configured, t)
}

func (s *stalledStores) set(index uint64) error {
	s.wait()
	return s.commitKeeper.set(index)
}
