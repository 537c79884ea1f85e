package queuecopies

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
	"posthouse/transport/relay"
)

// world is a company whose offices have real queues and logs. Their carriers and streams are doubles. praha stores hq's
// replicas, and anna's mailbox is at the branch-only office plzen.
type world struct {
	t                      *testing.T
	hq, praha, brno, plzen *office
	offices                map[mesh.NodeID]*office

	areReplicasOff, isHomeUp, isHomeSlow, isStolen atomic.Bool
	lost                                           sync.Map // by mesh.NodeID
	streamBytes                                    atomic.Int64

	isOutageUnnoticed atomic.Bool

	mu        sync.Mutex
	delivered []string // "subject to address"
}

// forgeryFinder implements relay.Senders. No office may use the envelope sender forgedSender.
type forgeryFinder struct{ relay.Senders }

const forgedSender = "director@company.test"

func (forgeryFinder) Check(
	_ context.Context, office mesh.NodeID, _ uint64, env *transport.Envelope, _ []transport.Recipient, body *log.Draft,
) (*log.Draft, error) {
	if env.From == forgedSender {
		env.Unverified = transport.UnverifiedSender{Address: env.From, Office: office}
	}
	return body, nil
}

type office struct {
	*parttest.Office
	w *world
	s atomic.Pointer[Service] // nil while it is stopped or runs without the service
	// markSeq is the end of its trail, and forgottenFrom the first mark of an abandoned history, or 0.
	markSeq, forgottenFrom atomic.Uint64
}

var (
	anna     = transport.Recipient{Mailbox: mesh.MailboxID{1}, Address: "anna@company.test"}
	boss     = transport.Recipient{Mailbox: mesh.MailboxID{2}, Address: "boss@company.test"}
	customer = transport.Recipient{Address: "customer@example.net"}
)

func run(t *testing.T, body func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, offices: map[mesh.NodeID]*office{}}
		add := func(double *parttest.Office) *office {
			w.offices[double.ID] = &office{Office: double, w: w}
			return w.offices[double.ID]
		}
		w.brno = add(parttest.NewOffice(t)) // the master
		w.hq = add(w.brno.AddOffice("main", true))
		w.praha = add(w.brno.AddOffice("praha", true))
		w.plzen = add(w.brno.AddOffice("plzen", false))
		for _, o := range w.offices {
			o.start(true)
		}
		settle()
		body(w)
	})
}

func settle() { wait(20 * time.Second) }

func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) AreOn() bool                     { return !w.areReplicasOff.Load() }
func (w *world) PlaceOf(mesh.NodeID) mesh.NodeID { return w.praha.ID }

func (w *world) IsLost(id mesh.NodeID) bool {
	_, isLost := w.lost.Load(id)
	return isLost
}

func (o *office) Extend(context.Context) (link.Mark, error) {
	return link.Mark{Seq: o.markSeq.Add(1)}, nil
}

func (o *office) Contains(m link.Mark) bool {
	return o.forgottenFrom.Load() == 0 || m.Seq < o.forgottenFrom.Load()
}

// slowToNotice takes every office for reachable while world.isOutageUnnoticed is set.
type slowToNotice struct {
	part.Offices
	w *world
}

func (s slowToNotice) IsReachable(id mesh.NodeID) bool {
	return s.w.isOutageUnnoticed.Load() || s.Offices.IsReachable(id)
}

