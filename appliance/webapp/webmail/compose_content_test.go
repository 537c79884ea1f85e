package webmail

import (
	"bytes"
	"image"
	"image/png"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"posthouse/appliance/webapp/browsertest"
)

// pastedContent pastes what Excel and Word put on the clipboard, and checks its look in the reopened draft.
func (c *composeTest) pastedContent() {
	b := c.b
	paste := func(name string) {
		html, err := os.ReadFile(filepath.Join("testdata", "paste", name))
		if err != nil {
			c.Fatal(err)
		}
		b.PasteHTML(string(html), "text")
	}
	c.openPage("to=petra@example.net&subject=Pasted")
	paste("excel-cells.html")
	b.WaitText(".compose-editor table", "Bolt")
	b.Type("below\n")
	paste("word-list.html")
	b.WaitText(".compose-notice", "An image could not be included")

	var photo bytes.Buffer
	if err := png.Encode(&photo, image.NewGray(image.Rect(0, 0, 30, 20))); err != nil {
		c.Fatal(err)
	}
	b.ChooseFiles(".compose-insert-image", c.file("photo.png", photo.Bytes()))
	b.WaitVisible(".compose-editor img")
	b.Type("after")
	c.save(b)
	draft := c.wantDraft("image/png")
	if !regexp.MustCompile(`(?s)</table><div>below</div>.*<img src="cid:[^>]+>after`).MatchString(draft) {
		c.Errorf("the text is not where it was typed:\n%s", draft)
	}

	b.Reload()
	b.Wait(`document.querySelector(".compose-editor img").naturalWidth === 30`)
	for _, want := range [][3]string{
		{"Item", "fontWeight", "700"},
		{"Item", "backgroundColor", "rgb(255, 255, 0)"},
		{"Item", "borderTopStyle", "solid"},
		{"-12.50", "color", "rgb(255, 0, 0)"},
		{"-12.50", "textAlign", "right"},
		{"marked", "backgroundColor", "rgb(255, 255, 0)"},
		{"First point", "display", "list-item"},
	} {
		got := browsertest.Eval[string](b, `getComputedStyle([...document.querySelectorAll(".compose-editor :is(td, span, li)")]
			.find((e) => e.textContent === "`+want[0]+`")).`+want[1])
		if got != want[2] {
			c.Errorf("%s of %q is %s, want %s", want[1], want[0], got, want[2])
		}
	}
}

// remoteImages forwards a message with an image on the sender's server.
func (c *composeTest) remoteImages() {
	b := c.b
	sender := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.Error("a remote image was loaded") }))
	defer sender.Close()
	c.receive("From: shop@example.net\nSubject: Sale\nContent-Type: text/html",
		`<p>Everything must go</p><img src="`+sender.URL+`/prices.png" alt="Price list" width="300" height="80">`)
	b.Open(c.url + "/webmail")
	b.Click(".row a")
	b.ClickText(".msg a", "Forward")
	b.Type("tom@example.net\t\tHave a look.")
	b.WaitVisible(`.compose-editor img[alt="Price list"]`)
	c.closeForm()
	c.wantDraft("Have a look.", "Everything must go", `src="`+sender.URL+`/prices.png"`, `alt="Price list"`)
}

// formatting uses the toolbar, and then switches a reply to plain text.
func (c *composeTest) formatting() {
	b := c.b
	c.openOrder()
	b.Press("r")
	b.Click("[data-tag=B]")
	b.Type("Yes")
	b.Click("[data-tag=B][aria-pressed=true]")
	b.Type(", gladly.\nshop.test")
	b.Press("Shift+Home")
	b.Press("Control+k") // the test accepts the proposed address
	b.WaitText(`.compose-editor a[href="https://shop.test"]`, "shop.test")
	b.Press("End")
	b.Type("\n")
	b.Click("[data-tag=UL]")
	b.Type("Bolts")
	b.Paste(strings.Repeat("\nNuts", 30))
	b.WaitText(".compose-editor", "Nuts")
	b.Type("\nWashers")
	b.Wait(`getSelection().getRangeAt(0).getBoundingClientRect().bottom <=
		document.querySelector(".compose-footer").getBoundingClientRect().top`)
	c.save(b)
	c.wantDraft("<b>Yes</b>, gladly.", "<li>Bolts")

	b.Click("[value=plain]")
	b.WaitText(".compose-live [name=text]", "Yes, gladly.")
	if dialogs := b.Dialogs(); len(dialogs) == 0 || !strings.Contains(dialogs[len(dialogs)-1], "remove all formatting") {
		c.Errorf("formatting was removed without confirmation: %q", dialogs)
	}
	b.Type(" and screws")
	c.closeForm()
	if draft := c.wantDraft("Yes, gladly.", "Washers and screws", "> Can you deliver by Friday?"); strings.Contains(draft, "text/html") {
		c.Errorf("the draft is not plain text:\n%s", draft)
	}
}
