package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/backup/s3"
	"posthouse/mesh"
)

// With a lock period, each object that the backups use stays locked for at least that long from now. An upload is locked
// for lockReserve more, and the writer extends the lock before that reserve is spent. Pruning only adds delete markers.

const (
	lockDay     = 24 * time.Hour
	lockReserve = apitypes.LockReserveDays * lockDay
	// With less than dueReserve left on one lock, all locks with less than renewalReserve are extended.
	dueReserve     = lockDay
	renewalReserve = 2 * lockDay
	// lockRequests is the number of concurrent requests. A large backup has millions of objects.
	lockRequests = 16
	// maxLockFailures ends a pass after that many failures in a row, because the cause is then unlikely to be an object.
	maxLockFailures = 100
)

// lockSetting holds for how many days the objects in the bucket stay locked.
var lockSetting = setting.Key[int]{Name: "backup.lock", Codec: setting.Int(),
	Label: setting.Label{Name: "days for which backups are locked"}}

// officeLocks holds the locks of one office's objects. It is immutable once it is in a checkRecord, except for deletions from Objects.
type officeLocks struct {
	Objects map[string]objectLock `json:"objects"` // by name
	// Earliest is the lowest Until.
	Earliest int64 `json:"earliest"`
}

// objectLock is the lock of one version. Both times are Unix times in milliseconds, by the provider's clock.
type objectLock struct {
	Modified int64 `json:"modified"`        // identifies the version
	Until    int64 `json:"until,omitempty"` // as read back; 0 if there is none or it is unknown
	// failures counts the attempts to extend the lock that have failed since the last success.
	failures int
}

// locksOf returns a copy of an office's locks.
func (c *bucketChecks) locksOf(of mesh.NodeID) officeLocks {
	c.mu.Lock()
	defer c.mu.Unlock()
	locks := c.record.Locks[of.String()]
	locks.Objects = maps.Clone(locks.Objects)
	return locks
}

// earliestLock returns the zero time unless the locks of all of an office's objects have been read back.
func (c *bucketChecks) earliestLock(of mesh.NodeID) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if earliest := c.record.Locks[of.String()].Earliest; earliest > 0 {
		return time.UnixMilli(earliest).UTC()
	}
	return time.Time{}
}

// compareVersion reports whether the writer has locked a version of an object, and whether that is the listed one.
func (c *bucketChecks) compareVersion(of mesh.NodeID, name string, listed s3.Object) (isKnown, isSame bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lock, isKnown := c.record.Locks[of.String()].Objects[name]
	return isKnown, isKnown && lock.Modified == listed.ModifiedAt.UnixMilli()
}

// acceptVersion lets the writer lock the current version of an object, because it is known to have the right content.
func (c *bucketChecks) acceptVersion(of mesh.NodeID, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.record.Locks[of.String()].Objects, name)
}

// isOverwritten reports whether a locked file has a new version with other content, although its size is right.
func (u bucketUpdate) isOverwritten(ctx context.Context, f bucketFile, listed s3.Object) (bool, error) {
	isKnown, isSame := u.checks.compareVersion(u.of, f.object(u.of), listed)
	if !isKnown || isSame {
		return false, nil
	}

	ok, err := isIntact(ctx, u.bucket, u.of, f)
	if ok {
		u.checks.acceptVersion(u.of, f.object(u.of))
	}
	return !ok, err
}

// withLock returns an update that locks its uploads, unless days is 0.
func (u bucketUpdate) withLock(days int) bucketUpdate {
	u.lockPeriod = time.Duration(min(days, apitypes.MaxLockDays)) * lockDay
	if u.lockPeriod > 0 {
		u.bucket = u.bucket.WithLock(func() time.Time { return u.lockEnd(lockReserve) })
	}
	return u
}