// start starts the office. Without the service, it neither updates nor reads copies.
func (o *office) start(hasService bool) {
	w := o.w
	vetter := relay.New(relay.Deps{
		Member:   func(id mesh.NodeID) bool { return w.offices[id] != nil },
		LoggedIn: func(peer mesh.NodeID, _ string) bool { return peer != w.plzen.ID },
	})
	host := o.Host()
	host.Offices = slowToNotice{host.Offices, w}
	s := New(host, Deps{
		Replicas:          w,
		Trail:             func() Trail { return o },
		IsCurrent:         func() bool { return true },
		Vet:               vetter.Vet,
		Senders:           forgeryFinder{},
		IsStolen:          func(*domain.Machine, *domain.Node) bool { return w.isStolen.Load() },
		FollowsWithdrawal: func(_ *domain.Machine, env *transport.Envelope) bool { return env.Login == "leaver@company.test" },
	})
	s.sender.open = o.open

	parts := []part.Part{{
		RegisterData: func() { o.Queue = queue.New(o.Journal, o.queueDeps()) },
		Run: []func(context.Context) error{func(ctx context.Context) error {
			_ = o.Queue.Run(ctx)
			return nil
		}},
	}}
	if hasService {
		parts = append(parts, s.Part())
	}
	o.IsCutOff.Store(false)
	o.Start(parts...)
	if hasService {
		o.s.Store(s)
	}
	w.reconnect(o)
}

func (o *office) stop() {
	o.s.Store(nil)
	o.IsCutOff.Store(true)
	synctest.Wait()
	o.Stop()
	o.Disk.Crash(o.w.t)
}

func (w *world) reconnect(o *office) {
	o.IsCutOff.Store(false)
	for _, other := range w.offices {
		if s := other.s.Load(); s != nil {
			s.Part().OnPeerUp(o.ID)
		}
		if s := o.s.Load(); s != nil {
			s.Part().OnPeerUp(other.ID)
		}
	}
}

func (o *office) queueDeps() queue.Deps {
	return queue.Deps{
		Self:    o.ID,
		Carrier: func(transport.Destination) transport.Carrier { return o },
		Route:   o.route,
		Member:  func(mesh.NodeID) bool { return true },
		Domain: func(string) transport.Destination {
			return transport.Destination{Scope: transport.ScopeOutside, Domain: "example.net"}
		},
		Decode:  func(log.Record) (queue.Delivered, error) { return queue.Delivered{}, nil },
		Resolve: func(*transport.Envelope, string) []transport.Bundle { return nil },
		Rand:    rand.Reader,
	}
}

func (o *office) route(r *transport.Recipient) (transport.Destination, bool) {
	if r.Mailbox.IsZero() {
		return transport.Destination{Scope: transport.ScopeOutside, Domain: "example.net"}, false
	}
	return transport.Destination{Scope: transport.ScopeNode, Node: 99}, false
}

// Carry implements transport.Carrier for all destinations.
func (o *office) Carry(ctx context.Context, _ transport.Destination, src transport.Source) error {
	w := o.w
	for {
		if !w.isHomeUp.Load() || o.IsCutOff.Load() {
			return errors.New("unreachable")
		}
		leg, err := src.Next(ctx)
		if err != nil {
			return nil
		}
		if w.isHomeSlow.Load() {
			select {
			case <-time.After(10 * time.Minute):
			case <-ctx.Done():
				return ctx.Err()
			}
		}

		w.mu.Lock()
		for _, r := range leg.Rcpts {
			w.delivered = append(w.delivered, leg.Envelope.EnvID+" to "+r.Path().Local)
		}
		w.mu.Unlock()
		src.Finish(leg, slices.Repeat([]transport.Result{{Outcome: transport.Delivered}}, len(leg.Rcpts)))
	}
}

type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func (o *office) open(ctx context.Context, to mesh.NodeID, _ link.Class) (io.ReadWriteCloser, error) {
	s := o.w.offices[to].s.Load()
	if s == nil || !o.Host().Offices.IsReachable(to) {
		return nil, errors.New("unreachable")
	}
	near, far := net.Pipe()
	go s.holder.serve(ctx, o.ID, far)
	return countingConn{near, &o.w.streamBytes}, nil
}

func textOf(subject string) string {
	return fmt.Sprintf("Subject: %s\r\n\r\n%s\r\n", subject, strings.Repeat("x", 900))
}

