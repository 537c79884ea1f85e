package demo

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"posthouse/appliance/demo/loopback"
)

// The last byte of each address in the demo's network.
const (
	firstOfficeHost = 11
	outsideHost     = 100
)

// addresses are the network and the ports on which a demo listens.
type addresses struct {
	prefix      netip.Prefix
	ports       Ports             // of every office; the outside world uses the same SMTP port
	dnsPort     int               // of the outside world
	reservation *loopback.Network // nil if another process holds it
}

// standardAddresses has the ports that a demo uses unless they are taken.
func standardAddresses() addresses {
	return addresses{dnsPort: 2553,
		ports: Ports{SMTP: 2525, Submission: 2587, Submissions: 2465, IMAP: 2143, IMAPS: 2993, POP3S: 2995, LDAPS: 2636,
			HTTPS: 2443, HTTP: 2080, Mesh: 44337}}
}

// chooseAddresses selects the network and ports of a new demo. The caller must call release.
func chooseAddresses(o Options) (addresses, error) {
	a := standardAddresses()
	var err error
	if o.Network != "" {
		err = a.useNetwork(o.Network)
	} else {
		err = a.findNetwork(o.RandomPorts)
	}
	if err != nil || !o.RandomPorts && a.portsAreFree(a.prefix) {
		return a, err
	}
	if err = a.findPorts(); err != nil {
		a.release()
	}
	return a, err
}

// findPorts selects random ports. The configuration has no keys pop3s and ldaps, so it
// picks a port for IMAPS from which a node derives the other two.
func (a *addresses) findPorts() error {
	host := loopback.Host(a.prefix, firstOfficeHost)
	p, err := loopback.FreePorts(host, 8)
	if err != nil {
		return err
	}
	isFree := func(port int) bool { return !slices.Contains(p, port) && loopback.IsFree(host, port) }
	for _, near := range p {
		if base := near - near%1000; base+995 <= loopback.MaxPort && isFree(base+993) && isFree(base+995) && isFree(base+636) {
			a.ports = Ports{SMTP: p[0], Submission: p[1], Submissions: p[2], IMAP: p[3], HTTPS: p[4], HTTP: p[5], Mesh: p[6],
				IMAPS: base + 993, POP3S: base + 995, LDAPS: base + 636}
			a.dnsPort = p[7]
			return nil
		}
	}
	return fmt.Errorf("no ports for IMAP, POP3 and LDAP are free at %s", host)
}

// useNetwork selects a named network. It may be reserved already: by the script or test that
// named it, or by the demo that is being restarted.
func (a *addresses) useNetwork(name string) error {
	p, err := netip.ParsePrefix(name)
	if err != nil || !p.Addr().Is4() || !p.Addr().IsLoopback() || p.Bits() != 24 {
		return fmt.Errorf("--net %q: expected a loopback network such as 127.0.5.0/24", name)
	}
	a.prefix = p.Masked()
	if a.reservation, err = loopback.Reserve(a.prefix); errors.Is(err, loopback.ErrReserved) {
		return nil
	}
	return err
}

// findNetwork reserves a network, preferring one in which the standard ports are free. There is
// none if a program, such as an installed Posthouse, holds one of them on all addresses.
func (a *addresses) findNetwork(randomPorts bool) (err error) {
	if !randomPorts {
		a.reservation, err = loopback.ReserveAny(a.portsAreFree)
	}
	if a.reservation == nil {
		a.reservation, err = loopback.ReserveAny(nil)
	}
	if err != nil {
		return fmt.Errorf("%w; stop an earlier demo, or specify a network with --net", err)
	}
	a.prefix = a.reservation.Prefix
	return nil
}

func (a *addresses) portsAreFree(prefix netip.Prefix) bool {
	p := a.ports
	for _, host := range []int{firstOfficeHost, outsideHost} {
		for _, port := range []int{p.SMTP, p.Submission, p.Submissions, p.IMAP, p.IMAPS, p.POP3S, p.LDAPS, p.HTTPS, p.HTTP, p.Mesh, a.dnsPort} {
			if !loopback.IsFree(loopback.Host(prefix, host), port) {
				return false
			}
		}
	}
	return true
}

// inherited returns the files through which a child process keeps the network reserved.
func (a *addresses) inherited() []*os.File {
	if a.reservation == nil {
		return nil
	}
	return []*os.File{a.reservation.File()}
}

func (a *addresses) release() {
	if a.reservation != nil {
		a.reservation.Release()
	}
}
