package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// This file performs an order on the copies at one office.

// attemptWait is the time for a delivery in progress to end, for which an action waits. It covers the timeout of a dead link.
const attemptWait = 15 * time.Second

// orderCall performs an order at another office. An empty order only shows that the office knows the call.
var orderCall = peer.Call[order, confirmation]{
	Path:     "/offices/queue/order",
	From:     peer.AnyOffice,
	MaxBytes: 16 << 20,
	Timeout:  2 * attemptWait,
}

// order is an action on some recipients of messages, wherever they are queued.
type order struct {
	Action  queue.Action `json:"action"`
	By      string       `json:"by"`
	Targets []target     `json:"targets"`
}

// target names recipients of a message.
type target struct {
	Message transport.MessageID `json:"message"`
	// Origin is the office that is responsible for the selected copy: the one that has it, or has offered it to a gateway.
	Origin mesh.NodeID `json:"origin"`
	// Entry differs from Origin if that has taken over the message from a lost office.
	Entry mesh.NodeID `json:"entry"`
	// Keys are the recipients' keys.
	Keys []string `json:"keys"`
	// Supersedes is set if a release ends the held copies of other origins, which would otherwise be sent too.
	Supersedes bool `json:"supersedes,omitempty"`
}

// confirmation is an office's response to an order.
type confirmation struct {
	// Sent and Busy have the addresses to which the message had already been sent, or is being transmitted.
	Sent []string `json:"sent,omitempty"`
	Busy []string `json:"busy,omitempty"`
	// Gateways have taken a target from this office, and Holders have an outdated second copy of one.
	Gateways []mesh.NodeID `json:"gateways,omitempty"`
	Holders  []mesh.NodeID `json:"holders,omitempty"`
}

func (o order) stopsDelivery() bool {
	return o.Action == queue.ActionHold || o.Action == queue.ActionDelete
}

// limitedTo returns the order as that of a branch-only office, which may be stolen and so covers only its own mail.
func (o order) limitedTo(office mesh.NodeID) order {
	o.Targets = slices.Clone(o.Targets)
	for i := range o.Targets {
		o.Targets[i].Origin = office
		o.Targets[i].Entry = office
	}
	return o
}

func (m *Manager) serveOrder(ctx context.Context, from peer.Caller, o order) (confirmation, error) {
	if len(o.Targets) == 0 {
		return confirmation{}, nil
	}
	if !slices.Contains([]queue.Action{queue.ActionHold, queue.ActionRelease, queue.ActionRetry, queue.ActionDelete}, o.Action) {
		return confirmation{}, peer.ErrInvalid
	}
	if err := m.h.Lifecycle.CheckStarted(); err != nil {
		return confirmation{}, err
	}
	isFromBranch := !m.h.Offices.IsCandidate(from.Office)
	if isFromBranch {
		o = o.limitedTo(from.Office)
		o.By = m.h.Company.State().NodeName(from.Office)
	}

	if err := m.actOnSecondCopies(ctx, o); err != nil { // first, because a takeover moves them to the queue
		return confirmation{}, err
	}
	p, err := m.planFor(ctx, o)
	if err != nil {
		return confirmation{}, err
	}

	var refusal error
	if isFromBranch && o.Action == queue.ActionDelete {
		refusal = m.spareUnverified(p)
	}
	if refusal != nil && !errors.Is(refusal, peer.ErrForbidden) {
		return confirmation{}, refusal
	}

	_, c, err := m.perform(ctx, o, p)
	return c, cmp.Or(err, refusal)
}

// spareUnverified removes the mail that is held for its sender from a plan, because it is the evidence against the office that
// has sent it. It returns peer.ErrForbidden if there is any.
func (m *Manager) spareUnverified(p plan) error {
	copies, err := m.copiesIn(p)
	for _, c := range copies {
		if c.IsUnverified {
			delete(p, recipientOf(c))
			err = peer.ErrForbidden
		}
	}
	return err
}

