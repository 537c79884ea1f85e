// Package notice exchanges capacity information between nodes: whether a node's disk is full and
// which of its mailboxes are over quota. Peers use it to avoid delivery attempts that would fail.
//
// The information is soft state. Each node keeps one stream open to each reachable peer and sends
// its full state when the stream opens and on every change; the peer discards it when the stream
// ends. Restarts, lost connections and revocations thus need no special handling, and nothing is
// stored on disk.
//
// Notices are advisory, and a peer is trusted only about itself: to ask whether a mailbox is full,
// the caller specifies its home node from the domain state. A false notice costs one attempt or a
// 452 reply. An unknown state means "try".
//
// The package neither moves mail nor triggers delivery; appliance passes changes to the queue.
// transport/DESIGN.md explains why it uses neither publications nor gossip.
package notice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"posthouse/mesh"
)

// Service is the name under which streams are opened.
const Service = "notice/1"

// Facts is the capacity that a node reports about itself.
type Facts struct {
	// Full is set while its disk accepts no new messages.
	Full bool
	// Mailboxes lists up to MaxMailboxes of its mailboxes that are over quota.
	Mailboxes []mesh.MailboxID
	// Room increases when a mailbox that was not over quota gains space for a message that did not fit, so that peers
	// retry their mail for this node.
	Room uint64
}

// Timing of a stream.
const (
	// pause is the minimum interval between frames. Both sides enforce it, so a faster sender is throttled.
	pause = time.Second
	// retry is the delay before a broken stream is reopened. After retries short-lived streams in a row, only PeerUp
	// opens another.
	retry   = 5 * time.Second
	retries = 3
	// Timeouts for opening a stream and sending a frame.
	open  = 10 * time.Second
	write = 10 * time.Second
)

// Deps holds the dependencies of a Board.
type Deps struct {
	// Dial opens a stream to a node. ctx bounds the opening only.
	Dial func(ctx context.Context, node mesh.NodeID, service string) (net.Conn, error)
	// OnNotice is called for each frame from a peer, in order. It must not block. Optional.
	OnNotice func(peer mesh.NodeID, is Facts)
	Name     func(mesh.NodeID) string // display name
	Logger   *slog.Logger
}

// Board holds the notices of this node and its peers. It is safe for concurrent use.
type Board struct {
	d    Deps
	news chan struct{} // wakes Run to process wanted

	mu      sync.Mutex
	own     Facts
	change  chan struct{}                 // closed when own changes
	wanted  []mesh.NodeID                 // peers that need a sending goroutine
	senders map[mesh.NodeID]chan struct{} // signaled when the peer comes up
	heard   map[mesh.NodeID]*heard        // each peer's state, while its stream lasts
}

type heard struct{ facts Facts }

// New returns a Board. Run sends its notices, and Serve receives those of peers.
func New(d Deps) *Board {
	if d.Logger == nil {
		d.Logger = slog.New(slog.DiscardHandler)
	}
	if d.OnNotice == nil {
		d.OnNotice = func(mesh.NodeID, Facts) {}
	}
	return &Board{d: d, news: make(chan struct{}, 1), change: make(chan struct{}),
		senders: map[mesh.NodeID]chan struct{}{}, heard: map[mesh.NodeID]*heard{}}
}

// Set replaces the facts that this node reports. It does not block.
func (b *Board) Set(f Facts) {
	f = f.normalized()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.own.equal(f) {
		return
	}
	b.own = f
	close(b.change)
	b.change = make(chan struct{})
}

// Full reports whether a peer has announced that its disk is full.
func (b *Board) Full(peer mesh.NodeID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.heard[peer]
	return h != nil && h.facts.Full
}

// MailboxFull reports whether a mailbox's home has announced that it is over quota.
func (b *Board) MailboxFull(home mesh.NodeID, m mesh.MailboxID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.heard[home]
	return h != nil && h.facts.has(m)
}

// Own returns the facts that this node reports.
func (b *Board) Own() Facts {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.own
}

