package membership

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
)

// Elections runs this node's part in electing a master. It decides whose leadership this node accepts, and knows how
// current the local domain state is.
type Elections struct {
	cl       *Cluster
	admitted chan struct{} // closed once this node is a member
	restored chan struct{} // closed once the stored domain state has been loaded
	reseal   task.Signal   // secrets may be sealed to the wrong nodes
	// becomeMember closes admitted, which lets the election start. It is idempotent.
	becomeMember func()
	promoted     sync.Map // from mesh.NodeID to uint64; see acceptPromotions

	mu               sync.Mutex // guards what follows
	election         *election.Election
	loggedMaster     mesh.NodeID
	loggedTerm       uint64
	loggedUnreadable bool
	followed         map[mesh.NodeID]bool        // branch-only offices that an administrator has accepted as master
	reports          map[mesh.NodeID]stateReport // replaced, never changed; see compareStates
}

// run takes part in the election once the node is a member. A panic in it, or in the state machine, is not recovered.
func (el *Elections) run(ctx context.Context) error {
	cl := el.cl
	if !await(ctx, el.admitted) {
		return nil
	}
	storage, err := cl.Env.OpenElection(cl.electionDir())
	if err != nil {
		return fmt.Errorf("open election storage: %w", err)
	}
	l, err := cl.Link.Listen(serviceRaft)
	if err != nil {
		return err
	}
	defer l.Close()
	e, err := election.New(election.Config{Self: cl.id(), TakeBack: time.Duration(cl.Config.TakeBackDelay)}, election.Deps{
		Machine: guardedState{cl.state, cl.TrustedNow},
		Storage: storage, Network: raftNetwork{cl, l}, Forward: raftNetwork{cl, l}, Members: el.voters,
		Trusted: func(id mesh.NodeID) bool { return !cl.Recovery.IsRolledBack(id) }, MayLead: el.mayLead, Refused: el.refusedLeader,
		BeforeAbandon: cl.d.Reconciler.SaveChanges, IsDiskHung: cl.d.Disk.IsHung,
		Reached: cl.Peers.IsReachable, Since: el.commandsSince, Now: cl.Now, Rand: cl.Env.Random, Logger: cl.logger("election"),
	})
	if err != nil {
		return err
	}
	stop := e.Watch(func(s election.State) {
		cl.Peers.RefreshView()
		cl.Lifecycle.Changes.Send() // also for changes that the view does not show
		cl.Peers.NotifyChanged()    // mail may need another route
		el.logMaster(s)
		el.logUnreadable()
		el.reseal.Notify()
	})
	defer stop()
	el.mu.Lock()
	el.election = e
	el.mu.Unlock()
	cl.Peers.SetPhase(mesh.Serving)
	talk := lifecycle.NewGroup(func(error) {})
	defer talk.Stop()
	talk.Go("version", el.reportVersion)
	talk.Go("gossip", func(ctx context.Context) error {
		err := cl.Peers.gossip.Run(ctx)
		if err != nil {
			cl.logger("gossip").Error("gossip stopped", "err", err)
		}
		return err
	})
	talk.Go("restored", func(ctx context.Context) error {
		if await(ctx, e.Ready()) {
			close(el.restored)
		}
		return nil
	})
	// The leave message must follow the transfer of the master role.
	defer cl.Peers.leaveGossip()
	return e.Run(ctx)
}

// logMaster logs a change or the loss of the master.
func (el *Elections) logMaster(s election.State) {
	cl := el.cl
	el.mu.Lock()
	same := el.loggedMaster == s.Master && (s.Master == 0 || el.loggedTerm == s.Authority.Term)
	el.loggedMaster, el.loggedTerm = s.Master, s.Authority.Term
	el.mu.Unlock()
	switch {
	case same:
	case s.Master == 0:
		cl.logger("election").Warn("no master", "term", s.Authority.Term, "reached", s.Reached, "needs", s.Needs)
	default:
		cl.logger("election").Info("master", "name", cl.state.NodeName(s.Master), "term", s.Authority.Term, "generation", s.Authority.Generation)
	}
}

