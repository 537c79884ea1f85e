package queueadmin

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// world is a company whose offices have real queues. hq is the gateway, praha another candidate, and plzen a branch-only office.
// The Internet defers all mail until isAccepting is set.
type world struct {
	t                *testing.T
	hq, praha, plzen *office
	console          *office // where the administrator works

	isAccepting, isSlow atomic.Bool

	mu   sync.Mutex
	sent []string
}

type office struct {
	*parttest.Office
	w *world
	m *Manager
}

// run starts the offices. Those that are named lack the call for orders, like release 1.6.
func run(t *testing.T, body func(w *world), older ...string) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		w.hq = &office{Office: parttest.NewOffice(t), w: w}
		w.praha = &office{Office: w.hq.AddOffice("praha", true), w: w}
		w.plzen = &office{Office: w.hq.AddOffice("plzen", false), w: w}
		for _, o := range w.offices() {
			o.start(slices.Contains(older, o.Name))
		}
		w.console = w.hq
		body(w)
	})
}

func (w *world) offices() []*office { return []*office{w.hq, w.praha, w.plzen} }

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

func (*world) ManagesUsers(context.Context, ...string) (some, all bool) { return true, true }
func (*world) IsDiskFull(mesh.NodeID) bool                              { return false }
func (*world) FullMailboxes() map[mesh.MailboxID]int                    { return map[mesh.MailboxID]int{} }

func (*world) MailRankCheck(context.Context) func(string, []string, bool) error {
	return func(string, []string, bool) error { return nil }
}

func (*world) Act(context.Context, mesh.NodeID, queue.Action, map[transport.MessageID][]string) error {
	return nil
}

func (*world) OutdatedHolders(context.Context, []queue.ID) ([]mesh.NodeID, error) { return nil, nil }

func (o *office) start(isOlder bool) {
	o.m = New(o.Host(), Deps{Users: o.w, Space: o.w, Copies: o.w, IsDestinationOnline: func(transport.Destination) bool { return true }})
	p := o.m.QueuePart(func(context.Context, apitypes.QueueSelector) (apitypes.Confirmation, error) {
		return apitypes.Confirmation{}, nil
	})
	if isOlder {
		p.Calls = nil
		p.Tasks = nil
		p.Ops = o.olderOperations()
	}

	deps := queue.Deps{
		Self:    o.ID,
		Carrier: func(transport.Destination) transport.Carrier { return o },
		Route:   func(r *transport.Recipient) (transport.Destination, bool) { return o.route(r.Address), false },
		Member:  func(mesh.NodeID) bool { return true },
		Domain:  domainOf,
		Decode:  func(log.Record) (queue.Delivered, error) { return queue.Delivered{}, nil },
		Resolve: func(*transport.Envelope, string) []transport.Bundle { return nil },
		Rand:    rand.Reader,
	}
	o.Start(p, part.Part{
		RegisterData: func() { o.Queue = queue.New(o.Journal, deps) },
		Run: []func(context.Context) error{func(ctx context.Context) error {
			_ = o.Queue.Run(ctx) // it ends only with ctx
			return nil
		}},
	})
}

// olderOperations change whole messages, and only in this office's queue.
func (o *office) olderOperations() []api.Route {
	list := func(ctx context.Context, s apitypes.QueueSelector) (apitypes.CompanyQueue, error) {
		listed, err := o.m.here(ctx, s)
		for i, e := range listed.Entries {
			if e.Gateway != "" { // 1.6 names the gateway as the destination
				listed.Entries[i].Destination, listed.Entries[i].Gateway = e.Gateway, ""
			}
		}
		return listed, err
	}
	routes := []api.Route{api.OfficeQueue.Handle(list)}
	for action, op := range operations {
		routes = append(routes, op.Handle(func(ctx context.Context, s apitypes.QueueSelector) (int, error) {
			id, err := strconv.ParseUint(s.ID, 10, 64)
			if err != nil || s.Recipients != nil {
				return 0, errors.New("invalid request")
			}
			effects, err := o.Queue.Act(ctx, []queue.ID{queue.ID(id)}, time.Hour, func(queue.Copy) queue.Order {
				return queue.Order{Action: action}
			})
			return len(effects.Changed), err
		}))
	}
	return routes
}

func domainOf(address string) transport.Destination {
	_, name, _ := strings.Cut(address, "@")
	return transport.Destination{Scope: transport.ScopeOutside, Domain: name}
}

func (o *office) route(address string) transport.Destination {
	if o == o.w.hq {
		return domainOf(address)
	}
	return transport.Destination{Scope: transport.ScopeGateway}
}

