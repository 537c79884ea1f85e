package whatif

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/simtest/record"
	"posthouse/simtest/scenario"
)

func TestAReportFollowsTheObservations(t *testing.T) {
	s, problems := scenario.Parse(`
		title = "Three"
		length = "1h"
		office = [{name = "hq", users = 7}, {name = "plzen", bandwidth = "8 kbit/s"}, {name = "praha"}]
		mail = {per_hour = 1000}`)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	during := CutAt(0) + settleTime
	r := New(s, 7*24*time.Hour, []Run{{Offices: []string{"hq"}, Violations: []string{"invariant 1: a message is lost"}, Record: &record.Record{
		Offices:  []string{"hq", "plzen", "praha"},
		Verdicts: []record.Verdict{{Number: 1, Checked: 2, Broken: 1}},
		Samples:  []record.Sample{{Master: []string{"hq", "hq", "hq"}}, {At: during, Master: []string{"hq", "praha", "praha"}}},
		Trials: []record.Trial{
			{Office: "praha", Service: record.InternetOut},
			{At: during, Office: "praha", Service: record.InternetOut},
			{At: during, Office: "hq", Service: record.FreeBusy, Peer: "plzen", Works: true, Detail: "as last known"},
			{At: during, Office: "hq", Service: record.Bookings, Peer: "hq", Works: true},
			{At: during, Office: "hq", Service: record.Bookings, Peer: "plzen"},
			{At: during, Office: "plzen", Service: record.OfficeMail, Peer: "hq"},
			{At: during, Office: "plzen", Service: record.OfficeMail, Peer: "praha"},
			{At: CutAt(1) + settleTime, Office: "plzen", Service: record.Changes},
		}}}})
	var text, page bytes.Buffer
	r.WriteText(&text)
	for _, want := range []string{"A guarantee was violated", "✗ invariant 1: a message is lost",
		"There, free/busy (as last known) keeps working. Its room bookings work only within the office.",
		"praha takes over as the master. Their mail to hq waits. The mail between offices at plzen waits.",
		"never drain: the line of plzen is too slow", "Without hq, mail between offices at plzen waits.",
		"Even without a failure, praha cannot use outgoing Internet mail.", "bounces after 5 days"} {
		if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), want) {
			t.Errorf("the report lacks %q:\n%s", want, &text)
		}
	}
	if r.Held || len(r.Weaknesses) != 1 {
		t.Errorf("held: %v; single points of failure: %+v", r.Held, r.Weaknesses)
	}
	if b, err := json.Marshal(r); err != nil || !bytes.Contains(b, []byte(`"drain_s":null`)) || !bytes.Contains(b, []byte(`"cut_s":604800`)) {
		t.Errorf("JSON (%v): %s", err, b)
	}
	if err := r.WriteHTML(&page); err != nil || !strings.Contains(page.String(), "a message is lost") {
		t.Errorf("the page (%v): %s", err, &page)
	}
}

func TestEachCandidateEndsItsOwnRun(t *testing.T) {
	offices := []scenario.Office{{Name: "hq"}, {Name: "a", BranchOnly: true}, {Name: "plzen"}, {Name: "b", BranchOnly: true},
		{Name: "c", BranchOnly: true}}
	for jobs, want := range map[int]string{1: "b hq; c a plzen", 3: "c hq; b plzen; a", 9: "hq; plzen; c; b; a"} {
		var got []string
		for _, run := range Divide(offices, jobs) {
			got = append(got, strings.Join(run.Offices, " "))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%d jobs: %q, want %q", jobs, got, want)
		}
	}
}

func TestALargeCompanyIsSimulatedInParts(t *testing.T) {
	s := scenario.Scenario{Backups: "o29", Line: []scenario.Line{{Between: scenario.Names{"o0", "o20"}}}}
	for i := range 30 {
		s.Office = append(s.Office, scenario.Office{Name: fmt.Sprint("o", i), Users: 170, BranchOnly: i > 2})
	}
	cuts := 0
	for _, run := range Divide(s.Office, 1) {
		p := Plan(s, run.Offices)
		for _, name := range append([]string{"o0", "o1", "o2", "o29"}, run.Offices...) {
			if !slices.Contains(p.Offices, name) || len(p.Offices) > 7 || len(p.Lines) > 0 != slices.Contains(p.Offices, "o20") {
				t.Errorf("the run for %v has the offices %v and the lines %v", run.Offices, p.Offices, p.Lines)
			}
		}
		cuts += len(run.Offices)
	}
	if cuts != 30 {
		t.Errorf("%d offices are cut off", cuts)
	}
}
