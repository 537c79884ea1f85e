package election

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/raft"

	"posthouse/mesh"
)

// record is the state that an Election stores besides Raft's stores.
type record struct {
	Chain chain `cbor:"1,keyasint"`
	// Switching means that the stores predate Chain, and must be set aside first.
	Switching bool `cbor:"2,keyasint,omitempty"`
	// Must means that the machine's state is from another lineage, so the leader's snapshot must arrive before any
	// entry is applied. Readers see the frozen state until then.
	Must bool `cbor:"3,keyasint,omitempty"`
	// Wiped means that this node lost its stores within the lineage and may not vote yet.
	Wiped bool `cbor:"4,keyasint,omitempty"`
	// Next is the chain of a promotion in progress. Its state is the frozen state, at Index and Term.
	Next  chain  `cbor:"5,keyasint,omitempty"`
	Index uint64 `cbor:"6,keyasint,omitempty"`
	Term  uint64 `cbor:"7,keyasint,omitempty"`

	Forked []Command `cbor:"8,keyasint,omitempty"`
	// WasWiped means that Wiped has ended within the lineage; see thawIfEmpty.
	WasWiped bool `cbor:"9,keyasint,omitempty"`
}

const (
	recordName = "record"
	// maxForked limits the stored list of forked commands.
	maxForked = 1000
)

func loadRecord(s Storage) (r record, err error) {
	b, err := s.load(recordName)
	if err != nil || b == nil {
		return r, err
	}
	if err := cbor.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("%w: record: %w", ErrDamaged, err)
	}
	return r, nil
}

// Reset returns the storage to that of a node that belongs to no mesh. No Election may be running on it.
func Reset(s Storage) error {
	if err := s.setAside(); err != nil {
		return err
	}
	b, err := cbor.Marshal(record{})
	if err == nil {
		err = s.save(recordName, b)
	}
	if err != nil {
		return fmt.Errorf("reset the election's record: %w", err)
	}
	return nil
}

// Restore initializes an empty storage for a node whose disk was lost, from a copy of its State.Lineages and a snapshot
// of its machine. The node then has its old state, but neither votes nor leads until a leader has sent it the current
// state or an administrator promotes it.
func Restore(s Storage, lineages []Lineage, machine []byte) error {
	if err := s.save(frozenName, machine); err != nil {
		return fmt.Errorf("restore the domain state: %w", err)
	}
	b, err := cbor.Marshal(record{Chain: lineages, Wiped: true})
	if err == nil {
		err = s.save(recordName, b)
	}
	if err != nil {
		return fmt.Errorf("restore the election's record: %w", err)
	}
	return nil
}

func (e *Election) saveRecord(change func(*record)) error {
	e.mu.Lock()
	r := e.rec
	e.mu.Unlock()
	change(&r)
	b, err := cbor.Marshal(r)
	if err != nil {
		return fmt.Errorf("write the election's record: %w", err)
	}
	if err := e.d.Storage.save(recordName, b); err != nil {
		return err
	}
	e.mu.Lock()
	if r.Chain.current() != e.rec.Chain.current() {
		e.apart = time.Time{} // an administrator has decided
	}
	e.rec = r
	e.mu.Unlock()
	return nil
}

func (e *Election) chain() chain {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.rec.Chain
}

func (e *Election) current() *raftInstance {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.instance
}

// The functions below run in Run's goroutine.

// begin starts Raft on the stores. If that fails, the node continues without it, and State.Stopped has the reason.
func (e *Election) begin() {
	if err := e.tryBegin(); err != nil {
		e.stop(err)
	}
}

func (e *Election) stop(err error) {
	e.log.Error("this node is not participating in the election", "err", err)
	e.mu.Lock()
	e.stopped = err
	e.mu.Unlock()
	e.wake()
}

