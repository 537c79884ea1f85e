package compose

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"posthouse/mailstore/access"
)

// interruptedMail saves a draft but reports an error, which leaves the same state as a crash before
// the row is written.
type interruptedMail struct{ access.Mail }

func (m interruptedMail) SaveDraft(ctx context.Context, message access.NewMessage, replaces access.ID) (access.ID, error) {
	_, err := m.Mail.SaveDraft(ctx, message, replaces)
	return access.ID{}, errors.Join(err, io.ErrUnexpectedEOF)
}

func TestRetryOfInterruptedSaveIsNoConflict(t *testing.T) {
	for name, earlierTexts := range map[string][]string{"first save": nil, "row is ahead": {"One", "Two"}} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			editor := f.newTab("a", offer())
			editor.Draft.IsPlain = true
			for _, text := range earlierTexts {
				editor.Draft.Text = text
				editor.save(Autosave)
			}
			editor.Draft.Text = "Three"
			edit, account := editor.Edit, *f.Account
			edit.Reason, account.Mail = Close, interruptedMail{f.Mail}
			if _, err := f.store.Save(t.Context(), &account, edit); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("the interrupted save returned %v", err)
			}
			if editor.save(Close).IsCopy || editor.save(Send).IsCopy {
				t.Error("the tab conflicts with its own request")
			}
			f.wantDrafts(draftsFolder, "Three")
		})
	}
}

// canceledMail cancels the request while a draft is being synced. Like the journal, it then stores the
// message, but stops waiting for the result if its context has ended.
type canceledMail struct {
	access.Mail
	cancel context.CancelFunc
}

func (m canceledMail) SaveDraft(ctx context.Context, message access.NewMessage, replaces access.ID) (access.ID, error) {
	id, err := m.Mail.SaveDraft(ctx, message, replaces)
	m.cancel()
	return id, errors.Join(err, ctx.Err())
}

func TestRemovingAFileDuringItsUploadIsNoConflict(t *testing.T) {
	f := newFixture(t)
	editor := f.newTab("a", offer())
	editor.save(Autosave)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	edit, account := editor.Edit, *f.Account
	edit.Uploads, account.Mail = uploadsOf(&Upload{Name: "wrong.txt", Content: strings.NewReader("wrong")}), canceledMail{f.Mail, cancel}
	f.store.Save(ctx, &account, edit) // the editor never sees the response
	editor.Draft.Text = "Without the file"
	if editor.save(Close).IsCopy {
		t.Error("the tab conflicts with its own request")
	}
	f.wantDrafts(draftsFolder, "Without the file")
}
