package processes

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/mesh/directory/slapdtest"
)

// The pages are proxied from the user's home, so they run under the stricter content security policy.
func TestPartAppPasswordIsCreatedScannedAndRevoked(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	front, user := m.Node("hq"), m.User("plzen", 0)
	f := &pageFixture{Mesh: m, t: t, user: user, origin: "https://" + net.JoinHostPort(front.Address, strconv.Itoa(front.Ports.HTTPS))}
	b := browsertest.Start(t)
	audit := func(page string) {
		t.Helper()
		for _, size := range []struct {
			name string
			set  func()
		}{{"390", b.Phone}, {"1280", b.Desktop}} {
			if size.set(); os.Getenv("PICTURES") != "" {
				b.Screenshot(filepath.Join(os.Getenv("PICTURES"), "apppasswords-"+page+"-"+size.name+".png"))
			}
			b.Audit()
		}
	}
	f.signIn(b)
	b.Open(f.origin + "/me")
	b.Fill("#phone-setup [name=name]", "Eva's iPhone")
	b.ClickText("button", "Show QR code")
	b.WaitVisible(".app-password button")
	password := b.Text(".app-password code")
	b.Reload()
	b.WaitText(".app-password code", password)
	b.Click(".app-password button")
	b.WaitText(".app-password button", "Copied")
	audit("new")
	if err := m.logsIn(user.Address, password, "hq"); err != nil {
		t.Fatal(err)
	}

	b.Open(browsertest.Eval[string](b, `document.querySelector(".qr").dataset.url`))
	b.Wait(`location.hash === ""`)
	b.Reload()
	audit("scan")
	b.ClickText("button", "Continue")
	b.WaitText(".app-password code", password)
	audit("phone")

	b.Open(f.origin + "/me/app-passwords?next=/me")
	b.WaitText(".app-password-row", "IMAP")
	audit("list")
	b.Click(".app-password-row button")
	b.WaitText(".done", "has been revoked")
	if m.Barrier("plzen"); m.logsIn(user.Address, password, "hq") == nil {
		t.Error("the revoked password still signs in")
	}
}

// checkAppPasswordsStayOutOfDirectory makes a revoked app password a user's directory password. If an office passed it on,
// the user would be signed in.
func checkAppPasswordsStayOutOfDirectory(t *testing.T, m *Mesh, s *slapdtest.Slapd, uid string) {
	address := uid + "@company.test"
	password := regexp.MustCompile(`([a-z]{4}-){5}[a-z]{4}`).FindString(m.typed("hq", "", "user", "app-password", "add", address, "Phone"))
	expect := func(what, password string, want bool) {
		t.Helper()
		for _, office := range []string{"hq", "plzen"} {
			if err := m.logsIn(address, password, office); (err == nil) != want {
				t.Errorf("%s at %s: got the error %v", what, office, err)
			}
		}
	}
	setDirectoryPassword := func(password string) {
		s.Change(fmt.Sprintf("dn: uid=%s,ou=Plzen,%s\nchangetype: modify\nreplace: userPassword\nuserPassword: %s\n\n",
			uid, slapdtest.Base, password))
	}
	expect("the app password", password, true)
	m.typed("hq", "", "user", "app-password", "remove", address, "Phone")
	setDirectoryPassword(password)
	expect("the revoked app password", password, false)
	setDirectoryPassword(password + "x")
	expect("a similar directory password", password+"x", true)
}
