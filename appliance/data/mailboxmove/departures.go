package mailboxmove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport/link"
)

// A move copies a mailbox while it is in use, holds it for the last changes, and then proposes the new home. At every
// instant, the mailbox belongs to the office that the domain state names. See "Moving a mailbox" in
// appliance/data/DESIGN.md.

const (
	movesAtOnce = 2
	maxQueued   = 1000
	moveRounds  = 8                // maximum number of rounds on each stream before the mailbox is held
	moveSmall   = 1 << 20          // bytes; a smaller round is the last one in the background
	moveShort   = time.Second      // a shorter round is followed by the last one
	moveLast    = 30 * time.Second // plus twice the shortest round limits the last one; the mailbox is then released
	moveRetry   = 30 * time.Second // maximum delay between attempts
)

// results holds the finished moves for the time after a restart. Mover.mu guards its changes.
var results = laststatus.Recent[mesh.MailboxID, apitypes.Move]{Name: "moves", Limit: 500, Lifetime: 30 * 24 * time.Hour}

type moveJob struct {
	box       mesh.MailboxID
	to        mesh.NodeID
	accepted  acceptedMove // only the goroutine that performs the move may use its Version
	isResumed bool         // the move was accepted before this office started
	stopped   context.Context
	cancel    context.CancelFunc
	is        apitypes.Move // guarded by Mover.mu
}

