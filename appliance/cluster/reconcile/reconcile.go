// Package reconcile reapplies the creation and deletion of users after a manual promotion. When an
// office accepts a manually promoted office as master, it discards the changes that were committed
// on its own side of the network partition. Users created on that side would be lost along with
// their mail, so the office proposes creating them again. It also repeats any deletions of users, and disables
// those who were disabled. A branch-only office may propose none of this, so the master candidates ask it for a report.
// The promoted office also lists the credentials and rights that the discarded changes had revoked, and blocks their holders.
// No other changes are merged.
//
// Package membership notifies the Reconciler before the old state is discarded. Mail delivery consults the
// Reconciler about addresses and mailboxes that are missing from the replicated company
// configuration (the domain state).
package reconcile

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/iolock"
)

// Deps holds the dependencies of a Reconciler. All fields are required.
type Deps struct {
	// Lineage returns the ID of the configuration history that this node follows, or zero if the ID
	// is not known yet. A manual promotion to master starts a new history, or lineage.
	Lineage func() mesh.ID
	// Propose submits a command to the mesh and blocks until it is applied on this node. A rejected
	// command yields a *domain.Refusal.
	Propose func(context.Context, *domain.Command) error
	// OnReapplied is called after configuration changes that were lost in a manual promotion to
	// master have been made again. commands holds the IDs of the lost changes.
	OnReapplied func(ctx context.Context, commands []mesh.ID) error
	// Discarded returns the changes that this office has discarded, without those that have one of the given command IDs.
	Discarded func(except []mesh.ID) []apitypes.DiscardedChange
	// IsAdministrator reports whether a user is linked to an administrator account.
	IsAdministrator func(*domain.User) bool
}

// Reconciler repairs the list of users after another office is manually promoted to master. This
// office then adopts that master's configuration and loses its own recent changes. The Reconciler
// repeats the lost user creations and deletions. It is safe for concurrent use.
type Reconciler struct {
	h        part.Host
	d        Deps
	state    *domain.Machine
	changed  task.Signal // the domain state has changed
	mayAsk   task.Signal // an office may have a report
	mayClose task.Signal // a revoked grant may have changed

	settling iolock.Mutex // held while the pending commands are proposed
	writing  iolock.Mutex // held during a change, which reaches the file before stored

	mu     sync.Mutex // guards stored
	stored file
}

// file is the JSON document on disk.
type file struct {
	Version   int               `json:"version"` // format version, currently 1
	Pending   []waiting         `json:"people"`
	Conflicts []AddressConflict `json:"taken,omitempty"`
	// Reports holds, at a master candidate, the last report of each branch-only office.
	Reports map[mesh.NodeID]storedReport `json:"reports,omitempty"`
	// Dismissed is the lineage in which an administrator has stopped waiting for reports.
	Dismissed mesh.ID `json:"dismissed,omitzero"`
	// Abandoned holds the grants of the state that this office discarded last, if that had changes of its own.
	Abandoned *grantList `json:"abandoned,omitempty"`
	// IsAbandonedReported is set once a master candidate has fetched Abandoned.
	IsAbandonedReported bool `json:"abandoned_reported,omitempty"`
	// Baseline is set at an office that has been promoted.
	Baseline baseline `json:"baseline,omitzero"`
}

// AddressConflict is an address that a user did not get back after a manual promotion to master. The
// user's account was lost and recreated, but the address had been reassigned in the meantime.
type AddressConflict struct {
	// Mailbox identifies the mailbox of the user who did not get the address back.
	Mailbox mesh.MailboxID `json:"mailbox"`
	// Address is the user's former email address, which is now assigned elsewhere.
	Address string `json:"address"`
}

// waiting is a command that must be proposed again.
type waiting struct {
	// Lineage is the ID of the configuration history being discarded. The command is not proposed
	// while this node still follows that history.
	Lineage mesh.ID `json:"lineage"`
	// Command is an encoded command (see domain.Command.Encode) that creates, deletes or disables a user. Any
	// password in it is encrypted for this node. Every office on the discarded side derives the
	// same command ID.
	Command []byte `json:"command"`
	// Discarded lists the discarded commands that Command replaces.
	Discarded []mesh.ID `json:"discarded,omitempty"`

	c *domain.Command // decoded
}

