package access

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/transport"
)

// pendingMove describes a move of messages between two mailboxes. It is stored as CBOR until the
// move has ended; see Transfers.
type pendingMove struct {
	User   mesh.ID        `cbor:"1,keyasint"`
	From   mesh.MailboxID `cbor:"2,keyasint"`
	To     mesh.MailboxID `cbor:"3,keyasint"`
	IDs    []byte         `cbor:"4,keyasint"` // for each message, ID.Folder and ID.UID as big-endian uint32
	Folder string         `cbor:"5,keyasint"`
	// UIDValidity and ModSeq are those of the destination folder before the move, or zero if the folder
	// did not exist. Only messages that were added later can be copies.
	UIDValidity uint32           `cbor:"6,keyasint,omitempty"`
	ModSeq      mailstore.ModSeq `cbor:"7,keyasint,omitempty"`
	Started     int64            `cbor:"8,keyasint"` // Unix seconds
	// Copied lists the last batch that was recorded before its originals were deleted, each original followed by its
	// copy, in the format of IDs. No message up to LastUID in the folder of these copies is the copy of another original.
	// Without them, the copy of a message that was moved would pass for that of an identical one that was not.
	Copied  []byte        `cbor:"9,keyasint,omitempty"`
	LastUID mailstore.UID `cbor:"10,keyasint,omitempty"`
}

const packedIDBytes = 8

func packIDs(ids []ID) (packed []byte) {
	for _, id := range ids {
		packed = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(packed, id.Folder), uint32(id.UID))
	}
	return packed
}

func (p *pendingMove) messageIDs() []ID { return unpackIDs(p.IDs) }

func unpackIDs(packed []byte) (ids []ID) {
	for b := packed; len(b) >= packedIDBytes; b = b[packedIDBytes:] {
		ids = append(ids, ID{Folder: binary.BigEndian.Uint32(b), UID: mailstore.UID(binary.BigEndian.Uint32(b[4:]))})
	}
	return ids
}

// setCopied notes a batch of copies, which is not empty.
func (p *pendingMove) setCopied(originals, copies []ID) {
	if earlier := unpackIDs(p.Copied); len(earlier) < 2 || earlier[1].Folder != copies[0].Folder {
		p.LastUID = 0
	}
	p.Copied = nil
	for i, id := range copies {
		p.Copied, p.LastUID = append(p.Copied, packIDs([]ID{originals[i], id})...), max(p.LastUID, id.UID)
	}
}

// moveRecorder stores the progress of a move. Both functions are nil for a move that is not recorded.
type moveRecorder struct {
	begin  func() error                       // as for copyBatch
	copied func(originals, copies []ID) error // called before originals are deleted, unless they are the last
}

// isRefusal reports whether err is a definite response that a retry would not change. After any other
// error, such as a lost connection, the request may or may not have taken effect.
func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{ErrForbidden, ErrEmptyMessage, errUnsupported, mailstore.ErrNoFolder, mailstore.ErrName,
		mailstore.ErrQuota, mailstore.ErrTooMany, transport.ErrNoSpace}, func(refusal error) bool { return errors.Is(err, refusal) })
}

// moveMessages moves messages in batches and returns the IDs of the moved messages. If ended is false, some
// messages may be in both mailboxes.
func moveMessages(ctx context.Context, from, to Mail, ids []ID, folder string, r moveRecorder) (moved []ID, ended bool, err error) {
	for len(ids) > 0 {
		b, err := copyBatch(ctx, from, to, ids, folder, r.begin)
		if r.copied != nil && len(b.copies) > 0 && (len(b.rest) > 0 || err != nil) && !isRefusal(err) {
			if err := r.copied(b.originals, b.copies); err != nil {
				return moved, false, err
			}
		}
		copies, ended, err := finishBatch(ctx, from, to, b.originals, b.copies, err)
		if moved, ids = append(moved, copies...), b.rest; err != nil {
			return moved, ended, err
		}
	}
	return moved, true, nil
}

