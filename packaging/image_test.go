package packaging

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"posthouse/simtest/need"
)

const (
	// hostAddress belongs to the gateway, the DNS server and the master of the closed network.
	hostAddress = "10.76.0.1"
	// dhcpCard is the only network card that is offered an address. As on Windows Server, its client identifier must match.
	dhcpCard      = "52:54:00:00:00:99"
	imagePassword = "correct horse"
	// searchDomain is given to every machine, by DHCP or with its fixed address. dc1 is in it, and nas in another .local domain.
	searchDomain = "company.local"
	dc1Address   = "10.76.0.201"
	nasAddress   = "10.76.0.202"
)

// TestImageFormsAMesh builds the image, or takes the output of make vm from the folder IMAGE_DIST, and boots it on a closed network.
func TestImageFormsAMesh(t *testing.T) {
	need.Root(t)
	need.Programs(t, "qemu-system-x86_64", "python3")
	dist := os.Getenv("IMAGE_DIST")
	if os.Getenv("IMAGE_NETWORK") == "closed" {
		n := newClosedNetwork(t, dist)
		t.Run("keyboard", n.testKeyboard)
		t.Run("disk", n.testSettingsDisk)
		t.Run("credentials", n.testCredentials)
		t.Run("encryption", n.testEncryption)
		return
	}
	if dist == "" {
		repo := newRepository(t, "http://hq.company.test:8000")
		repo.publish("1.5~1")
		repo.run(nil, "./vm")
		dist = repo.dist
		wantText(t, run(t, "cat", dist+"/posthouse.packages.txt"), "\nposthouse\t1.5~1\t", "\nrspamd\t", "\nsyslinux\t")
	}
	t.Run("formats", func(t *testing.T) { checkFormats(t, dist) })

	_, cases, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$/"+cases)
	cmd.Env = append(os.Environ(), "IMAGE_DIST="+dist, "IMAGE_NETWORK=closed")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// closedNetwork is a bridge without an uplink. Its master, hq.company.test, is a process on the host.
type closedNetwork struct {
	dist, image, dir string
	// identities maps each key and ID to the machine that has it.
	identities sync.Map
}

func newClosedNetwork(t *testing.T, dist string) *closedNetwork {
	n := &closedNetwork{dist: dist, image: filepath.Join(dist, "posthouse.qcow2"), dir: t.TempDir()}
	n.host(t, `ip link set lo up
ip link add lan address 52:54:00:00:00:01 type bridge
ip address add `+hostAddress+`/24 dev lan
ip address add fd76::1/64 dev lan nodad
ip link set lan up
dpkg-deb --extract "$(ls -t `+dist+`/posthouse_*_amd64.deb | head -1)" .
ssh-keygen -q -t ed25519 -N '' -C '' -f key
cat >hq.toml <<END
host = "hq.company.test"
data = "$PWD/data"
control_socket = "$PWD/control.sock"
resolver = "`+hostAddress+`:53"
END`)
	startProcess(t, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/test/", "--leasefile-ro",
		"--host-record=hq.company.test,"+hostAddress, "--host-record=tang.company.com,"+hostAddress, "--local=/company.com/",
		"--local=/local/", "--host-record=dc1."+searchDomain+","+dc1Address, "--host-record=nas.other.local,"+nasAddress,
		"--dhcp-option=option:domain-name,"+searchDomain,
		"--dhcp-range=10.76.0.0,static", "--dhcp-host=id:01:"+dhcpCard+",10.76.0.99", "--quiet-dhcp")
	startProcess(t, "python3", "-m", "http.server", "8000", "--directory", filepath.Join(dist, "apt"))
	startProcess(t, n.dir+"/usr/bin/posthouse", "serve", "-c", n.dir+"/hq.toml")
	n.await(t, "echo '"+imagePassword+"' | posthouse init company.test --admin anna --decline filter")
	return n
}

// host runs a script at the master.
func (n *closedNetwork) host(t *testing.T, script string) string {
	t.Helper()
	return run(t, "timeout", "600", "bash", "-ec", "cd "+n.dir+`; posthouse() { usr/bin/posthouse -c hq.toml "$@"; }; `+script)
}

func (n *closedNetwork) await(t *testing.T, command string) {
	t.Helper()
	n.host(t, "until "+command+"; do sleep 2; done")
}

// deliver sends a message from the master to a user, and waits for it at the office with the given address.
func (n *closedNetwork) deliver(t *testing.T, user, address, subject string) {
	t.Helper()
	n.host(t, fmt.Sprintf(`printf 'From: <a@example.test>\r\nSubject: %s\r\n\r\nHello\r\n' |
curl -sS --noproxy '*' smtp://127.0.0.1/example.test --mail-from '' --mail-rcpt %s@company.test -T -`, subject, user))
	n.awaitMessage(t, user, address, subject)
}

// awaitMessage waits until the user has exactly one message with the subject.
func (n *closedNetwork) awaitMessage(t *testing.T, user, address, subject string) {
	t.Helper()
	n.await(t, fmt.Sprintf(`curl -sk --noproxy '*' -m 60 -u '%s:%s' imaps://%s/INBOX -X 'SEARCH SUBJECT %s' | grep -E 'SEARCH [0-9]+\s$'`,
		user, imagePassword, address, subject))
}

func (n *closedNetwork) ssh(t *testing.T, address string) {
	t.Helper()
	n.await(t, "ssh -F none -i key -o BatchMode=yes -o UserKnownHostsFile=hosts -o StrictHostKeyChecking=accept-new root@"+address+" true")
}

// checkForUpdates repeats the daily check, whose first run may have failed before the machine had an address.
func (n *closedNetwork) checkForUpdates(vm *virtualMachine) {
	want := "step done"
	if _, err := os.Stat(filepath.Join(n.dist, "apt/posthouse.sources")); err != nil {
		want = "step unconnected"
	}
	report := vm.shell("systemctl start posthouse-update || true; cat /run/posthouse-update/look*")
	wantText(vm.t, report, want)
}

// checkMachine verifies what must hold for every copy that is set up. others may listen besides Posthouse and DHCP.
func (n *closedNetwork) checkMachine(vm *virtualMachine, others ...string) {
	t := vm.t
	vm.await("test -e /etc/cloud/cloud-init.disabled")
	wantText(t, vm.shell("ip route"), "default via "+hostAddress)
	checkNameResolution(vm)
	for line := range strings.Lines(vm.shell("ss -Hlnp --tcp --udp --vsock")) {
		isLoopback := regexp.MustCompile(` (127\.|\[::1\])`).MatchString(line)
		program := find(t, line, `users:\(\("([^"]+)`)
		if !isLoopback && !slices.Contains(append(others, "posthouse", "systemd-network"), program) {
			t.Errorf("unexpected listener: %s", line)
		}
	}
	if failed := vm.shell("systemctl --failed --no-legend"); failed != "" {
		t.Errorf("failed units:\n%s", failed)
	}
	wantNoText(t, vm.shell("cat /proc/[0-9]*/comm || true"), "rspamd", "clamd", "freshclam")
	identities := vm.shell(`cat /etc/machine-id
find /etc/ssh -name 'ssh_host_*_key' -exec sha256sum {} +
posthouse status --json | grep -m 1 '"code"'`)
	for identity := range strings.Lines(identities) {
		if other, _ := n.identities.LoadOrStore(identity, vm.name); other != vm.name {
			t.Errorf("%s also has %s", other, identity)
		}
	}
}

// checkNameResolution looks up names through /etc/resolv.conf, as the node does.
func checkNameResolution(vm *virtualMachine) {
	for name, address := range map[string]string{
		"dc1":                 dc1Address,
		"dc1." + searchDomain: dc1Address,
		"nas.other.local":     nasAddress,
		"hq.company.test":     hostAddress,
	} {
		answer := vm.shell("getent hosts " + name + " || true")
		if !slices.Contains(strings.Fields(answer), address) {
			settings := vm.shell("cat /etc/resolv.conf; resolvectl status || true")
			vm.t.Errorf("%s resolves to %q, want %s\n%s", name, answer, address, settings)
		}
	}
}

// find returns the first group of a pattern that must match.
func find(t *testing.T, text, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("%s does not match:\n%s", pattern, text)
	}
	return match[1]
}

