package listing

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

// minMessages is the size of the smallest folder that is cached. Smaller ones are listed from the log in
// a few milliseconds.
const minMessages = 256

// Reader returns the structures and headers of the messages in one folder. It is fastest if they are
// requested in the order of their UIDs, and then allocates no memory per cached message. It is not safe
// for concurrent use.
//
// Each method takes an Info that the folder has returned. The errors are those of Folder.Message, except
// that a cached message is still returned after it was expunged. A result must not be modified, and is
// valid until the next call of any method.
type Reader struct {
	cache  *Cache // nil if everything is read from the log
	folder *mailstore.Folder
	key    folderKey
	blocks [columnCount]*block

	ahead    [columnCount][]chan *block // the blocks that follow the current one; see advance
	isClosed atomic.Bool

	decoder       mime.Decoder
	messages      mailstore.MessageReader
	header, value []byte
}

// NewReader returns a Reader for a folder of a mailbox. The cache may be nil.
func NewReader(c *Cache, mailbox mesh.MailboxID, f *mailstore.Folder) *Reader {
	r := &Reader{folder: f}
	if status, err := f.Status(); err == nil && status.Messages >= minMessages {
		r.cache, r.key = c, folderKey{mailbox, status.UIDValidity}
	}
	return r
}

// Close stores what was last read from the log, and waits for the Reader's goroutines.
func (r *Reader) Close() {
	r.isClosed.Store(true)
	for i, b := range r.blocks {
		if b != nil {
			r.dropAhead(column(i))
			r.cache.recycle(b)
			r.blocks[i] = nil
		}
	}
}

// lookup moves a column to the block of a message and returns its value.
func (r *Reader) lookup(col column, info *mailstore.Info) (value []byte, ok bool) {
	if r.cache == nil {
		return nil, false
	}
	b, number := r.blocks[col], uint32(info.UID/blockSize)
	if b == nil {
		b = r.cache.blocks.Get().(*block)
		r.blocks[col], b.key = b, fileKey{r.key, number, col}
	} else if b.key.block != number {
		r.advance(fileKey{r.key, number, col})
		b = r.blocks[col]
	}
	return b.lookup(r.cache, info)
}

// Structure returns a message's envelope and MIME structure. Its strings remain valid, but each keeps the
// data of up to 256 messages in memory.
func (r *Reader) Structure(info *mailstore.Info) (*mime.Structure, error) {
	if value, ok := r.lookup(columnStructure, info); ok {
		if st, err := r.decoder.Decode(r.blocks[columnStructure].asString(info, value)); err == nil {
			return st, nil
		}
	}
	return r.readStructure(info)
}

// Date returns the date in a message's envelope, which is zero if there is none.
func (r *Reader) Date(info *mailstore.Info) (time.Time, error) {
	if value, ok := r.lookup(columnStructure, info); ok {
		if date, err := r.decoder.Date(value); err == nil {
			return date, nil
		}
	}
	st, err := r.readStructure(info)
	if err != nil {
		return time.Time{}, err
	}
	return st.Envelope.Date, nil
}

// Subject returns the subject in a message's envelope.
func (r *Reader) Subject(info *mailstore.Info) (string, error) {
	if value, ok := r.lookup(columnStructure, info); ok {
		if subject, err := r.decoder.Subject(value); err == nil {
			return subject, nil
		}
	}
	st, err := r.readStructure(info)
	if err != nil {
		return "", err
	}
	return st.Envelope.Subject, nil
}

func (r *Reader) readStructure(info *mailstore.Info) (*mime.Structure, error) {
	msg, err := r.folder.Message(info.UID)
	if err != nil {
		return nil, err
	}
	if b := r.blocks[columnStructure]; b != nil {
		if r.value, err = msg.Structure.AppendBinary(r.value[:0]); err == nil {
			b.add(&msg.Info, r.value)
		}
	}
	return msg.Structure, nil
}

// Header returns a message's header with its empty line, up to mime.MaxHeaderSize bytes.
func (r *Reader) Header(info *mailstore.Info) ([]byte, error) { return r.headerIn(columnHeader, info) }

// ShortHeader returns those fields of Header for which IsInShortHeader is true.
func (r *Reader) ShortHeader(info *mailstore.Info) ([]byte, error) {
	return r.headerIn(columnShortHeader, info)
}

func (r *Reader) headerIn(col column, info *mailstore.Info) ([]byte, error) {
	if value, ok := r.lookup(col, info); ok {
		return value, nil
	}
	r.messages.SkipsStructure = true
	msg, text, err := r.messages.Read(r.folder, info.UID)
	if err != nil {
		return nil, err
	}
	header, err := r.readHeader(msg, text)
	if err != nil {
		return nil, fmt.Errorf("read the header of message %d: %w", info.UID, err)
	}
	if col == columnShortHeader {
		r.value = appendShortHeader(r.value[:0], header)
		header = r.value
	}
	if b := r.blocks[col]; b != nil {
		b.add(&msg.Info, header)
	}
	return header, nil
}

// readHeader returns the header of a message, from its text if that is already in memory.
func (r *Reader) readHeader(msg *mailstore.Message, text []byte) ([]byte, error) {
	if size := mime.PlainHeaderSize(text); size > 0 {
		return text[:size], nil
	}
	if msg.Structure == nil {
		var err error
		if msg, err = r.folder.Message(msg.Info.UID); err != nil {
			return nil, err
		}
	}
	start := msg.Structure.Root.Header
	size := min(msg.Structure.Root.Body-start, mime.MaxHeaderSize)
	if start+size <= int64(len(text)) {
		return text[start : start+size], nil
	}
	body, err := msg.Body.Open()
	if err != nil {
		return nil, err
	}
	defer body.Close()
	r.header = slices.Grow(r.header[:0], int(size))[:size]
	_, err = io.ReadFull(io.NewSectionReader(body, start, size), r.header)
	return r.header, err
}
