package webmail

import (
	"html"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// subjects returns the subjects in a folder, newest first.
func subjects(t *testing.T, mail access.Mail, folder string) (out []string) {
	t.Helper()
	page, err := mail.Search(t.Context(), folder, access.Query{}, 0, 50)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range page.Messages {
		out = append(out, m.Envelope.Subject)
	}
	return out
}

func TestNextMessageOpensAfterAMove(t *testing.T) {
	server, mail, _ := newWebmail(t)
	last, middle, first := add(t, mail, inbox, "last").String(), add(t, mail, inbox, "middle").String(), add(t, mail, inbox, "first").String()
	client := newFormClient(t, server)
	press := func(do, open, id, next string) string {
		client.press("/webmail/act", "do", do, "id", id, "next", next, "back", "/webmail?open="+open)
		return client.url.Query().Get("open")
	}
	if open := press("flag", middle, middle, last); open != middle {
		t.Errorf("after a flag, %q is open", open)
	}
	if open := press("archive", middle, first, middle); open != middle {
		t.Errorf("another one was archived, and %q is open", open)
	}
	if open := press("delete", middle, middle, last); open != last {
		t.Errorf("the open one was deleted, and %q is open", open)
	}
	client.wantText("1 message deleted")
	if open := press("unread", last, last, ""); open != "" {
		t.Errorf("%q is open, and so it is read again", open)
	}

	// A later page does not repeat the notice, but the page that shows it can still undo the action.
	client.press("/webmail/act", "do", "delete", "id", last, "back", "/webmail")
	token := undoTokenField.FindStringSubmatch(client.page)[1]
	if client.open("/webmail?find=first"); strings.Contains(client.page, "1 message deleted") {
		t.Error("a later page repeats the notice")
	}
	client.press("/webmail/act", "do", "undo", "did", token, "back", "/webmail")
	if strings.Contains(client.page, token) {
		t.Error("the action can be undone twice")
	}
	client.wantText("Undone. Previous action: 1 message marked as unread")
	if got := subjects(t, mail, inbox); !slices.Equal(got, []string{"last"}) {
		t.Errorf("the inbox has %q", got)
	}
}

func TestSelectPageWithoutJavaScript(t *testing.T) {
	server, mail, _ := newWebmail(t)
	one, two := add(t, mail, inbox, "one").String(), add(t, mail, inbox, "two").String()
	client := newFormClient(t, server)
	client.press("/webmail/act", "do", "read", "page", one+" "+two, "back", "/webmail").wantText("2 messages marked as read")
	client.press("/webmail/act", "do", "flag", "page", one+" "+two, "id", one, "back", "/webmail").wantText("1 message flagged")
	found, err := mail.Search(t.Context(), inbox, access.Query{WithFlags: []mailstore.Flag{mailstore.Flagged}}, 0, 9)
	if err != nil || len(found.Messages) != 1 || found.Messages[0].ID.String() != one {
		t.Errorf("flagged: %+v, %v", found, err)
	}
}

// A conversation is listed once and includes its messages on later pages.
func TestConversationIsListedOnce(t *testing.T) {
	server, mail, _ := newWebmail(t)
	start := time.Now().Add(-time.Hour)
	addReply := func(folder, id, answers string, after time.Duration) {
		t.Helper()
		text := "From: ida@company.test\r\nSubject: The bridge\r\nMessage-ID: <" + id + "@x>\r\nReferences: " + answers + "\r\n\r\nHello.\r\n"
		if _, err := mail.Add(t.Context(), folder, access.NewMessage{Content: strings.NewReader(text), Received: start.Add(after)}); err != nil {
			t.Fatal(err)
		}
	}
	addReply(inbox, "1", "", 0)
	addReply("Sent", "2", "<1@x>", time.Minute)
	addReply(inbox, "3", "<1@x> <2@x>", 2*time.Minute)
	for range pageSize + 5 {
		add(t, mail, inbox, "Another matter")
	}
	addReply(inbox, "4", "<1@x> <2@x> <3@x>", time.Hour)
	client := newFormClient(t, server)
	client.open("/webmail").wantText(`<span class="n">4</span>`)
	client.open("/webmail?skip=50").wantText("Another matter")
	if strings.Contains(client.page, "The bridge") {
		t.Error("the conversation is listed again on the next page")
	}
	client.open("/webmail")
	ids := regexp.MustCompile(`name="id" value="([^"]* [^"]*)"`).FindStringSubmatch(client.page)
	if ids == nil {
		t.Fatal("no row has several messages")
	}
	client.press("/webmail/act", "do", "delete", "id", ids[1], "back", "/webmail").wantText("3 messages")
	if got := subjects(t, mail, inbox); slices.Contains(got, "The bridge") {
		t.Errorf("the inbox has %q", got)
	}
}

func TestSearchShowsCountAndFolders(t *testing.T) {
	server, mail, _ := newWebmail(t)
	if err := mail.CreateFolder(t.Context(), "Plans"); err != nil {
		t.Fatal(err)
	}
	add(t, mail, "Plans", "The bridge")
	for range pageSize + 5 {
		add(t, mail, inbox, "Another bridge")
	}
	client := newFormClient(t, server)
	client.open("/webmail?find=bridge").wantText("56 messages found")
	client.wantText("Another <mark>bridge</mark>")
	client.open("/webmail?find=bridge&skip=50").wantText("56 messages found")
	client.wantText(`<span class="in">Plans</span>`)
	client.open("/webmail?find=bridge+in:plans").wantText("1 message found")
}

func TestRestoreReturnsMessagesToTheirFolders(t *testing.T) {
	server, mail, _ := newWebmail(t)
	if err := mail.CreateFolder(t.Context(), "Plans"); err != nil {
		t.Fatal(err)
	}
	one, two := add(t, mail, "Plans", "A plan"), add(t, mail, inbox, "A question")
	client := newFormClient(t, server)
	client.press("/webmail/act", "do", "delete", "id", one.String(), "id", two.String(), "back", "/webmail")
	if err := mail.RenameFolder(t.Context(), "Plans", "Ideas"); err != nil {
		t.Fatal(err)
	}
	client.open("/webmail?in=Trash").wantText("deleted from Ideas")
	trash, err := mail.Search(t.Context(), "Trash", access.Query{}, 0, 9)
	if err != nil || len(trash.Messages) != 2 {
		t.Fatalf("Trash has %+v, %v", trash, err)
	}
	client.press("/webmail/act", "do", "restore", "id", trash.Messages[0].ID.String(), "id", trash.Messages[1].ID.String(), "back", "/webmail")
	client.wantText("2 messages moved")
	if plans, questions := subjects(t, mail, "Ideas"), subjects(t, mail, inbox); !slices.Equal(plans, []string{"A plan"}) ||
		!slices.Equal(questions, []string{"A question"}) {
		t.Errorf("restored %q and %q", plans, questions)
	}
	back, err := mail.Search(t.Context(), "Ideas", access.Query{}, 0, 9)
	if err != nil || access.Origin(back.Messages[0].Flags) != 0 {
		t.Errorf("a restored message still has its origin: %+v, %v", back, err)
	}
	client.undo()
	if got := subjects(t, mail, "Trash"); len(got) != 2 {
		t.Errorf("after undo Trash has %q", got)
	}
}

func TestNoticeNamesTheDestination(t *testing.T) {
	x := newActionTest(t)
	move := func(to string, rows ...access.Ref) {
		x.press("/webmail/act", "into", to, "id", joinRefs(rows), "back", "/webmail?find=hello")
	}
	filed, other := x.add("Plans", "a"), x.add(inbox, "b")
	move("Plans", filed)
	if x.wantText("1 message is already in “Plans”"); strings.Contains(x.page, `value="undo"`) {
		t.Error("a move that did not happen can be undone")
	}
	move("Plans", filed, other)
	x.wantText("1 message moved to “Plans”")
	x.undo()
	x.want("INBOX[b] Plans[a]")

	archived := x.add(`\Archive`, "c")
	x.act("archive", archived)
	x.wantText("1 message is already in “Archive”")
	x.open("/webmail?in=Archive&open=" + archived.String())
	if strings.Count(x.page, `value="unarchive"`) != 2 || strings.Contains(x.page, `value="archive"`) {
		t.Error("the toolbars in Archive do not offer Move to Inbox instead of Archive")
	}
	x.act("unarchive", archived)
	x.wantText("1 message moved to “Inbox”")
}

func TestMoveToNewFolder(t *testing.T) {
	x := newActionTest(t)
	row := x.add(inbox, "a").String()
	x.add("Bills", "b")
	for name, want := range map[string]string{
		" ": "Create and move", "plans": "already exists", "a/b": "cannot contain", "Snoozed": "reserved", `\Trash`: "do not support",
		strings.Repeat("x", mailstore.MaxName+1): "too long",
	} {
		x.press("/webmail/act", "do", newFolderAction, newFolderField, name, "id", row, "back", "/webmail").wantText(want)
		x.wantText(`name="id" value="` + row + `"`)
		x.want("INBOX[a] Bills[b]")
	}
	all := []string{"do", newFolderAction, newFolderField, "Ideas", "all", strconv.FormatInt(time.Now().Unix(), 10),
		"back", "/webmail?find=hello"}
	x.press("/webmail/act", all...).wantText(`name="new-folder" value="Ideas"`) // it asks which folders, and creates none yet
	x.press("/webmail/act", append(all, "agreed", "yes", "folder", inbox)...).wantText("1 message moved to “Ideas”")
	x.want("Bills[b] Ideas[a]")
	x.undo()
	x.want("INBOX[a] Bills[b]")

	// Enter was pressed in a toolbar without Snooze: first on a checkbox, then in the field.
	row = x.find(inbox, "a")[0].ID.String()
	x.press("/webmail/act", "do", implicitSubmit, newFolderField, "", "id", row, "back", "/webmail").wantText(`id="list"`)
	x.want("INBOX[a] Bills[b]")
	x.press("/webmail/act", "do", implicitSubmit, newFolderField, "Later", "id", row, "back", "/webmail").wantText("moved to “Later”")
}

func TestSelectAllAsksWhichFolders(t *testing.T) {
	server, mail, _ := newWebmail(t)
	if err := mail.CreateFolder(t.Context(), "Bills"); err != nil {
		t.Fatal(err)
	}
	add(t, mail, "Bills", "invoice 1")
	add(t, mail, inbox, "invoice 2")
	client := newFormClient(t, server)
	all := []string{"do", "archive", "all", strconv.FormatInt(time.Now().Unix(), 10), "back", "/webmail?find=invoice"}
	client.press("/webmail/act", all...).wantText("Found 2 messages in multiple folders.")
	if got := subjects(t, mail, inbox); len(got) != 1 {
		t.Errorf("before the answer the inbox has %q", got)
	}
	client.press("/webmail/act", append(all, "agreed", "yes", "folder", inbox)...).wantText("1 message archived")
	if got := subjects(t, mail, "Bills"); len(got) != 1 {
		t.Errorf("Bills has %q", got)
	}
	client.press("/webmail/act", append(all, "agreed", "yes")...)
	if got := subjects(t, mail, "Bills"); len(got) != 1 {
		t.Errorf("no folder was selected, and Bills has %q", got)
	}
}

func TestUnreadMessagesOfAConversationAreExpanded(t *testing.T) {
	server, mail, _ := newWebmail(t)
	write := func(id, answers, text string, flags ...mailstore.Flag) string {
		message := "From: ida@company.test\r\nSubject: Plan\r\nMessage-ID: <" + id + "@x>\r\nReferences: <" + answers + "@x>\r\n\r\n" +
			text + " " + strings.Repeat("long ", 60) + "end-of-" + text + "\r\n"
		made, err := mail.Add(t.Context(), inbox, access.NewMessage{Flags: flags, Content: strings.NewReader(message)})
		if err != nil {
			t.Fatal(err)
		}
		return made.String()
	}
	old := write("1", "0", "old", mailstore.Seen)
	write("2", "1", "unread")
	last := write("3", "2", "newest")
	client := newFormClient(t, server)
	client.open("/webmail?open=" + last).wantText("end-of-newest")
	client.wantText("end-of-unread")
	if strings.Contains(client.page, "end-of-old") || strings.Contains(client.page, `class="row new`) {
		t.Errorf("what was read before is open, or something is still new:\n%s", client.page)
	}
	link := regexp.MustCompile(`<a class="msg shut" href="([^"]+)"`).FindStringSubmatch(client.page)
	if link == nil || !strings.Contains(link[1], old) {
		t.Fatalf("%q does not open %s", link, old)
	}
	client.open(html.UnescapeString(link[1])).wantText("end-of-old")
	client.wantText("end-of-unread")
	client.wantText("end-of-newest")
}

func TestQuickActionsAreUndoneOneByOne(t *testing.T) {
	server, mail, _ := newWebmail(t)
	client := newFormClient(t, server)
	for _, subject := range []string{"a", "b", "c"} {
		client.press("/webmail/act", "do", "archive", "id", add(t, mail, inbox, subject).String(), "back", "/webmail")
	}

	for want := 1; want <= 3; want++ {
		client.undo()
		if got := subjects(t, mail, inbox); len(got) != want {
			t.Errorf("after undo %d, the inbox has %q", want, got)
		}
	}
	if strings.Contains(client.page, `value="undo"`) {
		t.Error("an action can be undone twice")
	}
}