// finishBatch deletes the originals of the copies that were made before copying ended with copyErr, which may be nil.
// If either mailbox refuses, it deletes the copies instead.
func finishBatch(ctx context.Context, from, to Mail, originals, copies []ID, copyErr error) (moved []ID, ended bool, err error) {
	err = copyErr
	if len(copies) == 0 {
		return nil, err == nil || isRefusal(err), err
	}
	if !isRefusal(err) {
		deleteErr := from.Delete(ctx, originals)
		if deleteErr == nil {
			return copies, err == nil, err
		}
		if !errors.Is(deleteErr, ErrForbidden) {
			return nil, false, deleteErr // the copies must stay, because some originals may be gone
		}
		if err != nil {
			return nil, false, err // the failed request may have made more copies
		}
		err = deleteErr
	}
	undoErr := to.Delete(context.WithoutCancel(ctx), copies)
	return nil, undoErr == nil || isRefusal(undoErr), errors.Join(err, undoErr)
}

// findCopies returns the copies that an interrupted move made of messages that are still at the
// source, keyed by original. If the destination folder was renamed, it updates p.Folder.
func (p *pendingMove) findCopies(ctx context.Context, from, to Mail) (map[ID]ID, error) {
	// Batches are moved in order, so only the first messages that are still at the source can have copies.
	var originals []Message
	for batch := range slices.Chunk(p.messageIDs(), batchSize) {
		messages, err := from.Messages(ctx, batch)
		if err != nil {
			return nil, err
		}
		if originals = append(originals, messages...); len(originals) >= batchSize {
			originals = originals[:batchSize]
			break
		}
	}
	if len(originals) == 0 {
		return nil, nil
	}
	added, err := p.addedMessages(ctx, to)
	if err != nil {
		return nil, err
	}
	copies, recorded := map[ID]ID{}, map[ID]ID{}
	var last ID
	for pairs := unpackIDs(p.Copied); len(pairs) >= 2; pairs = pairs[2:] {
		recorded[pairs[0]], last = pairs[1], ID{Folder: pairs[1].Folder, UID: p.LastUID}
	}
	for _, original := range originals {
		for i, candidate := range added {
			if candidate.Size != original.Size || !candidate.Received.Equal(original.Received) {
				continue
			}
			if id := candidate.ID; id.Folder == last.Folder && id.UID <= last.UID && id != recorded[original.ID] {
				continue
			}
			isCopy, err := haveSameContent(ctx, from, to, &original, &candidate)
			if err != nil {
				return nil, err
			}
			if isCopy {
				copies[original.ID] = candidate.ID
				added = slices.Delete(added, i, i+1)
				break
			}
		}
	}
	return copies, nil
}

// addedMessages returns the messages that were added to the destination folder since the move began.
func (p *pendingMove) addedMessages(ctx context.Context, to Mail) (added []Message, err error) {
	folders, err := to.Folders(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(folders, func(f Folder) bool { return f.UIDValidity == p.UIDValidity }); i >= 0 && p.UIDValidity != 0 {
		p.Folder = folders[i].Name
	}
	changes, err := to.Changes(ctx, p.Folder, p.ModSeq)
	if errors.Is(err, mailstore.ErrNoFolder) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	const pageSize = 500
	for ids := range slices.Chunk(changes.New, pageSize) {
		page, err := to.Messages(ctx, ids)
		if err != nil {
			return nil, err
		}
		added = append(added, page...)
	}
	return added, nil
}

func haveSameContent(ctx context.Context, from, to Mail, original, candidate *Message) (bool, error) {
	if !original.StableID.IsZero() && !candidate.StableID.IsZero() { // saves a round trip for each message
		return original.StableID == candidate.StableID, nil
	}
	a, err := contentHash(ctx, from, original.ID)
	if err != nil {
		return false, err
	}
	b, err := contentHash(ctx, to, candidate.ID)
	return err == nil && a == b, err
}

func contentHash(ctx context.Context, mail Mail, id ID) (sum [sha256.Size]byte, err error) {
	content, err := mail.Open(ctx, id, "")
	if err != nil {
		return sum, err
	}
	defer content.Close()
	h := sha256.New()
	if _, err := io.Copy(h, content); err != nil {
		return sum, fmt.Errorf("read message %s: %w", id, err)
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}
