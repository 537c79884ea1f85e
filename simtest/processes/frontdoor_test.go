package processes

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// maildir returns the messages of each folder that mbsync has written, without the header field that mbsync adds.
func maildir(t *testing.T, dir string) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	files, err := filepath.Glob(filepath.Join(dir, "*", "*", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		at := filepath.Dir(f)
		if sub := filepath.Base(at); sub != "cur" && sub != "new" {
			continue
		}
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		var text []string
		for line := range strings.Lines(string(b)) {
			if !strings.HasPrefix(line, "X-TUID: ") {
				text = append(text, line)
			}
		}
		folder := filepath.Base(filepath.Dir(at))
		all[folder] = append(all[folder], strings.Join(text, ""))
	}
	for _, texts := range all {
		slices.Sort(texts)
	}
	return all
}

// mbsync writes a configuration with which mbsync copies a mailbox into dir through an office.
func (m *Mesh) mbsync(u demo.User, office, dir string) (config string) {
	m.tb.Helper()
	n := m.Node(office)
	c, err := tls.Dial("tcp", net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS)), m.TLS(n.Address))
	if err != nil {
		m.tb.Fatal(err)
	}
	c.Close()
	// mbsync treats an IP address as a host name that the certificate lacks, unless it is given the certificate itself.
	leaf := filepath.Join(m.tb.TempDir(), "leaf.pem")
	if err := os.WriteFile(leaf, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.ConnectionState().PeerCertificates[0].Raw}),
		0o600); err != nil {
		m.tb.Fatal(err)
	}
	config = filepath.Join(m.tb.TempDir(), "mbsyncrc")
	if err := os.WriteFile(config, fmt.Appendf(nil, `IMAPAccount a
Host %s
Port %d
User %s
Pass %s
SSLType IMAPS
CertificateFile %s
PipelineDepth 20

IMAPStore far
Account a

MaildirStore near
Path %s/
Inbox %s/INBOX
SubFolders Verbatim

Channel all
Far :far:
Near :near:
Patterns *
Create Both
Expunge Both
SyncState *
`, n.Address, n.Ports.IMAPS, u.Address, u.Password, leaf, dir, dir), 0o600); err != nil {
		m.tb.Fatal(err)
	}
	return config
}

// Third-party mail clients read and send for a user of plzen, both at plzen and at hq.
func TestPartMailClientsWorkAtAnyOffice(t *testing.T) {
	t.Parallel()
	need.Programs(t, "mbsync", "curl", "swaks")
	m := Up(t, "hq", "plzen")
	u, colleague, ca := m.User("plzen", 0), m.User("hq", 0), m.State().CAFile
	run := func(program string, args ...string) string {
		t.Helper()
		out, err := exec.Command(program, args...).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", program, err, out)
		}
		return string(out)
	}
	boxes := map[string]string{}
	for _, office := range []string{"plzen", "hq"} {
		n := m.Node(office)
		run("swaks", "--server", n.Address, "--port", fmt.Sprint(n.Ports.Submission), "--tls", "--tls-verify", "--tls-ca-path", ca, "--auth",
			"LOGIN", "--auth-user", u.Address, "--auth-password", u.Password,
			"--from", u.Address, "--to", u.Address+","+colleague.Address, "--header", "Subject: swaks at "+office, "--pipeline")
		file := filepath.Join(t.TempDir(), "mail")
		text := Text("curl"+office, u.Address, u.Address) + strings.Repeat("A line of a large message.\r\n", 100_000)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		login := []string{"-sS", "--cacert", ca, "--user", u.Address + ":" + u.Password}
		run("curl", append(login, "--url", fmt.Sprintf("smtps://%s:%d/laptop", n.Address, n.Ports.Submissions), "--mail-from", u.Address,
			"--mail-rcpt", u.Address, "--upload-file", file)...)
		imaps := fmt.Sprintf("imaps://%s:%d/", n.Address, n.Ports.IMAPS)
		run("curl", append(login, "--url", imaps+"INBOX", "--upload-file", file)...) // APPEND
		m.newest("plzen", 0, "curl"+office)
		if text := m.newest("hq", 0, `"swaks at `+office+`"`); !strings.Contains(text, "by plzen.company.test ") {
			t.Errorf("what swaks sent at %s was not taken at home:\n%s", office, text)
		}

		dir := t.TempDir()
		boxes[office] = dir
		config := m.mbsync(u, office, dir)
		// A message that is stored locally is uploaded, along with its folder.
		for _, sub := range []string{"cur", "new", "tmp"} {
			if err := os.MkdirAll(filepath.Join(dir, "From "+office, sub), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, "From "+office, "cur", "1.local:2,S"), []byte("Subject: written at "+office+"\n\ntext\n"),
			0o600); err != nil {
			t.Fatal(err)
		}
		run("mbsync", "-c", config, "-a")
		boxes[office+" again"] = config
	}
	run("mbsync", "-c", boxes["plzen again"], "-a") // fetch what arrived while the other copy was synced
	home, away := maildir(t, boxes["plzen"]), maildir(t, boxes["hq"])
	if !maps.EqualFunc(home, away, slices.Equal) || len(home["From hq"]) != 1 || len(home["From plzen"]) != 1 || len(home["INBOX"]) < 6 {
		for _, box := range []map[string][]string{home, away} {
			for folder, texts := range box {
				t.Logf("%s: %d messages", folder, len(texts))
			}
			t.Log("--")
		}
		t.Error("the mailbox at a foreign office is not that at home")
	}

	// The home is down. The client gets an explanation, and mail is still accepted.
	m.Kill("plzen")
	n := m.Node("hq")
	out, err := exec.Command("curl", "-v", "--cacert", ca, "--user", u.Address+":"+u.Password,
		fmt.Sprintf("imaps://%s:%d/INBOX", n.Address, n.Ports.IMAPS)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "NO [UNAVAILABLE] Your mailbox is hosted at plzen, which is currently unreachable") {
		t.Errorf("with the home gone: %v\n%s", err, out)
	}
	run("swaks", "--server", n.Address, "--port", fmt.Sprint(n.Ports.Submission), "--tls", "--auth", "PLAIN", "--auth-user", u.Address,
		"--auth-password", u.Password, "--from", u.Address, "--to", colleague.Address, "--header", "Subject: without home")
	m.newest("hq", 0, `"without home"`)
}

func TestIntegrationUserReadsAndSendsAtAnotherOffice(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	u := m.User("plzen", 0)
	s, err := m.Submit(u, "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	id := NewID()
	if err := s.Send(id, u.Address, m.User("hq", 0).Address); err != nil {
		t.Fatal(err)
	}
	m.newest("hq", 0, id)
	u.Home = "hq" // where Inbox logs in
	m.WaitFor("it is read at hq", 10*time.Second, func() bool { all, err := m.Inbox(u); return err == nil && slices.Contains(all, id) })
}
