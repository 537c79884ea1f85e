// Package doctor implements the checks of the "posthouse doctor" command, which examines a node's
// environment: ports, DNS records, clock synchronization, connectivity to other offices and mail
// servers, memory and disk space. Each check yields a finding, which includes a next step if the check
// failed.
//
// The checks work whether or not the node is running. They change nothing and send no mail.
package doctor

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/mailflow/reputation/dnsbl"
	"posthouse/appliance/monitor/machine"
)

// Finding is the result of one check.
type Finding struct {
	// Check identifies the check: "ports", "name", "reverse name", "own network", "from outside",
	// "other office", "clock", "outside", "sender", "reputation", "blocklists", "memory", "disk", "encryption" or "copies".
	Check string `json:"check"`
	// OK is true if the check passed.
	OK bool `json:"ok"`
	// IsNotice is true if the check passed, but found something that an administrator should consider.
	IsNotice bool `json:"notice,omitempty"`
	// Text describes what the check found.
	Text     string `json:"text"`
	NextStep string `json:"next,omitempty"` // what to do if the check failed
}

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
	// Resolver performs the DNS lookups that must reflect the view from the Internet.
	Resolver Resolver
	// ResolverAt returns a resolver for the DNS server at address:port.
	ResolverAt func(server string) dnsbl.Resolver
	// TestDomain is the domain to whose mail server the checks connect if there is no smart host.
	TestDomain string
	// At names the offices to test, as for posthouse join. If it is "", the checks test those that the node cannot reach.
	At string
}

// doctor is one run of the checks.
type doctor struct {
	Deps
	nodeState
	// targets lists the other offices that this machine must reach, each as "host" or "host:port".
	targets []string
	// httpsPort is where to try a tunnel to the targets that do not respond over UDP. 0 means not to try.
	httpsPort uint16
}

// stepLimit is the timeout of each network request.
const stepLimit = 10 * time.Second

// Run performs all checks and returns the findings in order of importance.
func Run(ctx context.Context, deps Deps) []Finding {
	d := &doctor{Deps: deps, nodeState: readNode(ctx, deps.Node, deps.Config)}
	d.targets = d.unreachable
	if d.At != "" {
		offices, https := join.ParseAddresses(d.At)
		d.targets = offices
		d.httpsPort = https.Port
	}
	return d.checkAll(ctx)
}

