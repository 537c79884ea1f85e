package webmail

import (
	"encoding/base64"
	"io"
	"net/http"
	"strings"

	"posthouse/appliance/webapp/browsertest"
)

// save presses Control+S and waits until the draft is saved.
func (c *composeTest) save(b *browsertest.Browser) {
	c.Helper()
	b.Press("Control+s")
	b.WaitText(".compose:not([aria-busy]) .compose-saved", "Saved")
}

// failPosts makes the office in front respond to every post with respond.
func (c *composeTest) failPosts(respond http.HandlerFunc) {
	c.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost {
			io.Copy(io.Discard, r.Body)
			respond(w, r)
		}
		return r.Method == http.MethodPost
	}))
}

// untouchedForm opens and closes forms without changing them. Closing would save any change at once.
func (c *composeTest) untouchedForm() {
	b := c.b
	c.openOrder()
	for _, key := range []string{"c", "f", "r"} {
		b.Press(key)
		b.WaitVisible(".compose-live")
		b.Click(".compose-editor")
		b.Press("ArrowDown")
		if key == "r" {
			b.Click(".compose-unfold")
		} else {
			b.Click("[value=send]")
			b.WaitText("[data-notice=send]", "at least one recipient")
		}
		c.closeForm()
		if drafts := c.storedDrafts(); len(drafts) > 0 {
			c.Fatalf("the form of the key %q left a draft: %q", key, drafts)
		}
	}
}

// homeReturns shows the page of another office until the home office is reachable again.
func (c *composeTest) homeReturns() {
	b := c.b
	openAway := func() {
		c.isAway.Store(true)
		b.Open(c.url + "/webmail?sent=yes")
		b.WaitText(".compose-live .compose-sent", "A copy will appear")
	}
	openAway()
	c.isAway.Store(false)
	b.WaitVisible("#list")
	if drafts := c.storedDrafts(); len(drafts) > 0 {
		c.Fatalf("the empty form left a draft: %q", drafts)
	}

	openAway()
	b.Fill("[name=subject]", "Prices")
	c.isAway.Store(false)
	b.WaitText(".compose-saved", "Saved")
	b.WaitGone(".compose-notice")
	c.wantDraft("Subject: Prices")

	// The form was posted as plain HTML, so its text is unsaved although the new page is untouched.
	openAway()
	b.Wait(`(document.querySelector("[name=subject]").value = "Posted", document.forms.letter.submit(), true)`)
	b.WaitVisible(".compose-live[data-unsaved]")
	c.isAway.Store(false)
	c.closeForm()
	c.wantTexts(strings.Join(c.storedDrafts(), ""), "Subject: Posted")
}

// repeatedSend chooses Send again at another office, after the first request has had no response.
func (c *composeTest) repeatedSend() {
	b := c.b
	b.Open(c.url + "/webmail")
	b.Type("cpetra@example.net\tPrices\tHere they are.")
	c.save(b)
	b.Offline(true)
	defer b.Offline(false)
	b.Click("[value=send]")
	b.WaitText("[data-notice=send]", "did not confirm")

	c.isAway.Store(true)
	b.Offline(false)
	b.Click("[value=send]")
	b.WaitText("[data-notice=send]", "Another office may already have sent")
	if sent := c.sentAway.Submitted(); len(sent) > 0 {
		c.Fatalf("%d messages were sent without the confirmation", len(sent))
	}
	b.ClickText("button", "Send anyway")
	b.WaitText(".compose-notice", "Message sent")
}

// twoTabs edits a draft in a tab that does not know about newer work from another.
func (c *composeTest) twoTabs() {
	desk := c.b
	c.openPage("to=petra@example.net&subject=Offer")
	desk.Type("From the desk.")
	desk.ChooseFiles(".compose-attach", c.file("prices.txt", []byte("prices")))
	c.save(desk)

	phone := desk.NewTab()
	phone.Open(browsertest.Eval[string](desk, "location.href"))
	phone.WaitText(".compose-editor", "From the desk.")
	phone.Type(" From the phone.")
	phone.ChooseFiles(".compose-attach", c.file("plan.txt", []byte("plan")))
	c.save(phone)

	// The stale text must not be sent before the user has seen the conflict.
	release := c.hold(func(r *http.Request) bool { return r.Method == http.MethodPost })
	desk.Click(".compose-editor > div")
	desk.Type(" Stale.")
	desk.Press("Control+Enter")
	release()
	desk.WaitText(".compose:not([aria-busy]) [data-notice=conflict]", "Continue with this version")
	desk.Type(" More.")
	c.save(desk)
	desk.ClickText("[data-notice=conflict] a", "Open the other version")
	desk.WaitText(".compose-editor", "From the phone.")
	desk.WaitText(".compose-attachments", "plan.txt")
	drafts := c.storedDrafts()
	if len(drafts) != 2 {
		c.Fatalf("%d drafts, want both versions: %q", len(drafts), drafts)
	}
	c.wantTexts(strings.Join(drafts, ""), "From the desk. Stale. More.", "From the desk. From the phone.", "plan.txt")
}

