// Package localstore opens and closes a node's message log, its index and the stores that are built on them. It also
// compacts the log and reports the store's health. Features reach the stores through part.Host, and package offline
// opens them while the node is stopped.
package localstore

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/words"
	"posthouse/mesh"
)

// Store holds a node's storage engines. Open sets the exported fields.
type Store struct {
	Journal *journal.Journal
	Mail    *mailstore.Store
	Rows    *rows.Store
	// Words is the search index. If it cannot be opened, its queries fail, and searches read the messages.
	Words *words.Index

	h       part.Host
	erasing sync.Mutex // held by EraseIndexes
}

// New returns a Store that is not open yet.
func New(h part.Host) *Store { return &Store{h: h} }

// keepDeletedDays is how long users can recover mail that they have deleted.
const keepDeletedDays = 14

// JournalOptions returns the journal options for a data directory. The running node and the offline commands both start from them.
func JournalOptions(data string, now time.Time) journal.Options {
	// A node on an older copy of its disk must not reuse a file name that its backup already has.
	above := uint64(max(now.Unix(), 0))
	return journal.Options{Log: log.Options{Dir: filepath.Join(data, "log"), Above: above}, View: kv.Options{Dir: viewDir(data)}}
}

func viewDir(data string) string { return filepath.Join(data, "view") }

// MailOptions returns the mail store options that the running node and the offline commands share. Every option that
// affects what is stored or retained belongs here: otherwise an offline compaction discards what the node keeps.
func MailOptions(now, trustedNow func() time.Time) mailstore.Options {
	return mailstore.Options{Now: now, TrustedNow: trustedNow, KeepDeleted: keepDeletedDays}
}

// Hooks connect the store to the rest of the node.
type Hooks struct {
	// Quota, MayErase, Held, Home, FullChanged and Renamed are documented in mailstore.Options.
	Quota       func(mesh.MailboxID) int64
	MayErase    func(mesh.MailboxID, uint64) bool
	Held        func() map[mesh.MailboxID]time.Time
	Home        func(mesh.MailboxID) (mesh.NodeID, uint64)
	FullChanged func()
	Renamed     func(ctx context.Context, m mesh.MailboxID, from, to string)
	// Space is called when the disk becomes full, and when it has room again.
	Space func(isFull bool)
	// Disk is the file system of the log.
	Disk log.FS
	// Damaged is documented in log.Options.
	Damaged func(first, last uint64)
	// Register registers the other users of the log. It is called when the Store's fields are set, before the log is replayed.
	Register func()
	// Load reads the pending mailbox moves and repairs once the log has been replayed.
	Load func(context.Context) error
	// WordsLog is the logger of the search index.
	WordsLog *slog.Logger
}

// Open opens the log and the index, and brings the index up to date. After an error, it may be called again.
func (s *Store) Open(ctx context.Context, hooks Hooks) (err error) {
	h := s.h
	journalOpts := JournalOptions(h.Config.DataDir, h.Now())
	journalOpts.View = h.Env.ViewOptions
	journalOpts.View.Dir = viewDir(h.Config.DataDir)
	journalOpts.Log.FS, journalOpts.Logger, journalOpts.Space = hooks.Disk, h.Log, hooks.Space
	journalOpts.Log.Damaged = hooks.Damaged
	if s.Journal, err = journal.Open(ctx, journalOpts); err != nil {
		return fmt.Errorf("open the store: %w", err)
	}
	mailOpts := MailOptions(h.Now, h.TrustedNow)
	mailOpts.Self, mailOpts.Quota, mailOpts.Home = h.Offices.Self(), hooks.Quota, hooks.Home
	mailOpts.FullChanged, mailOpts.Renamed = hooks.FullChanged, hooks.Renamed
	mailOpts.MayErase = hooks.MayErase
	mailOpts.Held = hooks.Held
	s.Mail = mailstore.New(s.Journal, mailOpts)
	defer func() {
		if err != nil {
			s.Journal.Close()
			s.closeWords()
		}
	}()
	s.openWords(ctx, hooks.WordsLog)
	s.Rows = rows.New(s.Journal, h.Now)
	s.Rows.SetUrgency(urgencyOf)
	if h.Env.OnRowChange != nil {
		s.Rows.Watch("", h.Env.OnRowChange)
	}
	hooks.Register()
	if err := s.Journal.Start(ctx); err != nil {
		return fmt.Errorf("open the store: %w", err)
	}
	s.UpdateAlerts()
	if err := hooks.Load(ctx); err != nil {
		return fmt.Errorf("load pending mailbox moves and repairs: %w", err)
	}
	return nil
}

// openWords starts to open the search index. It is in the view's directory because, like the view, it is rebuilt if it is
// missing and is not backed up.
func (s *Store) openWords(ctx context.Context, logger *slog.Logger) {
	view := s.h.Env.ViewOptions
	s.Words = words.OpenInBackground(ctx, kv.Options{
		Dir: filepath.Join(viewDir(s.h.Config.DataDir), "words"), Memory: view.Memory, Statfs: view.Statfs, Logger: logger,
		Delay: time.Second, OverlayBytes: 8 << 20, MemTable: 8 << 20, // it is smaller than the view, and no request waits for its writes
		Ballast: -1, IsFull: s.Journal.View().Full, // on a full disk, compacting the log needs all of the space
	})
}

func (s *Store) closeWords() {
	if s.Words == nil {
		return
	}
	if err := s.Words.Close(); err != nil {
		s.h.Log.Warn("close the search index", "err", err)
	}
	s.Words = nil
}

// Close closes an open Store, and logs any errors.
func (s *Store) Close() {
	if err := s.Journal.Close(); err != nil {
		s.h.Log.Error("close the store", "err", err)
	}
	s.Mail.Close()
	s.closeWords()
}
