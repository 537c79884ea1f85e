package processes

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cdpnetwork "github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"posthouse/appliance/data/filetransfer/pst/psttest"
	"posthouse/appliance/webapp/browsertest"
)

// userPage is one state of a page that users see.
type userPage struct {
	template string // as in "webmail/mail" for webmail/pages/mail.html
	state    string
	path     string // in which {day} is the day of the fixture's events; "" stays on the previous page
	steps    func(*pageFixture, *browsertest.Browser)
	shows    string // selects an element that proves that the state was reached
}

// clicks returns steps that click each "selector" or "selector|name" in turn.
func clicks(targets ...string) func(*pageFixture, *browsertest.Browser) {
	return func(_ *pageFixture, b *browsertest.Browser) {
		for _, target := range targets {
			selector, name, _ := strings.Cut(target, "|")
			b.ClickText(selector, name)
		}
	}
}

// userPages lists the pages in the order in which the test visits them.
func userPages() []userPage {
	type fixture = pageFixture
	type browser = browsertest.Browser
	return []userPage{
		{"layout/login", "", "/", nil, "[name=password]"},
		{"manual/manual", "contents", "/help/", nil, ".sections a"},
		{"manual/manual", "page", "/help/webmail", nil, "article table"},
		{"onboarding/welcome", "code", "/welcome", nil, "[name=code]"},
		{"onboarding/welcome", "password", "", func(f *fixture, b *browser) { b.Open(f.origin + f.welcomePath()) }, "[name=new]"},

		{"webmail/mail", "inbox", "", (*fixture).signIn, ".row"},
		{"webmail/mail", "selection", "/webmail", clicks(".row input[type=checkbox]"), "#list [value=archive]"},
		{"webmail/mail", "invitation", "/webmail", clicks(".row a|Planning"), ".invitation"},
		{"webmail/mail", "HTML", "/webmail", clicks(".row a|Newsletter"), "#read iframe"},
		{"webmail/unsubscribe", "", "", openUnsubscribePage, ".panel [href^='/webmail/write']"},
		{"webmail/search", "", "/webmail?panel=search&find=from:petra+order", nil, "[name=from][value=petra]"},
		{"webmail/shortcuts", "", "/webmail?panel=shortcuts", nil, ".shortcuts kbd"},
		{"webmail/mail", "automatic reply", "/webmail", turnAutoReplyOffAndUndo, "#auto-reply .banner"},
		{"webmail/snooze", "", "/webmail", clicks(".row a|Newsletter", "#read .snooze summary", "#read .snooze [value=custom]"),
			"main [role=alert] ~ label"},
		{"webmail/newfolder", "", "/webmail", clicks(".row a|Newsletter", "#read .tools summary|Move", "#read [value=newfolder]"),
			"main.folders [name=new-folder]"},
		{"webmail/task", "", "/webmail", openTaskPage, ".panel [name=due]"},
		{"webmail/mail", "conversation", "/webmail", clicks(".row a|Order 4711"), ".attached"},
		{"webmail/mail", "inline reply", "", replyWithCcAndFile, "#read #letter"},
		{"webmail/mail", "undo", "", discardAndArchive, ".did [value=undo]"},
		{"webmail/mail", "search", "/webmail?find=friday", nil, ".row"},
		{"webmail/several", "", "", trashAllResults, "[name=agreed] ~ label"},
		{"webmail/write", "", "/webmail/write?to=petra@example.net,david", nil, "#letter.compose-live [data-state=invalid]"},
		{"webmail/mail", "sent", "/webmail/write?subject=Mistake&to=petra@example.net,{colleague}", sendMessage, "#list"},
		{"webmail/folders", "", "/webmail/folders?folder=Customers", nil, "[value=remove]"},
		{"webmail/labels", "", "/webmail?panel=labels", nil, ".label-colors"},
		{"webmail/share", "", "/webmail/share?folder=Customers", nil, ".readers"},
		{"webmail/error", "", "/webmail/file?id=none", nil, "main [role=alert]"},

		{"calendar/calendar", "week", "/calendar?day={day}", nil, ".week .event"},
		{"calendar/calendar", "day", "/calendar?view=day&day={day}", nil, ".one .event"},
		{"calendar/calendar", "month", "/calendar?view=month&day={day}", nil, "table.month .event"},
		{"calendar/calendar", "list", "/calendar?view=list&day={day}", nil, ".agenda .event"},
		{"calendar/calendar", "popover", "", clicks(".event|Weekly"), ".popover [title=Edit]"},
		{"calendar/event", "own", "", clicks(".popover a|Edit"), "#guests"},
		{"calendar/event", "invitation", "/calendar?view=list&day={day}", clicks(".event|Planning", ".popover a|Details"),
			".one-event [value=maybe]"},
		{"calendar/calendar", "undo", "/calendar?day={day}", clicks(".event|Call", ".popover [value=delete]"), ".did"},
		{"calendar/editcalendar", "", "", clicks(".new-calendar"), "[name=color]"},
		{"calendar/tasks", "", "/calendar?view=tasks&in=errands", nil, "button.tick"},
		{"calendar/removelist", "", "", clicks("[value=remove]"), "[value=sure]"},
		{"calendar/task", "", "/calendar?view=tasks", clicks(".tasks li a|Keys"), "[name=priority]"},
		{"calendar/notes", "", "/calendar?view=notes", nil, ".nothing"},
		{"calendar/note", "", "", clicks("a.main|New note"), "#note"},
		{"calendar/readers", "", "/calendar/readers", clicks("[action='/calendar/link'] button"), ".made"},
		{"calendar/deleted", "", "/calendar/deleted", nil, ".readers button"},
		{"calendar/sorry", "", "/calendar/event?in=calendar&name=none.ics", nil, "main.narrow [role=alert]"},
		{"filetransfer/files", "", "/me/files", nil, "[name=file]"},
		{"filetransfer/files", "preview", "", previewFileImport, "[action*=confirm]"},
		{"filetransfer/files", "canceled", "", clicks("#result button|Cancel"), "[name=file]"},
		{"filetransfer/files", "imported", "", confirmFileImport, "[name=file]"},
		{"filetransfer/files", "pst", "", importPSTWithoutMail, "[name=file]"},
		{"calendarfiles/transfer", "choose", "/calendar?transfer", nil, "[name=file]"},
		{"calendarfiles/transfer", "preview", "", previewCalendarImport, "[name=in-0]"},
		{"calendarfiles/transfer", "canceled", "", clicks("[value=close]"), "[name=file]"},
		{"feeds/internet", "", "/calendar/internet", nil, "[name=address]"},
		{"scheduling/find", "", "/plan?who={colleague}&seats=2&minutes=60", nil, ".choice"},
		{"scheduling/rooms", "", "/plan/rooms?day={day}", nil, "table.rooms"},

		{"contacts/people", "list", "/contacts", nil, ".entry"},
		{"contacts/people", "contact", "", clicks(".entry|Petra"), "#shown dl"},
		{"contacts/edit", "", "", clicks("#shown a|Edit"), "[name=given]"},
		{"contacts/group", "", "/contacts/new?group=", nil, "[name=members]"},
		{"contacts/people", "group", "", createContactGroup, ".members li"},
		{"contacts/import", "choose", "/contacts/import", nil, "[name=file]"},
		{"contacts/import", "preview", "", previewContactImport, "[name=also]"},
		{"contacts/deleted", "", "/contacts/deleted", nil, "main form button"},
		{"contacts/sorry", "", "/contacts/edit?contact=none", nil, "main [role=alert]"},

		{"webmail/recall", "", "/webmail?in=Sent", openRecallPage, ".panel button.main"}, // the undo period is over by now
		{"webmail/mail", "recalled", "", recallMessage, "#read .recall dl"},

		{"preferences/me", "general", "/me", chooseDisplaySettings, "#phone-setup"},
		{"preferences/me", "calendar", "", clicks(".index a|Calendar"), "#invitations"},
		{"preferences/me", "security", "", clicks(".index a|Security"), "#sign-ins a"},
		{"preferences/me", "devices", "", listDevices, "#removing .danger"},
		{"preferences/me", "device removed", "", removeDevice, "#your-devices"},
		{"preferences/me", "mail", "/me#away", submitAutoReplyAfterSignOut, "[name=signature]"},
		{"signatures/signatures", "", "", clicks("#signature .btn"), ".signature-editor"},
		{"preferences/rules", "", "/me/rules", nil, "[action='/me/rules/change']"},
		{"preferences/rule", "", "/me/rules/edit", nil, "form.edit"},
		{"preferences/rulejob", "folder", "/me/rules?apply=0", nil, "[value=count]"},
		{"preferences/rulejob", "count", "", clicks("[value=count]"), ".rule-job h2"},
		{"preferences/senders", "", "/me/senders", nil, "form.needs"},
		{"preferences/assistants", "", "/me?assistant=", nil, "[name=assistant]"},
		{"preferences/space", "", "/me/space", nil, "main .card"},
		{"preferences/held", "", "/me/held", nil, "[href$='#held']"},
		{"preferences/deleted", "", "/me/deleted", nil, "[name=key]"},
		{"signins/signins", "", "/me/sign-ins", nil, "#activity .needs"},
		{"signins/signins", "confirmation", "", clicks("#browsers .btn"), "main .danger"},
		{"push/notifications", "", "/me/notifications", nil, "main .card"},
		{"migration/mine", "", "/me/old-mail", nil, "[type=password]"},
		{"layout/unlock", "", "/administration", nil, ".own [name=password]"},
		{"preferences/password", "", "/me?tab=security", changePassword, "main:not(:has(form))"},
		{"websignin/away", "", "", visitWithUnknownHome, "main [data-waits] .btn"},
	}
}

