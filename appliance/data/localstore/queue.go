package localstore

import (
	"context"
	"log/slog"
	"time"

	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
	"posthouse/transport/route"
)

// RegisterQueue registers the mail queue with a journal. It sets the fields of d that are the same for a running and a
// stopped node: how the queue reads the mail store's records, and where a gateway sends mail for an external address.
func RegisterQueue(j *journal.Journal, d queue.Deps) *queue.Queue {
	d.Domain = route.ToDomain
	d.Decode = func(rec log.Record) (queue.Delivered, error) {
		x, err := mailstore.ReadDelivered(rec)
		return queue.Delivered{ID: x.ID, LegSeq: x.LegSeq, Mailboxes: x.Mailboxes}, err
	}
	return queue.New(j, d)
}

// NewQueue is RegisterQueue for a running node. It also sets the fields of d that the Host provides.
func (s *Store) NewQueue(d queue.Deps) *queue.Queue {
	h, state := s.h, s.h.Company.State()
	d.Self, d.Zone, d.Rand, d.Clock = h.Offices.Self(), h.Company.TimeZone, h.Env.Random, queueClock{h.Env.Now, h.Lifecycle.Began}
	d.Host = func() string { return h.Config.Host }
	d.Member = func(id mesh.NodeID) bool {
		x, ok := state.Node(id)
		return ok && (x.Member() || twins.IsRejoining(state, x, h.Now()))
	}
	d.Translate = func(reader, text string) string {
		if u, ok := state.Login(reader); ok {
			return h.Notify.Language(u.Mailbox).Translate(text)
		}
		return h.Company.Language().Translate(text)
	}
	d.Foreign = func(reader string) bool {
		a, err := mesh.ParseAddress(reader)
		return err != nil || state.Resolve(a).Kind != domain.Inside
	}
	return RegisterQueue(s.Journal, d)
}

// queueClock implements queue.Clock. Ages use the monotonic clock, and dates use the wall clock.
type queueClock struct {
	now   func() time.Time
	began time.Time
}

// Elapsed implements queue.Clock: it returns the monotonic time since the clock was created.
func (c queueClock) Elapsed() time.Duration { return time.Since(c.began) }

// Now implements queue.Clock: it returns the wall-clock time.
func (c queueClock) Now() time.Time { return c.now() }

// MailLog records what happens to queued messages.
type MailLog struct {
	State   *domain.Machine
	History *tracking.History
	// RecordInvitation receives the events of calendar messages, which are not added to History.
	RecordInvitation func(queue.Event)
	Log              *slog.Logger
}

// Record implements queue.Deps.Event. It writes one line to the log for each event.
func (l MailLog) Record(e queue.Event) {
	if e.Result.Outcome == transport.Taken {
		if e.Dest.Scope == transport.ScopeGateway {
			return // the gateway was polled and has no result yet
		}
		e.Result.By = l.State.NodeName(e.Result.Home)
	}
	if calendars.Ours(e.ID) {
		l.RecordInvitation(e)
	} else {
		step := tracking.Step{Action: e.What, To: []string{e.Recipient}, By: e.Result.By, Detail: e.Result.Text}
		l.History.Add(step.Of(e.ID, e.Original))
	}
	l.Log.LogAttrs(context.Background(), slog.LevelInfo, e.What, slog.String("msg_id", e.ID.String()), slog.String("queue", e.Queue.String()),
		slog.String("dest", e.Dest.String()), slog.String("rcpt", e.Recipient), slog.Int("code", e.Result.Code),
		slog.String("text", e.Result.Text), slog.String("by", e.Result.By), slog.String("waited", e.Waited.Round(time.Millisecond).String()))
}
