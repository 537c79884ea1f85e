package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/backup/s3"
	"posthouse/mesh"
)

// The drill reads the bucket back. An object's name is its SHA-256, so that needs no key. The object that has waited longest
// since its upload or its last check comes first, so new objects cannot starve old ones.

const (
	// checksFile is in the writer's data directory. Losing it only makes all objects unverified.
	checksFile = "bucket-checks.json"
	// defaultBudgetBytes is small, because providers charge for downloads.
	defaultBudgetBytes = 20 << 30
	// saveInterval bounds the downloads that a crash leaves out of the budget.
	saveInterval = 10 * time.Minute
)

// budgetSetting holds how many bytes the drill may read from the bucket in a month.
var budgetSetting = setting.Key[*int64]{Name: "backup.verify-budget", Codec: setting.JSON[*int64](),
	Label: setting.Label{Name: "monthly limit for verifying the bucket", Show: setting.ShowNumber(apitypes.FormatSize)}}

func (b *Backups) budgetBytes() int64 {
	if budget := budgetSetting.Get(b.state); budget != nil {
		return *budget
	}
	return defaultBudgetBytes
}

// checkRecord is the content of checksFile.
type checkRecord struct {
	Location     bucketLocation           `json:"location"`
	Month        string                   `json:"month,omitempty"` // in which SpentBytes were read
	SpentBytes   int64                    `json:"spent_bytes,omitempty"`
	CheckedAt    time.Time                `json:"checked_at,omitzero"` // when the last check ended
	Error        string                   `json:"error,omitempty"`     // why it ended early
	KeepsDeleted bool                     `json:"keeps_deleted,omitempty"`
	Offices      map[string]*officeChecks `json:"offices"`         // by node ID
	Locks        map[string]officeLocks   `json:"locks,omitempty"` // by node ID
}

// officeChecks describes the objects that the backups of one office use.
type officeChecks struct {
	Files map[string]fileCheck `json:"files"` // by SHA-256
	// DamagedManifests is the number of backups whose list of files cannot be read.
	DamagedManifests int `json:"damaged_manifests,omitempty"`
}

type fileCheck struct {
	SizeBytes int64 `json:"bytes"`
	// Turn orders the checks. It is the Unix time in milliseconds of the last one, or of when the object was first seen.
	Turn       int64 `json:"turn"`
	IsVerified bool  `json:"verified,omitempty"`
	IsDamaged  bool  `json:"damaged,omitempty"`
	IsArchived bool  `json:"archived,omitempty"`
}

// bucketChecks holds what is known about the objects in one bucket. It is safe for concurrent use.
type bucketChecks struct {
	mu     sync.Mutex
	record checkRecord
	totals *apitypes.BucketHealth // nil after a change
	// repaired counts the objects that were sent again since the last drill.
	repaired atomic.Int64
}

func newBucketChecks(at bucketLocation) *bucketChecks {
	return &bucketChecks{record: checkRecord{Location: at, Offices: map[string]*officeChecks{}}}
}

func (c *bucketChecks) edit(f func(*checkRecord)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.record)
	c.totals = nil
}

// filesOf returns a copy of an office's files, or nil if its backups have not been inspected.
func (c *bucketChecks) filesOf(of mesh.NodeID) map[string]fileCheck {
	c.mu.Lock()
	defer c.mu.Unlock()
	if office := c.record.Offices[of.String()]; office != nil {
		return maps.Clone(office.Files)
	}
	return nil
}

// health returns the totals. DamagedOffices holds node IDs.
func (c *bucketChecks) health() apitypes.BucketHealth {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.totals != nil {
		return *c.totals
	}
	h := apitypes.BucketHealth{CheckedAt: c.record.CheckedAt, CheckError: c.record.Error, KeepsDeleted: c.record.KeepsDeleted}
	for id, office := range c.record.Offices {
		damaged := office.DamagedManifests
		for _, f := range office.Files {
			h.TotalBytes += f.SizeBytes
			switch {
			case f.IsDamaged:
				damaged++
			case f.IsArchived:
				h.ArchivedBytes += f.SizeBytes
			case f.IsVerified:
				h.VerifiedBytes += f.SizeBytes
			}
		}
		if damaged > 0 {
			h.DamagedOffices = append(h.DamagedOffices, id)
		}
	}
	c.totals = &h
	return h
}

// spend reports whether the month's budget allows a download. The first one always fits, or a large object would block the rest.
func (c *bucketChecks) spend(sizeBytes, budgetBytes int64, now time.Time) (fits bool) {
	c.edit(func(r *checkRecord) {
		if month := now.Format("2006-01"); r.Month != month {
			r.Month = month
			r.SpentBytes = 0
		}
		fits = r.SpentBytes+sizeBytes <= budgetBytes || r.SpentBytes == 0 && budgetBytes > 0
		if fits {
			r.SpentBytes += sizeBytes
		}
	})
	return fits
}

func (b *Backups) checksPath() string { return filepath.Join(b.Config.DataDir, checksFile) }

// loadChecks returns what was stored for the current bucket.
func (b *Backups) loadChecks() *bucketChecks {
	checks := newBucketChecks(bucketSetting.Get(b.state))
	text, err := b.Env.Files.Read(b.checksPath())
	var stored checkRecord
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err == nil && stored.Location == checks.record.Location {
		maps.DeleteFunc(stored.Offices, func(_ string, office *officeChecks) bool { return office == nil })
		maps.Copy(checks.record.Offices, stored.Offices)
		stored.Offices = checks.record.Offices
		checks.record = stored
	}
	return checks
}

