package webmail

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// mailPageFixture is Anna's mailbox and the server that shows it. She has the alias info@company.test
// and may send from the group address sales@company.test.
type mailPageFixture struct {
	t      *testing.T
	url    string
	mail   access.Mail
	outbox *outboxtest.Outbox
	tasks  *fakePlanner
}

func newMailPageFixture(t *testing.T) mailPageFixture {
	var box *outboxtest.Outbox
	tasks := &fakePlanner{}
	base, mail, _ := newWebmail(t, func(d *fakes) {
		mail, err := d.Mail(t.Context(), formUser)
		if err != nil {
			t.Fatal(err)
		}
		box = outboxtest.New(t, d.Rows(), mail, time.Now)
		d.Outbox = box.Outbox
		d.Planner = tasks
		d.Aliases = func(portal.User) []string { return []string{"info@company.test"} }
		d.Senders = func(u portal.User) []string { return []string{u.Address, "info@company.test", "sales@company.test"} }
		d.OurAddress = func(address string) bool { return strings.HasSuffix(address, "@company.test") }
	})
	return mailPageFixture{t, base, mail, box, tasks}
}

// store adds a message that arrived some time ago. Its text may have bare line feeds.
func (f mailPageFixture) store(folder, text string, age time.Duration, flags ...mailstore.Flag) access.Ref {
	f.t.Helper()
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\n", "\r\n")
	id, err := f.mail.Add(f.t.Context(), folder,
		access.NewMessage{Content: strings.NewReader(text), Received: time.Now().Add(-age), Flags: flags})
	if err != nil {
		f.t.Fatal(err)
	}
	m, err := f.mail.Message(f.t.Context(), id)
	if err != nil {
		f.t.Fatal(err)
	}
	return m.Ref()
}

// storeNumbered fills the inbox with "Mail 00" and so on. The highest number is the newest.
func (f mailPageFixture) storeNumbered(count int) {
	for i := range count {
		text := fmt.Sprintf("From: ida@company.test\nTo: anna@company.test\nSubject: Mail %02d\nMessage-ID: <%[1]d@x>\n\nHello\n", i)
		f.store(inbox, text, time.Duration(count-i)*time.Minute)
	}
}

func (f mailPageFixture) sample(name string) string {
	f.t.Helper()
	text, err := os.ReadFile("testdata/headers/" + name + ".eml")
	if err != nil {
		f.t.Fatal(err)
	}
	return string(text)
}

// storeOrderThread stores Petra's question and Tom's private remark about it.
func (f mailPageFixture) storeOrderThread(flags ...mailstore.Flag) (question, remark access.Ref) {
	return f.store(inbox, f.sample("thread-1"), 2*time.Hour, flags...), f.store(inbox, f.sample("thread-2"), time.Hour, flags...)
}

func (f mailPageFixture) folder(name string) access.Folder {
	f.t.Helper()
	folders, err := f.mail.Folders(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	for _, folder := range folders {
		if folder.Name == name || string(folder.Use) == name {
			return folder
		}
	}
	return access.Folder{}
}

// get returns a page, after redirects, in the language with the given code.
func (f mailPageFixture) get(path, language string) element {
	f.t.Helper()
	r, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, f.url+path, nil)
	if err != nil {
		f.t.Fatal(err)
	}
	r.Header.Set("Accept-Language", language)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	response, err := client.Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		f.t.Fatalf("%s: %s, %v\n%s", path, response.Status, err, text)
	}
	root, err := html.Parse(strings.NewReader(string(text)))
	if err != nil {
		f.t.Fatal(err)
	}
	return element{root}
}

func (f mailPageFixture) open(ref access.Ref) element {
	return f.get("/webmail?open="+ref.String(), "en")
}

// element is a node of a parsed page. The zero value is an element that was not found.
type element struct{ node *html.Node }

// all returns the descendants that have a tag ("a"), a class (".row"), an ID ("#list") or an attribute ("@href").
func (e element) all(selector string) (found []element) {
	if e.node == nil {
		return nil
	}
	for n := range e.node.Descendants() {
		x, name := element{n}, selector[1:]
		if n.Type == html.ElementNode && (n.Data == selector || selector[0] == '#' && x.attr("id") == name ||
			selector[0] == '.' && slices.Contains(strings.Fields(x.attr("class")), name) ||
			selector[0] == '@' && slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name })) {
			found = append(found, x)
		}
	}
	return found
}

