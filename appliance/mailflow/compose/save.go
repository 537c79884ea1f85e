package compose

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"posthouse/mailstore/access"
)

// Edit is a request to save a draft. It holds the current content of one editor, that is, of the
// compose form in one browser tab.
type Edit struct {
	// Draft is the complete new content of the draft. Files that are not in Draft.Files are removed.
	// There, an attachment needs only its Key and Name, and an inline image only its ContentID and
	// Message. Of Draft.Header, only the Options count, and only if HasOptions is set.
	Draft      Draft
	HasOptions bool
	// Message is the ID that the draft's message had when the editor last saw it, or zero.
	Message access.ID
	// SharedNumber identifies the shared mailbox in which to store a new draft; see
	// Locator.SharedNumber. It is 0 for the user's own mailbox.
	SharedNumber uint32
	// Base is the version of the draft that this edit is based on, from Saved.Version. It is used to
	// detect conflicting changes, and is empty for a new draft. If it is empty, the Message field is then used instead.
	Base string
	// Tab is a random ID for the browser tab in which the draft is being edited. Saves from the same
	// tab never count as conflicting with each other.
	Tab string
	// Sequence increases with each request from one tab, so that a delayed request can be ignored.
	// It is 0 if the requests cannot arrive out of order.
	Sequence uint64
	// Uploads supplies new files. It may be nil.
	Uploads Uploads
	// Reason is why the draft is saved, which determines whether its message in the Drafts folder is rewritten.
	Reason Reason

	header [][]byte // the Draft.Header of a copy
}

// Reason says why a draft is saved.
type Reason int

const (
	// Autosave is a periodic save while the user types. It does not rewrite the draft's message in
	// the Drafts folder unless the files have changed.
	Autosave Reason = iota
	// Close means that the editor is closing. This save also updates the draft's message in the Drafts folder.
	Close
	// Send means that the draft is about to be sent. This save works like Autosave, but always
	// checks that no other client has changed the draft's message.
	Send
)

// Result is the outcome of Save.
type Result struct {
	*Saved
	// IsCopy is set if the draft had been changed elsewhere in the meantime. That draft is left
	// untouched, and Saved is a new draft that holds the edit.
	IsCopy bool
	// IsOutdated is set if the save request was ignored because the stored draft is newer and the request adds
	// nothing to it. Saved is then the stored draft, which the editor may not have seen.
	IsOutdated bool
	// MissingFiles lists the names of the draft's files that no longer exist in the mailbox. A
	// missing inline image is listed as "".
	MissingFiles []string
	// Refusal says why the uploaded files were rejected: it is a *TooLargeError or ErrTooManyFiles.
	// The rest of the draft was still saved. It is nil if no upload was rejected.
	Refusal error
}

// Save saves a draft with the content in e. It never overwrites changes that were made elsewhere,
// but saves a separate copy instead; see Result.IsCopy. Repeating a call has no further effect.
func (s *Store) Save(ctx context.Context, a *Account, e Edit) (*Result, error) {
	if !IsValidID(e.Draft.ID) || !IsValidID(e.Tab) {
		return nil, ErrNotFound
	}
	e.Draft.replaceInvalidUTF8()
	if len(e.Draft.Text)+len(e.Draft.HTML) > MaxTextBytes {
		return nil, ErrTextTooLong
	}
	unlock, err := s.lock(ctx, a, e.Draft.ID)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if row, err := s.getRow(a, a.copyID(e.Draft.ID, e.Tab)); err != nil {
		return nil, err
	} else if row != nil { // the tab has not learned of its copy yet
		return s.saveCopy(ctx, a, e, nil)
	}
	if err := s.refuseSent(a, e.Draft.ID); err != nil {
		return nil, err
	}
	current, err := s.getRow(a, e.Draft.ID)
	if err != nil {
		return nil, err
	}
	isTyping := false
	if current != nil && current.Tab == e.Tab {
		if e.Sequence != 0 && e.Sequence < current.Sequence {
			return &Result{Saved: current, IsOutdated: true}, nil
		}
		next := e.merge(current)
		isTyping = current.HasUnwrittenChanges && e.Reason == Autosave && e.Uploads == nil && hasSameFiles(next.Files, current.Draft.Files)
	}
	l := Locator{e.Draft.ID, e.Message, e.SharedNumber}
	if !isTyping {
		if current, err = s.load(ctx, a, l); err != nil {
			return nil, err
		}
	}
	if current == nil && e.Message != (access.ID{}) {
		if err := a.refuseSentCopy(ctx, l); err != nil {
			return nil, err
		}
	}
	if current == nil || e.isBasedOn(current) {
		return s.apply(ctx, a, e, current)
	}
	next := e.merge(current)
	_, baseDigest := parseVersion(e.Base)
	switch isSame := next.digest() == current.Draft.digest(); {
	case e.Uploads != nil:
	case isSame && current.IsReturned && current.Tab == e.Tab: // a late repeat of the request that sent it
		return &Result{Saved: current, IsOutdated: true}, nil
	case isSame:
		return s.apply(ctx, a, e, current)
	case current.Tab == "" && hasSameContent(&next, &current.Draft): // a crash came between this edit's message and its row
		return s.apply(ctx, a, e, current)
	case next.digest() == baseDigest && e.Reason != Send: // a stale tab without changes of its own
		return &Result{Saved: current, IsOutdated: true}, nil
	}
	return s.saveCopy(ctx, a, e, current)
}

