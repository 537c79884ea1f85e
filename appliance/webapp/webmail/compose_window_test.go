package webmail

import (
	"net/http"
	"path/filepath"

	"posthouse/appliance/webapp/browsertest"
)

// linkBack leaves a draft in each way, and follows the link back to it.
func (c *composeTest) linkBack() {
	b := c.b
	c.openOrder()
	b.Press("r")
	b.WaitVisible(".compose-live")
	b.Type("One")
	b.WaitGone("#left-draft a")
	b.ClickText(".row a", "Offer for the new hall")
	b.WaitText("#read .msg", "As agreed")
	b.WaitVisible("#left-draft a")
	b.Screenshot(filepath.Join(c.ArtifactDir(), "left-desktop.png"))
	b.Reload()
	b.ClickText("#left-draft a", "Continue your draft")
	b.WaitText(".compose-editor", "One")
	b.WaitGone("#left-draft a")
	b.Type(" Two")

	b.Phone()
	b.Screenshot(filepath.Join(c.ArtifactDir(), "form-phone.png"))
	b.ClickText("a[href='/calendar']", "")
	b.Wait(`location.pathname === "/calendar"`)
	b.Open(c.url + "/webmail")
	b.WaitVisible("#left-draft a")
	b.Screenshot(filepath.Join(c.ArtifactDir(), "left-phone.png"))
	b.Click("#left-draft a")
	b.WaitText(".compose-editor", "One Two")
	c.closeForm()
	b.WaitGone("#left-draft a") // the user has closed it on purpose
	c.wantDraft("One Two", "In-Reply-To: <order@example.net>")

	b.Desktop()
	c.openPage("to=tom@example.net")
	b.Type("Three")
	b.Click(`.top nav a[href="/webmail"]`)
	b.Click("#left-draft button")
	b.WaitGone("#left-draft a")
	if drafts := c.storedDrafts(); len(drafts) != 2 {
		c.Errorf("%d drafts, want 2: %q", len(drafts), drafts)
	}
}

// ownWindow moves a reply to a new window, and reads other mail meanwhile.
func (c *composeTest) ownWindow() {
	b := c.b
	moveOut := func() *browsertest.Browser {
		c.Helper()
		popup := b.Popup(func() { b.ClickText(".compose button", "Open in a new window") })
		popup.WaitVisible(".compose-page .compose-live")
		b.WaitGone(".compose, #left-draft a")
		return popup
	}
	c.openOrder()
	b.Press("r")
	b.WaitVisible(".compose-live")
	popup := moveOut()
	popup.Wait(`document.querySelector("[name=subject]").value === "Re: Order 4711"`)
	if drafts := c.storedDrafts(); len(drafts) > 0 {
		c.Errorf("an untouched reply was saved: %q", drafts)
	}

	// A draft that cannot be saved stays where it is.
	b.Press("r")
	b.WaitVisible(".compose-live")
	c.failPosts(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	b.Type("One")
	b.Click(".compose-window")
	b.WaitText(".compose-notice", "Connection lost")
	b.WaitText(".compose-editor", "One")
	c.intercept.Store(nil)

	popup = moveOut()
	popup.WaitText(".compose-editor", "One")
	b.ClickText(".row a", "Offer for the new hall")
	b.WaitText("#read .msg", "As agreed")
	popup.Type(" Two")
	popup.Reload()
	popup.WaitText(".compose-editor", "One Two")
	popup.Press("Control+s")
	popup.WaitText("#saved", "Saved")
	popup.WaitGone(".compose-notice") // there is no conflict
	c.wantDraft("One Two", "In-Reply-To: <order@example.net>")

	// The window closes, and the mail page offers to undo.
	popup.Hover("[value=send]")
	browsertest.Eval[int](popup, `setTimeout(() => document.querySelector("[value=send]").click())`) // no event outlives the window
	b.WaitText(".did", "sent")
	b.WaitText("#read .msg", "As agreed")
	b.Click(".did [value=undo]")
	b.WaitText(".compose-editor", "One Two")
}
