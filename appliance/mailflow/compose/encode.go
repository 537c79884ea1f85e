package compose

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	netmail "net/mail"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/emersion/go-message/textproto"

	"posthouse/appliance/mailflow/content"
)

// Upload is a file to add to a draft, with its content.
type Upload struct {
	// Name is the file name.
	Name string
	Type string // media type, with parameters
	// ContentID is the Content-ID of an inline image, or "" for an attachment.
	ContentID string
	Content   io.Reader
}

// Uploads is an iterator: each call returns the next file, inline images first, and nil after the
// last. A file's content is valid until the next call.
type Uploads func() (*Upload, error)

// TooLargeError means that a message exceeds the size limit.
type TooLargeError struct {
	// Name is the name of the file that was being written when the limit was reached, or "".
	Name string
}

func (e *TooLargeError) Error() string { return "message is too large" }

// ErrTooManyFiles means that a draft would have more than MaxFiles files.
var ErrTooManyFiles = errors.New("too many attachments")

// Encode writes a draft as a message of at most maxBytes (RFC 5322, RFC 2045), including its Bcc
// field. It takes the files from uploads, which may be nil, and ignores d.Files.
func Encode(w io.Writer, d *Draft, date time.Time, uploads Uploads, maxBytes int64) error {
	e := encoder{draft: d, date: date, uploads: uploads, mayAttach: true, maxBytes: maxBytes}
	return e.encode(w)
}

// encoder writes one message. Its structure is mixed(alternative(text, related(HTML, images...)),
// attachments...), without the levels that are not needed.
type encoder struct {
	draft   *Draft
	date    time.Time
	uploads Uploads
	// mayAttach is set if attachments may follow the images. The structure is chosen before they are read.
	mayAttach bool
	maxBytes  int64 // uploads may lower it

	out     io.Writer
	written int64
	next    *Upload // the first file that has not been written
	files   []File  // those written, without Key and Message
}

// createPart starts a MIME entity with the given header fields and returns the writer for its body.
type createPart func(fields ...field) (io.Writer, error)

type field struct{ name, value string }

func (e *encoder) encode(w io.Writer) error {
	out := bufio.NewWriterSize(w, 32<<10)
	e.out = out
	if err := e.advance(); err != nil {
		return err
	}
	isMixed := e.next != nil && (e.mayAttach || e.next.ContentID == "")
	var err error
	if isMixed {
		err = writeMultipart(e.createMessage, "multipart/mixed", e.writeMixed)
	} else {
		err = e.writeBody(e.createMessage)
	}
	if e.written > e.maxBytes {
		tooLarge := &TooLargeError{}
		if len(e.files) > 0 {
			tooLarge.Name = e.files[len(e.files)-1].Name
		}
		return tooLarge
	}
	if err != nil {
		return err
	}
	numberParts(e.files, isMixed)
	return out.Flush()
}

// numberParts sets the part numbers that files have in an encoded message.
func numberParts(files []File, isMixed bool) {
	related := "2."
	if isMixed {
		related = "1.2."
	}
	images, attachments := 1, 1
	for i := range files {
		if files[i].IsInline() {
			images++
			files[i].Part = related + strconv.Itoa(images)
		} else {
			attachments++
			files[i].Part = strconv.Itoa(attachments)
		}
	}
}

// Write implements io.Writer: it writes to the output, and fails with a *TooLargeError once the
// message exceeds the size limit.
func (e *encoder) Write(p []byte) (int, error) {
	if e.written += int64(len(p)); e.written > e.maxBytes {
		return 0, &TooLargeError{}
	}
	return e.out.Write(p)
}

func (e *encoder) advance() (err error) {
	if e.next = nil; e.uploads != nil {
		e.next, err = e.uploads()
	}
	if e.next != nil && e.draft.HTML == "" {
		e.next.ContentID = ""
	}
	return err
}

