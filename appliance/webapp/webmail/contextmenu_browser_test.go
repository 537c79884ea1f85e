package webmail

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore"
)

const openMenu = ".row-menu[open]"

// TestPartMenusAndTasks uses the menus of messages and folders in Chromium, with real mouse, touch and key events.
func TestPartMenusAndTasks(t *testing.T) {
	browser := browsertest.Start(t)
	for _, tc := range []struct {
		name string
		run  func(*testing.T, mailPageBrowser)
	}{
		{"Row", testMenuOfRow},
		{"Selection", testMenuOfSelection},
		{"Folder", testMenuOfFolder},
		{"Keyboard", testMenusByKeyboard},
		{"Layout", testMenuLayout},
		{"Marks", testMarksDiffer},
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

func (b mailPageBrowser) chooseForRow(subject string, entries ...string) {
	b.t.Helper()
	b.RightClick(".row a", subject)
	for _, entry := range entries {
		b.ClickText(openMenu+" :is(a, button, summary)", entry)
	}
}

// entriesOf returns the texts of a menu, without its row of icons.
func (b mailPageBrowser) entriesOf(menu string) []string {
	b.t.Helper()
	b.WaitVisible(menu)
	return browsertest.Eval[[]string](b.Browser,
		fmt.Sprintf(`[...document.querySelectorAll("%s :is(a, button):not(.menu-tools *)")].map((e) => e.textContent.trim())`, menu))
}

func testMenuOfRow(t *testing.T, b mailPageBrowser) {
	b.storeOnOneDay(4)
	b.store(inbox, offerWithFiles, time.Minute)
	b.visit("/webmail") // the click is the first use of the mouse
	b.RightClick(".row a", "Re: Offer")
	inContext := b.entriesOf(openMenu)
	b.Press("Escape")
	if b.folder(inbox).Unread != 5 {
		t.Error("the menu has marked a message as read")
	}
	b.ClickText(".row a", "Re: Offer")
	b.RightClick(".msg time", "")
	if got := b.entriesOf(".message-actions .menu"); !slices.Equal(got, inContext) {
		t.Errorf("the message's menu has %q, and the context menu %q", got, inContext)
	}
	b.ClickText(".message-actions button", "Flag")
	b.waitForNotice("1 message flagged")

	// The open conversation stays open.
	b.chooseForRow("Mail 00", "Mark as read")
	b.waitForNotice("1 message marked as read")
	b.chooseForRow("Mail 01", "Move")
	b.Fill(openMenu+" [name=new-folder]", "block\n")
	b.waitForNotice("1 message moved")
	b.chooseForRow("Mail 02", "Move", "block")
	b.Wait(`document.querySelectorAll(".row").length === 3 && !document.querySelector(".htmx-request")`)
	b.wantSubjects("block", "Mail 01", "Mail 02")
	b.waitForConversation("Re: Offer")

	b.chooseForRow("Mail 03", "Reply")
	b.Wait(`document.querySelector(".compose-live [name=subject]").value === "Re: Mail 03"`)
	b.discardReply("ida@company.test")
	b.chooseForRow("Re: Offer", "Block sender")
	b.waitForNotice("will be marked as spam")
	b.wantSubjects("Junk", "Re: Offer")
}

func testMenuOfSelection(t *testing.T, b mailPageBrowser) {
	b.storeOnOneDay(4)
	b.visitInbox()
	b.Click(b.row("Mail 00") + " > input")
	b.Click(b.row("Mail 01") + " > input")
	b.chooseForRow("Mail 01", "Archive")
	b.waitForNotice("2 messages archived")

	// A row whose menu cannot be loaded gets the toolbar's actions.
	b.line.set(func(_ http.ResponseWriter, r *http.Request) bool {
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "menu=", "", 1)
		return false
	})
	b.chooseForRow("Mail 02", "Flag")
	b.waitForNotice("1 message flagged")
	if b.folder(inbox).Unread != 2 {
		t.Error("the menu has marked a message as read")
	}
}

func testMenuOfFolder(t *testing.T, b mailPageBrowser) {
	if err := b.mail.CreateFolder(t.Context(), "Plans"); err != nil {
		t.Fatal(err)
	}
	b.storeOnOneDay(2)
	b.store("Plans", "Subject: Hall\n\nHello\n", time.Hour)
	b.store(string(mailstore.Trash), "Subject: Old\n\nHello\n", time.Hour)
	choose := func(folder, entry string) {
		t.Helper()
		b.RightClick("#folders a", folder)
		b.ClickText(openMenu+" :is(a, button)", entry)
	}
	b.visitInbox()
	choose("Plans", "Mark all as read")
	b.waitForNotice("1 message marked as read")
	b.WaitText(".list-name", "Inbox")
	choose("Trash", "Empty folder")
	b.waitForNotice("1 message permanently deleted")
	if got := b.folder(inbox); got.Unread != 2 || !strings.Contains(strings.Join(b.Dialogs(), ""), "all messages in “Trash”") {
		t.Errorf("the inbox is %+v, after the dialogs %q", got, b.Dialogs())
	}

	choose("Plans", "New subfolder")
	b.Fill("[name=name]", "2027\n")
	b.waitForNotice("Folder “2027” created.")
	b.wantSubjects("Plans/2027")
	b.Hover(".list-name")
	choose("Plans", "Delete")
	b.WaitText("[role=alertdialog]", "Delete “Plans”?")
}

func testMenusByKeyboard(t *testing.T, b mailPageBrowser) {
	b.storeOnOneDay(2)
	b.visitInbox()
	b.WaitText(".today", "Tasting <b>")
	b.Press("j")
	b.waitForConversation("Mail 01")
	b.Press("Shift+F10")
	b.WaitVisible(openMenu)
	b.Press("ArrowRight")
	b.Wait(`document.activeElement.title === "Reply all"`)
	b.Press("Delete") // it is no shortcut here
	b.Press("Escape")
	b.Wait(`document.activeElement.matches(".row.open > a") && !document.querySelector(".row-menu")`)

	b.Press(".")
	b.WaitVisible(openMenu)
	b.Type("create t\n")
	b.Wait(`document.activeElement.name === "title" && document.activeElement.value === "Mail 01"`)
	b.Press("Enter")
	b.waitForNotice("Task created.")
	b.Press("z")
	b.Wait(`!document.querySelector(".did, .htmx-request")`)
	if tasks := b.tasks.all(); len(tasks) > 0 {
		t.Errorf("after Undo there are the tasks %+v", tasks)
	}

	b.Press("t")
	b.Wait(`document.activeElement.name === "title"`)
	b.Press("Enter")
	b.waitForNotice("Task created.")
	b.Press("s")
	b.waitForNotice("1 message flagged")
	b.Press("u")
	b.ClickText(".today a", "Open the message for “Mail 01”")
	b.waitForConversation("Mail 01")
	b.wantSubjects(inbox, "Mail 00", "Mail 01")
}

func testMenuLayout(t *testing.T, b mailPageBrowser) {
	open := "/webmail?open=" + b.store(inbox, offerWithFiles, time.Minute).String()
	wantInWindow := func(selector, name string) {
		t.Helper()
		b.WaitVisible(selector)
		b.screenshot(name)
		b.Wait(fmt.Sprintf(`((e, box = e.getBoundingClientRect()) => box.left >= 0 && box.top >= 0 && box.right <= innerWidth &&
			box.bottom <= innerHeight && e.scrollWidth <= e.clientWidth)(document.querySelector(%q))`, selector))
	}
	for _, language := range []string{"de", "cs", "en"} {
		for _, width := range []int64{1280, 390} {
			name := fmt.Sprint(language, "-", width, "-")
			b.Viewport(width, 800)
			b.visit("/webmail?language=" + language)
			b.Hover("#sort > summary")
			b.WaitVisible(".can-drag")
			b.RightClick(".row a", "")
			b.WaitVisible(openMenu + " [data-shortcut=t]")
			wantInWindow(openMenu+" .menu", name+"context")
			b.Audit()

			if width == 390 {
				b.Phone()
			}
			b.visit(open)
			b.Click("details.seen summary")
			b.screenshot(name + "preview")
			b.Audit()
			b.visit(open)
			b.Click(".message-actions summary")
			wantInWindow(".message-actions .menu", name+"menu")
			b.Click(".message-actions [data-shortcut=t]")
			wantInWindow(".panel", name+"task")
			b.Click(".panel button.main")
			b.WaitVisible(".did")
		}
	}
}

func testMarksDiffer(t *testing.T, b mailPageBrowser) {
	ref := b.store(inbox, offerWithFiles, time.Minute, "$label2") // which is orange
	b.visit("/webmail?open=" + ref.String())
	b.screenshot("marks")
	looks := browsertest.Eval[[]string](b.Browser, `[".external", ".importance", ".label"].map((selector) => {
		const mark = document.querySelector("#read " + selector + ":not(.menu *)"), style = getComputedStyle(mark);
		return [mark.querySelector("svg") && "icon", style.borderTopStyle !== "none" && "outline",
			style.backgroundColor !== "rgba(0, 0, 0, 0)" && "fill"].filter(Boolean).join(" ");
	})`)
	if want := []string{"icon outline", "", "fill"}; !slices.Equal(looks, want) {
		t.Errorf("the marks have %q, want %q", looks, want)
	}
	b.Wait(`document.querySelector(".importance").getBoundingClientRect().bottom <
		document.querySelector(".recipients").getBoundingClientRect().top`)
	b.Audit()
}
