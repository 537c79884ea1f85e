package webmail

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore"
)

// faultyLine is a proxy between the browser and the webmail that fails on request.
type faultyLine struct {
	*httptest.Server

	mu        sync.Mutex
	intercept func(http.ResponseWriter, *http.Request) (isHandled bool)
	cancels   []context.CancelFunc
}

func newFaultyLine(t *testing.T, target string) *faultyLine {
	u, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(u)
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	proxy.Transport, proxy.ErrorLog = transport, log.New(io.Discard, "", 0)
	l := &faultyLine{}
	l.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		l.mu.Lock()
		intercept := l.intercept
		l.cancels = append(l.cancels, cancel)
		l.mu.Unlock()
		if r = r.WithContext(ctx); intercept == nil || !intercept(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	l.Config.ErrorLog, l.EnableHTTP2 = proxy.ErrorLog, true
	l.StartTLS()
	t.Cleanup(func() {
		l.cut(unavailableOffice)
		l.Close()
		transport.CloseIdleConnections()
	})
	return l
}

func unavailableOffice(w http.ResponseWriter, _ *http.Request) bool {
	http.Error(w, "The office is starting.", http.StatusServiceUnavailable)
	return true
}

// set passes new requests to intercept first; nil restores the line.
func (l *faultyLine) set(intercept func(http.ResponseWriter, *http.Request) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.intercept = intercept
}

// cut is like set, but also ends the requests under way.
func (l *faultyLine) cut(intercept func(http.ResponseWriter, *http.Request) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.intercept = intercept
	for _, cancel := range l.cancels {
		cancel()
	}
	l.cancels = nil
}

// hold delays all new requests until release is called.
func (l *faultyLine) hold() (release func()) {
	released := make(chan struct{})
	l.set(func(_ http.ResponseWriter, r *http.Request) bool {
		select {
		case <-released:
		case <-r.Context().Done():
		}
		return false
	})
	return func() { close(released) }
}

// mailPageBrowser is a browser tab on the mail page of a fixture.
type mailPageBrowser struct {
	*browsertest.Browser
	mailPageFixture
	line *faultyLine
}

// visit loads a page and waits until its scripts are ready.
func (b mailPageBrowser) visit(path string) {
	b.t.Helper()
	b.Open(b.line.URL + path)
	b.Wait(`document.documentElement.dataset.connection === "open" &&
		performance.getEntriesByType("resource").filter(({ name }) => /(keyqueue|conversation|notice)\.js/.test(name)).length === 3`)
}

func (b mailPageBrowser) waitForConversation(subject string) {
	b.t.Helper()
	b.Wait(fmt.Sprintf(`document.querySelector("#read h1")?.innerText === %q && !document.querySelector(".htmx-request") &&
		document.querySelector(".row.open .subject")?.textContent === %[1]q`, subject))
}

func (b mailPageBrowser) waitForCurrentMessage(author string) {
	b.t.Helper()
	b.WaitText("#messages article[aria-current] .author", author)
}

// discardReply checks the recipient of the open compose form and closes it.
func (b mailPageBrowser) discardReply(recipient string) {
	b.t.Helper()
	b.Wait(fmt.Sprintf(`document.querySelector(".compose-slot .compose-chips")?.outerHTML.includes(%q)`, recipient))
	b.Click(".compose-slot [value=discard]")
	b.Wait(`!document.querySelector(".compose-slot > *") && !document.querySelector(".htmx-request")`)
}

// TestPartMailPage uses the mail page in Chromium, with real mouse, touch and key events.
func TestPartMailPage(t *testing.T) {
	browser := browsertest.Start(t)
	for _, tc := range []struct {
		name string
		run  func(*testing.T, mailPageBrowser)
	}{
		{"FirstPageSize", testFirstPageSize},
		{"TidyUp", testTidyingUp},
		{"NoticeEnds", testNoticeEnds},
		{"NoticeAfterSending", testNoticeAfterSending},
		{"ReplyToCurrentMessage", testReplyToCurrentMessage},
		{"ReplyToNewestMessage", testReplyToNewestMessage},
		{"ListKeys", testListKeys},
		{"NewMessageInOpenConversation", testNewMessageInOpenConversation},
		{"RefreshLeavesListAlone", testRefreshLeavesListAlone},
		{"KeysQueueUp", testKeysQueueUp},
		{"KeysCrossPages", testKeysCrossPages},
		{"OfficeRestarts", testOfficeRestarts},
		{"ActionWithoutConnection", testActionWithoutConnection},
		{"OlderSafari", testOlderSafari},
		{"Layout", testMailPageLayout},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newMailPageFixture(t)
			b := mailPageBrowser{browser.For(t), f, newFaultyLine(t, f.url)}
			b.Desktop()
			defer b.Open("about:blank")
			tc.run(t, b)
			b.CheckErrors()
		})
	}
}

