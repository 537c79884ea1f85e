package processes

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/emersion/go-sasl"
	gosmtp "github.com/emersion/go-smtp"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/demo/outside"
	"posthouse/simtest/need"
	"posthouse/simtest/testcert"
)

// taken returns the message with that subject as the external server received it.
func (m *Mesh) taken(subject string) (text []byte, env outside.Envelope) {
	m.tb.Helper()
	m.WaitFor(subject+" is outside", slack, func() bool {
		names, _ := filepath.Glob(filepath.Join(m.State().Outside.MailDir, "*.eml"))
		for _, name := range names {
			b, err := os.ReadFile(name)
			if err != nil || !strings.Contains(string(b), "\nSubject: "+subject+"\r\n") {
				continue
			}
			e, err := os.ReadFile(strings.TrimSuffix(name, ".eml") + ".json")
			if err == nil {
				err = json.Unmarshal(e, &env)
			}
			if err != nil {
				m.tb.Fatal(err)
			}
			text = b
			return true
		}
		return false
	})
	return text, env
}

// verifier checks each DKIM signature of the message on its standard input against a JSON file of DNS records by name,
// and prints one line for each.
const verifier = `
import dkim, json, sys
records = json.load(open(sys.argv[1]))
message = sys.stdin.buffer.read()
d = dkim.DKIM(message)
n = sum(1 for k, v in d.headers if k.lower() == b"dkim-signature")
for i in range(n):
    d = dkim.DKIM(message)
    ok = d.verify(idx=i, dnsfunc=lambda name, timeout=5: records.get(name.decode().rstrip("."), "").encode())
    print(d.signature_fields[b"a"].decode(), d.signature_fields[b"d"].decode(), "good" if ok else "BAD")
`

// Another implementation verifies the external mail of an office that is not a gateway, first without a footer and then
// with one.
func TestPartOurSignaturesVerifyAfterTwoHops(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3" // Debian's Python; another would not see Debian's packages
	need.PythonModules(t, "dkim", "nacl")
	m := Up(t, "hq", "plzen", "praha")
	records, err := api.DomainDNS.Call(t.Context(), m.API("hq"), apitypes.DNSRequest{Check: true})
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]string{}
	for _, r := range records {
		if r.State != apitypes.RecordOK {
			t.Errorf("%s %s is %s: %s", r.Type, r.Name, r.State, r.Advice)
		}
		keys[r.Name] = strings.NewReplacer(`" "`, "", `"`, "").Replace(r.Value)
	}
	m.WaitFor("the keys sign", slack, func() bool {
		ks, err := api.DKIMKeys.Call(t.Context(), m.API("hq"))
		return err == nil && len(ks) == 1 && ks[0].State == "signing"
	})
	file := filepath.Join(t.TempDir(), "records.json")
	b, err := json.Marshal(keys)
	if err == nil {
		err = os.WriteFile(file, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	// The message is submitted at praha, proxied to its home plzen, and handed to hq.
	u, id := m.User("plzen", 0), NewID()
	s, err := m.Submit(u, "praha")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.SendText(id, Text(id, u.Address, "friend@example.net")+".a line with a dot  \r\n\r\npříliš\r\n\r\n",
		"friend@example.net"); err != nil {
		t.Fatal(err)
	}
	text, env := m.taken(id)
	if env.Helo != "hq.company.test" {
		t.Errorf("it came from %s", env.Helo)
	}
	cmd := exec.Command(python, "-c", verifier, file)
	cmd.Stdin = strings.NewReader(string(text))
	out, err := cmd.CombinedOutput()
	if want := "rsa-sha256 company.test good\ned25519-sha256 company.test good\n"; err != nil || string(out) != want {
		t.Errorf("%v\n%s\n%s", err, out, text)
	}
	cmd = exec.Command(python, "-c", verifier, file)
	cmd.Stdin = strings.NewReader(strings.Replace(string(text), "The body of", "The b0dy of", 1))
	if out, _ := cmd.CombinedOutput(); strings.Contains(string(out), "good") {
		t.Errorf("a changed message verifies:\n%s", out)
	}

	footer := apitypes.FooterTemplate{Text: "Dvořák Ltd\n.\n{email}", HTML: "<p>Dvořák Ltd</p>"}
	if err := api.SetFooter.Do(t.Context(), m.API("hq"), apitypes.FooterChange{Domain: "company.test", Template: footer}); err != nil {
		t.Fatal(err)
	}
	id = NewID()
	const alternatives = "Content-Type: multipart/alternative; boundary=b\r\n\r\n" +
		"--b\r\nContent-Type: text/plain; charset=iso-8859-2\r\nContent-Transfer-Encoding: 8bit\r\n\r\np\xf8\xedli\xb9\r\n" +
		"--b\r\nContent-Type: text/html\r\n\r\n<body>Hello</body>\r\n--b--"
	if err := s.SendText(id, letter(u.Address, "friend@example.net", id, alternatives), "friend@example.net"); err != nil {
		t.Fatal(err)
	}
	text, _ = m.taken(id)
	for _, want := range []string{"p\xf8\xedli\xb9\r\n\r\nDvo\xf8\xe1k Ltd\r\n.\r\n" + u.Address,
		"Dvo&#345;&#225;k Ltd</p></div>\r\n</body>"} {
		if strings.Count(string(text), want) != 1 {
			t.Errorf("want %q once in %q", want, text)
		}
	}
	cmd = exec.Command(python, "-c", verifier, file)
	cmd.Stdin = strings.NewReader(string(text))
	if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), "company.test good") != 2 {
		t.Errorf("after a footer: %v\n%s\n%s", err, out, text)
	}
}