// testSettingsDisk joins without a key pressed, on a BIOS with older devices, and then encrypts the data as the manual says.
func (n *closedNetwork) testSettingsDisk(t *testing.T) {
	t.Parallel()
	const address = "10.76.0.3"
	n.host(t, `posthouse office expect brno --from ''
posthouse office files brno --address `+address+`/24 --gateway `+hostAddress+` --dns `+hostAddress+` \
  --search-domain `+searchDomain+` --ssh-key "$(cat key.pub)"
truncate -s 16G data.img`)
	vm := newVM(t, n.image, "brno", "-device", "e1000,netdev=net,mac=52:54:00:00:00:03", "-cdrom", n.dir+"/brno-cidata.iso",
		"-device", "lsi53c895a", "-device", "scsi-hd,drive=disk,bootindex=0", "-drive", "if=virtio,format=raw,file="+n.dir+"/data.img")
	vm.powerOn()
	vm.see("brno is online.", address, "has no password yet", "hq (master): connected")
	vm.screenshot("joined")
	n.host(t, "posthouse user add bara --office brno --password '"+imagePassword+"'")
	n.deliver(t, "bara", address, "unencrypted")
	n.ssh(t, address)
	n.checkForUpdates(vm)
	n.checkMachine(vm, "sshd")
	wantNoText(t, vm.shell("cat /var/log/cloud-init.log"), "169.254.169.254", "[WARNING]")

	manual, err := os.ReadFile("../docs/installation.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := find(t, string(manual), "(?s)```sh\n(.*?luksFormat.*?)```")
	steps = strings.NewReplacer("/dev/sdb", "/dev/vda", "tang.company.com", "tang.company.com:"+startTang(t),
		"luks bind", "luks bind -y -k -").Replace(steps)
	vm.shell(`cryptsetup() { printf passphrase | command cryptsetup "$@"; }
clevis() { printf passphrase | command clevis "$@"; }
` + steps)

	vm.useSerialLine("\r", "Choose a password")
	vm.useSerialLine(imagePassword+"\r"+imagePassword+"\r", "Shut down")
	vm.useSerialLine(strings.Repeat("\x1b[B", 6)+"\r", "until the machine")
	vm.useSerialLine("\t\r", "Status")
	eventually(t, "brno shuts down", func() bool { return vm.readScreen() == "" })
	eventually(t, "brno starts", func() bool { return vm.readScreen() != "" })
	vm.see("brno is online.", address)
	wantText(t, vm.shell("findmnt /var/lib/posthouse"), "/dev/mapper/posthouse")
	vm.shell("test ! -e /run/cloud-init/enabled")
	checkNameResolution(vm)
	n.awaitMessage(t, "bara", address, "unencrypted")
	n.deliver(t, "bara", address, "encrypted-too")
}

// startTang starts a key server for Clevis, and returns its port.
func startTang(t *testing.T) string {
	keys := t.TempDir()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(hostAddress)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.AcceptTCP()
			if err != nil {
				return
			}
			tang := exec.Command("/usr/libexec/tangd", keys)
			tang.Stdin = conn
			tang.Stdout = conn
			tang.Run()
			conn.Close()
		}
	}()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}

