package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"time"
)

// An office that is reverted or restored twice to the same state must not use one UIDVALIDITY epoch twice. Only the backups'
// destination outlasts both losses, so it has the last such epoch as a decimal number: in NODE.epoch in a folder, and in
// NODE/epoch in a bucket.

const (
	// epochGap allows for one renewal that was not recorded, such as that after a peer's report of the same revert.
	epochGap = 2
	// epochBits keeps a damaged record from exhausting the 4,096 epochs.
	epochBits = 11
	// claimLimit is how long a start waits for the bucket.
	claimLimit = 5 * time.Second
)

// ClaimEpoch records and returns an epoch that is at least the given one, and higher than any that this office has claimed.
// With an error, it returns the best epoch that it knows. The error is errors.ErrUnsupported if the office has access to
// neither a folder nor a bucket.
func (b *Backups) ClaimEpoch(ctx context.Context, least uint32) (uint32, error) {
	self := b.Offices.Self()
	if folder := placeOf(b.state); filepath.IsAbs(folder) {
		if err := checkFolder(folder, b.Config.DataDir); err != nil {
			return least, err
		}
		name := filepath.Join(folder, self.String()+".epoch")
		return claimEpoch(least,
			func() ([]byte, error) { return b.Env.Files.Read(name) },
			func(text []byte) error { return b.Env.Files.Write(name, text, 0o600) })
	}

	if BucketURL(b.state) == "" || !b.Offices.IsCandidate(self) {
		return least, errors.ErrUnsupported
	}
	bucket, err := openBucket(b.Host)
	if err != nil {
		return least, err
	}
	ctx, cancel := context.WithTimeout(ctx, claimLimit)
	defer cancel()
	name := self.String() + "/epoch"
	return claimEpoch(least,
		func() ([]byte, error) { return bucket.Read(ctx, name) },
		func(text []byte) error { return bucket.Write(ctx, name, text) })
}

func claimEpoch(least uint32, read func() ([]byte, error), write func([]byte) error) (uint32, error) {
	text, err := read()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return least, fmt.Errorf("read the last epoch: %w", err)
	}

	epoch := least
	if last, err := strconv.ParseUint(string(text), 10, epochBits); err == nil { // a damaged record is replaced
		epoch = max(least, uint32(last)+epochGap)
	}
	if err := write(fmt.Append(nil, epoch)); err != nil {
		return epoch, fmt.Errorf("record the epoch: %w", err)
	}
	return epoch, nil
}
