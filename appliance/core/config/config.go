// Package config parses and validates a node's TOML configuration file, which holds only settings
// that are local to the node. Company-wide settings are part of the replicated company
// configuration and are changed in the admin console, on the command line or through the API.
//
// The package starts nothing and reads no file other than the one it is given.
package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Config is a node's configuration file. The zero value of each field selects its default.
type Config struct {
	// Name identifies the node in the mesh, such as "plzen". It consists of 1 to 63 lowercase
	// letters, digits and hyphens. Default: the first label of the host name.
	Name string `toml:"name"`
	// Host is the node's fully qualified host name, such as "plzen.company.com". Default: the
	// machine's host name.
	Host string `toml:"host"`
	// DataDir is the absolute path of the directory in which the node stores all its data. Default:
	// "/var/lib/posthouse".
	DataDir string `toml:"data"`
	// ControlSocket is the path of the Unix socket that the command line connects to, at most 107
	// bytes long. Default: "/run/posthouse/control.sock".
	ControlSocket string `toml:"control_socket"`
	// LogLevel is the lowest severity that is logged: "debug", "info", "warn" or "error". Default:
	// "info".
	LogLevel string `toml:"log_level"`
	// Join makes a new node join a mesh automatically. It is the DNS name of an existing office or
	// a join token ("PH1-…"), and is ignored once the node has joined. Default: empty, which makes
	// the node wait for `posthouse init` or `posthouse join`.
	Join string `toml:"join"`
	// JoinAt is the address to contact when joining with a token, as "host" or "host:port".
	// Default: the domain of the node's host name, such as "company.com". Its SRV record is used if
	// it has one, and otherwise its address.
	JoinAt string `toml:"join_at"`
	// Advertise lists the addresses at which other nodes can reach this node's mesh port, each as
	// "host:port" or "address:port". Default: the host name with the mesh port, and the address
	// that this node joined from, as seen by the node that approved it.
	Advertise []string `toml:"advertise"`
	// Resolver is the DNS server to query, as "address:port". Default: empty, which uses the system
	// resolver.
	Resolver string `toml:"resolver"`
	// SMTPOutPort is the TCP port that the node connects to when it delivers mail to other mail
	// servers, from 1 to 65535. Default: 25.
	SMTPOutPort int `toml:"smtp_out_port"`
	// TrustedNetworks lists the networks that are exempt from the SMTP connection limits, the
	// greeting delay and the limit on rejected recipients, in CIDR notation such as "10.0.0.0/8".
	// Loopback addresses are always exempt. Default: none.
	TrustedNetworks []string `toml:"trusted"`
	// TrustedProxies lists the addresses or networks of the reverse proxies and load balancers that
	// may name a client's address, such as "10.9.0.2". They must use the PROXY protocol, or
	// X-Forwarded-For on HTTPS. Default: none.
	TrustedProxies []string `toml:"trusted_proxies"`
	// Rspamd is the address of the rspamd service that scans mail entering at this node, as
	// "address:port". Default: "127.0.0.1:11333".
	Rspamd string `toml:"rspamd"`
	// TakeBackDelay is how long a node with a higher priority must be back online before it takes
	// back the master role, as a duration such as "90s" or "5m". Default: "60s".
	TakeBackDelay Duration `toml:"take_back"`

	// Listen is the [listen] table, which sets the addresses that the node listens on. Default: the
	// standard ports on all interfaces.
	Listen Listen `toml:"listen"`
	// TLS is the [tls] table, which specifies certificate and key files to serve to clients.
	// Default: no files.
	TLS TLS `toml:"tls"`

	named, hosted bool    // the file has name, host
	original      *Config // see Original
	container     string  // see WithEncryption
}

