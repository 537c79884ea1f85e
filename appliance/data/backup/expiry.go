package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// closedDays is how long the backup of a decommissioned office is kept. Its mailboxes were moved,
	// so the backup matters only for mail that was lost before that and for deleted users.
	closedDays = 90
	// lostDays is the same for an office that was revoked or replaced. Its backup may be the only copy
	// of its mail.
	lostDays = 365
	// expiryFile holds a dayCount. The office's next backup deletes it, like any other unlisted file.
	expiryFile = "expiry.json"
)

// dayCount counts the days on which a backup was found to be no longer needed. Counting days, in
// addition to comparing dates, keeps a clock that jumps from deleting a backup.
type dayCount struct {
	Version int    `json:"version"` // always 1
	Days    int    `json:"days"`
	LastDay string `json:"last_day"` // such as 2027-01-31
}

// retentionDays returns how long the backup of a former office is kept. It returns 0 if the backup
// does not expire: the office is a member, is still the home of a user, or belongs to another company.
func retentionDays(state *domain.Machine, id mesh.NodeID) int {
	x, ok := state.Node(id)
	if !ok || x.Member() || slices.ContainsFunc(state.Users(), func(u *domain.User) bool { return u.Home == id }) {
		return 0
	}
	if x.Revoked || x.ReplacedBy != 0 {
		return lostDays
	}
	return closedDays
}

// earliestExpiry returns the time from which a backup can be deleted, or the zero time if it is kept.
func (b *Backups) earliestExpiry(id mesh.NodeID, made time.Time) time.Time {
	days := retentionDays(b.state, id)
	x, ok := b.state.Node(id)
	if !ok || days == 0 || b.PublicKey() == "" { // turning backups off keeps the existing ones
		return time.Time{}
	}
	since := time.UnixMilli(int64(x.Removed))
	if made.After(since) {
		since = made
	}
	return since.AddDate(0, 0, days).UTC()
}

// expire deletes the backups of former offices when their time is over.
func (b *Backups) expire(context.Context) error {
	for id, x := range b.kept.All() {
		from := b.earliestExpiry(id, x.At)
		if from.IsZero() {
			continue
		}
		if isDeleted, err := b.kept.age(id, b.Company.Now(), from, retentionDays(b.state, id)); err != nil {
			b.Log.Warn("could not expire the backup of a former office", "office", x.Office, "err", err)
		} else if isDeleted {
			b.Log.Info("deleted the expired backup of a former office", "office", x.Office)
		}
	}
	return nil
}

// age counts today for a node's backup, and deletes the backup once it has counted the given number
// of days and now is not before from.
func (s *Store) age(id mesh.NodeID, now, from time.Time, days int) (isDeleted bool, err error) {
	defer s.lock()()
	for _, dir := range s.dirs() {
		dir = filepath.Join(dir, id.String())
		if len(s.readBrief(dir).Files) == 0 {
			continue
		}
		count, err := s.readDayCount(dir)
		if err != nil {
			return isDeleted, err
		}
		if today := now.Format(time.DateOnly); today != count.LastDay {
			count = dayCount{Version: 1, Days: count.Days + 1, LastDay: today}
			b, err := json.Marshal(count)
			if err == nil {
				err = put(s.FS, dir, expiryFile, strings.NewReader(string(b)))
			}
			if err != nil {
				return isDeleted, err
			}
		}
		if count.Days > days && !now.Before(from) {
			if err := s.remove(dir); err != nil {
				return isDeleted, err
			}
			isDeleted = true
		}
	}
	return isDeleted, nil
}

func (s *Store) readDayCount(dir string) (count dayCount, err error) {
	err = withFile(s.FS, filepath.Join(dir, expiryFile), func(content *io.SectionReader) error {
		if json.NewDecoder(content).Decode(&count) != nil {
			count = dayCount{} // a damaged count starts again, which only keeps the backup longer
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return count, nil
	}
	return count, err
}

// remove deletes a backup and its restore points. The summary and the day count go last, so that an
// interrupted deletion is repeated.
func (s *Store) remove(dir string) error {
	defer s.changed(dir)
	h, err := s.load(dir)
	if err != nil {
		return err
	}
	ids := append(h.unreadable, guardID)
	for _, m := range h.manifests {
		ids = append(ids, m.ID)
	}
	h.latest, h.current = Summary{}, nil // nothing is needed any longer
	if err := errors.Join(h.removePoints(slices.Clone(ids)), h.removeEntry(policyFile)); err != nil {
		return err
	}
	files, err := s.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if check(strings.TrimPrefix(f.Name, ".")) == nil {
			if err := s.FS.Remove(filepath.Join(dir, f.Name)); err != nil {
				return err
			}
		}
	}
	return errors.Join(s.FS.Remove(filepath.Join(dir, summary)), removeIfExists(s.FS, filepath.Join(dir, expiryFile)), s.FS.SyncDir(dir))
}
