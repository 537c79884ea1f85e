package link

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
)

// When a router assigns its office a new port, mail goes to that port, whichever node dialed the control connection.
func TestBulkConnectionDialsCurrentPeerAddress(t *testing.T) {
	for _, behind := range []int{0, 1} {
		t.Run(fmt.Sprint("node ", behind+1, " is behind the router"), func(t *testing.T) {
			run(t, 2, func(t *testing.T, w *world) {
				office, other := w.nodes[behind], w.nodes[1-behind]
				office.echo(t.Context(), "echo/1")
				var port atomic.Uint32
				port.Store(50000)
				outer := func() netip.AddrPort {
					return netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), uint16(port.Load()))
				}
				w.router = func(p *simnet.Packet) bool {
					if addrPort(p.From) == office.addr {
						p.From = udp(outer())
						return true
					}
					passes := addrPort(p.To) == outer() // the private address is unknown to others, and old ports are closed
					p.To = udp(office.addr)
					return passes
				}
				w.startAll()
				w.connected()
				for range 3 {
					if _, via, err := other.call(office.id, "echo/1", Bulk, "x"); err != nil || via != 0 {
						t.Fatalf("at port %d: via %v, %v", port.Load(), via, err)
					}
					port.Add(1)
					time.Sleep(bulkIdle + time.Second)
				}
				synctest.Wait()
				if _, _, learned := other.seen(); learned[len(learned)-1].Port() != uint16(port.Load()-1) {
					t.Errorf("it was met at %v", learned)
				}
			})
		})
	}
}

// A firewall allows only outgoing connections, so the office is asked to dial.
func TestFirewalledPeerCallsBack(t *testing.T) {
	run(t, 2, func(t *testing.T, w *world) {
		office, other := w.nodes[0], w.nodes[1]
		office.echo(t.Context(), "echo/1")
		called := map[string]bool{} // connection IDs that the office has chosen for itself
		w.router = func(p *simnet.Packet) bool {
			if p.Data[0]&0x80 == 0 {
				return true // inside a connection
			}
			// RFC 9000 section 17.2: the destination and source connection IDs follow the version.
			to, rest := p.Data[6:6+p.Data[5]], p.Data[6+p.Data[5]:]
			w.mu.Lock()
			defer w.mu.Unlock()
			if addrPort(p.From) == office.addr {
				called[string(rest[1:1+rest[0]])] = true
				return true
			}
			return called[string(to)]
		}
		w.startAll()
		w.connected()
		start := time.Now()
		if _, via, err := other.call(office.id, "echo/1", Bulk, "x"); err != nil || via != 0 {
			t.Fatalf("via %v, %v", via, err)
		}
		if took, want := time.Since(start), directWait/2+12*latency; took > want {
			t.Errorf("it took %v, more than %v", took, want)
		}
	})
}
