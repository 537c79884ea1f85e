// Package timeline remembers what happened to the mesh. Each office stores its own observations and counters, master candidates
// copy those of the others, and incidents are derived from all of them on request.
package timeline

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

const maxIncidents = 1000

// Deps provides the measurements and the network. Its functions are called only after the node has started.
type Deps struct {
	// Starts returns how often the node has started, including now.
	Starts        func() uint64
	Links         func() []link.PeerInfo
	UserCounts    func() map[mesh.NodeID]int
	Counts        func() apitypes.MailCounts
	Queues        func() ([]queue.DestRow, error)
	FreeDiskBytes func() int64
	// RestartOf returns the planned restart that would explain an office's absence now, or nil.
	RestartOf func(mesh.NodeID) *apitypes.PlannedRestart
	// Dial is part.Offices.Dial.
	Dial func(ctx context.Context, to mesh.NodeID, service string, class link.Class) (net.Conn, error)
}

// Service records and serves the history. It is safe for concurrent use.
type Service struct {
	h        part.Host
	d        Deps
	copyWake task.Signal
	// askedCandidates is when the other candidates were last asked about absent offices. It belongs to the copy task.
	askedCandidates time.Time

	mu sync.Mutex
	// periods holds each office's periods, oldest first. It is nil until they are loaded. The slices are replaced, never modified.
	periods map[mesh.NodeID][]period
	// failovers holds those that the recorder has not taken yet, by the former home.
	failovers map[mesh.NodeID]failover
	// completeUntil is the Unix time up to which each office's records are stored here.
	completeUntil map[mesh.NodeID]int64
	// cache holds the statistics that were computed since the last write, and outages the result of outageStarts.
	// A write replaces both.
	cache   map[statisticsKey]apitypes.Statistics
	outages func() map[string]time.Time
}

// New returns a Service. It starts no background work.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d} }

// Part returns the operations and the background work.
func (s *Service) Part() part.Part {
	return part.Part{Name: "timeline",
		Ops:        []api.Route{api.Events.Handle(s.Events), api.Statistics.Handle(s.Statistics)},
		Services:   []part.Service{{Name: copyService, Serve: func(_ context.Context, c *link.Conn) error { return s.serveCopy(c, c.Peer()) }}},
		OnPeerUp:   func(mesh.NodeID) { s.copyWake.Notify() },
		OnTakeover: s.noteTakeover,
		Run:        []func(context.Context) error{s.record},
		Tasks: []task.Task{{Name: "history copy", Wake: &s.copyWake, Step: s.copyAll},
			{Name: "history cleanup", Delay: time.Hour, Step: task.Every(time.Hour, s.expire)}},
	}
}

// start validates a request and returns the start of its period.
func (s *Service) start(q apitypes.HistoryRequest, now time.Time) (time.Time, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return now, err
	}
	if q.Office != "" && !slices.ContainsFunc(s.h.Company.State().Nodes(), func(n *domain.Node) bool { return n.Name == q.Office }) {
		_, err := s.h.Company.NodeByName(q.Office)
		return now, err
	}
	switch oldest := now.Add(-hours.keep); {
	case q.Since.IsZero():
		return now.Add(-24 * time.Hour), nil
	case q.Since.After(now):
		return now, apitypes.Errorf(apitypes.Usage, "history.future", "The start of the period is in the future.")
	case q.Since.Before(oldest):
		return oldest, nil
	}
	return q.Since, nil
}

// Events implements api.Events.
func (s *Service) Events(_ context.Context, q apitypes.HistoryRequest) (apitypes.Timeline, error) {
	now := s.h.Now()
	since, err := s.start(q, now)
	if err != nil {
		return apitypes.Timeline{}, err
	}
	t := buildTimeline(s.offices(now), since.Unix(), now.Unix())
	if invented := s.sampleSince(since); invented != nil {
		invented.prependTo(&t)
	}
	if q.Office != "" {
		t.Offices = slices.DeleteFunc(t.Offices, func(o apitypes.OfficeTimeline) bool { return o.Name != q.Office })
		t.Incidents = slices.DeleteFunc(t.Incidents, func(i apitypes.Incident) bool { return i.Office != q.Office && i.Peer != q.Office })
	}
	t.Omitted = max(len(t.Incidents)-maxIncidents, 0)
	t.Incidents = t.Incidents[:len(t.Incidents)-t.Omitted]
	users := sync.OnceValue(s.d.UserCounts)
	for i := range t.Incidents {
		x := &t.Incidents[i]
		if office, ok := s.h.Company.State().NodeByName(x.Office); ok && x.Users == unknownUsers {
			x.Users = users()[office.ID]
		}
		x.Users = max(x.Users, 0)
		if q.Office != "" && x.FoldedInto != q.Office { // that outage is not listed
			x.FoldedInto = ""
		}
		x.Text = describe(*x)
	}
	return t, nil
}

// OutageStart returns when the named office's current outage began, which may have been before this node started.
// It returns false if the office is not known to be down.
func (s *Service) OutageStart(office string) (time.Time, bool) {
	s.mu.Lock()
	outages := s.outages
	s.mu.Unlock()
	if outages == nil {
		return time.Time{}, false
	}
	start, ok := outages()[office]
	return start, ok
}

func (s *Service) outageStarts() map[string]time.Time {
	starts, now := map[string]time.Time{}, s.h.Now()
	for _, x := range buildTimeline(s.offices(now), now.Unix(), now.Unix()).Incidents {
		isDown := x.Kind == apitypes.IncidentOutage || x.Kind == apitypes.IncidentRestart
		if isDown && x.End.IsZero() {
			starts[x.Office] = x.Start
		}
	}
	return starts
}

// offices returns all present and former offices with their periods, in the order in which they joined.
func (s *Service) offices(now time.Time) []office {
	s.mu.Lock()
	periods := maps.Clone(s.periods)
	s.mu.Unlock()
	var all []office
	self := s.h.Offices.Self()
	for _, n := range s.h.Company.State().Nodes() {
		o := office{id: n.ID, name: n.Name, admitted: n.Admitted, removed: n.Removed, isRevoked: n.Revoked, isTrusted: n.Voter || n.ID == self}
		if n.ID == self || s.h.Offices.IsCandidate(self) { // a former candidate no longer has current copies
			o.periods = periods[n.ID]
		}
		o.periods = o.periods[:countBefore(o.periods, now.Unix()+1)] // the others were recorded by a wrong clock
		if last := len(o.periods) - 1; n.ID == self && last >= 0 && o.periods[last].Boot == s.boot() {
			o.periods = slices.Clone(o.periods)
			o.periods[last].End = now.Unix() + 1
		}
		all = append(all, o)
	}
	slices.SortStableFunc(all, func(a, b office) int { return cmp.Compare(a.admitted, b.admitted) })
	return all
}

// boot returns period.Boot for this run.
func (s *Service) boot() uint64 {
	if self, ok := s.h.Company.State().Node(s.h.Offices.Self()); ok {
		return self.Incarnation<<32 + s.d.Starts()
	}
	return s.d.Starts()
}
