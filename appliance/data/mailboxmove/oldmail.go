package mailboxmove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore"
	"posthouse/mailstore/move"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport/link"
)

// An office that returns may still have the mailboxes of users who are now hosted elsewhere. It sends their
// mail to the new homes and then removes them. After a failover, the new home receives only what its replica
// lacked (formerhome.go). A user who got an empty mailbox instead receives everything, in a folder such as
// "From praha".

const (
	oldRetry    = 5 * time.Second // delay after a failure; it doubles each time
	oldRetryMax = time.Hour
)

// returnOld sends old mailboxes to their users' current homes.
func (v *Mover) returnOld(ctx context.Context) error {
	for wait := oldRetry; ; {
		again := make(<-chan time.Time)
		if left, err := v.returnAll(ctx); err == nil {
			v.Alerts.Clear(alerts.MoveIncomplete, "")
			wait = oldRetry
		} else if ctx.Err() == nil {
			v.Log.Warn("could not transfer old mail yet", "mailboxes", left, "err", err)
			if wait > oldRetry { // not the first time
				v.Alerts.Set(alerts.Warningf(alerts.MoveIncomplete, "",
					"Old mail has not been transferred yet for %s who moved while this office was offline: %s",
					apitypes.Pluralize(left, "user", "users"), apitypes.FormatSentence(err.Error())).
					WithNext("Posthouse will retry automatically. If the destination mailbox is full: posthouse user set ADDRESS --quota 10G."))
			}
			again = time.After(wait)
			wait = min(2*wait, oldRetryMax)
		}
		select {
		case <-again:
		case <-v.look.C():
			wait = oldRetry
		case <-ctx.Done():
			return nil
		}
	}
}

// returnAll returns the number of old mailboxes that could not be sent, and the first error.
func (v *Mover) returnAll(ctx context.Context) (left int, first error) {
	old, err := v.old()
	if v.hasNoOld.Store(err == nil && len(old) == 0); err != nil || len(old) == 0 {
		return 0, err
	}
	if err := v.current(ctx); err != nil { // the users may be hosted here again
		return len(old), err
	}
	for _, m := range old {
		if u, ok := v.isOld(m); ok {
			hasLoss, err := v.settleLoss(ctx, u)
			if !hasLoss {
				err = v.returnOne(ctx, m, u)
			}
			if _, isLoss := errors.AsType[*oldLoss](err); err != nil && !isLoss {
				left++
				if first == nil {
					first = fmt.Errorf("%s: %w", u.Address, err)
				}
			}
		}
	}
	v.report(ctx)
	return left, first
}

// old returns the old mailboxes.
func (v *Mover) old() (old []mesh.MailboxID, err error) {
	err = v.Store.Mail().Mailboxes(func(m mesh.MailboxID) bool {
		if _, ok := v.isOld(m); ok {
			old = append(old, m)
		}
		return true
	})
	return old, err
}

// isOld returns a local mailbox's user, and whether the mailbox is neither hosted here nor being moved.
func (v *Mover) isOld(m mesh.MailboxID) (*domain.User, bool) {
	u, ok := v.Company.State().UserByMailbox(m)
	if !ok || u.Deleted != 0 || u.Home == v.Offices.Self() || v.IsIncomingCopy(m) {
		return nil, false
	}
	if home, ok := v.Company.State().Node(u.Home); !ok || !home.Member() {
		return nil, false
	}
	leaving, err := v.Store.Rows().Get(leavingRows + m.String())
	if err != nil {
		v.Log.Warn("could not check for an old mailbox", "user", u.Address, "err", err)
	}
	return u, err == nil && leaving == nil
}

