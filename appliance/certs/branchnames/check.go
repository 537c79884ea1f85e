package branchnames

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
)

const (
	// A waiting name is checked often at first, while the administrator is probably publishing it.
	firstCheckDelay = 2 * time.Second
	maxCheckDelay   = 5 * time.Minute
	// settledInterval applies while no name is waiting.
	settledInterval = time.Hour
	lookupTimeout   = 10 * time.Second // enough to try a second DNS server
	// wildcardProbe is a label that only a wildcard record answers.
	wildcardProbe = "posthouse-wildcard-check."
)

// description is what an office knows about a branch's name.
type description struct {
	HasCertificate bool `json:"certificate"`
	// IsPublic reports whether clients trust the certificate without installing the company CA.
	IsPublic bool `json:"public"`
	// IsLocal reports whether the office's DNS server points the name to the office's machine. Only the name's owner looks.
	IsLocal bool `json:"local"`
}

var describe = peer.Call[string, description]{
	Path:     "/offices/branch-names/describe",
	From:     peer.Candidates,
	MaxBytes: 1 << 10,
	Timeout:  2 * lookupTimeout,
}

func (s *Service) serveDescription(ctx context.Context, _ peer.Caller, host string) (description, error) {
	var d description
	d.HasCertificate, d.IsPublic = s.d.Certificates.HasBranchCertificate(host)

	own, ok := clientnames.Of(s.state, s.h.Offices.Self())
	if ok && own.Host == host && !own.IsPublished {
		found, _ := s.lookUp(ctx, host) // a failure is no evidence of an entry
		d.IsLocal = slices.Contains(found, s.d.LocalAddress())
	}
	return d, nil
}

// target is where a name points in the DNS.
type target int

const (
	unknown target = iota // the lookup failed
	missing
	foreign
	company
)

func (s *Service) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := s.h.Env.PublicResolver.LookupNetIP(ctx, "ip", host)

	var addresses []netip.Addr
	for _, a := range found {
		addresses = append(addresses, a.Unmap())
	}
	return addresses, err
}