func (b *Backups) saveChecks(c *bucketChecks) {
	c.mu.Lock()
	text, err := json.Marshal(c.record)
	c.mu.Unlock()
	if err == nil {
		err = b.Env.Files.Write(b.checksPath(), text, 0o600)
	}
	if err != nil {
		b.Log.Warn("could not store which objects in the bucket are verified", "err", err)
	}
}

// isIntact downloads an object and compares it with its checksum. A failed request is an error, not damage.
func isIntact(ctx context.Context, bucket *s3.Bucket, of mesh.NodeID, f bucketFile) (bool, error) {
	hash := sha256.New()
	err := bucket.Get(ctx, f.object(of), 0, f.SizeBytes, hash)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return hex.EncodeToString(hash.Sum(nil)) == f.SHA256, err
}

// verifyBucket reads objects back and sends the damaged ones again. It returns nil unless this office is the writer.
func (b *Backups) verifyBucket(ctx context.Context, v *Verification, progress func(done, total int)) *apitypes.BucketVerification {
	s, isWriter := b.offsiteSnapshot()
	if !isWriter || s.checks == nil || b.Gate.Check() != nil {
		return nil
	}
	if v.Bucket == nil {
		v.Bucket = new(apitypes.BucketVerification)
		v.BucketSince = b.Now()
	}
	out := v.Bucket
	err := b.updateOffices(ctx, s, true)
	if !errors.Is(err, errSuperseded) { // one office's failed upload is no reason to leave the rest unchecked
		err = cmp.Or(b.readBack(ctx, s, v, progress), err)
	}
	if err == nil && len(s.checks.health().DamagedOffices) > 0 {
		err = b.updateOffices(ctx, s, true)
	}
	if errors.Is(err, errSuperseded) {
		return nil
	}
	if ctx.Err() == nil {
		s.checks.edit(func(r *checkRecord) {
			r.CheckedAt = b.Now()
			r.Error = ""
			if err != nil {
				r.Error = explainFailure(err).Error()
			}
		})
	}
	b.saveChecks(s.checks)
	b.Lifecycle.Changes.Send()
	out.Repaired = int(s.checks.repaired.Swap(0))
	out.Health = b.bucketHealth(s)
	return out
}

// dueFile is an object that awaits its check.
type dueFile struct {
	bucketFile
	of   mesh.NodeID
	turn int64
}

// dueFiles leaves out the objects that were verified after since, when the drill began.
func (b *Backups) dueFiles(checks *bucketChecks, since time.Time) (due []dueFile) {
	now := b.Now().UnixMilli()
	for _, x := range b.state.Nodes() {
		for sum, f := range checks.filesOf(x.ID) {
			if f.Turn > now { // the clock was wrong
				f.Turn = 0
			}
			if isDone := f.IsVerified && f.Turn > since.UnixMilli(); !isDone && !f.IsArchived {
				due = append(due, dueFile{bucketFile{sum, f.SizeBytes}, x.ID, f.Turn})
			}
		}
	}
	slices.SortFunc(due, func(x, y dueFile) int { return cmp.Or(cmp.Compare(x.turn, y.turn), cmp.Compare(x.SHA256, y.SHA256)) })
	return due
}

func (b *Backups) readBack(ctx context.Context, s offsiteState, v *Verification, progress func(done, total int)) error {
	out := v.Bucket
	bucket, err := openBucket(b.Host)
	if err != nil {
		return err
	}
	plannedBytes := min(b.budgetBytes(), s.checks.health().TotalBytes)
	saved := time.Now()
	for _, f := range b.dueFiles(s.checks, v.BucketSince) {
		if b.writerSettings() != s.settings {
			return errSuperseded
		}
		if !s.checks.spend(f.SizeBytes, b.budgetBytes(), b.Company.Now()) {
			out.IsBudgetSpent = true
			return nil
		}
		if progress != nil {
			progress(int(out.ReadBytes>>20), int(plannedBytes>>20))
		}
		ok, err := isIntact(ctx, bucket, f.of, f.bucketFile)
		if err != nil {
			return err
		}
		out.ReadBytes += f.SizeBytes
		s.checks.edit(func(r *checkRecord) {
			files := r.Offices[f.of.String()].Files
			if _, isInUse := files[f.SHA256]; isInUse {
				files[f.SHA256] = fileCheck{SizeBytes: f.SizeBytes, Turn: b.Now().UnixMilli(), IsVerified: ok, IsDamaged: !ok}
			}
		})
		if time.Since(saved) > saveInterval {
			b.saveChecks(s.checks)
			saved = time.Now()
		}
	}
	return nil
}

func (b *Backups) bucketHealth(s offsiteState) (h apitypes.BucketHealth) {
	if s.checks == nil {
		return h
	}
	h = s.checks.health()
	if budget := b.budgetBytes(); budget > 0 && h.TotalBytes > h.ArchivedBytes {
		h.FullCheckMonths = int((h.TotalBytes-h.ArchivedBytes-1)/budget + 1)
	}
	var names []string
	for _, x := range b.state.Nodes() {
		if slices.Contains(h.DamagedOffices, x.ID.String()) {
			names = append(names, x.Name)
		}
	}
	h.DamagedOffices = names
	return h
}
