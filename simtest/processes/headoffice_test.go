package processes

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
)

// loseHeadOffice runs the latest release with hq as the only candidate, and backs it up to praha. Further commands use this version.
func loseHeadOffice(t *testing.T) (m *Mesh, key string) {
	t.Parallel()
	m = upWith(t, latestRelease(t).program(t), three, "--random-ports")
	m.typed("hq", "", "office", "set", "plzen", "--candidate=false", "--yes")
	m.typed("hq", "", "office", "set", "praha", "--candidate=false", "--yes")
	m.appendScans("hq", 3, 10_000)
	key = regexp.MustCompile(`AGE-SECRET-KEY\S+`).FindString(m.typed("hq", "", "backup", "on", "praha", "--yes")) + "\n"
	m.backUp("hq")
	m.bin = Binary(t)
	return m, key
}

// expectScansAt checks that the first user of hq has the old password and mail.
func (m *Mesh) expectScansAt(office string) {
	user := m.User("hq", 0)
	user.Home = office
	m.WaitFor("the user has the mail from the backup", time.Minute, func() bool {
		messages, _ := m.Messages(user)
		scans := 0
		for _, message := range messages {
			if strings.HasPrefix(message.Subject, "scan") {
				scans++
			}
		}
		return scans == 3
	})
}

func TestIntegrationStolenHeadOfficeIsRestoredBesideOlderBranches(t *testing.T) {
	m, key := loseHeadOffice(t)
	m.replaceWithEmpty("hq")
	out := m.typed("hq", key, "restore", "hq", "--cause", "stolen", "--accept-unverified",
		"--from", filepath.Join(m.Node("praha").DataDir, "backups"))
	t.Log(out)
	found := regexp.MustCompile(`at each of them: posthouse join \S+(:\d+) --code (\S+)`).FindStringSubmatch(out)
	if found == nil || !strings.Contains(out, "ok      sign-in") {
		t.Fatal("the result lacks the command for the branches, or the checks")
	}

	for _, branch := range []string{"plzen", "praha"} {
		address := m.Node("hq").Address + found[1] // the demo has no DNS
		run(t, m.bin, "join", address, "--code", found[2], "--socket", m.Node(branch).ControlSocket)
	}
	m.agree(30*time.Second, three...)
	m.WaitFor("no office trusts the stolen machine", 30*time.Second, func() bool { return m.alertText("hq", alerts.StolenKeyTrusted) == "" })
	m.expectScansAt("hq")
}

func TestIntegrationBranchRecoversAnOlderHeadOffice(t *testing.T) {
	m, key := loseHeadOffice(t)
	m.replace("plzen", Binary(t))
	m.Kill("hq")
	m.WaitFor("plzen can take over", time.Minute, func() bool {
		_, err := m.Command("recover", "hq", "--dry-run", "--socket", m.Node("plzen").ControlSocket)
		return err == nil
	})
	m.failsWith("plzen", key, "recover hq --cause dead --yes", "At praha, run as root: posthouse mesh follow plzen")
	m.typed("praha", "", "mesh", "follow", "plzen")
	m.agree(30*time.Second, "plzen", "praha")
	m.expectOutput("plzen", key, "recover hq --cause dead --yes", `ok +sign-in(.|\n)*ok +certificates`)
	m.expectScansAt("plzen")
}