// find descends to the first match of each selector in turn.
func (e element) find(selectors ...string) element {
	for _, selector := range selectors {
		e = append(e.all(selector), element{})[0]
	}
	return e
}

func (e element) attr(name string) string {
	if e.node != nil {
		for _, a := range e.node.Attr {
			if a.Key == name {
				return a.Val
			}
		}
	}
	return ""
}

func (e element) text() string {
	var b strings.Builder
	if e.node != nil {
		for n := range e.node.Descendants() {
			if n.Type == html.TextNode {
				b.WriteString(n.Data)
			}
		}
	}
	return strings.Join(strings.Fields(b.String()), " ")
}

// parameter returns a query parameter of a link.
func (e element) parameter(name string) string {
	u, err := url.Parse(e.attr("href"))
	if err != nil {
		return ""
	}
	return u.Query().Get(name)
}

func TestMessageHeader(t *testing.T) {
	const fromOutside = "Received: from mx.example.net by hq.company.test with ESMTPS id 1\n"
	shared := newMailPageFixture(t)
	crowd := strings.Repeat("Guest <guest@example.net>, ", 20)
	for _, tc := range []struct {
		name, sample, header, folder string
		row, author, summary         string
		details                      map[string]string
	}{
		{name: "Cc and Reply-To", sample: "copy", row: "Petra Novak", author: "Petra Novak petra@example.net External High importance",
			summary: "To: Jiri Maly · Cc: me, Tom Baker · Reply-To: Orders <orders@example.net>",
			details: map[string]string{"To": "Jiri Maly <jiri@example.net>", "Cc": "anna@company.test, Tom Baker <tom@example.net>"}},
		{name: "old date", sample: "old-date", summary: "To: me · Cc: Tom Baker",
			details: map[string]string{"Date": "Tuesday, 14 March 2023 08:15"}},
		{name: "old forwarded message", sample: "old-forwarded", summary: "To: me",
			details: map[string]string{"Date": "Tuesday, 14 March 2023 10:00"}},
		{name: "plus-address", sample: "address-with-tag", summary: "To: me, radim@example.net",
			details: map[string]string{"To": "anna+fair@company.test, radim@example.net"}},
		{name: "undisclosed recipients", sample: "hidden-copy-to-shared", summary: "To: undisclosed-recipients"},
		{name: "sent from an alias", sample: "sent-as-alias", folder: `\Sent`, row: "to jitka@example.net", author: "me info@company.test",
			summary: "To: jitka@example.net"},
		{name: "own Reply-To", sample: "draft-with-reply-to", folder: `\Sent`, summary: "To: jitka@example.net · Reply-To: info@company.test"},
		{name: "web form", sample: "website-form", header: fromOutside, row: "Website", author: "Website anna@company.test External",
			summary: "To: me · Reply-To: Jitka Horka <jitka@example.net>"},
		{name: "only Bcc", header: "From: anna@company.test\nBcc: Radim <radim@example.net>\n", folder: `\Sent`, row: "Bcc: Radim",
			summary: "Bcc: Radim"},
		{name: "only Cc", header: "From: anna+fair@company.test\nTo: nobody:;\nCc: Radim <radim@example.net>\n", folder: `\Sent`,
			row: "Cc: Radim", summary: "To: nobody · Cc: Radim"},
		{name: "Reply-To equals From", header: "From: ida@example.net\nReply-To: Ida <IDA@example.net>\nTo: info@company.test\n",
			summary: "To: me"},
		{name: "a colleague uses the group address", header: "From: Sales <sales@company.test>\nTo: sales@company.test\n", row: "Sales",
			summary: "To: sales@company.test"},
		{name: "the user uses it", header: "From: Sales <sales@company.test>\nTo: ida@example.net\n", folder: `\Sent`, row: "to ida@example.net",
			summary: "To: ida@example.net"},
		{name: "many recipients", header: "From: ida@example.net\nTo: " + crowd + "anna@company.test\n",
			summary: "To: Guest, Guest, Guest, Guest, Guest, me and 15 others"},
		{name: "no name", header: "From: ida@example.net\n", row: "ida@example.net", author: "ida@example.net External"},
		{name: "no addresses", header: "Subject: Empty\n", row: "(no sender)", summary: "To: (no recipients)"},
		{name: "markup in a name", header: "From: \"<b>Ida</b>\" <ida@example.net>\nTo: \"<i>\" <x@example.net>\n", row: "<b>Ida</b>",
			summary: "To: <i>"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := mailPageFixture{t, shared.url, shared.mail, shared.outbox, nil}
			text := tc.header + "\nHello\n"
			if tc.sample != "" {
				text = tc.header + f.sample(tc.sample)
			}
			folder := cmp.Or(tc.folder, inbox)
			ref := f.store(folder, text, time.Minute)
			page := f.get(location{Folder: f.folder(folder).Name}.openURL(ref.String()), "en")
			got := map[string]string{"row": page.find(".open", ".who").text(), "author": page.find(".author").text(),
				"summary": page.find(".recipients", "summary").text()}
			want := map[string]string{"row": tc.row, "author": tc.author, "summary": tc.summary}
			details := page.find(".recipients", "dl")
			for i, label := range details.all("dt") {
				got[label.text()], want[label.text()] = details.all("dd")[i].text(), ""
			}
			for label, value := range tc.details {
				want[label] = value
			}
			for name, value := range want {
				if value != "" && got[name] != value {
					t.Errorf("%s = %q, want %q", name, got[name], value)
				}
			}
		})
	}
}