// openUnsubscribePage follows the Unsubscribe link of the open message, as a browser without JavaScript does.
func openUnsubscribePage(_ *pageFixture, b *browsertest.Browser) {
	b.Open(browsertest.Eval[string](b, `document.querySelector(".author [data-panel]").href`))
}

func openTaskPage(_ *pageFixture, b *browsertest.Browser) {
	b.ClickText(".row a", "Newsletter")
	b.WaitVisible(".message-actions")
	b.Open(browsertest.Eval[string](b, `document.querySelector("[data-shortcut=t]").href`))
}

func sendMessage(_ *pageFixture, b *browsertest.Browser) {
	b.WaitVisible("#letter.compose-live")
	b.Click("#letter [value=send]")
	b.WaitVisible(".did")
}

func openRecallPage(_ *pageFixture, b *browsertest.Browser) {
	b.ClickText(".row a", "Mistake")
	b.WaitText("#read", "Mistake")
	b.Open(browsertest.Eval[string](b, `document.querySelector(".message-actions [data-panel]").href`))
}

func recallMessage(f *pageFixture, b *browsertest.Browser) {
	b.Click(".panel button.main")
	b.WaitText("#read .recall", "Message partly recalled")
	inbox, err := f.Inbox(f.colleague)
	f.check(err)
	if slices.Contains(inbox, "Mistake") || !strings.Contains(strings.Join(inbox, "\n"), "recalled a message") {
		f.t.Errorf("the colleague's inbox has %q, want a notice instead of the message", inbox)
	}
}

