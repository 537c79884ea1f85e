package queuecopies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	peers "posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/queue"
)

const (
	// maxAge is the age from which a copy goes on hold: its origin has bounced the message or may soon, and the homes
	// do not recognize a repeat forever. A removed origin is expected back for as long.
	maxAge = 30 * 24 * time.Hour
	// currentPoll is the interval at which a holder with work waits for a master.
	currentPoll = 5 * time.Second
)

// step takes over the copies of lost offices, and removes those that are no longer wanted.
func (s *holder) step(ctx context.Context) (time.Duration, error) {
	origins, err := s.store.origins()
	if err != nil || len(origins) == 0 {
		return task.UntilWoken, err
	}

	next := 24 * time.Hour
	for id, o := range origins {
		work := s.workFor(id, o)
		switch {
		case work == nil:
		case !s.d.IsCurrent() || s.h.Gate.Check() != nil:
			next = currentPoll
		default:
			err = errors.Join(err, s.claimAndDo(ctx, id, work))
		}
	}
	return next, err
}

// workFor returns what is to be done with the copies of an origin, or nil.
func (s *holder) workFor(id mesh.NodeID, o originRow) func(context.Context, mesh.NodeID) error {
	x, isKnown := s.h.Company.State().Node(id)
	isMember := isKnown && x.Member()
	switch {
	case !s.d.Replicas.AreOn():
		return s.discardAll
	case o.Waiting > 0 && (!isMember || s.d.Replicas.IsLost(id)):
		return s.takeOverAll
	case o.Waiting > 0 && !s.mayHold() && s.h.Offices.IsReachable(id):
		return s.discardIfOriginResponds
	case !isKnown || !isMember && s.h.TrustedNow().Sub(x.Removed.Std()) > maxAge:
		return s.discardAll
	}
	return nil
}

func (s *holder) claimAndDo(ctx context.Context, origin mesh.NodeID, work func(context.Context, mesh.NodeID) error) error {
	release, err := s.claim(ctx, origin, func() {}) // a returning origin waits
	if err != nil {
		return err
	}
	defer release()
	return work(ctx, origin)
}

func (s *holder) discardIfOriginResponds(ctx context.Context, origin mesh.NodeID) error {
	if !peers.Responds(ctx, s.h.Offices, origin) {
		return fmt.Errorf("discard the copies of %s: %w", s.h.Company.State().NodeName(origin), peers.ErrOffline)
	}
	return s.discardAll(ctx, origin)
}

func (s *holder) discardAll(ctx context.Context, origin mesh.NodeID) error {
	return s.store.eachPage(origin, func(rows []*copyRow) error {
		drops := batch{j: s.store.j}
		for _, row := range rows {
			if err := drops.add(ctx, &record{Origin: origin, Change: change{Op: opDrop, Key: row.Key}}, nil); err != nil {
				return err
			}
		}
		return drops.flush(ctx)
	})
}

func (s *holder) takeOverAll(ctx context.Context, origin mesh.NodeID) error {
	o, err := s.store.origin(origin)
	if err != nil {
		return err
	}
	doubts := s.doubtsAbout(origin, o, false)
	var done tally
	defer s.record(ctx, origin, &done)

	var failure error
	err = s.store.eachPage(origin, func(rows []*copyRow) error {
		for _, row := range rows {
			if row.TakenOverAs != 0 || ctx.Err() != nil {
				continue
			}
			if err := s.takeOver(ctx, doubts, row, opTakenOver, &done); err != nil { // the others need not wait for it
				failure = err
			}
		}
		return ctx.Err()
	})
	return errors.Join(err, failure)
}

// doubts holds the reasons to put the copies of an origin on hold.
type doubts struct {
	origin   mesh.NodeID
	isStolen bool
	// confirmed is originRow.StateIndex. breakIndex is the last change of the domain state that shows that either office ran
	// another version or was reverted. A copy that has not been compared since then may be outdated.
	confirmed, breakIndex uint64
}

