package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
)

// openConsole signs in as the administrator at hq, and returns the console's origin.
func (m *Mesh) openConsole(b *browsertest.Browser) string {
	hq, admin := m.Node("hq"), m.State().Admin
	origin := fmt.Sprintf("https://%s:%d", hq.Address, hq.Ports.HTTPS)
	b.Open(origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.WaitVisible("#state")
	return origin
}

// savePicture saves a screenshot if PICTURES names a directory.
func savePicture(b *browsertest.Browser, name string) {
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, name+".png"))
	}
}

func TestPartConsoleCollectsOldMailLater(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq")
	anna := m.User("hq", 0)
	p := newMailProvider(m)
	p.fill("shop", []string{Text("old", "joe@example.net", anna.Address)})
	page := m.openConsole(b) + "/mail/collect"
	hasArrived := func() bool {
		inbox, err := m.Inbox(anna)
		p.must(err)
		return slices.Contains(inbox, "old")
	}

	b.Open(page)
	b.Click(".add summary")
	b.Fill(".add [name=name]", "shop")
	b.Fill(".add [name=server]", "imaps://"+p.addresses["imaps"])
	b.Fill(".add [name=user]", "shop")
	b.Fill(".add [name=password]", "old")
	b.Fill(".add [name=to]", anna.Address)
	b.Fill(".add [name=fingerprint]", p.fingerprint)
	b.Press("Tab")
	b.Press("ArrowDown")
	savePicture(b, "collect-form")
	b.ClickText("button", "Test and add")
	b.WaitText("main", "Last run")
	savePicture(b, "collect-added")

	m.WaitFor("the page counts the old message", time.Minute, func() bool {
		b.Open(page)
		return strings.Contains(b.Text("main"), "Old messages left at the provider: 1")
	})
	savePicture(b, "collect-skipped")
	b.Audit()
	if hasArrived() {
		t.Error("the old message was collected")
	}

	b.ClickText("button", "Collect the old messages")
	m.WaitFor("the old message arrives", time.Minute, hasArrived)
	savePicture(b, "collect-old")
}

func TestPartConsoleNamesAnOfficeThatMissesAWithdrawal(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq", "plzen")
	origin := m.openConsole(b)
	m.Kill("plzen")

	b.Open(origin + "/people/edit?address=" + m.User("hq", 1).Address)
	b.ClickText("#sign-in button", "Disable sign-in")
	b.WaitText(".said + .banner", "the former access still works there: plzen.")
	savePicture(b, "withdrawal")
	b.Audit()
}
