package appliance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"posthouse/appliance/admin/setup"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/dataowner"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/listener"
	"posthouse/appliance/monitor/logs"
	"posthouse/mailstore/kv"
	"posthouse/mesh"
)

// linkGrace is how long the link stays open in a stop, once the sessions have ended. Closing it ends every wait for another
// office. Raft's lease and the gossip leave message run out within 3 s more.
const linkGrace = 6 * time.Second

// Run serves until ctx is canceled, then stops the node's components in reverse start order. It
// returns nil after a requested stop, and a *RestartError if the caller should run a new Node
// immediately. All of the node's goroutines have exited when Run returns. The web server starts
// first, so that a node that fails to start can still report why. The store (which repairs itself),
// the connections to other nodes, the replicated configuration and the queue follow. The mail
// listeners open last.
func (n *Node) Run(ctx context.Context) error {
	keeper := logs.Keep(n.recentLog, n.env.Disk, n.cfg.DataDir, n.version)
	err := n.run(ctx)
	cause := err
	if _, isRestart := errors.AsType[*RestartError](err); isRestart {
		cause = nil
	}
	keeper.Stop(cause) // not deferred, because a panic is not a stop
	return err
}

func (n *Node) run(ctx context.Context) (err error) {
	// The end of ctx is a requested stop, whatever its cause. The cause of a signal is not context.Canceled.
	parent := ctx
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	defer cancel(nil)
	defer context.AfterFunc(parent, func() { cancel(nil) })()
	fail := func(err error) { cancel(err) }

	if err := n.env.Files.MkdirAll(n.cfg.DataDir); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	startErr := n.record.Open(n.env.Random)
	if startErr == nil {
		startErr = n.switchover.Switchover.Open() // before the former company's sessions are restored
	}
	if startErr == nil {
		startErr = chooseIdentity(n)
	}
	if err := n.certs.Open(); err != nil {
		return err
	}
	pages := lifecycle.NewGroup(fail)
	defer pages.Stop()
	pages.Go("certificate files", n.certs.WatchFiles)
	if err := n.servePages(pages); err != nil {
		return err
	}
	if startErr == nil {
		startErr = n.cluster.LoadKey(func(step func() error) error { return n.store.Retry(ctx, step) })
	}
	if startErr == nil {
		n.life.SetStage("the message store is opening")
		startErr = n.store.Retry(ctx, func() error { return openStore(ctx, n) })
	}
	if startErr != nil {
		return n.reportStartFailure(ctx, startErr)
	}
	closeStore := sync.OnceFunc(n.store.Close)
	defer closeStore()
	if err := n.cluster.Recovery.DisownMarksAfterRestore(ctx); err != nil {
		return ignoreCanceled(fmt.Errorf("resume after restoring from a backup: %w", err))
	}

	n.lastStatus.Load(n.record.NodeID.String())
	n.alerts.Restore(n.lastStatus)
	pages.Go("last status", n.lastStatus.Run) // this group stops last

	socket, err := listener.OpenMesh(ctx, n.host("listener"))
	if err != nil {
		return ignoreCanceled(fmt.Errorf("open the mesh port: %w", err))
	}
	defer socket.Close()
	if err := n.cluster.OpenLink(socket); err != nil {
		return err
	}
	n.relay = n.relaying.Open()
	if err := buildPublisher(n); err != nil {
		return err
	}
	early, err := n.parts.listen(n.cluster.Link)
	if err != nil {
		return err
	}
	links := lifecycle.NewGroup(fail)
	defer links.Stop()
	links.Go("link", n.cluster.Link.Run)
	defer closeStore() // before the link
	closeLinks := func() {
		n.log.Warn("the stop is slow; closing the connections to other offices")
		n.cluster.Peers.Leaving.Store(false) // no office would receive the message
		links.Cancel()
	}
	endGrace := lifecycle.AfterGrace(ctx, linkGrace, closeLinks)
	defer func() { endGrace() }()

	carriers := lifecycle.NewGroup(fail)
	defer carriers.Stop()
	n.life.Running = lifecycle.NewGroup(fail)
	defer n.life.Running.Stop()
	if err := n.runMesh(ctx, n.life.Running, early); err != nil {
		return ignoreCanceled(err)
	}
	if n.switchover.IsArriving() {
		return ignoreCanceled(n.arriveInCompany(ctx))
	}
	n.cluster.Recovery.WaitChecked(ctx)
	n.cluster.Recovery.SkipNumbersIfUnconfirmed(ctx)
	if err := n.cluster.Recovery.ResumeAfterRestore(ctx); err != nil {
		return ignoreCanceled(fmt.Errorf("resume after restoring from a backup: %w", err))
	}

	if err := n.backups.CheckAtStart(ctx); err != nil {
		return ignoreCanceled(err)
	}

	carriers.Go("queue", n.queue.Run)
	carriers.Go("housekeeping", func(ctx context.Context) error { return n.store.Housekeep(ctx, n.mailboxes.CleanUp) })

	open := lifecycle.NewGroup(fail)
	drain, err := openListeners(n, open)
	defer func() {
		endGrace() // sessions may need other offices
		drain()
		carriers.Cancel() // their wait for a mail server's last reply overlaps with the other steps
		cancel(nil)       // starts linkGrace if the store has failed
		endGrace = lifecycle.AfterGrace(ctx, linkGrace, closeLinks)
		open.Stop()
	}()
	if err != nil {
		return err
	}
	n.life.SetStage("")
	n.log.Info("ready", "version", n.version, "after", time.Since(n.life.Began).Round(time.Millisecond).String(), "node_id",
		n.record.NodeID.String())

	select {
	case <-ctx.Done():
		err = context.Cause(ctx)
		if errors.Is(err, context.Canceled) {
			n.status.NoteStop()
		}
	case <-n.store.Journal.Done():
		err = fmt.Errorf("the store stopped: %w", n.store.Journal.Err())
	}
	n.cluster.Peers.Leaving.Store(errors.Is(err, context.Canceled))
	n.life.SetStage("this office is stopping")
	n.cluster.Peers.SetPhase(mesh.Draining)
	if restart, ok := errors.AsType[*RestartError](err); ok {
		return restart
	}
	if err = ignoreCanceled(err); err != nil {
		n.log.Error("node failed", "err", err)
	}
	return err
}