func (d *doctor) checkAll(ctx context.Context) []Finding {
	out := []Finding{d.ports(ctx)}
	out = append(out, d.names(ctx)...)
	out = append(out, d.inside(ctx)...)
	if d.reachability != nil {
		out = append(out, d.fromOutside())
	}
	out = append(out, d.offices(ctx)...)
	for _, c := range d.ownAlerts(alerts.Tunneled) {
		out = append(out, ok("other office", "%s %s", c.Text, c.NextStep))
	}
	out = append(out, d.clock(), d.outside(ctx))
	out = append(out, d.sender(ctx)...)
	return slices.Concat(out, d.reputation(), d.filterLists(ctx), []Finding{d.memory(), d.disk()}, d.encryption(), d.copies())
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

func ok(check, format string, args ...any) Finding {
	return Finding{Check: check, OK: true, Text: fmt.Sprintf(format, args...)}
}

// ports checks that each port responds or, if the node is not running, that it is free.
func (d *doctor) ports(ctx context.Context) Finding {
	const check = "ports"
	l := d.Config.Listen
	// Connecting cannot reveal a port that the node failed to open, because another program may answer on it.
	taken := append(d.ownAlerts(alerts.ListenerPortUnavailable), d.ownAlerts(alerts.HTTPPortUnavailable)...)
	if len(taken) > 0 {
		return Finding{Check: check, Text: taken[0].Text, NextStep: taken[0].NextStep}
	}
	var good []string
	for _, address := range append([]string{l.SMTP, l.Submission, l.Submissions, l.IMAP, l.IMAPS, l.HTTPS}, d.optionalAddresses...) {
		if address == config.Off {
			continue
		}
		_, port, _ := net.SplitHostPort(address)
		err := d.port(ctx, address)
		switch {
		case err == nil:
			good = append(good, port)
		case d.isRunning:
			return Finding{Check: check, Text: fmt.Sprintf("Posthouse is running, but port %s is not responding: %v.", port, err),
				NextStep: "For details, run: posthouse status."}
		case errors.Is(err, syscall.EADDRINUSE):
			return Finding{Check: check, Text: fmt.Sprintf("Another program is using port %s.", port),
				NextStep: "Find that program and stop it: ss -tlnp sport = :" + port}
		case errors.Is(err, syscall.EACCES):
			return Finding{Check: check, Text: fmt.Sprintf("Only root can check whether port %s is free.", port),
				NextStep: "Run as root: posthouse doctor."}
		default:
			return Finding{Check: check, Text: fmt.Sprintf("Port %s cannot be opened: %v.", port, err),
				NextStep: "Correct the [listen] section of the configuration file."}
		}
	}
	if !d.isRunning {
		return Finding{Check: check, Text: "Posthouse is not running. Its ports are free: " + strings.Join(good, ", ") + ".",
			NextStep: "To start the service, run: systemctl start posthouse."}
	}
	_, mesh, _ := net.SplitHostPort(l.Mesh)
	return ok(check, "Ports %s respond locally. Allow them in the firewall, and allow %s/udp for the other offices.",
		strings.Join(good, ", "), mesh)
}

func (d *doctor) port(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if !d.isRunning {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err == nil {
			l.Close()
		}
		return err
	}
	host, port, _ := net.SplitHostPort(address)
	if a, err := netip.ParseAddr(host); err != nil || a.IsUnspecified() {
		host = "127.0.0.1"
	}
	c, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err == nil {
		c.Close()
	}
	return err
}

// names checks the forward and reverse DNS records of this machine.
func (d *doctor) names(ctx context.Context) []Finding {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	host := d.Config.Host
	if !hostname.IsValid(host) {
		return []Finding{d.invalidName()}
	}
	addrs, err := d.Resolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(addrs) == 0 {
		why := "it has no address record"
		var dns *net.DNSError
		if errors.As(err, &dns) && !dns.IsNotFound {
			why = "the DNS server is not responding: " + dns.Err
		}
		return []Finding{{Check: "name", Text: fmt.Sprintf("Cannot resolve %s: %s.", host, why),
			NextStep: "Publish an A record for it with this office's public IP address."}}
	}
	name := ok("name", "%s resolves to %s, which is this machine.", host, list(addrs))
	if !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return slices.Contains(d.LocalAddrs, a) }) {
		name = ok("name", "%s resolves to %s, which must be this office's router and must forward the ports.", host, list(addrs))
		if d.reachability != nil { // then it was tried whether the router does
			name = ok("name", "%s resolves to %s, which must be this office's router.", host, list(addrs))
		}
	}
	var reverse []string
	for _, a := range addrs {
		names, err := d.Resolver.LookupAddr(ctx, a.String())
		if err == nil && slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(strings.TrimSuffix(n, "."), host) }) {
			continue
		}
		was := "has no PTR record"
		if len(names) > 0 {
			was = "resolves back to " + strings.TrimSuffix(names[0], ".")
		}
		reverse = append(reverse, fmt.Sprintf("%s %s", a, was))
	}
	switch {
	case len(reverse) == 0:
		return []Finding{name, ok("reverse name", "Reverse DNS for %s is %s.", list(addrs), host)}
	case !d.isGateway:
		return []Finding{name, ok("reverse name", "%s. This does not matter, because this office does not send mail directly to the Internet.",
			strings.Join(reverse, ", "))}
	}
	return []Finding{name,
		{Check: "reverse name", Text: strings.Join(reverse, ", ") + ": many mail servers reject mail without a matching PTR record.",
			NextStep: "Ask your Internet provider to set the reverse DNS (PTR) record to " + host + "."}}
}

func list(addrs []netip.Addr) string {
	s := make([]string, len(addrs))
	for i, a := range addrs {
		s[i] = a.String()
	}
	return strings.Join(s, " and ")
}

// fromOutside reports the result of another office's reachability test.
func (d *doctor) fromOutside() Finding {
	const check = "from outside"
	r, port := d.reachability, "44337"
	if _, p, err := net.SplitHostPort(d.Config.Listen.Mesh); err == nil {
		port = p
	}
	var closed, unknown []string
	for _, x := range [][2]string{{r.Mail, "TCP port 25"}, {r.Join, "UDP port " + port}} {
		switch x[0] {
		case "no":
			closed = append(closed, x[1])
		case "":
			unknown = append(unknown, x[1])
		}
	}
	by := fmt.Sprintf("tested by %s at %s", r.TestedBy, apitypes.FormatTime(r.At, time.Now()))
	if len(unknown) > 0 {
		by += "; no result yet for " + strings.Join(unknown, " and ")
	}
	if len(closed) == 0 {
		return ok(check, "Reachable from the Internet: yes, %s.", by)
	}
	word, open := "no", "configure the router to forward "+strings.Join(closed, " and ")+"."
	if r.Mail == "yes" || r.Join == "yes" {
		word = "partly"
	}
	text := fmt.Sprintf("Reachable from the Internet: %s, %s.", word, by)
	if r.Mail == "no" && !d.hasOtherMX {
		return Finding{Check: check, Text: text + " No office is known to accept mail from the Internet.", NextStep: "To fix this, " + open}
	}
	return ok(check, "%s The DNS records point to other offices instead. To change this, %s", text, open)
}

