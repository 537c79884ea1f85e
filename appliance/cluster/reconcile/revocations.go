package reconcile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// The promoted office records its grants before the promotion, and every other office before it discards its state. What only the
// first list has was revoked by a discarded change. See "Discarded revocations" in appliance/cluster/DESIGN.md.

// grantList is the stored and exchanged form of a state's grants.
type grantList struct {
	Version int `json:"version"` // grantsVersion
	// Fork is the ID of the last command before the lineages diverge. It is zero if the journal no longer has that command.
	Fork mesh.ID `json:"fork,omitzero"`
	// Values holds the value of each grant by the digest of its key.
	Values map[string]string `json:"values"`
}

// has reports whether the list has a grant with that value.
func (l *grantList) has(key, value string) bool {
	stored, ok := l.Values[key]
	return ok && isUnchanged(value, stored)
}

// follows reports whether the list is from a later state of the same history. Any other state lacks grants that nobody has revoked.
func (l *grantList) follows(earlier *grantList) bool {
	if l == nil || l.Version != grantsVersion || earlier.Version != grantsVersion {
		return false
	}
	return l.Fork == earlier.Fork || l.Fork.IsZero()
}

// baseline is what the promoted office stores about its last promotion.
type baseline struct {
	Grants grantList `json:"grants"`
	// Compared lists the offices whose grants have been compared. Each office is heard once.
	Compared []mesh.NodeID `json:"compared,omitempty"`
	// Revocations holds the revoked grants by the digests of their keys.
	Revocations map[string]revocation `json:"revocations,omitempty"`
}

// revocation is a grant that a discarded change had revoked.
type revocation struct {
	Office  mesh.NodeID `json:"office"` // the first that reported it
	Text    string      `json:"text"`
	Outcome outcome     `json:"outcome"`
	// Blocked is the user whom the withdrawal disables, or zero.
	Blocked mesh.ID `json:"blocked,omitzero"`
}

type outcome string

const (
	pending   outcome = "pending"
	withdrawn outcome = "withdrawn"
	revived   outcome = "revived" // in effect until an administrator acts
	closed    outcome = "closed"  // stored so that a later report does not repeat it
)

// newGrantList lists the current grants, for lineages that diverge after an index.
func (p *Reconciler) newGrantList(lastSharedIndex uint64) *grantList {
	list := &grantList{Version: grantsVersion, Values: map[string]string{}}
	reviewed := map[string]bool{}
	entries, _ := p.state.CommandsSince(0)
	for _, e := range entries {
		if e.Index <= lastSharedIndex {
			list.Fork = e.ID
		} else if address := e.UserWithChanged(accounts.SecuredAttribute.Name); address != "" {
			reviewed[address] = true
		}
	}

	for key, g := range p.listGrants(reviewed) {
		list.Values[key] = g.value
	}
	return list
}

// SaveBaseline records the credentials and rights in the domain state. Call it just before this office is promoted, so that it can
// withdraw those that the discarded changes had revoked.
func (p *Reconciler) SaveBaseline() error {
	index, _ := p.state.Applied()
	list := p.newGrantList(index)
	return p.change(func(f *file) { f.Baseline = &baseline{Grants: *list} })
}

// changeBaseline edits the stored baseline, which must exist.
func (p *Reconciler) changeBaseline(edit func(*baseline)) error {
	return p.change(func(f *file) {
		b := *f.Baseline
		b.Compared = slices.Clone(b.Compared)
		b.Revocations = maps.Collect(maps.All(b.Revocations)) // never nil
		edit(&b)
		f.Baseline = &b
	})
}

// uncompared returns the other offices that were members at the last promotion and have not been compared with the baseline.
func (p *Reconciler) uncompared() []*domain.Node {
	promotion, ok := p.recentPromotion()
	b := p.snapshot().Baseline
	if !ok || b == nil {
		return nil
	}
	return slices.DeleteFunc(p.state.Members(), func(x *domain.Node) bool {
		return x.ID == p.h.Offices.Self() || x.Admitted > promotion.Since || slices.Contains(b.Compared, x.ID)
	})
}

// compare records the grants that an office's discarded state lacks, and has them withdrawn. theirs may be nil.
func (p *Reconciler) compare(office mesh.NodeID, theirs *grantList) error {
	b := p.snapshot().Baseline
	if b == nil || slices.Contains(b.Compared, office) {
		return nil
	}

	found := map[string]revocation{}
	if theirs.follows(&b.Grants) {
		for key, g := range p.listGrants(nil) {
			value, existed := b.Grants.Values[key]
			isShared := theirs.Values[key] == g.value && g.value != "" // this office has applied the same change since
			if existed && !theirs.has(key, value) && !isShared {
				found[key] = p.newRevocation(office, g)
			}
		}
	}

	defer p.mayWithdraw.Notify()
	return p.changeBaseline(func(b *baseline) {
		b.Compared = append(b.Compared, office)
		maps.Copy(found, b.Revocations)
		b.Revocations = found
	})
}

