package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"posthouse/simtest/need"
)

func TestPointReleaseDoesNotHideASecurityUpdate(t *testing.T) {
	if _, err := os.Stat("/usr/bin/apt-get"); err != nil {
		need.Missing(t, "apt")
	}
	entry := func(name, version, fields string) string {
		return "Package: " + name + "\nVersion: " + version + "\nArchitecture: all\n" + fields + "\n\n"
	}
	const (
		installed = "Status: install ok installed"
		lists     = "var/lib/apt/lists/debian.test_dists_"
		source    = "deb [trusted=yes] http://debian.test/ "
		release   = "Components: main\nArchitectures: amd64\n"
	)
	offered := "Filename: a.deb\nSize: 1\nSHA256: " + strings.Repeat("0", 64)
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"etc/apt/sources.list": source + "bookworm main\n" + source + "bookworm-security main\n",
		"var/lib/dpkg/status":  entry("vulnerable", "1", installed) + entry("fixed", "2", installed),

		lists + "bookworm_Release":                    "Suite: stable\nCodename: bookworm\n" + release,
		lists + "bookworm_main_binary-amd64_Packages": entry("vulnerable", "3", offered) + entry("fixed", "3", offered),

		lists + "bookworm-security_Release":                    "Suite: stable-security\nCodename: bookworm-security\n" + release,
		lists + "bookworm-security_main_binary-amd64_Packages": entry("vulnerable", "2", offered) + entry("fixed", "1", offered),

		"var/cache/apt/archives/partial/empty": "",
		"var/log/apt/empty":                    "",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	root := t.TempDir()
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	output, err := simulateUpgrade(t.Context(), "-o", "Dir="+root, "-o", "Dir::State::status="+filepath.Join(root, "var/lib/dpkg/status"),
		"-o", "APT::Architecture=amd64")
	found := securityUpdate.FindAllString(output, -1)
	if err != nil || len(found) != 1 || !strings.HasPrefix(found[0], "Inst vulnerable ") {
		t.Errorf("found %q, %v in:\n%s", found, err, output)
	}
}
