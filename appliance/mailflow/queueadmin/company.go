package queueadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/transport/queue"
)

// ListAll lists the queued messages at all offices.
func (m *Manager) ListAll(ctx context.Context) (apitypes.CompanyQueue, error) {
	return m.Find(ctx, apitypes.QueueSelector{All: true})
}

// Find lists the queued messages that match selector and that the caller may see, oldest first.
func (m *Manager) Find(ctx context.Context, selector apitypes.QueueSelector) (all apitypes.CompanyQueue, err error) {
	here := func(ctx context.Context) (apitypes.CompanyQueue, error) { return m.here(ctx, selector) }
	switch {
	case strings.EqualFold(selector.Office, m.h.Offices.Name()):
		all, err = here(ctx)
	case selector.Office != "":
		if err := m.h.Company.CheckCanAdminister(); err != nil {
			return all, err
		}
		x, err := m.h.Company.NodeByName(selector.Office)
		if err != nil {
			return all, err
		}
		ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
		defer cancel()
		if all, err = officeQueue(ctx, m.h.Offices.APIClient(ctx, x), selector); err != nil {
			return all, err
		}
		for i := range all.Entries {
			all.Entries[i].Office = x.Name
		}
	case m.h.Company.CheckCanAdminister() != nil:
		all, err = here(ctx)
		all.LocalOnly = true
		all.Entries = narrow(all.Entries, selector)
		sortByAge(&all)
		return all, err
	default:
		all.Entries = []apitypes.QueueEntry{}
		var silent []string
		silent, err = api.CallAll(ctx, m.h.Offices, api.OfficeTimeout, func(ctx context.Context, c *api.Client) (apitypes.CompanyQueue, error) {
			return officeQueue(ctx, c, selector)
		}, here, func(office string, some apitypes.CompanyQueue) {
			for i := range some.Entries {
				some.Entries[i].Office = office
			}
			all.Entries, all.More = append(all.Entries, some.Entries...), append(all.More, some.More...)
		})
		all.Unreachable = silent
		if selector.ID == "" { // an ID selects one office's copy
			omitHandedOver(&all)
		}
	}
	all.Entries = slices.DeleteFunc(all.Entries, func(e apitypes.QueueEntry) bool {
		some, _ := m.d.Users.ManagesUsers(ctx, append(addresses(e.Recipients), e.From)...)
		return !some
	})
	all.Entries = narrow(all.Entries, selector)
	sortByAge(&all)
	return all, err
}

// sortByAge puts the oldest entries first. Their times are whole seconds, so names break ties; otherwise the order would depend
// on which office responded first.
func sortByAge(q *apitypes.CompanyQueue) {
	slices.SortStableFunc(q.Entries, func(a, b apitypes.QueueEntry) int {
		return cmp.Or(a.Accepted.Compare(b.Accepted), cmp.Compare(a.Office, b.Office), cmp.Compare(a.Destination, b.Destination))
	})
	slices.SortStableFunc(q.More, func(a, b apitypes.QueueOverflow) int { return cmp.Compare(a.Office, b.Office) })
}

// omitHandedOver leaves the mail that a gateway has taken to that gateway's entries, which have the real destination and
// reason. A recipient that the gateway does not list stays with its origin, because the gateway may have lost it.
func omitHandedOver(q *apitypes.CompanyQueue) {
	type listing struct{ office, message, address string }
	listed := map[listing]*apitypes.QueueEntry{}
	for i, e := range q.Entries {
		for _, r := range e.Recipients {
			if r.State != queue.Done.String() {
				listed[listing{e.Office, e.MessageID, r.Address}] = &q.Entries[i]
			}
		}
	}

	for i, e := range q.Entries {
		if e.Gateway == "" {
			continue
		}
		q.Entries[i].Recipients = slices.DeleteFunc(e.Recipients, func(r apitypes.QueueRecipient) bool {
			atGateway := listed[listing{e.Gateway, e.MessageID, r.Address}]
			if atGateway != nil && e.Accepted.Before(atGateway.Accepted) {
				atGateway.Accepted = e.Accepted // the message has waited since its origin accepted it
			}
			return atGateway != nil || r.State == queue.Done.String()
		})
	}

	q.Entries = slices.DeleteFunc(q.Entries, func(e apitypes.QueueEntry) bool { return len(e.Recipients) == 0 })
}

