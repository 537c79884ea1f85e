package publish

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mesh"
)

// memory implements Rows.
type memory struct {
	mu   sync.Mutex
	rows map[string][]byte
}

func (m *memory) Get(key string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rows[key], nil
}

func (m *memory) Scan(prefix string, each func(string, []byte) error) error {
	m.mu.Lock()
	rows := maps.Clone(m.rows)
	m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		if strings.HasPrefix(key, prefix) {
			if err := each(key, rows[key]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *memory) Update(_ context.Context, rows map[string][]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, value := range rows {
		if value == nil {
			delete(m.rows, key)
		} else {
			m.rows[key] = value
		}
	}
	return nil
}

func (m *memory) clone() *memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memory{rows: maps.Clone(m.rows)}
}

// office is a test node. Its gossip is instantaneous.
type office struct {
	*Publisher
	t    *testing.T
	id   mesh.NodeID
	all  map[mesh.NodeID]*office
	disk *memory
	stop func()

	mu       sync.Mutex
	epoch    uint64
	cut      bool // isolated from all other nodes
	plain    bool
	revoked  bool
	received int64                                        // total bytes of responses received
	serve    func(context.Context, net.Conn, mesh.NodeID) // replaces Serve, to simulate a faulty or malicious owner
}

func offices(t *testing.T, n int) []*office {
	all := map[mesh.NodeID]*office{}
	var list []*office
	for i := range n {
		o := &office{t: t, id: mesh.NodeID(i + 1), all: all, disk: &memory{rows: map[string][]byte{}}}
		all[o.id] = o
		list = append(list, o)
	}
	for _, o := range list {
		o.start()
	}
	for _, o := range list {
		o.gossip()
	}
	synctest.Wait()
	t.Cleanup(func() {
		for _, o := range list {
			o.stop()
		}
	})
	return list
}

func get[T any](o *office, v *T) T {
	o.mu.Lock()
	defer o.mu.Unlock()
	return *v
}

func set[T any](o *office, v *T, to T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	*v = to
}

func (o *office) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	p, err := New(Deps{
		Self: o.id, Rows: o.disk, Kinds: map[string]Audience{"busy": Members, "key": Candidates},
		Epoch: func() uint64 { return get(o, &o.epoch) }, Changed: o.gossip,
		Dial: func(_ context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			peer := o.all[to]
			if get(o, &o.cut) || get(peer, &peer.cut) || service != Service {
				return nil, errors.New("nobody is there")
			}
			a, b := net.Pipe()
			wg.Go(func() {
				if lie := get(peer, &peer.serve); lie != nil {
					lie(ctx, b, o.id)
				} else if err := peer.Serve(ctx, o.id, b); err != nil {
					o.t.Logf("%d to %d: %v", to, o.id, err)
				}
			})
			return &counted{a, o}, nil
		},
		Candidate: func(id mesh.NodeID) bool { return !get(o.all[id], &o.all[id].plain) },
		Revoked:   func(id mesh.NodeID) bool { return get(o.all[id], &o.all[id].revoked) },
		Now:       time.Now, Name: func(id mesh.NodeID) string { return fmt.Sprint(id) }, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		o.t.Fatal(err)
	}
	o.Publisher = p
	wg.Go(func() { p.Run(ctx) })
	o.stop = func() { cancel(); wg.Wait() }
}

type counted struct {
	net.Conn
	o *office
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.o.mu.Lock()
	c.o.received += int64(n)
	c.o.mu.Unlock()
	return n, err
}

// gossip exchanges sequence numbers between o and the nodes it can reach, and reports isolated nodes as lost.
func (o *office) gossip() {
	for _, a := range o.all {
		for _, b := range o.all {
			switch {
			case a == b || a.Publisher == nil || b.Publisher == nil:
			case get(a, &a.cut) || get(b, &b.cut):
				a.PeerLost(b.id)
			case a == o || b == o:
				epoch, number := b.Position()
				a.PeerAnnounced(b.id, epoch, number)
			}
		}
	}
}

func (o *office) put(name, data string) {
	o.t.Helper()
	if err := o.Set(o.t.Context(), name, []byte(data)); err != nil {
		o.t.Fatal(err)
	}
}

// has returns o's copy of an owner's publication as name=data, sorted by name.
func (o *office) has(owner *office) (out []string) {
	o.t.Helper()
	synctest.Wait()
	err := o.Scan(owner.id, "", func(name string, x Piece) error {
		out = append(out, name+"="+string(x.Data))
		return nil
	})
	if err != nil {
		o.t.Fatal(err)
	}
	return out
}

func (o *office) wants(owner *office, want ...string) {
	o.t.Helper()
	if diff := cmp.Diff(want, o.has(owner)); diff != "" {
		o.t.Errorf("%d of %d: %s", o.id, owner.id, diff)
	}
}

func runScenario(t *testing.T, n int, f func(t *testing.T, all []*office)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, offices(t, n)) })
}

