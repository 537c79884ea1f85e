// Package queue implements the mail queue. It owns each message from acceptance until every
// recipient has a final result, and handles durable legs, retry scheduling and expiry.
//
// intake calls Accept, and relay calls Take for mail that other nodes send through this gateway.
// The queue passes each destination's legs to its Carrier, in order per sender and recipient, records
// the result for each recipient and generates delivery reports when due. It does not route mail (see
// route) and never accesses a mailbox or the network.
//
// DESIGN.md in this directory describes the formats, invariants and crash recovery.
package queue

import (
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// Delivered holds the fields of a KindDeliver record that the queue needs.
type Delivered struct {
	ID        transport.MessageID
	LegSeq    uint64 // 0 if the message was not in this node's queue
	Mailboxes []mesh.MailboxID
}

// Deps holds the queue's dependencies. Functions must be safe for concurrent use and must not call back into the queue.
type Deps struct {
	Self mesh.NodeID
	// Carrier returns the carrier for a destination, or nil if there is none at present.
	Carrier func(transport.Destination) transport.Carrier
	// Route returns a waiting recipient's destination by the current domain state and view. A zero Destination means
	// unknown, and the recipient stays where it is. gone means that the state is current and has no such mailbox.
	Route func(r *transport.Recipient) (dest transport.Destination, gone bool)
	// HomeVersion returns the version of a mailbox's home in the current domain state, or 0 if it is unknown. Optional.
	HomeVersion func(mesh.MailboxID) uint64
	// Resolve routes a report to an address. It returns no bundles if the address does not exist.
	Resolve func(env *transport.Envelope, address string) []transport.Bundle
	// Domain returns the destination of an external address at a gateway.
	Domain func(address string) transport.Destination
	// Full reports whether the destination's node has announced that one of its mailboxes is full. Room does not affect
	// such a mailbox. Optional.
	Full func(transport.Destination, mesh.MailboxID) bool
	// Seen reports whether a destination's node, or any gateway for a gateway destination, appears alive. Such a
	// destination is retried within seconds. Optional.
	Seen func(transport.Destination) bool
	// Member reports whether a node is in the domain state.
	Member func(mesh.NodeID) bool
	// Lost reports whether a gateway was revoked or has long been unreachable, so that other gateways must send the
	// messages that it accepted without reporting an outcome. Optional.
	Lost func(gateway mesh.NodeID) bool
	// GiveBack reports whether Reroute returns the unsent messages that this gateway has accepted from an origin. Optional.
	GiveBack func(origin mesh.NodeID) bool
	// OnReturn is called when a message has been given back or has failed; see Queue.Returned. It must not block. Optional.
	OnReturn func()
	// HoldsTooMuch reports whether Take defers an office's mail with transport.Envelope.Unverified. Optional.
	HoldsTooMuch func(office mesh.NodeID) bool
	// Decode reads a KindDeliver record (mailstore.ReadDelivered).
	Decode func(log.Record) (Delivered, error)
	// Host returns this node's host name, and Postmaster the sender address, for reports.
	Host       func() string
	Postmaster func() string
	// Zone returns the time zone used in the text of reports. The default is the local zone.
	Zone func() *time.Location
	// Translate translates a paragraph of a report into the reader's language. If nil, reports are in English.
	Translate func(reader, text string) string
	// Foreign reports whether a reader is external, and so also gets the English text. Optional.
	Foreign func(reader string) bool
	// Parse parses a generated report. The default is mime.Parse.
	Parse func(r io.ReaderAt, size int64) (*mime.Structure, error)
	// Event is called for each line of the mail log and must not block. Optional.
	Event func(Event)
	// Bounced is called once for each recipient whose delivery fails permanently, unless this node is only the message's
	// gateway. It must not block. Optional.
	Bounced func()
	// Pin returns the records, without bodies, that keep a message after another node has delivered it
	// to the given mailboxes. They are written in one group with the leg's results, and applied first.
	// accepted is the record for Queue.Reread, and now is the queue time. Nil: nothing is kept.
	Pin func(leg *transport.Leg, accepted log.Ref, delivered []mesh.MailboxID, now time.Duration) []log.Entry
	// ConfirmedNow returns the time by other clocks than this node's, or false while there is none to ask. It decides
	// whether a stop was as long as it seems. The default returns the time of Clock.
	ConfirmedNow func(context.Context) (time.Time, bool)

	Rand   io.Reader // crypto/rand.Reader
	Clock  Clock     // nil: the system clock
	Logger *slog.Logger
	Policy Policy
}

// Event is a line of the mail log.
type Event struct {
	What      string // an Outcome's name, "undeliverable", or a manual action: "released", "deleted"
	ID        transport.MessageID
	Queue     ID
	Dest      transport.Destination
	Recipient string // address
	IsHidden  bool   // see transport.Recipient
	Result    transport.Result
	Waited    time.Duration // since acceptance
	// Original is the message that ID is a forwarded copy of, or zero.
	Original transport.MessageID
	// Entered is when another node accepted the message, by that node's clock. It is set only for a carrier's results.
	Entered time.Time
}

// ID is a message's number in this node's queue, as shown to administrators.
type ID uint64

// String returns the ID in decimal.
func (i ID) String() string { return strconv.FormatUint(uint64(i), 10) }

// Message is a message to be accepted.
type Message struct {
	Envelope  transport.Envelope
	Body      *log.Draft // sealed
	Structure *mime.Structure
	Expanded  []Expanded
	// Routes is the value of Queue.Routes before the message was routed, or 0 if routes cannot have changed since.
	Routes uint64
	// Quarantine is transport.Verdict.Quarantine. If it is set, the message is not delivered until Release.
	Quarantine string
	// Held lists the keys of the recipients that start on hold.
	Held []string
	// ThrottledUser is set if they only wait for this user's hourly limit; see Queue.Resume. Quarantine must then be empty.
	ThrottledUser string
	// Once is set if the ID is computed. A message that was already accepted under that ID is not accepted again.
	Once bool
}

// Expanded is a recipient whose "expanded" (or, through a list, "delivered")
// report is due at acceptance: RFC 3461 section 5.2.7.
type Expanded struct {
	Rcpt transport.Recipient
	List bool
}

// Queue is a node's mail queue. It is safe for concurrent use.
type Queue struct {
	j      *journal.Journal
	d      Deps
	policy Policy

	kick        chan struct{} // wakes Run to process toCheck
	maintenance chan struct{} // wakes maintain
	rnd         *lockedRand   // jitter

	heldAtStart map[transport.Destination]bool // by holdAfterAbsence, before any carrier reads it
	dateSettled chan struct{}                  // closed when those holds have ended

	edited map[legID]*edited // used only by Apply, which reuses it for each record

	mu           sync.Mutex
	loaded       bool
	clock        clock
	savedClock   time.Duration // queue time last stored in the view
	dests        map[transport.Destination]*dest
	toCheck      []*dest            // destinations for Run to examine
	timers       timers             // of dests
	running      int                // running carries to external domains
	retrying     int                // those of running whose domain failed last time
	appliedSeq   uint64             // of the last applied record
	lastRows     map[legID]*row     // rows of the last applied record; nil if deleted
	busy         map[legID]int      // LEG records appended, not yet applied
	reportsDue   map[legID]struct{} // legs with a report due
	quarantined  quarantineIndex
	watcher      *watcher                           // nil unless Watch is in effect
	routes       uint64                             // number of route changes; see Reroute
	rerouteDue   bool                               // maintain must reroute all legs
	toReroute    map[legID]struct{}                 // legs to reroute as soon as they are not busy
	toReoffer    map[transport.Destination]struct{} // gateways that could not be asked for outcomes
	windowLegs   int                                // legs in the windows of all destinations
	expiredUntil int64                              // day up to which expired IDs have been deleted

	pendingRecords []pendingRecord // in log order
	lastRecord     *journal.Ticket // of the latest tracked record
	refusedRecords []pendingRecord // rejected by a full disk, to be appended again
	ended          bool            // Run has ended, so records are no longer tracked
	refuseUntil    time.Time       // see Refuse
	lastAccept     *journal.Ticket // ticket of the last ACCEPT record
	recordAdded    chan struct{}
}

// legID identifies a leg on this node.
type legID struct {
	dest transport.Destination
	seq  uint64
}

// New registers the queue with j, which must not be started yet.
func New(j *journal.Journal, d Deps) *Queue {
	q := &Queue{routes: 1,
		j: j, d: d, policy: d.Policy.withDefaults(),
		kick: make(chan struct{}, 1), maintenance: make(chan struct{}, 1), recordAdded: make(chan struct{}, 1),
		rnd:   &lockedRand{r: d.Rand},
		dests: map[transport.Destination]*dest{}, edited: map[legID]*edited{}, lastRows: map[legID]*row{},
		quarantined: quarantineIndex{},
		heldAtStart: map[transport.Destination]bool{},
		dateSettled: make(chan struct{}),
		busy:        map[legID]int{}, reportsDue: map[legID]struct{}{}, toReroute: map[legID]struct{}{},
		toReoffer: map[transport.Destination]struct{}{},
	}
	if q.d.Parse == nil {
		q.d.Parse = mime.Parse
	}
	if q.d.Zone == nil {
		q.d.Zone = func() *time.Location { return time.Local }
	}
	if q.d.Event == nil {
		q.d.Event = func(Event) {}
	}
	if q.d.OnReturn == nil {
		q.d.OnReturn = func() {}
	}
	if q.d.Lost == nil {
		q.d.Lost = func(mesh.NodeID) bool { return false }
	}
	if q.d.Logger == nil {
		q.d.Logger = slog.New(slog.DiscardHandler)
	}
	if q.clock.src = q.d.Clock; q.clock.src == nil {
		q.clock.src = systemClock{time.Now()}
	}
	if q.d.ConfirmedNow == nil {
		q.d.ConfirmedNow = func(context.Context) (time.Time, bool) { return q.clock.src.Now(), true }
	}
	j.Register(q, log.KindAccept, log.KindLeg, log.KindDeliver)
	return q
}

// errLeaving is returned while Refuse is in effect.
var errLeaving = transport.Faultf(451, "4.3.2", "This office is being removed from service, try again later or use another office")

// Refuse rejects new messages until the given time, so that the queue can drain; reports are still generated. It
// returns once all messages accepted earlier are visible to reads. A time in the past ends the refusal.
func (q *Queue) Refuse(ctx context.Context, until time.Time) error {
	q.mu.Lock()
	q.refuseUntil = until
	last := q.lastAccept
	q.mu.Unlock()
	if last == nil {
		return nil
	}
	if err := last.Applied(ctx); !errors.Is(err, transport.ErrNoSpace) { // a rejected record leaves nothing to see
		return err
	}
	return nil
}

// Accept stores a message in one record and returns once that is synced, after which a 250 may be sent. After an error
// the message is not guaranteed to be stored, but with transport.ErrUncertain it may be. A zero Envelope.ID is replaced
// by a random one. A message without recipients is rejected.
func (q *Queue) Accept(ctx context.Context, m *Message, legs []transport.Bundle) (ID, error) {
	t, err := q.accept(ctx, m, legs, acceptMeta{Once: m.Once, Held: m.Held, Throttled: m.ThrottledUser})
	if err != nil {
		return 0, err
	}
	isWithdrawn := false
	if m.Once { // the queue would remember a withdrawn ID, and ignore the retry
		err = t.Synced(ctx)
	} else {
		err = q.waitOrWithdraw(ctx, t.Synced, t, legs)
		isWithdrawn = errors.Is(err, ErrDiskHung)
	}
	switch {
	case isWithdrawn || errors.Is(err, transport.ErrNoSpace):
		return 0, fmt.Errorf("accept message: %w", err)
	case err != nil:
		return 0, fmt.Errorf("accept message: %w: %w", transport.ErrUncertain, err)
	}
	return ID(t.First()), nil
}

// HasAccepted reports whether a message was accepted with Message.Once under the ID in the last 100
// days, even if it has been delivered since. It also settles an Accept that ended with
// transport.ErrUncertain: after false, that message will not be sent.
func (q *Queue) HasAccepted(ctx context.Context, id transport.MessageID) (bool, error) {
	q.mu.Lock()
	last := q.lastAccept
	q.mu.Unlock()
	if last != nil {
		if err := last.Applied(ctx); err != nil && !errors.Is(err, transport.ErrNoSpace) { // a refused record is settled too
			return false, fmt.Errorf("look up message %s: %w", id, err)
		}
	}
	seen, err := q.seenRow(seenKey(id, ""))
	return seen != nil, err
}

// errNoRecipients rejects a message that would otherwise vanish: routing has a bug, or the last recipient was just
// removed.
var errNoRecipients = errors.New("message without recipients")

// accept appends an ACCEPT record, in one group with the records that follow it.
func (q *Queue) accept(ctx context.Context, m *Message, legs []transport.Bundle, meta acceptMeta,
	following ...log.Entry) (*journal.Ticket, error) {
	if !slices.ContainsFunc(legs, func(l transport.Bundle) bool { return len(l.Rcpts) > 0 }) {
		return nil, errNoRecipients
	}
	if m.Envelope.ID.IsZero() {
		if _, err := io.ReadFull(q.d.Rand, m.Envelope.ID[:]); err != nil {
			return nil, fmt.Errorf("choose message id: %w", err)
		}
	}
	meta.V, meta.Envelope, meta.Structure, meta.Quarantine = version, m.Envelope, m.Structure, m.Quarantine
	for _, l := range legs {
		meta.Legs = append(meta.Legs, acceptLeg(l))
	}
	for _, e := range m.Expanded {
		meta.Expands = append(meta.Expands, expandedRcpt(e))
	}
	if err := q.j.Admit(ctx, m.Body.Size()+4096); err != nil {
		return nil, fmt.Errorf("accept message: %w", err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Now().Before(q.refuseUntil) {
		return nil, errLeaving
	}
	meta.Stamp = q.clock.stamp()
	if meta.Routes = m.Routes; meta.Routes == 0 {
		meta.Routes = q.routes
	}
	b, err := encMode.Marshal(&meta)
	if err != nil {
		return nil, fmt.Errorf("accept message: %w", err)
	}
	entry := log.Entry{Kind: log.KindAccept, Meta: b, Body: m.Body, Decoded: &meta}
	t := q.j.Append(append([]log.Entry{entry}, following...)...)
	q.lastAccept = t
	return t, nil
}

// Concurrency and pacing limits.
const (
	maxOutside = 100                   // concurrent carries to external domains
	maxRetries = maxOutside / 2        // of those, to domains that failed last time, so that dead ones cannot block the rest
	burst      = 16                    // carries started at once
	pace       = 20 * time.Millisecond // between bursts
	sweepEvery = 5 * time.Minute       // between checks of message ages
)

// Run delivers messages until ctx ends, then waits for its goroutines. The journal must be started.
func (q *Queue) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := q.begin(); err != nil {
		return err
	}
	wg.Go(func() { q.watchRecords(ctx) })
	held, err := q.holdAfterAbsence(ctx)
	if err != nil && ctx.Err() == nil {
		q.d.Logger.Error("review the queue after a long stop", "err", err)
	}
	if len(held) > 0 {
		wg.Go(func() { q.settleAfterAbsence(ctx, held) })
	}
	wg.Go(func() { q.maintain(ctx) })
	q.poke(q.maintenance)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-q.kick:
		case <-timer.C:
		}
		starts, wait := q.dueDestinations()
		for _, d := range starts {
			wg.Go(func() { q.carry(ctx, d) })
		}
		if wait >= 0 {
			timer.Reset(wait)
		}
	}
}

