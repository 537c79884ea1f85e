package migration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/rules/sieve"
	"posthouse/mesh/domain"
)

const (
	requireLine = "require [\"fileinto\", \"regex\", \"copy\", \"vacation\"];\n"
	invoiceRule = "if header :contains \"subject\" \"invoice\" { fileinto \"INBOX.Work.Invoices\"; stop; }\n"
	regexRule   = "if header :regex \"subject\" \"^a+$\" { redirect :copy \"audit@example.net\"; }\n"
)

func subjectRule(text, folder string) rules.Rule {
	return rules.Rule{If: []rules.Condition{{What: rules.Subject, Text: text}}, Then: rules.Action{Folder: folder}}
}

func (c *company) wantRuleFolders(when, address string, want ...string) {
	c.t.Helper()
	list, err := c.rules.List(c.user(address).Mailbox)
	c.must(err)
	var got []string
	for _, rule := range list {
		got = append(got, rule.Then.Folder)
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s: the rules of %s file in %q, want %q", when, address, got, want)
	}
}

func TestImportsBringRulesAndFollowChanges(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		mailbox := c.user(boris).Mailbox // at the branch, through the relay
		c.must(c.rules.SetList(t.Context(), mailbox, []rules.Rule{subjectRule("mine", "Mine")}))
		c.old.SetScript(boris, requireLine+invoiceRule+regexRule)
		c.startNightly()
		c.wantRuleFolders("first run", boris, "Mine", "Work/Invoices")
		box, err := c.Mail.Mailbox(mailbox)
		c.must(err)
		_, err = box.Folder("Work/Invoices")
		c.must(err)
		c.wantItem("first run", "rules", "open ["+boris+" (1)]")
		c.wantItem("first run", "rules-forwarding", "open ["+boris+" → audit@example.net]")
		c.wantItem("first run", "rules-unread", "absent")
		if s := c.status(boris); len(s.Rules.LeftOut) != 1 {
			t.Errorf("the status has the rules %+v", s.Rules)
		}

		call(c, api.RunImportsNow, api.None{})
		c.wantRuleFolders("second run", boris, "Mine", "Work/Invoices")
		c.wantInbox("with one notice", boris, 3+1)

		c.old.SetScript(boris, requireLine+strings.Replace(invoiceRule, "Work.Invoices", "Bills", 1))
		call(c, api.RunImportsNow, api.None{})
		c.wantRuleFolders("changed", boris, "Mine", "Bills")
		c.wantItem("changed", "rules", "absent")

		c.old.TurnOffSieve()
		call(c, api.RunImportsNow, api.None{})
		c.wantRuleFolders("without ManageSieve", boris, "Mine", "Bills")
		c.wantItem("without ManageSieve", "rules-unread", "open ["+anna+" "+boris+"]")
		if s := c.status(boris); s.Error != "" {
			t.Errorf("the import has failed without ManageSieve: %s", s.Error)
		}
	})
}

func TestImportedForwardingAndReplyYieldToTheUser(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		mailbox := c.user(anna).Mailbox
		importScript := func(to, reply string, isDryRun bool, want string) apitypes.ImportedRules {
			t.Helper()
			script := fmt.Appendf(nil, "%svacation %q;\nredirect :copy %q;\n", requireLine, reply, to)
			result := call(c, api.ImportRules, apitypes.RuleImportRequest{User: anna, Scripts: map[string][]byte{"": script}, DryRun: isDryRun})
			settings, err := c.rules.Get(mailbox)
			c.must(err)
			if got := settings.ForwardTo + " " + settings.Vacation; got != want {
				t.Errorf("after %s: %q, want %q", to, got, want)
			}
			return result
		}
		importScript("a@example.net", "Away", true, " ")
		importScript("a@example.net", "Away", false, "a@example.net Away")
		importScript("b@example.net", "Ill", false, "b@example.net Ill")

		c.must(c.rules.Set(t.Context(), mailbox, rules.Rules{}))
		importScript("b@example.net", "Ill", false, " ")
		if r := importScript("c@forbidden.test", "Gone", false, " "); !slices.Equal(r.StoppedForwarding, []string{"c@forbidden.test"}) {
			t.Errorf("forbidden forwarding: %+v", r)
		}
	})
}

func (c *company) importScript(user, script string) apitypes.ImportedRules {
	return call(c, api.ImportRules, apitypes.RuleImportRequest{User: user, Scripts: map[string][]byte{"": []byte(script)}})
}

func TestChecklistHasRulesWithoutAMailImport(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.importScript(anna, requireLine+regexRule)
		c.wantItem("imported", "rules-forwarding", "open ["+anna+" → audit@example.net]")
		if users := read(c, api.Imports).Users; len(users) > 0 {
			t.Errorf("mail imports: %+v", users)
		}

		call(c, api.AcceptCutoverItem, apitypes.CutoverAcceptance{Name: "rules-forwarding"})
		c.wantItem("accepted", "rules-forwarding", "done ["+anna+" → audit@example.net]")
	})
}

