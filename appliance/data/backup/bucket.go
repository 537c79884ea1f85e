package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup/s3"
	"posthouse/appliance/data/backup/tail"
	"posthouse/mesh"
)

// A bucket holds the backups of each office below the prefix that the administrator chose:
//
//	NODE/index-NUMBER.json  a bucketIndex, sealed like a manifest; the highest intact one counts
//	NODE/files/SHA256.json  a bucketManifest
//	NODE/files/SHA256.list  a part of the manifest of a large backup
//	NODE/files/SHA256.age   an encrypted file, as the storing office received it
//
// It also has NODE/epoch after a revert or a restore; see epoch.go.
//
// An update writes the files, then the manifest, then the next index, and only then deletes anything. No intact object
// is overwritten with other content, so the bucket is restorable after a crash, even if a write is not atomic.

// compressedIndex is the version of an index whose latest backup is compressed.
const compressedIndex = 2

// largeIndex is the version of an index while any of its backups is large.
const largeIndex = 3

func (x *Summary) indexVersion() int {
	if x.isCompressed() {
		return compressedIndex
	}
	return 1
}

// bucketIndex lists the backups of one office in a bucket.
type bucketIndex struct {
	Version int           `json:"version"` // 1, compressedIndex or largeIndex
	Entries []bucketEntry `json:"entries"` // oldest first; the last one is the latest backup
	Policy  policy        `json:"policy"`
	Expiry  dayCount      `json:"expiry,omitzero"`

	number    int      // the highest in use
	objects   []string // the names of all indexes; more than one means that an update was not finished
	isRebuilt bool     // none of them is intact
}

// bucketEntry is a backup in a bucket.
type bucketEntry struct {
	Point
	Office   string    `json:"office"`
	MadeAt   time.Time `json:"made_at"`  // Summary.At, by the sender's clock
	Manifest string    `json:"manifest"` // its SHA-256
	// Start is Summary.Start.
	Start *tail.Position `json:"start,omitempty"`
	// IsCompressed is set by each inspection. Indexes from before 1.6 lack it.
	IsCompressed bool `json:"compressed,omitempty"`
	// Brief, if not nil, describes a backup with many files, so that finding it does not need the manifest.
	Brief *bucketManifest `json:"brief,omitempty"`
}

// bucketManifest maps the files of a backup to objects.
type bucketManifest struct {
	Summary Summary               `json:"summary"`
	Files   map[string]bucketFile `json:"files"`
	// Parts holds the SHA-256 of each part of a large backup's list. Summary and Files are then incomplete.
	Parts []string `json:"parts,omitempty"`
}

type bucketFile struct {
	SHA256    string `json:"sha256"`
	SizeBytes int64  `json:"bytes"`
}

func indexPrefix(of mesh.NodeID) string { return of.String() + "/index-" }
func filesPrefix(of mesh.NodeID) string { return of.String() + "/files/" }

func (f bucketFile) object(of mesh.NodeID) string  { return filesPrefix(of) + f.SHA256 + ending }
func (e bucketEntry) object(of mesh.NodeID) string { return filesPrefix(of) + e.Manifest + ".json" }

// latest returns the zero value if there is no backup.
func (ix bucketIndex) latest() bucketEntry {
	if len(ix.Entries) == 0 {
		return bucketEntry{}
	}
	return ix.Entries[len(ix.Entries)-1]
}

// lacks reports whether a backup belongs in the bucket and is not there. An older one does not, because it would displace
// a better one. A date in the future is ignored, or one wrong clock would stop all further copies.
func (ix bucketIndex) lacks(x Summary, now time.Time) bool {
	last := ix.latest().MadeAt
	return len(x.Files) > 0 && !x.At.Equal(last) && (x.At.After(last) || last.After(now))
}

// manifests returns the entries in the form that the retention rules take.
func (ix bucketIndex) manifests() (out []manifest) {
	for _, e := range ix.Entries {
		out = append(out, manifest{Point: e.Point})
	}
	return out
}

// points returns the restore points, oldest first.
func (ix bucketIndex) points() []Point {
	if ix.Policy.Applied.IsOff() {
		return nil
	}
	return retain(ix.manifests(), ix.Policy.Applied)
}

