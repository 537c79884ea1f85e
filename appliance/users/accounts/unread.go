package accounts

import (
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// unreadMailboxes caches the addresses of the mailboxes that have lost their last reader.
type unreadMailboxes struct {
	mu        sync.Mutex
	index     uint64 // of the configuration from which addresses was computed
	addresses []string
}

// alertUnread reports each mailbox that was given to colleagues who have all left or were deleted.
// A mailbox that was deliberately given to no one is not reported.
func (acc *Accounts) alertUnread(_ time.Time, add func(alerts.Condition)) {
	c := &acc.unread
	c.mu.Lock()
	if index, _ := acc.state.Applied(); c.index != index {
		c.index, c.addresses = index, nil
		for _, u := range acc.state.Users() {
			if readers, isAssigned := acc.readers(u); isAssigned && !acc.isRead(readers, map[mesh.ID]bool{u.ID: true}) {
				c.addresses = append(c.addresses, u.Address)
			}
		}
	}
	addresses := c.addresses
	c.mu.Unlock()
	for _, address := range addresses {
		add(alerts.Warningf(alerts.MailboxAbandoned, address,
			"%s still receives mail, but all users who had access to it have left the company.", address).
			WithNext("Give a colleague access to the mailbox, forward its mail, or delete it."))
	}
}

// readers returns the users and groups that are meant to read a mailbox whose owner cannot. It
// returns false for any other mailbox, and for one that everyone or an external address reads.
func (acc *Accounts) readers(u *domain.User) (ids []mesh.ID, isAssigned bool) {
	box, isShared := sharing.MailboxOf(u)
	if !isShared && !u.Disabled || box.EveryoneCanRead {
		return nil, false
	}
	ids = slices.Concat(box.Members, box.Readers)
	if d, ok := DecisionFor(u); ok && d.ForwardTo != "" && !d.HasReturned {
		b, isInternal := binding.Bind(acc.state, d.ForwardTo)
		if _, isAlias := acc.state.Alias(b.Owner); !isInternal || isAlias || b.Owner.IsZero() {
			return nil, false
		}
		ids = append(ids, b.Owner)
	}
	return ids, len(ids) > 0
}

// isRead reports whether mail for the given users and groups reaches anyone who still works here,
// directly or through further successors. A disabled account counts, because that is often temporary.
func (acc *Accounts) isRead(ids []mesh.ID, seen map[mesh.ID]bool) bool {
	for _, id := range ids {
		for _, u := range sharing.ExpandUsers(acc.state, id) {
			if seen[u.ID] {
				continue
			}
			seen[u.ID] = true
			if IsEmployed(u) {
				return true
			}
			d, _ := DecisionFor(u)
			if next, isAssigned := acc.readers(u); acc.isRead(next, seen) || !isAssigned && d.ForwardTo != "" {
				return true
			}
		}
	}
	return false
}
