package simtest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"posthouse/appliance"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/cryptdir/cryptdirtest"
	"posthouse/appliance/core/environment"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh/election"
	"posthouse/mesh/panics"
	"posthouse/simtest/record"
)

// Office is one node with everything that outlives its process.
type Office struct {
	w    *World
	Name string
	Addr netip.Addr
	cfg  *config.Config

	// The machine's storage. Only the scenario's driver touches these fields, and only while no process runs.
	diskFS atomic.Pointer[simfs.FS] // replaced after a power cut
	view   *kv.Memory
	votes  *election.MemStorage
	// votesOnDisk makes the election use files, as real nodes do.
	votesOnDisk bool
	seed        uint64
	logs        *ring

	failSync    atomic.Int32 // the next sync fails: 1 loses its data, 2 writes it
	crashAt     atomic.Int64 // disk operations until a crash; 0 means never
	crash       func()       // called after that crash
	stopped     atomic.Bool  // the disk has crashed because of crashAt
	syncTime    atomic.Int64 // a time.Duration: how long each sync takes
	expected    atomic.Bool  // the process may exit on its own, as after a disk failure
	full        atomic.Bool
	apart       atomic.Bool // not a member: not yet joined, destroyed or revoked
	burnt       atomic.Bool
	isReplaced  atomic.Bool  // it was burnt, and has a new machine
	ports       atomic.Int32 // number of UDP ports opened besides the mesh port
	lost        atomic.Bool  // destroyed or revoked
	emptySince  atomic.Int64 // when its queues were last seen empty, in Unix nanoseconds
	copiedUpTo  atomic.Int64 // in Unix nanoseconds; see hadCopied
	calm        calm
	diskHistory diskHistory
	lastChange  atomic.Int64 // when a client that changed a mailbox last got its reply, in Unix nanoseconds

	newest atomic.Pointer[process]    // the process that started last, even if it has ended
	router atomic.Pointer[netip.Addr] // its default gateway, or nil

	machineLock  chan struct{} // held while starting the node or working on its disk
	inboxLock    chan struct{} // held while the user's INBOX is read and checked, so that no older state is checked after a newer one
	kept         *image        // the saved disk image, or nil
	nextNonce    []byte        // the start nonce of the next process, or nil for a new one
	clock        atomic.Int64  // offset of its wall clock
	clockSetBack atomic.Int64  // the sum of its backward steps
	rolledBack   atomic.Bool   // it was restored from an image
	knowsOfLoss  atomic.Bool   // it has reported a revert of its present disk
	reverts      sync.Map      // see reportsNewRevert
	isUnaware    atomic.Bool   // it was restored without its line, and may still lead in a term of that image
	gateway      bool          // may send mail directly to the external server

	runFiles atomic.Pointer[environment.Files] // holds the files outside the data directory, or nil for the real disk

	isBranchOnly   bool         // set before it starts
	isRelay        bool         // set before it starts
	surveyBookings atomic.Int32 // of its first room

	userHome        atomic.Pointer[Office]   // hosts the office's user after a failover; nil means this office
	pendingFailover atomic.Pointer[failover] // of the office's user; nil if none is expected
	isAway          atomic.Bool              // a failover was attempted, and the user has not moved back
	inMaintenance   atomic.Bool              // a drain was attempted, and the office has not resumed
	isDrained       atomic.Bool              // the office has confirmed its maintenance, and no resume was attempted

	mu      sync.Mutex              // guards run, exiting and again
	again   *appliance.RestartError // passed to the next process, or nil
	run     *process                // nil if the node is down
	exiting []*process              // killed but possibly still running

	// kernel lets the office encrypt its data directory. A locked office is not simulated.
	kernel *cryptdirtest.Kernel
	// isViewEncrypted says to which of the two data directories view belongs.
	isViewEncrypted bool
}

// process is one run of a node.
type process struct {
	o      *Office
	node   *appliance.Node
	api    *api.Client
	cancel context.CancelFunc
	socket *simnet.SimConn
	random *startRandom
	began  time.Time
	dead   atomic.Bool
	hang   hang
	gone   chan struct{} // closed when the process has exited completely
	err    error
}

