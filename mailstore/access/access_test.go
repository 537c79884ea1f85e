package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
	"posthouse/transport"
)

// newStore returns a Store with one empty mailbox, whose quota is given in bytes.
func newStore(t testing.TB, quota int64) (*Store, mesh.MailboxID, *[]string) {
	j := journaltest.NewDisk(t).Open(t)
	store := mailstore.New(j, mailstore.Options{KeepDeleted: 14, Quota: func(mesh.MailboxID) int64 { return quota }})
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	id := mesh.MailboxID{0: 1}
	if err := store.Create(t.Context(), id, 0); err != nil {
		t.Fatal(err)
	}
	junkReports := new([]string)
	return New(Deps{OpenMailbox: store.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit, OnJunkMove: func(_ mesh.MailboxID, spam bool,
		b transport.Body) {
		*junkReports = append(*junkReports, fmt.Sprint(spam, b.Size() > 0))
	}}), id, junkReports
}

func TestLocalMailbox(t *testing.T) {
	store, id, junkReports := newStore(t, 1<<20)
	mail, err := store.Mailbox(id)
	if err != nil {
		t.Fatal(err)
	}
	testMail(t, mail)
	if got := fmt.Sprint(*junkReports); got != "[true true false true]" {
		t.Errorf("judged %s", got)
	}
}

const invoiceMessage = "From: =?utf-8?Q?Eva_Kr=C3=A1lov=C3=A1?= <eva@company.com>\r\nTo: ada@company.com\r\n" +
	"Subject: =?utf-8?Q?Faktura_za_=C5=99=C3=ADjen?=\r\nDate: Mon, 2 Feb 2026 09:59:58 +0100\r\nMessage-ID: <1@company.com>\r\n" +
	"MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=a\r\n\r\n" +
	"--a\r\nContent-Type: multipart/alternative; boundary=b\r\n\r\n" +
	"--b\r\nContent-Type: text/plain; charset=iso-8859-2\r\n\r\nDobr\xfd den\r\n" +
	"--b\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<b>Dobrý den</b>\r\n--b--\r\n" +
	"--a\r\nContent-Type: application/pdf\r\nContent-Transfer-Encoding: base64\r\n" +
	"Content-Disposition: attachment; filename*=utf-8''%C5%99%C3%ADjen.pdf\r\n\r\nMDEyMzQ1Njc4OWFiY2RlZg==\r\n" +
	"--a\r\nContent-Type: message/rfc822\r\n\r\nSubject: inner\r\n\r\nforwarded\r\n--a--\r\n"

func simple(subject string) string {
	return "From: bob@company.com\r\nTo: ada@company.com\r\nSubject: " + subject + "\r\n\r\nHello.\r\n"
}