// logUnreadable logs once that this office cannot read the company's data.
func (el *Elections) logUnreadable() {
	err := el.DataError()
	el.mu.Lock()
	said := el.loggedUnreadable
	el.loggedUnreadable = err != nil
	el.mu.Unlock()
	if err != nil && !said {
		el.cl.logger("election").Error("this office cannot read the company's data", "err", err.Text, "next", err.NextStep)
	}
}

// Election returns the election, or nil until the node is a member.
func (el *Elections) Election() *election.Election {
	el.mu.Lock()
	defer el.mu.Unlock()
	return el.election
}

// voters returns the members for the election. An office that cannot send to the Internet becomes the master only if no
// other can. An office in maintenance ranks lower still.
func (el *Elections) voters() []election.Member {
	var out []election.Member
	v := el.cl.Peers.View.Load()
	for _, x := range el.cl.state.Members() {
		m := election.Member{ID: x.ID, Name: x.Name, Voter: x.Voter, Priority: x.Priority, IsMetered: placement.IsMetered(el.cl.state, x)}
		if seen, _ := v.Member(x.ID); seen.Offline {
			m.Priority -= priorityPenalty
		}
		if maintenance.IsOn(el.cl.state, x.ID) {
			m.Priority -= 2 * priorityPenalty
		}
		out = append(out, m)
	}
	return out
}

const priorityPenalty = 1 << 20 // exceeds every configured priority

// commandsSince lists the domain state's journal for the election.
func (el *Elections) commandsSince(index uint64) []election.Command {
	entries, _ := el.cl.state.CommandsSince(index)
	out := make([]election.Command, 0, len(entries))
	for _, e := range entries {
		out = append(out, election.Command{Index: e.Index, ID: e.ID, At: e.At.Std(), Actor: e.Actor, Text: e.Text})
	}
	return out
}

// WaitUntilCaughtUp blocks until this node's domain state includes every change that was committed before the call. Its
// error is a sentence for users.
func (el *Elections) WaitUntilCaughtUp(ctx context.Context) error {
	e := el.Election()
	if e == nil {
		return errNoMesh
	}
	if err := e.Current(ctx); err != nil {
		return errors.New(apitypes.FormatSentence(err.Error()))
	}
	return nil
}

// StateAge returns the time since the domain state was last known to be current, or an hour if it never was.
func (el *Elections) StateAge() time.Duration {
	if e := el.Election(); e != nil {
		if at := e.Confirmed(); !at.IsZero() {
			return time.Since(at)
		}
	}
	return time.Hour
}

// WaitUntilFounded blocks until the node is a member and has a company's domain state. It returns false if ctx ends
// first.
func (el *Elections) WaitUntilFounded(ctx context.Context) bool {
	return await(ctx, el.admitted) && waitFor(ctx, &el.cl.Lifecycle.Changes, el.cl.state.Founded)
}

// mayLead reports whether this node accepts another as master. It does not accept a branch-only office that has
// promoted itself, until an administrator calls Follow. A joining node accepts any master of the mesh that admitted it.
func (el *Elections) mayLead(id mesh.NodeID) bool {
	cl := el.cl
	if self, known := cl.state.Node(cl.id()); !known || self.Key != cl.Key.Hash() {
		return true
	}
	isFetchedCandidate := func(p join.Peer) bool { return p.ID == id && p.Candidate }
	return el.isTrusted(id) || slices.ContainsFunc(cl.Members.fetchedMembers(), isFetchedCandidate)
}

// isTrusted reports whether an office is a candidate, or root has accepted it as one with Follow.
func (el *Elections) isTrusted(id mesh.NodeID) bool {
	if el.cl.IsCandidate(id) {
		return true
	}
	el.mu.Lock()
	defer el.mu.Unlock()
	return el.followed[id]
}

