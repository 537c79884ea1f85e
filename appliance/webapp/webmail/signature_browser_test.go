package webmail

import (
	"bytes"
	"crypto/tls"
	"image"
	"image/png"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/signatures"
)

// newSignatureTest serves the signature page and the webmail to Anna, who also sends as sales and support.
func newSignatureTest(t *testing.T) *composeTest {
	c := &composeTest{T: t, b: browsertest.Start(t)}
	var service *signatures.Service
	home, mail, _ := newWebmail(t, func(d *fakes) {
		d.Senders = func(who portal.User) []string {
			return []string{who.Address, "sales@company.test", "support@company.test"}
		}
		var err error
		service, err = signatures.New(signatures.Deps{Rows: d.Rows, Senders: d.Senders, Key: strings.ToLower, Default: d.Signature, Log: d.Log})
		if err != nil {
			t.Fatal(err)
		}
		d.OwnSignatures = service.Own
	})
	asAnna := func(page Page) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { page(w, r, formUser) })
	}
	office, err := ui.New(ui.Deps{PublicRoutes: map[string]http.Handler{
		"GET /me": asAnna(service.ServePage), "POST /me/signature": asAnna(service.HandleForm)}})
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: strings.TrimPrefix(home, "https://")})
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	proxy.Transport = transport
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	mux := http.NewServeMux()
	mux.Handle("/", proxy)
	mux.Handle("/me", office.PublicHandler())
	mux.Handle("/me/", office.PublicHandler())
	front := httptest.NewTLSServer(mux)
	t.Cleanup(func() {
		c.b.Open("about:blank")
		front.CloseClientConnections()
		front.Close()
	})
	c.url, c.mail = front.URL, mail
	c.b.Desktop()
	return c
}

func TestPartSignatures(t *testing.T) {
	c := newSignatureTest(t)
	c.writeSignatures()
	c.signNewMessage()
	c.signReply()
	c.signForward()
	c.signPlainText()
	c.writeSignatureWithoutScripts()
}

// writeSignatures types one signature with a logo that is too large as it is, pastes another, and empties the third.
func (c *composeTest) writeSignatures() {
	b := c.b
	open := func(address string) {
		b.ClickText(".signature-addresses a", address)
		b.WaitText("h2", address)
		b.WaitText(".signature-editor", "Anna Hill")
		b.Click(".signature-editor")
		b.Press("Control+a")
		b.Press("Backspace")
	}
	save := func() {
		b.Click(".signature-form .main")
		b.WaitText(".signature-done", "Signature saved")
		b.WaitVisible(".signature-editor")
	}
	b.Open(c.url + "/me?signature=")
	open("support@company.test")
	save()

	open("sales@company.test")
	b.PasteHTML(`<style>p.MsoNormal{margin:0}</style><table><tr><td><img src="file:///C:/Temp/image001.png"></td>`+
		`<td><p class=MsoNormal><b>Sales team</b></p><p class=MsoNormal>See the attached terms</p></td></tr></table>`, "Sales team")
	b.WaitText(".signature-form [role=alert]", "An image could not be included")
	save()
	b.WaitText(".signature-editor td b", "Sales team")

	open("anna@company.test")
	b.Click("[data-tag=B]")
	b.Type("Anna from Brno")
	b.Click("[data-tag=B][aria-pressed=true]")
	b.Type("\n")
	b.Click("[data-tag=A]")
	b.Type("company.test/anna\n")
	b.WaitVisible(`.signature-editor a[href="https://company.test/anna"]`)
	b.Press("ArrowLeft")
	b.Press("Control+k")
	b.WaitText(".signature-link input", "https://company.test/anna")
	b.Type("company.test/hill\n")
	b.WaitText(`.signature-editor a[href="https://company.test/hill"]`, "company.test/anna")
	b.Press("End")
	b.Type("\n")
	noise, logo := image.NewGray(image.Rect(0, 0, 800, 200)), new(bytes.Buffer)
	rand.NewChaCha8([32]byte{}).Read(noise.Pix)
	if err := png.Encode(logo, noise); err != nil {
		c.Fatal(err)
	}
	b.ChooseFiles("[data-action=image]", c.file("logo.png", logo.Bytes()))
	b.Click(".signature-editor img")
	b.Click("[data-tag=A]")
	b.Type("company.test/shop\n")
	b.WaitVisible(`.signature-editor a[href="https://company.test/shop"] img[alt="company.test"]`)
	b.Offline(true)
	b.Click(".signature-form .main")
	b.WaitText(".signature-form [role=alert]", "was not saved")
	b.Offline(false)
	save()
	b.Wait(`(({ naturalWidth }) => naturalWidth > 0 && naturalWidth < 800)(document.querySelector(".signature-editor img"))`)
}

