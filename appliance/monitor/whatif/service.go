package whatif

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/copyrate"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// officeTimeout keeps a page quick while an office has just stopped responding.
	officeTimeout = 2 * time.Second
	// localAgePerOffice is how long the report on local connections is reused, for each office. It keeps the traffic of a
	// polling page the same for any number of offices.
	localAgePerOffice = 20 * time.Second
)

// countWaiting asks an office for the size of its queue and quarantine.
var countWaiting = peer.Call[peer.None, apitypes.WaitingMail]{Path: "/offices/whatif/waiting", From: peer.Candidates,
	MaxBytes: 1 << 10, Timeout: officeTimeout}

// Deps holds the sources of the facts. Protection may ask other offices, but must cache their responses.
type Deps struct {
	Protection func(context.Context) (apitypes.Protection, error)
	LocalUse   func(context.Context, apitypes.LocalUseRequest) (apitypes.LocalUse, error)
	// Reachability returns the result of an office's last port test.
	Reachability func(mesh.NodeID) PortTest
	// InternetState returns which Internet mail has not worked yet.
	InternetState func() (_ apitypes.InternetState, isUnwanted bool)
	// InternetProof reports whether an external server has reached an office, and whether the office has reached one.
	InternetProof func(mesh.NodeID) (wasReached, hasConnected bool)
	// LastMail returns when mail from the Internet last arrived at an office by any way, and when it last reached a server.
	LastMail func(mesh.NodeID) (received, connected time.Time)
	// Status returns this office's status, for its alerts.
	Status func(context.Context) (apitypes.Status, error)
	// OutageStart returns when the current outage of the named office began, according to the stored history.
	OutageStart func(office string) (time.Time, bool)
	// OutageURL returns where an office's users can read their replicas, or "".
	OutageURL func(mesh.NodeID) string
	// Failover describes the failover of an office.
	Failover func(*domain.Node) Failover
	// WaitingMail counts this office's queue and quarantine.
	WaitingMail func(context.Context) (apitypes.WaitingMail, error)
	// AcceptNoCopy implements api.AcceptRisk.
	AcceptNoCopy func(context.Context, apitypes.RiskAcceptance) error
}

// Service gathers the facts and serves the answers. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	mx    exchangerCache
	local atomic.Pointer[localReport]
}

type localReport struct {
	apitypes.LocalUse
	at time.Time // on the monotonic clock
}

// New returns a Service. It starts no goroutines.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d} }

// Part returns the operations, the call between offices and the background work.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:  "whatif",
		Ops:   []api.Route{api.WhatIf.Handle(s.Answer), api.AcceptAnswer.Handle(api.NoResult(s.accept))},
		Calls: []peer.Endpoint{countWaiting.Handle(s.h.Offices, s.serveWaiting)},
		Tasks: []task.Task{
			{Name: "MX lookup", Delay: task.UntilWoken, Wake: &s.mx.wanted, Step: task.Every(task.UntilWoken, s.lookUpInBackground)},
			{Name: "cleanup of accepted risks", AtMaster: true, Delay: cleanupInterval, Step: task.Every(cleanupInterval, s.dropEndedRisks)},
		},
	}
}

// Answer implements api.WhatIf.
func (s *Service) Answer(ctx context.Context, r apitypes.WhatIfRequest) (apitypes.WhatIf, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return apitypes.WhatIf{}, err
	}
	if !s.h.Company.State().Founded() {
		return apitypes.WhatIf{}, apitypes.Errorf(apitypes.Unavailable, "mesh.fresh", "This office does not belong to a company yet.")
	}
	if s.h.Company.CheckCanAdminister() != nil {
		return apitypes.WhatIf{}, apitypes.Errorf(apitypes.Denied, "node.plain", "A branch-only office does not know the state of the others.").
			WithNext("Ask at a master candidate.")
	}
	if r.Office != "" {
		x, err := s.h.Company.NodeByName(r.Office)
		if err != nil {
			return apitypes.WhatIf{}, err
		}
		r.Office = x.Name
	}

	facts, err := s.gather(ctx, r.IsCached)
	if err != nil {
		return apitypes.WhatIf{}, err
	}
	return Evaluate(facts, r.Office), nil
}

// gather collects the facts. Its requests run concurrently, so that an office that has just failed delays it only once.
func (s *Service) gather(ctx context.Context, isCached bool) (*Facts, error) {
	status, err := s.d.Status(ctx)
	if err != nil {
		return nil, err
	}

	members := s.h.Offices.View().Members
	waiting := make([]*apitypes.WaitingMail, len(members))
	var local apitypes.LocalUse

	var wg sync.WaitGroup
	wg.Go(func() { local = s.localUse(ctx, isCached) })
	if isCached {
		s.mx.requestIfOld()
	} else {
		wg.Go(func() { s.lookUp(ctx) })
		for i, m := range members {
			wg.Go(func() { waiting[i] = s.waitingAt(ctx, m.ID) })
		}
	}
	protection, err := s.d.Protection(ctx)
	wg.Wait()
	if err != nil {
		return nil, err
	}

	f := s.companyFacts()
	f.HasBackups = protection.HasBackups
	f.AreBackupsHidden = !api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.Backup)
	f.Bucket = protection.Bucket
	f.HasQueues = !isCached

	limits := copyrate.Describe(s.h.Company)
	for i, m := range members {
		x, exists := s.h.Company.State().Node(m.ID)
		if !exists {
			continue
		}
		o := s.describe(m, x, status.Conditions)
		o.Waiting = waiting[i]
		o.CopyLimit = limits[x.ID]
		o.Copies = find(protection.Offices, func(p apitypes.OfficeProtection) bool { return p.Office == x.Name })
		o.Local = find(local.Offices, func(u apitypes.OfficeLocalUse) bool { return u.Office == x.Name })
		if o.IsMaster {
			f.Offices = slices.Insert(f.Offices, 0, o)
		} else {
			f.Offices = append(f.Offices, o)
		}
	}
	return f, nil
}

