package backup

import (
	"context"
	"path/filepath"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/mesh"
)

// MayExist reports whether a lost machine may have a backup. It is false only if the offices that could store one
// and the bucket have none. A backup folder proves nothing, because each office may mount its own disk there.
func (b *Backups) MayExist(ctx context.Context, lost mesh.NodeID) bool {
	place := placeOf(b.state)
	if filepath.IsAbs(place) || place == "" && settingFolder.Get(b.state) != "" {
		return true
	}
	keeperID, _ := mesh.ParseNodeID(place) // 0 if backups are off
	keeper, ok := b.state.Node(keeperID)
	isKeeperKnown := ok && keeper.Member()
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	isStoredAt := func(dial Dial) bool {
		kept, err := Describe(ctx, lost, dial)
		return err != nil || len(kept.Files) > 0
	}
	for _, x := range placement.Offices(b.state) {
		if !b.Offices.IsReachable(x.ID) {
			if !isKeeperKnown || x.ID == keeperID {
				return true
			}
		} else if isStoredAt(b.Dialer(x.ID)) {
			return true
		}
	}
	url, bucket := DialBucket(b.Host)
	return url != "" && (bucket == nil || isStoredAt(bucket))
}

// LatestInBucket returns the time of a machine's latest backup in the company's bucket. Unlike the backup status, it does not
// need the office that writes the bucket.
func LatestInBucket(ctx context.Context, h part.Host, machine mesh.NodeID) (at time.Time, ok bool) {
	_, bucket := DialBucket(h)
	if bucket == nil {
		return at, false
	}
	ctx, cancel := context.WithTimeout(ctx, BucketTimeout)
	defer cancel()
	kept, err := Describe(ctx, machine, bucket)
	return kept.At, err != nil || len(kept.Files) > 0 // the restore reports a bucket that does not respond
}
