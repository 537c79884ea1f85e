package appliance

import (
	"context"
	"errors"
	"path/filepath"
	"syscall"
	"time"

	"posthouse/appliance/admin/setup"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/transport"
)

// starting is what a node does before it has a store, and what it says when it cannot start.
type starting struct{ n *Node }

// RestartError is returned by Run when the process should run a new Node. This happens when the
// node is rejoining the mesh after being revoked, was given a new host name, or was restored from a
// backup. Pass the error to the new Node's Resume method.
type RestartError struct {
	intent join.Intent
	access *setup.Access // who is setting the node up
}

// Error returns a message saying that Posthouse is restarting.
func (*RestartError) Error() string { return "Posthouse is restarting" }

// Resume makes a new Node continue a join or setup that was interrupted by a restart. r is the error
// that the previous Node's Run returned. Call Resume before Run.
func (n *Node) Resume(r *RestartError) {
	n.cluster.Members.Resumed = r.intent
	if r.access != nil {
		n.setup.Access.Inherit(r.access)
	}
}

// A node that starts on a full disk looks again every spacePoll; on one that
// fails, after failedPoll, twice as long each time, up to failedPollMax.
const (
	spacePoll     = time.Second
	failedPoll    = time.Second
	failedPollMax = time.Minute
)

// viewDir is where the view lies.
func (n *Node) viewDir() string { return filepath.Join(n.cfg.DataDir, "view") }

// noRoom reports whether an error means that the disk is full.
func noRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, kv.ErrNoSpace) ||
		errors.Is(err, transport.ErrNoSpace)
}

// failing reports whether an error means that the disk did not do what it was
// told: it may do so the next time, or once a person has looked after it.
func failing(err error) bool { return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS) }

// patiently does a step of the start, again and again while the disk is full or
// fails: the pages say so meanwhile, and it goes on by itself. The first step
// that finds no room gives the ballast up, whichever it is: a few blocks are
// enough for most of them.
func (st starting) patiently(ctx context.Context, step func() error) error {
	n := st.n
	was := n.life.Stage()
	full := alerts.Condition{Name: journal.CondNoSpace, Subject: "start", Severity: alerts.SeverityCritical,
		Text:     "Posthouse cannot start at this office because the disk is full.",
		NextStep: "Free up disk space. Posthouse will then start automatically."}
	fails := alerts.Condition{Name: alerts.DiskFailing, Subject: "start", Severity: alerts.SeverityCritical,
		NextStep: "Repair or replace the disk. Posthouse retries automatically at least once a minute."}
	pause := failedPoll / 2
	for {
		err := step()
		var wait time.Duration
		switch {
		case noRoom(err):
			if freed, sunk := kv.GiveUpBallast(n.viewDir()); sunk != nil {
				n.log.Error("could not release the reserved disk space", "err", sunk)
			} else if freed {
				n.log.Warn("the disk is full; released the reserved disk space to start", "err", err)
				continue
			}
			n.life.SetStage("the disk is full: " + err.Error())
			n.alerts.Set(full)
			n.alerts.Clear(fails.Name, fails.Subject)
			wait = spacePoll
		case failing(err):
			n.log.Error("disk error; retrying startup", "err", err)
			n.life.SetStage("the disk is failing: " + err.Error())
			fails.Text = apitypes.FormatSentence("Posthouse cannot start at this office because of a disk error: " + err.Error())
			n.alerts.Set(fails)
			n.alerts.Clear(full.Name, full.Subject)
			pause = min(2*pause, failedPollMax)
			wait = pause
		default:
			n.alerts.Clear(full.Name, full.Subject)
			n.alerts.Clear(fails.Name, fails.Subject)
			n.life.SetStage(was)
			return err
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// explain keeps the pages of a node up that cannot start, so that a person sees
// why, until the node is told to stop. What may pass by itself, and what a
// second process holds, ends the node at once: its supervisor tries again.
func (st starting) explain(ctx context.Context, err error) error {
	n := st.n
	if ctx.Err() != nil {
		return asked(context.Cause(ctx))
	}
	if errors.Is(err, kv.ErrLocked) || errors.Is(err, syscall.EWOULDBLOCK) {
		return err
	}
	n.log.Error("the node cannot start", "err", err)
	n.alerts.Set(alerts.Condition{Name: alerts.CannotStart, Severity: alerts.SeverityCritical,
		Text:     apitypes.FormatSentence("Posthouse cannot start at this office: " + err.Error()),
		NextStep: "Fix the problem and restart Posthouse. Other offices keep running."})
	n.life.SetStage("Posthouse cannot start at this office: " + err.Error())
	<-ctx.Done()
	return asked(context.Cause(ctx))
}
