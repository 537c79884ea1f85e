package processes

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// BenchmarkUsers measures the cost of a company's size at each of three offices, with replicas, the archive and backups on. The company
// grows through the sizes in USERS. If USERS_DEMO is set, the benchmark continues with the running demo in that directory, which must
// have the offices hq, plzen and praha and those features on. See "Many users" in simtest/bench/README.md for the method.
func BenchmarkUsers(b *testing.B) {
	m := &Mesh{tb: b, Dir: os.Getenv("USERS_DEMO"), bin: Binary(b)}
	if m.Dir == "" {
		m = Up(b, "hq", "plzen", "praha")
		m.typed("hq", "", "replica", "on")
		m.typed("hq", "", "archive", "on")
		m.typed("hq", "", "backup", "on", "praha")
	}
	for size := range strings.SplitSeq(cmp.Or(os.Getenv("USERS"), "50,500,1000,5000,10000"), ",") {
		users, err := strconv.Atoi(size)
		if err != nil {
			b.Fatalf("USERS: %v", err)
		}
		measureUsers(b, m, users)
	}
}

// officeMeter reads the CPU time of a demo's offices.
type officeMeter struct {
	b    *testing.B
	pids []int
}

// during runs f and returns the CPU time that each office has used. The scheduler's statistics are exact, unlike those that cpu reads.
func (o officeMeter) during(f func()) []time.Duration {
	used := make([]time.Duration, len(o.pids))
	add := func(sign time.Duration) {
		for i, pid := range o.pids {
			threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
			if len(threads) == 0 {
				o.b.Fatalf("process %d has no scheduler statistics", pid)
			}
			for _, name := range threads {
				var ns time.Duration
				text, _ := os.ReadFile(name) // the thread may have ended
				fmt.Sscan(string(text), &ns)
				used[i] += sign * ns
			}
		}
	}
	add(-1)
	f()
	add(1)
	return used
}

// samples is how often each change is measured.
const samples = 9

// median returns each office's median CPU time over several calls of f. Each includes a pause, so that all reactions are
// counted and no two changes share one.
func (o officeMeter) median(f func(i int)) (medians []time.Duration) {
	const window = 1300 * time.Millisecond
	used := make([][]time.Duration, len(o.pids))
	for i := range samples {
		for office, d := range o.during(func() { f(i); <-time.After(window) }) {
			used[office] = append(used[office], d)
		}
	}
	for _, s := range used {
		slices.Sort(s)
		medians = append(medians, s[samples/2])
	}
	return medians
}

// settle waits until the offices have created and replicated their mailboxes.
func (o officeMeter) settle() {
	for quiet, began := 0, time.Now(); quiet < 2; {
		if quiet++; slices.Max(o.during(func() { <-time.After(2 * time.Second) })) > 100*time.Millisecond {
			quiet = 0
		}
		if time.Since(began) > 10*time.Minute {
			o.b.Fatal("the offices do not become idle")
		}
	}
}

func measureUsers(b *testing.B, m *Mesh, users int) {
	offices, meter := []string{"hq", "plzen", "praha"}, officeMeter{b: b}
	for _, office := range offices {
		meter.pids = append(meter.pids, m.Node(office).PID)
	}
	// Unlike Mesh.Command, run has no barrier, whose requests for the status would be measured too.
	socket := m.Node("hq").ControlSocket
	run := func(input string, args ...string) {
		c := exec.CommandContext(b.Context(), m.bin, append(args, "--socket", socket)...)
		c.Stdin = strings.NewReader(input)
		if out, err := c.CombinedOutput(); err != nil {
			b.Fatalf("%v: %v\n%.2000s", args, err, out)
		}
	}
	report := func(what, unit string, value func(office int) float64) {
		fmt.Printf("%6d users  %-22s", users, what)
		for i, office := range offices {
			fmt.Printf("  %s %7.1f %s", office, value(i), unit)
		}
		fmt.Println()
	}
	_, mailDomain, _ := strings.Cut(m.User("hq", 0).Address, "@")
	existing, err := api.Users.Call(b.Context(), m.API("hq"))
	if err != nil {
		b.Fatal(err)
	}
	var lines []string
	for i := len(existing); i < users; i++ {
		lines = append(lines, fmt.Sprintf("Test User,listed%d@%s,%s", i, mailDomain, offices[i%len(offices)]))
	}

	meter.settle()
	imported := meter.during(func() {
		for list := range slices.Chunk(lines, 2000) { // the most that one list may have
			run("Name,Email,Office\n"+strings.Join(list, "\n"), "user", "import", "-")
		}
		meter.settle()
	})
	report(fmt.Sprint("import ", len(lines), " more"), "s", func(i int) float64 { return imported[i].Seconds() })

	idle := meter.during(func() { <-time.After(time.Minute) }) // the longest period of frequent background work
	report("idle CPU", "%", func(i int) float64 { return 100 * idle[i].Seconds() / 60 })
	report("idle resident memory", "MB", func(i int) float64 {
		var size, resident int
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", meter.pids[i]))
		if _, err := fmt.Sscan(string(text), &size, &resident); err != nil {
			b.Fatal(err)
		}
		return float64(resident*os.Getpagesize()) / 1e6
	})

	nothing := meter.median(func(int) {})
	change := func(what string, f func(i int)) {
		used := meter.median(f)
		report(what, "ms", func(i int) float64 { return (used[i] - nothing[i]).Seconds() * 1000 })
	}
	prefix := NewID()
	address := func(i int) string { return fmt.Sprint(prefix, i, "@", mailDomain) }
	client := api.NewClient("at hq", &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}})
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	change("add a user", func(i int) { // without a password, whose hash would hide everything else
		check(api.CreateUser.Do(b.Context(), client, apitypes.UserChange{Address: address(i), Home: new("plzen")}))
	})
	change("user set --name", func(i int) { run("", "user", "set", fmt.Sprint(prefix, i), "--name", "Another Name") })
	// An office writes a second copy of the domain state up to 5 s after a change. The medians count that only by chance.
	const spacing = 6 * time.Second
	spaced := meter.during(func() {
		for i := range 3 {
			run("", "user", "set", address(i), "--name", "Third Name")
			<-time.After(spacing)
		}
	})
	report("… with the state's copy", "ms", func(i int) float64 { return (spaced[i]/3 - idle[i]/(time.Minute/spacing)).Seconds() * 1000 })
	change("delete a user", func(i int) { check(api.DeleteUser.Do(b.Context(), client, address(i))) })
	for i := range samples {
		check(api.RestoreUser.Do(b.Context(), client, address(i)))
	}
	meter.settle()
	change("user remove", func(i int) { run("", "user", "remove", address(i), "--yes") })
}
