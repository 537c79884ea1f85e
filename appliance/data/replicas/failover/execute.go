package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// failoverTimeout bounds a failover, which normally takes seconds and continues if its caller leaves.
	failoverTimeout = 2 * time.Minute
	// concurrency is how many mailboxes are failed over at once, so that they share disk syncs and round trips.
	concurrency = 32
)

// failOver implements api.FailOver.
func (s *Service) failOver(ctx context.Context, r apitypes.FailoverRequest) (f apitypes.Failover, err error) {
	p, v, err := s.makePlan(ctx, r.Office)
	if err != nil {
		return f, err
	}
	return s.execute(context.WithoutCancel(ctx), r, p, v)
}

func (s *Service) execute(ctx context.Context, r apitypes.FailoverRequest, p *plan, v *survey) (f apitypes.Failover, err error) {
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	f = apitypes.Failover{Office: p.home.Name, Moved: []apitypes.FailoverMove{}}
	if p.hasWork() {
		if f.Promoted, err = s.ensureMaster(ctx, r); err != nil {
			return f, err
		}
		p = s.newPlan(p.home, v) // the state may have been out of date
		if p.isDown && p.home.Member() && !replicas.IsLost(s.Company.State(), p.home.ID) {
			// The mark comes first, because the changes of home make the queues look for other routes.
			if err := s.markLost(ctx, p.home, &f); err != nil {
				return f, err
			}
		}
		s.moveAll(ctx, p.moves, &f)
		s.recordFailover(ctx, &f)
		s.awaitTargets(ctx, &f)
	}
	if !p.home.Member() {
		if err := s.rehomeDeleted(ctx, p.home, v); errors.As(err, new(settingsFullError)) {
			text := "The settings are full, so the mailboxes of deleted users were not failed over. " +
				"Remove settings that are no longer needed, and repeat the failover."
			f.NextSteps = append(f.NextSteps, text)
		} else if err != nil {
			return f, err
		}
	}
	f.Staying, f.Rooms, f.LowOnSpace = addresses(p.staying), addresses(p.rooms), p.full
	f.Summary, f.NextSteps = s.summarizeFailover(&f), append(s.nextSteps(p, &f), f.NextSteps...)
	return f, nil
}

// settingsFullError wraps the refusal of a new value because the settings have no room for it.
type settingsFullError struct{ error }

func (e settingsFullError) Unwrap() error { return e.error }

// proposeNote proposes a command that adds values to the settings. Even their reserve can be used up.
func (s *Service) proposeNote(ctx context.Context, b domain.Body) (domain.Result, error) {
	result, err := s.Company.Propose(ctx, b)
	if err != nil && result.Code == domain.Limit {
		err = settingsFullError{err}
	}
	return result, err
}

// markLost records that an office was failed over. If there is no room, the failover can safely continue: the mark only
// hastens what revoking the office does too.
func (s *Service) markLost(ctx context.Context, x *domain.Node, f *apitypes.Failover) error {
	_, err := s.proposeNote(ctx, replicas.LostKey(x.ID).Command("yes"))
	if !errors.As(err, new(settingsFullError)) {
		return err
	}
	text := fmt.Sprintf("The settings are full, so %s could not be marked as lost. Until it returns or its access is revoked, "+
		"the replicas that it stored are not re-created, and outgoing mail that it had accepted is delayed by several hours.", x.Name)
	f.NextSteps = append(f.NextSteps, text)
	return nil
}

// ensureMaster promotes this office if no master can be elected, and waits until its state is current.
func (s *Service) ensureMaster(ctx context.Context, r apitypes.FailoverRequest) (isPromoted bool, err error) {
	if isPromoted, err = s.awaitPromotion(ctx, r); err != nil {
		return false, err
	}
	if isPromoted {
		if _, err := s.Promote(ctx, apitypes.PromoteRequest{Confirm: true}); err != nil {
			return false, err
		}
	}
	if err := s.Company.WaitUntilCaughtUp(ctx); err != nil {
		return isPromoted, &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.no-master", Text: err.Error(),
			NextStep: "Repeat the failover in a moment."}
	}
	return isPromoted, nil
}

