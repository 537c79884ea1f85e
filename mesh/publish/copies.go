package publish

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/mesh"
)

const (
	// dialTimeout limits opening a stream.
	dialTimeout = 10 * time.Second
	// minRetry and maxRetry bound the delay between attempts to fetch from a live owner. A gossip update ends the wait.
	minRetry = 5 * time.Second
	maxRetry = 5 * time.Minute
	// detectionDelay is how long an owner may be unreachable before gossip reports it.
	detectionDelay = 20 * time.Second
	// stopTimeout limits the final write at shutdown.
	stopTimeout = time.Second
	// maxCopy limits the rows of one owner, in bytes, so that a stolen node cannot fill the other nodes' disks.
	maxCopy = 256 << 20
	// deleteBatch is the number of rows deleted in one transaction.
	deleteBatch = 1000
)

// owner holds the state of another node's publication and of the local copy.
type owner struct {
	id   mesh.NodeID
	wake chan struct{} // wakes follow

	// Guarded by Publisher.mu.
	followed      bool
	alive         bool
	epoch, number uint64 // as last announced by gossip
	copy          state  // written only by follow
	asOf          time.Time
}

// owner returns the owner for a node, creating it if needed. The caller holds mu, unless nothing is running yet.
func (p *Publisher) owner(id mesh.NodeID) *owner {
	o := p.owners[id]
	if o == nil {
		o = &owner{id: id, wake: make(chan struct{}, 1)}
		p.owners[id] = o
		poke(p.wake)
	}
	return o
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// PeerAnnounced records that a peer is alive and has announced the given epoch and sequence number. It does not block.
func (p *Publisher) PeerAnnounced(peer mesh.NodeID, epoch, number uint64) {
	if peer == p.d.Self {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.owner(peer)
	p.confirm(o) // record whether the copy was current before this announcement
	o.alive, o.epoch, o.number = true, epoch, number
	poke(o.wake)
}

// PeerLost records that a peer is no longer alive. It does not block.
func (p *Publisher) PeerLost(peer mesh.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if o := p.owners[peer]; o != nil && o.alive {
		if p.confirm(o) {
			o.asOf = o.asOf.Add(-detectionDelay)
		}
		o.alive = false
		poke(o.wake)
	}
}

// Retry triggers an immediate check of all copies. Call it when a peer becomes reachable or a node's record in the
// domain state changes. It does not block.
func (p *Publisher) Retry() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.owners {
		poke(o.wake)
	}
}

// behind reports whether the copy needs to be fetched from its owner.
func (p *Publisher) behind(o *owner) bool {
	c := &o.copy
	return c.AsOf == 0 || c.Sweeping || c.Epoch != o.epoch || c.Number < o.number || c.Private != p.d.Candidate(p.d.Self)
}

// confirm reports whether a copy is current and, if so, advances its asOf.
func (p *Publisher) confirm(o *owner) bool {
	current := o.alive && !p.behind(o)
	if current {
		o.asOf = p.d.Now()
	}
	return current
}

// Run keeps the copies up to date until ctx ends, and waits for its goroutines.
func (p *Publisher) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		p.mu.Lock()
		for _, o := range p.owners {
			if !o.followed {
				o.followed = true
				wg.Go(func() { p.follow(ctx, o) })
			}
		}
		p.mu.Unlock()
		select {
		case <-p.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// follow is the only writer of one owner's copy.
func (p *Publisher) follow(ctx context.Context, o *owner) {
	wait := minRetry
	for {
		var again <-chan time.Time
		unfinished, err := p.update(ctx, o)
		if err != nil && ctx.Err() == nil {
			p.d.Logger.Info("copy of a publication not updated", "peer", p.d.Name(o.id), "err", err)
		}
		if unfinished {
			again = time.After(wait)
		} else {
			wait = minRetry
		}
		select {
		case <-o.wake: // a wake-up does not change the backoff, because the owner may still be unreachable
		case <-again:
			wait = min(2*wait, maxRetry)
		case <-ctx.Done():
			p.mu.Lock()
			p.confirm(o)
			p.mu.Unlock()
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
			defer cancel()
			if err := p.saveAsOf(last, o); err != nil {
				p.d.Logger.Warn("cannot save the age of a publication copy", "peer", p.d.Name(o.id), "err", err)
			}
			return
		}
	}
}

// update fetches or deletes a copy as needed, and reports whether a retry is needed.
func (p *Publisher) update(ctx context.Context, o *owner) (unfinished bool, err error) {
	p.mu.Lock()
	alive, behind, s := o.alive, p.behind(o), o.copy
	p.mu.Unlock()
	switch {
	case p.d.Revoked(o.id):
		if s == (state{}) {
			return false, nil
		}
		if err = p.clear(ctx, o, &s, func(*piece) bool { return false }); err == nil {
			err = p.save(ctx, o, state{}, map[string][]byte{})
		}
		return err != nil, err
	case !alive:
		return false, p.saveAsOf(ctx, o)
	case !behind:
		return false, nil
	}
	err = p.fetch(ctx, o, s)
	p.mu.Lock()
	defer p.mu.Unlock()
	return o.alive && p.behind(o), err
}

// fetch requests the changes since the copy's state. It saves each frame on arrival, so an interrupted fetch keeps its
// progress.
func (p *Publisher) fetch(ctx context.Context, o *owner, s state) error {
	dctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := p.d.Dial(dctx, o.id, Service)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(requestTimeout))
	if err := write(conn, &request{V: version, Epoch: s.Epoch, Number: s.Number, Private: s.Private}); err != nil {
		return fmt.Errorf("send request: %w", err)
	}
	for more := true; more; {
		conn.SetDeadline(time.Now().Add(frameTimeout))
		a, err := readFrame(conn)
		if err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		if err := p.apply(ctx, o, &s, &a); err != nil {
			return err
		}
		more = a.More
	}
	if s.Sweeping {
		if err := p.clear(ctx, o, &s, func(x *piece) bool { return x.Sweep == s.Sweep }); err != nil {
			return err
		}
		s.Sweeping = false
	}
	s.AsOf = p.d.Now().Unix()
	return p.save(ctx, o, s, map[string][]byte{})
}

// apply saves a frame. During a full fetch, the old pieces remain until the end so that reads still find data.
func (p *Publisher) apply(ctx context.Context, o *owner, s *state, a *frame) error {
	if a.Full {
		s.Sweep, s.Sweeping = s.Sweep+1, true
	}
	s.Epoch, s.Number, s.Private = a.Epoch, a.Number, a.Private
	rows := map[string][]byte{}
	for _, x := range a.Pieces {
		key := pieceKey(o.id) + x.Name
		old, twice := rows[key]
		if !twice {
			var err error
			if old, err = p.d.Rows.Get(key); err != nil {
				return fmt.Errorf("read %s: %w", x.Name, err)
			}
		}
		rows[key] = nil
		if !x.Gone {
			x.Sweep = s.Sweep
			rows[key] = x.row()
		}
		s.Bytes += int64(len(rows[key]) - len(old))
	}
	if s.Bytes > maxCopy {
		return errors.New("the publication exceeds the size limit")
	}
	return p.save(ctx, o, *s, rows)
}

// clear deletes the pieces of a copy for which stays returns false.
func (p *Publisher) clear(ctx context.Context, o *owner, s *state, stays func(*piece) bool) error {
	sizes := map[string]int{}
	err := p.d.Rows.Scan(pieceKey(o.id), func(key string, value []byte) error {
		var x piece
		if err := decode(value, &x); err != nil {
			return err
		}
		if !stays(&x) {
			sizes[key] = len(value)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read copy: %w", err)
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(sizes)), deleteBatch) {
		rows := map[string][]byte{}
		for _, key := range some {
			rows[key] = nil
			s.Bytes -= int64(sizes[key])
		}
		if err := p.save(ctx, o, *s, rows); err != nil {
			return err
		}
	}
	return nil
}

// saveAsOf saves the time at which a copy was last known to be current.
func (p *Publisher) saveAsOf(ctx context.Context, o *owner) error {
	p.mu.Lock()
	s, at := o.copy, o.asOf.Unix()
	p.mu.Unlock()
	if s.AsOf == 0 || s.AsOf == at {
		return nil
	}
	s.AsOf = at
	return p.save(ctx, o, s, map[string][]byte{})
}

// save writes rows of a copy together with its state. The zero state deletes the state row.
func (p *Publisher) save(ctx context.Context, o *owner, s state, rows map[string][]byte) error {
	key := stateKey + o.id.String()
	rows[key] = nil
	if s != (state{}) {
		s.V = version
		rows[key] = encode(&s)
	}
	if err := p.d.Rows.Update(ctx, rows); err != nil {
		return fmt.Errorf("save copy: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.AsOf != o.copy.AsOf {
		o.asOf = s.asOf()
	}
	o.copy = s
	return nil
}
