package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	imageMarker = "usr/lib/posthouse/first-boot"
	dhcpFile    = "etc/systemd/network/50-dhcp.network"
)

func TestConfigureNetworkExtendsOnlyTheImagesNetworks(t *testing.T) {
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
		cmd := exec.Command("debian/configure-network", root)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}

		for name, want := range isExtended {
			dropIn, _ := os.ReadFile(filepath.Join(root, "run/systemd/network", filepath.Base(name)+".d/posthouse.conf"))
			if got := strings.Contains(string(dropIn), "\nDomains=~local\nDNSDefaultRoute=yes\n"); got != (want && isImage) {
				t.Errorf("image %t: the drop-in of %s is %q", isImage, name, dropIn)
			}
		}
	}
}

func TestOnlyNewImagesIdentifyThemselvesByMACAddress(t *testing.T) {
	current := scriptRoot{t, "image/files"}.read(dhcpFile)
	const released = "[Match]\nType=ether\n\n[Network]\nDHCP=yes\n"

	for settings, want := range map[string]bool{current: true, released: false} {
		for _, file := range []string{"etc/systemd/network/05-posthouse-ens3.network", "run/systemd/network/10-netplan-ens3.network"} {
			r := newScriptRoot(t, map[string]string{imageMarker: "", dhcpFile: settings, file: ""})
			r.run("", nil, "debian/configure-network", r.dir)

			dropIn := r.read("run/systemd/network/" + filepath.Base(file) + ".d/posthouse.conf")
			if strings.Contains(dropIn, "[DHCPv4]\nUseDomains=yes\nClientIdentifier=mac\n") != want {
				t.Errorf("%s: want the identifier: %t\n%s", file, want, dropIn)
			}
		}
	}
}

func TestFixedAddressFollowsAReplacedCard(t *testing.T) {
	const (
		oldCard = "sys/class/net/ens18/device"
		newCard = "sys/class/net/eth0/device"
	)
	fileOf := func(card string) string { return "etc/systemd/network/05-posthouse-" + card + ".network" }
	settingsOf := func(card string) string { return "[Match]\nName=" + card + "\n\n[Network]\nAddress=192.0.2.5/24\n" }

	for _, tc := range []struct {
		name  string
		files []string
		want  string
	}{
		{"replaced", []string{newCard, "sys/class/net/lo/type"}, "eth0"},
		{"unchanged", []string{oldCard}, "ens18"},
		{"added", []string{oldCard, newCard}, "ens18"},
		{"removed", nil, "ens18"},
		{"two new cards", []string{newCard, "sys/class/net/eth1/device"}, "ens18"},
		{"configured on the screen", []string{newCard, fileOf("eth0")}, "ens18"},
		{"configured by the owner", []string{newCard, "etc/systemd/network/20-lan.network"}, "ens18"},
	} {
		r := newScriptRoot(t, map[string]string{imageMarker: "", dhcpFile: "", "bin/udevadm": "#!/bin/sh\n"})
		r.write("bin/networkctl", "#!/bin/sh\n")
		r.write(fileOf("ens18"), settingsOf("ens18"))
		for _, file := range tc.files {
			r.write(file, "")
		}

		r.run("", nil, "debian/follow-card", r.dir)
		if got := r.read(fileOf(tc.want)); got != settingsOf(tc.want) {
			t.Errorf("%s: %s has the settings %q", tc.name, tc.want, got)
		}
	}
}
