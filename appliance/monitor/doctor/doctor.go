// Package doctor implements the checks of the "posthouse doctor" command, which examines a node's
// environment: ports, DNS records, clock synchronization, connectivity to other offices and mail
// servers, memory and disk space. Each check yields a finding, which includes a next step if the check
// failed.
//
// The checks work whether or not the node is running. They change nothing and send no mail. The node itself runs those in
// host.go, incoming.go and outgoing.go for the page "Connect to the Internet", so their texts are translated.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/mailflow/reputation/dnsbl"
)

// Finding is the result of one check.
type Finding = apitypes.Finding

// Resolver queries the DNS as it is seen from the Internet. Its methods behave like those of
// net.Resolver.
type Resolver interface {
	// LookupNetIP returns the IP addresses of host.
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	// LookupAddr returns the PTR names of addr.
	LookupAddr(ctx context.Context, addr string) ([]string, error)
	// LookupMX returns the MX records of name.
	LookupMX(ctx context.Context, name string) ([]*net.MX, error)
}

// Deps holds the inputs and dependencies of the checks.
type Deps struct {
	// Config is the configuration of the node that is being checked.
	Config *config.Config
	// Node reaches that node. It may not be running.
	Node *api.Client
	// Env is the machine. Its Resolver finds the other offices as the node does, including names in the hosts file. The checks
	// use that, Dial and SourceAddr.
	Env environment.Environment
	// Root is the machine's root directory.
	Root fs.FS
	// LocalAddrs holds the machine's IP addresses.
	LocalAddrs []netip.Addr
	// LeasedAddrs holds those of them that come from DHCP.
	LeasedAddrs []netip.Addr
	// Now returns the time in the reader's time zone.
	Now func() time.Time
	// IsClockSynchronized reports whether a time server keeps the clock. errors.ErrUnsupported means that this is unknown.
	IsClockSynchronized func() (bool, error)
	// Resolver performs the DNS lookups that must reflect the view from the Internet.
	Resolver Resolver
	// LocalResolver performs those that must reflect the view from this network. If it is nil, Resolver is used.
	LocalResolver Resolver
	// ResolverAt returns a resolver for the DNS server at address:port.
	ResolverAt func(server string) dnsbl.Resolver
	// TestDomain is the domain to whose mail server the checks connect if there is no smart host. If it is "", they
	// connect to none.
	TestDomain string
	// At names the offices to test, as for posthouse join. If it is "", the checks test those that the node cannot reach.
	At string
}

// doctor is one run of the checks.
type doctor struct {
	Deps
	nodeState
	// setup is nil if this office has no mail clients to check.
	setup *clientSetup
	// targets lists the other offices that this machine must reach, each as "host" or "host:port".
	targets []string
	// httpsPort is where to try a tunnel to the targets that do not respond over UDP. 0 means not to try.
	httpsPort uint16

	// resolveHost sets these: the addresses of this machine's host name, the error of that lookup, and the public address, if known.
	published []netip.Addr
	lookupErr error
	public    netip.Addr
}

// stepLimit is the timeout of each network request.
const stepLimit = 10 * time.Second

// Run performs all checks and returns the findings in order of importance.
func Run(ctx context.Context, deps Deps) []Finding {
	d := &doctor{Deps: deps, nodeState: readNode(ctx, deps.Node, deps.Config)}
	d.readFilter(ctx, deps.Node)
	d.setup = d.readClientSetup(ctx)
	d.targets = d.unreachable
	if d.At != "" {
		offices, https := join.ParseAddresses(d.At)
		d.targets = offices
		d.httpsPort = https.Port
	}
	return d.checkAll(ctx)
}

// CheckInternet performs the checks that concern Internet mail. Apart from DNS servers, it contacts only this office's own
// addresses, and the smart host or the test domain.
func CheckInternet(ctx context.Context, deps Deps) (out apitypes.InternetCheck) {
	d := &doctor{Deps: deps, nodeState: readNode(ctx, deps.Node, deps.Config)}
	d.resolveHost(ctx)
	if d.public.IsValid() {
		out.PublicAddress = d.public.String()
	}

	var sending, receiving, records []Finding
	var wg sync.WaitGroup // each may wait for a timeout
	wg.Go(func() { sending = slices.Concat([]Finding{d.outside(ctx)}, d.reverseNames(ctx), d.sender(ctx)) })
	wg.Go(func() { receiving = d.incoming(ctx) })
	wg.Go(func() { records = d.records(ctx) })
	host := append(d.address(), d.ports(ctx), d.clock(), d.name())
	wg.Wait()

	out.Findings = slices.Concat(host, sending, receiving, records)
	return out
}

