package appliance

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"syscall"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/data/mailboxmove"
	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/resend"
	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
	"posthouse/transport"
	"posthouse/transport/archive"
	"posthouse/transport/queue"
	"posthouse/transport/route"
)

// VerifyResult is the result of VerifyStore. The counts refer to the message log.
type VerifyResult struct {
	// Segments is the number of log files that were checked.
	Segments int `json:"segments"`
	// Records is the number of log records that were checked.
	Records int `json:"records"`
	// Bytes is the total size of the log files.
	Bytes int64 `json:"bytes"`
	// Damage lists the damaged locations that were found.
	Damage []FileDamage `json:"damage"`
}

// FileDamage describes a damaged location in one of the node's files.
type FileDamage struct {
	// File is the path of the damaged file, relative to the data directory.
	File string `json:"file"`
	// Offset is the position of the damage in bytes.
	Offset int64 `json:"offset"`
	// Description explains to an administrator what is wrong.
	Description string `json:"what"`
}

// String returns the file name, offset and description on one line.
func (f FileDamage) String() string {
	return fmt.Sprintf("%s at offset %d: %s", f.File, f.Offset, f.Description)
}

// VerifyStore checks a stopped node's files for damage: the message log, the election storage, the
// node's private key, node.json and the TLS certificate. It skips the index, which is checked at every
// start and can be rebuilt from the log.
func VerifyStore(ctx context.Context, dataDir string) (VerifyResult, error) {
	v := VerifyResult{Damage: []FileDamage{}}
	dir := filepath.Join(dataDir, "log")
	lock, err := log.Disk{}.Lock(dir)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return v, &apitypes.Error{Kind: apitypes.Unavailable, Code: "store.in-use",
			Text:     "Posthouse is using " + dataDir + ", so writes in progress would be reported as damage.",
			NextStep: "Stop Posthouse first. While it is running, the admin console reports any damage that it finds."}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return v, apitypes.Errorf(apitypes.NotFound, "store.none", "%s does not contain a message store.", dataDir)
	}
	if err != nil {
		return v, fmt.Errorf("verify the store: %w", err)
	}
	defer lock.Close()
	s, err := log.Verify(ctx, log.Disk{}, dir, func(d log.Damage) {
		x := FileDamage{filepath.Join("log", d.File), d.Offset, d.What}
		if d.Last != 0 {
			x.Description += fmt.Sprintf(" (records %d to %d)", d.First, d.Last)
		}
		v.Damage = append(v.Damage, x)
	})
	if err != nil {
		return v, fmt.Errorf("verify the store: %w", err)
	}
	v.Segments, v.Records, v.Bytes = s.Segments, s.Records, s.Bytes
	found, err := election.VerifyFiles(filepath.Join(dataDir, "election"))
	if err != nil {
		return v, err
	}
	for _, d := range found {
		v.Damage = append(v.Damage, FileDamage{filepath.Join("election", d.File), d.Offset, d.What})
	}
	first, second := identity.Check(filepath.Join(dataDir, "node.key"))
	if first != nil && !errors.Is(first, fs.ErrNotExist) {
		v.Damage = append(v.Damage, FileDamage{"node.key", 0, first.Error()})
	}
	if second != nil {
		v.Damage = append(v.Damage, FileDamage{"node.key.copy", 0, second.Error()})
	}
	if err := newKeeper(environment.DiskFiles(), dataDir).Open(rand.Reader); err != nil {
		v.Damage = append(v.Damage, FileDamage{"node.json", 0, err.Error()})
	}
	if _, err := readPair(environment.DiskFiles(), filepath.Join(dataDir, "tls.pem")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		v.Damage = append(v.Damage, FileDamage{"tls.pem", 0, err.Error() + "; Posthouse creates a new certificate automatically"})
	}
	return v, nil
}

// offline is a stopped node's store, opened for what is done to it as a whole.
type offline struct {
	*journal.Journal
	store *mailstore.Store
	rows  *rows.Store
}

func openOffline(ctx context.Context, data string) (*offline, error) {
	return openOfflineWith(ctx, journalOptions(data, time.Now()))
}

