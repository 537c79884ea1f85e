package move

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"posthouse/mailstore"
	"posthouse/transport"
)

// This file has the new home's side of the filing. A message follows the former home only if none of its copies here has
// changed since the takeover. Following changes all of them at once, so no repeated handover can apply to it again.

const (
	// refileSteps is the size of one write.
	refileSteps = 1024
	// maxFilingBytes bounds the memory for the former home's description. It allows for about three million moved messages.
	maxFilingBytes = 256 << 20
)

// localCopy is a message in a folder of the new home, and what the former home has reported about it.
type localCopy struct {
	folder      *mailstore.Folder
	info        mailstore.Info
	sum         uint64 // valid once the copy is in refiler.byContent
	isUntouched bool

	isReported bool
	isGone     bool
	flags      []mailstore.Flag // at the former home
	placed     []placement      // of any copy of the message
}

// stamp is what the copies of a message share, and content adds its shortSum.
type (
	stamp   struct{ received, size int64 }
	content struct {
		stamp
		sum uint64
	}
)

func (c *localCopy) stamp() stamp { return stamp{c.info.Received.Unix(), c.info.Size} }

// refiler matches the former home's description with the mailbox. It reads a message only if another has its date and size.
type refiler struct {
	*handoverReceiver
	byFolder  map[uint32][]*localCopy // in ascending order of UID; nil until something is reported
	byStamp   map[stamp][]*localCopy
	byContent map[content][]*localCopy           // has the stamps that were needed
	resent    map[transport.MessageID]*localCopy // nil until it is needed
	reported  []*localCopy
	unmatched map[content]placement // of messages that are in no folder here

	lastGone, lastFlagged uidRange
	heldBytes             int
}

// receiveFiling reads what a filingSender writes, and applies it.
func (r *handoverReceiver) receiveFiling(ctx context.Context, c *Conn) error {
	f := refiler{handoverReceiver: r}
	for {
		var batch filingBatch
		if err := c.Read(&batch); err != nil {
			return err
		}
		if r.progress.IsFiled {
			break
		}
		if err := f.note(&batch); err != nil {
			return err
		}
		if batch.IsLast {
			if err := f.apply(ctx); err != nil {
				return err
			}
			break
		}
		if err := c.Write(&filingAnswer{}); err != nil {
			return err
		}
	}
	return c.Write(&filingAnswer{Done: &r.progress.Filing})
}

func (f *refiler) list() error {
	f.byFolder = map[uint32][]*localCopy{}
	f.byStamp = map[stamp][]*localCopy{}
	f.byContent = map[content][]*localCopy{}
	f.unmatched = map[content]placement{}
	for id, folder := range f.box.NumberedFolders() {
		_, infos, err := folder.List()
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) { // removed meanwhile
			return err
		}
		for _, info := range infos {
			c := &localCopy{folder: folder, info: info, flags: info.Flags, isUntouched: f.Position.IsUntouched(id, &info)}
			f.byFolder[id] = append(f.byFolder[id], c)
			f.byStamp[c.stamp()] = append(f.byStamp[c.stamp()], c)
		}
	}
	return nil
}

// note records a batch in the copies that it concerns.
func (f *refiler) note(b *filingBatch) error {
	if b.len() > filingBatchEntries {
		return errHandover
	}
	if f.byFolder == nil && b.len() > 0 {
		if err := f.list(); err != nil {
			return err
		}
	}

	if err := f.noteRanges(b.Gone, &f.lastGone, func(c *localCopy, _ []mailstore.Flag) { c.isGone = true }); err != nil {
		return err
	}
	if err := f.noteRanges(b.Flagged, &f.lastFlagged, (*localCopy).noteFlags); err != nil {
		return err
	}
	for _, p := range b.Placed {
		if err := f.hold(p.Flags); err != nil {
			return err
		}
		isInFolder := p.Folder != 0 && !hasDeleted(p.Flags)
		if c := f.find(&p); c != nil {
			f.report(c)
			if isInFolder {
				c.placed = append(c.placed, p)
			}
		} else if isInFolder {
			f.unmatched[content{stamp{p.Received, p.Size}, p.Sum}] = p
		}
	}
	return nil
}

// noteRanges calls visit for the copies in the ranges, which must follow last.
func (f *refiler) noteRanges(ranges []uidRange, last *uidRange, visit func(*localCopy, []mailstore.Flag)) error {
	for _, r := range ranges {
		isInOrder := r.Folder > last.Folder || r.Folder == last.Folder && r.First > last.Last
		if !isInOrder || r.First > r.Last {
			return errHandover
		}
		*last = r
		if err := f.hold(r.Flags); err != nil {
			return err
		}

		copies := f.byFolder[r.Folder]
		end := min(r.Last, f.Position.Folder(r.Folder).UIDNext-1) // later UIDs name other messages here
		i, _ := slices.BinarySearchFunc(copies, r.First, func(c *localCopy, uid mailstore.UID) int { return cmp.Compare(c.info.UID, uid) })
		for ; i < len(copies) && copies[i].info.UID <= end; i++ {
			visit(copies[i], r.Flags)
			f.report(copies[i])
		}
	}
	return nil
}

