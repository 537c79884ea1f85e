package mailstore

import (
	"context"
	"encoding/binary"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/mesh/panics"
)

// The former home of a mailbox may go on assigning numbers after its replica's last round. A replica
// that becomes the live mailbox skips this many.
const (
	uidJump     = 1 << 20
	modSeqJump  = 1 << 32
	counterJump = 1 << 12
)

// Extent returns what a replica at a position has seen. That is more than the position if a round was
// interrupted.
func (mb *Mailbox) Extent(p Position) (Position, error) {
	p.Folders = slices.Clone(p.Folders)
	mb.mu.Lock()
	p.Counter = max(p.Counter, mb.counter)
	folders := mb.sortedFolders()
	mb.mu.Unlock()
	for _, f := range folders {
		if err := f.lockLoaded(); err != nil {
			return p, err
		}
		x := p.Folder(f.id)
		if x.ModSeq = max(x.ModSeq, f.mod); len(f.msgs) > 0 {
			x.UIDNext = max(x.UIDNext, f.msgs[len(f.msgs)-1].uid+1)
		}
		mb.mu.Unlock()
		p.set(x)
	}
	return p, nil
}

// JumpAhead prepares a replica with the given Extent to become the live mailbox. UIDs and folder IDs
// continue far beyond any that the former home can have assigned. Every message gets a new mod-sequence
// and all expunges are forgotten, so a client that saw changes which the replica lacks receives all
// flags and all missing UIDs (RFC 7162 section 3.2.6). It works on a held mailbox, and is idempotent.
func (mb *Mailbox) JumpAhead(ctx context.Context, extent *Position) error {
	defer panics.Abort()
	folders, err := mb.jumpCounters(ctx, extent)
	if err != nil {
		return err
	}
	var entries []log.Entry
	for _, f := range folders {
		if err := f.lockLoaded(); err != nil {
			return err
		}
		var uids []UID
		for i := range f.msgs {
			if f.msgs[i].mod < f.forgottenUpTo {
				uids = append(uids, f.msgs[i].uid)
			}
		}
		for part := range slices.Chunk(uids, perRecord) {
			entries = append(entries, log.Entry{Kind: log.KindFlags, Meta: encode(&flagsRecord{Version: recordVersion, Mailbox: mb.id,
				Folder: f.id, ModSeq: f.forgottenUpTo, Op: FlagsAdd, UIDs: packUIDs(part), Exact: true})})
		}
		f.recent, f.base = nil, f.mod // updates did not arrive in the order of their mod-sequences
		mb.mu.Unlock()
	}
	if len(entries) == 0 {
		return nil
	}
	mb.mu.Lock()
	return mb.write(ctx, entries, noEffects(len(entries)))
}

// IsUntouched reports whether a message is still as JumpAhead with the extent p has left it in a folder.
func (p *Position) IsUntouched(folder uint32, m *Info) bool {
	from := p.Folder(folder)
	return m.UID < from.UIDNext && m.ModSeq == from.ModSeq+modSeqJump
}

// HadDeleted reports whether a message was already deleted when JumpAhead was called with the extent p.
func (p *Position) HadDeleted(d *DeletedMessage) bool {
	folder := binary.BigEndian.Uint32([]byte(d.Key[4:8])) // see deletedKey
	i, ok := p.find(folder)
	if !ok {
		return folder <= p.Counter
	}
	return d.Info.UID < p.Folders[i].UIDNext && d.mod <= p.Folders[i].ModSeq
}

// Behind returns the folders whose mod-sequence at p is lower than in its Extent. An interrupted round adds messages first,
// so the replica may lack earlier flag changes and expunges there.
func (p *Position) Behind(extent *Position) (folders []FolderPosition) {
	for _, x := range extent.Folders {
		if from := p.Folder(x.ID); from.ModSeq < x.ModSeq {
			folders = append(folders, from)
		}
	}
	return folders
}

// jumpCounters advances the counters beyond an extent, and returns the folders.
func (mb *Mailbox) jumpCounters(ctx context.Context, extent *Position) (folders []*Folder, err error) {
	err = mb.reshape(ctx, mb.write, func() ([]log.Entry, []*recordEffect, error) {
		// The limits keep half of each range for later use; some clients treat UIDs as signed.
		r := folderRecord{Op: opShape, Counter: min(extent.Counter+counterJump, renewStep/2), Subscribed: sortedNames(mb.subscribed)}
		folders = mb.sortedFolders()
		for _, f := range folders {
			x := shapedFolder{ID: f.id, Name: f.name, Use: f.use}
			if i, ok := extent.find(f.id); ok {
				from := extent.Folders[i]
				x.UIDNext, x.ModSeq = UID(max(uint64(from.UIDNext), min(uint64(from.UIDNext)+uidJump, 1<<30))), from.ModSeq+modSeqJump
				f.nextUID = max(f.nextUID, x.UIDNext) // for changes that are logged before this record is applied
				f.nextMod = max(f.nextMod, x.ModSeq+1)
			}
			r.All = append(r.All, x)
		}
		return []log.Entry{mb.folderEntry(r)}, noEffects(1), nil
	})
	return folders, err
}

// SkipTakeoverUIDs makes new UIDs continue beyond those of a replica that took over at the position and was then abandoned.
// Otherwise a client of that replica that looks only above its highest UID would see no new mail. The mailbox may be in use.
// It is idempotent.
func (mb *Mailbox) SkipTakeoverUIDs(ctx context.Context, p *Position) error {
	return mb.changeFolders(ctx, func() ([]log.Entry, []*recordEffect, error) {
		r := folderRecord{Op: opShape, Subscribed: sortedNames(mb.subscribed)}
		for _, f := range mb.sortedFolders() {
			x := shapedFolder{ID: f.id, Name: f.name, Use: f.use}
			if i, ok := p.find(f.id); ok {
				x.UIDNext = UID(min(uint64(p.Folders[i].UIDNext)+2*uidJump, 1<<30))
				f.nextUID = max(f.nextUID, x.UIDNext) // for messages that are logged before this record is applied
			}
			r.All = append(r.All, x)
		}
		return []log.Entry{mb.folderEntry(r)}, noEffects(1), nil
	})
}

// RaiseEpoch gives the folders of a replica the UIDVALIDITYs of an epoch, unless theirs are higher. It works on a held mailbox.
func (mb *Mailbox) RaiseEpoch(ctx context.Context, epoch uint32) error {
	if mb.Epoch() >= epoch {
		return nil
	}
	return mb.reshape(ctx, mb.write, func() ([]log.Entry, []*recordEffect, error) {
		r := folderRecord{Op: opShape, Subscribed: sortedNames(mb.subscribed), Base: new(epoch - mb.s.epoch.Load())}
		for _, f := range mb.sortedFolders() {
			r.All = append(r.All, shapedFolder{ID: f.id, Name: f.name, Use: f.use})
		}
		return []log.Entry{mb.folderEntry(r)}, noEffects(1), nil
	})
}
