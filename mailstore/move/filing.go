package move

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"posthouse/mailstore"
	"posthouse/transport"
)

// Filing is what users did at a former home to messages that the new home has too: flag changes, moves, copies and deletions.
// This file has the former home's side, and refile.go the other. The former home describes its state, not the steps that led
// to it, because a move leaves no trace of its source.

// Filing counts the messages that the new home has changed to match the former home, in all attempts of a handover.
type Filing struct {
	// Trashed messages were moved to Trash. Refiled ones got other flags or folders.
	Refiled int `cbor:"1,keyasint,omitempty"`
	Trashed int `cbor:"2,keyasint,omitempty"`
}

// filingBatch is a part of the description. Across all batches, the ranges of each list ascend by folder and UID.
type filingBatch struct {
	// Gone has the UIDs that were expunged, and Flagged those whose flags have changed.
	Gone    []uidRange `cbor:"1,keyasint,omitempty"`
	Flagged []uidRange `cbor:"2,keyasint,omitempty"`
	// Placed has the messages under UIDs that the replica never had.
	Placed []placement `cbor:"3,keyasint,omitempty"`
	IsLast bool        `cbor:"4,keyasint,omitempty"`
}

func (b *filingBatch) len() int { return len(b.Gone) + len(b.Flagged) + len(b.Placed) }

// filingBatchEntries is small enough that neither end is silent for long while it reads the messages of a batch.
const filingBatchEntries = 1024

type uidRange struct {
	Folder uint32           `cbor:"1,keyasint"`
	First  mailstore.UID    `cbor:"2,keyasint"`
	Last   mailstore.UID    `cbor:"3,keyasint"`
	Flags  []mailstore.Flag `cbor:"4,keyasint,omitempty"`
}

// placement is a copy of a message in a folder. With Folder 0, it is a deleted message, and has only an ID.
type placement struct {
	Folder   uint32           `cbor:"1,keyasint,omitempty"`
	Flags    []mailstore.Flag `cbor:"2,keyasint,omitempty"`
	Received int64            `cbor:"3,keyasint,omitempty"` // Unix seconds
	Size     int64            `cbor:"4,keyasint,omitempty"`
	Sum      uint64           `cbor:"5,keyasint,omitempty"` // see shortSum
	// ID is set for a delivery that the replica may have lacked. If it was resent to the new home, its bytes differ there.
	ID *transport.MessageID `cbor:"6,keyasint,omitempty"`
}

// filingAnswer answers each batch. It extends answer.
type filingAnswer struct {
	Error string `cbor:"1,keyasint,omitempty"`
	// Done ends the description. It comes before the last batch if an earlier attempt has applied everything.
	Done *Filing `cbor:"2,keyasint,omitempty"`
}

// shortSum returns the start of a message's SHA-256, which tells apart messages of one date and size. It is 0 if the message
// is unreadable.
func shortSum(f *mailstore.Folder, uid mailstore.UID) uint64 { return shortSumOf(f.Message(uid)) }

func shortSumOf(m *mailstore.Message, err error) uint64 {
	if err != nil {
		return 0
	}
	sum, err := mailstore.Sum(m.Body)
	if err != nil {
		return 0
	}
	return binary.BigEndian.Uint64(sum[:])
}

// filingSender describes the changes since a baseline. It reads only the messages that have new UIDs.
type filingSender struct {
	c      *Conn
	base   Baseline
	isSent map[uint64]bool // the records of messages that the new home has just received with their folders and flags
	batch  filingBatch
	done   *Filing
}

var errFilingDone = errors.New("the new home needs no more of the filing")

func (s *filingSender) run(ctx context.Context, mb *mailstore.Mailbox, folders []mailstore.FolderState) (*Filing, error) {
	err := s.describe(ctx, mb, folders)
	if err == nil {
		s.batch.IsLast = true
		err = s.flush(ctx)
	}
	switch {
	case errors.Is(err, errFilingDone):
		return s.done, nil
	case err == nil:
		return nil, errors.New("the new home did not confirm the flag changes, moves and deletions")
	}
	return nil, err
}

