package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/mailstore"
	"posthouse/transport"
)

// After a failover, the former home hands over what the replica lacked. This file is the former home's side,
// and newhome.go the other. The former home sends a handoverPlan, then offers messages in batches and sends
// those that the new home requests, then the filing (filing.go), and finally the rows. An interrupted handover starts again.

// Baseline describes what the replica had when it became the live mailbox.
type Baseline struct {
	Position mailstore.Position
	// AsOf is a time before which the replica had every change.
	AsOf time.Time
	// HasForked reports that the replica is from another history of this node's disk, whatever the position says.
	HasForked bool
	// Behind has the folders in which the replica had every change only up to a lower mod-sequence than in Position.
	Behind []mailstore.FolderPosition
	// AcceptsFiling is the new home's Handover.AcceptsFiling.
	AcceptsFiling bool
}

// completeUpTo returns the mod-sequence up to which the replica had every change of a folder.
func (b *Baseline) completeUpTo(folder uint32) mailstore.ModSeq {
	if i := slices.IndexFunc(b.Behind, func(f mailstore.FolderPosition) bool { return f.ID == folder }); i >= 0 {
		return b.Behind[i].ModSeq
	}
	return b.Position.Folder(folder).ModSeq
}

type handoverPlan struct {
	// IsDiverged means that the former home's mailbox does not continue the baseline, as after a restore.
	// Its UIDs, folder IDs and revisions then say nothing about the replica.
	IsDiverged bool             `cbor:"1,keyasint,omitempty"`
	Folders    []handoverFolder `cbor:"2,keyasint"`
	// HasFiling means that filingBatches follow the messages.
	HasFiling bool `cbor:"3,keyasint,omitempty"`
}

type handoverFolder struct {
	ID   uint32               `cbor:"1,keyasint"`
	Name string               `cbor:"2,keyasint"`
	Use  mailstore.SpecialUse `cbor:"3,keyasint,omitempty"`
}

// handoverBatch offers messages. An empty one ends the offers.
type handoverBatch struct {
	Messages []handoverMessage `cbor:"1,keyasint,omitempty"`
}

type handoverMessage struct {
	ID       transport.MessageID `cbor:"1,keyasint"` // see mailstore.Origin
	Received int64               `cbor:"2,keyasint"` // Unix seconds
	Size     int64               `cbor:"3,keyasint"`
	Sum      [32]byte            `cbor:"4,keyasint"` // SHA-256
	Flags    []mailstore.Flag    `cbor:"5,keyasint,omitempty"`
	// Folders holds the IDs of the folders that have the message. Without any, it becomes recoverable deleted mail.
	Folders []uint32 `cbor:"6,keyasint,omitempty"`
}

// idMemory is how far back a mailbox certainly remembers its deliveries.
const idMemory = 90 * 24 * time.Hour

// candidate is a message that the replica may lack, with its copies.
type candidate struct {
	info    mailstore.Info
	folders []uint32 // none for a deleted message
	open    func() (*mailstore.Message, error)
	origin  func() (mailstore.Origin, error)

	folderName string // of the first copy
}

// HandOver sends what a mailbox has beyond the baseline. The mailbox must not change meanwhile. HandOver returns
// nil when everything is on disk at the new home, or a *DamageError if everything else is. The Filing is nil
// if the new home accepts none or the mailbox has diverged.
func HandOver(ctx context.Context, d Deps, c *Conn, mb *mailstore.Mailbox, base Baseline, progress Progress) (*Filing, error) {
	state, err := mb.State()
	if err != nil {
		return nil, err
	}
	plan := handoverPlan{IsDiverged: base.HasForked || !Continues(state, &base.Position)}
	plan.HasFiling = base.AcceptsFiling && !plan.IsDiverged
	for _, f := range state.Folders {
		plan.Folders = append(plan.Folders, handoverFolder{ID: f.ID, Name: f.Name, Use: f.Use})
	}
	candidates, err := findCandidates(mb, &plan, &base.Position)
	if err != nil {
		return nil, err
	}
	if err := c.Write(&plan); err != nil {
		return nil, err
	}

	isSent := map[uint64]bool{} // by record
	var unreadable error        // the other messages are still handed over
	var damage DamageError
	sent, done, total := 0, int64(0), int64(0)
	for _, x := range candidates {
		total += x.info.Size
	}
	for len(candidates) > 0 {
		var batch handoverBatch
		var messages []*mailstore.Message
		for size := int64(0); len(candidates) > 0 && len(messages) < batchMessages && size < batchBytes; candidates = candidates[1:] {
			if err := context.Cause(ctx); err != nil {
				return nil, err
			}
			x := candidates[0]
			done += x.info.Size
			offer, message, err := x.describe(base, plan.IsDiverged)
			// A deleted message that compaction has removed is not recoverable here either.
			if err != nil && len(x.folders) > 0 && !damage.note(err, x.folderName, &x.info) {
				unreadable = cmp.Or(unreadable, err)
			}
			if message != nil {
				batch.Messages, messages = append(batch.Messages, offer), append(messages, message)
				size += offer.Size
			}
		}
		requested, err := sendRequested(c, &batch, messages)
		if err != nil {
			return nil, err
		}
		for _, i := range requested {
			isSent[messages[i].Info.Record] = true
		}
		sent += len(requested)
		progress(sent, done, total)
	}
	if err := c.Write(&handoverBatch{}); err != nil {
		return nil, err
	}

	var filing *Filing
	if plan.HasFiling {
		sender := filingSender{c: c, base: base, isSent: isSent}
		filing, err = sender.run(ctx, mb, state.Folders)
		if err != nil {
			return nil, err
		}
	}
	return filing, cmp.Or(d.sendRows(c, d.RowPrefixes(mb.ID())), unreadable, damage.orNil())
}

