package accessrules

import (
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Each row is tested as a condition and as an exception, in a deny rule and in an allow rule.
func TestEachConditionAndException(t *testing.T) {
	for _, row := range []struct {
		name           string
		conditions     when
		match, noMatch []string
	}{
		{"IPv4 address", when{Networks: list("203.0.113.7")}, list("", "from=::ffff:203.0.113.7"), list("from=203.0.113.8")},
		{"IPv4 prefix", when{Networks: list("10.0.0.0/8")}, list("from=10.0.0.0", "from=10.255.255.255"), list("from=11.0.0.0", "from=::a00:1")},
		{"IPv4 range", when{Networks: list("10.0.0.250-10.0.1.5")}, list("from=10.0.0.250", "from=10.0.1.5"),
			list("from=10.0.0.249", "from=10.0.1.6")},
		{"IPv4-mapped prefix", when{Networks: list("::ffff:10.0.0.0/104")}, list("from=10.1.2.3"), list("")},
		{"IPv6 address", when{Networks: list("2001:db8::7")}, list("from=2001:db8::7"), list("from=2001:db8::8", "")},
		{"IPv6 prefix", when{Networks: list("fe80::/10")}, list("from=fe80::1%eth0"), list("from=fec0::1")},
		{"IPv6 range", when{Networks: list("2001:db8::5-2001:db8::9")}, list("from=2001:db8::9"), list("from=2001:db8::a")},
		{"all of IPv6", when{Networks: list("::/0")}, list("from=::1"), list("", "from=::ffff:10.0.0.1")},
		{"named network", when{Networks: list("VPN", "192.0.2.1")}, list("from=198.51.100.9", "from=192.0.2.1"), list("")},
		{"offices", when{Networks: list("offices")}, list("from=192.168.1.1", "from=fd00::1", "from=127.0.0.1"), list("")},
		{"imap", when{Protocols: list("imap")}, list(""), list("protocol=submission", "protocol=dav", "protocol=web")},
		{"submission", when{Protocols: list("smtp")}, list("protocol=submission"), list("")},
		{"dav and web", when{Protocols: list("dav", "web")}, list("protocol=dav", "protocol=web"), list("")},
		{"user", when{Users: list("petr")}, list("as=petr"), list("")},
		{"pattern for the local part", when{Users: list("TEMP-*")}, list("as=temp-ida"), list("")},
		{"pattern for the address", when{Users: list("???@*.test")}, list(""), list("as=petr")},
		{"group", when{Groups: list("agency")}, list("as=petr"), list("", "as=temp-ida")},
		{"nested group and alias", when{Groups: list("contractors@company.test")}, list("as=petr", "as=temp-ida"), list("")},
		{"user or group", when{Users: list("eva"), Groups: list("agency")}, list("", "as=petr"), list("as=temp-ida")},
		{"the user's office", when{Offices: list("plzen")}, list("as=petr"), list("", "via")},
		{"connected to another office", when{ConnectedTo: list("plzen")}, list("via"), list("", "as=petr")},
		{"connected to this office", when{ConnectedTo: list("praha")}, list("", "as=petr"), list("via")},
		{"password", when{Credentials: list("password")}, list(""), list("factor=code", "method=app-password", "method=sso")},
		{"app password", when{Credentials: list("app-password")}, list("method=app-password"), list("")},
		{"two-factor", when{Credentials: list("two-factor")}, list("factor=passkey", "method=sso factor=provider"), list("", "method=sso")},
		{"single sign-on", when{Credentials: list("sso")}, list("method=sso", "method=sso factor=code"), list("", "factor=code")},
		{"hours", when{Times: list("08:00-18:00")}, list("at=08:00", "at=sun_17:59"), list("at=07:59", "at=18:00")},
		{"company time zone", when{Times: list("09:00-10:00")}, list("at=2026-12-01T08:00:00Z", "at=2027-07-01T07:00:00Z"),
			list("at=2026-12-01T09:00:00Z", "at=2027-07-01T08:00:00Z")},
		{"weekdays", when{Times: list("sat,sun")}, list("at=sat_00:00", "at=sun_23:59"), list("at=fri_23:59", "at=mon_00:00")},
		{"across midnight", when{Times: list("sun 22:00-06:00")}, list("at=sun_22:00", "at=mon_05:59"),
			list("at=sun_05:00", "at=mon_06:00", "at=mon_22:00")},
		{"two periods", when{Times: list("mon 8-9", "tue")}, list("at=mon_08:30", "at=tue_12:00"), list("at=mon_12:00")},
	} {
		t.Run(row.name, func(t *testing.T) {
			for _, isException := range []bool{false, true} {
				for _, action := range list("deny", "allow") {
					c := newCompany(t)
					c.define("vpn", "198.51.100.0/24")
					r, applies, passes := newRule{Action: action, When: row.conditions}, row.match, row.noMatch
					if isException {
						r.When, r.Except, applies, passes = r.Except, r.When, passes, applies
					}
					c.add(r)
					if action == "allow" {
						c.deny(when{}, when{})
					}
					c.expect(action == "allow", applies...)
					c.expect(action == "deny", passes...)
				}
			}
		})
	}
}

func TestAllConditionsMustMatchAndAnyExceptionExempts(t *testing.T) {
	c := newCompany(t)
	c.deny(when{Protocols: list("imap", "submission"), Groups: list("contractors")},
		when{Networks: list("10.0.0.0/8"), Credentials: list("app-password")})
	c.expect(false, "as=petr", "as=petr protocol=submission")
	c.expect(true, "", "as=petr protocol=web", "as=petr from=10.0.0.1", "as=petr method=app-password")
}

func TestFirstEnabledRuleDecides(t *testing.T) {
	c := newCompany(t)
	c.expect(true, "")
	c.deny(when{}, when{})
	c.add(newRule{Name: "Eva", Action: "allow", When: when{Users: list("eva")}})
	c.expect(false, "", "protocol=from-a-newer-office")
	c.must(errorOf(c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: "eva", Position: new(1)})))
	c.expect(true, "")
	c.expect(false, "as=petr")
	c.must(errorOf(c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: "2", Disabled: new(true)})))
	c.expect(true, "as=petr")
}