// reloadAndLeaving leaves the page as soon as something is typed, in several ways.
func (c *composeTest) reloadAndLeaving() {
	b := c.b
	c.openOrder()
	b.Press("r")
	b.WaitVisible(".compose-live")
	b.Type("One")
	b.Reload()
	b.WaitText(".msg + .compose-slot .compose-editor", "One")
	c.closeForm()
	c.wantDraft("One", "In-Reply-To: <order@example.net>", "> Can you deliver by Friday?")

	b.Click("[data-draft]")
	b.WaitVisible(".compose-live")
	b.Type(" Two")
	b.Click(".who summary")
	b.ClickText(".who button", "Sign out")
	b.Wait(`location.pathname === "/me/logout"`)
	c.wantDraft("One Two")

	c.openPage("to=tom@example.net")
	b.Type("Three")
	b.Reload()
	b.WaitText(".compose-editor", "Three")
	b.Type(" Four")
	b.Click(`.top nav a[href="/webmail"]`)
	b.WaitVisible("#list")
	drafts := c.storedDrafts()
	if len(drafts) != 2 {
		c.Fatalf("%d drafts, want 2: %q", len(drafts), drafts)
	}
	c.wantTexts(strings.Join(drafts, ""), "Three Four")
}

// signedOut lets the session expire while the user is typing.
func (c *composeTest) signedOut() {
	b := c.b
	b.Open(c.url + "/webmail")
	b.Type("ctom@example.net\tPrices\tNot saved yet.")
	b.WaitVisible(".compose-live")
	c.failPosts(func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/me/login", http.StatusSeeOther) })
	b.Type(" Really.")
	b.Click(".compose-close")
	b.WaitText(".compose-notice", "You are signed out")
	b.Open(c.url + "/me/login")
	c.intercept.Store(nil)
	b.Open(c.url + "/webmail")
	b.WaitText(".compose-editor", "Really.")
	c.closeForm()
	c.wantDraft("tom@example.net", "Subject: Prices", "Not saved yet. Really.")
}

func (c *composeTest) attachments() {
	b := c.b
	c.openPage("to=petra@example.net&subject=Plans")
	c.intercept.Store(new(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.ContentLength > 1<<20 {
			c.Error("a file that is too large was uploaded")
		}
		return false
	}))
	b.ChooseFiles(".compose-attach", c.file("video.mp4", make([]byte, 2<<20)), c.file("old.txt", []byte("old")))
	b.WaitText(".compose-attachments [data-state=saved]", "old.txt")
	b.Click(".compose-editor")
	b.Type("Two plans.")
	c.save(b)
	b.WaitText(".compose-notice", "video.mp4")

	// An upload that times out is repeated.
	c.failPosts(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "timeout", http.StatusRequestTimeout) })
	b.ChooseFiles(".compose-attach", c.file("plan.txt", []byte("plan")))
	b.WaitText(".compose-notice", "Connection lost")
	b.WaitText(".compose-attachments [data-state=waiting]", "plan.txt")
	c.intercept.Store(nil)
	b.WaitText(".compose-attachments [data-state=saved]", "plan.txt")
	b.WaitGone("[data-notice=status]")

	// One file is removed during its upload, and one afterward.
	release := c.hold(func(r *http.Request) bool { return r.Method == http.MethodPost })
	b.ChooseFiles(".compose-attach", c.file("wrong.txt", []byte("wrong")))
	b.WaitVisible(".compose-attachments progress")
	b.ClickText(".compose-attachments button", "Remove wrong.txt")
	b.ClickText(".compose-attachments button", "Remove old.txt")
	release()
	c.closeForm()
	draft := c.wantDraft("Two plans.", "plan.txt")
	if strings.Count(draft, "Content-Disposition: attachment") != 1 {
		c.Errorf("want one attachment:\n%s", draft)
	}
}

// homeUnreachable sends messages with attachments after the office that stores the draft has failed.
func (c *composeTest) homeUnreachable() {
	b := c.b
	const content = "the plan of the hall"
	plan := c.file("plan.txt", []byte(content))
	write := func(subject string) {
		c.isAway.Store(false)
		b.Open(c.url + "/webmail")
		b.Type("cpetra@example.net\t" + subject + "\tHere it is.")
		b.ChooseFiles(".compose-attach", plan)
		b.WaitVisible(".compose-attachments [data-state=saved]")
		c.save(b)
		c.isAway.Store(true)
	}
	wantCount := 0
	wantSent := func(subject string) {
		c.Helper()
		b.WaitText(".compose-notice", "Message sent")
		sent := c.sentAway.Submitted()
		if wantCount++; len(sent) != wantCount {
			c.Fatalf("%d messages were sent, want %d", len(sent), wantCount)
		}
		encoded := base64.StdEncoding.EncodeToString([]byte(content))
		c.wantTexts(sent[wantCount-1].Content, "Subject: "+subject, "Here it is.", "plan.txt", encoded)
	}

	write("First") // the page still has the file
	b.Click("[value=send]")
	wantSent("First")

	write("Second") // after a reload, it has only the file's name
	b.Reload()
	b.WaitText(".compose-notice", "Plzeň has been unreachable")
	b.WaitText(".compose-editor", "Here it is.")
	b.Click("[value=send]")
	b.WaitText("[data-notice=send]", "plan.txt")
	b.ChooseFiles(".compose-attach", plan)
	b.WaitGone(".compose-attachments [data-state=missing]")
	b.Click("[value=send]")
	wantSent("Second")
}
