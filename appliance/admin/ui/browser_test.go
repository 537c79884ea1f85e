package ui

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"posthouse/appliance/webapp/browsertest"
)

// signedInBrowser serves s and returns a browser in which an administrator has signed in.
func signedInBrowser(t *testing.T, s *Server) (*browsertest.Browser, *httptest.Server) {
	t.Helper()
	node := httptest.NewTLSServer(s.PublicHandler())
	t.Cleanup(node.Close)
	b := browsertest.Start(t)
	b.Open(node.URL + "/login")
	b.Fill("[name=name]", "anna")
	b.Fill("[name=password]", "right\n")
	b.WaitVisible("#state")
	return b, node
}

// chromium shows the first page to an administrator who is logged in.
func chromium(t *testing.T, s *Server) (ctx context.Context, at string) {
	node := httptest.NewTLSServer(s.PublicHandler())
	t.Cleanup(node.Close)
	ctx, cancel := context.WithTimeout(browsertest.NewContext(t, browsertest.Allocator(t)), time.Minute)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx, chromedp.Navigate(node.URL+"/login"), chromedp.SendKeys(chromedp.CSS("[name=name]"), "anna"),
		chromedp.SendKeys(chromedp.CSS("[name=password]"), "right"), chromedp.Click(chromedp.CSS("main button")),
		chromedp.WaitVisible(chromedp.CSS("#state"))); err != nil {
		t.Fatal(err)
	}
	return ctx, node.URL
}

// script runs in the page in one go: what a person does step by step, live.js may come between.
func script(t *testing.T, ctx context.Context, text string) {
	t.Helper()
	if _, err := chromedp.Run(ctx, chromedp.Evaluate[any]("{ "+text+" }")); err != nil {
		t.Fatal(err)
	}
}

// text returns that of an element as soon as it is there, maybe on the next page.
func text(ctx context.Context, element string) string {
	for {
		said, err := chromedp.Run(ctx, chromedp.Text(chromedp.CSS(element)))
		if err == nil || ctx.Err() != nil {
			return said
		}
	}
}

// TestPartAFormIsSentOnceAndKeepsWhatWasTyped has somebody make a mistake, correct it and
// press the button twice.
func TestPartAFormIsSentOnceAndKeepsWhatWasTyped(t *testing.T) {
	s, ops := newServer(t)
	ctx, at := chromium(t, s)
	if err := chromedp.Do(ctx, chromedp.Navigate(at+"/people")); err != nil {
		t.Fatal(err)
	}
	const form = `const f = document.querySelector("[action='/act/user-add']"), b = f.querySelector("button"); `
	script(t, ctx, form+`f.elements.address.value = "slow@x"; f.elements.password.value = "short"; b.click()`)
	if said := text(ctx, "[action='/act/user-add'] [role=alert]"); said != "That is too short." {
		t.Errorf("the form says %q", said)
	}
	// The address is there again. The password is not: the browser has kept none.
	kept, err := chromedp.Run(ctx,
		chromedp.Evaluate[string](`(() => { const f = document.querySelector("[action='/act/user-add']").elements; return f.address.value + `+
			`"/" + f.password.value })()`))
	if err != nil || kept != "slow@x/" {
		t.Errorf("the form has %q, %v", kept, err)
	}
	script(t, ctx, form+`f.elements.password.value = "short no more"; b.click(); setTimeout(() => b.click(), 100)`)
	if said := text(ctx, "pre"); !strings.Contains(said, "Password: short no more") {
		t.Errorf("made: %q", said)
	}
	if !slices.Equal(ops.made, []string{"slow@x"}) {
		t.Errorf("made: %v", ops.made)
	}

	// The session ends while somebody types.
	if err := chromedp.Do(ctx, chromedp.Navigate(at+"/people")); err != nil {
		t.Fatal(err)
	}
	script(t, ctx, form+`f.elements.address.value = "late@x"; f.dispatchEvent(new Event("input", { bubbles: true }))`)
	s.mu.Lock()
	clear(s.sessions)
	s.mu.Unlock()
	time.Sleep(2 * time.Second) // the page asks again by itself, and stays
	script(t, ctx, form+`b.click()`)
	text(ctx, "[action^='/login'] button") // waits for the sign-in page; the page being left has a name field too
	if err := chromedp.Do(ctx, chromedp.SendKeys(chromedp.CSS("[name=name]"), "anna")); err != nil {
		t.Fatal(err)
	}
	if err := chromedp.Do(ctx, chromedp.SendKeys(chromedp.CSS("[name=password]"), "right")); err != nil {
		t.Fatal(err)
	}
	script(t, ctx, `document.querySelector("main button").click()`)
	if said := text(ctx, "[action='/act/user-add'] [role=alert]"); !strings.HasPrefix(said, "The action was not completed.") {
		t.Errorf("after the log-in the form says %q", said)
	}
	typed, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.querySelector("[action='/act/user-add']").elements.address.value`))
	if err != nil || typed != "late@x" {
		t.Errorf("the form has %q, %v", typed, err)
	}
}

// TestPartAnOpenPanelStaysWithItsMessage plays in Chromium: the panel has a button that
// deletes the message.
func TestPartAnOpenPanelStaysWithItsMessage(t *testing.T) {
	s, ops := newServer(t)
	ctx, at := chromium(t, s)
	open := func() string {
		t.Helper()
		ids,
			err := chromedp.Run(ctx, chromedp.Evaluate[string](`[...document.querySelectorAll("td details[open] [name=id]")].map((i) => `+
			`i.value).join()`))
		if err != nil {
			t.Fatal(err)
		}
		return ids
	}
	if err := chromedp.Do(ctx, chromedp.Navigate(at+"/mail")); err != nil {
		t.Fatal(err)
	}
	script(t, ctx, `document.querySelector("tr:nth-child(2) summary").click()`)
	if got := open(); got != "q2" {
		t.Fatalf("open at first: %q", got)
	}
	ops.left.Store(1)
	if err := chromedp.Do(ctx, chromedp.WaitNotPresent(chromedp.CSS("[value=q1]"))); err != nil {
		t.Fatal(err)
	}
	if got := open(); got != "q2" {
		t.Errorf("the first message has left, and now %q is open", got)
	}
}

// TestPartAFileIsReadAsSoonAsItIsDropped has somebody drop a list and correct an address.
func TestPartAFileIsReadAsSoonAsItIsDropped(t *testing.T) {
	s, ops := newServer(t)
	ctx, at := chromium(t, s)
	if err := chromedp.Do(ctx, chromedp.Navigate(at+"/people/import")); err != nil {
		t.Fatal(err)
	}
	script(t, ctx, `const d = new DataTransfer(), f = document.querySelector("[type=file]"); `+
		`d.items.add(new File(["Name\nEva Malá\n"], "people.csv")); f.files = d.files; f.dispatchEvent(new Event("change", { bubbles: true }))`)
	if said := text(ctx, "[value=create]"); said != "Create 1 user" {
		t.Errorf("the button says %q", said)
	}
	script(t, ctx, `document.querySelector("[name='address.2']").value = "eva@x"; document.querySelector("[value=create]").click()`)
	if said := text(ctx, ".said"); !strings.HasPrefix(said, "The preview has changed, so no users have been created yet") ||
		len(ops.made) > 0 {
		t.Errorf("after a change: %q, %v", said, ops.made)
	}
	script(t, ctx, `document.querySelector("[value=create]").click()`)
	if said := text(ctx, "progress"); ctx.Err() != nil || !slices.Equal(ops.made, []string{"eva@x"}) {
		t.Errorf("%q, made: %v", said, ops.made)
	}
}
