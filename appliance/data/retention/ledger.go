package retention

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/clock"
	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const (
	ledgerVersion = 1
	daySeconds    = 24 * 60 * 60
	// maxFolderMarks keeps the ages in a folder exact for a year.
	maxFolderMarks = 400
	// maxMailboxMarks leaves 4 marks for each of mailstore.MaxFolders.
	maxMailboxMarks = 8000
	// holdSeconds is how long nothing is deleted after a jump, so that the clock can be corrected. The store
	// dates deletions by the wall clock, so a wrong one would change the time for their recovery.
	holdSeconds = 7 * daySeconds
)

// ledger records since when the messages in a mailbox's Trash and Junk have been there.
type ledger struct {
	Version int `json:"version"`
	// Clock is the time that homes have observed since the ledger was created, in seconds.
	Clock int64 `json:"clock"`
	// Wall is the Unix time at which Clock was last advanced.
	Wall int64 `json:"wall"`
	// HoldUntil is the value of Clock before which nothing is deleted.
	HoldUntil int64           `json:"hold_until,omitempty"`
	Folders   []trackedFolder `json:"folders"`
	// domain is policy.domain. It has its own row.
	domain mesh.ID
}

// trackedFolder is a folder to which a period applies.
type trackedFolder struct {
	UIDValidity uint32            `json:"uidvalidity"`
	Kind        kind              `json:"kind"`
	Starts      [levelCount]int64 `json:"starts"`
	// Marks are in ascending order.
	Marks []mark `json:"marks,omitempty"`
}

// mark records that all messages with a UID below UIDNext were in the folder at Clock.
type mark struct {
	Clock   int64         `json:"clock"`
	UIDNext mailstore.UID `json:"uidnext"`
}

// saving identifies a ledger that this process has saved, and says when.
type saving struct{ clock, wall, uptime int64 }

// kindOf reports whether a period can apply to a folder. That is the case for Junk, for Trash, and for the
// folders that were deleted into Trash, unless they have another special use or are below a folder that has.
func kindOf(f access.Folder, uses map[string]mailstore.SpecialUse) (kind, bool) {
	if f.NoSelect {
		return 0, false
	}
	if f.Use == mailstore.Junk {
		return junk, true
	}
	name := f.Name
	for uses[name] == "" && strings.Contains(name, "/") {
		name = name[:strings.LastIndexByte(name, '/')]
	}
	return trash, uses[name] == mailstore.Trash
}

// coveredFolder is a folder with the period that applies to it.
type coveredFolder struct {
	access.Folder
	kind kind
	term term
}

func coveredFolders(folders []access.Folder, p policy) (covered []coveredFolder) {
	uses := map[string]mailstore.SpecialUse{}
	for _, f := range folders {
		uses[f.Name] = f.Use
	}
	for _, f := range folders {
		if k, ok := kindOf(f, uses); ok && p.terms[k].days > 0 {
			covered = append(covered, coveredFolder{f, k, p.terms[k]})
		}
	}
	return covered
}

// advance moves the clock forward. observed is the monotonic time since the ledger was saved, or negative if
// that was before a restart or at another office.
func (l *ledger) advance(wall, observed int64) {
	counted, isJump := clock.Count(wall-l.Wall, observed)
	l.Clock, l.Wall = l.Clock+counted, wall
	if isJump {
		l.HoldUntil = l.Clock + holdSeconds
	}
}

// record makes Folders match covered, index by index, and marks their new messages. It reports whether
// tracking has started or ended for any folder.
func (l *ledger) record(covered []coveredFolder) (hasChanged bool) {
	old := map[uint32]trackedFolder{}
	for _, t := range l.Folders {
		old[t.UIDValidity] = t
	}
	hasChanged, l.Folders = len(covered) != len(l.Folders), nil
	for _, f := range covered {
		t, ok := old[f.UIDValidity]
		if !ok || t.Kind != f.kind || t.Starts != f.term.starts || f.UIDNext < t.markedUpTo() {
			t, hasChanged = trackedFolder{UIDValidity: f.UIDValidity, Kind: f.kind, Starts: f.term.starts}, true
		}
		if f.Messages == 0 {
			t.Marks = nil
		} else if f.UIDNext > t.markedUpTo() {
			t.Marks = append(t.Marks, mark{l.Clock, f.UIDNext})
		}
		t.thin(min(maxFolderMarks, maxMailboxMarks/len(covered)))
		l.Folders = append(l.Folders, t)
	}
	return hasChanged
}

