package mailboxmove

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// acceptedRows are the mailbox moves that this office has accepted and not finished, which it resumes after a restart.
var acceptedRows = setting.Row{Name: "move/accepted/"}

// acceptedMove is the value of a row of acceptedRows.
type acceptedMove struct {
	Mailbox mesh.MailboxID `cbor:"1,keyasint"`
	To      mesh.NodeID    `cbor:"2,keyasint"`
	Version uint64         `cbor:"3,keyasint"` // the user's home version at the start of the latest attempt
	Epoch   uint64         `cbor:"4,keyasint"` // this office's rows.Store.Epoch at the time of the request
	// The other fields list the move, also before the domain state is loaded.
	Address    string `cbor:"5,keyasint"`
	FromName   string `cbor:"6,keyasint"`
	ToName     string `cbor:"7,keyasint"`
	StartNanos int64  `cbor:"8,keyasint"` // Unix time
}

func (a *acceptedMove) key() string { return acceptedRows.Name + a.Mailbox.String() }

func newJob(a acceptedMove) *moveJob {
	j := &moveJob{accepted: a, box: a.Mailbox, to: a.To}
	j.is = apitypes.Move{User: a.Address, From: a.FromName, To: a.ToName, State: apitypes.MoveQueued}
	j.is.StartedAt = time.Unix(0, a.StartNanos).UTC()
	j.stopped, j.cancel = context.WithCancel(context.Background())
	return j
}

// loadAccepted queues the moves that a restart interrupted, in the order of their requests.
func (v *Mover) loadAccepted(leaving map[mesh.MailboxID]departure) error {
	jobs := map[mesh.MailboxID]*moveJob{}
	err := v.Store.Rows().Scan(acceptedRows.Name, func(key string, value []byte) bool {
		var a acceptedMove
		if err := cbor.Unmarshal(value, &a); err != nil {
			v.Log.Warn("cannot resume a mailbox move", "key", key, "err", err)
			return true
		}
		jobs[a.Mailbox] = newJob(a)
		return true
	})

	v.mu.Lock()
	defer v.mu.Unlock()
	v.jobs = jobs
	v.begin = make(chan *moveJob, max(maxQueued, len(jobs)))
	for _, j := range slices.SortedFunc(maps.Values(jobs), func(a, b *moveJob) int { return a.is.StartedAt.Compare(b.is.StartedAt) }) {
		j.isResumed = true
		if _, ok := leaving[j.box]; ok {
			j.is.State = apitypes.MoveSwitching // too late to cancel
		}
		v.begin <- j
	}
	return err
}

// forgetAccepted keeps a move from being resumed. It leaves the row of a later move of the same mailbox.
func (v *Mover) forgetAccepted(ctx context.Context, j *moveJob) error {
	key := j.accepted.key()
	return v.Store.Rows().Update(ctx, key, func(t *rows.Tx) error {
		var stored acceptedMove
		value, err := t.Get(key)
		if cbor.Unmarshal(value, &stored) == nil && stored.StartNanos == j.accepted.StartNanos {
			t.Delete(key)
		}
		return err
	})
}

// awaitOutcome blocks until a resumed move can be judged: settleAll has decided its interrupted switch, if any, and the
// domain state is current. It reports whether that switch has completed the move.
func (v *Mover) awaitOutcome(ctx context.Context, j *moveJob) (moved bool) {
	setPhase(ctx, "catch up with the master")
	if v.Company.WaitUntilReady(ctx) != nil {
		return false
	}
	for {
		leaving, err := v.Store.Rows().Get(leavingRows + j.box.String())
		if err == nil && leaving == nil && v.current(ctx) == nil {
			break
		}
		v.set(j, func(m *apitypes.Move) {
			m.Error = "The office has restarted, and is checking where the user is hosted."
		})
		if !mesh.Sleep(ctx, time.Second) {
			return false
		}
	}

	v.set(j, func(m *apitypes.Move) { m.Error = "" })
	u, ok := v.Company.State().UserByMailbox(j.box)
	return ok && u.Home == j.to && !v.Store.Mail().Has(j.box)
}

// checkWanted returns the user of a move, or a permanent error if a later event has overruled the request.
func (v *Mover) checkWanted(a *acceptedMove) (*domain.User, error) {
	epoch, err := v.Store.Rows().Epoch()
	if err != nil {
		return nil, err
	}

	u, isUser := v.Company.State().UserByMailbox(a.Mailbox)
	to, isOffice := v.Company.State().Node(a.To)
	switch {
	case !isUser || u.Deleted != 0 || u.Home != v.Offices.Self():
		return nil, apitypes.Errorf(apitypes.Conflict, "move.gone", "The user is no longer hosted at this office.")
	case !isOffice || !to.Member():
		return nil, apitypes.Errorf(apitypes.Conflict, "move.gone", "%s is no longer part of the company.", a.ToName)
	case epoch != a.Epoch: // the office may have forgotten that the move was canceled
		return nil, apitypes.Errorf(apitypes.Conflict, "move.outdated",
			"The office was restored or reverted. Repeat the move if it is still needed.")
	case u.HomeVersion > a.Version+1: // an abandoned attempt adds one, but leaving and returning at least two
		return nil, apitypes.Errorf(apitypes.Conflict, "move.outdated",
			"The mailbox was moved meanwhile. Repeat the move if it is still needed.")
	}
	return u, nil
}

// beginAttempt is checkWanted at the start of an attempt. It stores the home version that an abandoned attempt has raised.
func (v *Mover) beginAttempt(ctx context.Context, j *moveJob) (*domain.User, error) {
	u, err := v.checkWanted(&j.accepted)
	if err != nil || u.HomeVersion == j.accepted.Version {
		return u, err
	}

	updated := j.accepted
	updated.Version = u.HomeVersion
	if err := v.put(ctx, updated.key(), &updated); err != nil {
		return nil, err
	}
	j.accepted.Version = u.HomeVersion
	return u, nil
}
