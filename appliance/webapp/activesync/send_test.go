package activesync

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/transport"
)

// ownName names every sender after the user. The simulator tests the real webmail.
type ownName struct{ Webmail }

func (ownName) SenderName(who portal.User, _ string) string { return who.Name }

const offer = "From: anna@company.test\r\nTo: jan@example.net; ota@example.net\r\nSubject: Offer\r\nMessage-ID: <1@phone>\r\n" +
	"Date: Mon, 4 Jan 2027 10:00:00 +0000\r\nContent-Type: multipart/mixed; boundary=first\r\n\r\n--first\r\n\r\nHello\r\n" +
	"--first\r\nContent-Type: application/pdf; name=a.pdf\r\n\r\nfigures\r\n--first--\r\n"

func offerWith(replacements ...string) string {
	return strings.NewReplacer(replacements...).Replace(offer)
}

func attempt(command, clientID, message string) *wbxml.Node {
	return wbxml.New("ComposeMail:"+command, wbxml.Text("ClientId", clientID), wbxml.Opaque("Mime", message))
}

func sendDraft(fields ...*wbxml.Node) *wbxml.Node {
	return wbxml.New("AirSync:Sync", wbxml.New("Add", wbxml.New("Email2:Send"), wbxml.New("ApplicationData", fields...)))
}

// wantSent posts a command, and checks that it sends one message with all the given texts, or none if there are none.
func (f *fixture) wantSent(root *wbxml.Node, texts ...string) {
	f.t.Helper()
	before := len(f.outbox.Queue.Submitted())
	f.drafts = nil
	_, err := f.post(root)
	f.must(err)
	f.must(f.outbox.Flush(f.ctx, f.who.Mailbox))

	sent := f.outbox.Queue.Submitted()[before:]
	if len(sent) != min(1, len(texts)) {
		f.t.Fatalf("%d messages were sent for %s", len(sent), root)
	}
	for _, text := range texts {
		if !strings.Contains(sent[0].Content, text) {
			f.t.Errorf("no %q in %s", text, sent[0].Content)
		}
	}
}

func TestRetryIsSentOnce(t *testing.T) {
	f := newFixture(t)
	f.wantSent(attempt("SendMail", "1", offer), "Hello")
	for _, retry := range []string{
		offer,
		offerWith("first", "second", "10:00", "10:05"),
		offerWith("\r\n", "\n"),
		offerWith("jan@example.net; ota@", "Ota <ota@example.net>, JAN@"),
		offerWith("\r\nHello", "Content-Transfer-Encoding: base64\r\n\r\nSGVsbG8="),
		offerWith("\r\nfigures", "Content-Transfer-Encoding: quoted-printable\r\n\r\nfig=75res"),
	} {
		f.deviceID += "x"
		for _, command := range []string{"SendMail", "SmartReply", "SmartForward"} {
			f.wantSent(attempt(command, "2", retry))
		}
		f.wantSent(sendDraft(bodyField(items.MIMEBody, retry)))
	}
}

func TestCorrectedMessageIsSent(t *testing.T) {
	f := newFixture(t)
	for _, change := range [][]string{
		{"Hello", "Hello"}, {"Hello", "Hi"}, {"figures", "numbers"}, {"a.pdf", "b.pdf"}, {"Offer", "Order"}, {"ota@", "otto@"},
		{"Subject", "Bcc: eva@example.net\r\nSubject"}, {"anna@", "sales@"}, {"1@phone", "2@phone"},
	} {
		f.wantSent(attempt("SendMail", "1", offerWith(change...)).Add(wbxml.New("SaveInSentItems")), change[1])
	}

	withoutID := offerWith("Message-ID", "X-ID")
	f.wantSent(attempt("SendMail", "1", withoutID), "Hello")
	f.wantSent(attempt("SendMail", "1", withoutID))
	f.wantSent(attempt("SendMail", "2", withoutID), "Hello")
}

