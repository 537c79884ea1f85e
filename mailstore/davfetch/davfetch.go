// Package davfetch imports a user's calendars, task lists and address books from a davclient.Account, and keeps them up
// to date in later runs. It decides what to fetch, what has moved and what was deleted; calendars.Migration merges
// the objects and stores all state. The import capability calls it at the user's home.
package davfetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davclient"
)

// maxDeletedPercent is the share of the imported items that a run deletes without asking.
const maxDeletedPercent = 10

// Sync brings a user's collections up to date with an account. The error is nil only if the run is complete: then
// everything is imported except what the Result lists. The Result is valid in any case. Only one Sync may run for a
// mailbox at a time.
func Sync(ctx context.Context, account davclient.Account, to *calendars.Migration, options Options) (Result, error) {
	if err := to.Check(); err != nil {
		return Result{}, err
	}
	r := &run{account: account, to: to, options: options, source: shortHash(options.Source), names: map[string]string{},
		byHref: map[string]*entry{}, byUID: map[identity][]*entry{}, unread: map[string]bool{},
		skipped: map[string]bool{}, unreadItems: map[string]bool{}, failures: map[string]calendars.MigrationFailure{}}
	err := r.sync(ctx)
	if ctx.Err() == nil && !options.SkipsRooms { // also after an error, because what was stored needs its rooms
		err = cmp.Or(err, to.BookRooms(ctx, r.reportRoom))
	}
	if err = cmp.Or(err, ctx.Err(), r.summarize()); err == nil && r.Pending > 0 {
		err = ErrIncomplete
	}
	return r.Result, err
}

// run is the state of one Sync.
type run struct {
	Result
	account davclient.Account
	to      *calendars.Migration
	options Options
	source  string

	names   map[string]string // of the source's collections, by href
	unread  map[string]bool   // the hrefs of those that could not be listed
	skipped map[string]bool   // the hrefs of those that are not the user's own
	// imported has the entries that earlier runs have brought from this source.
	imported    []*entry
	byHref      map[string]*entry
	byUID       map[identity][]*entry
	done, total int

	unreadItems map[string]bool // the base names of the new hrefs that could not be read
	// What the source has failed to return in the last run and in this one, by the shortHash of the href.
	earlierFailures, failures map[string]calendars.MigrationFailure
}

type identity struct {
	kind calendars.Kind
	uid  string
}

// entry is an item that has been imported.
type entry struct {
	calendars.MigrationRecord
	// isFound is true once this run has seen the item at the source, or knows that it cannot tell.
	isFound bool
}

// listing is a collection of the source with its items.
type listing struct {
	davclient.Collection
	id    string // of its counterpart
	items []davclient.Item
	// changed and added are the items to fetch: those with known hrefs, and the others.
	changed, added []davclient.Item

	// vlists are SOGo's contact lists, which wait until memberUIDs is set. vlistUIDs has their UIDs, by href.
	vlists                []davclient.Item
	vlistUIDs, memberUIDs map[string]string
}

func (r *run) leave(count *int, l LeftOut) {
	if l.IsPending {
		count = &r.Pending
	}
	if *count++; l.IsIntended {
		r.Intended++
	}
	l.appendTo(&r.LeftOut, &r.MoreLeftOut)
}

func (r *run) sync(ctx context.Context) error {
	if err := r.loadRecords(); err != nil {
		return err
	}
	lists, err := r.list(ctx)
	if err != nil {
		return err
	}
	if lists, err = r.matchCollections(ctx, lists); err != nil {
		return err
	}
	r.compare(lists)
	// Known hrefs come first, so that an item keeps its place when a copy of it appears.
	for _, l := range lists {
		if err := r.fetch(ctx, l, l.changed); err != nil {
			return err
		}
	}
	for _, l := range lists {
		if err := r.fetch(ctx, l, l.added); err != nil {
			return err
		}
		if err := r.fetchVLists(ctx, l); err != nil {
			return err
		}
	}
	// An item that seems to be deleted may have moved to what could not be read.
	if err := r.saveFailures(ctx); err != nil || r.Pending > 0 {
		return err
	}
	return r.applyDeletions(ctx, lists)
}