// testCredentials creates a company from systemd credentials, with DHCP, and then uses the filter and the menu.
func (n *closedNetwork) testCredentials(t *testing.T) {
	t.Parallel()
	vm := newVM(t, n.image, "wien", "-device", "vmxnet3,netdev=net,mac="+dhcpCard, "-device", "virtio-blk-pci,drive=disk")
	for _, credential := range []string{"name=wien.other.test", "domain=other.test", "admin=anna", "password=" + imagePassword} {
		vm.hardware = append(vm.hardware, "-smbios", "type=11,value=io.systemd.credential:posthouse."+credential)
	}
	vm.powerOn()
	vm.see("wien, other.test", "10.76.0.99 (DHCP)", "https://wien.other.test/")
	checkFilter(vm)
	n.checkForUpdates(vm)
	n.checkMachine(vm)
	checkInternetPage(t, vm.shell(openInternetPage), "its address 10.76.0.99 from DHCP", "forward these ports to 10.76.0.99")
	vm.shell(`test ! -e /run/cloud-init/enabled
type fsck.ext4 fsck.vfat mount.nfs mount.cifs nano ping dig vmtoolsd hv_kvp_daemon
modinfo -n e1000e hv_netvsc nfs cifs`)
	wantText(t, vm.shell("lsinitramfs /boot/initrd.img-*"), "mptspi", "mptsas", "mpt3sas", "megaraid_sas", "vmw_pvscsi", "hv_storvsc")

	n.useMenu(vm)
}

// checkFilter verifies that a new company on this small machine filters only spam, and then turns the filter off.
func checkFilter(vm *virtualMachine) {
	vm.await("posthouse filter status | grep 'too little memory' && curl -fs http://127.0.0.1:11333/ping")
	vm.shell("systemctl start clamav-freshclam; ! systemctl --quiet is-active clamav-freshclam") // as at boot

	vm.shell("touch /etc/posthouse/keep-clamav; echo on >/run/posthouse/filter-state")
	vm.await("systemctl is-active clamav-freshclam")

	vm.shell("rm /etc/posthouse/keep-clamav; posthouse filter off")
	vm.await("! grep -qE 'rspamd|freshclam' /proc/[0-9]*/comm")
}