// begin schedules a scan of every destination, in key order.
func (q *Queue) begin() error {
	defer q.mu.Unlock()
	if err := q.lock(); err != nil {
		return err
	}
	q.clock.now()
	for _, d := range q.sortedDestinations() {
		q.rewind(d)
		q.recheck(d)
	}
	return nil
}

// sortedDestinations returns all destinations in key order. The caller holds q.mu.
func (q *Queue) sortedDestinations() []*dest {
	ds := slices.Collect(maps.Values(q.dests))
	slices.SortFunc(ds, func(a, b *dest) int { return slices.Compare(destKey(a.key), destKey(b.key)) })
	return ds
}

// dueDestinations examines the destinations that changed or whose timer fired. It returns those to start and the time
// until the next check, which is negative if no timer is pending.
func (q *Queue) dueDestinations() (starts []*dest, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.clock.now()
	for len(q.timers) > 0 && q.timers[0].at <= now {
		d := heap.Pop(&q.timers).(timer).d
		d.timer = 0
		q.recheck(d)
	}
	check := q.toCheck
	q.toCheck = nil
	var later []*dest
	for _, d := range check {
		d.listed = false
		if d.running || d.counts.Waiting == 0 || q.d.Carrier(d.key) == nil {
			if d.idle() && q.dests[d.key] == d {
				delete(q.dests, d.key)
				d.signal()
			}
			continue
		}
		if at := q.next(d, now); at > now {
			if at != never && (d.timer == 0 || at < d.timer) {
				d.timer = at
				heap.Push(&q.timers, timer{at, d})
			}
			continue
		}
		outside := d.key.Scope == transport.ScopeOutside
		retry := outside && d.failures > 0
		if len(starts) == burst || outside && q.running >= maxOutside || retry && q.retrying >= maxRetries {
			d.listed = true
			later = append(later, d)
			continue
		}
		if outside {
			q.running++
		}
		if d.retrying = retry; retry {
			q.retrying++
		}
		d.running = true
		starts = append(starts, d)
	}
	q.toCheck = append(q.toCheck, later...) // examined after the next burst, or when a carry ends
	if wait = q.untilTimer(now); len(starts) == burst && (wait < 0 || wait > pace) {
		wait = pace
	}
	return starts, wait
}

