package webmail

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// formFixture calls the compose handlers directly, as Anna.
type formFixture struct {
	*testing.T
	mail   access.Mail
	outbox *outboxtest.Outbox
	deps   fakes
	pages  map[string]Page
}

var formUser = portal.User{Address: "anna@company.test", Name: "Anna Hill", Mailbox: mesh.MailboxID{0: 1}}

func newFormFixture(t *testing.T) *formFixture {
	f := &formFixture{T: t}
	_, mail, rows := newWebmail(t, func(d *fakes) { f.deps = *d })
	f.mail, f.outbox = mail, outboxtest.New(t, rows, mail, time.Now)
	f.deps.Outbox, f.deps.MaxMessage = f.outbox.Outbox, func() int64 { return 1_000_000 }
	f.deps.Away = func(portal.User) (string, time.Time) { return "Plzeň", time.Now() }
	f.deps.KeepSent = func(context.Context, portal.User, []byte) error { return nil }
	f.pages = f.restart().Pages()
	return f
}

func (f *formFixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// restart returns a Webmail that knows only what is stored.
func (f *formFixture) restart() *Webmail {
	s, err := newWithFakes(f.deps)
	f.must(err)
	return s
}

// formResponse is a response, with the fields that its form would post.
type formResponse struct {
	*httptest.ResponseRecorder
	fields url.Values
}

func (f *formFixture) do(r *http.Request) formResponse {
	w := httptest.NewRecorder()
	f.pages[r.Method+" "+r.URL.Path](w, r, formUser)
	root, err := html.Parse(bytes.NewReader(w.Body.Bytes()))
	f.must(err)
	fields := url.Values{}
	for n := range root.Descendants() {
		attributes := map[string]string{}
		for _, a := range n.Attr {
			attributes[a.Key] = a.Val
		}
		switch name := attributes["name"]; {
		case name == "" || name == "file" || name == "find":
		case n.Data == "input":
			fields.Add(name, attributes["value"])
		case n.Data == "textarea" && n.FirstChild != nil:
			fields.Add(name, n.FirstChild.Data)
		}
	}
	return formResponse{w, fields}
}

func (f *formFixture) get(path string) formResponse {
	return f.do(httptest.NewRequest(http.MethodGet, path, nil))
}

func (r formResponse) want(t testing.TB, code int, texts ...string) formResponse {
	t.Helper()
	got := r.Header().Get("Location") + html.UnescapeString(r.Body.String())
	if r.Code != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) }) {
		_, notices, _ := strings.Cut(got, `id="said"`)
		t.Fatalf("status %d, want %d and %q in:\n%.700s\n…%.700s", r.Code, code, texts, got, notices)
	}
	return r
}

type formUpload struct{ field, name, mediaType, content string }

// post submits fields, with the given names and values in place of those that they have.
func (f *formFixture) post(fields url.Values, uploads []formUpload, changes ...string) formResponse {
	all := url.Values{}
	maps.Copy(all, fields)
	for i := 0; i < len(changes); i += 2 {
		all.Set(changes[i], changes[i+1])
	}
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name, values := range all {
		for _, value := range values {
			f.must(form.WriteField(name, value))
		}
	}
	for _, u := range uploads {
		w, err := form.CreatePart(textproto.MIMEHeader{"Content-Type": {u.mediaType},
			"Content-Disposition": {multipart.FileContentDisposition(u.field, u.name)}})
		f.must(err)
		io.WriteString(w, u.content)
	}
	f.must(form.Close())
	r := httptest.NewRequest(http.MethodPost, "/webmail/write", &body)
	r.Header.Set("Content-Type", form.FormDataContentType())
	return f.do(r)
}

// formTab is an open compose page with its script.
type formTab struct {
	f      *formFixture
	fields url.Values
}

func (f *formFixture) openTab(query string) *formTab {
	f.Helper()
	fields := f.get("/webmail/write?"+query).want(f, http.StatusOK).fields
	fields.Set("script", "yes")
	return &formTab{f, fields}
}

// write sets the body, as HTML.
func (t *formTab) write(body string) *formTab {
	t.fields.Set("html", body)
	return t
}