func (s *filingSender) describe(ctx context.Context, mb *mailstore.Mailbox, folders []mailstore.FolderState) error {
	for _, was := range s.base.Position.Folders {
		gone, err := findGone(mb, was.ID, s.base.completeUpTo(was.ID))
		if err != nil {
			return err
		}
		for _, r := range gone {
			if r.First >= was.UIDNext {
				break
			}
			s.batch.Gone = append(s.batch.Gone, uidRange{Folder: was.ID, First: r.First, Last: r.Last})
			if err := s.flushIfFull(ctx); err != nil {
				return err
			}
		}
	}

	for _, x := range folders {
		if x.ModSeq == s.base.completeUpTo(x.ID) {
			continue
		}
		if err := s.describeFolder(ctx, mb, x.ID); err != nil {
			return err
		}
	}

	deleted, err := mb.Deleted()
	if err != nil {
		return err
	}
	for _, x := range deleted {
		if id := s.recentDelivery(x.Record(), x.Origin); id != nil {
			s.batch.Placed = append(s.batch.Placed, placement{ID: id})
		}
		if err := s.flushIfFull(ctx); err != nil {
			return err
		}
	}
	return nil
}

// findGone returns ascending ranges with the UIDs that have left a folder after a mod-sequence, and none that it still has.
func findGone(mb *mailstore.Mailbox, id uint32, since mailstore.ModSeq) ([]mailstore.UIDRange, error) {
	f, err := mb.Numbered(id)
	if errors.Is(err, mailstore.ErrNoFolder) {
		return []mailstore.UIDRange{{First: 1, Last: math.MaxUint32}}, nil
	} else if err != nil {
		return nil, err
	}
	gone, isKnown, err := f.ExpungedSince(since)
	if err != nil || isKnown {
		return gone, err
	}

	_, infos, err := f.List()
	next := mailstore.UID(1)
	for _, info := range infos {
		if info.UID > next {
			gone = append(gone, mailstore.UIDRange{First: next, Last: info.UID - 1})
		}
		next = info.UID + 1
	}
	return append(gone, mailstore.UIDRange{First: next, Last: math.MaxUint32}), err
}

// describeFolder adds the messages of a folder that have other flags or a new UID.
func (s *filingSender) describeFolder(ctx context.Context, mb *mailstore.Mailbox, id uint32) error {
	f, err := mb.Numbered(id)
	if err != nil {
		return err
	}
	_, infos, err := f.List()
	if err != nil {
		return err
	}

	uidNext := s.base.Position.Folder(id).UIDNext
	since := s.base.completeUpTo(id)
	for i := 0; i < len(infos); i++ {
		switch info := infos[i]; {
		case info.UID >= uidNext && !s.isSent[info.Record]:
			s.batch.Placed = append(s.batch.Placed, placement{
				Folder:   id,
				Flags:    info.Flags,
				Received: info.Received.Unix(),
				Size:     info.Size,
				Sum:      shortSum(f, info.UID),
				ID:       s.recentDelivery(info.Record, func() (mailstore.Origin, error) { return f.Origin(info.UID) }),
			})
		case info.UID < uidNext && info.ModSeq > since:
			for i+1 < len(infos) && infos[i+1].UID < uidNext && slices.Equal(infos[i+1].Flags, info.Flags) && infos[i+1].ModSeq > since {
				i++
			}
			s.batch.Flagged = append(s.batch.Flagged, uidRange{Folder: id, First: info.UID, Last: infos[i].UID, Flags: info.Flags})
		}
		if err := s.flushIfFull(ctx); err != nil {
			return err
		}
	}
	return nil
}

// recentDelivery returns placement.ID for the message in a record.
func (s *filingSender) recentDelivery(record uint64, readOrigin func() (mailstore.Origin, error)) *transport.MessageID {
	if record <= s.base.Position.Record {
		return nil
	}
	origin, err := readOrigin()
	if err != nil || !origin.IsDelivery { // offering the message has reported the error
		return nil
	}
	return &origin.ID
}

func (s *filingSender) flushIfFull(ctx context.Context) error {
	if s.batch.len() < filingBatchEntries {
		return nil
	}
	return s.flush(ctx)
}

// flush sends the batch. It returns errFilingDone once the new home has applied everything.
func (s *filingSender) flush(ctx context.Context) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := s.c.Write(&s.batch); err != nil {
		return err
	}
	s.batch = filingBatch{}

	var a filingAnswer
	if err := s.c.Read(&a); err != nil {
		return err
	}
	if a.Error != "" {
		return &Refusal{a.Error}
	}
	s.done = a.Done
	if s.done != nil {
		return errFilingDone
	}
	return nil
}
