package packaging

import (
	"context"
	"encoding/base64"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/doctext"
	"posthouse/simtest/need"
)

// TestPartExtractorIsConfined finds attachments through the installed units, and then checks what those units allow.
func TestPartExtractorIsConfined(t *testing.T) {
	t.Parallel()
	need.Programs(t, "mmdebstrap", "systemd-nspawn", "dh", "apt-ftparchive")
	need.Root(t)
	repo := newRepository(t, "file:/srv/dist/apt")
	repo.publish("0.1~1")
	repo.publishModified("0.1~1", "0.1~0", "find . -name 'posthouse-extract*' -delete")

	for _, suite := range []string{"trixie", "bookworm"} {
		t.Run(suite, func(t *testing.T) {
			t.Parallel()
			tar := debian(t, suite, "systemd-sysv,dbus,iproute2,adduser,ca-certificates,curl")
			m := boot(t, tar, "hq", "127.0.0.1 localhost hq.company.test\n", repo.dist)
			// A check for updates would hold apt's lock.
			m.shell("systemctl mask posthouse-update.timer posthouse-update.path && systemctl stop 'apt-daily*'")
			m.write("/answers", foundingAnswers)
			m.shell("cp /srv/dist/apt/posthouse.sources /etc/apt/sources.list.d/ && apt-get update && debconf-set-selections /answers")
			install := func(version string) {
				m.shell("apt-get install -y --no-install-recommends --allow-downgrades posthouse=" + version)
				m.waitForOutput("(serving)", "posthouse", "status")
			}

			install("0.1~1")
			checkConfinement(m)
			checkExtractorLimits(m)
			m.run("rm", fakeConverter)

			install("0.1~0") // a rollback to a version without the units
			m.shell("test ! -e /run/posthouse-extract.sock && ! systemctl --failed | grep posthouse-extract")
			install("0.1~1")
			checkAttachmentSearch(m)
		})
	}
}

func checkAttachmentSearch(m *machine) {
	m.run("posthouse", "user", "set", "anna", "--password", "correct horse")
	for _, name := range []string{"encrypted.pdf", "scan.pdf", "cs.pdf", "cs.docx", "cs.ods"} {
		file, err := os.ReadFile("../appliance/core/doctext/testdata/" + name)
		if err != nil {
			m.t.Fatal(err)
		}
		header := "Content-Type: application/octet-stream; name=" + name + "\nContent-Transfer-Encoding: base64\n\n"
		m.write("/message", header+base64.StdEncoding.EncodeToString(file)+"\n")
		m.shell("fold -w 76 /message | sendmail anna@company.test")
	}

	const search = "curl -sk -u 'anna:correct horse' imaps://127.0.0.1/INBOX -X 'SEARCH TEXT predavaci'"
	m.waitForOutput("found 3", "sh", "-c", "echo found $("+search+" | grep -o '[0-9][0-9]*' | wc -l)")
}

// fakeConverter precedes Poppler's in the unit's PATH, and runs the file as a script.
const fakeConverter = "/usr/local/bin/pdftotext"

// runConfined runs a script in an instance of the machine's unit, and returns its output.
func (m *machine) runConfined(script string) string {
	text, err := doctext.Request(m.t.Context(), m.dialExtractor, strings.NewReader("#%PDF-\n"+script+"\n"))
	if err != nil {
		journal, _ := m.command("journalctl", "--no-pager", "-n", "30").CombinedOutput()
		m.t.Errorf("%v\n%s", err, journal)
	}
	return text.Content
}

func checkConfinement(m *machine) {
	m.write(fakeConverter, "#!/bin/sh\nexec sh\n")
	m.run("chmod", "755", fakeConverter)
	if got := m.runConfined("ls /usr >/dev/null && perl -MIO::Socket::UNIX -e 'print 1'"); got != "1" {
		m.t.Fatalf("the unit does not run the script: %q", got)
	}

	// The node's user may do each of these, which shows that the unit is the reason for the refusal.
	for name, command := range map[string]string{
		"list the mail":          "ls /var/lib/posthouse/log",
		"read the configuration": "cat /etc/posthouse/posthouse.toml",
		"see the node":           "test -d /proc/" + m.mainPID("posthouse"),
		"share its network":      "test $(readlink /proc/self/ns/net) = '" + strings.TrimSpace(m.run("readlink", "/proc/1/ns/net")) + "'",
		"reach the node's port":  "curl -sk https://127.0.0.1/",
		"reach the mail socket":  `perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new("/run/posthouse/control-mail.sock") or exit 1'`,
		"write a file":           "sh -c 'echo text >/tmp/file'",
		"use 600 MiB":            "dd if=/dev/zero of=/dev/null bs=600M count=1",
	} {
		m.run("runuser", "-u", "posthouse", "--", "sh", "-c", command)
		if got := m.runConfined(command + " >/dev/null && echo allowed || echo refused"); got != "refused" {
			m.t.Errorf("%s: got %q, want refused", name, got)
		}
	}

	if got := m.run("stat", "-c", "%U %a", "/run/posthouse-extract.sock"); got != "posthouse 600\n" {
		m.t.Errorf("the socket's owner and mode are %q", got)
	}
}

// checkExtractorLimits starts an instance that hangs, and runs another beside it.
func checkExtractorLimits(m *machine) {
	node := m.mainPID("posthouse")
	conn, err := m.dialExtractor(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(waitTimeout))
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		m.t.Fatal(err)
	}

	const instances = "posthouse-extract@*.service"
	m.waitForOutput("MemoryMax=402653184", "systemctl", "show", "--property=MemoryMax", instances)
	const readOthers = `for p in $(grep -l posthouse-extra /proc/[0-9]*/comm); do cat ${p%comm}maps >/dev/null && echo readable; done`
	if got := m.runConfined(readOthers); got != "readable" {
		m.t.Errorf("an instance must be able to inspect only itself: %q", got)
	}

	if _, err := io.Copy(io.Discard, conn); err != nil {
		m.t.Errorf("RuntimeMaxSec did not end the instance: %v", err)
	}
	eventually(m.t, "no instance remains", func() bool { return m.run("systemctl", "list-units", "--all", "--no-legend", instances) == "" })
	if m.mainPID("posthouse") != node {
		m.t.Error("the node was restarted")
	}
}

func (m *machine) mainPID(unit string) string {
	return strings.TrimSpace(m.run("systemctl", "show", "--property=MainPID", "--value", unit))
}

func (m *machine) dialExtractor(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", "/proc/"+m.init+"/root/run/posthouse-extract.sock")
}
