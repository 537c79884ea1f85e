package packaging

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"posthouse/appliance/core/cryptdir"
	"posthouse/simtest/need"
)

const (
	// usualPort and otherPort are indexes for plug, and so select plzen's address.
	usualPort    = 1
	otherPort    = 8
	otherAddress = "10.77.0.9"
	noLine       = -1

	lockedText = "is locked"
)

// encryptedBranch is a company of two packaged offices. The data directory of plzen is a disk of its own.
type encryptedBranch struct {
	t         *testing.T
	hq, plzen *machine
	logStep   func(format string, args ...any)

	recoveryKey string
}

// TestPartEncryptedOfficeRestarts restarts an encrypted branch under the package's unit. Each step builds on the one before.
func TestPartEncryptedOfficeRestarts(t *testing.T) {
	b := newEncryptedBranch(t)
	b.refuseUnsupportedDisk()
	b.join()
	b.restartWithLine()
	b.restartBehindCut()
	b.refuseDowngrade()
	b.restartAtAnotherAddress()
	b.restartAfterRevocation()
}

// newEncryptedBranch creates the company at hq, and installs the package at plzen, whose disk cannot encrypt yet.
func newEncryptedBranch(t *testing.T) *encryptedBranch {
	need.Root(t)
	need.Programs(t, "mmdebstrap", "systemd-nspawn", "ip", "dh", "apt-ftparchive", "mkfs.ext4", "tune2fs", "losetup")
	repo := newRepository(t, "file:/srv/dist/apt")
	repo.beginWithRelease("48fb0234", "1.6")
	repo.run([]string{"VERSION=1.7~1", "SIMULATOR=no"}, "./deb")

	const hosts = "127.0.0.1 localhost\n10.77.0.1 hq.company.test hq\n"
	tar := debian(t, "trixie", "systemd-sysv,dbus,iproute2,adduser,ca-certificates,curl")
	b := &encryptedBranch{
		t:       t,
		hq:      boot(t, tar, "hq", hosts, repo.dist),
		plzen:   boot(t, tar, "plzen", hosts+"127.0.1.1 plzen.company.test plzen\n", repo.dist),
		logStep: stepLogger(t),
	}
	connect(t, b.hq)

	disk := filepath.Join(t.TempDir(), "plzen.img")
	run(t, "truncate", "--size=8G", disk)
	run(t, "mkfs.ext4", "-q", "-O", "^encrypt", disk)
	b.plzen.disk = disk
	b.restart(usualPort)

	const install = "apt-get install -y --no-install-recommends /srv/dist/posthouse_1.7~1_amd64.deb"
	b.hq.write("/answers", foundingAnswers)
	b.hq.run("debconf-set-selections", "/answers")
	b.hq.shell(install)
	b.hq.waitForOutput("(serving)", "posthouse", "status")
	b.plzen.preseed("host string plzen.company.test", "mesh select join")
	b.plzen.shell(install)
	b.plzen.waitForOutput("(not set up)", "posthouse", "status")
	return b
}

// switchOff cuts plzen's power, and waits until its disk is unmounted, because the kernel keeps the key until then.
func (b *encryptedBranch) switchOff() {
	b.t.Helper()
	b.plzen.checkNoPanic()
	run(b.t, "sh", "-c", "kill -KILL "+b.plzen.init)
	<-b.plzen.ended
	eventually(b.t, "the disk is unmounted", func() bool { return run(b.t, "losetup", "--associated", b.plzen.disk) == "" })
	b.hq.shell(fmt.Sprintf("for i in %d %d; do ip link delete port$i || true; done", usualPort, otherPort))
}

// switchOn boots plzen, and connects it to a port of hq's bridge or to noLine.
func (b *encryptedBranch) switchOn(port int) {
	b.t.Helper()
	b.plzen.start()
	b.plzen.run("mountpoint", "/var/lib/posthouse")
	if port != noLine {
		plug(b.t, b.hq, b.plzen, port)
	}
}

func (b *encryptedBranch) restart(port int) {
	b.t.Helper()
	b.switchOff()
	b.switchOn(port)
}

func (b *encryptedBranch) send(subject string) {
	b.t.Helper()
	b.hq.shell(`printf 'Subject: ` + subject + `\n\nHello\n' | sendmail petr@company.test`)
}

// awaitMail waits until petr's mailbox at plzen has exactly one message with each subject.
func (b *encryptedBranch) awaitMail(subjects ...string) {
	b.t.Helper()
	const search = `curl -sk -u 'petr:correct horse' imaps://127.0.0.1/INBOX -X 'SEARCH SUBJECT %s' | grep -E 'SEARCH [0-9]+\s$'`
	for _, subject := range subjects {
		b.plzen.waitForOutput("SEARCH", "sh", "-c", fmt.Sprintf(search, subject))
	}
	b.logStep("petr has %q", subjects)
}

// wantLocked waits until plzen's status has a text, and checks that the office is locked and serves only its page.
func (b *encryptedBranch) wantLocked(text string) {
	b.t.Helper()
	wantText(b.t, b.plzen.waitForOutput(text, "posthouse", "status"), lockedText)
	b.plzen.run("test", "!", "-e", "/var/lib/posthouse/encrypted/node.key") // without the key, the names are scrambled
	b.plzen.run("systemctl", "--quiet", "is-active", "posthouse")

	b.plzen.waitForOutput(`name="key"`, "curl", "-sk", "https://127.0.0.1/")
	wantEqual(b.t, "the other TCP ports", b.plzen.run("ss", "-Hltn", "sport != :443 and sport != :80"), "")
	b.logStep("plzen is locked")
}

