package imapd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
)

// batch collects the messages of one APPEND. Discard undoes Add, and does nothing after Commit.
type batch interface {
	Add(context.Context, access.NewMessage) error
	Commit(context.Context) (validity uint32, uids []mailstore.UID, err error)
	Discard()
}

// append implements APPEND (RFC 9051 section 6.3.12) with any number of messages, of which all or
// none are stored (RFC 3502). Messages are stored byte for byte.
func (s *session) append(c *command) error {
	c.isRecording = false
	c.space()
	name := c.folder()
	x, inner := s.sharedAt(name)
	var messages batch
	if c.err == nil && c.refusal == nil {
		if messages, c.refusal = s.newBatch(x, inner, name); c.refusal == nil {
			defer messages.Discard()
		}
	}
	for isFirst := true; isFirst || c.refusal == nil && c.err == nil && !c.atEnd(); isFirst = false {
		c.space()
		s.appendMessage(c, messages)
	}
	err := c.refusal
	if c.err != nil || err == nil {
		err = c.end()
	}
	var validity uint32
	var uids []mailstore.UID
	if err == nil {
		validity, uids, err = messages.Commit(s.ctx)
	}
	switch {
	case err == nil:
		validity = s.clientValidity(x, validity)
		c.code = imap.ResponseCode(appendSet(fmt.Appendf(nil, "APPENDUID %d ", validity), uids)) // RFC 4315 section 3
		return nil
	case errors.Is(err, mailstore.ErrNoFolder):
		err = errTryCreate
	case errors.Is(err, mailstore.ErrBatchTooLarge):
		err = no(imap.ResponseCodeLimit, "APPEND refused: "+err.Error())
	case errors.Is(err, access.ErrEmptyMessage): // this is also how a client cancels (RFC 3502 section 6.3.11)
		err = no(imap.ResponseCodeCannot, access.UserMessage(err))
	case x == nil:
		err = s.ownFailure("append", err)
	}
	s.skipMessages(c)
	return err
}

func (s *session) newBatch(x *Shared, inner, name string) (batch, error) {
	if s.readOnly {
		return nil, errReadOnly
	}
	if x != nil {
		mail, err := x.Mail(s.ctx)
		return &sharedBatch{session: s, mail: mail, folder: inner}, err
	}
	f, err := s.mb.Box.Folder(name)
	if err != nil {
		return nil, err
	}
	return s.mb.NewBatch(f), nil
}

// appendMessage reads one message with its flags and date, and adds it unless the command has
// already been refused.
func (s *session) appendMessage(c *command, messages batch) {
	var m access.NewMessage
	if c.peek() == '(' {
		m.Flags = c.flagList()
		c.space()
	}
	if c.peek() == '"' {
		m.Received = c.dateTime()
		c.space()
	}
	isUTF8 := c.acceptWord("UTF8") // RFC 6855 section 4
	if isUTF8 {
		c.space()
		c.expect('(')
	}
	if c.accept('~'); c.peek() != '{' { // RFC 3516 section 4.4
		c.expected("a message as a literal")
	}
	m.Size = c.literal.size
	if limit := s.srv.maxMessage(); m.Size > limit {
		c.fail(no(imap.ResponseCodeTooBig, fmt.Sprintf("Messages are limited to %d bytes", limit)))
	}
	if c.err != nil {
		return
	}
	c.upload(func(r io.Reader) {
		if m.Content = r; c.refusal == nil {
			c.refusal = messages.Add(s.ctx, m)
		}
	})
	if isUTF8 {
		c.expect(')')
	}
}

// upload passes a message to use, discards what that leaves unread, and reads the next line. Each
// message of a command has the limits of a whole command.
func (p *parser) upload(use func(io.Reader)) {
	r := p.acceptLiteral()
	r.isUpload = true
	if use(r); r.remaining > 0 {
		if _, err := io.Copy(io.Discard, r); err != nil {
			p.err = err
			return
		}
	}
	p.conn.allow(commandTimeout)
	p.lineBytes = 0
	p.nextLine()
}

// skipMessages discards the messages of a refused APPEND that the client sends without waiting, so
// that the connection can stay open.
func (s *session) skipMessages(c *command) {
	for c.literal.isAnnounced && !c.literal.waits && s.conn.err == nil {
		if limit := s.srv.maxMessage(); c.literal.size > limit {
			s.conn.bye(overLimit("Message too large", limit, "bytes"))
			return
		}
		c.upload(func(io.Reader) {})
	}
}

// sharedBatch is a batch for a shared mailbox. Its home stores each message as it arrives, so
// Discard has to delete them again.
type sharedBatch struct {
	session *session
	mail    access.Mail
	folder  string
	added   []access.ID
}

// undoTimeout bounds sharedBatch.Discard, which also runs after the session has been cut off.
const undoTimeout = 10 * time.Second

func (b *sharedBatch) Add(ctx context.Context, m access.NewMessage) error {
	switch {
	case m.Size == 0:
		return access.ErrEmptyMessage
	case len(b.added) == mailstore.MaxBatchMessages:
		return fmt.Errorf("%w: the limit is %d messages", mailstore.ErrBatchTooLarge, mailstore.MaxBatchMessages)
	}
	// The request to the home may still be reading when Add returns, but only this goroutine may use
	// the connection. So it gets the message through a pipe.
	r, w := io.Pipe()
	content := m.Content
	m.Content = r
	result := make(chan error, 1)
	go func() {
		err := panics.Catch(b.session.srv.log, "IMAP session", func() error {
			id, err := b.mail.Add(ctx, b.folder, m)
			if err == nil {
				b.added = append(b.added, id)
			}
			return err
		})
		r.Close()
		result <- err
	}()
	_, err := io.Copy(w, content)
	w.CloseWithError(err)
	return <-result
}

func (b *sharedBatch) Commit(context.Context) (validity uint32, uids []mailstore.UID, err error) {
	for _, id := range b.added {
		validity, uids = id.Folder, append(uids, id.UID)
	}
	b.added = nil
	return validity, uids, nil
}

func (b *sharedBatch) Discard() {
	if len(b.added) == 0 {
		return
	}
	s := b.session
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), undoTimeout)
	defer cancel()
	if err := b.mail.Delete(ctx, b.added); err != nil {
		s.srv.log.Warn("messages of a failed APPEND remain in a shared mailbox", "user", s.user, "messages", len(b.added), "err", err)
	}
}