func (e *Election) tryBegin() error {
	e.mu.Lock()
	rec := e.rec
	e.mu.Unlock()
	if len(rec.Next) > 0 {
		return e.finishPromotion()
	}
	if rec.Switching {
		if err := e.d.Storage.setAside(); err != nil {
			return err
		}
		if err := e.saveRecord(func(r *record) { r.Switching = false }); err != nil {
			return err
		}
	}
	if at, _ := e.d.Machine.Applied(); at == 0 && (rec.Must || rec.Wiped) {
		if err := e.thaw(); err != nil {
			return err
		}
	}
	l, err := e.open()
	if err == nil {
		l.needsSnapshot.Store(rec.Must)
		l.trans.mute.Store(rec.Wiped)
		err = l.restore()
		if err == nil && rec.WasWiped {
			err = e.thawIfEmpty()
		}
		if err == nil {
			err = l.start()
		}
		if err != nil {
			err = errors.Join(err, l.close())
		}
	}
	if errors.Is(err, ErrDamaged) && !rec.Switching {
		return e.restartEmpty(err)
	}
	if err != nil {
		return err
	}
	if rec.Must && !l.needsSnapshot.Load() {
		e.later(e.restored)
	}
	e.mu.Lock()
	e.instance, e.stopped = l, nil
	e.mu.Unlock()
	e.wake()
	return nil
}

// end stops Raft. If handOver is true, a master transfers leadership first.
func (e *Election) end(handOver bool) {
	e.mu.Lock()
	l := e.instance
	e.instance = nil
	e.mu.Unlock()
	if l == nil {
		return
	}
	if handOver && l.leads() {
		if s, err := l.servers(); err == nil && votersOf(s) > 1 {
			if err := l.raft.LeadershipTransfer().Error(); err != nil {
				e.log.Warn("cannot transfer the master role", "err", err)
			}
		}
	}
	if err := l.close(); err != nil {
		e.log.Warn("the election's log did not close", "err", err)
	}
	e.wake()
}

// freeze stops Raft permanently because the log contains a command that this version does not know.
func (e *Election) freeze(l *raftInstance, err error) {
	if e.current() != l {
		return
	}
	e.end(false)
	e.stop(fmt.Errorf("this office has stopped applying company-wide changes: %w", err))
}

// meet handles a peer whose lineage differs from ours. It may be called from any goroutine.
func (e *Election) meet(r relation, theirs chain, from mesh.NodeID) {
	if (r == ahead || r == apart) && !e.mayLead(from) {
		e.d.Refused(from)
		return
	}
	switch r {
	case ahead:
		e.later(func() { e.adopt(theirs, from) })
	case apart:
		e.mu.Lock()
		defer e.mu.Unlock()
		if time.Since(e.apart) > apartFor {
			e.log.Error("two parts of the mesh were promoted separately: an administrator must choose one", "peer", from)
		}
		e.apart = time.Now()
	case unrelated:
		e.log.Warn("a peer belongs to another mesh", "peer", from)
	}
}

// apartFor is how long a separately promoted part is reported after it was last met. It is redialed every few seconds.
const apartFor = time.Minute

// adopt follows a lineage that was promoted later than ours. It lists what we committed after the fork and sets the log
// aside; the new state arrives as a snapshot.
func (e *Election) adopt(theirs chain, from mesh.NodeID) {
	mine := e.chain()
	if mine.compare(theirs) != ahead {
		return
	}
	e.end(false)
	e.mu.Lock()
	must := e.rec.Must // the state is from a lineage that was already abandoned
	e.mu.Unlock()
	var forked []Command
	if len(mine) > 0 {
		shared := mine.fork(theirs)
		forked = e.d.Since(shared)
		if len(forked) > maxForked {
			forked = forked[len(forked)-maxForked:]
		}
		err := e.saveFrozen()
		if err == nil && !must {
			err = e.d.BeforeAbandon(mine.current().ID, shared)
		}
		if err != nil {
			e.stop(err)
			return
		}
	}
	err := e.saveRecord(func(r *record) {
		*r = record{Chain: theirs, Switching: true, Must: len(mine) > 0, Forked: append(r.Forked, forked...)}
	})
	if err != nil {
		e.stop(err)
		return
	}
	e.log.Info("following a lineage", "generation", theirs.current().Generation, "peer", from, "forked", len(forked))
	e.begin()
}