// accept queues a message. Its subject is also its EnvID.
func (o *office) accept(subject string, edit func(*queue.Message), to ...transport.Recipient) queue.ID {
	w := o.w
	text := textOf(subject)
	body := o.Journal.NewDraft()
	_, err := body.WriteString(text)
	w.must(errors.Join(err, body.Seal(w.t.Context())))
	structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	w.must(err)

	m := &queue.Message{Body: body, Structure: structure}
	m.Envelope = transport.Envelope{From: "eva@company.test", EnvID: subject, Origin: transport.OriginSubmission, EntryNode: o.ID}
	if edit != nil {
		edit(m)
	}
	var legs []transport.Bundle
	for _, r := range to {
		dest, _ := o.route(&r)
		if len(legs) == 0 || legs[len(legs)-1].Dest != dest {
			legs = append(legs, transport.Bundle{Dest: dest})
		}
		legs[len(legs)-1].Rcpts = append(legs[len(legs)-1].Rcpts, r)
	}
	id, err := o.Queue.Accept(w.t.Context(), m, legs)
	w.must(err)
	return id
}

func (o *office) send(subject string, to ...transport.Recipient) queue.ID {
	id := o.accept(subject, nil, to...)
	settle()
	return id
}

func (w *world) setLost(o *office, isLost bool) {
	if isLost {
		w.lost.Store(o.ID, true)
	} else {
		w.lost.Delete(o.ID)
	}
	w.announce()
}

// announce tells the services that a setting has changed.
func (w *world) announce() {
	for _, o := range w.offices {
		if s := o.s.Load(); s != nil {
			s.Part().OnChange(domain.Change{Parts: domain.Values})
		}
	}
	settle()
}

func (w *world) destroy(o *office) {
	o.stop()
	w.setLost(o, true)
}

func (w *world) reportVersion(o *office, version string) {
	w.hq.Apply(&domain.ReportVersion{Node: o.ID, Version: version, Level: domain.Level})
	settle()
}

func (o *office) compact() {
	for range 2 {
		_, err := o.Journal.Tidy(o.w.t.Context(), journal.TidyOptions{Force: true})
		o.w.must(err)
	}
}

func (o *office) expectCopies(of *office, want int) {
	o.w.t.Helper()
	row, err := o.s.Load().holder.store.origin(of.ID)
	o.w.must(err)
	if row.Waiting != want {
		o.w.t.Errorf("%s has %d copies from %s, want %d", o.Name, row.Waiting, of.Name, want)
	}
}

func (o *office) expectProtected(wantQueued, wantQuarantined int) {
	o.w.t.Helper()
	queued, quarantined, err := o.s.Load().CountProtected(o.w.t.Context())
	o.w.must(err)
	if queued != wantQueued || quarantined != wantQuarantined {
		o.w.t.Errorf("%s counts %d queued and %d quarantined as protected, want %d and %d", o.Name, queued, quarantined,
			wantQueued, wantQuarantined)
	}
}

// queued returns the messages in the office's queue, and checks their content.
func (o *office) queued() (all []queue.Transfer) {
	o.w.must(o.Queue.Export(o.w.t.Context(), func(t *queue.Transfer, body transport.Body) error {
		content, err := body.Open()
		if err != nil {
			return err
		}
		defer content.Close()
		text, err := io.ReadAll(content)
		if string(text) != textOf(t.Envelope.EnvID) {
			o.w.t.Errorf("%s has the text %q", t.Envelope.EnvID, text)
		}
		all = append(all, *t)
		return err
	}))
	return all
}

// expectQueue compares the queue with entries such as "offer to anna held".
func (o *office) expectQueue(want ...string) {
	o.w.t.Helper()
	var got []string
	for _, t := range o.queued() {
		for _, r := range t.Rcpts {
			entry := t.Envelope.EnvID + " to " + r.Path().Local
			if t.Quarantine != "" && !slices.Contains(t.Released, r.Key()) {
				entry += " quarantined"
			} else if slices.Contains(t.Held, r.Key()) {
				entry += " held"
			}
			got = append(got, entry)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		o.w.t.Errorf("the queue of %s has %q, want %q", o.Name, got, want)
	}
}

func (w *world) expectDelivered(want ...string) {
	w.t.Helper()
	w.isHomeUp.Store(true)
	wait(2 * time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.delivered, want) {
		w.t.Errorf("delivered %q, want %q", w.delivered, want)
	}
}
