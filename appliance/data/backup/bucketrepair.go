package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"posthouse/appliance/data/backup/s3"
	"posthouse/mesh"
)

// inspection compares the backups of one office in a bucket with the objects there.
type inspection struct {
	stored map[string]s3.Object
	uses   map[int]entryUses        // by the ID of an entry
	lists  map[string][]*bucketFile // the files in each intact manifest and part, by the name of its object
	shared interner[bucketFile]
	before map[string]fileCheck
	files  map[string]fileCheck
}

// entryUses describes the manifest of an entry.
type entryUses struct {
	lists        []string // the objects of the manifest and its parts
	isComplete   bool     // all of them are intact
	indexVersion int      // what an index needs whose latest backup this is; 0 if unknown
}

// inspect sends missing and damaged objects again, and marks the entries that still lack one.
func (u bucketUpdate) inspect(ctx context.Context, ix *bucketIndex) (*inspection, error) {
	stored, err := u.bucket.List(ctx, filesPrefix(u.of))
	if err != nil {
		return nil, err
	}
	in := &inspection{
		stored: stored,
		uses:   map[int]entryUses{},
		lists:  map[string][]*bucketFile{},
		shared: interner[bucketFile]{},
		before: u.checks.filesOf(u.of),
		files:  map[string]fileCheck{},
	}
	local := sync.OnceValues(u.localCopies)
	for i := range slices.Backward(ix.Entries) { // repairing the latest manifest also repairs the parts that others share
		e := &ix.Entries[i]
		err := u.readLists(ctx, in, e)
		if errors.Is(err, errManifest) {
			err = u.resendManifest(ctx, in, e)
		}
		e.IsDamaged = errors.Is(err, errManifest)
		if err != nil && !e.IsDamaged {
			return nil, err
		}

		for _, list := range in.uses[e.ID].lists {
			for _, f := range in.lists[list] {
				if _, isDone := in.files[f.SHA256]; !isDone {
					if in.files[f.SHA256], err = u.inspectFile(ctx, in, *f, local); err != nil {
						return nil, err
					}
				}
				e.IsDamaged = e.IsDamaged || in.files[f.SHA256].IsDamaged
			}
		}
	}
	return in, nil
}

// readLists adds an entry's manifest and its intact parts to the inspection, and describes them in e. It returns errManifest after damage.
func (u bucketUpdate) readLists(ctx context.Context, in *inspection, e *bucketEntry) (damage error) {
	e.Brief = nil
	m, err := readBucketManifest(ctx, u.bucket, u.of, *e)
	if err != nil {
		return err
	}
	e.Brief = m.brief()
	e.IsCompressed = m.Summary.isCompressed() || len(m.Parts) > 0 && m.Summary.LogBytes > 0 // a large one lists only a few files here
	root := e.object(u.of)
	uses := entryUses{lists: []string{root}, indexVersion: m.Summary.indexVersion()}
	for _, f := range m.Files {
		in.lists[root] = append(in.lists[root], in.shared.intern(f))
	}

	for _, sum := range m.Parts {
		object := partObject(u.of, sum)
		uses.lists = append(uses.lists, object)
		uses.indexVersion = largeIndex
		if in.lists[object] != nil {
			continue
		}

		files, err := readPart(ctx, u.bucket, u.of, sum)
		if errors.Is(err, errManifest) {
			damage = err
		} else if err != nil {
			return err
		}
		for _, f := range files {
			in.lists[object] = append(in.lists[object], in.shared.intern(f.bucketFile))
		}
	}
	uses.isComplete = damage == nil
	in.uses[e.ID] = uses
	return damage
}

// indexVersion returns the version for an index whose entries were inspected.
func (in *inspection) indexVersion(ix bucketIndex) int {
	if slices.ContainsFunc(ix.Entries, func(e bucketEntry) bool { return in.uses[e.ID].indexVersion == largeIndex }) {
		return largeIndex
	}
	return cmp.Or(in.uses[ix.latest().ID].indexVersion, ix.Version)
}

