package calendar

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"posthouse/freebusy"
	"posthouse/simtest/need"
)

// TestPartPythonExpandsSeriesToTheSameDates has recurring_ical_events expand every calendar after each step of random histories.
//
// Version 2.0 of that library has these limits:
//   - It ignores RANGE=THISANDFUTURE, which our editors never write.
//   - It returns canceled dates, which the script drops.
//   - It matches a RECURRENCE-ID by its day, so it would not notice a wrong time of day there.
//   - It misreads UNTIL in pytz's zones, so the script gives it those of the file's VTIMEZONE.
func TestPartPythonExpandsSeriesToTheSameDates(t *testing.T) {
	need.PythonModules(t, "recurring_ical_events")
	expand := startExpander(t)

	rapid.Check(t, func(rt *rapid.T) {
		run := playHistory(t, rapid.Custom(drawHistory).Draw(rt, "history"))
		for _, snapshot := range run.snapshots {
			var got []string
			for _, date := range expand(snapshot.files, run.period) {
				got = append(got, run.list.describeTime(date))
			}
			if diff := differences(got, snapshot.times); diff != "" {
				story := strings.Join(snapshot.story, "\n")
				rt.Fatalf("%s\n=> Python finds other dates in the calendar of %s:%s\n%s", story, snapshot.address, diff, snapshot.files)
			}
		}
	})
}

// startExpander starts testdata/expand.py, and returns a function that has it expand files.
func startExpander(t *testing.T) func([]calendarFile, freebusy.Interval) []freebusy.Interval {
	python := exec.CommandContext(t.Context(), "/usr/bin/python3", "testdata/expand.py")
	python.Stderr = t.Output()
	input, err := python.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := python.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := python.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = python.Wait() }) // the end of the test kills it

	requests, responses := json.NewEncoder(input), json.NewDecoder(output)
	return func(files []calendarFile, period freebusy.Interval) (dates []freebusy.Interval) {
		request := map[string]any{"Files": files, "Start": period.Start.Format(time.RFC3339), "End": period.End.Format(time.RFC3339)}
		if err := requests.Encode(request); err != nil {
			t.Fatal(err)
		}
		if err := responses.Decode(&dates); err != nil {
			t.Fatalf("expand %s: %v", files, err)
		}
		return dates
	}
}
