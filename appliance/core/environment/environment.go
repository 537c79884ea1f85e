// Package environment is a node's interface to the machine that it runs on: network, DNS, disk, clock and
// randomness. The simulator substitutes its own, so it runs the same code that ships.
package environment

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"posthouse/appliance/core/fscrypt"
	"posthouse/appliance/core/memory"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/core/safehttp"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mesh/election"
)

// Environment is a real or simulated machine. Packages below appliance never open sockets, resolve names or
// read the local time zone directly.
type Environment struct {
	// ListenPacket opens the UDP socket for traffic between offices.
	ListenPacket func(address string) (net.PacketConn, error)
	// Listen opens a TCP listener or, for the network "unix", the control socket.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// Dial connects to other hosts, such as mail servers.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// DialExtractor connects to the confined process that extracts the text of attachments; see package doctext. If it is
	// nil, attachments are not searched.
	DialExtractor func(ctx context.Context) (net.Conn, error)
	// SourceAddr returns the local address that this machine uses to reach dest, without sending
	// any packets. If SourceAddr is nil, the source address is unknown.
	SourceAddr func(dest netip.Addr) (netip.Addr, error)
	// Routers returns the addresses of the routers in this machine's network. If it is nil, they are unknown.
	Routers func() []netip.Addr
	// IsInstalled detects other software on this machine by reporting whether any file matches the
	// glob pattern. If IsInstalled is nil, other software cannot be detected.
	IsInstalled func(pattern string) bool
	// Resolver resolves names and must honor context cancellation. WithDefaults wraps it so that
	// all names are treated as absolute.
	Resolver resolver.Resolver
	// PublicResolver resolves names as the rest of the Internet sees them, ignoring this machine's
	// hosts file and the internal zones of its network; see resolver.Internet. If it is nil, Resolver is used.
	PublicResolver resolver.Resolver
	// LocalResolver resolves names as the other computers of this network see them. If it is nil, PublicResolver is used; see
	// NetworkResolver.
	LocalResolver resolver.Resolver
	// SearchResolver resolves server names that an administrator entered, such as "dc1", with the machine's
	// search list. WithDefaults sets it.
	SearchResolver resolver.Resolver
	// LocalDomains returns the domains of the machine's network, which are untrusted text. If it is nil, they are unknown.
	LocalDomains func() []string
	// Disk is the file system that holds the message log.
	Disk log.FS
	// ProbeDisk writes to the disk that holds dir, and returns when the write is durable. If it is nil, only the message
	// log's writes reveal a disk that hangs.
	ProbeDisk func(dir string) error
	// OnRowChange, if not nil, observes each row that is stored, or removed with a nil value.
	OnRowChange func(key string, value []byte)
	// ViewOptions configures the view, which is the key-value database that indexes the message log. The
	// node sets the Dir field itself.
	ViewOptions kv.Options
	// HTTPTransport makes requests to URLs supplied by browsers and users, such as push services
	// and calendar feeds. If it is nil, the node uses a transport that connects only to public
	// addresses.
	HTTPTransport http.RoundTripper
	// OldServerRoots holds the CAs that are trusted when importing from another server, and for smart hosts. Only the
	// simulator sets it; if it is nil, the system's are used.
	OldServerRoots *x509.CertPool
	// ConserveMemory keeps the heap small until release is called. It is used during imports from files and
	// another server. It affects the whole process, so the simulator leaves it nil.
	ConserveMemory func() (release func())
	// OpenElection opens the storage in dir for the Raft state, with which offices elect the master
	// and replicate the company configuration.
	OpenElection func(dir string) (election.Storage, error)
	// Files stores the node's small files: its identity, join parameters and certificates.
	Files Files
	// Encryption encrypts directories. If it is nil, the machine cannot.
	Encryption Encryption
	// Now returns the wall-clock time, which has no monotonic reading and may jump when an
	// administrator or a time server sets the clock. This time is used for timestamps in headers,
	// records, certificates and tokens; durations and timers always use package time instead. If
	// Now is nil, the system clock is used.
	Now func() time.Time
	// Random is the source of randomness for secrets and IDs.
	Random io.Reader
	Logger *slog.Logger
	// NewVerifier hashes a new password. Only the simulator sets it; if it is nil,
	// passwords.NewVerifier is used.
	NewVerifier func(password string, random io.Reader) (string, error)
}

