// Package branchnames gives each branch-only office a name for its clients, and decides when users are given that name.
// The master does both. Package core/clientnames stores the names, and package manager obtains their certificates.
package branchnames

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Certificates tells what this office serves. *manager.Manager implements it.
type Certificates interface {
	// HasBranchCertificate reports whether this office has a certificate for a branch's name, and whether clients trust it
	// without installing the company CA.
	HasBranchCertificate(host string) (exists, isPublic bool)
	// IsPubliclyTrusted reports the latter for any name.
	IsPubliclyTrusted(host string) bool
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Certificates Certificates
	// Addresses returns the public IP addresses of an office.
	Addresses func(context.Context, *domain.Node) []netip.Addr
	// LocalAddress returns this machine's address in its office's network, or the zero value.
	LocalAddress func() netip.Addr
	// IsStolen reports whether a machine was reported stolen.
	IsStolen func(*domain.Machine, *domain.Node) bool
	// IsSingleSignOnOn reports whether users can sign in through an identity provider.
	IsSingleSignOnOn func(*domain.Machine) bool
}

// Service maintains the names. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine

	changed, wakeCheck task.Signal
	// inputs summarizes what the last check depended on. Only the assignment task uses it.
	inputs string
	// checkDelay is the time between checks while a name is waiting, as a time.Duration. It grows after each check.
	checkDelay atomic.Int64
	// obstacles has the notice for each name that is not in use.
	obstacles atomic.Pointer[[]alerts.Condition]
}

// New returns a Service, which works once its Part is registered.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d, state: h.Company.State()} }

// Part returns the tasks, the notices and the call by which the master learns what an office serves.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:       "branch names",
		OnChange:   func(domain.Change) { s.changed.Notify() },
		Calls:      []peer.Endpoint{describe.Handle(s.h.Offices, s.serveDescription)},
		Conditions: s.conditions,
		Tasks: []task.Task{
			{Name: "branch name assignment", AtMaster: true, Wake: &s.changed, Step: s.maintain},
			{Name: "branch name check", AtMaster: true, Wake: &s.wakeCheck, Step: s.check},
		},
	}
}

// Refresh assigns any missing name at once, and has the names checked soon. Call it before listing the DNS records, which an
// administrator does just before and after publishing them.
func (s *Service) Refresh(ctx context.Context) {
	if s.h.Offices.Master() != s.h.Offices.Self() {
		return
	}
	if err := s.assign(ctx); err != nil {
		s.changed.Notify() // the task reports it
	}
	s.checkSoon()
}

func (s *Service) checkSoon() {
	s.checkDelay.Store(0)
	s.wakeCheck.Notify()
}

// maintain is the step of the assignment task.
func (s *Service) maintain(ctx context.Context) (time.Duration, error) {
	if err := s.assign(ctx); err != nil {
		// The company works without the names, so full settings are not a failure of the task.
		s.h.Alerts.Set(alerts.Noticef(alerts.BranchNameWaiting, "", "The branches' names for clients cannot be stored: %v", err))
		return time.Minute, nil
	}
	s.h.Alerts.Clear(alerts.BranchNameWaiting, "")

	shared := s.state.Settings().ClientName
	inputs := fmt.Sprint(clientnames.Key.Text(s.state), shared, s.d.Certificates.IsPubliclyTrusted(shared))
	for _, office := range s.state.Members() {
		inputs += fmt.Sprint(office.ID, office.Candidate(), office.ClientName)
	}
	if inputs != s.inputs {
		s.inputs = inputs
		s.checkSoon()
	}
	return task.UntilWoken, nil
}

// assign retires the names of stolen machines, and adds a name for each branch that has none.
func (s *Service) assign(ctx context.Context) error {
	if err := s.retire(ctx); err != nil { // first, so that no DNS lookup delays it
		return err
	}

	if !hostname.IsValid(s.state.Settings().ClientName) {
		return nil
	}
	for _, office := range placement.Offices(s.state) {
		_, hasName := clientnames.Of(s.state, office.ID)
		if hasName || office.Candidate() || office.ClientName != "" {
			continue
		}
		if err := s.add(ctx, office); err != nil {
			return err
		}
	}
	return nil
}

