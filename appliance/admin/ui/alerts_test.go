package ui

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/i18n"
)

func TestOneCauseIsOneWarningInWords(t *testing.T) {
	const why, next = "dial tcp: lookup acme.example on 192.0.2.1:53: no such host", "No action is needed."
	var cs []alerts.Condition
	for _, name := range []string{"mail.company.test", "hq.company.test"} {
		cs = append(cs, alerts.Condition{Name: "tls.public", Subject: name,
			Text: "Cannot obtain a public certificate for " + name + ": " + why + ".", NextStep: next})
	}
	cs = append(cs, alerts.Condition{Name: "node.unreachable", Subject: "praha", Text: "praha cannot be reached."})
	got := speaker{Language: i18n.ByCode("de")}.alarms(alerts.GroupByOffice(cs, "hq", []string{"hq", "praha"}))
	if len(got) != 2 || got[1].Text != "praha ist nicht erreichbar." {
		t.Fatalf("%+v", got)
	}
	first := "Für mail.company.test kann kein öffentliches Zertifikat bezogen werden."
	others := "Für hq.company.test kann kein öffentliches Zertifikat bezogen werden."
	said := append([]string{got[0].Text, got[0].NextStep}, got[0].Details...)
	if d := cmp.Diff([]string{first, "Es ist keine Aktion erforderlich.", why, others, why}, said); d != "" {
		t.Error(d)
	}
}