// refusedLeader raises an alert about a master that mayLead refuses: a branch-only office that was promoted, or that
// became a candidate while this office was unreachable.
func (el *Elections) refusedLeader(id mesh.NodeID) {
	cl := el.cl
	x, ok := cl.state.Node(id)
	if !ok {
		return
	}
	next := phrase.New("If an administrator promoted that office, run: posthouse mesh follow %s. "+
		"Otherwise, the office's server may be compromised, so revoke its access: posthouse office revoke %s.", x.Name, x.Name)
	if c, ok := cl.Members.candidateHost(); ok {
		next = phrase.New("If that office became a master candidate while this office was unreachable, run: posthouse join %s. %v", c, next)
	}
	cl.Alerts.Set(alerts.Warningf(alerts.MasterRejected, x.Name,
		"%s is a branch-only office but claims to be the master. This office does not recognize that claim.", x.Name).
		WithNext("%v", next))
}

// reportVersion stores this node's version and addresses in the domain state, and retries until it succeeds.
func (el *Elections) reportVersion(ctx context.Context) error {
	for {
		err := el.updateOwnRecord(ctx)
		if err == nil { // the stored state may lack what another version has reported since
			err = el.WaitUntilCaughtUp(ctx)
		}
		if err == nil {
			err = el.updateOwnRecord(ctx)
		}
		if err == nil || !mesh.Sleep(ctx, 5*time.Second) {
			return nil
		}
	}
}

// updateOwnRecord proposes the version and the addresses if this node's copy of the domain state has others.
func (el *Elections) updateOwnRecord(ctx context.Context) error {
	cl := el.cl
	x, isKnown := cl.state.Node(cl.id())
	if !isKnown {
		return errNoMesh
	}
	if x.Version != cl.version || x.Level != domain.Level {
		_, err := cl.ProposeAs(ctx, cl.actor(), &domain.ReportVersion{Node: cl.id(), Version: cl.version, Level: domain.Level})
		if err != nil {
			return err
		}
	}

	addrs := cl.Members.advertisedAddresses(x.Addresses)
	if len(addrs) == 0 || slices.Equal(x.Addresses, addrs) {
		return nil
	}
	_, err := cl.ProposeAs(ctx, cl.actor(), &domain.UpdateNode{Node: cl.id(), Addresses: &addrs})
	return err
}

// onMaster calls f if this node is the master, and otherwise sends c to the master. It waits during an election.
func (el *Elections) onMaster(ctx context.Context, c Call, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	for {
		changed := el.cl.Lifecycle.Changes.Wait()
		master, err := el.Master(ctx)
		switch {
		case err != nil:
			return err
		case master == el.cl.id():
			err = f()
		default:
			_, err = el.cl.Ask(ctx, master, c)
		}
		switch {
		case err == nil:
			return nil
		case err.Error() != election.ErrNotMaster.Error(): // another node returns only the text
			return apitypes.Errorf(apitypes.Unavailable, masterFailed, "The master could not complete the request: %v.", err)
		}
		if !await(ctx, changed) { // that node has just lost the master role
			return el.withForks(ErrNoMaster)
		}
	}
}

const masterFailed = "mesh.master" // the Code of an error that the master returned

// ErrNoMaster reports that no master was reachable in time.
var ErrNoMaster = &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.no-master", Text: "No master is currently reachable.",
	NextStep: "Mail is not affected. Try again when a master office is available."}

// noMasterError explains why users and settings cannot be changed now.
func (el *Elections) noMasterError(cause *election.NoMaster) *apitypes.Error {
	e := &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.no-master", Text: "A new master is being elected.",
		NextStep: "Mail is not affected. You can change users and settings again in a moment."}
	var names []string
	for _, m := range el.UnreachableVoters() {
		names = append(names, m.Name)
	}
	switch {
	case cause.Why != "":
		e.Text, e.NextStep = apitypes.FormatSentence(cause.Why), "Mail is not affected. For details, see posthouse status."
	case cause.Have >= cause.Need:
	case len(names) == 1:
		e = e.WithText("%s is unreachable.", names[0]).
			WithNext("Mail is not affected. You can change users and settings when that office is reachable again.")
	case len(names) > 1:
		e = e.WithText("%s are unreachable.", apitypes.FormatList(names)).
			WithNext("Mail is not affected. You can change users and settings when enough offices are reachable again.")
	}
	return el.withForks(e)
}

