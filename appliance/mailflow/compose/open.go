package compose

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// searchLimit is how many of the newest matches in a folder are examined for a draft.
const searchLimit = 50

// Locator identifies a draft and gives hints for finding its message in a Drafts folder.
type Locator struct {
	// ID is the draft's Draft.ID.
	ID string
	// Message is the ID that the draft's message had when the caller last saw it, or zero.
	Message access.ID
	// SharedNumber identifies the shared mailbox whose address the draft is sent from (see
	// access.ID.SharedNumber), or is 0. A new draft is stored in that mailbox, so that its other
	// members see it.
	SharedNumber uint32
}

// Open returns the current state of a draft, or ErrNotFound, or ErrSent.
func (s *Store) Open(ctx context.Context, a *Account, l Locator) (*Saved, error) {
	unlock, err := s.lock(ctx, a, l.ID)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := s.refuseSent(a, l.ID); err != nil {
		return nil, err
	}
	r, err := s.load(ctx, a, l)
	if r != nil || err != nil {
		return r, err
	}
	return nil, cmp.Or(a.refuseSentCopy(ctx, l), ErrNotFound)
}

// OpenMessage opens a stored message as a draft, whether the webmail or a mail client saved it. Its
// results are those of Open.
func (s *Store) OpenMessage(ctx context.Context, a *Account, ref access.Ref) (*Saved, error) {
	m, err := loadMessage(ctx, a.Mail, ref)
	if isGone(err) {
		return s.openReplaced(ctx, a, ref, err)
	} else if err != nil {
		return nil, err
	}
	if !m.HasFlag(mailstore.Draft) {
		if isDraft, err := isInFolder(ctx, a.Mail, m, mailstore.Drafts); !isDraft {
			return nil, cmp.Or(err, ErrNotFound)
		}
	}
	id := m.Envelope.MessageID
	if IsValidID(id) {
		r, err := s.Open(ctx, a, Locator{ID: id, Message: m.ID})
		if err == nil && isSameMessage(r.Message, m.Ref()) || err != nil && !errors.Is(err, ErrSent) {
			return r, err
		}
	}
	// The message has no Message-ID of its own: another draft or a sent message has the same.
	return s.Open(ctx, a, Locator{ID: a.substituteID(m.Ref()), Message: m.ID})
}

// openReplaced opens the draft whose message was ref before it was rewritten, so that a link on a
// page that is a little out of date still works. It returns notFound if there is none.
func (s *Store) openReplaced(ctx context.Context, a *Account, ref access.Ref, notFound error) (*Saved, error) {
	id := ""
	err := s.scanRows(a.Mailbox, func(r *Saved) {
		if slices.Contains(r.Replaced, ref.ID) {
			id = r.Draft.ID
		}
	})
	if id == "" || err != nil {
		return nil, cmp.Or(err, notFound)
	}
	return s.Open(ctx, a, Locator{ID: id})
}

// OpenReply returns the user's newest draft of a reply to a message, or ErrNotFound.
func (s *Store) OpenReply(ctx context.Context, a *Account, o *Original) (*Saved, error) {
	if !IsValidID(o.MessageID) {
		return nil, ErrNotFound
	}
	query := access.Query{Fields: []access.Field{{Name: "In-Reply-To", Value: o.MessageID}}}
	found, err := a.search(ctx, mailstore.Drafts, query, o.Ref.ID.SharedNumber)
	if err != nil {
		return nil, err
	}
	for _, m := range found {
		isOwn := m.ID.SharedNumber == 0 || strings.EqualFold(sharing.WrittenBy.Address(m.Flags), a.Address)
		isForward := forwardPrefix.MatchString(m.Envelope.Subject) // some mail clients set In-Reply-To in a forward too
		if !isOwn || isForward || !slices.Contains(m.Envelope.InReplyTo, o.MessageID) {
			continue
		}
		if isSent, err := s.d.IsSent(a.Mailbox, m.Envelope.MessageID); err != nil {
			return nil, err
		} else if isSent {
			continue
		}

		saved, err := s.OpenMessage(ctx, a, m.Ref())
		if err != nil {
			return nil, err
		}
		// The reply to a copy in another mailbox, such as a manager's, has another sender and other recipients.
		answered := saved.Draft.Original.ID
		if answered.UID == 0 || answered.SharedNumber == o.Ref.ID.SharedNumber {
			return saved, nil
		}
	}
	return nil, ErrNotFound
}

// substituteID returns the draft ID of a message whose Message-ID cannot serve as one.
func (a *Account) substituteID(message access.Ref) string {
	return deriveID(a.Address, message.String())
}

// copyID returns the ID of the draft that receives a tab's changes when the draft has moved on without it.
func (a *Account) copyID(id, tab string) string { return deriveID(a.Address, id, tab) }

