package relay

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
)

// link takes a while to detect a dead gateway. External mail does not wait for that: after one timeout it uses the next
// gateway. Messages that the dead one may have accepted wait for half a minute.
func TestExternalMailUsesNextGatewayAfterOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, origin, gw1, gw2)
		w.gateways = []mesh.NodeID{gw1, gw2}
		for _, n := range []mesh.NodeID{origin, gw2} {
			w.nodes[n].start()
		}
		dead, _ := newPipe()
		got := func(id byte) bool { return w.tried()[fmt.Sprint(id, " x@a.example")] == 1 }
		o := w.nodes[origin]
		dial := o.r.d.Dial
		o.r.d.Dial = func(ctx ctx, n mesh.NodeID, service string) (conn, error) {
			if n == gw1 {
				return dead, nil
			}
			return dial(ctx, n, service)
		}
		began := time.Now()
		o.accept(1, toGateway, far("x@a.example"))
		time.Sleep(time.Second)
		o.accept(2, toGateway, far("x@a.example"))
		time.Sleep(stallTimeout + 2*time.Second)
		o.accept(3, toGateway, far("x@a.example"))
		time.Sleep(time.Second)
		if !got(3) || len(w.tried()) != 1 {
			t.Errorf("after %v %v were sent", time.Since(began), w.tried())
		}
		if gs := o.r.gateways(); gs[0] != gw2 {
			t.Errorf("%v are tried in this order", gs)
		}
		w.mu.Lock()
		w.gateways = []mesh.NodeID{gw2, gw1} // the link has noticed
		w.mu.Unlock()
		time.Sleep(40 * time.Second) // the dead gateway may have accepted these
		if !got(1) || !got(2) {
			t.Errorf("after %v %v were sent", time.Since(began), w.tried())
		}
		w.mu.Lock()
		w.gateways = []mesh.NodeID{gw1, gw2}
		w.mu.Unlock()
		o.r.PeerUp(gw1)
		if gs := o.r.gateways(); gs[0] != gw1 {
			t.Errorf("once it is back %v are tried in this order", gs)
		}
		time.Sleep(time.Minute)
		o.kill()
		w.nodes[gw2].kill()
	})
}