// newRevocation decides what a report may do to a grant. The reporting office may have been stolen.
func (p *Reconciler) newRevocation(office mesh.NodeID, g grant) revocation {
	r := revocation{Office: office, Text: g.text, Outcome: pending}
	u, isUser := p.state.UserOrDeleted(g.holder)
	switch {
	case isUser && (u.Deleted != 0 || g.blocksHolder && !accounts.IsPerson(u)): // nobody signs in
		r.Outcome = closed
	case g.withdraw == nil || p.includesAdministrator(g.holder):
		r.Outcome = revived
	case g.blocksHolder:
		r.Blocked = g.holder
	}
	return r
}

// includesAdministrator reports whether a user, or a member of a group, is linked to an administrator account.
func (p *Reconciler) includesAdministrator(holder mesh.ID) bool {
	for id := range p.state.AllMembers(holder) {
		if u, ok := p.state.User(id); ok && p.d.IsAdministrator(u) {
			return true
		}
	}
	return false
}

// revocations returns the keys of the revocations with one of the outcomes. Blocks come first, because they are the most urgent.
func (b *baseline) revocations(outcomes ...outcome) (keys []string) {
	if b == nil {
		return nil
	}
	for key, r := range b.Revocations {
		if slices.Contains(outcomes, r.Outcome) {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(x, y string) int {
		first, second := b.Revocations[x], b.Revocations[y]
		return cmp.Or(slices.Compare(second.Blocked[:], first.Blocked[:]), cmp.Compare(first.Text, second.Text))
	})
	return keys
}

// withdrawRevoked withdraws the pending grants, and closes the revived ones that an administrator has changed.
func (p *Reconciler) withdrawRevoked(ctx context.Context) (time.Duration, error) {
	b := p.snapshot().Baseline
	keys := b.revocations(pending, revived)
	if len(keys) == 0 {
		return task.UntilWoken, nil
	}

	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(p.h.Config.Name)})
	current := p.listGrants(nil)
	next := task.UntilWoken
	changed := map[string]revocation{}
	for _, key := range keys {
		r := b.Revocations[key]
		g, exists := current[key]
		switch {
		case r.Outcome == revived && exists && b.Grants.has(key, g.value):
			continue
		case r.Outcome == revived:
			r.Outcome = closed
		case exists:
			r.Outcome = p.withdraw(ctx, g)
		default:
			r.Outcome = withdrawn
		}
		if r.Outcome == pending {
			next = askInterval
			break
		}
		changed[key] = r
	}

	if len(changed) == 0 {
		return next, nil
	}
	return next, p.changeBaseline(func(b *baseline) { maps.Copy(b.Revocations, changed) })
}

// withdraw applies a grant's remedy. The outcome stays pending after a temporary failure.
func (p *Reconciler) withdraw(ctx context.Context, g grant) outcome {
	if g.withdraw == nil { // an access rule has named the group since the report
		return revived
	}
	err := g.withdraw(ctx)
	if err == nil {
		return withdrawn
	}

	p.h.Log.Warn("could not repeat a revocation after a promotion", "grant", g.text, "err", err)
	e, isKnown := errors.AsType[*apitypes.Error](err)
	if isKnown && (e.Kind != apitypes.Unavailable || strings.HasPrefix(e.Code, "domain.")) { // the latter are refusals by the state
		return revived
	}
	return pending
}

// describeRevocations adds to an office's report what has followed from its grants.
func (p *Reconciler) describeRevocations(office mesh.NodeID, report *apitypes.BranchReport) {
	b := p.snapshot().Baseline
	for _, key := range b.revocations(withdrawn, revived) {
		r := b.Revocations[key]
		u, isUser := p.state.User(r.Blocked)
		switch {
		case r.Office != office:
		case r.Outcome == revived:
			report.Revived = append(report.Revived, r.Text)
		case isUser && u.Disabled:
			report.Reset = append(report.Reset, u.Address)
			fallthrough
		default:
			report.Withdrawn = append(report.Withdrawn, r.Text)
		}
	}
	for _, list := range []*[]string{&report.Reset, &report.Withdrawn, &report.Revived} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
}

// dismissRevocations closes all revocations that are not pending.
func (p *Reconciler) dismissRevocations() error {
	if len(p.snapshot().Baseline.revocations(withdrawn, revived)) == 0 {
		return nil
	}
	return p.changeBaseline(func(b *baseline) {
		for _, key := range b.revocations(withdrawn, revived) {
			b.Revocations[key] = revocation{Outcome: closed}
		}
	})
}
