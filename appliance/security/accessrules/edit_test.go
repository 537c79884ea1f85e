package accessrules

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestInvalidRulesAreRefused(t *testing.T) {
	c := newCompany(t)
	c.add(newRule{Name: "Night", Action: "allow"})
	for want, r := range map[string]newRule{
		"allow or deny":               {Action: "block"},
		"already exists":              {Action: "deny", Name: "night"},
		"must not be a number":        {Action: "deny", Name: "7"},
		"between 1 and 2":             {Action: "deny", Position: 3},
		"not a known protocol":        {Action: "deny", When: when{Protocols: list("nntp")}},
		"exclude every protocol":      {Action: "deny", When: when{Protocols: list("imap")}, Except: when{Protocols: list("imap")}},
		"not a valid credential type": {Action: "deny", Except: when{Credentials: list("token")}},
		"no network named":            {Action: "deny", Except: when{Networks: list("ofices")}},
		`"" is not an IP address`:     {Action: "deny", When: when{Networks: list(" ")}},
		"User nobody does not":        {Action: "deny", When: when{Users: list("nobody")}},
		"User deleted:":               {Action: "deny", When: when{Users: list(deleted(identity.NewID()))}},
		"not a valid pattern":         {Action: "deny", When: when{Users: list("temp-* eva")}},
		"company's mail domains":      {Action: "deny", When: when{Users: list("*@compny.test")}},
		"Group eva does not":          {Action: "deny", When: when{Groups: list("eva")}},
		"no office named":             {Action: "deny", When: when{ConnectedTo: list("brno")}},
		"not a valid time":            {Action: "deny", When: when{Times: list("noon")}},
	} {
		c.expectError(want, errorOf(c.addRule(t.Context(), r)))
		c.expectError(want, errorOf(c.confirmAdd(t.Context(), r)))
	}
	if len(c.listed()) != 1 || len(c.praha.Audit()) != 1 {
		t.Errorf("the rules are %+v and the audit log is %q", c.listed(), c.praha.Audit())
	}
}

func TestConcurrentEditsAreAllKept(t *testing.T) {
	c := newCompany(t)
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			if _, err := c.addRule(t.Context(), newRule{Action: "allow"}); err != nil {
				t.Error(err)
			}
		})
	}
	if wg.Wait(); len(c.listed()) != 20 {
		t.Errorf("%d rules are left", len(c.listed()))
	}
}

func TestRulesSurviveRenames(t *testing.T) {
	c := newCompany(t)
	c.deny(when{Users: list("eva", "temp-*@company.test"), Groups: list("agency")}, when{})
	c.apply(&domain.UpdateUser{User: c.ids["eva"], Address: new("eva.nova@company.test")})
	c.apply(&domain.PutGroup{Group: domain.Group{ID: c.ids["agency"], Address: "partners@company.test", Members: c.targets("petr")}})
	c.apply(&domain.PutDomain{Domain: domain.Domain{ID: c.ids["domain"], Name: "new.test", Aliases: list("company.test")}})
	c.expect(false, "", "as=petr", "as=temp-ida")
	want := "Deny access via IMAP, SMTP, DAV, webmail, POP3, LDAP or ActiveSync for eva.nova@new.test or temp-*@company.test " +
		"or for members of partners@new.test."
	if got := c.listed()[0].Description; got != want || c.alerts() != "" {
		t.Errorf("the rule is %q and the alerts are %q", got, c.alerts())
	}
	if refs := c.references(); len(refs) != 3 {
		t.Errorf("the references are %+v", refs)
	}
	c.apply(&domain.PutDomain{Domain: domain.Domain{ID: c.ids["domain"], Name: "new.test"}})
	if !strings.HasPrefix(c.alerts(), "access.dangling") {
		t.Errorf("without the pattern's domain, the alerts are %q", c.alerts())
	}
}

func TestDeletionNeverMakesAConditionMatchEveryone(t *testing.T) {
	for _, row := range []struct {
		conditions when
		remove     func(*company) domain.Body
		hasAlert   bool
	}{
		{when{Users: list("petr")}, func(c *company) domain.Body { return &domain.DeleteUser{User: c.ids["petr"]} }, false},
		{when{Groups: list("agency")}, func(c *company) domain.Body { return &domain.DeleteGroup{ID: c.ids["agency"]} }, true},
		{when{Offices: list("plzen")}, func(*company) domain.Body { return &domain.RevokeNode{Node: plzen} }, true},
		{when{ConnectedTo: list("plzen")}, func(*company) domain.Body { return &domain.RevokeNode{Node: plzen} }, true},
	} {
		c := newCompany(t)
		c.deny(row.conditions, when{})
		if len(c.references())+len(c.DescribeOfficeRemoval(plzen)) != 1 {
			t.Errorf("%+v: a confirmation would not mention the rule", row.conditions)
		}
		c.apply(row.remove(c))
		r := c.listed()[0]
		if !strings.Contains(r.Description, "(deleted)") || strings.HasPrefix(c.alerts(), "access.dangling") != row.hasAlert {
			t.Errorf("the rule is %q and the alerts are %q", r.Description, c.alerts())
		}
		c.expect(true, "")
		c.must(errorOf(c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: r.ID, Name: new("saved again"), When: &r.When})))
		c.expect(true, "")
	}
}

