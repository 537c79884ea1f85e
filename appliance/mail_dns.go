package appliance

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/smtp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/dkim"
	"posthouse/transport/mtasts"
)

// dnsLimit is how long a check of all records may take.
const dnsLimit = 15 * time.Second

// dnsCheck is what the last look for the records of all domains found.
type dnsCheck struct {
	records []apitypes.DNSRecord
	at      time.Time
}

// CachedDNS returns what the last check of all records found, whoever asked for it.
func (s *sending) CachedDNS() ([]apitypes.DNSRecord, time.Time) {
	if last := s.checked.Load(); last != nil {
		return last.records, last.at
	}
	return nil, time.Time{}
}

// preparing is how long a check that found no MX record of ours is believed.
const preparing = 7 * 24 * time.Hour

// Gravity is that of what is missing for mail and browsers from outside: a notice while the company
// prepares and no mail comes here, since it is one of the first steps.
func (s *sending) Gravity() alerts.Severity {
	records, at := s.CachedDNS()
	mx := func(r apitypes.DNSRecord) bool { return r.Type == "MX" }
	here := func(r apitypes.DNSRecord) bool { return mx(r) && r.State == apitypes.RecordOK }
	if s.n.now().Sub(at) < preparing && slices.ContainsFunc(records, mx) && !slices.ContainsFunc(records, here) {
		return alerts.SeverityNotice
	}
	return alerts.SeverityWarning
}

// DNS does api.DomainDNS.
func (s *sending) DNS(ctx context.Context, r apitypes.DNSRequest) ([]apitypes.DNSRecord, error) {
	if err := s.n.life.CheckStarted(); err != nil {
		return nil, err
	}
	if !s.n.state.Founded() {
		return nil, apitypes.Errorf(apitypes.Unavailable, "mesh.fresh", "This office does not belong to a company yet.")
	}
	if len(s.ring()) == 0 {
		if err := s.n.mayAdminister(); err != nil {
			return nil, err
		}
		if err := s.makeKeys(ctx); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, dnsLimit)
	defer cancel()
	var records []dnsrecords.Record
	for _, f := range s.facts(ctx, r.Check) {
		if r.Domain == "" || mesh.DomainKey(f.Domain) == mesh.DomainKey(r.Domain) {
			records = append(records, dnsrecords.Records(f)...)
		}
	}
	if len(records) == 0 {
		return nil, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", r.Domain)
	}
	if r.Check {
		dnsrecords.Check(ctx, s.n.env.PublicResolver, records)
		poke(s.look) // new keys may be published
	}
	out := make([]apitypes.DNSRecord, len(records))
	for i := range records {
		out[i] = records[i].DNSRecord
	}
	if r.Check && r.Domain == "" {
		s.checked.Store(&dnsCheck{out, s.n.now()})
	}
	return out, nil
}

// FirstRecords are those for the last page of the set-up, joined with what is there already if the DNS
// answers soon.
func (s *sending) FirstRecords(ctx context.Context) ([]apitypes.DNSRecord, error) {
	limited, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if records, err := s.DNS(limited, apitypes.DNSRequest{Check: true}); err == nil && limited.Err() == nil {
		return records, nil
	}
	return s.DNS(ctx, apitypes.DNSRequest{})
}