// press submits the form and takes over the draft's state from the response.
func (t *formTab) press(do string, uploads ...formUpload) formResponse {
	r := t.f.post(t.fields, uploads, "do", do)
	if r.fields.Has("rev") {
		t.fields.Del("keep")
		t.fields.Del("has")
		maps.Copy(t.fields, r.fields)
	}
	return r
}

func (t *formTab) close() {
	t.f.Helper()
	t.fields.Set("close", "yes")
	t.press("save").want(t.f, http.StatusOK)
	t.fields.Del("close")
}

func (f *formFixture) store(folder, text string) access.ID {
	id, err := f.mail.Add(f.Context(), folder, access.NewMessage{Content: strings.NewReader(strings.ReplaceAll(text, "\n", "\r\n"))})
	f.must(err)
	return id
}

func (f *formFixture) list(folder string) []access.Message {
	page, err := f.mail.Search(f.Context(), folder, access.Query{}, 0, 100)
	f.must(err)
	return page.Messages
}

// wantDrafts compares the drafts, each written as its body, its images and its attachments.
func (f *formFixture) wantDrafts(want ...string) {
	f.Helper()
	var got []string
	for _, listed := range f.list(`\Drafts`) {
		m, err := f.mail.Message(f.Context(), listed.ID)
		f.must(err)
		c, err := content.Load(f.Context(), f.mail, m)
		f.must(err)
		text, _, err := c.Texts[0].ReadText(content.NoLimit)
		f.must(err)
		if c.Texts[0].IsHTML() {
			text = strings.Split(text, "\n")[2]
		}
		text = strings.TrimSpace(text)
		for _, p := range c.Images {
			text += " image:" + p.ContentID
		}
		for _, p := range c.Attachments {
			text += " file:" + p.Name
		}
		c.Close()
		got = append(got, text)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		f.Errorf("drafts %q, want %q", got, want)
	}
}

// sent ends the undo period and returns all messages that have been sent.
func (f *formFixture) sent() []outboxtest.Submission {
	f.must(f.outbox.Flush(f.Context(), formUser.Mailbox))
	return f.outbox.Queue.Submitted()
}

const offerWithLogo = `From: jan@example.net
Subject: Offer
Message-ID: <offer@example.net>
Content-Type: multipart/related; boundary=b

--b
Content-Type: text/html

<p class=x>Our <b onclick="x()">offer</b><img src="cid:logo"></p><script>x()</script>
--b
Content-Type: image/png; name=logo.png
Content-ID: <logo>

png
--b--
`

func TestReplyQuotesWithFormatting(t *testing.T) {
	f := newFormFixture(t)
	id := f.store(inbox, offerWithLogo).String()
	r := f.get("/webmail/write?answer="+id).want(t, http.StatusOK, "\n\nAnna Hill\n\nOn ", "jan@example.net wrote:\n> Our offer\n",
		`<blockquote type="cite"><p>Our <b>offer</b><img src="/webmail/view?cid=logo&amp;id=`+id+`"></p>`)
	if policy := r.Header().Get("Content-Security-Policy"); policy != "; style-src-attr 'unsafe-inline'; img-src 'self' blob:" {
		t.Errorf("policy %s", policy)
	}
}

func TestOnlyANewMessageEndsWithTheSignature(t *testing.T) {
	f := newFormFixture(t)
	message, draft := f.store(inbox, offerWithLogo).String(), f.store(`\Drafts`, offerWithLogo).String()
	for query, want := range map[string]bool{"": true, "to=jan@example.net": true, "answer=" + message: false, "draft=" + draft: false} {
		if got := strings.HasSuffix(f.openTab(query).fields.Get("text"), "\n\n-- \nAnna Hill\n"); got != want {
			t.Errorf("%q: signed %v", query, got)
		}
	}
}

func TestBodyIsStoredInTheFormThatItNeeds(t *testing.T) {
	for _, c := range []struct{ do, html, want string }{
		{"rich", "<div>The plan</div>", "The plan"},
		{"plain", "<div>The <b>plan</b></div>", "The plan"},
		{"save", "<div>The plan</div>", "The plan"},
		{"save", `<div>The <b onclick="x()">plan</b></div><script>x()</script>`, "<div>The <b>plan</b></div>"},
	} {
		f := newFormFixture(t)
		r := f.post(nil, nil, "do", c.do, "html", c.html).want(t, http.StatusSeeOther)
		if f.wantDrafts(c.want); f.get(r.Header().Get("Location")).fields.Has("plain") != (c.do == "plain") {
			t.Errorf("%s leads to the wrong editor", c.do)
		}
	}
}