// Bootstrap creates a mesh: a new lineage with this node as its only voter. Put the returned lineage into the first
// command.
func (e *Election) Bootstrap(ctx context.Context) (Lineage, error) {
	var lin Lineage
	var err error
	if e2 := e.do(ctx, func() { lin, err = e.bootstrap() }); e2 != nil {
		return Lineage{}, e2
	}
	return lin, err
}

func (e *Election) bootstrap() (Lineage, error) {
	if len(e.chain()) > 0 {
		return Lineage{}, errors.New("this office already belongs to a company")
	}
	id, err := e.newID()
	if err != nil {
		return Lineage{}, err
	}
	lin := Lineage{ID: id, Generation: 1}
	// An interrupted bootstrap may have left stores behind.
	if err := e.d.Storage.setAside(); err != nil {
		return Lineage{}, err
	}
	l, err := e.open()
	if err != nil {
		return Lineage{}, err
	}
	err = raft.BootstrapCluster(e.raftConfig(l), l.stores.log, l.stores.stable, l.stores.snapshots, l.trans, e.alone())
	if err == nil {
		err = e.saveRecord(func(r *record) { *r = record{Chain: chain{lin}} })
	}
	if err == nil {
		err = l.start()
	}
	if err != nil {
		return Lineage{}, fmt.Errorf("create the mesh: %w", errors.Join(err, l.close()))
	}
	e.mu.Lock()
	e.instance, e.stopped = l, nil
	e.mu.Unlock()
	e.wake()
	return lin, nil
}

func (e *Election) alone() raft.Configuration {
	id := e.cfg.Self.String()
	return raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)}}}
}

func (e *Election) newID() (id mesh.ID, err error) {
	if _, err = io.ReadFull(e.d.Rand, id[:]); err != nil {
		return id, fmt.Errorf("make a lineage id: %w", err)
	}
	return id, nil
}

// Promotion is the result of Promote.
type Promotion struct {
	Lineage Lineage
	// Uncommitted lists the commands in this node's log that were not known to be committed. They are committed now.
	Uncommitted []Command
}

// Promote starts a new lineage, with this node as its only voter, from its state and its whole log. Use it when the
// quorum is permanently lost, or to choose between two separately promoted parts, and only after an administrator has
// confirmed. Then propose the machine's own promote command with the returned lineage; Propose waits for the new
// master.
func (e *Election) Promote(ctx context.Context) (Promotion, error) {
	var p Promotion
	var err error
	if e2 := e.do(ctx, func() { p, err = e.promote() }); e2 != nil {
		return Promotion{}, e2
	}
	return p, err
}

func (e *Election) promote() (Promotion, error) {
	mine := e.chain()
	if len(mine) == 0 {
		return Promotion{}, errors.New("this office does not belong to a company yet")
	}
	if len(mine) >= maxChain {
		return Promotion{}, fmt.Errorf("the limit of %d manual promotions has been reached", len(mine))
	}
	id, err := e.newID()
	if err != nil {
		return Promotion{}, err
	}
	e.mu.Lock()
	must := e.rec.Must
	e.mu.Unlock()
	if must {
		return Promotion{}, errors.New("this office's state was discarded when another office was promoted; promote that office instead")
	}
	e.end(false)
	l, err := e.open()
	at, term := e.d.Machine.Applied()
	fork := at
	if err == nil {
		err = l.restore()
		if err == nil {
			at, term, err = l.applyAll()
		}
		err = errors.Join(err, l.close())
	}
	if err != nil && !errors.Is(err, ErrDamaged) { // with a damaged log, only the applied state is available
		e.begin()
		return Promotion{}, fmt.Errorf("promote: %w", err)
	}
	lin := Lineage{ID: id, Generation: mine.current().Generation + 1, Fork: fork}
	next := append(slices.Clone(mine), lin)
	if err := e.saveFrozen(); err != nil {
		e.begin()
		return Promotion{}, fmt.Errorf("promote: %w", err)
	}
	if err := e.saveRecord(func(r *record) { r.Next, r.Index, r.Term = next, max(at, 1), max(term, 1) }); err != nil {
		e.begin()
		return Promotion{}, fmt.Errorf("promote: %w", err)
	}
	e.begin()
	if err := e.stoppedWhy(); err != nil {
		return Promotion{}, fmt.Errorf("promote: %w", err)
	}
	return Promotion{Lineage: lin, Uncommitted: e.d.Since(fork)}, nil
}

