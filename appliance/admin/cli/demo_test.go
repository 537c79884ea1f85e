package cli

import (
	"bufio"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"posthouse/appliance/demo"
	"posthouse/appliance/demo/loopback"
)

// However a demo in the foreground ends, its processes and its folder go: also
// an office that another command started meanwhile.
func TestIntegrationADemoEndsWithItsTerminal(t *testing.T) {
	for _, way := range []struct {
		name string
		end  func(c *exec.Cmd, out *os.File)
	}{
		{"its reader goes away", func(_ *exec.Cmd, out *os.File) { out.Close() }},
		{"its terminal goes away", func(c *exec.Cmd, _ *os.File) { c.Process.Signal(syscall.SIGHUP) }},
		{"it is killed", func(c *exec.Cmd, _ *os.File) { c.Process.Kill() }},
	} {
		t.Run(way.name, func(t *testing.T) {
			if way.name == "its terminal goes away" && signal.Ignored(syscall.SIGHUP) {
				t.Skip("nohup started this test, and what it starts stays when its terminal goes")
			}
			tmp, err := os.MkdirTemp("", "demo-") // t.TempDir is too long for a control socket
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(tmp)
			read, write, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer read.Close()
			c := exec.Command("posthouse", "demo", "up", "--offices", "hq", "--users", "1", "--random-ports")
			c.Env = append(os.Environ(), "TMPDIR="+tmp)
			c.Stdout, c.Stderr = write, t.Output()
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			write.Close()
			defer c.Wait()
			defer c.Process.Signal(syscall.SIGTERM)
			for lines := bufio.NewScanner(read); !strings.HasPrefix(lines.Text(), "Press Ctrl-C"); {
				if !lines.Scan() {
					t.Fatal("the demo did not start")
				}
			}
			dirs, _ := filepath.Glob(filepath.Join(tmp, "posthouse-demo-*"))
			if len(dirs) != 1 {
				t.Fatalf("folders of the demo: %v", dirs)
			}
			dir := dirs[0]
			for _, step := range []struct{ command, want string }{{"cut", "hq is cut off"}, {"kill", "Killed hq."},
				{"start", "hq is running again."}, {"heal", "All lines are connected."}} {
				sub := exec.Command("posthouse", "demo", step.command, "hq") // finds the demo without --dir
				sub.Env = c.Env
				if out, err := sub.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), step.want) {
					t.Fatalf("demo %s: %v %q", step.command, err, out)
				}
			}
			s, err := demo.Load(dir)
			if err != nil {
				t.Fatal(err)
			}
			way.end(c, read)
			pids := []int{s.Outside.PID, s.Nodes[0].PID}
			for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
				_, err := os.Stat(dir)
				if os.IsNotExist(err) && demo.HasExited(pids[0]) && demo.HasExited(pids[1]) {
					return
				}
				if time.Since(began) > time.Minute {
					t.Fatalf("after a minute: folder %v, outside world runs: %t, office runs: %t",
						err, !demo.HasExited(pids[0]), !demo.HasExited(pids[1]))
				}
			}
		})
	}
}

func TestIntegrationDemosThatStartTogetherGetDifferentNetworks(t *testing.T) {
	t.Parallel()
	dirs := make([]string, 2)
	var wg sync.WaitGroup
	for i := range dirs {
		dir, err := os.MkdirTemp("", "demo-") // t.TempDir is too long for a control socket
		if err != nil {
			t.Fatal(err)
		}
		dirs[i] = dir
		t.Cleanup(func() { demo.Down(dir); os.RemoveAll(dir) })
		wg.Go(func() {
			up := exec.Command("posthouse", "demo", "up", "--detach", "--dir", dir, "--offices", "hq", "--users", "1", "--random-ports")
			if out, err := up.CombinedOutput(); err != nil {
				t.Errorf("demo up: %v\n%s", err, out)
			}
		})
	}
	wg.Wait()
	seen := map[string]bool{}
	for _, dir := range dirs {
		s, err := demo.Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		if seen[s.Network] {
			t.Errorf("both demos use %s", s.Network)
		}
		seen[s.Network] = true
		if _, err := loopback.Reserve(netip.MustParsePrefix(s.Network)); !errors.Is(err, loopback.ErrReserved) {
			t.Errorf("%s is not reserved while its demo runs: %v", s.Network, err)
		}
	}
}