func (d *doctor) checkAll(ctx context.Context) []Finding {
	if d.diskLock != nil { // the other checks need the node, or would report it as stopped
		return append([]Finding{failedError("encryption", d.diskLock), d.clock(), d.disk()}, d.offices(ctx)...)
	}

	d.resolveHost(ctx)
	out := []Finding{d.ports(ctx), d.name()}
	out = append(out, d.reverseNames(ctx)...)
	out = append(out, d.address()...)
	out = append(out, d.inside(ctx)...)
	out = append(out, d.aliases(ctx)...)
	out = append(out, d.clients(ctx)...)
	out = append(out, d.incoming(ctx)...)
	out = append(out, d.offices(ctx)...)
	for _, c := range d.ownAlerts(alerts.Tunneled) {
		out = append(out, passed("other office").WithText("%s %s", c.Text, c.NextStep))
	}
	out = append(out, d.clock(), d.outside(ctx))
	out = append(out, d.sender(ctx)...)
	out = append(out, d.certificates()...)
	for _, c := range d.ownAlerts(alerts.FilterPartial) {
		out = append(out, noted("filter").WithText("%v", c.TextPhrase()).WithNext("%v", c.NextPhrase()))
	}
	return slices.Concat(out, d.reputation(), d.filterLists(ctx), []Finding{d.memory(), d.disk()}, d.encryption(), d.copies())
}

// certificates reports the alerts about this office's certificates and the company CA. Only one that clients reject is a failure.
func (d *doctor) certificates() (out []Finding) {
	for _, c := range slices.Concat(d.ownAlerts(alerts.CAExpiring), d.ownAlerts(alerts.CertificateExpiring)) {
		f := failedAlert("certificate", c)
		f.OK = alerts.ParseSeverity(c.SeverityName) != alerts.SeverityCritical
		f.IsNotice = f.OK
		out = append(out, f)
	}
	return out
}

// copies reports the offices whose mail has no copy on another machine.
func (d *doctor) copies() (out []Finding) {
	for _, c := range d.conditions {
		if isNotice := c.Name == alerts.NoCopy; isNotice || c.Name == alerts.CopyLost {
			out = append(out, Finding{Check: "copies", OK: isNotice, IsNotice: isNotice, Text: c.Text, NextStep: c.NextStep})
		}
	}
	return out
}

func passed(check string) Finding { return Finding{Check: check, OK: true} }
func noted(check string) Finding  { return Finding{Check: check, OK: true, IsNotice: true} }
func failed(check string) Finding { return Finding{Check: check} }

func failedAlert(check string, c alerts.Condition) Finding {
	return Finding{Check: check, Text: c.Text, Message: c.Message, NextStep: c.NextStep, NextMessage: c.NextMessage}
}

func failedError(check string, err error) Finding {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return failed(check).WithText("%v", e.TextPhrase()).WithNext("%v", e.NextPhrase())
	}
	return failed(check).WithText("%v", err)
}

func list(addrs []netip.Addr) string {
	s := make([]string, len(addrs))
	for i, a := range addrs {
		s[i] = a.String()
	}
	return strings.Join(s, " and ")
}

// enough is the percentage of free disk space below which the check fails.
const enough = 10

func (d *doctor) disk() Finding {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Config.DataDir, &s); err != nil || s.Blocks == 0 {
		return Finding{Check: "disk", Text: fmt.Sprintf("Cannot check %s: %v.", d.Config.DataDir, err),
			NextStep: "Start Posthouse to create the directory, or specify another one in the configuration file."}
	}
	free := fmt.Sprintf("%.1f GiB", float64(s.Bavail)*float64(s.Bsize)/(1<<30))
	percent := 100 * s.Bavail / s.Blocks
	if percent < enough {
		return Finding{Check: "disk", Text: fmt.Sprintf("Only %s (%d%%) is free for mail in %s.", free, percent, d.Config.DataDir),
			NextStep: "Free up space or enlarge the disk."}
	}
	return passed("disk").WithText("%s (%d%%) is free for mail in %s.", free, percent, d.Config.DataDir)
}
