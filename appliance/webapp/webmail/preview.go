package webmail

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/mailflow/content/quoting"
	"posthouse/mailstore/access"
)

const previewChars = 120 // in a row or a collapsed message

// previewKey is a hash of all that a preview depends on. A stored message never changes, but a restore can reuse its ID.
type previewKey [sha256.Size]byte

// preview returns the first words that the author wrote, or the words around a search match.
func (s *Webmail) preview(v *request, p *readPage, m *access.Message, found highlighter) string {
	var signatures []string
	if len(found) == 0 && s.isOutgoing(p, m) { // in a reply, no separator precedes the user's signature
		signatures = p.signatures()
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%v %v %d %d %q %q %q", v.User.Mailbox, m.Ref(), m.Size, m.Received.UnixNano(),
		m.Envelope.MessageID, found, signatures))
	if text, ok := s.previews.Get(key); ok {
		return text
	}

	text, isHTML, err := content.FirstText(v.Context(), v.Mail, m, access.PreviewBytes)
	if err != nil {
		return "" // opening the message reports the error
	}
	if isHTML {
		text = compose.PlainText(text, false)
	}
	lines := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	if len(found) == 0 { // a match may be anywhere
		if start, end := quoting.Find(lines, quoting.PolicyFor(m.Envelope.Subject)); start < end {
			lines = lines[:start]
		}
	}
	text = unquotedText(lines)
	for _, signature := range signatures {
		text = strings.TrimSuffix(text, "\n"+signature)
	}

	text = found.excerpt(strings.ReplaceAll(text, "\n", " "), previewChars)
	s.previews.Put(key, text)
	return text
}

// unquotedText joins the lines above the signature separator that are neither blank nor quoted.
func unquotedText(lines []string) string {
	var kept []string
	for _, line := range lines {
		if line = strings.TrimSpace(line); line == "--" {
			break
		} else if line != "" && !strings.HasPrefix(line, ">") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "\n")
}

// signatureTexts returns all forms of the user's signatures, as unquotedText returns them.
func (s *Webmail) signatureTexts(v *request) (texts []string) {
	a, err := s.signer(v.User)
	if err != nil {
		return nil // previews then include the signature
	}
	texts = append(texts, a.Signature)
	for _, signature := range a.OwnSignatures {
		texts = append(texts, signature.Text, compose.PlainText(signature.HTML, false))
	}
	for i, text := range texts {
		texts[i] = unquotedText(strings.Split(text, "\n"))
	}
	return texts
}