func newOffice(w *World, name string, addr netip.Addr, cfg *config.Config) *Office {
	view := &kv.Memory{}
	view.KeepHistory()
	o := &Office{w: w, Name: name, Addr: addr, cfg: cfg, view: view, votes: election.NewMemStorage(), logs: &ring{w: w, name: name},
		machineLock: make(chan struct{}, 1), inboxLock: make(chan struct{}, 1)}
	o.setDisk(simfs.New())
	return o
}

// setDisk installs a disk, with the hook through which a scenario injects faults.
func (o *Office) setDisk(d *simfs.FS) {
	d.SyncTime = time.Duration(o.syncTime.Load())
	d.Hook = func(op simfs.Op) simfs.Fault {
		if n := o.crashAt.Load(); n > 0 && o.crashAt.Add(-1) == 0 {
			o.expected.Store(true)
			o.stopped.Store(true)
			o.diskHistory.broke()
			o.w.wg.Go(o.crash)
			return simfs.Fault{Crash: true}
		}
		if op.Name == "sync" {
			if how := o.failSync.Swap(0); how > 0 {
				o.expected.Store(true)
				o.diskHistory.broke()
				return simfs.Fault{Err: syscall.EIO, Written: how == 2}
			}
		}
		return simfs.Fault{}
	}
	o.diskFS.Store(d)
}

func (o *Office) disk() *simfs.FS { return o.diskFS.Load() }

// Up reports whether the office's node runs.
func (o *Office) Up() bool { return o.process() != nil }

func (o *Office) process() *process {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.run
}

// Start waits for earlier processes to exit and starts the office's node. It does not wait for the node to be ready.
func (o *Office) Start() {
	o.w.tb.Helper()
	unlock := o.lock()
	defer unlock()
	o.start()
}

// start is Start for a caller that holds machineLock.
func (o *Office) start() {
	o.waitExited()
	o.mu.Lock()
	hasNoMachine := o.burnt.Load() && !o.isReplaced.Load()
	if o.run != nil || hasNoMachine || o.w.closing.Load() { // a scheduled restart may coincide with the final stop
		o.mu.Unlock()
		return
	}
	o.w.note("%s starts", o.Name)
	o.recordState(record.On)
	p := &process{o: o, gone: make(chan struct{}), began: time.Now(), random: newStartRandom(o.nextNonce)}
	o.nextNonce = nil
	socket, open, unplug := o.connect(meshPort)
	p.socket = socket
	open()
	o.expected.Store(false)
	ctx, end := context.WithCancelCause(context.Background())
	cancel := func() { end(errSignal) }
	p.cancel, o.run = cancel, p
	o.newest.Store(p)
	env := environment.Environment{
		ListenPacket: func(address string) (net.PacketConn, error) {
			if strings.HasSuffix(address, ":0") {
				return o.freePort(), nil
			}
			p.random.isNonceNext.Store(true)
			return p.socket, nil
		},
		Listen: func(_ context.Context, _, address string) (net.Listener, error) {
			if p.dead.Load() {
				return nil, errDead
			}
			return o.w.listen(address)
		},
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			if p.dead.Load() {
				return nil, errDead
			}
			return o.w.dial(ctx, netip.AddrPortFrom(o.Addr, nodePort), address)
		},
		Routers: func() []netip.Addr {
			if router := o.router.Load(); router != nil {
				return []netip.Addr{*router}
			}
			return nil
		},
		Resolver: names{o.w, o.Addr}, ViewOptions: o.viewOptions(), Files: files{environment.DiskFiles(), p}, Random: p.random,
		Disk: hangingDisk{o.disk(), &p.hang}, ProbeDisk: p.hang.probe, OnRowChange: o.w.checkRowDeclaration,
		Now: o.now, HTTPTransport: pushServices{o.w}, NewVerifier: o.w.NewVerifier, OldServerRoots: o.w.oldServerRoots,
		OpenElection: func(dir string) (election.Storage, error) {
			if o.votesOnDisk {
				votes, err := election.NewFileStorage(dir)
				return election.Stall(votes, p.hang.wait), err
			}
			return election.Stall(o.votes, p.hang.wait), nil
		},
		Logger: slog.New(panics.Watch(&recorder{to: o.logs}, o.reportPanic)),
	}
	cfg := o.cfg
	if o.kernel != nil {
		env.Encryption = o.kernel
		opened, err := cryptdir.New(&env, cfg).Open()
		if err != nil {
			o.mu.Unlock()
			o.w.tb.Fatal(err)
		}
		cfg = opened
		if o.isViewEncrypted != cfg.IsEncrypted() {
			o.isViewEncrypted = cfg.IsEncrypted()
			o.view.Rewind(0)
		}
	}
	node, err := appliance.New(appliance.ApplySavedNames(cfg, env), env, "sim")
	p.node = node
	if err == nil {
		p.api = node.API()
		o.w.checkDeclarations(node.Company().State())
	}
	if o.again != nil {
		node.Resume(o.again)
		o.again = nil
	}
	o.mu.Unlock()
	if err != nil {
		o.w.tb.Fatal(err)
	}
	go func() {
		defer close(p.gone)
		p.err = node.Run(ctx)
		cancel()
		p.socket.Close()
		unplug()
		o.mu.Lock()
		itself := o.run == p
		if itself {
			o.run = nil
			o.exiting = append(o.exiting, p)
		}
		o.mu.Unlock()
		if itself {
			o.ended(p)
		}
	}()
}

