package imapfetch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"

	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh/panics"
)

// textReceiver passes the start of each text to a function.
type textReceiver struct {
	limit  int64  // bytes
	text   []byte // nil if there is none
	handle func(m *remoteMessage, text []byte)
}

func (r *textReceiver) read(_ int64, text io.Reader) (err error) {
	r.text, err = io.ReadAll(io.LimitReader(text, r.limit))
	return err
}

func (r *textReceiver) accept(m *remoteMessage) bool {
	text := r.text
	if r.text = nil; m == nil || text == nil {
		return false
	}
	r.handle(m, text)
	return true
}

// download is a message that has been received.
type download struct {
	remoteMessage
	draft       *log.Draft
	structure   *mime.Structure
	local       stamp // that it will have
	header, sum digest
	categories  []mailstore.Flag // see labels.Categories
	isProtected bool             // see IsRightsProtected
	entry       *entry           // set once it is being stored
}

var (
	errTooLarge = errors.New("the message is too large")
	errEmpty    = errors.New("the message is empty")
)

// messageReceiver writes messages into drafts.
type messageReceiver struct {
	ctx    context.Context
	d      *Deps
	buffer []byte

	current   *download // the last text
	refusal   error     // why the last text was not kept
	downloads []*download
	refused   []failedMessage
}

func (r *messageReceiver) read(size int64, text io.Reader) error {
	r.accept(nil)
	switch {
	case size == 0:
		r.refusal = errEmpty
		return nil
	case size > r.d.MaxMessage():
		r.refusal = errTooLarge
		return nil
	}
	if err := r.d.Admit(r.ctx, size); err != nil {
		return err
	}
	d := &download{draft: r.d.NewDraft()}
	if err := r.fill(d, text); err != nil {
		d.draft.Discard()
		if isNoticeError(err) {
			r.refusal = err
			return nil
		}
		if errors.Is(err, panics.ErrRecovered) {
			r.refusal = &localError{err}
			return nil
		}
		return err
	}
	r.current = d
	return nil
}

func (r *messageReceiver) fill(d *download, text io.Reader) error {
	hash := sha256.New()
	for isLast := false; !isLast; {
		n, err := io.ReadFull(text, r.buffer) // a small message takes one write, and so one allocation
		if isLast = err == io.EOF || err == io.ErrUnexpectedEOF; err != nil && !isLast {
			return err
		}
		hash.Write(r.buffer[:n])
		if _, err := d.draft.Write(r.buffer[:n]); err != nil {
			return err
		}
	}
	if err := d.draft.Seal(r.ctx); err != nil {
		return err
	}
	body, err := d.draft.Open()
	if err != nil {
		return err
	}
	defer body.Close()
	if d.structure, err = r.d.parse(body, d.draft.Size()); err != nil {
		return err
	}
	if notice := readNotice(d.structure, body); notice != nil {
		return notice
	}
	header := r.buffer[:min(d.structure.Root.Body, maxHeaderBytes)]
	if n, err := body.ReadAt(header, 0); n < len(header) {
		return err
	}
	d.header, d.sum = digestOfBytes(header), newDigest(hash.Sum(nil))
	d.categories = labels.Categories(header)
	d.isProtected = IsRightsProtected(header)
	return nil
}

// parse is mime.Parse, except that a panic becomes an error, so that the import continues without the message.
func (d *Deps) parse(text io.ReaderAt, size int64) (s *mime.Structure, err error) {
	err = panics.Catch(cmp.Or(d.Log, slog.Default()), "mail import", func() error {
		s, err = mime.Parse(text, size)
		return err
	})
	return s, err
}

func (r *messageReceiver) accept(m *remoteMessage) bool {
	d, refusal := r.current, r.refusal
	r.current, r.refusal = nil, nil
	switch {
	case m == nil && d != nil:
		d.draft.Discard()
		return false
	case m == nil, d == nil && refusal == nil, refusal == errEmpty && m.size > 0:
		return false
	case d == nil:
		r.refused = append(r.refused, failedMessage{remoteMessage: *m, err: refusal})
		return true
	}
	received := m.received()
	if received.IsZero() {
		received = d.structure.Envelope.Date
	}
	if received.IsZero() {
		received = r.d.Now()
	}
	d.remoteMessage, d.local = *m, stamp{received.Unix(), d.draft.Size()}
	r.downloads = append(r.downloads, d)
	return true
}
