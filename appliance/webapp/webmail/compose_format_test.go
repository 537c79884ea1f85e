package webmail

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore/access"
)

// TestPartComposeFormat follows colors, images and attached messages from the editor to the sent message.
func TestPartComposeFormat(t *testing.T) {
	browser := browsertest.Start(t)
	t.Run("colors", func(t *testing.T) { newComposeTest(t, browser.For(t)).colors() })
	t.Run("images", func(t *testing.T) { newComposeTest(t, browser.For(t)).images() })
	t.Run("forward as attachment", func(t *testing.T) { newComposeTest(t, browser.For(t)).forwardAsAttachment() })
}

// send presses Control+Enter and returns the message that reaches the mail queue.
func (c *composeTest) send() *content.Content {
	c.Helper()
	c.b.Press("Control+Enter")
	c.b.WaitText(".did", "sent")
	check := func(err error) {
		if err != nil {
			c.Fatal(err)
		}
	}
	check(c.outbox.Flush(c.Context(), formUser.Mailbox))
	sent := c.outbox.Queue.Submitted()
	if len(sent) != 1 {
		c.Fatalf("%d messages were sent, want 1", len(sent))
	}
	id, err := c.mail.Add(c.Context(), `\Archive`, access.NewMessage{Content: strings.NewReader(sent[0].Content)})
	check(err)
	m, err := c.mail.Message(c.Context(), id)
	check(err)
	parts, err := content.Load(c.Context(), c.mail, m)
	check(err)
	c.Cleanup(func() { parts.Close() })
	return parts
}

func (c *composeTest) textOf(p *content.Part) string {
	c.Helper()
	text, _, err := p.ReadText(content.NoLimit)
	if err != nil {
		c.Fatal(err)
	}
	return text
}

func (c *composeTest) colors() {
	b := c.b
	const menuButton, red = ".compose-color [aria-haspopup]", `<span style="color:rgb(197, 34, 31);">`
	c.openPage("to=petra@example.net&subject=Colors")
	b.Click(menuButton)
	b.ClickText(".compose-palette button", "Red")
	b.Type("Stop now")
	b.Click(menuButton)
	b.WaitVisible(".compose-palette [aria-checked=true][title=Red]")
	b.Dark(true)
	b.Wait(`getComputedStyle(document.querySelector(".compose-editor span")).color === "rgb(255, 138, 128)"`)
	b.Wait(`getComputedStyle(document.querySelector(".compose-editor")).backgroundColor === "rgba(0, 0, 0, 0)"`)
	b.Screenshot(filepath.Join(c.ArtifactDir(), "palette-dark.png"))
	b.Dark(false)
	b.ClickText(".compose-palette button", "Automatic")
	b.Type(" or ")
	b.Click("[data-tag=U]")
	b.Type("later")
	b.WaitText(".compose-saved", "Saved")

	// In the reopened draft, the keyboard alone takes the color from one word and gives another to the next.
	b.Reload()
	b.WaitText(".compose-live .compose-editor u", "later")
	choose := func(keys ...string) {
		b.Press("Control+Shift+ArrowRight")
		for tabs := 0; !browsertest.Eval[bool](b, `document.activeElement.matches("`+menuButton+`")`); tabs++ {
			if b.Press("Tab"); tabs == 20 {
				c.Fatal("Tab does not reach the color menu")
			}
		}
		for _, key := range slices.Concat([]string{"Enter", "Escape", "Enter"}, keys, []string{"Enter", "ArrowRight"}) {
			b.Press(key)
		}
	}
	b.Press("Control+Home")
	choose("Home")
	choose("Home", "ArrowDown", "ArrowDown", "ArrowRight")
	b.WaitGone(".compose-palette")

	b.Phone()
	b.Click(".compose-formats-toggle")
	b.Click(menuButton)
	b.WaitVisible(".compose-palette")
	b.Screenshot(filepath.Join(c.ArtifactDir(), "palette-phone.png"))
	b.Wait(`[...document.querySelectorAll(".compose-palette button")].map((e) => e.getBoundingClientRect())
		.every((box) => box.left >= 0 && box.right <= 390 && box.width >= 44 && box.height >= 44)`)
	b.Click(".compose-editor > div")
	b.WaitGone(".compose-palette")
	html := c.textOf(c.send().Texts[0])
	if c.wantTexts(html, `<div>Stop<span style="color:rgb(26, 95, 208);"> now</span> or <u>later</u>`); strings.Contains(html, red) {
		c.Errorf("the first color remains:\n%s", html)
	}
}

