package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// incidents returns an office's list of the incidents of one kind, ordered by office and time.
func (o *Office) incidents(t *testing.T, kind apitypes.IncidentKind) []apitypes.Incident {
	t.Helper()
	timeline, err := api.Events.Call(Ctx(), o.API(), apitypes.HistoryRequest{})
	if err != nil {
		t.Fatal(err)
	}
	found := slices.DeleteFunc(timeline.Incidents, func(x apitypes.Incident) bool { return x.Kind != kind })
	slices.SortFunc(found, func(x, y apitypes.Incident) int {
		return strings.Compare(x.Office+x.Start.String(), y.Office+y.Start.String())
	})
	return found
}

// usersAt returns the number of users that the overview shows for an office.
func (o *Office) usersAt(t *testing.T, name string) int {
	t.Helper()
	overview, err := api.Overview.Call(Ctx(), o.API())
	if err != nil {
		t.Fatal(err)
	}
	return overview.Offices[slices.IndexFunc(overview.Offices, func(x apitypes.OfficeAvailability) bool { return x.Name == name })].Users
}

// summarize lists outages as "office cause", with "…" after one that has not ended.
func summarize(outages []apitypes.Incident) string {
	var lines []string
	for _, x := range outages {
		lines = append(lines, fmt.Sprint(x.Office, " ", x.Cause, map[bool]string{true: "…"}[x.End.IsZero()]))
	}
	return strings.Join(lines, ", ")
}

func TestEveryCandidateRemembersTheSameOutages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := []string{"hq", "plzen", "praha", "b1", "b2", "b3", "b4", "b5", "b6", "b7", "b8", "b9"}
		candidates, dead := names[:3], names[3:6]
		w := NewWorld(t, names...)
		defer w.Close()
		w.Found()
		for _, name := range names[3:] {
			if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: name, Candidate: new(false)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		killed := time.Now()
		for _, name := range dead {
			w.Office(name).Kill()
		}
		time.Sleep(30 * time.Second)
		w.Office("hq").Kill()
		time.Sleep(100 * time.Second)
		w.Office("hq").Start()
		time.Sleep(80 * time.Second)

		first := w.Office("hq").incidents(t, apitypes.IncidentOutage)
		for _, name := range candidates {
			outages := w.Office(name).incidents(t, apitypes.IncidentOutage)
			if got := summarize(outages); got != "b1 unknown…, b2 unknown…, b3 unknown…, hq power" {
				t.Fatalf("%s lists %s", name, got)
			}
			if !slices.Equal(outages, first) {
				t.Errorf("%s lists %+v, but hq lists %+v", name, outages, first)
			}
			if relayed := w.Office(name).incidents(t, apitypes.IncidentRelayed); len(relayed) > 0 {
				t.Errorf("%s lists %+v", name, relayed)
			}
		}
		if x := first[3]; x.Users != w.Office("hq").usersAt(t, "hq") || (x.End.Sub(x.Start)-100*time.Second).Abs() > 20*time.Second {
			t.Errorf("hq was off for 100 s: %+v", x)
		}
		if since := w.Office("hq").sees("b1").Since; since.Sub(killed).Abs() > 20*time.Second {
			t.Errorf("b1 failed at %v, but the status says %v", killed, since)
		}

		// The whole company restarts. That adds a shutdown for each running office, and changes nothing else.
		restarted := time.Now().Truncate(time.Second)
		for _, o := range w.Offices {
			if o.Up() {
				o.Stop()
			}
		}
		time.Sleep(time.Minute)
		for _, o := range w.Offices {
			o.Start()
		}
		time.Sleep(90 * time.Second)
		for _, name := range candidates {
			var earlier, later []apitypes.Incident
			for _, x := range w.Office(name).incidents(t, apitypes.IncidentOutage) {
				if x.Start.Before(restarted) {
					earlier = append(earlier, x)
				} else {
					later = append(later, x)
				}
			}
			if got := summarize(earlier); got != "b1 power, b2 power, b3 power, hq power" || earlier[3] != first[3] {
				t.Errorf("after the restart, %s lists %s: %+v", name, got, earlier)
			}
			if got := summarize(later); len(later) != 9 || strings.Count(got+",", " shutdown,") != 9 {
				t.Errorf("%s lists the restart as %s", name, got)
			}
		}
	})
}

func TestHistoryTellsACutLineFromAPowerFailure(t *testing.T) {
	t.Parallel()
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		time.Sleep(time.Minute)
		w.Cut("praha").FromAll()
		time.Sleep(30 * time.Second)
		w.Send(3).By("hq").To("praha")
		w.Send(2).By("praha").To("plzen")
		time.Sleep(2 * time.Minute)
		if got := hq.incidents(t, apitypes.IncidentOutage); len(got) != 1 || got[0].DelayedMessages != 3 ||
			got[0].Text != "praha is unreachable. 1 user is affected." {
			t.Errorf("during the cut: %+v", got)
		}
		w.HealAll()
		time.Sleep(2 * time.Minute)
		w.Cut("praha").From("plzen")
		time.Sleep(2 * time.Minute)
		w.HealAll()
		time.Sleep(2 * time.Minute)
		for _, name := range []string{"hq", "plzen"} {
			if got := w.Office(name).incidents(t, apitypes.IncidentOutage); len(got) != 1 ||
				got[0].Text != "praha kept running, but its network connection was down. 1 user was affected. 5 messages were delayed." {
				t.Errorf("%s after the cut: %+v", name, got)
			}
			if got := w.Office(name).incidents(t, apitypes.IncidentRelayed); len(got) != 1 ||
				got[0].Text != "praha and plzen were connected through another office." {
				t.Errorf("%s after the partial cut: %+v", name, got)
			}
		}

		// The counters of an office that is off stay available at the candidates.
		w.Office("praha").Kill()
		time.Sleep(10 * time.Minute)
		statistics, err := api.Statistics.Call(Ctx(), hq.API(), apitypes.HistoryRequest{Since: time.Now().Add(-time.Hour), Office: "praha"})
		var internal, peak int64
		for _, x := range statistics.Intervals {
			internal, peak = internal+x.Internal, max(peak, x.Queued)
		}
		if err != nil || internal != 2 || peak != 2 || len(statistics.Incomplete) != 1 ||
			statistics.Intervals[len(statistics.Intervals)-2].IsObserved {
			t.Errorf("praha sent %d messages and queued %d: %v, %+v", internal, peak, err, statistics)
		}
	})
}
