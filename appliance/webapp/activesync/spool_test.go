package activesync

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// fixture is a request of Anna's phone. The log is on disk, because a simulated one would count as memory.
type fixture struct {
	*request
	t      *testing.T
	logDir string
	outbox *outboxtest.Outbox
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, logDir: t.TempDir()}
	var options journal.Options
	options.Log.Dir = f.logDir
	options.View.Memory = true
	j, err := journal.Open(t.Context(), options)
	f.must(err)
	t.Cleanup(func() { j.Close() })

	office := parttest.NewOffice(t)
	office.Journal = j
	office.Rows = rows.New(j, time.Now)
	office.Mail = mailstore.New(j, mailstore.Options{})
	f.must(j.Start(t.Context()))
	t.Cleanup(office.Mail.Close)

	anna := portal.User{Address: "anna@company.test", Name: "Anna Hill", Mailbox: mesh.MailboxID{0: 1}}
	f.must(office.Mail.Create(t.Context(), anna.Mailbox, 0))
	mail, err := access.New(access.Deps{OpenMailbox: office.Mail.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox(anna.Mailbox)
	f.must(err)

	f.outbox = outboxtest.New(t, office.Rows, mail, time.Now)
	f.request = &request{
		Server:  New(office.Host(), Deps{Outbox: f.outbox.Outbox, Webmail: ownName{}}),
		ctx:     t.Context(),
		who:     anna,
		now:     time.Now(),
		mail:    mail,
		session: &session{large: make(chan struct{}, 1)},
	}
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// post sends a message or, for Sync, applies the root's first child to the drafts.
func (f *fixture) post(root *wbxml.Node) (allocatedBytes uint64, err error) {
	document, err := wbxml.Encode(root)
	f.must(err)
	f.command = root.Name
	f.space = root.Space
	f.http = httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(document))
	defer f.release()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f.must(f.readBody())
	if f.command == "Sync" {
		err = f.applyDraft(&edit{Node: f.body.Children[0], token: "token"})
	} else {
		_, err = f.sendMail()
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, err
}

func (f *fixture) countFiles() int {
	files, err := filepath.Glob(filepath.Join(f.logDir, "*"))
	f.must(err)
	return len(files)
}

func sendCommand(name, message string) *wbxml.Node {
	return wbxml.New("ComposeMail:"+name, wbxml.Opaque("Mime", message), wbxml.Text("ClientId", "1"))
}

func addCommand(field *wbxml.Node) *wbxml.Node {
	return wbxml.New("AirSync:Sync", wbxml.New("Add", wbxml.New("ApplicationData", field)))
}

func bodyField(kind int, data string) *wbxml.Node {
	return wbxml.New("AirSyncBase:Body", wbxml.Int("Type", kind), wbxml.Raw("Data", data))
}

func TestLargeMessagesAreStreamed(t *testing.T) {
	const sizeBytes = 16 << 20
	line := base64.StdEncoding.EncodeToString(make([]byte, 57)) + "\r\n"
	// The outbox refuses this recipient, so its own allocations, one chunk at a time, are not counted.
	const header = "To: nobody@company.test\r\n"
	large := header + "Content-Type: application/pdf\r\nContent-Transfer-Encoding: base64\r\n\r\n" + strings.Repeat(line, sizeBytes/len(line))

	f := newFixture(t)
	original, err := f.mail.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(large)})
	f.must(err)
	source := wbxml.New("Source", wbxml.Text("ItemId", original.String()))
	file := wbxml.New("Add", wbxml.Text("DisplayName", "a.bin"), wbxml.Opaque("Content", large))

	// The first refusal has one-time allocations.
	if _, err := f.post(sendCommand("SendMail", header)); !errors.Is(err, submissionFailed) {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name     string
		root     *wbxml.Node
		want     error
		newFiles int
	}{
		{"SendMail", sendCommand("SendMail", large), submissionFailed, 0},
		{"SmartReply", sendCommand("SmartReply", large).Add(source), submissionFailed, 0},
		{"SmartForward", sendCommand("SmartForward", header+"\r\nText").Add(source), submissionFailed, 0},
		{"MIME draft", addCommand(bodyField(items.MIMEBody, large)), nil, 1},
		{"second attachment", addCommand(wbxml.New("AirSyncBase:Attachments", file)), nil, 1},
	} {
		files := f.countFiles()
		allocated, err := f.post(c.root)
		t.Logf("%s: allocated %d KiB", c.name, allocated>>10)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
		if allocated > sizeBytes/2 {
			t.Errorf("%s: the message was held in memory", c.name)
		}
		if added := f.countFiles() - files; added > c.newFiles {
			t.Errorf("%s: %d new files remain", c.name, added)
		}
	}
}

func TestSpooledDraftIsComplete(t *testing.T) {
	const lines = 30_000
	text := strings.Repeat("0123456789\n", lines)
	for kind, data := range map[int]string{items.PlainBody: text, items.MIMEBody: "Subject: a\n\n" + text} {
		f := newFixture(t)
		_, err := f.post(addCommand(bodyField(kind, data)))
		f.must(err)

		stored, err := f.mail.Open(t.Context(), f.drafts[digest(f.newMessageID("token"))].ID, "")
		f.must(err)
		message, err := io.ReadAll(stored)
		stored.Close()
		if got := bytes.Count(message, []byte("0123456789\r\n")); err != nil || got != lines {
			t.Errorf("type %d: %d lines, %v", kind, got, err)
		}
	}
}

func TestSpooledMessageIsSentWhole(t *testing.T) {
	f := newFixture(t)
	body := strings.Repeat("\r\n0123456789", 30_000) + "\r\n"
	_, err := f.post(sendCommand("SendMail", "To: jan@example.net\r\n"+body))
	f.must(err)
	f.must(f.outbox.Flush(t.Context(), f.who.Mailbox))
	if sent := f.outbox.Queue.Submitted(); len(sent) != 1 || !strings.HasSuffix(sent[0].Content, ">\r\n"+body) {
		t.Errorf("%d messages were sent, or the body has changed", len(sent))
	}
}

func TestHugeHeaderIsRefused(t *testing.T) {
	f := newFixture(t)
	message := "Subject: " + strings.Repeat("x", maxHeaderBytes)
	if _, err := f.post(sendCommand("SendMail", message)); !errors.Is(err, invalidMIME) {
		t.Errorf("SendMail: %v", err)
	}
	if _, err := f.post(addCommand(bodyField(items.MIMEBody, message))); !errors.Is(err, syncBadItem) {
		t.Errorf("draft: %v", err)
	}
}
