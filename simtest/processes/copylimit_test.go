package processes

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

// An administrator sets, corrects and removes an office's copy limit. PICTURES=directory saves a screenshot.
func TestPartConsoleSetsACopyLimit(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq", "plzen")
	n, admin := m.Node("hq"), m.State().Admin
	origin := "https://" + net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.HTTPS))
	const page, rate, hours, save = "/system/office?name=plzen", "#copy-limit [name=limit]", "#copy-limit [name=hours]", "#copy-limit button"
	b.Open(origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.WaitVisible("#state")

	b.Open(origin + page)
	b.Fill(rate, "9kbit")
	b.Fill(hours, "7-18")
	b.Click(save)
	b.WaitText("#copy-limit [role=alert]", "The lowest copy limit is 100 kbit/s.")
	b.Fill(rate, "1mbps")
	b.Click(save)
	b.WaitText(rate, "1 Mbit/s")
	b.WaitText(hours, "07:00-18:00")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "copy-limit.png"))
	}
	b.Audit()

	// Changes to the rate and to the hours, from two open forms, both count.
	b.Fill(hours, "22-6")
	other := b.NewTab()
	other.Open(origin + page)
	other.Fill(rate, "2M")
	other.Click(save)
	other.WaitText(rate, "2 Mbit/s")
	b.Click(save)
	b.WaitText(hours, "22:00-06:00")
	b.WaitText(rate, "2 Mbit/s")

	b.Fill(rate, " ")
	b.Click(save)
	b.Wait(`document.querySelector("` + hours + `").value === ""`)
	b.Open(origin + "/system")
	b.WaitText("main", "Set the copy limit of the office plzen to 2 Mbit/s, 22:00-06:00")
	b.WaitText("main", "Removed the copy limit of the office plzen")
}
