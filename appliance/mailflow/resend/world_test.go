package resend

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// In these tests hq relays mail to Eva and Jan, whose home is plzen at first.
const (
	hq mesh.NodeID = iota + 1
	plzen
	brno
)

var (
	eva, jan = mesh.MailboxID{'e'}, mesh.MailboxID{'j'}
	names    = map[mesh.MailboxID]string{eva: "eva", jan: "jan"}
)

type placement struct {
	office  mesh.NodeID
	version uint64
}

type world struct {
	t       testing.TB
	offices map[mesh.NodeID]*office
	hq      *office
}

// office has a real journal, queue and Service. Its mailboxes are lists of subjects. Each office has its own
// view of the homes, so that it can learn of a failover late.
type office struct {
	*parttest.Office
	w                          *world
	s                          *Service
	stop                       func()
	isOlder                    atomic.Bool // it runs a release without this package
	isOff                      atomic.Bool // replicas are off
	isFull                     atomic.Bool // its mailboxes defer mail
	free                       atomic.Int64
	slowness                   atomic.Int64 // of each reply to a delivery
	awaitsRestore, hasDiverged atomic.Bool
	// failing is a mailbox whose takeover fails.
	failing atomic.Pointer[mesh.MailboxID]

	mu       sync.Mutex
	homes    map[mesh.MailboxID]placement
	ids      map[delivery]bool
	received []string // including repeats, as "eva subject"
	events   []string
	offered  int
}

const diskBytes = 100 << 30

func run(t *testing.T, f func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, o := range w.offices {
			o.Disk.Options.Log.SegmentSize = 4 << 10
			o.Disk.Options.View.Statfs = func(string) (kv.FS, error) { return kv.FS{Total: diskBytes, Free: o.free.Load()}, nil }
			o.free.Store(diskBytes)
		}
		for _, o := range w.offices {
			o.start()
			defer func() { o.stop() }()
		}
		f(t, w)
	})
}

func newWorld(t testing.TB) *world {
	w, first := &world{t: t, offices: map[mesh.NodeID]*office{}}, parttest.NewOffice(t)
	for _, o := range []*parttest.Office{first, first.AddOffice("plzen", false), first.AddOffice("brno", false)} {
		w.offices[o.ID] = &office{Office: o, w: w,
			homes: map[mesh.MailboxID]placement{eva: {plzen, 1}, jan: {plzen, 1}}, ids: map[delivery]bool{}}
	}
	for m, name := range names {
		first.Apply(&domain.CreateUser{User: domain.User{ID: mesh.ID(m), Mailbox: m, Address: name + "@" + parttest.Domain, Home: plzen}})
	}
	w.hq = w.offices[hq]
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (o *office) start() { o.startOn(o.Disk.Open(o.w.t)) }

func (o *office) startOn(j *journal.Journal) {
	o.Journal, o.Rows = j, rows.New(j, o.Env.Now)
	o.s = New(o.Host(), Deps{Home: o.Home, HasReplicas: func() bool { return !o.isOff.Load() }, IsCurrent: func() bool { return true },
		Carrier: func(transport.Destination) transport.Carrier { return o },
		PrepareMailbox: func(_ context.Context, m mesh.MailboxID) (bool, error) {
			if failing := o.failing.Load(); failing != nil && *failing == m {
				return false, errors.New("the takeover failed")
			}
			return true, nil
		},
		AwaitsRestore:   func(context.Context, mesh.MailboxID) bool { return o.awaitsRestore.Load() },
		MayHaveDiverged: func(mesh.MailboxID) bool { return o.hasDiverged.Load() },
		Delivered: func(id transport.MessageID, m mesh.MailboxID) (bool, error) {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.offered++
			return o.ids[delivery{id, m}], nil
		},
		BeforeResend: func(context.Context, map[transport.MessageID][]mesh.MailboxID) error { return nil }})
	deps := queue.Deps{Self: o.ID, Carrier: func(transport.Destination) transport.Carrier { return o }, Route: o.route,
		Member: func(mesh.NodeID) bool { return true }, Rand: rand.Reader, Clock: clock{o, time.Now()},
		Event: func(e queue.Event) {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.events = append(o.events, e.What)
		}}
	var tasks []func(context.Context) error
	if o.Serve(); !o.isOlder.Load() {
		p := o.s.Part()
		p.RegisterData()
		o.Serve(p)
		tasks, deps.Pin = p.Run, o.s.Pin
		deps.Carrier = func(transport.Destination) transport.Carrier { return o.s.Ordered(o) }
	}
	o.Queue = queue.New(j, deps)
	ctx, cancel := context.WithCancel(context.Background())
	o.w.must(j.Start(ctx))
	var wg sync.WaitGroup
	for _, task := range append(tasks, o.Queue.Run) {
		wg.Go(func() { task(ctx) })
	}
	o.stop = func() { cancel(); wg.Wait() }
}

func (o *office) crash() {
	o.stop()
	o.Disk.Crash(o.w.t)
}

type clock struct {
	*office
	started time.Time
}

func (c clock) Elapsed() time.Duration { return time.Since(c.started) }

func (o *office) Now() time.Time { return o.Env.Now() }

func (o *office) Home(m mesh.MailboxID) (mesh.NodeID, uint64, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p, ok := o.homes[m]
	return p.office, p.version, ok
}

func (o *office) route(r *transport.Recipient) (transport.Destination, bool) {
	home, _, _ := o.Home(r.Mailbox)
	if home == o.ID {
		return transport.Destination{Scope: transport.ScopeLocal}, false
	}
	return transport.Destination{Scope: transport.ScopeNode, Node: home}, false
}

// Carry delivers from this office to the mailboxes at the destination.
func (o *office) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	to := o
	if dest.Scope == transport.ScopeNode {
		to = o.w.offices[dest.Node]
	}
	for !to.IsCutOff.Load() {
		leg, err := src.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if to.IsCutOff.Load() {
			break
		}
		results, err := to.deliver(leg)
		if err != nil {
			return err
		}
		time.Sleep(time.Duration(to.slowness.Load()))
		src.Finish(leg, results)
	}
	return errors.New("the line is cut")
}

