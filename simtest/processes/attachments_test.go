package processes

import (
	"encoding/base64"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/simtest/need"
)

// readDocument returns a file that LibreOffice has written.
func readDocument(tb testing.TB, name string) []byte {
	file, err := os.ReadFile("../../appliance/core/doctext/testdata/" + name)
	if err != nil {
		tb.Fatal(err)
	}
	return file
}

func (m *Mesh) sendDocument(to demo.User, name string, file []byte) {
	var text strings.Builder
	fmt.Fprintf(&text, "From: joe@example.net\r\nSubject: About %s\r\nContent-Type: multipart/mixed; boundary=x\r\n\r\n", name)
	text.WriteString("--x\r\n\r\nPlease see the attachment.\r\n--x\r\nContent-Transfer-Encoding: base64\r\n")
	fmt.Fprintf(&text, "Content-Type: application/octet-stream; name=%q\r\n\r\n", name)
	for line := range slices.Chunk(file, 57) {
		text.WriteString(base64.StdEncoding.EncodeToString(line) + "\r\n")
	}

	s, err := m.FromOutside("joe@example.net", to.Home)
	if err != nil {
		m.tb.Fatal(err)
	}
	defer s.Close()
	if err := s.SendText("", text.String()+"--x--\r\n", to.Address); err != nil {
		m.tb.Fatal(err)
	}
}

// countMatches returns the number of messages that IMAP's SEARCH TEXT finds in a user's inbox.
func (m *Mesh) countMatches(u demo.User, text string) int {
	c, _, err := m.folder(u, "INBOX")
	if err != nil {
		m.tb.Fatal(err)
	}
	defer c.Close()

	found, err := c.Search(&imap.SearchCriteria{Text: []string{text}}, nil).Wait()
	if err != nil {
		m.tb.Fatal(err)
	}
	return len(found.AllSeqNums())
}

func (m *Mesh) awaitMatches(u demo.User, text string, count int) {
	m.tb.Helper()
	m.WaitFor(fmt.Sprint(count, " messages with ", text), time.Minute, func() bool { return m.countMatches(u, text) == count })
}

func (m *Mesh) setAttachmentSearch(state string) {
	m.typed("hq", "", "settings", "set", "--attachment-search", state)
}

func TestPartAttachmentsAreFoundAndPreviewed(t *testing.T) {
	t.Parallel()
	need.Programs(t, "pdftotext")
	b := browsertest.Start(t)
	m := Up(t, "hq")
	hq := m.Node("hq")
	f := &pageFixture{Mesh: m, t: t, user: m.User("hq", 0), origin: fmt.Sprintf("https://%s:%d", hq.Address, hq.Ports.HTTPS)}

	m.setAttachmentSearch("off")
	m.sendDocument(f.user, "damaged.pdf", readDocument(t, "cs.pdf")[:3000])
	names := []string{"encrypted.pdf", "encrypted.docx", "scan.pdf"}
	formats := []string{".pdf", ".odt", ".ods", ".odp", ".pptx", ".xlsx", ".docx"}
	for _, format := range formats {
		names = append(names, "cs"+format, "de"+format, "ja"+format)
	}
	for _, name := range names {
		m.sendDocument(f.user, name, readDocument(t, name))
	}
	m.awaitMatches(f.user, "joe@example.net", 1+len(names))

	f.signIn(b)
	b.Fill("[type=search]", "cs.docx\n")
	b.WaitText("#scope", "Search inside PDF and Office files is off.")
	b.ClickText(".row a", "cs.docx")
	b.WaitVisible(".attached")
	b.WaitGone("details.seen")
	savePicture(b, "attachments-off")

	console := browsertest.Start(t)
	console.Open(m.openConsole(console) + "/settings/mail")
	console.Click("#limits summary")
	console.Click("[name=attachment_search]")
	console.Type("On\n")
	savePicture(console, "attachments-setting")
	console.Click("#limits button.main")
	for _, word := range []string{"predavaci", "schliessfach", "見積書"} {
		m.awaitMatches(f.user, word, len(formats))
	}

	const preview = `document.querySelector("details.seen iframe").contentDocument.body?.innerText`
	for _, width := range []int64{1280, 390} {
		b.Viewport(width, 800)
		b.Open(f.origin + "/webmail?find=predavaci")
		b.WaitText(".found-in b", "cs.docx")
		b.WaitText(".found-in mark", "Předávací")
		b.Audit()
		savePicture(b, fmt.Sprint("attachments-found-", width))

		b.ClickText(".row a", "cs.docx")
		b.WaitVisible("details.seen")
		b.Wait("!" + preview) // opening a message extracts nothing
		b.Click("details.seen summary")
		b.Wait(preview + `.includes("Předávací")`)
		savePicture(b, fmt.Sprint("attachments-preview-", width))
		b.Press("Enter")
		b.WaitGone("details.seen[open]")
	}

	b.Open(f.origin + "/webmail?find=schliessfach")
	auditEverywhere(b, "attachments", ".found-in mark")

	b.Open(f.origin + "/webmail?find=encrypted.docx")
	b.Click(".row a")
	b.Click("details.seen summary")
	b.Wait(preview + `.includes("password-protected")`)
}

func TestPartAttachmentSearchSurvivesARollbackAndAMove(t *testing.T) {
	t.Parallel()
	old := latestRelease(t).program(t)
	m := upWith(t, old, []string{"hq", "plzen"})
	u := m.User("plzen", 0)
	m.sendDocument(u, "cs.docx", readDocument(t, "cs.docx"))
	m.awaitMatches(u, "cs.docx", 1)
	m.replace("plzen", Binary(t))
	m.awaitMatches(u, "predavaci", 1)

	m.replace("plzen", old)
	m.sendDocument(u, "cs.odt", readDocument(t, "cs.odt"))
	m.awaitMatches(u, "About cs.", 2)

	m.replace("plzen", Binary(t))
	m.awaitMatches(u, "predavaci", 2)

	m.replace("hq", Binary(t))
	m.agree(time.Minute, "hq", "plzen")
	m.typed("hq", "", "move", u.Address, "--to", "hq")
	u.Home = "hq"
	m.awaitMatches(u, "predavaci", 2)
}