func TestScriptShowsItsSeparatorAndMayMixEncodings(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		script := requireLine + "# rule:[B\xfcro]\n"
		for _, folder := range []string{"amazon.de", "INBOX/Sub", "Shops/Zubehör"} {
			script += strings.Replace(invoiceRule, "INBOX.Work.Invoices", folder, 1)
		}
		c.importScript(anna, script)
		c.wantRuleFolders("imported", anna, "amazon.de", "INBOX/Sub", "Shops/Zubehör")
	})
}

func TestUserIsToldOnceThatAConvertedReplyHasChanged(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.old.SetScript(boris, requireLine+`vacation :subject "Away" "Gone";`)
		c.startNightly()
		c.wantItem("imported", "rules", "absent")
		c.wantInbox("with a notice", boris, 4)
		c.importScript(boris, requireLine+`vacation :subject "Away" "Gone";`)
		c.wantInbox("imported again", boris, 4)

		report := call(c, api.ImportReport, apitypes.ImportRequest{User: boris})
		if len(report.LeftOut) > 0 || !slices.Contains(report.Notes, sieve.ReasonReplyDetails) {
			t.Errorf("left out %+v, notes %q", report.LeftOut, report.Notes)
		}
	})
}

func TestScriptCannotForwardAnAdministratorsMail(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.propose(&domain.UpdateUser{User: c.user(anna).ID, Attributes: accounts.AdminLinkAttributes(c.State.Admins()[0].ID, 0)})
		c.old.SetScript(anna, `redirect "a@example.net";`)
		c.startNightly()
		if got := c.rules.ForwardingAddresses(c.user(anna).Mailbox); len(got) > 0 {
			t.Errorf("forwards to %q", got)
		}
		c.wantItem("imported", "rules-forwarding", "open ["+anna+" → a@example.net]")
	})
}

func TestMergeRules(t *testing.T) {
	list := func(names string) (out []rules.Rule) { // a subject and a folder of one letter each
		for name := range strings.FieldsSeq(names) {
			out = append(out, subjectRule(name[:1], name[1:]))
		}
		return out
	}
	for name, tc := range map[string]struct{ list, before, after, want string }{
		"first import":            {"uU", "", "aA bB", "uU aA bB"},
		"repeated after a crash":  {"uU aA bB", "", "aA bB", "uU aA bB"},
		"changed and reordered":   {"aA bB cC uU", "aA bB cC", "cC aA dD", "cC aA dD uU"},
		"edited here":             {"xA bB", "aA bB", "aA bB cC", "xA bB cC"},
		"folder renamed":          {"aN bB", "aA bB", "aN bB", "aN bB"},
		"deleted, folder renamed": {"bB", "aA bB", "aN bB", "bB"},
	} {
		if got := mergeRules(list(tc.list), list(tc.before), list(tc.after)); encode(got) != encode(list(tc.want)) {
			t.Errorf("%s: %+v, want %s", name, got, tc.want)
		}
	}
}

// The fields of sieve.Result are stored under their names.
func TestStoredScriptKeepsItsFormat(t *testing.T) {
	got := encode(sieve.Result{Left: []sieve.Leftover{{}}})
	for _, name := range strings.Fields("Rules ForwardTo KeepCopy Reply Left Changed Name Text Reason") {
		if !strings.Contains(got, `"`+name+`":`) {
			t.Errorf("%s lacks %s", got, name)
		}
	}
}

func TestScriptFoldersAreNamedAsImported(t *testing.T) {
	o := newOffice(t)
	box, err := o.Mail.Mailbox([16]byte{1})
	o.must(err)
	courier := map[string]string{"INBOX": "INBOX", "INBOX.Work": "Job", "INBOX.Účty": "Účty", "shared": ""}
	slashes := map[string]string{"INBOX": "INBOX", "Work/Old": "Work/Old"}
	for _, tc := range []struct {
		known      map[string]string
		name, want string
	}{
		{courier, "inbox", "INBOX"},
		{courier, "INBOX.Work", "Job"},
		{courier, "INBOX.Work.New", "Job/New"},
		{courier, "INBOX.New.Deep", "New/Deep"},
		{courier, "INBOX.&ANoBDQ-ty", "Účty"},
		{courier, "INBOX.Deleted Items", "Trash"},
		{courier, "shared.petr.Sales", ""},
		{slashes, "example.com", "example.com"},
		{slashes, "INBOX/New", "INBOX/New"},
		{nil, "INBOX.A.B", "A/B"},
		{nil, "INBOX/Sub", "INBOX/Sub"},
		{map[string]string{"INBOX": "INBOX", "INBOX/A": "INBOX/A"}, "INBOX/Sub", "INBOX/Sub"},
		{map[string]string{"INBOX": "INBOX", "INBOX/A": "A"}, "INBOX/Sub", "Sub"},
	} {
		if got := imapfetch.LocalName(box, tc.known, tc.name, false); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}
