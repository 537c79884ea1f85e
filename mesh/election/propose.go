package election

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// ErrNotMaster means that this node is not the master.
var ErrNotMaster = errors.New("this node is not the master")

// NoMaster means that the domain state cannot be changed now. It can still be read.
type NoMaster struct {
	Names      []string // the reachable voters, including this node
	Have, Need int
	Of         int // the total number of voters
	Why        string
}

func (n *NoMaster) Error() string {
	if n.Why != "" {
		return "company-wide changes are not possible right now: " + n.Why
	}
	return fmt.Sprintf("reached %s, but company-wide changes are not possible right now: %d of %d voting offices are required", names(n.Names),
		n.Need, n.Of)
}

// Refused is the master's refusal of a command before it was proposed.
type Refused struct{ Text string }

func (r *Refused) Error() string { return r.Text }

// request and reply are the messages between a node and the master.
type request struct {
	Version uint8  `cbor:"1,keyasint"`
	Kind    uint8  `cbor:"2,keyasint"` // askPropose, askStatus or askCurrent
	Command []byte `cbor:"3,keyasint,omitempty"`
	Lineage []byte `cbor:"4,keyasint,omitempty"` // the sender's lineage ID, 16 bytes
	Last    uint64 `cbor:"5,keyasint,omitempty"` // with askStatus: the last index of the master's log
}

type reply struct {
	Code   uint8  `cbor:"1,keyasint"`
	Text   string `cbor:"2,keyasint,omitempty"`
	Index  uint64 `cbor:"3,keyasint,omitempty"`
	Result []byte `cbor:"4,keyasint,omitempty"`
	// HasGrace is set in every reply to askStatus. A master of 1.6 would otherwise send every heartbeat.
	HasGrace bool `cbor:"5,keyasint,omitempty"`
}

const (
	askPropose = 1
	askStatus  = 2
	askCurrent = 3

	replyOK        = 0
	replyNotMaster = 1 // retry at the master, or later
	replyRefused   = 2 // final
	replyFailed    = 3 // the outcome is unknown; the same command may be retried

	requestVersion = 1
	// MaxRequest limits a request and a reply, in bytes.
	MaxRequest = 1<<20 + 4096
	// forwardTime limits one attempt at the master. The command's ID makes a retry harmless.
	forwardTime = 8 * time.Second
	// retryAfter is the pause between two attempts.
	retryAfter = 250 * time.Millisecond
)

var requestDec, _ = cbor.DecOptions{MaxArrayElements: 16, MaxMapPairs: 16, MaxNestedLevels: 4, IndefLength: cbor.IndefLengthForbidden,
	TagsMd: cbor.TagsForbidden}.DecMode()

// Propose has the master append the command to the log, and returns the machine's result once this node has applied it
// too, so the change is visible here. It may be repeated with the same bytes. The error is a *NoMaster after
// Config.Patience without a master; a *Refused (on the master, the error of Machine.Prepare) for a command that was
// rejected without a result; or ctx's error.
func (e *Election) Propose(ctx context.Context, command []byte) ([]byte, error) {
	r, err := e.retryAtLeader(ctx, request{Kind: askPropose, Command: command})
	if err != nil {
		return nil, err
	}
	return r.Result, e.reach(ctx, r.Index, "the change was saved but has not reached this office yet")
}

// Current waits until this node has applied every command that was acknowledged anywhere before the call. Afterward,
// whatever its machine lacks does not exist. The error is a *NoMaster after Config.Patience without a master, or ctx's
// error; the copy may then be stale.
func (e *Election) Current(ctx context.Context) error {
	began := time.Now()
	r, err := e.retryAtLeader(ctx, request{Kind: askCurrent})
	if err != nil {
		return err
	}

	l := e.current()
	err = e.reach(ctx, r.Index, "the master's latest changes have not reached this office yet")
	if err == nil && l != nil {
		l.confirm(began)
	}
	return err
}

