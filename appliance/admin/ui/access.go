package ui

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/accessrules/ruletext"
	"posthouse/appliance/security/signin"
)

const accessPath = "/security/access"

func (s *Server) accessTab() securityTab {
	return securityTab{path: accessPath, operation: api.AccessRules, load: s.accessPage, acts: map[string]action{
		"access-add": s.addAccessRule, "access-set": s.changeAccessRule, "access-move": s.moveAccessRule, "access-switch": s.switchAccessRule,
		"access-remove": simple(s, accessPath, api.RemoveAccessRule),
		"network-add":   s.addNetwork, "network-set": s.setNetwork, "network-remove": simple(s, accessPath, api.RemoveNamedNetwork),
	}}
}

// accessView is the body of the Access rules tab.
type accessView struct {
	Rules       []accessRow
	Unreachable []string
	NewRule     accessForm
	Networks    []apitypes.NamedNetwork

	Test                           apitypes.AccessTest
	TestProtocols, TestCredentials []accessChoice
	Verdict                        *apitypes.AccessVerdict // nil unless a test succeeded
	TestError                      *apitypes.Error
}

type accessRow struct {
	apitypes.AccessRule
	Form *accessForm // nil unless the rule is being edited
}

type accessForm struct {
	apitypes.NewAccessRule
	Conditions, Exceptions accessFields
}

// accessFields are the inputs for a rule's conditions or exceptions. Their names start with Prefix.
type accessFields struct {
	apitypes.AccessConditions
	Prefix                             string
	ProtocolChoices, CredentialChoices []accessChoice
}

type accessChoice struct {
	Value, Label string
	IsChosen     bool
}

func accessChoices(values, labels, chosen []string) (out []accessChoice) {
	for i, value := range values {
		out = append(out, accessChoice{value, labels[i], slices.Contains(chosen, value)})
	}
	return out
}

func protocolChoices(l *i18n.Language, chosen ...string) (out []accessChoice) {
	for _, name := range signin.ProtocolNames() {
		out = append(out, accessChoice{name, signin.ProtocolLabels(l, name), slices.Contains(chosen, name)})
	}
	return out
}

func credentialChoices(l *i18n.Language, chosen ...string) []accessChoice {
	return accessChoices(apitypes.AccessCredentials,
		[]string{l.T("Main password alone"), l.T("App password§credential"), l.T("Second factor§credential"), l.T("Single sign-on")}, chosen)
}

func newAccessForm(l *i18n.Language, r apitypes.NewAccessRule) accessForm {
	fields := func(prefix string, c apitypes.AccessConditions) accessFields {
		return accessFields{c, prefix, protocolChoices(l, c.Protocols...), credentialChoices(l, c.Credentials...)}
	}
	return accessForm{r, fields("", r.When), fields("except_", r.Except)}
}

func (s *Server) accessPage(ctx context.Context, x *frame, r *http.Request) error {
	x.file, x.Command, x.JSON = "access", "posthouse access list", "/api/v1/access/rules"
	l, query := i18n.FromContext(ctx), r.URL.Query()
	list, err := api.AccessRules.Call(ctx, s.node)
	if err != nil {
		return err
	}
	view := accessView{Unreachable: list.Unreachable, NewRule: newAccessForm(l, apitypes.NewAccessRule{}),
		Test: apitypes.AccessTest{User: query.Get("as"), From: query.Get("from"), Protocol: query.Get("protocol"),
			Credential: query.Get("credential"), At: query.Get("at"), Office: query.Get("office")}}
	for _, rule := range list.Rules {
		row := accessRow{AccessRule: rule}
		row.Description = ruletext.Describe(l, rule)
		if rule.ID == query.Get("edit") && !rule.Unreadable {
			row.Form = new(newAccessForm(l, rule.NewAccessRule))
		}
		view.Rules = append(view.Rules, row)
	}
	if view.Networks, err = api.NamedNetworks.Call(ctx, s.node); err != nil {
		return err
	}
	view.TestProtocols, view.TestCredentials = protocolChoices(l, view.Test.Protocol), credentialChoices(l, view.Test.Credential)
	if !query.Has("as") {
		view.Test.From = remote(r).String()
	} else if verdict, err := api.TestAccess.Call(ctx, s.node, view.Test); err != nil {
		view.TestError = s.explain(err)
	} else if view.Verdict = &verdict; verdict.Rule != nil {
		verdict.Rule.Description = ruletext.Describe(l, *verdict.Rule)
	}
	x.Body = view
	return nil
}

