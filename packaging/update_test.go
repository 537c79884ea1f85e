package packaging

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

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

// workloadScript simulates users until the file /stop exists. Every half second it sends a message to each recipient.
// Accepted messages are listed in /sent. Retried ones are also listed in /again, because an office that stops
// before replying may already have accepted them. A second loop polls a mailbox and appends the time of each
// success to /seen.
const workloadScript = `
	n=$(date +%%s)000
	while [ ! -e /stop ]; do
		n=$((n + 1))
		for to in %[2]s; do
			until printf 'Subject: letter %[1]s-%%s-%%s\n\nHello\n' $to $n | timeout 60 sendmail $to@company.test; do
				echo %[1]s-$to-$n >>/again
				sleep 0.2
			done
			echo %[1]s-$to-$n >>/sent
		done
		sleep 0.5
	done &
	while [ ! -e /stop ]; do
		if curl -m 5 -sk -u 'look%[1]s:correct horse' imaps://127.0.0.1/INBOX >/dev/null; then date +%%s%%N >>/seen; fi
		sleep 0.2
	done &
	wait`

// workloadUnit runs workloadScript at each boot. At a shutdown, it finishes its round while the node still runs, so that /sent is complete.
const workloadUnit = `[Unit]
After=posthouse.service
[Service]
ExecStartPre=rm -f /stop
ExecStart=sh /people
ExecStop=sh -c 'touch /stop; while [ -d "/proc/${MAINPID}/task" ]; do sleep 0.1; done'
[Install]
WantedBy=multi-user.target
`

