package ui

import (
	"context"
	"net/http"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/mailsettings"
	"posthouse/mailstore/rules"
)

// ruleSummary returns the summary of a user's rules for the user's page, which also has to load while the home office is down.
func (s *Server) ruleSummary(ctx context.Context, u *apitypes.User) apitypes.RuleSummary {
	if !u.Unreachable {
		if summary, err := api.RuleSummary.Call(ctx, s.node, u.Address); err == nil {
			return summary
		}
	}
	return apitypes.RuleSummary{Unreachable: true}
}

// mailRules returns a user's forwarding and automatic reply, or nil if the home office does not respond.
func (s *Server) mailRules(ctx context.Context, u *apitypes.User) *apitypes.MailRules {
	if !u.Unreachable {
		if rules, err := api.MailRules.Call(ctx, s.node, u.Address); err == nil {
			return &rules
		}
	}
	return nil
}

// changeForwarding saves the forwarding form of a user's page. An empty address turns forwarding off.
func (s *Server) changeForwarding(ctx context.Context, r *http.Request) (done, error) {
	address, to := r.PostFormValue("address"), s.address(ctx, r, "forward_to")
	keepCopy := to != "" && r.PostFormValue("keep_copy") != ""
	return done{Back: person(address)},
		api.ChangeMailRules.Do(ctx, s.node, apitypes.MailRulesChange{Address: address, ForwardTo: &to, KeepCopy: &keepCopy})
}

// changeAutoReply saves the automatic reply form of a user's page. Without a text or an audience, it turns the reply off.
func (s *Server) changeAutoReply(ctx context.Context, r *http.Request) (done, error) {
	text := func(field string) *string {
		value := strings.TrimSpace(strings.ReplaceAll(r.PostFormValue(field), "\r\n", "\n"))
		return &value
	}
	c := apitypes.MailRulesChange{Address: r.PostFormValue("address"), AutoReply: text("reply")}
	internal := text("internal_reply")
	audience := mailsettings.AudienceInForm(r.PostForm)
	result := done{Back: person(c.Address)}

	hasText := *c.AutoReply != "" || r.PostForm.Has("audience") && *internal != ""
	if !hasText || audience == rules.Nobody || r.PostForm.Has("end") {
		c.AutoReply = new("")
		return result, api.ChangeMailRules.Do(ctx, s.node, c)
	}

	c.From = given(r, "from")
	c.Until = given(r, "until")
	c.InternalAutoReply = internal
	c.AutoReplyAudience = new(string(audience))
	return result, api.ChangeMailRules.Do(ctx, s.node, c)
}