// isBasedOn reports whether the editor has seen, or itself made, all changes in the current state.
func (e *Edit) isBasedOn(current *Saved) bool {
	if current.Tab == e.Tab {
		return !current.IsReturned
	}
	if e.Base == "" {
		return e.Message == current.Message.ID && !current.HasUnwrittenChanges
	}
	revision, _ := parseVersion(e.Base)
	return revision == current.Revision
}

// merge returns the edit's draft, completed with what only the current state knows. That may be nil.
func (e *Edit) merge(current *Saved) Draft {
	d, known := e.Draft, []File(nil)
	if d.Header = e.header; current != nil {
		d.Header, known = current.Draft.Header, current.Draft.Files
	}
	if e.HasOptions {
		d.SetOptions(e.Draft.Options())
	}
	d.Files = nil
	for _, f := range e.Draft.Files {
		if i := slices.IndexFunc(known, f.isSame); i >= 0 {
			f = known[i]
		} else if f.Part == "" {
			if !f.IsInline() {
				message, part, _ := strings.Cut(f.Key, "/")
				f.Message, _ = access.ParseRef(message)
				f.Part = part
			}
			if f.Message.ID == d.Original.ID { // it may have been archived since the form was opened
				f.Message = d.Original
			}
		}
		if !slices.ContainsFunc(d.Files, f.isSame) {
			d.Files = append(d.Files, f)
		}
	}
	if d.HTML == "" {
		d.attachImages()
	}
	return d
}

func hasSameFiles(a, b []File) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(f File) bool { return !slices.ContainsFunc(b, f.isSame) })
}

// SaveAfterSending stores an edit that Save has refused with ErrSent as a separate draft. It returns ErrSent too if the edit
// has no changes of its own, or is what was sent. sentRevision is as in Edit.Repeats.
func (s *Store) SaveAfterSending(ctx context.Context, a *Account, e Edit, sentRevision uint64) (*Result, error) {
	_, baseDigest := parseVersion(e.Base)
	next := e.merge(nil)
	if e.Repeats(sentRevision) || e.Uploads == nil && next.digest() == baseDigest {
		return nil, ErrSent
	}
	return s.saveCopy(ctx, a, e, nil)
}

// saveCopy stores the edit of a stale tab as a separate draft. The newer state may be nil.
func (s *Store) saveCopy(ctx context.Context, a *Account, e Edit, newer *Saved) (*Result, error) {
	if newer != nil {
		e.Draft = e.merge(newer)
		if newer.Tab == "" {
			e.Draft.Files = adoptFiles(e.Draft.Files, newer)
		}
		e.SharedNumber = newer.Message.ID.SharedNumber
	}
	e.Draft.ID, e.Message = a.copyID(e.Draft.ID, e.Tab), access.ID{}
	e.header = e.Draft.Header
	result, err := s.Save(ctx, a, e)
	if err != nil {
		return nil, err
	}
	result.IsCopy = true
	return result, nil
}

// apply makes an edit the draft's new state. The current one may be nil. The caller holds the lock.
func (s *Store) apply(ctx context.Context, a *Account, e Edit, current *Saved) (*Result, error) {
	if len(e.Draft.Files) > MaxFiles {
		return nil, ErrTooManyFiles
	}
	next := &Saved{Draft: e.merge(current), Tab: e.Tab, Sequence: e.Sequence, UnixMilli: s.d.Now().UnixMilli(), HasUnwrittenChanges: true}
	result := &Result{Saved: next}
	place, needsMessage := access.ID{SharedNumber: e.SharedNumber}, true
	if current == nil {
		next.Revision = s.nextRevision(0)
	} else {
		next.Revision, next.Message, next.Replaced = s.nextRevision(current.Revision), current.Message, current.Replaced
		place, needsMessage = current.Message.ID, e.Uploads != nil || !hasSameFiles(next.Draft.Files, current.Draft.Files)
		result.MissingFiles = current.Missing
		if !needsMessage && next.Draft.digest() == current.Draft.digest() {
			next.Revision, next.HasUnwrittenChanges = current.Revision, current.HasUnwrittenChanges
			if current.Tab != e.Tab && e.Reason != Send { // the tab that made the last change may still retry it
				next.Tab, next.Sequence, next.IsReturned = current.Tab, current.Sequence, current.IsReturned
			}
		}
		if !needsMessage {
			next.Draft.Files = current.Draft.Files // in the order of the message
		}
	}
	if _, err := encodeRow(next); err != nil {
		return nil, err
	}
	if needsMessage || next.HasUnwrittenChanges && e.Reason == Close {
		// After a crash between the two writes, an older row would look like a conflict with the new message.
		if !needsMessage && next.Revision != current.Revision {
			if err := s.putRow(ctx, a, next); err != nil {
				return nil, err
			}
		}
		missing, err := s.write(ctx, a, next, place, e.Uploads)
		if _, isTooLarge := errors.AsType[*TooLargeError](err); e.Uploads != nil && (isTooLarge || errors.Is(err, ErrTooManyFiles)) {
			result.Refusal = err
			missing, err = s.write(ctx, a, next, place, nil)
		}
		if err != nil {
			return nil, err
		}
		result.MissingFiles = slices.Concat(result.MissingFiles, missing)
	}
	return result, s.putRow(ctx, a, next)
}

// attachImages turns inline images into attachments.
func (d *Draft) attachImages() {
	for i, f := range d.Files {
		if f.IsInline() {
			d.Files[i].Key = cmp.Or(f.Key, ContentURL(f.ContentID))
			d.Files[i].ContentID, d.Files[i].findImage = "", f.ContentID
		}
	}
}
