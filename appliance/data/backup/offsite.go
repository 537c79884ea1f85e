package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup/s3"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// With a bucket, one master candidate, the writer, receives the backups of all offices, including its own, and copies
// them to the bucket. The setting backup.place names it.

// BucketTimeout limits the requests for which an administrator waits.
const BucketTimeout = 25 * time.Second

// bucketLocation is the public part of the bucket's settings.
type bucketLocation struct {
	URL      string `json:"url"`
	Endpoint string `json:"endpoint"`
	Region   string `json:"region,omitempty"`
}

var (
	// bucketSetting names the bucket to which backups are copied, as JSON. It counts only while backup.place is a node ID.
	bucketSetting = setting.Key[bucketLocation]{Name: "backup.bucket", Codec: setting.JSON[bucketLocation](),
		Label: setting.Label{Name: "backup bucket"}}
	// credentialsSecret holds the bucket's apitypes.BucketAccess as JSON.
	credentialsSecret = setting.Secret{Name: "backup.credentials",
		Label:      setting.Label{Name: "credentials for the backup bucket"},
		AfterTheft: setting.Advice{Kind: apitypes.SecretBucket, Text: apitypes.BucketAdvice, Subject: bucketSubject}}
)

// BucketURL returns the bucket whose credentials the master candidates have, or "".
func BucketURL(state *domain.Machine) string { return bucketSetting.Get(state).URL }

// BucketAccess completes credentials with the endpoint and the region of the company's bucket, which every office knows.
func BucketAccess(state *domain.Machine, credentials apitypes.BucketAccess) *apitypes.BucketAccess {
	location := bucketSetting.Get(state)
	credentials.Endpoint = location.Endpoint
	credentials.Region = location.Region
	return &credentials
}

func bucketSubject(state *domain.Machine, _ setting.Secret) (url string, isInUse bool) {
	url = BucketURL(state)
	return url, url != ""
}

// offsiteState is what the writer knows about the bucket.
type offsiteState struct {
	settings string    // the writerSettings to which the rest applies
	since    time.Time // when they took effect
	indexes  map[mesh.NodeID]bucketIndex
	due      time.Time // of the next update, monotonic; zero if one was requested
	err      error     // of the last update
	failures int       // in a row
	lockErr  error     // of the last attempt to extend the locks
	running  bool
	checks   *bucketChecks // nil until the first update
}

// writerOf returns the office that writes the bucket, or false if backups do not go to one. If the chosen office is no longer
// a master candidate, all offices select the same successor.
func writerOf(state *domain.Machine) (*domain.Node, bool) {
	chosen, err := mesh.ParseNodeID(placeOf(state))
	if err != nil || BucketURL(state) == "" {
		return nil, false
	}
	candidates := slices.DeleteFunc(placement.Offices(state), func(x *domain.Node) bool { return !x.Candidate() })
	if i := slices.IndexFunc(candidates, func(x *domain.Node) bool { return x.ID == chosen }); i >= 0 {
		return candidates[i], true
	}
	if len(candidates) == 0 {
		return nil, false
	}
	return slices.MaxFunc(candidates, func(x, y *domain.Node) int {
		return cmp.Or(cmp.Compare(x.Priority, y.Priority), cmp.Compare(y.ID, x.ID))
	}), true
}

// writerSettings identifies the bucket, its credentials and the lock period. It returns "" unless this office is the writer.
func (b *Backups) writerSettings() string {
	if x, ok := writerOf(b.state); !ok || x.ID != b.Offices.Self() {
		return ""
	}
	return fmt.Sprint(bucketSetting.Get(b.state), credentialsSecret.Version(b.state), lockSetting.Get(b.state))
}

func openBucket(h part.Host) (*s3.Bucket, error) {
	return openFrom(h, apitypes.RestoreRequest{From: BucketURL(h.Company.State())})
}

// storedAccess returns the endpoint and the credentials of the company's bucket.
func storedAccess(h part.Host) (*apitypes.BucketAccess, error) {
	var access apitypes.BucketAccess
	text, err := credentialsSecret.Open(h.Company.State())
	if err != nil || json.Unmarshal(text, &access) != nil {
		return nil, apitypes.Errorf(apitypes.Unavailable, "bucket.credentials", "This office cannot read the credentials for the bucket.").
			WithNext("Enter the access key and the secret key for the bucket.")
	}
	return &access, nil
}

