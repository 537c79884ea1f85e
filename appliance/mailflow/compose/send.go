package compose

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"

	"posthouse/mailstore/access"
)

// Outgoing is an encoded draft that is ready to be added to the outbox.
type Outgoing struct {
	// Answers is the message to mark as answered, or zero.
	Answers access.Ref
	// Forwards are the messages to mark as forwarded.
	Forwards []access.Ref
	// Snapshot is the draft's encoded state, to be passed to Store.Remove and Store.Restore later.
	Snapshot []byte
	// Content is the message, with its Bcc field. Reading it fails with a *TooLargeError if it exceeds the size limit.
	Content io.Reader
}

// MissingFilesError means that a draft cannot be sent because files have disappeared from the
// mailbox. Names lists their file names.
type MissingFilesError struct{ Names []string }

func (e *MissingFilesError) Error() string { return "attachments of the draft no longer exist" }

// Submit encodes a draft as a message for sending, and passes the message to the accept function,
// which sends or queues it. Submit holds no lock, so accept may call Store.Remove.
func (s *Store) Submit(ctx context.Context, a *Account, r *Saved, accept func(Outgoing) error) error {
	stored, err := openSources(ctx, a.Mail, r.Draft.Files)
	if err != nil {
		return err
	}
	defer stored.close()
	if err := missingFilesError(stored.missing); err != nil {
		return err
	}
	out := Outgoing{Forwards: r.Draft.forwardedMessages()}
	if out.Answers, err = a.findAnswered(ctx, r); err != nil {
		return err
	}
	snapshot := *r
	snapshot.Draft.Files = slices.Clone(stored.files)
	e := &encoder{draft: &r.Draft, date: s.d.Now(), uploads: stored.next, mayAttach: len(r.Draft.Attachments()) > 0,
		maxBytes: s.d.MaxMessageBytes()}
	numberParts(snapshot.Draft.Files, e.mayAttach)
	if out.Snapshot, err = encodeRow(&snapshot); err != nil {
		return err
	}
	return pipe(s.d.Log, e.encode, func(message io.Reader) error {
		out.Content = message
		return accept(out)
	})
}

// findAnswered returns the message that a draft answers. A draft from another client names it only by In-Reply-To.
func (a *Account) findAnswered(ctx context.Context, r *Saved) (access.Ref, error) {
	if d := &r.Draft; d.IsForward {
		return access.Ref{}, nil
	} else if d.Original.ID.UID != 0 || d.InReplyTo == "" {
		return d.Original, nil
	}
	conversation, err := a.Mail.Conversation(ctx, r.Message.ID)
	if err != nil && !isGone(err) {
		return access.Ref{}, err
	}
	for _, m := range conversation {
		if m.Envelope.MessageID == r.Draft.InReplyTo {
			return m.Ref(), nil
		}
	}
	return access.Ref{}, nil
}

// Remove deletes a submitted draft, both its autosave record and its message in Drafts, unless the
// draft has changed since. The snapshot is from Outgoing.Snapshot. The call can safely be repeated.
func (s *Store) Remove(ctx context.Context, a *Account, snapshot []byte) error {
	sent, err := decodeRow(snapshot)
	if err != nil {
		return err
	}
	id := sent.Draft.ID
	unlock, err := s.lock(ctx, a, id)
	if err != nil {
		return err
	}
	defer unlock()
	row, err := s.getRow(a, id)
	if err != nil || row != nil && row.Revision != sent.Revision {
		return err
	}
	if row == nil {
		row = sent
	} else if row.HasUnwrittenChanges {
		// The changes are in the outbox now. If the rest fails, they must not be rescued as unsent work.
		if err := s.deleteRow(ctx, a, id); err != nil {
			return err
		}
	}
	m, err := a.findMessage(ctx, Locator{ID: id}, row)
	if err == nil && m != nil && isSameMessage(m.Ref(), row.Message) {
		err = a.Mail.Delete(ctx, []access.ID{m.ID})
	}
	if err != nil && !isGone(err) {
		return err
	}
	return s.deleteRow(ctx, a, id)
}

// Restore turns a submitted message back into a draft, with a revision higher than the given one.
// The snapshot is from Outgoing.Snapshot. The call can safely be repeated, and works whether or not
// Remove has run. Each call of open must return the message from its start.
func (s *Store) Restore(ctx context.Context, a *Account, snapshot []byte, revision uint64, open func() io.Reader) error {
	r, err := decodeRow(snapshot)
	if err != nil {
		return err
	}
	unlock, err := s.lock(ctx, a, r.Draft.ID)
	if err != nil {
		return err
	}
	defer unlock()
	row, err := s.getRow(a, r.Draft.ID)
	if err != nil || row != nil && row.Revision != r.Revision {
		return err
	}
	if row != nil {
		r.Message = row.Message
	}
	// Replace what an unfinished Remove or Restore left, but not a version that another client wrote.
	place := access.ID{SharedNumber: r.Message.ID.SharedNumber}
	m, err := a.findMessage(ctx, Locator{ID: r.Draft.ID}, r)
	switch {
	case err != nil && place.SharedNumber == 0:
		return err
	case err != nil: // the shared mailbox is unreachable
		place = access.ID{}
	case m != nil && isSameMessage(m.Ref(), r.Message):
		place = m.ID
	case m != nil:
		other, err := readDraft(ctx, a.Mail, r.Draft.ID, m.ID)
		if err != nil && !errors.Is(err, ErrHeaderTooLarge) {
			return err
		}
		if other != nil && hasSameContent(&other.Draft, &r.Draft) {
			place = m.ID
		}
	}
	id, err := a.saveMessage(ctx, open(), place)
	if err != nil && place.SharedNumber != 0 { // the shared mailbox is full, or the user may no longer write there
		id, err = a.saveMessage(ctx, open(), access.ID{})
	}
	if err != nil {
		return err
	}
	a.setMessage(ctx, r, id, r.Draft.Files)
	r.Revision, r.UnixMilli, r.IsReturned = s.nextRevision(max(r.Revision, revision)), s.d.Now().UnixMilli(), true
	return s.putRow(ctx, a, r)
}

// fingerprintBits is how many low bits of a submitted revision identify the content.
const fingerprintBits = 20

// SendRevision returns the revision number to use when sending the draft. The number is higher than
// the draft's own revision and than the argument, the revision of the previous send attempt. Its low
// bits are a fingerprint of the content, by which Edit.Repeats recognizes a repeated send request
// after the draft is gone.
func (r *Saved) SendRevision(earlier uint64) uint64 {
	return (max(r.Revision, earlier)>>fingerprintBits+1)<<fingerprintBits | r.Draft.fingerprint()
}

// Repeats reports whether e is a duplicate of an earlier send request, that is, has the same
// content. The revision argument is the number that Saved.SendRevision returned for that request.
func (e *Edit) Repeats(revision uint64) bool {
	d := e.merge(nil)
	return e.Uploads == nil && revision&(1<<fingerprintBits-1) == d.fingerprint()
}

func (d *Draft) fingerprint() uint64 {
	n, _ := strconv.ParseUint(d.digest()[:fingerprintBits/4], 16, 64)
	return n
}
