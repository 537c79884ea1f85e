package main

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestTableArithmetic(t *testing.T) {
	type values = map[side][]float64
	for _, tc := range []struct {
		name   string
		row    row
		values values
		want   string // the columns after the first
	}{
		{"a higher rate is better", row{Unit: unitRate}, values{ours: {9000, 1, 2400}, theirs: {1200, 1300, 5}}, "2,400/s|1,200/s|2.00||"},
		{"a shorter time is better", row{Unit: unitTime}, values{ours: {50, 50, 50}, theirs: {20, 20, 20}}, "50.0 ms|20.0 ms|0.40||"},
		{"a ratio is not rounded up", row{Unit: unitThroughput}, values{ours: {119.9, 119.9, 119.9}, theirs: {100, 100, 100}},
			"120 MB/s|100 MB/s|1.19||"},
		{"fewer runs are shown", row{Unit: unitRate}, values{ours: {10, 20}, theirs: {3}}, "15.0/s (n=2)|3.00/s (n=1)|5.00||"},
		{"no ratio without our figure", row{Unit: unitTime}, values{theirs: {1, 1, 1}}, "|1.00 ms|||"},
		{"no ratio without their figure", row{Unit: unitTime}, values{ours: {1, 1, 1}}, "1.00 ms||||"},
		{"no ratio for memory that shrank", row{Unit: unitKiB}, values{ours: {-1, -1, -1}, theirs: {5, 5, 5}}, "-1.00 KiB|5.00 KiB|||"},
		{"slower than the baseline", row{Unit: unitRate}, values{ours: {96, 96, 96}, theirs: {32, 32, 32}, baseline: {100, 100, 100}},
			"96.0/s|32.0/s|3.00|100/s|0.96"},
		{"BBR has its own row", row{Unit: unitTime}, values{ours: {2, 2, 2}, theirs: {8, 8, 8}, theirsBBR: {3, 3, 3}},
			"2.00 ms|8.00 ms|4.00|||, Postfix on BBR|2.00 ms|3.00 ms|1.50||"},
	} {
		var r results
		for from, list := range tc.values {
			for _, value := range list {
				r.add(measurement{rows: []row{tc.row}}, from, sample{"": {value: value}}, nil)
			}
		}
		cells := slices.Concat(r.summarize()[0].cells(3)...)
		if got := strings.Join(cells[1:], "|"); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
	}
}

func TestMedianIsALowerBoundIfHalfOfTheRunsWereStopped(t *testing.T) {
	for stopped, want := range []string{"5.00 ms", "5.00 ms", "over 9.00 ms", "over 9.00 ms"} {
		var r results
		for i := range 3 {
			result := reading{value: 5}
			if i < stopped {
				result = reading{value: 9, isLowerBound: true}
			}
			r.add(measurement{rows: []row{{Unit: unitTime}}}, baseline, sample{"": result}, nil)
		}
		if got := r.summarize()[0].cells(3)[0][4]; got != want {
			t.Errorf("%d of 3 runs stopped: got %q, want %q", stopped, got, want)
		}
	}
}

