package compose

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// maxQuotedBytes limits the body that a reply or forward takes over, which leaves room for the user's text.
const maxQuotedBytes = MaxTextBytes / 2

// Original holds what Reply and Forward need to know about the message that is replied to or forwarded.
type Original struct {
	// Ref identifies the stored message.
	Ref access.Ref
	// MessageID and Subject are the values of the Message-ID and Subject header fields.
	MessageID, Subject string
	// Date is the value of the Date header field, or the time of receipt if there is none.
	Date time.Time
	// From, ReplyTo, To, Cc and Bcc are the entries of the header fields with those names.
	From, ReplyTo, To, Cc, Bcc []Recipient
	// InReplyTo and References list the Message-IDs in the header fields with those names.
	InReplyTo, References []string
	// DeliveredTo lists the addresses in Delivered-To fields.
	DeliveredTo []string
	// IsSent is set if the message is in a Sent folder.
	IsSent bool
	Body
	// Whole is the entire message as an attachment.
	Whole File
}

// Body is the content of a stored message, converted to a form that the webmail's editor can hold.
type Body struct {
	// Text is the body as plain text.
	Text string
	// HTML is the body as a sanitized HTML fragment. It is also set for a plain text message.
	HTML string
	// IsTooLong is set if the message's text is too long for the editor. Text and HTML are then
	// empty, and Files lists inline images as attachments.
	IsTooLong bool
	// IsSimplified is set if sanitizing removed something that affects how the message looks, such
	// as a style sheet.
	IsSimplified bool
	// Files lists the message's attachments and inline images.
	Files []File
	texts []File // the text parts, as attachments
}

// LoadOriginal reads a message for a reply or a forward.
func LoadOriginal(ctx context.Context, mail access.Mail, ref access.Ref) (*Original, error) {
	m, err := loadMessage(ctx, mail, ref)
	if err != nil {
		return nil, err
	}
	h, err := loadHeader(ctx, mail, m.ID)
	if err != nil {
		return nil, err
	}
	e := &m.Envelope
	o := &Original{Ref: m.Ref(), MessageID: e.MessageID, Subject: e.Subject, Date: e.Date, InReplyTo: e.InReplyTo, References: h.references,
		From: h.from, ReplyTo: h.replyTo, To: h.to, Cc: h.cc, Bcc: h.bcc}
	if o.Date.IsZero() {
		o.Date = m.Received
	}
	for _, f := range m.Header {
		if strings.EqualFold(f.Name, "Delivered-To") {
			o.DeliveredTo = append(o.DeliveredTo, strings.Trim(f.Value, "<> "))
		}
	}
	if o.IsSent, err = isInFolder(ctx, mail, m, mailstore.Sent); err != nil {
		return nil, err
	}
	c, err := content.Load(ctx, mail, m)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	o.Whole = fileOf(o.Ref, c.Original())
	o.Body, err = readBody(c, o.Ref, maxQuotedBytes)
	if len(o.HTML) > maxQuotedBytes && err == nil { // markup has made it grow
		o.Body, err = readBody(c, o.Ref, 0)
	}
	return o, err
}

func loadMessage(ctx context.Context, mail access.Mail, ref access.Ref) (*access.Message, error) {
	id, err := access.Resolve(ctx, mail, ref)
	if err != nil {
		return nil, err
	}
	return mail.Message(ctx, id)
}

func isInFolder(ctx context.Context, mail access.Mail, m *access.Message, use mailstore.SpecialUse) (bool, error) {
	folders, err := mail.Folders(ctx)
	return slices.ContainsFunc(folders, func(f access.Folder) bool { return f.Name == m.Folder && f.Use == use }), err
}

func fileOf(message access.Ref, p *content.Part) File {
	return File{Key: fileKey(message.ID, p.ID), Name: p.Name, Size: p.Size, Message: message, Part: p.ID}
}

// readBody reads the texts of a message, if together they have at most maxBytes. It never shortens them.
func readBody(c *content.Content, message access.Ref, maxBytes int64) (Body, error) {
	var b Body
	var text, html strings.Builder
	shown := map[*content.Part]bool{}
	image := func(src string) string {
		if IsRemoteImage(src) {
			return src
		}
		id, ok := ContentIDOf(src)
		p := c.FindImage(id)
		if !ok || p == nil || !IsValidID(p.ContentID) {
			return ""
		}
		if !shown[p] {
			f := fileOf(message, p)
			f.ContentID = p.ContentID
			shown[p], b.Files = true, append(b.Files, f)
		}
		return ContentURL(p.ContentID)
	}
	for i, p := range c.Texts {
		if b.texts = append(b.texts, fileOf(message, p)); b.IsTooLong {
			continue
		}
		part, isTruncated, err := p.ReadText(maxBytes)
		if err != nil {
			return Body{}, err
		}
		maxBytes -= int64(len(part))
		if i > 0 && !strings.HasSuffix(text.String(), "\n") {
			text.WriteByte('\n')
		}
		switch {
		case isTruncated:
			b.IsTooLong = true
		case p.IsHTML():
			fragment, isLossless := sanitize.Quote(part, image)
			b.IsSimplified = b.IsSimplified || !isLossless
			html.WriteString(fragment)
			text.WriteString(PlainText(fragment, true))
		default:
			part = strings.ReplaceAll(part, "\r\n", "\n")
			html.WriteString(RichText(part))
			text.WriteString(part)
		}
	}
	if b.IsTooLong {
		b.Files, shown = nil, map[*content.Part]bool{}
	} else {
		b.Text, b.HTML = text.String(), html.String()
	}
	for _, p := range slices.Concat(c.Images, c.Attachments) {
		if !shown[p] {
			shown[p], b.Files = true, append(b.Files, fileOf(message, p))
		}
	}
	return b, nil
}

// IsRemoteImage reports whether an image source is on a web server.
func IsRemoteImage(src string) bool {
	u, err := url.Parse(src)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// ContentURL returns the cid: URL of a Content-ID (RFC 2392).
func ContentURL(contentID string) string { return "cid:" + url.PathEscape(contentID) }

// ContentIDOf returns the Content-ID in a cid: URL.
func ContentIDOf(src string) (id string, ok bool) {
	scheme, id, _ := strings.Cut(strings.TrimSpace(src), ":")
	decoded, _ := url.PathUnescape(id)
	return cmp.Or(decoded, id), strings.EqualFold(scheme, "cid")
}