// retryAtLeader sends a request to the current master until it is answered.
func (e *Election) retryAtLeader(ctx context.Context, q request) (reply, error) {
	deadline := time.Now().Add(e.cfg.Patience)
	for {
		changed := e.changes()
		r, err := e.try(ctx, q)
		if !errors.Is(err, errRetry) {
			return r, err
		}
		if !time.Now().Before(deadline) {
			return reply{}, e.noMaster()
		}
		t := time.NewTimer(retryAfter)
		select {
		case <-ctx.Done():
			t.Stop()
			return reply{}, context.Cause(ctx)
		case <-e.done:
			t.Stop()
			return reply{}, errStopped
		case <-changed:
			// Other nodes' commands cause a wake-up too, so still wait for the timer.
			select {
			case <-t.C:
			case <-ctx.Done():
			}
		case <-t.C:
		}
		t.Stop()
	}
}

var errRetry = errors.New("try again")

func (e *Election) try(ctx context.Context, q request) (reply, error) {
	e.mu.Lock()
	loaded := e.loaded
	e.mu.Unlock()
	if !loaded { // Run is about to start
		return reply{}, errRetry
	}
	s := e.State()
	if s.Stopped != "" || len(s.Lineages) == 0 {
		return reply{}, e.noMaster()
	}
	switch s.Master {
	case 0:
		return reply{}, errRetry
	case e.cfg.Self:
		return e.lead(ctx, e.cfg.Self, q)
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTime)
	defer cancel()
	r, err := e.forward(ctx, s.Master, q)
	if err != nil {
		e.log.Debug("the master could not be asked", "peer", s.Master, "err", err)
		return reply{}, errRetry
	}
	switch r.Code {
	case replyOK:
		return r, nil
	case replyRefused:
		return reply{}, &Refused{r.Text}
	}
	return reply{}, errRetry
}

func (e *Election) forward(ctx context.Context, to mesh.NodeID, q request) (r reply, err error) {
	q.Version = requestVersion
	id := e.chain().current().ID
	q.Lineage = id[:]
	b, err := cbor.Marshal(q)
	if err != nil {
		return r, fmt.Errorf("ask node %s: %w", to, err)
	}
	b, err = e.d.Forward.Forward(ctx, to, b)
	if err != nil {
		return r, fmt.Errorf("ask node %s: %w", to, err)
	}
	if err := requestDec.Unmarshal(b, &r); err != nil {
		return r, fmt.Errorf("read the answer of node %s: %w", to, err)
	}
	return r, nil
}

// HandleForward answers a request that an authenticated peer sent with Forwarder.Forward.
func (e *Election) HandleForward(from mesh.NodeID, req []byte) []byte {
	b, err := cbor.Marshal(e.answer(from, req))
	if err != nil {
		return nil // a reply always encodes
	}
	return b
}

func (e *Election) answer(from mesh.NodeID, req []byte) reply {
	var q request
	if len(req) > MaxRequest || requestDec.Unmarshal(req, &q) != nil || q.Version != requestVersion {
		return reply{Code: replyRefused, Text: "the request is malformed"}
	}
	id := e.chain().current().ID
	if string(q.Lineage) != string(id[:]) {
		return reply{Code: replyNotMaster}
	}
	switch q.Kind {
	case askStatus:
		l := e.current()
		if l == nil || e.d.IsDiskHung() {
			return reply{Code: replyFailed}
		}
		if q.Last > 0 && l.trans.mute.Load() && l.raft.LastIndex() >= q.Last {
			e.later(func() { e.caughtUp(l) })
		}
		return reply{Code: replyOK, Index: l.raft.AppliedIndex(), HasGrace: true}
	case askPropose, askCurrent:
		ctx, cancel := context.WithTimeout(context.Background(), forwardTime) // the peer gives up after this time too
		defer cancel()
		r, err := e.lead(ctx, from, q)
		switch {
		case err == nil:
			return r
		case errors.Is(err, errRetry):
			return reply{Code: replyNotMaster}
		default:
			return reply{Code: replyRefused, Text: err.Error()}
		}
	}
	return reply{Code: replyRefused, Text: "this version does not support the request"}
}

