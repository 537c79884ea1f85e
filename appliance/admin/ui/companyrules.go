package ui

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/ruleform"
)

const (
	companyRulesPath = "/mail/rules"
	companyRulePath  = "/mail/rules/edit"
)

func (s *Server) routeCompanyRules(mux router) {
	mux.HandleFunc("GET "+companyRulesPath, s.page(func(ctx context.Context, x *frame, _ *http.Request) error {
		return s.showCompanyRules(ctx, x, companyRulesBody{})
	}))
	mux.HandleFunc("GET "+companyRulePath, s.page(s.companyRulePage))
	s.routeActions(mux, map[string]action{
		"mail-rule-set":  s.saveCompanyRule,
		"mail-rule-test": s.testCompanyRules,
		"mail-rule-remove": func(ctx context.Context, r *http.Request) (done, error) {
			return done{Back: companyRulesPath}, api.RemoveCompanyRule.Do(ctx, s.node, apitypes.CompanyRuleRef{Name: r.PostFormValue("name")})
		}})
}

type companyRuleLine struct {
	apitypes.CompanyRule
	When, Then string
	Problems   []*apitypes.Error
}

type companyRulesBody struct {
	Rules, Matches       []companyRuleLine
	TestMessage          string
	IsTested, IsExternal bool
}

func companyRuleLines(ctx context.Context, all []apitypes.CompanyRule) (lines []companyRuleLine) {
	for _, r := range all {
		when, then := ruleform.DescribeCompanyRule(i18n.FromContext(ctx), r)
		lines = append(lines, companyRuleLine{r, when, then, ruleform.SyntaxErrors(r)})
	}
	return lines
}

func (s *Server) showCompanyRules(ctx context.Context, x *frame, body companyRulesBody) error {
	all, err := api.CompanyRules.Call(ctx, s.node)
	body.Rules = companyRuleLines(ctx, all)
	if !body.IsTested {
		body.TestMessage = "From: Joe <joe@example.com>\nTo: postmaster@" + x.Status.Domain + "\nSubject: Test\n\n"
	}
	x.Title = i18n.Text("Mail rules")
	x.file = "companyrules"
	x.Command = "posthouse mail-rule list"
	x.JSON = "/api/v1/mail-rules"
	x.Body = body
	return err
}

func (s *Server) testCompanyRules(ctx context.Context, r *http.Request) (done, error) {
	d := done{Back: companyRulesPath}
	body := companyRulesBody{IsTested: true, TestMessage: r.PostFormValue("message"), IsExternal: r.PostForm.Has("external")}
	test := apitypes.CompanyRuleTest{Text: []byte(body.TestMessage), IsExternal: body.IsExternal}
	verdict, err := api.TestCompanyRules.Call(ctx, s.node, test)
	if err != nil {
		return d, err
	}
	body.Matches = companyRuleLines(ctx, verdict.Matches)
	return d, s.resultPage(ctx, func(x *frame) error { return s.showCompanyRules(ctx, x, body) })
}

func (s *Server) companyRulePage(ctx context.Context, x *frame, r *http.Request) error {
	all, err := api.CompanyRules.Call(ctx, s.node)
	if err != nil {
		return err
	}
	id := r.FormValue("id")
	if id == "" {
		showCompanyRule(x, apitypes.CompanyRule{Direction: apitypes.RuleIncoming}, []ruleform.Choice{{Word: "from"}})
		return nil
	}
	i := slices.IndexFunc(all, func(rule apitypes.CompanyRule) bool { return rule.ID == id })
	if i < 0 {
		return errPageNotFound()
	}
	var choices []ruleform.Choice
	for _, c := range ruleform.FromAPI(all[i].Conditions) {
		choices = append(choices, ruleform.ChoiceOf(c))
	}
	showCompanyRule(x, all[i], choices)
	return nil
}

func showCompanyRule(x *frame, rule apitypes.CompanyRule, choices []ruleform.Choice) {
	x.Title = i18n.Text("Edit rule")
	if rule.ID == "" {
		x.Title = i18n.Text("New rule")
	}
	x.file = "companyrule"
	x.Command = "posthouse mail-rule list"
	x.JSON = "/api/v1/mail-rules"
	x.Body = struct {
		apitypes.CompanyRule
		Choices                    []ruleform.Choice
		Kinds, Directions, Actions ruleform.Options
	}{rule, append(choices, ruleform.Choice{}), ruleform.CompanyConditions, ruleform.Directions, ruleform.Actions}
}

// saveCompanyRule saves the form, or shows it again with an error or another condition.
func (s *Server) saveCompanyRule(ctx context.Context, r *http.Request) (done, error) {
	form := r.PostForm
	choices := ruleform.ReadChoices(form)
	conditions, problem := ruleform.CompanyConditions.Parse(choices)
	rule := apitypes.CompanyRule{ID: form.Get("id"), Version: form.Get("version"), Name: form.Get("title"), Disabled: !form.Has("enabled"),
		Direction: form.Get("direction"), Any: form.Get("any") == "yes", Conditions: ruleform.ToAPI(conditions),
		Action: form.Get("effect"), Reply: form.Get("reply"), CopyTo: form.Get("copy_to")}
	op := api.ChangeCompanyRule
	if rule.ID == "" {
		op = api.AddCompanyRule
	}
	var refusal *apitypes.Error
	switch {
	case form.Has("more"):
		choices = append(choices, ruleform.Choice{Word: "from"})
	case problem != "":
		refusal = &apitypes.Error{Text: i18n.FromContext(ctx).T(problem)}
	default:
		saved, err := op.Call(ctx, s.node, rule)
		if warning := ruleform.SaveWarning(saved); err == nil && warning != nil {
			return done{Back: companyRulesPath, Warning: i18n.FromContext(ctx).Render(warning)}, nil
		}
		if !errors.As(err, &refusal) || refusal.Kind == apitypes.Denied {
			return done{Back: companyRulesPath}, err
		}
	}
	return done{Back: companyRulePath}, s.resultPage(ctx, func(x *frame) error {
		x.ActionError = refusal
		showCompanyRule(x, rule, choices)
		return nil
	})
}