// lockEnd returns the end of the lock period plus a reserve. It takes the earlier of two clocks, because no lock can be shortened.
func (u bucketUpdate) lockEnd(reserve time.Duration) time.Time {
	now := u.store.Now()
	if provider := u.bucket.ProviderTime(); !provider.IsZero() && provider.Before(now) {
		now = provider
	}
	return now.Add(u.lockPeriod + reserve)
}

// listingError is a failure of the whole bucket, as opposed to one of an object.
type listingError struct{ error }

// Unwrap returns the cause.
func (e listingError) Unwrap() error { return e.error }

// extendOffices extends the locks of some offices, and returns the first failure.
func (u bucketUpdate) extendOffices(ctx context.Context, offices []mesh.NodeID) (failure error) {
	for _, office := range offices {
		u.of = office
		err := u.extendLocks(ctx)
		if errors.Is(err, errSuperseded) || ctx.Err() != nil {
			return cmp.Or(ctx.Err(), err)
		}
		failure = cmp.Or(failure, err)
		if errors.As(err, new(listingError)) { // each further office would wait for the same timeout
			break
		}
	}
	return failure
}

// extendLocks reads back the locks of the office's new objects, and extends those that end too soon. It takes all objects
// that pruning has left, so that it works even if the update fails.
func (u bucketUpdate) extendLocks(ctx context.Context) error {
	indexes, err := u.bucket.List(ctx, indexPrefix(u.of))
	if err != nil {
		return listingError{err}
	}
	if !u.areLocksDue(indexes) {
		return nil
	}
	stored, err := u.bucket.List(ctx, filesPrefix(u.of))
	if err != nil {
		return listingError{err}
	}
	maps.Copy(stored, indexes)

	before := u.checks.locksOf(u.of).Objects
	locks := map[string]objectLock{}
	var due []string
	renewalEnd := u.lockEnd(renewalReserve).UnixMilli()
	for name, object := range stored {
		lock, isKnown := before[name]
		isSame := lock.Modified == object.ModifiedAt.UnixMilli()
		if isKnown && !isSame && strings.HasSuffix(name, ending) {
			locks[name] = lock // the next inspection checks its content
			continue
		}
		if !isSame {
			lock = objectLock{Modified: object.ModifiedAt.UnixMilli()}
		}
		locks[name] = lock
		if lock.Until < renewalEnd {
			due = append(due, name)
		}
	}

	err = u.extendEach(ctx, due, locks)
	u.recordLocks(locks)
	return err
}

// areLocksDue reports whether there is a new index, or a lock that ends too soon.
func (u bucketUpdate) areLocksDue(indexes map[string]s3.Object) bool {
	for name, index := range indexes {
		if _, isSame := u.checks.compareVersion(u.of, name, index); !isSame {
			return true
		}
	}
	return len(indexes) > 0 && u.checks.earliestLock(u.of).Before(u.lockEnd(dueReserve))
}

// extendEach extends the locks of the named objects, updates them in locks, and returns the first failure. Objects that have
// failed before come last, so that they cannot keep a pass from reaching the others. Otherwise, the newest come first.
func (u bucketUpdate) extendEach(ctx context.Context, names []string, locks map[string]objectLock) error {
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(locks[a].failures, locks[b].failures), cmp.Compare(locks[b].Modified, locks[a].Modified))
	})

	var mu sync.Mutex // guards locks and these two
	var failure error
	failuresInRow := 0

	group, running := errgroup.WithContext(ctx)
	group.SetLimit(lockRequests)
	for _, name := range names {
		if running.Err() != nil {
			break
		}
		group.Go(func() error {
			mu.Lock()
			lock := locks[name]
			mu.Unlock()

			until, err := u.extendLock(running, name, lock)

			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				locks[name] = objectLock{Modified: lock.Modified, Until: until.UnixMilli()}
				failuresInRow = 0
			case errors.Is(err, fs.ErrNotExist): // the next inspection reports it
				delete(locks, name)
			case errors.Is(err, errSuperseded), running.Err() != nil:
				return err
			default:
				lock.failures++
				locks[name] = lock
				failure = cmp.Or(failure, err)
				failuresInRow++
			}
			if failuresInRow >= maxLockFailures {
				return failure
			}
			return nil
		})
	}
	err := group.Wait()
	return cmp.Or(err, failure, ctx.Err())
}

