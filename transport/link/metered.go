package link

import (
	"context"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

// A pair of nodes is metered if either of them is. See "Metered lines" in DESIGN.md.

const (
	// meteredKeepAlive is below the 30 s after which some routers forget a UDP flow.
	meteredKeepAlive = 20 * time.Second
	// meteredIdleTimeout starts at the first unanswered packet. quic-go sends keep-alives at least twice per timeout.
	meteredIdleTimeout = 2 * meteredKeepAlive
	// meteredDialLate is the longest pause between attempts at a direct connection, while other nodes can forward streams.
	meteredDialLate = 15 * time.Minute
)

// IsMetered reports whether this node or a peer has a metered line, and whether they are connected directly.
func (e *Endpoint) IsMetered(node mesh.NodeID) (isMetered, isConnected bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers[node]
	if p == nil {
		return false, false
	}
	return p.isMetered, p.up
}

func (e *Endpoint) meteredConfig() *quic.Config {
	c := e.quicConfig()
	c.KeepAlivePeriod = meteredKeepAlive
	c.MaxIdleTimeout = meteredIdleTimeout
	return c
}

func (e *Endpoint) dialConfig(p *peer, class Class) *quic.Config {
	if isMetered, _ := e.IsMetered(p.id); isMetered && class == Control {
		return e.meteredConfig()
	}
	return e.quicConfig()
}

// listenConfig leaves the choice to the dialer if any pair is metered, because the shorter of the two timeouts applies (RFC 9000
// section 10.1).
func (e *Endpoint) listenConfig() *quic.Config {
	c := e.quicConfig()
	c.GetConfigForClient = func(client *quic.ClientInfo) (*quic.Config, error) {
		e.protectAnswer(client.RemoteAddr)
		if e.hasMetered.Load() {
			return e.meteredConfig(), nil
		}
		return e.quicConfig(), nil
	}
	return c
}

// setMetered replaces the control connections of a pair whose setting has changed, because a handshake fixes their timeouts. It
// waits until the peer should know the setting too. A peer that learns of it later replaces them again. The caller holds e.mu.
func (e *Endpoint) setMetered(p *peer, isMetered bool) {
	if p.isMetered == isMetered {
		return
	}
	p.isMetered = isMetered
	p.kick(hintGap)

	currentFrom := time.Now().Add(e.cfg.HandshakeTimeout)
	e.spawnLocked(func(ctx context.Context) {
		if !mesh.Sleep(ctx, 2*e.cfg.HandshakeTimeout) {
			return
		}
		e.mu.Lock()
		outdated := slices.DeleteFunc(slices.Clone(p.sessions[Control]), func(s *session) bool { return s.since.After(currentFrom) })
		e.mu.Unlock()
		closeAll(outdated, codeBye, "the setting of the line has changed")
	})
}

// meteredGap returns the least time between rounds for a metered pair that works through a third node. The caller holds e.mu.
func (e *Endpoint) meteredGap(p *peer) time.Duration {
	if by := e.peers[p.via]; !p.isMetered || by == nil || !by.up {
		return 0
	}
	return min(time.Since(p.since)/2, meteredDialLate)
}

// ForgetRoute reports that a node has probably failed. The route of a metered pair through a third node does not expire otherwise.
func (e *Endpoint) ForgetRoute(node mesh.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if p := e.peers[node]; p != nil && p.isMetered {
		p.via = 0
	}
}