// Carry implements transport.Carrier, in place of the relay and the SMTP client.
func (o *office) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	for {
		if dest.Scope == transport.ScopeGateway && (o.IsCutOff.Load() || o.w.hq.IsCutOff.Load()) {
			return errors.New("unreachable")
		}
		leg, err := src.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		results, err := o.attempt(ctx, leg)
		if err != nil {
			return err
		}
		for i := range results {
			if results[i].Outcome == transport.Taken {
				results[i].Home = o.w.hq.ID
			}
		}
		src.Finish(leg, results)
	}
}

func (o *office) attempt(ctx context.Context, leg *transport.Leg) ([]transport.Result, error) {
	w := o.w
	var keys []string
	for _, r := range leg.Rcpts {
		keys = append(keys, r.Key())
	}
	if leg.Dest.Scope == transport.ScopeGateway && leg.Dest.Node != 0 {
		return w.hq.Queue.Outcomes(o.ID, leg.Envelope.ID, keys)
	}
	if leg.Dest.Scope == transport.ScopeGateway {
		body, structure := w.hq.draft()
		return w.hq.Queue.Take(ctx, o.ID, leg.Envelope, leg.Rcpts, body, structure)
	}

	if w.isSlow.Load() {
		time.Sleep(2 * time.Minute)
	}
	result := transport.Result{Outcome: transport.Deferred, Code: 450, Text: "later"}
	if w.isAccepting.Load() {
		result = transport.Result{Outcome: transport.Relayed, Code: 250, Text: "ok"}
		w.mu.Lock()
		w.sent = append(w.sent, keys...)
		w.mu.Unlock()
	}
	return slices.Repeat([]transport.Result{result}, len(keys)), nil
}

func (o *office) draft() (*log.Draft, *mime.Structure) {
	const text = "Subject: offer\r\n\r\nHello\r\n"
	body := o.Journal.NewDraft()
	_, err := body.WriteString(text)
	o.w.must(errors.Join(err, body.Seal(o.w.t.Context())))
	structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	o.w.must(err)
	return body, structure
}

var messageID = transport.MessageID{1}

// submit queues the message, as one that has entered at entry. If that is another office, it is on hold, as after a takeover.
func (o *office) submit(entry *office, to ...string) {
	m := &queue.Message{Envelope: transport.Envelope{ID: messageID, From: "eva@company.test", EntryNode: entry.ID}}
	m.Body, m.Structure = o.draft()
	leg := transport.Bundle{Dest: o.route(to[0])}
	for _, address := range to {
		leg.Rcpts = append(leg.Rcpts, transport.Recipient{Address: address})
	}
	if entry != o {
		m.Held = to
	}
	_, err := o.Queue.Accept(o.w.t.Context(), m, []transport.Bundle{leg})
	o.w.must(err)
	wait(5 * time.Second)
}

// act performs an action on the row of an office that shows a recipient.
func (w *world) act(action queue.Action, at *office, recipient string) error {
	w.t.Helper()
	entries, err := at.m.ListLocal(w.t.Context())
	w.must(err)
	for _, e := range entries {
		if shown := addresses(e.Recipients); slices.Contains(shown, recipient) {
			ctx := apitypes.WithActor(w.t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
			_, err := w.console.m.handler(action)(ctx, apitypes.QueueSelector{Office: at.Name, ID: e.ID, Recipients: shown})
			return err
		}
	}
	w.t.Fatalf("%s has no row for %s", at.Name, recipient)
	return nil
}

// expectQueued checks the recipients that have not ended, each as "office address state".
func (w *world) expectQueued(want ...string) {
	w.t.Helper()
	var got []string
	for _, o := range w.offices() {
		entries, err := o.m.ListLocal(w.t.Context())
		w.must(err)
		for _, e := range entries {
			for _, r := range e.Recipients {
				if r.State != "done" {
					got = append(got, o.Name+" "+r.Address+" "+r.State)
				}
			}
		}
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("queued: %q, want %q", got, want)
	}
}

// expectSent lets the Internet accept mail for three hours, and checks all that it has received.
func (w *world) expectSent(want ...string) {
	w.t.Helper()
	w.isAccepting.Store(true)
	wait(3 * time.Hour)
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := slices.Sorted(slices.Values(w.sent)); !slices.Equal(got, want) {
		w.t.Errorf("sent: %q, want %q", got, want)
	}
}

func (w *world) expectError(err error, code, text string) {
	w.t.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != code || !strings.Contains(e.Text, text) {
		w.t.Errorf("got %v, want %s with %q", err, code, text)
	}
}