func TestIntegrationExternalMailFeatures(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	t.Run("forwarded mail leaves under our name", func(t *testing.T) { forwarded(t, m) })
	t.Run("who is told outside reads both languages", func(t *testing.T) { abroad(t, m) })
	t.Run("others can read our policy", func(t *testing.T) { policy(t, m) })
	t.Run("mail for strangers goes where it is told", func(t *testing.T) { strangers(t, m) })
	t.Run("new keys sign once they are published", func(t *testing.T) { rotation(t, m) })
}

// strangers sends mail to unknown addresses, which goes to the company's previous server (here the demo's external
// server) or to a catch-all.
func strangers(t *testing.T, m *Mesh) {
	send := func(to ...string) (id string) {
		t.Helper()
		s, err := m.FromOutside("joe@example.net", "plzen")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		id = NewID()
		m.WaitFor("plzen takes it", slack, func() bool { return s.Send(id, append(to, "olga@company.test")...) == nil || s.c.Reset() != nil })
		return id
	}
	set := func(c apitypes.DomainChange) {
		t.Helper()
		c.Name = "company.test"
		if _, err := api.ChangeDomain.Call(t.Context(), m.API("hq"), c); err != nil {
			t.Fatal(err)
		}
		m.Barrier("hq")
	}
	old, user, none := "mail.example.net", m.User("hq", 0), ""
	set(apitypes.DomainChange{UnknownTo: &old})
	if _, env := m.taken(send()); env.From != "joe@example.net" || len(env.To) != 1 || env.To[0] != "olga@company.test" {
		t.Errorf("the old server got it as %+v", env)
	}
	set(apitypes.DomainChange{CatchAll: &user.Address})
	m.WaitFor("the catch-all has it", slack, func() bool {
		id := send()
		got, err := m.Inbox(user)
		return err == nil && slices.Contains(got, id)
	})
	set(apitypes.DomainChange{CatchAll: &none})

	// The old server is down, and olga is created while mail for her and otto is queued.
	off, home := "mail.example.net:1", "plzen"
	set(apitypes.DomainChange{UnknownTo: &off})
	id := send("otto@company.test")
	m.WaitFor("the status says that it does not answer", slack, func() bool {
		s, err := m.Status("hq")
		return err == nil && slices.ContainsFunc(s.Conditions, func(c alerts.Condition) bool { return c.Name == "domain.old-server" })
	})
	olga := demo.User{Address: "olga@company.test", Password: "correct horse", Home: home}
	if _, err := api.CreateUser.Call(t.Context(), m.API("hq"),
		apitypes.UserChange{Address: olga.Address, Password: &olga.Password, Home: &home}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.QueueRetry.Call(t.Context(), m.API("hq"), apitypes.QueueSelector{All: true}); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("olga has it", slack, func() bool {
		got, err := m.Inbox(olga)
		return err == nil && slices.Contains(got, id)
	})
	set(apitypes.DomainChange{UnknownTo: &old})
	if _, err := api.QueueRetry.Call(t.Context(), m.API("hq"), apitypes.QueueSelector{All: true}); err != nil {
		t.Fatal(err)
	}
	if _, env := m.taken(id); len(env.To) != 1 || env.To[0] != "otto@company.test" {
		t.Errorf("of two people the old server got mail for %v", env.To)
	}
	set(apitypes.DomainChange{UnknownTo: &none})
}

// rotation creates new DKIM keys and publishes them a while later.
func rotation(t *testing.T, m *Mesh) {
	records := func() (zone string) {
		t.Helper()
		rs, err := api.DomainDNS.Call(t.Context(), m.API("hq"), apitypes.DNSRequest{Check: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rs {
			zone += r.ZoneLine() + "\n"
		}
		return zone
	}
	// signs waits until the keys are in the given states, and checks which of them sign.
	signs := func(states, by string) {
		t.Helper()
		got := ""
		m.WaitFor("the keys are "+states, slack, func() bool {
			ks, err := api.DKIMKeys.Call(t.Context(), m.API("plzen"))
			got = ""
			for _, k := range ks {
				got += k.Name + " " + k.State + " "
			}
			return err == nil && strings.TrimSpace(got) == states
		})
		id := NewID()
		s, err := m.Submit(m.User("plzen", 0), "plzen")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if err := s.Send(id, "friend@example.net"); err != nil {
			t.Fatal(err)
		}
		if text, _ := m.taken(id); strings.Count(string(text), " s="+by+"-") != 2 {
			t.Errorf("it is not signed by %s:\n%s", by, text)
		}
	}
	if _, err := api.RotateDKIMKeys.Call(t.Context(), m.API("hq"), api.None{}); err != nil {
		t.Fatal(err)
	}
	signs("ph1 signing ph2 waiting", "ph1")
	if err := os.WriteFile(filepath.Join(m.Dir, "company.zone"), []byte(records()), 0o644); err != nil {
		t.Fatal(err)
	}
	records()
	signs("ph1 old ph2 signing", "ph2")
	if zone := records(); !strings.Contains(zone, "\nph1-rsa._domainkey.") || !strings.Contains(zone, "\nph2-rsa._domainkey.") {
		t.Errorf("mail on its way cannot be checked any more:\n%s", zone)
	}
}

// policy fetches the MTA-STS policy as other mail servers do.
func policy(t *testing.T, m *Mesh) {
	mode := "testing"
	if _, err := api.ChangeSettings.Call(t.Context(), m.API("hq"), apitypes.SettingsChange{MTASTS: &mode}); err != nil {
		t.Fatal(err)
	}
	n := m.Node("plzen")
	c := http.Client{Transport: &http.Transport{TLSClientConfig: m.TLS(n.Address), DisableKeepAlives: true}}
	want := "version: STSv1\r\nmode: testing\r\nmx: hq.company.test\r\nmx: plzen.company.test\r\nmax_age: 604800\r\n"
	got := ""
	m.WaitFor("plzen has the policy", slack, func() bool {
		r, err := c.Get(fmt.Sprintf("https://%s:%d/.well-known/mta-sts.txt", n.Address, n.Ports.HTTPS))
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		b, err := io.ReadAll(r.Body)
		got = string(b)
		return err == nil && r.StatusCode == http.StatusOK
	})
	if got != want {
		t.Errorf("it says\n%s", got)
	}
}

// forwarded sends external mail to an alias with an external target, and a delivery report back.
func forwarded(t *testing.T, m *Mesh) {
	if _, err := api.CreateAlias.Call(t.Context(), m.API("hq"),
		apitypes.Alias{Address: "partner@company.test", Target: "partner@example.net"}); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("the alias is known", slack, func() bool {
		as, err := api.Aliases.Call(t.Context(), m.API("plzen"))
		return err == nil && len(as) == 2
	})
	s, err := m.FromOutside("joe@example.net", "plzen")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	id := NewID()
	if err := s.Send(id, "partner@company.test"); err != nil {
		t.Fatal(err)
	}
	text, env := m.taken(id)
	if !strings.HasPrefix(env.From, "SRS0=") || !strings.HasSuffix(env.From, "=example.net=joe@company.test") {
		t.Errorf("it left under <%s>", env.From)
	}
	if strings.Contains(string(text), "DKIM-Signature") {
		t.Errorf("mail of others is signed:\n%s", text)
	}

	// A report about the forwarded message is sent to that address, at any office.
	w := m.mx("hq")
	defer w.Close()
	w.ask("MAIL FROM:<spammer@example.net>")
	if got := w.ask("RCPT TO:<%s>", env.From); !strings.HasPrefix(got, "550 5.7.1") {
		t.Errorf("the address takes other mail: %q", got)
	}
	w.ask("RSET")
	w.ask("MAIL FROM:<>")
	if got := w.ask("RCPT TO:<%s>", strings.Replace(env.From, "joe", "jim", 1)); !strings.HasPrefix(got, "550") {
		t.Errorf("a forged address is taken: %q", got)
	}
	if got := w.ask("RCPT TO:<%s>", env.From); !strings.HasPrefix(got, "250") {
		t.Fatalf("a report is refused: %q", got)
	}
	w.ask("DATA")
	report := NewID()
	w.say("From: <mailer-daemon@example.net>\r\nSubject: " + report + "\r\n\r\nNobody there.\r\n.\r\n")
	if got := w.reply(); !strings.HasPrefix(got, "250") {
		t.Fatalf("a report is refused: %q", got)
	}
	if _, env := m.taken(report); env.From != "" || len(env.To) != 1 || env.To[0] != "joe@example.net" {
		t.Errorf("the report left as %+v", env)
	}
}

// abroad sends a report to an external user who looks after a group of a Czech company.
func abroad(t *testing.T, m *Mesh) {
	czech, english, u := "cs", "en", m.User("hq", 0)
	if _, err := api.ChangeSettings.Call(t.Context(), m.API("hq"), apitypes.SettingsChange{Language: &czech}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.PutGroup.Call(t.Context(), m.API("hq"),
		apitypes.GroupChange{Group: apitypes.Group{Address: "partners@company.test", Members: []string{"refuse@example.net"},
			Owner: "boss@example.net"}}); err != nil {
		t.Fatal(err)
	}
	s, err := m.Submit(u, "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Send(NewID(), "partners@company.test"); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("the report is outside", slack, func() bool {
		names, _ := filepath.Glob(filepath.Join(m.State().Outside.MailDir, "*.eml"))
		return slices.ContainsFunc(names, func(name string) bool {
			b, err := os.ReadFile(name)
			_, below, both := strings.Cut(string(b), "\r\nIn English:\r\n")
			return err == nil && both && strings.Contains(string(b), "To: <boss@example.net>") &&
				strings.Contains(below, "check whether the address")
		})
	})
	if _, err := api.ChangeSettings.Call(t.Context(), m.API("hq"), apitypes.SettingsChange{Language: &english}); err != nil {
		t.Fatal(err)
	}
}

// relayHost is a smart host that accepts mail from the user "company".
type relayHost struct {
	got chan string // the received messages
	in  bool
}

func (h *relayHost) NewSession(*gosmtp.Conn) (gosmtp.Session, error) {
	return &relayHost{got: h.got}, nil
}
func (h *relayHost) Reset()                   {}
func (h *relayHost) Logout() error            { return nil }
func (h *relayHost) AuthMechanisms() []string { return []string{sasl.Plain} }
func (h *relayHost) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if h.in = user == "company" && password == "correct horse"; !h.in {
			return gosmtp.ErrAuthFailed
		}
		return nil
	}), nil
}
func (h *relayHost) Mail(string, *gosmtp.MailOptions) error {
	if !h.in {
		return gosmtp.ErrAuthRequired
	}
	return nil
}
func (h *relayHost) Rcpt(string, *gosmtp.RcptOptions) error { return nil }
func (h *relayHost) Data(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err == nil {
		h.got <- string(b)
	}
	return err
}