func (s *Store) refuseSent(a *Account, id string) error {
	isSent, err := s.d.IsSent(a.Mailbox, id)
	if isSent {
		return ErrSent
	}
	return err
}

// refuseSentCopy returns ErrSent if a mail client, a colleague or an earlier version sent the draft recently.
func (a *Account) refuseSentCopy(ctx context.Context, l Locator) error {
	found, err := a.search(ctx, mailstore.Sent, access.Query{}, l.SharedNumber, l.Message.SharedNumber)
	if slices.ContainsFunc(found, func(m access.Message) bool { return m.Envelope.MessageID == l.ID }) {
		return ErrSent
	}
	return err
}

// search searches a special folder of the user's own mailbox and of the given shared mailboxes.
func (a *Account) search(ctx context.Context, use mailstore.SpecialUse, q access.Query, shared ...uint32) ([]access.Message, error) {
	folders := []string{string(use)}
	for _, number := range shared {
		if name, ok := a.Shared[number]; ok && !slices.Contains(folders, name+"/"+string(use)) {
			folders = append(folders, name+"/"+string(use))
		}
	}
	q.WithoutFlags = []mailstore.Flag{mailstore.Deleted}
	var found []access.Message
	for _, folder := range folders {
		page, err := a.Mail.Search(ctx, folder, q, 0, searchLimit)
		if err != nil && !isGone(err) {
			return nil, err
		}
		found = append(found, page.Messages...)
	}
	return found, nil
}

// isGone reports whether an error means that a message is permanently out of the user's reach.
func isGone(err error) bool {
	return errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder) || errors.Is(err, access.ErrForbidden)
}

func isSameMessage(a, b access.Ref) bool {
	if a.StableID.IsZero() || b.StableID.IsZero() { // the message cannot be read
		return a.ID == b.ID
	}
	return a.StableID == b.StableID
}

// findMessage returns the message that holds a draft now, or nil. The row may be nil.
func (a *Account) findMessage(ctx context.Context, l Locator, row *Saved) (*access.Message, error) {
	var known access.Ref
	if row != nil {
		known = row.Message
	}
	for _, id := range []access.ID{known.ID, l.Message} {
		if id.UID == 0 {
			continue
		}
		found, err := a.Mail.Messages(ctx, []access.ID{id})
		if err != nil && !isGone(err) {
			return nil, err
		}
		for _, m := range found {
			isDraft := isSameMessage(m.Ref(), known) || m.Envelope.MessageID == l.ID && m.HasFlag(mailstore.Draft) ||
				a.substituteID(m.Ref()) == l.ID
			if isDraft && !m.HasFlag(mailstore.Deleted) {
				return &m, nil
			}
		}
	}
	query := access.Query{Fields: []access.Field{{Name: "Message-ID", Value: l.ID}}}
	found, err := a.search(ctx, mailstore.Drafts, query, l.SharedNumber, l.Message.SharedNumber, known.ID.SharedNumber)
	if i := slices.IndexFunc(found, func(m access.Message) bool { return m.Envelope.MessageID == l.ID }); i >= 0 {
		return &found[i], nil
	}
	return nil, err
}

// load returns a draft's current state, or nil. The caller holds its lock.
//
// The row counts as long as its message is unchanged. Otherwise a mail client, a colleague or an
// earlier version has replaced or removed the message, and that counts. If the row was ahead, its
// changes are rescued first.
func (s *Store) load(ctx context.Context, a *Account, l Locator) (*Saved, error) {
	row, err := s.getRow(a, l.ID)
	if err != nil {
		return nil, err
	}
	m, err := a.findMessage(ctx, l, row)
	if err != nil {
		return nil, err
	}
	if row != nil && m != nil && isSameMessage(row.Message, m.Ref()) {
		row.Message = m.Ref() // its ID changes when the mailbox moves
		for i := range row.Draft.Files {
			row.Draft.Files[i].Message = row.Message
		}
		return row, nil
	}
	var current *Saved
	if m != nil {
		if current, err = readDraft(ctx, a.Mail, l.ID, m.ID); err != nil {
			return nil, err
		}
	}
	if row == nil {
		return current, nil
	}
	if current != nil && hasSameContent(&row.Draft, &current.Draft) { // saved again unchanged, or a crash came before the row
		for i := range row.Draft.Files {
			row.Draft.Files[i].Message, row.Draft.Files[i].Part = current.Message, current.Draft.Files[i].Part
		}
		row.Draft.Header, row.Message, row.HasUnwrittenChanges = current.Draft.Header, current.Message, false
		return row, s.putRow(ctx, a, row)
	}
	if row.HasUnwrittenChanges {
		return s.rescue(ctx, a, row, current)
	}
	return current, s.deleteRow(ctx, a, l.ID)
}

