// Package reports reads the DMARC and TLS reports that reach the postmaster, and shows administrators who sends mail in the
// company's name and whether a stricter DMARC policy is safe. It never changes a delivery, and sends no reports.
// See DESIGN.md.
package reports

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	day = 24 * time.Hour
	// advicePeriod is the period on which the advice and the summary are based.
	advicePeriod = 30 * day
	// lookupTimeout bounds each round of DNS lookups, for which a delivery or a page waits.
	lookupTimeout = 3 * time.Second
)

// query selects the entries about a domain, or about all if it is "", from a day on.
type query struct {
	Domain string `json:"domain"`
	Since  string `json:"since"`
}

var listEntries = peer.Call[query, []entry]{Path: "/offices/reports/list", From: peer.Candidates, MaxBytes: 1 << 10,
	MaxResponseBytes: 4 * maxDomainBytes, Timeout: 10 * time.Second}

// Deps holds what a Service needs from other features.
type Deps struct {
	// Keys returns the DKIM keys of a domain.
	Keys func(domain string) []dnsrecords.DKIMKey
	// Addresses returns an office's IP addresses.
	Addresses func(context.Context, *domain.Node) []netip.Addr
}

// Service reads, stores and summarizes reports. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine
	// lastRead saves reading a message again for each member of a group.
	lastRead atomic.Pointer[readMessage]
	summary  atomic.Pointer[cachedSummary]
}

type cachedSummary struct {
	apitypes.DMARCSummary
	expires time.Time
}

// New returns a Service.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d, state: h.Company.State()} }

// Part returns the delivery hook, the operations and the nightly cleanup.
func (s *Service) Part() part.Part {
	return part.Part{Name: "reports", OnArrival: s.arrive,
		Ops:   []api.Route{api.DomainReports.Handle(s.domainReports), api.DMARCSummary.Handle(s.dmarcSummary)},
		Calls: []peer.Endpoint{listEntries.Handle(s.h.Offices, s.serveEntries)},
		Tasks: []task.Task{{Name: "report cleanup", Step: task.Daily(3, s.h.Company.Now, s.deleteExpired)}}}
}

func dayOf(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// collection holds the entries of all offices, each once, and names the offices whose entries are missing.
type collection struct {
	entries     []entry
	unreachable []string
}

// collect asks every office that hosts a mailbox, because any of them may once have been the postmaster's.
func (s *Service) collect(ctx context.Context, q query) (c collection, err error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return c, err
	}
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return c, err
	}
	offices := slices.DeleteFunc(s.state.Members(), func(x *domain.Node) bool { return len(s.mailboxesAt(x.ID)) == 0 })
	lists, errs := make([][]entry, len(offices)), make([]error, len(offices))
	var wg sync.WaitGroup
	for i, x := range offices {
		wg.Go(func() { lists[i], errs[i] = listEntries.Local(s.serveEntries).Do(ctx, s.h.Offices, x.ID, q) })
	}
	wg.Wait()
	byID := map[string]entry{}
	for i, x := range offices {
		if errs[i] != nil {
			c.unreachable = append(c.unreachable, x.Name)
		}
		for _, e := range lists[i] {
			e.addTo(byID)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		c.entries = append(c.entries, byID[id])
	}
	return c, nil
}

func (c collection) filter(keep func(entry) bool) []entry {
	return slices.DeleteFunc(slices.Clone(c.entries), func(e entry) bool { return !keep(e) })
}

func (s *Service) domainReports(ctx context.Context, r apitypes.ReportsRequest) (out apitypes.DomainReports, err error) {
	if domains := s.state.LocalDomains(); r.Domain == "" && len(domains) > 0 {
		r.Domain = domains[0].Name
	}
	if !s.state.IsLocalDomain(r.Domain) {
		return out, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", r.Domain)
	}
	name, adviceSince := mesh.DomainKey(r.Domain), dayOf(s.h.Now().Add(-advicePeriod))
	since := adviceSince
	if !r.Since.IsZero() {
		since = dayOf(r.Since)
	}
	c, err := s.collect(ctx, query{name, min(since, adviceSince)})
	if err != nil {
		return out, err
	}
	lookups, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	published, dnsErr := dnsrecords.LookupDMARC(lookups, s.h.Env.PublicResolver, name)
	servers := s.ownServers(lookups, c.entries)
	servers.names = s.reverseNames(lookups, c.entries)

	out, _ = summarize(servers, c.filter(func(e entry) bool {
		return e.Day >= since && (r.Until.IsZero() || e.Day <= dayOf(r.Until.Add(-time.Nanosecond)))
	}))
	out.Domain, out.Unreachable = name, c.unreachable
	out.OmittedSenders = max(len(out.Senders)-maxListed, 0)
	out.Senders = out.Senders[:len(out.Senders)-out.OmittedSenders]

	recent, days := summarize(servers, c.filter(func(e entry) bool { return e.Day >= adviceSince }))
	recent.Domain, recent.Unreachable = name, c.unreachable
	out.Advice = advise(recent, days, published, dnsErr)
	return out, nil
}

func (s *Service) dmarcSummary(ctx context.Context) (out apitypes.DMARCSummary, err error) {
	if cached := s.summary.Load(); cached != nil && s.h.Now().Before(cached.expires) && s.state.IsLocalDomain(cached.Domain) {
		return cached.DMARCSummary, nil
	}
	// The Overview waits 3 seconds. A slow office must not delay it at each refresh, so a partial result is cached too.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	c, err := s.collect(ctx, query{Since: dayOf(s.h.Now().Add(-advicePeriod))})
	if err != nil {
		return out, err
	}
	servers, mostFailed := s.ownServers(ctx, c.entries), int64(-1)
	for _, d := range s.state.LocalDomains() {
		for _, name := range d.Names() {
			key, before := mesh.DomainKey(name), out.Failed
			totals, _ := summarize(servers, c.filter(func(e entry) bool { return e.Domain == key }))
			for _, x := range totals.Senders {
				// If nothing passes, the company's own mail cannot be told from forgery.
				if totals.Passed == 0 || x.Kind != apitypes.SourceForwarder && x.Kind != apitypes.SourceUnknown {
					out.Passed, out.Failed = out.Passed+x.Passed, out.Failed+x.Failed
				}
			}
			if out.Failed-before > mostFailed {
				out.Domain, mostFailed = d.Name, out.Failed-before
			}
		}
	}
	lifetime := 15 * time.Minute
	if out.IsIncomplete = len(c.unreachable) > 0; out.IsIncomplete {
		lifetime = 2 * time.Minute
	}
	s.summary.Store(&cachedSummary{out, s.h.Now().Add(lifetime)})
	return out, nil
}
