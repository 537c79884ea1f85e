package backup

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// storedState caches what the status shows about a history, which is too slow to read for each request.
type storedState struct {
	points    []Point
	usedBytes int64
	policy    policy
	files     int  // in the NODE directory
	isDamaged bool // the latest backup
	loadedAt  time.Time
}

// manyFiles is the size from which a directory is not listed again for a status or a check that has a recent result.
const manyFiles = 10_000

// knownPoints implements Store.knownPoints.
func (b *Backups) knownPoints(dir string) ([]Point, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, ok := b.stored[dir]
	return s.points, ok
}

// retention returns the company's setting.
func (b *Backups) retention() Retention {
	r, err := apitypes.ParseRetention(settingKeep.Get(b.state))
	if err != nil { // never set
		return Retention{}
	}
	return r
}

// ownDirs returns the NODE directories that this office prunes and verifies. In a backup folder,
// which several offices may mount, it leaves out those of the other members.
func (b *Backups) ownDirs() (dirs []string) {
	for i, root := range b.kept.dirs() {
		files, err := b.Env.Disk.ReadDir(root)
		if err != nil {
			continue // no backup yet, or the disk is not mounted, which the next backup reports
		}
		for _, f := range files {
			if b.kept.isArriving(filepath.Join(root, f.Name)) {
				continue
			}
			id, err := mesh.ParseNodeID(f.Name)
			if x, isKnown := b.state.Node(id); err == nil && (i == 0 || id == b.Offices.Self() || isKnown && !x.Member()) {
				dirs = append(dirs, filepath.Join(root, f.Name))
			}
		}
	}
	return dirs
}

// maintain applies a lowered retention to histories that receive no more backups, and finishes
// interrupted pruning.
func (b *Backups) maintain(context.Context) error {
	for _, dir := range b.ownDirs() {
		if b.isMaintained(dir) {
			continue
		}
		if err := b.kept.prune(dir); err != nil {
			b.Log.Warn("could not prune restore points", "dir", dir, "err", err)
		}
	}
	return nil
}

// isMaintained reports whether a large history was loaded by the last night's backup, and its policy is unchanged.
func (b *Backups) isMaintained(dir string) bool {
	b.mu.Lock()
	s := b.stored[dir]
	b.mu.Unlock()

	isRecent := s.files >= manyFiles && time.Since(s.loadedAt) < late
	return isRecent && s.policy == s.policy.advance(b.retention(), b.Company.Now())
}

// prune deletes the restore points that the policy no longer keeps.
func (s *Store) prune(dir string) error {
	defer s.lock()()
	defer s.changed(dir)
	h, err := s.load(dir)
	if err != nil || len(h.manifests) == 0 && h.lastID == 0 {
		return err
	}
	if _, err := s.advancePolicy(h); err != nil {
		return err
	}
	return h.removePoints(h.surplus(h.policy.Applied))
}

// unwanted returns the IDs of the points that a pruning on request deletes.
func (h *history) unwanted(r Retention, includeDamaged bool) []int {
	ids := h.surplus(r)
	if includeDamaged {
		ids = append(ids, h.unreadable...)
		for _, p := range h.points() {
			if p.IsDamaged && p.ID != h.latest.Point && !slices.Contains(ids, p.ID) {
				ids = append(ids, p.ID)
			}
		}
	}
	return ids
}

// pruneNow applies the company's setting without waiting for GraceDays, and adds the result to out.
func (s *Store) pruneNow(dir string, includeDamaged bool, out *apitypes.PrunedBackups) error {
	defer s.lock()()
	defer s.changed(dir)
	h, err := s.load(dir)
	if err != nil {
		return err
	}
	r := s.Retention()
	ids, before := h.unwanted(r, includeDamaged), h.usedBytes()
	if err := h.removePoints(ids); err != nil { // first, because a full disk has no room for the policy
		return err
	}
	out.Points += len(ids)
	out.FreedBytes += before - h.usedBytes()
	return h.setPolicy(policy{Version: 1, Applied: r, Wanted: r})
}

