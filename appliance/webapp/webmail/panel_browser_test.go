package webmail

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/mailsettings"
	"posthouse/mailstore/rules"
)

const openPanel = ".panel-dialog[open]"

func TestPartPanels(t *testing.T) {
	browser := browsertest.Start(t)
	start := func(t *testing.T, f mailPageFixture) mailPageBrowser {
		b := mailPageBrowser{browser.For(t), f, newFaultyLine(t, f.url)}
		b.Desktop()
		return b
	}

	t.Run("Unsubscribe", func(t *testing.T) {
		f, list := newListFixture(t)
		b := start(t, f)
		defer b.Open("about:blank")
		b.store(inbox, "From: ida@company.test\nSubject: Lunch\n\nHello\n", 3*time.Hour)
		b.store(inbox, strings.Replace(newsletter, "January", "December", 1), 2*time.Hour)
		b.visit("/webmail?open=" + b.store(inbox, list.Sign(newsletter), time.Hour).String())
		b.ClickText(".author a", "Unsubscribe")
		b.WaitText(openPanel, "Unsubscribe from Weekly Deals?")
		b.Press("#") // not for the message behind the dialog
		b.ClickText(openPanel+" a", "Cancel")
		b.WaitGone(openPanel)
		if len(list.Requests()) > 0 {
			t.Fatal("a request was sent without confirmation")
		}
		b.ClickText(".author a", "Unsubscribe")
		b.WaitVisible(openPanel)
		release := b.line.hold()
		b.Click(openPanel + " button")
		b.WaitText(openPanel, "Unsubscribing…")
		b.ClickAgain()
		release()
		b.WaitText(openPanel, "Unsubscribed from Weekly Deals")
		b.Audit()
		b.ClickText(openPanel+" button", "Archive 2 messages")
		b.waitForRows("Lunch")
		b.Press("z")
		b.waitForRows("January prices December prices Lunch")
		if requests := list.Requests(); len(requests) != 1 {
			t.Errorf("sent %+v", requests)
		}
		b.CheckErrors()
	})

	t.Run("UnsubscribeByEmail", func(t *testing.T) {
		f, _ := newListFixture(t)
		b := start(t, f)
		defer b.Open("about:blank")
		b.store(inbox, newsletter, time.Hour)
		b.Phone()
		b.visit("/webmail")
		b.ClickText(".row a", "January prices")
		b.ClickText(".author a", "Unsubscribe")
		b.WaitVisible(openPanel)
		b.Wait(`(history.back(), true)`)
		b.WaitGone(openPanel)
		b.ClickText(".row a", "January prices")
		b.ClickText(".author a", "Unsubscribe")
		b.ClickText(openPanel+" a", "Unsubscribe by email")
		b.WaitGone(openPanel)
		b.WaitText(".compose-live [name=subject]", "Leave 42")
		b.Wait(`document.activeElement.matches(".compose [name=text]")`)
		b.CheckErrors()
	})

	t.Run("BlockSender", func(t *testing.T) {
		var store *rules.Store
		f, _ := newListFixture(t, func(d *fakes) {
			store = rules.New(rules.Deps{Rows: d.Rows(), Now: d.Now, Log: d.Log})
			d.Rules = func() *rules.Store { return store }
		})
		b := start(t, f)
		defer b.Open("about:blank")
		wantOpinion := func(want rules.Opinion) {
			t.Helper()
			if got, err := store.Opinion(formUser.Mailbox, "tom@shop.test"); got != want || err != nil {
				t.Errorf("the sender is %q, %v; want %q", got, err, want)
			}
		}
		choose := func(action string) {
			b.Click(".message-actions summary")
			b.ClickText(".message-actions button", action)
		}
		b.visit("/webmail?open=" + b.store(inbox, "From: Tom@shop.test\nSubject: Offer\n\nHello\n", time.Hour).String())
		choose("Allow sender")
		b.WaitText(".did", "Messages from tom@shop.test will no longer be marked as spam.")
		choose("Block sender")
		b.WaitText(".did", "will be marked as spam. The message was moved to Junk.")
		b.WaitGone(".msg")
		b.wantSubjects("Junk", "Offer")
		wantOpinion(rules.Blocked)
		b.ClickText(".did button", "Undo")
		b.waitForConversation("Offer")
		b.wantSubjects(inbox, "Offer")
		wantOpinion(rules.Allowed)
		b.CheckErrors()
	})

	t.Run("Search", func(t *testing.T) {
		b := start(t, newMailPageFixture(t))
		defer b.Open("about:blank")
		for i, text := range []string{"petra invoice", "tom lunch", "tom invoice", "ida plan"} {
			from, subject, _ := strings.Cut(text, " ")
			b.store(inbox, "From: "+from+"@shop.test\nSubject: "+subject+"\n\nHello\n", time.Duration(i+1)*time.Hour)
		}
		b.visit("/webmail")
		b.Fill(".find input", "lunch OR invoice")
		b.Press("Enter")
		b.Wait(`new URLSearchParams(location.search).get("find") === "lunch OR invoice" && document.activeElement.matches(".row > a")`)
		b.waitForRows("invoice lunch invoice")
		b.ClickText(".search-box a", "Search options")
		b.WaitText(openPanel+" [name=words]", "lunch OR invoice")
		b.Type("tom OR ida")
		b.ClickText(openPanel+" label", "Unread")
		b.Fill(openPanel+" [name=without]", "lunch")
		b.Press("Enter")
		b.waitForRows("invoice")
		b.WaitText(".find input", "from:tom OR from:ida lunch OR invoice -lunch is:unread")
		b.Wait(`new URLSearchParams(location.search).get("find") === document.querySelector(".find input").value`)
		b.Phone()
		b.ClickText(".search-box a", "Search options")
		b.WaitText(openPanel+" [name=from]", "tom OR ida")
		b.Audit()
		b.Screenshot(filepath.Join(t.ArtifactDir(), "search-phone.png"))
		b.ClickText(openPanel+" button", "Create rule")
		b.Wait(`location.pathname === "/me/rules/edit" && new URLSearchParams(location.search).getAll("omitted").includes("is:unread")`)
	})

	t.Run("ShortcutsAndAutoReply", func(t *testing.T) {
		var stored storedAutoReply
		stored.Store(&mailsettings.AutoReply{Text: "Away", Until: "2027-01-04"})
		f, _ := newListFixture(t, stored.install, func(d *fakes) {
			d.Zone = func() *time.Location { return time.UTC }
			d.Now = func() time.Time { return time.Date(2026, 12, 28, 12, 0, 0, 0, time.UTC) }
		})
		b := start(t, f)
		defer b.Open("about:blank")
		b.visit("/webmail")
		b.Press("?")
		b.WaitText(openPanel, "Next conversation")
		b.Press("Escape")
		b.WaitGone(openPanel)
		b.Click(".top .help")
		b.WaitVisible(openPanel)
		b.Press("?")
		b.WaitGone(openPanel)

		b.ClickText("#auto-reply button", "Turn off")
		b.WaitText(".did", "Automatic reply turned off")
		b.WaitGone("#auto-reply .banner")
		b.ClickText(".did button", "Undo")
		b.WaitText("#auto-reply", "Your automatic reply is on until 4 January.")
		b.Phone()
		b.Dark(true)
		b.CheckErrors()
	})
}
