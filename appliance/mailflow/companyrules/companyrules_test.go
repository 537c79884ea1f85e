package companyrules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/transport"
)

type fixture struct {
	*Service
	t        testing.TB
	office   *parttest.Office
	isBanned bool
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, office: parttest.NewOffice(t)}
	f.office.Declare(Declared)
	for _, name := range []string{"orders", "backorders", "eva"} {
		f.office.AddUser(name)
	}
	router := routing.New(f.office.Host(), routing.Deps{
		StateAge:         func() time.Duration { return 0 },
		IsPendingAddress: func(mesh.Address) bool { return false },
		IsMailboxFull:    func(mesh.NodeID, mesh.MailboxID) bool { return false }})
	f.Service = New(f.office.Host(), Deps{Routing: router.Routing, Trace: func(tracking.Step) {},
		IsForwardingBlocked: func(string) bool { return f.isBanned }})
	return f
}

func as(role apitypes.Role) context.Context {
	return apitypes.WithActor(context.Background(), apitypes.Actor{Name: "ida", Role: role})
}

// newRule takes conditions such as "!to=x".
func newRule(action string, conditions ...string) apitypes.CompanyRule {
	r := apitypes.CompanyRule{Name: "Rule", Action: action, CopyTo: "erp@example.net"}
	for _, c := range conditions {
		c, isNegated := strings.CutPrefix(c, "!")
		kind, text, _ := strings.Cut(c, "=")
		r.Conditions = append(r.Conditions, apitypes.RuleCondition{Kind: kind, Not: isNegated, Text: text})
	}
	return r
}

func (f *fixture) mustAdd(r apitypes.CompanyRule) apitypes.CompanyRule {
	f.t.Helper()
	r, err := f.add(as(apitypes.CompanyAdmin), r)
	if err != nil {
		f.t.Fatal(err)
	}
	return r
}

func (f *fixture) expectCode(err error, code string) {
	f.t.Helper()
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != code {
		f.t.Errorf("got %v, want the code %s", err, code)
	}
}

type textBody struct{ *strings.Reader }

func (b textBody) Close() error { return nil }

func (b textBody) Open() (transport.BodyReader, error) { return textBody{new(*b.Reader)}, nil }

func incoming(text string, to ...string) *routing.Message {
	m := &routing.Message{Envelope: &transport.Envelope{Origin: transport.OriginOutside, From: "joe@example.net"},
		Body: textBody{strings.NewReader(strings.ReplaceAll(text+"\n\n", "\n", "\r\n"))}}
	for _, address := range to {
		m.Recipients = append(m.Recipients, transport.Recipient{Address: address})
	}
	return m
}

