package content

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
)

const (
	// maxSingleOpens is how many parts are requested one by one. Each request decodes the message's
	// whole structure, so further parts are read from the raw message instead.
	maxSingleOpens = 8
	// maxSkippedBytes is the longest gap that is read rather than skipped by seeking, which costs a
	// request if the mailbox is at another office.
	maxSkippedBytes = 256 << 10
	// maxLineBytes is the longest line, with its end (RFC 5322 section 2.1.1).
	maxLineBytes = 1000
)

// source opens the parts of one stored message.
type source struct {
	ctx        context.Context
	mail       access.Mail
	id         access.ID
	size       int64
	structure  *mime.Structure
	hasCRLines bool // the message's lines end in CR alone, which ReadAt turns into LF
	opens      int

	raw    io.ReadSeekCloser // nil until needed
	offset int64             // of raw
}

func newSource(ctx context.Context, mail access.Mail, m *access.Message) *source {
	s := &source{ctx: ctx, mail: mail, id: m.ID, size: m.Size}
	if m.Body != nil {
		s.structure = &mime.Structure{Envelope: m.Envelope, Root: m.Body.Tree(), Cut: m.Body.IsCut}
	}
	return s
}

func (s *source) message() display.Message {
	return display.Message{Structure: s.structure, Size: s.size, Open: s.open}
}

// reparse reads the structure from the raw message.
func (s *source) reparse() error {
	structure, err := mime.Parse(s, s.size)
	if err != nil {
		return fmt.Errorf("read message %s: %w", s.id, err)
	}
	s.structure = structure
	return nil
}

// repairLineEnds parses the message again if its lines end in CR alone, as on the classic Mac OS. It
// was stored as one header line without a body. It also parses a message that came without its structure.
func (s *source) repairLineEnds() error {
	if s.structure == nil {
		if err := s.reparse(); err != nil {
			return err
		}
	}
	if root := s.structure.Root; len(root.Children) > 0 || root.End > root.Body {
		return nil
	}
	start := make([]byte, min(s.size, maxLineBytes))
	if _, err := s.ReadAt(start, 0); err != nil {
		return fmt.Errorf("read message %s: %w", s.id, err)
	}
	line, _, _ := bytes.Cut(start, []byte("\n"))
	if s.hasCRLines = bytes.Contains(bytes.TrimRight(line, "\r"), []byte("\r")); !s.hasCRLines {
		return nil
	}
	return s.reparse()
}

// open implements display.Source.
func (s *source) open(number string, p *mime.Part) (io.ReadSeekCloser, error) {
	if s.opens++; s.opens <= maxSingleOpens && !s.hasCRLines || number == "" {
		// A part in an unknown encoding can still be read from the raw message.
		if r, err := s.mail.Open(s.ctx, s.id, number); !errors.Is(err, access.ErrUnknownEncoding) {
			return r, err
		}
	}
	return display.ReaderSource(s)(number, p)
}

// ReadAt reads from the raw message.
func (s *source) ReadAt(b []byte, offset int64) (n int, err error) {
	if s.raw == nil {
		raw, err := s.mail.Open(s.ctx, s.id, "")
		if err != nil {
			return 0, err
		}
		s.raw, s.offset = raw, 0
	}
	if gap := offset - s.offset; 0 <= gap && gap <= maxSkippedBytes {
		_, err = io.CopyN(io.Discard, s.raw, gap)
	} else {
		_, err = s.raw.Seek(offset, io.SeekStart)
	}
	if err == nil {
		n, err = io.ReadFull(s.raw, b[:max(0, min(int64(len(b)), s.size-offset))])
	}
	s.offset = offset + int64(n)
	if s.hasCRLines {
		copy(b, bytes.ReplaceAll(b[:n], []byte("\r"), []byte("\n")))
	}
	switch {
	case err == io.EOF: // before the message's end, which must not look like the end of a part
		err = io.ErrUnexpectedEOF
		fallthrough
	case err != nil:
		s.close()
	case n < len(b):
		err = io.EOF
	}
	return n, err
}

func (s *source) close() error {
	raw := s.raw
	if s.raw = nil; raw == nil {
		return nil
	}
	return raw.Close()
}