// The disk as statfs(2) reports it: small, with a free-space floor in proportion to that of a real node.
const (
	diskSize  = 1 << 30
	diskFloor = 64 << 10
)

func (o *Office) viewOptions() kv.Options {
	disk := o.disk()
	return kv.Options{Memory: true, Kept: o.view, Floor: diskFloor, Statfs: func(string) (kv.FS, error) {
		free := disk.Free()
		if free < 0 {
			free = diskSize / 2
		}
		return kv.FS{Total: diskSize, Free: free}, nil
	}}
}

var errDead = errors.New("the node lost power")

// errSignal is the cancellation cause of a stop. As with signal.NotifyContext, it is not context.Canceled.
var errSignal = errors.New("terminated signal received")

// ended handles a node that has exited on its own, which is a violation unless its disk failed or it requested a
// restart. The machine keeps its page cache.
func (o *Office) ended(p *process) {
	o.w.note("%s exited on its own: %v", o.Name, p.err)
	o.recordState(record.Off)
	o.noteLostMemory(time.Now())
	p.thaw()
	if again, ok := errors.AsType[*appliance.RestartError](p.err); ok {
		o.mu.Lock()
		o.again = again
		o.mu.Unlock()
		o.expected.Store(true)
	}
	if !o.expected.Load() && !errors.Is(p.err, simfs.ErrCrashed) && !strings.Contains(fmt.Sprint(p.err), simfs.ErrCrashed.Error()) {
		o.w.violation(NothingIsLeft, "%s exited on its own: %v", o.Name, p.err)
	}
	o.w.unlisten(o.Addr, o.cfg.ControlSocket)
	o.w.breakConns(func(from, to netip.Addr) bool { return from == o.Addr || to == o.Addr })
	o.seed++
	o.crashAt.Store(0)
	o.setDisk(o.disk().After(simfs.KeepAll, o.seed))
	o.w.wg.Go(func() { // as a supervisor does
		time.Sleep(time.Second)
		unlock := o.lock()
		defer unlock()
		if o.newest.Load() == p { // otherwise the story has started the office, and may have switched it off again
			o.start()
		}
	})
}

// waitExited waits until all earlier processes have exited.
func (o *Office) waitExited() {
	for {
		o.mu.Lock()
		if len(o.exiting) == 0 {
			o.mu.Unlock()
			return
		}
		p := o.exiting[0]
		o.mu.Unlock()
		<-p.gone
		o.mu.Lock()
		o.exiting = slices.DeleteFunc(o.exiting, func(x *process) bool { return x == p })
		o.mu.Unlock()
	}
}

