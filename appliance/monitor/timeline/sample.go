package timeline

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// SampleFile, in the data directory of a demo's office, holds a SampleHistory as JSON.
const SampleFile = "sample-history.json"

// SampleHistory is an invented past for the demo. It is never stored with the records, and every response that
// contains it says so.
type SampleHistory struct {
	Since, Until time.Time
	// Outages are ordered by time, and do not overlap.
	Outages []apitypes.Incident
	// Hours holds the figures of each office, by its name.
	Hours map[string][]apitypes.Interval
}

// sampleSince returns the sample history if it overlaps the period that begins at since, or else nil.
func (s *Service) sampleSince(since time.Time) *SampleHistory {
	var h SampleHistory
	text, err := s.h.Env.Files.Read(filepath.Join(s.h.Config.DataDir, SampleFile))
	if err != nil || json.Unmarshal(text, &h) != nil || !since.Before(h.Until) {
		return nil
	}
	return &h
}

// prependTo fills the time before the first records.
func (h *SampleHistory) prependTo(t *apitypes.Timeline) {
	t.SampleUntil = h.Until
	for _, x := range slices.Backward(h.Outages) {
		x.IsSample = true
		if x.End.After(t.Since) {
			t.Incidents = append(t.Incidents, x)
		}
	}
	for i, o := range t.Offices {
		if h.Hours[o.Name] == nil || len(o.Spans) == 0 || o.Spans[0].State != apitypes.AvailabilityUnknown {
			continue
		}
		var spans []apitypes.Span
		start := t.Since
		add := func(end time.Time, state apitypes.Availability) {
			if end.After(start) && !end.After(o.Spans[0].End) {
				spans = append(spans, apitypes.Span{Start: start, End: end, State: state})
				start = end
			}
		}
		add(h.Since, apitypes.AvailabilityUnknown)
		for _, x := range h.Outages {
			if x.Office == o.Name {
				add(x.Start, apitypes.AvailabilityOnline)
				add(x.End, apitypes.AvailabilityDown)
			}
		}
		add(o.Spans[0].End, apitypes.AvailabilityOnline)
		t.Offices[i].Spans = append(spans, o.Spans[1:]...)
	}
}

// addSampleHours adds the figures of the selected offices to statistics whose intervals are at least an hour long.
func (s *Service) addSampleHours(h *SampleHistory, out *apitypes.Statistics, selected map[mesh.NodeID]bool) {
	out.SampleUntil = h.Until
	for office := range selected {
		for _, hour := range h.Hours[s.h.Company.State().NodeName(office)] {
			i := sort.Search(len(out.Intervals), func(i int) bool { return out.Intervals[i].Start.After(hour.Start) }) - 1
			if i < 0 {
				continue
			}
			x := &out.Intervals[i]
			x.IsObserved = true
			x.Queued = max(x.Queued, hour.Queued)
			totals := countFields(&x.MailCounts)
			for k, count := range countFields(&hour.MailCounts) {
				*totals[k] += *count
			}
		}
	}
}