func (r *run) loadRecords() (err error) {
	if r.earlierFailures, err = r.to.Failures(r.source); err != nil {
		return err
	}
	records, err := r.to.Records()
	for _, record := range records {
		e, id := &entry{MigrationRecord: record}, identity{record.Type.Kind(), record.SourceUID()}
		r.byUID[id] = append(r.byUID[id], e)
		if record.Origin.Source == r.source {
			r.imported, r.byHref[record.Origin.Href] = append(r.imported, e), e
		}
	}
	// Once an item has an alternate UID, the entry from a file that has its original UID must not be matched with it.
	for id, entries := range r.byUID {
		if slices.ContainsFunc(entries, func(e *entry) bool { return e.UID != id.uid }) {
			for _, e := range entries {
				e.isFound = e.UID == id.uid && e.Origin == calendars.Origin{}
			}
		}
	}
	return err
}

// list returns the collections that could be listed completely.
func (r *run) list(ctx context.Context) (lists []*listing, err error) {
	collections, err := r.account.Collections(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range collections {
		if r.names[c.Href] = nameOf(c); c.LeftOut != "" {
			if r.skipped[c.Href] = true; r.hasImported(c.Href) {
				c.LeftOut += reasonCopyKept
			}
			r.leave(&r.Permanent, LeftOut{Collection: nameOf(c), Reason: c.LeftOut, IsIntended: c.IsIntended})
			continue
		}
		items, err := r.account.List(ctx, c.Href)
		if isFatal(ctx, err) {
			return nil, err
		} else if err != nil {
			r.unread[c.Href] = true
			left := LeftOut{Collection: nameOf(c), Reason: err.Error(), IsPending: true}
			// A collection that is known to hold items must not be missing from a complete run.
			if !r.hasImported(c.Href) {
				left = r.countFailure(c.Href, left)
			}
			r.leave(&r.Permanent, left)
			continue
		}
		lists = append(lists, &listing{Collection: c, items: items, vlistUIDs: map[string]string{}})
	}
	return lists, nil
}

// hasImported reports whether an earlier run has brought items from a collection.
func (r *run) hasImported(href string) bool {
	return slices.ContainsFunc(r.imported, func(e *entry) bool { return e.Origin.Collection == href })
}

// matchCollections sets the IDs of the listings, and returns those that have one.
func (r *run) matchCollections(ctx context.Context, lists []*listing) (matched []*listing, err error) {
	known, err := r.to.CollectionIDs(r.source)
	if err != nil {
		return nil, err
	}
	defaults := chooseDefaults(lists, known)
	// The choice of defaults depends on what is known, so they are stored before the rest.
	slices.SortStableFunc(lists, func(a, b *listing) int { return cmp.Compare(defaults[b.Href], defaults[a.Href]) })
	for _, l := range lists {
		l.id, err = r.to.Collection(ctx, calendars.SourceCollection{Source: r.source, Href: l.Href, Kind: kindOf(l.Collection),
			Name: nameOf(l.Collection), Color: l.Color, Components: l.Components, Default: defaults[l.Href]})
		if errors.Is(err, calendars.ErrTooMany) {
			r.unread[l.Href] = true
			r.leave(&r.Pending, LeftOut{Collection: nameOf(l.Collection), Reason: reasonTooManyLists, IsPending: true})
			continue
		} else if err != nil {
			return nil, fmt.Errorf("create %s: %w", nameOf(l.Collection), err)
		}
		matched = append(matched, l)
	}
	return matched, nil
}

// compare finds the items that need fetching.
func (r *run) compare(lists []*listing) {
	for _, l := range lists {
		for _, item := range l.items {
			switch e := r.byHref[item.Href]; {
			case e == nil:
				l.added = append(l.added, item)
			case item.ETag == "" || item.ETag != e.Origin.ETag:
				l.changed = append(l.changed, item)
			default:
				e.isFound = true
				r.Source.add(e.Type, 1)
			}
		}
		r.total += len(l.added) + len(l.changed)
	}
	for _, e := range r.imported {
		e.isFound = e.isFound || r.unread[e.Origin.Collection]
	}
}

// fetch merges some items of a collection.
func (r *run) fetch(ctx context.Context, l *listing, items []davclient.Item) error {
	for batch := range slices.Chunk(items, davclient.MaxBatch) {
		objects, err := get(ctx, r.account, l.Collection, batch)
		if isFatal(ctx, err) {
			return err
		} else if err != nil {
			objects = nil
			for _, item := range batch {
				objects = append(objects, davclient.Object{Href: item.Href, Problem: err.Error()})
			}
		}
		var accepted []calendars.MigrationItem
		for i, o := range objects {
			item, left := parse(l.Collection, o, l.memberUIDs)
			if isVList(l.Collection, o) && l.memberUIDs == nil {
				// Without an ETag, each run converts the list again, because its members' cards may have come or gone.
				l.vlists, l.vlistUIDs[o.Href] = append(l.vlists, davclient.Item{Href: o.Href}), item.UID
				r.total++
				continue
			}
			if r.Source.add(item.Type, 1); left.IsPending && err == nil {
				left = r.countFailure(o.Href, left)
			}
			if left.Reason == "" {
				// The listing's ETag is what the next run compares, and is never newer than the data.
				item.Origin = calendars.Origin{Source: r.source, Collection: l.Href, Href: o.Href, ETag: batch[i].ETag}
				left.Reason, left.IsPending = r.identify(&item)
			} else if e := r.byHref[o.Href]; e != nil {
				e.isFound = true
			} else if o.Problem != "" {
				r.unreadItems[baseName(o.Href)] = true
			}
			if left.Reason != "" {
				r.leave(&r.Permanent, left)
			} else {
				accepted = append(accepted, item)
			}
		}
		if err := r.put(ctx, l, accepted); err != nil {
			return err
		}
		if r.done += len(batch); r.options.Progress != nil {
			r.options.Progress(r.done, r.total)
		}
	}
	return nil
}

// identify matches a fetched item with the entry of its earlier version, wherever that was, and sets its Key. It returns
// why the item must be left out, if so.
func (r *run) identify(item *calendars.MigrationItem) (reason string, isPending bool) {
	id := identity{item.Type.Kind(), item.UID}
	entries := r.byUID[id]
	i := slices.IndexFunc(entries, func(e *entry) bool { return !e.isFound && e == r.byHref[item.Origin.Href] })
	if i < 0 {
		i = slices.IndexFunc(entries, func(e *entry) bool { return !e.isFound })
	}
	switch {
	case i >= 0:
		item.Key = entries[i].Key
		entries[i].isFound, entries[i].Origin = true, item.Origin
		return "", false
	case slices.ContainsFunc(entries, func(e *entry) bool { return r.unread[e.Origin.Collection] }) && r.Pending > 0:
		return reasonMaybeMoved, true
	case len(entries) > 0 && id.kind == calendars.Calendar,
		slices.ContainsFunc(entries, func(e *entry) bool { return e.Origin.Collection == item.Origin.Collection }):
		return reasonDuplicate, false
	}
	// A contact may be in several address books.
	for n := 2; slices.ContainsFunc(entries, func(e *entry) bool { return e.Key == item.Key }); n++ {
		item.Key = fmt.Sprintf("%s\n%d", item.UID, n)
	}
	r.byUID[id] = append(entries, &entry{calendars.MigrationRecord{Key: item.Key, Origin: item.Origin}, true})
	return "", false
}

func (r *run) put(ctx context.Context, l *listing, items []calendars.MigrationItem) error {
	outcomes, err := r.to.Put(ctx, l.id, items)
	for i, outcome := range outcomes {
		switch outcome {
		case calendars.MigrationAdded:
			r.Added++
		case calendars.MigrationChanged:
			r.Changed++
		case calendars.MigrationMoved:
			r.Moved++
		case calendars.MigrationFull:
			r.leave(&r.Permanent, LeftOut{Collection: r.names[l.Href], Item: cmp.Or(items[i].Title, baseName(items[i].Origin.Href)),
				Reason: reasonFull})
		}
	}
	if err != nil {
		return fmt.Errorf("store the items of %s: %w", r.names[l.Href], err)
	}
	return nil
}

// applyDeletions removes the items and collections that the source no longer has.
func (r *run) applyDeletions(ctx context.Context, lists []*listing) error {
	var missing []calendars.MigrationRecord
	for _, e := range r.imported {
		// A moved item usually keeps its name.
		if !e.isFound && !r.unreadItems[baseName(e.Origin.Href)] && !r.skipped[e.Origin.Collection] {
			missing = append(missing, e.MigrationRecord)
		}
	}
	if len(missing) > 0 {
		if isStable, err := r.isStable(ctx, lists); err != nil || !isStable {
			return err
		}
		if err := r.remove(ctx, missing); err != nil || r.HeldDeletions > 0 {
			return err
		}
	}
	known, err := r.to.CollectionIDs(r.source)
	for _, href := range slices.Sorted(maps.Keys(known)) {
		if r.names[href] == "" && err == nil {
			err = r.to.DropCollection(ctx, r.source, href)
		}
	}
	return err
}

// isStable lists the account again and reports whether it has gained nothing. An item that moves to a collection
// that has just been listed is in neither listing.
func (r *run) isStable(ctx context.Context, lists []*listing) (bool, error) {
	listed := map[string]bool{}
	for _, l := range lists {
		for _, item := range l.items {
			listed[item.Href] = true
		}
	}
	collections, err := r.account.Collections(ctx)
	if err != nil {
		return false, err
	}
	for _, c := range collections {
		if c.LeftOut != "" || r.unread[c.Href] {
			continue
		}
		items, err := r.account.List(ctx, c.Href)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(items, func(item davclient.Item) bool { return !listed[item.Href] }) {
			r.leave(&r.Pending, LeftOut{Collection: nameOf(c), Reason: reasonSourceChanged, IsPending: true})
			return false, nil
		}
	}
	return true, nil
}

func (r *run) remove(ctx context.Context, missing []calendars.MigrationRecord) error {
	outcomes, err := r.to.Remove(ctx, missing, calendars.PreviewRemoval)
	if err != nil {
		return err
	}
	removable := len(slices.DeleteFunc(outcomes, func(o calendars.MigrationOutcome) bool { return o != calendars.MigrationRemoved }))
	how := calendars.RemoveObjects
	if removable*100 > len(r.imported)*maxDeletedPercent {
		switch r.options.Deletions {
		case HoldDeletions:
			r.HeldDeletions = removable
			return nil
		case KeepDeletions:
			how = calendars.KeepObjects
		}
	}
	outcomes, err = r.to.Remove(ctx, missing, how)
	for i, outcome := range outcomes {
		switch origin := missing[i].Origin; outcome {
		case calendars.MigrationRemoved:
			r.Deleted++
		case calendars.MigrationConflict:
			r.leave(&r.Conflicts, LeftOut{Collection: r.collectionName(origin), Item: cmp.Or(missing[i].Title, baseName(origin.Href)),
				Reason: reasonDeletedThere})
		}
	}
	return err
}

func (r *run) collectionName(o calendars.Origin) string {
	return cmp.Or(r.names[o.Collection], baseName(o.Collection))
}

func (r *run) reportRoom(p calendars.RoomProblem) {
	r.leave(&r.Unbooked, LeftOut{Item: p.Title, Reason: p.Room + ": " + p.Reason, IsPending: p.IsPending})
}

// summarize adds the problems that this and earlier runs have recorded, and the counts here.
func (r *run) summarize() error {
	records, err := r.to.Records()
	for _, record := range records {
		if record.Origin.Source != r.source {
			continue
		}
		left := LeftOut{Collection: r.collectionName(record.Origin), Item: cmp.Or(record.Title, baseName(record.Origin.Href))}
		switch record.Problem {
		case calendars.MigrationConflict:
			left.Reason = reasonConflict
			r.leave(&r.Conflicts, left)
		case calendars.MigrationDeletedHere:
			left.Reason = reasonDeletedHere
			r.leave(&r.Conflicts, left)
		case calendars.MigrationLostFile:
			left.Reason = reasonLostFile
			r.leave(&r.Permanent, left)
		}
	}
	counts, countErr := r.to.Count()
	for t, n := range counts {
		r.Here.add(t, n)
	}
	return errors.Join(err, countErr)
}