// lead handles a node's request on the master.
func (e *Election) lead(ctx context.Context, from mesh.NodeID, q request) (reply, error) {
	e.mu.Lock()
	l := e.instance
	e.mu.Unlock()
	if l == nil || !l.leads() || e.d.IsDiskHung() || l.makeReady() != nil {
		return reply{}, errRetry
	}
	if q.Kind == askCurrent {
		return e.confirm(l)
	}
	return e.appendCommand(ctx, l, from, q.Command)
}

// confirm returns the applied index once a majority has confirmed that this node was still the leader after reading it.
// No other node can then have acknowledged a later command.
func (e *Election) confirm(l *raftInstance) (reply, error) {
	at, _ := e.d.Machine.Applied() // every acknowledged command was applied here first
	if !l.enter() {
		return reply{}, errRetry
	}
	defer l.waits.Done()
	if err := l.raft.VerifyLeader().Error(); err != nil {
		return reply{}, errRetry
	}
	return reply{Code: replyOK, Index: at}, nil
}

// appendCommand puts a command into the log. ctx bounds only the wait for other commands.
func (e *Election) appendCommand(ctx context.Context, l *raftInstance, from mesh.NodeID, command []byte) (reply, error) {
	weight := int64(1)
	if e.d.Machine.IsConditional(command) {
		weight = allProposals
	}
	if l.proposals.Acquire(ctx, weight) != nil {
		return reply{}, errRetry
	}
	defer l.proposals.Release(weight)
	// A new term may have begun during the wait, with commands that this node has not applied yet.
	if !l.leads() || l.makeReady() != nil {
		return reply{}, errRetry
	}
	prepared, err := e.d.Machine.Prepare(command, from, e.d.Now())
	var refusal interface{ Answer() []byte }
	if errors.As(err, &refusal) {
		return reply{Code: replyOK, Result: refusal.Answer()}, nil
	}
	if err != nil {
		return reply{}, err
	}
	if !l.enter() {
		return reply{}, errRetry
	}
	defer l.waits.Done()
	f := l.raft.Apply(prepared, applyTimeout)
	if err := f.Error(); err != nil {
		e.log.Debug("proposing failed", "err", err)
		return reply{}, errRetry
	}
	l.kickBarrier()
	switch v := f.Response().(type) {
	case []byte:
		return reply{Code: replyOK, Index: f.Index(), Result: v}, nil
	case error:
		return reply{}, v
	}
	return reply{}, errRetry
}

// ask polls one member.
func (e *Election) ask(ctx context.Context, id mesh.NodeID, l *raftInstance) Contact {
	ctx, cancel := context.WithTimeout(ctx, pollTime)
	defer cancel()
	r, err := e.forward(ctx, id, request{Kind: askStatus, Last: l.raft.LastIndex()})
	l.sparse.setResponding(id, err == nil)
	if err != nil || r.Code != replyOK {
		return Contact{ID: id}
	}
	return Contact{ID: id, Last: time.Now(), Index: r.Index}
}

// reach waits until this node has applied index. behind is the error text if ctx ends first.
func (e *Election) reach(ctx context.Context, index uint64, behind string) error {
	for {
		changed := e.changes()
		// A state that is about to be replaced does not contain the requested index.
		l := e.current()
		if at, _ := e.d.Machine.Applied(); at >= index && (l == nil || !l.needsSnapshot.Load()) {
			return nil
		}
		select {
		case <-changed:
		case <-e.done:
			return errStopped
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", behind, context.Cause(ctx))
		}
	}
}

// changes returns a channel that is closed at the next wake.
func (e *Election) changes() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.advanced
}

func (e *Election) wake() {
	e.mu.Lock()
	defer e.mu.Unlock()
	close(e.advanced)
	e.advanced = make(chan struct{})
}