// facts are what the records of each domain follow from; to check them it takes more.
func (s *sending) facts(ctx context.Context, check bool) (all []dnsrecords.Config) {
	n := s.n
	members := n.state.Members()
	slices.SortStableFunc(members, func(a, b *domain.Node) int { return b.Priority - a.Priority })
	client, _ := settings{n}.mailServers("")
	f := dnsrecords.Config{MTASTSPolicy: s.policy(), FetchPolicy: s.policies.Fetch, VerifyCertificate: s.certified,
		SharedHost: n.state.Settings().ClientName, IMAPPort: client.IMAPPort, SubmissionPort: client.SubmissionPort,
		StartTLSPort: portOf(n.cfg.Listen.Submission, 587), HTTPSPort: portOf(n.cfg.Listen.HTTPS, 443), DAVPath: davd.Prefix,
		MeshPort: portOf(n.cfg.Listen.Mesh, 44337), Smarthost: n.state.Settings().Smarthost}
	members = slices.DeleteFunc(members, func(x *domain.Node) bool { return x.Host == "" })
	if x := (settings{n}).inside(); x != nil {
		f.LANAddress, _ = netip.ParseAddr(x.Address)
	}
	places := s.places(ctx, members, f.LANAddress)
	for i, x := range members {
		tried, _ := n.reachability.Of(x.ID)
		f.Servers = append(f.Servers, dnsrecords.Server{Name: x.Name, Host: x.Host, ClientHost: x.ClientName,
			Addresses:    dnsrecords.PublicAddresses(places[i].now),
			AllAddresses: places[i].now,
			BranchOnly:   !x.Candidate(), IsMX: x.MX, SendsOutbound: s.Gateway(x),
			ForceMX: n.reachability.KeepsMX(x), SMTPPortClosed: tried.Mail == reachability.Unreachable,
			MeshPortClosed: tried.Join == reachability.Unreachable})
		f.FormerLocations = append(f.FormerLocations, dnsrecords.FormerLocation{Office: x.Name, Addresses: places[i].former})
	}
	if check {
		f.FormerLocations = append(f.FormerLocations, s.left(ctx, members)...)
	}
	for _, p := range s.ring() {
		for _, r := range p.Records {
			k := dnsrecords.DKIMKey{Selector: r.Selector, Text: r.Text}
			if !p.Old.IsZero() {
				k.RemoveAfter = p.Old.Add(dkim.Overlap).Format(time.DateOnly)
			}
			f.Keys = append(f.Keys, k)
		}
	}
	for _, d := range n.state.LocalDomains() {
		f.Domains = append(f.Domains, d.Names()...)
	}
	companyKeys := f.Keys
	for _, f.Domain = range f.Domains {
		f.Keys = n.withMergedDomainKeys(f.Domain, companyKeys)
		all = append(all, f)
	}
	return all
}

// place has the addresses where an office is, and where it was.
type place struct{ now, former []netip.Addr }

// places finds out where offices are; here is this one's address in its own network.
func (s *sending) places(ctx context.Context, offices []*domain.Node, here netip.Addr) []place {
	n := s.n
	seen := map[mesh.NodeID]netip.Addr{n.id: here}
	for _, p := range n.link.Peers() {
		if p.Connected {
			seen[p.ID] = p.Addr.Addr().Unmap()
		}
	}
	out := make([]place, len(offices))
	var wg sync.WaitGroup
	for i, x := range offices {
		wg.Go(func() {
			p := dnsrecords.Location{Resolved: s.Addresses(ctx, x), Recorded: saidAddresses(x), Observed: seen[x.ID]}
			port, _ := strconv.ParseUint(n.peers.MeshPort(x.ID), 10, 16)
			out[i].now, out[i].former = p.Addresses(func(a netip.Addr) bool {
				return n.reachability.Prober.Responds(ctx, x.ID, x.Host, netip.AddrPortFrom(a, uint16(port)))
			})
			if len(dnsrecords.PublicAddresses(out[i].now)) == 0 { // the DNS that is asked here may have private ones
				out[i].now = append(out[i].now, dnsrecords.PublicAddresses(p.Recorded)...)
			}
		})
	}
	wg.Wait()
	return out
}

