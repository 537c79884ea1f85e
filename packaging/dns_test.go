package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigureDNSExtendsOnlyTheImagesNetworks(t *testing.T) {
	const imageMarker = "usr/lib/posthouse/first-boot"
	isExtended := map[string]bool{
		"etc/systemd/network/50-dhcp.network":            true,
		"etc/systemd/network/05-posthouse-ens18.network": true,
		"run/systemd/network/04-posthouse-trial.network": true,
		"run/systemd/network/10-netplan-office.network":  true,
		"etc/systemd/network/20-vpn.network":             false,
	}
	root := t.TempDir()
	create := func(name string) { run(t, "install", "-D", "/dev/null", filepath.Join(root, name)) }
	for name := range isExtended {
		create(name)
	}

	for _, isImage := range []bool{false, true, true} {
		if isImage {
			create(imageMarker)
		}
		cmd := exec.Command("debian/configure-dns", root)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}

		for name, want := range isExtended {
			dropIn, _ := os.ReadFile(filepath.Join(root, "run/systemd/network", filepath.Base(name)+".d/posthouse-dns.conf"))
			if got := strings.Contains(string(dropIn), "\nDomains=~local\nDNSDefaultRoute=yes\n"); got != (want && isImage) {
				t.Errorf("image %t: the drop-in of %s is %q", isImage, name, dropIn)
			}
		}
	}
}
