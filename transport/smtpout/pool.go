package smtpout

import (
	"context"
	"io"
	"sync"
	"time"

	"posthouse/transport"
)

// lowerLimitTime is how long a host that has refused an additional connection is not asked for another.
const lowerLimitTime = time.Minute

// Pool shares the connections to one smart host among the carriers of all recipient domains, and applies Config.MaxConns
// to them together. Those carriers must have the same Config. The zero value is ready, and is safe for concurrent use.
type Pool struct {
	mu      sync.Mutex
	workers int
	busy    int // connections that are being opened or used
	idle    []*conn
	changed chan struct{} // closed when a connection is released; nil if no worker waits
	// lowerLimit replaces Config.MaxConns until lowerUntil.
	lowerLimit int
	lowerUntil time.Time
	// failure is why the host last accepted no connection at all. The workers that were waiting then share it.
	failure  error
	failures int
}

// workPooled is work for a smart host: it holds a connection only while it sends a leg.
func (r *run) workPooled(ctx, pull context.Context) error {
	pool := r.c.deps.Pool
	pool.enter()
	defer pool.leave(ctx)
	for {
		leg, err := r.src.Next(pull)
		if err == io.EOF {
			return nil
		}
		for isPending := true; isPending && err == nil; {
			isPending, err = r.sendPooled(ctx, leg)
		}
		if err != nil {
			return err
		}
	}
}

// sendPooled reports whether the leg should wait for another worker's connection.
func (r *run) sendPooled(ctx context.Context, leg *transport.Leg) (isPending bool, err error) {
	pool := r.c.deps.Pool
	cn, err := pool.acquire(ctx, r.c.cfg.MaxConns)
	if err != nil {
		return false, err
	}
	if cn != nil {
		cn.watch(ctx)
	}
	var reusable *conn
	defer func() { // also after a panic
		concernsHost := err != nil && ctx.Err() == nil && !leg.Envelope.RequireTLS
		if !concernsHost {
			pool.release(reusable)
		} else if pool.fail(err) {
			isPending = true
			err = nil
		}
	}()
	reusable, err = r.send(ctx, cn, leg)
	return false, err
}

func (p *Pool) enter() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.workers++
}

// leave closes the idle connections with the last worker, so that none outlives the calls of Carry.
func (p *Pool) leave(ctx context.Context) {
	var unused []*conn
	p.mu.Lock()
	p.workers--
	if p.workers == 0 {
		unused = p.idle
		p.idle = nil
	}
	p.mu.Unlock()
	for _, cn := range unused {
		cn.watch(ctx)
		cn.quit()
	}
}

// acquire waits for an idle connection, or returns nil if the caller may open one. Either release or fail must follow.
func (p *Pool) acquire(ctx context.Context, maxConns int) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for before := p.failures; p.failures == before; {
		limit := maxConns
		if time.Now().Before(p.lowerUntil) {
			limit = p.lowerLimit
		}
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case len(p.idle) > 0:
			cn := p.idle[0] // the oldest, so that none goes stale while mail flows
			p.idle = p.idle[1:]
			p.busy++
			return cn, nil
		case p.busy < limit:
			p.busy++
			return nil, nil
		}
		p.wait(ctx)
	}
	return nil, p.failure
}

// wait unlocks p.mu until the next change.
func (p *Pool) wait(ctx context.Context) {
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	changed := p.changed
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
}

// free ends the use of a connection. p.mu is held.
func (p *Pool) free() {
	p.busy--
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// release returns a connection, or nil if it was closed.
func (p *Pool) release(cn *conn) {
	if cn != nil && !cn.stop() { // its context has ended
		cn.close()
		cn = nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if cn != nil {
		p.idle = append(p.idle, cn)
	}
	p.free()
}

// fail records that no connection could be opened, and reports whether there are others to wait for.
func (p *Pool) fail(err error) (hasOthers bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free()
	if others := p.busy + len(p.idle); others > 0 {
		p.lowerLimit = others
		p.lowerUntil = time.Now().Add(lowerLimitTime)
		return true
	}
	p.failure = err
	p.failures++
	return false
}