func testFirstPageSize(t *testing.T, b mailPageBrowser) {
	for i := range pageSize + 10 {
		text := fmt.Sprintf("From: Klára Benešová <klara%d@example.net>\nTo: anna@company.test\nMessage-ID: <%[1]d@example.net>\n"+
			"Subject: Offer %[1]d for the new hall, final version\n", i)
		body := "Content-Type: text/plain; charset=utf-8\n\n" + strings.Repeat("As agreed on the phone, we are sending the offer. ", 10) + "\n"
		if i%3 == 0 {
			body = "Content-Type: multipart/mixed; boundary=b\n\n--b\n" + body +
				"--b\nContent-Type: application/pdf\nContent-Disposition: attachment; filename=offer.pdf\n\n%PDF\n--b--\n"
		}
		b.store(inbox, text+body, time.Duration(i)*5*time.Hour)
	}
	b.visit("/webmail")
	// The scripts that the first movement or touch loads count too.
	for _, device := range []struct {
		name, lastScripts string
		emulate           func()
		use               func(selector string)
	}{{"desktop", "rows drag today", b.Desktop, b.Hover}, {"phone", "swipe touchselect", b.Phone, b.Tap}} {
		device.emulate()
		b.line = newFaultyLine(t, b.url) // a new origin has nothing cached, and the time zone cookie is set by now
		b.visit("/webmail")
		device.use("#sort > summary")
		b.Wait(fmt.Sprintf(`%q.split(" ").every((s) => performance.getEntries().some(({ name }) => name.includes(s + ".js")))`,
			device.lastScripts))
		b.checkTransferSize(device.name)
	}
}

func (b mailPageBrowser) checkTransferSize(device string) {
	t := b.t
	sizes := browsertest.Eval[map[string]int](b.Browser, `Object.fromEntries(performance.getEntries()
		.filter((e) => "transferSize" in e).map((e) => [e.name.replace(location.origin, ""), e.transferSize]))`)
	total := 0
	for path, size := range sizes {
		if total += size; size == 0 {
			t.Errorf("%s was not transferred", path)
		}
	}
	t.Logf("%s: %d bytes: %v", device, total, sizes)
	if rows := browsertest.Eval[int](b.Browser, `document.querySelectorAll(".row").length`); rows != pageSize || total >= 100_000 {
		t.Errorf("%s: %d rows take %d bytes, want %d rows in less than 100 KB", device, rows, total, pageSize)
	}
}