// clock asks the kernel whether a time server keeps the clock. A difference between the offices comes first.
func (d *doctor) clock() Finding {
	for _, c := range slices.Backward(d.conditions) {
		if c.Name == alerts.ClockDiffers {
			return Finding{Check: "clock", Text: c.Text, NextStep: c.NextStep}
		}
	}
	isSynchronized, err := machine.IsClockSynchronized()
	now := time.Now().Format("2006-01-02 15:04:05 -0700")
	if err != nil {
		return Finding{Check: "clock", Text: fmt.Sprintf("The time is %s; the kernel does not report whether the clock is synchronized: %v.", now,
			err),
			NextStep: "Compare the time with a reliable clock."}
	}
	if !isSynchronized {
		return Finding{Check: "clock", Text: fmt.Sprintf("The time is %s, and the clock is not synchronized with a time server.", now),
			NextStep: "Install a time synchronization service: apt install systemd-timesyncd."}
	}
	return ok("clock", "The time is %s, synchronized with a time server.", now)
}

// outside connects to an external mail server.
func (d *doctor) outside(ctx context.Context) Finding {
	const check = "outside"
	if !d.isGateway {
		return ok(check, "Another office sends this office's mail to the Internet.")
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	at := d.smarthost
	if at == "" {
		mx, err := d.Resolver.LookupMX(ctx, d.TestDomain)
		if err != nil || len(mx) == 0 {
			return Finding{Check: check, Text: fmt.Sprintf("Cannot find the mail server of %s: %v.", d.TestDomain, err),
				NextStep: "Check this machine's DNS settings (/etc/resolv.conf), or specify another domain with --test-domain."}
		}
		at = net.JoinHostPort(strings.TrimSuffix(mx[0].Host, "."), strconv.Itoa(d.Config.SMTPOutPort))
	}
	if err := d.greet(ctx, at); err != nil {
		f := Finding{Check: check, Text: fmt.Sprintf("Cannot send mail to the Internet: %s: %v.", at, err)}
		if f.NextStep = "Check the smart host settings: posthouse settings show."; d.smarthost == "" {
			f.NextStep = "Ask your Internet provider to unblock outgoing port 25, or use the provider's smart host: posthouse settings set " +
				"--smarthost HOST:587."
		}
		return f
	}
	return ok(check, "%s responds.", at)
}

// greet waits for a mail server's greeting and leaves.
func (d *doctor) greet(ctx context.Context, at string) error {
	c, err := d.Env.Dial(ctx, "tcp", at)
	if err != nil {
		return err
	}
	defer c.Close()
	if end, set := ctx.Deadline(); set {
		c.SetDeadline(end)
	}
	line, err := bufio.NewReaderSize(c, 512).ReadSlice('\n') // RFC 5321 section 4.5.3.1.5
	if err != nil {
		return err
	}
	if !strings.HasPrefix(string(line), "220") {
		return fmt.Errorf("unexpected greeting %q", strings.TrimSpace(string(line)))
	}
	fmt.Fprintf(c, "QUIT\r\n")
	return nil
}

// enough is the percentage of free disk space below which the check fails.
const enough = 10

func (d *doctor) disk() Finding {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Config.DataDir, &s); err != nil || s.Blocks == 0 {
		return Finding{Check: "disk", Text: fmt.Sprintf("Cannot check %s: %v.", d.Config.DataDir, err),
			NextStep: "Start Posthouse to create the directory, or specify another one in the configuration file."}
	}
	free := float64(s.Bavail) * float64(s.Bsize) / (1 << 30)
	percent := 100 * s.Bavail / s.Blocks
	if percent < enough {
		return Finding{Check: "disk", Text: fmt.Sprintf("Only %.1f GiB (%d%%) is free for mail in %s.", free, percent, d.Config.DataDir),
			NextStep: "Free up space or enlarge the disk."}
	}
	return ok("disk", "%.1f GiB (%d%%) is free for mail in %s.", free, percent, d.Config.DataDir)
}
