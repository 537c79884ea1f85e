package simtest

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// TestOffboardingPausesRules offboards a user from another office, undoes it, and then shares the mailbox.
func TestOffboardingPausesRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq", "plzen")
		defer w.Close()
		w.Found()
		const leaver, successor, private = "plzen@" + Domain, "hq@" + Domain, "private@" + outsideDomain
		hq, plzen := w.Office("hq").API(), w.Office("plzen")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		plzen.enableWeb()
		_, form := plzen.browse("plzen", "/me/rules/edit", nil)
		seen := regexp.MustCompile(`name="seen" value="(\w+)"`).FindStringSubmatch(form)
		if seen == nil {
			t.Fatal(form)
		}
		plzen.browse("plzen", "/me/rules/edit", url.Values{"seen": seen[1:], "n": {"-1"}, "what": {"from"}, "text": {"customer"},
			"forward": {private}, "do": {"save"}})
		expectForwarded := func(subject string, want bool) {
			t.Helper()
			w.Until("all offices have the change", time.Minute, w.Equal)
			must(w.Submit("plzen", "customer@"+outsideDomain, leaver, subject))
			time.Sleep(15 * time.Second)
			w.Outside.mu.Lock()
			defer w.Outside.mu.Unlock()
			if got := len(w.Outside.got[delivery{subject, private}]) > 0; got != want {
				t.Errorf("%s: forwarded to the private address: %v, want %v", subject, got, want)
			}
		}
		expectNamed := func(where string, lines []string) {
			t.Helper()
			if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, private) }) {
				t.Errorf("%s does not name the forwarding rule: %q", where, lines)
			}
		}
		expectForwarded("employed", true)

		leaving := apitypes.Offboarding{Address: leaver, ForwardTo: successor, ForwardOnly: true}
		question, err := api.OffboardUser.FetchConfirmation(Ctx(), hq, leaving)
		must(err)
		expectNamed("the confirmation", question.Lines)
		left, err := api.OffboardUser.Call(Ctx(), hq, leaving)
		must(err)
		expectNamed("the result", left.Describe())
		expectForwarded("offboarded", false)
		if s, err := api.RuleSummary.Call(Ctx(), hq, leaver); err != nil || !s.Paused || s.Count != 1 {
			t.Errorf("summary of the rules: %+v, %v", s, err)
		}
		if got := w.subjectsIn("hq", "INBOX"); got != "offboarded" {
			t.Errorf("the successor has %q", got)
		}

		must(api.UndoOffboarding.Do(Ctx(), hq, leaver))
		expectForwarded("returned", true)

		must(api.OffboardUser.Do(Ctx(), hq, apitypes.Offboarding{Address: leaver}))
		share := apitypes.SharedMailboxChange{Address: leaver, Add: []string{successor}}
		question, err = api.CreateSharedMailbox.FetchConfirmation(Ctx(), hq, share)
		must(err)
		expectNamed("the confirmation for sharing", question.Lines)
		must(api.CreateSharedMailbox.Do(Ctx(), hq, share))
		expectForwarded("shared", false)
	})
}
