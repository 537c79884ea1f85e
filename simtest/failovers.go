package simtest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const (
	// ageSlack is added to the age that a failover reports, which is in whole seconds and omits the network delay.
	ageSlack = 2 * time.Second
	// returnLimit is the time for handovers, resent mail and new replicas once the offices agree and the queues are empty.
	returnLimit = 2 * time.Minute
)

// failover is an attempt to fail over one user.
type failover struct {
	address  string
	from, to *Office
	// asOf is the time up to which the replica has every change, according to what the administrator was shown.
	asOf     time.Time
	letters  map[imap.UID]Message // what from had shown
	isDone   bool
	returned time.Time // when from became the home again; zero if it has not
	// generation is the one in which the failover took effect. isDiscarded means that a promotion on the other side
	// of a split has undone it.
	generation  uint64
	isDiscarded bool
}

// lastFailover returns the last completed failover of an address from an office, or nil. The caller holds l.mu.
func (l *Ledger) lastFailover(address string, from *Office) *failover {
	for _, f := range slices.Backward(l.failovers) {
		if f.address == address && f.from == from && f.isDone {
			return f
		}
	}
	return nil
}

// Home returns the office that hosts an office's user, as far as World.FailOver and World.MoveBack have changed it.
func (w *World) Home(user string) *Office {
	o := w.Office(user)
	if home := o.userHome.Load(); home != nil {
		return home
	}
	return o
}

// setHome records that a user has arrived at another office.
func (w *World) setHome(user, home *Office) {
	if user.userHome.Store(home); user == home {
		w.keeper.EndPeriod(user.Name, false)
	} else {
		w.keeper.BeginPeriod(user.Name, home.Name)
	}
	user.isAway.Store(user != home)
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	for _, f := range w.ledger.failovers {
		if f.address == user.Name+"@"+Domain && f.from == home && f.returned.IsZero() {
			f.returned = time.Now()
		}
	}
}

// isHost reports whether an office runs and considers itself the home of an office's user.
func (w *World) isHost(o *Office, user string) bool {
	if !w.hasReplicas {
		return o.Name == user
	}
	p := o.process()
	if p == nil {
		return false
	}
	sizes, _ := api.MailboxSizes.Call(Ctx(), p.api) // a node that is starting or stopping hosts nothing
	_, ok := sizes[w.mailboxIDs[user]]
	return ok
}

// hosts returns the offices that consider themselves the home of an office's user. It drops the views of former homes.
func (w *World) hosts(user string) (hosts []*Office) {
	for _, o := range w.Offices {
		if w.isHost(o, user) {
			hosts = append(hosts, o)
		} else if o != w.Home(user) && o.Status().State == string(mesh.Serving) {
			w.ledger.forget(viewKey{user, o.Name})
		}
	}
	return hosts
}

// TurnOnReplicas turns replicas on and waits until they are complete. Call it after Found and before any fault.
func (w *World) TurnOnReplicas() {
	w.tb.Helper()
	admin := w.Offices[0].API()
	w.ledger.Look(w.members()...) // creates the mailboxes
	users, err := api.Users.Call(Ctx(), admin)
	if err == nil {
		err = api.ChangeReplicas.Do(Ctx(), admin, apitypes.ReplicasChange{On: true})
	}
	if err != nil {
		w.tb.Fatal(err)
	}
	w.mailboxIDs, w.hasReplicas = map[string]string{}, true
	for _, u := range users {
		w.mailboxIDs[strings.TrimSuffix(u.Address, "@"+Domain)] = u.Mailbox
	}
	if problems := w.awaitReplicas(); len(problems) > 0 {
		w.tb.Fatalf("the first replicas: %q", problems)
	}
	w.note("replicas are on")
}

// FailOver has an administrator fail over an office, at the first other office where that succeeds. With two offices
// the administrator confirms a promotion.
func (w *World) FailOver(office string) error {
	o, err := w.Office(office), fmt.Errorf("no running office has lost contact with %s", office)
	for _, by := range w.members() {
		isDown := slices.ContainsFunc(by.Status().Members, func(m apitypes.Member) bool {
			return m.Name == office && m.State != string(mesh.Serving)
		})
		if p := by.process(); by != o && p != nil && (isDown || o.apart.Load()) {
			if err = w.failOverAt(by, p.api, o); err == nil {
				return nil
			}
		}
	}
	return err
}

