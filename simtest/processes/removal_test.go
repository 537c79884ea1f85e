package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

// A user reports a message, and an administrator finds the page by the console's search, removes the message and undoes that.
// PICTURES=directory saves screenshots.
func TestPartReportedPhishingIsRemovedInTheConsole(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	hq, admin := m.Node("hq"), m.State().Admin
	f := &pageFixture{Mesh: m, t: t, user: m.User("hq", 0), origin: fmt.Sprintf("https://%s:%d", hq.Address, hq.Ports.HTTPS)}
	sender, err := f.FromOutside("it@example.net", "hq")
	f.check(err)
	defer sender.Close()
	const text = "From: IT <it@example.net>\r\nSubject: Your password expires\r\n\r\nConfirm it <b>today</b>.\r\n"
	f.check(sender.SendText("Your password expires", text, f.user.Address, m.User("plzen", 0).Address))

	b := browsertest.Start(t)
	audit := func(name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, "removal-"+name+".png"))
		}
		b.Audit()
	}
	f.signIn(b)
	b.ClickText(".row a", "Your password expires")
	b.ClickText("summary", "More actions for this message")
	b.ClickText("button", "Report phishing")
	b.WaitText("body", "reported to the administrators")

	b.Open(f.origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.WaitVisible("#sidebar")
	b.Fill("[type=search][name=q]", "phishing\n")
	b.ClickText("main a", "Remove a message")
	b.ClickText("#reports a", "Find in all mailboxes")
	b.WaitText("#results", "Copies: 2. Read: 1.")
	audit("preview")

	b.ClickText("#results button", "Remove from all mailboxes…")
	b.Click("[name=confirm]")
	b.WaitText("#removals", "Confirmed by")
	b.WaitText("#removals", "Copies removed: 2.")
	audit("removed")

	b.ClickText("#removals a", "Show who has read it")
	b.WaitText("#results", "Removed")
	b.WaitText("#results", "Copies: 2. Read: 1.")
	if strings.Contains(b.Text("#results"), "Remove from all mailboxes") {
		t.Error("the page offers to remove the message again")
	}
	audit("readers")

	b.ClickText("#removals button", "Undo the removal…")
	b.Click("[name=confirm]")
	b.WaitText("#removals", "Copies put back: 2.")
}