// testMail exercises the methods of Mail on an empty mailbox.
func testMail(t *testing.T, mail Mail) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	day := time.Date(2026, 2, 2, 9, 0, 0, 0, time.UTC)
	add := func(folder, text string, flags ...mailstore.Flag) ID {
		t.Helper()
		day = day.Add(time.Hour)
		id, err := mail.Add(ctx, folder, NewMessage{Content: strings.NewReader(text), Size: int64(len(text)), Flags: flags, Received: day})
		check(err)
		return id
	}
	subjects := func(folder string, q Query) string {
		t.Helper()
		p, err := mail.Search(ctx, folder, q, 0, 10)
		check(err)
		var all []string
		for _, m := range p.Messages {
			all = append(all, m.Envelope.Subject)
		}
		return strings.Join(all, ",")
	}
	state, err := mail.Wait(ctx, 0)
	check(err)

	// Folders.
	check(mail.CreateFolder(ctx, "Projekty/Most"))
	check(mail.RenameFolder(ctx, "Projekty", "Projects"))
	check(mail.CreateFolder(ctx, "Old"))
	check(mail.DeleteFolder(ctx, "Old"))
	if err := mail.CreateFolder(ctx, "projects*"); !errors.Is(err, mailstore.ErrName) || UserMessage(err) == "" {
		t.Error(err)
	}
	if err := mail.DeleteFolder(ctx, "INBOX"); !errors.Is(err, mailstore.ErrHasInbox) {
		t.Error(err)
	}
	inboxNow := mailstore.ModSeq(0)
	list := func() string {
		t.Helper()
		folders, err := mail.Folders(ctx)
		check(err)
		var all []string
		for _, f := range folders {
			if f.Name == "INBOX" {
				inboxNow = f.ModSeq
			}
			all = append(all, fmt.Sprintf("%s%s %d/%d", f.Name, f.Use, f.Unread, f.Messages))
		}
		return strings.Join(all, ",")
	}
	if got := list(); got != `INBOX 0/0,Archive\Archive 0/0,Drafts\Drafts 0/0,Junk\Junk 0/0,`+
		`Projects 0/0,Projects/Most 0/0,Sent\Sent 0/0,Trash\Trash 0/0` {
		t.Error(got)
	}
	next, err := mail.Wait(ctx, state)
	check(err)
	if next == state {
		t.Error("the same state after folders were made")
	}

	// Wait returns when a message arrives.
	woken := make(chan uint64, 1)
	go func() {
		s, err := mail.Wait(ctx, next)
		if err != nil {
			t.Error(err)
		}
		woken <- s
	}()
	a := add("INBOX", invoiceMessage)
	if <-woken == next {
		t.Error("waiting ended without a change")
	}
	b, c := add("INBOX", simple("second"), mailstore.Seen), add("INBOX", simple("third"))
	if text := "Subject: x"; true {
		if _, err := mail.Add(ctx, "INBOX", NewMessage{Content: strings.NewReader(text), Size: 100}); err == nil {
			t.Error("half a message was kept")
		}
		if _, err := mail.Add(ctx, "Nowhere", NewMessage{Content: strings.NewReader(text)}); !errors.Is(err, mailstore.ErrNoFolder) {
			t.Error(err)
		}
		big := strings.NewReader("Subject: x\r\n\r\n" + strings.Repeat("x", 1<<20))
		if _, err := mail.Add(ctx, "INBOX", NewMessage{Content: big}); !errors.Is(err, mailstore.ErrQuota) {
			t.Error(err)
		}
	}

	// Changes.
	ch, err := mail.Changes(ctx, "INBOX", inboxNow)
	check(err)
	if !slices.Equal(ch.New, []ID{a, b, c}) || ch.Changed != nil || ch.Expunged != nil {
		t.Errorf("%+v", ch)
	}
	check(mail.SetFlags(ctx, []ID{a, {Folder: 7, UID: 7}}, mailstore.FlagsAdd, mailstore.Flagged, "work"))
	check(mail.Delete(ctx, []ID{c}))
	ch, err = mail.Changes(ctx, "INBOX", ch.ModSeq)
	check(err)
	if !slices.Equal(ch.Changed, []ID{a}) || !slices.Equal(ch.Expunged, []ID{c}) || ch.New != nil {
		t.Errorf("%+v", ch)
	}

	// Search.
	for _, x := range []struct {
		q    Query
		want string
	}{
		{Query{}, "second,Faktura za říjen"},
		{Query{Participants: []string{"kralova"}}, "Faktura za říjen"},
		{Query{Subject: []string{"ZA RIJEN"}}, "Faktura za říjen"},
		{Query{Text: []string{"dobry den", "faktura"}}, "Faktura za říjen"},
		{Query{Body: []string{"faktura"}}, ""},
		{Query{Since: day.Add(-90 * time.Minute), Before: day.Add(time.Hour)}, "second"},
		{Query{WithFlags: []mailstore.Flag{mailstore.Seen}}, "second"},
		{Query{WithoutFlags: []mailstore.Flag{"WORK"}}, "second"},
		{Query{LargerThanBytes: 500}, "Faktura za říjen"},
		{Query{HasAttachments: true}, "Faktura za říjen"},
		{Query{Not: []Query{{HasAttachments: true}}}, "second"},
		{Query{Or: [][2]Query{{{Subject: []string{"second"}}, {Participants: []string{"eva@"}}}}}, "second,Faktura za říjen"},
		{Query{Fields: []Field{{"message-id", ""}}}, "Faktura za říjen"},
	} {
		if got := subjects("INBOX", x.q); got != x.want {
			t.Errorf("%+v: %q, want %q", x.q, got, x.want)
		}
	}
	if _, err := mail.Search(ctx, "INBOX", Query{Text: make([]string, MaxSearchKeys)}, 0, 1); !errors.Is(err, ErrTooManyKeys) {
		t.Error(err)
	}
	if p, err := mail.Search(ctx, "", Query{}, 1, 1); err != nil || len(p.Messages) != 1 || p.HasMore || p.Messages[0].ID != a {
		t.Errorf("%+v %v", p, err)
	}
	if p, err := mail.Search(ctx, "", Query{}, 0, 1); err != nil || len(p.Messages) != 1 || !p.HasMore || p.Messages[0].ID != b {
		t.Errorf("%+v %v", p, err)
	}

	// One message and its parts.
	m, err := mail.Message(ctx, a)
	check(err)
	if !m.HasFlag(mailstore.Flagged) || !m.HasAttachments || m.Folder != "INBOX" ||
		m.Envelope.From[0].Name != "Eva Králová" || m.Header[0].Value != "Eva Králová <eva@company.com>" {
		t.Errorf("%+v", m)
	}
	var parts []string
	var walk func(p *Part)
	walk = func(p *Part) {
		parts = append(parts, strings.TrimSpace(fmt.Sprintf("%s %s %s", p.Number, p.Type, p.Name)))
		for i := range p.Parts {
			walk(&p.Parts[i])
		}
	}
	walk(m.Body)
	if want := []string{"multipart/mixed", "1 multipart/alternative", "1.1 text/plain", "1.2 text/html",
		"2 application/pdf říjen.pdf", "3 message/rfc822", "3.1 text/plain"}; !slices.Equal(parts, want) {
		t.Errorf("%q", parts)
	}
	for number, want := range map[string]string{"1.1": "Dobrý den", "1.2": "<b>Dobrý den</b>", "3.1": "forwarded"} {
		r, err := mail.Text(ctx, a, number)
		check(err)
		text, err := io.ReadAll(r)
		check(errors.Join(err, r.Close()))
		if string(text) != want {
			t.Errorf("%s: %q", number, text)
		}
	}
	if _, err := mail.Text(ctx, a, "2"); !errors.Is(err, ErrNoPart) {
		t.Error(err)
	}
	for number, want := range map[string]string{"2": "0123456789abcdef", "": invoiceMessage, "1.1": "Dobr\xfd den"} {
		r, err := mail.Open(ctx, a, number)
		check(err)
		size, err := r.Seek(0, io.SeekEnd)
		check(err)
		if size != int64(len(want)) {
			t.Errorf("%s: %d bytes, want %d", number, size, len(want))
		}
		for _, at := range []int64{0, 5, size, 2} {
			_, err := r.Seek(at, io.SeekStart)
			check(err)
			text, err := io.ReadAll(r)
			check(err)
			if string(text) != want[at:] {
				t.Errorf("%s from %d on: %q", number, at, text)
			}
		}
		check(r.Close())
	}
	for _, number := range []string{"4", "1.x", "2.2", "0"} {
		if _, err := mail.Open(ctx, a, number); !errors.Is(err, ErrNoPart) {
			t.Errorf("%s: %v", number, err)
		}
	}
	if _, err := mail.Message(ctx, c); !errors.Is(err, mailstore.ErrExpunged) {
		t.Error(err)
	}

	// A conversation spans folders. A message that is in two of them is returned once.
	threaded := func(id, to string) string {
		return "Message-ID: <" + id + "@company.com>\r\n" + to + "Subject: " + id + "\r\n\r\nHello.\r\n"
	}
	deleted := add("Trash", threaded("t4", "References: <t1@company.com>\r\n"))
	answer := add("Archive", threaded("t2", "In-Reply-To: <t1@company.com>\r\n"))
	mine := add("Sent", threaded("t3", "References: <t0@company.com>\r\n <t2@company.com>\r\n"))
	question := add("Projects/Most", threaded("t1", ""))
	twice := add("Sent", threaded("t1", ""))
	for asked, want := range map[ID][]ID{answer: {answer, mine, question}, twice: {answer, mine, twice}, b: {b}} {
		ms, err := mail.Conversation(ctx, asked)
		check(err)
		var got []ID
		for _, m := range ms {
			got = append(got, m.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("conversation of %v: %v, want %v", asked, got, want)
		}
	}
	if _, err := mail.Conversation(ctx, c); !errors.Is(err, mailstore.ErrExpunged) {
		t.Error(err)
	}
	// A summary counts the whole conversation and lists its messages in the folder.
	check(mail.SetFlags(ctx, []ID{mine}, mailstore.FlagsAdd, mailstore.Seen))
	summaries, err := mail.ConversationSummaries(ctx, []ID{twice, mine, c})
	check(err)
	sent := ConversationSummary{Messages: 3, InFolder: []ID{twice, mine}, Unread: true,
		Refs: []Ref{fetchMessage(t, mail, twice).Ref(), fetchMessage(t, mail, mine).Ref()}}
	if !reflect.DeepEqual(summaries, []ConversationSummary{sent, sent, {}}) {
		t.Errorf("outlines: %+v", summaries)
	}
	check(mail.Delete(ctx, []ID{deleted, answer, mine, question, twice}))

	// Moving, including to a special-use folder that does not exist yet.
	check(mail.DeleteFolder(ctx, "Junk"))
	junk, err := mail.Move(ctx, []ID{b}, string(mailstore.Junk))
	check(err)
	if got := subjects("Junk", Query{}) + "/" + subjects("", Query{}); got != "second/Faktura za říjen" {
		t.Error(got)
	}
	back, err := mail.Move(ctx, junk, "inbox")
	check(err)
	copies, err := mail.Copy(ctx, append(back, a), "Projects/Most")
	check(err)
	ms, err := mail.Messages(ctx, []ID{copies[0], back[0], junk[0], copies[1]})
	if err != nil || len(ms) != 3 || ms[0].ID != copies[0] || ms[1].Folder != "INBOX" {
		t.Errorf("%+v %v", ms, err)
	}

	// A draft replaces its previous version.
	draft := ID{}
	for i := range 3 {
		draft, err = mail.SaveDraft(ctx, NewMessage{Content: strings.NewReader(simple(fmt.Sprint("draft ", i)))}, draft)
		check(err)
	}
	if got := subjects(`\Drafts`, Query{WithFlags: []mailstore.Flag{mailstore.Draft, mailstore.Seen}}); got != "draft 2" {
		t.Error(got)
	}
	check(mail.Delete(ctx, []ID{draft}))
	_, err = mail.SaveDraft(ctx, NewMessage{Content: strings.NewReader(simple("again"))}, draft)
	check(err)
	if got := list(); got != `INBOX 1/2,Archive\Archive 0/0,Drafts\Drafts 0/1,Junk\Junk 0/0,`+
		`Projects 0/0,Projects/Most 1/2,Sent\Sent 0/0,Trash\Trash 0/0` {
		t.Error(got)
	}

	limited, cancel := context.WithCancel(ctx)
	cancel()
	now, err := mail.Wait(ctx, 0)
	check(err)
	if _, err := mail.Wait(limited, now); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