func (q *Queue) untilTimer(now time.Duration) time.Duration {
	if len(q.timers) == 0 {
		return -1
	}
	return max(q.timers[0].at-now, 0)
}

// recheck schedules d for examination by Run. The caller holds q.mu.
func (q *Queue) recheck(d *dest) {
	if !d.listed {
		d.listed = true
		q.toCheck = append(q.toCheck, d)
	}
	q.poke(q.kick)
}

func (q *Queue) poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// timer is the queue time at which a destination is examined again.
type timer struct {
	at time.Duration
	d  *dest
}

type timers []timer

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].at < t[j].at }
func (t timers) Swap(i, j int)      { t[i], t[j] = t[j], t[i] }
func (t *timers) Push(x any)        { *t = append(*t, x.(timer)) }
func (t *timers) Pop() any          { o := *t; x := o[len(o)-1]; *t = o[:len(o)-1]; return x }

// Wake retries a destination immediately, ignoring its back-off.
func (q *Queue) Wake(dst transport.Destination) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wakeLocked(dst)
}

func (q *Queue) wakeLocked(dst transport.Destination) {
	if d := q.dests[dst]; d != nil {
		d.failures, d.notBefore, d.woken = 0, 0, d.running
		d.isFailing = false
		d.signal()
		q.recheck(d)
	}
}

