package references

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// retryAfter is the pause before a failed update is repeated. The usual cause, a mailbox that is
// frozen for a move, passes within seconds.
const retryAfter = 10 * time.Second

// Tracker updates the addresses stored in the settings of this office's mailboxes, such as forwarding addresses.
// After a rename, each one still reaches the same user or group. It is safe for concurrent use.
type Tracker struct {
	h    part.Host
	d    Deps
	log  *slog.Logger
	wake task.Signal

	// unscanned has the mailboxes whose data run has yet to read.
	unscanned []mesh.MailboxID

	mu       sync.Mutex
	running  bool
	hasNoted bool // Note has recorded an address since run last looked
	boxes    map[mesh.MailboxID]*tracked
}

// tracked is what a Tracker remembers about a mailbox. Tracker.mu guards the fields.
type tracked struct {
	busy     chan struct{} // holds a token while the mailbox is being updated
	noted    bindings      // addresses that were stored since the last update
	checked  uint64        // index of the configuration at the last update, plus one
	scanned  uint64        // home version at which all of its data was last read
	isQueued bool          // it is in Tracker.unscanned
	// mayBeBound means that the mailbox has or had bindings. No change of an address concerns the others.
	mayBeBound bool
}

// box returns the entry for a mailbox. t.mu must be held.
func (t *Tracker) box(m mesh.MailboxID) *tracked {
	if t.boxes[m] == nil {
		t.boxes[m] = &tracked{busy: make(chan struct{}, 1)}
	}
	return t.boxes[m]
}

// Note records the current owner of each address that is being stored in mailbox m. This lets the
// stored address be updated if its owner is renamed. Note does not block, so a rows.Store.Watch
// function can call it. It does nothing during the log replay at startup or while a mailbox is being
// moved here, because those addresses were recorded when they were first stored.
func (t *Tracker) Note(m mesh.MailboxID, addresses []string) {
	if len(addresses) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if home, _, _ := t.h.Company.State().Home(m); !t.running || home != t.h.Offices.Self() {
		return
	}
	for _, address := range addresses {
		if b, ok := binding.Bind(t.h.Company.State(), address); ok {
			box := t.box(m)
			if box.noted == nil {
				box.noted = bindings{}
			}
			box.noted.add(strings.ToLower(address), b)
			t.hasNoted = true
			t.wake.Notify()
		}
	}
}

// markBound records that bindings were written for a mailbox, which a move or a restore does too. It does not block.
func (t *Tracker) markBound(m mesh.MailboxID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.box(m).mayBeBound = true
}

// Current returns the up-to-date form of an address that is stored in mailbox m. If the address's
// owner has been renamed since it was stored, the result is the owner's new address.
func (t *Tracker) Current(m mesh.MailboxID, address string) string {
	bs, _ := readBindings(t.h.Store.Rows(), m) // without bindings, the address means what it says
	if b, ok := bs[strings.ToLower(address)]; ok {
		address, _ = b.Follow(t.h.Company.State(), address)
	}
	return address
}

// Update brings the addresses stored in a local mailbox's settings up to date after renames and
// deletions. It returns at once if the company configuration has not changed since the last call.
func (t *Tracker) Update(ctx context.Context, m mesh.MailboxID) error {
	index, _ := t.h.Company.State().Applied()
	t.mu.Lock()
	current := t.box(m).checked == index+1
	t.mu.Unlock()
	if current {
		return nil
	}
	return t.update(ctx, m, nil)
}

