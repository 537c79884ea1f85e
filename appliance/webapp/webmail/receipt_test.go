package webmail

import (
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

const receiptRequest = "From: joe@example.net\nTo: info@company.test\nSubject: =?utf-8?q?=C5=BDluv=0D=0ABcc:_x@y?=\n" +
	"Disposition-Notification-To: =?utf-8?q?Doe=2C_J=C3=B6?= <joe@example.net>, victim@example.org\n"

func TestReadReceiptIsSentOnceAndOnlyOnRequest(t *testing.T) {
	f := newMailPageFixture(t)
	c := newFormClient(t, f.url)
	isAsked := func(ref access.Ref) bool {
		return strings.Contains(f.open(ref).texts(".outside"), "info@company.test to joe@example.net.")
	}

	refused := f.store(inbox, receiptRequest+"\nrefused", 0)
	c.press("/webmail/act?id="+refused.String(), "do", "noreceipt")
	for name, ref := range map[string]access.Ref{
		"refused":            refused,
		"answered elsewhere": f.store(inbox, receiptRequest+"\nanswered", 0, "$mdnsent"),
		"junk":               f.store(string(mailstore.Junk), receiptRequest+"\njunk", 0),
		"old":                f.store(inbox, receiptRequest+"\nold", maxReceiptAge+time.Hour),
		"own":                f.store(string(mailstore.Sent), "From: anna@company.test\n"+receiptRequest+"\nown", 0),
		"a receipt":          f.store(inbox, receiptRequest+"Content-Type: Multipart/Report; boundary=x\n\n", 0),
	} {
		if f.open(ref).texts(".outside") != "" {
			t.Errorf("%s: the user is asked", name)
		}
		c.press("/webmail/act?id="+ref.String(), "do", "receipt")
	}

	ref := f.store(inbox, receiptRequest+"Message-ID: <1@example.net>\n\nHello", 0)
	f.outbox.Queue.Fail(transport.Faultf(550, "5.7.1", "Not today"))
	c.press("/webmail/act?id="+ref.String(), "do", "receipt").wantText("Not today")
	f.outbox.Queue.Fail(nil)
	if !isAsked(ref) || len(f.outbox.Queue.Submitted()) > 0 {
		t.Fatal("the user is not asked, or a receipt was sent")
	}

	c.press("/webmail/act?id="+ref.String(), "do", "receipt")
	c.press("/webmail/act?id="+ref.String(), "do", "receipt")
	sent := f.outbox.Queue.Submitted()
	if len(sent) != 1 || sent[0].From != "" || strings.Join(sent[0].To, " ") != "joe@example.net" {
		t.Fatalf("sent: %+v", sent)
	}

	text := sent[0].Content
	s, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	if err != nil || len(s.Root.Children) != 2 || len(s.Envelope.Bcc) > 0 || strings.Contains(text, "anna@") {
		t.Fatalf("%v:\n%s", err, text)
	}
	const want = "Reporting-UA: Posthouse\r\nFinal-Recipient: rfc822;info@company.test\r\nOriginal-Message-ID: <1@example.net>\r\n" +
		"Disposition: manual-action/MDN-sent-manually; displayed\r\n"
	if report := s.Root.Children[1]; text[report.Body:report.End] != want {
		t.Errorf("the receipt is:\n%s", text)
	}
}