func (o *office) deliver(leg *transport.Leg) (results []transport.Result, err error) {
	body, err := leg.Body.Open()
	if err != nil {
		return nil, err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	subject, _, _ := strings.Cut(strings.TrimPrefix(string(text), "Subject: "), "\r\n")
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range leg.Rcpts {
		result := transport.Result{Outcome: transport.Delivered, Code: 250}
		switch {
		case o.homes[r.Mailbox].office != o.ID:
			result = transport.Result{Outcome: transport.Moved, Code: 451}
		case o.isFull.Load() || o.awaitsRestore.Load():
			result = transport.Result{Outcome: transport.Deferred, Code: 452}
		default:
			o.ids[delivery{leg.Envelope.ID, r.Mailbox}], o.received = true, append(o.received, r.Address+" "+subject)
		}
		results = append(results, result)
	}
	return results, err
}

// accept queues a message of about 4 KiB at this office.
func (o *office) accept(env transport.Envelope, subject string, to ...mesh.MailboxID) transport.MessageID {
	ctx, body := context.Background(), o.Journal.NewDraft()
	fmt.Fprintf(body, "Subject: %s\r\n\r\n%s", subject, strings.Repeat("text\r\n", 700))
	o.w.must(body.Seal(ctx))
	r, err := body.Open()
	o.w.must(err)
	structure, err := mime.Parse(r, body.Size())
	o.w.must(errors.Join(err, r.Close()))
	var leg transport.Bundle
	for _, m := range to {
		address := names[m]
		leg.Rcpts = append(leg.Rcpts, transport.Recipient{Mailbox: m, Address: address})
	}
	leg.Dest, _ = o.route(&leg.Rcpts[0])
	message := &queue.Message{Envelope: env, Body: body, Structure: structure}
	_, err = o.Queue.Accept(ctx, message, []transport.Bundle{leg})
	o.w.must(err)
	return message.Envelope.ID
}

func (w *world) send(subject string, to ...mesh.MailboxID) transport.MessageID {
	id := w.hq.accept(transport.Envelope{}, subject, to...)
	wait(time.Second)
	return id
}

// replica is what a round has copied.
type replica struct {
	ids map[delivery]bool
	at  time.Time
}

func (w *world) round(from mesh.NodeID) replica {
	o := w.offices[from]
	o.mu.Lock()
	defer o.mu.Unlock()
	return replica{maps.Clone(o.ids), time.Now()}
}

// takeOver makes an office the home of a mailbox. Only that office knows so far.
func (w *world) takeOver(m mesh.MailboxID, to placement, r replica) {
	o := w.offices[to.office]
	w.must(o.Rows.Update(context.Background(), "takeover", func(t *rows.Tx) error {
		return takeover.Put(t, m, &takeover.Record{Version: to.version, At: o.Now().Unix(), AsOf: o.Now().Add(-time.Since(r.at)).Unix()})
	}))
	o.mu.Lock()
	maps.Copy(o.ids, r.ids)
	o.mu.Unlock()
	o.learn(m, to)
}

func (o *office) learn(m mesh.MailboxID, p placement) {
	o.mu.Lock()
	o.homes[m] = p
	o.mu.Unlock()
	o.Queue.Reroute()
	o.s.wake.Notify()
}

func (w *world) failOver(m mesh.MailboxID, to placement, r replica) {
	w.takeOver(m, to, r)
	w.hq.learn(m, to)
	wait(time.Second)
}

func (w *world) expect(at mesh.NodeID, want ...string) {
	w.t.Helper()
	o := w.offices[at]
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.received, want) {
		w.t.Errorf("office %d has received %q, want %q", at, o.received, want)
	}
}

func (w *world) pins() (all []*pin) {
	w.must(eachPage(w.hq.Rows, func(page []*pin) error { all = append(all, page...); return nil }))
	return all
}

func (w *world) expectPins(want int) {
	w.t.Helper()
	if got := len(w.pins()); got != want {
		w.t.Errorf("hq has %d pins, want %d", got, want)
	}
}

func (o *office) compact() {
	for range 2 {
		_, err := o.Journal.Tidy(context.Background(), journal.TidyOptions{Force: true})
		o.w.must(err)
	}
}
