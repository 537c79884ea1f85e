package companyrules

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/ruleform"
)

func TestConditionsThatCannotWorkAreRefusedWithTheRightForm(t *testing.T) {
	f := newFixture(t)
	for advice, conditions := range map[string][]string{
		"Enter “@freemail.example”": {"from=*@freemail.example", "!to=.*@freemail.example", "from=%@freemail.example"},
		"Enter “.freemail.example”": {"from=*.freemail.example", "from=*@*.freemail.example", "to=@.freemail.example"},
		"a condition for each item": {"to=a@b.com;c@d.com"},
		"only the text to find":     {`from=@a\.com`},
		"such as anna@partner.com":  {"from=eva@a.com,", "to=Eva Novak"},
		"such as X-Mailer: Shop":    {"header=X-Mailer=Shop", "header=X-Spam-*: yes", "header=X Mailer: Shop"},
		"such as docm, xlsm":        {"attachment=xls*", "attachment=exe;bat", "attachment=,"},
	} {
		for _, condition := range conditions {
			_, err := f.validate(newRule(apitypes.RuleReject, condition))
			if err == nil || !strings.Contains(err.Error(), advice) {
				t.Errorf("%s: got %v, want %q", condition, err, advice)
			}
		}
	}
}

func TestOtherProductsSyntaxIsSavedWithAWarning(t *testing.T) {
	f := newFixture(t)
	for advice, conditions := range map[string][]string{
		"a condition for each item": {"from=boss@freemail.example, news@other.example", "from=@a.com @b.com",
			"from=a.com,b.com", "from=Eva Novak, Anna Hill", "from=Eva OR Anna", "subject=casino, lottery", "body=(casino|lottery)",
			"subject=Casino, Lottery", "subject=Casino, Lottery, Poker", "subject=Casino; Lottery"},
		"only the text to find": {"from=boss@*", "subject=*invoice*", "subject=^Re:", "subject=/invoice/i", `body=No \d+`,
			`subject="pay now"`, "header=X-Mailer: Shop.*", "body=[0-9]{16}"},
		"such as anna@partner.com": {"from=Eva <eva@a.com>", "from=smtp:eva@a.com", "from=@a.com.", "from=ev?@a.com",
			"from=192.0.2.0/24", "to=müller.example"},
		"such as docm, xlsm": {"attachment=invoice.pdf", "attachment=exe."},
	} {
		for _, condition := range conditions {
			r, err := f.validate(newRule(apitypes.RuleReject, condition))
			if warning := ruleform.SaveWarning(r); err != nil || !strings.Contains(warning.String(), advice) {
				t.Errorf("%s: got %v and %v, want the warning %q", condition, err, warning, advice)
			}
		}
	}
}

func TestTextsThatLookLikeSyntaxMatchLiterallyWithoutAnAlert(t *testing.T) {
	f := newFixture(t)
	for condition, message := range map[string]string{
		"subject=Congratulations, Winner":  "Subject: Congratulations, Winner!",
		"subject=Pay now OR lose access":   "Subject: Pay now or lose access",
		"subject=*URGENT*":                 "Subject: *URGENT* invoice",
		"body=card ending *1234":           "Subject: Card\r\n\r\nYour card ending *1234",
		"body=/wp-admin/":                  "Subject: Link\r\n\r\nhttps://example.net/wp-admin/",
		"from=Eva Novak, Chief Executive":  `From: "Eva Novak, Chief Executive" <x@example.net>`,
		"from=Eva Novak <eva@example.net>": "From: Eva Novak <eva@example.net>",
		"from=192.0.2.7":                   "From: root@[192.0.2.7]",
		`header=X-Mailer: "Shop"`:          `X-Mailer: The "Shop"`,
		"header=X-Ticket#: 7":              "X-Ticket#: 7",
		"attachment=backup.tar.gz":         "Content-Disposition: attachment; filename=db.backup.tar.gz\r\n\r\ndata",
	} {
		r, err := f.validate(newRule(apitypes.RuleReject, condition))
		if err != nil {
			t.Errorf("%s: %v", condition, err)
		}

		f.store(r)
		if !f.isMatched(message) {
			t.Errorf("%s does not match %q", condition, message)
		}
		f.conditions(time.Time{}, func(alerts.Condition) { t.Errorf("%s raises an alert", condition) })
	}
}

func TestAPatternIsNotReadAsTheWordsOfAName(t *testing.T) {
	f := newFixture(t)
	f.store(newRule(apitypes.RuleReject, "from=Eva * Novak"))
	if f.isMatched("From: Eva Novak <x@example.net>") {
		t.Error("the condition was reinterpreted")
	}
}

func TestLiteralTextsAreAccepted(t *testing.T) {
	f := newFixture(t)
	for _, condition := range []string{"from=Novak, Eva", "from=Ing. Eva Novak, Ph.D.", "from=Acme Tools, spol. s r.o.", "from=Eva | Acme",
		"from=noreply@", "from=.freemail.example", "from=@müller.example", "to=o'neil+x@a.com", "subject=***SPAM***", "subject=[External]",
		"subject=Are you there?", "subject=NOW OR NEVER", "body=1,000 US$", "body=Dear customer, your account", `body=\\server\data`,
		"body=https://a.com/b/", "header=X-Spam-Level: *****", "header=List-Id: <a.b.com>", "attachment=tar.gz, *.pdf.exe .7z numbers",
		"subject=Hello, friend", "subject=Hello, Anna", "body=Děkuji, Šárka", "body=5* hotel",
	} {
		r, err := f.validate(newRule(apitypes.RuleReject, condition))
		if warning := ruleform.SaveWarning(r); err != nil || warning != nil {
			t.Errorf("%s: %v, %v", condition, err, warning)
		}
	}
}

func TestAStoredPatternIsPointedOutAndKeepsItsMeaning(t *testing.T) {
	f := newFixture(t)
	countAlerts := func() (n int) {
		f.conditions(time.Time{}, func(alerts.Condition) { n++ })
		return n
	}

	for condition, from := range map[string]string{
		"from=*@freemail.example":                 "boss@freemail.example",
		"to=eva@company.test, news@other.example": "boss@freemail.example",
		"from=@müller.example":                    "info@xn--mller-kva.example",
	} {
		f.store(newRule(apitypes.RuleReject, condition))
		if got := countAlerts(); got != 1 {
			t.Errorf("%s: got %d alerts", condition, got)
		}

		r := f.current().rules[0].CompanyRule
		r.Disabled = true
		if _, err := f.change(as(apitypes.CompanyAdmin), r); err != nil || countAlerts() != 0 {
			t.Errorf("%s: disabling the rule does not end the alert: %v", condition, err)
		}
		if f.isMatched("From: " + from) {
			t.Errorf("%s was reinterpreted", condition)
		}
	}
}
