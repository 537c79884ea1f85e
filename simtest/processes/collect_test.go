package processes

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/need"
)

// mailProvider is a Dovecot whose mailboxes a mesh collects.
type mailProvider struct {
	*Mesh
	addresses   map[string]string // by URL scheme
	mail        string
	fingerprint string
}

func newMailProvider(m *Mesh) *mailProvider {
	need.Root(m.tb)
	p := &mailProvider{Mesh: m}
	p.addresses, p.mail = startDovecotWith(m.tb, "provider.example", "imaps", "pop3s", "pop3")
	m.WaitFor("Dovecot answers", slack, func() bool {
		c, err := tls.Dial("tcp", p.addresses["imaps"], &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return false
		}
		defer c.Close()
		p.fingerprint = fmt.Sprintf("%x", sha256.Sum256(c.ConnectionState().PeerCertificates[0].Raw))
		return true
	})
	return p
}

func (p *mailProvider) must(err error) {
	p.tb.Helper()
	if err != nil {
		p.tb.Fatal(err)
	}
}

// collect fills a mailbox, which is named after its URL scheme, and starts collecting it with deletion.
func (p *mailProvider) collect(scheme, to string, messages []string) {
	for _, folder := range []string{"", "new", "cur", "tmp"} {
		dir := filepath.Join(p.mail, scheme, folder)
		p.must(os.Mkdir(dir, 0o755))
		p.must(os.Chown(dir, 65534, 65534))
	}
	for i, text := range messages {
		p.must(os.WriteFile(filepath.Join(p.mail, scheme, "cur", fmt.Sprintf("%d.test:2,", 1e9+i)), []byte(text), 0o644))
	}
	p.typed("hq", "old\n", "collect", "add", scheme, "--server", scheme+"://"+p.addresses[scheme], "--user", scheme, "--to", to,
		"--fingerprint", p.fingerprint, "--delete", "on", "--yes")
}

// awaitLeft starts runs until each of the mailboxes has at most count messages at the provider.
func (p *mailProvider) awaitLeft(office string, count int, schemes ...string) {
	p.WaitFor(fmt.Sprintf("%d messages are left", count), 5*time.Minute, func() bool {
		isDone := true
		for _, scheme := range schemes {
			if p.left(scheme) > count {
				isDone = false
				api.CollectNow.Do(p.tb.Context(), p.API(office), apitypes.CollectedMailboxRef{Name: scheme}) // fails during an election
				time.Sleep(100 * time.Millisecond)
			}
		}
		return isDone
	})
}

func (p *mailProvider) left(scheme string) int {
	files, err := os.ReadDir(filepath.Join(p.mail, scheme, "cur"))
	p.must(err)
	return len(files)
}

// With PROVE=full, each mailbox has 10,000 messages.
func TestPartCollectingSurvivesKillsAMoveAndANewMaster(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	p := newMailProvider(m)
	eva := m.User("plzen", 0)
	p.must(api.ChangeSettings.Do(t.Context(), m.API("hq"), apitypes.SettingsChange{MaxMessageBytes: new(int64(1 << 20))}))
	want, err := m.Inbox(eva)
	p.must(err)
	count := Count(4000, 10000)
	schemes := []string{"imaps", "pop3s"}
	for _, scheme := range schemes {
		messages := []string{Text("oversized", "joe@example.net", eva.Address) + strings.Repeat("A line of text.\r\n", 100_000)}
		for range count {
			id := NewID()
			want = append(want, id)
			messages = append(messages, Text(id, "joe@example.net", eva.Address)+".\r\nThe end\r\n")
		}
		p.collect(scheme, eva.Address, messages)
	}
	during := func(event string) {
		t.Logf("%s, with %d and %d messages at the provider", event, p.left("imaps"), p.left("pop3s"))
	}
	p.awaitLeft("hq", count, schemes...)
	during("the home is killed")
	m.Kill("plzen")
	m.Start("plzen")
	during("the master is killed")
	m.Kill("hq")
	p.awaitLeft("praha", max(p.left("pop3s")-1, 1), "pop3s")
	during("the mailbox moves")
	m.typed("praha", "", "move", eva.Address, "--to", "praha")
	eva.Home = "praha"
	during("the former master returns with its queue")
	m.Start("hq")
	p.awaitLeft("praha", 1, schemes...)
	m.WaitFor("the queue is empty, and the oversized messages have alerts", 2*time.Minute, func() bool {
		status, err := m.Status("hq")
		return err == nil && status.QueuedMessages == 0 && strings.Contains(fmt.Sprint(status.Conditions), "too large to collect")
	})
	got, err := m.Inbox(eva)
	p.must(err)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) || p.left("imaps") != 1 || p.left("pop3s") != 1 {
		t.Errorf("the inbox has %d messages, want %d; %d and %d are left", len(got), len(want), p.left("imaps"), p.left("pop3s"))
	}
}

// checkCollectedMailIsFiltered collects by POP3 with STLS. Over SMTP, all three messages would be rejected.
func checkCollectedMailIsFiltered(m *Mesh) {
	const plain = "Content-Type: text/plain\r\n\r\n"
	const received = "Received: from mail.strict.example (mail.strict.example [203.0.113.9]) by provider.example with ESMTPS\r\n"
	p := newMailProvider(m)
	p.collect("pop3", m.User("plzen", 0).Address, []string{
		letter("zora@example.net", "shop@provider.example", "collected-virus", virus),
		letter("zora@example.net", "shop@provider.example", "collected-spam", plain+gtube),
		received + letter("boss@strict.example", "shop@provider.example", "collected-order", plain+"Two boxes, please.\r\n.\r\nThanks")})
	p.awaitLeft("hq", 2, "pop3")
	got := m.newest("plzen", 0, "collected-order")
	if strings.Contains(got, "spf=") || strings.Contains(got, "dmarc=") || !strings.Contains(got, "please.\n.\nThanks") {
		m.tb.Errorf("the message was changed, or checked as if its client were known:\n%s", got)
	}
	held, err := api.CompanyQuarantine.Call(m.tb.Context(), m.API("hq"))
	p.must(err)
	for subject, isHarmful := range map[string]bool{"collected-virus": true, "collected-spam": false} {
		if !slices.ContainsFunc(held.Entries, func(e apitypes.QuarantinedMessage) bool {
			return e.Subject == subject && e.MayBeHarmful == isHarmful
		}) {
			m.tb.Errorf("the quarantine lacks %s: %+v", subject, held.Entries)
		}
	}
	m.typed("hq", "", "quarantine", "remove", "--all", "--yes")
}
