package processes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// mailAt signs a user in at an office, which need not be their home, and returns its base URL.
func (b tab) mailAt(m *Mesh, office string, u demo.User) (at string) {
	b.t.Helper()
	n := m.Node(office)
	at = fmt.Sprintf("https://%s:%d", n.Address, n.Ports.HTTPS)
	b.do("log in at "+office, chromedp.Navigate(at+"/me/login?next=/webmail"), chromedp.SendKeys(field("name"), u.Address),
		chromedp.SendKeys(field("password"), u.Password), chromedp.Click(button))
	b.says("#folders", "Inbox")
	return at
}

// run evaluates a script that returns a string.
func (b tab) run(script string) string {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, 20*time.Second)
	defer cancel()
	got, err := chromedp.Run(ctx, chromedp.Evaluate[string](script))
	if err != nil {
		b.t.Fatalf("%s: %v", script, err)
	}
	return got
}

// picture saves a screenshot if the variable PICTURES names a directory.
func (b tab) picture(name string) {
	dir := os.Getenv("PICTURES")
	if dir == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// TestPartAnEmployeeWorksInTheBrowser follows Anna, whose mailbox is at hq, on a visit to plzen. She
// searches, replies with bold text and an attachment, undoes a send, and archives with the keyboard.
func TestPartAnEmployeeWorksInTheBrowser(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	anna, ida := m.User("hq", 0), m.User("praha", 0)
	sendToAnna := func(subject, subtype, text string) {
		t.Helper()
		s, err := m.Submit(ida, "praha")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		id := NewID()
		message := fmt.Sprintf("From: Ida Králová <%s>\r\nTo: <%s>\r\nSubject: %s\r\nMessage-ID: <%s@company.test>\r\n"+
			"Content-Type: text/%s; charset=utf-8\r\n\r\n%s\r\n", ida.Address, anna.Address, subject, id, subtype, text)
		if err := s.SendText(id, message, anna.Address); err != nil {
			t.Fatal(err)
		}
	}
	sendToAnna("Keys of the car park", "plain", "They are at the reception.")
	sendToAnna("The new hall", "plain", "Could we look at the offer from Stavby Horák?")

	b, plzen := browsertest.Start(t), m.Node("plzen")
	base := fmt.Sprintf("https://%s:%d", plzen.Address, plzen.Ports.HTTPS)
	b.Open(base + "/me/login?next=/webmail")
	b.Fill("[name=name]", anna.Address)
	b.Fill("[name=password]", anna.Password+"\n")
	b.WaitText("#list", "The new hall")

	// The search ignores accents.
	b.Fill(".find input", "horak")
	b.Wait(`document.querySelectorAll(".row").length === 1 && location.search.includes("horak")`)
	b.ClickText(".row > a", "The new hall")
	b.WaitText("#read", "Could we look at the offer")
	b.WaitText("#read", "internal, praha")

	attachment := filepath.Join(t.TempDir(), "Plán haly.txt")
	if err := os.WriteFile(attachment, []byte("one two"), 0o644); err != nil {
		t.Fatal(err)
	}
	b.Press("r")
	b.Wait(`document.activeElement.matches(".compose-editor")`)
	b.Type("Here it is, with the ")
	b.ClickText(".compose button", "Bold")
	b.Type("plan")
	b.ClickText(".compose button", "Bold")
	b.Type(".")
	b.ChooseFiles(".compose-attach", attachment)
	b.WaitText(".compose-attachments", "Plán haly.txt")
	b.Click(".compose [value=send]")
	b.WaitText(".did", "1 message sent")
	m.WaitFor("the reply arrives", time.Minute, func() bool { return bytes.Contains(mailbox(t, m, ida), []byte("Re: The new hall")) })
	reply := mailbox(t, m, ida)
	for _, want := range []string{"In-Reply-To", "multipart/alternative", "Here it is, with the plan.\r\n", "<b>plan</b>.",
		"\r\n> Could we look at the offer", "b25lIHR3bw=="} {
		if !bytes.Contains(reply, []byte(want)) {
			t.Errorf("the reply has no %q:\n%s", want, reply)
		}
	}

	// An undone message is a draft again. It has the signature that she saves at her home office.
	b.Open(base + "/me?tab=mail")
	b.Fill("[name=signature]", "Anna, hall 2")
	b.Click("#signature button")
	b.WaitText(".done", "Signature saved")
	b.Open(base + "/webmail")
	b.Press("c")
	b.Fill(".compose [name=to]", strings.Split(ida.Address, "@")[0])
	b.ClickText(".compose [role=option]", ida.Address)
	b.Fill(".compose [name=subject]", "Regretted")
	b.Press("Tab")
	b.Type("x")
	b.Press("Control+Enter")
	b.WaitGone(".compose")
	b.WaitVisible(".did [value=undo]")
	b.Press("z")
	b.WaitText(".compose [name=subject]", "Regretted")
	b.Wait(`document.querySelector(".compose-editor").isContentEditable`)
	b.Click(".compose [value=plain]")
	if got := strings.TrimSpace(b.WaitText(".compose [name=text]", "Anna, hall 2")); got != "x\n\n-- \nAnna, hall 2" {
		t.Errorf("as plain text, the draft is %q", got)
	}
	b.Fill(".compose [name=subject]", "Reconsidered")
	b.Click(".compose [value=send]")
	b.WaitGone(".compose")
	b.WaitText(".did", "1 message sent")

	// New mail appears by itself. She archives it with the keyboard and undoes that.
	b.WaitText("#list", "Keys of the car park")
	sendToAnna("It shows by itself", "html", "<p>Without a <b>click</b>.</p>")
	b.WaitText("#list", "It shows by itself")
	b.Press("j")
	b.Wait(`document.querySelector("#read iframe").contentDocument.querySelector("b").innerText === "click"`)
	b.Press("e")
	b.WaitText(".did", "1 message archived")
	if strings.Contains(b.Text("#list"), "It shows by itself") {
		t.Error("an archived message is in the inbox")
	}
	b.Press("z")
	b.WaitText("#list", "It shows by itself")

	// The outbox sends in order, so the undone message would have arrived before its replacement.
	m.WaitFor("the replacement arrives", time.Minute, func() bool { return bytes.Contains(mailbox(t, m, ida), []byte("Reconsidered")) })
	if bytes.Contains(mailbox(t, m, ida), []byte("Subject: Regretted\r\n")) {
		t.Error("the undone message arrived")
	}
}

// mailbox returns all messages in a user's inbox, fetched over IMAP.
func mailbox(t *testing.T, m *Mesh, u demo.User) []byte {
	t.Helper()
	ids, err := m.Inbox(u)
	if err != nil {
		t.Fatal(err)
	}
	n := m.Node(u.Home)
	out, err := exec.Command("curl", "-sk", "--user", u.Address+":"+u.Password,
		fmt.Sprintf("imaps://%s:%d/INBOX;MAILINDEX=[1-%d]", n.Address, n.Ports.IMAPS, max(1, len(ids)))).CombinedOutput()
	if err != nil && !slices.Contains(ids, "") {
		t.Logf("curl: %v %s", err, out)
	}
	return out
}
