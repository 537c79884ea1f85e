package simtest

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
)

func TestSignOutEverywhereEndsSessionsAtAllOffices(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const address = "plzen@" + Domain
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hq.enableWeb()
		plzen.enableWeb()

		// A user signs out one of her browsers from another.
		lost, kept := plzen.signIn("plzen"), hq.newBrowser().enterPassword("plzen")
		kept.open("/me/sign-ins", nil).expect("this browser").submit(`name="session"`).expect("The browser was signed out.")
		if status := lost.status(hq, "/me", nil); status != http.StatusSeeOther {
			t.Errorf("the browser that was signed out gets status %d", status)
		}

		ended := make(chan bool, 6)
		for _, o := range w.Offices {
			stream := kept.session().request(o, "/webmail/events", nil)
			defer stream.Body.Close()
			imap, err := w.LogInAs(o.Name, "plzen", testPassword)
			must(err)
			defer imap.Close()
			smtp, err := w.smtp(o.Name, 587, address, testPassword)
			must(err)
			defer smtp.close()
			go func() { io.Copy(io.Discard, stream.Body); ended <- true }()
			go func() { <-imap.Closed(); ended <- true }()
			go func() { io.Copy(io.Discard, smtp.r); ended <- true }()
		}
		if time.Sleep(time.Second); len(ended) > 0 {
			t.Fatal("a session ended too early")
		}
		second := time.Now().Truncate(time.Second).Add(time.Second)
		time.Sleep(time.Until(second))
		must(api.SignOutEverywhere.Do(Ctx(), hq.API(), address))
		w.Until("the home knows of the sign-out", time.Second, w.Equal)
		again := hq.newBrowser().enterPassword("plzen").expect(settingsPage)
		if time.Since(second) >= time.Second {
			t.Fatal("the new session did not begin in the second of the sign-out")
		}
		if time.Sleep(time.Until(second.Add(2 * time.Second))); len(ended) != cap(ended) {
			t.Errorf("%d of %d sessions ended", len(ended), cap(ended))
		}
		kept.open("/me", nil).expect(signInPage)
		if got, err := api.UserSessions.Call(Ctx(), hq.API(), address); err != nil || len(got.Sessions) != 1 {
			t.Errorf("got %+v, %v", got, err)
		}

		other := plzen.signIn("plzen")
		again.open("/me/sign-ins?everywhere=ask", nil).submit("Sign out everywhere").expect(signInPage)
		if status := other.status(plzen, "/me", nil); status != http.StatusSeeOther {
			t.Errorf("after the user has signed out everywhere, another browser gets status %d", status)
		}
	})
}

func TestSignInHistoryOfABranchOnlyHome(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const address = "praha@" + Domain
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		hq, praha := w.Office("hq"), w.Office("praha")
		praha.enableWeb() // signs in
		history := func(at *Office, q apitypes.SignInSearch) string {
			t.Helper()
			list, err := api.SearchSignIns.Call(Ctx(), at.API(), q)
			must(err)
			var lines []string
			for _, x := range list.SignIns {
				lines = append(lines, strings.TrimSpace(fmt.Sprint(x.Office, " ", x.Protocol, " ", x.Outcome, " ", x.Count, " ", x.Via)))
			}
			return strings.Join(append(lines, list.Unreachable...), "; ")
		}
		phone, err := api.CreateAppPassword.Call(Ctx(), hq.API(), apitypes.AppPasswordRequest{Address: address, Name: "Phone"})
		must(err)
		w.Until("all offices know the app password", 10*time.Second, w.Equal)
		for range 3 {
			c, err := w.LogInAs("plzen", "praha", phone.Password)
			must(err)
			c.Close()
		}

		praha.Stop()
		c, err := w.smtp("hq", 587, address, phone.Password)
		must(err)
		c.close()
		if _, err := w.smtp("hq", 587, address, "wrong"); err == nil {
			t.Fatal("a wrong password was accepted")
		}
		mine := apitypes.SignInSearch{Account: "praha"}
		const atHQ = "hq submission wrong-password 1; hq submission success 1; "
		if got := history(hq, mine); got != atHQ+"praha" {
			t.Errorf("while the home is down: %s", got)
		}
		praha.Start()
		w.Until("praha serves", time.Minute, func() bool { return praha.Status().State == serving && w.Equal() })
		for _, o := range []*Office{hq, praha} {
			w.Until("all offices respond", time.Minute, func() bool { return strings.Count(history(o, mine), "success") >= 3 })
			if got := history(o, mine); got != atHQ+"praha imap success 3 plzen; praha web success 1" {
				t.Errorf("after the restart, at %s: %s", o.Name, got)
			}
		}
		if got := history(praha, apitypes.SignInSearch{Protocol: "submission"}); got != "" {
			t.Errorf("a branch-only office sees other offices' entries: %s", got)
		}
		praha.newBrowser().enterPassword("praha").open("/me/sign-ins", nil).expect("Wrong password").expect("App password “Phone”")
		_, revoked, err := credentials.NewAppPassword(rand.Reader, mesh.ID{}, "lost", time.Now())
		must(err)
		if _, err := w.LogInAs("praha", "praha", revoked); err == nil {
			t.Fatal("an unknown app password was accepted")
		}
		praha.newBrowser().enterPassword("praha").open("/me/sign-ins", nil).expect("Revoked or unknown app password")
		forged := url.Values{"session": {strings.Repeat("0", 32)}}
		praha.newBrowser().enterPassword("praha").open("/me/sign-ins/end", forged).expect("already ended")

		protocols := func() []string {
			list, err := api.AppPasswords.Call(Ctx(), hq.API(), address)
			if must(err); list.AppPasswords[0].LastUsed == nil {
				return nil
			}
			return list.AppPasswords[0].LastUsed.Protocols
		}
		must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: address, To: "plzen"}))
		w.Until("the mailbox has moved", time.Minute, func() bool { return new(w.lastMove(t, "praha")).IsFinished() })
		praha.Stop()
		if got := protocols(); !slices.Equal(got, []string{"imap", "submission"}) {
			t.Errorf("without the former home, the app password was used for %q", got)
		}
	})
}
