package packaging

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// virtualMachine is the machine image running under qemu, controlled through its serial console.
type virtualMachine struct {
	t    *testing.T
	name string
	keys *os.File

	mu     sync.Mutex
	screen []byte
	ended  chan struct{}
}

// uefi holds the qemu options that select UEFI firmware instead of a BIOS.
var uefi = []string{"-drive", "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE.fd"}

// startVM boots a fresh copy of the image with the given systemd credentials.
// hardware holds the qemu options for the firmware and for the devices of the drive "disk" and the network "net".
func startVM(t *testing.T, image, name string, hardware []string, credentials ...string) *virtualMachine {
	t.Helper()
	dir := t.TempDir()
	disk := filepath.Join(dir, name+".qcow2")
	run(t, "qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", image, disk)
	// Software emulation works without KVM. The guest has one CPU: with two emulated in parallel, its kernel
	// sometimes panics ("Oops: int3") while it patches its own code at boot.
	args := []string{"-accel", "tcg", "-cpu", "max", "-smp", "1", "-m", "1024", "-display", "none", "-no-reboot",
		"-drive", "if=none,id=disk,file=" + disk, "-device", "virtio-rng-pci", "-serial", "stdio"}
	args = append(args, hardware...)
	for _, c := range credentials {
		args = append(args, "-smbios", "type=11,value=io.systemd.credential:posthouse."+c)
	}
	c := &virtualMachine{t: t, name: name, ended: make(chan struct{})}
	in, keys, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	c.keys = keys
	cmd := exec.Command("qemu-system-x86_64", args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, c, c
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	go func() { cmd.Wait(); close(c.ended) }()
	t.Cleanup(func() {
		cmd.Process.Kill()
		<-c.ended
		keys.Close()
		if t.Failed() {
			t.Logf("console of %s:\n%s", name, c.screen)
		}
	})
	return c
}

// Write records console output.
func (c *virtualMachine) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.screen = append(c.screen, b...)
	return len(b), nil
}

// waitFor waits for text to appear on the console. It consumes and returns the output up to the end of text.
func (c *virtualMachine) waitFor(text string) string {
	c.t.Helper()
	for end := time.Now().Add(20 * time.Minute); ; <-time.After(100 * time.Millisecond) {
		c.mu.Lock()
		i := bytes.Index(c.screen, []byte(text))
		seen := ""
		if i >= 0 {
			seen = string(c.screen[:i+len(text)])
			c.screen = c.screen[i+len(text):]
		}
		c.mu.Unlock()
		if i >= 0 {
			return seen
		}
		select {
		case <-c.ended:
			c.t.Fatalf("%s exited before printing %q", c.name, text)
		default:
		}
		if time.Now().After(end) {
			c.t.Fatalf("%s: timed out waiting for %q", c.name, text)
		}
	}
}

func (c *virtualMachine) sendKeys(keys string) {
	c.t.Helper()
	if _, err := c.keys.WriteString(keys); err != nil {
		c.t.Fatal(err)
	}
}

// shell repeats a command line at the root prompt until it succeeds, and returns its output.
func (c *virtualMachine) shell(line string) string {
	c.t.Helper()
	// The console echoes input, so the end marker is split by quotes to keep the echo from matching.
	c.sendKeys("until " + line + "; do sleep 1; done; echo DO''NE\r")
	return c.waitFor("DONE")
}

// TestImageFormsAMesh boots the machine image twice and sends a message from one machine to the other. The first
// has UEFI and virtio devices, and founds a mesh from its systemd credentials. The second has a BIOS, an e1000
// network card and an LSI disk controller, and joins through the three-field form on its console.
func TestImageFormsAMesh(t *testing.T) {
	for _, tool := range []string{"mmdebstrap", "qemu-system-x86_64", "sgdisk", "mcopy", "syslinux", "dh"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed: run make images as root", tool)
		}
	}
	if os.Getuid() != 0 {
		t.Skip("only root can make the image")
	}
	repo := newRepository(t, "file:/srv/dist/apt")
	dist := repo.dist
	repo.publish("0.1~1")
	cmd := exec.Command("./vm")
	cmd.Env = append(os.Environ(), "DIST="+dist)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("make vm: %v\n%s", err, out)
	}
	image := filepath.Join(dist, "posthouse.qcow2")

	start := time.Now()
	// Both machines share one network: the second one's traffic passes through the first one's qemu.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	line := l.Addr().String()
	l.Close()
	hq := startVM(t, image, "hq", append(uefi, "-netdev", "user,id=lan", "-netdev", "hubport,id=a,hubid=0,netdev=lan", "-netdev",
		"socket,id=line,listen="+line, "-netdev", "hubport,id=b,hubid=0,netdev=line",
		"-netdev", "hubport,id=net,hubid=0", "-device", "virtio-net-pci,netdev=net,mac=52:54:00:00:00:01",
		"-device", "virtio-blk-pci,drive=disk"),
		"name=hq.company.test", "domain=company.test", "admin=anna", "password=correct horse")
	hq.waitFor("root@hq:~#")
	t.Logf("from power on to a mesh: %s", time.Since(start).Round(time.Second))
	joins := parseToken(hq.shell("posthouse token add"))
	if joins == "" {
		t.Fatal("no token")
	}
	at := regexp.MustCompile(`10\.0\.2\.\d+`).FindString(hq.shell("ip -4 -br addr show scope global"))
	plzen := startVM(t, image, "plzen",
		[]string{"-netdev", "socket,id=net,connect=" + line, "-device", "e1000,netdev=net,mac=52:54:00:00:00:02",
			"-device", "lsi53c895a", "-device", "scsi-hd,drive=disk,bootindex=0"})
	plzen.waitFor("Set up this office")
	plzen.waitFor("optional")
	down := "\x1bOB" // the down arrow key in application cursor mode
	plzen.sendKeys("plzen.company.test" + down + at + down + joins + "\r")
	start = time.Now()
	plzen.waitFor("root@plzen:~#")
	plzen.shell("posthouse status | grep '(serving)'")
	t.Logf("from submitting the form to joining: %s", time.Since(start).Round(time.Second))

	// The drivers for other common devices are present, and those for disks are available at boot.
	if got := hq.shell("echo drivers=$(modinfo -n e1000e vmxnet3 hv_netvsc | wc -l)," +
		"$(lsinitramfs /boot/initrd.img-* | grep -cE '/(mptspi|mptsas|mpt3sas|megaraid_sas)[.]ko')"); !strings.Contains(got, "drivers=3,4") {
		t.Errorf("want 3 network drivers and 4 disk drivers: %s", got)
	}

	hq.shell("posthouse user add petr --home plzen --password 'correct horse'")
	hq.shell("echo a message across | sendmail petr@company.test")
	plzen.shell(`printf 'a LOGIN petr "correct horse"\r\nb SELECT INBOX\r\nc FETCH 1 BODY.PEEK[TEXT]\r\nd LOGOUT\r\n' | openssl s_client ` +
		`-quiet -connect 127.0.0.1:993 2>/dev/null | grep 'a message across'`)
	if size := plzen.shell("df --output=size -BG / | tail -1"); !strings.Contains(size, "31G") && !strings.Contains(size, "32G") {
		t.Errorf("the root file system has not grown to fill the 32 GB disk: %s", size)
	}
}
