package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// The promoted office records its grants before the promotion, and every other office before it discards its state. What only the
// first list has was revoked by a discarded change. See "Discarded revocations" in appliance/cluster/DESIGN.md.

// maxBaselineLists is the number of promotions that an office can miss and still have its grants compared.
const maxBaselineLists = 3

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
	if l.Version != grantsVersion || earlier.Version != grantsVersion {
		return false
	}
	return l.Fork == earlier.Fork || l.Fork.IsZero()
}

// baseline is what an office stores about its own promotions.
type baseline struct {
	// Lists holds the grants before each of the last promotions, newest first.
	Lists []grantList `json:"lists,omitempty"`
	// Generation is that of the lineage that this office has begun, or zero if it has followed another one since.
	Generation uint64 `json:"generation,omitempty"`
	// Compared lists the offices whose grants have been compared in that lineage. Each office is heard once.
	Compared []mesh.NodeID `json:"compared,omitempty"`
	// Revocations holds the revoked grants by the digests of their keys. Closed ones stay, so that no later report repeats them.
	Revocations map[string]revocation `json:"revocations,omitempty"`
}

// revocation is a grant that a discarded change had revoked.
type revocation struct {
	Office mesh.NodeID `json:"office,omitempty"` // the first that reported it
	Text   string      `json:"text,omitempty"`
	// Value is the grant's value at the time of the report.
	Value string `json:"value,omitempty"`
	// Blocked is the user whom the report has disabled, or zero.
	Blocked mesh.ID `json:"blocked,omitzero"`
	// IsOpen is true until the grant is changed, or an administrator dismisses it.
	IsOpen bool `json:"open,omitempty"`
	// IsUnknown means that it stands for all revocations of an office whose grants could not be compared.
	IsUnknown bool `json:"unknown,omitempty"`
}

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
// find those that the discarded changes had revoked.
func (p *Reconciler) SaveBaseline() error {
	index, _ := p.state.Applied()
	list := p.newGrantList(index)
	return p.change(func(f *file) {
		earlier := slices.DeleteFunc(slices.Clone(f.Baseline.Lists), func(l grantList) bool { return l.Fork == list.Fork })
		f.Baseline.Lists = append([]grantList{*list}, earlier[:min(len(earlier), maxBaselineLists-1)]...)
	})
}

// NotePromotion records that this office has begun the lineage with the given generation. Open revocations stay open.
func (p *Reconciler) NotePromotion(generation uint64) error {
	return p.change(func(f *file) {
		f.Baseline.Generation = generation
		f.Baseline.Compared = nil
		maps.DeleteFunc(f.Baseline.Revocations, func(_ string, r revocation) bool { return !r.IsOpen })
	})
}

// PromotedGeneration returns the generation of the current lineage if it was begun on this disk, and otherwise 0.
// No backup contains that record.
func (p *Reconciler) PromotedGeneration() uint64 { return p.snapshot().Baseline.Generation }

// uncompared returns the other offices that were members when this office was promoted, and have not been compared with the baseline.
func (p *Reconciler) uncompared() []*domain.Node {
	promotion, ok := p.recentPromotion()
	b := p.snapshot().Baseline
	if !ok || b.Generation != promotion.Generation {
		return nil
	}
	return slices.DeleteFunc(p.state.Members(), func(x *domain.Node) bool {
		return x.ID == p.h.Offices.Self() || x.Admitted > promotion.Since || slices.Contains(b.Compared, x.ID)
	})
}

// compare records the grants that an office's discarded state lacks, and has Run block their holders. theirs may be nil.
// lineage is the one in which the office has reported.
func (p *Reconciler) compare(office mesh.NodeID, lineage mesh.ID, theirs *grantList) error {
	promotion, _ := p.recentPromotion()
	isAwaited := slices.ContainsFunc(p.uncompared(), func(x *domain.Node) bool { return x.ID == office })
	if !isAwaited || lineage != promotion.ID {
		return nil
	}

	occasion := lineage.String() + office.String()
	found := p.findRevocations(theirs)
	if found == nil {
		text := fmt.Sprintf(i18n.Text("Any access that was revoked at %s, whose changes could not be compared"), p.state.NodeName(office))
		found = map[string]revocation{digest(occasion): {Text: text, IsUnknown: true}}
	}

	defer p.changed.Notify()
	defer p.mayClose.Notify()
	return p.change(func(f *file) {
		f.Baseline.Compared = append(f.Baseline.Compared, office)
		blocks := map[mesh.ID]waiting{}
		for key, r := range found {
			if _, isKnown := f.Baseline.Revocations[key]; isKnown {
				continue
			}
			r.Office = office
			r.IsOpen = true
			f.Baseline.Revocations[key] = r
			if !r.Blocked.IsZero() {
				blocks[r.Blocked] = newBlock(r.Blocked, mesh.ID{}, occasion)
			}
		}
		f.addPending(slices.Collect(maps.Values(blocks)))
	})
}