func (s *holder) doubtsAbout(origin mesh.NodeID, o originRow, isForgotten bool) doubts {
	state := s.h.Company.State()
	d := doubts{origin: origin, confirmed: o.StateIndex, breakIndex: 1}

	// An office that was restored after a theft counts as stolen forever. Its new machine has forgotten the thief's copies.
	x, isKnown := state.Node(origin)
	d.isStolen = !isKnown || (isForgotten || !x.Member()) && s.d.IsStolen(state, x)

	entries, isComplete := state.CommandsSince(o.StateIndex)
	if !isComplete && len(entries) > 0 {
		d.breakIndex = entries[0].Index
	}
	for _, e := range entries {
		isOwn := e.Res.Node == s.h.Offices.Self()
		isOrigins := e.Res.Node == origin
		if e.Kind == domain.KindReportVersion && (isOwn || isOrigins) || e.Kind == domain.KindRenewNode && isOwn {
			d.breakIndex = e.Index
		}
	}
	return d
}

// mustHold reports whether all recipients of a copy need an administrator's decision. External ones always do.
func (s *holder) mustHold(d doubts, row *copyRow, t *queue.Transfer) bool {
	isUnconfirmed := max(d.confirmed, row.StateIndex) < d.breakIndex
	isOld := s.h.TrustedNow().Sub(time.Unix(row.At, 0)) > maxAge
	return d.isStolen || isUnconfirmed || isOld || s.d.FollowsWithdrawal(s.h.Company.State(), &t.Envelope)
}

// tally counts the messages of a takeover.
type tally struct{ queued, damaged int }

// takeOver moves a copy to the queue, and applies then to its row in the same write.
func (s *holder) takeOver(ctx context.Context, d doubts, row *copyRow, then op, done *tally) error {
	body := s.store.j.NewDraft()
	defer body.Discard()
	t, err := s.read(ctx, row, body)
	if errors.Is(err, log.ErrDamaged) || errors.Is(err, log.ErrGone) || errors.Is(err, fs.ErrNotExist) {
		s.h.Log.Error("the copy of a waiting message is damaged", "peer", d.origin.String(), "msg_id", row.Key.Message.String(), "err", err)
		done.damaged++
		drop := batch{j: s.store.j}
		return errors.Join(drop.add(ctx, &record{Origin: d.origin, Change: change{Op: opDrop, Key: row.Key}}, nil), drop.flush(ctx))
	}
	if err != nil {
		return err
	}

	if s.mustHold(d, row, t) {
		t.Held = slices.Grow(t.Held[:0], len(t.Rcpts))
		for i := range t.Rcpts {
			t.Held = append(t.Held, t.Rcpts[i].Key())
		}
	}
	checked, err := s.d.Senders.Check(ctx, d.origin, 0, &t.Envelope, t.Rcpts, body)
	if err != nil {
		return err
	}
	defer checked.Discard()

	r := record{Origin: d.origin, Change: change{Op: then, Key: row.Key}}
	receipt, err := r.entry(nil)
	if err != nil {
		return err
	}
	if err := s.h.Store.Queue().TakeOver(ctx, t, checked, receipt); err != nil {
		return fmt.Errorf("take over message %s: %w", row.Key.Message, err)
	}
	done.queued++
	return nil
}

// read returns the envelope of a copy, and writes its content to body, which it seals.
func (s *holder) read(ctx context.Context, row *copyRow, body *log.Draft) (*queue.Transfer, error) {
	t, err := s.store.transfer(row)
	if err != nil {
		return nil, err
	}
	content, err := s.store.j.Body(row.Body).Open()
	if err != nil {
		return nil, err
	}
	defer content.Close()
	if _, err := io.Copy(body, content); err != nil {
		return nil, err
	}
	return t, body.Seal(ctx)
}

// record tells the administrators about a takeover. Held mail raises its own alert.
func (s *holder) record(ctx context.Context, origin mesh.NodeID, done *tally) {
	name := s.h.Company.State().NodeName(origin)
	var err error
	if done.queued > 0 {
		s.h.Log.Info("took over waiting mail", "peer", name, "messages", done.queued)
		text := fmt.Sprintf("Took over %s from the queue of %s", apitypes.Pluralize(done.queued, "message", "messages"), name)
		err = s.h.Company.RecordAuditAs(ctx, domain.SystemActor(s.h.Offices.Name()), text)
	}
	if done.damaged > 0 {
		text := fmt.Sprintf("The copies of %s from the queue of %s were damaged on disk. The log names them.",
			apitypes.Pluralize(done.damaged, "message", "messages"), name)
		err = errors.Join(err, s.h.Notify.Send(ctx, "", "Waiting mail could not be taken over", text+"\n"))
	}
	if err != nil && ctx.Err() == nil {
		s.h.Log.Warn("cannot report a takeover of waiting mail", "peer", name, "err", err)
	}
}