// chooseSender moves the selection in the From field with a key.
func (c *composeTest) chooseSender(key string) {
	c.b.Click(".compose [name=to]")
	for presses := 0; !browsertest.Eval[bool](c.b, `document.activeElement.name === "from"`); presses++ {
		if presses == 20 {
			c.Fatal("the keyboard does not reach the From field")
		}
		c.b.Press("Shift+Tab")
	}
	c.b.Press(key)
}

// waitForBody waits until the lines of the body that are not blank are the given ones.
func (c *composeTest) waitForBody(lines string) {
	c.Helper()
	c.b.Wait(`(document.querySelector(".compose-editor")?.innerText ?? document.querySelector("[name=text]").value)
		.split("\n").map((line) => line.trim()).filter(Boolean).join("|") === "` + lines + `"`)
}

func (c *composeTest) signNewMessage() {
	const anna, sales = "Hello|--|Anna from Brno|company.test/anna", "Hello|--|Sales team|See the attached terms"
	b := c.b
	c.openPage("to=petra@example.net&subject=Signed")
	b.Type("Hello")
	c.waitForBody(anna)
	c.save(b)
	draft := c.wantDraft(`<img src="cid:`, "Content-Disposition: inline", "<b>Anna from Brno</b>",
		"-- \r\nAnna from Brno\r\ncompany.test/anna")
	if strings.Contains(draft, "data:") {
		c.Error("the logo is a data: URL")
	}
	b.Reload()
	b.Wait(`document.querySelector(".compose-editor img").naturalWidth > 0`)
	c.waitForBody(anna)
	c.chooseSender("ArrowDown")
	c.waitForBody(sales)
	c.save(b)
	if strings.Contains(c.wantDraft("<b>Sales team</b>"), "image/png") {
		c.Error("the previous logo is still in the draft")
	}
	c.chooseSender("ArrowDown")
	c.waitForBody("Hello")
	b.Press("ArrowUp")
	c.waitForBody(sales)
	b.Press("ArrowUp")
	c.waitForBody(anna)

	b.Click(".compose [value=plain]")
	b.WaitText(".compose-live [name=text]", "Anna from Brno")
	if strings.Contains(c.wantDraft(), "image/png") {
		c.Error("the logo became an attachment")
	}
}

func (c *composeTest) signReply() {
	const sales = "Yes.|Sales team|See the attached terms"
	b := c.b
	c.openOrder()
	b.Press("r")
	b.WaitVisible(".compose-live")
	b.Type("Yes.")
	c.waitForBody("Yes.|Anna from Brno|company.test/anna")
	c.chooseSender("ArrowDown")
	c.waitForBody(sales)
	b.DoubleClick(".compose-editor td b")
	b.Press("Control+i")
	c.chooseSender("ArrowUp")
	b.WaitText(".compose-notice", "The signature was not replaced")
	c.waitForBody(sales)
	b.Press("ArrowDown")
	b.WaitGone(".compose-notice")
	b.Press("Control+Enter") // the signature's words do not ask for an attachment
	b.WaitText(".did", "sent")
}

// signForward forwards a text that reads like the signature, and must leave that text alone.
func (c *composeTest) signForward() {
	b := c.b
	c.receive("From: tom@example.net\nSubject: Terms", "Sales team\nSee the attached terms")
	b.Open(c.url + "/webmail")
	b.ClickText(".row a", "Terms")
	b.ClickText(".msg a", "Forward")
	b.WaitText(".compose-live .compose-editor", "Anna from Brno")
	c.chooseSender("End")
	b.WaitGone(".compose-editor img")
	b.Press("ArrowUp")
	b.WaitVisible(".compose-editor table")
	b.Press("ArrowUp")
	b.WaitGone(".compose-editor table")
	b.Wait(`/^\s*Anna from Brno[^]*Forwarded message[^]*Sales team/.test(document.querySelector(".compose-editor").innerText)`)
	c.closeForm()
}

func (c *composeTest) signPlainText() {
	b := c.b
	c.openPage("plain=yes&from=sales@company.test&to=petra@example.net&body=Hi")
	c.waitForBody("Hi|--|Sales team|See the attached terms")
	c.chooseSender("ArrowUp")
	b.WaitText("[name=text]", "Hi\n\n-- \nAnna from Brno")
	b.Fill("[name=text]", "Hi\nAnna from Prague")
	c.chooseSender("ArrowDown")
	b.WaitText(".compose-notice", "The signature was not replaced")
	c.waitForBody("Hi|Anna from Prague")
	c.save(b)
}

func (c *composeTest) writeSignatureWithoutScripts() {
	b := c.b
	b.DisableScripts()
	b.Open(c.url + "/me?signature=sales@company.test")
	b.WaitText(".signature-plain", "loses its formatting")
	b.Fill("[name=text]", "Sales desk")
	b.Click(".signature-form .main")
	b.WaitText(".signature-done", "Signature saved")
	b.WaitText("[name=text]", "Sales desk")
	b.Click(".signature-remove summary")
	b.Click("[name=remove]")
	b.WaitText(".signature-done", "Signature removed")
	b.WaitText("[name=text]", "Anna Hill")
}
