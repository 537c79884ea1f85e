package timeline

import (
	"time"

	"posthouse/appliance/core/apitypes"
)

func (b *builder) addSpan(o *office, start, end int64, state apitypes.Availability) {
	b.spans[o] = appendSpan(b.spans[o], apitypes.Span{Start: unix(start), End: unix(end), State: state})
}

// appendSpan appends a span that begins where the last one ends, or extends the last one.
func appendSpan(spans []apitypes.Span, s apitypes.Span) []apitypes.Span {
	switch last := len(spans) - 1; {
	case !s.End.After(s.Start):
	case last >= 0 && spans[last].State == s.State:
		spans[last].End = s.End
	default:
		spans = append(spans, s)
	}
	return spans
}

// markRelayed changes the spans in which the two offices of a relayed connection were online. now ends an open incident.
func (b *builder) markRelayed(x *incident, now int64) {
	if !x.isOpen {
		now = x.end
	}
	for _, o := range []*office{x.office, x.peer} {
		var spans []apitypes.Span
		for _, s := range b.spans[o] {
			start, end := clamp(unix(x.start), s), clamp(unix(now), s)
			if s.State == apitypes.AvailabilityOnline {
				spans = appendSpan(spans, apitypes.Span{Start: s.Start, End: start, State: s.State})
				spans = appendSpan(spans, apitypes.Span{Start: start, End: end, State: apitypes.AvailabilityRelayed})
				s.Start = end
			}
			spans = appendSpan(spans, s)
		}
		b.spans[o] = spans
	}
}

// clamp returns the time within a span that is closest to t.
func clamp(t time.Time, s apitypes.Span) time.Time {
	return unix(min(max(t.Unix(), s.Start.Unix()), s.End.Unix()))
}

// clip returns the parts of the spans that lie between since and until.
func clip(spans []apitypes.Span, since, until time.Time) []apitypes.Span {
	out := []apitypes.Span{}
	for _, s := range spans {
		out = appendSpan(out, apitypes.Span{Start: clamp(since, s), End: clamp(until, s), State: s.State})
	}
	return out
}
