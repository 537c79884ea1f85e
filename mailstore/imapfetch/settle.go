package imapfetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"posthouse/mailstore"
)

// maxDeletedPercent of the imported messages may be deleted in one run without confirmation.
const maxDeletedPercent = 10

// settle makes the local copies follow what the entries record about the source, except where the user has decided otherwise.
func (p *pass) settle(ctx context.Context) error {
	var open []*entry
	for e := range p.state.all {
		isDisplaced := e.home != noFolder && e.home != e.folder && p.state.folders[e.folder].local != nil
		if e.status != statusShadow && (isDisplaced || e.flags != e.applied || e.status == statusRedundant) {
			open = append(open, e)
		}
	}
	if len(open) == 0 {
		return nil
	}
	x, err := p.index()
	if err != nil {
		return err
	}
	if err := p.state.save(ctx); err != nil {
		return err
	}
	for _, e := range open {
		switch c := x.find(e); {
		case c == nil || e.home == noFolder:
			e.home = noFolder
		case c.folder == p.state.folders[e.folder].local:
			e.home, e.localUID = e.folder, c.uid
		case c.folder != p.state.folders[e.home].local:
			e.home = noFolder
		}
		p.state.touch(e)
	}
	if err := p.mergeFlags(ctx, x, open); err != nil {
		return err
	}
	if err := p.moveCopies(ctx, x, open); err != nil {
		return err
	}
	return p.state.save(ctx)
}

// mergeFlags applies the flags that the source has added or removed since the last merge, and leaves the others alone.
func (p *pass) mergeFlags(ctx context.Context, x *localIndex, open []*entry) error {
	type change struct {
		folder   *mailstore.Folder
		from, to flagSet
		isMoved  bool // by the user
	}
	var order []change
	groups := map[change][]mailstore.UID{}
	for _, e := range open {
		if c := x.find(e); c != nil && e.flags != e.applied {
			key := change{c.folder, e.applied, e.flags, e.home == noFolder}
			if groups[key] == nil {
				order = append(order, key)
			}
			groups[key] = append(groups[key], c.uid)
			if e.status == statusLive {
				p.result.Reflagged++
			}
		}
	}
	flags := &p.state.flags
	for _, key := range order {
		added, removed := without(flags.list(key.to), flags.list(key.from)...), without(flags.list(key.from), flags.list(key.to)...)
		if key.isMoved { // the next expunge would take the message away from where the user has put it
			added = without(added, mailstore.Deleted)
		}
		err := changeFlags(ctx, key.folder, groups[key], mailstore.FlagsRemove, removed)
		if err == nil {
			err = changeFlags(ctx, key.folder, groups[key], mailstore.FlagsAdd, added)
		}
		if errors.Is(err, mailstore.ErrTooMany) {
			system, keywords := splitKeywords(added)
			if i := slices.IndexFunc(p.folders, func(f *sourceFolder) bool { return f.state.local == key.folder }); len(p.folders) > 0 {
				p.folders[max(i, 0)].refuseFlags(keywords)
			}
			err = changeFlags(ctx, key.folder, groups[key], mailstore.FlagsAdd, system)
		}
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return err
		}
	}
	for _, e := range open {
		e.applied = e.flags
	}
	return nil
}

func changeFlags(ctx context.Context, f *mailstore.Folder, uids []mailstore.UID, op mailstore.FlagOp, flags []mailstore.Flag) error {
	if len(flags) == 0 {
		return nil
	}
	_, err := f.ChangeFlags(ctx, mailstore.FlagChange{UIDs: uids, Op: op, Flags: flags}, ^mailstore.ModSeq(0))
	return err
}

// moveCopies moves the copies that are not in their entry's folder, and removes the redundant ones.
func (p *pass) moveCopies(ctx context.Context, x *localIndex, open []*entry) error {
	type route struct{ from, to folderID } // to is noFolder for a removal
	groups := map[route]map[mailstore.UID]*entry{}
	for _, e := range open {
		key := route{e.home, e.folder}
		if e.status == statusRedundant {
			key.to = noFolder
		}
		if e.home == noFolder || key.from == key.to || key.to != noFolder && p.state.folders[key.to].local == nil {
			continue
		}
		if groups[key] == nil {
			groups[key] = map[mailstore.UID]*entry{}
		}
		groups[key][x.find(e).uid] = e
	}
	for _, key := range slices.SortedFunc(maps.Keys(groups), func(a, b route) int {
		return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to))
	}) {
		var err error
		if from, entries := p.state.folders[key.from].local, groups[key]; key.to == noFolder {
			_, err = from.Remove(ctx, slices.Sorted(maps.Keys(entries)))
		} else {
			err = p.move(ctx, x, from, p.state.folders[key.to].local, entries)
		}
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return err
		}
	}
	for _, e := range open {
		if e.status == statusRedundant {
			p.state.drop(e)
		}
	}
	return nil
}

