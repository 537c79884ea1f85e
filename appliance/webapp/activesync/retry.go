package activesync

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

// fingerprint is what all attempts to send one message have in common. It depends on neither boundaries, encodings nor the date.
type fingerprint struct {
	messageID string
	// These are digests.
	addresses string // the sender and the recipients
	content   string // the subject, texts and files
	calendar  string // the calendar parts that are not attachments
}

// readFingerprint reads a message as a stream.
func readFingerprint(text *io.SectionReader) (f fingerprint, err error) {
	header, err := readHeader(bufio.NewReader(reopen(text)))
	if err != nil {
		return f, err
	}
	structure, err := mime.Parse(text, text.Size())
	if err != nil {
		return f, err
	}

	f.messageID = structure.Envelope.MessageID
	f.addresses = digestAddresses(header)
	f.content = digest(structure.Envelope.Subject)
	for parts := []*mime.Part{structure.Root}; len(parts) > 0; parts = parts[1:] {
		p := parts[0]
		if p.Type == "multipart" && len(p.Children) > 0 && !structure.Cut {
			parts = append(parts, p.Children...)
			continue
		}

		sum, err := digestPart(p, text)
		if err != nil {
			return f, err
		}
		if p.Subtype == "calendar" && p.Disposition != "attachment" {
			f.calendar = digest(f.calendar, sum)
		} else {
			f.content = digest(f.content, sum)
		}
	}
	return f, nil
}

// digestAddresses reads the header itself, because an envelope has only the first addresses.
func digestAddresses(header []byte) string {
	var all []string
	for f := range mime.Fields(header) {
		if !f.Is("From") && !isRecipientField(f) {
			continue
		}
		replaceSemicolons(f.Value)
		list, _ := mime.ParseAddresses(f.Value, 4*outbox.MaxRecipients) // with room for duplicates and groups
		for _, a := range list {
			all = append(all, strings.ToLower(string(f.Name)+":"+a.Mailbox+"@"+a.Host))
		}
	}
	slices.Sort(all)
	return digest(all...)
}

func digestPart(p *mime.Part, message io.ReaderAt) (_ string, err error) {
	hash := sha256.New()
	if p.Type == "text" && p.Filename() == "" {
		err = copyWithCRLF(hash, bufio.NewReader(p.Text(io.NewSectionReader(message, p.Body, p.End-p.Body))))
	} else {
		_, err = io.Copy(hash, p.Open(message))
	}
	return digest(p.Type, p.Subtype, p.Filename(), string(hash.Sum(nil))), err
}

// identify returns the outbox entry for a device's message. Its DraftID is the same for each retry, and must not change between
// releases. fallbackID replaces a missing Message-ID.
func identify(raw *io.SectionReader, fallbackID string) (m outbox.Message, err error) {
	f, err := readFingerprint(raw)
	if err != nil {
		return m, err
	}
	envelope, err := mime.ReadEnvelope(raw, raw.Size())
	if err != nil {
		return m, err
	}

	return outbox.Message{
		DraftID:   digest(cmp.Or(f.messageID, fallbackID), f.addresses, f.content, f.calendar),
		Revision:  uint64(max(0, envelope.Date.Unix())),
		MessageID: f.messageID,
		Subject:   envelope.Subject,
	}, nil
}

// isRetry reports whether the outbox has accepted m before, or has an entry with otherID. If that message has returned to Drafts,
// one with a later date is no retry: the user is sending it again.
func (r *request) isRetry(m outbox.Message, otherID string) (bool, error) {
	s, err := r.d.Outbox.Status(r.who.Mailbox, m.DraftID)
	if err != nil {
		return false, err
	}
	if s.State == outbox.Unknown {
		return r.isInOutbox(otherID)
	}
	return s.State != outbox.Failed || m.Revision <= s.Revision, nil
}

func (r *request) isInOutbox(draftID string) (bool, error) {
	s, err := r.d.Outbox.Status(r.who.Mailbox, draftID)
	return s.State != outbox.Unknown, err
}

// isInSent reports whether Sent has a recent copy of a completed message. Release 1.4 named outbox entries by the ClientId, so only
// that copy reveals a retry with a new ClientId after an update.
func (r *request) isInSent(text *io.SectionReader) (bool, error) {
	const period = 8 * 24 * time.Hour // as long as the outbox remembers
	const maxCopies = 5

	envelope, err := mime.ReadEnvelope(text, text.Size())
	if err != nil {
		return false, err
	}
	query := access.Query{
		Since:        r.now.Add(-period),
		Fields:       []access.Field{{Name: "Message-ID", Value: "<" + envelope.MessageID + ">"}},
		WithoutFlags: []mailstore.Flag{mailstore.Draft},
	}
	page, err := r.mail.Search(r.ctx, string(mailstore.Sent), query, 0, maxCopies)
	if errors.Is(err, mailstore.ErrNoFolder) {
		return false, nil
	}
	if err != nil || len(page.Messages) == 0 {
		return false, err
	}

	own, err := readFingerprint(text)
	if err != nil {
		return false, err
	}
	for _, m := range page.Messages {
		if sent, err := r.loadFingerprint(m.ID); err != nil || sent == own {
			return err == nil, err
		}
	}
	return false, nil
}

func (r *request) loadFingerprint(id access.ID) (fingerprint, error) {
	stored, err := r.mail.Open(r.ctx, id, "")
	if err != nil {
		return fingerprint{}, err
	}
	defer stored.Close()

	defer r.discardSpools(len(r.spools))
	text, err := r.spool(func(w io.Writer) error {
		_, err := io.Copy(w, stored)
		return err
	})
	if err != nil {
		return fingerprint{}, err
	}
	return readFingerprint(text)
}
