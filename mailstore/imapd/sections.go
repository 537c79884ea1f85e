package imapd

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/mime"
)

const (
	// wholeSection is the size up to which a section is read before its literal is announced.
	wholeSection = 64 << 10
	// maxListedSections bounds the sections of a listing, because all of a message's are held in memory.
	maxListedSections = 4
)

// item is a section that is ready to be written: bytes in memory, or a source and its exact size.
type item struct {
	isBinary bool // BINARY, which may contain NUL
	isSize   bool // BINARY.SIZE
	size     int64
	bytes    []byte
	open     func() io.Reader
}

// writeItem writes a section after its label. An error leaves an incomplete literal.
func (w *writer) writeItem(it *item) error {
	b := w.begin()
	if it.isSize {
		return w.commit(appendNumber(b, it.size))
	}
	if it.isBinary {
		b = append(b, '~') // RFC 3516 section 4.3
	}
	b = append(appendLiteralSize(b, it.size), it.bytes...)
	if !it.isBinary {
		replaceNULs(b[len(b)-len(it.bytes):])
	}
	if err := w.commit(b); err != nil || it.open == nil {
		return err
	}
	for r, remaining := it.open(), it.size; remaining > 0; {
		b := w.begin() // it has room for another buffer
		piece := b[len(b) : int64(len(b))+min(remaining, outputBuffer)]
		if _, err := io.ReadFull(r, piece); err != nil {
			return err
		}
		if !it.isBinary {
			replaceNULs(piece)
		}
		if err := w.commit(b[:len(b)+len(piece)]); err != nil {
			return err
		}
		remaining -= int64(len(piece))
	}
	return nil
}

// replaceNULs replaces each NUL with 0x80, because a plain literal cannot contain NUL (RFC 9051
// section 4.3.1) and sizes must not change. BINARY returns the original bytes.
func replaceNULs(b []byte) {
	for i := bytes.IndexByte(b, 0); i >= 0; i = bytes.IndexByte(b, 0) {
		b[i], b = 0x80, b[i+1:]
	}
}

// isListing reports whether all sections are parts of the top header, which a listing.Reader has.
func (f *fetchItems) isListing() bool {
	return len(f.labels) == len(f.BodySection) && len(f.labels) <= maxListedSections &&
		!slices.ContainsFunc(f.BodySection, func(sec *imap.FetchItemBodySection) bool {
			return len(sec.Part) > 0 || sec.Specifier != imap.PartSpecifierHeader
		})
}

// needsWholeHeader reports whether a section of the header may include a field that the short header lacks.
func needsWholeHeader(sec *imap.FetchItemBodySection) bool {
	return len(sec.HeaderFields) == 0 ||
		slices.ContainsFunc(sec.HeaderFields, func(name string) bool { return !listing.IsInShortHeader(name) })
}

// addListedSections prepares the sections of a listing. It reports false if the message must be read
// after all, because its header may be longer than what f.listing returns.
func (f *fetch) addListedSections(m *mailstore.Info) (isComplete bool, err error) {
	for i, sec := range f.opt.BodySection {
		var header []byte
		if f.needsWholeHeader[i] {
			header, err = f.listing.Header(m)
		} else {
			header, err = f.listing.ShortHeader(m)
		}
		if err != nil || !selectsFields(sec) && len(header) >= mime.MaxHeaderSize {
			return false, err
		}
		f.addHeader(sec, header)
	}
	return true, nil
}

func selectsFields(sec *imap.FetchItemBodySection) bool {
	return len(sec.HeaderFields)+len(sec.HeaderFieldsNot) > 0
}

// addHeader prepares HEADER, HEADER.FIELDS or HEADER.FIELDS.NOT from a header block.
func (f *fetch) addHeader(sec *imap.FetchItemBodySection, header []byte) {
	start := len(f.fields)
	switch {
	case len(sec.HeaderFields) > 0:
		f.fields = mime.AppendFields(f.fields, header, sec.HeaderFields, false)
	case len(sec.HeaderFieldsNot) > 0:
		f.fields = mime.AppendFields(f.fields, header, sec.HeaderFieldsNot, true)
	default:
		f.fields = append(f.fields, header...)
	}
	f.addBytes(sec, f.fields[start:])
}