func TestMessageTimeIsThatOfTheDateField(t *testing.T) {
	f := newMailPageFixture(t)
	page := f.open(f.store(inbox, f.sample("old-date"), time.Minute))
	if got, want := page.find("article", "time").text(), "14 March 2023 08:15"; got != want {
		t.Errorf("time = %q, want %q", got, want)
	}
}

func TestMeIsInflectedAsARecipient(t *testing.T) {
	f := newMailPageFixture(t)
	ref := f.store(inbox, f.sample("thread-1"), time.Minute)
	for _, code := range []string{"cs", "de"} {
		lang := i18n.ByCode(code)
		got := f.get("/webmail?open="+ref.String(), code).find(".recipients", "summary").text()
		if want := lang.T("To") + ": " + lang.T("me§recipient"); got != want || strings.HasSuffix(got, " "+lang.T("me")) {
			t.Errorf("%s: summary = %q, want %q, which is not the nominative", code, got, want)
		}
	}
}

func TestEachMessageHasItsOwnReplyLinks(t *testing.T) {
	f := newMailPageFixture(t)
	question, remark := f.storeOrderThread()
	articles := f.open(remark).all("article")
	if len(articles) != 2 {
		t.Fatalf("%d messages are expanded, want both unread ones", len(articles))
	}
	for i, ref := range []access.Ref{question, remark} {
		links := articles[i].all("@data-shortcut")
		got := []string{links[0].parameter("answer"), links[1].parameter("answer") + links[1].parameter("all"), links[2].parameter("forward")}
		if want := []string{ref.String(), ref.String() + "yes", ref.String()}; !slices.Equal(got, want) {
			t.Errorf("message %d links to %q, want %q", i, got, want)
		}
		if hasKeys := len(articles[i].all("@data-key")) > 0; hasKeys != (ref == remark) {
			t.Errorf("message %d has shortcuts: %v; they belong to the newest message", i, hasKeys)
		}
	}
}

func TestRepliesGoToTheNewestMessageUnlessAnotherIsChosen(t *testing.T) {
	f := newMailPageFixture(t)
	want := func(step string, page element, current, newest access.Ref) {
		t.Helper()
		if got := page.find("#messages", "@data-key").parameter("answer"); got != current.String() {
			t.Errorf("%s: r replies to %s, want %s", step, got, current)
		}
		if got := page.find(".reply-buttons", "a").parameter("answer"); got != newest.String() {
			t.Errorf("%s: the button replies to %s, want %s", step, got, newest)
		}
	}
	reload := func(page element) element { return f.get(page.find("#tools", "input").attr("value"), "en") }
	question, remark := f.storeOrderThread()
	f.store(`\Drafts`, "From: anna@company.test\nIn-Reply-To: <w-thread-2@example.net>\n\nLater.\n", time.Minute, mailstore.Draft)
	page := f.open(remark)
	want("two unread", page, remark, remark)
	if page = reload(page); len(page.all("article")) != 2 {
		t.Error("a reload collapses a message that was unread")
	}
	want("reloaded", page, remark, remark)
	want("link", f.open(question), question, remark)
	want("expanded", reload(f.get(f.open(remark).find(".shut").attr("href"), "en")), question, remark)
	reply := f.store(`\Sent`, "From: anna@company.test\nIn-Reply-To: <w-thread-2@example.net>\n\nThanks.\n", 5*time.Minute, mailstore.Seen)
	want("replied", reload(page), reply, reply)
	want("search result", f.get("/webmail?find=from:tom&open="+remark.String(), "en"), remark, reply)
}

