package compose

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// addRaw stores a message without changing its line ends.
func (f *fixture) addRaw(folder, message string) access.Ref {
	f.Helper()
	id, err := f.Mail.Add(f.Context(), folder, access.NewMessage{Content: strings.NewReader(message)})
	f.must(err)
	m, err := f.Mail.Message(f.Context(), id)
	f.must(err)
	return m.Ref()
}

func (f *fixture) attach(messages ...access.Ref) *tab {
	f.Helper()
	d, err := ForwardAsAttachments(f.Context(), f.Mail, testAuthor(), messages)
	f.must(err)
	d.ID = NewID(f.Address)
	t := f.newTab("a", d)
	t.receive(&Saved{Draft: d})
	t.Base = ""
	return t
}

func TestAttachedMessageKeepsItsBytes(t *testing.T) {
	const header = "From: petra@example.net\r\nSubject: =?utf-8?q?Nab=C3=ADdka?= 1/2\r\n\r\n"
	f := newFixture(t)
	for name, c := range map[string]struct{ body, wantType string }{
		"8-bit text":        {"\x8aroub \r\n.\r\nFrom here\r\n\r\n", "message/rfc822"},
		"long line":         {strings.Repeat("ž", 40_000) + "\r\n", "message/rfc822"},
		"no final line end": {"Hello", "message/rfc822"},
		"bare LF":           {"one\ntwo\r\n", "application/octet-stream"},
		"bare CR":           {"one\rtwo\r\n", "application/octet-stream"},
		"final CR":          {"one\r", "application/octet-stream"},
		"NUL":               {"one\x00\r\n", "application/octet-stream"},
	} {
		original := f.addRaw("INBOX", header+c.body)
		editor := f.attach(original)
		if editor.Draft.Subject != "Fwd: Nabídka 1/2" {
			t.Errorf("%s: the subject is %q", name, editor.Draft.Subject)
		}
		_, err := f.Mail.Move(t.Context(), []access.ID{original.ID}, string(mailstore.Archive))
		f.must(err)
		editor.save(Close)
		sent, out := editor.send()
		if _, files := f.contents(sent); len(files) != 1 || files["Nabídka 1_2.eml"] != c.wantType+"\n"+header+c.body {
			t.Errorf("%s: the files are %.200q", name, files)
		}
		if strings.ContainsAny(strings.ReplaceAll(f.raw(sent), "\r\n", ""), "\r\n\x00") {
			t.Errorf("%s: SMTP cannot carry the message", name)
		}
		if !slices.Equal(out.Forwards, []access.Ref{original}) || out.Answers.ID.UID != 0 {
			t.Errorf("%s: it forwards %v and answers %v", name, out.Forwards, out.Answers)
		}
	}
}

func TestAttachedMessageDoesNotRevealBcc(t *testing.T) {
	f := newFixture(t)
	sent, _ := f.attach(f.add("INBOX", "Bcc: tom@example.net\nSubject: Offer\n\nHello\n")).send()
	if _, files := f.contents(sent); files["Offer.eml"] != "message/rfc822\nSubject: Offer\r\n\r\nHello\r\n" {
		t.Errorf("the files are %q", files)
	}
}

func TestAttachingMessagesOfASharedMailbox(t *testing.T) {
	f := newFixture(t)
	shared, own := f.add(sharedInbox, "Subject: Ticket\n\nHelp\n"), f.add("INBOX", "Subject: Salary\n\nMore\n")
	if from := f.attach(shared).Draft.From; from != "support@company.test" {
		t.Errorf("a shared message is forwarded from %s", from)
	}
	editor := f.attach(shared, own, shared)
	if d := editor.Draft; d.From != "anna@company.test" || len(d.Files) != 2 || d.Subject != "Fwd: 2 messages" {
		t.Fatalf("the draft %q is from %s and has %v", d.Subject, d.From, d.Files)
	}
	editor.save(Autosave)
	editor.Draft.Files = editor.Draft.Files[:1]
	sent, out := editor.send()
	if _, files := f.contents(sent); len(files) != 1 || files["Ticket.eml"] != "message/rfc822\n"+f.raw(shared.ID) {
		t.Errorf("the files are %q", files)
	}
	if !slices.Equal(out.Forwards, []access.Ref{shared}) {
		t.Errorf("it forwards %v, want only %v", out.Forwards, shared)
	}
}

func TestMessageThatDoesNotFitIsNamed(t *testing.T) {
	f, author := newFixture(t), testAuthor()
	author.MaxMessageBytes = 100_000
	body := "\n\n" + strings.Repeat("12345678\n", 9000)
	messages := []access.Ref{f.add("INBOX", "Subject: One"+body), f.add("INBOX", "Subject: Two"+body)}
	_, err := ForwardAsAttachments(t.Context(), f.Mail, author, messages)
	if tooLarge, ok := errors.AsType[*TooLargeError](err); !ok || tooLarge.Name != "Two.eml" {
		t.Errorf("got %#v, want a refusal of Two.eml", err)
	}
}

func FuzzNeedsEncoding(f *testing.F) {
	for _, seed := range []string{"", "a\r\n", "\n", "a\r", "\r\r\n", "\x00", "a\r\n\nb"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, message string) {
		r, want := strings.NewReader(message), strings.ContainsAny(strings.ReplaceAll(message, "\r\n", ""), "\r\n\x00")
		got, err := needsEncoding(r)
		if rest, _ := io.ReadAll(r); got != want || err != nil || string(rest) != message {
			t.Errorf("got %v, %v and %q; want %v and the whole message", got, err, rest, want)
		}
	})
}