func (u bucketUpdate) extendLock(ctx context.Context, name string, known objectLock) (time.Time, error) {
	if !u.isCurrent() {
		return time.Time{}, errSuperseded
	}
	if known.Until == 0 { // its upload has probably locked it
		until, err := u.bucket.ReadLock(ctx, name)
		if err != nil || until.After(u.lockEnd(renewalReserve)) {
			return until, err
		}
	}
	return u.bucket.ExtendLock(ctx, name, u.lockEnd(lockReserve))
}

func (u bucketUpdate) recordLocks(objects map[string]objectLock) {
	locks := officeLocks{Objects: objects}
	isFirst := true
	for _, lock := range objects {
		if isFirst || lock.Until < locks.Earliest {
			locks.Earliest = lock.Until
		}
		isFirst = false
	}

	u.checks.edit(func(r *checkRecord) {
		if r.Locks == nil {
			r.Locks = map[string]officeLocks{}
		}
		r.Locks[u.of.String()] = locks
	})
}

// lockOffices extends the locks of all current and former offices. A failure is kept for the status, and stops no backup.
func (b *Backups) lockOffices(ctx context.Context, s offsiteState, u bucketUpdate) {
	if u.lockPeriod == 0 {
		u.checks.edit(func(r *checkRecord) { r.Locks = nil })
		return
	}

	var offices []mesh.NodeID
	for _, x := range b.state.Nodes() {
		offices = append(offices, x.ID)
	}
	failure := u.extendOffices(ctx, offices)
	if errors.Is(failure, errSuperseded) || ctx.Err() != nil {
		return
	}

	if failure != nil {
		b.Log.Warn("could not extend the locks in the bucket", "err", failure)
	}
	b.editOffsite(func(current *offsiteState) {
		if current.settings == s.settings {
			current.lockErr = failure
		}
	})
}

// lockedUntil returns the end of the earliest lock, or the zero time unless the locks of all backups have been read back.
func (s offsiteState) lockedUntil() (earliest time.Time) {
	for of, ix := range s.indexes {
		if len(ix.Entries) == 0 {
			continue
		}
		until := s.checks.earliestLock(of)
		if until.IsZero() {
			return until
		}
		if earliest.IsZero() || until.Before(earliest) {
			earliest = until
		}
	}
	return earliest
}

// lockConditions warns while the backups in the bucket with a URL are locked for less than some days.
func (s offsiteState) lockConditions(url string, days int, now time.Time, add func(alerts.Condition)) {
	until := s.lockedUntil()
	if days == 0 || !until.Before(now.Add(time.Duration(days)*lockDay)) {
		return
	}

	hadTime := now.Sub(s.since) > lockDay // to apply a longer period
	if s.lockErr != nil {
		e := explainFailure(s.lockErr)
		add(alerts.Warningf(alerts.BucketUnlocked, "", "The locks of the backups in %s cannot be extended. %v", url, e.TextPhrase()).
			WithNext("%v", e.NextPhrase()))
	} else if !until.IsZero() && hadTime {
		add(alerts.Warningf(alerts.BucketUnlocked, "", "Some backups in %s are locked only until %s.", url, until.Format(time.DateOnly)).
			WithNext("Verify the backups, and check whether the line to the bucket is fast enough."))
	}
}

// lockDaysAfter returns the lock period that applies after a change to a bucket.
func (b *Backups) lockDaysAfter(r apitypes.BackupChange) (int, error) {
	if r.LockDays == nil {
		return lockSetting.Get(b.state), nil
	}
	return *r.LockDays, apitypes.CheckLockDays(*r.LockDays)
}