func (m *Manager) actOnSecondCopies(ctx context.Context, o order) error {
	if o.Action == queue.ActionRetry {
		return nil
	}
	byOrigin := map[mesh.NodeID]map[transport.MessageID][]string{}
	add := func(origin mesh.NodeID, t target) {
		if byOrigin[origin] == nil {
			byOrigin[origin] = map[transport.MessageID][]string{}
		}
		byOrigin[origin][t.Message] = append(byOrigin[origin][t.Message], t.Keys...)
	}
	for _, t := range o.Targets {
		add(t.Origin, t)
		if t.Entry != t.Origin && o.stopsDelivery() {
			add(t.Entry, t)
		}
	}

	for origin, keys := range byOrigin {
		if err := m.d.Copies.Act(ctx, origin, o.Action, keys); err != nil {
			return err
		}
	}
	return nil
}

// recipient identifies a queue.Copy at this office.
type recipient struct {
	queue queue.ID
	key   string
}

func recipientOf(c queue.Copy) recipient { return recipient{c.Queue, c.Key} }

// plan holds what is to be done with recipients in this office's queue.
type plan map[recipient]queue.Order

func (p plan) ids() []queue.ID {
	var ids []queue.ID
	for r := range p {
		ids = append(ids, r.queue)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// originsOf returns target.Origin and target.Entry for a copy. A branch-only office is not believed about the latter.
func (m *Manager) originsOf(c queue.Copy) (origin, entry mesh.NodeID) {
	origin = cmp.Or(c.OfferedBy, m.h.Offices.Self())
	if m.h.Offices.IsCandidate(origin) {
		entry, _ = m.h.Store.Queue().EntryNode(c.Queue) // a damaged message must be deletable too
	}
	return origin, cmp.Or(entry, origin)
}

// planFor finds the copies in this office's queue that an order covers, whatever their state.
func (m *Manager) planFor(ctx context.Context, o order) (plan, error) {
	targets := map[transport.MessageID][]target{}
	for _, t := range o.Targets {
		targets[t.Message] = append(targets[t.Message], t)
	}
	ids, err := m.h.Store.Queue().Find(ctx, func(id transport.MessageID) bool { return targets[id] != nil })
	if err != nil {
		return nil, err
	}

	p := plan{}
	for _, id := range ids {
		copies, err := m.h.Store.Queue().Copies(id)
		if err != nil {
			return nil, err
		}
		if len(copies) == 0 {
			continue
		}

		origin, entry := m.originsOf(copies[0])
		for _, t := range targets[copies[0].Message] {
			action := o.actionOn(t, origin, entry)
			for _, key := range t.Keys {
				r := recipient{id, key}
				if action != "" && p[r].Action != queue.ActionYield {
					p[r] = queue.Order{Action: action, By: o.By}
				}
			}
		}
	}
	return p, nil
}

// actionOn returns what a target does to a copy of its message, or "". After a takeover, a message has several origins, which
// would each send it. All of them are stopped, but only the selected one continues.
func (o order) actionOn(t target, origin, entry mesh.NodeID) queue.Action {
	switch {
	case origin == t.Origin:
		return o.Action
	case entry != t.Entry:
		return ""
	case o.stopsDelivery():
		return o.Action
	case o.Action == queue.ActionRelease && t.Supersedes:
		return queue.ActionYield
	}
	return ""
}

// perform carries out the plan for an order. It returns the recipients changed.
func (m *Manager) perform(ctx context.Context, o order, p plan) (changed []queue.Copy, c confirmation, err error) {
	q := m.h.Store.Queue()
	ids := p.ids()
	m.unfinished.forget(p, o.Action)
	effects, err := q.Act(ctx, ids, attemptWait, func(c queue.Copy) queue.Order { return p[recipientOf(c)] })
	if err != nil {
		return effects.Changed, c, err
	}
	if o.Action != queue.ActionRetry { // an attempt in progress is as good as a retry
		for _, busy := range effects.Busy {
			m.unfinished.add(recipientOf(busy), p[recipientOf(busy)])
			c.Busy = append(c.Busy, busy.Address)
		}
	}

	remaining, err := m.copiesIn(p)
	if err != nil {
		return effects.Changed, c, err
	}
	for _, each := range append(remaining, effects.Changed...) {
		if gateway := each.Gateway(); gateway != 0 && !slices.Contains(c.Gateways, gateway) {
			c.Gateways = append(c.Gateways, gateway)
		}
	}

	if o.stopsDelivery() {
		c.Sent, err = m.sentForOthers(o.Targets)
		if err == nil {
			c.Holders, err = m.d.Copies.OutdatedHolders(ctx, ids)
		}
	}
	return effects.Changed, c, err
}

// copiesIn returns the recipients of a plan that are still queued.
func (m *Manager) copiesIn(p plan) (all []queue.Copy, _ error) {
	for _, id := range p.ids() {
		copies, err := m.h.Store.Queue().Copies(id)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(copies, func(c queue.Copy) bool { return p[recipientOf(c)].Action == "" })...)
	}
	return all, nil
}

// sentForOthers returns the targets' recipients to which this office has sent the message as a gateway.
func (m *Manager) sentForOthers(targets []target) (sent []string, _ error) {
	for _, t := range targets {
		for _, origin := range slices.Compact([]mesh.NodeID{t.Origin, t.Entry}) {
			outcomes, err := m.h.Store.Queue().Outcomes(origin, t.Message, t.Keys)
			if err != nil {
				return nil, err
			}
			for i, outcome := range outcomes {
				if queue.WasSent(outcome) {
					sent = append(sent, t.Keys[i]) // the key of an external recipient is its address
				}
			}
		}
	}
	return sent, nil
}

// unfinished holds the orders that wait for the end of a delivery attempt. A restart forgets them.
type unfinished struct {
	wake task.Signal

	mu     sync.Mutex
	orders plan
}

func (u *unfinished) add(r recipient, o queue.Order) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.orders == nil {
		u.orders = plan{}
	}
	u.orders[r] = o
	u.wake.Notify()
}