func (w *World) failOverAt(by *Office, admin *api.Client, o *Office) error {
	ctx, cancel := context.WithTimeout(Ctx(), time.Minute)
	defer cancel()
	began, mayPromote := time.Now(), len(w.members()) == 2
	plan, err := api.PlanFailover.Call(ctx, admin, o.Name)
	switch {
	case err != nil:
		return err
	case plan.NeedsPromotion && !mayPromote:
		return fmt.Errorf("%s has no master", by.Name)
	case plan.NeedsPromotion:
		w.promoting.Store(true)
	}
	w.expectFailovers(o, plan.Moved, began.Add(-time.Duration(plan.AgeSeconds)*time.Second-ageSlack))
	generation := by.Status().Generation
	result, err := api.FailOver.Call(ctx, admin, apitypes.FailoverRequest{Office: o.Name, Promote: plan.NeedsPromotion})
	if now := by.Status().Generation; plan.NeedsPromotion && (now > generation || result.Promoted) {
		w.promoted.Store(max(now, generation+1))
		w.note("%s is promoted: generation %d", by.Name, w.promoted.Load())
	}
	w.expectFailovers(o, result.Moved, began.Add(-time.Duration(result.AgeSeconds)*time.Second-ageSlack))
	if err == nil {
		w.within(10*time.Second, w.trackFailovers)
		w.note("%s is failed over at %s: %s", o.Name, by.Name, result.Summary)
	}
	if left := slices.Concat(result.Staying, result.Failed); err == nil && len(left) > 0 {
		err = fmt.Errorf("not failed over: %s", strings.Join(left, "; "))
		w.note("%v", err) // another office's refusal may replace this error
	}
	return err
}

// expectFailovers records that users may arrive at other offices from now on.
func (w *World) expectFailovers(from *Office, moves []apitypes.FailoverMove, asOf time.Time) {
	w.trackFailovers()
	for _, m := range moves {
		user := w.officeOf(m.Address)
		if user == nil || w.Home(user.Name) != from {
			continue
		}
		user.isAway.Store(true)
		w.defers(user.Name) // what the replica lacks arrives after newer mail
		w.hosts(user.Name)
		f := &failover{address: m.Address, from: from, to: w.Office(m.To)}
		f.asOf = asOf.Add(-time.Duration(f.to.clockSetBack.Load())) // the holder measures a replica's age with its own clock
		f.letters = w.ledger.shownLetters(viewKey{user.Name, from.Name})
		w.ledger.mu.Lock()
		w.ledger.failovers = append(w.ledger.failovers, f)
		w.ledger.mu.Unlock()
		user.pendingFailover.Store(f)
	}
}

// trackFailovers completes the expected failovers that have taken effect, and reports whether all have. A request that
// failed can still take effect later.
func (w *World) trackFailovers() (areDone bool) {
	areDone = true
	for _, user := range w.Offices {
		f := user.pendingFailover.Load()
		if f == nil {
			continue
		}
		if !w.isHost(f.to, user.Name) || !user.pendingFailover.CompareAndSwap(f, nil) {
			areDone = false
			continue
		}
		generation := f.to.Status().Generation
		w.ledger.mu.Lock()
		f.isDone, f.generation = true, generation
		w.ledger.mu.Unlock()
		w.ledger.inherit(viewKey{user.Name, f.to.Name}, f.letters, f.asOf)
		w.setHome(user, f.to)
	}
	return areDone
}

// trackDiscardedFailovers returns the users whose failover happened on the abandoned side of a split to their original
// home. That office never stopped serving them, and receives the other side's messages under new UIDs. The offices must agree.
func (w *World) trackDiscardedFailovers() {
	w.ledger.mu.Lock()
	failovers := slices.DeleteFunc(slices.Clone(w.ledger.failovers), func(f *failover) bool { return !f.isDone || !f.returned.IsZero() })
	w.ledger.mu.Unlock()
	for _, f := range slices.Backward(failovers) {
		user := w.officeOf(f.address)
		if w.Home(user.Name) != f.to || f.from.Status().Generation <= f.generation || !w.isHost(f.from, user.Name) {
			continue
		}
		w.ledger.mu.Lock()
		f.isDiscarded = true
		w.ledger.mu.Unlock()
		w.setHome(user, f.from)
		w.note("the failover of %s's user to %s was discarded by a promotion", user.Name, f.to.Name)
	}
}

// MoveBack waits until all offices agree and then moves an office's user back to that office, within a limit.
func (w *World) MoveBack(office string, limit time.Duration) error {
	o, began := w.Office(office), time.Now()
	if _, ok := w.within(limit, func() bool { return w.rejoin() && w.Equal() }); !ok {
		return fmt.Errorf("%s's user cannot move back because the offices disagree", office)
	}
	w.trackFailovers()
	w.trackDiscardedFailovers()
	home := w.Home(office)
	if home == o {
		return nil
	}
	w.ledger.Look(o)
	letters, err := w.ledger.shownLetters(viewKey{office, home.Name}), errNotUp
	w.note("%s's user moves back from %s", office, home.Name)
	for !w.isHost(o, office) {
		if time.Since(began) > limit {
			return fmt.Errorf("%s's user has not moved back within %v; last request: %s", office, limit, outcomeText(err))
		}
		if p := home.process(); p != nil { // refused while the move runs, and repeated if it has failed
			ctx, cancel := context.WithTimeout(Ctx(), 20*time.Second)
			err = api.MoveMailbox.Do(ctx, p.api, apitypes.MoveRequest{User: office + "@" + Domain, To: office})
			cancel()
		}
		w.within(10*time.Second, func() bool { return w.isHost(o, office) })
	}
	w.ledger.inherit(viewKey{office, office}, letters, time.Now())
	w.setHome(o, o)
	w.note("%s's user is back", office)
	return nil
}