// moveAll fails over each mailbox to its most current replica that can be prepared, and records the
// outcome in f. Each mailbox changes its home in one command, so an interruption leaves none in between.
func (s *Service) moveAll(ctx context.Context, moves []move, f *apitypes.Failover) {
	for len(moves) > 0 {
		errs := s.prepare(ctx, moves)
		isPrepared, hasLostDevice := make([]bool, len(moves)), make([]bool, len(moves))
		forEach(len(moves), func(i int) {
			if isPrepared[i] = errs[i] == nil; isPrepared[i] {
				hasLostDevice[i], errs[i] = s.setHome(ctx, moves[i].user, moves[i].replicas[0].office.ID)
			}
		})
		var again []move
		for i, m := range moves {
			if hasLostDevice[i] {
				s.Log.Warn("removed a notification device to make room in a user's attributes", "user", m.user.Address)
				text := fmt.Sprintf("To make room in the account %s, notifications were turned off on one of the user's devices.", m.user.Address)
				f.NextSteps = append(f.NextSteps, text)
			}
			switch r := m.replicas[0]; {
			case errs[i] == nil:
				f.Moved = append(f.Moved, apitypes.FailoverMove{Address: m.user.Address, To: r.office.Name})
				f.AgeSeconds = max(f.AgeSeconds, seconds(r.Age))
			case !isPrepared[i] && len(m.replicas) > 1:
				s.Log.Warn("could not use the most current replica", "mailbox", m.user.Mailbox.String(), "peer", r.office.Name, "err", errs[i])
				again = append(again, move{m.user, m.replicas[1:]})
			default:
				text := fmt.Sprintf("The failover of the mailbox %s did not succeed.", m.user.Address)
				f.Failed = append(f.Failed, text+" "+apitypes.FormatSentence(errs[i].Error()))
			}
		}
		moves = again
	}
}

// prepare has the first replica of each move prepared, and returns an error for each move.
func (s *Service) prepare(ctx context.Context, moves []move) []error {
	errs, byOffice := make([]error, len(moves)), map[*domain.Node][]int{}
	for i, m := range moves {
		byOffice[m.replicas[0].office] = append(byOffice[m.replicas[0].office], i)
	}
	var wg sync.WaitGroup
	for office, indexes := range byOffice {
		wg.Go(func() {
			var refs []apitypes.ReplicaRef
			for _, i := range indexes {
				refs = append(refs, apitypes.ReplicaRef{Mailbox: moves[i].user.Mailbox, HomeVersion: moves[i].user.HomeVersion})
			}
			reasons, err := callAt(ctx, s.Offices, office, api.PrepareOfficeReplicas, s.prepareHere, refs)
			if err == nil && len(reasons) != len(refs) {
				err = notResponding(office.Name)
			}
			for k, i := range indexes {
				if errs[i] = err; err == nil && reasons[k] != "" {
					errs[i] = errors.New(reasons[k])
				}
			}
		})
	}
	wg.Wait()
	return errs
}

// prepareHere implements api.PrepareOfficeReplicas.
func (s *Service) prepareHere(ctx context.Context, refs []apitypes.ReplicaRef) ([]string, error) {
	if err := s.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	reasons := make([]string, len(refs))
	forEach(len(refs), func(i int) {
		if err := s.Replicator.PrepareFailover(ctx, refs[i].Mailbox, refs[i].HomeVersion); err != nil {
			reasons[i] = err.Error()
		}
	})
	return reasons, nil
}

// setHome makes an office the home of a mailbox, unless its home has changed since u was read. It
// first notes the user's own office, so that the user never gets the groups and access rules of the new home.
// hasLostDevice reports that the user's attributes were full, so that the note replaced a notification device.
func (s *Service) setHome(ctx context.Context, u *domain.User, to mesh.NodeID) (hasLostDevice bool, err error) {
	if err := accounts.KeepOffice(ctx, s.Company, u); err != nil {
		return false, err
	}
	isFull := setting.CountAttributes(u) >= s.Company.State().Limits().Attributes
	hasLostDevice = isFull && accounts.FailoverAttribute.Of(u) == ""
	_, err = s.Company.Propose(ctx, &domain.SetHome{User: u.ID, Home: to, IfVersion: u.HomeVersion})
	if home, version, _ := s.Company.State().Home(u.Mailbox); home == to && version == u.HomeVersion+1 {
		return hasLostDevice, nil // possibly by another administrator's failover
	}
	return hasLostDevice, err
}

// awaitTargets waits briefly until the offices that took over know it, so that users can sign in there as
// soon as the result is shown. An office that is slower finds out by itself.
func (s *Service) awaitTargets(ctx context.Context, f *apitypes.Failover) {
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	state := s.Company.State()
	index, _ := state.Applied()
	for _, name := range targets(f) {
		for x, ok := state.NodeByName(name); ok && x.ID != s.Offices.Self(); {
			if status, err := api.Status.Call(ctx, s.Offices.APIClient(ctx, x)); err != nil || status.AppliedIndex >= index {
				break
			}
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
				return
			}
		}
	}
}

// forEach calls f for each index below n, up to concurrency at a time, and waits for the calls.
func forEach(n int, f func(i int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(i)
		})
	}
	wg.Wait()
}