// forget removes the orders that a later action overrules.
func (u *unfinished) forget(later plan, action queue.Action) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.orders, func(r recipient, o queue.Order) bool {
		return later[r].Action != "" && action != queue.ActionRetry && o.Action != queue.ActionDelete
	})
}

func (u *unfinished) orderFor(c queue.Copy) queue.Order {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.orders[recipientOf(c)]
}

// finishOrders performs the unfinished orders as their attempts end, which is long before the next attempts begin.
func (m *Manager) finishOrders(ctx context.Context) (time.Duration, error) {
	u := &m.unfinished
	u.mu.Lock()
	begun := maps.Clone(u.orders)
	u.mu.Unlock()
	if len(begun) == 0 {
		return task.UntilWoken, nil
	}

	effects, err := m.h.Store.Queue().Act(ctx, begun.ids(), time.Second, u.orderFor)
	if err != nil {
		return 0, err
	}
	for _, busy := range effects.Busy {
		delete(begun, recipientOf(busy))
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.orders, func(r recipient, o queue.Order) bool { return begun[r] == o })
	return 0, nil
}

// settleHeld ends the holds on messages that a gateway has sent nevertheless, because it had not learned of the hold in time.
func (m *Manager) settleHeld(ctx context.Context) (time.Duration, error) {
	const pausePerMessage = time.Second // a held spam run must not fill the line with requests
	held, err := m.h.Store.Queue().HeldAtGateways(ctx)
	if err != nil {
		return 0, err
	}

	var pause time.Duration
	for gateway, ids := range held {
		if !m.h.Offices.IsReachable(gateway) {
			continue
		}
		if _, err := m.h.Store.Queue().SettleHeld(ctx, gateway, ids); err != nil {
			return 0, err
		}
		pause += time.Duration(len(ids)) * pausePerMessage
	}
	return min(max(pause, time.Minute), time.Hour), nil
}
