package mailstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/transport"
)

// RefileStep gives one copy of a message its folder and flags.
type RefileStep struct {
	From *Folder
	UID  UID
	// ModSeq is the mod-sequence that the copy must still have.
	ModSeq ModSeq
	// To may be From, and the copy then keeps its UID.
	To *Folder
	// IsCopy adds a copy to another folder instead of moving this one.
	IsCopy bool
	Flags  []Flag
}

// Refile applies the steps of each message in one atomic change, and reports for which messages it did. It skips a message
// if any of its copies has changed or a folder is gone, and overtakes no change that a session has begun. Every copy in a step
// gets a new mod-sequence, even if its flags stay the same. Refile removes no message, and ignores the quota and the
// folders' limit of keywords. A copy may have only one step without IsCopy, and one with IsCopy for each other folder.
func (mb *Mailbox) Refile(ctx context.Context, messages [][]RefileStep) (isApplied []bool, err error) {
	steps := slices.Concat(messages...)
	isLoaded := map[*Folder]bool{}
	for _, s := range steps {
		if _, _, err := splitFlags(s.Flags); err != nil {
			return nil, err
		}
		if isLoaded[s.From] {
			continue
		}
		if err := s.From.keepLoaded(); errors.Is(err, ErrNoFolder) {
			continue
		} else if err != nil {
			return nil, err
		}
		defer s.From.unkeepLoaded()
		isLoaded[s.From] = true
	}
	if err := mb.s.j.AdmitRemoval(ctx, int64(len(steps))*256); err != nil {
		return nil, err
	}
	if err := mb.lockSettled(ctx); err != nil {
		return nil, err
	}

	steps = steps[:0]
	isApplied = make([]bool, len(messages))
	for i, message := range messages {
		isApplied[i] = !slices.ContainsFunc(message, RefileStep.isOutdated)
		if isApplied[i] {
			steps = append(steps, message...)
		}
	}
	entries, effects, err := mb.refileRecords(steps)
	if err != nil || len(entries) == 0 {
		mb.mu.Unlock()
		return isApplied, err
	}
	if err := mb.commit(context.WithoutCancel(ctx), entries, effects); err != nil {
		return nil, fmt.Errorf("refile messages in %s: %w", mb.id, err)
	}
	return isApplied, nil
}

// lockSettled takes mb.mu, unless it fails, at an instant at which every change that has begun is visible.
func (mb *Mailbox) lockSettled(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := mb.mayChange(ctx); err != nil {
			return err
		}
		seen, err := mb.waitForChanges(ctx)
		if err != nil {
			return err
		}
		mb.mu.Lock()
		if mb.lastChange == seen {
			return nil
		}
		mb.mu.Unlock()
	}
	return context.Cause(ctx)
}

// isOutdated reports whether the step no longer applies. mb.mu is held.
func (s RefileStep) isOutdated() bool {
	if s.From.removed || s.To.removed {
		return true
	}
	i, isFound := s.From.find(s.UID)
	return !isFound || s.From.msgs[i].mod != s.ModSeq
}

// refileRecords returns the records for steps. Steps with the same folders and flags share records, because each removal
// from a folder takes time in proportion to its size. mb.mu is held.
func (mb *Mailbox) refileRecords(steps []RefileStep) (entries []log.Entry, effects []*recordEffect, err error) {
	type kind struct {
		from, to *Folder
		isCopy   bool
		flags    string
	}
	var copies, others []kind // a copy must be made before its source moves
	groups := map[kind][]RefileStep{}
	for _, s := range steps {
		k := kind{s.From, s.To, s.IsCopy, fmt.Sprintf("%q", s.Flags)}
		switch {
		case groups[k] != nil:
		case s.IsCopy:
			copies = append(copies, k)
		default:
			others = append(others, k)
		}
		groups[k] = append(groups[k], s)
	}

	for _, k := range append(copies, others...) {
		var uids []UID
		for _, s := range groups[k] {
			uids = append(uids, s.UID)
		}
		slices.Sort(uids)

		if k.to != k.from {
			first, err := k.to.reserveUIDs(len(uids))
			if err != nil {
				return nil, nil, err
			}
			added, addedEffects := k.from.copy(uids, &target{id: k.to.id, folder: k.to, next: first, mod: k.to.nextMod}, !k.isCopy, nil)
			entries = append(entries, added...)
			effects = append(effects, addedEffects...)
			for i := range uids {
				uids[i] = first + UID(i)
			}
		}

		system, keywords, _ := splitFlags(groups[k][0].Flags) // Refile has checked them
		for part := range slices.Chunk(uids, perRecord) {
			r := flagsRecord{Version: recordVersion, Mailbox: mb.id, Folder: k.to.id, ModSeq: k.to.reserveMod(), Op: FlagsSet,
				System: system, Keywords: keywords, UIDs: packUIDs(part), Exact: true}
			entries = append(entries, log.Entry{Kind: log.KindFlags, Meta: encode(&r)})
			effects = append(effects, &recordEffect{folders: [2]*Folder{k.to}})
		}
	}
	return entries, effects, nil
}

// UnchangedDelivery returns the ID of the delivery that stored a message at this office. It returns zero if the message was
// stored in another way, or has been moved or given flags since.
func (f *Folder) UnchangedDelivery(uid UID) (transport.MessageID, error) {
	info, ref, err := f.locate(uid)
	if err != nil {
		return transport.MessageID{}, err
	}
	rec, err := f.mb.s.j.Record(ref)
	if err != nil || rec.Kind != log.KindDeliver {
		return transport.MessageID{}, err
	}

	var r deliveredPart
	if err := decode(rec.Meta, &r); err != nil {
		return transport.MessageID{}, err
	}
	if !slices.Contains(r.Copies, placed{Mailbox: f.mb.id, Folder: f.id, UID: uid, ModSeq: info.ModSeq}) {
		return transport.MessageID{}, nil
	}
	return r.ID, nil
}
