package simtest

import (
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (l *lifecycle) configureCompanyRule() {
	l.must(api.AddCompanyRule.Do(Ctx(), l.admin(), apitypes.CompanyRule{Name: "Offers", Action: apitypes.RuleReject,
		Conditions: []apitypes.RuleCondition{{Kind: "to", Text: l.address(l.eva)}, {Kind: "subject", Text: "headhunter"}}}))
}

// checkCompanyRule checks at every office that the rule follows Eva, and does not pass to a new owner of her address.
func (l *lifecycle) checkCompanyRule() {
	for _, o := range l.w.members() {
		for _, a := range append([]*account{l.eva}, l.newcomers...) {
			if a.isDeleted {
				continue
			}
			test := apitypes.CompanyRuleTest{Text: []byte(text(customerAddress, l.address(a), "headhunter"))}
			verdict, err := api.TestCompanyRules.Call(Ctx(), o.API(), test)
			l.must(err)
			if isMatch := len(verdict.Matches) == 1; isMatch != (a == l.eva) {
				l.t.Errorf("at %s, the company rule matches %s: %v", o.Name, a.role, isMatch)
			}
		}
	}
}
