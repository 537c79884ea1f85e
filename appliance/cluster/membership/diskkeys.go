package membership

import (
	"context"
	"net/netip"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/cryptdir"
	"posthouse/mesh"
)

// Escrow holds the keys of encrypted offices. *escrow.Service implements it.
type Escrow interface {
	Enrollment() ([]byte, error)
	Enroll(ctx context.Context, id mesh.NodeID, data []byte) error
	Answer(ctx context.Context, id mesh.NodeID, key mesh.KeyHash, from netip.Addr) (join.UnlockAnswer, error)
}

// Candidates implements escrow.Mesh.
func (ps *Peers) Candidates() (all []cryptdir.Candidate) {
	for _, x := range ps.cl.candidates() {
		c := cryptdir.Candidate{Name: x.Name, HTTPSPort: ps.cl.httpsPort(x.ID)}
		if learned, ok := ps.cl.Record.Get().LearnedAddresses[x.ID]; ok {
			c.Addresses = append(c.Addresses, learned.String())
		}
		c.Addresses = append(c.Addresses, dialAddresses(x)...)
		all = append(all, c)
	}
	return all
}

// SourceAddr implements escrow.Mesh. Without a connection, PeerInfo.Addr may be one that the office has merely claimed.
func (ps *Peers) SourceAddr(id mesh.NodeID) netip.Addr {
	for _, p := range ps.cl.Link.Peers() {
		switch {
		case p.ID != id || p.PacketsSent == 0 || len(p.Twins) > 0:
		case !p.TunnelAddr.IsValid():
			return p.Addr.Addr()
		case !p.TunnelAddr.Addr().IsLoopback(): // not through a reverse proxy
			return p.TunnelAddr.Addr().Unmap()
		}
	}
	return netip.Addr{}
}
