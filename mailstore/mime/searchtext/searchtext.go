// Package searchtext extracts the text in which a message is searched, and folds it for comparison. Mailboxes and the archive
// both use it, so that they find the same words. It does not read documents, such as PDF attachments.
//
// Their indexes store its results, so a change here needs a new format in packages words and archive.
package searchtext

import (
	"bytes"
	"io"
	"slices"

	"posthouse/mailstore/mime"
)

// visibleFields are the header fields that users read.
var visibleFields = [...]string{
	"subject", "from", "sender", "reply-to", "to", "cc", "bcc", "comments", "keywords", "organization", "list-id",
}

// Header calls f with each visible field of a message's header and each attachment name, until f returns false.
func Header(header []byte, root *mime.Part, f func(string) bool) {
	for x := range mime.Fields(header) {
		if slices.ContainsFunc(visibleFields[:], x.Is) && !f(string(x.Name)+": "+mime.DecodeText(x.Value)) {
			return
		}
	}
	filenames(root, f)
}

// filenames recurses at most mime.MaxDepth deep.
func filenames(p *mime.Part, f func(string) bool) (more bool) {
	if name := p.Filename(); name != "" && !f(name) {
		return false
	}
	return !slices.ContainsFunc(p.Children, func(child *mime.Part) bool { return !filenames(child, f) })
}

// Body calls f with the visible text of each text part of p, until f returns false or an error. It returns f's last result.
func Body(message io.ReaderAt, p *mime.Part, f func(io.Reader) (more bool, err error)) (more bool, err error) {
	for _, child := range p.Children { // at most mime.MaxDepth deep
		if more, err := Body(message, child, f); !more || err != nil {
			return false, err
		}
	}
	if len(p.Children) > 0 || p.Type != "text" {
		return true, nil
	}

	r := p.Text(io.NewSectionReader(message, p.Body, p.End-p.Body))
	if p.Subtype == "html" {
		r = HTML(r)
	}
	return f(r)
}

// AppendAddress appends the form in which an address is searched.
func AppendAddress(b []byte, a *mime.Address) []byte {
	if a.Name != "" {
		b = append(append(b, a.Name...), " <"...)
	}
	b = append(b, a.Mailbox...)
	if a.Host != "" && a.Host != mime.MissingDomain {
		b = append(append(b, '@'), a.Host...)
	}
	if a.Name != "" {
		b = append(b, '>')
	}
	return b
}

// All returns the texts of Header and Body, and the participants as AppendAddress writes them. They are not folded.
func All(message []byte) (texts []string) {
	r := bytes.NewReader(message)
	s, err := mime.Parse(r, r.Size())
	if err != nil || s.Root == nil {
		return []string{string(message)}
	}

	for _, a := range slices.Concat(s.Envelope.From, s.Envelope.To, s.Envelope.Cc, s.Envelope.Bcc) {
		texts = append(texts, string(AppendAddress(nil, &a)))
	}
	Header(message[s.Root.Header:s.Root.Body], s.Root, func(text string) bool {
		texts = append(texts, text)
		return true
	})
	Body(r, s.Root, func(part io.Reader) (bool, error) {
		text, _ := io.ReadAll(part) // a damaged part is searched as far as it can be decoded
		texts = append(texts, string(text))
		return true, nil
	})
	return texts
}
