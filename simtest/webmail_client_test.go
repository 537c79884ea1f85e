package simtest

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/emersion/go-imap/v2"
)

func (o *Office) openWebmail(t *testing.T, user string) *webmailUser {
	return &webmailUser{t: t, office: o, session: o.signIn(user)}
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

func (d *webDraft) path() string {
	return "/webmail/write?" + url.Values{"id": d.Values["id"], "from": d.Values["from"], "plain": {"yes"}}.Encode()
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
