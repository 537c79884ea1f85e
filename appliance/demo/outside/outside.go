// Package outside simulates the Internet for package demo: an SMTP server that saves the mail it
// receives, and a DNS server for the demo's names. It deliberately uses different libraries from
// the product's own protocol code, so that it acts as an independent peer.
package outside

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/miekg/dns"
)

// Config configures the simulated Internet. It is read from a JSON file.
type Config struct {
	SMTPAddr string `json:"smtp"`   // address:port of the mail server
	DNSAddr  string `json:"dns"`    // address:port of the DNS server, UDP and TCP
	Host     string `json:"host"`   // the mail server's host name
	MailDir  string `json:"folder"` // directory for received mail, one .eml file per message
	// Records lists the DNS records to serve as zone file lines, such as "example.net. 60 IN MX 10
	// mail.example.net.".
	Records  []string `json:"records"`
	ZoneFile string   `json:"zone"` // file with additional records, reloaded when it changes; need not exist
}

// maxMessage bounds one message, in bytes.
const maxMessage = 100 << 20

// Internet holds the open ports of the two servers.
type Internet struct {
	cfg       Config
	zone      *zone
	mail, tcp net.Listener
	udp       net.PacketConn
}

// Listen opens the ports. Clients can connect at once, and are answered when Run starts.
func Listen(ctx context.Context, cfg Config) (*Internet, error) {
	if err := os.MkdirAll(cfg.MailDir, 0o755); err != nil {
		return nil, fmt.Errorf("create mail directory: %w", err)
	}
	zone, err := newZone(cfg.Records, cfg.ZoneFile)
	if err != nil {
		return nil, err
	}
	var lc net.ListenConfig
	mail, err := lc.Listen(ctx, "tcp", cfg.SMTPAddr)
	if err != nil {
		return nil, fmt.Errorf("listen for SMTP: %w", err)
	}
	udp, err := lc.ListenPacket(ctx, "udp", cfg.DNSAddr)
	if err != nil {
		mail.Close()
		return nil, fmt.Errorf("listen for DNS: %w", err)
	}
	tcp, err := lc.Listen(ctx, "tcp", cfg.DNSAddr)
	if err != nil {
		mail.Close()
		udp.Close()
		return nil, fmt.Errorf("listen for DNS: %w", err)
	}
	return &Internet{cfg: cfg, zone: zone, mail: mail, tcp: tcp, udp: udp}, nil
}

// Run serves SMTP and DNS until ctx is canceled, and closes the ports. The SMTP server uses cert for STARTTLS.
func (in *Internet) Run(ctx context.Context, cert tls.Certificate) (err error) {
	server := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		return &session{folder: in.cfg.MailDir, client: c.Conn().RemoteAddr().String(), helo: c.Hostname}, nil
	}))
	server.Domain, server.MaxMessageBytes, server.MaxRecipients = in.cfg.Host, maxMessage, 1000
	server.MaxLineLength = 1 << 20
	server.ReadTimeout, server.WriteTimeout = 5*time.Minute, time.Minute
	server.EnableSMTPUTF8, server.EnableDSN = true, true
	server.TLSConfig = &tls.Config{Certificates: []tls.Certificate{cert}}

	var wg sync.WaitGroup
	errs := make(chan error, 3)
	names := []*dns.Server{{PacketConn: in.udp, Handler: in.zone}, {Listener: in.tcp, Handler: in.zone}}
	wg.Go(func() { errs <- server.Serve(in.mail) })
	for _, s := range names {
		wg.Go(func() { errs <- s.ActivateAndServe() })
	}
	select {
	case <-ctx.Done():
	case err = <-errs:
	}
	server.Close()
	in.mail.Close() // the server does not know it if Serve has not started yet
	in.udp.Close()
	in.tcp.Close()
	wg.Wait()
	if errors.Is(err, smtp.ErrServerClosed) {
		err = nil
	}
	return err
}

// Envelope is the SMTP envelope of a received message. It is saved as a .json file next to the
// message.
type Envelope struct {
	// From is the address in the MAIL FROM command.
	From string `json:"from"`
	// To lists the accepted addresses from the RCPT TO commands.
	To []string `json:"to"`
	// ClientAddr is the address:port of the SMTP client.
	ClientAddr string `json:"client"`
	// Helo is the name that the client sent in HELO or EHLO.
	Helo string `json:"helo"`
	// TLS reports whether the message was received over TLS.
	TLS bool `json:"tls"`
	// Received is when the message arrived.
	Received time.Time `json:"received"`
}

type session struct {
	folder, client string
	helo           func() string
	env            Envelope
}

// Reset implements smtp.Session: it discards the current envelope.
func (s *session) Reset() { s.env = Envelope{} }

// Logout implements smtp.Session. It does nothing, because a session holds no resources.
func (s *session) Logout() error { return nil }

