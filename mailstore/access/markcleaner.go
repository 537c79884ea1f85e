package access

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

const (
	// crowdedKeywords is the number of keywords in use above which a folder's marks are moved from
	// keywords to rows.
	crowdedKeywords = 32
	// convertDelay is how long marks are collected before they are converted.
	convertDelay = 10 * time.Second
	// keepMissingMarks is how long marks outlive their message. It exceeds the time for which a
	// deleted message can be recovered.
	keepMissingMarks = 30 * 24 * time.Hour
)

// markCleaner tracks the mailboxes in which marks were set as keywords: by a delivery or a mail client.
type markCleaner struct {
	wake chan struct{} // a token: pending is not empty

	mu      sync.Mutex
	pending map[mesh.MailboxID]bool

	// settled holds, by mailbox, the result of removals when all of its marks last had their messages.
	settled sync.Map
}

func newMarkCleaner(mail *mailstore.Store) *markCleaner {
	c := &markCleaner{wake: make(chan struct{}, 1), pending: map[mesh.MailboxID]bool{}}
	mail.OnKeywords(func(m mesh.MailboxID, keywords []string) {
		if !slices.ContainsFunc(keywords, isMarkKeyword) {
			return
		}
		c.mu.Lock()
		c.pending[m] = true
		c.mu.Unlock()
		select {
		case c.wake <- struct{}{}:
		default:
		}
	})
	return c
}

func isMarkKeyword(keyword string) bool { return isMark(mailstore.Flag(keyword)) }

func (c *markCleaner) takePending() []mesh.MailboxID {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.pending)
	return slices.Collect(maps.Keys(c.pending))
}

// RunMarkCleanup cleans up the webmail's internal keywords, called marks (see MarkDeps), until ctx is
// done. If a folder uses many IMAP keywords, it moves the marks among them to the key-value store.
// Once a day, it removes the marks of deleted messages. It requires Deps.Marks.
func (s *Store) RunMarkCleanup(ctx context.Context) error {
	daily := time.NewTimer(convertDelay)
	defer daily.Stop()
	for {
		select {
		case <-s.markCleaner.wake:
			mesh.Sleep(ctx, convertDelay)
			s.cleanMarks(ctx, s.markCleaner.takePending(), (*Mailbox).convertMarkKeywords)
		case <-daily.C:
			var all []mesh.MailboxID
			if err := s.d.Marks.Mail.Mailboxes(func(m mesh.MailboxID) bool { all = append(all, m); return true }); err != nil {
				s.d.Marks.Log.Warn("could not list the mailboxes to clean up their marks", "err", err)
			}
			s.cleanMarks(ctx, all, (*Mailbox).convertMarkKeywords)
			s.cleanMarks(ctx, all, (*Mailbox).removeUnusedMarks)
			daily.Reset(cleanEvery)
		case <-ctx.Done():
			return nil
		}
	}
}

// cleanMarks calls clean for those of the mailboxes that are hosted here and are not being moved.
func (s *Store) cleanMarks(ctx context.Context, mailboxes []mesh.MailboxID, clean func(*Mailbox, context.Context) error) {
	for _, id := range mailboxes {
		if ctx.Err() != nil || !s.d.Marks.Mail.IsWritable(id) {
			continue
		}
		m, err := s.Mailbox(id)
		if err == nil {
			err = clean(m, ctx)
		}
		if err != nil && ctx.Err() == nil && s.d.Marks.Mail.IsWritable(id) && !errors.Is(err, mailstore.ErrNoMailbox) {
			s.d.Marks.Log.Warn("could not clean up the marks of messages", "mailbox", id, "err", err)
		}
	}
}

// convertMarkKeywords moves the marks of crowded folders from keywords to rows.
func (m *Mailbox) convertMarkKeywords(ctx context.Context) error {
	folders, err := m.allFolders()
	for _, f := range folders {
		if keywords := f.Keywords(); len(keywords) > crowdedKeywords && slices.ContainsFunc(keywords, isMarkKeyword) {
			if folderErr := m.convertFolder(ctx, f); !errors.Is(folderErr, mailstore.ErrNoFolder) {
				err = errors.Join(err, folderErr)
			}
		}
	}
	return err
}