func (t *trackedFolder) markedUpTo() mailstore.UID {
	if len(t.Marks) == 0 {
		return 0
	}
	return t.Marks[len(t.Marks)-1].UIDNext
}

// thin removes marks where they are densest until limit remain. The messages of a removed mark count from the
// next one, so they stay longer. The oldest and the newest mark remain.
func (t *trackedFolder) thin(limit int) {
	for m := t.Marks; len(m) > max(limit, 2); m = t.Marks {
		densest := 1
		for i := 2; i < len(m)-1; i++ {
			if m[i+1].Clock-m[i-1].Clock < m[densest+1].Clock-m[densest-1].Clock {
				densest = i
			}
		}
		t.Marks = slices.Delete(m, densest, densest+1)
	}
}

// expiredBelow returns the UID below which all messages have been in the folder for days at the given clock.
func (t *trackedFolder) expiredBelow(clock int64, days int) (uid mailstore.UID) {
	for _, m := range t.Marks {
		if clock-m.Clock >= int64(days)*daySeconds {
			uid = m.UIDNext
		}
	}
	return uid
}

// forgetBefore removes the marks that cover no message, given the lowest UID in the folder.
func (t *trackedFolder) forgetBefore(first mailstore.UID) {
	t.Marks = slices.DeleteFunc(t.Marks, func(m mark) bool { return m.UIDNext <= first })
}

func ledgerKey(m mesh.MailboxID) string { return RowPrefix(m) + "ledger" }

func domainKey(m mesh.MailboxID) string { return RowPrefix(m) + "domain" }

func (s *Service) uptime() int64 { return int64(time.Since(s.started) / time.Second) }

// loadLedger returns a mailbox's ledger, advanced to now, and the uptime at that moment. A ledger that is
// missing or unreadable starts again. So does one from another domain, whose period may have been longer.
func (s *Service) loadLedger(m mesh.MailboxID, p policy) (l ledger, uptime int64, err error) {
	value, err := s.h.Store.Rows().Get(ledgerKey(m))
	savedDomain, domainErr := s.h.Store.Rows().Get(domainKey(m))
	if err = cmp.Or(err, domainErr); err != nil {
		return l, 0, fmt.Errorf("read the retention ledger: %w", err)
	}
	wall, uptime := s.h.Company.Now().Unix(), s.uptime()
	if json.Unmarshal(value, &l) != nil || l.Version != ledgerVersion || string(savedDomain) != p.domain.String() {
		return ledger{Version: ledgerVersion, Wall: wall, domain: p.domain}, uptime, nil
	}
	l.domain = p.domain
	s.mu.Lock()
	last, ok := s.saved[m]
	s.mu.Unlock()
	observed := int64(-1)
	if ok && last.clock == l.Clock && last.wall == l.Wall {
		observed = uptime - last.uptime
	}
	l.advance(wall, observed)
	return l, uptime, nil
}

// saveLedger stores a ledger that loadLedger returned with the given uptime.
func (s *Service) saveLedger(ctx context.Context, m mesh.MailboxID, l ledger, uptime int64) error {
	value, err := json.Marshal(l)
	if err == nil {
		err = s.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(tx *rows.Tx) error {
			tx.Put(ledgerKey(m), value)
			tx.Put(domainKey(m), []byte(l.domain.String()))
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("save the retention ledger: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved[m] = saving{l.Clock, l.Wall, uptime}
	return nil
}

func (s *Service) deleteLedger(ctx context.Context, m mesh.MailboxID) error {
	value, err := s.h.Store.Rows().Get(ledgerKey(m))
	if err == nil && value != nil {
		err = s.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(tx *rows.Tx) error {
			tx.Delete(ledgerKey(m))
			tx.Delete(domainKey(m))
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("delete the retention ledger: %w", err)
	}
	return nil
}
