package packaging

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/simtest/testnet"
)

// machine is a Debian system booted in a container with its own process, mount and network namespaces.
// It is stopped when the test ends.
type machine struct {
	t    *testing.T
	name string
	root string
	init string // the PID of its init process in the host's namespace

	shared string // the directory at /srv/dist
	disk   string // an image that each boot mounts at /var/lib/posthouse, or ""
	boots  int
	ended  chan struct{} // closed when the current boot has ended

	backupKey string // the last one that its terminal has shown
}

// waitTimeout bounds operations that take seconds on an idle host.
const waitTimeout = 10 * time.Minute

// eventually calls f until it returns true.
func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); !f(); <-time.After(200 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s: timed out after %s", what, waitTimeout)
		}
	}
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// boot starts a machine from a tar file, with the directory shared mounted read-only at /srv/dist.
func boot(t *testing.T, tar, name, hosts, shared string) *machine {
	t.Helper()
	m := &machine{t: t, name: name, root: filepath.Join(t.TempDir(), name), shared: shared}
	if err := os.Mkdir(m.root, 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, "tar", "-xf", tar, "-C", m.root)
	m.write("/etc/hostname", name+".company.test\n")
	m.write("/etc/hosts", hosts)
	run(t, "sh", "-c", "rm -rf "+m.root+"/etc/apt/sources.list*; mkdir "+m.root+"/etc/apt/sources.list.d")
	m.start()
	return m
}

// start boots the machine, which has no network until connect.
func (m *machine) start() {
	t, name, shared := m.t, m.name, m.shared
	t.Helper()
	m.boots++

	// Each boot needs its own control group. Its processes and mounts go away when unshare is killed
	// at the end of the test.
	group := "posthouse-" + t.Name() + "-" + name + "-" + strconv.Itoa(m.boots)
	mark := "POSTHOUSE_TEST=" + group + strconv.Itoa(os.Getpid())
	cmd := exec.Command("unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child=KILL", "--mount-proc",
		"sh", "-ec", `
		for top in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
			[ ! -e $top/cgroup.procs ] || { mkdir -p $top/$2; echo $$ >$top/$2/cgroup.procs; }
		done
		[ -z "$5" ] || mount --mkdir -o loop "$5" "$1/var/lib/posthouse"
		exec systemd-nspawn --quiet --register=no --keep-unit --private-network --directory="$1" --bind-ro="$3:/srv/dist" --setenv="$4" \
			--boot SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1`, // Debian 13 needs this on a host with cgroup v1
		"sh", m.root, group, shared, mark, m.disk)
	var console bytes.Buffer
	cmd.Stdout, cmd.Stderr = &console, &console
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	m.init, m.ended = "", ended
	go func() { cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
		select {
		case <-ended: // a later boot, or switchOff, reads the journal
		default:
			m.checkNoPanic()
		}
		cmd.Process.Kill()
		<-ended
		if t.Failed() {
			t.Logf("console of %s:\n%s", name, console.String())
		}
	})
	eventually(t, name+" boots", func() bool {
		select {
		case <-ended:
			t.Fatalf("%s did not boot:\n%s", name, console.String())
		default:
		}
		if m.init == "" {
			m.init = findInitPID(mark)
			return false
		}
		out, _ := m.command("systemctl", "is-system-running").Output()
		return bytes.HasPrefix(out, []byte("running")) || bytes.HasPrefix(out, []byte("degraded"))
	})
}

// checkNoPanic fails the test if the office on the running machine has recovered from a panic.
func (m *machine) checkNoPanic() {
	m.t.Helper()
	journal, err := m.command("journalctl", "-u", "posthouse", "--no-pager", "--all", "-o", "cat").CombinedOutput()
	if err != nil {
		m.t.Errorf("read the journal of %s: %v\n%s", m.name, err, journal)
	}
	testnet.CheckNoPanic(m.t, m.name, string(journal))
}

// findInitPID returns the PID of the container init whose environment contains variable, or "" if there is none.
func findInitPID(variable string) string {
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil || !bytes.Contains(b, []byte(variable+"\x00")) {
			continue
		}
		dir := filepath.Dir(f)
		if status, err := os.ReadFile(dir + "/status"); err == nil && bytes.HasPrefix(status, []byte("Name:\tsystemd\n")) {
			for line := range strings.Lines(string(status)) {
				if strings.HasPrefix(line, "NSpid:") && strings.HasSuffix(line, "\t1\n") {
					return filepath.Base(dir)
				}
			}
		}
	}
	return ""
}

// connect puts machines on one network: 10.77.0.1, 10.77.0.2 and so on. The first one hosts the bridge.
func connect(t *testing.T, ms ...*machine) {
	t.Helper()
	first := ms[0]
	first.run("ip", "link", "add", "eth0", "address", "02:00:00:00:00:01", "type", "bridge") // by default, it changes with the ports
	for i, m := range ms {
		plug(t, first, m, i)
	}
}

// plug connects m to the bridge of first, as the machine with index i.
func plug(t *testing.T, first, m *machine, i int) {
	t.Helper()
	if i > 0 {
		port := fmt.Sprintf("port%d", i)
		run(t, "ip", "link", "add", port, "netns", first.init, "type", "veth", "peer", "name", "eth0", "netns", m.init)
		first.run("ip", "link", "set", port, "master", "eth0", "up")
	}
	m.run("ip", "addr", "add", fmt.Sprintf("10.77.0.%d/24", i+1), "dev", "eth0")
	m.run("ip", "link", "set", "eth0", "up")
}

func (m *machine) write(file, text string) {
	m.t.Helper()
	if err := os.WriteFile(m.root+file, []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	m.t.Cleanup(cancel)
	return exec.CommandContext(ctx, "nsenter",
		append([]string{"--target", m.init, "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd", "--",
			"/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}, args...)...)
}

// run runs a command on the machine and returns its output.
func (m *machine) run(args ...string) string {
	m.t.Helper()
	out, err := m.command(args...).CombinedOutput()
	if err != nil {
		journal, _ := m.command("journalctl", "-u", "posthouse", "--no-pager", "-n", "50").CombinedOutput()
		m.t.Fatalf("%s: %s: %v\n%s\n%s", m.name, strings.Join(args, " "), err, out, journal)
	}
	return string(out)
}

// shell runs a shell command line on the machine and returns its output.
func (m *machine) shell(line string) string {
	m.t.Helper()
	return m.run("sh", "-ec", line)
}

// waitForOutput repeats a command on the machine until its output contains text, and returns that output.
func (m *machine) waitForOutput(text string, args ...string) string {
	m.t.Helper()
	var out []byte
	end := time.Now().Add(waitTimeout)
	for !bytes.Contains(out, []byte(text)) {
		if time.Now().After(end) {
			journal, _ := m.command("journalctl", "-u", "posthouse", "--no-pager", "-n", "50").CombinedOutput()
			m.t.Fatalf("%s: no %q in the output of %s:\n%s\n%s", m.name, text, strings.Join(args, " "), out, journal)
		}
		out, _ = m.command(args...).CombinedOutput()
		<-time.After(200 * time.Millisecond)
	}
	return string(out)
}

// popplerPackages are the package's dependencies that a minimal Debian lacks. The machines cannot download them.
const popplerPackages = "poppler-utils,poppler-data"

// debian returns a tar file of a minimal Debian system with Poppler and these additional packages.
func debian(t *testing.T, suite, packages string) string {
	t.Helper()
	cmd := exec.Command("../.ci/debian-root", suite, packages+","+popplerPackages)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("bootstrap Debian %s: %v", suite, err)
	}
	return strings.TrimSpace(string(out))
}