func (p *pass) move(ctx context.Context, x *localIndex, from, to *mailstore.Folder, entries map[mailstore.UID]*entry) error {
	status, err := to.Status()
	if err != nil {
		return err
	}
	moved, err := from.Move(ctx, slices.Sorted(maps.Keys(entries)), status.Name)
	for i, uid := range moved.Source {
		e := entries[uid]
		c := x.find(e)
		c.folder, c.uid, e.home, e.localUID = to, moved.Dest[i], e.folder, moved.Dest[i]
		if e.status == statusLive {
			p.result.Moved++
		}
	}
	return err
}

// followDeletions handles the entries whose messages are nowhere at the source, after a complete pass.
func (p *pass) followDeletions(ctx context.Context) error {
	gone, err := p.followArchiving(ctx)
	if err != nil {
		return err
	}
	isLeftOut := map[stamp]bool{}
	for _, f := range p.folders {
		for _, a := range f.arrivals {
			if !f.resolved[a.uid] {
				isLeftOut[a.stamp] = true
			}
		}
	}
	var doomed []*entry
	for _, e := range gone {
		if isLeftOut[e.listed] { // it has probably moved, and cannot be read in its new place
			continue
		}
		isUntouched, err := p.isUntouched(e)
		if err != nil {
			return err
		}
		if isUntouched && p.options.Deletions != KeepDeletions {
			doomed = append(doomed, e)
		} else {
			p.end(e)
		}
	}
	if p.options.Deletions == HoldDeletions && len(doomed)*100 > p.tracked*maxDeletedPercent {
		p.result.HeldDeletions = len(doomed)
		return p.settle(ctx)
	}
	for _, e := range doomed {
		if p.hasLiveTwin(e) {
			e.status, e.isGone = statusRedundant, false
			p.state.touch(e)
			continue
		}
		if parking := p.state.folders[parkingFolder]; parking.local == nil {
			if err := p.createFolder(ctx, parking, DeletedFolder, ""); err != nil {
				return fmt.Errorf("folder %s: %w", DeletedFolder, err)
			}
		}
		p.end(e)
		e.folder = parkingFolder
		p.result.Deleted++
	}
	if err := p.settle(ctx); err != nil {
		return err
	}
	return p.removeVanishedFolders(ctx)
}

// followArchiving moves the messages that have lost their last label but are still in a view, and returns the other entries that are
// gone.
func (p *pass) followArchiving(ctx context.Context) (gone []*entry, err error) {
	shadows, hasCopy := map[digest]*entry{}, map[digest]bool{}
	for e := range p.state.all {
		if e.isGone {
			gone, shadows[e.sum] = append(gone, e), nil
		}
	}
	for e := range p.state.all {
		if _, isWanted := shadows[e.sum]; isWanted && e.status == statusShadow {
			shadows[e.sum] = e
		} else if isWanted && e.status == statusLive && !e.isGone {
			hasCopy[e.sum] = true
		}
	}
	gone = slices.DeleteFunc(gone, func(e *entry) bool {
		s := shadows[e.sum]
		if s == nil || hasCopy[e.sum] {
			return false
		}
		e.isGone, e.folder, e.validity, e.uid, e.listed, e.flags = false, s.folder, s.validity, s.uid, s.listed, s.flags
		hasCopy[e.sum] = true
		p.state.touch(e)
		p.state.drop(s)
		return true
	})
	return gone, p.settle(ctx)
}

// end records that the source has lost a message. Its \Deleted flag goes too, so that no expunge takes the local copy.
func (p *pass) end(e *entry) {
	e.status, e.isGone, e.flags = statusEnded, false, p.state.flags.of(without(p.state.flags.list(e.flags), mailstore.Deleted))
	p.state.touch(e)
}

// isUntouched reports whether the local copy is where the import put it, and the user has at most read it.
func (p *pass) isUntouched(e *entry) (bool, error) {
	x, err := p.index()
	if err != nil {
		return false, err
	}
	c := x.find(e)
	if c == nil || e.home == noFolder || c.folder != p.state.folders[e.home].local {
		e.home = noFolder
		return false, nil
	}
	infos, err := c.folder.Infos([]mailstore.UID{c.uid})
	if errors.Is(err, mailstore.ErrNoFolder) {
		return false, nil
	}
	return len(infos) == 1 && len(without(slices.Clone(infos[0].Flags), append(p.state.flags.list(e.applied), mailstore.Seen)...)) == 0, err
}

// hasLiveTwin reports whether an identical message remains both at the source and in a local folder that is not emptied.
func (p *pass) hasLiveTwin(e *entry) bool {
	return slices.ContainsFunc(p.local.entriesWith(e.local), func(o *entry) bool {
		if o.status != statusLive || o.isGone || o.localSum != e.localSum {
			return false
		}
		c := p.local.find(o)
		return c != nil && c.folder.Use() != mailstore.Trash && c.folder.Use() != mailstore.Junk
	})
}
