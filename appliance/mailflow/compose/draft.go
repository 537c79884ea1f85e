// Package compose implements drafts: parsing recipients, building replies and forwards, encoding
// messages, and saving drafts so that concurrent editors never overwrite each other. It knows no
// HTTP and sends nothing. The webmail calls it, and package outbox sends the result.
//
// A draft is stored twice. A row holds its current state, and a message in the Drafts folder holds
// its attachments and a copy of the rest for mail clients. See DESIGN.md for how they stay in step.
package compose

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/mailstore/access"
)

const (
	// MaxTextBytes limits the editable body, as HTML or as plain text.
	MaxTextBytes = 2 << 20
	// MaxFiles is the maximum number of attachments and inline images in a draft. It keeps the
	// message's MIME parts, including those of the body, below mime.MaxParts. Parts beyond that
	// limit cannot be addressed in a stored message.
	MaxFiles = 990

	// maxIDBytes limits Message-IDs and Content-IDs; a line has at most 998 (RFC 5322 section 2.1.1).
	maxIDBytes = 250
)

// Draft is a message that a user is writing. It is stored as CBOR.
type Draft struct {
	// ID is the Message-ID, without angle brackets. It stays the same from the first save to sending.
	ID string `cbor:"1,keyasint"`
	// From is the sender's email address.
	From string `cbor:"2,keyasint"`
	// FromName is the sender's display name.
	FromName string `cbor:"3,keyasint,omitempty"`
	// To is the text of the To field as the user typed it; see ParseRecipients.
	To string `cbor:"4,keyasint,omitempty"`
	// Cc is the text of the Cc field as the user typed it.
	Cc string `cbor:"5,keyasint,omitempty"`
	// Bcc is the text of the Bcc field as the user typed it.
	Bcc     string `cbor:"6,keyasint,omitempty"`
	Subject string `cbor:"7,keyasint,omitempty"`
	// Text is the plain text body, with LF line endings. It is used only if the HTML field is empty.
	Text string `cbor:"8,keyasint,omitempty"`
	// HTML is the formatted body: a sanitized fragment that refers to inline images by cid: URLs.
	HTML string `cbor:"9,keyasint,omitempty"`
	// IsPlain is set if the user edits the body as plain text.
	IsPlain bool `cbor:"10,keyasint,omitempty"`
	// Original is the message that the draft replies to or, if IsForward is set, forwards. It is
	// zero for a new message and for a draft from a mail client.
	Original access.Ref `cbor:"11,keyasint"`
	// IsForward is true if the draft forwards Original instead of replying to it.
	IsForward bool `cbor:"12,keyasint,omitempty"`
	// InReplyTo is the Message-ID of the message that the draft replies to, or "".
	InReplyTo string `cbor:"13,keyasint,omitempty"`
	// References lists the Message-IDs for the References header field, oldest first.
	References []string `cbor:"14,keyasint,omitempty"`
	// Files are the attachments and inline images.
	Files []File `cbor:"15,keyasint,omitempty"`
	// Header holds the Options, and the other header fields that a mail client has set,
	// such as Reply-To. Each element is a complete field, with its name and line ends.
	Header [][]byte `cbor:"16,keyasint,omitempty"`
	// Scope is the button that last addressed a reply, or "" if that is unknown; see Readdress.
	Scope ReplyScope `cbor:"17,keyasint,omitempty"`
}

// File is an attachment or an inline image of a draft. Its content is a MIME part of a stored message.
type File struct {
	// Key identifies an attachment for as long as the draft has it. It has the form "MESSAGE/PART",
	// after the message and MIME part in which the file was first seen.
	Key string `cbor:"1,keyasint,omitempty"`
	// Name is the file name.
	Name string `cbor:"2,keyasint,omitempty"`
	// Size is the approximate size in bytes.
	Size int64 `cbor:"3,keyasint,omitempty"`
	// ContentID is the Content-ID of an inline image, or "" for an attachment.
	ContentID string `cbor:"4,keyasint,omitempty"`
	// Message is the stored message that contains the file.
	Message access.Ref `cbor:"5,keyasint"`
	// Part identifies the file's MIME part within Message; see content.Part.ID.
	Part string `cbor:"6,keyasint,omitempty"`

	// findImage is the Content-ID of an image that became an attachment while Part was not known.
	findImage string
}

// IsInline reports whether the file is an image in the body.
func (f File) IsInline() bool { return f.ContentID != "" }

// isSame reports whether both values name the same file of a draft.
func (f File) isSame(other File) bool {
	return f.ContentID == other.ContentID && (f.IsInline() || f.Key == other.Key)
}

func fileKey(message access.ID, part string) string { return message.String() + "/" + part }

// NewID returns a random draft ID in the domain of the given address.
func NewID(address string) string { return strings.ToLower(rand.Text()) + "@" + domainOf(address) }