func TestRefusalIsExplainedOnce(t *testing.T) {
	f := newFixture(t)
	for i := range 4 {
		message := offerWith("ota@example.net", "nobody@company.test", "10:00", fmt.Sprint("10:0", i))
		if _, err := f.post(attempt("SendMail", fmt.Sprint(i), message)); !errors.Is(err, submissionFailed) {
			t.Fatal(err)
		}
	}
	if notices := f.outbox.Queue.Notices(); len(notices) != 1 {
		t.Errorf("notices: %q", notices)
	}
	f.wantSent(attempt("SendMail", "0", offer), "Hello")
}

func TestReturnedMessageCanBeSentAgain(t *testing.T) {
	f := newFixture(t)
	f.outbox.Queue.Fail(transport.Faultf(550, "5.7.1", "Rejected by a rule"))
	f.wantSent(attempt("SendMail", "1", offer))
	f.outbox.Queue.Fail(nil)
	f.wantSent(attempt("SendMail", "2", offer))
	f.wantSent(attempt("SendMail", "3", offerWith("10:00", "11:00")), "Hello")
}

func TestRetryAfterUpdate(t *testing.T) {
	message := offerWith("; ota@example.net", "")
	for clientID, options := range map[string]outbox.ClientOptions{"1": {OmitsCopy: true}, "2": {}} {
		f := newFixture(t)
		f.deviceID = "A1"
		older := outbox.Message{DraftID: digest("A1", "1", "Offer", "jan@example.net")} // as release 1.4 names it
		f.must(f.send(older, wbxml.Opaque("Mime", message).Open(), options))
		f.must(f.outbox.Flush(f.ctx, f.who.Mailbox))

		f.wantSent(attempt("SendMail", clientID, strings.ReplaceAll(message, "first", "second")))
		f.wantSent(attempt("SendMail", "3", strings.ReplaceAll(message, "Hello", "Hi")), "Hi")
	}
}

func TestSenderAndThreadAreCompleted(t *testing.T) {
	const named = `From: "Anna Hill" <anna@company.test>`
	f := newFixture(t)
	question := strings.NewReader("Message-ID: <b@example.net>\r\nReferences: <a@example.net>\r\n\r\nHow much?\r\n")
	id, err := f.mail.Add(f.ctx, "INBOX", access.NewMessage{Content: question})
	f.must(err)
	source := wbxml.New("Source", wbxml.Text("ItemId", id.String()))
	replace := wbxml.New("ReplaceMime")
	const references = "References: <a@example.net>\r\n <b@example.net>"

	f.wantSent(attempt("SendMail", "1", offer), named)
	f.wantSent(attempt("SmartReply", "2", offerWith("1@", "2@")).Add(source), named, "In-Reply-To: <b@", "> How much?")
	f.wantSent(attempt("SmartReply", "3", offerWith("1@", "3@")).Add(source, replace), named, "In-Reply-To: <b@", references)
	f.wantSent(attempt("SmartForward", "4", offerWith("1@", "4@")).Add(source, replace), named, references)
	f.wantSent(attempt("SendMail", "5", offerWith("1@", "5@", "anna@company.test", `"anna@company.test" <anna@company.test>`)), named)
	f.wantSent(attempt("SendMail", "6", offerWith("1@", "6@", "anna@company.test", "Ann <anna@company.test>")), "From: Ann <")
	f.wantSent(sendDraft(bodyField(items.MIMEBody, offerWith("1@", "7@"))), named)

	draft := sendDraft(wbxml.Text("Email2:Bcc", "eva@example.net"), wbxml.Text("Email:ReplyTo", "sales@company.test"),
		bodyField(items.MIMEBody, offer))
	f.wantSent(draft, named, "Bcc: <eva@", "Reply-To: <sales@", "a.pdf")
}

func TestDraftKeepsItsFlag(t *testing.T) {
	f := newFixture(t)
	for i, field := range []*wbxml.Node{
		wbxml.New("Email:Flag", wbxml.Text("Status", activeFlag)), bodyField(items.PlainBody, "Edited"), wbxml.New("Email:Flag"),
	} {
		f.wantSent(addCommand(field))
		draft := f.drafts[digest(f.newMessageID("token"))]
		if draft.HasFlag(mailstore.Flagged) != (i < 2) {
			t.Errorf("after %s: %v", field, draft.Flags)
		}
	}
}