// DataError returns an error with recovery instructions if a newer version has written company data that this one
// cannot read, and nil otherwise.
func (el *Elections) DataError() *apitypes.Error {
	e := el.Election()
	if e == nil || !errors.Is(e.State().Cause, domain.ErrUnknownCommand) {
		return nil
	}
	cl := el.cl
	install, apt := "the previous version", "./posthouse_VERSION_"+runtime.GOARCH+".deb"
	// This office's last report names the version that ran here. If that is the current one, other offices were updated.
	members := cl.state.Members()
	if x, ok := cl.state.Node(cl.id()); ok {
		members = slices.Insert(members, 0, x)
	}
	if i := slices.IndexFunc(members, func(x *domain.Node) bool { return x.Version != "" && x.Version != cl.version }); i >= 0 {
		install, apt = "version "+members[i].Version, "posthouse="+members[i].Version
	}
	return apitypes.Errorf(apitypes.Unavailable, "mesh.unreadable",
		"%s cannot read the company's data because it was written by a newer version of Posthouse than the one installed (%s).",
		cl.Config.Name, cl.version).
		WithNext("Reinstall %s or a newer version: apt install --allow-downgrades %s. "+
			"No mail is lost, but until you reinstall, users may be unable to sign in at this office and their mail may be delayed.", install, apt)
}

// Frozen returns the alert of a node whose domain state is no longer updated.
func (el *Elections) Frozen(why string, now time.Time) alerts.Condition {
	if err := el.DataError(); err != nil {
		return alerts.Criticalf(alerts.MeshUnreadable, "", "%v", err.TextPhrase()).WithNext("%v", err.NextPhrase()).WithSince(now)
	}
	return alerts.Condition{Name: alerts.MeshFrozen, Severity: alerts.SeverityCritical, Since: now,
		Text:     apitypes.FormatSentence("this office's copy of the company's users and settings is no longer being updated: " + why),
		NextStep: "Mail still works for the users that this office already knows about."}
}

// Master returns the master's ID. Like a proposal, it waits during an election.
func (el *Elections) Master(ctx context.Context) (mesh.NodeID, error) {
	if el.Election() == nil {
		return 0, errNoMesh
	}
	if err := el.DataError(); err != nil {
		return 0, err
	}
	var master mesh.NodeID
	if !el.waitMaster(ctx, func(m mesh.NodeID) bool { master = m; return m != 0 }) {
		return 0, el.withForks(ErrNoMaster)
	}
	return master, nil
}

// waitMaster waits until f accepts the master's ID. It returns false after a timeout.
func (el *Elections) waitMaster(ctx context.Context, f func(mesh.NodeID) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return waitFor(ctx, &el.cl.Lifecycle.Changes, func() bool { return f(el.Election().State().Master) })
}

// ReachableCandidate returns the name of another reachable candidate, or "".
func (el *Elections) ReachableCandidate() string {
	if all := el.cl.OtherCandidates(); len(all) > 0 {
		return all[0].Name
	}
	return ""
}

// UnreachableVoters returns the voters that this node cannot reach.
func (el *Elections) UnreachableVoters() (out []mesh.Member) {
	voters := el.Election().State().Voters
	for _, m := range el.cl.Peers.View.Load().Members {
		if slices.Contains(voters, m.ID) && !el.cl.Peers.IsReachable(m.ID) {
			out = append(out, m)
		}
	}
	return out
}

// Lineage returns the ID of the lineage that this node follows, or zero if it is not a member yet.
func (el *Elections) Lineage() mesh.ID {
	if e := el.Election(); e != nil {
		return e.State().Authority.Lineage
	}
	return mesh.ID{}
}