// createMessage writes the message's header. The recipients come last, because a long list of them
// can exhaust the limits of a parser.
func (e *encoder) createMessage(contentFields ...field) (io.Writer, error) {
	d := e.draft
	fields := []field{{"From", formatAddresses([]Recipient{{d.FromName, d.From}})}, {"Date", e.date.Format(time.RFC1123Z)},
		{"Subject", mime.QEncoding.Encode("utf-8", strings.Join(strings.Fields(d.Subject), " "))}, {"Message-ID", "<" + d.ID + ">"}}
	if IsValidID(d.InReplyTo) {
		fields = append(fields, field{"In-Reply-To", "<" + d.InReplyTo + ">"})
	}
	if ids := trimReferences(d.References); len(ids) > 0 {
		fields = append(fields, field{"References", "<" + strings.Join(ids, "> <") + ">"})
	}
	fields = append(append(fields, field{"MIME-Version", "1.0"}), contentFields...)
	for _, f := range []field{{"To", d.To}, {"Cc", d.Cc}, {"Bcc", d.Bcc}} {
		if list := ParseRecipients(f.value); len(list) > 0 {
			fields = append(fields, field{f.name, formatAddresses(list)})
		}
	}
	if _, err := e.Write(bytes.Join(d.Header, nil)); err != nil {
		return nil, err
	}
	return e, textproto.WriteHeader(e, newHeader(fields))
}

// formatAddresses formats an address field. An invalid entry becomes an empty group (RFC 5322
// section 3.4), so that colleagues and mail clients see it in the draft but cannot send to it.
func formatAddresses(list []Recipient) string {
	formatted := make([]string, len(list))
	for i, r := range list {
		const placeholder = " <x@x>" // net/mail encodes a name only together with an address
		name := strings.TrimSuffix((&netmail.Address{Name: r.Name, Address: "x@x"}).String(), placeholder)
		switch {
		case !r.IsValid():
			formatted[i] = name + " :;"
		case r.Name == "":
			formatted[i] = "<" + r.Address + ">"
		default:
			formatted[i] = name + " <" + r.Address + ">"
		}
	}
	return strings.Join(formatted, ", ")
}

func newHeader(fields []field) (h textproto.Header) {
	for _, f := range slices.Backward(fields) { // the field that is added last is written first
		h.Add(f.name, f.value)
	}
	return h
}

func writeMultipart(create createPart, mediaType string, writeParts func(createPart) error) error {
	boundary := rand.Text()
	w, err := create(field{"Content-Type", mediaType + "; boundary=" + boundary})
	if err != nil {
		return err
	}
	parts := textproto.NewMultipartWriter(w)
	if err := parts.SetBoundary(boundary); err != nil {
		return err
	}
	if err := writeParts(func(fields ...field) (io.Writer, error) { return parts.CreatePart(newHeader(fields)) }); err != nil {
		return err
	}
	return parts.Close()
}

func (e *encoder) writeMixed(create createPart) error {
	err := e.writeBody(create)
	for err == nil && e.next != nil {
		e.next.ContentID = "" // an image that comes too late for the body
		err = e.writeFile(create)
	}
	return err
}

// writeBody writes the body in both forms, the richer one last (RFC 2046 section 5.1.4).
func (e *encoder) writeBody(create createPart) error {
	if e.draft.HTML == "" {
		return writeText(create, "text/plain", e.draft.Text)
	}
	page := "<!doctype html>\n<html><head><meta charset=\"utf-8\"></head><body>\n" + e.draft.HTML + "\n</body></html>\n"
	hasImage := func() bool { return e.next != nil && e.next.ContentID != "" }
	return writeMultipart(create, "multipart/alternative", func(create createPart) error {
		if err := writeText(create, "text/plain", e.draft.PlainBody()); err != nil {
			return err
		}
		if !hasImage() {
			return writeText(create, "text/html", page)
		}
		return writeMultipart(create, `multipart/related; type="text/html"`, func(create createPart) error { // RFC 2387
			err := writeText(create, "text/html", page)
			for err == nil && hasImage() {
				err = e.writeFile(create)
			}
			return err
		})
	})
}

func writeText(create createPart, mediaType, text string) error {
	w, err := create(field{"Content-Type", mediaType + "; charset=utf-8"}, field{"Content-Transfer-Encoding", "quoted-printable"})
	if err != nil {
		return err
	}
	encoded := quotedprintable.NewWriter(w) // it also turns line ends into CRLF
	_, err = io.WriteString(encoded, text)
	return errors.Join(err, encoded.Close())
}

