package appliance

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// The other side takes nothing for a minute and says all the while that it is busy;
// then it falls silent.
func TestAWriteMayBlockForAsLongAsThePeerIsHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		p := &progressConn{Conn: here}
		defer p.Close()
		go func() {
			for b := make([]byte, 1); ; {
				if _, err := p.Read(b); err != nil {
					return
				}
			}
		}()
		go func() {
			for range 30 {
				time.Sleep(2 * time.Second)
				if _, err := there.Write([]byte{0}); err != nil {
					return
				}
			}
		}()
		began := time.Now()
		p.SetWriteDeadline(began.Add(5 * time.Second))
		_, err := p.Write([]byte{0})
		if took := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || took != 65*time.Second {
			t.Errorf("it blocked for %v: %v", took, err)
		}
		here.Close()
		time.Sleep(2 * time.Second)
	})
}

func TestAGatewayIsLostWhenItWasAwayForHoursAndAnotherWasThere(t *testing.T) {
	const self, first, second = 1, 2, 3
	for name, x := range map[string]struct {
		away, other time.Duration // since when first is away, and second is there
		otherIs     mesh.State
		lost        bool
	}{
		"for hours":                       {5 * time.Hour, time.Hour, mesh.Serving, true},
		"for an hour":                     {time.Hour, 5 * time.Hour, mesh.Serving, false},
		"nobody could be reached":         {5 * time.Hour, 5 * time.Hour, mesh.Unreachable, false},
		"nobody could until a minute ago": {5 * time.Hour, time.Minute, mesh.Serving, false},
	} {
		n := &Node{id: self, state: domain.NewMachine()}
		n.peers = newPeers(n)
		ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
		n.peers.View.Store(&mesh.View{Self: self, Members: []mesh.Member{
			{ID: self, State: mesh.Serving, Gateway: true, Since: ago(9 * time.Hour)},
			{ID: first, State: mesh.Unreachable, Gateway: true, Since: ago(x.away)},
			{ID: second, State: x.otherIs, Gateway: true, Since: ago(x.other)},
		}})
		if lost := n.peers.GatewayLost(first); lost != x.lost {
			t.Errorf("%s: lost %v", name, lost)
		}
	}
}
