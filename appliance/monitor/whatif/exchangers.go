package whatif

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// lookupTimeout bounds the lookups of all domains, which a page waits for.
	lookupTimeout = 3 * time.Second
	// lookupInterval is how often a polling page causes a lookup.
	lookupInterval = 5 * time.Minute
	// retryInterval takes its place until a lookup has succeeded, and after one has failed.
	retryInterval = 15 * time.Second
)

// exchangerCache holds the last successful lookup of the MX records. Package dnscheck has a cache too, but its check takes
// up to a minute, creates DKIM keys, and changes the severity of alerts.
type exchangerCache struct {
	wanted   task.Signal
	failedAt atomic.Pointer[time.Time] // the first failure since the last success, or nil

	mu        sync.Mutex
	byDomain  map[string][]mesh.NodeID
	checkedAt time.Time
	triedAt   time.Time // on the monotonic clock
}

// requestIfOld has the background task repeat the lookup if that is due.
func (c *exchangerCache) requestIfOld() {
	c.mu.Lock()
	defer c.mu.Unlock()
	interval := lookupInterval
	if c.checkedAt.IsZero() || c.failedAt.Load() != nil {
		interval = retryInterval
	}
	if c.triedAt.IsZero() || time.Since(c.triedAt) >= interval {
		c.triedAt = time.Now()
		c.wanted.Notify()
	}
}

func (s *Service) lookUpInBackground(ctx context.Context) error {
	s.lookUp(ctx)
	return nil
}

// lookUp updates the cache. After a failure, the cache keeps the last result and its time.
func (s *Service) lookUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	byDomain := map[string][]mesh.NodeID{}
	for _, d := range s.h.Company.State().LocalDomains() {
		exchangers, err := s.exchangersOf(ctx, d.Name)
		if err != nil {
			s.h.Log.Debug("cannot look up the MX records", "domain", d.Name, "err", err)
			if !errors.Is(ctx.Err(), context.Canceled) {
				s.mx.failedAt.CompareAndSwap(nil, new(s.h.Now()))
			}
			return
		}
		byDomain[d.Name] = exchangers
	}

	s.mx.mu.Lock()
	defer s.mx.mu.Unlock()
	s.mx.byDomain = byDomain
	s.mx.checkedAt = s.h.Now()
	s.mx.triedAt = time.Now()
	s.mx.failedAt.Store(nil)
}

// exchangersOf returns the offices that senders find for a domain. An MX record counts if it names an office and has an
// address, or names the shared name. Any other name with an office's address may be the old server behind the same router.
func (s *Service) exchangersOf(ctx context.Context, name string) (offices []mesh.NodeID, _ error) {
	records, err := s.h.Env.PublicResolver.LookupMX(ctx, mesh.DomainKey(name))
	if err != nil {
		return nil, ignoreNotFound(err)
	}

	state := s.h.Company.State()
	for _, mx := range records {
		host := mesh.DomainKey(mx.Host)
		isShared := host == mesh.DomainKey(state.Settings().ClientName)
		named := slices.DeleteFunc(state.Members(), func(x *domain.Node) bool { return !isShared && mesh.DomainKey(x.Host) != host })
		if host == "" || len(named) == 0 {
			continue
		}

		published, err := s.addressesOf(ctx, host)
		if err != nil {
			return nil, err
		}
		for _, x := range named {
			own := published
			if mesh.DomainKey(x.Host) != host {
				if own, err = s.addressesOf(ctx, x.Host); err != nil {
					return nil, err
				}
			}
			if slices.ContainsFunc(own, func(a netip.Addr) bool { return slices.Contains(published, a) }) {
				offices = append(offices, x.ID)
			}
		}
	}
	return offices, nil
}

func (s *Service) addressesOf(ctx context.Context, host string) ([]netip.Addr, error) {
	addresses, err := s.h.Env.PublicResolver.LookupNetIP(ctx, "ip", host)
	return addresses, ignoreNotFound(err)
}

// ignoreNotFound returns nil if the DNS has answered that there is no such record.
func ignoreNotFound(err error) error {
	if e, isDNSError := errors.AsType[*net.DNSError](err); isDNSError && e.IsNotFound {
		return nil
	}
	return err
}

// publishedExchangers returns Facts.Domains and Facts.DNSCheckedAt.
func (s *Service) publishedExchangers() (domains []Domain, checkedAt time.Time) {
	state := s.h.Company.State()
	s.mx.mu.Lock()
	defer s.mx.mu.Unlock()
	for _, d := range state.LocalDomains() {
		var names []string
		for _, id := range s.mx.byDomain[d.Name] {
			names = append(names, state.NodeName(id))
		}
		if len(names) > 0 {
			domains = append(domains, Domain{Name: d.Name, Exchangers: names})
		}
	}
	return domains, s.mx.checkedAt
}
