package packaging

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"posthouse/simtest/need"
)

// serveRepository serves an APT repository over HTTP on port 8000 of a machine.
func serveRepository(t *testing.T, m *machine, folder string) {
	t.Helper()
	cmd := exec.Command("nsenter", "--target", m.init, "--net", "python3", "-m", "http.server", "8000", "--directory", folder)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	m.waitForOutput("Suite: stable", "curl", "-s", "http://127.0.0.1:8000/dists/stable/InRelease")
}

// TestPartOfficesAreUpdatedInARow installs the latest release at three offices and updates them one at a time while
// users send mail: first with apt to the current version, then with posthouse update to a later one. A final update,
// to a version that does not start, must be rolled back. Then the machines are restarted one at a time.
// With -short, only the update with apt is made.
func TestPartOfficesAreUpdatedInARow(t *testing.T) {
	t.Parallel()
	need.Programs(t, "mmdebstrap", "systemd-nspawn", "ip", "dh", "apt-ftparchive", "python3")
	need.Root(t)
	step := stepLogger(t)
	repo := newRepository(t, "http://hq.company.test:8000")
	dist := repo.dist
	commit, number := latestRelease(t)
	released := repo.publishReleased(commit)
	all := bootOffices(t, dist, "bookworm", "bookworm", "bookworm")
	hq, plzen, praha := all[0], all[1], all[2]
	serveRepository(t, hq, filepath.Join(dist, "apt"))
	step("three machines have booted")

	formCompany(all, `cp /srv/dist/apt/posthouse.sources /etc/apt/sources.list.d/
		apt-get update
		apt-get install -y --no-install-recommends posthouse`)
	for _, m := range all {
		m.waitForVersion(released)
	}
	step("a company runs release %s, version %s", number, released)

	current := versionOf(t, "..")
	repo.publish(current)
	for _, m := range []*machine{praha, plzen, hq} {
		m.shell("apt-get update && apt-get install -y --no-install-recommends posthouse")
		m.waitForVersion(current)
		m.shell("posthouse update key && test ! -e /etc/posthouse/update-key.asc")         // the source has the key
		m.shell("posthouse-screen --help && ! ls /etc/systemd/system/*getty*/screen.conf") // the consoles stay as they are
		step("%s is updated to %s by apt; longest outage: %s", m.name, current, longestOutage(t, m))
	}

	if !testing.Short() {
		later := "8" + current[1:] // of the same length, because it is replaced in the binary
		repo.publishModified(current, later, "sed -i s/"+current+"/"+later+"/g usr/bin/posthouse")
		hq.run("posthouse", "update", "check")
		hq.waitForOutput(later, "posthouse", "update", "status")
		step("%s", hq.run("posthouse", "update", "now", "praha"))
		praha.waitForVersion(later)
		step("praha is updated by one click; longest outage: %s", longestOutage(t, praha))
		hq.run("posthouse", "update", "now", "--all")
		for _, m := range []*machine{plzen, hq} {
			m.waitForVersion(later)
			step("%s is updated next; longest outage: %s", m.name, longestOutage(t, m))
		}

		broken := "9" + current[1:]
		repo.publishModified(current, broken, breakProgram)
		hq.run("posthouse", "update", "check")
		hq.waitForOutput(broken, "posthouse", "update", "status")
		hq.run("posthouse", "update", "now", "--all")
		status := hq.waitForOutput("failed to start. The previous version is running again.", "posthouse", "update", "status")
		step("a version that does not start:\n%s", status)
		for _, m := range all {
			m.waitForVersion(later)
		}

		restartInARow(t, all, step)
	}

	step("%d messages have arrived, each once", checkWorkload(t, all))
}
