// Package mime is a bounded parser for untrusted MIME messages (RFC 2045–2047, 5322). A message is
// parsed once, on acceptance, and the resulting Structure is stored with it, so listing messages
// reads no bodies and no library recurses into untrusted input. Parsing is pure and never fails
// because of the content.
//
// The package also has helpers that work on the same bytes: header fields with their offsets (for
// intake and imapd), and decoded header text and bodies (for IMAP SEARCH and BINARY).
//
// Malformed input is handled as follows:
//   - A header ends at the empty line, or before the first line that is not a
//     field, which then starts the body. A leading mbox "From " line is skipped.
//   - A delimiter line consists only of "--", the boundary, an optional "--" and
//     whitespace. The innermost open multipart is matched first.
//   - If a single-use field is repeated, the first wins; To, Cc and Bcc accumulate.
//   - Text without a usable charset is UTF-8 if valid, and windows-1252 otherwise.
//   - A Structure contains only valid UTF-8 without control characters.
//
// Time is linear in the size of any input. Memory use is one header block, one buffer and the
// Structure, whose strings total less than MaxText.
package mime

import (
	"io"
	"time"
)

// Limits of Parse. Content beyond them becomes one opaque part and sets Cut.
const (
	MaxDepth      = 32
	MaxParts      = 1000
	MaxHeaderSize = 256 << 10 // bytes of one header block that are read
	MaxAddresses  = 1000      // over all address fields of one header
	MaxParams     = 64        // of one field, counting each RFC 2231 continuation
	MaxValue      = 16 << 10  // bytes of one decoded field value kept
	MaxText       = 256 << 10 // bytes of all strings of one Structure
	MaxBoundary   = 256       // bytes; RFC 2046 section 5.1.1 allows 70
)

// MissingDomain is the Host of an address without a domain. An empty Host marks a group.
const MissingDomain = "MISSING_DOMAIN"

// Address is one mailbox of an address field, or the start or end of a group (RFC 3501 section 7.4.2). For a group,
// Host is "", and Mailbox is the group's name at its start and "" at its end.
type Address struct {
	Name    string // display name, decoded to UTF-8
	Mailbox string // local part, without quotes
	Host    string // domain
}

// Envelope holds the fields of IMAP's ENVELOPE (RFC 9051 section 7.5.2), decoded to UTF-8. Missing fields are zero; it
// is up to the caller to default Sender and ReplyTo to From.
type Envelope struct {
	Date      time.Time // in the sender's zone; zero if missing or invalid
	Subject   string
	From      []Address
	Sender    []Address
	ReplyTo   []Address
	To        []Address
	Cc        []Address
	Bcc       []Address
	InReplyTo []string // msg-ids without brackets
	MessageID string   // without brackets
}

// Param is one parameter of a MIME field, RFC 2231 forms joined and decoded.
type Param struct {
	Name  string `json:"Name"` // lower case
	Value string `json:"Value"`
}

// Part is one node of the MIME tree. [Header, Body) is its header block, including the empty line, and [Body, End) its
// body, as byte offsets in the message.
type Part struct {
	Header      int64
	Body        int64
	End         int64
	Lines       int64  // line ends in the body of a text/* or message/* part, else 0
	Type        string // lower case, "text"
	Subtype     string // lower case, "plain"
	Params      []Param
	ID          string // Content-ID with its brackets
	Description string
	Encoding    string // Content-Transfer-Encoding, upper case, "7BIT" by default
	Disposition string // lower case, "" for none
	DispParams  []Param
	Language    []string
	Location    string
	MD5         string
	Envelope    *Envelope // of a message/rfc822 part's message
	// Children are the parts of a multipart, or the single body of a message/rfc822, whose Header is the start of the
	// inner message. An opaque part has none: a limit was reached, or the boundary is missing or never occurs.
	Children []*Part
}

// Param returns the value of the first parameter with that lower-case name.
func (p *Part) Param(name string) string { return param(p.Params, name) }

// Filename returns the name that the sender gave to the part, or "".
func (p *Part) Filename() string {
	if n := param(p.DispParams, "filename"); n != "" {
		return n
	}
	return param(p.Params, "name")
}

func param(ps []Param, name string) string {
	for i := range ps {
		if ps[i].Name == name {
			return ps[i].Value
		}
	}
	return ""
}

// IsMessage reports whether the part is of a type that holds a whole message
// (RFC 2046 section 5.2.1, RFC 6532 section 3.7).
func (p *Part) IsMessage() bool {
	return p.Type == "message" && (p.Subtype == "rfc822" || p.Subtype == "global")
}

// Structure is the result of Parse. It has a compact binary form (AppendBinary), which CBOR libraries store as one byte
// string.
type Structure struct {
	Envelope Envelope
	Root     *Part
	Cut      bool // a limit was reached, and the tree is opaque beyond it
	Received int  // number of Received fields in the top header, as far as it is read
	// Clean means that the whole top header was read and has no Return-Path field, so final delivery need not look for
	// one. If it is false, nothing is known.
	Clean bool
}

// Parse parses a message of the given size in linear time. It reads r once, sequentially, and holds at most a header
// block and a buffer in memory. All errors come from r.
func Parse(r io.ReaderAt, size int64) (*Structure, error) {
	w := walk{s: newScanner(r, size), out: &Structure{}, room: MaxText, hdr: make([]byte, 0, min(max(size, 0), 1<<10))}
	root := w.open(0, "text", "plain")
	w.out.Root = root
	if err := w.run(); err != nil {
		return nil, err
	}
	return w.out, nil
}
