package factors

import (
	"errors"
	"testing"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
)

func TestOnlyADeletedAccountsUsageIsForgotten(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		deleted := []credentials.Account{{ID: mesh.ID{7}}, {ID: mesh.ID{8}, IsAdmin: true}}
		existing := []credentials.Account{c.eva, c.admin}
		for _, account := range append(deleted, existing...) {
			c.must(c.praha.update(t.Context(), account, func(u *usage) { u.Step = 1 }))
		}
		expectRows := func(accounts []credentials.Account, want bool) {
			t.Helper()
			for _, account := range accounts {
				if row, err := c.praha.node.Rows.Get(officePrefix + accountKey(account)); err != nil || (row != nil) != want {
					t.Errorf("%s has the row %q (%v), want one: %v", accountKey(account), row, err, want)
				}
			}
		}
		c.praha.cut(true)
		if c.praha.forgetDeletedAccounts(t.Context()) {
			t.Error("an office that may be behind does not try again")
		}
		expectRows(deleted, true)
		c.praha.cut(false)
		if !c.praha.forgetDeletedAccounts(t.Context()) {
			t.Error("the task is not done")
		}
		expectRows(deleted, false)
		expectRows(existing, true)
	})
}

func TestGuessesAtSeveralOfficesShareOneLimit(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		for i, account := range []credentials.Account{c.eva, c.admin} {
			a := c.hq.enroll(account)
			code := a.next()
			for n := range freeGuesses {
				[]*office{c.praha, c.hq}[n%2].expect(account, a.wrong(), "factors.wrong")
			}
			c.praha.expect(account, a.wrong(), "factors.wait")
			c.hq.expect(account, code, "factors.wait")
			c.praha.expect(account, code, "factors.wait")
			if len(c.messages) != i+1 {
				t.Errorf("the owners got the messages %q", c.messages)
			}
			time.Sleep(firstWait)
			c.praha.expect(account, a.next(), "")
		}
		wrong := guess{c.eva, c.eva.Factors(c.State).Authenticator.Nonce, true}
		if _, err := guessCall.Do(t.Context(), c.shop.h.Offices, c.hq.node.ID, wrong); !errors.Is(err, peer.ErrForbidden) {
			t.Error("a branch-only office can use up the guesses of another office's user")
		}
	})
}