// resolve reports where a name points. It belongs to the company if it leads to an office, or to where the shared name leads,
// which may be a proxy. The shared name alone is no measure, because the local DNS answers for it with a private address.
func (s *Service) resolve(ctx context.Context, host string) target {
	found, err := s.lookUp(ctx, host)
	failure, isDNSError := errors.AsType[*net.DNSError](err)
	if err != nil && !(isDNSError && failure.IsNotFound) {
		return unknown
	}
	if len(found) == 0 {
		return missing
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	own, err := s.lookUp(ctx, s.sharedHost())
	for _, office := range s.state.Members() {
		if office.Candidate() {
			own = append(own, s.d.Addresses(ctx, office)...)
		}
	}
	if slices.ContainsFunc(found, func(a netip.Addr) bool { return slices.Contains(own, a) }) {
		return company
	}
	if err != nil {
		return unknown
	}
	return foreign
}

// check is the step of the task that decides which names are published and in use.
func (s *Service) check(ctx context.Context) (time.Duration, error) {
	names := clientnames.Key.Get(s.state)
	if len(names) == 0 {
		s.obstacles.Store(nil)
		return task.UntilWoken, nil
	}

	var obstacles []alerts.Condition
	isWaiting := false
	for _, n := range names {
		checked := n
		owner, isOpen := n.Owner(s.state)
		switch {
		case !isOpen && n.IsPublished: // certificates for it can no longer be ordered once the alias is removed
			checked.IsPublished = s.resolve(ctx, n.Host) != missing
		case isOpen && s.isCurrent(n, owner):
			obstacle := s.verify(ctx, &checked, owner)
			checked.IsInUse = checked.IsInUse && obstacle == nil
			if _, hosted := s.state.UserCount(owner.ID); obstacle != nil && hosted > 0 {
				obstacles = append(obstacles, *obstacle)
			}
			isWaiting = isWaiting || !checked.IsInUse
		}
		if checked == n {
			continue
		}
		if err := s.store(ctx, checked); err != nil {
			return 0, err
		}
	}
	s.obstacles.Store(&obstacles)

	if !isWaiting {
		return settledInterval, nil
	}
	delay := min(max(2*time.Duration(s.checkDelay.Load()), firstCheckDelay), maxCheckDelay)
	s.checkDelay.Store(int64(delay))
	return delay, nil
}

func (s *Service) isCurrent(n clientnames.Name, owner *domain.Node) bool {
	current, ok := clientnames.Of(s.state, owner.ID)
	return ok && current.Host == n.Host
}

// verify marks a name as published and in use once the DNS and the offices confirm that, or returns why it must not be in use.
// Only a definite answer counts, so an outage changes nothing.
func (s *Service) verify(ctx context.Context, n *clientnames.Name, owner *domain.Node) *alerts.Condition {
	notice := alerts.Noticef(alerts.BranchNameWaiting, n.Host,
		"Users at %s are given the shared host name, so they cannot connect while its line is cut.", owner.Name)

	switch s.resolve(ctx, n.Host) {
	case unknown:
		return nil
	case missing, foreign:
		return new(notice.WithNext("Publish %s as an alias (CNAME) of %s.", n.Host, s.sharedHost()))
	}

	// A wildcard record is no decision of the administrator, and must not change the name of an office that has users.
	if n.IsOptional && !n.IsPublished && s.mayHaveWildcard(ctx) {
		d, err := describe.Do(ctx, s.h.Offices, owner.ID, n.Host)
		if err != nil || !d.IsLocal {
			return new(notice.WithNext("Add the local DNS entry for %s to the DNS server that the machine at %s uses.", n.Host, owner.Name))
		}
	}
	n.IsPublished = true

	lacking, isKnown := s.officesWithoutCertificate(ctx, *n, owner)
	if len(lacking) > 0 {
		return new(notice.WithNext("A trusted certificate for %s is still missing at %s. Use a public CA, or upload a certificate.",
			n.Host, apitypes.FormatList(lacking)))
	}
	n.IsInUse = n.IsInUse || isKnown
	return nil
}

// mayHaveWildcard reports whether a wildcard record may point all names to the company.
func (s *Service) mayHaveWildcard(ctx context.Context) bool {
	result := s.resolve(ctx, wildcardProbe+s.parentDomain())
	return result == company || result == unknown
}

// officesWithoutCertificate returns the offices at which a client that trusts the shared name would not trust n. isKnown is false
// unless the owner and all candidates that are online have answered. Another candidate obtains its certificate when it returns.
func (s *Service) officesWithoutCertificate(ctx context.Context, n clientnames.Name, owner *domain.Node) (names []string, isKnown bool) {
	needsPublic := s.d.Certificates.IsPubliclyTrusted(s.sharedHost())
	isKnown = s.h.Offices.IsOnline(owner.ID)
	for _, office := range s.state.Members() {
		if !n.IsServedBy(s.state, office.ID) || !s.h.Offices.IsOnline(office.ID) {
			continue
		}
		d, err := describe.Local(s.serveDescription).Do(ctx, s.h.Offices, office.ID, n.Host)
		switch {
		case err != nil:
			isKnown = false
		case !d.HasCertificate, needsPublic && !d.IsPublic:
			names = append(names, office.Name)
		}
	}
	return names, isKnown
}

// store saves the result of a check, unless the name was retired meanwhile.
func (s *Service) store(ctx context.Context, checked clientnames.Name) error {
	return clientnames.Key.Update(ctx, s.h.Company, func(names *[]clientnames.Name) error {
		for i := range *names {
			n := &(*names)[i]
			if n.Host == checked.Host && !n.IsRetired {
				n.IsPublished = checked.IsPublished
				n.IsInUse = checked.IsInUse && checked.IsPublished
			}
		}
		return nil
	})
}

// conditions adds the notices of the last check, while this office is the master.
func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	obstacles := s.obstacles.Load()
	if obstacles == nil || s.h.Offices.Master() != s.h.Offices.Self() {
		return
	}
	for _, c := range *obstacles {
		add(c)
	}
}