// update is Update without the shortcut. It also binds the addresses in found.
func (t *Tracker) update(ctx context.Context, m mesh.MailboxID, found []string) error {
	t.mu.Lock()
	box := t.box(m)
	t.mu.Unlock()
	select {
	case box.busy <- struct{}{}:
		defer func() { <-box.busy }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	index, _ := t.h.Company.State().Applied()
	if u, ok := t.h.Company.State().UserByMailbox(m); !ok || u.Deleted != 0 || u.Home != t.h.Offices.Self() {
		return nil // a deleted user's data is updated if the user is restored
	}
	saved, err := readBindings(t.h.Store.Rows(), m)
	if errors.Is(err, errUnreadable) {
		t.log.Warn("replacing unreadable address bindings", "mailbox", m)
	} else if err != nil {
		return err
	}
	t.mu.Lock()
	noted := box.noted
	box.noted = nil
	t.mu.Unlock()
	bs := maps.Clone(saved)
	for address, b := range noted {
		bs.add(address, b)
	}
	for _, address := range found {
		if b, ok := binding.Bind(t.h.Company.State(), address); ok {
			bs.add(strings.ToLower(address), b)
		}
	}
	err = t.follow(ctx, m, saved, bs)
	t.mu.Lock()
	defer t.mu.Unlock()
	box.mayBeBound = box.mayBeBound || len(bs) > 0
	if err != nil {
		for address, b := range box.noted {
			if noted == nil {
				noted = bindings{}
			}
			noted.add(address, b)
		}
		box.noted, t.hasNoted = noted, true
		return fmt.Errorf("update addresses in mailbox %s: %w", m, err)
	}
	box.checked = index + 1
	return nil
}

// follow rewrites the mailbox's data until it agrees with the configuration, and saves the bindings
// after each round. A crash in between repeats the round.
func (t *Tracker) follow(ctx context.Context, m mesh.MailboxID, saved, bs bindings) error {
	for {
		index, _ := t.h.Company.State().Applied()
		changes, next := plan(t.h.Company.State(), bs)
		if now, _ := t.h.Company.State().Applied(); now != index {
			continue // the plan may mix two configurations
		}
		isDone := len(changes.Renamed)+len(changes.Removed) == 0
		for _, p := range t.d.Parts() {
			if r := p.References; !isDone && r != nil && r.Rewrite != nil {
				if err := r.Rewrite(ctx, m, changes); err != nil {
					return fmt.Errorf("%s: %w", p.Name, err)
				}
			}
		}
		if !maps.Equal(saved, next) {
			if err := t.save(ctx, m, next); err != nil {
				return err
			}
		}
		if isDone {
			return nil
		}
		saved, bs = next, next
	}
}

// plan returns the changes of one round and the bindings that hold afterward.
//
// No replacement is itself replaced in the same round: if two users swapped addresses, repeating
// such a round after a crash would swap them back. A removed address then goes through a
// placeholder, and a rename waits for the next round.
func plan(state *domain.Machine, bs bindings) (part.AddressChanges, bindings) {
	all := bs.changes(state)
	isChanging := func(address string) bool {
		address = strings.ToLower(address)
		return all.Removed[address] != "" || all.Renamed[address] != ""
	}
	changes, next := part.AddressChanges{Renamed: map[string]string{}, Removed: map[string]string{}}, bindings{}
	bind := func(address string) {
		if b, ok := binding.Bind(state, address); ok {
			next[strings.ToLower(address)] = b
		}
	}
	for address, b := range bs {
		if to, ok := all.Removed[address]; ok {
			if owner, _ := state.AddressOwner(to); isChanging(to) && !owner.IsZero() {
				to = binding.Placeholder(to, owner)
			}
			changes.Removed[address] = to
			bind(to)
			continue
		}
		to, ok := all.Renamed[address]
		if ok && isChanging(to) {
			next[address] = b
			continue
		}
		if bind(address); ok { // events keep the old address for as long as it works
			changes.Renamed[address] = to
			bind(to)
		}
	}
	return changes, next
}

func (t *Tracker) save(ctx context.Context, m mesh.MailboxID, bs bindings) error {
	return t.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(tx *rows.Tx) error {
		if len(bs) == 0 {
			tx.Delete(rowKey(m))
			return nil
		}
		b, err := json.Marshal(bindingsRow{Version: 1, Addresses: bs})
		tx.Put(rowKey(m), b)
		return err
	})
}

