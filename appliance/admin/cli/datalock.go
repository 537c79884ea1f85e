package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"posthouse/appliance/core/dataowner"
	"posthouse/mesh"
)

// lockData keeps other servers out of a data directory until unlock is called. A node writes node.json before it locks
// its store, and a taken port does not stop it.
func lockData(ctx context.Context, dataDir string) (unlock func() error, err error) {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return nil, fmt.Errorf("create data directory: %w", dataowner.AddRemedy(err, dataDir))
	}
	dir, err := os.Open(dataDir)
	if err != nil {
		return nil, dataowner.AddRemedy(err, dataDir)
	}
	for end := time.Now().Add(dying); ; {
		err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return dir.Close, nil // where directories cannot be locked, the store's lock remains
		}
		if time.Now().After(end) || !mesh.Sleep(ctx, 20*time.Millisecond) {
			dir.Close()
			return nil, &ExitError{exConflict,
				fmt.Errorf("another instance of Posthouse is already running with the data directory %s; stop it first", dataDir)}
		}
	}
}