func TestLinesAreSelectedByLineOrRow(t *testing.T) {
	var l lineList
	if err := l.Set("far,dsl-copy,busy"); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range lineWorks() {
		if l.selects(w.name) {
			got = append(got, w.name)
		}
	}
	if want := []string{"far-small", "busy", "far-large", "far-everybody", "dsl-copy"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWrongResultsEarnNoRatio(t *testing.T) {
	var r results
	search := measurement{group: groupFolder, rows: []row{{Work: "SEARCH", Unit: unitTime}}}
	r.add(search, theirs, sample{"": {value: 100, answer: "7 hits"}}, nil)
	r.add(search, ours, sample{"": {value: 1, answer: "6 hits"}}, nil)
	fill := measurement{group: groupFill, rows: []row{{Work: "Fill", Unit: unitRate}}}
	r.add(fill, theirs, sample{"": {value: 1}}, nil)
	r.add(fill, ours, sample{"": {value: 2}}, nil)
	r.add(fill, ours, sample{"": {value: 900}}, errors.New("connection closed"))
	got := report{Repetitions: 1, Rows: r.summarize()}.markdown()
	want := `
| Work | Ours | Theirs | Ratio |
|---|---|---|---|
| Fill | 2.00/s | 1.00/s | failed |
| SEARCH | 1.00 ms | 100 ms | failed |

- Fill: ours: connection closed

- SEARCH: ours returned 6 hits, but theirs returned 7 hits
`
	if !strings.HasSuffix(got, want) {
		t.Errorf("got %s\nwant it to end with %s", got, want)
	}
}

func TestQueryResultsAreComparedAsTheProtocolDefinesThem(t *testing.T) {
	for _, tc := range []struct {
		command, a, b string
		isSame        bool
	}{
		{"SEARCH ALL", " 1 2 10", " 10 2 1", true},
		{"SEARCH ALL", " 1 2", " 1 3", false},
		{"SORT (DATE) UTF-8 ALL", " 1 2", " 2 1", false},
		{"THREAD REFERENCES UTF-8 ALL", " (1)(2)", " (1 2)", false},
	} {
		if got := describeResults(tc.command, tc.a) == describeResults(tc.command, tc.b); got != tc.isSame {
			t.Errorf("%s: %q equals %q: got %t", tc.command, tc.a, tc.b, got)
		}
	}
}

func TestLedgerNoticesWrongDeliveries(t *testing.T) {
	l := &ledger{sent: map[string]sentMessage{"a": {user: 0}, "b": {user: 1}}}
	if err := l.check([][]string{{"a"}, {"b"}}); err != nil {
		t.Error(err)
	}
	for want, inboxes := range map[string][][]string{
		"1 of 2 messages were lost": {{"a"}, {}},
		"delivered twice":           {{"a", "a"}, {"b"}},
		`"b" was not sent to u001`:  {{"a", "b"}, {}},
		`"c" was not sent to u002`:  {{"a"}, {"b", "c"}},
	} {
		if err := l.check(inboxes); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", inboxes, err, want)
		}
	}
}

func TestPercentilesUseTheNearestRank(t *testing.T) {
	var values []float64
	for v := 300; v > 0; v-- {
		values = append(values, float64(v))
	}
	got := []float64{percentile(values, 50), percentile(values, 99), percentile(values[:1], 50), percentile(nil, 50)}
	if want := []float64{150, 297, 300, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Results are collected by the name of their row.
func TestRowNamesAreUnique(t *testing.T) {
	seen := map[string]bool{}
	var lines []measurement
	for _, w := range lineWorks() {
		lines = append(lines, w.measurement())
	}
	for _, m := range slices.Concat(folderMeasurements(defaultMessages), trafficMeasurements(), lines,
		officeMeasurements(nil, officeUsers), officeMeasurements(nil, officeUsers/10),
		[]measurement{fillMeasurement(defaultMessages), idleMeasurement(0), openMailboxesMeasurement(defaultMessages)}) {
		for _, r := range m.rows {
			if seen[r.Work] {
				t.Errorf("two rows are named %q", r.Work)
			}
			seen[r.Work] = true
		}
	}
}

func TestOptionsSelectWhoTakesPart(t *testing.T) {
	o, err := parseOptions([]string{"--groups", "accept,folder", "--baseline", "old", "--peers-once", "accept"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	c := &comparison{options: o}
	for _, tc := range []struct {
		group      string
		repetition int
		want       []side
	}{
		{groupAccept, 0, []side{ours, theirs, baseline}},
		{groupAccept, 1, []side{ours, baseline}},
		{groupFolder, 1, []side{ours, theirs}},
		{groupDeliver, 0, nil},
	} {
		got := slices.DeleteFunc([]side{ours, theirs, baseline}, func(s side) bool { return !c.takesPart(s, tc.group, tc.repetition) })
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s, repetition %d: got %v, want %v", tc.group, tc.repetition, got, tc.want)
		}
	}
	for _, args := range [][]string{{"--groups", "fil"}, {"--repetitions", "0"}, {"--messages", "-1"}, {"--lines", "fa"}, {"extra"}} {
		if _, err := parseOptions(args, io.Discard); err == nil {
			t.Errorf("%v was accepted", args)
		}
	}
}
