package processes

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/simtest/need"
)

// BenchmarkImport copies one folder from Dovecot over TLS: with posthouse import, and with mbsync to a local Maildir.
// IMPORT_MESSAGES sets the number of messages, which have about 4 KiB each. IMPORT_TO_IMAP=1 adds mbsync to another Dovecot
// account, which is much slower for a large folder. Run it as root with -benchtime 1x.
func BenchmarkImport(b *testing.B) {
	need.Root(b)
	count, err := strconv.Atoi(os.Getenv("IMPORT_MESSAGES"))
	if err != nil {
		count = 10_000
	}
	m := Up(b, "hq")
	user := m.User("hq", 0)
	address, mail := startDovecot(b, "localhost") // mbsync checks the name
	fillMaildir(b, filepath.Join(mail, "eva"), "Big", count)
	certificate := warmDovecot(m, address, count)

	timed := func(cmd *exec.Cmd) (seconds float64, output string) {
		syscall.Sync() // so that no program pays for the writes of the one before
		began := time.Now()
		out, err := cmd.CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		return time.Since(began).Seconds(), string(out)
	}
	runImport := func(want string) (seconds float64, c cost) {
		cmd := exec.Command(m.bin, "import", user.Address, "--from", "imaps://"+address, "--as", "eva",
			"--fingerprint", fmt.Sprintf("%x", sha256.Sum256(certificate)), "--socket", m.Node("hq").ControlSocket)
		cmd.Stdin = strings.NewReader("old\n")
		var out string
		if c = m.measure("hq", func() { seconds, out = timed(cmd) }); !strings.Contains(out, want) {
			b.Fatalf("want %q in:\n%s", want, out)
		}
		return seconds, c
	}
	runMbsync := func(channel, maildir, config string) float64 {
		seconds, _ := timed(exec.Command("mbsync", "--quiet", "--config", config, channel))
		if files, _ := filepath.Glob(filepath.Join(maildir, "Big", "[cn][ue][rw]", "*")); len(files) != count {
			b.Fatalf("mbsync copied %d of %d messages", len(files), count)
		}
		return seconds
	}
	for b.Loop() {
		first, firstCost := runImport(fmt.Sprintf("%d messages imported", count))
		repeat, repeatCost := runImport(fmt.Sprintf("0 messages imported, %d already present", count))
		b.Logf("posthouse: %.1f s, %v of CPU, peak %d MB; repeated: %.2f s", first, firstCost.cpu, firstCost.peak/1e6, repeat)
		dir := b.TempDir()
		config := writeMbsyncConfig(b, dir, address, certificate)
		toMaildir := runMbsync("maildir", dir, config)
		if os.Getenv("IMPORT_TO_IMAP") != "" {
			toIMAP := runMbsync("imap", filepath.Join(mail, "copy"), config)
			b.ReportMetric(toIMAP, "s-mbsync-imap")
			b.ReportMetric(toIMAP/first, "x-mbsync-imap")
		}

		b.ReportMetric(first, "s-posthouse")
		b.ReportMetric(toMaildir, "s-mbsync-maildir")
		b.ReportMetric(toMaildir/first, "x-mbsync-maildir")
		b.ReportMetric(float64(max(firstCost.peak, repeatCost.peak))/1e6, "peak-MB")
		b.ReportMetric(repeat, "s-repeat")
		b.ReportMetric(float64(repeatCost.log), "log-bytes-repeat")
	}
}

// fillMaildir writes messages into a folder of a user's Maildir, with the sizes in their names as Dovecot's own delivery does.
func fillMaildir(tb testing.TB, home, folder string, count int) {
	check := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	const nobody = 65534
	dir := filepath.Join(home, folder)
	for _, name := range []string{home, dir, dir + "/cur", dir + "/new", dir + "/tmp"} {
		check(os.Mkdir(name, 0o700))
		check(os.Chown(name, nobody, nobody))
	}
	random := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 5000)
	for i := range words {
		words[i] = strconv.FormatUint(random.Uint64()>>(24+random.IntN(28)), 36)
	}
	for i := range count {
		at := time.Date(2019, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(i) * 10 * time.Minute)
		text := fmt.Appendf(nil, "Received: from mx.example.org by old.company.test; %s\nFrom: Sender <sender%d@example.org>\n"+
			"To: eva@company.test\nSubject: Message %d\nDate: %[1]s\nMessage-ID: <%[3]d@example.org>\n\n", at.Format(time.RFC1123Z), i%500, i)
		for size := 2048 + random.IntN(4096); len(text) < size; text = append(text, '\n') {
			for range 10 {
				text = append(append(text, words[random.IntN(len(words))]...), ' ')
			}
		}
		name := fmt.Sprintf("%s/cur/%d.M%dP1.old,S=%d,W=%d:2,S", dir, at.Unix(), i, len(text), len(text)+strings.Count(string(text), "\n"))
		check(os.WriteFile(name, text, 0o644))
		check(os.Chtimes(name, at, at))
	}
}

// warmDovecot has Dovecot index the folder, as a server in use has done, and returns its certificate.
func warmDovecot(m *Mesh, address string, count int) (certificate []byte) {
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
		certificate = s.PeerCertificates[0].Raw
		return nil
	}}
	var c *imapclient.Client
	m.WaitFor("Dovecot answers", 20*time.Second, func() bool {
		var err error
		c, err = imapclient.DialTLS(address, &imapclient.Options{TLSConfig: config})
		return err == nil
	})
	defer c.Close()
	if err := c.Login("eva", "old").Wait(); err != nil {
		m.tb.Fatal(err)
	}
	if status, err := c.Select("Big", nil).Wait(); err != nil || int(status.NumMessages) != count {
		m.tb.Fatal(status, err)
	}
	if err := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{InternalDate: true, RFC822Size: true}).Close(); err != nil {
		m.tb.Fatal(err)
	}
	return certificate
}

// writeMbsyncConfig defines the channels "imap" and "maildir", with mbsync's defaults, and returns the file's name.
func writeMbsyncConfig(tb testing.TB, dir, address string, certificate []byte) string {
	_, port, _ := net.SplitHostPort(address)
	var config strings.Builder
	for _, user := range []string{"eva", "copy"} {
		fmt.Fprintf(&config, "IMAPStore %s\nHost localhost\nPort %s\nUser %[1]s\nPass old\n", user, port)
		fmt.Fprintf(&config, "SSLType IMAPS\nCertificateFile %s/cert.pem\nTimeout 0\n\n", dir)
	}
	fmt.Fprintf(&config, "MaildirStore local\nPath %s/\nInbox %[1]s/INBOX\n\n", dir)
	for channel, store := range map[string]string{"imap": "copy", "maildir": "local"} {
		fmt.Fprintf(&config, "Channel %s\nFar :eva:\nNear :%s:\nPatterns Big\nCreate Near\nSync Pull\n", channel, store)
		fmt.Fprintf(&config, "CopyArrivalDate yes\nSyncState %s/%s-\n\n", dir, channel)
	}
	for name, text := range map[string][]byte{
		"mbsyncrc": []byte(config.String()), "cert.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	return filepath.Join(dir, "mbsyncrc")
}
