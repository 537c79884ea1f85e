package mailstore

import (
	"fmt"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
)

// maxWholeRead is the size in bytes up to which a MessageReader reads a message together with its record.
const maxWholeRead = 64 << 10

// MessageReader reads many messages with few system calls and reuses its buffers. The zero value is
// ready for use by one goroutine.
type MessageReader struct {
	// SkipsStructure allows Read to leave Message.Structure nil, which saves decoding it.
	SkipsStructure bool

	window  log.Window
	text    []byte
	decoder mime.Decoder
}

// Read is like Folder.Message, and also returns the bytes of a small message, which are valid until the
// next call, as is Message.Structure. If text is nil, the caller opens Message.Body.
func (r *MessageReader) Read(f *Folder, uid UID) (msg *Message, text []byte, err error) {
	info, ref, err := f.locate(uid)
	if err != nil {
		return nil, nil, err
	}
	if info.Size > maxWholeRead {
		msg, err = f.mb.s.content(ref)
	} else {
		msg, text, err = r.readSmall(f.mb.s, ref, int(info.Size))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read message %d of %s: %w", uid, f.mb.id, err)
	}
	msg.Info = info
	return msg, text, nil
}

func (r *MessageReader) readSmall(s *Store, ref log.Ref, size int) (*Message, []byte, error) {
	rec, body, err := s.j.RecordWithBody(ref, size, &r.window)
	if err != nil {
		return nil, nil, err
	}
	structureOf := func(b []byte) (*mime.Structure, error) { return r.decoder.Decode(string(b)) }
	if r.SkipsStructure {
		structureOf = nil
	}
	msg, source, err := s.decodeContent(ref, &rec, structureOf)
	if err != nil {
		return nil, nil, err
	}
	if source != ref {
		if _, body, err = s.j.RecordWithBody(source, size, &r.window); err != nil {
			return msg, nil, nil // opening the body reports the error
		}
	}
	c, isComposed := msg.Body.(*composed)
	switch {
	case body == nil:
	case !isComposed && int64(len(body)) == msg.Body.Size():
		return msg, body, nil
	case isComposed && int64(len(body)) == c.body.Size():
		r.text = r.text[:0]
		for _, p := range c.pieces {
			if p.prefix != nil {
				r.text = append(r.text, p.prefix...)
			} else {
				r.text = append(r.text, body[p.from:p.from+p.end-p.at]...)
			}
		}
		return msg, r.text, nil
	}
	return msg, nil, nil
}
