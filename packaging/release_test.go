package packaging

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

func TestPartPackageIsCleanAndReproducible(t *testing.T) {
	t.Parallel()
	need.Programs(t, "dh", "gpg", "lintian")
	repo := newRepository(t, "")
	build := []string{"VERSION=1.0", "SIMULATOR=no"}
	repo.run(build, "./deb")
	built := filepath.Join(repo.dist, "posthouse_1.0_amd64.deb")
	wantEqual(t, "lintian", run(t, "lintian", "--allow-root", built), "")
	notices := run(t, "sh", "-ec", `dpkg-deb --fsys-tarfile "$0" | tar -xO ./usr/share/doc/posthouse/NOTICES.gz | gunzip`, built)
	wantText(t, notices, "github.com/hashicorp/serf", "Mozilla Public License", "htmx")

	again := t.TempDir()
	repo.run(append(build, "DIST="+again, "TZ=Asia/Tokyo", "LC_ALL=C.UTF-8"), "sh", "-ec", "umask 077; ./deb")
	run(t, "diff", "--recursive", repo.dist, again)
}

// checkRelease verifies a release with the commands on its page, which must cover every file that the page links to.
func checkRelease(t *testing.T, dir string) {
	page, err := os.ReadFile(filepath.Join(dir, "index.html"))
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`gpg --import[^<]*`).Find(page)
	out := run(t, "env", "-C", dir, "GNUPGHOME="+t.TempDir(), "LC_ALL=C", "sh", "-ec", "trap 'gpgconf --kill all' EXIT\n"+string(commands))
	wantText(t, out, "Good signature", ".update: OK", "_arm64.cdx.json: OK", "docs/updates.html: OK", "docs/concepts.svg: OK")
	for _, link := range regexp.MustCompile(`href="([^":]*)"`).FindAllSubmatch(page, -1) {
		if name := string(link[1]); !strings.HasPrefix(name, "SHA256SUMS") {
			wantText(t, out, name+": OK")
		}
	}
}
