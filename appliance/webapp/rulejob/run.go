package rulejob

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// batchSize is the number of messages between two updates of the progress, and two chances to stop.
const batchSize = 200

// run performs one phase of a job.
type run struct {
	s       *Service
	mailbox mesh.MailboxID
	job     *Job
	// unchecked lists the messages that remain to be counted, oldest first.
	unchecked []access.ID

	// Renewed for each batch. The folders are nil if they do not exist.
	mail           access.Mail
	source, target *access.Folder
}

// finishPhase runs batches until the phase ends, stop has a value, or an error occurs.
func (r *run) finishPhase(ctx context.Context, stop <-chan struct{}) error {
	for phase := r.job.Phase; r.job.Phase == phase; {
		if len(stop) > 0 {
			return r.recordStop(ctx, StoppedByUser)
		}
		if err := r.step(ctx); errors.Is(err, ErrNoTarget) {
			return r.recordStop(ctx, TargetMissing)
		} else if errors.Is(err, mailstore.ErrTooMany) && r.job.Rule.Then.Label != "" {
			return r.recordStop(ctx, TooManyLabels)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) recordStop(ctx context.Context, reason StopReason) error {
	r.job.StopReason = reason
	return r.s.update(ctx, r.mailbox, r.job, nil)
}

// step runs one batch.
func (r *run) step(ctx context.Context) error {
	select {
	case r.s.slots <- struct{}{}:
		defer func() { <-r.s.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := r.open(ctx); err != nil {
		return err
	}
	j := r.job
	if j.Phase == Counting {
		return r.countBatch(ctx)
	}
	process, next := r.applyBatch, Applied
	if j.Phase == Undoing {
		process, next = r.undoBatch, Undone
	}
	if j.NextBatch < j.Batches {
		key, b := batchKey(r.mailbox, j.ID, j.NextBatch), &batch{}
		value, err := r.s.d.Rows().Get(key)
		if err == nil {
			err = json.Unmarshal(value, b)
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", key, err)
		}
		if err := process(ctx, b); err != nil {
			return err
		}
		j.NextBatch++
	}
	if j.NextBatch >= j.Batches {
		j.Phase = next
	}
	return r.s.update(ctx, r.mailbox, j, nil)
}

func (r *run) open(ctx context.Context) (err error) {
	if r.mail, err = r.s.d.Open(ctx, r.mailbox); err != nil {
		return err
	}
	folders, err := r.mail.Folders(ctx)
	then := r.job.Rule.Then
	r.source = findFolder(folders, func(f *access.Folder) bool { return mailstore.FolderNumber(f.UIDValidity) == r.job.Source })
	r.target = findFolder(folders, func(f *access.Folder) bool {
		return then.Trash && f.Use == mailstore.Trash || then.Folder != "" && mailstore.FolderNumber(f.UIDValidity) == r.job.Target
	})
	return err
}

func findFolder(folders []access.Folder, matches func(*access.Folder) bool) *access.Folder {
	for i := range folders {
		if f := &folders[i]; !f.NoSelect && matches(f) {
			return f
		}
	}
	return nil
}

func (r *run) countBatch(ctx context.Context) error {
	j := r.job
	if j.Checked == 0 {
		if r.source == nil {
			return mailstore.ErrNoFolder
		}
		entries, err := r.mail.SearchIDs(ctx, r.source.Name, access.Query{WithoutFlags: []mailstore.Flag{mailstore.Deleted}}, math.MaxInt)
		if err != nil {
			return err
		}
		for _, e := range slices.Backward(entries) {
			r.unchecked = append(r.unchecked, e.ID)
		}
		j.Total = len(entries)
	}
	n := min(batchSize, len(r.unchecked))
	messages, err := r.mail.Messages(ctx, r.unchecked[:n])
	if err != nil {
		return err
	}
	var b batch
	for i := range messages {
		if isMatch, err := r.s.Matches(ctx, r.mail, j.Rule, &messages[i]); err != nil {
			return err
		} else if isMatch {
			b.Changes = append(b.Changes, change{Ref: messages[i].Ref()})
		}
	}
	r.unchecked, j.Checked, j.Matches = r.unchecked[n:], j.Checked+n, j.Matches+len(b.Changes)
	if len(r.unchecked) == 0 {
		j.Phase = Counted
	}
	if len(b.Changes) == 0 {
		return r.s.update(ctx, r.mailbox, j, nil)
	}
	j.Batches++
	return r.saveBatch(ctx, j.Batches-1, &b)
}

func (r *run) saveBatch(ctx context.Context, n int, b *batch) error {
	return r.s.update(ctx, r.mailbox, r.job, func(t *rows.Tx) error { return put(t, batchKey(r.mailbox, r.job.ID, n), b) })
}

// located is a message of a batch that is in the source or that the job has moved to the destination.
type located struct {
	*change
	entry   access.Entry
	isMoved bool
}

// locate finds a batch's messages and leaves out those that are elsewhere or flagged as deleted.
func (r *run) locate(ctx context.Context, b *batch) ([]located, error) {
	refs := make([]access.Ref, len(b.Changes))
	for i, c := range b.Changes {
		refs[i] = c.Ref
	}
	copies, err := r.mail.Locate(ctx, refs)
	if err != nil {
		return nil, err
	}
	var all []located
	taken := map[access.ID]bool{} // identical messages share their copies
	for i := range copies {
		find := func(f *access.Folder, first mailstore.UID) int {
			return slices.IndexFunc(copies[i], func(e access.Entry) bool {
				return f != nil && e.ID.Folder == f.UIDValidity && e.ID.UID >= first && !taken[e.ID] && !e.HasFlag(mailstore.Deleted)
			})
		}
		n := find(r.target, b.FirstUID)
		isMoved := b.HasBegun && n >= 0
		if !isMoved {
			n = find(r.source, 0)
		}
		if n >= 0 {
			taken[copies[i][n].ID] = true
			all = append(all, located{&b.Changes[i], copies[i][n], isMoved})
		}
	}
	return all, nil
}

func selectIDs(messages []located, keep func(located) bool) (ids []access.ID) {
	for _, m := range messages {
		if keep(m) {
			ids = append(ids, m.entry.ID)
		}
	}
	return ids
}

// setFlags adds or removes the flags that the job adds, and returns the numbers of messages for each.
func (r *run) setFlags(ctx context.Context, messages []located, op mailstore.FlagOp) (read, flagged, labeled int, err error) {
	toLabel := selectIDs(messages, func(m located) bool { return m.Label })
	if err := r.mail.SetFlags(ctx, toLabel, op, r.job.Rule.Then.Label); err != nil {
		return 0, 0, 0, err
	}

	toRead := selectIDs(messages, func(m located) bool { return m.Read })
	toFlag := selectIDs(messages, func(m located) bool { return m.Flag })
	if err := r.mail.SetFlags(ctx, toRead, op, mailstore.Seen); err != nil {
		return 0, 0, 0, err
	}
	return len(toRead), len(toFlag), len(toLabel), r.mail.SetFlags(ctx, toFlag, op, mailstore.Flagged)
}

func (r *run) applyBatch(ctx context.Context, b *batch) error {
	j, then := r.job, r.job.Rule.Then
	if then.Folder != "" && r.target == nil {
		return ErrNoTarget
	}
	messages, err := r.locate(ctx, b)
	if err != nil {
		return err
	}
	if !b.HasBegun {
		for _, m := range messages {
			m.Read, m.Flag = then.Read && !m.entry.HasFlag(mailstore.Seen), then.Flag && !m.entry.HasFlag(mailstore.Flagged)
			m.Label = then.Label != "" && !m.entry.HasFlag(then.Label)
		}
		if b.HasBegun = true; r.target != nil {
			b.FirstUID = r.target.UIDNext
		}
		if err := r.saveBatch(ctx, j.NextBatch, b); err != nil {
			return err
		}
	}
	read, flagged, labeled, err := r.setFlags(ctx, messages, mailstore.FlagsAdd)
	if err != nil {
		return err
	}
	if j.moves() {
		if err := r.moveToTarget(ctx, selectIDs(messages, func(m located) bool { return !m.isMoved })); err != nil {
			return err
		}
		j.Moved += len(messages)
	}
	j.Processed, j.Skipped = j.Processed+len(b.Changes), j.Skipped+len(b.Changes)-len(messages)
	j.Read, j.Flagged = j.Read+read, j.Flagged+flagged
	j.Labeled += labeled
	return nil
}

func (r *run) moveToTarget(ctx context.Context, ids []access.ID) error {
	if len(ids) == 0 {
		return nil
	}
	if !r.job.Rule.Then.Trash {
		_, err := r.mail.Move(ctx, ids, r.target.Name)
		return err
	}
	moved, err := r.mail.Move(ctx, ids, string(mailstore.Trash))
	if err == nil && r.source.Name != inbox {
		// The mark lets the webmail restore a message to its folder. Without it, the message goes to the inbox.
		_ = r.mail.SetFlags(ctx, moved, mailstore.FlagsAdd, access.OriginFlag(r.source.UIDValidity))
	}
	return err
}

const inbox = "INBOX"

func (r *run) undoBatch(ctx context.Context, b *batch) error {
	if !b.HasBegun {
		return nil
	}
	messages, err := r.locate(ctx, b)
	if err != nil {
		return err
	}
	if _, _, _, err := r.setFlags(ctx, messages, mailstore.FlagsRemove); err != nil {
		return err
	}
	if moved := selectIDs(messages, func(m located) bool { return m.isMoved }); len(moved) > 0 {
		to := inbox
		if r.source != nil {
			to = r.source.Name
		}
		if r.job.Rule.Then.Trash && r.source != nil {
			_ = r.mail.SetFlags(ctx, moved, mailstore.FlagsRemove, access.OriginFlag(r.source.UIDValidity)) // it matters only in Trash
		}
		if _, err := r.mail.Move(ctx, moved, to); err != nil {
			return err
		}
	}
	r.job.Restored += len(selectIDs(messages, func(m located) bool { return r.job.moves() || m.Read || m.Flag || m.Label }))
	return nil
}
