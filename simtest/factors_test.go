package simtest

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestBranchOnlyHomeChecksCodesWhileCutOff(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq, praha := w.Office("hq"), w.Office("praha") // praha is branch-only
		hq.enableWeb()
		praha.enableWeb()
		w.setTwoFactor("optional", 0)
		app := hq.newBrowser().enroll("plzen")
		hq.newBrowser().enterPassword("plzen").submit("Verify", "code", app.recoveryCodes[0]).expect(settingsPage)
		if _, err := api.MoveMailbox.Call(Ctx(), hq.API(), apitypes.MoveRequest{User: "plzen@" + Domain, To: "praha"}); err != nil {
			t.Fatal(err)
		}
		w.Until("the mailbox has moved", time.Minute, func() bool { return w.lastMove(t, "plzen").State == apitypes.MoveDone && w.Equal() })
		time.Sleep(time.Second) // praha fetches the secrets by itself
		w.Cut("praha").FromAll()
		restart := func() {
			praha.Kill()
			praha.Start()
			w.Until("praha serves", time.Minute, func() bool { return praha.Status().State == serving })
		}
		enter := func(at *Office, code string) *formBrowser {
			return at.newBrowser().enterPassword("plzen").submit("Verify", "code", code)
		}
		restart()
		enter(praha, app.recoveryCodes[0]).expect("already been used")
		enter(praha, app.recoveryCodes[1]).expect(settingsPage)
		code := app.nextCode()
		enter(praha, code).expect(settingsPage)
		restart()
		enter(praha, code).expect("already been used")
		enter(praha, app.recoveryCodes[1]).expect("already been used")

		// The used recovery code reaches the domain state without another sign-in.
		w.HealAll()
		time.Sleep(2 * time.Minute)
		praha.Stop()
		enter(hq, app.recoveryCodes[1]).expect("already been used")
	})
}

func TestAdministratorsSecondStep(t *testing.T) {
	runMesh(t, []string{"hq", "praha"}, func(t *testing.T, w *World) {
		const accountPage, adminForm, newPassword = "Administrator admin", `action="/login"`, "another long password"
		hq, praha := w.Office("hq"), w.Office("praha")
		hq.enableWeb()
		praha.enableWeb()
		password := testPassword
		enterPassword := func(at *Office, form string) *formBrowser {
			b := at.newBrowser()
			b.from = officeClient
			return b.open(form, url.Values{"name": {"admin"}, "password": {password}, "next": {"/account"}})
		}
		expectAPI := func(b *formBrowser, want int) {
			t.Helper()
			if got := b.open("/api/v1/status", nil).status; got != want {
				t.Fatalf("API status %d, want %d", got, want)
			}
		}
		passwordOnly := enterPassword(hq, "/login").expect(accountPage)
		w.setTwoFactor("required", 7)
		enterPassword(hq, "/login").expect("Set up two-factor authentication by")
		w.setTwoFactor("optional", 0)
		w.setTwoFactor("required", 0)
		expectAPI(passwordOnly, http.StatusForbidden)

		b := enterPassword(hq, "/login").expect("Choose a method")
		app := b.setUpApp("admin")
		expectAPI(b, http.StatusOK)
		b.open("/account", nil).expect(`href="/account/two-factor"`).open("/account/two-factor", nil).expect("10 unused recovery codes")
		w.Until("all offices know the factor", 10*time.Second, w.Equal)

		pending := enterPassword(praha, "/me/login").expect(secondStepPage)
		ticket, code := pending.ticket(), app.nextCode()
		praha.newBrowser().open("/me/two-factor/verify", url.Values{"ticket": {ticket}, "code": {code}}).expect("sign-in has expired")
		farAway := praha.newBrowser().open("/account/two-factor/verify", url.Values{"ticket": {ticket}, "code": {code}})
		if farAway.status != http.StatusForbidden {
			t.Errorf("second step from outside the administrators' networks: %d", farAway.status)
		}
		expectAPI(pending.submit("Verify", "code", code, "trust", "yes"), http.StatusOK)
		enterPassword(hq, "/login").submit("Verify", "code", code).expect("already been used")
		signInAgain := func(b *formBrowser) *formBrowser {
			return b.open("/logout", url.Values{}).open("/login", url.Values{"name": {"admin"}, "password": {password}, "next": {"/account"}})
		}
		signInAgain(pending).expect(accountPage)

		hq.Stop()
		hq.Start()
		w.Until("hq serves", time.Minute, func() bool { return hq.Status().State == serving && w.Equal() })
		b.open("/account", nil).expect(accountPage)
		passwordOnly.open("/account", nil).expect(adminForm)

		// A new password keeps this session and its factor, but ends the trust in computers.
		b.submit("Change password", "old", password, "new", newPassword, "again", newPassword)
		expectAPI(b, http.StatusOK)
		password = newPassword
		w.Until("all offices know the password", 10*time.Second, w.Equal)
		expectAPI(signInAgain(pending).expect(secondStepPage).submit("Verify", "code", app.recoveryCodes[0]), http.StatusOK)

		// Removing the factors ends all other sessions, although the password is enough again.
		w.setTwoFactor("optional", 0)
		b.open("/account/two-factor/change", url.Values{"action": {"turn-off"}, "password": {password}}).expect("now off")
		w.Until("all offices know the change", 10*time.Second, w.Equal)
		expectAPI(b, http.StatusOK)
		expectAPI(pending, http.StatusForbidden)
	})
}
