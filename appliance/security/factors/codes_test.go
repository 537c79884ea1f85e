package factors

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors/factorstest"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// The vectors are the last six digits of the SHA-1 rows in RFC 6238 appendix B.
func TestRFC6238Vectors(t *testing.T) {
	x := seed("12345678901234567890")
	for seconds, code := range map[int64]string{59: "287082", 1111111109: "081804", 1111111111: "050471", 1234567890: "005924",
		2000000000: "279037", 20000000000: "353130"} {
		if got := factorstest.Code(x.secret(), time.Unix(seconds, 0)); got != code {
			t.Errorf("test app at %d: %s, want %s", seconds, got, code)
		}
		for drift, isValid := range map[int64]bool{-30: true, 0: true, 30: true, 60: false, -60: seconds < 60} {
			if step := x.matchStep(code, time.Unix(seconds+drift, 0)); seconds+drift > 0 && (step == seconds/30) != isValid {
				t.Errorf("code of %d, %d s later: step %d", seconds, drift, step)
			}
		}
	}
}

// Enrolled apps and printed codes stop working if the derivation changes. The values were computed with Python's hmac.
func TestDerivationIsStable(t *testing.T) {
	ref := seedRef{credentials.Account{ID: mesh.ID{1}}, forAuthenticator, []byte{1, 2, 3}}
	x := seed(mac(bytes.Repeat([]byte{7}, keyBytes), string(ref.id())))
	got := []string{string(ref.id()), x.secret(), x.recoveryCode(0), x.recoveryCode(9)}
	want := []string{"authenticator/user/01000000000000000000000000000000/010203", "KJWQ26KXY6NHU6BMQMUMQWPTS6RFEDP7",
		"tbb0zrbfpe0m", "dewwh5t5cgz3"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStoredFormats(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		c.moveEva(c.shop)
		a := c.shop.enroll(c.eva)
		c.shop.keepSeeds(t.Context())
		c.shop.expect(c.eva, a.wrong(), "factors.wrong")
		c.shop.expect(c.eva, a.recoveryCodes[1], "")
		quote := func(v any) string { b, _ := json.Marshal(v); return string(b) }
		recovery := `{"nonce":` + quote(c.eva.Factors(c.State).Recovery.Nonce) + `,"used":2}`
		for key, want := range map[string]string{
			"rules/" + mesh.MailboxID{1}.String() + "/factors/usage": `{"version":1,"step":31556160,"recovery":` + recovery +
				`,"guesses":{"nonce":` + quote(a.Nonce) + `,"count":1,"since":946684800,"last":946684800}}`,
			"factors/unreported/user/" + c.eva.ID.String(): `{"account":{"id":` + quote(c.eva.ID) + `},"recovery":` + recovery + `}`,
		} {
			if got, err := c.shop.node.Rows.Get(key); string(got) != want {
				t.Errorf("%s:\n%s (%v), want\n%s", key, got, err, want)
			}
		}
		want := `{"version":1,"seeds":{"authenticator/user/` + c.eva.ID.String() + "/" + hex.EncodeToString(a.Nonce) + `":"`
		if !strings.HasPrefix(c.shop.seedFile(), want) {
			t.Errorf("file %s, want %s…", c.shop.seedFile(), want)
		}
	})
}

func TestEnrollment(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		var wg sync.WaitGroup
		var fromPraha Enrollment
		wg.Go(func() { fromPraha, _ = c.praha.BeginAuthenticator(t.Context(), c.admin) })
		e, err := c.hq.BeginAuthenticator(t.Context(), c.eva)
		if wg.Wait(); err != nil || !isCurrent(c.State, e.Nonce) || !isCurrent(c.State, fromPraha.Nonce) {
			t.Fatalf("two first enrollments did not get the same key: %v", err)
		}
		if !strings.HasPrefix(e.URL, "otpauth://totp/company.test:eva@company.test?") || !strings.Contains(e.URL, "secret="+e.Secret) {
			t.Errorf("URL %s", e.URL)
		}
		if again, _ := c.hq.PendingAuthenticator(c.eva, e.Nonce); again.Secret != e.Secret {
			t.Error("the pending enrollment cannot be shown again")
		}
		if _, ok := c.hq.PendingAuthenticator(c.admin, e.Nonce); ok {
			t.Error("another account sees the pending enrollment")
		}
		if _, err := c.hq.ConfirmAuthenticator(t.Context(), c.eva, e.Nonce, app{Enrollment: e}.wrong()); errorCode(err) != "factors.wrong" {
			t.Errorf("wrong first code: %v", err)
		}
		time.Sleep(pendingLifetime)
		if _, err := c.hq.ConfirmAuthenticator(t.Context(), c.eva, e.Nonce, app{Enrollment: e}.next()); errorCode(err) != "factors.expired" {
			t.Errorf("late first code: %v", err)
		}
		a := c.hq.enroll(c.eva)
		if _, ok := c.hq.PendingAuthenticator(c.eva, a.Nonce); ok {
			t.Error("the public nonce of a stored authenticator reveals its secret")
		}
		c.hq.expect(c.eva, factorstest.Code(a.Secret, time.Now()), "factors.used")
		c.praha.cut(true)
		if _, err := c.praha.BeginAuthenticator(t.Context(), c.eva); errorCode(err) != "factors.unavailable" {
			t.Errorf("without a master: %v", err)
		}
	})
}

