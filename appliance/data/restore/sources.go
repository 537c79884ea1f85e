package restore

import (
	"context"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
)

// backupStorage is a place that may store backups.
type backupStorage struct {
	name          string
	office        mesh.NodeID // 0 for a folder or a bucket
	dial          backup.Dial
	isUnreachable bool
}

// limitListing limits the time to list the backups in a storage. A bucket gets longer, because it sends checksums with
// each file list, unless another office is waiting for the result.
func limitListing(ctx context.Context, storage string, limit time.Duration) (context.Context, context.CancelFunc) {
	if apitypes.IsBucketURL(storage) && api.PeerFromContext(ctx) == 0 {
		limit = backup.BucketTimeout
	}
	return context.WithTimeout(ctx, limit)
}

// storages returns the company's offices, followed by its bucket, which is slower to read.
func (rs *Restorer) storages() (all []backupStorage) {
	for _, x := range placement.Offices(rs.Company.State()) {
		all = append(all, backupStorage{x.Name, x.ID, rs.Backups.Dialer(x.ID), !rs.Offices.IsReachable(x.ID)})
	}
	if url, dial := backup.DialBucket(rs.Host); dial != nil {
		all = append(all, backupStorage{name: url, dial: dial})
	}
	return all
}
