package processes

import (
	"os"
	"path/filepath"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

// PICTURES=directory saves screenshots.
func TestPartSignInHistoryAndSigningOut(t *testing.T) {
	t.Parallel()
	f, b := newPageFixture(t), browsertest.Start(t)
	audit := func(name string) {
		t.Helper()
		for _, screen := range []struct {
			width string
			use   func()
		}{{"390", b.Phone}, {"1280", b.Desktop}} {
			screen.use()
			if dir := os.Getenv("PICTURES"); dir != "" {
				b.Screenshot(filepath.Join(dir, name+"-"+screen.width+".png"))
			}
			b.Audit()
		}
	}
	f.commands("user app-password add " + f.user.Address + " Laptop")
	f.signIn(b)
	f.signIn(b) // the first session stays open
	b.Open(f.origin + "/me")
	b.ClickText(".index a", "Security")
	b.Click("#sign-ins a")
	b.WaitText("#browsers", "this browser")
	audit("own-sign-ins")
	b.Click("#browsers button")
	b.WaitText(".done", "signed out")
	b.WaitGone("#browsers button")

	admin := f.State().Admin
	b.Open(f.origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.ClickText("nav a", "Security")
	b.ClickText(".page-tabs a", "Sign-in history")
	b.WaitText("#sign-ins", f.user.Address)
	audit("history")
	b.Fill("[name=from]", "203.0.113.0/24\n")
	b.WaitText("#sign-ins", "No sign-ins were found.")

	b.Open(f.origin + "/people/edit?address=" + f.user.Address)
	b.WaitText("#browsers", "Chrome")
	b.Click("#sign-in dt")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "user-1280.png"))
	}
	b.Click("#app-passwords button")
	b.WaitText("#app-passwords", "None")
	b.ClickText("#sign-in button", "Sign out everywhere")
	b.WaitText("main", "The password and app passwords keep working")
	b.ClickText("main button", "Sign out everywhere")
	b.WaitText("#browsers", "None")
	b.CheckErrors()
}