func TestCodeWorksOnce(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		for _, account := range []credentials.Account{c.eva, c.admin} {
			a := c.hq.enroll(account)
			earlier, code := a.next(), a.next()
			var accepted atomic.Int32
			var wg sync.WaitGroup
			for range 4 {
				wg.Go(func() {
					if factor, _ := c.hq.Verify(t.Context(), signin.Attempt{Account: account}, code[:3]+" "+code[3:]); factor == signin.Code {
						accepted.Add(1)
					}
				})
			}
			if wg.Wait(); accepted.Load() != 1 {
				t.Fatalf("%d of 4 concurrent uses were accepted", accepted.Load())
			}
			c.hq.restart()
			c.hq.expect(account, code, "factors.used")
			c.hq.expect(account, earlier, "factors.used")
			c.praha.expect(account, code, "factors.used")

			code = a.next()
			c.praha.expect(account, code, "")
			c.hq.expect(account, code, "factors.used")
			c.shop.expect(account, a.next(), "factors.unavailable")
		}

		// Another candidate checks codes while the home is cut off, and remembers them after a failover.
		a := c.hq.enroll(c.eva)
		code := a.next()
		c.hq.cut(true)
		c.praha.expect(c.eva, code, "")
		c.moveEva(c.praha)
		c.praha.expect(c.eva, code, "factors.used")
	})
}

func TestGuessingBlocksOnlyCodes(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		a := c.hq.enroll(c.eva)
		for range freeGuesses {
			c.hq.expect(c.eva, a.wrong(), "factors.wrong")
		}
		c.hq.expect(c.eva, a.next(), "") // which does not clear the count
		c.hq.expect(c.eva, a.wrong(), "factors.wait")
		c.hq.restart()
		c.hq.expect(c.eva, a.next(), "factors.wait")
		c.hq.expect(c.eva, a.recoveryCodes[0], "")
		time.Sleep(firstWait)
		if _, err := c.hq.Verify(t.Context(), signin.Attempt{Account: c.eva}, a.wrong()); !strings.Contains(err.Error(), "in 2 minutes") {
			t.Errorf("second wait: %v", err)
		}
		time.Sleep(2 * firstWait)
		c.hq.expect(c.eva, a.next(), "")
		if len(c.messages) != 1 || !strings.Contains(c.messages[0], "203.0.113.7") || len(c.failures) != freeGuesses+3 {
			t.Errorf("messages %q, failures %v", c.messages, c.failures)
		}
		c.hq.expect(c.eva, a.wrong(), "factors.wait")
		c.hq.expect(c.eva, c.hq.enroll(c.eva).next(), "")
	})
}

// DESIGN.md states this bound.
func TestGuessesInAYear(t *testing.T) {
	for _, pause := range []time.Duration{time.Minute, 7 * time.Hour, 25 * time.Hour, 9 * 24 * time.Hour} {
		var g guesses
		start, total := time.Unix(1e9, 0), 0
		for now := start; now.Sub(start) < 365*24*time.Hour; now = now.Add(pause) {
			for g.advance(nil, now); g.wait(now) == 0; total++ {
				g.fail(now)
			}
		}
		if t.Log(pause, total); total > 747 {
			t.Errorf("%d guesses with pauses of %v", total, pause)
		}
	}
}

func TestWaitSurvivesAClockThatIsSetBack(t *testing.T) {
	var g guesses
	now := time.Unix(2e9, 0)
	for range freeGuesses + 1 {
		g.fail(now)
	}
	now = now.AddDate(-5, 0, 0)
	if g.advance(nil, now); g.wait(now) != firstWait {
		t.Errorf("wait %v", g.wait(now))
	}
}

