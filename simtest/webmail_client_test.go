package simtest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"html"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/emersion/go-imap/v2"
)

// webmailUser uses the webmail of an office as the compose page's script does.
type webmailUser struct {
	t       *testing.T
	office  *Office
	session *webSession
}

// webResponse is a complete response. Its status is 0 if the connection failed.
type webResponse struct {
	status   int
	location *url.URL
	body     string
}

// isAnswer reports whether the office has decided the request.
func (r webResponse) isAnswer() bool {
	return r.status != 0 && r.status < http.StatusInternalServerError
}

func (u *webmailUser) do(method, path, contentType string, body []byte) webResponse {
	o := u.office
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, bytes.NewReader(body))
	if err != nil {
		u.t.Fatal(err)
	}
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	for _, c := range u.session.cookies {
		r.AddCookie(c)
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return webResponse{}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return webResponse{}
	}
	location, _ := response.Location() // nil unless it is a redirect
	return webResponse{response.StatusCode, location, string(text)}
}

func (u *webmailUser) get(path string) webResponse { return u.do(http.MethodGet, path, "", nil) }

func (o *Office) openWebmail(t *testing.T, user string) *webmailUser {
	return &webmailUser{t: t, office: o, session: o.signIn(user)}
}

func (u *webmailUser) submit(path string, form url.Values) webResponse {
	return u.do(http.MethodPost, path, "application/x-www-form-urlencoded", []byte(form.Encode()))
}

// expect returns a page. It ends the test unless the page has each text, or lacks one that follows "!".
func (u *webmailUser) expect(path string, texts ...string) string {
	u.t.Helper()
	r := u.get(path)
	for _, text := range texts {
		text, isUnwanted := strings.CutPrefix(text, "!")
		if strings.Contains(r.body, text) == isUnwanted {
			_, content, _ := strings.Cut(r.body, "</header>")
			u.t.Fatalf("%s at %s, status %d: has %q is %t:\n%s", path, u.office.Name, r.status, text, isUnwanted, cmp.Or(content, r.body))
		}
	}
	return r.body
}

// capture returns what the first group of a pattern matches in a page.
func (u *webmailUser) capture(page, pattern string) string {
	u.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(page)
	if match == nil {
		u.t.Fatalf("no %s in:\n%s", pattern, page)
	}
	return html.UnescapeString(match[1])
}

// firstResult returns the reference of the first message that a search finds.
func (u *webmailUser) firstResult(search string) string {
	u.t.Helper()
	return u.capture(u.get("/webmail?find="+url.QueryEscape(search)).body, `open=([\w-]+)`)
}

// webDraft is the state of a compose form.
type webDraft struct {
	url.Values
	requests int
}

// newWebDraft returns a form whose subject also names the draft.
func newWebDraft(subject, from, to string) *webDraft {
	return &webDraft{Values: url.Values{"id": {subject + "@" + Domain}, "tab": {"tab-" + subject}, "subject": {subject}, "from": {from},
		"to": {to}, "text": {"Hello"}, "plain": {"yes"}, "script": {"yes"}}}
}

var hiddenField = regexp.MustCompile(`<input type="hidden" name="(id|rev|draft|tab)" value="([^"]*)"`)

// update takes over the hidden fields of a page or of the response to a save.
func (d *webDraft) update(page string) {
	for _, match := range hiddenField.FindAllStringSubmatch(page, -1) {
		d.Set(match[1], html.UnescapeString(match[2]))
	}
}

func (d *webDraft) path() string {
	return "/webmail/write?" + url.Values{"id": d.Values["id"], "from": d.Values["from"], "plain": {"yes"}}.Encode()
}

// post submits the form with an action, "save" or "send".
func (u *webmailUser) post(d *webDraft, action string) webResponse {
	d.requests++
	d.Set("seq", strconv.Itoa(d.requests))
	d.Set("do", action)
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name := range d.Values {
		form.WriteField(name, d.Get(name)) // a bytes.Buffer does not fail
	}
	form.Close()
	response := u.do(http.MethodPost, "/webmail/write", form.FormDataContentType(), body.Bytes())
	d.update(response.body)
	u.office.w.note("%s %s (close=%s): %d", action, d.Get("subject"), d.Get("close"), response.status)
	return response
}

// undoToken returns the token from the response to Send, and ends the test if Send was refused.
func (u *webmailUser) undoToken(response webResponse) string {
	u.t.Helper()
	if response.location == nil || response.location.Query().Get("did") == "" {
		u.t.Fatalf("Send was answered with %d %v: %s", response.status, response.location, alertText(response.body))
	}
	return response.location.Query().Get("did")
}

func (u *webmailUser) undo(token string) webResponse {
	form := url.Values{"do": {"undo"}, "did": {token}, "back": {"/webmail"}}
	return u.do(http.MethodPost, "/webmail/act", "application/x-www-form-urlencoded", []byte(form.Encode()))
}

var (
	alertElement = regexp.MustCompile(`(?s)role="alert".{0,400}`)
	textElement  = regexp.MustCompile(`(?s)<textarea name="text"[^>]*>(.*?)</textarea>`)
)

// alertText returns the part of a page that starts at its error message.
func alertText(page string) string { return alertElement.FindString(page) }

// editorText returns the text in the compose form of a page.
func editorText(page string) string {
	if match := textElement.FindStringSubmatch(page); match != nil {
		return strings.TrimSpace(html.UnescapeString(match[1]))
	}
	return ""
}

// storedMessage is a message as IMAP shows it.
type storedMessage struct {
	text    string // the body, without surrounding white space
	isDraft bool
}

// bySubject reads a folder over IMAP at an office.
func bySubject(t *testing.T, w *World, office, user, folder string) map[string][]storedMessage {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(fmt.Errorf("read %s of %s: %w", folder, user, err))
		}
	}
	c, err := w.LogInAs(office, user, testPassword)
	must(err)
	defer c.Close()
	box, err := c.Select(folder, &imap.SelectOptions{ReadOnly: true}).Wait()
	must(err)
	found := map[string][]storedMessage{}
	if box.NumMessages == 0 {
		return found
	}
	text := &imap.FetchItemBodySection{Peek: true, Specifier: imap.PartSpecifierText}
	messages, err := c.Fetch(imap.SeqSet{{Start: 1}},
		&imap.FetchOptions{Envelope: true, Flags: true, BodySection: []*imap.FetchItemBodySection{text}}).Collect()
	must(err)
	for _, m := range messages {
		found[m.Envelope.Subject] = append(found[m.Envelope.Subject],
			storedMessage{strings.TrimSpace(string(m.FindBodySection(text))), slices.Contains(m.Flags, imap.FlagDraft)})
	}
	return found
}
