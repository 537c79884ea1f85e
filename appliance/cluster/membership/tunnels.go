package membership

import (
	"maps"
	"net"
	"net/netip"
	"strconv"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/mesh"
)

// Where UDP fails, the link dials a peer's HTTPS port. Each node announces that port by gossip and in its responses to
// joins. The others store it, because they need it when they have no connection.

// digestHTTPS is the gossip digest that holds a node's HTTPS port.
const digestHTTPS = "https"

// httpsPort returns the port on which a node accepts tunnels, or 0 if it does not.
func (cl *Cluster) httpsPort(id mesh.NodeID) uint16 {
	if id != cl.id() {
		if port, ok := cl.Record.Get().HTTPSPorts[id]; ok {
			return port
		}
		return join.DefaultHTTPSPort
	}
	host, service, _ := net.SplitHostPort(cl.Config.Listen.HTTPS)
	if a, err := netip.ParseAddr(host); err == nil && a.IsLoopback() {
		return join.DefaultHTTPSPort // other machines can reach it only through a reverse proxy
	}
	port, _ := strconv.ParseUint(service, 10, 16) // 0 if it is off
	return uint16(port)
}

// saveHTTPSPort stores the port that another node has announced.
func (cl *Cluster) saveHTTPSPort(id mesh.NodeID, port uint16) {
	if id == cl.id() || port == cl.httpsPort(id) {
		return
	}
	err := cl.tryUpdateRecord(func(r *record.Record) {
		next := map[mesh.NodeID]uint16{}
		maps.Copy(next, r.HTTPSPorts)
		if next[id] = port; port == join.DefaultHTTPSPort {
			delete(next, id)
		}
		r.HTTPSPorts = next
	})
	if err != nil {
		cl.logger("link").Warn("could not save another office's HTTPS port", "peer", id.String(), "err", err)
	}
}

// saveHTTPSPorts stores the ports in the response to a join.
func (cl *Cluster) saveHTTPSPorts(peers []join.Peer) {
	for _, p := range peers {
		if p.HTTPSPort != nil {
			cl.saveHTTPSPort(p.ID, *p.HTTPSPort)
		}
	}
}

// withHTTPSPort adds the HTTPS port to the join addresses of this node or another, unless a joining node can guess it.
func (cl *Cluster) withHTTPSPort(at string) string {
	_, https := join.ParseAddresses(at)
	https.Port = cl.httpsPort(cl.id())
	for _, x := range cl.state.Members() {
		if x.Host == https.Host {
			https.Port = cl.httpsPort(x.ID)
		}
	}
	if https.Port == 0 || https.Port == join.DefaultHTTPSPort {
		return at
	}
	return at + "," + https.URL()
}