func TestConditions(t *testing.T) {
	const eva = "eva@company.test"
	for _, c := range []struct {
		conditions, text, to string
		want                 bool
	}{
		{"from=Eva Novak", "From: =?utf-8?q?EVA__Nov=C3=A1k?= <x@example.net>", eva, true},
		{"from=Eva Novak", "From: x@example.net\nFrom: Eva Novak <y@example.net>", eva, true},
		{"from=Eva Novak", "From: x@example.net (Eva Novak)", eva, true},
		{"from=Eva Novak", "From: x@example.net\nSubject: Eva Novak", eva, false},
		{"from=" + eva, `From: "eva@company.test" <x@example.net>`, eva, true},
		{"!from=@partner.com", `From: "@partner.com" <x@partner.com.example>`, eva, true},
		{"to=orders@company.test", "To: hidden:;", "Orders+web@company.test", true},
		{"to=orders@company.test", "To: orders@company.test", "backorders@company.test", false},
		{"!to=@a.com;!to=@b.com", "", "x@a.com y@b.com", false},
		{"!to=@a.com;!to=@b.com", "", "x@a.com y@b.com.example", true},
		{"!to=joe@a.com", "", "joe@a.com.example", true},
		{"subject=invoice;body=pay now", "Subject: Invoice\nContent-Type: text/html\n\nPay\n<b>now</b>", eva, true},
		{"subject=invoice;body=pay now", "Subject: Invoice\n\nPay later", eva, false},
		{"header=x-mailer: shop", "X-Mailer: A\nX-Mailer: Web\n Shop", eva, true},
		{"header=X-Mailer", "Subject: x\n\nX-Mailer: A", eva, false},
		{"attachment=docm, *.xlsm;files", "Content-Type: application/zip; name=\"a.XLSM.\"\n\nx", eva, true},
		{"attachment=docm", "Content-Type: application/zip; name=docm.zip\n\nx", eva, false},
		{"larger", "Subject: x", eva, true},
	} {
		f := newFixture(t)
		f.mustAdd(newRule(apitypes.RuleQuarantine, strings.Split(c.conditions, ";")...))
		m := incoming(c.text, strings.Fields(c.to)...)
		err := f.Apply(m)
		if got := m.Quarantine != ""; err != nil || got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestAClientCannotHideARecipientAsASentCopy(t *testing.T) {
	f := newFixture(t)
	f.mustAdd(newRule(apitypes.RuleReject, "to=@example.net"))
	m := incoming("", "joe@example.net")
	m.Recipients[0].ORcpt = sharing.SentCopyORcpt
	if f.Apply(m) == nil {
		t.Error("the message was accepted")
	}
}

func TestNotSpamNeedsTheAddressInFrom(t *testing.T) {
	f := newFixture(t)
	f.mustAdd(newRule(apitypes.RuleNotSpam, "from=@partner.com"))
	for from, want := range map[string]bool{
		"anna@partner.com":                      true,
		`"anna@partner.com" <x@example.net>`:    false,
		"anna@partner.com.example":              false,
		"anna@partner.com\nFrom: x@example.net": false,
	} {
		m := incoming("From: "+from, "eva@company.test")
		if got, err := f.IsNotSpam(m.Envelope, m.Recipients, m.Body); got != want || err != nil {
			t.Errorf("%q: got %v, %v", from, got, err)
		}
	}
}

func TestCopyRecipientsIncludeThoseOfDisabledRules(t *testing.T) {
	f := newFixture(t)
	r := newRule(apitypes.RuleCopy, "subject=x")
	r.Disabled = true
	if _, err := f.add(as(apitypes.CompanyAdmin), r); err != nil {
		t.Fatal(err)
	}
	if got := slices.Compact(f.CopyRecipients()); !slices.Equal(got, []string{r.CopyTo}) {
		t.Errorf("the recipients are %q", got)
	}
}

func TestInvalidRulesAreRefused(t *testing.T) {
	f := newFixture(t)
	eitherOne := newRule(apitypes.RuleNotSpam, "from=@partner.com", "subject=x")
	eitherOne.Any = true
	for code, invalid := range map[string][]apitypes.CompanyRule{
		"sender": {eitherOne, newRule("not-spam", "from=Anna"), newRule("not-spam", "!from=@partner.com")},
		"condition": {newRule("spam", "color=red"), newRule("spam", "subject= "), newRule("spam", "from-group=nobody"),
			newRule("spam", "header=two words"), newRule("spam", "attachment=image/png")},
		"action": {newRule("delete")},
		"reply":  {{Name: "x", Action: "reject", Reply: "No\r\n250 OK"}},
		"copy":   {{Name: "x", Action: "copy"}, {Name: "x", Action: "copy", CopyTo: "nobody"}},
	} {
		for _, r := range invalid {
			_, err := f.add(as(apitypes.CompanyAdmin), r)
			f.expectCode(err, "mail-rule."+code)
		}
	}
}

func TestOnlyACompanyAdministratorManagesCopies(t *testing.T) {
	f := newFixture(t)
	ctx := as(apitypes.DomainAdmin)
	r := f.mustAdd(newRule(apitypes.RuleCopy))
	_, err := f.add(ctx, r)
	f.expectCode(err, "mail-rule.role")
	r.Action = apitypes.RuleSpam
	_, err = f.change(ctx, r)
	f.expectCode(err, "mail-rule.role")
	f.expectCode(f.remove(ctx, apitypes.CompanyRuleRef{Name: r.Name}), "mail-rule.role")
}

func TestTheForwardingBanStopsExternalCopies(t *testing.T) {
	f := newFixture(t)
	f.mustAdd(newRule(apitypes.RuleCopy))
	for isBanned, want := range map[bool]int{false: 1, true: 0} {
		f.isBanned = isBanned
		m := incoming("", "eva@company.test")
		if err := f.Apply(m); err != nil || len(m.Bundles) != want {
			t.Errorf("ban %v: got %v, %v", isBanned, m.Bundles, err)
		}
	}
}

func TestAnOutdatedEditIsRefused(t *testing.T) {
	f := newFixture(t)
	r := f.mustAdd(newRule(apitypes.RuleSpam))
	if _, err := f.change(as(apitypes.DomainAdmin), r); err != nil {
		t.Fatal(err)
	}
	_, err := f.change(as(apitypes.DomainAdmin), r)
	f.expectCode(err, "mail-rule.changed")
}

func FuzzAnyMessageIsDecided(fuzz *testing.F) {
	f := newFixture(fuzz)
	for i, condition := range []string{"from=x", "subject=x", "body=x", "header=A: x", "attachment=x", "files", "to=eva",
		"from=Eva Novak", "from=@müller.example", "!body=x", "body=счет"} {
		r := newRule(apitypes.RuleSpam, condition)
		r.Name = fmt.Sprint(i)
		f.mustAdd(r)
	}
	fuzz.Add("From: g: a@b, <>;\nContent-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: text/html; name*=x\n\n<p")
	fuzz.Add("\x00")
	fuzz.Add("From: \u202ekav\u043eN, Eva <a@xn--mller-kva.example>, b@\u0430.example\nSubject: \ufdfa\xff")
	fuzz.Add(winmail("<p>x", "a.x"))
	fuzz.Add(attached(signed(winmail("<p>x", "a.x"))))
	fuzz.Fuzz(func(t *testing.T, text string) {
		m := incoming(text, "eva@company.test")
		if err := f.Apply(m); err != nil || !m.Envelope.Junk {
			t.Errorf("the rule for the recipient did not act: %v", err)
		}
	})
}
