package link

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

// Probe returns nil if a peer accepts unsolicited connections at an address. It performs only the handshake. conn
// must be a fresh socket, which the caller closes, because the endpoint's own socket also reaches a peer whose router
// admits only replies.
func (e *Endpoint) Probe(ctx context.Context, conn net.PacketConn, id mesh.NodeID, at netip.AddrPort) error {
	e.mu.Lock()
	p := e.peers[id]
	e.mu.Unlock()
	if p == nil {
		return ErrNotAdmitted
	}
	tr := &quic.Transport{Conn: conn}
	defer tr.Close()
	c, err := tr.Dial(ctx, net.UDPAddrFromAddrPort(at), e.deps.Identity.ClientTLS(func(key mesh.KeyHash) error {
		if key != p.key {
			return errWrongNode
		}
		return nil
	}, alpnMesh), e.quicConfig())
	if err != nil {
		return fmt.Errorf("try %v: %w", at, wireError(err))
	}
	return c.CloseWithError(codeBye, "")
}
