package ui

import (
	"io"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestUserPageNamesForwardingRules(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	private := []string{"private@example.org"}
	for want, summary := range map[string]apitypes.RuleSummary{
		"This user&#39;s rules forward some mail to private@example.org.":                      {Count: 1, ForwardsTo: private},
		"Rules that forward mail to private@example.org are paused while sign-in is disabled.": {Count: 1, ForwardsTo: private, Paused: true},
	} {
		ops.leaver, ops.ruleSummary = &apitypes.User{Address: "karel@x", Disabled: summary.Paused}, summary
		page, _ := io.ReadAll(browser(h, "GET", "/people/edit?address=karel@x", "", cookie).Body)
		if !strings.Contains(string(page), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
