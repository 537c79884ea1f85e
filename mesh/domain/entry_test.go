package domain

import "testing"

func TestEntriesTellWhoseAccessWasWithdrawn(t *testing.T) {
	for _, address := range []string{
		"alice@company.com", `"log-in (now off)"@company.com`, `"a of user bob@company.com"@company.com`, `"a of user "@company.com`,
	} {
		r := founded(t)
		user := r.user(10, address)
		r.user(11, "bob@company.com")
		start := r.index
		expect := func(b Body, disables, withdraws bool) {
			t.Helper()
			r.do(b)
			entries, _ := r.m.CommandsSince(r.index - 1)
			e := entries[0]
			if got := e.DisabledUser(); got != yesNo(disables, address, "") {
				t.Errorf("%q has disabled %q", e.Text, got)
			}
			if e.WithdrawsAccess(address) != withdraws || e.WithdrawsAccess("") != withdraws || e.WithdrawsAccess("bob@company.com") {
				t.Errorf("%q (%v): want a withdrawal for %s alone: %v", e.Text, e.Res.Code, address, withdraws)
			}
		}

		expect(&UpdateUser{User: user, Name: p(disabledText), Attributes: map[string]string{"note." + disabledText: "x"}}, false, false)
		expect(&UpdateUser{User: user, Disabled: p(true)}, true, true)
		expect(&UpdateUser{User: user, Disabled: p(true)}, false, false)
		expect(&UpdateUser{User: user, Disabled: p(false), Address: p("former@company.com")}, false, false)

		// The text of a change to everything is abbreviated.
		expect(&UpdateUser{User: user, Disabled: p(true), Address: &address, Aliases: &[]string{"al@company.com"}, Name: p("Alice"),
			SendAs: &[]string{"bob@company.com"}, Quota: p(int64(1 << 30)), Attributes: map[string]string{"a": "x", "b": "x"}}, true, true)
		expect(&UpdateUser{User: user, Disabled: p(false)}, false, false)
		expect(&UpdateUser{User: user, Disabled: p(true), Attributes: map[string]string{"a of user bob@company.com": "x"}}, true, true)
		if since := r.m.UsersSince(start); len(since) != 1 || since[0].User.ID != user || !since[0].IsOnlyDisabled {
			t.Errorf("%s: the users since are %+v", address, since)
		}

		expect(&UpdateUser{User: user, Attributes: map[string]string{"b": ""}}, false, false)
		if last, _ := r.m.CommandsSince(r.index - 1); last[0].UserWithChanged("b") != address || last[0].UserWithChanged("a") != "" {
			t.Errorf("%q has not changed only the attribute b of %s", last[0].Text, address)
		}

		expect(&SetPassword{User: user}, false, true)
		expect(&DeleteUser{User: user}, false, true)
		expect(&DeleteUser{User: user}, false, false) // refused
	}
}
