package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// QueuePart returns the API operations and hooks that the node registers for the mail queue. The
// confirmDelete function builds the confirmation prompt for deleting messages.
func (m *Manager) QueuePart(confirmDelete func(context.Context, apitypes.QueueSelector) (apitypes.Confirmation, error)) part.Part {
	return part.Part{
		Name: "queue",
		Ops: []api.Route{
			api.Queue.Handle(m.ListLocal), api.CompanyQueue.Handle(m.ListAll), api.FindQueued.Handle(m.Find), api.OfficeQueue.Handle(m.here),
			api.QueueRetry.Handle(m.handler(queue.ActionRetry)),
			api.QueueHold.Handle(m.handler(queue.ActionHold)),
			api.QueueRelease.Handle(m.handler(queue.ActionRelease)),
			api.QueueDelete.HandleWithConfirmation(m.mentionSkipped(confirmDelete), m.handler(queue.ActionDelete)),
		},
		Calls: []peer.Endpoint{orderCall.Handle(m.h.Offices, m.serveOrder)},
		Tasks: []task.Task{
			{Name: "completion of queue actions", Wake: &m.unfinished.wake, Step: m.finishOrders},
			{Name: "check of held mail at gateways", Step: m.settleHeld},
		},
		OnPeerUp:       func(id mesh.NodeID) { m.h.Store.Queue().PeerUp(id) },
		RemovalBlocker: m.leaving,
	}
}

// ListLocal lists the queued messages at this office.
func (m *Manager) ListLocal(ctx context.Context) ([]apitypes.QueueEntry, error) {
	l, err := m.here(ctx, apitypes.QueueSelector{All: true})
	return l.Entries, err
}

// mostListed bounds the list of one office. Destinations share it equally, and an unused share goes to the others, so that
// thousands of messages for one destination do not hide those for another.
const mostListed = 10_000

// maxSubjects is the number of listed messages whose subject is read from the disk.
const maxSubjects = 200

// here lists the selected messages at this office.
func (m *Manager) here(ctx context.Context, a apitypes.QueueSelector) (apitypes.CompanyQueue, error) {
	out := apitypes.CompanyQueue{Entries: []apitypes.QueueEntry{}}
	if err := m.h.Lifecycle.CheckStarted(); err != nil {
		return out, err
	}
	waits, err := m.named(a)
	if err != nil {
		return out, err
	}
	shares := map[transport.Destination]int{}
	left := mostListed
	for i, w := range slices.SortedStableFunc(slices.Values(waits), func(a, b waitsFor) int { return len(a.ids) - len(b.ids) }) {
		k := min(len(w.ids), max(1, left/(len(waits)-i)), left)
		shares[w.dest.Key], left = k, left-k
	}
	full := m.d.Space.FullMailboxes()
	var listed []queue.ID // of out.Entries
	for _, w := range waits {
		share := shares[w.dest.Key]
		for _, id := range w.ids[:share] {
			l, err := m.h.Store.Queue().Leg(w.dest.Key, id)
			if err != nil || ctx.Err() != nil {
				return out, errors.Join(err, context.Cause(ctx))
			}
			if l == nil {
				continue // it has just left the queue
			}
			e := m.queueEntry(w.dest, *l)
			e.Office = m.h.Offices.Name()
			e.FullMailboxes = withFullMailbox(*l, full)
			e.Reason, e.RetryCondition = m.reason(w.dest, *l, e.FullMailboxes)
			out.Entries, listed = append(out.Entries, e), append(listed, id)
		}
		if more := len(w.ids) - share; more > 0 {
			out.More = append(out.More, apitypes.QueueOverflow{
				Office:      m.h.Offices.Name(),
				Destination: m.destName(w.dest.Key),
				Gateway:     m.gatewayName(w.dest.Key),
				Messages:    more,
			})
		}
	}
	oldest := slices.Sorted(slices.Values(listed))[:min(len(listed), maxSubjects)]
	for i, id := range listed {
		e := &out.Entries[i]
		if _, isOld := slices.BinarySearch(oldest, id); !isOld {
			continue
		}
		if isVisible, _ := m.d.Users.ManagesUsers(ctx, append(addresses(e.Recipients), e.From)...); isVisible { // as in a trace
			e.Subject, _ = m.readHeader(id)
		}
	}
	return out, nil
}