func turnAutoReplyOffAndUndo(_ *pageFixture, b *browsertest.Browser) {
	b.ClickText("#auto-reply button", "Turn off")
	b.WaitText(".did", "turned off")
	b.WaitGone("#auto-reply .banner")
	b.ClickText(".did button", "Undo")
}

const attachedText = "Order 4711 is confirmed."

// replyWithCcAndFile writes a reply to the open message without sending it.
func replyWithCcAndFile(f *pageFixture, b *browsertest.Browser) {
	b.ClickText("#read a", "Reply")
	b.WaitVisible("#read #letter.compose-live")
	b.Type("Friday works.")
	b.Click("#letter [data-show=cc]")
	b.Fill("[name=cc]", f.colleague.Address+"\n")
	b.ChooseFiles("#letter .compose-attach", f.writeFile("confirmation.txt", attachedText))
	b.WaitText("#letter", "confirmation.txt")
}

func discardAndArchive(_ *pageFixture, b *browsertest.Browser) {
	b.Click("#letter [value=discard]")
	b.WaitText(".did", "Draft discarded")
	b.Click("#read [value=archive]")
	b.WaitText(".did", "archived")
	browsertest.Eval[any](b, `document.querySelector(".did button").focus() ?? true`) // the notice stays while it has the focus
}

