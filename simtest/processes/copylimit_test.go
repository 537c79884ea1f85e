package processes

import (
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

// An administrator sets, corrects and removes an office's copy limit. PICTURES=directory saves a screenshot.
func TestPartConsoleSetsACopyLimit(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq", "plzen")
	origin := m.openConsole(b)
	const page, row = "/replicas", "#limit-plzen "
	const edit, rate, hours, save = row + "summary", row + "[name=limit]", row + "[name=hours]", row + "button"

	b.Open(origin + page)
	b.Click(edit)
	b.Fill(rate, "9kbit")
	b.Fill(hours, "7-18")
	b.Click(save)
	b.WaitText("#copy-limit [role=alert]", "The lowest copy limit is 100 kbit/s.")
	b.Fill(rate, "1mbps")
	b.Click(save)
	b.WaitText(row, "1 Mbit/s, 07:00-18:00")
	b.Click(edit)
	savePicture(b, "copy-limit")
	b.Audit()

	// Changes to the rate and to the hours, from two open forms, both count.
	b.Fill(hours, "22-6")
	other := b.NewTab()
	other.Open(origin + page)
	other.Click(edit)
	other.Fill(rate, "2M")
	other.Click(save)
	other.WaitText(row, "2 Mbit/s")
	b.Click(save)
	b.WaitText(row, "2 Mbit/s, 22:00-06:00")

	b.Click(edit)
	b.Fill(rate, " ")
	b.Click(save)
	b.WaitText(row+"> div", "No limit")
	b.Open(origin + "/security/audit")
	b.WaitText("main", "Set the copy limit of the office plzen to 2 Mbit/s, 22:00-06:00")
	b.WaitText("main", "Removed the copy limit of the office plzen")
}