// pruneNow implements api.PruneBackups.
func (b *Backups) pruneNow(ctx context.Context, r apitypes.BackupPruning) (out apitypes.PrunedBackups, err error) {
	if err := checkLocal(ctx); err != nil {
		return out, err
	}
	for _, dir := range b.ownDirs() {
		if err := b.kept.pruneNow(dir, r.Damaged, &out); err != nil {
			return out, fmt.Errorf("prune %s: %w", dir, err)
		}
	}
	b.Log.Info("pruned restore points on request", "points", out.Points, "bytes", out.FreedBytes)
	return out, nil
}

func (b *Backups) confirmPruning(_ context.Context, r apitypes.BackupPruning) (apitypes.Confirmation, error) {
	count := 0
	for _, dir := range b.ownDirs() {
		h, err := b.kept.snapshot(dir)
		if err != nil {
			return apitypes.Confirmation{}, err
		}
		count += len(h.unwanted(b.retention(), r.Damaged))
	}
	if count == 0 {
		return apitypes.Confirmation{}, nil
	}
	return apitypes.Confirmf("Restore points to be deleted permanently at this office: %d.", count).WithAction("Delete restore points"), nil
}

// isLocal reports whether a request comes from this machine's command line.
func isLocal(ctx context.Context) bool {
	return apitypes.ActorFromContext(ctx).Name == apitypes.LocalActor && api.PeerFromContext(ctx) == 0
}

// checkLocal refuses a request that does not come from this machine's command line, so that no other
// office can delete restore points.
func checkLocal(ctx context.Context) error {
	if isLocal(ctx) {
		return nil
	}
	return &apitypes.Error{Kind: apitypes.Denied, Code: "backup.local",
		Text:     "Restore points can be deleted early only at the office that stores them.",
		NextStep: "Run this on that office's server: posthouse backup prune"}
}

// refresh updates the cached state and the damage condition of a history. The store is locked.
func (b *Backups) refresh(dir string) {
	b.requestBucketUpdate()
	h, err := b.kept.load(dir)
	if err != nil {
		b.Log.Warn("could not read restore points", "dir", dir, "err", err)
		return
	}
	d := h.damage()
	state := storedState{points: h.points(), usedBytes: h.usedBytes(), policy: h.policy, files: len(h.current), loadedAt: time.Now(),
		isDamaged: d.AffectsLatest}
	b.mu.Lock()
	b.stored[dir] = state
	b.mu.Unlock()
	if d.Files == 0 {
		b.Alerts.Clear(alerts.BackupDamaged, dir)
		return
	}
	if id, err := mesh.ParseNodeID(filepath.Base(dir)); err == nil {
		if x, ok := b.state.Node(id); ok {
			d.Office = x.Name
		}
	}
	d.Office = cmp.Or(d.Office, dir)
	b.Alerts.Set(damageCondition(d, dir, b.Company.Now().Location()))
}

func damageCondition(d apitypes.DamagedBackup, subject string, zone *time.Location) alerts.Condition {
	c := alerts.Condition{Name: alerts.BackupDamaged, Subject: subject, Severity: alerts.SeverityWarning,
		NextStep: "Check this office's disk. The next backup will replace these files if the source office still has them. " +
			"To delete the restore points that remain damaged, run: posthouse backup prune --damaged"}
	var dates []string
	for _, at := range d.Points {
		dates = append(dates, at.In(zone).Format(time.DateOnly))
	}
	switch {
	case len(dates) > 0:
		c = c.WithText("The backup of the office %s has missing or damaged files in the restore points dated %s.", d.Office,
			apitypes.FormatList(slices.Compact(dates)))
	case d.AffectsLatest:
		c = c.WithText("The latest backup of the office %s has missing or damaged files.", d.Office)
	default:
		c = c.WithText("A restore point for the office %s is unusable because its file list is damaged.", d.Office)
	}
	return c
}

// conditions reports problems with this office's backup, the bucket and the key.
func (b *Backups) conditions(_ time.Time, add func(alerts.Condition)) {
	b.missingConditions(add)
	b.continuousConditions(add)
	b.bucketConditions(add)
	b.keyConditions(add)
	if newer := b.HeldFor(); !newer.IsZero() {
		add(b.heldCondition(newer))
	}
}