// Listen holds the node's listen addresses. Each is "address:port", ":port" for all interfaces, or
// "off" to disable the listener.
type Listen struct {
	SMTP        string `toml:"smtp"`        // SMTP is the TCP address for mail from other mail servers. Default: ":25".
	Submission  string `toml:"submission"`  // Submission is the TCP address for sending from mail clients with STARTTLS. Default: ":587".
	Submissions string `toml:"submissions"` // Submissions is the TCP address for sending from mail clients with implicit TLS. Default: ":465".
	IMAP        string `toml:"imap"`        // IMAP is the TCP address for IMAP with STARTTLS. Default: ":143".
	IMAPS       string `toml:"imaps"`       // IMAPS is the TCP address for IMAP with implicit TLS. Default: ":993".
	// POP3S is the TCP address for POP3 with implicit TLS. It is open only while the company has
	// POP3 turned on. Default: the same interface as imaps, with port 995. If the imaps port has a
	// prefix, as in 2993, this port gets it too: 2995.
	POP3S string `toml:"pop3s"`
	// LDAPS is the TCP address for the LDAP address book with implicit TLS. It is open only while
	// the company has the address book turned on. Default: the same interface as imaps, with port
	// 636. If the imaps port has a prefix, as in 2993, this port gets it too: 2636.
	LDAPS string `toml:"ldaps"`
	// HTTPS is the TCP address for the webmail, the admin console, the API, CalDAV and CardDAV. Default: ":443".
	HTTPS string `toml:"https"`
	// HTTP is the TCP address for redirects to HTTPS, ACME challenges and mail client autoconfiguration. Default: ":80".
	HTTP string `toml:"http"`
	Mesh string `toml:"mesh"` // Mesh is the UDP address for traffic between offices. It cannot be "off". Default: ":44337".
}

// TLS specifies the files of the certificate that is served to clients. Set both fields or neither.
// Without them, the node serves an uploaded certificate, one obtained through ACME, or one issued
// by the company's own CA.
type TLS struct {
	Certificate string `toml:"certificate"` // Certificate is the path of a PEM file with the certificate and its chain. Default: none.
	Key         string `toml:"key"`         // Key is the path of a PEM file with the certificate's private key. Default: none.
}

// Duration is a time.Duration that is written as a string such as "90s" or "5m".
type Duration time.Duration

// UnmarshalText parses a duration such as "90s" or "5m".
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return fmt.Errorf("%q: expected a duration, such as \"60s\" or \"5m\"", b)
	}
	*d = Duration(v)
	return nil
}

// Off is the listen address that disables a listener.
const Off = "off"

// Load reads the file, applies the defaults and validates the result. If the file is readable but
// invalid, the error is a *Problems.
func Load(file string) (*Config, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	c, problems := Parse(string(text))
	if len(problems) > 0 {
		return nil, &Problems{File: file, List: problems}
	}
	return c, nil
}

// Parse parses the text of a configuration file, applies the defaults and validates the result. The
// Config is nil if the text cannot be decoded.
func Parse(text string) (*Config, []Problem) {
	var c Config
	problems, ok := Decode(text, &c)
	if !ok {
		return nil, problems
	}
	c.complete()
	for _, p := range c.Validate() {
		p.Line = LineOf(text, p.Key, 0)
		problems = append(problems, p)
	}
	slices.SortStableFunc(problems, func(a, b Problem) int { return a.Line - b.Line })
	return &c, problems
}

// MailSocket returns the path of the Unix socket on which local programs submit mail. That socket
// is in the same directory as controlSocket.
func MailSocket(controlSocket string) string {
	return strings.TrimSuffix(controlSocket, ".sock") + "-mail.sock"
}

