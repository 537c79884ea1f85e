package simtest

import (
	"bytes"
	"context"
	"html"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"testing"

	"posthouse/simtest/phonetest"
)

// webSession is a browser that has signed in with the form.
type webSession struct{ cookies []*http.Cookie }

// webmailUser uses the webmail of an office as the compose page's script does.
type webmailUser struct {
	t       *testing.T // only stories need it
	office  *Office
	session *webSession
}

// webResponse is a complete response. Its status is 0 if the connection failed.
type webResponse struct {
	status   int
	location *url.URL
	body     string
	cookies  []*http.Cookie
}

// isAnswer reports whether the office has decided the request.
func (r webResponse) isAnswer() bool {
	return r.status != 0 && r.status < http.StatusInternalServerError
}

func (u *webmailUser) do(method, path, contentType string, body []byte) webResponse {
	o := u.office
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, bytes.NewReader(body))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	for _, c := range u.session.cookies {
		r.AddCookie(c)
	}
	response, err := o.webTransport().RoundTrip(r)
	if err != nil {
		return webResponse{}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return webResponse{}
	}
	location, _ := response.Location() // nil unless it is a redirect
	return webResponse{response.StatusCode, location, string(text), response.Cookies()}
}

func (u *webmailUser) get(path string) webResponse { return u.do(http.MethodGet, path, "", nil) }

func (u *webmailUser) submit(path string, form url.Values) webResponse {
	return u.do(http.MethodPost, path, "application/x-www-form-urlencoded", []byte(form.Encode()))
}

// webDraft is the state of a compose form.
type webDraft struct {
	url.Values
	requests   int
	attachment string // the content of a file to upload, or ""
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
	if d.attachment != "" {
		file, _ := form.CreateFormFile("files", "figures.bin")
		io.WriteString(file, d.attachment)
	}
	form.Close()
	response := u.do(http.MethodPost, "/webmail/write", form.FormDataContentType(), body.Bytes())
	d.update(response.body)
	return response
}

const pickedTimeLayout = "2006-01-02T15:04"

func (o *Office) webTransport() http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}
}

func (o *Office) newPhone(user, id, version string) *phonetest.Phone {
	return &phonetest.Phone{T: o.w.tb, Transport: o.webTransport(), URL: "https://" + o.cfg.Host, User: user,
		Password: testPassword, ID: id, Version: version}
}