// left are the offices that are none any more. The host name of one may be another's now.
func (s *sending) left(ctx context.Context, members []*domain.Node) []dnsrecords.FormerLocation {
	gone := slices.DeleteFunc(s.n.state.Nodes(), (*domain.Node).Member)
	out := make([]dnsrecords.FormerLocation, len(gone))
	var wg sync.WaitGroup
	for i, x := range gone {
		out[i] = dnsrecords.FormerLocation{Office: x.Name, HasLeft: true, Addresses: saidAddresses(x)}
		if x.Host == "" || slices.ContainsFunc(members, func(m *domain.Node) bool { return strings.EqualFold(m.Host, x.Host) }) {
			continue
		}
		out[i].Host = x.Host
		wg.Go(func() { out[i].Addresses = append(out[i].Addresses, s.Addresses(ctx, x)...) })
	}
	wg.Wait()
	return out
}

// Addresses are a node's, as the DNS has them, else as the node says itself.
func (s *sending) Addresses(ctx context.Context, x *domain.Node) (out []netip.Addr) {
	found, err := s.n.env.PublicResolver.LookupNetIP(ctx, "ip", x.Host)
	if err == nil {
		for _, a := range found {
			out = append(out, a.Unmap())
		}
		return out
	}
	return saidAddresses(x)
}

func saidAddresses(x *domain.Node) (out []netip.Addr) {
	for _, at := range x.Addresses {
		if a, err := netip.ParseAddrPort(at); err == nil {
			out = append(out, a.Addr().Unmap())
		}
	}
	return out
}

// Mode is what we ask of those who write to us.
func (s *sending) Mode() mtasts.Mode {
	return cmp.Or(mtasts.Mode(s.n.state.Settings().Values[mtastsMode]), mtasts.None)
}

// policyAge is how long others keep to our policy without asking again.
const policyAge = 7 * 24 * time.Hour

// policy is ours: the exchangers of the company. It is nil while there never was one.
func (s *sending) policy() *mtasts.Policy {
	if s.n.state.Settings().Values[mtastsMode] == "" {
		return nil
	}
	p := &mtasts.Policy{Mode: s.Mode(), MaxAge: policyAge}
	for _, x := range s.n.state.Members() {
		if x.MX && x.Host != "" {
			p.MX = append(p.MX, mesh.DomainKey(x.Host))
		}
	}
	return p
}

// servePolicy answers everybody who wants to write to us.
func (s *sending) servePolicy(w http.ResponseWriter, _ *http.Request) {
	p := s.policy()
	if p == nil {
		http.Error(w, "No MTA-STS policy is configured.", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, p.Text())
}

// certified reports whether others trust the certificate of one of our exchangers.
func (s *sending) certified(ctx context.Context, host string) error {
	c, err := s.n.env.DialAbsolute(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(cmp.Or(s.n.cfg.SMTPOutPort, 25))))
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	m, err := smtp.NewClient(c, host)
	if err != nil {
		return err
	}
	return m.StartTLS(&tls.Config{ServerName: host, Time: s.n.now})
}

// documented are addresses that no machine has (RFC 5737, RFC 3849): the way to them is the one
// to everybody outside.
var documented = []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}

// inside is what the DNS of this office's own network should have; nil when this machine has no
// address there.
func (st settings) inside() *apitypes.LocalDNSRecord {
	n := st.n
	x, ok := n.state.Node(n.id)
	if !ok {
		return nil
	}
	name := cmp.Or(x.ClientName, n.state.Settings().ClientName, x.Host)
	if x.ClientName == "" && !x.Candidate() {
		name = x.Host // its certificate has no other
	}
	address, err := n.address(n.cfg.Listen.IMAPS)
	if err != nil || name == "" {
		return nil
	}
	return &apitypes.LocalDNSRecord{Office: n.cfg.Name, Name: mesh.DomainKey(name), Address: address.String()}
}

// address is that of this machine in its own network, at which a port listens.
func (n *Node) address(listen string) (netip.Addr, error) {
	at, err := netip.ParseAddrPort(listen)
	address := at.Addr()
	for _, to := range documented {
		if err != nil || address.IsUnspecified() {
			address, err = n.env.SourceAddr(to)
		}
	}
	if err == nil && !address.IsGlobalUnicast() {
		err = errors.New("other machines cannot reach " + address.String())
	}
	return address, err
}
