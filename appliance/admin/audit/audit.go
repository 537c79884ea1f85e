// Package audit stores the parts of the audit log that the replicated company configuration (the
// domain state) does not record: the values before and after each change, and changes that are
// local to one office, such as setting a user's forwarding address. It neither authorizes changes
// nor displays them.
package audit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Event is an audit log entry for a change that affects only one office.
type Event struct {
	Time int64  `cbor:"1,keyasint"` // Unix time in seconds
	Text string `cbor:"2,keyasint"` // one-line description for display
	// Actor is the name of the administrator or component that made the change.
	Actor string `cbor:"3,keyasint,omitempty"`
}

// Each node publishes its office's events as CBOR: {1: version (1), 2: events, oldest first}.
const (
	// PublicationKind is the category of the publication that holds the events. A publication is a
	// named piece of data that one office writes and the other offices copy.
	PublicationKind = "audit"
	// PublicationName is the name under which an office shares its audit events with the other
	// offices.
	PublicationName = PublicationKind + "/events"
)

type events struct {
	Version int     `cbor:"1,keyasint"`
	Events  []Event `cbor:"2,keyasint"`
}

// Storage limits.
const (
	maxEvents  = 500
	maxText    = 400    // bytes of an event
	maxChanges = 10_000 // as many as the domain state remembers
	maxPending = 10_000
)

// changed is the row of a command, under changesKey and its index.
type changed struct {
	Version int      `cbor:"1,keyasint"` // always 1
	Command mesh.ID  `cbor:"2,keyasint"`
	Details []string `cbor:"3,keyasint"`
}

const changesKey = "audit/changes/"

func changeKey(index uint64) string { return fmt.Sprintf("%s%016x", changesKey, index) }

// Log is the audit log of one office. It stores the office's own events, and the old and new values
// of each change to the company configuration. It is safe for concurrent use.
type Log struct {
	h part.Host

	recording sync.Mutex // held while the office's events are replaced

	mu      sync.Mutex
	pending []domain.Change
	wake    task.Signal
}

// New returns the audit log of one office.
func New(h part.Host) *Log { return &Log{h: h} }

// Part returns the task that stores the details of changes to the company configuration.
func (l *Log) Part() part.Part {
	return part.Part{Name: "audit", OnChange: l.enqueue, Tasks: []task.Task{{Name: "audit log", Wake: &l.wake, Step: l.storePending}}}
}

// Record stores an event for this office and returns once the event is on disk. The text is
// truncated to 400 bytes, and only the latest 500 events are kept.
func (l *Log) Record(ctx context.Context, actor, text string) error {
	l.recording.Lock()
	defer l.recording.Unlock()
	// A partial character would make the whole list undecodable.
	text = strings.ToValidUTF8(text[:min(len(text), maxText)], "")
	es := append(l.Events(l.h.Offices.Self()), Event{Time: l.h.Now().Unix(), Text: text, Actor: actor})
	data, err := cbor.Marshal(events{Version: 1, Events: es[max(0, len(es)-maxEvents):]})
	if err != nil {
		return err
	}
	return l.h.Store.Publisher().Set(ctx, PublicationName, data)
}

// VisibleEvents returns the events of every office that the caller in ctx may manage.
func (l *Log) VisibleEvents(ctx context.Context) (out []apitypes.Event) {
	for _, x := range l.h.Company.State().Members() {
		if apitypes.ActorFromContext(ctx).CanManageOffice(x.ID) {
			for _, e := range l.Events(x.ID) {
				out = append(out, apitypes.Event{At: time.Unix(e.Time, 0).UTC(), Text: e.Text, By: e.Actor})
			}
		}
	}
	return out
}

// Events returns the events of an office, oldest first.
func (l *Log) Events(office mesh.NodeID) []Event {
	published, _ := l.h.Store.Publisher().Get(office, PublicationName)
	if published.Data == nil {
		return nil
	}
	var es events
	if err := cbor.Unmarshal(published.Data, &es); err != nil {
		l.h.Log.Warn("cannot decode an office's audit events", "peer", office, "err", err)
		return nil
	}
	return es.Events
}

// enqueue queues the details of a change to the company configuration for storePending.
// It never blocks: if the queue is full, the details are dropped.
func (l *Log) enqueue(c domain.Change) {
	if len(c.Details) == 0 {
		return
	}
	l.mu.Lock()
	if len(l.pending) < maxPending {
		l.pending = append(l.pending, c)
	}
	l.mu.Unlock()
	l.wake.Notify()
}

func (l *Log) storePending(ctx context.Context) (time.Duration, error) {
	l.mu.Lock()
	pending := l.pending
	l.pending = nil
	l.mu.Unlock()
	for batch := range slices.Chunk(pending, 500) {
		if err := l.store(ctx, batch); err != nil && ctx.Err() == nil {
			l.h.Log.Warn("cannot store change details in the audit log", "changes", len(batch), "err", err)
		}
	}
	return task.UntilWoken, nil
}

func (l *Log) store(ctx context.Context, cs []domain.Change) error {
	return l.h.Store.Rows().Update(ctx, changesKey, func(t *rows.Tx) error {
		for _, c := range cs {
			key := changeKey(c.Index)
			b, err := cbor.Marshal(changed{Version: 1, Command: c.Command, Details: redact(c.Details)})
			if err != nil {
				return err
			}
			if old, err := t.Get(key); err != nil {
				return err
			} else if string(old) != string(b) { // a restart applies the last changes again
				t.Put(key, b)
			}
		}
		newest := cs[len(cs)-1].Index
		if newest <= maxChanges {
			return nil
		}
		oldest := changeKey(newest - maxChanges)
		return t.Scan(changesKey, func(key string, _ []byte) bool {
			if key < oldest {
				t.Delete(key)
			}
			return key < oldest
		})
	})
}

// Details returns the old and new values of the company configuration change e, or nil if this node
// has no record of them.
func (l *Log) Details(e domain.Entry) []string {
	b, err := l.h.Store.Rows().Get(changeKey(e.Index))
	if b == nil || err != nil {
		return nil
	}
	var c changed
	if err := cbor.Unmarshal(b, &c); err != nil || c.Command != e.ID { // a manual promotion replaced the command at this index
		return nil
	}
	return redact(c.Details) // older versions stored them unredacted
}