// FullMailboxes returns the mailboxes that a peer has announced as over quota.
func (b *Board) FullMailboxes(peer mesh.NodeID) []mesh.MailboxID {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.heard[peer]; h != nil {
		return slices.Clone(h.facts.Mailboxes)
	}
	return nil
}

// PeerUp notifies the board that a node is reachable. It does not block. There is no PeerDown, because the end of a
// stream implies it.
func (b *Board) PeerUp(peer mesh.NodeID) {
	b.mu.Lock()
	up := b.senders[peer]
	if up == nil {
		up = make(chan struct{}, 1)
		b.senders[peer] = up
		b.wanted = append(b.wanted, peer)
	}
	b.mu.Unlock()
	poke(up)
	poke(b.news)
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run sends notices to the peers until ctx ends, then waits for its goroutines.
func (b *Board) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		b.mu.Lock()
		for _, peer := range b.wanted {
			up := b.senders[peer]
			wg.Go(func() { b.keepStream(ctx, peer, up) })
		}
		b.wanted = nil
		b.mu.Unlock()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-b.news:
		}
	}
}

// keepStream keeps a stream to a peer open whenever it is reachable. One goroutine runs it for each peer that has ever
// been up.
func (b *Board) keepStream(ctx context.Context, peer mesh.NodeID, up <-chan struct{}) {
	left := 0
	for {
		var again <-chan time.Time
		if left > 0 {
			again = time.After(retry)
		}
		select {
		case <-ctx.Done():
			return
		case <-up:
			left = retries
		case <-again:
			left--
		}
		began := time.Now()
		err := b.sendFacts(ctx, peer)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > retry { // the peer did not refuse the service
			left = retries
		}
		b.d.Logger.Debug("notices end", "peer", b.d.Name(peer), "err", err)
	}
}

// sendFacts opens a stream and sends this node's facts until the stream ends.
func (b *Board) sendFacts(ctx context.Context, peer mesh.NodeID) error {
	dctx, cancel := context.WithTimeout(ctx, open)
	c, err := b.d.Dial(dctx, peer, Service)
	cancel()
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.Close()
	defer end(nil)
	wg.Go(func() { // the peer never sends, so this read detects the end of the stream
		_, err := io.Copy(io.Discard, io.LimitReader(c, 1))
		end(cmp.Or(err, io.EOF))
	})
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	for {
		b.mu.Lock()
		own, change := b.own, b.change
		b.mu.Unlock()
		p, err := encode(own)
		if err != nil {
			return err
		}
		c.SetWriteDeadline(time.Now().Add(write))
		if _, err := c.Write(p); err != nil {
			return fmt.Errorf("send notices to %s: %w", b.d.Name(peer), err)
		}
		if err := throttle(ctx); err != nil {
			return err
		}
		select {
		case <-change:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// throttle waits for the minimum interval between frames.
func throttle(ctx context.Context) error {
	t := time.NewTimer(pause)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Serve receives a peer's notices until the stream or ctx ends, then closes conn. A peer's newer stream replaces an
// older one.
func (b *Board) Serve(ctx context.Context, peer mesh.NodeID, conn net.Conn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer func() {
		if stop() {
			conn.Close()
		}
	}()
	me := &heard{}
	for first := true; ; first = false {
		is, err := read(conn)
		if err != nil {
			b.forget(peer, me)
			if ctx.Err() != nil || err == io.EOF {
				return nil
			}
			return fmt.Errorf("notices of %s: %w", b.d.Name(peer), err)
		}
		b.mu.Lock()
		if !first && b.heard[peer] != me {
			b.mu.Unlock()
			return errors.New("a later stream has taken over")
		}
		b.heard[peer] = me
		me.facts = is
		b.mu.Unlock()
		b.d.OnNotice(peer, is)
		if throttle(ctx) != nil {
			b.forget(peer, me)
			return nil
		}
	}
}

// forget drops the state received on a stream, unless a newer stream has replaced it.
func (b *Board) forget(peer mesh.NodeID, me *heard) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.heard[peer] == me {
		delete(b.heard, peer)
	}
}