// TestPartOfficesAreUpdatedInARow installs the latest release at three offices and updates them one at a time while
// users send mail: first with apt to the current version, then with posthouse update to a later one. A final update,
// to a version that does not start, must be rolled back. Then the machines are restarted one at a time.
// With -short, only the update with apt is made.
func TestPartOfficesAreUpdatedInARow(t *testing.T) {
	t.Parallel()
	need.Programs(t, "mmdebstrap", "systemd-nspawn", "ip", "dh", "apt-ftparchive", "python3")
	need.Root(t)
	began := time.Now()
	step := func(format string, args ...any) {
		t.Logf("%4.0f s: %s", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
	}
	repo := newRepository(t, "http://hq.company.test:8000")
	dist := repo.dist
	commit, number := latestRelease(t)
	released := repo.publishReleased(commit)
	tar := debian(t, "bookworm", "systemd-sysv,dbus,iproute2,adduser,ca-certificates,curl")
	names := []string{"hq", "plzen", "praha"}
	hosts := "127.0.0.1 localhost\n"
	for i, name := range names {
		hosts += fmt.Sprintf("10.77.0.%d %s.company.test %s\n", i+1, name, name)
	}
	offices := map[string]*machine{}
	var all []*machine
	for _, name := range names {
		offices[name] = boot(t, tar, name, hosts, dist)
		all = append(all, offices[name])
	}
	connect(t, all...)
	hq := offices["hq"]
	serveRepository(t, hq, filepath.Join(dist, "apt"))
	for _, m := range all {
		m.run("rm", "-f", "/etc/apt/apt.conf.d/99mmdebstrap") // how this machine reaches Debian
	}
	step("three machines have booted")

	founds := "posthouse posthouse/mesh select found\nposthouse posthouse/domain string company.test\n" +
		"posthouse posthouse/admin string anna\nposthouse posthouse/password password correct horse\n"
	for _, m := range all {
		answers := founds
		if m != hq {
			answers = "posthouse posthouse/mesh select join\nposthouse posthouse/at string hq.company.test\nposthouse posthouse/token password " +
				parseToken(hq.run("posthouse", "token", "add")) + "\n"
		}
		m.shell("cp /srv/dist/apt/posthouse.sources /etc/apt/sources.list.d/ && apt-get update")
		m.write("/answers", "posthouse posthouse/host string "+m.name+".company.test\n"+answers)
		m.run("debconf-set-selections", "/answers")
		m.shell("apt-get install -y --no-install-recommends posthouse")
		m.waitForOutput("(serving)", "posthouse", "status")
	}
	for _, name := range names {
		for _, user := range []string{"look" + name, "to" + name} {
			hq.run("posthouse", "user", "add", user, "--home", name, "--password", "correct horse")
		}
	}

	for i, m := range all {
		to := "to" + names[(i+1)%3] + " to" + names[(i+2)%3]
		m.write("/people", fmt.Sprintf(workloadScript, m.name, to))
		m.write("/etc/systemd/system/people.service", workloadUnit)
		m.run("systemctl", "enable", "--now", "people")
	}
	version := func(m *machine, version string) {
		t.Helper()
		m.waitForOutput("\n  \"version\": \""+version+"\"", "posthouse", "status", "--json") // the node's own version, not another member's
		m.waitForOutput("(serving)", "posthouse", "status")
	}

	for _, m := range all {
		version(m, released)
	}
	step("a company runs release %s, version %s", number, released)

	current := versionOf(t, "..")
	repo.publish(current)
	for _, name := range []string{"praha", "plzen", "hq"} {
		m := offices[name]
		m.shell("apt-get update && apt-get install -y --no-install-recommends posthouse")
		version(m, current)
		m.shell("posthouse-screen --help && ! ls /etc/systemd/system/*getty*/screen.conf") // the consoles stay as they are
		step("%s is updated to %s by apt; longest outage: %s", name, current, longestOutage(t, m))
	}

	if !testing.Short() {
		later := "8" + current[1:] // of the same length, because it is replaced in the binary
		repo.publishModified(current, later, "sed -i s/"+current+"/"+later+"/g usr/bin/posthouse")
		hq.run("posthouse", "update", "look")
		hq.waitForOutput(later, "posthouse", "update", "status")
		step("%s", hq.run("posthouse", "update", "now", "praha"))
		version(offices["praha"], later)
		step("praha is updated by one click; longest outage: %s", longestOutage(t, offices["praha"]))
		hq.run("posthouse", "update", "all")
		for _, name := range []string{"plzen", "hq"} {
			version(offices[name], later)
			step("%s is updated next; longest outage: %s", name, longestOutage(t, offices[name]))
		}

		broken := "9" + current[1:]
		repo.publishModified(current, broken, "printf '#!/bin/sh\necho this version is broken\nexit 1\n' >usr/bin/posthouse")
		hq.run("posthouse", "update", "look")
		hq.waitForOutput(broken, "posthouse", "update", "status")
		hq.run("posthouse", "update", "all")
		status := hq.waitForOutput("failed to start. The previous version is running again.", "posthouse", "update", "status")
		step("a version that does not start:\n%s", status)
		for _, m := range all {
			version(m, later)
		}

		restartInARow(t, all, step)
	}

	// Every accepted message is delivered once; only a retried one may have a duplicate.
	for _, m := range all {
		m.write("/stop", "")
	}
	for _, m := range all {
		m.shell("while systemctl --quiet is-active people; do sleep 0.2; done")
	}
	var sent, again []string
	for _, m := range all {
		sent = append(sent, strings.Fields(m.shell("cat /sent"))...)
		again = append(again, strings.Fields(m.shell("touch /again; cat /again"))...)
	}
	for _, m := range all {
		var want []string
		for _, subject := range sent {
			if strings.Contains(subject, "-to"+m.name+"-") {
				want = append(want, subject)
			}
		}
		slices.Sort(want)
		var got []string
		eventually(t, fmt.Sprintf("%d messages for %s", len(want), m.name), func() bool {
			got = receivedSubjects(t, m)
			return len(got) >= len(want)
		})
		for _, subject := range again {
			if i, _ := slices.BinarySearch(got, subject); i+1 < len(got) && got[i+1] == subject {
				got = slices.Delete(got, i, i+1)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %d messages, want %d", m.name, len(got), len(want))
		}
	}
	step("%d messages have arrived, each once", len(sent))
}

// receivedSubjects returns the sorted subjects in the mailbox of the machine's workload recipient.
func receivedSubjects(t *testing.T, m *machine) []string {
	t.Helper()
	out := run(t, "nsenter", "--target", m.init, "--net", "python3", "-c", `
import imaplib, ssl, sys
c = imaplib.IMAP4_SSL("127.0.0.1", ssl_context=ssl._create_unverified_context())
c.login(sys.argv[1], "correct horse")
c.select(readonly=True)
for x in c.fetch("1:*", "(BODY.PEEK[HEADER.FIELDS (SUBJECT)])")[1]:
    if isinstance(x, tuple):
        print(x[1].decode().strip().removeprefix("Subject: letter "))
`, "to"+m.name)
	got := strings.Fields(out)
	slices.Sort(got)
	return got
}

// longestOutage returns the longest gap between successful mailbox polls on a machine since the previous call.
func longestOutage(t *testing.T, m *machine) time.Duration {
	t.Helper()
	var longest, last int64
	for _, line := range strings.Fields(m.shell("cat /seen; tail -n 1 /seen >/seen.new; mv /seen.new /seen")) {
		at, err := strconv.ParseInt(line, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if last > 0 {
			longest = max(longest, at-last)
		}
		last = at
	}
	return time.Duration(longest).Round(100 * time.Millisecond)
}
