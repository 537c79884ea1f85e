package activesync

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore/log"
)

// maxHeaderBytes limits the header of a device's message, which is held in memory.
const maxHeaderBytes = 4 << 20

// spooled is temporary data of a request, which is in a file if it is large.
type spooled struct {
	draft  *log.Draft
	reader io.Closer
}

// spool stores the output of write. The result is readable until discardSpools or release is called.
func (r *request) spool(write func(io.Writer) error) (*io.SectionReader, error) {
	s := &spooled{draft: r.h.Store.Journal().NewDraft()}
	r.spools = append(r.spools, s)
	if err := write(s.draft); err != nil {
		return nil, err
	}
	if err := s.draft.Seal(r.ctx); err != nil {
		return nil, err
	}

	reader, err := s.draft.Open()
	if err != nil {
		return nil, err
	}
	s.reader = reader
	return io.NewSectionReader(reader, 0, s.draft.Size()), nil
}

// discardSpools discards the request's spools from the given index on.
func (r *request) discardSpools(first int) {
	for _, s := range r.spools[first:] {
		if s.reader != nil {
			s.reader.Close()
		}
		s.draft.Discard()
	}
	clear(r.spools[first:])
	r.spools = r.spools[:first]
}

// reopen returns an independent reader of the whole text.
func reopen(text *io.SectionReader) io.Reader { return io.NewSectionReader(text, 0, text.Size()) }

func (r *request) spoolEncoded(m *compose.ClientMessage) (*io.SectionReader, error) {
	return r.spool(func(w io.Writer) error { return m.Encode(r.ctx, w, r.mail, r.now, r.h.Company.MaxMessageBytes()) })
}

func (r *request) spoolCompleted(message io.Reader, fields map[string]string) (*io.SectionReader, error) {
	return r.spool(func(w io.Writer) error { return r.writeCompleted(w, message, fields) })
}

// writeCompleted copies a device's message, with CRLF line endings and the changes of completeHeader.
func (r *request) writeCompleted(w io.Writer, message io.Reader, fields map[string]string) error {
	in := bufio.NewReader(message)
	header, err := readHeader(in)
	if err != nil {
		return err
	}
	if _, err := w.Write(r.completeHeader(header, fields)); err != nil {
		return err
	}
	return copyWithCRLF(w, in)
}

// readHeader reads a message up to and including the empty line after its header.
func readHeader(in *bufio.Reader) ([]byte, error) {
	var header []byte
	for {
		line, err := in.ReadSlice('\n')
		header = append(header, line...)
		switch {
		case len(header) > maxHeaderBytes:
			return nil, compose.ErrHeaderTooLarge
		case err == io.EOF, bytes.HasSuffix(header, []byte("\n\n")), bytes.HasSuffix(header, []byte("\n\r\n")):
			return header, nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

// copyWithCRLF is mime.WithCRLF for a stream.
func copyWithCRLF(w io.Writer, in *bufio.Reader) error {
	var out []byte
	for {
		line, err := in.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull): // the last byte may be the CR of a line ending
			out = append(out[:0], line[:len(line)-1]...)
			if err := in.UnreadByte(); err != nil {
				return err
			}
		case err != nil && err != io.EOF:
			return err
		case len(line) == 0:
			return nil
		default:
			line = bytes.TrimSuffix(line, []byte("\n"))
			line = bytes.TrimSuffix(line, []byte("\r"))
			out = append(out[:0], line...)
			out = append(out, "\r\n"...)
		}
		if _, err := w.Write(out); err != nil {
			return err
		}
	}
}