func (v *Mover) returnOne(ctx context.Context, m mesh.MailboxID, u *domain.User) (err error) {
	j := &moveJob{is: apitypes.Move{User: u.Address, From: v.Offices.Name(), To: v.Company.State().NodeName(u.Home),
		State: apitypes.MoveCopying, StartedAt: v.Company.Now(), IsOldMail: true}}
	v.mu.Lock()
	v.jobs[m] = j
	results.Delete(v.LastStatus, m)
	v.mu.Unlock()
	ctx, stop := v.watchStalls(ctx, "user", u.Address, "to", v.Company.State().NodeName(u.Home))
	defer stop()
	began := time.Now()
	defer func() {
		v.set(j, func(x *apitypes.Move) {
			if x.State, x.Duration = apitypes.MoveDone, time.Since(began); err != nil {
				x.State, x.Error = apitypes.MoveFailed, apitypes.FormatSentence(err.Error())
				return
			}
			results.Put(v.LastStatus, v.Company.Now(), m, *x)
			v.ended = append(v.ended, *x)
		})
	}()
	box, err := v.Store.Mail().Mailbox(m)
	if err != nil {
		return err
	}
	s, err := v.dial(ctx, u.Home, link.Bulk)
	if err != nil {
		return err
	}
	defer s.Close()
	defer endWith(ctx, s)()
	c := move.NewConn(s)
	var reply moveReply
	q := moveQuestion{Kind: askMerge, Mailbox: m, Version: u.HomeVersion, KnowsTakeovers: true}
	if records, err := takeover.List(v.Store.Rows(), m); err != nil {
		return err
	} else if len(records) > 0 {
		q.Takeover = &records[len(records)-1]
	}
	if err := errors.Join(c.Write(&q), c.Read(&reply)); err != nil {
		return err
	}
	if reply.Error != "" {
		return &move.Refusal{Text: reply.Error}
	}
	v.set(j, func(x *apitypes.Move) { x.IsAfterFailover = reply.Takeover != nil })
	var filing *move.Filing
	err = panics.Catch(v.Log, "transfer of old mail", func() (err error) { // the mailbox must not stay held
		filing, err = v.sendOld(ctx, c, box, &reply, func(messages int, bytes, of int64) {
			v.set(j, func(x *apitypes.Move) { x.Messages, x.Bytes, x.TotalBytes = messages, bytes, of })
		})
		return err
	})
	damage, isDamaged := errors.AsType[*move.DamageError](err)
	if isDamaged {
		err = nil
	}
	if err == nil && reply.Takeover != nil {
		v.set(j, func(x *apitypes.Move) { noteFiling(x, reply.Filing, filing) })
		setPhase(ctx, "transfer the outbox")
		err = errors.Join(v.Outbox.TransferUnsent(ctx, m, u.Home), v.Restores.MarkFailedOver(u, box, reply.Takeover))
	}
	now, isOld := v.isOld(m)
	if err == nil && isOld && reply.Takeover != nil && now.HomeVersion != u.HomeVersion {
		err = errors.New("the user's home office changed during the transfer") // its replica may lack what was sent
	}
	if err == nil && isOld && isDamaged {
		err = v.recordLoss(u, damage)
	}
	if err != nil || !isOld {
		v.Release(m)
		return err
	}
	v.Log.Info("old mail transferred to the user's new home office", "user", u.Address, "home", j.is.To, "messages", j.is.Messages,
		"filing", j.is.Filing, "refiled", j.is.Refiled, "trashed", j.is.Trashed)
	return v.remove(ctx, m)
}

// noteFiling records the outcome of a handover in its move. offer is moveReply.Filing, and filing the result of move.HandOver.
func noteFiling(m *apitypes.Move, offer apitypes.FilingOutcome, filing *move.Filing) {
	switch {
	case filing != nil:
		m.Filing = apitypes.FilingKept
		m.Refiled = filing.Refiled
		m.Trashed = filing.Trashed
	case offer == apitypes.FilingKept: // only this office can tell that its mailbox has diverged
		m.Filing = apitypes.FilingRestored
	default:
		m.Filing = offer
	}
}

// sendOld holds an old mailbox and sends it, or what it has beyond a takeover. If the user is hosted here again
// meanwhile, new mail waits.
func (v *Mover) sendOld(
	ctx context.Context, c *move.Conn, box *mailstore.Mailbox, reply *moveReply, progress move.Progress,
) (*move.Filing, error) {
	record := reply.Takeover
	hasForked := record != nil && (record.Epoch != 0 || !v.HasMark(record.Mark))
	if reply.Filing == apitypes.FilingKept && !hasForked { // otherwise this office may have forgotten what it has sent
		setPhase(ctx, "release the outbox")
		if err := v.Outbox.Release(ctx, box.ID()); err != nil {
			return nil, err
		}
	}

	setPhase(ctx, "hold the mailbox")
	if err := v.hold(ctx, box.ID()); err != nil {
		return nil, err
	}
	// Any write waits for the deliveries that began before the hold. This one deletes a row that does not exist.
	if err := v.put(ctx, leavingRows, nil); err != nil {
		return nil, err
	}

	setPhase(ctx, "send old mail")
	if record == nil {
		return nil, move.Give(ctx, v.deps(), c, box, progress)
	}
	base := move.Baseline{
		Position:      record.Position,
		AsOf:          time.Unix(record.AsOf, 0),
		HasForked:     hasForked,
		Behind:        record.Behind,
		AcceptsFiling: reply.Filing == apitypes.FilingKept,
	}
	return move.HandOver(ctx, v.deps(), c, box, base, progress)
}