// HasAccess reports whether the company's bucket is opened with the given credentials.
func HasAccess(h part.Host, credentials apitypes.BucketAccess) bool {
	stored, err := storedAccess(h)
	return err == nil && stored.AccessKey == credentials.AccessKey && stored.SecretKey == credentials.SecretKey
}

// DialBucket returns the URL of the company's bucket and a Dial that reads it. The Dial is nil if there is no bucket or
// this office is branch-only. It keeps serving the backups that it saw first, so use a new one for each restore.
func DialBucket(h part.Host) (url string, dial Dial) {
	if url = BucketURL(h.Company.State()); url == "" || !h.Offices.IsCandidate(h.Offices.Self()) {
		return url, nil
	}
	return url, dialBucket(h.Log, func() (*s3.Bucket, error) { return openBucket(h) })
}

// listOwn returns this office's latest backup. A restored writer finds it only in the bucket, and must not replace it at
// once, because the other offices may still need it for their own restore.
func (b *Backups) listOwn(ctx context.Context, dial Dial) (Summary, error) {
	x, err := b.describeOwn(ctx, dial)
	if _, bucket := DialBucket(b.Host); bucket != nil && err == nil && len(x.Files) == 0 && b.writerSettings() != "" {
		return Describe(ctx, b.Offices.Self(), bucket)
	}
	return x, err
}

// checkBucket tests the bucket in a request, if there is one. See s3.Bucket.KeepsDeleted for the result.
func (b *Backups) checkBucket(ctx context.Context, r apitypes.BackupChange) (keepsDeleted bool, err error) {
	if !apitypes.IsBucketURL(r.To) {
		hasOptions := r.Via != "" || r.VerifyBudgetBytes != nil || r.Compress != nil || r.LockDays != nil
		if r.Bucket != nil || hasOptions {
			return false, apitypes.Errorf(apitypes.Usage, "bucket.url", "These options apply only to a bucket, such as s3://bucket/prefix.")
		}
		return false, nil
	}
	if err := b.Company.CheckCanAdminister(); err != nil {
		return false, err
	}
	if r.VerifyBudgetBytes != nil && *r.VerifyBudgetBytes < 0 {
		return false, apitypes.Errorf(apitypes.Usage, "bucket.budget", "The monthly limit for verifying the bucket cannot be negative.")
	}
	lockDays, err := b.lockDaysAfter(r)
	if err != nil {
		return false, err
	}
	isSameBucket := r.Bucket == nil && strings.TrimSuffix(r.To, "/") == BucketURL(b.state)
	if isSameBucket && lockDays <= lockSetting.Get(b.state) {
		return false, nil
	}
	bucket, err := openFrom(b.Host, apitypes.RestoreRequest{From: r.To, Bucket: r.Bucket})
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, BucketTimeout)
	defer cancel()
	if lockDays > 0 {
		err = bucket.CheckLock(ctx, time.Duration(lockDays)*lockDay+lockReserve)
	} else {
		err = bucket.Check(ctx)
	}
	if err != nil {
		return false, err
	}
	keepsDeleted, _ = bucket.KeepsDeleted(ctx)
	return keepsDeleted, nil
}

