package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// latestRelease returns the last line of the file released.
func latestRelease(t *testing.T) (commit, number string) {
	t.Helper()
	text, err := os.ReadFile("released")
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Fields(string(text))
	return words[len(words)-2], words[len(words)-1]
}

// versionOf returns the version that a source tree gives its packages.
func versionOf(t *testing.T, source string) string {
	t.Helper()
	out, err := exec.Command(filepath.Join(source, "packaging", "version")).Output()
	if err != nil {
		t.Fatalf("get the version of %s: %v", source, err)
	}
	return strings.TrimSpace(string(out))
}

func TestVersionsSortBetweenTheLatestReleaseAndTheNext(t *testing.T) {
	for _, tool := range []string{"dpkg", "git"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
	source := t.TempDir()
	git := func(args ...string) string {
		options := []string{"-C", source, "-c", "user.name=Test", "-c", "user.email=test@company.test", "-c", "commit.gpgSign=false"}
		return strings.TrimSpace(run(t, "git", append(options, args...)...))
	}
	run(t, "sh", "-ec", `cd ..; cp --parents packaging/version packaging/released appliance/admin/cli/version.go "$1"`, "sh", source)
	git("init")
	git("add", ".")

	_, latest := latestRelease(t)
	ordered := []string{"0~2655.ga489c6a0", "0.1~2", "0.1+10.gffffffff", latest + "~99999.gffffffff", latest, latest + "+99.gffffffff"}
	var version string
	for range 10 { // until the count has two digits
		git("commit", "--allow-empty", "--message", "change")
		version = versionOf(t, source)
		ordered = append(ordered, version)
	}
	if commit := git("rev-parse", "HEAD")[:8]; !strings.HasSuffix(version, ".g"+commit) {
		t.Errorf("%s does not name the commit %s", version, commit)
	}
	next, _, _ := strings.Cut(version, "~")

	git("update-ref", "refs/tags/v9", "HEAD")
	git("config", "core.abbrev", "12")
	run(t, "touch", filepath.Join(source, "notes.txt"), filepath.Join(source, "packaging", "version"))
	if again := versionOf(t, source); again != version {
		t.Errorf("one commit has the versions %s and %s", version, again)
	}
	shallow := t.TempDir()
	git("clone", "--depth=1", "file://"+source, shallow)
	if got := versionOf(t, shallow); !strings.HasPrefix(got, next+"~0.g") {
		t.Errorf("a shallow clone has the version %s, want the count 0", got)
	}

	git("rm", "packaging/released")
	ordered = append(ordered, versionOf(t, source), next)
	for i := range len(ordered) - 1 {
		if out, err := exec.Command("dpkg", "--compare-versions", ordered[i], "lt", ordered[i+1]).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("dpkg does not sort %s below %s; nextRelease must be above %s: %s", ordered[i], ordered[i+1], latest, out)
		}
	}
}
