// Package maintenance prepares an office for being switched off (posthouse office drain) and returns it
// to service (posthouse office resume).
//
// The state is one company setting per office, so every office knows it, also while the office is off.
// This package changes the setting, drives the handover and reports its progress. The node enforces
// the state through mesh.Member.Maintenance: in routing, in the election, on port 25 and in its alerts.
package maintenance

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// drainedAt exists while an office is in maintenance. It holds the time of the drain, in RFC 3339 format.
var drainedAt = setting.Key[string]{Name: "maintenance.", Codec: setting.Text, Owner: setting.Machine, IsReserved: true,
	Label: setting.Label{Name: "maintenance status", IsSecondary: true, Sentences: map[string]string{
		"set": "Started maintenance at the office %s", "none": "Ended maintenance at the office %s"}}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(drainedAt)

// IsOn reports whether an office is in maintenance.
func IsOn(state *domain.Machine, office mesh.NodeID) bool {
	return drainedAt.For(office.String()).Get(state) != ""
}

// Deps holds what a Service needs from other features. Its functions are called only after the node has started.
type Deps struct {
	// CurrentView is like part.Offices.View, but reflects every configuration change applied at this office.
	CurrentView func() *mesh.View
	// Replicas lists the replicas of this office's mailboxes.
	Replicas func() []replicas.Outgoing
	// TransferMaster passes the master role from this office to another.
	TransferMaster func(context.Context, mesh.NodeID) error
	// IsReachableMX reports whether mail from the Internet is known or assumed to reach an office.
	IsReachableMX func(*domain.Node) bool
}

// Service prepares an office to be switched off for maintenance, by handing its work over to the
// other offices. It is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	changed task.Signal
	// began is when this process learned that its office is in maintenance, or nil if it is not.
	began atomic.Pointer[time.Time]
}

// New returns a Service. The Service is inactive until it is added to the node (see Service.Part).
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d} }

// Part returns the API operations, the maintenance notice and the background task that the Service
// adds to the node.
func (s *Service) Part() part.Part {
	return part.Part{
		Name: "maintenance",
		Ops: []api.Route{
			api.DrainNode.HandleWithConfirmation(s.confirmDrain, s.drain), api.ResumeNode.Handle(s.resume),
			api.MaintenanceStatus.Handle(s.status), api.OfficeHandover.Handle(s.officeHandover),
		},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Nodes) != 0 {
				s.changed.Notify()
			}
		},
		Conditions: s.conditions,
		Tasks:      []task.Task{{Name: "maintenance handover", Wake: &s.changed, Step: s.handOver}},
	}
}

// office returns the named office, if this office may administer it.
func (s *Service) office(name string) (*domain.Node, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	return s.h.Company.NodeByName(name)
}

// drain implements api.DrainNode. For an office that is already in maintenance, it only reports the progress.
func (s *Service) drain(ctx context.Context, name string) (apitypes.Maintenance, error) {
	x, err := s.office(name)
	if err != nil {
		return apitypes.Maintenance{}, err
	}
	if !IsOn(s.h.Company.State(), x.ID) {
		if err := s.set(ctx, x, s.h.Company.Now().UTC().Format(time.RFC3339)); err != nil {
			return apitypes.Maintenance{}, err
		}
	}
	return s.status(ctx, name)
}

// resume implements api.ResumeNode. It needs a master, but not the office itself.
func (s *Service) resume(ctx context.Context, name string) (apitypes.Maintenance, error) {
	x, err := s.office(name)
	if err != nil {
		return apitypes.Maintenance{}, err
	}
	if !IsOn(s.h.Company.State(), x.ID) {
		return s.status(ctx, name)
	}
	if err := s.set(ctx, x, ""); err != nil {
		return apitypes.Maintenance{}, err
	}
	summary := fmt.Sprintf("%s is back in service.", x.Name)
	if m, _ := s.d.CurrentView().Member(x.ID); m.State != mesh.Serving {
		summary = fmt.Sprintf("%s is no longer in maintenance, but it is not running or not reachable. "+
			"The office's alerts are active again, and it will return to service when it reconnects.", x.Name)
	}
	return apitypes.Maintenance{Office: x.Name, Summary: summary}, nil
}

func (s *Service) set(ctx context.Context, x *domain.Node, value string) error {
	_, err := s.h.Company.Propose(ctx, drainedAt.For(x.ID.String()).Command(value))
	return err
}

// hasOtherMX reports whether an office other than the given one accepts mail from the Internet now.
func (s *Service) hasOtherMX(v *mesh.View, office mesh.NodeID) bool {
	for _, m := range v.Members {
		if x, ok := s.h.Company.State().Node(m.ID); ok && m.ID != office && isAvailable(m) && s.d.IsReachableMX(x) {
			return true
		}
	}
	return false
}

// isAvailable reports whether an office can take over work.
func isAvailable(m mesh.Member) bool { return m.State == mesh.Serving && !m.Maintenance }

// deferralLimit is how long all external mail may be deferred before the notice becomes a warning.
// Senders give up after about five days (RFC 5321 section 4.5.4.1).
const deferralLimit = 12 * time.Hour

// conditions reports each office in maintenance, in place of that office's silenced alerts.
func (s *Service) conditions(now time.Time, add func(alerts.Condition)) {
	state := s.h.Company.State()
	for _, x := range state.Members() {
		if IsOn(state, x.ID) {
			since, err := time.Parse(time.RFC3339, drainedAt.For(x.ID.String()).Get(state))
			if err != nil {
				since = now
			}
			add(notice(x.Name, since, now, x.MX && !s.hasOtherMX(s.d.CurrentView(), x.ID)))
		}
	}
}

func notice(office string, since, now time.Time, isOnlyMX bool) alerts.Condition {
	c := alerts.Noticef(alerts.Maintenance, office, "%s has been in maintenance since %s, and its alerts are silenced.", office,
		apitypes.FormatTime(since, now)).
		WithNext("When the work is finished, run: posthouse office resume %s.", office).WithSince(since)
	if isOnlyMX {
		c = c.WithText("%v No other office accepts mail from the Internet.", c.TextPhrase())
		if now.Sub(since) > deferralLimit {
			c.Severity = alerts.SeverityWarning
		}
	}
	return c
}