func TestImagesStayInTheText(t *testing.T) {
	f := newFormFixture(t)
	const stored = `<img src="cid:p1"><img src="https://x.example/a.png">`
	tab := f.openTab("").write(`<img src="blob:https://hq/7#p1"><img src="https://x.example/a.png"><img src="/admin">`)
	uploads := []formUpload{{"cid:p1", "photo.png", "image/png", "png"}, {"file", "plan.txt", "text/plain", "plan"}}
	tab.press("save", uploads...).want(t, http.StatusOK)
	tab.press("save", uploads[0]).want(t, http.StatusOK)
	f.wantDrafts(stored + " image:p1 file:plan.txt")

	tab = f.openTab("id=" + tab.fields.Get("id"))
	tab.write(tab.fields.Get("html") + "more").close()
	f.wantDrafts(stored + "more image:p1 file:plan.txt")
	tab.press("plain").want(t, http.StatusNoContent)
	f.wantDrafts("more file:photo.png file:plan.txt")
}

func TestForwardWithoutScriptAttachesImages(t *testing.T) {
	f := newFormFixture(t)
	fields := f.get("/webmail/write?forward=" + f.store(inbox, offerWithLogo).String()).fields
	fields.Del("html") // the script enables this field
	f.post(fields, nil, "do", "save", "text", "See").want(t, http.StatusSeeOther)
	f.wantDrafts("See file:logo.png")
}

// addressList returns n distinct addresses, separated by commas.
func addressList(prefix string, n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("%s%d@example.net", prefix, i)
	}
	return strings.Join(list, ", ")
}

func TestReplyAndForwardKeepAllAddresses(t *testing.T) {
	f := newFormFixture(t)
	to, cc := addressList("to", 1100), addressList("cc", 5)
	header := strings.ReplaceAll("To: "+to+"\nCc: "+cc, ", ", ",\n ")
	id := f.store(inbox, header+"\nFrom: jan@example.net\nReply-To: sales@example.net\n\nHello\n").String()
	if reply := f.openTab("all=yes&answer=" + id).fields; reply.Get("to") != "sales@example.net" || reply.Get("cc") != to+", "+cc {
		t.Error("reply to all lost recipients")
	}
	f.get("/webmail/write?forward="+id).want(t, http.StatusOK, to)
}

func TestOversizedAddressHeaderIsRefused(t *testing.T) {
	f := newFormFixture(t)
	for _, header := range []string{"To: " + strings.Repeat("a,", 50_001), "X-Long: " + strings.Repeat("x", 4<<20) + "\nTo: a@b"} {
		id := f.store(`\Drafts`, header+"\n\nHello\n")
		f.get("/webmail/write?draft="+id.String()).want(t, http.StatusUnprocessableEntity, "50,000 addresses or 4 MB")
	}
}

func TestSendersAreSuggestedByName(t *testing.T) {
	f := newFormFixture(t)
	for _, from := range []string{"Martin Hill <m@example.net>", "Anna Martin <anna@company.test>", "Jan <jan@example.net>"} {
		f.store(inbox, "From: "+from+"\nTo: anna@company.test\nSubject: Offer\n\nHello\n")
	}
	got := f.get("/webmail/people?find=martin").want(t, http.StatusOK, "m@example.net").Body.String()
	if strings.Contains(got, "anna@") || strings.Contains(got, "jan@") {
		t.Errorf("suggested: %s", got)
	}
}

func TestRecipientsAreParsedForThePage(t *testing.T) {
	f := newFormFixture(t)
	const want = `[{"text":"\"David, Peter\" \u003cp@x.test\u003e","name":"David, Peter","address":"p@x.test","valid":true},` +
		`{"text":"david","name":"","address":"","valid":false}]`
	for _, f.pages = range []map[string]Page{f.pages, f.restart().Away()} {
		f.get("/webmail/people?parse="+url.QueryEscape("David, Peter <p@x.test>; david")).want(t, http.StatusOK, want)
	}
}