func TestOwnMessagesHaveNoBadgeAndPreviewsOnlyOwnWords(t *testing.T) {
	base, mail, _ := newWebmail(t, func(d *fakes) {
		d.Colleague = func(string) (string, string, bool) { return "", "hq", true }
		d.Signature = func(portal.User) (string, error) { return "Anna Hill\nSales", nil }
	})
	f := mailPageFixture{t: t, url: base, mail: mail}
	const signedIn = "Received: from pc by hq.company.test with ESMTPSA id 1\nSubject: Re: Offer\n"
	reply := f.store(`\Sent`, signedIn+"From: anna@company.test\nMessage-ID: <1@x>\n\nFive days.\n\nAnna Hill\nSales\n\n"+
		"On Monday, Ida wrote:\n> When?\n", time.Hour, mailstore.Seen)
	answer := f.store(inbox, signedIn+"From: ida@company.test\nIn-Reply-To: <1@x>\nContent-Type: text/html\n\n"+
		"<p>Fine.</p><p>On Tuesday, Anna wrote:</p><blockquote>Five days.</blockquote>\n", time.Minute)
	page := f.open(answer)
	if own, other := page.find(".shut", "span").text(), page.find(".row", ".first").text(); own != "Five days." || other != "Fine." {
		t.Errorf("the previews are %q and %q", own, other)
	}
	authors := f.get("/webmail?open="+answer.String()+"&also="+reply.String(), "en").all(".author")
	if own, other := authors[0].find(".tag").text(), authors[1].find(".tag").text(); own != "" || other != "internal, hq" {
		t.Errorf("the user's message has the badge %q, and the colleague's %q", own, other)
	}
}

func TestOnlyFoldersWithMailToReadAreBold(t *testing.T) {
	f := newMailPageFixture(t)
	for _, folder := range []string{inbox, `\Archive`, `\Drafts`, `\Junk`, `\Trash`, "Trash/Old", "Snoozed", "Plans"} {
		if folder != inbox && folder[0] != '\\' {
			if err := f.mail.CreateFolder(t.Context(), folder); err != nil {
				t.Fatal(err)
			}
		}
		f.store(folder, "Subject: Hello\n\nHello\n", 0)
	}
	var bold []string
	for _, link := range f.get("/webmail", "en").find("#folders").all(".new") {
		bold = append(bold, link.text())
	}
	if want := []string{"Inbox 1", "Plans 1"}; !slices.Equal(bold, want) {
		t.Errorf("%q are bold, want %q", bold, want)
	}
}

func TestExpandingAlwaysWorksInALongConversation(t *testing.T) {
	f := newMailPageFixture(t)
	var newest access.Ref
	for i := range maxExpanded + 3 {
		newest = f.store(inbox, fmt.Sprintf("From: ida@example.net\nMessage-ID: <%d@x>\nReferences: <0@x>\n\nNumber %[1]d.\n", i),
			time.Duration(100-i)*time.Minute)
	}
	page := f.open(newest)
	if got := f.folder(inbox).Unread; got != 3 {
		t.Errorf("%d messages are unread, want the 3 that were not shown", got)
	}
	page = f.get(page.find(".shut").attr("href"), "en")
	if got := page.find("#messages", "@aria-current", ".text").text(); got != "Number 0." || len(page.all("article")) != maxExpanded {
		t.Errorf("the current message is %q, and %d are expanded", got, len(page.all("article")))
	}
}