// planBucket adds the bucket in r and its writer to change. For any other destination, it removes the bucket.
func (b *Backups) planBucket(r apitypes.BackupChange, change *domain.SetSettings) error {
	if !apitypes.IsBucketURL(r.To) {
		if BucketURL(b.state) != "" {
			bucketSetting.Remove(change.Values)
			credentialsSecret.Remove(change)
		}
		if compressionSetting.Get(b.state) { // the next bucket needs its own confirmation
			compressionSetting.Remove(change.Values)
		}
		if lockSetting.IsStored(b.state) {
			lockSetting.Remove(change.Values)
		}
		return nil
	}
	writer := placement.Default(b.state, b.Offices.Self())
	if r.Via != "" {
		x, err := placement.ByName(b.Company, r.Via)
		if err != nil {
			return err
		}
		if writer = x.ID; !x.Candidate() {
			return apitypes.Errorf(apitypes.Conflict, "bucket.branch", "%s is a branch-only office and never receives the bucket's credentials.",
				x.Name).WithNext("Choose a master candidate.")
		}
	} else if id, err := mesh.ParseNodeID(placeOf(b.state)); err == nil && b.Offices.IsCandidate(id) {
		writer = id // it has the backups already
	}
	if !b.Offices.IsCandidate(writer) {
		return apitypes.Errorf(apitypes.Conflict, "bucket.branch", "No office can copy backups to a bucket.").
			WithNext("Add an office as a master candidate.")
	}
	putPlace(change.Values, writer.String())
	if r.VerifyBudgetBytes != nil {
		if err := budgetSetting.Put(change.Values, r.VerifyBudgetBytes); err != nil {
			return err
		}
	}
	if r.Compress != nil && *r.Compress != compressionSetting.Get(b.state) {
		if err := compressionSetting.Put(change.Values, *r.Compress); err != nil {
			return err
		}
	}
	if r.LockDays != nil && *r.LockDays != lockSetting.Get(b.state) {
		if err := lockSetting.Put(change.Values, *r.LockDays); err != nil {
			return err
		}
	}
	if r.Bucket == nil {
		bucketSetting.Keep(b.state, change.Values)
		if BucketURL(b.state) == "" {
			return errSuperseded
		}
		return nil
	}
	text, err := json.Marshal(r.Bucket)
	if err != nil {
		return err
	}
	sealed, err := credentialsSecret.Seal(b.state, text)
	if err != nil {
		return err
	}
	credentialsSecret.Put(change, sealed)
	return bucketSetting.Put(change.Values, bucketLocation{strings.TrimSuffix(r.To, "/"), r.Bucket.Endpoint, r.Bucket.Region})
}

func (b *Backups) editOffsite(edit func(*offsiteState)) {
	b.mu.Lock()
	edit(&b.offsite)
	b.mu.Unlock()
	b.Lifecycle.Changes.Send()
}

// requestBucketUpdate does not block.
func (b *Backups) requestBucketUpdate() {
	b.mu.Lock()
	b.offsite.due = time.Time{}
	b.mu.Unlock()
	b.bucketWake.Notify()
}

// updateBucket is the step of the writer's task. It returns no error, because bucketConditions reports failures.
func (b *Backups) updateBucket(ctx context.Context) (time.Duration, error) {
	const interval = 6 * time.Hour // retention and expiry count days
	settings := b.writerSettings()
	b.mu.Lock()
	if b.offsite.settings != settings {
		b.offsite = offsiteState{settings: settings, since: b.Company.Now(), indexes: map[mesh.NodeID]bucketIndex{}}
	}
	current := b.offsite
	b.mu.Unlock()
	wait := time.Until(current.due)
	if settings == "" {
		return task.UntilWoken, nil
	} else if wait > 0 {
		return wait, nil
	} else if b.Gate.Check() != nil {
		return time.Minute, nil
	}
	if current.checks == nil {
		current.checks = b.loadChecks()
		b.editOffsite(func(s *offsiteState) { s.checks = current.checks })
	}
	b.editOffsite(func(s *offsiteState) { s.running, s.due = true, time.Now().Add(interval) })
	b.recordTakeover(ctx)
	err := b.updateOffices(ctx, current, false)
	if err != nil && ctx.Err() == nil {
		b.Log.Warn("could not update the bucket", "err", err)
	}
	b.editOffsite(func(s *offsiteState) {
		if s.running, s.err = false, err; err == nil {
			s.failures = 0
		} else if s.failures++; !s.due.IsZero() {
			s.due = time.Now().Add(retry)
		}
		if s.lockErr != nil && !s.due.IsZero() {
			s.due = time.Now().Add(retry)
		}
	})
	return 0, nil
}

