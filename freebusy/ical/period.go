package ical

import (
	"math"
	"strings"
	"time"
)

// periods returns the lengths that RDATEs of type PERIOD (RFC 5545 section 3.3.9) give to occurrences, by the Unix time
// of their start. A period without a valid, positive length is left out, so the series' length applies.
func (s *Series) periods() map[int64]span {
	if s.event == nil {
		return nil
	}
	lengths := map[int64]span{}
	for _, p := range s.event.All("RDATE") {
		for value := range strings.SplitSeq(p.Value, ",") {
			from, to, isPeriod := strings.Cut(strings.TrimSpace(value), "/")
			if !isPeriod {
				continue
			}
			first := &Property{Name: p.Name, Params: p.Params, Value: from}
			start, ok := s.object.Stamp(first, s.start.Zone)
			length := durationSpan(to)
			if end, hasEnd := s.object.Stamp(&Property{Params: p.Params, Value: to}, s.start.Zone); hasEnd {
				length = span{time: max(0, end.Sub(start.Time))}
			}
			if !ok || length == (span{}) {
				continue
			}
			if s.start.Date { // rounded up to whole days, but for the hour that a change of the clocks adds
				length = span{days: max(1, length.days+int(math.Ceil((length.time-time.Hour).Hours()/24)))}
			}
			lengths[s.Stamps(s.object, first)[0].Unix()] = length
		}
	}
	return lengths
}

// PeriodLengths returns the lengths of the occurrences that an RDATE defines as a period, by the Unix time of their start.
func (s *Series) PeriodLengths() map[int64]time.Duration {
	lengths := map[int64]time.Duration{}
	for start, length := range s.periods() {
		lengths[start] = time.Duration(length.days)*24*time.Hour + length.time
	}
	return lengths
}
