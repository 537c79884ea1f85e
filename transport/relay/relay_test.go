package relay

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

type (
	ctx  = context.Context
	conn = Conn
)

const (
	origin mesh.NodeID = 1
	gw1    mesh.NodeID = 2
	gw2    mesh.NodeID = 3
)

var toGateway = transport.Destination{Scope: transport.ScopeGateway}

func far(a string) transport.Recipient { return transport.Recipient{Address: a} }

func user(a string) transport.Recipient {
	r := transport.Recipient{Address: a}
	copy(r.Mailbox[:], a)
	return r
}

func (w *world) quiet() (bad []string) {
	for id, n := range w.nodes {
		rows, err := n.q.List()
		if err != nil {
			w.t.Fatal(err)
		}
		for _, r := range rows {
			bad = append(bad, fmt.Sprintf("node %d still has %+v", id, r))
		}
	}
	return bad
}

// outsideRun sends three external messages from one origin, crashes the victim at a crash point, and reports whether
// that point was reached.
func outsideRun(t *testing.T, victim mesh.NodeID, crashAt int, down time.Duration) (met bool) {
	met = true
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, origin, gw1, gw2)
		w.gateways = []mesh.NodeID{gw1, gw2}
		w.victim, w.crashAt = victim, crashAt
		for _, n := range []mesh.NodeID{origin, gw1, gw2} {
			w.nodes[n].start()
		}
		for i := range byte(3) {
			w.nodes[origin].accept(i, toGateway, far("x@a.example"), far("y@b.example"))
		}
		select {
		case <-w.crash:
			w.nodes[victim].kill()
			time.Sleep(down)
			w.nodes[victim].start()
		case <-time.After(time.Minute):
			met = false // the run has fewer crash points
		}
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		w.mu.Lock()
		for i := range 3 {
			for _, a := range []string{"x@a.example", "y@b.example"} {
				k := fmt.Sprintf("%d %s", i, a)
				// A gateway that went down before responding may have accepted the message.
				if n := w.sent[k]; n != 1 && (n != 2 || victim != gw1 || down < time.Minute) {
					t.Errorf("crash of %d at %d, down %v: %s was sent %d times", victim, crashAt, down, k, n)
				}
			}
		}
		w.mu.Unlock()
		if t.Failed() {
			t.Log(strings.Join(w.trace, "\n"))
		}
		for _, bad := range w.quiet() {
			t.Errorf("crash of %d at %d, down %v: %s", victim, crashAt, down, bad)
		}
		for _, n := range w.nodes {
			n.kill()
		}
	})
	return met
}

func TestExternalMailIsSentOnceUnlessGatewayStaysDown(t *testing.T) {
	for _, victim := range []mesh.NodeID{origin, gw1} {
		k := 0
		for ; ; k++ {
			met := outsideRun(t, victim, k, time.Second)
			if outsideRun(t, victim, k, 10*time.Minute); t.Failed() {
				return
			}
			if !met {
				break
			}
		}
		if k < 10 {
			t.Fatalf("only %d points", k)
		}
	}
}

// A gateway dies with an accepted but unsent message. Another gateway sends it only once the first counts as lost.
func TestMailAtLostGatewayIsSentByAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, origin, gw1, gw2)
		w.gateways = []mesh.NodeID{gw1, gw2}
		for _, n := range []mesh.NodeID{origin, gw1, gw2} {
			w.nodes[n].start()
		}
		w.shut = true // external hosts defer all mail
		w.nodes[origin].accept(1, toGateway, far("x@a.example"))
		time.Sleep(10 * time.Second)
		w.nodes[gw1].kill()
		w.mu.Lock()
		w.shut = false
		w.mu.Unlock()
		time.Sleep(time.Hour)
		if got := w.tried(); len(got) != 0 {
			t.Fatal("sent by whom?", got)
		}
		w.mu.Lock()
		w.lost = gw1
		w.mu.Unlock()
		w.nodes[origin].q.Reroute()
		time.Sleep(time.Hour)
		if diff := cmp.Diff(map[string]int{"1 x@a.example": 1}, w.tried()); diff != "" {
			t.Error(diff)
		}
		delete(w.nodes, gw1)
		if bad := w.quiet(); bad != nil {
			t.Error(bad)
		}
		w.nodes[origin].kill()
		w.nodes[gw2].kill()
	})
}

// homes starts an origin and one home whose delivery results come from f.
func homes(t *testing.T, f func(env transport.Envelope, r transport.Recipient, text string) transport.Result) (*world, *node) {
	w := newWorld(t, origin, gw1)
	w.nodes[gw1].home = func(env transport.Envelope, rcpts []transport.Recipient, body *log.Draft) ([]transport.Result, error) {
		br, err := body.Open()
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(br)
		if err != nil {
			return nil, err
		}
		var rs []transport.Result
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, r := range rcpts {
			rs = append(rs, f(env, r, string(text)))
		}
		return rs, nil
	}
	w.nodes[origin].start()
	w.nodes[gw1].start()
	return w, w.nodes[origin]
}

