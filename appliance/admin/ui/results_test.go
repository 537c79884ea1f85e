package ui

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// confirmedActions show the success message of their operation's confirmation.
var confirmedActions = []string{
	"admin-delete", "alias-delete", "certificate-remove", "collect-remove", "device-delete", "directory-delete", "disconnect",
	"disk-reclaim", "hold-add", "hold-end", "message-remove", "message-undo",
	"domain-delete", "drop", "footer-remove", "group-delete", "logo-remove", "mail-rule-remove", "mailing-list-delete",
	"mailing-list-reject", "merge-approve", "node-revoke", "office-stolen", "quarantine-delete", "reference-remove",
	"replicas-reset", "restart", "restarts-all", "restore-decline", "room-delete", "route-remove", "session-end", "shared-delete",
	"secure-account", "secure-close",
	"sign-out", "sso-off", "twin-choose", "twin-decline", "two-factor-reset", "user-delete", "webhook-remove", "certificate-renew",
	"certificate-switch-ca", "keep-users", "promote",
}

// reportingActions have a handler that returns a message, a page or a download.
var reportingActions = []string{
	"accept-risk", "access-move", "admin-add", "admin-password", "admin-person", "admin-set", "alarm-try", "api-token-add",
	"backup-now", "backup-verify", "certificate", "certificate-read", "certificate-use", "collect-run", "directory-add",
	"directory-set", "directory-sync", "dns-check", "failover", "files-confirm", "files-export", "files-import", "files-preview",
	"files-stop", "filter", "filter-set", "footer-set", "import", "letters-renew", "list-change", "list-read", "mail-import",
	"dns-confirm", "internet-address", "internet-check", "internet-test", "internet-unwanted", "line-test",
	"mail-restore", "mail-rule-test", "mailing-list-members-add", "mailing-list-move", "move", "new-passwords", "node-drain",
	"node-resume", "office-add", "office-copy-limit", "office-expect", "office-files", "office-host", "office-name", "office-new",
	"office-restore", "office-set", "old-mail", "old-mail-accept", "old-mail-cutover", "old-mail-schedule", "old-server",
	"own-password", "people-chosen", "provider", "quarantine-selected", "recover", "reference-transfer", "relay-switch",
	"relay-test", "replicas", "replicas-place", "replicas-verify", "reputation-check", "reputation-set", "restarts-night",
	"old-mail-aliases",
	"old-mail-passwords",
	"secure-reopen", "support-report", "old-mail-rights", "disk-key",
	"mail-sources", "route-test", "senders", "sso-set", "sso-test", "step-aside", "stolen-letters", "update", "updates-all",
	"updates-look", "updates-night", "user-add", "user-leave", "user-return", "webhook-test",
	"accept-answer", "auto-failover", "node-leave", "office-candidate", "protect", "sso-confirm", "updates-upload", "updates-withdraw",
}

func TestEveryActionHasAResult(t *testing.T) {
	s, _ := newServer(t)
	routes := s.Routes()
	listed := slices.Concat(confirmedActions, reportingActions, editActions)

	for _, route := range routes {
		name, isAction := strings.CutPrefix(route, "POST /act/")
		if isAction && results[name] == "" && !slices.Contains(listed, name) {
			t.Errorf("the action %s does not state its result: add it to results", name)
		}
	}

	for key := range results {
		name, _, _ := strings.Cut(key, "?")
		listed = append(listed, name)
	}
	for _, name := range listed {
		if !slices.Contains(routes, "POST /act/"+name) {
			t.Errorf("there is no action %s", name)
		}
	}
}

func TestResultDependsOnTheButton(t *testing.T) {
	for button, want := range map[string]string{"enable": "The user can sign in again.", "": "Saved."} {
		if got := resultOf("user-set", url.Values{"do": {button}}); got != want {
			t.Errorf("%q: got %q, want %q", button, got, want)
		}
	}
}

func TestAnnouncementStatesTheNextStep(t *testing.T) {
	const install = "Announced cheb. Next, install Posthouse there and enter this name: hq.test."
	for _, c := range []struct {
		from     string
		isWaived bool
		want     string
	}{
		{"203.0.113.7", true, install},
		{"203.0.113.7", false, install + " Then compare the code on this page."},
		{"", false, install + " An office without an address needs a setup file or your approval on this page."},
	} {
		office := apitypes.ExpectedOffice{Announcement: apitypes.Announcement{Name: "cheb", From: c.from}, SkipCodeCheck: c.isWaived}
		if got := describeAnnounced(i18n.All[0], []apitypes.ExpectedOffice{office}, "hq.test"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
