package processes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

// release is a line of packaging/released.
type release struct{ commit, number string }

// released returns the releases, oldest first.
func released(t testing.TB) (releases []release) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "packaging", "released"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 || line[0] == '#' {
			continue
		}
		if len(words) != 2 {
			t.Fatalf("packaging/released: %q is not a commit and a number", line)
		}
		releases = append(releases, release{words[0], words[1]})
	}
	if len(releases) == 0 {
		t.Fatal("packaging/released names no commit")
	}
	return releases
}

// latestRelease returns the only release that works in one mesh with the current version.
func latestRelease(t testing.TB) release {
	t.Helper()
	all := released(t)
	return all[len(all)-1]
}

// program returns the path of the release's program. It is built once on a machine, and kept in the user's cache folder.
func (r release) program(t testing.TB) string {
	t.Helper()
	commit := r.commit
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(cache, "posthouse", "released", commit, "posthouse")
	lock := lockFolder(t, filepath.Dir(bin)) // parallel tests wait for one build
	defer lock.Close()
	if _, err := os.Stat(bin); err == nil {
		return bin
	}
	root := filepath.Join("..", "..")
	if exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Fatalf("packaging/released names commit %s, which this clone's history lacks: git fetch --unshallow brings it", commit)
	}
	dir := t.TempDir()
	source := filepath.Join(dir, "source.tar")
	run(t, "git", "-C", root, "archive", "--output", source, commit)
	run(t, "tar", "-x", "-C", dir, "-f", source)
	built := filepath.Join(dir, "built")
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w -X main.version="+commit, "-o", built, "./cmd/posthouse")
	build.Dir, build.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	run(t, "cp", built, bin+".new") // the cache may be on another disk
	if err := os.Rename(bin+".new", bin); err != nil {
		t.Fatal(err)
	}
	return bin
}

// lockFolder creates a folder and waits for its exclusive lock. Closing the file releases the lock.
func lockFolder(t testing.TB, dir string) *os.File {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	folder, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Flock(int(folder.Fd()), syscall.LOCK_EX); err != nil {
		folder.Close()
		t.Fatalf("lock %s: %v", dir, err)
	}
	return folder
}

// upRelease starts a released program's demo of three offices.
func upRelease(t *testing.T, program string) *Mesh {
	t.Helper()
	m := upWith(t, program, three)
	m.agree(30*time.Second, three...)
	return m
}

// stop stops an office as an update does.
func (m *Mesh) stop(office string) {
	m.tb.Helper()
	pid := m.Node(office).PID
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		m.tb.Fatal(err)
	}
	m.WaitFor(office+" ends", 30*time.Second, func() bool { return demo.HasExited(pid) })
}

// replace stops an office and starts it with another program.
func (m *Mesh) replace(office, program string) {
	m.tb.Helper()
	m.stop(office)
	m.bin = program
	m.Start(office)
}
