package loopback

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
)

func reserve(t *testing.T, usable func(netip.Prefix) bool) *Network {
	t.Helper()
	n, err := ReserveAny(usable)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Release)
	return n
}

func TestConcurrentCallersGetDifferentNetworks(t *testing.T) {
	networks := make([]*Network, 16)
	var wg sync.WaitGroup
	for i := range networks {
		wg.Go(func() {
			var err error
			if networks[i], err = ReserveAny(nil); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	seen := map[netip.Prefix]bool{}
	for _, n := range networks {
		defer n.Release()
		if seen[n.Prefix] {
			t.Errorf("%s was reserved twice", n.Prefix)
		}
		seen[n.Prefix] = true
	}
}

func TestANetworkIsReservedUntilItIsReleased(t *testing.T) {
	// Outside the range of ReserveAny, so that no other test takes it in between.
	prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{127, 1, reserve(t, nil).Prefix.Addr().As4()[2], 0}), 24)
	n, err := Reserve(prefix)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Reserve(prefix); !errors.Is(err, ErrReserved) {
		t.Errorf("second reservation: %v, want ErrReserved", err)
	}
	n.Release()
	if n, err = Reserve(prefix); err != nil {
		t.Fatalf("after Release: %v", err)
	}
	n.Release()
}

func TestUnusableNetworksAreSkipped(t *testing.T) {
	if n := reserve(t, func(p netip.Prefix) bool { return p.Addr().As4()[2] > 200 }); n.Prefix.Addr().As4()[2] <= 200 {
		t.Errorf("got %s", n.Prefix)
	}
	if _, err := ReserveAny(func(netip.Prefix) bool { return false }); !errors.Is(err, ErrExhausted) {
		t.Errorf("with no usable network: %v, want ErrExhausted", err)
	}
}

func TestPortsInUseAreNotFree(t *testing.T) {
	addr := Host(reserve(t, nil).Prefix, 11)
	ports, err := FreePorts(addr, 3)
	if err != nil || len(slices.Compact(slices.Sorted(slices.Values(ports)))) != 3 {
		t.Fatalf("FreePorts = %v, %v", ports, err)
	}
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: addr.AsSlice(), Port: ports[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: addr.AsSlice(), Port: ports[1]})
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for i, want := range []bool{false, false, true} {
		if got := IsFree(addr, ports[i]); got != want {
			t.Errorf("IsFree(port %d) = %t, want %t", i, got, want)
		}
	}
}
