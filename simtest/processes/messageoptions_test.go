package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
)

// browserAt signs an office's first user in there.
func (m *Mesh) browserAt(t *testing.T, office string) (*pageFixture, *browsertest.Browser) {
	node := m.Node(office)
	f := &pageFixture{Mesh: m, t: t, user: m.User(office, 0), origin: fmt.Sprintf("https://%s:%d", node.Address, node.Ports.HTTPS)}
	b := browsertest.Start(t)
	f.signIn(b)
	return f, b
}

// auditEverywhere checks the current page, whose URL must have a query, in each language and at both widths.
func auditEverywhere(b *browsertest.Browser, name, selector string) {
	address := browsertest.Eval[string](b, `location.href.replace(/&language=../, "")`)
	for _, language := range []string{"de", "cs", "en"} {
		b.Open(address + "&language=" + language)
		b.Wait(fmt.Sprintf(`document.documentElement.lang === %q`, language))
		for i, emulate := range []func(){b.Phone, b.Desktop} {
			emulate()
			b.WaitVisible(selector)
			savePicture(b, fmt.Sprint(name, "-", language, "-", i))
			b.Audit()
		}
	}
}

func TestPartImportanceReceiptsAndMuting(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	author, a := m.browserAt(t, "plzen")
	reader, r := m.browserAt(t, "hq")

	a.Open(author.origin + "/webmail/write?subject=Contract&to=" + reader.user.Address)
	a.Click(".compose-live [data-show=importance]")
	for _, key := range []string{"ArrowUp", "Tab", " ", "Control+s"} {
		a.Press(key)
	}
	a.WaitText("#saved", "Saved")
	auditEverywhere(a, "options", "[name=receipt]:checked")
	sendMessage(author, a)

	r.WaitVisible(".row [title='High importance']")
	r.ClickText(".row > a", "Contract")
	r.WaitText(".author", "High importance")
	auditEverywhere(r, "receipt", "[value=receipt]")
	if inbox, err := m.Inbox(author.user); err != nil || strings.Contains(fmt.Sprint(inbox), "Read:") {
		t.Fatalf("a receipt was sent without consent: %q, %v", inbox, err)
	}
	r.Click("[value=receipt]")
	r.WaitText(".did", "Read receipt sent.")
	r.WaitGone("[value=receipt]")
	a.ClickText(".row > a", "Read: Contract")
	a.WaitText("#messages", "was opened by "+reader.user.Address)
	savePicture(a, "receipt-received")

	r.Press("m")
	r.WaitText(".did", "Muted.")
	r.Open(reader.origin + "/webmail?in=Archive")
	r.ClickText(".row > a", "Contract")
	r.WaitText("#labels .tag", "Muted")
	auditEverywhere(r, "muted", "#labels .tag")

	a.Click(".reply-buttons a")
	a.Click(".compose-live [data-show=cc]")
	a.Type(m.User("hq", 1).Address)
	sendMessage(author, a)
	r.WaitText("#arrived", "1 new message")
	if inbox, err := m.Inbox(reader.user); err != nil || strings.Contains(fmt.Sprint(inbox), "Contract") {
		t.Errorf("the inbox has a muted reply: %q, %v", inbox, err)
	}
	r.Press("m")
	r.WaitText(".did", "Unmuted.")
	r.WaitGone("#labels .tag")
}

func TestPartOpenPageFollowsMailThatWaits(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	f, b := m.browserAt(t, "plzen")
	_, err := m.Command("demo", "cut", "plzen", "--dir", m.Dir)
	f.check(err)
	m.WaitFor("plzen reports the outage", 2*time.Minute, func() bool {
		return browsertest.Eval[bool](b, `document.getElementById("outage").innerText.includes("external recipients")`)
	})

	b.Open(f.origin + "/webmail/write?subject=Offer&to=" + Friend)
	b.WaitText(".compose-delay", "external recipients")
	sendMessage(f, b)
	b.WaitText(".did", "external recipients")
	b.Open(f.origin + "/webmail?in=Sent")
	b.ClickText(".row > a", "Offer")
	b.WaitVisible(".fate[data-pending]")
	savePicture(b, "waiting")

	_, err = m.Command("demo", "heal", "--dir", m.Dir)
	f.check(err)
	m.WaitFor("the open page shows the delivery", 3*time.Minute, func() bool {
		return browsertest.Eval[bool](b, `!document.querySelector("[data-pending]")`)
	})
	b.WaitText(".fate", "delivered to")
}

func TestPartNotes(t *testing.T) {
	t.Parallel()
	f, b := Up(t, "hq").browserAt(t, "hq")
	b.Open(f.origin + "/calendar")
	b.Press("o")
	b.WaitText("main", "You have no notes.")
	b.Press("n")
	b.Wait(`document.activeElement.name === "title"`)
	b.Type("Klíče <b>\tThe spare key is at the reception.\nAsk for Žofie; or Tom, after 4.\t\n")
	b.WaitText(".tasks li", "Klíče <b>")
	b.Fill("[type=search]", "nothing\n")
	b.WaitText("main", "No notes found.")
	b.Fill("[type=search]", "zofie klice\n")
	b.WaitVisible(".tasks li")
	auditEverywhere(b, "notes", ".tasks li")
	b.Click(".tasks li a")
	b.WaitVisible("#note")
	auditEverywhere(b, "note", "#note")

	b.Open(f.origin + "/calendar?transfer")
	file := filepath.Join(t.TempDir(), "Notes.ics")
	f.check(os.WriteFile(file, []byte(b.Download("[href$='-notes']")), 0o600))

	b.Phone()
	b.Open(f.origin + "/calendar?view=notes")
	b.Click(".tasks li a")
	b.Click("[value=delete]")
	b.WaitText("main", "You have no notes.")
	b.ClickText("aside a", "Import and export")
	b.ChooseFiles("[name=file]", file)
	b.Click("[enctype] button.main")
	b.WaitText("main", "1 new note")
	b.Click(".main[value=import]")
	b.WaitText("main", "1 note imported")
	b.Open(f.origin + "/calendar?view=notes")
	b.WaitText(".tasks li", "Žofie; or Tom, after 4.")
}