// noteFlags takes a new \Deleted for an expunge, because many clients only hide such a message.
func (c *localCopy) noteFlags(flags []mailstore.Flag) {
	c.flags = flags
	if hasDeleted(flags) && !hasDeleted(c.info.Flags) {
		c.flags = withoutDeleted(flags)
		c.isGone = true
	}
}

func (f *refiler) report(c *localCopy) {
	if !c.isReported {
		c.isReported = true
		f.reported = append(f.reported, c)
	}
}

// hold counts an entry of the description against maxFilingBytes.
func (f *refiler) hold(flags []mailstore.Flag) error {
	const entryBytes, flagBytes, systemFlags = 64, 16, 5
	f.heldBytes += entryBytes
	for _, flag := range flags {
		f.heldBytes += flagBytes + len(flag)
	}
	if len(flags) > systemFlags+mailstore.MaxKeywords || f.heldBytes > maxFilingBytes {
		return errHandover
	}
	return nil
}

// find returns a copy of the message that a placement names, or nil.
func (f *refiler) find(p *placement) *localCopy {
	if p.ID != nil {
		if c := f.findResent(*p.ID); c != nil {
			return c
		}
	}

	s := stamp{p.Received, p.Size}
	copies := f.withContent(s, p.Sum)
	if len(copies) == 0 { // it may be damaged here or there
		copies = f.withContent(s, 0)
	}
	if p.Sum == 0 && len(f.byStamp[s]) == 1 {
		copies = f.byStamp[s]
	}
	if len(copies) == 0 || p.Folder == 0 {
		return nil
	}
	return copies[0]
}

// findResent returns the message that a relay has sent again since the takeover, if it is still as it was delivered. The former
// home does not know its UID, so it counts as gone, and its placements say where it belongs.
func (f *refiler) findResent(id transport.MessageID) *localCopy {
	if f.resent == nil {
		f.resent = map[transport.MessageID]*localCopy{}
		for folder, copies := range f.byFolder {
			uidNext := f.Position.Folder(folder).UIDNext
			for _, c := range copies {
				if c.info.UID < uidNext {
					continue
				}
				// An expunged or damaged message must not stop the handover.
				if delivery, err := c.folder.UnchangedDelivery(c.info.UID); err == nil && !delivery.IsZero() {
					f.resent[delivery] = c
				}
			}
		}
	}
	c := f.resent[id]
	if c != nil {
		c.isUntouched = true
		c.isGone = true
	}
	return c
}

// withContent returns the copies with a stamp and a sum.
func (f *refiler) withContent(s stamp, sum uint64) []*localCopy {
	copies := f.byStamp[s]
	if len(copies) > 0 && f.byContent[content{s, copies[0].sum}] == nil {
		for _, c := range copies {
			c.sum = shortSum(c.folder, c.info.UID)
			f.byContent[content{s, c.sum}] = append(f.byContent[content{s, c.sum}], c)
		}
	}
	return f.byContent[content{s, sum}]
}

// copiesOf returns all copies of the message in c.
func (f *refiler) copiesOf(c *localCopy) []*localCopy {
	if copies := f.byStamp[c.stamp()]; len(copies) == 1 {
		return copies
	}
	f.withContent(c.stamp(), 0) // sets c.sum
	return f.withContent(c.stamp(), c.sum)
}

// apply changes the reported messages and the folders, and records that the filing is complete.
func (f *refiler) apply(ctx context.Context) error {
	var messages [][]mailstore.RefileStep
	steps := 0
	for _, c := range f.reported {
		if !c.isReported {
			continue
		}
		copies := f.copiesOf(c)
		for _, other := range copies {
			other.isReported = false
		}
		if slices.ContainsFunc(copies, func(c *localCopy) bool { return !c.isUntouched }) {
			continue
		}

		message, err := f.planMessage(ctx, copies)
		if err != nil {
			return err
		}
		if message == nil {
			continue
		}
		messages = append(messages, message)
		steps += len(message)
		if steps >= refileSteps {
			if err := f.write(ctx, messages); err != nil {
				return err
			}
			messages, steps = nil, 0
		}
	}
	if err := f.write(ctx, messages); err != nil {
		return err
	}

	if err := f.recoverDeleted(ctx); err != nil {
		return err
	}
	if err := f.finishFolderChanges(ctx); err != nil {
		return err
	}
	f.progress.IsFiled = true
	return f.save(ctx)
}

