package processes

import (
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

// visitor is a user's browser at an office, without scripts.
type visitor struct {
	http.Client
	t  *testing.T
	at string
}

func (m *Mesh) visitor(t *testing.T, office string) visitor {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	n := m.Node(office)
	return visitor{t: t, at: fmt.Sprintf("https://%s:%d", n.Address, n.Ports.HTTPS), Client: http.Client{Jar: jar, Timeout: 40 * time.Second,
		Transport: &http.Transport{TLSClientConfig: m.TLS(n.Address), DisableKeepAlives: true}}}
}

// ask returns the page that a request leads to.
func (v visitor) ask(method, path, kind string, body io.Reader) string {
	v.t.Helper()
	r, err := http.NewRequest(method, v.at+path, body)
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header.Set("Accept", "text/html")
	r.Header.Set("Content-Type", kind)
	w, err := v.Do(r)
	if err != nil {
		v.t.Fatal(err)
	}
	defer w.Body.Close()
	text, err := io.ReadAll(w.Body)
	if err != nil {
		v.t.Fatal(err)
	}
	return string(text)
}

func (v visitor) logIn(u demo.User) string {
	return v.ask("POST", "/me/login", "application/x-www-form-urlencoded",
		strings.NewReader(url.Values{"name": {u.Address}, "password": {u.Password}}.Encode()))
}

// send presses Send in the compose form.
func (v visitor) send(subject, text string, to ...string) string {
	var b bytes.Buffer
	form := multipart.NewWriter(&b)
	for _, f := range [][2]string{{"do", "send"}, {"to", strings.Join(to, ", ")}, {"subject", subject}, {"text", text}} {
		if err := form.WriteField(f[0], f[1]); err != nil {
			v.t.Fatal(err)
		}
	}
	form.Close()
	return v.ask("POST", "/webmail/write", form.FormDataContentType(), &b)
}

// Gita of praha is visiting plzen when praha goes down. She can still send mail, and so can Hugo, who has not signed in yet.
func TestIntegrationVisitorSendsWhileHomeIsDown(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	gita, hugo, anna := m.User("praha", 0), m.User("praha", 1), m.User("hq", 0)
	const folders, away = `id="folders"`, "praha has been unreachable since"
	here := m.visitor(t, "plzen")
	if page := here.logIn(gita); !strings.Contains(page, folders) {
		t.Fatalf("at first there is no mail:\n%s", page)
	}
	m.Kill("praha")
	expect := func(page string, want ...string) {
		t.Helper()
		for _, x := range want {
			if !strings.Contains(page, x) {
				t.Errorf("no %q in\n%s", x, page)
			}
		}
	}
	expect(here.ask("GET", "/webmail", "", nil), away, `id="letter"`)
	m.WaitFor("plzen notices it", 40*time.Second, func() bool {
		return strings.Contains(here.send("Not complete", "The plan is attached.", anna.Address), "no file is attached")
	})
	expect(here.ask("GET", "/webmail/people?find="+anna.Address[:4], "", nil), anna.Address)
	expect(here.ask("GET", "/plan?minutes=60&who="+url.QueryEscape(anna.Address), "", nil), `class="choice"`, "praha is unreachable.")
	expect(here.send("Written on a visit", "From plzen.", anna.Address, Friend), away, "Message sent.")
	late := m.visitor(t, "plzen")
	expect(late.logIn(hugo), away)
	expect(late.send("Logged in late", "From plzen too.", anna.Address), "Message sent.")

	m.Start("praha")
	m.WaitFor("the next click leads to the mail", 40*time.Second, func() bool {
		return strings.Contains(here.ask("GET", "/webmail", "", nil), folders) && strings.Contains(late.ask("GET", "/webmail", "", nil), folders)
	})
	for u, subject := range map[demo.User]string{gita: "Written on a visit", hugo: "Logged in late"} {
		m.WaitFor("the copy of "+u.Address, 40*time.Second, func() bool {
			sent, err := m.messages(u, "Sent")
			return err == nil && len(sent) == 1
		})
		if there, err := m.Inbox(anna); err != nil || count(there, subject) != 1 {
			t.Errorf("anna has %q, %v; want %q once", there, err, subject)
		}
		if there, err := m.Inbox(u); err != nil || count(there, subject) != 0 {
			t.Errorf("the copy is in the inbox: %q, %v", there, err)
		}
	}
	if n := len(slices.DeleteFunc(m.OutsideMail(), func(s string) bool { return s != "Written on a visit" })); n != 1 {
		t.Errorf("outside has it %d times", n)
	}
}