// ignoreCanceled returns nil for the error of a requested stop.
func ignoreCanceled(err error) error {
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// reportStartFailure keeps the console of a node that cannot start open until ctx is done, so that an administrator can
// see why. If another process holds the data, it returns err at once, and the supervisor tries again.
func (n *Node) reportStartFailure(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ignoreCanceled(context.Cause(ctx))
	}
	if errors.Is(err, kv.ErrLocked) || errors.Is(err, syscall.EWOULDBLOCK) {
		return err
	}
	err = dataowner.AddRemedy(err, n.cfg.DataDir)
	n.log.Error("the node cannot start", "err", err)
	n.alerts.Set(alerts.Condition{Name: alerts.CannotStart, Severity: alerts.SeverityCritical,
		Text:     apitypes.FormatSentence("Posthouse cannot start at this office: " + err.Error()),
		NextStep: "Fix the problem and restart Posthouse. Other offices keep running."})
	n.life.SetStage("Posthouse cannot start at this office: " + err.Error())
	<-ctx.Done()
	return ignoreCanceled(context.Cause(ctx))
}

// RestartError is returned by Run when the process should run a new Node. This happens when the
// node is rejoining the mesh after being revoked, needs a new key, was given a new host name, or was
// restored from a backup. Pass the error to the new Node's Resume method.
type RestartError struct {
	intent join.Intent
	access *setup.Access // lets the setup in the browser continue
}

// Error returns a message saying that Posthouse is restarting.
func (*RestartError) Error() string { return "Posthouse is restarting" }

// Resume makes a new Node continue a join or setup that was interrupted by a restart. r is the error
// that the previous Node's Run returned. Call Resume before Run.
func (n *Node) Resume(r *RestartError) {
	n.cluster.Members.Resumed = r.intent
	if r.intent.Target != "" {
		n.cluster.Peers.SetPhase(mesh.Joining) // posthouse join would take a fresh node for the end of the join
	}
	if r.access != nil {
		n.setup.Access.Inherit(r.access)
	}
}
