package portal

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"strings"
)

const maxForm = 32 << 10 // bytes; the log-in has the address of the page that it leads to

// ReadForm parses the request's form and restores the body, so that the request can still be
// forwarded to another node.
func ReadForm(w http.ResponseWriter, r *http.Request) (url.Values, error) {
	return ReadFormUpTo(w, r, maxForm)
}

// ReadFormUpTo is like ReadForm for a form of up to maxBytes.
func ReadFormUpTo(w http.ResponseWriter, r *http.Request, maxBytes int64) (url.Values, error) {
	b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBytes))
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(b))
	return url.ParseQuery(string(b))
}

// LocalPath makes a redirect target safe, so that it cannot lead to another site. It returns next if
// that is a URL path on this server, and StartPath otherwise.
func LocalPath(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") ||
		strings.ContainsFunc(next, func(r rune) bool { return r < ' ' || r == '\\' }) {
		return StartPath
	}
	return next
}
