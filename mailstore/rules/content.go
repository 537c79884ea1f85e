package rules

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// MaxBodyBytes is how much of a message's text parts, before decoding, a Body condition reads.
const MaxBodyBytes = 1 << 20

// ListIDField is the header field that identifies a mailing list (RFC 2919 section 3).
const ListIDField = "List-Id"

// BodyText is the text of a message, prepared for Body conditions. With the zero value, no Body
// condition matches, negated or not.
type BodyText struct {
	folded     string
	isComplete bool
}

// Uses reports whether one of the rules has a condition of one of the given kinds.
func Uses(list []Rule, kinds ...What) bool {
	return slices.ContainsFunc(list, func(r Rule) bool {
		return slices.ContainsFunc(r.If, func(c Condition) bool { return slices.Contains(kinds, c.What) })
	})
}

// ReadBody returns the plain and HTML texts of a raw message, up to MaxBodyBytes. It skips attachments
// and attached messages.
func (s *Store) ReadBody(st *mime.Structure, message io.ReadSeeker) (BodyText, error) {
	var b strings.Builder
	left, isComplete := int64(MaxBodyBytes), !st.Cut
	for _, p := range appendTextParts(nil, st.Root) {
		size := min(p.End-p.Body, left)
		left, isComplete = left-size, isComplete && size == p.End-p.Body
		if _, err := message.Seek(p.Body, io.SeekStart); err != nil {
			return BodyText{}, fmt.Errorf("read message body: %w", err)
		}
		r := p.Text(io.LimitReader(message, size))
		if p.Subtype == "html" && s.d.HTMLText != nil {
			r = s.d.HTMLText(r)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			return BodyText{}, fmt.Errorf("read message body: %w", err)
		}
		b.WriteString(s.foldPhrase(string(text)))
		b.WriteByte('\n') // no phrase spans two parts
	}
	return BodyText{b.String(), isComplete}, nil
}

// appendTextParts appends the parts of the body below p. mime.MaxDepth bounds the recursion.
func appendTextParts(parts []*mime.Part, p *mime.Part) []*mime.Part {
	switch {
	case p == nil, p.Disposition == "attachment":
	case p.Type == "multipart":
		for _, child := range p.Children {
			parts = appendTextParts(parts, child)
		}
	case p.Type == "text" && (p.Subtype == "plain" || p.Subtype == "html") && p.Filename() == "":
		parts = append(parts, p)
	}
	return parts
}

// foldPhrase folds text and reduces each run of white space to one space, so that a phrase matches across lines.
func (s *Store) foldPhrase(text string) string {
	var b strings.Builder
	b.Grow(len(text))
	for word := range strings.FieldsSeq(s.fold(text)) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(word)
	}
	return b.String()
}

// readContent sets the ListID and Body of l, each only if a rule needs it.
func (s *Store) readContent(l *Message, list []Rule, st *mime.Structure, body transport.Body) error {
	if Uses(list, List, AnyList) {
		header, err := Header(body)
		if err != nil {
			return err
		}
		for f := range mime.Fields(header) {
			if f.Is(ListIDField) {
				l.ListID = strings.TrimSpace(mime.DecodeText(f.Value))
				break
			}
		}
	}
	if !Uses(list, Body) {
		return nil
	}
	r, err := body.Open()
	if err != nil {
		return fmt.Errorf("read message body: %w", err)
	}
	defer r.Close()
	l.Body, err = s.ReadBody(st, io.NewSectionReader(r, 0, body.Size()))
	return err
}
