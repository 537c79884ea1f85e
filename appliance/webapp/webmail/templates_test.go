package webmail

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/templates"
	"posthouse/mailstore/access"
)

func TestTemplatesOfSharedMailboxes(t *testing.T) {
	f := newFormFixture(t)
	_, shared, _ := newWebmail(t)
	var open func(context.Context) (access.Mail, error)
	info := SharedMailbox{Address: "info@company.test", Members: []Person{{Address: formUser.Address}},
		MountedMailbox: access.MountedMailbox{Name: "Shared/info", Number: 7, Folders: func(context.Context) []access.Folder { return nil },
			Open: func(ctx context.Context) (access.Mail, error) { return open(ctx) }}}
	f.deps.Shared = func(portal.User) []SharedMailbox { return []SharedMailbox{info} }
	f.deps.Senders = func(portal.User) []string { return []string{formUser.Address, info.Address} }
	f.deps.Mail = func(context.Context, portal.User) (access.Mail, error) {
		return access.Join(f.mail, []access.MountedMailbox{info.MountedMailbox}), nil
	}
	f.pages = f.restart().Pages()
	post := func(form url.Values) formResponse {
		r := httptest.NewRequest(http.MethodPost, "/webmail/templates", strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		return f.do(r)
	}

	open = func(context.Context) (access.Mail, error) { return shared, nil }
	tab := f.openTab("subject=Hours").write("<div>Nine to five</div>")
	tab.press("save", formUpload{"file", "private.txt", "text/plain", "private"}).want(t, http.StatusOK)
	save := url.Values{"do": {"save"}, "id": tab.fields["id"], "mailbox": {"7"}, "name": {"<b>Hours"}}
	post(save).want(t, http.StatusOK, `"saved"`)
	post(save).want(t, http.StatusOK, `"conflict"`)
	list, _, err := templates.Mailbox{Mail: shared}.List(t.Context())
	if f.must(err); len(list) != 1 {
		t.Fatalf("the shared mailbox has %+v", list)
	}
	ref := list[0].Ref
	ref.ID.SharedNumber = info.Number
	if r := f.get("/webmail/templates?mailbox=7").want(t, http.StatusOK, `data-do="delete"`); strings.Contains(r.Body.String(), "<b>") {
		t.Error("the name is not escaped")
	}
	r := f.get("/webmail/write?template="+ref.String()).want(t, http.StatusOK, "Nine to five", "<option selected>info@", "Update template")
	if r.fields.Has("keep") {
		t.Error("the attachment was saved although the user had left it out")
	}

	open, info.Members = func(context.Context) (access.Mail, error) { return access.ReadOnly(shared), nil }, nil
	if r := f.get("/webmail/templates?mailbox=7").want(t, http.StatusOK, "Read-only"); strings.Contains(r.Body.String(), "delete") {
		t.Error("a reader is offered Delete")
	}
	f.get("/webmail/templates?insert="+ref.String()).want(t, http.StatusOK, "Nine to five")
	post(url.Values{"do": {"delete"}, "template": {ref.String()}}).want(t, http.StatusUnprocessableEntity, "You do not have permission")

	open = func(context.Context) (access.Mail, error) { return nil, errors.New("office is unreachable") }
	save.Set("mailbox", "0")
	post(save).want(t, http.StatusOK, `"saved"`)
	f.get("/webmail/templates").want(t, http.StatusOK, "<b>Hours", "data-pending")
	f.get("/webmail/templates?mailbox=7").want(t, http.StatusOK, "not available right now")
	f.get("/webmail/templates?mailbox=8").want(t, http.StatusUnprocessableEntity, "You do not have permission")
	save.Set("name", "")
	post(save).want(t, http.StatusUnprocessableEntity, "at most 100 characters")
}

func TestTemplateWithoutJavaScript(t *testing.T) {
	f := newFormFixture(t)
	f.must(f.mail.CreateFolder(t.Context(), templates.Folder))
	id := f.store(templates.Folder, "Subject: Prices\nContent-Type: multipart/related; boundary=b\n\n"+
		"--b\nContent-Type: text/html\n\n<b>Fixed</b><img src=\"cid:chart\">\n"+
		"--b\nContent-Type: image/png; name=chart.png\nContent-ID: <chart>\n\npixels\n--b--\n")
	page := f.get("/webmail/write?template="+id.String()).want(t, http.StatusOK, "removes the formatting and turns images into attachments")
	page.fields.Del("html")
	f.post(page.fields, nil, "do", "send", "to", "tom@example.net", "text", "Fixed").want(t, http.StatusSeeOther)
	if sent := f.sent(); len(sent) != 1 || !strings.Contains(sent[0].Content, "Content-Disposition: attachment") ||
		!strings.Contains(sent[0].Content, "chart.png") {
		t.Errorf("sent: %q", sent)
	}
}

func TestPartTemplates(t *testing.T) {
	browser := browsertest.Start(t)
	t.Run("personal", func(t *testing.T) { testPersonalTemplate(t, newComposeTest(t, browser.For(t))) })
	t.Run("shared", func(t *testing.T) { testSharedTemplate(t, browser.For(t)) })
}

// testSharedTemplate uses the dialog while a shared mailbox does not respond, and after it has.
func testSharedTemplate(t *testing.T, b *browsertest.Browser) {
	_, shared, _ := newWebmail(t)
	responds := make(chan struct{})
	info := SharedMailbox{Address: "info@company.test", Members: []Person{{Address: formUser.Address}},
		MountedMailbox: access.MountedMailbox{Name: "Shared/info", Number: 7, Folders: func(context.Context) []access.Folder { return nil },
			Open: func(context.Context) (access.Mail, error) { <-responds; return shared, nil }}}
	home, _, _ := newWebmail(t, func(d *fakes) {
		openOwn := d.Mail
		d.Shared = func(portal.User) []SharedMailbox { return []SharedMailbox{info} }
		d.Mail = func(ctx context.Context, who portal.User) (access.Mail, error) {
			own, err := openOwn(ctx, who)
			return access.Join(own, []access.MountedMailbox{info.MountedMailbox}), err
		}
	})
	respond := sync.OnceFunc(func() { close(responds) })
	defer respond()
	b.Desktop()
	b.Open(home + "/webmail/write?body=Closed")
	b.Click(".compose-live .compose-templates")
	b.WaitText("[data-mailbox='7']", "Loading…")
	b.Type("Mine\n")
	b.WaitText(".compose-notices", "Template “Mine” saved.")

	respond()
	b.Click(".compose-templates")
	b.WaitText("[data-mailbox='7']", "No templates yet.")
	b.Fill("[data-field=name]", "Ours")
	b.Press("Tab")
	b.Press("ArrowDown")
	b.Click("[data-do=save]")
	b.WaitText(".compose-notices", "Template “Ours” saved.")
	b.Click(".compose-templates")
	b.ClickText("[data-mailbox='7'] [data-do=insert]", "Ours")
	b.WaitText(".compose-editor", "ClosedClosed")
	b.WaitText(".compose-saved", "Saved")
}

// testPersonalTemplate follows one template from saving to deletion.
func testPersonalTemplate(t *testing.T, c *composeTest) {
	b := c.b
	const showsImage = `document.querySelector(".compose-editor img")?.naturalWidth === 40`
	openDialog := func() {
		b.Click(".compose-templates")
		b.WaitVisible(".templates-save")
	}
	c.openOrder()
	b.Press("c")
	b.WaitVisible(".compose-live")
	b.Fill("[name=subject]", "Our prices\n")
	b.Type("Prices are ")
	b.Click("[data-tag=B]")
	b.Type("fixed")
	b.ChooseFiles(".compose-insert-image", c.file("chart.png", drawn(40, 20, 0)))
	b.Wait(showsImage)
	b.ChooseFiles(".compose-attach", c.file("prices.txt", []byte("one crown")))
	b.WaitText(".compose-attachments", "prices.txt")
	openDialog()
	b.Type("Price list\n")
	b.WaitText(".compose-notices", "Template “Price list” saved.")
	b.WaitText(".compose-saved", "Saved at")
	b.Screenshot(filepath.Join(t.ArtifactDir(), "saved.png"))
	b.Click(".compose [value=discard]")
	b.WaitText(".did", "Draft discarded")

	// A reply keeps its subject, selected text, signature and quotation.
	b.ClickText(".msg a", "Reply")
	b.WaitVisible(".compose-live")
	b.Type("Dear Petra: bye")
	for _, key := range []string{"ArrowLeft", "ArrowLeft", "ArrowLeft", "Shift+Home"} {
		b.Press(key)
	}
	openDialog()
	b.Press("Escape")
	b.WaitGone(".templates")
	openDialog()
	b.Press("Enter")
	b.WaitText(".compose-editor b", "fixed")
	b.Wait(showsImage)
	b.Type("!")
	c.closeForm()
	b.WaitVisible("[data-draft]")
	draft := c.wantDraft("Subject: Re: Order 4711", "Dear Petra: Prices are fixed", "!bye", "<b>fixed", "image/png", "prices.txt",
		"> Can you deliver by Friday?")
	if text, _, _ := strings.Cut(draft, "text/html"); strings.Count(text[strings.Index(text, "Dear Petra"):], "Anna Hill") != 1 {
		t.Errorf("the reply must have one signature:\n%s", text)
	}

	// The folder starts a new message, through which the template is edited and renamed.
	b.ClickText("#folders a", "Templates")
	b.ClickText(".row a", "Price list")
	b.WaitText(".compose-live [name=subject]", "Our prices")
	b.Wait(showsImage)
	b.Fill("[name=subject]", "New prices\n")
	b.Type("From May:\n")
	b.Screenshot(filepath.Join(t.ArtifactDir(), "origin.png"))
	b.Click(".template-origin button")
	b.Fill(".templates [data-field=name]", "May prices\n")
	b.WaitText(".template-origin", "May prices")
	b.WaitText("#list", "May prices")
	c.closeForm()

	b.ClickText("aside a", "Compose")
	b.WaitVisible(".compose-live")
	openDialog()
	b.ClickText(".templates li button", "Edit May prices")
	b.WaitText(".template-origin", "May prices")
	b.WaitText(".compose-editor", "From May:")

	// Plain text gets the subject, and the image as an attachment.
	c.openPage("plain=yes")
	openDialog()
	b.Click(".templates [data-do=insert]")
	b.WaitText("[name=subject]", "New prices")
	b.WaitText("[name=text]", "From May:")
	b.WaitText(".compose-attachments", "chart.png")
	for _, isPhone := range []bool{false, true} {
		if isPhone {
			b.Phone()
		}
		b.Dark(isPhone)
		openDialog()
		b.Screenshot(filepath.Join(t.ArtifactDir(), fmt.Sprintf("dialog-phone-%v.png", isPhone)))
		b.Audit()
		if isPhone {
			b.Click(".templates [data-do=overwrite]")
		} else {
			b.Fill(".templates [data-field=name]", "may prices\n")
		}
		b.WaitGone(".templates")
	}
	openDialog()
	b.Click(".templates [data-do=delete]")
	b.WaitText(".templates-status", "moved to Trash")
	want := []string{"confirm: Overwrite the template “May prices” with this message?",
		"confirm: Overwrite the template “may prices” with this message?", "confirm: Delete the template “may prices”?"}
	b.Click(".templates [data-do=close]")
	b.WaitText(".compose-saved", "Saved at")
	b.Wait(`document.querySelector(".compose-saved").offsetHeight < 20`) // one line
	b.Screenshot(filepath.Join(t.ArtifactDir(), "saved-phone.png"))
	openDialog()
	b.Wait(`document.activeElement.matches(".templates button")`) // a field would bring up the keyboard
	if got := b.Dialogs(); !slices.Equal(got, want) {
		t.Errorf("confirmations %q, want %q", got, want)
	}
	if list, _, err := (templates.Mailbox{Mail: c.mail}).List(t.Context()); len(list) > 0 || err != nil {
		t.Errorf("templates remain: %+v, %v", list, err)
	}
}