// recordTakeover stores that this office has succeeded the writer, so that a change of priorities does not move the role again.
func (b *Backups) recordTakeover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, BucketTimeout)
	defer cancel()
	self := b.Offices.Self().String()
	if err := setting.Edit(ctx, b.Company, func(changes map[string]string) error {
		if b.writerSettings() != "" && placeOf(b.state) != self {
			putPlace(changes, self)
		}
		return nil
	}); err != nil {
		b.Log.Warn("could not record that this office writes the bucket", "err", err)
	}
}

// updateOffices updates the backups of this company's current and former offices. It never touches another company's.
func (b *Backups) updateOffices(ctx context.Context, s offsiteState, isDrill bool) (failure error) {
	b.updatingBucket.Lock()
	defer b.updatingBucket.Unlock()
	isCurrent := func() bool { return b.writerSettings() == s.settings }
	if !isCurrent() {
		return errSuperseded
	}
	defer b.saveChecks(s.checks)
	bucket, err := openBucket(b.Host)
	if err != nil {
		return err
	}
	u := bucketUpdate{bucket: bucket, store: b.kept, checks: s.checks, isDrill: isDrill, isCurrent: isCurrent}
	u.mayDelete = func() bool { // an office that is cut off may have a successor
		ctx, cancel := context.WithTimeout(ctx, BucketTimeout)
		defer cancel()
		return b.Company.WaitUntilCaughtUp(ctx) == nil && u.isCurrent()
	}
	u.expiry = func(made time.Time) (time.Time, int) {
		return b.earliestExpiry(u.of, made), retentionDays(b.state, u.of)
	}
	u = u.withLock(lockSetting.Get(b.state))

	// Uploads can take days, so the locks that are due come first, and the status learns what the bucket has.
	b.lockOffices(ctx, s, u)
	defer b.lockOffices(ctx, s, u)
	for _, step := range []func() (bucketIndex, error){
		func() (bucketIndex, error) { return b.readKnownIndex(ctx, u) },
		func() (bucketIndex, error) { return u.run(ctx) },
	} {
		for _, x := range b.state.Nodes() {
			u.of = x.ID
			ix, err := step()
			if err == nil || len(ix.Entries) > 0 {
				b.editOffsite(func(current *offsiteState) {
					if current.settings == s.settings {
						current.indexes[x.ID] = ix
					}
				})
			}
			if failure = cmp.Or(failure, err); isBucketFailure(err) || errors.Is(err, errSuperseded) {
				return err
			}
		}
	}
	if keeps, isKnown := bucket.KeepsDeleted(ctx); isKnown {
		s.checks.edit(func(r *checkRecord) { r.KeepsDeleted = keeps })
	}
	return failure
}

// readKnownIndex is readIndex, and raises an alert if backups that this office has seen are gone. The update that follows
// sends only the latest one again, which would hide the loss of the restore points.
func (b *Backups) readKnownIndex(ctx context.Context, u bucketUpdate) (bucketIndex, error) {
	var known []bucketEntry
	b.mu.Lock()
	if b.offsite.failures == 0 { // a failed update may have pruned
		known = b.offsite.indexes[u.of].Entries
	}
	b.mu.Unlock()

	ix, err := readIndex(ctx, u.bucket, u.of)
	isMissing := func(e bucketEntry) bool {
		return !slices.ContainsFunc(ix.Entries, func(listed bucketEntry) bool { return listed.Manifest == e.Manifest })
	}
	isGone := len(ix.Entries) == 0 || slices.ContainsFunc(known, isMissing) || ix.isRebuilt && u.lockPeriod > 0
	if err != nil || !isGone || len(u.checks.filesOf(u.of)) == 0 {
		return ix, err
	}

	alert := alerts.Warningf(alerts.BucketEmptied, "", "Backups in %s were deleted or overwritten, and not by Posthouse.", BucketURL(b.state)).
		WithNext("If you do not know who did that, replace the bucket's access key.")
	if u.lockPeriod > 0 {
		alert = alert.WithText("%v Until their locks end, a restore can still read the bucket as it was before.", alert.TextPhrase())
	}
	b.Alerts.Set(alert)
	return ix, nil
}

