package processes

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// farAway adds a one-way delay to all traffic between offices. It needs a private network namespace. Not every kernel
// can delay packets, so they pass through this process.
func farAway(t *testing.T, delay time.Duration, addresses ...string) {
	t.Helper()
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	device, err := unix.NewIfreq("far")
	if err != nil {
		t.Fatal(err)
	}
	device.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, device); err != nil {
		t.Fatal(err)
	}
	line := os.NewFile(uintptr(fd), "far")
	t.Cleanup(func() { line.Close() })

	c := newCutter(t)
	for name, value := range map[string]string{
		"far/accept_local": "1", "far/route_localnet": "1", "far/rp_filter": "0", "all/rp_filter": "0",
	} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+name, []byte(value), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	c.ip("link set far up txqueuelen 10000")
	c.ip("route add default dev far table 60")
	for _, a := range addresses {
		c.ip("rule add pref 2 iif lo from " + a + " ipproto udp sport 44337 lookup 60")
	}

	type packet struct {
		due  time.Time
		data []byte
	}
	onTheWay := make(chan packet, 100_000)
	go func() {
		defer close(onTheWay)
		for {
			b := make([]byte, 65536)
			n, err := line.Read(b)
			if err != nil {
				return
			}
			onTheWay <- packet{time.Now().Add(delay), b[:n:n]}
		}
	}()
	go func() {
		for p := range onTheWay {
			time.Sleep(time.Until(p.due))
			line.Write(p.data)
		}
	}()
}