func (b *encryptedBranch) refuseUnsupportedDisk() {
	token := parseToken(b.hq.run("posthouse", "token", "add"))
	refusal := b.plzen.shell("if posthouse join " + token + " --at hq.company.test --encrypt; then exit 1; fi")
	wantText(b.t, refusal, "cannot encrypt a directory", "mkfs.ext4 -O encrypt")
	wantText(b.t, b.plzen.run("posthouse", "status"), "(not set up)")

	b.switchOff()
	run(b.t, "tune2fs", "-O", "encrypt", b.plzen.disk)
	b.switchOn(usualPort)
	b.plzen.waitForOutput("(not set up)", "posthouse", "status")
}

func (b *encryptedBranch) join() {
	b.hq.run("posthouse", "office", "expect", "plzen", "--from", "10.77.0.2", "--skip-code-check", "--encrypt")
	b.plzen.run("posthouse", "join", "hq.company.test")
	b.plzen.waitForOutput("office plzen (serving)", "posthouse", "status")
	b.plzen.run("test", "-e", "/var/lib/posthouse/encrypted/node.key")

	b.recoveryKey = find(b.t, b.hq.run("posthouse", "office", "recovery-key", "plzen", "--json"), `"key": "([^"]+)"`)
	b.hq.shell("echo " + b.recoveryKey + " | posthouse office confirm-key plzen")
	b.hq.run("posthouse", "user", "add", "petr", "--office", "plzen", "--password", "correct horse")
	b.send("first")
	b.awaitMail("first")
}

func (b *encryptedBranch) restartWithLine() {
	b.restart(usualPort)
	b.send("second")
	b.awaitMail("first", "second")
}

func (b *encryptedBranch) restartBehindCut() {
	b.restart(noLine)
	b.wantLocked(lockedText)
	b.send("waiting")

	otherKey := cryptdir.Key{1}.Format()
	b.plzen.shell("if echo " + otherKey + " | posthouse unlock; then exit 1; fi")
	b.wantLocked(lockedText)
	b.hq.waitForOutput("petr@company.test", "posthouse", "queue", "list")

	b.plzen.shell("echo " + b.recoveryKey + " | posthouse unlock")
	b.awaitMail("first", "second")
	b.plzen.run("systemctl", "restart", "posthouse") // as an update does; it needs no key
	b.awaitMail("first")

	plug(b.t, b.hq, b.plzen, usualPort)
	b.awaitMail("waiting")
}

func (b *encryptedBranch) refuseDowngrade() {
	const downgrade = "apt-get install -y --no-install-recommends --allow-downgrades /srv/dist/posthouse_1.6_amd64.deb"
	for _, m := range []*machine{b.plzen, b.hq} {
		wantText(b.t, m.shell("if "+downgrade+"; then exit 1; fi"), "encrypted")
		wantEqual(b.t, "the package at "+m.name, m.run("dpkg-query", "-W", "-f=${db:Status-Status} ${Version}", "posthouse"), "installed 1.7~1")
		m.waitForVersion("1.7~1")
	}
}

func (b *encryptedBranch) restartAtAnotherAddress() {
	b.restart(otherPort)
	b.hq.waitForOutput("posthouse office approve-unlock plzen "+otherAddress, "posthouse", "status")
	b.send("moved")
	b.wantLocked("approv")

	b.hq.run("posthouse", "office", "approve-unlock", "plzen", otherAddress, "--yes")
	b.awaitMail("moved")

	b.restart(otherPort) // the approved address is now its last one
	b.awaitMail("moved")
}

func (b *encryptedBranch) restartAfterRevocation() {
	b.switchOff()
	b.hq.run("posthouse", "office", "revoke", "plzen", "--yes")
	b.switchOn(otherPort)
	b.wantLocked("revoked")
}

// testEncryption has the image join as an encrypted branch, lose power, and start by itself on an enlarged disk.
func (n *closedNetwork) testEncryption(t *testing.T) {
	t.Parallel()
	const address, subject = "10.76.0.4", "confidential-payroll"
	n.host(t, `posthouse office expect zlin --from '' --encrypt
posthouse office files zlin --address `+address+`/24 --gateway `+hostAddress+` --dns `+hostAddress+` --search-domain `+searchDomain)
	vm := newVM(t, n.image, "zlin", "-device", "virtio-net-pci,netdev=net,mac=52:54:00:00:00:04", "-cdrom", n.dir+"/zlin-cidata.iso",
		"-device", "virtio-blk-pci,drive=disk,bootindex=0")
	vm.powerOn()
	vm.see("zlin is online.", address, "hq (master): connected")
	n.host(t, "posthouse user add zita --office zlin --password '"+imagePassword+"'")
	n.checkForUpdates(vm)
	n.checkMachine(vm)
	vm.shell("sync") // for the files that the first boot has written
	n.deliver(t, "zita", address, subject)
	vm.powerOff()

	// The file has all that the guest has written, uncompressed. The host name is in the configuration.
	isOnDisk := func(text string) bool { return exec.Command("grep", "-qaF", text, vm.file("disk")).Run() == nil }
	wantEqual(t, "the host name is readable", isOnDisk("zlin.company.test"), true)
	wantEqual(t, "the subject is readable", isOnDisk(subject), false)

	run(t, "qemu-img", "resize", vm.file("disk"), "64G")
	vm.powerOn()
	vm.see("zlin is online.", address, "free of 6")
	vm.screenshot("unlocked")
	n.awaitMessage(t, "zita", address, subject)
	n.deliver(t, "zita", address, "after-the-restart")
}