func TestChangeReachesAllNodes(t *testing.T) {
	runScenario(t, 3, func(t *testing.T, all []*office) {
		a, b, c := all[0], all[1], all[2]
		a.put("busy/anna", "9-10")
		a.put("busy/adam", "never")
		b.put("busy/anna", "said by another office")
		for _, o := range all {
			o.wants(a, "busy/adam=never", "busy/anna=9-10")
			o.wants(b, "busy/anna=said by another office")
		}
		a.put("busy/anna", "11-12")
		if err := a.Remove(t.Context(), "busy/adam"); err != nil {
			t.Fatal(err)
		}
		c.wants(a, "busy/anna=11-12")
		if x, ok := c.Get(a.id, "busy/anna"); !ok || x.Number != 3 || !x.At.Equal(time.Now()) {
			t.Errorf("got %+v, %v", x, ok)
		}
		if _, ok := c.Get(a.id, "busy/adam"); ok {
			t.Error("a removed piece is found")
		}
		before := get(c, &c.received)
		a.put("busy/anna", "11-12")
		if c.has(a); get(c, &c.received) != before {
			t.Error("the same data again was sent")
		}
		if err := a.Set(t.Context(), "cat/anna", nil); err == nil {
			t.Error("a piece of an unknown kind was published")
		}
	})
}

func TestCopyIsReadableAndAgesWhileOwnerIsUnreachable(t *testing.T) {
	runScenario(t, 2, func(t *testing.T, all []*office) {
		a, b := all[0], all[1]
		a.put("busy/anna", "9-10")
		b.wants(a, "busy/anna=9-10")
		time.Sleep(time.Hour)
		if age := time.Since(b.AsOf(a.id)); age != 0 {
			t.Errorf("the copy of an owner that is alive is %v old", age)
		}
		set(a, &a.cut, true)
		a.gossip()
		a.put("busy/anna", "11-12")
		for _, restart := range []bool{false, true} {
			time.Sleep(time.Hour)
			if restart {
				b.stop()
				b.start()
			}
			b.wants(a, "busy/anna=9-10")
		}
		if age := time.Since(b.AsOf(a.id)); age != 2*time.Hour+detectionDelay {
			t.Errorf("the copy is %v old", age)
		}
		set(a, &a.cut, false)
		a.gossip()
		b.wants(a, "busy/anna=11-12")
		if age := time.Since(b.AsOf(a.id)); age != 0 {
			t.Errorf("after the heal the copy is %v old", age)
		}
	})
}

// Gossip may announce a new office many times before there is a route to it.
func TestAnnouncementsDoNotIncreaseBackoff(t *testing.T) {
	runScenario(t, 2, func(t *testing.T, all []*office) {
		a, b := all[0], all[1]
		set(a, &a.cut, true)
		for i := range 8 {
			a.put("busy/anna", fmt.Sprint(i))
			b.PeerAnnounced(a.id, 0, uint64(i+1))
			synctest.Wait()
		}
		set(a, &a.cut, false)
		time.Sleep(minRetry)
		b.wants(a, "busy/anna=7")
	})
}