// leaving implements part.Part.RemovalBlocker. The office that leaves refuses new mail for a minute. The other offices
// immediately ask for the outcome of the mail that it sent for them, because they would otherwise send it again.
func (m *Manager) leaving(ctx context.Context, node mesh.NodeID) (string, error) {
	if node != m.h.Offices.Self() {
		d := transport.Destination{Scope: transport.ScopeGateway, Node: node}
		m.h.Store.Queue().Room(d)
		legs, err := m.h.Store.Queue().Legs(ctx, d, 0, 1000)
		if err != nil || !slices.ContainsFunc(legs, func(l queue.LegRow) bool {
			return slices.ContainsFunc(l.Recipients, func(r queue.RcptRow) bool { return r.State == queue.Waiting })
		}) {
			return "", err
		}
		return "mail to send on behalf of " + m.h.Offices.Name(), nil
	}
	if err := m.h.Store.Queue().Refuse(ctx, time.Now().Add(time.Minute)); err != nil {
		return "", err
	}
	es, err := m.ListLocal(ctx)
	if err != nil || len(es) == 0 {
		return "", err
	}
	count := apitypes.Pluralize(len(es), "message", "messages, the first")
	return fmt.Sprintf("%s to %s (%s)", count, es[0].Recipients[0].Address, es[0].Reason), nil
}

// waitsFor holds the messages that are queued here for one destination, the oldest first.
type waitsFor struct {
	dest queue.DestRow
	ids  []queue.ID
}

// named returns all selected messages at this office, without a limit.
func (m *Manager) named(a apitypes.QueueSelector) (out []waitsFor, err error) {
	rows, err := m.h.Store.Queue().List()
	if err != nil {
		return nil, err
	}
	for _, d := range rows {
		if !a.SelectsDestination(m.destName(d.Key), m.gatewayName(d.Key)) {
			continue
		}
		ids, err := m.h.Store.Queue().Waiting(d.Key)
		if err != nil {
			return nil, err
		}
		if a.ID != "" {
			ids = slices.DeleteFunc(ids, func(id queue.ID) bool { return id.String() != a.ID })
		}
		if len(ids) > 0 {
			out = append(out, waitsFor{d, ids})
		}
	}
	return out, nil
}

// destName returns QueueEntry.Destination. External mail is not mail for the office that has taken it.
func (m *Manager) destName(d transport.Destination) string {
	if d.Scope == transport.ScopeGateway {
		d.Node = 0
	}
	if d.Node != 0 {
		return m.h.Company.State().NodeName(d.Node)
	}
	return d.String()
}

// gatewayName returns QueueEntry.Gateway.
func (m *Manager) gatewayName(d transport.Destination) string {
	if d.Scope != transport.ScopeGateway || d.Node == 0 {
		return ""
	}
	return m.h.Company.State().NodeName(d.Node)
}

// originalID returns QueueEntry.OriginalID.
func originalID(l queue.LegRow) string {
	if l.Original.IsZero() {
		return ""
	}
	return l.Original.String()
}

func (m *Manager) queueEntry(d queue.DestRow, l queue.LegRow) apitypes.QueueEntry {
	e := apitypes.QueueEntry{ID: l.Queue.String(), MessageID: l.Message.String(), From: l.From, Destination: m.destName(d.Key),
		OriginalID: originalID(l), Gateway: m.gatewayName(d.Key), Size: l.Size, Accepted: l.Accepted}
	for _, r := range l.Recipients {
		e.Attempts = max(e.Attempts, r.Attempts)
		e.Recipients = append(e.Recipients, apitypes.QueueRecipient{Address: r.Address, State: r.State.String(), LastReply: r.Error})
		switch r.State {
		case queue.Held:
			e.Held = "by an admin"
			if r.ThrottledUser != "" {
				e.Held = "hourly limit"
			}
		case queue.Undeliverable:
			e.Held = "undeliverable"
		case queue.Waiting:
			if wait := max(r.RetryIn, d.RetryIn); d.Key.Scope == transport.ScopeOutside && wait > 0 {
				e.NextAttempt = new(m.h.Now().Add(wait))
			}
		}
	}
	return e
}

// DeleteLocal deletes whole messages from this office's queue alone, and records that in the audit log. It checks only the caller's
// rank, and returns the number of recipients affected.
func (m *Manager) DeleteLocal(ctx context.Context, ids ...queue.ID) (int, error) {
	ids, err := m.withinRank(ctx, ids)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	if err := m.note(ctx, "deleted from the queue", ids...); err != nil {
		return 0, err
	}
	return m.h.Store.Queue().Delete(ctx, apitypes.ActorFromContext(ctx).Name, ids...)
}

// note records an action on this office's messages in the audit log.
func (m *Manager) note(ctx context.Context, done string, ids ...queue.ID) error {
	return m.noteRecipients(ctx, done, ids, nil)
}

