package publish

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"posthouse/mesh"
)

const (
	// keepRemoved is how many removals are remembered. A copy that has missed a pruned removal is fetched in full.
	keepRemoved = 1000
	// requestTimeout limits transferring the request, and frameTimeout one frame: half a megabyte at 64 kbit/s.
	requestTimeout = 10 * time.Second
	frameTimeout   = 2 * time.Minute
)

// Set publishes data under name and returns once it is on the local disk. Setting the same data again does nothing.
func (p *Publisher) Set(ctx context.Context, name string, data []byte) error {
	if p.audience(name) == 0 || len(name) > MaxName || len(data) > MaxData {
		return fmt.Errorf("publish %.80q: unknown kind, or more than %d bytes", name, MaxData)
	}
	return p.change(ctx, piece{Name: name, Data: data})
}

// Remove deletes a piece from the publication and, eventually, from all copies.
func (p *Publisher) Remove(ctx context.Context, name string) error {
	return p.change(ctx, piece{Name: name, Gone: true})
}

// Position returns the epoch and sequence number that gossip announces for this node's publication.
func (p *Publisher) Position() (epoch, number uint64) {
	epoch = p.d.Epoch()
	p.mu.Lock()
	defer p.mu.Unlock()
	return epoch, p.own.number()
}

func (p *Publisher) audience(name string) Audience {
	kind, _, _ := strings.Cut(name, "/")
	return p.d.Kinds[kind]
}

func (p *Publisher) change(ctx context.Context, x piece) error {
	select {
	case p.writing <- struct{}{}:
		defer func() { <-p.writing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	old, err := p.read(p.d.Self, x.Name)
	if err != nil {
		return fmt.Errorf("publish %s: %w", x.Name, err)
	}
	if old == nil {
		old = &piece{Gone: true}
	}
	if old.Gone == x.Gone && bytes.Equal(old.Data, x.Data) {
		return nil
	}
	p.mu.Lock()
	x.Number, x.At = p.own.number()+1, p.d.Now().Unix()
	forget := p.own.oldestRemoval(x.Name)
	p.mu.Unlock()
	rows := map[string][]byte{pieceKey(p.d.Self) + x.Name: x.row()}
	if forget.number != 0 {
		rows[pieceKey(p.d.Self)+forget.name] = nil
		rows[stateKey+p.d.Self.String()] = encode(&state{V: version, Number: forget.number})
	}
	if err := p.d.Rows.Update(ctx, rows); err != nil {
		return fmt.Errorf("publish %s: %w", x.Name, err)
	}
	p.mu.Lock()
	p.own.drop(old.Number)
	p.own.changes = append(p.own.changes, change{x.Number, x.Name, x.Gone})
	if x.Gone {
		p.own.removed++
	}
	if forget.number != 0 {
		p.own.drop(forget.number)
		p.own.forgotten = forget.number
	}
	p.mu.Unlock()
	p.d.Changed()
	return nil
}

// oldestRemoval returns the removal to prune, if there are too many. It skips name, which is about to change.
func (i *index) oldestRemoval(name string) change {
	if i.removed >= keepRemoved {
		for _, c := range i.changes {
			if c.gone && c.name != name {
				return c
			}
		}
	}
	return change{}
}

// Serve sends a peer the changes that its copy lacks, and closes conn.
func (p *Publisher) Serve(ctx context.Context, peer mesh.NodeID, conn net.Conn) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var q request
	conn.SetDeadline(time.Now().Add(requestTimeout))
	if err := read(conn, maxRequest, &q); err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	a := frame{V: version, Epoch: p.d.Epoch(), Private: p.d.Candidate(peer)}
	p.mu.Lock()
	newest, forgotten := p.own.number(), p.own.forgotten
	p.mu.Unlock()
	from := q.Number
	if q.Epoch != a.Epoch || q.Private != a.Private || from > newest || from < forgotten {
		a.Full, from = true, 0
	}
	for {
		if err := p.fill(&a, from); err != nil {
			return err
		}
		conn.SetDeadline(time.Now().Add(frameTimeout))
		if err := write(conn, &a); err != nil {
			return fmt.Errorf("send publication: %w", err)
		}
		if !a.More {
			return nil
		}
		a.Full, from = false, a.Number
		p.mu.Lock()
		missed := p.own.forgotten != forgotten && from < p.own.forgotten
		p.mu.Unlock()
		if missed {
			return errors.New("a deletion that the peer needs was pruned during the transfer; the peer will retry")
		}
	}
}

// fill fills a frame with the changes that follow the sequence number from.
func (p *Publisher) fill(a *frame, from uint64) error {
	p.mu.Lock()
	next := p.own.changes[p.own.after(from):]
	a.More = len(next) > framePieces
	next = slices.Clone(next[:min(len(next), framePieces)])
	a.Number = p.own.number()
	p.mu.Unlock()
	a.Pieces = nil
	size := 0
	for _, c := range next {
		if size >= frameData {
			a.More = true
			break
		}
		a.Number = c.number
		if p.audience(c.name) != Members && !a.Private {
			continue
		}
		// If the piece has changed in the meantime, it is sent again later.
		x, err := p.read(p.d.Self, c.name)
		if err != nil {
			return fmt.Errorf("read %s: %w", c.name, err)
		}
		if x != nil {
			x.V = 0
			a.Pieces = append(a.Pieces, *x)
			size += len(x.Data)
		}
	}
	return nil
}
