package processes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/data/offline"
	"posthouse/appliance/demo"
)

// flip is one bit of one file in a data directory.
type flip struct {
	File string // relative to the data directory
	Byte int64
	Bit  int
}

func (f flip) String() string { return fmt.Sprintf("%s byte %d bit %d", f.File, f.Byte, f.Bit) }

// class returns the kind of file that a flip is in.
func (f flip) class() string {
	dir, base := filepath.Split(f.File)
	switch {
	case strings.HasPrefix(f.File, "log/"), strings.HasPrefix(f.File, "election/"):
		return filepath.Dir(f.File) + "/*" + filepath.Ext(base)
	case strings.HasPrefix(f.File, "view/"):
		return dir + "*" + filepath.Ext(base)
	}
	return f.File
}

// copySuffix marks the second copy of a small file.
const copySuffix = ".copy"

// written returns the length of a file without its preallocated tail, in which a flip would have no effect.
func written(b []byte) int64 { return int64(len(bytes.TrimRight(b, "\x00"))) }

// files returns the files in a data directory with their written sizes.
func files(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	out := map[string]int64{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil || name == "view/ballast" {
			return err
		}
		b, err := os.ReadFile(path)
		if n := written(b); err == nil && n > 0 {
			out[name] = n
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// choose picks n flips: half weighted by file size, and half spread over all kinds of files so that small ones are hit
// too.
func choose(sizes map[string]int64, n int, random *rand.Rand) []flip {
	var names []string
	var total int64
	kinds := map[string][]string{}
	for name, size := range sizes {
		names = append(names, name)
		total += size
	}
	slices.Sort(names)
	for _, name := range names {
		k := flip{File: name}.class()
		kinds[k] = append(kinds[k], name)
	}
	var order []string
	for k := range kinds {
		order = append(order, k)
	}
	slices.Sort(order)
	var out []flip
	for i := range n {
		name := ""
		if i%2 == 0 {
			k := kinds[order[i/2%len(order)]]
			name = k[random.IntN(len(k))]
		} else {
			at := random.Int64N(total)
			for _, name = range names {
				if at -= sizes[name]; at < 0 {
					break
				}
			}
		}
		out = append(out, flip{name, random.Int64N(sizes[name]), random.IntN(8)})
	}
	return out
}

func (f flip) do(t *testing.T, dir string) {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(dir, f.File), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	b := make([]byte, 1)
	if _, err := file.ReadAt(b, f.Byte); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << f.Bit
	if _, err := file.WriteAt(b, f.Byte); err != nil {
		t.Fatal(err)
	}
}

// verify runs `posthouse store verify` and returns the damage that it reports.
func verify(t *testing.T, bin, dir string) []offline.FileDamage {
	t.Helper()
	var out, errs bytes.Buffer
	c := exec.Command(bin, "store", "verify", "--json", "--data", dir)
	c.Stdout, c.Stderr = &out, &errs
	err := c.Run()
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 1) {
		t.Errorf("store verify: %v\n%s%s", err, out.Bytes(), errs.Bytes())
		return nil
	}
	v := JSON[offline.VerifyResult](t, out.String())
	if (len(v.Damage) > 0) != (err != nil) {
		t.Errorf("store verify names %d places and exits with %v", len(v.Damage), err)
	}
	return v.Damage
}

// Bits are flipped in a stopped node's files, and the node is started on them. To users and peers it must look as
// before, or report the damage.
func TestIntegrationFlippedBitIsHarmlessOrReported(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq") // a single office, so no peer can restore lost data
	sendWork(t, m)
	before := see(t, m, "hq")
	hq := m.Node("hq")
	// A clean stop and a kill leave different files, so both are used.
	stop := func(sig syscall.Signal) {
		pid := m.Node("hq").PID
		if pid == 0 {
			return
		}
		syscall.Kill(pid, sig)
		m.WaitFor("hq ends", 30*time.Second, func() bool { return demo.HasExited(pid) })
	}
	images := []string{hq.DataDir + ".killed", hq.DataDir + ".stopped"}
	// The second copy of the domain state follows within seconds.
	m.WaitFor("the domain state has its second copy", 20*time.Second, func() bool {
		_, err := os.Stat(filepath.Join(hq.DataDir, "election", "frozen"))
		return err == nil
	})
	stop(syscall.SIGKILL)
	run(t, "cp", "-a", hq.DataDir, images[0])
	m.Start("hq")
	stop(syscall.SIGTERM)
	run(t, "cp", "-a", hq.DataDir, images[1])

	random := rand.New(rand.NewPCG(7, 8))
	flips, each := Count(32, 1000), 4
	quiet, named, said, met := 0, 0, 0, map[string][3]int{}
	for round := range (flips + each - 1) / each {
		image := images[round%2]
		sizes := files(t, image)
		// Each start has several flips that cannot mask each other: one in the log, the view or the election's files,
		// and the rest in small files.
		parts := func(f flip) string {
			part := strings.TrimSuffix(strings.Split(f.File, "/")[0], copySuffix)
			if part == "log" || part == "view" || part == "election" {
				return "big"
			}
			return part
		}
		var fs []flip
		candidates := choose(sizes, 200, random)
		random.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
		for _, f := range candidates {
			if len(fs) < each && !slices.ContainsFunc(fs, func(g flip) bool { return parts(f) == parts(g) }) {
				fs = append(fs, f)
			}
		}
		os.RemoveAll(hq.DataDir)
		run(t, "cp", "-a", image, hq.DataDir)
		clean := verify(t, m.bin, hq.DataDir)
		for _, f := range fs {
			f.do(t, hq.DataDir)
		}
		places := slices.DeleteFunc(verify(t, m.bin, hq.DataDir), func(x offline.FileDamage) bool { return slices.Contains(clean, x) })
		isNamed := map[flip]bool{}
		for _, f := range fs {
			isNamed[f] = slices.ContainsFunc(places, func(x offline.FileDamage) bool { return sameFile(x.File, f.File) })
			if isNamed[f] && f.File == "node.json" { // the node reports that this file must be restored from a backup
				run(t, "cp", "-a", filepath.Join(image, f.File), filepath.Join(hq.DataDir, f.File))
			}
		}
		// Losses due to damage in the log are not attributed to the other flips.
		logNamed := slices.ContainsFunc(fs, func(f flip) bool { return isNamed[f] && strings.HasPrefix(f.File, "log/") })
		// Start it as a supervisor would, a second time if necessary.
		if out, err := m.Command("demo", "start", "--dir", m.Dir, "hq"); err != nil {
			if again, err := m.Command("demo", "start", "--dir", m.Dir, "hq"); err != nil {
				out += again
				t.Errorf("with %v the node does not start: %v\n%s", fs, err, out)
				stop(syscall.SIGKILL)
				continue
			}
		}
		var words string
		ok := false
		var after office
		inLog := slices.ContainsFunc(fs, func(f flip) bool { return strings.HasPrefix(f.File, "log/") })
		limit := 12 * time.Second
		if !inLog { // the node must recover completely, however slow the machine is
			limit += slack
		}
		for end := time.Now().Add(limit); !ok && time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
			after = office{}
			st, err := m.Status("hq")
			if err != nil {
				t.Errorf("with %v Posthouse does not answer: %v", fs, err)
				break
			}
			b, _ := json.Marshal(st)
			words = string(b)
			after = seeQuietly(m, "hq")
			ok = cmp.Equal(before, after)
			if !ok && logNamed {
				break // the damage was reported, so the rest only has to be readable
			}
		}
		for _, f := range fs {
			c := met[f.class()]
			switch {
			case isNamed[f]:
				named++
				c[1]++
			case strings.Contains(words, filepath.Base(f.File)):
				said++
				c[2]++
			case ok || logNamed:
				quiet++
				c[0]++
			default:
				t.Errorf("%v is not named, and the node differs (-before +after):\n%.3000s\nstatus: %.2000s", f, cmp.Diff(before, after), words)
			}
			met[f.class()] = c
		}
		if !ok && !inLog {
			t.Errorf("with %v, none of them in the log, the node differs (-before +after):\n%.3000s", fs, cmp.Diff(before, after))
		}
		if d := wrongBodies(after); d != "" {
			t.Errorf("with %v: %s", fs, d)
		}
		stop(syscall.SIGKILL)
	}
	t.Logf("%d flips: %d harmless, %d named by store verify, %d by the status", quiet+named+said, quiet, named, said)
	var kinds []string
	for k := range met {
		kinds = append(kinds, k)
	}
	slices.Sort(kinds)
	for _, k := range kinds {
		t.Logf("%-40s %3d harmless %3d named %3d said", k, met[k][0], met[k][1], met[k][2])
	}
}

// sameFile reports whether reported damage is in the flipped file. Damage to a body is reported under its segment.
func sameFile(named, flipped string) bool { return named == flipped }

// wrongBodies names a message whose body is wrong without an error being reported.
func wrongBodies(o office) string {
	for who, fs := range o.Folders {
		for _, f := range fs {
			for _, x := range f.Messages {
				if x.Err != nil || ofDemo(x.Subject) {
					continue
				}
				if err := x.check(); err != nil {
					return fmt.Sprintf("%s, %s, UID %d: %v", who, f.Name, x.UID, err)
				}
			}
		}
	}
	return ""
}

// seeQuietly is like see for a node that may be unable to show everything.
func seeQuietly(m *Mesh, name string) office {
	out := office{Folders: map[string][]Folder{}, Outside: m.OutsideMail()}
	slices.Sort(out.Outside)
	for _, u := range m.State().Users {
		if u.Home == name {
			out.Folders[u.Address], _ = folders(m, u)
		}
	}
	out.Queue, _ = waiting(m, name)
	return out
}