// noteRecipients is like note for an action on the given addresses, or on all if there are none.
func (m *Manager) noteRecipients(ctx context.Context, done string, ids []queue.ID, only []string) error {
	what := apitypes.Pluralize(len(ids), "message", "messages")
	if len(ids) == 1 {
		legs, err := m.h.Store.Queue().Show(ids[0])
		if err != nil {
			return err
		}
		var to []string
		for _, l := range legs {
			for _, r := range l.Recipients {
				if len(only) == 0 || slices.Contains(only, r.Address) {
					to = append(to, r.Address)
				}
			}
			what = fmt.Sprintf("Message from %s to %s", cmp.Or(l.From, "nobody"), apitypes.FormatList(to))
		}
	}
	return m.h.Company.RecordAudit(ctx, fmt.Sprintf("%s %s at %s", what, done, m.h.Offices.Name()))
}

// HoldOutbound puts a hold on all Internet-bound mail in this office's queue.
func (m *Manager) HoldOutbound(ctx context.Context) error {
	waits, err := m.named(apitypes.QueueSelector{All: true})
	if err != nil {
		return err
	}
	var ids []queue.ID
	for _, w := range waits {
		if k := w.dest.Key; k.Scope == transport.ScopeOutside || k.Scope == transport.ScopeGateway && k.Node == 0 {
			ids = append(ids, w.ids...)
		}
	}
	_, err = m.h.Store.Queue().HoldExternal(ctx, ids...)
	return err
}

// behindAfter is the age from which a message is described as queued behind others.
const behindAfter = 5 * time.Second

// withFullMailbox returns QueueEntry.FullMailboxes. full holds the mailboxes that are known to be full, and gains those that
// refused this message for lack of space.
func withFullMailbox(l queue.LegRow, full map[mesh.MailboxID]int) (addresses []string) {
	for _, r := range l.Recipients {
		if r.NoRoom {
			full[r.Mailbox]++
		}
		if _, isFull := full[r.Mailbox]; isFull && r.State == queue.Waiting {
			addresses = append(addresses, r.Address)
		}
	}
	return addresses
}

// reason returns why a message is queued, and when delivery will continue. whose has the recipients with a full mailbox.
func (m *Manager) reason(d queue.DestRow, l queue.LegRow, whose []string) (reason, when string) {
	said, state := "", queue.State(0)
	for _, r := range l.Recipients {
		if r.ThrottledUser != "" {
			return "automatic mail of " + r.ThrottledUser + " has reached the hourly limit", "when the limit allows"
		}
		if r.Error != "" && r.State != queue.Done {
			said = r.Error
		}
		if r.State != queue.Done && state != queue.Waiting {
			state = r.State
		}
	}
	switch state {
	case queue.Held:
		if said == queue.TextTakenOver {
			return "taken over from another office, which may have sent or deleted it", "when released by an administrator"
		}
		return "on hold for an administrator to review", "when released by an administrator"
	case queue.Undeliverable:
		return cmp.Or(said, "cannot be delivered"), "when released by an administrator"
	}
	switch d.Key.Scope {
	case transport.ScopeNode:
		name := m.h.Company.State().NodeName(d.Key.Node)
		x, ok := m.h.Company.State().Node(d.Key.Node)
		switch {
		case !ok || !x.Member():
			return "waiting for " + name + ", which has been revoked", "when its users have a new home office"
		case !m.h.Offices.IsOnline(d.Key.Node):
			return "waiting for " + name + ", which is unreachable", "when " + name + " is online"
		case m.d.Space.IsDiskFull(d.Key.Node):
			return "the disk at " + name + " is full", "when disk space is available"
		}
	case transport.ScopeGateway:
		switch name := m.h.Company.State().NodeName(d.Key.Node); {
		case d.Key.Node != 0 && !m.h.Offices.IsOnline(d.Key.Node):
			return "being sent through " + name + ", which is unreachable", "when " + name + " is online"
		case d.Key.Node != 0:
			return cmp.Or(said, "being sent through "+name), "soon"
		case said == "" && !m.d.IsDestinationOnline(d.Key):
			return "no office with Internet access is reachable", "when an office with Internet access is online"
		}
	}
	switch {
	case len(whose) == 1:
		return "the mailbox for " + whose[0] + " is full", "when the mailbox has free space"
	case len(whose) > 1:
		return "the mailboxes for " + apitypes.FormatList(whose) + " are full", "when the mailboxes have free space"
	case said != "":
		return said, "soon"
	case d.Error != "":
		return d.Error, "soon"
	case l.Age > behindAfter && !d.Active:
		return "queued behind earlier messages", "soon"
	}
	return "delivery in progress", "now"
}
