package webmail

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// actionTest is a mailbox with the folders Plans and Bills, and a user who presses buttons.
type actionTest struct {
	*formClient
	t    *testing.T
	mail *observedMail
}

// observedMail counts the envelopes that are loaded, and can make moves fail.
type observedMail struct {
	access.Mail
	envelopes   atomic.Int64
	isUnmovable atomic.Bool
}

func (m *observedMail) Search(ctx context.Context, folder string, q access.Query, skip, limit int) (access.Page, error) {
	page, err := m.Mail.Search(ctx, folder, q, skip, limit)
	m.envelopes.Add(int64(len(page.Messages)))
	return page, err
}

func (m *observedMail) Messages(ctx context.Context, ids []access.ID) ([]access.Message, error) {
	m.envelopes.Add(int64(len(ids)))
	return m.Mail.Messages(ctx, ids)
}

func (m *observedMail) Move(ctx context.Context, ids []access.ID, to string) ([]access.ID, error) {
	if m.isUnmovable.Load() {
		return nil, errors.New("the office is unreachable")
	}
	return m.Mail.Move(ctx, ids, to)
}

func newActionTest(t *testing.T) *actionTest {
	x := &actionTest{t: t, mail: &observedMail{}}
	server, mail, _ := newWebmail(t, func(d *fakes) {
		d.Mail = func(context.Context, portal.User) (access.Mail, error) { return x.mail, nil }
	})
	x.formClient, x.mail.Mail = newFormClient(t, server), mail
	x.check(errors.Join(mail.CreateFolder(t.Context(), "Plans"), mail.CreateFolder(t.Context(), "Bills")))
	return x
}

