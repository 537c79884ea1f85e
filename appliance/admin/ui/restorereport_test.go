package ui

import (
	"io"
	"net/url"
	"strings"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

func TestPagesOfferToAcknowledgeAlertsAndToUseFormerOffices(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	ops.status = &apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq"}}, Health: apitypes.Health{OK: true, Level: "ok"},
		Conditions: []alerts.Condition{
			{Name: alerts.OfficeRestored, Office: "plzen", SeverityName: "notice", Text: "plzen was restored from the backup of 19:50."},
			{Name: alerts.KeyRestored, Office: "brno", SeverityName: "notice", Text: "The key was repaired."},
		}}
	for path, wants := range map[string][]string{
		"/": {"plzen was restored from the backup of 19:50.", `href="` + restoreReportPath, `action="/act/acknowledge"`,
			`name="office" value="brno"`},
		restoreReportPath: {`name="name" value="office.restored"`, `name="name" value="node.rolled-back"`, "--missing"},
		"/people/mail?address=" + url.QueryEscape(evil): {`<option value="closed">`},
		backupsPath: {"kept until 2027-04-01"},
	} {
		body, _ := io.ReadAll(browser(h, "GET", path, "", cookie).Body)
		for _, want := range wants {
			if n := strings.Count(string(body), want); n != 1 {
				t.Errorf("%s contains %q %d times, want once", path, want, n)
			}
		}
	}
}
