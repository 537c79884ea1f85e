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
	"posthouse/mailstore/labels"
)

// owner is a mailbox in which some folders are granted to a colleague.
type owner struct {
	*Mailbox
	t      *testing.T
	grants []Grant
	to     *GrantedMailbox
}

func newOwner(t *testing.T) *owner {
	store, id, _ := newStore(t, 1<<20)
	box, err := store.Mailbox(id)
	if err != nil {
		t.Fatal(err)
	}
	o := &owner{Mailbox: box, t: t}
	o.to = box.WithGrants(func() []Grant { return o.grants })
	return o
}

func (o *owner) check(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// put creates a folder with one message.
func (o *owner) put(folder string) ID {
	o.t.Helper()
	if err := o.CreateFolder(o.t.Context(), folder); err != nil && !errors.Is(err, mailstore.ErrExists) {
		o.t.Fatal(err)
	}
	id, err := o.Add(o.t.Context(), folder, NewMessage{Content: strings.NewReader(
		"From: bob@company.com\r\nTo: ada@company.com\r\nSubject: in " + folder + "\r\nReferences: <one@talk>\r\n\r\nHello.\r\n")})
	o.check(err)
	return id
}

func (o *owner) grant(folder string, writes bool) {
	o.t.Helper()
	f, err := o.open(folder)
	o.check(err)
	o.grants = append(o.grants, Grant{Folder: f.validity, Name: folder, CanWrite: writes})
}

// visibleFolders lists the folders that the colleague sees.
func (o *owner) visibleFolders() string {
	o.t.Helper()
	all, err := o.to.Folders(o.t.Context())
	o.check(err)
	var out []string
	for _, f := range all {
		out = append(out, fmt.Sprintf("%s%s %d", f.Name, f.Use, f.Messages))
	}
	return strings.Join(out, ", ")
}

// snapshot describes the whole mailbox as its owner sees it.
func (o *owner) snapshot() string {
	o.t.Helper()
	all, err := o.Folders(o.t.Context())
	o.check(err)
	p, err := o.Search(o.t.Context(), "", Query{}, 0, 100)
	o.check(err)
	return fmt.Sprint(all, p.Messages)
}

// TestNoMethodEscapesGrants calls each method of Mail on a folder that is not granted. It fails for
// a new method until that has a case here.
func TestNoMethodEscapesGrants(t *testing.T) {
	o := newOwner(t)
	secret, open := o.put("Private/Salary"), o.put("Projects")
	o.grant("Projects", true)
	new := func() NewMessage { return NewMessage{Content: strings.NewReader(simple("x"))} }
	both := []ID{secret, open}
	found := func(ms []Message, err error) error {
		if err == nil && !slices.ContainsFunc(ms, func(m Message) bool { return m.ID != open }) {
			err = errors.New("nothing else")
		}
		return err
	}
	// Each case returns an error if it neither found nor changed anything.
	tries := map[string]func(ctx context.Context, m Mail, folder string) error{
		"Folders": func(ctx context.Context, m Mail, _ string) error {
			all, err := m.Folders(ctx)
			if len(all) == 1 && all[0].Name == "Projects" {
				return errors.New("nothing else")
			}
			return err
		},
		"CreateFolder": func(ctx context.Context, m Mail, folder string) error { return m.CreateFolder(ctx, folder+"/New") },
		"RenameFolder": func(ctx context.Context, m Mail, folder string) error {
			o.check(o.CreateFolder(ctx, "Projects/Below"))
			defer func() { o.check(o.DeleteFolder(ctx, "Projects/Below")) }()
			return errors.Join(m.RenameFolder(ctx, "Projects/Below", folder+"/New"), m.RenameFolder(ctx, folder, "Projects/New"))
		},
		"DeleteFolder": func(ctx context.Context, m Mail, folder string) error { return m.DeleteFolder(ctx, folder) },
		"Search": func(ctx context.Context, m Mail, folder string) error {
			p, err := m.Search(ctx, "", Query{Text: []string{"Hello"}}, 0, 10)
			if err = found(p.Messages, err); err == nil {
				return nil
			}
			p, err = m.Search(ctx, folder, Query{}, 0, 10)
			return found(p.Messages, err)
		},
		"SearchIDs": func(ctx context.Context, m Mail, folder string) error {
			all, err := m.SearchIDs(ctx, "", Query{}, 10)
			if o.check(err); len(all) != 1 || all[0].ID != open {
				return nil
			}
			_, err = m.SearchIDs(ctx, folder, Query{}, 10)
			return err
		},
		"Locate": func(ctx context.Context, m Mail, _ string) error {
			id := fetchMessage(t, o, secret).StableID
			all, err := m.Locate(ctx, []Ref{{ID: secret}, {secret, id}, {open, id}})
			if o.check(err); len(slices.Concat(all...)) == 0 {
				return errors.New("nothing else")
			}
			return nil
		},
		"Conversation": func(ctx context.Context, m Mail, _ string) error {
			if ms, err := m.Conversation(ctx, open); found(ms, err) == nil {
				return nil
			}
			return found(m.Conversation(ctx, secret))
		},
		"ConversationSummaries": func(ctx context.Context, m Mail, _ string) error {
			a, err := m.ConversationSummaries(ctx, []ID{secret, open})
			o.check(err)
			b, err := m.ConversationSummaries(ctx, []ID{open})
			if err == nil && a[0].Messages+a[1].Messages+b[0].Messages == 1 {
				err = errors.New("the one message that is granted")
			}
			return err
		},
		"Messages": func(ctx context.Context, m Mail, _ string) error { return found(m.Messages(ctx, both)) },
		"Message":  func(ctx context.Context, m Mail, _ string) error { _, err := m.Message(ctx, secret); return err },
		"Open":     func(ctx context.Context, m Mail, _ string) error { _, err := m.Open(ctx, secret, ""); return err },
		"Text":     func(ctx context.Context, m Mail, _ string) error { _, err := m.Text(ctx, secret, "1"); return err },
		"SetFlags": func(ctx context.Context, m Mail, _ string) error {
			return errors.Join(m.SetFlags(ctx, []ID{secret}, mailstore.FlagsAdd, mailstore.Seen), errors.New("it was left out"))
		},
		"Move": func(ctx context.Context, m Mail, folder string) error {
			got, err := m.Move(ctx, []ID{secret}, "Projects")
			if len(got) > 0 || err != nil {
				return err
			}
			_, err = m.Move(ctx, []ID{open}, folder)
			return err
		},
		"Copy": func(ctx context.Context, m Mail, folder string) error {
			got, err := m.Copy(ctx, []ID{secret}, "Projects")
			if len(got) > 0 || err != nil {
				return err
			}
			_, err = m.Copy(ctx, []ID{open}, folder)
			return err
		},
		"Delete": func(ctx context.Context, m Mail, _ string) error {
			return errors.Join(m.Delete(ctx, []ID{secret}), errors.New("it was left out"))
		},
		"Add": func(ctx context.Context, m Mail, folder string) error {
			_, err := m.Add(ctx, folder, new())
			return err
		},
		"SaveDraft": func(ctx context.Context, m Mail, _ string) error {
			_, first := m.SaveDraft(ctx, new(), ID{})
			_, err := m.SaveDraft(ctx, new(), secret)
			if first == nil {
				return nil
			}
			return err
		},
		"ChangeLabel": func(ctx context.Context, m Mail, folder string) error {
			_, err := m.ChangeLabel(ctx, folder, labels.Label{Name: "VIP"})
			return err
		},
		"Changes": func(ctx context.Context, m Mail, folder string) error {
			_, err := m.Changes(ctx, folder, 0)
			return err
		},
		"Wait": func(ctx context.Context, m Mail, _ string) error {
			state, err := m.Wait(ctx, 0)
			o.check(err)
			o.check(o.SetFlags(ctx, []ID{secret}, mailstore.FlagsAdd, mailstore.Flagged))
			defer func() { o.check(o.SetFlags(ctx, []ID{secret}, mailstore.FlagsRemove, mailstore.Flagged)) }()
			limited, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			defer cancel()
			_, err = m.Wait(limited, state)
			return err
		},
	}
	count := func() int {
		p, err := o.Search(t.Context(), "", Query{}, 0, 100)
		o.check(err)
		return len(p.Messages)
	}
	had := count()
	for m := range reflect.TypeFor[Mail]().Methods() {
		try, ok := tries[m.Name]
		if !ok {
			t.Errorf("%s needs a case in this test", m.Name)
			continue
		}
		for _, folder := range []string{"Private/Salary", "Private", "INBOX", `\Trash`, `\Drafts`} {
			if err := try(t.Context(), o.to, folder); err == nil {
				t.Errorf("%s leads to %s", m.Name, folder)
			}
		}
	}
	if now := count(); now != had || o.visibleFolders() != "Projects 1" {
		t.Errorf("%d messages, before %d; she sees %s", now, had, o.visibleFolders())
	}
}

func TestReadOnlyGrantAllowsNoChange(t *testing.T) {
	o := newOwner(t)
	id := o.put("Projects")
	o.put("Projects/Bridge")
	o.grant("Projects", false)
	ctx, m, was := t.Context(), o.to, o.snapshot()
	text, err := m.Open(ctx, id, "")
	o.check(err)
	if b, err := io.ReadAll(text); err != nil || !strings.Contains(string(b), "Hello.") {
		t.Errorf("%q, %v", b, err)
	}
	text.Close()
	ids := []ID{id}
	_, moved := m.Move(ctx, ids, "Projects/Bridge")
	_, copied := m.Copy(ctx, ids, "Projects/Bridge")
	_, added := m.Add(ctx, "Projects", NewMessage{Content: strings.NewReader(simple("x"))})
	_, saved := m.SaveDraft(ctx, NewMessage{Content: strings.NewReader(simple("x"))}, id)
	for doing, err := range map[string]error{
		"move": moved, "copy": copied, "add": added, "save": saved, "delete": m.Delete(ctx, ids),
		"flag": m.SetFlags(ctx, ids, mailstore.FlagsAdd, mailstore.Seen), "create": m.CreateFolder(ctx, "Projects/New"),
		"rename": m.RenameFolder(ctx, "Projects/Bridge", "Projects/New"), "remove": m.DeleteFolder(ctx, "Projects/Bridge"),
	} {
		if !errors.Is(err, ErrForbidden) {
			t.Errorf("%s: %v", doing, err)
		}
	}
	if all, err := m.Folders(ctx); err != nil || len(all) != 2 || !all[0].ReadOnly {
		t.Errorf("%v, %v", all, err)
	}
	if now := o.snapshot(); now != was {
		t.Errorf("%s became %s", was, now)
	}
}

func TestAGrantFollowsTheFolder(t *testing.T) {
	o := newOwner(t)
	ctx := t.Context()
	for _, f := range []string{"Work/Projects", "Work/Projects/Bridge", "Work/Other", "Old/Projects"} {
		o.put(f)
	}
	o.check(o.Box.CreateFolder(ctx, "Work/Projects/Papers", mailstore.Junk))
	o.grant("Work/Projects", true)
	for _, x := range []struct {
		doing string
		do    func() error
		want  string
	}{
		{"granted", func() error { return nil }, "Projects 1, Projects/Bridge 1"},
		{"moved and renamed", func() error { return o.RenameFolder(ctx, "Work/Projects", "Most") }, "Most 1, Most/Bridge 1"},
		{"another one takes its name", func() error { return o.RenameFolder(ctx, "Work/Other", "Work/Projects") }, "Most 1, Most/Bridge 1"},
		{"in the trash", func() error { return o.RenameFolder(ctx, "Most", "Trash/Most") }, ""},
		{"and back", func() error { return o.RenameFolder(ctx, "Trash/Most", "Projects") }, "Projects 1, Projects/Bridge 1"},
		{"a folder below changes a name", func() error { return o.to.RenameFolder(ctx, "Projects/Bridge", "Projects/Most") },
			"Projects 1, Projects/Most 1"},
		{"a second one of that name", func() error { o.grant("Old/Projects", false); return nil }, "Projects 1, Projects 2 1, Projects/Most 1"},
		{"the inbox, without those below it", func() error { o.put("INBOX/Below"); o.grant("INBOX", false); return nil },
			"INBOX 0, Projects 1, Projects 2 1, Projects/Most 1"},
		{"removed", func() error { return o.DeleteFolder(ctx, "Projects") }, "INBOX 0, Projects 1"},
		{"made anew", func() error { return o.CreateFolder(ctx, "Projects") }, "INBOX 0, Projects 1"},
		{"not granted any more", func() error { o.grants = nil; return nil }, ""},
	} {
		o.check(x.do())
		if got := o.visibleFolders(); got != x.want {
			t.Errorf("%s: she sees %q, want %q", x.doing, got, x.want)
		}
	}
}