// take detaches and returns the office's current process, or nil if it is down. Call done when the next process may use
// the machine.
func (o *Office) take() (p *process, done func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p = o.run
	if p == nil {
		return nil, nil
	}
	o.run = nil
	grave := &process{gone: make(chan struct{})}
	o.exiting = append(o.exiting, grave)
	return p, func() { close(grave.gone) }
}

// A clean stop finishes the work in progress, saves its position and seals the log. It may take stopTime plus stopSyncs
// syncs. A client's change may first take sessionTime, for example because its mailbox is locked for a move.
const (
	sessionTime = 20 * time.Second
	stopTime    = 10 * time.Second
	stopSyncs   = 7
)

// Stop ends the node as SIGTERM does.
func (o *Office) Stop() {
	o.w.tb.Helper()
	p, done := o.take()
	if p == nil {
		return
	}
	defer done()
	o.w.note("%s is stopped", o.Name)
	o.recordState(record.Off)
	began, slow := time.Now(), o.syncTime.Load()
	p.thaw() // a process cannot exit during a write
	p.cancel()
	<-p.gone
	o.noteLostMemory(began)
	if p.err != nil && !o.expected.Load() {
		o.w.tb.Errorf("%s exited with an error: %v", o.Name, p.err)
	}
	o.w.checked(NothingIsLeft, 1)
	sessions := min(max(time.Unix(0, o.lastChange.Load()).Sub(began), 0), sessionTime)
	if took := time.Since(began); took > sessions+stopTime+stopSyncs*time.Duration(max(slow, o.syncTime.Load())) {
		o.w.violation(NothingIsLeft, "%s took %v to stop", o.Name, took)
	}
	if n := o.disk().Handles(); n > 0 {
		o.w.violation(NothingIsLeft, "%s left %d files open", o.Name, n)
	}
	o.crashAt.Store(0)
	if o.stopped.Swap(false) || p.err != nil {
		o.seed++
		o.setDisk(o.disk().After(simfs.Random, o.seed))
	}
}

// Kill cuts the node's power, losing a random part of the unsynced data.
func (o *Office) Kill() { o.PowerCut(simfs.Random, KeepView) }

// View selects the effect of a power cut on the mailbox view.
type View int

// The values of View.
const (
	KeepView   View = iota // keep everything that was committed
	DropView               // lose the whole view
	RewindView             // lose the most recent commits
)

func (v View) String() string {
	return [...]string{"mailbox view intact", "mailbox view lost", "mailbox view rolled back"}[v]
}

// PowerCut kills the node instantly: its packets stop, its connections break and its disk stops responding. mode
// selects which unsynced data is lost.
func (o *Office) PowerCut(mode simfs.Mode, view View) {
	p, done := o.take()
	if p == nil {
		return
	}
	defer done()
	o.w.note("%s loses power (%v, %v)", o.Name, mode, view)
	o.recordState(record.Dead)
	p.dead.Store(true)
	o.disk().Crash()
	o.noteLostMemory(time.Now())
	applied := o.view.Applied()
	p.thaw()
	p.socket.Close()
	o.w.unlisten(o.Addr, o.cfg.ControlSocket)
	o.w.breakConns(func(from, to netip.Addr) bool { return from == o.Addr || to == o.Addr })
	p.cancel()
	<-p.gone // the error of a killed process is irrelevant
	o.w.PerfectRouter.RemoveNode(&net.UDPAddr{IP: o.Addr.AsSlice(), Port: 44337})
	o.seed++
	o.crashAt.Store(0)
	o.failSync.Store(0)
	o.stopped.Store(false)
	o.setDisk(o.disk().After(mode, o.seed))
	switch view {
	case KeepView:
		o.view.Rewind(applied)
	case DropView:
		o.view.Rewind(0)
	case RewindView:
		o.view.Rewind(applied - applied/8)
	}
}