// Encryption is the file system's directory encryption. The methods of fscrypt.Kernel state the contracts.
type Encryption interface {
	CheckSupport(parent string) error
	Create(dir string, key fscrypt.Key) error
	IsLocked(dir string) (bool, error)
	Unlock(dir string, key fscrypt.Key) error
	Remove(dir string) error
}

// System returns the Environment of the real machine. dnsServer is the address:port of a
// DNS server, or "" for the system's DNS servers.
func System(dnsServer string, logger *slog.Logger) Environment {
	r := &net.Resolver{PreferGo: true}
	if dnsServer != "" {
		r.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, dnsServer)
		}
	}
	local := resolver.Local{Resolver: r, Server: dnsServer}
	return Environment{
		ConserveMemory: memory.Conserve,
		Encryption:     fscrypt.Kernel{},

		ListenPacket: func(address string) (net.PacketConn, error) { return net.ListenPacket("udp", address) },
		Listen: func(ctx context.Context, network, address string) (net.Listener, error) {
			l, err := new(net.ListenConfig).Listen(ctx, network, address)
			if err == nil && network == "unix" { // access to the socket grants full administrative rights
				if err = os.Chmod(address, 0o600); err != nil {
					l.Close()
				}
			}
			return l, err
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		SourceAddr: func(to netip.Addr) (netip.Addr, error) {
			c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 53))) // any port: nothing is sent
			if err != nil {
				return netip.Addr{}, err
			}
			defer c.Close()
			return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), nil
		},
		Routers:      cachedRouters(),
		IsInstalled:  func(pattern string) bool { found, _ := filepath.Glob(pattern); return len(found) > 0 },
		LocalDomains: func() []string { return resolver.LocalDomains(os.DirFS("/")) },
		OpenElection: func(dir string) (election.Storage, error) { return election.NewFileStorage(dir) },
		Resolver:     r, LocalResolver: local, PublicResolver: &resolver.Internet{Local: local, Dial: new(net.Dialer).DialContext},
		Disk: log.Disk{}, ProbeDisk: probeDisk, Files: osFiles{}, Random: rand.Reader, Logger: logger,
	}
}

// WithDefaults returns a copy of e in which the optional clock, resolvers, SourceAddr and ProbeDisk are set.
func (e Environment) WithDefaults() *Environment {
	e.SearchResolver, e.Resolver = e.Resolver, resolver.Absolute{R: e.Resolver}
	e.PublicResolver = resolver.Absolute{R: cmp.Or(e.PublicResolver, e.SearchResolver)}
	if e.SourceAddr == nil {
		e.SourceAddr = func(netip.Addr) (netip.Addr, error) { return netip.Addr{}, errors.ErrUnsupported }
	}
	if e.ProbeDisk == nil {
		e.ProbeDisk = func(string) error { return nil }
	}
	if e.Now == nil {
		e.Now = func() time.Time { return time.Now().Round(0) }
	}
	return &e
}

// NetworkResolver returns LocalResolver or its default.
func (e *Environment) NetworkResolver() resolver.Resolver {
	if e.LocalResolver == nil {
		return e.PublicResolver
	}
	return resolver.Absolute{R: e.LocalResolver}
}

// WebTransport returns HTTPTransport or its default.
func (e *Environment) WebTransport() http.RoundTripper {
	if e.HTTPTransport != nil {
		return e.HTTPTransport
	}
	return safehttp.NewTransport(e.Resolver, e.Dial, e.Now)
}

// DialAbsolute connects to a host by its absolute name.
func (e *Environment) DialAbsolute(ctx context.Context, network, address string) (net.Conn, error) {
	return e.dial(ctx, e.Resolver, network, address)
}

// DialSearch connects to a host whose name an administrator entered; see SearchResolver.
func (e *Environment) DialSearch(ctx context.Context, network, address string) (net.Conn, error) {
	return e.dial(ctx, e.SearchResolver, network, address)
}

func (e *Environment) dial(ctx context.Context, names resolver.Resolver, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	as, err := names.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	err = fmt.Errorf("%s has no address", host)
	for _, a := range as {
		var c net.Conn
		if c, err = e.Dial(ctx, network, net.JoinHostPort(a.Unmap().String(), port)); err == nil {
			return c, nil
		}
	}
	return nil, err
}
