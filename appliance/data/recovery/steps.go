package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/replacement"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// settleTime is how long a step is retried while the mesh elects a master or an office catches up.
	settleTime = time.Minute
	// masterLossTime is how long an office may still name a master that it can no longer reach.
	masterLossTime = 10 * time.Second
	// outageTime is how long an office that restores or moves mail may be unreachable.
	outageTime = 15 * time.Minute
)

func (p *plan) wasCandidate() bool { return replacement.WasCandidate(p.Company.State(), p.lost) }

// execute runs the steps, and reports the result also if one of them fails.
func (p *plan) execute(ctx context.Context) error {
	defer p.report(ctx)
	if len(p.work) > 0 && !p.NeedsPromotion {
		if err := retry(ctx, settleTime, func() error { return p.Company.WaitUntilCaughtUp(ctx) }); err != nil {
			return err
		}
	}
	for i, work := range p.work {
		p.update(func() { p.Step = p.Steps[i] })
		p.save()
		if err := work(ctx); err != nil {
			return err
		}
		p.update(func() { p.StepsDone++ })
	}
	p.noteRecovered(ctx)
	p.confirmBackupKey(ctx)
	return nil
}

// confirmBackupKey spares the administrator from typing the key twice after a theft. After a failure, the alert remains.
func (p *plan) confirmBackupKey(ctx context.Context) {
	if p.request.Cause != apitypes.MachineStolen || p.request.Key == "" {
		return
	}
	if err := api.ConfirmBackupKey.Do(ctx, p.API(), apitypes.BackupKeyConfirmation{Key: p.request.Key}); err != nil {
		p.advise(err.Error())
	}
}

// noteRecovered updates the alert of an office that was reverted, if nothing was skipped. A failure only leaves its text.
func (p *plan) noteRecovered(ctx context.Context) {
	isComplete := false
	p.update(func() { isComplete = len(p.work) > 0 && len(p.Skipped) == 0 })
	if !isComplete || !p.Offices.IsReachable(p.lost.ID) {
		return
	}
	if err := p.NoteRecovered(ctx, p.lost.ID); err != nil {
		p.Log.Warn("could not tell an office that it was recovered", "peer", p.Office, "err", err)
	}
}

func (p *plan) advise(text string) { p.update(func() { p.NextSteps = append(p.NextSteps, text) }) }

// awaitNoMaster waits until a promotion is possible.
func (s *Service) awaitNoMaster(ctx context.Context) error {
	deadline := time.Now().Add(masterLossTime)
	return poll(ctx, func() (bool, error) { return s.Offices.Master() == 0 || time.Now().After(deadline), nil })
}

func (p *plan) promote(ctx context.Context) error {
	if err := p.awaitNoMaster(ctx); err != nil {
		return err
	}
	if !p.CanElect() { // enough offices may have returned
		if err := api.Promote.Do(ctx, p.API(), apitypes.PromoteRequest{Confirm: true}); err != nil {
			return err
		}
	}
	return retry(ctx, settleTime, func() error { return p.Company.WaitUntilCaughtUp(ctx) })
}

func (p *plan) revoke(ctx context.Context) error {
	return retry(ctx, settleTime, func() error {
		switch x, _ := p.Company.State().Node(p.lost.ID); {
		case !x.Member() && p.request.Cause == apitypes.MachineStolen: // the name may now be another machine's
			return api.ReportStolen.Do(ctx, p.API(), x.ID.String())
		case !x.Member():
			return nil
		case p.request.Cause == apitypes.MachineStolen:
			return api.ReportStolen.Do(ctx, p.API(), x.Name)
		case p.Offices.IsReachable(x.ID):
			return apitypes.Errorf(apitypes.Conflict, "recovery.reachable", "%s is running, so there is nothing to recover.", x.Name)
		default:
			return api.RevokeNode.Do(ctx, p.API(), x.Name)
		}
	})
}