// Mail implements smtp.Session: it starts a new envelope, accepting any sender.
func (s *session) Mail(from string, _ *smtp.MailOptions) error {
	s.env = Envelope{From: from, ClientAddr: s.client, Helo: s.helo()}
	return nil
}

// Rcpt accepts every recipient except two, which let users try out delivery failures: "refuse@" is
// rejected as unknown, and "later@" is deferred.
func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	switch local, _, _ := strings.Cut(to, "@"); strings.ToLower(local) {
	case "refuse":
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "No such user"}
	case "later":
		return &smtp.SMTPError{Code: 450, EnhancedCode: smtp.EnhancedCode{4, 2, 0}, Message: "Try again later"}
	}
	s.env.To = append(s.env.To, to)
	return nil
}

// Data saves the message. It writes the envelope file before renaming the message file to its final
// name, so both files are complete by the time the .eml file appears.
func (s *session) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	s.env.Received = time.Now().UTC()
	id := make([]byte, 6)
	rand.Read(id)
	base := filepath.Join(s.folder, s.env.Received.Format("20060102T150405.000000000")+"-"+hex.EncodeToString(id))
	env, err := json.Marshal(s.env)
	if err != nil {
		return err
	}
	if err := os.WriteFile(base+".json", env, 0o644); err != nil {
		return err
	}
	if err := os.WriteFile(base+".tmp", text, 0o644); err != nil {
		return err
	}
	return os.Rename(base+".tmp", base+".eml")
}

// zone answers from a fixed set of records, and from a file.
type zone struct {
	fixed []dns.RR
	file  string

	mu      sync.Mutex // guards what follows
	read    time.Time  // the modification time of the file when it was last read
	records map[string][]dns.RR
}

func newZone(lines []string, file string) (*zone, error) {
	z := &zone{file: file}
	for _, l := range lines {
		rr, err := dns.NewRR(l)
		if err != nil || rr == nil {
			return nil, fmt.Errorf("record %q: %w", l, err)
		}
		z.fixed = append(z.fixed, rr)
	}
	z.take(z.fixed)
	return z, nil
}

// take indexes records by lowercase name, without duplicates.
func (z *zone) take(all []dns.RR) {
	z.records = map[string][]dns.RR{}
	for _, rr := range all {
		name := strings.ToLower(rr.Header().Name)
		if !slices.ContainsFunc(z.records[name], func(x dns.RR) bool { return dns.IsDuplicate(x, rr) }) {
			z.records[name] = append(z.records[name], rr)
		}
	}
}

// now returns the current records. If the file is unreadable or malformed, it uses as much as could be read.
func (z *zone) now() map[string][]dns.RR {
	z.mu.Lock()
	defer z.mu.Unlock()
	st, err := os.Stat(z.file)
	if err != nil || st.ModTime().Equal(z.read) {
		return z.records
	}
	f, err := os.Open(z.file)
	if err != nil {
		return z.records
	}
	defer f.Close()
	all := slices.Clone(z.fixed)
	p := dns.NewZoneParser(f, ".", z.file)
	for rr, ok := p.Next(); ok; rr, ok = p.Next() {
		all = append(all, rr)
	}
	z.take(all)
	z.read = st.ModTime()
	return z.records
}

// ServeDNS answers a DNS query from the zone's records. It returns an empty answer if the name
// exists but has no records of the requested type, and NXDOMAIN if the name does not exist.
func (z *zone) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	m := new(dns.Msg)
	m.SetReply(q)
	m.Authoritative = true
	if len(q.Question) != 1 {
		m.Rcode = dns.RcodeFormatError
	} else {
		records := z.now()
		name := strings.ToLower(q.Question[0].Name)
		rrs, known := records[name]
		for n := range records {
			known = known || strings.HasSuffix(n, "."+name)
		}
		if !known {
			m.Rcode = dns.RcodeNameError
		}
		for _, rr := range rrs {
			if t := rr.Header().Rrtype; t == q.Question[0].Qtype {
				m.Answer = append(m.Answer, rr)
			} else if c, ok := rr.(*dns.CNAME); ok {
				m.Answer = append(m.Answer, rr)
				for _, x := range records[strings.ToLower(c.Target)] {
					if x.Header().Rrtype == q.Question[0].Qtype {
						m.Answer = append(m.Answer, x)
					}
				}
			}
		}
	}
	w.WriteMsg(m)
}

// PTR returns the zone file line for the reverse DNS record that maps addr to host.
func PTR(addr netip.Addr, host string) (string, error) {
	name, err := dns.ReverseAddr(addr.String())
	if err != nil {
		return "", fmt.Errorf("reverse DNS name of %s: %w", addr, err)
	}
	return fmt.Sprintf("%s 60 IN PTR %s.", name, host), nil
}