// splitField splits a field of the form. Spaces do not separate, because times and the names of offices contain them.
func splitField(form url.Values, field, separators string) (out []string) {
	for entry := range strings.FieldsFuncSeq(form.Get(field), func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		if entry = strings.TrimSpace(entry); entry != "" {
			out = append(out, entry)
		}
	}
	return out
}

func accessConditions(form url.Values, prefix string) apitypes.AccessConditions {
	list := func(field string) []string { return splitField(form, prefix+field, ",;") }
	return apitypes.AccessConditions{Protocols: form[prefix+"protocol"], Credentials: form[prefix+"credential"],
		Networks: list("networks"), Users: list("users"), Groups: list("groups"), Offices: list("offices"), ConnectedTo: list("connected_to"),
		Times: splitField(form, prefix+"times", ";")}
}

// accessPosition returns nil if the form has no position.
func accessPosition(r *http.Request) *int {
	text := given(r, "position")
	if text == nil {
		return nil
	}
	if position, err := strconv.Atoi(*text); err == nil {
		return &position
	}
	return new(-1) // the operation names the valid range
}

func (s *Server) addAccessRule(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: accessPath}, api.AddAccessRule.Do(ctx, s.node, apitypes.NewAccessRule{Name: r.PostFormValue("title"),
		Action: r.PostFormValue("effect"), Position: *cmp.Or(accessPosition(r), new(0)),
		When: accessConditions(r.PostForm, ""), Except: accessConditions(r.PostForm, "except_")})
}

func (s *Server) changeAccessRule(ctx context.Context, r *http.Request) (done, error) {
	id := r.PostFormValue("name")
	c := apitypes.AccessRuleChange{Rule: id, When: new(accessConditions(r.PostForm, "")), Except: new(accessConditions(r.PostForm, "except_"))}
	if base := baseForm(r); base != nil {
		c.BaseWhen, c.BaseExcept = new(accessConditions(base, "")), new(accessConditions(base, "except_"))
	}
	dropUnchanged(r)
	c.Name, c.Action, c.Position = ifPresent(r, "title"), ifPresent(r, "effect"), accessPosition(r)
	if err := api.ChangeAccessRule.Do(ctx, s.node, c); err != nil {
		return done{Back: accessPath + "?edit=" + url.QueryEscape(id)}, err
	}
	return done{Back: accessPath}, nil
}

func (s *Server) moveAccessRule(ctx context.Context, r *http.Request) (done, error) {
	id := r.PostFormValue("name")
	return done{Back: accessPath + "#" + url.PathEscape(id), Quiet: true},
		api.ChangeAccessRule.Do(ctx, s.node, apitypes.AccessRuleChange{Rule: id, Position: accessPosition(r)})
}

func (s *Server) switchAccessRule(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: accessPath}, api.ChangeAccessRule.Do(ctx, s.node,
		apitypes.AccessRuleChange{Rule: r.PostFormValue("name"), Disabled: new(r.PostFormValue("disabled") == "yes")})
}

// addNetwork is like setNetwork but refuses to replace an existing network.
func (s *Server) addNetwork(ctx context.Context, r *http.Request) (done, error) {
	networks, err := api.NamedNetworks.Call(ctx, s.node)
	if err != nil {
		return done{Back: accessPath}, err
	}
	for _, n := range networks {
		if strings.EqualFold(n.Name, strings.TrimSpace(r.PostFormValue("name"))) {
			return done{Back: accessPath}, apitypes.Errorf(apitypes.Conflict, "access.exists", "A network named %q already exists.", n.Name)
		}
	}
	return s.setNetwork(ctx, r)
}

func (s *Server) setNetwork(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: accessPath}, api.SetNamedNetwork.Do(ctx, s.node, apitypes.NetworkDefinition{Name: r.PostFormValue("name"),
		Addresses: splitField(r.PostForm, "addresses", ",;\n"), BaseAddresses: baseList(r, "addresses")})
}
