package processes

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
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
	p.collectAs(scheme, scheme, to, messages)
}

func (p *mailProvider) fill(name string, messages []string) {
	for _, folder := range []string{"", "new", "cur", "tmp"} {
		dir := filepath.Join(p.mail, name, folder)
		p.must(os.Mkdir(dir, 0o755))
		p.must(os.Chown(dir, 65534, 65534))
	}
	for i, text := range messages {
		p.put(name, i, text)
	}
}

func (p *mailProvider) collectAs(name, scheme, to string, messages []string) {
	p.fill(name, messages)
	p.typed("hq", "old\n", "collect", "add", name, "--server", scheme+"://"+p.addresses[scheme], "--user", name, "--to", to,
		"--fingerprint", p.fingerprint, "--delete", "on", "--yes")
}

func (p *mailProvider) put(name string, number int, text string) {
	temporary := filepath.Join(p.mail, name, "tmp", "message")
	p.must(os.WriteFile(temporary, []byte(text), 0o644))
	p.must(os.Rename(temporary, filepath.Join(p.mail, name, "cur", fmt.Sprintf("%d.test:2,", 1e9+number))))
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

func TestPartTwinsOfTheOnlyCandidateTakeNoMail(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	m.typed("hq", "", "office", "set", "plzen", "--candidate=false", "--yes")
	original := m.Adopt("hq")
	m.serves("hq", 2, 10*time.Second)
	p := newMailProvider(m)
	anna := m.User("hq", 0)
	schemes := []string{"imaps", "pop3s"}
	for _, scheme := range schemes {
		p.collect(scheme, anna.Address, []string{Text("before-"+scheme, "joe@example.net", anna.Address)})
	}
	p.awaitLeft("hq", 0, schemes...)

	clone := m.clone(original)
	machines := []string{"hq", clone.Office}
	m.WaitFor("both machines report the twins", time.Minute, func() bool {
		return m.hasAlert(machines[0], alerts.Twins) && m.hasAlert(machines[1], alerts.Twins)
	})
	clone.Ready(10 * time.Second)
	for _, scheme := range schemes {
		p.put(scheme, 1, Text("during-"+scheme, "joe@example.net", anna.Address))
	}
	for _, machine := range machines {
		sender, err := m.FromOutside("joe@example.net", machine)
		p.must(err)
		if err := sender.Send(NewID(), anna.Address); !strings.Contains(fmt.Sprint(err), "451") {
			t.Errorf("mail from the Internet to %s: %v", machine, err)
		}
		sender.Close()
		m.WaitFor(machine+" refuses to collect", time.Minute, func() bool {
			c := api.NewSocketClient(m.Node(machine).ControlSocket)
			for _, scheme := range schemes {
				api.CollectNow.Do(t.Context(), c, apitypes.CollectedMailboxRef{Name: scheme}) // fails until it is the master
			}
			all, _ := api.CollectedMailboxes.Call(t.Context(), c)
			hasRun := func(x apitypes.CollectedMailbox) bool {
				return x.LastRun == nil || !strings.Contains(x.LastRun.Error, "two machines")
			}
			return len(all) == 2 && !slices.ContainsFunc(all, hasRun)
		})
	}

	clone.Kill()
	p.awaitLeft("hq", 0, schemes...)
	got, err := m.Inbox(anna)
	p.must(err)
	got = slices.DeleteFunc(got, func(id string) bool { return !strings.HasPrefix(id, "during-") })
	if len(got) != 2 {
		t.Errorf("the original has %q", got)
	}
}

// peakAnonymousBytes returns the most anonymous memory that a process has used while f ran.
func peakAnonymousBytes(p *Proc, f func()) (peak int64) {
	done := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
			_, rest, _ := strings.Cut(string(status), "RssAnon:")
			number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			kibibytes, _ := strconv.ParseInt(number, 10, 64)
			peak = max(peak, kibibytes<<10)
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	})
	defer watcher.Wait()
	defer close(done)
	f()
	return // the deferred calls complete peak
}

func TestPartLargeCollectedMessagesAreStreamed(t *testing.T) {
	t.Setenv("GOGC", "100")
	m := Up(t, "hq")
	anna := m.User("hq", 0)
	const line = "Please send us the prices of these items by Friday, with the costs of delivery.\r\n"
	text := Text("large", "joe@example.net", anna.Address) + strings.Repeat(line, 70e6/len(line))
	restart := func() *Proc {
		hq := &Proc{m: m, Office: "hq"}
		t.Cleanup(hq.Kill)
		hq.Exec()
		m.serves("hq", 1, 10*time.Second)
		return hq
	}

	m.Kill("hq")
	hq := restart()
	bySMTP := peakAnonymousBytes(hq, func() {
		var sessions sync.WaitGroup
		for range 4 {
			sender, err := m.FromOutside("joe@example.net", "hq")
			if err != nil {
				t.Fatal(err)
			}
			sessions.Go(func() {
				defer sender.Close()
				if err := sender.SendText("", text, anna.Address); err != nil {
					t.Error(err)
				}
			})
		}
		sessions.Wait()
		m.awaitQueued("hq", 0)
	})

	p := newMailProvider(m)
	names := []string{"imaps1", "pop3s1", "imaps2", "pop3s2"}
	for _, name := range names {
		p.collectAs(name, name[:5], anna.Address, nil)
	}
	hq.Kill()
	for _, name := range names {
		p.put(name, 0, text)
	}
	hq = restart()
	collected := peakAnonymousBytes(hq, func() { p.awaitLeft("hq", 0, names...) })

	t.Logf("four messages of 70 MB took %d MB by SMTP, and %d MB when collected", bySMTP/1e6, collected/1e6)
	if collected > 2*bySMTP {
		t.Errorf("collecting took %d bytes, and SMTP %d", collected, bySMTP)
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
