package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/cluster/stateorder"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Reverted offices have no vote, so an administrator must promote an office if they were the majority. They discard
// their Raft log but keep their domain state. The offices compare those states, so that all name the same candidate.

const (
	// compareInterval is how often an office without a master asks the others for their stateReport.
	compareInterval = 3 * time.Second
	// maxForkedReported is the longest array that callDecoder accepts.
	maxForkedReported = 16
)

// stateReport is the reply to callState. A peer.Call would not do, because CatchUp holds those while there is no master.
type stateReport struct {
	Position    stateorder.Position `cbor:"1,keyasint"`
	Incarnation uint64              `cbor:"2,keyasint,omitempty"`
	// IsReverted and IsRestored tell why the office awaits its readmission, if it does.
	IsReverted bool `cbor:"3,keyasint,omitempty"`
	IsRestored bool `cbor:"4,keyasint,omitempty"`
	// Forked lists the candidates that the office has found to run on an older copy of their disk.
	Forked []mesh.NodeID `cbor:"5,keyasint,omitempty"`
	// Waits means that the office has lost its Raft log, and cannot vote until a master has sent it the state.
	Waits bool `cbor:"6,keyasint,omitempty"`

	isUnsupported bool // the office runs a version without callState
}

func (s stateReport) isIntact() bool { return !s.IsReverted && !s.IsRestored }

// reportState returns this node's stateReport.
func (el *Elections) reportState() stateReport {
	cl := el.cl
	s := stateReport{Position: stateorder.PositionOf(cl.state), Incarnation: cl.Recovery.incarnation(cl.id())}
	if e := el.Election(); e != nil {
		s.Waits = e.State().Waits
	}
	if cl.Recovery.awaitsReadmission() {
		s.IsRestored = cl.d.Restores.IsRestoredOffice()
		s.IsReverted = !s.IsRestored
	}
	for _, x := range cl.candidates() {
		if cl.Recovery.IsRolledBack(x.ID) && len(s.Forked) < maxForkedReported {
			s.Forked = append(s.Forked, x.ID)
		}
	}
	return s
}

// fetchReports asks the other reachable candidates for their state. After a revert, it asks branch-only offices too.
func (el *Elections) fetchReports(ctx context.Context) map[mesh.NodeID]stateReport {
	ctx, cancel := context.WithTimeout(ctx, 2*compareInterval)
	defer cancel()
	cl := el.cl
	asksAll := el.lastComparison().isAfterRevert
	reports := map[mesh.NodeID]stateReport{}
	var mu sync.Mutex
	var asks sync.WaitGroup
	for _, x := range cl.state.Members() {
		isWanted := x.ID != cl.id() && (asksAll || x.Candidate())
		if !isWanted || !cl.Peers.IsReachable(x.ID) {
			continue
		}
		asks.Go(func() {
			var s stateReport
			b, err := cl.Ask(ctx, x.ID, Call{Method: callState})
			if err == nil {
				err = callDecoder.Unmarshal(b, &s)
			}
			_, s.isUnsupported = errors.AsType[remoteError](err)
			if err == nil || s.isUnsupported {
				mu.Lock()
				defer mu.Unlock()
				reports[x.ID] = s
			}
		})
	}
	asks.Wait()
	return reports
}

// compareStates keeps the other offices' reports current while there is no master, or a candidate is forked.
func (el *Elections) compareStates(ctx context.Context) error {
	cl := el.cl
	isNeeded := func() bool {
		isForked := func(x *domain.Node) bool { return cl.Recovery.IsRolledBack(x.ID) }
		return cl.Offices.Master() == 0 || cl.Recovery.AnyRolledBack() && slices.ContainsFunc(cl.OtherCandidates(), isForked)
	}
	for waitFor(ctx, &cl.Lifecycle.Changes, isNeeded) {
		for mesh.Sleep(ctx, compareInterval) && isNeeded() {
			reports := el.fetchReports(ctx)
			el.acceptPromotions(reports)
			el.setReports(reports)
		}
		el.setReports(nil)
		if ctx.Err() != nil {
			break
		}
	}
	return nil
}

func (el *Elections) setReports(reports map[mesh.NodeID]stateReport) {
	el.mu.Lock()
	defer el.mu.Unlock()
	el.reports = reports
}

// acceptPromotions takes the word of a forked candidate for its readmission if an administrator has promoted it. No
// other office may be able to confirm that, because all that know of the fork refuse the candidate's Raft streams.
func (el *Elections) acceptPromotions(reports map[mesh.NodeID]stateReport) {
	cl := el.cl
	generation := stateorder.PositionOf(cl.state).Generation
	for id, s := range reports {
		if s.Position.Generation > generation && cl.IsCandidate(id) && cl.Recovery.IsRolledBack(id) {
			el.promoted.Store(id, s.Incarnation)
		}
	}
}

// promotedIncarnation returns the incarnation that acceptPromotions has accepted for a node, or 0.
func (el *Elections) promotedIncarnation(id mesh.NodeID) uint64 {
	value, _ := el.promoted.Load(id)
	incarnation, _ := value.(uint64)
	return incarnation
}

// comparison is the order of the offices' domain states.
type comparison struct {
	self, first stateorder.Claim
	newerBranch string
	// forked names the offices that are known to run on an older copy of their disk. Their mail is not relayed.
	forked []string
	// unchecked names the candidates whose state is unknown.
	unchecked []string
	// isAfterRevert means that a candidate or this office was reverted. Restored offices are ordered by their backups.
	isAfterRevert bool
	// isPending means that a reachable candidate has not replied yet, and hasUnsupported that one cannot.
	isPending, hasUnsupported bool
	// hasSeenFirstFork means that this office is intact and has seen a later history of first.
	hasSeenFirstFork bool
	// waitingOnlyCandidate names the company's only candidate if it waits for a master, as after its restore.
	waitingOnlyCandidate string
}

