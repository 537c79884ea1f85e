package references

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// table holds references by holder and by target, so that the cost of looking up one user does not
// grow with the company.
type table struct {
	byHolder map[mesh.ID][]part.Reference
	holders  map[mesh.ID]map[mesh.ID]bool // by target
}

func newTable() *table {
	return &table{byHolder: map[mesh.ID][]part.Reference{}, holders: map[mesh.ID]map[mesh.ID]bool{}}
}

// add takes references that have passed through resolve.
func (t *table) add(refs []part.Reference) {
	for _, r := range refs {
		t.byHolder[r.HolderID] = append(t.byHolder[r.HolderID], r)
		if t.holders[r.TargetID] == nil {
			t.holders[r.TargetID] = map[mesh.ID]bool{}
		}
		t.holders[r.TargetID][r.HolderID] = true
	}
}

func (t *table) removeHolder(id mesh.ID) {
	for _, r := range t.byHolder[id] {
		delete(t.holders[r.TargetID], id)
	}
	delete(t.byHolder, id)
}

// pointingAt returns the references whose target is the given user, group or alias.
func (t *table) pointingAt(target mesh.ID) (out []part.Reference) {
	for holder := range t.holders[target] {
		refs := t.byHolder[holder]
		for i := range refs {
			if refs[i].TargetID == target {
				out = append(out, refs[i])
			}
		}
	}
	return out
}

// affectedHolders returns the users whose references may differ after a change of the configuration: those who have changed,
// and those who point at one of them or at anything but a current user.
func (t *table) affectedHolders(state *domain.Machine, changes domain.UserChanges) map[mesh.ID]bool {
	affected := map[mesh.ID]bool{}
	for _, u := range slices.Concat(changes.Users, changes.Deleted) {
		affected[u.ID] = true
		maps.Copy(affected, t.holders[u.ID])
	}
	for target, holders := range t.holders {
		if _, isUser := state.User(target); !isUser {
			maps.Copy(affected, holders)
		}
	}
	return affected
}

// index caches the references in the company configuration and in this office's mailboxes.
type index struct {
	// queries is held while the tables are refreshed and read.
	queries   sync.Mutex
	company   *table
	mailboxes *table
	builtAt   uint64          // index of the configuration in company, plus one
	seen      domain.Revision // of the users in mailboxes

	mu    sync.Mutex
	stale map[mesh.MailboxID]bool // mailboxes whose rows have changed; nil until the first query
}

func (x *index) invalidate(m mesh.MailboxID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.stale != nil {
		x.stale[m] = true
	}
}

// companyTable returns the references in the company configuration. s.index.queries must be held.
func (s *Service) companyTable() *table {
	x := &s.index
	if now, _ := s.h.Company.State().Applied(); x.builtAt != now+1 {
		x.company, x.builtAt = newTable(), now+1
		for _, p := range s.d.Parts() {
			if r := p.References; r != nil && r.InCompany != nil {
				x.company.add(s.resolve(r.InCompany()))
			}
		}
	}
	return x.company
}

// mailboxTable returns the references in this office's mailboxes. s.index.queries must be held.
func (s *Service) mailboxTable() (*table, error) {
	x := &s.index
	x.mu.Lock()
	stale := x.stale
	x.stale = map[mesh.MailboxID]bool{}
	for m, isNew := range stale {
		if isNew { // a row is reported just before it can be read, so the next query reads it once more
			x.stale[m] = false
		}
	}
	x.mu.Unlock()
	state := s.h.Company.State()
	changes := state.UserChanges(x.seen, 0)
	if changes.IsAll {
		x.mailboxes = newTable()
	}
	due := map[mesh.ID]bool{}
	if changes.IsAll || changes.Revision != x.seen {
		due = x.mailboxes.affectedHolders(state, changes)
	}
	for m := range stale {
		if u, ok := state.UserByMailbox(m); ok {
			due[u.ID] = true
		}
	}
	x.seen = 0 // after an error, the next query starts over
	for id := range due {
		x.mailboxes.removeHolder(id)
		u, ok := state.User(id)
		if !ok || u.Home != s.h.Offices.Self() {
			continue
		}
		refs, err := s.collect(u, func(r *part.References) func(*domain.User) ([]part.Reference, error) { return r.InMailbox })
		if err != nil {
			return nil, err
		}
		x.mailboxes.add(refs)
	}
	x.seen = changes.Revision
	return x.mailboxes, nil
}

// collect calls one function of every part for a mailbox.
func (s *Service) collect(u *domain.User, pick func(*part.References) func(*domain.User) ([]part.Reference, error)) (
	all []part.Reference, err error) {
	for _, p := range s.d.Parts() {
		if p.References == nil || pick(p.References) == nil {
			continue
		}
		refs, err := pick(p.References)(u)
		if err != nil {
			return nil, fmt.Errorf("%s: list the references of %s: %w", p.Name, u.Address, err)
		}
		all = append(all, refs...)
	}
	return s.resolve(all), nil
}

// resolve fills in the fields that follow from the company configuration.
func (s *Service) resolve(refs []part.Reference) []part.Reference {
	state := s.h.Company.State()
	for i := range refs {
		r := &refs[i]
		r.Holder = binding.PrimaryAddress(state, r.HolderID)
		if u, ok := state.User(r.HolderID); ok {
			r.HolderName, r.Office = u.Name, state.NodeName(u.Home)
		}
		if r.TargetID.IsZero() && r.Target != "" {
			b, isInternal := binding.Bind(state, r.Target)
			r.TargetID = b.Owner
			r.External = r.External || !isInternal && r.Kind != apitypes.RefMeeting
		}
		if r.TargetID.IsZero() {
			continue
		}
		primary := binding.PrimaryAddress(state, r.TargetID)
		r.Disabled = primary == ""
		if u, ok := state.UserOrDeleted(r.TargetID); ok {
			primary, r.TargetName = u.Address, u.Name
		} else if g, ok := state.Group(r.TargetID); ok {
			r.TargetName = g.Name
		}
		if primary != "" && (r.Target == "" || binding.IsPlaceholder(r.Target)) {
			r.Target = primary
		}
		r.Target = binding.Display(r.Target)
	}
	return refs
}
