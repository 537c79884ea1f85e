package link

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"posthouse/mesh"
)

func TestPublicAddresses(t *testing.T) {
	for at, want := range map[string]bool{
		"192.0.2.1:50001": true, "[2001:db8::1]:44337": true, "100.128.0.1:1": true,
		"192.0.2.1:0": false, "10.1.2.3:44337": false, "192.168.1.10:44337": false, "100.64.0.1:44337": false, "127.0.0.1:44337": false,
		"169.254.1.1:44337": false, "0.0.0.0:44337": false, "224.0.0.1:44337": false, "255.255.255.255:44337": false,
		"[::1]:44337": false, "[fe80::1]:44337": false, "[fd00::1]:44337": false, "[2001:db8::1%eth0]:44337": false, "[::ffff:10.0.0.1]:1": false,
	} {
		if got := isPublic(netip.MustParseAddrPort(at)); got != want {
			t.Errorf("%s: %v", at, got)
		}
	}
}

// Two nodes cannot reach each other. A third, connected to both, reports only public addresses, at growing intervals.
func TestIntroductions(t *testing.T) {
	for network, public := range map[string]bool{"192.0.2.0": true, "10.0.0.0": false} {
		t.Run(network, func(t *testing.T) {
			run(t, 0, func(t *testing.T, w *world) {
				addr := netip.MustParseAddr(network)
				for id := mesh.NodeID(1); id <= 4; id++ {
					addr = addr.Next()
					w.nodes = append(w.nodes, w.make(id, netip.AddrPortFrom(addr, 44337), 1))
				}
				a, b, hub, absent := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
				w.cutBetween(a, b)
				for _, n := range w.nodes {
					n.SetPeers(n.id, w.peers())
					if n != absent {
						n.start()
					}
				}
				told := func(n *node, about mesh.NodeID) (at netip.AddrPort, asked int) {
					n.Endpoint.mu.Lock()
					defer n.Endpoint.mu.Unlock()
					p := n.peers[about]
					return p.seen, p.introductions
				}
				time.Sleep(time.Minute)
				atA, early := told(a, b.id)
				atB, _ := told(b, a.id)
				if public && (atA != b.addr || atB != a.addr) || !public && (atA.IsValid() || atB.IsValid()) {
					t.Errorf("told %v and %v", atA, atB)
				}
				time.Sleep(15 * time.Minute)
				if _, late := told(a, b.id); early < 3 || early > 6 || late < early+3 || late > early+5 {
					t.Errorf("%d introductions in the first minute, %d in the quarter of an hour after it", early, late-early)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				for _, id := range []mesh.NodeID{absent.id, a.id, 99} { // not connected, the requester itself, not a member
					wantErr(t, a.sessions(hub.id)[0].request(ctx, header{kind: kindIntroduce, class: Control, node: id}), ErrUnreachable)
				}
			})
		})
	}
}
