package processes

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

// An administrator defines a network, adds, tests, reorders and edits access rules, and is warned of a lockout.
// PICTURES=directory saves screenshots.
func TestPartConsoleEditsAccessRules(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq")
	n, admin := m.Node("hq"), m.State().Admin
	origin := "https://" + net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.HTTPS))
	audit := func(name string) {
		t.Helper()
		if dir := os.Getenv("PICTURES"); dir != "" {
			for _, width := range []int64{390, 1280} {
				b.Viewport(width, 1900)
				b.Screenshot(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)))
			}
		}
		b.Phone()
		b.Audit()
		b.Desktop()
		b.Audit()
	}
	b.Open(origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.WaitVisible("#state")
	b.Open(origin + "/security/access")

	b.ClickText("#networks summary", "New network")
	b.Fill("[action='/act/network-add'] [name=name]", "vpn")
	b.Fill("[action='/act/network-add'] [name=addresses]", "198.51.100.0/24, 2001:db8::/32")
	b.ClickText("#networks button", "Add network")
	b.WaitText("#networks", "198.51.100.0/24, 2001:db8::/32")

	const add = "[action='/act/access-add'] "
	b.ClickText("#rules summary", "New access rule")
	b.Fill(add+"[name=title]", "Mail clients")
	b.Click(add + "[name=protocol][value=imap]")
	b.Fill(add+"[name=except_networks]", "vnp")
	b.ClickText("#rules button", "Add access rule")
	b.WaitText(add+"[role=alert]", `There is no network named "vnp"`)
	b.Fill(add+"[name=except_networks]", "vpn, offices")
	b.ClickText("#rules button", "Add access rule")
	b.WaitText("[data-waits]", "The rule applies to")
	b.ClickText("[data-waits] button", "Add access rule")
	b.WaitText(".access-rule", "Deny access via IMAP for everyone, except from vpn or offices.")

	b.ClickText("#rules summary", "New access rule")
	b.Click(add + "[name=protocol][value=admin]")
	b.ClickText("#rules button", "Add access rule")
	b.WaitText("[data-waits]", "This change will lock you out of the admin console. Your IP address is 127.")
	b.ClickText("[data-waits] a", "Cancel")
	b.WaitVisible(add + "[name=protocol][value=admin]:checked")
	b.Fill(add+"[name=except_networks]", "offices")
	b.ClickText("#rules button", "Add access rule")
	b.ClickText("[data-waits] button", "Add access rule")
	b.Click("[aria-label='Move rule 2 up']")
	b.WaitText("#rules", "2. Mail clients")

	b.Fill("#test [name=as]", admin.Name) // here, Enter would select a suggestion if one had arrived
	b.Fill("#test [name=from]", "203.0.113.7\n")
	b.WaitText(".access-verdict", "The sign-in would be refused. Rule 2 (Mail clients) applies")
	audit("access")

	b.Click(".access-rule + .access-rule a.btn")
	b.Fill(".access-edit [name=times]", "mon-fri 22:00-06:00; sat,sun")
	audit("access-edit")
	b.ClickText(".access-edit button", "Save")
	b.ClickText("[data-waits] button", "Change access rule")
	b.WaitText("#rules", "during Mon–Fri 22:00–06:00 or Sat–Sun, except from vpn or offices.")
	b.Click("[action='/act/access-switch'] button")
	b.WaitText(".access-rule", "Disabled")
}