// narrow returns the entries with only the selected destination and recipients.
func narrow(entries []apitypes.QueueEntry, s apitypes.QueueSelector) []apitypes.QueueEntry {
	narrowed := []apitypes.QueueEntry{}
	for _, e := range entries {
		e.Recipients = slices.DeleteFunc(slices.Clone(e.Recipients), func(r apitypes.QueueRecipient) bool {
			return !s.SelectsRecipient(r.Address)
		})
		if s.SelectsDestination(e.Destination, e.Gateway) && len(e.Recipients) > 0 {
			narrowed = append(narrowed, e)
		}
	}
	return narrowed
}

// officeQueue lists the selected messages at another office, with all of their recipients.
func officeQueue(ctx context.Context, c *api.Client, a apitypes.QueueSelector) (apitypes.CompanyQueue, error) {
	a.Recipients = nil // 1.6 refuses the field
	return api.OfficeQueue.Call(ctx, c, a)
}

func addresses(rcpts []apitypes.QueueRecipient) (out []string) {
	for _, r := range rcpts {
		out = append(out, r.Address)
	}
	return out
}

// mayChange limits an office administrator to messages whose sender, or all of whose recipients, are hosted at that office.
func mayChange(ctx context.Context, m *Manager, a apitypes.QueueSelector) error {
	who := apitypes.ActorFromContext(ctx)
	if who.Role != apitypes.OfficeAdmin {
		return nil
	}
	if a.All {
		return m.h.Company.CheckOfficeAccess(ctx, 0)
	}
	everybody := apitypes.WithActor(ctx, apitypes.Actor{Name: who.Name, Role: apitypes.CompanyAdmin})
	waiting, err := m.Find(everybody, apitypes.QueueSelector{Office: cmp.Or(a.Office, m.h.Offices.Name()), ID: a.ID})
	if err != nil {
		return err
	}
	quarantined, err := m.ListQuarantined(everybody)
	if err != nil {
		return err
	}
	found, may := false, true
	look := func(at, id string, to []string, from ...string) {
		if id == a.ID && strings.EqualFold(at, cmp.Or(a.Office, m.h.Offices.Name())) {
			_, all := m.d.Users.ManagesUsers(ctx, to...)
			sent, _ := m.d.Users.ManagesUsers(ctx, from...)
			found, may = true, may && (all || sent)
		}
	}
	for _, e := range waiting.Entries {
		look(e.Office, e.ID, addresses(e.Recipients), e.From)
	}
	for _, e := range quarantined.Entries { // the sender may be forged
		look(e.Office, e.ID, e.Recipients)
	}
	if !found || !may {
		return m.h.Company.CheckOfficeAccess(ctx, 0)
	}
	return nil
}

// elsewhere checks the caller's access, and performs op at another office if the selector names one. done is false if the
// caller must perform it here.
func elsewhere[R any](ctx context.Context, m *Manager, op api.Op[apitypes.QueueSelector, R], a apitypes.QueueSelector) (r R, done bool,
	err error) {
	if err := mayChange(ctx, m, a); err != nil {
		return r, true, err
	}
	if a.Office == "" || strings.EqualFold(a.Office, m.h.Offices.Name()) {
		return r, false, nil
	}
	if err := m.h.Company.CheckCanAdminister(); err != nil {
		return r, true, err
	}
	x, err := m.h.Company.NodeByName(a.Office)
	if err != nil {
		return r, true, err
	}
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout+attemptWait)
	defer cancel()
	r, err = op.Call(ctx, m.h.Offices.APIClient(ctx, x), a)
	return r, true, err
}
