package webmail

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

func (b mailPageBrowser) screenshot(name string) {
	b.Screenshot(filepath.Join(b.t.ArtifactDir(), name+".png"))
}

// TestPartSearchAndPrint searches and prints in Chromium, with real mouse, touch and key events.
func TestPartSearchAndPrint(t *testing.T) {
	browser := browsertest.Start(t)
	for name, run := range map[string]func(*testing.T, mailPageBrowser, searchFixture){
		"Scope": testSearchScope, "FormDetours": testSearchFormDetours, "Print": testPrinting, "Theme": testForcedTheme,
	} {
		t.Run(name, func(t *testing.T) {
			f := newSearchFixture(t)
			b := mailPageBrowser{browser.For(t), f.mailPageFixture, newFaultyLine(t, f.url)}
			b.Desktop()
			b.Dark(false)
			defer b.Open("about:blank")
			run(t, b, f)
			b.CheckErrors()
		})
	}
	t.Run("ComposeDetours", func(t *testing.T) { newComposeTest(t, browser.For(t)).detours() })
}

func testSearchScope(t *testing.T, b mailPageBrowser, f searchFixture) {
	b.visit("/webmail")
	b.ClickText("#folders a", "Sales")
	b.waitForRows("order")
	b.WaitText(".row .handling", "replied to by Boris Králíček")
	if browsertest.Eval[bool](b.Browser, `[...document.querySelectorAll(".row .who, .row .tag")].some((e) => e.scrollWidth > e.clientWidth)`) {
		t.Error("a name in the row is cut off")
	}
	b.Fill(".find input", "Okafor\n")
	b.waitForRows("order archived")
	b.WaitText("#scope [aria-current]", "Sales")
	b.screenshot("search-sales")
	b.ClickText("#scope a", "Sales / Inbox")
	b.waitForRows("order")
	b.ClickText("#scope a", "Everywhere")
	b.waitForRows("deleted order archived spam lent")
	b.Fill(".find input", "subject:{order lent}\n") // the scope stays
	b.waitForRows("order lent")

	f.isSalesDown.Store(true)
	b.Phone()
	b.Dark(true)
	b.Fill(".find input", "okafor -category:social\n")
	b.waitForRows("deleted lent")
	b.WaitText("#scope", "“Sales” is unreachable")
	b.WaitText("#scope", "“category:” is not a search operator")
	b.screenshot("search-phone-dark")
	b.Audit()
	f.isSalesDown.Store(false)
	b.ClickText("#scope a", "Boris")
	b.waitForRows("lent")
	b.Click(".find input")
	b.Press("Escape") // back to where the search began
	b.waitForRows("order")
}

func testSearchFormDetours(t *testing.T, b mailPageBrowser, _ searchFixture) {
	const values = `[...new FormData(document.querySelector(".search-form form"))].map(([name, value]) => name + "=" + value).join("&")`
	fill := func(since string) string {
		b.visit("/webmail?find=oak&scope=Shared/sales&sort=oldest")
		b.ClickText(".search-box a", "Search options")
		for name, text := range map[string]string{"from": "ruth OR me", "to": "sales", "subject": "order", "without": "lunch"} {
			b.Fill(openPanel+" [name="+name+"]", text)
		}
		for _, label := range []string{"Unread", "Flagged", "Has attachment"} {
			b.ClickText(openPanel+" label", label)
		}
		b.Click(openPanel + " [name=without]")
		b.Type("\t" + since)
		for !browsertest.Eval[bool](b.Browser, `document.activeElement.name === "until"`) {
			b.Press("Tab")
		}
		b.Type("02022026")
		typed := browsertest.Eval[string](b.Browser, values)
		if strings.Contains(typed+"&", "=&") {
			t.Fatalf("a field is empty: %s", typed)
		}
		return typed
	}
	wantValues := func(typed string) {
		t.Helper()
		if got := browsertest.Eval[string](b.Browser, values); got != typed {
			t.Errorf("got  %s\nwant %s", got, typed)
		}
	}
	typed := fill("03032026")
	b.ClickText(openPanel+" button", "Search")
	b.WaitText(".search-form [role=alert]", "The end date is before the start date.")
	wantValues(typed)

	// The portal redirects to the sign-in page, which opens the requested page afterward.
	typed = fill("01012026")
	var next atomic.Value
	b.line.set(func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path == "/me/login":
			next.Store(r.URL.Query().Get("next"))
			w.Header().Set("HX-Refresh", "true")
			w.Write([]byte("<!doctype html><h1>Sign in</h1>"))
		case r.URL.Path == "/webmail" && !r.URL.Query().Has("refresh"):
			http.Redirect(w, r, "/me/login?next="+url.QueryEscape(r.URL.RequestURI()), http.StatusSeeOther)
		default:
			return false
		}
		return true
	})
	b.ClickText(openPanel+" button", "Search")
	b.WaitText("h1", "Sign in")
	b.line.set(nil)
	b.visit(next.Load().(string))
	b.ClickText(".search-box a", "Search options")
	b.WaitVisible(openPanel)
	wantValues(typed)
}

// detours fills in every field and finds each value again after a refusal, a refused time and an expired session.
func (c *composeTest) detours() {
	const values = `["from", "to", "cc", "bcc", "subject", "later-date", "later-time"].map((name) =>
		new FormData(document.getElementById("letter")).get(name)).concat([...document.querySelectorAll(".compose-chips .chip, .compose-editor")]
		.map((e) => e.innerText.trim()), document.querySelector(".compose-attachments").innerText).join("|")`
	b := c.b
	c.openPage("")
	b.Type("tom@example.net\tPrices\tSee the list.")
	b.ChooseFiles(".compose-attach", c.file("prices.txt", []byte("one")))
	b.WaitText(".compose-attachments [data-state=saved]", "prices.txt")
	b.Click("[data-show=cc]")
	b.Type("ida@example.net,")
	b.Click("[data-show=bcc]")
	b.Type("max@example.net,")
	b.Click("[name=from]")
	b.Type("sales\n")
	b.Click(".compose-later summary")
	for !browsertest.Eval[bool](b, `document.activeElement.name === "later-date"`) {
		b.Press("Tab")
	}
	b.Type("01012020")
	typed := browsertest.Eval[string](b, values)
	c.wantTexts(typed, "sales@company.test", "tom@", "ida@", "max@", "Prices", "2020-01-01", "See the list.", "prices.txt")
	wantValues := func(notice string) {
		c.Helper()
		b.WaitText(".compose", notice)
		b.Wait(fmt.Sprintf("%s === %q", values, typed))
	}
	b.ClickText(".compose-later button", "Schedule send")
	wantValues("This time has already passed.")
	b.Fill("[name=to]", "bor\n")
	b.Click("[value=send]")
	b.WaitText(".compose:not([aria-busy]) [data-notice=send]", "“bor” is not a valid")
	b.ClickText(".compose-remove", "bor")
	wantValues("")
	c.failPosts(func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/me/login", http.StatusSeeOther) })
	b.Click(".compose-editor")
	b.Type("x")
	b.Press("Backspace")
	b.Click(".compose-close")
	wantValues("You are signed out")
	c.intercept.Store(nil)
	b.Click(".compose-close")
	b.WaitVisible("#list")
	c.wantDraft("sales@company.test", "tom@example.net", "Cc: ", "ida@", "Bcc: ", "max@", "Subject: Prices", "See the list.", "prices.txt")
}
