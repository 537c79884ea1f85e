package reconcile

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// After a promotion, each master candidate asks each branch-only office once what it has discarded. A branch may have been
// stolen, so only a reversible block follows without an administrator. The promoted office also asks the other candidates,
// but only for their grants.

const (
	// reportWindow is how long after a promotion the reports are awaited.
	reportWindow = 30 * 24 * time.Hour
	// askInterval is short, because users whose access was withdrawn can sign in until the report has arrived.
	askInterval = 3 * time.Second
)

// reportCall takes the caller's lineage.
var reportCall = peer.Call[mesh.ID, report]{Path: "/offices/reconcile/report", From: peer.Candidates, MaxBytes: 1 << 10,
	MaxResponseBytes: 16 << 20, Timeout: 2 * time.Minute}

var errOtherLineage = errors.New("this office has not accepted the promotion yet")

// report is what a branch-only office has discarded and may not repeat.
type report struct {
	// Users holds the new users whose mailboxes the office stores.
	Users []domain.User `json:"users,omitempty"`
	// Withdrawn holds the IDs of the users who were deleted or disabled.
	Withdrawn []mesh.ID `json:"withdrawn,omitempty"`
	// Changes holds all changes except those to new users.
	Changes []apitypes.DiscardedChange `json:"changes,omitempty"`
	// Grants holds the credentials and rights in the discarded state. Release 1.6 neither sends nor reads it.
	Grants *grantList `json:"grants,omitempty"`
}

// storedReport is a report without what this office has rejected or an administrator has dismissed.
type storedReport struct {
	report
	Lineage mesh.ID `json:"lineage"`
}

func (p *Reconciler) serveReport(_ context.Context, _ peer.Caller, lineage mesh.ID) (r report, _ error) {
	if lineage != p.d.Lineage() {
		return r, errOtherLineage
	}

	var aboutNewUsers []mesh.ID
	for _, w := range p.list() {
		switch b := w.c.Body.(type) {
		case *domain.DeleteUser:
			r.Withdrawn = append(r.Withdrawn, b.User)
		case *domain.UpdateUser:
			r.Withdrawn = append(r.Withdrawn, b.User)
		case *domain.CreateUser:
			if p.isMember(b.User.Home) { // its home reports it, or has repeated it
				aboutNewUsers = append(aboutNewUsers, w.Discarded...)
			}
			if u := b.User; u.Home == p.h.Offices.Self() {
				u.Verifier = p.seal(&u, u.Home)
				r.Users = append(r.Users, u)
			}
		}
	}
	r.Changes = p.d.Discarded(aboutNewUsers)

	stored := p.snapshot()
	r.Grants = stored.Abandoned
	if r.Grants != nil && !stored.IsAbandonedReported {
		if err := p.change(func(f *file) { f.IsAbandonedReported = f.Abandoned == r.Grants }); err != nil {
			p.h.Log.Warn("could not record that the discarded changes were reported", "err", err)
		}
	}
	return r, nil
}

// fetchVerifier has a user's home seal the password to the current keys. It returns nil if that office cannot.
func (p *Reconciler) fetchVerifier(ctx context.Context, u *domain.User) (*domain.Sealed, error) {
	if u.Home == p.h.Offices.Self() {
		return nil, nil
	}
	r, err := reportCall.Do(ctx, p.h.Offices, u.Home, p.d.Lineage())
	if err != nil {
		return nil, err
	}

	for _, reported := range r.Users {
		if reported.ID == u.ID && reported.Verifier != nil && reported.Verifier.Key == p.state.CandidateKey() {
			return reported.Verifier, nil
		}
	}
	return nil, nil
}

// recentPromotion returns the current lineage if a promotion has started it within reportWindow and this office is a candidate.
func (p *Reconciler) recentPromotion() (last domain.Lineage, ok bool) {
	all := p.state.Lineages()
	if len(all) < 2 || !p.h.Offices.IsCandidate(p.h.Offices.Self()) {
		return last, false
	}
	last = all[len(all)-1]
	return last, p.h.Now().Sub(time.UnixMilli(int64(last.Since))) < reportWindow
}

// unheard returns the branch-only offices that were members at the last promotion and have not reported since.
func (p *Reconciler) unheard() []*domain.Node {
	promotion, ok := p.recentPromotion()
	if !ok {
		return nil
	}
	reports := p.snapshot().Reports
	return slices.DeleteFunc(p.state.Members(), func(x *domain.Node) bool {
		return x.Candidate() || x.Admitted > promotion.Since || reports[x.ID].Lineage == promotion.ID
	})
}

// awaited is unheard until an administrator stops waiting.
func (p *Reconciler) awaited() []*domain.Node {
	if promotion, ok := p.recentPromotion(); !ok || p.snapshot().Dismissed == promotion.ID {
		return nil
	}
	return p.unheard()
}

// AwaitsReports reports whether a branch-only office may still report users that the domain state lacks.
func (p *Reconciler) AwaitsReports() bool { return len(p.awaited()) > 0 }

