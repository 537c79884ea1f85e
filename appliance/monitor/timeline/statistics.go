package timeline

import (
	"context"
	"maps"
	"slices"
	"sort"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const (
	day = 24 * time.Hour
	// staleAfter is how far an office's figures may lag behind before they count as incomplete.
	staleAfter = 5 * copyInterval
	// maxCached bounds the statistics that are cached between two writes.
	maxCached = 64
)

type statisticsKey struct {
	office      string
	first, last int64 // the starts of the first and the last interval
	step        time.Duration
}

// Statistics implements api.Statistics.
func (s *Service) Statistics(_ context.Context, q apitypes.HistoryRequest) (apitypes.Statistics, error) {
	now := s.h.Company.Now()
	since, err := s.start(q, now)
	if err != nil {
		return apitypes.Statistics{}, err
	}
	step := stepFor(now.Sub(since))
	starts := intervalStarts(since, now, step)
	key := statisticsKey{q.Office, starts[0].Unix(), starts[len(starts)-1].Unix(), step}
	s.mu.Lock()
	cache, until := s.cache, maps.Clone(s.completeUntil)
	out, isCached := cache[key]
	s.mu.Unlock()
	if isCached {
		return out, nil
	}
	self, selected := s.h.Offices.Self(), map[mesh.NodeID]bool{}
	for _, o := range s.h.Company.State().Nodes() {
		if q.Office != "" && o.Name != q.Office || o.ID != self && !s.h.Offices.IsCandidate(self) {
			continue
		}
		selected[o.ID] = true
		if o.ID != self && o.Member() && now.Sub(unix(until[o.ID])) > staleAfter && now.Sub(o.Admitted.Std()) > staleAfter {
			x := apitypes.IncompleteOffice{Name: o.Name}
			if until[o.ID] != 0 {
				x.Until = unix(until[o.ID])
			}
			out.Incomplete = append(out.Incomplete, x)
		}
	}
	out.StepSeconds = int64(step.Seconds())
	if out.Intervals, err = s.intervals(starts, step, selected); err != nil {
		return out, err
	}
	if invented := s.sampleSince(since); invented != nil && step >= time.Hour {
		s.addSampleHours(invented, &out, selected)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if cache != nil && len(cache) < maxCached {
		cache[key] = out // a write in the meantime has replaced this map
	}
	return out, nil
}

func stepFor(length time.Duration) time.Duration {
	switch length = length.Truncate(time.Minute); {
	case length <= 2*time.Hour:
		return time.Minute
	case length <= 2*day:
		return time.Hour
	case length <= 8*day:
		return 6 * time.Hour
	case length <= 62*day:
		return day
	}
	return 7 * day
}

// intervalStarts divides a period. Steps above an hour follow the calendar of now's time zone, and weeks begin on Monday.
func intervalStarts(since, now time.Time, step time.Duration) (starts []time.Time) {
	if step <= time.Hour {
		for t := since.Truncate(step); !t.After(now); t = t.Add(step) {
			starts = append(starts, t.UTC())
		}
		return starts
	}
	since = since.In(now.Location())
	stepHours := int(step.Hours())
	hour := since.Hour() - since.Hour()%stepHours
	if step > day {
		hour -= (int(since.Weekday()) + 6) % 7 * 24
	}
	for ; ; hour += stepHours {
		t := time.Date(since.Year(), since.Month(), since.Day(), hour, 0, 0, 0, now.Location())
		if t.After(now) && len(starts) > 0 {
			return starts
		}
		starts = append(starts, t.UTC())
	}
}

// intervals adds up the stored samples of the selected offices.
func (s *Service) intervals(starts []time.Time, step time.Duration, selected map[mesh.NodeID]bool) ([]apitypes.Interval, error) {
	kind := hours
	if step < time.Hour {
		kind = minutes
	}
	byOffice := make([]map[mesh.NodeID]sample, len(starts))
	err := scan(s.h.Store.Rows(), kind.prefix, starts[0].Unix(), s.h.Now().Unix(), func(t int64, office mesh.NodeID, x sample) {
		if i := sort.Search(len(starts), func(i int) bool { return starts[i].Unix() > t }) - 1; selected[office] {
			if byOffice[i] == nil {
				byOffice[i] = map[mesh.NodeID]sample{}
			}
			byOffice[i][office] = byOffice[i][office].merge(x)
		}
	})
	out := make([]apitypes.Interval, len(starts))
	for i, samples := range byOffice {
		x, total := &out[i], make(sample, sampleLen)
		for _, one := range samples {
			total = total.merge(one)
			x.Queued += one[peakQueued]
		}
		x.Start, x.IsObserved, x.FreeDiskBytes = starts[i], len(samples) > 0, total[leastFreeMB]<<20
		x.RTTMillis = float64(total[rttMicros]/max(total[rttCount], 1)) / 1000
		for k, field := range countFields(&x.MailCounts) {
			*field = total[firstCount+k]
		}
	}
	return out, err
}

// CompleteOverview adds this office's queue length and round-trip time, the last hour's availability and the last day's
// outages and elections to the result of api.Overview.
func (s *Service) CompleteOverview(ctx context.Context, o *apitypes.Overview) error {
	const step = 15 * time.Minute
	now := s.h.Now()
	quarters, err := s.intervals(intervalStarts(now.Add(step-day), now, step), step, map[mesh.NodeID]bool{s.h.Offices.Self(): true})
	if err != nil {
		return err
	}
	for _, x := range quarters {
		if x.IsObserved || len(o.RTTMillis) > 0 {
			o.PeakQueueLength, o.RTTMillis = append(o.PeakQueueLength, int(x.Queued)), append(o.RTTMillis, x.RTTMillis)
		}
	}
	t, err := s.Events(ctx, apitypes.HistoryRequest{})
	for i := range o.Offices {
		if k := slices.IndexFunc(t.Offices, func(x apitypes.OfficeTimeline) bool { return x.Name == o.Offices[i].Name }); k >= 0 {
			o.Offices[i].Online = lastHour(t.Offices[k].Spans, t.Until)
		}
	}
	for _, x := range t.Incidents {
		switch x.Kind {
		case apitypes.IncidentMaster:
			o.Events = append(o.Events, apitypes.Event{At: x.Start, Text: x.Office + " became the master office"})
		case apitypes.IncidentOutage:
			o.Events = append(o.Events, apitypes.Event{At: x.Start, Text: "Lost connection to " + x.Office})
			if !x.End.IsZero() {
				o.Events = append(o.Events, apitypes.Event{At: x.End, Text: x.Office + " is back online"})
			}
		}
	}
	return err
}

// lastHour reports for each minute, since the first one that is known, whether an office was up.
func lastHour(spans []apitypes.Span, now time.Time) (isUp []bool) {
	for t := now.Add(-59 * time.Minute); !t.After(now); t = t.Add(time.Minute) {
		i := slices.IndexFunc(spans, func(s apitypes.Span) bool { return !s.End.Before(t) })
		if i >= 0 && (len(isUp) > 0 || spans[i].State != apitypes.AvailabilityUnknown) {
			isUp = append(isUp, spans[i].State != apitypes.AvailabilityDown && spans[i].State != apitypes.AvailabilityUnknown)
		}
	}
	return isUp
}