func (s *Service) recordFailover(ctx context.Context, f *apitypes.Failover) {
	text := fmt.Sprintf("Failed over %s", f.Office)
	if len(f.Moved) > 0 {
		text = fmt.Sprintf("Failed over %s from %s to %s, with replicas that were %s old", countMailboxes(len(f.Moved)), f.Office,
			apitypes.FormatList(targets(f)), formatLag(time.Duration(f.AgeSeconds)*time.Second))
	} else if len(f.Failed) > 0 {
		return
	}
	s.logAuditError(s.Company.RecordAudit(ctx, text))
}

// targets returns the sorted names of the offices that took over mailboxes.
func targets(f *apitypes.Failover) (names []string) {
	for _, m := range f.Moved {
		names = append(names, m.To)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s *Service) summarizeFailover(f *apitypes.Failover) string {
	var text string
	switch {
	case len(f.Moved) > 0:
		text = fmt.Sprintf("Failed over %s from %s to %s.", countMailboxes(len(f.Moved)), f.Office, apitypes.FormatList(targets(f)))
	case len(f.Failed) > 0:
		text = "No mailbox was failed over."
	default:
		text = fmt.Sprintf("%s has no more users to fail over.", f.Office)
	}
	if f.Promoted {
		text += " " + fmt.Sprintf("%s is now the master office.", s.Offices.Name())
	}
	return text
}

// nextSteps tells the administrator what to do after a failover. A repeated failover gives the same
// steps, for an administrator who missed the first result.
func (s *Service) nextSteps(p *plan, f *apitypes.Failover) (steps []string) {
	state, name := s.Company.State(), p.home.Name
	offices := targets(f)
	for _, u := range failedOverFrom(state, p.home.ID) {
		offices = append(offices, state.NodeName(u.Home))
	}
	if len(offices) > 0 && p.isDown {
		// Any office serves any user, so one name is enough even if the mailboxes went to several.
		if to, ok := state.NodeByName(offices[0]); ok {
			steps = s.DNSSteps(p.home, to)
		}
	}
	if len(f.Failed) > 0 {
		text := fmt.Sprintf("To try the remaining mailboxes again, run: posthouse office failover %s.", name)
		steps = append(steps, text)
	}
	steps = append(steps, p.addWarnings(apitypes.Confirmation{}).Lines...)
	if len(offices) > 0 && p.home.Member() {
		text := fmt.Sprintf("When %s is running again, move its users back: posthouse move USER --to %s.", name, name)
		steps = append(steps, text)
	}
	if p.isDown && p.home.Member() {
		text := fmt.Sprintf("If %s will not return, revoke its access: posthouse office revoke %s.", name, name)
		steps = append(steps, text)
	}
	return steps
}

// DNSSteps says how the mail clients of a lost office's users reach the office that took over.
func (s *Service) DNSSteps(lost, to *domain.Node) []string {
	state := s.Company.State()
	for _, n := range clientnames.Key.Get(state) {
		isOwn := state.CurrentOffice(n.Office) == lost.ID && lost.ClientName == "" && !lost.Candidate()
		if isOwn && n.IsPublished {
			return []string{fmt.Sprintf("In the local DNS server at the office %s, remove the entry for %s. Mail clients need no change.",
				lost.Name, n.Host)}
		}
	}
	shared := state.Settings().ClientName
	if s.areAtOneSite(lost.ID, to.ID) && strings.EqualFold(clientnames.Local(state, lost), shared) && shared != "" {
		text := fmt.Sprintf("In the local DNS server, %s needs an A record for each of the machines %s and %s. "+
			"Mail clients then need no change.", shared, lost.Name, to.Name)
		return []string{text}
	}
	return dnsSteps(shared, lost, to)
}

// dnsSteps implements DNSSteps. shared is the company's shared host name, which only master candidates have a certificate for.
func dnsSteps(shared string, lost, to *domain.Node) []string {
	name := lost.ClientName
	if name == "" && (lost.Candidate() || !lost.Member()) { // a removed office's former role is unknown
		name = shared
	}
	if name != "" && strings.EqualFold(name, shared) {
		text := fmt.Sprintf("In the local DNS server at the office %s, point %s to the address of %s (%s), or remove that entry.",
			lost.Name, name, to.Name, to.Host)
		advice := fmt.Sprintf("In public DNS, make sure that %s no longer points to %s.", name, lost.Name)
		return []string{text, advice}
	}
	text := fmt.Sprintf("Users from %s must change the server in their mail clients from %s to %s, "+
		"because %s has no certificate for the old name.",
		lost.Name, cmp.Or(name, lost.Host), cmp.Or(to.ClientName, shared, to.Host), to.Name)
	if lost.ClientName == "" && shared != "" {
		advice := fmt.Sprintf("If the local DNS server at the office %s has an entry for %s, point it to the address of %s (%s).",
			lost.Name, shared, to.Name, to.Host)
		return []string{text, advice}
	}
	return []string{text}
}
