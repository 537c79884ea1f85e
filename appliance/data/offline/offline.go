// Package offline verifies, rebuilds and compacts the store of a stopped node, and opens a store that was fetched from a backup.
package offline

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clock"
	"posthouse/appliance/data/legalhold"
	"posthouse/appliance/data/localstore"
	"posthouse/appliance/data/restore"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/queuecopies"
	"posthouse/appliance/mailflow/resend"
	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/archive"
	"posthouse/transport/queue"
)

// Store is the store of a stopped node.
type Store struct {
	*journal.Journal
	Mail *mailstore.Store
	Rows *rows.Store
	// trustedNow is the time by which deleted mail expires.
	trustedNow func() time.Time
}

// Open opens the store in a data directory. The caller calls Start or Rebuild, and finally Close.
func Open(ctx context.Context, dataDir string) (*Store, error) {
	return open(ctx, localstore.JournalOptions(dataDir, time.Now()))
}

func open(ctx context.Context, opts journal.Options) (*Store, error) {
	logger := slog.New(slog.DiscardHandler)
	opts.Logger = logger
	j, err := journal.Open(ctx, opts)
	if errors.Is(err, kv.ErrLocked) {
		return nil, apitypes.Errorf(apitypes.Unavailable, "store.in-use", "Posthouse is running. Stop it first: systemctl stop posthouse")
	}
	if err != nil {
		return nil, fmt.Errorf("open the store: %w", err)
	}
	o := &Store{Journal: j, trustedNow: time.Now}
	o.Mail = mailstore.New(j, localstore.MailOptions(time.Now, func() time.Time { return o.trustedNow() }))
	o.Rows = rows.New(j, time.Now)
	archive.New(archive.Deps{Journal: j, Decode: archiving.Decode}) // it determines which records the log must keep
	resend.RegisterKeeper(j, o.Rows)
	queuecopies.Register(j)
	localstore.RegisterQueue(j, queue.Deps{
		Carrier: func(transport.Destination) transport.Carrier { return nil },
		Route:   func(*transport.Recipient) (transport.Destination, bool) { return transport.Destination{}, false },
		Resolve: func(*transport.Envelope, string) []transport.Bundle { return nil },
		Member:  func(mesh.NodeID) bool { return true },
		Host:    func() string { return "" }, Postmaster: func() string { return "" },
		Rand: rand.Reader, Logger: logger,
	})
	return o, nil
}

// Close closes the journal and the mail store.
func (o *Store) Close() error {
	defer o.Mail.Close()
	return o.Journal.Close()
}

// OpenBackup opens and indexes the store that was fetched from a backup into dir. The index uses the file system of view.
func OpenBackup(ctx context.Context, disk log.FS, dir string, view kv.Options) (*restore.OpenedBackup, error) {
	opts := localstore.JournalOptions(dir, time.Now())
	opts.Log.FS, opts.View.Memory, opts.View.Statfs = disk, view.Memory, view.Statfs
	o, err := open(ctx, opts)
	if err != nil {
		return nil, err
	}
	if err := o.Rebuild(ctx, func(uint64, uint64) {}); err != nil {
		o.Close()
		return nil, err
	}
	return &restore.OpenedBackup{Mail: o.Mail, Rows: o.Rows, Close: o.Close}, nil
}

// Rebuild rebuilds a stopped node's index from its message log. It calls progress periodically
// with the number of log records done and the total. It returns the last record's sequence number and
// any notes for the administrator.
func Rebuild(ctx context.Context, dataDir string, progress func(done, total uint64)) (last uint64, notes []string, err error) {
	o, err := Open(ctx, dataDir)
	if err != nil {
		return 0, nil, err
	}
	defer func() { err = cmp.Or(err, o.Close()) }()
	if err := o.Rebuild(ctx, progress); err != nil {
		return 0, nil, fmt.Errorf("rebuild the store: %w", err)
	}
	for _, c := range o.Conditions() {
		notes = append(notes, apitypes.FormatSentence(c.Text))
	}
	return o.Applied(), notes, nil
}

// Compact reclaims as much disk space as possible from a stopped node's store.
func Compact(ctx context.Context, dataDir string) (t journal.Tidied, err error) {
	o, err := Open(ctx, dataDir)
	if err != nil {
		return t, err
	}
	defer func() { err = cmp.Or(err, o.Close()) }()
	if err := o.Start(ctx); err != nil {
		return t, fmt.Errorf("open the store: %w", err)
	}
	guard := clock.NewGuard(time.Now)
	if err := guard.Load(o.Rows); err != nil {
		return t, err
	}
	expiry, err := legalhold.ExpiryTime(o.Rows, guard.Now())
	if err != nil {
		return t, fmt.Errorf("read the start of the legal holds: %w", err)
	}
	o.trustedNow = func() time.Time { return expiry }
	if t, err = o.Tidy(ctx, journal.TidyOptions{Force: true}); err != nil {
		return t, fmt.Errorf("compact the store: %w", err)
	}
	return t, nil
}
