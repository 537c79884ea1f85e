package offline

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"posthouse/appliance/certs/manager"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/mailstore/log"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
)

// VerifyResult is the result of Verify. The counts refer to the message log.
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

// Verify checks a stopped node's files for damage: the message log, the election storage, the
// node's private key, node.json and the TLS certificate. It skips the index, which is checked at every
// start and can be rebuilt from the log.
func Verify(ctx context.Context, dataDir string) (VerifyResult, error) {
	v := VerifyResult{Damage: []FileDamage{}}
	dir := filepath.Join(dataDir, "log")
	lock, err := log.Disk{}.Lock(dir)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return v, apitypes.Errorf(apitypes.Unavailable, "store.in-use",
			"Posthouse is using %s, so writes in progress would be reported as damage.", dataDir).
			WithNext("Stop Posthouse first. While it is running, the admin console reports any damage that it finds.")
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
	if err := record.New(environment.DiskFiles(), dataDir).Open(rand.Reader); err != nil {
		v.Damage = append(v.Damage, FileDamage{"node.json", 0, err.Error()})
	}
	if _, err := manager.ReadPair(environment.DiskFiles(), filepath.Join(dataDir, "tls.pem")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		v.Damage = append(v.Damage, FileDamage{"tls.pem", 0, err.Error() + "; Posthouse creates a new certificate automatically"})
	}
	return v, nil
}
