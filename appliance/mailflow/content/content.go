// Package content gives the webmail the body and the attachments of a stored message, for reading,
// downloading, forwarding and reopening drafts. Whatever the body does not display is an attachment.
//
// Package display holds that rule. This package applies it to an access.Mail, which may be at
// another office, and lets the sanitizer decide which images an HTML text really displays. It knows
// no HTTP.
package content

import (
	"context"
	"slices"

	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime/display"
)

type (
	// Part is a text, an image or an attachment.
	Part = display.Part
	// Delivery is what a bounce reports about one recipient.
	Delivery = display.Delivery
)

// NoLimit makes Part.ReadText read the whole text.
const NoLimit = display.NoLimit

// SafeName returns a nonempty file name that is safe to save under.
func SafeName(name string) string { return display.SafeName(name) }

// Content is a message divided into body and attachments. Neither it nor its parts are safe for
// concurrent use.
type Content struct {
	*display.Content
	source *source
}

// Load divides a message, which must come from Mail.Message. The context must remain valid until
// the Content is closed.
func Load(ctx context.Context, mail access.Mail, m *access.Message) (*Content, error) {
	return load(ctx, mail, m, func(html string) []string { return sanitize.Inspect(html).ContentIDs })
}

// LoadIndex is like Load, for callers that only need Find and FindImage. It does not read the HTML,
// so all images are listed as attachments.
func LoadIndex(ctx context.Context, mail access.Mail, m *access.Message) (*Content, error) {
	return load(ctx, mail, m, nil)
}

func load(ctx context.Context, mail access.Mail, m *access.Message, references func(string) []string) (*Content, error) {
	s := newSource(ctx, mail, m)
	if err := s.repairLineEnds(); err != nil {
		s.close()
		return nil, err
	}
	c, err := display.Read(s.message(), references)
	if err != nil {
		s.close()
		return nil, err
	}
	return &Content{c, s}, nil
}

// maxExpanded limits the attached messages that Expand opens. Further ones can be downloaded.
const maxExpanded = 20

// Expand opens the attached messages, and those attached to them. It returns their contents, and
// the attachments at all levels, including the attached messages themselves. The message view and
// the archive of all attachments both list these.
func (c *Content) Expand() (attached []*display.Content, attachments []*Part, err error) {
	attachments = slices.Clone(c.Attachments)
	for i := 0; i < len(attachments) && len(attached) < maxExpanded; i++ {
		inner, err := attachments[i].Message()
		if err != nil {
			return nil, nil, err
		}
		if inner != nil {
			attached, attachments = append(attached, inner), append(attachments, inner.Attachments...)
		}
	}
	return attached, attachments, nil
}

// Close releases the message. Parts cannot be read afterward.
func (c *Content) Close() error { return c.source.close() }

// FirstText returns up to limit bytes from the start of a message's body, for message lists.
func FirstText(ctx context.Context, mail access.Mail, m *access.Message, limit int64) (text string, isHTML bool, err error) {
	s := newSource(ctx, mail, m)
	defer s.close()
	if err := s.repairLineEnds(); err != nil {
		return "", false, err
	}
	p, err := display.FirstText(s.message())
	if p == nil {
		return "", false, err
	}
	text, _, err = p.ReadText(limit)
	return text, p.IsHTML(), err
}