func trashAllResults(f *pageFixture, b *browsertest.Browser) {
	b.Open(f.origin + "/webmail?find=order")
	b.Click("#list [name=page]")
	b.Click("#list [name=all]")
	b.Click("#list [value=delete]")
}

func createContactGroup(_ *pageFixture, b *browsertest.Browser) {
	b.Fill("[name=name]", "Customers "+longName)
	b.Fill("[name=members]", "petra@example.net, tom@example.net")
	b.ClickText("main button", "Save")
}

func previewContactImport(f *pageFixture, b *browsertest.Browser) {
	b.ChooseFiles("[name=file]", f.writeFile("contacts.csv", "First Name,Last Name,E-mail Address\nPetra,Novak,petra@example.net\n"+
		"Tom,"+longName+",tom@example.net\n"))
	b.Click("button.main")
}

func previewCalendarImport(f *pageFixture, b *browsertest.Browser) {
	b.ChooseFiles("[name=file]", f.writeFile("work.ics", "BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART:20200106T090000Z\nSUMMARY:"+longName+
		"\nEND:VEVENT\nBEGIN:VEVENT\nSUMMARY:No date\nEND:VEVENT\nEND:VCALENDAR\n"))
	b.Click("button.main")
}

func previewFileImport(f *pageFixture, b *browsertest.Browser) {
	message := "From a@example.org Mon Jan  4 09:00:00 2021\nX-GM-THRID: 1\nX-Gmail-Labels: Sent,Orders/" + longName +
		"\nSubject: a\n\ntext\n\n"
	b.ChooseFiles("[name=file]", f.writeFile("All mail.mbox", message+message))
	b.ClickText("button", "Show preview")
	b.WaitText("#result", "Nothing has been imported yet.")
}

func confirmFileImport(f *pageFixture, b *browsertest.Browser) {
	previewFileImport(f, b)
	b.ClickText("#result button", "Import")
	b.WaitText("#result", "Imported messages: 2,")
}

func importPSTWithoutMail(f *pageFixture, b *browsertest.Browser) {
	file := psttest.File{Folders: []psttest.Folder{
		{Name: "Inbox", Items: []psttest.Item{psttest.Mail("Offer", nil), psttest.NewItem("IPM.Activity", "<b>Call</b>", nil)}},
		{Name: "Calendar", Class: "IPF.Appointment", Items: []psttest.Item{psttest.Event("Fair", time.Unix(1e9, 0), nil)}},
	}}
	b.ChooseFiles("[name=file]", f.writeFile("archive.pst", string(file.Bytes())))
	b.Click("[name=no-mail]")
	b.ClickText("button", "Show preview")
	b.WaitText("#result", "Disk space needed")
	b.ClickText("#result button", "Import")
	b.WaitText("#result", "Imported messages: 0, events and tasks: 1,")
	b.WaitText("#result", "<b>Call</b>")
}

func changePassword(f *pageFixture, b *browsertest.Browser) {
	b.Fill("[name=old]", f.user.Password)
	b.Fill("[name=new]", "a new password")
	b.Fill("[name=again]", "a new password\n")
}

