package templates

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
)

// newMailboxes returns a function that opens mailbox n of one store.
func newMailboxes(t *testing.T) func(n byte) access.Mail {
	journal := journaltest.NewDisk(t).Open(t)
	mailboxes := mailstore.New(journal, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	must(t, journal.Start(t.Context()))
	t.Cleanup(mailboxes.Close)
	store := access.New(access.Deps{OpenMailbox: mailboxes.Mailbox, NewDraft: journal.NewDraft, WaitForSpace: journal.Admit})
	return func(n byte) access.Mail {
		must(t, mailboxes.Create(t.Context(), mesh.MailboxID{0: n}, 0))
		mail, err := store.Mailbox(mesh.MailboxID{0: n})
		must(t, err)
		return mail
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func change(name, text string, replaces ...access.Ref) Change {
	return Change{Name: name, Content: compose.Draft{From: "anna@company.test", Subject: "Offer", Text: text}, Replaces: replaces,
		Date: time.Now(), MaxMessageBytes: 10_000}
}

func wantNames(t *testing.T, b Mailbox, want string) []Summary {
	t.Helper()
	all, _, err := b.List(t.Context())
	must(t, err)
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	if got := strings.Join(names, "|"); got != want {
		t.Fatalf("templates %q, want %q", got, want)
	}
	return all
}

// add stores a message as a mail client does.
func add(t *testing.T, b Mailbox, message string) {
	t.Helper()
	_, err := b.Mail.Add(t.Context(), Folder, access.NewMessage{Content: strings.NewReader(strings.ReplaceAll(message, "\n", "\r\n"))})
	must(t, err)
}

func TestNamesSurviveStorage(t *testing.T) {
	b := Mailbox{Mail: newMailboxes(t)(1)}
	for typed, want := range map[string]string{
		"Žádost o cenovou nabídku": "", "=?utf-8?q?x?=": "", "<b>&": "", strings.Repeat("😀", MaxNameChars): "",
		" a\r\nBcc: b@c\x00 ": "a Bcc: b@c",
	} {
		if want == "" {
			want = typed
		}
		if got, err := b.Save(t.Context(), change(typed, "Hello")); err != nil || got.Name != want {
			t.Errorf("%q is stored as %q, %v", typed, got.Name, err)
		}
	}
}

func TestStoredFormat(t *testing.T) {
	const field = "X-Template-Name: =?utf-8?b?UHJpY2UgbGk=?=\r\n =?utf-8?b?c3Q=?=\r\n"
	if got := string(encodeName("Price list")); got != field {
		t.Errorf("the name is written as %q", got)
	}
	b := Mailbox{Mail: newMailboxes(t)(1)}
	must(t, b.Mail.CreateFolder(t.Context(), "Templates"))
	add(t, b, strings.ReplaceAll(field, "\r", "")+"Subject: Offer\n\nHello\n")
	add(t, b, "Subject: From a mail client\n\nHello\n")
	add(t, b, "Received: from mx.example.net\nSubject: Filed mail\n\nHello\n")
	wantNames(t, b, "From a mail client|Price list")
}

func TestOverwrite(t *testing.T) {
	ctx, b := t.Context(), Mailbox{Mail: newMailboxes(t)(1)}
	wantNames(t, b, "")
	must(t, b.Mail.CreateFolder(ctx, Folder))
	add(t, b, "To: team@company.test\nSubject: Report\n\nFirst\n")
	_, err := b.Save(ctx, change("REPORT", "Second"))
	exists, ok := errors.AsType[*ExistsError](err)
	if !ok {
		t.Fatalf("saving under a name that is taken: %v", err)
	}
	c := change("Weekly report", "Second", exists.Ref)
	c.KeepsSubject = true
	_, err = b.Save(ctx, c)
	must(t, err)
	got, err := Load(ctx, b.Mail, wantNames(t, b, "Weekly report")[0].Ref)
	must(t, err)
	d := compose.Draft{Text: "\n\n-- \nAnna\n"}
	if got.Apply(&d); d.To != "team@company.test" || d.Subject != "Report" || d.Text != "Second\n\n-- \nAnna\n" {
		t.Errorf("the new message is %+v", d)
	}
	if _, err := Load(ctx, b.Mail, exists.Ref); !errors.Is(err, ErrNotFound) {
		t.Errorf("loading the old version: %v", err)
	}
	if trash, err := b.Mail.Search(ctx, string(mailstore.Trash), access.Query{}, 0, 10); err != nil || len(trash.Messages) != 1 {
		t.Errorf("Trash has %d messages, want the old version: %v", len(trash.Messages), err)
	}
	_, err = b.Save(ctx, change("Weekly report", "Third", exists.Ref))
	if _, ok := errors.AsType[*ExistsError](err); !ok {
		t.Errorf("overwriting a version that the user has not seen: %v", err)
	}
}

func TestLimits(t *testing.T) {
	ctx, b := t.Context(), Mailbox{Mail: newMailboxes(t)(1)}
	for _, c := range []struct {
		change Change
		want   error
	}{
		{change(" ", "Hello"), ErrInvalidName},
		{change(strings.Repeat("x", MaxNameChars+1), "Hello"), ErrInvalidName},
		{Change{Name: "Empty"}, ErrEmpty},
		{change("Long", strings.Repeat("x", MaxTextBytes)), ErrTextTooLong},
	} {
		if _, err := b.Save(ctx, c.change); !errors.Is(err, c.want) {
			t.Errorf("got %v, want %v", err, c.want)
		}
	}
	_, err := b.Save(ctx, change("Large", strings.Repeat("x", 20_000)))
	if _, ok := errors.AsType[*compose.TooLargeError](err); !ok {
		t.Errorf("a template above the message size limit: %v", err)
	}
	for i := range MaxPerMailbox - 1 {
		add(t, b, fmt.Sprintf("Subject: %d\n\nHello\n", i))
	}
	last, err := b.Save(ctx, change("Last", "Hello"))
	must(t, err)
	if _, err := b.Save(ctx, change("One more", "Hello")); !errors.Is(err, ErrTooMany) {
		t.Errorf("got %v, want %v", err, ErrTooMany)
	}
	_, err = b.Save(ctx, change("Last", "Changed", last.Ref))
	must(t, err)
	add(t, b, "Subject: From a mail client\n\nHello\n")
	if all, hasMore, err := b.List(ctx); err != nil || len(all) != MaxPerMailbox || !hasMore {
		t.Errorf("%d templates, more: %v, %v", len(all), hasMore, err)
	}
}

func TestSharedMailboxAccess(t *testing.T) {
	ctx, open := t.Context(), newMailboxes(t)
	own, shared := open(1), open(2)
	mount := func(mail access.Mail, err error) Mailbox {
		return Mailbox{Shared: "Shared/info", Mail: access.Join(own, []access.MountedMailbox{{Name: "Shared/info", Number: 7,
			Open:    func(context.Context) (access.Mail, error) { return mail, err },
			Folders: func(context.Context) []access.Folder { return nil }}})}
	}
	saved, err := mount(shared, nil).Save(ctx, change("Hours", "Nine to five"))
	must(t, err)
	wantNames(t, Mailbox{Mail: own}, "")

	reader := mount(access.ReadOnly(shared), nil)
	if got, err := Load(ctx, reader.Mail, wantNames(t, reader, "Hours")[0].Ref); err != nil || got.Text != "Nine to five" {
		t.Errorf("a reader loads %+v, %v", got, err)
	}
	for _, c := range []Change{change("New", "Hello"), change("Hours", "Never", saved.Ref)} {
		if _, err := reader.Save(ctx, c); !errors.Is(err, access.ErrForbidden) {
			t.Errorf("a reader saves %s: %v", c.Name, err)
		}
	}

	offline := errors.New("office is unreachable")
	unreachable := mount(nil, offline)
	if _, _, err := unreachable.List(ctx); !errors.Is(err, offline) {
		t.Errorf("an unreachable mailbox must not look empty: %v", err)
	}
	mine, err := Mailbox{Mail: unreachable.Mail}.Save(ctx, change("Mine", "Hello"))
	must(t, err)
	_, err = Load(ctx, unreachable.Mail, mine.Ref)
	must(t, err)

	if _, err := Load(ctx, mount(nil, access.ErrForbidden).Mail, saved.Ref); !errors.Is(err, ErrNotFound) {
		t.Errorf("a former member loads the template: %v", err)
	}
}