func TestRecoveryCodeWorksOnceAndWithoutAMaster(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		c.moveEva(c.praha)
		a := c.praha.enroll(c.eva)
		c.praha.cut(true)
		c.praha.expect(c.eva, "0000-0000-0000", "factors.wrong")
		c.praha.expect(c.eva, strings.NewReplacer("-", " ", "0", "O", "1", "l").Replace(strings.ToUpper(a.recoveryCodes[3])), "")
		if c.praha.reportRecoveryCodes(t.Context()) {
			t.Error("the report is not retried")
		}
		c.praha.restart()
		c.praha.expect(c.eva, a.recoveryCodes[3], "factors.used")
		if left := c.praha.RecoveryCodesLeft(c.eva); left != 9 || len(a.recoveryCodes) != 10 {
			t.Errorf("%d codes left", left)
		}
		c.praha.cut(false)
		if !c.praha.reportRecoveryCodes(t.Context()) || c.eva.Factors(c.State).Recovery.Used != 1<<3 {
			t.Errorf("domain state: %+v", c.eva.Factors(c.State).Recovery)
		}
		c.praha.cut(true)
		if !c.praha.reportRecoveryCodes(t.Context()) {
			t.Error("the report is repeated")
		}
		c.hq.expect(c.eva, a.recoveryCodes[3], "factors.used")

		c.praha.cut(false)
		b := c.praha.enroll(c.eva)
		c.praha.expect(c.eva, a.recoveryCodes[0], "factors.wrong")
		c.praha.expect(c.eva, b.recoveryCodes[3], "")
	})
}

func TestBranchOnlyOfficeGetsOnlyItsUsersSeeds(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		ctx := t.Context()
		a, admins := c.hq.enroll(c.eva), c.hq.enroll(c.admin)
		expectRefused := func(what string, refs ...seedRef) {
			t.Helper()
			if got := c.shop.fetch(ctx, refs); len(got) > 0 {
				t.Errorf("the office got the seed of %s", what)
			}
		}
		expectRefused("another office's user", seedRef{c.eva, forAuthenticator, a.Nonce})
		for _, account := range []credentials.Account{c.eva, c.admin} {
			if _, err := c.shop.BeginAuthenticator(ctx, account); err == nil {
				t.Errorf("the office enrolls %+v", account)
			}
		}
		next := use{Account: c.eva, Step: time.Now().Unix()/stepSeconds + 1}
		if _, err := spendCall.Do(ctx, c.shop.h.Offices, c.hq.node.ID, next); !errors.Is(err, peer.ErrForbidden) {
			t.Error("the office spends another office's codes")
		}

		c.moveEva(c.shop)
		expectRefused("an administrator", seedRef{c.admin, forAuthenticator, admins.Nonce},
			seedRef{credentials.Account{ID: c.eva.ID, IsAdmin: true}, forAuthenticator, a.Nonce})
		expectRefused("a future enrollment", seedRef{c.eva, forAuthenticator, append(bytes.Clone(a.Nonce), 1)})
		c.shop.cut(true)
		c.shop.expect(c.eva, a.next(), "factors.unavailable")
		if c.shop.keepSeeds(ctx) {
			t.Error("the fetch is not retried")
		}
		c.shop.cut(false)
		c.shop.keepSeeds(ctx)
		c.shop.cut(true)
		c.shop.restart()
		c.shop.expect(c.eva, a.next(), "")
		c.shop.expect(c.eva, a.recoveryCodes[0], "")

		c.must(c.shop.node.Env.Files.Write("/data/factors.json", []byte("damaged"), 0o600))
		c.shop.cut(false)
		c.shop.restart()
		c.shop.expect(c.eva, a.next(), "")

		c.shop.keepSeeds(ctx)
		c.moveEva(c.hq)
		if c.shop.keepSeeds(ctx); c.shop.seedFile() != `{"version":1,"seeds":{}}` {
			t.Errorf("after the user has left: %s", c.shop.seedFile())
		}
	})
}

func TestReplaceKeyInvalidatesAllCodes(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		if c.must(c.praha.ReplaceKey(t.Context())); len(c.State.Settings().Secrets) > 0 {
			t.Error("a company without codes got a key")
		}
		c.moveEva(c.shop)
		a := c.shop.enroll(c.eva)
		c.shop.keepSeeds(t.Context())
		c.must(c.praha.ReplaceKey(t.Context()))
		for _, o := range []*office{c.shop, c.hq} {
			o.expect(c.eva, a.next(), "factors.outdated")
			o.expect(c.eva, a.recoveryCodes[0], "factors.outdated")
		}
		if !IsOutdated(c.State, c.eva) || IsOutdated(c.State, c.admin) || c.hq.RecoveryCodesLeft(c.eva) != 0 {
			t.Error("the wrong accounts are reported as outdated")
		}
		c.shop.expect(c.eva, c.shop.enroll(c.eva).next(), "")
	})
}