// deriveID returns a draft ID that depends only on the arguments.
func deriveID(address string, inputs ...string) string {
	return digest(inputs...) + "@" + domainOf(address)
}

func domainOf(address string) string { return address[strings.LastIndexByte(address, '@')+1:] }

func digest(inputs ...string) string {
	h := sha256.New()
	for _, input := range inputs {
		fmt.Fprintf(h, "%d:%s", len(input), input)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// IsValidID reports whether id is valid as a Message-ID or Content-ID without its angle brackets.
func IsValidID(id string) bool {
	return id != "" && len(id) <= maxIDBytes && utf8.ValidString(id) &&
		!strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r == '<' || r == '>' })
}

// digest returns a fingerprint of everything that the user can edit.
func (d *Draft) digest() string {
	var files []string
	for _, f := range d.Files {
		if f.IsInline() {
			files = append(files, "cid:"+f.ContentID)
		} else {
			files = append(files, f.Key)
		}
	}
	slices.Sort(files)
	if o := d.Options(); o != (Options{Importance: access.NormalImportance}) { // other drafts keep the digest of older releases
		files = append(files, fmt.Sprint(o))
	}
	return digest(append(files, d.From, d.To, d.Cc, d.Bcc, d.Subject, d.Text, d.HTML, fmt.Sprint(d.IsPlain))...)
}

// PlainBody returns the body as plain text.
func (d *Draft) PlainBody() string {
	if d.HTML != "" {
		return PlainText(d.HTML, true)
	}
	return d.Text
}

// SetHTML sets the body from a sanitized fragment. A fragment without formatting is stored as plain text.
func (d *Draft) SetHTML(fragment string) {
	if d.HTML, d.Text = fragment, ""; !HasFormatting(fragment) {
		d.HTML, d.Text = "", PlainText(fragment, true)
	}
}

// makePlain removes the formatting. Inline images become attachments.
func (d *Draft) makePlain() {
	d.Text, d.HTML, d.IsPlain = d.PlainBody(), "", true
	d.Files = slices.Clone(d.Files)
	d.attachImages()
}

// Attachments returns the files that are not inline images.
func (d *Draft) Attachments() []File { return slices.DeleteFunc(slices.Clone(d.Files), File.IsInline) }

// Recipients returns the distinct addresses in To, Cc and Bcc, sorted, and the entries that are not addresses.
func (d *Draft) Recipients() (addresses, invalid []string) {
	for _, r := range slices.Concat(ParseRecipients(d.To), ParseRecipients(d.Cc), ParseRecipients(d.Bcc)) {
		if r.IsValid() {
			addresses = append(addresses, r.Address)
		} else {
			invalid = append(invalid, r.Name)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses), invalid
}

// RoomForFiles returns about how many more bytes of files fit into a message of maxMessageBytes.
func (d *Draft) RoomForFiles(maxMessageBytes int64) int64 {
	const headerBytes, partHeaderBytes = 2000, 300
	room := maxMessageBytes - headerBytes - int64(len(d.To)+len(d.Cc)+len(d.Bcc)+len(d.Text)+2*len(d.HTML))
	room = room * base64LineBytes / encodedLineBytes
	for _, f := range d.Files {
		room -= f.Size + partHeaderBytes
	}
	return max(room, 0)
}

var attachmentWords = regexp.MustCompile(
	`(?i)\b(attached|attachment|enclosed|im anhang|angehängt|beigefügt|anbei)\b|přiklád|v příloze|přílohu|přiložen`)

// MentionsAttachment reports whether the user's own words refer to an attachment. Quoted and
// forwarded text and the signature do not count.
func (d *Draft) MentionsAttachment(signature string) bool {
	normalize := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	signatureLines := map[string]bool{}
	for line := range strings.Lines(signature) {
		signatureLines[normalize(line)] = true
	}
	for line := range strings.Lines(d.PlainBody()) {
		switch {
		case strings.HasPrefix(line, forwardRule), strings.TrimRight(line, "\n") == signatureSeparator:
			return false
		case !strings.HasPrefix(line, ">") && !signatureLines[normalize(line)] && attachmentWords.MatchString(line):
			return true
		}
	}
	return false
}

func (d *Draft) replaceInvalidUTF8() {
	texts := []*string{&d.From, &d.FromName, &d.To, &d.Cc, &d.Bcc, &d.Subject, &d.Text, &d.HTML, &d.InReplyTo}
	for i := range d.References {
		texts = append(texts, &d.References[i])
	}
	for i := range d.Files {
		texts = append(texts, &d.Files[i].Key, &d.Files[i].Name)
	}
	for _, text := range texts {
		*text = strings.ToValidUTF8(*text, "\uFFFD")
	}
}