func testTidyingUp(t *testing.T, b mailPageBrowser) {
	if err := b.mail.CreateFolder(t.Context(), "Příprava"); err != nil {
		t.Fatal(err)
	}
	b.storeNumbered(60)
	b.visit("/webmail")
	const rowTop = `[...document.querySelectorAll(".row")].find((r) => r.textContent.includes("Mail 30")).getBoundingClientRect().top`
	b.Hover(".row:nth-of-type(31) > a")
	before := browsertest.Eval[float64](b.Browser, rowTop)
	b.ClickText(".row > a", "Mail 30")
	b.waitForConversation("Mail 30")
	if after := browsertest.Eval[float64](b.Browser, rowTop); after != before {
		t.Errorf("opening a message moved its row from %v to %v", before, after)
	}
	b.ClickText("#stepper a", "Next conversation")
	b.waitForConversation("Mail 29")

	b.visit("/webmail")
	b.Press("j")
	b.waitForConversation("Mail 59")
	b.Press("#")
	b.waitForConversation("Mail 58")
	b.Press("j")
	b.waitForConversation("Mail 57")
	b.WaitText(".did", "1 message deleted")
	b.Type("vpri")
	b.Wait(`document.activeElement.value === "Příprava"`)
	b.Press("Enter")
	b.waitForConversation("Mail 56")
	b.ClickText(".did button", "Undo")
	b.WaitText("#list", "Mail 57")

	b.Fill(".find input", "mail 3\n")
	b.WaitText(".filters p", "found")
	b.Wait(`document.activeElement.closest(".row")`)
	b.Press("j")
	b.waitForConversation("Mail 53")
	b.Click(".find input")
	b.Press("Escape")
	b.Wait(`!document.querySelector(".filters p") && document.querySelectorAll(".row").length === 50`)

	b.Click(".row > input")
	b.Click(".pages [rel=next]")
	b.Wait(`document.querySelectorAll(".row").length === 9 && document.querySelectorAll(".kept :checked").length === 1`)

	b.Phone()
	b.visit("/webmail")
	b.Click(".row > a")
	b.waitForConversation("Mail 58")
	b.Click("#tools [value=delete]")
	b.WaitText(".did", "1 message deleted")
	b.Wait(`!document.querySelector("#read h1") && document.getElementById("list").clientHeight > innerHeight - 120`)
}

func testReplyToCurrentMessage(t *testing.T, b mailPageBrowser) {
	question, _ := b.storeOrderThread(mailstore.Seen)
	b.visit("/webmail")
	b.Click(".row > a")
	b.waitForCurrentMessage("Tom Baker")
	b.Click(".msg.shut")
	b.waitForCurrentMessage("Petra Novak")
	b.Press("r")
	b.WaitVisible("#compose-" + question.StableID.String() + " form")
	b.WaitVisible(".row.open")
	b.discardReply("petra@example.net")

	b.ClickText("article .text", "Between us")
	b.waitForCurrentMessage("Tom Baker")
	b.Press("a")
	b.discardReply("tom@example.net")

	b.ClickText("article .text", "Between us")
	b.Press("p")
	b.waitForCurrentMessage("Petra Novak")
	b.Press("n")
	b.waitForCurrentMessage("Tom Baker")
	b.Click("#msg" + question.StableID.String() + " [data-shortcut=f]")
	b.WaitText(".compose-slot form", "order.csv")
	b.discardReply("")
}

func testReplyToNewestMessage(t *testing.T, b mailPageBrowser) {
	long := strings.Repeat("More.\n", 60)
	b.store(inbox, "From: Petra <petra@example.net>\nMessage-ID: <1@x>\n\n"+long, time.Hour)
	b.store(inbox, "From: Tom <tom@example.net>\nIn-Reply-To: <1@x>\n\n"+long, time.Minute)
	b.visit("/webmail")
	b.Click(".row > a")
	b.waitForCurrentMessage("Tom")
	b.Press("PageDown") // Petra's message still fills most of the pane
	b.Wait(`document.getElementById("read").scrollTop > 600`)
	b.Press("r")
	b.WaitGone(".reply-buttons")
	b.discardReply("tom@example.net")
	b.Hover(".reply-buttons a")
	b.Screenshot(filepath.Join(t.ArtifactDir(), "buttons.png"))
	b.ClickText(".reply-buttons a", "Reply all")
	b.discardReply("tom@example.net")
}

