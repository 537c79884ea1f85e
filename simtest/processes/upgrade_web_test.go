package processes

import (
	"bytes"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"posthouse/appliance/demo"
)

// webSession is a signed-in user of the web interface, without scripts. It talks to released versions
// and to the current one, so it relies only on URLs, form fields and the user's own data: never on
// interface text, element IDs or classes.
type webSession struct {
	t      *testing.T
	client http.Client
	origin string
}

// webPage is the response to a request, after redirects.
type webPage struct {
	url  *url.URL
	root *html.Node
}

// signInToWebmail signs a user in at an office, which need not be the user's home.
func (m *Mesh) signInToWebmail(t *testing.T, u demo.User, office string) *webSession {
	t.Helper()
	v := m.visitor(t, office)
	s := &webSession{t: t, client: v.Client, origin: v.at}
	page := s.submit(s.get("/me/login?next=/webmail"), "/me/login", url.Values{"name": {u.Address}, "password": {u.Password}})
	if page.url.Path == "/me/login" {
		t.Fatalf("%s cannot sign in at %s: %s", u.Address, office, nodeText(page.root))
	}
	return s
}

// request returns an error unless the final response has status 200.
func (s *webSession) request(method, path, contentType string, body []byte) (webPage, error) {
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.origin+path, bytes.NewReader(body))
	if err != nil {
		return webPage{}, err
	}
	r.Header.Set("Accept", "text/html")
	if contentType != "" {
		r.Header.Set("Content-Type", contentType)
	}
	w, err := s.client.Do(r)
	if err != nil {
		return webPage{}, err
	}
	defer w.Body.Close()
	root, err := html.Parse(w.Body)
	if err != nil {
		return webPage{}, fmt.Errorf("%s %s: %w", method, r.URL, err)
	}
	if w.StatusCode != http.StatusOK {
		return webPage{}, fmt.Errorf("%s %s: %s: %s", method, r.URL, w.Status, nodeText(root))
	}
	return webPage{w.Request.URL, root}, nil
}

func (s *webSession) get(path string) webPage {
	s.t.Helper()
	page, err := s.request("GET", path, "", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	return page
}

// post submits a form's values without opening its page.
func (s *webSession) post(action string, values url.Values) {
	s.t.Helper()
	if _, err := s.request("POST", action, "application/x-www-form-urlencoded", []byte(values.Encode())); err != nil {
		s.t.Fatal(err)
	}
}

// submit posts the page's form for an action with its current values, overridden by changes.
func (s *webSession) submit(page webPage, action string, changes url.Values) webPage {
	s.t.Helper()
	form := s.form(page, action)
	values := formValues(form)
	maps.Copy(values, changes)
	contentType, body := "application/x-www-form-urlencoded", []byte(values.Encode())
	if enctype, _ := nodeAttr(form, "enctype"); enctype == "multipart/form-data" {
		var b bytes.Buffer
		w := multipart.NewWriter(&b)
		for name, list := range values {
			for _, value := range list {
				w.WriteField(name, value) // a bytes.Buffer does not fail
			}
		}
		w.Close()
		contentType, body = w.FormDataContentType(), b.Bytes()
	}
	next, err := s.request("POST", action, contentType, body)
	if err != nil {
		s.t.Fatal(err)
	}
	return next
}

func (s *webSession) form(page webPage, action string) *html.Node {
	s.t.Helper()
	for n := range page.root.Descendants() {
		target, _ := nodeAttr(n, "action")
		if path, _, _ := strings.Cut(target, "?"); n.Data == "form" && (path == action || target == action) {
			return n
		}
	}
	s.t.Fatalf("%s has no form for %s: %s", page.url, action, nodeText(page.root))
	return nil
}

// findMessage lists a folder and returns the link to the message with a subject.
func (s *webSession) findMessage(folder, subject string) (link string, err error) {
	page, err := s.request("GET", "/webmail?"+url.Values{"in": {folder}}.Encode(), "", nil)
	if err != nil {
		return "", err
	}
	for n := range page.root.Descendants() {
		if href, ok := nodeAttr(n, "href"); ok && n.Data == "a" && strings.Contains(nodeText(n), subject) {
			target, err := page.url.Parse(href)
			if err != nil {
				return "", err
			}
			return target.RequestURI(), nil
		}
	}
	return "", fmt.Errorf("%s does not list %q: %s", page.url, subject, nodeText(page.root))
}

// formValues returns what a browser would submit, without buttons and files.
func formValues(form *html.Node) url.Values {
	values := url.Values{}
	for n := range form.Descendants() {
		name, named := nodeAttr(n, "name")
		if _, disabled := nodeAttr(n, "disabled"); !named || disabled {
			continue
		}
		switch n.Data {
		case "input":
			kind, _ := nodeAttr(n, "type")
			_, checked := nodeAttr(n, "checked")
			if slices.Contains([]string{"file", "submit"}, kind) || (kind == "checkbox" || kind == "radio") && !checked {
				continue
			}
			value, _ := nodeAttr(n, "value")
			values.Add(name, value)
		case "textarea":
			values.Add(name, nodeText(n))
		case "select":
			values.Add(name, selectedOption(n))
		}
	}
	return values
}

// selectedOption returns the value of the selected option, or else of the first one.
func selectedOption(list *html.Node) (value string) {
	first := true
	for n := range list.Descendants() {
		if n.Type != html.ElementNode || n.Data != "option" {
			continue
		}
		if _, selected := nodeAttr(n, "selected"); selected || first {
			var ok bool
			if value, ok = nodeAttr(n, "value"); !ok {
				value = nodeText(n)
			}
		}
		first = false
	}
	return value
}

func nodeAttr(n *html.Node, name string) (value string, ok bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}

// nodeText returns the text inside a node, with white space collapsed.
func nodeText(root *html.Node) string {
	var words []string
	for n := range root.Descendants() {
		if n.Type == html.TextNode {
			words = append(words, strings.Fields(n.Data)...)
		}
	}
	return strings.Join(words, " ")
}