// convertFolder writes the rows before it removes the keywords, so it can be repeated after a crash.
func (m *Mailbox) convertFolder(ctx context.Context, f *folder) error {
	_, infos, err := f.List()
	if err != nil {
		return err
	}
	byKeyword := map[mailstore.Flag][]mailstore.UID{}
	for _, info := range infos {
		for _, flag := range info.Flags {
			if flag[0] != '\\' {
				byKeyword[flag] = append(byKeyword[flag], info.UID)
			}
		}
	}
	if len(byKeyword) <= crowdedKeywords {
		return nil
	}
	for keyword, uids := range byKeyword {
		if !isMark(keyword) {
			continue
		}
		mark := []mailstore.Flag{keyword}
		remaining, err := m.divertMarks(ctx, f, uids, mailstore.FlagsAdd, mark)
		if err == nil && len(remaining) == 0 {
			_, _, err = f.SetFlags(ctx, uids, mailstore.FlagsRemove, mark, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// removeUnusedMarks removes the marks of messages that have been missing for keepMissingMarks.
func (m *Mailbox) removeUnusedMarks(ctx context.Context) error {
	d := m.s.d.Marks
	space, prefix := d.Location(m.Box.ID())
	var keys []string
	if err := d.Rows.Scan(prefix, func(key string, _ []byte) bool { keys = append(keys, key); return true }); err != nil || len(keys) == 0 {
		return err
	}
	removals, err := m.removals()
	if last, _ := m.s.markCleaner.settled.Load(m.Box.ID()); err != nil || last == removals {
		return err
	}
	exists, err := m.markedMessages(slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix+userRows) }))
	if err != nil {
		return err
	}
	now, isAnyMissing := d.Now(), false
	for chunk := range slices.Chunk(keys, markRowsPerTx) {
		err := d.Rows.Update(ctx, space, func(tx *rows.Tx) error {
			tx.Removal()
			for _, key := range chunk {
				hasMessage := func(entry string) bool {
					ok := exists(markKey{key[len(prefix):], entry})
					isAnyMissing = isAnyMissing || !ok
					return ok
				}
				row, err := readMarkRow(tx, key)
				if err == nil && row.expire(now, hasMessage) {
					err = writeMarkRow(tx, key, row)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("remove unused marks: %w", err)
		}
	}
	if !isAnyMissing {
		m.s.markCleaner.settled.Store(m.Box.ID(), removals)
	}
	return nil
}

// removals returns a value that changes whenever a message leaves one of the mailbox's folders. It lists no messages.
func (m *Mailbox) removals() (sum [sha256.Size]byte, _ error) {
	folders, err := m.allFolders()
	hash := sha256.New()
	for _, f := range folders {
		status, statusErr := f.Status()
		if !errors.Is(statusErr, mailstore.ErrNoFolder) {
			err = errors.Join(err, statusErr)
		}
		fmt.Fprintln(hash, status.UIDValidity, uint32(status.UIDNext)-status.Messages)
	}
	return [sha256.Size]byte(hash.Sum(nil)), err
}

// expire updates MissingSince, removes expired entries, and reports whether the row changed.
func (row markRow) expire(now time.Time, exists func(entry string) bool) (changed bool) {
	for key, entry := range row {
		switch isMissing := !exists(key); {
		case !isMissing && entry.MissingSince != 0:
			row[key], changed = markEntry{Marks: entry.Marks}, true
		case isMissing && entry.MissingSince == 0:
			row[key], changed = markEntry{entry.Marks, now.Unix()}, true
		case isMissing && now.Sub(time.Unix(entry.MissingSince, 0)) > keepMissingMarks:
			delete(row, key)
			changed = true
		}
	}
	return changed
}

// markedMessages returns a function that reports whether the message of a key exists. A StableID is
// compared only by date and size, so no message is read.
func (m *Mailbox) markedMessages(hasUserMarks bool) (exists func(markKey) bool, err error) {
	folders, err := m.allFolders()
	if err != nil {
		return nil, err
	}
	stamps, inTrash := map[stableStamp]bool{}, map[markKey]bool{}
	for _, f := range folders {
		isTrash := f.Use() == mailstore.Trash
		if !isTrash && !hasUserMarks {
			continue
		}
		_, infos, err := f.List()
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return nil, err
		}
		for i := range infos {
			if stamps[stampOf(infos[i].Received, infos[i].Size)] = true; isTrash {
				inTrash[originKey(f, &infos[i])] = true
			}
		}
	}
	return func(key markKey) bool {
		if strings.HasPrefix(key.row, originRows) {
			return inTrash[key]
		}
		id, err := ParseStableID(key.entry)
		return err != nil || stamps[id.stamp()] // an unknown entry is from a newer version
	}, nil
}
