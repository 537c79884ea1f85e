package simtest

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

// submitRule posts one of the forms of the rules' pages as the user of the lost office, at that office.
func (h *homeLoss) submitRule(path string, form url.Values) {
	h.t.Helper()
	_, page := h.lost.browse(h.lost.Name, "/me/rules/edit", nil)
	seen := regexp.MustCompile(`name="seen" value="(\w+)"`).FindStringSubmatch(page)
	if seen == nil {
		h.t.Fatal(page)
	}
	form.Set("seen", seen[1])
	h.lost.browse(h.lost.Name, path, form)
}

// addRule adds a rule that flags the messages with a subject, and forwards them unless forwardTo is "".
func (h *homeLoss) addRule(subject, forwardTo string) {
	h.t.Helper()
	h.submitRule("/me/rules/edit",
		url.Values{"do": {"save"}, "n": {"-1"}, "what": {"subject"}, "text": {subject}, "flag": {"on"}, "forward": {forwardTo}})
}

// changeSettings fails plzen over. Its user forwards mail, has one forwarding rule and shares a calendar. At the cut-off office,
// the user ends all that, and adds two rules, an automatic reply, a signature and another share.
func (h *homeLoss) changeSettings() {
	const praha = "praha@" + Domain
	plzen := h.lost
	share := func(address string) {
		h.must(plzen.process().node.Calendars().ChangeShares(Ctx(), plzen.mailbox(plzenUser), calendars.DefaultCalendar,
			func(shares map[string]bool) {
				clear(shares)
				shares[plzen.mailbox(address).String()] = false
			}))
	}
	plzen.enableWeb()
	forwarding := apitypes.MailRulesChange{Address: plzenUser, ForwardTo: new(praha), KeepCopy: new(true)}
	h.must(api.ChangeMailRules.Do(Ctx(), plzen.API(), forwarding))
	h.addRule("invoice", praha)
	share(praha)
	h.replicate(plzen)
	h.w.Cut("plzen").FromAll()
	h.failOver()

	change := apitypes.MailRulesChange{Address: plzenUser, ForwardTo: new(""), AutoReply: new("Away"), Signature: new("Plzeň")}
	h.must(api.ChangeMailRules.Do(Ctx(), plzen.API(), change))
	h.submitRule("/me/rules/change", url.Values{"do": {"delete"}, "n": {"0"}})
	h.addRule("urgent", "")
	h.addRule("secret", hqUser)
	share(hqUser)
	if rules, err := api.RuleSummary.Call(Ctx(), plzen.API(), plzenUser); err != nil || rules.Count != 2 || len(rules.ForwardsTo) != 1 {
		h.t.Fatalf("the rules at the cut-off office are %+v, %v", rules, err)
	}
}

// checkSettings checks the result of changeSettings at the new home, where nothing may be forwarded or shared.
func (h *homeLoss) checkSettings(wantRules int, wantReply, wantSignature string) {
	h.t.Helper()
	hq := h.survivor
	settings, err := api.MailRules.Call(Ctx(), hq.API(), plzenUser)
	h.must(err)
	if settings.ForwardTo != "" || settings.AutoReply != wantReply || settings.Signature != wantSignature {
		h.t.Errorf("the settings are %+v", settings)
	}
	rules, err := api.RuleSummary.Call(Ctx(), hq.API(), plzenUser)
	h.must(err)
	if rules.Count != wantRules || len(rules.ForwardsTo) > 0 {
		h.t.Errorf("the rules are %+v", rules)
	}
	shares, err := hq.process().node.Calendars().OwnShares(hq.mailbox(plzenUser), calendars.DefaultCalendar)
	h.must(err)
	if len(shares) > 0 {
		h.t.Errorf("the calendar is shared with %q", slices.Collect(maps.Keys(shares)))
	}
}

func TestCutOffHomeKeepsItsUsersSettings(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq := h.survivor
		h.changeSettings()
		h.must(api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: plzenUser, Signature: new("Head office")}))
		w.HealAll()
		h.waitForHandover()

		h.checkSettings(2, "Away", "Head office")
		h.receive(hq, "urgent")
		flags, err := w.readFlags(hq, "plzen", "INBOX")
		h.must(err)
		if !slices.Contains(flags["urgent 0"], imap.FlagFlagged) {
			t.Errorf("the new rule has not flagged its message: %v", flags)
		}
		notices := bySubject(t, w, "hq", "plzen", "INBOX")["Items recovered from plzen"]
		if len(notices) != 1 || !strings.Contains(notices[0].text, "Settings were changed") {
			t.Errorf("the user's notices are %+v", notices)
		}
	})
}

func TestRevokedHomeOnlyTakesAccessAway(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		h.changeSettings()
		h.must(api.RevokeNode.Do(Ctx(), h.survivor.API(), "plzen"))
		w.HealAll()
		time.Sleep(2 * time.Minute) // plzen learns that it was revoked
		w.join(t, "plzen", apitypes.JoinRequest{Target: w.token, At: w.joinAddress("hq")})
		h.waitForHandover()

		h.checkSettings(1, "", "")
	})
}

func TestCutOffHomeKeepsItsUsersFolders(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen := h.survivor, h.lost
		for _, name := range []string{"renamed", "removed", "contested"} {
			h.receive(plzen, name)
			h.fileInNewFolder(plzen, name, name)
		}
		h.replicate(plzen)
		w.Cut("plzen").FromAll()
		h.failOver()

		there, err := w.LogInAs("plzen", "plzen", testPassword)
		h.must(err)
		succeeds(t, there.Rename("renamed", "Clients/Novak", nil).Wait(), there.Rename("contested", "There", nil).Wait())
		h.must(there.Delete("removed").Wait())
		there.Close()
		here, err := w.LogInAs("hq", "plzen", testPassword)
		h.must(err)
		h.must(here.Rename("contested", "Here", nil).Wait())
		here.Close()
		w.HealAll()
		h.waitForHandover()

		h.checkFiling(hq, map[string][]string{"Clients/Novak": {"renamed"}, "Here": {"contested"}, "Trash": {"removed"}})
		box, err := hq.process().node.Mail().Mailbox(hq.mailbox(plzenUser))
		h.must(err)
		for _, f := range box.Folders() {
			if slices.Contains([]string{"renamed", "removed", "There"}, f.Name) && !f.NoSelect {
				t.Errorf("the folder %s exists", f.Name)
			}
		}
	})
}