func (p *plan) failOver(ctx context.Context) error {
	if p.hasStale { // so that a repeated request still restores the backup
		if err := backup.AwaitRestore(ctx, p.Company.State(), p.lost.ID, p.Company.Propose); err != nil {
			return err
		}
	}
	return retry(ctx, settleTime, func() error {
		f, err := api.FailOver.Call(ctx, p.API(), apitypes.FailoverRequest{Office: p.lost.Name})
		if err == nil && len(f.Failed) > 0 {
			return apitypes.Errorf(apitypes.Unavailable, "failover.failed", "%s", f.Failed[0])
		}
		for _, name := range f.LowOnSpace {
			p.advise(phrase.New("The disk at the office %s is full or almost full. Free up space there: while it is full, "+
				"the users who fail over to that office cannot work and their mail is queued.", name).String())
		}
		return err
	})
}

// joinCommand returns the command for the new machine. The token admits only the successor's name, which a machine with the
// lost one's host name may not derive by itself.
func (p *plan) joinCommand(staysEncrypted bool) string {
	name, host := strings.ToLower(p.successor), mesh.DomainKey(p.lost.Host)
	needsNames := strings.EqualFold(name, p.lost.Name) && !strings.HasPrefix(host, name+".")
	if needsNames && hostname.IsLabel(name) && hostname.IsValid(host) {
		return fmt.Sprintf("posthouse join %s --at %s --name %s --host %s", p.token.Secret, p.token.At, name, host)
	}
	if staysEncrypted && !strings.EqualFold(name, p.lost.Name) {
		return fmt.Sprintf("posthouse join %s --at %s --encrypt", p.token.Secret, p.token.At) // under the same name, it is the default
	}
	return fmt.Sprintf("posthouse join %s --at %s", p.token.Secret, p.token.At)
}

func (p *plan) awaitSuccessor(ctx context.Context) error {
	if !p.Now().Before(p.token.Expires) {
		r := apitypes.TokenRequest{Name: p.successor, Candidate: p.wasCandidate(), BranchOnly: !p.wasCandidate(),
			Relay: p.Company.State().IsRelay(p.lost.ID)}
		token, err := api.CreateToken.Call(ctx, p.API(), r)
		if err != nil {
			return err
		}
		p.update(func() { p.token = token })
	}
	staysEncrypted := !p.wasCandidate() && diskrules.WasEncrypted(p.Company.State(), p.lost.ID)
	p.update(func() { p.JoinCommand = p.joinCommand(staysEncrypted) })
	return poll(ctx, func() (isDone bool, err error) {
		x, hasJoined := p.joinedSuccessor()
		isDone = hasJoined && p.Offices.IsOnline(x.ID)
		p.update(func() {
			if p.isAbandoned || !isDone && p.Now().After(p.token.Expires) {
				err = apitypes.Errorf(apitypes.Unavailable, "recovery.machine", "The new machine %s has not joined.", p.successor).
					WithNext("Start the recovery again.")
			} else if isDone {
				p.JoinCommand = ""
			}
		})
		return isDone, err
	})
}

func (p *plan) replace(ctx context.Context) error {
	return retry(ctx, settleTime, func() error {
		return api.ChangeNode.Do(ctx, p.API(), apitypes.NodeChange{Name: p.successor, Replaces: p.lost.Name})
	})
}