func TestDraftAppearsInItsConversation(t *testing.T) {
	f := newMailPageFixture(t)
	question, remark := f.storeOrderThread(mailstore.Seen)
	draft := f.store(`\Drafts`, "From: anna@company.test\nTo: Petra <petra@example.net>\nSubject: Re: Order 4711\nMessage-ID: <draft@x>\n"+
		"In-Reply-To: <w-thread-1@example.net>\n\nFriday works.\n", time.Minute, mailstore.Draft, mailstore.Seen)
	page := f.open(remark)
	if got, want := page.find(".row", ".from").text(), "Tom Baker, Petra Novak 2 Draft External"; !strings.HasSuffix(got, want) {
		t.Errorf("row = %q, want %q", got, want)
	}
	card := page.find("#item"+question.StableID.String(), "@data-draft")
	if !strings.HasPrefix(card.text(), "Draft to Petra · Friday works.") || card.parameter("draft") != draft.String() {
		t.Errorf("the card below the question says %q and links to %q", card.text(), card.attr("href"))
	}
	reply := f.store(`\Sent`, "From: anna@company.test\nIn-Reply-To: <w-thread-1@example.net>\n\nLet me check.\n", 5*time.Minute)
	if page = f.open(remark); len(page.all("@data-draft")) != 1 || page.find("#item"+reply.StableID.String(), "@data-draft").node == nil {
		t.Error("the draft is not below the reply that was sent before it")
	}
}

func TestURLsSurviveAMove(t *testing.T) {
	f := newMailPageFixture(t)
	question, remark := f.storeOrderThread(mailstore.Seen)
	released := "/webmail?open=" + remark.ID.String() + "&also=" + question.ID.String()
	if got := len(f.get(released, "en").all("article")); got != 2 {
		t.Errorf("a URL with plain IDs expands %d messages, want 2", got)
	}
	bookmark := f.open(remark).find(".shut").attr("href")
	if _, err := f.mail.Move(t.Context(), []access.ID{question.ID, remark.ID}, `\Trash`); err != nil {
		t.Fatal(err)
	}
	page := f.get(bookmark, "en")
	if got := page.find(".subject-line").text(); got != "Re: Order 4711 Trash" || len(page.all("article")) != 2 {
		t.Errorf("after the move, the page shows %q with %d expanded messages", got, len(page.all("article")))
	}
	if got := page.find("#tools", "button").attr("value"); got != "restore" {
		t.Errorf("the first action is %q, want that for the folder that the conversation is in", got)
	}
	if got := f.get(released, "en").find("#read", ".sentence").text(); got != "This message is no longer available." {
		t.Errorf("a plain ID of a moved message shows %q", got)
	}
}

func TestRefreshCountsArrivalsAndLeavesThemUnread(t *testing.T) {
	f := newMailPageFixture(t)
	question := f.store(inbox, f.sample("thread-1"), time.Hour)
	refresh := "/webmail?open=" + question.String() + "&refresh=" + f.open(question).find("#messages").attr("data-last")
	f.store(`\Sent`, "From: anna@company.test\nIn-Reply-To: <w-thread-1@example.net>\n\nYes.\n", 2*time.Minute, mailstore.Seen)
	if got := f.get(refresh, "en").find("#arrived").text(); got != "" {
		t.Errorf("after the user's own reply, the notice says %q", got)
	}
	f.store(inbox, f.sample("thread-2"), time.Minute)
	if got := f.get(refresh, "en").find("#arrived").text(); got != "1 new message" || f.folder(inbox).Unread != 1 {
		t.Errorf("the notice says %q, and %d messages are unread", got, f.folder(inbox).Unread)
	}
}

func TestPreviousAndNextCrossPages(t *testing.T) {
	f := newMailPageFixture(t)
	f.storeNumbered(pageSize + 1)
	page := f.get(f.get("/webmail", "en").all(".row")[pageSize-1].find("a").attr("href"), "en")
	for _, step := range []struct {
		link int
		want string
	}{{1, "Mail 00"}, {0, "Mail 01"}, {0, "Mail 02"}} {
		page = f.get(page.find("#stepper").all("a")[step.link].attr("href"), "en")
		if got := page.find("#read", "h1").text(); got != step.want || page.find(".open", ".subject").text() != step.want {
			t.Fatalf("%q is open, want %q with its row", got, step.want)
		}
	}
}

func TestMeetingHasTheOtherParticipants(t *testing.T) {
	f := newMailPageFixture(t)
	page := f.open(f.store(inbox, strings.Replace(f.sample("address-with-tag"), "Subject:", "Subject: Re: Fwd:", 1), time.Minute))
	links := page.find("#tools").all("a")
	i := slices.IndexFunc(links, func(a element) bool { return a.text() == "Schedule meeting" })
	got := strings.TrimPrefix(links[i].attr("href"), "/calendar/event?")
	if want := (url.Values{"title": {"Stand at the fair"}, "guest": {"jitka@example.net", "radim@example.net"}}).Encode(); got != want {
		t.Errorf("query = %s, want %s", got, want)
	}
}
