package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// row describes one row of the table. A target or limit of 0 means that there is none.
type row struct {
	Work           string  `json:"work"`
	Unit           unit    `json:"unit"`
	Target         float64 `json:"target,omitempty"`          // the lowest acceptable ratio
	IsGoal         bool    `json:"is_goal,omitempty"`         // Target is a long-term goal rather than a requirement
	Limit          float64 `json:"limit,omitempty"`           // our figure must be below it
	BaselineTarget float64 `json:"baseline_target,omitempty"` // the lowest acceptable ratio to the baseline
	metric         string  // key in a sample
}

// sample is the outcome of one repetition on one server, by metric.
type sample map[string]reading

type reading struct {
	value float64
	// answer describes what the server returned. It must be the same for all servers and repetitions.
	answer string
	// isLowerBound means that the measurement was stopped at its time limit.
	isLowerBound bool
}

type verdict string

const (
	met    verdict = "met"
	missed verdict = "missed"
	failed verdict = "failed" // a measurement failed, or the servers' answers differ
)

// summary is a row with its figures. A ratio is above 1 if ours is better, and 0 if it is unknown.
type summary struct {
	row
	Group           string             `json:"group"`
	Values          map[side][]float64 `json:"values"`
	Medians         map[side]float64   `json:"medians"`
	LowerBounds     map[side]int       `json:"lower_bounds,omitempty"` // how many of the values are lower bounds
	Ratio           float64            `json:"ratio,omitempty"`
	Verdict         verdict            `json:"verdict,omitempty"`
	BaselineRatio   float64            `json:"baseline_ratio,omitempty"`
	BaselineVerdict verdict            `json:"baseline_verdict,omitempty"`
	Answer          string             `json:"answer,omitempty"`
	Errors          []string           `json:"errors,omitempty"`
	answeredBy      side
}

// results collects samples. It is safe for concurrent use, because an interruption prints the table during a measurement.
type results struct {
	mu   sync.Mutex
	rows []*summary
}

// add records a sample, or the error that prevented it.
func (r *results) add(m measurement, from side, result sample, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, row := range m.rows {
		i := slices.IndexFunc(r.rows, func(s *summary) bool { return s.Work == row.Work })
		if i < 0 {
			i = len(r.rows)
			r.rows = append(r.rows, &summary{row: row, Group: m.group, Values: map[side][]float64{}, LowerBounds: map[side]int{}})
		}
		s := r.rows[i]
		if err != nil {
			s.addError(fmt.Sprintf("%s: %v", from, err))
		} else if reading, ok := result[row.metric]; ok {
			s.addReading(from, reading)
		}
	}
}

func (s *summary) addReading(from side, r reading) {
	s.Values[from] = append(s.Values[from], r.value)
	if r.isLowerBound {
		s.LowerBounds[from]++
	}
	if s.answeredBy == "" {
		s.Answer, s.answeredBy = r.answer, from
	} else if r.answer != s.Answer {
		s.addError(fmt.Sprintf("%s returned %s, but %s returned %s", from, r.answer, s.answeredBy, s.Answer))
	}
}

func (s *summary) addError(text string) {
	if !slices.Contains(s.Errors, text) {
		s.Errors = append(s.Errors, text)
	}
}

// summarize returns a copy of the rows in the order of the table, with medians, ratios and verdicts.
func (r *results) summarize() []summary {
	r.mu.Lock()
	defer r.mu.Unlock()
	var rows []summary
	for _, collected := range r.rows {
		s := *collected
		s.Values, s.Medians, s.LowerBounds = map[side][]float64{}, map[side]float64{}, maps.Clone(s.LowerBounds)
		for from, values := range collected.Values {
			s.Values[from], s.Medians[from] = slices.Clone(values), median(values)
		}
		s.judge()
		rows = append(rows, s)
	}
	order := allGroups()
	slices.SortStableFunc(rows, func(a, b summary) int { return cmp.Compare(slices.Index(order, a.Group), slices.Index(order, b.Group)) })
	return rows
}

func (s *summary) judge() {
	if len(s.Errors) > 0 {
		s.Verdict = failed
		return
	}
	our, ok := s.Medians[ours]
	if !ok {
		return
	}
	s.Ratio, s.BaselineRatio = s.Unit.ratio(our, s.Medians[theirs]), s.Unit.ratio(our, s.Medians[baseline])
	if s.Limit > 0 {
		s.Verdict = verdictOf(our < s.Limit)
	} else if s.Target > 0 && s.Ratio > 0 {
		s.Verdict = verdictOf(s.Ratio >= s.Target)
	}
	if s.BaselineTarget > 0 && s.BaselineRatio > 0 {
		s.BaselineVerdict = verdictOf(s.BaselineRatio >= s.BaselineTarget)
	}
}

func verdictOf(isMet bool) verdict {
	if isMet {
		return met
	}
	return missed
}

// median needs at least one value.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// percentile returns the nearest-rank percentile, or 0 if there are no values.
func percentile(values []float64, percent int) float64 {
	if len(values) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(values))[(len(values)*percent+99)/100-1]
}
