package compose

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/mailflow/content"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
)

// ClientMessage is a message that a mail client edits without a Store, such as a phone's draft.
type ClientMessage struct {
	Draft
	// Uploads are the files that are not in the mailbox.
	Uploads []*Upload
}

// LoadClientMessage reads a stored draft.
func LoadClientMessage(ctx context.Context, mail access.Mail, id access.ID) (*ClientMessage, error) {
	saved, err := readDraft(ctx, mail, "", id)
	if err != nil {
		return nil, err
	}
	return &ClientMessage{Draft: saved.Draft}, nil
}

// ParseClientMessage reads a message that is not stored. Its HTML is sanitized, like that of a draft in the webmail.
// The source must stay readable until Encode has returned.
func ParseClientMessage(source *io.SectionReader) (*ClientMessage, error) {
	structure, err := mime.Parse(source, source.Size())
	if err != nil {
		return nil, err
	}
	h, err := parseHeader(io.NewSectionReader(source, 0, source.Size()))
	if err != nil {
		return nil, err
	}
	parts, err := display.Read(display.Message{Structure: structure, Size: source.Size(), Open: display.ReaderSource(source)}, nil)
	if err != nil {
		return nil, err
	}
	saved, err := draftOf(structure.Envelope.MessageID, &access.Message{Envelope: structure.Envelope}, h, &content.Content{Content: parts})
	if err != nil {
		return nil, err
	}
	m := &ClientMessage{Draft: saved.Draft}
	for _, f := range m.Files {
		p := parts.Find(f.Part)
		data, err := p.Open() // it reads source, and needs no Close
		if err != nil {
			return nil, err
		}
		m.Uploads = append(m.Uploads, &Upload{Name: f.Name, Type: p.ContentType(), ContentID: f.ContentID, Content: data})
	}
	m.Files = nil
	return m, nil
}

// ParseRecipientsOf returns the entries of a message's To, Cc and Bcc fields; see Draft.Recipients.
func ParseRecipientsOf(source *io.SectionReader) (addresses, invalid []string, err error) {
	h, err := parseHeader(io.NewSectionReader(source, 0, source.Size()))
	if err != nil {
		return nil, nil, err
	}
	d := Draft{To: FormatRecipients(slices.Concat(h.to, h.cc, h.bcc))}
	addresses, invalid = d.Recipients()
	return addresses, invalid, nil
}

// Append adds the quotation and the files of a draft that Reply or Forward has returned.
func (m *ClientMessage) Append(quoted Draft) {
	if m.HTML != "" || quoted.HTML != "" {
		m.HTML = m.RichBody() + quoted.RichBody()
	} else {
		m.Text = strings.TrimRight(m.Text, "\n") + quoted.Text
	}
	m.Files = append(m.Files, quoted.Files...)
	m.InReplyTo = quoted.InReplyTo
	m.References = quoted.References
}

// Encode writes the message, and uses up its uploads. It fails with a *MissingFilesError or a *TooLargeError.
func (m *ClientMessage) Encode(ctx context.Context, w io.Writer, mail access.Mail, date time.Time, maxBytes int64) error {
	var images, attachments []*Upload
	for _, u := range m.Uploads {
		if IsValidID(u.ContentID) && m.HTML != "" {
			images = append(images, u)
			continue
		}
		u.ContentID = ""
		attachments = append(attachments, u)
	}
	rest := slices.Concat(images, attachments)
	m.replaceInvalidUTF8()
	e := Edit{Draft: m.Draft, header: m.Header, Uploads: func() (*Upload, error) {
		if len(rest) == 0 {
			return nil, nil
		}
		next := rest[0]
		rest = rest[1:]
		return next, nil
	}}
	return e.Encode(ctx, w, mail, date, maxBytes)
}
