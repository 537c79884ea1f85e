package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	mtu = 1500
	// sitePrefix starts the address of every site (RFC 5737). Sites have no route to any other network.
	sitePrefix = "192.0.2."
)

// siteScript configures a namespace. The long queue keeps the kernel from dropping a burst before the relay has read it.
// TCP keeps its window during a pause, as QUIC does, and a new connection learns nothing from earlier ones. The congestion control
// is set on the route, because a namespace cannot choose a default that the machine reserves for root.
const siteScript = `
ip link set lo up
ip address add "$1" dev line
ip link set line mtu "$2" txqueuelen 10000 up
ip route add "$3" dev line congctl lock "$4"
echo 0 >/proc/sys/net/ipv4/tcp_slow_start_after_idle
echo 1 >/proc/sys/net/ipv4/tcp_no_metrics_save`

// site is a network namespace whose only way out is a TUN device.
type site struct {
	address           string
	namespace         *os.File
	device            *os.File
	uplink            *uplink
	congestionControl string // of TCP
}

// network connects sites. A packet crosses the uplink of the site that sends it, so two sites have one line between them.
type network struct {
	sites          []*site
	handshakes     atomic.Int64 // grows whenever a TCP or QUIC connection is opened
	oversized      atomic.Int64 // packets that the kernel did not cut to the MTU
	competingBytes atomic.Int64 // that the TCP transfer of compete has delivered
	stop           context.CancelFunc
	running        sync.WaitGroup
}

// newNetwork needs root. The caller must close the network.
func newNetwork(l line, sites int, congestionControl string) (*network, error) {
	ctx, stop := context.WithCancel(context.Background())
	n := &network{stop: stop}
	for i := range sites {
		s := &site{address: fmt.Sprint(sitePrefix, i+1), uplink: newUplink(l), congestionControl: congestionControl}
		n.sites = append(n.sites, s)
		if err := onOwnThread(s.create); err != nil {
			n.close()
			return nil, fmt.Errorf("create site: %w", err)
		}
	}
	for _, s := range n.sites {
		n.running.Go(func() { n.read(s) })
		n.running.Go(func() { s.uplink.run(ctx, n.deliver) })
	}
	return n, nil
}

func (n *network) close() {
	n.stop()
	for _, s := range n.sites {
		s.device.Close()
		s.namespace.Close()
	}
	n.running.Wait()
}

// onOwnThread runs f on a thread that ends afterward, so f may change the thread's namespace.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// create moves the calling thread into a new namespace and configures it.
func (s *site) create() (err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	if s.namespace, err = os.Open("/proc/thread-self/ns/net"); err != nil {
		return err
	}
	if s.device, err = openTUN("line"); err != nil {
		return fmt.Errorf("create TUN device: %w", err)
	}
	_, err = output(exec.Command("sh", "-ec", siteScript, "sh", s.address, fmt.Sprint(mtu), sitePrefix+"0/24", s.congestionControl))
	return err
}

// openTUN creates a device without offloads, so the kernel segments TCP and UDP before the relay reads them.
func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// do runs f at the site. Sockets and processes that f creates on its own goroutine stay there, and processes have the
// normal priority.
func (s *site) do(f func() error) error {
	return onOwnThread(func() error {
		err := errors.Join(unix.Setns(int(s.namespace.Fd()), unix.CLONE_NEWNET), unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), 0))
		if err != nil {
			return fmt.Errorf("enter site: %w", err)
		}
		return f()
	})
}

// at is site.do for a function with a result.
func at[T any](s *site, f func() (T, error)) (result T, err error) {
	err = s.do(func() (err error) {
		result, err = f()
		return err
	})
	return result, err
}

// read passes a site's IPv4 packets to its uplink until the device is closed.
func (n *network) read(s *site) {
	buffer, seen := make([]byte, 64*kib), map[string]bool{}
	for {
		size, err := s.device.Read(buffer)
		if err != nil {
			return
		}
		packet := buffer[:size]
		if size < 20 || packet[0]>>4 != 4 {
			continue
		}
		if size > mtu {
			n.oversized.Add(1)
		}
		if id := handshakeID(packet); id != "" && !seen[id] {
			seen[id] = true
			n.handshakes.Add(1)
		}
		s.uplink.send(packet)
	}
}

func (n *network) deliver(packet []byte) {
	if i := int(packet[19]) - 1; i >= 0 && i < len(n.sites) { // the last byte of the destination (RFC 791 section 3.1)
		n.sites[i].device.Write(packet) // fails only after close
	}
}

// handshakeID returns the source port of a TCP SYN or the source connection ID of a QUIC Initial packet (RFC 9000 section 17.2.2), and
// "" for other IPv4 packets. It ignores the probes with which an office tests another's ports: they go to port 25, or come from a
// port other than that of the mesh.
func handshakeID(packet []byte) string {
	const syn, ack = 0x02, 0x10
	payload := packet[min(len(packet), 4*int(packet[0]&0x0f)):]
	if len(payload) < 20 {
		return ""
	}
	from, to := binary.BigEndian.Uint16(payload), binary.BigEndian.Uint16(payload[2:])
	switch quic := payload[8:]; {
	case packet[9] == unix.IPPROTO_TCP && to != 25 && payload[13]&(syn|ack) == syn:
		return string(payload[:2])
	case packet[9] == unix.IPPROTO_UDP && from == to && len(quic) >= 1200 && quic[0]&0xf0 == 0xc0:
		source := quic[6+int(quic[5]):]
		return string(source[:1+int(source[0])])
	}
	return ""
}

// counters returns the sums over all uplinks.
func (n *network) counters() (sum traffic) {
	for _, s := range n.sites {
		t := s.uplink.counters()
		sum = traffic{sum.packets + t.packets, sum.bytes + t.bytes, sum.overflows + t.overflows, sum.late + t.late}
	}
	return sum
}

// connectTCP returns both ends of a connection from the first site to the second, and verifies their congestion control.
func (n *network) connectTCP() (client, server net.Conn, err error) {
	listener, err := at(n.sites[1], func() (net.Listener, error) { return net.Listen("tcp", hostPort(n.sites[1].address, 0)) })
	if err != nil {
		return nil, nil, err
	}
	defer listener.Close()
	client, err = at(n.sites[0], func() (net.Conn, error) { return net.DialTimeout("tcp", listener.Addr().String(), replyTimeout) })
	if err != nil {
		return nil, nil, err
	}
	client.Write([]byte{0}) // unlike the last packet of the handshake, data is sent again if it is lost
	if server, err = listener.Accept(); err != nil {
		client.Close()
		return nil, nil, err
	}
	if err := errors.Join(n.sites[0].checkCongestionControl(client), n.sites[1].checkCongestionControl(server)); err != nil {
		return nil, nil, errors.Join(err, client.Close(), server.Close())
	}
	return client, server, nil
}

func (s *site) checkCongestionControl(c net.Conn) error {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	var name string
	raw.Control(func(fd uintptr) { name, err = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION) })
	if name = strings.TrimRight(name, "\x00"); err == nil && name != s.congestionControl {
		err = fmt.Errorf("TCP uses %s instead of %s", name, s.congestionControl)
	}
	return err
}