func testListKeys(t *testing.T, b mailPageBrowser) {
	b.storeOnOneDay(pageSize + 5)
	b.visit("/webmail?sort=size")
	const firstRowTop = `document.querySelector(".row").getBoundingClientRect().top`
	before := browsertest.Eval[float64](b.Browser, firstRowTop)
	b.Click(".row > input")
	b.Wait(fmt.Sprintf(`%s === %v && document.querySelector(".chosen [value=archive]").getBoundingClientRect().bottom <= %[2]v`,
		firstRowTop, before))
	b.Wait(`document.querySelector(".row .size").offsetTop > document.querySelector(".row .who").offsetTop`)
	b.Type("*a")
	b.Wait(`document.querySelectorAll(".row :checked").length === 50`)
	b.WaitText(".chosen .all", "Select all 55")
	b.Screenshot(filepath.Join(t.ArtifactDir(), "selected.png"))
	b.Type("*n")
	b.WaitGone(".chosen")
	b.Type("gi")
	b.WaitText("#sort summary", "Newest")

	// Without an open conversation, the keys act on the row with the focus.
	waitForFocus := func(subject string) {
		t.Helper()
		b.Wait(`document.activeElement.closest("` + b.row(subject) + `") && !document.querySelector(".row :checked, #tools, .htmx-request")`)
	}
	b.DoubleClick(b.row("Mail 53") + " > input")
	waitForFocus("Mail 53")
	b.Type("e#")
	b.waitForNotice("1 message deleted")
	waitForFocus("Mail 51")
	b.Press("b")
	b.WaitVisible(".chosen .snooze .menu")
	b.Press("Escape")
	waitForFocus("Mail 51")
	b.Press("v")
	b.Fill(".chosen [name=new-folder]", "Offers")
	b.Screenshot(filepath.Join(t.ArtifactDir(), "move.png"))
	b.Press("Enter")
	b.waitForNotice("1 message moved to “Offers”")
	b.wantSubjects(`\Archive`, "Mail 53")
	b.wantSubjects(`\Trash`, "Mail 52")
	b.wantSubjects("Offers", "Mail 51")

	waitForFocus("Mail 50")
	b.Press("v")
	b.Click(".chosen [value=newfolder]") // the field is empty again
	b.WaitText("main h1", "New folder")
	b.Audit()
	b.Fill("[name=new-folder]", "Orders\n")
	b.waitForNotice("1 message moved to “Orders”")
}

func testNewMessageInOpenConversation(t *testing.T, b mailPageBrowser) {
	question := b.store(inbox, b.sample("thread-1"), time.Hour)
	b.visit("/webmail?open=" + question.String())
	b.Press("r")
	b.Wait(`document.activeElement.closest(".compose-slot [contenteditable]")`)
	b.Type("Friday ")
	b.store(inbox, b.sample("thread-2"), 0)
	b.WaitText("#arrived", "1 new message")
	b.WaitText(".row .who", "Tom Baker")
	b.Type("works.")
	b.WaitText(".compose-slot [contenteditable]", "Friday works.")
	if unread := b.folder(inbox).Unread; unread != 1 {
		t.Errorf("%d messages are unread before the new one is shown, want 1", unread)
	}
	b.Click("#arrived a")
	b.waitForCurrentMessage("Tom Baker")
	b.WaitGone("#arrived a")
	b.WaitText(".compose-slot [contenteditable]", "Friday works.")
	b.WaitText(".row .draft-label", "Draft")
	b.Click(".compose-close")
	b.ClickText("[data-draft]", "Friday works.")
	b.WaitText(".compose-slot [contenteditable]", "Friday works.")
	b.discardReply("petra@example.net")
	b.WaitText(".did", "Draft discarded")
}

