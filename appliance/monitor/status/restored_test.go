package status

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
)

func TestOtherOfficesShowTheNoticeAboutARestore(t *testing.T) {
	restored := alerts.Condition{Name: alerts.OfficeRestored, Subject: "plzen", Severity: alerts.SeverityNotice, SeverityName: "notice",
		Text: "plzen was restored."}
	current := Report{Conditions: []alerts.Condition{restored, {Name: "tls.damaged", Severity: alerts.SeverityNotice}}}
	var r Reporter
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	r.Next(now, current)
	report, _ := r.Next(now.Add(ReportDelay), current)
	b, err := report.Encode()
	if err == nil {
		report, err = Decode(b)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := RemoteConditions(nil, []OfficeReport{{Name: "plzen", Report: report}}, now)
	if len(got) != 1 || got[0].Text != restored.Text || got[0].Office != "plzen" {
		t.Errorf("conditions = %+v", got)
	}
}
