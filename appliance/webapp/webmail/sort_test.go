package webmail

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mesh"
)

func rowSubjects(page element) (subjects []string) {
	for _, r := range page.all(".row") {
		subjects = append(subjects, r.find(".subject").text())
	}
	return subjects
}

func wantRows(t *testing.T, page element, want string) {
	t.Helper()
	if got := strings.Join(rowSubjects(page), " "); got != want {
		t.Errorf("rows %q, want %q", got, want)
	}
}

// storeSortable stores the messages a to d, oldest first. Message d answers a, and only c is read.
func (f mailPageFixture) storeSortable(folder string) {
	for i, m := range []struct {
		subject, header string
		size            int
		flags           []mailstore.Flag
	}{
		{"a", "From: Zita <a@example.net>\nTo: bob@example.net\n", 3000, nil},
		{"b", "From: =?utf-8?q?=C4=8Cen=C4=9Bk?= <z@example.net>\nCc: Al <z@example.net>\n", 9000, nil},
		{"c", "From: dora@example.net\nTo: Team: Yann <a@example.net>;\n", 10, []mailstore.Flag{mailstore.Seen}},
		{"d", "From: \"'adam'\" <y@example.net>\nTo: Cyril <c@example.net>\nIn-Reply-To: <a@" + folder + ">\n", 6000, nil},
	} {
		text := fmt.Sprintf("%sSubject: %s\nMessage-ID: <%[2]s@%s>\n\n%s\n", m.header, m.subject, folder, strings.Repeat("word ", m.size/5))
		f.store(folder, text, time.Duration(10-i)*time.Hour, m.flags...)
	}
}

func TestSortOrders(t *testing.T) {
	f := newMailPageFixture(t)
	f.storeSortable(inbox)
	f.storeSortable("Sent")
	for _, tc := range []struct {
		query, rows, title string
		hasHeadings        bool
	}{
		{"", "d c b", "Newest", true},
		{"sort=nonsense", "d c b", "Newest", true},
		{"sort=oldest", "b c d", "Oldest", true},
		{"sort=sender", "d b c a", "Sender", false},
		{"sort=sender&in=Sent", "b a d c", "Recipient", false},
		{"sort=sender&in=INBOX&find=is:unread", "d b a", "Sender", false},
		{"sort=size", "b d a c", "Size", false},
		{"sort=size&find=to:cyril+OR+from:dora", "d d c c", "Size", false},
	} {
		t.Run(tc.query, func(t *testing.T) {
			page := f.get("/webmail?"+tc.query, "en")
			wantRows(t, page, tc.rows)
			title, size := page.find("#sort", "summary").text(), page.find(".row", ".size").text()
			headings := len(page.all(".day"))
			if title != tc.title || (headings > 0) != tc.hasHeadings || (size != "") != (title == "Size") {
				t.Errorf("title %q, %d headings, size %q", title, headings, size)
			}
		})
	}
}

func TestSortCoversAllPages(t *testing.T) {
	f := newMailPageFixture(t)
	const count = pageSize + 3
	var want []string
	for i := range count {
		rank := i * 7 % count
		f.store(inbox, fmt.Sprintf("From: s%02d@example.net\nSubject: %02[1]d\n\n%s\n", rank, strings.Repeat("x", count-rank)), time.Hour)
		want = append(want, fmt.Sprintf("%02d", i))
	}
	for _, order := range []string{"sender", "size"} {
		first := f.get("/webmail?sort="+order, "en")
		second := f.get(first.find(".pages", "@rel").attr("href"), "en")
		if got := append(rowSubjects(first), rowSubjects(second)...); !slices.Equal(got, want) {
			t.Errorf("by %s: %v", order, got)
		}
	}
}

func TestConversationsOff(t *testing.T) {
	f := newMailPageFixture(t)
	f.storeSortable(inbox)
	client := newFormClient(t, f.url)
	client.press("/webmail/pictures", "conversations", "off", "back", "/webmail")
	list := f.get("/webmail", "en")
	wantRows(t, list, "d c b a")
	page := f.get(list.find(".row", "a").attr("href"), "en")
	if shown, unread := len(page.all(".msg")), f.folder(inbox).Unread; shown != 1 || unread != 2 {
		t.Errorf("%d messages are shown and %d are unread, want 1 and 2", shown, unread)
	}
	client.press("/webmail/pictures", "conversations", "on", "back", "/webmail")
	wantRows(t, f.get("/webmail", "en"), "d c b")
}

func TestActionOnASingleMessageLeavesItsConversation(t *testing.T) {
	x := newActionTest(t)
	x.addToThread(inbox, "question", "none", time.Hour)
	x.addToThread(inbox, "answer", "question", time.Minute)
	for _, tc := range []struct{ setting, list string }{
		{"off", "/webmail"}, {"off", "/webmail?find=is:unread"}, {"on", "/webmail?find=subject:answer&sort=size"},
	} {
		x.press("/webmail/pictures", "conversations", tc.setting)
		x.press("/webmail/act", append(x.form(tc.list, false), "do", "archive")...)
		x.want("INBOX[question] Archive[answer]")
		x.undo()
	}
}

func TestConversationSettingFormat(t *testing.T) {
	base, _, store := newWebmail(t)
	newFormClient(t, base).press("/webmail/pictures", "conversations", "off")
	var got []string
	err := store.Scan("rules/", func(key string, value []byte) bool { got = append(got, key+"="+string(value)); return true })
	if want := "rules/" + (mesh.MailboxID{1}).String() + "/webmail/conversations=off"; err != nil || !slices.Equal(got, []string{want}) {
		t.Errorf("rows %q, %v, want %q", got, err, want)
	}
}
