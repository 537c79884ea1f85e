package supportreport

import (
	"errors"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
)

func testFilter() filter {
	status := apitypes.Status{Members: []apitypes.Member{{Name: "brno", Host: "brno.company.test", ID: "00000000000000b2"}}}
	return newFilter(&config.Config{Name: "hq", Host: "hq.company.test"}, status, func(name string) bool { return name == "eva@company.test" })
}

func TestLogEntriesKeepOnlyListedAttributes(t *testing.T) {
	for details, want := range map[string]string{
		`peer=00000000000000b2 took=1m2.5s msg_id=ab12 user=eva@company.test`: ` peer=brno took=1m2.5s msg_id=ab12 user=eva@company.test`,
		`client=192.0.2.1:4711 addr=[2001:db8::1]:25 dest=node:b2`:            ` client=192.0.2.1:4711 addr=[2001:db8::1]:25 dest=node:b2`,
		`subject=MARK code=1234 url=https://MARK page=MARK`:                   ``,
		`login=MARK user=MARK@company.test host=MARK.example messages=MARK`:   ` login=… user=… host=…`,
		`addr=fe80::1%MARK client=hq:MARK to=hq:123456789`:                    ` addr=… client=… to=…`,
		`err="550 5.7.1 the subject \"MARK\" is spam" attempt=2`:              ` err=…550 5.7.1… attempt=2`,
		`err="Post \"https://x/MARK\": dial tcp: connection refused"`:         ` err=…connection refused…`,
		`subject="a task=MARK" err="cut short task=MARK…`:                     ` err=…`,
		`panic: task=MARK goroutine 1: posthouse/mesh/link.go:12 +0x1`:        ` stack=…mesh/link.go:12`,
	} {
		line := testFilter().logEntry(apitypes.LogEntry{Level: "warn", Part: "queue", Message: "deferred", Details: details})
		if _, got, _ := strings.Cut(line, "warn queue: deferred"); got != want {
			t.Errorf("%s\ngot  %q\nwant %q", details, got, want)
		}
	}
}

func TestAlertsKeepOnlyHarmlessArguments(t *testing.T) {
	warn := func(subject, format string, args ...any) alerts.Condition {
		return alerts.Warningf("a.b", subject, format, args...)
	}
	for want, c := range map[string]alerts.Condition{
		" about=brno: brno and hq since 14:02, 3 messages.": warn("brno", "%s since %s, %d messages.", "brno and hq", "14:02", 3),
		" about=…: Phishing: ….":                            warn("MARK", "Phishing: %s.", "123456"),
		": 100% failed: …no such host….":                    warn("", "100%% failed: %v.", errors.New("lookup MARK: no such host")),
		": …":                                               {Name: "a.b", Text: "MARK", NextStep: "MARK"},
	} {
		c.SeverityName = "warning"
		if got := testFilter().alert(c.WithNext("Enter %s.", "MARK")); got != "warning a.b"+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestChecksThatQuoteAServerAreFiltered(t *testing.T) {
	quoting := apitypes.Finding{Check: "outside"}.WithText("%s replied: %s", "192.0.2.1:587", "535 5.7.8 wrong password MARK")
	if got, want := testFilter().finding(quoting), "error outside: 192.0.2.1:587 replied: …535 5.7.8…"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReportWithoutNodeHasTheNewestEntries(t *testing.T) {
	stored := make([]apitypes.LogEntry, 2*maxEntriesPerOffice)
	stored[len(stored)-1] = apitypes.LogEntry{At: time.Now(), Message: "newest"}
	log := WithoutNode(&config.Config{}, "1.6", stored).Offices[0].Log
	if len(log) != maxEntriesPerOffice || !strings.HasSuffix(log[len(log)-1], "newest") {
		t.Errorf("%d entries, ending with %q", len(log), log[len(log)-1])
	}
}
