package simtest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/mesh/election"
	"posthouse/simtest/record"
)

// image is a complete copy of an office's disk.
type image struct {
	at    time.Time
	disk  *simfs.FS
	votes *election.MemStorage
	files map[string][]byte
	seen  map[string]bool // subjects that were in its INBOX
	nonce []byte          // of the process that was running; nil unless the image includes the memory
}

// lock prevents others from starting the office's node until unlock is called.
func (o *Office) lock() (unlock func()) {
	o.machineLock <- struct{}{}
	return func() { <-o.machineLock }
}

// copy takes an image of a machine that is stopped or idle.
func (o *Office) copy() (i *image, err error) {
	o.waitExited()
	i = &image{at: time.Now(), disk: o.disk().Copy(), files: map[string][]byte{}, seen: map[string]bool{}}
	if i.votes, err = o.votes.Copy(); err != nil {
		return nil, fmt.Errorf("copy %s's Raft state: %w", o.Name, err)
	}
	err = o.smallFiles(func(name string) (err error) {
		i.files[filepath.Base(name)], err = os.ReadFile(name)
		return err
	})
	return i, err
}

// put restores an image on a stopped machine.
func (o *Office) put(i *image) error {
	o.waitExited()
	votes, err := i.votes.Copy()
	if err != nil {
		return fmt.Errorf("copy %s's Raft state: %w", o.Name, err)
	}
	disk := i.disk.Copy()
	disk.SetFree(o.disk().Free()) // a full disk is a fault of the machine, which an image must not bring back
	o.wipe(disk, votes)
	for name, b := range i.files {
		if err := os.WriteFile(filepath.Join(o.cfg.DataDir, name), b, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// wipe replaces the machine's disk. The view is never part of an image, and is rebuilt from the log.
func (o *Office) wipe(d *simfs.FS, votes *election.MemStorage) {
	o.votes, o.view = votes, &kv.Memory{}
	o.view.KeepHistory()
	o.setDisk(d)
	o.knowsOfLoss.Store(false)
	if err := o.smallFiles(os.Remove); err != nil {
		o.w.tb.Error(err)
	}
}

// smallFiles calls f for each of the node's small files.
func (o *Office) smallFiles(f func(name string) error) error {
	names, err := os.ReadDir(o.cfg.DataDir)
	if err != nil && !os.IsNotExist(err) {
		return err
	}
	for _, x := range names {
		if x.IsDir() {
			continue
		}
		if err := f(filepath.Join(o.cfg.DataDir, x.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Image takes a cold backup: it stops an office's node, saves an image of its disk in place of any earlier one, and
// restarts it.
func (w *World) Image(office string) error {
	o := w.Office(office)
	unlock := o.lock()
	defer unlock()
	seen, err := w.inboxSubjects(o)
	if err != nil {
		return err
	}
	ran := o.Up()
	o.Stop()
	i, err := o.copy()
	if err != nil {
		return err
	}
	i.seen = seen
	o.kept = i
	w.note("%s: a disk image is saved", office)
	if ran {
		o.start()
	}
	return nil
}

// inboxSubjects checks the INBOX of an office's user and returns its subjects.
func (w *World) inboxSubjects(o *Office) (map[string]bool, error) {
	if o.isRelay {
		return nil, nil
	}
	box, err := w.ledger.readInbox(o.Name, o)
	if err != nil {
		return nil, fmt.Errorf("read %s's INBOX: %w", o.Name, err)
	}
	w.ledger.checkInbox(viewKey{o.Name, o.Name}, box)
	subjects := map[string]bool{}
	for _, l := range box.Messages {
		subjects[l.Subject] = true
	}
	return subjects, nil
}

// Restore cuts an office's power, replaces its disk with the saved image, and starts it. The office loses everything
// newer.
func (w *World) Restore(office string) error { return w.revert(office, false) }

func (w *World) revert(office string, hasMemory bool) error {
	o := w.Office(office)
	unlock := o.lock()
	defer unlock()
	if o.kept == nil {
		return fmt.Errorf("%s has no saved disk image", office)
	}
	if err := w.putBack(o, hasMemory); err != nil {
		return err
	}
	o.start()
	return nil
}

// putBack is revert without the start, for a caller that holds machineLock.
func (w *World) putBack(o *Office, hasMemory bool) error {
	o.PowerCut(simfs.LoseAll, DropView)
	w.note("%s is restored from a disk image saved %v ago", o.Name, time.Since(o.kept.at).Round(time.Second))
	w.ledger.noteLoss(o, o.kept.at, o.kept.seen)
	o.rolledBack.Store(true)
	if err := o.put(o.kept); err != nil {
		return err
	}
	if hasMemory && o.kept.nonce != nil {
		return o.continueStart(o.kept)
	}
	return nil
}

// LoseDisk cuts an office's power and destroys its disk. Call Replace next.
func (w *World) LoseDisk(office string) {
	o := w.Office(office)
	unlock := o.lock()
	defer unlock()
	o.PowerCut(simfs.LoseAll, DropView)
	o.waitExited()
	w.note("%s loses its disk", office)
	w.ledger.noteLoss(o, time.Time{}, nil)
	o.wipe(simfs.New(), election.NewMemStorage())
	o.kept = nil // the image belongs to a node that is about to be revoked
	o.apart.Store(true)
	o.recordState(record.Off)
}

// Replace joins an office that has lost its disk as a new node with the same name, as an administrator would: it
// revokes the lost node, joins with a token, and reassigns the users. Each step may take up to limit.
func (w *World) Replace(office string, limit time.Duration) error {
	o := w.Office(office)
	var token apitypes.Token
	asked := func(what string, f func(ctx context.Context, by *Office, node *api.Client) error) error {
		err := fmt.Errorf("no other office is running")
		_, ok := w.within(limit, func() bool {
			for _, by := range candidates(w.members()) {
				if p := by.process(); p != nil && by != o {
					ctx, cancel := context.WithTimeout(Ctx(), 20*time.Second)
					err = f(ctx, by, p.api)
					cancel()
					if err == nil {
						return true
					}
				}
			}
			return false
		})
		if !ok {
			return fmt.Errorf("%s: %w", what, err)
		}
		return nil
	}
	var door *Office
	if err := asked("revoke "+office, func(ctx context.Context, by *Office, node *api.Client) error {
		for _, m := range by.Status().Members {
			if m.Name == office {
				return api.RevokeNode.Do(ctx, node, office)
			}
		}
		if by.Status().Master == "" {
			return fmt.Errorf("there is no master")
		}
		return nil // it has already been revoked
	}); err != nil {
		return err
	}
	w.note("the lost node %s is revoked", office)
	if err := asked("create a join token for "+office, func(ctx context.Context, by *Office, node *api.Client) (err error) {
		door = by
		token, err = api.CreateToken.Call(ctx, node, o.tokenRequest())
		return err
	}); err != nil {
		return err
	}
	o.Start()
	w.note("%s sends a join request to %s to replace the lost node", office, door.Name)
	var err error
	if _, ok := w.within(limit, func() bool {
		if p := o.process(); p != nil {
			err = api.Join.Do(Ctx(), p.api, apitypes.JoinRequest{Target: token.Secret, At: netip.AddrPortFrom(door.Addr, 44337).String()})
			return err == nil
		}
		return false
	}); !ok {
		return fmt.Errorf("join: %w", err)
	}
	took, ok := w.within(limit, func() bool {
		if !o.Up() { // the administrator restarts it
			time.Sleep(5 * time.Second)
			o.Start()
		}
		w.renewToken(o, door)
		return o.Status().State == string(mesh.Serving)
	})
	if !ok {
		return fmt.Errorf("%s did not join within %v: %v", office, limit, o.Status().JoinProgress)
	}
	w.note("%s joined after %v", office, took.Round(time.Second))
	moved := false // a request may succeed although its reply is lost
	if err := asked("reassign users to "+office, func(ctx context.Context, by *Office, node *api.Client) error {
		err := api.ChangeNode.Do(ctx, node, apitypes.NodeChange{Name: office, Replaces: office, MX: &o.gateway})
		if e := (*apitypes.Error)(nil); moved && errors.As(err, &e) && e.Code == "node.nobody" {
			return nil
		}
		moved = true
		return err
	}); err != nil {
		return err
	}
	o.apart.Store(false)
	o.recordState(record.On)
	return nil
}

// steady is how long an office's peers must have seen it before its disk is rolled back. Otherwise they could not
// detect the rollback; see appliance/cluster/DESIGN.md.
const steady = 15 * time.Second

// watched waits until all offices have run, with fault-free lines to o, for long enough to know o's latest state.
// The condition also must hold for that time.
func (w *World) watched(o *Office, limit time.Duration, also func() bool) bool {
	var since time.Time
	_, ok := w.within(limit, func() bool {
		others := w.members()
		ok := o.Up() && also()
		for _, x := range others {
			p := x.process()
			ok = ok && p != nil && time.Since(p.began) > steady
		}
		w.mu.Lock()
		for _, x := range others {
			ok = ok && w.lines[[2]netip.Addr{x.Addr, o.Addr}] == line{} && w.lines[[2]netip.Addr{o.Addr, x.Addr}] == line{}
		}
		w.mu.Unlock()
		if !ok {
			since = time.Time{}
		} else if since.IsZero() {
			since = time.Now()
		}
		return ok && time.Since(since) > steady
	})
	return ok
}

// patience returns how long an administrator waits for the mesh to reach a required state.
func (x *player) patience() time.Duration { return x.r.Plan.Length + 10*time.Minute }

func (x *player) loseDisk(o *Office, away time.Duration) {
	w := x.w
	defer w.lockMembership()()
	isOnlyCandidate := !o.isBranchOnly && len(candidates(w.members())) == 1 // only a backup could replace it
	if o.apart.Load() || isOnlyCandidate {
		return
	}
	x.allowLateMail(o, 2*x.patience())
	w.LoseDisk(o.Name)
	time.Sleep(away)
	if others := w.members(); len(others) == 1 { // the lost office may have been the only voter
		x.promote(others[0], time.Minute, o.Name)
	}
	if err := w.Replace(o.Name, x.patience()); err != nil {
		w.violation(HealsInTime, "%v", err)
	}
	w.within(2*time.Minute, w.isHealthy)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lateMailAllowed[o.Name] = time.Now().Add(10 * time.Second)
}

// onlyVoter returns the other master candidate if the mesh has two and o is the only voter, and nil otherwise.
func (w *World) onlyVoter(o *Office) *Office {
	offices := candidates(w.members())
	if len(offices) != 2 || o.isBranchOnly {
		return nil
	}
	other := offices[0]
	if other == o {
		other = offices[1]
	}
	alone := false
	w.within(time.Minute, func() bool { // it may still be starting
		members := other.Status().Members
		alone = slices.ContainsFunc(members, func(m apitypes.Member) bool { return m.Name == o.Name && m.Role != string(mesh.RoleMember) })
		return len(members) == len(w.members())
	})
	if !alone {
		return nil
	}
	return other
}

// reportsNewRevert reports whether an office has an alert about a revert that no earlier call has seen. An image may
// contain the alert about an earlier one.
func (o *Office) reportsNewRevert() bool {
	for _, c := range o.Status().Conditions {
		if c.Name == "node.rolled-back" {
			_, isKnown := o.reverts.LoadOrStore(c.Since.UnixNano(), true)
			o.knowsOfLoss.Store(true)
			return !isKnown
		}
	}
	return false
}

// has reports whether an office's status includes a condition.
func (o *Office) has(condition string) bool {
	for _, c := range o.Status().Conditions {
		if c.Name == condition {
			return true
		}
	}
	return false
}