// rejoin has administrators follow the advice to rejoin after a promotion, and reports whether the mesh is whole.
func (w *World) rejoin() bool {
	for _, o := range w.members() {
		w.catchUp(o)
	}
	return w.isHealthy()
}

func (x *player) doFailoverEvent(o *Office, e Event) {
	w := x.w
	x.run(e.Do, func() {
		switch e.Do {
		case EvFailOver:
			x.failOver(o, e.Way == "perhaps")
		case EvAutoFailover:
			x.failOverAutomatically(o, e.Span)
		case EvMoveBack:
			defer w.lockMembership()()
			if err := w.MoveBack(o.Name, x.patience()); err != nil {
				w.violation(HealsInTime, "%v", err)
			}
		case EvDrain:
			x.drain(o)
		case EvResume:
			x.resume(o)
		case EvAppend:
			for range e.N {
				w.Append(o.Name)
				time.Sleep(e.Span)
			}
		case EvDelete:
			w.Delete(o.Name, e.N)
		}
	})
}

// failOver repeats a failover until it succeeds. An optional one is given up after a minute.
func (x *player) failOver(o *Office, isOptional bool) {
	w, patience := x.w, x.patience()
	defer w.lockMembership()()
	if isOptional {
		patience = time.Minute
	}
	var err error
	for began := time.Now(); time.Since(began) < patience; time.Sleep(2 * time.Second) {
		if err = w.FailOver(o.Name); err == nil {
			return
		}
	}
	if isOptional {
		w.note("the failover of %s is given up: %v", o.Name, err)
	} else {
		w.violation(HealsInTime, "%s could not be failed over: %v", o.Name, err)
	}
}

// replicaProblems describes the offices whose replicas are incomplete or behind. Revoked offices are ignored.
func replicaProblems(r apitypes.Replicas, members []string) (problems []string) {
	for _, name := range members {
		i := slices.IndexFunc(r.Offices, func(s apitypes.ReplicaStatus) bool { return s.Office == name })
		if i < 0 {
			problems = append(problems, name+" is not listed")
		} else if s := r.Offices[i]; s.Mailboxes > 0 && (s.State != apitypes.ReplicasReplicating || len(s.Incomplete) > 0 || s.LagSeconds > 0) {
			problems = append(problems, fmt.Sprintf("%s: %s, %d s behind, incomplete %q, error %q",
				name, s.State, s.LagSeconds, s.Incomplete, s.Error))
		}
	}
	return problems
}

// drillProblems describes the offices whose drill did not compare every mailbox, or found a difference.
func drillProblems(r apitypes.Replicas, members []string) (problems []string) {
	for _, s := range r.Offices {
		switch d := s.Drill; {
		case !slices.Contains(members, s.Office):
		case d == nil || s.DrillProgress != nil:
			problems = append(problems, s.Office+" has not finished its drill")
		case d.Mailboxes != s.Mailboxes || d.Repaired > 0 || len(d.Problems) > 0:
			problems = append(problems, fmt.Sprintf("%s hosts %d mailboxes: %s", s.Office, s.Mailboxes, strings.Join(d.Describe(), " ")))
		}
	}
	return problems
}

// checkReplicaList returns the problems that check finds in the list of replicas. The only candidate has none.
func (w *World) checkReplicaList(check func(apitypes.Replicas, []string) []string) []string {
	var members []string
	for _, o := range withUsers(w.members()) {
		if o.isBranchOnly || len(candidates(w.members())) > 1 {
			members = append(members, o.Name)
		}
	}
	list, err := api.Replicas.Call(Ctx(), w.admin())
	if err != nil {
		return []string{err.Error()}
	}
	return check(list, members)
}

// awaitReplicaReport waits until check finds no problem in the list of replicas, and returns the remaining ones.
func (w *World) awaitReplicaReport(check func(apitypes.Replicas, []string) []string) []string {
	return w.await(returnLimit, func() []string { return w.checkReplicaList(check) })
}

func (w *World) awaitReplicas() []string { return w.awaitReplicaReport(replicaProblems) }

// checkReplicas waits for handovers and resent mail, and then checks that every mailbox has an identical replica.
func (x *player) checkReplicas() {
	w := x.w
	if !w.hasReplicas {
		return
	}
	time.Sleep(returnLimit)
	w.trackFailovers()
	w.trackDiscardedFailovers()
	if len(w.members()) < 2 {
		return
	}
	problems := w.awaitReplicas()
	if len(problems) == 0 {
		if err := api.VerifyReplicas.Do(Ctx(), w.admin(), api.None{}); err != nil {
			problems = append(problems, "start the drill: "+err.Error())
		}
		problems = append(problems, w.awaitReplicaReport(drillProblems)...)
	}
	w.checked(ReplicasMatch, len(w.members()))
	for _, problem := range problems {
		w.violation(ReplicasMatch, "replicas of %s", problem)
	}
}