// readIndex returns an index with Version 0 if the bucket has no backup of the office.
func readIndex(ctx context.Context, bucket *s3.Bucket, of mesh.NodeID) (bucketIndex, error) {
	stored, err := bucket.List(ctx, indexPrefix(of))
	if err != nil {
		return bucketIndex{}, err
	}
	var ix bucketIndex
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if _, err := fmt.Sscanf(strings.TrimPrefix(name, indexPrefix(of)), "%d.json", &ix.number); err == nil {
			ix.objects = append(ix.objects, name)
		}
	}
	if bucket.IsPast() { // it includes deleted indexes, and the numbers start again if all were deleted
		slices.SortStableFunc(ix.objects, func(a, b string) int { return stored[a].ModifiedAt.Compare(stored[b].ModifiedAt) })
	}
	for _, name := range slices.Backward(ix.objects) {
		b, err := bucket.Read(ctx, name)
		if err != nil {
			return ix, err
		}
		if payload, ok := unseal(b); ok {
			if json.Unmarshal(payload, &ix) != nil || ix.Version < 1 || ix.Version > largeIndex {
				return ix, fmt.Errorf("%s in the bucket was written by a newer version: install that version first", name)
			}
			return ix, nil
		}
	}
	return rebuildIndex(ctx, bucket, of, ix)
}

// readBucketManifest returns errManifest if the manifest is missing or damaged.
func readBucketManifest(ctx context.Context, bucket *s3.Bucket, of mesh.NodeID, e bucketEntry) (m bucketManifest, err error) {
	b, err := readChecked(ctx, bucket, e.object(of), e.Manifest)
	if err != nil {
		return m, err
	}
	if json.Unmarshal(b, &m) != nil {
		return m, errManifest
	}

	if m.Summary.Paged != nil {
		m.Summary = *m.Summary.Paged
		delete(m.Files, stubFile)
	}
	return m, nil
}

// bucketUpdate brings the backups of one office in a bucket up to date. The bucket has its own history, to which an update
// adds at most one backup. What the store lacks is therefore never a reason to delete anything.
type bucketUpdate struct {
	bucket *s3.Bucket
	store  *Store
	of     mesh.NodeID
	checks *bucketChecks
	// isDrill compares the backups with the objects even if nothing has changed.
	isDrill bool
	// lockPeriod is 0 unless the objects are locked; see withLock.
	lockPeriod time.Duration
	// expiry returns from when a backup that was made at a given time may be deleted, and after how many counted days.
	// The time is zero if the backup is kept.
	expiry func(made time.Time) (from time.Time, days int)
	// isCurrent reports whether the bucket is still wanted, and mayDelete whether this office is certain to be its writer.
	isCurrent, mayDelete func() bool
}

var errSuperseded = errors.New("the backup settings have changed")

// run returns the index that is in the bucket afterward.
func (u bucketUpdate) run(ctx context.Context) (bucketIndex, error) {
	old, err := readIndex(ctx, u.bucket, u.of)
	if err != nil {
		return old, err
	}
	ix, now := old, u.store.Now()
	ix.Entries = slices.Clone(old.Entries)
	if err := u.addLatest(ctx, &ix, now); err != nil || ix.Version == 0 {
		return old, err
	}
	ix.Policy = ix.Policy.advance(u.store.Retention(), now)
	from, days := u.expiry(ix.latest().MadeAt)
	if today := now.Format(time.DateOnly); from.IsZero() || len(ix.Entries) == 0 {
		ix.Expiry = dayCount{}
	} else if today != ix.Expiry.LastDay {
		ix.Expiry = dayCount{Version: 1, Days: ix.Expiry.Days + 1, LastDay: today}
	}
	isAdded := len(ix.Entries) > len(old.Entries)
	isUnchanged := !isAdded && ix.Policy == old.Policy && ix.Expiry == old.Expiry
	isFinished := len(old.objects) == 1 && !old.isRebuilt
	needsInspection := u.isDrill || u.checks.filesOf(u.of) == nil
	if isUnchanged && isFinished && !needsInspection {
		return old, nil
	}
	inspected, err := u.inspect(ctx, &ix)
	if err != nil {
		return old, err
	}
	mayDelete := u.mayDelete()
	switch {
	case mayDelete && ix.Expiry.Days > days && !now.Before(from):
		ix.Entries = nil
	case ix.latest().IsDamaged && isAdded:
		return old, errors.New("the bucket does not return the files that were just uploaded")
	case ix.latest().IsDamaged:
		mayDelete = false
	case mayDelete:
		points, latest := retain(ix.manifests(), ix.Policy.Applied), ix.latest().ID
		ix.Entries = slices.DeleteFunc(ix.Entries, func(e bucketEntry) bool {
			return e.ID != latest && !slices.ContainsFunc(points, func(p Point) bool { return p.ID == e.ID && isRetained(p) })
		})
	}
	ix.Version = inspected.indexVersion(ix)
	b, err := seal(ix)
	if err == nil {
		err = u.bucket.Write(ctx, fmt.Sprintf("%s%010d.json", indexPrefix(u.of), ix.number+1), b)
	}
	if err != nil {
		return old, err
	}
	unused := u.record(inspected, ix.Entries)
	if !mayDelete {
		return ix, nil
	}
	for _, name := range append(unused, old.objects...) {
		if err := u.bucket.Remove(ctx, name); err != nil {
			return ix, err
		}
	}
	return ix, nil
}

