package simtest

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// TestForbiddingExternalForwarding sets the ban at one office and follows a user's mail at another.
func TestForbiddingExternalForwarding(t *testing.T) {
	runMesh(t, []string{"hq", "plzen"}, func(t *testing.T, w *World) {
		const user, private, partner = "plzen@" + Domain, "private@" + outsideDomain, "partner@" + outsideDomain
		const notice = "Your email is no longer forwarded outside the company"
		hq, plzen := w.Office("hq").API(), w.Office("plzen")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		saveRule := func(index, subject, forward string) string {
			_, form := plzen.browse("plzen", "/me/rules/edit", nil)
			_, page := plzen.browse("plzen", "/me/rules/edit", url.Values{"n": {index}, "what": {"subject"}, "text": {subject}, "do": {"save"},
				"seen": regexp.MustCompile(`name="seen" value="(\w+)"`).FindStringSubmatch(form)[1:], "forward": {forward}, "folder": {`\Trash`}})
			return page
		}
		isForwarded := func(subject, to string) bool {
			w.Outside.mu.Lock()
			defer w.Outside.mu.Unlock()
			return len(w.Outside.got[delivery{subject, to}]) > 0
		}
		countInInbox := func(subject string) int { return strings.Count(w.subjectsIn("plzen", "INBOX"), subject) }
		plzen.enableWeb()
		saveRule("-1", "order", partner)
		must(api.ChangeMailRules.Do(Ctx(), hq, apitypes.MailRulesChange{Address: user, ForwardTo: new(private)}))

		forbid := apitypes.SettingsChange{ExternalForwarding: new("forbid")}
		c, err := api.ChangeSettings.FetchConfirmation(Ctx(), hq, forbid)
		want := []string{user + " forwards all mail to " + private + ".", "Mail rule 1 for " + user + " forwards mail to " + partner + "."}
		if err != nil || !slices.Equal(c.Lines, want) {
			t.Errorf("confirmation: %+v, %v", c, err)
		}
		must(api.ChangeSettings.Do(Ctx(), hq, forbid))
		w.Until("the user is notified", time.Minute, func() bool { return countInInbox(notice) == 1 })

		for subject, to := range map[string]string{"offer-1": private, "order-1": partner} {
			must(w.Submit("hq", "customer@"+outsideDomain, user, subject))
			w.Until(subject+" stays in the inbox, and its trace says why", time.Minute, func() bool {
				trace, err := api.Trace.Call(Ctx(), hq, apitypes.TraceRequest{Text: subject})
				return err == nil && countInInbox(subject) == 1 && len(trace.Messages) == 1 &&
					slices.ContainsFunc(trace.Messages[0].Steps, func(s apitypes.TraceStep) bool {
						return s.Action == "not forwarded" && s.By == to && s.Detail == "external forwarding is forbidden"
					})
			})
		}
		if _, page := plzen.browse("plzen", "/me?tab=mail", nil); strings.Count(page, "Blocked: your company forbids") != 2 {
			t.Errorf("Settings does not mark the forwarding and the rule: %s", page)
		}
		if page := saveRule("-1", "invoice", partner); !strings.Contains(page, "Choose an internal address") {
			t.Errorf("a new external rule was not refused: %s", page)
		}
		saveRule("0", "purchase", partner)

		must(api.ChangeSettings.Do(Ctx(), hq, apitypes.SettingsChange{ExternalForwarding: new("allow")}))
		w.Until("all offices have the change", time.Minute, w.Equal)
		must(w.Submit("hq", "customer@"+outsideDomain, user, "offer-2"))
		must(w.Submit("hq", "customer@"+outsideDomain, user, "purchase-2"))
		w.Until("the forwarding and the edited rule resume", time.Minute, func() bool {
			return isForwarded("offer-2", private) && isForwarded("purchase-2", partner)
		})
		if isForwarded("offer-1", private) || isForwarded("order-1", partner) || countInInbox(notice) != 1 {
			t.Errorf("blocked mail left the company, or the notice was repeated; inbox: %s", w.subjectsIn("plzen", "INBOX"))
		}
	})
}

// The lists have another home than the user, and the external member joins the inner one after the ban.
func TestForbiddenForwardingDoesNotLeaveThroughAList(t *testing.T) {
	runMesh(t, []string{"hq", "plzen"}, func(t *testing.T, w *World) {
		const user = "plzen@" + Domain
		a := replicaAdmin{t, w, w.Office("hq").API()}
		inner := newList(t, w, "partners", "hq", "hq@"+Domain)
		outer := newList(t, w, "everyone", "hq", inner)
		a.must(api.ChangeSettings.Do(Ctx(), a.at, apitypes.SettingsChange{ExternalForwarding: new("forbid")}))
		w.Until("all offices have the change", time.Minute, w.Equal)
		a.must(api.ChangeMailRules.Do(Ctx(), a.at, apitypes.MailRulesChange{Address: user, ForwardTo: &outer}))
		addToList(t, w, inner, subscriberAddress)
		isInInbox := func(subject string) func() bool {
			return func() bool { return strings.Contains(w.subjectsIn("plzen", "INBOX"), subject) }
		}
		w.Until("the user is notified", time.Minute, isInInbox("no longer forwarded"))
		list, err := api.ExternalForwarding.Call(Ctx(), a.at)
		if err != nil || len(list.Forwards) != 1 || list.Forwards[0].To != outer || !slices.Equal(list.Exempt, []string{outer, inner}) {
			t.Errorf("listed: %+v, %v", list, err)
		}
		a.must(w.Submit("hq", "customer@"+outsideDomain, user, "offer"))
		w.Until("the message stays in the inbox", time.Minute, isInInbox("offer"))
		a.must(w.Submit("hq", "customer@"+outsideDomain, outer, "post"))
		expectPostOnce(t, w, "post")
		if got := w.Outside.acceptances(delivery{"offer", subscriberAddress}); len(got) != 0 {
			t.Errorf("the forwarded message left the company: %v", got)
		}
		a.must(api.RemoveListMembers.Do(Ctx(), a.at, apitypes.ListAddresses{List: inner, Addresses: []string{subscriberAddress}}))
		w.Until("the forwarding is internal again", time.Minute, func() bool {
			list, err := api.ExternalForwarding.Call(Ctx(), a.at)
			return err == nil && len(list.Forwards)+len(list.Exempt)+len(list.Unreachable) == 0
		})
	})
}
