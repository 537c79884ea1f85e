package timeline

import (
	"context"
	"maps"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/transport"
)

const (
	// connectTime is how long an office may take to connect after this one has started or learned of it.
	connectTime = 30 * time.Second
	// pollInterval catches what raises no change notification, such as the queue's length.
	pollInterval = 5 * time.Second
	// maxClockStep is the largest jump of the wall clock that a period may contain.
	maxClockStep = time.Minute
)

// recorder observes the mesh during one run of the node.
type recorder struct {
	*Service
	current period
	// connectBy holds the deadline of each office's first connection. It is zero once the office has been seen.
	connectBy map[mesh.NodeID]time.Time
	// observed and observedWall are the monotonic and the wall-clock time of the last observation.
	observed, observedWall time.Time
	counts                 apitypes.MailCounts // at the last observation
	// unsavedPeriods and unsavedMinutes are keyed by their start. They accumulate while the disk is full.
	unsavedPeriods map[int64]period
	unsavedMinutes map[int64]sample
}

// record stores each change of this office's view at once, and its figures every minute.
func (s *Service) record(ctx context.Context) error {
	if s.h.Lifecycle.WaitUntilReady(ctx) != nil {
		return nil
	}
	if err := s.load(); err != nil {
		s.h.Log.Warn("cannot read the history", "err", err)
	}
	r := recorder{Service: s, connectBy: map[mesh.NodeID]time.Time{}, unsavedPeriods: map[int64]period{}, unsavedMinutes: map[int64]sample{}}
	for ctx.Err() == nil {
		changed := s.h.Lifecycle.Changes.Wait()
		if r.observe() {
			r.save(ctx)
		}
		select {
		case <-changed:
			select {
			case <-time.After(time.Second): // periods start in different seconds
			case <-ctx.Done():
			}
		case <-time.After(pollInterval):
		case <-ctx.Done():
		}
	}
	if r.current.Start != 0 {
		r.measure(s.h.Offices.View())
		r.current.End, r.current.IsStopped = max(s.h.Now().Unix(), r.current.End), true
		r.noteRestart(&r.current, s.h.Offices.Self())
		r.save(context.WithoutCancel(ctx))
	}
	return nil
}

// observe updates the current period and minute, and reports whether they should be saved.
func (r *recorder) observe() (isDue bool) {
	view := r.h.Offices.View()
	if _, isMember := view.Member(view.Self); !isMember || r.h.Lifecycle.CheckReady() != nil {
		return false
	}
	now, next := r.h.Now().Round(0), r.describeView(view)
	hasJumped := r.current.Start != 0 && (now.Sub(r.observedWall)-time.Since(r.observed)).Abs() > maxClockStep
	isDue = minutes.floor(now.Unix()) != minutes.floor(r.observedWall.Unix())
	if r.current.Start == 0 || hasJumped {
		r.observedWall = now
	}
	if !hasJumped && r.current.Start != 0 {
		r.current.End = max(now.Unix(), r.current.End)
	}
	if r.current.Start == 0 || hasJumped || !r.current.hasSameView(&next) && now.Unix() > r.current.Start {
		next.Start = now.Unix()
		if r.current.Start != 0 {
			r.unsavedPeriods[r.current.Start] = r.current
		} else if own := r.periodsOf(view.Self); len(own) > 0 && own[len(own)-1].End >= next.Start && own[len(own)-1].End < next.Start+5 {
			next.Start = own[len(own)-1].End + 1 // even the quickest restart leaves a gap
		}
		next.End = next.Start
		r.current, isDue = next, true
	}
	r.measure(view)
	isDue = r.takeFailovers() || isDue
	r.observed, r.observedWall = time.Now(), now
	if isDue {
		r.current.Users = r.d.UserCounts()[view.Self]
	}
	return isDue
}

func (s *Service) periodsOf(office mesh.NodeID) []period {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.periods[office]
}

