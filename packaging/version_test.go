package packaging

import (
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

// commitPlaceholders is the content of the file commit in a clone.
const commitPlaceholders = "$Format:%H %aD$\n"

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

// versionOf returns the version that a source tree gives its packages, or what args select instead.
func versionOf(t *testing.T, source string, args ...string) string {
	t.Helper()
	out, err := exec.Command(filepath.Join(source, "packaging", "version"), args...).Output()
	if err != nil {
		t.Fatalf("get the version of %s: %v", source, err)
	}
	return strings.TrimSpace(string(out))
}

// newVersionedSource returns a git repository without commits, whose index has the files that determine the version.
// The function git runs a command in it.
func newVersionedSource(t *testing.T) (source string, git func(args ...string) string) {
	t.Helper()
	need.Programs(t, "dpkg", "git")

	source = t.TempDir()
	git = func(args ...string) string {
		options := []string{"-C", source, "-c", "user.name=Test", "-c", "user.email=test@company.test", "-c", "commit.gpgSign=false"}
		return strings.TrimSpace(run(t, "git", append(options, args...)...))
	}
	const files = ".gitattributes packaging/version packaging/released appliance/admin/cli/version.go"
	run(t, "sh", "-ec", `cd ..; cp --parents `+files+` "$1"`, "sh", source)

	// This tree may itself be an archive, in which git has replaced the placeholders.
	if err := os.WriteFile(filepath.Join(source, "packaging", "commit"), []byte(commitPlaceholders), 0o644); err != nil {
		t.Fatal(err)
	}
	git("init")
	git("add", ".")
	return source, git
}

func TestVersionsSortBetweenTheLatestReleaseAndTheNext(t *testing.T) {
	source, git := newVersionedSource(t)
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

func TestVersionOfASourceWithoutItsRepository(t *testing.T) {
	source, git := newVersionedSource(t)
	const date = "Sat, 3 Feb 2001 04:05:06 +0100"
	git("commit", "--message", "change", "--date", date)
	next, _, _ := strings.Cut(versionOf(t, source), "~")
	archived := next + "~0.g" + git("rev-parse", "HEAD")[:8]
	unknown := next + "~0.unknown"

	const (
		unpack   = `git -C "$1" archive HEAD | tar -x -C tree`
		copyTree = `cp -r "$1"/packaging "$1"/appliance tree`
		newRepo  = `git init; git -c user.name=Test -c user.email=test@company.test -c commit.gpgSign=false commit --allow-empty -m other`
	)
	for _, c := range []struct{ name, script, want string }{
		{"archive", unpack, archived},
		{"archive in another repository", unpack + "; " + newRepo, archived},
		{"archive at the top of another repository", unpack + "; cd tree; " + newRepo, archived},
		{"copy", copyTree, unknown},
		{"copy in another repository", copyTree + "; " + newRepo, unknown},
		{"copy with an empty .git in another repository", copyTree + "; mkdir tree/.git; " + newRepo, unknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			run(t, "sh", "-ec", `cd "$2"; mkdir tree; `+c.script, "sh", source, dir)
			tree := filepath.Join(dir, "tree")
			if got := versionOf(t, tree); got != c.want {
				t.Errorf("the version is %s, want %s", got, c.want)
			}

			got := versionOf(t, tree, "--date")
			_, err := mail.ParseDate(got)
			if err != nil || (got == date) != (c.want == archived) {
				t.Errorf("the date is %q, and the commit's %q: %v", got, date, err)
			}
		})
	}
}

func TestCommitFileHasPlaceholdersOrTheirValues(t *testing.T) {
	text, err := os.ReadFile("commit")
	isReplaced := regexp.MustCompile(`^[0-9a-f]{40} \w{3}, .*\n$`).Match(text)
	if err != nil || string(text) != commitPlaceholders && !isReplaced {
		t.Errorf("the file has %q: %v", text, err)
	}
}