func TestMessagesToAHomeArriveInOrderWithATrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		w, o := homes(t, func(env transport.Envelope, r transport.Recipient, text string) transport.Result {
			got = append(got, fmt.Sprintf("%d %s hops %d %s", env.ID[0], r.Address, env.Hops, text[strings.Index(text, "Subject"):]))
			if !strings.HasPrefix(text, "Received: from n1.ours.example by n2.ours.example with QUIC\r\n\tid ") {
				t.Error(text)
			}
			return transport.Result{Outcome: transport.Delivered}
		})
		dest := transport.Destination{Scope: transport.ScopeNode, Node: gw1}
		var want []string
		for i := range byte(200) {
			o.accept(i, dest, user("bob@ours.example"))
			want = append(want, fmt.Sprintf("%d bob@ours.example hops 1 Subject: %d\r\n\r\nbody of %d\r\n", i, i, i))
		}
		synctest.Wait()
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
		time.Sleep(time.Minute)
		if bad := w.quiet(); bad != nil {
			t.Error(bad)
		}
		o.kill()
		w.nodes[gw1].kill()
	})
}

func TestDeferralDoesNotBlockStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		full := true
		w, o := homes(t, func(env transport.Envelope, r transport.Recipient, _ string) transport.Result {
			if full && env.ID[0] == 1 && r.Address == "bob@ours.example" {
				return transport.Result{Outcome: transport.Deferred, Code: 452, Enhanced: "4.2.2", Text: "full"}
			}
			if r.Address == "bob@ours.example" {
				got = append(got, fmt.Sprint(env.ID[0]))
			}
			return transport.Result{Outcome: transport.Delivered}
		})
		look := func(want ...string) {
			t.Helper()
			synctest.Wait()
			w.mu.Lock()
			defer w.mu.Unlock()
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
			full = false
		}
		for i := range byte(4) {
			o.accept(i, toHome, user("bob@ours.example"), user("carl@ours.example"))
		}
		look("0", "2", "3")
		time.Sleep(2 * time.Minute)
		look("0", "2", "3", "1")
		if bad := w.quiet(); bad != nil {
			t.Error(bad)
		}
		o.kill()
		w.nodes[gw1].kill()
	})
}

func TestMovedNamesTheHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, o := homes(t, func(transport.Envelope, transport.Recipient, string) transport.Result {
			return transport.Result{Outcome: transport.Moved}
		})
		src := &oneLeg{leg: &transport.Leg{Envelope: transport.Envelope{ID: transport.MessageID{1}, EntryNode: origin,
			Origin: transport.OriginSubmission},
			Rcpts: []transport.Recipient{user("bob@ours.example")}, Body: text("Subject: x\r\n\r\n")}}
		if err := o.r.Carry(t.Context(), transport.Destination{Scope: transport.ScopeNode, Node: gw1}, src); err != nil {
			t.Fatal(err)
		}
		want := []transport.Result{{Outcome: transport.Moved, Home: 9, Version: 4, By: "n2.ours.example"}}
		if diff := cmp.Diff(want, src.results); diff != "" {
			t.Error(diff)
		}
		o.kill()
		w.nodes[gw1].kill()
	})
}

type oneLeg struct {
	leg     *transport.Leg
	results []transport.Result
}

func (o *oneLeg) Next(ctx) (*transport.Leg, error) {
	if o.leg == nil {
		return nil, io.EOF
	}
	l := o.leg
	o.leg = nil
	return l, nil
}
func (o *oneLeg) Finish(_ *transport.Leg, rs []transport.Result) { o.results = rs }

type text string

func (x text) Size() int64 { return int64(len(x)) }
func (x text) Open() (transport.BodyReader, error) {
	return struct {
		*strings.Reader
		io.Closer
	}{strings.NewReader(string(x)), io.NopCloser(nil)}, nil
}

// A large message takes minutes on a slow or shared link. Neither side times out while data is moving.
func TestLargeMessageCrossesSlowLinkInOneAttempt(t *testing.T) {
	const size, rate = 400 << 10, 4 << 10
	for _, deep := range []bool{false, true} {
		t.Run(fmt.Sprintf("deep buffer %v", deep), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, o := homes(t, func(transport.Envelope, transport.Recipient, string) transport.Result {
					return transport.Result{Outcome: transport.Delivered}
				})
				if deep {
					w.arrives = rate
				} else {
					w.rate = rate
				}
				src := &oneLeg{leg: &transport.Leg{Envelope: transport.Envelope{ID: transport.MessageID{1}, EntryNode: origin,
					Origin: transport.OriginSubmission},
					Rcpts: []transport.Recipient{user("bob@ours.example")}, Body: text(strings.Repeat("0123456789abcd\r\n", size/16))}}
				at := time.Now()
				if err := o.r.Carry(t.Context(), toHome, src); err != nil || len(src.results) != 1 {
					t.Fatal(err, src.results)
				}
				if took, least := time.Since(at), size/rate*time.Second; took < least || took > least+least/20 {
					t.Errorf("took %v, the line %v", took, least)
				}
				o.kill()
				w.nodes[gw1].kill()
			})
		})
	}
}