func TestNetworkInUseCannotBeRemoved(t *testing.T) {
	c := newCompany(t)
	c.define("vpn", "10.8.0.0/16")
	c.add(newRule{Name: "Remote", Action: "deny", Disabled: true, Except: when{Networks: list("vpn")}})
	c.expectError("used by these access rules: 1 (Remote)", errorOf(c.removeNetwork(t.Context(), "vpn")))
	c.expectError("at least one", errorOf(c.setNetwork(t.Context(), apitypes.NetworkDefinition{Name: "vpn"})))
	c.must(errorOf(c.removeRule(t.Context(), "remote")))
	c.must(errorOf(c.removeNetwork(t.Context(), "vpn")))
}

func TestHitsCountSignInsAndSurviveARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t)
		c.deny(when{Users: list("eva")}, when{})
		c.add(newRule{Action: "allow"})
		index, _ := c.state.Applied()
		run := func(f func()) {
			c.restart()
			ctx, stop := context.WithCancel(t.Context())
			go c.persistHits(ctx)
			synctest.Wait()
			f()
			stop()
			synctest.Wait()
		}
		run(func() {
			c.Allows(c.attempt(""))
			c.Decide(c.attempt(""))
			time.Sleep(saveDelay)
			synctest.Wait()
			want := `{"version":1,"rules":{"` + c.listed()[0].ID + `":{"count":1,"last":"2026-12-01T08:00:00Z"}}}`
			if got, _ := c.praha.Env.Files.Read("/data/access-hits.json"); string(got) != want {
				t.Errorf("the file is %s, want %s", got, want)
			}
			c.Decide(c.attempt("as=petr"))
		})
		run(func() {
			c.Decide(c.attempt("at=12:00"))
			c.plzen.IsCutOff.Store(true)
			all, err := c.listRules(t.Context())
			if r := all.Rules; err != nil || r[0].Hits != 2 || !r[0].LastHit.Equal(c.now) || r[1].Hits != 1 || len(all.Unreachable) != 1 {
				t.Errorf("got %+v, %v", all, err)
			}
		})
		if after, _ := c.state.Applied(); after != index {
			t.Error("a sign-in changed the domain state")
		}
	})
}

func TestVerdictNamesTheRuleAndOtherRefusals(t *testing.T) {
	c := newCompany(t)
	c.add(newRule{Name: "Night", Action: "deny", When: when{Times: list("22-6"), ConnectedTo: list("plzen")}})
	c.apply(&domain.SetSettings{Values: map[string]string{signin.ModeKey.Name: string(signin.External)}})
	type query = apitypes.AccessTest
	for _, row := range []struct {
		q             query
		rule, refusal string
	}{
		{query{User: "petr", From: "10.0.0.1", Protocol: "imap"}, "", ""},
		{query{User: "petr", From: "10.0.0.1", Protocol: "imap", At: "sat 23:00"}, "Night", ""},
		{query{User: "petr", From: "10.0.0.1", Protocol: "imap", At: "23:00", Office: "praha"}, "", ""},
		{query{User: "petr", From: "203.0.113.7", Protocol: "imap"}, "", "needs an app password"},
		{query{User: "petr", From: "203.0.113.7", Protocol: "imap", Credential: "app-password"}, "", ""},
		{query{User: "petr", From: "203.0.113.7", Protocol: "web", At: "2027-01-31 05:59"}, "Night", "requires a second factor"},
		{query{User: "jana", From: "203.0.113.7", Protocol: "admin", Credential: "two-factor"}, "", "do not allow administrators"},
	} {
		v, err := c.test(t.Context(), row.q)
		c.must(err)
		rule, refusals := "", strings.Join(v.Refusals, " ")
		if v.Rule != nil {
			rule = v.Rule.Name
		}
		if rule != row.rule || !strings.Contains(refusals, row.refusal) || v.Allowed != (row.rule+row.refusal == "") {
			t.Errorf("%+v: got %+v", row.q, v)
		}
	}
	c.expectError("work only for", errorOf(c.test(t.Context(), query{User: "eva", From: "::1", Protocol: "web", Credential: "app-password"})))
	if slices.ContainsFunc(c.listed(), func(r apitypes.AccessRule) bool { return r.Hits > 0 }) {
		t.Error("a test was counted as a hit")
	}
}

// Without its last entry, the condition would match everyone.
func TestTwoRemovalsCannotEmptyACondition(t *testing.T) {
	c := newCompany(t)
	base := c.add(newRule{Action: apitypes.AccessAllow, When: when{Protocols: list("imap", "submission")}}).When
	leaveOnly := func(protocol string) error {
		_, err := c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: "1", BaseWhen: &base, When: &when{Protocols: list(protocol)}})
		return err
	}
	c.must(leaveOnly("imap"))
	if err := leaveOnly("submission"); err == nil || !slices.Equal(c.current().export(0).When.Protocols, list("imap")) {
		t.Errorf("the rule is %+v (%v)", c.current().export(0), err)
	}
}