// retire stores what updated makes of the names.
func (s *Service) retire(ctx context.Context) error {
	isOutdated := func(n clientnames.Name) bool { return s.updated(n) != n }
	if !slices.ContainsFunc(clientnames.Key.Get(s.state), isOutdated) {
		return nil // Update would ask the other candidates, after each change to the company
	}
	return clientnames.Key.Update(ctx, s.h.Company, func(names *[]clientnames.Name) error {
		for i, n := range *names {
			(*names)[i] = s.updated(n)
		}
		return nil
	})
}

// updated returns a name as it is after any theft report, and after single sign-on has been turned off.
func (s *Service) updated(n clientnames.Name) clientnames.Name {
	isStolen := func(machine *domain.Node) bool { return s.d.IsStolen(s.state, machine) }
	if slices.ContainsFunc(n.Machines(s.state), isStolen) {
		return clientnames.Name{Host: n.Host, Office: n.Office, IsRetired: true}
	}
	if !s.d.IsSingleSignOnOn(s.state) {
		n.IsRedirectPending = false // turning it on again lists all redirect URIs
	}
	return n
}

// maxAttempts bounds the search for a name that the DNS does not have yet, which a wildcard record would make endless.
const maxAttempts = 3

// add stores a name for an office. It avoids a name that points to another server, such as the branch's old one.
func (s *Service) add(ctx context.Context, office *domain.Node) error {
	_, hosted := s.state.UserCount(office.ID)
	name := clientnames.Name{
		Office:            office.ID,
		IsOptional:        hosted > 0,
		IsRedirectPending: s.d.IsSingleSignOnOn(s.state),
	}

	hosts := s.unusedHosts(office.Name, maxAttempts)
	name.Host = hosts[0]
	for _, host := range hosts {
		if s.resolve(ctx, host) != foreign {
			name.Host = host
			break
		}
	}

	return clientnames.Key.Update(ctx, s.h.Company, func(names *[]clientnames.Name) error {
		_, hasName := clientnames.Select(s.state, *names, office.ID)
		isTaken := slices.ContainsFunc(*names, func(n clientnames.Name) bool { return n.Host == name.Host })
		if !hasName && !isTaken {
			*names = append(*names, name)
		}
		return nil
	})
}

// maxOfficeBytes leaves room for the prefix and a number in a label of 63 bytes.
const maxOfficeBytes = 50

// unusedHosts returns the first count names for an office that the company has never used.
func (s *Service) unusedHosts(office string, count int) (hosts []string) {
	office = strings.ToLower(office[:min(len(office), maxOfficeBytes)])
	label := clientnames.Prefix + strings.TrimRight(office, "-")
	for number := 1; len(hosts) < count; number++ {
		host := label + "." + s.parentDomain()
		if number > 1 {
			host = fmt.Sprintf("%s-%d.%s", label, number, s.parentDomain())
		}

		_, isBranchName := clientnames.Find(s.state, host)
		isOfficeName := slices.ContainsFunc(s.state.Nodes(), func(x *domain.Node) bool {
			return host == mesh.DomainKey(x.Host) || host == mesh.DomainKey(x.ClientName)
		})
		if !isBranchName && !isOfficeName && host != s.sharedHost() {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (s *Service) sharedHost() string { return mesh.DomainKey(s.state.Settings().ClientName) }

// parentDomain returns the domain of the shared host name, so that a wildcard certificate for that name covers the branches' too.
func (s *Service) parentDomain() string {
	shared := s.sharedHost()
	_, parent, _ := strings.Cut(shared, ".")
	if s.state.IsLocalDomain(shared) || !strings.Contains(parent, ".") {
		return shared
	}
	return parent
}
