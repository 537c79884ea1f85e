package queueadmin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// This file turns selected rows into an order. The office that has the rows performs it, and passes it on.

// actionTimeout covers an action's steps: at the selected office, at the origins, and at all others.
const actionTimeout = api.OfficeTimeout + 6*attemptWait

// operations has the operation for each action.
var operations = map[queue.Action]api.Op[apitypes.QueueSelector, int]{
	queue.ActionRetry:   api.QueueRetry,
	queue.ActionHold:    api.QueueHold,
	queue.ActionRelease: api.QueueRelease,
	queue.ActionDelete:  api.QueueDelete,
}

// handler returns the handler of an action's operation, which returns the number of recipients changed at the selected office.
func (m *Manager) handler(action queue.Action) func(context.Context, apitypes.QueueSelector) (int, error) {
	return func(ctx context.Context, s apitypes.QueueSelector) (int, error) {
		if s.ID == "" && len(s.Recipients) > 0 {
			return 0, apitypes.Errorf(apitypes.Usage, "queue.recipients", "Recipients can be selected only together with a message ID.")
		}
		if err := mayChange(ctx, m, s); err != nil {
			return 0, err
		}
		if s.Office == "" || strings.EqualFold(s.Office, m.h.Offices.Name()) {
			return m.actOnOwnRows(ctx, action, s)
		}
		return m.forward(ctx, action, s)
	}
}

// forward has another office act on its rows.
func (m *Manager) forward(ctx context.Context, action queue.Action, s apitypes.QueueSelector) (int, error) {
	if err := m.h.Company.CheckCanAdminister(); err != nil {
		return 0, err
	}
	office, err := m.h.Company.NodeByName(s.Office)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()

	_, err = orderCall.Do(ctx, m.h.Offices, office.ID, order{})
	if errors.Is(err, peer.ErrOlder) {
		return m.actOnOlderRows(ctx, action, office, s)
	}
	if errors.Is(err, peer.ErrOffline) {
		return 0, apitypes.Errorf(apitypes.Unavailable, "queue.office", "%s did not respond, so nothing was changed.", office.Name).
			WithNext("If the queue also lists the message at another office, use that entry.")
	}
	return operations[action].Call(ctx, m.h.Offices.APIClient(ctx, office), s)
}

// actOnOwnRows performs an action on the selected rows of this office, and on all other copies for their recipients.
func (m *Manager) actOnOwnRows(ctx context.Context, action queue.Action, s apitypes.QueueSelector) (int, error) {
	if err := m.h.Lifecycle.CheckStarted(); err != nil {
		return 0, err
	}
	selected, err := m.selectCopies(ctx, action, s)
	if err != nil || len(selected) == 0 {
		return 0, err
	}
	o := m.orderFor(ctx, action, selected)
	r := newResult()
	if o.stopsDelivery() { // a recipient may have ended since it was listed
		r.sent = slices.DeleteFunc(slices.Clone(s.Recipients), func(address string) bool {
			return slices.ContainsFunc(selected, func(c queue.Copy) bool { return strings.EqualFold(c.Address, address) })
		})
	}

	if action == queue.ActionDelete {
		if err := m.noteDeletion(ctx, selected); err != nil {
			return 0, err
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), actionTimeout) // a closed page must not leave it half done
	defer cancel()
	changed, err := m.performEverywhere(ctx, o, selected, r)
	if err != nil || action == queue.ActionRetry { // an office that misses a retry makes its own
		return changed, err
	}
	return changed, r.asError(m.h.Company.State().NodeName)
}

// selectCopies returns the selected recipients at this office that the caller's rank permits.
func (m *Manager) selectCopies(ctx context.Context, action queue.Action, s apitypes.QueueSelector) (selected []queue.Copy, _ error) {
	waits, err := m.named(s)
	if err != nil {
		return nil, err
	}
	var ids []queue.ID
	for _, w := range waits {
		ids = append(ids, w.ids...)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids) // a message may have several destinations
	if action == queue.ActionHold || action == queue.ActionDelete {
		if ids, err = m.withinRank(ctx, ids); err != nil {
			return nil, err
		}
	}

	for _, id := range ids {
		copies, err := m.h.Store.Queue().Copies(id)
		if err != nil {
			return nil, err
		}
		isListed := map[transport.Destination]bool{}
		for _, c := range copies {
			if c.State != queue.Quarantined && c.Dest.Scope != 0 {
				isListed[c.Dest] = true
			}
		}
		for _, c := range copies {
			isSelected := s.SelectsDestination(m.destName(c.Dest), m.gatewayName(c.Dest)) && s.SelectsRecipient(c.Address)
			if isListed[c.Dest] && isSelected {
				selected = append(selected, c)
			}
		}
	}
	if len(selected) == 0 && s.ID != "" {
		return nil, errNotQueued(s.ID)
	}
	return selected, nil
}