// describeView returns a period without its times and figures.
func (r *recorder) describeView(view *mesh.View) period {
	p := period{Boot: r.boot(), Master: view.Master, Peers: map[mesh.NodeID]reach{}}
	if view.Master != 0 {
		p.Election = view.Authority.Generation<<40 + view.Authority.Term
	}
	isDirect := map[mesh.NodeID]bool{}
	for _, l := range r.d.Links() {
		isDirect[l.ID] = l.Connected
	}
	for _, m := range view.Members {
		if office, ok := r.h.Company.State().Node(m.ID); ok {
			p.LastAdmitted = max(p.LastAdmitted, office.Admitted)
		}
		if m.Maintenance {
			p.Drained = append(p.Drained, m.ID)
		}
		deadline, isKnown := r.connectBy[m.ID]
		if !isKnown {
			deadline = time.Now().Add(connectTime)
		}
		switch {
		case m.ID == view.Self:
			p.Version = m.Version
		case m.State == mesh.Serving || m.State == mesh.Draining:
			if deadline = (time.Time{}); !isDirect[m.ID] {
				p.Peers[m.ID] = indirect
			}
		case m.State == mesh.Left:
			p.Peers[m.ID] = departed
		case time.Now().Before(deadline):
			p.Peers[m.ID] = unsure
		default:
			p.Peers[m.ID] = unreachable
		}
		r.connectBy[m.ID] = deadline
		if p.Peers[m.ID].isDown() {
			r.noteRestart(&p, m.ID)
		}
	}
	return p
}

// measure adds the figures since the last observation to the minute of that observation.
func (r *recorder) measure(view *mesh.View) {
	x, counts := make(sample, firstCount), r.d.Counts()
	before := countFields(&r.counts)
	for i, count := range countFields(&counts) {
		x = append(x, *count-*before[i])
	}
	r.counts = counts
	for _, m := range view.Members {
		if m.RTT > 0 {
			x[rttMicros] += m.RTT.Microseconds()
			x[rttCount]++
		}
	}
	queues, _ := r.d.Queues() // the queue fails only while the node stops
	waiting := map[mesh.NodeID]int{}
	for _, q := range queues {
		x[peakQueued] += int64(q.Messages)
		if r.current.Peers[q.Key.Node].isDown() || q.Key.Node == 0 && q.Key.Scope != transport.ScopeLocal && len(r.current.Peers) > 0 {
			waiting[q.Key.Node] += q.Messages
		}
	}
	for office, peak := range r.current.Queued {
		waiting[office] = max(waiting[office], peak)
	}
	r.current.Queued = waiting // a new map, because the old one is shared
	minute := minutes.floor(r.observedWall.Unix())
	if r.unsavedMinutes[minute] == nil {
		x[leastFreeMB] = r.d.FreeDiskBytes() >> 20
	}
	r.unsavedMinutes[minute] = r.unsavedMinutes[minute].merge(x)
}

func (r *recorder) save(ctx context.Context) {
	self := r.h.Offices.Self()
	r.unsavedPeriods[r.current.Start] = r.current
	b := batch{Until: r.observedWall.Unix(), Minutes: map[int64]sample{}, Hours: map[int64]sample{}}
	for _, p := range r.unsavedPeriods {
		b.Periods = append(b.Periods, p)
	}
	b.Periods = r.remember(self, b.Periods)
	for minute, x := range r.unsavedMinutes {
		for _, kind := range []resolution{minutes, hours} {
			start, samples := kind.floor(minute), b.samples(kind)
			if samples[start] == nil {
				var stored sample
				if value, err := r.h.Store.Rows().Get(rowKey(kind.prefix, start, self)); err == nil && cbor.Unmarshal(value, &stored) == nil {
					samples[start] = stored
				}
			}
			samples[start] = samples[start].merge(x)
		}
	}
	if r.write(ctx, map[mesh.NodeID]batch{self: b}) == nil {
		clear(r.unsavedPeriods)
		clear(r.unsavedMinutes)
		return
	}
	// The store has its own alerts. The next save tries again.
	oldest := r.observedWall.Add(-minutes.keep).Unix()
	maps.DeleteFunc(r.unsavedPeriods, func(_ int64, p period) bool { return p.End < oldest })
	maps.DeleteFunc(r.unsavedMinutes, func(minute int64, _ sample) bool { return minute < oldest })
}
