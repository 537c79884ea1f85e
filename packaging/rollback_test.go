package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

// TestCheckRollback runs apt's hook in a temporary root. Each package is a text file that a replacement of dpkg-deb reads.
func TestCheckRollback(t *testing.T) {
	need.Programs(t, "dpkg")
	for _, tc := range []struct {
		name, mark, packageName, version, wantRefusal string
	}{
		{"plain office", "node.json", "posthouse", "1.6", ""},
		{"encrypted office", "encrypted/x", "posthouse", "1.6~3965.g48fb0234", "This office is encrypted"},
		{"candidate", "unlocks-offices", "posthouse", "1.6", "--candidate=false"},
		{"build of this release", "encrypted/x", "posthouse", "1.7~4124.g0304882c", ""},
		{"another package", "encrypted/x", "rspamd", "1.0", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			root := t.TempDir()
			for name, text := range map[string]string{
				"dpkg-deb":                     "#!/bin/sh\nsed -n \"s/^$3: //p\" \"$2\"",
				"etc/posthouse/posthouse.toml": "data = \"/srv/mail\"\n",
				"srv/mail/" + tc.mark:          "",
				"previous.deb":                 "Package: " + tc.packageName + "\nVersion: " + tc.version + "\n",
			} {
				path := filepath.Join(root, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
					t.Fatal(err)
				}
			}

			cmd := exec.Command("sh", "debian/check-rollback")
			cmd.Env = append(os.Environ(), "DPKG_ROOT="+root, "PATH="+root+":"+os.Getenv("PATH"))
			cmd.Stdin = strings.NewReader(root + "/previous.deb\n")
			out, err := cmd.CombinedOutput()
			if (err != nil) != (tc.wantRefusal != "") || !strings.Contains(string(out), tc.wantRefusal) {
				t.Errorf("got %v, want the refusal %q:\n%s", err, tc.wantRefusal, out)
			}
		})
	}
}