// complete fills in the defaults.
func (c *Config) complete() {
	set := func(s *string, d string) {
		if *s == "" {
			*s = d
		}
	}
	c.named, c.hosted = c.Name != "", c.Host != ""
	if c.Host == "" {
		c.Host, _ = os.Hostname()
	}
	c.Host = strings.TrimSuffix(c.Host, ".") // as DNS tools print it
	if label, _, _ := strings.Cut(c.Host, "."); c.Name == "" {
		c.Name = strings.ToLower(label)
	}
	set(&c.DataDir, "/var/lib/posthouse")
	set(&c.ControlSocket, "/run/posthouse/control.sock")
	set(&c.LogLevel, "info")
	set(&c.Rspamd, "127.0.0.1:11333")
	if c.SMTPOutPort == 0 {
		c.SMTPOutPort = 25
	}
	if c.TakeBackDelay == 0 {
		c.TakeBackDelay = Duration(time.Minute)
	}
	set(&c.Listen.SMTP, ":25")
	set(&c.Listen.Submission, ":587")
	set(&c.Listen.Submissions, ":465")
	set(&c.Listen.IMAP, ":143")
	set(&c.Listen.IMAPS, ":993")
	set(&c.Listen.POP3S, besideIMAPS(c.Listen.IMAPS, "995"))
	set(&c.Listen.LDAPS, besideIMAPS(c.Listen.IMAPS, "636"))
	set(&c.Listen.HTTPS, ":443")
	set(&c.Listen.HTTP, ":80")
	set(&c.Listen.Mesh, ":44337")
}

// besideIMAPS returns the default address for a three-digit standard port. It follows the address for IMAP, so that a
// file without the newer keys keeps a node on its interface and apart from other nodes.
func besideIMAPS(imaps, standardPort string) string {
	if !validListen(imaps) {
		return ":" + standardPort
	}
	host, port, _ := net.SplitHostPort(imaps)
	if thousands, ok := strings.CutSuffix(port, "993"); ok {
		return net.JoinHostPort(host, thousands+standardPort)
	}
	return net.JoinHostPort(host, standardPort)
}

// HasExplicitHost reports whether the host name is set in the file rather than taken from the
// machine.
func (c *Config) HasExplicitHost() bool { return c.hosted }

// HasExplicitName reports whether the node name is set in the file rather than derived from the host name.
func (c *Config) HasExplicitName() bool { return c.named }

// WithNames returns c, or a copy of it if the node name or the host name differs.
func (c *Config) WithNames(name, host string) *Config {
	if name == c.Name && host == c.Host {
		return c
	}
	x := *c
	x.Name, x.Host, x.original = name, host, c.Original()
	return &x
}

// Original returns the configuration as it was before any call of WithNames.
func (c *Config) Original() *Config { return cmp.Or(c.original, c) }

// WithEncryption returns a configuration whose DataDir is the encrypted directory below the configured one; see package cryptdir.
func (c *Config) WithEncryption() *Config {
	x := *c
	x.container = c.ContainerDir()
	x.DataDir = filepath.Join(x.container, "encrypted")
	return &x
}

// IsEncrypted reports whether DataDir is an encrypted directory.
func (c *Config) IsEncrypted() bool { return c.container != "" }

// ContainerDir returns the configured data directory, which is never encrypted. At a plain office, it is DataDir.
func (c *Config) ContainerDir() string { return cmp.Or(c.container, c.DataDir) }

// WithHost returns a copy of c with another host name. The node name is derived from the new host
// name unless the file sets it.
func (c *Config) WithHost(host string) *Config {
	x := *c
	if x.Host = host; !x.named {
		x.Name = ""
	}
	x.complete()
	x.named, x.hosted = c.named, c.hosted
	return &x
}