func (x *actionTest) check(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// add stores a message. Messages with the same subject are copies of each other.
func (x *actionTest) add(folder, subject string, flags ...mailstore.Flag) access.Ref {
	x.t.Helper()
	id, err := x.mail.Add(x.t.Context(), folder, access.NewMessage{
		Content: strings.NewReader("Subject: " + subject + "\r\n\r\nHello.\r\n"), Flags: flags, Received: time.Unix(1_700_000_000, 0),
	})
	x.check(err)
	m, err := x.mail.Message(x.t.Context(), id)
	x.check(err)
	return m.Ref()
}

// moveElsewhere moves a message as a mail client would.
func (x *actionTest) moveElsewhere(from, subject, to string) {
	x.t.Helper()
	_, err := x.mail.Move(x.t.Context(), idsOf(x.find(from, subject)), to)
	x.check(err)
}

func (x *actionTest) find(folder, subject string) []access.Entry {
	x.t.Helper()
	found, err := x.mail.SearchIDs(x.t.Context(), folder, access.Query{Subject: []string{subject}}, 1000)
	x.check(err)
	return found
}

// act presses a button for one row of the list, and returns the undo token.
func (x *actionTest) act(action string, row ...access.Ref) string {
	x.t.Helper()
	x.press("/webmail/act", "do", action, "id", strings.Trim(fmt.Sprint(row), "[]"), "back", "/webmail")
	return x.url.Query().Get("did")
}

func (x *actionTest) undoToken(token string) {
	x.t.Helper()
	x.press("/webmail/act", "do", "undo", "did", token, "back", "/webmail")
}

// want checks the subjects in all folders that are not empty.
func (x *actionTest) want(want string) {
	x.t.Helper()
	folders, err := x.mail.Folders(x.t.Context())
	x.check(err)
	var got []string
	for _, f := range folders {
		if f.Messages > 0 {
			got = append(got, fmt.Sprint(f.Name, slices.Sorted(slices.Values(subjects(x.t, x.mail, f.Name)))))
		}
	}
	if got := strings.Join(got, " "); got != want {
		x.t.Errorf("got %s, want %s", got, want)
	}
}

func TestActionsNeverChangeAnotherMessage(t *testing.T) {
	x := newActionTest(t)
	deleted, other := x.add(inbox, "a"), x.add(inbox, "b")
	x.add("Plans", "a")
	x.check(x.mail.Delete(t.Context(), []access.ID{deleted.ID}))
	for _, action := range []string{"archive", "delete", "erase"} {
		for _, ref := range []access.Ref{deleted, {ID: other.ID, StableID: deleted.StableID}} {
			x.act(action, ref)
			x.wantText("1 message had already been moved or deleted.")
			x.want("INBOX[b] Plans[a]")
		}
	}
}

func TestActionsOnAStalePage(t *testing.T) {
	x := newActionTest(t)
	filed, returned := x.add(inbox, "a"), x.add(inbox, "b")
	x.moveElsewhere(inbox, "a", "Plans")
	x.undoToken(x.act("archive", returned))
	x.act("read", filed, returned)
	x.wantText("2 messages marked as read")
	x.act("delete", filed, returned)
	x.wantText("1 message deleted. 1 message had already been moved or deleted.")
	x.want("Plans[a] Trash[b]")
}

func TestActionOnAConversationLeavesItsDraft(t *testing.T) {
	for action, want := range map[string]string{"archive": "Archive[a] Drafts[b]", "delete": "Drafts[b] Trash[a]", "erase": "Drafts[b]"} {
		x := newActionTest(t)
		message, draft := x.add(inbox, "a"), x.add("Drafts", "b", mailstore.Draft)
		x.act(action, draft, message)
		x.wantText("1 draft was left in Drafts.")
		x.want(want)
		if x.act(action, draft); len(x.find("Drafts", "b")) > 0 {
			t.Errorf("%s left a draft that was selected alone", action)
		}
	}
}

func TestUndoFollowsMessagesAndFolders(t *testing.T) {
	x := newActionTest(t)
	a, b := x.add("Plans", "a"), x.add("Plans", "b")
	x.add(inbox, "a")
	token := x.act("archive", b, a)
	x.moveElsewhere("Archive", "a", "Bills")
	x.check(x.mail.RenameFolder(t.Context(), "Plans", "Ideas"))
	x.mail.isUnmovable.Store(true)
	x.undoToken(token)
	x.want("INBOX[a] Archive[b] Bills[a]")
	x.mail.isUnmovable.Store(false)
	x.undoToken(token)
	x.want("INBOX[a] Ideas[a b]")
}

func TestUndoLeavesOlderCopies(t *testing.T) {
	x := newActionTest(t)
	x.add("Plans", "a")
	token := x.act("archive", x.add(inbox, "a"), x.add(inbox, "b"))
	x.check(x.mail.Delete(t.Context(), idsOf(x.find("Archive", "a"))))
	x.undoToken(token)
	x.wantText("Some messages were not moved back")
	x.want("INBOX[b] Plans[a]")
}

func TestUndoOfFlagsFollowsAMessage(t *testing.T) {
	x := newActionTest(t)
	eva := sharing.AssignedTo.Flag("eva@company.test")
	ref := access.Ref{ID: x.add(inbox, "a", eva).ID} // as in a page of the release
	flagged := x.act("flag", ref)
	x.press("/webmail/act", "assign", "petr@company.test", "id", ref.String(), "back", "/webmail")
	assigned := x.url.Query().Get("did")
	x.moveElsewhere(inbox, "a", "Plans")
	if got := x.find("Plans", "a")[0].Flags; !slices.Equal(got, []mailstore.Flag{mailstore.Flagged, "for:petr@company.test"}) {
		t.Errorf("before undo: %q", got)
	}
	x.undoToken(flagged)
	x.undoToken(assigned)
	if got := x.find("Plans", "a")[0].Flags; !slices.Equal(got, []mailstore.Flag{eva}) {
		t.Errorf("after undo: %q", got)
	}
}

func TestUndoOfARestoreRemembersTheOrigin(t *testing.T) {
	x := newActionTest(t)
	x.act("delete", x.add("Plans", "a"))
	x.undoToken(x.act("restore", x.find("Trash", "a")[0].Ref()))
	x.act("restore", x.find("Trash", "a")[0].Ref())
	x.want("Plans[a]")
}

func TestSelectAllLoadsNoEnvelopes(t *testing.T) {
	x := newActionTest(t)
	for i := range 3 {
		x.add("Plans", fmt.Sprint(i))
	}
	x.press("/webmail/act", "do", "archive", "all", strconv.FormatInt(time.Now().Unix(), 10), "back", "/webmail?in=Plans")
	x.wantText("3 messages archived")
	if n := x.mail.envelopes.Load(); n > 0 {
		t.Errorf("%d envelopes were loaded", n)
	}
	x.moveElsewhere("Archive", "1", "Bills")
	x.undo()
	x.want("Plans[0 1 2]")
}

func TestLimitsOfASelectionAreNamed(t *testing.T) {
	x := newActionTest(t)
	var row []access.Ref
	for i := range maxSelected + 1 {
		row = append(row, access.Ref{ID: access.ID{Folder: 1, UID: mailstore.UID(i + 1)}})
	}
	x.add(inbox, "a")
	x.act("delete", row...)
	x.wantText("The limit is 2000.")
	x.press("/webmail/act", "do", "delete", "all", strconv.FormatInt(time.Now().Unix(), 10),
		"back", "/webmail?find="+strings.Repeat("a+", maxSearchTerms)+"b")
	x.wantText("at most 50 terms")
	x.want("INBOX[a]")
}