// companyFacts returns the facts about the whole company that need no request.
func (s *Service) companyFacts() *Facts {
	internet, _ := s.d.InternetState()
	f := &Facts{
		Now:             s.h.Company.Now(),
		HasSentMail:     internet != apitypes.InternetUnproven && internet != apitypes.InternetReceiveOnly,
		HasReceivedMail: internet == apitypes.InternetWorks || internet == apitypes.InternetReceiveOnly,
	}
	f.Domains, f.DNSCheckedAt = s.publishedExchangers()
	return f
}

// localUse returns the zero value if the report fails, which makes those answers unknown.
func (s *Service) localUse(ctx context.Context, isCached bool) apitypes.LocalUse {
	maxAge := localAgePerOffice * time.Duration(len(s.h.Offices.View().Members))
	if last := s.local.Load(); isCached && last != nil && time.Since(last.at) < maxAge {
		return last.LocalUse
	}

	limited, cancel := context.WithTimeout(ctx, officeTimeout)
	defer cancel()
	report, err := s.d.LocalUse(limited, apitypes.LocalUseRequest{AllowCached: isCached})
	if err != nil {
		s.h.Log.Debug("cannot tell whether users connect locally", "err", err)
	}
	if ctx.Err() == nil {
		s.local.Store(&localReport{LocalUse: report, at: time.Now()})
	}
	return report
}

// find returns the first matching element, or the zero value.
func find[T any](all []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		found = all[i]
	}
	return found
}

// describe returns the facts about an office that need no request.
func (s *Service) describe(m mesh.Member, x *domain.Node, conditions []alerts.Condition) *Office {
	state := s.h.Company.State()
	tested := s.d.Reachability(x.ID)
	wasReached, hasConnected := s.d.InternetProof(x.ID)
	o := &Office{
		Name:            x.Name,
		IsMaster:        m.Role == mesh.RoleMaster,
		IsVoter:         m.Role != mesh.RoleMember,
		IsCandidate:     x.Candidate(),
		IsRelay:         state.IsRelay(x.ID),
		IsUnverified:    state.IsUnverified(x.ID),
		IsInMaintenance: m.Maintenance,
		IsStopped:       m.State == mesh.Left,
		IsEncrypted:     diskstate.CanLock(state, x.ID),
		IsLocked:        diskstate.IsLocked(s.h, x.ID),
		IsMeshPortOpen:  tested.IsMeshPortOpen,
		IsMetered:       placement.IsMetered(state, x),
		HasClientName:   x.ClientName != "",
		OutageURL:       s.d.OutageURL(x.ID),
		Failover:        s.d.Failover(x),
		WantsMX:         x.MX,
		SMTPPort:        tested.SMTP,
		Outbound:        m.Outbound,
		HasConnected:    hasConnected,
		IsOffline:       m.Offline,
		Accepted:        acceptedCodes(state, x.ID),
	}
	o.Role = apitypes.Member{Role: string(m.Role), Candidate: o.IsCandidate, Relay: o.IsRelay, IsEncrypted: o.IsEncrypted}.RoleLabel()
	_, o.Mailboxes = state.UserCount(x.ID)

	if o.SMTPPort == PortUntested && wasReached {
		o.SMTPPort = PortOpen
	}
	for _, id := range tested.IndirectPeers {
		o.Indirect = append(o.Indirect, state.NodeName(id))
	}
	if m.State == mesh.Unreachable || m.State == mesh.Left {
		o.DownSince = m.Since
		if start, isKnown := s.d.OutageStart(x.Name); isKnown && start.Before(m.Since) { // the view begins with this node's start
			o.DownSince = start
		}
	}
	s.observeLine(o, x.ID, conditions)
	return o
}

// waitingAt returns nil if the office is unreachable.
func (s *Service) waitingAt(ctx context.Context, office mesh.NodeID) *apitypes.WaitingMail {
	waiting, err := countWaiting.Local(s.serveWaiting).Do(ctx, s.h.Offices, office, peer.None{})
	if err != nil {
		return nil
	}
	return &waiting
}

func (s *Service) serveWaiting(ctx context.Context, _ peer.Caller, _ peer.None) (apitypes.WaitingMail, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return apitypes.WaitingMail{}, err
	}
	return s.d.WaitingMail(ctx)
}
