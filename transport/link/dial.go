package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
	"posthouse/transport/link/tunnel"
)

const (
	// An unreachable peer is dialed every dialSoon ± dialSpread for dialSoonFor, then every dialLate. Intervals are
	// measured between starts, so attempts may overlap.
	dialSoon    = 3 * time.Second
	dialSpread  = time.Second
	dialSoonFor = time.Hour
	dialLate    = 30 * time.Second
	// dialRound is the timeout of a round of attempts. The handshake and hello take three round trips of up to 800 ms,
	// and packets may be lost.
	dialRound = 8 * time.Second
	// dialRounds is the number of rounds that may overlap.
	dialRounds = 4
	// dialStagger is the delay between the attempts of a round, one per address.
	dialStagger = 250 * time.Millisecond
	// hintGap and datagramGap are the minimum intervals between rounds that events trigger.
	hintGap     = 500 * time.Millisecond
	datagramGap = dialSoon
)

// dialDelay returns the time from the start of one round to the next.
func dialDelay(down time.Duration) time.Duration {
	if down < dialSoonFor {
		return jitter(dialSoon, dialSpread)
	}
	return jitter(dialLate, dialSpread)
}

// startPeer starts the dial loop of p. Before Run it does nothing; Run calls it again. The caller holds e.mu.
func (e *Endpoint) startPeer(p *peer) {
	if e.ctx == nil || e.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithCancel(e.ctx)
	p.stop = cancel
	e.spawnLocked(func(context.Context) {
		defer cancel()
		e.dialLoop(ctx, p)
	})
}

// dialLoop dials p whenever it is not connected, until ctx ends.
func (e *Endpoint) dialLoop(ctx context.Context, p *peer) {
	var rounds sync.WaitGroup
	defer rounds.Wait()
	free := make(chan int, dialRounds) // unused indexes of giveUp
	var giveUp [dialRounds]context.CancelFunc
	for i := range giveUp {
		free <- i
		giveUp[i] = func() {}
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	due := true
	for {
		e.mu.Lock()
		e.expireTwins(p)
		up, isOnUDP, since := p.up, p.isOnUDP(), p.since
		isSpared := time.Since(p.lastDial) < e.meteredGap(p)
		now := !up && (due && !isSpared || p.kicked)
		p.kicked = false
		if now {
			p.lastDial = time.Now()
		}
		addrs, gap := p.toDial(), e.roundGap()
		e.mu.Unlock()
		switch {
		case up:
			// Cancel the remaining attempts, unless they could replace a tunnel. Those past their handshake continue (see round).
			if isOnUDP {
				for _, f := range giveUp {
					f()
				}
			}
			timer.Stop()
			due = true // dial immediately when it goes down
		case now:
			due = false
			timer.Reset(max(dialDelay(time.Since(since)), jitter(gap, gap/3)))
			rounds.Go(func() { e.tryTunnel(ctx, p) })
			select {
			case slot := <-free:
				attempts, cancel := context.WithTimeout(ctx, dialRound)
				giveUp[slot] = cancel
				rounds.Go(func() {
					err := e.round(ctx, attempts, p, addrs)
					cancel()
					free <- slot
					if err == nil {
						err = errWrongNode // unless p is up now
					}
					e.mu.Lock()
					if !p.up {
						if p.since.Equal(since) { // otherwise a connection has ended meanwhile, and left its reason
							p.err = err
						}
						p.markTried()
					}
					e.mu.Unlock()
					e.seekIntroduction(ctx, p)
				})
			default:
			}
		case due:
			timer.Reset(dialSoon) // the third node may go down
		}
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
			due = true
		}
	}
}

// round dials all addresses and succeeds on the first that responds as any admitted node, because nodes may have
// swapped addresses. attempts cancels only unfinished handshakes: if each side dropped its own connection on seeing the
// other's, none would remain.
func (e *Endpoint) round(ctx, attempts context.Context, p *peer, addrs []netip.AddrPort) error {
	if len(addrs) == 0 {
		return errors.New("no address is known")
	}
	return staggered(attempts, len(addrs), func(attempt context.Context, i int) error {
		if _, err := e.connect(ctx, attempt, p, net.UDPAddrFromAddrPort(addrs[i]), Control); err != nil {
			return fmt.Errorf("dial %v: %w", addrs[i], err)
		}
		return nil
	})
}