// applyAll applies the log beyond the known commit index, and returns its last index and term.
func (l *raftInstance) applyAll() (index, term uint64, err error) {
	m := l.e.d.Machine
	index, term = m.Applied()
	metas, err := l.stores.snapshots.List()
	if err != nil {
		return 0, 0, err
	}
	from := uint64(1)
	if len(metas) > 0 {
		from = metas[0].Index + 1
		if metas[0].Index > index {
			index = metas[0].Index
		}
		term = max(term, metas[0].Term)
	}
	last, err := l.stores.log.LastIndex()
	if err != nil {
		return 0, 0, err
	}
	var entry raft.Log
	for i := from; i <= last; i++ {
		if err := l.stores.log.GetLog(i, &entry); err != nil {
			return 0, 0, fmt.Errorf("read entry %d: %w", i, err)
		}
		if at, _ := m.Applied(); entry.Type == raft.LogCommand && i > at {
			if _, err := m.Apply(i, entry.Term, entry.Data); err != nil {
				return 0, 0, err
			}
		}
		index, term = max(index, i), max(term, entry.Term)
	}
	return index, term, nil
}

// finishPromotion creates stores that hold only a snapshot of the frozen state, with this node as the only voter. It
// can be interrupted at any point and repeated.
func (e *Election) finishPromotion() error {
	e.mu.Lock()
	rec := e.rec
	e.mu.Unlock()
	if err := e.thaw(); err != nil {
		return err
	}
	if err := e.d.Storage.setAside(); err != nil {
		return err
	}
	l, err := e.open()
	if err != nil {
		return err
	}
	err = func() error {
		if err := l.stores.stable.SetUint64([]byte("CurrentTerm"), rec.Term); err != nil {
			return err
		}
		sink, err := l.stores.snapshots.Create(raft.SnapshotVersionMax, rec.Index, rec.Term, e.alone(), 1, l.trans)
		if err != nil {
			return err
		}
		return fsmSnapshot{e.d.Machine.Snapshot()}.Persist(sink)
	}()
	if err = errors.Join(err, l.close()); err != nil {
		return fmt.Errorf("promote: %w", err)
	}
	if err := e.saveRecord(func(r *record) { *r = record{Chain: r.Next, Forked: r.Forked} }); err != nil {
		return fmt.Errorf("promote: %w", err)
	}
	e.log.Warn("this node was promoted", "generation", rec.Next.current().Generation)
	return e.tryBegin()
}

func (e *Election) stoppedWhy() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.stopped
}

// ForgetForked clears the list of forked commands after an administrator has read it.
func (e *Election) ForgetForked(ctx context.Context) error {
	return e.ChangeForked(ctx, func([]Command) []Command { return nil })
}

// ChangeForked replaces the list of forked commands with the result of calling f on a copy, for example to drop those that were
// applied again.
func (e *Election) ChangeForked(ctx context.Context, f func([]Command) []Command) error {
	var err error
	if e2 := e.do(ctx, func() { err = e.saveRecord(func(r *record) { r.Forked = f(slices.Clone(r.Forked)) }) }); e2 != nil {
		return e2
	}
	return err
}

func names(list []string) string {
	switch len(list) {
	case 0:
		return "nobody"
	case 1:
		return list[0]
	}
	return strings.Join(list[:len(list)-1], ", ") + " and " + list[len(list)-1]
}