// addLatest uploads the store's latest backup, if the bucket lacks it, and adds it to ix.
func (u bucketUpdate) addLatest(ctx context.Context, ix *bucketIndex, now time.Time) error {
	dir := u.store.of(u.of)
	x := u.store.readBrief(dir)
	if from, _ := u.expiry(x.At); !ix.lacks(x, now) || !from.IsZero() && !now.Before(from) {
		return nil
	}
	h, err := u.store.snapshot(dir)
	if err != nil {
		return err
	}
	if x = h.latest; len(x.Files) == 0 { // it has expired meanwhile
		return nil
	}
	e, err := u.uploadLatest(ctx, h, false)
	if err != nil {
		return err
	}
	e.ID = ix.number + 1
	if i := slices.IndexFunc(h.manifests, func(p manifest) bool { return p.ID == x.Point }); i >= 0 {
		e.At = h.manifests[i].At.In(now.Location()) // the sender is not trusted to date a restore point
		classify(&e.Point, ix.manifests())
	}
	ix.Version, ix.Entries = x.indexVersion(), append(ix.Entries, e)
	return nil
}

// newBucketEntry returns the entry, without an ID, for a backup that has files.
func newBucketEntry(x Summary, manifestSum string) bucketEntry {
	e := bucketEntry{Point: Point{At: x.At, Bytes: x.SizeBytes}, Office: x.Office, MadeAt: x.At, Manifest: manifestSum, Start: x.Start}
	_, e.KeyMark = unkeyed(x.Files[0])
	return e
}

// uploadLatest uploads the files of the latest backup that the bucket lacks, and then its manifest. A repair trusts no stored part.
func (u bucketUpdate) uploadLatest(ctx context.Context, h *history, isRepair bool) (e bucketEntry, err error) {
	stored, err := u.bucket.List(ctx, filesPrefix(u.of))
	if err != nil {
		return e, err
	}
	m := bucketManifest{Summary: h.latest, Files: map[string]bucketFile{}}
	m.Summary.Point, m.Summary.Versions, m.Summary.Turnover = 0, nil, Turnover{} // these describe the store
	h.latest.indexVersions()
	for _, name := range h.latest.Files {
		if !u.isCurrent() {
			return e, errSuperseded
		}
		if m.Files[name], err = u.upload(ctx, h, name, stored); err != nil {
			return e, err
		}
	}

	if isRepair {
		stored = nil
	}
	if m.Summary.isLarge() {
		if m, err = u.uploadParts(ctx, m, stored); err != nil {
			return e, err
		}
	}
	b, err := json.Marshal(m)
	if err != nil {
		return e, err
	}
	e = newBucketEntry(h.latest, fmt.Sprintf("%x", sha256.Sum256(b)))
	return e, u.bucket.Write(ctx, e.object(u.of), b)
}

// upload copies a file of the latest backup unless it is among the stored objects.
func (u bucketUpdate) upload(ctx context.Context, h *history, name string, stored map[string]s3.Object) (f bucketFile, err error) {
	local := storedFile{h, name, filepath.Join(h.dir, name)}
	size := h.current[name]
	// An unfinished backup may have replaced the file.
	retired := pointFile{Name: name, Version: h.latest.versionOf(name)}.retiredName()
	if retiredSize, ok := h.entries[retired]; ok {
		local, size = storedFile{h, retired, h.path(retired)}, retiredSize
	}
	want, err := h.readChecksum(local.name)
	if f = (bucketFile{want.SHA256, size}); err != nil || size > 0 && stored[f.object(u.of)].SizeBytes == size {
		return f, err
	}
	return u.send(ctx, local, want.SHA256, stored)
}

// send copies a file unless it is among the stored objects. It refuses a damaged file. wantSum may be "" if it is unknown.
func (u bucketUpdate) send(ctx context.Context, local storedFile, wantSum string, stored map[string]s3.Object) (f bucketFile, err error) {
	err = withFile(local.h.FS, local.path, func(content *io.SectionReader) error {
		hash := sha256.New()
		if _, err := io.Copy(hash, content); err != nil {
			return err
		}
		f = bucketFile{hex.EncodeToString(hash.Sum(nil)), content.Size()}
		switch {
		case f.SizeBytes == 0 || wantSum != "" && wantSum != f.SHA256:
			return errors.Join(fmt.Errorf("%s is damaged; the next backup replaces it", local.path),
				u.store.verifyFile(ctx, local, new(apitypes.BackupVerification))) // marks it
		case stored[f.object(u.of)].SizeBytes == f.SizeBytes: // an older version stored it without a checksum
			return nil
		}
		if err := u.bucket.Put(ctx, f.object(u.of), content); err != nil {
			return err
		}
		u.checks.acceptVersion(u.of, f.object(u.of))
		return nil
	})
	return f, err
}