var (
	errHomesDiffer   = errors.New("the offices do not yet agree on the user's current and previous home offices")
	errNotFormerHome = errors.New("the user is not known to have been hosted here; make this office a master candidate")
)

// beginMerge reserves a local mailbox for another machine's mail until end is called. It first repairs the mailbox from
// formerHome, unless that is 0. The caller holds v.merging.
func (v *Mover) beginMerge(ctx context.Context, m mesh.MailboxID, formerHome mesh.NodeID) (_ *mailstore.Mailbox, end func(), err error) {
	setPhase(ctx, "prepare the mailbox")
	if _, err := v.EnsureMailbox(ctx, m); err != nil { // completes a takeover
		return nil, nil, err
	}
	if formerHome != 0 {
		if err := v.Repairs().RepairFrom(ctx, m, formerHome); err != nil {
			return nil, nil, err
		}
	}
	if end, err = v.receive(m); err != nil {
		return nil, nil, err
	}
	box, err := v.Store.Mail().Mailbox(m)
	if err != nil {
		end()
		return nil, nil, err
	}
	return box, end, nil
}

// merge takes the mail of a mailbox that a user who is hosted here had at the peer.
func (v *Mover) merge(ctx context.Context, peer mesh.NodeID, c *move.Conn, u *domain.User, q moveQuestion) error {
	sender, _ := v.Company.State().Node(peer)
	theirs, isFormerHome := checkFormerHome(u, sender, q.Takeover)
	if u.Home != v.Offices.Self() || u.HomeVersion != q.Version {
		return c.Write(&moveReply{Error: errHomesDiffer.Error()})
	}
	if !isFormerHome {
		return c.Write(&moveReply{Error: errNotFormerHome.Error()})
	}
	refuse := func(err error) error { return errors.Join(err, c.Write(&moveReply{Error: err.Error()})) }
	setPhase(ctx, "wait for another old mailbox")
	v.merging.Lock() // one at a time: each may hold 256 MB of calendars
	defer v.merging.Unlock()
	box, end, err := v.beginMerge(ctx, u.Mailbox, peer)
	if err != nil {
		return refuse(err)
	}
	defer end()
	split, err := findSeparation(v.Store.Rows(), box, peer, theirs)
	if err != nil {
		return refuse(err)
	}
	setPhase(ctx, "receive old mail")
	if split != nil {
		records, err := takeover.List(v.Store.Rows(), u.Mailbox)
		if err != nil {
			return refuse(err)
		}
		split.filing = split.decideFiling(sender, records)
		split.trustsSettings = split.mayChangeSettings(u)
		if err := c.Write(&moveReply{Takeover: &split.Record, Filing: split.filing}); err != nil {
			return err
		}
		return v.acceptHandover(ctx, c, box, split)
	}
	if err := c.Write(&moveReply{}); err != nil {
		return err
	}
	if theirs == nil && !slices.Contains(u.Before, peer) {
		return v.mergeDiscardedMove(ctx, c, box, u)
	}
	// Rules are not taken, because a stolen office could use them to forward mail.
	return move.Merge(ctx, v.deps(), c, box, apitypes.OldMailFolder(v.Company.State().NodeName(peer)), func(old rows.Reader) error {
		return v.mergeOldRows(ctx, u.Mailbox, old)
	})
}

// mergeOldRows takes the data besides mail from an old mailbox that was sent in full.
func (v *Mover) mergeOldRows(ctx context.Context, m mesh.MailboxID, old rows.Reader) error {
	err := part.ReconcileRows(ctx, v.Store.Rows(), v.HandoverRules(), m, old, m)
	return errors.Join(err, v.mergeCalendars(ctx, m, old))
}

// mergeDiscardedMove takes a mailbox that had moved to a master candidate by a change that a promotion has discarded.
// It continues the mailbox here, so its mail goes into the original folders. If this office was restored from a
// backup, the mailbox's other data is restored as from a newer backup, because it may exist nowhere else.
func (v *Mover) mergeDiscardedMove(ctx context.Context, c *move.Conn, box *mailstore.Mailbox, u *domain.User) error {
	return move.MergeExceptDeleted(ctx, v.deps(), c, box, "", func(old rows.Reader) error {
		defer v.BackUpSoon()
		if v.Restores.HasOwnRestore() {
			return v.Restores.RestoreFromCopy(ctx, u, old)
		}
		return v.mergeOldRows(ctx, u.Mailbox, old)
	})
}