// run updates the local mailboxes whenever addresses change or are stored. It reads all of a
// mailbox's data once after startup and after the mailbox has moved here, because an older version
// may have stored addresses without binding them.
func (t *Tracker) run(ctx context.Context) error {
	t.mu.Lock()
	t.running = true
	t.mu.Unlock()
	var before directory
	for seen := domain.Revision(0); ; {
		changes := t.h.Company.State().UserChanges(seen, domain.Groups|domain.Aliases)
		now := directoryOf(t.h.Company.State(), changes)
		var retry <-chan time.Time
		if err := t.updateAll(ctx, changes, !now.extends(before, changes.IsAll)); err != nil && ctx.Err() == nil {
			if !errors.Is(err, rows.ErrHeld) { // expected during a move or a takeover
				t.log.Warn("cannot update the addresses in some mailboxes; retrying", "err", err)
			}
			retry, seen = time.After(retryAfter), 0
		} else if seen = changes.Revision; changes.IsAll {
			before = now
		} else {
			maps.Copy(before, now)
		}
		select {
		case <-t.wake.C():
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

// updateAll updates the mailboxes that the changes concern. It returns the last error, after trying every mailbox.
func (t *Tracker) updateAll(ctx context.Context, changes domain.UserChanges, addressesChanged bool) (last error) {
	var due []mesh.MailboxID
	t.mu.Lock()
	for _, u := range changes.Users {
		if u.Home != t.h.Offices.Self() {
			continue
		}
		box := t.box(u.Mailbox)
		if box.scanned != u.HomeVersion && !box.isQueued {
			box.isQueued, t.unscanned = true, append(t.unscanned, u.Mailbox)
		}
		if addressesChanged {
			due = append(due, u.Mailbox)
		}
	}
	if addressesChanged || t.hasNoted {
		for m, box := range t.boxes {
			if box.noted != nil || addressesChanged && box.mayBeBound {
				due = append(due, m)
			}
		}
	}
	t.hasNoted = false
	t.mu.Unlock()
	slices.SortFunc(due, func(a, b mesh.MailboxID) int { return slices.Compare(a[:], b[:]) })
	for _, m := range slices.Compact(due) {
		if ctx.Err() == nil {
			last = cmp.Or(t.update(ctx, m, nil), last)
		}
	}
	for len(t.unscanned) > 0 && len(t.wake.C()) == 0 && ctx.Err() == nil { // a change takes precedence, and the next pass continues here
		m := t.unscanned[0]
		t.mu.Lock()
		t.unscanned, t.box(m).isQueued = t.unscanned[1:], false
		t.mu.Unlock()
		if u, ok := t.h.Company.State().UserByMailbox(m); ok && u.Deleted == 0 && u.Home == t.h.Offices.Self() {
			last = cmp.Or(t.scan(ctx, u), last)
		}
	}
	return last
}

// scan binds all addresses in a mailbox that have no binding yet.
func (t *Tracker) scan(ctx context.Context, u *domain.User) error {
	var found []string
	for _, p := range t.d.Parts() {
		if r := p.References; r != nil && r.Addresses != nil {
			some, err := r.Addresses(u.Mailbox)
			if err != nil {
				return fmt.Errorf("%s: list addresses in mailbox %s: %w", p.Name, u.Mailbox, err)
			}
			found = append(found, some...)
		}
	}
	if err := t.update(ctx, u.Mailbox, found); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.box(u.Mailbox).scanned = u.HomeVersion
	return nil
}

// directory summarizes everything in the configuration that a binding depends on, by the ID of each
// domain, user, group and alias.
type directory map[mesh.ID]string

// directoryOf returns the whole directory if changes.IsAll is set, and otherwise the entries of the changed users.
func directoryOf(state *domain.Machine, changes domain.UserChanges) directory {
	d := directory{}
	for _, u := range changes.Deleted {
		d[u.ID] = "deleted"
		if _, ok := state.UserOrDeleted(u.ID); !ok {
			d[u.ID] = "" // purged
		}
	}
	for _, u := range changes.Users {
		d[u.ID] = u.Address + " " + strings.Join(u.Aliases, " ")
	}
	if !changes.IsAll {
		return d
	}
	for _, x := range state.LocalDomains() {
		d[x.ID] = strings.Join(x.Names(), " ")
	}
	for _, g := range state.Groups() {
		d[g.ID] = g.Address + " " + strings.Join(g.Aliases, " ")
	}
	for _, a := range state.Aliases() {
		d[a.ID] = fmt.Sprint(a.Address, a.Targets)
	}
	return d
}

// extends reports whether d differs from before only by additions, which change no stored address.
func (d directory) extends(before directory, isWhole bool) bool {
	compared := d
	if isWhole {
		compared = before
	}
	for id := range compared {
		if was, ok := before[id]; ok && d[id] != was {
			return false
		}
	}
	return before != nil
}
