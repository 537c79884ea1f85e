package processes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// descriptors counts a process's open file descriptors (invariant 8).
type descriptors struct {
	sockets int            // listeners and connections
	other   int            // held by the runtime and libraries: logs, event queues, /dev/null
	files   map[string]int // how often each file in the data directory is open, by its name in /proc
}

// classifyLinks classifies the links in /proc/PID/fd of an office with the given data directory.
func classifyLinks(links []string, data string) descriptors {
	h := descriptors{files: map[string]int{}}
	for _, l := range links {
		name, ours := strings.CutPrefix(l, data+"/")
		switch {
		case ours:
			h.files[name]++
		case strings.HasPrefix(l, "socket:"):
			h.sockets++
		default:
			h.other++
		}
	}
	return h
}

// above describes what an idle node has open beyond a freshly started one.
//
// The numbers of sockets and other descriptors must not grow. Files may, because they grow with the store: Badger maps
// each table, and the log keeps its segments open for reading. But each file may be open only once, except that the
// active log segment is open twice after it has been read. No file may be open after deletion, which would hold its
// space until the node exits.
func (h descriptors) above(fresh descriptors) (out []string) {
	if h.sockets > fresh.sockets {
		out = append(out, fmt.Sprintf("%d sockets, %d after a start", h.sockets, fresh.sockets))
	}
	if h.other > fresh.other {
		out = append(out, fmt.Sprintf("%d other things, %d after a start", h.other, fresh.other))
	}
	var twice []string
	for name, n := range h.files {
		if strings.HasSuffix(name, " (deleted)") {
			out = append(out, name)
		}
		if n == 2 && strings.HasPrefix(name, "log/") {
			twice = append(twice, name)
		} else if n > 1 {
			out = append(out, fmt.Sprintf("%s %d times", name, n))
		}
	}
	if len(twice) > 1 {
		slices.Sort(twice)
		out = append(out, "twice "+strings.Join(twice, " and "))
	}
	slices.Sort(out)
	return out
}

const (
	// freshTime is how long freshly started nodes are observed. The minimum over that time is the baseline.
	freshTime = 2 * time.Second
	// levelLimit is how long idle nodes may take to return to the baseline; smtpout keeps an idle connection for ten
	// seconds.
	levelLimit = 20 * time.Second
)

// Level observes freshly started nodes, given by process ID, and returns each one's baseline of open descriptors.
func (m *Mesh) Level(pids map[string]int) map[string]descriptors {
	m.tb.Helper()
	level := map[string]descriptors{}
	for began := time.Now(); time.Since(began) < freshTime; time.Sleep(100 * time.Millisecond) {
		for office, pid := range pids {
			h := m.openDescriptors(office, pid)
			if was, ok := level[office]; ok {
				h.sockets, h.other = min(h.sockets, was.sockets), min(h.other, was.other)
			}
			level[office] = h
		}
	}
	return level
}

// BackTo waits until idle nodes are back at their baseline, and returns how long that took. It fails the test if they
// never are.
func (m *Mesh) BackTo(level map[string]descriptors, pids map[string]int) time.Duration {
	m.tb.Helper()
	began := time.Now()
	for {
		late := ""
		for office, pid := range pids {
			if out := m.openDescriptors(office, pid).above(level[office]); len(out) > 0 {
				late = fmt.Sprintf("%s %s still has open: %s", late, office, strings.Join(out, "; "))
			}
		}
		if late == "" {
			return time.Since(began)
		}
		if time.Since(began) > levelLimit+slack {
			m.tb.Errorf("invariant 8: %v after all is quiet%s", levelLimit+slack, late)
			for office, pid := range pids {
				known := m.sockets(pid)
				for _, l := range m.links(pid) {
					m.tb.Logf("%s: %s %s", office, l, known[l])
				}
			}
			return levelLimit
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// sockets maps the TCP, UDP and Unix sockets that a process can see, by their name in /proc/PID/fd, to their lines in
// the kernel's tables.
func (m *Mesh) sockets(pid int) map[string]string {
	m.tb.Helper()
	out := map[string]string{}
	for table, column := range map[string]int{"tcp": 9, "tcp6": 9, "udp": 9, "udp6": 9, "unix": 6} {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // no IPv6
			m.tb.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			if f := strings.Fields(line); len(f) > column {
				out["socket:["+f[column]+"]"] = table + " " + strings.TrimSpace(line)
			}
		}
	}
	return out
}

// openDescriptors counts what an office's process has open. Only sockets that could carry mail count: system libraries
// open others to query the kernel, and their number depends on the machine.
func (m *Mesh) openDescriptors(office string, pid int) descriptors {
	m.tb.Helper()
	links, known := m.links(pid), m.sockets(pid)
	links = slices.DeleteFunc(links, func(l string) bool { return strings.HasPrefix(l, "socket:") && known[l] == "" })
	return classifyLinks(links, m.Node(office).DataDir)
}

// links returns the targets of a process's links in /proc/PID/fd.
func (m *Mesh) links(pid int) (links []string) {
	m.tb.Helper()
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	names, err := os.ReadDir(dir)
	if err != nil {
		m.tb.Fatal(err)
	}
	for _, n := range names {
		if l, err := os.Readlink(filepath.Join(dir, n.Name())); err == nil { // otherwise it has just been closed
			links = append(links, l)
		}
	}
	return links
}
