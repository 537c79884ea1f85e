package activesync

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore/mime"
)

// renderMIME returns a Body element with the whole message, or with as much of it as the device wants.
func (r *request) renderMIME(whole *content.Part, sizeBytes int, preference items.BodyPreference) (*wbxml.Node, error) {
	data, err := readPart(whole, int64(preference.MaxBytes)+1)
	if err != nil {
		return nil, err
	}
	sizeBytes = max(sizeBytes, len(data))
	data = preference.Truncate(data)

	isOwnPart := r.isMultipart() && !strings.Contains(data, "\x00")
	if !isOwnPart {
		data, err = toInlineMessage(data)
	}
	return preference.Render(data, max(sizeBytes, len(data))), err
}

// fitsInline reports whether a WBXML string in a UTF-8 document can hold a text.
func fitsInline(text string) bool { return utf8.ValidString(text) && !strings.Contains(text, "\x00") }

// toInlineMessage rewrites only those parts of a message that do not fit into a WBXML string. Unlike package conversion, it must also
// rewrite headers and signed parts, although that invalidates the signature.
func toInlineMessage(message string) (string, error) {
	if fitsInline(message) {
		return message, nil
	}
	structure, err := mime.Parse(strings.NewReader(message), int64(len(message)))
	if err != nil {
		return "", err
	}

	w := &inlineWriter{message: message}
	err = w.writePart(structure.Root, true)
	w.copyText(int64(len(message)), "")
	return w.out.String(), err
}

// inlineWriter implements toInlineMessage.
type inlineWriter struct {
	message string
	offset  int64 // of the first byte of message that is not written yet
	out     strings.Builder
}

// copyText writes the message up to an offset.
func (w *inlineWriter) copyText(end int64, charset string) {
	if end > w.offset {
		w.writeText(w.message[w.offset:end], charset)
		w.offset = end
	}
}

// writeText converts text that has no transfer encoding, such as a header, to UTF-8 (RFC 6532).
func (w *inlineWriter) writeText(text, charset string) {
	for line := range strings.Lines(text) {
		if !utf8.ValidString(line) {
			line = strings.ToValidUTF8(mime.FromCharset(charset, line), "\uFFFD")
		}
		w.out.WriteString(strings.ReplaceAll(line, "\x00", " "))
	}
}

func (w *inlineWriter) writePart(p *mime.Part, isMessage bool) error {
	w.copyText(p.Header, "")
	if len(p.Children) == 0 && !fitsInline(w.message[p.Body:p.End]) {
		return w.writeAsBase64(p, isMessage)
	}

	w.copyText(p.Body, headerCharset(p))
	for _, child := range p.Children {
		if err := w.writePart(child, p.IsMessage()); err != nil {
			return err
		}
	}
	return nil
}

// headerCharset guesses the character set of a part's header: the first that the part declares and that extends ASCII.
func headerCharset(p *mime.Part) (charset string) {
	if declared := strings.ToLower(p.Param("charset")); mime.FromCharset(declared, "To: ") == "To: " {
		charset = declared
	}
	for _, child := range p.Children {
		charset = cmp.Or(charset, headerCharset(child))
	}
	return charset
}

func (w *inlineWriter) writeAsBase64(p *mime.Part, isMessage bool) error {
	const bytesPerLine = 57 // RFC 2045 section 6.8
	decoded, _ := mime.Decode(p.Encoding, strings.NewReader(w.message[p.Body:p.End]))
	data, err := io.ReadAll(decoded)
	if err != nil {
		return err
	}

	header := mime.AppendFields(nil, []byte(w.message[p.Header:p.Body]), []string{"Content-Transfer-Encoding", "MIME-Version"}, true)
	w.writeText(string(bytes.TrimSuffix(header, []byte("\r\n"))), headerCharset(p))
	if isMessage {
		w.out.WriteString("MIME-Version: 1.0\r\n")
	}
	w.out.WriteString("Content-Transfer-Encoding: base64\r\n\r\n")

	for line := range slices.Chunk(data, bytesPerLine) {
		w.out.WriteString(base64.StdEncoding.EncodeToString(line) + "\r\n")
	}
	w.offset = p.End
	return nil
}
