package filter

import (
	"errors"
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// eachPart calls f for the parts of a message until it returns false.
func eachPart(body transport.Body, f func(*mime.Part) bool) error {
	r, err := body.Open()
	if err != nil {
		return err
	}
	s, err := mime.Parse(r, body.Size())
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	parts := []*mime.Part{s.Root}
	for len(parts) > 0 {
		p := parts[len(parts)-1]
		parts = append(parts[:len(parts)-1], p.Children...)
		if !f(p) {
			break
		}
	}
	return nil
}

// hasAttachment reports whether a message has a part that ClamAV would scan. An unreadable message counts as having
// one.
func hasAttachment(body transport.Body) (has bool) {
	err := eachPart(body, func(p *mime.Part) bool {
		text := p.Type == "text" || p.Type == "multipart" || p.Type == "message"
		has = !text || p.Disposition == "attachment" || p.Filename() != ""
		return !has
	})
	return has || err != nil
}

// partNames returns every file name that a mail client might give to a part.
func partNames(p *mime.Part) (names []string) {
	for _, param := range slices.Concat(p.DispParams, p.Params) {
		if param.Name == "filename" || param.Name == "name" {
			names = append(names, mime.DecodeText([]byte(param.Value)))
		}
	}
	return names
}

// matchExtension returns the first of the lowercase extensions that a file would have once saved, or "".
// The name may be in any encoding that is a superset of ASCII.
func matchExtension(name string, extensions ...string) string {
	name = strings.ToLower(name)
	beforeNUL, _, _ := strings.Cut(name, "\x00")
	for _, n := range []string{name, beforeNUL} {
		// Windows drops trailing dots and spaces, and the name of the default data stream.
		n = strings.TrimRight(strings.TrimSuffix(n, "::$data"), ". \t")
		for _, x := range extensions {
			if strings.HasSuffix(n, "."+x) {
				return x
			}
		}
	}
	return ""
}

// FileNames returns every name that a mail client might give to a part or to the parts in it.
func FileNames(p *mime.Part) []string {
	names := partNames(p)
	for _, child := range p.Children {
		names = append(names, FileNames(child)...)
	}
	return names
}

// HasExtension reports whether a file would have one of the lowercase extensions once saved.
func HasExtension(name string, extensions []string) bool {
	return matchExtension(name, extensions...) != ""
}
