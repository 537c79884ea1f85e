package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// repository builds packages and the signed APT repository that holds them.
type repository struct {
	t    *testing.T
	dist string   // the packages; the repository is in its subfolder apt
	env  []string // for the packaging scripts
}

// newRepository returns an empty repository that machines reach at url.
func newRepository(t *testing.T, url string) *repository {
	dir := t.TempDir()
	dist := filepath.Join(dir, "dist")
	return &repository{t: t, dist: dist, env: append(os.Environ(), "DIST="+dist, "URL="+url, "KEYS="+filepath.Join(dir, "keys"),
		// The default, xz, is many times slower. make fresh installs a package that is built with it.
		"DPKG_DEB_COMPRESSOR_TYPE=gzip", "DPKG_DEB_COMPRESSOR_LEVEL=1")}
}

func (r *repository) run(env []string, name string, args ...string) {
	r.t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(r.env, env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// publish adds the office's package of this source tree. make fresh tests the simulator's.
func (r *repository) publish(version string) {
	r.t.Helper()
	r.run([]string{"VERSION=" + version, "SIMULATOR=no"}, "./deb")
	r.run(nil, "./apt")
}

// publishReleased adds a package of a released commit, built by that commit's scripts. It reuses
// the program that make upgrade has cached, if there is one.
func (r *repository) publishReleased(commit, version string) {
	t := r.t
	t.Helper()
	source := t.TempDir()
	run(t, "sh", "-ec", `git -C .. archive "$1" | tar -x -C "$2"`, "sh", commit, source)
	history, err := filepath.Abs(strings.TrimSpace(run(t, "git", "rev-parse", "--git-common-dir")))
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"VERSION=" + version, "GIT_DIR=" + history}
	cached := filepath.Join(cacheDir(t), "released", commit, "posthouse")
	if _, err := os.Stat(cached); err == nil {
		compiler := filepath.Join(t.TempDir(), "go") // called as: go build -trimpath -ldflags FLAGS -o FILE PACKAGE
		if err := os.WriteFile(compiler, []byte("#!/bin/sh\ncp "+cached+" \"$6\"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		env = append(env, "GO="+compiler)
	}
	r.run(env, filepath.Join(source, "packaging/deb"))
	r.run(nil, "./apt")
}

// publishModified adds a copy of a published package under a new version, after running a shell
// command in its unpacked files.
func (r *repository) publishModified(from, version, command string) {
	r.t.Helper()
	dir := filepath.Join(r.t.TempDir(), "package")
	r.run(nil, "dpkg-deb", "--raw-extract", filepath.Join(r.dist, "posthouse_"+from+"_amd64.deb"), dir)
	r.run(nil, "sed", "-i", "s/^Version: .*/Version: "+version+"/", dir+"/DEBIAN/control")
	r.run(nil, "sh", "-ec", "cd "+dir+"; "+command)
	r.run(nil, "dpkg-deb", "--root-owner-group", "--build", dir, filepath.Join(r.dist, "posthouse_"+version+"_amd64.deb"))
	r.run(nil, "./apt")
}

func cacheDir(t *testing.T) string {
	t.Helper()
	dir, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "posthouse")
}
