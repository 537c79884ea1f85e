package compose

import (
	"bufio"
	"context"
	"io"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/content"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime/display"
)

// ForwardAsAttachments returns a draft that forwards one or more messages as attachments. The list
// must not be empty. If the draft would exceed the size limit, the error is a *TooLargeError that
// names the first message that does not fit.
func ForwardAsAttachments(ctx context.Context, mail access.Mail, a Author, messages []access.Ref) (Draft, error) {
	first, err := LoadOriginal(ctx, mail, messages[0])
	if err != nil {
		return Draft{}, err
	}
	// The members of a shared mailbox see its drafts, so one must not take in messages from elsewhere.
	if !slices.ContainsFunc(messages, func(m access.Ref) bool { return m.ID.SharedNumber != first.Ref.ID.SharedNumber }) {
		from, _ := chooseIdentity(a.Identities, first)
		a.Identities = Identities{from}
	}
	d := New(a, "")
	if d.IsForward = true; len(messages) == 1 {
		d.Subject, d.References = "Fwd: "+first.Subject, referencesTo(first)
	}
	room := d.RoomForFiles(a.MaxMessageBytes) * encodedLineBytes / base64LineBytes // attached messages are not encoded
	for _, ref := range messages {
		f, err := messageAsFile(ctx, mail, ref)
		if err != nil {
			return Draft{}, err
		} else if slices.ContainsFunc(d.Files, f.isSame) {
			continue
		}
		const partHeaderBytes, bytesPerNameByte = 300, 5 // the name appears twice, encoded
		if room -= f.Size + partHeaderBytes + bytesPerNameByte*int64(len(f.Name)); room < 0 {
			return Draft{}, &TooLargeError{Name: f.Name}
		}
		d.Files = append(d.Files, f)
	}
	if len(messages) > 1 {
		d.Subject = "Fwd: " + a.Language.Count(len(d.Files), "%d message|%d messages")
	}
	return d, nil
}

// messageAsFile returns a whole message as an attachment. Its key has the stable ID, so that the
// message is found after a move: for the first save, and to mark it when the draft has been sent.
func messageAsFile(ctx context.Context, mail access.Mail, ref access.Ref) (File, error) {
	m, err := loadMessage(ctx, mail, ref)
	if err != nil {
		return File{}, err
	}
	c, err := content.LoadIndex(ctx, mail, m)
	if err != nil {
		return File{}, err
	}
	defer c.Close()
	f := fileOf(m.Ref(), c.Original())
	f.Key = f.Message.String() + "/" + f.Part
	return f, nil
}

// forwardedMessages returns the messages that a draft forwards: its original, or else those that are still attached.
func (d *Draft) forwardedMessages() (messages []access.Ref) {
	if !d.IsForward {
		return nil
	} else if d.Original.ID.UID != 0 {
		return []access.Ref{d.Original}
	}
	for _, f := range d.Files {
		message, isWhole := strings.CutSuffix(f.Key, "/"+display.OriginalID)
		if ref, err := access.ParseRef(message); isWhole && err == nil {
			messages = append(messages, ref)
		}
	}
	return messages
}

// needsEncoding reports whether a message has a NUL, or a CR or LF that is not part of a CRLF. SMTP
// carries none of them (RFC 2045 section 2.8). It rewinds the message.
//
// Long lines and 8-bit text need nothing here: they reach colleagues unchanged, and transport/conversion
// re-encodes the affected parts for other servers.
func needsEncoding(message io.ReadSeeker) (bool, error) {
	r, previous := bufio.NewReaderSize(message, 32<<10), byte(0)
	for {
		c, err := r.ReadByte()
		if err != nil && err != io.EOF {
			return false, err
		}
		isInvalid := (previous == '\r') != (c == '\n') || c == 0 && err == nil
		if isInvalid || err == io.EOF {
			_, err = message.Seek(0, io.SeekStart)
			return isInvalid, err
		}
		previous = c
	}
}