// recoverDeleted recovers the messages that were deleted before the takeover, and that the former home has in a folder again.
func (f *refiler) recoverDeleted(ctx context.Context) error {
	if len(f.unmatched) == 0 {
		return nil
	}
	deleted, err := f.box.Deleted()
	if err != nil {
		return err
	}
	isWanted := map[stamp]bool{}
	for c := range f.unmatched {
		isWanted[c.stamp] = true
	}

	byFolder := map[uint32][]mailstore.DeletedMessage{}
	for _, d := range deleted {
		s := stamp{d.Info.Received.Unix(), d.Info.Size}
		if !isWanted[s] || !f.Position.HadDeleted(&d) {
			continue
		}
		if p, ok := f.unmatched[content{s, shortSumOf(d.Message())}]; ok {
			byFolder[p.Folder] = append(byFolder[p.Folder], d)
		}
	}
	for id, messages := range byFolder {
		folders, err := f.folders(ctx, []uint32{id})
		if err != nil {
			return err
		}
		recovered, err := folders[0].Restore(ctx, messages)
		if err != nil {
			return err
		}
		f.progress.Filing.Refiled += recovered
	}
	return nil
}

// planMessage returns the steps that make the copies of a message match the former home, or nil if they do already.
func (f *refiler) planMessage(ctx context.Context, copies []*localCopy) ([]mailstore.RefileStep, error) {
	steps := make([]mailstore.RefileStep, len(copies))
	var gone []int // indexes of the copies that need a place
	var placed []placement
	for i, c := range copies {
		steps[i] = mailstore.RefileStep{From: c.folder, UID: c.info.UID, ModSeq: c.info.ModSeq, To: c.folder, Flags: c.flags}
		placed = append(placed, c.placed...)
		if c.isGone {
			gone = append(gone, i)
		}
	}

	for _, p := range placed {
		folders, err := f.folders(ctx, []uint32{p.Folder})
		if err != nil {
			return nil, err
		}
		to := folders[0]
		if len(gone) > 0 {
			k := max(slices.IndexFunc(gone, func(i int) bool { return steps[i].From == to }), 0) // a copy that can stay keeps its UID
			steps[gone[k]].To = to
			steps[gone[k]].Flags = p.Flags
			gone = slices.Delete(gone, k, k+1)
		} else if !slices.ContainsFunc(steps, func(s mailstore.RefileStep) bool { return s.To == to }) {
			if err := f.chargeCopy(copies[0].info.Size); err != nil {
				return nil, err
			}
			added := steps[0]
			added.To = to
			added.IsCopy = true
			added.Flags = p.Flags
			steps = append(steps, added)
		}
	}

	for _, i := range gone {
		trash, err := f.trash(ctx)
		if err != nil {
			return nil, err
		}
		steps[i].To = trash
		steps[i].Flags = withoutDeleted(steps[i].Flags)
	}

	for i, s := range steps {
		if s.To != s.From || !haveSameFlags(s.Flags, copies[i].info.Flags) {
			return steps, nil
		}
	}
	return nil, nil
}

// chargeCopy counts an additional copy against the limit of the handover.
func (f *refiler) chargeCopy(size int64) error {
	cost := (&handoverMessage{Size: size}).cost()
	if f.exceedsLimit(f.progress.Bytes, cost) {
		return errHandoverTooLarge
	}
	f.progress.Bytes += cost
	return nil
}

func (f *refiler) write(ctx context.Context, messages [][]mailstore.RefileStep) error {
	if len(messages) == 0 {
		return nil
	}
	isApplied, err := f.box.Refile(ctx, messages)
	if err != nil {
		return err
	}
	movesToTrash := func(s mailstore.RefileStep) bool { return s.To != s.From && s.To.Use() == mailstore.Trash }
	for i, steps := range messages {
		switch {
		case !isApplied[i]:
		case slices.ContainsFunc(steps, movesToTrash):
			f.progress.Filing.Trashed++
		default:
			f.progress.Filing.Refiled++
		}
	}
	return f.save(context.WithoutCancel(ctx)) // no later attempt can count these messages
}

func hasDeleted(flags []mailstore.Flag) bool { return slices.ContainsFunc(flags, mailstore.Deleted.Is) }

func withoutDeleted(flags []mailstore.Flag) []mailstore.Flag {
	return slices.DeleteFunc(slices.Clone(flags), mailstore.Deleted.Is)
}

func haveSameFlags(a, b []mailstore.Flag) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(flag mailstore.Flag) bool { return !slices.ContainsFunc(b, flag.Is) })
}