func (c *composeTest) images() {
	b := c.b
	encode := func(width int) []byte {
		var file bytes.Buffer
		if err := png.Encode(&file, image.NewGray(image.Rect(0, 0, width, 90))); err != nil {
			c.Fatal(err)
		}
		return file.Bytes()
	}
	waitForWidths := func(widths string) {
		c.Helper()
		b.Wait(fmt.Sprintf(`[...document.querySelectorAll(".compose-editor img")]
			.map((e) => e.naturalWidth && (e.getAttribute("width") ?? e.naturalWidth)).join(" ") === %q`, widths))
	}
	c.openPage("to=petra@example.net&subject=Images")
	b.ChooseFiles(".compose-insert-image", c.file("hall.png", encode(1200)))
	waitForWidths("600")
	b.Type("\n")
	b.PasteImage(encode(90))
	waitForWidths("600 90")
	b.Type("\nDrop here")
	b.DropFiles(".compose-editor > div:nth-child(3)", c.file("door.png", encode(60)), c.file("plan.txt", []byte("plan")))
	waitForWidths("600 90 60")
	b.DropFiles("[name=subject]", c.file("roof.png", encode(30)))
	b.WaitText(".compose-attachments [data-state=saved]", "roof.png")

	b.Click(".compose-editor img")
	b.WaitText(".compose-image-tools [aria-pressed=true]", "Medium")
	b.Screenshot(filepath.Join(c.ArtifactDir(), "image.png"))
	b.Click(".compose-image-tools [value=original]")
	waitForWidths("1200 90 60")
	b.Press("Control+z")
	waitForWidths("600 90 60")
	c.save(b)

	b.Reload()
	waitForWidths("600 90 60")
	b.Phone()
	b.Click(".compose-editor > div:nth-child(2) img")
	b.Click(".compose-image-tools [value=remove]")
	waitForWidths("600 60")
	b.Press("Control+Home")
	b.Press("Shift+ArrowRight")
	b.WaitVisible(".compose-image-tools")
	b.Screenshot(filepath.Join(c.ArtifactDir(), "image-phone.png"))
	b.Press("Tab")
	b.Press("Enter")
	waitForWidths("240 60")

	sent := c.send()
	html := c.textOf(sent.Texts[0])
	if len(sent.Images) != 2 || len(sent.Attachments) != 2 {
		c.Fatalf("%d images and %d attachments, want 2 of each:\n%s", len(sent.Images), len(sent.Attachments), html)
	}
	patterns := map[string]string{"hall.png": `<div><img src="cid:%s"[^>]* width="240"`, "door.png": `Drop.here<img src="cid:%s"`}
	for name, pattern := range patterns {
		i := slices.IndexFunc(sent.Images, func(p *content.Part) bool { return p.Name == name && p.Type == "image/png" })
		if i < 0 || !regexp.MustCompile(fmt.Sprintf(pattern, sent.Images[i].ContentID)).MatchString(html) {
			c.Errorf("%s is not in its place:\n%s", name, html)
		}
	}
}

func (c *composeTest) forwardAsAttachment() {
	b := c.b
	c.openOrder()
	b.Click(".message-actions summary")
	b.ClickText(".message-actions a", "Forward as attachment")
	b.WaitText(".msg + .compose-slot .compose-attachments", "Order 4711.eml")
	b.WaitText("[name=subject]", "Fwd: Order 4711")
	b.Click(".compose [value=discard]")
	b.WaitGone(".compose")

	b.Open(c.url + "/webmail")
	b.Click(".filters > input")
	b.ClickText(".chosen summary", "More")
	b.ClickText(".chosen button", "Forward as attachment")
	b.WaitText("#compose-new .compose-attachments", "Offer for the new hall.eml")
	b.Type("tom@example.net\tBoth")
	b.Screenshot(filepath.Join(c.ArtifactDir(), "forward.png"))
	var texts string
	for _, p := range c.send().Attachments {
		texts += p.Type + " " + p.Name + "\n" + c.textOf(p)
	}
	c.wantTexts(texts, "message/rfc822 Order 4711.eml\nFrom: Petra Novák", "message/rfc822 Offer for the new hall.eml\nFrom: Stavby Horák")
	b.Wait(`document.querySelectorAll(".row [title=forwarded]").length === 2`)
}