func (v *Mover) start(ctx context.Context, r apitypes.MoveRequest) (apitypes.Move, error) {
	if err := v.Lifecycle.CheckStarted(); err != nil {
		return apitypes.Move{}, err
	}
	u, ok := v.Company.State().Login(r.User)
	if !ok {
		return apitypes.Move{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", r.User)
	}
	to, err := placement.ByName(v.Company, r.To)
	if err != nil {
		return apitypes.Move{}, err
	}
	switch {
	case u.Home != v.Offices.Self():
		home := v.Company.State().NodeName(u.Home)
		return apitypes.Move{}, apitypes.Errorf(apitypes.Conflict, "move.elsewhere", "%s is now hosted at %s.", u.Address, home)
	case to.ID == v.Offices.Self():
		return apitypes.Move{}, apitypes.Errorf(apitypes.Usage, "move.here", "%s is already hosted at %s.", u.Address, to.Name)
	case !to.Member():
		return apitypes.Move{}, apitypes.Errorf(apitypes.Usage, "move.gone", "%s is no longer part of the company.", to.Name)
	}
	return v.accept(ctx, u, to)
}

// accept stores a move and queues it.
func (v *Mover) accept(ctx context.Context, u *domain.User, to *domain.Node) (apitypes.Move, error) {
	v.accepting.Lock()
	defer v.accepting.Unlock()
	if err := v.checkCanQueue(u); err != nil {
		return apitypes.Move{}, err
	}

	epoch, err := v.Store.Rows().Epoch()
	if err != nil {
		return apitypes.Move{}, err
	}
	now := v.Company.Now()
	j := newJob(acceptedMove{
		Mailbox: u.Mailbox, To: to.ID, Version: u.HomeVersion, Epoch: epoch,
		Address: u.Address, FromName: v.Offices.Name(), ToName: to.Name, StartNanos: now.UnixNano(),
	})
	j.is.StartedAt = now // in the company's time zone

	// A canceled write may still be stored, and a restart would then begin a move that was reported as failed.
	if err := v.put(context.WithoutCancel(ctx), j.accepted.key(), &j.accepted); err != nil {
		return apitypes.Move{}, fmt.Errorf("store the move of %s: %w", u.Address, err)
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	v.jobs[u.Mailbox] = j
	results.Delete(v.LastStatus, u.Mailbox)
	v.begin <- j // checkCanQueue has found room
	return j.is, nil
}

func (v *Mover) checkCanQueue(u *domain.User) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if j := v.jobs[u.Mailbox]; j != nil && !j.is.IsFinished() {
		return apitypes.Errorf(apitypes.Conflict, "move.running", "%s is already being moved to %s.", u.Address, j.is.To)
	}
	if len(v.begin) >= maxQueued {
		return apitypes.Errorf(apitypes.Unavailable, "move.many", "Too many mailbox moves are queued.")
	}
	return nil
}

func (v *Mover) stop(ctx context.Context, user string) error {
	u, ok := v.Company.State().Login(user)
	if !ok {
		return apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", user)
	}
	j, err := v.cancelJob(u)
	if err != nil {
		return err
	}
	return v.forgetAccepted(ctx, j)
}

func (v *Mover) cancelJob(u *domain.User) (*moveJob, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	j := v.jobs[u.Mailbox]
	if j == nil || j.is.IsFinished() || j.is.IsOldMail {
		return nil, apitypes.Errorf(apitypes.Conflict, "move.none", "%s is not being moved to another office.", u.Address)
	}
	if j.is.State == apitypes.MoveSwitching {
		return nil, apitypes.Errorf(apitypes.Conflict, "move.late", "The move of %s to %s is finishing and can no longer be canceled.",
			u.Address, j.is.To)
	}
	j.cancel()
	return j, nil
}

func (v *Mover) here(context.Context) ([]apitypes.Move, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	latest := results.All(v.LastStatus, v.Company.Now())
	for m, j := range v.jobs {
		latest[m] = j.is
	}

	out := slices.AppendSeq([]apitypes.Move{}, maps.Values(latest))
	slices.SortFunc(out, func(a, b apitypes.Move) int { return a.StartedAt.Compare(b.StartedAt) })
	return out, nil
}

// everywhere implements api.Moves.
func (v *Mover) everywhere(ctx context.Context) ([]apitypes.Move, error) {
	out := []apitypes.Move{}
	add := func(_ string, ms []apitypes.Move) { out = append(out, ms...) }
	_, err := api.CallAll(ctx, v.Offices, api.OfficeTimeout, api.OfficeMoves.Call, v.here, add)
	slices.SortStableFunc(out, func(a, b apitypes.Move) int { return a.StartedAt.Compare(b.StartedAt) })
	return out, err
}

func (v *Mover) set(j *moveJob, f func(*apitypes.Move)) { v.mu.Lock(); f(&j.is); v.mu.Unlock() }

// run performs the requested moves.
func (v *Mover) run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for range movesAtOnce {
		wg.Go(func() {
			for {
				select {
				case j := <-v.begin:
					v.do(ctx, j)
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return nil
}

func (v *Mover) do(ctx context.Context, j *moveJob) {
	defer j.cancel()
	ctx, stop := v.watchStalls(ctx, "user", j.is.User, "to", j.is.To)
	defer stop()
	began := time.Now()
	copying, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(j.stopped, cancel)()
	moved := j.isResumed && v.awaitOutcome(copying, j)
	var err error
	for wait := time.Second; !moved && copying.Err() == nil; wait = min(2*wait, moveRetry) {
		v.set(j, func(m *apitypes.Move) { m.State = apitypes.MoveCopying })
		err = panics.Catch(v.Log, "mailbox move", func() (err error) { moved, err = v.try(ctx, copying, j); return err })
		if moved || copying.Err() != nil || isPermanent(err) {
			break
		}
		v.Log.Warn("mailbox copy failed, retrying", "user", j.is.User, "to", j.is.To, "err", err)
		v.set(j, func(m *apitypes.Move) {
			if m.Error = apitypes.FormatSentence(err.Error()); !v.Offices.IsOnline(j.to) {
				m.Error = m.To + " is unreachable."
			}
		})
		noteError(ctx, err)
		setPhase(ctx, "wait to retry")
		mesh.Sleep(copying, wait)
	}

	if ctx.Err() != nil && !moved && j.stopped.Err() == nil {
		return // the move resumes when the office starts again
	}
	if err := v.forgetAccepted(ctx, j); err != nil && ctx.Err() == nil {
		v.Log.Warn("cannot record the end of a mailbox move", "user", j.is.User, "err", err)
	}

	v.set(j, func(m *apitypes.Move) {
		m.Duration, m.Error = time.Since(began), ""
		switch {
		case moved:
			m.State = apitypes.MoveDone
		case j.stopped.Err() != nil:
			m.State = apitypes.MoveCanceled
		default:
			m.State, m.Error = apitypes.MoveFailed, apitypes.FormatSentence(err.Error())
			if final := new(move.Refusal); errors.As(err, &final) {
				m.Error = apitypes.FormatSentence(m.To + " rejected the mailbox: " + final.Text)
			}
		}

		results.Put(v.LastStatus, v.Company.Now(), j.box, *m)
		v.ended = append(v.ended, *m)
		v.Log.Info("mailbox move finished", "user", m.User, "to", m.To, "state", string(m.State),
			"messages", m.Messages, "bytes", m.Bytes, "took", m.Duration, "locked", m.ReadOnlyDuration, "err", m.Error)
	})
	stop()
	v.report(ctx)
	limited, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	for !moved && limited.Err() == nil { // the nightly cleanup removes any leftovers there
		if _, err := v.request(limited, j.to, moveQuestion{Kind: askDrop, Mailbox: j.box}); err == nil {
			break
		}
		mesh.Sleep(limited, 200*time.Millisecond)
	}
}

// isPermanent reports whether repeating a transfer that failed with err would be useless.
func isPermanent(err error) bool {
	return errors.As(err, new(*move.Refusal)) || errors.As(err, new(*apitypes.Error)) || errors.Is(err, panics.ErrRecovered)
}

// leaving implements part.Part.RemovalBlocker for mailboxes that have not finished moving away.
func (v *Mover) leaving(_ context.Context, node mesh.NodeID) (string, error) {
	if node != v.Offices.Self() {
		return "", nil
	}
	v.mu.Lock()
	ended := len(v.ended)+v.tells == 0
	for _, j := range v.jobs {
		ended = ended && j.is.IsFinished()
	}
	v.mu.Unlock()
	out, err := v.departures()
	if err != nil || !ended || len(out) > 0 {
		return "a mailbox move in progress, or its report", err
	}
	old, err := v.old()
	if err != nil || len(old) == 0 {
		return "", err
	}
	return "the old mail of " + apitypes.Pluralize(len(old), "user", "users"), nil
}

// report mails the results of the moves to the postmaster, once no move is left at this office.
func (v *Mover) report(ctx context.Context) {
	v.mu.Lock()
	for _, j := range v.jobs {
		if !j.is.IsFinished() {
			v.mu.Unlock()
			return
		}
	}
	ended := v.ended
	v.ended = nil
	v.tells++
	v.mu.Unlock()
	defer func() { v.mu.Lock(); v.tells--; v.mu.Unlock() }()
	if len(ended) == 0 {
		return
	}
	done, text := 0, ""
	for i := range ended {
		if ended[i].State == apitypes.MoveDone {
			done++
		}
		text += ended[i].DescribeResult() + "\n"
	}
	subject := fmt.Sprintf("%d of %d mailboxes were moved", done, len(ended))
	if len(ended) == 1 {
		subject = fmt.Sprintf("Move of %s to %s: %s", ended[0].User, ended[0].To, ended[0].State)
	}
	if err := v.Notify.Send(ctx, "", subject, text); err != nil && ctx.Err() == nil {
		v.Log.Warn("could not send the move report to the postmaster", "err", err)
	}
}

// try copies the mailbox in the background, catches up on a stream that neither yields nor is capped, and switches the
// home. copying is done when the move is canceled.
func (v *Mover) try(ctx, copying context.Context, j *moveJob) (moved bool, err error) {
	u, err := v.beginAttempt(copying, j)
	if err != nil {
		return false, err
	}
	if v.Store.Mail().Held(j.box) {
		return false, errors.New("the outcome of the mailbox's previous move is not known yet")
	}
	setPhase(ctx, "check for damage")
	if err := v.Repairs().CheckDeparture(copying, j.box); err != nil {
		return false, err
	}
	var before apitypes.Move // the totals of earlier rounds
	tell := func(messages int, bytes, of int64) {
		v.set(j, func(m *apitypes.Move) {
			m.Messages, m.Bytes, m.TotalBytes = before.Messages+messages, before.Bytes+bytes, before.Bytes+of
		})
	}
	round := func(c *move.Conn) (sentBytes int64, err error) {
		setPhase(ctx, "send")
		v.set(j, func(m *apitypes.Move) { before = *m })
		err = move.Send(copying, v.deps(), c, j.box, false, tell)
		v.set(j, func(m *apitypes.Move) { sentBytes = m.Bytes - before.Bytes })
		return sentBytes, err
	}
	if err := v.copyInBackground(copying, u, j.to, round); err != nil {
		return false, err
	}
	s, err := v.dial(copying, j.to, link.Bulk)
	if err != nil {
		return false, err
	}
	defer s.Close()
	stop := endWith(copying, s)
	defer stop()
	c, reply, err := offerCopy(s, u)
	if err != nil {
		return false, err
	}
	var durations []time.Duration
	for range moveRounds {
		began := time.Now()
		if _, err := round(c); err != nil {
			return false, err
		}
		durations = append(durations, time.Since(began))
		if time.Since(began) < moveShort {
			break
		}
	}
	// Without a master, the home cannot be switched.
	setPhase(ctx, "catch up with the master")
	if err := v.current(copying); err != nil {
		return false, err
	}
	if _, err := v.checkWanted(&j.accepted); err != nil { // the copy may have taken days
		return false, err
	}
	setPhase(ctx, "transfer the outbox")
	resume, err := v.Outbox.Drain(copying, j.box, j.to, reply.Epoch)
	if err != nil {
		return false, err
	}
	defer resume()
	v.mu.Lock()
	before = j.is
	if copying.Err() == nil {
		j.is.State = apitypes.MoveSwitching // too late to cancel
	}
	v.mu.Unlock()
	if !stop() {
		return false, context.Cause(copying)
	}
	// Even a round without changes describes the whole mailbox.
	return v.switchHome(ctx, j, u, c, s, tell, moveLast+2*slices.Min(durations))
}

// copyInBackground performs rounds on a stream of class link.Copy until little is left. It returns once the destination
// has released the copy, so that another stream can continue it.
func (v *Mover) copyInBackground(ctx context.Context, u *domain.User, to mesh.NodeID, round func(*move.Conn) (int64, error)) error {
	s, err := v.dial(ctx, to, link.Copy)
	if err != nil {
		return err
	}
	defer s.Close()
	defer endWith(ctx, s)()
	c, _, err := offerCopy(s, u)
	if err != nil {
		return err
	}
	for range moveRounds {
		if sentBytes, err := round(c); err != nil {
			return err
		} else if sentBytes < moveSmall {
			break
		}
	}
	if err := s.CloseWrite(); err != nil {
		return err
	}
	if _, err := s.Read(make([]byte, 1)); err != io.EOF {
		return cmp.Or(err, errors.New("the destination sent unexpected data"))
	}
	return nil
}

// offerCopy asks the node at the other end of s to receive a copy of a user's mailbox.
func offerCopy(s *link.Conn, u *domain.User) (*move.Conn, *moveReply, error) {
	c := move.NewConn(s)
	var a moveReply
	if err := errors.Join(c.Write(&moveQuestion{Kind: askCopy, Mailbox: u.Mailbox, Version: u.HomeVersion}), c.Read(&a)); err != nil {
		return nil, nil, err
	}
	if a.Error == startingText {
		return nil, nil, errors.New("the destination is starting")
	}
	if a.Error != "" {
		return nil, nil, &move.Refusal{Text: a.Error}
	}
	return c, &a, nil
}

// switchHome holds the mailbox, sends the last changes, and proposes the new home.
func (v *Mover) switchHome(
	ctx context.Context, j *moveJob, u *domain.User, c *move.Conn, s *link.Conn, tell move.Progress, timeout time.Duration,
) (moved bool, err error) {
	setPhase(ctx, "send the last changes")
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer endWith(limited, s)()
	d := departure{To: j.to, Version: u.HomeVersion}
	if err = v.hold(limited, j.box); err == nil {
		if err = v.note(limited, j.box, &d); err == nil { // writes that began before the hold are in the log now
			err = panics.Catch(v.Log, "mailbox move", func() error { // the mailbox must not stay held
				err := move.Send(limited, v.deps(), c, j.box, true, tell)
				return err
			})
		}
	}
	if err == nil {
		// From here on, only the domain state determines the mailbox's home.
		d.Proposed = true
		if err = v.note(limited, j.box, &d); err == nil {
			if err = v.point(limited, &domain.SetHome{User: u.ID, Home: j.to, IfVersion: u.HomeVersion}); err != nil {
				v.Log.Warn("new home office was not confirmed", "user", u.Address, "err", err)
			}
		}
	}
	if !d.Proposed {
		v.Release(j.box)
		err = cmp.Or(context.Cause(limited), err)
	}
	moved, bad := v.settle(ctx, j.box, d, func() { v.set(j, func(m *apitypes.Move) { m.ReadOnlyDuration = time.Since(began) }) })
	if moved && bad != nil {
		v.removeLater(j.box, d)
	}
	return moved, errors.Join(err, bad)
}

// settleAll finishes the moves that a restart interrupted.
func (v *Mover) settleAll(ctx context.Context) error {
	out, err := v.departures()
	if err != nil {
		return err
	}
	for m, d := range out {
		watched, stop := v.watchStalls(ctx, "mailbox", m.String(), "to", v.Company.State().NodeName(d.To))
		moved, err := v.settle(watched, m, d, func() {})
		stop()
		if moved && err != nil {
			v.removeLater(m, d)
		} else if err != nil && ctx.Err() == nil {
			v.Log.Error("could not finish mailbox move", "mailbox", m.String(), "err", err)
		}
	}
	return nil
}

// settle blocks until the domain state shows whether a mailbox has left and, if so, until the new home serves it and the
// local copy is removed. While that is undecided, it proposes that the mailbox stay, which invalidates the copy. known is
// called when an office serves the mailbox again.
func (v *Mover) settle(ctx context.Context, m mesh.MailboxID, d departure, known func()) (moved bool, err error) {
	defer v.look.Notify() // returnOld skips a mailbox that has a departure, even if it has become an old one
	setPhase(ctx, "confirm the home office")
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, moveRetry) {
		u, gone := v.whose(ctx, m)
		switch {
		case gone || u != nil && u.Home == v.Offices.Self() && u.HomeVersion > d.Version:
			v.Release(m)
			known()
			return false, v.put(ctx, leavingRows+m.String(), nil)
		case u != nil && u.HomeVersion > d.Version:
			r, err := moveReply{HasOtherMailbox: true}, error(nil)
			if x, ok := v.Company.State().Node(d.To); ok && x.Member() {
				r, err = v.ask(ctx, d.To, moveQuestion{Kind: askServes, Mailbox: m, Version: d.Version + 1})
			}
			noteError(ctx, err)
			if r.Error != "" {
				noteError(ctx, errors.New(r.Error))
			}
			switch {
			case err == nil && r.IsServed:
				known()
				return true, v.remove(ctx, m)
			case err == nil && r.HasOtherMailbox:
				v.Log.Error("the new home office does not have the copy; keeping the old mailbox here",
					"user", u.Address, "home", v.Company.State().NodeName(u.Home))
				v.Store.Mail().Release(m)
				return false, v.put(ctx, leavingRows+m.String(), nil)
			}
		case u != nil:
			stay := &domain.SetHome{User: u.ID, Home: v.Offices.Self(), IfVersion: d.Version}
			err := v.point(ctx, stay)
			noteError(ctx, err)
			if err != nil && wait > time.Second {
				v.Log.Warn("mailbox is waiting for the master to confirm its home office", "user", u.Address, "err", err)
			}
		}
		if !mesh.Sleep(ctx, wait) {
			return false, context.Cause(ctx)
		}
	}
}

// removeLater schedules another attempt to remove a mailbox that has moved away. A full disk can refuse even a removal.
func (v *Mover) removeLater(m mesh.MailboxID, d departure) {
	v.leftovers.Store(m, d)
	v.leftoverAdded.Notify()
}

// removeLeftovers is the task that removeLater wakes. Until it succeeds, this office takes no replica of those mailboxes.
func (v *Mover) removeLeftovers(ctx context.Context) (_ time.Duration, failure error) {
	for m, d := range v.leftovers.Range {
		v.leftovers.Delete(m) // first, because the mailbox can return and leave again as soon as it is settled
		moved, err := v.settle(ctx, m.(mesh.MailboxID), d.(departure), func() {})
		if moved && err != nil {
			v.leftovers.Store(m, d)
		}
		failure = errors.Join(failure, err)
	}
	return task.UntilWoken, failure
}

// whose returns a mailbox's user, or nil if none is known here. gone reports that the current domain state has none either;
// this node's copy may be older than the move.
func (v *Mover) whose(ctx context.Context, m mesh.MailboxID) (u *domain.User, gone bool) {
	look := func() bool {
		x, ok := v.Company.State().UserByMailbox(m)
		if u = nil; ok && x.Deleted == 0 {
			u = x
		}
		return u != nil
	}
	gone = !look() && v.current(ctx) == nil && !look()
	return u, gone
}

// remove deletes a mailbox that has moved away. Its calendars stay held until it returns.
func (v *Mover) remove(ctx context.Context, m mesh.MailboxID) error {
	setPhase(ctx, "remove the mailbox")
	v.Store.Mail().Release(m) // it is hosted elsewhere, so it cannot be changed
	if err := v.drop(ctx, m); err != nil {
		return err
	}
	return v.put(ctx, leavingRows+m.String(), nil)
}
