package appliance

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

func TestPartPrometheusAcceptsMetricsAndRules(t *testing.T) {
	const dir = "../packaging/prometheus"
	promtool := func(input string, args ...string) {
		t.Helper()
		c := exec.CommandContext(t.Context(), "promtool", args...)
		c.Dir, c.Stdin = dir, strings.NewReader(input)
		if out, err := c.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	promtool("", "check", "rules", "posthouse.rules.yml")
	promtool("", "test", "rules", "posthouse.test.yml")

	n, _ := startNode(t, t.TempDir())
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	for _, user := range []string{"anna@company.test", "petr@company.test"} {
		n.alerts.Set(alerts.Warningf(alerts.SenderLimitExceeded, user, "%s exceeded the hourly limit for external recipients.", user))
	}
	console, err := n.newConsole()
	if err != nil {
		t.Fatal(err)
	}
	r, w := httptest.NewRequest(http.MethodGet, "/metrics", nil), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:50000"
	console.PublicHandler().ServeHTTP(w, r)
	output := w.Body.String()
	promtool(output, "check", "metrics")
	if want := `posthouse_alerts{name="` + alerts.SenderLimitExceeded + `",severity="warning"} 2`; !strings.Contains(output, want) ||
		strings.Contains(output, "@") {
		t.Errorf("want %s and no address in:\n%s", want, output)
	}

	rules, err := os.ReadFile(dir + "/posthouse.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	const needsSecondOffice = "posthouse_backup_last_success_timestamp_seconds" // see TestBackupMetric in simtest
	for _, name := range regexp.MustCompile(`posthouse_\w+`).FindAllString(string(rules), -1) {
		if name != needsSecondOffice && !regexp.MustCompile(`(?m)^`+name+`[ {]`).MatchString(output) {
			t.Errorf("the rules use %s, which the node does not export", name)
		}
	}
}