// writeFile writes the next file.
func (e *encoder) writeFile(create createPart) error {
	if len(e.files) == MaxFiles {
		return ErrTooManyFiles
	}
	u, name := e.next, content.SafeName(e.next.Name)
	e.files = append(e.files, File{Name: name, ContentID: u.ContentID})
	mediaType, params, err := mime.ParseMediaType(u.Type)
	if err != nil || !strings.Contains(mediaType, "/") || strings.HasPrefix(mediaType, "multipart/") {
		mediaType, params = "application/octet-stream", map[string]string{}
	}
	// RFC 2231 applies to filename. Older clients read only name, as encoded words.
	delete(params, "name")
	fields := []field{{"Content-Type", mime.FormatMediaType(mediaType, params) + `; name="` + mime.BEncoding.Encode("utf-8", name) + `"`}}
	disposition, encoding := "attachment", "base64"
	if u.ContentID != "" {
		disposition, fields = "inline", append(fields, field{"Content-ID", "<" + u.ContentID + ">"})
	}
	if strings.HasPrefix(mediaType, "message/") { // it must not be encoded (RFC 2046 section 5.2.1)
		encoding = "8bit"
	}
	w, err := create(append(fields, field{"Content-Transfer-Encoding", encoding},
		field{"Content-Disposition", mime.FormatMediaType(disposition, map[string]string{"filename": name})})...)
	if err != nil {
		return err
	}
	size := &e.files[len(e.files)-1].Size
	if encoding == "base64" {
		*size, err = copyBase64(w, u.Content)
	} else {
		*size, err = io.Copy(w, u.Content)
	}
	if err != nil {
		return fmt.Errorf("write attachment: %w", err)
	}
	return e.advance()
}

// A line of base64 has 76 characters and CRLF (RFC 2045 section 6.8).
const base64LineBytes, encodedLineBytes = 57, 78

func copyBase64(w io.Writer, r io.Reader) (int64, error) {
	encoded := base64.NewEncoder(base64.StdEncoding, &lineBreaker{w: w})
	n, err := io.Copy(encoded, r)
	return n, errors.Join(err, encoded.Close())
}

// lineBreaker breaks base64 into lines.
type lineBreaker struct {
	w      io.Writer
	column int
	buffer []byte
}

// Write implements io.Writer: it writes base64 text and inserts CRLF after each full line.
func (l *lineBreaker) Write(p []byte) (int, error) {
	const width = encodedLineBytes - len("\r\n")
	l.buffer = l.buffer[:0]
	for rest := p; len(rest) > 0; {
		if l.column == width {
			l.buffer, l.column = append(l.buffer, "\r\n"...), 0
		}
		n := min(len(rest), width-l.column)
		l.buffer, l.column, rest = append(l.buffer, rest[:n]...), l.column+n, rest[n:]
	}
	if _, err := l.w.Write(l.buffer); err != nil {
		return 0, err
	}
	return len(p), nil
}

// sniffBytes is how much of an uploaded text decides its charset.
const sniffBytes = 1 << 20

// LabelCharset adds charset=utf-8 to the media type of an uploaded text file. It does so only if the
// type has no charset and the content starts with valid UTF-8. Browsers send no charset, and
// unlabeled text counts as US-ASCII (RFC 2046 section 4.1.2).
func (u *Upload) LabelCharset() error {
	mediaType, params, _ := mime.ParseMediaType(u.Type)
	if !strings.HasPrefix(mediaType, "text/") || params == nil || params["charset"] != "" {
		return nil
	}
	start, err := io.ReadAll(io.LimitReader(u.Content, sniffBytes))
	if err != nil {
		return err
	}
	u.Content = io.MultiReader(bytes.NewReader(start), u.Content)
	if len(start) == sniffBytes { // the last character may be incomplete
		for n := 1; n < utf8.UTFMax && !utf8.Valid(start); n++ {
			start = start[:len(start)-1]
		}
	}
	if utf8.Valid(start) && !bytes.Contains(start, []byte{0}) {
		params["charset"] = "utf-8"
		u.Type = mime.FormatMediaType(mediaType, params)
	}
	return nil
}