func (u bucketUpdate) inspectFile(ctx context.Context, in *inspection, f bucketFile, local func() (map[string]storedFile, error)) (
	fileCheck, error) {
	now := u.store.Now().UnixMilli()
	state, isKnown := in.before[f.SHA256]
	if !isKnown {
		state = fileCheck{SizeBytes: f.SizeBytes, Turn: now}
	}
	object := in.stored[f.object(u.of)]
	state.IsArchived = object.IsArchived
	hasWrongContent := state.IsDamaged
	if object.SizeBytes == f.SizeBytes && !hasWrongContent {
		isOverwritten, err := u.isOverwritten(ctx, f, object)
		if err != nil || !isOverwritten {
			return state, err
		}
	}
	state.IsDamaged = true
	copies, err := local()
	source, hasCopy := copies[f.SHA256]
	if err != nil || !hasCopy {
		return state, err
	}
	if _, err := u.send(ctx, source, f.SHA256, nil); isBucketFailure(err) {
		return state, err
	} else if err != nil { // the local copy is damaged too, or was just pruned
		return state, nil
	}
	state = fileCheck{SizeBytes: f.SizeBytes, Turn: now}
	if hasWrongContent { // the provider has accepted and spoiled it once
		state.IsVerified, err = isIntact(ctx, u.bucket, u.of, f)
		state.IsDamaged = !state.IsVerified
	}
	if !state.IsDamaged {
		u.checks.repaired.Add(1)
	}
	return state, err
}

// localCopies returns the store's files of the office, including those of restore points, by SHA-256.
func (u bucketUpdate) localCopies() (map[string]storedFile, error) {
	h, err := u.store.snapshot(u.store.of(u.of))
	if err != nil {
		return nil, err
	}
	copies := map[string]storedFile{}
	for _, f := range h.storedFiles() {
		sum, err := h.readChecksum(f.name)
		if err != nil {
			return nil, err
		}
		copies[sum.SHA256] = f
	}
	return copies, nil
}

// resendManifest writes the manifest of the store's latest backup again. It returns errManifest for any other entry.
func (u bucketUpdate) resendManifest(ctx context.Context, in *inspection, e *bucketEntry) error {
	h, err := u.store.snapshot(u.store.of(u.of))
	if err != nil || !h.latest.At.Equal(e.MadeAt) {
		return cmp.Or(err, errManifest)
	}
	if _, err := u.uploadLatest(ctx, h, true); err != nil {
		return err
	}

	err = u.readLists(ctx, in, e)
	if err == nil {
		u.checks.repaired.Add(1)
	}
	return err
}

// record stores the state of the objects that the remaining entries use, and returns the names of all others.
func (u bucketUpdate) record(in *inspection, entries []bucketEntry) (unused []string) {
	office := &officeChecks{Files: map[string]fileCheck{}}
	for _, e := range entries {
		delete(in.stored, e.object(u.of))
		if !in.uses[e.ID].isComplete {
			office.DamagedManifests++
		}
		for _, list := range in.uses[e.ID].lists {
			delete(in.stored, list)
			for _, f := range in.lists[list] {
				delete(in.stored, f.object(u.of))
				office.Files[f.SHA256] = in.files[f.SHA256]
			}
		}
	}
	u.checks.edit(func(r *checkRecord) {
		previous := cmp.Or(r.Offices[u.of.String()], new(officeChecks))
		for sum, current := range previous.Files {
			if _, isInUse := office.Files[sum]; isInUse && current != in.before[sum] { // a drill has read it meanwhile
				office.Files[sum] = current
			}
		}
		r.Offices[u.of.String()] = office
	})
	return slices.Sorted(maps.Keys(in.stored))
}

// rebuildIndex replaces a missing or damaged index with the list of the intact manifests. Each was written after its files.
func rebuildIndex(ctx context.Context, bucket *s3.Bucket, of mesh.NodeID, ix bucketIndex) (bucketIndex, error) {
	stored, err := bucket.List(ctx, filesPrefix(of))
	if err != nil {
		return ix, err
	}
	var found []bucketEntry
	versions := map[string]int{} // by manifest
	for name := range stored {
		sum, isManifest := strings.CutSuffix(strings.TrimPrefix(name, filesPrefix(of)), ".json")
		if !isManifest {
			continue
		}
		m, err := readBucketManifest(ctx, bucket, of, bucketEntry{Manifest: sum})
		if err != nil && !errors.Is(err, errManifest) {
			return ix, err
		}
		if err == nil && len(m.Summary.Files) > 0 {
			e := newBucketEntry(m.Summary, sum)
			e.Brief = m.brief()
			found = append(found, e)
			versions[sum] = m.Summary.indexVersion()
		}
	}
	slices.SortFunc(found, func(a, b bucketEntry) int { return a.At.Compare(b.At) })
	for i, e := range found {
		e.ID = i + 1
		classify(&e.Point, ix.manifests())
		ix.Entries = append(ix.Entries, e)
		ix.Version = versions[e.Manifest]
		ix.isRebuilt = true
	}
	ix.number = max(ix.number, len(found)) // the next entry's ID derives from it
	return ix, nil
}

// interner holds one copy of each value. Restore points have most of their files in common.
type interner[T comparable] map[T]*T

func (in interner[T]) intern(value T) *T {
	shared, ok := in[value]
	if !ok {
		shared = new(value)
		in[value] = shared
	}
	return shared
}
