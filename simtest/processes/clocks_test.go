package processes

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"posthouse/appliance/core/apitypes"
)

// buildWithProbe builds the program with package probe, which advances its clocks. POSTHOUSE_PROBED_BINARY can name another such build.
func buildWithProbe(t *testing.T) string {
	if bin := os.Getenv("POSTHOUSE_PROBED_BINARY"); bin != "" {
		return bin
	}

	Binary(t) // makes the test run again when the program changes
	dir := t.TempDir()
	source, overlay, bin := filepath.Join(dir, "probe.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "posthouse")
	added, _ := filepath.Abs("../../cmd/posthouse/probe.go")
	replacements, _ := json.Marshal(map[string]any{"Replace": map[string]string{added: source}})
	os.WriteFile(overlay, replacements, 0o600)
	const probe = `package main; import "posthouse/simtest/compare/probe"; func init() { probe.Start() }`
	os.WriteFile(source, []byte(probe), 0o600)
	run(t, "go", "build", "-ldflags=-w", "-overlay", overlay, "-o", bin, "posthouse/cmd/posthouse")
	return bin
}

// clocks advances the wall and monotonic clocks of all offices together.
type clocks struct {
	t       *testing.T
	m       *Mesh
	offices map[string]*Proc
	probes  map[string]*os.File // of the running offices
}

func adoptWithClocks(t *testing.T, m *Mesh, offices ...string) *clocks {
	c := &clocks{t: t, m: m, offices: map[string]*Proc{}, probes: map[string]*os.File{}}
	for _, office := range offices {
		m.Kill(office)
		c.offices[office] = &Proc{m: m, Office: office}
		t.Cleanup(c.offices[office].Kill)
		c.start(office)
	}
	return c
}

func (c *clocks) start(office string) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	farEnd := os.NewFile(uintptr(ends[1]), "probe")
	defer farEnd.Close()
	c.probes[office] = os.NewFile(uintptr(ends[0]), "probe")

	p := c.offices[office]
	p.prepare = func(cmd *exec.Cmd) {
		cmd.Args = slices.Replace(cmd.Args, 1, 2, "demo", "office") // unlike serve, it needs no systemd to extract text
		cmd.Env = append(os.Environ(), fmt.Sprintf("POSTHOUSE_PROBE=%.0f", c.m.ahead.Seconds()))
		cmd.ExtraFiles = []*os.File{farEnd}
	}
	p.Exec()
	p.Ready(10 * time.Second)
}

func (c *clocks) stop(office string, signal syscall.Signal) {
	c.offices[office].Signal(signal)
	c.offices[office].Ended(10 * time.Second)
	c.probes[office].Close()
	delete(c.probes, office)
}

func (c *clocks) jump(d time.Duration) {
	d = d.Round(time.Second)
	c.m.ahead += d
	var ended []string
	for office, probe := range c.probes {
		fmt.Fprintf(probe, "advance %.0f\n", d.Seconds())
		if reply, _ := bufio.NewReader(probe).ReadString('\n'); reply != "\n" {
			ended = append(ended, office)
		}
	}
	for _, office := range ended {
		c.restartAfterPacerPanic(office)
	}
}

// restartAfterPacerPanic does what systemd would. If a jump falls between a packet and its acknowledgment, quic-go measures a
// round trip of days, and its pacer divides by a rate of zero. Any other end of an office fails the test.
func (c *clocks) restartAfterPacerPanic(office string) {
	c.stop(office, syscall.SIGKILL)
	log, _ := os.ReadFile(c.m.Node(office).LogFile)
	lastRecord := max(bytes.LastIndex(log, []byte(`{"time"`)), 0)
	if !bytes.Contains(log[lastRecord:], []byte("(*pacer).TimeUntilSend")) {
		c.t.Fatalf("%s has ended: %s", office, log[lastRecord:])
	}
	c.t.Logf("%s is restarted after a panic in quic-go's pacer", office)
	c.start(office)
}

// awaitIdle returns when no office has used the processor for a moment. A jump would make work in progress time out.
func (c *clocks) awaitIdle() {
	cpuTime := func() (sum time.Duration) {
		for office := range c.probes {
			var t unix.Timespec
			unix.ClockGettime(int32(^c.offices[office].Pid()<<3|2), &t) // the number that clock_getcpuclockid(3) returns
			sum += time.Duration(t.Nano())
		}
		return sum
	}
	c.m.WaitFor("the offices are idle", time.Minute, func() bool {
		before := cpuTime()
		time.Sleep(25 * time.Millisecond)
		return cpuTime()-before < 2*time.Millisecond
	})
}

// reconnect hurries the offices until they see each other again after a jump.
func (c *clocks) reconnect() {
	isConnected := func() bool {
		for office := range c.probes {
			s, err := c.m.Status(office)
			isMissing := func(x apitypes.Member) bool { return c.probes[x.Name] != nil && x.State != "serving" }
			if err != nil || s.Master == "" || slices.ContainsFunc(s.Members, isMissing) {
				return false
			}
		}
		return true
	}
	for range 3 { // a connection may not have noticed its timeout yet
		c.m.WaitFor("the offices are connected", time.Minute, func() bool {
			c.jump(time.Second)
			time.Sleep(15 * time.Millisecond)
			return isConnected()
		})
	}
}

// passNights skips all but the last of some nights. Housekeeping looks at the clock every ten minutes, works from 3:00 on, and counts
// a night only if the office has heard from the master within a minute.
func (c *clocks) passNights(count int) {
	now := c.m.now()
	night := time.Date(now.Year(), now.Month(), now.Day()+count, 3, 0, 0, 0, time.Local)
	c.jump(night.Add(-9 * time.Minute).Sub(now))
	c.awaitIdle()
	c.jump(9*time.Minute + 20*time.Second)
	c.reconnect()
	c.awaitIdle()
	c.jump(45 * time.Second)
	c.awaitIdle()
	c.reconnect()
}
