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
)

// machine is a Debian system that has booted in a container: its own processes,
// mounts and network, this machine's kernel. It ends with the test.
type machine struct {
	t    *testing.T
	name string
	root string
	init string // the process id of its init, as seen from here
}

// limit is for what takes seconds on an idle machine.
const limit = 10 * time.Minute

// eventually calls f until it returns true.
func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !f(); <-time.After(200 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s: not within %s", what, limit)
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

// boot starts a machine from a tar file; shared is a folder that it sees as /srv/dist.
func boot(t *testing.T, tar, name, hosts, shared string) *machine {
	t.Helper()
	m := &machine{t: t, name: name, root: filepath.Join(t.TempDir(), name)}
	if err := os.Mkdir(m.root, 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, "tar", "-xf", tar, "-C", m.root)
	m.write("/etc/hostname", name+".company.test\n")
	m.write("/etc/hosts", hosts)
	run(t, "sh", "-c", "rm -rf "+m.root+"/etc/apt/sources.list*; mkdir "+m.root+"/etc/apt/sources.list.d")

	// Each machine wants a control group of its own. All processes and mounts end
	// with unshare, and that with this test.
	group := "posthouse-" + t.Name() + "-" + name
	mark := "POSTHOUSE_TEST=" + group + strconv.Itoa(os.Getpid())
	cmd := exec.Command("unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child=KILL", "--mount-proc",
		"sh", "-ec", `
		for top in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
			[ ! -e $top/cgroup.procs ] || { mkdir -p $top/$2; echo $$ >$top/$2/cgroup.procs; }
		done
		exec systemd-nspawn --quiet --register=no --keep-unit --private-network --directory="$1" --bind-ro="$3:/srv/dist" --setenv="$4" \
			--boot SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1`, // Debian 13 needs this on a host with cgroup v1
		"sh", m.root, group, shared, mark)
	var console bytes.Buffer
	cmd.Stdout, cmd.Stderr = &console, &console
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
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
			m.init = withEnvironment(mark)
			return false
		}
		out, _ := m.command("systemctl", "is-system-running").Output()
		return bytes.HasPrefix(out, []byte("running")) || bytes.HasPrefix(out, []byte("degraded"))
	})
	return m
}

// withEnvironment returns the id of the init that was started with a variable.
func withEnvironment(variable string) string {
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

// connect puts machines on one network: 10.77.0.1, 10.77.0.2 and so on. The first one is its switch.
func connect(t *testing.T, ms ...*machine) {
	t.Helper()
	first := ms[0]
	first.run("ip", "link", "add", "eth0", "type", "bridge")
	for i, m := range ms {
		if i > 0 {
			port := fmt.Sprintf("port%d", i)
			run(t, "ip", "link", "add", port, "netns", first.init, "type", "veth", "peer", "name", "eth0", "netns", m.init)
			first.run("ip", "link", "set", port, "master", "eth0", "up")
		}
		m.run("ip", "addr", "add", fmt.Sprintf("10.77.0.%d/24", i+1), "dev", "eth0")
		m.run("ip", "link", "set", "eth0", "up")
	}
}

func (m *machine) write(file, text string) {
	m.t.Helper()
	if err := os.WriteFile(m.root+file, []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	m.t.Cleanup(cancel)
	return exec.CommandContext(ctx, "nsenter",
		append([]string{"--target", m.init, "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd", "--",
			"/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}, args...)...)
}

// run runs a command there and returns what it prints.
func (m *machine) run(args ...string) string {
	m.t.Helper()
	out, err := m.command(args...).CombinedOutput()
	if err != nil {
		journal, _ := m.command("journalctl", "-u", "posthouse", "--no-pager", "-n", "50").CombinedOutput()
		m.t.Fatalf("%s: %s: %v\n%s\n%s", m.name, strings.Join(args, " "), err, out, journal)
	}
	return string(out)
}

// shell runs a line of shell there.
func (m *machine) shell(line string) string {
	m.t.Helper()
	return m.run("sh", "-ec", line)
}

// has waits until a command there prints a text.
func (m *machine) has(text string, args ...string) string {
	m.t.Helper()
	var out []byte
	end := time.Now().Add(limit)
	for !bytes.Contains(out, []byte(text)) {
		if time.Now().After(end) {
			journal, _ := m.command("journalctl", "-u", "posthouse", "--no-pager", "-n", "50").CombinedOutput()
			m.t.Fatalf("%s: no %q in what %s prints:\n%s\n%s", m.name, text, strings.Join(args, " "), out, journal)
		}
		out, _ = m.command(args...).CombinedOutput()
		<-time.After(200 * time.Millisecond)
	}
	return string(out)
}

// debian returns a tar file of a minimal Debian system with these additional packages.
func debian(t *testing.T, suite, packages string) string {
	t.Helper()
	cmd := exec.Command("../.ci/debian-root", suite, packages)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("bootstrap Debian %s: %v", suite, err)
	}
	return strings.TrimSpace(string(out))
}