func (e *Election) noMaster() error {
	s := e.State()
	switch {
	case len(s.Lineages) == 0:
		return &NoMaster{Why: "this office does not belong to a company yet"}
	case s.Stopped != "":
		return &NoMaster{Why: s.Stopped}
	}
	n := &NoMaster{Need: s.Needs, Of: len(s.Voters), Have: s.Reached}
	for _, m := range e.d.Members() {
		if slices.Contains(s.Voters, m.ID) && (m.ID == e.cfg.Self || e.d.Reached(m.ID)) {
			n.Names = append(n.Names, m.Name)
		}
	}
	return n
}

// State returns the current state of the election.
func (e *Election) State() State {
	e.mu.Lock()
	l, rec, stopped, damaged, apart := e.instance, e.rec, e.stopped, e.damaged, time.Since(e.apart) < apartFor
	lastMaster, lastAuthority := e.last.Master, e.last.Authority
	e.mu.Unlock()
	s := State{Self: e.cfg.Self, Cause: stopped, Damaged: damaged, Forked: slices.Clone(rec.Forked), Lineages: slices.Clone(rec.Chain),
		Role: mesh.RoleMember, Apart: apart,
		Waits: rec.Wiped}
	if stopped != nil {
		s.Stopped = stopped.Error()
	}
	s.Applied, _ = e.d.Machine.Applied()
	now := rec.Chain.current()
	s.Authority = mesh.Authority{Lineage: now.ID, Generation: now.Generation}
	if l == nil {
		return s
	}
	s.Authority.Term = l.raft.CurrentTerm()
	_, leader := l.raft.LeaderWithID()
	if id, err := mesh.ParseNodeID(string(leader)); err == nil {
		s.Master = id
	}
	s.Contact = l.raft.LastContact()
	servers, err := l.servers()
	if err != nil {
		servers = nil
	}
	for _, x := range servers {
		if !x.Voter {
			s.Others = append(s.Others, x.ID)
			continue
		}
		s.Voters = append(s.Voters, x.ID)
		if x.ID == e.cfg.Self {
			s.Role = mesh.RoleVoter
		}
		if x.ID == e.cfg.Self || e.d.Reached(x.ID) {
			s.Reached++
		}
	}
	s.Needs = len(s.Voters)/2 + 1
	if s.Master == 0 && s.Role == mesh.RoleMember && s.Authority == lastAuthority && time.Since(s.Contact) < e.cfg.nonVoterGrace() {
		s.Master = lastMaster // Raft's timeout is meant for the voters' rate of heartbeats
	}
	switch {
	case e.isCutOff(): // Raft may be waiting for a write, and cannot notice
		s.Master = 0
	case l.leads():
		s.Master, s.Role, s.Contact = e.cfg.Self, mesh.RoleMaster, time.Now()
	case s.Master == e.cfg.Self:
		s.Master = 0
	}
	return s
}

// Watch calls f, from Run's goroutine, with each change of the state other than applied commands and contact times. f
// must not block.
func (e *Election) Watch(f func(State)) (cancel func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	id := e.nextID
	e.nextID++
	e.watchers[id] = f
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.watchers, id)
	}
}

func (e *Election) publish() {
	s := e.State()
	e.mu.Lock()
	old := e.last
	e.last = s
	var fs []func(State)
	if s.Master != old.Master || s.Authority != old.Authority || s.Role != old.Role || s.Stopped != old.Stopped || s.Apart != old.Apart ||
		len(s.Forked) != len(old.Forked) || !slices.Equal(s.Voters, old.Voters) || !slices.Equal(s.Others, old.Others) ||
		!slices.Equal(s.Lineages, old.Lineages) {
		ids := make([]int, 0, len(e.watchers))
		for id := range e.watchers {
			ids = append(ids, id)
		}
		slices.Sort(ids)
		for _, id := range ids {
			fs = append(fs, e.watchers[id])
		}
	}
	e.mu.Unlock()
	for _, f := range fs {
		f(s)
	}
}

func votersOf(list []Server) (n int) {
	for _, s := range list {
		if s.Voter {
			n++
		}
	}
	return n
}