func testRefreshLeavesListAlone(t *testing.T, b mailPageBrowser) {
	b.storeNumbered(30)
	b.visit("/webmail")
	b.ClickText(".row > a", "Mail 10")
	b.waitForConversation("Mail 10")
	b.DoubleClick("#read h1")
	const view = `[document.querySelector(".row.open").getBoundingClientRect().top, getSelection(), document.activeElement.id].join()`
	before := browsertest.Eval[string](b.Browser, view)
	b.store(inbox, "Subject: First arrival\n\nHello\n", 0)
	b.Wait(`document.getElementById("list").textContent.includes("First arrival")`)
	if after := browsertest.Eval[string](b.Browser, view); after != before || strings.Contains(after, ",,") {
		t.Errorf("row position, selected text and focus changed from %q to %q", before, after)
	}

	b.Click(".row.open > input")
	b.store(inbox, "Subject: Second arrival\n\nHello\n", 0)
	b.WaitText("#folders [aria-current] span", "31")
	b.Wait(`document.querySelector(".row.open > :checked") && !document.getElementById("list").textContent.includes("Second arrival")`)
	b.Click(".row.open > input")
	b.Wait(`document.getElementById("list").textContent.includes("Second arrival") && document.activeElement.matches(".row.open > input")`)
}

func testKeysQueueUp(t *testing.T, b mailPageBrowser) {
	b.storeNumbered(10)
	b.visit("/webmail")
	b.Press("j")
	b.waitForConversation("Mail 09")
	release := b.line.hold()
	b.Type("eeeeee")
	release()
	b.waitForConversation("Mail 03")
	if archived := b.folder(`\Archive`).Messages; archived != 6 {
		t.Errorf("six keys archived %d messages", archived)
	}

	// What follows "r" is the text of the reply, although "e" is a shortcut.
	release = b.line.hold()
	b.Type("jrSee you")
	release()
	b.WaitText(".compose-slot [contenteditable]", "See you")
	b.waitForConversation("Mail 02")
	b.discardReply("ida@company.test")
}

func testKeysCrossPages(_ *testing.T, b mailPageBrowser) {
	b.storeNumbered(pageSize + 2)
	b.visit("/webmail")
	b.ClickText(".row > a", "Mail 02")
	b.waitForConversation("Mail 02")
	for _, step := range [][2]string{{"j", "Mail 01"}, {"j", "Mail 00"}, {"k", "Mail 01"}, {"k", "Mail 02"}} {
		b.Press(step[0])
		b.waitForConversation(step[1])
	}
	b.Wait(`document.querySelector(".row.open").getBoundingClientRect().bottom <= innerHeight`)
}

func testOfficeRestarts(_ *testing.T, b mailPageBrowser) {
	b.storeNumbered(1)
	b.visit("/webmail")
	b.line.cut(unavailableOffice)
	b.WaitText("#connection", "Connection lost")
	b.store(inbox, "Subject: During the restart\n\nHello\n", 0)
	b.line.set(nil)
	b.WaitText("#list", "During the restart")
	b.WaitGone("#connection .banner")

	b.line.cut(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/me/login" {
			http.Redirect(w, r, "/me/login", http.StatusSeeOther)
		}
		return true
	})
	b.WaitText("#connection", "You are signed out.")
}

func testActionWithoutConnection(t *testing.T, b mailPageBrowser) {
	b.storeNumbered(3)
	b.visit("/webmail")
	b.Offline(true)
	defer b.Offline(false)
	b.WaitText("#connection", "Connection lost")
	b.Click(".row > a")
	b.WaitText("#connection", "the page could not be loaded")
	b.Offline(false)
	b.WaitGone("#connection .banner")
	b.Click(".row > a")
	b.waitForConversation("Mail 02")

	// The keys that wait behind a failed action are dropped with it.
	typed := make(chan struct{})
	b.line.set(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPost {
			return false
		}
		<-typed
		b.line.set(nil)
		return unavailableOffice(w, r)
	})
	b.Type("###")
	close(typed)
	b.WaitText("#connection", "Your last action may not have been completed.")
	b.Press("j")
	b.waitForConversation("Mail 01")
	b.WaitGone("#connection .banner")
	if left := b.folder(inbox).Messages; left != 3 {
		t.Errorf("%d messages are left, want all 3", left)
	}
}