// Continues reports whether a mailbox is at the position or has grown from it. Comparing the counters also
// reveals most old disk images that were started without being detected.
func Continues(state *mailstore.State, p *mailstore.Position) bool {
	if state.Epoch != p.Epoch || state.Counter < p.Counter {
		return false
	}
	return !slices.ContainsFunc(state.Folders, func(f mailstore.FolderState) bool {
		was := p.Folder(f.ID)
		return f.UIDNext < was.UIDNext || f.ModSeq < was.ModSeq
	})
}

// findCandidates returns the messages to offer, in the order in which they were stored. A message that was only
// moved, copied or recovered has a new UID but an old record.
func findCandidates(mb *mailstore.Mailbox, plan *handoverPlan, p *mailstore.Position) ([]*candidate, error) {
	byRecord := map[uint64]*candidate{}
	for _, x := range plan.Folders {
		f, err := mb.Numbered(x.ID)
		if err != nil {
			return nil, err
		}
		_, infos, err := f.List()
		if err != nil {
			return nil, err
		}
		uidNext := p.Folder(x.ID).UIDNext
		for _, info := range infos {
			if !plan.IsDiverged && (info.UID < uidNext || info.Record <= p.Record) {
				continue
			}
			// Many clients move a message by copying it and flagging the original as \Deleted. All copies get the same flags.
			found := byRecord[info.Record]
			if found != nil && hasDeleted(info.Flags) {
				continue
			}
			if found == nil || hasDeleted(found.info.Flags) {
				byRecord[info.Record] = &candidate{info: info, folders: []uint32{x.ID}, folderName: x.Name,
					open:   func() (*mailstore.Message, error) { return f.Message(info.UID) },
					origin: func() (mailstore.Origin, error) { return f.Origin(info.UID) }}
			} else if !slices.Contains(found.folders, x.ID) {
				found.folders = append(found.folders, x.ID)
			}
		}
	}
	deleted, err := mb.Deleted()
	if err != nil {
		return nil, err
	}
	for _, x := range deleted {
		if plan.IsDiverged || x.Record() > p.Record {
			info := x.Info
			info.Record, info.Flags = x.Record(), x.SystemFlags()
			byRecord[info.Record] = &candidate{info: info, open: x.Message, origin: x.Origin}
		}
	}
	return slices.SortedFunc(maps.Values(byRecord), func(a, b *candidate) int { return cmp.Compare(a.info.Record, b.info.Record) }), nil
}

// describe returns the offer for a candidate. The message is nil if there is nothing to offer.
func (x *candidate) describe(base Baseline, isDiverged bool) (offer handoverMessage, _ *mailstore.Message, _ error) {
	origin, err := x.origin()
	if err != nil {
		return offer, nil, fmt.Errorf("read the message in record %d: %w", x.info.Record, err)
	}
	offer = handoverMessage{ID: origin.ID, Received: x.info.Received.Unix(), Size: x.info.Size, Flags: x.info.Flags, Folders: x.folders}
	if isDiverged && x.mayPredate(base, origin) {
		// If the new home does not know the message, the user has most likely deleted it long ago. It stays
		// recoverable, because that cannot be proven.
		if len(x.folders) == 0 {
			return offer, nil, nil
		}
		offer.Folders = nil
	}
	message, err := x.open()
	if err == nil {
		offer.Sum, err = mailstore.Sum(message.Body)
	}
	if err != nil {
		return offer, nil, fmt.Errorf("read the message in record %d: %w", x.info.Record, err)
	}
	return offer, message, nil
}

// mayPredate reports whether the replica may have had the message without remembering its ID.
func (x *candidate) mayPredate(base Baseline, origin mailstore.Origin) bool {
	if origin.IsDelivery && base.AsOf.Sub(x.info.Received) < idMemory {
		return false
	}
	return (base.Position.Record == 0 || x.info.Record <= base.Position.Record) && !x.info.Received.After(base.AsOf)
}

// sendRequested offers a batch and sends the messages that the new home lacks. It returns their indexes.
func sendRequested(c *Conn, batch *handoverBatch, messages []*mailstore.Message) ([]int, error) {
	if len(messages) == 0 {
		return nil, nil
	}
	missing, err := c.offer(batch)
	if err != nil {
		return nil, err
	}
	for _, i := range missing {
		if i < 0 || i >= len(messages) {
			return nil, errors.New("the new home requested a message that was not offered")
		}
		if err := sendMessage(c, item{}, messages[i]); err != nil {
			return nil, err
		}
	}
	return missing, c.readAnswer()
}
