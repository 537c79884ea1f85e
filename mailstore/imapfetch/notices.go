package imapfetch

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"time"

	"posthouse/mailstore/mime"
)

// maxNoticeBytes of a notice are read.
const maxNoticeBytes = 16 << 10

var (
	// In English: "Retrieval using the IMAP4 protocol failed for the following message: 17".
	noticeSubject = regexp.MustCompile(`IMAP4.*\d$`)
	// The text has lines for the original's subject, sender and date, in this order. Their labels depend on the language.
	noticeFields = regexp.MustCompile(`(?m)^[^:\n]+: *"(.*)"\s*\n[^:\n]+:(.*)(?:\n\s*[^:\n]+:(.*))?`)
)

// isNotice reports whether a message is the substitute that Exchange generates for an item that it cannot convert to MIME. A real
// message with that subject has been delivered, or has another sender.
func isNotice(s *mime.Structure) bool {
	e := &s.Envelope
	return s.Received == 0 && noticeSubject.MatchString(e.Subject) && len(e.From) > 0 &&
		strings.Contains(e.From[0].Name+e.From[0].Mailbox, exchangeName)
}

// noticeError is the reason for leaving out a notice. It holds what the notice tells about the original.
type noticeError struct{ subject, from, sent string }

func (n *noticeError) Error() string {
	text := "the server sent a notice instead of the message, which it cannot convert for IMAP. Save the original in Outlook"
	if n.sent != "" {
		text += " (sent " + n.sent + ")" // as text: the order of day and month depends on the language
	}
	return text
}

func isNoticeError(err error) bool {
	_, ok := err.(*noticeError)
	return ok
}

// readNotice returns nil unless a message is a notice.
func readNotice(s *mime.Structure, message io.ReaderAt) *noticeError {
	if !isNotice(s) {
		return nil
	}
	p := s.Root
	for len(p.Children) > 0 {
		p = p.Children[0]
	}
	text, _ := io.ReadAll(io.LimitReader(p.Text(io.NewSectionReader(message, p.Body, p.End-p.Body)), maxNoticeBytes)) // only for the report
	m := noticeFields.FindSubmatch(text)
	if m == nil {
		return &noticeError{}
	}
	field := func(i int) string { return printable(string(bytes.TrimSpace(m[i]))) }
	return &noticeError{subject: field(1), from: strings.ReplaceAll(field(2), `"`, ""), sent: field(3)}
}

func (n *noticeError) leftOut(folder string, received time.Time) LeftOut {
	return LeftOut{Folder: printable(folder), Date: received, Subject: n.subject, From: n.from, Reason: n.Error(), IsPermanent: true}
}

// findNotices returns the notices among the messages of a folder, by UID. It downloads only those that look like one. It misses
// the messages that the server does not return.
func (r *remote) findNotices(folder selection, messages []remoteMessage) (map[uint32]*noticeError, error) {
	notices := map[uint32]*noticeError{}
	read := &textReceiver{limit: maxNoticeBytes, handle: func(m *remoteMessage, text []byte) {
		if s, err := r.d.parse(bytes.NewReader(text), int64(len(text))); err == nil && isNotice(s) {
			notices[m.uid] = readNotice(s, bytes.NewReader(text))
		}
	}}
	if err := r.requestAll(folder, messages, senderFields, maxAttempts/2, read); err != nil {
		return nil, err
	}
	var suspects []remoteMessage
	for _, m := range messages {
		if notices[m.uid] != nil {
			suspects = append(suspects, m)
		}
	}
	clear(notices)
	return notices, r.requestAll(folder, suspects, wholeMessage, maxAttempts/2, read)
}
