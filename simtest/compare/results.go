package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// row describes one row of the table.
type row struct {
	Work   string `json:"work"`
	Unit   unit   `json:"unit"`
	metric string // key in a sample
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

// summary is a row with its figures. A ratio is above 1 if ours is better, and 0 if it is unknown.
type summary struct {
	row
	Group         string             `json:"group"`
	Values        map[side][]float64 `json:"values"`
	Medians       map[side]float64   `json:"medians"`
	LowerBounds   map[side]int       `json:"lower_bounds,omitempty"` // how many of the values are lower bounds
	Ratio         float64            `json:"ratio,omitempty"`
	BBRRatio      float64            `json:"bbr_ratio,omitempty"`
	BaselineRatio float64            `json:"baseline_ratio,omitempty"`
	Answer        string             `json:"answer,omitempty"`
	Errors        []string           `json:"errors,omitempty"`
	answeredBy    side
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

// summarize returns a copy of the rows in the order of the table, with medians and ratios.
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
		s.computeRatios()
		rows = append(rows, s)
	}
	order := allGroups()
	slices.SortStableFunc(rows, func(a, b summary) int { return cmp.Compare(slices.Index(order, a.Group), slices.Index(order, b.Group)) })
	return rows
}

// computeRatios gives none to a row in which a measurement failed or the servers' answers differ.
func (s *summary) computeRatios() {
	if len(s.Errors) > 0 {
		return
	}
	s.Ratio = s.Unit.ratio(s.Medians[ours], s.Medians[theirs])
	s.BBRRatio = s.Unit.ratio(s.Medians[ours], s.Medians[theirsBBR])
	s.BaselineRatio = s.Unit.ratio(s.Medians[ours], s.Medians[baseline])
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