func TestUnknownAddressCountsAgainstTheClient(t *testing.T) {
	network := when{Networks: list("10.0.0.0/8")}
	for _, r := range []newRule{{Action: "deny", Except: network}, {Action: "deny", When: network},
		{Action: "allow", When: network}, {Action: "allow", Except: network}} {
		c := newCompany(t)
		if c.add(r); r.Action == "allow" {
			c.deny(when{}, when{})
		}
		c.expect(false, "from=unknown")
	}
	c := newCompany(t)
	c.deny(when{Users: list("petr")}, network)
	c.expect(true, "from=unknown")
}

func TestAdminConsoleIsCoveredOnlyByName(t *testing.T) {
	admin := list("admin")
	for _, row := range []struct {
		conditions, exceptions when
		jana, karel            bool // allowed
	}{
		{when{}, when{}, true, true},
		{when{}, when{Protocols: list("web")}, true, true},
		{when{Protocols: admin}, when{}, false, false},
		{when{Protocols: list("admin", "web")}, when{Protocols: admin}, true, true},
		{when{Protocols: admin, Users: list("karel")}, when{}, true, false},
		{when{Protocols: admin}, when{Users: list("admin:jana")}, true, false},
		{when{Protocols: admin, Users: list("k*")}, when{}, true, false},
		{when{Protocols: admin, Users: list("eva")}, when{}, false, true},
		{when{Protocols: admin, Offices: list("praha")}, when{}, false, true},
		{when{Protocols: admin}, when{Groups: list("contractors")}, false, false},
	} {
		c := newCompany(t)
		t.Log(c.deny(row.conditions, row.exceptions).Description)
		c.expect(row.jana, "admin=jana")
		c.expect(row.karel, "admin=karel")
	}
}

func TestRulesFollowChangesOfGroupsAndNetworks(t *testing.T) {
	c := newCompany(t)
	c.deny(when{Groups: list("contractors")}, when{Networks: list("offices")})
	if first := c.current(); c.current() != first {
		t.Error("the rules were compiled twice for one state")
	}
	c.expect(true, "")
	inner := c.ids["eva"]
	for range 2 * domain.MaxDepth { // deeper than mail is routed
		g := domain.Group{ID: identity.NewID(), Members: []domain.Target{{ID: inner}}}
		g.Address, inner = "g"+g.ID.String()+"@company.test", g.ID
		c.apply(&domain.PutGroup{Group: g})
	}
	c.apply(&domain.ChangeMembers{Group: c.ids["agency"], Add: []domain.Target{{ID: inner}}})
	c.expect(false, "")
	c.define("offices", "203.0.113.0/24")
	c.expect(true, "")
	c.expect(false, "from=10.0.0.1")
}

func TestOfficesNetworkIsPrivateUntilDefined(t *testing.T) {
	c := newCompany(t)
	check := func(isOffice bool, addresses ...string) {
		t.Helper()
		for _, text := range addresses {
			if c.IsOfficeNetwork(c.attempt("from="+text)) != isOffice {
				t.Errorf("IsOfficeNetwork(%s) is not %v", text, isOffice)
			}
		}
	}
	check(true, "10.1.1.1", "172.31.0.1", "192.168.0.1", "127.0.0.1", "169.254.0.1", "::1", "fd12::1", "fe80::1%eth0", "::ffff:10.0.0.1")
	check(false, "172.32.0.1", "203.0.113.7", "2001:db8::1", "unknown")
	c.define("offices", "203.0.113.0/24")
	check(true, "203.0.113.7")
	check(false, "10.1.1.1", "127.0.0.1")
	c.must(errorOf(c.removeNetwork(t.Context(), "offices")))
	check(true, "10.1.1.1")
}

func TestOnlyEnabledRulesDependOnTime(t *testing.T) {
	c := newCompany(t)
	c.add(newRule{Action: "deny", Disabled: true, Except: when{Times: list("sat")}})
	if c.DependsOnTime() || c.HasEnabledRules() {
		t.Error("a disabled rule counts")
	}
	c.must(errorOf(c.changeRule(t.Context(), apitypes.AccessRuleChange{Rule: "1", Disabled: new(false)})))
	if !c.DependsOnTime() || !c.HasEnabledRules() {
		t.Error("an enabled rule does not count")
	}
}