// retry is the pause after a proposal that found no master. After refusals it doubles up to maxRetry, because each one
// adds an entry to the journal of the domain state.
const (
	retry    = 10 * time.Second
	maxRetry = time.Hour
)

// New returns a Reconciler with no pending changes. Call Open before any other method.
func New(h part.Host, d Deps) *Reconciler { return &Reconciler{h: h, d: d, state: h.Company.State()} }

func (p *Reconciler) path() string { return filepath.Join(p.h.Config.DataDir, "reunion.json") }

// Open loads the user creations and deletions that still had to be repeated when the node last
// stopped.
func (p *Reconciler) Open() error {
	b, err := p.h.Env.Files.Read(p.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var f file
	if err == nil {
		err = json.Unmarshal(b, &f)
	}
	if err == nil && f.Version != 1 {
		err = fmt.Errorf("unsupported format %d", f.Version)
	}
	for i := range f.Pending {
		if err == nil {
			f.Pending[i].c, err = domain.Decode(f.Pending[i].Command)
		}
	}
	if err != nil {
		return fmt.Errorf("load users to reconcile: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored = f
	return nil
}

// change edits the stored document and writes it.
func (p *Reconciler) change(f func(*file)) error {
	p.writing.Lock()
	defer p.writing.Unlock()
	next := p.snapshot()
	next.Version = 1
	next.Pending = slices.Clone(next.Pending)
	next.Conflicts = slices.Clone(next.Conflicts)
	next.Reports = maps.Collect(maps.All(next.Reports)) // never nil
	next.Baseline.Compared = slices.Clone(next.Baseline.Compared)
	next.Baseline.Revocations = maps.Collect(maps.All(next.Baseline.Revocations)) // never nil
	f(&next)
	if len(next.Baseline.Revocations) == 0 {
		next.Baseline.Revocations = nil // so that an unused baseline is omitted
	}
	b, err := json.Marshal(next)
	if err == nil {
		err = p.h.Env.Files.Write(p.path(), b, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save users to reconcile: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored = next
	return nil
}

// snapshot returns the stored document, whose slices and maps must not be modified.
func (p *Reconciler) snapshot() file {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored
}

func (p *Reconciler) list() []waiting { return slices.Clone(p.snapshot().Pending) }

// Conflicts returns the addresses that users did not get back when their accounts were recreated
// after a manual promotion to master. They are reported until Dismiss is called.
func (p *Reconciler) Conflicts() []AddressConflict {
	p.mu.Lock()
	all := slices.Clone(p.stored.Conflicts)
	p.mu.Unlock()
	return slices.DeleteFunc(all, func(t AddressConflict) bool {
		u, there := p.state.UserByMailbox(t.Mailbox)
		return !there || u.Deleted != 0 || p.has(u, t.Address)
	})
}

// Dismiss forgets the problems that the Reconciler cannot fix, once an administrator has dealt with
// them. It clears the list that Conflicts returns. It also stops trying to recreate accounts whose
// home office is not in the mesh, and drops what this office may not repeat, except for new users.
func (p *Reconciler) Dismiss(ctx context.Context) error {
	if err := errors.Join(p.dismissReports(ctx), p.dismissRevocations()); err != nil {
		return err
	}
	lost := func(w waiting) bool {
		if b, ok := w.c.Body.(*domain.CreateUser); ok {
			return !p.isMember(b.User.Home)
		}
		return p.state.Allows(w.c.Body, p.h.Offices.Self()) != nil
	}
	p.mu.Lock()
	none := len(p.stored.Conflicts) == 0 && !slices.ContainsFunc(p.stored.Pending, lost)
	p.mu.Unlock()
	if none {
		return nil
	}
	return p.change(func(f *file) { f.Conflicts, f.Pending = nil, slices.DeleteFunc(f.Pending, lost) })
}

// isMember reports whether a node can host users.
func (p *Reconciler) isMember(id mesh.NodeID) bool {
	n, ok := p.state.Node(id)
	return ok && n.Member()
}

// SaveChanges records the user creations and deletions that are about to be lost, so that Run can
// repeat them. lineage identifies the configuration history being discarded, which the domain state must
// still hold. Only changes after lastSharedIndex, where the old and new histories diverge, are
// recorded. It also records the state's grants for the promoted office. Repeated calls have no further effect.
func (p *Reconciler) SaveChanges(lineage mesh.ID, lastSharedIndex uint64) error {
	var abandoned *grantList
	if index, _ := p.state.Applied(); index > lastSharedIndex {
		abandoned = p.newGrantList(lastSharedIndex)
	} else if stored := p.snapshot(); stored.Abandoned == nil && stored.Baseline.Generation == 0 {
		return nil
	}

	var more []waiting
	for _, x := range p.state.UsersSince(lastSharedIndex) {
		if x.IsOnlyDisabled {
			more = append(more, newBlock(x.User.ID, lineage, lineage.String()))
			continue
		}
		c := &domain.Command{ID: commandID(x.User.ID, x.User.Created, x.User.Deleted), Body: &domain.DeleteUser{User: x.User.ID}}
		if x.User.Deleted == 0 {
			u := *x.User
			u.Verifier = p.seal(&u, p.h.Offices.Self())
			c.Body = &domain.CreateUser{User: u}
		}
		more = append(more, waiting{Lineage: lineage, Command: c.Encode(), Discarded: x.Commands, c: c})
	}
	return p.change(func(f *file) {
		if abandoned != nil || f.IsAbandonedReported { // otherwise a second promotion has overtaken the report
			f.Abandoned = abandoned
			f.IsAbandonedReported = false
		}
		f.Baseline.Generation = 0
		f.addPending(more)
	})
}

// addPending replaces the pending commands that have the same IDs.
func (f *file) addPending(more []waiting) {
	isReplaced := func(w waiting) bool {
		return slices.ContainsFunc(more, func(m waiting) bool { return m.c.ID == w.c.ID })
	}
	f.Pending = append(slices.DeleteFunc(f.Pending, isReplaced), more...)
}

// newBlock returns the command that disables a user once this office has left the lineage abandoned. It applies only once for
// each occasion, so an administrator can undo it. The discarded changes stay listed, because an offboarding did more.
func newBlock(user, abandoned mesh.ID, occasion string) waiting {
	c := &domain.Command{Body: &domain.UpdateUser{User: user, Disabled: new(true)}}
	sum := sha256.Sum256(fmt.Appendf(nil, "block %s %s", user, occasion))
	copy(c.ID[:], sum[:])
	return waiting{Lineage: abandoned, Command: c.Encode(), c: c}
}

// seal reseals a user's password for a home office with the current keys. If this node cannot open it, it is returned
// unchanged.
func (p *Reconciler) seal(u *domain.User, home mesh.NodeID) *domain.Sealed {
	v, err := p.state.Verifier(u)
	if err != nil || v == "" {
		return u.Verifier
	}
	s, err := p.state.SealVerifier(u.ID, []byte(v), home)
	if err != nil {
		return u.Verifier
	}
	return s
}

// commandID derives the ID of the command that recreates or deletes a user. It is the same at every office, and the
// mesh applies each ID only once.
func commandID(user mesh.ID, at ...domain.Time) (id mesh.ID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "again %s %v", user, at))
	copy(id[:], sum[:])
	return id
}

// IsPendingMailbox reports whether the mailbox belongs to an account that is waiting to be recreated.
// Such an account was lost in a manual promotion to master.
func (p *Reconciler) IsPendingMailbox(m mesh.MailboxID) bool {
	return slices.ContainsFunc(p.pendingUsers(), func(u *domain.User) bool { return u.Mailbox == m })
}

// IsPendingAddress reports whether the address belongs to an account that is waiting to be recreated.
// Such an account was lost in a manual promotion to master.
func (p *Reconciler) IsPendingAddress(a mesh.Address) bool {
	return slices.ContainsFunc(p.pendingUsers(), func(u *domain.User) bool {
		base, _ := a.BaseKey()
		return p.has(u, a.String()) || p.has(u, base)
	})
}

// pendingUsers returns the users who wait to be recreated, or for an administrator to keep them.
func (p *Reconciler) pendingUsers() (all []*domain.User) {
	stored := p.snapshot()
	for _, w := range stored.Pending {
		if b, ok := w.c.Body.(*domain.CreateUser); ok {
			all = append(all, &b.User)
		}
	}
	for office := range stored.Reports {
		all = append(all, p.usersToKeep(office)...)
	}
	return all
}

// StrandedAddresses returns the addresses of lost accounts that this office cannot recreate. The
// accounts were hosted here and were lost in a manual promotion to master. This office is
// branch-only, so it may not change the company configuration.
func (p *Reconciler) StrandedAddresses() (out []string) {
	now, self := p.d.Lineage(), p.h.Offices.Self()
	for _, w := range p.list() {
		b, ok := w.c.Body.(*domain.CreateUser)
		if ok && w.Lineage != now && b.User.Home == self && p.isMember(self) && p.state.Allows(b, self) != nil {
			out = append(out, b.User.Address)
		}
	}
	return out
}

// addresses returns all of a user's addresses.
func addresses(u *domain.User) []string { return append([]string{u.Address}, u.Aliases...) }

func (p *Reconciler) has(u *domain.User, address string) bool {
	key := p.state.AddressKey(address)
	return slices.ContainsFunc(addresses(u), func(a string) bool { return p.state.AddressKey(a) == key })
}

// Run repeats the user creations and deletions that were lost in a manual promotion to master, until ctx is canceled.
// It is not a task.Task, because a refusal changes the domain state, and that wake-up would end the back-off.
func (p *Reconciler) Run(ctx context.Context) error {
	said, wait := "", retry
	for {
		changed, again := p.changed.C(), (<-chan time.Time)(nil)
		err := p.settle(ctx)
		if err != nil && ctx.Err() == nil {
			if err.Error() != said {
				said = err.Error()
				p.h.Log.Warn("could not reapply a user creation or deletion after a manual promotion; retrying", "err", err)
			}
			changed, again = nil, time.After(wait)
		}
		if _, refused := errors.AsType[*domain.Refusal](err); refused {
			wait = min(2*wait, maxRetry)
		} else {
			wait = retry
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

// settle reapplies the commands that can be applied now, and returns the first error. It continues only after a
// refusal.
func (p *Reconciler) settle(ctx context.Context) (first error) {
	p.settling.Lock()
	defer p.settling.Unlock()
	now := p.d.Lineage()
	all := slices.DeleteFunc(p.list(), func(w waiting) bool { return w.Lineage == now })
	if len(all) == 0 || now.IsZero() {
		return nil
	}
	if err := p.h.Company.WaitUntilCaughtUp(ctx); err != nil {
		return err
	}
	done := map[mesh.ID]bool{}
	var taken []AddressConflict
	for _, w := range all {
		settled, err := p.reapply(ctx, &w)
		if settled && err == nil {
			err = p.d.OnReapplied(ctx, w.Discarded)
		}
		if settled && err == nil {
			done[w.c.ID] = true
			taken = append(taken, p.lostAddresses(&w)...)
		}
		if first == nil {
			first = err
		}
		if _, refused := errors.AsType[*domain.Refusal](err); err != nil && !refused {
			break
		}
	}
	if len(done) == 0 {
		return first
	}
	return errors.Join(first, p.change(func(f *file) {
		f.Pending = slices.DeleteFunc(f.Pending, func(w waiting) bool { return done[w.c.ID] })
		f.Conflicts = append(f.Conflicts, taken...)
	}))
}

// reapply completes one user's command, or returns false if that has to wait.
func (p *Reconciler) reapply(ctx context.Context, w *waiting) (settled bool, err error) {
	s := p.state
	id, held := nextID(s, w.c.ID)
	switch b := w.c.Body.(type) {
	case *domain.DeleteUser:
		u, there := s.User(b.User)
		if !there || held {
			return true, nil
		}
		if s.Allows(b, p.h.Offices.Self()) != nil {
			return false, nil // another office must propose it
		}
		err := p.d.Propose(ctx, &domain.Command{ID: id, Body: b})
		if _, refused := errors.AsType[*domain.Refusal](err); refused { // for example, the user is now the postmaster
			p.h.Log.Warn("could not reapply a user deletion after a manual promotion", "user", u.Address, "err", err)
			w.Discarded = nil // the change stays in the list of discarded changes
			return true, nil
		}
		if err != nil {
			return false, err
		}
		p.h.Log.Info("user deletion reapplied after a manual promotion", "user", u.Address)
	case *domain.UpdateUser:
		u, there := s.User(b.User)
		if !there || u.Disabled || held {
			return true, nil
		}
		if !p.h.Offices.IsCandidate(p.h.Offices.Self()) {
			return false, nil // a candidate learns of it from this office's report
		}
		if err := p.d.Propose(ctx, &domain.Command{ID: id, Body: b}); err != nil {
			return false, err
		}
		p.h.Log.Info("user disabled again after a manual promotion", "user", u.Address)
	case *domain.CreateUser:
		if _, there := s.UserByMailbox(b.User.Mailbox); there || held {
			return true, nil
		}
		if !p.isMember(b.User.Home) || s.Allows(b, p.h.Offices.Self()) != nil {
			return false, nil // wait until the home office has rejoined, or another office proposes it
		}
		u := withFreeAddresses(s, b.User)
		u.Verifier = p.seal(&u, u.Home)
		if u.Verifier != nil && u.Verifier.To == u.Home && u.Verifier.Key != s.CandidateKey() { // the candidates have changed
			if u.Verifier, err = p.fetchVerifier(ctx, &u); err != nil {
				return false, err
			}
		}
		if b.User.Verifier != nil && (u.Verifier == nil || u.Verifier.To != u.Home) {
			u.Verifier = nil
			p.h.Log.Warn("cannot unseal the user's password at this office; a new password is required", "user", u.Address)
		}
		if err := p.d.Propose(ctx, &domain.Command{ID: id, Body: &domain.CreateUser{User: u}}); err != nil {
			return false, err
		}
		p.h.Log.Info("user recreated after a manual promotion", "user", u.Address)
	}
	return true, nil
}

// lostAddresses returns a recreated user's former addresses that now belong to others.
func (p *Reconciler) lostAddresses(w *waiting) (out []AddressConflict) {
	b, ok := w.c.Body.(*domain.CreateUser)
	if !ok {
		return nil
	}
	u, there := p.state.UserByMailbox(b.User.Mailbox)
	if !there || u.Deleted != 0 {
		return nil
	}
	for _, a := range addresses(&b.User) {
		if !p.has(u, a) && !p.state.Free(a) {
			out = append(out, AddressConflict{u.Mailbox, a})
		}
	}
	return out
}

// nextID returns the command ID for the next attempt, because the mesh repeats its refusal for a known ID. held is true
// if an earlier attempt was applied.
func nextID(s *domain.Machine, id mesh.ID) (next mesh.ID, held bool) {
	for {
		switch r, known := s.Known(id); {
		case !known:
			return id, false
		case r.Code == domain.OK:
			return id, true
		}
		id = commandID(id)
	}
}

// withFreeAddresses returns the user with addresses that are available. If the primary address was taken, the office's
// name is added to it, as in marek.hq@. Taken aliases are dropped.
func withFreeAddresses(s *domain.Machine, u domain.User) domain.User {
	at := strings.LastIndexByte(u.Address, '@')
	local, in := u.Address[:at], u.Address[at:]
	if !s.IsLocalDomain(in[1:]) { // the domain was also created on the discarded side
		in = "@" + s.LocalDomains()[0].Name
		u.Address = local + in
	}
	office := strings.ToLower(s.NodeName(u.Home))
	for i := 1; !s.Free(u.Address); i++ {
		u.Address = local + "." + office + in
		if i > 1 {
			u.Address = fmt.Sprintf("%s.%s%d%s", local, office, i, in)
		}
	}
	taken := func(a string) bool { return !s.Free(a) || s.AddressKey(a) == s.AddressKey(u.Address) }
	u.Aliases = slices.DeleteFunc(slices.Clone(u.Aliases), taken)
	return u
}
