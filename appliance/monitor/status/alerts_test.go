package status

import (
	"strings"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/monitor/alertmail"
)

func TestOneSituationIsOneEmail(t *testing.T) {
	s := apitypes.Status{Node: "hq"}
	var due []alertmail.Alert
	for _, office := range []string{"brno", "cheb", "wien", "linz", "graz"} {
		s.Members = append(s.Members, apitypes.Member{Name: office})
		c := alerts.Warningf(alerts.OfficeUnreachable, office, "%s has been unreachable since %s.", office, "14:02")
		due = append(due, alertmail.Alert{Condition: c, IsResolved: office == "linz" || office == "graz"})
	}

	messages := composeAlertMail(&s, due, i18n.CLIEnglish, "https://hq.company.test/")
	if len(messages) != 2 {
		t.Fatalf("the messages are %q", messages)
	}

	raised, resolved := messages[0], messages[1]
	if want := "brno has been unreachable since 14:02. The same applies to 2 other offices: cheb, wien."; raised.subject != want {
		t.Errorf("the subject is %q, want %q", raised.subject, want)
	}
	if !strings.Contains(raised.text, "\nwien has been unreachable since 14:02.\n") {
		t.Errorf("an office's own text is missing:\n%s", raised.text)
	}
	if !strings.HasPrefix(resolved.subject, "Resolved: linz ") || !strings.HasSuffix(resolved.subject, "1 other office: graz.") {
		t.Errorf("the subject of the resolution is %q", resolved.subject)
	}
}