// Validate returns all problems in a Config whose defaults have been applied.
func (c *Config) Validate() []Problem {
	var ps []Problem
	bad := func(key, format string, args ...any) {
		ps = append(ps, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
	}
	if !validName(c.Name) {
		bad("name", "%q: expected 1 to 63 lowercase letters, digits and hyphens, such as \"plzen\"", c.Name)
	}
	if c.Host == "" || strings.ContainsAny(c.Host, " /@:") {
		bad("host", "%q: expected a fully qualified host name, such as \"plzen.company.com\"", c.Host)
	}
	if !filepath.IsAbs(c.DataDir) {
		bad("data", "%q: expected an absolute directory path", c.DataDir)
	}
	if len(c.ControlSocket) > 107 {
		bad("control_socket", "the path is %d bytes long; the system limit is 107", len(c.ControlSocket))
	}
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, c.LogLevel) {
		bad("log_level", "%q: expected debug, info, warn or error", c.LogLevel)
	}
	if c.SMTPOutPort < 1 || c.SMTPOutPort > 65535 {
		bad("smtp_out_port", "%d: expected a port from 1 to 65535", c.SMTPOutPort)
	}
	if c.TakeBackDelay < 0 {
		bad("take_back", "expected a positive duration, such as \"60s\"")
	}
	if c.Resolver != "" && !validHostPort(c.Resolver) {
		bad("resolver", "%q: expected address:port, such as \"192.0.2.53:53\"", c.Resolver)
	}
	if !validHostPort(c.Rspamd) {
		bad("rspamd", "%q: expected address:port, such as \"127.0.0.1:11333\"", c.Rspamd)
	}
	for _, a := range c.Advertise {
		if !validHostPort(a) {
			bad("advertise", "%q: expected host:port, such as \"plzen.company.com:44337\"", a)
		}
	}
	for _, n := range c.TrustedNetworks {
		if _, err := netip.ParsePrefix(n); err != nil {
			bad("trusted", "%q: expected a network, such as \"10.0.0.0/8\"", n)
		}
	}
	for _, n := range c.TrustedProxies {
		if p := parseProxy(n); !p.IsValid() {
			bad("trusted_proxies", "%q: expected an address or a network, such as \"10.9.0.2\"", n)
		} else if p.Bits() == 0 {
			bad("trusted_proxies", "%q: this would let every client choose its own address; list only the proxies", n)
		}
	}
	for _, l := range []struct{ key, addr string }{
		{"listen.smtp", c.Listen.SMTP}, {"listen.submission", c.Listen.Submission}, {"listen.submissions", c.Listen.Submissions},
		{"listen.imap", c.Listen.IMAP}, {"listen.imaps", c.Listen.IMAPS}, {"listen.https", c.Listen.HTTPS}, {"listen.http", c.Listen.HTTP},
		{"listen.pop3s", c.Listen.POP3S}, {"listen.ldaps", c.Listen.LDAPS}, {"listen.mesh", c.Listen.Mesh},
	} {
		switch {
		case l.addr == Off && l.key == "listen.mesh":
			bad(l.key, "the mesh port cannot be off: the office needs it to reach other offices")
		case l.addr == Off:
		case !validListen(l.addr):
			bad(l.key, "%q: expected \":port\", \"address:port\" or \"off\"", l.addr)
		}
	}
	if (c.TLS.Certificate == "") != (c.TLS.Key == "") {
		bad("tls.certificate", "set both certificate and key, or neither")
	}
	return ps
}

// ProxyNetworks returns the parsed TrustedProxies of a valid Config.
func (c *Config) ProxyNetworks() (networks []netip.Prefix) {
	for _, n := range c.TrustedProxies {
		networks = append(networks, parseProxy(n))
	}
	return networks
}

// parseProxy returns an invalid prefix unless s is an address or a network that a peer can match.
func parseProxy(s string) netip.Prefix {
	p, _ := netip.ParsePrefix(s)
	if a, err := netip.ParseAddr(s); err == nil {
		p = netip.PrefixFrom(a, a.BitLen())
	}
	if p.Addr().Is4In6() {
		return netip.Prefix{}
	}
	return p
}

func validName(s string) bool {
	if s == "" || len(s) > 63 || s[0] == '-' || s[len(s)-1] == '-' {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-')
	}) < 0
}

func validHostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	return err == nil && host != "" && validPort(port)
}

func validListen(s string) bool {
	host, port, err := net.SplitHostPort(s)
	if err != nil || !validPort(port) {
		return false
	}
	_, err = netip.ParseAddr(host)
	return host == "" || err == nil
}

func validPort(s string) bool {
	n := 0
	for _, r := range s {
		if r < '0' || r > '9' || n > 65535 {
			return false
		}
		n = n*10 + int(r-'0')
	}
	return n > 0 && n <= 65535
}