// PeerUp notifies the queue that a node is reachable. Messages for it are sent immediately, and it is asked for the
// outcomes of the messages that it accepted as a gateway.
func (q *Queue) PeerUp(n mesh.NodeID) {
	q.Wake(transport.Destination{Scope: transport.ScopeNode, Node: n})
	q.Wake(transport.Destination{Scope: transport.ScopeGateway})
	q.Room(transport.Destination{Scope: transport.ScopeGateway, Node: n})
}

// InternetUp notifies the queue that the Internet is reachable again. The back-off of all external domains ends.
// Recipients that a server has deferred keep their schedule.
func (q *Queue) InternetUp() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, d := range q.sortedDestinations() {
		if d.key.Scope == transport.ScopeOutside {
			q.wakeLocked(d.key)
		}
	}
}

// Room notifies the queue that a destination has free space again or has learned of a mailbox. Recipients that it
// deferred or reported as moved become due, in order, except for mailboxes that Deps.Full reports. A spurious call only
// costs an attempt.
func (q *Queue) Room(dst transport.Destination) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if d := q.dests[dst]; d != nil {
		d.room = q.clock.now()
		d.rescan = true
	}
	q.wakeLocked(dst)
}

// RoomHere notifies the queue that this node's disk has free space again. All destinations are retried, because results
// can be recorded again.
func (q *Queue) RoomHere() {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.clock.now()
	for _, d := range q.sortedDestinations() {
		if d.key.Scope == transport.ScopeLocal {
			d.room, d.rescan = now, true
		}
		q.wakeLocked(d.key)
	}
	q.poke(q.maintenance) // reports may have waited too
}

// lockedRand is a source of jitter that is safe for concurrent use.
type lockedRand struct {
	mu sync.Mutex
	r  io.Reader
}

// float returns a number in [0,1).
func (l *lockedRand) float() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var b [8]byte
	if _, err := io.ReadFull(l.r, b[:]); err != nil {
		return 0.5 // harmless, as this is only jitter
	}
	return float64(binary.BigEndian.Uint64(b[:])>>11) / (1 << 53)
}