// visitWithUnknownHome gets the page about an unreachable office without starting a second one.
func visitWithUnknownHome(f *pageFixture, b *browsertest.Browser) {
	cookie := cdpnetwork.SetCookieParams{Name: "__Host-posthouse-person", Value: "0123456789abcdef.x", URL: f.origin, Secure: new(true)}
	_, err := chromedp.Call(b.Context(), cdpnetwork.SetCookie, cookie)
	f.check(err)
	b.Open(f.origin + "/contacts")
}

func (f *pageFixture) writeFile(name, content string) (path string) {
	f.t.Helper()
	path = filepath.Join(f.t.TempDir(), name)
	f.check(os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestPartEveryUserPageOpens(t *testing.T) {
	tourUserPages(t, (*browsertest.Browser).CheckErrors)
}

func TestPartEveryUserPageIsUsable(t *testing.T) {
	tourUserPages(t, (*browsertest.Browser).Audit)
}

// tourUserPages calls check on each page at 1280 pixels in light colors with a mouse, and at 390 pixels in dark colors
// with a touch screen. PICTURES=directory saves screenshots.
func tourUserPages(t *testing.T, check func(*browsertest.Browser)) {
	t.Parallel()
	f := newPageFixture(t)
	day := time.Now().UTC().AddDate(0, 0, 7).Truncate(7*24*time.Hour).AddDate(0, 0, 2) // a Wednesday to come
	f.fillMail()
	f.fillCalendar(day)
	f.fillSettings()
	placeholders := strings.NewReplacer("{day}", day.Format(time.DateOnly), "{colleague}", f.colleague.Address)
	browser := browsertest.Start(t)
	for _, page := range userPages() {
		name := strings.TrimSpace(strings.Replace(page.template, "/", " ", 1) + " " + page.state)
		t.Run(name, func(t *testing.T) {
			b, fixture := browser.For(t), *f
			fixture.t = t
			b.Desktop()
			b.Dark(false)
			if page.path != "" {
				b.Open(f.origin + placeholders.Replace(page.path))
			}
			if page.steps != nil {
				page.steps(&fixture, b)
			}
			b.WaitVisible(page.shows)
			audit := func(width string) {
				if dir := os.Getenv("PICTURES"); dir != "" {
					b.Screenshot(filepath.Join(dir, strings.ReplaceAll(name, " ", "-")+"-"+width+".png"))
				}
				t.Run(width, func(t *testing.T) { check(b.For(t)) })
			}
			audit("1280")
			b.Phone()
			b.Dark(true)
			audit("390")
		})
	}
}

func TestUserPagesListsEveryPage(t *testing.T) {
	exempt := []string{
		"calendar/agenda",                  // TestPartUsersReadAndReplyWhileTheirOfficeIsDown audits it
		"ui/", "setup/", "welcome/letters", // for administrators
		"apppasswords/", // audited by TestPartAppPasswordIsCreatedScannedAndRevoked
		"layout/frame",  // part of every page
		"listpages/",    // audited by TestPartMailingListIsModeratedAndUnsubscribed
		"webmail/print", // audited by TestPartSearchAndPrint
		"webmail/view",  // a message's own HTML, in a frame
		"twofactor/",    // audited by TestPartTwoFactorSignInAtEveryOffice
		"guide/",        // audited by TestPartGuide
	}
	paths, err := filepath.Glob("../../appliance/*/*/pages/*.html")
	nested, _ := filepath.Glob("../../appliance/*/*/*/pages/*.html")
	paths = append(paths, nested...)
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no templates: %v", err)
	}
	isWholePage := regexp.MustCompile(`(?i)\{\{-? *template "head"|<!doctype`)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(filepath.Dir(filepath.Dir(path))) + "/" + strings.TrimSuffix(filepath.Base(path), ".html")
		isExempt := slices.Contains(exempt, name) || slices.Contains(exempt, filepath.Dir(name)+"/")
		if isWholePage.Match(text) && !isExempt && !slices.ContainsFunc(userPages(), func(p userPage) bool { return p.template == name }) {
			t.Errorf("add %s to userPages", name)
		}
	}
}