// staggered calls dial for 0 to n-1, dialStagger apart, and cancels the other calls when one succeeds.
func staggered(attempts context.Context, n int, dial func(attempt context.Context, i int) error) error {
	attempts, cancel := context.WithCancel(attempts)
	defer cancel()
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if i > 0 && !mesh.Sleep(attempts, time.Duration(i)*dialStagger) {
				errs[i] = attempts.Err()
			} else if errs[i] = dial(attempts, i); errs[i] == nil {
				cancel()
			}
		})
	}
	wg.Wait()
	var last error
	for _, err := range errs {
		if err == nil {
			return nil
		}
		if last == nil || !errors.Is(err, context.Canceled) && !isKeyRefused(last) {
			last = err
		}
	}
	return last
}

// isKeyRefused reports whether the other end has rejected this node's key, which says more than silence at another address.
func isKeyRefused(err error) bool {
	alert, ok := errors.AsType[*quic.TransportError](err)
	return ok && alert.Remote && errors.Is(err, ErrNotAdmitted)
}

// errWrongNode means that the expected node is not at its address.
var errWrongNode = errors.New("a different node responded at this address")

// transportTo returns the transport that reaches a UDP address or the other end of a tunnel. Run must have started.
func (e *Endpoint) transportTo(addr net.Addr) *quic.Transport {
	if _, ok := addr.(*tunnel.Socket); ok {
		return e.tunneled
	}
	return e.tr
}

// connect dials one address, expecting want. attempt limits the handshake, and ctx the hello.
func (e *Endpoint) connect(ctx, attempt context.Context, want *peer, addr net.Addr, class Class) (*session, error) {
	tlsc := e.deps.Identity.ClientTLS(func(key mesh.KeyHash) error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if key == e.deps.Identity.Hash() {
			return errors.New("the address belongs to this node")
		}
		if e.checkKey(key) != nil {
			return errWrongNode
		}
		return nil
	}, alpnMesh)
	began := time.Now()
	conn, err := e.transportTo(addr).Dial(attempt, addr, tlsc, e.dialConfig(want, class))
	if alert, ok := errors.AsType[*quic.TransportError](err); ok && !alert.Remote {
		// This node has refused the other end, which says nothing about its own admission.
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if err != nil {
		return nil, wireError(err)
	}
	e.observeHandshake(conn, time.Since(began), true)
	return e.greet(ctx, conn, want, class)
}

// directWait limits how long a stream waits for a first direct attempt before it looks for a path through another node.
const directWait = 2 * time.Second

// control returns the control connection to p. If there is none, it waits up to directWait for the first attempt since
// startup or since p went down. If that attempt has already failed, it fails immediately.
func (e *Endpoint) control(ctx context.Context, p *peer) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, directWait)
	defer cancel()
	for range 2 {
		e.mu.Lock()
		s, tried, err, removed, running := p.current(Control), p.tried, p.err, p.removed, e.ctx
		e.mu.Unlock()
		switch {
		case running == nil || running.Err() != nil:
			return nil, ErrClosed
		case removed:
			return nil, ErrNotAdmitted
		case s != nil:
			return s, nil
		}
		select {
		case <-tried:
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
			}
		default:
			select {
			case <-tried:
			case <-ctx.Done():
				return nil, fmt.Errorf("%w: %w", ErrUnreachable, ctx.Err())
			case <-running.Done():
				return nil, ErrClosed
			}
		}
	}
	return nil, ErrUnreachable
}

// wireError translates quic-go's errors to those of this package.
func wireError(err error) error {
	var (
		app    *quic.ApplicationError
		reset  *quic.StreamError
		broken *quic.TransportError
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &reset):
		switch reset.ErrorCode {
		case streamNoService:
			return ErrNoService
		case streamBusy:
			return ErrBusy
		case streamNoRoute:
			return fmt.Errorf("%w: the relaying node lost its connection", ErrUnreachable)
		case streamRefused:
			return ErrNotAdmitted
		}
		if !reset.Remote {
			return ErrClosed
		}
		return ErrReset
	case errors.As(err, &app):
		if app.ErrorCode == codeRevoked {
			return fmt.Errorf("%w: %w", ErrNotAdmitted, err)
		}
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	case errors.As(err, &broken):
		// The code is 0x100 plus the TLS alert (RFC 9001 section 4.8). Alert 42, bad_certificate, means that the peer
		// rejected our key.
		if broken.ErrorCode == 0x100+42 {
			return fmt.Errorf("%w: %w", ErrNotAdmitted, err)
		}
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	var idle *quic.IdleTimeoutError
	var handshake *quic.HandshakeTimeoutError
	var stateless *quic.StatelessResetError
	if errors.As(err, &idle) || errors.As(err, &handshake) || errors.As(err, &stateless) {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return err
}