// The smart host has a user name and a nonstandard port.
func TestIntegrationSmarthostWithAuthentication(t *testing.T) {
	cert, _ := testcert.For("relay.example.net")
	authority := filepath.Join(t.TempDir(), "authority.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificates[0].Certificate[0]}),
		0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", authority) // for the nodes
	m := Up(t, "hq")
	l, err := net.Listen("tcp", strings.TrimSuffix(m.Node("hq").Address, "11")+"200:0")
	if err != nil {
		t.Fatal(err)
	}
	host := &relayHost{got: make(chan string, 8)}
	server := gosmtp.NewServer(host)
	server.Domain, server.TLSConfig = "relay.example.net", cert
	done := make(chan error, 1)
	go func() { done <- server.Serve(l) }()
	defer func() { server.Close(); <-done }()
	at, port, _ := net.SplitHostPort(l.Addr().String())
	f, err := os.OpenFile(filepath.Join(m.Dir, "company.zone"), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = fmt.Fprintf(f, "relay.example.net. 60 IN A %s\n", at)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	set := func(password string) {
		t.Helper()
		smarthost, user := "relay.example.net:"+port, "company"
		if _, err := api.ChangeSettings.Call(t.Context(), m.API("hq"),
			apitypes.SettingsChange{Smarthost: &smarthost, SmarthostUser: &user, SmarthostPassword: &password}); err != nil {
			t.Fatal(err)
		}
	}
	set("wrong horse")
	u, id := m.User("hq", 0), NewID()
	s, err := m.Submit(u, "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Send(id, "friend@example.net"); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("the refusal is told", slack, func() bool {
		q, err := api.Queue.Call(t.Context(), m.API("hq"))
		return err == nil && strings.Contains(fmt.Sprint(q), "smart host rejected the sign-in")
	})
	set("correct horse")
	if _, err := api.QueueRetry.Call(t.Context(), m.API("hq"), apitypes.QueueSelector{All: true}); err != nil {
		t.Fatal(err)
	}
	for text := range host.got { // the demo's own external message may be there too
		if strings.Contains(text, id) {
			if !strings.Contains(text, "DKIM-Signature") {
				t.Errorf("it took\n%s", text)
			}
			break
		}
	}
}