func openOfflineWith(ctx context.Context, opts journal.Options) (*offline, error) {
	logger := slog.New(slog.DiscardHandler)
	opts.Logger = logger
	j, err := journal.Open(ctx, opts)
	if errors.Is(err, kv.ErrLocked) {
		return nil, apitypes.Errorf(apitypes.Unavailable, "store.in-use", "Posthouse is running. Stop it first: systemctl stop posthouse")
	}
	if err != nil {
		return nil, fmt.Errorf("open the store: %w", err)
	}
	o := &offline{j, mailstore.New(j, storeOptions(time.Now)), rows.New(j, time.Now)}
	archive.New(archive.Deps{Journal: j, Decode: archiving.Decode}) // it says what the log has to keep
	resend.RegisterKeeper(j, o.rows)
	queue.New(j, queueDeps(queue.Deps{
		Carrier: func(transport.Destination) transport.Carrier { return nil },
		Route:   func(*transport.Recipient) (transport.Destination, bool) { return transport.Destination{}, false },
		Resolve: func(*transport.Envelope, string) []transport.Bundle { return nil },
		Member:  func(mesh.NodeID) bool { return true },
		Host:    func() string { return "" }, Postmaster: func() string { return "" },
		Rand: rand.Reader, Logger: logger,
	}))
	return o, nil
}

func (o *offline) close(err *error) {
	if e := o.Close(); *err == nil {
		*err = e
	}
	o.store.Close()
}

// openBackup opens the store that was brought from a backup into a folder.
func (n *Node) openBackup(ctx context.Context, disk log.FS, dir string) (*mailboxmove.OpenedBackup, error) {
	opts := journalOptions(dir, time.Now())
	opts.Log.FS, opts.View.Memory, opts.View.Statfs = disk, n.env.ViewOptions.Memory, n.env.ViewOptions.Statfs
	o, err := openOfflineWith(ctx, opts)
	if err != nil {
		return nil, err
	}
	end := func() (err error) { o.close(&err); return err }
	if err := o.Rebuild(ctx, func(uint64, uint64) {}); err != nil {
		end()
		return nil, err
	}
	return &mailboxmove.OpenedBackup{Mail: o.store, Rows: o.rows, Close: end}, nil
}

// RebuildStore rebuilds a stopped node's index from its message log. It calls progress periodically
// with the number of log records done and the total. It returns the last record's sequence number and
// any notes for the administrator.
func RebuildStore(ctx context.Context, dataDir string, progress func(done, total uint64)) (last uint64, notes []string, err error) {
	o, err := openOffline(ctx, dataDir)
	if err != nil {
		return 0, nil, err
	}
	defer o.close(&err)
	if err := o.Rebuild(ctx, progress); err != nil {
		return 0, nil, fmt.Errorf("rebuild the store: %w", err)
	}
	for _, c := range o.Conditions() {
		notes = append(notes, sentence(c.Text))
	}
	return o.Applied(), notes, nil
}

// CompactStore reclaims as much disk space as possible from a stopped node's store.
func CompactStore(ctx context.Context, dataDir string) (t journal.Tidied, err error) {
	o, err := openOffline(ctx, dataDir)
	if err != nil {
		return t, err
	}
	defer o.close(&err)
	if err := o.Start(ctx); err != nil {
		return t, fmt.Errorf("open the store: %w", err)
	}
	if t, err = o.Tidy(ctx, journal.TidyOptions{Force: true}); err != nil {
		return t, fmt.Errorf("compact the store: %w", err)
	}
	return t, nil
}

// queueDeps fills in what does not depend on the node: how the queue reads what
// the mailstore wrote, and where an outside address goes at a gateway.
func queueDeps(d queue.Deps) queue.Deps {
	d.Domain = route.ToDomain
	d.Decode = func(meta []byte) (queue.Delivered, error) {
		x, err := mailstore.DecodeDelivered(meta)
		return queue.Delivered{ID: x.ID, LegSeq: x.LegSeq, Mailboxes: x.Mailboxes}, err
	}
	return d
}