// offsiteSnapshot returns false unless this office is the writer.
func (b *Backups) offsiteSnapshot() (offsiteState, bool) {
	settings := b.writerSettings()
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.offsite
	if s.indexes = maps.Clone(s.indexes); s.settings != settings {
		s = offsiteState{since: b.Company.Now()}
	}
	return s, settings != ""
}

// bucketStatus returns what every office knows about the bucket, or nil if there is none.
func (b *Backups) bucketStatus() *apitypes.BucketStatus {
	x, ok := writerOf(b.state)
	if !ok {
		return nil
	}
	at := bucketSetting.Get(b.state)
	return &apitypes.BucketStatus{URL: at.URL, Endpoint: at.Endpoint, Region: at.Region, Office: x.Name, VerifyBudgetBytes: b.budgetBytes(),
		IsCompressed: b.compresses(), LockDays: lockSetting.Get(b.state)}
}

// describeBucket adds the bucket and its backups to the status of the writer.
func (b *Backups) describeBucket(out *apitypes.OfficeBackup) {
	s, isWriter := b.offsiteSnapshot()
	status := b.bucketStatus()
	if !isWriter || status == nil {
		return
	}
	out.Bucket, status.IsKnown, status.Running = status, true, s.running || s.due.IsZero()
	status.Health = b.bucketHealth(s)
	if status.LockDays > 0 {
		status.LockedUntil = s.lockedUntil()
	}
	if s.lockErr != nil {
		status.LockError = explainFailure(s.lockErr).Error()
	}
	if s.err != nil {
		status.Error = explainFailure(s.err).Error()
	}
	for _, x := range b.state.Nodes() {
		ix := s.indexes[x.ID]
		if x.Member() && !b.state.IsRelay(x.ID) && ix.lacks(b.kept.readBrief(b.kept.of(x.ID)), b.Company.Now()) {
			status.Pending = append(status.Pending, x.Name)
		}
		ix.describeCompression(x, status)
		if e := ix.latest(); e.ID != 0 {
			out.Stored = append(out.Stored, apitypes.StoredBackup{Office: x.Name, Node: x.ID, At: e.MadeAt, Folder: status.URL, Bytes: e.Bytes,
				Expires: b.earliestExpiry(x.ID, e.MadeAt), Points: ix.points(), PrunableAt: ix.Policy.lowersAt()})
		}
	}
}

// bucketConditions warns while the bucket cannot be written or lacks a recent backup.
func (b *Backups) bucketConditions(add func(alerts.Condition)) {
	url := BucketURL(b.state)
	if _, ok := writerOf(b.state); !ok && url != "" && b.isRelay() {
		add(alerts.Warningf(alerts.BucketBehind, "", "No office can copy backups to a bucket.").WithNext("Add an office as a master candidate."))
	}
	s, isWriter := b.offsiteSnapshot()
	if !isWriter {
		return
	}
	if c, hasProblem := b.bucketHealth(s).Problem(); hasProblem {
		add(c)
	}
	s.lockConditions(url, lockSetting.Get(b.state), b.Company.Now(), add)
	var behind []string
	for _, x := range placement.Offices(b.state) {
		at := s.indexes[x.ID].latest().At
		if at.IsZero() { // its first copy gets the same time
			at = time.UnixMilli(max(s.since.UnixMilli(), int64(x.Admitted)))
		}
		if b.Company.Now().Sub(at) > old {
			behind = append(behind, x.Name)
		}
	}
	if s.failures > 1 { // one failure may be a brief outage
		e := explainFailure(s.err)
		add(alerts.Warningf(alerts.BucketBehind, "", "Backups cannot be copied to %s. %v", url, e.TextPhrase()).WithNext("%v", e.NextPhrase()))
	} else if len(behind) > 0 {
		add(alerts.Warningf(alerts.BucketBehind, "", "%s has no backup of %s from the last two days.", url, apitypes.FormatList(behind)).
			WithNext("Check the backups of those offices, and whether the line to the bucket is fast enough."))
	}
}

func explainFailure(err error) *apitypes.Error {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return e
	}
	return &apitypes.Error{Text: apitypes.FormatSentence(err.Error()), NextStep: "Posthouse will retry automatically."}
}