func (p *Reconciler) collectReports(ctx context.Context) (time.Duration, error) {
	next := task.UntilWoken
	promotion, _ := p.recentPromotion()
	for _, x := range p.unheard() {
		r, err := reportCall.Do(ctx, p.h.Offices, x.ID, promotion.ID)
		if err != nil {
			next = askInterval
			continue
		}
		if err := p.accept(x.ID, promotion.ID, r); err != nil {
			return 0, err
		}
	}

	for _, x := range p.uncompared() {
		if !p.h.Offices.IsReachable(x.ID) { // a lost candidate must not delay the others
			next = askInterval
			continue
		}
		r, err := reportCall.Do(ctx, p.h.Offices, x.ID, promotion.ID)
		if err != nil {
			next = askInterval
			continue
		}
		if err := p.compare(x.ID, promotion.ID, r.Grants); err != nil {
			return 0, err
		}
	}
	return next, nil
}

// accept stores an office's report, and has Run disable the users whose access was withdrawn.
func (p *Reconciler) accept(office mesh.NodeID, lineage mesh.ID, r report) error {
	if err := p.compare(office, lineage, r.Grants); err != nil {
		return err
	}
	r.Grants = nil

	r.Users = slices.DeleteFunc(r.Users, func(u domain.User) bool {
		return u.Home != office || domain.CheckNewUser(&u) != nil
	})
	r.Withdrawn = slices.DeleteFunc(r.Withdrawn, func(id mesh.ID) bool {
		u, ok := p.state.User(id)
		return !ok || u.Disabled || p.d.IsAdministrator(u)
	})
	slices.SortFunc(r.Withdrawn, func(a, b mesh.ID) int { return slices.Compare(a[:], b[:]) })
	r.Withdrawn = slices.Compact(r.Withdrawn)

	var blocks []waiting
	for _, id := range r.Withdrawn {
		blocks = append(blocks, newBlock(id, mesh.ID{}, lineage.String()))
	}
	defer p.changed.Notify()
	return p.change(func(f *file) {
		f.Reports[office] = storedReport{report: r, Lineage: lineage}
		f.addPending(blocks)
	})
}

// reporters returns the members that have a stored report, sorted by name.
func (p *Reconciler) reporters() (all []*domain.Node) {
	for id := range p.snapshot().Reports {
		if x, ok := p.state.Node(id); ok && x.Member() {
			all = append(all, x)
		}
	}
	slices.SortFunc(all, func(a, b *domain.Node) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// ReportedChanges returns the changes that branch-only offices have discarded and this office has not, each once.
func (p *Reconciler) ReportedChanges() (all []apitypes.DiscardedChange) {
	type key struct {
		index       uint64
		description string
	}
	seen := map[key]bool{}
	for _, c := range p.d.Discarded(nil) {
		seen[key{c.Index, c.Description}] = true
	}

	for _, x := range p.reporters() {
		for _, c := range p.snapshot().Reports[x.ID].Changes {
			if k := (key{c.Index, c.Description}); !seen[k] {
				seen[k] = true
				c.ReportedBy = x.Name
				all = append(all, c)
			}
		}
	}
	return all
}

func (p *Reconciler) listReports(context.Context) ([]apitypes.BranchReport, error) {
	return p.branchReports(), nil
}

// branchReports returns the reports that are awaited or need an administrator.
func (p *Reconciler) branchReports() []apitypes.BranchReport {
	all := []apitypes.BranchReport{}
	for _, x := range p.state.Nodes() { // what a report has caused stays listed after its office is revoked
		revived, blocked := p.describeRevocations(x.ID)
		r := apitypes.BranchReport{Office: x.Name, Revived: revived}
		for _, u := range p.usersToKeep(x.ID) {
			r.NewUsers = append(r.NewUsers, u.Address)
		}
		for _, id := range append(blocked, p.snapshot().Reports[x.ID].Withdrawn...) {
			if u, ok := p.state.User(id); ok && u.Disabled {
				r.Blocked = append(r.Blocked, u.Address)
			}
		}
		slices.Sort(r.Blocked)
		r.Blocked = slices.Compact(r.Blocked)
		if len(r.NewUsers)+len(r.Blocked)+len(r.Revived) > 0 {
			all = append(all, r)
		}
	}
	for _, x := range p.awaited() {
		all = append(all, apitypes.BranchReport{Office: x.Name, IsAwaited: true})
	}
	return all
}

// dismissReports forgets all but the new users, whose mail would be lost. It also ends the reminders of the reporting offices.
func (p *Reconciler) dismissReports(ctx context.Context) error {
	reporters := p.reporters()
	if len(reporters) == 0 && !p.AwaitsReports() {
		return nil
	}
	for _, x := range reporters {
		limited, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
		err := api.DismissDiscardedChanges.Do(limited, p.h.Offices.APIClient(limited, x), api.None{})
		cancel()
		if err != nil {
			p.h.Log.Warn("could not dismiss another office's reminder about discarded changes", "peer", x.Name, "err", err)
		}
	}

	promotion, _ := p.recentPromotion()
	return p.change(func(f *file) {
		f.Dismissed = promotion.ID
		for id, r := range f.Reports {
			f.Reports[id] = storedReport{report: report{Users: r.Users}, Lineage: r.Lineage}
		}
	})
}
