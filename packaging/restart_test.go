package packaging

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// securityListScript gives a machine the package lists of a security repository that has a newer curl.
const securityListScript = `
	echo 'deb [trusted=yes] http://security.company.test/ bookworm-security main' >/etc/apt/sources.list.d/security.list
	list=/var/lib/apt/lists/security.company.test_dists_bookworm-security
	printf 'Label: Debian-Security\nSuite: bookworm-security\nComponents: main\nArchitectures: amd64\n' >${list}_InRelease
	printf 'Package: curl\nVersion: 99\nArchitecture: amd64\nFilename: curl.deb\nSize: 1\n' >${list}_main_binary-amd64_Packages`

// restartInARow restarts the machines through posthouse-restart.service. The first one is hq, which hosts the bridge.
func restartInARow(t *testing.T, all []*machine, step func(format string, args ...any)) {
	hq := all[0]
	checkRefusal := func(m *machine, request, reason string) {
		t.Helper()
		m.run("runuser", "-u", "posthouse", "--", "sh", "-c", request+" /run/posthouse/restart-request")
		m.waitForOutput(reason, "journalctl", "-u", "posthouse-restart")
	}
	checkRefusal(hq, "touch", "allow-restart does not exist")
	hq.shell(securityListScript)
	for _, m := range all {
		m.run("touch", "/run/reboot-required", "/etc/posthouse/allow-restart")
	}
	eventually(t, "all offices need and allow a restart", func() bool {
		status := hq.run("posthouse", "restart", "status")
		return strings.Count(status, "needed since") == len(all) && !strings.Contains(status, "allow-restart")
	})
	checkRefusal(hq, "ln -s /etc/posthouse/posthouse.toml", "not a recent regular file")
	hq.run("test", "-s", "/etc/posthouse/posthouse.toml")
	hq.run("runuser", "-u", "posthouse", "--", "mkdir", "/run/posthouse/restart-request")
	eventually(t, "a directory is removed too", func() bool { return !strings.Contains(hq.run("ls", "/run/posthouse"), "restart-request") })
	facts := hq.run("posthouse", "office", "show", "hq")
	step("%s", facts)
	for _, want := range []string{"Debian GNU/Linux 12", "in a container", "1 pending"} {
		if !strings.Contains(facts, want) {
			t.Errorf("office show lacks %q:\n%s", want, hq.run("journalctl", "-u", "posthouse-machine"))
		}
	}

	for _, m := range all {
		longestOutage(t, m) // forget those of the updates
	}
	hq.run("posthouse", "restart", "now", "--all", "--yes")
	for range all {
		var down []*machine
		eventually(t, "the next machine restarts", func() bool {
			down = slices.DeleteFunc(slices.Clone(all), (*machine).isRunning) // systemd-nspawn leaves a reboot to its caller
			return len(down) > 0
		})
		m := down[0]
		if len(down) > 1 || m.boots > 1 {
			t.Fatalf("%d machines are down, and %s has booted %d times", len(down), m.name, m.boots)
		}
		m.start()
		reconnect(t, all, m)
		m.waitForOutput("(serving)", "posthouse", "status")
		hq.waitForOutput("The office "+m.name+" has returned from its restart", "posthouse", "audit")
		step("%s has restarted; longest outage: %s", m.name, longestOutage(t, m))
	}
	checkRefusal(hq, "touch", "less than an hour ago")
	step("%s", hq.run("posthouse", "restart", "status"))
}

// reconnect restores the links that a machine has lost by booting again. The others keep theirs.
func reconnect(t *testing.T, all []*machine, booted *machine) {
	t.Helper()
	if booted == all[0] { // the bridge is gone
		for _, m := range all[1:] {
			m.shell("ip link delete eth0 || true") // the repository's server may keep the old network alive
		}
		connect(t, all...)
		return
	}
	i := slices.Index(all, booted)
	all[0].shell(fmt.Sprintf("ip link delete port%d || true", i))
	plug(t, all[0], booted, i)
}

func (m *machine) isRunning() bool {
	select {
	case <-m.ended:
		return false
	default:
		return true
	}
}
