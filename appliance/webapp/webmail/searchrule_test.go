package webmail

import (
	"net/http"
	"strings"
	"testing"

	"posthouse/mailstore/rules"
)

func ruleOf(search string) searchRule {
	return newSearchRule(search, testParser("en"))
}

func TestRuleFromSearch(t *testing.T) {
	long := strings.Repeat("x", rules.MaxText+1)
	for search, want := range map[string]string{ // the conditions, and after a semicolon what was omitted
		"":                                      ";",
		`From:"Ida Hill" -subject:re has:file`:  "from=Ida Hill & !subject=re & files=;",
		"to:sales larger:5M smaller:9M list:x":  "to=sales & larger=5 & !larger=9 & list=x;",
		"invoice":                               "subject=invoice | body=invoice;",
		"invoice -ida":                          "body=invoice & !from=ida & !to=ida & !subject=ida & !body=ida;",
		"is:unread from:a OR from:b":            "from=a | from=b;is:unread",
		"from:a OR from:b to:c OR to:d":         "from=a | from=b;to:c OR to:d",
		"from:a OR from:b subject:c":            "subject=c;from:a OR from:b",
		"from:a OR is:flagged":                  ";from:a OR is:flagged",
		"from:a OR -b":                          ";from:a OR -b",
		"from:a cc:b filename:pdf 2026 in:Sent": "from=a;cc:b,filename:pdf,2026,in:Sent",
		"from:a larger:5k smaller:1.5M":         "from=a;larger:5k,smaller:1.5M",
		"subject:(order 4711)":                  "subject=order & subject=4711;",
		"{from:a from:b}":                       "from=a | from=b;",
		"from:a -(b is:unread)":                 "from=a;-(b is:unread)",
		"from:me":                               "from=anna@company.test | from=info@company.test;",
		"to:me subject:a":                       "subject=a;to:me",
		"-to:me":                                "!to=anna@company.test & !to=info@company.test;",
		"from:a subject:" + long:                "from=a;subject:" + long,
	} {
		rule, separator := ruleOf(search), " & "
		if rule.IsAny {
			separator = " | "
		}
		var conditions []string
		for _, c := range rule.Conditions {
			conditions = append(conditions, c.What+"="+c.Text)
		}
		if got := strings.Join(conditions, separator) + ";" + strings.Join(rule.Omitted, ","); got != want {
			t.Errorf("%s: got %s, want %s", search, got, want)
		}
	}
	newFormFixture(t).get("/webmail?panel=search&from=ida&words=&since=2026-01-05&in=Plans&rule=yes").
		want(t, http.StatusSeeOther, "/me/rules/edit?omitted=since%3A2026-01-05&omitted=in%3APlans&text=ida&what=from")
}

// The rule is within the limits, and has at least one condition for each clause that is not reported as omitted.
func FuzzRuleFromSearch(f *testing.F) {
	f.Add(`from:a OR b -c " " - --d "e`)
	f.Add("-a -b -c -d -e -f")
	f.Add(strings.Repeat("a OR ", 10) + "b")
	f.Fuzz(func(t *testing.T, search string) {
		rule := ruleOf(search)
		if n := len(rule.Conditions); n > rules.MaxConditions || n+len(rule.Omitted) < len(splitClauses(search)) {
			t.Errorf("%q became %+v", search, rule)
		}
	})
}
