package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/textfit"
	"posthouse/transport"
	"posthouse/transport/filter"
	"posthouse/transport/queue"
)

const (
	// quarantineLife is how long a quarantined message waits for an administrator.
	quarantineLife = 30 * 24 * time.Hour
	// maxShown bounds the part of a quarantined message that is shown.
	maxShown = 256 << 10
)

// quarantine manages the queued messages that are not delivered until someone releases them.
type quarantine struct{ *Manager }

// QuarantinePart returns the API operations and the expiry task that the node registers for the
// quarantine. The confirmDelete function builds the confirmation prompt for deleting a quarantined
// message.
func (m *Manager) QuarantinePart(confirmDelete func(context.Context, apitypes.QueueSelector) (apitypes.Confirmation, error)) part.Part {
	qs := quarantine{m}
	release := bulkAction{qs, api.ReleaseSelection, api.ReleaseQuarantined, "released from quarantine", (*queue.Queue).Release}
	remove := bulkAction{qs, api.DeleteSelection, api.DeleteQuarantined, "deleted from quarantine", (*queue.Queue).Delete}
	return part.Part{
		Name: "quarantine",
		Ops: []api.Route{
			api.Quarantine.Handle(qs.list), api.CompanyQuarantine.Handle(qs.all), api.ShowQuarantined.Handle(qs.show),
			api.SearchQuarantine.Handle(qs.search),
			release.singleOp.Handle(release.runOne), release.op.HandleWithConfirmation(qs.confirmRelease, release.run),
			remove.singleOp.HandleWithConfirmation(confirmDelete, remove.runOne), remove.op.HandleWithConfirmation(qs.confirmDelete, remove.run),
		},
		Calls:          []peer.Endpoint{peer.Guard(m.h.Offices, ownPath, peer.ForUser, http.HandlerFunc(m.answerOwn))},
		RemovalBlocker: qs.leaving,
		Tasks:          []task.Task{{Name: "quarantine cleanup", Step: task.Every(time.Hour, qs.expire)}},
	}
}

// ListQuarantined lists the quarantined messages at all offices.
func (m *Manager) ListQuarantined(ctx context.Context) (apitypes.CompanyQuarantine, error) {
	return quarantine{m}.all(ctx)
}

func (qs quarantine) leaving(ctx context.Context, node mesh.NodeID) (what string, err error) {
	if node == qs.h.Offices.Self() {
		err = qs.each(ctx, func(queue.LegRow) { what = "messages in quarantine" })
	}
	return what, err
}

// MessageIDs returns the set of messages that are in this office's quarantine, or else in its queue.
func (m *Manager) MessageIDs(ctx context.Context, isQuarantined bool) (map[string]bool, error) {
	ids := map[string]bool{}
	return ids, m.eachLeg(ctx, isQuarantined, func(l queue.LegRow) { ids[cmp.Or(l.Original, l.Message).String()] = true })
}

// QueuedMessage describes a message in this office's queue or quarantine. It is an alias, so that a feature can take it
// without importing this package.
type QueuedMessage = struct {
	IsQuarantined bool
}

// QueuedMessages returns the messages in this office's queue and quarantine.
func (m *Manager) QueuedMessages(ctx context.Context) (map[transport.MessageID]QueuedMessage, error) {
	all := map[transport.MessageID]QueuedMessage{}
	add := func(l queue.LegRow) {
		message := all[l.Message]
		message.IsQuarantined = message.IsQuarantined || l.Quarantined()
		all[l.Message] = message
	}

	if err := m.eachLeg(ctx, true, add); err != nil { // first, because a release moves a message to the queue
		return nil, err
	}
	return all, m.eachLeg(ctx, false, add)
}

// each calls f with each quarantined leg.
func (qs quarantine) each(ctx context.Context, f func(queue.LegRow)) error {
	return qs.eachLeg(ctx, true, f)
}

// eachLeg calls f with each leg that is quarantined, or with each that is not.
func (m *Manager) eachLeg(ctx context.Context, isQuarantined bool, f func(queue.LegRow)) error {
	return m.h.Store.Queue().EachLeg(ctx, func(_ transport.Destination, l queue.LegRow) error {
		if l.Quarantined() == isQuarantined {
			f(l)
		}
		return nil
	})
}

// list implements api.Quarantine.
func (qs quarantine) list(ctx context.Context) ([]apitypes.QuarantinedMessage, error) {
	return qs.listed(ctx, func(*queue.RcptRow) bool { return true })
}