func (el *Elections) lastComparison() comparison {
	el.mu.Lock()
	reports := el.reports
	el.mu.Unlock()
	return el.compare(reports)
}

// compare orders this office and those that have reported. The result does not depend on which office computes it.
func (el *Elections) compare(others map[mesh.NodeID]stateReport) (c comparison) {
	cl := el.cl
	own := el.reportState()
	reportOf := func(id mesh.NodeID) (stateReport, bool) {
		if id == cl.id() {
			return own, true
		}
		s, ok := others[id]
		return s, ok && !s.isUnsupported
	}
	var superseded []mesh.NodeID
	for _, x := range cl.candidates() {
		if s, ok := reportOf(x.ID); ok && s.isIntact() {
			superseded = append(superseded, s.Forked...)
		}
	}
	members := slices.SortedFunc(slices.Values(cl.state.Members()), func(a, b *domain.Node) int { return strings.Compare(a.Name, b.Name) })
	var claims []stateorder.Claim
	for _, x := range members {
		s, ok := reportOf(x.ID)
		if !s.isIntact() || cl.Recovery.IsRolledBack(x.ID) {
			c.forked = append(c.forked, x.Name)
		}
		if !ok && x.Candidate() {
			isUnsupported := others[x.ID].isUnsupported
			c.unchecked = append(c.unchecked, x.Name)
			c.hasUnsupported = c.hasUnsupported || isUnsupported
			c.isPending = c.isPending || !isUnsupported && cl.Peers.IsReachable(x.ID)
		}
		if !ok {
			continue
		}
		claim := stateorder.Claim{Position: s.Position, Office: x.Name, IsCandidate: x.Candidate(),
			IsSuperseded: slices.Contains(superseded, x.ID)}
		claims = append(claims, claim)
		if x.ID == cl.id() {
			c.self = claim
		}
		if s.Waits && x.Candidate() && len(cl.candidates()) == 1 {
			c.waitingOnlyCandidate = x.Name
		}
		c.isAfterRevert = c.isAfterRevert || s.IsReverted && (x.Candidate() || x.ID == cl.id())
	}
	c.first, c.newerBranch = stateorder.Rank(claims)
	if x, ok := cl.state.NodeByName(c.first.Office); ok {
		c.hasSeenFirstFork = own.isIntact() && slices.Contains(own.Forked, x.ID)
	}
	return c
}

// checkPromotion returns an error if promoting this office would discard changes that a candidate has.
func (c comparison) checkPromotion() error {
	if !c.isAfterRevert || !c.first.IsNewerThan(c.self) || c.hasSeenFirstFork {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "mesh.newer-state",
		"%s has the newest users and settings. Promoting this office could discard changes, such as an offboarding.", c.first.Office).
		WithNext("At %s, run: posthouse mesh promote. To discard those changes instead, run here: posthouse mesh promote --discard-newer.",
			c.first.Office)
}

// advise returns the sentences about the office to promote, or nil if the comparison does not decide that.
func (c comparison) advise() *phrase.Message {
	if !c.isAfterRevert || c.hasUnsupported || c.first.Office == "" {
		return nil
	}
	if c.isPending {
		return phrase.New("The offices are comparing their users and settings. Check again in a moment.")
	}
	advice := phrase.New("%s has the newest users and settings. If no master appears within a minute, run there: posthouse mesh promote.",
		c.first.Office)
	if len(c.unchecked) > 0 {
		advice = phrase.New("If you can, first reconnect %s, whose users and settings may be newer. Otherwise, continue as follows. %v",
			apitypes.FormatList(c.unchecked), advice)
	}
	if c.newerBranch != "" {
		advice = phrase.New("%v The branch-only office %s reports later changes, which that discards. "+
			"Repeat recent changes afterward, such as an offboarding.", advice, c.newerBranch)
	}
	return advice
}

// adviseOnlyCandidate returns the next step if the only candidate waits for a master, and otherwise nil.
func (c comparison) adviseOnlyCandidate() *phrase.Message {
	if c.waitingOnlyCandidate == "" {
		return nil
	}
	return phrase.New("At %s, run: posthouse mesh promote. "+
		"If another office has become a master candidate since the backup, run posthouse join with its host name there instead.",
		c.waitingOnlyCandidate)
}

// ForkExplanation explains why there is no master while offices run on older copies of their disks.
type ForkExplanation struct {
	// Text is nil if no such office is known. Next is nil if the office to promote is not known.
	Text, Next *phrase.Message
	// IsNewest means that this office is the one to promote.
	IsNewest bool
}

// ExplainForks may be used only while there is no master.
func (el *Elections) ExplainForks() ForkExplanation {
	c := el.lastComparison()
	if len(c.forked) == 0 {
		return ForkExplanation{Next: c.adviseOnlyCandidate()}
	}
	x := ForkExplanation{Next: c.advise(), Text: phrase.New("There is no master office after %s went back to an older copy of the disk. "+
		"Until there is one, mail between offices can be delayed, and users and settings cannot be changed.", apitypes.FormatList(c.forked))}
	x.IsNewest = x.Next != nil && !c.isPending && c.first.Office == c.self.Office
	x.Next = cmp.Or(x.Next, c.adviseOnlyCandidate())
	return x
}

// withForks returns an error that explains the forks, if there are any, and otherwise noMaster.
func (el *Elections) withForks(noMaster *apitypes.Error) *apitypes.Error {
	x := el.ExplainForks()
	if x.Text == nil {
		return noMaster
	}
	return apitypes.Errorf(noMaster.Kind, noMaster.Code, "%v", x.Text).WithNext("For details, see posthouse status.")
}