func TestFullFetchAfterMissingPrunedRemovals(t *testing.T) {
	runScenario(t, 3, func(t *testing.T, all []*office) {
		a, b, c := all[0], all[1], all[2]
		large := strings.Repeat("x", 100_000)
		for i := range 5 { // several frames
			a.put(fmt.Sprintf("busy/stays-%d", i), large)
		}
		a.put("busy/goes", "1")
		b.has(a)
		set(b, &b.cut, true)
		b.gossip()
		if err := a.Remove(t.Context(), "busy/goes"); err != nil {
			t.Fatal(err)
		}
		come := func(n int) int64 {
			for i := range n {
				a.put(fmt.Sprintf("busy/%d", i), "1")
				if err := a.Remove(t.Context(), fmt.Sprintf("busy/%d", i)); err != nil {
					t.Fatal(err)
				}
			}
			before := get(b, &b.received)
			set(b, &b.cut, false)
			b.gossip()
			if diff := cmp.Diff(a.has(a), b.has(a)); diff != "" || len(b.has(a)) != 5 {
				t.Errorf("%d removals later: %s", n, diff)
			}
			return get(b, &b.received) - before
		}
		if n := come(keepRemoved - 1); n > 100_000 {
			t.Errorf("%d bytes were sent for removals that are all remembered", n)
		}
		set(b, &b.cut, true)
		b.gossip()
		if n := come(keepRemoved + 1); n < 500_000 {
			t.Errorf("%d bytes are no full fetch", n)
		}
		if n := len(a.disk.clone().rows); n > keepRemoved+10 {
			t.Errorf("the owner keeps %d rows", n)
		}
		c.wants(a, b.has(a)...)
	})
}

func TestOwnerRollbackLeavesNoStalePieces(t *testing.T) {
	runScenario(t, 2, func(t *testing.T, all []*office) {
		a, b := all[0], all[1]
		a.put("busy/anna", "old")
		old := a.disk.clone()
		a.put("busy/anna", "new")
		a.put("busy/lost", "1")
		b.wants(a, "busy/anna=new", "busy/lost=1")
		a.stop()
		a.disk = old
		a.start()
		for i := range 5 { // beyond its previous highest number
			a.put("busy/adam", fmt.Sprint(i))
		}
		set(a, &a.epoch, 1)
		a.gossip()
		b.wants(a, "busy/adam=4", "busy/anna=old")
	})
}

func TestOnlyCandidatesReceiveCandidatePieces(t *testing.T) {
	runScenario(t, 3, func(t *testing.T, all []*office) {
		a, b, c := all[0], all[1], all[2]
		set(c, &c.plain, true)
		c.Retry()
		a.put("key/1", "secret")
		a.put("busy/anna", "9-10")
		b.wants(a, "busy/anna=9-10", "key/1=secret")
		c.wants(a, "busy/anna=9-10")
		set(c, &c.plain, false)
		c.Retry()
		c.wants(a, "busy/anna=9-10", "key/1=secret")
		set(c, &c.plain, true)
		c.Retry()
		c.wants(a, "busy/anna=9-10")
	})
}

func TestCopyOfRevokedNodeIsDeleted(t *testing.T) {
	runScenario(t, 2, func(t *testing.T, all []*office) {
		a, b := all[0], all[1]
		a.put("busy/anna", "9-10")
		b.wants(a, "busy/anna=9-10")
		set(a, &a.revoked, true)
		b.Retry()
		b.wants(a)
		if !b.AsOf(a.id).IsZero() {
			t.Error("its copy still has an age")
		}
		set(a, &a.revoked, false) // it has joined again
		a.gossip()
		b.wants(a, "busy/anna=9-10")
	})
}