// addBytes prepares a section that is in memory.
func (f *fetch) addBytes(sec *imap.FetchItemBodySection, b []byte) {
	from, to := cut(sec.Partial, int64(len(b)))
	f.sections = append(f.sections, item{size: to - from, bytes: b[from:to]})
}

// addSections prepares all sections of a message, so that an error is known before anything is written,
// as far as memory allows. text is the whole message, if that is in memory.
func (f *fetch) addSections(msg *mailstore.Message, body io.ReaderAt, text []byte) (err error) {
	budget := int64(1 << 20) // bytes of small sections held at once
	add := func(it item, raw func() io.Reader) error {
		if it.size <= min(wholeSection, budget) {
			budget -= it.size
			it.bytes = make([]byte, it.size)
			if _, err := io.ReadFull(raw(), it.bytes); err != nil {
				return err
			}
		} else {
			it.open = raw
		}
		f.sections = append(f.sections, it)
		return nil
	}
	var root *mime.Part // the whole text needs no structure
	if msg.Structure != nil {
		root = msg.Structure.Root
	}
	size := msg.Body.Size()
	for _, sec := range f.opt.BodySection {
		switch start, end, ok := sectionOf(root, size, sec.Part, sec.Specifier); {
		case !ok:
			f.addBytes(sec, nil) // a missing section is empty
		case selectsFields(sec):
			header := make([]byte, min(end-start, mime.MaxHeaderSize)) // fields beyond that are not seen
			if _, err = io.ReadFull(io.NewSectionReader(body, start, end-start), header); err == nil {
				f.addHeader(sec, header)
			}
		case end <= int64(len(text)):
			f.addBytes(sec, text[start:end])
		default:
			from, to := cut(sec.Partial, end-start)
			err = add(item{size: to - from}, func() io.Reader { return io.NewSectionReader(body, start+from, to-from) })
		}
		if err != nil {
			return err
		}
	}
	for _, sec := range f.opt.BinarySection {
		b, n, err := binary(root, size, body, sec.Part)
		if err != nil {
			return err
		}
		from, to := cut(sec.Partial, n)
		open := func() io.Reader { return io.LimitReader(b.OpenAt(from), to-from) }
		if err := add(item{isBinary: true, size: to - from}, open); err != nil {
			return err
		}
	}
	for _, sec := range f.opt.BinarySectionSize {
		_, n, err := binary(root, size, body, sec.Part)
		if err != nil {
			return err
		}
		f.sections = append(f.sections, item{isSize: true, size: n})
	}
	return nil
}

// cut applies a client's <offset.size> to n bytes.
func cut(p *imap.SectionPartial, n int64) (from, to int64) {
	if p == nil {
		return 0, n
	}
	from = min(max(p.Offset, 0), n)
	return from, from + min(max(p.Size, 0), n-from)
}

// binary returns a part decoded (RFC 3516), and its size.
func binary(root *mime.Part, size int64, body io.ReaderAt, path []int) (b *access.Body, n int64, err error) {
	b, err = access.PartBody(root, body, size, path)
	switch {
	case errors.Is(err, access.ErrNoPart):
		return &access.Body{}, 0, nil
	case errors.Is(err, access.ErrUnknownEncoding):
		return nil, 0, no(imap.ResponseCodeUnknownCTE, "Unknown content transfer encoding")
	case err != nil:
		return nil, 0, err
	}
	n, err = b.Size()
	return b, n, err
}

// sectionOf returns the byte range of a section in the message.
func sectionOf(root *mime.Part, size int64, path []int, spec imap.PartSpecifier) (start, end int64, ok bool) {
	inner := root
	if len(path) > 0 {
		p := access.FindPart(root, path)
		switch {
		case p == nil:
			return 0, 0, false
		case spec == imap.PartSpecifierNone:
			return p.Body, p.End, true
		case spec == imap.PartSpecifierMIME:
			return p.Header, p.Body, true
		case !p.IsMessage() || len(p.Children) != 1:
			return 0, 0, false
		}
		inner = p.Children[0]
	}
	switch spec {
	case imap.PartSpecifierNone:
		return 0, size, true
	case imap.PartSpecifierHeader:
		return inner.Header, inner.Body, true
	case imap.PartSpecifierText:
		return inner.Body, inner.End, true
	}
	return 0, 0, false
}
