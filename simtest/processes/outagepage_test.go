package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
)

// A user at plzen invites a colleague at hq with a file. Then plzen fails, and her browser leads her to hq.
func TestPartBrowserFindsAnotherOffice(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	for _, args := range [][]string{{"replica", "on"}, {"replica", "set", "plzen", "--to", "hq"}} {
		if out, err := m.Command(append(args, "--socket", m.Node("hq").ControlSocket)...); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	user := m.User("plzen", 0)
	guest := m.User("hq", 0)
	_, domain, _ := strings.Cut(user.Address, "@")
	host := func(office string) string { return fmt.Sprintf("%s.%s:%d", office, domain, m.Node(office).Ports.HTTPS) }
	var rules []string
	for _, office := range []string{"hq", "plzen", "praha"} {
		rules = append(rules, fmt.Sprintf("MAP %s.%s %s", office, domain, m.Node(office).Address))
	}
	client := m.visitor(t, "plzen")
	client.logIn(user)
	m.WaitFor("plzen gives out the address of hq", time.Minute, func() bool {
		return strings.Contains(client.ask("GET", "/me", "", nil), host("hq")+"/webmail")
	})

	v := outageVisitor{Browser: browsertest.StartWithHosts(t, strings.Join(rules, ",")), width: "1280"}
	signIn := func(address, password string) {
		v.Fill("[name=name]", address)
		v.Fill("[name=password]", password+"\n")
		v.WaitVisible(".who")
	}
	agenda := filepath.Join(t.TempDir(), "agenda.txt")
	content := strings.Repeat("0123456789", 50<<10)
	if err := os.WriteFile(agenda, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	day := time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	v.Open("https://" + host("plzen") + "/calendar/event?title=Budget&day=" + day + "&guest=" + guest.Address)
	signIn(user.Address, user.Password)
	v.Fill("[name=call]", "meet.jit.si/budget")
	v.ChooseFiles("#attachments button", agenda)
	v.WaitText("#attachments", "agenda.txt")
	v.Click("[value=save]")
	v.WaitVisible(".did")

	v.Open("https://" + host("praha") + "/webmail") // it proxies the guest's pages
	signIn(guest.Address, guest.Password)
	v.ClickText(".row > a", "Budget")
	v.WaitText(".invitation", "Jitsi")
	v.WaitText("#messages", "agenda.txt")
	v.picture("invitation-file")
	v.Wait(`navigator.serviceWorker.getRegistration().then((r) => r?.active?.state === "activated")`)
	v.Open("https://" + host("praha") + "/calendar?day=" + day)
	v.ClickText(".event", "Budget")
	if got := v.Download(".popover [download]"); got != content {
		t.Errorf("the guest gets %d bytes", len(got))
	}
	v.ClickText(".popover a", "Email the guests")
	v.Wait(`document.querySelector("[name=subject]")?.value === "Budget"`)

	const stored = `caches.match("/webmail/outage").then((page) => page?.text() ?? "")`
	for _, tc := range [][2]string{{"en", "not responding"}, {"cs", "neodpovídá"}, {"de", "antwortet nicht"}} {
		v.Open("https://" + host("plzen") + "/webmail?language=" + tc[0])
		v.Wait(fmt.Sprintf(`%s.then((text) => text.includes(%q) && !text.includes("@"))`, stored, tc[1]))
	}
	v.Wait(`navigator.serviceWorker.getRegistration().then((r) => r?.active?.state === "activated")`)

	m.Kill("plzen")
	audit := func(name string) {
		for width, emulate := range map[string]func(){"1280": v.Desktop, "390": v.Phone} {
			v.width = width
			emulate()
			v.Audit()
			v.picture(name)
		}
		v.Desktop()
	}
	v.WaitText("#connection", host("hq"))
	audit("outage-banner")
	v.Reload()
	v.WaitText("h1", "antwortet nicht")
	audit("outage-page")
	v.Reload() // the audit has moved the focus
	v.WaitText("h1", "antwortet nicht")
	v.Press("Tab")
	v.Press("Enter")
	signIn(user.Address, user.Password)
	v.Wait(fmt.Sprintf("location.host === %q", host("hq")))

	m.Start("plzen")
	v.Open("https://" + host("plzen") + "/webmail")
	v.WaitVisible("#panes")
}