func TestMaliciousOwnerAffectsOnlyItsOwnPieces(t *testing.T) {
	runScenario(t, 3, func(t *testing.T, all []*office) {
		a, liar, c := all[0], all[1], all[2]
		a.put("busy/anna", "true")
		c.wants(a, "busy/anna=true")
		frames := make(chan frame, 1)
		set(liar, &liar.serve, func(_ context.Context, conn net.Conn, _ mesh.NodeID) {
			defer conn.Close()
			var q request
			read(conn, maxRequest, &q)
			f := <-frames
			write(conn, &f)
		})
		for i, name := range []string{"busy/anna", "../" + a.id.String() + "/busy/anna", pieceKey(a.id) + "busy/anna"} {
			n := uint64(i + 1)
			frames <- frame{V: 1, Number: n, Full: true, Private: true,
				Pieces: []piece{{Name: name, Number: 1 << 60, Data: []byte("lie")}, {Name: "x", Gone: true}}}
			c.PeerAnnounced(liar.id, 0, n)
			c.wants(liar, name+"=lie")
			c.wants(a, "busy/anna=true")
		}
		frames <- frame{V: 1, Number: 9, Pieces: []piece{{Name: strings.Repeat("x", MaxName+1)}}}
		c.PeerAnnounced(liar.id, 0, 9)
		c.wants(liar, pieceKey(a.id)+"busy/anna=lie")
		close(frames)
	})
}

func TestInterruptedFetchResumes(t *testing.T) {
	runScenario(t, 2, func(t *testing.T, all []*office) {
		a, b := all[0], all[1]
		set(b, &b.cut, true)
		b.gossip()
		for i := range 20 {
			a.put(fmt.Sprintf("busy/%02d", i), strings.Repeat("x", 100_000))
		}
		set(a, &a.epoch, 1) // a full fetch
		// The connection breaks after every second frame.
		set(a, &a.serve, func(ctx context.Context, conn net.Conn, peer mesh.NodeID) {
			a.Serve(ctx, peer, &short{Conn: conn, left: 2})
		})
		set(b, &b.cut, false)
		b.gossip()
		synctest.Wait()
		if at := b.AsOf(a.id); !at.Before(time.Now().Add(-detectionDelay + time.Second)) {
			t.Errorf("half a copy is current as of %v", at)
		}
		time.Sleep(time.Minute)
		if n := len(b.has(a)); n != 20 {
			t.Errorf("%d of 20 pieces are there", n)
		}
		if n := get(b, &b.received); n > 2_500_000 {
			t.Errorf("%d bytes were sent for 2,000,000", n)
		}
	})
}

// short closes the connection after a number of writes.
type short struct {
	net.Conn
	left int
}

func (s *short) Write(p []byte) (int, error) {
	if s.left--; s.left < 0 {
		s.Close()
		return 0, errors.New("the line is cut")
	}
	return s.Conn.Write(p)
}

func FuzzAnswer(f *testing.F) {
	wire := func(a frame) []byte {
		var b bytes.Buffer
		write(&b, &a)
		return b.Bytes()
	}
	f.Add(wire(frame{V: 1, Epoch: 2, Number: 3, Full: true, More: true,
		Pieces: []piece{{Name: "busy/anna", Number: 3, At: 4, Data: []byte("5")}, {Name: "busy/adam", Gone: true}}}))
	f.Add(wire(frame{}))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := readFrame(bytes.NewReader(b))
		if err != nil {
			return
		}
		if len(a.Pieces) > framePieces {
			t.Fatalf("%d pieces", len(a.Pieces))
		}
		for _, x := range a.Pieces {
			if x.Name == "" || len(x.Name) > MaxName || len(x.Data) > MaxData {
				t.Fatalf("a piece of %d bytes, its name of %d", len(x.Data), len(x.Name))
			}
			var back piece
			if err := decode(x.row(), &back); err != nil {
				t.Fatalf("a piece that was taken cannot be read from its row: %v", err)
			}
		}
	})
}