// listed lists this office's quarantined messages, with only the recipients that f selects.
func (qs quarantine) listed(ctx context.Context, f func(*queue.RcptRow) bool) ([]apitypes.QuarantinedMessage, error) {
	if err := qs.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	out := []apitypes.QuarantinedMessage{}
	positions := map[queue.ID]int{} // in out
	err := qs.each(ctx, func(l queue.LegRow) {
		l.Recipients = slices.DeleteFunc(l.Recipients, func(r queue.RcptRow) bool { return r.State != queue.Quarantined || !f(&r) })
		if len(l.Recipients) == 0 {
			return
		}
		i, isListed := positions[l.Queue]
		if !isListed {
			i, positions[l.Queue] = len(out), len(out)
			reason := l.Recipients[0].Error
			out = append(out, apitypes.QuarantinedMessage{Office: qs.h.Offices.Name(), ID: l.Queue.String(), MessageID: l.Message.String(),
				From: l.From, Size: l.Size, Accepted: l.Accepted, Reason: filter.DisplayReason(reason)})
			out[i].MayBeHarmful = filter.MayBeHarmful(reason)
			out[i].OriginalID = originalID(l)
			out[i].Subject, out[i].Author = qs.readHeader(l.Queue)
			if !l.Unverified.IsZero() {
				out[i].UnverifiedSender = textfit.PrintableLine(l.Unverified.Address)
				out[i].SentBy = qs.h.Company.State().NodeName(l.Unverified.Office)
				out[i].Reason = out[i].SentBy + " may not send as " + out[i].UnverifiedSender
			}
		}
		for _, r := range l.Recipients {
			out[i].Recipients = append(out[i].Recipients, r.Address)
		}
	})
	slices.SortStableFunc(out, func(a, b apitypes.QuarantinedMessage) int { return a.Accepted.Compare(b.Accepted) })
	return out, err
}

// readHeader returns a message's subject and the first address in From. They are empty if the message cannot be read.
func (m *Manager) readHeader(id queue.ID) (subject, author string) {
	body, err := m.h.Store.Queue().Body(id)
	if err != nil || body == nil {
		return "", ""
	}
	r, err := body.Open()
	if err != nil {
		return "", ""
	}
	defer r.Close()
	header, err := mime.ReadEnvelope(r, body.Size())
	if err == nil {
		from := header.Author()
		author = cmp.Or(from.Email(), from.Label())
	}
	return header.Subject, author
}

var errGone = apitypes.Errorf(apitypes.NotFound, "quarantine.unknown", "The message is not in quarantine.")

// all implements api.CompanyQuarantine.
func (qs quarantine) all(ctx context.Context) (q apitypes.CompanyQuarantine, err error) {
	if qs.h.Company.CheckCanAdminister() != nil {
		q.LocalOnly = true
		q.Entries, err = qs.list(ctx)
		return q, err
	}
	q.Entries = []apitypes.QuarantinedMessage{}
	q.Unreachable, err = api.CallAll(ctx, qs.h.Offices, api.OfficeTimeout, api.Quarantine.Call, qs.list,
		func(office string, messages []apitypes.QuarantinedMessage) {
			for _, m := range messages {
				m.Office = office // an office cannot list messages in another's name
				q.Entries = append(q.Entries, m)
			}
		})
	q.Entries = slices.DeleteFunc(q.Entries, func(e apitypes.QuarantinedMessage) bool {
		some, _ := qs.d.Users.ManagesUsers(ctx, e.Recipients...)
		return !some
	})
	slices.SortStableFunc(q.Entries, func(a, b apitypes.QuarantinedMessage) int { return a.Accepted.Compare(b.Accepted) })
	return q, err
}

// find returns the queue ID of a message in this office's quarantine.
func (qs quarantine) find(ctx context.Context, id string) (queue.ID, error) {
	held, err := qs.heldIDs(ctx)
	if err == nil && held[id] == 0 {
		err = errGone
	}
	return held[id], err
}

// show implements api.ShowQuarantined.
func (qs quarantine) show(ctx context.Context, a apitypes.QueueSelector) ([]byte, error) {
	if text, done, err := elsewhere(ctx, qs.Manager, api.ShowQuarantined, a); done {
		return text, err
	}
	id, err := qs.find(ctx, a.ID)
	if err != nil {
		return nil, err
	}
	body, err := qs.h.Store.Queue().Body(id)
	if err != nil || body == nil {
		return nil, errors.Join(err, errGone)
	}
	r, err := body.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, maxShown))
}

// expire deletes the messages that no one has released in time.
func (qs quarantine) expire(ctx context.Context) error {
	var old []queue.ID
	err := qs.each(ctx, func(l queue.LegRow) {
		if l.Age >= quarantineLife && !qs.awaitsDecision(l) && !slices.Contains(old, l.Queue) {
			old = append(old, l.Queue)
		}
	})
	_, deleteErr := qs.h.Store.Queue().Delete(ctx, "posthouse, after 30 days", old...)
	return errors.Join(err, deleteErr)
}

// awaitsDecision reports whether a rule or the check of a branch's senders holds the company's mail. Unlike spam, that does not expire.
func (qs quarantine) awaitsDecision(l queue.LegRow) bool {
	senderDomain := l.From[strings.LastIndexByte(l.From, '@')+1:]
	isOurs := qs.h.Company.State().IsLocalDomain(senderDomain) || !l.Unverified.IsZero()
	return isOurs && slices.ContainsFunc(l.Recipients, func(r queue.RcptRow) bool { return filter.IsHeldByRule(r.Error) })
}
