package ui

import (
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/journal"
)

// onlyNotices lists the alerts that are never a warning or a problem.
var onlyNotices = []string{
	alerts.JoinRequested, alerts.MergeRequested, alerts.OfficeRestarting, alerts.DirectConnectionLost, alerts.NoDirectConnection,
	alerts.Tunneled, alerts.FailoverAvailable, alerts.OfficeReturned, alerts.PasswordGuessing, journal.CondViewOld, journal.CondViewRebuilt,
	alerts.FilterOff, alerts.FilterPartial,
}

func declaredAlerts(t *testing.T) (names []string) {
	files := []string{"../../core/alerts/names.go", "../../core/alerts/accountnames.go", "../../../mailstore/journal/condition.go"}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`\w +=\s+"(\S+\.\S+)"`).FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}

	if len(names) < 100 {
		t.Fatalf("only %d alerts were found", len(names))
	}
	return names
}

func TestEachWarningHasAHeadlineAndARemedy(t *testing.T) {
	const maxHeadlineLength = 45
	s, _ := newServer(t)
	routes := s.Routes()

	for _, name := range declaredAlerts(t) {
		if slices.Contains(onlyNotices, name) {
			continue
		}

		r := remedyFor(name)
		if r.headline == "" || len(r.headline) > maxHeadlineLength {
			t.Errorf("%s needs a headline of at most %d characters in remedies.go", name, maxHeadlineLength)
		}

		link, err := url.Parse(r.path)
		if err != nil || !slices.Contains(routes, "GET "+link.Path) && !isInManual(link) {
			t.Errorf("%s links to %s, which does not exist", name, r.path)
		}
	}
}

func isInManual(link *url.URL) bool {
	page, isHelp := strings.CutPrefix(link.Path, "/help/")
	text, err := os.ReadFile("../../../docs/" + page + ".md")
	heading := "# " + strings.ReplaceAll(link.Fragment, "-", " ")
	return isHelp && err == nil && strings.Contains(strings.ToLower(string(text)), heading)
}

// statusWithWarnings has two warnings from praha, while plzen is restarting.
func statusWithWarnings() *apitypes.Status {
	const text = "praha: This office has no backup yet. Last attempt: The server's raw reply."
	return &apitypes.Status{
		Node:   "hq",
		State:  "serving",
		Health: apitypes.Health{Level: "warning", Summary: text},
		Members: []apitypes.Member{
			{Name: "hq", State: "serving"},
			{Name: "praha", State: "serving"},
			{Name: "plzen", State: "left", Restart: new(apitypes.PlannedRestart)},
		},
		Conditions: []alerts.Condition{
			{Name: alerts.BackupOverdue, Office: "praha", SeverityName: "warning", Text: text, NextStep: "Check the backup location."},
			{Name: alerts.ListenerPortUnavailable, Subject: "IMAP", Office: "praha", SeverityName: "warning", Text: "praha: Port 993 is in use."},
		},
	}
}

func TestPagesShowHeadlinesAndRemedies(t *testing.T) {
	s, ops := newServer(t)
	ops.status = statusWithWarnings()
	checkPage(t, s, "/live/state", "A backup has failed (praha).", `href="/backups"`, "!raw reply")
	checkPage(t, s, "/", "raw reply", `remedy" href="/backups"`, "A port cannot be opened", `remedy" href="/system/office?name=praha"`)
	checkPage(t, s, "/system/office?name=praha", `remedy" href="/backups"`, `!remedy" href="/system/office`)

	ops.role = apitypes.OfficeAdmin
	checkPage(t, s, "/live/state", `!href="/backups"`, generalRemedy)
}

func TestPagesOfferNoRecoveryDuringARestart(t *testing.T) {
	s, ops := newServer(t)
	ops.status = statusWithWarnings()
	for _, path := range []string{"/", "/system", "/system/office?name=plzen"} {
		checkPage(t, s, path, "◆ restarting", "!Recover…", "!Fail over…")
	}
}

func TestPagesMarkARevertedOffice(t *testing.T) {
	s, ops := newServer(t)
	ops.status = statusWithWarnings()
	ops.status.Members[1].IsReverted = true
	for _, path := range []string{"/", "/system", "/system/office?name=praha"} {
		checkPage(t, s, path, `<span class="pill bad">▲ reverted`)
	}
}

func TestPartWarningLeadsToItsRemedy(t *testing.T) {
	s, ops := newServer(t)
	ops.status = statusWithWarnings()
	b, _ := signedInBrowser(t, s)
	auditViews(b, "warnings")

	b.Click("#attention .remedy")
	b.WaitText("h1", "praha")
	auditViews(b, "office-warnings")

	b.ClickText("#state a", "Backups")
	b.WaitVisible("#backup")
}
