package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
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

// publishReleased adds the package of a released commit, as that commit's scripts build it, and returns its version.
func (r *repository) publishReleased(commit string) string {
	r.t.Helper()
	source := r.checkOut(commit)
	version := versionOf(r.t, source)
	r.run([]string{"VERSION=" + version, "SIMULATOR=no"}, filepath.Join(source, "packaging/deb"))
	r.run(nil, "./apt")
	return version
}

// checkOut returns a directory with the source of a commit.
func (r *repository) checkOut(commit string) string {
	r.t.Helper()
	source := r.t.TempDir()
	r.run(nil, "git", "clone", "--shared", "--no-checkout", "--no-tags", "..", source)
	r.run(nil, "git", "-C", source, "checkout", "--detach", commit)
	return source
}

// beginWithRelease gives an empty repository the package of a release, and the throwaway key that this package trusts.
// Both are made once on a machine, and kept in the user's cache folder.
func (r *repository) beginWithRelease(commit, number string) {
	r.t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		r.t.Fatal(err)
	}
	cached := filepath.Join(cache, "posthouse", "released", commit, "package")
	dir := filepath.Dir(r.dist)
	if _, err := os.Stat(cached); err == nil {
		r.run(nil, "cp", "-a", cached+"/.", dir)
		return
	}

	r.run([]string{"VERSION=" + number, "SIMULATOR=no"}, filepath.Join(r.checkOut(commit), "packaging/deb"))
	r.run(nil, "sh", "-ec", `mkdir -p "$1.new"; cp -a "$0/." "$1.new"; mv -T "$1.new" "$1"`, dir, cached)
}

// breakProgram is a command for modify that makes a version that does not start.
const breakProgram = "printf '#!/bin/sh\necho this version is broken\nexit 1\n' >usr/bin/posthouse"

// publishModified adds the result of modify.
func (r *repository) publishModified(from, version, command string) {
	r.t.Helper()
	r.modify(from, version, command)
	r.run(nil, "./apt")
}

// modify copies a package under a new version, after running a shell command in its unpacked files.
func (r *repository) modify(from, version, command string) {
	r.t.Helper()
	dir := filepath.Join(r.t.TempDir(), "package")
	r.run(nil, "dpkg-deb", "--raw-extract", filepath.Join(r.dist, "posthouse_"+from+"_amd64.deb"), dir)
	r.run(nil, "sed", "-i", "s/^Version: .*/Version: "+version+"/", dir+"/DEBIAN/control")
	r.run(nil, "sh", "-ec", "cd "+dir+"; "+command)
	r.run(nil, "dpkg-deb", "--root-owner-group", "--build", dir, filepath.Join(r.dist, "posthouse_"+version+"_amd64.deb"))
}