// testOlderSafari imitates two of its traits: there is no checkVisibility, and no listeners run in a sandboxed frame.
func testOlderSafari(_ *testing.T, b mailPageBrowser) {
	b.line.set(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/layout/zone.js" { // which runs before mail.js
			return false
		}
		w.Header().Set("Content-Type", "text/javascript")
		io.WriteString(w, `delete Element.prototype.checkVisibility;
			document.addEventListener("load", ({ target }) => {
				if (target.contentDocument) target.contentDocument.addEventListener = () => {};
			}, true);`)
		return true
	})
	b.storeNumbered(1)
	b.store(inbox, "From: ida@example.net\nSubject: Formatted\nContent-Type: text/html\n\n<p>Hello</p>\n", 0)
	b.visit("/webmail")
	b.Press("j")
	b.Wait(`document.querySelector("iframe.sent").style.height`)
	b.Click("iframe.sent")
	b.Wait(`document.activeElement.matches("article")`)
	b.Press("e")
	b.waitForConversation("Mail 00")
}

// testMailPageLayout audits the list and a conversation. go test -artifacts keeps screenshots of them.
func testMailPageLayout(t *testing.T, b mailPageBrowser) {
	if err := b.mail.CreateFolder(t.Context(), "Customers"); err != nil {
		t.Fatal(err)
	}
	b.storeNumbered(2)
	b.store(inbox, b.sample("old-date"), 30*time.Hour, mailstore.Seen, mailstore.Flagged, mailstore.Answered)
	b.store(inbox, "From: "+strings.Repeat("a", 60)+"@example.net\nSubject: "+strings.Repeat("Wide", 40)+"\n\nHello\n", 50*time.Hour)
	question, _ := b.storeOrderThread(mailstore.Seen)
	copied := b.store(inbox, "In-Reply-To: <w-thread-2@example.net>\n"+
		b.sample("copy")+"\nTom wrote:\n> Between us:\n> she paid late\n> last time.\n",
		30*time.Minute)
	path := "/webmail?language=de&open=" + copied.String() + "&also=" + question.String()
	defer b.Open(b.line.URL + "/webmail?language=")
	audit := func(name string) {
		t.Helper()
		b.Screenshot(filepath.Join(t.ArtifactDir(), name+".png"))
		b.Audit()
	}
	const toolbarHeight = `document.getElementById("tools").offsetHeight`
	b.visit(path)
	audit("desktop")

	b.Phone()
	b.Dark(true)
	defer b.Dark(false)
	b.visit(path)
	audit("phone-conversation")
	if height := browsertest.Eval[int](b.Browser, toolbarHeight); height > 48 {
		t.Errorf("the toolbar is %d pixels high, want one row", height)
	}
	const smallTargets = `[...document.querySelectorAll(".panes :is(button, summary, .btn, .icon-button, .shut, .row > *, .filters > input)")]
		.filter((e) => e.checkVisibility() && Math.min(e.offsetWidth, e.offsetHeight) < 44).map((e) => e.outerHTML.slice(0, 80))`
	small := browsertest.Eval[[]string](b.Browser, smallTargets)
	b.Click("#tools [value=archive]")
	b.WaitVisible(".did")
	browsertest.Eval[any](b.Browser, `document.querySelector(".did button").focus() ?? true`) // the notice must outlast the audit
	audit("phone-list")
	if small = append(small, browsertest.Eval[[]string](b.Browser, smallTargets)...); len(small) > 0 {
		t.Errorf("touch targets below 44 pixels: %q", small)
	}
}
