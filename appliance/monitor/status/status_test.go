package status

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

var now = time.Date(2026, 12, 23, 19, 30, 0, 0, time.UTC)

func condition(s alerts.Severity, name, about, text string) alerts.Condition {
	return alerts.Condition{Name: name, Subject: about, Severity: s, SeverityName: s.String(), Text: text, Since: now}
}

// TestAReportOfVersion1IsRead: what this version stores, later ones still open.
func TestAReportOfVersion1IsRead(t *testing.T) {
	b, err := os.ReadFile("testdata/v1/report.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	again, err := r.Encode()
	if err != nil || string(again) != strings.TrimSpace(string(b)) {
		t.Errorf("written again: %s, %v", again, err)
	}
	if len(r.Conditions) != 2 || r.Conditions[0].Severity != alerts.SeverityCritical || r.ExternalBacklog.Messages != 2 {
		t.Errorf("got %+v", r)
	}
}

func TestAReportIsBounded(t *testing.T) {
	var r Report
	for range 30 {
		r.Conditions = append(r.Conditions, condition(alerts.SeverityWarning, "x", "", strings.Repeat("ř", 600)))
	}
	r.Conditions[0].SeverityName = "notice"
	r.Conditions[1].Office = "hq"
	b, err := r.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := Decode(b)
	if err != nil || len(got.Conditions) != maxConditions-1 {
		t.Fatalf("%d conditions, %v", len(got.Conditions), err)
	}
	if c := got.Conditions[0]; c.Office != "" || c.Text != strings.Repeat("ř", 500)+"…" {
		t.Errorf("got %+v", c)
	}
	for _, bad := range []string{"", "{}", `{"v":1,"outside":{"messages":-1}}`} {
		if _, err := Decode([]byte(bad)); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"v":1,"conditions":[{"severity":"problem","text":"x"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := Decode(b); err == nil {
			if _, err := r.Encode(); err != nil && r.ExternalBacklog.Since.Year() < 9999 {
				t.Skip(err) // a year that JSON cannot write
			}
		}
	})
}

// TestWhatLastsIsReported has an office see things come, change and go.
func TestWhatLastsIsReported(t *testing.T) {
	var r Reporter
	at := now
	step := func(after time.Duration, want string, cs ...alerts.Condition) {
		t.Helper()
		at = at.Add(after)
		got := "nothing new"
		if is, ok := r.Next(at, Report{Conditions: cs}); ok {
			var texts []string
			for _, c := range is.Conditions {
				texts = append(texts, c.Text)
			}
			got = strings.Join(texts, ", ")
		}
		if got != want {
			t.Errorf("%v after the start: %q, want %q", at.Sub(now), got, want)
		}
	}
	down := condition(alerts.SeverityCritical, "filter.down", "", "down")
	waits := func(text string) alerts.Condition {
		return condition(alerts.SeverityWarning, "mail.waits", "praha", text)
	}
	cut := condition(alerts.SeverityWarning, "node.unreachable", "praha", "cut")
	stopped := condition(alerts.SeverityWarning, alerts.UpdatesStopped, "praha", "stopped")
	step(0, "", down, stopped) // what it said before its restart does not hold
	step(10*time.Second, "nothing new", down, cut, stopped)
	step(20*time.Second, "down", down, cut, stopped, condition(alerts.SeverityNotice, "x", "", "notice"))
	step(10*time.Second, "nothing new", down, cut, waits("1 waits"))
	step(30*time.Second, "down, 1 waits", down, waits("1 waits"))
	step(10*time.Second, "nothing new", down, waits("2 wait"))
	step(50*time.Second, "down, 3 wait", down, waits("3 wait"))
	step(10*time.Second, "3 wait", waits("3 wait"))
	step(time.Hour, "nothing new", waits("3 wait"))
	r.MarkFailed()
	step(10*time.Second, "3 wait", waits("3 wait"))
}

func TestMailThatWaitsForLongIsReported(t *testing.T) {
	var r Reporter
	r.Next(now, Report{})
	if _, ok := r.Next(now.Add(time.Minute), Report{ExternalBacklog: Backlog{1, now.Add(50 * time.Second)}}); ok {
		t.Error("mail that has waited for 10 s is reported")
	}
	is, ok := r.Next(now.Add(2*time.Minute), Report{ExternalBacklog: Backlog{1, now.Add(50 * time.Second)}})
	if !ok || is.ExternalBacklog != (Backlog{1, now.Add(50 * time.Second)}) {
		t.Errorf("got %+v, %v", is, ok)
	}
}

// TestTheSameThingStandsOnce shows what other offices report beside what this one sees.
func TestTheSameThingStandsOnce(t *testing.T) {
	filter := condition(alerts.SeverityCritical, "filter.down", "", "Mail is not accepted here.")
	directory := condition(alerts.SeverityWarning, "directory.away", "firma", "No answer.")
	filter.NextStep = "Start rspamd."
	offices := []OfficeReport{
		{Name: "plzen", AsOf: now, Report: Report{Conditions: []alerts.Condition{filter, directory}}},
		{Name: "praha", AsOf: now.Add(-time.Hour), Report: Report{Conditions: []alerts.Condition{filter, directory}}},
	}
	said := func(own ...alerts.Condition) (out []string) {
		for _, c := range RemoteConditions(own, offices, now) {
			out = append(out, strings.TrimSpace(c.Office+"| "+c.Text+" "+c.NextStep))
		}
		return out
	}
	plzen := "plzen| plzen: Mail is not accepted here. At plzen: Start rspamd."
	praha := "praha| praha, as of 18:30: Mail is not accepted here. At praha: Start rspamd."
	if diff := cmp.Diff([]string{plzen, "plzen| plzen: No answer.", praha}, said()); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{plzen, praha}, said(filter, directory)); diff != "" {
		t.Error(diff)
	}
}

// TestOneOfficeWritesOfTheSameThing: whoever has found it first does.
func TestOneOfficeWritesOfTheSameThing(t *testing.T) {
	early, late := condition(alerts.SeverityWarning, "directory.away", "firma", "x"), condition(alerts.SeverityWarning, "directory.away",
		"firma", "x")
	late.Since = now.Add(time.Second)
	here := condition(alerts.SeverityWarning, "filter.down", "", "x")
	offices := func(cs ...alerts.Condition) []OfficeReport {
		return []OfficeReport{{Name: "plzen", Report: Report{Conditions: cs}}}
	}
	got := []bool{IsReportedElsewhere(late, "", offices(early)), IsReportedElsewhere(early, "", offices(late)),
		IsReportedElsewhere(here, "", offices(here))}
	if !slices.Equal(got, []bool{true, false, false}) {
		t.Errorf("got %v", got)
	}
}

func TestEachOfficeReportsItsOwnClosedPort(t *testing.T) {
	closed := []alerts.Condition{condition(alerts.SeverityCritical, alerts.ListenerPortUnavailable, "SMTP", "Port 25 is in use.")}
	offices := []OfficeReport{
		{Name: "plzen", AsOf: now, Report: Report{Conditions: closed}},
		{Name: "praha", AsOf: now, Report: Report{Conditions: closed}},
	}

	if got := RemoteConditions(closed, offices, now); len(got) != 2 || got[0].Office != "plzen" || got[1].Office != "praha" {
		t.Errorf("got %+v", got)
	}
	if IsReportedElsewhere(closed[0], "wien", offices) {
		t.Error("wien leaves the alert about its port to another office")
	}
}

func TestOfficesWithoutADirectLineAreNamedTogether(t *testing.T) {
	to := func(name, path string) apitypes.Member { return apitypes.Member{Name: name, Path: path} }
	for _, tc := range []struct {
		to         []apitypes.Member
		names, way string
	}{
		{[]apitypes.Member{to("praha", "via hq")}, "praha", "via hq"},
		{[]apitypes.Member{to("brno", "via hq"), to("praha", "via hq")}, "brno and praha", "via hq"},
		{[]apitypes.Member{to("brno", "via hq"), to("praha", "via plzen")}, "brno and praha", "via other offices"},
	} {
		want := "There is no direct connection to " + tc.names + ", which is normal for offices behind NAT routers. Mail is routed " +
			tc.way + "."
		if c := indirectLinks(tc.to); c.Text != want || c.Severity != alerts.SeverityNotice {
			t.Errorf("%v: %q, want %q", c.Severity, c.Text, want)
		}
	}
}

func TestRemoteAlertsKeepTheirArguments(t *testing.T) {
	c := alerts.Warningf("directory.away", "", "No answer from %s.", "J. Smith").WithNext("Call %s.", "J. Smith")
	for _, asOf := range []time.Time{now, now.Add(-time.Hour)} {
		got := RemoteConditions(nil, []OfficeReport{{Name: "plzen", AsOf: asOf, Report: Report{Conditions: []alerts.Condition{c}}}}, now)[0]
		text, next := got.TextPhrase().Args, got.NextPhrase().Args
		if diff := cmp.Diff(c.TextPhrase(), text[len(text)-1].Message) + cmp.Diff(c.NextPhrase(), next[len(next)-1].Message); diff != "" {
			t.Error(diff)
		}
	}
}