func (p *plan) hostElsewhere(ctx context.Context) error {
	return retry(ctx, settleTime, func() error {
		for _, x := range p.machines {
			if state := p.Company.State(); hostsMailboxes(state, x.ID) {
				if err := p.Failover.HostTemporarily(ctx, x, p.host.ID); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// restore restores the newest machine first. An older backup then adds only what that machine was still waiting for.
func (p *plan) restore(ctx context.Context) error {
	for _, x := range p.machines {
		awaited, err := p.awaited(ctx)
		if err != nil {
			return err
		}
		_, hasBackup := p.backups[x.ID]
		_, isPending := backup.RestoreOf(p.Company.State(), x.ID)
		switch {
		case !hasBackup || !isPending && len(awaited) == 0 && !p.request.IsEarlier():
			continue
		case p.request.Key == "" && len(awaited) > 0:
			return apitypes.Errorf(apitypes.Usage, "backup.key",
				"The backup key is needed to continue. Until then, users can sign in, but their old mail is missing and new mail is queued.").
				WithNext("Start the recovery again with the key. If it is lost, deliver the queued mail: posthouse restore %s --decline.", x.Name)
		case p.request.Key == "":
			p.advise(phrase.New("The backup of %s was not restored. To restore it later, run: posthouse restore %s.", x.Name, x.Name).String())
			continue
		}
		for _, at := range p.restoringOffices(x.ID, awaited) {
			if err := p.restoreAt(ctx, at, x.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreNewer adds the backup that is newer than an office's disk to its mailboxes.
func (p *plan) restoreNewer(ctx context.Context) error {
	if p.request.Key == "" {
		err := apitypes.Errorf(apitypes.Usage, "backup.key", "The backup key is needed to continue. Until then, %s makes no backups.", p.Office).
			WithNext("Start the recovery again with the key. If it is lost, give up the backup: posthouse restore %s --decline.", p.Office)
		if len(p.Steps) == 1 {
			return err
		}
		p.advise(err.Error()) // scripts that merge replicas or move users back pass no key
		return nil
	}
	at := p.lost
	if !at.Candidate() { // it must never get the key
		at, _ = p.Company.State().Node(p.Offices.Self())
	}
	if err := p.restoreAt(ctx, at, p.lost.ID); err != nil {
		return err
	}
	newer, err := p.NewerBackup(ctx, p.lost.ID)
	if err == nil && !newer.IsZero() {
		text := phrase.New("%s still makes no backups. When you have restored the rest, run: posthouse restore %s --decline.", p.Office, p.Office)
		p.update(func() { p.Skipped = append(p.Skipped, text.String()) })
	}
	return err
}

// restoringOffices returns the offices that need a machine's backup. This office acts for the branch-only ones, which must
// never get the key.
func (p *plan) restoringOffices(lost mesh.NodeID, awaited map[string]string) []*domain.Node {
	state, offices := p.Company.State(), map[mesh.NodeID]*domain.Node{}
	machine, _ := state.Node(lost)
	for _, u := range state.Users() {
		home, ok := state.Node(u.Home)
		if !ok || !home.Member() {
			continue
		}
		mayBeStale := u.OwnNode() == lost
		if awaited[u.Address] != "" || mayBeStale || u.Home == machine.ReplacedBy && slices.Contains(u.Before, lost) {
			if !home.Candidate() {
				home, _ = state.Node(p.Offices.Self())
			}
			offices[home.ID] = home
		}
	}
	return slices.SortedFunc(maps.Values(offices), func(a, b *domain.Node) int { return strings.Compare(a.Name, b.Name) })
}

// sourceOf returns the request that selects the backup of a machine.
func (p *plan) sourceOf(machine mesh.NodeID) apitypes.RestoreRequest {
	q := p.request
	r := apitypes.RestoreRequest{Office: machine.String(), Key: q.Key, From: q.From, AsOf: q.AsOf, Before: q.Before}
	if state := p.Company.State(); q.Bucket != nil && backup.BucketURL(state) != "" { // the stored credentials may have been revoked
		r.From = backup.BucketURL(state)
		r.Bucket = backup.BucketAccess(state, *q.Bucket)
	}
	return r
}

func (p *plan) restoreAt(ctx context.Context, at *domain.Node, lost mesh.NodeID) error {
	client := p.API()
	if at.ID != p.Offices.Self() {
		client = p.Offices.APIClient(ctx, at)
	}
	r := p.sourceOf(lost)
	r.IsRecovery = p.newer.IsZero() && !p.request.IsEarlier()
	if lost != p.lost.ID && r.Bucket == nil {
		r.From = ""
	}
	var state apitypes.RestoreState
	follow := func() error {
		return poll(ctx, func() (bool, error) {
			err := retry(ctx, outageTime, func() (err error) {
				state, err = api.RestoreStatus.Call(ctx, client, apitypes.RestoreRequest{})
				return err
			})
			if state.Running && state.Step != "" {
				p.update(func() { p.Step = state.Step })
			}
			return !state.Running, err
		})
	}
	if err := follow(); err != nil { // a restore from before an interruption may still be running
		return err
	}
	if err := retry(ctx, settleTime, func() error { return api.Restore.Do(ctx, client, r) }); err != nil {
		return err
	}
	if err := follow(); err != nil {
		return err
	}
	if state.Office == "" {
		return apitypes.Errorf(apitypes.Unavailable, "restore.cut", "%s was restarted during the restore.", at.Name).
			WithNext("Start the recovery again.")
	}
	p.update(func() { p.Skipped = append(p.Skipped, state.Skipped...) })
	return state.AsError("restore")
}

// maxMoves is how many moves are started ahead, well below an office's limit.
const maxMoves = 64

// handoverTime is how long an office that has just returned gets to hand over its old mailboxes. It refuses their users until then.
const handoverTime = 30 * time.Second

// moveBack moves the office's users to the machine that continues it. Each move is tried twice.
func (p *plan) moveBack(ctx context.Context) error {
	err := p.tryMoveBack(ctx)
	if err == nil {
		return nil
	}
	select {
	case <-time.After(handoverTime):
		return p.tryMoveBack(ctx)
	case <-ctx.Done():
		return err
	}
}

func (p *plan) tryMoveBack(ctx context.Context) error {
	successor, ok := p.joinedSuccessor()
	if !ok {
		return apitypes.Errorf(apitypes.Unavailable, "recovery.machine", "The new machine %s has not joined.", p.successor)
	}
	total, started, failed := len(p.awayFrom(successor.ID)), map[mesh.ID]bool{}, error(nil)
	return poll(ctx, func() (bool, error) {
		var moves []apitypes.Move
		if err := retry(ctx, outageTime, func() (err error) { moves, err = api.Moves.Call(ctx, p.API()); return err }); err != nil {
			return true, err
		}
		last := map[string]apitypes.Move{}
		for _, m := range moves {
			if !m.IsOldMail && m.To == successor.Name && !m.StartedAt.Before(last[m.User].StartedAt) {
				last[m.User] = m
			}
		}
		away, running, text := p.awayFrom(successor.ID), 0, ""
		for _, u := range away {
			switch m, isKnown := last[u.Address]; {
			case isKnown && (!m.IsFinished() || started[u.ID] && m.State == apitypes.MoveDone):
				if running, started[u.ID] = running+1, true; m.Error != "" {
					text = " " + apitypes.FormatSentence(m.Error)
				}
			case started[u.ID] && isKnown:
				failed = errors.New(m.DescribeResult())
			case !started[u.ID] && running < maxMoves:
				move := apitypes.MoveRequest{User: u.Address, To: successor.Name}
				if err := retry(ctx, settleTime, func() error { return api.MoveMailbox.Do(ctx, p.API(), move) }); err != nil {
					failed = err
				}
				running, started[u.ID] = running+1, true
			}
		}
		if len(away) < total || text != "" {
			p.update(func() { p.Step = phrase.New("Mailboxes moved: %d of %d.", total-len(away), total).String() + text })
		}
		if running > 0 || len(away) == 0 {
			return len(away) == 0, nil
		}
		if failed == nil { // an office has restarted
			failed = apitypes.Errorf(apitypes.Unavailable, "recovery.move", "The move of %s was interrupted.", away[0].Address)
		}
		return true, failed
	})
}
