package rules_test

import (
	"strings"
	"testing"

	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/transport"
)

func (o *office) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) setReply(r rules.AutoReply) { o.must(o.SetAutoReply(o.t.Context(), petr, r)) }
func (o *office) setRules(r rules.Rules)     { o.must(o.Set(o.t.Context(), petr, r)) }

func (o *office) wantReply(want rules.AutoReply) {
	o.t.Helper()
	if got, err := o.AutoReply(petr); err != nil || got != want {
		o.t.Errorf("the reply is %+v, %v; want %+v", got, err, want)
	}
}

// collectReplies delivers a message from each kind of sender. Every header claims to be a colleague's.
func (o *office) collectReplies() string {
	o.sent = nil
	for _, env := range []transport.Envelope{
		{From: "eva@x", Login: "eva@x", Origin: transport.OriginSubmission},
		{From: "friend@y"},
		{From: "joe@y"},
		{From: "forged@x"},
		{From: "partners@x", Login: "eva@x", Origin: transport.OriginSubmission},
	} {
		o.delivers(env, letter("eva@x", "hi"))
	}
	return strings.Join(o.sent, " ")
}

func TestAudiences(t *testing.T) {
	const (
		colleagues = "eva@x: Secret "
		contacts   = "friend@y: Away "
		others     = "joe@y: Away forged@x: Away partners@x: Away"
	)
	o := openOffice(t)

	for list, want := range map[string]string{
		"everyone":             colleagues + contacts + others,
		"colleagues":           colleagues,
		"contacts":             contacts,
		"others":               others,
		"contacts, colleagues": colleagues + contacts,
		"colleagues,others":    colleagues + others,
		"contacts,others":      contacts + others,
	} {
		audience, _ := rules.ParseAudience(list)
		reply := rules.AutoReply{Audience: audience, Text: "Away", InternalText: "Secret"}
		o.setReply(reply)
		if got := o.collectReplies(); got != strings.TrimSpace(want) {
			t.Errorf("%s: sent %q, want %q", list, got, want)
		}
		o.checkPublicRows(audience == rules.Everyone)

		o.setReply(reply.TurnedOff())
		if got := o.collectReplies(); got != "" {
			t.Errorf("%s, turned off: sent %q", list, got)
		}
		o.checkPublicRows(false)
	}
}

// checkPublicRows checks the rows whose text every sender may get.
func (o *office) checkPublicRows(wantsText bool) {
	o.t.Helper()
	all := ""
	for _, name := range []string{"/set", "/away/set"} {
		value, err := o.rows.Get("rules/" + petr.String() + name)
		o.must(err)
		all += string(value)
	}

	if strings.Contains(all, "Secret") || strings.Contains(all, "Away") != wantsText {
		o.t.Errorf("the public rows hold %q", all)
	}
}

func TestReplyAfterAnOlderVersionsChange(t *testing.T) {
	public := rules.AutoReply{Text: "Away", InternalText: "Secret"}
	limited := rules.AutoReply{Audience: rules.Colleagues, InternalText: "Secret"}
	o := openOffice(t)

	for _, c := range []struct {
		before rules.AutoReply
		change rules.Rules
		want   rules.AutoReply
	}{
		{public, rules.Rules{}, public.TurnedOff()},
		{public, rules.Rules{Vacation: "Away", Until: "2027-02-01"}, rules.AutoReply{Text: "Away", InternalText: "Secret", Until: "2027-02-01"}},
		{public, rules.Rules{Vacation: "Has left"}, rules.AutoReply{Text: "Has left"}},
		{limited, rules.Rules{Vacation: "Has left"}, rules.AutoReply{Text: "Has left"}},
		{limited, rules.Rules{ForwardTo: "eva@x"}, limited},
	} {
		o.setReply(c.before)
		o.setRules(c.change)
		o.wantReply(c.want)
	}
}

func TestStoredReplySurvivesRestoresAndRenames(t *testing.T) {
	backup := openOffice(t)
	space := "rules/" + petr.String() + "/"
	backup.must(backup.rows.Update(t.Context(), space, func(x *rows.Tx) error {
		x.Put(space+"reply/set", []byte(`{"version":1,"audience":"colleagues,contacts","text":"Away","internal_text":"Ask a@x.test"}`))
		return nil
	}))

	o := openOffice(t)
	o.must(o.Restore(t.Context(), petr, backup.rows, petr))
	o.must(o.Rewrite(t.Context(), petr, rules.AddressChanges{Renamed: map[string]string{"a@x.test": "b@x.test"}}))
	want := rules.AutoReply{Audience: "colleagues,contacts", Text: "Away", InternalText: "Ask b@x.test"}
	o.wantReply(want)

	// An earlier reply to everyone does not replace the current one.
	o.setReply(want)
	o.setRules(rules.Rules{})
	backup.setReply(rules.AutoReply{Text: "Earlier"})
	o.must(o.Restore(t.Context(), petr, backup.rows, petr))
	o.wantReply(want)
}