// rescue writes the changes in a row whose message is gone, and returns the state of the draft
// afterward. If another version has taken the message's place or was sent, they go to a copy.
func (s *Store) rescue(ctx context.Context, a *Account, row, current *Saved) (*Saved, error) {
	id, place := row.Draft.ID, access.ID{SharedNumber: row.Message.ID.SharedNumber}
	sent := cmp.Or(s.refuseSent(a, id), a.refuseSentCopy(ctx, Locator{ID: id, Message: place}))
	if sent != nil && !errors.Is(sent, ErrSent) {
		return nil, sent
	}
	if current == nil && sent == nil {
		missing, err := s.write(ctx, a, row, place, nil)
		if row.Missing = missing; err != nil {
			return nil, err
		}
		return row, s.putRow(ctx, a, row)
	}
	row.Draft.ID = a.copyID(id, row.Tab)
	if existing, err := s.getRow(a, row.Draft.ID); err != nil {
		return nil, err
	} else if existing == nil {
		if current != nil {
			row.Draft.Files = adoptFiles(row.Draft.Files, current)
		}
		if row.Missing, err = s.write(ctx, a, row, place, nil); err != nil {
			return nil, err
		}
		if err := s.putRow(ctx, a, row); err != nil {
			return nil, err
		}
	}
	return current, s.deleteRow(ctx, a, id)
}

// hasSameContent reports whether two drafts would be encoded alike.
func hasSameContent(a, b *Draft) bool {
	summary := func(d *Draft) string {
		return digest(d.From, FormatRecipients(ParseRecipients(d.To)), FormatRecipients(ParseRecipients(d.Cc)),
			FormatRecipients(ParseRecipients(d.Bcc)), strings.TrimSpace(d.Subject), strings.TrimSpace(d.Text), strings.TrimSpace(d.HTML))
	}
	return summary(a) == summary(b) &&
		slices.EqualFunc(a.Files, b.Files, func(x, y File) bool { return x.Name == y.Name && x.ContentID == y.ContentID })
}

// adoptFiles points files to their counterparts in a version that another client wrote, where they
// have other part numbers and keys.
func adoptFiles(files []File, other *Saved) []File {
	files, candidates := slices.Clone(files), slices.Clone(other.Draft.Files)
	for i, f := range files {
		j := slices.IndexFunc(candidates, func(c File) bool { return c.ContentID == f.ContentID && (f.IsInline() || c.Name == f.Name) })
		if j >= 0 {
			files[i].Message, files[i].Part = candidates[j].Message, candidates[j].Part
			candidates = slices.Delete(candidates, j, j+1)
		}
	}
	return files
}

// readDraft returns the state of a draft that has no row.
func readDraft(ctx context.Context, mail access.Mail, id string, message access.ID) (*Saved, error) {
	m, err := mail.Message(ctx, message)
	if err != nil {
		return nil, err
	}
	h, err := loadHeader(ctx, mail, message)
	if err != nil {
		return nil, err
	}
	c, err := content.Load(ctx, mail, m)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return draftOf(id, m, h, c)
}

func draftOf(id string, m *access.Message, h *header, c *content.Content) (*Saved, error) {
	body, err := readBody(c, m.Ref(), MaxTextBytes)
	if err == nil && len(body.HTML) > MaxTextBytes && HasFormatting(body.HTML) {
		body, err = readBody(c, m.Ref(), 0)
	}
	if err != nil {
		return nil, err
	}
	d := Draft{ID: id, To: FormatRecipients(h.to), Cc: FormatRecipients(h.cc), Bcc: FormatRecipients(h.bcc), Subject: m.Envelope.Subject,
		Text: body.Text, References: trimReferences(h.references), Files: body.Files, Header: h.other}
	if len(h.from) > 0 {
		d.From, d.FromName = h.from[0].Address, h.from[0].Name
	}
	if len(m.Envelope.InReplyTo) > 0 {
		d.InReplyTo = m.Envelope.InReplyTo[0]
	}
	switch {
	case body.IsTooLong:
		d.Files = append(body.texts, d.Files...)
	case HasFormatting(body.HTML):
		d.HTML, d.Text = body.HTML, ""
	default:
		d.IsPlain = len(body.HTML) > MaxTextBytes
	}
	d.replaceInvalidUTF8()
	// The revision depends only on the message, and is below all those that nextRevision assigns.
	revision, _ := strconv.ParseUint(digest(m.Ref().String())[:12], 16, 64)
	return &Saved{Draft: d, Revision: revision + 1, Message: m.Ref(), UnixMilli: m.Received.UnixMilli(),
		IsTextAttached: body.IsTooLong, IsSimplified: body.IsSimplified}, nil
}