func TestASilentPeerFailsAfterFiveSecondsAndASlowOneDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		hang := func() { time.Sleep(time.Until(start.Add(time.Minute))) }
		w, o := homes(t, func(transport.Envelope, transport.Recipient, string) transport.Result {
			hang()
			return transport.Result{Outcome: transport.Delivered}
		})
		leg := func() *oneLeg {
			return &oneLeg{leg: &transport.Leg{Envelope: transport.Envelope{ID: transport.MessageID{1}, EntryNode: origin,
				Origin: transport.OriginSubmission},
				Rcpts: []transport.Recipient{user("bob@ours.example")}, Body: text(strings.Repeat("x\r\n", 1<<20))}}
		}
		src := leg()
		at := time.Now()
		if err := o.r.Carry(t.Context(), transport.Destination{Scope: transport.ScopeNode, Node: gw1}, src); err != nil || len(src.results) != 1 {
			t.Fatal(err, src.results)
		}
		if d := time.Since(at); d != time.Minute {
			t.Error(d)
		}
		a, b := newPipe() // the other end neither reads nor writes
		o.r.d.Dial = func(ctx, mesh.NodeID, string) (conn, error) { return a, nil }
		at = time.Now()
		src = leg()
		err := o.r.Carry(t.Context(), transport.Destination{Scope: transport.ScopeNode, Node: gw1}, src)
		if err == nil || time.Since(at).Truncate(time.Second/2) != stallTimeout || src.results != nil {
			t.Error(err, time.Since(at), src.results)
		}
		b.Close()
		o.kill()
		w.nodes[gw1].kill()
	})
}

func TestInvalidLegFramesAreRejected(t *testing.T) {
	ok := func() legFrame {
		return legFrame{Envelope: transport.Envelope{ID: transport.MessageID{1}, From: "a@b.example", EntryNode: origin,
			Origin: transport.OriginSubmission},
			Rcpts: []transport.Recipient{user("bob@ours.example")}}
	}
	member := func(n mesh.NodeID) bool { return n == origin || n == gw1 }
	for name, change := range map[string]func(f *legFrame){
		"no id":                          func(f *legFrame) { f.Envelope.ID = transport.MessageID{} },
		"entered at another node":        func(f *legFrame) { f.Envelope.EntryNode = gw1 },
		"entered at a stranger":          func(f *legFrame) { f.Envelope.EntryNode, f.Envelope.Hops = 77, 1 },
		"goes round":                     func(f *legFrame) { f.Envelope.Hops = 25 },
		"negative hops":                  func(f *legFrame) { f.Envelope.Hops = -1 },
		"unknown origin":                 func(f *legFrame) { f.Envelope.Origin = 9 },
		"no sender address":              func(f *legFrame) { f.Envelope.From = "a@b>\r\nRCPT TO:<x@y" },
		"a recipient twice":              func(f *legFrame) { f.Rcpts = append(f.Rcpts, f.Rcpts[0]) },
		"an outside recipient at a home": func(f *legFrame) { f.Rcpts[0] = far("x@a.example") },
	} {
		t.Run(name, func(t *testing.T) {
			f := ok()
			if bad := f.check(origin, false, member); bad != nil {
				t.Fatal("the control is refused:", bad)
			}
			change(&f)
			if f.check(origin, false, member) == nil {
				t.Error("accepted")
			}
		})
	}
}

func FuzzFrames(f *testing.F) {
	for _, v := range []struct {
		kind byte
		v    any
	}{
		{frameLeg, &legFrame{N: 1, Envelope: transport.Envelope{ID: transport.MessageID{1}, EntryTime: time.Unix(0, 0)},
			Rcpts: []transport.Recipient{user("a@b.example")}, Size: 3}},
		{frameAsk, &askFrame{N: 1, ID: transport.MessageID{1}, Keys: []string{"x"}}},
		{frameResults, &resultsFrame{N: 1, Results: []transport.Result{{Outcome: transport.Relayed}}}},
	} {
		b, err := appendFrame(nil, v.kind, v.v)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte{frameLeg, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bytes.NewReader(b)
		var buf []byte
		for {
			kind, p, err := readFrame(r, buf)
			if err != nil {
				return
			}
			buf = p
			for _, v := range []any{&legFrame{}, &askFrame{}, &resultsFrame{}} {
				if decode(p, v) == nil {
					if l, ok := v.(*legFrame); ok {
						l.check(1, kind == frameOffer, func(mesh.NodeID) bool { return true })
					}
				}
			}
		}
	})
}

var _ Gateway = (*queue.Queue)(nil)