func errNotQueued(id string) error {
	return apitypes.Errorf(apitypes.NotFound, "queue.unknown", "Message %s is not in this office's queue.", id).
		WithNext("If it was listed before, it has already left. The message trace shows where it went.")
}

// orderFor returns the order for the selected recipients, which are grouped by message.
func (m *Manager) orderFor(ctx context.Context, action queue.Action, selected []queue.Copy) order {
	o := order{Action: action, By: apitypes.ActorFromContext(ctx).Name}
	var t target
	for i, c := range selected {
		isNewMessage := i == 0 || selected[i-1].Queue != c.Queue
		if isNewMessage {
			t = target{Message: c.Message}
			t.Origin, t.Entry = m.originsOf(c)
		}
		// A gateway's copy supersedes none, because only an origin reports a failure to the sender.
		supersedes := action == queue.ActionRelease && c.State == queue.Held && c.OfferedBy == 0
		if isNewMessage || supersedes != t.Supersedes {
			t.Supersedes = supersedes
			o.Targets = append(o.Targets, t)
		}
		last := &o.Targets[len(o.Targets)-1]
		last.Keys = append(last.Keys, c.Key)
	}
	return o
}

// performEverywhere performs an order here and then at the other offices. It returns the number of recipients changed here.
func (m *Manager) performEverywhere(ctx context.Context, o order, selected []queue.Copy, r *result) (int, error) {
	if err := m.actOnSecondCopies(ctx, o); err != nil {
		return 0, err
	}
	p, err := m.planFor(ctx, o)
	if err != nil {
		return 0, err
	}
	if o.Action == queue.ActionDelete {
		return m.deleteEverywhere(ctx, o, p, selected, r)
	}
	return m.performAndPassOn(ctx, o, p, selected, r)
}

// deleteEverywhere only holds what a gateway may have until that has responded, so that mail which has already left is not
// recorded as deleted.
func (m *Manager) deleteEverywhere(ctx context.Context, o order, p plan, selected []queue.Copy, r *result) (int, error) {
	first, second := maps.Clone(p), plan{}
	for _, c := range selected {
		if c.Dest.Scope == transport.ScopeGateway {
			first[recipientOf(c)] = queue.Order{Action: queue.ActionHold}
			second[recipientOf(c)] = queue.Order{Action: o.Action, By: o.By}
		}
	}

	if _, err := m.performAndPassOn(ctx, o, first, selected, r); err != nil {
		return 0, err
	}
	_, _, err := m.perform(ctx, order{Action: o.Action}, second)
	return len(selected), err
}

func (m *Manager) performAndPassOn(ctx context.Context, o order, p plan, selected []queue.Copy, r *result) (int, error) {
	changed, c, err := m.perform(ctx, o, p)
	if err != nil {
		return len(changed), err
	}
	r.add(c)
	if o.stopsDelivery() {
		if err := m.noteEnded(selected, changed, p, r); err != nil {
			return len(changed), err
		}
	}

	m.passOn(ctx, o, selected, r)
	if o.stopsDelivery() {
		err = errors.Join(m.settle(ctx, p.ids(), r), m.awaitOlderHolders(ctx, p.ids(), c.Holders, r))
	}
	return len(changed), err
}

// noteEnded adds to a result this office's own recipients whose attempt has ended their delivery while the action waited.
func (m *Manager) noteEnded(selected, changed []queue.Copy, p plan, r *result) error {
	remaining, err := m.copiesIn(p)
	isStopped := map[recipient]bool{}
	for _, c := range append(remaining, changed...) {
		isStopped[recipientOf(c)] = true
	}
	for _, c := range selected {
		if c.OfferedBy == 0 && !isStopped[recipientOf(c)] {
			r.sent = append(r.sent, c.Address)
		}
	}
	return err
}

// settle ends the holds on what the gateways had already sent. An older gateway reveals that only in this way.
func (m *Manager) settle(ctx context.Context, ids []queue.ID, r *result) error {
	for _, gateway := range r.gateways {
		hasSent := len(r.sent) > 0 && r.hasConfirmed[gateway]
		if !r.isOlder[gateway] && !hasSent {
			continue
		}
		sent, err := m.h.Store.Queue().SettleHeld(ctx, gateway, ids)
		if err != nil {
			return err
		}
		for _, c := range sent {
			r.sent = append(r.sent, c.Address)
		}
	}
	return nil
}

// noteDeletion records the deletion of the selected recipients in the audit log.
func (m *Manager) noteDeletion(ctx context.Context, selected []queue.Copy) error {
	var ids []queue.ID
	var to []string
	for _, c := range selected {
		ids = append(ids, c.Queue)
		to = append(to, c.Address)
	}
	return m.noteRecipients(ctx, "deleted from the queue", slices.Compact(ids), to)
}