// findRevocations returns the current grants that a discarded state had revoked. It returns nil if no list of the baseline is an
// ancestor of theirs.
func (p *Reconciler) findRevocations(theirs *grantList) map[string]revocation {
	found := map[string]revocation{}
	if theirs == nil {
		return found
	}
	lists := p.snapshot().Baseline.Lists
	i := slices.IndexFunc(lists, func(l grantList) bool { return theirs.follows(&l) })
	if i < 0 {
		return nil
	}

	for key, g := range p.listGrants(nil) {
		value, existed := lists[i].Values[key]
		isShared := theirs.Values[key] == g.value && g.value != "" // this office has applied the same change since
		if !existed || theirs.has(key, value) || isShared {
			continue
		}

		r := revocation{Text: g.text, Value: g.value}
		u, isUser := p.state.UserOrDeleted(g.holder)
		switch {
		case isUser && (u.Deleted != 0 || g.isCredential && !accounts.IsPerson(u)): // nobody signs in
			continue
		case isUser && accounts.IsPerson(u) && !p.d.IsAdministrator(u): // a change since the promotion may be an intruder's
			if !u.Disabled {
				r.Blocked = u.ID
			}
		case !isUnchanged(value, g.value):
			continue
		}
		found[key] = r
	}
	return found
}

// isValid reports whether a revocation is open, and the current grants still have what it revoked.
func (r revocation) isValid(key string, current grants) bool {
	g, exists := current[key]
	return r.IsOpen && (r.IsUnknown || exists && isUnchanged(r.Value, g.value))
}

// CheckChange returns an error if a command would enable a user who has a credential that a discarded change had revoked.
// It never refuses an administrator, because the report may come from a stolen office.
func (p *Reconciler) CheckChange(body domain.Body) error {
	c, isUpdate := body.(*domain.UpdateUser)
	if !isUpdate || c.Disabled == nil || *c.Disabled {
		return nil
	}
	u, exists := p.state.User(c.User)
	if !exists || !u.Disabled || p.d.IsAdministrator(u) {
		return nil
	}

	own := grants{}
	addCredentials(own, u, false, p.h.Now())
	revocations := p.snapshot().Baseline.Revocations
	refuse := func(key string) *apitypes.Error {
		return apitypes.Errorf(apitypes.Conflict, "user.review",
			"%s cannot be enabled yet, because this revoked access would be valid again: %v.", u.Address, own[key].text)
	}
	if key := digest(accountKey(u)...); revocations[key].isValid(key, own) { // a new password would not stop the forwarding
		return refuse(key).WithNext("Secure the account again: posthouse user secure %s. "+
			"If it should stay, run: posthouse mesh discarded --dismiss.", u.Address)
	}
	for _, key := range slices.Sorted(maps.Keys(own)) {
		if revocations[key].isValid(key, own) {
			return refuse(key).WithNext("Revoke or change it first. If it should stay, run: posthouse mesh discarded --dismiss.")
		}
	}
	return nil
}

// closeChanged closes the revocations whose grants have changed. That is stored, because a grant can return to an earlier value.
func (p *Reconciler) closeChanged(context.Context) (time.Duration, error) {
	revocations := p.snapshot().Baseline.Revocations
	if len(p.RevivedAccess()) == 0 {
		return task.UntilWoken, nil
	}

	current := p.listGrants(nil)
	var changed []string
	for key, r := range revocations {
		if r.IsOpen && !r.isValid(key, current) {
			changed = append(changed, key)
		}
	}
	if len(changed) == 0 {
		return task.UntilWoken, nil
	}

	return task.UntilWoken, p.change(func(f *file) {
		for _, key := range changed {
			if r, exists := f.Baseline.Revocations[key]; exists {
				r.IsOpen = false
				f.Baseline.Revocations[key] = r
			}
		}
	})
}

// RevivedAccess describes, in English, the credentials and rights that are valid again because a promotion has discarded their
// revocation. They are listed until they are changed, or Dismiss is called.
func (p *Reconciler) RevivedAccess() (texts []string) {
	for _, r := range p.snapshot().Baseline.Revocations {
		if r.IsOpen {
			texts = append(texts, r.Text)
		}
	}
	slices.Sort(texts)
	return texts
}

// describeRevocations returns the texts of the open revocations that an office has reported, and the users whom its grants have blocked.
func (p *Reconciler) describeRevocations(office mesh.NodeID) (revived []string, blocked []mesh.ID) {
	for _, r := range p.snapshot().Baseline.Revocations {
		if r.Office != office {
			continue
		}
		if r.IsOpen {
			revived = append(revived, r.Text)
		}
		if !r.Blocked.IsZero() {
			blocked = append(blocked, r.Blocked)
		}
	}
	slices.Sort(revived)
	return revived, blocked
}

// dismissRevocations closes all revocations, and forgets whom they have blocked.
func (p *Reconciler) dismissRevocations() error {
	if len(p.snapshot().Baseline.Revocations) == 0 {
		return nil
	}
	return p.change(func(f *file) {
		for key := range f.Baseline.Revocations {
			f.Baseline.Revocations[key] = revocation{}
		}
	})
}