// CrashAtOp schedules a power cut at the nth disk operation from now, after which then is called. A clean stop or
// another power cut cancels it.
func (o *Office) CrashAtOp(n int, mode simfs.Mode, view View, then func()) {
	o.w.note("%s: a power failure is scheduled for disk operation %d from now", o.Name, n)
	o.crash = func() {
		o.PowerCut(mode, view)
		then()
	}
	o.crashAt.Store(int64(n))
}

// FailSync makes the next sync of the log fail. The node is expected to exit and be restarted.
func (o *Office) FailSync() {
	o.w.note("%s: the next disk sync will fail", o.Name)
	o.failSync.Store(1)
}

// FailWrittenSync is like FailSync, but the disk writes the data before it reports the failure.
func (o *Office) FailWrittenSync() {
	o.w.note("%s: the next disk sync will write its data but report a failure", o.Name)
	o.failSync.Store(2)
}

// Fill leaves n bytes of free disk space; -1 removes the limit.
func (o *Office) Fill(n int64) {
	if n < 0 {
		o.w.note("%s: disk space is available again", o.Name)
	} else {
		o.w.note("%s: free disk space drops to %d bytes", o.Name, n)
	}
	o.full.Store(n >= 0)
	if o.Up() {
		o.recordState(map[bool]record.Power{true: record.Full, false: record.On}[n >= 0])
	}
	o.diskHistory.filled(n >= 0)
	o.disk().SetFree(n)
	if n >= 0 {
		o.w.defers(o.Name)
	}
}

// SlowDisk makes each sync take d.
func (o *Office) SlowDisk(d time.Duration) {
	o.w.note("%s: each disk sync now takes %v", o.Name, d)
	o.syncTime.Store(int64(d))
	if o.Up() {
		o.recordState(map[bool]record.Power{true: record.SlowIO, false: record.On}[d > 0])
	}
	o.diskHistory.slowed(d)
	o.disk().SetSyncTime(d)
}

// recordState records the office's new power state for the report.
func (o *Office) recordState(p record.Power) {
	if !o.lost.Load() {
		o.w.keeper.State(o.Name, p)
	}
}

// API returns an API client for the running node.
func (o *Office) API() *api.Client {
	o.w.tb.Helper()
	if p := o.process(); p != nil {
		return p.api
	}
	o.w.tb.Fatalf("%s is down", o.Name)
	return nil
}

// Ctx returns a context that acts as a company administrator.
func Ctx() context.Context {
	return apitypes.WithActor(context.Background(), apitypes.Actor{Name: "local", Role: apitypes.CompanyAdmin})
}

// Status returns the node's status, or the zero Status if it is down.
func (o *Office) Status() apitypes.Status {
	p := o.process()
	if p == nil {
		return apitypes.Status{}
	}
	s, err := api.Status.Call(Ctx(), p.api)
	if err != nil && o.process() == p {
		o.w.note("%s: status: %v", o.Name, err)
	}
	return s
}

// files gives access to the node's small files, which are written atomically to the real disk. A killed process cannot
// write them.
type files struct {
	environment.Files
	p *process
}

func (f files) Write(name string, content []byte, mode fs.FileMode) error {
	f.p.hang.wait()
	if f.p.dead.Load() {
		return errDead
	}
	return f.holding(name).Write(name, content, mode)
}

func (f files) Read(name string) ([]byte, error) { return f.holding(name).Read(name) }

// holding returns the storage of the named file.
func (f files) holding(name string) environment.Files {
	if run := f.p.o.runFiles.Load(); run != nil && !strings.HasPrefix(name, f.p.o.cfg.DataDir) {
		return *run
	}
	return f.Files
}

// reportPanic fails the run, because a panic is a bug even if the office recovers. The stack still includes the panic.
func (o *Office) reportPanic(what string) {
	o.w.tb.Errorf("%s has recovered from a panic in %q:\n%s", o.Name, what, debug.Stack())
}
